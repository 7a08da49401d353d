#!/usr/bin/env python3
"""Searches beside bulk loads, other searches, restarts and changes of leader."""

# load: heavy
# also under: asan tsan

import contextlib
import itertools
import json
import random
import socket
import time

from distributed_loads import KEYS, apart, transaction
from harness import SANITIZER, SLOWNESS, Client, ReplyError, Server, equal, long, main, sanitized, scaled, skip_part, test, wait_for, working
from nodes import cluster, lead_all, leader_of, node_id, others, paused, raft
from resp import Closed, encode
from search_model import calls, info

WORDS = [f"w{random.getrandbits(30):x}" for _ in range(20_000)]
TEXTS = [" ".join(random.choices(WORDS, k=100)) for _ in range(997)]
COUNT = ("FT.SEARCH", "i", "*", "LIMIT", 0, 0)


def fill(c: Client, count: int) -> None:
    for begin in range(0, count, 1000):
        c.pipeline([("HSET", f"d:{i}", "t", TEXTS[i % 997], "g", i) for i in range(begin, min(count, begin + 1000))])


def slow_search(terms: int, timeout_ms: int = 600_000) -> tuple:
    """It looks at each tag once for each term, and finds nothing."""
    return "FT.SEARCH", "i", "@g:{none" + "|*x*" * terms + "}", "TIMEOUT", timeout_ms


def with_tags(c: Client) -> Client:
    wait_for("the index is made", lambda: c.ask(*"FT.CREATE i PREFIX 1 d: SCHEMA g TAG".split()) == "OK")
    c.pipeline([("HSET", f"d:{i}", "g", i) for i in range(20_000)])
    wait_for("it is built", lambda: c.ask(*COUNT) == [20_000])
    return c


def create_costly_indexes(c: Client) -> None:
    """Six on all hashes, of which "i" is the last."""
    for name in "abcdei":
        c(*f"FT.CREATE {name} SCHEMA t TEXT".split())


# ---- Bulk loads


def load_beside_searches(servers: list[Server], write, kind="HASH") -> None:
    """`write` sends one batch. No search may fail beside that."""
    c, numbers = servers[-1].client(), itertools.count()
    c("CONFIG", "SET", "query-timeout", int(c.config("query-timeout")) * SLOWNESS)
    c("FT.CREATE", "i", "ON", kind, "SCHEMA", "t" if kind == "HASH" else "$.t", "AS", "t", "TEXT")

    def batch(client: Client) -> None:
        write(client, [(f"d:{next(numbers) % 20_000}", random.choice(TEXTS)) for _ in range(500)])

    with working(*(lambda client=each.client(timeout=120): batch(client) for each in (servers * 4)[:4])):
        while next(numbers) < scaled(40_000):
            equal(c("FT.SEARCH", "i", "absent"), [0])
            c("FT.SEARCH", "i", "w1*", "LIMIT", 0, 0)  # one that pins the index for a while
            assert float(info(c, "i")["percent_indexed"]) == 1


def sent(client: Client, requests: list[tuple]) -> None:
    equal([reply for reply in client.pipeline(requests) if isinstance(reply, ReplyError)], [])


def by_pipeline(client: Client, pairs: list) -> None:
    sent(client, [("HSET", key, "t", text) for key, text in pairs])


def by_transaction(client: Client, pairs: list) -> None:
    equal(len(transaction(client, *(("HSET", key, "t", text) for key, text in pairs))), len(pairs))


@test(120)
def searches_work_beside_pipelines_and_transactions():
    load_beside_searches([Server(partitions=1)], by_pipeline)
    load_beside_searches([Server(partitions=4, cores=2)], by_transaction)


@long
@test(300)
def searches_work_beside_documents_and_in_a_cluster():
    def as_documents(client: Client, pairs: list) -> None:
        sent(client, [("JSON.SET", key, "$", json.dumps({"t": text})) for key, text in pairs])

    load_beside_searches([Server(partitions=4, cores=2)], as_documents, "JSON")
    load_beside_searches(apart(), by_pipeline)
    load_beside_searches(apart(), by_transaction)


