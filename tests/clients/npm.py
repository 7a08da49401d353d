"""The Node.js modules of the tests."""

import fcntl
import shutil
import subprocess
from pathlib import Path

HERE = Path(__file__).resolve().parent
INSTALL_DEADLINE_S = 300


class NotUsable(Exception):
    """Why a client can't be tried at all."""


def install_node_modules() -> None:
    """Exactly what package-lock.json names, once, also when several tests ask at the same time."""
    lock, stamp = HERE / "package-lock.json", HERE / "node_modules/.installed"
    with lock.open() as held:
        fcntl.flock(held, fcntl.LOCK_EX)
        if stamp.exists() and stamp.read_bytes() == lock.read_bytes():
            return
        if shutil.which("npm") is None:
            raise NotUsable("there is no npm")
        # With the optional packages, since TypeScript's compiler for each platform is one.
        command = ["npm", "ci", "--no-audit", "--no-fund", "--ignore-scripts"]
        done = subprocess.run(command, cwd=HERE, capture_output=True, text=True, timeout=INSTALL_DEADLINE_S, check=False)
        if done.returncode != 0:
            raise NotUsable("npm ci failed:\n" + done.stderr)
        shutil.copy(lock, stamp)
