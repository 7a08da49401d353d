#!/usr/bin/env python3
"""Requests over several partitions, and partitions on several cores: same answers, same order."""

# size: quick
# long tests: faults
# also under: asan tsan

import random
import re
import threading
import time

import slots
from harness import Closed, Server, equal, long, main, ports, sanitized, scaled, test, wait_for
from resp import encode
from web import get

PARTITIONS = 8


def server(**options) -> Server:
    return Server(**{"partitions": PARTITIONS, "cores": 2, **options})


def names(count: int, prefix="key") -> list[str]:
    """With so many, each partition has some."""
    return [f"{prefix}:{i}" for i in range(count)]


def partition_of(key: str) -> int:
    return slots.partition_of(key, PARTITIONS)


def apart(prefix="far") -> tuple[str, str]:
    """Two keys of different partitions."""
    first = f"{prefix}:0"
    for i in range(1, 1000):
        other = f"{prefix}:{i}"
        if partition_of(other) != partition_of(first):
            return first, other
    raise AssertionError("unreachable")


@test
def keys_are_where_the_test_thinks():
    equal(slots.crc16(b"123456789"), 0x31C3)
    equal(len({partition_of(name) for name in names(200)}), PARTITIONS)
    equal(partition_of("{user}a"), partition_of("{user}b"))
    equal(partition_of("foo{}{bar}"), partition_of("foo{}{bar}"))


@test
def mget_and_mset():
    with server().client() as c:
        keys = names(200)
        pairs = [x for key in keys for x in (key, f"value of {key}")]
        equal(c("MSET", *pairs), "OK")
        equal(c("MGET", *keys), [f"value of {key}".encode() for key in keys])
        shuffled = keys + ["missing", "key:7", "key:7"]
        random.shuffle(shuffled)
        expected = [None if key == "missing" else f"value of {key}".encode() for key in shuffled]
        equal(c("MGET", *shuffled), expected, "values are in the order of the keys")
        # The last of several values for one key counts.
        equal(c("MSET", "twice", "1", "other", "2", "twice", "3"), "OK")
        equal(c("GET", "twice"), b"3")
        c("LOCK", "lock", "me", 60_000)
        equal(c("MGET", "key:1", "lock"), [b"value of key:1", None])


@test
def counts():
    with server().client() as c:
        keys = names(120)
        c("MSET", *[x for key in keys for x in (key, "v")])
        equal(c("EXISTS", *keys, *keys[:5], "missing"), 125)
        equal(c("TOUCH", *keys, "missing"), 120)
        equal(c("DBSIZE"), 120)
        equal(c("DEL", *keys[:40], *keys[:40], "missing"), 40)
        equal(c("UNLINK", *keys[20:60]), 20)
        equal(c("EXISTS", *keys), 60)
        equal(c("DBSIZE"), 60)
        equal(sorted(c("KEYS", "*")), sorted(key.encode() for key in keys[60:]))
        equal(c("KEYS", "key:11[0-9]") and len(c("KEYS", "key:11[0-9]")), 10)
        found = {c("RANDOMKEY") for _ in range(600)}
        assert found <= {key.encode() for key in keys[60:]} and len({partition_of(k.decode()) for k in found}) == PARTITIONS
        equal(c("FLUSHALL"), "OK")
        equal(c("DBSIZE"), 0)
        equal(c("RANDOMKEY"), None)
        equal(c("KEYS", "*"), [])


@test
def databases():
    s = server()
    with s.client() as zero, s.client(db=1) as one:
        keys = names(50)
        zero("MSET", *[x for key in keys for x in (key, "zero")])
        one("MSET", *[x for key in keys[:20] for x in (key, "one")])
        equal((zero("DBSIZE"), one("DBSIZE")), (50, 20))
        equal(one("MGET", *keys[:2], keys[30]), [b"one", b"one", None])
        equal(zero("SWAPDB", 0, 1), "OK")
        equal((zero("DBSIZE"), one("DBSIZE")), (20, 50))
        equal(zero("SWAPDB", 0, 1), "OK")
        equal(one("FLUSHDB"), "OK")
        equal((zero("DBSIZE"), one("DBSIZE")), (50, 0))
        equal(zero("MOVE", keys[0], 1), 1)
        equal(zero("COPY", keys[1], keys[1], "DB", 1), 1)
        equal((zero("DBSIZE"), one("DBSIZE")), (49, 2))
        info = zero.info("keyspace")
        assert info["db0"].startswith("keys=49,") and info["db1"].startswith("keys=2,"), info


