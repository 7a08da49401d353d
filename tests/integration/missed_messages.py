#!/usr/bin/env python3
"""A subscriber gets every message or is closed, whatever lags, breaks or fails. One that has missed nothing stays."""

# also under: asan tsan

import concurrent.futures
import contextlib
import time

from bystanders import CALM, has_one_order
from distributed_loads import multi
from harness import PATIENCE, Client, Server, equal, long, main, ports, test, wait_for
from nodes import cluster, lead_all, lead_meta, leader_of, members, node, node_id, others, paused, raft, voters
from relay import Relay, behind, follower_and_leader
from resp import Closed, encode
from slots import key_of

A, B = key_of(0, 4), key_of(1, 4)
TEXT = b"x" * 100_000
UNLOCK = "redis.call('del', unpack(KEYS)) redis.call('publish', 'news', ARGV[1]) return 7"


def listener(server: Server, name="news", command="SUBSCRIBE") -> Client:
    c = server.client(timeout=10 * PATIENCE)
    c(command, name)
    return c


def texts(c: Client, count: int) -> list[bytes]:
    return [c.read()[-1] for _ in range(count)]


def is_closed(c: Client) -> None:
    with contextlib.suppress(Closed):
        while True:
            c.read()


def has_nothing_more(c: Client) -> None:
    equal(c("PING"), [b"pong", b""])


def start(**options) -> list[Server]:
    nodes = cluster(**CALM | options)
    for each in nodes:
        has_one_order(each)
    return nodes


def relayed(**options) -> tuple[Server, Server, Relay]:
    follower, leader, relay = follower_and_leader(rebalance="no", **CALM, **options)
    for each in (follower, leader):
        has_one_order(each)
    return follower, leader, relay


@contextlib.contextmanager
def gets_numbers(c: Client, count: int):
    """It reads while the body runs."""
    with concurrent.futures.ThreadPoolExecutor() as pool:
        numbers = pool.submit(lambda: [int(c.read()[-1].split()[0]) for _ in range(count)])
        yield
        equal(numbers.result(), list(range(count)))


def send_until_held(c: Client, requests) -> None:
    """The reply to the last one that it has taken from `requests` is outstanding."""
    for request in requests:
        c.send(*request)
        try:
            c.read(0.5)
        except TimeoutError:
            return
    raise AssertionError("the client never waited")


def numbered(count: int) -> list[tuple]:
    return [("PUBLISH", "news", b"%d %s" % (i, TEXT)) for i in range(count)]


# --- Links ----------------------------------------------------------------------------------------


@test
def a_burst_of_a_transaction_or_a_script_arrives_whole():
    nodes = start(cores=2)
    script = "for i = 0, 199 do redis.call('publish', 'news', i .. ' ' .. ARGV[1]) end redis.call('incr', KEYS[1])"
    for requests in (multi(*numbered(200)), [("EVAL", script, 1, A, TEXT)]):
        with listener(nodes[1]) as c, gets_numbers(c, 200), nodes[0].client(timeout=10 * PATIENCE) as publisher:
            publisher.pipeline(requests)


@test
def publishers_wait_for_a_node_that_stands_still_for_a_moment():
    nodes = start()
    slow, other = others(nodes, leader_of(nodes))
    with listener(slow) as c, other.client(timeout=10 * PATIENCE) as publisher, gets_numbers(c, 300):
        requests = iter(numbered(300))
        with paused(slow):
            send_until_held(publisher, requests)
            equal(other.client()("PING"), "PONG")
        equal(publisher.read(), 0)
        for request in requests:
            publisher(*request)


