#!/usr/bin/env python3
"""Pipelines that a follower has sent to the leader, or queued for it: large replies, pauses and kills."""

# also under: asan

import contextlib
import itertools
import time

from distributed_loads import A, B, multi
from harness import SANITIZER, ReplyError, Server, equal, long, main, test, wait_for, working
from nodes import cluster, lead_all, paused, spread_leaders
from resp import encode
from slots import key_of

MEGABYTE = b"x" * 1_000_000


def leader_and_follower(**options) -> tuple[Server, Server]:
    leader, follower, _ = cluster(**({"partitions": 4, "cores": 1, "cluster_election_timeout": 2000} | options))
    lead_all(leader, 4)
    with follower.client() as c:
        wait_for("the cluster's version is known", lambda: not isinstance(c.ask("SESSION", "OPEN", "v", 1), ReplyError))
    return leader, follower


def send(c, requests: list[tuple]) -> None:
    c.send_raw(b"".join(encode(*request) for request in requests))


def count(server: Server, field: str) -> int:
    with server.client() as c:
        return int(c.info("stats")[field])


def read_large(requests: list[tuple], expected, clients: int, times: int, **options) -> None:
    """Each client sends the requests so many times. The last of them has a reply of a megabyte."""
    leader, follower = leader_and_follower(**options)
    with contextlib.ExitStack() as stack:
        other, *readers = (stack.enter_context(follower.client()) for _ in range(clients + 1))
        other("SET", A, MEGABYTE)
        other("HSET", f"{{{A}}}hash", *itertools.chain(*((field, MEGABYTE[:20_000]) for field in range(50))))
        sums = itertools.count(1)
        before_kb = leader.peak_kb()
        with working(lambda: equal(other("INCR", f"{{{A}}}n"), next(sums))):
            for c in readers:
                c.pipeline([("GET", "missing")] * 100)  # so that the follower expects small replies
            for c in readers:
                send(c, requests * times)
            for _ in range(times):
                for c in readers:
                    reply = c.read_n(len(requests))[-1]
                    assert not isinstance(reply, ReplyError) and expected(reply), str(reply)[:200]
        if not SANITIZER:
            replies_kb = clients * times * 1000
            assert leader.peak_kb() - before_kb < replies_kb * 2 // 3, f"the leader grew from {before_kb} to {leader.peak_kb()} kB"


@test
def large_reads_put_no_other_client_in_doubt():
    read_large([("GET", A)], lambda reply: reply == MEGABYTE, clients=1, times=320)


@long
@test
def nor_do_those_of_many_clients_and_cores():
    read_large([("GET", A)], lambda reply: reply == MEGABYTE, clients=32, times=14, cores=2)


@long
@test
def nor_do_large_collections():
    read_large([("HGETALL", f"{{{A}}}hash")], lambda reply: len(reply) == 100, clients=1, times=320)


@long
@test
def nor_does_a_series():
    read_large([("MGET", A, B)], lambda reply: reply == [MEGABYTE, None], clients=4, times=100)


@test
def a_pause_holds_what_is_queued_behind_a_series():
    leader, follower = leader_and_follower()
    with follower.client() as c, follower.client() as admin:
        c.pipeline([("GET", "missing")] * 100)
        with paused(leader):
            before = count(follower, "forwarded_requests_sent")
            send(c, multi(("INCR", A)) * 2)
            wait_for("the series has left", lambda: count(follower, "forwarded_requests_sent") >= before + 2)
            send(c, multi(("GET", A)) + multi(("INCR", A)) * 5)
            admin("PING")
            admin("CLIENT", "PAUSE", 600_000, "WRITE")
        equal(c.read_n(11)[2::3], [[1], [2], [b"2"]])
        assert c.is_silent(0.5)
        equal(admin("GET", A), b"2")
        admin("CLIENT", "UNPAUSE")
        equal(c.read_n(13)[::3], [[3], [4], [5], [6], [7]])


@test
def a_kill_ends_a_series_at_its_leader():
    leader, follower = leader_and_follower(busy_reply_threshold=600_000)
    with follower.client() as c, follower.client() as admin:
        own = c("CLIENT", "ID")
        c.pipeline([("GET", "missing")] * 100)
        before = count(leader, "forwarded_requests_received")
        send(c, [("EVAL", "while true do end", 1, A)] + multi(("INCR", A)) * 5)
        wait_for("the leader has the series", lambda: count(leader, "forwarded_requests_received") >= before + 6)
        send(c, multi(("INCR", A)) * 5)
        equal(admin("CLIENT", "KILL", "ID", own), 1)
        wait_for("the script is killed", lambda: admin.ask("SCRIPT", "KILL") == "OK")
        admin.send("EVAL", "return 1", 1, A)
        equal(admin.read(), 1)
        assert admin.is_silent(0.5)
        equal(admin("GET", A), None)


def leave_unread(spread: bool, then) -> None:
    """A client asks for 300 MB from several partitions, and reads nothing until `then` has it."""
    leader, follower, third = cluster(partitions=4, cores=1, rebalance="no", cluster_election_timeout=2000)
    spread_leaders([leader, third]) if spread else lead_all(leader, 4)
    with follower.client() as c, follower.client() as other:
        wait_for("the cluster's version is known", lambda: not isinstance(c.ask("SESSION", "OPEN", "v", 1), ReplyError))
        keys = [key_of(partition, 4) for partition in range(4)]
        for _ in range(100):  # so that the follower expects small replies
            c("MGET", *keys)
        for key in keys:
            other("SET", key, MEGABYTE[:250_000])
        before_kb = follower.peak_kb()
        send(c, [("MGET", *keys)] * 300)
        wait_for("replies wait for the client", lambda: int(other.info("memory")["mem_clients_normal"]) > 16 << 20)
        time.sleep(2.5)  # longer than cluster-retry-timeout
        assert int(other.info("memory")["mem_clients_normal"]) < 60 << 20
        then(c)
        assert SANITIZER or follower.peak_kb() - before_kb < 150_000, (before_kb, follower.peak_kb())


def send_more_and_read(c) -> None:
    # A client that sends everything before it reads must not wait for ever.
    send(c, [("PING",), *[("EXISTS", MEGABYTE)] * 20])
    for _ in range(300):
        assert c.read() == [MEGABYTE[:250_000]] * 4
    equal(c.read_n(21), ["PONG", *[0] * 20])


@test
def reads_of_several_partitions_wait_until_their_client_reads():
    leave_unread(spread=False, then=send_more_and_read)


@long
@test
def so_do_those_of_several_leaders():
    leave_unread(spread=True, then=send_more_and_read)


main()
