#!/usr/bin/env python3
"""The same scenarios for all of Holdfast's own libraries, with connections that fall silent, and waits that are ended."""

import time

from scenarios import Proxy, blocked, scenario, scenario_of, stays

from encrypted import TlsServer, certificates
from harness import Server, equal, main, wait_for
from nodes import paused


@scenario
def dead_connections_cost_no_lock_and_one_attempt(start):
    with Proxy(Server()) as proxy:
        program = start([proxy.port], timeout_ms=7000)
        proxy.delay_s = 0.05
        equal(program("crowd 8 2 INCR n"), "16")
        program("lock l 6000 0")
        wait_for("it is renewed", lambda: proxy.count(b"\r\nXX\r\n") > 0)
        proxy.silence()
        stays("it is held", lambda: program("lost") == "false", 6.5)
        equal(program("held INCR n"), "17")
        equal(program("crowd 8 2 INCR n"), "33")
        proxy.silence()
        equal(program("call INCR n"), "34")


@scenario
def nor_do_those_with_tls(start):
    server = TlsServer(certificates(), tls_auth_clients="no")
    with Proxy(server, server.tls_port) as proxy, server.client() as c:
        program = start([proxy.port], tls="yes", ca=server.folder / "ca.crt")
        proxy.delay_s = 0.05
        equal(program("crowd 8 2 INCR n"), "16")
        program("lock l 6000 0")
        wait_for("it is renewed", lambda: c.info("commandstats")["cmdstat_lock"].startswith("calls=2,"))
        time.sleep(0.2)  # for the reply
        proxy.silence()
        stays("it is held", lambda: program("lost") == "false", 6.5)
        equal([program("held INCR n"), program("cancel 500 wait 600000 BLPOP jobs 600")], ["17", "cancelled"])


@scenario_of("go", "node", "asyncio")
def calls_that_are_cancelled_early_leave_a_node_that_hangs(start):
    hanging, other = Server(), Server()
    program = start([hanging.port, other.port], answer_ms=1000)
    if program("plain CONFIG GET port").count(str(other.port)):
        hanging, other = other, hanging
    with paused(hanging):
        wait_for("one is answered", lambda: program("cancel 400 call INCR n") != "cancelled")


@scenario
def a_renewal_passes_slow_requests(start):
    with Proxy(Server()) as proxy:
        program = start([proxy.port], answer_ms=60_000, pool=4)
        program("lock l 3000 0")
        proxy.silencer = b"slow"
        program.tell("& crowd 4 1 INCR slow")
        wait_for("they are sent", lambda: proxy.count(b"slow") > 0)
        stays("it is held", lambda: program("lost") == "false", 3.5)


@scenario
def a_free_lock_is_not_waited_for_at_a_node_that_hangs(start):
    with Proxy(Server()) as proxy:
        proxy.silence(and_next=1)
        assert start([proxy.port])("lock l 10000 3600000").isdigit()


@scenario
def long_waits_leave_a_node_that_falls_silent_and_are_done_once(start):
    server = Server()
    with Proxy(server) as proxy, server.client() as c:
        program = start([proxy.port])
        c("LOCK", "l", "other", 600_000)
        program.tell("& lock l 30000 3600000\n& wait 660000 BLMOVE jobs taken LEFT RIGHT 660")
        wait_for("both wait", lambda: blocked(c) == 2)
        opened = len(proxy.requests)
        stays("a node that answers keeps its waits", lambda: len(proxy.requests) == opened, 2.5)
        proxy.silence()
        c("RPUSH", "jobs", "job1", "job2")
        c("UNLOCK", "l", "other")
        token, job = sorted([program.hear(), program.hear()])
        equal([token.isdigit(), job, c("LRANGE", "jobs", 0, -1)], [True, "job1", [b"job2"]])
        words = next(requests for requests in proxy.requests if b"BLMOVE" in requests).split(b"\r\n")
        assert int(words[words.index(b"PX") + 2]) > 2 * 660_000 + 30_000


@scenario
def a_wait_that_is_repeated_has_only_its_rest(start):
    server = Server()
    with Proxy(server) as proxy, server.client() as c:
        program = start([proxy.port])
        c("LOCK", "l", "other", 600_000)
        program.tell("lock l 10000 4000")
        wait_for("it waits", lambda: blocked(c) == 1)
        time.sleep(1)
        c("CLIENT", "KILL", "TYPE", "normal")
        equal(program.hear(), "LockTaken")
        words = b"".join(proxy.requests).split(b"\r\n")
        waits = sorted(int(words[i + 2]) for i, word in enumerate(words) if word == b"WAIT")
        assert waits[-1] <= 4000 and all(wait_ms <= 3000 for wait_ms in waits[:-1]), waits


