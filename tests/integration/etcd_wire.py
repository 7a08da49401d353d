#!/usr/bin/env python3
"""The etcd port as other programs speak to it: cancelled calls, their JSON, and probes."""

# also under: tsan asan

import base64
import contextlib
import json
import socket
import subprocess

from etcd_frames import PREFACE, cancel, field, frame, grpc_call
from etcd_json import etcd_cluster, etcd_of, etcd_server
from harness import SANITIZER, SLOWNESS, equal, main, skip, temp_dir, test, wait_for
from nodes import leader_of, others, paused
from web import get

DATA, HEADERS, GOAWAY, WINDOW_UPDATE = 0, 1, 7, 8
END_STREAM = 1


class Http2(contextlib.AbstractContextManager):
    def __init__(self, port: int):
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=30 * SLOWNESS)
        self.socket.sendall(PREFACE + frame(WINDOW_UPDATE, 0, 0, (1 << 30).to_bytes(4, "big")))
        self.file = self.socket.makefile("rb")
        self.last_stream = None  # of a GOAWAY

    def __exit__(self, *_):
        self.file.close()
        self.socket.close()

    def body(self, stream: int) -> bytes | None:
        """Reads until the stream ends; None if the connection does first."""
        body = b""
        with contextlib.suppress(ConnectionResetError):
            while head := self.file.read(9):
                kind, bits, of = head[3], head[4], int.from_bytes(head[5:], "big")
                payload = self.file.read(int.from_bytes(head[:3], "big"))
                if kind == GOAWAY:
                    self.last_stream = int.from_bytes(payload[:4], "big")
                body += payload if (kind, of) == (DATA, stream) else b""
                if (kind, of) == (HEADERS, stream) and bits & END_STREAM:
                    return body
        return None


def put(stream: int) -> bytes:
    return grpc_call(stream, "/etcdserverpb.KV/Put", field(1, b"%05d" % stream))


def post(port: int, path: str, text: str) -> tuple[int, dict]:
    status, _, body = get(port, f"/v3/{path}", "POST", text)
    return status, json.loads(body)


def cancel_and_put(connection: Http2) -> int | None:
    """3,000 cancelled calls, and a Put behind each hundred. Returns the stream of one that has no answer."""
    for first in range(1, 30 * 202, 202):
        cancelled = [grpc_call(stream, "/etcdserverpb.Watch/Watch", b"", is_last=False) + cancel(stream) for stream in range(first, first + 200, 2)]
        connection.socket.sendall(b"".join(cancelled) + put(first + 200))
        if not connection.body(first + 200):
            return first + 200
    return None


@test
def cancelled_calls_neither_end_the_connection_nor_have_a_write_called_unprocessed():
    etcd = etcd_of(etcd_server())
    etcd.put("first")
    with Http2(etcd.port) as connection:
        equal((cancel_and_put(connection), connection.last_stream), (None, None), "a Put without an answer, and the last stream of a GOAWAY")
    equal(len(etcd.keys("0")), 30)


@test
def a_goaway_of_the_library_calls_no_write_unprocessed():
    """nghttp2 keeps its own limit of resets here, at which it queues a GOAWAY and goes on reading."""
    if SANITIZER:
        skip("a sanitizer has to be the first library that is loaded")
    library = temp_dir() / "own_limit.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, "-x", "c", "-"], input=b"void nghttp2_option_set_stream_reset_rate_limit(void) {}", check=True)
    server = etcd_server(start=False)
    server.launch({"LD_PRELOAD": str(library)})
    server.wait_ready()
    etcd = etcd_of(server)
    etcd.put("first")
    with Http2(etcd.port) as connection, contextlib.suppress(ConnectionError):
        cancel_and_put(connection)
    etcd.put("last")
    done = list(map(int, etcd.keys("0")))
    assert connection.last_stream is None or max(done) <= connection.last_stream, (done, connection.last_stream)


@test
def no_write_is_done_behind_the_goaway_for_a_wrong_frame():
    etcd = etcd_of(etcd_server())
    etcd.put("first")
    with Http2(etcd.port) as connection:
        connection.socket.sendall(put(1) + frame(WINDOW_UPDATE, 0, 0, bytes(4)) + put(3))
        equal((connection.body(3), connection.last_stream), (None, 1))
    etcd.put("last")
    equal(etcd.get("00003"), None)


