"""A client of etcd's API by JSON, servers that speak it, and a real etcd to compare with."""

import base64
import contextlib
import http.client
import json
import socket
import subprocess

from harness import SLOWNESS, Server, equal, ports, temp_dir, wait_for
from nodes import cluster

UNAVAILABLE = 14  # a write is in doubt
BYTES = {"key", "range_end", "value", "keys"}
NUMBERS = {"revision", "create_revision", "mod_revision", "version", "lease", "count", "deleted", "watch_id", "compact_revision", "rev", "ID", "TTL", "grantedTTL"}


def on_wire(value, name=""):
    if isinstance(value, dict):
        return {inner: on_wire(part, inner) for inner, part in value.items()}
    if isinstance(value, list):
        return [on_wire(part, name) for part in value]
    if isinstance(value, bytes) or (name in BYTES and isinstance(value, str)):
        return base64.b64encode(value if isinstance(value, bytes) else value.encode("latin-1")).decode()
    return value


def plain(value, name=""):
    """With texts for bytes, and numbers for those in quotes."""
    if isinstance(value, dict):
        return {inner: plain(part, inner) for inner, part in value.items()}
    if isinstance(value, list):
        return [plain(part, name) for part in value]
    if name in BYTES:
        return base64.b64decode(value).decode("latin-1")
    return int(value) if name in NUMBERS and "." not in value else value


def prefix(key: str) -> dict:
    return {"key": key or "\0", "range_end": key[:-1] + chr(ord(key[-1]) + 1) if key else "\0"}


def revision(answer: dict) -> int:
    return answer["header"].get("revision", 0)


class Refused(Exception):
    def __init__(self, status: int, code: int, text: str):
        super().__init__(text)
        self.status, self.code, self.text = status, code, text


def until_done(work):
    """Tries again while the node is unavailable."""

    def tries():
        try:
            return [work()]
        except Refused as refused:
            equal(refused.code, UNAVAILABLE, refused.text)

    return wait_for("an answer", tries)[0]


class Etcd:
    """One connection. `etcd("kv/put", key="a")` gives the answer, or raises Refused."""

    def __init__(self, port: int, tls=None, timeout=30 * SLOWNESS, **headers):
        self.port, self.headers, self.timeout = port, headers, timeout
        kind = http.client.HTTPConnection if tls is None else http.client.HTTPSConnection
        self.connection = kind("localhost", port, timeout=timeout, **({} if tls is None else {"context": tls}))

    def __call__(self, path: str, **request) -> dict:
        try:
            self.connection.request("POST", f"/v3/{path}", json.dumps(on_wire(request)), self.headers)
            answer = self.connection.getresponse()
            body = json.loads(answer.read())
        except (OSError, http.client.HTTPException):
            self.connection.close()
            raise
        if answer.status != 200:
            raise Refused(answer.status, body["code"], body["message"])
        return plain(body.get("result", body))

    def error(self, path: str, **request) -> str:
        try:
            answer = self(path, **request)
        except Refused as refused:
            return refused.text.removeprefix("etcdserver: ")
        raise AssertionError(f"{path} {request} is answered: {answer}")

    def put(self, key: str, value: str = "", **more) -> int:
        return revision(self("kv/put", key=key, value=value, **more))

    def get(self, key: str, **more) -> dict | None:
        return self("kv/range", key=key, **more).get("kvs", [None])[0]

    def keys(self, start: str = "", **more) -> list[str]:
        return [one["key"] for one in self("kv/range", **prefix(start), **more).get("kvs", [])]

    def logged_in(self, name: str, password: str) -> "Etcd":
        return Etcd(self.port, Authorization=self("auth/authenticate", name=name, password=password)["token"])

    def stream(self, path: str, **first) -> "Stream":
        return Stream(self, path, first)

    def watch(self, **create) -> "Stream":
        stream = self.stream("watch", create_request=create)
        stream.created = stream.read()
        assert stream.created["created"], stream.created
        return stream


class Stream(contextlib.AbstractContextManager):
    """A call on a connection of its own, whose request goes on while it answers."""

    def __init__(self, etcd: Etcd, path: str, first: dict):
        self.socket = socket.create_connection(("127.0.0.1", etcd.port), timeout=etcd.timeout)
        headers = "".join(f"{name}: {value}\r\n" for name, value in etcd.headers.items())
        self.socket.sendall(f"POST /v3/{path} HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n{headers}\r\n".encode())
        self.answer = None
        if first:
            self.send(**first)

    def __exit__(self, *_):
        if self.answer is not None:
            self.answer.close()
        self.socket.close()

    def send(self, **request) -> None:
        text = json.dumps(on_wire(request)).encode()
        self.socket.sendall(b"%x\r\n%s\r\n" % (len(text), text))

    def end(self) -> "Stream":
        self.socket.sendall(b"0\r\n\r\n")
        return self

    def read(self) -> dict:
        if self.answer is None:
            self.answer = http.client.HTTPResponse(self.socket)
            self.answer.begin()
        line = self.answer.readline()
        if not line:
            raise ConnectionError("the call is over")
        body = json.loads(line)
        if isinstance(body.get("error"), dict):
            raise Refused(body["error"]["http_code"], body["error"]["grpc_code"], body["error"]["message"])
        if "error" in body:
            raise Refused(self.answer.status, body["code"], body["message"])
        return plain(body.get("result", body))

    def events(self, count: int) -> list[dict]:
        found = []
        while len(found) < count:
            found += self.read().get("events", [])
        return found

    def error(self) -> str:
        try:
            answer = self.read()
        except Refused as refused:
            return refused.text.removeprefix("etcdserver: ")
        raise AssertionError(f"it is answered: {answer}")


def etcd_server(**options) -> Server:
    return Server(etcd_port=ports.take(), **options)


def etcd_cluster(size=3, **options) -> list[Server]:
    return cluster(size, own=lambda: {"etcd_port": ports.take()}, **options)


def etcd_of(server: Server, **more) -> Etcd:
    return Etcd(server.options["etcd_port"], **more)


@contextlib.contextmanager
def real_etcd(*flags: str, tls=None):
    """Gives its port. `tls`: a client's context, if the flags give it a certificate."""
    port, peer = ports.take(), f"http://127.0.0.1:{ports.take()}"
    own = f"{'http' if tls is None else 'https'}://127.0.0.1:{port}"
    command = ["etcd", "--data-dir", temp_dir() / "etcd", "--listen-client-urls", own, "--advertise-client-urls", own, *flags]
    command += ["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", f"default={peer}"]
    with subprocess.Popen([*command, "--heartbeat-interval", "10", "--election-timeout", "100", "--bcrypt-cost", "4"], stderr=subprocess.DEVNULL) as process:
        try:

            def answers():
                with contextlib.suppress(OSError, Refused):
                    return Etcd(port, tls)("kv/range", key="a")

            wait_for("etcd answers", answers)
            yield port
        finally:
            process.kill()
