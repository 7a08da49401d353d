"""The connections to one node, for the tasks of one event loop."""

import asyncio
import contextlib
import functools
import math
import time
from collections.abc import Callable, Mapping
from typing import Any

import redis
from redis.asyncio import Redis
from redis.asyncio.retry import Retry
from redis.backoff import NoBackoff

from ..attempts import NO_ANSWER, Address, Limits, connecting, redis_options

Request = Callable[[Redis], Any]  # returns an awaitable

# For how long an attempt waits for the end of its connection. TLS would wait for a node that is silent.
CLOSE_S = 0.02


@functools.cache
def _marking(base: Any) -> Any:
    """A class of redis-py's connections whose errors tell whether they came before the request."""

    async def connect(self: Any) -> None:
        with connecting():
            await base.connect(self)

    return type("Marking", (base,), {"connect": connect})


async def _cancel(task: asyncio.Future[Any]) -> None:
    """Returns when it has ended. redis-py 4 may swallow a cancellation, and would then send its request."""
    while task.cancel():
        await asyncio.wait([task], timeout=0.001)
    if not task.cancelled():
        task.exception()  # else asyncio logs it


async def _disconnect(connection: Redis, user: asyncio.Future[Any] | None) -> None:
    if user is not None:
        await _cancel(user)
    with contextlib.suppress(*NO_ANSWER):
        await connection.connection_pool.disconnect()


class Watch:
    """A connection on which a node is asked whether it is still there, for the long waits that began after it."""

    def __init__(self, connection: Redis, answer_s: float) -> None:
        self.failure: Exception | None = None
        self.connection = connection
        self._answer_s = answer_s
        self._answered_s = -math.inf
        self._lock = asyncio.Lock()

    async def check(self) -> None:
        """Raises if the node has left a PING unanswered. Sends one if the last is too old."""
        async with self._lock:
            if self.failure is None and time.monotonic() - self._answered_s >= self._answer_s / 2:
                await self._ping()
        if self.failure is not None:
            raise self.failure

    async def _ping(self) -> None:
        # Not asyncio.wait_for, which may swallow the caller's cancellation before Python 3.12.
        ping = asyncio.ensure_future(self.connection.execute_command("PING"))
        try:
            await asyncio.wait([ping], timeout=self._answer_s)
        finally:
            await _cancel(ping)
        try:
            if ping.cancelled():
                raise redis.TimeoutError("no answer to PING")
            with contextlib.suppress(redis.ResponseError):
                ping.result()
            self._answered_s = time.monotonic()
        except NO_ANSWER as error:
            self.failure = error if isinstance(error, redis.RedisError) else redis.TimeoutError("no answer to PING")
            await _disconnect(self.connection, None)


class Node:
    """Each attempt has a connection to itself, which is closed unless its reply has come.

    So a cancelled call leaves no reply behind for the next one, as it may in the pools of redis-py 4.
    """

    def __init__(self, address: Address, answer_s: float, options: Mapping[str, Any], most_idle: int) -> None:
        self._answer_s = answer_s
        self._options = redis_options(address, answer_s, options)
        self._most_idle = most_idle
        self._idle = [self._connection()]
        self.shapes = self._idle[0].response_callbacks
        self._running: set[asyncio.Future[Any]] = set()
        self._closing: set[asyncio.Future[None]] = set()
        self._watch: Watch | None = None

    def _connection(self) -> Redis:
        """It connects at its first command."""
        connection = Redis(**self._options | {"socket_timeout": None, "retry": Retry(NoBackoff(), 0)})
        connection.connection_pool.connection_class = _marking(connection.connection_pool.connection_class)
        return connection

    async def ask(self, request: Request, limits: Limits) -> Any:
        """Makes one attempt."""
        try:
            watch = await self._checked_watch() if limits.needs_watch else None
            # A connection that is older than the watch could be dead without it.
            connection = self._idle.pop() if self._idle and watch is None else self._connection()
            return await self._run(request, connection, limits, watch)
        except NO_ANSWER:
            self._close_idle()  # they are most likely dead, too
            raise

    async def _run(self, request: Request, connection: Redis, limits: Limits, watch: Watch | None) -> Any:
        task = asyncio.ensure_future(request(connection))
        self._running.add(task)
        try:
            await self._await_reply(task, limits, watch)
            if task.cancelled():
                raise redis.ConnectionError("the client is closed")
            return task.result()
        finally:
            self._running.discard(task)
            has_reply = task.done() and not task.cancelled() and isinstance(task.exception(), (type(None), redis.ResponseError))
            if has_reply and len(self._idle) < self._most_idle:
                self._idle.append(connection)
            else:
                await asyncio.wait([self._close(connection, task)], timeout=CLOSE_S)

    async def _await_reply(self, task: asyncio.Future[Any], limits: Limits, watch: Watch | None) -> None:
        until_s = time.monotonic() + limits.answer_s + limits.waits_s
        while True:
            left_s = until_s - time.monotonic()
            await asyncio.wait([task], timeout=left_s if watch is None else min(left_s, self._answer_s / 2))
            if task.done():
                return
            if time.monotonic() >= until_s:
                raise redis.TimeoutError("Timeout reading from the node")
            try:
                if watch is not None:
                    await watch.check()
            except NO_ANSWER as error:
                if not task.done():
                    raise redis.TimeoutError("the node has fallen silent during a wait") from error

    async def _checked_watch(self) -> Watch:
        if self._watch is None or self._watch.failure is not None:
            self._watch = Watch(self._connection(), self._answer_s)
        watch = self._watch
        with connecting():
            await watch.check()
        return watch

    def _close(self, connection: Redis, user: asyncio.Future[Any] | None = None) -> asyncio.Future[None]:
        closing = asyncio.ensure_future(_disconnect(connection, user))
        self._closing.add(closing)
        closing.add_done_callback(self._closing.discard)
        return closing

    def _close_idle(self) -> None:
        while self._idle:
            self._close(self._idle.pop())

    async def close(self) -> None:
        self._most_idle = 0
        await asyncio.gather(*map(_cancel, self._running))
        self._close_idle()
        if self._watch is not None:
            self._close(self._watch.connection)
        while self._running or self._closing:
            await asyncio.wait([*self._running, *self._closing])
            await asyncio.sleep(0)  # the attempts close their connections
