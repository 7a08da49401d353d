"""Two regions, whose roles are exchanged again and again; counts the switches that come to their end."""

import contextlib
import random
import threading

from resp import Client, Closed, ReplyError

PAUSE_S = 1
DISTANCE_S = 0.01


def east_of(count: int) -> set[int]:
    """The numbers of its nodes; the others are in the west."""
    return set(range(1, count // 2 + 1))


class Switches:
    def __init__(self, addresses: list[tuple[str, int]], seed: str):
        self.addresses = addresses
        self.random = random.Random(seed)
        self.voters: set[bytes] = set()  # when the cluster was last at rest
        self.count = 0
        self.stop = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self) -> None:
        while not self.stop.wait(PAUSE_S):
            host, port = self.random.choice(self.addresses)
            with contextlib.suppress(OSError, Closed, ReplyError), Client(port, host=host, resp=3, timeout=PAUSE_S) as c:
                self.switch(c)

    def switch(self, c: Client) -> None:
        if b"cluster_rebalancing:0" in c("CLUSTER", "INFO"):
            voters = {voter for row in c("CLUSTER", "PARTITIONS") for voter in row[b"voters"]}
            self.count += bool(self.voters) and not voters & self.voters
            self.voters = voters
        elif self.random.random() > 0.1:  # some are taken back halfway
            return
        c("CONFIG", "SET", "standby-zones", "east" if c.config("standby-zones") == "west" else "west")

    def end(self) -> int:
        self.stop.set()
        self.thread.join()
        return self.count