@test(120)
def only_writes_of_covered_keys_wait_for_the_index():
    """One script leaves the indexes far behind. They have no prefix, so the other keys differ only in their types."""
    server = Server(partitions=1, cores=1)
    c = server.client(timeout=120)
    create_costly_indexes(c)
    script = "for i = 1, ARGV[1] do redis.call('HSET', ARGV[2] .. i, 't', ARGV[3]) end"
    c("EVAL", script, 0, scaled(6000), "d:", " ".join(WORDS[:2000]))
    writes = [("HSET", "new", "t", "x"), ("DEL", "d:1"), ("COPY", "d:2", "copy"), ("EVAL", script, 0, 1, "script:", "x")]
    writers = [server.client(timeout=120) for _ in writes]
    for writer, request in zip(writers, writes, strict=True):
        writer.send(*request)
    # Together their requests are more than a core holds for its clients.
    loaders = [server.client(timeout=120) for _ in range(3)]
    for number, loader in enumerate(loaders):
        loader.send("HSET", f"large:{number}", "rest", "x" * 4_000_000)
    for _ in range(3):
        assert c("LOCK", "lock", "me", 60_000) and c("INCR", "count") and c("EVAL", "return redis.call('SET', KEYS[1], 1)", 1, "string")
    equal([writer.has_reply() for writer in writers + loaders], [False] * 7)
    assert c(*COUNT)[0] >= scaled(6000) - 1  # however long that takes
    equal([writer.read() for writer in writers + loaders], [1, 1, 1, None, 1, 1, 1])
    equal(c(*COUNT), [scaled(6000) + 5])


def others_beside_a_load(entry: Server, leaders: list[Server]) -> None:
    """Deep pipelines keep the indexes outrun, and all ways to them full. The load doesn't end before the others have been served."""
    c, keys = entry.client(timeout=60), [f"small:{{{key}}}" for key in KEYS]
    create_costly_indexes(c)
    loaders, numbers = [entry.client(timeout=120) for _ in range(12)], itertools.count()

    def keep_full(loader: Client) -> None:
        loader.send_raw(b"".join(encode("HSET", f"d:{i}", "t", f"{text} {next(numbers)}") for i, text in enumerate(TEXTS)))
        loader.read_n(len(TEXTS))

    with working(*(lambda one=one: keep_full(one) for one in loaders)):
        wait_for("the load has begun", lambda: sum(calls(each.client(), "hset") for each in leaders) > 1000, timeout=60)
        for number in range(5):
            assert c("LOCK", f"lock:{number}", "me", 60_000)
            equal(transaction(c, *(("HINCRBY", key, "n", 1) for key in keys)), [number + 1] * len(keys))


@long
@test(300)
def locks_and_transactions_over_several_partitions_pass_a_bulk_load():
    others_beside_a_load(alone := Server(partitions=4, cores=2), [alone])
    nodes = cluster(partitions=1, cores=1, rebalance="no")
    others_beside_a_load(nodes[1], nodes[:1])
    nodes = apart()
    others_beside_a_load(nodes[1], nodes)


@test(120)
def a_search_waits_for_what_was_written_under_a_pin():
    server = Server(partitions=1, cores=1)
    c = server.client(timeout=120)
    c(*"FT.CREATE i PREFIX 1 d: SCHEMA g TAG t TEXT".split())
    fill(c, 1000)
    slow, uses = server.client(), info(c, "i")["number_of_uses"]
    slow.send(*slow_search(60_000))
    wait_for("it has begun", lambda: info(c, "i")["number_of_uses"] > uses)
    c("EVAL", "for i = 1, ARGV[1] do redis.call('HSET', 'd:new' .. i, 't', ARGV[2]) end", 0, scaled(3000), " ".join(WORDS[:2000]))
    c("CONFIG", "SET", "cluster-retry-timeout", 200)
    equal(c(*COUNT), [1000 + scaled(3000)])


