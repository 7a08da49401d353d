#!/usr/bin/env python3
"""FT.* and IFNONE at one node: replies, errors, limits, rights, and searches that take long."""

# size: quick
# also under: asan tsan

from distributed_loads import transaction
from harness import Client, ReplyError, Server, equal, main, scaled, test, wait_for
from search_model import SCRIPT, found, indexed, info, shop


@test
def searches_equal_the_model_with_one_and_eight_partitions():
    for partitions in (1, 8):
        c = Server(partitions=partitions, cores=2).client(db=3)
        indexed(c).run(c, scaled(200))


@test
def transactions_and_scripts_find_their_own_writes():
    c = Server(partitions=4, cores=2).client()
    catalog = indexed(c)
    for _ in range(scaled(100)):
        change, (request, reply) = catalog.change(), catalog.search()
        equal(transaction(c, change, request, ("EVAL", SCRIPT, 0, *request))[1:], [reply, reply], str(request))
    made = transaction(c, "FT.CREATE new PREFIX 1 h: SCHEMA t TAG".split(), "FT.SEARCH new * LIMIT 0 0".split())
    equal(made, ["OK", [sum(key[0] == "h" for key in catalog.keys)]])


@test
def replies_have_the_forms_of_both_protocols():
    server, c = shop()
    request = "FT.SEARCH i * SORTBY n LIMIT 0 1 WITHSCORES WITHSORTKEYS".split()
    old = [3, b"k:2", b"1", b"#1", [b"n", b"1", b"t", b"cup", b"price", b"1"]]
    result = {"id": b"k:2", "score": 1.0, "sortkey": b"#1", "extra_attributes": {b"n": b"1", b"t": b"cup", b"price": b"1"}, "values": []}
    new = {"attributes": [], "format": "STRING", "results": [result], "total_results": 3, "warning": []}
    for client, reply in ((c, old), (server.client(resp=3), new)):
        equal(client(*request), reply)
        equal(transaction(client, ("ONCE", "id"), ("INCR", "count"), request), ["OK", 1, reply])
    equal(c(*"FT.SEARCH i @t:{cup} RETURN 5 n AS cost none t".split()), [1, b"k:2", [b"cost", b"1", b"t", b"cup"]])
    equal(info(c, "i")["attributes"][1], ["identifier", b"price", "attribute", b"n", "type", "NUMERIC", "SORTABLE"])
    equal(c("FT.CONFIG", "GET", "timeout"), [["TIMEOUT", b"2000"]])
    c(*"FT.CREATE j ON JSON SCHEMA $.a[*] AS a TAG $.b AS b TAG".split())
    c("JSON.SET", "d", "$", '{"a":["x,y","z",null],"b":true}')
    equal(c("FT.SEARCH", "j", "@a:{x\\,y} @b:{true}", "RETURN", 3, "a", "b", "$.a")[2], [b"a", b"x,y", b"b", b"1", b"$.a", b'["x,y","z",null]'])
    equal(c(*"FT.SEARCH j * RETURN 1 b DIALECT 3".split())[2], [b"b", b"[true]"])


@test
def dialects_parameters_and_older_filters():
    _, c = shop()
    equal([found(c, "@n:[2] @t:{tea} | @t:{cup}", "DIALECT", dialect) for dialect in (1, 2)], ["3", "23"])
    equal((found(c, "*", "FILTER", "n", "(1", "inf", "INKEYS", 2, "k:2", "k:3"), found(c, "@n!=2")), ("3", "12"))
    for value in ("*", "te*", "tea|cup", "x} | @n:[1", "$v", '"tea"', "w'*'", "\\tea"):
        equal(found(c, "@t:{$v}", "PARAMS", 2, "v", value, "DIALECT", 2), "", value)
        c("HSET", "k:4", "t", value, "g", "10,50")
        equal(found(c, "@t:{$v | w'$v'}", "PARAMS", 2, "v", value, "DIALECT", 2), "4", value)
    equal((found(c, "@n:[-$v ($v]", "PARAMS", 2, "v", 2), found(c, "*", "GEOFILTER", "g", 10, 50.001, 1, "mi")), ("2", "4"))
    for value in ("(1", "1 2", "nan"):
        assert "expected a number" in c.error("FT.SEARCH", "i", "@n:[$v 5]", "PARAMS", 2, "v", value)


