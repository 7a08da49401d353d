"""The part of tests/bench/run about leased jobs, beside a script that polls a Redis."""

import argparse
import functools
import hashlib
import heapq
import selectors
import socket
import statistics
import time
from collections.abc import Callable, Generator

from headline import peers, running
from servers import Server, encode

LEASE_MS = b"30000"
TAKE = b"""
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
local job = redis.call('ZRANGE', KEYS[1], '-inf', now, 'BYSCORE', 'LIMIT', 0, 1)[1]
if not job then return false end
local ticket = string.format('%d', now + ARGV[1])
redis.call('ZADD', KEYS[1], ticket, job)
return {job, ticket}
"""
FINISH = b"""
if redis.call('ZSCORE', KEYS[1], ARGV[1]) ~= ARGV[2] then return redis.error_reply('CHANGED') end
redis.call('ZREM', KEYS[1], ARGV[1])
return redis.call('INCR', KEYS[2])
"""
TAKE_SHA, FINISH_SHA = (hashlib.sha1(script).hexdigest().encode() for script in (TAKE, FINISH))

# Yields a request and the number of lines in its reply, and gets those lines; or yields seconds to sleep. A null has one line.
Worker = Generator[tuple[bytes, int] | float, list[bytes], None]
Took = Callable[[bytes], None]


def leasing(took: Took) -> Worker:
    take = encode(b"BZMPOP", b"0", b"1", b"jobs", b"MIN", b"DUE", b"LEASE", LEASE_MS)
    while True:
        *_, job, _, ticket = yield take, 9
        took(job)
        commands = [(b"MULTI",), (b"IFSCORE", b"jobs", job, ticket), (b"ZREM", b"jobs", job), (b"INCR", b"results"), (b"EXEC",)]
        yield b"".join(encode(*command) for command in commands), 8


def polling(pause_s: float, took: Took) -> Worker:
    take = encode(b"EVALSHA", TAKE_SHA, b"1", b"jobs", LEASE_MS)
    while True:
        lines = yield take, 5
        if len(lines) == 1:
            yield pause_s
            continue
        took(lines[2])
        yield encode(b"EVALSHA", FINISH_SHA, b"2", b"jobs", b"results", lines[2], lines[4]), 1


class Crew:
    """Runs workers on one thread, each with a connection of its own."""

    def __init__(self, server: Server, workers: list[Worker]):
        self.requests = 0
        self._links = [socket.create_connection(("127.0.0.1", server.port)) for _ in workers]
        self._workers = workers
        self._awaited = [(b"", 0)] * len(workers)  # what has come of each reply, and its number of lines
        self._sleeping: list[tuple[float, int]] = []
        self._selector = selectors.DefaultSelector()
        for number, link in enumerate(self._links):
            link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self._selector.register(link, selectors.EVENT_READ, number)
            # So that those that poll don't do it at the same moment.
            self._sleeping.append((time.monotonic() + 0.1 * number / len(workers), number))

    def run(self, is_done: Callable[[], bool]) -> None:
        while not is_done():
            while self._sleeping and self._sleeping[0][0] <= time.monotonic():
                self._step(heapq.heappop(self._sleeping)[1], None)
            for key, _ in self._selector.select(self._sleeping[0][0] - time.monotonic() if self._sleeping else None):
                self._read(key.data)
        for link in self._links:
            link.close()

    def _read(self, number: int) -> None:
        reply, count = self._awaited[number]
        reply += (got := self._links[number].recv(4096))
        if not got or reply.startswith(b"-") or b"\n-" in reply:
            raise SystemExit(f"a worker gets {reply!r}")
        self._awaited[number] = reply, count
        if reply == b"$-1\r\n" or reply.count(b"\r\n") == count:
            self._step(number, reply.split(b"\r\n")[:-1])

    def _step(self, number: int, lines) -> None:
        step = self._workers[number].send(lines)
        if isinstance(step, float):
            heapq.heappush(self._sleeping, (time.monotonic() + step, number))
        else:
            self.requests += 1
            self._awaited[number] = b"", step[1]
            self._links[number].sendall(step[0])


def work_off(server: Server, make: Callable[[Took], Worker], workers: int, due_ms: list[int]) -> tuple[float, float, float, list[float]]:
    """Returns jobs a second; for each job the server's CPU microseconds and the round trips; and how many ms each came late."""
    server.send((b"ZADD", b"jobs", b"%d" % at, b"%d:%d" % (at, i)) for i, at in enumerate(due_ms))
    server.write_out()
    late_ms: list[float] = []
    crew = Crew(server, [make(lambda job: late_ms.append(time.time() * 1000 - int(job.partition(b":")[0]))) for _ in range(workers)])
    began, cpu_s = time.monotonic(), server.cpu_s()
    crew.run(lambda: len(late_ms) >= len(due_ms))
    rate = len(due_ms) / (time.monotonic() - began)
    server.write_out()
    return rate, (server.cpu_s() - cpu_s) / len(due_ms) * 1e6, crew.requests / len(due_ms), sorted(late_ms)


def leased_jobs(options: argparse.Namespace) -> None:
    """A job is leased, and then removed together with one result. Both servers sync each write."""
    peer_name, peer = next(iter(peers(options).items()))
    kinds = {"holdfast": (functools.partial(Server, "holdfast"), leasing)}
    kinds |= {f"{peer_name}, each {ms} ms": (peer, functools.partial(polling, ms / 1000)) for ms in (10, 100)}

    def measure(kind: str, workers: int, due_ms: Callable[[], list[int]]):
        make_server, make_worker = kinds[kind]
        with running(make_server) as server:
            for script in (TAKE, FINISH):
                server.command(b"SCRIPT", b"LOAD", script)
            return work_off(server, make_worker, workers, due_ms())

    print("a full queue: jobs a second, and the server's CPU microseconds for each")
    for workers in (1, 50):
        due = [1] * (options.requests // (20 if workers == 1 else 2))
        pairs = [[measure(kind, workers, due.copy)[:2] for kind in list(kinds)[:2]] for _ in range(options.repeat)]
        ours, theirs = ([statistics.median(pair[side][i] for pair in pairs) for i in (0, 1)] for side in (0, 1))
        ratios = [statistics.median(pair[0][i] / pair[1][i] for pair in pairs) for i in (0, 1)]
        print(f"{workers:3} workers {ours[0]:7.0f} {ours[1]:6.1f} | {peer_name} {theirs[0]:7.0f} {theirs[1]:6.1f} | {ratios[0]:.2f} {ratios[1]:.2f}")

    def over_time() -> list[int]:
        return [int(time.time() * 1000) + 500 + 47 * i for i in range(10 if options.smoke else 200)]

    print("a job is due every 47 ms, for 4 workers: ms late (median, 99 %), and round trips for each job")
    for kind in kinds:
        _, _, requests, late_ms = measure(kind, 4, over_time)
        print(f"{kind:36}{statistics.median(late_ms):7.1f}{late_ms[len(late_ms) * 99 // 100]:7.1f}{requests:7.1f}", flush=True)
