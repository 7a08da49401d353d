"""A queue of jobs that survive their workers (docs/jobs.md)."""

import asyncio
import contextlib
import time
from collections.abc import Awaitable, Callable, Iterable
from typing import Any

import redis

from ..attempts import LONGEST_WAIT_S, PAUSE_S
from ..commands import Argument, Command, Name, Time, raising_changed
from ..errors import HoldfastError, first_word
from ..leases import LOG, Outdated, Ticket, due_ms, lease_request, renewal_limits
from .client import Client
from .locks import is_set_within


class Job:
    """A job that this worker has leased. A task renews the lease until `done` or `retry`."""

    def __init__(self, client: Client, ticket: Ticket, lease_ms: int) -> None:
        self.name = ticket.name
        self._client = client
        self._ticket = ticket
        self._lease_ms = lease_ms
        self._over = asyncio.Event()
        self._mutex = asyncio.Lock()  # a renewal changes the ticket
        self._renewals = asyncio.ensure_future(self._renew())

    @property
    def lost(self) -> bool:
        """Whether a node has said that the job is no longer this worker's."""
        return self._ticket.is_lost

    async def done(self, *results: Iterable[Argument]) -> list[Any]:
        """Removes the job and does these commands, in one step; or raises JobLost. Returns their replies."""
        return await self._finish(self._ticket.removal(), results)

    async def retry(self, delay_s: float = 0.0) -> None:
        """Gives the job back, to be due after this time; or raises JobLost."""
        await self._finish(self._ticket.return_after(delay_s), ())

    async def _finish(self, change: Command, results: Iterable[Iterable[Argument]]) -> list[Any]:
        self._over.set()
        commands = [tuple(command) for command in results]
        async with self._mutex:
            with raising_changed(), self._ticket.finishing():
                while True:
                    try:
                        return await self._client._guarded([self._ticket.guard(), change], commands)
                    except redis.ResponseError as error:
                        if first_word(error) != "CHANGED" or await self._has_ticket():
                            raise

    async def _has_ticket(self) -> bool:
        """Tries the job's guard alone, since results may have their own. False: a renewal has changed it. Or raises JobLost."""
        with contextlib.suppress(Outdated), self._ticket.guarding() as guard:
            await self._client._guarded([guard], [])
            return True
        return False

    async def _renew(self) -> None:
        limits = renewal_limits(self._client._limits(), self._lease_ms)
        pause_s = self._lease_ms / 3000
        while not self.lost and not self._client.is_closed and not await is_set_within(self._over, pause_s):
            async with self._mutex:
                try:
                    with self._ticket.renewing() as commands:
                        await self._client._guarded([], commands, limits)
                    pause_s = self._lease_ms / 3000
                except (Outdated, HoldfastError, redis.RedisError):
                    pause_s = self._lease_ms / 10_000


class Queue:
    """As holdfast.Queue."""

    def __init__(self, name: str, *, client: Client, lease_ms: int = 30_000) -> None:
        self.name = name
        self.client = client
        self._lease_ms = lease_ms

    async def add(self, job: Name, *, delay_s: float = 0.0, at: Time | None = None) -> bool:
        """Adds a job, due now or later. False: the queue has a job of this name, which stays as it is."""
        return bool(await self.client("ZADD", self.name, "NX", due_ms(delay_s, at), job))

    async def take(self, wait_s: float = 0.0) -> Job | None:
        """Leases the job that is due first. None: none has become due within this time."""
        deadline = time.monotonic() + wait_s
        while True:
            left_s = max(min(deadline - time.monotonic(), LONGEST_WAIT_S), 0)
            # A job whose reply is lost is due again after its lease, so this needs no ONCE.
            reply = await self.client.plain(*lease_request(self.name, self._lease_ms, left_s), waits_s=left_s)
            if reply is not None:
                return Job(self.client, Ticket(self.name, reply), self._lease_ms)
            if time.monotonic() >= deadline:
                return None

    async def work(self, handler: Callable[[Job], Awaitable[object]], *, retry_s: float = 10.0) -> None:
        """As holdfast.Queue.work, until the client is closed or the task is cancelled. That gives its job back."""
        wait_s = 0.0  # until a node has answered
        while not self.client.is_closed:
            try:
                job = await self.take(wait_s)
            except HoldfastError:
                if wait_s == 0 and not self.client.is_closed:
                    raise
                await asyncio.sleep(PAUSE_S)
                continue
            wait_s = LONGEST_WAIT_S
            if job is not None:
                await self._handle(job, handler, retry_s)

    async def _handle(self, job: Job, handler: Callable[[Job], Awaitable[object]], retry_s: float) -> None:
        try:
            await handler(job)
            if not job._over.is_set():
                await job.done()
        except BaseException as error:
            is_failure = isinstance(error, Exception)
            if is_failure:
                LOG.warning("the job %r of %s has failed", job.name, self.name, exc_info=True)
            # If this fails, the job is due when its lease ends.
            with contextlib.suppress(HoldfastError, redis.RedisError):
                await job.retry(retry_s if is_failure else 0)
            if not is_failure:
                raise