@test
def writes_wait_while_their_events_pile_up():
    nodes = start(notify_keyspace_events="Em")
    leader = leader_of(nodes)
    slow = others(nodes, leader)[0]
    # Misses make events quickly, which matters: a node that stands still is awaited for four seconds.
    misses = "for i = 0, 39 do redis.call('exists', i .. ' ' .. ARGV[1]) end"
    with listener(slow, "__keyevent@0__:keymiss") as c, leader.client(timeout=10 * PATIENCE) as writer, gets_numbers(c, 40):
        with paused(slow):
            writer("EVAL", misses, 0, 10 * TEXT)
            writer.send("SET", "k", 1)
            assert writer.is_silent(0.5)
        equal(writer.read(), "OK")


@test
def what_a_broken_link_had_comes_once_by_the_next():
    follower, leader, relay = relayed()
    with listener(leader) as c, follower.client() as publisher:
        publisher("PUBLISH", "news", 0)
        equal(texts(c, 1), [b"0"])
        relay.is_mute = True  # it arrives, and isn't confirmed
        publisher("PUBLISH", "news", 1)
        equal(texts(c, 1), [b"1"])
        relay.refuses = True
        relay.cut(tells_node=True)
        publisher("PUBLISH", "news", 2)
        time.sleep(0.1)
        with listener(leader) as later:
            relay.refuses = False
            publisher("PUBLISH", "news", 3)
            equal(texts(c, 2), [b"2", b"3"])
            equal(texts(later, 1), [b"3"])


@test
def a_long_break_closes_only_those_that_have_missed_something():
    follower, leader, relay = relayed()
    missing = [listener(leader), listener(leader, "n*", "PSUBSCRIBE")]
    staying = [listener(leader, "other"), listener(leader, "o*", "PSUBSCRIBE")]
    with follower.client(timeout=10 * PATIENCE) as publisher, listener(leader, "news", "SSUBSCRIBE") as of_shard:
        relay.refuses = True
        relay.cut(tells_node=True)
        for request in numbered(120):
            publisher(*request)
        publisher("PUBLISH", "other", "kept")
        relay.refuses = False
        for c in missing:
            is_closed(c)
        for c in staying:
            equal(texts(c, 1), [b"kept"])
        has_nothing_more(of_shard)


@long
@test
def a_node_that_stays_cut_off_closes_its_subscribers():
    nodes = start()
    with nodes[0].client(timeout=30 + PATIENCE) as c, paused(nodes[1]), paused(nodes[2]):
        c("SUBSCRIBE", "news")
        is_closed(c)


# --- Leaders --------------------------------------------------------------------------------------


def lose_leader_before_commit(leader: Server, follower: Server, relay: Relay, c: Client, requests: list[tuple]) -> None:
    """The others get the entry of these requests, and the leader dies without hearing that."""
    before = int(raft(follower)["last"])
    with paused(leader):
        c.send_raw(b"".join(encode(*request) for request in requests))
        time.sleep(0.2)  # a follower forwards them
        relay.refuses = True
        relay.abandon()
    wait_for("the follower has the entry", lambda: int(raft(follower)["last"]) > before)
    leader.kill()


@test
def the_next_leader_publishes_what_the_lost_one_had_logged():
    cases = [
        (True, [("EVAL", UNLOCK, 1, A, "lost")]),
        (True, [("EVAL", "redis.call('publish', 'news', 'lost') return 7", 1, A)]),
        (False, [("EVAL", UNLOCK, 2, A, B, "lost")]),
        (False, multi(("DEL", A), ("PUBLISH", "news", "lost"))),
    ]
    for is_forwarded, requests in cases:
        follower, leader, relay = relayed()
        with listener(follower) as c, (follower if is_forwarded else leader).client(timeout=10 * PATIENCE) as publisher:
            publisher("SET", A, 1)
            equal(publisher("EVAL", UNLOCK, 1, A, "earlier"), 7)
            equal(texts(c, 1), [b"earlier"])
            publisher("MSET", A, 1, B, 1)
            lose_leader_before_commit(leader, follower, relay, publisher, requests)
            if is_forwarded:
                equal(publisher.read(), 7)
            equal(texts(c, 1), [b"lost"], requests)
            equal(follower.client(timeout=10 * PATIENCE)("EVAL", UNLOCK, 1, A, "later"), 7)
            equal(texts(c, 1), [b"later"])


