#!/usr/bin/env python3
"""Partitions are split, merged and moved while everything else goes on."""

# long tests: faults
# also under: asan tsan

import random
import time

from backups import ARCHIVE, archived, moment, recovered, restore, run, take
from distributed_loads import wait_blocked
from harness import SLOWNESS, Server, equal, long, main, sanitized, scaled, temp_dir, test, wait_for, working
from nodes import cluster, lead_all, leader_of, members, node, node_id, others, spread_leaders
from placed import placed, places
from redis_servers import Redis, content, fill
from resp import Client, Push, ReplyError
from running_scripts import ENDLESS, begin_script
from shapes import busy_work, open_changes, ready, reshape, settled, shape
from slots import key_of

HOUR = 3_600_000
A, B, C, D = (key_of(i, 4) for i in range(4))
WHOLE = [(0, 0, 16383)]


def both_kinds(**options):
    """A node that is alone, and a follower of a cluster."""
    options.setdefault("cores", 3)
    yield Server(partitions=1, **options)
    nodes = ready(cluster(partitions=1, **options))
    yield others(nodes, leader_of(nodes))[0]


def blocks(server: Server, *request) -> Client:
    with server.client() as c:
        before = int(c.info("clients")["blocked_clients"])
        waiter = server.client()
        waiter.send(*request)
        wait_for("it waits", lambda: int(c.info("clients")["blocked_clients"]) > before)
    return waiter


@test
def every_type_stays_through_splits_merges_and_restarts():
    server = Server(partitions=1, cores=4)
    with server.client() as c:
        fill(c)
        expected = content(c)
        equal(c("CLUSTER", "SPLIT", 0), 2)
        equal(c("CLUSTER", "SPLIT", 2, 9000), 3)
        equal(shape(server), [(0, 0, 8191), (2, 8192, 8999), (3, 9000, 16383)])
        equal([row["core"] for row in places(server)], [0, 1, 2])
        equal(sum(row["keys"] for row in places(server)), sum(int(line.split(",")[0][5:]) for line in c.info("keyspace").values()))
        equal(content(c), expected)
        equal(c("CLUSTER", "MOVE", 2), "OK")
        equal([row["core"] for row in places(server)], [0, 3, 2])
        equal(c("CLUSTER", "MERGE", 0), "OK")
    server.kill()
    with server.start().client() as c:
        equal(shape(server), [(0, 0, 8999), (3, 9000, 16383)])
        equal(content(c), expected)
        equal(c("CLUSTER", "MERGE", 0), "OK")
        equal((shape(server), content(c)), (WHOLE, expected))
    settled(server)
    with server.restart().client() as c:
        equal(content(c), expected)


@test
def what_cant_be_done_changes_nothing():
    server = Server(partitions=4)
    before = shape(server)
    with server.client() as c:
        for request, words in [
            (("SPLIT", 4), "there is no partition 4"),
            (("SPLIT", "x"), "Invalid partition number"),
            (("SPLIT", 1, 4096), "has to begin at a slot from 4097 to 8191"),
            (("SPLIT", 1, 16384), "out of range slot"),
            (("SPLIT", 1, 5000, 1), "syntax"),
            (("MERGE", 3), "there is none behind it"),
            (("MOVE", 0), "stays on core 0"),
            (("MOVE", 1, "a"), "syntax"),
            (("MOVE", 1, "a", "b"), "Invalid node id"),
            (("SETSHAPE", ""), "unknown subcommand"),
            (("SETMOVE", 0, "1" * 16, "2" * 16, 1000), "unknown subcommand"),
            (("END", 0, "DECLINE", 9), "unknown subcommand"),
        ]:
            error = c.error("CLUSTER", *request)
            assert words in error, (request, error)
        equal(shape(server), before)
        equal(c("CLUSTER", "SPLIT", 1, 8191), 5)
        assert "only one slot" in c.error("CLUSTER", "SPLIT", 5)


