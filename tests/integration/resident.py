#!/usr/bin/env python3
"""resident-memory holds: at a start, beside maxmemory, for large values in use, and for lists that exceed it."""

# long tests: faults
# also under: asan tsan

import random

import nodes
import slots
from harness import SANITIZER, Server, equal, long, main, scaled, test, wait_for, working
from resp import Client, encode

COLD = {"resident-memory": 1, "flush-interval-ms": 20, "cluster-retry-timeout": 20_000}
MB = 1 << 20
BACKLOG = 5000  # items: 20 MB


def item(number: int) -> bytes:
    return b"%-4000d" % number


def figure(c: Client, name: str) -> int:
    return int(c.info()[name])


def fill(c: Client, key: str, count=BACKLOG) -> list[bytes]:
    items = [item(i) for i in range(count)]
    for i in range(0, count, 100):
        c("RPUSH", key, *items[i : i + 100])
    return items


def wait_trimmed(c: Client, key: str) -> None:
    wait_for("the middle to leave memory", lambda: c("MEMORY", "USAGE", key) < 2 * MB)


def revive(server: Server) -> None:
    server.kill()
    server.start()


@test
def commands_at_the_ends_leave_the_middle_alone():
    with Server(**COLD).client() as c:
        items = fill(c, "q")
        wait_trimmed(c, "q")
        for request, reply in (
            (("LLEN", "q"), BACKLOG),
            (("LRANGE", "q", -200, -1), items[-200:]),
            (("LRANGE", "q", 3, 200), items[3:201]),
            (("LINDEX", "q", -300), items[-300]),
            (("LRANGE", "q", -5, 5), []),
            (("OBJECT", "ENCODING", "q"), b"quicklist"),
            (("MGET", "q"), [None]),
            (("LPOP", "q", 300), items[:300]),
            (("BLMPOP", 0, 2, "none", "q", "LEFT", "COUNT", 300), [b"q", items[300:600]]),
            (("LMOVEM", "q", "done", "LEFT", "RIGHT", "COUNT", 300, "BULK"), items[600:900]),
            (("RPOPLPUSH", "q", "q"), items[-1]),
            (("EVAL", "for i = 1, 300 do redis.call('rpop', KEYS[1]) end", 1, "q"), None),
        ):
            equal(c(*request), reply, request[0])
            assert c("MEMORY", "USAGE", "q") < 6 * MB, request
        equal(c("LRANGE", "q", 0, -1), items[-1:] + items[900:-301])
        wait_trimmed(c, "q")


def random_step(c: Client, lists: dict[str, list], rng: random.Random) -> None:
    key, other = rng.sample(sorted(lists), 2)
    own, count, kind = lists[key], rng.choice((1, 3, 90)), rng.randrange(60)
    fresh = [item(rng.getrandbits(60)) for _ in range(count)]
    if kind < 10:
        own[:0] = reversed(fresh)
        equal(c("LPUSH", key, *fresh), len(own))
    elif kind < 20 or len(own) <= count:
        own += fresh
        equal(c("RPUSH", key, *fresh), len(own))
    elif kind < 30:
        equal(c("LPOP", key, count), [own.pop(0) for _ in fresh])
    elif kind < 40:
        equal(c("RPOP", key, count), [own.pop() for _ in fresh])
    elif kind < 45:
        moved = [own.pop(0) for _ in fresh]
        lists[other] += moved
        equal(c("LMOVEM", key, other, "LEFT", "RIGHT", "EXACTLY", count, "BULK"), moved)
    elif kind < 59:
        moved = [own.pop(0) for _ in fresh]
        lists[other] += moved
        equal(c.pipeline([("MULTI",), *[("LMOVE", key, other, "LEFT", "RIGHT")] * count, ("EXEC",)])[-1], moved)
    else:
        at = rng.randrange(len(own))
        equal(c("LSET", key, at, fresh[0]), "OK")
        own[at : at + 1] = [b"inserted", fresh[0]]
        equal(c("LINSERT", key, "BEFORE", fresh[0], "inserted"), len(own))


def check_random_steps(servers: list[Server], disturb, rounds: int) -> None:
    rng = random.Random(random.random())
    with servers[0].client() as c:
        lists = {key: fill(c, key, count) for key, count in ((slots.key_of(0, 2), BACKLOG), (slots.key_of(1, 2), 500))}
    for _ in range(rounds):
        with rng.choice(servers).client() as c:
            for _ in range(scaled(60)):
                random_step(c, lists, rng)
        disturb()
    with servers[0].client() as c:
        for key, items in lists.items():
            equal(c("LRANGE", key, 0, -1), items)


@test(120)
def lists_without_their_middles_survive_kills():
    server = Server(partitions=2, **COLD)
    check_random_steps([server], lambda: revive(server), 4)


