"""Has the nodes move their clients between cores all the time, and counts the clients that move."""

import contextlib
import random
import threading

from resp import Client, Closed, ReplyError

# A node gathers its clients after a second of little load.
PAUSE_S = 1.4
# A node spreads clients only when one core has many more than another.
IDLE_CLIENTS = 6


class Spreaders:
    def __init__(self, addresses: list[tuple[str, int]], seed: str):
        self.counts = dict.fromkeys(addresses, 0)
        self.stop = threading.Event()
        self.threads = [
            threading.Thread(target=self.run, args=(address, random.Random(f"{seed} {address}")), daemon=True) for address in addresses
        ]
        for thread in self.threads:
            thread.start()

    def run(self, address: tuple[str, int], draw: random.Random) -> None:
        while not self.stop.wait(draw.uniform(0, PAUSE_S)):
            with contextlib.suppress(OSError, Closed, ReplyError), contextlib.ExitStack() as connections:
                c, *_ = (connections.enter_context(Client(address[1], host=address[0], timeout=2)) for _ in range(IDLE_CLIENTS))
                before = int(c.info("stats")["moved_clients"])
                for spreads, seconds in (("yes", PAUSE_S / 2), ("no", PAUSE_S)):
                    c("CONFIG", "SET", "spread-clients", spreads)
                    self.stop.wait(seconds)
                self.counts[address] += int(c.info("stats")["moved_clients"]) - before

    def end(self) -> int:
        self.stop.set()
        for thread in self.threads:
            thread.join()
        return sum(self.counts.values())
