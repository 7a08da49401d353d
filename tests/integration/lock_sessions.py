#!/usr/bin/env python3
"""SESSION: one lease for many locks and keys, which end together."""

# also under: asan

import time

from harness import PATIENCE, Client, Server, equal, main, test, wait_for
from nodes import cluster, lead_all, leader_of, paused, spread_leaders
from resp import ReplyError
from running_scripts import ENDLESS, begin_script
from slots import key_of

MINUTE_MS = 60_000
WRONG_TYPE = "WRONGTYPE Operation against a key holding the wrong kind of value"


def info(client: Client, name: str) -> dict | None:
    reply = client("SESSION", "INFO", name)
    return reply if reply is None else dict(zip(reply[::2], reply[1::2]))


def fill(client: Client, session: str) -> None:
    """A lock and two keys that end with it."""
    assert isinstance(client("LOCK", "lock", "me", "SESSION", session), int)
    equal(client("SET", "a", "1", "SESSION", session), "OK")
    equal(client("SET", "b", "2", "SESSION", session), "OK")


@test
def one_may_end_within_a_request():
    """Which has found a key of it already."""
    with Server().client() as c:
        for request in (("RENAME", "a", "s"), ("COPY", "a", "s", "REPLACE"), ("BITOP", "OR", "to", "a", "s")):
            for _ in range(20):
                c("FLUSHALL")
                c.pipeline([("SESSION", "OPEN", "s", 20), ("SET", "a", "x" * 300, "SESSION", "s")])
                time.sleep(0.0212)  # not a moment longer: who comes first ends the session
                c.ask(*request)
                c.pipeline([("SET", f"other{i}", "y" * 300) for i in range(3)])
                assert c.ask("GET", "to") in (None, b"x" * 300)
                equal(c("EXISTS", "a"), 0)


@test
def all_end_together():
    with Server().client() as c:
        equal(c("SESSION", "OPEN", "s", MINUTE_MS), 1)
        equal(c("SESSION", "OPEN", "s", 1000), 0, "it was open already")
        fill(c, "s")
        c("SET", "other", "x")
        found = info(c, "s")
        equal((found[b"lease-ms"], found[b"keys"]), (MINUTE_MS, [b"a", b"b", b"lock"]))
        assert 50_000 < found[b"remaining-ms"] <= MINUTE_MS
        for key in ("s", "a", "lock"):
            assert 50_000 < c("PTTL", key) <= MINUTE_MS, key
        equal(c("TYPE", "s"), "session")
        equal(c("SESSION", "CLOSE", "s"), 1)
        equal(c("KEYS", "*"), [b"other"])
        equal((c("SESSION", "CLOSE", "s"), c("SESSION", "KEEP", "s"), info(c, "s")), (0, 0, None))
        for request in (("SET", "a", "1", "SESSION", "s"), ("LOCK", "lock", "me", "SESSION", "s")):
            assert c.error(*request).startswith("NOSESSION"), request
        equal(c("DBSIZE"), 1)


@test
def it_lasts_as_long_as_it_is_kept():
    with Server().client() as c:
        c("SESSION", "OPEN", "s", 600)
        fill(c, "s")
        began = time.monotonic()
        while time.monotonic() - began < 1.5:
            kept = time.monotonic()
            equal(c("SESSION", "KEEP", "s"), 1)
            time.sleep(0.1)
        equal(c("EXISTS", "s", "a", "b", "lock"), 4)
        wait_for("it ends", lambda: c("EXISTS", "a") == 0)
        lasted = time.monotonic() - kept
        assert lasted >= 0.6, f"it ended early, after {lasted:.3f} s"
        equal(c("DBSIZE"), 0)


@test
def what_changes_a_key_decides_with_what_it_ends():
    with Server().client() as c:
        c("SESSION", "OPEN", "s", MINUTE_MS)
        for key in "abcdefgh":
            c("SET", key, "1", "SESSION", "s")
        c("INCR", "a")
        c("APPEND", "b", "x")
        c("SET", "c", "2", "KEEPTTL")
        c("RENAME", "d", "renamed")
        c("COPY", "a", "copied")
        equal(c("PERSIST", "e"), 1)
        c("SET", "f", "2")
        c("EXPIRE", "g", 1000)
        equal(c("PERSIST", "f"), 0)
        equal(c("MOVE", "h", 1), 1)
        equal(info(c, "s")[b"keys"], [b"a", b"b", b"c", b"copied", b"renamed", b"h"])
        c("SESSION", "CLOSE", "s")
        equal(sorted(c("KEYS", "*")), [b"e", b"f", b"g"])
        c("SELECT", 1)
        equal(c("DBSIZE"), 0)


