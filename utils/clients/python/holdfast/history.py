"""Keys with a common prefix: their order, their past and their changes (docs/history.md)."""

import itertools
import threading
import time
from collections.abc import Iterable, Iterator, MutableMapping
from typing import Any, Literal, NamedTuple

import redis

from .attempts import LONGEST_WAIT_S, PAUSE_S
from .client import Client
from .commands import Argument, Name, Time, unix_ms
from .errors import HoldfastError, first_word

Start = int | tuple[str, Argument]  # a cursor, or the words of CHANGES for another place

NO_PAST = "this history keeps only the order of names"


class Gone(HoldfastError):
    """The history doesn't go back that far any more. It has everything from `begin` on."""

    def __init__(self, message: str) -> None:
        super().__init__(message)
        self.begin = int(message.rpartition(" ")[2])


class Entry(NamedTuple):
    """What a key is from one revision on."""

    key: Any
    value: Any  # None: it was deleted, or has expired
    revision: int
    created: int  # the revision of its creation
    version: int
    expired: bool = False
    previous: "Entry | None" = None  # if that was asked for, and there was such a key


class Page(NamedTuple):
    revision: int
    entries: list[Entry]
    next: Any  # the first name of the next page; None: this is the last one


class Update(NamedTuple):
    """The changes of one revision, so never a part of a transaction."""

    revision: int  # where to go on from
    entries: list[Entry]
    reset: bool = False  # these are all keys that there are: forget the others

    def apply(self, values: MutableMapping[Any, Any]) -> None:
        """Brings a copy of the keys up to this revision."""
        if self.reset:
            values.clear()
        for entry in self.entries:
            if entry.value is None:
                values.pop(entry.key, None)
            else:
                values[entry.key] = entry.value


def _changed(kind: Name, key: Name, value: Any, revision: int, created: int, version: int, was: Any = None) -> Entry:
    return Entry(key, value, revision, created, version, kind in ("expired", b"expired"), was and Entry(key, *was))


class History:
    """The keys with this prefix, which is that of a history or begins with it.

    page_size: how many keys or changes one request asks for.
    """

    def __init__(self, prefix: Name, *, page_size: int = 1000, client: Client | None = None) -> None:
        self.prefix = prefix
        self.client = client or Client()
        self._page_size = page_size

    def keep(self, ms: int, *, most_bytes: int | None = None) -> None:
        """Makes the history, or changes for how long it remembers. Needs the right to HISTORY KEEP."""
        self.client.plain("HISTORY", "KEEP", self.prefix, ms, *_options(BYTES=most_bytes))

    def revision(self) -> int:
        """The newest revision of the whole history."""
        return int(self.client.plain("REVISION", self.prefix))

    def page(
        self, limit: int, *, start: Name | None = None, end: Name | None = None, revision: int | None = None
    ) -> Page:
        """Keys from `start` on and before `end`. For the next page give `next` and `revision` of this one."""
        if limit < 1:
            raise ValueError("a page has at least one key")
        options = _options(FROM=start, TO=end, LIMIT=limit + 1, REV=revision)
        newest, _, keys = self._read("RANGE", self.prefix, *options)
        entries = [Entry(*key) for key in keys]
        following = entries.pop().key if len(entries) > limit else None
        return Page(newest if revision is None else revision, entries, following)

    def pages(
        self, *, start: Name | None = None, end: Name | None = None, revision: int | None = None
    ) -> Iterator[Page]:
        """All pages, as of one moment; at least one. Of a history without a past, each is as of its own moment."""
        return self._pages(start, end, revision, needs_past=revision is not None)

    def _pages(
        self, start: Name | None, end: Name | None, revision: int | None, *, needs_past: bool
    ) -> Iterator[Page]:
        has_past = True
        while True:
            try:
                page = self.page(self._page_size, start=start, end=end, revision=revision)
            except redis.ResponseError as error:
                if needs_past or revision is None or not str(error).startswith(NO_PAST):
                    raise
                has_past, revision = False, None
                continue
            yield page
            if page.next is None:
                return
            start, revision = page.next, page.revision if has_past else None

    def changes(self, after: int | None = None, *, previous: bool = False) -> Iterator[Update]:
        """What has changed behind a revision until now, or Gone. Without one: all that is kept."""
        cursor, newest = after or 0, self.revision()
        # Whether a cursor above the newest revision is of another history is for the server to say.
        is_over = cursor == newest
        while not is_over:
            try:
                cursor, updates = self._changes(cursor, previous)
            except Gone as gone:
                if after is not None:
                    raise
                cursor = gone.begin
                continue
            after = cursor  # from here on a gap is an error
            yield from updates
            # For a part of a history no cursor may come up to `newest`. A reply without changes lacks none.
            is_over = cursor >= newest or not updates

    def follow(
        self,
        after: int | Literal["now"] | None = None,
        *,
        since: Time | None = None,
        previous: bool = False,
        wait_s: float | None = None,
    ) -> Iterator[Update]:
        """All keys as a `reset`, then each change once and in order; ends after `wait_s` without one.

        With `after` it begins behind that revision, or with "now" behind all that was acknowledged before
        this call; with `since` at that time. Whenever the history has lost that place, another `reset`
        comes. Once a node has answered, it goes on trying for as long as none does.
        """
        if after is not None and since is not None:
            raise ValueError("give either after or since")
        if after == "now":
            return self._follow(self._changes(("AFTER", "NOW"), previous)[0], previous, wait_s)
        return self._follow(after if since is None else ("SINCE", int(unix_ms(since))), previous, wait_s)

    def _follow(self, cursor: Start | None, previous: bool, wait_s: float | None) -> Iterator[Update]:
        was_answered = False
        heard_s = time.monotonic()
        while True:
            left_s = LONGEST_WAIT_S if wait_s is None else heard_s + wait_s - time.monotonic()
            # So short that the client's usual connections and time limits will do.
            block_ms = max(int(1000 * min(left_s, LONGEST_WAIT_S, self.client.answer_s / 5)), 1)
            try:
                cursor, updates = self._all() if cursor is None else self._changes(cursor, previous, block_ms)
            except Gone:
                cursor, was_answered = None, True
                continue
            except HoldfastError:
                # That nothing has changed for `wait_s` is only true if a node says so.
                if not was_answered or wait_s is not None:
                    raise
                time.sleep(PAUSE_S)
                continue
            was_answered = True
            yield from updates
            if updates:
                heard_s = time.monotonic()
            elif wait_s is not None and time.monotonic() >= heard_s + wait_s:
                return

    def _all(self) -> tuple[int, list[Update]]:
        pages = list(self._pages(None, None, None, needs_past=True))
        revision = pages[0].revision
        return revision, [Update(revision, [entry for page in pages for entry in page.entries], reset=True)]

    def _changes(self, start: Start, previous: bool, block_ms: int | None = None) -> tuple[int, list[Update]]:
        options = [*(start if isinstance(start, tuple) else ("AFTER", start)), *_options(LIMIT=self._page_size, BLOCK=block_ms)]
        cursor, changes = self._read("CHANGES", self.prefix, *options, *(["PREV"] if previous else []))
        by_revision = itertools.groupby((_changed(*change) for change in changes), lambda entry: entry.revision)
        return cursor, [Update(revision, list(entries)) for revision, entries in by_revision]

    def _read(self, *command: Argument) -> Any:
        try:
            return self.client.plain(*command)
        except redis.ResponseError as error:
            if first_word(error) != "GONE":
                raise
            raise Gone(str(error)) from error


