#!/usr/bin/env python3
"""Locks with several holders, several locks at once, and writes that need a lock."""

# also under: asan

import threading
import time

from harness import PATIENCE, Client, Server, equal, main, test, wait_for
from nodes import cluster, leader_of, voters

MINUTE_MS = 60_000
LOST = "LOCKLOST nobody holds the lock with this token any more"


def info(client: Client, name: str) -> dict | None:
    reply = client("LOCKINFO", name)
    return reply if reply is None else dict(zip(reply[::2], reply[1::2]))


def owners(client: Client, name: str) -> list[bytes]:
    found = info(client, name)
    if found is None:
        return []
    return [holder[0] for holder in found[b"holders"]] if b"holders" in found else [found[b"owner"]]


def waits(client: Client, name: str, count: int) -> None:
    wait_for(f"{count} wait for {name}", lambda: (info(client, name) or {}).get(b"waiters") == count)


# --- SHARED and LIMIT ---------------------------------------------------------------------------


@test
def readers_share_and_a_writer_is_alone():
    with Server().client() as c:
        tokens = [c("LOCK", "name", f"reader{i}", MINUTE_MS, "SHARED") for i in range(3)]
        equal(tokens, sorted(set(tokens)), "tokens rise")
        equal(c("TYPE", "name"), "lock")
        equal(c("LOCK", "name", "writer", MINUTE_MS), None)
        equal(c("LOCK", "name", "reader1", MINUTE_MS, "SHARED"), tokens[1], "the same owner gets his token")
        found = info(c, "name")
        equal((found[b"owner"], found[b"token"], found[b"limit"]), (b"reader0", tokens[0], 0))
        equal([holder[:2] for holder in found[b"holders"]], [[b"reader%d" % i, tokens[i]] for i in range(3)])
        for i in range(3):
            equal(c("UNLOCK", "name", f"reader{i}"), 1)
            equal(c("UNLOCK", "name", f"reader{i}"), 0)
        token = c("LOCK", "name", "writer", MINUTE_MS)
        assert token > tokens[-1], f"{token} after {tokens}"
        equal(c("LOCK", "name", "reader0", MINUTE_MS, "SHARED"), None)
        equal(c("DEL", "name"), 1)


@test
def a_semaphore():
    with Server().client() as c:
        for i in range(3):
            assert isinstance(c("LOCK", "name", f"worker{i}", MINUTE_MS, "LIMIT", 3), int)
        equal(c("LOCK", "name", "worker3", MINUTE_MS, "LIMIT", 3), None)
        equal(c("LOCK", "name", "worker3", MINUTE_MS, "LIMIT", 9), None, "nobody gets more company than he allows")
        equal(info(c, "name")[b"limit"], 3)
        equal(c("UNLOCK", "name", "worker1"), 1)
        equal(c("LOCK", "name", "worker3", MINUTE_MS, "LIMIT", 2), None, "who wants at most one other has two")
        assert isinstance(c("LOCK", "name", "worker3", MINUTE_MS, "LIMIT", 9), int)
        equal(owners(c, "name"), [b"worker0", b"worker2", b"worker3"])
        # When those with the smaller limit are gone, the larger one counts.
        for i in (0, 2):
            c("UNLOCK", "name", f"worker{i}")
        for i in range(10, 18):
            assert isinstance(c("LOCK", "name", f"worker{i}", MINUTE_MS, "LIMIT", 9), int)
        equal(c("LOCK", "name", "worker18", MINUTE_MS, "LIMIT", 9), None)
        # With one holder it is the lock that everybody knows.
        equal(c("LOCK", "other", "me", MINUTE_MS, "LIMIT", 1), info(c, "other")[b"token"])
        equal(list(info(c, "other")), [b"owner", b"token", b"remaining-ms", b"waiters"])


