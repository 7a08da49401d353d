"""The part of tests/bench/run about indexes. Their peer is a Redis whose client keeps sets and sorted sets itself."""

import argparse
import concurrent.futures
import contextlib
import itertools
import os
import random
import selectors
import socket
import statistics
import threading
import time
from collections.abc import Callable
from pathlib import Path

from own import await_rest
from servers import Server, encode, median_ratio

CLIENTS = 50
PIPELINE = 16
PAGE = b"""local page = {}
for i, key in ipairs(redis.call('ZRANGE', KEYS[1], ARGV[1], '+inf', 'BYSCORE', 'LIMIT', 0, 10)) do page[i] = {key, redis.call('HGETALL', key)} end
return page"""
Requests = list[list[bytes]]


def words(line: str) -> list[bytes]:
    return line.encode().split()


def write(number: int, keys: int) -> Requests:
    """An HSET, and what keeps the indexes of a Redis."""
    key = f"user:{number}"
    tags = {"mail": f"m{number}", "city": random.randrange(1000), "plan": random.randrange(5)}
    numbers = {"seen": random.randrange(keys), "age": random.randrange(100)}
    return [
        words(f"HSET {key} " + " ".join(f"{name} {value}" for name, value in (tags | numbers).items())),
        *(words(f"SADD {name}:{value} {key}") for name, value in tags.items()),
        *(words(f"ZADD {name} {value} {key}") for name, value in numbers.items()),
    ]


def rate(server: Server, pipelines: list[bytes]) -> float:
    """Operations a second. Each pipeline ends with a PING, so that its replies needn't be parsed."""
    with selectors.DefaultSelector() as selector:
        unsent, began = iter(pipelines), time.monotonic()
        tails = {socket.create_connection(("127.0.0.1", server.port)): b"" for _ in pipelines[:CLIENTS]}
        for link in tails:
            selector.register(link, selectors.EVENT_READ, link)
            link.sendall(next(unsent))
        while selector.get_map():
            for ready, _ in selector.select():
                link = ready.data
                got = link.recv(1 << 16)
                if not got or (got.startswith(b"-") and not tails[link]):
                    raise SystemExit(f"{server.kind} answers {got[:200]!r}")
                tails[link] = (tails[link] + got[-7:])[-7:].removesuffix(b"+PONG\r\n")
                if tails[link]:
                    continue
                if pipeline := next(unsent, b""):
                    link.sendall(pipeline)
                else:
                    selector.unregister(link)
                    link.close()
    return len(pipelines) * PIPELINE / (time.monotonic() - began)


