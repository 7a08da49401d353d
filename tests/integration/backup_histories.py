#!/usr/bin/env python3
"""Backups and logs where a history was given up, or where the time of a change is hard to tell."""

# long tests: faults

import os
import shutil
import time

from backups import ARCHIVE, archived, moment, recovered, restore, run, take
from harness import Server, equal, long, main, ports, temp_dir, test, wait_for
from nodes import cluster, lead_all, leader_of, node, node_id, others, raft, voters
from shapes import ready
from slots import key_of


def state(server):
    with server.client() as c:
        return {k: c("GET", k) for k in sorted(c("KEYS", "*"))}


def write(server, prefix, count):
    with server.client() as c:
        for i in range(count):
            wait_for("a write", lambda: c.ask("SET", f"{prefix}{i}", i) == "OK")


def since_is_refused(server, base):
    code, text = run("--backup", f"127.0.0.1:{server.port}", temp_dir() / "later", "--since", base)
    assert code == 1 and "without --since" in text, text


def put_back(after):
    server = Server(partitions=1, cores=1)
    write(server, "first", 2)
    equal(server.terminate(), 0)
    copy = shutil.copytree(server.directory, temp_dir() / "copy", ignore=shutil.ignore_patterns("ballast"))
    write(server.start(), "given up", 10)
    base = take(server)
    equal(server.terminate(), 0)
    shutil.rmtree(server.directory)
    shutil.copytree(copy, server.directory)
    write(server.start(), "new", after)
    since_is_refused(server, base)


@test
def since_after_a_copy_was_put_back_short():
    put_back(5)


@test
def since_after_a_copy_was_put_back_long():
    put_back(15)


@long
@test
def since_after_a_recovery():
    nodes = cluster(partitions=1, cores=1, log_archive_dir=temp_dir() / "archive", **ARCHIVE)
    leader = leader_of(nodes)
    survivor = others(nodes, leader)[0]
    write(leader, "first", 2)
    survivor.kill()
    write(leader, "lost", 10)
    base = take(leader)
    for each in others(nodes, survivor):
        each.kill()
    recovered(survivor)
    write(survivor, "new", 20)
    since_is_refused(survivor, base)


@long
@test
def a_moment_before_the_recovery_of_a_node_that_was_behind():
    archive = temp_dir() / "archive"
    options = {"cores": 1, "log_archive_dir": archive, **ARCHIVE}
    leader = Server(partitions=1, **options)
    write(leader, "alone", 1)
    bases = [take(leader)]  # from before it founded the cluster
    equal(leader.terminate(), 0)
    leader.options |= {"cluster_port": ports.take(), "cluster_secret": "secret", "founds": True, "bootstrap_wait": 0}
    nodes = [leader.start(), node(leader, **options), node(leader, **options)]
    wait_for("all vote", lambda: all(voters(each, 3) for each in nodes))
    lead_all(leader, 1)
    survivor = nodes[1]
    bases.append(take(leader))
    write(leader, "first", 2)
    survivor.kill()
    write(leader, "acknowledged", 10)
    until, expected = moment(), state(leader)
    archived(*others(nodes, survivor))
    for each in others(nodes, survivor):
        each.kill()
    recovered(survivor)
    archived(survivor)
    for base in bases:
        data, text = restore(base, "--until", until, "--log-archive-dir", archive)
        equal(state(Server(data)), expected, text)
        code, text = run("--restore", base, "--until", "latest", "--log-archive-dir", archive, "--dir", temp_dir() / "data")
        assert code == 1 and "a node was recovered" in text, text
        since_is_refused(survivor, base)


