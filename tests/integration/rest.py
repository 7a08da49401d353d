#!/usr/bin/env python3
"""Redis commands over HTTP: what tests/clients/upstash.js doesn't see."""

# also under: asan tsan

import base64
import contextlib
import gzip
import http.client
import json
import socket
import threading
import time
import zlib
from pathlib import Path

from harness import SANITIZER, SLOWNESS, equal, main, test, wait_for
from rest_server import RestServer
from web import get


@test
def a_connection_is_kept_and_remembers_nothing():
    server = RestServer(cores=2, partitions=2)
    connection = http.client.HTTPConnection("localhost", server.http_port, timeout=30 * SLOWNESS)

    def post(*command, path="/"):
        connection.request("POST", path, json.dumps(command), server.headers())
        return json.loads(connection.getresponse().read())

    with contextlib.closing(connection):
        first = post("CLIENT", "ID")
        equal(post("SET", "a", 1), {"result": "OK"})
        mine = connection.sock.getsockname()[1]
        with server.client() as c:
            line = next(line for line in c("CLIENT", "LIST").decode().splitlines() if "user=web" in line)
        assert f"addr=127.0.0.1:{mine} laddr=127.0.0.1:{server.http_port} " in line, line
        equal(post(["SELECT", 5], ["SET", "a", 2], ["GET", "a"], path="/pipeline")[2], {"result": "2"})
        equal(post("GET", "a"), {"result": "1"})
        assert post("CLIENT", "ID") != first
        equal(post("CLIENT", "SETNAME", "x"), {"result": "OK"})
        equal(post("CLIENT", "GETNAME"), {"result": None})
        # Whose token is taken away while he is connected.
        with server.client() as c:
            c("ACL", "DELUSER", "web")
            equal(c("EXISTS", "a"), 1)
        equal(post("GET", "a")["error"].split()[0], "WRONGPASS")
    with server.client() as c:
        wait_for("his client to go", lambda: "user=web" not in c("CLIENT", "LIST").decode())


@test
def an_address_may_have_the_command():
    server = RestServer(partitions=2)
    connection = http.client.HTTPConnection("localhost", server.http_port, timeout=30 * SLOWNESS)

    def ask(path: str, body=None, method=None, **headers) -> tuple[int, dict]:
        connection.request(method or ("GET" if body is None else "POST"), path, body, headers or server.headers())
        answer = connection.getresponse()
        return answer.status, json.loads(answer.read())

    with contextlib.closing(connection):
        equal(ask("/set/foo/bar"), (200, {"result": "OK"}))
        equal(ask("/get/foo"), (200, {"result": "bar"}))
        equal(ask("/SET/foo?EX=100", "a/value & more"), (200, {"result": "OK"}))
        equal(ask("/get/foo", "")[1], {"result": "a/value & more"})
        equal(ask("/ttl/foo")[1], {"result": 100})
        equal(ask("/set/a%2Fb%20c/%25%3F/NX")[1], {"result": "OK"})
        equal(ask("/mget/a%2Fb%20c/foo")[1], {"result": ["%?", "a/value & more"]})
        equal(ask("/set/empty/")[1], {"result": "OK"})
        equal(ask("/get/empty")[1], {"result": ""})
        equal(ask("/get"), (400, {"error": "ERR wrong number of arguments for 'get' command"}))
        equal(ask("/multi")[0], 400)
        equal(ask("/nothing")[0], 404)
        equal(ask("/get/foo", Host="localhost")[0], 401)
        equal(ask("/set/put?EX=100", "value", method="PUT"), (200, {"result": "OK"}))
        equal(ask("/", '["GET", "put"]', method="PUT"), (200, {"result": "value"}))
        equal(ask("/set/put?NX", "", method="PUT")[0], 400)
        equal(ask("/set/put", "other", method="PUT", Host="localhost")[0], 401)
        equal(ask("/nothing", method="PUT")[0], 404)
        equal([ask("/del/foo", method=method)[0] for method in ("DELETE", "PATCH")], [405, 405])
        connection.request("HEAD", "/del/foo", headers=server.headers())
        answer = connection.getresponse()
        equal((answer.status, answer.read()), (404, b""))
        equal(ask("/exists/foo")[1], {"result": 1})
        # A node that starts says so, and not that there is no such page.
        with server.client() as c:
            for i in range(200):
                c("MSET", *[word for j in range(1000) for word in (f"{i}:{j}", "value")])
        equal(server.terminate(), 0)
        server.launch()
        statuses = set()

        def answers() -> bool:
            try:
                statuses.add(ask("/get/foo")[0])
            except (OSError, http.client.HTTPException):
                connection.close()
            return 200 in statuses

        wait_for("it has started", answers)
        equal(statuses, {200, 503})


