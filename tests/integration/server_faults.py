"""What in a server's exit code or output is a fault, whatever a test was about.

A fault is a crash, a sanitizer's report or a failed CHECK. The exit code alone doesn't tell: ThreadSanitizer
changes it only at an orderly end, and a CHECK within a command's handler is only logged (src/base/check.h).
Every harness that starts servers asks here.
"""

import re
import signal
from pathlib import Path

SANITIZER_EXIT_CODE = 66  # SANITIZER_OPTIONS in utils/test_runner.py
SHELL_SIGNAL_OFFSET = 128  # a shell exits with this sum when a signal has ended its program
SENT_BY_TESTS = (signal.SIGKILL, signal.SIGTERM, signal.SIGINT)
REPORT_LINES = 60  # enough for both stacks of a data race

REPORT = re.compile(
    r"(ERROR|WARNING|FATAL|SUMMARY): \w+Sanitizer:"
    r"|:\d+: runtime error: "  # UndefinedBehaviorSanitizer
    r"|CHECK failed: "
    r"|has met a fault of this server"
)


def in_exit_code(code: int | None) -> list[str]:
    """The crash or report that a code of Popen stands for. None is a process that runs."""
    if code is None:
        return []
    if code == SANITIZER_EXIT_CODE:
        return [f"exit code {code}, that of a sanitizer's report"]
    number = -code if code < 0 else code - SHELL_SIGNAL_OFFSET
    if number in signal.valid_signals() and number not in SENT_BY_TESTS:
        return [f"a crash by signal {number} ({signal.strsignal(number)})"]
    return []


def in_output(text: str) -> list[str]:
    """The first report in the text, with the lines that follow it."""
    found = REPORT.search(text)
    if found is None:
        return []
    begin = text.rfind("\n", 0, found.start()) + 1
    lines = text[begin:].split("\n", REPORT_LINES)[:REPORT_LINES]
    return ["a report in its output:\n" + "\n".join(lines).rstrip()]


def check(code: int | None, output: str | bytes = "") -> None:
    """Raises AssertionError for a fault. For a process that may fail in an orderly way."""
    text = output.decode(errors="replace") if isinstance(output, bytes) else output
    faults = in_exit_code(code) + in_output(text)
    assert not faults, "\n".join(faults)


class Log:
    """A file that servers append to. Each line is searched once."""

    def __init__(self, path: Path):
        self.path = path
        self._searched_bytes = 0

    def skip_to_end(self) -> None:
        """Before a start, since the file may have been removed or replaced."""
        self._searched_bytes = self.path.stat().st_size if self.path.is_file() else 0

    def new_faults(self) -> list[str]:
        if not self.path.is_file():
            return []
        with self.path.open("rb") as file:
            if self.path.stat().st_size < self._searched_bytes:
                self._searched_bytes = 0
            file.seek(self._searched_bytes)
            data = file.read()
        # A line without its end is searched again when there is more of it.
        self._searched_bytes += data.rfind(b"\n") + 1
        return in_output(data.decode(errors="replace"))


class Watch:
    """The faults of nodes of utils/cluster, over all their starts."""

    def __init__(self, nodes: list):
        self._logs = {node: Log(node.log) for node in nodes}
        self._seen_ends = dict.fromkeys(nodes, 0)

    def new_faults(self) -> list[str]:
        """Those since the last call."""
        faults = []
        for node, log in self._logs.items():
            codes = node.exit_codes()[self._seen_ends[node] :]
            self._seen_ends[node] += len(codes)
            found = [fault for code in codes for fault in in_exit_code(code)] + log.new_faults()
            faults += [f"{node}: {fault}" for fault in found]
        return faults
