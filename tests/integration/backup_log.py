#!/usr/bin/env python3
"""Backups that are brought to a later moment by the log."""

# long tests: faults
# also under: asan

import os
import shutil
import signal
import subprocess
import threading
import time
from pathlib import Path

from backups import ARCHIVE, archived, moment, recovered, restore, run, take
from harness import Server, equal, long, main, scaled, temp_dir, test, wait_for
from nodes import cluster, hand_over, leader_of, node, node_id, others, raft, voters
from redis_servers import content, fill
from resp import Client
from slots import key_of
from small_disk import SHIM


@long
@test
def to_any_moment():
    """Whatever happened since, an accident too."""
    archive = temp_dir() / "archive"
    for partitions in (1, 3):
        server = Server(partitions=partitions, log_archive_dir=archive, **ARCHIVE)
        moments = []
        with server.client() as c:
            fill(c)
            backup = take(server)
            for i in range(40):
                c("INCR", "counter")
                c("RPUSH", f"list:{i % 3}", i)
                c("HSET", "hash:3", f"new {i}", i)
                if i == 20:
                    c("SELECT", 3)
                    c("FLUSHDB")
                    c("SELECT", 0)
                if i % 8 == 7:
                    moments.append((moment(), content(c)))
                if i == 25:
                    server.kill()
                    server.start()
                    c = server.client()
            c("FLUSHALL")
            moments.append((moment(), content(c)))
            c("SET", "k", "after the accident")
            archived(server)
        for number, (until, expected) in enumerate(moments):
            target = ["--partitions", 2] if number % 2 else []
            data, _ = restore(backup, "--until", until, "--log-archive-dir", archive, *target)
            with Server(data).client() as restored:
                equal(content(restored), expected, until)
        data, _ = restore(backup, "--until", "latest", "--log-archive-dir", archive)
        with Server(data).client() as restored:
            equal(restored("GET", "k"), b"after the accident")
        code, text = run("--restore", backup, "--until", "2026-01-01 00:00:00", "--log-archive-dir", archive, "--dir", temp_dir() / "d")
        assert code == 1 and "take an earlier backup" in text, text


@test
def a_quiet_hour_looks_different_from_a_missing_one():
    archive = temp_dir() / "archive"
    server = Server(log_archive_dir=archive, **ARCHIVE)
    with server.client() as c:
        equal(c("SET", "k", 1), "OK")
        backup = take(server)
        equal(c("SET", "k", 2), "OK")
    archived(server)
    missing = shutil.copytree(archive, temp_dir() / "copied")
    time.sleep(1)
    until = moment()
    code, text = run("--restore", backup, "--until", until, "--log-archive-dir", missing, "--dir", temp_dir() / "d")
    assert code == 1 and "the log that is there ends at 20" in text and "--until latest" in text, text
    known = text.split("ends at ")[1][:19]
    # Nothing happens, and the archive tells that it is so. Nobody else hears of that.
    listener = server.client(resp=3)
    equal(listener("CLIENT", "TRACKING", "ON", "BCAST"), "OK")
    changes = listener.info("persistence")["rdb_changes_since_last_save"]
    wait_for(
        "the log goes on",
        lambda: run("--restore", backup, "--until", until, "--log-archive-dir", archive, "--dir", temp_dir() / "d")[0] == 0,
    )
    equal(listener.info("persistence")["rdb_changes_since_last_save"], changes)
    assert listener.is_silent(0.05)
    for known_until in (known, f"{known}Z", "latest"):
        data, _ = restore(backup, "--until", known_until, "--log-archive-dir", missing)
        with Server(data).client() as c:
            equal(c("GET", "k"), b"2")


@test
def an_archived_file_that_has_been_emptied_ends_no_node():
    archive = temp_dir()
    server = Server(log_archive_dir=archive, **ARCHIVE)
    with server.client() as c:
        for _ in range(2):
            archived(server, write=("INCR", "n"))
        first = take(server)
        for path in archive.glob("*/*.wal"):
            os.truncate(path, 0)
            os.utime(path, (time.time() - 7200,) * 2)
        equal(c("INCR", "n"), 3)
        later = temp_dir() / "next"
        equal(run("--backup", f"127.0.0.1:{server.port}", later, "--since", first)[0], 0)
        equal(c("PING"), "PONG")
    with Server(restore(later)[0]).client() as c:
        equal(c("GET", "n"), b"3")


