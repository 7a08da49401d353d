#!/usr/bin/env python3
"""Databases in memory only (FLUSHDB MEMORY): what they keep, what they lose and when, and what they refuse."""

# also under: asan tsan

import signal
import threading
import time

from backups import restore, run, take
from harness import PATIENCE, Server, equal, main, temp_dir, test, wait_for
from nodes import cluster, lead_all, leader_of, others, paused
from redis_servers import Redis
from resp import Client, Push, ReplyError, encode
from slots import key_of

CACHE = 1


def cache_of(server: Server, **options) -> Client:
    return server.client(db=CACHE, **options)


def first_taken_over(*clients):
    """One of four partitions that the node of one of the clients leads, and that client."""
    deadline = time.monotonic() + 20 * PATIENCE
    while True:  # without pauses: only one may be taken
        for client in clients:
            info = client.info("raft")
            for partition in range(4):
                if "role=leader" in info[f"partition_{partition}"]:
                    return partition, client
        assert time.monotonic() < deadline, "nobody takes over"


def make_cache(server: Server) -> Client:
    c = cache_of(server)
    wait_for("all nodes know the command", lambda: c.ask("FLUSHDB", "MEMORY") == "OK")
    return c


def frames(c: Client) -> int:
    return int(c.info("holdfast")["wal_frames"])


def is_refused(c: Client, *request) -> None:
    assert "in memory only" in c.error(*request), request


@test
def keys_of_all_types_need_no_log_and_end_with_the_process():
    for partitions in (1, 4):
        server = Server(partitions=partitions, cores=2)
        with server.client() as disk, cache_of(server) as c:
            disk("SET", "kept", 1)
            c("SET", "old", 1)
            equal(c("FLUSHDB", "MEMORY"), "OK")
            equal((c("DBSIZE"), c.info("holdfast")["databases_in_memory"]), (0, "1"))
            before = frames(c)
            many = list(range(3000))
            equal(c.pipeline([("INCR", "n"), ("INCR", "n"), ("MSET", "a", 1, "b", 2, "c", 3)]), [1, 2, "OK"])
            equal([c("HSET", "h", "f", 1), c("ZADD", "z", 1, "m"), c("XADD", "x", "1-1", "f", 1)], [1, 1, b"1-1"])
            equal([c("RPUSH", "{l}", *many), c("COPY", "{l}", "{l}2"), c("RENAME", "{l}", "{l}3")], [3000, 1, "OK"])
            equal([c("LINDEX", name, -1) for name in ("{l}", "{l}2", "{l}3")], [None, b"2999", b"2999"])
            equal([c("SET", "large", "x" * 2_000_000), c("APPEND", "large", "y")], ["OK", 2_000_001])
            equal(c("EVAL", "return redis.call('incr', KEYS[1]) + redis.call('incr', KEYS[2])", 2, "a", "b"), 5)
            equal(c.pipeline([("MULTI",), ("INCR", "a"), ("INCR", "c"), ("EXEC",)])[-1], [3, 4])
            c("SET", "brief", 1, "PX", 1)
            wait_for("it has expired", lambda: c("EXISTS", "brief") == 0)
            equal(frames(c), before, "frames of the log")
            equal(c("FLUSHALL"), "OK")
            equal([disk("SET", "kept", 2), c("SET", "a", 1), c("DEBUG", "RELOAD")], ["OK"] * 3)
        server.kill()
        with server.start().client() as disk, cache_of(server) as c:
            equal((disk("GET", "kept"), c("DBSIZE"), c.info("holdfast")["databases_in_memory"]), (b"2", 0, "1"))
            equal([c("SET", "a", 1), c("FLUSHDB", "DISK"), c("SET", "b", 2)], ["OK"] * 3)
        server.kill()
        with cache_of(server.start()) as c:
            equal((c("KEYS", "*"), c.info("holdfast")["databases_in_memory"]), ([b"b"], ""))


