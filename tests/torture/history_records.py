"""Records that history_rules.py has to reject or to accept. Each case changes a few of those in `base`."""

H = "{h}:"
A, B, C = (H + name for name in "abc")


def put(name: str, value: str, revision: int) -> list:
    return ["set", name, value, revision, revision, 1]


def end(kind: str, name: str, revision: int) -> list:
    return [kind, name, None, revision, 0, 0]


def record(kind: str, start: int, **fields) -> dict:
    return {"kind": kind, "who": "c", "start": start, "end": start + 1, "history": H, "prefix": H, **fields}


def write(start: int, sets: dict, deletes: dict | None = None, outcome="ok") -> dict:
    return record("write", start, outcome=outcome, sets=sets, deletes=deletes or {})


def page(after: int, cursor: int, *changes: list, start=50, fresh=False, prefix=H) -> dict:
    return record("page", start, after=after, cursor=cursor, changes=list(changes), fresh=fresh, prefix=prefix)


def keys(revision: int, *changes: list, start=50, fresh=False) -> dict:
    return record("range", start, revision=revision, keys=[change[1:] for change in changes], fresh=fresh)


A0, A1, B1, C1 = put(A, "a0", 1), put(A, "a1", 2), put(B, "b1", 2), put(C, "c1~", 3)
A_DELETED, C_EXPIRED = end("del", A, 3), end("expired", C, 4)
ALL = (A1, B1, A_DELETED, C1, C_EXPIRED)


def base(**changes: dict | None) -> list[dict]:
    """With these records instead or besides; None leaves one out."""
    records = {
        "keep": record("keep", 0, revision=1, keys=[A0[1:]]),
        "first": write(10, {A: "a1", B: "b1"}),
        "second": write(20, {C: "c1~"}, {A: "a1", H + "d": None}),
        "log": page(1, 4, *ALL, fresh=True),
    }
    return [each for each in (records | changes).values() if each is not None]


def two_histories(*in_the_other: list) -> list[dict]:
    """The first write is in doubt, and also over a history without a hash tag."""
    other = {"history": "o:", "prefix": "o:"}
    return base(
        first=write(10, {A: "a1", B: "b1", "o:a": "o1"}, outcome="doubt"),
        other=record("keep", 0, revision=500, keys=[]) | other,
        its_log=page(500, 900, *in_the_other) | other,
    )


WRONG = {  # by what they are rejected for
    "misses": {
        "a change": base(more=page(1, 4, A1, B1, C1, C_EXPIRED)),
        "the rest of a transaction": base(more=page(1, 2, A1), next=page(2, 4, *ALL[2:])),
        "all, while its cursor moves": base(more=page(2, 3)),
        "a change of a longer prefix": base(more=page(1, 4, A1, prefix=A)),
        "the value that others got": base(more=page(1, 2, put(A, "a2", 2), B1)),
    },
    "has too much": {
        "a change twice": base(more=page(1, 2, A1, A1, B1)),
        "one of the page before": base(more=page(2, 3, B1, A_DELETED, C1)),
        "one behind its cursor": base(more=page(1, 2, A1, B1, C1)),
        "one of another prefix": base(more=page(1, 2, A1, B1, prefix=A)),
    },
    "out of order": {
        "changes": base(more=page(1, 3, A1, A_DELETED, B1, C1)),
        "a cursor": base(more=page(3, 2)),
    },
    "PREV": {
        "none": base(more=page(1, 2, [*A1, None], [*B1, None])),
        "the new value": base(more=page(1, 2, [*A1, A1[2:]], [*B1, None])),
    },
    "differs from the changes": {
        "half a transaction": base(more=keys(2, A1)),
        "a later state": base(more=keys(1, A1, B1)),
        "the second time": base(more=keys(2, A1, B1), again=keys(2, B1, C1)),
        "a deleted key": base(more=keys(3, A1, B1, C1)),
        "the order of names": base(more=keys(2, B1, A1)),
        "one key": base(more=record("key", 50, revision=2, name=A, found=["a0", 1])),
    },
    "is lost": {
        "a value": base(more=write(30, {B: "b2"})),
        "a deletion": base(more=write(30, {}, {B: "b1"})),
    },
    "is torn": {
        "over two revisions": base(log=page(1, 5, A1, put(B, "b1", 3), end("del", A, 4), put(C, "c1~", 4))),
        "without its deletion": base(log=page(1, 3, A1, B1, C1)),
        "in doubt": base(first=write(10, {A: "a1", B: "b1", C: "c0"}, outcome="doubt")),
        "between histories": two_histories(),
    },
    "comes twice": {"a write": base(more=page(4, 5, put(B, "b1", 5)))},
    "nobody has written": {
        "a value": base(more=page(4, 5, put(B, "b2", 5))),
        "one that was refused": base(first=write(10, {A: "a1", B: "b1"}, outcome="failed")),
    },
    "nobody has deleted": {
        "a key": base(more=page(4, 5, end("del", B, 5))),
        "one that is gone": base(more=page(4, 5, end("del", A, 5))),
    },
    "was to stay": {"a key without a time": base(more=page(4, 5, end("expired", B, 5)))},
    "is stale": {
        "a page": base(more=page(1, 2, A1, B1, fresh=True)),
        "a range": base(more=keys(2, A1, B1, fresh=True)),
    },
    "is before an earlier write": {"of other keys": base(first=write(30, {A: "a1", B: "b1"}))},
    "follows": {"a number is left out": base(log=page(1, 5, *ALL[:4], end("expired", C, 5)))},
    "nobody has followed": {"a gap": base(more=page(6, 7))},
    "nobody has trimmed": {
        "at all": base(more=record("gone", 50, revision=1)),
        "so far": base(trim=record("trim", 40, outcome="ok", revision=2), more=record("gone", 50, revision=2)),
        "yet": base(trim=record("trim", 60, outcome="ok", revision=3), more=record("gone", 50, revision=2)),
    },
}

RIGHT = {
    "as it is": base(),
    "other pages": base(more=page(1, 2, [*B1, None], [*A1, A0[2:]]), next=page(2, 4, A_DELETED, prefix=A)),
    "every revision": base(one=keys(1, A0), two=keys(2, A1, B1), three=keys(3, B1, C1), four=keys(4, B1, fresh=True)),
    "a key that isn't there": base(more=record("key", 50, revision=3, name=A, found=None)),
    "a range while a write is under way": base(more=keys(2, A1, B1, start=20, fresh=True)),
    "in doubt, and done": base(second=write(20, {C: "c1~"}, {A: None}, outcome="doubt")),
    "in doubt, and not done": base(more=write(30, {A: "a2", B: "b2"}, outcome="doubt")),
    "in two histories": two_histories(put("o:a", "o1", 700)),
    "gone by a trim in doubt": base(trim=record("trim", 40, outcome="doubt", revision=3), more=record("gone", 50, revision=2)),
}
