#!/usr/bin/env python3
"""Survivors become a new cluster where they are, and a backup goes into several nodes."""

# long tests: faults
# also under: asan

import random
import re
import shutil
from concurrent.futures import ThreadPoolExecutor

from backups import ARCHIVE, archived, moment, take
from encrypted import certificates, flags
from harness import Server, equal, long, main, ports, refused_start, temp_dir, test, wait_for
from meetings import address, are_equal, attend, kill, meet, recover_in_place, start_all
from nodes import cluster, lead_all, members, node, raft
from placed import copies, move, placed, places, rests, stay
from shapes import ready, settled, shape
from slots import key_of
from small_disk import SHIM

A, B = key_of(0, 2), key_of(1, 2)
VALUES = {f"k{i}": random.Random(i).randbytes(2000) for i in range(600)}


def fill(server: Server, copies=1) -> None:
    with server.client() as c:
        equal(c.pipeline([*(("SET", *pair) for pair in VALUES.items()), ("WAIT", copies - 1, 0)])[-2:], ["OK", copies - 1])


def has_all(nodes: list[Server]) -> None:
    for each in nodes:
        with each.client() as c:
            equal(c.pipeline([("GET", key) for key in VALUES]), list(VALUES.values()))


def move_wholly(nodes: list[Server], partition: int, voters: list[Server]) -> None:
    """Also waits for the other nodes to delete their copies, which they do some time after they have left the group."""
    deleted = f"partition {partition}: lives on other nodes now"
    before = {each: each.log_text().count(deleted) for each in nodes if each not in voters and partition in copies(each)}
    move(nodes, partition, voters)
    wait_for("no other has a copy", lambda: all(each.log_text().count(deleted) > count for each, count in before.items()))


def five(**options) -> list[Server]:
    """The first three have partition 0, and the last three partition 1."""
    nodes = ready(stay(placed(size=5, factor=3, partitions=2, even=False, **options)))
    move_wholly(nodes, 0, nodes[:3])
    move_wholly(nodes, 1, nodes[2:])
    return nodes


def hours_between(token: int, later: int) -> int:
    return round(((later - token) >> 12) / 3_600_000)


def files(server: Server) -> dict:
    return {path: path.stat().st_mtime_ns for path in server.directory.rglob("*")}


@test
def only_groups_without_a_majority_begin_anew():
    nodes = five()
    survivors, lost = nodes[:3], nodes[3:]
    with nodes[0].client() as c:
        for key in (A, B):
            c("HISTORY", "KEEP", f"{{{key}}}h:", 3_600_000)
            c.pipeline([("SEQNEXT", f"{{{key}}}n"), ("SET", f"{{{key}}}h:k", 1), ("ONCE", "id", "INCR", key)])
        revisions = [c("REVISION", f"{{{key}}}h:") for key in (A, B)]
        c("SESSION", "OPEN", f"{{{A}}}s", 60_000)
        token = c("LOCK", f"{{{B}}}lock", "me", "SESSION", f"{{{A}}}s")
    fill(nodes[0], 3)
    kill(nodes)

    before = [files(each) for each in survivors]
    for code, text in meet(survivors, "--recover", "--survivors"):
        assert code == 1 and "partition 0: nothing" in text and "partition 1: writes after index" in text, text
        assert "nothing was changed" in text and all(address(each) in text for each in lost), text
    equal([files(each) for each in survivors], before)

    recover_in_place(survivors)
    has_all(survivors)
    with survivors[1].client() as c:
        equal([c("SEQNEXT", f"{{{key}}}n") for key in (A, B)], [2, 1_000_002])
        equal([c("ONCE", "id", "INCR", key) for key in (A, B)], [1, 1])
        equal(c("REVISION", f"{{{A}}}h:"), revisions[0])
        assert c("REVISION", f"{{{B}}}h:") > revisions[1] + 10**9
        equal(c("LOCK", f"{{{B}}}lock", "you", 1000), None)
        assert all(c("LOCK", f"{{{key}}}new", "you", 1000) > token + (23 * 3_600_000 << 12) for key in (A, B))
    wait_for("all have three copies", lambda: all(len(row["voters"]) == 3 for row in places(survivors[0])))
    are_equal(survivors[0])

    # They are a majority of partition 1.
    for each in lost:
        each.launch()
    for each in lost:
        wait_for("it learns of that", lambda each=each: "sends its clients away" in each.log_text())
        each.wait_ready()
        with each.client() as c:
            assert "removed" in c.error("SET", B, "of the old cluster")
    kill(nodes)
    assert all(code == 1 and "nothing to recover" in text for code, text in meet(survivors, "--recover", "--yes", "--survivors"))


