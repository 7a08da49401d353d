#!/usr/bin/env python3
"""A connection's requests take effect in their order, whichever partitions and leaders they have."""

# also under: asan tsan

import contextlib
import socket
import struct
import threading
import time
from collections.abc import Iterator

from bystanders import CALM, logs_replies
from harness import PATIENCE, Client, Server, equal, main, test, wait_for
from nodes import cluster, lead_all, members, node, node_id, others, paused, raft, spread_leaders
from relay import follower_and_leader
from resp import Closed, encode
from slots import key_of

COUNTERS = [key_of(partition, 4) for partition in (2, 0, 3, 1)]
A, B = key_of(0, 4), key_of(1, 4)
INCREMENT = "return redis.call('incr', KEYS[1])"


def round_of(form: str) -> list[tuple]:
    """Increments each of the counters, the first one first."""
    if form == "scripts":
        return [("EVAL", INCREMENT, 1, key) for key in COUNTERS]
    if form == "transactions":
        return [request for key in COUNTERS for request in (("MULTI",), ("INCR", key), ("EXEC",))]
    return [request for key in COUNTERS for request in (("INCR", key), ("GET", A))]


def check_prefix(values: list[bytes | None]) -> int:
    counts = [int(value or 0) for value in values]
    assert counts == sorted(counts, reverse=True) and counts[0] - counts[-1] <= 1, counts
    return counts[0]


@contextlib.contextmanager
def counting(server: Server, form: str) -> Iterator[None]:
    """Rounds stream in until the end of the block or of the server."""
    c, stop = server.client(timeout=10 * PATIENCE), threading.Event()
    requests = round_of(form) * 10

    def count() -> None:
        with contextlib.suppress(OSError, Closed):
            while not stop.is_set():
                c.pipeline(requests)

    thread = threading.Thread(target=count)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
        c.close()


def observe(observer: Client, rounds: int) -> None:
    goal = check_prefix(observer("MGET", *COUNTERS)) + rounds
    deadline = time.monotonic() + 5 * PATIENCE
    while check_prefix(observer("MGET", *COUNTERS)) < goal:
        assert time.monotonic() < deadline, "the counters stand still"


@test
def observers_see_a_prefix_of_a_pipeline():
    nodes = cluster(partitions=4, cores=2, rebalance="no", **CALM)
    for place_leaders in (lambda: lead_all(nodes[0], 4), lambda: spread_leaders(nodes)):
        place_leaders()
        for writer in nodes[:2]:
            for form in ("plain", "scripts", "transactions"):
                with counting(writer, form), nodes[2].client() as observer:
                    observe(observer, rounds=20)


@test
def a_crash_leaves_a_prefix_of_a_pipeline():
    server = Server(cores=4, partitions=4)
    for form in ("plain", "scripts", "transactions") * 3:
        with counting(server, form):
            with server.client() as observer:
                observe(observer, rounds=20)
            server.kill()
        server.start()
        with server.client() as c:
            check_prefix(c("MGET", *COUNTERS))
            c("DEL", *COUNTERS)


@test
def a_job_is_not_popped_before_its_payload_is_there():
    nodes = cluster(partitions=4, rebalance="no", **CALM)
    spread_leaders(nodes)
    with nodes[1].client() as producer, nodes[1].client() as worker, nodes[0].client() as reader:
        for job in range(10):
            worker.send("BLPOP", B, 0)
            producer.send_raw(encode("SET", A, "x" * 3_000_000) + encode("RPUSH", B, job))
            worker.read()
            equal(reader("EXISTS", A), 1)
            equal([*producer.read_n(2), producer("DEL", A)], ["OK", 1, 1])


@test
def a_message_follows_the_write_in_front_of_it():
    follower, leader, relay = follower_and_leader(rebalance="no", **CALM)
    with follower.client() as writer, follower.client() as subscriber, leader.client() as reader:
        subscriber("SUBSCRIBE", "changed")
        writer("SET", A, "old")
        relay.is_mute = True
        writer.send_raw(b"".join(encode(*one) for one in (("SET", A, "new"), ("PUBLISH", "changed", 1), ("SET", A, "newer"), ("PUBLISH", "changed", 2))))
        wait_for("the writer has gone on", lambda: reader("GET", A) == b"newer")
        assert subscriber.is_silent(0.1), "its node doesn't know that yet"
        relay.cut(tells_node=True)
        equal([subscriber.read()[2], subscriber.read()[2]], [b"1", b"2"])
        equal(writer.read_n(4), ["OK", 1, "OK", 1])


