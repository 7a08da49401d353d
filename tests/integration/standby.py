#!/usr/bin/env python3
"""Standby zones, and zones that never lead (docs/standby.md)."""

# long tests: faults
# also under: asan

import collections
import contextlib
import datetime
import random
import re
import shutil
import time

from backups import restore, take
from etcd_json import Etcd
from harness import Server, equal, long, main, ports, refused_start, temp_dir, test, wait_for, working
from meetings import kill, meet, recover_in_place
from nodes import cluster, lead_meta, members, node, node_id, raft, spread_leaders
from placed import copies, placed, places, stay
from regions import EAST, PARTITIONS, WEST, Regions, is_at_rest, lag_ms
from slots import key_of

KEYS = [key_of(p, PARTITIONS) for p in range(4)]  # in the first four partitions of Regions
KEYS_OF_FOUR = [key_of(p, 4) for p in range(4)]


def refused(c, why: str, *request) -> None:
    reply = str(c.ask(*request))
    assert reply.startswith("ERR") and why in reply, f"{request}: {reply}"


def has_all_since(standbys: list[Server]) -> None:
    """Waits until they say that they have all writes so far."""
    began = time.monotonic()
    wait_for("they have caught up", lambda: all((time.monotonic() - began) * 1000 > lag_ms(each) + 1 for each in standbys))


def stored(server: Server) -> list[int]:
    return [int(raft(server, f"partition_{p}")["stored"]) for p in range(4)]


@test
def a_switch_loses_nothing():
    regions = Regions(own=lambda: {"etcd_port": ports.take()}, cores=2)
    with regions.east[0].client() as c:
        token = c("LOCK", "job", "me", 600_000)
        c("SESSION", "OPEN", "s", 600_000)
        c("LOCK", "held", "me", "SESSION", "s")
        c("SET", "fenced", 1, "FENCE", token)
        equal([c("SEQNEXT", "number"), c("ONCE", "id", "INCR", "n")], [1, 1])
        c("ACL", "SETUSER", "ann", "on", ">secret", "~*", "+@all")
        c("HISTORY", "KEEP", "{h}:", 600_000)
        c("SET", "{h}:k", "old")
        c("FT.CREATE", "index", "PREFIX", 1, "doc:", "SCHEMA", "colour", "TAG")
        c("HSET", "doc:1", "colour", "red")
    revision = Etcd(regions.east[0].options["etcd_port"]).put("k", "v")
    regions.switch(regions.west)
    for each in regions.east:
        each.kill()
    with regions.west[0].client() as c:
        equal([c("LOCK", "job", "you", 1000), c("LOCK", "held", "you", 1000)], [None, None])
        assert c.ask("SET", "fenced", 2, "FENCE", token - 1) != "OK"
        equal([c("UNLOCK", "job", "me"), c("SESSION", "CLOSE", "s")], [1, 1])
        assert c("LOCK", "job", "you", 1000) > token and c("LOCK", "held", "you", 1000, "WAIT", 10_000)
        equal([c("SEQNEXT", "number"), c("ONCE", "id", "INCR", "n"), c("GET", "n")], [2, 1, b"1"])
        c("SET", "{h}:k", "new")
        equal([change[2] for change in c("CHANGES", "{h}:", "AFTER", 0)[1]], [b"old", b"new"])
        equal(c("FT.SEARCH", "index", "@colour:{red}", "NOCONTENT"), [1, b"doc:1"])
        equal(c("CONFIG", "SET", "maxmemory-samples", 7), "OK", "the meta group has moved, too")
        equal(c("AUTH", "ann", "secret"), "OK")
    equal(Etcd(regions.west[0].options["etcd_port"]).put("k", "w"), revision + 1)


@test
def a_switch_ends_while_a_former_voter_is_down():
    with Regions() as regions:
        regions.east[2].kill()
        with regions.east[0].client() as c:
            wait_for("it begins", lambda: c.ask("CONFIG", "SET", "standby-zones", EAST) == "OK")
            west = {node_id(each) for each in regions.west}
            wait_for("the west votes", lambda: all(row["voters"] == west for row in places(regions.west[0])))
            wait_for("it is over", lambda: b"cluster_rebalancing:0" in c("CLUSTER", "INFO"))