@test
def waiting_clients_go_on_waiting():
    for server in both_kinds():
        with server.client() as c:
            token = c("LOCK", B, "me", HOUR)
            both, one, stream = (blocks(server, *request) for request in [("BLPOP", A, D, 0), ("BLPOP", C, 0), ("XREAD", "BLOCK", 0, "STREAMS", "s", "$")])
            in_turn = []
            for i in range(3):
                in_turn.append(blocks(server, "LOCK", B, f"next {i}", HOUR, "WAIT", HOUR))
                time.sleep(0.2)  # a new line is ordered by how long each has waited, which nodes tell each other
            brief = blocks(server, "BLPOP", f"{{{A}}}x", f"{{{D}}}x", 0.7)
            ended = server.client()
            ended_id = ended("CLIENT", "ID")
            ended.send("BLPOP", f"{{{A}}}y", f"{{{D}}}y", 0)
            equal(c("CLUSTER", "SPLIT", 0), 2)
            equal(c("LOCK", B, "me", HOUR), token)
            equal(c("RPUSH", D, "x", "y"), 2)
            equal(both.read(), [D.encode(), b"x"])
            equal(brief.read(), None)
            wait_for("it is found", lambda c=c, ended_id=ended_id: c("CLIENT", "UNBLOCK", ended_id) == 1)
            equal(ended.read(), None)
            both = blocks(server, "BLPOP", A, f"{{{D}}}z", 0)
            equal(c("CLUSTER", "MERGE", 0), "OK")
            equal(c.pipeline([("RPUSH", A, 1), ("RPUSH", C, 2), ("XADD", "s", "1-1", "f", "v")]), [1, 1, b"1-1"])
            equal((both.read()[1], one.read()[1], stream.read()[0][1][0][0]), (b"1", b"2", b"1-1"))
            equal(c("LRANGE", D, 0, -1), [b"y"])
            for owner, waiter in zip(["me", "next 0", "next 1"], in_turn):
                c("UNLOCK", B, owner)
                assert waiter.read() > token


@test
def also_at_a_follower_with_once_and_when_the_leader_is_lost_then():
    nodes = ready(cluster(partitions=1))
    follower = others(nodes, leader_of(nodes))[0]
    with follower.client() as c:
        c("LOCK", B, "me", HOUR)
        requests = [("BLPOP", f"{{{A}}}x", 0), ("ONCE", "id", "BLPOP", A, D, 0), ("LOCKM", 2, B, C, "next", HOUR, "WAIT", HOUR)]
        one, once, locks = (blocks(follower, *request) for request in requests)
        c("CLUSTER", "SPLIT", 0)
        c("RPUSH", D, "x")
        equal(once.read(), [D.encode(), b"x"])
        settled(*nodes)
        leader_of(nodes).kill()
        wait_for("another one leads", lambda: c.ask("SET", "k", 1) == "OK")
        c.pipeline([("RPUSH", f"{{{A}}}x", "y"), ("UNLOCK", B, "me")])
        equal((one.read()[1], len(locks.read())), (b"y", 4))


@test
def wait_is_answered_by_a_partition_that_was_just_sealed():
    nodes = ready(cluster(partitions=2, cores=3))

    def writer(c: Client):
        return lambda: equal([type(reply) for reply in c.pipeline([("INCR", D), ("WAIT", 2, 1000)])], [int, int])

    with nodes[0].client() as c, working(*(writer(nodes[i % 3].client()) for i in range(8))):
        for _ in range(8):
            equal(c("CLUSTER", "MOVE", 1), "OK")


@test
def a_redis_is_followed_when_the_first_group_is_long_gone():
    server, redis = Server(partitions=1), Redis()
    redis.client()("SET", "k", "theirs")
    with server.client() as c:
        equal((c("CLUSTER", "SPLIT", 0), c("CLUSTER", "MERGE", 0), c("REPLICAOF", "127.0.0.1", redis.port)), (2, "OK", "OK"))
        wait_for("it has the key", lambda: c.ask("GET", "k") == b"theirs")
        equal((c("REPLICAOF", "NO", "ONE"), c("SET", "k", "ours")), ("OK", "OK"))


