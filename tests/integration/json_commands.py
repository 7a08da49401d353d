#!/usr/bin/env python3
"""JSON.*: texts, paths, replies in both protocols, errors and limits."""

# size: quick
# also under: asan

import json

from harness import Client, ReplyError, Server, equal, main, scaled, test
from json_model import Documents, text

SHOP = {"name": "Nook", "open": True, "shelf": [{"id": 1, "price": 4.5, "tags": ["tea"]}, {"id": 2, "price": 12, "tags": []}], "rent": {"price": 900}}


def with_shop(**options) -> Client:
    c = Server().client(**options)
    c("JSON.SET", "k", "$", text(SHOP))
    return c


def refused(c: Client, words: str, *request) -> None:
    before = c("OBJECT", "REVISION", "k")
    error = c.error(*request)
    assert words in error, (str(request)[:200], error)
    equal(c("OBJECT", "REVISION", "k"), before)


@test
def texts_become_canonical():
    c = Server().client()
    for given, kept in {
        ' { "b" : [ 1 , { } , [ ] ] ,\n"a":null, "\\u0062":\ttrue } ': '{"b":true,"a":null}',
        '[ {"a":1,"a":{"x":1,"x":2}} , 3]': '[{"a":{"x":2}},3]',
        '"\\/\\u00e9\\ud83d\\ude00\\u000a\\u001F\\u0022"': '"/é😀\\n\\u001f\\""',
        "[2.0,2.50,-0,1e2,1E16,1e15,0.00001,0.000001,1e-999]": "[2.0,2.5,-0.0,100.0,1e16,1000000000000000.0,0.00001,1e-6,0.0]",
        "[-9223372036854775808,18446744073709551615,18446744073709551616]": "[-9223372036854775808,18446744073709551615,1.8446744073709552e19]",
    }.items():
        c("JSON.SET", "k", "$", given)
        equal(c("JSON.GET", "k").decode(), kept)
    for bad in ["", " ", "word", "1,2", "1]", "1],[2", "[1", "[1,]", '{"a"}', '["a":1]', "01", "1.", "nul", '"\\ud800"', '"\n"', b'"\xff"', "1 2", "1\0"]:
        refused(c, "invalid JSON", "JSON.SET", "k", "$", bad)
    refused(c, "1.79e308", "JSON.SET", "k", "$", "1e999")


@test
def common_mistakes_are_named():
    c = with_shop()
    for encoding in ("utf-16", "utf-16-le", "utf-16-be", "utf-32"):
        refused(c, "UTF-16", "JSON.SET", "k", "$", '{"a": "é"}'.encode(encoding))
    for bad, words in {
        '\ufeff{"a": 1}': "offset 0: it has a byte-order mark",
        '{"a": NaN}': "offset 6: JSON has no NaN",
        '["NaN", -1, Infinity]': "no Infinity",
        "-Infinity": "no Infinity",
        '{"a": true // 5" wide\n}': "no comments",
        '/* a */ {"a": 1}': "no comments",
        '```json\n{"a": 1}\n```': "Markdown fence",
        '{"a": [null, "\\"", ]}': "trailing commas",
        '{"a": 1,\n}': "trailing commas",
        "['http://a', 1,]": "double quotes",
        '["//", ",]", word]': "double quotes",
    }.items():
        refused(c, words, "JSON.SET", "k", "$", bad)
        refused(c, words, "JSON.ARRAPPEND", "k", "$.shelf", bad)


