#!/usr/bin/env python3
"""A majority that is lost for good: what is left becomes a new cluster, and no number comes twice."""

# long tests: faults

import os
import shutil
import subprocess
from pathlib import Path

from backups import ARCHIVE, archived, recovered, take
import server_faults
from harness import BINARY, Server, clean_environment, equal, long, main, ports, refused_start, skip_part, temp_dir, test, wait_for
from nodes import cluster, leader_of, members, node, node_id, others, paused, raft, voters
from placed import placed, stay, without
from shapes import ready
from slots import key_of
from small_disk import SHIM

LEAP = 1_000_000  # --sequence-leap unless it is given


def run(*arguments) -> subprocess.CompletedProcess:
    done = subprocess.run(
        [BINARY, *map(str, arguments)], capture_output=True, text=True, timeout=120, env=clean_environment(), check=False
    )
    server_faults.check(done.returncode, done.stdout + done.stderr)
    return done


def output(*arguments) -> str:
    """Of a tool that has to succeed."""
    done = run(*arguments)
    equal((done.returncode, done.stderr), (0, ""), f"{arguments}")
    return done.stdout


def contents(directory: Path) -> dict[str, tuple[int, bytes]]:
    """Every file with the time of its last change."""
    files = (path for path in sorted(directory.rglob("*")) if path.is_file())
    return {str(path.relative_to(directory)): (path.stat().st_mtime_ns, path.read_bytes()) for path in files}


def alone(server: Server) -> Server:
    """Starts it as a service would: what founded or joined the old cluster is no longer in its file."""
    server.options.pop("join", None)
    server.start()
    wait_for("it leads itself", lambda: voters(server, 1) and raft(server)["role"] == "leader")
    return server


def lose(servers: list[Server]) -> None:
    for each in servers:
        each.kill()
        shutil.rmtree(each.directory)


