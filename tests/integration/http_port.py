#!/usr/bin/env python3
"""The HTTP port: health checks, and what it does with bad requests."""

# size: quick
# also under: asan tsan

import contextlib
import gzip
import json
import socket

from encrypted import certificates, context, flags
from harness import SLOWNESS, Server, equal, main, ports, refused_start, temp_dir, test, wait_for
from nodes import cluster
from small_disk import MIB, SmallDisk
from web import WebServer, get


def send(port: int, request: bytes) -> bytes:
    """Everything that comes back until the server closes."""
    with socket.create_connection(("127.0.0.1", port), timeout=30 * SLOWNESS) as connection:
        connection.sendall(request)
        answer = b""
        with contextlib.suppress(ConnectionResetError):
            while piece := connection.recv(65536):
                answer += piece
        return answer


def failing(port: int) -> list[str]:
    """The names of the checks that /readyz fails for."""
    status, _, text = get(port, "/readyz?verbose")
    names = [line[3:].split()[0] for line in text.splitlines() if line.startswith("[-]")]
    equal(status, 503 if names else 200, text)
    return names


@test
def a_server_lives_and_is_ready():
    server = WebServer(partitions=2, cores=2)
    for page in ("livez", "readyz"):
        status, headers, text = get(server.http_port, f"/{page}")
        equal((status, text), (200, "ok\n"))
        equal(headers["Cache-Control"], "no-store")
        assert get(server.http_port, f"/{page}?verbose")[2].endswith(f"{page} check passed\n")
    equal(get(server.http_port, "/readyz?verbose")[2].split()[::2], ["[+]cores", "[+]leaders", "[+]disk", "[+]memory", "readyz", "passed"])
    equal(get(server.http_port, "/livez", "HEAD")[2], "")


@test
def it_is_off_without_an_option():
    with Server().client() as c:
        equal(c.config("http-port"), "0")


