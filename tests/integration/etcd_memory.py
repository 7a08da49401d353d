#!/usr/bin/env python3
"""How much memory the calls of the etcd port can take."""

# also under: asan

import contextlib
import socket

from etcd_frames import PREFACE, cancel, field, frame, grpc_call, grpc_message
from etcd_json import Etcd, etcd_of, etcd_server, prefix
from harness import SLOWNESS, Server, equal, long, main, test, wait_for


def connect(etcd: Etcd) -> socket.socket:
    connection = socket.create_connection(("127.0.0.1", etcd.port), timeout=30 * SLOWNESS)
    connection.sendall(PREFACE)
    return connection


def stays_below(server: Server, megabytes: int) -> None:
    assert SLOWNESS > 1 or server.peak_kb() < megabytes << 10, server.peak_kb()


def calls_of(c, step: str) -> int:
    return int(c.info("commandstats").get(f"cmdstat_etcd|{step}", "calls=0,").split(",")[0].split("=")[1])


@test
def large_answers_that_nobody_reads_wait_for_room():
    server = etcd_server(cores=1)
    etcd = etcd_of(server)
    etcd("lease/grant", ID=1, TTL=1000)
    etcd.put("e/1", "x" * 100_000)
    etcd("kv/txn", success=[{"request_put": {"key": str(i).ljust(1000, "k"), "lease": 1}} for i in range(100)])
    for path, message, step, places in (
        ("/v3electionpb.Election/Leader", field(1, b"e"), "txnread", 128),
        ("/v3electionpb.Election/Observe", field(1, b"e"), "txnread", 128),
        ("/etcdserverpb.Lease/LeaseTimeToLive", field(1, 1) + field(2, 1), "timetolive", 8),
    ):
        with server.client() as c, connect(etcd) as connection:
            c("CONFIG", "RESETSTAT")
            c("DEL", "{etcd}:last")
            calls = b"".join(grpc_call(2 * i + 1, path, message) for i in range(1000))
            connection.sendall(calls + grpc_call(2001, "/etcdserverpb.KV/Put", field(1, b"last")))
            wait_for("the call behind them is done", lambda c=c: c("EXISTS", "{etcd}:last"))
            assert 0 < calls_of(c, step) <= places + 1, c.info("commandstats")


@test
def observers_that_are_not_read_hold_up_no_read():
    server = etcd_server(cores=1)
    etcd = etcd_of(server)
    etcd.put("e/1", "x" * 100_000)
    etcd.put("a", "the value")
    with server.client() as c, connect(etcd) as connection:
        connection.sendall(frame(8, 0, 0, (1 << 30).to_bytes(4, "big")))  # a window for the connection, not for its streams
        connection.sendall(b"".join(grpc_call(2 * i + 1, "/v3electionpb.Election/Observe", field(1, b"e")) for i in range(200)))
        wait_for("they have all places", lambda: calls_of(c, "txnread") >= 128)
        connection.sendall(grpc_call(1001, "/etcdserverpb.KV/Range", field(1, b"a")))
        heard = b""
        while b"the value" not in heard:
            more = connection.recv(1 << 20)
            assert more, "it is closed"
            heard = heard[-10:] + more


@test
def more_observers_than_places_all_hear_of_a_leader():
    server = etcd_server(cores=1)
    etcd = etcd_of(server)
    etcd.put("other")
    with server.client() as c, connect(etcd) as connection:
        connection.sendall(b"".join(grpc_call(2 * i + 1, "/v3electionpb.Election/Observe", field(1, b"e")) for i in range(300)))
        wait_for("all have looked", lambda: calls_of(c, "txnread") == 300)
        etcd.put("e/1", "the leader")
        heard = b""
        while heard.count(b"the leader") < 300:
            more = connection.recv(1 << 16)
            assert more, "the connection is closed"
            heard += more


