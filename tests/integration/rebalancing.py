#!/usr/bin/env python3
"""What the rebalancer learns from requests, and how it says that it is done."""

# long tests: faults

from distributed_loads import count_distributed
from harness import SANITIZER, equal, long, main, test, wait_for, working
from nodes import cluster, node, node_id
from placed import placed, places
from slots import key_of


def is_rebalancing(server):
    with server.client() as c:
        return b"cluster_rebalancing:1" in c("CLUSTER", "INFO")


def counts(server, nodes):
    rows = places(server)
    return [sum(own in row["voters"] for row in rows) for own in map(node_id, nodes)]


@test
def one_figure_says_when_growing_or_shrinking_is_over():
    nodes = placed(size=3, factor=2, partitions=6)
    wait_for("it rests", lambda: not any(map(is_rebalancing, nodes)))
    nodes.append(node(nodes[0], cores=1, partitions=6))
    wait_for("it has grown", lambda: not is_rebalancing(nodes[3]))
    equal(counts(nodes[3], nodes), [3] * 4)
    nodes[1].client()("CLUSTER", "REMOVENODE", node_id(nodes[2]))
    wait_for("it has shrunk", lambda: not is_rebalancing(nodes[1]))
    equal(counts(nodes[1], [*nodes[:2], nodes[3]]), [4] * 3)


@long
@test
def partitions_that_are_used_together_come_to_the_same_nodes():
    nodes = placed(size=3, factor=2, partitions=9, rebalance_period=5000 if SANITIZER else 1000)
    rows = places(nodes[0])
    other = next(p for p in range(9) if rows[p]["voters"] != rows[0]["voters"])
    reads = [("MGET", key_of(0, 9), key_of(other, 9))] * 100
    with nodes[0].client() as c:

        def are_local():
            before = count_distributed(nodes)
            equal(c.pipeline(reads), [[None, None]] * 100)
            return count_distributed(nodes) == before

        assert not are_local()
        wait_for("they have one leader", are_local)
        wait_for("shares are even again", lambda: are_local() and counts(nodes[0], nodes) == [6] * 3)


@long
@test
def leaders_go_back_when_the_cluster_does_less_than_before():
    nodes = cluster(partitions=3, cores=1, rebalance_period=50)
    client = nodes[0].client()
    script = ["for i = 1, 3000 do redis.call('get', KEYS[1]) end"]

    def leaders():
        return {row["leader"] for row in places(nodes[0])}

    before = leaders()
    with working(lambda: client.pipeline([("EVAL", script[0], 1, key_of(0, 3))] * 10)):
        wait_for("each leads one", lambda: len(leaders()) == 3)
        script[0] = "for i = 1, 3000000 do end"  # as busy, with fewer commands
        wait_for("they are back", lambda: leaders() == before)


if __name__ == "__main__":
    main()
