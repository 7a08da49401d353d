"""Partitions that are split, merged and moved."""

import random
import re

from harness import Server, wait_for
from resp import Client

MOST_PARTITIONS = 6


def ready(nodes: list[Server]) -> list[Server]:
    for each in nodes:
        with each.client() as c:
            wait_for("all know the cluster's version", lambda c=c: "no partition" in c.error("CLUSTER", "SPLIT", 999))
    return nodes


def shape(server: Server) -> list[tuple[int, int, int]]:
    """Number, first and last slot of each partition."""
    with server.client(resp=3) as c:
        return [(row[b"id"], *row[b"slots"]) for row in c("CLUSTER", "PARTITIONS")]


def open_changes(server: Server) -> int:
    with server.client() as c:
        return int(c.info("holdfast")["partition_changes_open"])


def settled(*servers: Server) -> None:
    """Until all have the same partitions, and nothing else on their disks."""

    def is_so(server: Server) -> bool:
        stores = len(list((server.directory / "partitions").iterdir()))
        return open_changes(server) == 0 and stores == len(shape(server)) and shape(server) == shape(servers[0])

    wait_for("the parents are gone", lambda: all(map(is_so, servers)), 40)


def children_are_stored(servers: list[Server], *numbers: int) -> None:
    """Until these children of a split have their stores. By then their parent's log is gone."""

    def is_so(server: Server) -> bool:
        with server.client() as c:
            info = c.info("raft")
        return all(re.search(r"\bstored=[1-9]", info.get(f"partition_{number}", "")) for number in numbers)

    wait_for("the children have their stores", lambda: all(map(is_so, servers)))


def busy_work(prefix: str) -> list[tuple]:
    """A pipeline that keeps a core busy and changes nothing. The reads are for the sample, which needs many requests."""
    return [("GET", f"{prefix}{i}") if i % 20 else ("EVAL", "for _ = 1, 200000 do end", 1, f"{prefix}{i}") for i in range(2000)]


def reshape(c: Client, draw: random.Random):
    """One change, and its reply."""
    rows = c("CLUSTER", "PARTITIONS")
    at = draw.randrange(len(rows))
    first, last = rows[at][b"slots"]
    if at > 0 and draw.random() < 0.2:
        return c.ask("CLUSTER", "MOVE", rows[at][b"id"])
    if last > first and draw.random() * (MOST_PARTITIONS - 1) >= len(rows) - 1:
        return c.ask("CLUSTER", "SPLIT", rows[at][b"id"], draw.randint(first + 1, last))
    return c.ask("CLUSTER", "MERGE", rows[max(0, at - 1)][b"id"])
