#!/usr/bin/env python3
"""Clients go from core to core as their load needs. They keep all that they have set, and no command misses one."""

# also under: asan tsan

import itertools
import time

from encrypted import TlsServer, certificates
from harness import Client, Server, equal, main, test, wait_for, working
from nodes import cluster

CORES = 4
CLIENTS = 24


def moved(c: Client) -> int:
    return int(c.info("stats")["moved_clients"])


def move_while(admin: Client, *works) -> None:
    """Has the clients spread four times. They are gathered without load, which on a slow machine would need several cores."""

    def use_cores(spreads: str, cores: int) -> None:
        admin("CONFIG", "SET", "spread-clients", spreads)
        wait_for(f"clients are on {cores} cores", lambda: admin.info("clients")["cores_with_clients"] == str(cores))

    for _ in range(4):
        use_cores("no", 1)
        before = moved(admin)
        with working(*works):
            use_cores("yes", CORES)
            wait_for("many have moved", lambda before=before: moved(admin) >= before + CLIENTS // 3)


def packed(**options) -> Server:
    return Server(cores=CORES, spread_clients="no", **options)


@test
def a_client_keeps_what_it_has_set():
    server = TlsServer(certificates(), cores=CORES, spread_clients="no")
    admin = server.client()
    admin("ACL", "SETUSER", "app", "on", ">secret", "~own*", "+@all")
    clients = [(server.tls if i % 2 else server.client)(user="app", password="secret", resp=3, db=i % 5) for i in range(CLIENTS)]

    def profile(c: Client) -> list[bytes]:
        kept = (b"id", b"addr", b"name", b"db", b"user", b"resp", b"lib-name", b"flags")
        return [field for field in c("CLIENT", "INFO").split() if field.split(b"=")[0] in kept]

    for i, c in enumerate(clients):
        c.pipeline([("CLIENT", "SETNAME", f"n{i}"), ("CLIENT", "SETINFO", "LIB-NAME", "lib"), ("CLIENT", "NO-EVICT", "ON")])
    profiles = list(map(profile, clients))
    rounds = itertools.count(1)

    def count() -> None:
        n = next(rounds)
        for i, c in enumerate(clients):
            equal(c.pipeline([("INCR", f"own{i}"), ("GET", f"own{i}")]), [n, b"%d" % n])

    move_while(admin, count)
    equal(list(map(profile, clients)), profiles)
    assert all(c.error("GET", "other").startswith("NOPERM") for c in clients)
    admin("ACL", "DELUSER", "app")
    for c in clients:
        equal(c.wait_closed(), [])


@test
def no_command_misses_a_client():
    server = packed(maxclients=CLIENTS + 4)
    admin, lister, counter = (server.client() for _ in range(3))
    clients = [server.client() for _ in range(CLIENTS)]
    ids = {b"id=%d" % c("CLIENT", "ID") for c in (admin, lister, counter, *clients)}

    def list_all() -> None:
        equal(sorted(line.split()[0] for line in lister("CLIENT", "LIST").splitlines()), sorted(ids))

    move_while(admin, list_all, lambda: equal(counter.info("clients")["connected_clients"], str(len(ids))))
    with server.client() as last:
        equal(last("PING"), "PONG")
        assert "max number of clients" in str(server.client().read())


@test
def a_client_that_is_killed_is_gone():
    server = packed()
    admin, killer = server.client(), server.client()
    clients = [server.client() for _ in range(2 * CLIENTS)]

    def replace_oldest() -> None:
        with clients.pop(0) as c:
            equal(killer("CLIENT", "KILL", "ID", c("CLIENT", "ID")), 1)
            equal(c.wait_closed(), [])
        clients.append(server.client())
        time.sleep(0.05)

    move_while(admin, replace_oldest)


@test
def transactions_waits_and_subscriptions_go_on():
    server = cluster(cores=CORES, spread_clients="no")[1]
    admin, publisher = server.client(), server.client()
    idle = [server.client() for _ in range(CLIENTS)]
    watcher, queuer, worker, listener = (server.client() for _ in range(4))
    watcher("WATCH", "watched")
    queuer.pipeline([("MULTI",), ("INCR", "n")])
    worker.send("BLPOP", "jobs", 0)
    listener("SUBSCRIBE", "news")
    numbers = itertools.count()

    def publish() -> None:
        n = next(numbers)
        publisher("PUBLISH", "news", n)
        equal(listener.read()[2], b"%d" % n)

    move_while(admin, publish)
    idle[0].pipeline([("SET", "watched", 1), ("RPUSH", "jobs", "job")])
    equal(watcher.pipeline([("MULTI",), ("INCR", "n"), ("EXEC",)])[-1], None)
    equal((queuer("EXEC"), worker.read()), ([1], [b"jobs", b"job"]))


def fill_first_core(server: Server) -> list[Client]:
    """The next client that subscribes or tracks is due at another core."""
    listeners = [server.client() for _ in range(32)]
    for c in listeners:
        c("SUBSCRIBE", "news")
    return listeners


@test
def many_subscribers_go_to_further_cores_and_get_all_messages():
    server = packed()
    listeners = fill_first_core(server) + fill_first_core(server)
    with server.client() as c:
        assert moved(c) > 0
        equal(c("PUBLISH", "news", "text"), len(listeners))
    equal({each.read()[2] for each in listeners}, {b"text"})


@test
def a_subscriber_does_not_wait_for_commands_about_all_clients():
    server = packed()
    listeners = fill_first_core(server)
    with working(*(lambda c=server.client(): c.pipeline([("INFO", "clients")] * 300) for _ in range(8))):
        listeners += fill_first_core(server)


@test
def commands_about_all_clients_keep_none_from_moving():
    server = packed()
    admin, *idle = (server.client() for _ in range(CLIENTS))
    move_while(admin, *(lambda c=server.client(): c.pipeline([("INFO", "clients")] * 300) for _ in range(3)))
    equal([c("PING") for c in idle], ["PONG"] * len(idle))


@test
def a_client_may_send_everything_before_it_reads():
    server = packed()
    listeners = fill_first_core(server)
    with server.client(resp=3) as c:
        c("SET", "large", "v" * 1_000_000)
        replies = c.pipeline([*[("GET", "large")] * 12, ("CLIENT", "TRACKING", "ON"), *[("SET", "k", "w" * 100_000)] * 200])
        equal(replies[12:], ["OK"] * 201)
        equal(c("PUBLISH", "news", "text"), len(listeners))


@test
def clients_without_load_are_gathered():
    server = Server(cores=CORES, spread_clients="yes")
    with server.client() as admin:
        clients = [server.client() for _ in range(4 * CORES - 1)]
        equal([c("PING") for c in clients], ["PONG"] * len(clients))
        admin("CONFIG", "SET", "spread-clients", "no")
        wait_for("those of three cores have moved", lambda: moved(admin) >= 4 * (CORES - 1))
        equal([c("PING") for c in clients], ["PONG"] * len(clients))


if __name__ == "__main__":
    main()
