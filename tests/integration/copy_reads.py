#!/usr/bin/env python3
"""A follower answers reads from its own copy, and never with an old value (docs/guarantees.md#reads)."""

# also under: asan tsan

import time

from bystanders import CALM
from distributed_loads import multi
from harness import PATIENCE, Client, Server, equal, main, scaled, test, wait_for, working
from nodes import cluster, lead_all, paused
from slots import key_of

READ = "return redis.call('get', KEYS[1])"


def start(size: int = 3, partitions: int = 1, **options) -> list[Server]:
    """The first one leads."""
    nodes = cluster(size, partitions=partitions, cores=2, rebalance="no", **CALM, **options)
    lead_all(nodes[0], partitions)
    return nodes


def by_copy(c: Client, *requests: tuple):
    """The last reply, or "forwarded"."""
    before = c.info("stats")["forwarded_requests_sent"]
    reply = c.pipeline(requests)[-1]
    return reply if c.info("stats")["forwarded_requests_sent"] == before else "forwarded"


@test
def commands_transactions_and_scripts_that_only_read():
    leader, follower, _ = start()
    with leader.client() as writer, follower.client() as c:
        writer("MSET", "a", 1, "b", 2)
        writer("HSET", "h", "f", "v")
        for requests, reply in (
            ([("GET", "a")] * 16, b"1"),
            ([("MGET", "a", "none", "b")], [b"1", None, b"2"]),
            ([("HGETALL", "h")], [b"f", b"v"]),
            (multi(("GET", "a"), ("STRLEN", "b")), [b"1", 1]),
            ([("EVAL_RO", READ, 1, "a")], b"1"),
            ([("EVAL", f"#!lua flags=no-writes\n{READ}", 1, "b")], b"2"),
        ):
            wait_for(f"the copy answers {requests[-1]}", lambda requests=requests, reply=reply: by_copy(c, *requests) == reply)
        assert c.error("GET", "h").startswith("WRONGTYPE")
        for requests in ([("EVAL", READ, 1, "a")], [("TOUCH", "a")], multi(("GET", "a"), ("INCR", "b"))):
            equal(by_copy(c, *requests), "forwarded", str(requests))
        assert "Write commands are not allowed" in c.error("EVAL_RO", "return redis.call('del', KEYS[1])", 1, "a")


@test
def no_read_is_older_than_what_was_watched():
    leader, follower, _ = start()
    with leader.client() as writer, follower.client() as reader:

        def increment() -> None:
            writer("INCR", "n")
            time.sleep(0.002)  # so that some transactions succeed

        def commits(watcher: Client) -> bool:
            watcher("WATCH", "n")
            seen = reader("GET", "n")
            replies = watcher.pipeline(multi(("GET", "n")))[-1]
            assert replies in (None, [seen]), seen
            return replies is not None

        with working(increment):
            for watcher in (reader, follower.client(), leader.client()):
                for _ in range(scaled(300)):
                    commits(watcher)
                wait_for("a transaction commits", lambda watcher=watcher: commits(watcher), timeout=30)
        assert int(reader.info("stats")["follower_reads"]) > 0


@test
def each_read_has_every_acknowledged_write():
    for size in (3, 4):
        leader, *followers = start(size)
        with leader.client() as writer, followers[0].client() as c, followers[1].client() as other:
            for n in range(scaled(200)):
                value = b"%d" % n
                (other if n % 2 else writer)("MSET", "a", n, "b", n)
                reads = ([("GET", "a"), ("GET", "b")], [("MGET", "a", "b")], multi(("GET", "a"), ("GET", "b")), [("EVAL_RO", READ, 1, "a")])
                assert c.pipeline(reads[n // 2 % 4])[-1] in (value, [value, value]), n
            assert int(c.info("stats")["follower_reads"]) > 0


@test
def a_follower_that_was_away_serves_no_old_value():
    leader, follower, _ = start()
    with leader.client() as writer, follower.client() as c:
        writer("SET", "k", "old")
        wait_for("the copy answers", lambda: by_copy(c, ("GET", "k")) == b"old")
        with paused(follower):
            writer.pipeline([("SET", f"ballast{i}", "x" * 100_000) for i in range(100)])
            writer("SET", "k", "new")
            c.send("GET", "k")
        equal(c.read(), b"new")


@test
def a_follower_answers_nothing_while_its_leader_is_silent():
    leader, follower, _ = start()
    with leader.client() as writer, follower.client(timeout=10 * PATIENCE) as c:
        writer("SET", "k", "old")
        wait_for("the copy answers", lambda: by_copy(c, ("GET", "k")) == b"old")
        with paused(leader):
            c.send("GET", "k")
            assert c.is_silent(0.5)
        equal(c.read(), b"old")


@test
def a_script_that_comes_to_another_partition_is_left_to_the_leader():
    leader, follower, _ = start(partitions=2)
    near, far = key_of(0, 2), key_of(1, 2)
    leader.client()("MSET", near, 1, far, 2)
    equal(follower.client()("EVAL_RO", "return redis.call('mget', KEYS[1], ARGV[1])", 1, near, far), [b"1", b"2"])


@test
def both_followers_read_beside_writes_on_several_partitions():
    leader, *followers = start(partitions=2)
    near, far = key_of(0, 2), key_of(1, 2)
    writer, readers = leader.client(), [each.client() for each in followers]
    writer("MSET", near, 0, far, 0)
    for n in range(1, scaled(300)):
        writer.send("MSET", near, n, far, n)
        for c in readers:
            c.send("GET", near)
        assert all(int(c.read()) in (n - 1, n) for c in readers), n
        equal(writer.read(), "OK")


@test
def a_function_runs_with_its_last_code():
    leader, follower, _ = start()
    library = "#!lua name=lib\nredis.register_function{function_name='f', callback=function() return %d end, flags={'no-writes'}}"
    with leader.client() as writer, follower.client() as c:
        for n in range(scaled(30)):
            writer("FUNCTION", "LOAD", "REPLACE", library % n)
            wait_for("it knows the function", lambda: c("FUNCTION", "LIST"))
            equal(c("FCALL_RO", "f", 1, "k"), n)


@test
def a_leader_that_evicts_by_use_hears_of_all_reads():
    leader, follower, _ = start(maxmemory_policy="allkeys-lfu", lfu_log_factor=0)
    with leader.client() as writer, follower.client() as c:
        writer("SET", "k", "v")
        before = writer("OBJECT", "FREQ", "k")
        for _ in range(20):
            equal(by_copy(c, ("GET", "k")), "forwarded")
        assert writer("OBJECT", "FREQ", "k") >= before + 19


@test
def a_client_that_tracks_is_told_of_what_it_read_from_the_copy():
    leader, follower, _ = start()
    with leader.client() as writer, follower.client(resp=3) as c:
        c("CLIENT", "TRACKING", "ON")
        for n in range(scaled(50)):
            equal(c.pipeline([("GET", "k"), ("GET", "other")])[0], b"%d" % (n - 1) if n else None)
            writer("SET", "k", n)
            equal(list(c.read()), [b"invalidate", [b"k"]])
        assert int(c.info("stats")["follower_reads"]) > 0


if __name__ == "__main__":
    main()
