#!/usr/bin/env python3
"""CHANGES and FEED: each change once and in order, at any node, whoever leads."""

# also under: asan tsan

import random
import signal
import threading
import time

from backups import recovered
from harness import PATIENCE, Server, equal, long, main, scaled, test, wait_for
from history_model import Past, changes_after, keys_at, names_in_two_partitions
from nodes import cluster, lead_all, node, raft, voters
from resp import Push, ReplyError

HOUR = 3_600_000
PREFIXES = ("config:", "{app}:")


def keep(c, *prefixes: str) -> None:
    for prefix in prefixes:
        wait_for("all nodes know histories", lambda: c.ask("HISTORY", "KEEP", prefix, HOUR) == "OK")


def figure(c, name: str) -> int:
    return int(c.info()[name])


def answer(c, *request):
    """As a client that repeats a read."""
    return wait_for(f"an answer to {request}", lambda: [reply] if not isinstance(reply := c.ask(*request), ReplyError) else None)[0]


@test
def a_client_that_leaves_with_much_sent_behind_its_wait_is_noticed():
    server = Server()
    with server.client() as other:
        keep(other, "{app}:")
        with server.client() as c:
            c.send("CHANGES", "{app}:", "AFTER", 0, "BLOCK", 0)
            wait_for("it waits", lambda: figure(other, "blocked_clients") == 1)
            c.send("ECHO", "x" * 80_000)
        wait_for("it is gone", lambda: figure(other, "connected_clients") == 1, 2)


@test
def changes_wait_for_the_next_one():
    server = Server(partitions=4, cores=2)
    with server.client() as c, server.client() as writer:
        for prefix in PREFIXES:
            keep(c, prefix)
            cursor = c("REVISION", prefix)
            equal(c("CHANGES", prefix, "AFTER", cursor, "BLOCK", 20), [cursor, []])
            c.send("CHANGES", f"{prefix}db:", "AFTER", cursor, "BLOCK", 0, "NOVALUES")
            wait_for("it waits", lambda: figure(writer, "blocked_clients") == 1)
            writer.pipeline([("SET", f"{prefix}other", 1), ("SET", f"{prefix}db:t", 1, "PX", 50)])
            cursor, (change,) = c.read()
            equal(change, [b"set", f"{prefix}db:t".encode(), None, cursor, cursor, 1])
            equal(c("CHANGES", prefix, "AFTER", cursor, "BLOCK", 5000)[1][0][0], b"expired")
            # It comes behind what the connection has asked before, on whichever core that runs.
            replies = c.pipeline([("SET", f"{prefix}{i}", i) for i in range(8)] + [("CHANGES", prefix, "AFTER", cursor)])
            equal(len(replies[-1][1]), 9)
        own_id, cursor = c("CLIENT", "ID"), c("REVISION", "config:")
        for end, expected in ((("CLIENT", "UNBLOCK", own_id), str([cursor, []])), (("CLIENT", "UNBLOCK", own_id, "ERROR"), "UNBLOCKED"),
                              (("FLUSHDB",), "GONE"), (("HISTORY", "DROP", "config:"), "ERR history is not kept")):  # fmt: skip
            c.send("CHANGES", "config:", "AFTER", writer("REVISION", "config:"), "BLOCK", 0)
            wait_for("it waits", lambda: figure(writer, "blocked_clients") == 1)
            writer(*end)
            assert str(c.read()).startswith(expected), end
        c.send("CHANGES", "{app}:", "AFTER", 10**9, "BLOCK", 0)
        wait_for("it waits", lambda: figure(writer, "blocked_clients") == 1)
        c.close()
        wait_for("it is forgotten", lambda: figure(writer, "blocked_clients") == 0)


@test
def one_reply_has_all_changes_wherever_they_lie():
    server = Server(partitions=1, cores=1)
    with server.client() as c:
        keep(c, "{app}:")
        c.pipeline([("SET", "{app}:a", "x" * 1000)] * 500 + [("DEBUG", "RELOAD")])
    with server.restart().client() as c:
        for i in range(1100):  # each in an entry of its own
            c("SET", "{app}:a", i)
        for options, last in (((), 1600), (("BLOCK", 0), 1600), (("LIMIT", 700), 700)):
            cursor, changes = c("CHANGES", "{app}:", "AFTER", 0, *options)
            equal((cursor, [change[3] for change in changes]), (last, list(range(1, last + 1))))


