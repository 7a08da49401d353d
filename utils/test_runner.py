"""Runs groups of steps, counts their tests and says what failed. What the steps are: utils/test-all.

Every step's output goes to build/test-logs; that of a failing step is also printed. A step that may be
disturbed by what else the machine does is run once more, without the rest of its group, when it fails:
if it passes then, it counts as passed, and the sum calls it UNSTEADY. Groups run one after the other,
except those that only compute: they get the processor time that the others leave while they wait.
"""

import concurrent.futures
import contextlib
import functools
import os
import re
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
LOGS = ROOT / "build/test-logs"
JOBS = os.cpu_count() or 1
PRINTED_LINES = 400  # of a failing step; the log has everything
PRINTED_FAILURES = 5
LONGEST_STEPS = 8  # that the end names with their seconds
LOWEST_PRIORITY = 19

# What the step's last matching line says.
COUNTS = [
    re.compile(r"test cases:\s*\d+ \|\s*(?P<passed>\d+) passed \|\s*(?P<failed>\d+) failed"),
    re.compile(r"^total: .*?(?P<passed>\d+) tests passed, (?P<failed>\d+) failed"),
    re.compile(r"^(?P<passed>\d+) passed, (?P<failed>\d+) failed"),
]

# What doctest, the scripts, Redis's suite and the sanitizers say of a failure.
FAILURE = re.compile(r"ERROR: |FAILED|^Traceback|^\w*Error: |^    - |WARNING: ThreadSanitizer|runtime error:")

SANITIZER_OPTIONS = {
    "ASAN_OPTIONS": "detect_stack_use_after_return=1:strict_string_checks=1:check_initialization_order=1",
    "UBSAN_OPTIONS": "print_stacktrace=1:halt_on_error=1",
    "TSAN_OPTIONS": "halt_on_error=0:exitcode=66:second_deadlock_stack=1",
}


@dataclass
class Step:
    name: str
    command: list[str]
    timeout_s: int = 600
    environment: dict[str, str] = field(default_factory=dict)
    # Real processes that share the machine: a failure may come from what runs beside it.
    once_more: bool = False


@dataclass
class Group:
    name: str
    steps: list[Step]
    jobs: int = 1  # steps at a time
    # Without it the steps of the group have nothing to run.
    prerequisite: Step | None = None
    # Nothing in it depends on time: it runs beside the later groups, at the lowest priority.
    background: bool = False


@dataclass
class Outcome:
    passed: int
    failed: int
    seconds: float