@test
def what_changed_since_leaves_out_what_a_file_of_the_log_held_before():
    server = Server(partitions=1, wal_segment_bytes="64kb", flush_interval_ms=3_600_000)
    days = temp_dir()
    with server.client() as c:
        for _ in range(20):
            c("SET", "k", "gone" * 2500)
        c("DEBUG", "RELOAD")
        # The last of these begins a segment, in the file of one that was removed.
        for size in (60_000, 10_000):
            c("SET", "k", "x" * size)
        equal(run("--backup", f"127.0.0.1:{server.port}", days / "first")[0], 0)
        c("SET", "k", "y" * 10_000)
        equal(run("--backup", f"127.0.0.1:{server.port}", days / "next", "--since", days / "first")[0], 0)
    assert not any(b"gone" * 100 in path.read_bytes() for path in (days / "next").rglob("*.wal"))
    with Server(restore(days / "next")[0]).client() as c:
        equal(c("GET", "k"), b"y" * 10_000)


@long
@test
def what_changed_since():
    archive = temp_dir() / "archive"
    server = Server(partitions=2, log_archive_dir=archive, **ARCHIVE)
    days = temp_dir()
    states = {}

    def day(name: str, *since) -> None:
        code, text = run("--backup", f"127.0.0.1:{server.port}", days / name, *since)
        equal(code, 0, text)
        with server.client() as c:
            states[name] = content(c)

    with server.client() as c:
        fill(c)
        c("SET", "bulk", os.urandom(5_000_000))
        archived(server)
        day("monday")
        for name, before in (("tuesday", "monday"), ("wednesday", "tuesday")):
            for i in range(50):
                c("SET", f"{name}:{i}", i)
            c("DEL", "list:3")
            c("RPUSH", "list:2000", name)
            archived(server)
            day(name, "--since", f"{days / before}/")  # as shells complete it
    sizes = {name: sum(p.stat().st_size for p in (days / name).rglob("*")) for name in states}
    assert sizes["wednesday"] < sizes["monday"] / 2, sizes
    elsewhere = temp_dir() / "elsewhere"
    days.rename(elsewhere)
    for name, expected in states.items():
        with Server(restore(elsewhere / name)[0]).client() as c:
            equal(content(c), expected, name)
    shutil.rmtree(elsewhere / "tuesday")
    code, text = run("--restore", elsewhere / "wednesday", "--dir", temp_dir() / "data")
    assert code == 1 and "goes on from the backup" in text and "tuesday" in text, text


@long
@test
def what_changed_since_is_whole_while_a_client_writes():
    server = Server(partitions=1, cores=1, log_archive_dir=temp_dir() / "archive")

    def write(stop: threading.Event) -> None:
        with server.client() as c:
            while not stop.is_set():
                c("SET", "k", "x" * 8000)

    base = take(server)
    for _ in range(scaled(12)):
        since, stop = temp_dir() / "since", threading.Event()
        writer = threading.Thread(target=write, args=[stop])
        writer.start()
        code, text = run("--backup", f"127.0.0.1:{server.port}", since, "--since", base)
        stop.set()
        writer.join()
        equal(code, 0, text)
        restore(since)


@test
def nothing_has_changed_since():
    server = Server()
    with server.client() as c:
        c("SET", "k", "v")
    last = take(server)
    for _ in range(2):
        code, text = run("--backup", f"127.0.0.1:{server.port}", temp_dir() / "next", "--since", last)
        equal(code, 0, text)
        last = Path(text.split(": ")[0])
        with Server(restore(last)[0]).client() as c:
            equal(c("GET", "k"), b"v")
        # As after a day without writes: no segment is young enough to be of use.
        for segment in (server.directory / "wal").glob("*.wal"):
            os.utime(segment, (time.time() - 86400, time.time() - 86400))


@test
def the_log_is_gone():
    server = Server(partitions=1, flush_interval_ms=50, wal_segment_bytes="64kb")
    with server.client() as c:
        backup = take(server)
        first = min((server.directory / "wal").glob("*.wal"))

        def is_removed() -> bool:
            c("SET", "k", os.urandom(10_000))
            c("DEBUG", "RELOAD")
            return not first.exists()

        wait_for("the log is removed", is_removed)
    code, text = run("--backup", f"127.0.0.1:{server.port}", temp_dir() / "next", "--since", backup)
    assert code == 1 and "log-archive-dir" in text and not (temp_dir() / "next").exists(), text
    code, text = run("--restore", backup, "--until", "latest", "--dir", temp_dir() / "data")
    assert code == 1 and "--log-archive-dir" in text, text


