#!/usr/bin/env python3
"""The audit log, and the formats of the log."""
# also under: asan

import hashlib
import json
import re
import resource
import shlex

from harness import Server, equal, main, test, wait_for
from nodes import cluster, lead_meta, node_id, paused, spread_leaders
from rest_server import RestServer

ADMIN = {"users": "user admin on >pw ~* &* +@all", "log_format": "json"}
LIBRARY = "#!lua name=lib\nredis.register_function('f', function() return 'hunter2' end)"


def log_of(server: Server) -> str:
    """Without the notice about fibers that ASan writes to standard error."""
    return re.sub(r"^==\d+==WARNING: ASan doesn't fully support makecontext.*\n", "", server.log.read_text(), flags=re.M)


def audited(*servers: Server) -> list[dict]:
    lines = [json.loads(line) for server in servers for line in log_of(server).splitlines()]
    return [line for line in lines if line["level"] == "audit"]


def address_of(c) -> str:
    return f"127.0.0.1:{c.socket.getsockname()[1]}"


@test
def each_change_has_one_line_and_no_secret():
    server = Server(partitions=4, **ADMIN)
    c = server.client(user="admin", password="pw", db=2)
    hashed = hashlib.sha256(b"hunter2").hexdigest()
    for requests, outcome, message in (
        ([("CONFIG", "SET", "loglevel", "nothing")], "OK", 'CONFIG SET "loglevel" "nothing"'),
        ([("ACL", "SETUSER", "u", ">hunter2", f"#{hashed}", "<hunter2", "+get")], "OK", 'ACL SETUSER "u"' + ' "(redacted)"' * 3 + ' "+get"'),
        ([("ACL", "SETUSER", "u", "hunter2")], "ERR", "ACL SETUSER"),
        ([("ACL", "DELUSER", "u")], "OK", 'ACL DELUSER "u"'),
        ([("ACL", "DELUSER", "u", ">hunter2")], "OK", 'ACL DELUSER "u" "(redacted)"'),
        ([("CONFIG", "SET", "requirepass", "hunter2", "hz", 11)], "OK", 'CONFIG SET "requirepass" "(redacted)" "hz" "11"'),
        ([("CONFIG", "SET", "requirepass", "my", "hunter2", "too")], "ERR", "CONFIG SET"),
        ([("FUNCTION", "LOAD", LIBRARY)], "OK", 'FUNCTION LOAD "#!lua name=lib"'),
        ([("FUNCTION", "DELETE", "lib")], "OK", 'FUNCTION DELETE "lib"'),
        ([("SET", "k", "hunter2"), ("FLUSHALL",)], "OK", "FLUSHALL"),
        ([("MULTI",), ("FLUSHALL",), ("DISCARD",), ("MULTI",), ("FLUSHDB",), ("EXEC",)], "OK", "FLUSHDB"),
        ([("EVAL", "redis.call('flushdb')", 0)], "OK", "FLUSHDB"),
        ([("FLUSHDB", "MEMORY")], "OK", 'FLUSHDB "MEMORY"'),
    ):
        before = len(audited(server))
        c.pipeline(requests)
        new = [tuple(line[name] for name in ("user", "address", "db", "outcome", "message")) for line in audited(server)[before:]]
        equal(new, [("admin", address_of(c), "2", outcome, message)])
    c("ACL", "SETUSER", "#ops", *(f"~{i}" + "x" * 9000 for i in range(20)), "+@all")
    first, _, last = (line["message"] for line in audited(server)[-3:])
    assert first.startswith('ACL SETUSER "#ops"') and last.startswith("ACL SETUSER (continued)") and last.endswith('... "+@all"')
    assert "hunter2" not in server.log_text() and hashed not in server.log_text()


@test
def failed_logins_are_counted():
    server = RestServer(**ADMIN)
    with server.client() as c:
        c.pipeline([("AUTH", "admin", "hunter2")] * 1000 + [("HELLO", 3, "AUTH", "hunter2", "admin")])
        c("ACL", "SETUSER", "web", "off")
    equal(server.post(["PING"])[0], 401)
    server.terminate()
    failed = [line for line in audited(server) if line["outcome"] == "WRONGPASS"]
    equal({(line["user"], line["message"].split()[2]) for line in failed}, {("admin", "auth"), ("(no such user)", "hello"), ("web", "http")})
    equal(sum(int((re.findall(r"(\d+) times", line["message"]) or [1])[0]) for line in failed), 1002)
    assert len(failed) < 100 and "hunter2" not in server.log_text()


