#!/usr/bin/env python3
"""The recipes of docs/isolation.md: for each one the anomalies that it prevents, and those that it allows."""

import contextlib
import random
import secrets
from concurrent.futures import ThreadPoolExecutor

from harness import Server, equal, main, scaled, test, wait_for
from history_model import names_in_two_partitions
from resp import Client, ReplyError

HOUR = 3_600_000
A, B = names_in_two_partitions("key:")
TAGGED = "{other}:b"  # in a history with revisions of its own
HISTORIES = ("key:", "{other}:")


class ReadCommitted:
    """One transaction. It has no connection of its own: those of a test share one."""

    def __init__(self, c: Client):
        self.c = c
        self.revisions: dict[str, int] = {}

    def read(self, key: str) -> int:
        value, self.revisions[key], _ = self.c("GETREV", key, *self.moment(key)) or (0, 0, 0)
        return int(value)

    def moment(self, key: str) -> tuple:
        return ()

    def guards(self, written) -> list[tuple]:
        return []

    def commit(self, values: dict[str, int]) -> str:
        """OK, or the first word of the error."""
        writes = [("SET", key, value) for key, value in values.items()]
        reply = self.c.pipeline([("MULTI",), *writes, *self.guards(values), ("EXEC",)])[-1]
        return str(reply).split()[0] if isinstance(reply, ReplyError) else "OK"


class Snapshot(ReadCommitted):
    def __init__(self, c: Client):
        super().__init__(c)
        self.cut = c.pipeline([("MULTI",), *(("REVISION", prefix) for prefix in HISTORIES), ("EXEC",)])[-1]

    def moment(self, key: str) -> tuple:
        return "REV", next(revision for prefix, revision in zip(HISTORIES, self.cut) if key.startswith(prefix))

    def guards(self, written) -> list[tuple]:
        return [("IFREV", key, self.revisions[key]) for key in written]


class Optimistic(ReadCommitted):
    def guards(self, written) -> list[tuple]:
        return [("IFREV", key, revision) for key, revision in self.revisions.items()]


class Pessimistic(ReadCommitted):
    def __init__(self, c: Client, keys=(A, B), lease_ms=HOUR, wait_ms=0):
        super().__init__(c)
        self.owner = secrets.token_hex(8)
        granted = c("LOCKM", len(keys), *(f"lock:{key}" for key in keys), self.owner, lease_ms, "WAIT", wait_ms) or []
        self.tokens = dict(zip(granted[::2], granted[1::2]))

    def guards(self, written) -> list[tuple]:
        assert self.tokens, "it hasn't got the locks"
        return [each for name, token in self.tokens.items() for each in (("HELD", name, token), ("UNLOCK", name, self.owner))]


@contextlib.contextmanager
def started(histories=()):
    server = Server(partitions=4, cores=2)
    with server.client() as c:
        for prefix in histories:
            c("HISTORY", "KEEP", prefix, HOUR)
        yield server, c


def two_deposits(c: Client, recipe) -> tuple[str, int]:
    """What the second one is told, and the balance. 120 would have both."""
    c("SET", A, 100)
    first, second = recipe(c), recipe(c)
    seen = first.read(A), second.read(A)
    equal(first.commit({A: seen[0] + 10}), "OK")
    return second.commit({A: seen[1] + 10}), int(c("GET", A))


def sum_around_a_transfer(c: Client, recipe, other=B) -> tuple[int, str]:
    """The sum that a reader sees, which is 100 at any moment, and what its commit is told."""
    c("MSET", A, 100, other, 0)
    reader = recipe(c)
    before = reader.read(A)
    c("MSET", A, 70, other, 30)
    return before + reader.read(other), reader.commit({})


def both_leave(c: Client, recipe) -> tuple[str, int]:
    """Each leaves if two are on call. What the second one is told, and how many are left."""
    c("MSET", A, 1, B, 1)
    first, second = recipe(c), recipe(c)
    equal([each.read(A) + each.read(B) for each in (first, second)], [2, 2])
    equal(first.commit({A: 0}), "OK")
    return second.commit({B: 0}), sum(map(int, c("MGET", A, B)))


def both_book(c: Client, room: str, with_common_key: bool) -> tuple[str, int]:
    """Each books a room that has no booking. What the second one is told, and the bookings."""
    writes = []
    for who in ("first", "second"):
        each = Optimistic(c)
        common = {f"changes:{room}": each.read(f"changes:{room}") + 1} if with_common_key else {}
        equal((c("RANGE", room)[2], each.read(room + who)), ([], 0))
        writes.append((each, {room + who: 1, **common}))
    told = [each.commit(values) for each, values in writes]
    return told[1], c("RANGE", room, "COUNT")[1]


