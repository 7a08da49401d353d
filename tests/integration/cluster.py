#!/usr/bin/env python3
"""Three nodes as one server: any node takes any command, and one may go away at any time."""

# long tests: faults

# size: quick

import contextlib
import os
import resource
import signal
import subprocess
import time
from pathlib import Path

from harness import PATIENCE, SANITIZER, ReplyError, Server, equal, long, main, ports, refused_start, scaled, skip, temp_dir, test, wait_for
from nodes import begin_removal, cluster, lead_all, leader_of, members, node, node_id, others, raft, voters
from placed import placed

# How long a failover may take from kill -9 to the next acknowledged write, with default settings.
FAILOVER_S = 1.0


@test
def any_node_takes_any_command():
    nodes = cluster()
    clients = [each.client() for each in nodes]
    for i, c in enumerate(clients):
        equal(c("SET", f"k{i}", f"v{i}"), "OK")
        for other in clients:
            equal(other("GET", f"k{i}"), f"v{i}".encode())
    equal(clients[1]("MSET", "a", "1", "b", "2"), "OK")
    equal(clients[2]("MGET", "a", "b", "none"), [b"1", b"2", None])
    equal(sorted(clients[0]("KEYS", "*")), sorted(clients[1]("KEYS", "*")))
    for c in clients:
        equal(c("DBSIZE"), 5)
        equal(c.error("INCR", "k0"), "ERR value is not an integer or out of range")
        equal(c.error("GET"), "ERR wrong number of arguments for 'get' command")
    # In another database, and with RESP3.
    with nodes[1].client(resp=3, db=3) as c:
        equal(c("SET", "deep", "x"), "OK")
        equal(c("EXISTS", "deep"), 1)
    equal(clients[2]("EXISTS", "deep"), 0)
    equal(clients[2]("FLUSHALL"), "OK")
    for c in clients:
        equal(c("DBSIZE"), 0)


@test
def a_pipeline_keeps_its_order_on_every_node():
    nodes = cluster()
    for each in nodes:
        with each.client() as c:
            c("SET", "n", "0")
            replies = c.pipeline([("INCR", "n") for _ in range(3000)])
            equal(replies, list(range(1, 3001)))


@test
def transactions_and_watch_through_a_follower():
    nodes = cluster()
    leader = leader_of(nodes)
    follower, other = others(nodes, leader)
    with follower.client() as c, other.client() as d:
        c("SET", "k", "1")
        c("MULTI")
        equal(c("INCR", "k"), "QUEUED")
        equal(c("PING"), "QUEUED")
        equal(c("GET", "k"), "QUEUED")
        equal(c("EXEC"), [2, "PONG", b"2"])
        equal(c("WATCH", "k"), "OK")
        c("MULTI")
        c("SET", "k", "mine")
        equal(c("EXEC"), ["OK"])
        equal(c("WATCH", "k"), "OK")
        equal(d("SET", "k", "theirs"), "OK")
        c("MULTI")
        c("SET", "k", "mine again")
        equal(c("EXEC"), None)
        equal(c("GET", "k"), b"theirs")


@test
def locks_wait_on_any_node():
    nodes = cluster()
    leader = leader_of(nodes)
    first, second = others(nodes, leader)
    with first.client() as a, second.client() as b, second.client() as watcher:
        token = a("LOCK", "l", "a", 60_000)
        assert token > 0
        b.send("LOCK", "l", "b", 60_000, "WAIT", 30_000)
        wait_for("b waits", lambda: dict(zip(*[iter(watcher("LOCKINFO", "l"))] * 2))[b"waiters"] == 1)
        equal(a("UNLOCK", "l", "a"), 1)
        later = b.read()
        assert later > token, f"{later} after {token}"
        assert watcher.error("EXTEND", "l", 1000).startswith("ERR a lock is extended by its owner only")
        # A client that goes away leaves the line.
        c = first.client()
        c.send("LOCK", "l", "c", 60_000, "WAIT", 30_000)
        wait_for("c waits", lambda: dict(zip(*[iter(watcher("LOCKINFO", "l"))] * 2))[b"waiters"] == 1)
        c.close()
        wait_for("c is gone", lambda: dict(zip(*[iter(watcher("LOCKINFO", "l"))] * 2))[b"waiters"] == 0)


