#!/usr/bin/env python3
"""Links between nodes that break while requests are under way."""

import contextlib
import select
import signal
import socket
import threading
import time

from distributed_loads import multi
from harness import PATIENCE, ReplyError, Server, equal, main, ports, test, wait_for
from nodes import cluster, lead_all, members, node, node_id, raft, voters
from resp import encode
from slots import key_of

A, B = key_of(0, 4), key_of(1, 4)


class Relay:
    """Stands in front of a node's cluster port."""

    def __init__(self, target: int):
        self.port, self.target = ports.take(), target
        self.refuses = False  # new connections
        self.is_mute = False  # what the node sends is lost
        self.shuns: Relay | None = None  # connections of the node behind that one end at its hello
        self.delays: bytes | None = None  # the dialer's side is closed when it sends this, which is kept
        self._delayed: tuple[socket.socket, bytes] | None = None
        self._lock = threading.Lock()
        self._pairs: list[tuple[socket.socket, socket.socket]] = []
        self._untold: list[socket.socket] = []
        self._listener = socket.create_server(("127.0.0.1", self.port))
        threading.Thread(target=self._run, daemon=True).start()

    def cut(self, tells_node: bool) -> None:
        with self._lock:
            for near, far in self._pairs:
                near.close()
                far.close() if tells_node else self._untold.append(far)
            self._pairs, self.is_mute = [], False

    def abandon(self) -> None:
        """The connections stay open, and nothing is passed on any more."""
        with self._lock:
            self._untold += [end for pair in self._pairs for end in pair]
            self._pairs = []

    def deliver_delayed(self) -> None:
        """Returns when the node has read what was kept, or has closed that connection."""
        far, data = self._delayed
        with far, contextlib.suppress(ConnectionError):
            far.sendall(data)
            far.shutdown(socket.SHUT_WR)
            while far.recv(1 << 16):
                pass

    def _run(self) -> None:
        while True:
            sockets = [self._listener, *(end for pair in self._pairs for end in pair)]
            with contextlib.suppress(OSError, ValueError):  # one was closed meanwhile
                ready = select.select(sockets, [], [], 0.01)[0]
                with self._lock:
                    if self._listener in ready:
                        self._accept()
                    self._pairs = [pair for pair in self._pairs if self._pass_on(*pair, ready)]

    def _accept(self) -> None:
        near = self._listener.accept()[0]
        if self.refuses:
            return near.close()
        pair = (near, socket.create_connection(("127.0.0.1", self.target)))
        for end in pair:
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._pairs.append(pair)

    def _pass_on(self, near: socket.socket, far: socket.socket, ready: list) -> bool:
        try:
            for source, sink in ((near, far), (far, near)):
                if source not in ready:
                    continue
                if not (data := source.recv(1 << 16)):
                    raise OSError("closed")
                if self.shuns and b"HFHL" in data and b"127.0.0.1:%d" % self.shuns.port in data:
                    raise OSError("shunned")
                if source is near and self.delays and self.delays in data:
                    self.delays, self._delayed = None, (far, data)
                    near.close()
                    return False
                if source is near or not self.is_mute:
                    sink.sendall(data)
        except OSError:
            near.close()
            far.close()
            return False
        return True


def behind(relay: Relay, first: Server, **options) -> Server:
    return Server(cluster_port=relay.target, cluster_secret="secret",
                  cluster_announce=f"127.0.0.1:{relay.port}",
                  join=f"127.0.0.1:{first.options['cluster_port']}", **options)  # fmt: skip


def follower_and_leader(**options) -> tuple[Server, Server, Relay]:
    """The others dial the leader of all partitions through the relay."""
    options = {"partitions": 4, "cores": 1} | options
    first = node(**options)
    relay = Relay(ports.take())
    leader = behind(relay, first, **options)
    for each in (first, leader, node(first, **options)):
        wait_for("all vote", lambda each=each: voters(each, 3) and members(each, 3))
    lead_all(leader, 4)
    return first, leader, relay


