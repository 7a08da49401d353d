#!/usr/bin/env python3
"""Requests that wait for a partition: they keep their order, get their turn, and hold up nobody afterwards."""
# also under: tsan

import select
import signal
import threading
import time

from distributed_loads import C, D, wait_blocked
from harness import PATIENCE, Server, equal, main, test, wait_for
from nodes import cluster, lead_all, raft
from resp import encode
from running_scripts import ENDLESS, WHILE_HELD, begin_script, holding
from shapes import ready
from slots import key_of

A, B = key_of(0, 2), key_of(1, 2)


def held_by_a_script(server: Server, key=A):
    """The key's partition is held until what this returns is called."""
    script, other = server.client(), server.client()
    begin_script(server, script, ENDLESS, key)

    def end() -> None:
        equal(other("SCRIPT", "KILL"), "OK")
        script.read()

    return end


def patient_server() -> Server:
    return Server(partitions=2, cores=2, busy_reply_threshold=60_000)


@test
def writes_keep_their_order_behind_requests_to_all_partitions():
    server = patient_server()
    with server.client() as c:
        end = held_by_a_script(server)
        for _ in range(9):
            c.send("KEYS", "none")
        c.send("SET", A, "first")
        assert c.is_silent(0.05)
        end()
        time.sleep(0.2)
        c.send("SET", A, "second")
        c.read_n(11)
        equal(c("GET", A), b"second")


@test
def a_client_that_was_called_many_times_has_one_turn():
    server = patient_server()
    with server.client() as c, server.client() as waiter:
        waiter.send("BLPOP", A, B, 0)
        wait_for("it waits", lambda: c.info("clients")["blocked_clients"] == "1")
        end = held_by_a_script(server)
        for job in range(25):
            c("RPUSH", B, job)
        end()
        equal(waiter.read(), [B.encode(), b"0"])
        equal(c.ask("GET", A, timeout=3 * PATIENCE), None)


@test
def the_turn_of_a_wait_that_is_over_lets_no_later_request_pass():
    server = patient_server()
    with server.client() as c, server.client() as waiter:
        number = waiter("CLIENT", "ID")
        for left in reversed(range(7)):  # each time the partition is kept free for longer
            c("DEL", A, B)
            waiter.send("BLPOP", A, B, 0)
            wait_for("it waits", lambda: c.info("clients")["blocked_clients"] == "1")
            end = held_by_a_script(server, B)
            c("RPUSH", A, "job")
            time.sleep(0.03)
            c("CLIENT", "UNBLOCK", number)
            waiter.read()
            if left == 0:
                waiter.send("SET", B, "first")
                assert waiter.is_silent(0.03)
            end()
        time.sleep(0.03)
        waiter.send("MSET", A, "x", B, "second")
        equal(waiter.read_n(2), ["OK", "OK"])
        equal(c("GET", B), b"second")


def seconds_until_b_is_free() -> float:
    """After the end of its script, while a client that has often waited for B waits for A."""
    server = patient_server()
    with server.client() as c, server.client() as waiter, server.client() as script:
        for _ in range(8):  # a turn that doubled each time would last a second now
            end = held_by_a_script(server, B)
            waiter.send("MSET", A, "x", B, "x")
            assert waiter.is_silent(0.02)
            end()
            equal(waiter.read(), "OK")
        with holding(server):
            begin_script(server, script, WHILE_HELD, B)
            waiter("PING")  # so that its last command is no MSET
            waiter.send("MSET", A, "y", B, "y")
            wait_for("the request has arrived", lambda: b"cmd=mset" in c("CLIENT", "LIST"))
            assert waiter.is_silent(0.02)
            end = held_by_a_script(server, A)
            began = time.monotonic()
        script.read()
        c("GET", B)
        took = time.monotonic() - began
        end()
        equal(waiter.read(), "OK")
    return took


@test
def a_turn_doesnt_grow_with_a_clients_earlier_waits():
    # No option makes a turn longer than a second. One that has grown takes that second in every measurement.
    assert any(seconds_until_b_is_free() < 0.7 for _ in range(5)), "B was kept for a request that waits for A"


def while_its_leader_steps_down(held: list[tuple], later: list[tuple]) -> tuple[list, bytes | None]:
    """The replies, and what A is in the end. A script holds the first requests, so that they go by the router."""
    nodes = cluster(3, partitions=2, cores=1, busy_reply_threshold=60_000, cluster_retry_timeout=8000)
    old, *rest = nodes
    lead_all(old, 2)
    with old.client() as c, old.client() as script, old.client() as other:
        c("MSET", "{" + A + "}x", 1, B, 1)
        begin_script(old, script, ENDLESS, A)
        c.send_raw(b"".join(encode(*request) for request in held))
        assert c.is_silent(0.05)
        for each in rest:
            each.pause()
        try:
            other.send("SCRIPT", "KILL")
            for request in later:
                time.sleep(0.05)
                c.send(*request)
            wait_for("it steps down", lambda: raft(old)["role"] != "leader")
        finally:
            for each in rest:
                each.process.send_signal(signal.SIGCONT)
        # If nothing was logged behind them, the script and its end are undone, and it runs at the next leader.
        with old.client() as again:
            wait_for("the script is over", lambda: select.select([script.socket], [], [], 0)[0] or again.ask("SCRIPT", "KILL") is None)
        return c.read_n(len(held + later)), c("GET", A)


