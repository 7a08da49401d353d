"""Records that etcd_rules.py has to reject or to accept. Each case changes a few of those in `base`.

A name that begins with a number is the symptom of that issue of etcd (docs/pitfalls.md). Times are in seconds.
"""

from etcd_rules import ALL, COMPACTED, FUTURE, NO_KEY, NO_LEASE

SECOND = 10**9


def kv(key: str, value: str, revision: int, created=0, version=1, **more) -> dict:
    return {"key": key, "value": value, "create_revision": created or revision, "mod_revision": revision, "version": version, **more}


def deletion(key: str, revision: int) -> dict:
    return {"type": "DELETE", "kv": {"key": key, "mod_revision": revision}}


def at(revision: int, **fields) -> dict:
    return {"header": {"revision": revision}, **fields}


def call(time: float, path: str, request: dict, result: dict | str | None, seconds=0.5) -> dict:
    """`result`: the answer, the error, or None for a doubt."""
    outcome = {} if result is None else {"error" if isinstance(result, str) else "answer": result}
    return {"kind": "call", "who": "c", "start": time * SECOND, "end": (time + seconds) * SECOND, "path": path, "request": request, **outcome}


def put(time: float, key: str, value: str, result: int | str | None, **more) -> dict:
    return call(time, "kv/put", {"key": key, "value": value, **more}, at(result) if isinstance(result, int) else result)


def found(*kvs: dict) -> dict:
    return {"kvs": list(kvs), "count": len(kvs)}


def read(time: float, now: int, *kvs: dict, **request) -> dict:
    return call(time, "kv/range", ALL | request, at(now, **found(*kvs)))


def refused(time: float, error: str, **request) -> dict:
    return call(time, "kv/range", ALL | request, error)


def compact(time: float, revision: int, result: dict | str | None = at(6)) -> dict:
    return call(time, "kv/compaction", {"revision": revision}, result)


def lease(time: float, step: str, result: dict | str | None, number=7) -> dict:
    return call(time, f"lease/{step}", {"ID": number}, result)


def events(*some: dict) -> dict:
    return at(max(event["kv"]["mod_revision"] for event in some), events=list(some))


def watch(first: int, *responses: dict, time=90.0, now=1, **request) -> dict:
    request = ALL | ({"start_revision": first} if first else {}) | request
    timed = [(time * SECOND, response) for response in (at(now, created=True), *responses)]
    return {"kind": "watch", "who": "w", "start": 0, "end": time * SECOND, "request": request, "responses": timed}


def operations(prefix: str, **some: dict) -> list[dict]:
    return [{f"{prefix}_{name}": inner} for name, inner in some.items()]


A0, A1, B1, L1, M1 = kv("a", "a0", 1), kv("a", "a1", 2, 1, 2), kv("b", "b1", 3), kv("l", "l1", 5, lease=7), kv("m", "m1", 5, lease=7)
PUT_A, PUT_B, PUT_L, PUT_M = ({"kv": each} for each in (A1, B1, L1, M1))
END_A, END_B, END_L, END_M = deletion("a", 3), deletion("b", 4), deletion("l", 6), deletion("m", 6)
LOG = (PUT_A, PUT_B, END_A, END_B, PUT_L, PUT_M, END_L, END_M)
GONE = at(0, canceled=True, compact_revision=4)


def txn(version=2, value="a1", seen=B1) -> dict:
    """The inner compare sees the state before everything, and the range what is written by then."""
    inner = {"compare": [{"key": "a", "target": "VALUE", "result": "EQUAL", "value": value}], "success": operations("request", range=ALL)}
    request = {
        "compare": [{"key": "a", "target": "VERSION", "result": "EQUAL", "version": version}],
        "success": operations("request", put={"key": "b", "value": "b1"}, delete_range={"key": "a"}, txn=inner),
    }
    outcome = {"succeeded": True, "responses": operations("response", range=found(seen))}
    responses = operations("response", put={}, delete_range={"deleted": 1}, txn=outcome)
    return call(20, "kv/txn", request, at(3, succeeded=True, responses=responses))