def departments() -> Client:
    c = Server(partitions=2).client()
    c(*"FT.CREATE i SCHEMA tenant TAG dept TEXT note TEXT hidden TEXT NOINDEX".split())
    for key, *fields in (("1", "dept", "IT", "hidden", "x"), ("2", "dept", "sales", "note", "new"), ("3", "note", "")):
        c("HSET", key, "tenant", "acme", *fields)
    return c


@test
def a_phrase_of_stop_words_finds_nothing():
    c = departments()
    for dialect in (1, 2):
        for phrase in ('"IT"', '"to be"', '"?"', '" "'):
            queries = (f"(@tenant:{{acme}} @dept:({phrase}))", f"(-@dept:{phrase})", f"{phrase} | sales")
            equal([sorted(found(c, query, "DIALECT", dialect)) for query in queries], [[], ["1", "2", "3"], ["2"]], phrase)
        equal([found(c, query, "DIALECT", dialect) for query in ('"the sales"', "@dept:(sales) AND @tenant:{acme}")], ["2", "2"])


@test
def a_star_in_a_field_finds_the_keys_that_have_it():
    c = departments()
    for query, keys in {
        "@dept:*": "12", "@note:(*)": "23", "-@note:*": "1", "@dept|note:*": "123", "@dept:* @note:*": "2", "@dept:(-*)": "3",
        "@hidden:*": "", "@tenant:{acme} @hidden:*": "", "@note:(new) *": "2", "@note:(new) | *": "123",
    }.items():  # fmt: skip
        equal(["".join(sorted(found(c, query, "DIALECT", dialect))) for dialect in (1, 2)], [keys, keys], query)
    equal(c("FT.SEARCH", "i", "*", "INFIELDS", 1, "note", "LIMIT", 0, 0), [3])
    c.pipeline([("HDEL", 2, "note"), ("HSET", 1, "note", "old"), ("HSET", 1, "note", "the"), ("DEL", 3)])
    equal(found(c, "@note:*"), "1")


@test
def errors_name_their_cause_and_change_nothing():
    _, c = shop()
    before = c("FT.INFO", "i")
    for request, words in {
        "FT.CREATE i SCHEMA a TAG": "Index already exists", "FT.CREATE x SCHEMA": "Fields arguments are missing",
        "FT.CREATE x SCHEMA a GEOSHAPE": "support GEOSHAPE", "FT.CREATE x SCHEMA a VECTOR FLAT": "argument is missing",
        "FT.CREATE x TEMPORARY 5 SCHEMA a TAG": "support TEMPORARY", "FT.CREATE x SCHEMA a TAG a GEO": "Duplicate field",
        "FT.CREATE x ON JSON SCHEMA $[ TAG": "Invalid JSONPath", "FT.CREATE {a}x PREFIX 1 {b} SCHEMA a TAG": "hash tag",
        "FT.CREATE x SCHEMA " + " ".join(f"f{i} TAG" for i in range(1025)): "1024 fields", f"FT.CREATE x SCHEMA {'a' * 2**20} TAG": "1 MB",
        "FT.ALTER i SCHEMA ADD t GEO": "Duplicate field", "FT.ALTER i SCHEMA ADD NOINDEX a TAG": "not the option",
        "FT.ALIASADD i i": "an index has this name", "FT.ALIASDEL i": "Alias does not exist", "FT.ALIASADD {a} i": "hash tag",
        "FT.DROPINDEX x": "Unknown Index name", "FT.DROPINDEX x DD": "Unknown Index name", "FT.DROPINDEX i D": "only DD", "FT.DROPINDEX i DD 1 2": "only DD",
        "FT.INFO x": "Unknown index name", "FT.SEARCH x *": "x: no such index", "IFNONE i tea": "no indexed TEXT field",
        "FT.SEARCH i @n:[1": "Syntax error at offset 5", "FT.SEARCH i @x:{a}": "Unknown field at offset 0 near x",
        "FT.SEARCH i * SORTBY x": "Property `x` not loaded", "FT.SEARCH i * HIGHLIGHT": "support HIGHLIGHT", "FT.SEARCH i *=>[KNN]": "expected a value",
        "FT.SEARCH i * LIMIT 1 1000000": "1000000 at most", "FT.SEARCH i " + "(" * 5000: "1024 levels", "FT.SEARCH i " + "*" * 70_000: "65,536 terms",
        f"FT.SEARCH i @t:{{$a|$a}} PARAMS 2 a {'a' * 600_000}": "1 MB", "FT.SEARCH i ismissing(@t)": "INDEXMISSING", 'FT.SEARCH i @t:{""}': "INDEXEMPTY",
        "FT.TAGVALS i n": "no TAG field", "IFNONE i @t:{$a}": "No such parameter", "FT.CONFIG SET TIMEOUT 1": "query-timeout",
    }.items():  # fmt: skip
        assert words in (error := c.error(*request.split())), error
    equal((c("FT._LIST"), c("FT.INFO", "i")), ([b"i"], before))
    equal(found(c, "(* " * 1024 + "@t:{cup}" + ")" * 1024), "2")


