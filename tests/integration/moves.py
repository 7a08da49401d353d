#!/usr/bin/env python3
"""CLUSTER MOVE between nodes: what got OK is carried out, whatever comes beside it."""

# long tests: faults
# also under: asan

import random
import select
import time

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


@test
def children_have_voters_from_their_start():
    nodes = stay(ready(placed(size=3, factor=2, partitions=1, even=False)))
    voters = places(nodes[0])[0]["voters"]
    for asked in nodes:
        with asked.client() as c:
            c("CLUSTER", "SPLIT", 0)
        for row in (row for each in (asked, *nodes) for row in places(each)):
            equal(row["voters"], voters)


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
def children_stay_where_their_parent_was_put():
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
@test(120)
def a_merge_behind_a_move_ends_on_the_nodes_of_the_first():
    nodes, ids = five()
    with nodes[0].client() as c:
        for turn in range(6):
            before = places(nodes[0])[0]["voters"]
            number = (0, c("CLUSTER", "SPLIT", 0))[turn % 2]
            moves, after = two_moves(nodes[0], ids)
            for *_, old_node, new_node in moves:
                equal(c("CLUSTER", "MOVE", number, old_node, new_node), "OK")
            time.sleep(turn * 0.01)  # the move may have begun, or not
            equal(c("CLUSTER", "MERGE", 0), "OK")
            settled(*nodes)
            arrive(nodes[0], after if number == 0 else before)


@long
@test
def a_node_that_has_gathered_them_takes_nobodys_place_in_a_merge():
    nodes = stay(ready(placed(size=5, factor=2, partitions=3, even=False, rebalance_period=700)))
    ids = {node_id(each) for each in nodes}
    with nodes[0].client(timeout=60) as c:

        def planned(partition: int) -> set[str]:
            return places(nodes[0])[partition]["planned"]

        c("EVAL", "return redis.call('DBSIZE')", 3, "a", "b", "c")
        gatherer = places(nodes[0])[0]["leader"]
        for partition in (0, 2):
            c.ask("CLUSTER", "MOVE", partition, gatherer, min(ids - planned(partition)))  # if it has a place there
        old, staying = planned(0) - {gatherer}
        new = min(ids - planned(0))
        equal(c("CLUSTER", "MOVE", 0, old, new), "OK")
        # As the fuller one it would have to go if the plan had three.
        c.ask("CLUSTER", "MOVE", 2, min(planned(2) - {gatherer}), new)
        equal(c("CLUSTER", "MERGE", 0), "OK")
    settled(*nodes)
    arrive(nodes[0], {staying, new})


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
        refused = wait_for("one is answered", lambda: next((c for c in clients if select.select([c.socket], [], [], 0)[0]), None))
        refusal = str(refused.read())
    assert "too many splits, merges or moves wait" in refusal, refusal


if __name__ == "__main__":
    main()
