#!/usr/bin/env python3
"""Splits and merges beside nodes that are late, away, lost or short of room."""

# long tests: faults

import random
import re
import resource
import shutil
import time
from pathlib import Path

from backups import ARCHIVE, archived, moment, recovered, restore, run, take
from harness import ReplyError, Server, equal, long, main, ports, temp_dir, test, wait_for, working
from nodes import cluster, lead_all, lead_meta, leader_of, members, node, node_id, others, paused, raft, spread_leaders, voters
from placed import copies, move, placed, places, stay, without
from shapes import children_are_stored, open_changes, ready, settled, shape
from slots import key_of
from small_disk import MIB, SmallDisk

KEYS = [key_of(i, 4) for i in range(4)]
SPIN = "for i = 1, ARGV[1] do end"


def write(server: Server, megabytes: int) -> None:
    with server.client() as c:
        for first in range(0, 10 * megabytes, 10):
            c.pipeline([("SET", f"large:{i}", random.randbytes(100_000)) for i in range(first, first + 10)])


def turns_in(c, seconds: float) -> int:
    """Of SPIN."""
    began = time.monotonic()
    c("EVAL", SPIN, 0, 5_000_000)
    return int(5_000_000 * seconds / (time.monotonic() - began))


@long
@test
def a_node_that_hasnt_opened_a_child_waits_for_its_commits():
    # A store that is written without a descriptor would end its node.
    nodes = ready(cluster(partitions=2, cores=2, rebalance="no", flush_interval_ms=3_600_000))
    spread_leaders(nodes)
    first, beside, last = key_of(0, 8), key_of(1, 8), key_of(7, 8)
    limits = resource.prlimit(nodes[1].pid, resource.RLIMIT_NOFILE)
    with nodes[0].client() as c, nodes[0].client() as busy:
        c("MSET", first, 0, last, 0)
        resource.prlimit(nodes[1].pid, resource.RLIMIT_NOFILE, (8, limits[1]))
        c("CLUSTER", "SPLIT", 0)
        turns = turns_in(busy, 0.3)

        for i in range(1, 31):
            c.send("MSET", first, i, last, i)
            time.sleep(i / 10_000)  # some scripts come between the latch and the commit
            busy("EVAL", SPIN, 1, beside, turns)
            equal((c.read(), c("GET", first), c("GET", last)), ("OK", b"%d" % i, b"%d" % i))
    resource.prlimit(nodes[1].pid, resource.RLIMIT_NOFILE, limits)
    settled(*nodes)


@test
def a_request_that_is_still_queued_at_its_leader_is_unblocked():
    nodes = cluster(partitions=2, cores=2, rebalance="no")
    leader = leader_of(nodes)
    follower = others(nodes, leader)[0]
    with follower.client() as c, follower.client() as waiter, leader.client() as busy:
        turns, waiter_id = turns_in(busy, 0.7), waiter("CLIENT", "ID")
        for keys, how, reply in [(KEYS[:1], "TIMEOUT", "None"), (KEYS, "TIMEOUT", "None"), (KEYS, "ERROR", "UNBLOCKED")]:
            busy.send("EVAL", SPIN, 1, KEYS[0], turns)
            time.sleep(0.1)
            waiter.send("BLPOP", *keys, 0)
            wait_for("it is found", lambda how=how: c("CLIENT", "UNBLOCK", waiter_id, how) == 1)
            assert str(waiter.read()).startswith(reply)
            busy.read()


@long
@test
def a_feed_waits_for_as_long_as_its_node_lacks_a_child():
    nodes = ready(cluster(partitions=1, cores=1, flush_interval_ms=100, cluster_retry_timeout=500, cluster_snapshot_rate="5mb"))
    leader = leader_of(nodes)
    late = others(nodes, leader)[0]
    with leader.client() as c, late.client(resp=3) as reader:
        c("HISTORY", "KEEP", "{h}:", 60_000)
        wait_for("it has started", lambda: reader.ask("FEED", "START", "f", "{h}:", "AFTER", 0) == "OK")
        lost = f"no link to node {node_id(late)}"
        before = leader.log_text().count(lost)
        with paused(late):
            write(leader, 20)
            c("CLUSTER", "SPLIT", 0)
            c("SET", "{h}:k", "v")
            wait_for("the link is down", lambda: leader.log_text().count(lost) > before)
        equal(reader.read()[2], 1)


