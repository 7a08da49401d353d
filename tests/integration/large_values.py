#!/usr/bin/env python3
"""Values of many megabytes: memory at a start, and nodes that get them in a snapshot."""

# long tests: faults

import contextlib
import os
import random
import socket
import threading
import time
from pathlib import Path

from harness import PATIENCE, SANITIZER, Client, Server, equal, long, main, scaled, skip_part, test, wait_for, working
from nodes import node, voters
from resp import Closed

MB = 1_000_000
SIZE = 100 * MB
# What a node takes besides: itself, LevelDB's buffers and what its tables are read with.
REST = 150 * MB


def peak_bytes(server: Server) -> int:
    """The most resident memory that the process had so far."""
    status = Path(f"/proc/{server.pid}/status").read_text()
    return int(status.split("VmHWM:")[1].split()[0]) * 1024


def needs_at_most(server: Server, values: float, what: str) -> None:
    if SANITIZER:
        skip_part("the peak of memory", "a sanitizer's allocator keeps what is freed")
        return
    peak = peak_bytes(server)
    assert peak < values * SIZE + REST, f"{what} took {peak / MB:.0f} MB for {values * SIZE / MB:.0f} MB of values"


class Others:
    """A client with small requests beside all that, and one that sends the same to an idle server.

    A busy machine or disk holds up both. So the replies of the idle server measure how long a request has waited.
    """

    PAUSE_S = 0.005  # between two requests to the idle server
    # Its replies in under a second. With writes it shares the busy disk, and gives about 60 a second.
    MOST_MISSED_READS = 150
    MOST_MISSED_WRITES = 40

    def __init__(self, server: Server, writes: bool = True):
        self._server = server
        self._writes = writes
        self._idle_replies = 0
        self._most_missed = 0

    def _ask(self, c: Client) -> None:
        if self._writes:
            equal(c("SET", "small", "value"), "OK")
        equal(c("GET", "small"), b"value")

    def _ask_idle(self, c: Client) -> None:
        self._ask(c)
        self._idle_replies += 1
        time.sleep(self.PAUSE_S)

    def _ask_busy(self, c: Client) -> None:
        before = self._idle_replies
        self._ask(c)
        self._most_missed = max(self._most_missed, self._idle_replies - before)
        time.sleep(0.001)

    @contextlib.contextmanager
    def never_wait_long(self):
        with Server(cores=1).client(timeout=30 * PATIENCE) as idle, self._server.client(timeout=30 * PATIENCE) as busy:
            idle("SET", "small", "value")
            with working(lambda: self._ask_idle(idle), lambda: self._ask_busy(busy)):
                yield
        if SANITIZER:
            skip_part("the longest wait", "a sanitizer slows the copies of the value")
            return
        limit = self.MOST_MISSED_WRITES if self._writes else self.MOST_MISSED_READS
        assert self._most_missed < limit, f"a request waited for {self._most_missed} replies of an idle server"


def check(server: Server, value: bytes) -> None:
    with server.client(timeout=30 * PATIENCE) as c:
        c.ask("READONLY")  # a follower answers by itself
        assert c("GET", "large") == value, "the value is another one"


@test
def nobody_copies_the_value():
    server = Server(cores=1)
    count = 2
    value = os.urandom(count * SIZE)
    with server.client() as c:
        equal(c("SET", "small", "value"), "OK")
    # On a bare socket: while Python copies or compares so many bytes, its other threads stand still.
    answer = b"+OK\r\n$%d\r\n" % len(value)
    got = bytearray(len(answer) + len(value) + 2)
    # Writes wait for the disk, which is busy with the value.
    with socket.create_connection(("127.0.0.1", server.port)) as s, Others(server, writes=False).never_wait_long():
        s.settimeout(30 * PATIENCE)
        s.sendall(b"*3\r\n$3\r\nSET\r\n$5\r\nlarge\r\n$%d\r\n" % len(value))
        s.sendall(value)
        s.sendall(b"\r\n*2\r\n$3\r\nGET\r\n$5\r\nlarge\r\n")
        rest = memoryview(got)
        while rest:
            rest = rest[s.recv_into(rest) :]
    needs_at_most(server, count, "SET and GET")
    assert got == answer + value + b"\r\n", "the value is another one"


