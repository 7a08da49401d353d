#!/usr/bin/env python3
"""Clients and tools at a Unix socket."""
# also under: asan tsan

import os
import socket
import subprocess

from backups import run
from harness import BINARY, Client, Server, clean_environment, equal, main, ports, temp_dir, test, wait_for
from nodes import node, voters
from redis_servers import Redis


class SocketServer(Server):
    """One without a port."""

    def __init__(self, **options):
        self.path = temp_dir() / "socket"
        super().__init__(start=False, unixsocket=self.path, **options)
        self.port = self.path
        self.start()

    def command(self, **changes) -> list[str]:
        words = super().command(**changes)
        return [*words[:2], "0", *words[3:]]


@test
def clients_are_local_and_the_file_comes_and_goes():
    server = SocketServer(unixsocketperm=770, cores=4, partitions=4)
    equal(server.path.stat().st_mode & 0o777, 0o770)
    clients = [server.client() for _ in range(8)]
    equal([c("INCR", "n") for c in clients], list(range(1, 9)))
    c, value = clients[-1], os.urandom(5_000_000)
    equal((c("SET", "large", value), c("GET", "large"), c.config("unixsocketperm")), ("OK", value, "770"))
    assert {f"addr={server.path}:0", "flags=U"} <= set(c("CLIENT", "INFO").decode().split())
    with socket.socket(socket.AF_UNIX) as named:
        named.bind(str(temp_dir() / "chosen by the client"))
        named.connect(str(server.path))
        named.sendall(b"CLIENT INFO\r\n")
        assert f" addr={server.path}:0 ".encode() in named.recv(4096)
    port = ports.take()
    c("CONFIG", "SET", "port", port)
    equal((Client(port)("PING"), server.client()("PING")), ("PONG", "PONG"))
    server.kill()
    equal(server.start().client()("GET", "n"), b"8")
    equal((server.terminate(), server.path.exists()), (0, False))


@test
def a_socket_that_cant_be_made_stops_the_start():
    owner, file = SocketServer(), temp_dir() / "file"
    file.write_text("stays")
    for path, cause in ((temp_dir() / "no/socket", "No such file"), (file, "is taken"), (owner.path, "is taken"), (temp_dir() / ("x" * 120), "too long")):
        for port in (0, ports.take()):
            code, said = run("--port", port, "--unixsocket", path, "--dir", temp_dir())
            assert code == 1 and cause in said, said
        # The server that is to be started anew may listen there.
        equal(run("--check-config", "--unixsocket", path)[0], 0 if path == owner.path else 1)
    equal((file.read_text(), owner.client()("PING")), ("stays", "PONG"))
    assert f"name=unix,bind={owner.path}".encode() in owner.client()("INFO", "server")
    assert "octal" in run("--unixsocketperm", 778)[1]


@test
def tools_use_sockets():
    server, path = SocketServer(), temp_dir() / "redis.sock"
    redis = Redis(unixsocket=path)
    redis.client(db=2)("SET", "copied", 1)
    redis.client()("SET", "imported", 1)
    copy = [BINARY, "--copy", f"unix://{path}?db=2", "--to", "./socket"]
    subprocess.run(copy, input=b"\n", cwd=server.path.parent, env=clean_environment(), check=True, capture_output=True, timeout=120)
    equal((server.client(db=2)("KEYS", "*"), server.client()("DBSIZE")), ([b"copied"], 0))
    equal(run("--check-source", path)[0], 0)
    said = run("--check-source", server.path)[1]
    assert "it is a Holdfast" in said and "Redis Cluster" not in said, said
    equal(run("--import", redis.snapshot(), "--to", server.path, "--replace")[0], 0)
    equal(run("--ping", "--ready", "--pid", server.pid), (0, "ready\n"))
    assert "2 keys" in run("--backup", server.path, temp_dir() / "backup")[1]


@test
def a_node_of_a_cluster_needs_no_port():
    first = node()
    second = SocketServer(cluster_port=ports.take(), cluster_secret="secret", join=f"127.0.0.1:{first.options['cluster_port']}")
    wait_for("it votes", lambda: voters(second, 2))
    equal((second.client()("INCR", "n"), first.client()("INCR", "n")), (1, 2))


@test
def a_start_that_fails_after_loading_ends_cleanly():
    server = node(cores=2, partitions=4)
    server.client()("SET", "key", "stays")
    equal(server.terminate(), 0)
    words = ("--port", 0, "--unixsocket", temp_dir() / "no/socket", "--dir", server.directory, "--cores", 2, "--http-port", ports.take())
    member = ("--cluster-port", server.options["cluster_port"], "--cluster-secret", "secret")
    # Before the cores have started, and after.
    for more, cause in (((), "cluster-port is needed"), (member, "No such file")):
        code, said = run(*words, *more)
        assert code == 1 and cause in said and "Sanitizer" not in said, said
    equal(server.start().client()("GET", "key"), b"stays")


if __name__ == "__main__":
    main()
