"""The connections to one node, for threads."""

import contextlib
import contextvars
import functools
import math
import threading
import time
from collections.abc import Callable, Mapping
from typing import Any

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from .attempts import CONNECT_S, NO_ANSWER, Address, Limits, connecting, redis_options

LOOK_S = 0.2  # how often a wait looks whether it has to end


def _close_idle(pool: redis.Redis) -> None:
    """redis-py can't close a connection that another thread is using."""
    pool.connection_pool.disconnect(inuse_connections=False)


class Watch:
    """A connection on which a node is asked whether it is still there, for the long waits that began after it."""

    def __init__(self, connection: redis.Redis, interval_s: float) -> None:
        self.failure: Exception | None = None
        self._connection = connection
        self._interval_s = interval_s
        self._answered_s = -math.inf
        self._lock = threading.Lock()

    def check(self) -> None:
        """Raises if the node has left a PING unanswered. Sends one if the last is too old."""
        with self._lock:
            if self.failure is None and time.monotonic() - self._answered_s >= self._interval_s:
                try:
                    with contextlib.suppress(redis.ResponseError):
                        self._connection.ping()
                    self._answered_s = time.monotonic()
                except NO_ANSWER as error:
                    self.failure = error
                    self.close()
        if self.failure is not None:
            raise self.failure

    def close(self) -> None:
        _close_idle(self._connection)


class Patience:
    """For how long one attempt waits for replies."""

    def __init__(self, limits: Limits, watch: Watch | None, is_closed: Callable[[], bool]) -> None:
        self.limits = limits
        self._watch = watch
        self._is_closed = is_closed
        self._until_s = time.monotonic() + limits.answer_s + limits.waits_s

    def await_reply(self, connection: Any) -> None:
        while not connection.can_read(timeout=max(min(LOOK_S, self._until_s - time.monotonic()), 0)):
            if self._is_closed():
                raise redis.ConnectionError("the client is closed")
            if time.monotonic() >= self._until_s:
                raise redis.TimeoutError("Timeout reading from the node")
            try:
                if self._watch is not None:
                    self._watch.check()
            except NO_ANSWER as error:
                if not connection.can_read():
                    raise redis.TimeoutError("the node has fallen silent during a wait") from error


PATIENCE: contextvars.ContextVar[Patience] = contextvars.ContextVar("patience")


@functools.cache
def _marking(base: Any) -> Any:
    """A class of redis-py's connections whose errors tell whether they came before the request."""

    def connect(self: Any) -> None:
        with connecting():
            base.connect(self)

    return type("Marking", (base,), {"connect": connect})


@functools.cache
def _patient(base: Any) -> Any:
    """A class of redis-py's connections whose time limits are those of the current attempt."""

    def connect(self: Any) -> None:
        answer_s = PATIENCE.get().limits.answer_s
        self.socket_timeout, self.socket_connect_timeout = answer_s, min(answer_s, CONNECT_S)
        base.connect(self)

    def read_response(self: Any, *arguments: Any, **options: Any) -> Any:
        try:
            PATIENCE.get().await_reply(self)
        except BaseException:
            self.disconnect()
            raise
        return base.read_response(self, *arguments, **options)

    return type("Patient", (base,), {"connect": connect, "read_response": read_response})


class Node:
    """Pools for ordinary requests, and one for those that wait or are urgent. Any thread may use it."""

    def __init__(self, address: Address, answer_s: float, options: Mapping[str, Any]) -> None:
        self._answer_s = answer_s
        self._options = redis_options(address, answer_s, options) | {"socket_timeout": answer_s}
        # From version 6 on redis-py repeats by default, which would hide that an attempt is in doubt.
        self._unrepeating = self._pool()
        self.usual = self._pool(retry=options["retry"]) if "retry" in options else self._unrepeating
        self._own = self._patient_pool()
        self._watch: Watch | None = None
        self._lock = threading.Lock()

    def _pool(self, **options: Any) -> redis.Redis:
        pool = redis.Redis(**self._options | {"retry": Retry(NoBackoff(), 0)} | options)
        pool.connection_pool.connection_class = _marking(pool.connection_pool.connection_class)
        return pool

    def _patient_pool(self) -> redis.Redis:
        own = self._pool(max_connections=2**31, single_connection_client=False)
        own.connection_pool.connection_class = _patient(own.connection_pool.connection_class)
        return own

    def ask(self, request: Callable[[redis.Redis], Any], limits: Limits, repeats: bool, is_closed: Callable[[], bool]) -> Any:
        """Makes one attempt."""
        try:
            if not limits.needs_own_connection:
                return request(self.usual if repeats else self._unrepeating)
            with contextlib.ExitStack() as stack:
                watch = self._checked_watch() if limits.needs_watch else None
                stack.callback(PATIENCE.reset, PATIENCE.set(Patience(limits, watch, is_closed)))
                if watch is None:
                    return request(self._own)
                # A connection that is older than the watch could be dead without it.
                new = self._patient_pool()
                stack.callback(_close_idle, new)
                return request(new)
        except NO_ANSWER:
            self._close_pools()  # the idle connections are most likely dead, too
            raise

    def _checked_watch(self) -> Watch:
        with self._lock:
            if self._watch is None or self._watch.failure is not None:
                self._watch = Watch(self._pool(), self._answer_s / 2)
            watch = self._watch
        with connecting():
            watch.check()
        return watch

    def _close_pools(self) -> None:
        for pool in (self.usual, self._unrepeating, self._own):
            _close_idle(pool)

    def close(self) -> None:
        self._close_pools()
        if self._watch is not None:
            self._watch.close()
