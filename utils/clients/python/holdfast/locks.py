"""Locks that know when they are lost."""

import contextlib
import threading
import time
from collections.abc import Callable, Iterable
from typing import Any

import redis

from .attempts import Limits
from .client import Client
from .commands import Argument, Command, raising_changed
from .errors import HoldfastError, LockLost, NotDone, first_word
from .leases import GIVE_UP, Claim, LockBase, identity_in, renewal_limits

__all__ = ["Held", "Lock", "LockLost"]


def _ask(client: Client, command: Callable[[], Command], limits: Limits) -> Any:
    return client._attempt(lambda node: node.execute_command(*command()), limits)


class Held:
    """A lock that is held. It is renewed in the background until `release`."""

    def __init__(self, client: Client, claim: Claim) -> None:
        self.client = client
        self.name = claim.name
        self.owner = claim.owner
        self.token = claim.token
        self._claim = claim
        self._over = threading.Event()
        threading.Thread(target=self._renew, name=f"lock {self.name}", daemon=True).start()

    @property
    def lost(self) -> bool:
        """Whether somebody else may hold the lock by now. Asks no server."""
        return self._over.is_set() or self._claim.lost

    def __call__(self, *command: Argument) -> Any:
        """Does a command if the lock is still held, and raises LockLost otherwise."""
        return self.transaction(command)[0]

    def transaction(
        self, *commands: Iterable[Argument], once: str | None = None, keep_s: float | None = None
    ) -> list[Any]:
        """Does the commands in one step if the lock is still held."""
        try:
            with raising_changed(), self._claim.guarding() as guards:
                return self.client._guarded(guards, commands, once=once, keep_s=keep_s)
        except LockLost:
            self._over.set()
            raise

    def wait_lost(self, timeout_s: float | None = None) -> bool:
        """Waits until the lock is lost or given back; False when the time is up before."""
        deadline = None if timeout_s is None else time.monotonic() + timeout_s
        while not self.lost:
            left_s = self._claim.ends_s - time.monotonic()
            if deadline is not None:
                if time.monotonic() >= deadline:
                    return False
                left_s = min(left_s, deadline - time.monotonic())
            self._over.wait(max(left_s, 0.001))
        return True

    def release(self) -> None:
        """Gives the lock back. What was taken since by others stays theirs."""
        self._over.set()
        try:
            _ask(self.client, self._claim.release, self.client._limits())
        except HoldfastError:
            pass  # no node answers, and the lease ends by itself
        except redis.ResponseError as error:
            if first_word(error) != "WRONGTYPE":
                raise

    def _renew(self) -> None:
        claim = self._claim
        limits = renewal_limits(self.client._limits(), claim.lease_ms)
        pause_s = claim.lease_ms / 3000
        while not self.wait_lost(pause_s):
            try:
                claim.grant(_ask(self.client, claim.renewal, limits._replace(timeout_s=claim.ends_s - time.monotonic())))
                pause_s = claim.lease_ms / 3000
            except (HoldfastError, redis.RedisError) as error:
                pause_s = claim.pause_after(error)
        self._over.set()


class Lock(LockBase[Held]):
    """`with Lock("jobs", lease_ms=2000) as held:` holds a lock while the block runs. Threads may share the object.

    lease_ms: how soon others get the lock after this process has died. wait_s: how long to wait for
    it, in line; TimeoutError afterwards. shared: with all others who share it, as readers do. limit:
    with at most so many together. identity: what `Lock.holder` answers.
    """

    def __init__(
        self,
        name: str,
        *,
        lease_ms: int = 10_000,
        wait_s: float = 3600.0,
        shared: bool = False,
        limit: int = 1,
        identity: str = "",
        client: Client | None = None,
    ) -> None:
        super().__init__(name, lease_ms, wait_s, shared, limit, identity)
        self.client = client or Client()

    def acquire(self) -> Held:
        claim = self._claim()
        try:
            self._await_grant(claim)
        except BaseException as error:
            if claim.is_in_doubt(error):
                with contextlib.suppress(HoldfastError, redis.RedisError):
                    _ask(self.client, claim.release, GIVE_UP)
            raise
        return Held(self.client, claim)

    def _await_grant(self, claim: Claim) -> None:
        is_closed = self.client._closed_from_now()
        # The first request doesn't wait, so that it leaves a node that hangs.
        limits = self.client._limits()
        while not is_closed():
            token = _ask(self.client, lambda: claim.request(limits.waits_s), limits)
            if token is not None and claim.has_waited():
                token = _ask(self.client, claim.renewal, self.client._limits())
            if token is not None:
                return claim.grant(token)
            limits = self.client._limits(claim.next_wait_s())
        raise NotDone("the client is closed")

    def holder(self) -> str | None:
        """The identity of who holds the lock; None when nobody does."""
        return identity_in(self.client.plain("LOCKINFO", self.name))

    def __enter__(self) -> Held:
        return self._enter(self.acquire())

    def __exit__(self, *_: object) -> None:
        if (held := self._exit()) is not None:
            held.release()