@test(120)
def and_so_do_writers_while_it_waits():
    server = Server(partitions=1, cores=1, cluster_retry_timeout=600_000)
    c, searcher, writer, slow = (server.client(timeout=120) for _ in range(4))
    c(*"FT.CREATE i PREFIX 1 d: SCHEMA g TAG t TEXT".split())
    fill(c, 1000)
    own, uses, waits = slow("CLIENT", "ID"), info(c, "i")["number_of_uses"], []
    slow.send(*slow_search(60_000))
    wait_for("it has begun", lambda: info(c, "i")["number_of_uses"] > uses)
    c("EVAL", "for i = 1, ARGV[1] do redis.call('HSET', 'd:new' .. i, 't', ARGV[2]) end", 0, scaled(12_000), " ".join(WORDS[:2000]))
    searcher.send(*COUNT)

    def write() -> None:
        sent_at = time.monotonic()
        writer("HSET", "d:0", "t", "x")
        waits.append(time.monotonic() - sent_at)

    with working(write):
        wait_for("a write passes the pin", lambda: waits)
        c("CLIENT", "KILL", "ID", own)
        began = time.monotonic()
        equal(searcher.read(), [1000 + scaled(12_000)])
        took = time.monotonic() - began
    held = [each for each in waits if each > 0.2]
    assert sum(held) > took / 4, (held, took)
    assert len(held) > 1 or took < 2, f"it waited for the whole backlog: {held}"


@test(120)
def writers_get_their_turns_beside_two_awaited_indexes():
    server = Server(partitions=1, cores=1, cluster_retry_timeout=600_000)
    c, writer, pins, waits = server.client(timeout=120), server.client(timeout=120), [], []
    for name in "ij":
        c(*f"FT.CREATE {name} PREFIX 1 d: SCHEMA g TAG t TEXT".split())
    fill(c, 1000)
    for name in "ij":
        slow, uses = server.client(), info(c, name)["number_of_uses"]
        pins.append((slow, slow("CLIENT", "ID")))
        slow.send("FT.SEARCH", name, *slow_search(60_000)[2:])
        wait_for("it has begun", lambda name=name, uses=uses: info(c, name)["number_of_uses"] > uses)
    c("EVAL", "for i = 1, ARGV[1] do redis.call('HSET', 'd:new' .. i, 't', ARGV[2]) end", 0, scaled(8000), " ".join(WORDS[:2000]))
    for _, own in pins:
        c.ask("CLIENT", "KILL", "ID", own)
    searchers = [server.client(timeout=120) for _ in "ij"]
    searchers[0].send(*COUNT)
    # This offset is the test's input, half a round. With turns of their own, one index or the other would always hold the writer.
    time.sleep(0.375)
    searchers[1].send("FT.SEARCH", "j", *COUNT[2:])

    def write() -> None:
        sent_at = time.monotonic()
        writer("HSET", "d:0", "t", "x")
        waits.append(time.monotonic() - sent_at)

    with working(write):
        equal([each.read() for each in searchers], [[1000 + scaled(8000)]] * 2)
    assert max(waits) < max(2 * SLOWNESS, sum(waits) / 2), (max(waits), sum(waits))


@test
def a_counter_beside_a_long_text_costs_little():
    server = Server(partitions=1, cores=1)
    c, text = server.client(), " ".join(random.choices(WORDS, k=100_000))
    c(*"FT.CREATE i SCHEMA t TEXT".split())

    def cost(request) -> float:
        before = server.cpu_seconds()
        for number in range(scaled(50)):
            c.pipeline([request(number), COUNT])
        return server.cpu_seconds() - before

    assert cost(lambda number: ("HSET", "k", "t", f"{text} {number}")) > 10 * cost(lambda _: ("HINCRBY", "k", "views", 1))
    c("HSET", "k", "t", " ".join(map(str, range(50_001))))
    equal(info(c, "i")["hash_indexing_failures"], 1)