@test
def what_has_to_outlast_a_failover_is_refused():
    server = Server(partitions=2, cores=2)
    with make_cache(server) as c, server.client() as disk:
        c("SET", "k", "before")
        is_refused(c, "LOCK", "l", "me", 1000)
        is_refused(c, "SESSION", "OPEN", "s", 1000)
        is_refused(c, "SEQCREATE", "q")
        is_refused(c, "SET", "k", "v", "FENCE", 7)
        is_refused(c, "ONCE", "id", "SET", "k", "v")
        assert "in memory only" in str(c.pipeline([("MULTI",), ("ONCE", "id"), ("DEL", "k"), ("EXEC",)])[-1])
        is_refused(c, "SWAPDB", 0, CACHE)
        disk("SEQCREATE", "q")
        disk("SET", "fenced", 1, "FENCE", 7)
        is_refused(disk, "MOVE", "q", CACHE)
        is_refused(disk, "COPY", "fenced", "k", "DB", CACHE, "REPLACE")
        equal((c("KEYS", "*"), c("GET", "k"), disk("DBSIZE")), ([b"k"], b"before", 2))
        equal(c("EXTEND", "k", 100_000)[0], 1)
        c("FLUSHALL")
        assert "FLUSHDB DISK" in c.error("REPLICAOF", "127.0.0.1", server.port)
        equal(c.error("FLUSHALL", "MEMORY"), "ERR syntax error")


@test
def a_full_disk_refuses_only_what_needs_it():
    def transaction(client, *commands):
        client("MULTI")
        for command in commands:
            client(*command)
        return "EXEC"

    server = Server(partitions=4, cores=1, disk_reserve_bytes="1000000gb")
    with make_cache(server) as c, server.client() as disk:
        equal(c("SET", "k", 1), "OK")
        for refusal in (disk.error("SET", "k", 1), c.error("COPY", "k", "k", "DB", 0)):
            assert refusal.startswith("MISCONF "), refusal
        for a, b in (("{t}a", "{t}b"), ("a", "b")):  # one partition, and two
            equal(c("MSET", a, 1, b, 1), "OK")
            equal(c(transaction(c, ("DEL", a), ("INCR", b))), [1, 2])
            # A durable database, and one that would become durable first.
            assert "MISCONF " in disk.error("MSET", a, 1, b, 1)
            assert "MISCONF " in c.error(transaction(c, ("SET", a, 1), ("SELECT", 0), ("SET", b, 1)))
            assert "MISCONF " in c.error(transaction(c, ("FLUSHDB", "DISK"), ("SET", b, 1)))
            equal(c("MGET", a, b), [None, b"2"])


@test
def no_redis_takes_over_without_the_keys_in_memory():
    server, redis = Server(partitions=2, cores=2), Redis()
    with make_cache(server) as c, redis.client() as there, server.client() as disk:
        there("REPLICAOF", "127.0.0.1", server.port)
        wait_for("it has the snapshot", lambda: there.info("replication")["master_link_status"] == "up")
        disk("SET", "last", 1)
        wait_for("it gets the stream", lambda: there("GET", "last"))
        assert "FLUSHDB DISK" in c.error("FAILOVER", "TO", "127.0.0.1", redis.port, "TIMEOUT", 5000)
        equal(c("SET", "k", 1), "OK")


@test
def sessions_of_other_databases_go_on_when_the_first_is_in_memory():
    server = Server(partitions=2, cores=2)
    session, lock = key_of(0, 2), key_of(1, 2)
    with server.client() as first, server.client(db=2) as c:
        first("FLUSHDB", "MEMORY")
        c("SESSION", "OPEN", session, 300)
        assert c("LOCK", lock, "me", "SESSION", session)
        assert c("LOCK", lock, "other", 1000, "WAIT", 10_000)


@test
def keys_move_between_memory_and_disk():
    server = Server(partitions=1, cores=1, resident_memory=1, flush_interval_ms=20)
    many = list(range(3000))
    with make_cache(server) as c, server.client() as disk:
        c("RPUSH", "up", *many)
        c("SET", "stays", "x" * 1000)
        disk("RPUSH", "down", *many)
        wait_for("it is in the store only", lambda: disk.info()["cold_keys"] == "1")
        equal([c("COPY", "up", "copy", "DB", 0), c("MOVE", "up", 0), disk("MOVE", "down", CACHE)], [1, 1, 1])
        equal((c("LINDEX", "down", -1), c("STRLEN", "stays")), (b"2999", 1000))
    server.kill()
    with server.start().client() as disk:
        equal([disk("LLEN", name) for name in ("up", "copy", "down")], [3000, 3000, 0])


