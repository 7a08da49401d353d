"""What the parts of tests/bench/run have in common: servers, their load, and how two are compared."""
import contextlib
import os
import shlex
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path.append(os.path.join(ROOT, "tests", "integration"))

import server_faults  # noqa: E402

HOLDFAST = os.environ.get("HOLDFAST", os.path.join(ROOT, "build", "holdfast"))
# The command that starts the peer. It may be one of another system: "chroot DIR valkey-server".
REDIS = shlex.split(os.environ.get("REDIS_SERVER", "redis-server"))
KEYS = 100_000
VALUE_BYTES = 64
START_DEADLINE_S = 120


taken_ports = set()


def free_port():
    """One that no other server here is to have: it may not listen yet."""
    while True:
        with socket.socket() as s:
            s.bind(("127.0.0.1", 0))
            port = s.getsockname()[1]
        if port not in taken_ports:
            taken_ports.add(port)
            return port


def encode(*args):
    return b"*%d\r\n" % len(args) + b"".join(b"$%d\r\n%s\r\n" % (len(a), a) for a in args)


@contextlib.contextmanager
def test_certificates():
    """A folder of certificates, elliptic ones."""
    with tempfile.TemporaryDirectory(prefix="holdfast-bench-certs-") as folder:
        subprocess.run([os.path.join(ROOT, "utils", "gen-test-certs"), folder], check=True)
        yield folder


