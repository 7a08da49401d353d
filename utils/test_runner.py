"""Runs groups of steps, counts their tests and says what failed. What the steps are: utils/test-all.

Every step's output goes to build/test-logs; that of a failing step is also printed. Steps begin in
their order, each when its share of the machine is free; a build takes the whole machine. A step runs once:
a crash or a data race may show only once.

A step counts its tests by a last line `N passed, N failed` or `N passed, N failed, N skipped`, and names
what it has left out by lines `skipped NAME: REASON`.
"""

import concurrent.futures
import os
import re
import signal
import subprocess
import sys
import threading
import time
from dataclasses import dataclass, field
from fractions import Fraction
from pathlib import Path

from test_progress import Progress, Result

ROOT = Path(__file__).resolve().parent.parent
LOGS = ROOT / "build/test-logs"
JOBS = int(subprocess.check_output([ROOT / "utils/processors"]))
PRINTED_LINES = 400  # of a failing step; the log has everything
PRINTED_FAILURES = 5
LONGEST_STEPS = 8  # that the end names with their seconds
WHOLE_MACHINE = Fraction(1)

# doctest's own "skipped" are the tests that another step runs. A test that skips itself is among its passed ones.
DOCTEST_COUNT = re.compile(r"test cases:\s*\d+ \|\s*(?P<passed>\d+) passed \|\s*(?P<failed>\d+) failed")
# What the step's last matching line says.
COUNTS = [
    DOCTEST_COUNT,
    re.compile(r"^total: .*?(?P<passed>\d+) tests passed, (?P<failed>\d+) failed(?:, (?P<skipped>\d+) skipped)?"),
    re.compile(r"^(?P<passed>\d+) passed, (?P<failed>\d+) failed(?:, (?P<skipped>\d+) skipped)?"),
]
SKIPPED = re.compile(r"^skipped +(\S.*: .+)")

# What doctest, the scripts, Redis's suite and the sanitizers say of a failure.
FAILURE = re.compile(r"ERROR: |FAILED|^Traceback|^(    )?[\w.]*Error: |^    - |WARNING: ThreadSanitizer|runtime error:")

SANITIZER_OPTIONS = {
    # Not the default exit code, 1, which tests expect of a program that refuses something.
    "ASAN_OPTIONS": "exitcode=66:detect_stack_use_after_return=1:strict_string_checks=1:check_initialization_order=1",
    "UBSAN_OPTIONS": "exitcode=66:print_stacktrace=1:halt_on_error=1",
    "TSAN_OPTIONS": "halt_on_error=0:exitcode=66:second_deadlock_stack=1",
}


@dataclass
class Step:
    name: str
    command: list[str]
    timeout_s: int = 600
    environment: dict[str, str] = field(default_factory=dict)


@dataclass
class Group:
    name: str
    steps: list[Step]
    jobs: int = 1  # so many of its steps take the whole machine
    # Without it the steps of the group have nothing to run.
    prerequisite: Step | None = None


@dataclass
class Outcome:
    result: Result
    seconds: float = 0
    cpu_seconds: float = 0


class Shares:
    """What running steps take of the machine."""

    def __init__(self) -> None:
        self.taken = Fraction(0)
        self.changed = threading.Condition()

    def take(self, share: Fraction) -> None:
        with self.changed:
            self.changed.wait_for(lambda: self.taken + share <= WHOLE_MACHINE)
            self.taken += share

    def give(self, share: Fraction) -> None:
        with self.changed:
            self.taken -= share
            self.changed.notify_all()