@long
@test(300)
def they_survive_failovers_under_several_leaders():
    servers = nodes.cluster(3, partitions=2, rebalance="no", **COLD)

    def disturb():
        revive(random.choice(servers))
        random.shuffle(servers)
        nodes.spread_leaders(servers)

    check_random_steps(servers, disturb, 8)


@test
def pops_that_only_the_log_has_count_after_a_start():
    server = Server(resident_memory=1, flush_interval_ms=600_000)
    with server.client() as c:
        items = fill(c, "q")
        c("DEBUG", "RELOAD")
        c("LPOP", "q", 400)
        c("RPOP", "q", 400)
        c("LPUSH", "q", "again")
    revive(server)
    with server.client() as c:
        equal(c("LPOP", "q", 2), [b"again", items[400]])
        equal(c("RPOP", "q"), items[-401])
        equal(c("LLEN", "q"), BACKLOG - 802)
        assert c("MEMORY", "USAGE", "q") < 2 * MB


@test
def a_waiting_move_gets_the_ends_of_both_lists():
    server = Server(partitions=1, hz=500, **COLD)
    with server.client() as c, server.client() as waiter:
        items = fill(c, "from", 1999)
        fill(c, "to")
        waiter.send("BLMOVEM", "from", "to", "LEFT", "RIGHT", 0, "EXACTLY", 2000, "BULK")
        wait_for("the client to wait", lambda: figure(c, "blocked_clients") == 1)
        wait_trimmed(c, "from")
        wait_trimmed(c, "to")
        c("RPUSH", "from", "last")
        equal(waiter.read(), [*items, b"last"])


@test(120)
def a_queue_that_grows_while_it_is_read_stays_small():
    server = Server(**COLD)
    with server.client() as c, server.client() as consumer:
        fill(c, "q")
        with working(lambda: consumer("RPOPLPUSH", "q", "q")):
            for _ in range(4):
                fill(c, "q")
                assert c("MEMORY", "USAGE", "q") < 50 * MB
            wait_for("the middle to leave memory", lambda: c("MEMORY", "USAGE", "q") < 10 * MB)
        equal(c("LLEN", "q"), 5 * BACKLOG)


@test
def a_large_value_stays_while_it_is_used():
    with Server(**COLD).client() as c:
        c("HSET", "h", *[word for i in range(500) for word in (i, item(i))])
        wait_for("it to leave memory", lambda: figure(c, "cold_keys") == 1)
        for i in range(10):
            c("SET", f"other{i}", item(i))
            wait_for("another value to leave", lambda: c("HGET", "h", i) == item(i) and figure(c, "cold_keys") > i)
        assert figure(c, "values_loaded") <= 2
        wait_for("it to leave when it is unused", lambda: figure(c, "cold_keys") == 11)


@test(120)
def nothing_is_evicted_that_can_go_to_the_disk():
    with Server(maxmemory_policy="allkeys-lru").client() as c:
        used = figure(c, "used_memory")
        c("CONFIG", "SET", "resident-memory", used + 5 * MB, "maxmemory", used + 25 * MB)
        for i in range(0, 8000, 20):
            c.pipeline([("SET", i + k, "x" * 10_000) for k in range(20)])
        equal(c("DBSIZE"), 8000)


VALUES = 300  # of 200 KB each, which is more than twice maxmemory
LIMIT = ("CONFIG", "SET", "maxmemory", "26mb")  # the least gap that the manual asks for
SMALL_WRITES = {  # how a value is made, and a change of a few bytes
    "APPEND": (("SET", "x" * 200_000), ("APPEND", "y")),
    "SETBIT": (("SET", "x" * 200_000), ("SETBIT", 0, 1)),
    "HINCRBY": (("HSET", "text", "x" * 200_000), ("HINCRBY", "count", 1)),
    "SADD": (("SADD", "x" * 200_000), ("SADD", "y")),
    "ZADD": (("ZADD", 1, "x" * 200_000), ("ZADD", 2, "y")),
    "JSON.SET": (("JSON.SET", "$", '{"text":"%s"}' % ("x" * 200_000)), ("JSON.SET", "$.n", 1)),
    "BF.ADD": (("BF.RESERVE", 0.01, 150_000), ("BF.ADD", "y")),
}


def on_keys(words: tuple, numbers=range(VALUES)) -> list[tuple]:
    return [(words[0], f"k{i}", *words[1:]) for i in numbers]


def with_cold_values(words=SMALL_WRITES["APPEND"][0], **options) -> Client:
    """A client of a server whose store writes only when memory needs that."""
    server = Server(flush_interval_ms=60_000, **options)
    with server.client() as c:
        for request in on_keys(words):
            c(*request)
    equal(server.terminate(), 0, "exit code")
    return server.start(resident_memory="6mb").client()


def register_small_write(name: str) -> None:
    def one():
        make, change = SMALL_WRITES[name]
        with with_cold_values(make) as c:
            c(*LIMIT, "maxmemory-policy", "allkeys-lru")
            for request in on_keys(change):
                c(*request)
            equal((c("DBSIZE"), figure(c, "evicted_keys")), (VALUES, 0))

    one.__name__ = f"{name.lower().replace('.', '_')}_on_cold_values_evicts_nothing"
    test(120)(one)