@test
def a_feed_pushes_until_it_is_stopped_or_its_place_is_gone():
    server = Server(partitions=4, cores=2)
    with server.client(resp=3) as c, server.client() as writer:
        keep(c, "{app}:")
        writer("SET", "{app}:a", 1)
        assert "RESP3" in writer.error("FEED", "START", "f", "{app}:", "AFTER", 0)
        equal(c("FEED", "START", "f", "{app}:", "AFTER", 0, "PREV"), "OK")
        equal(c.read(), Push([b"feed", b"f", 1, [[b"set", b"{app}:a", b"1", 1, 1, 1, None]]]))
        assert "has a feed with that id" in c.error("FEED", "START", "f", "{app}:", "AFTER", 0)
        writer("DEL", "{app}:a")
        equal(c.read(), Push([b"feed", b"f", 2, [[b"del", b"{app}:a", None, 2, 0, 0, [b"1", 1, 1, 1]]]]))
        # REVISION comes behind all changes up to it.
        writer.pipeline([("SET", "{app}:b", i) for i in range(100)])
        c.send("REVISION", "{app}:")
        cursor = 2
        while isinstance(reply := c.read(), Push):
            cursor = reply[2]
        equal((reply, cursor), (102, 102))
        equal([c("FEED", "STOP", "f"), c("FEED", "STOP", "f"), figure(writer, "history_feeds")], [1, 0, 0])
        # A feed of names that don't change is told how far it is.
        c("FEED", "START", "silent", "{app}:z", "AFTER", 0)
        equal(c.read(), Push([b"feed", b"silent", 102, []]))
        writer("FLUSHDB")
        equal(c.read(), Push([b"feed", b"silent", None, 103]))
        assert c.error("FEED", "START", "f", "{app}:", "AFTER", 102).startswith("GONE ")
        c("FEED", "START", "f", "{app}:", "AFTER", 103)
        writer("HISTORY", "DROP", "{app}:")
        equal(c.read(), Push([b"feed", b"f", None, None]))
        keep(c, "config:")
        start = ("FEED", "START", "f", "config:", "AFTER", c("REVISION", "config:"))
        equal([c(*start), c("RESET"), figure(writer, "history_feeds")], ["OK", "RESET", 0])
        with server.client(resp=3) as leaves:
            leaves(*start)
        wait_for("the feed ends with its connection", lambda: figure(writer, "history_feeds") == 0)


def timed_write(c, *request) -> tuple[int, int]:
    """The server's milliseconds before and after it, which no other write shares."""

    def now_ms() -> int:
        return time.time_ns() // 1_000_000

    earlier = now_ms()
    before = wait_for("the next millisecond", lambda: (ms := now_ms()) > earlier and ms)
    c("PING")  # ends the turn of its loop, for which the server may have read its clock already
    c(*request)
    return before, now_ms()


@test
def a_change_is_told_with_its_time_and_changes_begin_at_a_time():
    server = Server(partitions=4, cores=2)
    spans, told = {}, {}
    with server.client() as c:
        keep(c, *PREFIXES)
        for prefix in PREFIXES:
            spans[prefix] = [timed_write(c, "SET", f"{prefix}{i % 5}", i) for i in range(12)]
            spans[prefix].append(timed_write(c, "DEL", f"{prefix}0"))
    for _ in ("from memory", "from the store"):
        with server.client() as c, server.client(resp=3) as fed:
            for prefix in PREFIXES:
                newest, plain = c("CHANGES", prefix, "AFTER", "BEGINNING", "PREV")
                changes = c("CHANGES", prefix, "after", "beginning", "withtime", "PREV")[1]
                equal(([change[:-1] for change in changes], len(changes)), (plain, 13))
                equal(changes, told.setdefault(prefix, changes))
                for i, (before, after) in enumerate(spans[prefix]):
                    at_ms = changes[i][-1]
                    assert before <= at_ms <= after, (before, at_ms, after)
                    for since, first in ((before, i), (at_ms, i), (at_ms + 1, i + 1)):
                        equal(c("CHANGES", prefix, "SINCE", since, "PREV"), [newest, plain[first:]])
                equal(fed("FEED", "START", prefix, prefix, "SINCE", changes[-1][-1], "WITHTIME"), "OK")
                equal(fed.read()[2:], [newest, [changes[-1][:6] + changes[-1][-1:]]])
                assert c.error("CHANGES", prefix, "SINCE", 0).startswith("GONE ")
                equal(c.error("CHANGES", prefix, "SINCE", 2**63 - 1), "ERR the revision is in the future")
        server.restart()
    with server.client() as c:
        for prefix, changes in told.items():
            c.pipeline([("HISTORY", "TRIM", prefix, changes[6][3]), ("DEBUG", "RELOAD")])
        before = figure(c, "history_disk_bytes")
        for prefix, changes in told.items():
            assert c.error("CHANGES", prefix, "SINCE", changes[6][-1]).startswith("GONE ")
        wait_for("the store has removed them", lambda: figure(c, "history_disk_bytes") < before or before < 1000)
        for prefix, changes in told.items():
            assert c.error("CHANGES", prefix, "SINCE", changes[6][-1]).startswith("GONE ")
            for start in (("SINCE", changes[6][-1] + 1), ("AFTER", "BEGINNING")):
                equal(c("CHANGES", prefix, *start, "PREV", "WITHTIME")[1], changes[7:])


