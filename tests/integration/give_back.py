#!/usr/bin/env python3
"""FAILOVER: a Redis that follows takes over again, without a lost write."""

# also under: asan

import os
import signal
import socket
import threading
import time

from harness import Server, equal, long, main, test, wait_for
from nodes import cluster, leader_of, node_id, others
from placed import placed
from redis_servers import Redis, content, fill
from resp import Client
from slots import key_of
from writers import Writer, has_all


def follower(server: Server) -> Redis:
    """A Redis that follows this node and has everything."""
    redis = Redis()
    with redis.client() as c, server.client() as here:
        equal(c("REPLICAOF", "127.0.0.1", server.port), "OK")
        wait_for("it has the snapshot", lambda: c.info("replication")["master_link_status"] == "up")
        here("SET", "last", 1)
        wait_for("it gets the stream", lambda: c("GET", "last") == b"1")
    return redis


def role(server: Server) -> str:
    with server.client() as c:
        return c.info("replication")["role"]


def the_way_back_loses_no_write(**options):
    nodes = cluster(**options)
    with nodes[0].client() as c:
        fill(c)
    # Any node can be followed, also one that leads nothing.
    followed = others(nodes, leader_of(nodes))[0]
    redis = follower(followed)
    writers = [Writer(str(i), nodes[i % 3].port) for i in range(6)]
    blocked = nodes[0].client()
    blocked.send("BLPOP", "nothing", 0)
    wait_for("they write", lambda: all(len(writer.sure) > 100 for writer in writers))
    with followed.client() as c:
        equal(c("FAILOVER", "TO", "127.0.0.1", redis.port, "TIMEOUT", 20_000), "OK")
    assert str(blocked.read()).startswith("UNBLOCKED"), "it would wait for ever"
    for writer in writers:
        writer.ports.append(redis.port)
    wait_for("the Redis takes over", lambda: role(redis) == "master")
    counts = [len(writer.sure) for writer in writers]
    wait_for("they go on", lambda: all(len(w.sure) > n + 100 for w, n in zip(writers, counts)))
    # And Holdfast follows it, to take over again some day.
    with nodes[0].client() as c, redis.client() as there:
        wait_for("it follows", lambda: c.info("replication")["master_link_status"] == "up")
        equal(c.error("SET", "k", "v"), "READONLY You can't write against a read only replica.")
        wait_for("it is online there", lambda: there.ask("FAILOVER", "TIMEOUT", 20_000) == "OK")
    for writer in writers:
        writer.ports.append(nodes[1].port)
    wait_for("it takes over again", lambda: all(role(each) == "master" for each in nodes))
    counts = [len(writer.sure) for writer in writers]
    wait_for("they go on", lambda: all(len(w.sure) > n + 100 for w, n in zip(writers, counts)))
    for writer in writers:
        writer.over = True
    for writer in writers:
        writer.join(60)
        equal(writer.fault, None)
    with nodes[2].client() as c, redis.client() as there:
        for writer in writers:
            has_all(c, writer)
        equal(c("SET", "last", 2), "OK")
        wait_for("the Redis follows", lambda: there("GET", "last") == b"2")
        equal(content(there), content(c))


@test(240)
def the_way_back_from_one_partition():
    the_way_back_loses_no_write()


@test(240)
def the_way_back_from_several_partitions():
    the_way_back_loses_no_write(partitions=4, cores=2)


@test
def a_redis_finds_out_that_its_node_was_removed():
    nodes = cluster(partitions=2, repl_ping_replica_period=1)
    with follower(nodes[2]).client() as c:
        c("CONFIG", "SET", "repl-timeout", 2)
        equal(nodes[0].client()("CLUSTER", "REMOVENODE", node_id(nodes[2])), "OK")
        wait_for("its link is down", lambda: c.info("replication")["master_link_status"] == "down")
    assert "follow another one" in nodes[2].client().error("PSYNC", "0" * 40, 1)


@test
def no_redis_comes_back_while_one_partition_is_out_of_reach():
    nodes = placed(size=3, factor=1, partitions=3)
    nodes[2].kill()
    with nodes[0].client() as c:
        equal(sorted(str(c.ask("GET", key_of(p, 3)))[:11] for p in range(3)), ["CLUSTERDOWN", "None", "None"])
        assert "follow another one" in c.error("PSYNC", "0" * 40, 1)


