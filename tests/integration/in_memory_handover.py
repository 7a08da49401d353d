#!/usr/bin/env python3
"""A planned change of leader copies a large database in memory while it serves."""

# load: heavy
# long tests: faults
# also under: asan tsan

import itertools
import random
import time

from harness import Server, equal, long, main, scaled, test, wait_for, working
from nodes import cluster, lead_all, leader_of, node, node_id, others, paused, raft, spread_leaders
from placed import placed, places
from slots import key_of

PADDING = random.randbytes(1000)
OPTIONS = {"memory_databases": "0 1", "rebalance": "no", "cluster_election_timeout": 2000, "cluster_retry_timeout": 20_000}


def cache_cluster(partitions=1, **options) -> list[Server]:
    nodes = cluster(partitions=partitions, **(OPTIONS | options))
    with nodes[0].client() as c:
        wait_for("they are in memory", lambda: c.info("holdfast")["databases_in_memory"] == "0,1")
    return nodes


def fill(c, count: int, name="k") -> None:
    for first in range(0, count, 200):
        c.pipeline([("SET", f"{name}{i}", b"0 " + PADDING) for i in range(first, first + 200)])


def used(server: Server) -> int:
    with server.client() as c:
        return int(c.info("memory")["used_memory"])


def move(nodes: list[Server]) -> Server:
    target = others(nodes, leader_of(nodes))[0]
    lead_all(target, 1)
    return target


@test(120)
def a_rolling_restart_keeps_each_key_as_it_was_last_written():
    nodes = cache_cluster(partitions=2, cores=2)
    count = scaled(40_000) // 200 * 200
    fill(nodes[0].client(), count)
    model, versions = dict.fromkeys(range(count), 0), itertools.count(1)
    for stopped in nodes:
        c = others(nodes, stopped)[0].client(timeout=60)

        def change(c=c) -> None:
            changes = {key: random.choice((None, next(versions))) for key in random.sample(range(count), 20)}
            requests = [("SET", f"k{key}", b"%d " % version + PADDING) if version else ("DEL", f"k{key}") for key, version in changes.items()]
            assert all(reply in ("OK", 0, 1) for reply in c.pipeline(requests))
            model.update(changes)

        lead_all(stopped, 2)
        with working(change):
            equal(stopped.terminate(), 0)
        stopped.start()
    found = [value and int(value.split(b" ")[0]) for value in c.pipeline([("GET", f"k{key}") for key in model])]
    equal([(key, version) for key, version in zip(model, found) if version != model[key]], [])


@test
def types_expiries_indexes_and_recency_go_along():
    nodes = cache_cluster()
    c, second = nodes[0].client(), nodes[0].client(db=1)
    c.pipeline([("HSET", "h", "n", 1), ("RPUSH", "l", *range(500)), ("ZADD", "z", 1, "a"), ("XADD", "x", "1-1", "f", "v")])
    c.pipeline([("HEXPIRE", "h", 1000, "FIELDS", 1, "n"), ("JSON.SET", "j", "$", '{"a":1}'), ("SET", "s", "v", "EX", 1000)])
    c("FT.CREATE", "i", "SCHEMA", "n", "NUMERIC")
    second("SET", "k0", "of the second")
    wait_for("it has rested", lambda: c("OBJECT", "IDLETIME", "s") >= 2)
    fill(c, 10_000)
    reads = [("HGETALL", "h"), ("LRANGE", "l", 0, -1), ("ZSCORE", "z", "a"), ("XRANGE", "x", "-", "+"), ("JSON.GET", "j")]
    reads += [("HPEXPIRETIME", "h", "FIELDS", 1, "n"), ("DBSIZE",), ("FT.SEARCH", "i", "@n:[1 1]", "NOCONTENT")]
    before = c.pipeline(reads)
    move(nodes)
    assert c("OBJECT", "IDLETIME", "s") >= 2 and 900 < c("TTL", "s") < 1000
    wait_for("the index is built", lambda: c.pipeline(reads) == before)
    equal(second("GET", "k0"), b"of the second")


@test
def a_flush_or_swap_meanwhile_brings_nothing_back():
    nodes = cache_cluster()
    leader = leader_of(nodes)
    target = others(nodes, leader)[0]
    c, second, target_id = leader.client(), leader.client(db=1), node_id(target)
    fill(c, 5000, "a")
    fill(second, 5000, "b")
    with paused(target):
        equal(c("CLUSTER", "TRANSFER", 0, target_id), "OK")
        assert "on its way" in c.error("CLUSTER", "TRANSFER", 0, node_id(others(nodes, leader)[1]))
        second("FLUSHDB")
        second("SET", "new", 1)
        c("SWAPDB", 0, 1)
    wait_for("it leads", lambda: raft(target)["role"] == "leader")
    equal((c("KEYS", "*"), second("DBSIZE"), second("EXISTS", "a0")), ([b"new"], 5000, 1))


@test(120)
def keys_go_along_while_the_members_change():
    for count in (200, 12_000):  # in the last parcel, and more than that takes
        (first,) = cache_cluster(size=1)
        c = first.client()
        fill(c, count)
        second = node(first, partitions=1, **OPTIONS)
        # The first that is accepted follows the entry that gives it a vote, before that is committed.
        transfers = [("CLUSTER", "TRANSFER", 0, node_id(second))] * 1000
        wait_for("it may lead", lambda c=c, transfers=transfers: any(c.ask(*one) == "OK" for one in transfers))
        wait_for("it leads", lambda second=second: raft(second)["role"] == "leader")
        equal(second.client()("DBSIZE"), count)


