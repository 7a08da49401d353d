#!/usr/bin/env python3
"""What a client can make grow beside the keys stays within the node's limits: the tracking table, replies of JSON and
searches, the build of an index, and transactions in memory."""

# also under: asan

from harness import SANITIZER, Client, ReplyError, Server, equal, long, main, test, wait_for
from nodes import cluster, spread_leaders
from resp import Push
from search_model import info

MB = 1 << 20


def used(c: Client) -> int:
    return int(c.info("memory")["used_memory"])


def tracked(c: Client, what: str) -> int:
    return int(c.info("stats")[f"tracking_total_{what}"])


def has_grown_less(server: Server, before_kb: int, megabytes: int) -> None:
    assert SANITIZER or server.peak_kb() - before_kb < megabytes << 10, f"from {before_kb} to {server.peak_kb()} kB"


def tracking_client(server: Server) -> Client:
    c = server.client(resp=3)
    c("CLIENT", "TRACKING", "ON")
    return c


@test
def clients_that_track_no_longer_leave_the_table():
    server = Server(partitions=1, cores=1)
    keys = [f"setting:{i}" for i in range(2000)]
    with server.client() as c, tracking_client(server) as staying:
        staying("MGET", *keys[:10])
        before = used(c)
        leaving = [tracking_client(server) for _ in range(30)]
        for reader in leaving:
            reader("MGET", *keys)
        wait_for("the table counts", lambda: used(c) > before + 2 * MB)
        leaving[0]("CLIENT", "TRACKING", "OFF")
        leaving[1]("RESET")
        for reader in leaving[2:]:
            reader.close()
        wait_for("only one reader is left", lambda: (tracked(c, "keys"), tracked(c, "items")) == (10, 10))
        wait_for("the memory is back", lambda: used(c) < before + MB)
        c("SET", keys[3], 1)
        equal(staying.read(), [b"invalidate", [keys[3].encode()]])


