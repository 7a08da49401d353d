#!/usr/bin/env python3
"""Partitions that live on some of the nodes: moves, replacements, and nodes without a copy."""

# long tests: faults
# also under: tsan asan

import random
import shutil
import signal
import time
from concurrent.futures import ThreadPoolExecutor

from backups import ARCHIVE, archived, restore, run, take
from distributed_loads import KEYS, PARTITIONS, A, B, Bank, C, D, count_distributed, random_command, transaction, wait_blocked, whole, whole_partitions
from harness import ReplyError, Server, equal, long, main, ports, scaled, temp_dir, test, wait_for, working
from nodes import cluster, lead_all, lead_meta, members, node, node_id, others, raft, spread_leaders, voters
from placed import copies, hears_no_more, move, placed, places, plan, plan_value, rests, stay, without
from redis_servers import Redis, content, import_data
from resp import Push, encode
from shapes import settled
from slots import key_of
from web import get

HOUR = 3_600_000
BRIEF = {"rebalance_period": 100}  # borrowed copies go after three seconds


def answer(c, *request):
    """As a client that repeats a request while partitions are copied."""

    def ask():
        reply = c.ask(*request)
        assert not isinstance(reply, ReplyError) or str(reply).startswith(("TRYAGAIN", "CLUSTERDOWN")), reply
        return None if isinstance(reply, ReplyError) else [reply]

    return wait_for(f"an answer to {request}", ask)[0]


def filled(nodes: list[Server], count=200) -> dict:
    with nodes[0].client() as c:
        equal(set(c.pipeline([("SET", f"key:{i}", i) for i in range(count)])), {"OK"})
        return content(c)


def stored_keys(server: Server) -> int:
    with server.client() as c:
        return int(c.info("keyspace").get("db0", "keys=0").split(",")[0].split("=")[1])


@test
def every_node_serves_every_command():
    nodes, alone = placed(), Server(partitions=1).client()
    assert len({row["leader"] for row in places(nodes[0])}) > 1
    clients = [each.client() for each in nodes]
    clients[1]("READONLY")
    for _ in range(scaled(300)):
        commands = [random_command() for _ in range(random.choice([1, 1, 2, 6]))]
        requests = commands if len(commands) == 1 else [("MULTI",), *commands, ("EXEC",)]
        equal(repr(random.choice(clients).pipeline(requests)), repr(alone.pipeline(requests)), str(commands))
    equal(whole(clients[1]), whole(alone))
    whole_partitions(nodes[2])
    equal([c("CLUSTER", "READY") for c in clients], ["OK"] * 4)
    assert count_distributed(nodes) > 0 and rests(nodes, 2, leaders=False), "nothing was copied for that"


@test
def a_node_that_comes_gets_its_share_and_one_that_leaves_gives_it_back():
    nodes = cluster(replication_factor=3, partitions=8, cores=1)
    expected = filled(nodes)
    writer, count = nodes[1].client(), [0]

    def write():
        count[0] += 1
        equal(writer("INCR", "count"), count[0])

    with working(write):
        nodes.append(node(nodes[0], replication_factor=3, cores=1))
        wait_for("it has its share", lambda: members(nodes[3], 4) and rests(nodes, 3, [6] * 4))
    expected[0, b"count"] = (str(count[0]).encode(), -1)
    wait_for("three copies of each key", lambda: sum(map(stored_keys, nodes)) == 3 * len(expected))
    with nodes[3].client() as c:
        equal((content(c), c.info("raft")["partitions_placed"]), (expected, "1"))
        equal(c("CLUSTER", "REMOVENODE", node_id(nodes[0])), "OK")
        wait_for("the others have everything", lambda: members(nodes[3], 3) and rests(nodes[1:], 3, [8] * 3))
        wait_for("nothing is planned", lambda: c.info("raft")["partitions_placed"] == "0" and voters(nodes[3], 3))
        equal(content(c), expected)


@test
def a_dead_node_is_replaced_and_gets_its_share_when_it_returns():
    nodes = placed(factor=3, replace_after=1)
    expected = filled(nodes)
    dead, living = nodes[0], nodes[1:]
    dead.kill()
    wait_for("the others have everything", lambda: rests(living, 3, [4] * 3))
    with living[0].client() as c:
        equal(content(c), expected)
        c("SET", "key:1", "later")
    dead.start()
    wait_for("each has its share", lambda: rests(nodes, 3, [3] * 4))
    wait_for("three copies of each key", lambda: sum(map(stored_keys, nodes)) == 3 * len(expected))
    with dead.client() as c:
        equal(c("GET", "key:1"), b"later")