def scan(client, *options) -> list[bytes]:
    cursor, found = b"0", []
    for _ in range(100_000):
        cursor, part = client("SCAN", cursor, *options)
        assert int(cursor) < 1 << 53, f"JavaScript rounds the cursor {cursor}"
        found += part
        if cursor == b"0":
            return found
    raise AssertionError("SCAN doesn't end")


@test
def scan_of_an_unchanging_keyspace():
    with server().client() as c:
        keys = names(3000)
        c("MSET", *[x for key in keys for x in (key, "v")])
        expected = sorted(key.encode() for key in keys)
        for count in (1, 10, 333, 100_000):
            equal(sorted(scan(c, "COUNT", count)), expected, f"COUNT {count}")
        equal(len(scan(c, "MATCH", "key:1*", "COUNT", 50)), 1111)
        equal(scan(c, "TYPE", "lock"), [])
        c("LOCK", "a lock", "me", 60_000)
        equal(scan(c, "TYPE", "lock"), [b"a lock"])
        c("FLUSHALL")
        equal(scan(c), [])
        # A cursor of a keyspace that is gone ends, too.
        assert c("SCAN", "123456789")[0] is not None


@test
def scan_goes_on_in_the_next_partition():
    """A small database comes in one reply, as from Redis."""
    with server().client() as c:
        equal(c("SCAN", 0), [b"0", []])
        keys = sorted(name.encode() for name in names(40))
        c("MSET", *[word for key in keys for word in (key, "x")])
        locks = [f"lock:{i}".encode() for i in range(20)]
        for lock in locks:
            c("LOCK", lock, "me", 60_000)
        for count in (61, 1000):
            cursor, found = c("SCAN", 0, "COUNT", count)
            equal((cursor, sorted(found)), (b"0", sorted(keys + locks)))
            c("MULTI")
            c("SCAN", 0, "COUNT", count, "TYPE", "lock")
            [(cursor, found)] = c("EXEC")
            equal((cursor, sorted(found)), (b"0", sorted(locks)))
        cursor, found = c("SCAN", 0, "COUNT", 10)
        assert cursor != b"0" and 10 <= len(found) < 60, (cursor, found)
        for wrong in (("SCAN", "x"), ("SCAN", 0, "COUNT", 0), ("SCAN", 0, "COUNT"), ("SCAN", 2**64 - 1)):
            assert c.error(*wrong).startswith("ERR "), wrong


@test
def a_long_scan_in_a_transaction():
    keys = names(12_000)
    with server(partitions=2).client() as c:
        c("MSET", *[word for key in keys for word in (key, 1)])
        _, _, ((cursor, found),), pong = c.pipeline([("MULTI",), ("SCAN", 0, "COUNT", 5000), ("EXEC",), ("PING",)])
        assert int(cursor) != 0 and found and {key.decode() for key in found} <= set(keys), cursor
        equal(pong, "PONG")


@test
def scan_does_not_see_what_is_asked_for_after_it():
    with server().client() as c:
        for i in range(scaled(100)):
            key = f"later:{i}"
            empty, _, _, found, _ = c.pipeline([("SCAN", 0), ("SET", key, "x"), ("PING",), ("SCAN", 0), ("DEL", key)])
            equal((empty, found), ([b"0", []], [b"0", [key.encode()]]))


@sanitized
@long
@test
def scan_while_others_write():
    """An element that is there from begin to end is returned, whatever grows, shrinks and moves."""
    s = server()
    with s.client() as c:
        constant = names(1000, "constant")
        c("MSET", *[x for key in constant for x in (key, "v")])
        stop = threading.Event()
        failures = []

        def write(number: int):
            choice = random.Random(number)
            try:
                with s.client() as w:
                    while not stop.is_set():
                        part = [f"noise:{number}:{choice.randrange(6000)}" for _ in range(200)]
                        requests = [("SET", key, "x") for key in part] if choice.random() < 0.6 else [("DEL", *part)]
                        # Values of the constant ones change, they themselves stay.
                        requests.append(("SET", choice.choice(constant), "y" * choice.randrange(100)))
                        w.pipeline(requests)
            except Exception as error:
                failures.append(error)

        threads = [threading.Thread(target=write, args=(i,)) for i in range(2)]
        for thread in threads:
            thread.start()
        try:
            for round_ in range(scaled(12)):
                found = set(scan(c, "COUNT", random.choice([10, 50, 500])))
                missing = [key for key in constant if key.encode() not in found]
                equal(missing, [], f"keys that SCAN missed in round {round_}")
                extra = {key for key in found if not key.startswith((b"constant:", b"noise:"))}
                equal(extra, set(), "keys that never were")
        finally:
            stop.set()
            for thread in threads:
                thread.join()
        equal(failures, [])


