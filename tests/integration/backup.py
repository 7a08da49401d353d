#!/usr/bin/env python3
"""Backups of a server that goes on, and new nodes from them."""

# long tests: faults
# also under: asan tsan

import contextlib
import os
import random
import shutil
import signal
import subprocess
import threading
import time
from pathlib import Path

import server_faults
import slots
from backups import restore, run, take
from encrypted import TlsServer, certificates, flags
from harness import BINARY, ReplyError, Server, clean_environment, equal, long, main, ports, refused_start, sanitized, scaled, temp_dir, test, wait_for
from nodes import cluster, leader_of, node, others, voters
from redis_servers import content, fill, import_data
from resp import Client
from small_disk import MIB, SmallDisk


def fill_more(c: Client) -> None:
    """What Redis lacks, and a database that isn't where it was."""
    c("SELECT", 5)
    c("SET", "gone", 1)
    c("FLUSHDB")
    c("SET", "text", "of database 5")
    c("SELECT", 0)
    c("HPEXPIREAT", "hash:3", 4_000_000_000_000, "FIELDS", 1, "field 1")
    c("SEQCREATE", "numbers", "START", 100, "INCREMENT", 10)
    c("SEQNEXT", "numbers", "COUNT", 5)
    c("SET", "guarded", "value", "FENCE", 77)


@test
def everything_comes_back():
    for before, after in ((1, None), (4, None), (4, 1), (1, 3), (3, 5)):
        server = Server(partitions=before)
        with server.client() as c:
            fill(c)
            fill_more(c)
            token = c("LOCK", "lock", "me", 100_000)
            shared = c("LOCK", "shared", "me", 100_000, "SHARED")
            equal(c("ACL", "SETUSER", "keeper", "on", ">secret", "~*", "+@all"), "OK")
            equal(c("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('f', function() return 7 end)"), b"lib")
            equal(c("ONCE", "id-1", "PX", 3_600_000, "INCR", "counter"), 1)
            revision = c("GETREV", "text")
            backup = take(server)
            c("FLUSHALL")
        data, text = restore(backup, *(["--partitions", after] if after else []))
        assert "1000000 numbers of each sequence are left out" in text, text
        restored = Server(data)
        for _ in range(2):
            with restored.client() as c:
                equal(c.info("holdfast")["partitions"], str(after or before))
                equal(c("GETREV", "text"), revision)
                equal(c("LOCKINFO", "lock")[3], token)
                equal(c("LOCK", "shared", "me", 100_000, "SHARED"), shared)
                equal(c("LOCK", "lock", "you", 1000), None)
                equal(c("FCALL", "f", 0), 7)
                assert "FENCED" in c.error("SET", "guarded", "x", "FENCE", 76)
                equal(c("ONCE", "id-1", "PX", 3_600_000, "INCR", "counter"), 1, "it was done before the backup")
                equal(c("HPEXPIRETIME", "hash:3", "FIELDS", 1, "field 1"), [4_000_000_000_000])
                equal(c("SELECT", 5), "OK")
                equal(c("GET", "text"), b"of database 5")
                equal(c("DBSIZE"), 1)
            with restored.client() as c:
                equal(c("AUTH", "keeper", "secret"), "OK")
            restored.restart()


@test
def every_value_is_the_same():
    server = Server(partitions=2)
    with server.client() as c:
        fill(c)
        expected = content(c)
        backup = take(server)
    for partitions in (2, 3):
        with Server(restore(backup, "--partitions", partitions)[0]).client() as c:
            equal(content(c), expected)


