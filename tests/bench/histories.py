"""The parts of tests/bench/run that are about histories: what they cost a write, ranges, and feeds."""
import contextlib
import os
import selectors
import socket
import statistics
import subprocess
import time

from clients import connections_that_fit
from own import await_rest
from servers import KEYS, ROOT, VALUE_BYTES, Server, encode, load, median_ratio, settle

LOAD = os.path.join(ROOT, "build", "release", "load")
HOUR = b"3600000"
# Of one length. Keys with a hash tag lie in one partition, so they have their like without a history.
PLAIN, WITHOUT_TAG, PLAIN_TAG, WITH_TAG = b"key1:", b"key2:", b"{k1}:", b"{k2}:"
KINDS = {"no hash tag": (WITHOUT_TAG, PLAIN), "hash tag": (WITH_TAG, PLAIN_TAG)}
RANGE_KEYS = 10_000
FEEDS, CHANGES_A_SECOND = 1000, 100
UNREAD_BYTES, UNREAD_VALUE_BYTES = 1 << 30, 100_000
DEADLINE_S = 60


@contextlib.contextmanager
def keeping():
    """A server with a history of each kind."""
    with contextlib.closing(Server("holdfast")) as server:
        server.start()
        server.send((b"HISTORY", b"KEEP", prefix, HOUR) for prefix, _ in KINDS.values())
        yield server


def names(prefix, count):
    """Those that redis-benchmark takes with -r."""
    return [b"%s%012d" % (prefix, i) for i in range(count)]


def connect(server):
    connection = socket.create_connection(("127.0.0.1", server.port), timeout=DEADLINE_S)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection


def exchange(connection, requests):
    """Returns the replies as they came. A PING behind them tells where they end."""
    connection.sendall(requests + encode(b"PING"))
    got = bytearray()
    while not got.endswith(b"+PONG\r\n"):
        data = connection.recv(1 << 20)
        got += data
        if not data or got.startswith(b"-"):
            raise SystemExit(f"holdfast: {requests[:60]!r} was answered {bytes(got[:200])!r}")
    return got


# --- Writes and ranges --------------------------------------------------------------------------


def cpu_of_set(server, prefix, requests, keys, pipeline):
    """Seconds for a million, until LevelDB has them and rests: most of what a history costs comes behind the reply."""
    before = server.cpu_s()
    load(server, requests, 50, pipeline, "-r", str(keys), "SET", prefix.decode() + "__rand_int__", "v" * VALUE_BYTES)
    answered = server.cpu_s()
    server.write_out()
    await_rest(server)
    return [(then - before) / requests * 1e6 for then in (answered, server.cpu_s())]


def history_writes(options):
    keys = 2000 if options.smoke else KEYS
    print(f"SET, c=50, {keys} keys; CPU of the server in s for a million: until the last reply, and until LevelDB rests")
    print(f"{'history':12}{'P':>4}{'replied':>9}{'none':>8}{'ratio':>7}{'stored':>9}{'none':>8}{'ratio':>7}")
    for kind, prefixes in KINDS.items():
        # A server for each, or compactions of the past would count for the keys that have none.
        with keeping() as server, contextlib.closing(Server("holdfast")) as plain:
            plain.start()
            pairs = list(zip((server, plain), prefixes))
            for each, prefix in pairs:
                each.send((b"SET", name, b"v" * VALUE_BYTES) for name in names(prefix, keys))
                each.write_out()
                await_rest(each)
            for pipeline in (1, 16):
                requests = options.requests * (2 if pipeline > 1 else 1)
                runs = [[cpu_of_set(*pair, requests, keys, pipeline) for pair in pairs] for _ in range(options.repeat)]
                line = f"{kind:12}{pipeline:4}"
                for column in (0, 1):
                    kept, none = ([run[side][column] for run in runs] for side in (0, 1))
                    line += f"{statistics.median(kept):9.2f}{statistics.median(none):8.2f}{median_ratio(kept, none):7.2f}"
                print(line, flush=True)


