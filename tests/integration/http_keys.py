#!/usr/bin/env python3
"""/kv/{key} at the HTTP port."""
# also under: asan

import http.client
from concurrent.futures import ThreadPoolExecutor

from harness import equal, main, test
from rest_server import RestServer
from web import get


class Keys:
    """One connection for all requests, so that a wrong length shows."""

    def __init__(self, server: RestServer):
        self.server = server
        self.connection = http.client.HTTPConnection("127.0.0.1", server.http_port, timeout=120)

    def __call__(self, method: str, key: str, body=None, **headers) -> int:
        self.connection.request(method, f"/kv/{key}", body, self.server.headers(**headers))
        answer = self.connection.getresponse()
        self.body, self.headers, self.tag = answer.read(), answer.headers, answer.headers["ETag"]
        return answer.status


@test
def bytes_expiry_and_revision():
    server = RestServer()
    kv, c, value = Keys(server), server.client(), b"<html>" + bytes(range(256)) * 10
    equal([kv(method, "a/b%20%ff") for method in ("GET", "HEAD", "DELETE")], [404] * 3)
    equal(kv("PUT", "a/b%20%ff?ex=1000", value, Content_Type="text/html"), 201)
    stored, revision, _ = c("GETREV", b"a/b \xff")
    equal((stored, kv.tag), (value, f'"{revision}"'))
    for method, body in (("GET", value), ("HEAD", b"")):
        equal((kv(method, "a%2Fb%20%ff", Accept="text/html", Accept_Encoding="gzip"), kv.body, kv.tag), (200, body, f'"{revision}"'))
        names = ("Content-Length", "Content-Type", "X-Content-Type-Options", "Content-Disposition")
        equal([kv.headers[name] for name in names], [str(len(value)), "application/octet-stream", "nosniff", "attachment"])
        assert 500_000 < int(kv.headers["Holdfast-TTL-Ms"]) <= 1_000_000
    equal((kv("PUT", "a/b%20%ff?keepttl", b"x"), c("TTL", b"a/b \xff") > 0), (204, True))
    equal((kv("PUT", "a/b%20%ff", b""), kv("GET", "a/b%20%ff"), kv.body, kv.headers["Holdfast-TTL-Ms"]), (204, 200, b"", None))
    equal((kv("DELETE", "a/b%20%ff"), kv("PUT", "k?db=3", b"1"), kv("GET", "k"), kv("GET", "k?db=3")), (204, 201, 404, 200))


@test
def preconditions():
    kv = Keys(RestServer())
    equal([kv("PUT", "k", b"1", If_Match=tag) for tag in ("*", '"0"', '"1"', "1", "")], [412, 412, 412, 400, 400])
    equal(kv("PUT", "k", b"1", If_None_Match="*"), 201)
    first = kv.tag
    equal([kv("GET", "k", If_None_Match=tag) for tag in (first, f'"a,b", W/{first}', "*", '"1"')], [304, 304, 304, 200])
    for method in ("PUT", "DELETE"):
        for headers in ({"If_None_Match": "*"}, {"If_None_Match": first}, {"If_Match": f"W/{first}"}, {"If_Match": '"1"'}, {"If_Match": first, "If_None_Match": first}):
            equal(kv(method, "k", **headers), 412, f"{method} {headers}")
    equal(kv("PUT", "k?px=900000", b"2", If_Match=f'"1", {first}'), 204)
    equal([kv("GET", "k", If_None_Match=tags) for tags in (f", {kv.tag}", f'"1",, {kv.tag} ,', ', "1"', ",")], [304, 304, 200, 400])
    equal((kv("GET", "k", If_Match=first), kv("PUT", "k", b"3", If_Match="*")), (412, 204))
    equal((kv("DELETE", "k", If_Match=kv.tag), kv("DELETE", "k", If_Match=first)), (204, 404))


@test
def a_target_may_have_scheme_and_host():
    server = RestServer()
    connection = http.client.HTTPConnection("127.0.0.1", server.http_port, timeout=120)

    def ask(method: str, target: str, body=None) -> tuple[int, bytes]:
        connection.request(method, target, body, server.headers())
        answer = connection.getresponse()
        return answer.status, answer.read()

    equal(ask("PUT", "http://holdfast:7380/kv/a/b?db=2", b"1")[0], 201)
    equal([ask("GET", "HTTPS://[::1]/kv/a/b?db=2"), ask("GET", "http://holdfast/echo/http:")], [(200, b"1"), (200, b'{"result":"http:"}')])
    equal([ask("GET", "http://holdfast"), ask("GET", "http://holdfast?/kv/a")], [ask("GET", "/")] * 2)


@test
def no_increment_is_lost():
    server = RestServer()
    server.client()("SET", "n", 0)

    def count(_) -> int:
        kv, done = Keys(server), 0
        for _ in range(60):
            kv("GET", "n")
            done += {204: 1, 412: 0}[kv("PUT", "n", str(int(kv.body) + 1), If_Match=kv.tag)]
        return done

    with ThreadPoolExecutor(4) as pool:
        total = sum(pool.map(count, range(4)))
    assert total >= 60
    equal(int(server.client()("GET", "n")), total)


@test
def rights_limits_and_mistakes():
    server = RestServer(rules="~app:* %W~drop:* db=0 +@read +@write +select", http_max_body=2048, http_timeout=3)
    kv, c = Keys(server), server.client()
    equal((get(server.http_port, "/kv/app:k")[0], kv("GET", "app:k", Origin="https://example.com"), kv("POST", "app:k")), (401, 403, 405))
    equal([kv("PUT", key, b"1") for key in ("other", "app:k?db=1")], [403, 403])
    for key in ("", "app:k?ttl=1", "app:k?ex=0", "app:k?ex=x", "app:k?ex=1&px=1", "app:k?db=99"):
        equal(kv("PUT", key, b"1"), 400, key)
    equal((kv("PUT", "app:k", b"1", Content_Range="bytes 0-0/2"), kv("PUT", "app:k", b"x" * 2049), c("DBSIZE")), (400, 413, 0))
    equal((kv("PUT", "drop:k", b"1"), kv.tag, kv("GET", "drop:k")), (204, None, 403))
    c.pipeline([("RPUSH", "app:list", 1), ("SET", "app:large", "x" * 3000)])
    equal((kv("GET", "app:list"), kv("GET", "app:large"), kv("PUT", "app:k", b"x" * 2048), kv("GET", "app:k")), (409, 500, 201, 200))
    c("CONFIG", "SET", "maxmemory", 1)
    equal(kv("PUT", "app:k", b"1"), 507)
    c("CLIENT", "PAUSE", 60_000, "WRITE")
    equal((kv("DELETE", "app:k"), b"INDOUBT" in kv.body), (504, True))
    c("CLIENT", "UNPAUSE")


if __name__ == "__main__":
    main()