@test
def a_request_with_many_large_arguments_is_not_copied_for_each():
    server = Server(cores=1)

    def seconds_for(count: int) -> float:
        size = 2 * SIZE // count
        bulk = b"$%d\r\n%s\r\n" % (size, bytes(size))
        before = server.cpu_seconds()
        with socket.create_connection(("127.0.0.1", server.port), timeout=60 * PATIENCE) as s:
            s.sendall(b"*%d\r\n$4\r\nECHO\r\n" % (count + 1))
            for _ in range(count):
                s.sendall(bulk)
            assert s.recv(100).startswith(b"-ERR wrong number")
        return server.cpu_seconds() - before

    few, many = seconds_for(4), seconds_for(170)
    assert many < 2 * few + 0.7, f"{many:.2f} s for many arguments, {few:.2f} s for a few"


@test
def a_start_needs_little_more_than_the_value():
    server = Server(cores=1)
    value = os.urandom(SIZE)
    with server.client(timeout=30 * PATIENCE) as c:
        equal(c("SET", "large", value), "OK")
        equal(c("DEBUG", "RELOAD"), "OK")
    server.restart()
    needs_at_most(server, 1, "a start with the value in the store")
    check(server, value)
    # What it is replaced by takes its room.
    with server.client(timeout=30 * PATIENCE) as c:
        equal(c("EXPIRE", "large", 10_000), 1)
        equal(c("DEBUG", "RELOAD"), "OK")
        equal(c("APPEND", "large", b"end"), SIZE + 3)
    server.restart()
    check(server, value + b"end")
    with server.client(timeout=30 * PATIENCE) as c:
        assert 0 < c("TTL", "large") <= 10_000
        equal(c("DEL", "large"), 1)
        equal(c("DEBUG", "RELOAD"), "OK")
    wait_for("the disk has the room again", lambda: server.disk_bytes() < SIZE / 2, 30)


@test
def a_start_with_the_value_in_the_log():
    server = Server(cores=1, flush_interval_ms=600_000, flush_max_bytes="1gb")
    value = os.urandom(SIZE)
    with server.client(timeout=30 * PATIENCE) as c:
        equal(c("SET", "large", value), "OK")
    server.kill()
    server.start()
    # The log's entry stays until the store has it.
    needs_at_most(server, 2, "a start with the value in the log")
    check(server, value)


@long
@test
def small_changes_survive_kills():
    """The store writes only the pieces of a value that change: it must never have those of two moments."""
    server = Server(flush_interval_ms=20, partitions=1)
    value = os.urandom(6 * MB)
    with server.client(timeout=30 * PATIENCE) as c:
        equal(c("SET", "k", value), "OK")
    for _ in range(scaled(8)):
        killer = threading.Timer(random.uniform(0.1, 1), server.kill)
        killer.start()
        changed = value
        try:
            with server.client() as c:
                while True:
                    offset = random.choice((random.randrange(len(value)), len(value)))
                    part = os.urandom(random.choice((1, 300_000)))
                    changed = value[:offset] + part + value[offset + len(part) :]
                    equal(c("SETRANGE", "k", offset, part), len(changed))
                    value = changed
        except (Closed, OSError):
            killer.join()
        server.start()
        with server.client(timeout=30 * PATIENCE) as c:
            found = c("GET", "k")
        assert found in (value, changed), "neither the old nor the new value"
        value = found


@long
@test
def nodes_join_by_snapshot_and_nobody_waits():
    first = node(cores=1, flush_interval_ms=50, wal_segment_bytes="256kb")
    value = os.urandom(SIZE)
    with first.client(timeout=30 * PATIENCE) as c:
        equal(c("SET", "large", value), "OK")
        equal(c("DEBUG", "RELOAD"), "OK")
        # So that the log is cut behind the value.
        for i in range(20):
            c("SET", f"k{i}", os.urandom(100_000))
        equal(c("DEBUG", "RELOAD"), "OK")
    before = peak_bytes(first)
    joined = []
    for count in (2, 3):
        with Others(first).never_wait_long():
            joined.append(node(first, cores=1, flush_interval_ms=50))
            wait_for("it has a vote", lambda count=count: voters(first, count), 60)
        assert partition_of(joined[-1])["snapshot_installed"] != "0", "the log was enough"
        needs_at_most(joined[-1], 1, "joining")
    if not SANITIZER:
        assert peak_bytes(first) < before + REST, "sending takes memory for the value"
    for each in joined:
        check(each, value)


def partition_of(server: Server) -> dict[str, str]:
    with server.client() as c:
        line = c.info("holdfast")["partition0"]
    return dict(pair.split("=", 1) for pair in line.split(","))


if __name__ == "__main__":
    main()
