#!/usr/bin/env python3
"""The same scenarios for all of Holdfast's own libraries, with leaders that fail: `own_libraries.py java_`."""

import contextlib
import time

from scenarios import Proxy, scenario, scenario_of

from harness import Server, equal, main, ports, wait_for
from nodes import cluster, leader_of, node_id, others, paused


@scenario
def answers_and_errors(start):
    server = Server()
    program = start([ports.take(), server.port])
    equal([program("call INCR n"), program("once id INCR n"), program("once id INCR n")], ["1", "2", "2"])
    equal([program("transaction INCR,n RPUSH,l,x"), program("sequence s"), program("sequence s")], ["3 1", "1", "2"])
    assert "WRONGTYPE" in program("call INCR l")
    assert "unknown command" in program("transaction INCR,n NOTHING")
    assert "WRONGTYPE" in program("transaction INCR,n INCR,l")
    equal(program("call INCR n"), "5", "only the second transaction has run")
    # Without a right that transactions need, none of the commands is done, and the connection stays usable.
    for count, command in enumerate(("multi", "exec"), 6):
        with server.client() as c:
            c("ACL", "SETUSER", "default", "+@all", "-discard", f"-{command}")
        restricted = start([server.port])
        assert command in restricted("transaction INCR,n")
        equal(restricted("call INCR n"), str(count))
    equal(start([ports.take()], 300)("call INCR n"), "NotDone")
    program.finish()


@scenario
def a_lost_reply_is_settled(start):
    server = Server()
    refusals = [b"-%b x\r\n" % word for word in (b"INDOUBT", b"TRYAGAIN", b"CLUSTERDOWN", b"OOM")] + [b"-MOVED 1 127.0.0.1:1\r\n"]
    with Proxy(server) as proxy, server.client() as c:
        program, hasty = start([proxy.port]), start([proxy.port], 500)
        proxy.marker, proxy.faults = b":1\r\n", [None, *refusals]
        equal((program("call INCR n"), proxy.faults), ("1", []))
        proxy.marker, proxy.faults = b"*2\r\n+OK\r\n:2\r\n", [None, *refusals[:3], b"-EXECABORT Transaction discarded because of: BUSY x\r\n"]
        equal((program("transaction INCR,n"), proxy.faults), ("2", []))
        # A transaction that has run is not sent again, whatever one of its commands says.
        proxy.marker, proxy.faults = b":77\r\n", [b"-TRYAGAIN of one command\r\n"]
        assert "of one command" in program("transaction INCR,n INCRBY,other,77")
        proxy.marker, proxy.faults = b":4\r\n", [None] * 1000
        word, once = hasty("call INCR n").split()
        proxy.faults = []
        equal((word, program(f"once {once} INCR n"), c("GET", "n")), ("Unknown", "4", b"4"))


@scenario
def in_memory_nothing_is_sent_twice(start):
    server = Server(memory_databases="0")
    with Proxy(server) as proxy:
        program = start([proxy.port])
        equal([program("call INCR n"), program("transaction INCR,n")], ["1", "2"])
        proxy.marker, proxy.faults = b":3\r\n", [None]
        equal([program("call INCR n"), program("call INCR n")], ["Unknown", "4"])
        with server.client() as c:
            script = c("SCRIPT", "LOAD", "redis.call('INCR', KEYS[1]) return redis.error_reply('BUSY of its own')").decode()
        assert "BUSY of its own" in program(f"transaction EVALSHA,{script},1,n")
        equal(program("call INCR n"), "6")
        assert "in memory only" in program("once id INCR n")


