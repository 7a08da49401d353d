"""Requests that get an answer, whichever node is there, and are done once."""

import os
import random
import re
import secrets
import socket
import threading
import time
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Optional, Union

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

Argument = Union[str, bytes, int, float]

# Nothing was done, and the same request may succeed in a moment.
NOT_DONE = ("TRYAGAIN", "CLUSTERDOWN", "MOVED", "BUSY", "UNBLOCKED", "LOADING")
# Of those, what a node answers that is cut off or removed. Another one may not be.
CUT_OFF = ("TRYAGAIN", "CLUSTERDOWN", "MOVED")
# Nothing was done now, which doesn't say what became of an earlier attempt.
REFUSED = ("OOM", "MISCONF", "ONCEFULL", "NOPERM", "NOAUTH", "WRONGPASS")
# What a database in memory answers to ONCE.
IN_MEMORY = re.compile(r"(Transaction discarded because of: ERR )?this database is in memory only, and has no log for ONCE")
# What the server, or redis-py for a queued command, puts before the cause of a refused transaction.
ABORTED = re.compile(r"^(Transaction discarded because of|Command # \d+ \(.*\) of pipeline caused error): ", re.S)
# redis-py has classes for these words, more with each version, and takes the word off the text.
WORD_OF_CLASS = {
    "ClusterDownError": "CLUSTERDOWN",
    "MovedError": "MOVED",
    "NoPermissionError": "NOPERM",
    "OutOfMemoryError": "OOM",
    "TryAgainError": "TRYAGAIN",
}
CONNECT_S = 1.0
# So that who waits for long notices that the node's machine is gone.
KEEP_ALIVE = {getattr(socket, name): s for name, s in (("TCP_KEEPIDLE", 10), ("TCP_KEEPINTVL", 5)) if hasattr(socket, name)}
FIRST_PAUSE_S = 0.01
LONGEST_PAUSE_S = 0.5


class HoldfastError(Exception):
    """A request that got no answer. Errors that the server answers are redis.ResponseError."""


class NotDone(HoldfastError):
    """No node could do it in time, and nothing was done."""


class Unknown(HoldfastError):
    """It was sent and may have been done. To settle it, call again with `once=error.once`.

    In a database in memory `once` is None: nothing can settle it there.
    """

    def __init__(self, message: str, once: Optional[str] = None) -> None:
        super().__init__(message)
        self.once = once


class Changed(HoldfastError):
    """A key hasn't the revision that a transaction has asked for, and nothing was written."""


def first_word(error: Exception) -> str:
    """Of a transaction that was refused as a whole, that of the cause."""
    is_aborted = any(isinstance(each, redis.exceptions.ExecAbortError) for each in (error, error.__context__))
    if not is_aborted and ABORTED.match(str(error)):
        return ""  # of one command in a transaction that has run
    return WORD_OF_CLASS.get(type(error).__name__) or ABORTED.sub("", str(error)).split(" ", 1)[0]


