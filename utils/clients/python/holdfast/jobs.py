"""A queue of jobs that survive their workers (docs/jobs.md)."""

import contextlib
import threading
import time
from collections.abc import Callable, Iterable
from typing import Any

import redis

from .attempts import LONGEST_WAIT_S, PAUSE_S
from .client import Client
from .commands import Argument, Command, Name, Time, raising_changed
from .errors import HoldfastError, first_word
from .leases import LOG, Outdated, Ticket, due_ms, lease_request, renewal_limits


class Job:
    """A job that this worker has leased. The lease is renewed in the background until `done` or `retry`."""

    def __init__(self, client: Client, ticket: Ticket, lease_ms: int) -> None:
        self.name = ticket.name
        self._client = client
        self._ticket = ticket
        self._lease_ms = lease_ms
        self._is_closed = client._closed_from_now()
        self._over = threading.Event()
        self._mutex = threading.Lock()  # a renewal changes the ticket
        threading.Thread(target=self._renew, name="job", daemon=True).start()

    @property
    def lost(self) -> bool:
        """Whether a node has said that the job is no longer this worker's."""
        return self._ticket.is_lost

    def done(self, *results: Iterable[Argument]) -> list[Any]:
        """Removes the job and does these commands, in one step; or raises JobLost. Returns their replies."""
        return self._finish(self._ticket.removal(), results)

    def retry(self, delay_s: float = 0.0) -> None:
        """Gives the job back, to be due after this time; or raises JobLost."""
        self._finish(self._ticket.return_after(delay_s), ())

    def _finish(self, change: Command, results: Iterable[Iterable[Argument]]) -> list[Any]:
        self._over.set()
        commands = [tuple(command) for command in results]
        with self._mutex, raising_changed(), self._ticket.finishing():
            while True:
                try:
                    return self._client._guarded([self._ticket.guard(), change], commands)
                except redis.ResponseError as error:
                    if first_word(error) != "CHANGED" or self._has_ticket():
                        raise

    def _has_ticket(self) -> bool:
        """Tries the job's guard alone, since results may have their own. False: a renewal has changed it. Or raises JobLost."""
        with contextlib.suppress(Outdated), self._ticket.guarding() as guard:
            self._client._guarded([guard], [])
            return True
        return False

    def _renew(self) -> None:
        limits = renewal_limits(self._client._limits(), self._lease_ms)
        pause_s = self._lease_ms / 3000
        while not self.lost and not self._over.wait(pause_s) and not self._is_closed():
            with self._mutex:
                if self._over.is_set():
                    return
                try:
                    with self._ticket.renewing() as commands:
                        self._client._guarded([], commands, limits)
                    pause_s = self._lease_ms / 3000
                except (Outdated, HoldfastError, redis.RedisError):
                    pause_s = self._lease_ms / 10_000


class Queue:
    """Jobs in a sorted set, by when they are due. Any thread may use it.

    lease_ms: how soon another worker gets a job after this process has died.
    """

    def __init__(self, name: str, *, lease_ms: int = 30_000, client: Client | None = None) -> None:
        self.name = name
        self.client = client or Client()
        self._lease_ms = lease_ms

    def add(self, job: Name, *, delay_s: float = 0.0, at: Time | None = None) -> bool:
        """Adds a job, due now or later. False: the queue has a job of this name, which stays as it is."""
        return bool(self.client("ZADD", self.name, "NX", due_ms(delay_s, at), job))

    def take(self, wait_s: float = 0.0) -> Job | None:
        """Leases the job that is due first. None: none has become due within this time."""
        deadline = time.monotonic() + wait_s
        is_closed = self.client._closed_from_now()
        while True:
            left_s = max(min(deadline - time.monotonic(), LONGEST_WAIT_S), 0)
            # A job whose reply is lost is due again after its lease, so this needs no ONCE.
            reply = self.client.plain(*lease_request(self.name, self._lease_ms, left_s), waits_s=left_s)
            if reply is not None:
                return Job(self.client, Ticket(self.name, reply), self._lease_ms)
            if time.monotonic() >= deadline or is_closed():
                return None

    def work(self, handler: Callable[[Job], object], *, retry_s: float = 10.0, stop: threading.Event | None = None) -> None:
        """Calls `handler` for one job after the other, until `stop` is set or the client is closed.

        A job is done when the handler returns, unless that has called `done` or `retry` itself. If it raises, the error
        is logged, and the job is due again after `retry_s`. Once a node has answered, this goes on trying while none does.
        """
        is_closed = self.client._closed_from_now()
        wait_s = 0.0  # until a node has answered
        while not is_closed() and not (stop is not None and stop.is_set()):
            try:
                job = self.take(wait_s)
            except HoldfastError:
                if wait_s == 0 and not is_closed():
                    raise
                time.sleep(PAUSE_S)
                continue
            wait_s = LONGEST_WAIT_S
            if job is not None:
                self._handle(job, handler, retry_s)

    def _handle(self, job: Job, handler: Callable[[Job], object], retry_s: float) -> None:
        try:
            handler(job)
            if not job._over.is_set():
                job.done()
        except BaseException as error:
            is_failure = isinstance(error, Exception)
            if is_failure:
                LOG.warning("the job %r of %s has failed", job.name, self.name, exc_info=True)
            # If this fails, the job is due when its lease ends.
            with contextlib.suppress(HoldfastError, redis.RedisError):
                job.retry(retry_s if is_failure else 0)
            if not is_failure:
                raise
