#!/usr/bin/env python3
"""One partition and more cores: the others' clients get the same answers, in the same order."""

# also under: asan tsan

import itertools
import random
import socket
import struct
import threading
import time
from collections import Counter
from pathlib import Path

from encrypted import TlsServer, certificates
from harness import PATIENCE, Server, equal, main, scaled, test, wait_for
from resp import Client, encode

CORES = 4


def server(**options) -> Server:
    return Server(**{"partitions": 1, "cores": CORES, **options})


def times_run(pid: int) -> dict[str, int]:
    """How often each thread was put on a processor."""
    tasks = Path(f"/proc/{pid}/task")
    return {path.name: int((path / "schedstat").read_text().split()[2]) for path in tasks.iterdir()}


def clients_of_threads(s: Server, count: int) -> list[int]:
    clients = [s.client() for _ in range(count)]
    threads = Counter()
    for client in clients:
        before = times_run(s.process.pid)
        for _ in range(200):
            client("PING")
        after = times_run(s.process.pid)
        threads[max(before, key=lambda thread: after[thread] - before[thread])] += 1
    return sorted(threads.values())


@test
def each_core_has_its_share_of_clients():
    equal(clients_of_threads(server(), 2 * CORES), [2] * CORES)


@test
def by_default_clients_with_little_load_share_a_core():
    equal(clients_of_threads(server(spread_clients="no"), 2 * CORES), [2 * CORES])


@test
def each_client_sees_what_was_answered_before():
    s = server()
    clients = [s.client() for _ in range(CORES)]
    for i in range(scaled(600)):
        writer, reader = random.sample(clients, 2)
        equal(writer("SET", "key", i), "OK")
        equal(reader("GET", "key"), str(i).encode())
    equal([client("GETDEL", "key") for client in clients].count(None), CORES - 1)


