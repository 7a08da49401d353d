"""The part of tests/bench/run that is about requests over several partitions: eight of them on two cores,
beside one partition and beside redis-server."""
import selectors
import socket
import statistics
import time

from servers import KEYS, VALUE_BYTES, Server, encode, load, median_ratio

CONNECTIONS = 50
# A hot queue: three keys in three partitions.
QUEUED = b"".join(encode(*words) for words in (
    (b"MULTI",), (b"LPUSH", b"queue", b"job"), (b"SADD", b"names", b"job"), (b"INCR", b"jobs"), (b"EXEC",)))
END_OF_EXEC = b"*3\r\n"


def transactions(server, pipeline, seconds):
    """As load(), of transactions; each connection has so many under way."""
    port, before = server.port, server.cpu_s()
    selector = selectors.DefaultSelector()
    tails = {}
    for _ in range(CONNECTIONS):
        s = socket.create_connection(("127.0.0.1", port), timeout=60)
        selector.register(s, selectors.EVENT_READ, [0])
        tails[s] = b""
        s.sendall(QUEUED * pipeline)
    done, began = 0, time.monotonic()
    while time.monotonic() < began + seconds:
        for key, _ in selector.select(1):
            s, answered = key.fileobj, key.data
            got = tails[s] + s.recv(1 << 18)
            answered[0] += got.count(END_OF_EXEC)
            done += got.count(END_OF_EXEC)
            # A mark that is cut in two is found with the next bytes.
            tails[s] = next((got[-n:] for n in (3, 2, 1) if END_OF_EXEC.startswith(got[-n:])), b"")
            if answered[0] >= pipeline:
                answered[0] -= pipeline
                s.sendall(QUEUED * pipeline)
    took = time.monotonic() - began
    for s in tails:
        s.close()
    with socket.create_connection(("127.0.0.1", port), timeout=60) as s:
        s.sendall(encode(b"DEL", b"queue"))
        s.recv(16)
    server.write_out()
    return done / took, (server.cpu_s() - before) / done * 1e6


def multi_partition(options):
    servers = {
        "8 partitions": Server("holdfast", ("--partitions", "8", "--cores", "2")),
        "1 partition": Server("holdfast", ("--partitions", "1", "--cores", "2")),
        "redis": Server("redis"),
    }
    mset = ("-t", "mset", "-r", str(KEYS), "-d", str(VALUE_BYTES))
    rows = [
        ("MSET of 10, P=1", lambda s: load(s, options.requests, CONNECTIONS, 1, *mset)),
        ("MSET of 10, P=16", lambda s: load(s, options.requests * 2, CONNECTIONS, 16, *mset)),
        ("EXEC, hot, P=1", lambda s: transactions(s, 1, 1 if options.smoke else 5)),
        ("EXEC, hot, P=16", lambda s: transactions(s, 16, 1 if options.smoke else 5)),
    ]
    try:
        for server in servers.values():
            server.start()
        print(f"{'':18}" + "".join(f"{name + '/s':>16}" for name in servers) + f"{'to 1':>8}{'to redis':>10}{'CPU to 1':>10}")
        for title, measure in rows:
            rates = {name: [] for name in servers}
            cpus = {name: [] for name in servers}
            for _ in range(options.repeat):
                for name, server in servers.items():
                    rate, cpu = measure(server)
                    rates[name].append(rate)
                    cpus[name].append(cpu)
            ours = rates["8 partitions"]
            print(f"{title:18}" + "".join(f"{statistics.median(rate):16.0f}" for rate in rates.values())
                  + f"{median_ratio(ours, rates['1 partition']):8.2f}{median_ratio(ours, rates['redis']):10.2f}"
                  + f"{median_ratio(cpus['8 partitions'], cpus['1 partition']):10.2f}",
                  flush=True)
    finally:
        for server in servers.values():
            server.close()
