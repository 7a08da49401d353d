"""Patroni's class for etcd v3, which speaks JSON, as two of its nodes use it; without PostgreSQL.
etcd_clients.py runs it with the addresses of all nodes."""

import inspect
import json
import sys
import time

from patroni.dcs import get_dcs

addresses = sys.argv[1:]
checks = 0


def equal(actual, expected) -> None:
    global checks
    assert actual == expected, f"expected {expected!r}, got {actual!r}"
    checks += 1


def patroni(name: str, address: str):
    return get_dcs({"scope": "shop", "name": name, "ttl": 120, "loop_wait": 10, "retry_timeout": 60, "etcd3": {"host": address}})


def sees(node, what: str, condition):
    """The cluster, which a node knows from its watch, once the condition holds."""
    deadline = time.monotonic() + 60
    while not condition(cluster := node.get_cluster()):
        assert time.monotonic() < deadline, f"waited in vain for: {what}; {cluster}"
        time.sleep(0.01)
    return cluster


def as_leader(method, cluster, position: int):
    """Later versions want to be told what the node knows."""
    known = {"cluster": cluster, "leader": cluster.leader}
    first = next(iter(inspect.signature(method).parameters))
    return method(known[first], position) if first in known else method(position)


def leader(cluster) -> str | None:
    return cluster.leader and cluster.leader.name


ann, bob = patroni("ann", addresses[0]), patroni("bob", addresses[1])
equal(type(ann).__name__, "Etcd3")
equal(sorted(ann._client.machines), sorted(f"http://{address}" for address in addresses))
equal([bool(node.initialize(sysid=sysid)) for node, sysid in ((ann, "1"), (bob, "2"))], [True, False])
for node in (ann, bob):
    node.get_cluster()
    equal(bool(node.touch_member({"state": "running"})), True)
equal([bool(node.attempt_to_acquire_leader()) for node in (ann, bob)], [True, False])
cluster = sees(bob, "ann leads", lambda cluster: leader(cluster) == "ann")
equal((cluster.initialize, sorted(member.name for member in cluster.members)), ("1", ["ann", "bob"]))
equal(cluster.leader.session, ann._lease)

# The configuration is changed only by who has seen the last one.
ann.set_config_value(json.dumps({"ttl": 120}))
version = sees(bob, "the configuration", lambda cluster: cluster.config).config[0]
equal([bool(node.set_config_value(json.dumps({"ttl": ttl}), version)) for node, ttl in ((bob, 130), (ann, 140))], [True, False])
cluster = sees(ann, "the new one", lambda cluster: cluster.config and cluster.config[0] != version)
equal(cluster.config.data, {"ttl": 130})

# Ann renews, and resigns, which wakes Bob.
equal(bool(as_leader(ann.update_leader, cluster, 42)), True)
sees(bob, "her position", lambda cluster: getattr(cluster, "status", cluster).last_lsn == 42)
bob.event.clear()
equal(bool(as_leader(ann.delete_leader, cluster, 42)), True)
equal(bob.watch(None, 60), True)
sees(bob, "nobody leads", lambda cluster: leader(cluster) is None)
equal(bool(bob.attempt_to_acquire_leader()), True)
sees(ann, "bob leads", lambda cluster: leader(cluster) == "bob")

# Bob's lease ends, as when he is lost: both of his keys go.
ann._client.call_rpc("/kv/lease/revoke", {"ID": bob._lease})
cluster = sees(ann, "bob is gone", lambda cluster: leader(cluster) is None and len(cluster.members) == 1)
equal(cluster.members[0].name, "ann")
equal(bool(ann.attempt_to_acquire_leader()), True)
# He comes back, finds that out, and gets a new one.
lost = bob._lease
bob._do_refresh_lease(force=True)
equal(bob._lease not in (None, lost), True)
equal(bool(bob.attempt_to_acquire_leader()), False)

ann.delete_cluster()
equal(sees(bob, "nothing is left", lambda cluster: cluster.initialize is None and not cluster.members and not cluster.leader).config, None)
print(f"{checks} checks")
