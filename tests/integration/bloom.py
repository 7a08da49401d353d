#!/usr/bin/env python3
"""Bloom filters: their commands, their bits beside a model, and their ways through log, store, nodes and files."""

# also under: asan

import math
import random
import socket
import struct
from dataclasses import dataclass

from backups import restore, take
from distributed_loads import A, B, apart, are_apart, count_distributed, transaction
from harness import Client, ReplyError, Server, equal, main, scaled, temp_dir, test, wait_for
from nodes import lead_all, node, voters
from redis_servers import Redis, dump_payload, follow, import_data
from resp import encode
from shapes import settled

M, WORD = 0xC6A4A7935BD1E995, 2**64


def murmur(data: bytes, seed: int) -> int:
    state = seed ^ len(data) * M % WORD
    for at in range(0, len(data), 8):
        block = int.from_bytes(data[at : at + 8], "little")
        if at + 8 <= len(data):
            block = block * M % WORD
            block = (block ^ block >> 47) * M % WORD
        state = (state ^ block) * M % WORD
    state = (state ^ state >> 47) * M % WORD
    return state ^ state >> 47


@dataclass
class Layer:
    capacity: int
    error: float
    items: int = 0
    ones: int = 0  # all bits as one number

    def __post_init__(self):
        self.per_item = -math.log(self.error) / round(math.log(2) ** 2, 15)
        self.hashes = math.ceil(-math.log2(self.error))
        self.bits = (int(self.capacity * self.per_item) + 63) // 64 * 64

    def mask(self, a: int, b: int) -> int:
        return sum({1 << (a + i * b) % WORD % self.bits for i in range(self.hashes)})

    def data(self) -> bytes:
        return self.ones.to_bytes(self.bits // 8, "little")


class Model:
    def __init__(self, error: float, capacity: int, expansion: int = 2):
        self.settings = ("ERROR", error, "CAPACITY", capacity, "EXPANSION", expansion)
        self.expansion, self.layers = expansion, [Layer(capacity, error / 2)]

    def add(self, item: bytes) -> bool:
        a = murmur(item, M)
        b, last = murmur(item, a), self.layers[-1]
        if any(layer.mask(a, b) & ~layer.ones == 0 for layer in self.layers):
            return False
        if last.items == last.capacity:
            self.layers.append(last := Layer(last.capacity * self.expansion, last.error / 2))
        last.ones |= last.mask(a, b)
        last.items += 1
        return True

    def fields(self) -> list:
        fields: list = [sum(layer.items for layer in self.layers), len(self.layers), 5, self.expansion]
        for one in self.layers:
            fields += [one.capacity, one.error, one.hashes, one.per_item, one.bits, 0, one.data(), one.items]
        return fields

    def chunks(self) -> list[list]:
        chunks: list[list] = [[1, struct.pack("<QIII", *self.fields()[:4])]]
        for one in self.layers:
            chunks[0][1] += struct.pack("<QQQddIQx", one.bits // 8, one.bits, one.items, one.error, one.per_item, one.hashes, one.capacity)
            chunks.append([chunks[-1][0] + one.bits // 8, one.data()])
        return chunks


def chunks_of(c: Client, key: str) -> list[list]:
    chunks = [c("BF.SCANDUMP", key, 0)]
    while chunks[-1][0] != 0:
        chunks.append(c("BF.SCANDUMP", key, chunks[-1][0]))
    equal(chunks.pop(), [0, b""])
    return chunks


def payload(fields: list, encoding: int = 4) -> bytes:
    def length(n: int) -> bytes:
        if n < 2**14:
            return bytes([n]) if n < 64 else struct.pack(">H", 0x4000 | n)
        return struct.pack(">BI", 0x80, n) if n < 2**32 else struct.pack(">BQ", 0x81, n)

    body = b"\x07" + length(0x3016E5A289BEF800 | encoding)  # MBbloom--
    for field in fields:
        if isinstance(field, bytes):
            body += b"\x05" + length(len(field)) + field
        else:
            body += b"\x02" + length(field) if isinstance(field, int) else struct.pack("<Bd", 4, field)
    return dump_payload(body + b"\x00", 10)


class Filters:
    """Small filters that grow, large ones that take edits, and one with many false positives."""

    def __init__(self, c: Client):
        self.rng = random.Random(7)
        shapes = [(0.001, 3000, 2), (0.01, 600, 3), (0.01, 3, 2), (0.0001, 60, 1), (0.9, 2500, 2)]
        self.models = {key: Model(*shape) for key, shape in zip((A, B, "c", "d", "e"), shapes)}
        self.run(c, 200)

    def change(self) -> tuple[tuple, list[bool]]:
        key, model = self.rng.choice(list(self.models.items()))
        items = [self.rng.randbytes(self.rng.randrange(20)) for _ in range(self.rng.choice((1, 5, 40)))]
        items += self.rng.choices(items, k=self.rng.randrange(3))
        return ("BF.INSERT", key, *model.settings, "ITEMS", *items), [model.add(item) for item in items]

    def run(self, c: Client, count: int) -> None:
        requests, replies = zip(*(self.change() for _ in range(count)))
        equal(c.pipeline(list(requests)), list(replies))
        self.check(c)

    def check(self, c: Client) -> None:
        for key, model in self.models.items():
            equal(chunks_of(c, key), model.chunks(), key)


@test
def replies_in_both_protocols():
    for protocol, yes, no in ((2, 1, 0), (3, True, False)):
        c = Server().client()
        c("HELLO", protocol)
        for number, (request, expected) in enumerate([
            ("EXISTS k a", no), ("MEXISTS k a b", [no, no]), ("CARD k", 0), ("ADD k a", yes), ("ADD k a", no),
            ("MADD k b a b", [yes, no, no]), ("INSERT k NOCREATE ITEMS ITEMS", [yes]), ("MEXISTS k b c", [yes, no]), ("CARD k", 3),
            ("INFO k capacity", [100] if protocol == 2 else {"Capacity": 100}),
        ], 1):  # fmt: skip
            name, _, *rest = f"BF.{request}".split()
            for reply in (c(name, "k", *rest), *(transaction(c, ("ONCE", number), (name, "once", *rest))[1] for _ in range(2))):
                equal((reply, str(reply).count("True")), (expected, str(expected).count("True")), request)
    c("BF.RESERVE", "fixed", 0.001, 2, "NONSCALING")
    replies = c("BF.MADD", "fixed", "a", "b", "c", "a")
    equal([str(reply) for reply in replies], ["True", "True", "ERR non scaling filter is full", "False"])
    facts = c("BF.INFO", "fixed")
    assert 8 < facts.pop("Size") < 300
    equal(facts, {"Capacity": 2, "Number of filters": 1, "Number of items inserted": 2, "Expansion rate": None})
    equal(c("BF.DEBUG", "fixed"), [b"size:2", b"bytes:8 bits:64 hashes:10 capacity:2 size:2 ratio:0.001"])


@test
def bad_requests_change_nothing():
    c = Server().client()
    c("SET", "text", 1)
    c("BF.RESERVE", "k", 0.01, 2000, "EXPANSION", 32768)
    before, many = chunks_of(c, "k"), " ".join(map(str, range(10_000)))
    for words, requests in {
        "error rate": [f"RESERVE new {rate} 1" for rate in (0, 1, -1, "nan", "x", 5e-324)] + ["INSERT k ERROR 2 ITEMS a"],
        "capacity": ["RESERVE new .1 0", "RESERVE new .1 -1", "INSERT new CAPACITY ITEMS a"],
        "expansion": ["RESERVE new .1 1 EXPANSION -1", "RESERVE new .1 1 EXPANSION 32769"],
        "syntax": ["RESERVE new .1 1 EXPANSION", "RESERVE new .1 1 NOCREATE", "INSERT new FAST ITEMS a"],
        "combined": ["RESERVE new .1 1 NONSCALING EXPANSION 2", "INSERT k NOCREATE CAPACITY 5 ITEMS a"],
        "ITEMS": ["INSERT new NONSCALING ITEMS", "INSERT new CAPACITY 5", "INFO k COLOUR"],
        "64 MB in 1024": [f"RESERVE new .1 {WORD - 1}", f"MADD k {many}", f"INSERT new ERROR 1e-9 CAPACITY 1 EXPANSION 1 ITEMS {many}"],
        "item exists": ["RESERVE k .1 1"],
        "not found": ["INFO new", "SCANDUMP new 0", "LOADCHUNK new 2 x", "INSERT new NOCREATE ITEMS a"],
        "WRONGTYPE": ["RESERVE text .1 1", "MADD text a", "CARD text", "INFO text", "LOADCHUNK text 1 x"],
        "doesn't fit": ["LOADCHUNK k 0 x", "LOADCHUNK k 2 xx", f"LOADCHUNK k {before[1][0] + 1} xx"],
        "damaged": ["LOADCHUNK k 1 x"],
        "integer": ["SCANDUMP k -1"],
    }.items():
        for request in requests:
            assert words in (error := c.error(*f"BF.{request}".split())), (request[:60], error)
    equal((chunks_of(c, "k"), c("DBSIZE"), c("BF.EXISTS", "text", "a")), (before, 2, 0))


@test
def the_bits_are_those_in_the_manual_of_redis():
    c, model = Server().client(), Model(0.1, 10)
    c("BF.RESERVE", "k", 0.1, 10)
    equal(c("BF.ADD", "k", "item1"), model.add(b"item1"))
    header = struct.pack("<QIIIQQQddIQB", 1, 1, 5, 2, 8, 64, 1, 0.05, 6.2352242295726885, 5, 10, 0)
    expected = [[1, header], [9, sum(1 << bit for bit in (0, 11, 31, 42, 53)).to_bytes(8, "little")]]
    equal((chunks_of(c, "k"), model.chunks()), (expected, expected))


@test
def payloads_and_chunks_have_the_forms_of_redis():
    c = Server().client()
    for key, model in Filters(c).models.items():
        equal(c("DUMP", key), payload(model.fields()))
        c("RESTORE", "restored", 0, payload(model.fields()), "REPLACE")
        for chunk in model.chunks():
            c("BF.LOADCHUNK", "loaded", *chunk)
        equal([chunks_of(c, "restored"), chunks_of(c, "loaded")], [model.chunks()] * 2)
    unusual = payload([2**40, 1, 13, 0, 2**41, 0.5, 1, 1.5, 30, 0, b"1a34", 2**40])
    c("RESTORE", "unusual", 0, unusual)
    equal((c("DUMP", "unusual"), c("BF.CARD", "unusual")), (unusual, 2**40))


@test
def damaged_payloads_and_headers_are_refused():
    c, model = Server().client(), Model(0.1, 10)
    good, header = model.fields(), model.chunks()[0][1]
    wrong: list[list] = [[1], [0, 2, WORD - 1], [0, 1], [0, 2**32], [0, WORD - 1], [0.0, 1.0, math.nan, 1], [0, 2**31], [math.inf], [0, 65], [6], [b"", 7], [1]]
    damaged = [[*good[:at], value, *good[at + 1 :]] for at, values in enumerate(wrong) for value in values]
    for fields in [*damaged, *(good[:size] for size in range(len(good))), [*good, 0], [0, 0, 5, 2], [0, 1025, 5, 2, *good[4:] * 1025]]:
        assert "Bloom filter" in c.error("RESTORE", "k", 0, payload(fields)), fields
    assert "encoding 3" in c.error("RESTORE", "k", 0, payload(good, 3))
    for bad in [header + b"\0", *(header[:size] for size in range(len(header)))]:
        assert "damaged" in c.error("BF.LOADCHUNK", "k", 1, bad)
    equal(c("DBSIZE"), 0)
    # What passes for a header has to work.
    for at in range(len(header)):
        for byte in (b"\x00", b"\x10", b"\xff"):
            c.ask("BF.LOADCHUNK", "k", 1, header[:at] + byte + header[at + 1 :])
            reply = c.ask("BF.MADD", "k", *range(12))
            assert "64 MB" in str(reply) or all(c("BF.MEXISTS", "k", *range(12))), (at, reply)


@test
def filters_are_keys_like_others():
    server = Server(notify_keyspace_events="Kd")
    c, listener = server.client(), server.client()
    listener("SUBSCRIBE", "__keyspace@0__:k")
    c.pipeline([("BF.RESERVE", "k", 0.01, 1), ("EXPIRE", "k", 1000), ("BF.ADD", "k", 1), ("BF.ADD", "k", 1), ("BF.MADD", "k", 2, 3)])
    equal([message[2] for message in listener.read_n(3)], [b"bf.reserve", b"bf.add", b"bf.madd"])
    assert c("TTL", "k") > 900
    equal((c("TYPE", "k"), c("SCAN", 0, "TYPE", "MBbloom--", "COUNT", 10_000)[1]), ("MBbloom--", [b"k"]))
    c("ACL", "SETUSER", "reader", "on", ">pw", "~k", "+@bloom", "-@write")
    reader = server.client(user="reader", password="pw")
    assert all(reader.error(*request).startswith("NOPERM") for request in [("BF.CARD", "x"), ("BF.ADD", "k", 4), ("GET", "k")])
    c("BF.RESERVE", "large", 0.01, 3_000_000)
    assert 4_000_000 < c("MEMORY", "USAGE", "large") < 4_300_000
    c("CONFIG", "SET", "maxmemory", "3mb")
    wait_for("memory is full", lambda: str(c.ask("BF.ADD", "k", 1)).startswith("OOM"))
    equal(reader("BF.EXISTS", "k", 1), 1)
    c("DEL", "large")
    wait_for("there is room", lambda: c.ask("BF.ADD", "k", 4) == 1)


@test
def a_large_filter_logs_little_and_lets_others_run():
    server = Server(partitions=1, cores=1, flush_interval_ms=60_000)
    c, other, items = server.client(), server.client(), range(30_000)
    for key in ("k", "piecewise"):
        c("BF.RESERVE", key, 1e-30, 100_000)
    c("DEBUG", "RELOAD")
    equal(c.pipeline([("BF.ADD", "k", item) for item in items[:200]]), [1] * 200)
    assert 0 < int(c.info("holdfast")["persister_pending_bytes"]) < 200 * 100, c.info("holdfast")
    c.send("BF.MADD", "k", *items)
    served = 0
    while not c.has_reply():
        other("GET", "other")
        served += 1
    assert c.read() == [item >= 200 for item in items] and served > 3, served
    c.pipeline([("BF.MADD", "piecewise", *items[at : at + 1000]) for at in items[::1000]])
    for chunk in chunks_of(c, "piecewise"):
        c("BF.LOADCHUNK", "loaded", *chunk)
    server.kill()
    c = server.start().client()
    equal(c("DUMP", "loaded"), c("DUMP", "k"))


@test
def filters_survive_crashes_splits_and_leaving_memory():
    server = Server(partitions=2, flush_interval_ms=20, rebalance="no")
    filters = Filters(server.client())
    for number in range(4):
        with server.client() as c:
            if number == 1:
                c("CLUSTER", "SPLIT", 1)
            if number == 2:
                c("CONFIG", "SET", "resident-memory", 1)
                wait_for("they leave memory", lambda c=c: int(c.info("memory")["cold_keys"]) == len(filters.models))
            c("COPY", A, "copy")
            c("RENAME", "copy", A)
            filters.run(c, 200)
        settled(server)
        server.kill()
        filters.check(server.start().client())


@test
def a_request_that_is_taken_back_leaves_no_bit():
    server = Server(partitions=2, request_changes_limit="1mb")
    filters = Filters(c := server.client())
    script = "for _, key in ipairs(KEYS) do redis.call('BF.MADD', key, unpack(ARGV)) end redis.call('BF.RESERVE', 'large', 0.01, 2000000)"
    for count in (1, 30, 3000):
        additions = [("BF.MADD", key, *range(count)) for key in filters.models]
        assert "request-changes-limit" in str(transaction(c, *additions, ("BF.RESERVE", "large", 0.01, 2_000_000)))
        assert "request-changes-limit" in c.error("EVAL", script, len(filters.models), *filters.models, *range(count))
        filters.run(c, 20)
    filters.check(server.restart().client())


@test
def distributed_transactions_add_items():
    nodes = apart()
    clients = [each.client() for each in nodes]
    filters = Filters(clients[0])
    for number in range(scaled(60)):
        requests, replies = zip(*(filters.change() for _ in range(5)))
        equal(transaction(clients[number % 3], ("EXISTS", A, B), *requests), [2, *replies])
    assert are_apart(nodes) and count_distributed(nodes) > 0
    nodes[0].kill()
    wait_for("others lead", lambda: not isinstance(clients[1].ask("DBSIZE"), ReplyError))
    filters.run(clients[1], 50)


@test
def a_new_node_gets_filters():
    first = node(partitions=1)
    wait_for("it leads", lambda: voters(first, 1))
    filters = Filters(first.client())
    first.client()("DEBUG", "RELOAD")
    second = node(first, partitions=1)
    wait_for("it votes", lambda: voters(first, 2))
    lead_all(second, 1)
    filters.run(second.client(), 50)


@test
def backups_and_snapshot_files_have_filters():
    server = Server(partitions=2, dbfilename="keys.rdb")
    filters = Filters(server.client())
    filters.check(Server(restore(take(server), "--partitions", 3)[0]).client())
    server.client()("SAVE")
    directory, running = temp_dir() / "data", Server()
    for target in (("--dir", directory), ("--to", f"127.0.0.1:{running.port}")):
        code, said = import_data(server.directory / "keys.rdb", *target)
        assert code == 0 and f"{len(filters.models)} MBbloom--" in said, said
    filters.check(Server(directory).client())
    filters.check(running.client())


@test
def a_follower_gets_items_chunks_and_bases_with_their_expiry():
    source = Server()
    filters = Filters(c := source.client())
    there = follow(Server(), source)
    c("EXPIRE", B, 1000)
    filters.run(c, 400)
    for chunk in filters.models[B].chunks():
        c("BF.LOADCHUNK", "loaded", *chunk)
    c("BF.RESERVE", "last", 0.01, 1000)
    c("BF.LOADCHUNK", "last", 11, "bits")
    wait_for("it has all", lambda: there.ask("DUMP", "last") == c("DUMP", "last"))
    filters.check(there)
    equal((there("DUMP", "loaded"), there("PEXPIRETIME", B)), (c("DUMP", B), c("PEXPIRETIME", B)))
    equal(source.log_text().count("gets a snapshot"), 1)


@test
def commands_of_a_followed_redis_are_taken_as_sent():
    c = Server().client()
    requests = ["RESERVE k .01 1 NONSCALING", "ADD k a", "ADD k full", "MADD other a b", "INSERT other NOCREATE CAPACITY 5 ITEMS c"]
    snapshot = b"REDIS0010\xff" + bytes(8)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        c("REPLICAOF", *listener.getsockname())
        with listener.accept()[0] as link:
            for line in link.makefile("rb"):
                if line == b"PSYNC\r\n":
                    break
                link.sendall({b"PING\r\n": b"+PONG\r\n", b"REPLCONF\r\n": b"+OK\r\n", b"INFO\r\n": b"+OK\r\n"}.get(line, b""))
            listener.close()
            link.sendall(b"+FULLRESYNC %b 0\r\n$%d\r\n%b" % (b"a" * 40, len(snapshot), snapshot))
            link.sendall(b"".join(encode(*f"BF.{request}".split()) for request in requests))
            wait_for("it has all", lambda: c.ask("BF.CARD", "other") == 3)
    equal(c("BF.MEXISTS", "k", "a", "full"), [1, 0])


@test
def a_redis_without_the_module_does_not_take_over():
    server = Server()
    c, there = server.client(), follow(Redis(), server)
    c("SET", "last", 1)
    wait_for("it gets the stream", lambda: there("GET", "last") == b"1")
    c("BF.ADD", "k", 1)
    c("FAILOVER", "TIMEOUT", 20_000)
    wait_for("it is called off", lambda: "lacks the module bf" in server.log_text())


if __name__ == "__main__":
    main()
