"""A relay between nodes, which loses or delays what they send."""

import contextlib
import select
import socket
import threading

from bystanders import logs_replies
from harness import Server, ports, wait_for
from nodes import lead_all, members, node, voters


class Relay:
    """Stands in front of a node's cluster port."""

    def __init__(self, target: int, *, records=False):
        self.port, self.target = ports.take(), target
        self.refuses = False  # new connections
        self.is_mute = False  # what the node sends is lost
        self.shuns: Relay | None = None  # connections of the node behind that one end at its hello
        self.delays: bytes | None = None  # the dialer's side is closed when it sends this in clear, which is kept
        self.seen = bytearray() if records else None  # all that has passed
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
                if self.seen is not None:
                    self.seen += data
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
    logs_replies([first, leader])
    lead_all(leader, 4)
    return first, leader, relay
