#!/usr/bin/env python3
"""A connection that closes delivers the replies that are due."""

# also under: asan

import contextlib
import re
import socket
import time

from harness import Client, Server, equal, long, main, test, wait_for
from nodes import cluster, lead_all, leader_of, others, paused
from resp import Closed, encode
from slots import key_of

VALUE = b"x" * 100_000
CLOSE_DEADLINE_S = 5  # of server/session.cc


def with_value() -> tuple[Server, Client]:
    server = Server(cores=1)
    admin = server.client()
    admin("SET", "k", VALUE)
    return server, admin


def has_quit(admin: Client) -> bool:
    return "cmdstat_quit" in admin.info("commandstats")


@test
def requests_behind_quit_cost_no_reply():
    # The replies of the first fit into the kernel's buffers, and those of the second don't.
    for count in (5, 120):
        server, admin = with_value()
        with server.client() as c:
            c.send_raw(encode("GET", "k") * count + encode("QUIT"))
            wait_for("QUIT has run", lambda: has_quit(admin))
            with contextlib.suppress(Closed):
                c.send_raw(encode("SET", "k", VALUE) * 100)
            replies = c.wait_closed()
            equal(len(replies), count + 1)
            assert replies == [VALUE] * count + ["OK"]
        wait_for("it is gone", lambda: admin.info("clients")["connected_clients"] == "1")


@test
def replies_may_be_read_long_after_quit():
    server, admin = with_value()
    with server.client() as c:
        c.send_raw(encode("GET", "k") * 120 + encode("QUIT"))
        wait_for("QUIT has run", lambda: has_quit(admin))
        time.sleep(CLOSE_DEADLINE_S + 1)
        equal(len(c.wait_closed()), 121)


@long
@test
def a_slow_reader_gets_all_before_its_protocol_error():
    server, _ = with_value()
    with server.client() as c:
        c.send_raw(encode("GET", "k") * 80 + b"*x\r\n")
        for i in range(80):
            assert c.read() == VALUE
            if i < 40:
                time.sleep(2 * CLOSE_DEADLINE_S / 40)
        assert "Protocol error" in str(c.read())


@test
def a_wait_behind_a_half_close_costs_no_earlier_reply():
    nodes = cluster(partitions=1, cores=1, cluster_election_timeout=3000)
    leader = leader_of(nodes)
    first, second = others(nodes, leader)
    with leader.client() as admin, leader.client() as c:
        with paused(first), paused(second):
            c.send_raw(encode("INCR", "n") + encode("BLPOP", "list", 0) + encode("INCR", "n"))
            wait_for("it waits", lambda: admin.info("clients")["blocked_clients"] == "1")
            c.socket.shutdown(socket.SHUT_WR)
            wait_for("it waits no more", lambda: admin.info("clients")["blocked_clients"] == "0")
        equal(c.wait_closed(), [1])
        equal([admin("RPUSH", "list", "a"), admin("LLEN", "list"), admin("GET", "n")], [1, 1, b"1"])


@test
def a_half_close_in_a_pause_costs_no_earlier_reply():
    nodes = cluster(partitions=4, cores=1, rebalance="no", cluster_election_timeout=5000, cluster_retry_timeout=20_000)
    lead_all(nodes[0], 4)
    with nodes[1].client() as admin, nodes[1].client() as c:
        wait_for("it knows the leader", lambda: admin.ask("CLUSTER", "READY") == "OK")
        c.pipeline([("GET", "missing")] * 100)  # after small replies, many requests may be under way
        with paused(nodes[0]):
            c.send_raw(encode("EVAL", "return redis.call('incr', KEYS[1])", 1, "n") * 3)
            wait_for("they are on their way", lambda: b"cmd=eval" in admin("CLIENT", "LIST"))
            admin("CLIENT", "PAUSE", 60_000, "WRITE")
            c.send("MSET", key_of(2, 4), 1, key_of(3, 4), 1)
            c.socket.shutdown(socket.SHUT_WR)
            time.sleep(0.5)  # the requests of a client that is gone are cancelled sooner
        equal(c.wait_closed(), [1, 2, 3])


@test
def a_closing_connection_can_be_killed_and_evicted():
    for evicts in (False, True):
        server, admin = with_value()
        with server.client() as c:
            c.send_raw(encode("GET", "k") * 80 + b"*x\r\n")
            wait_for("it is closing", lambda: b"A" in b"".join(re.findall(rb"flags=(\w+)", admin("CLIENT", "LIST"))))
            if evicts:
                admin("CONFIG", "SET", "maxmemory-clients", "1mb")
                wait_for("it is evicted", lambda: admin.info("stats")["evicted_clients"] == "1")
            else:
                equal(admin("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes"), 1)
            assert len(c.wait_closed()) < 80


if __name__ == "__main__":
    main()
