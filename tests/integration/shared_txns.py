#!/usr/bin/env python3
"""Requests share distributed transactions, and each behaves as if it had run alone."""

# long tests: faults
# also under: tsan asan

import itertools
import random

from distributed_loads import KEYS, A, B, C, D, apart, are_apart, count_distributed, multi, random_command, wait_blocked, whole
from harness import ReplyError, Server, equal, long, main, scaled, test, wait_for, working
from nodes import lead_all, node_id, paused, raft, spread_leaders
from placed import placed, places, stay

HOUR = 3_600_000
COUNT = "redis.call('incr', KEYS[1]) return redis.call('incr', KEYS[2])"


def shared(nodes) -> int:
    return count_distributed(nodes, "far_transactions_shared")


def execs(client, *transactions) -> list:
    """Sends them as one pipeline, and returns the reply to each EXEC."""
    replies = client.pipeline([request for commands in transactions for request in multi(*commands)])
    return [replies[end - 1] for end in itertools.accumulate(len(commands) + 2 for commands in transactions)]


def compare_pipelines(nodes, rounds: int) -> None:
    alone, clients = Server(partitions=1).client(), [each.client() for each in nodes]
    for _ in range(scaled(rounds)):
        requests = []
        for _ in range(20):
            commands = [random_command() for _ in range(random.choice([1, 1, 2, 4]))]
            requests += commands if len(commands) == 1 else multi(*commands)
        equal(repr(random.choice(clients).pipeline(requests)), repr(alone.pipeline(requests)), str(requests))
    equal(whole(clients[0]), whole(alone))


@test
def pipelines_do_what_they_do_on_one_node():
    nodes = apart(cores=2)
    compare_pipelines(nodes, 40)
    assert are_apart(nodes) and shared(nodes) > 0


@test
def also_at_the_followers_of_one_leader():
    nodes = apart(cores=2)
    lead_all(nodes[0], len(KEYS))
    compare_pipelines(nodes[1:], 40)


@test
def a_follower_sends_a_pipeline_without_waiting_for_replies():
    nodes = apart()
    lead_all(nodes[0], len(KEYS))
    c = nodes[1].client()
    for request in (multi(("INCR", A)), multi(("INCR", A), ("INCR", B)), [("MSET", A, 1, B, 1)], [("EVAL", COUNT, 2, A, A)]):
        c.pipeline(request)
        before = int(raft(nodes[0])["commit"])
        assert not any(isinstance(reply, ReplyError) for reply in c.pipeline(request * 200))
        entries = int(raft(nodes[0])["commit"]) - before
        assert entries < 100, f"{entries} entries for 200 times {request}"


@test
def each_has_its_own_revision_token_events_and_error():
    nodes = apart(notify_keyspace_events="E$")
    c, listener = nodes[0].client(), nodes[0].client()
    listener("SUBSCRIBE", "__keyevent@0__:set")
    lock = f"{{{C}}}lock"
    good = [("SET", A, "x"), ("GETREV", A), ("LOCK", lock, "me", HOUR), ("DEL", lock)]
    first, failed, guarded, second = execs(c, good, [("INCR", A), ("INCR", B)], [("IFREV", A, 1), ("INCR", B)], good)
    assert first[1][1] < second[1][1] and first[2] < second[2], (first, second)
    assert "not an integer" in str(failed[0])
    equal((failed[1], str(guarded), c("GET", B), shared(nodes)), (1, f"CHANGED {A}", b"1", 4))
    equal([message[2] for message in listener.read_n(2)], [A.encode()] * 2)


