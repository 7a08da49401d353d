#!/usr/bin/env python3
"""The options of a cache: all databases in memory, and durable caches beside queues and locks."""

# also under: asan tsan

import itertools
import subprocess

from harness import BINARY, ReplyError, Server, equal, long, main, ports, refused_start, scaled, temp_dir, test, wait_for, working
from nodes import cluster, leader_of, others, spread_leaders

CACHE = 1
PAGE = "p" * 2000
HINT = "add --memory-databases all"
EVICTS = {"maxmemory": "100mb", "maxmemory_policy": "allkeys-lru"}


def used(c) -> int:
    return int(c.info("memory")["used_memory"])


def fill(c, count: int, name="page:", first=0) -> set[str]:
    """The first words of the replies."""
    batches = ([("SET", f"{name}{i}", PAGE) for i in range(at, at + 20)] for at in range(first, first + count, 20))
    return {str(reply).split()[0] for batch in batches for reply in c.pipeline(batch)}


def remarks(*flags) -> str:
    checked = subprocess.run([BINARY, "--check-config", "--dir", temp_dir(), *flags], capture_output=True, text=True, check=True)
    return checked.stdout + checked.stderr


@test
def the_flags_of_a_redis_cache_stay_durable_and_name_the_option():
    server = Server(save="", appendonly="no", **EVICTS)
    with server.client() as c:
        c("SET", "k", "v")
        assert "memory-databases" in c.error("CONFIG", "SET", "appendonly", "no")
    server.kill()
    equal(server.start().client()("GET", "k"), b"v")
    assert all(text in server.log_text() for text in (HINT, "locks made by SET", "cache-databases")), server.log_text()

    policy = ["--maxmemory-policy", "allkeys-lru"]
    conf = temp_dir() / "redis.conf"
    conf.write_text('save ""\nmaxmemory 100mb\nmaxmemory-policy volatile-lfu\n')
    for flags in ([*policy, "--save", ""], [*policy, "--appendonly", "no"], ["--config", conf]):
        assert HINT in remarks(*flags), flags
    quiet = ([], ["--save", "", "--appendonly", "yes"], ["--save", "60 1"], ["--appendonly", "no", "--memory-databases", "1"])
    for flags in quiet:
        assert HINT not in remarks(*policy, *flags), flags
    assert HINT not in remarks("--appendonly", "no")
    assert "make it noeviction" in remarks(*policy, "--cache-databases", "1")


@test
def all_databases_are_in_memory():
    conf = temp_dir() / "holdfast.yaml"
    conf.write_text("memory-databases: all\ndatabases: 20\n")
    server = Server(config=conf)
    for db in (0, 7, 19):
        equal(server.client(db=db)("SET", "k", "v"), "OK")
    with server.client() as c:
        equal((c.config("memory-databases"), c("CONFIG", "REWRITE")), ("all", "OK"))
        assert "in memory only" in c.error("LOCK", "l", "me", 1000)
    assert "memory-databases: all" in conf.read_text()
    wait_for("one line says so", lambda: "all databases are in memory only" in server.log_text())
    assert "database 7" not in server.log_text()
    server.restart()
    equal([server.client(db=db)("EXISTS", "k") for db in (0, 7, 19)], [0, 0, 0])
    with server.client() as c:
        c("FLUSHDB", "DISK")
        equal(c.config("memory-databases").split(), [str(db) for db in range(1, 20)])


@test
def lists_that_cant_hold_are_refused():
    for flags, text in (
        (["--memory-databases", "all", "--etcd-port", str(ports.take())], "etcd-port needs database 0"),
        (["--memory-databases", "all 1"], "or the word all"),
        (["--memory-databases", "all", "--cache-databases", "2"], "database 2 can't be both"),
        (["--cache-databases", "16"], "from 0 to 15"),
        (["--cache-databases", "all"], "numbers of databases"),
    ):
        assert text in refused_start(flags), flags
    with Server(memory_databases=2, cache_databases="3 1").client() as c:
        assert "can't be both" in c.error("CONFIG", "SET", "cache-databases", "1 2")
        assert "from 0 to 15" in c.error("CONFIG", "SET", "cache-databases", "16")
        equal((c.config("cache-databases"), c.config("cache-policy")), ("1 3", "allkeys-lru"))
        assert "cache-databases" in c.error("SWAPDB", 0, 1)
        equal(c("SWAPDB", 1, 3), "OK")


@test
def each_rank_goes_before_the_next():
    for sizes in ({"cores": 1, "partitions": 1}, {"cores": 1, "partitions": 4}, {"cores": 4, "partitions": 4}):
        server = Server(memory_databases=2, cache_databases=CACHE, maxmemory_policy="allkeys-random", **sizes)
        other, cache, memory = (server.client(db=db) for db in range(3))
        # Each lies in one partition, so that the writer's own has nothing of the rank that is next.
        for c, tag in ((other, "{a}"), (cache, "{b}"), (memory, "{c}")):
            fill(c, 1000, tag)
        other("CONFIG", "SET", "maxmemory", used(other) + 100_000)
        seen = set()
        for step in range(140):
            equal(fill(other, 20, "{a}more", 20 * step), {"OK"})
            left = [c("DBSIZE") for c in (other, cache, memory)]
            assert left[1] == 1000 or left[2] == 0, (left, sizes)
            assert left[0] == 1020 + 20 * step or left[1] == 0, (left, sizes)
            seen.add(left.count(0))
        equal(seen, {0, 1, 2})
        server.kill()