@test
def changes_and_feeds_begin_now_or_at_the_beginning():
    server = Server(partitions=4, cores=2)
    with server.client() as c, server.client() as writer:
        for prefix in PREFIXES:
            with server.client(resp=3) as fed:
                keep(c, prefix)
                c("SET", f"{prefix}old", 1)
                newest = c("REVISION", prefix)
                equal(c("CHANGES", prefix, "AFTER", "NOW"), [newest, []])
                equal([fed("FEED", "START", "now", prefix, "AFTER", "NOW"), fed.read()], ["OK", Push([b"feed", b"now", newest, []])])
                c.send("CHANGES", prefix, "AFTER", "NOW", "BLOCK", 0)
                wait_for("it waits", lambda: figure(writer, "blocked_clients") == 1)
                writer("SET", f"{prefix}new", 2)
                cursor, (change,) = c.read()
                equal((change[2], fed.read()[2:]), (b"2", [cursor, [change]]))
                equal([fed("FEED", "START", "all", prefix, "AFTER", "BEGINNING"), [one[2] for one in fed.read()[3]]], ["OK", [b"1", b"2"]])
                # What is written until a time that is just ahead isn't told.
                soon_ms = time.time_ns() // 1_000_000 + 300
                c.send("CHANGES", prefix, "SINCE", soon_ms, "WITHTIME")
                writer("SET", f"{prefix}new", 3)
                assert all(one[-1] >= soon_ms for one in c.read()[1]) and time.time() * 1000 >= soon_ms
        for words in (("AFTER", "SOON"), ("SINCE", "NOW"), ("SINCE", -1), ("AFTER", 0, "SINCE", 0), ("AFTER", "NOW", 5)):
            assert c.error("CHANGES", "{app}:", *words).startswith("ERR "), words
        c("HISTORY", "KEEP", "order:", 0)
        for words in (("AFTER", "NOW"), ("AFTER", "BEGINNING"), ("SINCE", 0)):
            assert "only the order of names" in c.error("CHANGES", "order:", *words)
        for name in ("changes", "feed|start"):
            assert all(word in str(c("COMMAND", "DOCS", name)) for word in ("NOW", "BEGINNING", "SINCE", "WITHTIME"))


@test
def a_cursor_of_a_history_without_a_hash_tag_is_gone_in_the_next_one_that_has_one():
    with Server(partitions=2, cores=2).client(resp=3) as c:
        keep(c, "app:")
        c("SET", "app:{a}:k", 1)
        cursor = c("REVISION", "app:{a}:")
        c("HISTORY", "DROP", "app:")
        keep(c, "app:{a}:")
        for request in (("CHANGES", "app:{a}:", "AFTER", cursor, "BLOCK", 10), ("FEED", "START", "f", "app:{a}:", "AFTER", cursor)):
            assert c.error(*request).startswith("GONE the history of 'app:{a}:' begins at "), request