@test
def once_runs_once_in_and_after_a_shared_transaction():
    nodes = apart()
    requests = [("ONCE", first, "EVAL", COUNT, 2, first, f"{{{second}}}n") for first, second in zip(KEYS, [B, C, B, B], strict=True)]
    equal(nodes[0].client().pipeline(requests * 2), [1, 1, 2, 3] * 2)
    equal(shared(nodes), 8)
    for each in nodes:
        each.kill()
    for each in nodes:
        each.launch()
    for each in nodes:
        each.wait_ready()
    c = nodes[1].client()
    wait_for("all lead", lambda: not isinstance(c.ask("MGET", *KEYS), ReplyError))
    *replies, other = c.pipeline([*requests, (*requests[0], "more")])
    equal((replies, str(other).split()[0], c("MGET", *KEYS)), ([1, 1, 2, 3], "ONCEMISMATCH", [b"1"] * 4))


@test
def an_earlier_members_write_breaks_a_watch():
    nodes = apart()
    c = nodes[0].client()
    for changed, reply in ((B, None), (C, [1, 1])):
        c("DEL", A, D)
        c("WATCH", B)
        equal(c.pipeline([("MSET", changed, "x", f"{{{A}}}x", "x"), *multi(("INCR", A), ("INCR", D))])[-1], reply)
    c("WATCH", B)
    nodes[1].client()("SET", B, "y")
    equal(execs(c, [("INCR", A), ("DEL", C)], [("INCR", A), ("DEL", C)]), [None, [2, 1]])
    equal(shared(nodes), 6)


@test
def scripts_keep_their_users_and_find_their_keys():
    nodes = apart()
    admin = nodes[0].client()
    admin("ACL", "SETUSER", "jobs", "on", ">pw", f"~{A}", f"~{B}", "~job:*", "+@all")
    c = nodes[0].client(user="jobs", password="pw")
    add = ("EVAL", "local id = redis.call('incr', KEYS[1]) redis.call('set', 'job:' .. id, id) return redis.call('rpush', KEYS[2], id)", 2, A, B)
    replies = c.pipeline([add] * 5 + [("EVAL", f"return redis.call('set', '{C}', 1)", 2, A, B)] + [add] * 5)
    assert "permission" in str(replies.pop(5)).lower()
    equal((replies, shared(nodes)), (list(range(1, 11)), 11))
    equal(admin("MGET", C, "job:1", "job:10"), [None, b"1", b"10"])


@test
def an_unusual_member_runs_alone_and_in_its_place():
    nodes = apart(request_changes_limit="1mb")
    c = nodes[0].client()
    history = f"{{{C}}}h:"
    c("HISTORY", "KEEP", history, HOUR)
    usual = [("INCR", A), ("INCR", B)]
    too_much = [("INCR", A), ("EVAL", "return redis.call('set', KEYS[1], string.rep('x', 2^21))", 1, C)]
    in_history = [("INCR", A), ("INCR", f"{history}n")]
    replies = execs(c, usual, usual, too_much, usual, in_history, in_history, usual, [("INCR", A), ("EVAL", "return redis.call('dbsize')", 1, B)], usual)
    assert "request-changes-limit" in str(replies.pop(2))
    equal(([reply[0] for reply in replies], c("REVISION", history)), (list(range(1, 9)), 2))


@test
def a_member_takes_nothing_from_a_waiting_client():
    nodes = apart()
    waiter = nodes[1].client()
    waiter.send("BLPOP", B, 0)
    wait_blocked(nodes, 1)
    equal(execs(nodes[0].client(), [("INCR", A), ("RPUSH", B, "job")], [("INCR", A), ("LPOP", B)]), [[1, 1], [2, None]])
    equal(waiter.read()[1], b"job")
    waiter("XGROUP", "CREATE", B, "g", "$", "MKSTREAM")
    waiter.send("XREADGROUP", "GROUP", "g", "first", "BLOCK", 0, "STREAMS", B, ">")
    wait_blocked(nodes, 1)
    take = ("XREADGROUP", "GROUP", "g", "second", "STREAMS", B, ">")
    equal(execs(nodes[0].client(), [("INCR", A), ("XADD", B, "1-1", "f", 1)], [("INCR", A), take])[1], [4, None])
    equal(waiter.read()[0][1][0][0], b"1-1")


