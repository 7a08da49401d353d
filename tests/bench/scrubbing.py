"""The part of tests/bench/run about what a node reads by itself to find damage."""

import argparse
import time

from servers import Server, settle


def scrubbing(options: argparse.Namespace) -> None:
    server = Server("holdfast", ["--cores", "1", "--partitions", "1", "--scrub-interval", "0"])
    keys, seconds = (1000, 0.5) if options.smoke else (2_000_000, 20)
    try:
        server.start()
        server.fill(keys)
        settle(server)
        for name, interval in (("idle", b"0"), ("scrubbing", b"1")):
            server.command(b"CONFIG", b"SET", b"scrub-interval", interval)
            before = server.cpu_s()
            time.sleep(seconds)
            share, rate = (server.cpu_s() - before) / seconds, int(server.info(b"persistence", b"scrub_bytes")) / seconds
            print(f"{name:12}{share:7.1%} of a core{rate / 2**20:7.1f} MB a second")
    finally:
        server.close()