@test
def paths_select():
    c = with_shop()
    for path, expected in {
        "$..price": [4.5, 12, 900],
        "$.shelf[::-1].id": [2, 1],
        "$.shelf.[0,0,-1]['id']": [1, 1, 2],
        "$.shelf[1:].*": [2, 12, []],
        "$.shelf[?@.price == 12.0 || !@.id].id": [2],
        "$.shelf[?(@.price < $.rent.price && length(@.tags) > 0)].id": [1],
        "$.shelf[?@.none != 1 && count(@..*) >= 4].id": [1],
        "$[?match(@, 'N.o')]": [],
        "$[?search(@, 'N.o')]": ["Nook"],
        '$[?@ =~ "(?i)^n\\w+$"]': ["Nook"],
        "$.name[0]": [],
        "shelf[1].id": 2,
        "['rent'].price": 900,
        "..id": 1,
    }.items():
        equal(json.loads(c("JSON.GET", "k", path)), expected, path)
    for bad in ["", "$.", "$[", "$['a", "$[?@.a ==]", "$[?1]", "$[?@.* != 1]", "$[?sum(@) == 1]", "$[?@.a + 1 == 2]", "$.a b", b"$.\xff", b"$.\xed\xa0\x80", b"$.\xe0\x80\x80", "$['\\ud800']"]:
        refused(c, "invalid JSON path", "JSON.DEL", "k", bad)


@test
def replies_have_the_form_of_their_path_and_protocol():
    server = Server()
    for resp in (2, 3):
        c = server.client(resp=resp)
        for number, (request, *forms) in enumerate([
            (("GET", "name", ".open", "name"), b'{"name":"Nook",".open":true}'),
            (("GET", "name", "$.none"), b'{"name":["Nook"],"$.none":[]}'),
            (("GET", "INDENT", "-", "NEWLINE", "/", "SPACE", " ", "$.shelf[1]"), b'[/-{/--"id": 2,/--"price": 12,/--"tags": []/-}/]'),
            (("MGET", "none", "$.name"), [b'["Nook"]', None]),
            (("TYPE", "$..price"), [b"number", b"integer", b"integer"], [[b"number", b"integer", b"integer"]]),
            (("TYPE", "none"), None, [None]),
            (("NUMINCRBY", "$.shelf[0].*", 1), b"[2,5.5,null]", [2, 5.5, None]),
            (("NUMMULTBY", "..price", 2), b"1800", [1800]),
            (("TOGGLE", "open"), b"false"),
            (("STRLEN", "$.*"), [4, None, None, None]),
            (("OBJKEYS", "$.*"), [None, None, None, [b"price"]]),
            (("OBJLEN", "none"), None),
            (("ARRLEN", "shelf"), 2),
            (("ARRINDEX", "shelf", '{"tags":[],"price":12,"id":2}'), 1),
            (("ARRINDEX", "$..tags", '"tea"', 0, -1), [-1, -1]),
            (("ARRPOP", "$..tags"), [b'"tea"', None]),
            (("RESP", "shelf[1]"), ["{", b"id", 2, b"price", 12, b"tags", ["["]]),
            (("SET", "$.name", 1, "NX"), None),
            (("SET", "$.none", 1, "XX"), None),
            (("SET", "$.none.deeper", 1), None),
            (("CLEAR", "$.shelf[*].*"), 5),
            (("FORGET", "$..*"), 4),
        ]):  # fmt: skip
            request = (f"JSON.{request[0]}", "k", *request[1:])
            expected = forms[-1 if resp == 3 else 0]
            c("JSON.SET", "k", "$", text(SHOP))
            equal(c(*request), expected, str(request))
            c("JSON.SET", "k", "$", text(SHOP))
            # With RESP3, a write's reply is the one that was kept in the first round.
            equal(c.pipeline([("MULTI",), ("ONCE", number), request, ("EXEC",)])[-1], ["OK", expected], str(request))


