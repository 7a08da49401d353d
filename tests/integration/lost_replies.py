#!/usr/bin/env python3
"""The leader has run a request, and its reply is lost with the link. The client's node asks the log."""

# also under: asan tsan

import contextlib
import time

from bystanders import CALM, logs_replies, lost_writes
from distributed_loads import multi
from harness import PATIENCE, Client, Server, equal, main, test, wait_for
from nodes import cluster, lead_all, node_id, paused, raft, spread_leaders
from relay import Relay, follower_and_leader
from resp import encode
from slots import key_of

A, B = key_of(0, 4), key_of(1, 4)
A2 = f"{{{A}}}2"
INCREMENT_BOTH = ("EVAL", "return {redis.call('incr', KEYS[1]), redis.call('incr', KEYS[2])}", 2, A, B)


def awaited_keys(c: Client) -> int:
    return int(c.info("clients")["total_blocking_keys"])


def received(c: Client) -> int:
    return int(c.info("stats")["forwarded_requests_received"])


@contextlib.contextmanager
def replies_lost(c: Client, at_leader: Client, relay: Relay, requests: list[tuple], forwarded: int | None = None):
    """The requests have reached the leader when the body runs. Their link breaks after it."""
    c("MGET", A, B)
    relay.is_mute, before = True, received(at_leader)
    # With these behind them they travel one by one; bundles.py has the other case.
    silent = [("CLIENT", "REPLY", "SKIP"), ("PING",)] if len(requests) > 1 else []
    c.send_raw(b"".join(encode(*request) for request in requests + silent))
    wait_for("the leader has them", lambda: received(at_leader) >= before + (forwarded or len(requests)))
    yield
    relay.cut(tells_node=True)


@contextlib.contextmanager
def two_clients(**options):
    follower, leader, relay = follower_and_leader(rebalance="no", **CALM, **options)
    with follower.client(timeout=10 * PATIENCE) as c, leader.client() as other:
        yield follower, c, other, relay


def is_error(reply, beginning: str) -> None:
    assert str(reply).startswith(beginning), reply


@test
def writes_and_the_reads_between_them_get_their_replies():
    with two_clients() as (follower, c, other, relay):
        requests = [("INCR", A), ("GET", A), ("SETNX", A, 7), ("INCR", A), ("GET", A)]
        with replies_lost(c, other, relay, requests):
            wait_for("they are committed", lambda: other("GET", A) == b"2")
        equal(c.read_n(5), [1, b"1", 0, 2, b"2"])
        equal(lost_writes(follower), {"answered": 3})


@test
def so_do_transactions_and_scripts_over_several_partitions():
    with two_clients(cores=2) as (follower, c, other, relay):
        with replies_lost(c, other, relay, [*multi(("INCR", A), ("INCR", B)), INCREMENT_BOTH], forwarded=2):
            wait_for("they are committed", lambda: other("GET", B) == b"2")
        equal(c.read_n(5)[3:], [[1, 1], [2, 2]])
        equal(lost_writes(follower), {"answered": 2})


@test
def and_the_reads_between_them_in_either_partition():
    for key in (A, B):
        with two_clients(cores=2) as (_, c, other, relay):
            with replies_lost(c, other, relay, [INCREMENT_BOTH, ("GET", key), ("SETNX", key, 7), INCREMENT_BOTH]):
                wait_for("they are committed", lambda other=other: other("GET", B) == b"2")
            equal(c.read_n(4), [[1, 1], b"1", 0, [2, 2]], key)


@test
def and_a_script_that_comes_to_a_key_of_another_leader():
    with two_clients() as (follower, c, other, relay):
        equal(other("CLUSTER", "TRANSFER", 1, node_id(follower)), "OK")
        wait_for("the follower leads it", lambda: raft(follower, "partition_1")["role"] == "leader")
        script = ("EVAL", "return {redis.call('incr', KEYS[1]), redis.call('incr', ARGV[1])}", 1, A, B)
        with replies_lost(c, other, relay, [script]):
            wait_for("it is committed", lambda: other("GET", A) == b"1")
        equal(c.read(), [1, 1])
        equal(lost_writes(follower), {"answered": 1})