@test
def kill_9_of_the_leader_loses_nothing():
    nodes = cluster()
    slowest = 0.0
    written = 0
    for _ in range(4):
        leader = leader_of(nodes)
        with others(nodes, leader)[0].client() as c:
            for _ in range(50):
                written = c("INCR", "n")
            leader.kill()
            killed = time.monotonic()
            while True:
                reply = c.ask("SET", "after", "x")
                if reply == "OK":
                    break
                assert str(reply).startswith(("TRYAGAIN", "CLUSTERDOWN", "INDOUBT")), reply
            slowest = max(slowest, time.monotonic() - killed)
            equal(c("GET", "n"), str(written).encode())
        leader.start()
        wait_for("it follows again", lambda leader=leader: raft(leader)["leader"] != "0" * 16)
    print(f"slowest failover: {slowest * 1000:.0f} ms")


@test
def all_nodes_at_once():
    nodes = cluster()
    with nodes[1].client() as c:
        for i in range(500):
            equal(c("SET", f"k{i}", i), "OK")
        revision = c("GETREV", "k7")[1]
    for each in nodes:
        each.kill()
    for each in nodes:
        each.launch()
    for each in nodes:
        each.wait_ready()
    leader_of(nodes)
    with nodes[2].client() as c:
        equal(c("DBSIZE"), 500)
        equal(c("GET", "k7"), b"7")
        equal(c("GETREV", "k7")[1], revision)
        assert c("CASREV", "k7", revision, "new")[1] > revision


@test
def without_a_majority_nothing_is_acknowledged():
    nodes = cluster(cluster_retry_timeout=300)
    survivor = nodes[0]
    with survivor.client() as c:
        c("SET", "k", "old")
    for each in nodes[1:]:
        each.kill()

    def refused():
        with survivor.client() as c:
            reply = str(c.ask("SET", "k", "new"))
        assert reply != "OK"
        return reply.startswith(("CLUSTERDOWN", "TRYAGAIN"))

    wait_for("the leader knows that it is alone", refused)
    with survivor.client() as c:
        assert isinstance(c.ask("GET", "k"), ReplyError), "a read that nobody confirms"
        equal(c("PING"), "PONG")
    nodes[1].start()
    with survivor.client() as c:
        wait_for("two are a majority", lambda: c.ask("SET", "again", "x") == "OK")


@test
def leadership_moves_on_demand():
    nodes = cluster()
    for target in nodes:
        name = node_id(target)
        with nodes[0].client() as c:
            wait_for("it is done", lambda: c.ask("CLUSTER", "TRANSFER", "0", name) == "OK")
        wait_for("the other one leads", lambda target=target: raft(target)["role"] == "leader")
        with nodes[0].client() as c:
            equal(c("SET", "k", name), "OK")
    won = sum(int(raft(each)["elections"]) for each in nodes)
    assert won <= int(raft(nodes[0])["term"]), f"{won} elections won"
    with nodes[0].client() as c:
        equal(c.error("CLUSTER", "TRANSFER", "9", name), "ERR Invalid partition number")
        assert "isn't among its voters" in c.error("CLUSTER", "TRANSFER", "0", "5a57c1b345d0205c")
        equal(c.error("CLUSTER", "TRANSFER", "0", "xyz"), "ERR Invalid node id: 16 hexadecimal digits are expected")


