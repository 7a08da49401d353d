#!/usr/bin/env python3
"""What Redis clients do to their own keys leaves an etcd as it is."""

# also under: asan

from etcd_json import etcd_cluster, etcd_of, etcd_server, prefix, until_done
from harness import equal, main, test, wait_for
from nodes import spread_leaders
from redis_servers import Redis, follow

OWN = [f"page:{i}" for i in range(100)]


def fill(c) -> None:
    """Keys of all kinds, in each partition."""
    for key in OWN:
        wait_for("it is written", lambda key=key: c.ask("SET", key, 1) == "OK")
    c.pipeline(command for i in range(20) for command in (("HSET", f"hash:{i}", "f", 1), ("LOCK", f"lock:{i}", "me", 60_000)))


@test
def a_flush_leaves_keys_leases_watches_and_the_past():
    for partitions in (1, 4):
        server = etcd_server(partitions=partitions, cores=min(partitions, 2))
        etcd = etcd_of(server)
        etcd("lease/grant", ID=77, TTL=1000)
        first = etcd.put("leader", "db1", lease=77)
        etcd("kv/compaction", revision=first)
        with server.client() as c, etcd.watch(**prefix("")) as watch:
            flushes = [[("FLUSHDB",)], [("FLUSHALL", "ASYNC")], [("FLUSHDB", "DISK")], [("EVAL", "redis.call('FLUSHALL')", 0)]]
            for i, flush in enumerate([*flushes, [("MULTI",), ("FLUSHDB",), ("EXEC",)]]):
                fill(c)
                c.pipeline(flush)
                equal(sorted(c("KEYS", "*")), [b"{etcd}:leader", b"{etcd}compacted", b"{etcd}lease:4d"], str(flush))
                equal(etcd.put("leader", "db2", lease=77), first + 1 + i)
                equal(watch.events(1)[0]["kv"]["mod_revision"], first + 1 + i)
            assert "has histories" in c.error("SWAPDB", 0, 1)
            assert "has histories" in c.error("FLUSHDB", "MEMORY")
            assert "HISTORY DROP" in c.error("REPLICAOF", "127.0.0.1", server.port)
        etcd = etcd_of(server.restart())
        equal(etcd("kv/range", key="leader", revision=first)["kvs"][0]["value"], "db1")
        equal((etcd.get("leader")["lease"], server.client()("DBSIZE")), (77, 3))


@test
def a_long_flush_starts_the_leases_anew():
    server = etcd_server(partitions=1, cores=1)
    etcd = etcd_of(server)
    etcd("lease/grant", ID=77, TTL=1000)
    with server.client() as c:
        for first in range(0, 500_000, 5000):
            c("MSET", *(word for i in range(first, first + 5000) for word in (f"page:{i}", 1)))
        before_ms = c("PTTL", "{etcd}lease:4d")
        c("FLUSHDB")
        assert c("PTTL", "{etcd}lease:4d") > before_ms


@test
def a_flush_takes_many_keys_and_other_histories_and_spares_each_keyspace():
    server = etcd_server(partitions=2, cores=1, etcd_keyspaces="ann=own")
    etcd_of(server).put("a")
    with server.client() as c:
        c.pipeline([("HISTORY", "KEEP", "{own}:", 60_000), ("SET", "{own}:b", 1)])
        for name in ("cfg:", "{cfg}:"):
            c.pipeline([("HISTORY", "KEEP", name, 60_000), *(("SET", f"{name}{i}", 1) for i in range(20))])
        for first in range(0, 100_000, 10_000):
            c("MSET", *(word for i in range(first, first + 10_000) for word in (i, i)))
        equal(c("FLUSHALL"), "OK")
        equal(sorted(c("KEYS", "*")), [b"{etcd}:a", b"{own}:b"])
        equal([c("RANGE", name)[2] for name in ("cfg:", "{cfg}:")], [[], []])
    equal(server.restart().client()("DBSIZE"), 2)


@test
def a_flush_at_several_leaders_leaves_it():
    nodes = etcd_cluster(partitions=3, cores=1, rebalance="no")
    etcd = etcd_of(nodes[0])
    until_done(lambda: etcd.put("a"))
    with nodes[1].client() as c:
        for has_other_keys in (False, True):
            spread_leaders(nodes)
            if has_other_keys:
                fill(c)
            equal(c("FLUSHDB"), "OK")
            equal(c("KEYS", "*"), [b"{etcd}:a"])


@test
def a_redis_that_follows_keeps_its_keys_too():
    server = etcd_server(partitions=4, cores=1)
    etcd_of(server).put("a")
    with server.client() as c, follow(Redis(), server) as replica:
        fill(c)
        c.pipeline([("FLUSHDB",), ("SET", "later", 1)])
        wait_for("it is there", lambda: replica.ask("GET", "later") == b"1")
        equal(sorted(replica("KEYS", "*")), [b"later", b"{etcd}:a"])


@test
def none_of_its_keys_is_evicted():
    server = etcd_server(partitions=1, maxmemory_policy="allkeys-random")
    etcd = etcd_of(server)
    etcd("lease/grant", ID=77, TTL=1000)
    etcd("kv/compaction", revision=etcd.put("a", lease=77))
    with server.client() as c:
        c.pipeline([("SET", "page", 1), ("CONFIG", "SET", "maxmemory", 1)])
        assert c.error("SET", "page", 2).startswith("OOM")
        equal(sorted(c("KEYS", "*")), [b"{etcd}:a", b"{etcd}compacted", b"{etcd}lease:4d"])


main()
