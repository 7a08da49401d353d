#!/usr/bin/env python3
"""Two of five nodes are lost for good, again and again, amid writes, splits and moves. Only what the report says is lost."""

# long tests: faults

import contextlib
import itertools
import random
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from harness import Closed, Server, equal, long, main, test, wait_for
from meetings import are_equal, kill, recover_in_place
from nodes import members, node, others, paused
from placed import placed, places
from shapes import ready, reshape, shape
from slots import crc16

OPTIONS = {"cores": 2, "flush_interval_ms": 300, "cluster_retry_timeout": 500}


class Load:
    def __init__(self) -> None:
        self.names = itertools.count()
        self.pairs: dict[tuple[str, str], bool] = {}  # whether their MSET was acknowledged
        self.numbers: list[tuple[int, int]] = []  # with their sequence
        self.tokens: list[int] = []
        self.stop = threading.Event()

    def write(self, c) -> None:
        n = next(self.names)
        pair = (f"a{n}", f"b{n}")
        self.pairs[pair] = False
        self.pairs[pair] = c.ask("MSET", pair[0], 1, pair[1], 1) == "OK"
        if isinstance(number := c.ask("SEQNEXT", f"sequence{n % 20}"), int):
            self.numbers.append((n % 20, number))
        if isinstance(token := c.ask("LOCK", f"lock{n}", "me", 100), int):
            self.tokens.append(token)

    def reshape(self, c) -> None:
        reshape(c, random.Random())
        self.stop.wait(0.3)

    def repeat(self, server: Server, step) -> None:
        with contextlib.suppress(OSError, Closed), server.client(resp=3) as c:
            while not self.stop.is_set():
                step(c)


def lose_two(nodes: list[Server], load: Load, reshapes: bool) -> list[Server]:
    """Both vote in one partition, whose third voter is behind."""
    with nodes[0].client() as c:
        ports = {line.split()[0]: int(re.search(r":(\d+)@", line)[1]) for line in c("CLUSTER", "NODES").decode().splitlines()}
    voters = [ports[each] for each in random.choice(places(nodes[0]))["voters"]]
    late, *lost = random.sample([each for each in nodes if each.port in voters], 3)
    load.stop.clear()
    with ThreadPoolExecutor(6) as pool:
        try:
            clients = [pool.submit(load.repeat, each, load.write) for each in nodes]
            clients += [pool.submit(load.repeat, nodes[0], load.reshape)] if reshapes else []
            wait_for("clients have written", lambda: sum(list(load.pairs.values())) > 300)
            time.sleep(random.random())
            with paused(late):
                time.sleep(random.choice((0, 0.05, 1)))
                kill(lost)
                time.sleep(random.choice((0, 1)))
                load.stop.set()
                kill([each for each in nodes if each not in lost and each is not late])
                late.process.kill()
        finally:
            load.stop.set()
    late.kill()
    for each in clients:
        each.result()
    return lost


def vague_partitions(report: str) -> set[int]:
    """Those with torn transactions that the report can't name."""
    forms = (r"may keep its part.*\n.*(?:earlier ones|isn't known)", "loses its part", "has its keys from before a split")
    return {int(number) for number in re.findall(rf"partition (\d+) (?:{'|'.join(forms)})", report)}


def keys_in(ranges: list[tuple[int, int]], keys) -> list[str]:
    return [key for key in keys if any(first <= crc16(key.encode()) % 16384 <= last for first, last in ranges)]


def check(server: Server, load: Load, report: str) -> None:
    complete = [(first, last) for number, first, last in shape(server) if f"partition {number}: nothing" in report]
    vague = [(first, last) for number, first, last in shape(server) if number in vague_partitions(report)]
    with server.client() as c:
        for (pair, is_acknowledged), values in zip(load.pairs.items(), c.pipeline([("MGET", *pair) for pair in load.pairs])):
            kept = [key for key, value in zip(pair, values) if value == b"1"]
            safe, is_vague = keys_in(complete, pair), keys_in(vague, pair)
            is_named = any(f'"{key}"' in report for key in pair)
            assert not is_acknowledged or set(safe) <= set(kept) or (is_named and not kept), f"{pair} is {values}\n{report}"
            assert len(kept) != 1 or is_named or is_vague, f"{pair} is torn\n{report}"
        assert all(c("LOCK", f"lock{next(load.names)}", "me", 100) > max(load.tokens) for _ in range(20))
        load.numbers += [(i, c("SEQNEXT", f"sequence{i}")) for i in range(20)]
    equal(len(set(load.numbers)), len(load.numbers), "no number comes twice")


def is_settled(nodes: list[Server]) -> bool:
    with nodes[0].client() as c:
        return members(nodes[0], len(nodes)) and b"cluster_rebalancing:0" in c("CLUSTER", "INFO")


def doom(reshapes: bool) -> None:
    nodes = ready(placed(size=5, factor=3, partitions=5, even=False, **OPTIONS))
    load = Load()
    for _ in range(4):
        wait_for("all have their shares", lambda: is_settled(nodes), 60)
        load.pairs.clear()
        lost = lose_two(nodes, load, reshapes)
        nodes[:] = random.sample(others(others(nodes, lost[0]), lost[1]), 3)
        report = recover_in_place(nodes)
        wait_for("all have their copies", lambda: is_settled(nodes), 60)
        check(nodes[0], load, report)
        are_equal(nodes[0])
        for each in lost:
            each.launch()
        for each in lost:
            each.wait_ready()
            with each.client() as c:
                assert "removed" in c.error("SET", "k", "v")
        kill(lost)
        nodes += [node(nodes[0], **OPTIONS) for _ in lost]


@long
@test(600)
def amid_transactions():
    doom(reshapes=False)


@long
@test(600)
def amid_splits_and_merges():
    doom(reshapes=True)


main()