@test
def a_transfer_is_answered_although_leadership_is_gone_by_then():
    nodes = cluster()
    for i in range(scaled(30)):
        leader = leader_of(nodes)
        target = others(nodes, leader)[i % 2]
        asked = (leader, target, others(nodes, leader)[1 - i % 2])[i % 3]
        with asked.client() as c:
            # The one that took over just now may not know yet how far the others are.
            reply = wait_for("an answer", lambda: refused_for_now(c.ask("CLUSTER", "TRANSFER", 0, node_id(target))))
            equal(reply, "OK")
        wait_for("the other one leads", lambda: raft(target)["role"] == "leader")


@test
def a_transfer_that_fails_holds_up_nobody_behind_a_client_that_waits():
    leader, stopped, follower = cluster(cores=1, partitions=1)
    lead_all(leader, 1)
    target = node_id(stopped)
    with leader.client() as admin, follower.client() as waits, follower.client(timeout=2 * PATIENCE) as c:
        waits.send("BLPOP", "jobs", 0)
        wait_for("it waits", lambda: c.info("clients")["blocked_clients"] == "1")
        equal(c("INCR", "n"), 1)
        stopped.pause()
        try:
            admin("SET", "what it", "lacks")
            admin.ask("CLUSTER", "TRANSFER", 0, target)
            wait_for("the leader goes on", lambda: admin.ask("SET", "k", "v") == "OK")
        finally:
            os.kill(stopped.pid, signal.SIGCONT)
        equal(c("RPUSH", "jobs", "job"), 1)
        equal(waits.read(), [b"jobs", b"job"])


@test
def thousands_that_wait_at_a_follower_leave_room_for_others():
    count = 8192  # as many requests as a node has under way for one partition
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    leader, follower = cluster(2, cores=1, partitions=1)
    lead_all(leader, 1)
    with contextlib.ExitStack() as stack, follower.client(timeout=2 * PATIENCE) as c:
        workers = [stack.enter_context(follower.client()) for _ in range(count)]
        for worker in workers:
            worker.send("BLPOP", "jobs", 0)
        wait_for("all wait", lambda: c.info("clients")["blocked_clients"] == str(count))
        equal(c("RPUSH", "jobs", *["job"] * count), count)
        equal([worker.read() for worker in workers], [[b"jobs", b"job"]] * count)


@long
@test
def thousands_that_wait_in_two_partitions_outlast_a_transfer():
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    first, second, _ = cluster(3, partitions=4, cores=1)
    lead_all(first, 4)
    with contextlib.ExitStack() as stack, first.client() as c:
        workers = [stack.enter_context(first.client()) for _ in range(6000)]
        for worker in workers:
            worker.send("BLPOP", "a", "b", 0)
        wait_for("all wait", lambda: c.info("clients")["blocked_clients"] == "6000")
        c.ask("CLUSTER", "TRANSFER", 3, node_id(second))
        equal(c("RPUSH", "a", "job"), 1)
        wait_for("a worker gets it", lambda: c("LLEN", "a") == 0)


def refused_for_now(reply):
    """None for what has to be asked again: nothing was done."""
    again = ("lacks too much of the log", "Leadership is on its way", "can't lead", "had no leader")
    return None if any(text in str(reply) for text in again) else reply


@long
@test
def a_leader_that_is_stopped_hands_over_first():
    nodes = cluster(cluster_election_timeout=6000)
    leader = leader_of(nodes)
    before = int(raft(leader)["term"])
    with others(nodes, leader)[0].client() as c:
        c("SET", "n", "0")
        leader.process.terminate()
        # No request waits until a silence of six seconds is noticed.
        done = 0
        while leader.is_running() or done < 100:
            done += 1
            began = time.monotonic()
            equal(c("INCR", "n"), done)
            assert time.monotonic() - began < 1 * PATIENCE, "a request waited for an election"
    equal(leader.wait_exit(), 0)
    successor = leader_of(others(nodes, leader))
    equal(int(raft(successor)["term"]), before + 1)


