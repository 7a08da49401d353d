#!/usr/bin/env python3
"""Requests that need whole partitions, beside distributed transactions that follow each other on slow links."""

# long tests: faults

import contextlib

from distributed_loads import transaction
from harness import SLOWNESS, Server, equal, long, main, ports, test, wait_for, working
from placed import places, rests
from regions import Link
from slots import key_of

KEYS = [key_of(partition, 3) for partition in range(3)]
WHOLE = [("EVAL", "return redis.call('incr', KEYS[1])", 1, "x"), ("DBSIZE",)]


@contextlib.contextmanager
def gathered_under_load():
    """Yields a client of the node that leads all partitions, and the link, which all nodes use."""
    with contextlib.closing(Link(0)) as link:
        own = [ports.take() for _ in range(4)]
        announced = [f"127.0.0.1:{link.port_for(0, port)}" for port in own]
        options = {"cores": 1, "partitions": 3, "replication_factor": 3, "cluster_secret": "secret", "cluster_nodes": " ".join(announced)}
        options |= {"cluster_election_timeout": 3000 * SLOWNESS, "cluster_retry_timeout": 5000 * SLOWNESS}
        nodes = [Server(start=False, cluster_port=port, cluster_announce=address, **options) for port, address in zip(own, announced)]
        for each in nodes:
            each.launch()
        for each in nodes:
            each.wait_ready()
        wait_for("each has its share", lambda: rests(nodes, 3), 60)
        c = nodes[0].client()
        wait_for("they are gathered", lambda: isinstance(transaction(c, *WHOLE), list))
        (leader,) = {row["leader"] for row in places(nodes[0])}
        c = next(one for one in (each.client() for each in nodes) if one("CLUSTER", "MYID").decode() == leader)
        link.delay_s = 0.015
        workers = [each.client() for each in nodes * 2]
        with working(*(lambda worker=worker: transaction(worker, *(("INCR", key) for key in KEYS)) for worker in workers)):
            wait_for("transactions flow", lambda: int(c("GET", KEYS[0]) or 0) > 10)
            yield c, link
            link.delay_s = 0


@long
@test
def a_request_for_one_leader_runs_and_the_others_go_on():
    with gathered_under_load() as (c, _):
        first = transaction(c, *WHOLE)[0]
        for more in range(1, 6):
            equal(transaction(c, *WHOLE), [first + more, 4])
            count = int(c("GET", KEYS[0]))
            wait_for("transactions flow again", lambda count=count: int(c("GET", KEYS[0])) > count)


@long
@test
def it_waits_no_longer_than_cluster_retry_timeout():
    with gathered_under_load() as (c, link):
        c("CONFIG", "SET", "cluster-retry-timeout", 100)
        link.delay_s = 0.1
        before, replies = int(c("GET", "x")), []

        def is_refused() -> bool:
            replies.append(transaction(c, *WHOLE))
            return "were busy or changing" in str(replies[-1])

        wait_for("it is refused", is_refused)
        equal(int(c("GET", "x")), before + sum(isinstance(reply, list) for reply in replies))


main()
