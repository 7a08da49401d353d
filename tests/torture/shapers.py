"""Has partitions split, merged and moved to other cores all the time, and counts how often that is done."""

import contextlib
import random
import threading

from resp import Client, Closed, ReplyError
from shapes import busy_work, reshape

PAUSE_S = 0.4


class Shapers:
    def __init__(self, addresses: list[tuple[str, int]], seed: str):
        self.addresses = addresses
        self.random = random.Random(seed)
        self.count = 0
        self.stop = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self) -> None:
        while not self.stop.wait(PAUSE_S):
            host, port = self.random.choice(self.addresses)
            with contextlib.suppress(OSError, Closed, ReplyError), Client(port, host=host, resp=3, timeout=2) as c:
                self.change(c)

    def change(self, c: Client) -> None:
        self.count += not isinstance(reshape(c, self.random), ReplyError)

    def end(self) -> int:
        self.stop.set()
        self.thread.join()
        return self.count


class Burners(Shapers):
    """Keeps a core busy until the nodes split the partition, and merges it again."""

    def change(self, c: Client) -> None:
        if len(rows := c("CLUSTER", "PARTITIONS")) > 1:
            c("CLUSTER", "MERGE", rows[0][b"id"])
            self.count += 1
        while not self.stop.is_set() and len(c("CLUSTER", "PARTITIONS")) == 1:
            c.pipeline(busy_work("burn"))
