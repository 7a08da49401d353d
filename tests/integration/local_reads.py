#!/usr/bin/env python3
"""Reads of keys in several partitions with `reads: local` (docs/guarantees.md#reads)."""

# long tests: faults
# also under: asan tsan

import itertools

from harness import Client, equal, long, main, test, wait_for, working
from nodes import cluster, lead_all, spread_leaders
from regions import Regions
from slots import key_of

KEYS = [key_of(p, 4) for p in range(4)]


def set_all(c: Client, value: int) -> None:
    c("MSET", *(word for key in KEYS for word in (key, value)))


def own_reads(c: Client) -> int:
    return int(c.info()["follower_reads"])


def is_read_from_copies(c: Client, keys: list[str], value: bytes) -> bool:
    before = own_reads(c)
    return c.ask("MGET", *keys) == [value] * len(keys) and own_reads(c) > before


@test
def several_partitions_are_read_without_a_leader():
    nodes = cluster(partitions=4, cores=2, reads="local", rebalance="no")
    lead_all(nodes[0], 4)
    with nodes[2].client() as c:
        set_all(c, 1)
        wait_for("the copies answer", lambda: is_read_from_copies(c, KEYS, b"1"))
        nodes[0].kill()
        nodes[1].kill()
        equal(c("MGET", KEYS[3], "missing", KEYS[0], KEYS[3]), [b"1", None, b"1", b"1"])
        equal(c.pipeline([("GET", KEYS[1]), ("EXISTS", *KEYS, "missing"), ("TOUCH", *KEYS)]), [b"1", 4, 4])


@test
def no_half_of_a_local_transaction_is_read():
    nodes = cluster(partitions=4, cores=2, reads="local", rebalance="no")
    lead_all(nodes[0], 4)
    numbers = itertools.count()
    with nodes[0].client() as writer, nodes[1].client() as c, working(lambda: set_all(writer, next(numbers))):
        seen = set()

        def has_seen_enough() -> bool:
            for values in (c("MGET", *KEYS) for _ in range(200)):
                equal(values, values[:1] * 4)
                seen.add(values[0])
            return len(seen) > 300 and own_reads(c) > 1000

        wait_for("many were read from the copies", has_seen_enough, 40)


@long
@test
def no_half_of_a_distributed_transaction_is_read():
    with Regions(0, reads="local", rebalance="no", standby_copies=3) as regions:
        spread_leaders(regions.east)
        with regions.east[0].client() as writer, regions.west[0].client() as c:
            set_all(writer, 1)
            wait_for("the copies answer", lambda: is_read_from_copies(c, KEYS, b"1"))
            # The standby gets no entries of partition 1.
            regions.link.cut_off.add(regions.east[1].options["cluster_port"])
            set_all(writer, 2)
            wait_for("it has one half", lambda: [c("GET", key) for key in KEYS[:2]] == [b"2", b"1"])
            reply = c.ask("MGET", *KEYS[:2])
            assert reply == [b"2", b"2"] or str(reply).startswith(("CLUSTERDOWN", "TRYAGAIN")), reply
            regions.link.cut_off.clear()
            wait_for("the copies answer again", lambda: is_read_from_copies(c, KEYS, b"2"))


if __name__ == "__main__":
    main()
