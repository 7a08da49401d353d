"""Backups, and new data directories from them."""

import random
import subprocess
import time
from datetime import datetime, timezone
from pathlib import Path

import server_faults
from harness import BINARY, Server, clean_environment, equal, temp_dir, wait_for
from nodes import voters

ARCHIVE = {"log_archive_interval": 1, "flush_interval_ms": 100}


def run(*words, password: str = "") -> tuple[int, str]:
    """The exit code of `holdfast`, and what it says."""
    environment = clean_environment() | ({"REDISCLI_AUTH": password} if password else {})
    command = [BINARY, *map(str, words)]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=300, check=False)
    server_faults.check(done.returncode, done.stdout + done.stderr)
    return done.returncode, done.stdout + done.stderr


def take(server: Server, **login) -> Path:
    """A new backup of the server."""
    directory = temp_dir() / "backup"
    code, text = run("--backup", f"127.0.0.1:{server.port}", directory, **login)
    equal(code, 0, text)
    return directory


def restore(backup: Path, *options) -> tuple[Path, str]:
    directory = temp_dir() / "data"
    code, text = run("--restore", backup, "--dir", directory, *options)
    equal(code, 0, text)
    return directory, text


def moment() -> str:
    """Now, between two changes."""
    time.sleep(0.003)
    now = datetime.now(timezone.utc).isoformat(sep=" ", timespec="milliseconds").removesuffix("+00:00")
    time.sleep(0.003)
    return now


def archived(*servers: Server, write=()) -> None:
    """All that they have written so far is in the archive. `write`: one that each of them logs, where they lack partitions."""
    for server in servers:
        archive = Path(server.options["log_archive_dir"])
        time.sleep(0.02)
        begun = time.time() - 0.01  # the clock of files is that much behind
        with server.client() as c:
            c(*(write or ("SET", "last", random.random())))
            own = archive / c("CLUSTER", "MYID").decode()
        wait_for(
            "the log is archived",
            lambda own=own, begun=begun: any(path.stat().st_mtime >= begun for path in own.glob("*.wal")),
        )


def recovered(survivor: Server, *options) -> None:
    """Makes the stopped node a cluster of its own, and starts it."""
    code, text = run("--recover", survivor.directory, "--yes", *options)
    equal(code, 0, text)
    survivor.options.pop("join", None)
    survivor.start()
    wait_for("it leads itself", lambda: voters(survivor, 1))
