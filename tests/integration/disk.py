#!/usr/bin/env python3
"""A disk without room, and a process with few descriptors."""

# long tests: faults

import random
import time
from pathlib import Path

import harness
from harness import PATIENCE, Server, equal, long, ports, temp_dir, test, wait_for
from nodes import begin_removal, cluster, lead_all, members, node, node_id, others, raft, voters
from placed import hears_no_more, move, placed, places, stay, without
from redis_servers import Redis
from resp import Push
from shapes import ready
from small_disk import MIB, SHIM, SmallDisk


def write_until_refused(c, least: int, most: int) -> list[str]:
    """Sets values of 10,000 bytes until there is no room for more, also when the stores have them all; the keys."""
    keys = []
    refused = 0
    while refused < (10 if len(keys) >= least else 20 * PATIENCE):  # room comes back store by store
        assert len(keys) < most, "the disk is full, and writes are still accepted"
        names = [f"k{len(keys) + i}" for i in range(50)]
        replies = c.pipeline([("SET", name, random.randbytes(10_000)) for name in names])
        wrong = [reply for reply in replies if reply != "OK" and not str(reply).startswith("MISCONF ")]
        equal(wrong, [], "replies of SET")
        taken = [name for name, reply in zip(names, replies, strict=True) if reply == "OK"]
        keys += taken
        refused = 0 if taken else refused + 1
        if len(taken) < len(names):
            time.sleep(0.2)
    return keys


def accepts(c) -> bool:
    return c.ask("SET", "new", "value") == "OK"


@long
@test
def P43_writes_stop_before_the_disk_is_full():
    """What was accepted fits, whatever the stores have yet to write; deleting makes room again."""
    disk = SmallDisk(200 * MIB, disk_reserve_bytes="32mb", partitions=8, flush_interval_ms=60_000, wal_segment_bytes="4mb")
    with disk.server.client() as c:
        for _ in range(3):
            keys = write_until_refused(c, 2000, 20_000)
            assert len(keys) >= 2000, f"refused after {len(keys)} values of 10 KB"
            equal(c("EXISTS", *keys), len(keys))
            equal(c("UNLINK", *keys[:3]), 3)
            equal(c("FLUSHALL"), "OK")
            wait_for("writes are accepted after FLUSHALL", lambda: accepts(c), 15)


@test
def P43_others_fill_the_disk():
    """Reads and what makes room work on, also after a start; nothing acknowledged is lost."""
    disk = SmallDisk(400 * MIB, disk_reserve_bytes="32mb", partitions=2, flush_interval_ms=500)
    with disk.server.client() as c:
        for i in range(0, 2000, 50):
            c.pipeline([("SET", f"k{k}", random.randbytes(10_000)) for k in range(i, i + 50)])
        c("DEBUG", "RELOAD")
        ballast = disk.server.directory / "ballast"
    left = 2000
    for _ in range(3):
        wait_for("the ballast is whole", lambda: ballast.exists() and ballast.stat().st_size == 16 * MIB)
        disk.fill()
        with disk.server.client() as c:
            wait_for("writes are refused", lambda: not accepts(c))
            assert c.error("LOCK", "l", "me", 1000).startswith("MISCONF ")
            assert "MISCONF" in c.error("EVAL", "return redis.call('SET', KEYS[1], 'x')", 1, "k1")
            equal(c("UNLOCK", "nothing", "me"), 0)
            equal(c("LOCK", "nothing", "me", 1000, "XX"), None)
            equal(c("EXPIRE", "k1", 1000), 1)
            equal(c("EVAL", "return redis.call('PERSIST', KEYS[1])", 1, "k1"), 1)
            there = c("EXISTS", f"k{left - 1}", f"k{left - 2}", "new")
            equal(c("DEL", f"k{left - 1}", f"k{left - 2}", "new"), there)
            left -= 2
            equal(len(c("GET", "k1")), 10_000)
        disk.restart()
        with disk.server.client() as c:
            equal(c("DBSIZE"), left)
            disk.others(0)
            wait_for("writes are accepted when there is room", lambda c=c: accepts(c))
            equal(c("DEL", "new"), 1)


def says(server: Server, text: str) -> int:
    return server.log_text().count(text)


