#!/usr/bin/env python3
"""Job queues and locks of unchanged libraries stay at one node, while the leader fails ten times: `failovers.py sidekiq`.

A program uses its library's ordinary class with the default settings, at the address in $NODES. It works until a line
arrives on its input, and reports in lines:

    sent N       job N was accepted
    ran N        job N has run
    held N H     a holder of the lock has raised the key "counter" to N by GET and SET, and has seen H holders
    stopped      the last job is sent, or the last lock released; workers go on

Any other line counts as an error, so a library's own warnings do too.
"""

import collections
import contextlib
import itertools
import random
import time

from toolchains import HERE, Program, go, java, node, python

import layouts
from bystanders import CALM, logs_replies, lost_writes
from harness import Server, equal, main, test, wait_for
from nodes import cluster, lead_all, paused, raft, voters

FAILOVERS = 10
STEPS = 30  # jobs or holds before each failover, and after it
DEADLINE_S = 900  # the first test of a language fetches and builds
PARTITIONS = [f"partition_{i}" for i in range(layouts.PARTITIONS)]


class Tally:
    """What the programs of one test have reported."""

    def __init__(self):
        self.sent: list[int] = []
        self.ran: list[int] = []
        self.counts: list[int] = []
        self.most_holders = 0
        self.errors: list[str] = []
        self.step_times: list[float] = []
        self.has_stopped = False

    def take(self, line: str) -> None:
        match line.split():
            case ["sent", number]:
                self.sent.append(int(number))
            case ["ran", number]:
                self.ran.append(int(number))
                self.step_times.append(time.monotonic())
            case ["held", count, holders]:
                self.counts.append(int(count))
                self.most_holders = max(self.most_holders, int(holders))
                self.step_times.append(time.monotonic())
            case ["stopped"]:
                self.has_stopped = True
            case _:
                self.errors.append(line)

    def wait_for(self, what: str, condition) -> None:
        """Fails at the first error."""
        wait_for(what, lambda: self.errors or condition())
        assert not self.errors, f"errors while waiting for: {what}\n{''.join(self.errors[:40])}"

    def await_steps(self) -> None:
        wanted = len(self.step_times) + STEPS
        self.wait_for(f"{STEPS} more steps", lambda: len(self.step_times) >= wanted)

    def longest_pause_ms(self, since: float) -> int:
        times = [each for each in self.step_times if each >= since]
        return round(1000 * max(later - earlier for earlier, later in itertools.pairwise([since, *times])))


class Reporter(Program):
    def __init__(self, tally: Tally, command: list, at: Server):
        self.tally = tally
        super().__init__(command, NODES=layouts.addresses([at.port]), KIND="ordinary", PYTHONDONTWRITEBYTECODE="1")

    def take(self, line: str) -> None:
        self.tally.take(line)


def fail_over(victim: Server, survivors: list[Server], tally: Tally, is_killed: bool) -> None:
    """The victim leads every partition, fails until the others do, and returns."""

    def others_lead() -> bool:
        return all(any(raft(each, name)["role"] == "leader" for each in survivors) for name in PARTITIONS)

    def has_returned() -> bool:
        return voters(victim, 3) and all(raft(victim, name)["leader"] == raft(survivors[0], name)["leader"] for name in PARTITIONS)

    lead_all(victim, len(PARTITIONS))
    tally.await_steps()
    time.sleep(random.uniform(0, 0.05))
    if is_killed:
        victim.kill()
    with contextlib.nullcontext() if is_killed else paused(victim):
        wait_for("the others lead", others_lead)
        tally.await_steps()
    if is_killed:
        victim.start()
    wait_for("the old leader has returned", has_returned)


