"""The parts of tests/bench/run about TEXT and aggregations, beside SQLite, and about VECTOR, beside graphs."""

import argparse
import contextlib
import importlib
import importlib.util
import itertools
import random
import re
import socket
import sqlite3
import statistics
import string
import struct
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from own import await_rest
from searches import Requests, seconds_of, words
from servers import Server, encode

ONE_CORE = ["--cores", "1", "--partitions", "1", "--query-timeout", "60000"]


def timed(action: Callable[[], object]) -> float:
    began = time.monotonic()
    action()
    return time.monotonic() - began


def ask(server: Server, requests: Requests) -> tuple[float, list[set[int]]]:
    """Sends them one after the other. Returns the mean time in ms, and the numbers of the keys in each reply."""
    replies, encoded = [], [encode(*request) + encode(b"PING") for request in requests]
    with socket.create_connection(("127.0.0.1", server.port)) as link:
        began = time.monotonic()
        for request in encoded:
            link.sendall(request)
            reply = b""
            while not reply.endswith(b"+PONG\r\n"):
                reply += (got := link.recv(1 << 16))
                if not got or reply.startswith(b"-"):
                    raise SystemExit(f"{server.kind} answers {reply[:200]!r}")
            replies.append(reply)
        took = time.monotonic() - began
    return 1000 * took / len(requests), [set(map(int, re.findall(rb"k:(\d+)", reply))) for reply in replies]


def build(server: Server, index: str, schema: str) -> float:
    await_rest(server)
    return seconds_of(server, f"FT.CREATE {index} SCHEMA {schema}") + seconds_of(server, f"FT.SEARCH {index} * LIMIT 0 0")


def texts(options: argparse.Namespace) -> None:
    """A text has 100 of 50,000 made-up words, which follow Zipf's law without its first 30, the stop words."""
    vocabulary = ["".join(random.choices(string.ascii_lowercase, k=random.randint(4, 9))) for _ in range(50_000)]
    weights = list(itertools.accumulate(1 / (30 + rank) for rank in range(len(vocabulary))))
    rows = [(" ".join(random.choices(vocabulary, cum_weights=weights, k=100)), n % 100, n) for n in range(500 if options.smoke else 100_000)]

    def show(name: str, own_ms: float, peer_ms: float) -> None:
        print(f"  {name:44}{own_ms:10.2f}{peer_ms:10.2f}{peer_ms / own_ms:8.2f}", flush=True)

    print(f"{f'{len(rows)} texts':46}{'ms':>10}{'SQLite':>10}{'ratio':>8}")
    with contextlib.closing(Server("holdfast", ONE_CORE)) as ours, contextlib.closing(sqlite3.connect(":memory:")) as peer:
        ours.start()
        ours.send([*words(f"HSET k:{n} g {group} n {n} t"), text.encode()] for text, group, n in rows)
        peer.executescript("CREATE TABLE plain(t, g, n); CREATE VIRTUAL TABLE i USING fts5(t, content=plain, tokenize=porter)")
        peer.executemany("INSERT INTO plain VALUES (?, ?, ?)", rows)
        without = ours.used_bytes()
        show("to index them", 1000 * build(ours, "i", "t TEXT"), 1000 * timed(lambda: peer.executescript("INSERT INTO i(i) VALUES ('rebuild')")))
        print(f"  the index takes {(ours.used_bytes() - without) / len(rows):.0f} bytes a text")
        pairs = [random.sample(random.choice(rows)[0].split(), 2) for _ in range(1000)]
        for name, own, theirs in (("both", " ", " AND "), ("either", "|", " OR ")):
            began = time.monotonic()
            for pair in pairs:
                peer.execute("SELECT rowid FROM i(?) ORDER BY bm25(i) LIMIT 10", [theirs.join(pair)]).fetchall()
            peer_ms = 1000 * (time.monotonic() - began) / len(pairs)
            show(f"the best ten for {name} of two words", ask(ours, [[b"FT.SEARCH", b"i", own.join(pair).encode(), b"NOCONTENT"] for pair in pairs])[0], peer_ms)
        build(ours, "a", "g TAG n NUMERIC")
        peer_ms = 100 * timed(lambda: [peer.execute("SELECT g, count(*), sum(n) FROM plain GROUP BY g").fetchall() for _ in range(10)])
        show("count and sum in 100 groups", ask(ours, [words("FT.AGGREGATE a * GROUPBY 1 @g REDUCE COUNT 0 REDUCE SUM 1 @n")] * 10)[0], peer_ms)