for command in SMALL_WRITES:
    register_small_write(command)


@test(120)
def a_pipeline_that_waits_keeps_no_value_in_memory():
    """The second one begins with the value that the first one gets last."""
    with with_cold_values(partitions=1, cores=1) as c, Client(c.socket.getpeername()[1]) as second:
        c(*LIMIT, "maxmemory-policy", "allkeys-lru")
        for client, numbers in ((c, range(100)), (second, reversed(range(100)))):
            client.send_raw(b"".join(encode(*request) for request in on_keys(("APPEND", "y"), numbers)))
        equal(sorted(c.read_n(100) + second.read_n(100)), [200_001] * 100 + [200_002] * 100)
        equal(figure(c, "evicted_keys"), 0)


@long
@test(120)
def pipelines_on_cold_values_are_not_refused():
    for sizes in ({"partitions": 1, "cores": 1}, {"partitions": 4, "cores": 2}):
        with with_cold_values(**sizes) as c:
            c(*LIMIT)
            equal(c.pipeline(on_keys(("APPEND", "y"))), [200_001] * VALUES)
            touches = zip(on_keys(("GETRANGE", -1, -1)), on_keys(("EXPIRE", 1000)), on_keys(("SETNX", "z")))
            equal(c.pipeline([request for three in touches for request in three]), [b"y", 1, 0] * VALUES)


@test(120)
def a_burst_of_reads_evicts_nothing():
    with with_cold_values(hz=1) as c:
        c(*LIMIT, "maxmemory-policy", "allkeys-lru")
        c.pipeline(on_keys(("GETRANGE", 0, 0)))
        c("SET", "one more", 1)
        equal((c("DBSIZE"), figure(c, "evicted_keys")), (VALUES + 1, 0))


@test(120)
def changed_values_are_bounded_without_maxmemory():
    with with_cold_values() as c:
        for request in on_keys(("APPEND", "y")):
            c(*request)
            assert figure(c, "used_memory") < 70 * MB


@test(120)
def values_in_use_stay_while_other_things_fill_memory():
    with with_cold_values(SMALL_WRITES["HINCRBY"][0], cores=1, partitions=1) as c:
        c.pipeline([("SELECT", 1), ("FLUSHDB", "MEMORY"), ("SET", "ballast", "x" * 40 * MB), ("SELECT", 0)])
        for _ in range(10):
            for request in on_keys(SMALL_WRITES["HINCRBY"][1], range(50)):
                c(*request)
        assert figure(c, "values_loaded") <= 100


@test(120)
def a_script_may_change_more_cold_values_than_fit():
    """Its changes can't reach the store before it has the last value."""
    with with_cold_values() as c:
        c("EVAL", "for i = 0, ARGV[1] - 1 do redis.call('append', 'k' .. i, 'y') end", 0, VALUES)
        equal(c.pipeline(on_keys(("GETRANGE", -1, -1))), [b"y"] * VALUES)


@long
@test(300)
def a_start_and_a_new_node_keep_to_the_limit_of_the_cluster():
    first = nodes.cluster(1, partitions=1)[0]
    empty_kb = first.peak_kb()
    with first.client() as c:
        c("CONFIG", "SET", "resident-memory", "20mb")
        for i in range(scaled(1000)):
            # Half of it in one hash, and the rest in one slot.
            for key in ("large", f"{{small}}{i}"):
                c("HSET", key, *[word for k in range(50) for word in (f"{i} {k}", item(k))])
    first.restart()
    started_kb = first.peak_kb()
    second = nodes.node(first)
    wait_for("the new node to vote", lambda: nodes.voters(first, 2), 120)
    assert SANITIZER or max(started_kb, second.peak_kb()) - empty_kb < 200_000, (started_kb, second.peak_kb())
    with second.client() as c:
        equal(c("HGET", "{small}7", "7 3"), item(3))


@test(120)
def a_snapshot_file_takes_a_queue_in_pieces():
    server = Server(dbfilename="dump.rdb", **COLD)
    with server.client() as c:
        for _ in range(4):
            fill(c, "q")
    with server.restart().client() as c:
        before_kb = server.peak_kb()
        c("SAVE")
        assert SANITIZER or server.peak_kb() - before_kb < 50_000
    equal((server.directory / "dump.rdb").read_bytes().count(item(BACKLOG - 1)), 4)


@test
def an_idle_store_gives_its_buffer_back():
    server = Server(partitions=1, flush_interval_ms=20)
    with server.client() as c:
        items = fill(c, "q", 2000)
        wait_for("a table", lambda: list(server.directory.rglob("*.ldb")))
    revive(server)
    with server.client() as c:
        equal(c("LRANGE", "q", 0, -1), items)


main()
