"""Checks what clients asked of the etcd port, and what their watches were told.

A record has a `kind`, its client (`who`), a `start` and an `end`. Requests and answers are as in etcd_json.py.

  begin  revision, kvs              all keys before the first call; the past before it may be compacted
  call   path, request, and         answer: it was done; error: it was refused; neither: it may be done, at any time
  watch  request, responses         pairs of a time and a response, of which the first is `created`

The events of watches over all keys are the log, which has to have every revision. It gives the keys as of each one.

  - Each revision is the work of one call, or the end of leases: those that run out at once may share one
    (docs/etcd.md). Each acknowledged write has its own.
  - Each answer is what Model gives at its revision, and each refusal at one that was possible meanwhile.
  - Unless it is serializable, a call comes behind every revision that any client had seen before its start.
  - Each watch gets a piece of the log, in whole revisions. Progress is told behind all events up to it.
  - A lease that nobody revokes lasts for its TTL from the start of each acknowledged renewal. It ends once, and
    with all its keys. Clients choose the ids, and use none twice.
"""

import bisect
import json
import math
import operator
from collections import defaultdict
from itertools import accumulate

ALL = {"key": "\0", "range_end": "\0"}
COMPACTED, FUTURE = "mvcc: required revision has been compacted", "mvcc: required revision is a future revision"
NO_KEY, NO_LEASE = "key not found", "requested lease not found"
OPERATIONS = {"kv/range": "range", "kv/put": "put", "kv/deleterange": "delete_range", "kv/txn": "txn"}
TARGETS = {"VERSION": "version", "CREATE": "create_revision", "MOD": "mod_revision", "VALUE": "value", "LEASE": "lease"}
RESULTS = {"EQUAL": operator.eq, "NOT_EQUAL": operator.ne, "LESS": operator.lt, "GREATER": operator.gt}


def told(record: dict) -> str:
    return f"{record['who']} at {record['start']}, {record.get('path', 'watch')} {json.dumps(record['request'])}"


def revision_of(answer: dict) -> int:
    return answer["header"].get("revision", 0)


def lean(value):
    """Without headers, and without what protobuf leaves out."""
    if isinstance(value, dict):
        return {name: lean(part) for name, part in value.items() if name != "header" and (part or part == {})}
    return [lean(part) for part in value] if isinstance(value, list) else value


def covers(request: dict, key: str) -> bool:
    end = request.get("range_end")
    return request["key"] <= key and (end == "\0" or key < end) if end else key == request["key"]


def has_written(operation: str, answer: dict) -> bool:
    inner = (each for outcome in answer.get("responses", []) for each in outcome.items())
    return operation == "put" or "deleted" in answer or any(has_written(name.removeprefix("response_"), part) for name, part in inner)


def writes(call: dict) -> bool:
    """By its answer. Then it has found the revision before its own."""
    return call["path"] in OPERATIONS and has_written(OPERATIONS[call["path"]], call["answer"])


def is_deletion(event: dict) -> bool:
    return event.get("type") == "DELETE"


class Model:
    """What a call does behind a revision. Leases and compactions have no revisions, so it notes which it needs."""

    def __init__(self, states: dict[int, dict], revision: int, call: dict):
        self.states, self.revision = states, revision
        self.keys = dict(states[revision])
        self.events: list[dict] = []
        self.errors: set[str] = set()
        self.leases: list[int] = []
        self.oldest = math.inf  # the revision that it reads
        self.answer = lean(getattr(self, OPERATIONS[call["path"]])(call["request"]))

    @staticmethod
    def within(keys: dict, request: dict) -> list[dict]:
        return [keys[key] for key in sorted(keys) if covers(request, key)]

    def range(self, request: dict) -> dict:
        keys = self.keys
        if past := request.get("revision"):
            self.oldest = min(self.oldest, past)
            self.errors |= {FUTURE} if past > self.revision else set()
            keys = self.states.get(past, {})
        found = self.within(keys, request)
        if request.get("count_only"):
            return {"count": len(found)}
        kvs = [kv | {"value": ""} if request.get("keys_only") else kv for kv in found[: request.get("limit")]]
        return {"kvs": kvs, "more": len(kvs) < len(found), "count": len(found)}

    def put(self, request: dict) -> dict:
        key, lease, now = request["key"], request.get("lease"), self.revision + 1
        old = self.keys.get(key, {})
        self.leases += [lease] if lease else []
        if request.get("ignore_lease"):
            self.errors |= set() if old else {NO_KEY}
            lease = old.get("lease")
        numbers = {"create_revision": old.get("create_revision", now), "mod_revision": now, "version": old.get("version", 0) + 1}
        self.keys[key] = lean({"key": key, "value": request["value"], "lease": lease, **numbers})
        self.events.append({"kv": self.keys[key]})
        return {"prev_kv": old} if old and request.get("prev_kv") else {}

    def delete_range(self, request: dict) -> dict:
        found = self.within(self.keys, request)
        for kv in found:
            del self.keys[kv["key"]]
            self.events.append({"type": "DELETE", "kv": {"key": kv["key"], "mod_revision": self.revision + 1}})
        return {"deleted": len(found), "prev_kvs": request.get("prev_kv") and found}

    def holds(self, compare: dict) -> bool:
        field, found = TARGETS[compare["target"]], self.within(self.states[self.revision], compare)
        if field == "value" and not found:
            return False
        return all(RESULTS[compare["result"]](kv.get(field, 0), compare[field]) for kv in found or [{}])

    def txn(self, request: dict) -> dict:
        succeeded, responses = all(map(self.holds, request.get("compare", []))), []
        for operation in request.get("success" if succeeded else "failure", []):
            ((name, inner),) = operation.items()
            name = name.removeprefix("request_")
            responses.append({f"response_{name}": getattr(self, name)(inner)})
        return {"succeeded": succeeded, "responses": responses}