@test
def keys_of_several_partitions():
    """Every command takes them, and answers as Redis does."""
    with server().client() as c:
        a, b = apart()
        c("MSET", a, "abc", b, "xbc")
        equal(c("LCS", a, b), b"bc")
        equal(c("MSETNX", a, "1", "new", "2"), 0)
        equal(c("EXISTS", "new"), 0)
        equal(c("MSETEX", "2", a, "1", b, "2", "NX"), 0)
        equal(c("RENAMENX", a, b), 0)
        equal(c("RENAME", a, b), "OK")
        equal(c("MGET", a, b), [None, b"abc"])
        equal(c("COPY", b, a), 1)
        equal(c("BITOP", "NOT", "dest", a), 3)
        equal(c("BITOP", "XOR", "dest", a, b), 3)
        equal(c("GET", "dest"), b"\0\0\0")
        c("DEL", a, b)
        c("RPUSH", a, "1", "2", "3")
        equal(c("LMOVE", a, b, "LEFT", "RIGHT"), b"1")
        equal(c("RPOPLPUSH", a, b), b"3")
        equal(c("LRANGE", b, 0, -1), [b"3", b"1"])
        equal(c("RENAME", b, a), "OK")
        equal(c("LRANGE", a, 0, -1), [b"3", b"1"])
        equal(c("SORT", a, "STORE", b), 2)
        equal(c("LRANGE", b, 0, -1), [b"1", b"3"])
        c("MSET", "weight_1", "9", "weight_3", "2", "name_1", "one", "name_3", "three")
        equal(c("SORT", a, "BY", "weight_*", "GET", "name_*"), [b"three", b"one"])
        script = "return redis.call('sort', KEYS[1], 'by', 'weight_*', 'get', 'name_*')"
        equal(c("EVAL", script, 1, a), [b"three", b"one"])
        c("DEL", a, b)
        c("SADD", a, "1", "2", "3")
        c("SADD", b, "3", "4")
        equal(c("SMOVE", a, b, "1"), 1)
        equal(sorted(c("SUNION", a, b)), [b"1", b"2", b"3", b"4"])
        equal(c("SINTERSTORE", "dest", a, b), 1)
        equal(c("SMEMBERS", "dest"), [b"3"])
        equal(c("SINTERCARD", 2, a, b), 1)
        c("DEL", a, b)
        c("ZADD", a, 1, "x", 2, "y")
        c("ZADD", b, 5, "y")
        equal(c("ZUNIONSTORE", "dest", 2, a, b), 2)
        equal(c("ZSCORE", "dest", "y"), b"7")
        equal(c("ZRANGESTORE", b, a, 0, 0), 1)
        equal(c("ZRANGE", b, 0, -1), [b"x"])
        c("PFADD", "hll1", "a")
        c("PFADD", "hll2", "b")
        equal(c("PFMERGE", "hll3", "hll1", "hll2"), "OK")
        equal(c("PFCOUNT", "hll1", "hll2", "hll3"), 2)
        # A collection whose records the store would move within a partition.
        c("RPUSH", "large", *range(20_000))
        equal(c("RENAME", "large", "moved"), "OK")
        equal(c("COPY", "moved", "copied"), 1)
        equal((c("LLEN", "moved"), c("LINDEX", "copied", 12_345), c("EXISTS", "large")), (20_000, b"12345", 0))


@test
def transactions_in_one_partition():
    """On whichever core it is."""
    s = server()
    with s.client() as c, s.client() as other:
        for i in range(40):
            tag = "{t%d}" % i
            replies = c.pipeline(
                [("MULTI",), ("SET", tag + "a", i), ("INCR", tag + "a"), ("MGET", tag + "a", tag + "b"), ("PING",), ("EXEC",)]
            )
            equal(replies[-1], ["OK", i + 1, [str(i + 1).encode(), None], "PONG"])
            # WATCH on a partition of another core sees a change from anywhere.
            equal(c("WATCH", tag + "a"), "OK")
            other("INCR", tag + "a")
            equal(c.pipeline([("MULTI",), ("SET", tag + "a", "lost"), ("EXEC",)])[2], None)
            equal(c("GET", tag + "a"), str(i + 2).encode())
            # And none when there was none.
            c("WATCH", tag + "a", tag + "b")
            equal(c.pipeline([("MULTI",), ("SET", tag + "a", "won"), ("EXEC",)])[2], ["OK"])
            # Also of keys that are gone, or come.
            c("WATCH", tag + "gone")
            other("SET", tag + "gone", "1")
            other("DEL", tag + "gone")
            equal(c.pipeline([("MULTI",), ("PING",), ("EXEC",)])[2], None)
            c("WATCH", tag + "a")
            c("UNWATCH")
            other("DEL", tag + "a")
            equal(c.pipeline([("MULTI",), ("PING",), ("EXEC",)])[2], ["PONG"])


