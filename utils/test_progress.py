"""The steps of `make test-long` that have passed, so that a run that was stopped goes on from there."""

import hashlib
import json
import subprocess
import threading
from pathlib import Path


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


class Progress:
    """Kept in a file, which counts only for the sources that it was written for. Any thread."""

    def __init__(self, file: Path, sources: str | None) -> None:
        self.file = file
        self.sources = sources
        self.passed: dict[str, int] = {}  # the number of tests, by step
        self.lock = threading.Lock()
        try:
            record = json.loads(file.read_text())
        except (OSError, ValueError):
            return
        if sources is not None and record["sources"] == sources:
            self.passed = record["passed"]

    def note(self, step: str, tests: int) -> None:
        with self.lock:
            self.passed = {**self.passed, step: tests}
            draft = self.file.with_suffix(".new")
            draft.write_text(json.dumps({"sources": self.sources, "passed": self.passed}, indent=1))
            draft.replace(self.file)

    def forget(self) -> None:
        self.passed = {}
        self.file.unlink(missing_ok=True)
