"""Checks what clients wrote to histories, and what they were told of them by RANGE, GETREV, CHANGES and FEED.

A record has a `kind`, its client (`who`), and the `start` and `end` of its request. Those that aren't
writes name their `history`; those of reads also the `prefix` that was asked for.

  keep   revision, keys           the first range of a history
  write  outcome, sets, deletes   one transaction: values by name, each of them unique, and for deletions
                                  the value that was there. A value that ends with VOLATILE may expire
  page   after, cursor, changes   a reply of CHANGES, or a push: all that happened between two revisions
  range  revision, keys           as of that revision
  key    revision, name, found    the same of one key: value and revision, or None
  trim   outcome, revision
  gone   revision                 was refused with GONE

A page or range that is `fresh` has to have all that was acknowledged before its start.

All pages together are the log of a history. Every page has to be a piece of it without a gap, and every range
what it makes of the first one. So a copy that is made of changes equals the range as of its cursor at any node,
and a revision reads the same each time. The log has to have each acknowledged write once and whole.
"""

import bisect
from collections import defaultdict
from itertools import accumulate

VOLATILE = "~"


def told(record: dict) -> str:
    return f"{record['who']} at {record['start']}"


class Log:
    """The changes of one history, as any client has seen them."""

    def __init__(self, keep: dict, records: list[dict]):
        self.name = keep["history"]
        self.begin = keep["revision"]
        self.records = defaultdict(list)
        for record in records:
            if record.get("history") == self.name:
                self.records[record["kind"]].append(record)
        # Of two that differ the first one counts; check_pages finds the other one.
        seen: dict[tuple[int, str], list] = {}
        for page in self.records["page"]:
            for change in page["changes"]:
                seen.setdefault((change[3], change[1]), change[:6])
        self.changes = [seen[place] for place in sorted(seen)]
        self.revisions = [change[3] for change in self.changes]
        self.by_name = defaultdict(list, {key[0]: [["set", *key]] for key in keep["keys"]})
        self.sets = defaultdict(list)  # by value
        for change in self.changes:
            self.by_name[change[1]].append(change)
            if change[0] == "set":
                self.sets[change[2]].append(change)

    def key_at(self, name: str, revision: int) -> list | None:
        """As RANGE lists it."""
        changes = self.by_name.get(name, [])
        at = bisect.bisect_right(changes, revision, key=lambda change: change[3])
        return changes[at - 1][1:] if at > 0 and changes[at - 1][0] == "set" else None

    def between(self, after: int, cursor: int, prefix: str) -> list[list]:
        first, last = (bisect.bisect_right(self.revisions, revision) for revision in (after, cursor))
        return [change for change in self.changes[first:last] if change[1].startswith(prefix)]

    def ends(self, kind: str) -> dict[tuple[str, str | None], int]:
        """The revisions of `del` or of `expired`, by the name and the value that it had."""
        found = {}
        for _, name, _, revision, *_ in (change for change in self.changes if change[0] == kind):
            before = self.key_at(name, revision - 1)
            found[name, before and before[1]] = revision
        return found


def check_pages(log: Log):
    for page in log.records["page"]:
        changes, after, cursor = page["changes"], page["after"], page["cursor"]
        where = f"{told(page)}, {page['prefix']} from {after} to {cursor}"
        revisions = [change[3] for change in changes]
        if cursor < after or revisions != sorted(revisions):
            yield f"{where}: out of order: {revisions}"
        expected = log.between(after, cursor, page["prefix"])
        got = sorted((change[:6] for change in changes), key=lambda change: (change[3], change[1]))
        if got != expected:
            missing, more = ([c for c in some if c not in others] for some, others in ((expected, got), (got, expected)))
            yield f"{where}: misses {missing[:3]}" if missing else f"{where}: has too much: {(more or got)[:3]}"
        for change in changes:
            if len(change) > 6 and change[6] != ((before := log.key_at(change[1], change[3] - 1)) and before[1:]):
                yield f"{where}: PREV of {change} should be {before}"


def check_whole(log: Log):
    """The other rules say little of revisions that nobody has followed."""
    reached = log.begin
    for after, cursor in sorted((p["after"], p["cursor"]) for p in log.records["page"] if p["prefix"] == log.name):
        if after > reached:
            yield f"{log.name}: nobody has followed it from {reached} to {after}"
        reached = max(reached, cursor)
    if log.name.startswith("{"):
        numbers = [log.begin, *sorted(set(log.revisions))]
        yield from (f"{log.name}: number {b} follows {a}" for a, b in zip(numbers, numbers[1:]) if b != a + 1)