@test
def what_clients_type_stays_text():
    name = b'a"\\\xff\x1b'
    forged = 'x"\r\n2027-01-01T00:00:00.000+00:00 1 A user="root" FLUSHALL\u2028\t'
    for form in ("legacy", "logfmt", "json"):
        server = Server(log_format=form)
        with server.client() as c:
            c("ACL", "SETUSER", name, "on", ">pw", "+@all")
            c("AUTH", name, "pw")
            c("CONFIG", "SET", "zone", forged)
            c("EVAL", "redis.log(redis.LOG_WARNING, ARGV[1])", 0, forged)
        server.terminate()
        lines = log_of(server).split("\n")[:-1]
        if form == "legacy":
            equal([line.split()[3] for line in lines if line.split()[2] == "A"], ['user="default"', r'user="a\"\\\\xff\\x1b"'])
            continue
        read = [json.loads(line) if form == "json" else dict(word.split("=", 1) for word in shlex.split(line)) for line in lines]
        equal([line["user"] for line in read if line["level"] == "audit"], ["default", 'a"\\\\xff\\x1b'])
        assert all(int(line["pid"]) == server.pid and line["timestamp"] and line["message"] for line in read)


@test
def a_cluster_names_the_client_wherever_its_command_runs():
    nodes = cluster(partitions=3, rebalance="no", **ADMIN)
    last = node_id(nodes[2])
    assert any(line["user"] == "(a node)" and line["message"].startswith(f'CLUSTER ADDNODE "{last}"') for line in audited(*nodes))
    c = nodes[1].client(user="admin", password="pw")
    c("FLUSHALL")
    spread_leaders(nodes)
    c("FLUSHDB")
    c("CONFIG", "SET", "maxmemory", "1gb")
    wait_for("a leader", lambda: c.ask("CLUSTER", "REMOVENODE", last) == "OK")
    mine = {(line["user"], line["message"]) for line in audited(*nodes) if line["address"] == address_of(c) and line["outcome"] == "OK"}
    equal(mine, {("admin", text) for text in ("FLUSHALL", "FLUSHDB", 'CONFIG SET "maxmemory" "1gb"', f'CLUSTER REMOVENODE "{last}"')})


def ask_in_doubt(nodes: list[Server], *words) -> None:
    """Asks until the first node has proposed it, and has then lost its majority."""

    def is_in_doubt() -> bool:
        lead_meta(nodes[0])
        with nodes[0].client() as c, paused(nodes[1]), paused(nodes[2]):
            return str(c.ask(*words)).startswith("INDOUBT")

    wait_for("it is in doubt", is_in_doubt, 60)


@test(120)
def a_change_in_doubt_has_its_arguments():
    nodes = cluster(partitions=1, rebalance="no", log_format="json")
    ask_in_doubt(nodes, "ACL", "SETUSER", "eve", "on", ">hunter2", "~*", "+@all")
    ask_in_doubt(nodes, "CONFIG", "SET", "maxmemory", "1gb")
    in_doubt = {line["message"] for line in audited(*nodes) if line["outcome"] == "INDOUBT"}
    equal(in_doubt, {'ACL SETUSER "eve" "on" "(redacted)" "~*" "+@all"', 'CONFIG SET "maxmemory" "1gb"'})
    assert all("hunter2" not in each.log_text() for each in nodes)


@test(120)
def rules_that_no_leader_has_checked_show_no_password():
    nodes = cluster(partitions=1, rebalance="no", log_format="json")

    def is_in_doubt() -> bool:
        lead_meta(nodes[0])
        with nodes[1].client() as c, paused(nodes[0]):
            return str(c.ask("ACL", "SETUSER", "eve", "on", "hunter2", "(+get", "allkeys)")).startswith("INDOUBT")

    wait_for("it is in doubt", is_in_doubt, 60)
    in_doubt = {line["message"] for line in audited(*nodes) if line["outcome"] == "INDOUBT"}
    equal(in_doubt, {'ACL SETUSER "eve" "on" "(redacted)" "(+get" "allkeys)"'})


@test
def options_that_were_set_before_a_failure_are_named():
    (server,) = cluster(1, log_format="json")
    too_many = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    with server.client() as c:
        assert "operating system" in c.error("CONFIG", "SET", "maxmemory", "1gb", "maxclients", too_many)
        equal(c.config("maxmemory"), str(1 << 30))
    line = audited(server)[-1]
    equal((line["outcome"], line["message"]), ("ERR", f'CONFIG SET "maxmemory" "1gb" "maxclients" "{too_many}"'))


@test
def options_that_were_refused_at_once_are_not_named():
    server = Server(log_format="json")
    with server.client() as c:
        assert "immutable" in c.error("CONFIG", "SET", "hz", 11, "cores", 7)
        assert "duplicate" in c.error("CONFIG", "SET", "hz", 11, "hz", 12)
    server.terminate()
    messages = [line["message"] for line in audited(server)]
    assert messages and all(text.startswith("CONFIG SET") and "hz" not in text for text in messages), messages


if __name__ == "__main__":
    main()
