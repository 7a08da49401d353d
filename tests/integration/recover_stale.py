#!/usr/bin/env python3
"""Recoveries of nodes whose partitions are of different times."""

# long tests: faults

import contextlib
import os
import shutil
import subprocess
import time

from backups import recovered, run
from harness import BINARY, Server, clean_environment, equal, long, main, temp_dir, test, wait_for
from nodes import cluster, lead_all, node_id, paused, raft, spread_leaders
from placed import move, placed, stay, without
from shapes import children_are_stored, ready, shape
from slots import key_of

A, B, C = (key_of(i, 3) for i in range(3))
SLOW = {"flush_interval_ms": 3_600_000, "flush_max_bytes": "1mb", "cluster_snapshot_rate": "1mb", "rebalance": "no"}


def write_old_values(c, followers: int) -> None:
    """One by one, since a pipeline would tie the partitions' logs together as a transaction does."""
    for key in (A, B, C):
        c("SET", key, "old")
    c("WAIT", followers, 0)


def three_partitions(size: int, cores=3) -> list[Server]:
    """The first node leads them, and all have the keys."""
    nodes = ready(cluster(size=size, replication_factor=size, partitions=3, cores=cores, **SLOW))
    lead_all(nodes[0], 3)
    with nodes[0].client() as c:
        write_old_values(c, size - 1)
    return nodes


def logged(server: Server, text: str) -> None:
    wait_for(f"{text} is logged", lambda: any(text.encode() in path.read_bytes() for path in server.directory.glob("wal/*.wal")))


def give_away(server: Server, partition: int, to: list[Server]) -> None:
    """Until its disk knows that, too."""
    line = f"partition {partition}: lives on other nodes now"
    before = server.log_text().count(line)
    move([server, *to], partition, to)
    wait_for("its copy is deleted", lambda: server.log_text().count(line) > before)


def outrun(c, key: str) -> None:
    """A node that is away will need a snapshot of the key's partition, which takes long."""
    for i in range(40):
        wait_for("a write", lambda i=i: c.ask("SET", f"{{{key}}}{i}", os.urandom(500_000)) == "OK")


def kill(nodes: list[Server]) -> None:
    for each in nodes:
        each.kill()


def die_with_a_transaction(leader: Server, followers: list[Server]) -> None:
    """Only the leader has its part in partition 0."""
    with leader.client() as c, contextlib.ExitStack() as stack:
        # Queued beforehand, since the leader steps down soon after its followers fall silent.
        c.pipeline([("MULTI",), ("SET", A, bytes(20_000_000) + b"never was"), ("DEL", B)])
        for each in followers:
            stack.enter_context(paused(each))  # their sockets take only the small part
        c.send("EXEC")
        logged(leader, "never was")
        leader.kill()


def lose_a_transaction(leader: Server, followers: list[Server]) -> None:
    """The next leader goes on from what it would have deleted."""
    die_with_a_transaction(leader, followers)
    lead_all(followers[0], 3)
    with followers[0].client() as c:
        equal(c("APPEND", B, " and more"), 12)
        outrun(c, A)


def knows_the_term(server: Server, leader: Server) -> None:
    """That of partition 0, and on its disk."""
    wait_for("it knows the term", lambda: raft(server)["term"] == raft(leader)["term"])
    with leader.client() as c:
        c("SET", C, "behind the term")
    logged(server, "behind the term")


def lose_entries(leader: Server, rest: list[Server]) -> None:
    """Only the leader, which dies, has the last ones of partition 0."""
    clients = [leader.client() for _ in range(10)]
    kill(rest)
    for c in clients:
        c.send("SET", A, "never was")
        time.sleep(0.01)  # an entry for each
    leader.kill()
    for each in rest:
        each.launch()
    for each in rest:
        each.wait_ready()


@long
@test
def what_one_node_knows_of_a_parent_holds_for_the_log_of_another():
    leader, late, *rest = three_partitions(5)
    late.kill()
    lose_a_transaction(leader, rest)
    with rest[0].client() as c:
        outrun(c, key_of(0, 64))  # for the other child
        children_are_stored(rest, 0, c("CLUSTER", "SPLIT", 0))
    late.start()
    wait_for("it has heard of it", lambda: len(shape(late)) == 4)
    wait_for("it has its part", lambda: raft(late, "partition_1")["applied"] == raft(rest[0], "partition_1")["applied"])
    kill([late, *rest])
    copies = [shutil.copytree(each.directory, temp_dir() / "copy") for each in (late, leader)]
    for survivor, other in zip((leader, late), copies):
        recovered(survivor, "--with", other)
        with survivor.client() as c:
            equal(c("MGET", A, B), [b"old", b"old and more"])


