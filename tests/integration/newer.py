#!/usr/bin/env python3
"""What commands have learned since Redis 7.0; and what a client may hold back."""

# size: quick
# also under: asan

import time

from harness import Server, equal, main, test, wait_for
from resp import encode
from slots import key_of

NO_GROUP = "NOGROUP No such key 's' or consumer group 'g' in XREADGROUP with GROUP option"
WRONG_TYPE = "WRONGTYPE Operation against a key holding the wrong kind of value"


def mapped(reply: list) -> dict:
    return dict(zip(reply[::2], reply[1::2]))


def blocked(client, count: int) -> None:
    wait_for("they wait", lambda: client.info("clients")["blocked_clients"] == str(count))


@test
def a_pause_is_never_made_weaker():
    server = Server()
    with server.client() as admin, server.client() as reader:
        admin("CLIENT", "PAUSE", 60_000, "ALL")
        admin("CLIENT", "PAUSE", 10, "WRITE")
        reader.send("GET", "k")
        assert reader.is_silent(0.3)
        admin("CLIENT", "UNPAUSE")
        equal(reader.read(), None)
        # What is over leaves nothing behind.
        admin("CLIENT", "PAUSE", 10, "ALL")
        equal(reader("GET", "k"), None)
        admin("CLIENT", "PAUSE", 60_000, "WRITE")
        equal(reader("GET", "k"), None)


@test
def the_first_16_kb_of_output_are_free():
    server = Server()
    with server.client() as admin, server.client() as reader:
        admin("SET", "small", "x" * 16_000)
        admin("SET", "large", "x" * 17_000)
        admin("CONFIG", "SET", "client-output-buffer-limit", "normal 10 0 0")
        equal(len(reader("GET", "small")), 16_000)
        reader.send("GET", "large")
        equal(reader.wait_closed(), [])
        equal(admin("PING"), "PONG")


@test
def the_limit_of_sparse_values_counts_their_header():
    server = Server(hll_sparse_max_bytes=100)
    with server.client() as client:
        client("PFADD", "k")
        for i in range(1000):
            client("PFADD", "k", f"e{i}")
            if client("PFDEBUG", "ENCODING", "k") == "dense":
                break
            assert client("STRLEN", "k") <= 100
            equal(client("PFCOUNT", "k"), i + 1)
        assert i < 50, i
        client("CONFIG", "SET", "hll-sparse-max-bytes", 0)
        client("PFADD", "empty")
        equal(client("PFDEBUG", "ENCODING", "empty"), "sparse")


@test
def scans_without_values_and_ranks_with_scores():
    server = Server()
    with server.client() as client, server.client(resp=3) as newer:
        client("HSET", "h", "a", 1, "b", 2)
        client("ZADD", "z", 1.5, "a", 2, "b")
        equal(client("HSCAN", "h", 0, "NOVALUES"), [b"0", [b"a", b"b"]])
        equal(client("HSCAN", "h", 0, "COUNT", 5, "NOVALUES", "MATCH", "b"), [b"0", [b"b"]])
        equal(client("ZSCAN", "z", 0, "NOSCORES"), [b"0", [b"a", b"b"]])
        equal(client.error("ZSCAN", "z", 0, "NOVALUES"), "ERR NOVALUES option can only be used in HSCAN")
        equal(client("ZRANK", "z", "a", "WITHSCORE"), [0, b"1.5"])
        equal(newer("ZREVRANK", "z", "a", "withscore"), [1, 1.5])
        equal(client("ZRANK", "z", "c", "WITHSCORE"), None)
        equal(client.error("ZRANK", "z", "a", "SCORE"), "ERR syntax error")
        equal(client.error("ZRANK", "z", "a", "WITHSCORE", "x"), "ERR wrong number of arguments for 'zrank' command")


@test
def arguments_are_checked_for_missing_keys_too():
    server = Server()
    with server.client() as client:
        equal(client.error("BITCOUNT", "none", "a", "b"), "ERR value is not an integer or out of range")
        equal(client.error("BITCOUNT", "none", 0, 1, "word"), "ERR syntax error")
        equal(client.error("BITCOUNT", "none", 1), "ERR syntax error")
        equal(client.error("BITPOS", "none", 0, 0, "a"), "ERR value is not an integer or out of range")
        equal(client.error("BITPOS", "none", 0, 0, 1, "word"), "ERR syntax error")
        equal(client("BITCOUNT", "none", 0, 1, "BIT"), 0)
        equal(client("BITPOS", "none", 0, 5, 9, "BIT"), 0)


@test
def the_last_entry_of_a_stream():
    server = Server()
    with server.client() as client, server.client() as waiting:
        waiting.send("XREAD", "BLOCK", 0, "STREAMS", "s", "+")
        blocked(client, 1)
        client("MULTI")
        client("XADD", "s", "1-1", "f", 1)
        client("XADD", "s", "2-1", "f", 2)
        client("EXEC")
        last = [[b"s", [[b"2-1", [b"f", b"2"]]]]]
        equal(waiting.read(), last)
        client("XADD", "s", "3-0", "f", 3)
        client("XDEL", "s", "3-0")
        equal(client("XREAD", "COUNT", 9, "STREAMS", "s", "+"), last)
        client("XTRIM", "s", "MAXLEN", 0)
        equal(client("XREAD", "STREAMS", "s", "+"), None)
        client("XGROUP", "CREATE", "s", "g", 0)
        assert client.error("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", "+").startswith("ERR The + ID is meaningless")


@test
def who_waits_for_a_group_that_goes_is_told():
    server = Server()
    with server.client() as client, server.client() as waiting:
        for words, error in (
            (("DEL", "s"), NO_GROUP),
            (("XGROUP", "DESTROY", "s", "g"), NO_GROUP),
            (("SET", "s", "string"), WRONG_TYPE),
        ):
            client("DEL", "s")
            client("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM")
            waiting.send("XREADGROUP", "GROUP", "g", "c", "BLOCK", 0, "STREAMS", "s", ">")
            blocked(client, 1)
            client(*words)
            equal(str(waiting.read()), error, words)


