"""The part of tests/bench/cluster about how soon a change at the leader is known at a follower: by a feed of
Holdfast, and by a watch of etcd. One thread writes and watches, and notes the time before it looks at any byte."""
import base64
import json
import re
import selectors
import socket
import statistics
import time
from collections import deque

from servers import VALUE_BYTES, encode

WRITES_A_SECOND = 1000
WRITERS = 50  # connections, each with one write under way at most
KEYS = 100
DEADLINE_S = 30


def connect(port: int) -> socket.socket:
    connection = socket.create_connection(("127.0.0.1", port), timeout=DEADLINE_S)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection


def read_until(connection: socket.socket, mark: bytes) -> None:
    got = b""
    while mark not in got:
        data = connection.recv(1 << 16)
        got += data
        if not data or got.startswith(b"-") or b"\r\n-" in got:
            raise SystemExit(f"watching: {got[-200:]!r} instead of {mark!r}")


class Feed:
    """How Holdfast is written to and watched."""

    ACKNOWLEDGED = re.compile(rb"\+OK\r\n")
    VALUE = re.compile(rb"\r\n(\d{%d})\r\n" % VALUE_BYTES)

    def __init__(self, prefix: str, revision: int):
        self.prefix, self.revision = prefix.encode(), revision

    def watch(self, connection: socket.socket) -> None:
        connection.sendall(encode(b"HELLO", b"3") + encode(b"FEED", b"START", b"f", self.prefix, b"AFTER", b"%d" % self.revision))
        read_until(connection, b"+OK\r\n")

    def write(self, name: bytes, value: bytes) -> bytes:
        return encode(b"SET", self.prefix + name, value)

    @staticmethod
    def number(value: bytes) -> int:
        return int(value)


class Watch:
    """The same of etcd, through its JSON gateway."""

    ACKNOWLEDGED = re.compile(rb'HTTP/1.1 200 .*"raft_term":"\d+"}}', re.S)
    VALUE = re.compile(rb'"value":"([^"]+)"')

    @staticmethod
    def _post(path: bytes, body: dict) -> bytes:
        text = json.dumps(body, default=lambda data: base64.b64encode(data).decode()).encode()
        return b"POST /v3/%s HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: %d\r\n\r\n%s" % (path, len(text), text)

    def watch(self, connection: socket.socket) -> None:
        connection.sendall(self._post(b"watch", {"create_request": {"key": b"config:", "range_end": b"config;"}}))
        read_until(connection, b'"created":true')

    def write(self, name: bytes, value: bytes) -> bytes:
        return self._post(b"kv/put", {"key": b"config:" + name, "value": value})

    @staticmethod
    def number(value: bytes) -> int:
        return int(base64.b64decode(value))


class Measurement:
    """Writes at one port, at a steady rate, and watches at another one. A write's value is its number."""

    def __init__(self, protocol: Feed | Watch, leader: int, follower: int):
        self.protocol = protocol
        self.sent: list[float] = []
        self.replied: dict[int, float] = {}
        self.seen: dict[int, float] = {}
        self._watcher = connect(follower)
        protocol.watch(self._watcher)
        self._idle = deque(connect(leader) for _ in range(WRITERS))
        self._writing: dict[socket.socket, int] = {}
        self._got = dict.fromkeys([self._watcher, *self._idle], b"")
        # Unlike epoll, select waits for parts of a millisecond.
        self._selector = selectors.SelectSelector()
        self._selector.register(self._watcher, selectors.EVENT_READ)

    def run(self, seconds: float) -> None:
        count, began = int(seconds * WRITES_A_SECOND), time.monotonic()
        while len(self.seen) < count or len(self.replied) < count:
            now = time.monotonic()
            if now > began + seconds + DEADLINE_S:
                raise SystemExit(f"watching: of {count} writes {len(self.replied)} were answered, {len(self.seen)} seen")
            wait_s = began + len(self.sent) / WRITES_A_SECOND - now if self._idle and len(self.sent) < count else 1
            if wait_s <= 0:
                self._write()
            ready = self._selector.select(max(0.0, wait_s))
            now = time.monotonic()
            for key, _ in ready:
                self._read(key.fileobj, now)

    def _write(self) -> None:
        connection, number = self._idle.popleft(), len(self.sent)
        request = self.protocol.write(b"%d" % (number % KEYS), b"%0*d" % (VALUE_BYTES, number))
        self._writing[connection] = number
        self._selector.register(connection, selectors.EVENT_READ)
        self.sent.append(time.monotonic())
        connection.sendall(request)

    def _read(self, connection: socket.socket, now: float) -> None:
        data = connection.recv(1 << 20)
        got = self._got[connection] + data
        if not data or (connection is not self._watcher and got.startswith((b"-", b"HTTP/1.1 4", b"HTTP/1.1 5"))):
            raise SystemExit(f"watching: a connection has failed: {got[-200:]!r}")
        end = 0
        if connection is self._watcher:
            for found in self.protocol.VALUE.finditer(got):
                self.seen[self.protocol.number(found[1])], end = now, found.end()
        elif self.protocol.ACKNOWLEDGED.search(got):
            self.replied[self._writing.pop(connection)], end = now, len(got)
            self._selector.unregister(connection)
            self._idle.append(connection)
        self._got[connection] = got[end:]

    def close(self) -> None:
        for connection in self._got:
            connection.close()

    def figures(self) -> list[float]:
        """Writes a second; in ms the medians until the reply, until the follower tells, and between both; p99 of that."""
        replies, tellings = ([(times[n] - sent) * 1000 for n, sent in enumerate(self.sent)] for times in (self.replied, self.seen))
        above = sorted(told - replied for told, replied in zip(tellings, replies))
        rate = (len(self.sent) - 1) / (self.sent[-1] - self.sent[0])
        return [rate, *map(statistics.median, (replies, tellings, above)), above[len(above) * 99 // 100]]


def compare(options, rows: dict) -> None:
    """`rows`: by their titles, functions that begin a Measurement."""
    runs: dict[str, list] = {title: [] for title in rows}
    for _ in range(options.repeat):
        for title, begin in rows.items():
            measurement = begin()
            try:
                measurement.run(options.seconds)
            finally:
                measurement.close()
            runs[title].append(measurement.figures())
    print(f"{WRITES_A_SECOND} writes a second at the leader; ms until the reply, until a follower has told it, and between both")
    print(f"{'':24}{'writes/s':>9}{'reply':>8}{'told':>8}{'above':>8}{'its p99':>9}")
    for title, figures in runs.items():
        rate, reply, told, above, tail = map(statistics.median, zip(*figures))
        print(f"{title:24}{rate:9.0f}{reply:8.2f}{told:8.2f}{above:8.2f}{tail:9.2f}", flush=True)
