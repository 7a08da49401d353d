#!/usr/bin/env python3
"""A distributed transaction borrows only those elements of a large collection that its commands use."""

# also under: asan

import random

from distributed_loads import KEYS, A, B, C, D, apart, are_apart, multi, transaction, whole
from harness import ReplyError, Server, equal, main, scaled, test, wait_for

SIZE = 60


def element(number: int | None = None) -> str:
    """So long that some dozens make a large collection."""
    return f"{random.randrange(SIZE + 10) if number is None else number:0300}"


def fill(key: str, size: int) -> tuple:
    elements = [element(number) for number in range(size)]
    pairs = [(each, number) for number, each in enumerate(elements)]
    return {
        "l": ("RPUSH", key, *elements),
        "e": ("SADD", key, *elements),
        "h": ("HSET", key, *(word for pair in pairs for word in pair)),
        "z": ("ZADD", key, *(word for pair in pairs for word in reversed(pair))),
    }[key[-1]]


def command() -> tuple:
    k, m, e, f, h, z, y = (f"{{{random.choice(KEYS[:3])}}}{kind}" for kind in "lleehzz")
    some = [element() for _ in range(random.choice([1, 3, 300]))]
    one, count, end = some[0], random.choice([0, 1, 2, 5, 29, 100]), random.choice(["LEFT", "RIGHT"])
    any_key = random.choice([k, e, h, z])
    return random.choice(
        [
            ("LPUSH", k, one), ("RPUSHX", k, one, one), ("LPOP", k), ("RPOP", k, count), ("LLEN", k), ("LMOVE", k, m, end, "LEFT"),
            ("RPOPLPUSH", k, m), ("LMPOP", 2, k, m, end, "COUNT", count + 1), ("LINDEX", k, count), ("LTRIM", k, 1, 99),
            ("SADD", e, *some), ("SREM", e, *some), ("SMISMEMBER", e, *some), ("SMOVE", e, f, one), ("SCARD", e), ("SINTERCARD", 2, e, f),
            ("HSET", h, one, count), ("HSETNX", h, one, 1), ("HINCRBY", h, one, 1), ("HDEL", h, *some), ("HMGET", h, *some), ("HLEN", h),
            ("ZADD", z, "GT", "CH", count, one), ("ZINCRBY", z, -count, one), ("ZREM", z, *some), ("ZPOPMIN", z, count), ("ZPOPMAX", z),
            ("ZMPOP", 2, z, y, "MAX"), ("ZSCORE", z, one), ("ZCARD", z), ("ZRANK", z, one), ("COPY", z, y, "REPLACE"),
            ("ZMPOP", 2, z, y, "MIN", "COUNT", count + 1, "DUE"), ("DEL", any_key), ("PEXPIREAT", any_key, 4_000_000_000_000), *[fill(any_key, SIZE)] * 6,
        ]
    )  # fmt: skip


@test
def commands_do_what_they_do_on_whole_collections():
    nodes, alone = apart(), Server(partitions=1).client()
    c = nodes[0].client()
    call = ("EVAL", "return redis.pcall(unpack(ARGV))", 2, f"{{{A}}}l", f"{{{B}}}z")
    for _ in range(scaled(150)):
        requests = []
        for _ in range(random.choice([1, 4])):
            requests += multi(("MGET", A, B), *(random.choice([(), (), call]) + command() for _ in range(random.choice([1, 4]))))
        equal(repr(c.pipeline(requests)), repr(alone.pipeline(requests)))
    assert are_apart(nodes)
    # A start compares the sizes in the store with the elements.
    for each in nodes:
        each.restart()
    c = nodes[0].client()
    wait_for("all lead", lambda: not isinstance(c.ask("DBSIZE"), ReplyError))
    equal(whole(c), whole(alone))


@test
def collections_that_are_too_large_to_copy_move_no_leader():
    nodes = apart()
    c = nodes[0].client()
    keys = k, e, h, z = f"{{{B}}}l", f"{{{C}}}e", f"{{{D}}}h", f"{{{B}}}z"
    size = 15_000
    for key in keys:
        c(*fill(key, size))
    replies = transaction(c, ("LPUSH", k, "job"), ("SREM", e, element(7)), ("HINCRBY", h, element(7), 1), ("ZPOPMAX", z), ("SCARD", e))
    equal(replies, [size + 1, 1, 8, [element(size - 1).encode(), b"%d" % (size - 1)], size - 1])
    equal(([int(score) for _, score in c("BZMPOP", 1, 2, A, z, "MIN", "COUNT", 10, "DUE")[1]], c("ZCARD", z)), (list(range(10)), size - 11))
    equal(c("BLPOP", A, k, 1)[1], b"job")
    equal(c("EVAL", "return redis.call('hget', KEYS[2], redis.call('rpop', KEYS[1]))", 2, k, h), b"%d" % (size - 1))
    equal(c("EVAL", "for i = 1, 100 do redis.call('lmove', KEYS[1], KEYS[2], 'left', 'left') end return redis.call('llen', KEYS[2])", 2, k, A), 100)
    assert are_apart(nodes)


@test
def two_leases_and_their_tickets_need_only_parts_of_a_set():
    nodes = apart()
    c, z, size = nodes[0].client(), f"{{{B}}}z", 15_000
    c(*fill(z, size))
    lease = ("ZMPOP", 1, z, "MIN", "COUNT", 2, "DUE", "LEASE", 600_000)
    _, first, second = transaction(c, ("INCR", A), lease, lease)
    equal([int(name) for name, _ in first[1] + second[1]], [0, 1, 2, 3])
    name, ticket = second[1][0]
    finish = multi(("IFSCORE", z, name, ticket), ("ZREM", z, name), ("INCR", A))
    equal([str(c.pipeline(finish)[-1]) for _ in range(2)], ["['OK', 1, 2]", f"CHANGED {z}"])
    equal([c("ZCARD", z), c("ZCOUNT", z, size, "+inf"), int(c("BZMPOP", 1, 2, A + "none", *lease[2:])[1][0][0])], [size - 1, 3, 4])
    assert are_apart(nodes)


if __name__ == "__main__":
    main()