@test
def a_reader_that_is_behind_stays_within_its_output_limit():
    server = Server(partitions=1, cores=1, client_output_buffer_limit="normal 1mb 0 0")
    sizes = [100_000] * 40 + [10, 950_000, 10]
    with server.client() as c, server.client(resp=3) as fed:
        keep(c, "{app}:")
        c.pipeline([("SET", "{app}:a", "x" * size) for size in sizes] + [("DEBUG", "RELOAD")])
        cursor, seen = 0, []
        while cursor < len(sizes):
            cursor, changes = c("CHANGES", "{app}:", "AFTER", cursor)
            seen += [len(change[2]) for change in changes]
        equal(seen, sizes)
        c("MSET", "{app}:a", "x" * 600_000, "{app}:b", "x" * 600_000)
        assert "longer than client-output-buffer-limit" in c.error("CHANGES", "{app}:", "AFTER", cursor)
        keep(c, "{fed}:")
        c.pipeline([("SET", "{fed}:a", "x" * 100_000)] * 30 + [("DEBUG", "RELOAD")])
        for i in range(12):
            fed.send("FEED", "START", i, "{fed}:", "AFTER", 0)
        wait_for("they rest", lambda: figure(c, "history_feeds") == 12 and figure(c, "history_feeds_behind") > 0)
        left = 12 * 30
        while left > 0:
            left -= len(reply[3]) if isinstance(reply := fed.read(), Push) else 0


@test
def each_of_many_followers_gets_just_the_changes_of_its_names():
    server = Server(partitions=4, cores=2, flush_interval_ms=50)
    for prefix in PREFIXES:
        with server.client(resp=3) as fed, server.client() as c:
            keep(c, prefix)
            first = c("REVISION", prefix)
            lows = [random.randrange(100) for _ in range(150)]
            ranges = [(f"{prefix}{low:02}", f"{prefix}{min(low + random.choice((0, 1, 1, 3, 40)), 99):02}") for low in lows]
            fed.pipeline([("FEED", "START", i, prefix, "AFTER", first, "FROM", low, "TO", high, "NOVALUES") for i, (low, high) in enumerate(ranges)])
            for step in range(60):
                # Memory lets go of the large ones as soon as the store has them.
                value = "x" * (400_000 if step % 20 == 0 else 1)
                c.pipeline([("MSET", *(word for _ in range(3) for word in (f"{prefix}{random.randrange(100):02}", value))) for _ in range(random.randrange(1, 4))])
            changes = c("CHANGES", prefix, "AFTER", first, "NOVALUES")[1]
            pushed = [[] for _ in ranges]
            fed.send("REVISION", prefix)
            while isinstance(push := fed.read(), Push):
                pushed[int(push[1])] += push[3]
            equal(pushed, [[one for one in changes if low <= one[1].decode() < high] for low, high in ranges])


@test
def a_client_that_waits_for_changes_or_copies_is_told_what_to_drop_from_its_cache():
    server = node()
    with server.client() as writer:
        keep(writer, "{app}:")
        for words in (("changes", "{app}:", "AFTER", 0, "BLOCK", 0), ("wait", 5, 0)):
            with server.client(resp=3) as c:
                c.pipeline([("CLIENT", "TRACKING", "ON"), ("GET", "k")])
                c.send(*words)
                wait_for("it waits", lambda words=words: f"cmd={words[0]}".encode() in writer("CLIENT", "LIST"))
                writer("SET", "k", 1)
                equal(c.read(5 * PATIENCE), Push([b"invalidate", [b"k"]]))


@test
def a_node_has_ten_thousand_feeds():
    server = Server(partitions=2, cores=2)
    with server.client(resp=3) as c, server.client() as writer:
        keep(c, "{app}:")
        replies = c.pipeline([("FEED", "START", i, "{app}:", "AFTER", 0) for i in range(10_001)])
        equal((replies[:-1], "10000 feeds" in str(replies[-1])), (["OK"] * 10_000, True))
        writer("SET", "{app}:a", 1)
        equal(len({push[1] for push in c.read_n(10_000)}), 10_000)


@test
def a_deleted_user_is_told_nothing_more_while_his_last_request_waits():
    server = node()
    with server.client() as admin:
        keep(admin, "{app}:")
        for words in (("FEED", "START", "f", "{app}:", "AFTER", 0), ("MONITOR",)):
            admin("ACL", "SETUSER", "u", "on", ">p", "~*", "+@all")
            with server.client(user="u", password="p", resp=3) as c:
                c(*words)
                c.send("WAIT", 5, 1500)
                wait_for("it waits", lambda: b"cmd=wait" in admin("CLIENT", "LIST"))
                admin("ACL", "DELUSER", "u")
                admin("SET", "{app}:a", "secret")
                assert "secret" not in str(c.wait_closed()), words
        admin("ACL", "SETUSER", "u", "on", ">p", "~*", "+@all")
        with server.client(user="u", password="p") as c:
            c.send("CHANGES", "{app}:", "AFTER", c("REVISION", "{app}:"), "BLOCK", 0)
            wait_for("it waits", lambda: figure(admin, "blocked_clients") == 1)
            admin("ACL", "DELUSER", "u")
            assert not c.wait_closed()


