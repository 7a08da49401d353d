"""Scenarios that all of Holdfast's own libraries have to pass, and a proxy for their faults.

For each library a small program takes orders, one a line, and prints the reply or the error's name. `& ORDER` runs one in the
background, and `cancel MILLISECONDS ORDER` cancels it in the language's own way.
"""

import contextlib
import functools
import select
import socket
import socketserver
import threading
import time

from toolchains import HERE, LIBRARIES, Program, go, java, node, python

import layouts
from harness import Server, test

OF_PYTHON = ["env", f"PYTHONPATH={LIBRARIES / 'python'}"]
IN_PYTHON = HERE / "python/own_library.py"
DRIVERS = {
    "go": lambda: [*go(), "own"],
    "java": lambda: [*java(), "OwnLibrary"],
    "node": lambda: [*node(), HERE / "node/own-library.js"],
    "python": lambda: [*OF_PYTHON, *python(), IN_PYTHON],
    "python_of_debian": lambda: [*OF_PYTHON, "/usr/bin/python3", IN_PYTHON],
    "asyncio": lambda: [*OF_PYTHON, *python(), IN_PYTHON, "asyncio"],
    "asyncio_of_debian": lambda: [*OF_PYTHON, "/usr/bin/python3", IN_PYTHON, "asyncio"],
}


def program_of(library: str, ports: list[int], timeout_ms=30_000, answer_ms=2000, **options) -> Program:
    """The options are username, password, db, pool, tls, and ca: the file of the certificate that is trusted."""
    named = options | {"timeout_ms": timeout_ms, "answer_ms": answer_ms}
    environment = {f"OWN_{name.upper()}": str(value) for name, value in named.items()}
    return Program(DRIVERS[library](), HOLDFAST_NODES=layouts.addresses(ports), **environment)


def scenario_of(*libraries: str):
    """Registers a test for each driver whose name begins so. It gets a function that starts the library's program."""

    def register(function) -> None:
        def run(library: str) -> None:
            with contextlib.ExitStack() as stack:
                function(lambda *arguments, **options: stack.enter_context(program_of(library, *arguments, **options)))

        for library in DRIVERS:
            if library.startswith(libraries):
                bound = functools.partial(run, library)
                bound.__name__ = f"{library}_{function.__name__}"
                test(900)(bound)

    return register


scenario = scenario_of(*DRIVERS)


def blocked(client) -> int:
    return int(client.info("clients")["blocked_clients"])


def stays(what: str, condition, seconds: float) -> None:
    until = time.monotonic() + seconds
    while time.monotonic() < until:
        assert condition(), what
        time.sleep(0.1)


class Proxy(socketserver.ThreadingTCPServer):
    """Passes requests on. The next replies that contain `marker` are replaced by `faults`; None closes.

    Each reply takes `delay_s`. A connection falls silent after a request that contains `silencer`.
    """

    daemon_threads = True
    request_queue_size = 128

    def __init__(self, server: Server, port=None):
        super().__init__(("127.0.0.1", 0), None)
        self.to, self.port = port or server.port, self.server_address[1]
        self.marker, self.faults, self.delay_s, self.silencer = b"", [], 0, None
        self.requests: list[bytearray] = []  # of each connection
        self._silent = 0
        self._lock = threading.Lock()
        self._closed = threading.Event()
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()

    def silence(self, and_next=0) -> None:
        """The open connections carry nothing more, not even their end, as when a machine behind one address dies."""
        self._silent = len(self.requests) + and_next

    def count(self, part: bytes) -> int:
        return sum(requests.count(part) for requests in self.requests)

    def finish_request(self, request, _address) -> None:
        with self._lock:
            number, requests = len(self.requests), bytearray()
            self.requests.append(requests)
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.to)) as server:
            while True:
                for source in select.select([request, server], [], [])[0]:
                    if number < self._silent or (self.silencer and self.silencer in requests):
                        self._closed.wait()
                        return
                    data = source.recv(65536)
                    if source is request:
                        requests += data
                    elif self.faults and self.marker in data:
                        fault = self.faults.pop(0)
                        data = fault and data.replace(self.marker, fault)
                    if not data:
                        return
                    time.sleep(self.delay_s if source is server else 0)
                    (request if source is server else server).sendall(data)

    def server_close(self) -> None:
        self._closed.set()
        self.shutdown()
        super().server_close()