@test
def a_write_before_watch_is_no_modification():
    for each in apart():
        c = each.client()
        for key in KEYS * 5:
            equal(c.pipeline([("MSET", A, 1, B, 1, C, 1, D, 1), ("WATCH", key), *multi(("GET", key))])[-1], [b"1"])


@test
def the_queue_of_a_killed_client_does_not_outlast_an_outage():
    nodes = apart(cluster_retry_timeout=500)
    c, admin = nodes[0].client(), nodes[0].client()
    own = c("CLIENT", "ID")
    with paused(nodes[1]), paused(nodes[2]):
        wait_for("its leader is missed", lambda: raft(nodes[0], "partition_1")["role"] != "follower")
        c.send_raw(f"MULTI\r\nINCR {B}\r\nEXEC\r\n".encode() * 100)
        equal(c.read(), "OK")
        admin("CLIENT", "KILL", "ID", own)
        assert admin.error("GET", B).startswith("CLUSTERDOWN")
    for _ in range(3):
        equal(wait_for("it is served", lambda: isinstance(reply := admin.ask("MGET", A, B), list) and reply), [None, None])


@test
def a_partition_without_a_leader_holds_up_only_its_requests():
    nodes = stay(placed(size=4, factor=1, cluster_retry_timeout=60_000, cluster_election_timeout=1000))
    by_id = {node_id(each): each for each in nodes}
    home, _, silent, _ = (by_id[next(iter(row["voters"]))] for row in places(nodes[0]))
    c, other = home.client(), home.client()
    c("MSET", A, 0, B, 0, C, 0)
    with paused(silent):
        with paused(home):  # so that they come in one turn
            other.send("ONCE", 1, "EVAL", COUNT, 2, D, C)
            c.send("EVAL", COUNT, 2, A, B)
        equal(c.read(), 1)
        equal([c("EVAL", COUNT, 2, A, B) for _ in range(20)], list(range(2, 22)))
        assert not other.has_reply()
    equal(other.read(), 1)


@test
def those_that_wait_for_a_slot_are_woken_one_by_one():
    nodes = apart()
    clients = [nodes[0].client() for _ in range(60)]
    with paused(nodes[0]):
        for c in clients:
            c.send("CLIENT", "NO-TOUCH", "ON")  # it shares no transaction
            c.send("EVAL", COUNT, 2, A, B)
    equal(sorted(c.read_n(2)[1] for c in clients), list(range(1, 61)))
    lines = [line for each in nodes for line in each.client().info("holdfast").values() if "waits_for_holds=" in line]
    waits = sum(int(line.split("waits_for_holds=")[1].split(",")[0]) for line in lines)
    assert 0 < waits < 5 * len(clients), waits


@long
@test(120)
def pipelines_at_all_nodes_keep_their_order_while_leaders_move():
    nodes = apart(cores=2)
    counted = []

    def work(c):
        kinds = ([("EVAL", COUNT, 2, A, B)], multi(("INCR", A), ("INCR", B)), [("INCR", B)], multi(("INCR", B)))
        replies = c.pipeline([request for kind in random.choices(kinds, k=20) for request in kind])
        numbers = [reply[-1] if isinstance(reply, list) else reply for reply in replies if reply not in ("OK", "QUEUED")]
        assert all(isinstance(number, int) for number in numbers) and numbers == sorted(numbers), numbers
        counted.extend(numbers)

    with working(*(lambda c=c: work(c) for c in [each.client() for each in nodes * 2])):
        for _ in range(scaled(20)):
            enough = len(counted) + 1000
            wait_for("they go on", lambda enough=enough: len(counted) >= enough)
            spread_leaders(random.choices(nodes, k=3))
    equal(sorted(counted), list(range(1, len(counted) + 1)))


if __name__ == "__main__":
    main()
