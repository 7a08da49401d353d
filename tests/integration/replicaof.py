#!/usr/bin/env python3
"""REPLICAOF: a server, or a cluster, follows a Redis that goes on writing, and takes over from it."""

# also under: asan tsan

import shutil
import socket
import subprocess
import threading
import time
from collections import Counter
from pathlib import Path

import slots
from encrypted import certificates, flags
from harness import SANITIZER, SLOWNESS, Server, equal, long, main, ports, scaled, skip, temp_dir, test, wait_for
from nodes import cluster, lead_all, lead_meta, leader_of, others, paused
from redis_servers import Redis, content, fill
from resp import Client, encode
from writers import Writer, has_all


def source(**options) -> Redis:
    """A Redis that doesn't wait for more replicas before it sends its data."""
    return Redis(**{"repl-diskless-sync-delay": 0}, **options)


def follow(server: Server, redis: Redis) -> None:
    with server.client() as c:
        equal(c("REPLICAOF", "127.0.0.1", redis.port), "OK")


def is_level(server: Server, redis: Redis) -> bool:
    """Whether the Redis knows that the server has everything."""
    with redis.client() as c:
        info = c.info("replication")
    with server.client() as c:
        here = c.info("replication")
    slave = info.get("slave0", "")
    return (
        f"offset={info['master_repl_offset']}," in slave
        and "state=online" in slave
        and here.get("master_link_status") == "up"
        and here["master_repl_offset"] == info["master_repl_offset"]
    )


def refusal(server: Server, *words) -> str:
    with server.client() as c:
        return str(c.ask(*words))


def writes_of_all_kinds(c: Client) -> None:
    """Behind fill(); commands that reach a replica as they are, in another form, or in a transaction."""
    c("INCR", "number")
    c("APPEND", "text", " and more")
    c("SET", "short", "x", "EX", 1000)
    c("EXPIRE", "short", 5000)
    c("LPOP", "list:3")
    c("LINSERT", "list:2000", "BEFORE", "item 7", "new")
    c("SPOP", "set:2000", 10)
    c("HINCRBYFLOAT", "hash:3", "field 1", 0.1)
    c("ZPOPMIN", "zset:2000", 3)
    c("XADD", "stream:3", "*", "a", "b")
    c("XREADGROUP", "GROUP", "readers", "bob", "COUNT", 1, "STREAMS", "stream:3", ">")
    c("RENAME", "repeats", "renamed")
    c("COPY", "integers:3", "copy")
    c("EVAL", "redis.call('SET', KEYS[1], ARGV[1]); return redis.call('INCR', KEYS[2])", 2, "by script", "number", "v")
    c("MULTI")
    c("SELECT", 5)
    c("SET", "in five", 1)
    c("SELECT", 0)
    c("DEL", "zset:3")
    c("EXEC")
    c("SWAPDB", 3, 4)
    c("SELECT", 9)
    c("SET", "gone", 1)
    c("FLUSHDB")
    c("SELECT", 0)


@test
def it_has_what_the_redis_has():
    redis = source()
    server = Server()
    with redis.client() as c:
        fill(c)
        c("FUNCTION", "LOAD", "#!lua name=old\nredis.register_function('old', function() return 'old' end)")
        follow(server, redis)
        wait_for("it has caught up", lambda: is_level(server, redis))
        writes_of_all_kinds(c)
        c("FUNCTION", "LOAD", "#!lua name=new\nredis.register_function('new', function() return 'new' end)")
        wait_for("it has caught up", lambda: is_level(server, redis))
        expected = content(c)
    with server.client() as c:
        equal(content(c), expected)
        info = c.info("replication")
        equal((info["role"], info["master_link_status"]), ("slave", "up"))
        equal(c("ROLE")[:4], [b"slave", b"127.0.0.1", redis.port, b"connected"])
        assert refusal(server, "SET", "a", 1).startswith("READONLY"), refusal(server, "SET", "a", 1)
        equal(str(c.ask("EVAL", "return redis.call('INCR', KEYS[1])", 1, "number"))[:8], "READONLY")
        equal(c("REPLICAOF", "NO", "ONE"), "OK")
        equal(c.info("replication")["role"], "master")
        equal(content(c), expected)
        equal((c("FCALL", "old", 0), c("FCALL", "new", 0)), (b"old", b"new"))
        equal(c("SET", "a", 1), "OK")
        equal(c("REPLICAOF", "no", "one"), "OK")


@test
def it_goes_on_where_it_was():
    """The connection breaks, the server is killed: the Redis sends its data only once."""
    redis = source()
    server = Server()
    with redis.client() as c:
        follow(server, redis)
        wait_for("it follows", lambda: is_level(server, redis))
        for turn in range(6):
            for i in range(scaled(300)):
                c("INCR", "counter")
                c("RPUSH", "list", f"{turn} {i}")
            if turn % 2:
                c("CLIENT", "KILL", "TYPE", "replica")
            else:
                server.kill()
                server.start()
        wait_for("it has caught up", lambda: is_level(server, redis))
        equal(c.info("stats")["sync_full"], "1")
        expected = content(c)
    with server.client() as c:
        equal(content(c), expected)


@test
def a_redis_that_was_away_is_copied_again():
    redis = source(save="3600 1")
    server = Server()
    with redis.client() as c:
        fill(c)
    follow(server, redis)
    wait_for("it follows", lambda: is_level(server, redis))
    redis.terminate()
    wait_for("it says so", lambda: server.client().info("replication")["master_link_status"] == "down")
    # Another one in its place, with a part of the data.
    redis.start()
    with redis.client() as c:
        c("DEL", "text", "list:2000")
        c("DEBUG", "CHANGE-REPL-ID")
        wait_for("it follows again", lambda: is_level(server, redis))
        expected = content(c)
    with server.client() as c:
        equal(content(c), expected)