@test
def a_distributed_transaction_leaves_its_messages_in_its_primary():
    follower, leader, relay = relayed()
    with listener(follower) as c, follower.client(timeout=10 * PATIENCE) as publisher:
        equal(leader.client()("CLUSTER", "TRANSFER", 1, node_id(follower)), "OK")
        wait_for("the follower leads it", lambda: raft(follower, "partition_1")["role"] == "leader")
        publisher("MSET", A, 1, B, 1)
        equal(publisher("EVAL", UNLOCK, 2, A, B, "once"), 7)
        equal(texts(c, 1), [b"once"])
        leader.kill()
        equal(publisher("EVAL", UNLOCK, 2, A, B, "later"), 7)
        equal(texts(c, 1), [b"later"])


@test
def subscribers_are_closed_for_what_no_log_has():
    follower, leader, relay = relayed(notify_keyspace_events="KEA")
    missing = [listener(follower), listener(follower, f"__keyspace@0__:{A}"), listener(follower, "__key*", "PSUBSCRIBE")]
    with leader.client() as publisher, listener(follower, "other") as staying:
        publisher("SET", A, 1)
        script = "redis.call('del', KEYS[1]) redis.call('publish', 'news', string.rep('x', 2e6))"
        lose_leader_before_commit(leader, follower, relay, publisher, [("EVAL", script, 1, A)])
        for c in missing:
            is_closed(c)
        has_nothing_more(staying)


def miss_a_script_of_the_lost_leader(make_copies_forget) -> None:
    """The first message of a term doesn't reach one node, and is no longer kept when the leader is lost."""
    options = {"partitions": 1, "cores": 1, **CALM}
    successor, relays = node(**options), [Relay(ports.take()), Relay(ports.take())]
    cut_off, leader = (behind(relay, successor, **options) for relay in relays)
    for each in (successor, cut_off, leader):
        wait_for("all vote", lambda each=each: voters(each, 3) and members(each, 3))
        has_one_order(each)
    lead_all(leader, 1)
    lead_meta(successor)
    with listener(cut_off) as c, leader.client(timeout=10 * PATIENCE) as publisher:
        relays[0].shuns, relays[1].shuns = relays[1], relays[0]
        for relay in relays:
            relay.cut(tells_node=True)
        publisher("SET", A, 1)
        publisher("EVAL", UNLOCK, 1, A, "missed")
        make_copies_forget(publisher)
        leader.kill()
        is_closed(c)


@test
def a_node_that_lacks_the_beginning_of_what_is_repeated_closes_its_subscribers():
    script = "redis.call('incr', KEYS[1]) redis.call('publish', 'other', ARGV[1])"
    miss_a_script_of_the_lost_leader(lambda publisher: publisher.pipeline([("EVAL", script, 1, A, 5 * TEXT)] * 10))


@long
@test(120)
def so_does_one_that_lacks_a_message_too_old_to_be_repeated():
    miss_a_script_of_the_lost_leader(lambda _: time.sleep(32))  # copies keep messages for 30 s


@test
def a_transaction_publishes_although_its_client_has_left():
    follower, leader, _ = relayed()
    with listener(follower) as c, follower.client() as other:
        before = int(other.info("stats")["forwarded_requests_sent"])
        with paused(leader):
            publisher = follower.client()
            name = publisher("CLIENT", "ID")
            publisher.pipeline([("MULTI",), ("INCR", A), ("PUBLISH", "news", "left")])
            publisher.send("EXEC")
            wait_for("it is forwarded", lambda: int(other.info("stats")["forwarded_requests_sent"]) > before)
            other.send("CLIENT", "KILL", "ID", name)
            is_closed(publisher)
        equal(texts(c, 1), [b"left"])


