#!/usr/bin/env python3
"""What searches do for Valkey's libraries, and Valkey's options. All other clients keep their replies."""

# size: quick
# also under: asan

import struct

from distributed_loads import transaction
from harness import Client, Server, equal, main, test, wait_for
from nodes import cluster, lead_all, spread_leaders
from search_model import found, info

EITHER = "@color:{red} | @color:{blue} @size:[2 2]"  # two keys in dialect 2, one in dialect 1
VECTOR = "VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2"


def greet(server: Server, library: str, resp=3) -> Client:
    c = server.client(resp=resp)
    c("CLIENT", "SETINFO", "LIB-NAME", library)
    return c


def fill(server: Server, index="i", prefix="k:") -> Client:
    c = server.client()
    c("FT.CREATE", index, "PREFIX", 1, prefix, *"SCHEMA color TAG size NUMERIC note TEXT".split())
    for size, color in enumerate(("red", "blue", "blue", "green"), 1):
        c("HSET", f"{prefix}{size}", "color", color, "size", size, "note", f"{color} paint")
    return c


def searches(index: str) -> list[tuple]:
    return [
        ("FT.SEARCH", index, EITHER, "SORTBY", "size", "WITHSORTKEYS"),
        ("FT.SEARCH", index, "blue paint", "WITHSCORES"),
        ("FT.SEARCH", index, "@color:{black}"),
        ("FT.AGGREGATE", index, EITHER, "GROUPBY", 1, "@color", "REDUCE", "COUNT", 0, "SORTBY", 1, "@color"),
    ]


def check_arrays(server: Server, glide: Client, index="i") -> None:
    """GLIDE gets what another client gets with RESP2 and dialect 2."""
    plain = server.client()
    for request in searches(index):
        equal(glide(*request), plain(*request, "DIALECT", 2), str(request))
    equal((info(glide, index)["num_docs"], info(glide, index)["state"]), (4, b"ready"))
    first, cursor = glide("FT.AGGREGATE", index, "*", "SORTBY", 1, "@size", "WITHCURSOR", "COUNT", 3)
    equal(first[1:], [[b"size", b"1"], [b"size", b"2"], [b"size", b"3"]])
    equal(glide("FT.CURSOR", "READ", index, cursor), [[4, [b"size", b"4"]], 0])
    equal(glide.error("FT.INFO", "none"), "Unknown index name: not found")
    assert type(glide("FT._LIST")) is not list  # 0.4.0's reply could be read


def check_transactions(server: Server, glide: Client) -> None:
    wanted = [server.client()(*request, "DIALECT", 2) for request in searches("i")]
    whole = {b"color": b"red", b"size": b"1", b"note": b"red paint"}
    equal(transaction(glide, *searches("i"), ("HGETALL", "k:1")), [*wanted, whole])
    for _ in ("run", "kept"):
        replies = transaction(glide, ("ONCE", f"at {server.port}"), ("INCR", f"runs:{server.port}"), *searches("i"), ("HGETALL", "k:1"))
        equal(replies[1:], [1, *wanted, whole])


@test
def glide_gets_arrays_and_dialect_2_at_each_core():
    server = Server(partitions=4, cores=2)
    fill(server)
    for library in ("GlidePy", "GlideJS", "glide-go", "GlidePySync(langchain-aws)"):
        glide = greet(server, library)
        check_arrays(server, glide)
        check_transactions(server, glide)
    equal(found(glide, EITHER, "DIALECT", 1), "2")
    equal(glide("FT.CONFIG", "GET", "DEFAULT_DIALECT"), {"DEFAULT_DIALECT": b"2"})


@test
def a_search_that_takes_long_has_the_same_form():
    server = Server(partitions=2, cores=1, query_timeout=0)
    plain = fill(server)
    plain.pipeline([("HSET", f"k:more{i}", "color", "red", "size", 9) for i in range(20_000)])
    request = ("FT.SEARCH", "i", EITHER, "LIMIT", 0, 30_000)
    equal(greet(server, "GlidePy")(*request), plain(*request, "DIALECT", 2))


@test
def what_glide_could_read_before_stays():
    server = Server(partitions=4)
    fill(server)("JSON.SET", "document", "$", '{"n":1}')
    glide, other = greet(server, "GlidePy"), greet(server, "redis-py")
    requests = [("FT.TAGVALS", "i", "color"), ("JSON.TYPE", "document", ".n"), ("JSON.NUMINCRBY", "document", ".n", 0)]
    for protocol in (2, 3):
        script = f"redis.setresp({protocol}) return redis.pcall(unpack(ARGV))"
        requests += [("EVAL", script, 0, *request) for request in searches("i")]
    for request in requests:
        equal(glide(*request), other(*request), str(request))
    equal(glide.error("EVAL", script, 0, "FT.INFO", "none"), "Unknown index name")


