#!/usr/bin/env python3
"""Histories on the HTTP port: changes as server-sent events, and their commands on the other routes."""

# also under: asan tsan

import base64
import contextlib
import http.client
import json
import socket
import threading

from harness import SANITIZER, SLOWNESS, equal, long, main, ports, test, wait_for
from history_model import names_in_two_partitions
from nodes import cluster, leader_of, others
from rest_server import RestServer
from web import get

HOUR = 3_600_000


class Events:
    """One stream, which has begun."""

    def __init__(self, port: int, path: str, headers: dict[str, str]):
        self.connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30 * SLOWNESS)
        self.connection.request("GET", path, None, headers)
        self.answer = self.connection.getresponse()
        equal((self.answer.status, self.answer.headers["Content-Type"]), (200, "text/event-stream"))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.connection.close()

    def fields(self) -> dict[str, str]:
        """Of the next event; a comment is the field without a name."""
        fields = {}
        while (line := self.answer.readline().decode()) != "\n":
            assert line, "the stream has ended"
            name, _, value = line.removesuffix("\n").partition(":")
            fields[name] = value.removeprefix(" ")
        return fields

    def event(self) -> dict[str, str]:
        return wait_for("an event", lambda: None if "" in (fields := self.fields()) else fields)

    def next(self) -> list:
        """Cursor and changes."""
        event = self.event()
        equal(sorted(event), ["data", "id"], str(event))
        result = json.loads(event["data"])["result"]
        equal(event["id"], str(result[0]))
        return result

    def error(self) -> str:
        """That of the next event, which is the last one."""
        event = self.event()
        equal((sorted(event), event.get("event"), self.answer.read()), (["data", "event"], "error", b""))
        return json.loads(event["data"])["error"]


def follow(server: RestServer, path: str, **headers) -> Events:
    return Events(server.http_port, f"/changes/{path}", server.headers(**headers))


def refusal(server: RestServer, path: str, **headers) -> tuple[int, str]:
    status, _, text = get(server.http_port, f"/changes/{path}", headers=server.headers(**headers))
    return status, json.loads(text)["error"]


def keeping(*prefixes: str, **options) -> RestServer:
    server = RestServer(**options)
    with server.client() as c:
        for prefix in prefixes:
            c("HISTORY", "KEEP", prefix, HOUR)
    return server


def blocked(c) -> int:
    return int(c.info("clients")["blocked_clients"])


@test
def each_transaction_is_one_event():
    server = keeping("config:", partitions=4, cores=2)
    with server.client() as c:
        a, b = names_in_two_partitions("config:")
        c("SET", a, "before")
        start = c("REVISION", "config:")
        # Browsers would take it compressed, which must not hold events back.
        with follow(server, "config:", Accept_Encoding="gzip") as events:
            equal(events.next(), [start, []])
            c.pipeline([("MULTI",), ("SET", b, "two\nlines"), ("DEL", a), ("EXEC",)])
            cursor, changes = events.next()
            equal(sorted(changes), [["del", a, None, cursor, 0, 0], ["set", b, "two\nlines", cursor, cursor, 1]])
            # Larger than any page, between small ones.
            c("SET", a, 1)
            c("MSET", *[word for i in range(3000) for word in (f"config:many:{i}", i)])
            c("SET", a, 2, "PX", 1)
            seen = [events.next() for _ in range(4)]
            equal([len(changes) for _, changes in seen], [1, 3000, 1, 1])
            equal(seen[-1][1][0][:2], ["expired", a])
        wait_for("the reader to be forgotten", lambda: "user=web" not in c("CLIENT", "LIST").decode())
        with follow(server, f"config:?after={start}", Last_Event_ID=str(cursor)) as events:
            equal([events.next() for _ in range(5)], [[cursor, []], *seen])


@test
def a_reader_who_comes_back_gets_each_change_once():
    server = keeping("{app}:")
    with server.client() as c:
        c.pipeline([("SET", f"{{app}}:{i % 7}", i) for i in range(2000)])
    values, last = [], ""
    for count in (1, 15, 16, 17, 951, 1000):
        with follow(server, "%7Bapp%7D:?after=0", Last_Event_ID=last) as events:
            equal(events.next(), [len(values), []])
            for _ in range(count):
                cursor, (change,) = events.next()
                values.append(int(change[2]))
            last = str(cursor)
    equal(values, list(range(2000)))


