#!/usr/bin/env python3
"""The causes of etcd's known faults, provoked here. Names begin with the numbers of its issues (docs/pitfalls.md)."""

# also under: asan

import contextlib
import http.client
import json

from etcd_json import UNAVAILABLE, Refused, etcd_cluster, etcd_of, etcd_server, on_wire, plain, prefix, revision, until_done
from harness import equal, main, ports, test, wait_for, working
from nodes import lead_all, leader_of, members, node, others, paused, raft

COMPACTED = "etcdserver: mvcc: required revision has been compacted"
INSTALLED = "its state is the snapshot"


def revisions(events: list[dict]) -> list[int]:
    return [event["kv"]["mod_revision"] for event in events]


@test
def E13766_E14685_a_crash_under_writes_and_defragment_skips_and_repeats_nothing():
    server = etcd_server(flush_interval_ms=10)
    acknowledged = [1]

    def call(path: str, **request):
        with contextlib.suppress(OSError, http.client.HTTPException):
            answer = etcd_of(server)(path, **request)
            acknowledged.extend([revision(answer)] if request else [])

    for _ in range(3):
        enough = len(acknowledged) + 50
        with working(*[lambda: call("kv/put", key="count")] * 3, lambda: call("maintenance/defragment")):
            wait_for("writes", lambda enough=enough: len(acknowledged) > enough)
            server.kill()
        etcd = etcd_of(server.start())
        count = etcd.get("count")
        assert count["mod_revision"] >= max(acknowledged), count
        equal((count["version"] + 1, len(set(acknowledged))), (count["mod_revision"], len(acknowledged)))
        with etcd.watch(key="count", start_revision=2) as watch:
            equal(revisions(watch.events(count["version"])), list(range(2, count["mod_revision"] + 1)))


@test
def E14571_a_node_that_joins_has_the_rights_of_users():
    options = {"partitions": 1, "requirepass": "secret", "login": {"password": "secret"}}
    first = node(etcd_port=ports.take(), **options)
    admin = etcd_of(first).logged_in("default", "secret")
    admin("auth/role/add", name="app")
    admin("auth/role/grant", name="app", perm={"permType": "READWRITE", **prefix("app/")})
    admin("auth/user/add", name="ann", password="a")
    admin("auth/user/grant", user="ann", role="app")
    second = node(first, etcd_port=ports.take(), **options)
    wait_for("it is a member", lambda: members(second, 2))
    for i, each in enumerate((first, second)):
        ann = until_done(lambda each=each: etcd_of(each).logged_in("ann", "a"))
        until_done(lambda ann=ann, i=i: ann.put(f"app/{i}"))
        equal(ann.error("kv/put", key="other"), "permission denied")
    copies = [etcd_of(each).logged_in("default", "secret") for each in (first, second)]
    equal([copy.keys() for copy in copies], [["app/0", "app/1"]] * 2)
    equal(len({copy("maintenance/hash")["hash"] for copy in copies}), 1)


@test
def E15220_progress_comes_behind_the_events_of_a_watch_that_catches_up():
    server = etcd_server()
    etcd, count = etcd_of(server), 200
    first = etcd.put("a")
    with server.client() as c:
        c.pipeline([("SET", "{etcd}:a", "x" * 50_000)] * (count - 1))
    with etcd.stream("watch", create_request={"key": "a", "start_revision": first}) as watch:
        watch.send(progress_request={})
        assert watch.read()["created"]
        events = []
        while "events" in (answer := watch.read()):
            events += answer["events"]
        equal((revisions(events), revision(answer)), (list(range(first, first + count)), first + count - 1))


@test(240)
def E15271_E18055_E20221_E20271_watches_go_on_over_two_snapshots_and_defragment():
    leader, _, away = nodes = etcd_cluster(partitions=1)
    lead_all(leader, 1)
    etcd, there = etcd_of(leader), etcd_of(away)
    written = [etcd.put("a")]

    def events_of(watch, start: int, count: int) -> list[int]:
        """A node may end the call when it loses its leader, and the client then goes on."""
        found = []
        with contextlib.ExitStack() as further:
            while len(found) < count:
                try:
                    found += revisions(watch.read().get("events", []))
                except Refused as refused:
                    equal(refused.code, UNAVAILABLE, refused.text)
                    first = found[-1] + 1 if found else start
                    watch = further.enter_context(until_done(lambda first=first: there.watch(key="a", start_revision=first)))
        return found

    with there.watch(key="a", start_revision=2) as present, there.watch(key="a", start_revision=5) as future, leader.client() as c:
        with working(lambda: until_done(lambda: etcd_of(away, timeout=200)("maintenance/defragment"))):
            for _ in range(2):
                installed = away.log_text().count(INSTALLED)
                with paused(away):
                    written.append(etcd.put("a"))
                    for _ in range(40):
                        c("SET", "filler", "x" * (1 << 20))
                    c("DEBUG", "RELOAD")
                    wait_for("the log is short", lambda: int(raft(leader)["log_bytes"]) < 17 << 20, 60)
                wait_for("it has a snapshot", lambda installed=installed: away.log_text().count(INSTALLED) > installed, 60)
        written += [until_done(lambda: etcd.put("a")) for _ in range(2)]
        equal(events_of(present, 2, len(written)), written)
        equal(events_of(future, 5, 2), written[-2:])
    equal([until_done(lambda at=at: there.get("a", revision=at))["mod_revision"] for at in written], written)
    equal(len({until_done(lambda each=each: etcd_of(each)("maintenance/hash"))["hash"] for each in nodes}), 1)


