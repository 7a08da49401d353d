#!/usr/bin/env python3
"""What any node tells of the cluster: CLUSTER STATS, LOCKLIST and its zone."""
# also under: asan tsan

from harness import Server, equal, main, test, wait_for
from nodes import cluster, node_id, spread_leaders


@test
def a_zone_is_told_as_valkey_does():
    with Server().client() as c:
        assert "availability_zone" not in c.info() and len(c("HELLO", 2)) == 14
        c("CONFIG", "SET", "zone", "eu-1a")
        equal((c.info("server")["availability_zone"], c("HELLO", 2)[-2:]), ("eu-1a", [b"availability_zone", b"eu-1a"]))


@test
def figures_and_locks_come_from_all_nodes():
    nodes = cluster(partitions=3, cores=2, zone="a=b c", rebalance="no")
    spread_leaders(nodes)
    c, last = nodes[0].client(resp=3), node_id(nodes[2]).encode()
    for line in ("LOCK a me 600000", "LOCK b me 600000 SHARED", "SESSION OPEN s 600000", "LOCK {s}c me SESSION s", "SET {s}k v SESSION s"):
        c(*line.split())
    nodes[1].client(db=1)("LOCK", "a", "other", 600_000)
    stats = c("CLUSTER", "STATS")
    equal(([one[b"zone"] for one in stats], sum(one[b"led-keys"] for one in stats)), ([b"a=b c"] * 3, 6))
    c("LOCK", "brief", "me", 1)
    wait_for("only the held ones", lambda: sorted(c("LOCKLIST")) == [b"a", b"b", b"{s}c"])
    equal(len(c("LOCKLIST", "COUNT", 1)), 2)
    assert "from 1 to" in c.error("LOCKLIST", "COUNT", 0)
    nodes[2].kill()
    wait_for("a write", lambda: c.ask("SET", "k", 1) == "OK")
    gone = next(one for one in c("CLUSTER", "STATS") if one[b"id"] == last)
    assert set(gone) == {b"id", b"lag"} and gone[b"lag"] > 0, gone


if __name__ == "__main__":
    main()