@test
def names_and_options_are_in_the_address():
    server = RestServer()
    with server.client(db=3) as c:
        c("HISTORY", "KEEP", "{a}/", HOUR)
        c("SET", b"{a}/\xff?/1", b"\x00\xfe")
        c("SET", "{a}/b", 1)
        c("SET", "{a}/b", 2)
        c("SET", "{a}/c", 3)
    with follow(server, "{a}/%FF%3F/?db=3&after=0", Upstash_Encoding="base64") as events:
        events.next()
        equal([base64.b64decode(text) for text in events.next()[1][0][:3]], [b"set", b"{a}/\xff?/1", b"\x00\xfe"])
        equal(events.next(), [4, []], "other names move the cursor")
    with follow(server, "{a}/?db=3&after=2&from={a}%2Fb&to={a}/c&prev") as events:
        equal([events.next() for _ in range(3)], [[2, []], [3, [["set", "{a}/b", "2", 3, 2, 2, ["1", 2, 2, 1]]]], [4, []]])
    with follow(server, "{a}/c?db=3&after=0&novalues=1") as events:
        equal([events.next() for _ in range(2)], [[0, []], [4, [["set", "{a}/c", None, 4, 4, 1]]]])


@test
def a_refusal_has_its_status():
    server = keeping("{app}:", "other:", rules="~{app}:* ~none:* +@read +select")
    with server.client() as c:
        c.pipeline([("SET", "{app}:a", 1), ("SET", "{app}:a", 2), ("HISTORY", "TRIM", "{app}:", 2)])
    for path, headers, status, text in (
        ("{app}:?after=1", {}, 410, "GONE the history of '{app}:' begins at 2"),
        ("{app}:?after=2", {"Last_Event_ID": "1"}, 410, "GONE"),
        ("none:", {}, 404, "ERR history is not kept"),
        ("none:?after=0", {}, 404, "ERR history is not kept"),
        ("{app}:?db=1", {}, 404, "ERR history is not kept"),
        ("{app}:?db=99", {}, 400, "ERR DB index"),
        ("other:", {}, 403, "NOPERM"),
        ("?after=0", {}, 403, "NOPERM"),
        ("{app}:?after=-1", {}, 400, "ERR after"),
        ("{app}:?after=9223372036854775808", {}, 400, "ERR after"),
        ("{app}:", {"Last_Event_ID": "x"}, 400, "ERR after"),
        ("{app}:?afer=2", {}, 400, "ERR /changes takes"),
        ("{app}:?prev=0", {}, 400, "ERR /changes takes"),
        ("{app}:", {"Authorization": ""}, 401, "NOAUTH"),
        ("{app}:", {"Origin": "http://other.example"}, 403, "ERR a web page"),
    ):
        answer = refusal(server, path, **headers)
        equal((answer[0], answer[1][: len(text)]), (status, text), path)


@test
def an_error_is_the_last_event():
    server = RestServer()
    with server.client() as c:
        for end, expected in (
            (("FLUSHDB",), "GONE"),
            (("HISTORY", "DROP", "config:"), "ERR history is not kept"),
            (("CLIENT", "KILL", "USER", "web"), "TRYAGAIN"),
            (("ACL", "SETUSER", "web", "resetkeys"), "NOPERM"),
            (("ACL", "SETUSER", "web", "resetpass", ">another"), "WRONGPASS"),
            (("ACL", "SETUSER", "web", "off"), "WRONGPASS"),
        ):
            c("HISTORY", "KEEP", "config:", HOUR)
            c("ACL", "SETUSER", "web", "on", ">secret", "~*")
            with follow(server, "config:") as events:
                events.next()
                # What becomes of other users is nothing to this one.
                c("ACL", "SETUSER", "another", "on", f">{end}".replace(" ", ""))
                c("SET", "config:a", 1)
                equal(events.next()[1][0][2], "1")
                wait_for("it waits", lambda: blocked(c) == 1)
                c(*end)
                c("SET", "config:a", "not for him")
                error = events.error()
                assert error.startswith(expected), (end, error)
                events.connection.request("GET", "/livez")
                equal(events.connection.getresponse().status, 200)


