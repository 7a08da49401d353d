"""The part of tests/bench/run that is about connections on several cores: what the busiest thread has to do
for a request. That bounds what a machine with enough processors can do, whatever this one has."""
import statistics

from servers import KEYS, VALUE_BYTES, Server, load


def measure(server, test, clients, pipeline, requests):
    """(requests per second, microseconds of the busiest thread for one)."""
    before = server.thread_ns()
    rate, _ = load(server, requests, clients, pipeline, "-t", test, "-r", str(KEYS), "-d", str(VALUE_BYTES))
    busiest = max(ns - before.get(thread, 0) for thread, ns in server.thread_ns().items())
    return rate, busiest / requests / 1000


def cores(options):
    servers = {
        "8 of 8": Server("holdfast", ("--partitions", "8", "--cores", "8", "--spread-clients", "yes")),
        "1 of 8": Server("holdfast", ("--partitions", "1", "--cores", "8", "--rebalance", "no", "--spread-clients", "yes")),
        "1 of 1": Server("holdfast", ("--partitions", "1", "--cores", "1")),
        "redis": Server("redis"),
    }
    try:
        for server in servers.values():
            server.start()
            server.fill(KEYS)
        print("partitions of cores; µs: what the busiest thread takes for a request")
        print(f"{'':4}{'c':>5}{'P':>4}" + "".join(f"{name + '/s':>12}{'µs':>7}" for name in servers))
        for test in ("get", "set"):
            for clients, pipeline in ((50, 1), (200, 1), (50, 16)):
                requests = options.requests * (1 if pipeline == 1 else 5)
                results = {name: [] for name in servers}
                for _ in range(options.repeat):
                    for name, server in servers.items():
                        results[name].append(measure(server, test, clients, pipeline, requests))
                cells = ((statistics.median(column) for column in zip(*result)) for result in results.values())
                print(f"{test:4}{clients:5}{pipeline:4}" + "".join(f"{rate:12.0f}{us:7.2f}" for rate, us in cells),
                      flush=True)
    finally:
        for server in servers.values():
            server.close()
