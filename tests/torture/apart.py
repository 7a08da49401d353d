"""Keeps the leaders of the partitions on several nodes, and counts the distributed transactions that come of it."""

import contextlib
import threading

from resp import Client, Closed, ReplyError

PAUSE_S = 0.3


class Apart:
    def __init__(self, addresses: list[tuple[str, int]], partitions: int):
        self.addresses = addresses
        self.partitions = partitions
        self.last = [0] * len(addresses)  # what each node has counted since its start
        self.count = 0
        self.stop = threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self) -> None:
        is_first = True
        while not self.stop.wait(PAUSE_S):
            for number, (host, port) in enumerate(self.addresses):
                with contextlib.suppress(OSError, Closed, ReplyError), Client(port, host=host, timeout=PAUSE_S) as c:
                    now = int(c.info("stats")["far_transactions"])
                    before, self.last[number] = self.last[number], now
                    self.count += 0 if is_first else now - before if now >= before else now
                    own = c("CLUSTER", "MYID")
                    for partition in range(number, self.partitions, len(self.addresses)):
                        c.ask("CLUSTER", "TRANSFER", partition, own)
            is_first = False

    def end(self) -> int:
        """How many there were, at least."""
        self.stop.set()
        self.thread.join()
        return self.count
