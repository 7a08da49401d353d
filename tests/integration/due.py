#!/usr/bin/env python3
"""BZMPOP … DUE: delayed jobs, handed out when their time has come and without polling; and their leases."""

import time

import nodes
from harness import PATIENCE, Server, equal, main, test, wait_for

WAIT = ("BZMPOP", 0, 1, "jobs", "MIN", "DUE")


def now_ms() -> float:
    return time.time() * 1000


def blocked(client) -> int:
    return int(client.info("clients")["blocked_clients"])


def job(name: str, at: int, key="jobs") -> list:
    return [key.encode(), [[name.encode(), b"%d" % at]]]


def cpu_seconds(server: Server) -> float:
    with server.client() as client:
        info = client.info("cpu")
    return float(info["used_cpu_user"]) + float(info["used_cpu_sys"])


@test
def jobs_come_within_milliseconds_of_their_time():
    server = Server()
    late = []
    with server.client() as control, server.client() as worker:
        for i in range(40):
            at = int(now_ms()) + 20 + i
            control("ZADD", "jobs", at, f"job{i}", at + 60_000, "later")
            equal(worker(*WAIT), job(f"job{i}", at))
            late.append(now_ms() - at)
        equal(control("ZCARD", "jobs"), 1)
    assert min(late) >= 0, f"{-min(late)} ms too early"
    # The fsync of the entry is in it.
    median = sorted(late)[len(late) // 2]
    assert median < 15 * PATIENCE, f"{median} ms too late"


@test
def a_hundred_waiting_clients_cost_nothing():
    server = Server()
    with server.client() as control:
        workers = [server.client() for _ in range(100)]
        at = int(now_ms()) + 3_600_000
        control("ZADD", "jobs", at, "later")
        for i, worker in enumerate(workers):
            worker.send(*WAIT)
            if i < 2:  # the order of these is looked at
                wait_for("it waits", lambda i=i: blocked(control) == i + 1)
        wait_for("all wait", lambda: blocked(control) == 100)
        calls = int(control.info("stats")["total_commands_processed"])
        before = cpu_seconds(server)
        time.sleep(3)
        used = cpu_seconds(server) - before
        assert used < 0.15 * PATIENCE, f"{used} s of CPU in 3 s"
        # Nobody asked for anything but INFO.
        assert int(control.info("stats")["total_commands_processed"]) - calls < 10
        # They are served in the order of their arrival.
        control("ZADD", "jobs", 1, "a", 2, "b")
        equal(workers[0].read(), job("a", 1))
        equal(workers[1].read(), job("b", 2))
        equal(blocked(control), 98)
        for worker in workers:
            worker.close()


@test
def what_is_never_due_keeps_no_other_time_away():
    """Whoever waits on this core does so by the same timer."""
    with Server(partitions=1, cores=1).client() as c:
        c("XGROUP", "CREATE", "jobs", "group", "$", "MKSTREAM")
        c("XADD", "jobs", "*", "f", "v")
        c("XREADGROUP", "GROUP", "group", "one", "STREAMS", "jobs", ">")
        now = int(now_ms())
        for idle in (2**63 - 1, 2**63 - now - 10_000, 2**63 - now + 10_000, 2**62):
            equal(c("XREADGROUP", "GROUP", "group", "two", "BLOCK", 50, "CLAIM", idle, "STREAMS", "jobs", ">"), None, idle)
            equal(c("BLPOP", "nothing", 0.05), None)


@test
def the_next_leader_wakes_who_waits():
    servers = nodes.cluster(3, partitions=1)
    leader = nodes.leader_of(servers)
    follower, third = nodes.others(servers, leader)
    with follower.client(timeout=60) as worker, third.client(timeout=60) as control:
        at = int(now_ms()) + 4000
        control("ZADD", "jobs", at, "a", at + 500, "b")
        worker.send(*WAIT)
        with follower.client() as client:
            wait_for("it waits", lambda: blocked(client) == 1)
        leader.kill()
        equal(worker.read(), job("a", at))
        late = now_ms() - at
        assert 0 <= late < 1000 * PATIENCE, f"{late} ms late"
        # Handed over, too.
        leader = nodes.leader_of(nodes.others(servers, leader))
        worker.send(*WAIT)
        with leader.client() as client:
            nodes.hand_over(client, third if leader is follower else follower)
        equal(worker.read(), job("b", at + 500))


def fetch_when_due(delay_ms: int) -> bool:
    """Returns whether the jobs had left memory before their time."""
    server = Server(**{"resident-memory": 1, "flush-interval-ms": 20})
    with server.client() as control, server.client() as worker:
        at = int(now_ms()) + delay_ms
        control("ZADD", "jobs", at, "a", *(word for i in range(2000) for word in (at + 60_000 + i, f"m{i}")))
        worker.send(*WAIT)
        wait_for("the jobs have left memory", lambda: int(control.info("memory")["cold_keys"]) == 1)
        in_time = now_ms() < at
        equal(worker.read(timeout=delay_ms / 1000 + worker.timeout), job("a", at))
        assert now_ms() >= at
        equal(control("ZCARD", "jobs"), 2000)
    return in_time


@test
def values_that_left_memory_are_fetched_when_they_are_due():
    assert any(fetch_when_due(delay_ms) for delay_ms in (2000, 8000, 30_000)), "too slow to see anything"


@test
def transactions_and_scripts_take_what_is_due_and_never_wait():
    server = Server()
    with server.client() as client:
        later = int(now_ms()) + 3_600_000
        client("ZADD", "jobs", 1, "a", 2, "b", 3, "c", later, "later")
        client("MULTI")
        client("ZMPOP", 2, "none", "jobs", "MIN", "DUE")
        client("BZMPOP", 0, 1, "jobs", "MIN", "COUNT", 1, "DUE")
        equal(client("EXEC"), [job("a", 1), job("b", 2)])
        script = "return redis.call('ZMPOP', 1, KEYS[1], 'MIN', 'COUNT', 9, 'DUE')"
        equal(client("EVAL", script, 1, "jobs"), job("c", 3))
        equal(client("EVAL", script, 1, "jobs"), None)
        docs = client("COMMAND", "DOCS", "bzmpop")[1]
        assert b"DUE" in repr(docs).encode(), docs


def multi(client, *commands):
    return client.pipeline([("MULTI",), *commands, ("EXEC",)])[-1]


def leased(reply) -> tuple[bytes, int]:
    name, ticket = reply[1][0]
    return name, int(ticket)


@test
def only_the_latest_worker_commits_its_results():
    with Server(partitions=4).client() as c:
        c("ZADD", "jobs", 0, "a")
        _, first = leased(c(*WAIT, "LEASE", 20))
        once = ("ONCE", "take", *WAIT, "LEASE", 60_000)
        _, second = leased(c(*once))
        assert first + 60_000 <= second <= now_ms() + 60_000
        equal(leased(c(*once)), (b"a", second))
        finish = [("INCR", "results"), ("ZREM", "jobs", "a")]
        equal(str(multi(c, *finish, ("IFSCORE", "jobs", "a", first))), "CHANGED jobs")
        equal(multi(c, ("IFSCORE", "jobs", "a", second), ("ZINCRBY", "jobs", 5, "a")), ["OK", b"%d" % (second + 5)])
        for _ in range(2):
            equal(multi(c, ("ONCE", "done"), *finish, ("IFSCORE", "jobs", "a", second + 5)), ["OK", 1, 1, "OK"])
        equal(str(multi(c, ("IFSCORE", "jobs", "a", second + 5), *finish)), "CHANGED jobs")
        equal(c("GET", "results"), b"1")


@test
def a_ticket_is_checked_in_a_set_that_has_left_memory():
    with Server(**{"resident-memory": 1, "flush-interval-ms": 20}).client() as c:
        c("ZADD", "jobs", 0, "a", *(word for i in range(2000) for word in (int(now_ms()) + 600_000, f"m{i}")))
        _, ticket = leased(c(*WAIT, "LEASE", 60_000))
        for guess, replies in ((ticket - 1, "CHANGED jobs"), (ticket, "['OK', 1]")):
            wait_for("the jobs have left memory", lambda: int(c.info("memory")["cold_keys"]) == 1)
            equal(str(multi(c, ("IFSCORE", "jobs", "a", guess), ("INCR", "results"))), replies)


@test
def a_lease_outlives_its_leader():
    servers = nodes.cluster(3, partitions=1)
    leader = nodes.leader_of(servers)
    with nodes.others(servers, leader)[0].client(timeout=60) as c:
        wait_for("all nodes know leases", lambda: c.ask("ZMPOP", 1, "jobs", "MIN", "DUE", "LEASE", 1) is None)
        c("ZADD", "jobs", 1, "kept", 2, "dropped")
        _, kept = leased(c(*WAIT, "LEASE", 600_000))
        _, dropped = leased(c(*WAIT, "LEASE", 1500))
        c.send(*WAIT, "LEASE", 600_000)
        leader.kill()
        name, again = leased(c.read())
        assert name == b"dropped" and again >= dropped + 600_000
        equal([c("IFSCORE", "jobs", "kept", kept), c.error("IFSCORE", "jobs", "dropped", dropped)], ["OK", "CHANGED jobs"])


main()
