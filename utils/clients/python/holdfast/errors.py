"""What can go wrong. An error that the server answers is a redis.ResponseError."""

import functools
import re
from typing import Any

import redis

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


class HoldfastError(Exception):
    """The base of this library's errors, except for CommandFailed."""


class NotDone(HoldfastError):
    """No node could do it in time, and nothing was done."""


class Unknown(HoldfastError):
    """It was sent and may have been done. To settle it, call again with `once=error.once`.

    `once` is None if nothing can settle it: in a database in memory, or when its reply is no longer kept.
    """

    def __init__(self, message: str, once: str | None = None) -> None:
        super().__init__(message)
        self.once = once


class Changed(HoldfastError):
    """A key isn't as a transaction has asked for, and nothing was written."""


class LockLost(HoldfastError):
    """The lock is lost, and nothing was written."""


class JobLost(Changed):
    """Another worker has the job or has finished it, and nothing was written."""


class CommandFailed(redis.ResponseError):  # type: ignore[misc]  # redis-py may come without types
    """A transaction has run, and one of its commands has failed. As in Redis, the others were done.

    `replies` has the reply or the error of each command. This is also an instance of the first error's class.
    """

    replies: list[Any]

    @staticmethod
    def of(message: str, cause: Exception, replies: list[Any]) -> "CommandFailed":
        kind: Any = type(cause)
        error = Exception.__new__(_failure_class(kind))
        for name, value in vars(cause).items():
            setattr(error, name, value)
        error.args = (message,)
        error.replies = replies
        return error

    def __reduce__(self) -> tuple[Any, ...]:
        cause = next(reply for reply in self.replies if isinstance(reply, Exception))
        return CommandFailed.of, (str(self), cause, self.replies)


@functools.cache
def _failure_class(cause: Any) -> type[CommandFailed]:
    return CommandFailed if issubclass(CommandFailed, cause) else type("CommandFailed", (CommandFailed, cause), {})


def first_word(error: BaseException) -> str:
    """The code of a server's error; of a transaction that was refused as a whole, that of the cause."""
    is_aborted = any(isinstance(each, redis.exceptions.ExecAbortError) for each in (error, error.__context__))
    if not is_aborted and ABORTED.match(str(error)):
        return ""  # of one command in a transaction that has run
    return WORD_OF_CLASS.get(type(error).__name__) or ABORTED.sub("", str(error)).split(" ", 1)[0]