@test
def a_token_ends_with_its_password():
    server = RestServer(cores=2, partitions=2)
    connection = http.client.HTTPConnection("localhost", server.http_port, timeout=30 * SLOWNESS)

    def status() -> int:
        connection.request("POST", "/", '["PING"]', server.headers())
        answer = connection.getresponse()
        answer.read()
        return answer.status

    with server.client() as c, contextlib.closing(connection):
        for ends, begins in ((["resetpass", ">two"], [">secret"]), (["off"], ["on"]), (["nopass"], [">secret"])):
            equal(status(), 200)
            c("ACL", "SETUSER", "web", *ends)
            equal(status(), 401, str(ends))
            c("ACL", "SETUSER", "web", *begins)


@test
def a_kept_connection_is_quick():
    server = RestServer()
    connection = http.client.HTTPConnection("localhost", server.http_port, timeout=30 * SLOWNESS)
    with contextlib.closing(connection):
        slow = 0
        for _ in range(200):
            began = time.monotonic()
            connection.request("POST", "/", '["PING"]', server.headers())
            connection.getresponse().read()
            slow += time.monotonic() - began > 0.035
        # Acknowledgements that are awaited take 40 ms each. A busy machine delays only some of the answers.
        assert slow < 80, f"{slow} of 200 answers were slow"


@test
def nobody_comes_without_a_password():
    server = RestServer()
    with server.client() as c:
        assert "has no password" in c.error("ACL", "RESTTOKEN", "default", "x")
        assert c.error("ACL", "RESTTOKEN", "web", "wrong").startswith("WRONGPASS")
        assert c.error("ACL", "RESTTOKEN", "nobody", "x").startswith("WRONGPASS")
        equal(len(c("ACL", "LOG")), 2)
        c("CONFIG", "SET", "slowlog-log-slower-than", 0)
        c("ACL", "RESTTOKEN", "web", "secret")
        assert b"secret" not in repr(c("SLOWLOG", "GET", 10)).encode()
    # Anybody can write this one.
    forged = "hf_" + base64.urlsafe_b64encode(b"default\0").decode().rstrip("=")
    for token, expected in {"": "NOAUTH", "Bearer x": "NOAUTH", f"Bearer {forged}": "ERR", f"Basic {server.token}": "NOAUTH"}.items():
        status, headers, text = get(server.http_port, "/", "POST", '["GET","a"]', {"Authorization": token} if token else {})
        equal((status, json.loads(text)["error"].split()[0]), (401, expected), token)
        equal(headers["Connection"], "close")


@test
def web_pages_of_others_cant_use_it():
    server = RestServer(http_hosts="Redis.example.com other.example.com")
    port = server.http_port
    for host, origin, expected in (
        (f"localhost:{port}", None, 200),
        ("redis.internal", None, 200),  # no browser
        (f"localhost:{port}", f"http://localhost:{port}", 200),
        (f"127.0.0.1:{port}", f"http://127.0.0.1:{port}", 200),
        (f"[::1]:{port}", f"http://[::1]:{port}", 200),
        ("redis.example.com", "https://redis.example.com", 200),
        (f"localhost:{port}", "https://evil.example.com", 403),
        (f"localhost:{port}", "null", 403),
        ("[", "null", 403),  # neither has a host
        ("evil.example.com", "http://evil.example.com", 403),  # a name that was given this address
    ):
        headers = server.headers(Host=host) | ({"Origin": origin} if origin else {})
        status, _, text = get(port, "/", "POST", '["GET","a"]', headers)
        equal(status, expected, f"{host} {origin} {text}")
    equal(get(port, "/", "OPTIONS", headers={"Origin": "http://evil.example.com"})[0], 405)
    equal(get(port, "/get/a?_token=" + server.token)[0], 401)


@test
def commands_that_need_a_connection_are_refused():
    server = RestServer()
    for command in (["MULTI"], ["watch", "a"], ["SUBSCRIBE", "a"], ["MONITOR"], ["HELLO", 3], ["AUTH", "x"], ["CLIENT", "REPLY", "OFF"], ["PSYNC", "?", -1]):
        status, answer = server.post(command)
        equal(status, 400)
        assert "needs a connection" in answer["error"], answer
        equal(server.post([["SET", "a", 1], command], "/pipeline")[0], 400)
    with server.client() as c:
        equal(c("EXISTS", "a"), 0, "nothing of it was done")
    equal(server.post(["POST", "x"])[1]["error"].split(",")[0], "ERR unknown command 'POST'")


