"""What all integration tests stand on: servers of their own on free ports, and the run of the tests.

A file of tests is executable, registers functions by @test and ends with harness.main(). It tests the
binary that $HOLDFAST names (default build/holdfast); tests/README.md says how it chooses its size. A test that needs something to happen waits
for that condition, with a deadline: wait_for(). A fixed sleep is fit only to let time pass, or to show that
nothing happens meanwhile.

After each test its servers are ended by SIGTERM and have to exit with 0. At every end of a server, also by
kill(), its exit code and its log are searched for a crash, a sanitizer's report and a failed CHECK
(server_faults.py). These fail the test. So does a server that ends by itself, unless the test calls
wait_exit() or allow_exit(). A test that provokes a fault declares it by expect_fault().

What can't be tested on this machine is left out by skip() or skip_part(), and is counted apart.

A server that is given several cores or partitions spreads its clients over the cores, unless the test says otherwise.
With $HOLDFAST_PARTITIONS=16 servers have so many partitions on two cores, with $HOLDFAST_CORES=4 so many
cores, unless the test says otherwise: nothing may depend on these numbers. With $HOLDFAST_TABLES=yes
every batch of the persister becomes a table.

$HOLDFAST may name a redis-server, to see whether a test says the truth about Redis; options that only
Holdfast has are left out then.
"""

import argparse
import atexit
import contextlib
import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
import traceback
from pathlib import Path
from typing import NoReturn

import free_ports as ports
import server_faults
from resp import Client, Closed, ReplyError

ROOT = Path(__file__).resolve().parent.parent.parent
BINARY = str(Path(os.environ.get("HOLDFAST", ROOT / "build/holdfast")).absolute())
IS_REDIS = Path(BINARY).name.startswith("redis-server")
SIZES = {name: os.environ[f"HOLDFAST_{name.upper()}"] for name in ("partitions", "cores") if f"HOLDFAST_{name.upper()}" in os.environ}
TABLES = {"flush_table_bytes": 1} if os.environ.get("HOLDFAST_TABLES") == "yes" else {}
# A sanitizer makes the server several times slower: for counts, and for times that are its options.
SANITIZER = next((name for name in ("asan", "tsan", "ubsan") if f"/{name}/" in BINARY), None)
SLOWNESS = 6 if SANITIZER else 1

# For every bound of a time, which is there to find what hangs: a busy machine is slower still.
PATIENCE = 4 * SLOWNESS

START_DEADLINE_S = 30 * SLOWNESS
STOP_DEADLINE_S = 30 * SLOWNESS
TEST_DEADLINE_S = 300  # of one test, unless @test(seconds) says otherwise
LOG_LINES = 40  # of a server, shown when its test fails

# What a redis-server understands of the flags.
REDIS_FLAGS = {
    "requirepass", "maxclients", "timeout", "maxmemory", "maxmemory-policy", "client-query-buffer-limit",
    "client-output-buffer-limit", "proto-max-bulk-len", "hz", "maxmemory-samples", "aclfile",
    "tls-port", "tls-cert-file", "tls-key-file", "tls-ca-cert-file", "tls-auth-clients",
}  # fmt: skip


def scaled(count: int) -> int:
    """Fewer repetitions under a sanitizer."""
    return max(1, count // SLOWNESS)


def wait_for(what: str, condition, timeout: float = 20):
    """Polls until condition() is true and returns its value; fails the test at the deadline."""
    deadline = time.monotonic() + timeout * PATIENCE
    pause = 0.001
    while not (value := condition()):
        assert time.monotonic() < deadline, f"waited {timeout * PATIENCE} s in vain for: {what}"
        time.sleep(pause)
        pause = min(pause * 1.5, 0.05)
    return value


def pause(process: subprocess.Popen) -> None:
    """SIGSTOP, and waits until the process has stopped or ended: until then its threads may answer."""
    process.send_signal(signal.SIGSTOP)
    # Another thread may have taken the exit code meanwhile.
    with contextlib.suppress(ChildProcessError):
        if process.returncode is None:
            os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)


