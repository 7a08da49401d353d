#!/usr/bin/env python3
"""Links between nodes that break while requests are under way."""

import signal
import time

from bystanders import logs_replies
from distributed_loads import multi
from harness import PATIENCE, Server, equal, main, ports, test, wait_for
from nodes import cluster, lead_all, members, node, node_id, raft, voters
from relay import Relay, behind, follower_and_leader
from resp import encode
from slots import key_of

A, B = key_of(0, 4), key_of(1, 4)


@test
def links_that_are_reset_all_at_once_depose_nobody():
    options = {"cores": 1, "partitions": 1, "cluster_election_timeout": 1500}
    relays = [Relay(ports.take()) for _ in range(3)]
    leader = Server(cluster_port=relays[0].target, cluster_announce=f"127.0.0.1:{relays[0].port}", cluster_secret="secret",
                    founds=True, bootstrap_wait=0, **options)  # fmt: skip
    nodes = [leader] + [behind(relay, leader, **options) for relay in relays[1:]]
    wait_for("all vote", lambda: all(voters(each, 3) and members(each, 3) for each in nodes))
    term = raft(leader)["term"]
    time.sleep(1.5)  # a node gives no vote for a timeout after its start
    for _ in range(5):
        for relay in relays:
            relay.cut(tells_node=True)
        time.sleep(0.2)
        wait_for("all are linked", lambda: all(len(each.client()("CLUSTER", "LINKS")) == 4 for each in nodes))
    equal([raft(each)["term"] for each in nodes], [term] * 3)


@test
def a_job_goes_to_the_worker_whose_link_broke_on_one_side():
    follower, leader, relay = follower_and_leader()
    with follower.client() as worker, leader.client() as c:
        worker.send("BLPOP", "a", "b", 0)
        assert worker.is_silent(0.5)
        relay.refuses = True
        relay.cut(tells_node=False)
        assert worker.is_silent(0.5)  # it is asked again, by the link that the leader has dialed
        equal(c("RPUSH", "a", "job"), 1)
        equal(worker.read(), [b"a", b"job"])


@test
def a_read_isnt_repeated_behind_a_later_write_of_its_connection():
    follower, leader, relay = follower_and_leader()
    with follower.client() as c, leader.client() as other:
        c("RPUSH", "jobs", "one", "two")
        relay.is_mute = True
        c.send("LRANGE", "jobs", 0, -1)
        c.send("ONCE", "id", "DEL", "jobs")
        wait_for("the leader has done both", lambda: other("EXISTS", "jobs") == 0)
        relay.cut(tells_node=True)
        equal(c.read_n(2), [[b"one", b"two"], 1])


def send_twice(c, relay: Relay, requests: list[tuple]) -> None:
    """Their first packet is delayed. The node sends them again, by the link that the leader has dialed."""
    wait_for("the follower forwards", lambda: c.ask("MSET", A, "first", B, "first") == "OK")
    relay.refuses, relay.delays = True, b"delayed"
    last = c.pipeline(requests)[-1]
    assert last in ("OK", ["OK"]), last


def overtake(requests: list[tuple], **options) -> None:
    follower, leader, relay = follower_and_leader(cluster_encryption="no", **options)
    with follower.client() as c, leader.client() as other:
        send_twice(c, relay, requests)
        equal([c("SET", A, "later"), c("SET", B, "later")], ["OK", "OK"])
        relay.deliver_delayed()
        equal(other("MGET", A, B), [b"later", b"later"])


@test
def a_delayed_write_doesnt_overwrite_a_later_one():
    overtake([("SET", B, "delayed")])


@test
def nor_does_one_over_several_partitions_and_cores():
    overtake([("MSET", A, "delayed", B, "delayed")], cores=2)


@test
def nor_does_a_series():
    overtake(multi(("SET", A, "delayed")) + multi(("SET", B, "delayed")))


@test
def nor_does_it_when_the_leadership_has_left_and_returned():
    options = {"partitions": 4, "cores": 1, "rebalance": "no", "cluster_encryption": "no"}
    follower, relay = node(**options), Relay(ports.take())
    leader, third = behind(relay, follower, **options), node(follower, **options)
    wait_for("all vote", lambda: all(voters(each, 3) and members(each, 3) for each in (follower, leader, third)))
    logs_replies([follower])
    lead_all(leader, 4)
    with follower.client() as c, leader.client() as other:
        send_twice(c, relay, [("SET", A, "delayed")])
        lead_all(third, 1)
        wait_for("the follower knows that", lambda: raft(follower)["term"] == raft(third)["term"])
        wait_for("the next write is done", lambda: c.ask("SET", A, "later") == "OK")
        lead_all(leader, 1)
        other("GET", A)
        relay.deliver_delayed()
        equal(other("GET", A), b"later")


