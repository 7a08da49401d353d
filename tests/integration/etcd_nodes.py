#!/usr/bin/env python3
"""The etcd port of a cluster whose nodes fail, and whose partitions change."""

# also under: tsan asan

import time

from backups import restore, take
from etcd_json import etcd_cluster, etcd_of, etcd_server, prefix, revision, until_done
from harness import Server, equal, main, ports, test, wait_for, working
from nodes import leader_of, node_id, others, paused
from placed import copies, placed, without
from shapes import settled
from web import get


@test
def members_and_their_addresses():
    nodes = etcd_cluster(partitions=1)
    etcd = etcd_of(nodes[2])
    expected = {int(node_id(each), 16): [f"http://127.0.0.1:{each.options['etcd_port']}"] for each in nodes}
    wait_for("all have told theirs", lambda: {one["ID"]: one.get("clientURLs") for one in etcd("cluster/member/list")["members"]} == expected)
    equal(int(etcd("maintenance/status")["leader"]), int(node_id(leader_of(nodes)), 16))
    earlier = etcd.put("a")
    hashes = {etcd_of(each)("maintenance/hash")["hash"] for each in nodes}
    etcd.put("a")
    equal({etcd_of(each)("maintenance/hashkv", revision=earlier)["hash"] for each in nodes}, hashes)
    assert len(hashes) == 1 and etcd("maintenance/hash")["hash"] not in hashes
    etcd("auth/user/add", name="ann", password="a")
    equal(etcd.error("auth/authenticate", name="ann", password="a"), "authentication is not enabled")
    with nodes[2].client() as c:
        c("ACL", "SETUSER", "default", "-flushall")
    token = etcd.logged_in("ann", "a").headers
    equal(etcd_of(nodes[0], **token).error("kv/range", key="a"), "permission denied", "a token is known everywhere")


@test
def watches_leases_and_locks_go_on_when_the_leader_is_lost():
    nodes = etcd_cluster(partitions=1, reads="local")
    leader = leader_of(nodes)
    etcd, other = map(etcd_of, others(nodes, leader))
    for lease in (1, 2):
        etcd("lease/grant", ID=lease, TTL=30)
    etcd("lock/lock", name=b"door", lease=1)
    acknowledged = []

    def write():
        acknowledged.append(until_done(lambda: other.put("count")))
        assert revision(until_done(lambda: reader("kv/range", key="count"))) >= acknowledged[-1]

    reader = etcd_of(others(nodes, leader)[0])
    with etcd.watch(key="count") as watch, etcd.stream("lock/lock", name=b"door", lease=2).end() as waiter:
        wait_for("it is in the line", lambda: len(etcd.keys("door/")) == 2)
        with working(write):
            wait_for("writes", lambda: len(acknowledged) > 20)
            leader.kill()
            before = len(acknowledged)
            wait_for("further writes", lambda: len(acknowledged) > before + 20)
        events = [event["kv"] for event in watch.events(etcd.get("count")["version"])]
        equal([one["version"] for one in events], list(range(1, len(events) + 1)))
        assert set(acknowledged) <= {one["mod_revision"] for one in events}
        equal(etcd("lease/timetolive", ID=1, keys=True)["keys"], ["door/1"])
        etcd("lease/revoke", ID=1)
        equal(waiter.read()["key"], "door/2")


@test
def a_call_that_is_given_up_takes_no_lock_from_another_one_with_its_lease():
    nodes = etcd_cluster(partitions=1)
    late = others(nodes, leader_of(nodes))[0]
    etcd = etcd_of(leader_of(nodes))
    for lease in (1, 2):
        etcd("lease/grant", ID=lease, TTL=600)
    etcd("lock/lock", name=b"door", lease=1)
    with etcd.stream("lock/lock", name=b"door", lease=2).end() as first, late.client() as c:
        wait_for("it waits", lambda: etcd.get("door/2"))
        with etcd_of(late).stream("lock/lock", name=b"door", lease=2).end() as second:
            wait_for("so does the other", lambda: c.info("clients")["blocked_clients"] == "1")
            with paused(late):
                etcd("lock/unlock", key="door/1")
                equal(first.read()["key"], "door/2")
                second.socket.close()
        wait_for("the call is gone", lambda: b"laddr=127.0.0.1:%d " % late.options["etcd_port"] not in c("CLIENT", "LIST"))
    etcd_of(late).put("behind its leaving")
    equal(etcd.keys("door/"), ["door/2"])


