#!/usr/bin/env python3
"""A leader is killed or falls silent, and clients at the nodes that live and never retry see no error."""

# size: quick
# also under: tsan

from bystanders import CALM, REPLY_S, Bystanders, logs_replies, lost_writes
from harness import Server, equal, main, test, wait_for
from nodes import cluster, lead_all, others, paused, raft, spread_leaders
from slots import key_of
from placed import move, placed, stay


def check_verdicts(survivors: list[Server]) -> None:
    verdicts = lost_writes(*survivors)
    assert verdicts and verdicts.keys() <= {"answered", "not_applied"}, verdicts


@test
def when_the_leader_is_killed():
    leader, *survivors = nodes = cluster(partitions=2, cores=2, rebalance="no", **CALM)
    logs_replies(nodes)
    lead_all(leader, 2)
    with Bystanders(survivors, 2).at_work() as clients:
        leader.kill()
        clients.go_on()
    check_verdicts(survivors)


@test
def when_it_falls_silent_and_wakes_up():
    nodes = cluster(partitions=2, cores=2, rebalance="no", **CALM)
    leader = nodes[0]
    logs_replies(nodes)
    lead_all(leader, 2)
    with Bystanders(nodes, 2).at_work() as clients:
        with paused(leader):
            clients.go_on(but_at=leader)
        wait_for("it follows", lambda: raft(leader)["role"] == "follower")
        clients.go_on()
    check_verdicts(nodes)


@test
def when_a_script_comes_to_a_key_of_a_silent_leader():
    """The election outlasts the script's first latch, so it has to start over."""
    home, silent, origin = nodes = cluster(partitions=3, cores=1, rebalance="no", **CALM)
    logs_replies(nodes)
    spread_leaders(nodes)
    script = "return {redis.call('incr', KEYS[1]), redis.call('incr', ARGV[1])}"
    with origin.client(timeout=REPLY_S) as c, paused(silent):
        equal(c("EVAL", script, 1, key_of(0, 3), key_of(1, 3)), [1, 1])
    equal(raft(home)["role"], "leader")


@test
def when_one_of_three_leaders_is_killed():
    nodes = cluster(partitions=3, cores=1, rebalance="no", **CALM)
    logs_replies(nodes)
    spread_leaders(nodes)
    with Bystanders(nodes[1:], 3).at_work() as clients:
        nodes[0].kill()
        clients.go_on()
    check_verdicts(nodes[1:])


@test
def at_a_node_without_a_copy():
    nodes = stay(placed(size=4, factor=3, partitions=1, even=False, **CALM))
    logs_replies(nodes)
    leader, outside = nodes[0], nodes[3]
    move(nodes, 0, others(nodes, outside))
    lead_all(leader, 1)
    with Bystanders([outside], 1, each=2).at_work() as clients:
        leader.kill()
        clients.go_on()
    check_verdicts([outside])


if __name__ == "__main__":
    main()