@test
def links_that_are_reset_all_at_once_depose_nobody():
    options = {"cores": 1, "partitions": 1, "cluster_election_timeout": 1500}
    relays = [Relay(ports.take()) for _ in range(3)]
    leader = Server(cluster_port=relays[0].target, cluster_announce=f"127.0.0.1:{relays[0].port}", cluster_secret="secret",
                    bootstrap="yes", bootstrap_wait=0, **options)  # fmt: skip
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
        jobs, deleted = c.read_n(2)
        assert jobs == [b"one", b"two"] or str(jobs).startswith("TRYAGAIN"), jobs
        equal(deleted, 1)


def put_in_doubt(c, relay: Relay, requests: list[tuple]) -> None:
    """Their packet is delayed. The next requests take the link that the leader has dialed."""
    wait_for("the follower forwards", lambda: c.ask("MSET", A, "first", B, "first") == "OK")
    relay.refuses, relay.delays = True, b"delayed"
    last = c.pipeline(requests)[-1]
    assert str(last).startswith("INDOUBT"), last


def overtake(requests: list[tuple], **options) -> None:
    follower, leader, relay = follower_and_leader(**options)
    with follower.client() as c, leader.client() as other:
        put_in_doubt(c, relay, requests)
        wait_for("the next write is done", lambda: c.ask("SET", B, "later") == "OK")
        relay.deliver_delayed()
        equal(other("MGET", A, B), [b"first", b"later"])


@test
def a_write_in_doubt_doesnt_overwrite_a_later_one():
    overtake([("SET", B, "delayed")])


@test
def nor_does_one_over_several_partitions_and_cores():
    overtake([("MSET", A, "delayed", B, "delayed")], cores=2)


@test
def nor_does_a_series():
    overtake(multi(("SET", A, "delayed")) + multi(("SET", B, "delayed")))


@test
def nor_does_it_when_the_leadership_has_left_and_returned():
    options = {"partitions": 4, "cores": 1, "rebalance": "no"}
    follower, relay = node(**options), Relay(ports.take())
    leader, third = behind(relay, follower, **options), node(follower, **options)
    wait_for("all vote", lambda: all(voters(each, 3) and members(each, 3) for each in (follower, leader, third)))
    lead_all(leader, 4)
    with follower.client() as c, leader.client() as other:
        put_in_doubt(c, relay, [("SET", A, "delayed")])
        lead_all(third, 1)
        wait_for("the follower knows that", lambda: raft(follower)["term"] == raft(third)["term"])
        wait_for("the next write is done", lambda: c.ask("SET", A, "later") == "OK")
        lead_all(leader, 1)
        other("GET", A)
        relay.deliver_delayed()
        equal(other("GET", A), b"later")


@test
def nor_does_it_when_the_later_write_meets_contention():
    options = {"partitions": 4, "cores": 1, "rebalance": "no"}
    follower, relays = node(**options), [Relay(ports.take()), Relay(ports.take())]
    pairs = [(behind(relay, follower, **options), relay) for relay in relays]
    # Under contention the leader with the lowest id coordinates.
    (third, _), (leader, relay) = sorted(pairs, key=lambda pair: node_id(pair[0]))
    wait_for("all vote", lambda: all(voters(each, 3) and members(each, 3) for each in (follower, leader, third)))
    lead_all(leader, 4)
    lead_all(third, 1)
    with follower.client() as c, third.client() as rival, leader.client() as other:
        for _ in range(30):
            for each in (c, rival):
                each.send("MSET", f"{{{A}}}x", 1, f"{{{B}}}x", 1)
            c.read()
            rival.read()
        put_in_doubt(c, relay, [("SET", B, "delayed")])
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
        earlier, later = c.read_n(2)
        assert str(later).startswith("INDOUBT"), later
        equal(other("LRANGE", A, 0, -1), [] if isinstance(earlier, ReplyError) else [b"earlier"])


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