@scenario
def counts_once_while_leaders_die_hang_and_are_removed(start):
    nodes = cluster(4, partitions=2, cores=1)
    program = start([each.port for each in nodes])
    rounds = 0
    stack = contextlib.ExitStack()

    def during(fault) -> None:
        nonlocal rounds
        for _ in range(100):
            program.tell("call INCR a\ntransaction INCR,b INCR,c\nsequence s")
        for i in range(100):
            if i == 10:
                stack.enter_context(fault() or contextlib.nullcontext())
            rounds += 1
            equal([program.hear() for _ in range(3)], [f"{rounds}", f"{rounds} {rounds}", f"{rounds}"])

    with stack:
        during((leader := leader_of(nodes)).kill)
        leader.start()
        during(lambda: paused(leader_of(nodes)))
    leader = leader_of(nodes)
    with others(nodes, leader)[0].client() as c:
        wait_for("it is removed", lambda: c.ask("CLUSTER", "REMOVENODE", node_id(leader)) == "OK")
    wait_for("it knows", lambda: "sends its clients away" in leader.log_text())
    for _ in range(4):
        rounds += 1
        equal(start([leader.port, others(nodes, leader)[0].port])("call INCR a"), f"{rounds}")


@scenario
def a_lock_outlives_a_failover_and_knows_when_it_is_lost(start):
    nodes = cluster(partitions=1, cores=1)
    first, second = (start([each.port for each in nodes]) for _ in range(2))
    token = int(first("lock jobs 6000 1000"))
    equal(second("lock jobs 2000 100"), "LockTaken")
    second.tell("lock jobs 2000 60000")
    (leader := leader_of(nodes)).kill()
    until = time.monotonic() + 7  # longer than the lease
    while time.monotonic() < until:
        equal([first("held INCR n").isdigit(), first("lost")], [True, "false"])
        time.sleep(0.1)
    equal(first("release"), "released")
    assert int(second.hear()) > token
    equal([first("held INCR n"), second("held INCR m")], ["LockLost", "1"])
    # Without a majority nobody says that the lease is over.
    with paused(others(nodes, leader)[0]), paused(others(nodes, leader)[1]):
        wait_for("it knows", lambda: second("lost") == "true")
    assert int(first("lock jobs 6000 60000")) > token
    equal([second("held INCR m"), second("release"), first("held INCR m")], ["LockLost", "released", "2"])


@scenario_of("go", "java", "node", "python")
def a_history_is_followed_over_a_failover_and_a_gap(start):
    nodes = cluster(partitions=2, cores=1)
    leader = leader_of(nodes)
    with others(nodes, leader)[0].client() as c:
        c("HISTORY", "KEEP", "h:", 600_000)
        c.pipeline([("SET", f"h:{i}", i) for i in range(2500)])
        program = start([each.port for each in nodes])
        equal(program("follow h:"), "reset 2500 2500")
        for i in range(1, 21):
            if i == 10:
                leader.kill()
            wait_for("it is written", lambda i=i: c.ask("ONCE", i, "MSET", f"h:a{i}", 1, f"h:b{i}", 1) == "OK")
        c("DEL", "h:0")
        equal([program.hear() for _ in range(21)], [f"update 2 {2500 + 2 * i}" for i in range(1, 21)] + ["update 1 2539"])
        with paused(program):
            # A request that waits takes the first change along. The history forgets the second.
            c("SET", "h:1", "taken along")
            time.sleep(1.1)  # no request waits for longer
            missed = c("REVISION", "h:")
            c("SET", "h:2", "missed")
            c("HISTORY", "KEEP", "h:", 1)
            wait_for("it is forgotten", lambda: c("INCR", "h:3") and str(c.ask("CHANGES", "h:", "AFTER", missed)).startswith("GONE"))
            c("HISTORY", "KEEP", "h:", 600_000)
            c("SET", "h:end", 1)
        program.await_line("reset 2540 2540")
        equal(program.hear(), "ended")


@scenario
def a_login_and_the_forms_of_locks(start):
    server = Server(requirepass="secret", login={"password": "secret"})
    program = start([server.port], password="secret")
    equal([program("shared s") for _ in range(3)] + [program("lock s 2000 50")], ["held"] * 3 + ["LockTaken"])
    equal([program("limit l") for _ in range(3)], ["held", "held", "LockTaken"])
    equal([program("lock free 2000 forever").isdigit(), program("release")], [True, "released"])
    assert program("plain-once id INCR n").startswith("error")
    equal(program("call INCR n"), "1")