@test
def other_libraries_keep_maps_and_dialect_1():
    server = Server(partitions=4)
    fill(server)
    c = greet(server, "GlidePy")
    for library in ("redis-py", "my-glide", ""):
        c("CLIENT", "SETINFO", "LIB-NAME", library)
        equal((c("FT.SEARCH", "i", EITHER)["total_results"], c("FT.INFO", "i")["num_docs"]), (1, 4), library)
        assert type(c("FT._LIST")) is not list, library


@test
def all_of_valkeys_libraries_have_dialect_2():
    server = Server(partitions=4)
    plain = fill(server)
    in_dialect_2 = found(plain, EITHER, "DIALECT", 2)
    assert in_dialect_2 != found(plain, EITHER)
    for library in ("valkey-py", "GlidePy"):
        c = greet(server, library, resp=2)
        equal((found(c, EITHER), found(c, EITHER, "DIALECT", 1)), (in_dialect_2, found(plain, EITHER)), library)
    equal(greet(server, "valkey-py")("FT.SEARCH", "i", EITHER)["total_results"], len(in_dialect_2))


@test
def only_valkeys_libraries_and_options_get_valkeys_words_from_info():
    server = Server(partitions=4)
    plain = fill(server)
    progress = ["backfill_in_progress", b"0", "backfill_complete_percent", b"1", "state", b"ready"]
    usual = plain("FT.INFO", "i")
    equal((usual[-2], plain.error("FT.INFO", "none")), ("aliases", "Unknown index name"))
    for library in ("valkey-py", "Valkey", "GlidePy"):
        c = greet(server, library, resp=2)
        equal((c("FT.INFO", "i"), c.error("FT.INFO", "none")), (usual + progress, "Unknown index name: not found"))
        equal(c.error("FT.DROPINDEX", "none"), "Unknown Index name")
    for options in ("LOCAL", "primary SOMESHARDS", "CLUSTER ALLSHARDS INCONSISTENT"):
        equal(plain("FT.INFO", "i", *options.split()), usual + progress)
    equal(plain.error("FT.INFO", "i", "EVERYWHERE"), "ERR Unknown argument `EVERYWHERE`")
    for option in ("ALLSHARDS", "SOMESHARDS", "CONSISTENT", "INCONSISTENT"):
        equal((found(plain, "@color:{blue}", option), len(plain("FT.AGGREGATE", "i", "*", "LOAD", 1, "@size", option))), ("23", 5))


@test
def valkeys_state_shows_a_build_that_waits_for_memory():
    server = Server(partitions=1, cores=1)
    c = greet(server, "valkey-py", resp=2)
    c.pipeline([("HSET", f"k:{i}", "v", struct.pack("<512f", *[i] * 512)) for i in range(5000)])
    c("CONFIG", "SET", "maxmemory", int(c.info("memory")["used_memory"]) + 2**21)
    c(*"FT.CREATE i SCHEMA v VECTOR FLAT 6 TYPE FLOAT32 DIM 512 DISTANCE_METRIC L2".split())
    wait_for("it pauses", lambda: info(c, "i")["state"] == b"backfill_paused_by_oom")
    shown = info(c, "i")
    equal((shown["backfill_in_progress"], float(shown["backfill_complete_percent"]) < 1, list(shown)[-1]), (b"1", True, "paused"))
    c("CONFIG", "SET", "maxmemory", 0)
    wait_for("it is built", lambda: info(c, "i")["state"] == b"ready")


@test
def the_form_and_the_dialect_reach_other_leaders():
    nodes = cluster(partitions=3, cores=1, rebalance="no")
    fill(nodes[0], "{tag}i", "{tag}:")
    plain = fill(nodes[0])
    for arrange in (lambda: spread_leaders(nodes), lambda: lead_all(nodes[0], 3)):
        arrange()
        for each in nodes:
            wait_for("it knows the cluster's version", lambda each=each: each.client().ask("CLUSTER", "READY") == "OK")
            glide = greet(each, "GlideJS")
            for mode in ("READWRITE", "READONLY"):
                glide(mode)
                check_arrays(each, glide)
                check_arrays(each, glide, "{tag}i")
            equal(greet(each, "redis-py")("FT.SEARCH", "i", EITHER)["total_results"], 1)
    for each in nodes:
        spread_leaders(nodes)
        check_transactions(each, greet(each, "GlideJS"))
    spread_leaders(nodes)
    plain("CONFIG", "SET", "default-dialect", 2)
    for each in nodes:
        wait_for("all leaders use it", lambda each=each: found(each.client(), EITHER) == "12")


@test
def an_option_sets_the_default_dialect():
    server = Server(default_dialect=2)
    c = fill(server)
    equal((found(c, EITHER), found(c, EITHER, "DIALECT", 1), len(c("FT.AGGREGATE", "i", EITHER, "LOAD", 1, "@size"))), ("12", "2", 3))
    equal(c("EVAL", "return redis.call('FT.SEARCH', 'i', ARGV[1])[1]", 0, EITHER), 2)
    equal(c("FT.CONFIG", "GET", "DEFAULT_DIALECT"), [["DEFAULT_DIALECT", b"2"]])
    c("CONFIG", "SET", "search-default-dialect", 1)
    equal((found(c, EITHER), c("FT.CONFIG", "GET", "DEFAULT_DIALECT")), ("2", [["DEFAULT_DIALECT", b"1"]]))
    for value in (0, 5):
        assert "between 1 and 4" in c.error("CONFIG", "SET", "default-dialect", value)