def made_up(count: int) -> list[bytes]:
    """Of 768 dimensions, in 48 pieces. A vector has 70 % of the pieces of its topic, which has 100 vectors."""
    pieces = [struct.pack("<16f", *(random.gauss(0, 1) for _ in range(16))) for _ in range(10_000)]
    topics = [random.choices(pieces, k=48) for _ in range(count // 100)]
    return [b"".join(piece if random.random() < 0.7 else random.choice(pieces) for piece in random.choice(topics)) for _ in range(count)]


def report(truth: list[set[int]], name: str, add_s: float, query_ms: float, found: list[set[int]]) -> None:
    share = statistics.mean(len(a & b) / len(a) for a, b in zip(truth, found, strict=True))
    print(f"  {name:34}{1e6 * add_s:10.0f}{query_ms:10.2f}{100 * share:8.1f}", flush=True)


def graphs(stored: list[bytes], queries: list[bytes], truth: list[set[int]]) -> None:
    with contextlib.closing(Server("redis")) as redis:
        redis.start()
        if redis.command(b"VCARD", b"set").startswith(b":"):
            add_s = timed(lambda: redis.send([b"VADD", b"set", b"FP32", blob, b"k:%d" % n] for n, blob in enumerate(stored))) / len(stored)
            report(truth, "Redis's VADD and VSIM", add_s, *ask(redis, [[b"VSIM", b"set", b"FP32", blob] for blob in queries]))
    if importlib.util.find_spec("hnswlib") is None:
        return
    items, wanted = (memoryview(b"".join(some)).cast("f", (len(some), len(some[0]) // 4)) for some in (stored, queries))
    graph = importlib.import_module("hnswlib").Index("cosine", len(stored[0]) // 4)
    graph.init_index(len(stored), M=16, ef_construction=200)
    add_s = timed(partial(graph.add_items, items, num_threads=1)) / len(stored)
    for width in (10, 40, 100):
        graph.set_ef(width)
        began, labels = time.monotonic(), graph.knn_query(wanted, k=10, num_threads=1)[0].tolist()
        report(truth, f"hnswlib, ef {width}, without a socket", add_s, 1000 * (time.monotonic() - began) / len(queries), list(map(set, labels)))


def compare_vectors(blobs: list[bytes]) -> None:
    queries = blobs[-min(500, len(blobs) // 5) :]
    stored, truth = blobs[: -len(queries)], list[set[int]]()
    print(f"{f'{len(stored)} vectors of {len(blobs[0]) // 4}':36}{'add, µs':>10}{'query, ms':>10}{'found':>8}")
    for algorithm in ("FLAT", "HNSW"):
        with contextlib.closing(Server("holdfast", ONE_CORE)) as ours:
            ours.start()
            build(ours, "i", f"v VECTOR {algorithm} 6 TYPE FLOAT32 DIM {len(blobs[0]) // 4} DISTANCE_METRIC COSINE")
            add_s = timed(partial(ours.send, ([b"HSET", b"k:%d" % n, b"v", blob] for n, blob in enumerate(stored)))) + seconds_of(ours, "FT.INFO i")
            await_rest(ours)
            query_ms, found = ask(ours, [[b"FT.SEARCH", b"i", b"*=>[KNN 10 @v $v]", *words("NOCONTENT PARAMS 2 v"), blob] for blob in queries])
            report(truth := truth or found, algorithm, add_s / len(stored), query_ms, found)
    graphs(stored, queries, truth)


def vectors(options: argparse.Namespace) -> None:
    for dimensions, file in options.embeddings:
        data, size = Path(file).read_bytes(), 4 * int(dimensions)
        compare_vectors([data[at : at + size] for at in range(0, len(data), size)])
    if not options.embeddings:
        compare_vectors(made_up(300 if options.smoke else 100_500))
