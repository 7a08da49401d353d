#!/usr/bin/env python3
"""`holdfast --import` of keys that are too large to be held several times."""

import os
import subprocess
from pathlib import Path

from harness import BINARY, SANITIZER, Server, clean_environment, equal, main, skip, temp_dir, test
from redis_servers import Redis, content, import_data

STRING, LIST, SET = 0, 1, 2


def length(number: int) -> bytes:
    return b"\x80" + number.to_bytes(4, "big")


def string(text: bytes) -> bytes:
    return length(len(text)) + text


def file_of(*parts) -> Path:
    """Each part is an iterable of bytes, so that this process never has the whole file."""
    path = temp_dir() / "dump.rdb"
    with path.open("wb") as file:
        file.write(b"REDIS0009\xfe\x00")
        for part in parts:
            file.writelines(part)
        file.write(b"\xff" + bytes(8))
    return path


def head(kind: int, key: bytes, count: int) -> list[bytes]:
    return [bytes([kind]), string(key), length(count)]


@test
def large_keys_of_each_type_arrive_whole():
    redis = Redis()
    with redis.client() as c:
        script = """for i = 1, 3000 do
            local text = i .. string.rep('x', 1000)
            redis.call('RPUSH', 'list', text)
            redis.call('SADD', 'set', text)
            redis.call('HSET', 'hash', i, text)
            redis.call('ZADD', 'sorted', i, text)
            redis.call('XADD', 'stream', i .. '-1', 'f', text)
        end"""
        c("EVAL", script, 0)
        c("SET", "string", os.urandom(9_000_000), "EX", 100_000)
        c("EXPIRE", "hash", 100_000)
        expected = content(c)
    file = redis.snapshot()
    for partitions in (1, 3):
        directory = temp_dir() / "data"
        equal(import_data(file, "--dir", directory, "--partitions", partitions)[0], 0)
        server = Server(directory, partitions=partitions)
        with server.client() as c:
            assert content(c) == expected
            c("APPEND", "string", "end")
            c("RPUSH", "list", "end")
        equal(server.terminate(), 0)
        with server.start().client() as c:
            equal((c("STRLEN", "string"), c("LLEN", "list")), (9_000_003, 3001))


@test
def a_large_key_with_a_fault_at_its_end_is_left_out():
    members = [string(b"%d" % i + b"x" * 1000) for i in (*range(3000), 0)]
    file = file_of(head(SET, b"twice", len(members)), members, head(SET, b"sound", 3000), members[:-1])
    directory = temp_dir() / "data"
    code, text = import_data(file, "--dir", directory)
    assert code == 2 and "Bad data format" in text, text
    with Server(directory).client() as c:
        equal((c("KEYS", "*"), c("SCARD", "sound")), ([b"sound"], 3000))


@test
def a_file_of_96_mb_takes_less_than_300():
    if SANITIZER:
        skip("a sanitizer has its own allocator")
    items = 96_000
    for parts in (
        (head(LIST, b"queue", items), (string(os.urandom(1000)) for _ in range(items))),
        (head(STRING, b"text", items * 1000), (os.urandom(1000) for _ in range(items))),
    ):
        command = [BINARY, "--import", file_of(*parts), "--dir", temp_dir() / "data", "--partitions", "1"]
        with subprocess.Popen(command, env=clean_environment(), stdout=subprocess.DEVNULL) as process:
            _, status, usage = os.wait4(process.pid, 0)
        equal(status, 0)
        assert usage.ru_maxrss < 300 << 10, f"{usage.ru_maxrss} kB"


if __name__ == "__main__":
    main()
