"""Moves partitions to other nodes all the time, and counts the moves that come to their end."""

import contextlib
import random
import threading

from placed import plan_value
from resp import Client, Closed, ReplyError

PAUSE_S = 0.5


class Movers:
    def __init__(self, addresses: list[tuple[str, int]], factor: int, seed: str):
        self.addresses = addresses
        self.factor = factor
        self.random = random.Random(seed)
        self.planned: dict[int, set[bytes]] = {}
        self.count = 0
        self.stop = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self) -> None:
        while not self.stop.wait(PAUSE_S):
            host, port = self.random.choice(self.addresses)
            with contextlib.suppress(OSError, Closed, ReplyError), Client(port, host=host, resp=3, timeout=PAUSE_S) as c:
                self.move(c)

    def move(self, c: Client) -> None:
        rows = c("CLUSTER", "PARTITIONS")
        for row in rows:
            if set(row[b"voters"]) == self.planned.get(row[b"id"]):
                self.count += 1
                del self.planned[row[b"id"]]
        ids = [line.split()[0] for line in c("CLUSTER", "NODES").splitlines() if b"noaddr" not in line and b"handshake" not in line]
        if len(ids) <= self.factor:
            return
        # Two get the same voters, so that there are local transactions as well.
        voters = self.random.sample(ids, self.factor)
        for row in self.random.sample(rows, min(2, len(rows))):
            c("CLUSTER", "SETPLACE", 0, f"place/plan/{row[b'id']}", plan_value([each.decode() for each in voters]))
            if set(voters) != set(row[b"voters"]):
                self.planned[row[b"id"]] = set(voters)

    def end(self) -> int:
        self.stop.set()
        self.thread.join()
        return self.count
