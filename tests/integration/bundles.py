#!/usr/bin/env python3
"""A pipeline of simple requests takes one hop to another core or node, and no client can tell that."""

# also under: asan tsan

import random
from collections.abc import Iterator

from bystanders import CALM, has_one_order, lost_writes
from harness import PATIENCE, Client, Server, equal, main, scaled, test, wait_for, working
from nodes import cluster, lead_all
from relay import follower_and_leader
from resp import encode
from slots import key_of

KEYS = [key_of(partition, 4) for partition in range(4)]
A, B = KEYS[:2]
HOUR = 3_600_000


def counted(server: Server, name: str = "bundled_requests") -> int:
    with server.client() as c:
        return int(c.info("stats")[name])


def send(c: Client, *requests: tuple) -> None:
    c.send_raw(b"".join(encode(*request) for request in requests))


def leader_and_follower(**options) -> list[Server]:
    nodes = cluster(partitions=4, cores=2, rebalance="no", **CALM, **options)
    for each in nodes:
        has_one_order(each)
    lead_all(nodes[0], 4)
    return nodes[:2]


def follower(**options) -> Server:
    return leader_and_follower(**options)[1]


def both_kinds(**options) -> Iterator[Server]:
    """A node whose partitions are on several cores, and one that leads none. Each has to send bundles."""
    for server in (Server(partitions=4, cores=4, **options), follower(**options)):
        yield server
        assert counted(server) > 0, "nothing was bundled"


def any_request(draw: random.Random) -> tuple:
    key, word = draw.choice(KEYS) + draw.choice(("", "", "2")), draw.choice(("1", "2", "text"))
    return draw.choice((
        ("GET", key), ("SET", key, word), ("SET", key, word, "NX", "GET"), ("INCR", key), ("DEL", key), ("TYPE", key),
        ("APPEND", key, word), ("RPUSH", key, word), ("LPOP", key), ("LRANGE", key, 0, -1), ("HSET", key, word, 1),
        ("HGET", key, word), ("PEXPIREAT", key, 1), ("SET", key, word, "PX", "soon"), ("ZINCRBY", key, 1, word),
    ))  # fmt: skip


@test
def replies_are_those_of_single_requests():
    draw = random.Random(random.random())
    for server in both_kinds():
        with server.client(resp=3) as c, Server(cores=1).client(resp=3) as plain:
            for _ in range(scaled(150)):
                requests = [any_request(draw) for _ in range(draw.choice((2, 5, 16, 70, 150)))]
                if draw.random() < 0.2:
                    requests.insert(draw.randrange(len(requests)), draw.choice((("MGET", *KEYS), ("GET",), ("SELECT", draw.randrange(2)))))
                equal(list(map(str, c.pipeline(requests))), [str(plain.ask(*request)) for request in requests], str(requests))


@test
def a_pipeline_is_one_forwarded_request():
    server = follower()

    def takes_one_hop() -> bool:
        """A leader that is slow ends a bundle early."""
        server.client()("DEL", *KEYS)
        bundled, sent = counted(server), counted(server, "forwarded_requests_sent")
        equal(server.client().pipeline([("INCR", key) for key in KEYS * 4]), [n for n in (1, 2, 3, 4) for _ in KEYS])
        return (counted(server), counted(server, "forwarded_requests_sent")) == (bundled + 16, sent + 1)

    wait_for("it takes one hop", takes_one_hop)


@test
def nobody_sees_a_later_write_without_the_earlier_one():
    for server in both_kinds():
        with server.client() as writer, server.client() as c, working(lambda: writer.pipeline([("INCR", key) for key in KEYS])):
            for _ in range(scaled(500)):
                counts = [int(value or 0) for value in c.pipeline([("GET", key) for key in reversed(KEYS)])]
                equal(counts, sorted(counts))