@test
def full_memory_isnt_ready():
    server = WebServer()
    with server.client() as c:
        for i in range(500):
            c("SET", i, "x" * 100_000)
        c("CONFIG", "SET", "maxmemory", "30mb")
        equal(failing(server.http_port), ["memory"])
        c("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
        wait_for("eviction to make room", lambda: failing(server.http_port) == [])
        c("CONFIG", "SET", "maxmemory-policy", "noeviction", "maxmemory", "1gb")
        equal(failing(server.http_port), [])


@test
def a_full_disk_isnt_ready():
    web = ports.take()
    disk = SmallDisk(200 * MIB, http_port=web, disk_reserve_bytes=16 * MIB)
    equal(failing(web), [])
    disk.fill()
    wait_for("the disk to be too full", lambda: failing(web) == ["disk"])
    disk.others(0)
    wait_for("room on the disk", lambda: failing(web) == [])


@test
def a_node_that_lacks_the_others_lives():
    first, *rest = cluster(3, own=lambda: {"http_port": ports.take()})
    web = first.options["http_port"]
    equal(failing(web), [])
    for other in rest:
        other.kill()
    wait_for("the lack of a leader", lambda: failing(web) == ["leaders"])
    equal(get(web, "/livez")[0], 200)
    for other in rest:
        other.start()
    wait_for("a leader", lambda: failing(web) == [])


@test
def bad_requests_are_refused():
    server = WebServer()
    port = server.http_port
    status, _, text = get(port, "/nothing")
    equal(status, 404)
    equal(json.loads(text), {"error": "ERR there is no such page"})
    status, headers, text = get(port, "/livez", "POST", "x" * 100_000)
    equal((status, headers["Allow"], headers["Connection"]), (405, "GET, HEAD", "close"))
    for request, expected in {
        b"PING\r\n\r\n": b"400",
        b"GET /livez HTTP/9.9\r\n\r\n": b"400",
        b"GET /livez HTTP/1.1\n\n": b"400",
        b"GET /" + b"x" * 9000 + b" HTTP/1.1\r\n\r\n": b"414",
        b"GET /livez HTTP/1.1\r\n" + b"A: b\r\n" * 20_000 + b"\r\n": b"413",
        b"GET /livez HTTP/1.1\r\n" + (b"A: " + b"b" * 7000 + b"\r\n") * 20 + b"\r\n": b"413",
        b"GET /livez HTTP/1.1\r\nA: " + b"b" * 10_000 + b"\r\n\r\n": b"400",
        # The body isn't taken for a request of its own.
        b"GET /livez HTTP/1.1\r\nContent-Length: 31\r\n\r\nGET /nothing HTTP/1.1\r\nHost: x\r\n\r\n": b"200",
        b"POST / HTTP/1.1\r\nContent-Length: 2\r\nContent-Length: 3\r\n\r\n[]": b"400",
        b"POST / HTTP/1.1\r\nContent-Length: -1\r\n\r\n[]": b"400",
        b"POST / HTTP/1.1\r\nContent-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n": b"400",
    }.items():
        answer = send(port, request)
        equal(answer.split()[1], expected, repr(request[:40]))
        equal(answer.count(b"HTTP/1.1 "), 1)
    equal(get(port, "/livez")[0], 200)


@test
def old_clients_may_keep_connections():
    server = WebServer()
    with socket.create_connection(("127.0.0.1", server.http_port), timeout=30) as connection:
        for _ in range(2):
            connection.sendall(b"GET /livez HTTP/1.0\r\nConnection: Keep-Alive\r\n\r\n")
            assert b"Connection: keep-alive\r\n" in connection.recv(65536)
    assert b" 200 " in send(server.http_port, b"GET /livez HTTP/1.0\r\n\r\n")


@test
def large_pages_are_compressed_for_those_who_ask():
    port = WebServer().http_port
    head, _, body = send(port, b"GET / HTTP/1.0\r\nAccept-Encoding: br, gzip\r\n\r\n").partition(b"\r\n\r\n")
    assert b"Content-Encoding: gzip\r\n" in head and b"Content-Length: %d\r\n" % len(body) in head, head
    equal(gzip.decompress(body).decode(), get(port, "/")[2])
    assert send(port, b"GET /livez HTTP/1.0\r\nAccept-Encoding: gzip\r\n\r\n").endswith(b"\r\n\r\nok\n")


@test
def slow_requests_end():
    server = WebServer(http_timeout=1)
    for begun in (b"GET /li", b"GET /livez HTTP/1.1\r\nHost: x\r\n"):
        with socket.create_connection(("127.0.0.1", server.http_port), timeout=30) as connection:
            connection.sendall(begun)
            answer = connection.recv(65536)
        equal(answer.split()[1], b"408")
        assert b"didn't arrive in time" in answer, answer


@test
def idle_connections_make_room():
    server = WebServer()
    idle = [socket.create_connection(("127.0.0.1", server.http_port)) for _ in range(600)]
    equal(get(server.http_port, "/livez")[0], 200)
    # The first ones had to go.
    idle[0].settimeout(30)
    equal(idle[0].recv(1), b"")
    idle[-1].sendall(b"GET /livez HTTP/1.1\r\nConnection: close\r\n\r\n")
    assert b"200 OK" in idle[-1].recv(65536)
    for connection in idle:
        connection.close()


@test
def it_is_encrypted_like_clients():
    folder = certificates()
    server = WebServer(http_tls="yes", **flags(folder))
    status, _, text = get(server.http_port, "/readyz", tls=context(folder))
    equal((status, text), (200, "ok\n"))
    equal(send(server.http_port, b"GET /livez HTTP/1.1\r\n\r\n").count(b"200"), 0)


@test
def a_port_that_is_taken_is_said_at_once():
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        port = str(taken.getsockname()[1])
        assert port in refused_start(["--port", str(ports.take()), "--dir", str(temp_dir()), "--http-port", port])
    text = refused_start(["--http-bind", "10.0.0.1:80"])
    assert "leave out ':80'" in text, text


@test
def a_body_of_unclear_length_is_no_request():
    port, body = WebServer().http_port, b"GET /nothing HTTP/1.1\r\nConnection: close\r\n\r\n"
    twice = (b"Content-Length: 0\r\nContent-Length: %d", b"Transfer-Encoding:\r\nContent-Length: %d")
    lines = (b"Content-Length : %d", b"Content-Length:\r\n %d", b"Content-Length: %d\nA: b", b"A: b\rContent-Length: %d")
    for fields in (*twice, *lines, b"Content-Length: %%30\r\nA: %d"):
        equal(send(port, b"GET /livez HTTP/1.1\r\n" + fields % len(body) + b"\r\n\r\n" + body).count(b"HTTP/1.1 "), 1)


if __name__ == "__main__":
    main()
