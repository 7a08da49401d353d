"""What the locks and queues for threads and for asyncio have in common. Does no I/O."""

import asyncio
import contextlib
import logging
import math
import secrets
import sys
import threading
import time
import traceback
from collections.abc import Iterator
from types import FrameType
from typing import Any, Generic, NamedTuple, TypeVar

import redis

from .attempts import Limits
from .commands import Command, Name, Time, unix_ms
from .errors import Changed, JobLost, LockLost, NotDone, Unknown, first_word

HeldT = TypeVar("HeldT")

LOG = logging.getLogger("holdfast")
# For the UNLOCK after an acquisition that has ended in doubt.
GIVE_UP = Limits(timeout_s=1.0, answer_s=0.3, is_urgent=True)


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
        command: Command = ("UNLOCK", self.name, self.owner)
        if self.token:
            command += ("TOKEN", self.token)
        return command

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

    def grant(self, token: int | None) -> None:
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


class Block(NamedTuple):
    frame: FrameType | None  # of the function with the `with`
    runner: object  # its task or thread


class LockBase(Generic[HeldT]):
    """A lock's options, and what its `with` blocks hold."""

    def __init__(self, name: str, lease_ms: int, wait_s: float, shared: bool, limit: int, identity: str) -> None:
        self.name = name
        self._lease_ms = lease_ms
        self._wait_s = wait_s
        self._form: Command = ()
        if shared:
            self._form = ("SHARED",)
        elif limit != 1:
            self._form = ("LIMIT", limit)
        self._identity = identity
        self._entered: list[tuple[Block, HeldT]] = []  # the last one first
        self._mutex = threading.Lock()

    def _claim(self) -> Claim:
        return Claim(self.name, self._identity, self._lease_ms, self._form, self._wait_s)

    def _enter(self, held: HeldT) -> HeldT:
        with self._mutex:
            self._entered.insert(0, (_calling_block(), held))
        return held

    def _exit(self) -> HeldT | None:
        """What the block holds that is being left."""
        caller = _calling_block()
        with self._mutex:
            blocks = list(enumerate(block for block, _ in self._entered))
            # A generator may go on in another thread, and an ExitStack leaves in another function than it enters.
            places = [i for i, block in blocks if block.frame is caller.frame]
            running = [frame for frame, _ in traceback.walk_stack(caller.frame)]
            places += [i for i, block in blocks if block.runner == caller.runner and block.frame not in running]
            return self._entered.pop(places[0] if places else -1)[1] if self._entered else None


def _calling_block() -> Block:
    """For `_enter` and `_exit`, which the methods of `with` call."""
    try:
        task = asyncio.current_task()
    except RuntimeError:  # no loop runs
        task = None
    return Block(sys._getframe(2).f_back, task or threading.get_ident())


def identity_in(lock_info: Any) -> str | None:
    if lock_info is None:
        return None
    owner = lock_info[1]
    return (owner.decode() if isinstance(owner, bytes) else str(owner)).rpartition("/")[0]


def due_ms(delay_s: float, at: Time | None = None) -> int:
    if at is None:
        return math.floor(time.time() * 1000) if delay_s <= 0 else math.ceil((time.time() + delay_s) * 1000)
    if delay_s != 0:
        raise ValueError("give either delay_s or at")
    return math.ceil(unix_ms(at))


def lease_request(queue: str, lease_ms: int, wait_s: float) -> Command:
    words: Command = (1, queue, "MIN", "DUE", "LEASE", lease_ms)
    if wait_s > 0:
        return ("BZMPOP", max(wait_s, 0.001), *words)
    return ("ZMPOP", *words)


class Outdated(Exception):
    """The ticket was that before a renewal in doubt. The request is to be made again."""


class Ticket:
    """A worker's lease of a job, which lasts for as long as the job has this score."""

    def __init__(self, queue: Name, reply: Any) -> None:
        self.name, score = reply[1][0]
        self.is_lost = False
        self._queue = queue
        self._score = int(score)
        self._since_s = time.monotonic()  # the score is one lease after this
        self._pending_ms = 0  # what a renewal in doubt may have added to the score
        self._may_be_finished = False  # by a `done` or `retry` in doubt

    def removal(self) -> Command:
        return ("ZREM", self._queue, self.name)

    def return_after(self, delay_s: float) -> Command:
        return ("ZADD", self._queue, due_ms(delay_s), self.name)

    @contextlib.contextmanager
    def renewing(self) -> Iterator[list[Command]]:
        """Yields the transaction that extends the lease by the time that has passed."""
        passed_ms = self._pending_ms or max(round((time.monotonic() - self._since_s) * 1000), 1)
        try:
            with self.guarding() as guard:
                yield [guard, ("ZINCRBY", self._queue, passed_ms, self.name)]
        except Unknown:
            self._pending_ms = passed_ms
            raise
        self._advance(passed_ms)

    @contextlib.contextmanager
    def finishing(self) -> Iterator[None]:
        """Stands around `done` and `retry`."""
        try:
            yield
        except JobLost as error:
            if not self._may_be_finished:
                raise
            raise Unknown(f"the job {self.name!r} is gone, perhaps by an earlier call that got no answer") from error
        except BaseException as error:
            # A signal's handler may raise anything.
            self._may_be_finished |= not isinstance(error, (NotDone, Changed, redis.ResponseError, redis.DataError))
            raise

    def _advance(self, passed_ms: int) -> None:
        self._score += passed_ms
        self._since_s += passed_ms / 1000
        self._pending_ms = 0

    def guard(self) -> Command:
        return ("IFSCORE", self._queue, self.name, self._score)

    @contextlib.contextmanager
    def guarding(self) -> Iterator[Command]:
        """Yields the guard of a transaction that has no other one."""
        try:
            yield self.guard()
        except redis.ResponseError as error:
            if first_word(error) != "CHANGED":
                raise
            if self._pending_ms > 0:
                self._advance(self._pending_ms)
                raise Outdated from error
            self.is_lost = True
            raise JobLost(f"the job {self.name!r} is no longer this worker's") from error