@scenario
def a_user_without_a_password_is_not_the_default_user(start):
    server = Server()
    with server.client() as c:
        c("ACL", "SETUSER", "open", "on", "nopass", "~*", "+@all")
        c("ACL", "SETUSER", "closed", "on", ">secret", "~*", "+@all")
    equal(start([server.port], username="open")("plain ACL WHOAMI"), "open")
    assert "invalid username-password" in start([server.port], username="closed")("plain ACL WHOAMI")


@scenario
def a_half_done_transaction_has_its_own_error_and_its_replies(start):
    server = Server()
    program = start([server.port])
    program("call SET balance 100")
    answer = program("transaction DECRBY,balance,30 RPUSH,balance,x INCR,n")
    assert answer.startswith("CommandFailed 70 error 1: ") and "WRONGTYPE" in answer, answer
    assert program("transaction DECRBY,balance,30 NOTHING").startswith("error ")
    program("lock l 60000 0")
    assert program("held-transaction RPUSH,balance,x DECRBY,balance,30").startswith("CommandFailed error 40: ")


@scenario
def a_call_does_what_it_says_or_is_refused(start):
    server = Server()
    program = start([server.port])
    for words in ("SELECT 1", "select 1", "CLIENT REPLY OFF", "client setname x", "HELLO 3", "MULTI", "SUBSCRIBE c", "WATCH k", "RESET"):
        for order in (f"plain {words}", f"call {words}", f"transaction INCR,n {words.replace(' ', ',')}"):
            assert "connection" in program(order), order
    assert "cmd=client|list" in program("plain CLIENT LIST")
    equal([program("call INCR n"), program("call SET n 5 GET"), program("plain SET n 6 GET")], ["1", "1", "5"])
    with server.client() as c:
        equal(c("GET", "n"), b"6")
        c("SEQCREATE", "s", "START", 2**53)
    equal([program("sequence s") for _ in range(2)], [str(2**53), str(2**53 + 1)])


@scenario
def a_transaction_depends_on_revisions(start):
    server = Server()
    program = start([server.port])
    equal([program("ifrev k 0 INCR,k INCR,n"), program("ifrev k 0 INCR,n")], ["1 1", "Changed"])
    with server.client() as c:
        equal(program(f"ifrev k {c('GETREV', 'k')[1]} INCR,n"), "2")


@scenario_of("go", "java", "node", "python")
def a_history_is_made_and_followed_from_now_or_from_a_time(start):
    server = Server()
    program = start([server.port])
    equal(program("keep-history h: 600000 2000000"), "kept")
    with server.client() as c:
        assert {600_000, 2_000_000} <= set(c("HISTORY", "LIST")[0]), c("HISTORY", "LIST")
        c("SET", "h:old", 1)
        time.sleep(0.01)
        since = round(time.time() * 1000)
        time.sleep(0.01)
        c("MSET", "h:a", 1, "h:b", 1)
        program.tell("follow h: now")
        wait_for("it waits", lambda: c.info("clients")["blocked_clients"] == "1")
        c("SET", "h:end", 1)
    equal([program.hear(), program.hear()], ["update 1 1", "ended"])
    equal([program(f"follow h: {since}"), program.hear(), program.hear()], ["update 2 2", "update 1 3", "ended"])
    equal([program("follow h: 1000"), program.hear()], ["reset 4 4", "ended"], "the history doesn't go back that far")


@scenario_of("python", "asyncio")
def each_block_releases_what_it_took_and_replies_keep_their_forms(start):
    server = Server()
    program = start([server.port])
    equal(program("two-blocks pool"), "1 2")
    with server.client() as c:
        equal(c("LOCKINFO", "pool"), None)
        c("GEOADD", "g", 1, 1, "here")
        c("HSET", "h", "a", 1, "b", 2)
    equal([program("call ZADD z INCR 1.5 m"), program("call SET k get"), program("call SET k v IFEQ get")], ["1.5", "True", "True"])
    equal(program("plain GEOSEARCH g FROMLONLAT 1 1 BYRADIUS 1 km"), "['here']")
    equal([program("plain HSCAN h 0 NOVALUES"), program("plain HGETALL h")], ["['0', ['a', 'b']]", "{'a': '1', 'b': '2'}"])


main()
