"""Containers without Docker: the files of the image as root folder of a process with namespaces of its own."""

import functools
import json
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

import server_faults
from harness import BINARY, ROOT, SANITIZER, equal, skip, temp_dir, wait_for

sys.path.insert(0, str(ROOT / "tests/torture"))
from network import Namespaces  # noqa: E402

PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"  # Docker's


def skip_without_containers() -> None:
    if SANITIZER:
        skip("a sanitizer's libraries are no part of the image")
    if os.geteuid() != 0 or not Namespaces.works():
        skip("containers need root and network namespaces")


class Image:
    """The last stage of utils/Dockerfile."""

    def __init__(self, binary=BINARY):
        self._folder = tempfile.TemporaryDirectory(prefix="holdfast-image-")
        self.files = Path(self._folder.name) / "root"
        subprocess.run([ROOT / "utils/image-files", binary, self.files], check=True)
        text = (ROOT / "utils/Dockerfile").read_text().replace("\\\n", " ")
        last = text[text.index("FROM scratch") :]
        self.environment = dict(re.findall(r"^ENV (\w+)=(\S+)$", last, re.M))
        self.user = re.search(r"^USER (\d+:\d+)$", last, re.M)[1]
        self.entrypoint = json.loads(re.search(r"^ENTRYPOINT (.+)$", last, re.M)[1])
        self.health = json.loads(re.search(r"^HEALTHCHECK .*?CMD (.+)$", last, re.M)[1])


image = functools.cache(Image)


class Container:
    def __init__(self, environment: dict[str, str], namespace: str | None = None, words: tuple[str, ...] = (), binary=BINARY):
        self.image = image(binary)
        self.user = self.image.user
        self.init: tuple[str, ...] = ()  # the words before the entrypoint
        self.namespace = namespace
        self.words = words
        self.environment = {"PATH": PATH, **self.image.environment, **environment}
        self.root = temp_dir() / "root"
        subprocess.run(["cp", "-a", self.image.files, self.root], check=True)
        self.log = self.root.with_name("log")
        self.process: subprocess.Popen | None = None

    def _as_user(self, *command: str) -> list[str]:
        return ["chroot", f"--userspec={self.user}", str(self.root), *command]

    def start(self) -> None:
        enter = ["ip", "netns", "exec", self.namespace] if self.namespace else []
        apart = ["unshare", "--mount", "--pid", "--fork", "--kill-child", f"--mount-proc={self.root}/proc"]
        with self.log.open("ab") as log:
            command = [*enter, *apart, *self._as_user(*self.init, *self.image.entrypoint, *self.words)]
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=self.environment)

    def _first(self) -> str:
        """The process that is number 1 inside."""
        children = Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children")
        return wait_for("it has begun", lambda: children.read_text().split())[0]

    def run(self, *command: str) -> subprocess.CompletedProcess:
        """As `docker exec` does."""
        enter = ["nsenter", "--target", self._first(), "--mount", "--pid", "--net"]
        return subprocess.run([*enter, *self._as_user(*command)], env=self.environment, capture_output=True, text=True, timeout=60, check=False)

    def is_healthy(self, probe: list[str] | None = None) -> bool:
        assert self.process.poll() is None, self.log.read_text()
        return self.run(*(probe or self.image.health)).returncode == 0

    def kill(self) -> None:
        """Ends everything inside. It would outlive `unshare`, whose signal doesn't reach another user's process."""
        if self.process is not None and self.process.poll() is None:
            subprocess.run(["kill", "-KILL", self._first()], check=True)
            self.process.wait(30)
        if self.process is not None:
            server_faults.check(self.process.returncode, self.log.read_bytes())

    def stop(self) -> None:
        subprocess.run(["kill", "-TERM", self._first()], check=True)
        equal(self.process.wait(30), 0, self.log.read_text())
        server_faults.check(0, self.log.read_bytes())
