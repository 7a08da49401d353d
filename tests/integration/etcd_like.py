#!/usr/bin/env python3
"""The etcd port answers as Debian's etcd does: both get the same requests."""

# also under: asan

import random

from etcd_json import Etcd, Refused, etcd_cluster, etcd_of, etcd_server, prefix, real_etcd, revision
from harness import equal, long, main, scaled, test
from nodes import leader_of, others

KEYS = ["a", "a\0", "a/1", "a/2", "ab", "b", "b\xff", "c", "\0", "\xff"]
LEASES = [7, 8, (1 << 62) + 9]


def without_ids(value):
    if isinstance(value, dict):
        return {name: without_ids(part) for name, part in value.items() if name not in ("cluster_id", "member_id", "raft_term")}
    return [without_ids(part) for part in value] if isinstance(value, list) else value


def outcome(etcd: Etcd, path: str, request: dict):
    try:
        return without_ids(etcd(path, **request))
    except Refused as refused:
        # The gateway that Debian 12 builds etcd with is older, and has 412 for FailedPrecondition.
        return 400 if refused.status == 412 else refused.status, refused.code, refused.text


def sometimes(share: float, **fields) -> dict:
    return {name: value for name, value in fields.items() if random.random() < share}


class Requests:
    def __init__(self):
        self.now = 1

    def revision(self) -> int:
        return max(0, self.now - random.choice([-1, 0, 0, 1, 1, 2, 3, 5, 8, 40]))

    def names(self) -> dict:
        return {"key": random.choice(KEYS * 20 + [""]), **sometimes(0.5, range_end=random.choice(KEYS))}

    def range(self) -> dict:
        sort = sometimes(0.3, sort_order=random.choice(["ASCEND", "DESCEND"]), sort_target=random.choice(["VERSION", "CREATE", "MOD", "VALUE"]))
        if "sort_target" in sort:
            sort.setdefault("sort_order", "ASCEND")  # without one etcd sorts only what the limit has left
        filters = {f"{end}_{kind}_revision": self.revision() for end in ("min", "max") for kind in ("mod", "create")}
        others = sometimes(0.3, limit=random.randint(1, 4), revision=self.revision())
        return self.names() | sort | others | sometimes(0.1, **filters, keys_only=True, count_only=True, serializable=True)

    def put(self) -> dict:
        more = sometimes(0.3, prev_kv=True, lease=random.choice(LEASES)) | sometimes(0.1, ignore_value=True, ignore_lease=True)
        return {"key": self.names()["key"], **sometimes(0.8, value=random.choice("xyz")), **more}

    def delete(self) -> dict:
        return (self.names() if random.random() < 0.3 else {"key": random.choice(KEYS)}) | sometimes(0.5, prev_kv=True)

    def delete_beside_puts(self) -> dict:
        """etcd overlooks a put in a range without an end, and finds one in some that are empty."""
        request = self.delete()
        return request if request.get("range_end", "\xff\xff") > max(request["key"], "\0") else {"key": request["key"]}

    def compare(self) -> dict:
        operands = [("VERSION", "version", random.randint(0, 2)), ("VALUE", "value", random.choice("xyz")), ("LEASE", "lease", random.choice([0, *LEASES]))]
        operands += [("CREATE", "create_revision", random.choice([0, self.revision()])), ("MOD", "mod_revision", self.revision())]
        target, name, operand = random.choice(operands)
        return {"key": random.choice(KEYS), **sometimes(0.2, range_end=random.choice(KEYS)), "target": target, name: operand, "result": random.choice(["EQUAL", "GREATER", "LESS", "NOT_EQUAL"])}

    def txn(self, nests=True) -> dict:
        """One that writes in a nested one is checked more strictly here, and so is none of these."""
        kinds = [("request_range", self.range)] * 2
        if nests:
            kinds += [("request_put", self.put)] * 2 + [("request_delete_range", self.delete_beside_puts), ("request_txn", lambda: self.txn(nests=False))]

        def operations():
            return [{name: make()} for name, make in random.choices(kinds, k=random.randint(0, 3))]

        return {"compare": [self.compare() for _ in range(random.randint(0, 2))], "success": operations(), "failure": operations()}

    def any(self) -> tuple[str, dict]:
        lease = {"ID": random.choice(LEASES)}
        kinds = {
            "kv/range": (25, self.range),
            "kv/put": (25, self.put),
            "kv/deleterange": (5, self.delete),
            "kv/txn": (30, self.txn),
            "kv/compaction": (0.5, lambda: {"revision": max(2, self.now - random.randint(-1, 30))}),
            "lease/grant": (4, lambda: lease | {"TTL": 1000}),
            "lease/revoke": (1, lambda: lease),
            "lease/keepalive": (1, lambda: lease),
        }
        path = random.choices(list(kinds), [weight for weight, _ in kinds.values()])[0]
        return path, kinds[path][1]()


def history(etcd: Etcd, start: int, last: int) -> list[dict]:
    events = []
    with etcd.stream("watch", create_request={**prefix(""), "start_revision": start, "prev_kv": True}).end() as watch:
        while not events or events[-1]["kv"]["mod_revision"] < last:
            events += watch.read().get("events", [])
    return events


