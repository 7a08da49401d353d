"""What clients do at the etcd port, by JSON. What they see is for etcd_rules.py.

All clients write and read a few keys, and hold a lease with keys of its own. Some also have a watch, on a thread
of its own, which goes on at one node after the other.
"""

import contextlib
import http.client
import json
import socket
import threading
import time
from collections import deque
from random import Random

from etcd_json import UNAVAILABLE, Etcd, Refused, Stream, prefix, revision
from etcd_rules import ALL, COMPACTED, FUTURE, NO_KEY, NO_LEASE, RESULTS, TARGETS

KEYS = [f"{group}{number}" for group in "ab" for number in range(6)]
RANGES = [prefix("a"), prefix("b"), {"key": "a3", "range_end": "b2"}]
WATCHERS = 6  # the clients with the first numbers
TTL_S = 2  # the shortest
COMPACT_EVERY_S = 1
REMEMBERED = 300  # revisions that a client may ask for again
REPLY_TIMEOUT_S = 5
DEADLINE_S = 60  # where no fault is under way
NO_SPACE = "mvcc: database space exceeded"
LOST = (OSError, http.client.HTTPException)


class RemoteStream(Stream):
    """At any address: nodes in namespaces have their own."""

    def __init__(self, address: tuple[str, int], timeout: float, path: str):
        self.socket = socket.create_connection(address, timeout=timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.sendall(f"POST /v3/{path} HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n".encode())
        self.answer = None


class Caller:
    """Asks one node, and writes down what happens."""

    def __init__(self, who: str, address: tuple[str, int], lines: list[str], timeout: float = REPLY_TIMEOUT_S):
        self.who, self.address, self.lines, self.timeout = f"{who}@{address[0]}:{address[1]}", address, lines, timeout
        self.etcd = Etcd(address[1])
        self.etcd.connection = http.client.HTTPConnection(*address, timeout=timeout)
        self.stream: Stream | None = None  # of its watch

    def note(self, kind: str, start: int, **fields) -> None:
        self.lines.append(json.dumps({"kind": kind, "who": self.who, "start": start, "end": time.monotonic_ns(), **fields}))

    def send(self, path: str, request: dict) -> dict:
        if path != "lease/keepalive":
            return self.etcd(path, **request)
        with RemoteStream(self.address, self.timeout, path) as stream:
            stream.send(**request)
            return stream.read()

    def call(self, path: str, request: dict) -> tuple[str, dict | None]:
        """The outcome, as in workload.py, and the answer, unless it is refused."""
        start, result = time.monotonic_ns(), {}
        try:
            result = {"answer": self.send(path, request)}
        except ConnectionRefusedError:
            return "failed", None
        except LOST:
            pass
        except Refused as refused:
            error = refused.text.removeprefix("etcdserver: ")
            if error == NO_SPACE:
                return "failed", None
            if error in (COMPACTED, FUTURE, NO_KEY, NO_LEASE):
                result = {"error": error}
            elif refused.code != UNAVAILABLE:
                raise ValueError(f"{path} {request} was answered {refused.code} {error} by {self.address}") from None
        self.note("call", start, path=path, request=request, **result)
        return "ok" if result else "doubt", result.get("answer")

    def watch(self, request: dict):
        """Gives its responses, until it is canceled or the node is lost or silent."""
        start, responses = time.monotonic_ns(), []
        try:
            with RemoteStream(self.address, self.timeout, "watch") as self.stream:
                self.stream.send(create_request=request)
                while not (responses and responses[-1][1].get("canceled")):
                    response = self.stream.read()
                    responses.append((time.monotonic_ns(), response))
                    yield response
        except LOST:
            pass
        except Refused as refused:
            if refused.code != UNAVAILABLE:
                raise ValueError(f"the watch {request} was answered {refused.code} {refused.text} by {self.address}") from None
        finally:
            if responses:
                self.note("watch", start, request=request, responses=responses)

    def ask_progress(self) -> None:
        with contextlib.suppress(OSError):
            self.stream.send(progress_request={})

    def close(self) -> None:
        """Also ends the watch of another thread."""
        self.etcd.connection.close()
        if self.stream is not None:
            with contextlib.suppress(OSError):
                self.stream.socket.shutdown(socket.SHUT_RDWR)


def cursor_behind(response: dict, cursor: int) -> int:
    """As etcd's clients find it."""
    if "events" in response:
        return response["events"][-1]["kv"]["mod_revision"]
    return cursor if "created" in response or "canceled" in response else revision(response)


class Watcher:
    """The first one watches all keys, and nothing is compacted that it hasn't seen. So the log is whole."""

    def __init__(self, recorder, addresses: list[tuple[str, int]], random: Random, begin: int):
        self.recorder, self.addresses, self.random = recorder, addresses, random
        self.begin = self.cursor = begin
        self.is_first = recorder.number == 0
        self.keys = ALL if recorder.number < 2 else random.choice([*RANGES, prefix("l"), {"key": "a0"}])
        self.caller: Caller | None = None
        self.is_over = False
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self) -> None:
        try:
            while not self.is_over:
                self.watch_at(self.random.choice(self.addresses))
                time.sleep(0.02)
        except Exception as error:
            self.recorder.faults.append(f"{self.recorder.name}: {type(error).__name__}: {error}")

    def watch_at(self, address: tuple[str, int]) -> None:
        random = self.random
        request = self.keys | {"prev_kv": random.random() < 0.5}
        if not self.is_first and random.random() < 0.2:  # elsewhere: in the past, the future, or now
            self.cursor = random.choice((max(self.begin, self.cursor - random.randrange(500)), self.cursor + 50, None))
        if not self.is_first and random.random() < 0.2:
            request["filters"] = [random.choice(("NOPUT", "NODELETE"))]
        if self.cursor is not None:
            request["start_revision"] = self.cursor + 1
        # Some stay at a node throughout its fault.
        seconds = random.choice((0.1, 0.5, 0.5, REPLY_TIMEOUT_S))
        until = time.monotonic() + seconds
        self.caller = Caller(self.recorder.name, address, self.recorder.etcd_lines, max(seconds, 1))
        with contextlib.closing(self.caller.watch(request)) as responses:
            for response in responses:
                self.cursor = revision(response) if self.cursor is None else cursor_behind(response, self.cursor)
                if "compact_revision" in response and not self.is_first:
                    self.cursor = max(self.begin, response["compact_revision"] - 1)
                if self.is_over or time.monotonic() > until:
                    break
                if random.random() < (0.5 if "created" in response else 0.1):
                    self.caller.ask_progress()
        self.cursor = self.cursor or self.begin

    def close(self) -> None:
        self.is_over = True
        while self.thread.is_alive():
            if self.caller is not None:
                self.caller.close()
            self.thread.join(0.05)


