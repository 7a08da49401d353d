"""What the locks and queues for threads and for asyncio have in common. Does no I/O."""

import asyncio
import contextlib
import datetime
import logging
import math
import secrets
import threading
import time
from collections.abc import Iterator
from typing import Any, Generic, Optional, TypeVar, Union

import redis

from .attempts import Limits
from .commands import Command
from .errors import JobLost, LockLost, NotDone, first_word

Name = Union[str, bytes]
Time = Union[datetime.datetime, float]  # a number is a Unix time in seconds
HeldT = TypeVar("HeldT")

LOG = logging.getLogger("holdfast")
# A node that is cut off says so only when a wait is over, so each one is short.
LONGEST_WAIT_S = 1.0
PAUSE_S = 0.1  # after a call that no node has answered
# For the UNLOCK after an acquisition that has ended in doubt.
GIVE_UP = Limits(timeout_s=1.0, answer_s=0.3, is_urgent=True)


def unix_ms(moment: Time) -> float:
    return 1000 * (moment.timestamp() if isinstance(moment, datetime.datetime) else moment)


def renewal_limits(usual: Limits, lease_ms: int) -> Limits:
    """A node that hangs leaves time to ask the next one."""
    return usual._replace(answer_s=min(usual.answer_s, lease_ms / 3000), is_urgent=True)


class Claim:
    """One owner's claim to a lock, from its first LOCK to its UNLOCK."""

    def __init__(self, name: str, identity: str, lease_ms: int, form: Command, wait_s: float) -> None:
        self.name = name
        # A new one each time: an owner that holds the lock already would get it again.
        self.owner = f"{identity}/{secrets.token_hex(16)}"
        self.lease_ms = lease_ms
        self.token = 0
        self.is_lost = False
        self.ends_s = 0.0  # of the lease, at the earliest
        self._form = form
        self._deadline_s = time.monotonic() + wait_s
        self._sent_s = 0.0  # of the last attempt
        self._was_granted = False

    def request(self, most_wait_s: float) -> Command:
        """For an attempt that is sent now."""
        self._sent_s = time.monotonic()
        wait_s = min(most_wait_s, max(self._deadline_s - self._sent_s, 0))
        return ("LOCK", self.name, self.owner, self.lease_ms, *self._form, "WAIT", int(wait_s * 1000))

    def renewal(self) -> Command:
        """For an attempt that is sent now."""
        self._sent_s = time.monotonic()
        return ("LOCK", self.name, self.owner, self.lease_ms, "XX")

    def release(self) -> Command:
        return ("UNLOCK", self.name, self.owner, *(("TOKEN", self.token) if self.token else ()))

    def next_wait_s(self) -> float:
        """How long the next request may wait. Raises when the time is up."""
        left_s = self._deadline_s - time.monotonic()
        if left_s < 0.001:
            raise TimeoutError(f"somebody else holds the lock {self.name}")
        return left_s

    def is_in_doubt(self, error: BaseException) -> bool:
        """Whether the lock may have been granted, although its acquisition ends with this error."""
        return self._was_granted or not isinstance(error, (NotDone, TimeoutError, redis.RedisError))

    def has_waited(self) -> bool:
        """For a grant: whether the age of its lease is unknown, so that it has to begin anew."""
        self._was_granted = True
        return time.monotonic() - self._sent_s >= self.lease_ms / 3000

    def grant(self, token: Optional[int]) -> None:
        """Takes the reply to the last attempt. The lease lasts at least its full length from when that was sent."""
        if token is None or self.token not in (0, token):
            self.is_lost = True
        else:
            self.token, self.ends_s = token, self._sent_s + self.lease_ms / 1000

    def pause_after(self, error: Exception) -> float:
        """Takes the error of a renewal."""
        self.is_lost |= first_word(error) == "WRONGTYPE"
        return self.lease_ms / 10_000

    @property
    def lost(self) -> bool:
        self.is_lost |= time.monotonic() >= self.ends_s
        return self.is_lost

    @contextlib.contextmanager
    def guarding(self) -> Iterator[list[Command]]:
        try:
            yield [("HELD", self.name, self.token)]
        except redis.ResponseError as error:
            if first_word(error) != "LOCKLOST":
                raise
            self.is_lost = True
            raise LockLost(f"the lock {self.name} is lost") from error