@test
def rights_have_to_cover_the_prefix_also_later():
    server = Server(partitions=2, cores=2)
    with server.client() as admin:
        keep(admin, "config:")
        cursor = admin("REVISION", "config:")
        admin("ACL", "SETUSER", "u", "on", ">p", "%R~config:db:*", "~config:", "%W~config:w*", "~config:x\\*", "~config:y[*", "~config:z[[-]*", "+@read", "+hello")
        with server.client(user="u", password="p", resp=3) as c, server.client(user="u", password="p") as waits:
            for prefix in ("config:", "config:db", "config:w", "config:x*", "config:y*", "config:z*"):
                for request in (("RANGE", prefix), ("RANGE", prefix, "REV", cursor), ("REVISION", prefix),
                                ("CHANGES", prefix, "AFTER", cursor), ("FEED", "START", "f", prefix, "AFTER", cursor)):  # fmt: skip
                    assert c.error(*request).startswith("NOPERM "), request
            assert c.error("HISTORY", "LIST").startswith("NOPERM ")
            admin("SET", "config:secret", 1)
            cursor, _, keys = c("RANGE", "config:db:", "FROM", "a", "TO", "z")
            equal((keys, c("FEED", "START", "f", "config:db:", "AFTER", cursor)), ([], "OK"))
            waits.send("CHANGES", "config:db:", "AFTER", cursor, "BLOCK", 0)
            wait_for("it waits", lambda: figure(admin, "blocked_clients") == 1)
            admin.pipeline([("ACL", "SETUSER", "u", "resetkeys"), ("SET", "config:db:a", 1)])
            equal((c.read(), str(waits.read())[:6]), (Push([b"feed", b"f", None, None]), "NOPERM"))


def a_feed_rests_and_misses_nothing(megabytes: int) -> None:
    server = Server(partitions=2, cores=2)
    with server.client(resp=3) as c, server.client() as writer:
        keep(c, "config:")
        c("FEED", "START", "f", "config:", "AFTER", c("REVISION", "config:"))
        most = 0
        for i in range(megabytes):
            writer.pipeline([("SET", f"config:{k}", f"{i * 10 + k:100000}") for k in range(10)])
            most = max(most, *(int(line.split(b" omem=")[1].split()[0]) for line in writer("CLIENT", "LIST").splitlines()))
        writer("DEBUG", "RELOAD")
        equal(figure(writer, "history_feeds_behind"), 1)
        assert most + figure(writer, "history_memory_bytes") < 10 << 20
        numbers = []
        while len(numbers) < megabytes * 10:
            numbers += [int(change[2]) for change in c.read()[3]]
        equal(sorted(numbers), list(range(megabytes * 10)))
        wait_for("it has caught up", lambda: figure(writer, "history_feeds_behind") == 0)


@test
def a_feed_that_is_not_read_takes_little_memory():
    a_feed_rests_and_misses_nothing(60)


@long
@test(300)
def a_feed_that_is_not_read_for_a_gigabyte_takes_little_memory():
    a_feed_rests_and_misses_nothing(1000)


@test
def many_feeds_that_go_on_from_the_store_take_little_memory_together():
    server = Server(partitions=2, cores=2)
    with server.client(resp=3) as c, server.client() as writer:
        keep(c, "{app}:")
        c.pipeline([("FEED", "START", i, "{app}:", "AFTER", 0) for i in range(300)])
        writer.pipeline([("SET", "{app}:a", "x" * 300_000)] * 20 + [("DEBUG", "RELOAD")])
        for _ in range(100):
            c.read()
            clients = writer("CLIENT", "LIST").splitlines()
            assert max(int(line.split(b" omem=")[1].split()[0]) for line in clients) < 10 << 20