# ---- Searches together


@test
def short_searches_pass_long_ones_and_the_oldest_finishes():
    server = Server(partitions=1, cores=1)
    c = with_tags(server.client())
    oldest, endless = server.client(timeout=60), [server.client() for _ in range(70)]
    oldest.send(*slow_search(scaled(1000)))
    wait_for("it has begun", lambda: info(c, "i")["number_of_uses"] >= 2)
    for each in endless:
        each.send(*slow_search(10_000))
    equal(oldest.read(), [0])
    if SANITIZER:
        skip_part("a short search behind more than run at a time", "none is short under a sanitizer")
    else:
        # It has a few milliseconds by the clock, which a busy machine may take away.
        wait_for("a short one passes more than run at a time", lambda: c.ask(*slow_search(1, timeout_ms=500)) == [0])
    # Its query is read without a break, which must not take half of that time.
    error = c.error(*slow_search(scaled(10_000), timeout_ms=200))
    assert error.startswith("TRYAGAIN Timeout limit was reached after 200 ms, of which this search has run for"), error
    assert sum(each.has_reply() for each in endless) < 5


@test(180)
def searches_of_clients_that_may_have_left_get_little_time():
    server = Server(partitions=1, cores=1)
    c = with_tags(server.client())

    def passes_them() -> bool:
        """False: a busy machine has let the 5 s go by after which such connections are closed."""
        closed, uses = [server.client() for _ in range(70)], info(c, "i")["number_of_uses"]
        for each in closed:
            each.send(*slow_search(10_000))
            each.socket.shutdown(socket.SHUT_WR)
        wait_for("they have begun", lambda: info(c, "i")["number_of_uses"] >= uses + len(closed))
        equal(c(*slow_search(scaled(100))), [0])  # they take none of the places, and little time
        is_waiting = not closed[0].has_reply()
        if not is_waiting:
            equal(closed[0].wait_closed(), [])
        c("CLIENT", "KILL", "TYPE", "normal")
        return is_waiting

    wait_for("a search passes those that still wait", passes_them, timeout=30)

    def is_answered() -> bool:
        with server.client() as half_closed, contextlib.suppress(Closed):  # a busy machine may take its 5 s away
            half_closed.send(*slow_search(scaled(100)))
            half_closed.socket.shutdown(socket.SHUT_WR)
            equal(half_closed.read(), [0])
            return True
        return False

    endless = server.client()
    endless.send(*slow_search(60_000))
    wait_for("one gets its reply beside an endless search", is_answered)
    assert not endless.has_reply()
    c("CLIENT", "KILL", "TYPE", "normal")


@sanitized
@long
@test(120)
def a_search_ends_when_the_client_of_another_node_has_left():
    for make, parts in ((lambda: cluster(partitions=1), 1), (lambda: cluster(partitions=4, cores=2, rebalance="no"), 1), (apart, 4)):
        nodes = make()
        if parts == 1:
            lead_all(nodes[0], int(nodes[0].client().config("partitions")))
        admin = with_tags(nodes[1].client())

        def ended(nodes=nodes) -> int:
            return sum(calls(each.client(), "ft.search") for each in nodes)

        for is_killed in (True, False):
            slow, before, uses = nodes[1].client(), ended(), info(admin, "i")["number_of_uses"]
            own = slow("CLIENT", "ID")
            slow.send("FT.SEARCH", "i", "@g:{none" + "|*x*" * scaled(60_000) + "}", "SORTBY", "g", "TIMEOUT", 2**31 - 1)
            wait_for("it has begun", lambda admin=admin, uses=uses: info(admin, "i")["number_of_uses"] > uses)
            admin("CLIENT", "KILL", "ID", own) if is_killed else slow.close()
            wait_for("it has ended", lambda before=before, parts=parts, ended=ended: ended() == before + parts, timeout=10)
        for each in nodes:
            each.kill()


