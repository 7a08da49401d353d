#!/usr/bin/env python3
"""A Holdfast that follows a Holdfast gets only plain keys, and FAILOVER doesn't break the rest silently."""

# also under: asan

import os
import signal
import time

from harness import Server, equal, long, main, test, wait_for
from nodes import cluster, leader_of, others
from redis_servers import Redis, content, fill
from slots import key_of

KEY = key_of(1, 2)  # not on the core that feeds replicas
USES = {
    "locks": ("LOCK", KEY, "me", 600_000),
    "sessions": ("SESSION", "OPEN", KEY, 600_000),
    "sequences": ("SEQNEXT", KEY),
    "fences": ("SET", KEY, "new", "FENCE", 9),
    "ONCE receipts": ("ONCE", "order", "INCR", KEY),
    "IDMP state": ("XADD", KEY, "IDMP", "shop", "order", "*", "sum", 7),
}
WARNING = "only plain keys are copied"


def info(server: Server) -> dict[str, str]:
    with server.client() as c:
        return c.info("replication")


def gets_writes(source: Server, replica: Server) -> None:
    with source.client() as c, replica.client() as there:
        wait_for("it has the snapshot", lambda: info(replica).get("master_link_status") == "up")
        wait_for("it is online", lambda: f"port={replica.port},state=online" in str(info(source)))
        count = c("INCR", "count")
        wait_for("it gets the stream", lambda: there("GET", "count") == b"%d" % count)


def follow(source: Server, replica: Server) -> Server:
    equal(replica.client()("REPLICAOF", "127.0.0.1", source.port), "OK")
    gets_writes(source, replica)
    return replica


def switch(source: Server, replica: Server, *words) -> None:
    equal(source.client()("FAILOVER", "TO", "127.0.0.1", replica.port, *words), "OK")
    wait_for("it takes over", lambda: info(replica)["role"] == "master")


def is_refused(source: Server, replica: Server, names: str) -> None:
    error = source.client().error("FAILOVER")
    assert f"here: {names}. " in error and "PLAIN" in error, error
    gets_writes(source, replica)
    assert "writes are refused" not in source.log_text()


def use_all(server: Server) -> None:
    with server.client() as c:
        for name, words in USES.items():
            c(*(name if word == KEY else word for word in words))


def before_the_copy(name: str, words: tuple) -> None:
    source = Server(partitions=2, cores=2)
    source.client()(*words)
    source.restart()
    is_refused(source, follow(source, Server()), name)


def after_the_copy(name: str, words: tuple) -> None:
    source = Server(partitions=2, cores=2)
    replica = follow(source, Server())
    source.client()(*words)
    is_refused(source, replica, name)


def during_the_switch(name: str, words: tuple) -> None:
    """The request waits for the leader while FAILOVER takes its first look."""
    nodes = cluster(partitions=1, cores=1)
    leader = leader_of(nodes)
    source = others(nodes, leader)[0]
    replica = follow(source, Server())
    with source.client() as user, source.client() as admin:
        leader.pause()
        for client, request in ((user, words), (admin, ("FAILOVER",))):
            client.send(*request)
            time.sleep(0.05)
            info(source)  # it has read the request
        os.kill(leader.pid, signal.SIGCONT)
        assert not isinstance(reply := user.read(), Exception), reply
        equal(admin.read(), "OK")
    wait_for("it is called off", lambda: f"here: {name}. " in source.log_text())
    gets_writes(source, replica)


def register(case, name: str) -> None:
    def one():
        case(name, USES[name])

    one.__name__ = f"{name.split()[-1]}_{case.__name__}_prevent_it"
    test(one)


for kind in USES:
    for when in (before_the_copy, after_the_copy, during_the_switch):
        register(when, kind)


@test
def shared_locks_count_too():
    for case in (before_the_copy, after_the_copy):
        case("locks", (*USES["locks"], "SHARED"))


@test
def a_released_lock_counts_also_after_a_new_connection():
    source = Server()
    replica = follow(source, Server())
    source.client()(*USES["locks"])
    equal(source.client()("UNLOCK", KEY, "me"), 1)
    replica.restart()
    gets_writes(source, replica)
    is_refused(source, replica, "locks")
    assert WARNING in info(replica)["replication_warning"]


