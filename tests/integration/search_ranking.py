#!/usr/bin/env python3
"""TEXT and VECTOR fields, as far as search_model.py doesn't cover them."""

# also under: asan

import json
import math
import random
import sqlite3
import struct

from distributed_loads import apart
from harness import Client, Server, equal, main, scaled, test, wait_for, working
from search_model import distance, floats, found, info


def with_texts(definition: str, *texts: str) -> Client:
    c = Server(partitions=4, cores=2).client()
    c("FT.CREATE", "i", *definition.split())
    for number, text in enumerate(texts):
        c("HSET", number, *(word for pair in zip("ab", text.split("/"), strict=False) for word in pair))
    return c


@test
def options_and_dialects_decide_which_texts_match():
    c = with_texts("SCHEMA a TEXT b TEXT INDEXEMPTY weight NUMERIC", "cold river/walking", "river of cold iron/", "iron/cold walk", "don't 3.14")
    cases = {
        "walk/": "02", "walk/VERBATIM": "2", "cold/INFIELDS 1 b": "2", "@a:cold/INFIELDS 1 b": "", "the/": "", "the iron/": "12", "the iron/NOSTOPWORDS": "",
        "cold river/INORDER": "0", "iron river/SLOP 0": "", "iron river/SLOP 1": "1", "iron cold/SLOP 0": "1", "iron cold/SLOP -1": "12", '@b:""/': "1",
        "@a:iron cold/": "1", "@a:iron cold/DIALECT 2": "12", "-cold river/": "23", "-cold river/DIALECT 2": "", "@b:iron|walk/": "02", "don't 3.14?/": "3",
        "'river cold'/": "01", "'river cold'/DIALECT 2": "1", "~iron/": "0123", "*ive*/": "01", "$p*/PARAMS 2 p ir": "12", "%$p%/PARAMS 2 p irn": "12",
        "$p/PARAMS 2 p iron|river": "1", "$p/PARAMS 2 p *": "", "iron $p/PARAMS 2 p the": "", "ismissing/": "", "iron cold/SLOP 1": "12",
    }  # fmt: skip
    for case, keys in cases.items():
        query, options = case.split("/")
        equal("".join(sorted(found(c, query, *options.split()))), keys, case)
    c = with_texts("LANGUAGE German STOPWORDS 1 DIE SCHEMA a TEXT", "die HÄUSER", "the haus")
    equal([found(c, "häusern"), found(c, "häusern", "LANGUAGE", "english"), found(c, "die"), found(c, "the")], ["01", "", "", "1"])


@test
def phrases_and_repeated_words_are_close_as_wholes():
    c = with_texts("SCHEMA a TEXT", "p q r s t", "p q x x r s x q r", "t q q p", "ΟΔΟΣ")
    cases = {'"p q" "r s" t': "0", '"r s" "p q"': "0", "p p s p p": "", "p q q t": "2", '(x|"q r") p s': "0", "(q t|z)=>{$slop:2}": "02", "οδος": "3"}
    for query, keys in cases.items():
        equal(found(c, query, "SLOP", 0, "DIALECT", 2, "SCORER", "DOCSCORE"), keys, query)
    equal([found(c, query, "SLOP", 1, "INORDER") for query in ('"p q" "r s" t', '"p q" "r s"', '"r s" "p q"')], ["0", "0", ""])
    equal(found(c, 'p (q|"q r") s', "SLOP", 0, "INORDER", "DIALECT", 2), "0")


@test
def a_search_waits_for_a_few_long_texts_and_lets_writes_pass():
    server = Server(partitions=1, cores=1, cluster_retry_timeout=60_000)
    c, other = server.client(), server.client()
    c.pipeline([("HSET", key, "a", " ".join(f"{key}w{number}" for number in range(3000))) for key in range(scaled(200))])
    with working(lambda: other("INCR", "count")):
        before, _, reply, after = c.pipeline([("INCR", "count"), "FT.CREATE i SCHEMA a TEXT".split(), "FT.SEARCH i 7w7 NOCONTENT".split(), ("INCR", "count")])
    assert reply == [1, b"7"] and after - before > 4, (reply, before, after)


