"""Whether a request is sent again, and to which node. Does no I/O, so that threads and asyncio share it."""

import contextlib
import math
import os
import random
import re
import secrets
import socket
import threading
import time
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, NamedTuple
from urllib.parse import urlsplit

import redis

from .commands import Command
from .errors import HoldfastError, NotDone, Unknown, first_word

Address = tuple[str, int]

# Nothing was done, and the same request may succeed in a moment.
NOT_DONE = ("TRYAGAIN", "CLUSTERDOWN", "MOVED", "BUSY", "UNBLOCKED", "LOADING")
# Of those, what a node answers that is cut off or removed. Another one may not be.
CUT_OFF = ("TRYAGAIN", "CLUSTERDOWN", "MOVED")
# Nothing was done now, which doesn't say what became of an earlier attempt.
REFUSED = ("OOM", "MISCONF", "ONCEFULL", "NOPERM", "NOAUTH", "WRONGPASS")
# What a database in memory answers to ONCE.
IN_MEMORY = re.compile(r"(Transaction discarded because of: ERR )?this database is in memory only, and has no log for ONCE")
# What redis-py or `connecting` says when there is no connection for the request.
NOT_SENT = re.compile(r"connecting to|max number of clients reached|Too many connections|Connection not ready")
NO_ANSWER = (redis.ConnectionError, redis.TimeoutError, OSError)

CONNECT_S = 1.0
# So that a long wait notices when the node's machine is gone.
KEEP_ALIVE = {
    getattr(socket, name): value
    for name, value in (("TCP_KEEPIDLE", 5), ("TCP_KEEPINTVL", 2), ("TCP_KEEPCNT", 3))
    if hasattr(socket, name)
}
FIRST_PAUSE_S = 0.01
LONGEST_PAUSE_S = 0.5
# For loops that go on for ever. A node that is cut off says so only when a wait is over, so each one is short.
LONGEST_WAIT_S = 1.0
PAUSE_S = 0.1  # after a call that no node has answered
# How long the server keeps a reply without PX, and at most.
USUAL_KEEP_S = 600.0
LONGEST_KEEP_S = 366 * 24 * 3600.0
KEEP_MARGIN_S = 60.0


def addresses_of(nodes: str | Iterable[str] | None) -> list[Address]:
    if nodes is None:
        nodes = os.environ.get("HOLDFAST_NODES", "localhost:6379")
    addresses = [_address(node) for node in (nodes.replace(",", " ").split() if isinstance(nodes, str) else nodes)]
    if not addresses:
        raise ValueError("no node is given")
    return addresses


def _address(node: str) -> Address:
    with contextlib.suppress(ValueError):
        url = urlsplit("//" + node)
        is_only_address = url.netloc == node and url.username is None and not node.endswith(":")
        if url.hostname and is_only_address:
            return url.hostname, 6379 if url.port is None else url.port
    raise ValueError(f"{node!r} is no address; give host:port, or [::1]:port for IPv6")


def redis_options(address: Address, answer_s: float, given: Mapping[str, Any]) -> dict[str, Any]:
    for name in ("host", "port", "socket_timeout", "socket_connect_timeout"):
        if name in given:
            raise TypeError(f"{name} is set by Client: give nodes, and answer_s")
    options = {"socket_keepalive": True, "socket_keepalive_options": KEEP_ALIVE, **given}
    if redis.VERSION[0] >= 5:
        options.setdefault("protocol", 2)  # so that replies have the same form with every version
    return options | {"host": address[0], "port": address[1], "socket_connect_timeout": min(answer_s, CONNECT_S)}


@contextlib.contextmanager
def connecting() -> Iterator[None]:
    """Marks errors as those of a request that wasn't sent, also if they come during a login."""
    try:
        yield
    except redis.AuthenticationError:
        raise
    except NO_ANSWER as error:
        if NOT_SENT.search(str(error)):
            raise
        raise redis.ConnectionError(f"Error connecting to the node: {error}") from error


class Limits(NamedTuple):
    timeout_s: float  # how long a request is tried
    answer_s: float  # how long one node may take
    waits_s: float = 0.0  # how long the command itself may wait, which adds to both
    is_urgent: bool = False  # it must not wait behind other requests, as a renewal

    @property
    def needs_own_connection(self) -> bool:
        return self.is_urgent or self.waits_s > 0

    @property
    def needs_watch(self) -> bool:
        """Whether the wait is so long that its node has to be asked meanwhile if it is still there."""
        return self.waits_s > self.answer_s