@test
def transactions_over_partitions():
    with server().client() as c:
        a, b = apart()
        transaction = [("MULTI",), ("SET", a, "1"), ("INCR", b), ("MGET", a, b), ("DBSIZE",), ("PING",), ("EXEC",)]
        for i in range(1, 50):
            equal(c.pipeline(transaction)[-1], ["OK", i, [b"1", str(i).encode()], 2, "PONG"])
        # An error of one command leaves the others in force, as in Redis.
        reply = c.pipeline([("MULTI",), ("SET", a, "2"), ("LPUSH", b, "x"), ("EXEC",)])[-1]
        assert reply[0] == "OK" and str(reply[1]).startswith("WRONGTYPE"), reply
        equal(c.pipeline([("MULTI",), ("FLUSHALL",), ("SET", b, "3"), ("KEYS", "*"), ("EXEC",)])[-1], ["OK", "OK", [b.encode()]])


@test
def waiting_for_keys_of_several_partitions():
    s = server()
    a, b = apart()
    with s.client() as c, s.client() as d, s.client() as other:
        blocked = lambda: int(c.info("clients")["blocked_clients"])
        for i in range(20):
            d.send("BLPOP", a, b, 0)
            wait_for("it waits", lambda: blocked() == 1)
            key = (a, b)[i % 2]
            equal(c("RPUSH", key, i, "rest"), 2)
            equal(d.read(), [key.encode(), str(i).encode()])
            equal(c("LPOP", key), b"rest")
            # In the order of their arrival, also beside one that waits for a single key.
            d.send("BRPOP", a, b, 0)
            wait_for("one waits", lambda: blocked() == 1)
            other.send("BLPOP", key, 0)
            wait_for("two wait", lambda: blocked() == 2)
            equal(c("RPUSH", key, "1", "2"), 2)
            equal(d.read(), [key.encode(), b"2"])
            equal(other.read(), [key.encode(), b"1"])
        d.send("BLMOVE", a, b, "LEFT", "RIGHT", 0)
        wait_for("it waits for the source", lambda: blocked() == 1)
        c("RPUSH", a, "moved")
        equal(d.read(), b"moved")
        equal(c("LRANGE", b, 0, -1), [b"moved"])
        # Its time is up, it is unblocked, it goes: nobody is kept waiting behind it.
        c("DEL", a, b)
        equal(d("BLPOP", a, b, 0.05), None)
        number = d("CLIENT", "ID")
        d.send("BLPOP", a, b, 0)
        wait_for("it waits", lambda: blocked() == 1)
        equal(c("CLIENT", "UNBLOCK", number, "ERROR"), 1)
        assert str(d.read()).startswith("UNBLOCKED")
        gone = s.client()
        gone.send("BLPOP", a, b, 0)
        wait_for("it waits", lambda: blocked() == 1)
        gone.close()
        wait_for("it is gone", lambda: blocked() == 0)
        d.send("BLPOP", b, 0)
        wait_for("another one waits", lambda: blocked() == 1)
        c("RPUSH", b, "x")
        equal(d.read(), [b.encode(), b"x"])
        # Streams are read by all who wait.
        for client in (d, other):
            client.send("XREAD", "BLOCK", 0, "STREAMS", "s1", "s2", "s3", "$", "$", "$")
        wait_for("both wait", lambda: blocked() == 2)
        c("XADD", "s2", "1-1", "f", "v")
        for client in (d, other):
            equal(client.read(), [[b"s2", [[b"1-1", [b"f", b"v"]]]]])