@test
def a_write_that_changed_nothing_isnt_repeated_behind_a_later_one():
    replies, value = while_its_leader_steps_down([("DEL", A), ("ONCE", "id", "SET", A, "new")], [])
    equal((replies[1], value), ("OK", b"new"), str(replies[0]))


@test
def nor_is_a_read_behind_a_write_that_ran_at_once():
    for write in (("SET", A, "new"), ("MSET", A, "new", B, "new")):
        replies, _ = while_its_leader_steps_down([("GET", A)], [write])
        assert replies[0] != b"new", write


@test
def a_request_over_partitions_gets_all_its_cold_values():
    server = Server(partitions=4, cores=2, resident_memory=1, flush_interval_ms=20, hz=500)
    keys = [key_of(partition, 4) for partition in range(4)]
    with server.client() as c:
        for key in keys:
            for first in range(0, 40_000, 4000):
                c("SADD", key, *(f"member:{i}" for i in range(first, first + 4000)))
        wait_for("all are cold", lambda: c.info("memory")["cold_keys"] == "4")
        before = int(c.info("stats")["values_loaded"])
        equal(c("SINTERCARD", 4, *keys, "LIMIT", 1), 1)
        equal(int(c.info("stats")["values_loaded"]) - before, 4)


@test
def a_cold_value_is_had_between_scripts():
    server = Server(partitions=1, cores=1, resident_memory=1, flush_interval_ms=20)
    stop = threading.Event()

    def run_scripts() -> None:
        with server.client() as c:
            while not stop.is_set():
                c("EVAL", "for i = 1, 3e7 do end", 0)

    with server.client() as c:
        c("SET", "k", "x" * 200)
        wait_for("it is cold", lambda: c.info("memory")["cold_keys"] == "1")
        threads = [threading.Thread(target=run_scripts) for _ in range(2)]
        for thread in threads:
            thread.start()
        try:
            time.sleep(0.3)
            equal(c("GET", "k"), b"x" * 200)
        finally:
            stop.set()
            for thread in threads:
                thread.join()


@test
def a_wait_in_a_local_transaction_is_not_refused_for_memory():
    for partitions in (1, 2):
        server = Server(partitions=partitions)
        with server.client() as c, server.client() as waits:
            c("RPUSH", f"{{{A}}}ready", "job")
            waits.send("BLMOVE", A, B, "LEFT", "LEFT", 0)
            wait_blocked([server], 1)
            c("CONFIG", "SET", "maxmemory", 1)
            c("RENAME", f"{{{A}}}ready", A)
            equal(waits.read(), b"job", f"{partitions} partitions")


@test
def a_wait_in_a_local_transaction_is_not_refused_for_a_busy_script():
    server = Server(partitions=2, busy_reply_threshold=50)
    with server.client() as c, server.client() as waits, server.client() as runs:
        waits.send("BLPOP", A, B, 0)
        wait_blocked([server], 1)
        runs.send("EVAL", ENDLESS, 1, B)
        wait_for("it is busy", lambda: "BUSY" in str(c.ask("GET", B)))
        c("RPUSH", A, "job")
        c("SCRIPT", "KILL")
        equal(waits.read(), [A.encode(), b"job"])


@test
def a_busy_script_refuses_nobody_who_has_no_key_there():
    server = Server(partitions=4, cores=4, busy_reply_threshold=50)
    clients = [server.client() for _ in range(8)]
    with server.client() as c, server.client() as runs:
        runs.send("EVAL", ENDLESS, 1, A)
        wait_for("it is busy", lambda: "BUSY" in str(c.ask("GET", A)))
        replies = [str(each.ask("MSET", C, 1, D, 1))[:4] for each in clients]
        c("SCRIPT", "KILL")
        equal(replies, ["OK"] * len(clients))


@test
def xread_misses_no_entry_and_needs_no_other_right_while_a_partition_is_slow():
    leader, follower, _ = ready(cluster(partitions=2, cores=1, rebalance="no"))
    lead_all(leader, 2)
    with follower.client() as reads, leader.client() as c, leader.client() as busy:
        reads("ACL", "SETUSER", "reader", "on", "nopass", "~*", "+xread")
        reads("AUTH", "reader", "x")
        busy.send("EVAL", ENDLESS, 1, B)
        assert busy.is_silent(0.1)
        reads.send("XREAD", "BLOCK", 5000, "STREAMS", A, B, "$", "$")
        wait_for("the end of the other one is known", lambda: "cmdstat_xinfo|stream" in c.info("commandstats"))
        c("XADD", A, "1-1", "f", "v")
        c("ACL", "SETUSER", "another")
        c("SCRIPT", "KILL")
        equal(reads.read(), [[A.encode(), [[b"1-1", [b"f", b"v"]]]]])


@test
def a_busy_script_holds_up_nobody_who_waits_for_other_keys():
    server = Server(partitions=4, cores=4, busy_reply_threshold=50)
    clients = [server.client() for _ in range(8)]
    with server.client() as c, server.client() as runs:
        for each in clients:
            each.send("BLPOP", C, D, 5)
        wait_blocked([server], len(clients))
        runs.send("EVAL", ENDLESS, 1, A)
        wait_for("it is busy", lambda: "BUSY" in str(c.ask("GET", A)))
        c("RPUSH", C, *["job"] * len(clients))
        replies = [each.read() for each in clients]
        c("SCRIPT", "KILL")
        equal(replies, [[C.encode(), b"job"]] * len(clients))


main()