@test
def a_waiting_client_gets_the_job_that_was_popped_for_it():
    with two_clients() as (follower, c, other, relay):
        with replies_lost(c, other, relay, [("BLPOP", A2, 0)]):
            other("RPUSH", A2, "first", "second")
            wait_for("it is served", lambda: other("LLEN", A2) == 1)
        equal(c.read(), [A2.encode(), b"first"])
        equal(other("LRANGE", A2, 0, -1), [b"second"])
        equal(lost_writes(follower), {"answered": 1})


@test
def a_script_that_only_publishes_does_so_once():
    with two_clients() as (follower, c, other, relay), Client(int(other.config("port"))) as listener:
        listener("SUBSCRIBE", "news")
        with replies_lost(c, other, relay, [("EVAL", "redis.call('publish', 'news', 'once') return 7", 1, A)]):
            equal(listener.read(), [b"message", b"news", b"once"])
        equal(c.read(), 7)
        other("PUBLISH", "news", "end")
        equal(listener.read(), [b"message", b"news", b"end"])
        equal(lost_writes(follower), {"answered": 1})


@test
def a_batch_that_is_read_and_trimmed_arrives():
    with two_clients() as (_, c, other, relay):
        events = [b"event %d " % number + b"x" * 1000 for number in range(5)]
        c("RPUSH", A, *events)
        with replies_lost(c, other, relay, [("LRANGE", A, 0, 4), ("LTRIM", A, 5, -1)]):
            wait_for("it is trimmed", lambda: other("LLEN", A) == 0)
        equal(c.read_n(2), [events, "OK"])


@test
def a_write_waits_for_replies_that_the_log_cannot_take():
    long = b"v" * 20_000
    with two_clients() as (_, c, other, relay):
        c.pipeline([("SELECT", 1), ("FLUSHDB", "MEMORY"), ("SET", A, "cached"), ("SELECT", 0)])
        in_memory = [("SELECT", 1), ("GET", A), ("SELECT", 0)]
        for reads, reply, is_series in (([("GET", A)], long, False), (in_memory, b"cached", False), ([("MGET", A, B)], [long, None], True)):
            c("SET", A, long)
            with replies_lost(c, other, relay, [*reads, *multi(("DEL", A), ("DEL", B))] if is_series else [*reads, ("DEL", A)], forwarded=2):
                equal(other("EXISTS", A), 1)
            replies = c.read_n(len(reads) + (4 if is_series else 1))
            assert reply in replies, reads
            equal(replies[-1], [1, 0] if is_series else 1)
        c("SET", A, long)
        equal(c.pipeline([("GET", A), ("APPEND", A, "!")] * 50)[-2:], [long + b"!" * 49, len(long) + 50])


@test
def the_cache_write_of_another_client_leaves_no_doubt():
    with two_clients() as (follower, c, other, relay), follower.client() as caching:
        caching.pipeline([("SELECT", 1), ("FLUSHDB", "MEMORY")])
        c("SET", A, "taken")
        with replies_lost(c, other, relay, [("SET", A, "mine", "NX"), ("RPOP", A2)]):
            before = received(other)
            caching.send("SET", A, "cached")
            wait_for("the leader has it", lambda: received(other) > before)
        equal(c.read_n(2), [None, None])


@test
def a_write_whose_reply_is_too_long_for_the_log_says_that_it_was_applied():
    with two_clients() as (follower, c, other, relay):
        c("RPUSH", A2, "x" * (2 << 20), "stays")
        with replies_lost(c, other, relay, [("LPOP", A2)]):
            wait_for("it is committed", lambda: other("LLEN", A2) == 1)
        is_error(c.read(), "INDOUBT the write was applied")
        equal(other("LLEN", A2), 1)
        equal(lost_writes(follower), {"reply_not_logged": 1})


def files_have(server: Server, text: bytes) -> bool:
    return any(text in path.read_bytes() for path in server.directory.rglob("*") if path.is_file())