@test
def a_wait_that_times_out_may_have_no_reply():
    s = server()
    # A message to the other core is on its way when the request behind it begins.
    listeners = [s.client() for _ in range(4)]
    for listener in listeners:
        listener("SUBSCRIBE", "channel")
    with s.client() as c:
        for _ in range(20):
            c.send("PUBLISH", "channel", "message")
            c.send_raw(encode("CLIENT", "REPLY", "SKIP") + encode("BLPOP", *apart(), 0.001) + encode("PING"))
            equal([c.read(), c.read()], [4, "PONG"])


@test
def what_comes_as_a_wait_ends_is_for_the_next():
    """A client whose time was up asks again at once; its earlier request takes nothing any more."""
    s = server()
    keys = names(4)
    until = time.monotonic() + 4
    taken: list[bytes] = []

    def take(client) -> None:
        choices = random.Random(client.socket.fileno())
        while time.monotonic() < until:
            reply = client("BLPOP", *choices.sample(keys, choices.randint(1, 3)), choices.choice((0.002, 0.05)))
            if reply is not None:
                taken.append(reply[1])

    clients = [s.client() for _ in range(8)]
    threads = [threading.Thread(target=take, args=(client,)) for client in clients]
    for thread in threads:
        thread.start()
    count = 0
    with s.client() as c:
        while any(thread.is_alive() for thread in threads):
            c("RPUSH", random.choice(keys), count)
            count += 1
            time.sleep(random.choice((0, 0, 0.001)))
        left = [value for key in keys for value in c("LRANGE", key, 0, -1)]
    equal(sorted(map(int, taken + left)), list(range(count)))


@test
def a_client_that_left_before_the_wait_began_takes_nothing():
    """The client has sent much behind its BLPOP, so it isn't read, and a script keeps a partition busy meanwhile."""
    first, second = apart()
    s = server(busy_reply_threshold=60_000)
    with s.client() as c, s.client() as runs:
        runs.send("EVAL", "redis.log(redis.LOG_WARNING, 'it runs') while true do end", 1, first)
        wait_for("the script runs", lambda: "it runs" in s.log_text())
        with s.client() as leaves:
            leaves.socket.setblocking(False)
            requests = encode("BLPOP", first, second, 0) + encode("SET", "x", "y" * 1000) * 3000
            assert leaves.socket.send(requests) > 100_000
            wait_for("it has asked", lambda: b"cmd=blpop" in c("CLIENT", "LIST"))
            equal(c("SCRIPT", "KILL"), "OK")
            wait_for("it waits", lambda: c.info("clients")["blocked_clients"] == "1")
        wait_for("it is gone", lambda: c.info("clients")["blocked_clients"] == "0")
        equal(c("RPUSH", first, "job"), 1)
        equal(c("LPOP", first), b"job")


@test
def a_wait_for_another_type_holds_up_nobody():
    s = server()
    a, b = apart()
    with s.client() as c, s.client() as lists, s.client() as also, s.client() as sets:
        blocked = lambda: int(c.info("clients")["blocked_clients"])
        for i, client in enumerate((lists, also)):
            client.send("BLPOP", a, b, 0)
            wait_for("it waits", lambda i=i: blocked() == i + 1)
        for i in range(3):
            sets.send("BZPOPMIN", a, 0)
            wait_for("three wait", lambda: blocked() == 3)
            c("ZADD", a, 1, i)
            equal(sets.read(), [a.encode(), str(i).encode(), b"1"])
        c("RPUSH", b, "first")
        equal(lists.read(), [b.encode(), b"first"])
        c("RPUSH", a, "second")
        equal(also.read(), [a.encode(), b"second"])


@test
def the_longest_wait_is_served_beside_another_type():
    """One that waits for another type, and is called for another key, lets nobody past those in front of it."""
    s = server()
    a, b, c, d = sorted(({partition_of(name): name for name in names(200)}).values(), key=partition_of)[:4]
    requests = (("BLPOP", c, a, 0), ("BZPOPMIN", d, a, 0), ("BLPOP", a, 0), ("BLPOP", b, d, 0))
    with s.client() as other:
        blocked = lambda: int(other.info("clients")["blocked_clients"])
        for _ in range(scaled(60)):
            clients = [s.client() for _ in requests]
            for count, (client, request) in enumerate(zip(clients, requests), 1):
                client.send(*request)
                wait_for("it waits", lambda count=count: blocked() == count)
            other.pipeline([("MULTI",), ("RPUSH", a, "x"), ("RPUSH", b, "y"), ("EXEC",)])
            equal(clients[3].read(), [b.encode(), b"y"])
            equal(clients[0].read(), [a.encode(), b"x"])
            for client in clients:
                client.close()
            wait_for("nobody waits", lambda: blocked() == 0)