@test
def a_distant_standby_makes_a_backup_for_which_no_write_crosses_the_link():
    with Regions(200, partitions=8) as regions, stay(regions.east)[0].client() as c:
        keys = [key_of(p, 8) for p in range(2)]
        c("MSET", keys[0], 0, keys[1], 0)
        equal(c("WAIT", 5, 0), 5)

        def sent_by_standby() -> int:
            with regions.west[0].client() as standby:
                return int(standby.info("everything")["forwarded_requests_sent"])

        before = sent_by_standby()
        with working(lambda: [c("INCR", key) for key in keys]):
            backup = take(regions.west[0])
        assert sent_by_standby() - before < 3 * 8, "the standby would have asked each partition three times"
    first, second = map(int, Server(restore(backup)[0]).client()("MGET", *keys))
    assert first - second in (0, 1), f"no write is there without the one before it: {first}, {second}"


@test
def bad_values_change_nothing():
    regions = Regions()
    voter, standby = node_id(regions.east[0]), node_id(regions.west[0])
    with regions.east[1].client() as c:
        refused(c, "0 nodes would be left to vote", "CONFIG", "SET", "standby-zones", f"{EAST} {WEST}")
        refused(c, "2 nodes would be left to vote", "CONFIG", "SET", "standby-copies", 1, "standby-zones", f"east-a {WEST}")
        refused(c, "no node is in zone 'esat-c'", "CONFIG", "SET", "standby-zones", "east-a east-b esat-c")
        refused(c, "not by commas", "CONFIG", "SET", "standby-zones", "east-a,east-b,east-c")
        refused(c, "no node would be left to lead", "CONFIG", "SET", "no-leader-zones", EAST)
        refused(c, "between 0 and 15", "CONFIG", "SET", "standby-copies", 16)
        refused(c, "CONFIG SET changes it", "CONFIG", "FORGET", "standby-zones")
        refused(c, "standby-zones", "CLUSTER", "TRANSFER", 0, standby)
        refused(c, "only one of the two nodes is a standby", "CLUSTER", "MOVE", 0, voter, standby)
        regions.west[0].kill()
        wait_for("it is missed", lambda: "can't be reached" in str(c.ask("CONFIG", "SET", "standby-zones", "typo")))
        refused(c, standby, "CONFIG", "SET", "standby-zones", EAST)
        equal([c.config(name) for name in ("standby-zones", "standby-copies", "no-leader-zones")], [WEST, "0", ""])
    with Server().client() as c:
        refused(c, "needs a cluster-port", "CONFIG", "SET", "standby-zones", "west")
    assert "need a cluster-port" in refused_start(["--dir", str(temp_dir()), "--port", str(ports.take()), "--standby-zones", "west"])


@test
def standbys_join_and_leave():
    first = node(zone="east", partitions=4, cores=1)
    with first.client() as c:
        c("CONFIG", "SET", "standby-zones", "west", "standby-copies", 1)
        c("MSET", *[word for key in KEYS_OF_FOUR for word in (key, 1)])
        west = [node(first, zone="west", cores=1), node(first, zone="west", cores=1, no_leader_zones="east")]
        wait_for("each has half", lambda: is_at_rest([first], west) and [len(copies(each)) for each in west] == [2, 2])
        changes = [line for line in first.log_text().splitlines() if "members change" in line]
        assert changes and all(f"voters {node_id(first)}, learners" in line for line in changes), changes
        assert "no-leader-zones 'east' of the configuration is not used" in west[1].log_text()
        equal(west[1].client().config("no-leader-zones"), "")
        refused(c, "Only standbys would be left", "CLUSTER", "REMOVENODE", node_id(first))
        c("CLUSTER", "REMOVENODE", node_id(west.pop()))
        wait_for("it has left", lambda: members(first, 2))
        equal([row["keys"] for row in places(west[0])], [1] * 4, "its copies were replaced first")
        c("CONFIG", "SET", "standby-zones", "")
        wait_for("both vote", lambda: all(len(row["voters"]) == 2 for row in places(first)))
        wait_for("it is no standby", lambda: lag_ms(west[0]) == 0 and not (west[0].directory / "caught-up").exists())


