#!/usr/bin/env python3
"""A core with clients commits, and confirms reads, for the cores whose locks it takes (src/engine/core_for_others.cc)."""

# also under: asan tsan

import itertools

from bystanders import CALM, logs_replies
from distributed_loads import multi
from harness import Client, Server, equal, main, scaled, test, wait_for, working
from nodes import cluster, lead_all, others, paused, raft

PARTITIONS = 4
KEYS = [f"key{i}" for i in range(24)]
PACKED = {"cores": PARTITIONS, "partitions": PARTITIONS, "spread_clients": "no"}


def grows(c: Client, figure: str, *requests: tuple) -> bool:
    before = c.info("stats")[figure]
    for request in requests:
        c(*request)
    return c.info("stats")[figure] != before


def three() -> list[Server]:
    """The first one leads."""
    nodes = cluster(rebalance="no", **PACKED, **CALM)
    logs_replies(nodes)
    lead_all(nodes[0], PARTITIONS)
    return nodes


@test
def what_is_committed_for_another_core_outlives_a_kill():
    server = Server(hz=1, **PACKED)
    with server.client() as c:
        wait_for("it commits there", lambda: grows(c, "commits_for_other_cores", *(("SET", key, 0) for key in KEYS)))
        for count in range(1, scaled(300) + 1):
            equal(c.pipeline(multi(*(("INCR", key) for key in KEYS)))[-1], [count] * len(KEYS))
    server.kill()
    equal(server.start().client()("MGET", *KEYS), [b"%d" % count] * len(KEYS))


@test
def messages_and_events_keep_the_order_of_their_writes():
    server = Server(hz=1, **PACKED)
    writer, listener = server.client(), server.client(resp=3)
    listener("SUBSCRIBE", "news", "__keyevent@0__:set")
    listener.read()
    script = "redis.call('incr', KEYS[1]) return redis.call('publish', 'news', KEYS[1])"
    for key in KEYS:
        writer("EVAL", script, 1, key, key)
    writer("CONFIG", "SET", "notify-keyspace-events", "E$")
    for key in KEYS:
        writer("SET", key, 1)
    equal([message[2].decode() for message in listener.read_n(2 * len(KEYS))], KEYS * 2)


@test
def leader_and_followers_share_rounds_and_miss_no_write():
    nodes = three()
    writer, *readers = (each.client() for each in (nodes[0], *nodes))
    for reader in readers:
        wait_for("it shares", lambda reader=reader: grows(reader, "shared_read_rounds", *(("GET", key) for key in KEYS)))
    with working(lambda c=nodes[1].client(): [c("GET", key) for key in KEYS]):
        for count, key in zip(range(scaled(400)), itertools.cycle(KEYS)):
            writer("SET", key, count)
            equal([reader("GET", key) for reader in readers], [b"%d" % count] * len(readers))


@test
def a_leader_without_witnesses_answers_no_read():
    leader, *followers = nodes = three()
    c = leader.client()
    wait_for("it shares", lambda: grows(c, "shared_read_rounds", *(("SET", key, 1) for key in KEYS), ("MGET", *KEYS)))
    with paused(followers[0]):
        equal(c("MGET", *KEYS), [b"1"] * len(KEYS))
        with paused(followers[1]):
            c.send("MGET", *KEYS)
            assert c.is_silent(0.3)
    equal(c.read(), [b"1"] * len(KEYS))
    with paused(leader):
        successor = others(nodes, leader)[0]
        wait_for("another one leads", lambda: "leader" in (raft(each)["role"] for each in followers), timeout=60)
        wait_for("it takes writes", lambda: successor.client().ask("MSET", *(word for key in KEYS for word in (key, 2))) == "OK", timeout=60)
        c.send("MGET", *KEYS)
    equal(c.read(), [b"2"] * len(KEYS))


if __name__ == "__main__":
    main()
