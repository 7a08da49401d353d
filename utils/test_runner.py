"""Runs groups of steps, counts their tests and says what failed. What the steps are: utils/test-all.

Every step's output goes to build/test-logs; that of a failing step is also printed. Steps begin in
their order, each when its share of the machine is free. Later builds, and groups that only compute, run
beside them and get the processor time that they leave while they wait. A step that may be disturbed by
what else the machine does runs once more at the end, alone, when it fails: if it passes then, it counts as
passed, and the sum calls it UNSTEADY.
"""

import concurrent.futures
import contextlib
import os
import re
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from fractions import Fraction
from pathlib import Path

from test_progress import Progress, Result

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
    # Real processes that share the machine: a failure may come from what runs beside it.
    once_more: bool = False


@dataclass
class Group:
    name: str
    steps: list[Step]
    jobs: int = 1  # so many of its steps take the whole machine
    # Without it the steps of the group have nothing to run.
    prerequisite: Step | None = None
    # Nothing in it depends on time: it runs beside the later groups, at the lowest priority.
    background: bool = False


@dataclass
class Outcome:
    passed: int
    failed: int
    seconds: float
    cpu_seconds: float = 0


class Shares:
    """What running steps take of the machine, which is 1."""

    def __init__(self) -> None:
        self.taken = Fraction(0)
        self.changed = threading.Condition()

    def take(self, share: Fraction) -> None:
        with self.changed:
            self.changed.wait_for(lambda: self.taken + share <= 1)
            self.taken += share

    def give(self, share: Fraction) -> None:
        with self.changed:
            self.taken -= share
            self.changed.notify_all()