@test
def the_redis_decides_what_has_expired():
    redis = source()
    server = Server()
    with redis.client() as c, server.client() as here:
        follow(server, redis)
        wait_for("it follows", lambda: is_level(server, redis))
        c("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        c("SET", "key", "value", "PX", 1500 * SLOWNESS)
        wait_for("it is here", lambda: here("GET", "key") == b"value")
        wait_for("it has expired", lambda: here("GET", "key") is None)
        # Nobody has deleted it yet.
        equal(here("DBSIZE"), 1)
        c("DEBUG", "SET-ACTIVE-EXPIRE", 1)
        wait_for("it is deleted", lambda: here("DBSIZE") == 0)


@test
def a_second_replicaof_counts_before_the_first_copy_begins():
    first, second, server = Redis(**{"repl-diskless-sync-delay": 60}), source(), Server()
    with first.client() as a, second.client() as b, server.client() as c:
        b("SET", "who", "second")
        follow(server, first)
        wait_for("the first has a replica", lambda: a.info("replication")["connected_slaves"] == "1")
        follow(server, second)
        wait_for("it is level with the second", lambda: is_level(server, second))
        equal(c("GET", "who"), b"second")


@test
def a_list_that_is_sorted_by_equal_weights_keeps_its_order():
    redis, server = source(), Server()
    follow(server, redis)
    wait_for("it is level", lambda: is_level(server, redis))
    with redis.client() as r, server.client() as c:
        r("RPUSH", "l", 3, 1, 2, 10)
        r("SORT", "l", "BY", "weight:*", "ALPHA", "STORE", "sorted")
        wait_for("it is there", lambda: c("EXISTS", "sorted"))
        equal(c("LRANGE", "sorted", 0, -1), [b"3", b"1", b"2", b"10"])


@test
def refusals_say_what_to_do():
    redis = source(requirepass="secret", databases=20)
    redis.login = {"password": "secret"}
    server = Server()
    with server.client() as c:
        c("SET", "a", 1)
        assert "FLUSHALL" in refusal(server, "REPLICAOF", "127.0.0.1", redis.port)
        equal(c("FLUSHALL"), "OK")
        equal(refusal(server, "REPLICAOF", "127.0.0.1", 0), "ERR Invalid master port")
        follow(server, redis)
        equal(refusal(server, "REPLICAOF", "127.0.0.1", redis.port), "OK Already connected to specified master")
        wait_for("the password is missing", lambda: "NOAUTH" in c.info("replication").get("master_link_error", ""))
        equal(c("CONFIG", "SET", "masterauth", "secret"), "OK")
        wait_for("it follows", lambda: is_level(server, redis))
        with redis.client() as there:
            there("SELECT", 17)
            there("SET", "far", 1)
        wait_for("it says why", lambda: "there are 16" in c.info("replication").get("master_link_error", ""))
        equal(c("REPLICAOF", "NO", "ONE"), "OK")


@test
def several_partitions_follow_as_one():
    redis = source()
    nodes = cluster(partitions=4, cores=2)
    first = leader_of(nodes)
    with redis.client() as there, first.client() as c, first.client() as waiter:
        fill(there)
        waiter.send("BLPOP", "a", "b", "c", "d", 0)
        wait_for("it waits", lambda: c.info("clients")["blocked_clients"] == "1")
        follow(first, redis)
        assert str(waiter.read()).startswith("UNBLOCKED"), "what it was answered"
        equal(waiter("PING"), "PONG")
        wait_for("it has caught up", lambda: is_level(first, redis))
        writes_of_all_kinds(there)
        wait_for("it has caught up", lambda: is_level(first, redis))
        equal(content(c), content(there))
        for key in "abcdefgh":
            assert refusal(first, "SET", key, 1).startswith("READONLY"), key
        assert "follows another one" in refusal(first, "PSYNC", "?", -1)
        # Another node goes on where it was, and the Redis sends its data only once.
        first.kill()
        there("MSET", *[word for i in range(50) for word in (f"later {i}", i)])
        second = leader_of(others(nodes, first))
        wait_for("it has caught up", lambda: is_level(leader_of(others(nodes, first)), redis))
        equal(there.info("stats")["sync_full"], "1")
        with second.client() as d:
            equal(content(d), content(there))
            equal(d("REPLICAOF", "NO", "ONE"), "OK")
            equal(d("MSET", *[word for key in "abcdefgh" for word in (key, 1)]), "OK")


@test
def any_node_may_be_told_the_password():
    """The leader follows the Redis, whichever node that is."""

    def knows(server: Server) -> bool:
        with server.client() as there:
            return there("CONFIG", "GET", "masterauth")[1] == b"h1dden"

    redis = source(requirepass="h1dden")
    redis.login = {"password": "h1dden"}
    nodes = cluster()
    leader = leader_of(nodes)
    with others(nodes, leader)[0].client() as c, redis.client() as there:
        fill(there)
        # Not before all have told their version: an older one would write the password into its log.
        wait_for(
            "all know it",
            lambda: c("CONFIG", "SET", "masterauth", "h1dden", "masteruser", "default") == "OK" and knows(leader),
        )
        equal(c("REPLICAOF", "127.0.0.1", redis.port), "OK")
        wait_for("it follows", lambda: is_level(leader, redis))
        leader.kill()
        there("SET", "later", 1)
        wait_for("the next leader does", lambda: is_level(leader_of(others(nodes, leader)), redis))
    for each in nodes:
        assert "h1dden" not in each.log_text()


@test
def nothing_of_a_snapshot_is_left_out():
    """A key of many is refused: what was taken isn't served, and the Redis can't hand over."""
    redis = source(databases=20)
    server = Server()
    with redis.client() as there, server.client() as c:
        fill(there)
        there("SELECT", 17)
        there("SET", "far", 1)
        follow(server, redis)
        wait_for("it says why", lambda: "there are 16" in c.info("replication").get("master_link_error", ""))
        assert c.error("DBSIZE").startswith("LOADING")
        there("DEL", "far")
        there("SELECT", 0)
        equal(c("REPLICAOF", "NO", "ONE"), "OK")
        equal(c("DBSIZE"), 0)
        follow(server, redis)
        wait_for("it is copied again", lambda: is_level(server, redis))
        equal(content(c), content(there))


@test
def the_stream_of_a_replica_goes_on_in_its_database():
    first = source()
    second = source(replicaof=f"127.0.0.1 {first.port}")
    server = Server()
    with first.client() as writer, second.client() as there, server.client() as c:
        wait_for("the replica follows", lambda: there.info("replication")["master_link_status"] == "up")
        writer("SELECT", 3)
        writer("SET", "key", "old")
        wait_for("the replica has it", lambda: "db3" in there.info("keyspace"))
        follow(server, second)
        wait_for("it follows", lambda: is_level(server, second))
        writer("SET", "key", "new")
        wait_for("it follows", lambda: is_level(server, second) and is_level(second, first))
        equal(content(c), content(there))


@test
def libraries_are_not_skipped():
    redis = source(**{"repl-ping-replica-period": 1000})
    server = Server(lua_memory_limit="4mb")
    with redis.client() as there, server.client() as c:
        follow(server, redis)
        wait_for("it follows", lambda: is_level(server, redis))
        there.pipeline([("SET", "a", 1), ("DEL", "a")])  # the stream begins with a SELECT
        wait_for("it has that", lambda: is_level(server, redis))
        offset = c.info("replication")["master_repl_offset"]
        there("FUNCTION", "LOAD", "#!lua name=large\nlocal t = {} for i = 1, 300000 do t[i] = i end\nredis.register_function('f', function() return #t end)")
        wait_for("it says why", lambda: "can't be loaded" in c.info("replication").get("master_link_error", ""))
        equal(c.info("replication")["master_repl_offset"], offset, "it goes on behind the library")
        equal(c("CONFIG", "SET", "lua-memory-limit", "100mb"), "OK")
        equal(c("REPLICAOF", "NO", "ONE"), "OK")
        follow(server, redis)
        wait_for("it follows", lambda: is_level(server, redis))
        equal(len(c("FUNCTION", "LIST")), 1)


def load(library: str, function: str, result: int = 1) -> tuple:
    code = f"redis.register_function{{function_name='{function}', callback=function() return {result} end, flags={{'no-writes'}}}}"
    return "FUNCTION", "LOAD", "REPLACE", f"#!lua name={library}\n{code}"


@test
def a_node_that_has_stood_still_brings_no_old_library_back():
    redis = source()
    nodes = cluster(partitions=1)
    stale, leader, _ = nodes
    with redis.client() as there, leader.client() as c:
        lead_meta(leader)
        lead_all(stale, 1)
        follow(stale, redis)
        there("SET", "a", 1)
        wait_for("it follows", lambda: is_level(stale, redis))
        there("SET", "a", 2)
        wait_for("it gets the stream", lambda: c("GET", "a") == b"2")
        with paused(stale):
            there(*load("l", "f", 1))
            wait_for("the next leader has it", lambda: c.ask("FCALL_RO", "f", 0) == 1)
            equal(c("REPLICAOF", "NO", "ONE"), "OK")
            c(*load("l", "f", 2))
        wait_for("it has hung up", lambda: there.info("replication")["connected_slaves"] == "0")
        with stale.client() as woken:
            woken(*load("other", "g"))
        equal(c("FCALL_RO", "f", 0), 2)


@long
@test
def a_change_of_a_library_that_meets_an_election_costs_no_long_pause():
    redis = source()
    nodes = cluster(3, partitions=1)
    lead_all(nodes[0], 1)
    with redis.client() as there:
        follow(nodes[0], redis)
        there("SET", "a", 0)
        wait_for("it follows", lambda: is_level(nodes[0], redis))
        lead_meta(nodes[1])
        with paused(nodes[1]), nodes[0].client() as c:
            there(*load("new", "f"))
            there("SET", "a", 1)
            wait_for("it goes on", lambda: c("GET", "a") == b"1", 30)
        assert "can't be followed" not in nodes[0].log_text(), nodes[0].log_tail()


def changes_of_libraries_go_on_after_a_crash(in_transaction: bool) -> None:
    redis = source()
    server = Server(partitions=1)
    with redis.client() as there:
        follow(server, redis)
        there("SET", "a", 1)
        wait_for("it follows", lambda: is_level(server, redis))
        changes = [load("v1", "f"), ("FUNCTION", "DELETE", "v1"), load("v2", "f"), *(load(f"x{i}", f"g{i}") for i in range(100))]
        there.pipeline([("MULTI",), *changes, ("EXEC",)] if in_transaction else changes)
        with server.client() as c:
            wait_for("it is in the middle", lambda: c("FUNCTION", "LIST", "LIBRARYNAME", "x1"))
        server.kill()
        server.start()
        wait_for("it has all", lambda: is_level(server, redis), 30)
        equal(len(server.client()("FUNCTION", "LIST")), 101)
    if not in_transaction:
        equal(server.log_text().count("copies the data of"), 1, "it goes on without a new copy")


@test
def a_run_of_changes_of_libraries_goes_on_after_a_crash():
    changes_of_libraries_go_on_after_a_crash(in_transaction=False)


@long
@test
def a_transaction_of_changes_of_libraries_goes_on_after_a_crash():
    changes_of_libraries_go_on_after_a_crash(in_transaction=True)


@test
def the_connection_may_be_encrypted():
    folder = certificates()
    port = ports.take()
    redis = source(**{
        "tls-port": port,
        "tls-cert-file": folder / "server.crt",
        "tls-key-file": folder / "server.key",
        "tls-ca-cert-file": folder / "ca.crt",
    })  # fmt: skip
    # A Redis asks for a certificate that is meant for clients.
    own = {"tls_client_cert_file": folder / "client.crt", "tls_client_key_file": folder / "client.key"}
    server = Server(**flags(folder), **own, tls_replication="yes")
    with server.client() as c, redis.client() as there:
        equal(c("REPLICAOF", "127.0.0.1", port), "OK")
        there("SET", "key", "value")
        wait_for("it is here", lambda: c.ask("GET", "key") == b"value")


def false_redis(stream: bytes, keys: bytes = b"") -> int:
    """The port of a server with these keys in its snapshot, which sends this to its replica."""
    listener = socket.create_server(("127.0.0.1", 0))

    def serve() -> None:
        with listener, listener.accept()[0] as link:
            asked = b""
            while b"PSYNC" not in asked:
                more = link.recv(4096)
                asked += more
                link.sendall(b"+OK\r\n" * (more.count(b"PING") + more.count(b"REPLCONF") + more.count(b"INFO")))
            snapshot = b"REDIS0009" + keys + b"\xff" + bytes(8)
            link.sendall(b"+FULLRESYNC %b 0\r\n$%d\r\n%b%b" % (b"a" * 40, len(snapshot), snapshot, stream))
            while link.recv(4096):
                pass

    threading.Thread(target=serve, daemon=True).start()
    return listener.getsockname()[1]


@test
def times_up_to_0_in_a_snapshot_are_over():
    for at_ms in (0, -5):
        keys = b"\xfc%b\0\4over\1v\0\5stays\1v" % at_ms.to_bytes(8, "little", signed=True)
        with Server().client() as c:
            equal(c("REPLICAOF", "127.0.0.1", false_redis(b"", keys)), "OK")
            wait_for("it is copied", lambda c=c: c.ask("GET", "stays") == b"v")
            equal(c("GET", "over"), None)


@test
def a_redis_may_change_keys_and_nothing_else():
    for stream in (
        b"CLUSTER SETOPTION maxclients 7\r\n",
        b"CLUSTER SOURCE LEAVE\r\n",
        b"*1\r\n$14\r\nX\r\nrole:master\r\n",
    ):
        server = Server()
        with server.client() as c:
            equal(c("REPLICAOF", "127.0.0.1", false_redis(stream)), "OK")
            wait_for("it says so", lambda c=c: "can't be followed" in c.info("replication").get("master_link_error", ""))
            equal(c.info("replication")["role"], "slave")
            assert c("CONFIG", "GET", "maxclients")[1] != b"7"


@test
def streams_that_are_trimmed_or_named_are_followed():
    """As Redis 8.8 passes on XADD … MAXLEN ~ 9 LIMIT 5, and XADD … IDMP, the second time as it came."""
    now = int(time.time() * 1000)
    commands = (
        "SELECT 0",
        "XADD trimmed 1-0 a 1",
        "XADD trimmed MAXLEN = 1 LIMIT 5 2-0 a 1",
        f"XADD named IDMP p request {now}-0 a 1",
        "XADD named IDMP p request * a 1",
        f"XADD named IDMPAUTO p {now}-1 a 1",
        "XADD named IDMPAUTO p * a 1",
        "SET last 1",
    )
    stream = b"".join(encode(*words.split()) for words in commands)
    server = Server(partitions=4, cores=2)
    with server.client() as c:
        equal(c("REPLICAOF", "127.0.0.1", false_redis(stream)), "OK")
        wait_for("it has taken all", lambda: c.ask("GET", "last") == b"1")
        equal([entry for entry, _ in c("XRANGE", "trimmed", "-", "+")], [b"2-0"])
        equal([entry for entry, _ in c("XRANGE", "named", "-", "+")], [f"{now}-{i}".encode() for i in range(2)])
        equal(c("REPLICAOF", "NO", "ONE"), "OK")
        equal(c("XADD", "named", "IDMP", "p", "request", "*", "a", 1), f"{now}-0".encode())


@test
def times_up_to_0_in_the_stream_are_over():
    commands = (
        ("MSET", "zero", 1, "less", 1),
        ("PEXPIREAT", "zero", 0),
        ("PEXPIREAT", "less", -5),
        ("HSETEX", "hash", "PXAT", 0, "FIELDS", 1, "field", 1),
        ("SET", "last", 1),
    )
    port = false_redis(b"".join(encode(*words) for words in commands))
    with Server().client() as c:
        equal(c("REPLICAOF", "127.0.0.1", port), "OK")
        wait_for("all is here", lambda: c.ask("GET", "last") == b"1")
        equal(c("REPLICAOF", "NO", "ONE"), "OK")
        equal(c("EXISTS", "zero", "less", "hash"), 0)


@test
def what_the_redis_has_taken_is_not_too_much():
    """The values take a hundredth of their size in the snapshot, and many are loaded at once."""
    redis = source()
    server = Server(partitions=4, cores=2, request_changes_limit="1mb")
    with redis.client() as there, server.client() as c:
        there.pipeline(("SET", f"key {i}", "x" * 30_000) for i in range(200))
        follow(server, redis)
        wait_for("it follows", lambda: is_level(server, redis))
        there("SET", "large", "x" * 3_000_000)
        wait_for("it has the large one", lambda: c.ask("STRLEN", "large") == 3_000_000)
        equal(c("DBSIZE"), 201)


@test
def nothing_is_taken_twice_when_the_connection_breaks():
    """A part of the stream waits for a script, and runs only when the next connection has asked for it again."""
    server = Server(partitions=1, busy_reply_threshold=60_000)
    stream = b"".join(encode(*words) for words in [("SELECT", 0), ("INCR", "counter")])
    behind = encode("INCR", "counter")
    with server.client() as c, server.client() as reader, socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(30 * SLOWNESS)

        def accept() -> tuple[socket.socket, int]:
            """The next connection, and the first byte that it asks for."""
            link = listener.accept()[0]
            asked = b""
            while b"PSYNC" not in asked or not asked.endswith(b"\r\n"):
                more = link.recv(4096)
                asked += more
                link.sendall(b"+OK\r\n" * (more.count(b"PING") + more.count(b"REPLCONF") + more.count(b"INFO")))
            return link, int(asked.split()[-1])

        equal(c("REPLICAOF", "127.0.0.1", listener.getsockname()[1]), "OK")
        link, _ = accept()
        snapshot = b"REDIS0009\xff" + bytes(8)
        link.sendall(b"+FULLRESYNC %b 0\r\n$%d\r\n%b%b" % (b"a" * 40, len(snapshot), snapshot, stream))
        wait_for("it follows", lambda: c.ask("GET", "counter") == b"1")
        reader.send("EVAL_RO", "redis.log(redis.LOG_WARNING, 'it runs') while true do end", 0)
        wait_for("a script runs", lambda: "it runs" in server.log_text())
        link.sendall(behind)
        link.shutdown(socket.SHUT_WR)  # close() would reset it if an ACK is unread, perhaps before the server has read all
        link, first = accept()
        equal(first, len(stream) + 1)
        equal(c("SCRIPT", "KILL"), "OK")
        wait_for("what has waited is done", lambda: c.ask("GET", "counter") == b"2")
        assert c.is_silent(0.3)  # while the follower looks how far it is
        link.sendall(b"+CONTINUE\r\n" + behind)
        link, first = accept()
        equal(first, len(stream + behind) + 1)
        link.sendall(b"+CONTINUE\r\n" + encode("SET", "last", 1))
        wait_for("it goes on", lambda: c.ask("GET", "last") == b"1")
        equal(c("GET", "counter"), b"2")


@test
def it_doesnt_follow_itself():
    server = Server()
    with server.client() as c:
        equal(c("REPLICAOF", "127.0.0.1", server.port), "OK")
        wait_for("it says why", lambda: "follows another one" in c.info("replication").get("master_link_error", ""))


@test
def who_waits_for_copies_is_answered():
    node = cluster(1)[0]
    with node.client() as waits, node.client() as c:
        wait_for("it may follow", lambda: c.ask("REPLICAOF", "127.0.0.1", node.port) == "OK")
        equal(c("REPLICAOF", "NO", "ONE"), "OK")
        waits.send("CLUSTER", "WAIT", 0, 1, 500)
        wait_for("the client waits", lambda: c.info("clients")["blocked_clients"] == "1")
        equal(c("REPLICAOF", "127.0.0.1", node.port), "OK")
        equal(waits.read()[0], 0)


@test
def a_redis_that_goes_on_is_followed_again():
    """PSYNC … FAILOVER arrived, and the answer was lost: the Redis is still the master."""
    redis = source()
    server = Server()
    follow(server, redis)
    wait_for("it follows", lambda: is_level(server, redis))
    with redis.client() as c, server.client() as here:
        info = here.info("replication")
        equal(str(here.ask("PSYNC", "0" * 40, 1, "FAILOVER"))[:3], "ERR")
        next_byte = int(info["master_repl_offset"]) + 1
        assert str(here.ask("PSYNC", info["master_replid"], next_byte, "FAILOVER")).startswith("FULLRESYNC")
        for i in range(100):
            c("RPUSH", "list", i)
        wait_for("it has caught up", lambda: is_level(server, redis))
    with server.client() as here:
        equal(here("LLEN", "list"), 100)
        assert refusal(server, "SET", "a", 1).startswith("READONLY")


@test
def a_redis_that_follows_another_one_has_not_handed_over():
    """It died before it had the answer, and another replica was promoted."""
    redis, other = source(), source()
    server = Server()
    follow(server, redis)
    wait_for("it follows", lambda: is_level(server, redis))
    with redis.client() as c, other.client() as promoted, server.client() as here:
        info = here.info("replication")
        equal(c("REPLICAOF", "127.0.0.1", other.port), "OK")
        next_byte = int(info["master_repl_offset"]) + 1
        assert str(here.ask("PSYNC", info["master_replid"], next_byte, "FAILOVER")).startswith("FULLRESYNC")
        wait_for("it says so", lambda: f"follows 127.0.0.1:{other.port} now" in server.log_text())
        promoted("SET", "key", "value")
    assert refusal(server, "SET", "key", 1).startswith("READONLY")
    with server.client() as here:
        equal(here("REPLICAOF", "127.0.0.1", other.port), "OK")
        wait_for("it follows the new master", lambda: here.ask("GET", "key") == b"value")


def locks_and_sequences(c: Client) -> None:
    """What Redis lacks."""
    c("LOCK", "lock", "ann", 100_000)
    c("SEQNEXT", "numbers", "COUNT", 7)
    c("SESSION", "OPEN", "session", 100_000)
    c("LOCK", "with session", "bob", "SESSION", "session")


def a_redis_follows(server: Server):
    """It gets a snapshot, and then everything that is written, in a form that it knows."""
    redis = source()
    with server.client() as c, redis.client() as there:
        fill(c)
        c("FUNCTION", "LOAD", "#!lua name=old\nredis.register_function('old', function() return 'old' end)")
        equal(there("REPLICAOF", "127.0.0.1", server.port), "OK")
        wait_for("it has the snapshot", lambda: there.info("replication")["master_link_status"] == "up")
        writes_of_all_kinds(c)
        for i in range(1, 7):
            c("XADD", "jobs", f"{i}-0", "n", i)
        c("XGROUP", "CREATE", "jobs", "workers", 0)
        c("XREADGROUP", "GROUP", "workers", "ann", "STREAMS", "jobs", ">")
        c("XACK", "jobs", "workers", "3-0", "4-0")
        equal(c("XTRIM", "jobs", "MAXLEN", 1, "ACKED"), 2)
        c("SET", "last", 1)
        wait_for("it has everything", lambda: there("GET", "last") == b"1")
        equal(content(there), content(c))
        equal(there("XLEN", "jobs"), 4)
        equal(there("FUNCTION", "LIST")[0][1], b"old")
        locks_and_sequences(c)
        c("SET", "last", 2)
        wait_for("it has everything", lambda: there("GET", "last") == b"2")
        equal((there("GET", "lock"), there("GET", "numbers")), (b"ann", b"7"))
        assert 0 < there("PTTL", "lock") <= 100_000
        # It ends with the session, and not before.
        equal((there("GET", "with session"), there("PTTL", "with session")), (b"bob", -1))
        c("SESSION", "CLOSE", "session")
        wait_for("the lock has ended", lambda: there("EXISTS", "with session") == 0)

        def is_acknowledged() -> bool:
            info = c.info("replication")
            return f"port={redis.port},state=online,offset={info['master_repl_offset']}," in info["slave0"]

        wait_for("it says so", is_acknowledged)
        # A lost connection costs only what was missed.
        for i in range(5):
            equal(there("CLIENT", "KILL", "TYPE", "MASTER"), 1)
            c("RPUSH", "behind", *range(i * 100, i * 100 + 100))
            wait_for("it goes on", lambda i=i: there("LLEN", "behind") == i * 100 + 100)
        equal(there("LRANGE", "behind", 0, -1), [b"%d" % i for i in range(500)])
        equal(server.log_text().count("gets a snapshot"), 1)
        equal(there("REPLICAOF", "NO", "ONE"), "OK")
        equal(there("INCR", "numbers"), 8)


@test
def a_redis_follows_one_partition():
    a_redis_follows(Server(partitions=1))


@test
def a_redis_follows_several_partitions():
    a_redis_follows(Server(partitions=8, cores=2))


@test
def a_redis_sees_transactions_over_partitions_as_one():
    """Also those that change whole databases, while others write."""
    server = Server(partitions=8, cores=2)
    redis = source()
    keys = [f"key {i}" for i in range(20)]  # most partitions have some
    over = threading.Event()
    streams = threading.Event()
    written = {1: 0, 2: 0}
    faults = []

    def write(db: int) -> None:
        with server.client(db=db) as c:
            number = 0
            while not over.is_set():
                number += 1
                c("MSET", *[word for key in keys for word in (key, number)])
                written[db] = number
                if number % 50 == 0:
                    c("SWAPDB", 1, 2)
                if number % 70 == 0:
                    c.pipeline([("MULTI",), ("FLUSHDB",), ("MSET", keys[0], 0, keys[1], 0), ("EXEC",)])

    def read() -> None:
        with redis.client(db=1) as c:
            while not over.is_set():
                values = c.ask("MGET", *keys)
                # In front of the stream a part of a transaction may be there.
                if isinstance(values, list) and streams.is_set() and len(set(values)) > 1 and set(values[2:]) != {None}:
                    faults.append(values)

    threads = [threading.Thread(target=write, args=(db,)) for db in written] + [threading.Thread(target=read)]
    with server.client() as c, redis.client() as there:
        for thread in threads:
            thread.start()
        equal(there("REPLICAOF", "127.0.0.1", server.port), "OK")
        wait_for("it follows", lambda: there.info("replication")["master_link_status"] == "up")
        c("SET", "streams", 1)
        wait_for("the stream goes on", lambda: there("GET", "streams") == b"1")
        streams.set()
        begun = dict(written)
        wait_for("much is written", lambda: all(written[db] > begun[db] + scaled(400) for db in written))
        over.set()
        for thread in threads:
            thread.join()
        equal(faults[:1], [])
        c("SET", "last", "done")
        wait_for("it has everything", lambda: there("GET", "last") == b"done")
        equal(content(there), content(c))


@test
def a_redis_that_knows_no_times_of_elements_gets_all_else():
    redis = source()
    server = Server()
    with server.client() as c, redis.client() as there:
        there("REPLICAOF", "127.0.0.1", server.port)
        wait_for("it has the snapshot", lambda: there.info("replication")["master_link_status"] == "up")
        c("MULTI")
        c("SET", "beside it", 1)
        c("HSETEX", "hash", "EX", 1000, "FIELDS", 1, "field", "value")
        c("SADDEX", "set", "EX", 1000, "MEMBERS", 2, "member", "other")
        c("EXEC")
        c("MULTI")
        c("HPERSIST", "hash", "FIELDS", 1, "field")
        c("INCR", "beside it")
        c("EXEC")
        c("HPEXPIRE", "hash", 50, "FIELDS", 1, "field")
        c("HSET", "hash", "other", "value")
        c("SPEXPIRE", "set", 50, "MEMBERS", 1, "member")
        wait_for("it has the second transaction", lambda: there("GET", "beside it") == b"2")
        wait_for("the field is gone", lambda: there("HGETALL", "hash") == [b"other", b"value"])
        wait_for("the member is gone", lambda: there("SMEMBERS", "set") == [b"other"])


@test
def a_redis_that_falls_behind_begins_again():
    """Entries on their way from another core count for the limit, too."""
    server = Server(partitions=2, cores=2, client_output_buffer_limit="replica 6mb 0 0")
    redis = source()
    tag = next(f"{{{i}}}" for i in range(100) if slots.partition_of(f"{{{i}}}", 2) == 1)
    with server.client() as c, redis.client() as there:
        equal(there("REPLICAOF", "127.0.0.1", server.port), "OK")
        wait_for("it follows", lambda: there.info("replication")["master_link_status"] == "up")
        c("SET", "small", 1)
        wait_for("the stream goes on", lambda: there.ask("GET", "small") == b"1")
        c.pipeline([("MULTI",), *[("SET", f"{tag}{i}", "x" * 900_000) for i in range(10)], ("EXEC",)])
        wait_for("it is told why", lambda: "closed: more was written meanwhile" in server.log_text())
        wait_for("it has everything", lambda: there.ask("DBSIZE") == 11)
        equal(content(there), content(c))


def take_snapshot(replica: Client) -> bool:
    """Makes the connection a replica's, which reads no more than the snapshot. False: it was closed."""
    replica.send("REPLCONF", "capa", "eof")
    replica.send("PSYNC", "?", -1)
    got = b""
    while (at := got.find(b"$EOF:")) < 0 or got.count(got[at + 5 : at + 45]) < 2:
        if not (more := replica.socket.recv(1 << 16)):
            return False
        got += more
    replica.send("REPLCONF", "ACK", 0)
    return True


@test
def databases_may_be_emptied_as_a_replica_connects():
    """The snapshot has that of all partitions or of none, so no replica has to begin anew."""
    server = Server(partitions=4, cores=2)
    over = threading.Event()

    def empty() -> None:
        with server.client() as c:
            while not over.is_set():
                c.pipeline([("MSET", *"a1b2c3d4e5f6"), ("FLUSHDB",)])

    thread = threading.Thread(target=empty)
    thread.start()
    try:
        for _ in range(scaled(50)):
            with server.client() as replica:
                assert take_snapshot(replica)
                assert replica.socket.recv(1), "the stream has ended"
        assert "emptied or exchanged" not in server.log_text()
    finally:
        over.set()
        thread.join()
    with server.client() as c:
        equal(c("PING"), "PONG")


@test
def others_write_while_a_replica_is_told_of_a_commit():
    """Between two requests, and while the kernel works, cores let others in: not in the middle of a commit."""
    if SANITIZER:
        skip("a sanitizer has to be the first library that is loaded")
    library = temp_dir() / "slow_send.so"
    source = Path(__file__).with_name("slow_send.c")
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, source, "-ldl"], check=True)
    server = Server(partitions=4, cores=4, start=False)
    server.launch({"LD_PRELOAD": str(library)})
    server.wait_ready()
    stop = threading.Event()

    def work(*request) -> None:
        with server.client() as c:
            while not stop.is_set():
                c(*request)

    with server.client() as c, server.client() as replica:
        assert take_snapshot(replica)
        keys = [word for i in range(10) for word in (f"key {i}", i)]  # of all partitions
        threads = [threading.Thread(target=work, args=("MSET", *keys)) for _ in range(6)]
        threads.append(threading.Thread(target=lambda: replica.wait_closed()))
        for thread in threads:
            thread.start()
        try:
            for i in range(scaled(100)):
                equal(c("SET", f"large {i % 8}", "x" * 300_000), "OK")
        finally:
            stop.set()
            replica.socket.shutdown(socket.SHUT_RDWR)
            for thread in threads:
                thread.join()