@test
def sqlite_finds_the_same_texts():
    words = ["".join(random.choices("abcé", k=3)) for _ in range(30)]
    texts = [" ".join(random.choices(words, k=12)) for _ in range(200)]
    c, peer = with_texts("SCHEMA a TEXT", *texts), sqlite3.connect(":memory:")
    peer.execute("CREATE VIRTUAL TABLE t USING fts5(a, tokenize='unicode61 remove_diacritics 0')")
    peer.executemany("INSERT INTO t(rowid, a) VALUES (?, ?)", enumerate(texts))
    for a, b in (random.choices(words, k=2) for _ in range(50)):
        for ours, theirs in ((f'"{a} {b}"',) * 2, (f"{a[:2]}* -{b}", f"{a[:2]}* NOT {b}"), (f"({a} {b})=>{{$slop:2}}", f"NEAR({a} {b}, 2)")):
            keys = c("FT.SEARCH", "i", ours, "NOCONTENT", "LIMIT", 0, 200)[1:]
            equal(sorted(map(int, keys)), [row for (row,) in peer.execute("SELECT rowid FROM t(?) ORDER BY rowid", [theirs])], ours)


@test
def each_scorer_has_its_formula():
    c = with_texts("SCORE 0.5 SCHEMA a TEXT b TAG", "x y y z/t", "y x q q/u")
    bm25 = math.log(1.2) / 2
    cases = {
        ("x", "BM25STD"): [bm25] * 2, ("x", "BM25STD.TANH"): [math.tanh(bm25 / 4)] * 2, ("y", "TFIDF"): [0.5, 0.25], ("y", "TFIDF.DOCNORM"): [0.25, 0.125],
        ("y", "DOCSCORE"): [0.5, 0.5], ("x|y", "DISMAX"): [2, 1], ('x ~"x y"', "DISMAX"): [4, 1], ("x ~(@b:{u}=>{$weight: 5})", "DISMAX"): [6, 1],
    }  # fmt: skip
    for (query, scorer), scores in cases.items():
        reply = c("FT.SEARCH", "i", query, "SCORER", scorer, "WITHSCORES", "NOCONTENT")
        equal([round(float(score), 9) for score in reply[2::2]], [round(score, 9) for score in scores], f"{query} {scorer}")


@test
def changed_texts_leave_no_words():
    c = with_texts("SCHEMA a TEXT", "")
    for number in range(50):
        c("HSET", 0, "a", f"twice twice {number}walking")
        equal([info(c, "i")[name] for name in ("num_terms", "num_records")], [2, 2])
    c("HSET", 0, "a", "x " * 1_100_000)
    c("HSET", 1, "a", " ".join(map(str, range(50_001))))
    equal([info(c, "i")[name] for name in ("num_terms", "num_records", "hash_indexing_failures")], [0, 0, 2])


def nearest(c: Client, index: str, blob: bytes, query="*=>[KNN 10 @v $v AS d]") -> list[tuple]:
    reply = c("FT.SEARCH", index, query, "PARAMS", 2, "v", blob, "RETURN", 1, "d", "DIALECT", 2)
    return [(key, float(fields[1])) for key, fields in zip(reply[1::2], reply[2::2], strict=True)]


@test
def each_type_and_metric_gives_its_distance():
    c = Server().client()
    for name, code in {"FLOAT32": "f", "FLOAT64": "d", "FLOAT16": "e", "INT8": "b", "UINT8": "B", "BFLOAT16": ""}.items():
        a, b = (random.choices(range(256) if code == "B" else range(-128, 128), k=45) for _ in range(2))
        blobs = [struct.pack(f"<45{code}", *one) if code else b"".join(floats([x])[2:] for x in one) for one in (a, b)]
        product = sum(x * y for x, y in zip(a, b, strict=True))
        for metric, wanted in {"L2": distance(a, b), "IP": 1 - product, "COSINE": 1 - product / math.hypot(*a) / math.hypot(*b)}.items():
            c.pipeline([("FLUSHDB",), f"FT.CREATE i SCHEMA v VECTOR FLAT 6 TYPE {name} DIM 45 DISTANCE_METRIC {metric}".split(), ("HSET", "k", "v", blobs[0])])
            assert math.isclose(nearest(c, "i", blobs[1])[0][1], wanted, abs_tol=1e-6), (name, metric)
        equal(nearest(c, "i", blobs[0]), [(b"k", 0)])


