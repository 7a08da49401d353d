#!/usr/bin/env python3
"""How much of a node one user may take: ACL SETUSER … rate:1000 bytes:50mb."""

# also under: asan tsan

import time

from harness import Server, equal, main, test, wait_for
from rest_server import RestServer


def took(work) -> float:
    began = time.monotonic()
    work()
    return time.monotonic() - began


def limited(*limits: str, **options) -> Server:
    server = Server(**options)
    with server.client() as c:
        c("ACL", "SETUSER", "guest", "on", ">x", "~*", "+@all", *limits)
    return server


@test
def commands_above_the_rate_wait():
    server = limited("rate:200", cores=2, partitions=2)
    with server.client(user="guest", password="x") as a, server.client(user="guest", password="x") as b, server.client() as other:

        def both():
            for c in (a, b):
                c.send_raw(b"".join([b"*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n"] * 200))
            for c in (a, b):
                c.read_n(200, timeout=60)

        seconds = took(both)
        assert seconds > 1.5, f"400 commands at 200 a second took {seconds} s"
        equal(other("GET", "n"), b"400", "none was refused")
        assert int(other.info("stats")["throttled_requests"]) > 0
        # At this rate, a thousand commands take 100 s.
        other("ACL", "SETUSER", "guest", "rate:10")
        a.send_raw(b"*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n" * 1000)
        wait_for("clients that wait", lambda: other.info("clients")["throttled_clients"] != "0")
        # Others aren't slowed.
        assert took(lambda: [other("PING") for _ in range(1000)]) < 30
        assert other("GET", "n") != b"1400"
        # Without the limit it goes on at once, also for those that wait.
        other("ACL", "SETUSER", "guest", "rate:0")
        assert took(lambda: a.read_n(1000, timeout=60)) < 30
        wait_for("nobody to wait", lambda: other.info("clients")["throttled_clients"] == "0")


@test
def bytes_count_both_ways():
    server = limited("bytes:1mb")
    with server.client(user="guest", password="x") as c:
        seconds = took(lambda: [c("SET", "a", "x" * 500_000), c("GET", "a"), c("GET", "a"), c("PING")])
        assert seconds > 1, f"1.5 MB at 1 MB a second took {seconds} s"
        # A client that leaves while it waits is forgotten.
        c.send("GET", "a")
        c.send("GET", "a")
    with server.client() as c:
        wait_for("his end", lambda: c.info("clients")["connected_clients"] == "1")


@test
def logins_and_health_checks_dont_wait():
    server = Server()
    with server.client() as c:
        c("ACL", "SETUSER", "admin", "on", ">x", "~*", "&*", "+@all")
        c("ACL", "SETUSER", "default", "bytes:10kb")
        c("SET", "a", "x" * 700_000)  # it takes over a minute to pay for this
        c.send("PING")

        def others() -> None:
            with server.client(user="admin", password="x") as admin, server.client() as fresh:
                equal(admin("DBSIZE"), 1)
                equal(fresh("PING"), "PONG")
                admin("ACL", "SETUSER", "default", "bytes:0")

        assert took(others) < 30
        equal(c.read(timeout=30), "PONG")


@test
def who_waits_isnt_idle_and_gets_its_turn():
    server = limited("rate:20", timeout=1)
    clients = [server.client(user="guest", password="x") for _ in range(5)]
    for c in clients:
        c.send_raw(b"*1\r\n$4\r\nTIME\r\n" * 20)
    times = [[(int(seconds), int(micros)) for seconds, micros in c.read_n(20, timeout=60)] for c in clients]
    for c in clients:
        c.close()
    # One client after the other, the last one would have its third reply after 82 others.
    all_have_three = max(own[2] for own in times)
    earlier = sum(at < all_have_three for own in times for at in own)
    assert earlier < 60, f"a client had its third reply after {earlier} others"


@test
def what_subscribers_get_costs_the_user_nothing():
    server = limited("bytes:30kb", "&*")  # the messages would cost over a minute
    with server.client(user="guest", password="x") as listener, server.client(user="guest", password="x") as c, server.client() as other:
        listener("SUBSCRIBE", "news")
        for _ in range(20):
            other("PUBLISH", "news", "x" * 100_000)
        listener.read_n(20, timeout=60)
        assert took(lambda: c("TIME")) < 30


@test
def limits_are_rules_like_others():
    server = limited("rate:1000", "bytes:50mb")
    for _ in range(2):
        with server.client() as c:
            line = next(line for line in c("ACL", "LIST") if b"guest" in line).decode()
            assert line.startswith("user guest on sanitize-payload rate:1000 bytes:52428800 #"), line
            flags = c("ACL", "GETUSER", "guest")[1]
            assert b"rate:1000" in flags and b"bytes:52428800" in flags, flags
        server.restart()
    with server.client() as c:
        for wrong in ("rate:", "rate:x", "rate:-1", "bytes:1x", "rate:99999999999999999999"):
            assert "must be a number" in c.error("ACL", "SETUSER", "guest", wrong), wrong
        c("ACL", "SETUSER", "guest", "bytes:0")
        assert b"rate:1000" in c("ACL", "GETUSER", "guest")[1]
        c("ACL", "SETUSER", "guest", "reset")
        assert b"rate:1000" not in c("ACL", "GETUSER", "guest")[1]


@test
def programs_by_http_share_it():
    server = RestServer(rules="rate:50 ~* +@all")
    seconds = took(lambda: [server.post(["INCR", "n"]) for _ in range(60)])
    assert seconds > 0.8, f"60 commands at 50 a second took {seconds} s"
    equal(server.post(["GET", "n"]), (200, {"result": "60"}))


if __name__ == "__main__":
    main()
