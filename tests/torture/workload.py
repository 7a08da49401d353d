"""Clients that ask, and write down what they asked and got, in the format of tests/linear/history.h.

Each client is a thread with one connection; several processes have a few of them each. Outcomes:

  ok       there is a reply
  failed   -TRYAGAIN, -CLUSTERDOWN, -NOTLEADER, -LOADING, -READONLY, -MISCONF: certainly not applied
  doubt    -INDOUBT; no reply in time, or the connection was lost behind the sending

Any other error reply is unexpected and fails the round. What lock_load.py, history_load.py, cache_load.py and
etcd_load.py ask is in files of their own.
"""

import multiprocessing
import itertools
import random
import sys
import threading
import time
from dataclasses import dataclass
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "integration"))
from cache_load import CacheUser  # noqa: E402
from etcd_load import EtcdUser, Keyspace  # noqa: E402
from history_load import FUTURE, HistoryUser  # noqa: E402
from list_load import ListUser, show_elements  # noqa: E402
from lock_load import LockUser, SessionUser  # noqa: E402
from resp import Client, Closed, ReplyError  # noqa: E402

FULL = ("MISCONF", "EXECABORT Transaction discarded because of: MISCONF")
BAD_BLOCK = "ERR this node can't read the past from its disk"
DISCARDED = tuple(f"EXECABORT Transaction discarded because of: {word}" for word in ("TRYAGAIN", "CLUSTERDOWN"))
NOT_APPLIED = ("TRYAGAIN", "CLUSTERDOWN", "NOTLEADER", "LOADING", "READONLY", *DISCARDED, *FULL)
ANSWERS = ("NOTOWNER", "LOCKLOST", "NOSESSION", "GONE", FUTURE)  # errors that say how it is
REPLY_TIMEOUT_S = 5
LEASE_MS = 300
APPEND_SECONDS = 2  # after so long another key is appended to: reads of long ones cost too much

REGISTERS, COUNTERS, LOCKS, APPENDS = 16, 6, 6, 4
EXACT_COUNTERS = 4  # changed with ONCE only
LOADS = ("mix", "lists", "histories", "caches", "etcd")


def text(value) -> str:
    if value is None or value == b"":
        return "~"
    if isinstance(value, list):
        return show_elements(value)
    return value.decode() if isinstance(value, bytes) else str(value)


class Unexpected(Exception):
    pass


@dataclass
class Load:
    """What the clients of a round do."""

    kinds: list[str]  # of LOADS
    begins: dict[str, int]  # the first revision of each history
    etcd: Keyspace | None = None
    rots: bool = False  # blocks of stores go bad


class Duration:
    """How long the clients of a round ask: `seconds`; when fewer than `least` operations have succeeded
    by then, longer, but no longer than three times that. Shared by all processes."""

    def __init__(self, seconds: float, least: float, clients: int):
        began = time.monotonic()
        self.least = least
        self.soonest = began + seconds
        self.latest = began + 3 * seconds
        self.succeeded = multiprocessing.get_context("fork").RawArray("q", clients)  # each client writes its own

    def is_over(self) -> bool:
        now = time.monotonic()
        return now >= self.latest or (now >= self.soonest and sum(self.succeeded) >= self.least)


