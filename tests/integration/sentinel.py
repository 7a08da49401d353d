#!/usr/bin/env python3
"""Clients with a Sentinel configuration: the roles of the nodes that they are sent to."""

import subprocess

from harness import Server, equal, main, test, wait_for
from nodes import cluster, leader_of, others

NAME = "mymaster"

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


main()