@test
def an_owner_who_shares_is_not_told_that_he_is_alone():
    with Server().client() as c:
        token = c("LOCK", "name", "me", MINUTE_MS, "SHARED")
        for request in (("LOCK", "name", "me", "1000"), ("LOCK", "name", "me", "1000", "LIMIT", "5")):
            assert "UNLOCK it first" in c.error(*request), request
        equal(c("LOCK", "name", "me", MINUTE_MS, "XX"), token)
        c("UNLOCK", "name", "me")
        alone = c("LOCK", "name", "me", MINUTE_MS)
        equal(c("LOCK", "name", "me", MINUTE_MS, "SHARED"), alone, "alone is more than he asks for")


@test
def each_holder_has_a_lease_of_his_own():
    with Server().client() as c:
        c("LOCK", "name", "short", 300, "SHARED")
        long = c("LOCK", "name", "long", MINUTE_MS, "SHARED")
        third = c("LOCK", "name", "third", 400, "SHARED")
        equal(c("EXTEND", "name", 2 * MINUTE_MS, "OWNER", "third"), [1, third])
        equal(c.error("EXTEND", "name", MINUTE_MS, "OWNER", "nobody").split()[0], "NOTOWNER")
        assert MINUTE_MS < c("PTTL", "name") <= 2 * MINUTE_MS, "the lock is there as long as somebody holds it"
        wait_for("the first lease is over", lambda: owners(c, "name") == [b"long", b"third"])
        equal(c("HELD", "name", long), "OK")
        equal(c("EXTEND", "name", 100, "OWNER", "long"), [1, long])
        equal(c("EXTEND", "name", 100, "OWNER", "third"), [1, third])
        wait_for("nobody holds it", lambda: c("EXISTS", "name") == 0)
        equal(c.error("HELD", "name", long), LOST)


@test
def a_waiting_writer_is_not_overtaken():
    server = Server()
    with server.client() as c, server.client() as writer, server.client() as reader:
        c("LOCK", "name", "reader0", MINUTE_MS, "SHARED")
        writer.send("LOCK", "name", "writer", MINUTE_MS, "WAIT", MINUTE_MS)
        waits(c, "name", 1)
        equal(c("LOCK", "name", "reader1", MINUTE_MS, "SHARED"), None, "the writer was there before")
        reader.send("LOCK", "name", "reader2", MINUTE_MS, "SHARED", "WAIT", MINUTE_MS)
        waits(c, "name", 2)
        assert reader.is_silent(0.1)
        c("UNLOCK", "name", "reader0")
        token = writer.read()
        assert reader.is_silent(0.1)
        writer("UNLOCK", "name", "writer")
        assert reader.read() > token


@test
def readers_go_on_when_the_writer_gives_up():
    server = Server()
    with server.client() as c, server.client() as writer:
        c("LOCK", "name", "reader0", MINUTE_MS, "SHARED")

        def reads_behind(leaves) -> None:
            writer.send("LOCK", "name", "writer", MINUTE_MS, "WAIT", 200 if leaves is None else MINUTE_MS)
            waits(c, "name", 1)
            readers = [server.client() for _ in range(3)]
            for i, reader in enumerate(readers):
                reader.send("LOCK", "name", f"reader{i + 1}", MINUTE_MS, "SHARED", "WAIT", MINUTE_MS)
                waits(c, "name", i + 2) if leaves is not None else None
            if leaves is not None:
                leaves()
            for i, reader in enumerate(readers):
                assert isinstance(reader.read(), int)
                reader("UNLOCK", "name", f"reader{i + 1}")
                reader.close()

        reads_behind(None)
        equal(writer.read(), None)
        number = writer("CLIENT", "ID")
        reads_behind(lambda: c("CLIENT", "UNBLOCK", number))
        equal(writer.read(), None)
        reads_behind(lambda: c("CLIENT", "UNBLOCK", number, "ERROR"))
        assert str(writer.read()).startswith("UNBLOCKED")
        reads_behind(writer.close)


@test
def they_survive_a_crash_and_a_new_leader():
    server = Server(flush_interval_ms=3_600_000)
    with server.client() as c:
        tokens = [c("LOCK", "name", f"me{i}", MINUTE_MS, "LIMIT", 4) for i in range(2)]
        c("DEBUG", "RELOAD")
        tokens.append(c("LOCK", "name", "me2", MINUTE_MS, "LIMIT", 4))
        c("UNLOCK", "name", "me0")
    server.kill()
    server.start()
    with server.client() as c:
        equal(owners(c, "name"), [b"me1", b"me2"])
        equal([c("LOCK", "name", f"me{i}", 1000, "XX") for i in range(3)], [None, *tokens[1:]])