@test
def feeds_that_are_behind_take_turns():
    server = Server(partitions=2, cores=2)
    with server.client(resp=3) as c, server.client() as writer:
        keep(c, "{app}:")
        writer.pipeline([("SET", "{app}:a", "x" * 270_000)] * 60 + [("DEBUG", "RELOAD")])
        for i in range(40):
            c.send("FEED", "START", i, "{app}:", "AFTER", 0)
        # Until then nothing is read. Otherwise the first feed could reach its end before a second one has started.
        wait_for("all have started", lambda: writer.info("holdfast")["history_feeds"] == "40")
        started = 0
        while started < 40:
            started += c.read() == "OK"
        pushes = [int(c.read()[1]) for _ in range(8 * 40)]
        counts = [pushes.count(i) for i in range(40)]
        assert min(counts) >= 4, counts


@test
def a_change_comes_once_when_the_leader_is_killed():
    nodes = cluster(partitions=2, cores=1)
    leader, first, second = nodes
    lead_all(leader, 2)
    with first.client() as c, first.client(resp=3) as fed, second.client() as writer:
        keep(c, "config:")
        cursor = c("REVISION", "config:")
        fed("FEED", "START", "f", "config:", "AFTER", cursor)
        c.send("CHANGES", "config:", "AFTER", cursor, "BLOCK", 20_000)
        wait_for("it waits", lambda: "blocked_clients:1" in str(fed("INFO", "clients")))
        leader.kill()
        answer(writer, "ONCE", "id", "SET", "config:a", 4)
        cursor, changes = c.read()
        equal(([change[:3] for change in changes], fed.read()[2:]), ([[b"set", b"config:a", b"4"]], [cursor, changes]))
        equal((writer("CHANGES", "config:", "AFTER", cursor), fed.is_silent(0.1)), ([cursor, []], True))


@test
def a_node_that_is_cut_off_says_so_and_still_knows_the_past():
    nodes = cluster(partitions=2, cores=1, cluster_retry_timeout=500)
    with nodes[2].client() as c:
        keep(c, "{app}:")
        answer(c, "SET", "{app}:a", 1)
        equal(answer(c, "CHANGES", "{app}:", "AFTER", 0)[0], 1)
        for server in nodes[:2]:
            server.kill()
        for options in ((), ("BLOCK", 10)):
            assert c.error("CHANGES", "{app}:", "AFTER", 1, *options).startswith("TRYAGAIN ")
        equal(c("GETREV", "{app}:a", "REV", 1), [b"1", 1, 1])
    nodes[2].kill()
    recovered(nodes[2])
    with nodes[2].client() as c:
        revision, _, keys = answer(c, "RANGE", "{app}:")
        equal((revision > 10**9, keys), (True, [[b"{app}:a", b"1", 1, 1, 1]]))
        assert c.error("CHANGES", "{app}:", "AFTER", 1).startswith("GONE ")


@test
def the_next_leader_writes_above_what_was_closed():
    a, b = names_in_two_partitions("config:")
    server = Server(partitions=2, cores=1)
    with server.client() as c:
        keep(c, "config:")
        c("SET", a, 1)
        closed = c("REVISION", "config:")
        equal(figure(c, "history_closings"), 1)
    server.kill()
    with server.start().client() as c:
        c("SET", b, 1)
        # The last one might have closed all of the next second by its word.
        assert c("GETREV", b)[1] > closed + (1000 << 12)


@test
def leaders_that_follow_each_other_are_one_second_ahead_together():
    a, _ = names_in_two_partitions("config:")
    server = Server(partitions=2, cores=1)
    with server.client() as c:
        keep(c, "config:")
    for i in range(6):
        server.kill()
        with server.start().client() as c:
            c("SET", a, i)
            c("REVISION", "config:")
    with server.client() as c:
        seconds, micros = map(int, c("TIME"))
        written_ms = (c("GETREV", a)[1] >> 12) + 1_735_689_600_000
        ahead_ms = written_ms - seconds * 1000 - micros // 1000
        assert ahead_ms < 1200, f"ASOF misses the write for {ahead_ms} ms"


@test
def a_new_node_gets_the_past_with_its_snapshot():
    first = node(partitions=2, cores=1)
    with first.client() as c:
        keep(c, *PREFIXES)
        pasts = {prefix: Past(c("RANGE", prefix)) for prefix in PREFIXES}
        c.pipeline([("SET", f"{prefix}{i % 9}", i) for i in range(300) for prefix in PREFIXES] + [("DEBUG", "RELOAD")])
    first.restart()
    second = node(first, cores=1)
    wait_for("it votes", lambda: voters(first, 2))
    with second.client() as c:
        for prefix, past in pasts.items():
            answer(c, "CHANGES", prefix, "AFTER", past.cursor)
            past.take(changes_after(c, prefix, past.cursor, "PREV"))
            equal(keys_at(c, prefix, past.revisions[100]), past.at(past.revisions[100]))
            equal(past.at(past.cursor), c("RANGE", prefix)[2])
    assert "snapshot" in second.log_text()


