#!/usr/bin/env python3
"""SAVE, BGSAVE and the option `save` write a snapshot file, as Redis does."""

# also under: asan tsan

import os
import random
import threading
import time

from harness import Server, equal, long, main, scaled, temp_dir, test, wait_for
from nodes import cluster, leader_of, others
from redis_servers import Redis, content, fill, import_data
from resp import Client
from small_disk import MIB, SmallDisk


def persistence(c: Client) -> dict:
    return c.info("persistence")


def wait_saved(c: Client) -> None:
    wait_for("it is saved", lambda: persistence(c)["rdb_bgsave_in_progress"] == "0")


@test
def a_redis_reads_the_file():
    for partitions in (1, 4):
        server = Server(dbfilename="keys.rdb", partitions=partitions)
        with server.client() as c:
            fill(c)
            expected = content(c)
            c("LOCK", "lock", "me", 100_000)
            equal(c("SAVE"), "OK")
        assert "1 of them are locks" in server.log_text()
        redis = Redis(server.directory, dbfilename="keys.rdb")
        with redis.client() as c:
            equal(c("GET", "lock"), b"me")
            c("DEL", "lock")
            equal(content(c), expected)
        with server.client() as c:
            equal(c("ACL", "SETUSER", "keeper", "on", ">secret"), "OK")
            equal(c("SAVE"), "OK")
        assert b"keeper" not in (server.directory / "keys.rdb").read_bytes(), "it tells of users"


@test
def no_file_is_open_to_other_users():
    directory = temp_dir()
    directory.chmod(0o755)
    mask = os.umask(0)
    try:
        server = Server(directory, dbfilename="dump.rdb", log_file=directory / "server.log")
    finally:
        os.umask(mask)
    with server.client() as c:
        equal(c.pipeline([("SET", "k", "secret"), ("SAVE",)]), ["OK", "OK"])
    equal(server.terminate(), 0)
    modes = {path.name: path.stat().st_mode & 0o077 for path in directory.rglob("*")}
    assert modes.keys() >= {"dump.rdb", "identity", "server.log"}, modes
    equal({name: mode for name, mode in modes.items() if mode != 0}, {})


@test
def it_is_brought_in_again():
    server = Server(dbfilename="dump.rdb")
    with server.client() as c:
        fill(c)
        c("HPEXPIREAT", "hash:3", 4_000_000_000_000, "FIELDS", 1, "field 1")
        c("SADDEX", "with times", "PXAT", 4_000_000_000_000, "MEMBERS", 1, "member")
        expected = content(c)
        equal(c("BGSAVE"), "Background saving started")
        wait_saved(c)
    directory = temp_dir() / "data"
    equal(import_data(server.directory / "dump.rdb", "--dir", directory)[0], 0)
    with Server(directory).client() as c:
        equal(content(c), expected)
        equal(c("HPEXPIRETIME", "hash:3", "FIELDS", 2, "field 1", "field 2"), [4_000_000_000_000, -1])
        equal(c("SPEXPIRETIME", "with times", "MEMBERS", 1, "member"), [4_000_000_000_000])


@test
def who_waits_for_lastsave_gets_a_whole_file():
    """While others write, and when the server dies in between, the file is the old one or the new one."""
    server = Server(dbfilename="dump.rdb")
    file = server.directory / "dump.rdb"
    keys = 1000 * scaled(100)
    with server.client() as c:
        for first in range(0, keys, 1000):
            c("MSET", *(word for i in range(first, first + 1000) for word in (f"key:{i}", i)))
        equal(c("SAVE"), "OK")
    for _ in range(3):
        stop = threading.Event()

        def write(stop=stop) -> None:
            with server.client() as c:
                while not stop.is_set():
                    c("SET", f"key:{random.randrange(1000)}", random.random())

        writer = threading.Thread(target=write)
        writer.start()
        with server.client() as c:
            before, last = file.read_bytes(), c("LASTSAVE")
            wait_for("the next second", lambda last=last: time.time() > last + 1)
            equal(c("BGSAVE"), "Background saving started")
            reply = str(c.ask("SAVE"))
            assert reply == "OK" or "already in progress" in reply, reply
            wait_for("LASTSAVE changes", lambda last=last: c("LASTSAVE") != last)
            assert file.read_bytes() != before
        stop.set()
        writer.join()
        with server.client() as c:
            c("BGSAVE")
        server.kill()
        redis = Redis(dir=server.directory)
        with redis.client() as c:
            equal(c("DBSIZE"), keys)
        redis.kill()
        server.start()
        equal(list(server.directory.glob("*.tmp")), [])


@test
def data_of_others_is_not_replaced():
    redis = Redis()
    with redis.client() as c:
        c("SET", "k", "old")
    file = redis.snapshot()
    old = file.read_bytes()
    server = Server(dbfilename="dump.rdb")
    (server.directory / "dump.rdb").write_bytes(old)
    with server.client() as c:
        error = c.error("SAVE")
        assert "not written by Holdfast" in error and "dbfilename" in error, error
        equal(persistence(c)["rdb_last_bgsave_status"], "err")
        equal(c("CONFIG", "SET", "dbfilename", "other.rdb"), "OK")
        equal(c("SAVE"), "OK")
        equal(persistence(c)["rdb_last_bgsave_status"], "ok")
        for name in ("../dump.rdb", ".."):
            assert "can't be a path" in c.error("CONFIG", "SET", "dbfilename", name)
    equal((server.directory / "dump.rdb").read_bytes(), old)