@test
def a_replica_is_no_ordinary_client():
    server = Server(maxmemory_clients="2mb")
    with server.client() as c, server.client() as replica:
        assert take_snapshot(replica)
        wait_for("it gets the stream", lambda: "state=online" in c.info("replication").get("slave0", ""))

        def listed(kind: str) -> int:
            return len(c("CLIENT", "LIST", "TYPE", kind).splitlines())

        def unread() -> int:
            return int(c("CLIENT", "LIST", "TYPE", "replica").split(b" tot-mem=")[1].split()[0])

        equal((listed("replica"), listed("normal")), (1, 1))
        # It is far behind, which client-output-buffer-limit allows.
        for _ in range(30):
            c("SET", "key", "x" * 1_000_000)
        wait_for("much is to be sent", lambda: unread() > 10_000_000)
        equal((listed("replica"), c.info("stats")["evicted_clients"]), (1, "0"))
        memory = {name: int(value) for name, value in c.info("memory").items() if value.isdecimal()}
        assert memory["mem_clients_slaves"] > 10_000_000 > memory["used_memory"] - memory["used_memory_startup"], memory
        equal(c("CLIENT", "KILL", "TYPE", "normal"), 0)
        equal((listed("replica"), c("CLIENT", "KILL", "TYPE", "replica")), (1, 1))


