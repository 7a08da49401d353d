#!/usr/bin/env python3
"""JSON documents on their ways: log and store, other nodes, backups, and Redis's files and stream."""

# also under: asan

import struct

from backups import restore, take
from distributed_loads import KEYS, A, B, apart, are_apart, count_distributed, transaction
from harness import ReplyError, Server, equal, long, main, scaled, temp_dir, test, wait_for
from json_model import Documents, text
from nodes import lead_all, node, voters
from redis_servers import Redis, dump_payload, follow, import_data
from shapes import settled


def filled(server: Server) -> Documents:
    documents = Documents(KEYS)
    with server.client() as c:
        documents.run(c, 300)
    return documents


@test
def documents_survive_crashes_splits_and_leaving_memory():
    server = Server(partitions=2, flush_interval_ms=20, rebalance="no")
    documents = filled(server)
    for number in range(4):
        with server.client() as c:
            if number == 1:
                c("CLUSTER", "SPLIT", 1)
            if number == 2:
                c("CONFIG", "SET", "resident-memory", 1)
                wait_for("they leave memory", lambda c=c: int(c.info("memory")["cold_keys"]) == len(documents.values))
            documents.run(c, 200)
        settled(server)
        server.kill()
        documents.check(server.start().client())


@test
def a_small_change_of_a_large_document_logs_little():
    server = Server(partitions=1, flush_interval_ms=60_000)
    c = server.client()
    rows = [{"n": 0, "text": "x" * 80} for _ in range(10_000)]
    c("JSON.SET", "k", "$", text(rows))
    c("DEBUG", "RELOAD")
    c("RENAME", "k", "other")
    c("RENAME", "other", "k")
    for i in range(200):
        c("JSON.NUMINCRBY", "k", f"$[{i * 37}].n", 1)
        rows[i * 37]["n"] += 1
    assert 0 < int(c.info("holdfast")["persister_pending_bytes"]) < 200 * 300, c.info("holdfast")
    c("COPY", "k", "copy")
    c("JSON.DEL", "copy", "$[0]")
    equal(server.restart().client()("JSON.GET", "copy"), text(rows[1:]))


@test
def a_request_that_is_taken_back_leaves_no_edit():
    server = Server(partitions=2, request_changes_limit="1mb")
    documents, c = filled(server), server.client()
    for _ in range(5):
        edits = [("JSON.MERGE", key, "$", '{"new":1,"a":null}') for key in KEYS]
        assert isinstance(transaction(c, *edits, ("SET", A, "x" * 2_000_000)), ReplyError)
        documents.check(c)
        documents.run(c, 40)
    documents.check(server.restart().client())


@test
def distributed_transactions_edit_documents():
    nodes, documents = apart(), Documents(KEYS)
    clients = [each.client() for each in nodes]
    for number in range(scaled(150)):
        changes = [documents.change() for _ in range(5)]
        replies = transaction(clients[number % 3], ("EXISTS", A, B), *(request for request, _ in changes))
        equal(replies[1:], [reply for _, reply in changes])
    assert are_apart(nodes) and count_distributed(nodes) > 0
    nodes[0].kill()
    wait_for("others lead", lambda: not isinstance(clients[1].ask("DBSIZE"), ReplyError))
    documents.run(clients[1], 100)
    documents.check(clients[2])


@test
def a_new_node_gets_documents_also_those_in_memory():
    first = node(partitions=1)
    wait_for("it leads", lambda: voters(first, 1))
    documents, cached, cache = filled(first), Documents(KEYS), first.client(db=1)
    cache("FLUSHDB", "MEMORY")
    cached.run(cache, 200)
    cache("DEBUG", "RELOAD")
    second = node(first, partitions=1)
    wait_for("it votes", lambda: voters(first, 2))
    lead_all(second, 1)
    for db, each in enumerate((documents, cached)):
        each.run(second.client(db=db), 100)
        each.check(second.client(db=db))


@test
def backups_and_snapshot_files_have_documents():
    server = Server(partitions=2, dbfilename="keys.rdb")
    documents = filled(server)
    documents.check(Server(restore(take(server), "--partitions", 3)[0]).client())
    server.client()("SAVE")
    directory, running = temp_dir() / "data", Server()
    for target in (("--dir", directory), ("--to", f"127.0.0.1:{running.port}")):
        code, said = import_data(server.directory / "keys.rdb", *target)
        assert code == 0 and f"{len(documents.values)} ReJSON-RL" in said, said
    documents.check(Server(directory).client())
    documents.check(running.client())