@test
def zones_and_weights():
    zones = ["a", "a", "b", "b"]
    nodes = placed(partitions=9, even=False, own=lambda i: {"zone": zones[i], "weight": 2 if i == 0 else 1})
    wait_for("the larger one has twice as much", lambda: rests(nodes, 2, [6, 3, 4, 5]) and len(copies(nodes[0])) == 6)
    zone_of = {node_id(each): zone for each, zone in zip(nodes, zones)}
    equal([sorted(zone_of[each] for each in row["voters"]) for row in places(nodes[0])], [["a", "b"]] * 9)


@test
def a_node_that_ends_gets_no_leadership_back():
    nodes = placed(factor=3, cores=2)
    time.sleep(3)  # until no node pauses between two attempts to hand a partition on
    name = places(nodes[0])[0]["leader"]
    leader = next(each for each in nodes if node_id(each) == name)
    with others(nodes, leader)[0].client() as c, leader.client() as slow, working(lambda: c("INCR", A)):
        slow.send_raw(b"PING\r\n*2\r\n")  # the node waits a second for the rest
        equal(slow.read(), "PONG")
        equal(leader.terminate(), 0)
    assert "leadership won" not in leader.log_text().split("shutting down")[1], leader.log_tail()
    leader.start()
    wait_for("it leads again", lambda: any(row["leader"] == name for row in places(leader)))


@test
def a_plan_from_before_rebalance_no_moves_no_leader():
    nodes = stay(cluster(partitions=1))
    lead_all(nodes[1], 1)
    term, stale = raft(nodes[1])["term"], plan_value([], leader=node_id(nodes[2]))
    with nodes[0].client() as c:
        for _ in range(50):  # the planner withdraws it at each tick
            equal(c("CLUSTER", "SETPLACE", 0, "place/plan/0", stale), "OK")
            time.sleep(0.02)
    equal(raft(nodes[1])["term"], term)


@test
def a_move_is_reported_while_clients_are_paused():
    nodes = stay(placed(size=3, partitions=1, even=False))
    free = without(nodes, 0)
    for each in others(nodes, free):
        each.client()("CLIENT", "PAUSE", HOUR, "WRITE")
    row = places(free)[0]
    (follower,) = row["voters"] - {row["leader"]}
    equal(free.client()("CLUSTER", "MOVE", 0, follower, node_id(free)), "OK")
    wait_for("all know the new voter", lambda: all(node_id(free) in places(each)[0]["voters"] for each in nodes))


@test
def gathered_partitions_have_one_voter_in_each_zone():
    zones = "abcabc"
    nodes = placed(size=6, factor=3, own=lambda i: {"zone": zones[i]}, rebalance_period=HOUR)
    zone_of = {node_id(each): zone for each, zone in zip(nodes, zones)}
    with nodes[0].client() as c:
        equal(answer(c, "EVAL", "return redis.call('dbsize')", 2, A, D), 0)

    def is_so(row: dict) -> bool:
        return row["leader"] in row["voters"] and sorted(map(zone_of.get, row["voters"])) == ["a", "b", "c"]

    wait_for("one voter in each zone", lambda: all(map(is_so, places(nodes[0]))))


@test
def the_factor_changes_while_the_cluster_runs():
    nodes = cluster(partitions=3, cores=1)
    expected = filled(nodes)
    with nodes[2].client() as c:
        for factor in (1, 2, 3):
            equal(c("CONFIG", "SET", "replication-factor", factor), "OK")
            wait_for(f"{factor} copies", lambda factor=factor: rests(nodes, factor, [factor] * 3))
            equal(content(c), expected)
        assert "between 0 and 15" in c.error("CONFIG", "SET", "replication-factor", 16)
        assert "Invalid record" in c.error("CLUSTER", "SETPLACE", 0, "place/plan/0", "nonsense")
        assert "Invalid record" in c.error("CLUSTER", "SETPLACE", 0, "version", "1 3")
        for stale in (("if:place/plan/0", plan_value(["1"])), ("if:place/pin/77", b"\1\1")):
            assert "has changed meanwhile" in c.error("CLUSTER", "SETPLACE", 0, "place/plan/0", plan_value(["2"]), *stale)