@test
def the_last_of_three_becomes_a_new_cluster():
    nodes = cluster()
    survivor = others(nodes, leader_of(nodes))[0]
    lost = others(nodes, survivor)
    with lost[0].client() as c:
        for i in range(300):
            equal(c("SET", f"k{i}", f"v{i}"), "OK")
        equal(c("SELECT", 3), "OK")
        equal(c("RPUSH", "queue", *range(20)), 20)
        equal(c("SEQNEXT", "deep"), 1)
        equal(c("SELECT", 0), "OK")
        equal(c("SEQNEXT", "invoice", "COUNT", 20), [1, 20])
        equal(c("SEQCREATE", "odd", "START", 5, "INCREMENT", 2), "OK")
        equal(c("SEQCREATE", "short", "MAX", 100), "OK")
        token = c("LOCK", "jobs", "me", 60_000)
        freed = c("LOCK", "free", "me", 60_000)
        equal(c("UNLOCK", "free", "me"), 1)
        equal(c("ACL", "SETUSER", "bob", "on", ">secret", "~*", "+@all"), "OK")
        equal(c("CONFIG", "SET", "hash-max-listpack-entries", "77"), "OK")
        revision = c("GETREV", "k7")[1]
    commit = int(raft(lost[0])["commit"])
    wait_for("the survivor has all of it", lambda: int(raft(survivor)["applied"]) >= commit)
    with survivor.client() as c:
        old_id = c.info("raft")["cluster_id"]
    names = {each: node_id(each) for each in nodes}
    # One of the lost nodes comes back later, from a copy.
    lost[1].kill()
    copy = temp_dir() / "copy"
    shutil.copytree(lost[1].directory, copy, ignore=shutil.ignore_patterns("lock"))
    lose([lost[0]])
    shutil.rmtree(lost[1].directory)
    survivor.kill()

    before = contents(survivor.directory)
    shown = output("--inspect", survivor.directory)
    assert names[survivor] in shown and old_id in shown and "\nmeta " in shown, shown
    both = output("--inspect", f"{copy}/", survivor.directory)
    assert "newest" in both.splitlines()[-1], both
    refused = run("--recover", survivor.directory)
    equal(refused.returncode, 1)
    assert "--yes" in refused.stderr and "is lost" in refused.stdout, refused
    assert f'"invoice" in database 0: next number 21 -> {21 + LEAP}' in refused.stdout, refused.stdout
    assert "EXHAUSTED, its MAX is 100" in refused.stdout, refused.stdout
    equal(contents(survivor.directory), before, "a look changes nothing")

    done = output("--recover", survivor.directory, "--yes")
    assert names[lost[0]] in done and names[lost[1]] in done, done
    alone(survivor)
    with survivor.client() as c:
        assert c.info("raft")["cluster_id"] != old_id
        equal([c("GET", f"k{i}") for i in range(300)], [f"v{i}".encode() for i in range(300)])
        equal(c("GETREV", "k7")[1], revision)
        assert c("CASREV", "k7", revision, "new")[1] > revision
        equal(c("SEQNEXT", "invoice"), 21 + LEAP)
        equal(c("SEQNEXT", "odd"), 5 + 2 * LEAP)
        equal(c.error("SEQNEXT", "short"), "ERR sequence is exhausted")
        equal(c("LOCK", "jobs", "you", 1000), None)
        equal(c("LOCK", "jobs", "me", 60_000), token)
        later = c("LOCK", "free", "you", 60_000)
        assert later > max(token, freed) + (23 * 3_600_000 << 12), "a clock may have been ahead"
        equal(c("CONFIG", "GET", "hash-max-listpack-entries")[1], b"77")
        equal(c("SELECT", 3), "OK")
        equal(c("LRANGE", "queue", 0, -1), [str(i).encode() for i in range(20)])
        equal(c("SEQNEXT", "deep"), 2 + LEAP)
    with survivor.client(user="bob", password="secret") as c:
        equal(c("GET", "k1"), b"v1")
    assert "nothing to recover" in after_stop(survivor), "a majority of one"

    second, third = node(survivor), node(survivor)
    for each in (survivor, second, third):
        wait_for("three voters", lambda each=each: voters(each, 3))
        wait_for("three members", lambda each=each: members(each, 3))
    with third.client() as c:
        equal(c("GET", "k8"), b"v8")
        equal(c("SEQNEXT", "invoice"), 22 + LEAP)
        assert c("LOCK", "another", "you", 60_000) > later
    survivor.kill()
    with second.client() as c:
        wait_for("the new cluster survives a node", lambda: c.ask("SET", "k", "v") == "OK")
    survivor.start()

    seed = f"127.0.0.1:{survivor.options['cluster_port']}"
    old = Server(copy, start=False, cluster_port=ports.take(), cluster_secret="secret", join=seed)
    old.launch()
    wait_for("it is told why", lambda: f"node {names[lost[1]]} to {old_id}" in old.log_text())
    assert "only with an empty data directory" in old.log_text()
    wait_for("it withdraws", lambda: "this node was removed from the cluster" in old.log_text())
    # Whether it opens its ports depends on what its store had at the kill: left_behind.py has both cases.
    old.kill()
    with third.client() as c:
        assert names[lost[1]] not in c("CLUSTER", "NODES").decode()
        equal(c("GET", "k"), b"v")


def after_stop(server: Server) -> str:
    """What --recover says of a node that needs none; it runs again afterwards."""
    equal(server.terminate(), 0)
    line = refused_start(["--recover", str(server.directory), "--yes"])
    alone(server)
    return line