@test
def a_queue_takes_the_room_of_the_cache_and_only_then_gets_oom():
    server = Server(cache_databases=CACHE, cache_policy="volatile-ttl", partitions=2, cores=2)
    with server.client() as c, server.client(db=CACHE) as cache:
        cache.pipeline([("SET", i, PAGE, "EX", 1000 + i) for i in range(1000)])
        cache("SET", "without an expiry", PAGE)
        c("CONFIG", "SET", "maxmemory", used(c) + 100_000)
        c.pipeline([("RPUSH", "jobs", PAGE)] * 300)
        equal((cache("EXISTS", 0), cache("EXISTS", 999)), (0, 1))
        jobs = 300
        while not isinstance(c.ask("RPUSH", "jobs", PAGE), ReplyError):
            jobs += 1
        equal((c("LLEN", "jobs"), cache("KEYS", "*")), (jobs, [b"without an expiry"]))
        assert int(c.info("stats")["oom_replies"]) >= 1
        equal(c.info("memory")["mem_evictable_keys"], "0")
        # A database that is taken off the list loses nothing more.
        c("DEL", "jobs")
        cache.pipeline([("SET", i, PAGE, "EX", 1000) for i in range(100)])
        assert int(c.info("memory")["mem_evictable_keys"]) > 100 * len(PAGE)
        c("CONFIG", "SET", "cache-databases", "", "maxmemory", 1)
        assert c.error("SET", "k", "v").startswith("OOM")
        equal(cache("DBSIZE"), 101)


@test
def cluster_stats_report_refused_writes():
    server = Server(cores=2, partitions=2)
    with server.client(resp=3) as c:

        def stats() -> dict:
            return c("CLUSTER", "STATS")[0]

        equal((stats()[b"memory-full"], stats()[b"oom-per-second"]), (0, 0))
        assert stats()[b"process-memory"] > stats()[b"memory"], stats()
        c("CONFIG", "SET", "maxmemory", 1)
        wait_for("their rate", lambda: c.pipeline([("SET", "k", "v")] * 100) and stats()[b"oom-per-second"] > 0)
        equal(stats()[b"memory-full"], 1)


@test
def a_queue_takes_the_room_of_caches_that_other_nodes_lead():
    nodes = cluster(partitions=3, cores=1, rebalance="no", cache_databases=CACHE)
    spread_leaders(nodes)
    with nodes[0].client() as c, nodes[0].client(db=CACHE) as cache:
        fill(cache, 3000)
        c("CONFIG", "SET", "maxmemory", used(c) + 100_000)
        # That is twice the part of the cache that its own partition has.
        for _ in range(200):
            equal([reply for reply in c.pipeline([("RPUSH", "jobs", PAGE)] * 10) if not isinstance(reply, int)], [])
        wait_for("the others have made room", lambda: used(c) <= int(c.config("maxmemory")))
        assert 300 < cache("DBSIZE") < 1300, cache("DBSIZE")


@long
@test(240)
def ten_times_maxmemory_goes_through_a_cache_beside_jobs_and_locks():
    limit = 20 << 20
    nodes = cluster(partitions=3, cores=1, maxmemory=limit, cache_databases=CACHE, cluster_retry_timeout=20_000)
    spread_leaders(nodes)
    doomed = leader_of(nodes)
    home = others(nodes, doomed)[0]
    c, cache, jobs = home.client(timeout=60), home.client(db=CACHE, timeout=60), itertools.count(1)
    hot = [f"hot:{i}" for i in range(500)]

    def work() -> None:
        job = next(jobs)
        equal(c.pipeline([("RPUSH", "jobs", job), ("SET", f"lock:{job}", "me", "NX", "PX", 600_000)]), [job, "OK"])

    def hit_rate_after(first: int, count: int) -> float:
        for at in range(first, first + count, 200):
            equal(fill(cache, 200, first=at), {"OK"})
            misses = [key for key, page in zip(hot, cache.pipeline([("GET", key) for key in hot])) if page is None]
            cache.pipeline([("SET", key, PAGE) for key in misses])
        return 1 - len(misses) / len(hot)

    half = scaled(5 * limit // len(PAGE)) // 200 * 200
    with working(work):
        before = hit_rate_after(0, half)
        cached = cache("DBSIZE")
        doomed.kill()
        assert cache("DBSIZE") > 0.8 * cached
        after = hit_rate_after(half, half)
    done = next(jobs) - 1
    equal(c("LRANGE", "jobs", 0, -1), [b"%d" % job for job in range(1, done + 1)])
    equal(c("DBSIZE"), done + 1)
    assert after > before - 0.05 > 0.5, (before, after)
    wait_for("it is within its limit", lambda: used(c) <= limit + (1 << 20))


if __name__ == "__main__":
    main()
