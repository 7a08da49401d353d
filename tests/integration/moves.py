#!/usr/bin/env python3
"""CLUSTER MOVE between nodes: what got OK is carried out, whatever comes beside it."""

# also under: asan

import random

from harness import Server, equal, long, main, test, wait_for
from nodes import node_id, others, paused, raft
from placed import placed, places, stay
from shapes import ready, settled


def five() -> tuple[list[Server], set[str]]:
    nodes = stay(ready(placed(size=5, factor=3, partitions=1, even=False)))
    return nodes, {node_id(each) for each in nodes}


def two_moves(server: Server, ids: set[str]) -> tuple[list[tuple], set[str]]:
    """Of partition 0, and its voters after both."""
    *leaving, staying = places(server)[0]["planned"]
    free = ids - {*leaving, staying}
    return [("CLUSTER", "MOVE", 0, *pair) for pair in zip(leaving, free)], free | {staying}


def arrive(server: Server, *wanted: set[str]) -> None:
    """The voters of the first partitions."""
    wait_for("they have moved", lambda: [(row["voters"], row["planned"]) for row in places(server)][: len(wanted)] == [(each, each) for each in wanted])


def meta_leader(nodes: list[Server]) -> Server:
    return wait_for("the meta group has a leader", lambda: next((each for each in nodes if raft(each, "meta")["role"] == "leader"), None))


@test
def moves_at_once_and_a_split_behind_them_all_count():
    nodes, ids = five()
    for count in (1, 2):
        moves, wanted = two_moves(nodes[0], ids)
        clients = [each.client() for each in random.choices(nodes, k=2)]
        for c, request in zip(clients, moves):
            c.send(*request)
        equal([c.read() for c in clients], ["OK"] * 2)
        if count == 2:
            equal(clients[0]("CLUSTER", "SPLIT", 0), 2)
        arrive(nodes[0], *[wanted] * count)


@long
@test
def moves_that_follow_a_split_and_each_other_all_count():
    nodes, ids = five()
    clients = [each.client() for each in nodes]
    for _ in range(8):
        moves, wanted = two_moves(nodes[0], ids)
        new = wait_for("it is split", lambda: isinstance(reply := clients[0].ask("CLUSTER", "SPLIT", 0), int) and reply)
        for c, (*_, old_node, new_node) in zip(random.sample(clients, 2), moves):
            equal(c("CLUSTER", "MOVE", new, old_node, new_node), "OK")
        wait_for("it has moved", lambda wanted=wanted: places(nodes[0])[1]["voters"] == wanted)


@long
@test(120)
def both_count_when_the_meta_leader_dies_between_two():
    nodes, ids = five()
    for _ in range(4):
        leader = meta_leader(nodes)
        other = random.choice(others(nodes, leader))
        (first, second), wanted = two_moves(leader, ids)
        with leader.client() as c, other.client() as d:
            equal(c(*first), "OK")
            leader.kill()
            reply = d.ask(*second)
            if reply != "OK":
                assert str(reply).startswith(("INDOUBT", "TRYAGAIN", "CLUSTERDOWN")), reply
                wait_for("it is planned", lambda d=d, second=second: (reply := d.ask(*second)) == "OK" or "move it from" in str(reply))
        leader.start()
        arrive(other, wanted)


@long
@test(120)
def heirs_stay_where_their_ancestor_was_put():
    nodes = ready(placed(size=4, factor=2, partitions=2, cores=2))
    here, there = (row["voters"] for row in places(nodes[0]))
    with nodes[0].client() as c:
        # Two nodes have everything then, which the rebalancer would mend at once.
        for words in [(0, min(here), min(there)), (1, max(there), max(here))]:
            equal(c("CLUSTER", "MOVE", *words), "OK")
        wanted = {min(there), max(here)}
        arrive(nodes[0], wanted, wanted)
        for words, count in [(("MOVE", 1), 2), (("SPLIT", 0), 3), (("SPLIT", 1), 4), (("MERGE", 0), 3)]:
            c("CLUSTER", *words)
            settled(*nodes)
            equal([row["planned"] for row in places(nodes[0])], [wanted] * count, str(words))


@long
@test
def a_merge_goes_to_the_one_that_was_moved():
    nodes, ids = five()
    with nodes[0].client() as c:
        new = c("CLUSTER", "SPLIT", 0)
        moves, wanted = two_moves(nodes[0], ids)
        for *_, old_node, new_node in moves:
            equal(c("CLUSTER", "MOVE", new, old_node, new_node), "OK")
        equal(c("CLUSTER", "MERGE", 0), "OK")
    settled(*nodes)
    arrive(nodes[0], wanted)


@long
@test
def too_many_that_wait_are_told_so():
    nodes = ready(placed(size=3, factor=2, partitions=1, even=False))
    ids = [node_id(each) for each in nodes]
    follower = others(nodes, meta_leader(nodes))[0]
    clients = [follower.client() for _ in range(65)]
    with paused(others(nodes, follower)[0]), paused(others(nodes, follower)[1]):
        for c in clients:
            c.send("CLUSTER", "MOVE", 0, ids[0], ids[0])
        refusal = follower.client().error("CLUSTER", "MOVE", 0, ids[0], ids[0])
    assert "too many splits, merges or moves wait" in refusal, refusal


if __name__ == "__main__":
    main()