@test
def a_history_takes_keys_in_while_partitions_change():
    server = Server(partitions=1)
    with server.client(resp=3) as c, server.client(resp=3) as other:
        for first in range(0, 20_000, 1000):
            c("MSET", *(part for i in range(first, first + 1000) for part in (f"h:{i}", i)))
        draw = random.Random(1)
        with working(lambda: reshape(other, draw)):
            equal(c("HISTORY", "KEEP", "h:", HOUR), "OK")
        equal(int(c.info("holdfast")["history_keys"]), 20_000)


@long
@test(200)
def a_wait_may_outlast_all_that_stays_of_the_parent():
    server = Server(partitions=4, cores=4)
    with server.client() as c:
        waiter = blocks(server, "BLMOVE", A, D, "LEFT", "LEFT", 0)
        c("CLUSTER", "SPLIT", 3)
        settled(server)
        time.sleep(63)
        c("RPUSH", A, "x")
        equal((waiter.read(), c("LRANGE", D, 0, -1)), (b"x", [b"x"]))


@long
@test
def many_distributed_waits_outlast_one_change_after_another():
    nodes = ready(cluster(partitions=2, cores=2, rebalance="no"))
    spread_leaders(nodes)
    waiters = [blocks(server, "BLPOP", A, D, 0) for server in nodes for _ in range(scaled(200))]
    with nodes[0].client(timeout=60) as c:
        for _ in range(20):
            for change in (("SPLIT", 0, 100), ("MERGE", 0)):
                wait_for(f"{change} is done", lambda change=change: not isinstance(c.ask("CLUSTER", *change), ReplyError))
                time.sleep(0.1)  # only some of them are back in line by then
        wait_for("there is something for each", lambda: isinstance(c.ask("RPUSH", D, *["x"] * len(waiters)), int))
    equal([waiter.read() for waiter in waiters], [[D.encode(), b"x"]] * len(waiters))


@test
def receipts_watches_sessions_and_leases_go_along():
    for server in both_kinds():
        with server.client() as c, server.client() as untouched, server.client() as touched:
            equal(c("ONCE", "id", "INCR", C), 1)
            c("SESSION", "OPEN", A, HOUR)
            token = c("LOCK", f"{{{D}}}lock", "me", "SESSION", A)
            c("SET", f"{{{C}}}own", 1, "SESSION", A)
            c("LOCK", f"{{{D}}}brief", "me", 600)
            c("SET", f"{{{D}}}ttl", 1, "PX", 600)
            for watcher, key in [(untouched, B), (touched, D)]:
                equal(watcher.pipeline([("WATCH", key, f"{{{C}}}w"), ("MULTI",), ("SET", key, "new")]), ["OK", "OK", "QUEUED"])
            equal(c("CLUSTER", "SPLIT", 0), 2)
            c("SET", D, "meanwhile")
            equal(c("CLUSTER", "SPLIT", 2), 3)
            equal((untouched("EXEC"), touched("EXEC")), (["OK"], None))
            equal(c("ONCE", "id", "INCR", C), 1)
            c("SESSION", "KEEP", A)
            equal(c("LOCK", f"{{{D}}}lock", "me", "SESSION", A), token)
            wait_for("they run out", lambda c=c: c("EXISTS", f"{{{D}}}brief", f"{{{D}}}ttl") == 0)
            equal(c("CLUSTER", "MERGE", 2), "OK")
            equal((c("ONCE", "id", "INCR", C), c("EXISTS", f"{{{D}}}lock", f"{{{C}}}own")), (1, 2))
            c("SESSION", "CLOSE", A)
            equal(c("EXISTS", f"{{{D}}}lock", f"{{{C}}}own"), 0)