@test
def keys_that_do_not_fit_are_left_out_and_counted():
    _, c = shop()
    for field, value, words in (("price", "soon", b"Invalid numeric"), ("g", "0,90", b"latitude"), ("t", "," * 100_000, b"100,000")):
        c("HSET", "k:4", field, value)
        errors = info(c, "i")["Index Errors"]
        assert (found(c, "*"), errors[1], errors[5]) == ("123", 1, b"k:4") and words in errors[3], errors
        c("DEL", "k:4")
    c("SET", "k:1", "no hash")
    equal((found(c, "*"), info(c, "i")["hash_indexing_failures"]), ("23", 0))


@test
def a_field_without_an_index_sorts_over_partitions():
    c = Server(partitions=4).client()
    c(*"FT.CREATE i SCHEMA n NUMERIC NOINDEX t TEXT NOINDEX".split())
    c.pipeline([("HSET", number, "n", number, "t", f"{number:02}") for number in range(40)])
    equal([found(c, "*", "SORTBY", field, "LIMIT", 0, 3) for field in "nt"], ["012", "012"])


@test
def a_pattern_in_a_path_costs_each_key_the_same():
    c = Server(partitions=1).client()
    c.pipeline([("JSON.SET", key, "$", '["tea"]') for key in "abc"])
    for index, pattern, keys in (("cheap", r"\p{L}+", 3), ("dear", r"[\p{L} ]{1,64}", 0)):
        c("FT.CREATE", index, "ON", "JSON", "SCHEMA", f'$[?match(@, "{pattern}")]', "TAG")
        equal([info(c, index)[name] for name in ("num_docs", "hash_indexing_failures")], [keys, 3 - keys])


@test
def definitions_follow_their_database():
    server, c = shop()
    c("HSET", "k:1", "size", 7)
    c(*"FT.ALIASADD a i".split())
    c(*"FT.ALTER a SCHEMA ADD size NUMERIC".split())
    c("SWAPDB", 0, 5)
    there = server.restart().client(db=5)
    equal((server.client()("FT._LIST"), found(there, "@size==7", index="a")), ([], "1"))
    there(*"FT.CREATE other PREFIX 1 k:2 SCHEMA t TAG".split())
    there(*"FT.ALIASUPDATE a other".split())
    there("FT.DROPINDEX", "i")
    equal((found(there, "*", index="a"), there("DBSIZE")), ("2", 3))
    equal((there("FLUSHDB"), there("FT._LIST"), there.error("FT.SEARCH", "a", "*")), ("OK", [], "a: no such index"))


def add_many(c: Client, count: int) -> None:
    c("EVAL", "for i = 1, ARGV[1] do redis.call('HSET', 'k:many' .. i, 't', 'many' .. i, 'price', 10 + i) end", 0, count)


@test
def dropping_with_dd_deletes_only_the_keys_of_the_index():
    for drop in (lambda c: c("FT.DROPINDEX", "i", "DD"), lambda c: transaction(c, ("FT.DROPINDEX", "i", "DD"))[0]):
        _, c = shop()
        add_many(c, 3000)
        c.pipeline([("SET", "k:string", 1), ("HSET", "other", "t", "a")])
        equal((drop(c), sorted(c("KEYS", "*")), c("FT._LIST")), ("OK", [b"k:string", b"other"], []))


@test
def dropping_with_dd_spares_an_index_that_gets_its_name_meanwhile():
    for change, db in (("FT.ALIASUPDATE a other", 0), ("SWAPDB 0 1", 1)):
        server, c = shop(partitions=1)
        add_many(c, 20_000)
        c("FT.ALIASADD", "a", "i")
        there = server.client(db=db)
        there("HSET", "spared", "t", "a")
        there("FT.CREATE", name := "i" if db else "other", "PREFIX", 1, "spared", "SCHEMA", "t", "TAG")
        (dropper := server.client()).send("FT.DROPINDEX", "a", "DD")
        wait_for("it has begun", lambda c=c: not c("EXISTS", "k:1"))
        c(*change.split())
        assert str(dropper.read()).startswith(("OK", "INDOUBT", "Unknown Index"))
        equal(c("FT.SEARCH", name, "*", "NOCONTENT"), [1, b"spared"])


