#!/usr/bin/env python3
"""Damaged stores are found and replaced from the other copies, and copies are compared."""

# long tests: faults
# also under: asan tsan

import contextlib
import random
import shutil
import struct
import subprocess
import time
from pathlib import Path

from harness import BINARY, Server, equal, long, main, refused_start, temp_dir, test, wait_for
from nodes import cluster, lead_all, leader_of, members, node_id, others, paused, raft
from resp import Closed
from wal_files import flip

VALUES = {f"k{i}": random.Random(i).randbytes(1000) for i in range(400)}


def fill(server: Server) -> None:
    with server.client() as c:
        equal(set(c.pipeline([("SET", *pair) for pair in VALUES.items()])), {"OK"})


def has_all(server: Server) -> None:
    with server.client() as c:
        equal(c.pipeline([("GET", key) for key in VALUES]), list(VALUES.values()))


def ask(server: Server, *words):
    """None while it restarts."""
    with contextlib.suppress(OSError, Closed), server.client() as c:
        return c.ask(*words)
    return None


def check(server: Server, *which) -> list[dict]:
    with server.client(resp=3) as c:
        return c("CLUSTER", "CHECK", *which)


def figure(server: Server, name: str) -> int:
    with server.client() as c:
        return int(c.info("persistence")[name])


def whole(nodes: list[Server]) -> None:
    """A node that has logged its restart may still say that it is ready, and close its connections next."""

    def is_whole() -> bool:
        with contextlib.suppress(OSError, Closed):
            return are_ready() and {one[b"status"] for one in check(nodes[0])} == {b"equal"} and are_ready()
        return False

    def are_ready() -> bool:
        return all(ask(each, "CLUSTER", "READY") == "OK" for each in nodes)

    wait_for("all are ready, and the copies are equal", is_whole)


def start_all(nodes: list[Server]) -> None:
    for each in nodes:
        each.launch()
    for each in nodes:
        each.wait_ready()


def kill_all(nodes: list[Server]) -> None:
    for each in nodes:
        each.kill()


def with_tables(size=3, partitions=1, **options) -> list[Server]:
    """A check writes the stores, and a start turns LevelDB's log into a table."""
    nodes = cluster(size, partitions=partitions, **options) if size > 1 else [Server(partitions=partitions)]
    fill(nodes[0])
    whole(nodes)
    kill_all(nodes)
    start_all(nodes)
    whole(nodes)
    return nodes


def store(server: Server, partition=0) -> Path:
    return server.directory / f"partitions/{partition:04}"


def largest(folder: Path, pattern="*.ldb") -> Path:
    return max(folder.glob(pattern), key=lambda path: path.stat().st_size)


