#!/usr/bin/env python3
"""A read that a voter forwards needs no round if that node and the leader are a majority.

Reads are forwarded here since the leader evicts by use, and has to know of them. The simulation checks that a leader
which was replaced gives no old value (tests/sim/failover.cc).
"""

# also under: tsan

from bystanders import CALM, logs_replies
from harness import Server, main, test
from nodes import cluster, lead_all, others
from placed import move, placed, stay

OPTIONS = {"maxmemory_policy": "allkeys-lru", **CALM}


def start(size: int) -> list[Server]:
    """The first one leads."""
    nodes = cluster(size, partitions=1, cores=2, rebalance="no", **OPTIONS)
    logs_replies(nodes)
    lead_all(nodes[0], 1)
    return nodes


def saves_round(leader: Server, origin: Server, *request) -> bool:
    with leader.client() as at_leader, origin.client() as c:
        before = at_leader.info("stats")["forwarded_reads_without_round"]
        c(*request)
        return at_leader.info("stats")["forwarded_reads_without_round"] != before


@test
def two_of_three_answer_reads_of_logged_keys():
    leader, follower, _ = start(3)
    with leader.client() as c:
        c("SET", "k", "v")
        assert saves_round(leader, follower, "GET", "k")
        assert saves_round(leader, follower, "HGETALL", "missing")
        for request in (("SETNX", "k", "w"), ("LOCKINFO", "lock"), ("EVAL_RO", "return 1", 1, "k"), ("DBSIZE",)):
            assert not saves_round(leader, follower, *request), request
        c("FLUSHDB", "MEMORY")
        assert not saves_round(leader, follower, "GET", "k")


@test
def two_of_four_dont():
    leader, follower, *_ = start(4)
    assert not saves_round(leader, follower, "GET", "k")


@test
def nor_does_a_node_without_a_copy():
    nodes = stay(placed(size=4, factor=3, partitions=1, even=False, **OPTIONS))
    logs_replies(nodes)
    move(nodes, 0, others(nodes, nodes[3]))
    lead_all(nodes[0], 1)
    assert saves_round(nodes[0], nodes[1], "GET", "k")
    assert not saves_round(nodes[0], nodes[3], "GET", "k")


if __name__ == "__main__":
    main()