@test
def sketches_find_the_same_neighbours_however_keys_are_partitioned():
    draw = random.Random(1)
    centres = [[draw.gauss(0, 1) for _ in range(300)] for _ in range(10)]
    blobs = [floats([x + draw.gauss(0, 2) for x in draw.choice(centres)]) for _ in range(530)]
    clients = [Server(partitions=1).client(), apart()[1].client()]
    for c in clients:
        c.pipeline([("HSET", number, "v", blob) for number, blob in enumerate([*blobs[30:], bytes(1200), floats([1e30] * 300)])])
    for metric in ("L2", "IP", "COSINE"):
        hits = 0
        for c in clients:
            c(*f"FT.CREATE {metric} SCHEMA v VECTOR HNSW 6 TYPE FLOAT32 DIM 300 DISTANCE_METRIC {metric}".split())
            wait_for("the index is built", lambda: not int(info(c, metric)["indexing"]))
        for blob in blobs[:30]:
            exact, ours = nearest(c, metric, blob, "*=>[KNN 10 @v $v HYBRID_POLICY ADHOC_BF AS d]"), nearest(c, metric, blob)
            equal(nearest(clients[0], metric, blob), ours)
            equal(nearest(c, metric, blob, f"@v:[VECTOR_RANGE {exact[4][1]} $v]=>{{$YIELD_DISTANCE_AS: d}}"), exact[:5])
            hits += len(set(exact) & set(ours))
        assert hits >= 297, (metric, hits)


@test
def a_document_counts_by_its_nearest_vector():
    c = Server(partitions=1).client()
    c(*"FT.CREATE i ON JSON SCHEMA $[*] AS v VECTOR HNSW 6 TYPE FLOAT32 DIM 256 DISTANCE_METRIC L2".split())
    for key, vectors in {"a": [[9] * 256, None, [1] * 256], "b": [[2] * 256], "c": [], "short": [[1]], "text": ["1"], "huge": [[1e300] * 256]}.items():
        c("JSON.SET", key, "$", json.dumps(vectors))
    equal((nearest(c, "i", floats([1] * 256), "*=>[KNN 1 @v $v AS d]"), info(c, "i")["hash_indexing_failures"]), ([(b"a", 0)], 3))


@test
def errors_name_their_cause():
    c = with_texts("SCHEMA a TEXT n NUMERIC v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2")
    parameters = ("PARAMS", 6, "v", floats([1]), "long", bytes(8), "nan", floats([math.nan]))
    queries = {
        '"open': 'expected "', "%word": "expected %", "@a:{x}": "takes words", "@a|n:x": "only TEXT", '@a:""': "INDEXEMPTY", "x=>{$weight: -1}": "from 0",
        "x=>{$colour: 1}": "`colour`", "x=>{$phonetic: true}": "support PHONETIC", "*=>[KNN 1 @v $long]": "size (8)", "*=>[KNN 1 @v $nan]": "NaN",
        "*=>[KNN -1 @v $v]": "count", "*=>[KNN 1 @n $v]": "VECTOR field", "*=>[KNN 1 @v $v AS n]": "already exists", "*=>[KNN 1 @v $v] x": "end the query",
        "@v:[VECTOR_RANGE -1 $v]": "negative", "@v:[1 2]": "VECTOR_RANGE", "@a:" * 2000 + "x": "1024 levels", "x." * 70_000: "65,536 terms",
    }  # fmt: skip
    for query, cause in queries.items():
        assert cause in (error := c.error("FT.SEARCH", "i", query, *parameters)), error
    assert "no KNN" in c.error("IFNONE", "i", "*=>[KNN 1 @v $v]", *parameters)
    requests = {
        "FT.SEARCH i * SORTBY v": "no order", "FT.SEARCH i x SCORER HAMMING": "support SCORER HAMMING", "FT.SEARCH i x INFIELDS 1 q": "`q`",
        "FT.CREATE x LANGUAGE chinese SCHEMA a TEXT": "LANGUAGE chinese", "FT.CREATE x SCHEMA a TEXT PHONETIC dm:en": "support PHONETIC",
        "FT.CREATE x LANGUAGE chinese SCHEMA a TAG": "LANGUAGE chinese",
        "FT.CREATE x SCHEMA a VECTOR FLAT 2 DIM 3": "needs TYPE", "FT.CREATE x SCHEMA a VECTOR FLAT 2 DIM 0": "1 to 32768",
    }  # fmt: skip
    for request, cause in requests.items():
        assert cause in (error := c.error(*request.split())), error


if __name__ == "__main__":
    main()
