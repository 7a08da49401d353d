#!/usr/bin/env python3
"""A leader whose process has ended is replaced without an election timeout."""

# size: quick
# also under: asan tsan

import time

from harness import SLOWNESS, equal, main, test, wait_for
from nodes import cluster, lead_all, paused
from slots import key_of


def seconds_without_leader(timeout_s: int, **options):
    # Only the followers' timeout counts. The founder would sit its own out before the others could join.
    timeouts = ({"cluster_election_timeout": 1000 * seconds} for seconds in (2 * SLOWNESS, timeout_s, timeout_s))
    leader, follower, _ = cluster(partitions=4, cores=2, own=lambda: next(timeouts), **options)
    lead_all(leader, 4)
    time.sleep(timeout_s * 1.25)  # a node gives no vote for a timeout after its start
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
    # Far longer than a busy machine needs for an election. Not a minute, since the test has to sit it out first.
    timeout_s = max(6, 2 * SLOWNESS)
    took = seconds_without_leader(timeout_s)
    assert took < timeout_s * 0.75, took


@test
def but_not_while_it_may_have_a_lease_for_reads():
    timeout_s = 2 * SLOWNESS
    took = seconds_without_leader(timeout_s, reads="lease")
    assert took > timeout_s * 0.75, took


@test
def a_leader_that_wakes_up_runs_no_request_that_was_repeated_elsewhere():
    leader, *followers = cluster(partitions=4, cores=2, rebalance="no")
    lead_all(leader, 4)
    script = "redis.call('incr', KEYS[2]) return redis.call('incr', KEYS[1])"
    keys = [[f"{{{key_of(partition, 4)}}}{i}" for partition in (0, 1)] for i in range(16)]
    clients = [followers[i % 2].client() for i in range(16)]
    with paused(leader):
        for c, pair in zip(clients, keys, strict=True):
            c.send("ONCE", "id", "PX", 1000 * SLOWNESS, "EVAL", script, 2, *pair, "x" * 20_000)
        replies = [c.read() for c in clients]
        assert all(reply == 1 or str(reply).startswith("INDOUBT") for reply in replies), replies
        time.sleep(1.2 * SLOWNESS)  # the receipts end
    with leader.client() as c:
        wait_for("it serves again", lambda: c.ask("EVAL", script, 2, key_of(0, 4), key_of(1, 4)) in range(20, 1000))
        counts = c("MGET", *(pair[0] for pair in keys))
        for reply, count in zip(replies, counts, strict=True):
            assert count == b"1" or (count is None and reply != 1), (replies, counts)


if __name__ == "__main__":
    main()
