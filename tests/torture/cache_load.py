"""What clients do with a database in memory, alone and in transactions with sets on disk. What they see is for
cache_rules.py."""

import time

from cache_rules import NOTHING
from history_load import DEADLINE_S
from resp import Client, ReplyError

DISK, MEMORY = 0, 1  # the databases
KEYS, SETS = 16, 4  # names that end in 0 to 3 are in four different partitions of four
# The clients with the first numbers only read, one key each. They go on asking a leader that is cut off, where all
# others soon wait: for a write, or for a key that a transaction has changed.
READERS, REST_S = 8, 0.02


def sets_of(prefix: str) -> list[str]:
    return [f"{prefix}done{number}" for number in range(SETS)]


class CacheUser:
    """One client's use of the database, a request at a time. It leaves the connection in any database."""

    def __init__(self, recorder, prefix: str, random):
        self.recorder = recorder
        self.random = random
        self.keys = [f"{prefix}cache{number}" for number in range(KEYS)]
        self.sets = sets_of(prefix)
        self.values = 0
        self.steps = [self.read] * 4 + [self.write, self.transact] * 2 + [self.delete]

    def step(self) -> None:
        if self.recorder.number < READERS:
            time.sleep(REST_S)
            self.read([self.keys[self.recorder.number]])
        else:
            self.random.choice(self.steps)(self.random.sample(self.keys, self.random.choice((1, 1, 1, 2))))

    def note(self, key: str, outcome: str | None, start: int, end, *operation: str) -> None:
        if outcome is not None:
            self.recorder.cache_lines.append(f"{key} {self.recorder.name} {start} {end} {outcome} {' '.join(operation)}")

    def change(self, keys: list[str], operation: list[str], *requests) -> None:
        outcome, _, start, end = self.recorder.exchange(*requests)
        for key in keys:
            self.note(key, outcome, start, end, *operation)

    def fresh(self, keys: list[str]) -> tuple[str, tuple]:
        """A new value, and the request that gives it to the keys."""
        self.values += 1
        value = f"{self.recorder.name}-{self.values}"
        return value, ("MSET" if keys[1:] else "SET", *(word for key in keys for word in (key, value)))

    def read(self, keys: list[str]) -> None:
        outcome, reply, start, end = self.recorder.exchange(("SELECT", MEMORY), ("MGET" if keys[1:] else "GET", *keys))
        if outcome == "ok":
            for key, value in zip(keys, reply if keys[1:] else [reply]):
                self.note(key, outcome, start, end, "get", NOTHING if value is None else value.decode())

    def write(self, keys: list[str]) -> None:
        value, request = self.fresh(keys)
        self.change(keys, ["set", value], ("SELECT", MEMORY), request)

    def delete(self, keys: list[str]) -> None:
        self.change(keys, ["del"], ("SELECT", MEMORY), ("DEL", *keys))

    def transact(self, keys: list[str]) -> None:
        value, request = self.fresh(keys)
        sets = self.random.sample(self.sets, self.random.choice((1, 2)))
        parts = [(("SELECT", MEMORY), request), *((("SELECT", DISK), ("SADD", name, value)) for name in sets)]
        self.random.shuffle(parts)
        self.change(keys, ["set", value, *sets], ("MULTI",), *(each for part in parts for each in part), ("EXEC",))


def make_database(address: tuple[str, int]) -> None:
    """It is refused until the nodes have told each other that they know such databases."""
    deadline = time.monotonic() + DEADLINE_S
    with Client(address[1], host=address[0], db=MEMORY, timeout=DEADLINE_S) as client:
        while isinstance(reply := client.ask("FLUSHDB", "MEMORY"), ReplyError):
            if time.monotonic() > deadline:
                raise ValueError(f"FLUSHDB MEMORY was answered -{reply} by {address}")
            time.sleep(0.05)


def read_sets(address: tuple[str, int], prefix: str) -> list[str]:
    """What is on disk when all is healed, as lines. At one moment, for a transaction in doubt may still come."""
    names = sets_of(prefix)
    with Client(address[1], host=address[0], db=DISK, timeout=DEADLINE_S) as client:
        start = time.monotonic_ns()
        replies = client.pipeline([("MULTI",), *(("SMEMBERS", name) for name in names), ("EXEC",)])[-1]
    if isinstance(replies, ReplyError):
        raise replies
    asked = f"{address[0]}:{address[1]} {start} {time.monotonic_ns()} ok members"
    return [f"{name} {asked} {b' '.join(members).decode()}" for name, members in zip(names, replies)]
