"""Runs the example programs of both libraries in utils/clients against nodes of the tests' own."""

import contextlib
import os
import subprocess
import threading
from pathlib import Path

from harness import ROOT, Closed, ReplyError, wait_for
from nodes import leader_of
from npm import install_node_modules

HERE = Path(__file__).resolve().parent
LIBRARIES = ROOT / "utils/clients"


def has_redis(python: str) -> bool:
    return subprocess.run([python, "-c", "import redis"], capture_output=True, check=False).returncode == 0


class Examples:
    """Starts the programs; those of Python and of Node.js in turn."""

    def __init__(self, nodes):
        install_node_modules()
        self.nodes = nodes
        addresses = ",".join(f"127.0.0.1:{node.port}" for node in nodes)
        paths = {"PYTHONPATH": str(LIBRARIES / "python"), "NODE_PATH": str(HERE / "node_modules")}
        self.environment = {**os.environ, **paths, "HOLDFAST_NODES": addresses}
        # Debian's redis-py belongs to Debian's Python, which need not be the first in $PATH.
        self.python = next(python for python in ("python3", "/usr/bin/python3") if has_redis(python))
        self.lock = threading.Lock()
        self.started = 0
        self.running = []

    def command(self, name: str, *arguments) -> list[str]:
        with self.lock:
            self.started += 1
            in_python = self.started % 2 == 0
        program = [self.python, "-u", f"python/examples/{name}.py"] if in_python else ["node", f"node/examples/{name}.js"]
        return [*program, *map(str, arguments)]

    def does(self, name: str, *arguments) -> str:
        """What the program says until it ends."""
        command = self.command(name, *arguments)
        done = subprocess.run(
            command, cwd=LIBRARIES, env=self.environment, capture_output=True, text=True, timeout=120, check=False
        )
        assert done.returncode == 0, f"{command} ended with {done.returncode}: {done.stderr}"
        return done.stdout.strip()

    def starts(self, name: str, *arguments) -> "Running":
        self.running.append(Running(self.command(name, *arguments), self.environment))
        return self.running[-1]

    def read(self, *words):
        """By a client of the tests' own, again until a leader has answered."""

        def answer():
            with contextlib.suppress(OSError, Closed, ReplyError), leader_of(self.nodes).client() as c:
                return [c(*words)]
            return None

        return wait_for(" ".join(map(str, words)), answer, 60)[0]

    def kill(self) -> None:
        for each in self.running:
            each.kill()


class Running:
    """A program that goes on until it is killed."""

    def __init__(self, command: list[str], environment: dict[str, str]):
        self.command = command
        self.killed = False
        self.lines: list[str] = []
        self.process = subprocess.Popen(
            command, cwd=LIBRARIES, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        )
        self.reader = threading.Thread(target=lambda: self.lines.extend(self.process.stdout), daemon=True)
        self.reader.start()

    def kill(self) -> None:
        if not self.killed:
            assert self.process.poll() is None, f"{self.command} ended by itself: {''.join(self.lines)}"
        self.killed = True
        self.process.kill()
        self.process.wait()
        self.reader.join()
