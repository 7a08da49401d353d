"""The results of the steps of `make test-long`, so that a run that was stopped goes on from there."""

import hashlib
import json
import subprocess
import threading
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import NamedTuple


def sources_of(root: Path) -> str | None:
    """A name for the commit with all changes that aren't committed; None outside of git."""

    def git(*words: str) -> bytes:
        return subprocess.run(["git", *words], cwd=root, capture_output=True, check=True).stdout

    try:
        digest = hashlib.sha256(git("rev-parse", "HEAD") + git("diff", "--binary", "HEAD"))
        for name in git("ls-files", "-z", "--others", "--exclude-standard").decode().split("\0")[:-1]:
            digest.update(name.encode() + (root / name).read_bytes())
    except (OSError, subprocess.CalledProcessError):
        return None
    return digest.hexdigest()


class Result(NamedTuple):
    passed: int
    failed: int
    skipped: int = 0
    reasons: Sequence[str] = ()  # "NAME: REASON"; one may stand for several skipped tests


class Progress:
    """Kept in a file, which counts only for the sources that it was written for. Any thread."""

    def __init__(self, file: Path, sources: str | None) -> None:
        self.file = file
        self.sources = sources
        self.steps: dict[str, Result] = {}
        self.lock = threading.Lock()
        try:
            record = json.loads(file.read_text())
        except (OSError, ValueError):
            return
        if sources is not None and record["sources"] == sources:
            self.steps = {name: Result(*fields) for name, fields in record["steps"].items()}

    def note(self, step: str, result: Result) -> None:
        with self.lock:
            self.steps[step] = result
            self.save()

    def forget(self, steps: Iterable[str]) -> None:
        with self.lock:
            for step in steps:
                self.steps.pop(step, None)
            self.save()

    def save(self) -> None:
        draft = self.file.with_suffix(".new")
        draft.write_text(json.dumps({"sources": self.sources, "steps": self.steps}))
        draft.replace(self.file)