@test
def plain_keys_switch_there_and_back():
    first = Server(partitions=2, cores=2)
    with first.client() as c:
        fill(c)
        c("ONCE", "soon over", "PX", 10, "INCR", "paid")
    time.sleep(0.5)
    assert "replication_warning" not in info(first)
    second = follow(first, Server())
    for source, replica in ((first, second), (second, first)):
        for server in (source, replica):
            assert WARNING in info(server)["replication_warning"] and WARNING in server.log_text()
        switch(source, replica)
        gets_writes(replica, source)
        equal(content(replica.client()), content(source.client()))
    use_all(first)
    equal(second.client()("REPLICAOF", "NO", "ONE"), "OK")
    wait_for("nothing is left to warn of", lambda: "replication_warning" not in info(first) | info(second))


@test
def plain_gives_them_up():
    source = Server()
    use_all(source)
    replica = follow(source, Server())
    is_refused(source, replica, ", ".join(USES))
    for words in (("PLAIN", "PLAIN"), ("ABORT", "PLAIN")):
        equal(source.client().error("FAILOVER", *words), "ERR syntax error")
    switch(source, replica, "plain", "TIMEOUT", 10_000)
    gets_writes(replica, source)
    for server in (source, replica):
        equal(server.client()("MGET", "locks", "sequences"), [b"me", b"1"])


@test
def a_redis_needs_plain_too():
    source = Server()
    use_all(source)
    redis = follow(source, Redis())
    assert "replication_warning" not in info(source)
    is_refused(source, redis, ", ".join(USES))
    switch(source, redis, "PLAIN")
    gets_writes(redis, source)
    assert "replication_warning" not in info(source) and WARNING not in source.log_text()


LATER = 4_000_000_000_000
SCRIPTED = f"""
    XADD jobs 1-1 f v; XADD jobs 2-1 f v; XGROUP CREATE jobs g 0; XREADGROUP GROUP g c COUNT 1 STREAMS jobs >
    XGROUP CREATE jobs h $; XGROUP SETID jobs h 0 ENTRIESREAD 0; XREADGROUP GROUP h c NOACK STREAMS jobs >; COPY jobs copy
    HSET h a 1 b 2 c 3; HPEXPIREAT h {LATER} FIELDS 2 a b; HPERSIST h FIELDS 1 b; HINCRBY h a 1; HSET h c 4; RENAME h hash
    SADD set a b; SPEXPIREAT set {LATER} MEMBERS 2 a b; SPERSIST set MEMBERS 1 b
    RPUSH list a c c; LINSERT list BEFORE c b; LINSERT list AFTER c d"""
READS = """
    XINFO GROUPS jobs; XPENDING jobs g; XINFO GROUPS copy; XPENDING copy g; HMGET hash a b c; HPEXPIRETIME hash FIELDS 3 a b c
    SPEXPIRETIME set MEMBERS 2 a b; LRANGE list 0 -1"""


def run_all(server: Server, commands: str) -> list:
    with server.client() as c:
        return [c(*words.split()) for words in commands.strip().replace("\n", ";").split(";")]


@test
def what_is_sent_as_scripts_is_followed():
    source = Server(partitions=2, cores=2)
    replica = follow(source, Server(partitions=3, cores=2))
    run_all(source, SCRIPTED)
    gets_writes(source, replica)
    assert "can't be followed" not in replica.log_text(), replica.log_tail()
    equal(run_all(replica, READS), run_all(source, READS))
    switch(source, replica)


@test
def a_transaction_that_is_refused_in_its_middle_leaves_nothing():
    for partitions in (1, 2):
        source = Server(databases=20)
        accounts = (key_of(0, 2), key_of(1, 2))
        source.client()("MSET", accounts[0], 70, accounts[1], 30)
        replica = follow(source, Server(partitions=partitions, cores=2))
        run_all(source, f"MULTI; DECRBY {accounts[0]} 30; SELECT 17; SET far 1; SELECT 0; INCRBY {accounts[1]} 30; EXEC")
        wait_for("it says why", lambda replica=replica: "it uses database 17" in info(replica).get("master_link_error", ""))
        with replica.client() as c:
            equal(c("REPLICAOF", "NO", "ONE"), "OK")
            equal(c("MGET", *accounts), [b"70", b"30"])
        equal(replica.restart().client()("MGET", *accounts), [b"70", b"30"])


@long
@test
def a_new_copy_follows_a_refusal():
    source = Server(databases=20)
    replica = follow(source, Server())
    run_all(source, "MULTI; SET first 1; SELECT 17; SET far 1; DEL far; SELECT 0; SET second 2; EXEC")
    wait_for("it says why", lambda: "it uses database 17" in info(replica).get("master_link_error", ""))
    wait_for("it has all", lambda: replica.client().ask("MGET", "first", "second") == [b"1", b"2"], 60)
    gets_writes(source, replica)


if __name__ == "__main__":
    main()