@test
def flushing_the_database_of_a_session_ends_its_keys_elsewhere():
    with Server().client() as c:
        c("SESSION", "OPEN", "s", MINUTE_MS)
        c("SET", "k", "1", "SESSION", "s")
        c("MOVE", "k", 1)
        c("SET", "stays", "1")
        c("SELECT", 1)
        c("SET", "stays", "1")
        c("SELECT", 0)
        c("FLUSHDB")
        c("SELECT", 1)
        equal(c("KEYS", "*"), [b"stays"])


@test
def locks_of_a_session():
    server = Server()
    with server.client() as c, server.client() as waiter:
        c("SESSION", "OPEN", "s", MINUTE_MS)
        token = c("LOCK", "name", "me", "SESSION", "s")
        equal(c("LOCK", "name", "me", "SESSION", "s"), token)
        equal(c("LOCK", "name", "other", MINUTE_MS), None)
        equal(c("HELD", "name", token), "OK")
        waiter.send("LOCK", "name", "next", MINUTE_MS, "WAIT", MINUTE_MS)
        wait_for("it waits", lambda: c.info("clients")["blocked_clients"] == "1")
        c("SESSION", "CLOSE", "s")
        assert waiter.read() > token
        # A lease in the place of a session, and back.
        c("SESSION", "OPEN", "s", 1000)
        token = c("LOCK", "mine", "me", "SESSION", "s")
        equal(c("LOCK", "mine", "me", MINUTE_MS), token)
        equal(info(c, "s")[b"keys"], [])
        equal(c("LOCK", "mine", "me", "SESSION", "s"), token)
        equal(info(c, "s")[b"keys"], [b"mine"])
        equal(c("EXTEND", "mine", MINUTE_MS, "OWNER", "me"), [1, token])
        c("SESSION", "CLOSE", "s")
        equal(c("HELD", "mine", token), "OK")


@test
def the_empty_name_is_a_name():
    with Server(partitions=4).client() as c:
        for request in (("LOCK", "job", "a", "SESSION", ""), ("SET", "k", "v", "SESSION", "")):
            assert c.error(*request).startswith("NOSESSION"), request
        equal(c("SESSION", "OPEN", "", 60_000), 1)
        assert c("LOCK", "job", "a", "SESSION", "")
        equal(c("SET", "k", "v", "SESSION", ""), "OK")
        equal(c("LOCK", "job", "b", 60_000, "WAIT", 50), None)
        c("SESSION", "CLOSE", "")
        wait_for("both end with it", lambda: c("EXISTS", "job", "k") == 0)


@test
def a_lock_waits_for_its_session_as_for_a_leader():
    """A script holds up the session's partition, which alone knows how long the session lasts."""
    server = Server(partitions=4, cores=2, cluster_retry_timeout=300)
    session, lock = key_of(3, 4), key_of(0, 4)
    with server.client() as c, server.client() as busy:
        c("SESSION", "OPEN", session, MINUTE_MS)
        token = c("LOCK", lock, "me", "SESSION", session)
        busy.send("EVAL", "while true do redis.call('EXISTS', KEYS[1]) end", 1, session)
        wait_for("the script runs", lambda: b"cmd=eval" in c("CLIENT", "LIST"))
        for request in (("LOCK", lock, "me", 2 * MINUTE_MS), ("LOCKM", 1, lock, "me", 2 * MINUTE_MS)):
            assert c.error(*request).startswith("TRYAGAIN"), request
        equal(c("SCRIPT", "KILL"), "OK")
        assert "killed" in str(busy.read())
        equal(c("LOCK", lock, "me", 2 * MINUTE_MS), token)