@test
def no_number_comes_again():
    server = Server()
    with server.client() as c:
        c("LOCK", "lock", "me", 100_000)
        c("SEQNEXT", "numbers")
        c("SEQCREATE", "few", "MAX", 10)
        c("SET", "k", 1)
        backup = take(server)
        # What the old one gives out later.
        equal(c("UNLOCK", "lock", "me"), 1)
        last_token = c("LOCK", "lock", "you", 100_000)
        last_number = c("SEQNEXT", "numbers", "COUNT", 999_000)[1]
        last_revision = c("CAS", "k", 1, 2)[1]
    data, text = restore(backup)
    assert "EXHAUSTED" in text, text
    with Server(data).client() as c:
        equal(c("LOCKINFO", "lock")[1], b"me")
        equal(c("UNLOCK", "lock", "me"), 1)
        assert c("LOCK", "lock", "another", 1000) > last_token
        assert c("SEQNEXT", "numbers") >= last_number
        assert c("CAS", "k", 1, 3)[1] > last_revision
        assert "exhausted" in c.error("SEQNEXT", "few").lower()
    data, text = restore(backup, "--sequence-leap", 3)
    with Server(data).client() as c:
        equal(c("SEQNEXT", "few"), 4)


@test
def receipts_outlive_the_next_start():
    """Also when revisions are ahead of the clock, which tell when a receipt's time is over."""
    server = Server()
    data, _ = restore(take(server))
    restored = Server(data)
    with restored.client() as c:
        equal(c("ONCE", "id", "PX", 3_600_000, "INCR", "counter"), 1)
        # One whose time is over has others deleted, too, whose time seems to be.
        wait_for("one is forgotten", lambda: c("ONCE", "short", "PX", 1, "INCR", "others") > 1)
        equal(c("DEBUG", "RELOAD"), "OK")
    restored.restart()
    with restored.client() as c:
        equal(c("ONCE", "id", "PX", 3_600_000, "INCR", "counter"), 1)
        equal(c("GET", "counter"), b"1")


@test
def receipts_of_partitions_that_come_together_keep_their_time():
    """The time of receipts stands still while a node is down, unless a partition has none."""
    server = Server(partitions=2, cores=1)
    first, second = slots.key_of(0, 2), slots.key_of(1, 2)
    with server.client() as c:
        equal(c("ONCE", "long", "PX", 3_600_000, "INCR", first), 1)
    equal(server.terminate(), 0)
    time.sleep(4)  # down for longer than the next two are kept
    with server.start().client() as c:
        equal(c("ONCE", "id", "PX", 3000, "INCR", first), 2)
        equal(c("ONCE", "other", "PX", 3000, "INCR", second), 1)
    data, _ = restore(take(server), "--partitions", 1)
    with Server(data).client() as c:
        equal(c("ONCE", "id", "PX", 3000, "INCR", first), 2)


@test
def a_backup_that_waits_for_a_majority_lets_its_node_stop():
    nodes = cluster(partitions=4, own=lambda: {"backup_dir": temp_dir()})
    leader = leader_of(nodes)
    with leader.client() as c, leader.client() as watcher:
        for other in others(nodes, leader):
            other.pause()
        c.send("BACKUP", "TO", "late")
        wait_for("the backup waits", lambda: b"cmd=backup|to" in watcher("CLIENT", "LIST"))
        equal(leader.terminate(), 0, "exit code")
    for other in others(nodes, leader):
        other.kill()


def write_in_order(server: Server, keys: list[str], stop: threading.Event) -> None:
    """Each key gets a number only after those before it have it."""
    with server.client() as c:
        number = 0
        while not stop.is_set():
            number += 1
            for key in keys:
                equal(c("SET", key, number), "OK")


def check_order(c: Client, keys: list[str]) -> None:
    numbers = [int(c("GET", key) or 0) for key in keys]
    assert sorted(numbers, reverse=True) == numbers, f"a later write is there without an earlier one: {numbers}"
    assert numbers[0] - numbers[-1] <= 1, numbers