@test
def watches_over_partitions():
    s = server()
    with s.client() as c, s.client() as other:
        a, b = apart()
        for i in range(20):
            equal(c("WATCH", a, b), "OK")
            equal(c.pipeline([("MULTI",), ("SET", a, i), ("SET", b, i), ("EXEC",)])[-1], ["OK", "OK"])
            equal(c("WATCH", a, b), "OK")
            other("SET", (a, b)[i % 2], "x")
            equal(c.pipeline([("MULTI",), ("SET", a, "lost"), ("SET", b, "lost"), ("EXEC",)])[-1], None)
            c("WATCH", a)
            c("WATCH", b)
            c("UNWATCH")
            other("SET", b, i)
            equal(c.pipeline([("MULTI",), ("SET", a, i), ("SET", b, i), ("EXEC",)])[-1], ["OK", "OK"])
        equal(c("MGET", a, b), [b"19", b"19"])


@test
def a_transaction_that_gave_way_looks_at_its_conditions_again():
    """Two scripts want each other's partition. The one that gives way runs behind the other, which may have changed
    what its transaction stands on."""
    s = server(partitions=2)
    here, there = (next(k for k in names(100) if slots.partition_of(k, 2) == p) for p in (0, 1))
    # A new text each time: of a known one it is known that it wants all partitions.
    wait = "for i = 1, 5e6 do local _ = i end -- %d\n"
    with s.client() as c, s.client() as other:
        for i in range(6):
            c("DEL", here, "{%s}lock" % here)
            token = c("LOCK", "{%s}lock" % here, "me", 60_000)
            by_watch = i % 2 == 0
            if by_watch:
                c("WATCH", here)
            c("MULTI")
            if not by_watch:
                c("HELD", "{%s}lock" % here, token)
            c("EVAL", wait % i + "redis.call('GET', ARGV[1]) return redis.call('INCR', KEYS[1])", 1, here, there)
            # The other one has changed something already, and so goes first.
            first = "redis.call('SET', KEYS[1], 'x') " + wait % i
            change = "redis.call('SET', ARGV[1], '10')" if by_watch else "redis.call('UNLOCK', '{' .. ARGV[1] .. '}lock', 'me')"
            other.send("EVAL", first + change + " return redis.call('GET', ARGV[1])", 1, there, here)
            reply = c.ask("EXEC")
            before = other.read()
            if reply == [1]:
                equal(before, b"1", "it ran first after all")
            elif by_watch:
                equal(reply, None)
            else:
                assert str(reply).startswith("LOCKLOST"), reply
            equal(c("GET", here), b"10" if by_watch else before)
            equal(c("SET", here, "1"), "OK")


@test
def nobody_sees_half_of_a_transaction():
    s = server()
    keys = names(6)
    stop = threading.Event()
    failures = []
    seen = set()

    def write(number: int):
        with s.client() as c:
            i = 0
            while not stop.is_set():
                i += 1
                value = f"{number}:{i}"
                if i % 3 == 0:
                    c("MSET", *[x for key in keys for x in (key, value)])
                else:
                    c.pipeline([("MULTI",), *[("SET", key, value) for key in keys], ("EXEC",)])

    def read():
        with s.client() as c:
            while not stop.is_set():
                values = c("MGET", *keys)
                if len(set(values)) != 1:
                    failures.append(values)
                seen.update(values)

    threads = [threading.Thread(target=write, args=(i,)) for i in range(3)]
    threads += [threading.Thread(target=read) for _ in range(3)]
    for thread in threads:
        thread.start()
    try:
        wait_for("readers saw enough transactions", lambda: failures or len(seen) >= scaled(4000))
    finally:
        stop.set()
    for thread in threads:
        thread.join()
    equal(failures[:3], [])


@test
def all_or_nothing_after_a_crash():
    """Each core has a log of its own, and what was written last may be in one of them only."""
    s = server()
    keys = names(8)
    for round_ in range(scaled(12)):
        acknowledged = [0]

        def write():
            try:
                with s.client() as c:
                    while True:
                        value = acknowledged[0] + 1
                        c.pipeline([("MULTI",), *[("SET", key, value) for key in keys], ("EXEC",)])
                        acknowledged[0] = value
            except (Closed, OSError):
                pass

        with s.client() as c:
            c("MSET", *[x for key in keys for x in (key, "0")])
        thread = threading.Thread(target=write)
        thread.start()
        wait_for("some are acknowledged", lambda: acknowledged[0] > 20)
        time.sleep(random.random() / 50)
        s.kill()
        thread.join()
        s.start()
        with s.client() as c:
            values = {int(value) for value in c("MGET", *keys)}
        equal(len(values), 1, f"round {round_}: {values}")
        assert values.pop() in (acknowledged[0], acknowledged[0] + 1), (values, acknowledged)


