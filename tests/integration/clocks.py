#!/usr/bin/env python3
"""A wall clock that is set to another time while its node runs."""

# long tests: faults

import struct
import time

from backups import restore, take
from harness import Server, equal, long, main, temp_dir, test, wait_for
from nodes import cluster, lead_all, leader_of, voters
from slots import key_of
from small_disk import SHIM

HOUR = 3600
PAY = ("ONCE", "pay", "PX", 4000, "INCRBY", "paid", 30)


class Clock:
    """That of one server, which is started again with it."""

    def __init__(self, server: Server):
        self.server = server
        self.file = temp_dir() / "clock"
        self.file.write_bytes(bytes(8))
        self.restart()

    def restart(self) -> None:
        equal(self.server.terminate(), 0, "exit code")
        self.server.launch({"LD_PRELOAD": str(SHIM), "SHIM_CLOCK": str(self.file)})
        self.server.wait_ready()

    def set_ahead(self, seconds: int) -> None:
        with self.file.open("r+b") as file:
            file.write(struct.pack("q", seconds))
        with self.server.client() as c:
            wait_for("it has that time", lambda: abs(int(c("TIME")[0]) - time.time() - seconds) < 60)


def let_a_reply_end(server: Server, key: str, ms: int) -> None:
    with server.client() as c:
        first = c("ONCE", "short", "PX", ms, "INCR", key)
        wait_for("it runs again", lambda: c("ONCE", "short", "PX", 1, "INCR", key) != first)


@test
def a_clock_that_was_ahead_ends_no_reply_at_a_later_leader():
    a, b, c = cluster(partitions=1)
    clock = Clock(a)
    lead_all(a, 1)
    clock.set_ahead(HOUR)
    a.client()("ONCE", "long", "INCR", "other")
    clock.set_ahead(0)
    let_a_reply_end(a, "timer", PAY[3])
    b.restart()
    wait_for("it is back", lambda: voters(b, 3))
    lead_all(b, 1)
    equal(c.client()(*PAY), 30)
    lead_all(c, 1)
    equal(leader_of([a, b, c]).client()(*PAY), 30)


@test
def a_clock_that_was_ahead_ends_no_reply_behind_a_merge():
    server = Server(partitions=2, flush_interval_ms=50)
    clock = Clock(server)
    with server.client() as c:
        c("ONCE", "early", "PX", 5500, "INCR", key_of(0, 2))
        clock.set_ahead(HOUR)
        c("ONCE", "late", "PX", 5500, "INCR", key_of(1, 2))
        clock.set_ahead(0)
        let_a_reply_end(server, key_of(0, 2), PAY[3] + 500)
        c("ONCE", "last", "PX", 1000, "INCR", key_of(0, 2))
        equal(c("CLUSTER", "MERGE", 0), "OK")
        wait_for("all replies are over", lambda: c.info("memory")["once_memory"] == "0")
        c("ONCE", "long", "INCR", "other")
        equal(c(*PAY), 30)
    clock.restart()
    equal(server.client()(*PAY), 30)


@test
def a_clock_that_said_1970_ends_no_reply_when_it_is_set_right():
    server = Server(partitions=1)
    clock = Clock(server)
    clock.set_ahead(HOUR - int(time.time()))
    with server.client() as c:
        equal(c(*PAY), 30)
        clock.set_ahead(0)
        equal(c(*PAY), 30)


@long
@test
def an_id_that_was_used_again_has_its_last_reply_behind_a_restore():
    """A restart sets the time of receipts back, so that the store has both."""
    leader, follower, _ = cluster(partitions=1)
    lead_all(leader, 1)
    again = ("ONCE", "id", "PX", 8000, "INCR", "k")
    with leader.client() as c, follower.client() as f:
        equal((c(*again), c("ONCE", "longer", "PX", 15_000, "INCR", "x")), (1, 1))
        equal(f.pipeline([("READONLY",), ("GET", "x"), ("DEBUG", "RELOAD")]), ["OK", b"1", "OK"])
        both = int(c.info("memory")["once_memory"])
    time.sleep(4)  # what the follower forgets to have passed
    follower.kill()
    follower.start()
    with leader.client() as c:
        wait_for("the first reply is over, but not by the follower's time", lambda: int(c.info("memory")["once_memory"]) < both)
    lead_all(follower, 1)
    equal(follower.client().pipeline([again, again]), [2, 2])
    directory, _ = restore(take(follower), "--partitions", 2)
    equal(Server(directory).client()(*again), 2)


if __name__ == "__main__":
    main()
