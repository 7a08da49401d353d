"""The part of tests/bench/run about JSON documents. Their peers are strings with the same text, and smaller documents."""

import argparse
import json
import statistics

from own import await_rest
from servers import Server, load, median_ratio

DOCUMENTS = 10_000
Request = tuple[str, ...]


def document(kilobytes: int) -> str:
    """Ten rows of four members for each kilobyte."""
    row = {"n": 1000, "name": "A teapot of cast iron, with a bamboo handle", "price": 24.95, "tags": ["tea", "gift"]}
    return json.dumps({"rows": [row] * (10 * kilobytes)}, separators=(",", ":"))


def compare(server: Server, name: str, ours: Request, peer: Request, requests: int, repeat: int) -> None:
    for pipeline in (1, 16):
        rates: dict[Request, list[float]] = {ours: [], peer: []}
        for _ in range(repeat):
            for request, results in rates.items():
                results.append(load(server, requests * (3 if pipeline > 1 else 1), 50, pipeline, "-r", str(DOCUMENTS), *request)[0])
                server.write_out()
                await_rest(server)
        medians = "".join(f"{statistics.median(results):10.0f}" for results in rates.values())
        print(f"{name:36}{pipeline:4}{medians}{median_ratio(rates[ours], rates[peer]):8.2f}", flush=True)


def increment(server: Server, kilobytes: int) -> Request:
    key = f"rows:{kilobytes}"
    server.send([(b"JSON.SET", key.encode(), b"$", document(kilobytes).encode())])
    return "JSON.NUMINCRBY", key, f"$.rows[{7 * kilobytes}].n", "1"


def json_documents(options: argparse.Namespace) -> None:
    server = Server("holdfast", ["--cores", "1", "--partitions", "1"])
    try:
        server.start()
        print(f"{'c=50':36}{'P':>4}{'a second':>10}{'peer':>10}{'ratio':>8}")
        for scale in (1,) if options.smoke else (1, 10):
            text, runs = document(scale), (options.requests // min(scale, 3), options.repeat)
            ours, peer = "document:__rand_int__", "string:__rand_int__"
            compare(server, f"JSON.SET of {scale} KB, to SET", ("JSON.SET", ours, "$", text), ("SET", peer, text), *runs)
            compare(server, f"JSON.GET of {scale} KB, to GET", ("JSON.GET", ours), ("GET", peer), *runs)
            large = increment(server, 1000 * scale)
            server.write_out()
            for _ in range(20):
                server.command(*(word.encode() for word in large))
            logged = server.info(b"holdfast", b"persister_pending_bytes") / 20
            compare(server, f"a number in {scale} MB, to one in 1 KB", large, increment(server, 1), options.requests, options.repeat)
            print(f"    its entry in the log has {logged:.0f} bytes")
    finally:
        server.close()