@test
def copies_stay_where_they_are_and_one_that_is_behind_is_replaced():
    nodes = ready(cluster(size=3, partitions=2, cores=1, flush_interval_ms=50, tls_cluster="yes", **flags(certificates(), "node")))
    nodes += [node(nodes[0], **{name: value for name, value in nodes[0].options.items() if name.startswith("tls")})]
    wait_for("it is a member", lambda: members(nodes[0], 4))
    late, *fresh = survivors = nodes[:3]
    late.kill()
    lead_all(fresh[0], 2)
    fill(fresh[0], 3)
    with fresh[0].client() as c:
        c("ACL", "SETUSER", "bob", "on", ">secret", "~*", "+@all")
    for each in nodes[1:]:
        each.terminate()
    logs = [len(each.log_text()) for each in fresh]
    fresh[1].options["cluster_port"] = ports.take()
    report = recover_in_place(survivors)
    assert re.search(rf"{late.directory} +0.0 +-\n", report) and report.count(" 0 1\n") == 2, report
    with late.client(user="bob", password="secret") as c:
        equal(c("GET", "k1"), VALUES["k1"])
    wait_for("it has its copies", lambda: all(len(row["voters"]) == 3 for row in places(late)))
    are_equal(late)
    assert "is the snapshot" in late.log_text() and not any("is the snapshot" in each.log_text()[at:] for each, at in zip(fresh, logs))
    kill(survivors)
    start_all(survivors[:2])
    has_all(survivors[:2])


@test
def a_lost_node_that_no_survivor_knows_serves_nobody():
    nodes = ready(cluster(partitions=1, cores=1))
    nodes[2].kill()
    lost = [*nodes[:2], node(nodes[0], cores=1)]
    wait_for("it is a member", lambda: members(lost[2], 4))
    kill(lost)
    assert address(lost[2]) not in recover_in_place(nodes[2:])
    for each in lost:
        each.launch()
    lost[2].wait_ready()
    with lost[2].client() as c:
        assert "removed" in c.error("SET", A, "of the old cluster")
    kill(lost)  # the others may still be starting