class Recorder:
    """The connection of one client, and its history."""

    def __init__(self, number: int, prefix: str, addresses: list[tuple[str, int]], duration: Duration, rots: bool = False):
        self.rots = rots
        self.number = number
        self.name = f"{prefix}{number}"
        self.addresses = addresses
        self.lines: list[str] = []
        self.lock_lines: list[str] = []  # as in lock_rules.py
        self.history_lines: list[str] = []  # as in history_rules.py
        self.cache_lines: list[str] = []  # as in cache_rules.py
        self.etcd_lines: list[str] = []  # as in etcd_rules.py
        self.duration = duration
        self.counts = {"ok": 0, "failed": 0, "doubt": 0}
        self.faults: list[str] = []  # after which the client goes on
        self._client: Client | None = None

    def connect(self) -> bool:
        """Any node will do."""
        while self._client is None:
            if self.duration.is_over():
                return False
            self._client = self.another_connection()
            if self._client is None:
                time.sleep(0.02)
        return True

    def another_connection(self) -> Client | None:
        """To one of the nodes, if that one answers."""
        host, port = random.choice(self.addresses)
        try:
            client = Client(port, host=host, timeout=REPLY_TIMEOUT_S)
            # Half of the clients read from the node that they are connected to. (Alone, it
            # answers that it is no cluster, and that is fine, too.)
            if random.random() < 0.5:
                client.ask("READONLY")
        except (Closed, OSError):
            return None
        return client

    def may_fail_with(self, error) -> bool:
        return str(error).startswith(NOT_APPLIED) or (self.rots and str(error).startswith(BAD_BLOCK))

    def disconnect(self) -> None:
        if self._client is not None:
            self._client.close()
            self._client = None

    def exchange(self, *requests):
        """Sends requests in one go. Returns the outcome, the reply to the last one, or the first error that is
        an answer, and the times. The outcome is None when there was no connection until the end."""
        return self.exchange_all([requests])[0]

    def exchange_all(self, operations):
        """The same for each of several operations, which are sent as one pipeline."""
        if not self.connect():
            return [(None, None, 0, 0)] * len(operations)
        started = time.monotonic_ns()
        try:
            replies = iter(self._client.pipeline([request for requests in operations for request in requests]))
        except (Closed, OSError):
            self.disconnect()
            for _ in operations:
                self.add("doubt")
            return [("doubt", None, started, "-")] * len(operations)
        ended = time.monotonic_ns()
        return [self.judge(requests, list(itertools.islice(replies, len(requests))), started, ended) for requests in operations]

    def judge(self, requests, replies, started: int, ended: int):
        outcome, reply = "ok", next((r for r in replies if isinstance(r, ReplyError)), replies[-1])
        if isinstance(reply, list) and (errors := [r for r in reply if isinstance(r, ReplyError)]):
            # A transaction is done or not as a whole, and clients look for INDOUBT at the beginning.
            self.faults.append(f"{self.name}: {requests} was answered {reply}, which is no error as a whole")
            reply = errors[0]
        if isinstance(reply, ReplyError) and not str(reply).startswith(ANSWERS):
            if self.may_fail_with(reply):
                outcome = "failed"
            elif str(reply).startswith("INDOUBT"):
                outcome = "doubt"
            else:
                raise Unexpected(f"{' '.join(map(str, requests[-1]))} was answered -{reply}")
            reply = None
        self.add(outcome)
        return outcome, reply, started, "-" if outcome == "doubt" else ended

    def add(self, outcome: str) -> None:
        self.counts[outcome] += 1
        self.duration.succeeded[self.number] = self.counts["ok"]

    def repeat(self, *requests):
        """Sends them again, by whatever node, until there is an answer or the time is over: they have ONCE and an
        id. Returns what exchange does, from the start of the first attempt to the end of the last one."""
        first, in_doubt = 0, False
        while True:
            outcome, reply, started, end = self.exchange(*requests)
            first = first or started
            if outcome is None:
                outcome = "doubt" if in_doubt else "failed"
                return (outcome if first else None), None, first, "-" if in_doubt else time.monotonic_ns()
            if outcome == "ok":
                return outcome, reply, first, end
            in_doubt |= outcome == "doubt"
            self.disconnect()
            time.sleep(0.01)

    def ask(self, model: str, key: str, operation: str, result, *request):
        """Sends one request. result(reply) is the text behind the `=` of the line, "" where the
        operation has none. Returns the reply; None also when there was none."""
        outcome, reply, started, end = self.exchange(request)
        if outcome is None:
            return None
        shown = ""
        if isinstance(reply, ReplyError):
            shown, reply = " = notowner", None
        elif outcome == "ok":
            shown = result(reply)
            shown = f" = {shown}" if shown else ""
        self.lines.append(f"{model} {key} {self.name} {started} {end} {outcome} {operation}{shown}")
        return reply

    def count(self, key: str, started: int, end, outcome: str | None, value) -> None:
        """One was added to a counter, by what repeat returned."""
        if outcome is not None:
            shown = f" = {value}" if outcome == "ok" else ""
            self.lines.append(f"counter {key} {self.name} {started} {end} {outcome} incr 1{shown}")

    def ask_lock(self, key: str, who: str, operation: str, result, *request):
        """The same for lock_rules.py. Returns the outcome and the result."""
        outcome, reply, started, end = self.exchange(request)
        if outcome is None:
            return None, None
        shown = result(reply) if outcome == "ok" else None
        self.lock_lines.append(
            f"{key} {who} {started} {end} {outcome} {operation}" + (f" = {shown}" if outcome == "ok" else "")
        )
        return outcome, shown