class Once:
    """The id of a request, and for how long the server keeps its reply."""

    def __init__(self, given: str | None, keep_s: float | None, limits: Limits) -> None:
        self.id = given or secrets.token_hex(16)
        self._is_demanded = bool(given) or keep_s is not None
        if keep_s is None:
            # The last attempt may begin after a whole wait, and wait as long again.
            needed_s = limits.timeout_s + 2 * (limits.waits_s + limits.answer_s) + KEEP_MARGIN_S
            keep_s = min(max(needed_s, USUAL_KEEP_S), LONGEST_KEEP_S)
        self.keep_s = keep_s
        self.words: Command = ("ONCE", self.id)
        if keep_s != USUAL_KEEP_S:
            self.words += ("PX", math.ceil(keep_s * 1000))

    def may_be_left_out(self, error: redis.ResponseError) -> bool:
        """A database in memory has no ONCE. There a request is sent without it, unless the caller has asked for it."""
        return not self._is_demanded and IN_MEMORY.match(str(error)) is not None


class Rotation:
    """The node that gets the next request. Any thread may use it."""

    def __init__(self, count: int) -> None:
        self.at = random.randrange(count)
        self.unanswered_since_s: float | None = None  # of the attempts there that were cancelled in a row
        self._count = count
        self._lock = threading.Lock()

    def leave(self, at: int) -> None:
        """Goes to the next node, unless another request has done so."""
        with self._lock:
            if self.at == at:
                self.at = (at + 1) % self._count
                self.unanswered_since_s = None


class Attempts:
    """The attempts of one request. Without `repeats` they go on only while it is surely not done."""

    def __init__(self, rotation: Rotation, limits: Limits, once: Once | None, repeats: bool) -> None:
        self._rotation = rotation
        self._limits = limits
        self._once = once
        self._repeats = repeats
        self._deadline_s = time.monotonic() + limits.timeout_s + limits.waits_s
        self._pause_s = FIRST_PAUSE_S
        self._last: Exception | None = None
        self._at = 0
        # By both clocks, since the monotonic one stands still while the machine sleeps.
        self._began = (0.0, 0.0)
        self._in_doubt_since: tuple[float, float] | None = None

    @property
    def is_late(self) -> bool:
        return time.monotonic() > self._deadline_s

    def begin(self) -> int:
        """Returns the node for the next attempt, or raises if that could do the request twice."""
        if self._is_forgotten(in_s=self._limits.answer_s):
            raise Unknown(f"it may have been done, and its reply isn't kept for another attempt: {self._last}") from self._last
        self._began = (time.monotonic(), time.time())
        self._at = self._rotation.at
        return self._at

    def failed(self, error: Exception) -> float:
        """Returns the pause before the next attempt, or raises what the request ends with."""
        self._last = error
        is_in_doubt = self._in_doubt_since is not None
        if isinstance(error, redis.ResponseError):
            word = first_word(error)
            if word not in (*NOT_DONE, "INDOUBT") and not (is_in_doubt and word in REFUSED):
                raise error
            may_be_done, leaves = word == "INDOUBT", word in CUT_OFF
        elif isinstance(error, redis.AuthenticationError) and not is_in_doubt:
            raise error
        else:
            may_be_done, leaves = NOT_SENT.search(str(error)) is None, True
        if leaves:
            self._rotation.leave(self._at)
        if may_be_done and not is_in_doubt:
            self._in_doubt_since = self._began
        if self._in_doubt_since is not None and not self._repeats:
            raise Unknown(f"it may have been done, and isn't sent again without ONCE: {error}") from error
        if time.monotonic() + self._pause_s > self._deadline_s:
            raise self.end() from error
        pause_s = self._pause_s * random.uniform(0.5, 1)
        self._pause_s = min(2 * self._pause_s, LONGEST_PAUSE_S)
        return pause_s

    def answered(self) -> None:
        self._rotation.unanswered_since_s = None

    def cancelled(self) -> None:
        """A node that hangs is left, even if no caller waits for a whole `answer_s`."""
        if self._limits.waits_s > 0 or self._rotation.at != self._at:
            return
        since_s = self._rotation.unanswered_since_s = self._rotation.unanswered_since_s or self._began[0]
        if time.monotonic() - since_s >= self._limits.answer_s:
            self._rotation.leave(self._at)

    def end(self, why: str | None = None) -> HoldfastError:
        """What the request ends with if there is no further attempt."""
        if self._in_doubt_since is None:
            return NotDone(f"no node could do it in time: {why or self._last}")
        once = None if self._once is None or self._is_forgotten(in_s=0) else self._once.id
        return Unknown(f"no answer in time; it may have been done: {why or self._last}", once)

    def _is_forgotten(self, in_s: float) -> bool:
        if self._once is None or self._in_doubt_since is None:
            return False
        monotonic_s, wall_s = self._in_doubt_since
        return max(time.monotonic() - monotonic_s, time.time() - wall_s) + in_s >= self._once.keep_s
