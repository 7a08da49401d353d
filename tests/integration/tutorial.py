#!/usr/bin/env python3
"""The commands of docs/tutorial.md, pasted into one terminal as they are written, but on free ports."""

# size: quick

import contextlib
import os
import pty
import re
import select
import subprocess
import time

import server_faults
from harness import BINARY, ROOT, Client, clean_environment, equal, main, ports, temp_dir, test, wait_for
from web import get

TUTORIAL = (ROOT / "docs/tutorial.md").read_text()
# Commands, and what they print unless that is nothing.
STEP = re.compile(r"^```sh\n(.*?)^```\n(?:\n```text\n(.*?)^```$)?", re.M | re.S)
UNKNOWN_NUMBER = re.compile(r"\d{13,}|(?<=sent )\d+|(?<=counted )\d+")  # tokens and counts
STEP_SECONDS = 60


def ten_free_ports() -> int:
    """What they begin with, without the last digit. Their cluster ports are free, too."""
    return (ports.take_for_nodes(19) + 9) // 10


def on_free_ports(text: str) -> tuple[str, int]:
    """And the port that stands for 7000."""
    clients = ten_free_ports()
    beginnings = {"700": clients, "1700": clients + ports.CLUSTER_PORT_OFFSET // 10, "738": ten_free_ports()}
    return re.sub(r"\b(700|1700|738)(?=\d\b|\$i)", lambda found: str(beginnings[found[1]]), text), clients * 10


class Terminal:
    """A shell in a folder that has build/holdfast. It prints to a terminal, since redis-cli prints otherwise to a pipe."""

    def __init__(self):
        self.folder = temp_dir()
        (self.folder / "build").mkdir()
        (self.folder / "build/holdfast").symlink_to(BINARY)
        self.screen, output = pty.openpty()
        with open(self.folder / "errors", "wb") as errors:
            environment = clean_environment() | {"TMPDIR": str(self.folder)}
            self.shell = subprocess.Popen(["bash", "-e"], stdin=subprocess.PIPE, stdout=output, stderr=errors, cwd=self.folder, env=environment)
        os.close(output)
        self.paste("trap 'kill -9 $(jobs -p)' EXIT\n")

    def paste(self, commands: str) -> str:
        self.shell.stdin.write(f"{commands}echo pasted\n".encode())
        self.shell.stdin.flush()
        printed, deadline = "", time.monotonic() + STEP_SECONDS
        while not printed.endswith("pasted\r\n"):
            assert self.shell.poll() is None and time.monotonic() < deadline, f"{commands}{printed}{(self.folder / 'errors').read_text()}"
            if select.select([self.screen], [], [], 0.1)[0]:
                with contextlib.suppress(OSError):  # the shell has ended
                    printed += os.read(self.screen, 4096).decode()
        return printed.replace("\r\n", "\n").removesuffix("pasted\n")

    def close(self) -> None:
        self.shell.terminate()
        self.shell.wait(STEP_SECONDS)
        os.close(self.screen)


def compare(shown: str, printed: str) -> None:
    """Numbers that can't be known have to be in the same order, so that equal ones are equal."""

    def ranked(text: str) -> str:
        numbers = sorted(set(map(int, UNKNOWN_NUMBER.findall(text))))
        return UNKNOWN_NUMBER.sub(lambda found: f"#{numbers.index(int(found[0]))}", text)

    equal(ranked(printed), ranked(shown))


def leader_as_seen_at(port: int) -> int:
    with Client(port) as c:
        return c("CLUSTER", "SLOTS")[0][2][1]


@test(180)
def the_tutorial_runs_as_written():
    text, first_port = on_free_ports(TUTORIAL)
    steps = STEP.findall(text)
    equal(len(steps), text.count("```sh"))
    with contextlib.closing(Terminal()) as terminal:
        for commands, shown in steps:
            kills_the_leader = "count.py\n" in commands
            if kills_the_leader:
                wait_for("the first node leads", lambda: leader_as_seen_at(first_port + 2) == first_port + 1)
                equal(get(int(re.search(r"<http://localhost:(\d+)/>", text)[1]), "/")[0], 200)
            compare(shown, terminal.paste(commands))
            if kills_the_leader:
                assert leader_as_seen_at(first_port + 2) != first_port + 1
    logs = list(terminal.folder.glob("*/*.log"))
    equal(len(logs), 4)
    for log in [*logs, terminal.folder / "errors"]:
        server_faults.check(None, log.read_text())


@test
def the_tutorial_is_short():
    assert len(TUTORIAL.split()) <= 900, len(TUTORIAL.split())


if __name__ == "__main__":
    main()