@test
def pipelines_keep_their_order():
    s = server()
    with s.client() as c:
        count = scaled(20_000)
        choice = random.Random(random.getrandbits(32))
        requests, expected, values = [], [], {}
        for i in range(count):
            key = f"k{choice.randrange(300)}"
            roll = choice.random()
            if roll < 0.4:
                requests.append(("SET", key, i))
                expected.append("OK")
                values[key] = str(i).encode()
            elif roll < 0.8:
                requests.append(("GET", key))
                expected.append(values.get(key))
            elif roll < 0.9:
                keys = [f"k{choice.randrange(300)}" for _ in range(5)]
                requests.append(("MGET", *keys))
                expected.append([values.get(k) for k in keys])
            elif roll < 0.95:
                requests.append(("ECHO", i))
                expected.append(str(i).encode())
            else:
                requests.append(("DEL", key))
                expected.append(int(values.pop(key, None) is not None))
        replies = c.pipeline(requests)
        for request, reply, wanted in zip(requests, replies, expected):
            equal(reply, wanted, f"{request}")


@test
def pipelines_share_the_writes_of_the_disk():
    """Also scripts, and requests that might have waited. With one write for each, 1000 take over a hundred."""
    s = server(http_port=ports.take())

    def writes() -> int:
        text = get(s.options["http_port"], "/metrics")[2]
        return int(re.search(r"^holdfast_disk_wal_fsync_duration_seconds_count (\d+)", text, re.M)[1])

    with s.client() as c:
        count = 1000
        for i in range(count):
            c.send("RPUSH", f"list:{i}", "x")
        c.read_n(count)
        for request, reply in (
            (lambda i: ("EVAL", "return redis.call('INCR', KEYS[1])", 1, f"script:{i}"), 1),
            (lambda i: ("LOCK", f"lock:{i}", "me", 60_000, "WAIT", 1000), None),
            (lambda i: ("BLPOP", f"list:{i}", 0), None),
        ):
            before = writes()
            replies = c.pipeline([request(i) for i in range(count)])
            assert all(got == reply if reply is not None else got is not None for got in replies), replies[:3]
            assert writes() - before < count / 4, f"{request(0)[0]}: {writes() - before} writes"
        # One that does wait holds up those behind it.
        c.send("BLPOP", "later", 0)
        c.send("SET", "after", "it")
        with s.client() as d:
            wait_for("it waits", lambda: d.info("clients")["blocked_clients"] == "1")
            equal(d("GET", "after"), None)
            d("RPUSH", "later", "x")
        equal(c.read_n(2), [[b"later", b"x"], "OK"])


@test
def what_one_was_answered_another_sees():
    """Also through other cores."""
    s = server()
    with s.client() as a, s.client() as b, s.client() as c:
        for i in range(scaled(1500)):
            key = f"k{i % 97}"
            writer, reader = random.sample([a, b, c], 2)
            writer("SET", key, i)
            equal(reader("GET", key), str(i).encode())


@test
def revisions_rise_over_all_keys():
    s = server()
    clients = [s.client() for _ in range(8)]
    keys = names(50)
    last = 0
    for i in range(scaled(2000)):
        client, key = random.choice(clients), random.choice(keys)
        client("SET", key, i)
        revision = random.choice(clients)("GETREV", key)[1]
        assert revision > last, f"{key} has revision {revision}, and what was written before it {last}"
        last = revision
    for client in clients:
        client.close()


@test
def one_counter_from_many_connections():
    s = server()
    clients = [s.client() for _ in range(8)]
    rounds = scaled(40)
    seen = []
    for _ in range(rounds):
        for client in clients:
            client.send_raw(encode("INCR", "n") * 25 + encode("INCR", "m") * 25)
        for client in clients:
            replies = client.read_n(50)
            equal(sorted(replies[:25]), replies[:25])
            seen += replies[:25]
    equal(sorted(seen), list(range(1, rounds * 8 * 25 + 1)), "numbers that INCR gave")
    equal(clients[0]("GET", "m"), str(rounds * 8 * 25).encode())
    for client in clients:
        client.close()