@test
def nodes_come_and_go():
    nodes = cluster()
    with nodes[0].client() as c:
        c("SET", "k", "v")
    fourth = node(nodes[1])
    wait_for("four voters", lambda: voters(nodes[0], 4))
    wait_for("four members", lambda: members(nodes[0], 4))
    gone = leader_of(nodes)
    rest = [each for each in [*nodes, fourth] if each is not gone]
    name = node_id(gone)
    with rest[0].client() as c:
        equal(c("CLUSTER", "REMOVENODE", name), "OK")
        wait_for("three voters", lambda: voters(rest[0], 3))
        wait_for("it is in no list", lambda: name not in c("CLUSTER", "NODES").decode())
        equal(c("GET", "k"), b"v")
        assert "was removed" in c.error("CLUSTER", "ADDNODE", name, "127.0.0.1:1")
    gone.kill()
    with fourth.client() as c:
        equal(c("SET", "k", "w"), "OK")


@test
def a_node_may_be_killed_once_its_removal_is_answered():
    for asks_itself in (True, False):
        nodes = placed(size=3, factor=2, partitions=3)
        gone = leader_of(nodes)
        rest = others(nodes, gone)
        name = node_id(gone)
        with (gone if asks_itself else rest[0]).client() as c:
            equal(c("SET", "k", "v"), "OK")
            equal(c("CLUSTER", "REMOVENODE", name), "OK")
        gone.kill()
        with rest[0].client() as c:
            wait_for("the others serve", lambda c=c: c.ask("GETSET", "k", "v") == b"v")
            equal(c("CLUSTER", "REMOVENODE", name), "OK", "and again")
        for each in rest:
            each.kill()


@test
def a_node_stops_while_a_removal_waits():
    nodes = cluster(partitions=1, cores=1)
    lost, stays = others(nodes, leader := leader_of(nodes))
    lost.kill()
    wait_for("its loss is known", lambda: leader.client()("CLUSTER", "NODES").count(b"disconnected") == 1)
    begin_removal(leader, node_id(stays))
    equal(leader.terminate(), 0)


@test
def a_node_leaves_only_when_the_others_are_a_majority():
    nodes = cluster()
    lost = others(nodes, leader_of(nodes))[0]
    name = node_id(lost)
    lost.kill()
    leader = leader_of(nodes)
    wrong = next(each for each in nodes if each not in (leader, lost))
    with leader.client() as c:

        def known_as_lost():
            info = c.info("raft")
            return all("active=0" in info[f"{group}_peer_{name}"] for group in ("partition_0", "meta"))

        wait_for("its loss is known", known_as_lost)
        removal = begin_removal(leader, node_id(wrong))
        node(leader)
        equal(removal.read(), "OK")
        wait_for("a new one takes its place", lambda: voters(leader, 3) and "noaddr" not in c("CLUSTER", "NODES").decode())
        equal(c("SET", "k", "v"), "OK")


@test
def a_node_that_is_lost_while_it_joins_blocks_nothing():
    first = node(cluster_snapshot_rate="1mb", cores=1)
    with first.client() as c:
        for i in range(24):
            equal(c("SET", f"k{i}", "x" * (1 << 20)), "OK")
    # Else the data may come by the log, at any rate, and the node have a vote when it is killed.
    equal(first.terminate(), 0)
    with first.start().client() as c:
        second = node(first, cores=1)
        wait_for("it copies the data", lambda: "partition 0: sends a snapshot" in first.log_text())
        wait_for("it has no vote", lambda: "learners=1" in c.info("raft")["meta"])
        name = node_id(second)
        second.kill()
        equal(c("SET", "k", "v"), "OK")
        equal(c("CONFIG", "SET", "maxmemory-samples", "7"), "OK")
        equal(c("ACL", "SETUSER", "someone", "on", "nopass", "+get", "~*"), "OK")
        assert "handshake" in c("CLUSTER", "NODES").decode()
        equal(c("CLUSTER", "REMOVENODE", name), "OK")
        wait_for("it is gone", lambda: members(first, 1))
        third = node(first, cores=1, cluster_snapshot_rate="1gb")
        equal(c("CONFIG", "SET", "cluster-snapshot-rate", "1gb"), "OK")
        wait_for("another one takes its place", lambda: members(first, 2))
    with third.client() as c:
        equal(c("STRLEN", "k23"), 1 << 20)