# ---- Builds


@test
def many_indexes_share_one_walk():
    server = Server(partitions=1, cores=1, cluster_retry_timeout=60_000)
    c = server.client()
    for part in range(scaled(20)):
        c("EVAL", "for i = 1, 5000 do redis.call('SET', ARGV[1] .. ':' .. i, 'v') end", 0, part)

    def cost_of_start(first: int, count: int) -> float:
        with server.client() as c:
            c.pipeline([("HSET", f"t{n}:1", "a", "x") for n in range(first, count)])
            c.pipeline([f"FT.CREATE i{n} PREFIX 1 t{n}: SCHEMA a TAG".split() for n in range(first, count)])
            searches = [("FT.SEARCH", f"i{n}", "*", "LIMIT", 0, 0) for n in range(count)]
            equal(c.pipeline(searches), [[1]] * count)  # each has joined the walk somewhere else
            c("DEBUG", "RELOAD")
        equal(server.restart().client().pipeline(searches), [[1]] * count)
        return server.cpu_seconds()

    assert 3 * cost_of_start(0, 1) + 0.3 > cost_of_start(1, 200)


def slowly_built(**options) -> list[Server]:
    """Its indexes take much longer to build than a search may wait."""
    nodes = cluster(partitions=1, cores=1, **options)
    c = nodes[0].client(timeout=120)
    c("EVAL", "for i = 1, ARGV[1] do redis.call('HSET', 'd:' .. i, 't', ARGV[2]) end", 0, scaled(1000), " ".join(WORDS[:2000]))
    create_costly_indexes(c)
    wait_for("they are built", lambda: all(c.ask("FT.SEARCH", name, "none") == [0] for name in "abcdei"), timeout=60)
    return nodes


def is_ready(server: Server) -> bool:
    with server.client() as c:
        return c.ask("CLUSTER", "READY") == "OK"


def await_permission_to_stop(server: Server) -> None:
    with server.client() as c:
        wait_for("it may stop", lambda: c.ask("CLUSTER", "MAYSTOP") == "OK", timeout=60)


def slowed(server: Server):
    """Meanwhile it runs a fifth of the time, which is enough to answer its leader."""

    def stutter() -> None:
        with paused(server):
            time.sleep(0.08)
        time.sleep(0.02)

    return working(stutter)


def refusals_by_builds(c: Client, refusals: list):
    def search() -> None:
        reply = c.ask(*COUNT)
        refusals.extend([reply] if "index" in str(reply) else [])
        time.sleep(0.005)

    return search


@test(180)
def a_rolling_restart_fails_no_search():
    nodes, refusals = slowly_built(), []
    nodes[0].client()("CONFIG", "SET", "cluster-retry-timeout", 300)
    for each in [*nodes, nodes[0]]:
        with working(refusals_by_builds(others(nodes, each)[0].client(timeout=60), refusals)):
            await_permission_to_stop(each)
            each.restart()
            wait_for("it is ready", lambda each=each: is_ready(each), timeout=60)
            wait_for("it leads", lambda each=each: each.client().ask("CLUSTER", "TRANSFER", 0, node_id(each)) and raft(each)["role"] == "leader")
            equal(each.client()(*COUNT), [scaled(1000)])
    equal(refusals, [])


@test(180)
def a_leader_may_not_stop_while_its_successor_builds():
    nodes = slowly_built(own=iter([{"zone": "a"}, {"zone": "b"}, {"zone": "c"}]).__next__, rebalance="no")
    leader, successor, third = nodes
    lead_all(leader, 1)
    c, refusals = leader.client(), []
    c("CONFIG", "SET", "no-leader-zones", "c", "cluster-retry-timeout", 300)
    refusal = f"TRYAGAIN node {node_id(successor)} would lead partition 0, and is still building its search indexes"
    successor.restart()
    with slowed(successor):
        wait_for("it is refused", lambda: str(c.ask("CLUSTER", "MAYSTOP")) == refusal)
        await_permission_to_stop(third)
        c(*"FT.CREATE j SCHEMA t TEXT".split())  # a build of its own is no reason to go
        assert c.ask("CLUSTER", "MAYSTOP") != "OK"
    await_permission_to_stop(leader)
    with working(refusals_by_builds(third.client(timeout=60), refusals)):
        leader.terminate()
        equal(successor.client()(*COUNT), [scaled(1000)])
    equal(refusals, [])


