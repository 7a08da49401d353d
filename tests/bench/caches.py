"""The parts of tests/bench/run about caches: the memory of the process, the hit rate, and a rolling restart."""

import argparse
import itertools
import random
import statistics
import subprocess
import sys
import time
from pathlib import Path

from headline import MB, builds, peers, running
from servers import benchmark_rate

sys.path.append(str(Path(__file__).resolve().parent.parent / "integration"))
import harness  # noqa: E402
from nodes import cluster, lead_all, others  # noqa: E402
from resp import Client  # noqa: E402

NO_FILE = ("--appendonly", "no")
CACHE_CLIENTS = 20


def limited(megabytes: int) -> tuple[str, ...]:
    return ("--maxmemory", f"{megabytes}mb", "--maxmemory-policy", "allkeys-lru")


def write_new_keys(port: int, megabytes: int, value_bytes: int) -> float:
    """Returns the SETs a second. A key takes about 100 bytes beside its value."""
    pipeline = 16 if value_bytes < 10_000 else 1
    requests = max(megabytes * MB // (value_bytes + 100), CACHE_CLIENTS * pipeline)
    return benchmark_rate(port, requests, CACHE_CLIENTS, pipeline, "-t", "set", "-r", "1000000000", "-d", str(value_bytes))


def bounded(options: argparse.Namespace) -> None:
    """Four times the limit is written, or twice at 1gb; 4gb isn't reached."""
    rows = [(100, partitions, size, 400) for partitions in (1, 8) for size in (100, 1000, 10_000, 100_000)]
    rows += [(1024, 1, 1000, 2048), (1024, 8, 10_000, 2048), (4096, 1, 1000, 1024)]
    peer, make_peer = next(iter(peers(options).items()))
    print(f"{'maxmemory':>10}{'partitions':>11}{'bytes':>8}  peak MB and SETs a second of " + ", ".join([*builds(options), peer]))
    for limit, partitions, size, total in [(100, 1, 1000, 5)] if options.smoke else rows:
        line = f"{limit:8}mb{partitions:11}{size:8}"
        setups = [(make, "--partitions", str(partitions)) for make in builds(options).values()] + [(make_peer, *NO_FILE)]
        for setup in setups:
            with running(*setup, *limited(limit)) as server:
                rate = write_new_keys(server.port, total, size)
                line += f"{server.peak_bytes() / MB:9.0f}{rate:9.0f}"
        print(line, flush=True)
    for limit, size in () if options.smoke else ((100, 1000), (100, 10_000), (1024, 10_000)):
        try:
            nodes = cluster(partitions=4, cores=1, maxmemory=f"{limit}mb", maxmemory_policy="allkeys-lru", cluster_retry_timeout=20_000)
            snapshots = -sum(each.log_text().count("is the snapshot") for each in nodes)  # of joining
            write_new_keys(nodes[0].port, min(4 * limit, 2048), size)
            snapshots += sum(each.log_text().count("is the snapshot") for each in nodes)
            print(f"{limit:8}mb{4:11}{size:8}  three nodes: {[each.peak_kb() >> 10 for each in nodes]} MB, {snapshots} snapshots", flush=True)
        finally:
            harness.discard_servers()


def in_memory(options: argparse.Namespace) -> None:
    peer, make_peer = next(iter(peers(options).items()))
    with running(builds(options)["holdfast"], "--memory-databases", "all") as ours, running(make_peer, *NO_FILE) as theirs:
        print(f"{'test':6}{'P':>4}{'holdfast/s':>13}{'ratio':>8}{'of cpu':>8}  to {peer}")
        for test, pipeline in itertools.product(("set", "get"), (1, 16)):
            arguments = (options.requests * min(pipeline, 8), 50, pipeline, "-t", test, "-r", "100000", "-d", "64")
            runs = []
            for _ in range(options.repeat):
                before = [server.cpu_s() for server in (ours, theirs)]
                rate, peers_rate = (benchmark_rate(server.port, *arguments) for server in (ours, theirs))
                runs.append((rate, rate / peers_rate, (ours.cpu_s() - before[0]) / (theirs.cpu_s() - before[1])))
            rate, ratio, cpu = (statistics.median(column) for column in zip(*runs))
            print(f"{test:6}{pipeline:4}{rate:13.0f}{ratio:8.2f}{cpu:8.2f}", flush=True)


def hit_rate_of(port: int, keys: int, batches: int, has_tags: bool) -> float:
    """Of the second half of a Zipf load that writes what it misses.

    Each batch takes 10 ms, as recency goes by the clock. Values have 100 to 2000 bytes: with one size, the result would depend on
    which side of an allocator's size class it falls. With tags, a hundred keys of about the same popularity share a slot.
    """

    def key_of(name: int) -> str:
        return f"{{{name // 100}}}{name}" if has_tags else str(name)

    weights = list(itertools.accumulate(1 / rank for rank in range(1, keys + 1)))
    draws, hits = random.Random(1), []
    with Client(port) as c:
        for _ in range(batches):
            until = time.monotonic() + 0.01
            names = draws.choices(range(keys), cum_weights=weights, k=200)
            misses = [name for name, value in zip(names, c.pipeline([("GET", key_of(name)) for name in names])) if value is None]
            c.pipeline([("SET", key_of(name), b"p" * (100 + name * 7919 % 1900)) for name in misses])
            hits.append(1 - len(misses) / len(names))
            time.sleep(max(0, until - time.monotonic()))
    return statistics.mean(hits[batches // 2 :])


def hit_rates(options: argparse.Namespace) -> None:
    holdfast = builds(options)["holdfast"]
    peer, make_peer = next(iter(peers(options).items()))
    setups = {
        "in memory": (holdfast, "--memory-databases", "all", *limited(30)),
        "durable": (holdfast, "--cache-databases", "0", "--maxmemory", "30mb"),
        peer: (make_peer, *NO_FILE, *limited(30)),
    }
    for name, setup in setups.items():
        rates = []
        for has_tags in (False, True):
            with running(*setup) as server:
                rates.append(hit_rate_of(server.port, 300_000, 4 if options.smoke else 3000, has_tags))
        print(f"{name:32}{rates[0]:7.1%}{rates[1]:7.1%} with hash tags", flush=True)


def count_keys(server, keys: int) -> int:
    with server.client() as c:
        return sum(c("EXISTS", *(f"kept:{i}" for i in range(first, first + 1000))) for first in range(0, keys, 1000))


def rolling_restart(options: argparse.Namespace) -> None:
    """Each node leads all partitions when it is stopped. Ten clients of another one overwrite keys meanwhile."""
    keys = 2000 if options.smoke else 1_000_000
    try:
        nodes = cluster(partitions=2, cores=1, memory_databases="all", rebalance="no", cluster_election_timeout=1000)
        with nodes[0].client() as c:
            harness.wait_for("it is in memory", lambda: c.config("memory-databases") == "all")
            for first in range(0, keys, 1000):
                c.pipeline([("SET", f"kept:{i}", b"v" * 1000) for i in range(first, first + 1000)])
        counts = [count_keys(nodes[0], keys)]
        for stopped in nodes:
            lead_all(stopped, 2)
            words = [harness.ROOT / "build/release/load", "--port", others(nodes, stopped)[0].port, "--clients", 10]
            words += ["--bytes", 1000, "--seconds", 1 if options.smoke else 15]
            with subprocess.Popen([str(word) for word in words], stdout=subprocess.PIPE, text=True) as writers:
                began = time.monotonic()
                stopped.terminate()
                print(f"stopped after {time.monotonic() - began:.1f} s; {writers.communicate()[0].strip()}", flush=True)
            counts.append(count_keys(others(nodes, stopped)[0], keys))
            stopped.start()  # the next stop follows at once, while the links to this node are still being made
        counts.append(count_keys(nodes[0], keys))
        print(f"{counts[-1]} of {keys} keys of 1 KB are left")
        if min(counts) < keys:
            print(f"after the fill, after each stop, and at the end: {counts}", *(each.log_text() for each in nodes), sep="\n")
    finally:
        harness.discard_servers()