@test
def long_names_in_the_table_take_a_quarter_of_maxmemory():
    server = Server(partitions=1, cores=1, maxmemory="20mb")
    cached = set()
    with server.client() as c, tracking_client(server) as reader:

        def read_reply() -> None:
            while isinstance(reply := reader.read(), Push):
                cached.difference_update(reply[1])

        for i in range(300):
            names = [b"%d %d " % (i, k) + b"x" * 10_000 for k in range(10)]
            cached.update(names)
            reader.send("MGET", *names)
            read_reply()
        wait_for("keys are pushed out", lambda: tracked(c, "keys") <= 5 * MB // 10_000)
        reader.send("PING")
        read_reply()
        equal(len(cached), tracked(c, "keys"))
        assert len(cached) > 400
        equal(c("SET", "k", 1), "OK")


def under_names(count: int, field="@text") -> list:
    return [3 * count, *(word for i in range(count) for word in (field, "AS", f"name{i}"))]


@test
def replies_of_json_and_searches_end_at_the_limit_for_clients():
    for limit in ({"client_output_buffer_limit": "normal 4mb 0 0"}, {"maxmemory_clients": "4mb"}):
        server = Server(partitions=2, cores=1, **limit)
        with server.client() as c:
            c("JSON.SET", "text", "$", '"' + "x" * 1_000_000 + '"')
            c("JSON.SET", "array", "$", str([1] * 50_000))
            c(*"FT.CREATE i PREFIX 1 h: SCHEMA n NUMERIC".split())
            for i in range(50):
                c("HSET", f"h:{i}", "n", i, "text", "x" * (1_000_000 if i == 0 else 100_000))
            returned = under_names(100, "text")
            before_kb = server.peak_kb()
            for request in (
                ("JSON.MGET", *["text"] * 100, "."),
                ("JSON.GET", "array", "INDENT", " " * 2000),
                ("FT.SEARCH", "i", "@n:[0 0]", "RETURN", *returned),
                ("FT.SEARCH", "i", "*", "LIMIT", 0, 50),
                ("FT.AGGREGATE", "i", "@n:[0 0]", "LOAD", *under_names(100)),
                ("FT.AGGREGATE", "i", "*", "LOAD", *under_names(3)),
            ):
                assert "client-output-buffer-limit" in c.error(*request), request[:3]
            has_grown_less(server, before_kb, 60)
            equal(len(c("JSON.MGET", *["text"] * 3, ".")), 3)
            # Neither of these is one reply to a client.
            equal(c("EVAL", "return #redis.call('JSON.MGET', unpack(KEYS))", 7, *["text"] * 6, "."), 6)
            page, cursor = c("FT.AGGREGATE", "i", "*", "LOAD", *under_names(1), "WITHCURSOR", "COUNT", 10)
            equal((len(page), cursor != 0), (11, True))


@test
def a_client_that_is_never_evicted_gets_replies_above_maxmemory_clients():
    nodes = cluster(size=2, partitions=2, cores=1, maxmemory_clients="4mb")
    spread_leaders(nodes)
    for each in nodes:
        with each.client() as c:
            c("JSON.SET", "array", "$", str([1] * 5000))
            request = ("JSON.GET", "array", "INDENT", " " * 2000)
            transaction = [("MULTI",), request, ("EXISTS", "a", "b", "c"), ("EXEC",)]
            wait_for("all know the cluster's version", lambda c=c: int(c.info("raft")["cluster_version"]) >= 7)
            assert "would be longer" in c.error(*request)
            assert "would be longer" in str(c.pipeline(transaction)[-1][0])
            c("CLIENT", "NO-EVICT", "ON")
            assert len(c(*request)) > 8 * MB
            text, found = c.pipeline(transaction)[-1]
            equal((len(text) > 8 * MB, found), (True, 0))


def fill_for_index(c: Client) -> None:
    """Their index takes over 10 MB."""
    script = """local text = ''
        for word = 1, 100 do text = text .. ' w' .. word .. 'x' .. KEYS[1]:sub(3) end
        redis.call('HSET', KEYS[1], 't', text)"""
    c.pipeline(("EVAL", script, 1, f"d:{i}") for i in range(2000))


def count_indexed(c: Client) -> int | None:
    reply = c.ask("FT.SEARCH", "i", "*", "LIMIT", 0, 0)
    return None if isinstance(reply, ReplyError) else reply[0]


def begin_too_large_build(c: Client) -> int:
    """Returns maxmemory."""
    fill_for_index(c)
    limit = used(c) + 2 * MB
    c("CONFIG", "SET", "maxmemory", limit)
    c(*"FT.CREATE i PREFIX 1 d: SCHEMA t TEXT".split())
    wait_for("searches are refused", lambda: str(c.ask("FT.SEARCH", "i", "*")).startswith("OOM the index"))
    return limit


@test
def a_build_waits_for_memory():
    server = Server(partitions=2, cores=1, cluster_retry_timeout=200)
    with server.client() as c:
        limit = begin_too_large_build(c)
        wait_for("FT.INFO says so", lambda: info(c, "i").get("paused") == "maxmemory")
        wait_for("a script is refused", lambda: "OOM" in c.error("EVAL", "return redis.call('FT.SEARCH', 'i', '*')", 0))
        assert used(c) < limit + 2 * MB
        assert 1 <= server.log_text().count("waits, since memory is above maxmemory") <= 2
        c("FT.DROPINDEX", "i")
        wait_for("there is room again", lambda: c.ask("SET", "k", 1) == "OK")
        c(*"FT.CREATE i PREFIX 1 d: SCHEMA t TEXT".split())
        wait_for("it waits again", lambda: "paused" in info(c, "i"))
        c("CONFIG", "SET", "maxmemory", 0)
        wait_for("the build ends", lambda: count_indexed(c) == 2000)
        assert "paused" not in info(c, "i")
        c("CONFIG", "SET", "maxmemory", limit)
        equal(count_indexed(c), 2000)
    # It has served searches, and so it does after a start.
    equal(server.terminate(), 0)
    with server.start(maxmemory=limit).client() as c:
        wait_for("it is built again", lambda: count_indexed(c) == 2000)
        assert used(c) > limit


@long
@test
def a_build_waits_under_several_leaders():
    nodes = cluster(partitions=3, cores=1, rebalance="no", cluster_election_timeout=2000)
    spread_leaders(nodes)
    with nodes[0].client() as c:
        wait_for("all nodes know indexes", lambda: c.ask(*"FT.CREATE other PREFIX 1 o: SCHEMA t TAG".split()) == "OK")
        begin_too_large_build(c)
        wait_for("FT.INFO says so", lambda: "paused" in info(c, "i"))
        c("CONFIG", "SET", "maxmemory", 0)
        wait_for("the build ends", lambda: count_indexed(c) == 2000)


@test
def a_build_goes_on_while_keys_can_be_evicted():
    with Server(partitions=1, cores=1, maxmemory_policy="allkeys-lru").client() as c:
        fill_for_index(c)
        c("CONFIG", "SET", "maxmemory", used(c) + 2 * MB)
        c(*"FT.CREATE i PREFIX 1 d: SCHEMA t TEXT".split())
        wait_for("the keys that are left are indexed", lambda: count_indexed(c) == c("DBSIZE"))


def cache(**options) -> Server:
    server = Server(cores=1, maxmemory_policy="allkeys-lru", **options)
    with server.client() as c:
        c("FLUSHDB", "MEMORY")
    return server


def executed(c: Client, requests):
    return c.pipeline([("MULTI",), *requests, ("EXEC",)])[-1]


@test
def a_transaction_in_memory_ends_at_twice_maxmemory():
    for partitions in (1, 4):
        server = cache(partitions=partitions, maxmemory="20mb")
        with server.client() as c:
            c("CONFIG", "SET", "maxmemory-policy", "volatile-lru")  # or the source might be evicted meanwhile
            c("SET", "source", "x" * 1_000_000)
            before_kb = server.peak_kb()
            assert str(executed(c, [("COPY", "source", f"k{i}") for i in range(200)])).count("twice as much") == 1
            script = "for i = 1, 200 do redis.call('SETRANGE', '{a}' .. i, 1000000, 'x') end"
            assert "twice as much" in c.error("EVAL", script, 1, "{a}")
            has_grown_less(server, before_kb, 100)
            equal(c("KEYS", "*"), [b"source"])
            # Only what it keeps counts.
            equal(c("EVAL", "for i = 1, 100 do redis.call('SET', KEYS[1], ARGV[1]) end", 1, "k", "x" * 1_000_000), None)
            equal(executed(c, [("SETRANGE", f"k{i}", 1_000_000, "x") for i in range(15)]), [1_000_001] * 15)


@test
def values_in_memory_count_for_request_changes_limit():
    with cache(partitions=1, request_changes_limit="1mb").client() as c:
        assert "request-changes-limit" in str(executed(c, [("SET", f"k{i}", "x" * 100_000) for i in range(20)]))
        equal(c("DBSIZE"), 0)


@test
def a_queue_of_multi_ends_at_maxmemory():
    server = cache(partitions=1, maxmemory="10mb")
    with server.client() as c:
        c("MULTI")
        replies = [c.ask("SET", f"k{i}", "x" * 1_000_000) for i in range(20)]
        assert replies[0] == "QUEUED" and str(replies[-1]).startswith("OOM"), replies[-1]
        assert c.error("EXEC").startswith("EXECABORT")


if __name__ == "__main__":
    main()