@test
def they_survive_the_leader_of_a_cluster():
    nodes = cluster(3)
    leader = leader_of(nodes)
    other = next(node for node in nodes if node is not leader)
    with other.client(timeout=30 * PATIENCE) as c:
        tokens = [c("LOCK", "name", f"me{i}", 5000, "SHARED") for i in range(2)]
        leader.kill()
        # A write that is still sent to the dead one would be in doubt.
        wait_for("the next leader answers", lambda: c.ask("EXISTS", "name") == 1)
        equal([c("LOCK", "name", f"me{i}", 1000, "SHARED") for i in range(2)], tokens)
        assert c("PTTL", "name") > 1000, "leases start again at their full length"
        c("UNLOCK", "name", "me0")
        equal(owners(c, "name"), [b"me1"])


@test
def requests_of_a_lock_are_repeated():
    """By the node, when the leader vanishes with them. Only UNLOCK may be in doubt, if the first one has done it."""
    nodes = cluster(3)
    for _ in range(2):
        leader = leader_of([node for node in nodes if node.is_running()])
        follower = next(node for node in nodes if node is not leader)
        with follower.client(timeout=30 * PATIENCE) as c:
            killer = threading.Timer(0.3, leader.kill)
            killer.start()
            rounds = 0
            while killer.is_alive() or rounds < 200:
                token = c("LOCK", "name", "me", MINUTE_MS)
                assert isinstance(token, int), token
                equal(c("EXTEND", "name", MINUTE_MS, "OWNER", "me"), [1, token])
                reply = c.ask("UNLOCK", "name", "me", "TOKEN", token)
                assert reply == 1 or str(reply).startswith("INDOUBT"), reply
                equal(c("LOCKINFO", "name"), None)
                rounds += 1
        leader.start()
        wait_for("it is back", lambda: all(node.is_running() and voters(node, 3) for node in nodes))


# --- Renewal and giving back --------------------------------------------------------------------


@test
def xx_renews_and_never_takes():
    with Server().client() as c:
        equal(c("LOCK", "name", "me", MINUTE_MS, "XX"), None)
        equal(c("EXISTS", "name"), 0)
        token = c("LOCK", "name", "me", 1000)
        equal(c("LOCK", "name", "me", MINUTE_MS, "XX"), token)
        assert c("PTTL", "name") > 50_000
        equal(c("LOCK", "name", "other", MINUTE_MS, "XX"), None)
        assert c.error("LOCK", "name", "me", "1000", "XX", "WAIT", "5").startswith("ERR XX and WAIT")


@test
def xx_renews_while_memory_is_full():
    with Server(partitions=1).client() as c:
        token = c("LOCK", "name", "me", MINUTE_MS)
        shared = c("LOCK", "shared", "me", MINUTE_MS, "LIMIT", 2)
        c("CONFIG", "SET", "maxmemory", 1)
        assert c.error("LOCK", "other", "me", MINUTE_MS).startswith("OOM")
        equal(c("LOCK", "other", "me", MINUTE_MS, "XX"), None)
        equal(c("LOCK", "name", "me", 2 * MINUTE_MS, "XX"), token)
        equal(c.pipeline([("MULTI",), ("LOCK", "name", "me", 3 * MINUTE_MS, "XX"), ("EXEC",)])[-1], [token])
        assert c("PTTL", "name") > 2 * MINUTE_MS
        for form in (("SHARED", "XX"), ("XX", "LIMIT", 2)):
            equal(c("LOCK", "shared", "me", MINUTE_MS, *form), shared)
        # It lets no other write pass with it.
        c.pipeline([("MULTI",), ("LOCK", "name", "me", MINUTE_MS, "XX"), ("SET", "key", 1), ("EXEC",)])
        assert "OOM" in c.error("EVAL", "redis.call('LOCK', KEYS[1], 'me', 1000, 'XX') redis.call('SET', KEYS[2], 1)", 2, "name", "key")
        equal(c("EXISTS", "key"), 0)