@test
def users_may_change_as_replicas_connect():
    server = Server(partitions=4, cores=2)
    with server.client() as c:
        for i in range(scaled(100)):
            replicas = [server.client() for _ in range(2)]
            for replica in replicas:
                replica.send("PSYNC", "?", -1)
            equal(c.pipeline([("ACL", "SETUSER", "app", f">password {i}")] * 3), ["OK"] * 3)
            for replica in replicas:
                replica.close()


@test
def a_replica_writes_no_line_of_info():
    server = Server()
    with server.client() as c:
        for name in ("here\r\nrole:slave", "h" * 256):
            equal(str(c.ask("REPLCONF", "ip-address", name)), "ERR Invalid ip-address")
        equal(c("REPLCONF", "ip-address", "::1"), "OK")


@test
def a_connection_becomes_a_replica_once():
    server = Server()
    with server.client() as c, server.client() as replica:
        c("SETRANGE", "large", 5_000_000, "x")
        replica.send_raw(encode("PSYNC", "?", -1) * 10_000)
        got = 0
        while got < 5_000_000:
            more = replica.socket.recv(1 << 20)
            assert more, "the server has closed the connection"
            got += len(more)
        equal([line.split("gets a snapshot")[1] for line in server.log_text().splitlines() if "gets a snapshot" in line], [""])
        equal(c("PING"), "PONG")