@test
def expired_keys_and_fields_are_neither_shown_nor_counted():
    _, c = shop(enable_debug_command="yes")
    c("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    c.pipeline([("PEXPIRE", "k:2", 20), ("HPEXPIRE", "k:1", 20, "FIELDS", 1, "t")])
    c("SET", "timer", 1, "PX", 20)
    wait_for("the time is over", lambda: not c("EXISTS", "timer"))
    equal(c("FT.SEARCH", "i", "-@t:{tea}"), [1, b"k:1", [b"price", b"3"]])


@test
def ifnone_stops_a_transaction():
    _, c = shop()
    guard, write = "IFNONE i @t:{$t} EXCEPT k:4 PARAMS 2 t".split(), ("HSET", "k:4", "t", "pot")
    for _ in range(2):
        equal(transaction(c, write, (*guard, "pot"))[1], "OK")
    equal((str(transaction(c, ("DEL", "k:1"), (*guard, "CUP"))), found(c, "*")), ("FOUND k:2", "1234"))
    assert "FOUND k:2" in c.error("EVAL", SCRIPT, 0, *guard, "cup")
    assert isinstance(transaction(c, ("IFNONE", "none", "*"), ("DEL", "k:1")), ReplyError)
    for _ in range(2):  # a late copy gets the first answer
        equal(str(transaction(c, ("ONCE", "id"), (*guard, "cup"), ("DEL", "k:1"))), "FOUND k:2")
        c("DEL", "k:2")
    equal(found(c, "*"), "134")


@test
def ifnone_splits_a_tag_as_the_index_does():
    c = Server(partitions=2).client()
    c(*"FT.CREATE i SCHEMA mail TAG path TAG SEPARATOR ;".split())
    for key, (field, value, answer) in enumerate([
        ("mail", "ann@example.org", "OK"), ("mail", "ann@example.org,", "FOUND 0"), ("mail", "bo@example.org, Ann@example.org", "FOUND 0"),
        ("mail", "Doe, Jo", "OK"), ("mail", "Doe, Jo", "FOUND 3"), ("path", "a,b", "OK"), ("path", "a", "OK"), ("path", "c;a,b", "FOUND 5"),
    ]):  # fmt: skip
        reply = transaction(c, ("IFNONE", "i", f"@{field}:{{$v}}", "PARAMS", 2, "v", value), ("HSET", key, field, value))
        equal(str(reply) if isinstance(reply, ReplyError) else reply[0], answer, value)


@test
def ifnone_refuses_a_condition_that_no_key_can_meet():
    c = Server(partitions=2).client()
    c(*"FT.CREATE i SCHEMA t TAG w TEXT e TEXT INDEXEMPTY a TAG NOINDEX b NUMERIC NOINDEX c TEXT NOINDEX".split())
    for query, value, words in [
        ("@a:{$v}", "x", "NOINDEX"), ("@t:{x} @b==$v", 1, "NOINDEX"), ("@w|c:$v", "x", "NOINDEX"),
        ("@w:$v", "Will", "STOPWORDS 0"), ("@w:$v", "?", "STOPWORDS 0"), ("@w:$v", "", "STOPWORDS 0"), ('@t:{x} @w:"to be"', "", "STOPWORDS 0"),
        ("will", "", "STOPWORDS 0"), ("@t:{x} @w:will", "", "STOPWORDS 0"), ("@w:(bo | will)", "", "STOPWORDS 0"),
        ("@t:{$v}", " , ", "INDEXEMPTY"), ("@t:{$v*}", "a,b", "SEPARATOR"), ("@t:{w'a,?'}", "", "SEPARATOR"), ("@w:(@e:*)", "", "no indexed TEXT"),
    ]:  # fmt: skip
        reply = transaction(c, ("IFNONE", "i", query, "PARAMS", 2, "v", value), ("SET", "written", 1))
        assert words in str(reply) and not c("EXISTS", "written"), (query, reply)
    c("HSET", "k", "w", "Will Smith", "e", "")
    for query, value in (("@w:$v", "Will Smith"), ("@w:(will smith)", ""), ('@w:"will smith"', ""), ("@e:$v", "")):
        equal(c.error("IFNONE", "i", query, "PARAMS", 2, "v", value), "FOUND k", query)


@test
def a_user_needs_all_prefixes_of_an_index():
    server, c = shop()
    c(*"FT.CREATE wide PREFIX 2 k: secret: SCHEMA t TAG".split())
    c(*"FT.ALIASADD a wide".split())
    c("ACL", "SETUSER", "ann", "on", ">pw", "%R~k:*", "+@all", "(~* +ping)")
    ann = server.client(user="ann", password="pw")
    equal((found(ann, "*"), ann("FT._LIST")), ("123", [b"i"]))
    for request in (
        "FT.SEARCH a *", "FT.INFO wide", "FT.TAGVALS wide t", "IFNONE wide *", "FT.CREATE x SCHEMA t TAG", "FT.ALTER wide SCHEMA ADD x TAG",
        "FT.DROPINDEX wide", "FT.DROPINDEX i DD", "FT.ALIASUPDATE a i", "FT.ALIASADD b wide", "FT.ALIASDEL a",
    ):  # fmt: skip
        assert ann.error(*request.split()).startswith("NOPERM"), request
        assert "NOPERM" in ann.error("EVAL", SCRIPT, 0, *request.split()), request
    assert c("DBSIZE") == 3 and b"a" in c("ACL", "LOG", 1)[0]


def begin_long_search(server: Server, patterns: int) -> Client:
    """It finds what `@t:{tea}` does."""
    c, slow = server.client(), server.client()
    searches = info(c, "i")["number_of_uses"]
    slow.send("FT.SEARCH", "i", "@t:{tea" + "|*x*" * patterns + "}", "RETURN", 1, "n", "TIMEOUT", 0)
    wait_for("it has begun", lambda: info(c, "i")["number_of_uses"] > searches)
    return slow


@test
def a_long_search_holds_up_no_write_script_or_lock():
    server, c = shop()
    add_many(c, 20_000)
    slow, waiter = begin_long_search(server, 60_000), server.client()
    c("LOCK", "lock", "a", 50)
    assert waiter("LOCK", "lock", "b", 1000, "WAIT", 10_000)
    equal((c("HSET", "k:1", "price", 9), c("EVAL", SCRIPT, 0, "DEL", "k:3"), slow.has_reply()), (0, 1, False))
    c("FLUSHALL")
    assert str(slow.read()).startswith("TRYAGAIN the search")


@test
def a_long_search_fails_rather_than_hold_up_others_for_long():
    server, c = shop(cluster_retry_timeout=300)
    add_many(c, 20_000)
    for price, search in enumerate([(), ("EVAL", SCRIPT, 0)], 5):
        slow = begin_long_search(server, 60_000)
        c("HSET", "k:1", "price", price)
        equal(c(*search, "FT.SEARCH", "i", f"@n=={price}", "NOCONTENT"), [1, b"k:1"])
        assert str(slow.read()).startswith("TRYAGAIN the search")


@test
def eviction_beside_a_long_search_takes_no_more_than_it_needs():
    server, c = shop(partitions=1, maxmemory_policy="allkeys-lru")
    c.pipeline([("HSET", f"k:{i}", "t", ",".join(f"{i}.{j}" for j in range(100))) for i in range(1000)])
    with begin_long_search(server, 60_000):
        c("CONFIG", "SET", "maxmemory", c.info("memory")["used_memory"])
        for i in range(100):
            c("SET", i, "x" * 5000)
        assert 700 < len(c("KEYS", "k:*")) < 1000, c("DBSIZE")
        c("FLUSHALL")


@test
def a_long_search_answers_as_of_its_start():
    for partitions in (1, 4):
        server, c = shop(partitions=partitions, query_timeout=0, cluster_retry_timeout=60_000)
        add_many(c, scaled(5000))
        for search in ((), ("EVAL", SCRIPT, 0)):
            before = c(*search, "FT.SEARCH", "i", "@t:{tea}", "RETURN", 1, "n")
            slow = begin_long_search(server, 1000)
            c.pipeline([("HINCRBY", "k:1", "price", 1), ("DEL", "k:3"), ("HSET", "k:4", "t", "tea")])
            equal(c(*search, "FT.SEARCH", "i", "@t:{tea}", "NOCONTENT"), [2, b"k:1", b"k:4"])
            equal(slow.read(), before)
        endless = "@t:{x" + "|*x*" * 60_000 + "}"
        assert "Timeout limit" in c.error("FT.SEARCH", "i", endless, "TIMEOUT", 10)
        assert "Timeout limit" in str(transaction(c, ("IFNONE", "i", endless), ("DEL", "k:1"))) and c("EXISTS", "k:1")


if __name__ == "__main__":
    main()