@test
def a_request_that_is_taken_back_keeps_the_keys_that_it_has_changed():
    script = """redis.call('SET', KEYS[1], 'half')
        redis.call('SELECT', 0)
        if ARGV[1] == 'both' then redis.call('SET', KEYS[2], 'half') end
        redis.call('SET', KEYS[2], string.rep('x', 3000000))"""
    for partitions in (1, 2):
        server = Server(partitions=partitions, cores=2, request_changes_limit="2mb")
        a, b = key_of(0, 2), key_of(1, 2)
        with make_cache(server) as c, server.client() as disk:
            for changes in ("memory", "both"):
                c("MSET", a, "before", "other", "before")
                disk("SET", b, "before")
                assert "request-changes-limit" in c.error("EVAL", script, 2, a, b, changes)
                equal((c("MGET", a, "other"), disk("GET", b)), ([b"before", b"before"], b"before"))


@test
def a_rename_that_is_taken_back_leaves_no_key_without_its_elements():
    with make_cache(Server(partitions=1, cores=1, request_changes_limit="1mb")) as c:
        # With some of these the limit is reached between the two halves of RENAME.
        for used in range(2**20 - 900, 2**20 - 300, 12):
            c("FLUSHDB")
            c("SADD", "a", *range(3000))
            c.pipeline([("MULTI",), ("SET", "p" * (used // 2), 1), ("SET", "q" * (used // 2), 1), ("RENAME", "a", "b"), ("EXEC",)])
            equal(sorted([c("SCARD", "a"), c("SCARD", "b")]), [0, 3000])


@test
def waits_watches_events_and_eviction():
    server = Server(partitions=2, cores=2, notify_keyspace_events="El")
    with make_cache(server) as c, cache_of(server) as other, server.client() as listener:
        listener("SUBSCRIBE", f"__keyevent@{CACHE}__:rpush")
        other.send("BLPOP", key_of(0, 2), key_of(1, 2), 0)
        wait_for("it waits", lambda: c.info("clients")["blocked_clients"] == "1")
        c("RPUSH", key_of(1, 2), "job")
        equal((other.read()[1], listener.read()[2]), (b"job", key_of(1, 2).encode()))
        c("WATCH", "k")
        other("SET", "k", 1)
        equal(c.pipeline([("MULTI",), ("GET", "k"), ("EXEC",)])[-1], None)
        c.pipeline([("PEXPIRE", "k", 20), ("WATCH", "k")])
        assert c.is_silent(0.03)
        equal(c.pipeline([("MULTI",), ("GET", "k"), ("EXEC",)])[-1], None)
        c("CONFIG", "SET", "maxmemory", int(c.info("memory")["used_memory"]) + 2_000_000, "maxmemory-policy", "allkeys-lru")
        for first in range(0, 1000, 20):  # the client's buffer counts, too
            equal(set(c.pipeline([("SET", f"k{first + i}", "x" * 10_000) for i in range(20)])), {"OK"})
        assert 0 < c("DBSIZE") < 500


@test
def what_a_client_reads_is_not_for_its_own_cache():
    server = Server(partitions=2, cores=2)
    make_cache(server).close()
    server.restart()  # else the other core may tell a new client of that flush
    told = Push([b"invalidate", [b"k"]])
    for mode in ((), ("BCAST",)):
        with cache_of(server, resp=3) as c:
            c("CLIENT", "TRACKING", "ON", *mode)
            c.send("GET", "k")
            equal(c.read_n(2), [None, told])
            c("SELECT", 0)
            equal([c("GET", "k"), c("PING")], [None, "PONG"])
            for request in (("MULTI",), ("SELECT", CACHE), ("GET", "k"), ("EXEC",)):
                c.send(*request)
            equal(c.read_n(5)[3:], [["OK", None], told])


@test
def a_read_that_waits_is_told_as_changed_behind_its_reply():
    server = Server(partitions=1, cores=1)
    with make_cache(server) as other, cache_of(server, resp=3) as c:
        c("CLIENT", "TRACKING", "ON")
        c.send("XREAD", "BLOCK", 0, "STREAMS", "x", 0)
        wait_for("it waits", lambda: other.info("clients")["blocked_clients"] == "1")
        other("XADD", "x", "1-1", "f", 1)
        equal(c.read_n(2)[1], Push([b"invalidate", [b"x"]]))


@test
def a_read_that_waits_holds_up_no_messages():
    server = Server(partitions=1, cores=1)
    with make_cache(server), server.client() as disk, server.client(resp=3) as c:
        c.pipeline([("CLIENT", "TRACKING", "ON"), ("GET", "k"), ("SELECT", CACHE)])
        c.send("XREAD", "BLOCK", 0, "STREAMS", "x", 0)
        wait_for("it waits", lambda: disk.info("clients")["blocked_clients"] == "1")
        disk("SET", "k", 1)
        equal(c.read(5 * PATIENCE), Push([b"invalidate", [b"k"]]))


@test
def a_read_that_is_held_before_it_waits_is_told_as_changed_behind_its_reply():
    first, second = cluster(2, partitions=2, cores=1)
    lead_all(first, 2)
    a, b = key_of(0, 2), key_of(1, 2)
    with make_cache(first) as other, cache_of(second, resp=3) as c:
        wait_for("it is known there", lambda: c.info("holdfast")["databases_in_memory"] == "1")
        c("CLIENT", "TRACKING", "ON")
        c.send_raw(encode("SET", "k", 1) + encode("XREAD", "BLOCK", 0, "STREAMS", a, b, 0, 0))
        equal(c.read(), "OK")
        other("XADD", a, "1-1", "f", 1)
        equal(c.read_n(2, 5)[1], Push([b"invalidate", [a.encode(), b.encode()]]))


@test
def a_change_of_kind_that_is_taken_back_leaves_no_trace():
    fails = ("EVAL", "redis.call('SET', 'k', string.rep('x', 2000000))", 0)
    with make_cache(Server(partitions=1, cores=1, request_changes_limit="1mb")) as c:
        in_front = [("SELECT", 0), ("SET", "k", 1), ("SELECT", CACHE)]
        assert "request-changes-limit" in str(c.pipeline([*in_front, ("MULTI",), ("FLUSHDB", "DISK"), fails, ("EXEC",)])[-1])
        equal(c.info("holdfast")["databases_in_memory"], "1")


@test
def a_backup_has_the_kind_of_a_database_but_not_its_keys():
    server = Server(partitions=2, cores=2)
    with make_cache(server) as c, server.client() as disk:
        equal([c("SET", "k", 1), disk("SET", "k", 1)], ["OK"] * 2)
    data, _ = restore(take(server), "--partitions", 3)
    restored = Server(data)
    with cache_of(restored) as c, restored.client() as disk:
        equal((c("DBSIZE"), disk("DBSIZE"), c.info("holdfast")["databases_in_memory"]), (0, 1, "1"))


@test
def all_nodes_serve_the_leaders_keys_also_after_a_transfer():
    first, second, third = cluster(partitions=2, cores=2, cluster_election_timeout=2000)
    lead_all(first, 2)
    a, b = key_of(0, 2), key_of(1, 2)
    with make_cache(second) as c, cache_of(third) as reader:
        reader("READONLY")
        equal([c("MSET", a, 1, b, 2), c("XADD", "x", "1-1", "f", 1)], ["OK", b"1-1"])
        equal([reader("GET", a), reader("GET", b)], [b"1", b"2"])
        equal(reader("XREAD", "BLOCK", 50, "STREAMS", "x", "$"), None)
        lead_all(second, 2)
        equal(c("MGET", a, b), [b"1", b"2"])
        c.pipeline([("SET", a, "later"), ("DEL", b)])
        lead_all(first, 2)
        equal(reader("MGET", a, b), [b"later", None])


@test
def writes_wait_for_a_round_also_when_reads_are_local():
    leader, *rest = cluster(partitions=2, cores=1, reads="local")
    lead_all(leader, 2)
    with make_cache(leader) as c, cache_of(leader) as several, paused(rest[0]), paused(rest[1]):
        c.send("SET", "k", 1)
        several.send("MSET", key_of(0, 2), 1, key_of(1, 2), 1)
        for reply in (c.read(), several.read()):
            assert isinstance(reply, ReplyError), reply


@test
def a_leader_that_is_cut_off_acknowledges_and_shows_nothing():
    nodes = cluster(partitions=1, cores=1)
    leader = leader_of(nodes)
    with make_cache(leader) as c, cache_of(leader) as mixed, cache_of(leader) as reader:
        c("SET", "k", 1)
        for each in others(nodes, leader):
            each.pause()
        try:
            for request in (("MULTI",), ("SET", "m", 1), ("SELECT", 0), ("SET", "m", 1), ("EXEC",)):
                mixed.send(*request)
            mixed.read_n(4)
            c.send("DEL", "k")
            reader.send("GET", "m")
            for reply in (c.read(), mixed.read(), reader.read()):
                assert isinstance(reply, ReplyError), reply
        finally:
            for each in others(nodes, leader):
                each.process.send_signal(signal.SIGCONT)


@test
def a_write_in_memory_waits_for_the_rounds_of_all_its_partitions():
    old, *rest = cluster(partitions=4, cores=1)
    keys = [key_of(i, 4) for i in range(4)]

    with make_cache(old) as c, rest[0].client() as one, rest[1].client() as other:
        for _ in range(5):
            lead_all(old, 4)
            one("MSET", *(word for key in keys for word in (key, "old")))
            assert c.is_silent(0.3)  # nothing is on its way to it
            with paused(old):
                c.send("MULTI")  # so that it reads this connection before it hears of the election
                lost, there = first_taken_over(one, other)
                there("SET", keys[lost], "new")
                for request in (("SET", keys[0 if lost else 1], 1), ("SELECT", 0), ("GET", keys[lost]), ("SELECT", CACHE), ("EXEC",)):
                    c.send(*request)
            reply = c.read_n(6)[-1]
            assert isinstance(reply, ReplyError) or reply[2] == b"new", reply
            c("SELECT", CACHE)


@test
def no_old_value_comes_from_a_partition_that_has_another_leader():
    old, *rest = cluster(partitions=4, cores=1)
    keys = [key_of(i, 4) for i in range(4)]

    with make_cache(old) as c, cache_of(rest[0]) as one, cache_of(rest[1]) as other:
        for attempt in range(3):
            lead_all(old, 4)
            c("MSET", *(word for key in keys for word in (key, "old")))
            assert c.is_silent(0.3)  # nothing is on its way to it
            with paused(old):
                c.send("MULTI")  # so that it reads this connection before it hears of the election
                lost, there = first_taken_over(one, other)
                there("SET", keys[lost], "new")
                copy = f"{{{keys[0 if lost else 1]}}}{attempt}"
                c.send("COPY", keys[lost], copy)
                c.send("EXEC")
            c.read_n(3)
            assert one("GET", copy) in (None, b"new")


@test
def transactions_over_memory_and_disk_are_seen_whole():
    server = Server(partitions=4, cores=4)
    make_cache(server).close()
    a, b, c = (key_of(i, 4) for i in range(3))
    both = [("MULTI",), ("SELECT", 0), ("INCR", a), ("SELECT", CACHE), ("INCR", b), ("INCR", c), ("EXEC",)]
    wrong = []

    def work() -> None:
        with cache_of(server) as client:
            for _ in range(200):
                counts = [reply for reply in client.pipeline(both)[-1] if reply != "OK"]
                for seen in (counts, client("MGET", b, c)):
                    if len(set(seen)) != 1:
                        wrong.append(seen)

    threads = [threading.Thread(target=work) for _ in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    with cache_of(server) as client:
        equal((wrong, client("GET", b)), ([], b"800"))


@test
def a_script_that_starts_over_finds_its_keys_as_they_were():
    server = Server(partitions=2, cores=1, busy_reply_threshold=600_000)
    a, b = key_of(0, 2), key_of(1, 2)
    script = """redis.call('SADD', KEYS[1], redis.call('SCARD', KEYS[1]) + 1) for i = 1, 2e7 do end
        redis.call('GET', '{' .. ARGV[1] .. '}x') return redis.call('SCARD', KEYS[1]) -- """
    with make_cache(server) as c, cache_of(server) as other:
        requests = {c: ("EVAL", script + a, 1, a, b), other: ("EVAL", script + b, 1, b, a)}
        for key in (a, b):
            c("SADD", key, 1, 2, 3, 4)
        for client, request in requests.items():
            client.send(*request)
        equal([client.read() for client in requests], [5, 5])


@test
def no_file_or_backup_seems_to_have_keys_in_memory():
    server = Server(memory_databases=0, backup_dir=temp_dir())
    with server.client() as c:
        c("SET", "k", "v")
        for request in (("SAVE",), ("BGSAVE",), ("SYNC",), ("SHUTDOWN", "SAVE")):
            assert "database 0 is in memory only" in c.error(*request), request
        c("REPLCONF", "rdb-only", 1)
        assert "database 0 is in memory only" in c.error("PSYNC", "?", -1)
        assert not (server.directory / "dump.rdb").exists()
        assert "would have no key" in c.error("BACKUP", "TO", "empty")
    address, directory = f"127.0.0.1:{server.port}", temp_dir() / "backup"
    code, text = run("--backup", address, directory)
    assert code == 1 and "would have no key" in text and not directory.exists(), text
    server.client(db=1)("SET", "durable", "v")
    code, text = run("--backup", address, directory)
    assert code == 0 and "databases in memory are left out" in text, text


@test
def wait_counts_no_copy_of_a_write_in_memory():
    nodes = cluster(partitions=2, cores=1)
    in_script = "redis.call('select', ARGV[1]) redis.call('set', KEYS[1], 1) redis.call('select', 0) return {redis.call('wait', 2, 0), redis.call('waitaof', 1, 2, 0)}"

    def copies(c, *writes) -> list:
        return c.pipeline([*writes, ("WAIT", 2, 0), ("WAITAOF", 1, 2, 0)])[-2:]

    none, both = [0, [0, 0]], [2, [1, 2]]
    with cache_of(nodes[0]) as c:
        equal(copies(c, ("FLUSHDB", "MEMORY")), both, "the log has that")
    for each in nodes:
        with cache_of(each) as c:
            equal(copies(c, ("SET", "a", 1)), none)
            equal(copies(c, ("SELECT", 0), ("GET", "a"), ("PUBLISH", "news", 1)), none, "it is still the last write")
            equal(copies(c, ("SET", "b", 1), ("SELECT", CACHE), ("GET", "a")), both)
            equal(copies(c, ("EVAL", "redis.call('set', KEYS[1], 1)", 1, "a")), none)
            equal(copies(c, ("SELECT", 0), ("COPY", "b", "b", "DB", CACHE, "REPLACE")), none)
            equal(copies(c, ("MULTI",), ("SET", "a", 1), ("EXEC",)), both)
            equal(copies(c, ("MULTI",), ("SELECT", CACHE), ("SET", "a", 1), ("SELECT", 0), ("SET", "a", 1), ("EXEC",)), none)
            equal(copies(c, ("MULTI",), ("SET", "a", 1), ("DISCARD",)), none)
            equal(c.pipeline([("MULTI",), ("SELECT", CACHE), ("SET", "a", 1), ("WAIT", 2, 0), ("EXEC",)])[-1][-1], 0)
            equal(c("EVAL", in_script, 1, "a", CACHE), none)
            assert c("EVAL", in_script, 1, "a", 0)[0] > 0
    with Server(memory_databases="all").client() as c:
        equal(copies(c, ("SET", "a", 1)), none)


main()
