"""Keys whose changes are read by others, each one and in order."""

from collections.abc import Iterator
from typing import Any, NamedTuple

from .client import Client
from .commands import Argument
from .errors import HoldfastError
from .locks import Held


START = "0-0"


class ChangesLost(HoldfastError):
    """The log doesn't go back that far any more. Read the keys anew, and then the changes since."""


class Change(NamedTuple):
    id: str  # where to go on from
    key: Any
    value: Any  # None: the key was deleted


def _text(value: str | bytes) -> str:
    return value.decode() if isinstance(value, bytes) else value


class ChangeLog:
    """A stream with every change that is made through it.

    A change and its entry are written in one step, so that a reader misses none. `name` and the keys
    have to be in one partition, which is so by default.
    """

    def __init__(self, name: str, *, keep: int = 100_000, client: Client | None = None) -> None:
        self.name = name
        self.client = client or Client()
        self._keep = keep

    def set(self, key: str, value: Argument, *, held: Held | None = None) -> str:
        """Sets a key, only while the lock is held if one is given. Returns the change's id."""
        return self._write(("SET", key, value), ("key", key, "value", value), held)

    def delete(self, key: str, *, held: Held | None = None) -> str:
        return self._write(("DEL", key), ("key", key), held)

    def _write(self, change: tuple[Argument, ...], entry: tuple[Argument, ...], held: Held | None) -> str:
        add = ("XADD", self.name, "MAXLEN", "~", self._keep, "*", *entry)
        return _text((held or self.client).transaction(change, add)[1])

    def last_id(self) -> str:
        """The last change so far. Read the keys after this, and then the changes since."""
        entries = self.client.plain("XREVRANGE", self.name, "+", "-", "COUNT", 1)
        return _text(entries[0][0]) if entries else START

    def _is_whole(self, since: str) -> bool:
        """Entries go from the oldest on, so all behind one that is there are there."""
        if since != START:
            return bool(self.client.plain("XRANGE", self.name, since, since))
        info = self.client.plain("XINFO STREAM", self.name)
        return info["entries-added"] == info["length"]

    def read(self, since: str = START, *, wait_s: float | None = None) -> Iterator[Change]:
        """The changes behind an id, then those that come; ends after `wait_s` without one."""
        slice_s = 60.0 if wait_s is None else wait_s
        while True:
            command = ("XREAD", "COUNT", 1000, "BLOCK", max(int(slice_s * 1000), 1), "STREAMS", self.name, since)
            found = self.client.plain(*command, waits_s=slice_s)
            if not found:
                if wait_s is None:
                    continue
                return
            # Asked afterwards: what is there now was there when these were read.
            if not self._is_whole(since):
                raise ChangesLost(f"{self.name} has no longer all changes since {since}")
            for entry_id, fields in found[0][1]:
                since = _text(entry_id)
                named = {_text(name): value for name, value in fields.items()}
                yield Change(since, named["key"], named.get("value"))