@long
@test
def since_at_a_deposed_leader_that_got_a_snapshot():
    nodes = cluster(partitions=1, cores=1, log_archive_dir=temp_dir() / "archive")
    old = leader_of(nodes)
    rest = others(nodes, old)
    write(old, "first", 2)
    base = take(old)
    clients = [old.client() for _ in range(30)]
    for each in rest:
        each.kill()
    for i, c in enumerate(clients):  # an entry each, and never committed
        c.send("SET", f"never{i}", i)
        time.sleep(0.003)
    time.sleep(0.1)
    old.kill()
    for each in rest:
        each.launch()
    for each in rest:
        each.wait_ready()
    write(leader_of(rest), "acknowledged", 5)
    with leader_of(rest).client() as c:  # more than a leader keeps for those who lag
        for _ in range(5):
            equal(c("SET", "large", "x" * 5_000_000), "OK")
        c("DEL", "large")
        c("DEBUG", "RELOAD")
    old.start()
    wait_for("it has a snapshot", lambda: "partition 0: its state is the snapshot" in old.log_text())
    write(leader_of(nodes), "last", 3)
    since_is_refused(old, base)


@test
def extend_behind_the_moment():
    archive = temp_dir() / "archive"
    server = Server(partitions=1, cores=1, log_archive_dir=archive)
    base = take(server)
    with server.client() as c:
        c("SET", "k", "v", "EX", 10000)
        c("SET", "p", "v")
        until = moment()
        time.sleep(0.1)
        c("EXTEND", "k", 1)
        c("EXTEND", "p", 1)
        c("SET", "x", 1)
    equal(server.terminate(), 0)
    shutil.copytree(server.directory / "wal", archive / "wal")
    equal(state(Server(restore(base, "--until", until, "--log-archive-dir", archive)[0])), {b"k": b"v", b"p": b"v"})


@test
def a_log_that_ends_within_a_transaction_does_not_reach_further():
    archive = temp_dir() / "archive"
    # In a cluster each core proposes its own part, so they may come into two frames.
    server = node(partitions=2, cores=2, wal_segment_bytes="64kb", log_archive_dir=archive, log_writer="thread")
    base = take(server)
    with server.client() as c:
        for i in range(30):
            c("MSET", key_of(0, 2), f"half {i}:" + "x" * 70_000, key_of(1, 2), f"half {i}:" + "x" * 70_000)
        time.sleep(2)
        c("SET", "later", 1)
        until = moment()
    equal(server.terminate(), 0)
    shutil.copytree(server.directory / "wal", archive / "wal")
    segments = sorted(archive.rglob("*.wal"), key=lambda path: path.name)
    for i in range(30):
        halves = [path for path in segments if f"half {i}:".encode() in path.read_bytes()]
        if len(halves) == 2:
            break
    assert len(halves) == 2, "no transaction lies in two segments: try again"
    for path in segments[segments.index(halves[1]) :]:  # not archived yet
        path.unlink()
    code, text = run("--restore", base, "--until", until, "--log-archive-dir", archive, "--dir", temp_dir() / "d")
    equal(code, 1, f"until {until}: {text}")


@test
def a_moment_in_the_archive_of_a_follower_whose_leader_has_none():
    archive = temp_dir() / "archive"
    leader = node(partitions=1)
    follower = node(leader, log_archive_dir=archive, **ARCHIVE)
    wait_for("both vote", lambda: voters(leader, 2))
    lead_all(ready([leader, follower])[0], 1)
    with leader.client() as c:
        c("HISTORY", "KEEP", "{app}:", 3_600_000)
        base = take(follower)
        c("SET", "{app}:k", "v")
        until = moment()
        c("DEL", "{app}:k")
    archived(follower)
    with Server(restore(base, "--until", until, "--log-archive-dir", archive)[0]).client() as c:
        equal(c("GET", "{app}:k"), b"v")


@test
def a_moment_within_what_changed_since_without_an_archive():
    server = Server(partitions=1)
    with server.client() as c:
        c("HISTORY", "KEEP", "{app}:", 3_600_000)
        base = take(server)
        c("SET", "{app}:k", "v")
        until = moment()
        c("DEL", "{app}:k")
    since = temp_dir() / "since"
    equal(run("--backup", f"127.0.0.1:{server.port}", since, "--since", base)[0], 0)
    with Server(restore(since, "--until", until)[0]).client() as c:
        equal(c("GET", "{app}:k"), b"v")