@test
def a_standby_serves_reads_and_passes_writes_on():
    with Regions(20) as regions, regions.east[0].client() as east, regions.west[0].client() as west:
        equal([c.info("raft")["standby"] for c in (east, west)], ["0", "1"])
        west("READONLY")
        for i in range(10):
            east("SET", "k", i)
            equal(west("GET", "k"), b"%d" % i)
        assert int(west.info("everything")["follower_reads"]) > 0
        equal([west("INCR", "k"), east("INCR", "k"), east("WAIT", 5, 0)], [10, 11, 5])
        named = [{one[1] for row in c("CLUSTER", "SLOTS") for one in row[2:]} for c in (east, west)]
        equal(named, [{each.port for each in side} for side in (regions.east, regions.all)])
        equal(len(east("SENTINEL", "REPLICAS", "mymaster")), 2)


@test
def partitions_split_merge_and_move_with_their_standbys():
    regions = Regions(standby_copies=1, rebalance="no")
    ids = {node_id(each) for each in regions.west}
    with regions.east[0].client() as c:
        c("MSET", *[word for i in range(200) for word in (f"k{i}", i)])
        rows = places(regions.east[0])
        c("CLUSTER", "MOVE", 1, *rows[1]["standbys"], to := min(ids - rows[0]["standbys"] - rows[1]["standbys"]))
        wait_for("it has moved", lambda: places(regions.east[0])[1]["learners"] == {to})
        equal(c("CLUSTER", "MERGE", 0), "OK")
        c("CLUSTER", "SPLIT", 3)
    wait_for("they rest", lambda: is_at_rest(regions.east, regions.west))
    wait_for("the west has each key once", lambda: sum(row["keys"] or 0 for each in regions.west for row in places(each)) == 200)
    has_all_since(regions.west)
    regions.switch(regions.west)
    equal({(len(row["voters"]), len(row["standbys"])) for row in places(regions.west[0])}, {(3, 1)})
    equal(regions.west[0].client()("DBSIZE"), 200)


@test
def partitions_are_gathered_at_a_voter():
    regions = Regions(replication_factor=1, standby_copies=3)
    for voters, standbys in ((regions.east, regions.west), (regions.west, regions.east)):
        regions.switch(voters)
        with standbys[0].client() as c:
            wait_for("it runs", lambda: c.ask("EVAL", "return #redis.call('KEYS', '*')", 0) == 0)
        equal(len({row["leader"] for row in places(voters[0])}), 1)
        assert all(row["voters"] <= set(map(node_id, voters)) for row in places(voters[0]))


@test
def a_zone_votes_and_leads_only_if_it_must():
    zones = iter("abc")
    nodes = cluster(own=lambda: {"zone": next(zones)}, partitions=2, cores=1)

    def roles() -> set[str]:
        return {raft(nodes[0], name)["role"] for name in ("partition_0", "partition_1", "meta")}

    with nodes[0].client() as c:
        equal(roles(), {"leader"})
        c("CONFIG", "SET", "no-leader-zones", "a")
        wait_for("it has handed over", lambda: roles() == {"follower"})
        refused(c, "no-leader-zones", "CLUSTER", "TRANSFER", 0, node_id(nodes[0]))
        # Then it alone has the last write, so that the other node can't be elected.
        nodes[1].kill()
        wait_for("its vote counts", lambda: c.ask("SET", "k", "last") == "OK")
        nodes[2].kill()
        nodes[1].start()
        wait_for("the write is there", lambda: c.ask("GET", "k") == b"last")
        wait_for("it has handed over again", lambda: roles() == {"follower"})


