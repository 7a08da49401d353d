"""Debian's python3-etcd3, which stands on gRPC's library in C. etcd_clients.py runs it with the addresses
of all nodes."""

import os
import queue
import sys

import etcd3

TTL = 120
addresses = sys.argv[1:]
a, b = (etcd3.client(*address.split(":"), timeout=60) for address in addresses[:2])
checks = 0


def equal(actual, expected) -> None:
    global checks
    assert actual == expected, f"expected {expected!r}, got {actual!r}"
    checks += 1


def keys() -> None:
    first = a.put("/fruit/pear", "green").header.revision
    a.put("/fruit/apple", b"\0\xff")
    equal(a.put("/fruit/pear", "yellow", prev_kv=True).prev_kv.value, b"green")
    value, about = b.get("/fruit/pear")
    equal((value, about.create_revision, about.mod_revision, about.version), (b"yellow", first, first + 2, 2))
    equal([value for value, _ in b.get_prefix("/fruit/", sort_order="descend", sort_target="mod")], [b"yellow", b"\0\xff"])
    equal([about.key for _, about in b.get_range("/fruit/apple", "/fruit/pear")], [b"/fruit/apple"])
    equal([b.put_if_not_exists("/fruit/plum", "blue") for _ in range(2)], [True, False])
    equal([a.replace("/fruit/plum", "blue", "black") for _ in range(2)], [True, False])
    t = a.transactions
    inner = t.txn([t.value("/fruit/plum") == "black"], [t.delete("/fruit/plum")], [])
    succeeded, answers = a.transaction([t.version("/fruit/pear") > 1], [t.put("/fruit/fig", "new"), t.get("/fruit/fig"), inner], [])
    equal((succeeded, answers[1][0][0]), (True, b"new"))
    equal(b.get("/fruit/plum"), (None, None))
    equal(b.delete_prefix("/fruit/").deleted, 3)


def watches() -> None:
    answers = queue.Queue()
    watch = b.add_watch_prefix_callback("/seen/", answers.put, prev_kv=True)
    first = a.put("/seen/x", "1").header.revision
    a.put("/unseen", "1")
    a.delete("/seen/x")
    events = []
    while len(events) < 2:
        events += answers.get(timeout=60).events
    told = [(type(event).__name__, event.mod_revision, event.value, event.prev_value) for event in events]
    equal(told, [("PutEvent", first, b"1", b""), ("DeleteEvent", first + 2, b"", b"1")])
    b.cancel_watch(watch)
    equal(b.watch_once("/seen/x", timeout=60, start_revision=first).value, b"1")
    b.compact(first + 1, physical=True)
    b.add_watch_callback("/seen/x", answers.put, start_revision=first)
    equal(answers.get(timeout=60).compacted_revision, first + 1)


def leases() -> None:
    lease = a.lease(TTL)
    a.put("/leased", "yes", lease=lease)
    equal(b.get("/leased")[1].lease_id, lease.id)
    equal((lease.granted_ttl, list(lease.keys), 0 < lease.remaining_ttl <= TTL), (TTL, [b"/leased"], True))
    equal([answer.TTL for answer in lease.refresh()], [TTL])
    lease.revoke()
    equal((b.get("/leased"), lease.remaining_ttl), ((None, None), -1))


def locks() -> None:
    """Nobody waits for one: there the library fails by itself with Debian's tenacity."""
    other = b.lock("door", ttl=TTL)
    with a.lock("door", ttl=TTL) as lock:
        equal((lock.is_acquired(), other.is_acquired(), other.release()), (True, False, False))
    equal((other.acquire(), lock.is_acquired(), other.release()), (True, False, True))


def members() -> None:
    equal(sorted(url for member in a.members for url in member.client_urls), sorted(f"http://{address}" for address in addresses))
    equal(b.status().leader.id in {member.id for member in a.members}, True)
    equal(list(a.list_alarms()), [])


for part in (keys, watches, leases, locks, members):
    part()
print(f"{checks} checks", flush=True)
os._exit(0)  # the thread of its watches would trip over close()