class Runner:
    def __init__(self, jobs: int = JOBS, progress: Progress | None = None) -> None:
        """The steps that `progress` knows don't run again, but for the second try that some have."""
        self.jobs = jobs
        self.progress = progress
        self.earlier = dict(progress.steps) if progress else {}
        self.outcomes: dict[str, Outcome] = {}
        self.unsteady: list[str] = []
        self.digest: list[str] = []  # what failed, in few lines
        self.lock = threading.Lock()
        self.is_building = False  # two makes must not work on the same files
        self.build_ended = threading.Condition()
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
        foreground = [group for group in groups if not group.background]
        background = [group for group in groups if group.background]
        builds = [group.prerequisite for group in foreground if group.prerequisite and self.steps_left(group)]
        # The first build has the machine to itself, since most steps wait for it.
        if builds:
            self.build(builds[0])

        def compute() -> None:
            for step in builds[1:]:
                self.build(step, background=True)
            self.run_in_order(background)

        with self.pool(1) as beside:
            computing = beside.submit(compute)
            self.run_in_order(foreground)
            computing.result()
        for group in groups:
            for step in group.steps:
                failed = step.name in self.outcomes and self.outcomes[step.name].failed
                if failed and step.once_more and (not group.prerequisite or self.build(group.prerequisite)):
                    self.run_again(step)

    @contextlib.contextmanager
    def pool(self, jobs: int) -> Iterator[concurrent.futures.Executor]:
        """Its end waits for the threads, so an interrupt ends their steps first."""
        with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
            try:
                yield pool
            except BaseException:
                self.stop()
                raise

    def run_in_order(self, groups: list[Group]) -> None:
        shares = Shares()

        def run_with(step: Step, share: Fraction, background: bool) -> None:
            try:
                self.run(step, background)
                self.note(step)
            finally:
                shares.give(share)

        with self.pool(self.jobs) as pool:
            begun = []
            for group in groups:
                share = Fraction(1, min(group.jobs, self.jobs))
                for step in self.steps_to_run(group):
                    shares.take(share)
                    begun.append(pool.submit(run_with, step, share, group.background))
            for each in begun:
                each.result()

    def steps_left(self, group: Group) -> list[Step]:
        return [step for step in group.steps if step.name not in self.earlier]

    def note(self, step: Step) -> None:
        """A step that an interrupt has ended has no result."""
        if self.progress and not self.stopped:
            outcome = self.outcomes[step.name]
            self.progress.note(step.name, Result(outcome.passed, outcome.failed, step.name in self.unsteady))

    def take_over(self, step: Step, result: Result) -> None:
        """The result of an earlier run."""
        self.outcomes[step.name] = Outcome(result.passed, result.failed, 0)
        if result.unsteady:
            self.unsteady.append(step.name)
        if result.failed:
            self.digest.append(f"{step.name}: failed in an earlier run; see build/test-logs/{step.name}.log")

    def steps_to_run(self, group: Group) -> list[Step]:
        """Builds what they need."""
        if not group.steps:
            # Tests that were lost must not look like tests that passed.
            self.outcomes[group.name] = Outcome(0, 1, 0)
            self.say(f"FAILED   {group.name}: there is nothing to run")
            return []
        for step in group.steps:
            if step.name in self.earlier:
                self.take_over(step, self.earlier[step.name])
        steps = self.steps_left(group)
        if steps and group.prerequisite and not self.build(group.prerequisite, group.background):
            self.outcomes[f"{group.name} (not built)"] = Outcome(0, len(steps), 0)
            self.say(f"FAILED   {group.name}: not built, so {len(steps)} steps can't run")
            return []
        return steps

    def build(self, step: Step, background: bool = False) -> bool:
        """Several groups may share a build, which runs once."""
        with self.build_ended:
            self.build_ended.wait_for(lambda: step.name in self.outcomes or not self.is_building)
            if step.name in self.outcomes:
                return self.outcomes[step.name].failed == 0
            self.is_building = True
        try:
            return self.run(step, background)
        finally:
            with self.build_ended:
                self.is_building = False
                self.build_ended.notify_all()

    def run_again(self, step: Step) -> None:
        first = LOGS / f"{step.name}.log"
        first.replace(first.with_suffix(".first.log"))
        if self.run(step):
            self.unsteady.append(step.name)
            self.note(step)

    def say(self, text: str) -> None:
        minutes, seconds = divmod(int(time.monotonic() - self.began), 60)
        print(f"{minutes:3}:{seconds:02}  {text}", flush=True)

    def run(self, step: Step, background: bool = False) -> bool:
        if self.stopped:
            return False
        log = LOGS / f"{step.name}.log"
        started = time.monotonic()
        self.say(f"run      {step.name}")
        code, cpu_seconds = self.execute(step, log, background)
        seconds = time.monotonic() - started
        lines = log.read_text(errors="replace").splitlines()
        passed, failed = count(lines, code)
        with self.lock:
            self.outcomes[step.name] = Outcome(passed, failed, seconds, cpu_seconds)
            self.digest = [line for line in self.digest if not line.startswith(f"{step.name}: ")]
            if failed == 0:
                self.say(f"ok       {step.name}: {passed} passed, {seconds:.0f} s, {cpu_seconds:.0f} s of CPU time")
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

    def execute(self, step: Step, log: Path, background: bool) -> tuple[int, float]:
        """Runs the step in a process group of its own, which ends with it. Returns exit code and CPU time."""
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
                return 127, 0
            self.processes.add(process)
            if self.stopped:
                kill_group(process)
            if background:
                # Where Linux divides time among sessions first, `nice` counts only within one: see sched(7).
                with contextlib.suppress(OSError):
                    Path(f"/proc/{process.pid}/autogroup").write_text(str(LOWEST_PRIORITY))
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
        """The last line is `N passed, N failed`."""
        if self.digest:
            # Again, where a record of the output's end has them.
            print("what failed:")
            print("\n".join("    " + line for line in self.digest))
        longest = sorted(self.outcomes.items(), key=lambda item: -item[1].seconds)[:LONGEST_STEPS]
        print("longest: " + ", ".join(f"{name} {outcome.seconds:.0f} s" for name, outcome in longest))
        cpu_minutes = sum(outcome.cpu_seconds for outcome in self.outcomes.values()) / 60
        print(f"{(time.monotonic() - self.began) / 60:.1f} minutes, {cpu_minutes:.1f} of CPU time; logs are in build/test-logs")
        for name in self.unsteady:
            print(f"UNSTEADY {name}: failed, then passed alone; see build/test-logs/{name}.first.log")
        print(f"{self.passed} passed, {self.failed} failed", flush=True)


def kill_group(process: subprocess.Popen) -> None:
    """Ends what is left of the step's own process group."""
    try:
        os.killpg(process.pid, signal.SIGKILL)
    except ProcessLookupError:
        pass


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