class EtcdUser:
    """One client's use of the port, a step at a time."""

    def __init__(self, recorder, random: Random, addresses: list[tuple[str, int]], begin: int):
        self.recorder, self.random, self.addresses, self.begin = recorder, random, addresses, begin
        self.caller: Caller | None = None
        self.revisions = deque([begin], maxlen=REMEMBERED)
        self.known: dict[str, dict] = {}  # keys, as it has read them last
        self.values = 0
        self.lease = 0
        self.renews_until = 0.0
        self.compacted = time.monotonic()
        self.watcher = Watcher(recorder, addresses, Random(random.random()), begin) if recorder.number < WATCHERS else None
        self.steps = [self.put, self.transact, self.read] * 3 + [self.delete] + [self.use_lease] * 2

    def step(self) -> None:
        if self.recorder.number == 0 and time.monotonic() > self.compacted + COMPACT_EVERY_S:
            self.compact()
        self.random.choice(self.steps)()

    def close(self) -> None:
        for each in (self.caller, self.watcher):
            if each is not None:
                each.close()

    def ask(self, path: str, request: dict) -> dict | None:
        self.caller = self.caller or Caller(self.recorder.name, self.random.choice(self.addresses), self.recorder.etcd_lines)
        outcome, answer = self.caller.call(path, request)
        self.recorder.add(outcome)
        if outcome != "ok" or self.sometimes(0.03):
            self.caller.close()
            self.caller = None
        if outcome != "ok":
            time.sleep(0.02)
        if answer is not None:
            self.revisions.append(max(self.begin, revision(answer)))
            self.known |= {kv["key"]: kv for kv in answer.get("kvs", []) if kv["key"] in KEYS}
        return answer

    def sometimes(self, chance: float) -> bool:
        return self.random.random() < chance

    # ---- Keys

    def put_of(self, key: str) -> dict:
        self.values += 1
        lease = self.random.choice([{"lease": self.lease}, {"ignore_lease": True}, *[{}] * 8])
        return {"key": key, "value": f"{self.recorder.name}-{self.values}", "prev_kv": self.sometimes(0.5), **lease}

    def some_keys(self, chance_of_range: float) -> dict:
        return self.random.choice(RANGES) if self.sometimes(chance_of_range) else {"key": self.random.choice(KEYS)}

    def range_of(self, chance_of_past: float) -> dict:
        request = self.some_keys(0.6) | self.random.choice([{"limit": 2}, {"count_only": True}, {"keys_only": True}, {}, {}, {}])
        if self.sometimes(chance_of_past):
            request["revision"] = self.random.choice((self.random.choice(self.revisions), self.revisions[-1] + self.random.randrange(20)))
        return request

    def compare_of(self) -> dict:
        keys, (target, field) = self.some_keys(0.15), self.random.choice(list(TARGETS.items()))
        expected = self.known.get(keys["key"], {}).get(field, "none" if field == "value" else 0)
        return keys | {"target": target, "result": self.random.choice(list(RESULTS)), field: expected}

    def txn_of(self, unused: list[str], depth: int) -> dict:
        """No key may be written twice."""

        def operation() -> dict:
            choice = self.random.randrange(10)
            if choice < 1 and depth < 2:
                return {"request_txn": self.txn_of(unused, depth + 1)}
            if choice < 4 or not unused:
                return {"request_range": self.range_of(0.15)}
            return {"request_delete_range": {"key": unused.pop()}} if choice < 6 else {"request_put": self.put_of(unused.pop())}

        lists = {name: [operation() for _ in range(self.random.randint(0, 3))] for name in ("success", "failure")}
        return {"compare": [self.compare_of() for _ in range(self.random.randint(0, 2))], **lists}

    def put(self) -> None:
        self.ask("kv/put", self.put_of(self.random.choice(KEYS)))

    def delete(self) -> None:
        self.ask("kv/deleterange", self.some_keys(0.2) | {"prev_kv": self.sometimes(0.5)})

    def transact(self) -> None:
        self.ask("kv/txn", self.txn_of(self.random.sample(KEYS, len(KEYS)), 0))

    def read(self) -> None:
        self.ask("kv/range", self.range_of(0.4) | {"serializable": self.sometimes(0.25)})

    def compact(self) -> None:
        self.compacted = time.monotonic()
        back = self.random.choice((0, 0, self.random.randrange(REMEMBERED)))
        self.ask("kv/compaction", {"revision": max(self.begin, self.watcher.cursor - back), "physical": self.sometimes(0.5)})

    # ---- Leases

    def use_lease(self) -> None:
        """It renews one for a while, and then revokes it or waits for its end."""
        if not self.lease:
            lease = self.random.randrange(1 << 32, 1 << 46)
            if self.ask("lease/grant", {"ID": lease, "TTL": TTL_S}):
                self.lease, self.renews_until = lease, time.monotonic() + self.random.uniform(0, 2 * TTL_S)
                puts = [{"key": f"l{lease}/{name}", "value": f"{lease}", "lease": lease} for name in "bca"]
                self.ask("kv/txn", {"success": [{"request_put": put} for put in puts]})
        elif time.monotonic() < self.renews_until:
            self.ask("lease/keepalive", {"ID": self.lease})
        elif self.renews_until and self.sometimes(0.4):
            self.ask("lease/revoke", {"ID": self.lease})
        else:
            self.renews_until = 0.0
            answer = self.ask("lease/timetolive", {"ID": self.lease, "keys": True})
            if answer and answer.get("TTL") == -1:
                self.ask("lease/keepalive", {"ID": self.lease})
                self.lease = 0