@test
def a_follower_gets_edits_as_commands():
    source = Server()
    documents, c = filled(source), source.client()
    there = follow(Server(), source)
    for number in range(scaled(20)):
        documents.run(c, 60)
        c("SET", "last", number)
        wait_for("it has all", lambda number=number: there.ask("GET", "last") == b"%d" % number)
        documents.check(there)
    equal(source.log_text().count("gets a snapshot"), 1)


@long
@test
def a_follower_takes_a_merge_that_is_too_large_halfway():
    source = Server()
    c = source.client()
    c("JSON.SET", "k", "$", text({"stays": "x" * 60_000_000, "old": "x" * 4_000_000}))
    there = follow(Server(), source)
    c("JSON.MERGE", "k", "$", text({"new": "x" * 4_000_000, "old": None}))
    wait_for("it has the merge", lambda: there.ask("JSON.OBJKEYS", "k") == [b"stays", b"new"])
    equal(source.log_text().count("gets a snapshot"), 1)


@test
def a_redis_without_the_module_does_not_take_over():
    server = Server()
    c, there = server.client(), follow(Redis(), server)
    c("SET", "last", 1)
    wait_for("it gets the stream", lambda: there("GET", "last") == b"1")
    c("JSON.SET", "k", "$", 1)
    c("FAILOVER", "TIMEOUT", 20_000)
    wait_for("it is called off", lambda: "lacks the module ReJSON" in server.log_text())
    equal((c("JSON.NUMINCRBY", "k", ".", 1), there.info("replication")["role"]), (b"2", "slave"))


def of_redis(encoding: int, value: bytes) -> bytes:
    """The type 7, the id of ReJSON-RL, one string, and the end."""
    length = bytes([len(value)]) if len(value) < 64 else b"\x80" + len(value).to_bytes(4, "big")
    return dump_payload(b"\x07\x81" + (0x45E25238DF912C00 | encoding).to_bytes(8, "big") + b"\x05" + length + value + b"\x00", 10)


@test
def payloads_have_the_forms_of_redis():
    c = Server().client()
    c("RESTORE", "k", 0, of_redis(3, b'{"a": [1.50]}'))
    equal(c("DUMP", "k"), of_redis(3, b'{"a":[1.5]}'))
    for cbor, expected in {
        b"\xa2\x61a\x83\xf4\xf5\xf6\x62\xc3\xa9\x39\x01\x00": '{"a":[false,true,null],"é":-257}',
        b"\x9f\x7f\x61a\x61\n\xff\xbf\xff\x1b" + b"\xff" * 9: '["a\\n",{},18446744073709551615]',
        struct.pack(">BBeBfBd", 0x83, 0xF9, -1.5, 0xFA, 100000, 0xFB, 0.1): "[-1.5,100000.0,0.1]",
        b"\xd8\x40\x42\x01\xff": "[1,255]",
        b"\xd8\x4d\x44" + struct.pack("<2h", -2, 300): "[-2,300]",
        b"\xd8\x42\x44" + struct.pack(">I", 70000): "[70000]",
        b"\xd8\x54\x42" + struct.pack("<e", 0.25): "[0.25]",
        b"\xd8\x55\x48" + struct.pack("<2f", 0.1, 2): "[0.1,2.0]",
        b"\xd8\x56\x48" + struct.pack("<d", 1e300): "[1e300]",
        b"\xda\x00\x01\x00\x00\x42\xc0\x3f": "[1.5]",
    }.items():
        c("RESTORE", "k", 0, of_redis(4, cbor), "REPLACE")
        equal(c("JSON.GET", "k").decode(), expected)
    for encoding, value, words in [
        (3, b"{", "invalid JSON"), (5, b"1", "encoding 5"), (4, b"\x81" * 100_000, "128 levels"), (4, b"\x61\xff", "UTF-8"),
        (4, b"\x9b" + b"\xff" * 8, "CBOR"), (4, b"\xa1\x01\x01", "CBOR"), (4, b"\xd8\x55\x41\x00", "CBOR"), (4, b"\x01\x01", "CBOR"),
    ]:  # fmt: skip
        assert words in (error := c.error("RESTORE", "bad", 0, of_redis(encoding, value))), error


if __name__ == "__main__":
    main()