@test
def unlock_with_a_token_frees_nothing_that_was_taken_since():
    with Server().client() as c:
        first = c("LOCK", "name", "me", MINUTE_MS)
        equal(c("UNLOCK", "name", "me", "TOKEN", first + 1), 0)
        equal(c("UNLOCK", "name", "me", "TOKEN", first), 1)
        second = c("LOCK", "name", "me", MINUTE_MS)
        equal(c("UNLOCK", "name", "me", "TOKEN", first), 0)
        equal(info(c, "name")[b"token"], second)
        assert c.error("UNLOCK", "name", "me", "TOKEN").startswith("ERR syntax")
        assert c.error("UNLOCK", "name", "me", "TOKEN", "x").startswith("ERR ")


@test
def a_longer_lease_is_no_change_for_others():
    server = Server()
    with server.client() as c, server.client(resp=3) as watcher, server.client() as other:
        token = c("LOCK", "name", "me", MINUTE_MS)
        c("LOCK", "shared", "me", MINUTE_MS, "SHARED")
        other("WATCH", "name", "shared")
        watcher("CLIENT", "TRACKING", "ON")
        watcher("LOCKINFO", "name")
        watcher("LOCKINFO", "shared")
        for request in (("EXTEND", "name", 5 * MINUTE_MS, "OWNER", "me"), ("LOCK", "name", "me", 9 * MINUTE_MS)):
            c(*request)
        c("EXTEND", "shared", 5 * MINUTE_MS, "OWNER", "me")
        c("LOCK", "shared", "me", 9 * MINUTE_MS, "SHARED")
        assert watcher.is_silent(0.1), "a renewed lease was called a change"
        other("MULTI")
        other("PING")
        equal(other("EXEC"), ["PONG"])
        c("EXTEND", "name", 300, "OWNER", "me")
        equal(watcher.read(), [b"invalidate", [b"name"]], "its end wasn't told")
        c("LOCK", "shared", "you", MINUTE_MS, "SHARED")
        equal(watcher.read(), [b"invalidate", [b"shared"]], "another holder wasn't told")
        equal(c.error("HELD", "name", token), LOST)


# --- HELD ---------------------------------------------------------------------------------------


@test
def held():
    with Server().client() as c:
        equal(c.error("HELD", "name", 5), LOST)
        token = c("LOCK", "name", "me", MINUTE_MS)
        equal(c("HELD", "name", token), "OK")
        for wrong in (token + 1, 0, -1):
            equal(c.error("HELD", "name", wrong), LOST)
        assert c.error("HELD", "name", "me").startswith("ERR value is not an integer")
        equal(c("EVAL", "return redis.call('HELD', KEYS[1], ARGV[1])", 1, "name", token), "OK")
        script = "redis.call('HELD', KEYS[1], ARGV[1]); redis.call('SET', 'k', 'v')"
        assert LOST in c.error("EVAL", script, 1, "name", token + 1)
        equal(c("EXISTS", "k"), 0)


@test
def a_transaction_does_nothing_without_its_lock():
    with Server().client() as c:
        token = c("LOCK", "name", "me", MINUTE_MS)

        def transaction(*tokens):
            c("MULTI")
            c("SET", "k", "v")
            for each in tokens:
                equal(c("HELD", "name", each), "QUEUED")
            c("INCR", "n")
            return c.ask("EXEC")

        equal(transaction(token), ["OK", "OK", 1])
        c("DEL", "k")
        equal(str(transaction(token, token - 1)), LOST)
        equal((c("EXISTS", "k"), c("GET", "n")), (0, b"1"))
        c("UNLOCK", "name", "me")
        equal(str(transaction(token)), LOST)
        equal((c("EXISTS", "k"), c("GET", "n")), (0, b"1"))