def base(**changes: dict | None) -> list[dict]:
    """With these records instead or besides; None leaves one out."""
    puts = [{"request_put": {"key": key, "value": f"{key}1", "lease": 7}} for key in "lm"]
    records = {
        "begin": {"kind": "begin", "revision": 1, "kvs": [A0]},
        "put": put(10, "a", "a1", 2),
        "txn": txn(),
        "delete": call(30, "kv/deleterange", {"key": "b"}, at(4, deleted=1)),
        "grant": lease(40, "grant", at(4, TTL=10)),
        "attach": call(41, "kv/txn", {"success": puts}, at(5, succeeded=True, responses=[{"response_put": {}}] * 2)),
        "renew": lease(45, "keepalive", at(5, TTL=10)),  # so it lasts until 55
        "log": watch(2, events(*LOG)),
    }
    return [each for each in (records | changes).values() if each is not None]


def log_with(*further: dict, instead_of=0) -> dict:
    """Instead of so many events at its end."""
    return watch(2, events(*LOG[: len(LOG) - instead_of], *further))


C7 = kv("c", "c1", 7)
PAST_AND_PUT = {"success": operations("request", range={"key": "a", "revision": 2}, put={"key": "c", "value": "c1"})}
TWO_LEASES = {
    "other": lease(42, "grant", at(5, TTL=2), 8),
    "its_key": put(43, "n", "n1", 6, lease=8),
    "renew": None,
}
PUT_N = {"kv": kv("n", "n1", 6, lease=8)}
BOTH_END = log_with(PUT_N, *(deletion(key, 7) for key in "nlm"), instead_of=2)