class Client:
    """Calls on any node, and on the next one when a node doesn't answer. Any thread may use it.

    nodes: "10.0.0.1:6379", or several, in one text with commas or as a list; $HOLDFAST_NODES, or
    localhost, without them. timeout_s: how long a call goes on trying. answer_s: how long one node
    may take to answer. Everything else goes to redis.Redis: password, ssl, decode_responses …
    """

    def __init__(
        self,
        nodes: Union[str, Iterable[str], None] = None,
        *,
        timeout_s: float = 20.0,
        answer_s: float = 5.0,
        **options: Any,
    ) -> None:
        if nodes is None:
            nodes = os.environ.get("HOLDFAST_NODES", "localhost:6379")
        if isinstance(nodes, str):
            nodes = nodes.replace(",", " ").split()
        self.timeout_s = timeout_s
        self.answer_s = answer_s
        self._options = options
        self._addresses = [self._address(node) for node in nodes]
        if not self._addresses:
            raise ValueError("no node is given")
        self._nodes = [self._connect(address, answer_s) for address in self._addresses]
        self._unrepeating = [self._connect(address, answer_s, repeats=False) for address in self._addresses]
        self._at = random.randrange(len(self._nodes))
        self._lock = threading.Lock()
        self._may_multi: set[int] = set()  # nodes that have taken a MULTI of this user

    @staticmethod
    def _address(node: str) -> tuple[str, int]:
        host, colon, port = node.rpartition(":")
        if not colon:
            return node, 6379
        if not port.isdigit():
            raise ValueError(f"{node!r} is no address; give host:port")
        return host.strip("[]"), int(port)

    def _connect(self, address: tuple[str, int], answer_s: float, repeats: bool = True) -> redis.Redis:
        host, port = address
        options: dict[str, Any] = {"socket_keepalive": True, "socket_keepalive_options": KEEP_ALIVE, **self._options}
        # From version 6 on redis-py repeats by default, which would hide that an attempt is in doubt.
        if not repeats or "retry" not in options:
            options["retry"] = Retry(NoBackoff(), 0)
        if redis.VERSION[0] >= 5:
            options.setdefault("protocol", 2)  # so that replies have the same form with every version
        connect_s = min(answer_s, CONNECT_S)
        return redis.Redis(host, port, socket_timeout=answer_s, socket_connect_timeout=connect_s, **options)

    def __call__(self, *command: Argument, once: Optional[str] = None, waits_s: float = 0.0) -> Any:
        """Does a command on keys once, and returns its reply.

        waits_s: for how long the command itself may wait, as BLPOP does. once: an id of your own, such
        as the number of an order; a call with the same one later gets the same reply.
        """

        def request(node: redis.Redis, once_id: Optional[str]) -> Any:
            if once_id is None:
                return node.execute_command(*command)
            reply = node.execute_command("ONCE", once_id, *command)
            # As redis-py shows the replies of this command.
            shape = node.response_callbacks.get(str(command[0]).upper())
            return reply if shape is None else shape(reply)

        return self._do_once(request, once, waits_s)

    def _do_once(
        self, request: Callable[[redis.Redis, Optional[str]], Any], once: Optional[str], waits_s: float = 0.0
    ) -> Any:
        """A database in memory has no ONCE. There a request is sent without it, and never again once it may be done."""
        once_id = once or secrets.token_hex(16)
        try:
            return self.attempt(lambda node: request(node, once_id), waits_s, once=once_id)
        except redis.ResponseError as error:
            # An id of the caller's asks for more than that.
            if once or not IN_MEMORY.match(str(error)):
                raise
        return self.attempt(lambda node: request(node, None), waits_s, repeats=False)

    def plain(self, *command: Argument, waits_s: float = 0.0) -> Any:
        """The same without ONCE: for what may be done twice, such as reads and LOCK."""
        return self.attempt(lambda node: node.execute_command(*command), waits_s)

    def transaction(
        self,
        *commands: Iterable[Argument],
        once: Optional[str] = None,
        if_revisions: Optional[Mapping[Any, int]] = None,
    ) -> list[Any]:
        """Does all commands in one step, once, or none of them. Returns their replies.

        if_revisions: raises Changed unless each of these keys has its revision; 0: it doesn't exist.
        """
        guards = [("IFREV", *(word for pair in if_revisions.items() for word in pair))] if if_revisions else []
        listed = [*guards, *(tuple(command) for command in commands)]

        def attempt(node: redis.Redis, once_id: Optional[str]) -> list[Any]:
            first = [] if once_id is None else [("ONCE", once_id)]
            self._check_multi(node)
            with node.pipeline(transaction=True) as pipe:
                for command in (*first, *listed):
                    pipe.execute_command(*command)
                return pipe.execute()[len(first) + len(guards) :]

        try:
            return self._do_once(attempt, once)
        except redis.ResponseError as error:
            if first_word(error) != "CHANGED":
                raise
            raise Changed(str(error)) from error

    def _check_multi(self, node: redis.Redis) -> None:
        """Raises if this user may not run MULTI: the node would do the commands one by one."""
        if id(node) in self._may_multi:
            return
        with node.client() as one:
            one.execute_command("MULTI")
            one.execute_command("EXEC")  # which ends the transaction even if it is refused
        self._may_multi.add(id(node))

    def attempt(
        self,
        request: Callable[[redis.Redis], Any],
        waits_s: float = 0.0,
        *,
        once: Optional[str] = None,
        timeout_s: Optional[float] = None,
        answer_s: Optional[float] = None,
        repeats: bool = True,
    ) -> Any:
        """Makes a request until there is an answer. Without `repeats`, only for as long as it is surely not done."""
        deadline = time.monotonic() + (self.timeout_s if timeout_s is None else timeout_s) + waits_s
        answer_s = self.answer_s if answer_s is None else answer_s
        pause_s = FIRST_PAUSE_S
        was_sent = False
        while True:
            at = self._at
            try:
                if waits_s == 0 and answer_s == self.answer_s:
                    return request((self._nodes if repeats else self._unrepeating)[at])
                with self._connect(self._addresses[at], answer_s + waits_s, repeats) as own:
                    return request(own)
            except (redis.ConnectionError, redis.TimeoutError, OSError) as error:
                if isinstance(error, redis.AuthenticationError) and not was_sent:
                    raise
                last: Exception = error
                was_sent = was_sent or "connecting to" not in str(error)
                self._leave(at)
            except redis.ResponseError as error:
                word = first_word(error)
                if word == "INDOUBT":
                    was_sent = True
                elif word not in NOT_DONE and not (was_sent and word in REFUSED):
                    raise
                elif word in CUT_OFF:
                    self._leave(at)
                last = error
            if was_sent and not repeats:
                raise Unknown(f"it may have been done, and isn't sent again without ONCE: {last}") from last
            if time.monotonic() + pause_s > deadline:
                if was_sent:
                    raise Unknown(f"no answer in time; it may have been done: {last}", once) from last
                raise NotDone(f"no node could do it in time: {last}") from last
            time.sleep(pause_s * random.uniform(0.5, 1))
            pause_s = min(2 * pause_s, LONGEST_PAUSE_S)

    def _leave(self, at: int) -> None:
        """Goes to the next node, unless another thread has done so."""
        with self._lock:
            if self._at == at:
                self._at = (at + 1) % len(self._nodes)

    def encoder(self) -> Any:
        """What redis-py turns texts into bytes with, and back if `decode_responses` is set."""
        return self._nodes[0].get_encoder()

    def sequence(self, name: str, count: int = 1) -> int:
        """The next number of a sequence, or the first of `count` that follow each other."""
        return int(self("SEQNEXT", name) if count == 1 else self("SEQNEXT", name, "COUNT", count)[0])

    def close(self) -> None:
        for node in (*self._nodes, *self._unrepeating):
            node.close()
