#!/usr/bin/env python3
"""Leaders that go: by CLUSTER TRANSFER, and because their node ends. Clients notice nothing but, at most, the end of
their connection between two requests."""

# long tests: faults
# also under: asan tsan

import contextlib
import itertools
import select
import socket
import threading
import time

from harness import SLOWNESS, Server, equal, long, main, scaled, test, wait_for
from nodes import cluster, hand_over, leader_of, node_id, others, paused, raft, spread_leaders
from resp import Client, Closed
from running_scripts import ENDLESS, begin_script
from slots import key_of


class Caller:
    """A client that asks one thing after the other. As those of pools, it looks whether its connection has ended before
    it sends a request, and then opens another one."""

    def __init__(self, nodes: list[Server], name: str):
        self.nodes = nodes
        self.name = name
        self.faults = []
        self.done = 0  # writes that were acknowledged
        self.over = False
        self.thread = threading.Thread(target=self._run)
        self.thread.start()

    def _run(self) -> None:
        c = self.nodes[0].client()
        reads = False
        while not self.over:
            if self._ended(c):
                c = self.nodes[1].client()
            reads = not reads
            request = ("GET", "other") if reads else ("INCR", self.name)
            try:
                reply = c.ask(*request)
            except (Closed, OSError) as fault:
                self.faults.append(f"{request} in flight: {fault!r}")
                return
            self.done += 0 if reads else 1
            if reply != (b"x" if reads else self.done):
                self.faults.append(f"{request}: {reply!r} instead of {self.done}")
                return

    @staticmethod
    def _ended(c: Client) -> bool:
        return bool(select.select([c.socket], [], [], 0)[0]) and c.socket.recv(1, socket.MSG_PEEK) == b""

    def join(self) -> None:
        self.over = True
        self.thread.join(60)
        assert not self.thread.is_alive(), "a client hangs"


def under_load(nodes: list[Server], homes: list[Server], work) -> None:
    """Does `work` while clients of `homes` write and read; they must not see an error."""
    with nodes[0].client() as c:
        c("FLUSHALL")
        c("SET", "other", "x")
    callers = [Caller([home, others(nodes, home)[0]], f"n{i}") for i, home in enumerate(homes)]
    try:
        wait_for("clients are at work", lambda: all(caller.done > 20 or caller.faults for caller in callers))
        work()
    finally:
        for caller in callers:
            caller.join()
    equal([fault for caller in callers for fault in caller.faults], [])


@test
def a_transfer_leaves_nothing_in_doubt():
    """The partition and the meta group go together, as they do when a node ends."""
    nodes = cluster()
    ids = {node_id(each): each for each in nodes}

    def work():
        for i in range(scaled(60)):
            to = list(ids)[i % 3]
            with nodes[i % 2].client() as c:
                for partition in (0, 1):
                    wait_for("it is taken", lambda c=c, p=partition, to=to: c.ask("CLUSTER", "TRANSFER", p, to) == "OK")

    under_load(nodes, nodes * 4, work)


@test
def functions_go_to_the_next_leader():
    """Also those that were suspended when leadership went, since their node had to learn of a library first."""
    nodes = cluster()
    ids = [node_id(each) for each in nodes]
    faults, over = [], []

    def work(home: Server, i: int):
        code = f"#!lua name=l{i}\nredis.register_function('f{i}', function(k) return redis.call('INCR', k[1]) end)"
        with home.client() as c:
            count = 0
            while not over and not faults:
                count += 1
                replies = c.ask("FUNCTION", "LOAD", "REPLACE", code), c.ask("FCALL", f"f{i}", 1, f"k{i}")
                if replies != (f"l{i}".encode(), count):
                    faults.append(replies)

    threads = [threading.Thread(target=work, args=(home, i)) for i, home in enumerate(nodes * 3)]
    for thread in threads:
        thread.start()
    with nodes[0].client() as c:
        for i in range(scaled(60)):
            for partition in (0, 1):
                to = ids[i % 3]
                wait_for("it is taken", lambda p=partition, to=to: c.ask("CLUSTER", "TRANSFER", p, to) == "OK")
            time.sleep(0.05)
    over.append(True)
    for thread in threads:
        thread.join(60)
    equal(faults, [])


