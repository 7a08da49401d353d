#!/usr/bin/env python3
"""JSON reads that take long answer from a snapshot, and hold up nobody."""

# also under: asan tsan

import contextlib
import functools
import json

from distributed_loads import KEYS, apart, transaction
from harness import Client, Server, equal, main, scaled, test, wait_for, working
from json_model import Documents, text
from nodes import cluster, hand_over, leader_of, others
from shapes import settled

# It selects all members, in a time that is the square of the size of the array `heavy`, if there is one.
SLOW_PATH = "$[?count($.heavy[?count($.heavy[*]) > 0]) >= 0]"
RENEW = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('PEXPIRE', KEYS[1], 200000) end return 0"


def hits(c: Client) -> int:
    return int(c.info("stats")["keyspace_hits"])


def begin(server: Server, *read) -> Client:
    slow = server.client()
    with server.client() as c:
        before = hits(c)
        slow.send(*read)
        wait_for("it has begun", lambda: hits(c) > before)
    return slow


def set_heavy(c: Client, key: str, items: int) -> bytes:
    """Returns what SLOW_PATH finds."""
    c("JSON.SET", key, "$", text({"heavy": [0] * items}))
    return text([[0] * items])


@test
def locks_are_renewed_and_passed_on_beside_a_long_read():
    for partitions, read in ((1, ("JSON.GET", "doc")), (4, ("JSON.MGET", "doc", *KEYS))):
        server = Server(partitions=partitions, cores=2)
        c, waiter = server.client(), server.client()
        c("JSON.SET", "doc", "$", text({"heavy": [0] * 100_000, "allows more steps": "x" * 20_000_000}))
        c("SET", "{doc}string", "a", "PX", 100_000)
        slow = begin(server, *read, SLOW_PATH)
        equal(c("EVAL", RENEW, 1, "{doc}string", "a"), 1)
        c("LOCK", "{doc}lock", "dead", 50)
        assert waiter("LOCK", "{doc}lock", "b", 1000, "WAIT", 20_000)
        equal((c("JSON.ARRAPPEND", "doc", "$.heavy", 1), c("DEL", "doc"), slow.has_reply()), ([100_001], 1, False))
        server.kill()


@test
def reads_end_when_their_clients_have_left():
    """First those that wait behind the four that run."""
    server = Server(partitions=1, cores=1)
    c = server.client()
    c("JSON.SET", "doc", "$", text({"heavy": [0] * 100_000, "allows more steps": "x" * 20_000_000}))
    clients = [begin(server, "JSON.GET", "doc", SLOW_PATH) for _ in range(8)]
    for leaving, ended in ((clients[4:], 4), (clients[:4], 8)):
        assert not any(slow.has_reply() for slow in clients[:4])
        for slow in leaving:
            c("CLIENT", "KILL", "ADDR", "%s:%d" % slow.socket.getsockname())
        wait_for("they have ended", lambda ended=ended: c.info("commandstats").get("cmdstat_json.get", "").startswith(f"calls={ended},"))


@test
def a_long_read_answers_as_of_its_start():
    for partitions in (1, 4):
        server = Server(partitions=partitions, cores=2)
        c, documents = server.client(), Documents(["a", "b", "c"])
        heavy = set_heavy(c, "heavy", 700)
        reads = []
        for _ in range(scaled(15)):
            found = [text(list(documents.values[key].values())) if key in documents.values else None for key in documents.keys]
            reads.append((begin(server, "JSON.MGET", "heavy", *documents.keys, SLOW_PATH), [heavy, *found]))
            documents.run(c, 60)
        documents.check(c)
        c("FLUSHALL")
        for slow, expected in reads:
            equal(slow.read(), expected)


