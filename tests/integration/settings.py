#!/usr/bin/env python3
"""Options of the whole cluster: CONFIG SET at any node is in force on all of them."""

# also under: asan tsan

import os
import signal
import time

from harness import PATIENCE, ReplyError, Server, equal, long, main, temp_dir, test, wait_for
from nodes import cluster, leader_of, node, others, paused, voters
from placed import copies, placed, stay
from resp import Client


def value(server: Server, option: str) -> str:
    with server.client() as c:
        return c("CONFIG", "GET", option)[1].decode()


@test
def a_change_is_in_force_everywhere_when_it_is_answered():
    nodes = cluster(3, cores=2, partitions=2)
    for i, each in enumerate(nodes * 3):
        with each.client() as c:
            equal(c("CONFIG", "SET", "maxmemory", f"{i + 100}mb", "hash-max-listpack-entries", i), "OK")
        for other in nodes:
            equal(value(other, "maxmemory"), str((i + 100) << 20))
            equal(value(other, "hash-max-listpack-entries"), str(i))


@test
def what_follows_on_the_connection_finds_it_wherever_the_key_is_led():
    nodes = cluster(3)
    follower = others(nodes, leader_of(nodes))[0]
    with follower.client() as c:
        for entries in (0, 10, 0, 10):
            c("CONFIG", "SET", "hash-max-listpack-entries", entries)
            c("DEL", "h")
            c("HSET", "h", "f", "v")
            equal(c("OBJECT", "ENCODING", "h"), b"listpack" if entries else b"hashtable")


@test
def options_of_a_node_stay_its_own():
    nodes = cluster(3)
    with nodes[1].client() as c:
        equal(c("CONFIG", "SET", "slowlog-max-len", 77, "maxmemory-samples", 9), "OK")
    equal([value(each, "slowlog-max-len") for each in nodes], ["128", "77", "128"])
    equal([value(each, "maxmemory-samples") for each in nodes], ["9", "9", "9"])


@test
def a_wrong_value_changes_nothing_anywhere():
    nodes = cluster(3)
    with nodes[1].client() as c:
        for wrong in (
            ("maxmemory-policy", "no-such"),
            ("maxmemory", "1gb", "maxmemory-samples", "-1"),
            ("maxmemory", "1gb", "no-such", "1"),
            ("maxmemory", "1gb", "slowlog-max-len", "x"),
            ("maxmemory", "1gb", "port", str(nodes[1].port + 1)),
        ):
            reply = c.ask("CONFIG", "SET", *wrong)
            assert isinstance(reply, ReplyError), (wrong, reply)
    for each in nodes:
        equal(value(each, "maxmemory"), "0")
        equal(value(each, "maxmemory-policy"), "noeviction")


@test
def settings_survive_restarts_and_win_over_flags():
    nodes = cluster(3, maxmemory="300mb")
    with nodes[2].client() as c:
        c("CONFIG", "SET", "maxmemory", "200mb")
    for each in nodes:
        each.kill()
    # None of them lets anybody in before the others are there: they have hardly begun.
    for each in nodes:
        each.launch()
    for each in nodes:
        each.wait_ready()
    # A node takes what its store and log have when it starts; what it missed comes with the log.
    for each in nodes:
        wait_for("the cluster's value", lambda each=each: value(each, "maxmemory") == str(200 << 20))
        warning = f"maxmemory '{300 << 20}' of the configuration is not used"
        wait_for("who has edited the file is told", lambda each=each: warning in each.log_text())


@test
def a_password_of_a_client_wins_over_a_file_that_is_as_it_was():
    server = node(requirepass="old")
    with server.client() as c:
        equal(c("AUTH", "old"), "OK")
        equal(c("CONFIG", "SET", "requirepass", "new"), "OK")
    warning = "requirepass of the configuration is not used"
    assert warning not in server.log_text()
    server.kill()
    server.start()
    wait_for("it says so", lambda: warning in server.log_text())