@test
def so_does_that_of_a_client_which_is_gone_or_wants_no_replies():
    leader, *followers = cluster(partitions=1, cores=1, rebalance="no", **CALM)
    lead_all(leader, 1)
    with leader.client() as subscriber, leader.client() as admin, leader.client() as muted:
        subscriber("SUBSCRIBE", "changed")
        gone = socket.create_connection(("127.0.0.1", leader.port))
        gone.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        with paused(followers[0]), paused(followers[1]):
            muted.send_raw(encode("CLIENT", "REPLY", "OFF") + encode("SET", "a", 1) + encode("PUBLISH", "changed", "a"))
            gone.sendall(encode("SET", "b", 1) + encode("PUBLISH", "changed", "b"))
            wait_for("both have published", lambda: admin("CLIENT", "LIST").count(b"cmd=publish") == 2)
            gone.close()
            wait_for("one is gone", lambda: admin("CLIENT", "LIST").count(b"cmd=publish") == 1)
            assert subscriber.is_silent(0.05)
        equal({subscriber.read()[2], subscriber.read()[2]}, {b"a", b"b"})


@test
def a_write_waits_while_the_one_before_it_is_in_doubt():
    follower, leader, relay = follower_and_leader(rebalance="no", **(CALM | {"cluster_retry_timeout": 300}))
    with follower.client() as c, follower.client() as other, leader.client() as at_leader:
        equal(at_leader("CLUSTER", "TRANSFER", 1, node_id(follower)), "OK")
        wait_for("it leads", lambda: raft(follower, "partition_1")["role"] == "leader" and c.ask("SET", B, 0) == "OK")
        equal(c("SET", A, 0), "OK")
        with paused(leader):
            c.send("INCR", A)
            relay.cut(tells_node=False)
            assert str(c.read()).startswith("INDOUBT")
            assert c.error("INCR", B).startswith("CLUSTERDOWN")
            equal([c("GET", B), other("INCR", B)], [b"0", 1])
        wait_for("the doubt is over", lambda: c.ask("INCR", B) == 2)


@test
def a_pipeline_waits_for_a_majority_only_once():
    own, *rest = nodes = cluster(partitions=4, rebalance="no", cluster_retry_timeout=500)
    spread_leaders(nodes)
    for each in rest:
        each.kill()
    wait_for("it leads nothing", lambda: all(raft(own, f"partition_{p}")["role"] != "leader" for p in range(4)))
    with own.client() as c:
        began = time.monotonic()
        replies = c.pipeline([("INCR", key) for key in COUNTERS] * 25)
        assert all(str(reply).startswith(("CLUSTERDOWN", "TRYAGAIN")) for reply in replies), replies
        assert time.monotonic() - began < 25, "half of what a wait for each would take"


@test
def a_worker_whose_node_loses_its_copy_stalls_no_failover():
    options = {"partitions": 1, "cores": 1, "replication_factor": 3, "rebalance": "no", "cluster_retry_timeout": 60_000}
    nodes = cluster(**options)
    nodes.append(node(nodes[0], **options))

    def has_copy(server: Server) -> bool:
        return raft(server)["role"] != "none"

    wait_for("all are members", lambda: all(members(each, 4) for each in nodes))
    logs_replies(nodes)
    leader = wait_for("one leads", lambda: next((each for each in nodes if raft(each)["role"] == "leader"), None))
    origin = next(each for each in others(nodes, leader) if has_copy(each))
    spare = next(each for each in nodes if not has_copy(each))
    with origin.client(timeout=10 * PATIENCE) as worker, origin.client() as c, leader.client() as admin:
        worker.send("BLPOP", "jobs", 0)
        wait_for("it waits", lambda: admin.info("clients")["total_blocking_keys"] == "1")
        wait_for("the move begins", lambda: admin.ask("CLUSTER", "MOVE", 0, node_id(origin), node_id(spare)) == "OK")
        wait_for("it has moved", lambda: has_copy(spare) and not has_copy(origin) and b"cluster_rebalancing:0" in admin("CLUSTER", "INFO"))
        with paused(leader):
            equal(c("RPUSH", "jobs", "one"), 1)
            equal(worker.read(), [b"jobs", b"one"])


if __name__ == "__main__":
    main()