def while_writing(servers: list[Server], partitions: int, count: int, take_one, restore_one=None) -> None:
    """Writers go from partition to partition; backups have nothing without what came before it."""
    restore_one = restore_one or (lambda backup: restore(backup)[0])
    lines = [[f"{writer}:{i}" for i in range(3 * partitions)] for writer in range(4)]
    stop = threading.Event()
    writers = [
        threading.Thread(target=write_in_order, args=(random.choice(servers), keys, stop)) for keys in lines
    ]
    for writer in writers:
        writer.start()
    try:
        backups = [take_one(0)]
        with servers[0].client() as c:
            before = c("GET", lines[0][0])
            wait_for("the first writer has gone on", lambda: c("GET", lines[0][0]) != before)
        backups += [take_one(i) for i in range(1, max(2, scaled(count)))]
    finally:
        stop.set()
        for writer in writers:
            writer.join()
    moments = set()
    for backup in backups:
        with Server(restore_one(backup)).client() as c:
            for keys in lines:
                check_order(c, keys)
            moments.add(c("GET", lines[0][0]))
    assert len(moments) > 1, "nobody wrote"


@test
def all_partitions_are_of_one_moment():
    server = Server(partitions=6, backup_dir=temp_dir() / "backups")

    def to(i: int) -> Path:
        with server.client() as c:
            equal(c("BACKUP", "TO", f"b{i}"), "OK")
        return Path(server.options["backup_dir"]) / f"b{i}"

    while_writing([server], 6, 8, lambda i: to(i) if i % 2 else take(server))


@test
def snapshot_files_are_of_one_moment():
    """What SAVE writes, and what a replica gets."""
    server = Server(partitions=6, dbfilename="dump.rdb")

    def save(i: int) -> Path:
        path = temp_dir() / "dump.rdb"
        if i % 2:
            with server.client() as c:
                equal(c("SAVE"), "OK")
            shutil.copy(server.directory / "dump.rdb", path)
        else:
            fetch = ["redis-cli", "-p", str(server.port), "--rdb", str(path)]
            equal(subprocess.run(fetch, capture_output=True, timeout=60, check=False).returncode, 0)
        return path

    def bring_in(path: Path) -> Path:
        directory = temp_dir() / "data"
        code, text = import_data(path, "--dir", directory)
        equal(code, 0, text)
        return directory

    while_writing([server], 6, 8, save, bring_in)


@sanitized
@long
@test
def a_backup_has_all_of_a_script_or_nothing():
    """Also of one that comes to a key of another partition which it hasn't declared. Busy cores tell their positions at
    different times."""
    server = Server(partitions=2, cores=2, backup_dir=temp_dir())
    here, there = (next(k for k in map(str, range(100)) if slots.partition_of(k, 2) == p) for p in (0, 1))
    stop = threading.Event()

    def keep_busy() -> None:
        with server.client() as c:
            c("SET", "{%s}big" % there, b"x" * 60_000_000)
            while not stop.is_set():
                c.pipeline([("BITCOUNT", "{%s}big" % there)] * 4)

    def write(writer: int) -> None:
        with server.client() as c:
            number = 0
            while not stop.is_set():
                number += 1
                # A new text each time: of a known one it is known that it wants all partitions.
                script = f"redis.call('SET', KEYS[1], {number}) return redis.call('SET', ARGV[1], {number}) -- {writer}"
                equal(c("EVAL", script, 1, "{%s}%d" % (here, writer), "{%s}%d" % (there, writer)), "OK")
                time.sleep(random.uniform(0, 0.01))

    threads = [threading.Thread(target=keep_busy) for _ in range(2)] + [
        threading.Thread(target=write, args=(writer,)) for writer in range(6)
    ]
    for thread in threads:
        thread.start()
    try:
        with server.client() as c:
            made = []
            while len(made) < 6 and sum(made) < scaled(6):
                made.append(c.ask("BACKUP", "TO", f"b{len(made)}") == "OK")
    finally:
        stop.set()
        for thread in threads:
            thread.join()
    assert any(made)
    for i in (i for i, is_made in enumerate(made) if is_made):
        with Server(restore(Path(server.options["backup_dir"]) / f"b{i}")[0]).client() as c:
            pairs = [c("MGET", "{%s}%d" % (here, writer), "{%s}%d" % (there, writer)) for writer in range(6)]
            equal([a for a, _ in pairs], [b for _, b in pairs], f"what both partitions have in backup {i}")