@test
def P43_log_and_info_tell_of_a_full_disk():
    disk = SmallDisk(200 * MIB, disk_reserve_bytes="32mb", flush_interval_ms=200)
    server = disk.server
    with server.client() as c:

        def status():
            found = c.info("persistence")
            return found["aof_last_write_status"], found["rdb_last_bgsave_status"]

        equal(status(), ("ok", "ok"))
        for times in (1, 2):
            disk.fill()
            wait_for("INFO says so", lambda: status()[0] == "err")
            wait_for("the log says so", lambda times=times: says(server, "disk full: ") == times)
            assert not accepts(c)
            disk.others(0)
            wait_for("it is over", lambda: status() == ("ok", "ok"))
            wait_for("the log says that, too", lambda times=times: says(server, "disk has room again: ") == times)
            assert accepts(c)
        equal(says(server, "disk full: "), 2)


@long
@test
def an_archive_that_fails_leaves_room_for_writes():
    place = temp_dir() / "file"
    place.write_text("in the way")
    archive = {"log_archive_dir": place / "archive", "log_archive_interval": 1}
    often = {"wal_segment_bytes": "1mb", "flush_interval_ms": 200, "flush_max_bytes": "1mb"}
    disk = SmallDisk(170 * MIB, disk_reserve_bytes="16mb", **archive, **often)
    with disk.server.client() as c:
        value = random.randbytes(1_000_000)
        for i in range(180):
            wait_for("there is room", lambda i=i: c.ask("SET", f"k{i % 10}", value) == "OK", 5)


@test
def a_full_follower_holds_up_nobody():
    first = node()
    second = node(first)
    seed = f"127.0.0.1:{first.options['cluster_port']}"
    entry = {"cluster_port": ports.take(), "cluster_secret": "secret", "join": seed}
    disk = SmallDisk(200 * MIB, disk_reserve_bytes="32mb", flush_interval_ms=500, **entry)
    full = disk.server
    for each in (first, second, full):
        wait_for("all are members", lambda each=each: voters(each, 3) and members(each, 3))
    with first.client() as c:
        wait_for("another one leads", lambda: c.ask("CLUSTER", "TRANSFER", 0, node_id(first)) == "OK")
        disk.fill()
        for _ in range(100):
            replies = c.pipeline([("SET", f"k{i}", random.randbytes(10_000)) for i in range(50)])
            equal(set(replies), {"OK"})
        assert full.is_running()
        committed = int(raft(first)["commit"])
        disk.others(0)
        wait_for("it catches up", lambda: int(raft(full)["applied"]) >= committed)


@test
def a_script_that_meets_a_full_disk_runs_whole_or_not_at_all():
    move = "redis.call('rpush', KEYS[2], redis.call('lpop', KEYS[1]))"
    server = Server(partitions=1)
    with server.client() as c:
        c("RPUSH", "todo", *["job"] * 4)
        c("FUNCTION", "LOAD", f"#!lua name=jobs\nredis.register_function('move', function(KEYS) {move} end)")
    with server.restart(disk_reserve_bytes="1000000gb").client() as c:
        wait_for("writes are refused", lambda: not accepts(c))
        assert c.error("EVAL", "redis.call('del', 'none') redis.call('rpush', KEYS[2], 'job')", 2, "todo", "doing").startswith("MISCONF ")
        requests = (("EVAL", move), ("EVAL", "#!lua\n" + move), ("FCALL", "move"), ("ONCE", "id", "EVAL", move))
        for moved, request in enumerate(requests, 1):
            c(*request, 2, "todo", "doing")
            equal((c("LLEN", "todo"), c("LLEN", "doing")), (4 - moved, moved), str(request))


def full_follower_learns_of_users(changes: int) -> None:
    first = node()
    second = node(first)
    disk = SmallDisk(200 * MIB, disk_reserve_bytes="0", cluster_port=ports.take(), cluster_secret="secret",
                     join=f"127.0.0.1:{first.options['cluster_port']}")  # fmt: skip
    for each in (first, second, disk.server):
        wait_for("all are members", lambda each=each: voters(each, 3) and members(each, 3))
    lead_all(first, 1)
    with first.client() as c, disk.server.client() as alice:
        c("ACL", "SETUSER", "alice", "on", ">pw", "~*", "&*", "+@all")
        equal(alice("AUTH", "alice", "pw"), "OK")
        disk.fill()
        c("SET", "k", random.randbytes(3_000_000))
        wait_for("its log waits", lambda: "writes wait until" in disk.server.log_text())
        for round in range(changes):
            c("ACL", "SETUSER", "bob", "on", "resetpass", f">{round}")
        equal(c("ACL", "DELUSER", "alice"), 1)
        equal(alice.wait_closed(), [])
    with disk.server.client() as c:
        assert c.error("AUTH", "bob", changes - 2).startswith("WRONGPASS")
        equal(c("AUTH", "bob", changes - 1), "OK")
    disk.others(0)
    wait_for("it catches up", lambda: raft(disk.server)["applied"] == raft(first)["applied"])