def compare_with_etcd(ours: Etcd, count: int) -> None:
    with real_etcd() as port:
        theirs, requests, compacted = Etcd(port), Requests(), 0
        for _ in range(count):
            path, request = requests.any()
            got, expected = outcome(ours, path, request), outcome(theirs, path, request)
            # Of two faults in one transaction either may be told.
            if path != "kv/txn" or not isinstance(got, tuple) or not isinstance(expected, tuple):
                assert got == expected, f"{path} {request}:\n{got}\n{expected}"
            if isinstance(expected, dict):
                requests.now = revision(expected)
                compacted = request["revision"] if path == "kv/compaction" else compacted
        last = ours.put("last")
        equal(theirs.put("last"), last)
        equal(history(ours, compacted + 1, last), history(theirs, compacted + 1, last))


@test
def random_requests():
    compare_with_etcd(etcd_of(etcd_server(partitions=2, cores=2)), scaled(1000))


@long
@test
def random_requests_at_a_follower():
    nodes = etcd_cluster()
    compare_with_etcd(etcd_of(others(nodes, leader_of(nodes))[0]), scaled(5000))


@test
def users_and_roles():
    def grant(role, kind, **names):
        return "auth/role/grant", {"name": role, "perm": {"permType": kind, **names}}

    by_root = [
        ("auth/user/add", {"name": "ann", "password": "a"}),
        ("auth/user/add", {"name": "ann", "password": "b"}),
        ("auth/user/grant", {"user": "ann", "role": "app"}),
        ("auth/role/add", {"name": "app"}),
        ("auth/role/add", {"name": "app"}),
        ("auth/role/add", {"name": ""}),
        ("auth/role/add", {"name": "more"}),
        grant("app", "READ", key="a", range_end="b"),
        grant("app", "READWRITE", key="a", range_end="b"),
        grant("app", "WRITE", key="c"),
        grant("more", "READ", key="b", range_end="b\xff"),
        grant("more", "READ", key="c", range_end="\0"),
        grant("more", "WRITE", key="x y,%*"),
        grant("none", "READ", key="a"),
        ("auth/role/get", {"role": "more"}),
        ("auth/role/revoke", {"role": "more", "key": "x y,%*"}),
        ("auth/role/revoke", {"role": "more", "key": "x"}),
        ("auth/user/grant", {"user": "ann", "role": "more"}),
        ("auth/user/grant", {"user": "ann", "role": "app"}),
        ("auth/user/grant", {"user": "bob", "role": "app"}),
        ("auth/user/revoke", {"name": "root", "role": "root"}),
        ("auth/user/revoke", {"name": "root", "role": "app"}),
        ("auth/user/delete", {"name": "root"}),
        ("auth/user/get", {"name": "ann"}),
        ("auth/role/get", {"role": "app"}),
        ("auth/role/list", {}),
        ("auth/user/list", {}),
    ]
    requests = Requests()
    by_ann = [("auth/user/get", {"name": "ann"}), ("auth/user/get", {"name": "root"}), ("auth/role/get", {"role": "app"}), ("auth/user/list", {}), ("auth/disable", {})]
    for first, end in [(a, b) for a in KEYS for b in ["", *KEYS] if b in ("", "\0") or a < b]:
        by_ann += [(path, {"key": first, "range_end": end}) for path in ("kv/range", "kv/deleterange")]
    by_ann += [("kv/put", {"key": key, "prev_kv": with_previous}) for key in KEYS for with_previous in (False, True)]
    by_ann += [("kv/txn", {"compare": [requests.compare() | {"range_end": ""}], "failure": [{"request_put": {"key": key}}]}) for key in KEYS * 3]
    at_last = [("auth/role/delete", {"role": "app"}), ("auth/user/get", {"name": "ann"}), ("auth/user/delete", {"name": "ann"}), ("auth/user/list", {}), ("auth/disable", {})]

    def run(etcd: Etcd) -> list:
        def each(client, steps):
            return [(path, request, outcome(client, path, request)) for path, request in steps]

        root = {"name": "root", "password": "r"}
        enable = ("auth/enable", {})
        found = each(etcd, [("auth/authenticate", root), enable, ("auth/user/add", root), enable, ("auth/user/grant", {"user": "root", "role": "root"}), enable])
        found += each(etcd, [("kv/range", {"key": "a"}), ("auth/authenticate", root | {"password": "wrong"})])
        found += each(Etcd(etcd.port, Authorization="wrong.1"), [("kv/range", {"key": "a"})])
        found += each(etcd.logged_in(**root), by_root) + each(etcd.logged_in("ann", "a"), by_ann)
        return found + each(etcd.logged_in(**root), at_last) + each(etcd, [("kv/range", {"key": "none"})])

    with real_etcd() as port:
        for got, expected in zip(run(etcd_of(etcd_server())), run(Etcd(port))):
            assert got == expected, f"\n{got}\n{expected}"


if __name__ == "__main__":
    main()
