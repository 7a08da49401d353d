"""Requests that get an answer, whichever node is there, and are done once."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable, Iterable, Mapping, Sequence
from typing import Any

import redis
from redis.asyncio import Redis

from ..attempts import NO_ANSWER, Attempts, Limits, Once, Rotation, addresses_of
from ..commands import Argument, Command, Transaction, checked, raising_changed, revision_guards, shaped, unshaped
from .node import Node, Request


class Client:
    """As holdfast.Client, for the tasks of one event loop. A call that is cancelled may have been done.

    max_connections: how many calls are under way at once; the others wait. Waits and renewals don't count.
    Everything else goes to redis.asyncio.Redis.
    """

    def __init__(
        self,
        nodes: str | Iterable[str] | None = None,
        *,
        timeout_s: float = 20.0,
        answer_s: float = 5.0,
        max_connections: int = 64,
        **options: Any,
    ) -> None:
        if "retry" in options:
            raise TypeError("retry is set by Client, which has to know whether an attempt is in doubt: give timeout_s")
        self.timeout_s = timeout_s
        self.answer_s = answer_s
        self._nodes = [Node(address, answer_s, options, max_connections) for address in addresses_of(nodes)]
        self._rotation = Rotation(len(self._nodes))
        self._shapes = self._nodes[0].shapes
        self._places = asyncio.Semaphore(max_connections)
        self._may_multi = False  # a node has taken a MULTI of this user
        self.is_closed = False

    async def __call__(
        self, *command: Argument, once: str | None = None, keep_s: float | None = None, waits_s: float = 0.0
    ) -> Any:
        """Does a command on keys once, and returns its reply."""
        words = unshaped(checked(command))
        limits = self._limits(waits_s)
        reply = await self._do_once(lambda node, prefix: node.execute_command(*prefix, *words), Once(once, keep_s, limits), limits)
        return shaped(command, reply, self._shapes)

    async def plain(self, *command: Argument, waits_s: float = 0.0) -> Any:
        """The same without ONCE: for what may be done twice, such as reads."""
        words = unshaped(checked(command))
        return shaped(command, await self._attempt(lambda node: node.execute_command(*words), self._limits(waits_s)), self._shapes)

    async def transaction(
        self,
        *commands: Iterable[Argument],
        once: str | None = None,
        keep_s: float | None = None,
        if_revisions: Mapping[Any, int] | None = None,
    ) -> list[Any]:
        """Does the commands in one step, once, and returns their replies."""
        with raising_changed():
            return await self._guarded(revision_guards(if_revisions), commands, once=once, keep_s=keep_s)

    async def sequence(self, name: str, count: int = 1) -> int:
        """The next number of a sequence, or the first of `count` that follow each other."""
        return int((await self("SEQNEXT", name, "COUNT", count))[0])

    async def close(self) -> None:
        """Closes the connections for good. Calls that are under way end with an error."""
        self.is_closed = True
        await asyncio.gather(*(node.close() for node in self._nodes))

    async def __aenter__(self) -> "Client":
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def _guarded(
        self,
        guards: Sequence[Command],
        commands: Iterable[Iterable[Argument]],
        limits: Limits | None = None,
        *,
        once: str | None = None,
        keep_s: float | None = None,
    ) -> list[Any]:
        transaction = Transaction(guards, commands)

        async def request(node: Redis, prefix: Command) -> Any:
            # If MULTI were refused, the node would do the commands one by one.
            if not self._may_multi:
                await node.execute_command("MULTI")
                await node.execute_command("EXEC")  # which ends the transaction even if it is refused
                self._may_multi = True
            async with node.pipeline(transaction=True) as pipeline:
                transaction.queue(pipeline, prefix)
                return await pipeline.execute(raise_on_error=False)

        limits = limits or self._limits()
        return transaction.replies(await self._do_once(request, Once(once, keep_s, limits), limits), self._shapes)

    async def _do_once(self, request: Callable[[Redis, Command], Any], once: Once, limits: Limits) -> Any:
        """Gives the request the words of ONCE; in a database in memory none."""
        try:
            return await self._attempt(lambda node: request(node, once.words), limits, once)
        except redis.ResponseError as error:
            if not once.may_be_left_out(error):
                raise
        return await self._attempt(lambda node: request(node, ()), limits, repeats=False)

    async def _attempt(self, request: Request, limits: Limits, once: Once | None = None, repeats: bool = True) -> Any:
        attempts = Attempts(self._rotation, limits, once, repeats)
        while True:
            async with self._place(limits) as has_waited:
                if self.is_closed:
                    raise attempts.end("the client is closed")
                if has_waited and attempts.is_late:
                    raise attempts.end("all connections are in use")
                node = self._nodes[attempts.begin()]
                try:
                    reply = await node.ask(request, limits)
                    attempts.answered()
                    return reply
                except asyncio.CancelledError:
                    attempts.cancelled()
                    raise
                except (redis.ResponseError, *NO_ANSWER) as error:
                    pause_s = attempts.failed(error)
            await asyncio.sleep(pause_s)

    @contextlib.asynccontextmanager
    async def _place(self, limits: Limits) -> AsyncIterator[bool]:
        """Yields whether it had to wait."""
        if limits.needs_own_connection:
            yield False
            return
        has_to_wait = self._places.locked()
        async with self._places:
            yield has_to_wait

    def _limits(self, waits_s: float = 0.0) -> Limits:
        return Limits(self.timeout_s, self.answer_s, waits_s)