@test
def caches_and_feeds_miss_nothing():
    for server in both_kinds():
        with server.client() as c, server.client(resp=3) as cache, server.client(resp=3) as feed:
            equal(c("HISTORY", "KEEP", "h:", HOUR), "OK")
            equal(feed("FEED", "START", "f", "h:", "AFTER", c.pipeline([("SET", "h:first", 1), ("GETREV", "h:first")])[1][1]), "OK")
            written = []
            for change in [("SPLIT", 0), ("SPLIT", 0), ("MERGE", 0), ("MOVE", 2), ("MERGE", 0)]:
                # The last change may yet tell it to forget everything.
                for request in [("CLIENT", "TRACKING", "ON"), ("GET", D)]:
                    cache.send(*request)
                    while isinstance(cache.read(), Push):
                        pass
                for _ in range(10):
                    written.append(f"h:{len(written)}".encode())
                    c("SET", written[-1], "v")
                c("CLUSTER", *change)
                c("SET", D, "new")
                equal(cache.read()[0], b"invalidate")
                cache.close()
                cache = server.client(resp=3)
            told = []
            while len(told) < len(written):
                told += [next(part for part in change if part in written) for change in feed.read()[3]]
            equal(told, written)
            first = c("GETREV", written[0])[1]
            c("SET", written[0], "later")
            equal(c("GETREV", written[0], "REV", first)[0], b"v")


@test
def values_that_are_only_in_the_store():
    server = Server(partitions=1, resident_memory="1mb", flush_interval_ms=50)
    values = {f"k{i}": random.randbytes(20_000) for i in range(300)} | {"large": random.randbytes(3_000_000)}
    with server.client() as c:
        c.pipeline([("SET", *item) for item in values.items()])
        wait_for("they are cold", lambda: int(c.info("memory")["used_memory_dataset"]) < 3_000_000)
        for change in [("SPLIT", 0), ("MERGE", 0), ("SPLIT", 0)]:
            c("CLUSTER", *change)
            assert c.pipeline([("GET", key) for key in values]) == list(values.values())


def under_load(servers: list[Server], changes: int, watches=True) -> None:
    """Each client's requests run once and in their order, and none gets an error."""

    def pipelines(number: int):
        c, keys, done = random.choice(servers).client(), [f"{number}:{i}" for i in range(4)], [0]
        requests = [
            *(("INCR", key) for key in keys),
            ("MGET", *keys),
            ("EVAL", "return redis.call('get', KEYS[1]) + 0", 2, *keys[:2]),
            ("WATCH", *keys) if watches else ("UNWATCH",),
            ("MULTI",),
            *(("INCR", key) for key in keys),
            ("EXEC",),
            ("KEYS", f"{number}:*"),
            ("GET", keys[3]),
        ]

        def work():
            n = done[0] = done[0] + 2
            *replies, listed, last = c.pipeline(requests)
            equal(replies, [*[n - 1] * 4, [b"%d" % (n - 1)] * 4, n - 1, "OK", "OK", *["QUEUED"] * 4, [n] * 4])
            equal((sorted(listed), last), ([key.encode() for key in keys], b"%d" % n))

        return work

    def plain(number: int):
        c, keys, done = random.choice(servers).client(), [f"p{number}:{i}" for i in range(3)], [0]

        def work():
            done[0] += 5
            requests = [each for i in range(done[0] - 4, done[0] + 1) for each in [*(("INCR", key) for key in keys), ("MGET", *keys)]]
            equal(c.pipeline(requests), [each for i in range(done[0] - 4, done[0] + 1) for each in [i, i, i, [b"%d" % i] * 3]])

        return work

    scripted, calls = servers[-1].client(resp=3), [0]

    def scripts():
        calls[0] += 1
        equal(scripted("EVAL", "redis.call('incr', KEYS[1]) return redis.call('incr', ARGV[1])", 1, f"{{{A}}}s", f"{{{D}}}s"), calls[0])

    producer, consumer, taken = servers[0].client(), servers[-1].client(), [0]

    def queue():
        taken[0] += 1
        consumer.send("BLPOP", A, D, 0)
        producer("RPUSH", random.choice((A, D)), taken[0])
        equal(int(consumer.read()[1]), taken[0])

    with working(pipelines(0), pipelines(1), plain(0), plain(1), queue, scripts), servers[-1].client(resp=3) as c:
        for _ in range(changes):
            reply = reshape(c, random)
            assert not isinstance(reply, ReplyError), reply
            time.sleep(0.03)
    settled(*servers)


