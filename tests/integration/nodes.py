"""Clusters of real processes."""

import contextlib
import signal

from harness import SANITIZER, SLOWNESS, Server, equal, ports, wait_for
from resp import Client


def node(first: Server | None = None, **options) -> Server:
    """A node that founds a cluster, or joins that of `first`."""
    if SANITIZER:
        # A node that gets no processor for a while is no reason for an election.
        given = {name.replace("-", "_") for name in options}
        slow = {"cluster_election_timeout": 400 * SLOWNESS, "cluster_retry_timeout": 3000 * SLOWNESS}
        options |= {name: value for name, value in slow.items() if name not in given}
    cluster_port = ports.take()
    if first:
        entry = {"join": f"127.0.0.1:{first.options['cluster_port']}"}
    else:
        entry = {"founds": True} if "binary" in options else {"founds": True, "bootstrap_wait": 0}
    server = Server(start=False, cluster_port=cluster_port, **({"cluster_secret": "secret"} | entry | options))
    return server.start()


def begin_removal(asked: Server, name: str) -> Client:
    """Returns once the node is leaving. The reply comes on that connection when it has left."""
    client = asked.client()
    client.send("CLUSTER", "REMOVENODE", name)

    def is_leaving() -> bool:
        with asked.client() as c:
            lines = [line for line in c("CLUSTER", "NODES").decode().splitlines() if line.startswith(name)]
        return not lines or "noaddr" in lines[0]

    wait_for("it is leaving", is_leaving)
    return client


def hand_over(client: Client, to: Server) -> None:
    """Asks a leader to give its leadership away."""

    def answer():
        reply = client.ask("CLUSTER", "TRANSFER", 0, node_id(to))
        # A new leader hasn't heard it yet.
        return None if "doesn't answer" in str(reply) or "still building" in str(reply) else reply

    equal(wait_for("the leader hears of it", answer), "OK")


def lead_all(server: Server, partitions: int) -> None:
    """Makes it the leader of the first so many partitions."""
    own = node_id(server)
    with server.client() as c:

        def leads() -> bool:
            elsewhere = [p for p in range(partitions) if raft(server, f"partition_{p}")["role"] != "leader"]
            for partition in elsewhere:
                c.ask("CLUSTER", "TRANSFER", partition, own)
            return not elsewhere

        wait_for("it leads them all", leads)


def lead_meta(server: Server) -> None:
    """Makes it the leader of the meta group. No partition may have been split or merged."""
    with server.client() as c:

        def leads() -> bool:
            c.ask("CLUSTER", "TRANSFER", c.config("partitions"), node_id(server))
            return raft(server, "meta")["role"] == "leader"

        wait_for("it leads the meta group", leads)


def spread_leaders(nodes: list[Server]) -> None:
    """Node i leads partition i, and so on in turn."""
    with nodes[0].client() as c:
        for partition in range(int(c.config("partitions"))):
            to = nodes[partition % len(nodes)]

            def leads(partition=partition, to=to, to_id=node_id(to)):
                if raft(to, f"partition_{partition}")["role"] == "leader":
                    return True
                c.ask("CLUSTER", "TRANSFER", partition, to_id)
                return False

            wait_for(f"another node leads partition {partition}", leads)


def node_id(server: Server) -> str:
    with server.client() as c:
        return c("CLUSTER", "MYID").decode()


def raft(server: Server, name="partition_0") -> dict[str, str]:
    with server.client() as c:
        line = c.info("raft")[name]
    return dict(part.split("=") for part in line.split(","))


def voters(server: Server, count: int) -> bool:
    with server.client() as c:
        info = c.info("raft")
    lines = [info["partition_0"], info["meta"]]
    return all(f"voters={count},learners=0" in line for line in lines)


def members(server: Server, count: int) -> bool:
    """Whether so many nodes have arrived, as far as this one knows."""
    with server.client() as c:
        lines = c("CLUSTER", "NODES").decode().splitlines()
    return len(lines) == count and not any("handshake" in line for line in lines)


def cluster(size=3, own=dict, **options) -> list[Server]:
    """`own` makes those options that every node has for itself."""
    first = node(**options, **own())
    nodes = [first]
    for _ in range(size - 1):
        nodes.append(node(first, **options, **own()))
    for each in nodes:
        wait_for(f"{size} voters everywhere", lambda each=each: voters(each, size))
        wait_for("all are members", lambda each=each: members(each, size))
    return nodes


def leader_of(nodes: list[Server]) -> Server:
    def find():
        for each in nodes:
            if each.is_running() and raft(each)["role"] == "leader":
                return each
        return None

    return wait_for("somebody leads", find)


def others(nodes: list[Server], one: Server) -> list[Server]:
    return [each for each in nodes if each is not one]


@contextlib.contextmanager
def paused(server: Server):
    server.pause()
    try:
        yield
    finally:
        server.process.send_signal(signal.SIGCONT)