WRONG = {  # by what they are rejected for
    "no watch has an event": {
        "a revision is left out": base(more=put(70, "c", "c1", 8), log=log_with({"kv": kv("c", "c1", 8)})),
        "#14685 a member that has applied an entry twice is a revision ahead": base(more=read(70, 7)),
    },
    "goes back": {
        "#13766 a member that has skipped an entry is a revision behind": base(more=read(35, 3, B1)),
        "#17780 the revision of a compacted deletion is lost": base(trim=compact(31, 4, at(4)), more=read(35, 3)),
        "#20418 a leader that was paused reads what is overwritten": base(more=read(15, 1, A0)),
        "a write is put before one that has ended": base(put=put(25, "a", "a1", 2)),
        "a write was seen before it was sent": base(more=watch(2, events(PUT_A), time=5)),
        "a read misses what a watch has got": base(more=watch(6, events(END_L, END_M), time=60), late=read(61, 5, L1, M1)),
    },
    "has revision": {"two writes share one": base(more=put(10, "c", "c1", 2))},
    "the log has": {
        "#14370 an acknowledged write is lost, and its revision given again": base(put=put(10, "a", "a1", None), lost=put(9, "c", "c1", 2)),
        "a wrong version": base(log=watch(2, events({"kv": A1 | {"version": 1}}, *LOG[1:]))),
        "half a transaction": base(log=watch(2, events(PUT_A, PUT_B, *LOG[3:]))),
        "another order in a transaction": base(log=watch(2, events(PUT_A, END_A, PUT_B, *LOG[3:]))),
    },
    "the model gives": {
        "#14571 a member that has refused a write lacks it": base(more=read(15, 2, A0)),
        "#17247 a key is there twice": base(more=read(25, 3, B1, B1)),
        "#20271 a member goes on with the file from before its snapshot": base(more=read(70, 6, A1, serializable=True)),
        "a compare that doesn't hold": base(txn=txn(version=1)),
        "an inner compare that doesn't hold": base(txn=txn(value="a0")),
        "a transaction doesn't see its own writes": base(txn=txn(seen=A1)),
        "the past is the present": base(more=read(25, 3, B1, revision=2)),
        "the count obeys the limit": base(more=read(46, 5, L1, limit=1)),
        "prev_kv is missing": base(put=put(10, "a", "a1", 2, prev_kv=True)),
        "a deletion finds nothing": base(more=call(25, "kv/deleterange", {"key": "b"}, at(3))),
    },
    "has to be refused": {
        "a read of the future": base(more=read(15, 2, revision=3)),
        "a read of what is compacted": base(trim=compact(60, 4), more=read(70, 6, B1, revision=3)),
        "a compaction of the future": base(trim=compact(60, 7)),
        "a compaction for the second time": base(trim=compact(60, 4), more=compact(70, 4)),
    },
    "refused without a reason": {
        "#18055 a member has lost the past with its snapshot": base(more=refused(70, COMPACTED, revision=3)),
        "a read at the compacted revision": base(trim=compact(60, 4), more=refused(70, COMPACTED, revision=4)),
        "a read before the compaction": base(trim=compact(60, 4), more=refused(50, COMPACTED, revision=3)),
        "the present is called the future": base(more=refused(25, FUTURE, revision=3)),
        "a key that is there": base(more=put(15, "a", "a2", NO_KEY, ignore_lease=True)),
        "a lease that is there": base(more=put(50, "a", "a2", NO_LEASE, lease=7)),
    },
    "and done": {
        "#18667 a transaction that reads what is compacted is refused, and done": base(
            trim=compact(60, 4), more=call(70, "kv/txn", PAST_AND_PUT, COMPACTED), log=log_with({"kv": C7})
        ),
    },
    "nobody has asked for it": {
        "a write from nowhere": base(put=None),
        "a write in doubt is done twice": base(more=put(70, "c", "c1", None), log=log_with({"kv": C7}, {"kv": kv("c", "c1", 8, 7, 2)})),
        "a write in doubt is done before it is sent": base(put=put(25, "a", "a1", None)),
        "a key without a lease expires": base(delete=None),
        "a lease's keys end one by one": base(log=log_with(END_L, deletion("m", 7), instead_of=2)),
        "a lease's keys end in another order": base(log=log_with(END_M, END_L, instead_of=2)),
    },
    "ends early": {
        "its keys": base(more=read(54, 6)),
        "together with one whose time is over": base(**TWO_LEASES, log=BOTH_END, more=read(46, 7)),
        "a renewal is acknowledged behind its end": base(more=read(60, 6), late=lease(61, "keepalive", at(6, TTL=10))),
        "a renewal doesn't find it": base(more=lease(54, "keepalive", at(6))),
        "before it is revoked": base(more=read(50, 6), revoke=lease(51, "revoke", None)),
    },
    "is back": {
        "a lease that was revoked is renewed": base(revoke=lease(50, "revoke", at(6)), more=lease(51, "keepalive", at(6, TTL=10))),
        "a lease that has expired is listed": base(gone=lease(60, "keepalive", at(6)), more=call(61, "lease/leases", {}, at(6, leases=[{"ID": 7}]))),
    },
    "leaves keys": {
        "behind its revocation": base(revoke=lease(50, "revoke", at(5))),
        "for ever": base(more=call(70, "lease/leases", {}, at(5)), log=log_with(instead_of=2)),
    },
    "the lease has": {"a key is not listed": base(more=lease(50, "timetolive", at(5, TTL=4, keys=["l"])))},
    "gets an old event": {
        "#15271 behind a snapshot a watch begins again": base(more=watch(2, events(*LOG[:4]), events(PUT_A))),
        "#20221 a watch of the future gets the present": base(more=watch(6, events(PUT_L, PUT_M))),
        "a watch of what comes gets what was": base(more=watch(0, events(END_B), now=4)),
    },
    "differs from the log": {
        "#17529 a slow watch misses events": base(more=watch(2, events(PUT_A), events(PUT_L, PUT_M))),
        "#18089 a watch that is behind misses the deletion that is compacted": base(
            trim=compact(60, 4), more=watch(2, events(*LOG[:3]), events(*LOG[4:]))
        ),
        "#19179 a watch from the compacted revision misses its deletion": base(trim=compact(60, 4), more=watch(4, events(*LOG[4:]))),
        "an event twice": base(more=watch(2, events(PUT_A, PUT_A))),
        "half a revision": base(more=watch(3, events(PUT_B), events(END_A))),
        "a key that it doesn't watch": base(more=watch(2, events(*LOG[:3]), key="a", range_end="")),
        "an event that is filtered": base(more=watch(2, events(*LOG[:3]), filters=["NODELETE"])),
        "a wrong prev_kv": base(more=watch(2, events(PUT_A | {"prev_kv": A1}), prev_kv=True)),
        "no prev_kv": base(more=watch(2, events(PUT_A), prev_kv=True)),
    },
    "is told of progress": {
        "#15220 progress overtakes events": base(more=watch(2, at(2), events(PUT_A))),
        "#20221 a watch of the future is told of the present": base(more=watch(6, at(3))),
        "progress goes back": base(more=watch(2, events(*LOG[:4]), at(3))),
    },
    "with a header of": {"an event is newer than its response": base(more=watch(2, at(1, events=[PUT_A])))},
    "canceled without a reason": {
        "nothing is compacted": base(more=watch(2, GONE)),
        "at the compacted revision": base(trim=compact(60, 4), more=watch(4, GONE)),
    },
}

