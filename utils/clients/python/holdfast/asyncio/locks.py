"""Locks that know when they are lost."""

import asyncio
import contextlib
import time
from collections.abc import Callable, Iterable
from typing import Any

import redis

from ..attempts import Limits
from ..commands import Argument, Command, raising_changed
from ..errors import HoldfastError, LockLost, first_word
from ..leases import GIVE_UP, Claim, LockBase, identity_in, renewal_limits
from .client import Client


async def _ask(client: Client, command: Callable[[], Command], limits: Limits) -> Any:
    return await client._attempt(lambda node: node.execute_command(*command()), limits)


async def is_set_within(event: asyncio.Event, timeout_s: float) -> bool:
    with contextlib.suppress(TimeoutError):
        await asyncio.wait_for(event.wait(), timeout_s)
    return event.is_set()


class Held:
    """A lock that is held. A task renews it until `release`, so code that blocks the loop for a lease loses it."""

    def __init__(self, client: Client, claim: Claim) -> None:
        self.client = client
        self.name = claim.name
        self.owner = claim.owner
        self.token = claim.token
        self._claim = claim
        self._over = asyncio.Event()
        self._renewals = asyncio.ensure_future(self._renew())

    @property
    def lost(self) -> bool:
        """Whether somebody else may hold the lock by now. Asks no server."""
        return self._over.is_set() or self._claim.lost

    async def __call__(self, *command: Argument) -> Any:
        """Does a command if the lock is still held, and raises LockLost otherwise."""
        return (await self.transaction(command))[0]

    async def transaction(
        self, *commands: Iterable[Argument], once: str | None = None, keep_s: float | None = None
    ) -> list[Any]:
        """Does the commands in one step if the lock is still held."""
        try:
            with raising_changed(), self._claim.guarding() as guards:
                return await self.client._guarded(guards, commands, once=once, keep_s=keep_s)
        except LockLost:
            self._over.set()
            raise

    async def wait_lost(self) -> None:
        """Waits until the lock is lost or given back."""
        while not self.lost:
            await is_set_within(self._over, self._claim.ends_s - time.monotonic())

    async def release(self) -> None:
        """Gives the lock back. What was taken since by others stays theirs."""
        self._over.set()
        self._renewals.cancel()
        try:
            await _ask(self.client, self._claim.release, self.client._limits())
        except HoldfastError:
            pass  # no node answers, and the lease ends by itself
        except redis.ResponseError as error:
            if first_word(error) != "WRONGTYPE":
                raise

    async def _renew(self) -> None:
        claim = self._claim
        limits = renewal_limits(self.client._limits(), claim.lease_ms)
        pause_s = claim.lease_ms / 3000
        while not self.lost and not await is_set_within(self._over, pause_s) and not self.lost:
            try:
                claim.grant(await _ask(self.client, claim.renewal, limits._replace(timeout_s=claim.ends_s - time.monotonic())))
                pause_s = claim.lease_ms / 3000
            except (HoldfastError, redis.RedisError) as error:
                pause_s = claim.pause_after(error)
        self._over.set()


class Lock(LockBase[Held]):
    """As holdfast.Lock, for `async with`. Tasks may share the object."""

    def __init__(
        self,
        name: str,
        *,
        client: Client,
        lease_ms: int = 10_000,
        wait_s: float = 3600.0,
        shared: bool = False,
        limit: int = 1,
        identity: str = "",
    ) -> None:
        super().__init__(name, lease_ms, wait_s, shared, limit, identity)
        self.client = client

    async def acquire(self) -> Held:
        """A wait that is cancelled leaves the line. A grant at that moment is given back, or else ends with its lease."""
        claim = self._claim()
        try:
            await self._await_grant(claim)
        except BaseException as error:
            if claim.is_in_doubt(error):
                with contextlib.suppress(HoldfastError, redis.RedisError):
                    await _ask(self.client, claim.release, GIVE_UP)
            raise
        return Held(self.client, claim)

    async def _await_grant(self, claim: Claim) -> None:
        # The first request doesn't wait, so that it leaves a node that hangs.
        limits = self.client._limits()
        while True:
            token = await _ask(self.client, lambda: claim.request(limits.waits_s), limits)
            if token is not None and claim.has_waited():
                token = await _ask(self.client, claim.renewal, self.client._limits())
            if token is not None:
                return claim.grant(token)
            limits = self.client._limits(claim.next_wait_s())

    async def holder(self) -> str | None:
        """The identity of who holds the lock; None when nobody does."""
        return identity_in(await self.client.plain("LOCKINFO", self.name))

    async def __aenter__(self) -> Held:
        return self._enter(await self.acquire())

    async def __aexit__(self, *_: object) -> None:
        if (held := self._exit()) is not None:
            await held.release()