@test
def a_node_installs_a_snapshot_while_its_past_is_read():
    leader, _, away = cluster(partitions=2, cores=2)
    lead_all(leader, 2)
    a, b = names_in_two_partitions("config:")
    over = threading.Event()
    counts = set()

    def read(revision: int) -> None:
        with away.client() as reader:
            while not over.is_set():
                replies = reader.pipeline([("RANGE", "config:", "COUNT", "REV", revision)] * 4)
                counts.update(str(reply) if isinstance(reply, ReplyError) else reply[1] for reply in replies)

    with leader.client() as c, away.client() as waits, away.client(resp=3) as fed:
        keep(c, "config:")
        c("MSET", *(word for i in range(5000) for word in (f"config:old:{i}", i)))
        cursor = answer(waits, "CHANGES", "config:", "AFTER", c("REVISION", "config:"))[0]
        fed("FEED", "START", "f", "config:", "AFTER", cursor, "NOVALUES")
        waits.send("CHANGES", "config:last", "AFTER", cursor, "BLOCK", 0)
        threads = [threading.Thread(target=read, args=(cursor,)) for _ in range(6)]
        for thread in threads:
            thread.start()
        try:
            wait_for("they read", lambda: counts)
            installed = away.log_text().count("its state is the snapshot")
            away.pause()
            for _ in range(30):
                c("MSET", a, "x" * (1 << 20), b, "x" * (1 << 20))
            equal([c("SET", "config:last", 1), c("DEBUG", "RELOAD")], ["OK", "OK"])
            wait_for("the logs are short", lambda: all(int(raft(leader, f"partition_{p}")["log_bytes"]) < 17 << 20 for p in (0, 1)))
            away.process.send_signal(signal.SIGCONT)
            wait_for("it has both snapshots", lambda: away.log_text().count("its state is the snapshot") >= installed + 2)
            cursor, expected = c("CHANGES", "config:", "AFTER", cursor, "NOVALUES")
            pushed = []
            while len(pushed) < len(expected):
                pushed += fed.read()[3]
            equal((pushed, waits.read()[1][0][1]), (expected, b"config:last"))
        finally:
            over.set()
            away.process.send_signal(signal.SIGCONT)
            for thread in threads:
                thread.join()
        equal(counts, {5000})


@test
def copies_of_changes_alone_equal_ranges_at_any_node_while_leaders_change():
    nodes = cluster(partitions=3, cores=2, flush_interval_ms=100)
    with nodes[0].client() as c:
        keep(c, *PREFIXES)
        pasts = {prefix: Past(c("RANGE", prefix)) for prefix in PREFIXES}
    over = threading.Event()

    def write(server: Server, rng: random.Random) -> None:
        with server.client() as writer:
            while not over.is_set():
                a, b = (f"{prefix}{rng.randrange(8)}" for prefix in [rng.choice(PREFIXES)] * 2)
                writer.ask(*rng.choice((("INCR", a), ("INCR", a), ("DEL", a), ("MSET", a, 1, b, 2), ("SET", a, 1, "PX", 5))))

    threads = [threading.Thread(target=write, args=(server, random.Random(i))) for i, server in enumerate(nodes)]
    for thread in threads:
        thread.start()
    rng = random.Random(7)
    clients = [server.client() for server in nodes]
    try:
        for step in range(scaled(120)):
            if step % 20 == 19:
                c = rng.choice(clients)
                c.ask("CLUSTER", "TRANSFER", rng.randrange(3), c("CLUSTER", "MYID"))
            prefix = rng.choice(PREFIXES)
            past = pasts[prefix]
            revision, _, keys = answer(rng.choice(clients), "RANGE", prefix)
            while past.cursor < revision:
                past.take(answer(rng.choice(clients), "CHANGES", prefix, "AFTER", past.cursor, "PREV")[1])
            equal(past.at(revision), keys)
            earlier = rng.choice(past.revisions)
            equal(answer(rng.choice(clients), "RANGE", prefix, "REV", earlier)[2], past.at(earlier))
    finally:
        over.set()
        for thread in threads:
            thread.join()


main()