@long
@test
def a_cut_link_stops_no_write_and_holds_the_stores():
    options = {"reads": "local", "flush_interval_ms": 100, "cluster_log_retention": "1mb", "replace_after": 1}
    with Regions(80, standby_snapshot_rate="4mb", **options) as regions, regions.east[0].client() as c:
        standby = regions.west[0]
        c("SET", KEYS[0], "before")
        index = c("CLUSTER", "WAIT", 0, 5, 0)[1]
        has_all_since(regions.west)
        regions.link.is_cut = True
        for i in range(80):
            c("SET", f"{{{KEYS[0]}}}{i}", b"x" * 100_000)
        c("SET", KEYS[0], "after")
        wait_for("the lag grows", lambda: lag_ms(standby) > 12_000)
        equal(standby.client()("GET", KEYS[0]), b"before")
        assert stored(standby)[0] < index
        standby.restart()
        assert stored(standby)[0] < index and lag_ms(standby) > 12_000
        refused(c, "can't be reached", "CONFIG", "SET", "standby-zones", EAST)
        regions.link.is_cut = False
        wait_for("a switch has to wait", lambda: " lags: " in str(c.ask("CONFIG", "SET", "standby-zones", "typo")))
        has_all_since(regions.west)
        equal([each.client()("GET", KEYS[0]) for each in regions.west], [b"after"] * 3)
        c("SET", KEYS[0], "later")
        index = c("CLUSTER", "WAIT", 0, 5, 0)[1]
        wait_for("the store follows", lambda: stored(standby)[0] >= index)


@test
def a_standby_stores_early_when_memory_is_short():
    first = node(zone="east", partitions=4, cores=1, standby_zones="west")
    standby = node(first, zone="west", cores=1, persist_queue_limit="1mb")
    wait_for("it stands by", lambda: is_at_rest([first], [standby]))
    with first.client() as c:
        for i in range(200):
            c("SET", KEYS_OF_FOUR[i % 4], b"x" * 50_000)
        equal(c("WAIT", 1, 9000), 1)
        assert min(stored(standby)) > 0


@test
def a_full_standby_costs_the_voters_no_key():
    options = {"cores": 1, "maxmemory": "9mb", "maxmemory_policy": "allkeys-lru"}
    voters = placed(size=2, factor=1, zone="east", standby_zones="west", **options)
    standby = node(voters[0], zone="west", **options)
    wait_for("it stands by", lambda: is_at_rest(voters, [standby]))
    with stay(voters)[0].client() as c:
        for i in range(200):
            c("SET", f"{{{KEYS_OF_FOUR[i % 4]}}}{i}", b"x" * 50_000)
        for _ in range(3):
            has_all_since([standby])
        equal(c("DBSIZE"), 200)
    assert int(standby.client().info("memory")["used_memory"]) > 9 << 20


@test
def switches_under_load_give_no_error():
    with Regions(80) as regions, contextlib.ExitStack() as stack:
        sums = [0] * 6

        def counter(i: int):
            c = stack.enter_context(regions.all[i].client())

            def count():
                sums[i] += 1
                equal(c("INCR", f"n{i}"), sums[i])
                c("MSET", *[word for key in KEYS for word in (f"{{{key}}}{i}", sums[i])])

            return count

        with working(*map(counter, range(6))):
            for to in (regions.west, regions.east) * 2:
                regions.switch(to)
        assert min(sums) > 0


def lose_the_east(regions: Regions) -> list[float]:
    """Under a load of transfers, one leader's link fails before the others'. Returns when each transfer was acknowledged."""
    times = []
    spread_leaders(stay(regions.east))
    with regions.east[0].client() as c:

        def transfer():
            payer, payee = random.sample(KEYS, 2)
            moves = [("DECR", payer), ("INCR", payee), *(("SADD", f"{{{key}}}ids", len(times)) for key in (payer, payee))]
            equal(len(c.pipeline([("MULTI",), *moves, ("EXEC",)])[-1]), 4)
            times.append(time.time())

        with working(transfer):
            holders = [each for each in regions.west if not set(copies(each)).isdisjoint(range(4))]
            wait_for("the stores have some", lambda: all(max(stored(each)) > 300 for each in holders))
            regions.link.cut_off.add(regions.east[1].options["cluster_port"])
            wait_for("one partition lags", lambda: max(map(lag_ms, regions.west)) > 2000)
    for each in regions.east:
        each.kill()
    equal([each.terminate() for each in regions.west], [0] * 3)
    regions.link.cut_off.clear()
    return times