@long
@test
def a_part_is_not_aborted_for_what_a_deposed_leader_has_in_the_place_of_another():
    leader, *rest = three_partitions(3)
    lose_entries(leader, rest)
    lead_all(rest[0], 3)
    with rest[0].client() as c:
        c("MSET", A, "first", B, "first")
        c("MSET", B, "second", C, "second")
        outrun(c, A)
        c.pipeline([("SET", f"{{{key}}}x", f"end of {key}") for key in (B, C)])
    leader.start()
    for key in (B, C):
        logged(leader, f"end of {key}")
    kill([leader, *rest])
    recovered(leader)
    with leader.client() as c:
        equal(c("GET", B), c("GET", C))


@long
@test
def a_node_takes_less_of_a_partition_than_it_has_given_away():
    nodes = stay(placed(size=3, factor=2, partitions=1, even=False))
    survivor, donor, _ = nodes
    move(nodes, 0, nodes[:2])
    with survivor.client() as c:
        c("SET", A, "old")
        with paused(donor):  # as a follower that gets no more
            behind = shutil.copytree(donor.directory, temp_dir() / "behind")
        for _ in range(10):
            wait_for("a write", lambda: c.ask("SET", A, "new") == "OK")
    give_away(survivor, 0, nodes[1:])
    survivor.terminate()
    kill(nodes[1:])
    recovered(survivor, "--with", behind)
    with survivor.client() as c:
        equal(c("GET", A), b"old")


@long
@test
def half_of_a_distributed_transaction_is_told_of_after_a_split():
    nodes = ready(stay(placed(size=2, factor=1, partitions=2, flush_interval_ms=100)))
    survivor, donor = without(nodes, 1), without(nodes, 0)
    donor.terminate()
    behind = shutil.copytree(donor.directory, temp_dir() / "behind")
    donor.start()
    with survivor.client() as c:
        wait_for("it is written", lambda: c.ask("MSET", A, "new", C, "new") == "OK")
        wait_for("it is split", lambda: c.ask("CLUSTER", "SPLIT", 0) == 3)
    kill(nodes)
    text = run("--recover", survivor.directory, "--with", behind)[1]
    assert "partition 0 may keep its part of a far transaction" in text, text


@long
@test
def half_of_a_transaction_that_came_in_a_snapshot_is_told_of():
    leader, other, survivor = cluster(3, partitions=3, cores=1, cluster_election_timeout=8000, cluster_log_retention="1mb", rebalance="no")
    lead_all(leader, 3)
    with leader.client() as c:
        write_old_values(c, 2)
        survivor.kill()
        c("MSET", A, "new", C, "new")
        outrun(c, A)
        c("DEBUG", "RELOAD")
        c("CLUSTER", "TRANSFER", 2, node_id(other))
    wait_for("it leads", lambda: raft(other, "partition_2")["role"] == "leader")
    with paused(other):
        survivor.start()  # nobody sends it partition 2
        wait_for("it has the snapshot", lambda: "partition 0: its state is the snapshot" in survivor.log_text())
        leader.kill()
        survivor.terminate()
    other.kill()
    text = run("--recover", survivor.directory)[1]
    assert "partition 2 loses its part of a transaction that others keep" in text, text
    assert "loses its part" not in run("--recover", survivor.directory, "--with", other.directory)[1]


@long
@test
def half_of_a_transaction_behind_one_that_is_left_out_is_told_of():
    leader, other, survivor = cluster(3, partitions=3, cores=1, cluster_election_timeout=4000, rebalance="no")
    lead_all(leader, 3)
    with leader.client() as c:
        write_old_values(c, 2)
        survivor.kill()
        c("MSET", B, "first", C, "first")
        c("MSET", A, "second", B, "second")
        c("CLUSTER", "TRANSFER", 2, node_id(other))
    wait_for("it leads", lambda: raft(other, "partition_2")["role"] == "leader")
    with paused(other):
        survivor.start()  # nobody sends it partition 2
        wait_for("the second one is final", lambda: raft(survivor)["commit"] == raft(leader)["commit"])
        leader.kill()
        survivor.terminate()
    other.kill()
    text = run("--recover", survivor.directory)[1]
    assert "partition 1 loses its part of a transaction that others keep" in text, text
    assert "loses its part" not in run("--recover", survivor.directory, "--with", other.directory)[1]
    del survivor.options["cluster_election_timeout"]  # it would wait that long at its start
    recovered(survivor, "--with", other.directory)
    equal(survivor.client()("MGET", A, B, C), [b"second", b"second", b"first"])