@test
def a_follower_with_a_full_disk_learns_of_users():
    full_follower_learns_of_users(changes=2)


@long
@test(200)
def also_of_more_than_a_partition_sends_without_an_answer():
    full_follower_learns_of_users(changes=70)


def start_on_stalling_disk(server: Server) -> Path:
    """Nothing more gets to its disk while the file exists that this returns."""
    assert SHIM.exists(), f"without {SHIM} no disk would stall"
    stall = temp_dir() / "stall"
    server.launch({"LD_PRELOAD": str(SHIM), "SHIM_STALL": str(stall)})
    server.wait_ready()
    return stall


@test
def a_leader_whose_disk_hangs_lets_another_one_lead():
    first = node(loop_stall_limit=500)
    second = node(first, loop_stall_limit=500)
    seed = f"127.0.0.1:{first.options['cluster_port']}"
    entry = {"cluster_port": ports.take(), "cluster_secret": "secret", "join": seed}
    third = Server(start=False, loop_stall_limit=500, **entry)
    stall = start_on_stalling_disk(third)
    for each in (first, second, third):
        wait_for("all are members", lambda each=each: voters(each, 3) and members(each, 3))
    with first.client() as c:
        wait_for("it leads", lambda: c.ask("CLUSTER", "TRANSFER", 0, node_id(third)) == "OK")
        equal(c("SET", "k", "before"), "OK")
        stall.touch()
        equal(c("SET", "k", "meanwhile"), "OK")
        wait_for("another one leads", lambda: "leader" in (raft(first)["role"], raft(second)["role"]))
        equal(c("SET", "k", "later"), "OK")
        stall.unlink()
    with third.client() as c:
        equal(c("GET", "k"), b"later")


@test
def caches_are_told_before_the_writer_though_the_leaders_disk_lags():
    nodes = stay(placed(size=4, factor=3, partitions=1))
    outside = without(nodes, 0)
    leader = others(nodes, outside)[-1]
    equal(leader.terminate(), 0)
    stall = start_on_stalling_disk(leader)
    with leader.client() as c:
        wait_for("it leads", lambda: c.ask("CLUSTER", "TRANSFER", 0, node_id(leader)) == "OK")
        equal(c("SET", "k", "before"), "OK")
    for each in (leader, outside):
        with each.client(resp=3) as cache, each.client() as writer:
            cache("CLIENT", "TRACKING", "ON", "BCAST")
            wait_for("nothing older is told", lambda cache=cache: hears_no_more(cache))
            stall.touch()
            try:
                equal(writer("SET", "k", "new"), "OK")
                equal(cache("PING"), Push([b"invalidate", [b"k"]]))
                equal(cache.read(), "PONG")
            finally:
                stall.unlink()
            wait_for("its disk has it", lambda: raft(leader)["applied"] == raft(leader)["commit"])
            assert cache.is_silent(0.2), "told twice"


@long
@test
def a_leader_whose_disk_hangs_since_its_election_lets_another_one_lead():
    first, second, third = nodes = cluster(partitions=1, loop_stall_limit=1000, cluster_election_timeout=1500)
    stalls = []
    for each in nodes:
        equal(each.terminate(), 0)
        stalls.append(start_on_stalling_disk(each))
    lead_all(first, 1)
    with first.client() as c, first.client() as transfers:
        equal(c("SET", "k", "before"), "OK")
        wait_for("all have it", lambda: len({raft(each)["applied"] for each in nodes}) == 1)
        term = raft(first)["term"]
        try:
            # The votes wait for the voters' disks until the candidate's own hangs.
            for stall in stalls[:2]:
                stall.touch()
            transfers.send("CLUSTER", "TRANSFER", 0, node_id(third))
            wait_for("it asks for votes", lambda: raft(first)["term"] != term)
            stalls[2].touch()
            for stall in stalls[:2]:
                stall.unlink()
            wait_for("it is elected", lambda: raft(third)["role"] == "leader", 5)
            wait_for("another one leads", lambda: "leader" in (raft(first)["role"], raft(second)["role"]), 5)
            equal(c("SET", "k", "later"), "OK")
        finally:
            for stall in stalls:
                stall.unlink(missing_ok=True)


@test
def leadership_is_offered_once_to_a_node_whose_disk_hangs():
    first, _, third = cluster(partitions=1)
    equal(third.terminate(), 0)
    stall = start_on_stalling_disk(third)
    lead_all(first, 1)
    transfer = ("CLUSTER", "TRANSFER", 0, node_id(third))
    with first.client() as c:
        stall.touch()
        try:
            equal(c("SET", "k", "before"), "OK")
            wait_for("it is tried", lambda: c.ask(*transfer) == "OK")
            equal(c("SET", "k", "later"), "OK")
            assert "can't lead now" in c.error(*transfer)
        finally:
            stall.unlink()
    lead_all(third, 1)