@test
def each_node_goes_by_its_own_options_again():
    nodes = cluster(3, maxmemory="100mb")
    with nodes[0].client() as c:
        equal(c("CONFIG", "SET", "maxmemory", "1gb", "maxmemory-samples", "9"), "OK")
    nodes[2].restart(maxmemory="200mb")
    equal([value(each, "maxmemory") for each in nodes], [str(200 << 20)] * 3, "after an edit")
    nodes[0].client()("CONFIG", "SET", "maxmemory", "1gb")
    nodes[2].restart(maxmemory="200mb")
    wait_for("the node is back", lambda: voters(nodes[2], 3))
    assert "CONFIG FORGET maxmemory lets" in nodes[2].log_text()
    equal([value(each, "maxmemory") for each in nodes], [str(1 << 30)] * 3)
    with nodes[1].client() as c:
        for wrong in (("no-such",), ("maxmemory", "no-such"), ("maxmemory", "port")):
            c.error("CONFIG", "FORGET", *wrong)
        equal(value(nodes[2], "maxmemory"), str(1 << 30))
        equal(c("CONFIG", "FORGET", "maxmemory", "MAXMEMORY-POLICY"), "OK")
        equal([int(value(each, "maxmemory")) >> 20 for each in nodes], [100, 100, 200])
        equal([value(each, "maxmemory-samples") for each in nodes], ["9"] * 3)
    nodes[1].restart(maxmemory="300mb")
    equal(value(nodes[1], "maxmemory"), str(300 << 20))
    with Server().client() as c:
        assert "no cluster" in str(c.error("CONFIG", "FORGET", "maxmemory"))


@test
def all_options_are_forgotten_or_none():
    nodes = cluster(3)
    names = [
        "hash-max-listpack-entries", "hash-max-listpack-value", "set-max-listpack-entries", "zset-max-listpack-entries",
        "stream-node-max-entries", "maxmemory-samples", "lfu-decay-time", "active-expire-effort",
    ]  # fmt: skip
    own = [value(nodes[0], name) for name in names]
    with nodes[0].client() as c:
        for name in names:
            equal(c("CONFIG", "SET", name, 7), "OK")
        equal(c("ACL", "SETUSER", "default", "-flushall"), "OK")
        assert "rules of its own" in str(c.error("CONFIG", "FORGET", *names, "requirepass"))
        equal([value(each, name) for each in nodes for name in names], ["7"] * 3 * len(names))
        for name in names:
            equal(c("CONFIG", "FORGET", name), "OK", name)
    for each in nodes:
        equal([value(each, name) for name in names], own)
    nodes[1].restart()
    equal([value(nodes[1], name) for name in names], own)


@test
def a_leaked_password_gives_way_to_that_of_the_files():
    nodes = cluster(3, requirepass="first", login={"password": "first"})
    with nodes[0].client() as c:
        equal(c("CONFIG", "SET", "requirepass", "leaked"), "OK")
    for each in nodes:
        each.login["password"] = "new"
        each.options["requirepass"] = "new"
        each.restart()
        wait_for("the node is back", lambda each=each: voters(each, 3))
    nodes[0].client()("CONFIG", "SET", "requirepass", "leaked")
    nodes[1].login = {"password": "leaked"}
    with nodes[1].client() as c:
        equal(c("ACL", "SETUSER", "default", "-flushall"), "OK")
        assert "rules of its own" in str(c.error("CONFIG", "FORGET", "requirepass"))
        equal(c("ACL", "SETUSER", "default", "+@all"), "OK")
        equal(c("CONFIG", "FORGET", "requirepass"), "OK")
    for each in nodes:
        with Client(each.port) as c:
            assert "WRONGPASS" in str(c.error("AUTH", "leaked"))
            equal(c("AUTH", "new"), "OK")
            equal(c("CONFIG", "GET", "requirepass")[1], b"new")
        each.login["password"] = "new"
    nodes[0].restart()


@long
@test
def a_password_is_forgotten_by_a_snapshot_too():
    *rest, away = cluster(3, partitions=1, requirepass="file", login={"password": "file"}, flush_interval_ms=50)
    with away.client() as c:
        equal(c("CONFIG", "SET", "requirepass", "leaked"), "OK")

    def restart_rest(password: str) -> None:
        for each in rest:
            each.login = {"password": password}
            equal(each.terminate(), 0)
        for each in rest:
            each.launch()
        for each in rest:
            each.wait_ready()

    with paused(away):
        restart_rest("leaked")  # nothing more gets into its sockets
        with rest[0].client() as c:
            equal(c("CONFIG", "FORGET", "requirepass"), "OK")
        restart_rest("file")  # their logs begin behind the change then

    def takes(password: str) -> bool:
        with Client(away.port) as c:
            return c.ask("AUTH", password) == "OK"

    wait_for("its file counts", lambda: takes("file"))
    assert not takes("leaked")


