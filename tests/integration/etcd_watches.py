#!/usr/bin/env python3
"""Where a watch of etcd may begin, and what doesn't end it."""

# also under: asan

from backups import restore, take
from etcd_json import etcd_of, etcd_server, revision
from harness import Server, equal, main, ports, scaled, test, wait_for, working

COMPACTED = "etcdserver: mvcc: required revision has been compacted"


def goes_on_from(etcd, start: int) -> None:
    with etcd.watch(key="next", start_revision=start) as watch:
        written = etcd.put("next")
        answer = watch.read()
        equal([event["kv"]["mod_revision"] for event in answer.get("events", [])], [written], str(answer))


@test
def a_watch_begins_at_the_present_revision_however_old_that_is():
    server = etcd_server(flush_interval_ms=50, etcd_keyspaces="ann=own")
    etcd = etcd_of(server)
    etcd.put("a")
    now = etcd.put("a")
    with server.client() as c:
        for prefix in ("{own}:", "{plain}:"):
            c.pipeline([("HISTORY", "KEEP", prefix, 1)] + [("SET", f"{prefix}a", i) for i in range(3)])
        c.pipeline([("HISTORY", "KEEP", "{etcd}:", 1), ("DEBUG", "RELOAD")])

        def begins() -> list[int]:
            return [one[3] for one in c("HISTORY", "LIST")]

        wait_for("all is too old", lambda: min(begins()) >= 2 and begins()[2] == 3)
        equal(begins(), [now - 1, 2, 3])
    with etcd.watch(key="a", start_revision=now) as watch:
        equal(watch.events(1)[0]["kv"]["mod_revision"], now)
    with etcd.watch(key="a", start_revision=now - 1) as watch:
        equal(watch.read()["compact_revision"], now)


@test
def a_watch_begins_at_the_present_revision_after_a_drop_or_restore():
    server = etcd_server()
    etcd = etcd_of(server)
    last = etcd.put("a")
    with server.client() as c:
        c.pipeline([("HISTORY", "DROP", "{etcd}:"), ("FLUSHDB",)])
    now = revision(etcd("kv/range", key="a"))
    with etcd.watch(key="a", start_revision=last + 1) as watch:
        equal(watch.read()["compact_revision"], now, "it has missed the end of its key")
    goes_on_from(etcd, now)
    directory, _ = restore(take(server))
    etcd = etcd_of(Server(directory, etcd_port=ports.take()))
    goes_on_from(etcd, revision(etcd("kv/range", key="a")))


@test
def compact_ends_no_watch_that_keeps_up():
    server = etcd_server(partitions=1, cores=1)
    etcd, count = etcd_of(server), scaled(3000)
    with etcd.stream("watch") as watches, server.client() as c:
        for i in range(count):
            watches.send(create_request={"key": f"quiet/{i}", "prev_kv": True})
        assert all(watches.read()["created"] for _ in range(count))
        wait_for("they have begun", lambda: int(c.info()["history_feeds"]) == count)
        watches.send(progress_request={})
        equal(watches.read()["watch_id"], -1)
        with working(lambda: c.pipeline([("SET", "{etcd}:busy", 1)] * 4)):
            for _ in range(30):
                etcd("kv/compaction", revision=etcd.put("busy"))
        etcd.put("quiet/7")
        answer = watches.read()
        equal((answer.get("canceled"), answer.get("watch_id")), (None, 7))


@test
def a_watch_from_a_negative_revision_is_refused():
    etcd = etcd_of(etcd_server())
    etcd.put("a")
    with etcd.watch(key="a", start_revision=-1) as watch:
        equal([watch.created.get(name) for name in ("watch_id", "canceled", "cancel_reason")], [-1, True, COMPACTED])
        watch.send(create_request={"key": "a", "start_revision": 1})
        equal(len(watch.events(1)), 1)


if __name__ == "__main__":
    main()
