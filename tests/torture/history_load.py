"""What clients do with two histories, one with a hash tag and one without. What they see is for history_rules.py.

All clients write and read. Some also follow the changes, by CHANGES and by FEED in turn, at one node after the
other, and ask for the range as of their cursor.
"""

import json
import time
from collections import deque

from history_rules import VOLATILE
from resp import Client, Closed, Push, ReplyError

KEEP_MS = 3_600_000  # only TRIM ends the past
NAMES = [f"{group}{number}" for group in "ab" for number in range(6)]
LEASES_MS = (1, 20, 300)
FOLLOWERS = 8  # the clients with the first numbers
TRIM_EVERY_S = 3
REMEMBERED = 2000  # revisions that a client may ask for again
MOST_PUSHES = 1000  # in one step
MILLISECOND = 1 << 12  # of revisions without a hash tag
DEADLINE_S = 60  # where no fault is under way
FUTURE = "ERR the revision is in the future"
# Its keys aren't declared, so it comes to further partitions when it has written already.
SCRIPT = """local replies = {}
for i, request in ipairs(cjson.decode(ARGV[1])) do replies[i] = redis.call(unpack(request)) end
return replies"""


def histories_of(prefix: str) -> tuple[str, str]:
    return f"{prefix}past:", f"{{{prefix}past}}:"


def plain(reply):
    """As JSON can hold it."""
    if isinstance(reply, list):
        return [plain(each) for each in reply]
    return reply.decode() if isinstance(reply, bytes) else reply