@long
@test
def nor_does_it_hold_up_the_other_feeds_of_its_client():
    nodes = ready(cluster(partitions=2, cores=1, flush_interval_ms=100, cluster_snapshot_rate="1mb"))
    leader = leader_of(nodes)
    lead_all(leader, 2)
    late = others(nodes, leader)[0]
    prefixes = {"waits": f"{{{KEYS[0]}}}:", "other": f"{{{KEYS[3]}}}:"}
    with leader.client() as c, late.client(resp=3) as reader, late.client() as there:
        for name, prefix in prefixes.items():
            c("HISTORY", "KEEP", prefix, 600_000)
            wait_for("it has started", lambda words=(name, prefix): reader.ask("FEED", "START", *words, "AFTER", 0) == "OK")
        for _ in range(120):
            c("SET", prefixes["waits"], random.randbytes(100_000))
        wait_for("it rests", lambda: there.info("holdfast")["history_feeds_behind"] == "1")
        with paused(late):
            for i in range(300):
                c("SET", f"{{{KEYS[0]}}}{i}", random.randbytes(100_000))
            children_are_stored(others(nodes, late), 0, c("CLUSTER", "SPLIT", 0))
        wait_for("it has heard", lambda: len(shape(late)) == 3)
        for i in range(3):
            c("SET", prefixes["other"], i)
            wait_for("it is told", lambda: (push := reader.read())[1] == b"other" and push[3])
        assert raft(late)["applied"] == "0", "not before the child is there"


@long
@test
def a_merge_takes_a_borrower_along():
    nodes = ready(placed(size=3, factor=2, partitions=3, rebalance_period=100))
    prefix = f"{{{KEYS[0]}}}h:"
    with without(nodes, 0).client(resp=3) as reader, nodes[0].client() as c:
        c("HISTORY", "KEEP", prefix, 1000)
        wait_for("it has borrowed a copy", lambda: reader.ask("FEED", "START", "f", prefix, "AFTER", 0) == "OK")
        equal(c("CLUSTER", "MERGE", 0), "OK")
        c("SET", f"{prefix}k", 1)
        equal(reader.read()[2], 1)


