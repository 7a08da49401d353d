#!/usr/bin/env python3
"""Collections that grow, are trimmed and are renamed equal those of a Redis, wherever their stored forms travel."""

# also under: asan

import random

from backups import restore, take
from harness import Client, Server, equal, main, temp_dir, test, wait_for
from nodes import cluster, lead_all, leader_of, others, raft, spread_leaders
from redis_servers import Redis, content, follow, import_data


class Load:
    """Random commands, which a Redis gets too."""

    def __init__(self) -> None:
        self.model = Redis().client()
        self.last_id = 0

    def command(self) -> tuple:
        kind = random.choice("lhszx")
        key, other = (f"{kind}{random.randrange(4)}" for _ in range(2))
        count = random.choice([1, 3, 40, 40, 700])
        names = [f"n{random.randrange(2000)}" for _ in range(count)]
        values = [f"{name}{'v' * random.choice([0] * 30 + [600])}" for name in names]
        if random.random() < 0.06:
            return random.choice([("DEL", key), ("RENAME", key, other), ("COPY", key, other, "REPLACE"), ("PEXPIREAT", key, 4 * 10**12)])
        self.last_id += 1
        choices = {
            "l": [
                (random.choice(["LPUSH", "RPUSH"]), key, *values),
                (random.choice(["LPUSH", "RPUSH"]), key, *values),
                (random.choice(["LPOP", "RPOP"]), key, count // 2),
                ("LTRIM", key, random.randrange(70), -1 - random.randrange(70)),
                random.choice([("LSET", key, count // 3, values[0]), ("LREM", key, 0, values[0]), ("LINSERT", key, "AFTER", *names[:1] * 2)]),
            ],
            "h": [("HSET", key, *(word for pair in zip(names, values) for word in pair)), ("HDEL", key, *names)],
            "s": [("SADD", key, *names), ("SREM", key, *names)],
            "z": [("ZADD", key, *(word for name in names for word in (random.randrange(99), name))), ("ZREMRANGEBYRANK", key, 0, count // 2)],
            "x": [("XADD", key, f"{self.last_id}-0", "f", values[0])] * 30 + [("XTRIM", key, "MAXLEN", count)],
        }
        return random.choice(choices[kind])

    def run(self, c: Client, commands: int = 600) -> None:
        for _ in range(commands // 20):
            some = [self.command() for _ in range(20)]
            if random.random() < 0.3:
                some = [("MULTI",), *some, ("EXEC",)]
            equal(str(c.pipeline(some)), str(self.model.pipeline(some)))

    def check(self, server: Server) -> None:
        with server.client() as c:
            found, expected = content(c), content(self.model)
        equal([key for key in found.keys() | expected.keys() if found.get(key) != expected.get(key)], [], "keys that differ")


@test(120)
def through_kills_cold_values_splits_and_a_backup():
    server, load = Server(partitions=1, flush_interval_ms=20), Load()
    for options in ({}, {"resident_memory": "100kb"}, {}):
        with server.client() as c:
            load.run(c)
        server.kill()
        load.check(server.start(**options))
    with server.client() as c:
        for change in (("SPLIT", 0), ("MERGE", 0)):
            c("CLUSTER", *change)
            load.run(c)
    load.check(server.restart())
    load.check(Server(restore(take(server))[0]))


@test(120)
def a_redis_that_follows_gets_the_file_and_the_trims():
    server, load = Server(partitions=1, flush_interval_ms=20), Load()
    with server.client() as c:
        load.run(c)
        follower = Redis()
        there = follow(follower, server)
        load.run(c, 2000)
        for each in (c, load.model):
            each("SET", "last", 1)
    wait_for("it has all", lambda: there("GET", "last") == b"1")
    equal(there.info("replication")["master_link_status"], "up")
    load.check(follower)


@test(180)
def with_leaders_apart_and_by_a_snapshot():
    nodes, load = cluster(partitions=2, flush_interval_ms=20, cluster_log_retention="1mb"), Load()
    spread_leaders(nodes)
    with nodes[0].client() as c:
        load.run(c)
    lead_all(nodes[0], 2)
    late = others(nodes, leader_of(nodes))[0]
    late.kill()
    with nodes[0].client() as c:
        load.run(c, 3000)
        c("DEBUG", "RELOAD")
    late.start()
    wait_for("it gets a snapshot", lambda: "its state is the snapshot" in late.log_text())
    lead_all(late, 2)
    with late.client() as c:
        load.run(c)
    load.check(late)


@test(120)
def an_import_may_store_the_first_part_of_a_collection_by_itself():
    large = "a" * 1_100_000
    # The filler leaves so little of a batch that the last elements, which come first, complete it.
    for left_bytes, commands in (
        (800, [("RPUSH", "list", large, large, *["x"] * 128)]),
        (150, [("XADD", "stream", "1-0", "field", large), ("XGROUP", "CREATE", "stream", "g" * 200, 0)]),
    ):
        redis, directory = Redis(), temp_dir() / "data"
        with redis.client() as c:
            c.pipeline([("SET", "filler", "f" * ((8 << 20) - left_bytes)), ("SELECT", 1), *commands])
            expected = content(c)
        equal(import_data(redis.snapshot(), "--dir", directory, "--partitions", 1)[0], 0)
        with Server(directory, partitions=1).client() as c:
            assert content(c) == expected, "other contents"


@test
def trims_in_memory_are_rolled_back():
    limit = 1 << 20
    too_much = ("EVAL", f"redis.call('SET', 'last', 1) redis.call('SET', 'last', string.rep('x', {limit}))", 0)
    with Server(memory_databases="0", request_changes_limit=limit, partitions=1).client() as c:
        c("RPUSH", "list", *range(1000))
        c.pipeline([("XADD", "stream", "*", "number", i) for i in range(500)])
        before = content(c)
        trims = [("LTRIM", "list", 100, -300), ("RPOP", "list", 50), ("XADD", "stream", "MAXLEN", 150, "*", "a", "b"), ("XTRIM", "stream", "MAXLEN", 0)]
        assert "request-changes-limit" in str(c.pipeline([("MULTI",), *trims, too_much, ("EXEC",)])[-1])
        assert content(c) == before, "other contents"


@test
def a_trim_logs_a_few_bytes():
    server = Server(partitions=1, flush_interval_ms=600_000)
    with server.client() as c:
        c("RPUSH", "list", *range(100_000))
        c.pipeline([("XADD", "stream", "*", "number", i) for i in range(10_000)])
        before = int(raft(server)["log_bytes"])
        equal(c.pipeline([("LTRIM", "list", 40_000, -40_001), ("XTRIM", "stream", "MAXLEN", 10)]), ["OK", 9990])
        assert int(raft(server)["log_bytes"]) - before < 1000


if __name__ == "__main__":
    main()