@test
def E17247_a_key_that_a_transaction_touches_twice_has_one_event():
    etcd = etcd_of(etcd_server())
    for key in "abc":
        etcd.put(key)
    deletions = [{"request_delete_range": keys} for keys in ({"key": "a"}, {"key": "a", "range_end": "c"})]
    read = {"request_range": prefix("")}
    with etcd.watch(**prefix("")) as live:
        answer = etcd("kv/txn", success=[*deletions, read, {"request_put": {"key": "c"}}, read])
        equal([(one["key"], one["version"]) for one in answer["responses"][-1]["response_range"]["kvs"]], [("c", 2)])
        etcd.put("d")
        with etcd.watch(**prefix(""), start_revision=revision(answer)) as late:
            equal([[event["kv"]["key"] for event in watch.events(4)] for watch in (live, late)], [list("abcd")] * 2)


@test
def E17780_a_deletion_that_is_compacted_keeps_its_revision_over_a_crash():
    server = etcd_server()
    for is_saved in (False, True):
        etcd = etcd_of(server)
        etcd.put("a")
        last = revision(etcd("kv/deleterange", key="a"))
        etcd("kv/compaction", revision=last, physical=True)
        if is_saved:
            with server.client() as c:
                c("DEBUG", "RELOAD")
        server.kill()
        etcd = etcd_of(server.start())
        with etcd.watch(key="a", start_revision=last) as watch:
            equal((revision(watch.created), revisions(watch.events(1))), (last, [last]))
        equal(etcd.put("b"), last + 1)


@test
def E18089_a_slow_watch_gets_the_deletion_that_is_compacted_or_is_canceled():
    server = etcd_server()
    etcd = etcd_of(server)
    with server.client() as c, etcd.watch(key="a") as slow:

        def rests() -> bool:
            c.pipeline([("SET", "{etcd}:a", "x" * 100_000)] * 20)
            return c.info("holdfast")["history_feeds_behind"] == "1"

        wait_for("it rests", rests)
        deleted = revision(etcd("kv/deleterange", key="a"))
        last = etcd.put("a")
        etcd("kv/compaction", revision=deleted, physical=True)
        found = []
        while last not in found and "canceled" not in (answer := slow.read()):
            found += revisions(answer["events"])
        equal(found, list(range(2, 2 + len(found))))
        assert last in found or (answer["compact_revision"] == deleted and deleted - 1 not in found), answer
    with etcd.watch(key="a", start_revision=deleted) as again:
        equal(revisions(again.events(2)), [deleted, last])


@test
def E18667_a_transaction_that_is_refused_for_a_compacted_read_writes_nothing():
    nodes = etcd_cluster(partitions=1)
    etcd = etcd_of(others(nodes, leader_of(nodes))[0])
    old = until_done(lambda: etcd.put("a"))
    now = until_done(lambda: etcd.put("a"))
    until_done(lambda: etcd("kv/compaction", revision=now))
    operations = [{"request_put": {"key": "b"}}, {"request_range": {"key": "a", "revision": old}}]
    equal(f"etcdserver: {etcd.error('kv/txn', success=operations)}", COMPACTED)
    equal([until_done(lambda each=each: etcd_of(each).keys()) for each in nodes], [["a"]] * 3)
    equal(len({until_done(lambda each=each: etcd_of(each)("maintenance/hash"))["hash"] for each in nodes}), 1)


@test
def E18667_nor_does_one_that_is_refused_for_a_compaction_beside_it():
    server = etcd_server()
    etcd, other = etcd_of(server), etcd_of(server)
    for attempt in range(20):
        old, _, now = (etcd.put("a") for _ in range(3))
        key = f"b{attempt}"
        reads = [{"request_range": {"key": "a", "revision": old}}] * 100
        etcd.connection.request("POST", "/v3/kv/txn", json.dumps(on_wire({"success": [{"request_put": {"key": key}}, *reads]})))
        other("kv/compaction", revision=now)
        answer = json.loads(etcd.connection.getresponse().read())
        if answer.get("code") != UNAVAILABLE:
            equal(answer.get("message", COMPACTED), COMPACTED)
            equal(other.get(key) is not None, "message" not in answer, f"whether it has written, with the answer {answer.get('message')}")


@test
def E20418_a_leader_that_was_paused_reads_nothing_old():
    nodes = etcd_cluster(partitions=1)
    for value in "12":
        leader = leader_of(nodes)
        etcd, rest = etcd_of(leader), others(nodes, leader)
        until_done(lambda etcd=etcd: etcd.put("a", "old"))
        with working(lambda leader=leader: until_done(lambda: etcd_of(leader).get("a"))), paused(leader):
            written = until_done(lambda rest=rest, value=value: etcd_of(leader_of(rest)).put("a", value))
            etcd.connection.request("POST", "/v3/kv/range", json.dumps(on_wire({"key": "a"})))
        answer = json.loads(etcd.connection.getresponse().read())
        if answer.get("code") != UNAVAILABLE:
            assert plain(answer)["kvs"][0]["mod_revision"] >= written, answer


if __name__ == "__main__":
    main()