@test
def expiry_in_every_partition():
    s = server()
    with s.client() as c:
        keys = names(200)
        for key in keys:
            c.send("SET", key, "v", "PX", 150)
        c.read_n(200)
        c("MSET", *[x for key in names(50, "stays") for x in (key, "v")])
        wait_for("they expire without being read", lambda: c("DBSIZE") == 50)
        equal(c("EXISTS", *keys), 0)
        assert int(c.info("stats")["expired_keys"]) >= 200


@test
def monitor_sees_all_cores():
    s = server()
    with s.client() as monitor, s.client() as c:
        equal(monitor("MONITOR"), "OK")
        for i in range(50):
            c("SET", f"seen{i}", i)
        lines = [monitor.read() for _ in range(50)]
        equal([line.split('"')[3] for line in lines], [f"seen{i}" for i in range(50)])


@test
def clients_of_all_cores():
    s = server()
    clients = [s.client() for _ in range(20)]
    for i, client in enumerate(clients):
        client("CLIENT", "SETNAME", f"client{i}")
    lines = clients[0]("CLIENT", "LIST").decode().splitlines()
    equal(len(lines), 20)
    for i in range(20):
        equal(sum(f" name=client{i} " in line for line in lines), 1)
    numbers = [client("CLIENT", "ID") for client in clients]
    equal(len(set(numbers)), 20, "different ids")
    equal(clients[3]("CLIENT", "KILL", "ID", numbers[17]), 1)
    try:
        clients[17].wait_closed()
    except Closed:
        pass
    equal(clients[3].info("clients")["connected_clients"], "19")
    for client in clients:
        client.close()


@sanitized
@long
@test
def a_client_that_moves_to_another_core_holds_up_nobody():
    """What such a client has sent already runs there in between, while other cores want all partitions."""
    s = Server(partitions=3, cores=3)
    stop = threading.Event()
    failed = []

    def repeat(work) -> None:
        try:
            while not stop.is_set():
                work()
        except Exception as error:
            failed.append(error)
            stop.set()

    def ask(*request) -> None:
        with s.client() as c:
            repeat(lambda: c(*request))

    def move() -> None:
        clients = [s.client() for _ in range(6)]
        for c in clients:
            c.send_raw(encode("REPLCONF", "listening-port", 1) + b"".join(encode("GET", key) for key in "abcdef"))
        for c in clients:
            c.read_n(7)
            c.close()

    def save() -> None:
        with s.client() as c:
            repeat(lambda: c("DEBUG", "RELOAD"))

    threads = [threading.Thread(target=ask, args=("MSET", *"a1b2c3d4")) for _ in range(4)]
    threads += [threading.Thread(target=ask, args=("GET", key)) for key in "abcdefgh"]
    threads += [threading.Thread(target=repeat, args=(move,)) for _ in range(2)]
    threads.append(threading.Thread(target=save))
    for thread in threads:
        thread.start()
    stop.wait(scaled(10))
    stop.set()
    for thread in threads:
        thread.join()
    equal(failed, [])


@test
def config_reaches_all_cores():
    s = server()
    clients = [s.client() for _ in range(6)]
    # The system may have connected one that its core has not seen yet.
    for client in clients:
        equal(client("PING"), "PONG")
    clients[0]("CONFIG", "SET", "requirepass", "secret")
    # Who is connected stays so, whoever comes needs it.
    for client in clients:
        equal(client("PING"), "PONG")
    for _ in range(6):
        with s.client() as c:
            equal(c.error("GET", "k"), "NOAUTH Authentication required.")
            equal(c("AUTH", "secret"), "OK")
    clients[5]("CONFIG", "SET", "requirepass", "")
    for _ in range(6):
        with s.client() as c:
            equal(c("GET", "k"), None)
    for client in clients:
        client.close()


@test
def a_transaction_counts_the_keys_of_any_slot():
    with Server(partitions=2, cores=2).client() as c:
        for key in (slots.key_of(0, 2), slots.key_of(1, 2)):
            c("SET", key, 1)
            slot = c("CLUSTER", "KEYSLOT", key)
            asked = [("CLUSTER", "COUNTKEYSINSLOT", slot), ("CLUSTER", "GETKEYSINSLOT", slot, 9)]
            equal(c.pipeline([("MULTI",), *asked, ("EXEC",)])[-1], [1, [key.encode()]])
            equal(c("EVAL", "return redis.call(unpack(ARGV))", 0, *asked[0]), 1)


main()
