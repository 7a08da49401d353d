#!/usr/bin/env python3
"""FT.AGGREGATE, its cursors and an index's FILTER, as far as search_model.py doesn't cover them."""

# also under: asan

import random
import time

from distributed_loads import apart, are_apart, transaction
from harness import Client, Server, equal, main, scaled, test, wait_for, working
from search_model import SCRIPT, found, info, shop, shown
from shapes import reshape


def aggregate(c: Client, steps: str) -> list:
    return c("FT.AGGREGATE", "i", "*", *steps.split())


@test
def expressions_have_their_values():
    _, c = shop()
    leap_day = 1709213445  # 2024-02-29 13:30:45
    cases = {
        "1 + 2 * 3 ^ 2 - -1": 20, "2 ^ 3 ^ 2": 512, "8 - 2 - 1": 5, "7 % 4 / 9": 1 / 3, "2 ^ 60": str(2**60), "1 / 0": "inf", "sqrt(-1)": "nan",
        "1 || 0 && 0": 1, "!@n": 0, "'10' > 9": 1, "'10' > '9'": 0, "@t == 3": 0, "@g + 1": None, "@g == NULL": 1, "@g != 1": 1, "exists(@g)": 0,
        "0 && abs('x')": 0, "case(@n > $p, 'many', abs('x'))": "many", "floor(log2(9)) + ceil(exp(log(1.5)))": 5, "upper('é\\'')": "É'",
        "LOWER(@t)": "tea, green", "strlen(@t)": 10, "startswith(@t, 'Te')": 1, "contains(@t, 'e')": 3, "substr(@t, -5, -1)": "gree", "substr(@t, 99, 1)": "",
        "format('%s%% %s', @n, @g)": "3% (null)", "split(@t)": ["Tea", "green"], "split(';_a_;;b:', ';:', '_')": ["a", "b"], "to_str(10) < to_str(9)": 1,
        "timefmt($t)": "2024-02-29T13:30:45Z", "timefmt(1e300)": None, "parsetime('1970-01-02 +0100', '%F %z')": 82800, "parsetime('x', '%F')": None,
        "format('%s %s %s %s %s', year($t), monthofyear($t), dayofmonth($t), dayofweek($t), dayofyear($t))": "2024 1 29 4 59",
        "format('%s %s %s', $t - minute($t), $t - hour($t), $t - day($t))": "45 1845 48645", "timefmt(month($t), '%F %T')": "2024-02-01 00:00:00",
        "geodistance('0,0', 0, 1)": 111226.3, "geodistance(0, 0, '0,1')": 111226.3, "to_number('1e2')": 100,
    }  # fmt: skip
    for expression, value in cases.items():
        equal(c("FT.AGGREGATE", "i", "@n==3", "APPLY", expression, "AS", "x", "PARAMS", 4, "p", 2, "t", leap_day)[1][-1], shown(value), expression)


@test
def steps_follow_each_other():
    server, c = shop()
    cases = {
        "LOAD * FILTER @price==1": [1, ["price", 1, "t", "cup"]],
        "LOAD 3 @n AS cost APPLY @cost*2 AS cost LIMIT 1 1": [3, ["cost", 2]],
        "LIMIT 0 1 SORTBY 1 @n": [3, ["n", 1]],
        "SORTBY 1 @n MAX 2 SORTBY 2 @n DESC": [3, ["n", 2], ["n", 1]],
        "SORTBY 1 @n FILTER @n>1 LIMIT 0 1": [2, ["n", 2]],
        "GROUPBY 0 REDUCE RANDOM_SAMPLE 2 @n 1 AS n " * 100 + "APPLY @n==@n AS n": [1, ["n", 1]],
        "GROUPBY 0 REDUCE MAX 1 @t AS a REDUCE AVG 1 @t AS b REDUCE SUM 1 @t AS c": [1, ["a", None, "b", None, "c", 0]],
        "LIMIT 0 0": [3],
        "APPLY split(lower(@t)) AS t GROUPBY 1 @t REDUCE SUM 1 @n AS n SORTBY 2 @n DESC MAX 2": [3, ["t", "tea", "n", 5], ["t", "green", "n", 3]],
        "GROUPBY 1 @t GROUPBY 0 REDUCE COUNT_DISTINCTISH 1 @t": [1, ["__generated_aliascount_distinctisht", 3]],
        "APPLY case(@n==1,1,(@n-2.5)*1e100) AS x GROUPBY 0 REDUCE SUM 1 @x AS x": [1, ["x", 1]],
        "APPLY @n+1e15 AS x GROUPBY 0 REDUCE STDDEV 1 @x AS x": [1, ["x", 1]],
    }
    for steps, (total, *rows) in cases.items():
        equal(aggregate(c, steps), [total, *shown(rows)], steps)
    samples = {b"".join(sorted(aggregate(c, "GROUPBY 0 REDUCE RANDOM_SAMPLE 2 @n 2")[1][1])) for _ in range(100)}
    equal(samples, {b"12", b"13", b"23"})
    equal(aggregate(server.client(resp=3), "GROUPBY 1 @g")["results"], [{"extra_attributes": {b"g": None}, "values": []}])
    c.pipeline([("HSET", f"k:{number}", "price", number) for number in range(20)])
    equal([len(aggregate(c, steps)) - 1 for steps in ("", "SORTBY 1 @n", "SORTBY 1 @n APPLY 1 AS x LIMIT 0 15")], [20, 10, 15])