@test
def the_same_command_line_starts_a_node_again():
    nodes = cluster()
    for each in nodes:
        each.restart()
    with nodes[0].client() as c:
        wait_for("it takes writes", lambda: c.ask("SET", "k", "v") == "OK")
        equal(c("CLUSTER", "NODES").decode().count("\n"), 3)


@test
def a_single_node_becomes_a_cluster_with_its_data():
    server = Server()
    with server.client() as c:
        c("SET", "k", "v")
    server.options.update(cluster_port=ports.take(), cluster_secret="secret", founds=True)
    server.restart()
    second = node(server)
    wait_for("two voters", lambda: voters(second, 2))
    with second.client() as c:
        equal(c("GET", "k"), b"v")


@test
def P14_who_does_not_belong_stays_out():
    nodes = cluster(size=1)
    seed = f"127.0.0.1:{nodes[0].options['cluster_port']}"
    # Another secret: never gets in.
    stranger = Server(start=False, cluster_port=ports.take(), cluster_secret="wrong", join=seed)
    stranger.launch()
    wait_for("it is told why", lambda: "secrets are not the same" in stranger.log_text())
    stranger.kill()
    # Data of its own: refused, and untouched.
    own = Server()
    with own.client() as c:
        c("SET", "mine", "1")
    own.terminate()
    common = ["--port", str(own.port), "--dir", str(own.directory), "--cluster-secret", "secret"]
    line = refused_start([*common, "--cluster-port", str(ports.take()), "--join", seed])
    assert "data of its own" in line, line
    own.start()
    with own.client() as c:
        equal(c("GET", "mine"), b"1")
        equal(len(c("CLUSTER", "NODES").splitlines()), 1)
    # A plain client doesn't speak to the cluster port.
    with nodes[0].client() as c:
        equal(c("SET", "k", "v"), "OK")


@test
def nodes_that_end_together_hand_over_once():
    nodes = cluster(partitions=1)
    # Each leads one group, so that neither is ever without one when they give them to each other.
    for group, name in enumerate(("partition_0", "meta")):
        to = node_id(nodes[group])
        with nodes[group].client() as c:
            wait_for("it leads", lambda c=c, group=group, to=to: c.ask("CLUSTER", "TRANSFER", group, to) and raft(nodes[group], name)["role"] == "leader")
    for each in nodes:
        each.process.terminate()
    for each in nodes:
        equal(each.wait_exit(), 0)
    handed_over = sum(each.log_text().count("hands leadership over") for each in nodes)
    assert handed_over <= 2 * len(nodes), f"{handed_over} times for two groups"


@test
def all_addresses_are_new_at_once():
    nodes = cluster()
    with nodes[0].client() as c:
        c("SET", "k", "v")
    for each in nodes:
        equal(each.terminate(), 0)
    for each in nodes:
        each.options["cluster_port"] = ports.take()
    # One address that isn't any node's, one of another cluster, and each node's own do no harm.
    stranger = node()
    seeds = [ports.take(), stranger.options["cluster_port"], *(each.options["cluster_port"] for each in nodes)]
    for each in nodes:
        each.options["join"] = " ".join(f"127.0.0.1:{port}" for port in seeds)
        each.launch()
    for each in nodes:
        each.wait_ready()
        with each.client() as c:
            wait_for("it answers again", lambda c=c: c.ask("GET", "k") == b"v")
            # The records are corrected, for nodes that come later.
            for other in nodes:
                wait_for("its address is known", lambda c=c, other=other: f"@{other.options['cluster_port']} " in c("CLUSTER", "NODES").decode())
    assert any("belongs to cluster" in each.log_text() for each in nodes), "nobody says who the stranger is"