@test
def a_node_that_is_cut_off_says_so():
    nodes = etcd_cluster(partitions=1, cluster_retry_timeout=500)
    alone = others(nodes, leader_of(nodes))[0]
    etcd, impatient = etcd_of(alone), etcd_of(alone, **{"Grpc-Metadata-hasleader": "true"})
    first = etcd.put("a", "1")
    with impatient.watch(key="a") as watch:
        etcd.put("a", "2")
        watch.events(1)
        for each in others(nodes, alone):
            each.kill()
        equal(watch.error(), "no leader")
    with alone.client() as c:
        c("CONFIG", "SET", "cluster-retry-timeout", 60_000)
        began = time.monotonic()
        equal(impatient.error("kv/put", key="a"), "no leader")
        assert time.monotonic() - began < 30, "it has waited for a leader"
        c("CONFIG", "SET", "cluster-retry-timeout", 500)
    equal(etcd.error("kv/range", key="a"), "no leader")
    with etcd.stream("watch", create_request={"key": "a"}) as watch:
        equal(watch.error(), "leader changed", "at which clients try again")
    equal([etcd.get("a", serializable=True, revision=at)["value"] for at in (0, first)], ["2", "1"])
    equal((etcd("maintenance/status")["errors"], get(etcd.port, "/health")[0]), (["etcdserver: no leader"], 503))


@test
def a_node_that_ends_sends_its_watches_elsewhere():
    server = etcd_server()
    with etcd_of(server).watch(key="a") as watch:
        equal(server.terminate(), 0)
        equal(watch.error(), "server stopped")


@test
def splits_and_merges_change_nothing():
    server = etcd_server(partitions=1, cores=2)
    etcd = etcd_of(server)
    etcd("lease/grant", ID=5, TTL=100)
    with server.client() as c, etcd.watch(**prefix("")) as watch:
        slot = c("CLUSTER", "KEYSLOT", "etcd")
        for i, change in enumerate([("SPLIT", 0, slot), ("MERGE", 0), ("SPLIT", 0, slot + 1)]):
            c("CLUSTER", *change)
            equal(etcd.put(str(i), lease=5), i + 2)
            settled(server)
        equal(etcd.keys(revision=3), ["0", "1"])
        etcd("lease/revoke", ID=5)
        equal([event["kv"]["mod_revision"] for event in watch.events(6)], [2, 3, 4, 5, 5, 5])


@test
def a_node_without_a_copy_serves_it():
    nodes = placed(size=3, factor=1, partitions=1, own=lambda _: {"etcd_port": ports.take()})
    etcd = etcd_of(without(nodes, 0))
    first = until_done(lambda: etcd.put("a", "1"))
    etcd.put("a", "2")

    def watched():
        with etcd.watch(key="a", start_revision=first) as watch:
            return watch.events(2)

    equal([event["kv"]["value"] for event in until_done(watched)], ["1", "2"])
    equal(etcd.get("a", revision=first)["value"], "1")


@test
def a_node_without_a_copy_has_the_same_hash():
    nodes = placed(size=3, factor=1, partitions=1, own=lambda _: {"etcd_port": ports.take()})
    owner = etcd_of(next(each for each in nodes if 0 in copies(each)))
    until_done(lambda: owner.put("a", "1"))
    compacted = owner.put("a", "2")
    owner("kv/compaction", revision=compacted)
    other = until_done(lambda: etcd_of(without(nodes, 0))("maintenance/hashkv"))
    equal((other["hash"], other["compact_revision"]), (owner("maintenance/hashkv")["hash"], compacted))


@test
def it_needs_no_other_partition_than_its_own():
    nodes = placed(size=3, factor=1, partitions=3, own=lambda _: {"etcd_port": ports.take()})
    with nodes[0].client() as c:
        partition = c("CLUSTER", "KEYSLOT", "etcd") * 3 // 16384
    owner = next(each for each in nodes if partition in copies(each))
    etcd = etcd_of(owner)
    until_done(lambda: etcd.put("a"))
    without(nodes, partition).kill()
    equal(etcd.put("a", lease=etcd("lease/grant", TTL=100)["ID"]), 3)
    equal((etcd.keys(), copies(owner)), (["a"], {partition}))


@test
def after_a_restore_revisions_are_higher_and_the_past_is_compacted():
    server = etcd_server()
    etcd = etcd_of(server)
    etcd("lease/grant", ID=5, TTL=100)
    etcd.put("a", lease=5)
    directory, _ = restore(take(server))
    lost = etcd.put("b")
    etcd = etcd_of(Server(directory, etcd_port=ports.take()))
    assert lost < etcd.put("c") < 10**14
    equal((etcd.keys(), etcd("lease/timetolive", ID=5, keys=True)["keys"]), (["a", "c"], ["a"]))
    with etcd.watch(key="a", start_revision=lost + 1) as watch:
        assert watch.read()["compact_revision"] > lost


if __name__ == "__main__":
    main()
