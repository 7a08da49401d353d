#!/usr/bin/env python3
"""What goes at maxmemory: a cache before the databases on disk, few keys among many that stay, and for a follower."""

# also under: asan tsan

import random
import time

from harness import Server, equal, long, main, ports, refused_start, scaled, test, wait_for, working
from nodes import cluster, lead_all, spread_leaders
from placed import copies, placed, places
from slots import key_of

CACHE = 1
PAGE = "p" * 2000


def used(c) -> int:
    return int(c.info("memory")["used_memory"])


def in_memory(server: Server) -> str:
    with server.client() as c:
        return c.info("holdfast")["databases_in_memory"]


def fill(c, count: int, *options, name="page:") -> set[str]:
    """The first words of the replies."""
    batches = ([("SET", f"{name}{i}", PAGE, *options) for i in range(first, first + 20)] for first in range(0, count, 20))
    return {str(reply).split()[0] for batch in batches for reply in c.pipeline(batch)}


def with_locks(server: Server, room: int):
    """A client of database 0, which has 200 keys with an expiry."""
    c = server.client()
    c.pipeline([("SET", f"lock:{i}", "me", "NX", "PX", 600_000) for i in range(200)])
    c("CONFIG", "SET", "maxmemory", used(c) + room)
    return c


@test
def the_cache_goes_first():
    for sizes in ({"cores": 1, "partitions": 1}, {"cores": 1, "partitions": 4}, {"cores": 4, "partitions": 4}):
        for policy in ("volatile-lru", "volatile-ttl", "allkeys-random", "allkeys-lfu"):
            server = Server(maxmemory_policy=policy, **sizes)
            with server.client(db=CACHE) as cache:
                cache("FLUSHDB", "MEMORY")
                disk = with_locks(server, 2 << 20)
                # It lies in one partition, and the others have only keys on disk to give.
                equal(fill(cache, 1400, "EX", 3600, name="{page}:"), {"OK"})
                equal(fill(disk, 200, "EX", 3600, name="job:"), {"OK"})
                equal(disk("DBSIZE"), 400, f"{policy} with {sizes}")
                assert 0 < cache("DBSIZE") < 1400


@test
def keys_on_disk_go_when_the_cache_is_empty():
    for sizes in ({"cores": 1, "partitions": 4}, {"cores": 2, "partitions": 4}):
        server = Server(maxmemory_policy="allkeys-lru", memory_databases=CACHE, **sizes)
        with with_locks(server, 2 << 20) as disk, server.client(db=CACHE) as cache:
            for round_number in range(40):
                equal(fill(disk, 40, name=f"job:{round_number}:") | {cache("SET", f"small:{round_number}", 1)}, {"OK"})
            assert int(disk.info("stats")["evicted_keys"]) > 400 and cache("DBSIZE") < 10


@test
def no_write_is_refused_while_the_last_keys_of_the_cache_come_and_go():
    server = Server(partitions=2, cores=2, maxmemory_policy="volatile-lru", memory_databases=CACHE, durability="os", maxmemory="5mb")
    replies = []

    def writer():
        clients = [server.client(), server.client(db=CACHE)]
        return lambda: replies.append(random.choice(clients).ask("SET", random.random(), "v" * random.choice([100, 60_000]), "EX", 1000))

    with working(*(writer() for _ in range(6))):
        wait_for("they have written much", lambda: len(replies) > scaled(5000), 60)
    equal({str(reply) for reply in replies}, {"OK"})


