#!/usr/bin/env python3
"""CHANGES and FEED: each change once and in order, at any node, whoever leads."""

# also under: asan tsan

import random
import signal
import threading

from backups import recovered
from harness import Server, equal, long, main, scaled, test, wait_for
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
        c.pipeline([("SET", "{app}:a", "x" * 1000)] * 500 + [("SAVE",)])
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
                equal(c.read(5), Push([b"invalidate", [b"k"]]))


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
        writer("SAVE")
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
        writer.pipeline([("SET", "{app}:a", "x" * 300_000)] * 20 + [("SAVE",)])
        for _ in range(100):
            c.read()
            clients = writer("CLIENT", "LIST").splitlines()
            assert max(int(line.split(b" omem=")[1].split()[0]) for line in clients) < 10 << 20


@test
def feeds_that_are_behind_take_turns():
    server = Server(partitions=2, cores=2)
    with server.client(resp=3) as c, server.client() as writer:
        keep(c, "{app}:")
        writer.pipeline([("SET", "{app}:a", "x" * 270_000)] * 60 + [("SAVE",)])
        for i in range(40):
            c.send("FEED", "START", i, "{app}:", "AFTER", 0)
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
        c.pipeline([("SET", f"{prefix}{i % 9}", i) for i in range(300) for prefix in PREFIXES] + [("SAVE",)])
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
            away.process.send_signal(signal.SIGSTOP)
            for _ in range(30):
                c("MSET", a, "x" * (1 << 20), b, "x" * (1 << 20))
            equal([c("SET", "config:last", 1), c("SAVE")], ["OK", "OK"])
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