@test
def a_partition_without_a_majority_stops_no_other():
    nodes = placed(size=5, factor=3, partitions=PARTITIONS, cluster_retry_timeout=300)
    stay(nodes)
    for partition, numbers in enumerate([(0, 1, 2), (2, 3, 4), (1, 3, 4), (2, 3, 4)]):
        move(nodes, partition, [nodes[i] for i in numbers])
    with nodes[4].client() as c:
        answer(c, "MSET", A, 1, B, 2, C, 3, D, 4)
        # These wait until the intents are resolved, which would need partition 0 after the kills.
        equal([answer(c, "GET", key) for key in (B, C, D)], [b"2", b"3", b"4"])
        nodes[0].kill()
        nodes[1].kill()
        wait_for("it has no leader", lambda: str(c.ask("GET", A)).startswith("CLUSTERDOWN"))
        equal(answer(c, "MSET", B, 5, C, 6, D, 7), "OK")
        equal(answer(c, "EVAL", f"return redis.call('mget', KEYS[1], '{C}')", 1, B), [b"5", b"6"])
        equal(answer(c, "EVAL", "return redis.call('mget', unpack(KEYS))", 2, C, D), [b"6", b"7"])
        assert "partition 0" in c.error("CLUSTER", "READY", "ALL")
        nodes[0].start()
        equal(answer(c, "MGET", A, B, C, D), [b"1", b"5", b"6", b"7"])


@test
def a_node_without_a_copy_tells_of_the_partition_over_http():
    nodes = placed(size=3, factor=1, partitions=1, own=lambda _: {"http_port": ports.take()})
    outside = without(nodes, 0)
    [holder] = [each for each in nodes if copies(each)]
    port = outside.options["http_port"]

    def told() -> tuple[int, bool]:
        return get(port, "/readyz")[0], 'holdfast_server_has_leader{partition="0"} 1' in get(port, "/metrics")[2]

    wait_for("it is ready", lambda: told() == (200, True))
    equal(raft(outside)["leader"], node_id(holder), "which the console shows")
    holder.kill()
    wait_for("it is not", lambda: told() == (503, False))


@test
def a_script_that_wants_a_partition_without_a_majority_stops_no_other():
    nodes = placed(size=3, factor=2, partitions=2, cluster_retry_timeout=300)
    stay(nodes)
    move(nodes, 0, nodes[:2])
    move(nodes, 1, nodes[1:])
    with nodes[1].client() as c, nodes[2].client() as other:
        for partition in range(2):
            wait_for("it leads", lambda p=partition: c.ask("CLUSTER", "TRANSFER", p, node_id(nodes[1])) and places(nodes[1])[p]["leader"] == node_id(nodes[1]))
        nodes[0].kill()
        c.send("EVAL", f"redis.call('set', KEYS[1], 1) return redis.call('set', '{A}', 1)", 1, D)
        # C is in the partition of D. The slot of D may be latched until the other partition can say how the script ended.
        equal(answer(other, "SET", C, 1), "OK")
        assert isinstance(c.read(timeout=20), ReplyError)
        equal(answer(other, "SET", C, 2), "OK")
        nodes[0].start()
        assert answer(other, "MGET", A, D) in ([None, None], [b"1", b"1"])


@test
def nodes_that_have_left_elect_nobody():
    """The node that was away has two of its three voters at hand, who have nothing."""
    nodes = placed(size=6, factor=3, partitions=1)
    stay(nodes)
    move(nodes, 0, nodes[:3])
    with nodes[3].client() as c:
        answer(c, "SET", "k", "old")
        nodes[2].kill()
        move(others(nodes, nodes[2]), 0, nodes[3:])
        answer(c, "SET", "k", "new")
    nodes[0].restart()
    for each in nodes[3:]:
        each.pause()
    wait_for("it misses the leader", lambda: raft(nodes[0])["leader"] == "0" * 16)
    nodes[2].launch()
    with nodes[0].client() as c:
        assert c.error("GET", "k").startswith(("CLUSTERDOWN", "TRYAGAIN"))
        assert "partition 0: leadership won" not in nodes[2].log_text().rpartition("starts, pid")[2]
        for each in nodes[3:]:
            each.process.send_signal(signal.SIGCONT)
        equal(answer(c, "GET", "k"), b"new")
    nodes[2].wait_ready()
    wait_for("it has no copy", lambda: not copies(nodes[2]) and stored_keys(nodes[2]) == 0)
    move(nodes, 0, nodes[:3])
    with nodes[0].client() as c:
        equal(answer(c, "GET", "k"), b"new")