@test
def clients_notice_nothing():
    under_load([Server(partitions=1, cores=4)], 25)


@test
def nor_in_a_cluster():
    under_load(ready(cluster(partitions=1, cores=2)), 12)


@long
@test(400)
def nor_with_leaders_apart():
    nodes = ready(cluster(partitions=3, cores=3, rebalance="no"))
    spread_leaders(nodes)
    under_load(nodes, scaled(100), watches=False)  # a merge moves a leader, which ends them


@sanitized
@long
@test(400)
def a_kill_at_any_moment_loses_nothing():
    server = Server(partitions=1, cores=3)
    with server.client() as c:
        c.pipeline([("SET", f"k{i}", "x" * 500) for i in range(20_000)])
    for done in range(scaled(40)):
        with server.client(resp=3) as c, server.client() as shaper:
            equal(c("DBSIZE"), 20_000 + 4 * done)
            rows = shape(server)
            shaper.send("CLUSTER", *(("SPLIT", rows[-1][0]) if len(rows) < 3 else ("MERGE", 0)))
            time.sleep(random.random() ** 2 * 0.2)
            c("MSET", *(part for key in (A, B, C, D) for part in (f"{{{key}}}{done}", 1)))
            server.kill()
        server.start()
    settled(server)


@long
@test
def a_node_that_was_away_catches_up():
    nodes = ready(cluster(partitions=1))
    away = others(nodes, leader_of(nodes))[0]
    with leader_of(nodes).client() as c:
        fill(c)
        away_id = node_id(away)
        away.kill()
        equal((c("CLUSTER", "SPLIT", 0), c("CLUSTER", "SPLIT", 2)), (2, 3))
        assert away_id in c.error("CLUSTER", "MERGE", 0)
        c("MSET", A, 1, D, 2)
        expected = content(c)
        equal(open_changes(leader_of(nodes)), 2)
    away.start()
    settled(*nodes)
    late = node(nodes[0])
    wait_for("it has arrived", lambda: members(late, 4))
    settled(*nodes, late)
    for each in (away, late):
        wait_for("it has all", lambda each=each: [row["keys"] for row in places(each)] == [row["keys"] for row in places(leader_of(nodes))])
        with each.client() as c:
            c("READONLY")
            equal(content(c), expected)


@long
@test(200)
def a_node_catches_up_when_the_other_members_of_the_parent_are_gone():
    old = ready(cluster(partitions=2))
    away = others(old, leader_of(old))[0]
    gone = others(old, away)
    away.kill()
    with gone[0].client() as c:
        for i in range(10):
            c("MSET", A, i, D, i)
        c("CLUSTER", "SPLIT", 1)
    new = [node(gone[0]) for _ in range(2)]
    wait_for("they have arrived", lambda: members(new[1], 5))
    with new[0].client() as c:
        for count, each in zip((4, 3), gone):
            c("CLUSTER", "REMOVENODE", node_id(each))
            wait_for("it has left", lambda count=count: members(new[0], count))
            each.kill()
    away.start()
    settled(away, *new)
    equal([row["keys"] for row in places(away)], [row["keys"] for row in places(new[0])])


@long
@test(200)
def partitions_on_some_nodes():
    nodes = ready(placed(size=5, factor=3, partitions=2))
    by_id = {node_id(each): each for each in nodes}
    with nodes[0].client() as c:
        fill(c)
        expected = content(c)
    stopped_id = next(each for each in places(nodes[0])[0]["voters"] if by_id[each] is not nodes[0])
    by_id[stopped_id].terminate()
    with nodes[0].client() as c:
        new = c("CLUSTER", "SPLIT", 0)
        free = next(each for each in by_id if each not in places(nodes[0])[1]["planned"])
        refusal = c.error("CLUSTER", "MOVE", new, free, stopped_id)
        assert "move it from one of these" in refusal, refusal
        equal(c("CLUSTER", "MOVE", new, stopped_id, free), "OK")
        wait_for("it has moved", lambda: stopped_id not in (voters := places(nodes[0])[1]["voters"]) and free in voters)
        by_id[stopped_id].start()
        settled(*nodes)
        wait_for("it has no copy", lambda: places(by_id[stopped_id])[1]["keys"] is None)
        equal((c("CLUSTER", "MERGE", new), c("CLUSTER", "MERGE", 0)), ("OK", "OK"))
    settled(*nodes)
    for each in nodes:
        with each.client() as c:
            equal((shape(each), content(c)), (WHOLE, expected))


