#!/usr/bin/env python3
"""Histories on one node: HISTORY, RANGE, REVISION, GETREV of the past, IFREV, and what they refuse."""

# size: quick
# also under: asan tsan

import random
import time

from backups import restore, take
from harness import Server, equal, long, main, scaled, test, wait_for
from history_model import Past, changes_after, keys_at, names_in_two_partitions
from nodes import cluster, lead_all, paused
from resp import ReplyError
from running_scripts import WHILE_HELD, holding
from shapes import settled

HOUR = 3_600_000


def now_ms() -> int:
    return int(time.time() * 1000)


def begin_of(c, prefix: str) -> int:
    return next(one[3] for one in c("HISTORY", "LIST") if one[0] == prefix.encode())


@test
def a_history_with_a_hash_tag_counts_its_transactions():
    server = Server(partitions=4, cores=2)
    with server.client() as c:
        equal([c("HISTORY", "KEEP", "{app}:", HOUR), c("SET", "{app}:color", "blue")], ["OK", "OK"])
        equal(c("RANGE", "{app}:"), [1, 0, [[b"{app}:color", b"blue", 1, 1, 1]]])
        c("SET", "{app}:b", 1)
    server.kill()
    with server.start().client() as c:
        equal(c("DEL", "{app}:color"), 1)
        equal(c("CHANGES", "{app}:", "AFTER", 2), [3, [[b"del", b"{app}:color", None, 3, 0, 0]]])
        equal([c("GETREV", "{app}:color", "REV", r) for r in range(4)], [None, [b"blue", 1, 1], [b"blue", 1, 1], None])
        equal(c.error("GETREV", "{app}:color", "REV", 4), "ERR the revision is in the future")
        both = [("MULTI",), ("SET", "{app}:x", 1), ("SET", "other", 1), ("INCR", "{app}:x"), ("DEL", "{app}:b"), ("REVISION", "{app}:"), ("EXEC",)]
        equal(c.pipeline(both)[-1], ["OK", "OK", 2, 1, 4])
        equal(c("CHANGES", "{app}:", "AFTER", 3), [4, [[b"set", b"{app}:x", b"2", 4, 4, 2], [b"del", b"{app}:b", None, 4, 0, 0]]])
        c("DEBUG", "RELOAD")
    with server.restart().client() as c:
        equal([c("REVISION", "{app}:"), c("CASREV", "{app}:x", 4, "y")], [4, [1, 5]])
        # An old IFREV must not pass, nor an old cursor skip what happened without a history.
        equal([c("HISTORY", "DROP", "{app}:"), c("HISTORY", "DROP", "{app}:"), c("GET", "{app}:x")], [1, 0, b"y"])
        equal(c.error("RANGE", "{app}:"), "ERR history is not kept for this key")
        c("HISTORY", "KEEP", "{app}:", HOUR)
        assert c("GETREV", "{app}:x")[1] > 5
        assert c.error("CHANGES", "{app}:", "AFTER", 5).startswith("GONE the history of '{app}:' begins at ")
        c("HISTORY", "KEEP", "{new}:", HOUR)
        equal([c("SET", "{new}:a", 1), c("REVISION", "{new}:")], ["OK", 1])


@test
def a_transaction_over_partitions_has_one_revision():
    a, b = names_in_two_partitions("config:")
    with Server(partitions=4, cores=2).client() as c:
        c("HISTORY", "KEEP", "config:", HOUR)
        c("SET", b, "old")
        slow = "local t = 0 for i = 1, 3000000 do t = t + i end"
        ways = [
            [("MULTI",), ("SET", a, 3), ("DEL", b), ("EXEC",)],
            [("MSET", a, 4, b, 4)],
            [("RENAME", a, b)],
            # It comes to the other partition when it has drawn its revision.
            [("EVAL", f"redis.call('SET', KEYS[1], 5) {slow} redis.call('SET', ARGV[1], 5)", 1, a, b)],
            [("SESSION", "OPEN", "s", 60_000), ("MULTI",), ("SET", a, 6, "SESSION", "s"), ("SET", b, 6, "SESSION", "s"), ("EXEC",)],
            [("SESSION", "CLOSE", "s")],
        ]
        for requests in ways:
            before = c("RANGE", "config:")
            c.pipeline(requests)
            cursor, changes = c("CHANGES", "config:", "AFTER", before[0])
            equal(sorted((one[1], one[3]) for one in changes), sorted((name.encode(), cursor) for name in (a, b)), str(requests))
            equal(c("RANGE", "config:", "REV", cursor - 1)[2], before[2])
            equal(c("RANGE", "config:", "REV", cursor), c("RANGE", "config:"))
        own = c.pipeline([("MULTI",), ("SET", a, 7), ("SET", "elsewhere", 1), ("REVISION",), ("EXEC",)])[-1][2]
        equal(c("GETREV", a)[1], own)


