#!/usr/bin/env python3
"""What the nodes that don't lead are good for: reads, and copies that WAIT counts."""

import signal
import time

from harness import PATIENCE, ReplyError, Server, equal, main, test, wait_for
from nodes import cluster, leader_of, node, node_id, others, raft
from resp import encode
from slots import key_of


def follower_reads(server: Server) -> int:
    with server.client() as c:
        return int(c.info("stats")["follower_reads"])


def readonly(server: Server):
    client = server.client()
    equal(client("READONLY"), "OK")
    return client


@test
def a_follower_leaves_long_reads_to_the_leader():
    """There others run beside them."""
    nodes = cluster()
    leader = leader_of(nodes)
    follower = others(nodes, leader)[0]
    with leader.client() as writer, readonly(follower) as reader:
        for first in range(0, 10_000, 1000):
            writer("SADD", "long", *range(first, first + 1000))
        writer("SADD", "short", *range(100))
        before = follower_reads(follower)
        equal(len(reader("SORT_RO", "short")), 100)
        equal(follower_reads(follower), before + 1)
        equal(reader("SORT_RO", "long"), [str(i).encode() for i in range(10_000)])
        equal(follower_reads(follower), before + 1)


@test
def a_follower_shows_every_acknowledged_write():
    nodes = cluster()
    leader = leader_of(nodes)
    readers = [readonly(each) for each in others(nodes, leader)]
    with leader.client() as writer:
        for i in range(300):
            equal(writer("SET", "k", i), "OK")
            for reader in readers:
                equal(reader("GET", "k"), str(i).encode())
        for each in others(nodes, leader):
            assert follower_reads(each) >= 300, "the reads were forwarded"
        equal(follower_reads(leader), 0)
        # Many of one connection, over many keys and beside writes.
        writer("MSET", *[word for i in range(1000) for word in (f"m{i}", i)])
        for reader in readers:
            replies = reader.pipeline([("GET", f"m{i}") for i in range(1000)])
            equal(replies, [str(i).encode() for i in range(1000)])
            equal(reader("MGET", "m1", "none", "m2"), [b"1", None, b"2"])
            equal(reader.error("GET"), "ERR wrong number of arguments for 'get' command")
            equal(reader("READWRITE"), "OK")
            equal(reader("GET", "k"), b"299")


@test
def what_one_connection_asks_keeps_its_order():
    nodes = cluster()
    for each in nodes:
        with readonly(each) as c:
            equal(c("SET", "k", "0"), "OK")
            requests, expected = [], []
            for i in range(500):
                requests += [("GET", "k"), ("SET", "k", i + 1), ("GET", "k"), ("GET", "k")]
                expected += [str(i).encode(), "OK", str(i + 1).encode(), str(i + 1).encode()]
            requests += [("MULTI",), ("INCR", "k"), ("GET", "k"), ("EXEC",), ("GET", "k")]
            expected += ["OK", "QUEUED", "QUEUED", [501, b"501"], b"501"]
            equal(c.pipeline(requests), expected)


@test
def a_follower_leaves_expiry_and_leases_to_the_leader():
    nodes = cluster()
    leader = leader_of(nodes)
    follower = others(nodes, leader)[0]
    with leader.client() as c, readonly(follower) as reader:
        c("SET", "short", "x", "PX", 100)
        c("SET", "long", "x", "PX", 100_000)
        token = c("LOCK", "l", "me", 60_000)
        wait_for("it is over", lambda: reader("GET", "short") is None)
        equal(c("GET", "short"), None)
        assert 0 < reader("PTTL", "long") <= 100_000
        equal(dict(zip(*[iter(reader("LOCKINFO", "l"))] * 2))[b"token"], token)
        assert 0 < reader("PTTL", "l") <= 60_000
        equal(reader.pipeline([("TYPE", "l"), ("TYPE", "long"), ("EXISTS", "l", "long", "short")]),
              ["lock", "string", 2])  # fmt: skip


@test
def a_node_that_needs_a_snapshot_holds_up_nobody():
    """Until it has that of one partition, it doesn't know what is final in the other one either."""
    nodes = cluster(partitions=2, cluster_snapshot_rate="1mb")
    leader = leader_of(nodes)
    away = others(nodes, leader)[0]
    name = node_id(away)
    keys = [key_of(partition, 2) for partition in range(2)]
    away.kill()
    with leader.client() as c:
        for i in range(20):
            equal(c("SET", f"{{{keys[0]}}}{i}", "x" * (1 << 20)), "OK")
        equal(c("MSET", keys[0], "a", keys[1], "b"), "OK")
        equal(c("DEBUG", "RELOAD"), "OK")
        wait_for("the log is short", lambda: int(raft(leader)["log_bytes"]) < 17 << 20)
        away.start()

        def needs_snapshot():
            return "snapshot=1" in c.info("raft")[f"partition_0_peer_{name}"]

        wait_for("it needs a snapshot", needs_snapshot)
        with readonly(away) as reader:
            equal([reader("GET", key) for key in keys], [b"a", b"b"])
        equal(c("CLUSTER", "TRANSFER", 1, name), "OK")
        wait_for("it leads", lambda: raft(away, "partition_1")["role"] == "leader")
        wait_for("it leads no more", lambda: raft(away, "partition_1")["role"] == "follower")
        equal(c("MGET", *keys), [b"a", b"b"])
        assert needs_snapshot()


