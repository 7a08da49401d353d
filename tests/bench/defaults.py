"""The part of tests/bench/run that is about the defaults of real machines: eight cores, and three nodes with four cores each.
It counts the CPU time of all threads of all nodes, until the stores have the changes."""

import contextlib
import functools
import os
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator
from typing import NamedTuple

from headline import builds, peers, print_rows, rest
from servers import KEYS, ROOT, START_DEADLINE_S, Server, free_port

LOAD = os.path.join(ROOT, "build", "release", "load")
CLIENTS = 48
SECONDS = 2.0
# Commands of tests/bench/load.cc, and the lengths of their pipelines.
WORKS = (("get", 1), ("set", 1), ("get", 16), ("set", 16), ("mget", 1), ("multi", 1), ("watch", 1), ("script", 1))

Maker = functools.partial[Server]


class Shape(NamedTuple):
    title: str
    nodes: int
    flags: tuple[str, ...]


SHAPES = (
    Shape("eight cores", 1, ("--cores", "8")),
    Shape("eight cores, split into eight partitions", 1, ("--cores", "8", "--partitions", "8")),
    Shape("three nodes with clients at each, beside a primary that waits for one of two replicas", 3, ("--cores", "4")),
)


def wait_until(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + START_DEADLINE_S
    while not condition():
        if time.monotonic() > deadline:
            raise SystemExit(f"waited in vain until {what}")
        time.sleep(0.05)


def make_holdfasts(make: Maker, shape: Shape) -> list[Server]:
    if shape.nodes == 1:
        return [make(shape.flags)]
    ports = [str(free_port()) for _ in range(shape.nodes)]
    cluster = ("--cluster-secret", "secret", "--cluster-nodes", ",".join(f"127.0.0.1:{port}" for port in ports))
    return [make((*shape.flags, *cluster, "--bind", "127.0.0.1", "--cluster-port", port)) for port in ports]


def make_redises(make: Maker, shape: Shape) -> list[Server]:
    primary = make(("--repl-diskless-sync-delay", "0"))
    return [primary, *(make(("--replicaof", "127.0.0.1", str(primary.port))) for _ in range(shape.nodes - 1))]


def is_complete(servers: list[Server]) -> bool:
    if servers[0].kind == "redis":
        return servers[0].command(b"INFO", b"replication").count(b"state=online") == len(servers) - 1
    settled = (b"cluster_known_nodes:%d" % len(servers), b"cluster_rebalancing:0", b"cluster_state:ok")
    return all(line in server.command(b"CLUSTER", b"INFO") for server in servers for line in settled)


@contextlib.contextmanager
def filled(make: Maker, shape: Shape, keys: int) -> Iterator[list[Server]]:
    servers = make_holdfasts(make, shape) if make.args[0] == "holdfast" else make_redises(make, shape)
    with contextlib.ExitStack() as running:
        for server in servers:
            running.callback(server.close)
            server.launch()
        for server in servers:
            server.wait_ready()
        if shape.nodes > 1:
            wait_until("all nodes take part", lambda: is_complete(servers))
        servers[0].fill(keys)
        yield servers


def measure(servers: list[Server], command: str, pipeline: int, seconds: float) -> tuple[float, float]:
    """Operations a second, and CPU microseconds for each."""
    is_replicated_redis = servers[0].kind == "redis" and len(servers) > 1
    asked = servers[:1] if is_replicated_redis else servers
    words = [LOAD, "--command", command, "--pipeline", str(pipeline), "--seconds", str(seconds), "--clients", str(CLIENTS // len(asked))]
    words += ["--wait", "1"] if is_replicated_redis else []

    def cpu_at_rest() -> float:
        for server in servers:
            rest(server, 0)
        return sum(server.cpu_s() for server in servers)

    before = cpu_at_rest()
    loads = [subprocess.Popen([*words, "--port", str(server.port)], stdout=subprocess.PIPE, text=True) for server in asked]
    outputs = [load.communicate()[0] for load in loads]
    if any(load.returncode != 0 for load in loads) or "error_" in "".join(outputs):
        raise SystemExit(f"the load {command} has failed at {servers[0].kind}: {outputs}")
    operations = sum(int(output.split()[0].removeprefix("operations=")) for output in outputs)
    return operations / seconds, (cpu_at_rest() - before) / operations * 1e6


def defaults(options) -> None:
    others = peers(options)
    seconds, keys = (0.1, 1000) if options.smoke else (SECONDS, KEYS)
    for shape in SHAPES:
        print(f"{shape.title}\noperations a second, CPU microseconds for each | the same to {' | to '.join(others)}")
        with contextlib.ExitStack() as running:
            sets = {name: running.enter_context(filled(make, shape, keys)) for name, make in (builds(options) | others).items()}
            ratios = []
            for command, pipeline in WORKS:
                rounds = [{name: measure(servers, command, pipeline, seconds) for name, servers in sets.items()} for _ in range(options.repeat)]
                print_rows(f"{command} P={pipeline}", {name: [one[name] for one in rounds] for name in sets}, others)
                ratios.append(statistics.median(one["holdfast"][1] / one[next(iter(others))][1] for one in rounds))
            print(f"CPU time to the first peer's: geometric mean {statistics.geometric_mean(ratios):.2f}, worst {max(ratios):.2f}")