@test
def only_so_many_replicas_are_served():
    server = Server()
    clients = [server.client() for _ in range(1100)]
    for client in clients:
        client.send("PSYNC", "?", -1)
    answers = [str(client.read()) for client in clients]
    equal(Counter(answer.split()[0] for answer in answers), {"FULLRESYNC": 1024, "NOMASTERLINK": 76})
    equal(server.client()("PING"), "PONG")


@test
def tools_get_a_snapshot():
    server = Server()
    with server.client() as c:
        fill(c)
        expected = content(c)
        locks_and_sequences(c)
    file = temp_dir() / "dump.rdb"
    done = subprocess.run(
        ["redis-cli", "-p", str(server.port), "--rdb", file], capture_output=True, text=True, timeout=60, check=False
    )
    equal(done.returncode, 0, done.stderr)
    redis = Redis(start=False)
    shutil.copy(file, redis.directory / "dump.rdb")
    redis.start()
    with redis.client() as c:
        equal((c("GET", "lock"), c("GET", "numbers"), c("GET", "with session")), (b"ann", b"7", b"bob"))
        c("DEL", "lock", "numbers", "with session", "session")
        equal(content(c), expected)


@test
def the_old_server_follows_after_the_switch():
    redis = source()
    server = Server(partitions=4, cores=2)
    with redis.client() as c, server.client() as here:
        fill(c)
        follow(server, redis)
        wait_for("it follows", lambda: is_level(server, redis))
        equal(c("FAILOVER", "TO", "127.0.0.1", server.port, "TIMEOUT", 10_000), "OK")
        wait_for("clients may write", lambda: here.info("replication")["role"] == "master")
        wait_for("the old one follows", lambda: c.info("replication").get("master_link_status") == "up")
        writes_of_all_kinds(here)
        here("SET", "last", 1)
        wait_for("it has everything", lambda: c("GET", "last") == b"1")
        equal(content(c), content(here))


