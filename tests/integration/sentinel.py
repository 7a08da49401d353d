#!/usr/bin/env python3
"""Clients with a Sentinel configuration: the roles of the nodes that they are sent to, and changes of the master."""

import itertools
import signal
import subprocess
import time

from harness import Server, equal, main, test, wait_for
from nodes import cluster, hand_over, leader_of, node_id, others, paused, raft
from resp import Closed

NAME = "mymaster"
# A master that leaves holds writes for at least this long.
PAUSE_S = 0.4

# A new client, whose first command is a read. Its arguments are the Sentinels' ports.
PREDIS = """
require 'Predis/autoload.php';
$sentinels = array_map(fn ($port) => "tcp://127.0.0.1:$port?timeout=30", array_slice($argv, 1));
$client = new Predis\\Client($sentinels, ['replication' => 'sentinel', 'service' => 'mymaster']);
$client->getConnection()->setRetryLimit(0);
echo $client->get('session'), ' ', $client->incr('visits'), ' ', $client->get('visits');
"""


def master_at(server: Server) -> int:
    with server.client() as c:
        return int(c("SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME)[1])


def role_of(server: Server) -> list:
    with server.client() as c:
        return c("ROLE")


def predis(nodes: list[Server]) -> str:
    command = ["php", "-d", "error_reporting=E_ERROR", "-r", PREDIS, *(str(each.port) for each in nodes)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    return done.stdout + done.stderr


@test
def with_sentinel_roles_replicas_say_that_they_are():
    nodes = cluster()
    master = leader_of(nodes)
    replicas = others(nodes, master)
    equal([role_of(each)[0] for each in nodes], [b"master"] * 3)
    with replicas[0].client() as c:
        equal(c("CONFIG", "SET", "sentinel-roles", "yes"), "OK")
        for each in replicas:
            wait_for("it is a replica", lambda each=each: role_of(each)[:4] == [b"slave", b"127.0.0.1", master.port, b"connected"])
        equal(role_of(master)[0], b"master")
        # Ordinary clients judge a node by these.
        equal(c.info("replication")["role"], "master")
        equal(c("HELLO", 3)[b"role"], b"master")
        equal(c("SET", "k", "v"), "OK")
    master.kill()
    new = leader_of(replicas)
    wait_for("the next master says so", lambda: master_at(new) == new.port and role_of(new)[0] == b"master")
    wait_for("and the other follows it", lambda: role_of(others(replicas, new)[0])[:3] == [b"slave", b"127.0.0.1", new.port])
    equal(role_of(Server(sentinel_roles="yes"))[0], b"master", "a node that is alone")


@test
def predis_reads_through_sentinel_with_sentinel_roles():
    nodes = cluster()
    with nodes[0].client() as c:
        c("SET", "session", "ann")
        assert "Expected slave but got master" in predis(nodes)
        equal(c("CONFIG", "SET", "sentinel-roles", "yes"), "OK")
    wait_for("all have the option", lambda: sorted(role_of(each)[0] for each in nodes) == [b"master", b"slave", b"slave"])
    for visit in range(1, 4):
        equal(predis(nodes), f"ann {visit} {visit}")


def seated_master(nodes: list[Server]) -> Server:
    """Asks for the master, and waits until all nodes know its record."""
    leader = leader_of(nodes)
    wait_for("it is the master", lambda: master_at(nodes[-1]) == leader.port)
    line = f"node {node_id(leader)} is the master for Sentinel clients"
    wait_for("that is recorded", lambda: any(line in each.log_text() for each in nodes))
    committed = max(int(raft(each, "meta")["commit"]) for each in nodes)
    wait_for("all have the record", lambda: all(int(raft(each, "meta")["applied"]) >= committed for each in nodes))
    return leader


def move_leader(nodes: list[Server], to: Server) -> None:
    with leader_of(nodes).client() as c:
        hand_over(c, to)
    for each in nodes:
        with each.client() as c:
            wait_for("it knows the next leader", lambda c=c: c("CLUSTER", "SLOTS")[0][2][1] == to.port)


def unanswered_writes(master: Server, sentinel: Server, change, await_end) -> int | None:
    """Sends INCR by many connections, and closes them when it hears of another master, as go-redis does. Returns how many
    were applied without a reply: go-redis would repeat those. None: this machine heard of it only after the pause."""
    with sentinel.client() as news, sentinel.client() as c:
        news("SUBSCRIBE", "+switch-master")
        before = c("INCR", "n")
        pool = [master.client() for _ in range(16)]
        for each in pool:
            each.send("INCR", "n")
        reply_times = []
        has_changed = False
        deadline = time.monotonic() + 60
        while pool:
            assert time.monotonic() < deadline, "no other master was named"
            if len(reply_times) > 200 and not has_changed:
                change()
                has_changed = True
            has_switched = news.has_reply()
            for each in list(pool):
                try:
                    if each.has_reply():
                        if isinstance(each.read(), int):
                            reply_times.append(time.monotonic())
                        if not has_switched:
                            each.send("INCR", "n")
                except (Closed, OSError):
                    pool.remove(each)
            if has_switched:
                for each in pool:
                    each.close()
                break
        if any(later - earlier > PAUSE_S for earlier, later in itertools.pairwise(reply_times)):
            return None
        # Whatever the master still runs, it has run when it has ended.
        equal(await_end(master), 0)
        return c("INCR", "n") - 1 - before - len(reply_times)


def check_that_no_write_is_doubled(change, await_end) -> None:
    """change(master, another node) begins a change of the master. await_end(master) returns its exit code."""
    for _ in range(5):
        zones = iter("abcd")
        nodes = cluster(4, own=lambda zones=zones: {"zone": next(zones)}, cores=2, partitions=1)
        master = seated_master(nodes)
        sentinel = others(nodes, master)[-1]
        master.allow_exit()
        unanswered = unanswered_writes(master, sentinel, lambda master=master, sentinel=sentinel: change(master, sentinel), await_end)
        if unanswered is not None:
            return equal(unanswered, 0, "writes that were applied without a reply")
        for each in nodes:
            each.kill()
    raise AssertionError("the next master is always named after the pause")


@test
def the_master_stays_when_leadership_moves():
    nodes = cluster(rebalance="no", sentinel_roles="yes")
    master = seated_master(nodes)
    leader, third = others(nodes, master)
    with third.client() as news:
        news("SUBSCRIBE", "+switch-master")
        move_leader(nodes, leader)
        equal([master_at(each) for each in nodes], [master.port] * 3)
        equal([role_of(each)[0] for each in (master, leader)], [b"master", b"slave"])
        assert news.is_silent(0.3), news.read()
        with master.client() as c:
            equal(c("INCR", "n"), 1)
        master.kill()
        equal(news.read()[2].decode(), f"{NAME} 127.0.0.1 {master.port} 127.0.0.1 {leader.port}")
        equal(seated_master([leader, third]), leader)
        master.start()
        equal([master_at(each) for each in (leader, third)], [leader.port] * 2)


@test
def a_master_that_falls_silent_is_replaced():
    nodes = cluster(rebalance="no")
    master = seated_master(nodes)
    left = others(nodes, master)
    move_leader(nodes, left[0])
    with paused(master):
        wait_for("another node is named", lambda: {master_at(each) for each in left} == {leader_of(left).port})
    wait_for("it gives way when it is back", lambda: master_at(master) == master_at(left[0]) != master.port)


@test
def a_master_that_stops_doubles_no_write():
    check_that_no_write_is_doubled(lambda master, _: master.process.send_signal(signal.SIGTERM), Server.wait_exit)


@test
def a_master_that_is_removed_doubles_no_write():
    def remove(master: Server, other: Server) -> None:
        with other.client() as c:
            equal(c("CLUSTER", "REMOVENODE", node_id(master)), "OK")

    def stop_when_removed(master: Server) -> int:
        wait_for("it is removed", lambda: "sends its clients away" in master.log_text())
        return master.terminate()

    check_that_no_write_is_doubled(remove, stop_when_removed)


@test
def a_master_that_becomes_a_standby_doubles_no_write():
    def set_apart(master: Server, other: Server) -> None:
        with master.client() as own, other.client() as c:
            zone = own.config("zone")
            wait_for("the zone is set apart", lambda: c.ask("CONFIG", "SET", "standby-zones", zone) == "OK")

    check_that_no_write_is_doubled(set_apart, Server.terminate)


main()
