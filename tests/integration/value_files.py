#!/usr/bin/env python3
"""Large values are written once, into files of their own, and a store gives room back as fast as keys go."""

# also under: asan tsan

import contextlib
import random
from pathlib import Path

from harness import Client, Server, equal, main, temp_dir, test, wait_for
from small_disk import MIB, SHIM


def sizes(server: Server, pattern: str = "*") -> list[int]:
    found = []
    for path in (server.directory / "partitions").glob(f"*/{pattern}"):
        with contextlib.suppress(FileNotFoundError):
            found.append(path.stat().st_size)
    return found


def put(c: Client, count: int, size: int) -> dict[str, bytes]:
    values = {f"k{i}": random.randbytes(size) for i in range(count)}
    equal(set(c.pipeline([("SET", *pair) for pair in values.items()])), {"OK"})
    return values


def has(c: Client, values: dict[str, bytes]) -> None:
    assert c.pipeline([("GET", key) for key in values]) == list(values.values()), "other values"


def to_store(c: Client) -> None:
    equal(c("DEBUG", "RELOAD"), "OK")


@test
def random_commands_agree_with_a_model_through_kills():
    server = Server(partitions=1, flush_interval_ms=20)
    strings: dict[str, bytes] = {}
    fields: dict[bytes, bytes] = {}
    items: list[bytes] = []

    def change() -> tuple:
        key, value = f"k{random.randrange(60)}", random.randbytes(random.choice([10, 600, 5000, 60_000]))
        match random.randrange(8):
            case 0 | 1:
                strings[key] = value
                return "SET", key, value
            case 2:
                strings[key] = strings.get(key, b"") + value[:700]
                return "APPEND", key, value[:700]
            case 3:
                return random.choice([("EXPIRE", key, 9000), ("PERSIST", key)])
            case 4:
                strings.pop(key, None)
                return "DEL", key
            case 5:
                fields[key.encode()] = value
                return "HSET", "hash", key, value
            case 6:
                items.append(value)
                return "RPUSH", "list", value
        del items[:1]
        return "LPOP", "list"

    for _ in range(5):
        with server.client(resp=3) as c:
            for _ in range(40):
                c.pipeline([change() for _ in range(50)])
            timed = {key for key in strings if c("TTL", key) > 0}
        server.kill()
        with server.start().client(resp=3) as c:
            has(c, strings)
            equal({key for key in strings if c("TTL", key) > 0}, timed)
            assert (c("HGETALL", "hash"), c("LRANGE", "list", 0, -1)) == (fields, items), "other elements"
    assert sizes(server, "*.values")


@test
def a_new_time_to_live_writes_no_value():
    server = Server(partitions=1)
    with server.client() as c:
        values = put(c, 100, 100_000)
        to_store(c)
        before = sum(sizes(server))
        equal(set(c.pipeline([("EXPIRE", key, 9000) for key in values])), {1})
        to_store(c)
        assert sum(sizes(server)) - before < MIB / 10
    with server.restart().client() as c:
        has(c, values)
        assert c("TTL", "k0") > 0


@test
def deleted_cold_values_give_their_room_back():
    for count, size in ((600, 50_000), (60_000, 450)):
        server = Server(partitions=1, resident_memory="1mb")
        with server.client() as c:
            values = put(c, count, size)
            to_store(c)
            full = sum(sizes(server))
            gone = [key for i, key in enumerate(values) if i % 6 != 0]
            equal(c("DEL", *gone), len(gone))
            wait_for("the store shrinks", lambda server=server, full=full: sum(sizes(server)) < full / 2, timeout=40)
            has(c, {key: values[key] for key in values.keys() - set(gone)})


@test
def deleted_elements_go_without_waiting_for_ticks():
    server = Server(partitions=1, hz=1)
    with server.client() as c:
        c.pipeline([("RPUSH", f"list{i}", *(random.randbytes(60) for _ in range(1000))) for i in range(300)])
        to_store(c)
        full = sum(sizes(server))
        equal(c("DEL", *(f"list{i}" for i in range(300))), 300)
        to_store(c)
        wait_for("the store shrinks", lambda: sum(sizes(server)) < full / 4, timeout=40)


def with_stalling_store(**options) -> tuple[Server, Path]:
    """Its store gets nothing to the disk while the file exists. Its log does."""
    server = Server(partitions=1, **options)
    equal(server.terminate(), 0)
    stall = temp_dir() / "stall"
    server.launch({"LD_PRELOAD": str(SHIM), "SHIM_DIR": str(server.directory / "partitions"), "SHIM_STALL": str(stall)})
    server.wait_ready()
    return server, stall


@test
def a_store_that_is_behind_holds_up_only_writers():
    server, stall = with_stalling_store(persist_queue_limit="4mb", memory_databases=1)
    c, writer = server.client(), server.client()
    c("LOCK", "lock", "me", 600_000)
    c("SESSION", "OPEN", "session", 600_000)
    stall.touch()
    try:
        # Together they are above the queue's limit.
        for key in ("k1", "k2"):
            equal(writer("SET", key, bytes(3 * MIB)), "OK")
        writer.send("SET", "last", "v")
        assert writer.is_silent(0.3)
        equal((c("PING"), c("STRLEN", "k1"), c("EXISTS", "last")), ("PONG", 3 * MIB, 0))
        assert c.info("clients")
        equal(c("EXTEND", "lock", 600_000, "OWNER", "me")[0], 1)
        assert c("SESSION", "KEEP", "session")
        with server.client(db=1) as cache:
            equal(cache("SET", "k", "v"), "OK")
        assert writer.is_silent(0.01)
    finally:
        stall.unlink()
    equal(writer.read(), "OK")


if __name__ == "__main__":
    main()
