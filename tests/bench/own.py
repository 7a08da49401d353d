"""The part of tests/bench/run about commands that Redis doesn't have: what they cost beside a SET."""
import statistics
import time

from servers import KEYS, VALUE_BYTES, Server, load, median_ratio

VALUE = "v" * VALUE_BYTES
KEEP_MS = 1000
# redis-benchmark puts another number into each place. An id names a request together with its key,
# so one hardly ever comes again. Answers are kept for a second, so that it counts, too, what it
# costs to forget them.
REQUESTS = {
    "SET": ("SET", "key:__rand_int__", VALUE),
    "ONCE SET": ("ONCE", "__rand_int__", "PX", str(KEEP_MS), "SET", "key:__rand_int__", VALUE),
    "LOCK": ("LOCK", "lock:__rand_int__", "me", "600000"),
    "UNLOCK": ("UNLOCK", "lock:__rand_int__", "me"),
}


def await_rest(server):
    """Waits until it takes less than a twentieth of a processor, for ten seconds at most."""
    for _ in range(100):
        before = server.cpu_s()
        time.sleep(0.1)
        if server.cpu_s() - before < 0.005:
            return


def forgetting_cpu_s(server):
    """Waits until the answers of ONCE are forgotten, and returns what that has cost."""
    before = server.cpu_s()
    time.sleep(KEEP_MS / 1000)
    await_rest(server)
    return server.cpu_s() - before


def own(options):
    server = Server("holdfast")
    try:
        server.start()
        server.fill(KEYS)
        print("c=50; CPU of the server in s for a million requests, and beside that of SET")
        print(f"{'command':10}{'P':>4}{'a second':>10}{'cpu s/M':>10}{'ratio':>8}")
        for pipeline in (1, 16):
            requests = options.requests * (4 if pipeline > 1 else 1)
            results = {name: [] for name in REQUESTS}
            for _ in range(options.repeat):
                for name, arguments in REQUESTS.items():
                    rate, cpu = load(server, requests, 50, pipeline, "-r", str(KEYS), *arguments)
                    if arguments[0] == "ONCE":
                        cpu += forgetting_cpu_s(server) / requests * 1e6
                    results[name].append((rate, cpu))
                    server.write_out()
                    await_rest(server)  # else LevelDB's compaction would count for the next command
            set_cpus = [max(cpu, 1e-9) for _, cpu in results["SET"]]
            for name, runs in results.items():
                cpus = [cpu for _, cpu in runs]
                print(f"{name:10}{pipeline:4}{statistics.median(rate for rate, _ in runs):10.0f}"
                      f"{statistics.median(cpus):10.2f}{median_ratio(cpus, set_cpus):8.2f}", flush=True)
    finally:
        server.close()