@scenario
def nothing_is_repeated_when_its_reply_may_be_gone(start):
    server = Server()
    with Proxy(server) as proxy, server.client() as c:
        program = start([proxy.port])
        equal([program("keep 60000 a INCR n"), program("once a INCR n"), program("keep 100 b INCR m")], ["1", "1", "1"])
        wait_for("the reply is gone", lambda: program("keep 100 b INCR m") == "2")
        proxy.silencer = b"once-only"
        equal([program("keep 3000 c INCR once-only"), c("GET", "once-only")], ["Unknown", b"1"])
        equal(proxy.count(b"once-only"), 1)


@scenario
def a_cancelled_wait_leaves_nothing_behind(start):
    server = Server()
    with Proxy(server) as proxy, server.client() as c:
        program = start([proxy.port], db=1)
        program("call INCR n")
        c("SELECT", 1)
        c("LOCK", "l", "other", 600_000)
        proxy.delay_s = 0.02
        for after_ms in (1, 10, 30, 50, 70, 90, 130, 500):
            equal(program(f"cancel {after_ms} wait 600000 BLPOP jobs 600"), "cancelled")
            equal(program(f"cancel {after_ms} lock l 600000 600000"), "cancelled")
            equal(program(f"cancel {after_ms} take q 600000 600000"), "cancelled")
        wait_for("they have left the line", lambda: blocked(c) == 0)
        stays("none begins afterwards", lambda: blocked(c) == 0, 0.5)
        equal([c("UNLOCK", "l", "other"), c("LOCKINFO", "l"), program("call INCR n")], [1, None, "2"])


@scenario
def a_grant_that_nobody_has_heard_of_is_given_back(start):
    server = Server()
    with Proxy(server) as proxy, server.client() as c:
        program = start([proxy.port], answer_ms=60_000)
        c("LOCK", "l", "other", 600_000)
        program.tell("cancel 2000 lock l 600000 600000\nclose")
        wait_for("it waits", lambda: blocked(c) == 1)
        proxy.silence()
        c("UNLOCK", "l", "other")
        equal([program.hear(), program.hear(), c("LOCKINFO", "l")], ["cancelled", "closed", None])


@scenario_of("go", "node", "python", "asyncio")
def a_cancelled_call_ends_at_once(start):
    with Proxy(Server()) as proxy:
        program = start([proxy.port], answer_ms=600_000)
        proxy.silencer = b"slow"
        equal(program("cancel 300 call INCR slow"), "cancelled")


@scenario
def closing_the_client_ends_its_waits(start):
    server = Server()
    with server.client() as c:
        program = start([server.port])
        c("LOCK", "l", "other", 600_000)
        program.tell("& lock l 600000 600000\n& wait 600000 BLPOP jobs 600")
        wait_for("both wait", lambda: blocked(c) == 2)
        equal(sorted([program("close"), program.hear().split()[0], program.hear().split()[0]])[:2], ["Unknown", "Unknown"])
        wait_for("they have left the line", lambda: blocked(c) == 0)


@scenario
def a_request_that_got_no_connection_is_not_done(start):
    full, other = Server(maxclients=1), Server()
    with full.client() as c:
        c("PING")
        equal(start([full.port], 300)("call INCR n"), "NotDone")
        equal(start([full.port] * 4 + [other.port])("call INCR n"), "1")
    equal(start([TlsServer(certificates()).tls_port], 300, tls="yes")("call INCR n"), "NotDone", "the certificate isn't trusted")


@scenario_of("go")
def a_wait_for_the_pool_is_not_done(start):
    with Proxy(Server()) as proxy:
        program = start([proxy.port], answer_ms=60_000, pool=1)
        proxy.silencer = b"slow"
        program.tell("& call INCR slow")
        wait_for("it is sent", lambda: proxy.count(b"slow") > 0)
        equal(program("within 200 call INCR n"), "NotDone")
        equal(program("within 200 transaction INCR,n"), "NotDone")


@scenario
def a_lock_whose_name_gets_another_type_is_lost(start):
    server = Server()
    with Proxy(server) as proxy, server.client() as c:
        program = start([proxy.port])
        program("lock l 3000 0")
        c.pipeline([("MULTI",), ("DEL", "l"), ("RPUSH", "l", "x"), ("EXEC",)])
        renewals = proxy.count(b"\r\nXX\r\n")
        wait_for("it knows", lambda: program("lost") == "true")
        assert proxy.count(b"\r\nXX\r\n") <= renewals + 1, "the first reply has told it"
        equal([program("release"), c("LLEN", "l")], ["released", 1])


@scenario
def connections_are_used_again(start):
    with Proxy(Server()) as proxy:
        program = start([proxy.port], answer_ms=30_000)
        equal(program("crowd 32 60 INCR n"), str(32 * 60))
        assert len(proxy.requests) <= 34, len(proxy.requests)
        opened = len(proxy.requests)
        equal({program("take q 1000 2") for _ in range(30)}, {"none"})
        assert len(proxy.requests) <= opened + 5, len(proxy.requests)


main()