@long
@test
def one_half_of_a_split_is_made_of_two_that_were_merged_before():
    nodes = leader, survivor, third = three_partitions(3, cores=4)
    first = key_of(0, 64)
    survivor.kill()
    with leader.client() as c:
        outrun(c, A)
        outrun(c, B)
        survivor.start()  # nothing is merged while it is away
        wait_for("it is merged", lambda: c.ask("CLUSTER", "MERGE", 0) == "OK")
        survivor.kill()
        wait_for("it is split", lambda: c.ask("CLUSTER", "SPLIT", 0, 256) == 1)
        # So that the small child waits behind no other snapshot.
        wait_for("it leads", lambda: c.ask("CLUSTER", "TRANSFER", 0, node_id(third)) and raft(third)["role"] == "leader")
        c("SET", first, "new")
    children_are_stored([leader, third], 0, 1)
    survivor.start()
    wait_for("it has one child", lambda: shape(survivor) == shape(third) and raft(survivor)["applied"] == raft(third)["applied"])
    kill(nodes)
    recovered(survivor)
    with survivor.client() as c:
        equal(c("MGET", first, A, B, C), [b"new", b"old", b"old", b"old"])


@long
@test
def later_writes_are_not_put_on_a_transaction_that_may_have_aborted():
    leader, *rest = three_partitions(3)
    lose_a_transaction(leader, rest)
    leader.start()
    logged(leader, " and more")
    knows_the_term(leader, rest[0])
    kill([leader, *rest])
    recovered(leader)
    with leader.client() as c:
        assert (c("STRLEN", A), c("GET", B)) in [(3, b"old and more"), (20_000_009, None)], (c("STRLEN", A), c("GET", B))


@long
@test
def a_transaction_that_a_parent_has_lost_stays_aborted():
    slow = {"flush_interval_ms": 3_600_000, "cluster_snapshot_rate": "1mb"}
    nodes = ready(cluster(size=5, replication_factor=5, partitions=2, cores=1, rebalance="no", **slow))
    leader, survivor, donor, *rest = nodes
    lead_all(leader, 2)
    a, b = key_of(0, 2), key_of(1, 2)
    with leader.client() as c:
        c.pipeline([("MSET", a, "old", b, "old"), ("WAIT", 4, 0)])
        survivor.kill()
        with paused(donor), paused(rest[0]), paused(rest[1]):  # their sockets take only the small part
            c.send("MSET", a, bytes(20_000_000), b, "never was")
            logged(leader, "never was")
            leader.kill()
    with donor.client() as c:
        outrun(c, a)
        equal(c("MGET", a, b), [b"old", b"old"])
        children_are_stored([donor, *rest], 0, c("CLUSTER", "SPLIT", 0))
    survivor.start()
    wait_for("it has heard of it", lambda: len(shape(survivor)) == 3)
    wait_for("it has its part", lambda: raft(survivor, "partition_1")["applied"] == raft(donor, "partition_1")["applied"])
    kill(nodes[1:])
    recovered(survivor, "--with", donor.directory)
    with survivor.client() as c:
        equal(c("MGET", a, b), [b"old", b"old"])


@long
@test
def a_log_goes_on_after_an_aborted_part_whatever_is_missing():
    leader, late, *rest = three_partitions(5)
    late.kill()
    with leader.client() as c, paused(rest[0]), paused(rest[1]), paused(rest[2]):  # their sockets take only the small parts
        c.send("MSET", A, bytes(20_000_000) + b"never was", B, "new", C, "new")
        logged(leader, "never was")
        leader.kill()
    lead_all(rest[0], 3)
    with rest[0].client() as c:
        outrun(c, C)
        c.pipeline([("SET", key, f"end of {key}") for key in (A, B)])
    late.start()
    for key in (A, B):
        logged(late, f"end of {key}")
    kill([late, *rest])
    recovered(late)
    with late.client() as c:
        equal(c("MGET", A, B, C), [f"end of {A}".encode(), f"end of {B}".encode(), b"old"])


@long
@test
def another_node_may_tell_that_a_log_is_a_deposed_leaders():
    leader, late, *rest = three_partitions(5)
    late.kill()
    lose_a_transaction(leader, rest)
    late.start()
    logged(late, " and more")
    knows_the_term(late, rest[0])
    kill([late, *rest])
    recovered(leader, "--with", late.directory)
    with leader.client() as c:
        assert (c("STRLEN", A), c("GET", B)) in [(3, b"old and more"), (20_000_009, None)], (c("STRLEN", A), c("GET", B))