@test
def the_password_of_an_aclfile_is_not_forgotten():
    """Also when the file has got it since the start."""
    line = "user default on >file ~* &* +@all\n"
    for at_start in (line, ""):
        path = temp_dir() / "users.acl"
        path.write_text(at_start)
        server = node(aclfile=path)
        if not at_start:
            path.write_text(line)
            with server.client() as c:
                equal(c("ACL", "LOAD"), "OK")
        with server.client(password="file") as c:
            equal(c("CONFIG", "SET", "requirepass", "leaked"), "OK")
            assert "ACL LOAD" in str(c.error("CONFIG", "FORGET", "requirepass"))
        with server.client() as c:
            assert "NOAUTH" in str(c.error("GET", "k"))


@test
def a_transaction_rewrites_the_file_with_what_it_has_set():
    path = temp_dir() / "holdfast.yaml"
    path.write_text("requirepass: old\n")
    with node(config=path).client(password="old") as c:
        replies = c.pipeline([("MULTI",), ("CONFIG", "SET", "requirepass", "new"), ("CONFIG", "REWRITE"), ("EXEC",)])
        equal(replies[-1], ["OK", "OK"])
    assert "requirepass: new" in path.read_text()


@test
def a_transaction_changes_users_and_options_in_its_order():
    path = temp_dir() / "users.acl"
    path.write_text("user bob on >pw ~* +@all\n")
    for server in (node(aclfile=path), Server(aclfile=path)):
        with server.client() as c:

            def run(*commands: str) -> list:
                return c.pipeline([("MULTI",), *(each.split(" ") for each in commands), ("EXEC",)])[-1]

            equal(run("ACL LOAD", "ACL SETUSER bob off", "ACL SETUSER ann on"), ["OK"] * 3)
            assert "WRONGPASS" in c.error("AUTH", "bob", "pw")
            equal(run("ACL DELUSER bob", "ACL SAVE"), [1, "OK"])
            assert "user ann" in path.read_text() and "user bob" not in path.read_text()
            equal(run("CONFIG SET requirepass ", "ACL SETUSER default >pw"), ["OK"] * 2)
        with server.client() as c:
            assert "NOAUTH" in str(c.error("GET", "k"))


@test
def a_transaction_closes_clients_when_their_password_has_gone():
    first, _, third = cluster(3)
    with first.client() as c:
        for _ in range(5):
            equal(c("ACL", "SETUSER", "app", "reset", "on", ">old", "+@all"), "OK")
            with third.client() as old, third.client() as again:
                equal(old("AUTH", "app", "old"), "OK")
                for words in (["MULTI"], ["ACL", "SETUSER", "app", "resetpass", ">new"], ["CLIENT", "KILL", "USER", "app"]):
                    c(*words)
                c.send("EXEC")
                old.wait_closed()
                assert "WRONGPASS" in again.error("AUTH", "app", "old")
                equal(c.read(), ["OK", 1])


@test
def a_password_counts_that_is_set_while_the_default_user_gets_its_first_rule():
    for _ in range(3):
        server = Server()
        with server.client() as one, server.client() as other:
            equal((one("PING"), other("PING")), ("PONG", "PONG"))
            one.send("ACL", "SETUSER", "default", "-flushall")
            other.send("CONFIG", "SET", "requirepass", "pw")
            equal((one.read(), other.read()), ("OK", "OK"))
        with server.client() as c:
            assert "NOAUTH" in str(c.error("GET", "k"))


@test
def nodes_that_come_or_come_back_learn_them():
    nodes = cluster(3)
    away = others(nodes, leader_of(nodes))[0]
    away.kill()
    with leader_of(others(nodes, away)).client() as c:
        c("CONFIG", "SET", "notify-keyspace-events", "KEA")
    away.start()
    wait_for("the one that was away", lambda: value(away, "notify-keyspace-events") == "AKE")
    new = node(nodes[0])
    wait_for("four voters", lambda: voters(new, 4))
    wait_for("the new one", lambda: value(new, "notify-keyspace-events") == "AKE")


@test
def a_node_that_stands_still_holds_nobody_up_for_long():
    nodes = cluster(3)
    stopped = others(nodes, leader_of(nodes))[0]
    rest = others(nodes, stopped)
    stopped.pause()
    try:
        with rest[0].client() as c:
            equal(c("CONFIG", "SET", "maxmemory-samples", 7), "OK")
        for each in rest:
            equal(value(each, "maxmemory-samples"), "7")
    finally:
        os.kill(stopped.pid, signal.SIGCONT)
    wait_for("the one that stood still", lambda: value(stopped, "maxmemory-samples") == "7")


