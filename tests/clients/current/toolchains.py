"""Fetches the pinned libraries, builds the programs in build/clients, and runs them."""

import contextlib
import fcntl
import functools
import os
import queue
import shutil
import subprocess
import sys
import threading
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
sys.path += [str(ROOT / "tests/integration"), str(HERE.parent)]

from harness import clean_environment, equal, pause  # noqa: E402
from npm import install_node_modules  # noqa: E402

OUT = ROOT / "build/clients"
LIBRARIES = ROOT / "utils/clients"
JUDGE = "8.8"
DEADLINE_S = 200


def run(*command, cwd=None, **environment) -> str:
    """What a command prints, which has to succeed."""
    words = [str(word) for word in command]
    assert shutil.which(words[0]), f"{words[0]} is missing; tests/README.md lists what these tests need"
    done = subprocess.run(words, cwd=cwd, env=os.environ | environment, capture_output=True, text=True, timeout=900, check=False)
    equal(done.returncode, 0, f"{' '.join(words)[:300]}\n{done.stdout[-4000:]}{done.stderr[-4000:]}")
    return done.stdout


def build(name: str, sources: list[Path], make) -> Path:
    """A folder that make(folder) has filled since the sources last changed. Several processes may ask at once."""
    folder = OUT / name
    OUT.mkdir(parents=True, exist_ok=True)
    with (OUT / f"{name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        stamp = OUT / f"{name}.built"
        if not stamp.exists() or any(source.stat().st_mtime > stamp.stat().st_mtime for source in sources):
            stamp.unlink(missing_ok=True)
            shutil.rmtree(folder, ignore_errors=True)
            make(folder)
            stamp.touch()
    return folder


@functools.cache
def judge() -> str:
    """The redis-server that $REDIS_SERVER names, or else conda-forge's."""

    def install(folder: Path) -> None:
        run("micromamba", "create", "-y", "-p", folder, "-c", "conda-forge", f"redis-server={JUDGE}")

    server = os.environ.get("REDIS_SERVER") or str(build("redis", [], install) / "bin/redis-server")
    assert f"v={JUDGE}." in run(server, "--version"), f"{server} is no Redis {JUDGE}"
    return server


def jars_of(pom: Path, folder: Path) -> None:
    """The phase `validate` checks the versions of Java and Maven."""
    copy = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies"
    run("mvn", "-B", "-q", "-f", pom, "validate", copy, f"-DoutputDirectory={folder}")


@functools.cache
def java() -> list[str]:
    pom = HERE / "java/pom.xml"
    jars = build("jars", [pom], lambda folder: jars_of(pom, folder)) / "*"
    sources = [*(HERE / "java").glob("*.java"), *(LIBRARIES / "java/src").rglob("*.java")]
    classes = build("classes", [pom, *sources], lambda folder: run("javac", "-proc:none", "-cp", jars, "-d", folder, *sources))
    return ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx512m", "-cp", f"{classes}:{jars}"]


@functools.cache
def go() -> list[str]:
    def make(folder: Path) -> None:
        run("go", "vet", ".", cwd=HERE / "go")
        run("go", "build", "-o", folder / "checks", ".", cwd=HERE / "go")

    return [str(build("go", [*(HERE / "go").iterdir(), *(LIBRARIES / "go").iterdir()], make) / "checks")]


@functools.cache
def python(name="python", requirements="requirements.txt") -> list[str]:
    pinned = HERE / "python" / requirements

    def make(folder: Path) -> None:
        run(sys.executable, "-m", "venv", folder)
        run(folder / "bin/pip", "install", "-r", pinned)

    return [str(build(name, [pinned], make) / "bin/python")]


@functools.cache
def node() -> list[str]:
    install_node_modules()
    return ["env", f"NODE_PATH={HERE.parent / 'node_modules'}", "node"]


class Program:
    """A process that is talked to in lines."""

    def __init__(self, command: list, **environment):
        self.process = subprocess.Popen(
            [str(word) for word in command],
            env=clean_environment() | environment,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        self.output: list[str] = []
        self._lines: queue.Queue = queue.Queue()
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def _read(self) -> None:
        for line in self.process.stdout:
            if not line.startswith(("SLF4J", "redis: ")):  # what Jedis and go-redis log
                self.take(line)
        self._lines.put(None)

    def take(self, line: str) -> None:
        """Called for each line as it arrives, on the reader's thread."""
        self.output.append(line)
        self._lines.put(line.strip())

    @property
    def pid(self) -> int:
        return self.process.pid

    def pause(self) -> None:
        pause(self.process)

    def tell(self, line: str) -> None:
        print(line, file=self.process.stdin, flush=True)

    def hear(self) -> str:
        with contextlib.suppress(queue.Empty):
            if (line := self._lines.get(timeout=DEADLINE_S)) is not None:
                return line
        raise AssertionError("the program has ended, or hangs:\n" + "".join(self.output[-60:]))

    def await_line(self, wanted: str) -> None:
        while self.hear() != wanted:
            pass

    def __call__(self, line: str) -> str:
        self.tell(line)
        return self.hear()

    def finish(self) -> None:
        self.process.stdin.close()
        self._reader.join(DEADLINE_S)
        assert not self._reader.is_alive() and self.process.wait() == 0, "".join(self.output[:30] + self.output[30:][-30:])

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