def disaster_and_way_back(**options):
    with Regions(20, flush_interval_ms=100, **options) as regions:
        east, west = regions.east, regions.west
        token = east[0].client()("LOCK", "job", "me", 600_000)
        began = time.time()
        times = lose_the_east(regions)
        equal([code for code, _ in meet(west, "--recover", "--survivors")], [1] * 3)
        report = recover_in_place(west)
        assert "may keep its part" not in report, report
        told = [datetime.datetime.fromisoformat(text + "+00:00").timestamp() for text in re.findall("acknowledged before (.*) UTC", report)]
        assert len(told) == PARTITIONS + 1 and min(told) > began + 5, report
        with west[0].client() as c:
            ids = collections.Counter(int(each) for key in KEYS for each in c("SMEMBERS", f"{{{key}}}ids"))
            equal([sum(map(int, c("MGET", *KEYS))), set(ids.values())], [0, {2}], "no transfer is torn")
            assert {i for i, at in enumerate(times) if at < min(told)} <= set(ids) < set(range(len(times)))
            assert c("LOCK", "job", "you", 1000) is None and c("LOCK", "other", "you", 1000) > token
            equal(c.config("standby-zones"), "")
            c("CONFIG", "SET", "standby-zones", EAST)
            c("SET", "written", "in the west")
        for each in east:
            shutil.rmtree(each.directory)
            each.start()
        wait_for("the east stands by", lambda: members(west[0], 6) and is_at_rest(west, east))
        # The wait for a copy counts as lag, and the cluster hears a moment later that it is over.
        with west[0].client() as c:
            wait_for("none lags", lambda: " lags: " not in str(c.ask("CONFIG", "SET", "standby-zones", WEST)))
        regions.switch(east)
        for each in west:
            each.kill()
        with east[0].client() as c:
            equal([c("GET", "written"), c("UNLOCK", "job", "me"), sum(map(int, c("MGET", *KEYS)))], [b"in the west", 1, 0])


@long
@test
def a_disaster_tears_no_transaction_and_there_is_a_way_back():
    disaster_and_way_back()


@long
@test
def standbys_that_share_the_data_survive_a_disaster():
    disaster_and_way_back(standby_copies=1)


def write_past_the_west(regions: Regions) -> None:
    """A transaction reaches the west in the even partitions only. east[0] leads those, and east[2] only the meta group."""
    east, west = regions.east, regions.west
    spread_leaders(stay(east)[:2])
    lead_meta(east[2])
    wait_for("the standbys know their lag", lambda: all((each.directory / "caught-up").exists() and lag_ms(each) < 1000 for each in west))
    regions.link.cut_off.add(east[1].options["cluster_port"])
    east[0].client()("MSET", *(word for key in KEYS for word in (key, 1)))
    wait_for("they lag", lambda: lag_ms(west[0]) > 1000)


def begin_switch(regions: Regions) -> None:
    regions.east[2].client()("CONFIG", "SET", "standby-zones", EAST)
    wait_for("the west knows of it", lambda: all(each.client().config("standby-zones") == EAST for each in regions.west))


def take_over(regions: Regions) -> str:
    kill(regions.east)
    wait_for("they go on counting", lambda: all(lag_ms(each) > 4000 for each in regions.west))
    for each in regions.west:
        each.terminate()
    return recover_in_place(regions.west)


@long
@test
def a_disaster_before_any_partition_has_switched_tears_no_transaction():
    with Regions(20) as regions:
        write_past_the_west(regions)
        regions.link.cut_off.add(regions.east[0].options["cluster_port"])
        begin_switch(regions)
        report = take_over(regions)
        assert "acknowledged before" in report, report
        assert len(set(regions.west[0].client()("MGET", *KEYS))) == 1, report


@long
@test
def a_partition_that_has_switched_keeps_its_writes_and_the_torn_transaction_is_named():
    with Regions(20) as regions:
        write_past_the_west(regions)
        begin_switch(regions)
        west = {node_id(each) for each in regions.west}
        wait_for("the even partitions switch", lambda: all(row["voters"] == west for row in places(regions.west[0])[::2]))
        regions.west[0].client()("SET", f"{{{KEYS[0]}}}later", 2)
        report = take_over(regions)
        equal(regions.west[0].client()("MGET", *KEYS, f"{{{KEYS[0]}}}later"), [b"1", None, b"1", None, b"2"], report)
        assert any(f"partition {p} may keep its part" in report and f'"{KEYS[p]}"' in report for p in (0, 2)), report


if __name__ == "__main__":
    main()