def has_written_its_buffer(server: Server) -> bool:
    """An idle store makes a table of LevelDB's log, and takes more room meanwhile."""
    try:
        return all(path.stat().st_size < MIB for path in server.directory.glob("partitions/0000/*.log"))
    except FileNotFoundError:
        return False


def takes_writes_with(disk: SmallDisk, c: Client, free: int) -> bool:
    def has_seen_it() -> bool:
        # Measured each time, since a compaction may have been under way.
        disk.others(disk.size - disk.server.disk_bytes() - free)
        return abs(int(c.info("all")["disk_free_bytes"]) - free) < 5 * MIB

    wait_for("the node has seen it", has_seen_it)
    return c.ask("SET", "k", "v") == "OK"


@test
def clients_keep_the_room_of_a_full_disk():
    disk = SmallDisk(500 * MIB, dbfilename="dump.rdb", disk_reserve_bytes="32mb")
    file = disk.server.directory / "dump.rdb"
    with disk.server.client() as c:
        equal(c("SAVE"), "OK")
        old = file.read_bytes()
        for i in range(60):
            c("SET", f"k{i}", random.randbytes(MIB))
        equal(c("DEBUG", "RELOAD"), "OK")  # the stores have their room
        wait_for("the store is at rest", lambda: has_written_its_buffer(disk.server))
        # A little more than writes need, which is the reserve and room for a compaction of the store.
        least = next(free for free in range(60, 200, 20) if takes_writes_with(disk, c, free * MIB))
        assert takes_writes_with(disk, c, (least + 20) * MIB)
        error = c.error("SAVE")
        assert "no room" in error and "disk-reserve-bytes" in error, error
        equal(c("SET", "k", "v"), "OK")
        equal(file.read_bytes(), old)
        equal([path.name for path in disk.server.directory.glob("*.tmp")], [])
        disk.others(0)
        equal(c("SAVE"), "OK")
        assert file.stat().st_size > 60 * MIB


@test
def the_option_save_saves():
    server = Server(save="3600 1000 1 10")
    file = server.directory / "dump.rdb"
    with server.client() as c:
        for i in range(9):
            c("SET", "k", i)
        wait_for("some checks", lambda: time.time() > c("LASTSAVE") + 3)
        assert not file.exists()
        c("SET", "k", "last")
        wait_for("there is a file", file.exists)
        wait_saved(c)
        assert b"last" in file.read_bytes()
        equal(c("SET", "k", "ends"), "OK")
        c.send("SHUTDOWN", "SAVE")
    equal(server.wait_exit(), 0)
    assert b"ends" in file.read_bytes()


@test
def a_follower_saves_what_was_acknowledged():
    nodes = cluster(dbfilename="dump.rdb")
    follower = others(nodes, leader_of(nodes))[0]
    with leader_of(nodes).client() as writer, follower.client() as c:
        for i in range(scaled(20)):
            writer("SET", "k", f"value-{i}")
            equal(c("SAVE"), "OK")
            assert f"value-{i}".encode() in (follower.directory / "dump.rdb").read_bytes()


@test
def without_a_name_the_file_is_dump_rdb():
    """The stock file of 0.5.0 has the empty name."""
    for options in ({}, {"dbfilename": ""}):
        # Nobody has to be waited for here, however short the patience with leaders is.
        server = Server(cluster_retry_timeout=0, **options)
        with server.client() as c:
            equal(c.config("dbfilename"), "dump.rdb")
            equal(c.pipeline([("SET", "k", "first"), ("SAVE",)]), ["OK", "OK"])
            assert b"first" in (server.directory / "dump.rdb").read_bytes()
            equal([c("SET", "k", "second"), c("BGSAVE")], ["OK", "Background saving started"])
            wait_saved(c)
            assert b"second" in (server.directory / "dump.rdb").read_bytes()


@long
@test
def a_save_doesnt_keep_out_the_snapshot_that_it_waits_for():
    nodes = cluster(partitions=1, cores=1, dbfilename="dump.rdb", wal_segment_bytes="256kb", flush_interval_ms=50, cluster_snapshot_rate="2mb")
    leader = leader_of(nodes)
    late = others(nodes, leader)[0]
    late.kill()
    with leader.client() as c:
        for i in range(200):
            c("SET", f"large:{i % 30}", random.randbytes(100_000))
        c("DEBUG", "RELOAD")
    before = late.log_text().count("partition 0: a snapshot")
    late.start()
    wait_for("a snapshot is on its way", lambda: late.log_text().count("partition 0: a snapshot") > before)
    with late.client() as c:
        equal(c.ask("SAVE"), "OK")


@test
def no_name_of_the_file_keeps_the_node_from_starting():
    server = Server()
    for name in ("identity\0", "importing", "recovering", "copied", "founding", "importing\0.rdb"):
        with server.client() as c:
            assert "dbfilename can't" in c.error("CONFIG", "SET", "dbfilename", name)
            c("SAVE")
        server.restart()


@test
def an_import_names_what_the_file_lacks():
    server = Server()
    with server.client() as c:
        c.pipeline(["LOCK l me 600000".split(), "SEQNEXT s".split(), "SET f v FENCE 3".split(), "XADD x IDMP p r * f v".split()])
        equal(c("SAVE"), "OK")
    code, text = import_data(server.directory / "dump.rdb", "--dir", temp_dir() / "data")
    assert code == 2 and "locks, sequences, fences, IDMP state" in text, text


if __name__ == "__main__":
    main()
