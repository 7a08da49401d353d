"""Commands on their way to redis-py, and their replies on the way back. Does no I/O."""

import contextlib
import datetime
import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any

import redis

from .errors import Changed, CommandFailed, first_word

Argument = str | bytes | int | float
Command = tuple[Argument, ...]
Name = str | bytes
Time = datetime.datetime | float  # a number is a Unix time in seconds
Shapes = Mapping[Any, Callable[..., Any]]  # redis-py's callbacks, by the names of commands

# These would change a connection that later calls use.
CHANGES_CONNECTION = re.compile(
    r"(AUTH|DISCARD|EXEC|FEED|MONITOR|MULTI|P?SYNC|[PS]?(UN)?SUBSCRIBE|QUIT|READ(ONLY|WRITE)|RESET|SELECT|(UN)?WATCH"
    r"|HELLO \S+|CLIENT (CACHING|NO-EVICT|NO-TOUCH|REPLY|SETINFO|SETNAME|TRACKING))( |$)"
)
# Words that give a command's reply another form than redis-py expects, and the first place where each can stand.
OTHER_FORMS = {"SET": ("GET", 3), "HSCAN": ("NOVALUES", 3), "XCLAIM": ("JUSTID", 6), "XAUTOCLAIM": ("JUSTID", 6)}
# What follows these words is a value.
TAKES_VALUE = ("IFEQ", "IFNE", "MATCH", "SESSION")


def unix_ms(moment: Time) -> float:
    return 1000 * (moment.timestamp() if isinstance(moment, datetime.datetime) else moment)


def _upper(word: Argument) -> str:
    """Enough of it to tell an option."""
    return (word[:32].decode("latin-1") if isinstance(word, bytes) else word[:32] if isinstance(word, str) else "?").upper()


def checked(words: Iterable[Argument]) -> Command:
    command = tuple(words)
    if not command:
        raise ValueError("a command needs a name")
    if found := CHANGES_CONNECTION.match(" ".join(map(_upper, command[:2]))):
        raise ValueError(f"{found[1]} would change a connection that other calls share; use one of your own, or an option of Client")
    return command


def unshaped(command: Command) -> Command:
    """The same command with a name for which redis-py has no callback."""
    name = command[0]
    return (name.encode() if isinstance(name, str) else name, *command[1:])


def _has_other_form(name: str, command: Command) -> bool:
    if name in ("PING", "XPENDING"):
        return len(command) > (1 if name == "PING" else 3)
    word, first = OTHER_FORMS.get(name, ("", len(command)))
    return any(
        _upper(command[i]) == word and (i == first or _upper(command[i - 1]) not in TAKES_VALUE) for i in range(first, len(command))
    )


def shaped(command: Command, reply: Any, shapes: Shapes) -> Any:
    """The reply as redis-py shows it; as the server sends it where redis-py would need to know the options."""
    name = command[0].upper() if isinstance(command[0], str) else ""
    if name not in shapes or _has_other_form(name, command):
        return reply
    if name == "ZADD" and isinstance(reply, (bytes, str)):
        return float(reply)  # with INCR
    try:
        return shapes[name](reply)
    except (AttributeError, LookupError, TypeError, ValueError):
        return reply


class Transaction:
    """The caller's commands behind those of the library, such as guards, whose replies the caller doesn't get."""

    def __init__(self, guards: Sequence[Command], commands: Iterable[Iterable[Argument]]) -> None:
        self._guards = guards
        self._commands = [checked(command) for command in commands]

    def queue(self, pipeline: Any, once: Command) -> None:
        for command in (*([once] if once else []), *self._guards, *self._commands):
            pipeline.execute_command(*unshaped(command))

    def replies(self, of_exec: list[Any], shapes: Shapes) -> list[Any]:
        first = len(of_exec) - len(self._commands)
        replies = [
            reply if isinstance(reply, Exception) else shaped(command, reply, shapes)
            for command, reply in zip(self._commands, of_exec[first:])
        ]
        for number, (command, reply) in enumerate(zip(self._commands, replies), first + 1):
            if isinstance(reply, Exception):
                words = " ".join(word.decode(errors="replace") if isinstance(word, bytes) else str(word) for word in command)
                text = f"Command # {number} ({words[:200]}) of pipeline caused error: {reply}; the other commands were done"
                raise CommandFailed.of(text, reply, replies)
        return replies


def revision_guards(if_revisions: Mapping[Any, int] | None) -> list[Command]:
    return [("IFREV", *(word for pair in if_revisions.items() for word in pair))] if if_revisions else []


@contextlib.contextmanager
def raising_changed() -> Iterator[None]:
    try:
        yield
    except redis.ResponseError as error:
        if first_word(error) != "CHANGED":
            raise
        raise Changed(str(error)) from error
