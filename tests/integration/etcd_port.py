#!/usr/bin/env python3
"""The etcd port: watches, leases, locks, users, limits, and what it shares with Redis clients."""

# size: quick
# also under: tsan asan

import contextlib
import json
import random
import socket
import time

from encrypted import certificates, context, flags
from etcd_frames import PREFACE, grpc_call
from etcd_json import etcd_of, etcd_server, prefix, revision
from harness import PATIENCE, SLOWNESS, equal, main, ports, refused_start, scaled, temp_dir, test, wait_for
from web import get

MB = 1 << 20


def brief(events: list[dict]) -> list[tuple]:
    return [(event.get("type", "PUT"), event["kv"]["key"], event["kv"]["mod_revision"]) for event in events]


def puts(*keys: str, value="") -> list[dict]:
    return [{"request_put": {"key": key, "value": value}} for key in keys]


@test
def redis_clients_have_the_same_keys():
    server = etcd_server(partitions=4, cores=2)
    etcd = etcd_of(server)
    with server.client() as c, etcd.watch(**prefix("")) as watch:
        etcd("lease/grant", ID=77, TTL=100)
        equal(etcd.put("a", "1", lease=77), 2)
        equal((c("GET", "{etcd}:a"), c("SESSION", "INFO", "{etcd}lease:4d")[-1]), (b"1", [b"{etcd}:a"]))
        equal(c("RANGE", "{etcd}:", "WITHSESSION"), [2, 0, [[b"{etcd}:a", b"1", 2, 2, 1, 77]]])
        c("SET", "{etcd}:b", "2", "SESSION", "{etcd}lease:4d")
        equal(etcd.get("b")["lease"], 77)
        c("SESSION", "OPEN", "{etcd}lease:5", 60_000)
        equal((etcd("lease/leases")["leases"], etcd.error("lease/revoke", ID=5)), ([{"ID": 77}], "requested lease not found"), "no other session is one")
        c("SESSION", "CLOSE", "{etcd}lease:4d")
        c("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        c("SET", "{etcd}:brief", "3", "PX", 1)
        time.sleep(0.01)
        equal(etcd.put("brief"), 7, "behind its end")
        expected = [("PUT", "a", 2), ("PUT", "b", 3), ("DELETE", "a", 4), ("DELETE", "b", 4), ("PUT", "brief", 5), ("DELETE", "brief", 6), ("PUT", "brief", 7)]
        equal(brief(watch.events(7)), expected)
        equal(c("HISTORY", "LIST")[0][:2], [b"{etcd}:", 3_600_000])
        assert "unknown subcommand" in c.error("ETCD", "PUT", "{etcd}:", "")
        assert "lib-name=etcd" in c("CLIENT", "LIST").decode()
        c("HISTORY", "DROP", "{etcd}:")
        assert etcd.put("a") > 8, "revisions never go back"


@test
def a_history_that_is_there_keeps_its_time_and_its_keys():
    server = etcd_server()
    with server.client() as c:
        c("SET", "{etcd}:a", "1")
        c("HISTORY", "KEEP", "{etcd}:", 0)
        assert "needs a past: give HISTORY KEEP a time" in etcd_of(server).error("kv/range", key="a")
        c("HISTORY", "KEEP", "{etcd}:", 5000)
        equal((etcd_of(server).get("a")["value"], c("HISTORY", "LIST")[0][1]), ("1", 5000))


@test
def watches_of_one_stream():
    etcd = etcd_of(etcd_server())
    with etcd.watch(key="a") as watch:

        def created(**create) -> dict:
            watch.send(create_request=create)
            return watch.read()

        equal(created(key="b", watch_id=1, filters=["NOPUT"], prev_kv=True)["watch_id"], 1)
        equal(created(key="c", start_revision=6)["watch_id"], 2)
        for create, reason in (({"key": "b", "watch_id": 1}, "duplicate watch ID"), ({"key": "b", "range_end": "a"}, "range is empty")):
            refusal = created(**create)
            assert refusal["canceled"] and refusal["watch_id"] == -1 and reason in refusal["cancel_reason"], refusal
        for key in "bca":
            etcd.put(key, "old")
        equal(brief(watch.read()["events"]), [("PUT", "a", 4)])
        etcd("kv/deleterange", key="b")
        answer = watch.read()
        equal((answer["watch_id"], answer["events"][0]["prev_kv"]["value"]), (1, "old"))
        watch.send(cancel_request={"watch_id": 0})
        equal(watch.read()["canceled"], True)
        etcd.put("a")
        etcd.put("c")
        equal(brief(watch.read()["events"]), [("PUT", "c", 7)])
        etcd.put("other")
        watch.send(progress_request={})
        answer = watch.read()
        equal((answer["watch_id"], revision(answer), "events" in answer), (-1, 8, False))
        etcd("kv/compaction", revision=5)
        assert "canceled" not in created(key="b", start_revision=4)
        equal(watch.read()["compact_revision"], 5)
        created(key="b", start_revision=5)
        equal(brief(watch.read()["events"]), [("DELETE", "b", 5)], "a deletion at the compacted revision")


@test
def progress_is_told_to_who_wants_it_and_never_before_its_start():
    etcd = etcd_of(etcd_server())
    with etcd.watch(key="a", start_revision=100, progress_notify=True) as watch:
        for more in ({}, {"progress_notify": True}):
            watch.send(create_request={"key": "a", **more})
            watch.read()
        now = etcd.put("other")
        watch.send(progress_request={})
        equal([(answer["watch_id"], revision(answer)) for answer in (watch.read(), watch.read())], [(1, now), (2, now)])
        equal(watch.read()["watch_id"], 2, "after five seconds")


@test
def a_large_transaction_comes_whole_or_in_fragments():
    etcd = etcd_of(etcd_server())
    with etcd.watch(**prefix("")) as whole, etcd.watch(**prefix(""), fragment=True) as pieces:
        etcd("kv/txn", success=puts("a", "b", "c", value="x" * MB))
        equal(len(whole.read()["events"]), 3)
        equal([(len(answer["events"]), "fragment" in answer) for answer in (pieces.read(), pieces.read(), pieces.read())], [(1, True), (1, True), (1, False)])


@test
def a_slow_watch_takes_no_memory_and_misses_nothing():
    server = etcd_server()
    etcd, count = etcd_of(server), scaled(600)
    with server.client() as c, etcd.watch(key="a") as slow:
        c.pipeline([("SET", "{etcd}:a", "x" * 100_000)] * count)
        wait_for("it rests", lambda: c.info("holdfast")["history_feeds_behind"] == "1")
        held = max(int(line.split("omem=")[1].split()[0]) for line in c("CLIENT", "LIST").decode().splitlines())
        assert held < 4 * MB, held
        equal([event["kv"]["version"] for event in slow.events(count)], list(range(1, count + 1)))


@test
def a_lease_ends_its_keys_at_once_and_outlasts_a_restart():
    server = etcd_server()
    etcd = etcd_of(server)
    equal(etcd("lease/grant", TTL=1)["TTL"], 2)
    ttl = 1 + PATIENCE  # it has to outlast the requests until it is kept alive
    lease = etcd("lease/grant", TTL=ttl)
    for key in "cab":
        last = etcd.put(key, lease=lease["ID"])
    server.kill()
    etcd = etcd_of(server.start())
    known = etcd("lease/timetolive", ID=lease["ID"], keys=True)
    equal((known["keys"], known["grantedTTL"]), (["a", "b", "c"], ttl))
    with etcd.watch(**prefix(""), prev_kv=True) as watch:
        began = time.monotonic()
        equal(etcd("lease/keepalive", ID=lease["ID"])["TTL"], ttl)
        events = watch.read()["events"]
        assert time.monotonic() - began >= ttl
    equal(brief(events), [("DELETE", key, last + 1) for key in "abc"])
    equal({event["prev_kv"]["lease"] for event in events} | {etcd.get("a", revision=last)["lease"]}, {lease["ID"]})
    equal(etcd("lease/timetolive", ID=lease["ID"])["TTL"], -1)
    equal(etcd.error("lease/grant", TTL=1 << 40), "too large lease TTL")
    assert "negative" in etcd.error("lease/grant", ID=-1)


@test
def locks_are_had_in_turn():
    etcd = etcd_of(etcd_server())
    for lease in (1, 2, 3, 4):
        etcd("lease/grant", ID=lease, TTL=100)

    def waits(lease: int):
        stream = etcd.stream("lock/lock", name=b"door", lease=lease).end()
        wait_for("it is in the line", lambda: f"door/{lease}" in etcd.keys())
        return stream

    equal([etcd("lock/lock", name=b"door", lease=1)["key"] for _ in range(2)], ["door/1"] * 2)
    with waits(2), waits(3) as expired, waits(4) as last:
        etcd("lease/revoke", ID=3)
        etcd("kv/deleterange", key="door/2")
        equal(expired.error(), "mutex: session is expired")
        unlocked = revision(etcd("lock/unlock", key="door/1"))
        answer = last.read()
        equal((answer["key"], revision(answer)), ("door/4", unlocked))
    with contextlib.ExitStack() as first:
        first.enter_context(waits(1))
        with etcd.stream("lock/lock", name=b"door", lease=1).end() as again:
            wait_for("the same asks again", lambda: etcd.get("door/1")["version"] == 2)
            first.close()
            etcd("lock/unlock", key="door/4")
            equal(again.read()["key"], "door/1", "the first call takes nothing along")
    etcd("lock/unlock", key="door/1")
    etcd("lock/lock", name=b"door", lease=4)
    with waits(1):
        pass
    for i in range(20):
        with etcd.stream("lock/lock", name=b"door", lease=etcd("lease/grant", ID=100 + i, TTL=100)["ID"]).end():
            pass
    wait_for("who gives up leaves the line, however soon", lambda: etcd.keys() == ["door/4"])
    own = etcd("lock/lock", name=b"other")["key"]
    equal(etcd("lease/timetolive", ID=etcd.get(own)["lease"])["grantedTTL"], 60)


@test
def elections():
    etcd = etcd_of(etcd_server())
    for lease in (1, 2):
        etcd("lease/grant", ID=lease, TTL=100)
    equal(etcd.error("election/leader", name=b"boss"), "election: no leader")
    first = etcd("election/campaign", name=b"boss", lease=1, value="ann")["leader"]
    with etcd.stream("election/observe", name=b"boss") as observer, etcd.stream("election/campaign", name=b"boss", lease=2, value="bob").end() as second:
        equal(observer.read()["kv"]["value"], "ann")
        for value in ("one", "two"):
            etcd("election/proclaim", leader=first, value=value)
        etcd("election/resign", leader=first)
        equal(second.read()["leader"]["key"], "boss/2")
        equal([observer.read()["kv"]["value"] for _ in range(3)], ["one", "two", "bob"])
    equal(etcd.error("election/proclaim", leader=first, value="late"), "election: not leader")
    equal(etcd("election/leader", name=b"boss")["kv"]["value"], "bob")


@test
def an_observer_outlasts_compactions():
    etcd = etcd_of(etcd_server())
    last = etcd.put("boss/1")
    with etcd.stream("election/observe", name=b"boss") as observer, socket.create_connection(("127.0.0.1", etcd.port)) as writer:
        observer.read()
        for count in list(range(2, 12)) * 3:
            last += count
            calls = [("put", '{"key":"Ym9zcy8x"}')] * count + [("compaction", json.dumps({"revision": last}))]
            writer.sendall("".join(f"POST /v3/kv/{path} HTTP/1.1\r\nContent-Length: {len(body)}\r\n\r\n{body}" for path, body in calls).encode())
            while observer.read()["kv"]["mod_revision"] < last:
                pass


@test
def users_of_acl_have_their_rights_and_their_keyspaces():
    server = etcd_server(requirepass="secret", login={"password": "secret"}, etcd_keyspaces="bob=team-b")
    stranger = etcd_of(server)
    equal(stranger.error("kv/range", key="a"), "user name is empty")
    with server.client() as c:
        c("ACL", "SETUSER", "ann", "on", ">a", "~{etcd}:app/*", "%R~{etcd}:conf/*", "+@read", "+@write", "+@lock", "-@admin")
        c("ACL", "SETUSER", "bob", "on", ">b", "~{team-b}:*", "+@read", "+@write")
        admin, ann, bob = stranger.logged_in("default", "secret"), stranger.logged_in("ann", "a"), stranger.logged_in("bob", "b")
        equal([admin.put("conf/a"), ann.put("app/a"), bob.put("conf/a"), bob.put("b")], [2, 3, 2, 3])
        equal((ann.keys("conf/"), bob.keys()), (["conf/a"], ["b", "conf/a"]))
        admin("lease/grant", ID=1, TTL=100)
        admin.put("hidden", lease=1)
        denied = [("kv/put", {"key": "conf/a"}), ("kv/range", prefix("")), ("kv/range", {"key": "app/", "range_end": "app1"}), ("kv/compaction", {"revision": 2})]
        denied += [("kv/txn", {"failure": [{"request_txn": {"success": puts("x")}}]}), ("lease/revoke", {"ID": 1}), ("lease/timetolive", {"ID": 1, "keys": True})]
        denied += [("lock/lock", {"name": b"x"}), ("auth/user/add", {"name": "eve"}), ("maintenance/defragment", {}), ("maintenance/hash", {})]
        equal([ann.error(path, **request) for path, request in denied], ["permission denied"] * len(denied))
        equal(len(admin("lease/leases")["leases"]), 1)
        assert b"/v3/maintenance/hash" in c("ACL", "LOG", 1)[0]
        with ann.watch(key="hidden") as watch:
            assert watch.created["cancel_reason"].endswith("permission denied")
        with ann.watch(**prefix("conf/")) as watch, ann.watch(**prefix("app/")) as other:
            c("ACL", "SETUSER", "ann", "resetkeys", "~{etcd}:app/*")
            admin.put("conf/b")
            equal(watch.read()["cancel_reason"], "etcdserver: permission denied")
            c("ACL", "SETUSER", "ann", "resetpass", ">new")
            admin.put("app/b")
            equal(other.error(), "invalid auth token")
        equal(ann.error("kv/range", key="app/a"), "invalid auth token")
        assert b"etcd token" in c("ACL", "LOG", 1)[0]
        c("ACL", "SETUSER", "bob", "rate:1")
        wait_for("bob has had enough", lambda: get(bob.port, "/v3/kv/put", "POST", '{"key":"YQ=="}', bob.headers)[0] == 429)


@test
def a_request_has_the_rights_of_its_own_time_not_those_of_its_headers():
    server = etcd_server(cores=1)
    etcd = etcd_of(server)
    etcd.put("a", "secret")
    with server.client() as c:
        c("ACL", "SETUSER", "ann", "on", ">password", "~*", "+@all")
        c("ACL", "SETUSER", "default", "-flushall")  # else nobody gets a token
        with etcd.stream("kv/range") as nobody, etcd.logged_in("ann", "password").stream("kv/range") as ann:
            wait_for("the headers are there", lambda: b"user=ann" in c("CLIENT", "LIST"))
            c("ACL", "SETUSER", "ann", "resetkeys")
            c("CONFIG", "SET", "requirepass", "other")
            for late, error in ((nobody, "user name is empty"), (ann, "permission denied")):
                late.send(key="a")
                equal(late.end().error(), error)


@test
def revocations_at_the_same_time_all_count():
    server = etcd_server()
    etcd = etcd_of(server)
    etcd("auth/user/add", name="ann", password="a")
    etcd("auth/role/add", name="app")
    for name in "abcd":
        etcd("auth/role/add", name=name)
        etcd("auth/user/grant", user="ann", role=name)
        etcd("auth/role/grant", name="app", perm={"key": name})
    with contextlib.ExitStack() as stack:
        calls = [stack.enter_context(etcd.stream("auth/user/revoke", name="ann", role=name)) for name in "abc"]
        calls += [stack.enter_context(etcd.stream("auth/role/revoke", role="app", key=name)) for name in "abc"]
        for call in calls:
            call.end().read()
    equal((etcd("auth/user/get", name="ann")["roles"], etcd("auth/role/get", role="app")["perm"]), (["d"], [{"key": "d"}]))


@test
def what_was_read_just_now_is_not_compacted_by_its_age():
    server = etcd_server()
    etcd = etcd_of(server)
    now = etcd.put("a", "old")
    with server.client() as c:
        c("HISTORY", "TRIM", "{etcd}:", now)
    etcd.put("a", "new")
    equal(etcd.get("a", revision=now)["value"], "old")


@test
def limits_and_what_is_refused():
    server = etcd_server(etcd_max_txn_ops=4, client_output_buffer_limit="normal 5mb 0 0")
    etcd, port = etcd_of(server), server.options["etcd_port"]
    for key in "abc":
        now = etcd.put(key, "x" * 2 * MB)
    equal(etcd.error("kv/put", key="a", value="x" * (2 * MB + 1)), "request is too large")
    equal(etcd.error("kv/txn", success=puts(*"abcd", value="x" * 3 * MB)), "request is too large")
    equal(etcd.error("kv/txn", success=puts(*"abcde")), "too many operations in txn request")
    nested = [{"request_txn": {"success": puts("a")}}, {"request_txn": {"failure": [{"request_delete_range": prefix("")}]}}]
    equal(etcd.error("kv/txn", success=nested), "duplicate key given in txn request")
    deep = {}
    for _ in range(16):
        deep = {"success": [{"request_txn": deep}]}
    equal(etcd_of(etcd_server()).error("kv/txn", **deep), "too many operations in txn request")
    etcd.put("e")
    past = {"request_range": {**prefix(""), "revision": now}}
    assert "timed out" in etcd.error("kv/txn", success=[*puts("e"), past]), "it has written"
    now += 2
    assert "reply would be longer" in etcd.error("kv/txn", success=[*puts("d"), {"request_range": prefix("")}])
    equal(revision(etcd("kv/range", key="d")), now, "nothing has changed")
    for path, remedy in (("cluster/member/add", "join"), ("maintenance/snapshot", "--backup"), ("maintenance/transfer-leadership", "CLUSTER TRANSFER")):
        assert remedy in etcd.error(path)
    for body in ("[]", "{", '{"key": 1}', '{"key":"!"}', '{"key":"YQ==","limit":"x"}', '{"key":"YQ==","sort_order":9}', b'{"key":"\xff"}'):
        status, _, text = get(port, "/v3/kv/range", "POST", body)
        equal((status, json.loads(text)["code"]), (400, 3), str(body))
    equal([get(port, "/v3/kv/range")[0], get(port, "/v2/keys")[0], get(port, "/v3/kv/put", "POST", '{"key":"YQ=="}', {"Origin": "http://a.example"})[0]], [501, 404, 403])
    with server.client() as c:
        c("CONFIG", "SET", "maxmemory", 1)
        equal(etcd.error("kv/put", key="a"), "mvcc: database space exceeded")
        equal((etcd("maintenance/alarm")["alarms"][0]["alarm"], get(port, "/health")[0]), ("NOSPACE", 503))
        equal(etcd("kv/txn", success=[{"request_delete_range": {"key": "a"}}])["succeeded"], True)
        c("CONFIG", "SET", "maxmemory", 0)
        assert "alarms" not in etcd("maintenance/alarm")
    for flag, value, word in (("--etcd-keyspaces", "ann", "user=keyspace"), ("--etcd-keyspaces", "a={b}", "letters"), ("--etcd-announce", "node:1", "URL"), ("--etcd-port", "6379", "of its own")):
        assert word in refused_start(["--dir", str(temp_dir()), flag, value])


@test
def what_is_refused_for_its_size_changes_nothing():
    etcd = etcd_of(etcd_server())
    lease = etcd("lease/grant", TTL=1000)["ID"]

    def puts(first: int, count: int) -> list[dict]:
        return [{"request_put": {"key": f"k{i}", "lease": lease}} for i in range(first, first + count)]

    for first in range(0, 9990, 111):
        now = revision(etcd("kv/txn", success=puts(first, 111)))
    assert "10000 keys" in etcd.error("kv/txn", success=puts(9990, 11))
    large = {"key": "k", "value": "x" * 3_000_000, "version": 1, "create_revision": 500, "mod_revision": 500}
    assert "2 MB" in etcd.error("holdfast/import", events=[{"kv": large}])
    equal(revision(etcd("kv/txn", success=puts(9980, 20))), now + 1)


@test
def pages():
    web = ports.take()
    server = etcd_server(http_port=web, etcd_announce="http://node-1.example:2379")
    port, etcd = server.options["etcd_port"], etcd_of(server)
    assert "[+]etcd ok" in get(web, "/readyz?verbose")[2]
    equal(json.loads(get(port, "/version")[2])["etcdcluster"], "3.5.0")
    equal(get(port, "/health")[::2], (200, '{"health":"true"}'))
    with server.client() as c:
        equal(c("HISTORY", "LIST"), [], "a look at its health makes no keyspace")
    assert "\netcd_server_has_leader" in get(port, "/metrics")[2]
    member, status = etcd("cluster/member/list")["members"][0], etcd("maintenance/status")
    equal((member["clientURLs"], member["ID"]), (["http://node-1.example:2379"], int(status["leader"])))
    equal((status["header"]["member_id"], status["header"]["cluster_id"]), (status["leader"],) * 2)
    with server.client() as c:
        c("HISTORY", "KEEP", "{etcd}:", 0)
        assert "[-]etcd failed" in get(web, "/readyz")[2]


@test
def it_is_encrypted_like_clients():
    folder = certificates()
    server = etcd_server(etcd_tls="yes", **flags(folder))
    etcd = etcd_of(server, tls=context(folder))
    equal(etcd.put("a"), 2)
    assert etcd("cluster/member/list")["members"][0]["clientURLs"][0].startswith("https://127.0.0.1:")
    offering = context(folder)
    offering.set_alpn_protocols(["http/1.1", "h2"])
    with offering.wrap_socket(socket.create_connection(("127.0.0.1", etcd.port)), server_hostname="localhost") as connection:
        equal(connection.selected_alpn_protocol(), "h2")


def any_message(depth=0) -> bytes:
    parts = []
    for number in random.sample(range(1, 9), random.randint(0, 4)):
        inner = any_message(depth + 1) if depth < 3 and random.random() < 0.6 else random.choice([b"a", b"\0", b"b", b"\xff"])
        as_number = bytes([number << 3]) + random.choice([b"\0", b"\1", b"\2", b"\x09", b"\xff" * 9 + b"\1", b"\xff" * 8 + b"\x7f", b"\x80" * 9 + b"\1"])
        parts.append(bytes([number << 3 | 2, len(inner)]) + inner if len(inner) < 128 and random.random() < 0.6 else as_number)
    return b"".join(parts)


@test
def no_bytes_end_the_node():
    server = etcd_server()
    port = server.options["etcd_port"]
    paths = [f"/etcdserverpb.KV/{name}" for name in ("Range", "Put", "DeleteRange", "Txn", "Txn", "Compact")] + ["/etcdserverpb.Watch/Watch"] * 2
    paths += [f"/etcdserverpb.Lease/Lease{name}" for name in ("Grant", "Revoke", "KeepAlive", "TimeToLive")] + ["/v3lockpb.Lock/Lock", "/etcdserverpb.Maintenance/HashKV"]
    paths += [f"/v3electionpb.Election/{name}" for name in ("Campaign", "Proclaim", "Observe", "Resign")]
    paths += [f"/etcdserverpb.Auth/{name}" for name in ("Authenticate", "RoleAdd", "RoleGrantPermission", "UserAdd", "UserGrantRole", "RoleDelete")]
    body = b'{"create_request":{"key":"YQ=="},"key":"YQ=="}'
    for _ in range(scaled(300)):
        if random.random() < 0.7:
            sent = PREFACE + b"".join(grpc_call(2 * i + 1, random.choice(paths), any_message(), random.random() < 0.7) for i in range(30))
        else:
            sent = b"".join(b"POST /v3/%s HTTP/1.1\r\nContent-Length: %d\r\n\r\n%s" % (random.choice([b"kv/put", b"kv/range", b"watch"]), len(body), body) for _ in range(3))
        if random.random() < 0.4:
            at = random.randrange(len(sent))
            sent = sent[:at] + random.randbytes(random.randint(0, 3)) + sent[at + 1 :]
        with socket.create_connection(("127.0.0.1", port), timeout=0.005) as connection, contextlib.suppress(OSError):
            connection.sendall(sent)
            while connection.recv(1 << 16):
                pass
    etcd_of(server).put("a")
    with server.client() as c:
        wait_for("nothing is left", lambda: c.info("holdfast")["history_feeds"] == "0" and c.info("clients")["blocked_clients"] == "0")
    assert "internal error" not in server.log_text()


@test
def requests_in_one_piece_are_answered_in_order():
    port = etcd_server().options["etcd_port"]
    put = b'POST /v3/kv/put HTTP/1.1\r\nContent-Length: 14\r\n%s\r\n{"key":"YQ=="}'
    with socket.create_connection(("127.0.0.1", port), timeout=30 * SLOWNESS) as connection:
        connection.sendall(put % b"" + b"POST /none HTTP/1.1\r\nContent-Length: 1\r\n\r\nx" + put % b"Connection: close\r\n")
        answers = connection.makefile("rb").read().split(b"HTTP/1.1 ")[1:]
    equal([answer[:3] for answer in answers], [b"200", b"404", b"200"])
    assert b'"revision":"3"' in answers[2]


@test
def a_place_is_given_up_also_while_the_keyspace_is_unavailable():
    server = etcd_server(busy_reply_threshold=50, partitions=1)
    etcd = etcd_of(server)
    for lease in (1, 2):
        etcd("lease/grant", ID=lease, TTL=300)
    etcd("lock/lock", name=b"door", lease=1)
    with server.client() as c, server.client() as busy:
        with etcd.stream("lock/lock", name=b"door", lease=2).end():
            wait_for("it is in the line", lambda: len(etcd.keys("door/")) == 2)
            busy.send("EVAL", "while true do end", 1, "{etcd}x")
            wait_for("it is busy", lambda: "BUSY" in str(c.ask("GET", "{etcd}x")))
        for _ in range(5):  # turns in which the call's end is noticed
            assert "BUSY" in etcd.error("kv/put", key="a")
        c("SCRIPT", "KILL")
        wait_for("it is over", lambda: c.ask("GET", "{etcd}x") is None)
    wait_for("it has left the line", lambda: etcd.keys("door/") == ["door/1"])


@test
def what_follows_a_request_doesnt_refuse_it_when_it_is_done():
    etcd = etcd_of(etcd_server())
    etcd.put("first")
    etcd.connection.request("POST", "/v3/kv/put", '{"key":"YQ=="}{')
    answer = etcd.connection.getresponse()
    answer.read()
    equal(answer.status == 200, etcd.get("a") is not None)
    with etcd.stream("kv/put") as put:
        put.socket.sendall(b'e\r\n{"key":"Yg=="}\r\nno chunk\r\n')
        equal(revision(put.read()), etcd.get("b")["mod_revision"])


@test
def a_read_that_is_too_long_is_refused():
    etcd = etcd_of(etcd_server(client_output_buffer_limit="normal 1mb 0 0"), timeout=10 * SLOWNESS)
    for key in "abc":
        etcd.put(key, "x" * (MB // 2))
    assert "reply would be longer" in etcd.error("kv/range", **prefix(""))
    assert "reply would be longer" in etcd.error("kv/txn", success=[{"request_range": prefix("")}, *puts("d")])
    equal(etcd.keys(keys_only=True), ["a", "b", "c"])


if __name__ == "__main__":
    main()
