#!/usr/bin/env python3
"""What saves time on the way of a request: a core that writes the log, direct writes, replies that leave together."""

# also under: asan tsan

import ctypes
import os
import re
import signal
import subprocess
from pathlib import Path

from harness import SANITIZER, Server, equal, main, skip, skip_part, temp_dir, test, wait_for
from resp import Client
from small_disk import SHIM

# The same on all architectures.
IO_URING_SETUP, IO_URING_ENTER = 425, 426


def figure(c: Client, name: str) -> int:
    return int(c.info("holdfast")[name])


def preloaded(name: str) -> str:
    library = temp_dir() / f"{name}.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, Path(__file__).with_name(f"{name}.c")], check=True)
    return str(library)


def count_until_cores_write(c: Client) -> int:
    before = figure(c, "wal_frames_by_cores")
    wait_for("a core has written", lambda: [c("INCR", "n") for _ in range(50)] and figure(c, "wal_frames_by_cores") > before)
    return c("INCR", "n")


@test
def what_a_core_has_written_is_there_after_a_crash():
    for cores in (1, 4):
        server = Server(cores=cores, partitions=cores, log_writer="core")
        with server.client() as c:
            last = count_until_cores_write(c)
        server.kill()
        with server.start(log_writer="thread").client() as c:
            equal([c("INCR", "n") for _ in range(100)][0], last + 1)
            equal(figure(c, "wal_frames_by_cores"), 0)


@test
def a_core_leaves_the_log_to_its_thread_while_clients_read():
    with Server(cores=1, partitions=1).client() as c:
        before = figure(c, "wal_frames_by_cores")
        for _ in range(200):
            c.pipeline([("GET", "other"), ("INCR", "n")])
        equal(figure(c, "wal_frames_by_cores"), before)


@test
def reads_go_on_while_the_frame_of_a_core_hangs():
    if SANITIZER:
        skip("a sanitizer has to be the first library that is loaded")
    stall = temp_dir() / "stall"
    server = Server(cores=1, partitions=1, log_writer="core", start=False)
    server.launch({"LD_PRELOAD": str(SHIM), "SHIM_STALL": str(stall)})
    server.wait_ready()
    with server.client() as c, server.client() as reader:

        def hangs_in_a_core() -> bool:
            last = count_until_cores_write(c)
            by_thread = figure(reader, "wal_frames") - figure(reader, "wal_frames_by_cores")
            stall.touch()
            c.send("INCR", "n")
            assert c.is_silent(0.05)
            equal(reader("GET", "other"), None)
            # A frame of a core counts from its beginning, and all frames from their end.
            was_begun = figure(reader, "wal_frames") - figure(reader, "wal_frames_by_cores") < by_thread
            reader.send("INCR", "n")
            stall.unlink()
            equal([c.read(), reader.read()], [last + 1, last + 2])
            return was_begun

        wait_for("it was a core's frame", hangs_in_a_core)
    equal(server.terminate(), 0)


def disk_takes_direct_writes() -> bool:
    try:
        os.close(os.open(temp_dir() / "direct", os.O_CREAT | os.O_WRONLY | os.O_DIRECT))
    except OSError:
        return False
    return True


def writes_directly(server: Server) -> bool:
    process = Path(f"/proc/{server.process.pid}")
    (log,) = (fd.name for fd in (process / "fd").iterdir() if os.path.realpath(fd).endswith(".wal"))
    return int(re.search(r"flags:\s*(\d+)", (process / "fdinfo" / log).read_text())[1], 8) & os.O_DIRECT != 0


@test
def the_log_bypasses_the_page_cache_where_it_can_and_is_whole_either_way():
    ways = [({}, "fsync", disk_takes_direct_writes()), ({}, "os", False)]
    if not ways[0][2]:
        skip_part("direct writes", "the file system of temporary files refuses them")
    if SANITIZER:
        skip_part("refused direct writes", "a sanitizer has to be the first library that is loaded")
    else:
        library = preloaded("refuse_direct")
        ways += [({"LD_PRELOAD": library, "REFUSED_CALL": call}, "fsync", False) for call in ("fcntl", "pread", "pwritev")]
    # Within a block, over the ends of blocks, and more than is written at once.
    values = [os.urandom(size) for size in (1, 4000, 90, 70_000, 3, 5_000_000, 7, 4096, 1)]
    for environment, durability, is_direct in ways:
        server = Server(start=False, durability=durability, flush_interval_ms=600_000)
        server.launch(environment)
        server.wait_ready()
        with server.client() as c:
            for i, value in enumerate(values):
                c("SET", i, value)
        equal(writes_directly(server), is_direct)
        server.kill()
        with server.start().client() as c:
            assert c("MGET", *range(len(values))) == values
        equal(server.terminate(), 0)


def answer_many_in_one_turn(server: Server) -> int:
    """How often io_uring was called for that."""
    clients = [server.client() for _ in range(200)]
    for each in clients:
        each("PING")
    for size in (1, 3000, 10_000):
        server.pause()
        for i, each in enumerate(clients):
            each.send("ECHO", str(i) * size)
        server.process.send_signal(signal.SIGCONT)
        equal([each.read() for each in clients], [b"%d" % i * size for i in range(len(clients))])
    return figure(clients[0], "io_uring_calls")


def kernel_has_io_uring() -> bool:
    parameters = (ctypes.c_uint32 * 30)()
    parameters[2] = 1 << 7  # IORING_SETUP_SUBMIT_ALL
    ring = ctypes.CDLL(None).syscall(IO_URING_SETUP, 1, parameters)
    if ring >= 0:
        os.close(ring)
    return ring >= 0


@test
def replies_leave_together_where_the_kernel_allows_it():
    if not kernel_has_io_uring():
        skip_part("replies by io_uring", "the kernel refuses io_uring")
    equal(answer_many_in_one_turn(Server(cores=1, partitions=1)) > 0, kernel_has_io_uring())
    equal(answer_many_in_one_turn(Server(cores=1, partitions=1, io_uring="no")), 0)


@test
def replies_leave_one_by_one_where_it_refuses():
    if SANITIZER:
        skip("a sanitizer has to be the first library that is loaded")
    library = preloaded("refuse_io_uring")
    for call, tries in ((IO_URING_SETUP, 0), (IO_URING_ENTER, int(kernel_has_io_uring()))):
        server = Server(cores=1, partitions=1, start=False)
        server.launch({"LD_PRELOAD": library, "REFUSED_CALL": str(call)})
        server.wait_ready()
        equal(answer_many_in_one_turn(server), tries)


main()