def time_read(server, request, count, times):
    """Milliseconds until the reply is there, and those of the server's CPU."""
    with connect(server) as connection:
        if exchange(connection, request).count(b"v" * VALUE_BYTES) != count:
            raise SystemExit(f"holdfast: {request[:60]!r} doesn't get {count} values")
        cpu_s, began = server.cpu_s(), time.monotonic()
        for _ in range(times):
            exchange(connection, request)
        return (time.monotonic() - began) / times * 1000, (server.cpu_s() - cpu_s) / times * 1000


def revision(server, prefix):
    return server.command(b"REVISION", prefix)[1:].strip()


def history_ranges(options):
    count, times = (500, 2) if options.smoke else (RANGE_KEYS, 50)
    print(f"{count} keys in one reply, beside MGET of them; ms until it is there, and of the server's CPU")
    print(f"{'history':12}{'':10}{'ms':>8}{'MGET':>8}{'ratio':>7}{'cpu ms':>9}{'MGET':>8}{'ratio':>7}")
    with keeping() as server:
        for kind, (prefix, _) in KINDS.items():
            server.send((b"SET", name, b"v" * VALUE_BYTES) for name in names(prefix, count))
            server.write_out()
            await_rest(server)
            mget = encode(b"MGET", *names(prefix, count))
            for title, words in (("RANGE", ()), ("RANGE REV", (b"REV", revision(server, prefix)))):
                requests = (encode(b"RANGE", prefix, *words), mget)
                runs = [[time_read(server, request, count, times) for request in requests] for _ in range(options.repeat)]
                line = f"{kind:12}{title:10}"
                for column, width in ((0, 8), (1, 9)):
                    ranges, mgets = ([run[side][column] for run in runs] for side in (0, 1))
                    line += f"{statistics.median(ranges):{width}.2f}{statistics.median(mgets):8.2f}{median_ratio(ranges, mgets):7.2f}"
                print(line, flush=True)


# --- Feeds --------------------------------------------------------------------------------------


def start_feed(server, prefix, after):
    connection = connect(server)
    exchange(connection, encode(b"HELLO", b"3"))
    if not exchange(connection, encode(b"FEED", b"START", b"f", prefix, b"AFTER", after)).startswith(b"+OK"):
        raise SystemExit("holdfast: a feed doesn't start")
    return connection


class Feeds:
    """Connections with a feed each, whose changes are counted."""

    MARK = b"\r\nset\r\n"

    def __init__(self, server, prefix, count):
        self.changes = 0
        self._selector = selectors.DefaultSelector()
        after = revision(server, prefix)
        self._rests = {start_feed(server, prefix, after): b"" for _ in range(count)}
        for connection in self._rests:
            self._selector.register(connection, selectors.EVENT_READ)

    def take(self, timeout_s):
        for key, _ in self._selector.select(timeout_s):
            data = self._rests[key.fileobj] + key.fileobj.recv(1 << 20)
            self.changes += data.count(self.MARK)
            self._rests[key.fileobj] = data[1 - len(self.MARK):]

    def await_changes(self, count):
        deadline = time.monotonic() + DEADLINE_S
        while self.changes < count and time.monotonic() < deadline:
            self.take(1)
        if self.changes != count:
            raise SystemExit(f"holdfast: feeds have got {self.changes} changes of {count}")

    def close(self):
        for connection in self._rests:
            connection.close()
        self._selector.close()