@test
def the_cache_has_a_policy_of_its_own():
    nodes = cluster(partitions=2, cores=2, memory_databases=CACHE)
    lead_all(nodes[0], 2)
    with with_locks(nodes[1], 2 << 20) as disk, nodes[1].client(db=CACHE) as cache:
        equal(fill(cache, 2000), {"OK", "OOM"})
        disk("CONFIG", "SET", "memory-databases-policy", "allkeys-lfu")
        equal([each.client().config("memory-databases-policy") for each in nodes], ["allkeys-lfu"] * 3)
        equal(fill(cache, 2000, name="other:"), {"OK"})
        equal(cache.pipeline([("MULTI",), ("SET", "k", PAGE), ("OBJECT", "FREQ", "k"), ("EXEC",)])[-1], ["OK", 5])
        assert "LFU" in disk.error("OBJECT", "FREQ", "lock:0")
        equal(fill(disk, 2000, "EX", 3600, name="job:"), {"OK", "OOM"})
        equal((cache("DBSIZE"), disk("EXISTS", *(f"lock:{i}" for i in range(200)))), (0, 200))
        assert "must be one of" in disk.error("CONFIG", "SET", "maxmemory-policy", "same")


@test
def the_option_names_databases_that_exist():
    assert "from 0 to 15" in refused_start(["--memory-databases", "16"])
    assert "etcd-port needs database 0" in refused_start(["--memory-databases", "0 2", "--etcd-port", str(ports.take())])


@test
def each_start_says_which_databases_are_in_memory():
    server = Server(start=False)
    server.start(memory_databases="2", etcd_port=ports.take())
    server.client()("FLUSHDB", "MEMORY")
    for text in ("database 0 is in memory only: ", "database 2 is in memory only: ", "the etcd port doesn't work"):
        wait_for(text, lambda text=text: text in server.log_text())
    server.kill()
    server.start(memory_databases="2")
    wait_for("a notice", lambda: server.log_text().count("database 0 is in memory only: a restart") == 2)
    with server.client() as c:
        equal(c.config("memory-databases"), "0 2")
        c("FLUSHDB", "DISK")
        equal(c.config("memory-databases"), "2")
    wait_for("a notice", lambda: "database 0 is durable again" in server.log_text())


