"""Bytes that go bad in the stores, and the comparison of all copies."""

import contextlib
import random
import time
from pathlib import Path

from resp import Client, Closed


def flip_a_byte(directory: Path, dice: random.Random) -> bool:
    """In a file of one of a node's stores, mostly a table. False: it has just gone, or is empty."""
    with contextlib.suppress(FileNotFoundError, IndexError, ValueError):
        pattern = dice.choice(["*.ldb"] * 4 + ["*.log", "MANIFEST-*", "*.values"])
        with dice.choice(sorted(directory.rglob(pattern))).open("r+b") as file:
            at = file.seek(dice.randrange(file.seek(0, 2)))
            byte = file.read(1)[0]
            file.seek(at)
            file.write(bytes([byte ^ 0xFF]))
        return True
    return False


def wait_until_sound(node, seconds: float) -> list[str]:
    """Until a whole pass of its scrubber has found nothing. What is wrong."""
    ends = {"0"}
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError, Closed), Client(node.port, host=node.host, timeout=5) as client:
            info = client.info("persistence")
            ends = ends | {info["scrub_last_time"]} if info["stores_damaged"] == "0" else {"0"}
            if len(ends) > 3:  # the second pass that was seen may have begun before this call
                return []
        time.sleep(0.1)
    return [f"{node} has no sound stores after {seconds} s\n{node.log_tail()}"]


def check_copies(node, seconds: float) -> list[str]:
    """What is wrong. Copies that are on their way get time; one difference is enough."""
    deadline = time.monotonic() + seconds
    with Client(node.port, host=node.host, timeout=seconds, resp=3) as client:
        while True:
            bad = [one for one in client("CLUSTER", "CHECK") if one[b"status"] != b"equal"]
            if not bad or any(one[b"differences"] for one in bad) or time.monotonic() > deadline:
                return [f"CLUSTER CHECK: {one}" for one in bad]
            time.sleep(0.2)