@test
def nested_and_repeated_matches_are_edited_once():
    c = Server().client()
    for padding in ("", "p" * 5000):
        c("JSON.SET", "k", "$", text({"p": padding, "a": [[1], [2, [3]]]}))
        c("JSON.ARRINSERT", "k", "$..*", 0, 0)
        equal(c("JSON.GET", "k", "a"), b"[0,[0,1],[0,2,[0,3]]]")
        equal(c("JSON.NUMINCRBY", "k", "$.a[0,0]", 5), b"[5,5]")
        equal(c("JSON.DEL", "k", "$..[1,1]"), 3)
        c("JSON.MSET", "k", "$.b", "{}", "k", "$.b.c", 1, "new", "$", "[0]", "new", "$[0]", 2)
        equal(c("JSON.MGET", "k", "new", "."), [text({"p": padding, "a": [5, [0, [0]]], "b": {"c": 1}}), b"[2]"])


@test
def errors_change_nothing():
    c = with_shop()
    c("SET", "string", 1)
    for words, *request in [
        ("WRONGTYPE", "JSON.MSET", "k", "$", 1, "string", "$", 1),
        ("WRONGTYPE", "HSET", "k", "a", 1),
        ("created at the root", "JSON.MSET", "k", "$", 1, "none", "$.a", 1),
        ("does not exist", "JSON.MSET", "k", "$.name", 1, "k", "$.a.b", 1),
        ("wrong number", "JSON.MSET", "k", "$", 1, "k"),
        ("wrong number", "JSON.DEL", "k", "$", "$"),
        ("syntax error", "JSON.SET", "k", "$", 1, "NX", "XX"),
        ("static path", "JSON.SET", "k", "$..none", 1),
        ("out of range", "JSON.SET", "k", "$.shelf[2]", 1),
        ("out of bounds", "JSON.ARRINSERT", "k", "$..tags", 1, 0),
        ("overflow", "JSON.NUMMULTBY", "k", "$..price", 2**58),
        ("1.79e308", "JSON.NUMMULTBY", "k", "$..price", "1e307"),
        ("JSON number", "JSON.NUMINCRBY", "k", "$..price", "true"),
        ("expected array but found string", "JSON.ARRPOP", "k", "name"),
        ("key that doesn't exist", "JSON.TOGGLE", "none", "$"),
        ("FORMAT", "JSON.GET", "k", "FORMAT", "EXPAND"),
    ]:
        refused(c, words, *request)


@test
def arrays_of_numbers_are_rounded_to_a_type():
    c = Server().client()
    for kind, rounded in {"fp64": "0.123456789", "FP32": "0.12345679", "FP16": "0.12347412", "BF16": "0.123535156"}.items():
        c("JSON.SET", "k", "$", '[[0.123456789,1],0.123456789,"[0.1]",[],[true]]', "FPHA", kind)
        equal(c("JSON.GET", "k").decode(), f'[[{rounded},1.0],0.123456789,"[0.1]",[],[true]]')
    refused(c, "out of range for FP16", "JSON.SET", "k", "$", "[65520]", "FPHA", "FP16")
    refused(c, "FPHA takes", "JSON.SET", "k", "$", "[1]", "FPHA", "FP8")


@test
def limits_are_named():
    c = Server().client()
    c("JSON.SET", "k", "$", "[" * 128 + "]" * 128)
    deepest = "$" + "[0]" * 127
    for words, *request in [
        ("128 levels", "SET", "$", "[" * 100_000),
        ("128 levels", "SET", deepest, "[[]]"),
        ("128 levels", "MERGE", deepest, '{"a":{}}'),
        ("128 levels", "ARRAPPEND", deepest, "[]"),
        ("5 million steps", "DEL", "$" + "..*" * 9 + ".none"),
        ("1000000 values", "TYPE", "$" + ("[" + "0," * 1000 + "0]").join(["[0]" * 120, "", ""])),
        ("10000 selectors", "GET", "$" + ".a" * 10_001),
        ("64 levels", "GET", "$[?" + "(" * 100_000),
        ("8 filters", "GET", "$" + "[?@" * 9 + "]" * 9),
        ("1000 times", "GET", "$[?'a' =~ 'a{1001}']"),
        ("written out", "GET", f"$[?'a' =~ '{'a{0,1000}' * 60}']"),
        ("written out", "GET", f"$[?'a' =~ '({'a?' * 60}){{1000}}']"),
        ("tried on strings", "GET", f"$[?'{'ab' * 50_000}' =~ 'a[ab]{{999}}c']"),
        ("256 MB", "MSET", "$", 1, *(word for i in range(9) for word in (i, "$", text([0] * 5000), i, "$[*]", text("x" * 12_000)))),
        ("128 MB", "GET", "INDENT", " " * 1_000_000),
        ("64 MB", "ARRAPPEND", "$..*", text("x" * 600_000)),
    ]:
        refused(c, words, f"JSON.{request[0]}", "k", *request[1:])