class Runner:
    def __init__(self, jobs: int = JOBS, progress: Progress | None = None) -> None:
        """The steps that `progress` knows don't run again."""
        self.jobs = jobs
        self.progress = progress
        self.earlier = dict(progress.steps) if progress else {}
        self.outcomes: dict[str, Outcome] = {}
        self.digest: list[str] = []  # what failed, in few lines
        self.lock = threading.Lock()
        self.shares = Shares()
        self.stopped = False
        self.processes: set[subprocess.Popen] = set()
        self.began = time.monotonic()

    @property
    def passed(self) -> int:
        return sum(outcome.result.passed for outcome in self.outcomes.values())

    @property
    def failed(self) -> int:
        return sum(outcome.result.failed for outcome in self.outcomes.values())

    @property
    def skipped(self) -> int:
        return sum(outcome.result.skipped for outcome in self.outcomes.values())

    def run_groups(self, groups: list[Group]) -> None:
        with concurrent.futures.ThreadPoolExecutor(self.jobs) as pool:
            try:
                begun = []
                for group in groups:
                    share = Fraction(1, min(group.jobs, self.jobs))
                    for step in self.steps_to_run(group):
                        self.shares.take(share)
                        begun.append(pool.submit(self.run_with_share, step, share))
                for each in begun:
                    each.result()
            except BaseException:
                # The pool's end waits for its threads, so an interrupt ends their steps first.
                self.stop()
                raise

    def run_with_share(self, step: Step, share: Fraction) -> None:
        try:
            self.run(step)
            # A step that an interrupt has ended has no result.
            if self.progress and not self.stopped:
                self.progress.note(step.name, self.outcomes[step.name].result)
        finally:
            self.shares.give(share)

    def take_over(self, step: Step, result: Result) -> None:
        """The result of an earlier run."""
        self.outcomes[step.name] = Outcome(result)
        if result.failed:
            self.digest.append(f"{step.name}: failed in an earlier run; see build/test-logs/{step.name}.log")

    def steps_to_run(self, group: Group) -> list[Step]:
        """Builds what they need."""
        if not group.steps:
            # Tests that were lost must not look like tests that passed.
            self.outcomes[group.name] = Outcome(Result(0, 1))
            self.say(f"FAILED   {group.name}: there is nothing to run")
            return []
        for step in group.steps:
            if step.name in self.earlier:
                self.take_over(step, self.earlier[step.name])
        steps = [step for step in group.steps if step.name not in self.earlier]
        if steps and group.prerequisite and not self.build(group.prerequisite):
            self.outcomes.update({step.name: Outcome(Result(0, 1)) for step in steps})
            self.say(f"FAILED   {group.name}: not built, so {len(steps)} steps can't run")
            return []
        return steps

    def build(self, step: Step) -> bool:
        """Several groups may share a build, which runs once."""
        if step.name not in self.outcomes:
            self.shares.take(WHOLE_MACHINE)
            try:
                self.run(step)
            finally:
                self.shares.give(WHOLE_MACHINE)
        return self.outcomes[step.name].result.failed == 0

    def say(self, text: str) -> None:
        minutes, seconds = divmod(int(time.monotonic() - self.began), 60)
        print(f"{minutes:3}:{seconds:02}  {text}", flush=True)

    def run(self, step: Step) -> None:
        if self.stopped:
            return
        log = LOGS / f"{step.name}.log"
        started = time.monotonic()
        self.say(f"run      {step.name}")
        code, cpu_seconds = self.execute(step, log)
        seconds = time.monotonic() - started
        lines = log.read_text(errors="replace").splitlines()
        result = count(lines, code)
        with self.lock:
            self.outcomes[step.name] = Outcome(result, seconds, cpu_seconds)
            if result.failed:
                self.say(f"FAILED   {step.name}: {result.passed} passed, {result.failed} failed, {seconds:.0f} s")
                self.print_failure(step, code, lines)
                return
            word = "ok" if result.passed else "skipped"
            skipped = f", {result.skipped} skipped" if result.skipped else ""
            self.say(f"{word:<8} {step.name}: {result.passed} passed{skipped}, {seconds:.0f} s, {cpu_seconds:.0f} s of CPU time")

    def print_failure(self, step: Step, code: int, lines: list[str]) -> None:
        print(f"        $ {' '.join(step.command)}   (exit code {code})")
        # First what failed, should somebody cut the rest.
        failures = [i for i, line in enumerate(lines) if FAILURE.search(line)][:PRINTED_FAILURES]
        self.digest.append(f"{step.name}: exit code {code}")
        if code == 0 and not failures:
            self.digest.append(f"{step.name}:     it has tested nothing, or has skipped tests without a reason")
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

    def execute(self, step: Step, log: Path) -> tuple[int, float]:
        """Runs the step in a process group of its own, which ends with it. Returns exit code and CPU time."""
        environment = {**os.environ, **SANITIZER_OPTIONS, **step.environment}
        # What this make was called with must not reach the builds.
        for name in ("MAKEFLAGS", "MAKELEVEL", "MFLAGS", "MODE", "ARGS", "QUICK"):
            environment.pop(name, None)
        with log.open("w") as out:
            try:
                process = subprocess.Popen(
                    step.command,
                    cwd=ROOT,
                    env=environment,
                    stdin=subprocess.DEVNULL,
                    stdout=out,
                    stderr=subprocess.STDOUT,
                    start_new_session=True,
                )
            except OSError as error:
                print(f"can't be run: {error}", file=out)
                return 127, 0
            self.processes.add(process)
            if self.stopped:
                kill_group(process)
            started = time.monotonic()
            deadline = threading.Timer(step.timeout_s, kill_group, [process])
            deadline.start()
            try:
                _, status, usage = os.wait4(process.pid, 0)
            finally:
                deadline.cancel()
                kill_group(process)
            process.returncode = code = os.waitstatus_to_exitcode(status)
            if time.monotonic() - started >= step.timeout_s:
                print(f"\ntook longer than {step.timeout_s} s", file=out)
                code = 124
            self.processes.discard(process)
            return code, usage.ru_utime + usage.ru_stime

    def stop(self) -> None:
        self.stopped = True
        for process in list(self.processes):
            kill_group(process)

    def print_sum(self) -> None:
        """The last line is `N passed, N failed, N skipped`."""
        if self.digest:
            # Again, where a record of the output's end has them.
            print("what failed:")
            print("\n".join("    " + line for line in self.digest))
        longest = sorted(self.outcomes.items(), key=lambda item: -item[1].seconds)[:LONGEST_STEPS]
        print("longest: " + ", ".join(f"{name} {outcome.seconds:.0f} s" for name, outcome in longest))
        cpu_minutes = sum(outcome.cpu_seconds for outcome in self.outcomes.values()) / 60
        print(f"{(time.monotonic() - self.began) / 60:.1f} minutes, {cpu_minutes:.1f} of CPU time; logs are in build/test-logs")
        for name, outcome in self.outcomes.items():
            for reason in outcome.result.reasons:
                print(f"skipped  {name}: {reason}")
        print(f"{self.passed} passed, {self.failed} failed, {self.skipped} skipped", flush=True)


def kill_group(process: subprocess.Popen) -> None:
    """Ends what is left of the step's own process group."""
    try:
        os.killpg(process.pid, signal.SIGKILL)
    except ProcessLookupError:
        pass


def count(lines: list[str], code: int) -> Result:
    """The result of a step with this output and exit code."""
    reasons = [match[1] for line in lines if (match := SKIPPED.match(line))]
    sums = (match for line in reversed(lines) for pattern in COUNTS if (match := pattern.search(line)))
    last = next(sums, None)
    if last is None:
        return Result(int(code == 0 and not reasons), int(code != 0), len(reasons), reasons)
    passed, failed = int(last["passed"]), int(last["failed"])
    skipped = int(last.groupdict().get("skipped") or len(reasons))
    if last.re is DOCTEST_COUNT:
        passed -= skipped
    has_crashed = code != 0
    has_done_nothing = passed + skipped == 0
    lacks_reasons = skipped > 0 and not reasons
    if failed == 0 and (has_crashed or has_done_nothing or lacks_reasons):
        failed = 1
    return Result(passed, failed, skipped, reasons)
