#!/usr/bin/env python3
"""CLUSTER MAYSTOP."""

# also under: asan tsan

import random
import shutil

from harness import Server, equal, main, test, wait_for, working
from nodes import cluster, leader_of, node_id, others, paused, raft, spread_leaders


def verdict(server: Server) -> str:
    with server.client() as c:
        return str(c.ask("CLUSTER", "MAYSTOP"))


def await_verdict(servers: list[Server], *parts: str) -> None:
    for server in servers:
        wait_for(f"an answer with {parts}", lambda server=server: all(part in verdict(server) for part in parts))


@test
def one_of_three_may_stop_while_the_others_are_sound():
    nodes = cluster(partitions=3, cores=2, rebalance="no")
    spread_leaders(nodes)
    with nodes[1].client() as c, working(lambda: c.pipeline([("SET", f"k{i}", "v" * 1000) for i in range(200)])):
        await_verdict(nodes, "OK")
    lost = node_id(nodes[0])
    refusal = f"needs 2 of its 3 voters, and would have 1 without this node; node {lost} doesn't answer"
    with paused(nodes[0]):
        await_verdict(nodes[1:], "NOQUORUM partition 0 ", refusal)
    await_verdict(nodes, "OK")
    nodes[0].kill()
    assert "OK" not in (verdict(nodes[1]), verdict(nodes[2])), "at once"
    nodes[1].kill()
    assert verdict(nodes[2]).startswith(("CLUSTERDOWN", "TRYAGAIN", "NOQUORUM"))
    for each in nodes[:2]:
        each.start()
    await_verdict(nodes, "OK")


@test
def a_voter_that_catches_up_does_not_count():
    nodes = cluster(partitions=1, cluster_log_retention="1mb", cluster_snapshot_rate="1mb", flush_interval_ms=100)
    leader = leader_of(nodes)
    late, other = others(nodes, leader)
    late.kill()
    with leader.client() as c:
        for i in range(300):
            c("SET", i, random.randbytes(100_000))
        wait_for("the store has them", lambda: int(raft(leader)["stored"]) >= 300)
        late.start()
        await_verdict([leader, other], "NOQUORUM", f"node {node_id(late)} is behind")
        await_verdict([late], "OK")
        c("CONFIG", "SET", "cluster-snapshot-rate", "1gb")
    await_verdict(nodes, "OK")


@test
def a_voter_with_a_full_disk_does_not_count():
    nodes = cluster(partitions=1)
    full, other = others(nodes, leader_of(nodes))
    equal(full.terminate(), 0)
    full.start(disk_reserve_bytes=shutil.disk_usage(full.directory).free + 2**32)
    await_verdict([other], "NOQUORUM", f"node {node_id(full)} has a full disk")
    await_verdict([full], "OK")


@test
def the_only_copies_are_needed():
    assert verdict(Server()).startswith("NOQUORUM this node is alone")
    await_verdict(cluster(1), "NOQUORUM", "needs 1 of its 1 voters")
    await_verdict(cluster(2), "NOQUORUM", "needs 2 of its 2 voters")


@test
def five_may_lose_two_and_a_removed_node_may_stop():
    nodes = cluster(5, partitions=1, cores=1)
    nodes[4].kill()
    await_verdict(nodes[:4], "OK")
    with nodes[0].client() as c:
        wait_for("it is removed", lambda removed=node_id(nodes[3]): c.ask("CLUSTER", "REMOVENODE", removed) == "OK")
    wait_for("it knows", lambda: "sends its clients away" in nodes[3].log_text())
    equal(verdict(nodes[3]), "OK")
    await_verdict(nodes[:3], "NOQUORUM", "needs 3 of its 4 voters")


@test
def only_the_nodes_of_a_weakened_partition_are_needed():
    nodes = cluster(5, partitions=1, cores=1)
    with nodes[0].client() as c:
        c("CONFIG", "SET", "replication-factor", 3)
    wait_for("two nodes have no copy", lambda: [raft(each)["role"] for each in nodes].count("none") == 2)
    spare = [each for each in nodes if raft(each)["role"] == "none"]
    voters = [each for each in nodes if each not in spare]
    voters[0].kill()
    await_verdict(voters[1:], "NOQUORUM partition 0")
    await_verdict(spare, "OK")


main()
