"""What the releases have left on disk. `record` writes two files for each release into the folder `stored`:

    <release>.tar.xz   node: the data directory of a killed single node
                       cluster/leader, cluster/follower, cluster/behind: those of a killed cluster
                       backup, archive: a backup, and the log since then (not of 0.1.0)
    <release>.json     for node, cluster, backup and archive: questions, and what the release itself has answered

A question is a database's number and a command, quoted as in a shell, or `etcd` and a prefix of keys. Its answer is
reduced to what neither time nor a later release may change.
"""

import contextlib
import hashlib
import json
import shlex
import socket
import tarfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from etcd_json import etcd_of, prefix
from harness import Server, equal, ports, temp_dir, wait_for

FOLDER = Path(__file__).resolve().parent / "stored"
RELEASES = ("0.1.0", "0.2.0", "0.3.0", "0.4.0", "0.5.0")
CLUSTER_VERSION = 8  # of this build
DATABASES = 32
# Where the nodes of a cluster were recorded. No harness hands out this port.
RECORDED_HOSTS = {"leader": "127.86.0.1", "follower": "127.86.0.2", "behind": "127.86.0.3"}
RECORDED_CLUSTER_PORT = 10_986
# A longer answer is kept as its digest, except the list of keys.
LONGEST_ANSWER = 600
# Of the replies that are maps, the fields that count.
FIELDS = {
    "ACL GETUSER": ("passwords", "commands", "keys", "channels"),
    "FT.INFO": ("num_docs", "centred"),
    "LOCKINFO": ("owner", "token"),
    "SESSION INFO": ("lease-ms",),
    "XINFO STREAM": ("length", "last-generated-id", "max-deleted-entry-id", "entries-added", "groups"),
}


def readable(reply: Any) -> Any:
    """The reply as JSON has it."""
    if isinstance(reply, list):
        return [readable(part) for part in reply]
    return reply.decode("latin-1") if isinstance(reply, bytes) else reply


def lasting(words: list[str], reply: Any) -> Any:
    """The reply without times that pass, orders that are arbitrary, and fields that a release may add."""
    fields = FIELDS.get(words[0]) or FIELDS.get(" ".join(words[:2]))
    if fields and reply is not None:
        return {name: value for name, value in zip(reply[::2], reply[1::2]) if name in fields}
    match words:
        case ["KEYS" | "SMEMBERS", *_]:
            return sorted(reply)
        case ["HGETALL", _]:
            return dict(sorted(zip(reply[::2], reply[1::2])))
        case ["INFO", _, field]:
            return [line for line in reply.splitlines() if line.startswith(f"{field}:")]
        case ["XPENDING", *_]:
            return [[entry, consumer, deliveries] for entry, consumer, _, deliveries in reply]
        case ["XINFO", "CONSUMERS", *_]:
            return [consumer[:4] for consumer in reply]
        case ["RANGE", *_]:
            return reply[2]
        case ["CHANGES", *_]:
            return reply[1]
    return reply


def shortened(value: Any) -> Any:
    text = json.dumps(value)
    if len(text) <= LONGEST_ANSWER:
        return value
    return f"{len(text)} characters of JSON with the SHA-256 {hashlib.sha256(text.encode()).hexdigest()}"


def answers(server: Server, questions: list[str]) -> Iterator[tuple[str, Any]]:
    """Each question with its answer."""
    with server.client() as client:
        for question in questions:
            database, *words = shlex.split(question)
            if database == "etcd":
                yield question, etcd_of(server)("kv/range", **prefix(words[0])).get("kvs")
                continue
            client("SELECT", database)
            answer = lasting(words, readable(client(*words)))
            yield question, answer if words[0] == "KEYS" else shortened(answer)


def cluster_version(node: Server) -> int:
    with node.client() as client:
        return int(client.info("raft")["cluster_version"])


def wait_until_serving(server: Server) -> None:
    """Until all partitions have leaders, and the indexes are built."""
    with server.client() as client:
        wait_for("it is ready", lambda: client.ask("CLUSTER", "READY", "ALL") == "OK")


class Recording:
    """The files of one release."""

    def __init__(self, release: str) -> None:
        self.release = release
        self.expected: dict[str, Any] = json.loads((FOLDER / f"{release}.json").read_text())

    def server_on(self, directory: Path, **options: Any) -> Server:
        """The releases from 0.3.0 on have recorded a database in memory, which a start has to name."""
        return server_on(directory, memory_databases="" if self.release.startswith(("0.1.", "0.2.")) else 1, **options)

    def unpack(self, name: str) -> Path:
        """A new copy of one of the folders."""
        folder = temp_dir()
        with tarfile.open(FOLDER / f"{self.release}.tar.xz", "r|xz") as packed:
            for member in packed:
                if Path(member.name).is_relative_to(name):
                    packed.extract(member, folder, filter="data")
        return folder / name

    def check(self, server: Server, name: str, sections: tuple[str, ...] = ("contents", "not_restored")) -> None:
        """The server answers as the release did."""
        wait_until_serving(server)
        for section in sections:
            expected = self.expected[name][section]
            for question, answer in answers(server, list(expected)):
                equal(answer, expected[question], f"{name} of {self.release}, {question}")

    @contextlib.contextmanager
    def cluster(self) -> Iterator[dict[str, Server]]:
        """The nodes by their former roles, at new addresses and not started."""
        folder = self.unpack("cluster")
        cluster_ports = {role: ports.take() for role in RECORDED_HOSTS}
        addresses = " ".join(f"127.0.0.1:{port}" for port in cluster_ports.values())
        options = {"cluster_nodes": addresses, "cluster_secret": "secret", "start": False}
        with contextlib.ExitStack() as stack:
            # The nodes dial the recorded addresses, too. These sockets refuse connections, and can't be bound beside a listener.
            for host in RECORDED_HOSTS.values():
                holder = stack.enter_context(socket.socket())
                holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                holder.bind((host, RECORDED_CLUSTER_PORT))
            nodes = {role: self.server_on(folder / role, cluster_port=port, **options) for role, port in cluster_ports.items()}
            try:
                yield nodes
            finally:
                stop_together(list(nodes.values()))


def server_on(directory: Path, **options: Any) -> Server:
    """A server with the options that recorded data needs."""
    return Server(directory, cores=2, databases=DATABASES, etcd_port=ports.take(), **options)


def stop_together(servers: list[Server]) -> None:
    running = [server for server in servers if server.is_running()]
    for server in running:
        server.process.terminate()
    for server in running:
        equal(server.wait_exit(), 0, "exit code")