@test
def an_election_that_nobody_has_won_takes_nothing_from_a_majority():
    leader, candidate, third = three_partitions(3)
    candidate_id = node_id(candidate)
    with leader.client() as c:
        c.pipeline([("MSET", A, "new", B, "new"), ("WAIT", 2, 0)])
        equal(c("CLUSTER", "TRANSFER", 1, node_id(third)), "OK")
        wait_for("another node leads", lambda: raft(third, "partition_1")["role"] == "leader")
        c.pipeline([("SET", B, "of a later leader"), ("WAIT", 2, 0)])
        term = raft(leader)["term"]
        with paused(candidate):
            equal(c("CLUSTER", "TRANSFER", 0, candidate_id), "OK")
            wait_for("the leader has given up", lambda: c.ask("SET", f"{{{A}}}x", 1) == "OK")
            kill([leader, third])
    wait_for("it stands for election", lambda: raft(candidate)["term"] != term)
    candidate.kill()
    recovered(leader, "--with", candidate.directory)
    with leader.client() as c:
        equal(c("MGET", A, B), [b"new", b"of a later leader"])


@long
@test
def a_node_with_a_damaged_log_makes_no_majority():
    nodes = stay(ready(placed(size=4, factor=3, partitions=3, cores=3, flush_interval_ms=3_600_000)))
    leader, damaged, next_leader, survivor = nodes
    for partition, third in enumerate((damaged, survivor, survivor)):
        move(nodes, partition, [leader, next_leader, third])
    lead_all(leader, 3)
    with leader.client() as c:
        c.pipeline([("SET", B, "old"), ("SET", A, "to be damaged")])
    logged(damaged, "to be damaged")
    die_with_a_transaction(leader, nodes[1:])
    lead_all(next_leader, 3)
    with next_leader.client() as c:
        c("SET", f"{{{B}}}saw", b"it saw " + c("GET", B))
        c("SET", f"{{{A}}}later", "a later frame")
    logged(survivor, "it saw old")
    logged(damaged, "a later frame")  # which tells damage from a crash
    kill(nodes[1:])
    for path in damaged.directory.glob("wal/*.wal"):
        path.write_bytes(path.read_bytes().replace(b"to be damaged", b"it is damaged"))
    recovered(survivor, "--with", leader.directory, "--with", damaged.directory)
    with survivor.client() as c:
        assert c("MGET", B, f"{{{B}}}saw") in [[b"old", b"it saw old"], [None, None]], c("MGET", B, f"{{{B}}}saw")


@long
@test
def what_an_interrupted_recovery_has_copied_makes_no_majority():
    nodes = stay(ready(placed(size=5, factor=3, partitions=3, cores=3, flush_interval_ms=3_600_000, flush_max_bytes="1mb")))
    leader, survivor, *rest = nodes
    for partition in range(3):
        move(nodes, partition, nodes[:3])
    lead_all(leader, 3)
    with leader.client() as c:
        outrun(c, C)  # its copy takes a while
        c.pipeline([*(("SET", key, "old") for key in (A, B)), ("WAIT", 2, 0)])
    die_with_a_transaction(leader, nodes[1:3])
    lead_all(survivor, 3)
    with survivor.client() as c:
        equal(c("APPEND", B, " and more"), 12)
    for partition in (0, 2):
        give_away(survivor, partition, rest)
    kill(nodes[1:])
    command = [BINARY, "--recover", survivor.directory, "--with", leader.directory, "--yes"]
    before = shutil.copytree(survivor.directory, temp_dir() / "before", ignore=shutil.ignore_patterns("ballast"))
    staged = survivor.directory / "recovery"

    def is_interrupted() -> bool:
        shutil.rmtree(survivor.directory)
        shutil.copytree(before, survivor.directory)
        with subprocess.Popen(command, stdout=subprocess.DEVNULL, env=clean_environment()) as first:
            while first.poll() is None and not staged.exists():
                pass
            first.kill()
        return staged.exists()

    wait_for("a recovery is killed while it writes", is_interrupted)
    recovered(survivor, "--with", leader.directory)
    with survivor.client() as c:
        assert (c("STRLEN", A), c("GET", B)) in [(3, b"old and more"), (20_000_009, None)], (c("STRLEN", A), c("GET", B))


@long
@test
def half_of_a_distributed_transaction_is_told_of_where_a_deposed_leader_has_other_entries():
    leader, *rest = three_partitions(3)
    lose_entries(leader, rest)
    spread_leaders(rest)
    with rest[1].client() as c:
        c("MSET", A, "far write", B, "far write")
        outrun(c, A)
    leader.start()
    logged(leader, "far write")
    knows_the_term(leader, rest[0])
    kill([leader, *rest])
    text = run("--recover", leader.directory)[1]
    recovered(leader)
    with leader.client() as c:
        assert c("GET", B) == b"old" or "partition 1 may keep its part of a far transaction" in text, c("MGET", A, B)


main()
