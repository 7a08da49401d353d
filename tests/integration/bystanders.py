"""Clients that know nothing of failovers: each stays at its node, and never repeats a request.

Each has keys of its own, so it knows every reply in advance. An error, a write that is lost or doubled, and a request
that overtakes another one all fail it.
"""

import contextlib
import itertools
import time

from harness import SLOWNESS, Client, Server, equal, wait_for, working
from slots import partition_of

REPLY_S = 40 * SLOWNESS
# No election without a fault, and no error for lack of time, even on a busy machine.
CALM = {"cluster_election_timeout": 1500 * SLOWNESS, "cluster_retry_timeout": 20_000 * SLOWNESS}
LONG = b"v" * 1000
TWICE = "return {redis.call('incr', KEYS[1]), redis.call('incr', KEYS[2])}"


def logs_replies(nodes: list[Server]) -> None:
    """Returns when all know that the cluster has the version for that."""
    for each in nodes:
        with each.client() as c:
            wait_for("the cluster has version 7", lambda c=c: int(c.info("raft")["cluster_version"]) >= 7)


def has_one_order(server: Server) -> None:
    """Returns when it knows that the cluster has the version for that, and for bundles."""
    with server.client() as c:
        wait_for("the cluster has version 8", lambda: int(c.info("raft")["cluster_version"]) >= 8)


def lost_writes(*nodes: Server) -> dict[str, int]:
    """What became of those whose replies were lost, without what never happened."""
    counts: dict[str, int] = {}
    for each in nodes:
        with each.client() as c:
            for name, value in c.info("stats").items():
                if name.startswith("lost_writes_") and int(value):
                    verdict = name.removeprefix("lost_writes_")
                    counts[verdict] = counts.get(verdict, 0) + int(value)
    return counts


class Bystander:
    """Each kind of work is a method, which makes the requests of its nth round."""

    def __init__(self, server: Server, kind: str, near: str, far: str):
        self.server, self.kind, self.near, self.far = server, kind, near, far
        self.client: Client = server.client(timeout=REPLY_S)
        self.pusher: Client | None = None
        self.rounds = 0

    def step(self) -> None:
        getattr(self, self.kind)(self.rounds + 1)
        self.rounds += 1

    def close(self) -> None:
        for c in filter(None, (self.client, self.pusher)):
            c.close()

    def key(self, name: str) -> str:
        return f"{{{self.near}}}{name}"

    def expect(self, *pairs: tuple[tuple, object]) -> None:
        """Sends the requests as a pipeline."""
        equal(self.client.pipeline([request for request, _ in pairs]), [reply for _, reply in pairs], self.kind)

    def counter(self, n: int) -> None:
        self.expect((("INCR", self.key("n")), n))

    def pipeline(self, n: int) -> None:
        counter, fixed = self.key("n"), self.key("long")
        self.expect(
            (("SETNX", fixed, LONG), int(n == 1)),
            (("INCR", counter), 2 * n - 1),
            (("GET", counter), b"%d" % (2 * n - 1)),
            (("GET", fixed), LONG),
            (("INCR", counter), 2 * n),
            (("STRLEN", fixed), len(LONG)),
        )

    def transaction(self, n: int, second: str | None = None) -> None:
        first, second = self.key("n"), second or self.key("m")
        self.expect((("MULTI",), "OK"), (("INCR", first), "QUEUED"), (("INCR", second), "QUEUED"), (("EXEC",), [n, n]))

    def wide_transaction(self, n: int) -> None:
        self.transaction(n, f"{{{self.far}}}m")

    def scripts(self, n: int) -> None:
        twice = ("EVAL", TWICE, 2, self.key("n"), self.key("m"))
        read = ("EVAL", "return redis.call('get', KEYS[1])", 1, self.key("n"))
        self.expect((twice, [2 * n - 1] * 2), (read, b"%d" % (2 * n - 1)), (twice, [2 * n] * 2))

    def undeclared_key(self, n: int) -> None:
        # Each text is new, so that the node doesn't know in advance where the script will go.
        script = f"redis.call('incr', KEYS[1]) return redis.call('incr', ARGV[1]) -- {self.near} {n}"
        request = ("EVAL", script, 1, self.key("n"), f"{{{self.far}}}m")
        if n % 2 == 1:
            self.expect((request, n))
        else:
            self.expect((("MULTI",), "OK"), (request, "QUEUED"), (("EXEC",), [n]))

    def queue(self, n: int) -> None:
        self.pusher = self.pusher or self.server.client(timeout=REPLY_S)
        jobs = self.key("jobs")
        self.client.send("BLPOP", jobs, 0)
        equal(self.pusher("RPUSH", jobs, n), 1)
        equal(self.client.read(), [jobs.encode(), b"%d" % n])


KINDS = ("counter", "pipeline", "transaction", "wide_transaction", "scripts", "undeclared_key", "queue")


class Bystanders:
    def __init__(self, servers: list[Server], partitions: int, each: int = 1):
        """At each server there are `each` clients of every kind, spread over the partitions."""
        tags = (f"b{i}" for i in itertools.count())

        def tag_in(partition: int) -> str:
            return next(tag for tag in tags if partition_of(tag, partitions) == partition % partitions)

        self.all = [
            Bystander(server, kind, tag_in(i), tag_in(i + 1))
            for i, (kind, server, _) in enumerate(itertools.product(KINDS, servers, range(each)))
        ]
        self.faults: list[Exception] = []

    @contextlib.contextmanager
    def at_work(self):
        def step(one: Bystander) -> None:
            try:
                one.step()
            except Exception as fault:
                self.faults.append(fault)
                raise

        try:
            with working(*(lambda one=one: step(one) for one in self.all)):
                self.go_on()
                yield self
        finally:
            for one in self.all:
                one.close()

    def go_on(self, but_at: Server | None = None) -> None:
        """Returns when each has made a whole round that began after the call."""
        goals = [0 if one.server is but_at else one.rounds + 2 for one in self.all]
        deadline = time.monotonic() + REPLY_S
        while any(one.rounds < goal for one, goal in zip(self.all, goals, strict=True)):
            if self.faults:
                raise self.faults[0]
            assert time.monotonic() < deadline, "some clients stand still"
            time.sleep(0.01)