@test(180)
def planned_changes_of_leader_avoid_a_node_that_builds():
    nodes = slowly_built(rebalance="no")
    leader = leader_of(nodes)
    for building, built in itertools.permutations(others(nodes, leader)):
        lead_all(leader, 1)
        wait_for("the other one is ready", lambda built=built: is_ready(built), timeout=60)
        building.restart()
        error = wait_for("it is refused", lambda to=node_id(building): (reply := str(leader.client().ask("CLUSTER", "TRANSFER", 0, to))) and "answer" not in reply and reply)
        assert error.startswith("TRYAGAIN") and "building its search indexes" in error, error
        leader.terminate()
        assert leader_of(nodes) is built or is_ready(building)
        leader.start()


@test(180)
def a_new_index_is_no_reason_to_hand_over_to_a_node_that_builds():
    nodes = slowly_built(own=iter([{"zone": "a"}, {"zone": "b"}, {"zone": "c"}]).__next__, rebalance="no")
    leader, successor, third = nodes
    lead_all(leader, 1)
    c, refusals = leader.client(timeout=60), []
    c("CONFIG", "SET", "cluster-retry-timeout", 300)
    successor.restart()
    with slowed(successor), working(refusals_by_builds(third.client(timeout=60), refusals)):
        c("CONFIG", "SET", "no-leader-zones", "a c")
        for name in "xyz":
            wait_for("the index is made", lambda name=name: c.ask(*f"FT.CREATE {name} SCHEMA t TEXT".split()) == "OK")
            wait_for("it is built", lambda name=name: c.ask("FT.SEARCH", name, "none") == [0], timeout=120)
    equal(refusals, [])
    wait_for("it leads when it has built them", lambda: raft(successor)["role"] == "leader", timeout=120)


@test(120)
def followers_load_and_index_cold_keys_while_these_change():
    nodes = cluster(partitions=1, cores=1, rebalance="no", resident_memory=1, flush_interval_ms=20)
    c, values = nodes[0].client(), dict.fromkeys(range(scaled(3000)), 0)
    c.pipeline([("HSET", f"d:{i}", "n", 0, "rest", "x" * 500) for i in values])

    def cold_keys(server: Server) -> int:
        return int(server.client().info("memory")["cold_keys"])

    wait_for("they leave memory", lambda: all(cold_keys(each) > len(values) * 0.9 for each in nodes))
    writer = nodes[0].client()

    def change() -> None:
        keys = random.sample(range(len(values)), 20) + [0]
        for key, value in zip(keys, writer.pipeline([("HINCRBY", f"d:{key}", "n", 1) for key in keys]), strict=True):
            values[key] = value

    with working(change):
        c(*"FT.CREATE i PREFIX 1 d: SCHEMA n NUMERIC".split())
        wait_for("followers have loaded nearly all", lambda: all(cold_keys(each) < len(values) / 10 for each in nodes), timeout=60)
    wait_for("and then the rest", lambda: not any(map(cold_keys, nodes)))
    for each in nodes[1:]:
        lead_all(each, 1)
        reply = each.client()("FT.SEARCH", "i", "@n>=0", "RETURN", 1, "n", "LIMIT", 0, len(values))
        equal({int(key[2:]): int(fields[1]) for key, fields in zip(reply[1::2], reply[2::2], strict=True)}, values)


if __name__ == "__main__":
    main()