class Highest:
    """Of pairs of a time and a revision."""

    def __init__(self, least: int, pairs):
        pairs = [(-math.inf, least), *sorted(pairs)]
        self.times = [time for time, _ in pairs]
        self.revisions = list(accumulate((revision for _, revision in pairs), max))

    def before(self, time: float) -> int:
        return self.revisions[bisect.bisect_left(self.times, time) - 1]

    def first_time(self, revision: int) -> float:
        return self.times[bisect.bisect_left(self.revisions, revision)]


class Lease:
    def __init__(self):
        self.granted = math.inf  # when that was acknowledged
        self.promised = 0  # the time until which it doesn't expire
        self.revoked = math.inf  # the start of the first call that may have done so
        self.there: list[dict] = []  # calls that found it
        self.gone: list[dict] = []  # and those that didn't, or ended it
        self.last = 0  # revision at which it has a key

    def may_have_ended(self, time: float) -> bool:
        return time <= self.granted or time >= min(self.promised, self.revoked)


class Checker:
    def __init__(self, records: list[dict]):
        begin = next(record for record in records if record["kind"] == "begin")
        self.begin = begin["revision"]
        self.calls = [record for record in records if record["kind"] == "call"]
        self.watches = [record for record in records if record["kind"] == "watch"]
        self.answered = [call for call in self.calls if "answer" in call]
        answers = [(call["end"], call["answer"]) for call in self.answered]
        answers += [pair for watch in self.watches for pair in watch["responses"]]
        self.seen = Highest(self.begin, ((time, revision_of(answer)) for time, answer in answers))
        self.newest = self.seen.before(math.inf)
        # With time and revisions upside down: the lowest revision that a call has found which starts behind a time.
        later = ((-call["start"], writes(call) - revision_of(call["answer"])) for call in self.answered if self.is_fresh(call))
        self.later = Highest(-self.newest, later)
        compactions = [call for call in self.calls if call["path"] == "kv/compaction" and "error" not in call]
        self.compacted = Highest(0, ((c["end"], c["request"]["revision"]) for c in compactions if "answer" in c))
        self.maybe_compacted = Highest(self.begin, ((c["start"], c["request"]["revision"]) for c in compactions))
        self.log: dict[int, list[dict]] = {}
        self.states = {self.begin: {kv["key"]: kv for kv in begin["kvs"]}}
        self.leases: dict[int, Lease] = defaultdict(Lease)
        self.writers: dict[int, dict] = {}  # acknowledged calls, by their revisions

    @staticmethod
    def is_fresh(call: dict) -> bool:
        return call["path"] in OPERATIONS and not call["request"].get("serializable")

    def faults(self):
        self.read_log()
        if missing := [each for each in range(self.begin + 1, self.newest + 1) if each not in self.log]:
            yield f"no watch has an event of {len(missing)} revisions up to {self.newest}: {missing[:10]}"
            return
        self.read_states()
        self.read_leases()
        for call in self.calls:
            fault = self.check_answer(call) if "answer" in call else self.check_refusal(call) if "error" in call else None
            if fault:
                yield f"{told(call)}: {fault}"
        yield from self.check_causes()
        for number, lease in self.leases.items():
            yield from (f"lease {number} {fault}" for fault in self.check_lease(lease))
        for watch in self.watches:
            if fault := self.check_watch(watch):
                yield f"{told(watch)}: {fault}"

    # ---- The log

    def read_log(self) -> None:
        """Of two responses that differ the first one counts; check_watch finds the other one."""
        whole = (w for w in self.watches if ALL.items() <= w["request"].items() and not w["request"].get("filters"))
        for _, response in (pair for watch in whole for pair in watch["responses"]):
            found = defaultdict(list)
            for event in response.get("events", []):
                found[event["kv"]["mod_revision"]].append(lean(event | {"prev_kv": None}))
            for revision, events in found.items():
                self.log.setdefault(revision, events)

    def read_states(self) -> None:
        for revision in range(self.begin + 1, self.newest + 1):
            keys = self.states[revision] = dict(self.states[revision - 1])
            for event in self.log[revision]:
                key = event["kv"]["key"]
                if lease := keys.pop(key, {}).get("lease"):
                    self.leases[lease].last = revision - 1
                if not is_deletion(event):
                    keys[key] = event["kv"]
        for kv in self.states[self.newest].values():
            if "lease" in kv:
                self.leases[kv["lease"]].last = self.newest

    def keys_of(self, lease: int, revision: int) -> list[str]:
        return sorted(key for key, kv in self.states[revision].items() if kv.get("lease") == lease)

    # ---- Calls

    def check_answer(self, call: dict) -> str | None:
        path, request, answer = call["path"], call["request"], lean(call["answer"])
        revision, seen = revision_of(call["answer"]), self.seen.before(call["start"])
        found = revision - writes(call)
        if self.is_fresh(call) and found < seen:
            return f"goes back to revision {revision}, though {seen} was seen before"
        if found < self.begin:
            return None  # an old copy's, of which nothing is known
        if path == "kv/compaction" and not self.compacted.before(call["start"]) < request["revision"] <= revision:
            return "is done, and has to be refused"
        if path == "lease/timetolive" and sorted(answer.get("keys", [])) != self.keys_of(request["ID"], revision):
            return f"lists {answer.get('keys')}, the lease has {self.keys_of(request['ID'], revision)} at {revision}"
        if path not in OPERATIONS:
            return None
        if found < revision and self.writers.setdefault(revision, call) is not call:
            return f"has revision {revision}, like {told(self.writers[revision])}"
        model = Model(self.states, found, call)
        for lease in model.leases:
            self.leases[lease].there.append(call)
        if model.errors or (self.is_fresh(call) and model.oldest < self.compacted.before(call["start"])):
            return f"is done, and has to be refused: {model.errors or COMPACTED}"
        if model.answer != answer:
            return f"is answered {answer} at {revision}, the model gives {model.answer}"
        if found < revision and model.events != self.log[revision]:
            return f"makes {model.events}, the log has {self.log[revision]}"
        return None

    def check_refusal(self, call: dict) -> str | None:
        request, error = call["request"], call["error"]
        least = self.seen.before(call["start"])
        most = max(least, -self.later.before(-call["end"]))
        compacted = self.maybe_compacted.before(call["end"])

        def fits(revision: int) -> bool:
            if call["path"] == "kv/compaction":
                return request["revision"] <= compacted if error == COMPACTED else error == FUTURE and request["revision"] > revision
            if call["path"] not in OPERATIONS:
                return error == NO_LEASE  # see check_lease
            model = Model(self.states, revision, call)
            if error == NO_LEASE:
                return any(self.leases[lease].may_have_ended(call["end"]) for lease in model.leases)
            return model.oldest < compacted if error == COMPACTED else error in model.errors

        is_old = request.get("serializable") and error == FUTURE
        return None if is_old or any(map(fits, range(least, most + 1))) else f"is refused without a reason: {error}"

    def check_causes(self):
        """Of revisions that no acknowledged write has. A call in doubt may fit several, and gets one at most."""
        doubts = [call for call in self.calls if call["path"] in OPERATIONS and not {"answer", "error"} & set(call)]
        texts = [call["path"] + json.dumps(call["request"]) for call in doubts]
        fitting: dict[int, list[int]] = {}
        taken: dict[int, int] = {}

        def take(revision: int, tried: set) -> bool:
            for doubt in fitting[revision]:
                if doubt not in tried:
                    tried.add(doubt)
                    if doubt not in taken or take(taken[doubt], tried):
                        taken[doubt] = revision
                        return True
            return False

        for revision in range(self.begin + 1, self.newest + 1):
            if revision in self.writers:
                continue
            events, time = self.log[revision], self.seen.first_time(revision)
            leases = self.leases_ended_by(revision)
            early = [lease for lease in leases if not self.leases[lease].may_have_ended(time)]
            if leases and not early:
                continue
            sign = next((json.dumps(event["kv"].get("value")) for event in events if not is_deletion(event)), "delete")
            near = (i for i, text in enumerate(texts) if sign in text and doubts[i]["start"] < time)
            fitting[revision] = [i for i in near if self.does(doubts[i], revision)]
            if not take(revision, set()):
                what = f"lease {early[0]} ends early, by {time}" if early else self.blame(revision, time)
                yield f"revision {revision}: {what}: {events}"

    def blame(self, revision: int, time: float) -> str:
        for call in self.calls:
            if "error" in call and call["path"] in OPERATIONS and call["start"] < time and self.does(call, revision):
                return f"{call['who']} at {call['start']} is refused ({call['error']}), and done"
        return "nobody has asked for it, or it is done twice"

    def does(self, call: dict, revision: int) -> bool:
        model = Model(self.states, revision - 1, call)
        return not model.errors and model.events == self.log[revision]

    # ---- Leases

    def leases_ended_by(self, revision: int) -> list[int]:
        """If it does nothing but delete their keys: all of them, in their order, and for good."""
        keys = [event["kv"]["key"] if is_deletion(event) else None for event in self.log[revision]]
        leases = list(dict.fromkeys(self.states[revision - 1].get(key, {}).get("lease") for key in keys))
        if not all(lease and self.leases[lease].last < revision for lease in leases):
            return []
        return leases if keys == [key for lease in leases for key in self.keys_of(lease, revision - 1)] else []

    def read_leases(self) -> None:
        for call in self.calls:
            if not call["path"].startswith("lease/") or "ID" not in call["request"]:
                continue
            lease, step, answer = self.leases[call["request"]["ID"]], call["path"].removeprefix("lease/"), call.get("answer")
            if step == "revoke" and "error" not in call:
                lease.revoked = min(lease.revoked, call["start"])
            if answer is None:
                lease.gone += [call] if "error" in call else []
                continue
            ttl = answer.get("TTL", 0)
            if step == "grant":
                lease.granted = call["end"]
            if step in ("grant", "keepalive") and ttl > 0:
                lease.promised = max(lease.promised, call["start"] + ttl * 10**9)
            is_there = ttl >= 0 if step == "timetolive" else ttl > 0
            lease.there += [call] if is_there or step == "revoke" else []
            lease.gone += [] if is_there else [call]
        for call in (call for call in self.answered if call["path"] == "lease/leases"):
            listed = {each["ID"] for each in call["answer"].get("leases", [])}
            for number, lease in self.leases.items():
                (lease.there if number in listed else lease.gone).append(call)

    def check_lease(self, lease: Lease):
        gone = [call for call in lease.gone if call["start"] > lease.granted]
        if not gone:
            return
        first = min(gone, key=lambda call: call["end"])
        if not lease.may_have_ended(first["end"]):
            yield f"ends early, by {first['end']} and not at {lease.promised}: {told(first)}"
        if back := next((call for call in lease.there if call["start"] > first["end"]), None):
            yield f"is back for {told(back)}, behind {told(first)}"
        if early := next((call for call in gone if "answer" in call and revision_of(call["answer"]) <= lease.last), None):
            yield f"leaves keys until revision {lease.last}, behind {told(early)}"

    # ---- Watches

    def events_for(self, request: dict, after: int, last: int) -> list[dict]:
        found = []
        for revision in range(after + 1, min(last, self.newest) + 1):
            for event in self.log[revision]:
                key = event["kv"]["key"]
                if covers(request, key) and ("NODELETE" if is_deletion(event) else "NOPUT") not in request.get("filters", []):
                    previous = request.get("prev_kv") and self.states[revision - 1].get(key)
                    found.append(event | {"prev_kv": previous} if previous else event)
        return found

    def check_watch(self, watch: dict) -> str | None:
        request, ((_, created), *responses) = watch["request"], watch["responses"]
        cursor = request.get("start_revision", revision_of(created) + 1) - 1  # it needs nothing up to here
        for time, response in responses:
            events, revision = response.get("events", []), revision_of(response)
            if response.get("canceled"):
                is_right = cursor + 1 < response.get("compact_revision", 0) <= self.maybe_compacted.before(time)
                return None if is_right else f"is canceled without a reason behind {cursor}: {response}"
            if not events and revision < cursor:
                return f"is told of progress to {revision}, which is before {cursor}"
            if events and events[0]["kv"]["mod_revision"] <= cursor:
                return f"gets an old event behind {cursor}: {events[0]}"
            last = events[-1]["kv"]["mod_revision"] if events else revision
            if last > revision:
                return f"gets an event of {last} with a header of {revision}"
            expected = self.events_for(request, cursor, last)
            if expected and not events:
                return f"is told of progress to {revision} without {expected[0]}"
            if events != expected:
                got, wanted = next(pair for pair in zip([*events, None], [*expected, None]) if pair[0] != pair[1])
                return f"differs from the log behind {cursor}: it gets {got}, not {wanted}"
            cursor = last
        return None


def check(records: list[dict]) -> tuple[list[str], int]:
    """What is wrong, and how many revisions there were."""
    checker = Checker(records)
    return list(checker.faults()), checker.newest - checker.begin
