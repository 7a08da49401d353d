#!/usr/bin/env python3
"""Requests that need one leader take only the partitions that they need, and for no longer than that."""

# long tests: faults
# also under: asan

import time

from distributed_loads import A, B, C, D, transaction
from harness import SANITIZER, equal, long, main, test, wait_for
from placed import placed, places

JOB = b"j" * 10_000
MOVE = "return #redis.call('lmove', KEYS[1], KEYS[2], 'left', 'right')"


def served(ask):
    return wait_for("it is served", lambda: not str(reply := ask()).startswith("TRYAGAIN") and [reply])[0]


def with_large_list(**options):
    """Four nodes with a partition each. The last item of the list A is too large for a distributed transaction."""
    nodes = placed(size=4, factor=1, **options)
    c = nodes[0].client()
    c("RPUSH", A, *[JOB] * 99, JOB * 500)
    wait_for("its size is known", lambda: all(places(each)[0]["bytes"] > 5_000_000 for each in nodes))
    return nodes, c


def lent(nodes):
    """How many copies there are beyond the plans."""
    return sum(len(row["voters"] | row["learners"]) - 1 for row in places(nodes[0]))


@test
def a_script_gathers_the_partitions_of_its_keys():
    nodes, c = with_large_list()
    for each in nodes:
        equal(served(lambda each=each: each.client().ask("EVAL", MOVE, 2, A, B)), len(JOB))
    equal(served(lambda: transaction(c, ("EVAL", MOVE, 2, A, B), ("LLEN", B))), [len(JOB), 5])
    equal(lent(nodes), 1)


@test
def a_script_that_goes_beyond_them_runs_once_with_all():
    nodes, c = with_large_list(cores=2)
    for number, each in enumerate(nodes, 1):
        script = f"redis.call('lmove', KEYS[1], KEYS[2], 'left', 'right') return redis.pcall('incr', ARGV[1]) -- {number}"
        request = (*(("ONCE", number) if number % 2 else ()), "EVAL", script, 2, A, B, D)
        equal(served(lambda each=each, request=request: each.client().ask(*request)), number)
    equal(c.pipeline([("LLEN", A), ("LLEN", B), ("GET", D)]), [96, 4, b"4"])


@test
def such_a_script_keeps_its_watches_and_its_keys_in_memory():
    nodes, c = with_large_list()
    script = """redis.call('lmove', KEYS[1], KEYS[2], 'left', 'right')
                redis.call('select', ARGV[2]) redis.call('incr', KEYS[1] .. '{' .. KEYS[1] .. '}')
                redis.call('select', 0) return redis.call('incr', ARGV[1]) -- """

    def watching(client, number, db):
        client("WATCH", A)
        return transaction(client, ("EVAL", f"{script}{number}", 2, A, B, D, db))

    for number, each in enumerate(nodes, 1):
        equal(served(lambda each=each, number=number: watching(each.client(), number, 0)), [number])
    c("SELECT", 1)
    served(lambda: c.ask("FLUSHDB", "MEMORY"))
    for number, each in enumerate(nodes, 5):
        equal(watching(each.client(), number, 1), [number])


@test
def the_limit_counts_what_is_gathered_already():
    nodes, c = with_large_list(borrow_max_bytes="4mb")
    for key in (B, C):
        c("RPUSH", key, *[JOB] * 300)
    wait_for("sizes are known", lambda: all(row["bytes"] > 2_500_000 for each in nodes for row in places(each)[:3]))
    equal(served(lambda: c.ask("LMOVE", A, B, "LEFT", "LEFT")), JOB)
    assert "borrow-max-bytes" in str(served(lambda: c.ask("LMOVE", A, C, "LEFT", "LEFT")))


@long
@test
def each_partition_goes_back_by_itself_and_a_blocking_request_keeps_its_own():
    period_ms = 2000 if SANITIZER else 500
    nodes, c = with_large_list(rebalance_period=period_ms)

    def work():
        equal(served(lambda: c.ask("BLMOVE", A, B, "LEFT", "LEFT", 1)), JOB)
        c("LPUSH", A, c("LPOP", B))
        return lent(nodes)

    equal(served(lambda: transaction(c, ("DBSIZE",))), [1])
    wait_for("all are gathered", lambda: lent(nodes) == 3)
    wait_for("two have gone back", lambda: work() == 1)
    until = time.monotonic() + 8 * period_ms / 1000
    while time.monotonic() < until:
        equal(work(), 1)
        time.sleep(0.02)
    wait_for("the last one has", lambda: lent(nodes) == 0)


@long
@test(200)
def a_request_with_too_many_keys_for_its_latches_is_answered():
    nodes = placed(size=2, factor=1, partitions=2, loop_stall_limit=120_000)
    with nodes[0].client(timeout=180) as c:  # its first attempt has to outlast them
        c("SET", 7, "v")
        equal(served(lambda: c.ask("DEL", *range(150_000 if SANITIZER else 1_500_000))), 1)


if __name__ == "__main__":
    main()