@test
def a_write_in_memory_isnt_repeated_while_its_key_exists():
    with two_clients() as (follower, c, other, relay):
        c("FLUSHDB", "MEMORY")
        with replies_lost(c, other, relay, [("INCR", A)]):
            wait_for("it has run", lambda: other("GET", A) == b"1")
        is_error(c.read(), "INDOUBT")
        equal(other("GET", A), b"1")
        equal(lost_writes(follower), {"in_memory": 1})


@test
def nor_when_a_transfer_or_split_takes_that_key_along():
    for way in ("transfer", "split"):
        with two_clients() as (follower, c, other, relay):
            c("FLUSHDB", "MEMORY")
            with replies_lost(c, other, relay, [("INCR", A)]):
                wait_for("it has run", lambda other=other: other("GET", A) == b"1")
                if way == "split":
                    other("CLUSTER", "SPLIT", 0)
                    wait_for("there are five", lambda other=other: len(other("CLUSTER", "PARTITIONS")) == 5)
                else:
                    equal(other("CLUSTER", "TRANSFER", 0, node_id(follower)), "OK")
                    wait_for("the follower leads", lambda follower=follower: raft(follower)["role"] == "leader")
            is_error(c.read(), "INDOUBT")
            equal(c("GET", A), b"1", way)


@test
def nothing_that_a_script_has_read_in_memory_reaches_the_disk():
    with two_clients() as (follower, c, _, _):
        c.pipeline([("SELECT", 1), ("FLUSHDB", "MEMORY"), ("SET", A, "in-memory-only")])
        read_and_write = [("SELECT", 1), ("GET", A), ("SELECT", 0), ("INCR", A)]
        equal(c.pipeline(read_and_write * 5)[1::4], [b"in-memory-only"] * 5)
        reads_cache = "redis.call('incr', KEYS[1]) redis.call('select', 1) return redis.call('get', KEYS[1])"
        equal(c("EVAL", reads_cache, 1, A), b"in-memory-only")
        equal(c("EVAL", "redis.call('incr', KEYS[1]) return 'only-' .. 'computed'", 1, A), b"only-computed")
        wait_for("the follower's log has the last reply", lambda: files_have(follower, b"only-computed"))
        assert not files_have(follower, b"in-memory-only")


@test
def a_write_in_memory_is_repeated_after_an_election_which_has_emptied_the_database():
    leader, follower, _ = nodes = cluster(partitions=1, rebalance="no", **CALM)
    logs_replies(nodes)
    lead_all(leader, 1)
    with follower.client(timeout=10 * PATIENCE) as c:
        c("FLUSHDB", "MEMORY")
        equal(c("INCR", "n"), 1)
        with paused(leader):
            equal(c("INCR", "n"), 1)
    equal(lost_writes(follower), {"not_applied": 1})


@test
def without_a_majority_a_write_stays_in_doubt():
    leader, follower, third = nodes = cluster(partitions=1, rebalance="no", cluster_retry_timeout=500)
    logs_replies(nodes)
    lead_all(leader, 1)
    with follower.client() as c:
        wait_for("it forwards", lambda: c.ask("SET", "n", 0) == "OK")
        sent = int(c.info("stats")["forwarded_requests_sent"])
        third.kill()
        with paused(leader), follower.client() as watcher:
            c.send("INCR", "n")
            wait_for("it has left", lambda: int(watcher.info("stats")["forwarded_requests_sent"]) > sent)
            is_error(c.read(), "INDOUBT the write was proposed")
    equal(lost_writes(follower), {"not_closed": 1})