@test
def nor_does_it_when_the_later_write_meets_contention():
    options = {"partitions": 4, "cores": 1, "rebalance": "no", "cluster_encryption": "no"}
    follower, relays = node(**options), [Relay(ports.take()), Relay(ports.take())]
    pairs = [(behind(relay, follower, **options), relay) for relay in relays]
    # Under contention the leader with the lowest id coordinates.
    (third, _), (leader, relay) = sorted(pairs, key=lambda pair: node_id(pair[0]))
    wait_for("all vote", lambda: all(voters(each, 3) and members(each, 3) for each in (follower, leader, third)))
    logs_replies([follower])
    lead_all(leader, 4)
    lead_all(third, 1)
    with follower.client() as c, third.client() as rival, leader.client() as other:
        for _ in range(30):
            for each in (c, rival):
                each.send("MSET", f"{{{A}}}x", 1, f"{{{B}}}x", 1)
            c.read()
            rival.read()
        send_twice(c, relay, [("SET", B, "delayed")])
        wait_for("the next write is done", lambda: c.ask("MSET", A, "later", B, "later") == "OK")
        relay.deliver_delayed()
        equal(other("GET", B), b"later")


@test
def a_refused_once_isnt_repeated_behind_a_later_write():
    follower, leader, relay = follower_and_leader(once_max_memory="1kb")
    with follower.client() as c, leader.client() as other:
        ids = iter(range(1000))
        wait_for("there is no room for receipts", lambda: str(c.ask("ONCE", next(ids), "INCR", f"{{{A}}}n")).startswith("ONCEFULL"))
        pipeline = [("ONCE", "id", "RPUSH", A, "earlier"), ("RPUSH", A, "later")]
        # While no reply is lost, the later write only waits for a moment.
        replies = c.pipeline(pipeline * 20)
        assert all(str(reply).startswith("ONCEFULL") for reply in replies[::2]), replies
        equal(replies[1::2], list(range(1, 21)))
        c("DEL", A)

        def received() -> int:
            return int(other.info("stats")["forwarded_requests_received"])

        relay.is_mute, before = True, received()
        c.send_raw(b"".join(encode(*request) for request in pipeline))
        wait_for("the leader has both", lambda: received() >= before + 2)
        other("CONFIG", "SET", "once-max-memory", "1mb")
        relay.cut(tells_node=True)
        equal(c.read_n(2), [1, 2])
        equal(other("LRANGE", A, 0, -1), [b"earlier", b"later"])


@test
def a_node_that_is_back_before_its_links_end_is_no_copy():
    _, leader, relay = follower_and_leader(flush_interval_ms=100)
    # So that it knows the others at its next start without asking them.
    last = int(raft(leader, "meta")["last"])
    wait_for("its store has the members", lambda: int(raft(leader, "meta")["stored"]) >= last)
    relay.abandon()
    leader.kill()
    leader.start()
    with leader.client() as c:
        wait_for("the others let it in", lambda: c.ask("SET", "k", "v") == "OK")


@test
def a_node_that_dies_while_it_joins_is_no_copy():
    first, second = cluster(2)
    relay = Relay(first.options["cluster_port"])
    new = Server(start=False, cluster_port=ports.take(), cluster_secret="secret", join=f"127.0.0.1:{relay.port}")
    second.pause()  # so that it isn't let in yet
    try:
        new.launch()
        wait_for("it has asked", lambda: "it was asked to let this node in" in new.log_text())
        relay.abandon()
        new.kill()
    finally:
        second.process.send_signal(signal.SIGCONT)
    new.start()
    wait_for("it votes", lambda: voters(new, 3))


@test
def a_partition_goes_on_while_its_leader_cant_reach_that_of_the_first():
    options = {"partitions": 2, "cores": 1, "cluster_retry_timeout": 60_000}
    between = node(**options)
    relays = [Relay(ports.take()), Relay(ports.take())]
    first, second = (behind(relay, between, **options) for relay in relays)
    for each in (between, first, second):
        wait_for("all vote", lambda each=each: voters(each, 3) and members(each, 3))
    lead_all(second, 2)
    lead_all(first, 1)
    relays[0].shuns, relays[1].shuns = relays[1], relays[0]
    for relay in relays:
        relay.cut(tells_node=True)
    peer = f"partition_1_peer_{node_id(first)}"
    wait_for("it is missed", lambda: raft(second, peer)["active"] == "0")
    keys = [key_of(0, 2), key_of(1, 2)]
    with between.client() as both, second.client() as c:
        both.send("MGET", *keys)
        wait_for("leaders are to come together", lambda: "is to be led" in between.log_text())
        deadline = time.monotonic() + 2 * PATIENCE
        for i in range(200):
            equal(c("SET", keys[1], "v"), "OK")
            assert time.monotonic() < deadline, f"only {i} writes"
        relays[0].shuns = relays[1].shuns = None
        equal(both.read(), [None, b"v"])


main()