@test
def keys_that_have_expired_keep_no_database_on_disk():
    with Server(partitions=2, enable_debug_command="yes").client() as c:
        c("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        c("SET", "stays", 1, "EX", 1000)
        c("SET", key_of(0, 2), 1, "PX", 1)
        c("HSETEX", key_of(1, 2), "PX", 1, "FIELDS", 1, "a", 1)
        time.sleep(0.01)
        assert "has keys on disk" in c.error("FLUSHDB", "MEMORY", "IFEMPTY")
        c("DEL", "stays")
        equal(c("DBSIZE"), 2)
        equal((c("FLUSHDB", "MEMORY", "IFEMPTY"), c.config("memory-databases")), ("OK", "0"))


@test
def each_node_and_script_may_ask_for_the_cache_again():
    nodes = cluster(partitions=3, rebalance="no", memory_databases=CACHE)
    spread_leaders(nodes)
    with nodes[0].client(db=CACHE) as cache, nodes[0].client(db=2) as c:
        cache("SET", key_of(0, 3), "page")
        nodes[2].restart()
        spread_leaders(nodes)
        equal((cache("FLUSHDB", "MEMORY", "IFEMPTY"), cache("GET", key_of(0, 3))), ("OK", b"page"))
        c("SET", key_of(1, 3), "durable")
        for _ in ("apart", "together"):
            assert "FLUSHDB MEMORY deletes them" in c.error("FLUSHDB", "MEMORY", "IFEMPTY")
            equal((c("DBSIZE"), [in_memory(each) for each in nodes]), (1, ["1"] * 3))
            lead_all(nodes[0], 3)
        c("DEL", key_of(1, 3))
        spread_leaders(nodes)
        equal(c("FLUSHDB", "MEMORY", "IFEMPTY"), "OK")
        for p in range(3):
            assert "in memory only" in c.error("LOCK", key_of(p, 3), "me", 1000)


def beside_a_history(keys: int, policy: str, writes: int) -> float:
    """The CPU time of writes that each evict one of twenty keys, once the first ones have."""
    server = Server(cores=1, partitions=1, maxmemory_policy=policy, flush_interval_ms=3_600_000)
    with server.client() as c:
        c("HISTORY", "KEEP", "{h}:", 0)
        c("EVAL", "for i = 1, ARGV[1] do redis.call('SET', KEYS[1] .. i, 'v', 'EX', 1000) end", 1, "{h}:", keys)
        c("DEBUG", "RELOAD")
        value = "v" * 20_000
        c.pipeline([("SET", f"old:{i}", value, "EX", 2000) for i in range(20)])
        c("CONFIG", "SET", "maxmemory", used(c))
        for i in range(100 + writes):
            if i == 100:
                began = server.cpu_seconds()
            equal(c("SET", f"new:{i}", value, "EX", 2000), "OK", policy)
        took = server.cpu_seconds() - began
        c("CONFIG", "SET", "maxmemory", 0)  # or a tick may evict between the two counts
        equal(c("DBSIZE") - len(c("KEYS", "[no]*")), keys)
        assert len(c("KEYS", "old:*")) < 5
        return took


@long
@test
def keys_of_a_history_dont_hide_what_may_be_evicted():
    for policy in ("allkeys-lru", "volatile-random"):
        small, large = (beside_a_history(scaled(keys), policy, 1000) for keys in (30_000, 300_000))
        print(f"    {policy}: {small:.2f} s, and {large:.2f} s beside ten times as many")
        assert large <= 2 * small


@test
def keys_of_a_session_have_no_expiry_beside_a_history_either():
    with Server(cores=1, partitions=1, maxmemory_policy="volatile-ttl").client() as c:
        c("HISTORY", "KEEP", "{h}:", 0)
        c("EVAL", "for i = 1, 5000 do redis.call('SET', KEYS[1] .. i, 'v', 'EX', 1000) end", 1, "{h}:")
        c("SESSION", "OPEN", "s", 600_000)
        equal(fill(c, 100, "EX", 2000), {"OK"})
        c("CONFIG", "SET", "maxmemory", used(c))
        equal(fill(c, 40, "SESSION", "s", name="mine:"), {"OK"})
        equal(len(c("KEYS", "mine:*")), 40)


@long
@test
def leaders_evict_for_the_only_node_of_a_zone():
    zones = "aabbc"
    nodes = placed(5, 3, 10, own=lambda i: {"zone": zones[i]}, even=False, maxmemory="8mb", maxmemory_policy="allkeys-lru")
    wait_for("it has all", lambda: len(copies(nodes[4])) == 10, 40)
    with nodes[0].client() as c, nodes[4].client() as lone:
        assert "OOM" not in fill(c, 6000)
        wait_for("it is at its limit", lambda: used(lone) <= 8.2 * 2**20)
        assert "OOM" not in fill(c, 200, name="later:")
        keys = [row["keys"] for row in places(nodes[4])]
        assert min(keys) > max(keys) / 3 and used(lone) > 6 << 20, keys


@test
def a_fenced_key_stays_until_its_user_removes_it():
    for policy in ("allkeys-lru", "allkeys-random", "volatile-ttl"):
        with Server(maxmemory="20mb", maxmemory_policy=policy, partitions=1).client() as c:
            for i in range(50):
                # Some get their fence only later.
                c("SET", f"report:{i}", "old", "EX", 1000, *(("FENCE", 1) if i % 2 else ()))
                equal(c("SET", f"report:{i}", "new", "EX", 1000, "FENCE", 7), "OK")
            for first in range(0, 6000, 100):
                equal(set(c.pipeline([("SET", f"page:{i}", "x" * 10_000, "EX", 9000) for i in range(first, first + 100)])), {"OK"})
            assert int(c.info("stats")["evicted_keys"]) > 3000
            for i in range(50):
                assert c.error("SET", f"report:{i}", "late", "FENCE", 6).startswith("FENCED"), policy
            equal(c("BLESS", "GET", "report:1"), [b"NO-EVICT"])
            equal([c("DEL", "report:1"), c("SET", "report:1", "plain"), c("BLESS", "GET", "report:1")], [1, "OK", []])


main()