def compare(name: str, loads: dict[Server, Callable[[], Requests]], options: argparse.Namespace) -> None:
    rates: dict[Server, list[float]] = {server: [] for server in loads}
    for _, (server, operation) in itertools.product(range(options.repeat), loads.items()):
        await_rest(next(iter(loads)))
        batches = ([request for _ in range(PIPELINE) for request in operation()] for _ in range(options.requests // PIPELINE))
        rates[server].append(rate(server, [b"".join(itertools.starmap(encode, [*batch, [b"PING"]])) for batch in batches]))
    medians = "".join(f"{statistics.median(results):10.0f}" for results in rates.values())
    print(f"  {name:44}{medians}{median_ratio(*rates.values()):8.2f}", flush=True)


def seconds_of(server: Server, line: str) -> float:
    began = time.monotonic()
    while (reply := server.command(*words(line))).startswith(b"-TRYAGAIN") and time.monotonic() < began + 120:
        time.sleep(0.01)
    if reply.startswith(b"-"):
        raise SystemExit(f"{line}: {reply!r}")
    return time.monotonic() - began


def lock_p99_ms(server: Server, seconds: float) -> float:
    times, end = [], time.monotonic() + seconds
    with socket.create_connection(("127.0.0.1", server.port)) as link:
        while (began := time.monotonic()) < end:
            link.sendall(encode(*words(f"LOCK lock:{began} me 1000")))
            link.recv(100)
            times.append(time.monotonic() - began)
    return 1000 * sorted(times)[len(times) * 99 // 100]


def locks_beside_searches(server: Server, seconds: float) -> None:
    one = seconds_of(server, "FT.SEARCH users @mail:{*x*}")
    slow = "FT.SEARCH users @mail:{x" + "|*x*" * max(1, round(0.05 / one)) + "}"
    alone, stop, searches = lock_p99_ms(server, seconds), threading.Event(), []

    def search() -> None:
        while not stop.is_set():
            searches.append(seconds_of(server, slow))

    thread = threading.Thread(target=search)
    thread.start()
    beside = lock_p99_ms(server, seconds)
    stop.set()
    thread.join()
    print(f"  p99 of LOCK: {alone:.2f} ms alone, {beside:.2f} ms beside searches of {1000 * statistics.median(searches):.0f} ms")


def measure(ours: Server, redis: Server, keys: int, options: argparse.Namespace) -> None:
    def any_key() -> int:
        return random.randrange(keys)

    ours.send(write(number, keys)[0] for number in range(keys))
    redis.send(request for number in range(keys) for request in write(number, keys))
    without = ours.used_bytes()
    seconds_of(ours, "FT.CREATE users PREFIX 1 user: SCHEMA mail TAG city TAG plan TAG seen NUMERIC age NUMERIC")
    ours.stop()
    start, first = ours.start(), seconds_of(ours, "FT.SEARCH users *")
    print(f"{keys} keys: the index takes {(ours.used_bytes() - without) / keys:.0f} bytes a key")
    print(f"  a start takes {start:.1f} s, and the first search {first:.1f} s more")
    sha = redis.command(b"SCRIPT", b"LOAD", PAGE).split()[1].decode()
    queries: dict[str, Callable[[], str]] = {
        "ten by a unique tag each": lambda: "@mail:{" + "|".join(f"m{any_key()}" for _ in range(10)) + "}",
        "the first ten of a range": lambda: f"@seen>={any_key()} SORTBY seen",
    }
    for name, query in queries.items():

        def search(query: Callable[[], str] = query) -> Requests:
            return [words(f"FT.SEARCH users {query()}")]

        compare(f"{name}, to a script", {ours: search, redis: lambda: [words(f"EVALSHA {sha} 1 seen {any_key()}")]}, options)
    locks_beside_searches(ours, 0.2 if options.smoke else 4)
    compare("HSET, to a MULTI", {ours: lambda: write(any_key(), keys)[:1], redis: lambda: [[b"MULTI"], *write(any_key(), keys), [b"EXEC"]]}, options)


def pings_ms(server: Server, is_over: Callable[[], bool]) -> list[float]:
    """In rising order."""
    times = [0.0]
    with socket.create_connection(("127.0.0.1", server.port)) as link:
        while not is_over():
            began = time.monotonic()
            link.sendall(b"PING\r\n")
            link.recv(100)
            times.append(1000 * (time.monotonic() - began))
            time.sleep(0.001)
    return sorted(times)


def bulk_load(server: Server, keys: int) -> None:
    vocabulary = [f"w{random.getrandbits(30):x}" for _ in range(20_000)]
    texts = [" ".join(random.choices(vocabulary, k=100)).encode() for _ in range(997)]
    writes = (encode(b"HSET", b"d:%d" % (n % 20_000), b"t", texts[n % 997]) for n in range(keys))
    pipelines = [b"".join(itertools.islice(writes, 100)) + encode(b"PING") for _ in range(keys // 100)]
    seconds_of(server, "FT.CREATE texts PREFIX 1 d: SCHEMA t TEXT")
    replies: list[bytes] = []
    with concurrent.futures.ThreadPoolExecutor() as pool:
        began, load = time.monotonic(), pool.submit(rate, server, pipelines)
        pings = pool.submit(pings_ms, server, load.done)
        while not load.done():
            replies.append(server.command(*words("FT.SEARCH texts absent")))
            time.sleep(0.02)
        load.result()
    seconds_of(server, "FT.SEARCH texts absent")
    failed = sum(reply.startswith(b"-") for reply in replies)
    print(f"  a bulk load writes {keys / (time.monotonic() - began):.0f} texts a second; {failed} of {len(replies)} searches fail; ", end="")
    print(f"PING takes {statistics.median(pings.result()):.1f} ms")


def new_words(server: Server, count: int) -> None:
    texts = [" ".join(f"w{random.getrandbits(40):x}ing" for _ in range(count)).encode() for _ in range(10)]
    seconds_of(server, "FT.CREATE words PREFIX 1 w: SCHEMA t TEXT")

    def write() -> None:
        for number, text in enumerate(texts):
            server.command(b"HSET", b"w:%d" % (number % 5), b"t", text)
        seconds_of(server, "FT.SEARCH words absent")

    with concurrent.futures.ThreadPoolExecutor() as pool:
        print(f"  beside texts with {count} new words, PING takes {pings_ms(server, pool.submit(write).done)[-1]:.0f} ms at most")


def many_indexes(server: Server, keys: int) -> None:
    """Beside strings, each covers one hash."""
    server.send([b"SET", b"s:%d" % n, b"v"] for n in range(keys))
    seconds = []
    for numbers in (range(1), range(1, 200)):
        server.send(words(line) for n in numbers for line in (f"HSET t{n}:1 a x", f"FT.CREATE i{n} PREFIX 1 t{n}: SCHEMA a TAG"))
        for _ in range(2):  # the first start also tidies the store
            server.stop()
            server.start()
        for n in range(numbers.stop):
            seconds_of(server, f"FT.SEARCH i{n} *")
        # With the threads that have ended.
        ticks = Path(f"/proc/{server.process.pid}/stat").read_text().rsplit(")")[-1].split()[11:13]
        seconds.append(sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK"))
    print(f"  beside {keys} strings, a start takes {seconds[0]:.2f} s of CPU time with one small index, and {seconds[1]:.2f} s with 200")


def searches_under_load(options: argparse.Namespace) -> None:
    size = 2000 if options.smoke else 200_000
    for program in (None, *options.other_build):
        print(program or "this build")
        for measure_one, count in ((bulk_load, size), (new_words, size // 5), (many_indexes, 5 * size)):
            with contextlib.closing(Server("holdfast", ["--cores", "1", "--partitions", "1"], program=program)) as server:
                server.start()
                measure_one(server, count)


def searches(options: argparse.Namespace) -> None:
    print(f"{f'c={CLIENTS} P={PIPELINE}':46}{'a second':>10}{'Redis':>10}{'ratio':>8}")
    for keys in (2000,) if options.smoke else (100_000, 1_000_000):
        with contextlib.closing(Server("holdfast", ["--cores", "1", "--partitions", "1"])) as ours, contextlib.closing(Server("redis")) as redis:
            ours.start()
            redis.start()
            measure(ours, redis, keys, options)