@test
def consumers_tell_when_they_were_last_given_an_entry():
    server = Server()

    def consumer() -> dict:
        return mapped(client("XINFO", "CONSUMERS", "s", "g")[0])

    with server.client() as client:
        client("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM")
        equal(client("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">"), None)
        equal(consumer()[b"inactive"], -1)
        client("XADD", "s", "*", "f", "v")
        client("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">")
        time.sleep(0.3)
        client("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", "0")
        since = consumer()
        assert 0 <= since[b"idle"] <= since[b"inactive"] - 300, since
        full = mapped(mapped(client("XINFO", "STREAM", "s", "FULL"))[b"groups"][0])
        times = mapped(full[b"consumers"][0])
        assert 300 <= times[b"seen-time"] - times[b"active-time"] < 60_000, times
    server.kill()
    server.start()
    with server.client() as client:
        assert 300 <= consumer()[b"inactive"] < 60_000, consumer()
        # Claims that got nothing make a consumer known, too.
        client("XCLAIM", "s", "g", "d", 3_600_000, "1-1")
        client("XAUTOCLAIM", "s", "g", "e", 3_600_000, "0")
        equal([mapped(each)[b"inactive"] for each in client("XINFO", "CONSUMERS", "s", "g")][1:], [-1, -1])


@test
def the_lag_of_groups():
    server = Server()

    def progress() -> tuple:
        group = mapped(client("XINFO", "GROUPS", "s")[0])
        return group[b"entries-read"], group[b"lag"]

    with server.client() as client:
        for i in range(1, 6):
            client("XADD", "s", f"{i}-0", "f", i)
        client("XGROUP", "CREATE", "s", "g", "0")
        client("XDEL", "s", "1-0")
        # The deleted entry is before the first one.
        equal(progress(), (None, 4))
        client("XREADGROUP", "GROUP", "g", "c", "COUNT", 1, "STREAMS", "s", ">")
        equal(progress(), (2, 3))
        client("XDEL", "s", "4-0")
        equal(progress(), (2, None))
        client("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">")
        equal(progress(), (5, 0))
        client("XGROUP", "SETID", "s", "g", "2-0")
        client("XTRIM", "s", "MAXLEN", 0)
        equal(progress(), (None, 0))


@test
def the_last_id_is_not_set_below_a_deleted_one():
    server = Server()
    with server.client() as client:
        client("XADD", "s", "1-0", "f", 1)
        client("XADD", "s", "5-0", "f", 5)
        client("XDEL", "s", "5-0")
        equal(client.error("XSETID", "s", "4-0"), "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id")
        equal(client("XSETID", "s", "5-0"), "OK")


@test
def nothing_waits_in_a_script():
    server = Server()

    def call(*words):
        return client("EVAL", "return redis.call(unpack(ARGV))", 0, *words)

    with server.client() as client:
        client("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM")
        for words in (
            ("BLPOP", "l", 0), ("BRPOP", "l", 0), ("BLMOVE", "l", "m", "LEFT", "LEFT", 0), ("BRPOPLPUSH", "l", "m", 0),
            ("BLMPOP", 0, 1, "l", "LEFT"), ("BZPOPMIN", "z", 0), ("BZPOPMAX", "z", 0), ("BZMPOP", 0, 1, "z", "MIN"),
            ("XREAD", "BLOCK", 0, "STREAMS", "s", "$"), ("XREADGROUP", "GROUP", "g", "c", "BLOCK", 0, "STREAMS", "s", ">"),
        ):  # fmt: skip
            equal(call(*words), None, words)
        client("RPUSH", "l", 1, 2)
        equal(call("BLPOP", "l", 0), [b"l", b"1"])
        equal(call("BLMOVE", "l", "m", "LEFT", "LEFT", 0), b"2")
        equal(call("WAIT", 1, 0), 0)
        equal(call("WAITAOF", 1, 1, 0), [1, 0])
        assert client.error("EVAL", "return redis.call('WAIT', 1, -1)", 0).startswith("ERR timeout is negative")


@test
def scripts_ask_about_the_server():
    # Two cores, so that scripts wait for the other one.
    server = Server(cores=2)
    with server.client() as client:

        def call(*words):
            return client("EVAL", "return redis.call(unpack(ARGV))", 0, *words)

        client("SET", "k", 1)
        assert b"redis_version:" in call("INFO")
        script = "redis.call('SET', 'own', 1); return redis.call('INFO', 'keyspace')"
        assert b"db0:keys=2," in client("EVAL", script, 0)
        equal(client("GET", "own"), b"1")
        equal(call("COMMAND", "COUNT"), client("COMMAND", "COUNT"))
        client("CONFIG", "SET", "slowlog-log-slower-than", 0)
        assert call("SLOWLOG", "LEN") > 0
        equal(call("PUBSUB", "NUMSUB", "news"), [b"news", 0])
        assert abs(call("LASTSAVE") - time.time()) < 600
        assert b"peak.allocated" in call("MEMORY", "STATS")
        assert call("LOLWUT")
        assert call("CONFIG", "HELP")
        refused = "ERR This Redis command is not allowed from script"
        assert client.error("EVAL", "return redis.call('CLIENT', 'ID')", 0).startswith(refused)
        calls = client.info("commandstats")["cmdstat_lastsave"]
        assert calls.startswith("calls=1,"), calls


@test
def clients_are_chosen_by_several_filters():
    server = Server()
    with server.client() as admin, server.client() as one, server.client() as two:
        admin("ACL", "SETUSER", "ann", "on", "nopass", "+@all")
        two("AUTH", "ann", "x")
        one("WATCH", "a", "b")
        ids = [client("CLIENT", "ID") for client in (admin, one, two)]

        def listed(*filters) -> list[int]:
            lines = admin("CLIENT", "LIST", *filters).decode().splitlines()
            return [int(line.split()[0].removeprefix("id=")) for line in lines]

        assert b" watch=2 " in admin("CLIENT", "LIST", "ID", ids[1])
        equal(listed("USER", "ann"), [ids[2]])
        equal(listed("SKIPME", "yes"), ids[1:])
        equal(listed("ID", ids[2], ids[0], "USER", "default"), [ids[0]])
        equal(listed("MAXAGE", 3600), [])
        time.sleep(1.1)
        equal(listed("MAXAGE", 1), ids)
        equal(admin("CLIENT", "KILL", "MAXAGE", 3600), 0)
        equal(admin("CLIENT", "KILL", "ID", ids[1], ids[2], "USER", "ann"), 1)
        equal(two.wait_closed(), [])
        equal(admin("CLIENT", "KILL", "MAXAGE", 1), 1)
        equal(one.wait_closed(), [])
        equal(admin.error("CLIENT", "KILL", "MAXAGE", "x"), "ERR maxage is not an integer or out of range")
        equal(admin.error("CLIENT", "KILL", "MAXAGE", 0), "ERR maxage should be greater than 0")
        equal(admin.error("CLIENT", "KILL", "ID", 1, "x"), "ERR syntax error")
        equal(admin.error("CLIENT", "LIST", "USER", "nobody"), "ERR No such user 'nobody'")


@test
def sets_of_strings_are_called_what_redis_calls_them():
    server = Server(set_max_listpack_entries=3, set_max_listpack_value=5)
    with server.client() as client:

        def encoding_after(key: str, *members) -> bytes:
            client("SADD", key, *members)
            return client("OBJECT", "ENCODING", key)

        equal(encoding_after("s", 1, 2), b"intset")
        equal(encoding_after("s", "a"), b"listpack")
        equal(encoding_after("s", "b"), b"hashtable")
        client("SREM", "s", "a", "b")
        equal(client("OBJECT", "ENCODING", "s"), b"hashtable")
        equal(encoding_after("t", "abcde"), b"listpack")
        equal(encoding_after("t", "abcdef"), b"hashtable")


@test
def refusals_are_counted_and_logged_with_the_client():
    # Two cores: scripts run where the keys are, which may be another one than the client's.
    server = Server(cores=2, partitions=2)
    with server.client() as admin:
        admin("ACL", "SETUSER", "ann", "on", "nopass", "+@all", "-incr", "~a*", "resetchannels")
        admin("ACL", "LOG", "RESET")
        for _ in range(4):
            with server.client(user="ann", password="x") as ann:
                ann("CLIENT", "SETNAME", "hers")
                equal(ann.error("GET", "b"), "NOPERM No permissions to access a key")
                equal(ann.error("INCR", "a"), "NOPERM User ann has no permissions to run the 'incr' command")
                equal(ann.error("PUBLISH", "c", "x"), "NOPERM No permissions to access a channel")
                said = ann.error("EVAL", "return redis.call('INCR', KEYS[1])", 1, "a")
                assert said.startswith("ERR ACL failure in script: User ann has no permissions to run the 'incr' command"), said
                assert ann.error("AUTH", "ann2", "x").startswith("WRONGPASS")
        stats = admin.info("stats")
        equal([stats[f"acl_access_denied_{kind}"] for kind in ("auth", "cmd", "key", "channel")], ["4", "8", "4", "4"])
        entries = [mapped(entry) for entry in admin("ACL", "LOG")]
        equal(sorted(entry[b"entry-id"] for entry in entries), list(range(len(entries))))
        equal({entry[b"count"] for entry in entries}, {4})
        in_script = next(entry for entry in entries if entry[b"context"] == b"lua")
        for part in (b" name=hers ", b" laddr=", b" user=ann ", b" cmd=eval "):
            assert part in in_script[b"client-info"], in_script
        assert in_script[b"timestamp-created"] <= in_script[b"timestamp-last-updated"]
        # The client is described as it was then, whatever it has sent behind that.
        for _ in range(4):
            admin("ACL", "LOG", "RESET")
            with server.client(user="ann", password="x") as ann:
                ann.pipeline([("EVAL", "return redis.call('INCR', KEYS[1])", 1, "a"), ("AUTH", "default", "")])
            line = mapped(admin("ACL", "LOG")[0])[b"client-info"]
            assert b" cmd=eval user=ann " in line, line


@test
def info_tells_about_the_loop_and_about_waits_that_need_their_key():
    server = Server()
    with server.client() as client, server.client() as one, server.client() as two:
        client("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM")
        one.send("BLPOP", "list", 0)
        two.send("XREADGROUP", "GROUP", "g", "c", "BLOCK", 0, "STREAMS", "s", ">")
        blocked(client, 2)
        clients = client.info("clients")
        equal([clients["total_blocking_keys"], clients["total_blocking_keys_on_nokey"]], ["2", "1"])

        def is_counted() -> bool:
            stats = client.info("stats")
            turns, all_us, commands_us = (int(stats[f"eventloop_{name}"]) for name in ("cycles", "duration_sum", "duration_cmd_sum"))
            return turns > 0 and all_us >= commands_us > 0

        wait_for("the loop's time is told", is_counted)


@test
def rules_are_shown_as_they_were_given():
    server = Server()
    with server.client() as client:
        client("ACL", "SETUSER", "ann", "+@all", "-config", "+config|get", "-@dangerous", "+CONFIG|get")
        equal(mapped(client("ACL", "GETUSER", "ann"))[b"commands"], b"+@all -config -@dangerous +config|get")
    server.restart()
    with server.client() as client:
        equal(mapped(client("ACL", "GETUSER", "ann"))[b"commands"], b"+@all -config -@dangerous +config|get")


@test
def built_in_modules_are_listed():
    server = Server()
    with server.client() as client:
        equal(client("MODULE", "LIST"), [[b"name", name, b"ver", 80600, b"path", b"", b"args", []] for name in (b"ReJSON", b"search", b"bf")])
        equal(client("HELLO", 2)[-1], client("MODULE", "LIST"))
        assert all(b"module:name=%s,ver=80600," % name in client("INFO", "modules") for name in (b"ReJSON", b"search", b"bf"))
        equal(sorted(client("COMMAND", "LIST", "FILTERBY", "MODULE", "ReJSON")), sorted(client("ACL", "CAT", "json")))
        equal(client("COMMAND", "LIST", "FILTERBY", "MODULE", "other"), [])
        assert "LIST" in client("MODULE", "HELP")
        assert client("MODULE", "HELP")[0].startswith("MODULE <subcommand> "), "Redis's suite looks for these words"
        assert client.error("MODULE", "LOAD", "x").startswith("ERR unknown subcommand")


@test
def missing_commands_of_modules_are_refused_by_name():
    client = Server().client()
    for name, feature in {
        "TS.ADD": "time series", "vadd": "vector sets", "VSIM": "vector sets", "cf.add": "cuckoo filters",
        "CMS.QUERY": "count-min sketches", "TOPK.LIST": "top-k sketches", "TDIGEST.ADD": "t-digests",
        "FT.HYBRID": "fusion of rankings", "FT.SUGADD": "suggestions", "FT.EXPLAINCLI": "query plans",
        "FT.PROFILE": "query profiles", "FT.SPELLCHECK": "spelling correction", "FT.DICTADD": "spelling dictionaries",
        "FT.SYNDUMP": "synonyms", "FT.ADD": "such search command",
    }.items():  # fmt: skip
        equal(client.error(name, "k"), f"ERR unknown command '{name}': Holdfast has no {feature}")
        equal(client("COMMAND", "INFO", name), [None])
    equal(client.error("VADDX", "k"), "ERR unknown command 'VADDX', with args beginning with: 'k' ")
    assert str(client.pipeline([("MULTI",), ("TS.ADD", "k"), ("EXEC",)])[-1]).startswith("EXECABORT")


@test
def scripts_may_say_server():
    server = Server()
    with server.client() as client:
        equal(client("EVAL", "server.call('SET', KEYS[1], 'v'); return {server == redis, redis.call('GET', KEYS[1])}", 1, "k"), [1, b"v"])
        client("FUNCTION", "LOAD", "#!lua name=l\nserver.register_function('f', function() return server.call('PING') end)")
        equal(client("FCALL", "f", 0), "PONG")
        assert "nonexistent global" in client.error("EVAL", "return servers", 0)


@test
def counters_with_bounds():
    server = Server()
    with server.client() as client, server.client(resp=3) as newer:
        for expected in ([1, 1], [2, 1], [3, 1], [3, 0]):
            equal(client("INCREX", "limit", "UBOUND", 3, "EX", 100, "ENX"), expected)
        assert 0 < client("TTL", "limit") <= 100
        client("EXPIRE", "limit", 50)
        equal(client("INCREX", "limit", "BYINT", -1, "EX", 100, "ENX"), [2, -1])
        assert client("TTL", "limit") <= 50
        equal(client("INCREX", "limit", "BYINT", 10, "UBOUND", 5, "SATURATE", "PERSIST"), [5, 3])
        equal(client("TTL", "limit"), -1)
        equal(client("INCREX", "limit", "BYINT", -10, "LBOUND", 0), [5, 0])
        equal(client("INCREX", "limit", "BYINT", -10, "LBOUND", 0, "SATURATE"), [0, -5])
        equal(client("INCREX", "none", "LBOUND", 5), [0, 0])
        equal(client("EXISTS", "none"), 0)
        client("SET", "top", 2**63 - 2)
        equal(client("INCREX", "top", "BYINT", 5), [2**63 - 2, 0])
        equal(client("INCREX", "top", "BYINT", 5, "SATURATE"), [2**63 - 1, 1])
        equal(client("INCREX", "f", "BYFLOAT", "0.5"), [b"0.5", b"0.5"])
        equal(newer("INCREX", "f", "BYFLOAT", "2", "UBOUND", "1.25", "SATURATE"), [1.25, 0.75])
        equal(client("INCREX", "f", "BYFLOAT", "1", "LBOUND", "-inf", "UBOUND", "+inf"), [b"2.25", b"1"])
        equal(client.error("INCREX", "f"), "ERR value is not an integer or out of range")
        equal(client.error("INCREX", "f", "BYFLOAT", "inf"), "ERR value is not a valid float")
        for words in (("ENX",), ("ENX", "PERSIST"), ("BYINT", 1, "BYFLOAT", 1), ("EX",), ("WORD",)):
            equal(client.error("INCREX", "limit", *words), "ERR syntax error", words)
        assert client.error("INCREX", "limit", "LBOUND", 2, "UBOUND", 1).startswith("ERR LBOUND")


@test
def more_ways_to_combine_bits():
    server = Server()
    with server.client() as client:
        for key, bits in (("x", b"\xf0\xff"), ("y", b"\x3c"), ("z", b"\x0f\x01\x80")):
            client("SET", key, bits)
        for operation, expected in (
            ("DIFF", b"\xc0\xfe\x00"), ("DIFF1", b"\x0f\x00\x80"), ("ANDOR", b"\x30\x01\x00"), ("ONE", b"\xc3\xfe\x80"),
        ):  # fmt: skip
            equal(client("BITOP", operation, "to", "x", "y", "z"), 3, operation)
            equal(client("GET", "to"), expected, operation)
        equal(client("BITOP", "ONE", "to", "x"), 2)
        equal(client.error("BITOP", "diff", "to", "x"), "ERR BITOP DIFF must be called with at least two source keys.")
        equal(client("BITOP", "DIFF1", "to", "none", "none"), 0)
        equal(client("EXISTS", "to"), 0)


@test
def a_group_s_reader_takes_over_what_is_idle():
    server = Server()
    with server.client() as client, server.client() as waiting:
        client("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM")
        for i in range(1, 4):
            client("XADD", "s", f"{i}-0", "f", i)
        client("XREADGROUP", "GROUP", "g", "one", "COUNT", 2, "STREAMS", "s", ">")
        time.sleep(0.1)
        words = ("XREADGROUP", "GROUP", "g", "two", "CLAIM", 50)
        [[_, entries]] = client(*words, "STREAMS", "s", ">")
        equal([[id, fields, deliveries] for id, fields, _, deliveries in entries],
              [[b"1-0", [b"f", b"1"], 1], [b"2-0", [b"f", b"2"], 1], [b"3-0", [b"f", b"3"], 0]])
        assert entries[0][2] >= 50 and entries[2][2] == 0, entries
        equal([entry[1::2] for entry in client("XPENDING", "s", "g", "-", "+", 9)], [[b"two", 2], [b"two", 2], [b"two", 1]])
        equal(client("XREADGROUP", "GROUP", "g", "two", "CLAIM", 60_000, "STREAMS", "s", ">"), None)
        # The time comes while the reader waits.
        client("XACK", "s", "g", "1-0")
        client("XDEL", "s", "2-0")
        waiting.send("XREADGROUP", "GROUP", "g", "three", "BLOCK", 60_000, "CLAIM", 700, "STREAMS", "s", ">")
        started = time.monotonic()
        [[_, [[id, _, idle, deliveries]]]] = waiting.read()
        assert time.monotonic() - started < 30, "it has waited until the end of BLOCK"
        equal((id, deliveries), (b"3-0", 1))
        assert 700 <= idle < 30_000, idle
        assert client.error("XREADGROUP", "GROUP", "g", "c", "CLAIM", -1, "STREAMS", "s", ">").startswith("ERR min-idle-time")


@test
def entries_are_given_back():
    """XNACK, as redis.io describes it."""
    server = Server()
    with server.client() as c:
        for i in (1, 2, 3):
            c("XADD", "s", f"{i}-0", "n", i)
        c("XGROUP", "CREATE", "s", "g", 0)
        c("XREADGROUP", "GROUP", "g", "ann", "STREAMS", "s", ">")
        equal(c("XNACK", "s", "g", "FAIL", "IDS", 2, "2-0", "9-0"), 1)
        equal(c("XNACK", "s", "g", "FATAL", "IDS", 1, "1-0"), 1)
        rows = c("XPENDING", "s", "g", "-", "+", 10)
        equal(rows[0], [b"1-0", b"", -1, (1 << 63) - 1])
        equal(rows[1], [b"2-0", b"", -1, 1])
        equal(rows[2][1], b"ann")
        equal(c("XPENDING", "s", "g"), [3, b"1-0", b"3-0", [[b"ann", b"1"]]])
        equal(len(c("XINFO", "CONSUMERS", "s", "g")), 1)
        equal(mapped(mapped(c("XINFO", "STREAM", "s", "FULL"))[b"groups"][0])[b"nacked-count"], 2)
        # Nobody has to wait for what was given back.
        equal(c("XREADGROUP", "GROUP", "g", "bob", "CLAIM", 60_000, "STREAMS", "s", ">")[0][1][0][0], b"1-0")
        equal(c("XCLAIM", "s", "g", "bob", 60_000, "2-0", "JUSTID"), [])
        equal(c("XNACK", "s", "g", "SILENT", "IDS", 1, "2-0", "RETRYCOUNT", 7), 1)
        equal(c("XAUTOCLAIM", "s", "g", "eve", 60_000, 0, "JUSTID")[1], [b"2-0"])
        equal(c("XACK", "s", "g", "1-0", "2-0", "3-0"), 3)
        equal(c("XNACK", "s", "g", "SILENT", "IDS", 2, "2-0", "9-0", "FORCE"), 1)
        server.kill()
        server.start()
    with server.client() as c:
        equal(c("XPENDING", "s", "g", "-", "+", 10), [[b"2-0", b"", -1, 0]])
        # A consumer without a name isn't nobody.
        equal(c("XGROUP", "DELCONSUMER", "s", "g", ""), 0)
        # A consumer that is called "" has nothing to do with them, also when it goes.
        equal(c("XGROUP", "CREATECONSUMER", "s", "g", ""), 1)
        equal(c("XREADGROUP", "GROUP", "g", "", "STREAMS", "s", 0), [[b"s", []]])
        c("XADD", "s", "4-0", "n", 4)
        c("XREADGROUP", "GROUP", "g", "", "STREAMS", "s", ">")
        equal(c("XPENDING", "s", "g"), [2, b"2-0", b"4-0", [[b"", b"1"]]])
        equal(c("RESTORE", "copy", 0, c("DUMP", "s")), "OK")
    server.kill()
    server.start()
    with server.client() as c:
        for stream in ("s", "copy"):
            equal(c("XPENDING", stream, "g"), [2, b"2-0", b"4-0", [[b"", b"1"]]])
            equal(c("XGROUP", "DELCONSUMER", stream, "g", ""), 1)
            equal(c("XPENDING", stream, "g", "-", "+", 10), [[b"2-0", b"", -1, 0]])
        equal(c("XGROUP", "DESTROY", "copy", "g"), 1)
        for words, text in (
            (("s", "g", "LATER", "IDS", 1, "1-0"), "mode must be SILENT, FAIL, or FATAL"),
            (("s", "g", "FAIL", "IDS", 0, "1-0"), "Number of IDs must be a positive integer"),
            (("s", "g", "FAIL", "IDS", 2, "1-0"), "must match the number of arguments"),
            (("s", "no", "FAIL", "IDS", 1, "1-0"), "NOGROUP"),
        ):
            assert text in str(c.ask("XNACK", *words)), words


@test
def entries_go_when_groups_are_done_with_them():
    """XDELEX, XACKDEL, and XADD and XTRIM with ACKED or DELREF, as redis.io describes them."""
    server = Server()
    with server.client() as c:
        read = lambda group: c("XREADGROUP", "GROUP", group, "me", "STREAMS", "s", ">")  # noqa: E731
        for i in range(1, 7):
            c("XADD", "s", f"{i}-0", "n", i)
        c("XGROUP", "CREATE", "s", "one", 0)
        c("XGROUP", "CREATE", "s", "two", 0)
        read("one")
        equal(c("XACKDEL", "s", "one", "ACKED", "IDS", 2, "1-0", "9-0"), [2, -1])
        equal(c("XDELEX", "s", "ACKED", "IDS", 2, "1-0", "9-0"), [2, 2])
        read("two")
        equal(c("XDELEX", "s", "IDS", 1, "1-0", "ACKED"), [2])
        equal(c("XACKDEL", "s", "two", "IDS", 1, "1-0", "ACKED"), [1])
        equal(c("XDELEX", "s", "IDS", 2, "2-0", "2-0"), [1, -1])
        equal([c("XPENDING", "s", g)[0] for g in ("one", "two")], [5, 5])
        # What is gone from the stream may still be acknowledged.
        equal(c("XACKDEL", "s", "one", "IDS", 1, "2-0"), [1])
        equal(c("XDELEX", "s", "DELREF", "IDS", 2, "2-0", "3-0"), [-1, 1])
        equal([c("XPENDING", "s", g)[0] for g in ("one", "two")], [3, 3])
        c("XACK", "s", "one", "5-0")
        c("XACK", "s", "two", "5-0")
        equal(c("XTRIM", "s", "MAXLEN", 1, "ACKED"), 1)
        equal([id for id, _ in c("XRANGE", "s", "-", "+")], [b"4-0", b"6-0"])
        c("XADD", "s", "DELREF", "MAXLEN", 1, "7-0", "n", 7)
        equal([c("XPENDING", "s", g)[0] for g in ("one", "two")], [0, 0])
        for words, reply in (
            (("XACKDEL", "none", "g", "IDS", 2, "1-1", "2-2"), [-1, -1]),
            (("XACKDEL", "s", "none", "IDS", 1, "7-0"), [-1]),
            (("XDELEX", "none", "IDS", 1, "1-1"), [-1]),
        ):
            equal(c(*words), reply)
        for words, text in (
            (("XDELEX", "s", "KEEPREF", "ACKED", "IDS", 1, "1-1"), "ERR syntax error"),
            (("XDELEX", "s", "IDS", 1, "1-1", "2-2"), "ERR syntax error"),
            (("XDELEX", "s", "IDS", 0, "1-1"), "Number of IDs must be a positive integer"),
            (("XACKDEL", "s", "g", "IDS", 3, "1-1", "2-2"), "must match the number of arguments"),
        ):
            assert text in str(c.ask(*words)), words
        server.kill()
        server.start()
    with server.client() as c:
        equal(c("XLEN", "s"), 1)
        equal(c("XPENDING", "s", "one")[0], 0)


@test
def reads_of_several_streams_are_bounded():
    server = Server(partitions=2)
    a, b = (key_of(partition, 2) for partition in range(2))
    with server.client() as c:

        def ids(*args) -> dict[str, list[str]] | None:
            reply = c(*args)
            return reply and {name.decode(): [entry[0].decode() for entry in entries] for name, entries in reply}

        for key in (a, b):
            for i in range(1, 4):
                c("XADD", key, f"{i}-0", "f", "v")
            c("XGROUP", "CREATE", key, "g", 0)
        both = ("STREAMS", a, b, 0, 0)
        equal(ids("XREAD", "MAXCOUNT", 2, *both), {a: ["1-0", "2-0"]})
        equal(ids("XREAD", "MAXCOUNT", 3, "COUNT", 2, *both), {a: ["1-0", "2-0"], b: ["1-0"]})
        equal(ids("XREAD", "MAXCOUNT", 100, *both), {key: ["1-0", "2-0", "3-0"] for key in (a, b)})
        # The first entry comes however large it is; no other begins when so many bytes are there.
        equal(ids("XREAD", "MAXSIZE", 1, *both), {a: ["1-0"]})
        one = len(encode(a) + encode("1-0") + encode("f", "v"))
        equal(ids("XREAD", "MAXSIZE", one, *both), {a: ["1-0"]})
        equal(ids("XREAD", "MAXSIZE", one + 1, *both), {a: ["1-0", "2-0"]})

        # What isn't replied isn't delivered.
        group = ("XREADGROUP", "GROUP", "g", "c")
        new = ("STREAMS", a, b, ">", ">")
        equal(ids(*group, "MAXCOUNT", 4, *new), {a: ["1-0", "2-0", "3-0"], b: ["1-0"]})
        equal([c("XPENDING", key, "g")[0] for key in (a, b)], [3, 1])
        equal(ids(*group, "MAXSIZE", 1, *new), {b: ["2-0"]})
        equal(ids(*group, "MAXCOUNT", 2, *both), {a: ["1-0", "2-0"]})
        claimed = ids(*group, "MAXCOUNT", 4, "CLAIM", 0, *new)
        equal({key: len(entries) for key, entries in claimed.items()}, {a: 3, b: 1})
        equal(c("XPENDING", b, "g")[0], 2)

        for name in ("MAXCOUNT", "MAXSIZE"):
            equal(c.error("XREAD", name, 0, *both), f"ERR {name} must be a positive integer")
            equal(c.error("XREAD", name, "x", *both), "ERR value is not an integer or out of range")
        equal(c.error("XREAD", "COUNT", 3, "MAXCOUNT", 2, *both), "ERR MAXCOUNT must be greater than or equal to COUNT")


@test
def lists_move_many_items():
    """LMOVEM and BLMOVEM, as redis.io describes them."""
    with Server(cores=2, partitions=4).client() as c, Server().client() as alone:
        for client in (c, alone):
            client("RPUSH", "a", 1, 2, 3, 4)
            equal(client("LMOVEM", "a", "b", "LEFT", "LEFT", "COUNT", 2, "OBO"), [b"2", b"1"])
            equal(client("LMOVEM", "a", "b", "LEFT", "LEFT", "EXACTLY", 5, "BULK"), None)
            equal(client("LMOVEM", "a", "b", "RIGHT", "LEFT", "COUNT", 9, "BULK"), [b"3", b"4"])
            equal(client("LRANGE", "b", 0, -1), [b"3", b"4", b"2", b"1"])
            equal(client("EXISTS", "a"), 0)
            equal(client("LMOVEM", "b", "b", "LEFT", "LEFT", "EXACTLY", 2, "OBO"), [b"4", b"3"])
            equal(client("LMOVEM", "b", "b", "RIGHT", "LEFT", "COUNT", 4, "OBO"), [b"4", b"3", b"2", b"1"])
            equal(client("LRANGE", "b", 0, -1), [b"4", b"3", b"2", b"1"])
            equal(client("LMOVEM", "b", "c", "RIGHT", "RIGHT", "EXACTLY", 2, "OBO"), [b"1", b"2"])
            equal(client("LMOVEM", "none", "c", "LEFT", "LEFT"), [])
            equal(client("LMOVEM", "b", "c", "LEFT", "RIGHT"), [b"4"])
            equal(client("BLMOVEM", "b", "c", "LEFT", "RIGHT", 0.01, "EXACTLY", 2, "BULK"), None)
            equal(client("BLMOVEM", "b", "c", "LEFT", "RIGHT", 0), [b"3"])
            client("SET", "text", "x")
            assert str(client.ask("LMOVEM", "c", "text", "LEFT", "LEFT")).startswith("WRONGTYPE")
            equal(client("LRANGE", "c", 0, -1), [b"1", b"2", b"4", b"3"])
            for words in (("COUNT", 1), ("COUNT", 1, "ALL"), ("EXACTLY", 0, "BULK"), ("SOME", 1, "OBO")):
                assert str(client.ask("LMOVEM", "c", "b", "LEFT", "LEFT", *words)).startswith("ERR "), words
    server = Server()
    with server.client() as c, server.client() as three, server.client() as one:
        three.send("BLMOVEM", "q", "done", "LEFT", "RIGHT", 0, "EXACTLY", 3, "BULK")
        wait_for("it waits", lambda: c.info("clients")["blocked_clients"] == "1")
        c("RPUSH", "q", 1, 2)
        # Two are too few for the first, but not for others.
        equal(one("BLPOP", "q", 0), [b"q", b"1"])
        c("RPUSH", "q", 3, 4)
        equal(three.read(), [b"2", b"3", b"4"])


@test
def unions_and_differences_are_counted():
    """SUNIONCARD and SDIFFCARD, as redis.io describes them."""
    with Server(cores=2, partitions=4).client() as c:
        c("SADD", "a", "a", "b", "c")
        c("SADD", "b", "c", "d", "e")
        equal(c("SUNIONCARD", 2, "a", "b"), 5)
        equal(c("SUNIONCARD", 3, "a", "b", "none", "LIMIT", 3), 3)
        equal(c("SUNIONCARD", 2, "a", "b", "APPROX"), 5)
        equal(c("SUNIONCARD", 2, "a", "b", "LIMIT", 4, "APPROX"), 4)
        equal(c("SDIFFCARD", 2, "a", "b"), 2)
        equal(c("SDIFFCARD", 2, "a", "b", "LIMIT", 1), 1)
        equal(c("SDIFFCARD", 2, "none", "b"), 0)
        many = [f"member-{i}" for i in range(20_000)]
        c("SADD", "many", *many)
        equal(c("SUNIONCARD", 2, "a", "many"), 20_003)
        assert abs(c("SUNIONCARD", 2, "a", "many", "APPROX") - 20_003) < 800
        for words in (("SUNIONCARD", 0, "a"), ("SDIFFCARD", 2, "a"), ("SDIFFCARD", 1, "a", "APPROX"), ("SUNIONCARD", 1, "a", "LIMIT", -1)):
            assert str(c.ask(*words)).startswith("ERR "), words


@test
def sorted_sets_count_where_members_are():
    """AGGREGATE COUNT, as redis.io describes it."""
    with Server().client() as c:
        c("ZADD", "a", 5, "x", 7, "y")
        c("ZADD", "b", 9, "x")
        c("SADD", "s", "x", "z")
        for form in (("ZUNION",), ("ZINTER",)):
            equal(c(*form, 3, "a", "b", "s", "AGGREGATE", "COUNT", "WITHSCORES")[-2:], [b"x", b"3"])
        equal(c("ZUNIONSTORE", "out", 3, "a", "b", "s", "WEIGHTS", 1, 10, 100, "AGGREGATE", "COUNT"), 3)
        equal(c("ZRANGE", "out", 0, -1, "WITHSCORES"), [b"y", b"1", b"z", b"100", b"x", b"111"])


@test
def a_request_adds_one_entry():
    """XADD … IDMP and IDMPAUTO, and XCFGSET, as redis.io describes them."""
    server = Server()
    with server.client() as c:
        add = lambda *words: c("XADD", "s", *words)  # noqa: E731
        first = add("IDMP", "p", "a", "*", "n", 1)
        equal(add("IDMP", "p", "a", "MAXLEN", 100, "*", "n", 2), first)
        assert add("IDMP", "q", "a", "*", "n", 1) != first
        auto = add("IDMPAUTO", "p", "*", "x", 1, "y", 2)
        equal(add("IDMPAUTO", "p", "*", "y", 2, "x", 1), auto)
        assert add("IDMPAUTO", "p", "*", "x", 2, "y", 1) != auto
        equal(c("XLEN", "s"), 4)
        replies = c.pipeline([("MULTI",), *[("XADD", "s", "IDMP", "p", name, "*", "n", 1) for name in "aba"], ("EXEC",)])[-1]
        equal(replies[0], first)
        equal((c("XLEN", "s"), len(set(replies))), (5, 2))
        numbers = mapped(c("XINFO", "STREAM", "s"))
        names = (b"idmp-duration", b"idmp-maxsize", b"pids-tracked", b"iids-tracked", b"iids-added", b"iids-duplicates")
        equal([numbers[name] for name in names], [100, 100, 2, 5, 5, 4])
        c("COPY", "s", "copy")
        server.kill()
        server.start()
    with server.client() as c:
        for stream in ("s", "copy"):
            equal(c("XADD", stream, "IDMP", "p", "a", "*", "n", 1), first)
        # Others are forgotten when there are too many, or when they are too old.
        equal(c("XCFGSET", "s", "IDMP-MAXSIZE", 3, "IDMP-DURATION", 100), "OK")
        ids = [c("XADD", "s", "IDMP", "p", i, "*", "n", i) for i in range(5)]
        equal([c("XADD", "s", "IDMP", "p", i, "*", "n", i) for i in (2, 3, 4)], ids[2:])
        assert c("XADD", "s", "IDMP", "p", 1, "*", "n", 1) != ids[1]
        equal(mapped(c("XINFO", "STREAM", "s"))[b"iids-tracked"], 3)
        equal(c("XCFGSET", "s", "IDMP-DURATION", 1), "OK")
        old = c("XADD", "s", "IDMP", "gone", 1, "*", "n", 1)
        wait_for("it is forgotten", lambda: c("XADD", "s", "IDMP", "gone", 1, "*", "n", 1) != old)
        time.sleep(1.1)
        for i in range(3):
            c("XADD", "s", "IDMP", "p", i, "*", "n", 1)
        equal(mapped(c("XINFO", "STREAM", "s"))[b"pids-tracked"], 1)
        equal(c("XADD", "none", "NOMKSTREAM", "IDMP", "p", 1, "*", "n", 1), None)
        # Ids that tell no time, since they are ahead of the clock.
        for first in (2**64 - 1, time.time_ns()):
            c("XADD", "ahead", f"{first}-1", "n", 1)
            equal(len({c("XADD", "ahead", "IDMP", "p", 1, "*", "n", 1) for _ in range(3)}), 1)
            c.pipeline(("XADD", "ahead", "MAXLEN", 1, "IDMP", f"p{i}", 1, "*", "n", 1) for i in range(11_000))
            assert mapped(c("XINFO", "STREAM", "ahead"))[b"iids-tracked"] <= 10_002
            c("DEL", "ahead")
        for words, text in (
            (("XADD", "s", "IDMP", "p", "*", "n", 1), "Invalid stream ID"),
            (("XADD", "s", "IDMP", "p", 1, "1-1", "n", 1), "only with auto-generated IDs"),
            (("XADD", "s", "IDMP", "p", 1, "IDMPAUTO", "p", "*", "n", 1), "specified multiple times"),
            (("XADD", "s", "IDMP", "", 1, "*", "n", 1), "non-empty producer ID"),
            (("XADD", "s", "IDMP", "p", "", "*", "n", 1), "non-empty idempotent ID"),
            (("XCFGSET", "s"), "At least one parameter"),
            (("XCFGSET", "s", "IDMP-DURATION"), "syntax error"),
            (("XCFGSET", "s", "IDMP-DURATION", 86401), "IDMP-DURATION must be between 1 and 86400"),
            (("XCFGSET", "none", "IDMP-MAXSIZE", 5), "no such key"),
        ):
            assert text in str(c.ask(*words)), words


@test
def keys_that_take_most():
    """HOTKEYS, as redis.io describes it."""
    with Server(cores=2, partitions=4).client() as c:
        equal(c("HOTKEYS", "GET"), None)
        equal(c("HOTKEYS", "START", "METRICS", 2, "CPU", "NET", "COUNT", 2), "OK")
        assert "already in progress" in c.error("HOTKEYS", "START", "METRICS", 1, "CPU")
        assert "stop tracking first" in c.error("HOTKEYS", "RESET")
        for i in range(300):
            c("SET", f"cold{i}", i)
            c("SET", "hot", "x" * 1000)
            c("EVAL", "return redis.call('GET', KEYS[1])", 1, "warm")
            c("MULTI")
            c("APPEND", "warm", "x" * 10)
            c("EXEC")
        equal(c("HOTKEYS", "STOP"), "OK")
        equal(c("HOTKEYS", "STOP"), None)
        found = mapped(c("HOTKEYS", "GET")[0])
        equal([found[name] for name in (b"tracking-active", b"sample-ratio", b"selected-slots")], [0, 1, [[0, 16383]]])
        equal(found[b"by-net-bytes"][::2], [b"warm", b"hot"])
        assert 300_000 <= found[b"by-net-bytes"][3] < 330_000, found
        assert b"hot" in found[b"by-cpu-time-us"][::2] or b"warm" in found[b"by-cpu-time-us"][::2], found
        assert found[b"total-net-bytes"] >= sum(found[b"by-net-bytes"][1::2]), found
        c("SET", "hot", "x" * 1000)
        equal(mapped(c("HOTKEYS", "GET")[0])[b"by-net-bytes"], found[b"by-net-bytes"])
        equal(c("HOTKEYS", "RESET"), "OK")
        equal(c("HOTKEYS", "GET"), None)
        slot = c("CLUSTER", "KEYSLOT", "hot")
        equal(c("HOTKEYS", "START", "METRICS", 1, "NET", "DURATION", 1, "SAMPLE", 5, "SLOTS", 2, slot, slot - 1), "OK")
        for _ in range(2000):
            c.send("SET", "hot", "x" * 1000)
            c.send("SET", "cold", "x" * 1000)
        c.read_n(4000)
        wait_for("its time is over", lambda: mapped(c("HOTKEYS", "GET")[0])[b"tracking-active"] == 0)
        found = mapped(c("HOTKEYS", "GET")[0])
        equal(found[b"selected-slots"], [[slot - 1, slot]])
        equal(found[b"by-net-bytes"][::2], [b"hot"])
        assert 0.7 < found[b"by-net-bytes"][1] / found[b"net-bytes-all-commands-selected-slots"] < 1.3, found
        equal(c("HOTKEYS", "RESET"), "OK")
        for words, text in (
            ((), "METRICS parameter is required"),
            (("METRICS", 0), "METRICS count"),
            (("METRICS", 2, "CPU"), "does not match number of metric types"),
            (("METRICS", 1, "CPU", "NET"), "syntax error"),
            (("METRICS", 2, "GPU", "NYET"), "no valid metrics"),
            (("METRICS", 2, "CPU", "CPU"), "METRICS CPU"),
            (("METRICS", 1, "CPU", "COUNT", 65), "COUNT must be between 1 and 64"),
            (("METRICS", 1, "CPU", "SAMPLE", 0), "SAMPLE ratio must be positive"),
            (("METRICS", 1, "CPU", "SLOTS", 2, 0), "not enough slot numbers"),
            (("METRICS", 1, "CPU", "SLOTS", 2, 0, 0), "duplicate slot number"),
            (("METRICS", 1, "CPU", "SLOTS", 1, 16384), "Invalid or out of range slot"),
        ):
            assert text in c.error("HOTKEYS", "START", *words), words


@test
def blessed_keys_are_never_evicted():
    """BLESS, as redis.io describes it."""
    server = Server(cores=2, partitions=4)
    with server.client() as c:
        names = [f"k{i}" for i in range(50)]
        for name in names:
            c("SET", name, 1)
            equal(c("BLESS", "SET", name, "NO-EVICT"), 1)
        equal(c("BLESS", "SET", "k0", "no-evict"), 0)
        equal(c("BLESS", "GET", "k0"), [b"NO-EVICT"])
        c("SET", "plain", 1)
        equal(c("BLESS", "GET", "plain"), [])
        # It belongs to the key, whatever its value is, and goes with it.
        c("SET", "k0", "other")
        c("DEL", "k1")
        c("RPUSH", "k1", "new")
        c("SADD", "s", 1)
        c("SUNIONSTORE", "k2", "s")
        c("RENAME", "k3", "renamed")
        c("RENAME", "plain", "k4")
        c("COPY", "k5", "copied")
        c("MOVE", "k6", 1)
        c("RESTORE", "k7", 0, c("DUMP", "k8"), "REPLACE")
        c("RESTORE", "restored", 0, c("DUMP", "k8"))
        equal(c("BLESS", "CLEAR", "k9", "NO-EVICT"), 1)
        equal(c("BLESS", "CLEAR", "k9", "NO-EVICT"), 0)
        wanted = sorted({*names, "renamed"} - {"k1", "k3", "k4", "k6", "k9"})

        def blessed(client, *options) -> list[str]:
            found, cursor = [], b"0"
            while True:
                cursor, page = client("BLESS", "SCAN", cursor, "NO-EVICT", *options)
                found += [name.decode() for name in page]
                if cursor == b"0":
                    return sorted(set(found))

        equal(blessed(c), wanted)
        equal(blessed(c, "COUNT", 3), wanted)
        equal(c("EVAL", "return #redis.call('BLESS', 'SCAN', 0, 'NO-EVICT', 'COUNT', 1000)[2]", 0), len(wanted))
        equal(c.info("memory")["blessed_keys"], str(len(wanted) + 1))
    server.kill()
    server.start()
    with server.client() as c:
        equal(blessed(c), wanted)
        c("SELECT", 1)
        equal(blessed(c), ["k6"])
        c("SELECT", 0)
        c("CONFIG", "SET", "maxmemory-policy", "allkeys-random")
        c("CONFIG", "SET", "maxmemory", int(c.info("memory")["used_memory"]) + 2_000_000)
        for i in range(3000):
            equal(c("SET", f"flood{i}", "x" * 2000), "OK")
        assert int(c.info("stats")["evicted_keys"]) > 500
        equal(blessed(c), wanted)
        equal(c("EXISTS", *wanted), len(wanted))
        c("LOCK", "lock", "me", 60_000)
        equal(c("BLESS", "GET", "lock"), [b"NO-EVICT"])
        for words, text in (
            (("SET", "none", "NO-EVICT"), "no such key"),
            (("GET", "none"), "no such key"),
            (("SET", "k0", "NONE"), "syntax error"),
            (("SET", "k0"), "wrong number"),
            (("SCAN", 0, "NONE"), "syntax error"),
            (("SCAN", "x", "NO-EVICT"), "invalid cursor"),
        ):
            assert text in c.error("BLESS", *words), words


@test
def blessed_keys_may_expire():
    """Those policies that look at keys with an expiry time pass them over."""
    with Server(cores=1).client() as c:
        c.pipeline(("SET", f"blessed{i}", 1, "EX", 1000 + i) for i in range(3000))
        c.pipeline(("BLESS", "SET", f"blessed{i}", "NO-EVICT") for i in range(3000))
        for policy in ("volatile-ttl", "volatile-lru", "volatile-lfu", "volatile-random"):
            c.pipeline(("SET", f"plain{i}", "x" * 1000, "EX", 9000) for i in range(100))
            c("CONFIG", "SET", "maxmemory-policy", policy)
            c("CONFIG", "SET", "maxmemory", int(c.info("memory")["used_memory"]) + 20_000)
            replies = [str(c.ask("SET", f"{policy}{i}", "x" * 1000)) for i in range(2000)]
            assert replies[0] == "OK" and replies[-1].startswith("OOM"), (policy, replies[0], replies[-1])
            equal(c("EXISTS", *(f"plain{i}" for i in range(100))), 0, policy)
            equal(c("EXISTS", *(f"blessed{i}" for i in range(3000))), 3000, policy)
            c("CONFIG", "SET", "maxmemory", 0)


@test
def hashes_are_made_of_fields_that_were_named_before():
    """HIMPORT, as redis.io describes it."""
    for server in (Server(), Server(cores=2, partitions=8)):
        with server.client() as c, server.client() as other:
            equal(c("HIMPORT", "PREPARE", "u", "name", "email", "age"), "OK")
            equal(c("HIMPORT", "PREPARE", "", "", "b"), "OK")
            for i in range(20):
                c("HSET", f"user:{i}", "old", 1)
                c("EXPIRE", f"user:{i}", 1000)
                equal(c("HIMPORT", "SET", f"user:{i}", "u", "alice", "a@example.com", i), "OK")
                equal(mapped(c("HGETALL", f"user:{i}")), {b"name": b"alice", b"email": b"a@example.com", b"age": b"%d" % i})
                equal(c("TTL", f"user:{i}"), -1)
            equal(c("HIMPORT", "SET", "empty", "", "x", "y"), "OK")
            equal(c("HGET", "empty", ""), b"x")
            c("SET", "text", "x")
            for words, error in (
                (("SET", "text", "u", 1, 2, 3), WRONG_TYPE),
                (("SET", "k", "u", 1, 2), "ERR value count does not match the fieldset"),
                (("SET", "k", "none", 1), "ERR no such fieldset"),
                (("SET", "k", "u"), "ERR wrong number of arguments for 'himport|set' command"),
                (("PREPARE", "twice", "a", "b", "a"), "ERR duplicate field name in the fieldset"),
                (("SET", "k", "twice", 1, 2, 3), "ERR no such fieldset"),
            ):
                equal(c.error("HIMPORT", *words), error)
            equal(other.error("HIMPORT", "SET", "k", "u", 1, 2, 3), "ERR no such fieldset")
            equal(c("EXISTS", "k"), 0)
            # Another definition takes the place of the first one, and goes with RESET.
            equal(c("HIMPORT", "PREPARE", "u", "a"), "OK")
            equal(c("HIMPORT", "SET", "user:1", "u", 1), "OK")
            equal(c("HGETALL", "user:1"), [b"a", b"1"])
            equal(c("HIMPORT", "DISCARD", "u"), 1)
            equal(c("HIMPORT", "DISCARD", "u"), 0)
            equal(c("HIMPORT", "DISCARDALL"), 1)
            equal(c("HIMPORT", "DISCARDALL"), 0)
            c("HIMPORT", "PREPARE", "u", "a")
            c("RESET")
            equal(c.error("HIMPORT", "SET", "k", "u", 1), "ERR no such fieldset")


@test
def a_transaction_may_name_fields_and_use_them():
    for server in (Server(), Server(cores=2, partitions=8)):
        with server.client() as c:
            c("HIMPORT", "PREPARE", "before", "x")
            c("MULTI")
            for words in (
                ("SET", "a", "before", 1), ("SET", "b", "u", 1, 2), ("PREPARE", "u", "a", "b"), ("SET", "b", "u", 1, 2),
                ("DISCARD", "before"), ("SET", "c", "before", 1), ("DISCARD", "before"),
            ):  # fmt: skip
                equal(c("HIMPORT", *words), "QUEUED")
            replies = c("EXEC")
            equal([str(reply) for reply in replies], ["OK", "ERR no such fieldset", "OK", "OK", "1", "ERR no such fieldset", "0"])
            equal([c("HGETALL", key) for key in "abc"], [[b"x", b"1"], [b"a", b"1", b"b", b"2"], []])
            equal(c("HIMPORT", "SET", "d", "u", 3, 4), "OK")
            equal(c("ONCE", "id", "HIMPORT", "SET", "e", "u", 3, 4), "OK")
            equal(c("HLEN", "e"), 2)
            assert "not allowed from script" in c.error("EVAL", "return redis.call('HIMPORT', 'SET', KEYS[1], 'u', 1, 2)", 1, "e")


main()