@test
def backups_go_on_over_splits():
    archive = temp_dir() / "archive"
    server = Server(partitions=1, log_archive_dir=archive, **ARCHIVE)
    moments = []
    with server.client() as c:
        fill(c)
        before = take(server)
        for change in [("SPLIT", 0), ("SPLIT", 2), ("MERGE", 0)]:
            c("CLUSTER", *change)
            c("MSET", A, len(moments), D, len(moments))
            moments.append((moment(), shape(server), content(c)))
        since = temp_dir() / "since"
        code, text = run("--backup", f"127.0.0.1:{server.port}", since, "--since", before)
        equal(code, 0, text)
        ways = [((before, "--until", until, "--log-archive-dir", archive), *state) for until, *state in moments]
        after = take(server)
        ways += [((after,), *moments[-1][1:]), ((since,), *moments[-1][1:]), ((after, "--partitions", 1), WHOLE, moments[-1][2])]
    archived(server)
    for way, partitions, expected in ways:
        restored = Server(restore(*way)[0])
        with restored.client() as c:
            equal((shape(restored), content(c)), (partitions, expected), str(way))
            c("CLUSTER", "SPLIT", 0)
        restored.kill()


@test
def a_restore_into_the_same_slots_keeps_sessions():
    server = Server(partitions=2, cores=2)
    with server.client() as c:
        c("SESSION", "OPEN", "me", HOUR)
        c("CLUSTER", "MOVE", 1)
    with Server(restore(take(server), "--partitions", 2)[0]).client() as c:
        equal(c("EXISTS", "me"), 1)


@long
@test
def a_node_is_recovered_in_the_middle_of_a_split():
    for delay_s in (0.11, 0.5):
        nodes = ready(cluster(partitions=2))
        survivor = leader_of(nodes)
        with survivor.client() as c:
            fill(c)
            expected = content(c)
            c.send("CLUSTER", "SPLIT", 0)
            time.sleep(delay_s)
            for each in nodes:
                each.kill()
        recovered(survivor)
        with survivor.client() as c:
            equal(content(c), expected)
            wait_for("it splits", lambda c=c: isinstance(c.ask("CLUSTER", "SPLIT", 1), int))
        settled(survivor)


@long
@test(200)
def large_ones_split_and_idle_ones_merge_by_themselves():
    server = Server(partitions=1, partition_max_bytes="1mb", rebalance_period=50, rebalance="no")
    with server.client() as c:
        c.pipeline([("SET", f"k{i}", "x" * 100) for i in range(20_000)])
        time.sleep(0.2)
        equal(shape(server), WHOLE)
        c("CONFIG", "SET", "rebalance", "yes")
        wait_for("all are small", lambda: max(row["bytes"] for row in places(server)) <= 1 << 20)
        equal(c("DBSIZE"), 20_000)
        c("FLUSHALL")
        c("CONFIG", "SET", "partition-max-bytes", "100mb")
        wait_for("it is one again", lambda: shape(server) == WHOLE, 100)


@long
@test(200)
def partitions_that_nobody_has_configured_merge_when_they_are_idle():
    kept, merged = (Server(partitions=3, rebalance_period=50) for _ in range(2))
    del merged.options["partitions"]
    merged.restart().client()("MSET", A, 1, D, 2)
    wait_for("it is one", lambda: shape(merged) == WHOLE, 100)
    equal(merged.client()("MGET", A, D), [b"1", b"2"])
    equal(len(shape(kept)), 3)