@test
def a_watch_keeps_only_what_it_needs_of_its_request():
    server = etcd_server(cores=1)
    etcd = etcd_of(server)
    etcd.put("a")
    create = field(1, field(1, b"a") + field(5, b"\0" * 400_000) + field(99, b"x" * 400_000))
    with server.client() as c, connect(etcd) as connection:
        for count in range(1, 101):
            connection.sendall(grpc_message(1, create, False) if count > 1 else grpc_call(1, "/etcdserverpb.Watch/Watch", create, False))
            wait_for("it is made", lambda count=count: int(c.info("holdfast")["history_feeds"]) == count)
        assert SLOWNESS > 1 or int(c.info("memory")["allocator_allocated"]) < 35 << 20, c.info("memory")


@test
def requests_of_a_stream_count_until_they_are_answered():
    server = etcd_server(cores=1)
    etcd = etcd_of(server)
    etcd("lease/grant", ID=1, TTL=1000)
    keep = field(1, 1) + field(99, b"x" * 900_000)
    with server.client() as c, connect(etcd) as connection:
        c("CLIENT", "PAUSE", 600_000, "WRITE")
        connection.sendall(grpc_call(1, "/etcdserverpb.Lease/LeaseKeepAlive", keep, False) + grpc_message(1, keep, False) * 90)
        # The only frame of headers that can come is the call's end.
        answers = connection.makefile("rb")
        while (head := answers.read(9))[3] != 1:
            answers.read(int.from_bytes(head[:3], "big"))
        equal(head[4] & 1, 1)


@test
def campaigns_that_are_given_up_do_not_pile_up():
    server = etcd_server(cores=1)
    etcd = etcd_of(server)
    etcd("lease/grant", ID=1, TTL=1000)
    etcd("lease/grant", ID=2, TTL=1000)
    first = etcd("election/campaign", name=b"e", lease=2)["leader"]["key"]
    claim = field(1, b"e") + field(2, 1) + field(3, b"x" * 900_000)
    with server.client() as c, connect(etcd) as connection:
        c("CLIENT", "PAUSE", 600_000, "WRITE")
        for stream in range(1, 400, 2):
            connection.sendall(grpc_call(stream, "/v3electionpb.Election/Campaign", claim) + cancel(stream))
        equal(etcd.error("lock/lock", name=b"door", lease=1), "too many requests")
        stays_below(server, 120)
        c("CLIENT", "UNPAUSE")
        etcd.put("behind them")
        wait_for("the line is left", lambda: etcd.keys("e/") == [first] and calls_of(c, "txndelete") == calls_of(c, "txn") - 1)
    equal(etcd("lock/lock", name=b"door", lease=1)["key"], "door/1")


@long
@test
def lists_of_everything_take_turns():
    server = etcd_server(cores=1)
    etcd = etcd_of(server)
    etcd.put("first")
    with server.client() as c, contextlib.ExitStack() as stack:
        c.pipeline([("SET", f"{{etcd}}:{i}", "x" * 100_000) for i in range(150)])
        for _ in range(100):
            stack.enter_context(etcd.stream("kv/range", **prefix("")).end())
        equal(etcd.get("first")["version"], 1, "small ones go on")
        wait_for("who reads nothing is closed", lambda: "others wait while it leaves" in server.log_text())
        stays_below(server, 680)
    equal(len(Etcd(etcd.port).keys()), 151)


@test
def a_compaction_holds_when_its_key_is_not_in_memory():
    server = etcd_server(resident_memory=1)
    etcd = etcd_of(server)
    before, compacted, last = (etcd.put("k", value) for value in "abc")
    etcd("kv/compaction", revision=compacted)
    with server.client() as c:
        c("DEBUG", "RELOAD")
    server.kill()
    server.start()
    etcd = etcd_of(server)
    assert "compacted" in etcd.error("kv/range", key="k", revision=before)
    assert "compacted" in etcd.error("kv/compaction", revision=compacted)
    etcd("kv/range", key="k", revision=compacted)
    etcd("kv/compaction", revision=last)


if __name__ == "__main__":
    main()
