#!/usr/bin/env python3
"""A program that is right with one Redis is right with a cluster, whichever node it uses and whatever fails."""

# also under: asan

import contextlib
import time

from harness import ReplyError, equal, main, test, wait_for
from nodes import cluster, leader_of, others, paused

WITHDRAW = [("MULTI",), ("SET", "balance", 70), ("EXEC",)]


@test
def exec_fails_after_a_watch_that_has_failed():
    nodes = cluster(partitions=1, cores=1, cluster_retry_timeout=300)
    own = others(nodes, leader_of(nodes))[0]
    plain, once, unwatches = clients = [own.client() for _ in range(3)]
    with contextlib.ExitStack() as stack:
        for each in others(nodes, own):
            stack.enter_context(paused(each))
        for c in clients:
            assert c.error("WATCH", "balance").startswith(("CLUSTERDOWN", "TRYAGAIN"))
    with own.client() as c:
        wait_for("another client has paid in", lambda: c.ask("SET", "balance", 150) == "OK")
        equal(plain.pipeline(WITHDRAW)[-1], None)
        assert "TRYAGAIN" in str(once.pipeline([("MULTI",), ("ONCE", "id"), *WITHDRAW[1:]])[-1])
        equal(wait_for("it is read", lambda: isinstance(balance := c.ask("GET", "balance"), bytes) and balance), b"150")
    unwatches("UNWATCH")
    for c in clients:
        equal(wait_for("an answer", lambda c=c: not isinstance(reply := c.pipeline(WITHDRAW)[-1], ReplyError) and [reply]), [["OK"]])


@test
def a_pause_holds_the_clients_of_all_nodes():
    nodes = cluster(partitions=2, cores=2)
    writers = [each.client() for each in nodes for _ in range(2)]
    with nodes[0].client() as admin:
        admin("CLIENT", "PAUSE", 600_000, "WRITE")
        for writer in writers:
            writer.send("INCR", "n")
        for each in nodes:
            wait_for("its clients are held", lambda each=each: each.client().info("clients")["blocked_clients"] == "2")
        equal(admin("GET", "n"), None)
    nodes[1].client()("CLIENT", "UNPAUSE")
    equal(sorted(writer.read() for writer in writers), [1, 2, 3, 4, 5, 6])


@test
def a_node_that_stood_still_drops_what_its_clients_have_given_up():
    nodes = cluster(partitions=1, cores=1, cluster_retry_timeout=20_000)
    own = leader_of(nodes)
    first, patient = own.client(), own.client()
    equal([first("INCR", "n"), patient("INCR", "other")], [1, 1])
    with paused(own):
        patient.send("INCR", "other")
        for attempt in (first, own.client()):
            attempt.send("INCR", "n")
            time.sleep(1.1)  # the library's timeout
            attempt.close()
        last = own.client()
        last.send("INCR", "n")
    equal([last.read(), patient.read(), last("GET", "n")], [2, 2, b"2"])


if __name__ == "__main__":
    main()