@test
def steps_follow_the_real_work():
    c = Server().client()
    c("JSON.SET", "k", "$", text([{"name": "Annabelle Smithson"}] * 2000))
    equal(c("JSON.OBJLEN", "k", '$[?match(@.name, "[\\p{L} ]{1,64}")]'), [1] * 2000)
    c("JSON.SET", "k", "$", text({"n" * 200_000: 1}))
    refused(c, "steps", "JSON.TYPE", "k", "$[" + "*," * 9000 + "*]")


@test
def only_costly_patterns_reach_the_step_limit():
    c = Server().client()
    c("JSON.SET", "k", "$", text([{"s": "word " * 100}] * 2000))
    equal(c("JSON.OBJLEN", "k", '$[?match(@.s, ".{1,1000}")]'), [1] * 2000)
    # These strings lead to more states than RE2 caches.
    c("JSON.SET", "k", "$", text([f"{3**power:b}" for power in range(1000, 1100)]))
    refused(c, "steps", "JSON.GET", "k", "$[?@ =~ '0[01]{999}2']")
    c("JSON.SET", "k", "$", text([f"a{{0,1000}}{number}" for number in range(300)]))
    refused(c, "steps", "JSON.GET", "k", "$[?match('b', @)]")


@test
def a_long_path_lets_others_run():
    server = Server(partitions=1, cores=1)
    c, other = server.client(), server.client()
    c("JSON.SET", "k", "$", "[" * 100 + "]" * 100)
    c.send("JSON.GET", "k", "$" + "..*" * 9 + ".none")
    served = 0
    while not c.has_reply():
        other("GET", "other")
        served += 1
    assert isinstance(c.read(), ReplyError) and served > 3, served


@test
def documents_are_keys_like_others():
    server = Server(notify_keyspace_events="Kd")
    c, listener = server.client(), server.client()
    listener("SUBSCRIBE", "__keyspace@0__:k")
    c.pipeline([("JSON.SET", "k", "$", "1"), ("EXPIRE", "k", 1000), ("JSON.SET", "k", "$", "[]"), ("JSON.ARRPOP", "k")])
    assert c("TTL", "k") > 900
    equal(c("SCAN", 0, "TYPE", "ReJSON-RL", "COUNT", 10_000)[1], [b"k"])
    equal(c("EVAL", "return redis.call('JSON.ARRAPPEND', KEYS[1], '$', 1)", 1, "k"), [1])
    c("ACL", "SETUSER", "reader", "on", ">pw", "~k", "+@json", "-@write")
    reader = server.client(user="reader", password="pw")
    equal(reader("JSON.MGET", "k", "."), [b"[1]"])
    assert all(reader.error(*request).startswith("NOPERM") for request in [("JSON.MGET", "k", "x", "."), ("JSON.DEL", "k"), ("GET", "k")])
    equal(c("JSON.FORGET", "k"), 1)
    equal([message[2] for message in listener.read_n(4)], [b"json.set", b"json.set", b"json.arrappend", b"json.del"])


@test
def random_changes_agree_with_the_model():
    c, documents = Server().client(), Documents(["a", "b", "c"])
    for _ in range(scaled(60)):
        documents.run(c, 100)
        documents.check(c)


if __name__ == "__main__":
    main()
