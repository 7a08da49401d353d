"""The parts of tests/bench/run behind the headline figures: runs of seconds, with all CPU time and all resident memory
of each process, beside current releases of Redis and Valkey."""
import contextlib
import functools
import os
import statistics
import subprocess
import time
from typing import NamedTuple

from servers import KEYS, ROOT, VALUE_BYTES, Server, benchmark_rate, median_ratio

PEERS = (("redis-server", "8.8"), ("valkey-server", "9.1"))
CLIENTS = 50
LEAST_S = 5
REST_S = 15
MB = 1 << 20
USER_RULES = (b"on", b">secret", b"~session:*", b"~key:*", b"+@read", b"+@write", b"+@connection", b"+config|get")


class Row(NamedTuple):
    name: str  # for --commands
    test: str  # of redis-benchmark
    pipeline: int
    value_bytes: int = VALUE_BYTES
    has_rules: bool = False  # the clients log in as a user with USER_RULES


ROWS = (
    Row("set", "set", 1),
    Row("set", "set", 16),
    Row("set-1kb", "set", 16, value_bytes=1024),
    Row("hset", "hset", 16),
    Row("lpush", "lpush", 16),
    Row("get", "get", 1),
    Row("get", "get", 16),
    Row("get-user", "get", 16, has_rules=True),
)


def builds(options):
    """Functions that make a Server, by name."""
    others = {path: functools.partial(Server, "holdfast", program=path) for path in options.other_build}
    return {"holdfast": functools.partial(Server, "holdfast"), **others}


def peers(options):
    """As builds(). Debian's Redis stands in where the current ones can't be had."""
    found = {}
    for name, version in () if options.smoke or "REDIS_SERVER" in os.environ else PEERS:
        got = subprocess.run([f"{ROOT}/utils/other-server", name, version], stdout=subprocess.PIPE, text=True, check=False)
        if got.returncode == 0:
            found[f"{name} {version}"] = functools.partial(Server, "redis", program=got.stdout.splitlines()[-1])
    return found or {os.environ.get("REDIS_SERVER", "redis-server of this system"): functools.partial(Server, "redis")}


@contextlib.contextmanager
def running(make, *extra):
    with contextlib.closing(make(extra)) as server:
        server.start()
        yield server


def rest(server, seconds):
    """Until the store has all changes, and the process has been idle for so long: no compaction is left out."""
    server.write_out()
    deadline = time.monotonic() + 120
    busy_at = time.monotonic()
    while server.kind == "holdfast" and time.monotonic() < busy_at + seconds:
        if time.monotonic() > deadline:
            raise SystemExit("holdfast is still busy two minutes after the load")
        before = server.cpu_s()
        time.sleep(0.2)
        if server.cpu_s() - before > 0.02:
            busy_at = time.monotonic()


def measure(make, row, smoke):
    """Of a new server: requests a second, CPU microseconds for each, and the peak of resident MB."""
    is_read = row.test == "get"
    with running(make) as server:
        if row.test in ("set", "get"):
            server.fill(1000 if smoke else KEYS, row.value_bytes)
        load = ["-t", row.test, "-r", str(KEYS), "-d", str(row.value_bytes)]
        if row.has_rules:
            server.command(b"ACL", b"SETUSER", b"app", *USER_RULES)
            load += ["--user", "app", "-a", "secret"]
        rest(server, 2.5 if is_read and not smoke else 0)
        before = server.cpu_s()
        requests, done, took = 2000 * row.pipeline, 0, 0.0
        # The first, short load tells how many requests fill the time.
        while done == 0 or (took < LEAST_S and not smoke):
            took += requests / benchmark_rate(server.port, requests, CLIENTS, row.pipeline, *load)
            done += requests
            requests = int(done / took * (LEAST_S + 0.5 - took))
        rest(server, 0 if smoke or is_read else 2.5)
        return done / took, (server.cpu_s() - before) / done * 1e6, server.peak_bytes() / MB


def print_rows(title, results, others):
    """`results`: by name, a tuple of figures for each run. A line has their medians, and their ratios to each peer's."""
    for name, runs in results.items():
        line = f"{title:15}" + "".join(f"{statistics.median(column):11.2f}" for column in zip(*runs))
        for peer in others:
            line += "  |" + "".join(f"{median_ratio(*pair):6.2f}" for pair in zip(zip(*runs), zip(*results[peer])))
        print(f"{line}  {name}", flush=True)


def headline(options):
    others = peers(options)
    print(f"requests a second, CPU microseconds for each, peak MB | the same to {' | to '.join(others)}")
    for row in ROWS:
        if options.commands and row.name not in options.commands.lower().split(","):
            continue
        results = {}
        for _ in range(options.repeat):
            for name, make in {**builds(options), **others}.items():
                results.setdefault(name, []).append(measure(make, row, options.smoke))
        print_rows(f"{row.name} P={row.pipeline}", results, others)


def memory_and_restart(options):
    keys = 5000 if options.smoke else options.keys
    fields = [word for i in range(5) for word in (b"field%d" % i, b"value:%04d" % i)]
    others = peers(options)
    print(f"{keys} keys: resident MB {REST_S} s after writing and after a restart, its seconds | the same to {' | to '.join(others)}")
    for title, command, words in (("strings", b"SET", [b"v" * VALUE_BYTES]), ("hashes", b"HSET", fields)):
        results = {}
        for name, make in {**builds(options), **others}.items():
            with running(make) as server:
                server.send((command, b"key:%012d" % i, *words) for i in range(keys))
                time.sleep(0 if options.smoke else REST_S)
                written = server.rss_bytes()
                server.stop()
                took = server.start()
                if server.command(b"DBSIZE") != b":%d\r\n" % keys:
                    raise SystemExit(f"{name}: keys are missing after the restart")
                results[name] = [(written / MB, server.rss_bytes() / MB, took)]
        print_rows(title, results, others)


def queue(options):
    """Items are random, so that the store can't compress them."""
    items = 2000 if options.smoke else 2 << 20
    print(f"a list of {items} items of 1 KB with resident-memory 100mb: peak MB of the process, and seconds")
    for name, make in builds(options).items():
        with running(make, "--resident-memory", "100mb") as server:

            def step(title, work):
                began = time.monotonic()
                work()
                print(f"{title:20}{server.peak_bytes() / MB:8.0f}{time.monotonic() - began:10.3f}  {name}", flush=True)

            step("fill", lambda: server.send((b"RPUSH", b"mylist", os.urandom(1024)) for _ in range(items)))
            for _ in range(2):
                server.stop()
                step("start", server.start)
                step("first LPOP", lambda: server.command(b"LPOP", b"mylist"))
                step("pop a half", lambda: benchmark_rate(server.port, items // 2, CLIENTS, 16, "-t", "lpop"))
            if server.command(b"LLEN", b"mylist") != b":0\r\n":
                raise SystemExit(f"{name}: the list isn't empty")