@test
def the_second_of_two_is_lost_on_the_way_to_three():
    for survives in (0, 1):
        nodes = cluster(size=2, partitions=3)
        survivor, gone = nodes[survives], nodes[1 - survives]
        with gone.client() as c:
            for i in range(50):
                equal(c("SET", f"k{i}", i), "OK")
        wait_for("both have it", lambda: [raft(survivor, f"partition_{p}")["last"] for p in range(3)]
                 == [raft(gone, f"partition_{p}")["last"] for p in range(3)])  # fmt: skip
        lose([gone])
        equal(survivor.terminate(), 0)
        output("--recover", survivor.directory, "--yes", "--sequence-leap", 5)
        survivor.options.pop("partitions", None)
        alone(survivor)
        third = node(survivor)
        wait_for("two voters", lambda: voters(third, 2))
        with third.client() as c:
            equal([c("GET", f"k{i}") for i in range(50)], [str(i).encode() for i in range(50)])


@test
def a_founder_that_has_lost_the_others_serves_again():
    """Before they had its data, for which it waits else."""
    first = Server()
    with first.client() as c:
        c("SET", "k", "v")
    equal(first.terminate(), 0)
    own = [{"cluster_port": ports.take(), "cluster_secret": "secret"} for _ in range(3)]
    together = {"cluster_nodes": " ".join(f"127.0.0.1:{each['cluster_port']}" for each in own)}
    first.options |= own[0] | together
    newcomers = [Server(start=False, **options, **together) for options in own[1:]]
    for each in (first, *newcomers):
        each.launch()
    wait_for("it founds a cluster", lambda: "clients have to wait" in first.log_text())
    lose(newcomers)
    first.kill()
    output("--recover", first.directory, "--yes")
    first.options.pop("cluster_nodes")
    alone(first)
    with first.client() as c:
        equal(c("GET", "k"), b"v")


@test
def recovered_files_keep_their_owner():
    nodes = cluster(size=2)
    with nodes[0].client() as c:
        equal(c("SET", "k", "v"), "OK")
        equal(c("SEQNEXT", "n"), 1)
    equal(nodes[0].terminate(), 0)
    lose([nodes[1]])
    owner = os.stat(nodes[0].directory).st_uid
    if os.geteuid() == 0:  # it runs as a service, and root recovers it
        owner = 1234
        for path in [nodes[0].directory, *nodes[0].directory.rglob("*")]:
            os.chown(path, owner, owner)
    else:
        skip_part("files of another user", "only root can give files away")
    output("--recover", nodes[0].directory, "--yes")
    equal({path.stat().st_uid for path in nodes[0].directory.rglob("*")}, {owner})
    alone(nodes[0])
    with nodes[0].client() as c:
        equal(c("GET", "k"), b"v")
        equal(c("SEQNEXT", "n"), 2 + LEAP)


@test
def a_single_node_has_nothing_to_recover():
    server = Server()
    with server.client() as c:
        equal(c("SET", "k", "v"), "OK")
    equal(server.terminate(), 0)
    assert "in no cluster" in output("--inspect", server.directory)
    assert "nothing to recover" in refused_start(["--recover", str(server.directory), "--yes"])
    server.start()
    with server.client() as c:
        equal(c("GET", "k"), b"v")


@test
def errors_name_cause_and_remedy():
    empty = temp_dir()
    for arguments, words in {
        ("--inspect",): "needs the data directory",
        ("--recover", "--yes"): "needs the data directory",
        ("--inspect", "/nowhere/at/all"): "there is no directory",
        ("--recover", str(empty)): "not a data directory",
        ("--recover", str(empty), str(empty)): "one directory",
        ("--recover", str(empty), "--port", "1"): "--port doesn't go with --recover",
        ("--inspect", str(empty), "--yes"): "--yes doesn't go with --inspect",
        ("--recover", str(empty), "--sequence-leap", "-1"): "'-1' is no such number",
        ("--recover", str(empty), "--sequence-leap"): "--sequence-leap",
    }.items():
        line = refused_start(list(arguments))
        assert words in line, f"{arguments}: {line}"
    equal(os.listdir(empty), [])
    server = Server()
    assert "another process uses" in refused_start(["--inspect", str(server.directory)])
    assert "another process uses" in refused_start(["--recover", str(server.directory), "--yes"])
    equal(server.terminate(), 0)
    identity = server.directory / "identity"
    good = identity.read_bytes()
    identity.write_bytes(good[:8] + b"\x63\0\0\0" + good[12:])
    assert "newer Holdfast" in refused_start(["--inspect", str(server.directory)])
    identity.write_bytes(good)


