"""Loopback ports for the servers of all harnesses.

Harnesses run side by side, and a port is free whenever its server restarts. So a port isn't only probed: one byte of a
common file is locked for it, until the process ends. All lie below those that the kernel gives to outgoing connections.
"""

import fcntl
import os
import random
import socket
import threading

CLUSTER_PORT_OFFSET = 10_000
FOR_NODES = range(11_000, 21_000)
FOR_SERVERS = range(20_000, 32_000)
TRIES = 1000

# The same file whatever TMPDIR is. Closing any descriptor of it would release all locks of the process, so there is only one.
_locks = open(f"/tmp/holdfast-test-ports-{os.getuid()}", "ab")
_taken: set[int] = set()
_mutex = threading.Lock()


def take() -> int:
    """A port that nobody else gets."""
    return _take_first(FOR_SERVERS, [0])


def take_for_nodes(count: int = 1) -> int:
    """The first of so many ports in a row. Their default cluster ports are taken, too."""
    return _take_first(FOR_NODES, [offset + node for offset in (0, CLUSTER_PORT_OFFSET) for node in range(count)])


def give_back(port: int) -> None:
    """Nobody listens there any more."""
    with _mutex:
        _release(port)


def give_back_all() -> None:
    with _mutex:
        for port in list(_taken):
            _release(port)


def _take_first(among: range, offsets: list[int]) -> int:
    with _mutex:
        for _ in range(TRIES):
            first = random.SystemRandom().choice(among)
            got = [first + offset for offset in offsets if _claim(first + offset)]
            if len(got) == len(offsets):
                return first
            for port in got:
                _release(port)
    raise RuntimeError(f"no free port between {among.start} and {among.stop}")


def _claim(port: int) -> bool:
    if port in _taken:
        return False
    try:
        fcntl.lockf(_locks, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, port)
        with socket.socket() as probe:
            probe.bind(("127.0.0.1", port))
    except OSError:
        _release(port)
        return False
    _taken.add(port)
    return True


def _release(port: int) -> None:
    _taken.discard(port)
    fcntl.lockf(_locks, fcntl.LOCK_UN, 1, port)
