#!/usr/bin/env python3
"""Large reads at the etcd port: lists in pages, and leases beside them."""

# also under: tsan asan

import random
import time

from etcd_json import Etcd, etcd_cluster, etcd_of, etcd_server, prefix, revision
from harness import Server, equal, long, main, test, wait_for, working
from nodes import leader_of, others

EACH = "for i = ARGV[2], ARGV[3], ARGV[4] do redis.call(ARGV[1], KEYS[1] .. string.format('%07d', i), unpack(ARGV, 5)) end"


def name(number: int) -> str:
    return f"k/{number:07}"


def change(server: Server, command: str, numbers: range, *more) -> None:
    """SET or DEL, a revision for each 2,000 keys."""
    with server.client() as c:
        for first in range(0, len(numbers), 2000):
            part = numbers[first : first + 2000]
            c("EVAL", EACH, 1, "{etcd}:k/", command, part[0], part[-1], part.step, *more)


def filled(server: Server, count: int) -> int:
    etcd = etcd_of(server)
    etcd.put("first")
    change(server, "SET", range(count), "v")
    return revision(etcd("kv/range", key="first"))


def read_pages(clients: list[Etcd], at: int, expected: list[str], limit: int, descends=False) -> None:
    """With the clients in turn, as behind a balancer."""
    names, left, turn = prefix("k/"), expected[::-1] if descends else expected, 0
    while left:
        page = clients[turn % len(clients)]("kv/range", **names, revision=at, limit=limit, keys_only=True, sort_order="DESCEND" if descends else "NONE")
        keys = [one["key"] for one in page["kvs"]]
        equal((page["count"], keys, page.get("more", False)), (len(left), left[:limit], len(left) > limit))
        names |= {"range_end": keys[-1]} if descends else {"key": keys[-1] + "\0"}
        left, turn = left[limit:], turn + 1


def cpu_of(server: Server, work) -> float:
    began = server.cpu_seconds()
    work()
    return server.cpu_seconds() - began


@test
def counts_of_the_past_are_right_after_any_changes():
    nodes = etcd_cluster(2, partitions=1, cores=1, flush_interval_ms=50, cluster_election_timeout=2000)
    clients = [etcd_of(each) for each in nodes]
    keys = set(range(0, 6000, 2))
    clients[0].put("first")
    change(nodes[0], "SET", range(0, 6000, 2), "v")
    pasts = {}
    with nodes[0].client() as c:
        for _ in range(6):
            pasts[clients[0].put("other")] = sorted(map(name, keys))
            # Few names, so that one is made, changed and deleted within a transaction, too.
            first = random.randrange(5980)
            steps = [(random.choice(["SET", "DEL"]), first + random.randrange(20)) for _ in range(40)]
            for command, number in steps:
                (keys.add if command == "SET" else keys.discard)(number)
            commands = [(command, "{etcd}:" + name(number), *["v"] * (command == "SET")) for command, number in steps]
            c.pipeline([("MULTI",), *commands[:30], ("EXEC",), *commands[30:]])
        for is_rewritten in (False, True):
            for at, expected in pasts.items():
                start = name(random.randrange(1000))
                count = random.choice(clients)("kv/range", key=start, range_end="k0", revision=at, count_only=True)["count"]
                equal((count, c("RANGE", "{etcd}:k/", "REV", at, "COUNT")[1]), (sum(one >= start for one in expected), len(expected)))
            read_pages(clients, min(pasts), pasts[min(pasts)], 700, descends=is_rewritten)
            if not is_rewritten:
                change(nodes[0], "SET", range(6000), "w")
    leader = leader_of(nodes)
    leader.kill()
    with others(nodes, leader)[0].client() as c:
        equal(c("RANGE", "{etcd}:k/", "REV", min(pasts), "COUNT")[1], 3000, "it needs no leader")


@long
@test
def pages_and_counts_of_the_past_cost_little_more_than_those_of_now():
    server, count = etcd_server(partitions=1, cores=1, flush_interval_ms=50), 20_000
    etcd, expected = etcd_of(server), list(map(name, range(count)))
    at = filled(server, count)

    def cost(work) -> float:
        with server.client() as c:
            c("DEBUG", "RELOAD")
        return cpu_of(server, work)

    def pages():
        read_pages([etcd], at, expected, 50)

    def counts():
        for _ in range(400):
            equal(etcd("kv/range", **prefix("k/"), revision=at, count_only=True)["count"], count)

    bound = 10 * max(cost(pages), 0.1)
    etcd.put("other")
    taken = {"pages": cost(pages), "counts": cost(counts)}
    change(server, "SET", range(count), "w")
    taken["pages of keys that have all changed"] = cost(pages)
    assert max(taken.values()) < bound, f"{taken}, and {bound} s are allowed"


def stays_alive_beside_reads(reader: Server, keep) -> None:
    """`keep` is called again and again while large reads wait for each other."""
    filled(reader, 10_000)
    sorted_read = {"request_range": {**prefix("k/"), "limit": 1, "sort_target": "MOD", "sort_order": "DESCEND"}}
    answered, waits, ranges = [], [], [sorted_read] * 4

    def read() -> float:
        began = time.monotonic()
        etcd_of(reader)("kv/txn", success=ranges)
        answered.append(1)
        return time.monotonic() - began

    # A keep-alive waits for the end of a slice and for the disk. On a fast machine a small read takes no longer.
    while len(ranges) < 128 and min(read(), read()) < 0.15:
        ranges *= 2
    answered.clear()

    def keep_and_count():
        before = len(answered)
        keep()
        waits.append(len(answered) - before)
        time.sleep(0.005)

    with working(*[read] * 4):
        wait_for("they have lined up", lambda: len(answered) >= 2)
        with working(keep_and_count):
            wait_for("further reads", lambda: len(answered) >= 10 and len(waits) >= 5)
    # One that waits in the line is answered behind all four.
    assert sorted(waits)[len(waits) // 2] < 2, f"reads that ended during each keep-alive: {waits}"


@test
def keep_alives_pass_large_reads():
    server = etcd_server(partitions=1, cores=1)
    etcd = etcd_of(server)
    etcd("lease/grant", ID=7, TTL=600)
    with server.client() as c:
        c("SESSION", "OPEN", "worker", 600_000)

        def keep():
            equal([etcd("lease/keepalive", ID=lease).get("TTL") for lease in (7, 8)], [600, None])
            equal(c("SESSION", "KEEP", "worker"), 1)

        stays_alive_beside_reads(server, keep)


@long
@test
def keep_alives_pass_large_reads_that_come_by_the_same_follower():
    nodes = etcd_cluster(2, partitions=1, cores=1, cluster_election_timeout=2000, cluster_retry_timeout=30000)
    follower = others(nodes, leader_of(nodes))[0]
    etcd = etcd_of(follower)
    etcd("lease/grant", ID=7, TTL=600)
    stays_alive_beside_reads(follower, lambda: equal(etcd("lease/keepalive", ID=7)["TTL"], 600))


if __name__ == "__main__":
    main()
