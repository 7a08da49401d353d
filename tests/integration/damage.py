#!/usr/bin/env python3
"""What nodes have confirmed is on disk, and a log that was damaged since is noticed."""

import ctypes
import struct
import subprocess

from harness import Server, equal, main, refused_start, test, wait_for
from nodes import cluster, leader_of, others, raft
from wal_files import flip, frames, newest_segment


@test
def P06_nodes_of_a_cluster_sync_whatever_durability_says():
    nodes = cluster(durability="os")
    with leader_of(nodes).client() as c:
        for i in range(20):
            equal(c("SET", f"k{i}", i), "OK")
    for each in nodes:
        with each.client() as c:
            equal(c("CONFIG", "GET", "durability"), [b"durability", b"fsync"])
            equal(c("CONFIG", "GET", "appendfsync"), [b"appendfsync", b"always"])
        assert "durability: os has no effect" in each.log_text(), each.log_tail()
        each.kill()
        found = frames(newest_segment(each.directory))
        assert len(found) > 2, "a log with hardly anything in it"
        # Each frame says that the one before it was synced.
        equal(found[-1].synced, found[-1].offset, "synced when the last frame was written")


def damage_last_frame(server: Server) -> None:
    segment = newest_segment(server.directory)
    flip(segment, frames(segment)[-1].records + 5)


def kill_and_damage_last_frame(server: Server) -> None:
    """Once the log is quiet, and has noted that the frame is durable."""
    segment = newest_segment(server.directory)
    note = server.directory / "wal/0000.synced"
    wait_for("it is noted", lambda: note.exists() and note.read_bytes()[32:40] == struct.pack("<Q", frames(segment)[-1].end))
    server.kill()
    damage_last_frame(server)


@test
def P42_a_single_node_says_what_was_damaged_and_goes_on_when_told_to():
    server = Server(partitions=1, flush_interval_ms=3_600_000)
    with server.client() as c:
        equal(c("SET", "first", 1), "OK")
        equal(c("SET", "last", 1), "OK")
    kill_and_damage_last_frame(server)
    for _ in range(2):  # nothing is cut off meanwhile
        why = refused_start(server.command()[1:])
        assert str(newest_segment(server.directory)) in why and "damaged at offset" in why, why
    # The message ends with what has to be done to go on.
    subprocess.run(why.split("start without them after: ")[1], shell=True, check=True)
    server.start()
    with server.client() as c:
        equal(c("GET", "first"), b"1")
        equal(c("GET", "last"), None)


@test
def P42_a_torn_tail_is_cut_off_without_a_word():
    server = Server()
    with server.client() as c:
        equal(c("SET", "k", 1), "OK")
    server.kill()
    segment = newest_segment(server.directory)
    end = frames(segment)[-1].end
    with segment.open("r+b") as file:  # half a frame, never finished
        file.seek(end)
        file.write(b"x" * 100)
    server.start()
    with server.client() as c:
        equal(c("GET", "k"), b"1")


@test
def P42_a_header_among_leftovers_that_passes_by_chance_is_no_damage():
    """A file that is used again has up to a million old headers, and their check has 32 bits."""
    xxh3 = ctypes.CDLL("libxxhash.so.0").XXH3_64bits_withSeed
    xxh3.argtypes, xxh3.restype = (ctypes.c_char_p, ctypes.c_size_t, ctypes.c_uint64), ctypes.c_uint64
    server = Server()
    with server.client() as c:
        equal(c("SET", "k", 1), "OK")
    server.kill()
    segment = newest_segment(server.directory)
    magic, _, core, node, boot, seq = struct.unpack_from("<QIIQQQ", segment.read_bytes())
    at = frames(segment)[-1].end + 800
    seed = xxh3(struct.pack("<QQIQ", node, boot, core, seq), 28, magic) ^ at * 0x9E3779B97F4A7C15 % 2**64
    check = xxh3(struct.pack("<IQQ", 48, at, 1), 20, seed) % 2**32
    with segment.open("r+b") as file:
        file.seek(at)
        file.write(struct.pack("<IIQQ", 48, check, at, 1) + b"x" * 48)
    with server.start().client() as c:
        equal(c("GET", "k"), b"1")


@test
def P42_a_damaged_follower_gets_what_it_lost_from_the_others():
    nodes = cluster(partitions=1, flush_interval_ms=3_600_000)
    leader = leader_of(nodes)
    damaged, other = others(nodes, leader)
    with leader.client() as c:
        for i in range(100):
            equal(c("SET", f"k{i}", i), "OK")
    wait_for("both have it", lambda: raft(damaged)["applied"] == raft(leader)["last"])
    last = int(raft(damaged)["last"])
    kill_and_damage_last_frame(damaged)
    # The leader and the damaged node aren't enough to elect anybody.
    other.kill()
    damaged.launch()
    wait_for("it says so", lambda: "This node gets what it lacks from the others" in damaged.log_text())
    wait_for("the leader makes way", lambda: raft(leader)["role"] != "leader")
    # A write waits two seconds for a leader: the damaged node's vote would give it one.
    with leader.client() as c:
        reply = str(c.ask("SET", "k", "v"))
    assert reply.startswith(("CLUSTERDOWN ", "TRYAGAIN ")), reply
    other.start()
    damaged.wait_ready()
    wait_for("it is repaired", lambda: raft(damaged)["repairing"] == "0" and int(raft(damaged)["last"]) > last)
    # Now its vote is enough again.
    other.kill()
    with leader_of([leader, damaged]).client() as c:
        wait_for("writes are taken", lambda: c.ask("SET", "k", "v") == "OK")
        for i in range(100):
            equal(c("GET", f"k{i}"), str(i).encode())
    damaged.restart()
    wait_for("it goes on", lambda: raft(damaged)["repairing"] == "0")


@test
def P42_a_follower_learns_from_its_leader_that_it_lost_something():
    nodes = cluster(flush_interval_ms=3_600_000)
    leader = leader_of(nodes)
    damaged, other = others(nodes, leader)
    with leader.client() as c:
        for i in range(100):
            equal(c("SET", f"k{i}", i), "OK")
        wait_for("both have it", lambda: raft(damaged)["applied"] == raft(leader)["last"])
        damaged.kill()
        # As the first release leaves it: nothing tells that the last frame was durable.
        for note in (damaged.directory / "wal").glob("*.synced"):
            note.unlink()
        damage_last_frame(damaged)
        damaged.start()
        wait_for("it takes part", lambda: raft(damaged)["leader"] != "0" * 16)
        wait_for("writes are taken", lambda: c.ask("SET", "k", "v") == "OK")
    wait_for("it has everything", lambda: raft(damaged)["applied"] == raft(leader_of(nodes))["last"])
    equal(raft(damaged)["repairing"], "0")
    assert "the disk has lost what this node had confirmed" in damaged.log_text(), damaged.log_tail()
    # Everything that was acknowledged is there without the former leader.
    leader.kill()
    with leader_of([damaged, other]).client() as c:
        for i in range(100):
            equal(c("GET", f"k{i}"), str(i).encode())


if __name__ == "__main__":
    main()