@test
def a_busy_script_keeps_its_revision_while_others_are_refused():
    a, b = names_in_two_partitions("config:")
    server = Server(partitions=2, cores=2, busy_reply_threshold=20)
    with server.client() as c, server.client() as other:
        c("HISTORY", "KEEP", "config:", HOUR)
        before = c("REVISION", "config:")
        with holding(server):
            c.send("EVAL", f"redis.call('SET', KEYS[1], 1) {WHILE_HELD} redis.call('SET', KEYS[2], 1)", 2, a, b)
            wait_for("it is busy", lambda: str(other.ask("MGET", a, b)).startswith("BUSY "))
        c.read()
        cursor, changes = c("CHANGES", "config:", "AFTER", before)
        equal([change[3] for change in changes], [cursor, cursor])


@test
def ranges_have_bounds_an_order_and_pages():
    names = sorted([b"k:", b"k:\x00", b"k:\x00\x00", b"k:\x00\xff", b"k:\x01", b"k:a", b"k:a\x00", b"k:ab", b"k:b", b"k:\xff", b"k:\xff\xff"])
    with Server(partitions=4, cores=2).client() as c:
        c("HISTORY", "KEEP", "k:", HOUR)
        c("MSET", "j", 1, "k", 1, "k;", 1, *(word for name in names for word in (name, name)))
        revision = c("REVISION", "k:")
        for stored in (False, True):
            for past in ((), ("REV", revision)):

                def listed(*options, prefix="k:"):
                    return [key[0] for key in c("RANGE", prefix, *options, *past)[2]]

                equal((listed(), listed("REVERSE")), (names, names[::-1]), f"{stored} {past}")
                for i, name in enumerate(names):
                    equal((listed("FROM", name), listed("TO", name, "REVERSE")), (names[i:], names[:i][::-1]))
                    equal(listed(prefix=name), [one for one in names if one.startswith(name)])
                equal((listed("FROM", "a", "TO", "z"), listed("FROM", "k:b", "TO", "k:a")), (names, []))
                equal(c("RANGE", "k:", "LIMIT", 2, "NOVALUES", *past), [revision, -1 if past else 9, [[name, None, revision, revision, 1] for name in names[:2]]])
                equal([c("RANGE", "k:", "LIMIT", 11, *past)[1], c("RANGE", "k:a", "COUNT", *past)], [0, [revision, 3]])
            c("DEBUG", "RELOAD")
        in_script = "redis.call('DEL', 'k:b') return redis.call('RANGE', 'k:', 'COUNT')[2]"
        equal(c("EVAL", in_script, 0), 10)
        c("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        c("PEXPIRE", "k:a", 1)
        time.sleep(0.005)
        newest, count = c("RANGE", "k:", "COUNT")
        equal((count, c("CHANGES", "k:", "AFTER", newest - 1)[1]), (9, [[b"expired", b"k:a", None, newest, 0, 0]]))


@long
@test
def a_long_range_is_one_moment():
    with (server := Server(partitions=4, cores=2)).client() as c, server.client() as writer:
        c("HISTORY", "KEEP", "k:", 0)
        count = scaled(60_000)
        c.pipeline([("MSET", *(word for i in range(at, at + 500) for word in (f"k:{i:06}", 0))) for at in range(0, count, 500)])
        c.send("RANGE", "k:")
        last = f"k:{count - 1:06}"
        while not c.has_reply():
            writer.pipeline([("MULTI",), ("INCR", "k:000000"), ("INCR", last), ("EXEC",)])
        keys = {key[0]: key[1] for key in c.read()[2]}
        equal((keys[b"k:000000"], list(keys) == sorted(keys)), (keys[last.encode()], True))


@test
def what_a_history_cannot_have_is_refused_and_changes_nothing():
    for partitions in (1, 4):
        with Server(partitions=partitions, cores=2).client() as c:
            c.pipeline([("HISTORY", "KEEP", "config:", HOUR), ("HSET", "h", "f", 1), ("RPUSH", "l", 1), ("SET", "config:s", "v")])
            before = c("RANGE", "config:")
            equal(c.error("HSET", "config:h", "f", "v"), "WRONGTYPE the history 'config:' has only strings")
            for request in (("RENAME", "h", "config:h"), ("RENAME", "h", "config:s"), ("COPY", "h", "config:s", "REPLACE"),
                            ("LMOVE", "l", "config:l", "LEFT", "LEFT"), ("LOCK", "config:l", "me", 1000), ("XADD", "config:x", "*", "f", 1),
                            ("SESSION", "OPEN", "config:s1", 1000), ("RESTORE", "config:s", 0, c("DUMP", "h"), "REPLACE")):  # fmt: skip
                assert c.error(*request).startswith("WRONGTYPE "), request
            for request in (("SET", "config:s", "x" * (2**21 + 1)), ("SETRANGE", "config:s", 2**21, "x")):
                equal(c.error(*request), "ERR a value in a history has at most 2 MB")
            equal((c("RANGE", "config:"), c("HLEN", "h"), c("LLEN", "l")), (before, 1, 1))
            done = c.pipeline([("MULTI",), ("SET", "config:a", 1), ("HSET", "config:h", "f", 1), ("EXEC",)])[-1]
            equal((done[0], type(done[1]), c("GET", "config:a")), ("OK", ReplyError, b"1"))
            for request, word in (
                (("HISTORY", "KEEP", "config:db:", 1), "no prefix may begin with another one"),
                (("HISTORY", "KEEP", "", 1), "no prefix may begin with another one"),
                (("HISTORY", "KEEP", "h", 1), "WRONGTYPE the history 'h' has only strings, and 'h' is a hash"),
                (("HISTORY", "KEEP", "x" * 1025, 1), "at most 1024 bytes"),
                (("HISTORY", "KEEP", "x", -1), "negative"),
                (("HISTORY", "KEEP", "x", 1, "BYTES", 0), "positive size"),
                (("HISTORY", "OPEN", "x", 1, 1), "unknown subcommand"),
                (("HISTORY", "TRIM", "config:", 2**62), "in the future"),
                (("SWAPDB", 0, 1), "has histories"),
                (("FLUSHDB", "MEMORY"), "has histories"),
                (("RANGE", "config"), "history is not kept"),
                (("RANGE", "config:", "LIMIT", 0), "positive"),
                (("RANGE", "config:", "REV", 1, "ASOF", 1), "syntax"),
                (("RANGE", "config:", "ASOF", now_ms() + 5000), "in the future"),
                (("RANGE", "config:", "REV", 2**60), "in the future"),
                (("GETREV", "other", "REV", 1), "history is not kept"),
                (("CHANGES", "other", "AFTER", 1), "history is not kept"),
                (("EVAL", "return redis.call('GETREV', 'config:s', 'REV', 1)", 0), "MULTI or a script"),
            ):
                assert word in c.error(*request), (request, c.ask(*request))
            equal([one[0] for one in c("HISTORY", "LIST")], [b"config:"])
            c.pipeline([("HISTORY", "KEEP", f"p{i:02}", 0) for i in range(63)])
            assert "64 histories" in c.error("HISTORY", "KEEP", "q", 0)
            assert "only the order of names" in c.error("CHANGES", "p00", "AFTER", 1)
            c("FLUSHALL")
            assert "histories" in c.error("REPLICAOF", "127.0.0.1", 1)


@test
def keys_that_were_there_are_taken_in_while_clients_write():
    for prefix in ("config:", "{app}:"):
        server = Server(partitions=4, cores=2, resident_memory="1mb")
        with server.client() as c, server.client() as writer:
            count = scaled(6000)
            c.pipeline([("SET", f"{prefix}{i}", str(i) * 50) for i in range(count)] + [("SET", f"{prefix}large", "x" * 1_500_000), ("DEBUG", "RELOAD")])
            wait_for("values leave memory", lambda: int(c.info()["cold_keys"]) > 0)
            c.send("HISTORY", "KEEP", prefix, HOUR)
            rng = random.Random(1)
            while not c.has_reply():
                writer(*rng.choice((("APPEND", f"{prefix}{rng.randrange(count)}", "+"), ("PEXPIRE", f"{prefix}{rng.randrange(count)}", HOUR))))
            equal(c.read(), "OK")
            revision, _, keys = c("RANGE", prefix)
            equal((len(keys), [key[1] for key in keys]), (count + 1, c("MGET", *(key[0] for key in keys))))
            c("DEL", *(key[0] for key in keys[::2]))
            equal(c("RANGE", prefix, "REV", revision)[2], keys)
        server.kill()
        with server.start().client() as c:
            equal(c("RANGE", prefix, "REV", revision)[2], keys)


@test
def large_values_with_one_revision_stay_apart_also_when_the_history_is_dropped():
    values = {f"{{a}}:{i}": str(i).encode() * 2**21 for i in range(2)}
    server = Server(partitions=1, cores=1)
    with server.client() as c:
        c("HISTORY", "KEEP", "{a}:", HOUR)
        c("MSET", *(word for pair in values.items() for word in pair))
        c("DEBUG", "RELOAD")
        c("HISTORY", "DROP", "{a}:")
        c.pipeline([("EXTEND", name, HOUR) for name in values] + [("DEBUG", "RELOAD")])
    with server.restart().client() as c:
        assert c("MGET", *values) == list(values.values())


@test
def a_time_that_has_not_come_is_waited_for():
    with Server(partitions=2, cores=2).client() as c:
        for prefix in ("{app}:", "config:"):
            c.pipeline([("HISTORY", "KEEP", prefix, HOUR), ("SET", f"{prefix}a", 1)])
            read = ("GETREV", f"{prefix}a", "ASOF", now_ms() + 500)
            first = c(*read)
            c("SET", f"{prefix}a", 2)
            equal((c(*read), c("GETREV", f"{prefix}a", "ASOF", now_ms())[0]), (first, b"2"))


def keep_in_too_little_room(c, prefix: str) -> str:
    """The keys fit, so they pass the check. Their order by name and by time doesn't."""
    c("CONFIG", "SET", "maxmemory", int(c.info("memory")["used_memory"]) + 150_000)
    error = c.error("HISTORY", "KEEP", prefix, HOUR)
    c("CONFIG", "SET", "maxmemory", 0)
    return error


@test
def a_keep_that_runs_out_of_memory_on_its_way_leaves_nothing():
    with Server(partitions=2, cores=2).client() as c:
        c("EVAL", "for i = 1, 25000 do redis.call('SET', KEYS[1] .. i, 1, 'EX', 3600) end", 1, "{doc}:")
        assert keep_in_too_little_room(c, "{doc}:").startswith("OOM ")
        equal((c("HISTORY", "LIST"), c("HSET", "{doc}:h", "a", 1), c("DEL", "{doc}:h")), ([], 1, 1))
        equal((c("HISTORY", "KEEP", "{doc}:", HOUR), c("RANGE", "{doc}:", "COUNT", "REV", c("REVISION", "{doc}:"))[1]), ("OK", 25_000))


@test
def a_star_in_a_prefix_is_refused():
    with Server().client() as c:
        for prefix in ("cfg:*", "*", "cfg:*:name"):
            assert "no pattern" in c.error("HISTORY", "KEEP", prefix, HOUR)
        equal(c("HISTORY", "LIST"), [])
        equal(c("HISTORY", "KEEP", "cfg:", HOUR), "OK")
        c("MSET", "cfg:a", 1, "cfg:*b", 2)
        equal([key[0] for key in c("RANGE", "cfg:*")[2]], [b"cfg:*b"])


@test
def a_range_ends_just_the_expired_keys_of_its_names():
    server = Server(partitions=2, cores=2)
    for prefix in ("config:", "{app}:"):
        with server.client() as c:
            c.pipeline([("SET", f"{prefix}{i:02}", i, "PX", HOUR) for i in range(40)] + [("HISTORY", "KEEP", prefix, HOUR), ("DEBUG", "RELOAD")])
        with server.restart().client() as c:
            c("DEBUG", "SET-ACTIVE-EXPIRE", 0)
            c.pipeline([("PEXPIRE", f"{prefix}{i:02}", 1) for i in range(0, 40, 2)] + [("APPEND", f"{prefix}11", "x" * 999), ("PERSIST", f"{prefix}13")])
            at_ms = now_ms()
            wait_for("their time is over", lambda at_ms=at_ms: now_ms() > at_ms + 2)
            cursor = c("REVISION", prefix)
            equal(c("RANGE", prefix, "FROM", f"{prefix}10", "TO", f"{prefix}20", "COUNT")[1], 5)
            equal(sorted(one[1] for one in c("CHANGES", prefix, "AFTER", cursor)[1]), [f"{prefix}{i}".encode() for i in range(10, 20, 2)])
            equal(c("RANGE", prefix, "COUNT")[1], 20)


@test
def keys_of_a_history_expire_after_splits_and_merges_and_are_found_by_their_time():
    server = Server(partitions=1, cores=1)
    with server.client() as c:
        for prefix in ("config:", "{app}:"):
            c.pipeline([("HISTORY", "KEEP", prefix, HOUR)] + [("SET", f"{prefix}{i}", i, "PX", HOUR) for i in range(60)])
        c("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        for step, change in enumerate(("SPLIT", "SPLIT", "MERGE")):
            c("CLUSTER", change, 0)
            settled(server)
            for prefix in ("config:", "{app}:"):
                c.pipeline([("PEXPIRE", f"{prefix}{i}", 1) for i in range(step, 60, 3)])
                wait_for("they are gone", lambda prefix=prefix, step=step: c("RANGE", prefix, "COUNT")[1] == 40 - 20 * step, 2)
                changes = c("CHANGES", prefix, "AFTER", "BEGINNING", "WITHTIME")[1]
                late = [one for one in changes if one[-1] >= changes[60][-1]]
                equal([one for one in c("CHANGES", prefix, "SINCE", changes[60][-1], "WITHTIME")[1] if one in late], late)


@test
def a_keep_that_a_full_node_refuses_leaves_the_history_as_it_was():
    with Server(partitions=2, cores=2).client() as c:
        c.pipeline([("HISTORY", "KEEP", "{app}:", HOUR), ("SET", "{app}:a", 1), ("CONFIG", "SET", "maxmemory", 1)])
        wait_for("it is full", lambda: isinstance(c.ask("SET", "other", 1), ReplyError))
        assert c.error("HISTORY", "KEEP", "{app}:", 0).startswith("OOM ")
        equal(c("CHANGES", "{app}:", "AFTER", 0), [1, [[b"set", b"{app}:a", b"1", 1, 1, 1]]])
        equal(c("HISTORY", "KEEP", "{app}:", 1), "OK")


@test
def trimming_keeps_a_deletion_behind_the_beginning():
    with Server(partitions=4, cores=2).client() as c:
        for prefix in ("{app}:", "config:"):
            c("HISTORY", "KEEP", prefix, HOUR)
            c.pipeline([("SET", f"{prefix}a", 1), ("SET", f"{prefix}a", 2)])
            revision = c("REVISION", prefix)
            c("DEL", f"{prefix}a")
            equal([c("HISTORY", "TRIM", prefix, revision), c("DEBUG", "RELOAD"), begin_of(c, prefix)], ["OK", "OK", revision])
            (change,) = c("CHANGES", prefix, "AFTER", revision, "PREV")[1]
            equal((change[0], change[6][:2]), (b"del", [b"2", revision]))
            for request in (("CHANGES", prefix, "AFTER", revision - 1), ("RANGE", prefix, "REV", revision - 1)):
                equal(c.error(*request), f"GONE the history of '{prefix}' begins at {revision}")
        equal(c.info("holdfast")["history_gone"], "4")


@test
def the_past_ends_by_time_and_by_bytes_but_a_silent_history_loses_no_client():
    with Server(partitions=2, cores=2, flush_interval_ms=50).client() as c:
        c.pipeline([("HISTORY", "KEEP", "brief:", 100), ("HISTORY", "KEEP", "{small}:", HOUR, "BYTES", "100kb")])
        c.pipeline([("SET", f"brief:{i % 7}", i) for i in range(100)] + [("SET", f"{{small}}:{i % 7}", "x" * 1000) for i in range(1000)])
        newest, _, keys = c("RANGE", "brief:")
        wait_for("all is too old", lambda: begin_of(c, "brief:") == newest)
        equal((c("CHANGES", "brief:", "AFTER", newest), c("RANGE", "brief:", "REV", newest)[2]), ([newest, []], keys))
        wait_for("the past is removed", lambda: 0 < int(c.info("holdfast")["history_disk_bytes"]) < 110_000)
        wait_for("so is what was too much", lambda: 890 < begin_of(c, "{small}:") < 920)
        equal(len(c("CHANGES", "{small}:", "AFTER", 920)[1]), 80)


@test
def a_prefix_with_a_hash_tag_can_be_followed_in_a_history_without_one():
    silent, other = (f"{{{tag}}}" for tag in names_in_two_partitions("user"))
    with Server(partitions=2, cores=2, flush_interval_ms=50).client() as c:
        c.pipeline([("HISTORY", "KEEP", "", 100), ("SET", f"{silent}a", 1)])
        c("SET", f"{other}a", 1)
        wait_for("all is too old", lambda: begin_of(c, "") == c("REVISION", ""))
        cursor, _, keys = c("RANGE", silent)
        equal(c("RANGE", silent, "REV", cursor)[2], keys)
        c("DEL", f"{silent}a")
        equal([change[0] for change in c("CHANGES", silent, "AFTER", cursor)[1]], [b"del"])


@test
def a_time_names_a_moment():
    with Server(partitions=4, cores=2).client() as c:
        for prefix in ("{app}:", "config:"):
            too_early = now_ms() - 2
            c("HISTORY", "KEEP", prefix, HOUR)
            moments = []
            for value in (None, b"1", b"2", None):
                c(*(("DEL", f"{prefix}a") if value is None else ("SET", f"{prefix}a", value)))
                time.sleep(0.003)
                moments.append((now_ms(), value))
                time.sleep(0.003)
            for _ in range(2):
                equal([(at, (c("GETREV", f"{prefix}a", "ASOF", at) or [None])[0]) for at, _ in moments], moments)
                assert c.error("RANGE", prefix, "ASOF", too_early).startswith("GONE ")
                c("DEBUG", "RELOAD")


@test
def the_past_ends_while_long_scripts_follow_each_other():
    server = Server(partitions=1, cores=1, flush_interval_ms=50)
    slow = ("EVAL", "redis.call('INCR', KEYS[1]) for i = 1, 6000000 do end", 1, "{app}:a")
    with server.client() as c:
        c("HISTORY", "KEEP", "{app}:", 100)
        writers = [server.client() for _ in range(4)]
        for writer in writers:
            writer.send(*slow)

        def has_ended() -> bool:
            for writer in writers:
                writer.read()
                writer.send(*slow)
            return str(c.ask("GETREV", "{app}:a", "REV", 0)).startswith("GONE ")

        wait_for("the first change is too old", has_ended, 5)
        server.kill()


@test
def a_flush_keeps_the_history_and_ends_its_past():
    with Server(partitions=4, cores=2).client() as c:
        for prefix in ("{app}:", "config:"):
            c.pipeline([("HISTORY", "KEEP", prefix, HOUR), ("SET", f"{prefix}a", 1)])
            cursor = c("REVISION", prefix)
            c.pipeline([("MULTI",), ("SET", f"{prefix}b", 1), ("FLUSHDB",), ("SET", f"{prefix}c", 1), ("EXEC",)])
            revision, _, keys = c("RANGE", prefix)
            equal(([key[0] for key in keys], keys[0][2]), ([f"{prefix}c".encode()], revision))
            equal(c.error("CHANGES", prefix, "AFTER", cursor), f"GONE the history of '{prefix}' begins at {revision}")
            equal(c("RANGE", prefix, "REV", revision)[2], keys)


@test
def keys_of_a_history_are_not_evicted_until_it_is_dropped():
    with Server(partitions=2, cores=1, maxmemory_policy="allkeys-lru").client() as c:
        c("HISTORY", "KEEP", "kept:", 0)
        c.pipeline([("SET", f"{prefix}{i}", "x" * 1000, "EX", 3600) for i in range(500) for prefix in ("kept:", "cache:")])
        c("CONFIG", "SET", "maxmemory", 1)
        wait_for("the others are evicted", lambda: c("DBSIZE") == 500)
        equal((c("RANGE", "kept:", "COUNT")[1], c("HISTORY", "KEEP", "kept:", 0)), (500, "OK"))
        assert c.error("HISTORY", "KEEP", "more:", 0).startswith("OOM ")
        c.pipeline([("CONFIG", "SET", "maxmemory-policy", "volatile-ttl"), ("HISTORY", "DROP", "kept:")])
        wait_for("they are evicted", lambda: c("DBSIZE") == 0)


@test
def ifrev_guards_a_transaction_of_any_connection():
    server = Server(partitions=4, cores=2)
    with server.client() as c, server.client() as other:
        c.pipeline([("SET", "a", 1), ("HSET", "h", "f", 1)])
        a, h = c("GETREV", "a")[1], c("OBJECT", "REVISION", "h")
        guarded = [("MULTI",), ("INCR", "a"), ("SET", "b", 1), ("IFREV", "a", a, "h", h, "missing", 0), ("EXEC",)]
        equal(other.pipeline(guarded)[-1], [2, "OK", "OK"])
        c("DEL", "b")
        equal((str(other.pipeline(guarded)[-1]), c("EXISTS", "b")), ("CHANGED a", 0))
        equal([c("IFREV", "h", h), c.error("IFREV", "h", 0), c.error("IFREV", "b", 1)], ["OK", "CHANGED h", "CHANGED b"])
        assert "wrong number" in c.error("IFREV", "a", 1, "b") and "not an integer" in c.error("IFREV", "a", "x")
        # A guard that is refused doesn't let the rest run unguarded.
        c("ACL", "SETUSER", "u", "on", ">p", "~*", "+@all")
        with server.client(user="u", password="p") as user:
            user.pipeline(guarded[:-1])
            c("ACL", "SETUSER", "u", "-ifrev")
            assert "NOPERM" in user.error("EXEC")
        equal(c("EXISTS", "b"), 0)


@test
def a_write_behind_a_range_that_finds_an_expired_key_is_behind_its_revision():
    """A member lists the others and enters itself in one step, and then follows the changes."""
    script = "local r = redis.call('RANGE', ARGV[1]) redis.call('SET', KEYS[1], 1) return {r, 1}"
    with Server(partitions=4, cores=2).client() as c:
        c("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        for prefix in ("{members}:", "members:"):
            c("HISTORY", "KEEP", prefix, HOUR)
            me = prefix + "me"
            in_multi = [("MULTI",), ("RANGE", prefix), ("SET", me, 1), ("EXEC",)]
            behind_a_write = [in_multi[0], ("SET", "other", 1), *in_multi[1:]]
            for requests in (in_multi, behind_a_write, [("EVAL", script, 1, me, prefix)]):
                c.pipeline([("DEL", me), ("SET", prefix + "gone", 1, "PX", 1)])
                over = now_ms() + 2
                wait_for("its time is over", lambda over=over: now_ms() > over)
                revision, _, keys = c.pipeline(requests)[-1][-2]
                equal(keys, [])
                changes = c("CHANGES", prefix, "AFTER", revision)[1]
                equal([change[:2] for change in changes], [[b"set", me.encode()]])
                equal(c("RANGE", prefix, "REV", revision)[2], [])


@test
def a_transaction_that_closes_a_session_and_reads_a_revision_has_one():
    for partitions in (1, 4):
        with Server(partitions=partitions, cores=min(partitions, 2)).client() as c:
            for prefix in ("{members}:", "members:"):
                c("HISTORY", "KEEP", prefix, HOUR)
                c("SESSION", "OPEN", "s", 60_000)
                c("SET", prefix + "old", 1, "SESSION", "s")
                before = c("REVISION", prefix)
                steps = [("SESSION", "CLOSE", "s"), ("RANGE", prefix), ("SET", prefix + "new", 1)]
                c.pipeline([("MULTI",), *steps, ("EXEC",)])
                changes = c("CHANGES", prefix, "AFTER", before)[1]
                equal([change[3] for change in changes], [c("REVISION", prefix)] * 2)


@test
def watch_sees_changes_and_expiry_in_a_history():
    server = Server(partitions=1, cores=1)
    with server.client() as c, server.client() as other:
        other.pipeline([("HISTORY", "KEEP", "{a}:", HOUR), ("DEBUG", "SET-ACTIVE-EXPIRE", 0)])
        for meanwhile, runs in (("PING",), True), (("SET", "{a}:k", 2), False), (("DEBUG", "SLEEP", 0.4), False):
            c.pipeline([("SET", "{a}:k", 1, "PX", 300 if "SLEEP" in meanwhile else HOUR), ("WATCH", "{a}:k")])
            other(*meanwhile)
            equal(c.pipeline([("MULTI",), ("PING",), ("EXEC",)])[-1] is not None, runs, str(meanwhile))


@test
def after_a_restore_old_cursors_are_gone():
    server = Server(partitions=4, cores=2)
    with server.client() as c:
        for prefix in ("{app}:", "config:"):
            c.pipeline([("HISTORY", "KEEP", prefix, HOUR)] + [("SET", f"{prefix}{i % 20}", i) for i in range(50)])
        backup = take(server)
        kept = {prefix: c("RANGE", prefix) for prefix in ("{app}:", "config:")}
        c("MSET", "{app}:lost", 1, "config:lost", 1)
        cursors = {prefix: c("REVISION", prefix) for prefix in kept}
    for partitions in (4, 3):
        with Server(restore(backup, "--partitions", partitions)[0], partitions=partitions).client() as c:
            for prefix, (_, _, keys) in kept.items():
                assert c.error("CHANGES", prefix, "AFTER", cursors[prefix]).startswith("GONE ")
                revision, _, now = c("RANGE", prefix)
                c("SET", f"{prefix}0", "new")
                equal((now, c("RANGE", prefix, "REV", revision)[2]), (keys, keys))
                equal([one[6][0] for one in c("CHANGES", prefix, "AFTER", revision, "PREV")[1]], [b"40"])
            assert 10**9 < c("REVISION", "{app}:") < 10**14


@test
def numbers_that_a_backup_knows_nothing_of_do_not_come_again():
    def write(c) -> dict:
        for prefix in ("{app}:", "{late}:"):
            c.pipeline([("HISTORY", "KEEP", prefix, HOUR), ("INCR", f"{prefix}a")])
        return {prefix: c("REVISION", prefix) for prefix in ("{app}:", "{late}:")}

    server = Server()
    with server.client() as c:
        c("HISTORY", "KEEP", "{app}:", HOUR)
        backup = take(server)
        cursors = write(c)
    for _ in range(2):
        with Server(restore(backup)[0]).client() as c:
            old, cursors = cursors, write(c)
            for prefix, cursor in old.items():
                assert c.error("CHANGES", prefix, "AFTER", cursor).startswith("GONE ")


def random_request(rng: random.Random, prefix: str) -> tuple:
    name, other = (f"{prefix}{rng.randrange(12)}" for _ in range(2))
    value = rng.choice(("1", "text", "x" * 3000))
    return rng.choice((
        ("SET", name, value), ("SET", name, value, "PX", 2), ("DEL", name, other), ("APPEND", name, "a"), ("INCR", name),
        ("MSET", name, value, other, value), ("RENAME", name, other), ("COPY", name, other, "REPLACE"), ("GETDEL", name),
        ("SETBIT", name, 9, 1), ("PEXPIRE", name, HOUR), ("PERSIST", name), ("EXTEND", name, HOUR), ("RENAME", name, "outside"),
        ("RENAME", "outside", name), ("RENAME", "hash", name), ("GETEX", name, "PX", HOUR), ("PFADD", name, value),
        ("EVAL", "redis.call('SET', KEYS[1], 's') return redis.call('DEL', ARGV[1])", 1, name, other),
    ))  # fmt: skip


@test
def changes_and_ranges_agree_whatever_happens():
    for seed, prefix in enumerate(("config:", "{app}:")):
        rng = random.Random(seed)
        server = Server(partitions=3, cores=2, flush_interval_ms=100)
        c = server.client()
        c.pipeline([("HSET", "hash", "f", 1), ("HISTORY", "KEEP", prefix, HOUR)])
        past = Past(c("RANGE", prefix))
        for step in range(scaled(500)):
            requests = [random_request(rng, prefix) for _ in range(rng.randrange(1, 5))]
            c.pipeline([("MULTI",), *requests, ("EXEC",)] if rng.random() < 0.4 else requests)
            if step % 200 == 199:
                server.kill()
                c = server.start().client()
            if rng.random() < 0.7:
                continue
            revision, _, keys = c("RANGE", prefix)
            past.take(changes_after(c, prefix, past.cursor, "PREV", "LIMIT", rng.randrange(1, 9)))
            equal(past.at(revision), keys)
            earlier = rng.choice(past.revisions)
            equal(keys_at(c, prefix, earlier, page=rng.randrange(1, 9)), past.at(earlier))
            if rng.random() < 0.05:
                c("HISTORY", "TRIM", prefix, past.trim(earlier))
        again = Past([past.revisions[0], 0, keys_at(c, prefix, past.revisions[0])])
        again.take(changes_after(c, prefix, again.cursor, "PREV"))
        equal(again.at(past.cursor), past.at(past.cursor))


@test
def a_trim_is_in_doubt_when_its_leader_loses_the_majority():
    for partitions in (1, 2):
        first, second, third = cluster(partitions=partitions)
        lead_all(first, partitions)
        with first.client() as c:
            c("HISTORY", "KEEP", "h:", 3_600_000)
            for value in range(3):
                c("SET", "h:k", value)
            revision = c("RANGE", "h:")[0]
            with paused(second), paused(third):
                reply = c.ask("HISTORY", "TRIM", "h:", revision)
            assert str(reply).startswith("INDOUBT"), reply


main()