@long
@test
def an_archive_that_cannot_be_written():
    place = temp_dir()
    archive = place / "archive"
    archive.write_text("a file is in the way")
    server = Server(log_archive_dir=archive, **ARCHIVE)
    with server.client() as c:
        backup = take(server)
        for i in range(5):
            c("SET", f"k{i}", i)
            time.sleep(0.3)
        wait_for("it says so", lambda: c.info("persistence")["log_archive_status"] == "err")
        wait_for("segments wait", lambda: int(c.info("persistence")["log_archive_waiting"]) > 0)
        archive.unlink()
        wait_for("it goes on", lambda: c.info("persistence")["log_archive_status"] == "ok")
        archived(server)
    data, _ = restore(backup, "--until", "latest", "--log-archive-dir", archive)
    with Server(data).client() as c:
        equal([c("GET", f"k{i}") for i in range(5)], [b"0", b"1", b"2", b"3", b"4"])
    # What is there may be moved away at any time, and come back.
    archive.rename(place / "elsewhere")
    archived(server)
    shutil.rmtree(archive)
    archive.write_text("a file is in the way")
    with server.client() as c:
        c("SET", "k", "v")
        wait_for("it says so again", lambda: c.info("persistence")["log_archive_status"] == "err")
    archive.unlink()
    (place / "elsewhere").rename(archive)
    archived(server)


@long
@test
def places_that_hang_keep_no_server_alive():
    away = temp_dir()
    for directory in ("archive", "backups"):
        (away / directory).mkdir()
    server = Server(start=False, log_archive_dir=away / "archive", backup_dir=away / "backups", **ARCHIVE)
    server.launch({"LD_PRELOAD": str(SHIM), "SHIM_HANG": str(away)})
    server.wait_ready()
    with server.client() as c, server.client() as backup:
        equal(c("SET", "k", "v"), "OK")
        backup.send("BACKUP", "TO", "monday")
        wait_for("the log waits", lambda: int(c.info("persistence")["log_archive_waiting"]) > 0)
        wait_for("so does the backup", lambda: (away / "backups/monday.unfinished/partition-0000").exists())
    equal(server.terminate(), 0)
    assert "log-archive-dir doesn't answer" in server.log_text()
    with server.start().client() as c:
        equal(c("GET", "k"), b"v")


@long
@test
def a_clock_that_was_set_back():
    archive = temp_dir() / "archive"
    server = Server(partitions=2, log_archive_dir=archive, **ARCHIVE)
    with server.client() as c:
        c("SET", "k", "before")
        archived(server)
        backup = take(server)
        for i in range(3):
            c("SET", "k", i)
            archived(server)
        own = archive / c("CLUSTER", "MYID").decode()
        for path in [*own.glob("*.wal"), *(server.directory / "wal").glob("*.wal")]:
            os.utime(path, (time.time() - 3600, time.time() - 3600))
        code, text = run("--backup", f"127.0.0.1:{server.port}", temp_dir() / "next", "--since", backup)
        equal(code, 0, text)
    with Server(restore(Path(text.split(": ")[0]))[0]).client() as c:
        equal(c("GET", "k"), b"2")


@long
@test
def a_log_that_does_not_go_on_from_the_backup():
    """That of the restored node, and that of a data directory which was put back from a copy."""
    archive = temp_dir() / "archive"
    server = Server(log_archive_dir=archive, **ARCHIVE)
    with server.client() as c:
        c("SET", "k", 1)
    archived(server)
    monday = take(server)
    restored = Server(restore(monday)[0])
    with restored.client() as c:
        for i in range(10):
            c("SET", f"k{i}", i)
    code, text = run("--backup", f"127.0.0.1:{restored.port}", temp_dir() / "tuesday", "--since", monday)
    assert code == 1 and "another cluster" in text, text
    code, text = run("--restore", take(restored), "--until", "latest", "--log-archive-dir", archive, "--dir", temp_dir() / "d")
    assert code == 1 and "isn't that of the backup's cluster" in text, text

    equal(server.terminate(), 0)
    copy = temp_dir() / "copy"
    shutil.copytree(server.directory, copy)
    server.start()
    with server.client() as c:
        c("SET", "k", "never heard of again")
        own = archive / c("CLUSTER", "MYID").decode()
    archived(server)
    equal(server.terminate(), 0)
    shutil.rmtree(server.directory)
    shutil.copytree(copy, server.directory)
    server.start()
    with server.client() as c:
        c("SET", "k", "after the copy")
        wait_for("it says so", lambda: c.info("persistence")["log_archive_status"] == "err")
        assert "put back from a copy" in server.log_text()
        own.rename(temp_dir() / "of no use")
        wait_for("it goes on", lambda: c.info("persistence")["log_archive_status"] == "ok")
        backup = take(server)
        c("SET", "k", "after the backup")
    archived(server)
    with Server(restore(backup, "--until", "latest", "--log-archive-dir", archive)[0]).client() as c:
        equal(c("GET", "k"), b"after the backup")


