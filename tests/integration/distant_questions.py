#!/usr/bin/env python3
"""Commands that ask all leaders take a few round trips at a distance, however many partitions there are."""

# long tests: faults

import time

from harness import equal, long, main, test, wait_for, working
from regions import Regions
from slots import key_of

ROUND_TRIP_MS, PARTITIONS = 80, 24
KEYS = [key_of(p, PARTITIONS) for p in range(PARTITIONS)]


def distant() -> Regions:
    return Regions(ROUND_TRIP_MS, partitions=PARTITIONS)


def is_quick(ask) -> None:
    """One try has to take less than half of what a round trip for each partition would."""

    def tries() -> bool:
        began = time.monotonic()
        ask()
        return (time.monotonic() - began) * 1000 < ROUND_TRIP_MS * PARTITIONS / 2

    wait_for("it is answered within a few round trips", tries)


@test
def a_distant_standby_is_ready():
    with distant() as regions, regions.west[0].client() as c:
        wait_for("it is ready", lambda: c.ask("CLUSTER", "READY") == "OK")


@long
@test
def wait_asks_all_leaders_at_once():
    with distant() as regions, regions.east[0].client() as east, regions.west[0].client() as west, regions.east[1].client() as other:
        with working(lambda: other.pipeline(("INCR", key) for key in KEYS)):
            for c in (east, west):
                c("SET", "k", 1)
                is_quick(lambda: equal(c("WAIT", 5, 60_000), 5))
                is_quick(lambda: equal(c("WAITAOF", 0, 5, 60_000), [1, 5]))
                assert c("WAIT", 6, 1) >= 1, "an acknowledged write is at a majority"


@long
@test
def scan_asks_small_partitions_at_once():
    with distant() as regions, regions.east[0].client() as east, regions.west[0].client() as west:
        is_quick(lambda: equal(west("SCAN", 0), [b"0", []]))
        east.pipeline(("SET", f"{{{key}}}{i}", 1) for p, key in enumerate(KEYS) for i in range(40 if p == 9 else p % 4))
        names = sorted(east("KEYS", "*"))
        is_quick(lambda: equal(sorted(west("SCAN", 0, "COUNT", 1000)[1]), names))
        # Pages that were asked for in vain are neither shown nor skipped.
        for options in (("COUNT", 7), ("COUNT", 20, "MATCH", "*1")):
            cursor, found = west("SCAN", 0, *options)
            while cursor != b"0":
                cursor, page = west("SCAN", cursor, *options)
                found += page
            equal(sorted(found), [name for name in names if len(options) == 2 or name.endswith(b"1")])


if __name__ == "__main__":
    main()