@contextlib.contextmanager
def working(*works):
    """Calls each function again and again meanwhile, on a thread of its own."""
    stop, faults = threading.Event(), []

    def run(work):
        try:
            while not stop.is_set():
                work()
        except Exception as fault:
            faults.append(fault)

    threads = [threading.Thread(target=run, args=(work,)) for work in works]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        stop.set()
        for thread in threads:
            thread.join()
    if faults:
        raise faults[0]


def equal(actual, expected, what: str = "") -> None:
    """An assertion that shows both sides."""
    if actual != expected:
        text = f"{what + ': ' if what else ''}expected {_short(expected)}, got {_short(actual)}"
        raise AssertionError(text)


def _short(value) -> str:
    text = repr(value)
    return text if len(text) <= 600 else f"{text[:300]} … {text[-200:]} ({len(text)} characters)"


_servers: list["Server"] = []  # of the running test
_directories: list[Path] = []


def temp_dir() -> Path:
    """A directory that is removed behind the test."""
    path = Path(tempfile.mkdtemp(prefix="holdfast-test-"))
    _directories.append(path)
    return path


def clean_environment() -> dict[str, str]:
    """Without variables that the server would take for options."""
    return {k: v for k, v in os.environ.items() if not k.startswith("HOLDFAST")}


class Process(subprocess.Popen):
    """A server's process, which knows whether the test has caused or awaited its end."""

    exit_expected = False

    def send_signal(self, sig: int) -> None:
        """Also that of kill() and terminate()."""
        if sig in server_faults.SENT_BY_TESTS and self.poll() is None:
            self.exit_expected = True
        super().send_signal(sig)


