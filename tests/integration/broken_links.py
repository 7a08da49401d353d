#!/usr/bin/env python3
"""Links between nodes that break while requests are under way."""

import contextlib
import select
import socket
import threading

from harness import Server, equal, main, ports, test, wait_for
from nodes import lead_all, members, node, voters


class Relay:
    """Stands in front of a node's cluster port."""

    def __init__(self, target: int):
        self.port, self.target = ports.take(), target
        self.refuses = False  # new connections
        self.is_mute = False  # what the node sends is lost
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
                if source is near or not self.is_mute:
                    sink.sendall(data)
        except OSError:
            near.close()
            far.close()
            return False
        return True


def follower_and_leader() -> tuple[Server, Server, Relay]:
    """The others dial the leader of all partitions through the relay."""
    options = {"partitions": 4, "cores": 1}
    first = node(**options)
    relay = Relay(ports.take())
    leader = Server(cluster_port=relay.target, cluster_secret="secret", cluster_announce=f"127.0.0.1:{relay.port}",
                    join=f"127.0.0.1:{first.options['cluster_port']}", **options)  # fmt: skip
    for each in (first, leader, node(first, **options)):
        wait_for("all vote", lambda each=each: voters(each, 3) and members(each, 3))
    lead_all(leader, 4)
    return first, leader, relay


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


main()
