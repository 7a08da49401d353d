#!/usr/bin/env python3
"""A request that is rolled back, or starts over, leaves a database in memory as it found it."""

# also under: asan tsan

import json
import random

from harness import Client, Server, equal, main, scaled, test, wait_for, working
from slots import key_of

LIMIT = 1 << 20
TOO_MUCH = ("EVAL", f"redis.call('SET', 'last', 1) redis.call('SET', 'last', string.rep('x', {LIMIT}))", 0)
LATER_MS = 4_000_000_000_000
WORDS = [f"w{i}" for i in range(12)]


def cache(**options) -> Server:
    return Server(**{"memory_databases": "0 1", "request_changes_limit": LIMIT, "partitions": 1} | options)


def roll_back(c: Client, *commands) -> None:
    reply = c.pipeline([("MULTI",), *commands, TOO_MUCH, ("EXEC",)])[-1]
    assert "request-changes-limit" in str(reply), reply
    c("SELECT", 0)


def value_of(c: Client, key: bytes):
    match c("TYPE", key):
        case "string":
            return c("GET", key)
        case "list":
            return c("LRANGE", key, 0, -1)
        case "set":
            return sorted(c("SMEMBERS", key))
        case "zset":
            return c("ZRANGE", key, 0, -1, "WITHSCORES")
        case "hash":
            fields = sorted(c("HKEYS", key))
            return fields, c("HMGET", key, *fields), c("HPEXPIRETIME", key, "FIELDS", len(fields), *fields)
        case "stream":
            # Without the numbers of nodes, and the times at which consumers have asked in vain.
            info = c("XINFO", "STREAM", key, "FULL", "COUNT", 0)
            info = {name: value for name, value in zip(info[::2], info[1::2]) if b"radix" not in name}
            info[b"groups"] = [(group[:-1], [one[:2] + one[4:] for one in group[-1]]) for group in info[b"groups"]]
            return info
        case "ReJSON-RL":
            return c("JSON.GET", key)
    return c("DUMP", key)


def contents(c: Client) -> dict:
    found = {}
    for db in (2, 1, 0):
        c("SELECT", db)
        found |= {(db, key): (value_of(c, key), c("PEXPIRETIME", key)) for key in c("KEYS", "*")}
    return found


def assert_same(now: dict, before: dict, commands) -> None:
    for key in now.keys() | before.keys():
        equal(now.get(key), before.get(key), f"{key} after {commands}")


def random_json(size: int) -> str:
    def child():
        return random.choice([1, "text", "t" * 2500, [1, 2, 3], {"a": 1, "b": 2}, list(range(700))][: 6 if size > 5 else 2])

    return json.dumps({"items": [child() for _ in range(size)], "text": "t" * 600} | {w: child() for w in WORDS[:size]})