@test
def a_client_that_leaves_while_its_write_is_in_doubt_closes_the_subscribers_of_its_messages():
    nodes = start(cluster_retry_timeout=1500)
    leader = leader_of(nodes)
    follower, third = others(nodes, leader)
    with listener(follower) as c, listener(follower, "other") as staying, follower.client() as other:
        publisher = follower.client()
        name = publisher("CLIENT", "ID")
        before = int(other.info("stats")["forwarded_requests_sent"])
        with paused(third), paused(leader):
            publisher.send_raw(encode("SET", A, 1) + encode("PUBLISH", "news", "perhaps"))
            wait_for("it is forwarded", lambda: int(other.info("stats")["forwarded_requests_sent"]) > before)
            other.send("CLIENT", "KILL", "ID", name)
            is_closed(c)
            has_nothing_more(staying)


@test(120)
def a_new_leader_closes_subscribers_for_what_a_snapshot_has_hidden():
    nodes = start(partitions=1, rebalance="no", flush_interval_ms=20, cluster_log_retention="1mb")
    leader = leader_of(nodes)
    successor, third = others(nodes, leader)
    with leader.client(timeout=10 * PATIENCE) as publisher, listener(third) as c:
        successor.kill()
        equal(publisher.pipeline([("SET", A, 1), ("EVAL", UNLOCK, 1, A, "hidden")]), ["OK", 7])
        publisher.pipeline([("SET", A, 10 * TEXT)] * 5)
        publisher("DEBUG", "RELOAD")
        successor.start()
        wait_for("it has a snapshot", lambda: "is the snapshot" in successor.log_text())
        publisher("SET", A, 1)
        equal(publisher("EVAL", UNLOCK, 1, A, "logged"), 7)
        equal(texts(c, 2), [b"hidden", b"logged"])
        # With the longer log it has to win. It can't know that the other node has had all messages.
        with paused(third):
            for _ in range(20):
                publisher("SET", B, 10 * TEXT)
            leader.kill()
        assert leader_of([successor, third]) is successor
        is_closed(c)


@test
def a_transaction_in_doubt_closes_the_subscribers_of_its_channels():
    nodes = cluster(cluster_retry_timeout=500)
    leader = leader_of(nodes)
    follower, third = others(nodes, leader)
    with listener(follower) as c, listener(follower, "other") as staying, follower.client() as publisher:
        publisher("SET", A, 1)
        with paused(third), paused(leader):
            reply = publisher.pipeline(multi(("INCR", A), ("PUBLISH", "news", "perhaps")))[-1]
            assert str(reply).startswith("INDOUBT"), reply
            is_closed(c)
            has_nothing_more(staying)


@test
def a_subscriber_that_has_missed_nothing_stays_and_gets_nothing_twice():
    nodes = start(notify_keyspace_events="E$", partitions=2, cores=2, rebalance="no")
    script = "redis.call('set', KEYS[1], 1) redis.call('publish', 'news', 'once')"
    with listener(nodes[2]) as c, listener(nodes[2], "__keyevent@0__:set") as of_events:
        for end in (nodes[0].terminate, nodes[0].kill):
            lead_all(nodes[0], 2)
            with nodes[0].client() as publisher:
                publisher("EVAL", script, 1, "k")
            equal(texts(c, 1) + texts(of_events, 1), [b"once", b"k"])
            time.sleep(0.1)  # the leader says behind the event that it has no more
            end()
            equal(nodes[1].client(timeout=10 * PATIENCE)("MGET", key_of(0, 2), key_of(1, 2)), [None, None])
            nodes[0].start()
            with listener(nodes[0]) as newcomer:
                lead_all(nodes[0], 2)
                assert of_events.is_silent(1)
                for each in (c, of_events, newcomer):
                    has_nothing_more(each)


if __name__ == "__main__":
    main()