@long
@test(600)
def a_recovery_with_another_node_may_be_interrupted_at_any_sync():
    for lagging in (0, 1):
        nodes = ready(stay(placed(size=2, factor=1, partitions=2, flush_interval_ms=60_000)))
        survivor, donor = without(nodes, 1 - lagging), without(nodes, lagging)
        a, b, behind = key_of(0, 2), key_of(1, 2), temp_dir() / "behind"
        with donor.client() as c:
            c.pipeline([("SET", a, "old"), ("SET", b, "old")])
            with paused(survivor):  # as a follower that gets no more
                shutil.copytree(survivor.directory, behind, ignore=shutil.ignore_patterns("lock"))
            c("MSET", a, "new", b, "new")
        donor.kill()
        words = [BINARY, "--recover", survivor.directory, "--yes", "--with", donor.directory]
        for sync in range(1, 200):
            survivor.kill()
            shutil.rmtree(survivor.directory)
            shutil.copytree(behind, survivor.directory)
            fault = {"LD_PRELOAD": str(SHIM), "SHIM_DIR": str(survivor.directory), "SHIM_FAIL": f"sync:{sync}"}
            done = subprocess.run(words, env=clean_environment() | fault, capture_output=True, timeout=60, check=False)
            server_faults.check(done.returncode, done.stdout + done.stderr)
            if done.returncode == 0:
                break
            recovered(survivor, "--with", donor.directory)
            with survivor.client() as c:
                equal(c("MGET", a, b), [b"old", b"old"], f"{lagging=}, {sync=}")
        assert 10 < sync < 199, sync


@long
@test
def a_database_that_only_one_partition_has_in_memory_is_on_disk():
    nodes = ready(stay(placed(size=2, factor=1, partitions=2)))
    survivor, donor = without(nodes, 1), without(nodes, 0)
    keys, behind = [key_of(0, 2), key_of(1, 2)], temp_dir() / "behind"
    with survivor.client() as c:
        c("FLUSHDB", "MEMORY")
        donor.terminate()
        shutil.copytree(donor.directory, behind)
        donor.start()
        wait_for("it is on disk", lambda: c.ask("FLUSHDB", "DISK") == "OK")
    survivor.terminate()
    donor.kill()
    recovered(survivor, "--with", behind)
    with survivor.client() as c:
        c.pipeline([("SET", key, "v") for key in keys])
    with survivor.restart().client() as c:
        equal(c("MGET", *keys), [b"v", b"v"])


@long
@test
def an_interrupted_recovery_ends_the_archive_of_the_old_cluster():
    archive = temp_dir() / "archive"
    survivor, lost = cluster(size=2, partitions=1, log_archive_dir=archive, **ARCHIVE)
    backup = take(survivor)
    with survivor.client() as c:
        c("SET", "k", "old")
    archived(survivor)
    survivor.kill()
    lost.kill()
    identity = survivor.directory / "identity"
    cluster_id = identity.read_bytes()[24:32]
    for rename in range(1, 200):
        fault = {"LD_PRELOAD": str(SHIM), "SHIM_FAIL": f"rename:{rename}"}
        words = [BINARY, "--recover", survivor.directory, "--yes"]
        done = subprocess.run(words, env=clean_environment() | fault, capture_output=True, timeout=60, check=False)
        server_faults.check(done.returncode, done.stdout + done.stderr)
        if identity.read_bytes()[24:32] != cluster_id:
            break
    recovered(survivor)
    with survivor.client() as c:
        c("SET", "k", "new")
    archived(survivor)
    done = run("--restore", backup, "--dir", temp_dir() / "data", "--until", "latest", "--log-archive-dir", archive)
    assert done.returncode == 1 and "a node was recovered" in done.stderr, done


main()