def rot(folder: Path, pattern="*.ldb") -> None:
    path = largest(folder, pattern)
    flip(path, path.stat().st_size // 2)


def logs(server: Server, text: str) -> None:
    wait_for(f"its log says: {text}", lambda: text in server.log_text())


@test
def two_nodes_with_different_damaged_partitions_start():
    nodes = with_tables(partitions=2)
    kill_all(nodes)
    for partition in (0, 1):
        rot(store(nodes[partition], partition))
    start_all(nodes[:2])  # each needs the other's vote
    for each in nodes[:2]:
        logs(each, "its state is the snapshot")
    nodes[2].start()
    whole(nodes)
    has_all(nodes[0])
    equal([figure(each, "store_damages") for each in nodes], [1, 1, 0])
    equal([mark for each in nodes for mark in each.directory.rglob("DAMAGED")], [])


@test
def a_damaged_value_file_is_repaired_from_another_copy():
    nodes = _, damaged, _ = cluster(partitions=1)
    whole(nodes)
    values = {f"large{i}": random.randbytes(100_000) for i in range(100)}
    with nodes[0].client() as c:
        equal(set(c.pipeline([("SET", *pair) for pair in values.items()])), {"OK"})
    whole(nodes)
    rot(store(damaged), "*.values")
    equal(ask(damaged, "CONFIG", "SET", "scrub-interval", 1), "OK")
    logs(damaged, ".values: it is damaged")
    logs(damaged, "its state is the snapshot")
    whole(nodes)
    equal(figure(damaged, "store_damages"), 1)
    with damaged.client() as c:
        assert c.pipeline([("GET", key) for key in values]) == list(values.values()), "other values"


@test
def a_damaged_node_with_the_longest_log_passes_it_on():
    nodes = damaged, behind, gone = with_tables(flush_interval_ms=3_600_000)
    lead_all(gone, 1)
    whole(nodes)
    behind.kill()
    equal(ask(gone, "SET", "last", 1), "OK")
    kill_all([damaged, gone])
    rot(store(damaged))
    start_all([damaged, behind])
    wait_for("the write is there", lambda: ask(behind, "GET", "last") == b"1")


@test
def writes_go_on_with_the_vote_of_a_node_that_waits_for_its_snapshot():
    damaged, sound, gone = with_tables(cluster_snapshot_rate="1mb")
    for i in range(30):
        equal(ask(sound, "SET", f"large{i}", bytes(1_000_000)), "OK")
    check(sound)
    kill_all([damaged, gone])
    rot(store(damaged))
    logs(damaged.start(), "a snapshot of index")
    with damaged.client() as c:
        equal([c("INCR", "n") for _ in range(3)], [1, 2, 3])
        equal((c("READONLY"), c("GET", "k1")), ("OK", VALUES["k1"]))
        assert "catching up" in c.error("CLUSTER", "READY")
        assert "being repaired" in c.error("CLUSTER", "TRANSFER", 0, node_id(damaged))
    equal(raft(damaged)["repairing"], "1")
    assert (store(damaged) / "DAMAGED").exists()
    equal(ask(sound, "CONFIG", "SET", "cluster-snapshot-rate", "128mb"), "OK")
    wait_for("it is repaired", lambda: raft(damaged)["repairing"] == "0")


@test
def stores_that_cant_be_opened_or_are_gone_are_replaced():
    nodes = with_tables(partitions=4)
    damaged = nodes[1]
    damaged.kill()
    flip(largest(store(damaged, 0), "MANIFEST-*"), 30)
    largest(store(damaged, 1)).unlink()
    (store(damaged, 2) / "CURRENT").unlink()
    shutil.rmtree(store(damaged, 3))
    damaged.start()
    whole(nodes)
    equal(damaged.log_text().count("has no vote in that group"), 4)
    damaged.restart()
    nodes[0].kill()
    lead_all(damaged, 4)
    has_all(damaged)


@test
def a_node_with_a_damaged_meta_store_admits_no_client_before_it_has_the_users():
    nodes = with_tables()
    equal(ask(nodes[0], "ACL", "SETUSER", "default", "-get"), "OK")
    whole(nodes)
    kill_all(nodes)
    (nodes[0].directory / "meta/DAMAGED").touch()
    nodes[0].launch()
    logs(nodes[0], "clients have to wait until this node knows the users")
    equal(ask(nodes[0], "PING"), None)
    start_all(nodes[1:])
    nodes[0].wait_ready()
    assert str(ask(nodes[0], "GET", "k1")).startswith("NOPERM")
    whole(nodes)


@test
def a_scrub_finds_damage_at_a_leader_which_hands_over_and_restarts():
    nodes = with_tables()
    damaged = min(nodes, key=node_id)
    lead_all(damaged, 1)
    rot(store(damaged))
    equal(ask(damaged, "CONFIG", "SET", "scrub-interval", 1), "OK")
    wait_for("it isn't ready", lambda: "damaged store" in str(ask(damaged, "CLUSTER", "READY")))
    logs(damaged, "restarts to replace")
    whole(nodes)
    equal([figure(damaged, name) for name in ("stores_damaged", "store_damages")], [0, 1])
    equal(Path(f"/proc/{damaged.pid}/comm").read_text(), "holdfast\n")


@test
def damage_that_stops_a_write_restarts_the_node_at_once():
    nodes = with_tables(flush_interval_ms=10)
    damaged = others(nodes, leader_of(nodes))[0]
    rot(store(damaged))
    with leader_of(nodes).client() as c:
        c.pipeline([("APPEND", key, "x") for key in VALUES])
    logs(damaged, "LevelDB write failed")
    whole(nodes)


@test
def a_split_finds_a_damaged_parent():
    nodes = with_tables()
    damaged = others(nodes, leader_of(nodes))[0]
    rot(store(damaged))
    equal(ask(leader_of(nodes), "CLUSTER", "SPLIT", 0), 2)
    logs(damaged, "restarts to replace")
    whole(nodes)
    wait_for("the parent is deleted", lambda: not store(damaged).exists())
    has_all(damaged)


def merge_of_damaged(partitions: list[int]) -> None:
    """The last nodes have a bad block in these partitions."""
    nodes = with_tables(partitions=2)
    lead_all(nodes[0], 2)
    for each, partition in zip(reversed(nodes), partitions):
        rot(store(each, partition))
    ask(nodes[0], "CLUSTER", "MERGE", 0)
    logs(nodes[2], "restarts to replace")
    wait_for("the parents are deleted", lambda: not any(store(each).exists() for each in nodes), 90)
    whole(nodes)
    has_all(nodes[2])


@test
def a_child_keeps_its_votes_when_a_merge_finds_damage_at_two_nodes():
    merge_of_damaged([0, 1])


@long
@test(150)
def a_child_that_no_node_could_copy_is_made_from_its_repaired_parents():
    merge_of_damaged([0, 1, 1])


@test
def one_of_two_nodes_keeps_its_vote_though_its_store_wont_open_again():
    nodes = with_tables(2)
    damaged = min(nodes, key=node_id)
    flip(largest(store(damaged), "MANIFEST-*"), 30)
    equal(ask(damaged, "CONFIG", "SET", "scrub-interval", 1), "OK")
    logs(damaged, "keeps its vote")
    whole(nodes)


@test
def a_node_that_the_leader_needs_keeps_its_log_until_a_file_is_back():
    nodes = leader, damaged = with_tables(2)
    lead_all(leader, 1)
    damaged.kill()
    table = largest(store(damaged))
    away = table.rename(table.with_suffix(".away"))
    logs(damaged.start(), "has no vote")
    wait_for("the leader steps down", lambda: raft(leader)["role"] != "leader")
    damaged.kill()
    away.rename(table)
    damaged.start()
    whole(nodes)


@test
def a_node_with_a_broken_configuration_leaves_the_restart_to_the_operator():
    file = temp_dir() / "holdfast.yaml"
    file.write_text("maxclients: 100\n")
    nodes = cluster(partitions=1, config=file)
    one = min(nodes, key=node_id)
    file.write_text("maxclients: many\n")
    equal(ask(one, "CLUSTER", "REPAIR", 0, node_id(one)), "OK")
    logs(one, "can't do that by itself")
    equal(one.terminate(), 0)
    file.write_text("maxclients: 100\n")
    logs(one.start(), "keeps its vote")
    whole(nodes)


@test
def the_eleventh_restart_within_an_hour_is_an_exit():
    nodes = cluster(partitions=1)
    one = min(nodes, key=node_id)
    equal(one.terminate(), 0)
    (one.directory / "damages").write_text(f"0 0 10 {int(time.time()) - 3000}\n")
    one.start()
    whole(nodes)
    equal(ask(one, "CLUSTER", "REPAIR", 0, node_id(one)), "OK")
    equal(one.wait_exit(), 1)
    assert "replace its disk" in one.log_text()
    logs(one.start(), "keeps its vote")
    whole(nodes)


@test
def a_recovery_takes_no_damaged_store():
    nodes = first, second, _ = with_tables(partitions=3)
    kill_all(nodes)
    rot(store(first, 2))
    forge(largest(store(first)))
    for folder in (store(first), first.directory / "meta"):
        (folder / "DAMAGED").touch()
    (store(second, 1) / "CURRENT").unlink()

    def tool(*words):
        return subprocess.run([BINARY, *words], capture_output=True, text=True, check=False)

    equal(tool("--inspect", first.directory, second.directory).stdout.count("damaged here"), 4)
    assert "is damaged: name a node" in tool("--recover", first.directory, "--yes").stderr
    done = tool("--recover", first.directory, "--with", second.directory, "--yes")
    equal(done.returncode, 0, done.stderr)
    equal(done.stdout.count("isn't used"), 4)
    has_all(first.start())


def recover_from_damaged_parents() -> None:
    # The leader of meta comes first: the merge has to begin right after the pause.
    nodes = first, second, third = sorted(with_tables(partitions=2), key=lambda each: raft(each, "meta")["role"] != "leader")
    lead_all(first, 2)
    for each, partition in zip(nodes, (0, 0, 1)):
        rot(store(each, partition))
    with paused(second):
        ask(first, "CLUSTER", "MERGE", 0)
        logs(first, "restarts to replace")
        kill_all(nodes)
    done = subprocess.run([BINARY, "--recover", first.directory, "--with", third.directory, "--yes"], capture_output=True, text=True, timeout=30)
    equal(done.returncode, 0, done.stderr)
    has_all(first.start())
    first.kill()


@test
def a_recovery_replaces_a_damaged_parent():
    recover_from_damaged_parents()


@long
@test(300)
def a_recovery_undoes_a_merge_that_has_no_store():
    # Only at times has the node recorded the merge as done when it finds the damage.
    for _ in range(8):
        recover_from_damaged_parents()


@test
def a_damaged_leader_lets_a_replacement_in():
    damaged, lost, third = with_tables()
    lead_all(damaged, 1)
    rot(store(damaged))
    lost.kill()
    shutil.rmtree(lost.directory)
    lost.start()
    wait_for("the new node has arrived", lambda: members(third, 4))
    assert "a store is damaged" in damaged.log_text()


@test
def the_only_copy_stays_in_use():
    (server,) = with_tables(1)
    table = largest(store(server))
    sound = table.read_bytes()
    rot(store(server))
    (result,) = check(server, 0)
    assert result[b"status"] == b"incomplete" and "checksum" in str(result), result
    logs(server, "last sound copy")
    equal([ask(server, *words) for words in (("SET", "new", 1), ("CLUSTER", "READY"))], ["OK", "OK"])
    has_all(server)
    equal(figure(server, "stores_damaged"), 1)
    assert "store is damaged" in str(ask(server, "CLUSTER", "SPLIT", 0))
    assert "only copy" in str(ask(server, "CLUSTER", "REPAIR", 0, node_id(server)))
    equal(server.terminate(), 0)
    assert "checksum" in refused_start(server.command()[1:])
    table.write_bytes(sound)
    has_all(server.start())


@long
@test(150)
def of_three_damaged_copies_one_goes_on_serving():
    nodes = with_tables()
    for each in nodes:
        rot(store(each))
    check(nodes[0])
    wait_for("two wait for a snapshot", lambda: sum("keeps its vote" in each.log_text() for each in nodes) == 2, 60)
    (last,) = (each for each in nodes if "keeps its vote" not in each.log_text())
    wait_for("the last one warns", lambda: "last sound copy" in last.log_text(), 60)
    has_all(last)


@test
def a_scrub_writes_a_damaged_log_of_leveldb_again():
    server = Server(partitions=1, flush_table_bytes=0)
    fill(server)
    check(server)
    rot(store(server), "*.log")
    equal(ask(server, "CONFIG", "SET", "scrub-interval", 1), "OK")
    wait_for("a pass is over", lambda: figure(server, "scrub_last_time"))
    equal([figure(server, name) for name in ("stores_damaged", "store_damages")], [0, 1])
    has_all(server.restart())


def forge(table: Path) -> None:
    """Changes a value in the first block, and gives that the right CRC-32C."""

    def trailers(data):
        crc = 0xFFFFFFFF
        for byte in data:
            crc ^= byte
            for _ in range(8):
                crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
            done = crc ^ 0xFFFFFFFF
            yield struct.pack("<I", ((done >> 15 | done << 17) + 0xA282EAD8) % 2**32)

    data = bytearray(table.read_bytes())
    end = next(at for at, trailer in enumerate(trailers(data), 1) if data[at : at + 4] == trailer)
    data[500] ^= 1
    data[end : end + 4] = list(trailers(data[:end]))[-1]
    table.write_bytes(data)


@test
def a_copy_that_differs_is_reported_and_replaced_on_request():
    nodes = with_tables()
    wrong, right, _ = sorted(nodes, key=node_id)
    forge(largest(store(wrong)))
    for each in nodes:
        equal(ask(each, "CONFIG", "SET", "scrub-interval", 1), "OK")
    wait_for("all nodes tell", lambda: all(figure(each, "check_differing_partitions") for each in nodes))
    for each in nodes:
        equal(ask(each, "CONFIG", "SET", "scrub-interval", 0), "OK")
    result = wait_for("all copies answer", lambda: "unchecked" not in str(one := check(right, 0)[0]) and one)
    equal((result[b"status"], result[b"differences"]), (b"different", [[0, 255]]))
    first, second, third = result[b"copies"].values()
    assert first != second == third, result
    assert "send the command to the node" in str(ask(right, "CLUSTER", "REPAIR", 0, node_id(wrong)))
    equal(ask(wrong, "CLUSTER", "REPAIR", 0, node_id(wrong)), "OK")
    logs(wrong, "restarts to replace")
    whole(nodes)
    wait_for("the alert ends", lambda: not figure(right, "check_differing_partitions"))


@test
def a_check_names_the_copies_that_it_couldnt_read():
    nodes = cluster(partitions=1)
    name = node_id(nodes[2]).encode()
    with paused(nodes[2]):
        (result,) = check(nodes[0], "meta")
    equal((result[b"id"], result[b"status"], result[b"copies"][name]), (b"meta", b"incomplete", b"unchecked: the node is down or busy"))
    for words, cause in ((["CHECK", 7], "Invalid partition"), (["CHECK", 0, 0], "syntax"), (["REPAIR", 0, "x"], "Invalid node id")):
        assert cause in str(ask(nodes[0], "CLUSTER", *words))


if __name__ == "__main__":
    main()