def tear(count: int) -> tuple[list[Server], str]:
    """The survivor of partition 1 misses so many transactions, whose leader of partition 0 changes halfway."""
    nodes = five()
    with nodes[0].client() as c:
        c.pipeline([("MSET", f"{{{A}}}whole", 1, f"{{{B}}}whole", 1), ("SET", B, 1), ("WAIT", 2, 0)])
        nodes[2].terminate()
        for i in range(count):
            if i % 50 == 1:
                lead_all(nodes[i // 50], 1)
            c("MSET", f"{{{A}}}{i}", 1, f"{{{B}}}{i}", 1)
        c("SET", A, "later")
    kill([*nodes[:2], *nodes[3:]])
    return nodes, recover_in_place(nodes[:3])


@test
def the_report_names_the_transactions_that_are_kept_in_part():
    nodes, report = tear(3)
    equal(re.findall(r'it changed "\{.*\}(\w+)"\n', report), ["0", "1", "2"], report)
    assert "earlier ones" not in report, report
    with nodes[2].client() as c:
        equal(c("MGET", A, f"{{{A}}}2", f"{{{B}}}2", f"{{{B}}}whole"), [b"later", b"1", None, b"1"])


@test
def or_the_last_of_them():
    _, report = tear(100)
    equal(sorted(map(int, re.findall(r'it changed "\{.*\}(\w+)"\n', report))), list(range(36, 100)), report)
    assert "there may be earlier ones" in report, report


@test
def a_partition_without_a_copy_comes_from_a_backup_or_is_empty():
    nodes = five()
    with nodes[0].client() as c:
        c.pipeline([("MSET", A, "old", B, "old"), ("SEQNEXT", f"{{{B}}}n")])
        backup = take(nodes[0])
        token = c("LOCK", "lock", "me", 1000)
        c("HISTORY", "KEEP", f"{{{A}}}h:", 3_600_000)
        c.pipeline([("SET", A, "new"), ("SET", B, "new"), ("SET", f"{{{A}}}h:k", 1)])
        revision = c("REVISION", f"{{{A}}}h:")
    kill(nodes)
    survivors = nodes[:2]
    for code, text in meet(survivors, "--recover", "--yes", "--survivors"):
        assert code == 1 and "none of these nodes has partition 1" in text and "--missing-from" in text, text
    assert "another cluster" in meet(survivors, "--recover", "--missing-from", take(Server()), "--survivors")[1][1]
    saved = save(survivors)
    for source, value, line in ((backup, b"old", "writes after the backup"), ("empty", None, "all keys")):
        put_back(survivors, saved)
        assert f"partition 1: {line}" in recover_in_place(survivors, "--missing-from", source)
        with survivors[1].client() as c:
            equal((c("MGET", A, B), c("REVISION", f"{{{A}}}h:")), ([b"new", value], revision))
            equal(c("SEQNEXT", f"{{{B}}}n"), 1_000_002 if source == backup else 1)
            equal(hours_between(token, c("LOCK", "later", "me", 1000)), 24)
            wait_for("they merge", lambda: c.ask("CLUSTER", "MERGE", 0) == "OK")
        kill(survivors)


@long
@test(180)
def lost_nodes_may_have_voted_in_no_group_of_the_survivors():
    nodes = ready(stay(placed(size=8, factor=1, partitions=2, even=False)))
    *voters, lost = nodes
    wait_for("the last one has no vote in meta", lambda: raft(lost, "meta")["learners"] == "1")
    move(nodes, 0, voters[:1])
    move_wholly(nodes, 1, [lost])
    kill(nodes)
    assert "partition 1: all keys" in recover_in_place(voters, "--missing-from", "empty")


def save(nodes: list[Server]) -> list:
    return [shutil.copytree(each.directory, temp_dir() / "saved", ignore=shutil.ignore_patterns("ballast")) for each in nodes]


def put_back(nodes: list[Server], saved: list) -> None:
    for each, copy in zip(nodes, saved):
        shutil.rmtree(each.directory)
        shutil.copytree(copy, each.directory)


@test
def a_survivor_has_missed_a_split():
    nodes = five()
    fill(nodes[0], 3)
    nodes[2].kill()
    with nodes[0].client() as c:
        for partition in (0, 1):
            wait_for("it is split", lambda partition=partition: isinstance(c.ask("CLUSTER", "SPLIT", partition), int))
        c("SET", A, "after the split")
    kill([*nodes[:2], *nodes[3:]])
    report = recover_in_place(nodes[2::-1])
    assert "partition 1 has its keys from before a split" in report and "partition 0: nothing" in report, report
    has_all(nodes[:3])
    with nodes[2].client() as c:
        equal((len(shape(nodes[2])), c("GET", A)), (3, b"after the split"))
        wait_for("it splits again", lambda: isinstance(c.ask("CLUSTER", "SPLIT", 1), int))
    settled(*nodes[:3])
    has_all(nodes[:3])


@long
@test(600)
def either_node_may_fail_at_any_step():
    nodes = ready(cluster(size=4, partitions=1, cores=1))
    with nodes[0].client() as c:
        c.pipeline([("SEQNEXT", "n"), ("WAIT", 3, 0)])
    kill(nodes)
    survivors = nodes[:2]
    saved = save(survivors)
    for failing in survivors:
        for step in range(1, 200):
            put_back(survivors, saved)
            fault = {failing: {"LD_PRELOAD": str(SHIM), "SHIM_FAIL": f"rename:{step}"}}
            results = meet(survivors, "--recover", "--yes", "--survivors", environments=fault)
            if results[0][0] == 0:
                break
            assert all(code == 1 and "same command again" in text for code, text in results), results
            assert "interrupted" in refused_start(failing.command()[1:])
            recover_in_place(survivors)
            with failing.client() as c:
                equal(c("SEQNEXT", "n"), 1_000_002, f"{step=}")
            kill(survivors)
        assert 10 < step < 199, step


@test
def mistakes_name_cause_and_remedy():
    nodes = first, second, _ = cluster(partitions=1, cores=1)
    both = (address(first), address(second))
    assert "stop it" in attend(first, "--recover", "--survivors", *both)[1]
    kill(nodes)
    for words, cause in {
        (): "has to name this node too",
        (both[1],): f"as {both[0]}",
        (*both, both[0]): "twice",
        ("127.0.0.1",): "with cluster ports",
        (*both, "--with", second.directory): "no --with",
        (*both, "--missing-from"): "or the word empty",
    }.items():
        code, text = attend(first, "--recover", "--survivors", *words)
        assert code == 1 and cause in text, text
    with ThreadPoolExecutor() as pool:
        chair = pool.submit(attend, first, "--recover", "--yes", "--survivors", *both)
        assert "give all nodes the same" in attend(second, "--recover", "--survivors", *both)[1]
        equal(attend(second, "--recover", "--yes", f"--survivors={','.join(both)}")[0], 0)
        equal(chair.result()[0], 0)


def new_nodes(count: int, **options) -> list[Server]:
    return [Server(start=False, cluster_port=ports.take(), cluster_secret="secret", cores=1, **options) for _ in range(count)]


@test
def a_backup_goes_into_nodes_that_are_too_small_for_all_of_it():
    source = Server(partitions=10)
    fill(source)
    with source.client() as c:
        c.pipeline([("SET", f"large{i}", bytes(20_000)) for i in range(2000)])
        c("ACL", "SETUSER", "bob", "on", ">secret", "~*", "+@all")
        c("HISTORY", "KEEP", "h:", 3_600_000)
        c("FT.CREATE", "index", "PREFIX", 1, "doc:", "SCHEMA", "n", "NUMERIC")
        c.pipeline([("SEQNEXT", "n"), ("ONCE", "id", "INCR", "count"), *(("HSET", f"doc:{i}", "n", i) for i in range(30))])
        token = c("LOCK", "lock", "me", 60_000)
    nodes = new_nodes(5, replication_factor=2, maxmemory="30mb")
    results = meet(nodes, "--restore", take(source), "--nodes")
    counts = [int(text.split()[0]) for code, text in results if code == 0]
    assert sum(counts) == 2633 and max(counts) < 800, results
    start_all(nodes)
    wait_for("each has its share", lambda: all(len(row["voters"]) == 2 and not row["learners"] for row in places(nodes[0])))
    has_all(nodes)
    with nodes[3].client() as c:
        assert b"bob" in c("ACL", "USERS")
        equal(c.pipeline([("SEQNEXT", "n"), ("ONCE", "id", "INCR", "count"), ("LOCK", "lock", "you", 1000)]), [1_000_002, 1, None])
        equal(set(c.pipeline([("SET", f"h:{i}", i) for i in range(50)])), {"OK"})
        equal(c("FT.SEARCH", "index", "@n:[10 +inf]", "LIMIT", 0, 0), [20])
        equal(hours_between(token, c("LOCK", "other", "you", 1000)), 24)
    are_equal(nodes[0])
    assert all(each.client().info("raft")["partitions_placed"] == "1" for each in nodes)


@test
def so_does_a_later_moment_with_other_partitions():
    archive = temp_dir()
    source = Server(partitions=1, log_archive_dir=archive, **ARCHIVE)
    backup = take(source)
    fill(source)
    until = moment()
    archived(source, write=("FLUSHALL",))
    nodes = new_nodes(3, partitions=2, replication_factor=2)
    results = meet(nodes, "--restore", backup, "--until", until, "--log-archive-dir", archive, "--nodes")
    equal([code for code, _ in results], [0] * 3, str(results))
    start_all(nodes)
    wait_for("the copies are made", lambda: rests(nodes, 2))
    has_all(nodes)
    equal(raft(nodes[0], "meta")["voters"], "3")


@test
def nodes_with_different_backups_make_no_cluster():
    source = Server(partitions=2)
    nodes = first, second = new_nodes(2)
    words = ("--nodes", *map(address, nodes))
    backup = take(source)
    fill(source)
    with ThreadPoolExecutor() as pool:
        chair = pool.submit(attend, first, "--restore", backup, *words)
        assert "give all nodes the same" in attend(second, "--restore", take(source), *words)[1]
        assert "interrupted" in refused_start(second.command()[1:])
        shutil.rmtree(second.directory)
        equal((attend(second, "--restore", backup, *words)[0], chair.result()[0]), (0, 0))


main()
