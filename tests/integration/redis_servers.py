"""Redis servers from which data moves in, and what is in them."""

import os
import subprocess
from pathlib import Path

import server_faults
from harness import BINARY, Server, clean_environment, equal, wait_for
from resp import Client


def import_data(*words, password: str = "") -> tuple[int, str]:
    """The exit code of `holdfast --import`, and what it says."""
    environment = clean_environment() | ({"REDISCLI_AUTH": password} if password else {})
    command = [BINARY, "--import", *map(str, words)]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=200, check=False)
    server_faults.check(done.returncode, done.stdout + done.stderr)
    return done.returncode, done.stdout + done.stderr


def dump_payload(value: bytes, version: int) -> bytes:
    """What RESTORE takes: a type and its value, with version and checksum."""
    value += version.to_bytes(2, "little")
    crc = 0
    for byte in value:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x95AC9329AC4BC9B5 if crc & 1 else 0)
    return value + crc.to_bytes(8, "little")


class Redis(Server):
    """A redis-server that starts empty."""

    def command(self, **changes) -> list[str]:
        options = {"port": self.port, "dir": self.directory, "save": "", "enable-debug-command": "yes", **self.options}
        return ["redis-server", *(str(word) for name, value in options.items() for word in (f"--{name}", value))]

    def snapshot(self) -> Path:
        """Of all there is; the server ends."""
        with self.client() as c:
            equal(c("SAVE"), "OK")
        self.terminate()
        return self.directory / "dump.rdb"


READS = {
    b"string": ("GET",),
    b"hash": ("HGETALL",),
    b"list": ("LRANGE", 0, -1),
    b"set": ("SMEMBERS",),
    b"zset": ("ZRANGE", 0, -1, "WITHSCORES"),
    b"stream": ("XRANGE", "-", "+"),
}


def follow(follower: Server, source: Server) -> Client:
    c = follower.client()
    c("REPLICAOF", "127.0.0.1", source.port)
    wait_for("it has the snapshot", lambda: c.info("replication")["master_link_status"] == "up")
    return c


def fill(c: Client) -> None:
    """Every type, small and large, in two databases."""
    c("SET", "text", "a value")
    c("SET", "number", -12345)
    c("SET", "repeats", "abcdefgh" * 10_000)
    c("SET", b"\x00\xff", bytes(range(256)))
    c("SET", "large", os.urandom(3_000_000))
    c("SET", "ends", "later", "PXAT", 4_000_000_000_000)
    for size in (3, 2000):
        numbers = range(size)
        c("RPUSH", f"list:{size}", *(f"item {i}" for i in numbers))
        c("SADD", f"integers:{size}", *(i * 1000 for i in numbers))
        c("SADD", f"set:{size}", *(f"member {i}" for i in numbers))
        c("HSET", f"hash:{size}", *(word for i in numbers for word in (f"field {i}", i)))
        c("ZADD", f"zset:{size}", *(word for i in numbers for word in (i / 4, f"member {i}")))
        for i in numbers:
            c.send("XADD", f"stream:{size}", f"{i + 1}-0", "number", i)
        for _ in numbers:
            c.read()
    c("XGROUP", "CREATE", "stream:3", "readers", 0)
    c("XREADGROUP", "GROUP", "readers", "ann", "COUNT", 2, "STREAMS", "stream:3", ">")
    c("SELECT", 3)
    c("SET", "text", "of database 3")
    c("SELECT", 0)


def content(c: Client) -> dict:
    found = {}
    for db in range(16):
        c("SELECT", db)
        for key in sorted(c("KEYS", "*")):
            kind = c("TYPE", key)
            kind = kind.encode() if isinstance(kind, str) else kind
            command, *rest = READS[kind]
            value = c(command, key, *rest)
            if kind == b"set":
                value = sorted(value)
            if kind == b"hash":
                value = sorted(zip(value[::2], value[1::2]))
            found[db, key] = (value, c("PEXPIRETIME", key))
    c("SELECT", 0)
    return found