@test
def what_was_set_is_kept_in_full():
    nodes = cluster(3)
    with nodes[0].client() as a, nodes[1].client() as b:
        a("CONFIG", "SET", "notify-keyspace-events", "AEn")
        with nodes[2].client() as listener:
            listener("PSUBSCRIBE", "__keyevent@0__:*")
            a("SET", "k", "v")
            equal([listener.read()[2] for _ in range(2)], [b"__keyevent@0__:new", b"__keyevent@0__:set"])
        # Of an option that has several parts each client may set one.
        for i in range(10):
            a.send("CONFIG", "SET", "client-output-buffer-limit", f"normal {i + 1}mb 0 0")
            b.send("CONFIG", "SET", "client-output-buffer-limit", f"pubsub {i + 1}mb 0 0")
            equal([a.read(), b.read()], ["OK", "OK"])
            for each in nodes:
                limits = value(each, "client-output-buffer-limit")
                assert f"normal {(i + 1) << 20} 0 0" in limits and f"pubsub {(i + 1) << 20} 0 0" in limits, limits


@test
def a_pause_of_writes_holds_nothing_up():
    nodes = cluster(3)
    with nodes[0].client() as c:
        c("CLIENT", "PAUSE", 100_000, "WRITE")
        equal(c("CONFIG", "SET", "maxmemory-samples", 8), "OK")
        equal(c("CLIENT", "UNPAUSE"), "OK")
    equal(value(nodes[2], "maxmemory-samples"), "8")


@test
def a_node_that_ends_answers_who_waits():
    nodes = cluster(3, shutdown_timeout=1000)
    stopped, asked = others(nodes, leader_of(nodes))
    stopped.pause()
    try:
        with asked.client() as c:
            c.send("CONFIG", "SET", "maxmemory-samples", 8)
            wait_for("the change", lambda: value(asked, "maxmemory-samples") == "8")
            began = time.monotonic()
            asked.process.terminate()
            equal(c.read(), "OK")
            equal(asked.wait_exit(), 0)
            assert time.monotonic() - began < 30 * PATIENCE
    finally:
        os.kill(stopped.pid, signal.SIGCONT)


@test
def without_a_majority_it_is_refused():
    nodes = cluster(3, cluster_retry_timeout=500)
    alone = nodes[0]
    for each in nodes[1:]:
        each.kill()
    with alone.client() as c:
        reply = c.ask("CONFIG", "SET", "maxmemory", "1gb")
        assert str(reply).startswith(("CLUSTERDOWN", "TRYAGAIN", "INDOUBT")), reply
        # What is of the node alone needs nobody.
        equal(c("CONFIG", "SET", "slowlog-max-len", 5), "OK")
        assert "the other options are set" in c.error("CONFIG", "SET", "slowlog-max-len", 6, "requirepass", "new")
    equal(value(alone, "slowlog-max-len"), "6")


@test
def many_clients_change_options_at_once():
    nodes = cluster(3)
    clients = [nodes[i % 3].client() for i in range(30)]
    for i, c in enumerate(clients):
        c.send("CONFIG", "SET", "maxmemory-samples", i + 1)
    for c in clients:
        equal(c.read(), "OK")
    final = value(nodes[0], "maxmemory-samples")
    for each in nodes:
        equal(value(each, "maxmemory-samples"), final)


@test
def a_node_that_restarts_evicts_nothing_by_a_limit_that_was_lifted():
    nodes = stay(placed(2, 1, 2, maxmemory="4mb", maxmemory_policy="allkeys-lru", flush_interval_ms=60_000))
    owner = next(each for each in nodes if 0 in copies(each))
    keys = [f"{{b}}{i}" for i in range(20)]
    with owner.restart().client() as c:
        equal(c("CONFIG", "SET", "maxmemory", 0), "OK")
        for key in keys:
            c("SET", key, "x" * 500_000)
    for each in nodes:
        each.kill()
    with owner.start().client() as c:
        equal(c("EXISTS", *keys), len(keys))
        others(nodes, owner)[0].start()
        wait_for("the limit is back", lambda: c.ask("CONFIG", "FORGET", "maxmemory") == "OK")
        wait_for("it evicts again", lambda: c("EXISTS", *keys) < len(keys))


main()