@test
def unknown_names_of_enums_are_refused_and_unknown_fields_ignored():
    etcd = etcd_of(etcd_server())
    now = etcd.put("a", "1")
    etcd("auth/role/add", name="app")
    write = [{"request_put": {"key": "b"}}]
    for path, request, name in (
        ("kv/txn", {"compare": [{"key": "a", "target": "VALUE", "result": "not_equal", "value": "1"}], "success": write}, "not_equal"),
        ("kv/txn", {"compare": [{"key": "z"}, {"key": "z", "target": "MOD_REVISION"}], "success": write}, "MOD_REVISION"),
        ("kv/txn", {"success": [*write, {"requestTxn": {"failure": [{"request_range": {"key": "a", "sortOrder": "DESC"}}]}}]}, "DESC"),
        ("kv/range", {"other": {"key": "a"}, "key": "a", "sort_target": "9"}, "9"),
        ("watch", {"create_request": {"key": "a", "filters": ["NOPUT", "NO_DELETE"]}}, "NO_DELETE"),
        ("auth/role/grant", {"name": "app", "perm": {"permType": "WRITEONLY", "key": "a"}}, "WRITEONLY"),
        ("maintenance/alarm", {"action": "activate"}, "activate"),
        ("maintenance/alarm", {"alarm": "FULL"}, "FULL"),
        ("holdfast/import", {"events": [{"type": "REMOVE", "kv": {"key": "a", "mod_revision": 9}}]}, "REMOVE"),
    ):
        if path == "watch":
            with etcd.stream(path, **request) as watch:
                text = watch.error()
        else:
            text = etcd.error(path, **request)
        assert f'unknown value "{name}"' in text and "use one of" in text, text
    for text in (r'{"key":"YQ==","sort_\u006frder":"UP"}', "{key: 'YQ==', sort_order: 'UP'}", r'{"x":"\\","key":"YQ==","sort_order":"UP"}'):
        equal(post(etcd.port, "kv/range", text)[0], 400, text)
    for text in ("{key: 'YQ=='}", '{"key":"YQ==",}', '{"key":"YQ==","x":[}', '{"key":"YQ==" "x":1}', '{"key":}', '{"key"}'):
        status, body = post(etcd.port, "kv/deleterange", text)
        equal((status, body["message"][:12]), (400, "invalid JSON"), text)
    assert "too deeply" in post(etcd.port, "kv/range", '{"x":' + "[" * 5000 + "]" * 5000 + "}")[1]["message"]
    equal((etcd.keys(), etcd.get("a")["mod_revision"], etcd("auth/role/get", role="app").get("perm")), (["a"], now, None))

    strange = {"later": {"result": "ANY", "compare": [{"target": "ANY"}]}, "list": [["ANY"], {"result": "ANY"}], "text": '","result":"ANY'}
    for result in ("NOT_EQUAL", 3, "3"):
        assert etcd("kv/txn", **strange, compare=[{**strange, "key": "a", "target": "VALUE", "result": result, "value": "2"}])["succeeded"]
    equal(post(etcd.port, "kv/range", r'{"key":"YQ==","sort_order":"\u0041SCEND","sort_target":null}')[0], 200)


@test
def base64_may_have_line_ends_and_spare_bits():
    server = etcd_server()
    port, long = server.options["etcd_port"], bytes(range(256))
    with server.client() as c:
        for text, value in (
            (json.dumps(base64.encodebytes(long).decode()).replace("/", r"\/"), long),
            (r'"aGVs\r\nbG8\u003d\u000a"', b"hello"),
            (r'"YR=\n="', b"a"),
            ('"YWJ="', b"ab"),
            ('"-_8"', b"\xfb\xff"),
            (r'"\n"', b""),
        ):
            equal(post(port, "kv/txn", r'{"success":[{"requestPut":{"value":%s,"key":"YQ==\n"}}]}' % text)[0], 200, text)
            equal(c("GET", "{etcd}:a"), value)
        for text in ('"Y Q=="', r'"YQ\t=="', r'"YQ==\",\"lease\":\"0"', r'"YQ\u01003d"', '"Y"'):
            equal(post(port, "kv/put", '{"key":"Yg==","value":%s}' % text)[0], 400, text)
        equal(c("EXISTS", "{etcd}:b"), 0)
    equal(post(port, "auth/role/add", r'{"name":"YR=="}')[0], 200)
    equal(etcd_of(server)("auth/role/list")["roles"], ["YR=="], "a text stays as it is")


@test
def errors_have_the_statuses_of_the_gateway():
    server = etcd_server()
    etcd = etcd_of(server)
    etcd("lease/grant", ID=1, TTL=100)
    status, body = post(etcd.port, "lease/grant", '{"ID":1,"TTL":100}')
    equal((status, body["code"]), (400, 9))
    with etcd.watch(key="a") as watch:
        equal(server.terminate(), 0)
        error = json.loads(watch.answer.readline())["error"]
    equal(error, {"grpc_code": 14, "http_code": 503, "message": "etcdserver: server stopped", "http_status": "Service Unavailable"})