@test
def reads_go_on_when_the_leader_goes():
    nodes = cluster()
    leader = leader_of(nodes)
    follower = others(nodes, leader)[0]
    with readonly(follower) as reader:
        written = 0
        with follower.client() as c:
            for _ in range(100):
                written = c("INCR", "n")
        leader.kill()
        # As for every read: held until somebody leads.
        began = time.monotonic()
        equal(reader("GET", "n"), str(written).encode())
        assert time.monotonic() - began < 2 * PATIENCE
        leader.start()


@test
def without_a_majority_only_local_reads_are_answered():
    nodes = cluster(cluster_retry_timeout=200)
    local = node(nodes[0], cluster_retry_timeout=200, reads="local")
    with nodes[0].client() as c:
        c("SET", "k", "old")
    with local.client() as c:
        # Until it has a copy, it asks the leader.
        wait_for("it answers by itself", lambda: c("GET", "k") == b"old" and follower_reads(local) > 0)
    for each in nodes[1:]:
        each.pause()
    nodes[0].kill()
    with local.client() as c:
        equal(c("GET", "k"), b"old")
        error = c.ask("SET", "k", "new")
        assert str(error).startswith(("CLUSTERDOWN", "TRYAGAIN", "INDOUBT")), error
        equal(c("GET", "k"), b"old")
    for each in nodes[1:]:
        each.process.send_signal(signal.SIGCONT)


@test
def a_deleted_user_is_disconnected_while_he_waits_for_copies():
    server = node()
    with server.client() as admin:
        admin("ACL", "SETUSER", "u", "on", ">p", "~*", "+@all")
        with server.client(user="u", password="p") as c:
            c.send("WAIT", 1, 0)
            wait_for("it waits", lambda: b"cmd=wait" in admin("CLIENT", "LIST"))
            admin("ACL", "DELUSER", "u")
            equal(c.wait_closed(2 * PATIENCE), [0])


@test
def a_transaction_in_doubt_is_answered_with_one_error():
    """An array of errors would look as if EXEC had done its part."""
    nodes = cluster()
    leader = leader_of(nodes)
    with leader.client(timeout=30 * PATIENCE) as c, leader.client(timeout=30 * PATIENCE) as selects:
        c("SET", "n", 1)
        for each in others(nodes, leader):
            each.pause()
        for command in (("MULTI",), ("INCR", "n"), ("INCR", "n"), ("EXEC",)):
            c.send(*command)
        for command in (("MULTI",), ("SELECT", 1), ("INCR", "n"), ("EXEC",)):
            selects.send(*command)
        for client in (c, selects):
            equal(client.read_n(3), ["OK", "QUEUED", "QUEUED"])
            reply = client.read()
            assert isinstance(reply, ReplyError) and str(reply).startswith("INDOUBT"), reply
        for each in others(nodes, leader):
            each.process.send_signal(signal.SIGCONT)
        assert c("GET", "n") in (b"1", b"3")


@test
def a_lease_answers_reads_and_ends_in_time():
    nodes = cluster(reads="lease")
    for _ in range(3):
        leader = leader_of(nodes)
        follower = others(nodes, leader)[0]
        with leader.client() as c, follower.client() as d:
            for i in range(100):
                equal(d("SET", "k", i), "OK")
                equal(c("GET", "k"), str(i).encode())
            # A leader that slept must not answer from the time before.
            leader.pause()
            c.send("GET", "k")
            wait_for("another leads", lambda: d.ask("SET", "k", "new") == "OK")
            leader.process.send_signal(signal.SIGCONT)
            reply = c.read()
            assert reply == b"new" or isinstance(reply, ReplyError), reply


@test
def wait_in_a_transaction_waits_for_nobody():
    with cluster(1)[0].client() as c:
        c.pipeline([("MULTI",), ("SET", "k", 1), ("WAIT", 1, 0), ("WAITAOF", 1, 1, 0)])
        equal(c("EXEC", timeout=2 * PATIENCE), ["OK", 0, [1, 0]])


