#!/usr/bin/env python3
"""The persister frees entries before the store has them. Whatever needs the store must still get all of them."""

# also under: asan tsan

import subprocess

from backups import restore, take
from harness import SANITIZER, Server, equal, long, main, skip, test, wait_for
from nodes import cluster, lead_all, leader_of, node, others, paused, raft, voters

# Only their size makes the store take entries, and they are folded from 256 KB on.
LATE = {"cores": 1, "partitions": 1, "flush_interval_ms": 3_600_000, "flush_max_bytes": "16mb"}
KEYS = 200


def figure(server: Server, name: str) -> int:
    with server.client() as c:
        return int({**c.info("memory"), **c.info("holdfast")}[name])


def write_rounds(server: Server, rounds: int) -> None:
    """Each has 200 KB. The counter and the list show an entry that is lost or repeated."""
    with server.client() as c:
        for _ in range(rounds):
            number = c("INCR", "rounds")
            c("RPUSH", "list", number)
            c("APPEND", "text", ".")
            c.pipeline([("SET", f"k{i}", b"%1000d" % number) for i in range(KEYS)])


def has_rounds(server: Server, rounds: int) -> None:
    with server.client() as c:
        equal((c("GET", "rounds"), c("GET", "text")), (b"%d" % rounds, b"." * rounds))
        equal(c("LRANGE", "list", 0, -1), [b"%d" % (i + 1) for i in range(rounds)])
        equal(set(c("MGET", *(f"k{i}" for i in range(KEYS)))), {b"%1000d" % rounds})


def has_folded(server: Server) -> None:
    """Of 30 rounds that the store lacks."""
    wait_for("all are committed here", lambda: figure(server, "persister_pending_bytes") > 6_000_000)
    wait_for("entries are freed", lambda: figure(server, "mem_log_entries") < 2_000_000)
    assert figure(server, "persister_pending_bytes") > 6_000_000


@test
def the_log_keeps_what_is_only_folded():
    server = Server(wal_segment_bytes="64kb", **LATE)
    write_rounds(server, 30)
    has_folded(server)
    server.kill()
    has_rounds(server.start(), 30)


@test
def a_backup_and_a_split_get_what_is_only_folded():
    server = Server(**LATE)
    write_rounds(server, 30)
    has_folded(server)
    has_rounds(Server(restore(take(server))[0]), 30)
    write_rounds(server, 30)
    has_folded(server)
    equal(server.client()("CLUSTER", "SPLIT", 0), 2)
    has_rounds(server, 60)
    server.kill()
    has_rounds(server.start(), 60)


@test
def a_node_that_lags_gets_folded_entries_from_the_log():
    nodes = cluster(cluster_log_retention="1mb", **LATE)
    leader, away = nodes[0], nodes[2]
    lead_all(leader, 1)
    away.kill()
    write_rounds(leader, 30)
    has_folded(nodes[1])
    before = away.log_text().count("is the snapshot")
    away.start()
    goal = int(raft(leader)["commit"])
    wait_for("it has caught up", lambda: int(raft(away)["commit"]) >= goal)
    equal(away.log_text().count("is the snapshot"), before)
    lead_all(away, 1)
    has_rounds(away, 30)


@test
def a_node_that_joins_gets_what_is_only_folded():
    first = node(**LATE)
    write_rounds(first, 30)
    has_folded(first)
    second = node(first, **LATE)
    wait_for("it votes", lambda: voters(second, 2))
    equal(second.log_text().count("partition 0: its state is the snapshot"), 1)
    lead_all(second, 1)
    has_rounds(second, 30)


@test
def a_leader_that_steps_down_reloads_what_is_only_folded():
    nodes = cluster(cluster_log_retention="1mb", cluster_election_timeout=2000, **LATE)
    leader = nodes[0]
    lead_all(leader, 1)
    write_rounds(leader, 30)
    has_folded(leader)
    with leader.client() as c:
        # A leader that has stepped down would keep the request for the next one.
        for each in others(nodes, leader):
            each.pause()
        last = int(raft(leader)["last"])
        c.send("MSET", "rounds", "never committed", "text", "never committed")
        wait_for("it has the entry", lambda: int(raft(leader)["last"]) > last)
        for each in others(nodes, leader):
            each.kill()
        wait_for("it steps down", lambda: raft(leader)["role"] != "leader")
    # The others go on without that entry.
    with paused(leader):
        leader_of([each.start() for each in others(nodes, leader)])
    lead_all(leader, 1)
    has_rounds(leader, 30)


@long
@test(120)
def steady_writes_to_few_keys_take_little_memory():
    if SANITIZER:
        skip("a sanitizer has memory of its own")
    server = Server(cores=1, partitions=1)
    load = f"redis-benchmark -p {server.port} -q -t set -P 16 -c 50 -r 100000 -d 64 -n 3000000"
    subprocess.run(load.split(), check=True, capture_output=True)
    assert server.peak_kb() <= 110 << 10, server.peak_kb() >> 10


if __name__ == "__main__":
    main()