@test
def a_node_whose_disk_hangs_doesnt_repeat_its_report():
    first, _, third = cluster(partitions=1, loop_stall_limit=500)
    equal(third.terminate(), 0)
    stall = start_on_stalling_disk(third)

    def rests() -> bool:
        before = raft(first, "meta")["applied"]
        time.sleep(0.5)
        return raft(first, "meta")["applied"] == before

    ready([third])
    with third.client() as c:
        stall.touch()
        try:
            equal(c("CONFIG", "SET", "weight", 2), "OK")
            wait_for("the meta group's log rests", rests)
        finally:
            stall.unlink()


@test
def a_node_stays_while_the_majority_would_need_a_disk_that_hangs():
    first, second, third = nodes = cluster(partitions=1, loop_stall_limit=500)
    equal(third.terminate(), 0)
    stall = start_on_stalling_disk(third)
    ready(nodes)
    lead_all(first, 1)
    with first.client() as c:
        stall.touch()
        try:
            equal(c("SET", "k", 1), "OK")
            time.sleep(2)  # no command shows its report
            removal = begin_removal(first, node_id(second))
            time.sleep(0.5)  # for a step that must not come
            equal(c("SET", "k", 2), "OK")
        finally:
            stall.unlink()
    equal(removal.read(), "OK")
    wait_for("it has left", lambda: voters(first, 2))


@test
def of_two_nodes_that_leave_the_one_whose_disk_hangs_loses_its_vote_first():
    nodes = stay(placed(size=3, factor=2, partitions=1, loop_stall_limit=500))
    first = nodes[0]
    second, third = sorted(nodes[1:], key=node_id)
    leaving = [node_id(second), node_id(third)]
    move(nodes, 0, [first, second])
    equal(third.terminate(), 0)
    stall = start_on_stalling_disk(third)
    wait_for("it follows again", lambda: raft(third, "meta")["applied"] == raft(first, "meta")["applied"])
    with first.client() as c:
        wait_for("it leads", lambda: c.ask("CLUSTER", "TRANSFER", "meta", node_id(first)) and raft(first, "meta")["role"] == "leader")
        stall.touch()
        try:
            equal(c("ACL", "SETUSER", "before"), "OK")
            time.sleep(2)  # no command shows its report
            for each in leaving:
                begin_removal(first, each)
            wait_for("both have left", lambda: members(first, 1))
            equal(c("ACL", "SETUSER", "later"), "OK")
        finally:
            stall.unlink()


@long
@test
def nothing_is_split_while_a_disk_hangs():
    first, _, third = nodes = cluster(partitions=1, loop_stall_limit=500)
    equal(third.terminate(), 0)
    stall = start_on_stalling_disk(third)
    ready(nodes)
    lead_all(first, 1)
    with first.client() as c, third.client() as there:
        stall.touch()
        try:
            equal(c("SET", "k", 1), "OK")
            time.sleep(2)  # no command shows its report
            assert "hangs" in c.error("CLUSTER", "SPLIT", 0)
            equal(there("GET", "k"), b"1")
        finally:
            stall.unlink()
        wait_for("it is split", lambda: isinstance(c.ask("CLUSTER", "SPLIT", 0), int))


@long
@test
def partitions_are_gathered_elsewhere_when_a_disk_hangs():
    nodes = stay(placed(size=4, factor=3, partitions=4, loop_stall_limit=500))
    request = ("EVAL", "return redis.call('DBSIZE')", 4, "a", "b", "c", "d")
    with nodes[0].client() as c:
        wait_for("they are gathered", lambda: c.ask(*request) == 0)
    gatherer = next(each for each in nodes if node_id(each) == places(nodes[0])[0]["leader"])
    other, own = others(nodes, gatherer)[0], node_id(gatherer)
    equal(gatherer.terminate(), 0)
    stall = start_on_stalling_disk(gatherer)
    wait_for("it leads them again", lambda: all(row["leader"] == own for row in places(other)))
    with other.client() as c:
        stall.touch()
        try:
            for key in "abcd":
                wait_for("it is written", lambda key=key: c.ask("SET", key, 1) == "OK")
            wait_for("it hands them over", lambda: all(row["leader"] != own for row in places(other)))
            wait_for("another node gathers them", lambda: c.ask(*request) == 4)
        finally:
            stall.unlink()


