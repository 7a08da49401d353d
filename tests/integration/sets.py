#!/usr/bin/env python3
"""Sets: every command against a set, with restarts and failovers in between."""

# also under: asan

from harness import Server, equal, long, main, test
from models import Sets, check_cold, check_with_failovers, check_with_kills

WRONG_TYPE = "WRONGTYPE Operation against a key holding the wrong kind of value"


@test
def every_command_against_a_set_with_kills_in_between():
    check_with_kills(Sets, **{"set-max-intset-entries": 20})


@test
def uncommitted_changes_are_forgotten_and_committed_ones_are_not():
    check_with_failovers(Sets, **{"set-max-intset-entries": 20})


@long
@test
def values_leave_memory_and_come_back():
    check_cold(Sets, **{"set-max-intset-entries": 20})


@test
def errors_change_nothing():
    server = Server()
    with server.client() as client:
        client("SET", "string", "x")
        client("SADD", "s", "a", "b")
        for words in (
            ("SADD", "string", "m"), ("SREM", "string", "m"), ("SMEMBERS", "string"), ("SPOP", "string"),
            ("SMOVE", "s", "string", "a"), ("SMOVE", "string", "s", "x"), ("SUNION", "s", "string"),
            ("SINTERSTORE", "s", "s", "string"), ("SSCAN", "string", "0"), ("SRANDMEMBER", "string"), ("HSET", "s", "f", "v"),
            ("LPUSH", "s", "x"), ("INCR", "s"),
        ):  # fmt: skip
            equal(client.error(*words), WRONG_TYPE, words)
        equal(client.error("SPOP", "s", "-1"), "ERR value is out of range, must be positive")
        equal(client.error("SINTERCARD", "0", "s"), "ERR numkeys should be greater than 0")
        equal(client.error("SINTERCARD", "2", "s"), "ERR Number of keys can't be greater than number of args")
        equal(sorted(client("SMEMBERS", "s")), [b"a", b"b"])
        equal(client("GET", "string"), b"x")


@test
def replies_of_both_protocols():
    server = Server()
    with server.client() as two, server.client(resp=3) as three:
        two("SADD", "s", "1")
        equal(two("SMEMBERS", "s"), [b"1"])
        equal(type(three("SMEMBERS", "s")).__name__, "RespSet")
        equal(list(three("SUNION", "s", "none")), [b"1"])
        equal(three("SPOP", "none"), None)
        equal(list(three("SPOP", "s", "2")), [b"1"])


@test
def a_difference_with_many_small_sets_costs_about_as_much_as_their_union():
    server = Server(partitions=1)
    sets = {"all": range(10_000), "large": range(9000, 12_000)} | {f"s{i}": range(i * 25, i * 25 + 20) for i in range(300)}
    members = {name: {b"m%d" % i if i // 25 % 2 else b"%d" % i for i in numbers} for name, numbers in sets.items()}
    names = [*sets, "missing", "s1"]
    rest = members["all"].difference(*list(members.values())[1:])
    with server.client() as c:
        c.pipeline([("SADD", name, *some) for name, some in members.items()])
        c("ZADD", "sorted", 5, 8000)
        equal(set(c("SDIFF", *names)), rest)
        equal(c("ZDIFF", len(names) + 1, *names, "sorted"), sorted(rest - {b"8000"}))
        equal((c("SDIFFCARD", len(names), *names, "LIMIT", 7), c("SDIFF", *names, "all")), (7, []))

        def cost(command: str) -> float:
            began = server.cpu_seconds()
            c.pipeline([(command, len(names), *names)] * 10)
            return server.cpu_seconds() - began

        costs = {command: cost(command) for command in ("SUNIONCARD", "SDIFFCARD", "ZDIFF")}
        assert max(costs.values()) < 8 * costs["SUNIONCARD"] + 0.2, costs
        equal((c("SDIFFSTORE", "s1", *names), set(c("SMEMBERS", "s1"))), (len(rest), rest))


@test
def a_difference_does_not_copy_long_members():
    server = Server(partitions=1)
    with server.client() as c:
        c("SADD", "all", *range(1000))
        c("SADD", "short", *[b"%dx" % i for i in range(20)])
        c("SADD", "long", *[b"%d" % i + b"x" * 500_000 for i in range(20)])
    with server.restart().client() as c:

        def cost(name: str) -> float:
            began = server.cpu_seconds()
            equal(c.pipeline([("SDIFFCARD", 2, "all", name)] * 300), [1000] * 300)
            return server.cpu_seconds() - began

        costs = {name: cost(name) for name in ("short", "long")}
        assert costs["long"] < 4 * costs["short"] + 0.2, costs


main()