class Server:
    """One server process. Options are given as keywords: wal_segment_bytes="64kb". With founds=True its next start founds a cluster."""

    def __init__(self, directory: Path | None = None, *, start=True, login: dict | None = None, binary=BINARY, **options):
        self.binary = binary  # may be another one when it is started again
        self.directory = directory if directory is not None else temp_dir()
        self.port = ports.take()
        self.options = options
        self.login = login or {}  # what its clients say of themselves: user=, password=
        self.process: Process | None = None
        self.log = temp_dir() / "log"
        self.faults: list[str] = []  # of all its processes; they fail the test even if it catches the exception
        self._expected_faults: dict[str, bool] = {}  # by a part of the text: whether it has come
        self._logs: list[server_faults.Log] = []  # of the last process; empty when its end has been examined
        _servers.append(self)
        if start:
            self.start()

    def command(self, **changes) -> list[str]:
        options = {"bind": "127.0.0.1", **TABLES, **self.options, **changes}
        options.pop("founds", None)
        if SIZES and not {"partitions", "cores", "config"} & set(options):
            options |= {"cores": 2, **SIZES}
        # A test that names several cores or partitions is about what crosses between them.
        if self.binary == BINARY and "config" not in options and any(str(options.get(name, 1)) != "1" for name in ("cores", "partitions")):
            options.setdefault("spread_clients", "yes")
        words = [self.binary, "--port", str(self.port), "--dir", str(self.directory)]
        if IS_REDIS:
            self.directory.mkdir(exist_ok=True)
            words += ["--save", "", "--appendonly", "yes", "--appendfsync", "always", "--enable-debug-command", "yes"]
        for name, value in options.items():
            name = name.replace("_", "-")
            if not IS_REDIS or name in REDIS_FLAGS:
                words += [f"--{name}", *(str(value).split() if IS_REDIS else [str(value)])]
        return words

    def launch(self, environment: dict[str, str] | None = None, **changes) -> None:
        """Starts the process and doesn't wait."""
        assert self.process is None or self.process.poll() is not None, "it still runs"
        self._check_end()
        if self.options.pop("founds", False) or changes.get("founds"):
            changes |= self._mark_as_founder()
        log_file = {**self.options, **changes}.get("log_file")
        logs = [server_faults.Log(Path(path)) for path in (self.log, log_file) if path]
        for log in logs:
            log.skip_to_end()
        with self.log.open("ab") as out:
            self.process = Process(
                self.command(**changes),
                stdin=subprocess.DEVNULL,
                stdout=out,
                stderr=subprocess.STDOUT,
                env={**clean_environment(), **(environment or {})},
            )
        self._logs = logs

    def _mark_as_founder(self) -> dict:
        """Returns the options with which a release before 0.6.0 founds a cluster instead."""
        done = subprocess.run([self.binary, "--found", self.directory], env=clean_environment(), capture_output=True, text=True, check=False)
        assert done.returncode == 0 or self.binary != BINARY, done.stderr
        return {} if done.returncode == 0 else {"bootstrap": "yes"}

    def start(self, **changes) -> "Server":
        """Starts the process and waits until it answers."""
        self.launch(**changes)
        self.wait_ready()
        return self

    def wait_ready(self) -> None:
        def answers():
            code = self.process.poll()
            assert code is None, f"the server exited with {code} at its start:\n{self.log_tail()}"
            try:
                with Client(self.port, timeout=START_DEADLINE_S, **self.login) as client:
                    reply = client.ask("PING")
                    # It answers, if only that it wants a password.
                    return reply == "PONG" or str(reply).startswith(("NOAUTH", "ERR max"))
            except (OSError, Closed):
                return False

        wait_for("the server answers", answers, START_DEADLINE_S / PATIENCE)

    @property
    def pid(self) -> int:
        return self.process.pid

    def client(self, **options) -> Client:
        return Client(self.port, **{"timeout": 30 * SLOWNESS, **self.login, **options})

    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def kill(self) -> None:
        """kill -9."""
        self.process.kill()
        self.process.wait()
        self._check_end()

    def pause(self) -> None:
        """SIGSTOP, and waits until it has stopped."""
        pause(self.process)

    def terminate(self) -> int:
        """SIGTERM; the exit code."""
        self.process.terminate()
        if self.process.returncode is not None:
            self._check_end()  # it had ended before
        return self.wait_exit()

    def wait_exit(self) -> int:
        """The exit code of a server that is meant to end, which is never that of an undeclared crash."""
        process = self.process
        process.exit_expected = True
        try:
            code = process.wait(STOP_DEADLINE_S)
        except subprocess.TimeoutExpired:
            raise AssertionError(f"the server didn't exit in {STOP_DEADLINE_S} s") from None
        self._check_end()
        return code

    def allow_exit(self) -> None:
        """Declares that the running process may end by itself, as at a disk's error. A crash stays a fault."""
        self.process.exit_expected = True

    def expect_fault(self, text: str) -> None:
        """Declares a fault that the test provokes, by a part of its description. It has to come."""
        self._expected_faults[text] = False

    def _examine_end(self) -> list[str]:
        """The faults of the process, which has ended. Only the first call finds them."""
        logs, self._logs = self._logs, []
        if not logs:
            return []
        code = self.process.returncode
        found = server_faults.in_exit_code(code)
        if not found and not self.process.exit_expected:
            found = [f"it had ended by itself with {code}"]
        for log in logs:
            found += log.new_faults()
        faults = []
        for fault in found:
            declared = [text for text in self._expected_faults if text in fault]
            self._expected_faults |= dict.fromkeys(declared, True)
            if not declared:
                faults.append(f"the server on port {self.port}: {fault}")
        self.faults += faults
        return faults

    def _check_end(self) -> None:
        faults = self._examine_end()
        assert not faults, "\n".join(faults)

    def _all_faults(self) -> list[str]:
        """At the end of the test, when no process runs."""
        self._examine_end()
        missing = [text for text, has_come in self._expected_faults.items() if not has_come]
        return self.faults + [f"the server on port {self.port} lacks the expected fault: {text}" for text in missing]

    def restart(self, **changes) -> "Server":
        """Ends it cleanly and starts it on the same directory."""
        equal(self.terminate(), 0, "exit code")
        return self.start(**changes)

    def log_text(self) -> str:
        return self.log.read_text(errors="replace") if self.log.exists() else ""

    def log_tail(self) -> str:
        return "\n".join(self.log_text().splitlines()[-LOG_LINES:])

    def peak_kb(self) -> int:
        """The most that was resident."""
        return int(Path(f"/proc/{self.pid}/status").read_text().split("VmHWM:")[1].split()[0])

    def memory_kb(self) -> int:
        """Resident memory."""
        status = Path(f"/proc/{self.pid}/status").read_text()
        return int(status.split("VmRSS:")[1].split()[0])

    def cpu_seconds(self) -> float:
        fields = Path(f"/proc/{self.pid}/stat").read_text().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def disk_bytes(self) -> int:
        """What the data takes, without the ballast that is kept for a full disk; files may vanish meanwhile."""
        total = 0
        for path in self.directory.rglob("*"):
            if path.name == "ballast":
                continue
            try:
                stat = path.lstat()
            except FileNotFoundError:
                continue
            total += stat.st_blocks * 512
        return total