@contextlib.contextmanager
def hesitating(server: Server):
    """It stops now and then for a moment, so that it hears of things late and in another order."""
    stop = threading.Event()

    def hesitate() -> None:
        while not stop.wait(random.uniform(0.001, 0.01)):
            server.pause()
            time.sleep(random.uniform(0.001, 0.01))
            os.kill(server.pid, signal.SIGCONT)

    thread = threading.Thread(target=hesitate)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


@long
@test(280)
def of_a_cluster_and_into_one():
    """Taken from any node while leaders are elsewhere, and restored under three new ones."""
    nodes = cluster(partitions=3)
    with nodes[0].client() as c:
        fill(c)
        expected = content(c)
        equal(c("CONFIG", "SET", "maxmemory-policy", "allkeys-lru"), "OK")  # of all nodes
        for partition, each in enumerate(nodes):
            with each.client() as there:
                name = there("CLUSTER", "MYID")
            wait_for("it takes over", lambda p=partition, n=name: c.ask("CLUSTER", "TRANSFER", p, n) == "OK")
    with hesitating(nodes[2]):
        while_writing(nodes, 3, 30, lambda i: take(nodes[i % 2]))
    backup = take(nodes[1])
    with nodes[0].client() as c:
        old = c.info("raft")["cluster_id"]
    data, _ = restore(backup, "--partitions", 2)
    first = node_in(data)
    new = [first, node(first), node(first)]
    for each in new:
        wait_for("three voters everywhere", lambda each=each: voters(each, 3))
    for each in new:
        with each.client() as c:
            found = content(c)
            equal({key: value for key, value in found.items() if key in expected}, expected)
            equal(c.config("maxmemory-policy"), "allkeys-lru")
            assert c.info("raft")["cluster_id"] != old


def node_in(data: Path) -> Server:
    """The restored node founds a cluster."""
    options = {"cluster_port": ports.take(), "cluster_secret": "secret", "founds": True, "bootstrap_wait": 0}
    return Server(data, **options)