@test
def restarts_do_not_hide_that_a_directory_was_put_back():
    archive = temp_dir() / "archive"
    server = Server(partitions=1, cores=1, log_archive_dir=archive, **ARCHIVE)
    archived(server)
    equal(server.terminate(), 0)
    copy = shutil.copytree(server.directory, temp_dir() / "copy", ignore=shutil.ignore_patterns("ballast"))
    archived(server.start().restart())
    equal(server.terminate(), 0)
    given_up = {path: path.read_bytes() for path in archive.rglob("*.wal")}
    shutil.rmtree(server.directory)
    shutil.copytree(copy, server.directory)
    with server.start().client() as c:
        c("SET", "k", "after the copy")
    with server.restart().restart().client() as c:
        wait_for("it says so", lambda: c.info("persistence")["log_archive_status"] == "err", 5)
    assert {path: path.read_bytes() for path in archive.rglob("*.wal")} == given_up, "two histories are mixed"


def segments_with(directory: Path, text: str) -> list[Path]:
    return [path for path in directory.rglob("*.wal") if text.encode() in path.read_bytes()]


@test
def a_missing_segment_is_noticed_in_a_partition_that_is_quiet_since():
    archive = temp_dir() / "archive"
    server = Server(partitions=2, cores=1, wal_segment_bytes="64kb", log_archive_dir=archive, **ARCHIVE)
    backup = take(server)
    with server.client() as c:
        for i in range(10):
            c("SET", key_of(1, 2), f"value {i}" + "x" * 70_000)  # a segment each
        for value in ("later on", "still later"):
            c("SET", key_of(0, 2), value)
            wait_for("it is archived", lambda value=value: segments_with(archive, value))
    segments_with(archive, "value 9")[0].unlink()
    code, text = run("--restore", backup, "--until", "latest", "--log-archive-dir", archive, "--dir", temp_dir() / "d")
    equal(code, 1, text)


@test
def and_is_warned_of_before_the_next_mark_of_time():
    archive = temp_dir() / "archive"
    server = Server(partitions=2, cores=1, wal_segment_bytes="64kb", log_archive_dir=archive)
    backup = take(server)
    with server.client() as c:
        c("SET", key_of(1, 2), "lost" * 20_000)  # a segment of its own
        time.sleep(1)  # times are compared to the second
        until = moment()
        c("SET", key_of(0, 2), "later on")
    equal(server.terminate(), 0)
    shutil.copytree(server.directory / "wal", archive / "wal")
    restore(backup, "--until", until, "--log-archive-dir", archive)
    segments_with(archive, "lost" * 100)[0].unlink()
    code, text = run("--restore", backup, "--until", until, "--log-archive-dir", archive, "--dir", temp_dir() / "d")
    assert code != 0 and ("may be missing" in text or "the log lacks" in text), text


@test
def so_is_a_missing_first_segment():
    codes = []
    for restarts in (False, True):
        archive = temp_dir() / "archive"
        server = Server(partitions=2, cores=1, wal_segment_bytes="64kb", log_archive_dir=archive)
        backup = take(server)
        if restarts:
            equal(server.terminate(), 0)
            server.start()
        with server.client() as c:
            c("SET", key_of(1, 2), "lost" * 100)
            time.sleep(1)  # times are compared to the second
            until = moment()
            c("SET", key_of(0, 2), "late" * 20_000)  # begins the next segment
        equal(server.terminate(), 0)
        shutil.copytree(server.directory / "wal", archive / "wal")
        segments_with(archive, "lost" * 100)[0].unlink()
        codes.append(run("--restore", backup, "--until", until, "--log-archive-dir", archive, "--dir", temp_dir() / "d")[0])
    assert 0 not in codes, codes


