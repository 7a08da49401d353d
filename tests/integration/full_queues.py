#!/usr/bin/env python3
"""A worker keeps and ends its job while there is no room for other writes (docs/jobs.md)."""

# also under: asan

import itertools

from harness import Server, equal, main, test, wait_for
from nodes import cluster, spread_leaders
from slots import key_of
from small_disk import MIB, SmallDisk

QUEUE, NEAR, FAR = key_of(0, 3), "{%s}result" % key_of(0, 3), key_of(1, 3)
RENEWAL = "redis.call('IFSCORE', KEYS[1], ARGV[1], ARGV[2]) return redis.call('ZINCRBY', KEYS[1], 1, ARGV[1])"
LIMITS = {"OOM": {"maxmemory": 1}, "MISCONF": {"disk_reserve_bytes": "1000000gb"}, "ONCEFULL": {"once_max_memory": 1}}
ids = itertools.count()


def run(c, *commands, once=True):
    """The reply of the last command, or the first error."""
    replies = c.pipeline([("MULTI",), *([("ONCE", next(ids))] if once else []), *commands, ("EXEC",)])
    errors = [str(reply) for reply in replies if reply not in ("OK", "QUEUED") and not isinstance(reply, list)]
    return errors[0] if errors else replies[-1][-1]


def guard(job: str, ticket=0) -> tuple:
    return ("IFSCORE", QUEUE, job, ticket)


def add_jobs(c) -> None:
    equal(run(c, ("ZADD", QUEUE, *(word for job in "abcdef" for word in (0, job)))), 6)


def full_server(refusal: str, partitions: int) -> Server:
    """With jobs and a lock."""
    server = Server(partitions=partitions, cores=min(partitions, 2))
    with server.client() as c:
        add_jobs(c)
        c("LOCK", "lock", "me", 600_000)
    return server.restart(**LIMITS[refusal])


def workers_go_on(c, refusal: str, once: bool) -> None:
    wait_for("writes are refused", lambda: refusal in str(run(c, ("MSET", NEAR, 0, FAR, 0))))
    equal(run(c, guard("a"), ("ZINCRBY", QUEUE, 1000, "a"), once=once), b"1000")
    equal(run(c, guard("a", 1000), ("ZADD", QUEUE, 5, "a"), once=once), 0)
    equal(run(c, guard("a", 5), ("ZREM", QUEUE, "a"), once=once), 1)
    equal(run(c, guard("b"), ("ZREM", QUEUE, "b"), ("SET", NEAR, "b"), once=once), "OK")
    equal(run(c, guard("c"), ("SET", FAR, "c"), ("ZREM", QUEUE, "c"), once=once), 1)
    equal(run(c, guard("d"), ("ZREM", QUEUE, "d"), ("EVAL", "return redis.call('APPEND', KEYS[1], 'd')", 1, FAR), once=once), 2)
    assert "CHANGED" in run(c, guard("a", 5), ("ZINCRBY", QUEUE, 1, "a"), once=once)
    for others in (
        [("ZINCRBY", QUEUE, 1, "new")],
        [("ZADD", QUEUE, 1, "new", 1, "e")],
        [("ZINCRBY", NEAR, 1, "e")],
        [("ZINCRBY", QUEUE, 1, "e"), ("SET", FAR, 1)],
        [("ZREM", QUEUE, "f"), ("SET", FAR, 1)],
    ):
        assert refusal in str(run(c, guard("e"), *others, once=once)), others
    equal((c("ZRANGE", QUEUE, 0, -1, "WITHSCORES"), c("MGET", NEAR, FAR)), ([b"e", b"0", b"f", b"0"], [b"b", b"cd"]))


@test
def renewals_and_acknowledgements_pass():
    for refusal, once in itertools.product(LIMITS, (True, False)):
        if once or refusal != "ONCEFULL":
            with full_server(refusal, partitions=3).client() as c:
                workers_go_on(c, refusal, once)


@test
def also_with_results_at_another_leader():
    for refusal, limit in (("OOM", "maxmemory"), ("ONCEFULL", "once-max-memory")):
        nodes = cluster(partitions=3, cores=1, rebalance="no")
        spread_leaders(nodes)
        with nodes[2].client() as c:
            add_jobs(c)
            for each in nodes:
                each.client()("CONFIG", "SET", limit, 1)
            workers_go_on(c, refusal, once=True)
        for each in nodes:
            each.kill()


@test
def a_script_renews_but_adds_nothing():
    for refusal in ("OOM", "MISCONF"):
        with full_server(refusal, partitions=1).client() as c:
            wait_for("writes are refused", lambda c=c, refusal=refusal: refusal in str(c.ask("SET", "probe", 0)))
            equal(c("EVAL", RENEWAL, 1, QUEUE, "a", 0), b"1")
            equal(c("EVAL", "return redis.call('LOCK', KEYS[1], 'me', 900000, 'XX')", 1, "lock"), c("LOCKINFO", "lock")[3])
            assert refusal in c.error("EVAL", RENEWAL.replace("call", "pcall", 1), 1, QUEUE, "new", 0)
            assert refusal in c.error("EVAL", RENEWAL.replace("return", "") + " redis.call('SET', KEYS[2], 1)", 2, QUEUE, NEAR, "b", 0)
            equal((c("ZCARD", QUEUE), c("EXISTS", NEAR)), (6, 0))


def results_end(c, refusal: str, most: int) -> None:
    """Each job makes the next one, and a megabyte."""
    for job in range(most):
        reply = run(c, guard(job), ("ZREM", QUEUE, job), ("ZADD", QUEUE, 0, job + 1), ("SET", f"{FAR}{job}", bytes(MIB)))
        if reply != "OK":
            break
    assert job > 0 and refusal in reply, (job, reply)
    equal(run(c, guard(job), ("ZINCRBY", QUEUE, 1, job)), b"1", "the job stays the worker's")
    equal(run(c, guard(job, 1), ("ZREM", QUEUE, job)), 1)


@test
def results_take_only_the_spare_memory():
    nodes = cluster(partitions=3, cores=1, rebalance="no")
    spread_leaders(nodes)
    for server in (nodes[0], Server()):
        with server.client() as c:
            c.pipeline([("ZADD", QUEUE, 0, 0), ("CONFIG", "SET", "maxmemory", 1)])
            results_end(c, "OOM", most=20)


@test
def renewals_and_guards_open_no_way_around_the_limits():
    with Server(once_max_memory=1).client() as c:
        c("SET", "large", "x" * 30_000)
        replies = [run(c, ("LOCK", "none", "me", 1000, "XX"), ("GET", "large")) for _ in range(1300)]
        assert "ONCEFULL" in str(replies[-1]) and int(c.info()["once_memory"]) < 36 * MIB
        c("CONFIG", "SET", "maxmemory", 1)
        queued = c.pipeline([("MULTI",), guard("none"), *[("SET", "k", "x" * MIB)] * 20, ("DISCARD",)])
        assert "OOM" in str(queued[-2]), queued


@test
def results_take_only_half_of_the_ballast():
    disk = SmallDisk(400 * MIB, disk_reserve_bytes="64mb", partitions=1)
    with disk.server.client() as c:
        c("ZADD", QUEUE, 0, 0)
        wait_for("the ballast is whole", lambda: any(path.stat().st_size == 32 * MIB for path in disk.server.directory.glob("ballast")))
        disk.fill()
        wait_for("writes are refused", lambda: c.ask("SET", "probe", 0) != "OK")
        results_end(c, "MISCONF", most=32)


main()
