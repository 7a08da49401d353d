"""Requests that get an answer, whichever node is there, and are done once."""

import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

import redis

from .attempts import NO_ANSWER, Attempts, Limits, Once, Rotation, addresses_of
from .commands import Argument, Command, Transaction, checked, raising_changed, revision_guards, shaped, unshaped
from .errors import Changed, HoldfastError, NotDone, Unknown, first_word
from .node import Node

__all__ = ["Argument", "Changed", "Client", "HoldfastError", "NotDone", "Unknown", "first_word"]


class Client:
    """Calls on any node, and on the next one when a node doesn't answer. Any thread may use it.

    nodes: "10.0.0.1:6379", or several, in one text with commas or as a list; $HOLDFAST_NODES, or
    localhost, without them. timeout_s: how long a call goes on trying. answer_s: how long one node
    may take to answer. Everything else goes to redis.Redis: password, ssl, decode_responses …
    """

    def __init__(
        self,
        nodes: str | Iterable[str] | None = None,
        *,
        timeout_s: float = 20.0,
        answer_s: float = 5.0,
        **options: Any,
    ) -> None:
        self.timeout_s = timeout_s
        self.answer_s = answer_s
        self._nodes = [Node(address, answer_s, options) for address in addresses_of(nodes)]
        self._rotation = Rotation(len(self._nodes))
        self._shapes = self._nodes[0].usual.response_callbacks
        self._may_multi = False  # a node has taken a MULTI of this user
        self._closings = 0

    def __call__(
        self, *command: Argument, once: str | None = None, keep_s: float | None = None, waits_s: float = 0.0
    ) -> Any:
        """Does a command on keys once, and returns its reply.

        waits_s: for how long the command itself may wait, as BLPOP does. once: an id of your own, such
        as the number of an order; a call with the same one gets the same reply for `keep_s`, by default
        for ten minutes.
        """
        words = unshaped(checked(command))
        limits = self._limits(waits_s)
        reply = self._do_once(lambda node, prefix: node.execute_command(*prefix, *words), Once(once, keep_s, limits), limits)
        return shaped(command, reply, self._shapes)

    def plain(self, *command: Argument, waits_s: float = 0.0) -> Any:
        """The same without ONCE: for what may be done twice, such as reads and LOCK."""
        words = unshaped(checked(command))
        return shaped(command, self.attempt(lambda node: node.execute_command(*words), waits_s), self._shapes)

    def transaction(
        self,
        *commands: Iterable[Argument],
        once: str | None = None,
        keep_s: float | None = None,
        if_revisions: Mapping[Any, int] | None = None,
    ) -> list[Any]:
        """Does the commands in one step, once, and returns their replies.

        If one of them fails, the others are done all the same, and this raises CommandFailed.
        if_revisions: raises Changed unless each of these keys has its revision; 0: it doesn't exist.
        """
        with raising_changed():
            return self._guarded(revision_guards(if_revisions), commands, once=once, keep_s=keep_s)

    def _guarded(
        self,
        guards: Sequence[Command],
        commands: Iterable[Iterable[Argument]],
        limits: Limits | None = None,
        *,
        once: str | None = None,
        keep_s: float | None = None,
    ) -> list[Any]:
        transaction = Transaction(guards, commands)

        def request(node: redis.Redis, prefix: Command) -> Any:
            self._check_multi(node)
            with node.pipeline(transaction=True) as pipeline:
                transaction.queue(pipeline, prefix)
                return pipeline.execute(raise_on_error=False)

        limits = limits or self._limits()
        return transaction.replies(self._do_once(request, Once(once, keep_s, limits), limits), self._shapes)

    def _check_multi(self, node: redis.Redis) -> None:
        """Raises if this user may not run MULTI: the node would do the commands one by one."""
        if self._may_multi:
            return
        with node.client() as one:
            one.execute_command("MULTI")
            one.execute_command("EXEC")  # which ends the transaction even if it is refused
        self._may_multi = True

    def _do_once(self, request: Callable[[redis.Redis, Command], Any], once: Once, limits: Limits) -> Any:
        """Gives the request the words of ONCE; in a database in memory none."""
        try:
            return self._attempt(lambda node: request(node, once.words), limits, once)
        except redis.ResponseError as error:
            if not once.may_be_left_out(error):
                raise
        return self._attempt(lambda node: request(node, ()), limits, repeats=False)

    def attempt(
        self,
        request: Callable[[redis.Redis], Any],
        waits_s: float = 0.0,
        *,
        once: str | None = None,
        timeout_s: float | None = None,
        answer_s: float | None = None,
        repeats: bool = True,
    ) -> Any:
        """Makes a request until there is an answer. Without `repeats`, only for as long as it is surely not done."""
        limits = self._limits(waits_s)
        if timeout_s is not None:
            limits = limits._replace(timeout_s=timeout_s)
        if answer_s is not None:
            limits = limits._replace(answer_s=answer_s, is_urgent=True)
        return self._attempt(request, limits, Once(once, None, limits) if once else None, repeats)

    def _attempt(
        self, request: Callable[[redis.Redis], Any], limits: Limits, once: Once | None = None, repeats: bool = True
    ) -> Any:
        attempts = Attempts(self._rotation, limits, once, repeats)
        is_closed = self._closed_from_now()
        while not is_closed():
            node = self._nodes[attempts.begin()]
            try:
                return node.ask(request, limits, repeats, is_closed)
            except (redis.ResponseError, *NO_ANSWER) as error:
                time.sleep(attempts.failed(error))
        raise attempts.end("the client is closed")

    def _limits(self, waits_s: float = 0.0) -> Limits:
        return Limits(self.timeout_s, self.answer_s, waits_s)

    def _closed_from_now(self) -> Callable[[], bool]:
        closings = self._closings
        return lambda: self._closings != closings

    def encoder(self) -> Any:
        """What redis-py turns texts into bytes with, and back if `decode_responses` is set."""
        return self._nodes[0].usual.get_encoder()

    def sequence(self, name: str, count: int = 1) -> int:
        """The next number of a sequence, or the first of `count` that follow each other."""
        return int(self("SEQNEXT", name) if count == 1 else self("SEQNEXT", name, "COUNT", count)[0])

    def close(self) -> None:
        """Closes the idle connections, and ends waits with an error. Jobs end with their leases. A later call connects again."""
        self._closings += 1
        for node in self._nodes:
            node.close()
