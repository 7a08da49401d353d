#!/usr/bin/env python3
"""A request over several partitions waits only for a few scripts, however many are queued at each of them."""

# long tests: faults

import itertools
import time

from distributed_loads import PARTITIONS, A, B, apart, count_distributed
from harness import PATIENCE, Server, equal, long, main, test, wait_for, working

SCRIPT = "for i = 1, tonumber(ARGV[1]) do end return redis.call('INCR', KEYS[1])"
# On a busy machine a script takes several times as long as it was measured to.
NEVER_BUSY = {"busy_reply_threshold": 600_000}


def loops_a_second(server: Server) -> float:
    loops, times = 5_000_000, []
    with server.client() as c:
        for _ in range(5):
            began = time.monotonic()
            c("EVAL", SCRIPT, 1, "probe", loops)
            times.append(time.monotonic() - began)
    return loops / min(times)


def most_scripts_during(servers: list[Server], loads: dict[str, tuple[int, float]], rounds: int) -> int:
    """`loads`: by key, how many clients send scripts, and for how many seconds each one runs. Returns the most scripts
    of one partition that began and ended during a transaction over both."""
    counters = {f"scripts:{{{key}}}": load for key, load in loads.items()}
    ended = dict.fromkeys(counters, 0)
    rate = loops_a_second(servers[0])

    def work_on(counter: str, seconds: float):
        c = servers[0].client(timeout=60 * PATIENCE)

        def work() -> None:
            count = c("EVAL", SCRIPT, 1, counter, int(seconds * rate))
            ended[counter] = max(ended[counter], count)

        return work

    most = 0
    works = [work_on(counter, seconds) for counter, (clients, seconds) in counters.items() for _ in range(clients)]
    with working(*works), servers[-1].client(timeout=60 * PATIENCE) as c:
        wait_for("scripts have run", lambda: all(ended.values()))
        for number in range(1, rounds + 1):
            before = dict(ended)
            equal(c.pipeline([("MULTI",), ("INCR", A), ("INCR", B), ("EXEC",)])[-1], [number, number])
            most = max(most, *(ended[counter] - before[counter] for counter in counters))
    return most


def most_with_two_leaders(loads: dict[str, tuple[int, float]], rounds: int) -> int:
    nodes = apart(**NEVER_BUSY)
    most = most_scripts_during(nodes[:2], loads, rounds)
    equal(count_distributed(nodes), rounds)
    return most


@test
def a_local_transaction_waits_for_one_queue():
    clients = 12
    for cores in (1, 2):
        server = Server(partitions=PARTITIONS, cores=cores, **NEVER_BUSY)
        most = most_scripts_during([server], {A: (clients, 0.03), B: (clients, 0.04)}, rounds=3)
        assert most <= 4 * clients, most


@long
@test
def a_local_transaction_outwaits_scripts_that_are_longer_than_a_turn():
    most = most_scripts_during([Server(partitions=PARTITIONS, cores=2, **NEVER_BUSY)], {A: (2, 2), B: (2, 2.3)}, rounds=2)
    assert most <= 6, most


@long
@test
def a_partition_with_short_scripts_doesnt_wait_for_long_ones():
    """Whatever waits for both: A must go on serving during each script of B."""
    server = Server(partitions=PARTITIONS, cores=2, **NEVER_BUSY)
    rate = loops_a_second(server)
    short, slow, both = (server.client(timeout=60 * PATIENCE) for _ in range(3))
    ends, longest = [], [0.0]

    def run_short() -> None:
        began = time.monotonic()
        short("EVAL", SCRIPT, 1, A, int(0.03 * rate))
        longest[0] = max(longest[0], time.monotonic() - began)

    def run_slow() -> None:
        slow("EVAL", SCRIPT, 1, B, int(2 * rate))
        ends.append(time.monotonic())

    with working(run_short, run_slow, lambda: both("MGET", A, B)):
        wait_for("five long scripts", lambda: len(ends) >= 5)
    assert longest[0] < min(later - earlier for earlier, later in itertools.pairwise(ends)) / 2, longest


@test
def the_steps_of_a_distributed_transaction_pass_the_queues():
    clients = 20
    most = most_with_two_leaders({A: (clients, 0.06), B: (clients, 0.07)}, rounds=5)
    assert most < clients, most


@long
@test
def a_distributed_transaction_outwaits_scripts_that_are_longer_than_a_latch():
    for loads in ({A: (2, 1.3)}, {B: (2, 1.3)}, {A: (2, 1.3), B: (2, 1.7)}):
        most = most_with_two_leaders(loads, rounds=2)
        assert most <= 12, (loads, most)


main()