@test
def blocking_reads_outlast_a_short_loss_of_the_majority():
    leader, *followers = nodes = cluster(partitions=4, cores=2, rebalance="no", cluster_retry_timeout=200)
    lead_all(leader, 4)
    group = ("XREADGROUP", "GROUP", "BLOCK", "c", "BLOCK")
    brief = [("BLPOP", A2, 0.5), ("BLPOP", A2, B, 0.5), (*group, 500, "STREAMS", A, ">"), ("XREAD", "BLOCK", 500, "STREAMS", A, "$")]
    patient = [("BLPOP", A2, 0), ("BLPOP", A2, B, 60), (*group, 0, "STREAMS", A, ">")]
    with contextlib.ExitStack() as stack, leader.client() as c:
        c("XGROUP", "CREATE", A, "BLOCK", "$", "MKSTREAM")
        clients = [stack.enter_context(leader.client(timeout=10 * PATIENCE)) for _ in brief + patient]
        with paused(followers[0]), paused(followers[1]):
            wait_for("it leads nothing", lambda: all(raft(leader, f"partition_{p}")["role"] != "leader" for p in range(4)))
            for client, request in zip(clients, brief + patient, strict=True):
                client.send(*request)
            equal([client.read() for client in clients[: len(brief)]], [None] * len(brief))
            is_error(c.ask("LOCK", "lock", "me", 1000, "WAIT", 10), "CLUSTERDOWN")
        wait_for("there is a leader", lambda: c.ask("MSET", A2 + "x", 1, B + "x", 1) == "OK" and c.ask("DBSIZE") == 3)
        c.pipeline([("RPUSH", A2, "job", "job"), ("XADD", A, "1-1", "f", "v")])
        equal([client.read()[-1] for client in clients[len(brief) : -1]], [b"job", b"job"])
        equal(clients[-1].read(), [[A.encode(), [[b"1-1", [b"f", b"v"]]]]])
        lead_all(leader, 4)
        began = time.monotonic()
        with paused(nodes[1]), paused(nodes[2]):
            wait_for("it has stepped down", lambda: raft(leader, "partition_0")["role"] != "leader")
            is_error(c.ask("XREAD", "BLOCK", 0, "STREAMS", A, "1-1"), "CLUSTERDOWN")
            assert time.monotonic() - began > 4


@test
def so_does_one_that_waits_at_two_leaders():
    first, second, asked = nodes = cluster(partitions=4, rebalance="no", cluster_retry_timeout=200)
    spread_leaders(nodes)
    with asked.client(timeout=10 * PATIENCE) as waiter, asked.client() as c:
        waiter.send("BLPOP", A, B, 0)
        for leader in (first, second):
            with leader.client() as there:
                wait_for("it waits there", lambda there=there: awaited_keys(there) == 1)
        with paused(first):
            second.kill()
            assert waiter.is_silent(1), "it waits for longer than cluster-retry-timeout"
        wait_for("there is a leader", lambda: c.ask("MSET", A2, 1, B + "x", 1) == "OK" and c.ask("EXISTS", A, B) == 0)
        c("RPUSH", B, "job")
        equal(waiter.read(), [B.encode(), b"job"])


@test
def the_waiters_of_a_silent_node_are_passed_over_and_keep_their_places():
    leader, silent, _ = nodes = cluster(partitions=4, cores=2, rebalance="no", **CALM)
    logs_replies(nodes)
    lead_all(leader, 4)
    waits = [("BLPOP", A2, 0), ("BLPOP", A, B, 0), ("LOCK", f"{{{A}}}lock", "silent", 60_000, "WAIT", 60_000)]
    with contextlib.ExitStack() as stack, leader.client() as c, leader.client() as later:
        workers = [stack.enter_context(silent.client(timeout=10 * PATIENCE)) for _ in waits]
        token = c("LOCK", f"{{{A}}}lock", "first", 60_000)
        for worker, request in zip(workers, waits, strict=True):
            worker.send(*request)
        wait_for("they wait", lambda: awaited_keys(c) == 4)
        with paused(silent):
            wait_for("the leader has noticed", lambda: awaited_keys(c) == 0)
            equal([c("RPUSH", A2, "job"), c("RPUSH", B, "job"), c("UNLOCK", f"{{{A}}}lock", "first")], [1, 1, 1])
            assert c("LOCK", f"{{{A}}}lock", "next", 60_000) > token
            equal([c("LPOP", A2), c("LLEN", B)], [b"job", 1])
            later.send("BLPOP", A2, 0)
            before = received(c)
        equal(workers[1].read(), [B.encode(), b"job"])
        wait_for("they wait again", lambda: received(c) >= before + len(waits) and awaited_keys(c) == 2)
        c("RPUSH", A2, "second", "third")
        equal([workers[0].read()[1], later.read()[1]], [b"second", b"third"])


if __name__ == "__main__":
    main()
