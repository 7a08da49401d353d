"""Faults that change who belongs to the cluster, or where its nodes are.

The harness knows the id that each node has, and an id is used only once. So the cluster is settled when
one node lists exactly these ids, each with its vote everywhere, however old its view is. Only then does
the next node leave or lose its data: those that are without are a minority all the time.
"""

import random
import shutil
import signal
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "integration"))
import free_ports  # noqa: E402
from free_ports import CLUSTER_PORT_OFFSET  # noqa: E402
from resp import Client, Closed, ReplyError  # noqa: E402

PATIENCE_S = 1.5
LEAVE_DEADLINE_S = 15
REMOVE_DEADLINE_S = 30
STOP_DEADLINE_S = 30
GUEST_DEADLINE_S = 5
LONGEST_VISIT_S = 0.6  # since the guest was let in: it is a learner, or has its vote in some groups or in all


def set_option(node, name: str, value: str) -> None:
    """For its next start."""
    node.command[node.command.index(name) + 1] = value


class Members:
    def __init__(self, cluster, directory: Path, guest):
        self.cluster = cluster
        self.guest = guest  # a further node, which joins now and then and never stays
        self.directory = directory
        self.leaving: list = []  # nodes, the ids that they had, and whether it is certain
        self.lost: list[str] = []  # ids whose data is gone, and which are still to be removed
        self.faults: list[str] = []
        self._ids: dict[int, str] = {}  # by the node's number
        self._cluster_ports = {node.number: node.port + CLUSTER_PORT_OFFSET for node in [*cluster.nodes, guest]}

    def take_faults(self) -> list[str]:
        faults, self.faults = self.faults, []
        return faults

    # ---- What nodes say

    @staticmethod
    def _ask(node, *request):
        """The reply; None when there was none, and the request perhaps arrived."""
        try:
            with Client(node.port, host=node.host, timeout=2) as client:
                reply = client.ask(*request)
        except ConnectionRefusedError as error:
            return ReplyError(str(error))
        except (Closed, OSError):
            return None
        return reply.decode() if isinstance(reply, bytes) else reply

    def ask(self, node, *request) -> str | None:
        """The reply, unless it is an error or there was none."""
        reply = self._ask(node, *request)
        return None if isinstance(reply, ReplyError) else reply

    def id_of(self, node) -> str | None:
        """Also of a node that doesn't run, if it was asked before."""
        if node.number not in self._ids:
            name = self.ask(node, "CLUSTER", "MYID")
            if name is None:
                return None
            self._ids[node.number] = name
        return self._ids[node.number]

    def listed(self, node) -> dict[str, list[str]]:
        """The fields of CLUSTER NODES by id, as this node sees them; empty when it doesn't answer."""
        lines = (self.ask(node, "CLUSTER", "NODES") or "").splitlines()
        return {line.split(" ")[0]: line.split(" ")[1:] for line in lines}

    def terms(self) -> dict[str, str]:
        """The term of each group, as the first node that answers knows them."""
        for node in self.cluster.nodes:
            lines = (self.ask(node, "INFO", "raft") or "").splitlines()
            groups = [line.split(":", 1) for line in lines if ",term=" in line]
            if groups:
                return {name: dict(field.split("=") for field in text.split(","))["term"] for name, text in groups}
        return {}

    def is_settled(self, node) -> bool:
        """Whether all nodes have their votes and nobody else is a member, as this node sees it."""
        listed = self.listed(node)
        ids = {self.id_of(each) for each in self.cluster.nodes}
        return set(listed) == ids and not any(
            flag in fields[1].split(",") for fields in listed.values() for flag in ("handshake", "noaddr")
        )

    def _others(self, nodes: list) -> list:
        return [node for node in self.cluster.nodes if node not in nodes]

    def _may_change(self, nodes: list) -> bool:
        """Whether these nodes may leave now. Waits a little for those that came before."""
        deadline = time.monotonic() + PATIENCE_S
        while not self.leaving and not self.lost and time.monotonic() < deadline:
            if self.is_settled(random.choice(self._others(nodes))):
                return True
            time.sleep(0.05)
        return False

    def _forget(self, node) -> None:
        """The directory of a node that has ended is gone from where it was."""
        name = self._ids.pop(node.number)
        data = self.directory / f"node{node.number}"
        shutil.move(data, self.directory / f"gone-{name}")
        if "SHIM_DIR" in node.environment:  # the shim wants its true path
            data.mkdir()

    def _remove_id(self, name: str, through: list):
        """As _ask, but OK as soon as the node is leaving, so that faults meet its departure."""
        node = random.choice(through)
        deadline = time.monotonic() + 2
        try:
            with Client(node.port, host=node.host, timeout=2) as client:
                client.send("CLUSTER", "REMOVENODE", name)
                while not client.has_reply() and time.monotonic() < deadline:
                    fields = self.listed(node).get(name)
                    if fields is not None and "noaddr" in fields[1].split(","):
                        return "OK"
                    time.sleep(0.005)
                return client.read() if client.has_reply() else None
        except ConnectionRefusedError as error:
            return ReplyError(str(error))
        except (Closed, OSError):
            return None

    # ---- A node leaves

    def remove(self, node) -> bool:
        """The node leaves; it comes back, with an empty disk and so as another node, when it has left.
        False: not now."""
        if not self._may_change([node]):
            return False
        name = self.id_of(node)
        reply = self._remove_id(name, self._others([node]))
        # The node may hand over what leads the members before it has answered.
        if reply is not None and not str(reply).startswith(("OK", "INDOUBT")):
            return False
        self.leaving.append((node, name, reply == "OK"))
        return True

    def _restore_leaving(self) -> None:
        for node, name, is_certain in self.leaving:
            deadline = time.monotonic() + LEAVE_DEADLINE_S
            while all(name in (self.listed(other) or [name]) for other in self._others([node])):
                if time.monotonic() > deadline:
                    if is_certain:
                        self.faults.append(f"{node} has not left within {LEAVE_DEADLINE_S} s")
                    break
                time.sleep(0.05)
            else:
                node.kill()
                self._forget(node)
                node.launch()
        self.leaving.clear()

    # ---- Nodes lose their data

    def wipe(self, nodes: list) -> bool:
        """Kills the nodes and takes their data away. They start again at once, and may meet with further
        faults while they look for the cluster, or when all faults are over. False: not now."""
        if not self._may_change(nodes):
            return False
        for node in nodes:
            name = self.id_of(node)
            node.kill()
            self._forget(node)
            self.lost.append(name)
        if random.random() < 0.5:
            for node in nodes:
                node.launch()
        if random.random() < 0.5:  # an operator may remove the old id before the new node comes, or after that
            self.lost = [name for name in self.lost if self._remove_id(name, self._others(nodes)) != "OK"]
        return True

    def _remove_lost(self) -> None:
        deadline = time.monotonic() + REMOVE_DEADLINE_S
        for name in self.lost:
            while (reply := self._remove_id(name, self.cluster.nodes)) != "OK":
                if time.monotonic() > deadline:
                    self.faults.append(f"node {name} can't be removed: {reply}")
                    break
                time.sleep(0.05)
        self.lost.clear()

    # ---- A further node is lost while it joins

    def _guest_ids(self) -> list[str]:
        """Of all that ever joined at its address and weren't removed."""
        address = f"{self.guest.host}:{self.guest.port}@"
        listed = self.listed(random.choice(self.cluster.nodes))
        return [name for name, fields in listed.items() if fields[0].startswith(address) and "noaddr" not in fields[1]]

    def lose_guest(self) -> bool:
        """False: it was not let in."""
        if not self._may_change([]):
            return False
        self.guest.launch()
        try:
            deadline = time.monotonic() + GUEST_DEADLINE_S
            while not (names := self._guest_ids()) and time.monotonic() < deadline:
                time.sleep(0.005)
            time.sleep(random.uniform(0, LONGEST_VISIT_S))
        finally:
            self.end_guest()
        self.lost += names
        return bool(names)

    def end_guest(self) -> None:
        self.guest.kill()
        shutil.rmtree(self.directory / f"node{self.guest.number}", ignore_errors=True)

    # ---- Nodes move

    def move(self, nodes: list) -> dict[int, int]:
        """Ends the nodes, and gives them other cluster ports, which are returned by the nodes' numbers.
        Nodes that run on have to learn of it by themselves."""
        for node in nodes:
            node.send_signal(signal.SIGCONT)
            node.send_signal(signal.SIGTERM)
        for node in nodes:
            node.wait_end(STOP_DEADLINE_S)
            new = free_ports.take()
            free_ports.give_back(self._cluster_ports[node.number])
            self._cluster_ports[node.number] = new
            set_option(node, "--cluster-port", str(new))
        addresses = " ".join(f"{node.host}:{self._cluster_ports[node.number]}" for node in self.cluster.nodes)
        for node in [*self.cluster.nodes, self.guest]:
            set_option(node, "--cluster-nodes", addresses)
        return {node.number: self._cluster_ports[node.number] for node in nodes}

    # ---- All of them

    def restore(self) -> None:
        """When all nodes run and reach one another."""
        self._restore_leaving()
        # Also one whose request to join was answered by nobody, and took effect later.
        self.lost += [name for name in self._guest_ids() if name not in self.lost]
        self._remove_lost()

    def _sees_all(self, node) -> bool:
        """Whether it is settled, has a connection to all others, and its records say where they are."""
        listed = self.listed(node)
        ports = {self.id_of(each): f"@{self._cluster_ports[each.number]}" for each in self.cluster.nodes}
        return self.is_settled(node) and all(
            "disconnected" not in fields and fields[0].endswith(ports.get(name, "")) for name, fields in listed.items()
        )

    def wait_settled(self, seconds: float) -> None:
        """Every node has to see every other one, with its vote."""
        deadline = time.monotonic() + seconds
        for node in self.cluster.nodes if len(self.cluster.nodes) > 1 else []:
            while not self._sees_all(node):
                if time.monotonic() > deadline:
                    lines = "\n".join(" ".join([name, *fields]) for name, fields in self.listed(node).items())
                    self.faults.append(f"{node} doesn't see all others as members after {seconds} s:\n{lines}")
                    return
                time.sleep(0.05)
                self.restore()  # a guest may have been let in late