@test
def nodes_find_each_other_by_name():
    if SANITIZER:
        skip("a sanitizer has to be the first library that is loaded")
    library, names = temp_dir() / "names.so", temp_dir() / "names"
    source = Path(__file__).with_name("names.c")
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, source, "-ldl"], check=True)
    environment = {"LD_PRELOAD": str(library), "NAMES": str(names)}

    def name_them(addresses) -> None:
        names.with_suffix(".new").write_text("".join(f"node-{i} {a}\n" for i, a in enumerate(addresses)))
        names.with_suffix(".new").rename(names)

    cluster_port = ports.take()
    all_names = " ".join(f"node-{i}:{cluster_port}" for i in range(3))
    common = {"cluster_port": cluster_port, "cluster_secret": "secret", "cluster_nodes": all_names}
    nodes = [Server(start=False, bind=f"node-{i} 127.0.0.1", client_announce=f"client-{i}:1", **common) for i in range(3)]
    for addresses in ([f"127.0.0.{i}" for i in (11, 12, 13)], [f"127.0.0.{i}" for i in (13, 14, 11)]):
        name_them(addresses)
        for each in nodes:
            each.launch(environment)
        for each in nodes:
            each.wait_ready()
            wait_for("all are members", lambda each=each: members(each, 3))
        with nodes[0].client() as c:
            wait_for("it takes writes", lambda c=c: c.ask("SET", "k", "v") == "OK")
            listed = c("CLUSTER", "NODES").decode()
        assert f"client-2:1@{cluster_port}" in listed, listed
        for each in nodes:
            each.process.terminate()
        for each in nodes:
            equal(each.wait_exit(), 0)


@test
def the_secret_changes_node_by_node():
    nodes = cluster()

    def linked(one) -> bool:
        with one.client() as c:
            lines = c("CLUSTER", "NODES").decode().splitlines()
        return len(lines) == 3 and not any("disconnected" in line for line in lines)

    def restart(**options):
        for each in nodes:
            equal(each.terminate(), 0)
            each.options.update(options)
            each.start()
            for one in nodes:
                wait_for("all are linked", lambda one=one: linked(one))
            with each.client() as c:
                equal(c("INCR", "restarts"), next(count))

    count = iter(range(1, 100))
    restart(cluster_secret="new", cluster_secret_previous="secret")
    restart(cluster_secret_previous="")
    seed = f"127.0.0.1:{nodes[0].options['cluster_port']}"
    stranger = Server(start=False, cluster_port=ports.take(), cluster_secret="secret", join=seed)
    stranger.launch()
    wait_for("the old secret is worth nothing", lambda: "secrets are not the same" in stranger.log_text())
    stranger.kill()


@test
def senseless_options_are_refused():
    directory = str(temp_dir())
    common = ["--port", str(ports.take()), "--dir", directory]
    cluster_port = ["--cluster-port", str(ports.take()), "--cluster-secret", "secret"]
    assert "cluster-port" in refused_start([*common, "--join", "127.0.0.1:1"])
    assert "not an address with a port" in refused_start([*common, *cluster_port, "--join", "localhost"])
    assert "half" in refused_start([*common, *cluster_port, "--cluster-heartbeat-interval", "300"])


@test
def an_address_that_is_too_long_to_tell_is_refused():
    common = ["--port", str(ports.take()), "--dir", str(temp_dir()), "--cluster-port", str(ports.take())]
    address = f":{ports.take()}".rjust(257, "n")
    line = refused_start([*common, "--bind", "127.0.0.1", "--cluster-secret", "secret", "--cluster-announce", address])
    assert "cluster-announce" in line and "256 bytes" in line, line


main()