@test
def a_sortable_string_is_in_lower_case_unless_it_is_loaded():
    _, c = shop()
    c(*"FT.ALTER i SCHEMA ADD t AS s TEXT SORTABLE".split())
    for load, text in (("", b"tea, green"), ("LOAD 1 @s", b"Tea, green"), ("LOAD *", b"Tea, green")):
        equal(aggregate(c, f"SORTBY 2 @s DESC {load}")[1][1], text)


@test
def errors_name_their_cause():
    _, c = shop()
    cases = {
        "APPLY @q AS x": "`q` not loaded", "GROUPBY 1 @t SORTBY 1 @n": "`n` not loaded", "APPLY 1+ AS x": "Syntax error at offset 2",
        "FILTER @t+1": "takes a number", "FILTER abs(1,2)": "takes 1 argument", "FILTER matched_terms()": "support the function matched_terms",
        "FILTER format('%d',1)": "%s", "REDUCE COUNT 0": "follow GROUPBY", "GROUPBY 0 REDUCE COLLECT 0": "support the reducer COLLECT",
        "GROUPBY 0 REDUCE QUANTILE 2 @n 2": "0 to 1", "GROUPBY 0 LOAD *": "before GROUPBY", "GROUPBY 2 @t @t": "twice", "WITHCURSOR COUNT 0": "from 1",
        "FILTER " + "(" * 200: "128 levels", "FILTER " + "1+" * 2000: "1,024 operands", "APPLY format('%s%s',@t,@t) AS t " * 40: "2 MB",
        "APPLY split('1,1') AS x " + "".join(f"APPLY @x AS x{i} " for i in range(40)) + "TIMEOUT 50 GROUPBY 40" + "".join(f" x{i}" for i in range(40)): "Timeout",
    }  # fmt: skip
    for steps, cause in cases.items():
        assert cause in (error := c.error("FT.AGGREGATE", "i", "*", *steps.split())), error


@test
def an_index_has_the_keys_that_pass_its_filter():
    _, c = shop()
    c("FT.CREATE", "f", "FILTER", "@price + 0 >= 2 && @__key != 'k:3'", "SCHEMA", "t", "TAG")
    equal(found(c, "*", index="f"), "1")
    c.pipeline([("HSET", "k:1", "price", 0), ("HSET", "k:2", "price", 5), ("HSET", "k:4", "price", "free")])
    equal((found(c, "*", index="f"), info(c, "f")["hash_indexing_failures"]), ("2", 1))
    equal((c("FT.DROPINDEX", "f", "DD"), c("DBSIZE")), ("OK", 3))
    assert "`b` not loaded" in c.error(*"FT.CREATE f ON JSON FILTER @b SCHEMA $.a AS a TAG".split())


@test
def a_cursor_is_of_one_moment_and_one_user():
    server, c = shop()
    c("ACL", "SETUSER", "ann", "on", ">pw", "~k:*", "+@all")
    ann, request = server.client(user="ann", password="pw"), "FT.AGGREGATE i * SORTBY 1 @n WITHCURSOR COUNT 1".split()
    whole = [[3, *shown([["n", 1], ["n", 2], ["n", 3]])], 0]
    equal(transaction(c, request, ("EVAL", SCRIPT, 0, *request)), [whole, whole])
    (page, cursor), (_, hers), (_, idle) = c(*request), ann(*request), c(*request, "MAXIDLE", 1)
    c("FLUSHDB")
    equal([page, c("FT.CURSOR", "READ", "i", cursor)], [[3, [b"n", b"1"]], [[3, [b"n", b"2"]], cursor]])
    page, end = server.client(resp=3)("FT.CURSOR", "READ", "i", cursor, "COUNT", 5)
    equal((page["results"][0]["extra_attributes"], end), ({b"n": b"3"}, 0))
    wait_for("its time is over", lambda until=time.monotonic() + 0.01: time.monotonic() > until)
    for unknown in (cursor, hers, idle):
        assert c.error("FT.CURSOR", "READ", "i", unknown).startswith("Cursor not found")
    c("ACL", "SETUSER", "ann", "resetkeys")
    assert ann.error("FT.CURSOR", "READ", "i", hers).startswith("NOPERM")
    equal((ann("FT.CURSOR", "DEL", "i", hers), ann.error("FT.CURSOR", "DEL", "i", hers)), ("OK", "Cursor does not exist"))


def add_numbers(c: Client, count: int) -> None:
    for tag in ("", "{t}"):
        c(*f"FT.CREATE {tag}i PREFIX 1 {tag}k SCHEMA n NUMERIC".split())
        c.pipeline([("HSET", f"{tag}k{number}", "n", number) for number in range(count)])


def check_cursors(c: Client, count: int) -> None:
    for index in ("i", "{t}i"):
        ((_, *rows), cursor), pong = c.pipeline([f"FT.AGGREGATE {index} * GROUPBY 1 @n WITHCURSOR COUNT {count // 3} TIMEOUT 0".split(), ("PING",)])
        while cursor:
            page, cursor = c("FT.CURSOR", "READ", index, cursor)
            rows += page[1:]
        equal(([int(row[1]) for row in rows], pong), (list(range(count)), "PONG"))


@test
def cursors_work_at_each_of_several_leaders():
    nodes = apart()
    add_numbers(nodes[0].client(), 2000)
    for each in nodes:
        check_cursors(each.client(), 2000)
    assert are_apart(nodes)


@test
def cursors_begin_during_splits_and_merges():
    server, draw = Server(partitions=1, cores=2, rebalance="no"), random.Random(random.random())
    c, admin = server.client(), server.client(resp=3)
    add_numbers(c, 50)
    with working(lambda: reshape(admin, draw)):
        for _ in range(scaled(400)):
            check_cursors(c, 50)


if __name__ == "__main__":
    main()