class Keyspace:
    """In one round: what is done before its faults, and when all is healed."""

    def __init__(self, addresses: list[tuple[str, int]]):
        self.addresses = addresses
        self.lines: list[str] = []
        first = self._ask(Caller("first", addresses[0], [], DEADLINE_S), "kv/range", ALL)
        self.begin = revision(first)
        self.lines.append(json.dumps({"kind": "begin", "revision": self.begin, "kvs": first.get("kvs", [])}))

    @staticmethod
    def _ask(caller: Caller, path: str, request: dict, is_wanted=bool) -> dict:
        deadline = time.monotonic() + DEADLINE_S
        with contextlib.closing(caller):
            while (answer := caller.call(path, request)[1]) is None or not is_wanted(answer):
                if time.monotonic() > deadline:
                    raise ValueError(f"{caller.who}: {path} {request} is answered {answer} after {DEADLINE_S} s")
                time.sleep(0.1)
        return answer

    def read_all(self, records: list[dict]) -> list[dict]:
        """All leases expire, and every node tells what it has behind the last compaction. Returns `records` with that."""
        compactions = (record["request"]["revision"] for record in records if record.get("path") == "kv/compaction")
        oldest = max(self.begin, max(compactions, default=0))
        callers = [Caller("final", address, self.lines, DEADLINE_S) for address in self.addresses]
        self._ask(callers[0], "lease/leases", {}, lambda answer: "leases" not in answer)
        for caller in callers:
            self._ask(caller, "kv/range", ALL | {"revision": oldest})
            self._watch(caller, max(oldest - 1, self.begin), revision(self._ask(caller, "kv/range", ALL)))
        return [*map(json.loads, self.lines), *records]

    @staticmethod
    def _watch(caller: Caller, cursor: int, newest: int) -> None:
        deadline = time.monotonic() + DEADLINE_S
        while cursor < newest:
            if time.monotonic() > deadline:
                raise ValueError(f"{caller.who}: a watch stays at {cursor}, before {newest}")
            with contextlib.closing(caller.watch(ALL | {"start_revision": cursor + 1, "prev_kv": True})) as responses:
                for response in responses:
                    if "canceled" in response:
                        raise ValueError(f"{caller.who}: a watch behind {cursor} is canceled: {response}")
                    if (cursor := cursor_behind(response, cursor)) >= newest:
                        return
            time.sleep(0.1)