RIGHT = {
    "as it is": base(),
    "writes in doubt that are done": base(put=put(10, "a", "a1", None), delete=call(30, "kv/deleterange", {"key": "b"}, None)),
    "a write in doubt that isn't done": base(more=put(10, "c", "c1", None)),
    "a write in doubt that is done much later": base(more=put(1, "c", "c1", None), log=log_with({"kv": C7})),
    "a deletion in doubt that fits two revisions": base(
        wide=call(29, "kv/deleterange", {"key": "b", "range_end": "d"}, None),
        delete=call(30, "kv/deleterange", {"key": "b"}, None),
        more=put(70, "c", "c1", 7),
        log=log_with({"kv": C7}, deletion("c", 8)),
    ),
    "reads beside a write": base(old=read(10.2, 1, A0), new=read(10.1, 2, A1)),
    "a serializable read is old": base(more=read(70, 2, A1, serializable=True), future=refused(70, FUTURE, revision=3, serializable=True)),
    "a read of the past": base(trim=compact(60, 3), more=read(70, 6, B1, revision=3), gone=refused(70, COMPACTED, revision=2)),
    "a compaction in doubt": base(trim=compact(60, 4, None), gone=refused(70, COMPACTED, revision=3), more=read(71, 6, B1, revision=3)),
    "refusals": base(future=refused(15, FUTURE, revision=3), key=put(25, "a", "a2", NO_KEY, ignore_lease=True), lease=put(60, "a", "a3", NO_LEASE, lease=7)),
    "a lease ends on time": base(more=read(55, 6), gone=lease(56, "timetolive", at(6, TTL=-1))),
    "a lease ends late": base(more=lease(80, "timetolive", at(5, keys=["m", "l"]))),
    "a renewal in doubt promises nothing": base(renew=lease(45, "keepalive", None), more=read(51, 6)),
    "a lease is revoked": base(revoke=lease(46, "revoke", at(6)), again=lease(47, "revoke", NO_LEASE)),
    "a revocation in doubt": base(revoke=lease(46, "revoke", None), more=read(47, 6)),
    "leases end at once": base(**TWO_LEASES, log=BOTH_END),
    "leases end in turn": base(**TWO_LEASES, log=log_with(PUT_N, deletion("n", 7), deletion("l", 8), deletion("m", 8), instead_of=2)),
    "a watch of one key": base(more=watch(2, events(PUT_A | {"prev_kv": A0}), at(2), events(END_A | {"prev_kv": A1}), at(6), key="a", range_end="", prev_kv=True)),
    "a watch of what comes": base(more=watch(0, events(END_L, END_M), now=4, filters=["NOPUT"])),
    "a watch falls behind a compaction": base(trim=compact(60, 4), more=watch(2, events(PUT_A), GONE), exact=watch(4, events(END_B))),
}
