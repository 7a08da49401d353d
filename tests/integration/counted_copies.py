#!/usr/bin/env python3
"""Which copies WAIT counts (docs/guarantees.md#wait)."""

# long tests: faults
# also under: asan

import signal

from harness import SANITIZER, equal, long, main, test, wait_for, working
from nodes import cluster, lead_all, leader_of, members, node, node_id, others
from placed import copies, places
from regions import is_at_rest
from slots import key_of

KEYS = [key_of(p, 4) for p in range(4)]


@test
def an_acknowledged_write_has_a_copy_while_others_write():
    nodes = cluster(partitions=4, cores=1, rebalance="no")
    leader, follower, dead = nodes
    lead_all(leader, 4)
    dead.kill()
    writers = [each.client() for each in (leader, leader, follower)]
    with working(*(lambda c=c: c.pipeline([("INCR", key) for key in KEYS] * 50) for c in writers)):
        for c in (leader.client(), follower.client()):
            for _ in range(20):
                c("SET", "mine", 1)
                equal([c("WAIT", 2, 1), c("WAIT", 0, 0), c("WAITAOF", 0, 2, 1)], [1, 1, [1, 1]])
                equal(c.pipeline([("SET", "mine", 2), ("WAIT", 2, 1)]), ["OK", 1])
                equal(c.pipeline([("MULTI",), ("SET", "mine", 3), ("WAIT", 2, 0), ("EXEC",)])[-1], ["OK", 1])
                equal(c("EVAL", "redis.call('set', KEYS[1], 4) return redis.call('wait', 2, 0)", 1, "mine"), 1)


@test
def a_long_wait_asks_one_partition_at_a_time():
    nodes = cluster(partitions=16, cores=1, rebalance="no")
    lead_all(nodes[0], 16)
    nodes[2].kill()
    with nodes[0].client() as c:
        c.pipeline(("SET", key_of(p, 16), 1) for p in range(16))
        c("CONFIG", "RESETSTAT")
        equal(c("WAIT", 2, 3000), 1)
        questions = int(c.info("commandstats")["cmdstat_cluster|wait"].split(",")[0].removeprefix("calls="))
        assert questions < 3 * 16, f"{questions}: only the first round and the last are for all"
        c.send("WAIT", 2, 0)
        nodes[2].start()
        equal(c.read(), 2)


@long
@test
def many_waits_take_little_memory():
    nodes = cluster(partitions=64, cores=1, rebalance="no", cluster_election_timeout=3000)
    leader = leader_of(nodes)
    dead = others(nodes, leader)[0]
    dead.kill()
    with leader.client() as c:
        c.pipeline(("SET", key_of(p, 64), 1) for p in range(64))
        before_kb = leader.memory_kb()
        waiters = [leader.client() for _ in range(500)]
        for each in waiters:
            each.send("WAIT", 2, 0)
        wait_for("all wait", lambda: c.info("clients")["blocked_clients"] == "500")
        equal(c("WAIT", 2, 600), 1)
        assert SANITIZER or leader.memory_kb() - before_kb < 60_000
    dead.start()
    equal([each.read() for each in waiters], [2] * 500)


@test
def a_wait_outlasts_a_leader_with_a_longer_log():
    nodes = cluster(partitions=1, cores=1, rebalance="no", cluster_election_timeout=3000)
    old = leader_of(nodes)
    rest = others(nodes, old)
    writer, waiter, admin = old.client(), old.client(), old.client()
    equal(waiter("WAIT", 2, 0), 2)
    for each in rest:
        each.kill()
    # The log gets entries that nobody else has, and WAIT learns where it ends.
    for i in range(10):
        writer.send("SET", "k", i)
        admin("PING")
    asked = admin.info("commandstats").get("cmdstat_cluster|wait")
    waiter.send("WAIT", 2, 0)
    wait_for("a slice has ended", lambda: admin.info("commandstats").get("cmdstat_cluster|wait") != asked)
    old.pause()
    for each in rest:
        each.launch(cluster_election_timeout=400)
    for each in rest:
        each.wait_ready()
    leader_of(rest)
    old.process.send_signal(signal.SIGCONT)
    equal(waiter.read(15), 2)


@test
def a_borrowed_copy_does_not_stand_for_a_standby():
    options = {"partitions": 1, "cores": 1, "replication_factor": 3, "standby_zones": "west", "dbfilename": "dump.rdb"}
    east = [node(zone="east", **options)]
    east += [node(east[0], zone="east", **options) for _ in range(3)]
    standby = node(east[0], zone="west", **options)
    wait_for("all are members", lambda: all(members(each, 5) for each in east))
    wait_for("the west stands by", lambda: is_at_rest(east, [standby]))
    spare = next(each for each in east if node_id(each) not in places(east[0])[0]["voters"])
    wait_for("one node has no copy", lambda: not copies(spare))
    with leader_of(east).client() as c:
        equal(c("WAIT", 3, 0), 3)
        standby.kill()
        equal(spare.client()("SAVE"), "OK")
        c("SET", "k", 1)
        wait_for("the voters have the write", lambda: c("WAIT", 2, 0) >= 2)
        equal(c("WAIT", 3, 500), 2)
        equal(c.info("replication")["connected_slaves"], "2")
        equal(copies(spare), {0}, "the copy is still borrowed")
        standby.start()
        equal(c("WAIT", 3, 0), 3)


if __name__ == "__main__":
    main()