@test
def size_and_time_are_limited():
    server = RestServer(http_max_body="1mb", http_timeout=2, maxclients=50)
    value = "x" * 1_000_000
    equal(server.post(["SET", "a", value]), (200, {"result": "OK"}))
    equal(server.post(["SET", "a", value + value])[0], 413)
    pieces = (piece for piece in [b'["SET","a","', *[b"x" * 100_000] * 20, b'"]'])
    with contextlib.suppress(ConnectionError):  # it may be closed before all is sent
        equal(get(server.http_port, "/", "POST", pieces, server.headers())[0], 413)
    equal(server.post(["STRLEN", "a"]), (200, {"result": 1_000_000}))
    status, answer = server.post(["BLPOP", "nothing", 0])
    equal((status, answer["error"].split()[0]), (504, "INDOUBT"))
    with server.client() as c:
        wait_for("the waiting client to go", lambda: c.info("clients")["blocked_clients"] == "0")
    equal(server.post(["BLPOP", "nothing", 0.1]), (200, {"result": None}))
    with socket.create_connection(("127.0.0.1", server.http_port), timeout=30) as slow:
        head = f"POST / HTTP/1.1\r\nAuthorization: Bearer {server.token}\r\nContent-Length: 100\r\n\r\n[".encode()
        slow.sendall(head)
        equal(slow.recv(1000).split()[1], b"408")
    with contextlib.ExitStack() as stack:
        for _ in range(50):
            equal(stack.enter_context(server.client())("PING"), "PONG")
        equal(server.post(["GET", "b"]), (503, {"error": "ERR max number of clients reached"}))


@test
def large_answers_come_whole_or_not_at_all():
    server = RestServer()
    with server.client() as c:
        c("SET", "a", "x" * 1_000_000)
    # More than all buffers on the way.
    status, answers = server.post([["GET", "a"]] * 60, "/pipeline")
    equal((status, {len(answer["result"]) for answer in answers}, len(answers)), (200, {1_000_000}, 60))
    server = RestServer(http_max_body="10mb")
    with server.client() as c:
        c("SET", "a", "x" * 1_000_000)
        before = int(c.info("memory")["used_memory_rss"])
        status, answer = server.post([["GET", "a"]] * 3000, "/pipeline")
        equal((status, answer["error"].split(":")[0][:30]), (500, "ERR the answer is larger than "))
        after = int(c.info("memory")["used_memory_rss"])
        assert after - before < 150_000_000, f"{after - before} bytes for a refused answer"
    equal(server.post(["STRLEN", "a"]), (200, {"result": 1_000_000}))