@test
def a_restore_does_not_replace_a_log_that_is_not_archived():
    """After FLUSHALL the node has no keys, and its log is the only copy of what was written last."""
    server = Server(partitions=1, cores=1, log_archive_dir=temp_dir() / "archive")
    backup = take(server)
    with server.client() as c:
        c("SET", "k", "only in the log")
        c("FLUSHALL")
    equal(server.terminate(), 0)
    code, text = run("--restore", backup, "--dir", server.directory)
    equal(code, 1, text)
    assert segments_with(server.directory, "only in the log")


@test
def an_outbox_that_is_gone_stops_nobody():
    server = Server(log_archive_dir=temp_dir() / "archive", **ARCHIVE)
    with server.client() as c:
        for i in range(5):
            shutil.rmtree(server.directory / "wal" / "outbox", ignore_errors=True)
            c("SET", "k", i)
            time.sleep(0.5)
        # What was in there is lost to the archive.
        backup = take(server)
        c("SET", "k", "later")
    archived(server)
    data, _ = restore(backup, "--until", "latest", "--log-archive-dir", server.options["log_archive_dir"])
    with Server(data).client() as c:
        equal(c("GET", "k"), b"later")


@test
def what_is_older_than_a_backup_may_go():
    """As docs/backup.md says."""
    archive = temp_dir() / "archive"
    server = Server(log_archive_dir=archive, **ARCHIVE)
    with server.client() as c:
        for day in range(2):
            c("SET", "k", day)
            archived(server)
        old = min(archive.rglob("*.wal"))
        os.utime(old, (time.time() - 3600, time.time() - 3600))
        backup = take(server)
        c("SET", "k", "new")
    archived(server)
    command = ["find", archive, "-name", "*.wal", "!", "-newer", backup / "manifest", "-delete"]
    subprocess.run(command, check=True, timeout=60)
    assert not old.exists()
    with Server(restore(backup, "--until", "latest", "--log-archive-dir", archive)[0]).client() as c:
        equal(c("GET", "k"), b"new")


@test
def a_damaged_end_is_told():
    archive = temp_dir() / "archive"
    server = Server(log_archive_dir=archive, **ARCHIVE)
    backup = take(server)
    with server.client() as c:
        for i in range(100):
            c("SET", f"k{i}", "x" * 100)
    archived(server)
    segment = max(path for path in archive.rglob("*.wal") if b"x" * 100 in path.read_bytes())  # the last one
    whole = bytearray(segment.read_bytes())
    whole[whole.index(b"x" * 100)] ^= 1
    segment.write_bytes(whole)
    code, text = run("--restore", backup, "--until", "latest", "--log-archive-dir", archive, "--dir", temp_dir() / "a")
    assert code == 2 and str(segment) in text and "may be missing" in text, text
    segment.write_bytes(b"")
    code, text = run("--restore", backup, "--until", "latest", "--log-archive-dir", archive, "--dir", temp_dir() / "d")
    assert code == 1 and str(segment) in text, text


def add(c: Client, count: int) -> None:
    for _ in range(count):
        reply = c.ask("INCR", "counter")
        assert isinstance(reply, int) or str(reply).startswith(("TRYAGAIN", "INDOUBT", "CLUSTERDOWN")), reply


@test
def a_moment_from_before_a_recovery():
    archive = temp_dir() / "archive"
    nodes = cluster(log_archive_dir=archive, **ARCHIVE)
    survivor = leader_of(nodes)
    with survivor.client() as c:
        c("SET", "k", 1)
        backup = take(survivor)
        c("SET", "k", 2)
        before = moment()
        c("SET", "k", 3)
    archived(*nodes)
    for each in nodes:
        each.kill()
    recovered(survivor)
    archived(survivor)
    data, _ = restore(backup, "--until", before, "--log-archive-dir", archive)
    with Server(data).client() as c:
        equal(c("GET", "k"), b"2")