class Server:
    """One server process on a directory of its own. With `certificates`, a folder, the load is encrypted."""

    def __init__(self, kind, extra=(), certificates=None, program=None):
        self.kind = kind
        self.program = [program] if program else [HOLDFAST] if kind == "holdfast" else REDIS
        self.extra = list(extra)
        self.load_flags = []
        self.tls_port = None
        if certificates:
            self.tls_port = free_port()
            self.extra += ["--tls-port", str(self.tls_port), "--tls-cert-file", f"{certificates}/server.crt",
                           "--tls-key-file", f"{certificates}/server.key",
                           "--tls-ca-cert-file", f"{certificates}/ca.crt"]
            self.load_flags = ["--tls", "-p", str(self.tls_port), "--cacert", f"{certificates}/ca.crt",
                               "--cert", f"{certificates}/client.crt", "--key", f"{certificates}/client.key"]
        self.root = REDIS[1].rstrip("/") if kind == "redis" and REDIS[0] == "chroot" else ""
        self.directory = tempfile.mkdtemp(prefix=f"holdfast-bench-{kind}-", dir=f"{self.root}/tmp" if self.root else None)
        self.port = free_port()
        self.process = None
        self._output = None  # of the process

    def start(self):
        """Returns the seconds until it answers."""
        began = time.monotonic()
        self.launch()
        self.wait_ready()
        return time.monotonic() - began

    def launch(self):
        if self.kind == "holdfast":
            command = [*self.program, "--port", str(self.port), "--dir", self.directory,
                       "--log-level", "warning"]
        else:
            command = [*self.program, "--port", str(self.port), "--dir", self.directory.removeprefix(self.root),
                       "--appendonly", "yes", "--appendfsync", "always", "--save", "",
                       "--auto-aof-rewrite-percentage", "0", "--loglevel", "warning"]
        self._output = tempfile.TemporaryFile()
        self.process = subprocess.Popen(command + self.extra, stdout=self._output, stderr=subprocess.STDOUT)

    def wait_ready(self):
        began = time.monotonic()
        while time.monotonic() - began < START_DEADLINE_S:
            if self.process.poll() is not None:
                raise SystemExit(f"{self.kind} ended with {self.process.returncode}\n{self._output_text()}")
            try:
                if self.command(b"PING").startswith(b"+PONG"):
                    return
            except OSError:
                time.sleep(0.002)
        raise SystemExit(f"{self.kind} did not start in {START_DEADLINE_S} s")

    def stop(self):
        if self.process is None:
            return
        has_ended = self.process.poll() is not None
        self.process.send_signal(signal.SIGTERM)
        try:
            self.process.wait(60)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
        code, self.process = self.process.returncode, None
        output = self._output_text()
        self._output.close()
        server_faults.check(code, output)
        if has_ended:
            raise SystemExit(f"{self.kind} had ended by itself with {code}\n{output}")

    def _output_text(self):
        self._output.seek(0)
        return self._output.read().decode(errors="replace")

    def close(self):
        try:
            self.stop()
        finally:
            shutil.rmtree(self.directory, ignore_errors=True)

    def command(self, *args):
        with socket.create_connection(("127.0.0.1", self.port), timeout=60) as s:
            s.sendall(encode(*args))
            return s.recv(1 << 16)

    def send(self, commands):
        """Commands, each of them answered by one line, through one connection, a batch at a time."""
        with socket.create_connection(("127.0.0.1", self.port), timeout=120) as s:
            batch, size = [], 0
            for command in commands:
                batch.append(encode(*command))
                size += len(batch[-1])
                if size >= 1 << 16:
                    self._exchange(s, batch)
                    batch, size = [], 0
            if batch:
                self._exchange(s, batch)

    def _exchange(self, connection, batch):
        connection.sendall(b"".join(batch))
        left, start_of_line = len(batch), True
        while left > 0:
            got = connection.recv(1 << 16)
            if not got or b"\n-" in got or (start_of_line and got[:1] == b"-"):
                raise SystemExit(f"{self.kind}: filling failed: {got[:80]!r}")
            left -= got.count(b"\n")
            start_of_line = got.endswith(b"\n")

    def fill(self, keys, value_bytes=VALUE_BYTES):
        """SETs `keys` distinct keys of 16 bytes, those that redis-benchmark takes with -r."""
        value = b"v" * value_bytes
        self.send((b"SET", b"key:%012d" % i, value) for i in range(keys))

    def cpu_s(self):
        return sum(self.thread_ns().values()) / 1e9

    def thread_ns(self):
        """What each thread has had of a processor."""
        tasks = f"/proc/{self.process.pid}/task"
        times = {}
        for thread in os.listdir(tasks):
            with open(f"{tasks}/{thread}/schedstat") as f:
                times[thread] = int(f.read().split()[0])
        return times

    def rss_bytes(self):
        with open(f"/proc/{self.process.pid}/statm") as f:
            return int(f.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")

    def peak_bytes(self):
        with open(f"/proc/{self.process.pid}/status") as f:
            return next(int(line.split()[1]) for line in f if line.startswith("VmHWM")) * 1024

    def info(self, section, field):
        for line in self.command(b"INFO", section).split(b"\r\n"):
            if line.startswith(field + b":"):
                return int(line.split(b":")[1])
        return None

    def used_bytes(self):
        """What the server itself counts as used, for data and around it."""
        return self.info(b"memory", b"used_memory")

    def write_out(self):
        """What was prepared costs nothing later: Redis has it in its log, Holdfast also in LevelDB."""
        if self.kind == "holdfast" and not self.command(b"DEBUG", b"RELOAD").startswith(b"+OK"):
            raise SystemExit("holdfast: SAVE failed")

    def writes_behind(self):
        """Whether there are changes in the log that LevelDB doesn't hold yet."""
        return self.kind == "holdfast" and self.info(b"holdfast", b"persister_pending_bytes") != 0


def benchmark_rate(port, requests, clients, pipeline, *args):
    """Requests per second of redis-benchmark."""
    done = subprocess.run(
        ["redis-benchmark", "-p", str(port), "-c", str(clients), "-P", str(pipeline), "-n",
         str(requests), "--csv", *args],
        capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise SystemExit(f"redis-benchmark failed for {args}: {done.stderr[-500:]}")
    if len(lines := done.stdout.splitlines()) > 1:
        # From the right, since the first column has the command, with its quotes and commas unescaped.
        row = dict(zip(*(reversed(line.replace('"', "").split(",")) for line in (lines[0], lines[-1]))))
        return float(row["rps"])
    raise SystemExit(f"redis-benchmark printed nothing for {args}")


def load(server, requests, clients, pipeline, *args):
    """(requests per second, server CPU seconds per million requests) of redis-benchmark."""
    before = server.cpu_s()
    rate = benchmark_rate(server.port, requests, clients, pipeline, *server.load_flags, *args)
    return rate, (server.cpu_s() - before) / requests * 1e6


def median_ratio(ours, theirs):
    return statistics.median(a / b for a, b in zip(ours, theirs) if b > 0)


def settle(server):
    """Waits until write-behind has caught up and resident memory has stopped moving for six seconds:
    an allocator gives memory back slowly."""
    deadline = time.monotonic() + 60
    seen = []
    while time.monotonic() < deadline:
        if server.writes_behind():
            seen = []
        seen = [*seen[-4:], server.rss_bytes()]
        if len(seen) == 5 and max(seen) - min(seen) < 1 << 20:
            return
        time.sleep(1.5)