def random_change(keeps_types=False) -> tuple:
    s, t, l, m, e, f, h, z, x, j, b = (f"{kind}{random.randrange(2)}" for kind in "sslleehzxjb")  # noqa: E741
    one, other = (f"{kind}{random.randrange(2)}" for kind in [random.choice("slehzxjb")] * 2)
    word, second, number = random.choice(WORDS), random.choice(WORDS), random.randrange(8)
    text, many = word * random.choice([1, 1, 40, 900]), [f"m{random.randrange(900)}" for _ in range(random.choice([3, 600]))]
    group, consumer, entry = f"g{number % 2}", f"c{number % 3}", f"{random.randrange(1, 40)}-0"
    return random.choice(
        [
            ("SET", s, text), ("SET", s, number, "PXAT", LATER_MS + number), ("SET", s if keeps_types else one, text),
            ("INCR", s), ("APPEND", s, text), ("SETRANGE", s, number * 300, word), ("SETBIT", s, number * 99, 1), ("MSET", s, 1, t, text), ("GETDEL", s),
            ("PFADD", "p", *many), ("DEL", one), ("RENAME", one, other), ("COPY", one, other, "REPLACE"),
            ("PEXPIREAT", one, LATER_MS + number), ("PERSIST", one), ("MOVE", one, 1 + number % 2),
            ("RPUSH", l, *many), ("LPUSH", l, word, text), ("LPOP", l, number), ("LSET", l, number, text), ("LREM", l, 0, word),
            ("LINSERT", l, "AFTER", word, second), ("LTRIM", l, number, -2), ("LMOVE", l, m, "LEFT", "RIGHT"),
            ("SADD", e, *many), ("SADD", e, number), ("SREM", e, *many), ("SPOP", e, number), ("SUNIONSTORE", e, e, f),
            ("HSET", h, word, text, word, second), ("HSET", h, *many, *many), ("HDEL", h, word, second), ("HINCRBY", h, word, 1),
            ("HPEXPIREAT", h, LATER_MS + number, "FIELDS", 2, word, second), ("HPERSIST", h, "FIELDS", 1, word),
            ("ZADD", z, *(part for name in many for part in (number, name))), ("ZINCRBY", z, 1.5, word), ("ZPOPMIN", z, number),
            ("ZREMRANGEBYSCORE", z, number, number + 1),
            ("XADD", x, entry, word, text), ("XADD", x, "MAXLEN", number, "*", word, 1), ("XDEL", x, entry),
            ("XADD", x, "IDMP", "producer", word, "*", "f", 1), ("XGROUP", "CREATE", x, group, 0, "MKSTREAM"),
            ("XREADGROUP", "GROUP", group, consumer, "COUNT", 2, "STREAMS", x, ">"), ("XACK", x, group, entry),
            ("XAUTOCLAIM", x, group, consumer, 0, 0), ("XGROUP", "DELCONSUMER", x, group, consumer), ("XGROUP", "DESTROY", x, group),
            ("JSON.SET", j, "$", random_json(random.choice([3, 12]))), ("JSON.SET", j, f"$.{word}", json.dumps(text)),
            ("JSON.DEL", j, f"$.{word}"), ("JSON.DEL", j, "$..a"), ("JSON.DEL", j, f"$.items[{number}]"),
            ("JSON.STRAPPEND", j, "$.*", json.dumps(word)), ("JSON.ARRINSERT", j, "$.items", number, 1, json.dumps(text)),
            ("JSON.ARRAPPEND", j, "$.*", 7), ("JSON.ARRTRIM", j, "$.*", 1, number * 50), ("JSON.ARRPOP", j, "$.items"),
            ("JSON.MERGE", j, "$", json.dumps({word: None, second: [number]})), ("JSON.NUMINCRBY", j, "$.*", 1),
            ("BF.RESERVE", b, 0.01, 1000), ("BF.MADD", b, *many), ("BF.ADD", b, word),
        ]
    )  # fmt: skip


def compare_random_rollbacks(server: Server, *also) -> None:
    with server.client() as c:
        for _ in range(scaled(50)):
            stream = [("DEL", "x0"), *(("XADD", "x0", f"{i}-0", "f", i) for i in range(1, 30)), ("XGROUP", "CREATE", "x0", "g0", 0)]
            stream += [("XREADGROUP", "GROUP", "g0", f"c{i}", "COUNT", 10, "STREAMS", "x0", ">") for i in range(2)]
            c.pipeline([*stream, ("RPUSH", "l0", *WORDS), *(random_change(keeps_types=True) for _ in range(30))])
            before = contents(c)
            commands = [random_change() for _ in range(random.choice([3, 60]))]
            for command in random.sample(also, min(len(also), 2)):
                commands.insert(random.randrange(len(commands)), command)
            roll_back(c, *commands)
            assert_same(contents(c), before, [command[:4] for command in commands])


@test
def changes_of_all_types_are_taken_back():
    compare_random_rollbacks(cache())