def beside_feeds(server, prefix, count, seconds):
    """p99 of other clients in µs, changes a second, and ms from the last reply until all feeds have all."""
    others = [LOAD, "--port", str(server.port), "--command", "mixed", "--clients", "10", "--seconds", str(seconds)]
    changes = int(seconds * CHANGES_A_SECOND)
    with contextlib.closing(Feeds(server, prefix, count)) as feeds, connect(server) as writer:
        with subprocess.Popen(others, stdout=subprocess.PIPE, text=True) as process:
            began = time.monotonic()
            for number in range(changes):
                # The feeds' sockets hold what comes meanwhile: to read them would take the processor from the server.
                time.sleep(max(0.0, began + number / CHANGES_A_SECOND - time.monotonic()))
                exchange(writer, encode(b"SET", prefix + b"%d" % (number % 10), b"v" * VALUE_BYTES))
                if number % CHANGES_A_SECOND == CHANGES_A_SECOND - 1:
                    feeds.take(0)
            written = time.monotonic()
            feeds.await_changes(changes * count)
            late_ms = (time.monotonic() - written) * 1000
            fields = dict(pair.split("=") for pair in process.communicate()[0].split())
    return float(fields["p99"]), float(fields["ops_per_second"]), changes / (written - began), late_ms


def history_feeds(options):
    if not os.path.exists(LOAD):
        raise SystemExit(f"{LOAD} is missing: make build/release/load")
    count, seconds = (20, 0.3) if options.smoke else (connections_that_fit(FEEDS), 3)
    print(f"{count} connections with a feed of one prefix, {CHANGES_A_SECOND} changes a second, beside the same without feeds.")
    print("Ten other clients GET and SET: their p99 in us, and their rate. last: ms until the last change is read from all")
    print(f"{'history':12}{'p99':>8}{'none':>8}{'ratio':>7}{'others/s':>10}{'ratio':>7}{'changes/s':>11}{'last':>8}")
    with keeping() as server:
        for kind, (prefix, _) in KINDS.items():
            runs = [[beside_feeds(server, prefix, feeds, seconds) for feeds in (count, 0)] for _ in range(options.repeat)]
            (p99, rate, changes, late), (p99_none, rate_none, _, _) = (zip(*side) for side in zip(*runs))
            print(f"{kind:12}{statistics.median(p99):8.0f}{statistics.median(p99_none):8.0f}{median_ratio(p99, p99_none):7.2f}"
                  f"{statistics.median(rate):10.0f}{median_ratio(rate, rate_none):7.2f}"
                  f"{statistics.median(changes):11.1f}{statistics.median(late):8.0f}", flush=True)


def memory_behind_changes(count, feeds, smoke):
    """Resident bytes when so many large changes are stored, and the most that connections had unsent."""
    value, unsent = os.urandom(UNREAD_VALUE_BYTES // 2).hex().encode(), 0
    with keeping() as server, contextlib.closing(Feeds(server, WITHOUT_TAG, feeds)) as unread:
        for first in range(0, count, 100):
            server.send((b"SET", WITHOUT_TAG + b"%d" % (i % 10), value) for i in range(first, min(first + 100, count)))
            lines = server.command(b"CLIENT", b"LIST").split(b" omem=")[1:]
            unsent = max(unsent, sum(int(line.split()[0]) for line in lines))
        server.write_out()
        if not smoke:
            settle(server)
        resident, recent = server.rss_bytes(), server.info(b"holdfast", b"history_memory_bytes")
        unread.await_changes(count * feeds)
    return resident, recent, unsent


def history_unread(options):
    count = 100 if options.smoke else UNREAD_BYTES // UNREAD_VALUE_BYTES
    print(f"{count * UNREAD_VALUE_BYTES / 1e6:.0f} MB of changes, and a feed that reads them only afterwards; MB")
    print(f"{'':10}{'resident':>10}{'changes in memory':>19}{'unsent, at most':>17}")
    rows = {title: memory_behind_changes(count, feeds, options.smoke) for title, feeds in (("a feed", 1), ("none", 0))}
    rows["more"] = [a - b for a, b in zip(*rows.values())]
    for title, (resident, recent, unsent) in rows.items():
        print(f"{title:10}{resident / 1e6:10.1f}{recent / 1e6:19.1f}{unsent / 1e6:17.1f}", flush=True)
