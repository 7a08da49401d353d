"""The part of tests/bench/run about standby zones."""

import argparse
import contextlib
import statistics
import subprocess
import sys
import time
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parent.parent / "integration"))
import harness  # noqa: E402
from nodes import leader_of  # noqa: E402
from regions import Regions  # noqa: E402

ROUND_TRIP_MS = 80


@contextlib.contextmanager
def two_regions(round_trip_ms: int | None):
    try:
        with Regions(round_trip_ms) as regions:
            yield regions
    finally:
        harness.discard_servers()


def begin_load(server, seconds: float) -> subprocess.Popen:
    words = [harness.ROOT / "build/release/load", "--port", str(server.port), "--command", "set", "--seconds", str(seconds)]
    return subprocess.Popen(words, stdout=subprocess.PIPE, text=True)


def figures_of(load: subprocess.Popen) -> dict[str, float]:
    figures = {name: float(value) for name, value in (word.split("=") for word in load.communicate()[0].split())}
    return figures | {"errors": sum(value for name, value in figures.items() if name.startswith("error_"))}


def longest_until_read_ms(regions: Regions, seconds: float) -> float:
    """From sending a write until a standby has answered with it, beside 5000 other writes a second."""
    leader, began, sent, times = leader_of(regions.east), time.monotonic(), 0, []
    with leader.client() as others, leader.client() as writer, regions.west[0].client() as reader:

        def write_others():
            nonlocal sent
            time.sleep(max(0, began + sent / 5000 - time.monotonic()))
            others.pipeline([("SET", f"other{sent + i}", "x" * 64) for i in range(50)])
            sent += 50

        reader("READONLY")
        with harness.working(write_others):
            while (now := time.monotonic()) < began + seconds:
                writer("SET", "watched", len(times))
                harness.equal(int(reader("GET", "watched")), len(times))
                times.append(time.monotonic() - now)
        own = reader.info("everything")["follower_reads"]
    print(f"  {sent / (time.monotonic() - began):.0f} other writes a second; {own} of {len(times)} reads from the standby's copy")
    return max(times) * 1000


def one_pair(seconds: float) -> dict[str, float]:
    with two_regions(None) as regions:
        near = figures_of(begin_load(leader_of(regions.east), seconds))
    with two_regions(ROUND_TRIP_MS) as regions:
        far = figures_of(begin_load(leader_of(regions.east), seconds))
        read_ms = longest_until_read_ms(regions, seconds)
        loads = [begin_load(side[0], 2 * seconds) for side in (regions.east, regions.west)]
        time.sleep(seconds / 5)
        began = time.monotonic()
        regions.switch(regions.west)
        switch_s = time.monotonic() - began
        switched = [figures_of(load) for load in loads]
        regions.link.is_cut = True
        cut = figures_of(begin_load(leader_of(regions.west), seconds))
    return {
        "standbys nearby: writes a second": near["ops_per_second"],
        "standbys nearby: p99, ms": near["p99"] / 1000,
        "distant: ratio of the rate": far["ops_per_second"] / near["ops_per_second"],
        "distant: ratio of p99": far["p99"] / near["p99"],
        "link cut: ratio of the rate": cut["ops_per_second"] / near["ops_per_second"],
        "link cut: ratio of p99": cut["p99"] / near["p99"],
        "longest until read at a standby, ms": read_ms,
        "switch: seconds": switch_s,
        "switch: longest request, ms": max(one["max"] for one in switched) / 1000,
        "errors": sum(one["errors"] for one in (near, far, cut, *switched)),
    }


def standbys(options: argparse.Namespace) -> None:
    pairs = [one_pair(0.5 if options.smoke else 5) for _ in range(options.repeat)]
    print(f"{'':40}{'median':>10}{'least':>10}{'most':>10}")
    for name in pairs[0]:
        values = [pair[name] for pair in pairs]
        print(f"{name:40}{statistics.median(values):10.2f}{min(values):10.2f}{max(values):10.2f}")