@test
def a_partition_that_keeps_its_core_busy_is_split():
    server = Server(cores=4, rebalance_period=1000 * SLOWNESS)
    requests = busy_work("k")
    with server.client() as c, working(lambda: equal(c.pipeline(requests), [None] * len(requests))):
        wait_for("it is split", lambda: len(shape(server)) > 1)
    assert "is busy" in server.log_text()


@test
def a_partition_with_few_keys_is_split_unless_one_has_most_of_it():
    even, uneven = (Server(partitions=1, partition_max_bytes="1mb", rebalance_period=50) for _ in range(2))
    uneven.client().pipeline([("SET", f"k{i}", "x" * (10 if i else 2_000_000)) for i in range(100)])
    even.client().pipeline([("SET", f"k{i}", "x" * 30_000) for i in range(100)])
    wait_for("all are small", lambda: len(rows := places(even)) > 2 and max(row["bytes"] for row in rows) <= 1 << 20)
    equal(shape(uneven), WHOLE)


@test
def the_hottest_key_is_named():
    server = Server(rebalance_period=200)
    requests = [each for i in range(200) for each in [("INCR", "hot"), ("GET", i)]]
    with server.client() as c, server.client() as writer, working(lambda: writer.pipeline(requests)):
        row = wait_for("it is found", lambda: (row := places(server)[0])["hot-key"] and 35 <= row["hot-key-percent"] <= 65 and row)
        equal((row["hot-key"], row["hot-slot"]), (b"hot", c("CLUSTER", "KEYSLOT", "hot")))
        c("ACL", "SETUSER", "other", "on", "nopass", "~other:*", "+@all")
        with server.client(user="other", password="x", resp=3) as other:
            equal(other("CLUSTER", "PARTITIONS")[0][b"hot-key"], None)
            assert b"hot" not in other("EVAL", "return redis.call('CLUSTER', 'PARTITIONS')", 0)[0]


@test
def xread_from_the_ends_of_two_partitions_outlasts_a_split():
    leader, follower, _ = ready(cluster(partitions=2, cores=1, busy_reply_threshold=60_000))
    lead_all(leader, 2)
    readers = [follower.client() for _ in range(10)]
    with leader.client() as c, leader.client() as busy:
        for change, count in [("SPLIT", 3), ("MERGE", 2)] * 2:
            begin_script(leader, busy, ENDLESS, D)
            for reads in readers:
                reads.send("XREAD", "BLOCK", 0, "STREAMS", A, D, "$", "$")
            wait_blocked([follower], len(readers))
            c("CLUSTER", change, 0)
            wait_for("the follower has the children", lambda count=count: len(shape(follower)) == count)
            c("SCRIPT", "KILL")
            busy.read()
            for reads in readers:
                wait_for("it is served", lambda reads=reads: c("XADD", A, "*", "f", "v") and reads.has_reply())
                equal(reads.read()[0][0], A.encode())
            settled(leader, follower)


@test
def a_waiting_client_is_not_judged_anew_after_a_split():
    lock = f"{{{A}}}lock"
    for server in both_kinds():
        with server.client() as c:
            c("LOCK", lock, "first", HOUR)
            one, both = blocks(server, "BLPOP", A, 0), blocks(server, "BLPOP", A, D, 0)
            locker = blocks(server, "LOCK", lock, "next", HOUR, "WAIT", HOUR)
            assert locker.is_silent(0.1)
            c("SET", A, "no list")
            c("CONFIG", "SET", "maxmemory", 1)
            c("CLUSTER", "SPLIT", 0)
            assert all(each.is_silent(0.1) for each in (locker, one, both))
            assert c.error("BLPOP", A, 0).startswith("WRONGTYPE")
            c("CONFIG", "SET", "maxmemory", 0)
            c("DEL", A, lock)
            assert isinstance(locker.read(), int)
            wait_for("there is room", lambda c=c: c.ask("RPUSH", A, "x", "x") == 2)
            equal([one.read(), both.read()], [[A.encode(), b"x"]] * 2)


if __name__ == "__main__":
    main()
