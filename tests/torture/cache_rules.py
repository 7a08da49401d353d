"""What has to hold for a database in memory (docs/guarantees.md#databases-in-memory).

A line is `KEY WHO START END OUTCOME OPERATION`, with the outcomes of workload.py. The operations:

  set VALUE [SET…]   no key gets a value twice. The same transaction adds the value to these sets on disk
  del
  get VALUE          or ~ for nothing
  members [VALUE…]   KEY is a set on disk. WHO has read all of them at one moment, behind everything else

A key may be lost at any time, so to find nothing is never wrong. But:

  - A value that is read was written to that key, by a request that had begun and has not failed.
  - Nothing comes back: a key has each value for one stretch of time, in which it has no other and isn't gone.
    Only a write that has no part on disk, and is under way at an election in its key's partition, may be repeated at
    the new leader. Its value has one stretch before that election, and one after it.
  - A transaction is on disk as a whole if it was acknowledged or its value was read, not at all if it has failed,
    and else one or the other.
"""

import math
from collections import defaultdict
from collections.abc import Callable
from typing import NamedTuple

NOTHING = "~"
LEAST_FOUND = 0.1  # of the reads; a server that keeps nothing breaks no rule
LONGEST_REQUEST_NS = 10 * 10**9  # after which no node repeats a request in doubt


class Operation(NamedTuple):
    key: str
    who: str
    start: int
    end: float  # infinite when it is in doubt
    outcome: str
    kind: str
    words: list[str]

    def __str__(self) -> str:
        return f"`{' '.join([self.kind, *self.words])}` of {self.who} ({self.start} to {self.end})"


def parse(line: str) -> Operation:
    key, who, start, end, outcome, kind, *words = line.split()
    return Operation(key, who, int(start), math.inf if end == "-" else int(end), outcome, kind, words)


def check_order(key: str, states: list[list[Operation]]) -> list[str]:
    """Each state is the operations that made or saw it. It had begun when the first of them ended, and wasn't over
    when the last one started. Of two states, one has to be over before the other one begins."""
    bounds = [(min(state, key=lambda o: o.end), max(state, key=lambda o: o.start)) for state in states]
    bounds.sort(key=lambda pair: pair[0].end)
    faults = []
    since, until = bounds[0]  # of the state so far that was there last
    for first, last in bounds[1:]:
        if since.end < last.start and first.end < until.start:
            newer = first if first is last else f"{first} and {last}"
            faults.append(f"{key}: an old value: {until} behind {newer}; it was there since {since}")
        if last.start > until.start:
            since, until = first, last
    return faults


def check_disk(write: Operation, was_read: bool, disks: dict[str, dict[str, set[str]]]) -> list[str]:
    value, *sets = write.words
    for who, disk in disks.items():
        has = [value in disk[name] for name in sets]
        if write.outcome == "failed":
            wrong = any(has) and "has failed, but is on disk"
        elif was_read or write.outcome == "ok":
            wrong = not all(has) and f"was {'read' if was_read else 'acknowledged'}, but is not on disk"
        else:
            wrong = any(has) and not all(has) and "is on disk in part"
        if wrong:
            return [f"{write.key}: {write} {wrong} at {who}"]
    return []


def runs_seen(write: Operation, seen: Operation, elections: list[int]) -> int | None:
    """How often the write may have been repeated before an operation saw its value. None: that operation spans an election."""
    end = write.start + LONGEST_REQUEST_NS if write.outcome == "doubt" else write.end
    during = [] if write.words[1:] else [at for at in elections if write.start < at < end]
    if seen is write:
        return len(during)
    return None if any(seen.start < at <= seen.end for at in during) else sum(at <= seen.start for at in during)


def check(lines: list[str], elections_of: Callable[[str], list[int]]) -> tuple[list[str], str]:
    """What is wrong, and a summary. `elections_of`: when nodes began to lead a key's partition."""
    operations = [parse(line) for line in lines]
    writes = {(o.key, o.words[0]): o for o in operations if o.kind == "set"}
    states = defaultdict(lambda: defaultdict(list))  # by key, and by value and run. Each time that a key is gone is one of its own.
    disks = defaultdict(dict)
    faults, read = [], []
    for number, each in enumerate(o for o in operations if o.outcome == "ok"):
        if each.kind == "members":
            disks[each.who][each.key] = set(each.words)
            continue
        value = number if each.kind == "del" or each.words == [NOTHING] else each.words[0]
        write = writes.get((each.key, value))
        run = 0 if write is None else runs_seen(write, each, elections_of(each.key))
        if each.kind == "get" and value != number:
            if write is None or write.outcome == "failed" or each.end < write.start:
                faults.append(f"{each.key}: nobody wrote it: {each}")
                continue
            read.append((each.key, value))
        if run is not None:
            # Also a write in doubt has happened, and not before its start.
            states[each.key][value, run] += [each] if write in (None, each) else [write, each]
    for key, by_value in states.items():
        faults += check_order(key, list(by_value.values()))
    transactions = {which: write for which, write in writes.items() if write.words[1:]}
    shown = transactions.keys() & read
    for which, write in transactions.items():
        faults += check_disk(write, which in shown, disks)
    reads = sum(o.kind == "get" for o in operations)
    summary = f"{len(read)} of {reads} reads found a value, {len(shown)} values had a part on disk"
    if not faults and (len(read) < LEAST_FOUND * reads or not shown):
        faults.append(f"void: only {summary}")
    return faults, summary