def refused_start(arguments: list[str], environment: dict[str, str] | None = None, cwd=None) -> str:
    """Starts the binary, which must exit with 1 and say why in one line; that line."""
    process = subprocess.run(
        [BINARY, *arguments],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        timeout=START_DEADLINE_S,
        env={**clean_environment(), **(environment or {})},
        cwd=cwd,
        check=False,
    )
    server_faults.check(process.returncode, process.stdout + process.stderr)
    output = process.stderr.decode()
    equal(process.returncode, 1, f"exit code of {arguments}, which wrote {output!r}")
    lines = output.splitlines()
    assert len(lines) == 1 and lines[0].strip(), f"{arguments} wrote not one line but: {output!r}"
    return lines[0]


# --- The run ------------------------------------------------------------------------------------

_tests: list[tuple[str, object, float]] = []
_long: set[str] = set()
_sanitized: set[str] = set()
_skipped_parts: dict[str, str] = {}  # of the running test, with their reasons


def test(argument):
    """Registers a test: @test, or @test(seconds) with a deadline of its own."""

    def register(function, deadline_s: float):
        _tests.append((function.__name__, function, deadline_s))
        return function

    if callable(argument):
        return register(argument, TEST_DEADLINE_S)
    return lambda function: register(function, argument)


def long(function):
    """Above @test: takes over 10 s, so that only the long targets run it."""
    _long.add(function.__name__)
    return function


def sanitized(function):
    """Above @long: runs under its file's sanitizers too, as the short tests do."""
    _sanitized.add(function.__name__)
    return function


class _Skipped(BaseException):
    pass


def skip(reason: str) -> NoReturn:
    """Ends the test as skipped. The reason says what this machine or build lacks."""
    raise _Skipped(reason)


def skip_part(part: str, reason: str) -> None:
    """Notes that the test goes on without one of its parts, which counts as skipped."""
    _skipped_parts[part] = reason


class _Deadline(BaseException):
    pass


def _on_alarm(*_):
    raise _Deadline


def _end_servers() -> list[str]:
    """Ends what runs; what was wrong with any server of the test."""
    faults = []
    running = [server for server in _servers if server.is_running()]
    # All at once: one after the other, each would wait to hand its partitions to a node that has ended.
    for server in running:
        server.process.send_signal(signal.SIGCONT)
        server.process.terminate()
    for server in running:
        process = server.process
        try:
            code = process.wait(STOP_DEADLINE_S)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
            faults.append(f"the server on port {server.port} ignored SIGTERM for {STOP_DEADLINE_S} s")
            continue
        if code != 0:
            faults.append(f"the server on port {server.port} exited with {code} at SIGTERM")
    return faults + [fault for server in _servers for fault in server._all_faults()]


def discard_servers() -> None:
    """Kills all servers and removes their data, for programs without main(). Raises AssertionError for a fault."""
    try:
        for server in _servers:
            if server.is_running():
                server.kill()
        faults = _end_servers()
        assert not faults, "\n".join(faults)
    finally:
        _clean_up()


