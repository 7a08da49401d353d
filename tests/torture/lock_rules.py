"""What clients saw of shared, counted and session locks has to obey these rules.

A history has one call a line, with one blank between the fields; START and END are nanoseconds of one
monotonic clock, `-` where nothing came back, and OUTCOME is as in tests/linear/history.h:

  KEY WHO START END OUTCOME OPERATION [ARGUMENT…] [= RESULT]

  of a lock      lock LIMIT MS = TOKEN       WHO wants to be one of at most LIMIT holders; 0: of any number
                 lock-in SESSION = TOKEN     alone, for as long as the session lasts; or `gone`: there is none
                 renew TOKEN MS = TOKEN
                 held TOKEN = F              also of a transaction that needs the lock
                 unlock TOKEN = F
  of a session   open MS = F     keep MS = F     close = F
                 set = F                     gives a key to it; 0: there is no such session
                 exist COUNT = N             so many of COUNT keys that it was given

`~` is no token, F is 1 or 0. Each grant has an owner of his own, who repeats `lock` only until he has an answer,
and each session a name of its own, that is opened by one call.

Grants and sessions *last*. One does so for certain from the end of the call that told of it. The server counts its
lease from a moment between the start and the end of a call, so it is promised until START + MS of the last call
that gave or renewed it. It may last longer, above all when the leader changes, and did so until the start of any
later call that saw it. The start of the call that ends it ends the certainty, whatever its outcome. Calls in doubt
prove nothing. The rules:

  - a call within the certain time sees it; what was seen to be over never comes back
  - at no time are more holders certain than the smallest of their limits
  - the tokens of a lock rise, and each is for one owner
  - the keys and locks of a session are all there or all gone. With several partitions those of one that runs out go partition by
    partition (docs/commands.md), so that holds while it is promised, and after it was closed. A lock in the session's own
    partition goes with it always
"""

from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass, field

NEVER = 1 << 63
NO_LIMIT = 1 << 62
NO_TOKEN = "~"


class Call:
    def __init__(self, line: str):
        self.line = line
        request, _, self.result = line.partition(" = ")
        self.key, self.who, start, end, self.outcome, self.operation, *self.arguments = request.split(" ")
        self.start = int(start)
        self.end = NEVER if end == "-" else int(end)


@dataclass
class Span:
    """A grant or a session, and what is known of the time in which it lasts."""

    name: str
    who: str = ""
    limit: int = 1
    since: int = NEVER
    told: Call | None = None  # the first answer that told of it
    promised: int = 0
    seen: list[Call] = field(default_factory=list)
    missed: list[Call] = field(default_factory=list)
    endings: list[Call] = field(default_factory=list)  # requests to end it
    session: "Span | None" = None
    is_beside_session: bool = False  # in its partition

    def begin(self, call: Call) -> None:
        if call.end < self.since:
            self.since, self.told = call.end, call

    def tell(self, call: Call, lasts: bool, ms=0) -> None:
        """It was seen by the call, or missed; `ms` is the lease that the call gave it."""
        (self.seen if lasts else self.missed).append(call)
        if ms:
            self.promised = max(self.promised, call.start + ms * 1_000_000)

    def end(self, call: Call) -> None:
        """By a request to do so."""
        self.endings.append(call)
        if call.outcome == "ok":
            self.tell(call, call.result == "1")

    def until(self, but: Call | None = None) -> int:
        """The end of the certain time; `but` is left out of the requests to end it."""
        ending = min((call.start for call in self.endings if call is not but), default=NEVER)
        last = max([self.promised, *(call.start for call in self.seen)])
        if self.session is not None:
            last = max(last, self.session.until())
            ending = min([ending, *(call.start for call in self.session.endings if call.result != "0")])
        return min(ending, last)

    def over(self) -> int:
        """Since when it is known to be over."""
        known = [call.end for call in self.missed if call.start >= self.since]
        known += [call.end for call in self.endings if call.outcome == "ok"]
        if self.session is not None and (self.is_beside_session or any(call.result == "1" for call in self.session.endings)):
            known.append(self.session.over())
        return min(known, default=NEVER)

    def check(self) -> list[str]:
        """One line of each kind will do."""
        faults = []
        for call in self.missed:
            if self.since <= call.start and call.end <= (until := self.until(but=call)):
                faults.append(f"{self.name} was lost early: it lasts until {until}\n{call.line}")
                break
        over = self.over()
        if back := [call for call in self.seen if call.start > over]:
            faults.append(f"{self.name} came back: it was over at {over}\n{back[0].line}")
        return faults


