#!/usr/bin/env python3
"""A command that keeps a core's loop busy for longer than the others wait for a leader."""
# long tests: faults
# also under: tsan

import functools
import threading
import time
import timeit

from harness import PATIENCE, SLOWNESS, Server, equal, long, main, sanitized, scaled, test, wait_for
from loop_time import loop_clock
from nodes import cluster, leader_of, others, raft

LENGTH = 200_000


def fill(c) -> None:
    """A member that takes long to compare with some patterns: nothing gives way within a comparison."""
    c("SADD", "s", "a" * LENGTH)


def read_for(c, seconds: float) -> tuple:
    """A read that keeps a core busy for so long."""
    # With a letter first, each position would call memmem, for which TSan checks all the rest of the member.
    pairs = 25
    while True:
        pairs *= 2
        # The quickest counts: other processes may have held the rest up.
        read = functools.partial(c, "SSCAN", "s", 0, "MATCH", "*" + "?a" * pairs + "b*")
        took = min(timeit.repeat(read, number=1, repeat=3))
        if took > 0.1:
            return "SSCAN", "s", 0, "MATCH", "*" + "?a" * (int(pairs * seconds / took) + 1) + "b*"


@test
def P23_a_busy_leader_keeps_its_place():
    nodes = cluster(loop_stall_limit=10_000 * SLOWNESS)
    leader = leader_of(nodes)
    follower = others(nodes, leader)[0]
    with leader.client(timeout=15 * PATIENCE) as busy, follower.client(timeout=15 * PATIENCE) as c:
        fill(busy)
        slow = read_for(busy, 3 * SLOWNESS)
        term = raft(leader)["term"]
        done = threading.Thread(target=lambda: busy(*slow))
        began = time.monotonic()
        done.start()
        replies = [c("INCR", "n") for _ in range(10)]  # through a node that isn't busy
        done.join()
        assert time.monotonic() - began > SLOWNESS, "the command was too short to show anything"
        equal(replies, list(range(1, 11)))
        for each in nodes:
            equal(raft(each)["term"], term)


@test
def P23_busy_followers_are_not_taken_for_dead():
    nodes = cluster(loop_stall_limit=10_000 * SLOWNESS)
    leader = leader_of(nodes)
    with leader.client() as c:
        fill(c)
        term = raft(leader)["term"]
        slow = read_for(c, 3 * SLOWNESS)
        readers = []
        for each in others(nodes, leader):
            reader = each.client(timeout=15 * PATIENCE)
            equal(reader("READONLY"), "OK")
            readers.append(threading.Thread(target=lambda reader=reader: reader(*slow)))
        for reader in readers:
            reader.start()
        time.sleep(0.2)
        equal(c("INCR", "n"), 1)  # waits for one of them
        for reader in readers:
            reader.join()
        equal(raft(leader)["term"], term)


@sanitized
@long
@test
def P23_a_loop_that_stands_still_loses_its_place():
    nodes = cluster(loop_stall_limit=1000 * SLOWNESS)
    leader = leader_of(nodes)
    left = others(nodes, leader)
    with leader.client(timeout=15 * PATIENCE) as busy, left[0].client(timeout=15 * PATIENCE) as c:
        fill(busy)
        busy.send(*read_for(busy, 8 * SLOWNESS))
        began = time.monotonic()
        wait_for("another one leads", lambda: any(raft(each)["role"] == "leader" for each in left), 6)
        assert time.monotonic() - began > 0.9 * SLOWNESS
        equal(c("SET", "k", "v"), "OK")
        equal(c("GET", "k"), b"v")


@test
def a_pipeline_of_slow_commands_lets_others_in():
    server = Server()
    with server.client(timeout=15 * PATIENCE) as busy, server.client() as c:
        fill(busy)
        commands = [read_for(busy, 0.01)] * scaled(300)
        clock = loop_clock(server)
        began = clock()
        pipeline = threading.Thread(target=lambda: busy.pipeline(commands))
        pipeline.start()
        worst = 0.0
        while pipeline.is_alive():
            asked = clock()
            c("GET", "k")
            worst = max(worst, clock() - asked)
        took = clock() - began
        assert worst < took / 4, f"a GET waited for {worst:.2f} s of {took:.2f} s of CPU time"


if __name__ == "__main__":
    main()