@test
def held_by_way_of_another_node():
    nodes = cluster(3)
    for node in nodes:
        with node.client(timeout=30 * PATIENCE) as c:
            token = c("LOCK", "name", "me", MINUTE_MS)
            for each, expected in ((token, ["OK", "OK"]), (token + 1, LOST)):
                c("MULTI")
                c("HELD", "name", each)
                c("SET", "k", "v")
                reply = c.ask("EXEC")
                equal(reply if isinstance(reply, list) else str(reply), expected)


# --- LOCKM --------------------------------------------------------------------------------------


@test
def several_at_once_or_none():
    with Server().client() as c:
        reply = c("LOCKM", 3, "a", "b", "c", "me", MINUTE_MS)
        equal(reply[::2], [b"a", b"b", b"c"])
        equal(c("LOCKM", 2, "c", "d", "other", MINUTE_MS), None)
        equal(c("EXISTS", "d"), 0, "it took a part")
        equal(c("LOCKM", 3, "a", "b", "c", "me", MINUTE_MS), reply, "a repetition")
        c("UNLOCK", "b", "me")
        equal(c("LOCKM", 3, "a", "b", "c", "other", MINUTE_MS, "ANY")[0], b"b")
        equal(c("LOCKM", 4, "z", "a", "b", "c", "other", MINUTE_MS, "ANY")[0], b"b", "he has that one")
        equal(c("LOCKM", 1, "a", "third", MINUTE_MS, "ANY"), None)
        equal(len(c("LOCKM", 2, "twice", "twice", "me", MINUTE_MS)), 4)
        for request in (
            ("LOCKM", "0", "a", "me", "1000"), ("LOCKM", "x", "a", "me", "1000"), ("LOCKM", "9", "a", "me", "1000"),
            ("LOCKM", "1", "a", "me", "1000", "XX"), ("LOCKM", "1", "a", "me", "1000", "SHARED"),
            ("LOCKM", "1", "a", "me"), ("LOCKM", "1", "a", "me", "0"),
        ):  # fmt: skip
            assert c.error(*request).startswith("ERR "), request


@test
def a_lease_may_end_between_two_mentions_of_its_lock():
    names = [chr(ord("a") + i) * (1 + 4 * i) for i in range(20)]
    many = names * 1000
    with Server(cores=1, partitions=1).client() as c:
        for lease_ms in (1, 1, 2, 3) * 3:
            locks = [("LOCK", name, "me", lease_ms) for name in names]
            several = ("LOCKM", len(many), *many, "other", MINUTE_MS, "ANY")
            taken = c.pipeline([("FLUSHALL",), ("MULTI",), *locks, several, ("EXEC",)])[-1][-1]
            assert taken is None or owners(c, taken[0].decode()) == [b"other"], taken


@test
def waiting_for_several():
    server = Server()
    with server.client() as c, server.client() as waiter, server.client() as any_of:
        c("LOCK", "a", "one", MINUTE_MS)
        c("LOCK", "b", "two", MINUTE_MS)
        waiter.send("LOCKM", 2, "a", "b", "me", MINUTE_MS, "WAIT", MINUTE_MS)
        waits(c, "a", 1)
        c("UNLOCK", "a", "one")
        # Who holds one of them may take the other: else both would wait for ever.
        assert isinstance(c("LOCK", "a", "two", MINUTE_MS), int)
        any_of.send("LOCKM", 2, "a", "b", "third", MINUTE_MS, "ANY", "WAIT", MINUTE_MS)
        waits(c, "b", 2)
        c("UNLOCK", "b", "two")
        equal(any_of.read()[0], b"b")
        assert waiter.is_silent(0.1)
        any_of("UNLOCK", "b", "third")
        c("UNLOCK", "a", "two")
        equal(waiter.read()[::2], [b"a", b"b"])


@test
def a_wait_for_several_ends_in_time():
    with Server().client() as c:
        c("LOCK", "a", "one", MINUTE_MS)
        began = time.monotonic()
        equal(c("LOCKM", 2, "a", "b", "me", MINUTE_MS, "WAIT", 200), None)
        assert 0.19 < time.monotonic() - began < 5 * PATIENCE
        equal(c("EXISTS", "b"), 0)


if __name__ == "__main__":
    main()
