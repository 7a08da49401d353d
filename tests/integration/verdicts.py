#!/usr/bin/env python3
"""The harness fails a test whose server crashed or reported a fault, and counts what was skipped apart.

Each test runs a small file of tests in a process of its own, and reads the verdict. Reports are written into
the log from here, so that no sanitizer is needed.
"""

# size: quick

import os
import resource
import signal
import subprocess
import sys
import textwrap
from importlib.machinery import SourceFileLoader
from importlib.util import module_from_spec, spec_from_loader
from pathlib import Path

import server_faults
from harness import BINARY, PATIENCE, ROOT, equal, main, ports, temp_dir, test, wait_for

REPORTS = (
    "WARNING: ThreadSanitizer: data race (pid=7)",
    "==7==ERROR: AddressSanitizer: heap-use-after-free on address 0x602000000010",
    "==7==ERROR: LeakSanitizer: detected memory leaks",
    "src/base/bytes.cc:12:7: runtime error: signed integer overflow",
    "src/raft/group.cc:12: CHECK failed: index > 0",
    "7 W a command has met a fault of this server, and has changed nothing: std::bad_alloc",
    "7 W ft.search has met a fault of this server: std::bad_alloc",
)

BEGINNING = f"""
import contextlib, os, signal
from harness import Server, main, skip, skip_part, temp_dir, test, wait_for

def started(**options):
    return Server(cores=1, partitions=1, **options)

def ended_by(number):
    server = started()
    os.kill(server.pid, number)
    wait_for("it has ended", lambda: not server.is_running())
    return server

def report(log):
    with log.open("a") as out:
        print({REPORTS[0]!r}, file=out)

def reporting():
    server = started()
    report(server.log)
    return server
"""


def verdict(**bodies: str) -> tuple[int, list[str]]:
    """The exit code and the lines of a file with tests of these names and bodies."""
    tests = [f"@test\ndef {name}():\n{textwrap.indent(body, '    ')}\n" for name, body in bodies.items()]
    program = "\n".join([BEGINNING, *tests, "main()"])
    environment = os.environ | {"PYTHONPATH": str(Path(__file__).resolve().parent)}
    command = [sys.executable, "-c", program]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60 * PATIENCE, check=False)
    equal(done.stderr, "")
    return done.returncode, done.stdout.splitlines()


def fails(body: str, cause: str) -> None:
    code, lines = verdict(one=body)
    equal((code, lines[-1]), (1, "0 passed, 1 failed"), body)
    # A server's log is shown, too, but only the harness's own words count.
    own = "\n".join(lines).partition("--- end of the log")[0]
    assert cause in own and "went on" not in lines, lines


def passes(body: str) -> None:
    code, lines = verdict(one=body)
    equal((code, lines[-1]), (0, "1 passed, 0 failed"), "\n".join(lines))


@test
def a_crash_fails_at_once_whatever_follows():
    for call in ("kill", "start", "terminate", "wait_exit"):
        fails(f"ended_by(signal.SIGSEGV).{call}()\nprint('went on')", "a crash by signal 11")
    fails("ended_by(signal.SIGABRT)", "a crash by signal 6")
    fails("server = ended_by(signal.SIGABRT)\nserver.allow_exit()\nserver.kill()", "a crash by signal 6")


@test
def an_end_that_nobody_asked_for_fails():
    for call in ("kill", "start", "terminate"):
        fails(f"ended_by(signal.SIGKILL).{call}()\nprint('went on')", "ended by itself with -9")


@test
def a_report_fails_however_the_server_ends():
    for call in ("kill", "restart"):
        fails(f"reporting().{call}()\nprint('went on')", "data race")
    fails("reporting()", "data race")
    fails("log = temp_dir() / 'log'\nserver = started(log_file=log)\nreport(log)\nserver.kill()", "data race")


@test
def a_fault_is_not_undone_by_catching_or_skipping():
    fails("server = reporting()\nwith contextlib.suppress(AssertionError):\n    server.kill()\nserver.start()", "data race")
    fails("reporting()\nskip('no reason')", "data race")


@test
def ends_that_the_test_causes_pass():
    passes("server = started()\nserver.kill()\nserver.start().restart().process.kill()\nserver.process.wait()\nserver.start()")
    passes("server = ended_by(signal.SIGKILL)\nserver.allow_exit()\nserver.start()")


@test
def a_declared_fault_passes_and_has_to_come():
    passes("server = reporting()\nserver.expect_fault('data race')\nserver.restart()")
    fails("started().expect_fault('data race')", "lacks the expected fault")
    fails("server = reporting()\nserver.expect_fault('signal 6')\nserver.kill()", "data race")


@test
def what_is_skipped_is_named_and_counted_apart():
    code, lines = verdict(whole="skip('no moon')\nassert False", partly="skip_part('the tide', 'no sea')")
    equal((code, lines[-1]), (0, "1 passed, 0 failed, 2 skipped"))
    equal([line for line in lines if line.startswith("skipped")], ["skipped whole: no moon", "skipped partly (the tide): no sea"])
    code, lines = verdict(whole="skip('no moon')")
    equal((code, lines[-1]), (0, "0 passed, 0 failed, 1 skipped"))
    equal(verdict()[0], 1, "the exit code without any test")


@test
def exit_codes_and_lines_are_told_apart():
    for code in (66, -signal.SIGSEGV, -signal.SIGABRT, -signal.SIGBUS, 128 + signal.SIGABRT):
        assert server_faults.in_exit_code(code), code
    for code in (None, 0, 1, 2, -signal.SIGKILL, -signal.SIGTERM):
        equal(server_faults.in_exit_code(code), [])
    for line in REPORTS:
        equal(server_faults.in_output(f"before\n{line}\nafter\n"), [f"a report in its output:\n{line}\nafter"])
    equal(server_faults.in_output("7 W a script's runtime error: x\n7 W LevelDB write failed, ending\n"), [])


@test
def the_server_has_the_words_that_are_searched_for():
    for file in ("base/check.cc", "partition/context.cc", "partition/fiber/deferred_replies.cc"):
        assert server_faults.in_output((ROOT / "src" / file).read_text()), file


@test
def nodes_of_a_local_cluster_are_watched_over_restarts():
    loader = SourceFileLoader("local_cluster", str(ROOT / "utils/cluster"))
    module = module_from_spec(spec_from_loader(loader.name, loader))
    loader.exec_module(module)
    cluster = module.Cluster.create(temp_dir(), 1, ports.take(), BINARY, ["--cores", "1"])
    node, watch = cluster.node(1), server_faults.Watch(cluster.nodes)
    node.outlives_us = False
    try:
        cluster.start()
        node.kill()
        cluster.start()
        equal(watch.new_faults(), [])
        node.send_signal(signal.SIGSEGV)
        wait_for("it has ended", lambda: not node.is_running())
        with node.log.open("a") as log:
            print(REPORTS[0], file=log)
        cluster.start()
        crash, report = watch.new_faults()
        assert "a crash by signal 11" in crash and "data race" in report, (crash, report)
        equal(watch.new_faults(), [])
    finally:
        node.kill()


resource.setrlimit(resource.RLIMIT_CORE, (0, 0))  # the servers that crash here inherit it
main()