@long
@test
def a_learner_that_waits_for_its_snapshot_does_not_vouch_for_the_log():
    archive, lost = temp_dir(), temp_dir()
    first = node(partitions=1, log_archive_dir=lost, cluster_snapshot_rate="1mb", **ARCHIVE)
    with first.client() as c:
        for i in range(30):
            c("SET", i, os.urandom(500_000))
        c("SET", "k", "old")
        c("DEBUG", "RELOAD")
        second = node(first, log_archive_dir=archive, **ARCHIVE)
        wait_for("it learns", lambda: raft(first)["learners"] == "1")
        base = take(first)
        time.sleep(1)  # times are compared to the second
        c("SET", "k", "new")
        until, since = moment(), time.time()
    wait_for("later marks of time", lambda: any(path.stat().st_mtime > since + 3 for path in archive.rglob("*.wal")))
    second.kill()
    directory = temp_dir() / "data"
    code, text = run("--restore", base, "--until", until, "--log-archive-dir", archive, "--dir", directory)
    assert code == 1 and "may be missing" in text, text


@long
@test
def nor_does_a_voter_that_lags_in_one_partition():
    archive = temp_dir()
    nodes = ready(cluster(partitions=1, cores=1, log_archive_dir=archive, cluster_snapshot_rate="1mb", **ARCHIVE))
    leader = leader_of(nodes)
    late = others(nodes, leader)[0]
    own = archive / node_id(late)
    with leader.client() as c:
        c("SET", "k", "old")
        base = take(leader)
        late.terminate()
        for i in range(40):
            c("SET", i, os.urandom(500_000))
        c("DEBUG", "RELOAD")
        time.sleep(1)  # times are compared to the second
        c("SET", "k", "new")
    until, since = moment(), time.time()
    late.start()
    wait_for("later marks of time", lambda: any(path.stat().st_mtime > since + 3 for path in own.glob("*.wal")))
    late.kill()
    alone = shutil.copytree(own, temp_dir() / own.name).parent
    with Server(restore(base, "--until", until, "--log-archive-dir", archive)[0]).client() as c:
        equal(c("GET", "k"), b"new")
    code, text = run("--restore", base, "--until", until, "--log-archive-dir", alone, "--dir", temp_dir() / "data")
    assert code == 2 and "may be missing" in text, (code, until, text)


@long
@test
def a_backup_of_a_node_that_was_recovered_with_a_history_in_one_partition():
    nodes = ready(cluster(partitions=2, cores=2, flush_interval_ms=100, cluster_snapshot_rate="1mb", rebalance="no"))
    leader = leader_of(nodes)
    lead_all(leader, 2)
    late = others(nodes, leader)[0]
    keys = [f"h:{{{key_of(i, 2)}}}" for i in range(2)]
    with leader.client() as c:
        for key in keys:
            c.pipeline([("SET", key, "old"), ("WAIT", 2, 0)])
        late.terminate()
        for i in range(40):
            c("SET", f"{{{key_of(1, 2)}}}{i}", os.urandom(500_000))
            c("SET", key_of(0, 2), os.urandom(500_000))
        c("DEL", key_of(0, 2))
        c("HISTORY", "KEEP", "h:", 3_600_000)
        c("DEBUG", "RELOAD")
    late.start()
    wait_for("it has one snapshot", lambda: raft(late)["applied"] == raft(leader)["applied"])
    for each in nodes:
        each.kill()
    recovered(late)
    base = take(late)
    with Server(restore(base)[0]).client() as c:
        equal((c("MGET", *keys), c("HISTORY", "LIST")), ([b"old"] * 2, []))


main()