class History:
    """Spans out of the calls, whatever their order."""

    def __init__(self, lines: list[str], partition_of: Callable[[str], int] | None):
        self.partition_of = partition_of
        self.sessions: dict[str, Span] = {}
        self.grants: dict[str, dict[str, Span]] = defaultdict(dict)  # by lock and token
        self.asked: dict[tuple[str, str], int] = {}  # when an owner asked first
        self.faults: list[str] = []
        self.looks: list[Call] = []
        for line in lines:
            call = Call(line)
            if call.outcome != "failed":
                getattr(self, "_" + call.operation.replace("-", "_"))(call)
        for call in self.looks:
            self._judge_look(call)

    def _session(self, name: str) -> Span:
        return self.sessions.setdefault(name, Span(f"session {name}"))

    def _grant(self, call: Call, token: str) -> Span:
        return self.grants[call.key].setdefault(token, Span(f"{call.key} with token {token}"))

    def _granted(self, call: Call) -> Span | None:
        """The grant that the call tells of."""
        asked = self.asked.get((call.key, call.who), NEVER)
        self.asked[call.key, call.who] = min(asked, call.start)
        if call.outcome != "ok" or not call.result.isdecimal():
            return None
        grant = self._grant(call, call.result)
        if grant.who not in ("", call.who):
            self.faults.append(f"{grant.name} was given to {grant.who} and to {call.who}\n{call.line}")
            return None
        grant.who = call.who
        grant.begin(call)
        return grant

    def _lock(self, call: Call) -> None:
        limit, ms = map(int, call.arguments)
        if (grant := self._granted(call)) is not None:
            grant.limit = limit or NO_LIMIT
            grant.tell(call, True, ms)

    def _lock_in(self, call: Call) -> None:
        session = self._session(call.arguments[0])
        if call.outcome == "ok":
            session.tell(call, call.result != "gone")
        if (grant := self._granted(call)) is not None:
            grant.session = session
            where = self.partition_of
            grant.is_beside_session = where is None or where(call.key) == where(call.arguments[0])
            grant.tell(call, True)

    def _renew(self, call: Call) -> None:
        token, ms = call.arguments
        if call.outcome == "ok":
            renewed = call.result == token
            self._grant(call, token).tell(call, renewed, int(ms) if renewed else 0)

    def _held(self, call: Call) -> None:
        if call.outcome == "ok":
            self._grant(call, call.arguments[0]).tell(call, call.result == "1")

    def _unlock(self, call: Call) -> None:
        self._grant(call, call.arguments[0]).end(call)

    def _open(self, call: Call) -> None:
        if call.outcome == "ok":
            session = self._session(call.key)
            session.begin(call)
            session.tell(call, True, int(call.arguments[0]))

    def _keep(self, call: Call) -> None:
        if call.outcome == "ok":
            kept = call.result == "1"
            self._session(call.key).tell(call, kept, int(call.arguments[0]) if kept else 0)

    def _set(self, call: Call) -> None:
        if call.outcome == "ok":
            self._session(call.key).tell(call, call.result == "1")

    def _close(self, call: Call) -> None:
        self._session(call.key).end(call)

    def _exist(self, call: Call) -> None:
        if call.outcome == "ok":
            self.looks.append(call)

    def _judge_look(self, call: Call) -> None:
        session = self._session(call.key)
        closed = any(ending.result == "1" and ending.start < call.end for ending in session.endings)
        if self.partition_of is not None and call.result != "0" and call.end > session.promised and not closed:
            return
        if call.result not in ("0", call.arguments[0]):
            self.faults.append(f"session {call.key} ended in part\n{call.line}")
        session.tell(call, call.result != "0")


def check_crowds(grants: list[Span]) -> list[str]:
    """No more holders than each of them allows."""
    faults = []
    changes = [(grant.since, True, grant) for grant in grants if grant.since < grant.until()]
    changes += [(grant.until(), False, grant) for _, _, grant in changes]
    holders: list[Span] = []
    for at, comes, grant in sorted(changes, key=lambda change: change[:2]):
        if not comes:
            holders.remove(grant)
            continue
        holders.append(grant)
        if len(holders) > min(holder.limit for holder in holders):
            shown = "\n".join(f"  until {holder.until()}: {holder.told.line}" for holder in holders)
            faults.append(f"{grant.name} is one holder too many at {at}\n{shown}")
    return faults


def check_tokens(grants: list[tuple[int, Span]]) -> list[str]:
    """A grant that was asked for behind the answer of another one has a higher token."""
    faults = []
    by_answer = sorted((grant.since, int(grant.told.result)) for _, grant in grants)
    highest, at = 0, 0
    for asked, grant in sorted(grants, key=lambda pair: pair[0]):
        while by_answer[at][0] < asked:
            highest = max(highest, by_answer[at][1])
            at += 1
        if int(grant.told.result) < highest:
            faults.append(f"{grant.name} comes behind token {highest}\n{grant.told.line}")
    return faults


def check(lines: list[str], partition_of: Callable[[str], int] | None = None) -> tuple[list[str], int]:
    """What is against the rules, and how many grants there were. `partition_of` a key: None when there is one only."""
    history = History(lines, partition_of)
    faults, count = history.faults, 0
    for session in history.sessions.values():
        faults += session.check()
    for key, spans in history.grants.items():
        for grant in spans.values():
            faults += grant.check()
        granted = [grant for grant in spans.values() if grant.since < NEVER]
        count += len(granted)
        faults += check_crowds(granted)
        faults += check_tokens([(history.asked[key, grant.who], grant) for grant in granted])
    return faults, count