@test
def wait_counts_the_copies():
    nodes = cluster()
    leader = leader_of(nodes)
    with leader.client() as c:
        equal(c.info("replication")["connected_slaves"], "2")
        equal(len(c("ROLE")[2]), 2)
    for each in nodes:
        with each.client() as c:
            c("SET", "k", "v")
            equal(c("WAIT", 2, 10_000), 2)
            equal(c("WAITAOF", 1, 2, 10_000), [1, 2])
            equal(c.pipeline([("SET", "k", "w"), ("WAIT", 2, 10_000), ("GET", "k")]), ["OK", 2, b"w"])
    lost, asked = others(nodes, leader)
    lost.kill()
    with asked.client() as c:
        c("SET", "k", "x")
        began = time.monotonic()
        equal(c("WAIT", 2, 300), 1)
        assert 0.25 < time.monotonic() - began < 3 * PATIENCE
        equal(c("WAIT", 1, 10_000), 1)
        equal(c("WAITAOF", 0, 2, 100), [1, 1])
        c.send("WAIT", 2, 0)
        lost.start()
        equal(c.read(), 2)
        equal(c.error("WAIT", "x", 0), "ERR value is not an integer or out of range")
        equal(c.error("WAIT", 1, -1), "ERR timeout is negative")
        equal(c.error("WAIT", 9, 2**63 - 1), "ERR timeout is out of range")
        equal(c.error("WAITAOF", 0, 9, 2**63 - 1), "ERR timeout is out of range")
        equal(c.error("CLUSTER", "WAIT", 0, 9, 2**63 - 1), "ERR timeout is out of range")
        equal(c("CLUSTER", "WAIT", 0, 2, 1000)[0], 2)
        equal(c("CLUSTER", "WAIT", 0, 1, 50, 10**15), [0, 10**15])
    # One that waits for ever does not keep the node from stopping.
    lost.kill()
    with asked.client() as c:
        c.send("WAIT", 2, 0)
        began = time.monotonic()
        equal(asked.terminate(), 0)
        assert time.monotonic() - began < 5 * PATIENCE


@test
def wait_on_several_partitions_is_the_least_of_them():
    nodes = cluster(partitions=4, cores=2)
    with nodes[1].client() as c:
        for i in range(20):
            c("SET", f"k{i}", i)
        equal(c("WAIT", 2, 10_000), 2)
    with readonly(nodes[2]) as c:
        equal([c("GET", f"k{i}") for i in range(20)], [str(i).encode() for i in range(20)])
    nodes[0].kill()
    with nodes[1].client() as c:
        c("SET", "k1", "x")
        equal(c("WAIT", 2, 300), 1)


@test
def alone_there_is_nothing_to_wait_for():
    with Server().client() as c:
        equal(c("WAIT", 1, 0), 0)
        equal(c("WAITAOF", 1, 1, 0), [1, 0])
        equal(c.info("replication")["connected_slaves"], "0")
        equal((c("READONLY"), c("READWRITE")), ("OK", "OK"))
    founder = node()
    with founder.client() as c:
        equal(c("READONLY"), "OK")
        equal(c("WAIT", 1, 100), 0)
        equal(c.info("replication")["connected_slaves"], "0")
        assert node_id(founder)


@test
def a_client_that_leaves_behind_an_endless_wait_is_noticed():
    server = node()
    with server.client() as c:
        with server.client() as gone:
            gone.send_raw(encode("WAIT", 1, 0) + encode("SET", "k", "x" * 150_000))
        wait_for("it is gone", lambda: c.info("clients")["connected_clients"] == "1")


@test
def wait_ends_without_a_leader_however_many_partitions_there_are():
    nodes = cluster(2, partitions=32, cores=2, cluster_retry_timeout=2000)
    leader = leader_of(nodes)
    with others(nodes, leader)[0].client() as c:
        leader.kill()
        begun = time.monotonic()
        equal(c("WAIT", 1, 100), 0)
        assert time.monotonic() - begun < 30, "each partition has taken its two seconds"


@test
def client_unblock_ends_a_wait_for_copies():
    server = cluster(2)[0]
    with server.client() as waiter, server.client() as c:
        number = waiter("CLIENT", "ID")
        equal(waiter("WAIT", 1, 0), 1)
        for how, reply in (("TIMEOUT", "1"), ("ERROR", "UNBLOCKED")):
            waiter.send("WAIT", 5, 0)
            wait_for("it is unblocked", lambda how=how: c("CLIENT", "UNBLOCK", number, how) == 1, 5)
            equal(str(waiter.read()).split()[0], reply)
            equal(c("CLIENT", "UNBLOCK", number), 0)


if __name__ == "__main__":
    main()