@test
def pipelines_are_answered_in_order():
    s = server()
    errors = []

    def work(number: int) -> None:
        rng = random.Random(number)
        own = f"own:{number}"
        with s.client() as c:
            count, items = 0, 0
            for _ in range(scaled(150)):
                requests, expected = [], []
                for _ in range(rng.randrange(1, 40)):
                    kind = rng.randrange(8)
                    if kind <= 2:
                        count += 1
                        requests.append(("INCR", own))
                        expected.append(count)
                    elif kind == 3:
                        requests.append(("GET", own))
                        expected.append(str(count).encode() if count else None)
                    elif kind == 4:  # goes there as a message, since it may wait
                        items += 1
                        requests += [("LPUSH", own + ":list", items), ("BLPOP", own + ":list", 0)]
                        expected += [1, [f"{own}:list".encode(), str(items).encode()]]
                    elif kind == 5:
                        requests.append(("EVAL", "return redis.call('INCRBY', KEYS[1], 2)", 1, own))
                        count += 2
                        expected.append(count)
                    elif kind == 6:
                        count += 1
                        requests += [("MULTI",), ("INCR", own), ("INCR", "shared"), ("EXEC",)]
                        expected += ["OK", "QUEUED", "QUEUED", [count, ...]]
                    else:
                        requests += [("MGET", own, "missing"), ("PING",)]
                        expected += [[str(count).encode() if count else None, None], "PONG"]
                c.send_raw(b"".join(encode(*request) for request in requests))
                for request, right in zip(requests, expected, strict=True):
                    got = c.read()
                    if isinstance(right, list) and right[-1] is ...:
                        got, right = got[0], right[0]
                    if got != right:
                        errors.append(f"client {number}: {request} was answered {got!r} instead of {right!r}")
                        return

    threads = [threading.Thread(target=work, args=[i]) for i in range(2 * CORES)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    equal(errors, [])


@test
def counts_are_exact_and_survive_a_crash():
    s = server()
    got = []

    def work() -> None:
        with s.client() as c:
            for _ in range(scaled(120)):
                c.send_raw(encode("INCR", "count") * 8)
                got.extend([c.read() for _ in range(8)])

    threads = [threading.Thread(target=work) for _ in range(2 * CORES)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    equal(sorted(got), list(range(1, len(got) + 1)))
    s.kill()
    s.start()
    with s.client() as c:
        equal(c("GET", "count"), str(len(got)).encode())


@test
def large_values_and_long_commands():
    s = server()
    clients = [s.client() for _ in range(CORES)]
    value = random.randbytes(3 << 20)
    for client in clients:
        equal(client("SET", "large", value), "OK")
        client.send_raw(encode("GET", "large") + encode("STRLEN", "large") + encode("GET", "large"))
        equal([client.read() == value, client.read(), client.read() == value], [True, len(value), True])
    members = [str(i) for i in range(50_000)]
    clients[0]("SADD", "set", *members)
    for client in clients:
        client.send_raw(encode("SMEMBERS", "set") + encode("SCARD", "set") + encode("SREM", "set", "none"))
        equal([len(client.read()), client.read(), client.read()], [len(members), len(members), 0])


@test
def cores_without_partitions_answer_suspended_requests_over_several():
    """With so few ticks, a core that isn't woken for a reply would sit on it."""
    s = server(partitions=2, hz=1)
    writes = "redis.call('INFO', 'server') redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[2])"
    reads = "redis.call('INFO', 'server') return redis.call('EXISTS', KEYS[1], KEYS[2])"
    clients = [s.client() for _ in range(CORES)]
    began = time.monotonic()
    for number, c in enumerate(clients * 30, 1):
        equal(c("EVAL", writes, 2, "a", "b"), number)
        equal(c("EVAL", reads, 2, "a", "b"), 2)
    assert time.monotonic() - began < 4 * PATIENCE, "replies wait for ticks"
    for c in clients:
        c.close()


@test
def replies_may_be_switched_off():
    s = server()
    for client in [s.client() for _ in range(CORES)]:
        client.send_raw(encode("CLIENT", "REPLY", "OFF") + encode("SET", "a", 1) + encode("GET", "a")
                        + encode("CLIENT", "REPLY", "ON") + encode("CLIENT", "REPLY", "SKIP") + encode("INCR", "a")
                        + encode("INCR", "a"))
        equal([client.read(), client.read()], ["OK", 3])


@test
def those_who_wait_and_those_who_track_are_told():
    s = server()
    observer, *clients = [s.client(resp=3) for _ in range(CORES + 1)]
    for waits, pushes in itertools.permutations(clients, 2):
        waits.send("BLPOP", "queue", 0)
        wait_for("a client that waits", lambda: b"blocked_clients:1\r\n" in observer("INFO", "clients"))
        equal(pushes("LPUSH", "queue", "job"), 1)
        equal(waits.read(), [b"queue", b"job"])
    tracks, *others = clients
    tracks("CLIENT", "TRACKING", "ON")
    for writes in others:
        writes("SET", "cached", "old")
        equal(tracks("GET", "cached"), b"old")
        writes("SET", "cached", "new")
        equal(list(tracks.read()), [b"invalidate", [b"cached"]])


@test
def replicas_move_and_stay_who_they_are():
    s = TlsServer(certificates(), partitions=1, cores=CORES, requirepass="secret")
    for connect in (s.client, s.tls):
        for i in range(CORES):
            c = connect(password="secret")
            c("CLIENT", "SETNAME", f"replica{i}")
            number = c("CLIENT", "ID")
            # The requests behind it go along.
            requests = (("REPLCONF", "listening-port", 7000 + i), ("CLIENT", "ID"), ("CLIENT", "GETNAME"))
            c.send_raw(b"".join(encode(*request) for request in requests))
            equal([c.read(), c.read(), c.read()], ["OK", number, f"replica{i}".encode()])
            assert c("PSYNC", "?", -1).startswith("FULLRESYNC ")
            c.close()
    with s.client(password="secret") as c:
        wait_for("their end", lambda: c.info("clients")["connected_clients"] == "1")
        equal(c.info("stats")["tls_handshake_failures"], "0")


def is_read(c: Client) -> bool:
    """Whether the server has taken everything that the client has sent."""
    port = f":{c.socket.getsockname()[1]:04X}"
    connections = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()]
    return all(fields[4].endswith(":00000000") for fields in connections if fields[2].endswith(port))


@test
def a_replica_may_vanish_before_it_moves():
    s = server()
    with s.client() as c:
        c("SETRANGE", "large", 50_000_000, "x")
        for _ in range(3 * CORES):
            replica = s.client()
            # Its connection is reset while the core is at work, and so before the reply can be written.
            replica.send_raw(encode("BITCOUNT", "large") + encode("REPLCONF", "listening-port", 7000))
            wait_for("the requests are read", lambda replica=replica: is_read(replica))
            replica.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            replica.close()
        wait_for("they are gone", lambda: c.info("clients")["connected_clients"] == "1")


@test
def who_tracks_keys_stays_where_he_is():
    """And can be a replica only if that is core 0."""
    s = server()
    refused = 0
    for c in [s.client(resp=3) for _ in range(CORES)]:
        c("CLIENT", "TRACKING", "ON")
        reply = c.ask("PSYNC", "?", -1)
        if str(reply).startswith("FULLRESYNC "):
            continue
        for request in (("PSYNC", "?", -1, "FAILOVER"), ("SYNC",)):
            equal(str(c.ask(*request)), str(reply))
        assert "send this on a new one" in str(reply), reply
        equal(c("PING"), "PONG")
        refused += 1
    equal(refused, CORES - 1)


if __name__ == "__main__":
    main()