class Worker:
    """What one client does until the time is over."""

    def __init__(self, recorder: Recorder, prefix: str, seed: str, load: Load):
        self.ask = recorder.ask
        self.recorder = recorder
        self.name = recorder.name
        self.prefix = prefix
        self.random = random.Random(seed)
        self.number = 0
        self.read = {}  # register -> value and revision, as this client read it last
        self.began = time.monotonic()
        self.locks = LockUser(recorder, prefix, self.random)
        self.sessions = SessionUser(self.locks)
        self.lists = ListUser(recorder, prefix, self.random)
        self.histories = HistoryUser(recorder, prefix, self.random, load.begins) if "histories" in load.kinds else None
        self.caches = CacheUser(recorder, prefix, self.random)
        self.etcd = EtcdUser(recorder, self.random, load.etcd.addresses, load.etcd.begin) if load.etcd else None
        self.load = load

    def run(self) -> None:
        kinds = [self.lists.step] * 6 if {"mix", "lists"} & set(self.load.kinds) else []
        if "mix" in self.load.kinds:
            kinds += [self.register] * 10 + [self.counter] * 4 + [self.append] * 4
            kinds += [self.lock, self.exact_counter] + [self.locks.step, self.sessions.step] * 2
        if self.histories is not None:
            kinds += [self.histories.step] * max(1, len(kinds) // 2)
        if self.etcd is not None:
            kinds += [self.etcd.step] * max(1, len(kinds) // 2)
        if "caches" in self.load.kinds:
            kinds = [self.caches.step]
        while not self.recorder.duration.is_over():
            self.random.choice(kinds)()
        for user in (self.histories, self.etcd):
            if user is not None:
                user.close()
        self.recorder.disconnect()

    def key(self, kind: str, count: int) -> str:
        return f"{self.prefix}{kind}{self.random.randrange(count)}"

    def fresh(self) -> str:
        self.number += 1
        return f"{self.name}-{self.number};"

    def register(self) -> None:
        key = self.key("r", REGISTERS)
        value = self.fresh()
        expected, revision = self.read.get(key, ("none", 0))
        flag_and_revision = lambda reply: f"{reply[0]} {reply[1]}"  # noqa: E731
        choice = self.random.randrange(12)
        if choice < 2:
            self.ask("register", key, f"write {value}", lambda _: "", "SET", key, value)
        elif choice < 4:
            self.ask("register", key, "read", text, "GET", key)
        elif choice < 7:
            show = lambda r: "~" if r is None else f"{text(r[0])} {r[1]}"  # noqa: E731
            reply = self.ask("register", key, "readrev", show, "GETREV", key)
            if reply is not None:
                self.read[key] = (text(reply[0]), reply[1])
        elif choice < 9:
            self.ask("register", key, f"cas {expected} {value}", flag_and_revision, "CAS", key, expected, value)
        elif choice < 10:
            operation = f"casrev {revision} {value}"
            self.ask("register", key, operation, flag_and_revision, "CASREV", key, revision, value)
        elif choice < 11:
            show = lambda r: "0" if r is None else "1"  # noqa: E731
            if self.random.random() < 0.5:
                self.ask("register", key, f"setnx {value}", show, "SET", key, value, "NX")
            else:
                self.ask("register", key, f"cas {expected} {value}", show, "SET", key, value, "IFEQ", expected)
        elif self.random.random() < 0.4:
            self.ask("register", key, "delete", str, "DEL", key)

    def counter(self) -> None:
        key = self.key("c", COUNTERS)
        choice = self.random.randrange(10)
        if choice < 3:
            self.ask("counter", key, "read", lambda r: str(int(r or 0)), "GET", key)
        elif choice < 9:
            self.ask("counter", key, "incr 1", str, "INCR", key)
        else:
            self.ask("counter", key, "incr 7", str, "INCRBY", key, 7)

    def exact_counter(self) -> None:
        """Nothing is in doubt here before the time is over, so it is seen when an increment is lost or done twice."""
        key = self.key("o", EXACT_COUNTERS)
        if self.random.random() < 0.3:
            self.ask("counter", key, "read", lambda r: str(int(r or 0)), "GET", key)
            return
        request = ("ONCE", self.fresh(), "INCR", key)
        outcome, reply, started, end = self.recorder.repeat(request)
        if outcome == "ok" and self.random.random() < 0.2:  # as if the answer had been lost
            self.recorder.disconnect()
            again, other, _, _ = self.recorder.repeat(request)
            if again == "ok" and other != reply:
                raise Unexpected(f"{' '.join(request)} was answered {reply}, and then {other}")
        self.recorder.count(key, started, end, outcome, reply)

    def append(self) -> None:
        generation = int((time.monotonic() - self.began) / APPEND_SECONDS)
        key = f"{self.key('a', APPENDS)}-{generation}"
        if self.random.random() < 0.6:
            value = self.fresh()
            self.ask("append", key, f"append {value}", str, "APPEND", key, value)
        else:
            self.ask("append", key, "read", text, "GET", key)

    def lock(self) -> None:
        key = self.key("l", LOCKS)
        if self.random.random() < 0.2:
            self.ask("lock", key, "info", show_lock, "LOCKINFO", key)
            return
        wait = ("WAIT", 200) if self.random.random() < 0.3 else ()
        request = ("LOCK", key, self.name, LEASE_MS, *wait)
        token = self.ask("lock", key, f"lock {self.name} {LEASE_MS}", text, *request)
        if token is None:
            return
        time.sleep(self.random.random() * 0.02)
        if self.random.random() < 0.3:
            show = lambda r: f"1 {r[1]}" if r[0] else "0"  # noqa: E731
            request = ("EXTEND", key, LEASE_MS, "OWNER", self.name)
            self.ask("lock", key, f"extend {self.name} {LEASE_MS}", show, *request)
        # Some leases end by themselves.
        if self.random.random() < 0.85:
            self.ask("lock", key, f"unlock {self.name}", str, "UNLOCK", key, self.name)


def show_lock(reply) -> str:
    if reply is None:
        return "~"
    fields = dict(zip(reply[::2], reply[1::2]))
    return f"{text(fields[b'owner'])} {fields[b'token']}"


def run_threads(numbers, addresses, prefix, seed, load, duration, paths, results) -> None:
    """In a process of its own."""
    recorders = []
    faults = []

    def work(worker: Worker) -> None:
        try:
            worker.run()
        except Exception as error:  # reported by the parent
            faults.append(f"{worker.name}: {type(error).__name__}: {error}")

    threads = []
    for number in numbers:
        recorder = Recorder(number, prefix, addresses, duration, load.rots)
        recorders.append(recorder)
        worker = Worker(recorder, prefix, f"{seed} {recorder.name}", load)
        threads.append(threading.Thread(target=work, args=[worker]))
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    for path, lines in zip(paths, ("lines", "lock_lines", "history_lines", "cache_lines", "etcd_lines")):
        path.write_text("".join(line + "\n" for recorder in recorders for line in getattr(recorder, lines)))
    faults += [fault for recorder in recorders for fault in recorder.faults]
    results.put(({k: sum(r.counts[k] for r in recorders) for k in ("ok", "failed", "doubt")}, faults))


class Clients:
    """All clients of a round."""

    def __init__(
        self,
        addresses,
        prefix: str,
        seed: str,
        load: Load,
        seconds: float,
        least: float,
        directory: Path,
        processes=4,
        threads=5,
    ):
        context = multiprocessing.get_context("fork")
        self.results = context.Queue()
        self.duration = Duration(seconds, least, processes * threads)
        self.files = [directory / f"clients{i}" for i in range(processes)]
        self.lock_files = [directory / f"locks{i}" for i in range(processes)]
        self.history_files = [directory / f"histories{i}" for i in range(processes)]
        self.cache_files = [directory / f"caches{i}" for i in range(processes)]
        self.etcd_files = [directory / f"etcd{i}" for i in range(processes)]
        self.processes = []
        for i, paths in enumerate(zip(self.files, self.lock_files, self.history_files, self.cache_files, self.etcd_files)):
            numbers = range(i * threads, (i + 1) * threads)
            args = (numbers, addresses, prefix, seed, load, self.duration, paths, self.results)
            self.processes.append(context.Process(target=run_threads, args=args, daemon=True))
        for process in self.processes:
            process.start()

    def wait(self) -> tuple[dict[str, int], list[str]]:
        """Operations by outcome, and what was unexpected."""
        totals, faults = {"ok": 0, "failed": 0, "doubt": 0}, []
        deadline = self.duration.latest + 3 * REPLY_TIMEOUT_S + 10
        for _ in self.processes:
            counts, unexpected = self.results.get(timeout=max(1.0, deadline - time.monotonic()))
            faults += unexpected
            totals = {k: totals[k] + counts[k] for k in totals}
        for process in self.processes:
            process.join(10)
        return totals, faults