@test
def a_user_with_rules_is_refused_only_what_they_forbid():
    for server in both_kinds():
        server.client()("ACL", "SETUSER", "app", "on", ">secret", f"~{A}", f"~{B}", "+incr", "+get")
        with server.client(user="app", password="secret") as c:
            equal(c.pipeline([("INCR", A), ("INCR", B), ("GET", A)]), [1, 1, b"1"])
            replies = c.pipeline([("INCR", A), ("INCR", KEYS[2]), ("DEL", A), ("INCR", B), ("INCR", A)])
            equal([str(reply)[:6] for reply in replies], ["2", "NOPERM", "NOPERM", "2", "3"])


@test
def each_write_has_its_own_revision():
    for server in both_kinds():
        with server.client() as c:
            for prefix in (f"{{{A}}}:", "all:"):
                c("HISTORY", "KEEP", prefix, HOUR)
                begin = c("REVISION", prefix)
                c.pipeline([*(("SET", f"{prefix}{i}", i) for i in range(20)), ("SET", B, 1)])
                revisions = [change[3] for change in c("CHANGES", prefix, "AFTER", begin)[1]]
                equal((len(revisions), revisions), (20, sorted(set(revisions))), prefix)


@test
def a_waiting_client_is_served_between_two_requests():
    for leader, server in ([Server(partitions=4, cores=4)] * 2, leader_and_follower()):
        with server.client() as c, server.client() as worker, leader.client() as admin:
            worker.send("BLPOP", A, 0)
            wait_for("it waits at the partition", lambda admin=admin: admin.info("clients")["total_blocking_keys"] == "1")
            equal(c.pipeline([("INCR", B), ("RPUSH", A, "job"), ("LLEN", A), ("INCR", B)]), [1, 1, 0, 2])
            equal(worker.read(), [A.encode(), b"job"])
        assert counted(server) > 0, "nothing was bundled"


@test
def replies_do_not_pile_up_for_a_client_that_reads_none():
    value = b"v" * 1_000_000
    for server in both_kinds():
        with server.client() as c, server.client() as silent:
            c("SET", A, value)
            before = server.peak_kb()
            send(silent, *[("INCR", B), ("GET", A)] * 500)
            wait_for("the first ones have run", lambda: c("GET", B))
            assert c.is_silent(0.5)
            assert server.peak_kb() - before < 200_000, f"{server.peak_kb() - before} KB more"
            for n in range(1, 501):
                equal(silent.read_n(2), [n, value])


@test
def reads_go_on_where_writes_find_no_memory():
    for server in both_kinds():
        with server.client() as c:
            c.pipeline([("SET", A, 1), ("SET", B, 2)])
            c("CONFIG", "SET", "maxmemory", 1)
            for each in c("CLUSTER", "NODES").splitlines() if "join" in server.options else ():
                Client(int(each.split()[1].split(b"@")[0].split(b":")[1]))("CONFIG", "SET", "maxmemory", 1)
            replies = c.pipeline([("GET", A), ("SET", B, 3), ("DEL", A), ("GET", B)])
            equal([str(reply)[:4] for reply in replies], ["b'1'", "OOM ", "1", "b'2'"])


COUNTING = [*(("INCR", key) for key in KEYS), ("GET", A), ("SETNX", A, 7), ("INCR", A)]
COUNTED = [1, 1, 1, 1, b"1", 0, 2]


@test
def a_bundle_whose_replies_are_lost_gets_them_from_the_log():
    server, leader, relay = follower_and_leader(rebalance="no", **CALM)
    for each in (server, leader):
        has_one_order(each)
    with server.client(timeout=10 * PATIENCE) as c, leader.client() as other:
        c("DEL", *KEYS)
        relay.is_mute = True
        send(c, *COUNTING)
        # A leader that is slow ends it early, and the rest goes to the next one.
        is_whole = wait_for("it is committed", lambda: other("GET", A)) == b"2"
        leader.kill()
        equal(c.read_n(len(COUNTED)), COUNTED)
        equal(c("MGET", *KEYS), [b"2", b"1", b"1", b"1"])
    assert counted(server) >= (len(COUNTED) if is_whole else 1)
    equal(lost_writes(server), {"answered": 1})


if __name__ == "__main__":
    main()