@test
def also_in_several_partitions_and_with_whole_databases():
    whole = [("FLUSHDB",), ("FLUSHALL",), ("SWAPDB", 0, 1), ("SELECT", 1), ("SELECT", 2)]
    compare_random_rollbacks(cache(partitions=3, cores=2), *whole)


@test
def a_partition_that_is_read_again_as_a_whole_keeps_its_keys_and_indexes_in_memory():
    many = "redis.call('SELECT', 2) for i = 1, 110000 do redis.call('SET', i, 1) end"
    too_much = "redis.call('SET', 'last', string.rep('x', 9000000))"
    with cache(request_changes_limit="8mb", busy_reply_threshold=600_000).client() as c:
        c("HSET", "h:1", "t", "found")
        c("SET", "brief", 1, "EX", 1000)
        c("FT.CREATE", "index", "PREFIX", 1, "h:", "SCHEMA", "t", "TEXT")
        for first in (many, "redis.call('HSET', 'h:1', 't', 'other') redis.call('FLUSHALL')"):
            assert "request-changes-limit" in c.error("EVAL", f"{first} {too_much}", 0)
            wait_for("it is found", lambda: c.ask("FT.SEARCH", "index", "found", "NOCONTENT") == [1, b"h:1"])
            assert c("TTL", "brief") > 0


@test
def a_trimmed_stream_comes_back_in_full_nodes():
    with cache().client() as c:
        c.pipeline([("XADD", "s", "*", "f", i) for i in range(5000)])
        before = c("MEMORY", "USAGE", "s")
        roll_back(c, ("XTRIM", "s", "MAXLEN", 10))
        equal(c("XLEN", "s"), 5000)
        assert c("MEMORY", "USAGE", "s") < 2 * before


@test
def small_changes_of_large_values_and_repeated_changes_keep_little():
    with cache().client() as c:
        c("BF.RESERVE", "filter", 0.01, 700_000)
        c("JSON.SET", "document", "$", json.dumps({f"name{i}": "v" * 60 for i in range(10_000)}))
        for part in range(20):
            c("APPEND", "string", "x" * 100_000)
            c("HSET", "hash", part, "x" * 100_000)
        changes = [("BF.ADD", "filter", 1), ("JSON.DEL", "document", "$.name5"), ("SETBIT", "string", 0, 1), ("HSET", "hash", "f", 1)]
        equal(c.pipeline([("MULTI",), *changes, ("DEL", "string", "hash"), ("SET", "k", 1), ("EXEC",)])[-1], [1, 1, 0, 1, 2, "OK"])
        equal(c("EVAL", "for i = 1, 50000 do redis.call('INCR', 'k') end return redis.call('GET', 'k')", 0), b"50001")
        # What can't be spared counts for the limit.
        c("HSET", "hash", "f", 0)
        assert "request-changes-limit" in c.error("EVAL", "for i = 1, 1e9 do redis.call('HINCRBY', 'hash', 'f', 1) end", 0)
        equal(c("HGET", "hash", "f"), b"0")


@test
def scripts_that_start_over_for_undeclared_keys_count_exactly():
    server = Server(memory_databases="all", partitions=4, cores=4)
    keys = [key_of(partition, 4) for partition in range(4)]
    counts = dict.fromkeys(keys, 1000)
    clients = [server.client() for _ in keys]
    clients[0]("MSET", *(word for key in keys for word in (key, 1000)))

    def count(own: int) -> None:
        # A script that has come to other keys gets all partitions from then on, so each one is new.
        script = f"local n = redis.call('INCR', KEYS[1]) redis.call('GET', ARGV[1]) return n -- {random.random()}"
        counts[keys[own]] += 1
        equal(clients[own]("EVAL", script, 1, keys[own], keys[own ^ 1]), counts[keys[own]])

    with working(*(lambda own=own: count(own) for own in range(4))):
        wait_for("many have run", lambda: sum(counts.values()) > 4000 + scaled(400))


main()
