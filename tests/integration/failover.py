#!/usr/bin/env python3
"""A leader whose process has ended is replaced without an election timeout."""

# also under: asan tsan

import time

from harness import SLOWNESS, equal, main, test, wait_for
from nodes import cluster, lead_all
from slots import key_of

TIMEOUT_S = 2 * SLOWNESS


def seconds_without_leader(**options):
    leader, follower, _ = cluster(partitions=4, cores=2, cluster_election_timeout=1000 * TIMEOUT_S, **options)
    lead_all(leader, 4)
    time.sleep(TIMEOUT_S * 1.25)  # a node gives no vote for a timeout after its start
    writes = [("SET", key_of(partition, 4), 1) for partition in range(4)]
    with follower.client() as c:
        token = c("LOCK", "lock", "first", 600_000)
        began = time.monotonic()
        leader.kill()
        wait_for("all take writes", lambda: all(c.ask(*each) == "OK" for each in writes))
        took = time.monotonic() - began
        equal([c("LOCK", "lock", owner, 600_000) for owner in ("second", "first")], [None, token])
    return took


@test
def a_killed_leader_is_replaced_at_once():
    took = seconds_without_leader()
    assert took < TIMEOUT_S * 0.75, took


@test
def but_not_while_it_may_have_a_lease_for_reads():
    took = seconds_without_leader(reads="lease")
    assert took > TIMEOUT_S * 0.75, took


if __name__ == "__main__":
    main()