@test
def what_a_program_waits_for_stays_when_it_leaves():
    server = RestServer()
    with server.client() as c:
        with socket.create_connection(("127.0.0.1", server.http_port)) as connection:
            body = '["BLPOP","jobs",0]'
            connection.sendall(f"POST / HTTP/1.1\r\nAuthorization: Bearer {server.token}\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
            wait_for("it to wait", lambda: c.info("clients")["blocked_clients"] == "1")
        wait_for("it to be forgotten", lambda: c.info("clients")["blocked_clients"] == "0")
        c("RPUSH", "jobs", "one")
        equal(c("LLEN", "jobs"), 1)


@test
def a_program_that_says_no_more_gets_its_answer():
    server = RestServer()
    with socket.create_connection(("127.0.0.1", server.http_port), timeout=30) as connection:
        connection.sendall(f'POST / HTTP/1.1\r\nAuthorization: Bearer {server.token}\r\nContent-Length: 10\r\nExpect: 100-continue\r\n\r\n'.encode())
        equal(connection.recv(1000), b"HTTP/1.1 100 Continue\r\n\r\n")
        connection.sendall(b'["INCR",1]')
        connection.shutdown(socket.SHUT_WR)
        assert b'{"result":1}' in connection.recv(65536)


@test
def answers_belong_to_their_requests():
    server = RestServer(http_timeout=1)
    connection = http.client.HTTPConnection("localhost", server.http_port, timeout=30 * SLOWNESS)

    def post(path: str, body: str):
        connection.request("POST", path, body, server.headers())
        answer = connection.getresponse()
        return answer.status, json.loads(answer.read())

    with server.client() as c, contextlib.closing(connection):
        equal(post("/", '["SET","a",1]'), (200, {"result": "OK"}))
        c("CLIENT", "PAUSE", 1500, "ALL")
        equal(post("/subscribe/news", "[]")[0], 503)
        wait_for("the pause to end", lambda: post("/", '["GET","a"]') == (200, {"result": "1"}))


@test
def a_stop_waits_for_nobody():
    server = RestServer(shutdown_timeout=60 * SLOWNESS, http_timeout=60 * SLOWNESS)
    with contextlib.ExitStack() as stack:
        asking, waiting, listening = (stack.enter_context(socket.create_connection(("127.0.0.1", server.http_port))) for _ in range(3))
        asking.sendall(b"GET /li")
        head = f"Authorization: Bearer {server.token}\r\n"
        waiting.sendall(f'POST / HTTP/1.1\r\n{head}Content-Length: 15\r\n\r\n["BLPOP","a",0]'.encode())
        began = time.monotonic()
        listening.sendall(f"POST /subscribe/a HTTP/1.1\r\n{head}\r\n".encode())
        with server.client() as c:
            wait_for("both to be at work", lambda: c("PUBSUB", "NUMSUB", "a")[1] == 1 and c.info("clients")["blocked_clients"] == "1")
        equal(server.terminate(), 0, "exit code")
        # The shortest of their waits is the subscriber's: 15 s until its next empty line, which no option changes.
        assert time.monotonic() - began < (48 if SANITIZER else 13)


@test
def programs_at_work_leave_room_for_others():
    server = RestServer(http_timeout=300)
    head = f"Authorization: Bearer {server.token}\r\n"
    with contextlib.ExitStack() as stack:
        # As many as there may be, and some more.
        streams = [stack.enter_context(socket.create_connection(("127.0.0.1", server.http_port))) for _ in range(600)]
        for stream in streams:
            with contextlib.suppress(ConnectionError):
                stream.sendall(f"POST /subscribe/a HTTP/1.1\r\n{head}\r\n".encode())
        with server.client() as c:
            wait_for("subscribers", lambda: c("PUBSUB", "NUMSUB", "a")[1] >= 10)
            c("ACL", "SETUSER", "another", "on", ">secret", "~*", "+@all")
            token = c("ACL", "RESTTOKEN", "another", "secret").decode()
        for _ in range(30):
            # Neither do those that have said nothing yet keep it out.
            stack.enter_context(socket.create_connection(("127.0.0.1", server.http_port))).sendall(b"P")
        for _ in range(20):
            equal(get(server.http_port, "/livez")[0], 200)
        equal(get(server.http_port, "/", "POST", '["PING"]', {"Authorization": f"Bearer {token}"})[0], 200, "another user")


@test
def compressed_and_odd_bodies():
    server = RestServer(http_max_body="1mb")
    bomb = gzip.compress(b'["SET","a","' + b"x" * 30_000_000 + b'"]')
    equal(server.post(bomb, Content_Encoding="gzip")[0], 413)
    equal(server.post(gzip.compress(b'["SET","a",1]'), Content_Encoding="gzip"), (200, {"result": "OK"}))
    equal(server.post('["GET","a"]', Content_Type="multipart/form-data; boundary=x"), (200, {"result": "1"}))
    status, _, text = get(server.http_port, "/", "POST", None, server.headers())
    equal((status, json.loads(text)["error"]), (400, "ERR the body is empty"))


@test
def a_small_body_may_not_hold_millions_of_commands():
    server = RestServer()
    before = server.memory_kb()
    bomb = gzip.compress(b"[" + b"[1]," * 3_000_000 + b"[1]]")
    status, answer = server.post(bomb, "/pipeline", Content_Encoding="gzip")
    equal(status, 413)
    assert "more than 1048576 arguments" in answer["error"], answer
    peak = int(Path(f"/proc/{server.pid}/status").read_text().split("VmHWM:")[1].split()[0])
    assert SANITIZER or peak - before < 250_000, f"{peak - before} KB"


@test
def long_errors_and_deep_answers_are_answers():
    server = RestServer()
    text = "ERR " + "x" * 100_000
    equal(server.post(["EVAL", "return redis.error_reply(ARGV[1])", 0, text]), (400, {"error": text}))
    status, answer = server.post(["EVAL", "local t = {} for i = 1, 500 do t = {t} end return t", 0])
    equal((status, json.dumps(answer).count("[")), (200, 501))


@test
def subscribers_and_shutdown():
    server = RestServer(rules="~* &news* +@all")
    connection = http.client.HTTPConnection("localhost", server.http_port, timeout=30 * SLOWNESS)
    connection.request("POST", "/subscribe/news%2Fall", "[]", server.headers(Accept="text/event-stream"))
    answer = connection.getresponse()
    equal((answer.status, answer.headers["Content-Type"]), (200, "text/event-stream"))
    equal(answer.readline(), b"data: subscribe,news/all,1\n")
    answer.readline()
    equal(server.post(["PUBLISH", "news/all", "one\ntwo"]), (200, {"result": 1}))
    equal([answer.readline() for _ in range(3)], [b"data: message,news/all,one\n", b"data:two\n", b"\n"])
    equal(get(server.http_port, "/subscribe/other", "POST", "[]", server.headers())[0], 400)
    ended = threading.Event()
    threading.Thread(target=lambda: (answer.read(), ended.set()), daemon=True).start()
    equal(server.terminate(), 0, "exit code")
    wait_for("the stream's end", ended.is_set)


@test
def a_transaction_of_a_user_who_may_not_begin_one_does_nothing():
    server = RestServer("~* +@read +@write")
    status, answer = server.post([["INCR", "a"], ["RPUSH", "l", "x"]], "/multi-exec")
    assert status >= 400 and "NOPERM" in answer["error"], answer
    equal(server.post(["EXISTS", "a", "l"]), (200, {"result": 0}))


@test
def a_subscriber_who_leaves_is_noticed():
    server = RestServer()
    with server.client() as c:
        with socket.create_connection(("127.0.0.1", server.http_port)) as connection:
            connection.sendall(f"POST /psubscribe/* HTTP/1.1\r\nAuthorization: Bearer {server.token}\r\n\r\n".encode())
            wait_for("his subscription", lambda: c("PUBSUB", "NUMPAT") == 1)
        wait_for("its end", lambda: c("PUBSUB", "NUMPAT") == 0)


@test
def field_sets_end_with_their_request():
    server = RestServer()
    connection = http.client.HTTPConnection("127.0.0.1", server.http_port)
    for command, status in ((["HIMPORT", "PREPARE", "names", "a"], 200), (["HIMPORT", "SET", "h", "names", 1], 400)):
        connection.request("POST", "/", json.dumps(command), server.headers())
        answer = connection.getresponse()
        equal(answer.status, status, answer.read().decode())
    connection.close()


@test
def a_body_whose_chunks_are_broken_is_not_stored():
    server = RestServer()
    head = f"POST /set/k HTTP/1.1\r\nAuthorization: Bearer {server.token}\r\nTransfer-Encoding: chunked\r\n\r\n"
    for behind, status, value in (("\r", b"400", None), ("def\r\n0\r\n\r\n", b"400", None), ("\r\n0\r\n\r\n", b"200", "abc")):
        with socket.create_connection(("127.0.0.1", server.http_port)) as connection:
            connection.sendall(f"{head}3\r\nabc{behind}".encode())
            if behind == "\r":
                connection.shutdown(socket.SHUT_WR)
            equal(connection.recv(1000).split()[1], status)
        equal(server.post(["GET", "k"]), (200, {"result": value}))


@test
def a_message_right_behind_the_subscription_comes_at_once():
    server = RestServer(cores=1)
    connection = http.client.HTTPConnection("127.0.0.1", server.http_port, timeout=5 * SLOWNESS)
    with server.client() as c, server.client() as publisher:
        c("CLIENT", "PAUSE", 60_000)
        connection.request("POST", "/subscribe/news", headers=server.headers())
        wait_for("the subscriber waits", lambda: c("CLIENT", "LIST").count(b"flags=b") == 1)
        publisher.send("PUBLISH", "news", "one")
        wait_for("the publisher waits", lambda: c("CLIENT", "LIST").count(b"flags=b") == 2)
        c("CLIENT", "UNPAUSE")
        equal(publisher.read(), 1)
        answer = connection.getresponse()
        equal([answer.readline() for _ in range(3)][2], b"data: message,news,one\n")


@test
def a_compressed_body_is_stored_whole_or_not_at_all():
    server = RestServer()
    for encoding, body in (("gzip", gzip.compress(b"hello")), ("deflate", zlib.compress(b"hello")), ("br", b"\x0b\x02\x80hello\x03")):
        for damaged in (*(body[:size] for size in range(1, len(body))), body + b"more"):
            equal(server.post(damaged, "/set/k", Content_Encoding=encoding)[0], 400, f"{encoding}: {damaged}")
        equal(server.post(b"", "/get/k", Content_Encoding=encoding), (200, {"result": None}))
        equal(server.post(body, "/echo", Content_Encoding=encoding.upper()), (200, {"result": "hello"}))


@test
def a_body_in_an_unknown_encoding_is_taken_as_it_comes():
    server = RestServer()
    for encoding in ("zstd", "identity", "UTF-8"):
        equal(server.post("hello", "/echo", Content_Encoding=encoding), (200, {"result": "hello"}))


@test
def line_ends_within_a_chunk_do_not_end_the_body():
    server = RestServer()
    head = f"POST /set/k HTTP/1.1\r\nAuthorization: Bearer {server.token}\r\nTransfer-Encoding: chunked\r\n\r\n"
    for size, status, value in ((4, b"400", None), (3, b"200", "ab\ndef")):
        with socket.create_connection(("127.0.0.1", server.http_port)) as connection:
            connection.sendall(f"{head}{size}\r\nab\n\r\n3\r\ndef\r\n0\r\n\r\n".encode())
            equal(connection.recv(1000).split()[1], status)
        equal(server.post(["GET", "k"]), (200, {"result": value}))


@test
def requests_that_come_together_are_told_apart():
    server = RestServer()
    head = f"POST /rpush/l HTTP/1.1\r\nAuthorization: Bearer {server.token}\r\n"
    rests = (
        "Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nContent-Length: 1\r\n\r\na",  # as Java sends it
        "Content-Length: 1\r\n\r\nb\r\n",
        "Transfer-Encoding: chunked\r\n\r\n1;x=y\r\nc\r\n0\r\nTrailer: z\r\n\r\n",
        "Transfer-Encoding: chunked\r\n\r\n1\rxd\r\n0\r\n\r\n",
        "Content-Length: 1\r\n\r\ne",
    )
    with socket.create_connection(("127.0.0.1", server.http_port), timeout=30 * SLOWNESS) as connection:
        connection.sendall("".join(head + rest for rest in rests).encode())
        answers = connection.makefile("rb").read().split(b"HTTP/1.1 ")[1:]
    equal([answer[:3] for answer in answers], [b"200", b"200", b"200", b"400"])
    equal(server.post(["LRANGE", "l", 0, -1]), (200, {"result": ["a", "b", "c"]}))


@test
def what_stands_around_chunks_has_to_be_sound():
    server = RestServer()
    token = f"Authorization: Bearer {server.token}\r\n".encode()
    inner = b"GET /set/inner/1 HTTP/1.1\r\n" + token + b"\r\n"
    for body in (
        b"5;e=1\nhello\r\n00005\r\n0\r\n\r\n",
        b"1 0\r\na\r\n0\r\n\r\n",
        b"3\r\nabc\r\n\xb5\r\n\r\n",
        b"\xdd1\r\na\r\n0\r\n\r\n",
        b"1\r\na\r\n0\r\nX:\rY\r\n",
        b"1\r\na\r\n0\r\nX: y\n\r\n",
        b"1\r\na\r\n0\r\n\rx",
    ):
        with socket.create_connection(("127.0.0.1", server.http_port), timeout=30 * SLOWNESS) as connection:
            connection.sendall(b"POST /set/k HTTP/1.1\r\nTransfer-Encoding: chunked\r\n" + token + b"\r\n" + body + inner)
            connection.shutdown(socket.SHUT_WR)
            equal(connection.makefile("rb").read().split()[1], b"400", repr(body))
        equal(server.post(["DBSIZE"]), (200, {"result": 0}), repr(body))


@test
def an_option_does_not_take_the_place_of_an_empty_body():
    server = RestServer()
    equal(server.post(b"", "/set/k/?NX"), (200, {"result": "OK"}))
    equal(server.post(b"", "/set/k/v?NX"), (200, {"result": None}))
    for options in ("NX", "nx&EX=10", "XX", "GET", "KEEPTTL", "EX=10"):
        equal(server.post(b"", f"/set/k?{options}")[0], 400, options)
    equal(server.post(["GET", "k"]), (200, {"result": ""}))


if __name__ == "__main__":
    main()