@test
def a_silent_stream_has_comments_and_no_time_limit():
    server = keeping("{app}:", http_timeout=1)
    with server.client() as c, follow(server, "{app}:a") as narrow, follow(server, "{app}:?after=1") as silent:
        equal((narrow.next(), silent.next()), ([0, []], [1, []]))
        c("SET", "{app}:b", 1)
        equal((silent.fields(), narrow.next()), ({"": ""}, [1, []]))
        c("SET", "{app}:a", 1)
        equal((silent.next()[0], narrow.next()[0]), (2, 2))


@test
def streams_leave_room_for_commands_and_let_the_node_end():
    server = keeping("{app}:")
    with server.client() as c, contextlib.ExitStack() as stack:
        streams = []
        while True:
            connection = stack.enter_context(socket.create_connection(("127.0.0.1", server.http_port), timeout=30 * SLOWNESS))
            connection.sendall(f"GET /changes/{{app}}: HTTP/1.0\r\nAuthorization: Bearer {server.token}\r\n\r\n".encode())
            stream = stack.enter_context(connection.makefile("rb"))
            if b" 200 " not in stream.readline():
                break
            streams.append((connection, stream))
            assert len(streams) <= 256
        equal(refusal(server, "{app}:"), (503, "TRYAGAIN this port has too many streams of changes: ask another node"))
        equal(server.post(["SET", "{app}:a", 1]), (200, {"result": "OK"}))
        for _, stream in streams:
            assert any(line == b"id: 1\n" for line in stream)
        for part in streams.pop():
            part.close()
        wait_for("a place", lambda: refusal(server, "none:")[0] == 404)
        wait_for("all wait", lambda: blocked(c) == len(streams))
        equal(server.terminate(), 0, "exit code")
        for _, stream in streams:
            assert stream.read().endswith(b'event: error\ndata: {"error":"LOADING the node is ending"}\n\n')


@long
@test
def a_slow_reader_holds_one_page():
    server = keeping("{app}:")
    with server.client() as c, contextlib.ExitStack() as stack:
        for i in range(600):
            c("SET", "{app}:a", f"{i:100000}")
        # The stores take memory of their own when they write, and when they are first read.
        c("DEBUG", "RELOAD")
        with follow(server, "{app}:?after=0") as fast:
            equal([fast.next()[0] for _ in range(601)], list(range(601)))
        before_kb = server.memory_kb()
        slow = [stack.enter_context(follow(server, "{app}:?after=0")) for _ in range(8)]
        equal([slow[0].next()[0] for _ in range(601)], list(range(601)))
        grown_kb = server.memory_kb() - before_kb
        assert SANITIZER or grown_kb < 100_000, f"{grown_kb} KB for readers who lack 420 MB"
        equal(server.terminate(), 0, "exit code")


@test
def a_transaction_may_be_too_large():
    server = keeping("{app}:", http_max_body="1mb")
    with server.client() as c:
        c("MSET", *[word for i in range(20) for word in (f"{{app}}:{i}", "x" * 1_000_000)])
    assert "larger than http-max-body" in refusal(server, "{app}:?after=0")[1]
    with follow(server, "{app}:?after=0&novalues") as events:
        equal([len(events.next()[1]) for _ in range(2)], [0, 20])


@test
def large_pages_have_a_budget_of_their_own():
    server = keeping("{app}:", http_max_body="1mb")
    with server.client() as c:
        c("MSET", *[word for i in range(15) for word in (f"{{app}}:{i}", "x" * 1_000_000)])
    with follow(server, "{app}:?after=0") as first, follow(server, "{app}:?after=0"):
        with follow(server, "{app}:?after=0") as third:
            equal(third.next(), [0, []])
            assert third.error().startswith("TRYAGAIN too many large changes")
        equal(server.post(["GET", "{app}:0"])[0], 200)
        equal([len(first.next()[1]) for _ in range(2)], [0, 15])
        with follow(server, "{app}:?after=0") as third:
            equal([len(third.next()[1]) for _ in range(2)], [0, 15])