@test
def a_former_leader_may_answer_late():
    """It has a script that came to a key of another partition, and waits for a script there."""
    nodes = cluster(partitions=2, cores=2, rebalance="no", cluster_retry_timeout=20_000)
    spread_leaders(nodes)
    first, second = key_of(0, 2), key_of(1, 2)
    with nodes[1].client() as spinner, nodes[1].client() as admin, nodes[2].client() as c:
        begin_script(nodes[1], spinner, ENDLESS, second)
        c.send("EVAL", "redis.call('incr', KEYS[1]) return redis.call('incr', ARGV[1])", 1, first, second)
        assert c.is_silent(0.2)
        wait_for("it is taken", lambda: admin.ask("CLUSTER", "TRANSFER", 0, node_id(nodes[2])) == "OK")
        assert c.is_silent(1), c.read()
        equal(admin("SCRIPT", "KILL"), "OK")
        equal(c.read(), 1)
        equal(c("MGET", first, second), [b"1", b"1"])


@test
def a_leader_that_ends_lets_go_of_its_clients():
    nodes = cluster()
    for _ in range(scaled(6)):
        leader = leader_of(nodes)

        def work(leader=leader):
            equal(leader.terminate(), 0)

        under_load([*others(nodes, leader), leader], [leader] * 8 + others(nodes, leader), work)
        assert "not answered" not in leader.log_text(), leader.log_tail()
        leader.start()


@test
def who_has_taken_something_is_answered_before_the_node_ends():
    server = Server(cores=2, partitions=2)
    pushed, taken = [], []

    def push(i: int) -> None:
        with contextlib.suppress(Closed), server.client() as c:
            for n in itertools.count():
                c("LPUSH", f"jobs{i % 4}", f"{i}:{n}")
                pushed.append(f"{i}:{n}".encode())

    def take(i: int) -> None:
        with contextlib.suppress(Closed), server.client() as c:
            while True:
                taken.append(c("BLPOP", f"jobs{i % 4}", 0)[1])

    threads = [threading.Thread(target=work, args=[i]) for i in range(12) for work in (push, take)]
    for thread in threads:
        thread.start()
    wait_for("some work", lambda: len(taken) > 100)
    equal(server.terminate(), 0)
    for thread in threads:
        thread.join()
    server.start()
    with server.client() as c:
        left = [job for i in range(4) for job in c("LRANGE", f"jobs{i}", 0, -1)]
    equal(set(pushed) - set(taken) - set(left), set(), "jobs that nobody has")


@long
@test
def a_lock_that_has_waited_for_longer_than_its_lease_waits_on():
    nodes = cluster(partitions=1)
    with nodes[0].client() as c:
        c("LOCK", "l", "holder", 600_000)
    waiters = [each.client() for each in nodes]
    for i, waiter in enumerate(waiters):
        waiter.send("LOCK", "l", f"waiter{i}", 1500, "WAIT", 600_000)
    for _ in range(4):
        for waiter in waiters:
            assert waiter.is_silent(0.55), waiter.read()
        leader = leader_of(nodes)
        with leader.client() as c:
            hand_over(c, others(nodes, leader)[0])


@test
def also_at_a_leader_that_has_just_been_restarted():
    nodes = cluster(partitions=1)
    leader = leader_of(nodes)
    asked, fresh = others(nodes, leader)
    with leader.client() as c, asked.client() as waiter:
        c("LOCK", "l", "holder", 600_000)
        waiter.send("LOCK", "l", "waiter", 200, "WAIT", 600_000)
        assert waiter.is_silent(0.3)
        equal(fresh.terminate(), 0)
        fresh.start()
        hand_over(c, fresh)
        assert waiter.is_silent(0.3)
        equal(c("UNLOCK", "l", "holder"), 1)
        token = waiter.read()
        assert isinstance(token, int), token


@test
def a_leader_that_waits_for_its_successor_takes_no_processor_time():
    nodes = cluster(partitions=1, cluster_election_timeout=1500)
    leader = leader_of(nodes)
    successor = others(nodes, leader)[0]
    name = node_id(successor)
    with leader.client() as c:
        c("SET", "k", "v")
        with paused(successor):
            before = leader.cpu_seconds()
            c.ask("CLUSTER", "TRANSFER", 0, name)
            equal(c("SET", "k", "v"), "OK")  # when the transfer has timed out
            taken = leader.cpu_seconds() - before
            # Once the successor runs again, it finds the order to campaign, and may win after all.
            equal(raft(leader)["role"], "leader")
    assert taken < 0.15 * SLOWNESS, taken


main()