class Runner:
    def __init__(self, jobs: int = JOBS) -> None:
        self.jobs = jobs
        self.outcomes: dict[str, Outcome] = {}
        self.unsteady: list[str] = []
        self.digest: list[str] = []  # what failed, in few lines
        self.lock = threading.Lock()
        self.builds: dict[str, threading.Lock] = {}  # held while the prerequisite of this name runs
        self.stopped = False
        self.processes: set[subprocess.Popen] = set()
        self.began = time.monotonic()

    @property
    def passed(self) -> int:
        return sum(outcome.passed for outcome in self.outcomes.values())

    @property
    def failed(self) -> int:
        return sum(outcome.failed for outcome in self.outcomes.values())

    def run_groups(self, groups: list[Group]) -> None:
        with self.pool(1) as background:
            begun = []
            for at, group in enumerate(groups):
                if group.background:
                    # Two makes must not work on the same files.
                    for later in groups[at + 1 :]:
                        if later.prerequisite not in (None, group.prerequisite):
                            self.run_once(later.prerequisite)
                    begun.append(background.submit(self.run_group, group))
                else:
                    self.run_group(group)
            for each in begun:
                each.result()

    @contextlib.contextmanager
    def pool(self, jobs: int) -> Iterator[concurrent.futures.Executor]:
        """Its end waits for the threads, so an interrupt ends their steps first."""
        with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
            try:
                yield pool
            except BaseException:
                self.stop()
                raise

    def run_group(self, group: Group) -> None:
        if not group.steps:
            # Tests that were lost must not look like tests that passed.
            self.outcomes[group.name] = Outcome(0, 1, 0)
            self.say(f"FAILED   {group.name}: there is nothing to run")
            return
        if group.prerequisite and not self.run_once(group.prerequisite, group.background):
            self.outcomes[group.name] = Outcome(0, len(group.steps), 0)
            self.say(f"FAILED   {group.name}: not built, so {len(group.steps)} steps can't run")
            return
        with self.pool(min(group.jobs, self.jobs)) as pool:
            results = list(pool.map(functools.partial(self.run, background=group.background), group.steps))
        again = [step for step, ok in zip(group.steps, results) if not ok and step.once_more]
        for step in again:
            self.run_again(step)

    def run_once(self, step: Step, background: bool = False) -> bool:
        """Several groups may share a build."""
        with self.builds.setdefault(step.name, threading.Lock()):
            return self.outcomes[step.name].failed == 0 if step.name in self.outcomes else self.run(step, background)

    def run_again(self, step: Step) -> None:
        first = LOGS / f"{step.name}.log"
        first.replace(first.with_suffix(".first.log"))
        if self.run(step):
            self.unsteady.append(step.name)

    def say(self, text: str) -> None:
        minutes, seconds = divmod(int(time.monotonic() - self.began), 60)
        print(f"{minutes:3}:{seconds:02}  {text}", flush=True)

    def run(self, step: Step, background: bool = False) -> bool:
        if self.stopped:
            return False
        log = LOGS / f"{step.name}.log"
        started = time.monotonic()
        self.say(f"run      {step.name}")
        code = self.execute(step, log, background)
        seconds = time.monotonic() - started
        lines = log.read_text(errors="replace").splitlines()
        passed, failed = count(lines, code)
        with self.lock:
            self.outcomes[step.name] = Outcome(passed, failed, seconds)
            self.digest = [line for line in self.digest if not line.startswith(f"{step.name}: ")]
            if failed == 0:
                self.say(f"ok       {step.name}: {passed} passed, {seconds:.0f} s")
                return True
            self.say(f"FAILED   {step.name}: {passed} passed, {failed} failed, {seconds:.0f} s")
            self.print_failure(step, code, lines)
            return False

    def print_failure(self, step: Step, code: int, lines: list[str]) -> None:
        print(f"        $ {' '.join(step.command)}   (exit code {code})")
        # First what failed, should somebody cut the rest.
        failures = [i for i, line in enumerate(lines) if FAILURE.search(line)][:PRINTED_FAILURES]
        self.digest.append(f"{step.name}: exit code {code}")
        for at in failures:
            # The next lines often name the cause.
            self.digest += [f"{step.name}:     {line[:200]}" for line in lines[at : at + 3]]
        for at in failures:
            for line in lines[max(0, at - 6) : at + 8]:
                print(f"        > {line}")
        if len(lines) > PRINTED_LINES:
            print(f"        … {len(lines) - PRINTED_LINES} lines more in build/test-logs/{step.name}.log")
        for line in lines[-PRINTED_LINES:]:
            # So that no line of a step can be taken for the sum at the end.
            print(f"        | {line}")
        sys.stdout.flush()

    def execute(self, step: Step, log: Path, background: bool) -> int:
        """Runs the step in a process group of its own, which ends with it."""
        environment = {**os.environ, **SANITIZER_OPTIONS, **step.environment}
        # What this make was called with must not reach the builds.
        for name in ("MAKEFLAGS", "MAKELEVEL", "MFLAGS", "MODE", "ARGS"):
            environment.pop(name, None)
        with log.open("w") as out:
            try:
                process = subprocess.Popen(
                    ["nice", "-n", str(LOWEST_PRIORITY), *step.command] if background else step.command,
                    cwd=ROOT,
                    env=environment,
                    stdin=subprocess.DEVNULL,
                    stdout=out,
                    stderr=subprocess.STDOUT,
                    start_new_session=True,
                )
            except OSError as error:
                print(f"can't be run: {error}", file=out)
                return 127
            self.processes.add(process)
            if self.stopped:
                end_group(process)
            if background:
                # Where Linux divides time among sessions first, `nice` counts only within one: see sched(7).
                with contextlib.suppress(OSError):
                    Path(f"/proc/{process.pid}/autogroup").write_text(str(LOWEST_PRIORITY))
            try:
                code = process.wait(step.timeout_s)
            except subprocess.TimeoutExpired:
                end_group(process)
                print(f"\ntook longer than {step.timeout_s} s", file=out)
                code = 124
            else:
                end_group(process)
            self.processes.discard(process)
            return code

    def stop(self) -> None:
        self.stopped = True
        for process in list(self.processes):
            end_group(process)

    def print_sum(self) -> None:
        """The last line is `N passed, N failed`."""
        if self.digest:
            # Again, where a record of the output's end has them.
            print("what failed:")
            print("\n".join("    " + line for line in self.digest))
        longest = sorted(self.outcomes.items(), key=lambda item: -item[1].seconds)[:LONGEST_STEPS]
        print("longest: " + ", ".join(f"{name} {outcome.seconds:.0f} s" for name, outcome in longest))
        print(f"{(time.monotonic() - self.began) / 60:.1f} minutes; logs are in build/test-logs")
        for name in self.unsteady:
            print(f"UNSTEADY {name}: failed, then passed alone; see build/test-logs/{name}.first.log")
        print(f"{self.passed} passed, {self.failed} failed", flush=True)


def end_group(process: subprocess.Popen) -> None:
    """Ends what is left of the step's own process group."""
    try:
        os.killpg(process.pid, signal.SIGKILL)
    except ProcessLookupError:
        pass
    process.wait()


def count(lines: list[str], code: int) -> tuple[int, int]:
    """What passed and failed in a step with this output and exit code."""
    for line in reversed(lines):
        match = next((m for m in (pattern.search(line) for pattern in COUNTS) if m), None)
        if match:
            passed, failed = int(match["passed"]), int(match["failed"])
            # A crash behind the sum is a failure, and so is a run in which nothing was tested.
            if code != 0 and failed == 0 or passed + failed == 0:
                failed = 1
            return passed, failed
    return (1, 0) if code == 0 else (0, 1)