@test
def refusals_say_what_to_do():
    server = Server()
    with server.client() as c:
        equal(c.error("FAILOVER"), "ERR FAILOVER requires connected replicas.")
        equal(c.error("FAILOVER", "ABORT"), "ERR No failover in progress.")
        redis = follower(server)
        assert "is not a replica" in c.error("FAILOVER", "TO", "127.0.0.1", redis.port + 1)
        assert "leave it out" in c.error("FAILOVER", "TO", "127.0.0.1", redis.port, "FORCE", "TIMEOUT", 100)
        equal(c.error("FAILOVER", "TIMEOUT", 0), "ERR FAILOVER timeout must be greater than 0")
        equal(c.error("FAILOVER", "TO", "127.0.0.1"), "ERR syntax error")
        second = follower(server)
        assert "name one" in c.error("FAILOVER"), "it may take either"
        equal(c("FAILOVER", "TO", "127.0.0.1", second.port), "OK")
        wait_for("it takes over", lambda: role(second) == "master")
        wait_for("it is followed", lambda: c.info("replication")["master_link_status"] == "up")
        equal(c.error("FAILOVER"), "ERR FAILOVER is not valid when server is a replica.")


def writes_resume(c: Client, redis: Redis, value: str, follows: bool) -> None:
    wait_for("clients may write", lambda: c.ask("SET", "k", value) == "OK", 60)
    os.kill(redis.pid, signal.SIGCONT)
    if follows:
        with redis.client() as there:
            wait_for("it goes on following", lambda: there("GET", "k") == value.encode())
    equal(role(redis), "slave")


@long
@test
def a_replica_that_lags_takes_nothing_over():
    nodes = cluster()
    followed = nodes[0]
    redis = follower(followed)
    for end in ("timeout", "abort", "lost"):
        with followed.client() as c, nodes[1].client() as other:
            redis.pause()
            equal(other("SET", "not there yet", end), "OK")
            equal(c("FAILOVER", *(("TIMEOUT", 500) if end == "timeout" else ())), "OK")
            assert other.error("SET", "k", "v").startswith("READONLY")
            if end == "abort":
                equal(c.error("FAILOVER"), "ERR FAILOVER already in progress.")
                equal(c("FAILOVER", "ABORT"), "OK")
            if end == "lost":
                followed.kill()
            writes_resume(other, redis, end, follows=end != "lost")


@test
def who_ends_it_has_it_ended():
    server = Server(cores=2, partitions=2)
    redis = follower(server)
    with server.client() as c:
        for i in range(50):
            redis.pause()
            equal(c("SET", "not there yet", i), "OK")
            equal(c("FAILOVER"), "OK")
            time.sleep(0.001 * (i % 13))
            equal(c("FAILOVER", "ABORT"), "OK")
            equal(c("SET", "last", i), "OK")
            os.kill(redis.pid, signal.SIGCONT)
        redis.pause()
        equal(c("SET", "not there yet", "at all"), "OK")
        equal(c("FAILOVER"), "OK")
        assert "REPLICAOF NO ONE" in c.error("REPLICAOF", "127.0.0.1", redis.port)
        equal(c("REPLICAOF", "NO", "ONE"), "OK")
        for _ in range(30):
            equal(c("SET", "last", "one"), "OK")
            time.sleep(0.1)
        os.kill(redis.pid, signal.SIGCONT)
        wait_for("the Redis follows", lambda: redis.client()("GET", "last") == b"one")


@test
def a_redis_that_lets_nobody_in_takes_nothing_over():
    server = Server()
    redis = follower(server)
    with server.client() as c, redis.client() as there:
        equal(there("CONFIG", "SET", "requirepass", "secret"), "OK")
        equal(c("FAILOVER"), "OK")
        wait_for("clients may write", lambda: c.ask("SET", "k", "v") == "OK")
        assert "NOAUTH Authentication required. See masteruser and masterauth" in server.log_text()
        equal(c("CONFIG", "SET", "masterauth", "secret"), "OK")
        equal(c("FAILOVER"), "OK")
        wait_for("it takes over", lambda: there.info("replication")["role"] == "master")