@test
def read_committed_prevents_dirty_reads_and_allows_lost_updates_and_read_skew():
    with started() as (server, c), server.client() as writer:
        c("MSET", A, 100, B, 0)
        equal(writer.pipeline([("MULTI",), ("SET", A, 70), ("SET", B, 30)]), ["OK", "QUEUED", "QUEUED"])
        equal(ReadCommitted(c).read(A), 100)
        writer("DISCARD")
        # Nor what a transaction that runs has between two of its commands.
        writer.send("EVAL", "redis.call('SET', KEYS[1], -1) for i = 1, 2e7 do end redis.call('SET', KEYS[1], 70)", 1, A)
        while not writer.has_reply():
            assert ReadCommitted(c).read(A) in (100, 70)
        equal(two_deposits(c, ReadCommitted), ("OK", 110))
        equal(sum_around_a_transfer(c, ReadCommitted), (130, "OK"))


@test
def a_snapshot_prevents_lost_updates_and_read_skew_and_allows_write_skew():
    with started(HISTORIES) as (_, c):
        equal(two_deposits(c, Snapshot), ("CHANGED", 110))
        equal([sum_around_a_transfer(c, Snapshot, other) for other in (B, TAGGED)], [(100, "OK")] * 2)
        equal(both_leave(c, Snapshot), ("OK", 0))


@test
def optimism_prevents_lost_updates_and_write_skew_and_fails_after_read_skew():
    with started() as (_, c):
        equal(two_deposits(c, Optimistic), ("CHANGED", 110))
        equal(both_leave(c, Optimistic), ("CHANGED", 1))
        equal(sum_around_a_transfer(c, Optimistic), (130, "CHANGED"))


@test
def optimism_allows_phantoms_unless_writers_change_a_common_key():
    with started(HISTORIES) as (_, c):
        equal(both_book(c, "key:room1:", with_common_key=False), ("OK", 2))
        equal(both_book(c, "key:room2:", with_common_key=True), ("CHANGED", 1))


@test
def locks_prevent_write_skew_and_lost_updates_and_allow_writers_without_a_lock():
    with started() as (_, c):
        c("MSET", A, 1, B, 1)
        first = Pessimistic(c)
        equal((first.read(A) + first.read(B), Pessimistic(c, keys=(B, A)).tokens), (2, {}))
        equal(first.commit({A: 0}), "OK")
        paused = Pessimistic(c, lease_ms=20)
        equal(paused.read(A) + paused.read(B), 1)  # so the second one stays

        late = paused.read(B) + 10
        holder = wait_for("the lease is over", lambda: each if (each := Pessimistic(c)).tokens else None)
        equal([holder.commit({B: holder.read(B) + 20}), paused.commit({B: late}), c("GET", B)], ["OK", "LOCKLOST", b"21"])

        holder = Pessimistic(c)
        seen = holder.read(B)
        c("INCRBY", B, 100)
        equal([holder.commit({B: seen + 1}), c("GET", B)], ["OK", b"22"])


@test
def a_guarded_transaction_that_comes_again_is_answered_as_before():
    with started() as (server, c), server.client() as other:
        c("SET", A, 1)
        guarded = [("IFREV", A, c("GETREV", A)[1]), ("INCR", A), ("EXEC",)]
        equal([each.pipeline([("MULTI",), ("ONCE", "id"), *guarded])[-1] for each in (c, other)], [["OK", "OK", 2]] * 2)
        equal(str(c.pipeline([("MULTI",), *guarded])[-1]), f"CHANGED {A}")


@test
def transfers_at_the_same_time_all_count():
    accounts, workers, rounds = (A, B, TAGGED), 3, scaled(25)

    def transfers(server: Server, recipe, rng: random.Random) -> list[list[str]]:
        done = []
        with server.client() as c:
            while len(done) < rounds:
                source, target = keys = rng.sample(accounts, 2)
                each = Pessimistic(c, keys, wait_ms=HOUR) if recipe is Pessimistic else recipe(c)
                if recipe is Snapshot:
                    equal(sum(map(each.read, accounts)), 0)
                told = each.commit({source: each.read(source) - 1, target: each.read(target) + 1})
                assert told == "OK" or (told == "CHANGED" and recipe is not Pessimistic), told
                done += [keys] if told == "OK" else []
        return done

    with started(HISTORIES) as (server, c), ThreadPoolExecutor(workers) as pool:
        for recipe in (Snapshot, Optimistic, Pessimistic):
            c("DEL", *accounts)
            runs = [pool.submit(transfers, server, recipe, random.Random(random.random())) for _ in range(workers)]
            done = [keys for run in runs for keys in run.result()]
            expected = [sum((target == key) - (source == key) for source, target in done) for key in accounts]
            equal([int(value) for value in c("MGET", *accounts)], expected, recipe.__name__)


main()