@contextlib.contextmanager
def after_failovers(*commands: list):
    """Runs the programs through all failovers, and stops the load, which the first one makes. Gives the tally, and a
    client of their node."""
    # Elections take their default time, for which the libraries' timeouts have to suffice. Only the wait for a leader is
    # longer, so that a busy machine causes no CLUSTERDOWN.
    nodes = cluster(partitions=len(PARTITIONS), cores=1, rebalance="no", cluster_retry_timeout=CALM["cluster_retry_timeout"])
    logs_replies(nodes)
    victim, *survivors = nodes
    tally = Tally()
    with contextlib.ExitStack() as stack:
        programs = [stack.enter_context(Reporter(tally, command, survivors[-1])) for command in commands]
        tally.await_steps()
        began = time.monotonic()
        for i in range(FAILOVERS):
            fail_over(victim, survivors, tally, is_killed=i % 2 == 0)
        tally.await_steps()
        programs[0].tell("stop")
        tally.wait_for("the load stops", lambda: tally.has_stopped)
        verdicts = lost_writes(survivors[-1])
        print(f"        longest pause: {tally.longest_pause_ms(began)} ms; lost writes: {verdicts}")
        assert verdicts and verdicts.keys() <= {"answered", "not_applied"}, verdicts
        yield tally, stack.enter_context(survivors[-1].client())
        equal(tally.errors, [])


def check_jobs(tally: Tally, is_drained) -> None:
    """`is_drained` says that the server has no job left, which could still run a second time."""
    tally.wait_for("all jobs have run", lambda: set(tally.ran) >= set(tally.sent))
    tally.wait_for("no job is left", is_drained)
    twice = [number for number, runs in collections.Counter(tally.ran).items() if runs > 1]
    print(f"        {len(tally.sent)} jobs sent, {len(tally.ran)} run, {len(twice)} twice; {len(tally.errors)} errors")
    equal(twice, [])
    equal(sorted(tally.ran), sorted(tally.sent))


def check_lock(command: list) -> None:
    with after_failovers(command) as (tally, c):
        holds, counter = len(tally.counts), int(c("GET", "counter"))
        print(f"        {holds} holds, counter {counter}, at most {tally.most_holders} holder; {len(tally.errors)} errors")
        equal(tally.most_holders, 1)
        equal(tally.counts, list(range(1, holds + 1)))
        equal(counter, holds)
        equal(c("EXISTS", "lock"), 0)


@test(DEADLINE_S)
def sidekiq():
    program = HERE / "ruby/sidekiq_bystander.rb"
    with after_failovers(["ruby", program], ["sidekiq", "--require", program]) as (tally, c):
        # Its workers add to that count with each heartbeat.
        check_jobs(tally, lambda: not c("EXISTS", "queue:default", "retry") and int(c("GET", "stat:processed") or 0) >= len(tally.sent))
        equal(int(c("GET", "stat:processed")), len(tally.sent))


def bullmq(module: str) -> None:
    with after_failovers([*node(), HERE / "node/bullmq-bystander.js", module]) as (tally, c):
        check_jobs(tally, lambda: not c("EXISTS", "bull:jobs:wait", "bull:jobs:active"))
        equal(c("ZCARD", "bull:jobs:completed"), len(tally.sent))


@test(DEADLINE_S)
def bullmq_5():
    bullmq("bullmq-5")


@test(DEADLINE_S)
def bullmq_6():
    bullmq("bullmq-6")


@test(DEADLINE_S)
def celery():
    program = [*python(), HERE / "python/celery_bystander.py"]
    with after_failovers([*program, "producer"], [*program, "worker"]) as (tally, c):
        check_jobs(tally, lambda: not c("EXISTS", "celery", "unacked"))


@test(DEADLINE_S)
def spring_stream_listener():
    with after_failovers([*java(), "Bystanders", "spring"]) as (tally, c):
        check_jobs(tally, lambda: c("XPENDING", "jobs", "workers")[0] == 0)
        equal(c("XLEN", "jobs"), len(tally.sent))


@test(DEADLINE_S)
def redis_py_lock():
    check_lock([*python(), HERE / "python/lock_bystander.py"])


@test(DEADLINE_S)
def redisson_lock():
    check_lock([*java(), "Bystanders", "redisson"])


@test(DEADLINE_S)
def redsync_lock():
    check_lock([*go(), "redsync_bystander"])


if __name__ == "__main__":
    main()
