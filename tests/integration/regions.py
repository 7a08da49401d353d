"""A cluster in two regions, and the link between them."""

import collections
import contextlib
import os
import selectors
import socket
import threading
import time

from harness import ROOT, SLOWNESS, Server, ports, temp_dir, wait_for
from nodes import members, node_id
from placed import places

EAST, WEST = "east-a east-b east-c", "west-a west-b west-c"
# With $HOLDFAST_DISTANT=yes all regions are 80 ms apart, and have many partitions.
IS_DISTANT = os.environ.get("HOLDFAST_DISTANT") == "yes"
PARTITIONS = 24 if IS_DISTANT else 4


class Link:
    """Relays connections, each byte after half a round trip. While it is cut they are held, as TCP would hold them."""

    MOST_CHUNKS = 256  # on their way in one direction of a connection
    TICK_S = 0.004

    def __init__(self, round_trip_ms: float):
        self.delay_s = round_trip_ms / 2000
        self.is_cut = False
        self.cut_off: set[int] = set()  # the cluster ports of single nodes for which it is cut
        self._nodes: dict[socket.socket, tuple[int, int]] = {}  # the cluster ports at both ends
        self._closed = False
        self._selector = selectors.DefaultSelector()
        self._ways: dict[socket.socket, tuple[socket.socket, collections.deque]] = {}  # by source
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def port_for(self, origin: int, target: int) -> int:
        port = ports.take()
        self._selector.register(socket.create_server(("127.0.0.1", port)), selectors.EVENT_READ, (origin, target))
        return port

    def close(self) -> None:
        self._closed = True
        self._thread.join()
        for end in [*self._ways, *(key.fileobj for key in self._selector.get_map().values())]:
            end.close()
        self._selector.close()

    def _run(self) -> None:
        while not self._closed:
            time.sleep(self.TICK_S)
            if self.is_cut:
                continue
            for key, _ in self._selector.select(0):
                self._accept(key.fileobj, *key.data) if key.data else self._read(key.fileobj)
            now = time.monotonic()
            for source in [source for source, (_, chunks) in self._ways.items() if chunks]:
                if source in self._ways and self.cut_off.isdisjoint(self._nodes[source]):
                    self._write(source, now)

    def _accept(self, listener: socket.socket, origin: int, target: int) -> None:
        near = listener.accept()[0]
        try:
            far = socket.create_connection(("127.0.0.1", target), timeout=1)
        except OSError:
            return near.close()
        for source, sink in ((near, far), (far, near)):
            source.setblocking(False)
            source.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self._ways[source] = (sink, collections.deque())
            self._nodes[source] = (origin, target)
            self._selector.register(source, selectors.EVENT_READ)

    def _read(self, source: socket.socket) -> None:
        chunks, data = self._ways[source][1], b""
        if len(chunks) < self.MOST_CHUNKS:
            with contextlib.suppress(OSError):
                data = source.recv(1 << 18)
            chunks.append((time.monotonic() + self.delay_s, data))

    def _write(self, source: socket.socket, now: float) -> None:
        sink, chunks = self._ways[source]
        try:
            while chunks and chunks[0][0] <= now:
                if not chunks[0][1]:
                    raise ConnectionResetError
                rest = chunks[0][1][sink.send(chunks[0][1]) :]
                chunks.popleft()
                if rest:
                    return chunks.appendleft((now, rest))
        except BlockingIOError:
            pass
        except OSError:
            for end in (source, sink):
                self._selector.unregister(end)
                del self._ways[end], self._nodes[end]
                end.close()


class Node(Server):
    """Keeps its environment over restarts."""

    environment: dict[str, str] = {}

    def launch(self, environment=None, **changes) -> None:
        super().launch(self.environment, **changes)


def lag_ms(server: Server) -> int:
    with server.client() as c:
        return int(c.info("raft")["standby_lag_ms"])


def is_at_rest(voters: list[Server], standbys: list[Server]) -> bool:
    """Whether all agree that only the former vote, and that the latter have their copies."""
    voting, standing = ({node_id(each) for each in side} for side in (voters, standbys))
    for each in voters + standbys:
        with each.client() as c:
            if b"cluster_rebalancing:0" not in c("CLUSTER", "INFO"):
                return False
        for row in places(each):
            if not (row["leader"] in row["voters"] <= voting and row["learners"] == row["standbys"] <= standing):
                return False
            if standbys and not row["standbys"]:
                return False
    return True


class Regions(contextlib.AbstractContextManager):
    """Three nodes in the east, and three standbys in the west. Without `round_trip_ms` there is no link to cut."""

    def __init__(self, round_trip_ms: float | None = None, own=dict, **options):
        options = {"partitions": PARTITIONS, "cores": 1, "standby_zones": WEST, "cluster_secret": "secret"} | options
        options = {"cluster_election_timeout": 400 * SLOWNESS, "cluster_retry_timeout": 2000 * SLOWNESS} | options
        self.all = [Node(start=False, zone=zone, cluster_port=ports.take(), **options, **own()) for zone in f"{EAST} {WEST}".split()]
        self.east, self.west = self.all[:3], self.all[3:]
        round_trip_ms = max(round_trip_ms or 0, 80) if IS_DISTANT else round_trip_ms
        self.link = None if round_trip_ms is None else Link(round_trip_ms)
        for each in self.all if self.link else ():
            distant = [other.options["cluster_port"] for other in (self.west if each in self.east else self.east)]
            routes = temp_dir() / "routes"
            routes.write_text(",".join(f"{port}={self.link.port_for(each.options['cluster_port'], port)}" for port in distant))
            each.environment = {"LD_PRELOAD": str(ROOT / "build/release/shim.so"), "SHIM_CONNECT": str(routes)}
        for each in self.all:
            each.options["cluster_nodes"] = " ".join(map(self.address, self.all))
            each.launch()
        for each in self.all:
            each.wait_ready()
        wait_for("all are members", lambda: all(members(each, 6) for each in self.all))
        wait_for("the west stands by", lambda: is_at_rest(self.east, self.west))

    @staticmethod
    def address(server: Server) -> str:
        return f"127.0.0.1:{server.options['cluster_port']}"

    def switch(self, to: list[Server]) -> None:
        others = [each for each in self.all if each not in to]
        with others[0].client() as c:
            c("CONFIG", "SET", "standby-zones", " ".join(each.options["zone"] for each in others))
        wait_for("the switch is over", lambda: is_at_rest(to, others))

    def __exit__(self, *_) -> None:
        if self.link:
            self.link.close()
