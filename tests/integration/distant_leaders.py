#!/usr/bin/env python3
"""Planned changes of leaders with 80 ms between nodes and 24 partitions. No client gets an error."""

# long tests: faults

import contextlib
import itertools
import time

from harness import SLOWNESS, Server, equal, long, main, test, wait_for, working
from nodes import lead_all, members, node_id, raft
from regions import Regions, is_at_rest
from slots import key_of

PARTITIONS = 24
KEYS = [key_of(partition, PARTITIONS) for partition in range(PARTITIONS)]
ELECTION_MS = 1500 * SLOWNESS


def two_regions() -> Regions:
    return Regions(80, partitions=PARTITIONS, cluster_election_timeout=ELECTION_MS, cluster_retry_timeout=20 * ELECTION_MS)


@contextlib.contextmanager
def counting(nodes: list[Server]):
    """At each node one client sends an INCR every 5 ms without waiting, and one sends pipelines of transactions."""
    answered = set()  # the nodes whose stream has had a reply of each partition
    with contextlib.ExitStack() as stack:

        def stream(server: Server):
            c, name = stack.enter_context(server.client()), f"s{time.monotonic_ns()}"
            sent, read = itertools.count(), itertools.count()

            def work():
                c.send("INCR", f"{{{KEYS[next(sent) % PARTITIONS]}}}{name}")
                time.sleep(0.005)
                while c.has_reply():
                    done = next(read)
                    equal(c.read(), done // PARTITIONS + 1)
                    if done >= PARTITIONS:
                        answered.add(server)

            def finish():
                for done in range(next(read), next(sent)):
                    equal(c.read(), done // PARTITIONS + 1)

            stack.callback(finish)
            return work

        def series(server: Server):
            c, name = stack.enter_context(server.client()), f"t{time.monotonic_ns()}"
            sums = itertools.count(1)
            transaction = [("MULTI",), ("INCR", f"{{{KEYS[0]}}}{name}"), ("EXEC",)]
            return lambda: equal(c.pipeline(transaction * 2)[2::3], [[next(sums)], [next(sums)]])

        with working(*map(stream, nodes), *map(series, nodes)):
            wait_for("the clients are under way", lambda: len(answered) == len(nodes))
            yield


@long
@test(180)
def a_transfer_whose_target_answers_at_the_last_moment():
    with two_regions() as regions, contextlib.ExitStack() as stack:
        leader, target = regions.east[0], regions.west[0]
        regions.switch([*regions.east, target])
        askers = [stack.enter_context(leader.client()) for _ in KEYS]
        askers[0]("CONFIG", "SET", "rebalance", "no")
        target_id = node_id(target)
        for early_ms in (120, 90, 60):
            lead_all(leader, PARTITIONS)
            with counting([leader]):
                regions.link.cut_off = {target.options["cluster_port"]}
                time.sleep(0.05)  # so that it lacks some entries
                for partition, c in enumerate(askers):
                    c.send("CLUSTER", "TRANSFER", partition, target_id)
                time.sleep((ELECTION_MS - early_ms) / 1000)
                regions.link.cut_off = set()
                for c in askers:
                    c.read()  # whether the leader moves is left open
                time.sleep(0.5)


@long
@test(180)
def switches_of_regions():
    with two_regions() as regions, counting([regions.east[1], regions.west[1]]):
        for to in (regions.west, regions.east):
            regions.switch(to)


@long
@test(180)
def leaders_that_stop():
    with two_regions() as regions:
        for leader in regions.east:
            lead_all(leader, PARTITIONS)
            with counting(regions.west[:2]):
                equal(leader.terminate(), 0)
                time.sleep(0.3)
            leader.start()
            wait_for("it is back", lambda: is_at_rest(regions.east, regions.west))


@long
@test(180)
def a_leader_that_is_removed():
    with two_regions() as regions:
        leader, other, _ = regions.east
        lead_all(leader, PARTITIONS)
        with counting(regions.west[:2]), other.client() as c:
            c("CLUSTER", "REMOVENODE", node_id(leader))
            wait_for("it is gone", lambda: all(members(each, 5) for each in regions.west))
            assert raft(regions.west[0])["voters"] == "2"
            time.sleep(0.3)


main()