@test
def a_vector_of_a_document_may_be_a_string():
    c = Server().client()
    c(*f"FT.CREATE i ON JSON SCHEMA $.v AS v {VECTOR}".split())
    nearest = ("FT.SEARCH", "i", "*=>[KNN 1 @v $v AS d]", "PARAMS", 2, "v", struct.pack("<2f", 0, 0), "RETURN", 1, "d")
    for value in ("[3, -4]", '"[3.0, -4.0]"', '" [ 3e0,,\\n-4, ] "', '"[3,-4]"'):
        c("JSON.SET", "d", "$", f'{{"v": {value}}}')
        equal(c(*nearest), [1, b"d", [b"d", b"25"]], value)
    misfits = {"": "in brackets", "[": "in brackets", "3, 4": "in brackets", "[3, x]": "not 'x'", "[3 4]": "not '3 4'", "[nan, 1]": "not 'nan'"}
    misfits |= {"[]": "2 numbers", "[3]": "2 numbers", "[1, 2, 3, 4]": "2 numbers", "[1e99, 1]": "range of FLOAT32"}
    for value, why in misfits.items():
        c("JSON.SET", "d", "$.v", f'"{value}"')
        equal(c(*nearest), [0], value)
        assert why in info(c, "i")["Index Errors"][3].decode(), value


def definition(c: Client, index: str) -> list:
    shown = info(c, index)
    return [shown.get(name) for name in ("index_options", "index_definition", "attributes", "stopwords_list")]


@test
def valkeys_words_are_not_stored_in_a_definition():
    """A start reads the stored words as release 0.4.0 does, and takes none of Valkey's."""
    server = Server()
    c = server.client()
    c(*f"FT.CREATE valkey WITHOFFSETS nostopwords MINSTEMSIZE 4 SCHEMA t TEXT NOSUFFIXTRIE NOSTEM v {VECTOR} SORTABLE tag TAG".split())
    c(*f"FT.ALTER valkey SCHEMA ADD w {VECTOR} SORTABLE UNF u TEXT NOSUFFIXTRIE".split())
    c(*f"FT.CREATE redis STOPWORDS 0 SCHEMA t TEXT NOSTEM v {VECTOR} tag TAG w {VECTOR} u TEXT".split())
    c("HSET", "k:1", "t", "the end")
    c = server.restart().client()
    equal((found(c, "@t:the", index="valkey"), definition(c, "valkey")), ("1", definition(c, "redis")))


@test
def fields_may_have_the_names_of_valkeys_options():
    c = Server().client()
    c(*f"FT.CREATE i PREFIX 1 WITHOFFSETS SCHEMA v {VECTOR} sortable TAG t TEXT nosuffixtrie NUMERIC".split())
    c(*"FT.ALTER i SCHEMA ADD u TEXT NOSUFFIXTRIE".split())
    equal([field[1] for field in info(c, "i")["attributes"]], [b"v", b"sortable", b"t", b"nosuffixtrie", b"u"])
    equal(info(c, "i")["index_definition"][3], [b"WITHOFFSETS"])


@test
def valkeys_options_that_would_change_results_are_refused():
    c = Server().client()
    c(*"FT.CREATE i SCHEMA t TEXT".split())
    errors = {
        "FT.CREATE j PUNCTUATION ,. SCHEMA t TEXT": "doesn't support PUNCTUATION",
        "FT.CREATE j MINSTEMSIZE 5 SCHEMA t TEXT": "doesn't support a MINSTEMSIZE other than 4",
        "FT.CREATE j MINSTEMSIZE": "an argument is missing",
        "FT.CREATE j WITHOFFSETS": "Fields arguments are missing",
        "FT.CREATE j SCHEMA t TAG NOSUFFIXTRIE": "Invalid field type for field `NOSUFFIXTRIE`",
        "FT.ALTER i SCHEMA ADD NOSUFFIXTRIE u NUMERIC": "Invalid field type for field `NOSUFFIXTRIE`",
    }
    for request, why in errors.items():
        assert why in (error := c.error(*request.split())), error


@test
def json_debug_fields_counts_values_at_any_depth():
    c = Server().client()
    c("JSON.SET", "d", "$", '{"name": "Ann", "pets": [{"age": 3}, null], "cars": []}')
    equal((c("JSON.DEBUG", "FIELDS", "d"), c("JSON.DEBUG", "FIELDS", "d", "$.*"), c("JSON.DEBUG", "FIELDS", "d", "$.none")), (6, [1, 3, 0], []))
    equal(c("JSON.DEBUG", "FIELDS", "none"), None)
    assert "does not exist" in c.error("JSON.DEBUG", "FIELDS", "d", ".none")


main()
