#!/usr/bin/env python3
"""A request that reads all partitions sees one moment, however many cores and nodes lead them."""

# also under: asan tsan

import itertools
import threading

from harness import Client, Server, equal, main, scaled, test, wait_for, working
from nodes import cluster, paused, spread_leaders

# Three partitions have one of these each. With four, they are in three of them.
NAMES = ("b", "c", "a")
SUM = ("FT.AGGREGATE", "accounts", "*", "GROUPBY", 0, "REDUCE", "SUM", 1, "@balance", "AS", "all")


def one_node() -> list[Server]:
    return [Server(partitions=4, cores=4)]


def three_leaders(partitions=3, **options) -> list[Server]:
    nodes = cluster(partitions=partitions, cores=1, rebalance="no", **options)
    spread_leaders(nodes)
    return nodes


class Work:
    """A client's step, which is given its number, and counts how often it was done."""

    def __init__(self, server: Server, step):
        self.client, self.step, self.done = server.client(), step, 0

    def __call__(self) -> None:
        self.step(self.client, self.done)
        self.done += 1


def side_by_side(works: list[Work], times=100) -> None:
    """Each has to get on while all others go on."""
    threads = threading.active_count() + len(works)
    with working(*works):
        wait_for("none starves", lambda: threading.active_count() < threads or min(one.done for one in works) >= scaled(times), 100)


def rename(c: Client, i: int) -> None:
    c("RENAME", NAMES[i % 3], NAMES[(i + 1) % 3])


def finds_one_key(c: Client, _) -> None:
    equal(len(c("KEYS", "*")), 1)
    equal(c("DBSIZE"), 1)
    assert c("RANDOMKEY") is not None


def open_accounts(server: Server) -> None:
    with server.client() as c:
        c("FT.CREATE", "accounts", "PREFIX", 1, "account:", "SCHEMA", "balance", "NUMERIC")
        c.pipeline([("HSET", f"account:{i}", "balance", 100) for i in range(10)])


def transfer(c: Client, i: int) -> None:
    moves = [("HINCRBY", f"account:{i % 10}", "balance", -7), ("HINCRBY", f"account:{(3 * i + 1) % 10}", "balance", 7)]
    equal(len(c.pipeline([("MULTI",), *moves, ("EXEC",)])[-1]), 2)


def finds_all_money(c: Client, _) -> None:
    equal(c(*SUM)[1], [b"all", b"1000"])
    equal(c(*SUM, "WITHCURSOR")[0][1], [b"all", b"1000"])
    equal(sum(int(fields[1]) for fields in c("FT.SEARCH", "accounts", "*")[2::2]), 1000)


@test
def a_renamed_key_is_found_once_on_one_node():
    (server,) = one_node()
    server.client()("SET", NAMES[0], 1)

    def info_counts_it(c: Client, _) -> None:
        assert c.info("keyspace")["db0"].startswith("keys=1,")

    side_by_side([Work(server, step) for step in (rename, finds_one_key, finds_one_key, info_counts_it)], 300)


@test
def a_renamed_key_is_found_once_with_three_leaders():
    nodes = three_leaders()
    nodes[0].client()("SET", NAMES[0], 1)
    side_by_side([Work(nodes[0], rename), *(Work(each, finds_one_key) for each in nodes)])


@test
def a_renamed_key_is_found_once_in_a_database_in_memory():
    nodes = three_leaders(memory_databases=0)
    nodes[0].client()("SET", NAMES[0], 1)
    side_by_side([Work(nodes[0], rename), Work(nodes[1], finds_one_key)])


@test
def a_write_is_never_found_without_the_one_before_it():
    def step_on(c: Client, i: int) -> None:
        c("LOCK", NAMES[(i + 1) % 3], "owner", 600_000)
        c("DEL", NAMES[i % 3])

    def finds_one_or_two(c: Client, _) -> None:
        counts = [c("DBSIZE"), len(c("KEYS", "*")), len(c("LOCKLIST"))]
        assert set(counts) <= {1, 2}, counts

    nodes = three_leaders()
    nodes[0].client()("LOCK", NAMES[0], "owner", 600_000)
    side_by_side([Work(nodes[0], step_on), *(Work(each, finds_one_or_two) for each in nodes)])


@test
def a_search_sees_whole_transactions_and_neither_starves():
    # Each node leads two partitions, so some transactions are local and some distributed.
    nodes = three_leaders(partitions=6)
    open_accounts(nodes[0])
    side_by_side([Work(each, step) for each in nodes for step in (transfer, finds_all_money)], 60)


@test
def long_listings_take_turns_with_writes():
    (server,) = one_node()
    with server.client() as c:
        for first in range(0, 60_000, 1000):
            c("MSET", *itertools.chain(*((f"filler:{i}", 1) for i in range(first, first + 1000))))
        c("SET", NAMES[0], 1)

    def lists(c: Client, _) -> None:
        equal(len(c("KEYS", "?")), 1)

    def creates(c: Client, i: int) -> None:
        c("SET", f"new:{i}", 1)

    side_by_side([Work(server, step) for step in (rename, creates, lists, lists, lists)], 15)


@test
def writes_go_on_while_a_reader_waits_for_a_leader_that_hangs():
    nodes = three_leaders(cluster_election_timeout=3000, cluster_retry_timeout=60_000)
    reader, writer = nodes[0].client(), nodes[0].client()
    with paused(nodes[2]):
        reader.send("DBSIZE")
        for name in NAMES[:2]:
            for i in range(10):
                equal(writer("SET", f"{{{name}}}{i}", 1), "OK")
    equal(reader.read(), 20)


@test
def a_read_follows_the_writes_of_its_pipeline():
    for c in (one_node()[0].client(), three_leaders()[1].client()):
        replies = c.pipeline([request for i in range(30) for request in (("SET", i, 1), ("DBSIZE",), ("KEYS", "*"))])
        equal([replies[1::3], [len(names) for names in replies[2::3]]], [list(range(1, 31))] * 2)


main()