@test
def a_new_node_has_a_size_and_a_version_that_kubeadm_takes():
    etcd = etcd_of(etcd_server())
    status = etcd("maintenance/status")
    assert int(status.get("dbSize", 0)) > 0, status
    equal(json.loads(get(etcd.port, "/version")[2])["etcdserver"], status["version"])
    assert tuple(map(int, status["version"].split("."))) >= (3, 5, 24), status


@test
def the_health_check_of_grpc_knows_only_the_whole_server():
    port = etcd_server().options["etcd_port"]
    with Http2(port) as connection:
        for stream, request, answer in ((1, b"", field(1, 1)), (3, field(1, b"other"), b"")):
            connection.socket.sendall(grpc_call(stream, "/grpc.health.v1.Health/Check", request))
            equal(connection.body(stream)[5:], answer)
    status, body = post(port, "health", '{"service":"other"}')
    equal((status, body["code"]), (404, 5))


@test
def probes_of_liveness_pass_without_room():
    server = etcd_server(requirepass="secret", login={"password": "secret"})
    port = server.options["etcd_port"]
    with server.client() as c:
        c("SET", "k", "v")  # under a sanitizer an empty server counts no memory
        c("CONFIG", "SET", "maxmemory", 1)
    for path in ("/health", "/health?serializable=true", "/health?exclude=CORRUPT", "/health?exclude=NOSPACES"):
        equal(get(port, path)[0], 503, path)
    for path in ("/health?exclude=NOSPACE", "/health?exclude=NO%53PACE", "/health?exclude=CORRUPT&exclude=NOSPACE&serializable=true", "/readyz/data_corruption"):
        equal(get(port, path)[0], 200, path)
    equal([get(port, path)[::2] for path in ("/livez", "/readyz")], [(200, "ok\n")] * 2)
    equal([get(port, path)[2] for path in ("/livez?verbose", "/readyz/non_learner?verbose=1")], ["[+]serializable_read ok\nok\n", "[+]non_learner ok\nok\n"])
    equal(get(port, "/livez/other")[0], 404)


@test
def probes_of_liveness_pass_without_a_leader():
    nodes = etcd_cluster(2, partitions=1, cores=1, cluster_retry_timeout=500)
    leader = leader_of(nodes)
    port = others(nodes, leader)[0].options["etcd_port"]
    equal(get(port, "/livez")[0], 200)
    wait_for("it is ready", lambda: get(port, "/readyz")[0] == 200)
    with paused(leader):
        for path in ("/readyz", "/readyz/linearizable_read", "/health?serializable=false"):
            equal(get(port, path)[0], 503, path)
        assert "[-]linearizable_read failed" in get(port, "/readyz")[2]
        for path in ("/livez", "/livez/serializable_read", "/readyz?exclude=linearizable_read", "/health?serializable=true"):
            equal(get(port, path)[0], 200, path)


@test
def http_that_a_proxy_may_read_in_another_way_is_refused():
    etcd = etcd_of(etcd_server())
    line, body = b"POST /v3/kv/put HTTP/1.1\r\n", b'{"key":"YQ=="}'
    sized, chunked = b"Content-Length: 14\r\n\r\n" + body, b"Transfer-Encoding: chunked\r\n\r\n"

    def status(request: bytes) -> int:
        with socket.create_connection(("127.0.0.1", etcd.port), timeout=30 * SLOWNESS) as connection:
            connection.sendall(request)
            return int(connection.makefile("rb").readline().split()[1])

    requests = {
        "a line without CR": (line + b"A: b\n" + sized, 400),
        "a folded header": (line + b"A: b\r\n c\r\n" + sized, 400),
        "a long header": (line + b"A: " + b"b" * 9000 + b"\r\n" + sized, 400),
        "a long address": (line.replace(b"put", b"put?" + b"b" * 9000) + sized, 414),
        "another version": (line.replace(b"1.1", b"3.0") + sized, 400),
        "another encoding": (line + chunked.replace(b"chunked", b"gzip, chunked") + b"e\r\n" + body + b"\r\n0\r\n\r\n", 400),
        "a blank in a size": (line + chunked + b"e 0\r\n" + body + b"\r\n0\r\n\r\n", 400),
        "a size without LF": (line + chunked + b"e\rx" + body + b"\r\n0\r\n\r\n", 400),
        "a chunk without an end": (line + chunked + b"1\r\n{xxd\r\n" + body[1:] + b"\r\n0\r\n\r\n", 400),
        "an empty origin": (line + b"Origin:\r\n" + sized, 403),
    }
    equal({name: status(request) for name, (request, _) in requests.items()}, {name: wanted for name, (_, wanted) in requests.items()})
    assert "kvs" not in etcd("kv/range", key="a")
    equal([status(line + sized), status(line + chunked + b"e;x=y\r\n" + body + b"\r\n0\r\nT: u\r\n\r\n")], [200, 200])


if __name__ == "__main__":
    main()