def diligent_replica(server: Server, port: int) -> socket.socket:
    """Says that it has everything, and that it is the server on that port."""
    link = socket.create_connection(("127.0.0.1", server.port))
    link.sendall(f"REPLCONF listening-port {port}\r\nREPLCONF capa eof\r\nPSYNC ? -1\r\n".encode())
    data = link.makefile("rb")
    while not (line := data.readline()).startswith(b"$EOF:"):
        pass
    snapshot = b""
    while not snapshot.endswith(line[5:45]):
        snapshot += data.read1()
    link.sendall(b"REPLCONF ACK 0\r\n")

    def acknowledge():
        offset = 0
        while stream := data.read1():
            offset += len(stream)
            link.sendall(f"REPLCONF ACK {offset}\r\n".encode())

    threading.Thread(target=acknowledge, daemon=True).start()
    return link


@test
def a_redis_that_comes_back_without_its_data_takes_nothing_over():
    server = Server()
    redis = Redis(**{"repl-diskless-sync-delay": 0})
    replica = diligent_replica(server, redis.port)
    with server.client() as c:
        wait_for("it is online", lambda: "online" in c.info("replication").get("slave0", ""))
        equal(c("SET", "k", "v"), "OK")
        equal(c("FAILOVER"), "OK")
        wait_for("the log says why", lambda: "REPLICAOF NO ONE lets" in server.log_text())
        replica.shutdown(socket.SHUT_RDWR)
        time.sleep(2)
        equal(c("GET", "k"), b"v")
        assert "in progress" not in c.error("FAILOVER", "ABORT"), "it is, but nobody here can end it"
        equal(c("REPLICAOF", "NO", "ONE"), "OK")
        equal(c("SET", "k", "w"), "OK")


@test
def a_shared_lock_lasts_for_its_longest_lease():
    server = Server()
    with server.client() as c:

        def share(name):
            for owner, lease in (("a", 60_000), ("b", 600_000), ("c", 60_000)):
                c("LOCK", name, owner, lease, "SHARED")

        share("in snapshot")
        with follower(server).client() as there:
            share("in stream")
            c("SET", "last", 2)
            wait_for("it has all", lambda: there("GET", "last") == b"2")
            equal([name for name in ("in snapshot", "in stream") if there("PTTL", name) <= 60_000], [])


@test
def the_longest_timeout_isnt_over_at_once():
    server = Server()
    redis = follower(server)
    with server.client() as c:
        equal(c("FAILOVER", "TIMEOUT", 2**63 - 1), "OK")
    wait_for("the Redis takes over", lambda: role(redis) == "master")


@test
def an_entry_with_the_last_of_all_ids_is_trimmed_there_too():
    server = Server()
    with server.client() as c, follower(server).client() as there:
        c("XADD", "s", f"{2**64 - 1}-{2**64 - 1}", "f", "v")
        wait_for("it has the entry", lambda: there("XLEN", "s") == 1)
        equal(c("XTRIM", "s", "MAXLEN", 0), 1)
        wait_for("it is gone", lambda: there("XLEN", "s") == 0)


@test
def changes_of_functions_are_passed_on():
    def load(c: Client, name: str, number: int) -> None:
        c("FUNCTION", "LOAD", "REPLACE", f"#!lua name={name}\nredis.register_function('{name}', function() return {number} end)")

    nodes = cluster(partitions=2, cores=2)
    with nodes[0].client() as c, nodes[1].client() as other:
        load(c, "gone", 1)
        redis = follower(nodes[0])
        there = redis.client()
        other("FUNCTION", "DELETE", "gone")
        wait_for("it is deleted there", lambda: there("FUNCTION", "LIST") == [])
        load(other, "price", 100)
        wait_for("it is loaded there", lambda: there("FUNCTION", "LIST") != [])
        load(other, "price", 120)
        equal(c("FAILOVER"), "OK")
    wait_for("the Redis takes over", lambda: role(redis) == "master")
    equal(there("FCALL", "price", 0), 120)


if __name__ == "__main__":
    main()