class LockBase(Generic[HeldT]):
    """A lock's options, and what its `with` blocks hold."""

    def __init__(self, name: str, lease_ms: int, wait_s: float, shared: bool, limit: int, identity: str) -> None:
        self.name = name
        self._lease_ms = lease_ms
        self._wait_s = wait_s
        self._form: Command = ("SHARED",) if shared else ("LIMIT", limit) if limit != 1 else ()
        self._identity = identity
        self._entered: list[tuple[object, HeldT]] = []  # with the task or thread of each, the last one first
        self._mutex = threading.Lock()

    def _claim(self) -> Claim:
        return Claim(self.name, self._identity, self._lease_ms, self._form, self._wait_s)

    def _enter(self, held: HeldT) -> HeldT:
        with self._mutex:
            self._entered.insert(0, (_task_or_thread(), held))
        return held

    def _exit(self) -> Optional[HeldT]:
        """What the caller's innermost block holds. A block may also be left by another thread than has entered it."""
        caller = _task_or_thread()
        with self._mutex:
            own = next((i for i, (entrant, _) in enumerate(self._entered) if entrant == caller), -1)
            return self._entered.pop(own)[1] if self._entered else None


def _task_or_thread() -> object:
    try:
        return asyncio.current_task() or threading.get_ident()
    except RuntimeError:  # no loop runs
        return threading.get_ident()


def identity_in(lock_info: Any) -> Optional[str]:
    if lock_info is None:
        return None
    owner = lock_info[1]
    return (owner.decode() if isinstance(owner, bytes) else str(owner)).rpartition("/")[0]


def due_ms(delay_s: float, at: Optional[Time] = None) -> int:
    if at is None:
        return math.floor(time.time() * 1000) if delay_s <= 0 else math.ceil((time.time() + delay_s) * 1000)
    if delay_s != 0:
        raise ValueError("give either delay_s or at")
    return math.ceil(unix_ms(at))


def lease_request(queue: str, lease_ms: int, wait_s: float) -> Command:
    # A timeout of 0 would be for ever.
    start = ("BZMPOP", max(wait_s, 0.001)) if wait_s > 0 else ("ZMPOP",)
    return (*start, 1, queue, "MIN", "DUE", "LEASE", lease_ms)


class Ticket:
    """A worker's lease of a job, which lasts for as long as the job has this score."""

    def __init__(self, queue: str, reply: Any) -> None:
        self.job, self._score = reply[1][0]
        self.is_lost = False
        self._queue = queue
        self._since_s = time.monotonic()  # the score is one lease after this

    def extension(self) -> tuple[Command, float]:
        """The command that extends the lease by the time that has passed, and what `extended` needs."""
        now_s = time.monotonic()
        return ("ZINCRBY", self._queue, round((now_s - self._since_s) * 1000), self.job), now_s

    def extended(self, score: float, since_s: float) -> None:
        self._score, self._since_s = score, since_s

    def removal(self) -> Command:
        return ("ZREM", self._queue, self.job)

    def return_after(self, delay_s: float) -> Command:
        return ("ZADD", self._queue, due_ms(delay_s), self.job)

    @contextlib.contextmanager
    def guarding(self) -> Iterator[list[Command]]:
        try:
            yield [("IFSCORE", self._queue, self.job, self._score)]
        except redis.ResponseError as error:
            if first_word(error) not in ("CHANGED", "WRONGTYPE"):
                raise
            self.is_lost = True
            raise JobLost(f"the job {self.job!r} is no longer this worker's") from error
