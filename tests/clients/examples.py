#!/usr/bin/env python3
"""The examples of both libraries in utils/clients, at once and on the same data, while the leader of
a cluster is killed again and again. Their own processes are killed as well where they may be.

They need what tests/clients/run has installed (`make test-full`)."""

import collections
import concurrent.futures
import random
import re
import sys
import threading
import time
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "integration"))

from harness import equal, main, test, wait_for  # noqa: E402
from nodes import cluster, leader_of  # noqa: E402
from programs import Examples  # noqa: E402

SECONDS = 60
ACCOUNTS = ("ann", "bob", "eve")
EACH_HAS = 1000
CUSTOMERS = ("x", "y", "z")


def transfers(examples: Examples, is_over) -> None:
    """Each order comes twice, and counts once."""
    money = dict.fromkeys(ACCOUNTS, EACH_HAS)
    order = 0
    while not is_over():
        order += 1
        source, target = random.sample(ACCOUNTS, 2)
        amount = random.randrange(1, EACH_HAS)
        expected = "done" if money[source] >= amount else "not enough money"
        for _ in range(2):
            equal(examples.does("transfers", source, target, amount, order), expected, f"order {order}")
        if expected == "done":
            money[source] -= amount
            money[target] += amount
    equal([int(x) for x in examples.read("MGET", *(f"account:{each}" for each in ACCOUNTS))], list(money.values()))
    print(f"{order} transfers", flush=True)


def invoices(examples: Examples, is_over) -> None:
    """Two write them at the same time; each order has one number, and none is missing."""

    def write(who: str) -> list[str]:
        numbers = []
        while not is_over():
            order = f"{who}{len(numbers)}"
            numbers.append(examples.does("invoices", order, 5))
            equal(examples.does("invoices", order, 5), numbers[-1])
            equal(examples.read("HGET", f"invoice:{numbers[-1]}", "order"), order.encode())
        return numbers

    with concurrent.futures.ThreadPoolExecutor() as pool:
        numbers = [int(number) for some in pool.map(write, "ab") for number in some]
    equal(sorted(numbers), list(range(1, len(numbers) + 1)))
    print(f"{len(numbers)} invoices", flush=True)


def configuration(examples: Examples, is_over) -> None:
    """Who watches hears of each change, in order."""
    watchers = [examples.starts("configuration", "watch") for _ in range(2)]
    examples.does("configuration", "set", "step", 0)
    for watcher in watchers:
        wait_for("it watches", lambda watcher=watcher: watcher.lines)
    steps = 0
    while not is_over():
        steps += 1
        examples.does("configuration", "set", "step", steps)
    for watcher in watchers:
        wait_for("it has read the last change", lambda watcher=watcher: len(watcher.lines) > steps)
        seen = [int(re.sub(r"\D", "", line)) for line in watcher.lines]
        # What there was at the start may be said twice: as it is, and as a change.
        equal([step for i, step in enumerate(seen) if i == 0 or seen[i - 1] != step], list(range(steps + 1)))
    print(f"{steps} changes", flush=True)


def jobs(examples: Examples, is_over) -> None:
    """Workers die now and then, and each job is done once."""
    workers = [examples.starts("jobs", "work") for _ in range(3)]
    added = []
    while not is_over():
        added.append(f"{random.choice(CUSTOMERS)}/{len(added)}")
        examples.does("jobs", "add", *added[-1].split("/"))
        if len(added) % 8 == 0:
            workers.pop(0).kill()
            workers.append(examples.starts("jobs", "work"))
    wait_for("all are done", lambda: examples.read("LLEN", "done") >= len(added), 60)
    done = [job.decode() for job in examples.read("LRANGE", "done", 0, -1)]
    # `add` has no number that would make it safe to ask again after a crash, but it does not crash.
    equal(collections.Counter(done), collections.Counter(job.upper() for job in added))
    print(f"{len(done)} jobs", flush=True)


def election(examples: Examples, is_over) -> None:
    """The leader dies now and then; the terms of all go up, and no two have the same."""
    workers = {name: [examples.starts("election", name)] for name in ("one", "two", "three")}

    def terms() -> dict[int, str]:
        lines = [line for runs in workers.values() for run in runs for line in run.lines]
        found = [re.fullmatch(r"(\w+) leads since term (\d+)\n", line) for line in lines]
        led = [(int(match[2]), match[1]) for match in found if match]
        equal(len(dict(led)), len(led), "one leader in each term")
        return dict(led)

    before = 0
    while not is_over():
        wait_for("somebody leads", lambda: max(terms(), default=0) > before, 60)
        time.sleep(2)
        before, leader = max(terms().items())
        workers[leader][-1].kill()
        workers[leader].append(examples.starts("election", leader))
    assert len(terms()) > 2, terms()
    print(f"{len(terms())} terms", flush=True)


@test(SECONDS * 6)
def they_hold_while_leaders_die():
    nodes = cluster(3, partitions=1, cores=1)
    with nodes[0].client() as c:
        for account in ACCOUNTS:
            c("SET", f"account:{account}", EACH_HAS)
    examples = Examples(nodes)
    over = threading.Event()
    try:
        with concurrent.futures.ThreadPoolExecutor() as pool:
            parts = [
                pool.submit(part, examples, over.is_set) for part in (transfers, invoices, configuration, jobs, election)
            ]
            deadline = time.monotonic() + SECONDS
            kills = 0
            while time.monotonic() < deadline and not any(part.done() for part in parts):
                time.sleep(5)
                leader = leader_of(nodes)
                leader.kill()
                kills += 1
                time.sleep(3)
                leader.start()
            over.set()
            for part in parts:
                part.result()
        assert kills > 3, f"{kills} kills"
    finally:
        over.set()
        examples.kill()


if __name__ == "__main__":
    main()
