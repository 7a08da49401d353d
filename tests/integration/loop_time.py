"""The CPU time of a server's event loops: a clock that other processes and its own background work don't advance."""

from pathlib import Path

from harness import Server


def loop_clock(server: Server):
    """Returns a function that tells the seconds so far. The kernel counts them every few milliseconds."""
    process = Path(f"/proc/{server.pid}")
    # The loops keep the name of the process. Threads for the background have names of their own.
    loops = [thread for thread in (process / "task").iterdir() if thread_name(thread) == thread_name(process)]
    return lambda: sum(int((loop / "schedstat").read_text().split()[0]) for loop in loops) / 1e9


def thread_name(thread: Path) -> str:
    """Empty when it has ended."""
    try:
        return (thread / "comm").read_text()
    except (FileNotFoundError, ProcessLookupError):
        return ""