@long
@test(200)
def a_split_is_closed_although_a_member_never_hears_of_the_seal():
    nodes = stay(ready(placed(size=6, factor=3, partitions=1, even=False)))
    by_id = {node_id(each): each for each in nodes}
    old = sorted(places(nodes[0])[0]["voters"])
    new = [each for each in by_id if each not in old]
    by_id[old[0]].terminate()
    with by_id[new[0]].client() as c:
        wait_for("it is split", lambda: c.ask("CLUSTER", "SPLIT", 0) == 2)
        for partition in (0, 2):
            for move_ in zip(old, new):
                wait_for("it is planned", lambda words=(partition, *move_): c.ask("CLUSTER", "MOVE", *words) == "OK")
                wait_for("it has moved", lambda at=partition // 2, gone=move_[0]: gone not in places(by_id[new[0]])[at]["voters"])
        for count, gone in zip((5, 4), old[1:]):
            c("CLUSTER", "REMOVENODE", gone)
            wait_for("it has left", lambda count=count: members(by_id[new[0]], count))
            by_id[gone].kill()
    by_id[old[0]].start()
    settled(*(by_id[each] for each in [*new, old[0]]))


@long
@test
def a_removed_member_gives_up_the_entries_that_a_parent_never_committed():
    nodes = stay(ready(placed(size=4, factor=3, partitions=1, even=False, wal_segment_bytes="1mb", flush_interval_ms=200)))
    late, *rest = nodes
    late_id = node_id(late)
    move(nodes, 0, nodes[:3])
    lead_all(late, 1)
    ballast = random.randbytes(100)

    def segments() -> int:
        return sum(ballast in each.read_bytes() for each in (late.directory / "wal").glob("*.wal"))

    with late.client() as c:
        for each in nodes[1:3]:
            each.kill()
        for i in range(4):
            c.send("SET", f"large:{i}", ballast + bytes(900_000))
        wait_for("its log has some", segments)
        late.kill()
    for each in nodes[1:3]:
        each.start()
    with rest[0].client() as c:
        wait_for("it is planned", lambda: c.ask("CLUSTER", "MOVE", 0, late_id, node_id(rest[2])) == "OK")
        wait_for("it has moved", lambda: late_id not in places(rest[0])[0]["voters"])
        wait_for("it is split", lambda: isinstance(c.ask("CLUSTER", "SPLIT", 0), int))
    late.start()
    settled(*nodes)
    wait_for("its log has none", lambda: segments() == 0)


# --- Room on the disks --------------------------------------------------------------------------

SMALL = {"disk_reserve_bytes": "8mb", "cores": 1, "flush_interval_ms": 200, "wal_segment_bytes": "2mb"}


def leave(disk: SmallDisk, megabytes: int) -> None:
    disk.restart()  # the stores have all in tables, and the log has given its room back
    with disk.server.client() as c:

        def is_so() -> bool:
            free = int(c.info("holdfast")["disk_free_bytes"])
            if abs(free - megabytes * MIB) > MIB:
                disk.size -= free - megabytes * MIB
                disk.others(0)
            time.sleep(1.2)
            return abs(free - megabytes * MIB) <= MIB

        wait_for("so much is free", is_so)


@long
@test(200)
def splits_that_come_together_dont_fill_the_disk():
    disk = SmallDisk(1000 * MIB, partitions=4, **SMALL)
    write(disk.server, 160)
    leave(disk, 150)
    clients = [disk.server.client() for _ in range(4)]
    for partition, c in enumerate(clients):
        c.send("CLUSTER", "SPLIT", partition)
    replies = [c.read() for c in clients]
    refusals = [str(reply) for reply in replies if not isinstance(reply, int)]
    assert len(refusals) < 4 and all("no room" in refusal for refusal in refusals), replies
    with working(lambda: (clients[0]("SET", "k", 1), time.sleep(0.01))):
        settled(disk.server)


@long
@test(200)
def a_follower_without_room_keeps_a_split_from_being_made():
    first = node(partitions=1, **SMALL)
    node(first, partitions=1, **SMALL)
    joining = {"cluster_port": ports.take(), "cluster_secret": "secret", "join": f"127.0.0.1:{first.options['cluster_port']}"}
    disk = SmallDisk(1000 * MIB, partitions=1, **joining, **SMALL)
    wait_for("it has arrived", lambda: voters(first, 3))
    write(ready([first])[0], 60)
    leave(disk, 100)
    with first.client() as c:
        assert f"the disk of node {node_id(disk.server)} has no room" in c.error("CLUSTER", "SPLIT", 0)
        leave(disk, 300)
        equal(c("CLUSTER", "SPLIT", 0), 2)


# --- Restores and recoveries --------------------------------------------------------------------


def refusal_of(backup: Path, archive: Path, until: str) -> str:
    code, text = run("--restore", backup, "--until", until, "--log-archive-dir", archive, "--dir", temp_dir() / "data")
    equal(code, 1, text)
    return text


def values_in(backup: Path, archive: Path, until: str) -> list:
    with Server(restore(backup, "--until", until, "--log-archive-dir", archive)[0]).client() as c:
        return c("MGET", *KEYS)


def end_and_copy_archive(nodes: list[Server], archive: Path, only_id: str) -> Path:
    """Ends the nodes. Returns an archive with nothing but the files of one of them."""
    archived(*nodes)
    for each in nodes:
        each.terminate()
    own = temp_dir()
    shutil.copytree(archive / only_id, own / only_id)
    return own


def set_all(server: Server, value: str) -> None:
    with server.client() as c:
        for key in KEYS:
            c("SET", key, value)


@long
@test
def an_archive_that_lacks_a_split_restores_nothing():
    archive = temp_dir()
    nodes = ready(cluster(partitions=1, cores=1, log_archive_dir=archive, **ARCHIVE))
    leader = leader_of(nodes)
    away = others(nodes, leader)[0]
    away_id = node_id(away)
    set_all(leader, "old")
    backup = take(leader)
    away.terminate()
    write(leader, 20)
    with leader.client() as c:
        children_are_stored(others(nodes, away), 0, c("CLUSTER", "SPLIT", 0))
    away.start()
    settled(*nodes)
    set_all(leader, "new")
    until = moment()
    own = end_and_copy_archive(nodes, archive, away_id)
    equal(values_in(backup, archive, until), [b"new"] * 4)
    for goal in (until, "latest"):
        assert "It is whole up to" in refusal_of(backup, own, goal)


@long
@test
def nor_does_one_that_lacks_a_later_split_and_what_came_before_it():
    archive = temp_dir()
    nodes = ready(cluster(partitions=1, cores=1, log_archive_dir=archive, cluster_snapshot_rate="2mb", **ARCHIVE))
    leader = leader_of(nodes)
    away, third = others(nodes, leader)
    away_id = node_id(away)
    set_all(leader, "old")
    backup = take(leader)
    away.terminate()
    set_all(leader, "new")
    time.sleep(2)  # times are compared to the second
    until = moment()
    write(leader, 20)
    with leader.client() as c:
        c("CLUSTER", "SPLIT", 0)
        c("DEL", *(f"large:{i}" for i in range(200)))
        for partition in (0, 2):  # so that the children's snapshots overtake the parent's
            words, name = ("CLUSTER", "TRANSFER", partition, node_id(third)), f"partition_{partition}"
            wait_for("it leads", lambda words=words, name=name: c.ask(*words) and raft(third, name)["role"] == "leader")
    children_are_stored([leader, third], 0, 2)
    away.start()
    settled(*nodes)
    set_all(leader, "newer")
    own = end_and_copy_archive(nodes, archive, away_id)
    equal(values_in(backup, archive, until), [b"new"] * 4)
    whole = re.search("It is whole up to (.*) UTC", refusal_of(backup, own, until))[1]
    equal(values_in(backup, own, whole), [b"old"] * 4)


@long
@test
def nor_do_those_of_nodes_that_lack_a_partition():
    archive = temp_dir()
    nodes = stay(placed(size=4, factor=2, partitions=2, log_archive_dir=archive, **ARCHIVE))
    move(nodes, 0, nodes[:2])
    move(nodes, 1, nodes[2:])
    ids = [node_id(each) for each in nodes]
    set_all(nodes[0], "old")
    backup = take(nodes[0])
    time.sleep(1)  # times are compared to the second
    set_all(nodes[0], "new")
    until = moment()
    archived(*nodes[:2], write=("SET", f"{{{KEYS[0]}}}x", 1))
    archived(*nodes[2:], write=("SET", f"{{{KEYS[3]}}}x", 1))
    for each in nodes:
        each.kill()
    equal(values_in(backup, archive, until), [b"new"] * 4)
    for each in ids[2:]:
        shutil.rmtree(archive / each)
    assert "the log that is there ends at" in refusal_of(backup, archive, until)


@test
def long_replies_of_one_millisecond_are_kept_through_a_merge():
    server = Server(partitions=2)
    pops = [("ONCE", i, "LPOP", KEYS[0]) for i in range(20)]
    with server.client() as c:
        c("RPUSH", KEYS[0], *["x" * 70_000] * 40)
        c.pipeline(pops)
        time.sleep(0.1)  # after the restart the two times of receipts are so far apart
        c("ONCE", "later", "INCR", KEYS[3])
    with server.restart().client() as c:
        c("CLUSTER", "MERGE", 0)
    settled(server)
    with server.restart().client() as c:
        c.pipeline(pops)
        equal(c("LLEN", KEYS[0]), 20)


@long
@test
def a_receipt_that_ends_in_a_child_doesnt_date_its_start():
    archive = temp_dir()
    server = Server(partitions=2, log_archive_dir=archive, **ARCHIVE)
    set_all(server, "old")
    backup = take(server)
    with server.client() as c:
        c("ONCE", "id", "PX", 1500, "INCR", f"{{{KEYS[0]}}}n")
    server.terminate()
    time.sleep(3)  # the time of receipts stands still
    server.start()
    until = moment()
    with server.client() as c:
        c("CLUSTER", "SPLIT", 0)
    time.sleep(2)
    archived(server)
    equal(values_in(backup, archive, until), [b"old"] * 4)


@long
@test
def a_node_that_has_given_its_children_away_is_not_recovered():
    nodes = stay(ready(placed(size=4, factor=2, partitions=1, even=False)))
    move(nodes, 0, nodes[:2])
    giver_id, taker_id = node_id(nodes[0]), node_id(nodes[2])
    deleted = nodes[0].log_text().count("its copy here is deleted")
    nodes[3].kill()  # so the parent stays
    with nodes[1].client() as c:
        wait_for("it is split", lambda: c.ask("CLUSTER", "SPLIT", 0) == 2)
        wait_for("it has both", lambda: [row["keys"] for row in places(nodes[0])] == [0, 0])
        for partition in (0, 2):
            wait_for("it is planned", lambda partition=partition: c.ask("CLUSTER", "MOVE", partition, giver_id, taker_id) == "OK")
    wait_for("it has no copy", lambda: nodes[0].log_text().count("its copy here is deleted") >= deleted + 2)
    for each in nodes[:3]:
        each.kill()
    code, text = run("--recover", nodes[0].directory, "--yes")
    assert code == 1 and "has given it away" in text, text
    recovered(nodes[0], "--with", nodes[2].directory)


@long
@test
def but_it_gives_their_parent_to_one_that_has_less():
    nodes = stay(ready(placed(size=5, factor=3, partitions=1, even=False, flush_interval_ms=100)))
    move(nodes, 0, nodes[:3])
    giver, late = nodes[0], nodes[2]
    words = (node_id(giver), node_id(nodes[3]))
    set_all(giver, "old")
    with giver.client() as c:
        equal(c.pipeline([("SET", "k", 1), ("WAIT", 2, 0)]), ["OK", 2])
    deleted = giver.log_text().count("its copy here is deleted")
    late.kill()  # so the parent stays
    with nodes[1].client() as c:
        wait_for("it is written", lambda: c.ask("MSET", *(word for key in KEYS for word in (key, "new"))) == "OK")
        wait_for("it is split", lambda: c.ask("CLUSTER", "SPLIT", 0) == 2)
        wait_for("it has both", lambda: [row["keys"] is not None for row in places(giver)] == [True, True])
        for partition in (0, 2):
            wait_for("it is planned", lambda partition=partition: c.ask("CLUSTER", "MOVE", partition, *words) == "OK")
    wait_for("it has no copy", lambda: giver.log_text().count("its copy here is deleted") >= deleted + 2)
    for each in others(nodes, late):
        each.kill()
    text = run("--recover", late.directory, "--with", giver.directory)[1]
    assert "interrupted" not in text, text
    recovered(late, "--with", giver.directory)
    with late.client() as c:
        equal(c("MGET", *KEYS), [b"new"] * 4)


@long
@test
def a_node_that_has_only_heard_of_children_is_recovered():
    nodes = ready(cluster(partitions=1, cores=1, flush_interval_ms=100, cluster_snapshot_rate="1mb"))
    leader = leader_of(nodes)
    survivor = others(nodes, leader)[0]
    set_all(leader, "old")
    with leader.client() as c:
        c.pipeline([("SET", "k", 1), ("WAIT", 2, 0)])
        survivor.terminate()
        write(leader, 20)
        children_are_stored(others(nodes, survivor), 0, c("CLUSTER", "SPLIT", 0))
    survivor.start()
    wait_for("it has heard", lambda: len(shape(survivor)) == 2)
    for each in nodes:
        each.kill()
    recovered(survivor)
    with survivor.client() as c:
        equal((len(shape(survivor)), c("MGET", *KEYS)), (1, [b"old"] * 4))
        wait_for("it splits", lambda: isinstance(c.ask("CLUSTER", "SPLIT", 0), int))
    settled(survivor)


@long
@test
def so_is_one_that_has_one_half_of_a_split():
    nodes = ready(cluster(partitions=1, cores=4, flush_interval_ms=3_600_000, cluster_snapshot_rate="1mb", rebalance="no"))
    leader = leader_of(nodes)
    survivor, third = others(nodes, leader)
    set_all(leader, "old")
    with leader.client() as c:
        c.pipeline([("SET", "k", 1), ("WAIT", 2, 0)])
        survivor.kill()  # it has the keys only in its log
        for i in range(40):
            c("SET", f"{{{KEYS[3]}}}{i}", random.randbytes(500_000))
        c("CLUSTER", "SPLIT", 0)
        # So that the small child waits behind no other snapshot: here, or at a core of the survivor.
        wait_for("it leads", lambda: c.ask("CLUSTER", "TRANSFER", 0, node_id(third)) and raft(third)["role"] == "leader")
    set_all(leader, "new")
    children_are_stored([leader, third], 0, 2)
    survivor.start()
    wait_for("it has one child", lambda: len(shape(survivor)) == 2 and raft(survivor)["applied"] == raft(third)["applied"])
    for each in nodes:
        each.kill()
    recovered(survivor)
    with survivor.client() as c:
        equal((len(shape(survivor)), c("MGET", *KEYS)), (2, [b"new", b"new", b"old", b"old"]))
        wait_for("it merges", lambda: c.ask("CLUSTER", "MERGE", 0) == "OK")
    settled(survivor.restart())


@long
@test(200)
def one_with_children_and_one_with_a_parent_are_recovered_together():
    nodes = stay(placed(size=6, factor=3, partitions=2, even=False, flush_interval_ms=100))
    move(nodes, 0, nodes[:3])
    move(nodes, 1, nodes[3:])
    survivor, donor = nodes[0], nodes[5]
    set_all(survivor, "old")
    with donor.client() as c:
        equal(c.pipeline([("SET", KEYS[3], "old"), ("WAIT", 2, 0)]), ["OK", 2])
    donor.kill()
    with survivor.client() as c:
        for partition in (0, 1):
            wait_for("it is split", lambda partition=partition: isinstance(c.ask("CLUSTER", "SPLIT", partition), int))
        c("SET", KEYS[0], "new")
        children_are_stored([survivor], *(number for number, _, _ in shape(survivor)[:2]))
        equal(open_changes(survivor), 2)
    for each in nodes[:5]:
        each.kill()
    recovered(survivor, "--with", donor.directory)
    with survivor.client() as c:
        equal((len(shape(survivor)), c("MGET", *KEYS)), (3, [b"new", b"old", b"old", b"old"]))


@long
@test
def a_busy_node_that_opens_children_late_learns_their_leaders():
    nodes = ready(stay(placed(size=3, factor=1, partitions=3)))
    owner, late = (next(each for each in nodes if p in copies(each)) for p in (0, 2))
    own = key_of(2, 3)
    with late.client() as one, late.client() as two, late.client() as c, owner.client() as admin:
        c("SETRANGE", own, 900_000, "x")
        began = time.monotonic()
        c.pipeline([("BITCOUNT", own)] * 200)
        # A turn that is longer than a tick of the cluster.
        turn = [("MULTI",), *[("BITCOUNT", own)] * int(200 * 0.2 / (time.monotonic() - began)), ("EXEC",)]
        with working(lambda: one.pipeline(turn * 3), lambda: two.pipeline(turn * 3)):
            with paused(late):
                admin("CLUSTER", "SPLIT", 0)
            wait_for("it has the children", lambda: len(places(late)) == 4)
        equal(c.ask("SET", key_of(0, 6), 1), "OK")
    settled(*nodes)


@long
@test(70)
def a_merge_that_is_refused_isnt_made():
    nodes = ready(cluster(partitions=16, cores=1, rebalance="no"))
    for _ in range(12):
        leader = wait_for("the meta group is led", lambda: next((one for one in nodes if raft(one, "meta")["role"] == "leader"), None))
        asked = others(nodes, leader)[0]
        with asked.client() as c:
            wait_for("all are linked", lambda c=c: b"disconnected" not in c("CLUSTER", "NODES"))
            before = shape(asked)
            c.send("CLUSTER", "MERGE", 0)
            time.sleep(random.random() / 400)  # some die between the plan and its commit
            leader.kill()
            reply = c.read()
            wait_for("the plan is settled", lambda c=c: c.ask("CONFIG", "SET", "rebalance", "no") == "OK")
        leader.start()
        wait_for("nothing is under way", lambda asked=asked: open_changes(asked) == 0)
        if isinstance(reply, ReplyError) and not str(reply).startswith("INDOUBT"):
            equal(len(shape(asked)), len(before), str(reply))


@long
@test
def a_keep_that_has_opened_its_history_does_not_say_that_nothing_was_applied():
    nodes = ready(stay(placed(size=2, factor=1, partitions=2, cluster_retry_timeout=1000)))
    own, other, tag = without(nodes, 1), without(nodes, 0), key_of(0, 2)
    with own.client() as c, own.client() as keeper:
        for i in range(100):
            c("MSET", *(word for j in range(1000) for word in (f"h:{{{tag}}}{i}:{j}", 1)))
        keeper.send("HISTORY", "KEEP", "h:", 60_000)
        wait_for("it is opened", lambda: c("HISTORY", "LIST"))
        other.kill()
        error = str(keeper.read())
        assert "WRONGTYPE the history" in c.error("RPUSH", f"h:{{{tag}}}list", 1)
        assert "INDOUBT" in error, error


@long
@test
def a_split_that_cant_be_made_stops_no_distributed_transaction():
    nodes = stay(placed(3, 1, 3))
    first, third = (next(each for each in nodes if p in copies(each)) for p in (0, 2))
    lead_meta(first)
    a, b, lost = (key_of(p, 3) for p in range(3))
    with first.client() as c, first.client() as asker:
        # The first partition is the primary of these, and can't tell the third one.
        for _ in range(20):
            equal(c("MSET", a, 1, lost, 1), "OK")
        third.kill()
        asker.send("CLUSTER", "SPLIT", 0)
        while not asker.has_reply():
            equal(c("MSET", key_of(1, 6), 1, b, 1), "OK")
        assert "far transactions that wait" in str(asker.read())


@test
def a_merge_beside_a_move_stops_no_distributed_transaction():
    nodes = stay(placed(4, 2, 4, cluster_snapshot_rate="1mb"))
    for p, voters_of in ((0, nodes[:2]), (1, nodes[:2]), (2, nodes[2:])):
        move(nodes, p, voters_of)
    with nodes[0].client() as c, nodes[0].client() as mover, nodes[0].client() as merger:
        c("SET", key_of(1, 4), random.randbytes(3_000_000))
        merger.send("CLUSTER", "MERGE", 0)
        mover.send("CLUSTER", "MOVE", 1, node_id(nodes[1]), node_id(nodes[2]))
        while not merger.has_reply():
            equal(c("MSET", key_of(0, 4), 1, key_of(2, 4), 1), "OK")


if __name__ == "__main__":
    main()