@test
def partitions_arent_gathered_at_a_node_whose_disk_is_full():
    full, first, second = nodes = stay(placed(size=3, factor=2, partitions=2))
    move(nodes, 0, [full, first])
    move(nodes, 1, [full, second])
    equal(full.terminate(), 0)
    full.options["disk_reserve_bytes"] = "100000gb"
    full.start()
    wait_for("it follows again", lambda: raft(full, "meta")["applied"] == raft(first, "meta")["applied"])
    time.sleep(1)  # no command shows its report
    with first.client() as c:
        for partition, to in enumerate(map(node_id, (first, second))):
            wait_for("it leads", lambda p=partition, to=to: c.ask("CLUSTER", "TRANSFER", p, to) and places(first)[p]["leader"] == to)
        wait_for("they are gathered", lambda: c.ask("EVAL", "return redis.call('DBSIZE')", 2, "a", "b") == 0)
        equal(c.ask("MSET", "a", 1, "b", 1), "OK")


@test
def a_redis_takes_over_with_the_writes_that_the_leaders_disk_lacked():
    _, _, third = cluster(partitions=1)
    equal(third.terminate(), 0)
    stall = start_on_stalling_disk(third)
    lead_all(third, 1)
    with third.client() as c, Redis().client() as there:
        equal(there("REPLICAOF", "127.0.0.1", third.port), "OK")
        wait_for("it has the snapshot", lambda: there.info("replication")["master_link_status"] == "up")
        equal(c("SET", "k", "before"), "OK")
        wait_for("it gets the stream", lambda: there("GET", "k") == b"before")
        stall.touch()
        try:
            equal(c("SET", "k", "v"), "OK")
            equal(c("FAILOVER"), "OK")
            time.sleep(0.5)  # in which it must not take over
        finally:
            stall.unlink()
        wait_for("it takes over", lambda: there.info("replication")["role"] == "master")
        equal(there("GET", "k"), b"v")


@test
def a_node_whose_disk_hangs_follows_changes_of_options():
    _, _, third = cluster(partitions=1)
    equal(third.terminate(), 0)
    stall = start_on_stalling_disk(third)
    with third.client() as c:
        equal(c("CONFIG", "SET", "requirepass", "old"), "OK")
        equal(c("AUTH", "old"), "OK")
        stall.touch()
        try:
            equal(c("CONFIG", "FORGET", "requirepass"), "OK")
            assert c.ask("AUTH", "old") != "OK", "the forgotten password counts"
            equal(c("CONFIG", "SET", "maxmemory-policy", "allkeys-lru"), "OK")
            equal(c("CONFIG", "GET", "maxmemory-policy")[1], b"allkeys-lru")
        finally:
            stall.unlink()


@test
def a_disk_that_hangs_keeps_no_server_alive():
    server = Server(start=False, shutdown_timeout=1)
    stall = start_on_stalling_disk(server)
    with server.client() as c:
        equal(c("SET", "k", "v"), "OK")
        stall.touch()
        c.send("DEBUG", "RELOAD")
        equal(server.terminate(), 1)
    assert "disk of the data directory doesn't answer" in server.log_text()
    with server.start().client() as c:
        equal(c("GET", "k"), b"v")


@test
def P43_a_write_without_any_room_waits():
    """Even the ballast is used up: the write is answered when there is room, and reads don't wait."""
    disk = SmallDisk(100 * MIB, disk_reserve_bytes="0", flush_interval_ms=60_000)
    with disk.server.client() as c, disk.server.client() as reader:
        big = b"{small}" + random.randbytes(300_000)
        equal(c("MSET", "k", "v", "small", "w"), "OK")
        disk.fill()
        # An idle log notes how far it is durable, and needs room for that.
        wait_for("the log waits", lambda: says(disk.server, "writes wait until there is some"), 10)
        c.send("RENAME", "small", big)  # a SET would be refused once the node has seen the full disk
        assert c.is_silent(1), "acknowledged without room on the disk"
        equal(reader("GET", "k"), b"v")
        equal(reader.info("persistence")["aof_last_write_status"], "err")
        reader("BGSAVE")
        wait_for("a save fails", lambda: reader.info("persistence")["rdb_last_bgsave_status"] == "err")
        disk.others(0)
        equal(c.read(), "OK")
        wait_for("it is saved", lambda: reader.info("persistence")["rdb_last_bgsave_status"] == "ok")
    disk.server.kill()
    disk.start()
    with disk.server.client() as c:
        equal(c("GET", big), b"w")


if __name__ == "__main__":
    harness.main()