class HistoryUser:
    """One client's use of histories, a step at a time."""

    def __init__(self, recorder, prefix: str, random, begins: dict[str, int]):
        self.recorder = recorder
        self.random = random
        self.histories = histories_of(prefix)
        self.history = self.histories[recorder.number % 2]  # the one that it reads
        # The first one of each history trims it, and only what it has followed. So all changes are seen.
        self.trims = recorder.number < 2
        self.trimmed = time.monotonic()
        self.prefix = self.history + ("" if self.trims else random.choice(("", "", "a", "b1")))
        self.cursor = begins[self.history]
        self.revisions = deque([self.cursor], maxlen=REMEMBERED)
        self.feed: Client | None = None
        self.values = 0
        self.steps = [self.write] * 4 + [self.read_now, self.read_earlier]
        if recorder.number < FOLLOWERS:
            self.steps += [self.follow] * 6 + [self.read_at_cursor]

    def step(self) -> None:
        self.random.choice(self.steps)()

    def note(self, kind: str, start: int, end, **fields) -> None:
        about = {} if kind == "write" else {"history": self.history, "prefix": self.prefix}
        record = {"kind": kind, "who": self.recorder.name, "start": start, "end": end, **about, **fields}
        self.recorder.history_lines.append(json.dumps(record))

    def change_node(self) -> None:
        if self.random.random() < 0.1:
            self.recorder.disconnect()

    # ---- Writing

    def fresh(self) -> str:
        self.values += 1
        return f"{self.recorder.name}-{self.values}"

    def write(self) -> None:
        histories = self.histories if self.random.random() < 0.2 else [self.random.choice(self.histories)]
        names = self.random.sample([each + name for each in histories for name in NAMES], self.random.choice((1, 1, 2, 4)))
        requests = [self.change_of(name) for name in names]
        sets = {request[1]: request[2] for request in requests if request[0] == "SET"}
        outcome, replies, start, end = self.transact(requests)
        if outcome is not None:
            replies = plain(replies[-len(requests) :]) if outcome == "ok" else [None] * len(requests)
            deletes = {request[1]: reply for request, reply in zip(requests, replies) if request[0] == "GETDEL"}
            self.note("write", start, end, outcome=outcome, sets=sets, deletes=deletes)

    def change_of(self, name: str) -> tuple[str, ...]:
        choice = self.random.randrange(10)
        if choice < 2:
            return ("GETDEL", name)
        if choice < 4:
            return ("SET", name, self.fresh() + VOLATILE, "PX", str(self.random.choice(LEASES_MS)))
        return ("SET", name, self.fresh())

    def transact(self, requests: list[tuple]):
        """As Recorder.exchange, with a list that ends with a reply for each request."""
        are_plain = all(request[0] == "SET" and len(request) == 3 for request in requests)
        if (len(requests) == 1 or are_plain) and self.random.random() < 0.5:
            request = ("MSET", *(word for each in requests for word in each[1:])) if len(requests) > 1 else requests[0]
            outcome, reply, start, end = self.recorder.exchange(request)
            return outcome, [reply] * len(requests), start, end
        if requests[0][0] == "SET" and self.random.random() < 0.2:
            requests = [("SET", requests[0][1], "overwritten"), *requests]  # which nobody may ever see
        choice = self.random.randrange(5)
        if choice < 2:
            return self.recorder.exchange(("EVAL", SCRIPT, 0, json.dumps(requests)))
        if choice < 3:
            return self.recorder.repeat(("MULTI",), ("ONCE", self.fresh()), *requests, ("EXEC",))
        return self.recorder.exchange(("MULTI",), *requests, ("EXEC",))

    def trim(self) -> None:
        self.trimmed = time.monotonic()
        revision = self.cursor if self.random.random() < 0.2 else self.revisions[len(self.revisions) // 4]
        outcome, _, start, end = self.recorder.exchange(("HISTORY", "TRIM", self.history, revision))
        if outcome is not None:
            self.note("trim", start, end, outcome=outcome, revision=revision)

    # ---- Reading

    def ask(self, revision: int, *request, may_be_future=False):
        """The reply, or GONE, to a request about that revision, in a list; and the times."""
        self.change_node()
        outcome, reply, start, end = self.recorder.exchange(request)
        if outcome != "ok":
            return [], start, end
        if not isinstance(reply, ReplyError):
            return [plain(reply)], start, end
        if str(reply).startswith("GONE"):
            self.note("gone", start, end, revision=revision)
            return ["GONE"], start, end
        if not may_be_future:
            raise ValueError(f"{' '.join(map(str, request))} was answered -{reply}")
        return [], start, end

    def read_now(self) -> int | None:
        """Returns the revision."""
        replies, start, end = self.ask(0, "RANGE", self.prefix)
        for revision, _, keys in replies:
            self.note("range", start, end, revision=revision, keys=keys, fresh=True)
            if not self.trims:
                self.revisions.append(revision)
            return revision
        return None

    def read_as_of(self, revision: int, may_be_future=False) -> None:
        if self.random.random() < 0.7:
            replies, start, end = self.ask(revision, "RANGE", self.prefix, "REV", revision, may_be_future=may_be_future)
            if replies and replies != ["GONE"]:
                self.note("range", start, end, revision=revision, keys=replies[0][2], fresh=False)
            return
        name = self.history + self.random.choice(NAMES)
        replies, start, end = self.ask(revision, "GETREV", name, "REV", revision, may_be_future=may_be_future)
        if replies and replies != ["GONE"]:
            self.note("key", start, end, revision=revision, name=name, found=replies[0] and replies[0][:2])

    def read_at_cursor(self) -> None:
        self.read_as_of(self.cursor)

    def read_earlier(self) -> None:
        """Or a little later than all that it knows, where leaders have to promise not to write any more."""
        if self.random.random() < 0.8:
            self.read_as_of(self.random.choice(self.revisions))
            return
        unit = 1 if self.history.startswith("{") else MILLISECOND
        revision = self.revisions[-1] + self.random.randrange(30 * unit)
        for _ in range(2):
            self.read_as_of(revision, may_be_future=True)

    # ---- Following

    def follow(self) -> None:
        if self.trims and time.monotonic() > self.trimmed + TRIM_EVERY_S:
            self.trim()
        elif self.feed is not None:
            self.take_pushes()
        elif self.random.random() < 0.05:
            self.start_feed()
        else:
            self.ask_changes()

    def previous(self) -> tuple:
        return ("PREV",) if self.random.random() < 0.3 else ()

    def take(self, cursor: int, changes: list, start: int, end: int, fresh=False) -> None:
        self.note("page", start, end, after=self.cursor, cursor=cursor, changes=changes, fresh=fresh)
        self.cursor = cursor
        self.revisions.append(cursor)

    def begin_again(self) -> None:
        """Its place is gone."""
        self.cursor = self.read_now() or self.cursor

    def ask_changes(self) -> None:
        how = self.random.choice(((), (), ("BLOCK", 20), ("LIMIT", self.random.randint(1, 5))))
        replies, start, end = self.ask(self.cursor, "CHANGES", self.prefix, "AFTER", self.cursor, *how, *self.previous())
        if replies == ["GONE"]:
            self.begin_again()
        elif replies:
            cursor, changes = replies[0]
            # A long page may have ended at the size of replies.
            self.take(cursor, changes, start, end, fresh=not how and self.prefix == self.history and len(changes) < 10_000)

    def start_feed(self) -> None:
        start = time.monotonic_ns()
        self.feed = self.recorder.another_connection()
        if self.feed is None:
            return
        try:
            self.feed.pipeline([("HELLO", 3)])
            reply = self.feed.ask("FEED", "START", "f", self.prefix, "AFTER", self.cursor, *self.previous())
        except (Closed, OSError):
            reply = None
        if reply != "OK":
            self.end_feed(reply, start)

    def take_pushes(self) -> None:
        """Those that are there, or all up to the reply of a REVISION."""
        start, asks = time.monotonic_ns(), self.random.random() < 0.2
        try:
            if asks:
                self.feed.send("REVISION", self.prefix)
            for _ in range(MOST_PUSHES):
                if not asks and not self.feed.has_reply():
                    break
                reply = self.feed.read()
                if isinstance(reply, int):
                    self.take(max(reply, self.cursor), [], start, time.monotonic_ns(), fresh=True)
                    asks = False
                elif isinstance(reply, Push) and reply[2] is not None:
                    self.take(reply[2], plain(reply[3]), start, time.monotonic_ns())
                else:
                    self.end_feed(reply, start)
                    return
        except (Closed, OSError):
            asks = True
        if asks or self.random.random() < 0.02:
            self.end_feed(None, start)

    def end_feed(self, why, start: int) -> None:
        """`why`: an error, the feed's last push, or None."""
        self.close()
        if str(why).startswith("GONE") or (isinstance(why, Push) and why[3] is not None):
            self.note("gone", start, time.monotonic_ns(), revision=self.cursor)
            self.begin_again()
        elif why is not None and not self.recorder.may_fail_with(why):
            raise ValueError(f"the feed of {self.prefix} after {self.cursor} has got {why!r}")

    def close(self) -> None:
        if self.feed is not None:
            self.feed.close()
            self.feed = None


class Histories:
    """Those of one round: what is done before its faults, and when all is healed."""

    def __init__(self, addresses: list[tuple[str, int]], prefix: str):
        self.addresses = addresses
        self.records: list[dict] = []
        self.begins: dict[str, int] = {}
        for history in histories_of(prefix):
            self._ask(addresses[0], "MSET", *(word for name in NAMES[::3] for word in (history + name, "first")))
            self._ask(addresses[0], "HISTORY", "KEEP", history, KEEP_MS)
            self.begins[history] = self._range(addresses[0], history, kind="keep")

    @staticmethod
    def _ask(address: tuple[str, int], *request):
        deadline = time.monotonic() + DEADLINE_S
        with Client(address[1], host=address[0], timeout=DEADLINE_S) as client:
            while isinstance(reply := client.ask(*request), ReplyError):
                if not str(reply).startswith(("TRYAGAIN", "INDOUBT", "MISCONF")) or time.monotonic() > deadline:
                    raise ValueError(f"{' '.join(map(str, request))} was answered -{reply} by {address}")
                time.sleep(0.05)
        return plain(reply)

    def _note(self, kind: str, address, history: str, start: int, **fields) -> None:
        about = {"who": f"{address[0]}:{address[1]}", "history": history, "prefix": history}
        self.records.append({"kind": kind, "start": start, "end": time.monotonic_ns(), **about, **fields})

    def _range(self, address, history: str, revision: int | None = None, kind="range") -> int:
        start = time.monotonic_ns()
        newest, _, keys = self._ask(address, "RANGE", history, *(() if revision is None else ("REV", revision)))
        self._note(kind, address, history, start, revision=revision or newest, keys=keys, fresh=revision is None)
        return newest

    def read_all(self, records: list[dict]) -> list[dict]:
        """Every node tells what it has behind the last TRIM. Returns `records` with that, and the first ranges."""
        for history, begin in self.begins.items():
            begin = max([begin, *(r["revision"] for r in records if r["kind"] == "trim" and r["history"] == history)])
            for address in self.addresses:
                newest, cursor = self._range(address, history), begin
                while True:
                    self._range(address, history, cursor)
                    start, after = time.monotonic_ns(), cursor
                    cursor, changes = self._ask(address, "CHANGES", history, "AFTER", after, "LIMIT", 1000, "PREV")
                    self._note("page", address, history, start, after=after, cursor=cursor, changes=changes, fresh=not changes)
                    if not changes:
                        break
                if cursor < newest:
                    raise ValueError(f"the changes of {history} end at {cursor}, before {newest}, at {address}")
        return self.records + records

    def drop(self) -> None:
        """There can't be histories for every round."""
        for history in self.begins:
            self._ask(self.addresses[-1], "HISTORY", "DROP", history)