def a_switch_loses_no_write(**options):
    """Clients write all the time, three nodes follow, and their leader is killed before the switch and behind it."""
    redis = source()
    with redis.client() as c:
        fill(c)
    nodes = cluster(**options)
    follow(nodes[1], redis)
    writers = [Writer(str(i), redis.port) for i in range(4)]
    wait_for("they follow", lambda: int(nodes[0].client().info("replication").get("master_repl_offset", 0)) > 10000)
    killed = leader_of(nodes)
    killed.kill()
    left = others(nodes, killed)
    leader_of(left)
    killed.start()

    def hand_over() -> bool:
        """The new leader has to be online at the Redis."""
        with redis.client() as c:
            if c.info("replication")["role"] == "slave":
                return True
            c.ask("FAILOVER")
        return False

    wait_for("the Redis hands over", hand_over, 60)
    for writer in writers:
        writer.ports.append(left[0].port)
    wait_for("clients write here", lambda: "master" in str(left[0].client().info("replication")["role"]), 60)
    counts = [len(writer.sure) for writer in writers]
    wait_for("they go on", lambda: all(len(w.sure) > n + 100 for w, n in zip(writers, counts)), 60)
    leader = leader_of(nodes)
    leader.kill()
    leader_of(others(nodes, leader))
    leader.start()
    for writer in writers:
        writer.over = True
    for writer in writers:
        writer.join(60)
        equal(writer.fault, None)
    with leader_of(nodes).client() as c:
        for writer in writers:
            has_all(c, writer)
        equal(c("HLEN", "hash:2000"), 2000)


@test(240)
def a_switch_to_one_partition():
    a_switch_loses_no_write()


@test(240)
def a_switch_to_several_partitions():
    a_switch_loses_no_write(partitions=4, cores=2)


@test
def an_acknowledgement_leaves_no_gap_in_a_transaction():
    with Server().client() as c:
        replies = c.pipeline([("MULTI",), ("REPLCONF", "ACK", 0), ("INCR", "n"), ("EXEC",)])[-1]
        equal([str(reply) for reply in replies], ["ERR Command not allowed inside a transaction", "1"])


@test
def a_transaction_leaves_one_redis_and_follows_another():
    first, second, server = source(), source(), Server()
    follow(server, first)
    with server.client() as c:
        replies = c.pipeline([("MULTI",), ("REPLICAOF", "NO", "ONE"), ("REPLICAOF", "127.0.0.1", second.port), ("EXEC",)])
        equal(replies[-1], ["OK", "OK"])
        equal(c("ROLE")[:3], [b"slave", b"127.0.0.1", second.port])


if __name__ == "__main__":
    main()