def _clean_up() -> None:
    for server in _servers:
        if server.process is not None and server.process.poll() is None:
            server.process.kill()
            server.process.wait()
    _servers.clear()
    for directory in _directories:
        shutil.rmtree(directory, ignore_errors=True)
    _directories.clear()


def _run_one(function, deadline_s: float) -> tuple[str | None, str | None]:
    """Why it failed, and why it was skipped. Each is None if it wasn't so."""
    fault = skip_reason = None
    _skipped_parts.clear()
    signal.setitimer(signal.ITIMER_REAL, deadline_s * SLOWNESS)
    try:
        function()
    except _Skipped as skipped:
        skip_reason = str(skipped)
    except _Deadline:
        fault = f"took longer than {deadline_s * SLOWNESS} s\n" + traceback.format_exc()
    except Exception:
        fault = traceback.format_exc()
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
    # A server's fault is often the cause of the test's own failure, so both are shown.
    faults = [each for each in _end_servers() if each not in (fault or "")]
    if faults:
        fault = (fault or "") + "\n".join(faults)
    if fault is not None:
        for server in _servers:
            fault += f"\n--- end of the log of the server on port {server.port}\n{server.log_tail()}"
    _clean_up()
    return fault, skip_reason


def sum_line(passed: int, failed: int, skipped: int) -> str:
    """A step's last line, as utils/test_runner.py reads it."""
    return f"{passed} passed, {failed} failed" + (f", {skipped} skipped" if skipped else "")


def main() -> None:
    parser = argparse.ArgumentParser(description="Runs the tests of this file.")
    parser.add_argument("only", nargs="*", help="parts of names of tests; default all")
    parser.add_argument("--list", action="store_true", help="show the names, run nothing")
    parser.add_argument("--which", choices=["all", "short", "long", "sanitized"], default="all",
                        help="long: those marked @long; short: the others; sanitized: short, and those marked @sanitized")
    parser.add_argument("--seed", type=int, help="of the random choices; default a new one, printed")
    options = parser.parse_args()
    chosen = [t for t in _tests if not options.only or any(part in t[0] for part in options.only)]
    names = {name for name, _, _ in _tests}
    left_out = {"all": set(), "short": _long, "long": names - _long, "sanitized": _long - _sanitized}[options.which]
    chosen = [t for t in chosen if t[0] not in left_out]
    if options.list:
        print("\n".join(name for name, _, _ in chosen))
        return
    if not Path(BINARY).exists():
        sys.exit(f"there is no {BINARY}; build it with make, or name it by $HOLDFAST")
    atexit.register(_clean_up)
    signal.signal(signal.SIGALRM, _on_alarm)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    seed = options.seed if options.seed is not None else random.SystemRandom().randrange(1 << 32)
    print(f"seed {seed}", flush=True)
    passed = failed = skipped = 0
    for name, function, deadline_s in chosen:
        # Each test has the same choices, whichever others run.
        random.seed(f"{seed} {name}")
        started = time.monotonic()
        fault, skip_reason = _run_one(function, deadline_s)
        seconds = time.monotonic() - started
        for part, reason in _skipped_parts.items():
            skipped += 1
            print(f"skipped {name} ({part}): {reason}", flush=True)
        if fault is None and skip_reason is not None:
            skipped += 1
            print(f"skipped {name}: {skip_reason}", flush=True)
        elif fault is None:
            passed += 1
            print(f"ok      {name} ({seconds:.1f} s)", flush=True)
        else:
            failed += 1
            print(f"FAILED  {name} ({seconds:.1f} s)", flush=True)
            print("\n".join("    " + line for line in fault.splitlines()), flush=True)
    print(sum_line(passed, failed, skipped), flush=True)
    sys.exit(1 if failed or not passed + skipped else 0)


__all__ = [
    "BINARY", "Client", "Closed", "IS_REDIS", "PATIENCE", "ReplyError", "SANITIZER", "SLOWNESS", "Server", "equal",
    "long", "main", "pause", "ports", "refused_start", "sanitized", "scaled", "skip", "skip_part", "temp_dir", "test",
    "wait_for",
]  # fmt: skip