@test
def long_reads_answer_as_they_do_in_a_transaction():
    server = Server(partitions=2, cores=2)
    c = server.client()
    c("JSON.SET", "k", "$", text({"rows": [{"id": i, "tags": [f"t{i}"]} for i in range(5000)], "text": "x" * 400_000}))
    c("JSON.SET", "string", "$", text("y" * 400_000))
    c("SET", "other", 1)
    large = text(list(range(5000)))
    for client in (c, server.client(resp=3)):
        for name, *words in [
            ("GET", "k"), ("GET", "string"), ("GET", "k", "INDENT", " ", "$..id", "text"), ("GET", "k", "..none"),
            ("MGET", "k", "none", "other", "string", "k", "$..id"), ("MGET", *["string", "none"] * 5001, "$.a"),
            ("TYPE", "k", "$..*"), ("OBJKEYS", "k", "$..*"), ("OBJLEN", "k", "$..*"), ("RESP", "k"), ("STRLEN", "k", "$..*"),
            ("ARRLEN", "k", "$..*"), ("ARRINDEX", "k", "$..tags", '"t7"'), ("ARRINDEX", "other", "$", large), ("ARRINDEX", "none", "$", large),
            ("DEBUG", "MEMORY", "k", "$..tags"),
        ]:  # fmt: skip
            request = (f"JSON.{name}", *words)
            equal(str(client.ask(*request)), str(transaction(client, request)[0]), str(request)[:100])
    before = hits(c)
    c("JSON.MGET", "k", "string", "$..id")
    equal(hits(c) - before, 2)


@test
def a_pipeline_keeps_its_order_at_each_node():
    nodes = cluster(cluster_retry_timeout=20_000, rebalance="no")
    leader = leader_of(nodes)
    with leader.client() as c:
        set_heavy(c, "k", 100)
    items = 100
    for each in nodes:
        for mode in ("READWRITE", "READONLY"):
            with each.client() as c:
                c(mode)
                replies = c.pipeline([("JSON.GET", "k", SLOW_PATH), ("JSON.ARRAPPEND", "k", "$.heavy", 0)] * 10)
                equal([len(json.loads(reply)[0]) for reply in replies[::2]], list(range(items, items + 10)))
                items += 10
    with leader.client() as c:
        expected = set_heavy(c, "k", 2000)
        slow = begin(leader, "JSON.GET", "k", SLOW_PATH)
        hand_over(c, others(nodes, leader)[0])
        equal(slow.read(), expected)


@contextlib.contextmanager
def reading_between_writes(nodes: list[Server]):
    """A client of each node checks meanwhile that its long read is answered, and sees no later write."""

    def read(c: Client, key: str) -> None:
        replies = c.pipeline([("JSON.SET", key, "$.n", 1), ("JSON.GET", key, SLOW_PATH), ("JSON.SET", key, "$.n", 2)])
        equal(replies[1], text([[0] * 300, 1]))

    clients = {key: each.client() for key, each in zip(KEYS, nodes)}
    for key, c in clients.items():
        set_heavy(c, key, 300)
    with working(*(functools.partial(read, c, key) for key, c in clients.items())):
        yield


def await_reads(leader: Server) -> None:
    with leader.client() as c:
        before = hits(c)
        wait_for("reads run there", lambda: hits(c) > before + 5)


@test
def a_long_read_keeps_its_place_through_a_split():
    nodes = cluster(partitions=1, cluster_retry_timeout=20_000, rebalance="no")
    leader = leader_of(nodes)
    with reading_between_writes(nodes), leader.client() as admin:
        await_reads(leader)
        admin("CLUSTER", "SPLIT", 0)
        settled(leader)


@test
def a_long_read_keeps_its_place_through_a_change_of_leader():
    nodes = cluster(partitions=1, cluster_retry_timeout=20_000, rebalance="no")
    leader = leader_of(nodes)
    with reading_between_writes(nodes):
        for _ in range(4):
            await_reads(leader)
            with leader.client() as admin:
                leader = others(nodes, leader)[0]
                hand_over(admin, leader)


@test
def waiting_reads_keep_little_beside_maxmemory():
    server = Server(partitions=1, cores=1, maxmemory="50mb")
    c, script = server.client(), server.client()
    c("JSON.SET", "doc", "$", text({"heavy": [0] * 100_000, "allows more steps": "x" * 5_000_000}))
    reads = [begin(server, "JSON.GET", "doc", SLOW_PATH) for _ in range(2)]
    equal(script("EVAL", "return 1", 1, "k"), 1)
    # There is no room for a third snapshot, so this one is a long command, which a write of its key waits for.
    reads.append(begin(server, "JSON.GET", "doc", SLOW_PATH))
    script.send("DEL", "doc")
    for _ in range(20):
        equal(c("INCR", "n") > 0 and c("EXISTS", "doc"), 1)
    server.kill()


@test
def a_long_read_of_keys_with_several_leaders():
    for each in apart()[:2]:
        with each.client() as c:
            expected = [set_heavy(c, key, 300) for key in KEYS]
            equal(c("JSON.MGET", *KEYS, SLOW_PATH), expected)


if __name__ == "__main__":
    main()
