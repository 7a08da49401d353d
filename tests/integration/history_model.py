"""What a client can know of a history: a copy that is made of one range and the changes behind it."""

import bisect

from harness import equal
from resp import Client
from slots import partition_of


def names_in_two_partitions(prefix: str) -> tuple[str, str]:
    """Of any number of partitions from 2 to 8."""
    names = [f"{prefix}{i}" for i in range(200)]
    return next(n for n in names if partition_of(n, 8) == 0), next(n for n in names if partition_of(n, 8) == 7)


def changes_after(c: Client, prefix: str, cursor: int, *options) -> list:
    """All that there are, page by page."""
    changes = []
    while True:
        cursor, page = c("CHANGES", prefix, "AFTER", cursor, *options)
        if not page:
            return changes
        changes += page


def keys_at(c: Client, prefix: str, revision: int, page: int = 1000) -> list:
    keys = []
    while True:
        start = keys[-1][0] + b"\0" if keys else ""
        _, left, some = c("RANGE", prefix, "FROM", start, "LIMIT", page, "REV", revision)
        keys += some
        if left == 0:
            return keys


class Past:
    """Checks that changes come once and in order, and that PREV is what the key was."""

    def __init__(self, first_range: list):
        self.revisions = [first_range[0]]
        self._states = [{key[0]: key for key in first_range[2]}]

    @property
    def cursor(self) -> int:
        return self.revisions[-1]

    def take(self, changes: list) -> None:
        """Whole transactions."""
        assert not changes or changes[0][3] > self.cursor, f"{changes[0]} again, behind {self.cursor}"
        for kind, name, value, revision, created, version, *previous in changes:
            assert revision >= self.cursor, f"{revision} behind {self.cursor}"
            if revision > self.cursor:
                self.revisions.append(revision)
                self._states.append(dict(self._states[-1]))
            before = self._states[-2].get(name)
            assert self._states[-1].get(name) is before, f"{name} twice in {revision}"
            if previous:
                equal(previous[0], before and before[1:], "PREV")
            self._states[-1].pop(name, None)
            if kind == b"set":
                self._states[-1][name] = [name, value, revision, created, version]

    def at(self, revision: int) -> list:
        """As RANGE lists them."""
        return sorted(self._states[bisect.bisect_right(self.revisions, revision) - 1].values())

    def trim(self, revision: int) -> int:
        at = self.revisions.index(revision)
        del self.revisions[:at], self._states[:at]
        return revision