def check_reads(log: Log):
    for read in log.records["range"]:
        names = sorted(name for name in log.by_name if name.startswith(read["prefix"]))
        expected = [key for name in names if (key := log.key_at(name, read["revision"]))]
        if read["keys"] != expected:
            has, lacks = ([k for k in some if k not in others] for some, others in ((read["keys"], expected), (expected, read["keys"])))
            yield f"{told(read)}: the range as of {read['revision']} differs from the changes: it has {has}, and not {lacks}"
    for read in log.records["key"]:
        key = log.key_at(read["name"], read["revision"])
        if read["found"] != (key and key[1:3]):
            yield f"{told(read)}: {read['name']} as of {read['revision']} differs from the changes: {read['found']}, not {key}"
    trims = [trim for trim in log.records["trim"] if trim["outcome"] != "failed"]
    for gone in log.records["gone"]:
        if not any(trim["revision"] > gone["revision"] and trim["start"] < gone["end"] for trim in trims):
            yield f"{told(gone)}: {gone['revision']} of {log.name} is gone, and nobody has trimmed it"


def check_causes(log: Log, writes: list[dict]):
    """Nothing changes by itself, but what may expire."""
    possible = [write for write in writes if write["outcome"] != "failed"]
    written = {pair for write in possible for pair in write["sets"].items()}
    deleted = {pair for write in possible if write["outcome"] == "ok" for pair in write["deletes"].items()}
    in_doubt = {name for write in possible if write["outcome"] == "doubt" for name in write["deletes"]}
    for value, changes in log.sets.items():
        if len(changes) > 1:
            yield f"{value} comes twice: {changes}"
        if (changes[0][1], value) not in written:
            yield f"nobody has written {changes[0]}"
    for (name, value), revision in log.ends("del").items():
        if value is None or ((name, value) not in deleted and name not in in_doubt):
            yield f"nobody has deleted {name}, which was {value} until {revision}"
    for (name, value), revision in log.ends("expired").items():
        if value is None or not value.endswith(VOLATILE):
            yield f"{name} has expired at {revision}, but {value} was to stay"


def revisions_of(write: dict, log: Log, deletions: dict) -> list[int | None]:
    """Of each change that the write is known to make in this history; None: it isn't in the log."""
    values = [value for name, value in write["sets"].items() if name.startswith(log.name)]
    deletes = [pair for pair in write["deletes"].items() if pair[0].startswith(log.name) and pair[1] is not None]
    return [log.sets[value][0][3] if value in log.sets else None for value in values] + [deletions.get(pair) for pair in deletes]


def check_writes(logs: list[Log], writes: list[dict]):
    deletions = {log: log.ends("del") for log in logs}
    acknowledged = {log: [] for log in logs}
    for write in writes:
        parts = {log: revisions_of(write, log, deletions[log]) for log in logs}
        found = [revision is not None for part in parts.values() for revision in part]
        what = f"{told(write)}: {write['sets']} and deletions {write['deletes']}"
        if any(found) and (not all(found) or any(len(set(part)) > 1 for part in parts.values())):
            yield f"{what} is torn: {list(parts.values())}"
        elif write["outcome"] == "ok" and not all(found):
            yield f"{what} was acknowledged, and is lost"
        elif write["outcome"] == "ok":
            for log, part in parts.items():
                acknowledged[log] += [(write, revision) for revision in part[:1]]
    for log in logs:
        yield from check_times(log, acknowledged[log])


class Newest:
    """The highest revision that was acknowledged before some time."""

    def __init__(self, acknowledged: list[tuple[dict, int]]):
        by_end = sorted((write["end"], revision) for write, revision in acknowledged)
        self._ends = [end for end, _ in by_end]
        self._highest = [0, *accumulate((revision for _, revision in by_end), max)]

    def before(self, time: int) -> int:
        return self._highest[bisect.bisect_left(self._ends, time)]


def check_times(log: Log, acknowledged: list[tuple[dict, int]]):
    newest = Newest(acknowledged)
    for kind, field in (("page", "cursor"), ("range", "revision")):
        for read in log.records[kind]:
            if read["fresh"] and read[field] < newest.before(read["start"]):
                size = len(read["changes" if kind == "page" else "keys"])
                yield f"{told(read)}: a {kind} of {size} up to {read[field]} is stale: {newest.before(read['start'])} was acknowledged"
    # Without a hash tag only the writes of one key are in the order of time: leaders have clocks of their own.
    groups = defaultdict(list)
    for write, revision in acknowledged:
        for name in [log.name] if log.name.startswith("{") else write["sets"]:
            if name.startswith(log.name):
                groups[name].append((write, revision))
    for name, group in groups.items():
        newest = Newest(group)
        for write, revision in group:
            if revision <= newest.before(write["start"]):
                yield f"{told(write)}: {name} at {revision} is before an earlier write, {newest.before(write['start'])}"


def check(records: list[dict]) -> tuple[list[str], int]:
    """What is wrong, and how many changes there were."""
    logs = [Log(record, records) for record in records if record["kind"] == "keep"]
    writes = [record for record in records if record["kind"] == "write"]
    faults = list(check_writes(logs, writes))
    for log in logs:
        faults += [*check_whole(log), *check_pages(log), *check_reads(log), *check_causes(log, writes)]
    return faults, sum(len(log.changes) for log in logs)