@long
@test
def what_the_lost_nodes_did_is_no_part_of_a_recovered_cluster():
    archive = temp_dir() / "archive"
    survivor, *lost = cluster(log_archive_dir=archive, partitions=1, **ARCHIVE)
    archived(survivor)
    survivor.kill()
    for _ in range(3):
        leader = leader_of(lost)
        with leader.client() as c:
            for i in range(20):
                wait_for("a write", lambda i=i: c.ask("SET", "old", i) == "OK")
            hand_over(c, others(lost, leader)[0])
        wait_for("the other one leads", lambda leader=leader: leader_of(lost) is not leader)
    archived(*lost)
    for each in lost:
        each.kill()
    recovered(survivor)
    backup = take(survivor)
    with survivor.client() as c:
        c("SET", "new", 1)
    archived(survivor)
    with Server(restore(backup, "--until", "latest", "--log-archive-dir", archive)[0]).client() as c:
        equal(c("MGET", "old", "new"), [None, b"1"])


@long
@test(280)
def logs_of_several_nodes():
    """Leaders change and nodes are away: what one log lacks is in another one."""
    archive = temp_dir() / "archive"
    nodes = cluster(log_archive_dir=archive, wal_segment_bytes="256kb", **ARCHIVE)
    backup = take(nodes[0])
    expected = {}
    for round_ in range(scaled(6)):
        away = nodes[round_ % 3]
        away.pause()
        try:
            rest = others(nodes, away)
            with leader_of(rest).client() as c:
                add(c, 50)
                for i in range(20):
                    wait_for("it is written", lambda i=i, c=c: c.ask("SET", f"{round_}:{i}", os.urandom(100_000)) == "OK")
        finally:
            os.kill(away.pid, signal.SIGCONT)
        with leader_of(nodes).client() as c:
            wait_for("it answers", lambda c=c: isinstance(c.ask("GET", "counter"), bytes))
            expected[moment()] = (c("GET", "counter"), c("DBSIZE"))
    archived(*nodes)
    for until, state in expected.items():
        data, _ = restore(backup, "--until", until, "--log-archive-dir", archive)
        with Server(data).client() as c:
            equal((c("GET", "counter"), c("DBSIZE")), state)


@long
@test(280)
def all_machines_were_replaced():
    """The logs tell who has joined since the backup."""
    archive = temp_dir() / "archive"
    options = {"log_archive_dir": archive, **ARCHIVE}
    first = node(**options)
    backup = take(first)
    present = first
    for round_ in range(2):
        new = node(present, **options)
        wait_for("it is a member", lambda new=new: voters(new, 2))
        archived(present)
        with new.client() as c:
            wait_for("it leads", lambda c=c: raft(new)["role"] == "leader" or not c.ask("CLUSTER", "TRANSFER", 0, node_id(new)))
            wait_for("the old one goes", lambda c=c: c.ask("CLUSTER", "REMOVENODE", node_id(present)) == "OK")
            wait_for("it is alone", lambda new=new: voters(new, 1))
            for i in range(20):
                equal(c("SET", f"{round_}:{i}", i), "OK")
        archived(new)
        present.kill()
        present = new
    data, _ = restore(backup, "--until", "latest", "--log-archive-dir", archive)
    with Server(data).client() as c:
        equal([c("GET", f"{round_}:{i}") for round_ in range(2) for i in range(20)], [str(i).encode() for i in range(20)] * 2)


@long
@test(100)
def a_merge_ends_no_reply_of_once_by_a_time_that_has_gone_back():
    archive = temp_dir() / "archive"
    server = Server(partitions=2, log_archive_dir=archive, **ARCHIVE)
    pay = ("ONCE", "pay", "PX", 15_000, "INCRBY", key_of(0, 2), 30)
    short = ("ONCE", "short", "PX", 2000, "INCR", key_of(1, 2))
    with server.client() as c:
        c("ONCE", "long", "INCR", key_of(1, 2))
        backup = take(server)
        time.sleep(16)  # by so much the time of that partition's receipts goes back at the restart
        equal(c(*pay), 30)
        used = c.info("memory")["once_memory"]
        c(*short)
        wait_for("the short one is over", lambda: c.info("memory")["once_memory"] == used)
    with server.restart().client() as c:
        equal(c("CLUSTER", "MERGE", 0), "OK")
    archived(server)
    # The log brings the short one into a store again.
    data, _ = restore(backup, "--until", "latest", "--log-archive-dir", archive)
    with Server(data).client() as c:
        equal(c(*pay), 30)


if __name__ == "__main__":
    main()