@test
def a_lock_stays_in_a_session_that_lasts_longer():
    """Also when the session is in another partition, which alone knows how long it lasts."""
    for partitions in (1, 4):
        server = Server(partitions=partitions)
        names = [f"lock{i}" for i in range(8)]
        with server.client() as c:
            c("SESSION", "OPEN", "s", 2000)
            tokens = [c("LOCK", name, "me", "SESSION", "s") for name in names]
            c("SESSION", "OPEN", "s", MINUTE_MS)
            equal([c("LOCK", name, "me", MINUTE_MS // 2) for name in names[:4]], tokens[:4])
            equal(c("LOCKM", 4, *names[4:], "me", MINUTE_MS // 2)[1::2], tokens[4:])
            equal(len(info(c, "s")[b"keys"]), 8)
        server.kill()
        server.start()
        with server.client() as c:
            equal([c("LOCK", name, "me", 5000, "XX") for name in names], tokens)
            assert all(c("PTTL", name) > MINUTE_MS // 2 for name in names)
            # What is asked for is longer than the session: the lock gets a lease of its own.
            equal(c("LOCK", names[0], "me", 2 * MINUTE_MS), tokens[0])
            equal(len(info(c, "s")[b"keys"]), 7)
            c("SESSION", "CLOSE", "s")
            equal(c("EXISTS", *names), 1)


@test
def a_session_is_a_key_that_only_its_own_commands_change():
    with Server().client() as c:
        c("SESSION", "OPEN", "s", MINUTE_MS)
        for request in (
            ("SET", "s", "x"), ("GET", "s"), ("EXPIRE", "s", "1"), ("PERSIST", "s"), ("RENAME", "s", "t"),
            ("COPY", "s", "t"), ("MOVE", "s", "1"), ("EXTEND", "s", "1000"), ("LOCK", "s", "me", "1000"),
            ("LOCKINFO", "s"), ("UNLOCK", "s", "me"), ("HELD", "s", "1"), ("SADD", "s", "x"),
        ):  # fmt: skip
            equal(c.error(*request), WRONG_TYPE, " ".join(request))
        c("SET", "k", "x")
        for request in (("OPEN", "k", "1000"), ("KEEP", "k"), ("CLOSE", "k"), ("INFO", "k")):
            equal(c.error("SESSION", *request), WRONG_TYPE, " ".join(request))
        for request in (
            ("SESSION", "OPEN", "s"), ("SESSION", "OPEN", "s", "0"), ("SESSION", "OPEN", "s", "x"), ("SESSION", "NO"),
            ("SET", "k", "x", "SESSION"), ("SET", "k", "x", "SESSION", "s", "EX", "5"), ("LOCK", "n", "me", "SESSION"),
            ("LOCK", "n", "me", "SESSION", "s", "SHARED"),
        ):  # fmt: skip
            assert c.error(*request).startswith("ERR "), request
        c("SET", "k", "y", "SESSION", "s")
        equal(c("DEL", "s"), 1)
        equal(c("DBSIZE"), 0, "DEL ends a session as CLOSE does")


@test
def a_long_command_keeps_the_keys_that_it_reads():
    server = Server(partitions=1)
    with server.client(timeout=30 * PATIENCE) as reader, server.client() as c:
        for close in (("SESSION", "CLOSE", "s"), ("DEL", "s")):
            c("SESSION", "OPEN", "s", MINUTE_MS)
            for key, byte in (("a", "a"), ("b", "b")):
                c("SET", key, byte * 11_000, "SESSION", "s")
            reader.send("LCS", "a", "b", "LEN")
            # What takes the place of their values has everything in common.
            c.pipeline([close, *(("SET", f"other{i}", "x" * 11_000) for i in range(100))])
            equal(reader.read(), 0)
            equal(c("EXISTS", "a", "b"), 0)


@test
def they_survive_a_crash():
    server = Server(flush_interval_ms=3_600_000)
    with server.client() as c:
        c("SESSION", "OPEN", "s", MINUTE_MS)
        fill(c, "s")
        c("DEBUG", "RELOAD")
        c("SET", "later", "3", "SESSION", "s")
        c("SET", "a", "now without")
        c("SESSION", "OPEN", "gone", MINUTE_MS)
        c("SET", "with it", "3", "SESSION", "gone")
        c("SESSION", "CLOSE", "gone")
    for _ in range(2):
        server.kill()
        server.start()
        with server.client() as c:
            equal(info(c, "s")[b"keys"], [b"b", b"later", b"lock"])
            equal(sorted(c("KEYS", "*")), [b"a", b"b", b"later", b"lock", b"s"])
            c("DEBUG", "RELOAD")
    with server.client() as c:
        c("SESSION", "CLOSE", "s")
        equal(c("KEYS", "*"), [b"a"])


@test
def they_survive_the_leader_of_a_cluster():
    nodes = cluster(3)
    leader = leader_of(nodes)
    other = next(node for node in nodes if node is not leader)
    with other.client(timeout=30 * PATIENCE) as c:
        c("SESSION", "OPEN", "s", 3000)
        fill(c, "s")
        leader.kill()
        equal(c("SESSION", "KEEP", "s"), 1)
        equal(info(c, "s")[b"keys"], [b"a", b"b", b"lock"])
        wait_for("it ends", lambda: c("EXISTS", "lock") == 0)
        equal(c("DBSIZE"), 0)


@test
def the_keys_of_a_session_are_in_several_partitions():
    """They end with CLOSE, also in a transaction or script, and after DEL or the lease's end."""
    with Server(partitions=8, cores=2).client() as c:
        names = [f"k{i}" for i in range(30)]

        def begin(lease_ms=MINUTE_MS):
            c("SESSION", "OPEN", "s", lease_ms)
            c.pipeline(("SET", name, "x", "SESSION", "s") for name in names)

        begin()
        equal(sorted(info(c, "s")[b"keys"]), sorted(name.encode() for name in names))
        c.pipeline([["MULTI"], ["SESSION", "CLOSE", "s"], ["LOCK", "k1", "me", MINUTE_MS], ["EXEC"]])
        equal(c("KEYS", "*"), [b"k1"], "a transaction sees their end")
        c("DEL", "k1")
        begin()
        equal(c("EVAL", "redis.call('SESSION', 'CLOSE', 's') return redis.call('DBSIZE')", 1, "s"), 0)
        begin()
        c("DEL", "s")
        wait_for("they end", lambda: c("DBSIZE") == 0)
        begin(500)
        began = time.monotonic()
        equal(c("SESSION", "KEEP", "s"), 1)
        wait_for("one of them ends", lambda: c("EXISTS", *names) < len(names))
        lasted = time.monotonic() - began
        assert lasted >= 0.5, f"it ended early, after {lasted:.3f} s"
        wait_for("all end", lambda: c("DBSIZE") == 0)


@test
def leaders_of_several_nodes_have_the_keys():
    nodes = cluster(3, partitions=4)
    with nodes[1].client(timeout=30 * PATIENCE) as c:
        c("SESSION", "OPEN", "s", 2000)
        names = [f"k{i}" for i in range(20)]
        c.pipeline(("SET", name, "x", "SESSION", "s") for name in names)
        nodes[0].kill()

        def keep():
            equal(c("SESSION", "KEEP", "s"), 1)
            # One by one, so that the leaders stay where they are.
            equal(c.pipeline(("EXISTS", name) for name in names), [1] * len(names))

        keep()  # waits for the elections, however long they take
        began = time.monotonic()
        while time.monotonic() - began < 3:  # longer than the lease
            keep()
        # Only leaders know what is left, whoever is asked.
        equal(c("READONLY"), "OK")
        left = [c("PTTL", name) for name in names]
        assert all(900 < ms <= 2000 for ms in left), left
        c("DEL", "s")
        wait_for("they end", lambda: c("DBSIZE") == 0)


@test
def a_session_has_so_many_keys():
    with Server().client() as c:
        c("SESSION", "OPEN", "s", MINUTE_MS)
        c.pipeline(("SET", f"{{tag}}{i}", "x", "SESSION", "s") for i in range(9_999))
        token = c("LOCK", "{tag}lock", "me", "SESSION", "s")
        equal(c("LOCK", "{tag}lock", "me", "SESSION", "s"), token)
        equal(c("SET", "{tag}0", "y", "SESSION", "s"), "OK")
        assert "open another one" in c.error("SET", "{tag}one more", "x", "SESSION", "s")
        equal(c("SESSION", "CLOSE", "s"), 1)
        equal(c("DBSIZE"), 0)


@test
def lockm_asks_for_the_sessions_of_all_its_locks():
    session, *locks = (key_of(i, 3) for i in range(3))
    with Server(partitions=3).client() as c:
        c("SESSION", "OPEN", session, MINUTE_MS)
        for lock in locks:
            c("LOCK", lock, "me", "SESSION", session)
        c("SESSION", "OPEN", session, 60 * MINUTE_MS)
        c("LOCKM", 2, *locks, "me", 30 * MINUTE_MS)
        equal(c("SESSION", "INFO", session)[-1], sorted(map(str.encode, locks)))


@test
def a_leader_that_is_cut_off_renews_nothing_also_when_reads_are_local():
    leader, second, third = cluster(partitions=2, cores=1, reads="local")
    lead_all(leader, 2)
    session, lock = key_of(0, 2), key_of(1, 2)
    script = "redis.call('EXISTS', KEYS[#KEYS]) return redis.call('SESSION', 'KEEP', KEYS[1])"
    renewals = [("SESSION", "KEEP", session), ("LOCK", lock, "me", MINUTE_MS, "XX"), ("EVAL", script, 1, session), ("EVAL", script, 2, session, lock)]
    clients = [leader.client() for _ in renewals]
    clients[0]("SESSION", "OPEN", session, MINUTE_MS)
    clients[0]("LOCK", lock, "me", MINUTE_MS)
    assert all(c(*renewal) for c, renewal in zip(clients, renewals))
    with paused(second), paused(third):
        for c, renewal in zip(clients, renewals):
            c.send(*renewal)
        replies = [c.read() for c in clients]
    assert all(isinstance(reply, ReplyError) for reply in replies), replies


@test
def a_renewal_in_a_transaction_asks_how_long_the_session_lasts():
    session, lock = key_of(0, 2), key_of(1, 2)
    script = "return redis.call('LOCK', KEYS[1], 'me', ARGV[1])"
    forms = [
        lambda ms: [("MULTI",), ("INCR", f"{{{lock}}}n"), ("LOCK", lock, "me", ms), ("EXEC",)],
        lambda ms: [("MULTI",), ("LOCKM", 1, lock, "me", ms), ("EXEC",)],
        lambda ms: [("MULTI",), ("LOCK", lock, "me", ms), ("EXISTS", session), ("EXEC",)],
        lambda ms: [("EVAL", script, 1, lock, ms)],
    ]
    nodes = cluster(partitions=2, rebalance="no")
    spread_leaders(nodes)
    for server in (Server(partitions=2, cores=1), Server(partitions=2, cores=2), nodes[2]):
        with server.client() as c:
            for form in forms:
                for ms, stays in ((10 * MINUTE_MS, True), (100 * MINUTE_MS, False)):
                    c("SESSION", "OPEN", session, MINUTE_MS)
                    c("LOCK", lock, "me", "SESSION", session)
                    c("SESSION", "OPEN", session, 60 * MINUTE_MS)  # the lock's partition doesn't know that
                    reply = c.pipeline(form(ms))[-1]
                    assert "ReplyError" not in repr(reply), reply
                    assert stays or c("PTTL", lock) > ms - MINUTE_MS, form(ms)
                    c("SESSION", "CLOSE", session)
                    equal(c("DEL", lock), 0 if stays else 1, str(form(ms)))
            equal(c("GET", f"{{{lock}}}n"), b"2")


@test
def a_renewal_in_a_transaction_waits_for_a_long_read():
    session, lock = key_of(0, 2), key_of(1, 2)
    server = Server(partitions=2, cores=1)
    with server.client() as c, server.client() as reader:
        c("SADD", f"{{{lock}}}set", *range(100_000))
        c("SESSION", "OPEN", session, MINUTE_MS)
        for _ in range(5):
            token = c("LOCK", lock, "me", "SESSION", session)
            c.pipeline([("MULTI",), ("LOCK", lock, "me", 10 * MINUTE_MS)])
            reader.send("SINTERCARD", 2, f"{{{lock}}}set", f"{{{lock}}}set")
            equal((c("EXEC"), reader.read()), ([token], 100_000))


@test
def a_transaction_that_hears_nothing_of_the_session_is_taken_back():
    session, lock = key_of(0, 3), key_of(1, 3)
    server = Server(partitions=3, cores=1, busy_reply_threshold=600_000)
    with server.client() as c, server.client() as script:
        c("SESSION", "OPEN", session, MINUTE_MS)
        c("LOCK", lock, "me", "SESSION", session)
        begin_script(server, script, ENDLESS, session)
        count, renew = ("INCR", f"{{{lock}}}n"), ("LOCK", lock, "me", 10 * MINUTE_MS)
        guarded = "redis.pcall('LOCK', KEYS[1], 'me', 600000) return redis.call('INCR', KEYS[2])"
        for commands in (
            [("MULTI",), count, renew, ("EXEC",)],
            [("MULTI",), renew, count, ("EXEC",)],
            [("MULTI",), renew, ("INCR", key_of(2, 3)), ("EXEC",)],
            [("EVAL", guarded, 2, lock, count[1])],
        ):
            reply = c.pipeline(commands)[-1]
            assert isinstance(reply, ReplyError) and "TRYAGAIN the partition of the lock's session" in str(reply), reply
        wait_for("it can be ended", lambda: c.ask("SCRIPT", "KILL") == "OK")
        c("SESSION", "CLOSE", session)
        equal(c("KEYS", "*"), [])


if __name__ == "__main__":
    main()