@test
def a_target_that_falls_silent_gets_no_leadership():
    nodes = cache_cluster(cluster_election_timeout=500)
    leader = leader_of(nodes)
    target = others(nodes, leader)[0]
    c, target_id, empty = leader.client(), node_id(target), used(target)
    fill(c, 10_000)
    with paused(target):
        equal(c("CLUSTER", "TRANSFER", 0, target_id), "OK")
        wait_for("it is given up", lambda: c("SET", "k0", "new") and "leadership stays" in leader.log_text())
    wait_for("what has arrived is freed", lambda: raft(target)["leader"] == node_id(leader) and used(target) < empty + 500_000)
    equal((c("DBSIZE"), c("GET", "k0")), (10_000, b"new"))


@test
def without_time_eight_megabytes_go_along():
    nodes = cache_cluster(handover_timeout=0)
    c = nodes[0].client()
    fill(c, 20_000)
    move(nodes)
    assert 6000 < c("DBSIZE") < 9000, c("DBSIZE")
    assert any("there is no time" in each.log_text() for each in nodes)


@test
def a_full_target_evicts_no_durable_key_for_them():
    for policy in ("noeviction", "allkeys-lru"):
        nodes = cache_cluster(memory_databases_policy=policy, maxmemory_policy="allkeys-lru")
        leader = leader_of(nodes)
        target = others(nodes, leader)[0]
        target.restart(maxmemory="20mb")
        c, durable = leader.client(), leader.client(db=2)
        fill(durable, 1000)
        fill(c, 40_000)
        wait_for("it is asked", lambda c=c, target=target: c.ask("CLUSTER", "TRANSFER", 0, node_id(target)) == "OK")
        wait_for("it leads", lambda target=target: raft(target)["role"] == "leader")
        assert 10_000 < c("DBSIZE") < 20_000, c("DBSIZE")
        equal(durable("DBSIZE"), 1000, policy)
        equal("has reached its maxmemory" in leader.log_text(), policy == "noeviction")


@test(120)
def a_stopping_node_gets_nothing_back_and_shares_its_partitions_out():
    nodes = cache_cluster(partitions=6, cores=1, rebalance="yes")
    stopped, *lasting = nodes
    c = lasting[0].client(timeout=60)
    fill(c, 12_000)
    fill(c, scaled(10_000) // 200 * 200, key_of(0, 6).join("{}"))
    count, reader = c("DBSIZE"), lasting[1].client(timeout=60)
    spread_leaders(nodes)
    with working(lambda: equal(reader("MGET", *(f"k{i}" for i in range(30))).count(None), 0)):
        equal(stopped.terminate(), 0)
    equal(c("DBSIZE"), count)
    equal([sum(raft(each, f"partition_{p}")["role"] == "leader" for p in range(6)) for each in lasting], [3, 3])


@test(120)
def a_target_that_stops_as_the_transfer_comes_loses_no_key():
    nodes = cache_cluster(cluster_election_timeout=1000)
    fill(nodes[0].client(), 2000)
    for _ in range(6):
        leader = leader_of(nodes)
        target = others(nodes, leader)[0]
        target_id = node_id(target)
        with leader.client(timeout=60) as c:
            wait_for("it is asked", lambda c=c, target_id=target_id: c.ask("CLUSTER", "TRANSFER", 0, target_id) == "OK")
            time.sleep(random.uniform(0, 0.03))
            equal((target.terminate(), c("DBSIZE")), (0, 2000))
        target.start()


@long
@test(120)
def leaders_are_balanced_only_if_all_keys_go_along():
    nodes = placed(size=3, factor=2, partitions=3, **(OPTIONS | {"rebalance": "yes"}))
    c = nodes[0].client(timeout=60)
    wait_for("they are in memory", lambda: c.info("holdfast")["databases_in_memory"] == "0,1")
    wait_for("each leads one", lambda: len({row["leader"] for row in places(nodes[0])}) == 3)
    c("CONFIG", "SET", "rebalance", "no")
    # The balancer may choose either of this node's two partitions, so each has a key that can't go along.
    busy = node_id(nodes[0])
    both = [row["id"] for row in places(nodes[0]) if busy in row["voters"]]
    for number in both:
        wait_for("it has moved", lambda number=number: c.ask("CLUSTER", "TRANSFER", number, busy) and places(nodes[0])[number]["leader"] == busy)
        c("SETRANGE", key_of(number, 3), 9 << 20, "x")
    c("CONFIG", "SET", "rebalance", "yes")
    wait_for("it is given up", lambda: "leadership stays" in nodes[0].log_text(), 60)
    equal([places(nodes[0])[number]["leader"] for number in both], [busy, busy])
    equal(c("DBSIZE"), 2)


@test
def a_busy_script_doesnt_hold_up_a_stop():
    nodes = cache_cluster(handover_timeout=600, busy_reply_threshold=100)
    leader = leader_of(nodes)
    c, stuck = leader.client(), leader.client()
    fill(c, 2000)
    stuck.send("EVAL", "redis.call('SET', KEYS[1], 1) while true do end", 1, "k0")
    wait_for("it is busy", lambda: str(c.ask("GET", "k0")).startswith("BUSY"))
    leader.allow_exit()
    c.send("SHUTDOWN", "NOSAVE", "NOW")
    leader.wait_exit()


if __name__ == "__main__":
    main()