@long
@test
def a_stream_outlives_the_leader_and_ends_without_a_majority():
    nodes = cluster(3, own=lambda: {"http_port": ports.take()})
    leader = leader_of(nodes)
    follower, third = others(nodes, leader)
    with follower.client() as c:
        wait_for("all nodes know histories", lambda: c.ask("HISTORY", "KEEP", "config:", HOUR) == "OK")
        c("ACL", "SETUSER", "web", "on", ">secret", "~*", "+@all")
        headers = {"Authorization": f"Bearer {c('ACL', 'RESTTOKEN', 'web', 'secret').decode()}"}
        with Events(follower.options["http_port"], "/changes/config:", headers) as events:
            events.next()
            c("SET", "config:a", 1)
            leader.kill()
            wait_for("a new leader", lambda: c.ask("ONCE", "second", "SET", "config:a", 2) == "OK")
            equal([events.next()[1][0][2] for _ in range(2)], ["1", "2"])
            third.kill()
            assert events.error().startswith("TRYAGAIN")


@test
def the_commands_of_histories_work_on_the_other_routes():
    server = RestServer(partitions=4, cores=2)

    def result(*command):
        status, answer = server.post(command)
        equal(status, 200, str(answer))
        return answer["result"]

    for prefix in ("config:", "{app}:"):
        a, b = f"{prefix}a", f"{prefix}b"
        equal(result("HISTORY", "KEEP", prefix, HOUR), "OK")
        result("SET", a, "old")
        old = result("REVISION", prefix)
        status, answers = server.post([["IFREV", a, old], ["MSET", a, "new", b, 1], ["RANGE", prefix, "COUNT"], ["REVISION", prefix]], "/multi-exec")
        new = result("GETREV", a)[1]
        equal((status, [answer["result"] for answer in answers]), (200, ["OK", "OK", [new, 2], new]))
        equal(server.post([["IFREV", a, old], ["DEL", b]], "/multi-exec"), (400, {"error": f"CHANGED {a}"}))
        equal(result("GETREV", a, "REV", old), ["old", old, 1])
        equal(result("RANGE", prefix, "REV", old)[2], [[a, "old", old, old, 1]])
        changes = [new, [["set", b, "1", new, new, 1]]]
        equal(result("CHANGES", b, "AFTER", old), changes)
        equal(server.post("", f"/changes/{b}/AFTER/{old}"), (200, {"result": changes}))
        answers = server.post([["CHANGES", b, "AFTER", old], ["DEL", b], ["GETREV", b, "REV", new], ["RANGE", prefix, "COUNT"]], "/pipeline")[1]
        equal([answer["result"] for answer in answers], [changes, 1, ["1", new, 1], [result("REVISION", prefix), 1]])
        for command in (["CHANGES", prefix, "AFTER", old], ["HISTORY", "DROP", prefix]):
            status, answer = server.post([command], "/multi-exec")
            assert status == 400 and "not allowed inside a transaction" in answer["error"], answer
        assert "can't be used in MULTI" in server.post([["GETREV", a, "REV", old]], "/multi-exec")[1][0]["error"]
        waited, cursor = [], result("REVISION", prefix)
        waiter = threading.Thread(target=lambda: waited.append(result("CHANGES", prefix, "AFTER", cursor, "BLOCK", 0)))  # noqa: B023
        waiter.start()
        with server.client() as c:
            wait_for("it waits", lambda: blocked(c) == 1)
            c("DEL", a)
        waiter.join()
        equal(waited[0][1][0][:2], ["del", a])
        equal(result("HISTORY", "LIST")[0][:2], [prefix, HOUR])
        equal(result("HISTORY", "TRIM", prefix, new), "OK")
        assert server.post(["CHANGES", prefix, "AFTER", old])[1]["error"].startswith("GONE")
        equal(result("HISTORY", "DROP", prefix), 1)
    for body, path in ((["FEED", "START", "f", "config:", "AFTER", 0], "/"), ([["feed", "stop", "f"]], "/pipeline"), ("", "/feed/stop/f")):
        status, answer = server.post(body, path)
        assert status == 400 and "FEED needs a connection" in answer["error"] and "GET /changes/" in answer["error"], answer


if __name__ == "__main__":
    main()