@test
def a_node_learns_the_commit_status_of_parts_that_it_never_had():
    options = {"replication_factor": 2, "cores": 1, "rebalance": "no", "flush_interval_ms": HOUR // 60}
    nodes = cluster(size=2, partitions=PARTITIONS, **options)
    with nodes[0].client() as c:
        for i in range(50):
            answer(c, "MSET", A, i, B, i)
        nodes.append(node(nodes[0], **options))
        wait_for("it has arrived", lambda: members(nodes[2], 3))
        c("MSET", A, 49, B, 49)
        equal((count_distributed(nodes), copies(nodes[2])), (0, set()), "the same voters: they are local")
        move(nodes, 0, nodes[1:])
        wait_for("it leads", lambda: c.ask("CLUSTER", "TRANSFER", 0, node_id(nodes[2])) and raft(nodes[2])["role"] == "leader")
        equal(answer(c, "MGET", A, B), [b"49", b"49"])
    assert copies(nodes[2]) == {0} and "partition 0: a snapshot" not in nodes[2].log_text()


@test
def waiting_clients_locks_and_receipts_move_along():
    nodes = placed(size=3, factor=1, partitions=PARTITIONS)
    stay(nodes)
    outside = without(nodes, 0)
    with outside.client() as c, outside.client() as waiter, outside.client() as reader:
        token = c("LOCK", f"{{{A}}}lock", "me", HOUR)
        equal(c("ONCE", "id", "INCR", A), 1)
        c("XADD", f"{{{A}}}stream", "1-1", "old", 1)
        waiter.send("BLPOP", f"{{{A}}}queue", 0)
        reader.send("XREAD", "BLOCK", 0, "STREAMS", f"{{{A}}}stream", "$")
        wait_blocked([outside], 2)
        for target in (*others(nodes, outside), outside, nodes[0]):
            move(nodes, 0, [target])
            equal((c("LOCK", f"{{{A}}}lock", "me", HOUR), c("ONCE", "id", "INCR", A)), (token, 1))
        c("RPUSH", f"{{{A}}}queue", "job")
        c("XADD", f"{{{A}}}stream", "2-1", "new", 1)
        equal((waiter.read()[1], reader.read()[0][1]), (b"job", [[b"2-1", [b"new", b"1"]]]))


@test
def caches_hear_of_partitions_that_their_node_lacks():
    nodes = placed()
    outside = without(nodes, 0)
    writer = others(nodes, outside)[0].client()
    with outside.client(resp=3) as c, outside.client(resp=3) as quiet, outside.client() as near:
        c("CLIENT", "TRACKING", "ON")
        quiet("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", A, "NOLOOP")
        wait_for("the last move has emptied the caches", lambda: hears_no_more(c) and hears_no_more(quiet))
        for i in range(5):
            c("GET", A)
            assert c.is_silent(0.1)
            writer("SET", f"{{{A}}}other", i)
            writer("SET", A, i)
            equal([c.read(), quiet.read()], [Push([b"invalidate", [A.encode()]])] * 2)
        c("GET", A)
        near("SET", A, "near")
        c.send("PING")
        equal(c.read_n(2), [Push([b"invalidate", [A.encode()]]), "PONG"], "told before the writer is answered")
        quiet.read()
        equal(quiet("SET", A, "own"), "OK")
        assert quiet.is_silent(0.2)
        c("GET", A)
        for each in nodes:
            if 0 in copies(each):
                each.kill()
        equal(c.read(), Push([b"invalidate", None]))
    assert 0 not in copies(outside)


@long
@test
def a_history_is_read_from_a_borrowed_copy():
    nodes = placed(**BRIEF)
    outside, prefix = without(nodes, 0), f"{{{A}}}h:"
    with outside.client(resp=3) as c, nodes[0].client() as writer:
        equal(c("HISTORY", "KEEP", prefix, HOUR), "OK")
        for i in range(3):
            writer("SET", f"{prefix}k", i)
        assert "not kept" in c.error("CHANGES", "none:", "AFTER", 0) and rests(nodes, 2, leaders=False)
        equal(answer(c, "GETREV", f"{prefix}k", "REV", 2)[0], b"1")
        equal(c("FEED", "START", "f", prefix, "AFTER", 3), "OK")
        time.sleep(4)  # longer than a copy that nobody needs stays
        writer("SET", f"{prefix}k", "late")
        equal(c.read()[2], 4)
        c("FEED", "STOP", "f")
    wait_for("the copy is gone", lambda: rests(nodes, 2))


@test
def what_needs_one_node_has_partitions_gathered_for_a_while():
    nodes = placed(**BRIEF)
    filled(nodes)
    with nodes[0].client() as c:
        equal(answer(c, "EVAL", "return redis.call('dbsize')", 2, A, D), 200)
        equal(len({row["leader"] for row in places(nodes[0])}), 1)
        wait_for("each has its share again", lambda: rests(nodes, 2, [2] * 4) and len({row["leader"] for row in places(nodes[0])}) > 1)
        c("CONFIG", "SET", "borrow-max-bytes", 0)
        refusal = str(transaction(c, ("SET", A, 1), ("DBSIZE",)))
        assert "borrow-max-bytes" in refusal and "hash tag" not in refusal, refusal
        equal(c("GET", A), None)
        c("CONFIG", "SET", "dbfilename", "dump.rdb")
        assert "borrow-max-bytes" in c.error("SAVE")
        assert "borrow-max-bytes" in c.error("SYNC")
        equal(c("REPLICAOF", "NO", "ONE"), "OK", "it needs no copies while no Redis is followed")


@long
@test
def partitions_stay_gathered_while_requests_need_that_and_no_longer():
    nodes = placed(**BRIEF)
    with nodes[0].client() as c:
        c("SELECT", 1)
        answer(c, "FLUSHDB", "MEMORY")
        answer(c, "MSET", A, 1, B, 1, C, 1, D, 1)
        until = time.monotonic() + 7
        while time.monotonic() < until:
            equal(c("MGET", *KEYS), [b"1"] * 4)
            time.sleep(0.02)
        c("SELECT", 0)
        wait_for("each has its share again", lambda: answer(c, "MSET", A, 1, D, 1) and rests(nodes, 2, [2] * 4))


@long
@test
def a_gathering_needs_no_copy_of_a_parent():
    nodes = stay(placed(size=3, factor=2, partitions=2, borrow_max_bytes=0))
    request = ("EVAL", "return redis.call('dbsize')", 2, A, D)
    for partition in range(2):
        move(nodes, partition, nodes[:2])
    spread_leaders(nodes[:2])
    with nodes[0].client() as c:
        equal(answer(c, *request), 0)
        for partition in range(2):
            answer(c, "CLUSTER", "SPLIT", partition)
            settled(*nodes)
        spread_leaders(nodes[:2])
        equal(answer(c, *request), 0)


@test
def no_key_is_evicted_for_a_borrowed_copy():
    nodes = placed(size=2, factor=1, partitions=2, dbfilename="dump.rdb")
    with nodes[0].client() as c:
        c.pipeline([("SET", f"key:{i}", "x" * 100_000) for i in range(300)])
        wait_for("sizes are known", lambda: sum(row["bytes"] for row in places(nodes[0])) > 25_000_000)
        used = max(int(each.client().info("memory")["used_memory"]) for each in nodes)
        c("CONFIG", "SET", "maxmemory", used + 5_000_000, "maxmemory-policy", "allkeys-lru")
        assert "maxmemory" in c.error("SAVE")
        equal(c("DBSIZE"), 300)


@test
def backups_and_snapshot_files_have_everything():
    nodes = placed(dbfilename="dump.rdb")
    with nodes[0].client() as c:
        c("MSET", *(word for key in KEYS for word in (key, random.randbytes(1_200_000))))
    expected = filled(nodes)
    backup = take(nodes[1])
    assert rests(nodes, 2, leaders=False), "nothing was borrowed for that"
    equal(content(Server(restore(backup)[0]).client()), expected)
    code, text = run("--backup", f"127.0.0.1:{nodes[1].port}", temp_dir() / "more", "--since", backup)
    assert code != 0 and "log-archive-dir" in text, text
    with nodes[2].client() as c:
        equal(c("SAVE"), "OK")
    directory = temp_dir() / "data"
    equal(import_data(nodes[2].directory / "dump.rdb", "--dir", directory)[0], 0)
    equal(content(Server(directory).client()), expected)


@test
def backups_are_a_consistent_cut_also_when_two_nodes_make_one():
    nodes = placed(cores=2)
    bank = Bank(nodes, 12, lenient=True)
    with working(*bank.works()), ThreadPoolExecutor() as pool:
        wait_for("transfers go on", lambda: bank.done > 10)
        backups = [backup for _ in range(2) for backup in pool.map(take, nodes[:2])]
    for backup in backups:
        bank.check(Server(restore(backup)[0]).client(), is_whole=False)


@test
def a_backup_holds_up_no_script_that_is_undone():
    nodes = placed(size=2, factor=1, partitions=2)
    [own] = [each for each in nodes if 0 in copies(each)]
    runs = []
    with own.client() as c, own.client() as writer:

        def script():
            writer("SET", f"{{{A}}}large", random.randbytes(200_000))
            # A script that was seen before is known to want the other partition.
            runs.append(answer(writer, "EVAL", f"redis.call('incr', KEYS[1]) return redis.call('incr', '{D}') -- {len(runs)}", 1, A))

        with working(script):
            wait_for("scripts run", lambda: runs)
            for _ in range(5):
                c("BACKUP", "CLOSE", c("BACKUP", "OPEN")[0])


@test
def a_backup_succeeds_while_another_node_undoes_scripts():
    nodes = placed(size=2, factor=1, partitions=2)
    other, own = sorted(nodes, key=lambda each: 0 in copies(each))
    with other.client() as c, own.client() as writer, own.client() as scripter:

        def script():
            answer(scripter, "EVAL", f"redis.call('incr', KEYS[1]) return redis.call('incr', '{D}') -- {random.random()}", 1, A)

        with working(script, lambda: writer("SET", f"{{{A}}}large", random.randbytes(200_000))):
            for _ in range(20):
                number = c("BACKUP", "OPEN")[0]
                while c("BACKUP", "READ", number):
                    pass
                equal(c("BACKUP", "CLOSE", number), 1)


@long
@test
def a_backup_fails_when_a_node_with_one_of_its_partitions_dies():
    nodes = placed(size=2, factor=1, partitions=2)
    filled(nodes)
    with nodes[0].client() as c:
        number = c("BACKUP", "OPEN")[0]
        nodes[1].restart()
        began = time.monotonic()
        while not isinstance(reply := c.ask("BACKUP", "READ", number, timeout=30), ReplyError):
            assert reply is not None and time.monotonic() < began + 30, "it can't be whole"
        assert node_id(nodes[1]) in str(reply) and "try again" in str(reply), reply
    take(nodes[0])


@test
def a_restore_of_the_whole_log_names_the_partitions_whose_archives_are_missing():
    archive = temp_dir()
    nodes = stay(placed(size=2, factor=1, partitions=2, log_archive_dir=archive, **ARCHIVE))
    write = ("MSET", key_of(0, 2), 1, key_of(1, 2), 1)
    archived(*nodes, write=write)
    own = archive / node_id(without(nodes, 0))
    old = shutil.copytree(own, temp_dir() / "old")
    backup = take(nodes[0])
    archived(*nodes, *nodes, write=write)
    for each in nodes:
        each.kill()
    restore(backup, "--until", "latest", "--log-archive-dir", archive)
    shutil.rmtree(own)
    for is_there in (False, True):
        if is_there:
            shutil.copytree(old, own)
        directory = temp_dir() / "data"
        code, text = run("--restore", backup, "--until", "latest", "--log-archive-dir", archive, "--dir", directory)
        assert code == 1 and "no log since the backup from the nodes of partition 1" in text, text
        assert not (directory / "partitions").exists()


@long
@test
def archived_logs_bring_a_backup_forward_over_moves():
    archive = temp_dir()
    nodes = placed(size=3, log_archive_dir=archive, **ARCHIVE, **BRIEF)
    stay(nodes)
    backup = take(nodes[0])
    with nodes[0].client() as c:
        for i in range(3):
            move(nodes, 0, others(nodes, nodes[i]))
            answer(c, "MSET", *(word for key in KEYS for word in (f"{{{key}}}{i}", i)))
        expected = content(c)
    # It changes no value. Twice, since a log ends before a transaction that the other logs don't show whole.
    archived(*nodes, *nodes, write=("MSET", *(word for key in KEYS for word in (f"{{{key}}}0", 0))))
    directory, _ = restore(backup, "--until", "latest", "--log-archive-dir", archive)
    equal(content(Server(directory).client()), expected)


@long
@test
def a_redis_follows_and_is_followed():
    nodes, redis = placed(**BRIEF), Redis()
    filled(nodes)
    with redis.client() as r, nodes[3].client() as c:
        r("REPLICAOF", "127.0.0.1", nodes[1].port)
        wait_for("it has the snapshot", lambda: r.ask("DBSIZE") == 200)
        c("MSET", A, 1, D, 2)
        wait_for("and what follows", lambda: r.ask("MGET", A, D) == [b"1", b"2"])
        c("FLUSHALL")
        c("SET", "key:0", "anew")
        wait_for("also a flush", lambda: r.ask("KEYS", "*") == [b"key:0"])
        c("MSET", A, 1, D, 2)
        wait_for("and what follows", lambda: r.ask("MGET", A, D) == [b"1", b"2"])
        r("REPLICAOF", "NO", "ONE")
        c("FLUSHALL")
        equal(answer(c, "REPLICAOF", "127.0.0.1", redis.port), "OK")
        r("MSET", B, 3, C, 4)
        wait_for("the cluster follows", lambda: c.ask("MGET", *KEYS) == [b"1", b"3", b"4", b"2"])
        equal(c("ROLE")[0], b"slave")
        equal(c("REPLICAOF", "NO", "ONE"), "OK")
        equal(content(c), content(r))


@test
def a_cluster_is_recovered_from_the_nodes_that_are_left():
    nodes = placed(flush_interval_ms=10)
    stay(nodes)
    for partition, numbers in enumerate([(0, 1), (0, 1), (2, 3), (2, 3)]):
        move(nodes, partition, [nodes[i] for i in numbers])
    expected = filled(nodes)
    for each in nodes:
        each.kill()
    first, second = nodes[1].directory, nodes[2].directory
    code, text = run("--inspect", first, second)
    assert code == 0 and text.count("no copy here") == 4 and f"partition 3: {second}" in text and "--with" in text, text
    code, text = run("--recover", first, "--yes")
    assert code != 0 and "partition 2" in text and "--with" in text, text
    stranger = Server()
    stranger.terminate()
    assert "another cluster" in run("--recover", first, "--yes", "--with", stranger.directory)[1]
    code, text = run("--recover", first, "--yes", "--with", second)
    equal(code, 0, text)
    del nodes[1].options["join"]
    for _ in range(2):
        with nodes[1].start().client() as c:
            answer(c, "DBSIZE")
            equal(content(c), expected)
            c("SET", "key:0", 0)
        nodes[1].kill()


@test
def a_busy_node_gives_leaders_away():
    nodes = cluster(partitions=3, cores=1, rebalance_period=50)
    client = nodes[0].client()

    def leaders() -> int:
        return len({row["leader"] for row in places(nodes[0])})

    equal(leaders(), 1)
    with working(lambda: client.ask("EVAL", "for i = 1, 3000000 do end", 1, A)):
        wait_for("each leads one", lambda: leaders() == 3)
    wait_for("they are colocated for requests", lambda: client.ask("MGET", *KEYS) and leaders() == 1)


def moves_among_faults(rounds: int) -> None:
    nodes = placed(size=5, factor=3, cores=2, flush_interval_ms=50, wal_segment_bytes="64kb")
    stay(nodes)
    ids = [node_id(each) for each in nodes]
    bank = Bank(nodes, 12, lenient=True)
    with working(*bank.works()):
        for _ in range(rounds):
            before, victim = bank.done, random.choice(nodes)
            wait_for("transfers go on", lambda before=before: bank.done > before + scaled(20))
            chosen = random.sample(ids, 3)
            for partition in random.sample(range(PARTITIONS), 2):
                plan(victim, partition, chosen)
            time.sleep(random.uniform(0, 0.3))
            if random.random() < 0.6:
                victim.kill()
                victim.start()
    wait_for("all have moved", lambda: rests(nodes, 3))
    bank.check(nodes[0].client())


@test
def moves_lose_nothing_when_nodes_fail():
    moves_among_faults(3)


@long
@test(300)
def also_for_longer():
    moves_among_faults(40)


@test
def commands_are_not_imported_over_keys_of_other_nodes():
    target, key = without(stay(placed(size=2, factor=1, partitions=2)), 0), key_of(0, 2)
    file = temp_dir() / "appendonly.aof"
    file.write_bytes(encode("SELECT", 0) + encode("FLUSHALL"))
    with target.client() as c:
        c("SET", key, "v")
        code, text = import_data(file, "--to", f"127.0.0.1:{target.port}")
        equal((code, c("GET", key)), (1, b"v"), text)


@test
def a_user_of_one_database_imports_commands():
    server, file = Server(), temp_dir() / "appendonly.aof"
    file.write_bytes(encode("SET", "k", "v"))
    with server.client() as c:
        c("ACL", "SETUSER", "u", "on", ">p", "~*", "+@all", "-dbsize", "-select", "+select|0")
        code, text = run("--import", file, "--to", f"127.0.0.1:{server.port}", "--user", "u", password="p")
        equal((code, c("GET", "k")), (0, b"v"), text)


@test
def cores_make_links_when_they_need_them():
    cores = 4
    nodes = stay(placed(size=4, factor=2, partitions=1, cores=cores))
    one = without(nodes, 0)
    clients = [one.client(resp=3) for _ in range(2 * cores)]

    def dialed() -> int:
        return sum(link[b"direction"] == b"to" for link in clients[0]("CLUSTER", "LINKS"))

    for c in clients:
        equal(c("CLUSTER", "NODES").count(b" connected"), 4)
    assert dialed() <= 3 + cores, dialed()
    for c in clients:
        equal([c("WATCH", "k"), c("MULTI"), c("SET", "k", 1), c("EXEC")], ["OK", "OK", "QUEUED", ["OK"]])
    assert dialed() < 3 * cores, dialed()
    listeners = [each.client() for each in others(nodes, one)]
    for c in listeners:
        c("SUBSCRIBE", "news")
    for number, c in enumerate(clients):
        c("PUBLISH", "news", number)
        equal([int(each.read()[2]) for each in listeners], [number] * 3)
    equal(dialed(), 3 * cores)


@test
def xread_that_waited_for_a_link_is_a_new_request():
    one = without(stay(placed(size=3, factor=2, partitions=1, cores=4)), 0)
    clients = [one.client() for _ in range(4)]
    clients[0]("SET", "k", "no stream")
    for c in clients:
        for streams in (["k", 0], ["k", "$"], ["none", "k", "$", 0]):
            equal(str(c.ask("XREAD", "BLOCK", 100, "STREAMS", *streams))[:9], "WRONGTYPE", str(streams))


@test
def one_nodes_file_doesnt_change_the_factor():
    nodes = placed(3, 3, 2)
    nodes.append(odd := node(nodes[0], replication_factor=1, cores=1))
    wait_for("all are members", lambda: all(members(each, 4) for each in nodes))
    assert "replication-factor '1' of the configuration is not used, since the cluster remembers '3'" in odd.log_text()
    lead_meta(odd)
    with odd.client() as c:
        equal(c.config("replication-factor"), "3")
        # As in a cluster of 0.3.0, which remembers none.
        equal(c("CONFIG", "FORGET", "replication-factor"), "OK")
        wait_for("it has the factor again", lambda: c.config("replication-factor") == "3")
        wait_for("nothing moves", lambda: rests(nodes, 3))
        equal(c("CONFIG", "SET", "replication-factor", 2), "OK")
        wait_for("CONFIG SET counts", lambda: rests(nodes, 2))


@test
def zones_count_without_rebalance():
    zones = "aabc"
    nodes = placed(4, 3, 2, own=lambda i: {"zone": zones[i]}, even=False, rebalance="no")
    wait_for("each zone has a copy", lambda: len(copies(nodes[3])) == len(copies(nodes[2])) == 2 and rests(nodes, 3))
    equal(copies(nodes[0]) & copies(nodes[1]), set())


@test
def a_partition_without_a_majority_leaves_the_nodes_ready():
    nodes = stay(placed(4, 1, 4))
    nodes[3].kill()
    for each in nodes[:3]:
        with each.client() as c:
            wait_for("it misses a leader", lambda: "no known leader" in str(c.ask("CLUSTER", "READY", "ALL")))
            wait_for("it is ready", lambda: c.ask("CLUSTER", "READY") == "OK")
            equal(c.error("CLUSTER", "READY", "SOME"), "ERR syntax error")
    nodes[2].kill()
    with nodes[0].client() as c:
        wait_for("half of the cluster isn't enough", lambda: str(c.ask("CLUSTER", "READY")).startswith("CLUSTERDOWN"))


@test
def a_node_that_catches_up_is_not_ready():
    nodes = cluster(partitions=1, cores=1, flush_interval_ms=50, wal_segment_bytes="256kb", cluster_snapshot_rate="1mb")
    lead_all(nodes[0], 1)
    equal(nodes[2].terminate(), 0)
    with nodes[0].client() as c:
        for i in range(450):
            c("SET", f"k{i % 50}", random.randbytes(100_000))
        with nodes[2].start().client() as behind:
            wait_for("it reaches the leader", lambda: behind.ask("EXISTS", "k0") == 1)
            wait_for("it says why", lambda: "still catching up" in behind.error("CLUSTER", "READY"))
            c("CONFIG", "SET", "cluster-snapshot-rate", "1gb")
            wait_for("it is ready", lambda: behind.ask("CLUSTER", "READY") == "OK")
            equal(stored_keys(nodes[2]), 50)


if __name__ == "__main__":
    main()