@long
@test
def the_server_dies_meanwhile():
    server = Server()
    with server.client() as c:
        for i in range(scaled(200)):
            c("SET", f"k{i}", random.randbytes(MIB // 2))
    for delay_s in (0.02, 0.1, 0.3):
        directory = temp_dir() / "backup"
        tool = subprocess.Popen(
            [BINARY, "--backup", f"127.0.0.1:{server.port}", directory],
            env=clean_environment(), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        )  # fmt: skip
        time.sleep(delay_s)
        server.kill()
        text = tool.communicate(timeout=60)[0]
        server_faults.check(tool.returncode, text)
        if tool.returncode != 0:
            equal(list(directory.parent.iterdir()), [], text)
            assert f"127.0.0.1:{server.port}" in text, text
        server.start()
    # And the other way round: the next backup doesn't wait long for one that nobody reads any more.
    tool = subprocess.Popen([BINARY, "--backup", f"127.0.0.1:{server.port}", directory], env=clean_environment())
    with server.client() as c:
        wait_for("it has begun", lambda: tool.poll() is not None or c("BACKUP", "STATUS")[1] == 1)
    tool.kill()
    tool.wait()
    wait_for("another one", lambda: run("--backup", f"127.0.0.1:{server.port}", temp_dir() / "next")[0] == 0)


@test
def a_server_that_dies_leaves_no_half_backup():
    server = Server(backup_dir=temp_dir() / "backups")
    backups = Path(server.options["backup_dir"])
    with server.client() as c:
        for i in range(scaled(200)):
            c("SET", f"k{i}", random.randbytes(MIB // 2))
        c.send("BACKUP", "TO", "one")
        wait_for("it writes", backups.exists)
        server.kill()
    server.start()
    with server.client() as c:
        if not (backups / "one").exists():
            equal(c("BACKUP", "TO", "one"), "OK")
        equal([path.name for path in backups.iterdir()], ["one"])
        equal(run("--restore", backups / "one", "--dir", temp_dir() / "data")[0], 0)


@test
def over_an_encrypted_connection():
    server = TlsServer(certificates())
    with server.client() as c:
        c("SET", "k", "v")
    address, directory = f"127.0.0.1:{server.tls_port}", temp_dir() / "backup"
    own = [word for name, value in flags(server.folder, "client").items() for word in ("--" + name.replace("_", "-"), value)]
    code, text = run("--backup", address, directory, "--tls")
    assert code == 1 and "certificate" in text, text
    code, text = run("--backup", address, directory)
    assert code == 1 and address in text, text
    code, text = run("--backup", address, directory, "--tls", *own)
    equal(code, 0, text)
    with Server(restore(directory)[0]).client() as c:
        equal(c("GET", "k"), b"v")


@test
def two_that_write_to_one_place():
    servers = [Server() for _ in range(2)]
    for number, each in enumerate(servers):
        with each.client() as c:
            for i in range(2000):
                c.send("SET", f"{number}:{i}", "x" * 1000)
            c.read_n(2000)
    for _ in range(scaled(20)):
        directory = temp_dir() / "backup"
        tools = [
            subprocess.Popen(
                [BINARY, "--backup", f"127.0.0.1:{each.port}", directory],
                env=clean_environment(), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
            )  # fmt: skip
            for each in servers
        ]
        texts = [tool.communicate(timeout=60)[0] for tool in tools]
        codes = sorted(tool.returncode for tool in tools)
        equal(codes, [0, 1], f"{texts}")
        assert "already" in " ".join(texts), texts
        equal(run("--restore", directory, "--dir", temp_dir() / "data")[0], 0)
    mine = directory.with_name("next.unfinished")
    mine.mkdir()
    (mine / "file").write_text("not yours")
    code, text = run("--backup", f"127.0.0.1:{servers[0].port}", directory.with_name("next"))
    assert code == 1 and "in the way" in text and (mine / "file").exists(), text


@test
def ended_at_any_moment():
    server = Server(partitions=4, cores=2, backup_dir=temp_dir() / "backups")
    stop = threading.Event()

    def abort() -> None:
        with server.client() as c:
            while not stop.is_set():
                c.ask("BACKUP", "ABORT")

    def look() -> None:
        with server.client() as c:
            while not stop.is_set():
                c("KEYS", "*")

    with server.client() as c:
        for i in range(20_000):
            c.send("SET", f"k{i}", i)
        c.read_n(20_000)
    threads = [threading.Thread(target=each) for each in (abort, look, look)]
    for thread in threads:
        thread.start()
    with server.client() as c:
        for i in range(scaled(150)):
            reply = c.ask("BACKUP", "TO", f"b{i}")
            assert reply == "OK" or "aborted" in str(reply), reply
    stop.set()
    for thread in threads:
        thread.join()
    with server.client() as c:
        equal(c("BACKUP", "TO", "last"), "OK")


@test(180)
def a_node_that_needs_a_snapshot_goes_first():
    nodes = cluster(wal_segment_bytes="256kb", flush_interval_ms=50, partitions=1)
    away = others(nodes, leader_of(nodes))[0]
    with away.client() as c:
        c("SET", "k", "v")

        def installed() -> str:  # it may have joined by one
            return c.info("holdfast")["partition0"].partition("snapshot_installed=")[2].partition(",")[0]

        first = installed()
        number, _ = c("BACKUP", "OPEN")
        assert c("BACKUP", "READ", number)
        away.pause()
        try:
            with leader_of(others(nodes, away)).client() as leader:
                for i in range(45):
                    equal(leader("SET", f"k{i}", random.randbytes(MIB)), "OK")
        finally:
            os.kill(away.pid, signal.SIGCONT)
        wait_for("it has the snapshot", lambda: installed() != first)
        assert "no such backup" in c.error("BACKUP", "READ", number)
    assert "gets its data from another one" in away.log_text()


@test
def a_backup_waits_for_a_script_and_holds_up_no_store():
    server = Server(partitions=2, cores=1, backup_dir=temp_dir(), busy_reply_threshold=100, flush_interval_ms=60_000)
    with server.client() as busy, server.client() as backup, server.client() as c:
        equal(c("SET", "k", "v"), "OK")
        busy.send("EVAL", "while true do end", 0)
        wait_for("the script keeps others waiting", lambda: str(c.ask("GET", "k")).startswith("BUSY"))
        backup.send("BACKUP", "TO", "monday")
        equal(c("DEBUG", "RELOAD"), "OK")
        equal(c("SCRIPT", "KILL"), "OK")
        equal(backup.read(), "OK")


@test
def what_was_flushed_is_not_in_a_backup():
    server = Server(backup_dir=temp_dir(), flush_interval_ms=60_000)
    with server.client() as c:
        for first in range(0, 50_000, 1000):
            c("MSET", *(word for i in range(first, first + 1000) for word in (f"key:{i}", "forget me")))
        equal(c("DEBUG", "RELOAD"), "OK")
        c("FLUSHALL")
        c("SET", "k", "v")
        equal(c("BACKUP", "TO", "monday"), "OK")
    backup = Path(server.options["backup_dir"]) / "monday"
    assert b"forget me" not in (backup / "partition-0000").read_bytes()
    assert "1 keys" in restore(backup)[1]


@test
def a_full_disk():
    disk = SmallDisk(700 * MIB, disk_reserve_bytes="64mb")
    disk.server.options["backup_dir"] = disk.server.directory / "backups"
    disk.restart()
    with disk.server.client() as c:
        for i in range(90):
            c("SET", f"k{i}", random.randbytes(MIB))
        equal(c("DEBUG", "RELOAD"), "OK")  # the stores have their room
    disk.restart()  # so that the server knows their size
    with disk.server.client() as c:
        # Writes need the reserve and room to compact the store, 154 MiB. The backup would leave 115.
        disk.fill(but=205 * MIB)
        error = c.error("BACKUP", "TO", "one")
        assert "no room" in error and "disk-reserve-bytes" in error, error
        equal(c("SET", "k", "v"), "OK")
        equal(list((disk.server.directory / "backups").iterdir()), [])
        equal(c("BACKUP", "STATUS")[-1], 1)
        disk.others(0)
        equal(c("BACKUP", "TO", "one"), "OK")
        equal(c("BACKUP", "STATUS")[-1], 0)


@test
def a_damaged_byte_is_found():
    server = Server(partitions=2)
    with server.client() as c:
        fill(c)
    backup = take(server)
    data = temp_dir() / "data"
    for path in sorted(backup.iterdir()):
        whole = path.read_bytes()
        for at in {0, len(whole) // 2, len(whole) - 1, random.randrange(len(whole))}:
            path.write_bytes(whole[:at] + bytes([whole[at] ^ 16]) + whole[at + 1 :])
            code, text = run("--restore", backup, "--dir", data)
            equal((code, str(path) in text, data.exists()), (1, True, False), text)
        path.write_bytes(whole[:-1])
        code, text = run("--restore", backup, "--dir", data)
        equal((code, str(path) in text, data.exists()), (1, True, False), text)
        path.unlink()
        code, text = run("--restore", backup, "--dir", data)
        equal((code, str(backup) in text, data.exists()), (1, True, False), text)
        path.write_bytes(whole)
    equal(run("--restore", backup, "--dir", data)[0], 0)
    code, text = run("--restore", backup, "--dir", data)
    equal((code, "is that of a node with data" in text), (1, True), text)


@test
def a_copy_of_files_in_use_is_refused():
    server = Server()
    with server.client() as c:
        c("SET", "k", "v")
    copy, after_death, stopped = (temp_dir() / name for name in ("copy", "after_death", "stopped"))
    shutil.copytree(server.directory, copy)
    server.kill()
    # Also when it takes the place of the original, and gets its numbers on the disk.
    whole = server.directory.with_name("whole")
    server.directory.rename(whole)
    shutil.copytree(copy, server.directory)
    assert "holdfast --backup" in refused_start(server.command()[1:])
    shutil.rmtree(server.directory)
    whole.rename(server.directory)
    shutil.copytree(server.directory, after_death)
    server.start()
    equal(server.terminate(), 0)
    shutil.copytree(server.directory, stopped)
    for directory in (copy, after_death):
        error = refused_start(["--port", str(ports.take()), "--dir", str(directory)])
        assert "holdfast --backup" in error and f"delete {directory}/lock" in error, error
    (after_death / "lock").unlink()
    for directory in (after_death, stopped):
        with Server(directory).client() as c:
            equal(c("GET", "k"), b"v")


@test
def who_may_and_what_is_refused():
    server = Server(requirepass="secret", backup_dir=temp_dir() / "backups")
    address = f"127.0.0.1:{server.port}"
    code, text = run("--backup", address, temp_dir() / "b")
    assert code == 1 and "NOAUTH" in text, text
    backup = take(server, password="secret")
    code, text = run("--backup", address, backup, password="secret")
    assert code == 1 and "is there already" in text, text
    for words in ((), (address,), ("here", "there"), (address, "--tls")):
        code, text = run("--backup", *words)
        assert code == 1 and "needs a server and a new directory" in text, text
    code, text = run("--restore", server.directory, "--dir", temp_dir() / "d")
    assert code == 1 and "is no backup" in text, text
    code, text = run("--restore", backup, "--tls")
    assert code == 1 and "--tls" in text, text
    with server.client(password="secret") as c:
        for name in ("", ".", "..", "a/b", "/tmp/b", ".hidden"):
            assert "not a path" in c.error("BACKUP", "TO", name), name
        equal(c("BACKUP", "TO", "b"), "OK")
        assert "is there already" in c.error("BACKUP", "TO", "b")
        assert "no backup is being made" in c.error("BACKUP", "ABORT")
        number, _ = c("BACKUP", "OPEN")
        assert "already" in c.error("BACKUP", "OPEN")
        equal(c("BACKUP", "ABORT"), "OK")
        assert "no such backup" in c.error("BACKUP", "READ", number)
        equal(c("BACKUP", "CLOSE", number), 0)
        assert "immutable" in c.error("CONFIG", "SET", "backup-dir", "/tmp")
        c("ACL", "SETUSER", "reader", "on", ">r", "~*", "+@all", "-@dangerous")
    with server.client(user="reader", password="r") as c:
        assert isinstance(c.ask("BACKUP", "OPEN"), ReplyError)


@test
def each_restore_puts_tokens_a_day_further_ahead():
    """Ahead of where the old cluster is by now, which the backup's revisions don't tell."""
    day = 24 * 3_600_000 << 12  # as a difference of tokens
    server = Server()
    for hours in (24, 48, 72):
        backup = take(server)
        with server.client() as c:
            last = c("LOCK", "lock", "me", 1000)
        data, text = restore(backup)
        floor = int(text.split("begin above ")[1].split(",")[0])
        assert floor > last + day, f"{last} was given out; {text}"
        assert f"{hours} hours ahead" in text, text
        server = Server(data)


if __name__ == "__main__":
    main()
