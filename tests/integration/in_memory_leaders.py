#!/usr/bin/env python3
"""A database in memory with several leaders, and with leaders that change."""

# also under: asan

import random

from distributed_loads import KEYS, A, B, apart, are_apart, multi, random_command, transaction, wait_blocked, whole
from harness import ReplyError, Server, equal, main, scaled, test, wait_for
from nodes import cluster, lead_all, leader_of, node_id, others, paused, raft, spread_leaders

# The keys have half of it for their way.
PATIENT = {"cluster_election_timeout": 2000}


def in_memory(server):
    c = server.client()
    wait_for("all know such databases", lambda: c.ask("FLUSHDB", "MEMORY") == "OK")
    return c


@test
def commands_over_several_leaders_move_none_and_transfers_lose_no_key():
    nodes, alone = apart(**PATIENT), in_memory(Server(partitions=1))
    c = in_memory(nodes[0])
    for _ in range(scaled(100)):
        requests = [random_command(), *multi(*(random_command() for _ in range(3))), random_command()]
        equal(repr(c.pipeline(requests)), repr(alone.pipeline(requests)), str(requests))
    assert are_apart(nodes)
    for _ in range(3):
        spread_leaders(random.sample(nodes, 3))
        equal(whole(c), whole(alone))


@test
def a_transaction_that_starts_over_finds_its_keys_as_they_were():
    c = in_memory(apart(**PATIENT)[0])
    c("MSET", A, 5, B, 5)
    requests = multi(("INCR", A), ("EVAL", f"return redis.call('incr', '{B}')", 1, A))
    equal(c.pipeline(requests)[-1], [6, 6])
    equal(c("MGET", A, B), [b"6", b"6"])


@test
def their_names_and_values_reach_no_disk_and_their_rules_hold():
    nodes = apart(notify_keyspace_events="KEA")
    c, waiter = in_memory(nodes[0]), nodes[1].client()
    secret = random.randbytes(40)
    c("MSET", *(word for key in KEYS for word in (key, secret)))
    c("MSET", *(word for key in KEYS for word in (f"{{{key}}}".encode() + secret, 1)))
    equal(c("DEL", A, B), 2)
    assert "in memory" in c.error("LOCKM", 2, A, B, "me", 1000) and "in memory" in c.error("ONCE", 1, "MSET", A, 1, B, 1)
    waiter.send("BLPOP", A, B, 0)
    wait_blocked(nodes, 1)
    transaction(c, ("DEL", A), ("RPUSH", B, secret))
    equal(waiter.read()[1], secret)
    assert are_apart(nodes)
    for each in nodes:
        each.kill()
    assert not any(secret in path.read_bytes() for each in nodes for path in each.directory.rglob("*") if path.is_file())


@test
def a_key_above_the_limit_is_left_out():
    nodes = cluster(partitions=1, **PATIENT)
    c = in_memory(nodes[0])
    c("SET", "small", "x")
    for size, left in ((1 << 20, 2), (9 << 20, 1)):
        c("SETRANGE", "page", size, "x")
        lead_all(others(nodes, leader_of(nodes))[0], 1)
        equal(c("DBSIZE"), left)
    wait_for("the log says why", lambda: any("they take more than 8 MB" in each.log_text() for each in nodes))


@test
def keys_that_were_sent_for_a_failed_transfer_never_come_back():
    nodes = cluster(partitions=1, rebalance="no")
    leader = leader_of(nodes)
    # The lower id is the first to campaign.
    target, third = sorted(others(nodes, leader), key=node_id)
    c, target_id = in_memory(leader), node_id(target)
    c("SET", "page", "old")
    before = int(raft(leader)["commit"])
    with paused(target):
        equal(c("CLUSTER", "TRANSFER", 0, target_id), "OK")
        equal(c("SET", "page", "new", "GET"), b"old")
        assert int(raft(leader)["commit"]) > before, "no entry has made the sent keys useless"
    wait_for("it has caught up", lambda: int(raft(target)["commit"]) > before)
    equal(c("GET", "page"), b"new")
    leader.kill()
    reader = third.client()
    equal(wait_for("another one leads", lambda: not isinstance(reply := reader.ask("GET", "page"), ReplyError) and [reply]), [None])


if __name__ == "__main__":
    main()