def _options(**options: Argument | None) -> list[Argument]:
    return [word for name, value in options.items() if value is not None for word in (name, value)]


class Cache:
    """A copy of all keys of a History that is brought up to date by each read. Any thread may use it.

    A read shows every write that was acknowledged more than `max_age_s` before it began. When no node
    can vouch for that, it raises.
    """

    def __init__(self, history: History) -> None:
        self._history = history
        self._values: dict[Any, Any] = {}
        self._cursor: int | None = None
        self._asked_s = float("-inf")  # the copy has all that was acknowledged before
        self._lock = threading.Lock()
        self._encoder = history.client.encoder()

    def get(self, key: Name, *, max_age_s: float = 0.0) -> Any:
        return self.get_many([key], max_age_s=max_age_s)[0]

    def get_many(self, keys: Iterable[Name], *, max_age_s: float = 0.0) -> list[Any]:
        """The values at one moment; None for a key that isn't there."""
        encode, decode = self._encoder.encode, self._encoder.decode
        names = [encode(key) for key in keys]
        if not all(name.startswith(encode(self._history.prefix)) for name in names):
            raise ValueError(f"this cache has only keys that begin with {self._history.prefix!r}")
        oldest_s = time.monotonic() - max_age_s
        with self._lock:
            # Threads that have waited here share the next one's question.
            if self._asked_s <= oldest_s:
                self._catch_up()
            return [self._values.get(decode(name)) for name in names]

    def _catch_up(self) -> None:
        asked_s = time.monotonic()
        history = self._history
        newest = history.revision()
        if self._cursor is not None and self._cursor > newest:
            self._cursor = None  # it is of an earlier history
        while self._cursor is None or self._cursor < newest:
            try:
                self._cursor, updates = history._all() if self._cursor is None else history._changes(self._cursor, False)
            except Gone:
                if self._cursor is None:
                    raise  # the past is too short to read all pages
                self._cursor = None
                continue
            for update in updates:
                update.apply(self._values)
            if not updates:
                break  # see History.changes
        self._asked_s = asked_s
