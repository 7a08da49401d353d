#!/usr/bin/env python3
"""What histories take of the processor doesn't grow with what a request has nothing to do with."""

import contextlib
import time

from etcd_json import etcd_of, etcd_server, prefix
from harness import Server, equal, main, test, wait_for

HOUR = 3_600_000
SLACK_S = 0.1  # the kernel counts in steps of 10 ms


def cpu_of(server: Server, work) -> float:
    before = server.cpu_seconds()
    work()
    return server.cpu_seconds() - before


def at_most(times: float, usual_s: float, taken_s: float) -> None:
    assert taken_s <= times * usual_s + SLACK_S, f"{taken_s:.2f} s of the processor instead of {usual_s:.2f} s"


def fill(c, start: str, count: int, *words) -> None:
    c("EVAL", "for i = 1, ARGV[1] do redis.call(ARGV[2], KEYS[1] .. i, unpack(ARGV, 3)) end", 1, start, count, *words)


def start_feeds(c, history: str, count: int) -> None:
    cursor = c("REVISION", history)
    equal(c.pipeline([("FEED", "START", i, f"{history}quiet:{i}:", "AFTER", cursor) for i in range(count)]), ["OK"] * count)


@test
def changes_cost_no_more_beside_feeds_of_other_names():
    for history in ("{h}:", "h:"):
        server = Server(partitions=2, cores=1)
        with server.client() as c, server.client(resp=3) as fed:
            c("HISTORY", "KEEP", history, HOUR)

            def write(c=c, fed=fed, history=history):
                for i in range(200):
                    c("SET", f"{history}a", i)
                fill(c, f"{history}{{h}}", 10_000, "SET", "v")
                fed.send("REVISION", history)
                while not isinstance(fed.read(), int):
                    pass

            alone = cpu_of(server, write)
            start_feeds(fed, history, 2000)
            at_most(3, alone, cpu_of(server, write))


@test
def feeds_whose_client_reads_nothing_leave_the_node_idle():
    server = Server(partitions=1, cores=1)
    with server.client() as c, server.client(resp=3) as fed:
        c("HISTORY", "KEEP", "{h}:", HOUR)
        start_feeds(fed, "{h}:", 9000)
        idle = cpu_of(server, lambda: time.sleep(1))
        c.pipeline([("SET", "{h}:quiet:0:a", "x" * 500_000)] * 30 + [("DEBUG", "RELOAD")])
        wait_for("the first one rests", lambda: int(c.info()["history_feeds_behind"]) > 0)
        # The others have this to tell, and can't.
        c("SET", "{h}:other", 1)
        wait_for("they rest", lambda: int(c.info()["history_feeds_behind"]) == 9000, 5)
        wait_for("the node is idle", lambda: cpu_of(server, lambda: time.sleep(1)) <= idle + 0.04, 2)
        told = set()
        while len(told) < 9000:
            told.add(fed.read()[1])


@test
def expired_keys_cost_nothing_to_reads_of_other_names():
    server = etcd_server(partitions=1, cores=1)
    etcd = etcd_of(server)
    etcd.put("a")
    with server.client() as c:
        c("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        c("SET", "{etcd}:b", 1, "PX", HOUR)

        def read():
            for _ in range(100):
                c("RANGE", "{etcd}:", "TO", "{etcd}:c", "LIMIT", 1)
                etcd("kv/txn", compare=[{"key": "a", "target": "VERSION"}], failure=[{"request_range": prefix("b")}])

        usual = cpu_of(server, read)
        fill(c, "cache:", 50_000, "SET", "v", "PX", 1)
        fill(c, "{etcd}:own:", 10_000, "SET", "v", "PX", 1)
        c("DEBUG", "RELOAD")
        at_most(2, usual, cpu_of(server, read))
        equal(c.info()["expired_keys"], "0")
        equal((etcd.get("own:1"), c.info()["expired_keys"]), (None, "1"))
        equal(etcd.keys(), ["a", "b"])


@test
def a_missing_name_is_found_fast_before_keys_that_came_and_went():
    server = Server(partitions=1, cores=1, flush_interval_ms=100)
    with server.client() as c:
        c("HISTORY", "KEEP", "{h}:", HOUR)

        def read() -> float:
            revision = c("REVISION", "{h}:")
            return cpu_of(server, lambda: equal(c.pipeline([("GETREV", "{h}:a", "REV", revision)] * 100), [None] * 100))

        fill(c, "{h}:job:", 30_000, "SET", "v")
        fill(c, "{h}:job:", 30_000, "DEL")
        c("DEBUG", "RELOAD")
        usual = read()
        c.pipeline([("HISTORY", "TRIM", "{h}:", c("REVISION", "{h}:")), ("DEBUG", "RELOAD")])
        wait_for("the past is removed", lambda: c("HISTORY", "LIST")[0][5] == 0)
        wait_for("reads are as fast as before", lambda: read() <= 2 * usual + SLACK_S / 2, 3)


@test
def the_same_keep_from_many_programs_takes_each_key_in_once():
    server = Server(partitions=2, cores=2)
    with server.client() as c, contextlib.ExitStack() as stack:
        programs = [stack.enter_context(server.client()) for _ in range(20)]
        for history in ("{one}:", "{many}:"):
            fill(c, history, 20_000, "SET", "v")
        c("DEBUG", "RELOAD")

        def keep(history: str, senders: list) -> None:
            for sender in senders:
                sender.send("HISTORY", "KEEP", history, HOUR)
            equal([sender.read() for sender in senders] + [c("DEBUG", "RELOAD")], ["OK"] * (len(senders) + 1))

        alone = cpu_of(server, lambda: keep("{one}:", programs[:1]))
        at_most(2, alone, cpu_of(server, lambda: keep("{many}:", programs)))
        equal(c("RANGE", "{many}:", "COUNT", "REV", c("REVISION", "{many}:"))[1], 20_000)


main()
