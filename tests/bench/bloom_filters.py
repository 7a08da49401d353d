"""The part of tests/bench/run about Bloom filters. Their peers are SET and GET of short strings."""

import argparse

from json_documents import compare
from servers import Server


def bloom_filters(options: argparse.Namespace) -> None:
    server = Server("holdfast", ["--cores", "1", "--partitions", "1"])
    try:
        server.start()
        print(f"{'c=50':36}{'P':>4}{'a second':>10}{'peer':>10}{'ratio':>8}")
        runs, number = (options.requests, options.repeat), "__rand_int__"
        server.command(b"BF.RESERVE", b"reserved", b"0.01", b"10000000")
        for key in ("reserved", "growing"):
            # With three numbers nearly every item is new. One that isn't would write nothing.
            compare(server, f"BF.ADD, {key}, to SET", ("BF.ADD", key, number * 3), ("SET", number, "1"), *runs)
            compare(server, f"BF.EXISTS, {key}, to GET", ("BF.EXISTS", key, number * 3), ("GET", number), *runs)
    finally:
        server.close()
