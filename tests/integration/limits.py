#!/usr/bin/env python3
"""Bad input and limits: every one ends in Redis's error or a closed connection, never in a crash, a
leak or a buffer without bound, and other clients don't notice."""

# size: quick
# also under: asan tsan

import resource
import socket
import time

from harness import (
    IS_REDIS,
    SANITIZER,
    PATIENCE,
    SLOWNESS,
    Client,
    Closed,
    ReplyError,
    Server,
    equal,
    main,
    scaled,
    test,
    wait_for,
)
from resp import encode

MIB = 1 << 20


def raw(client: Client, data: bytes):
    client.send_raw(data)
    return client.read()


def protocol_error(server: Server, data: bytes, text: str) -> None:
    """The bytes must be answered by this error, and the connection be closed."""
    with server.client() as client:
        try:
            client.send_raw(data)
        except Closed:
            pass  # the error is readable nevertheless
        replies = client.wait_closed(10 * SLOWNESS)
        equal([str(r) for r in replies], [f"ERR Protocol error: {text}"], f"replies to {data[:60]!r}")


def get_reply_time(client: Client) -> float:
    started = time.monotonic()
    equal(client("PING"), "PONG")
    return time.monotonic() - started


# --- Framing ------------------------------------------------------------------------------------


@test
def inline_commands():
    with Server().client() as c:
        equal(raw(c, b"PING\r\n"), "PONG")
        equal(raw(c, b"PING\n"), "PONG", "a bare line feed ends an inline command")
        equal(raw(c, b"  SET   key    value  \r\n"), "OK")
        equal(raw(c, b"get key\r\n"), b"value")
        equal(raw(c, b'SET "a key" "line\\n\\x00\\xff"\r\n'), "OK")
        equal(raw(c, b"GET 'a key'\r\n"), b"line\n\x00\xff")
        equal(raw(c, b"SET e ''\r\n"), "OK")
        equal(raw(c, b"STRLEN e\r\n"), 0)
        # Empty lines are no commands.
        equal(raw(c, b"\r\n\r\n\n   \r\nECHO x\r\n"), b"x")
        c.send_raw(b"SET k1 v1\r\nGET k1\r\n*1\r\n$4\r\nPING\r\nDEL k1\r\n")
        equal(c.read_n(4), ["OK", b"v1", "PONG", 1], "inline and multibulk in one packet")


@test
def unbalanced_quotes():
    server = Server()
    for data in (b'SET "key value\r\n', b"SET 'key value\r\n", b'SET "key"value x\r\n', b"GET 'a'b\r\n"):
        protocol_error(server, data, "unbalanced quotes in request")


@test
def requests_split_at_every_byte():
    with Server().client() as c:
        request = encode("SET", "split key", b"a value\r\n\x00 of bytes") + b"GET 'split key'\r\n" + encode("PING")
        for byte in request:
            c.send_raw(bytes([byte]))
        equal(c.read_n(3), ["OK", b"a value\r\n\x00 of bytes", "PONG"])
        for cut in range(1, len(request)):
            c.send_raw(request[:cut])
            c.send_raw(request[cut:])
            equal(c.read_n(3), ["OK", b"a value\r\n\x00 of bytes", "PONG"], f"cut at {cut}")


@test
def coalesced_requests():
    with Server().client() as c:
        many = [("SET", f"k{i}", f"v{i}") for i in range(500)] + [("GET", f"k{i}") for i in range(500)]
        data = b"".join(encode(*request) for request in many)
        # Cut at places that have nothing to do with the requests.
        for at in range(0, len(data), 1009):
            c.send_raw(data[at : at + 1009])
        equal(c.read_n(1000), ["OK"] * 500 + [f"v{i}".encode() for i in range(500)])


@test
def empty_and_negative_arrays_are_skipped():
    with Server().client() as c:
        equal(raw(c, b"*0\r\n*-1\r\n*-10\r\n\r\n*1\r\n$4\r\nPING\r\n"), "PONG")


@test
def wrong_lengths_and_counts():
    server = Server()
    for count in (b"3000000000", b"x", b"12a", b"", b"99999999999999999999"):
        if count:
            protocol_error(server, b"*" + count + b"\r\n", "invalid multibulk length")
    for length in (b"-10", b"-1", b"2000000000", b"blabla", b"4x", b"99999999999999999999", b" 4"):
        protocol_error(server, b"*2\r\n$4\r\nECHO\r\n$" + length + b"\r\n", "invalid bulk length")
    protocol_error(server, b"*1\r\nPING\r\n", "expected '$', got 'P'")
    protocol_error(server, b"*2\r\n$4\r\nECHO\r\n:1\r\n", "expected '$', got ':'")
    # What came before the damage is answered, what comes behind it isn't executed.
    with server.client() as c:
        c.send_raw(encode("SET", "before", "1") + b"*1\r\n$x\r\n" + encode("SET", "after", "1"))
        replies = c.wait_closed()
        equal([str(r) for r in replies], ["OK", "ERR Protocol error: invalid bulk length"])
    with server.client() as c:
        equal(c("EXISTS", "before", "after"), 1)


@test
def endless_lines():
    server = Server()
    protocol_error(server, b"x" * (80 * 1024), "too big inline request")
    protocol_error(server, b"*" + b"1" * (80 * 1024), "too big mbulk count string")
    protocol_error(server, b"*1\r\n$" + b"1" * (80 * 1024), "too big bulk count string")


@test
def a_value_above_512_mib_is_refused_at_its_header():
    server = Server()
    protocol_error(server, b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$536870913\r\n", "invalid bulk length")
    with server.client() as c:
        # The largest one that is allowed is not, and nothing is reserved for it yet.
        before = server.memory_kb()
        c.send_raw(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$536870912\r\nabc")
        with server.client() as other:
            equal(other("PING"), "PONG")
        assert c.is_silent(0.2)
        grown = server.memory_kb() - before
        assert IS_REDIS or grown < 64 * 1024, f"a header alone took {grown} KiB"
    with server.client() as c:
        equal(c.error("SETRANGE", "k", 536870912, "x"), "ERR string exceeds maximum allowed size (proto-max-bulk-len)")
        equal(c.error("SETRANGE", "k", -1, "x"), "ERR offset is out of range")
        equal(c.error("SETBIT", "k", 4294967296, 1), "ERR bit offset is not an integer or out of range")
        equal(c("EXISTS", "k"), 0)


@test
def proto_max_bulk_len():
    server = Server(proto_max_bulk_len="1mb")
    protocol_error(server, b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1048577\r\n", "invalid bulk length")
    with server.client() as c:
        value = b"v" * MIB
        equal(c("SET", "k", value), "OK")
        equal(c.error("APPEND", "k", "x"), "ERR string exceeds maximum allowed size (proto-max-bulk-len)")
        equal(c("GET", "k"), value)
        equal(c("CONFIG", "SET", "proto-max-bulk-len", "2mb"), "OK")
        equal(c("APPEND", "k", "x"), MIB + 1)


@test
def large_values_are_exact():
    with Server().client() as c:
        for size in (1, 16383, 16384, 65536, 1000003, 20 * MIB):
            value = bytes(i * 7 % 251 for i in range(4099)) * (size // 4099 + 1)
            value = value[:size]
            equal(c("SET", "big", value), "OK")
            equal(c("STRLEN", "big"), size)
            assert c("GET", "big") == value, f"a value of {size} bytes came back differently"


@test
def unauthenticated_limits():
    server = Server(requirepass="secret")
    protocol_error(server, b"*100\r\n", "unauthenticated multibulk length")
    protocol_error(server, b"*1\r\n$100000000\r\n", "unauthenticated bulk length")
    with server.client() as c:
        noauth = "NOAUTH Authentication required."
        equal(c.error("GET", "k"), noauth)
        equal(c.error("DBSIZE"), noauth)
        equal(c.error("AUTH", "wrong"), "WRONGPASS invalid username-password pair or user is disabled.")
        equal(c.error("AUTH", "other", "secret"), "WRONGPASS invalid username-password pair or user is disabled.")
        equal(c("AUTH", "secret"), "OK")
        equal(c("MSET", *[x for i in range(20) for x in (f"k{i}", "v")]), "OK")
        equal(c("RESET"), "RESET")
        equal(c.error("GET", "k"), noauth)
        assert "HELLO" in c.error("HELLO", "3")
        reply = c("HELLO", "3", "AUTH", "default", "secret")
        equal(reply[b"proto"], 3)
        equal(c("GET", "k1"), b"v")


@test
def unknown_commands_and_arities():
    with Server().client() as c:
        equal(
            c.error("NOSUCH", "a", "b"), "ERR unknown command 'NOSUCH', with args beginning with: 'a' 'b' "
        )
        equal(c.error("GET"), "ERR wrong number of arguments for 'get' command")
        equal(c.error("GET", "a", "b"), "ERR wrong number of arguments for 'get' command")
        equal(c.error("CONFIG", "NOSUCH"), "ERR unknown subcommand 'NOSUCH'. Try CONFIG HELP.")
        equal(c.error("CONFIG"), "ERR wrong number of arguments for 'config' command")
        equal(c.error("CLIENT", "KILL"), "ERR wrong number of arguments for 'client|kill' command")
        # The text of a name or argument is cut and has no line end, so that it can't pass for replies.
        text = c.error("NO\r\n+OK\r\n" + "x" * 500, "y\r\n" * 100)
        assert "\n" not in text and len(text) < 600, text
        equal(c("PING"), "PONG")
        # A megabyte of command name.
        assert c.error("N" * MIB).startswith("ERR unknown command")


# --- Buffers ------------------------------------------------------------------------------------


@test
def query_buffer_limit_closes():
    server = Server(client_query_buffer_limit="1mb")
    with server.client() as other:
        equal(other("SET", "fits", "x" * (512 * 1024)), "OK")
        # One argument above the limit, and many which are it together (Redis lets these pass).
        long = b"*2\r\n$3\r\nDEL\r\n$2000000\r\n" + b"k" * 2_000_000 + b"\r\n"
        many = b"*5001\r\n$3\r\nDEL\r\n" + (b"$1000\r\n" + b"k" * 1000 + b"\r\n") * 5000
        for request in [long] if IS_REDIS else [long, many]:
            with server.client() as c:
                try:
                    c.send_raw(request)
                except Closed:
                    pass
                equal(c.wait_closed(10 * SLOWNESS), [], "answers")
        equal(other("PING"), "PONG")
        equal(other("EXISTS", "fits"), 1)
        # Small requests may be more than the limit together.
        equal(other.pipeline([("ECHO", "x" * 1000)] * 5000), [b"x" * 1000] * 5000)
        # Also when the server needs longer for them than they need to come.
        slow = ("EVAL", "for i = 1, 20000 do end return 1", 0, "x" * 1000)
        equal(other.pipeline([slow] * 4000), [1] * 4000)
        wait_for("the clients are gone", lambda: int(other.info("clients")["connected_clients"]) == 1)


@test
def output_buffer_limit_closes_who_never_reads():
    server = Server(client_output_buffer_limit="normal 4194304 0 0")
    with server.client() as fast:
        fast("SET", "big", b"x" * 100_000)
        slow = server.client()
        slow.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        slow("CLIENT", "SETNAME", "slow")
        worst = 0.0
        # 400 MB of replies are asked for and none is read.
        try:
            for _ in range(40):
                slow.send_raw(encode("GET", "big") * 100)
                worst = max(worst, get_reply_time(fast))
        except (Closed, TimeoutError):
            pass
        wait_for("the one that doesn't read is closed", lambda: b"name=slow" not in fast("CLIENT", "LIST"))
        assert worst < 2.0 * PATIENCE, f"a PING took {worst:.2f} s meanwhile"
        assert server.memory_kb() < 200_000 * (4 if SANITIZER else 1), f"{server.memory_kb()} KiB resident"
        equal(fast("STRLEN", "big"), 100_000)
        slow.close()


@test
def who_has_not_logged_in_and_never_reads_is_closed():
    server = Server(requirepass="secret")
    with server.client(password="secret") as other, server.client() as stranger:
        request = encode("GET", "k")
        stranger.send_raw(request * 100)
        for reply in stranger.read_n(100):
            equal(str(reply), "NOAUTH Authentication required.")
        stranger.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        try:
            for _ in range(40):
                stranger.send_raw(request * 10_000)
        except (Closed, TimeoutError):
            pass
        wait_for("it is closed", lambda: int(other.info("clients")["connected_clients"]) == 1)


def pipelining_clients(server: Server, count: int, requests: int) -> list[Client]:
    """Each asks for so many replies of 1 MB, and reads none."""
    clients = [server.client() for _ in range(count)]
    for client in clients:
        client.send_raw(encode("GET", "big") * requests)
    return clients


@test
def who_never_reads_is_served_no_further():
    # The second server has partitions on other cores, whose replies come later.
    for options in ({}, {"cores": 2, "partitions": 4}):
        server = Server(**options)
        with server.client() as other:
            other("SET", "big", b"x" * 1_000_000)
            before = server.memory_kb()
            clients = pipelining_clients(server, 4, 100)
            # Each has got as much as it may.

            def unread() -> int:
                return sum(int(line.split(b" omem=")[1].split()[0]) for line in other("CLIENT", "LIST").splitlines())

            wait_for("there are replies that nobody reads", lambda: unread() > 4_000_000)
            equal(other("PING"), "PONG")
            grown = server.memory_kb() - before
            assert grown < 200_000 * (3 if SANITIZER else 1), f"{grown} KiB for clients that read nothing"
            # Nothing is missing when they read after all.
            for client in clients:
                for _ in range(100):
                    equal(len(client.read()), 1_000_000)
                equal(client("PING"), "PONG")
                client.close()


@test
def what_all_clients_hold_is_bounded_before_the_next_reply():
    server = Server(maxmemory_clients="20mb")
    with server.client() as other:
        other("CLIENT", "NO-EVICT", "on")
        other("SET", "big", b"x" * 1_000_000)
        clients = pipelining_clients(server, 10, 100)
        wait_for("the largest are closed", lambda: int(other.info("stats")["evicted_clients"]) >= 5)
        grown = server.memory_kb()
        assert grown < 150_000 * (4 if SANITIZER else 1), f"{grown} KiB resident"
        for client in clients:
            client.close()


@test
def what_clients_have_the_server_remember_counts():
    """Names that are watched, keys that are waited for, and prefixes, each beside a client that holds nothing."""
    large = b"x" * 1_000_000
    requests = {
        "watched keys": lambda i: ("WATCH", b"%d" % i + large),
        "prefixes": lambda i: ("CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", b"%03d" % i + large),
        "a wait": lambda i: ("BLPOP", *[b"%d" % k + large for k in range(30)], 0),
    }
    server = Server(maxmemory_clients="20mb")
    with server.client() as other:
        for number, (what, request) in enumerate(requests.items(), 1):
            client = server.client()
            client("HELLO", 3)
            try:
                for i in range(30):
                    client(*request(i))
                raise AssertionError(f"{what} don't count")
            except (Closed, ConnectionError):
                equal(int(other.info("stats")["evicted_clients"]), number, what)
        # What a client holds no more doesn't count any more.
        with server.client() as client:
            for i in range(30):
                client("WATCH", b"%d" % i + large)
                client("UNWATCH")


@test
def the_same_value_many_times_in_one_reply():
    """More than a client may have waiting is not made either."""
    server = Server(client_output_buffer_limit="normal 20000000 0 0", request_changes_limit="20mb")
    with server.client() as c:
        c("SET", "big", b"x" * 1_000_000)
        c("HSET", "hash", "big", b"x" * 1_000_000)
        c("RPUSH", "list", "ig")
        c("XADD", "stream", "1-0", "big", b"x" * 1_000_000)
        c("XGROUP", "CREATE", "stream", "g", 0)
        c("XREADGROUP", "GROUP", "g", "one", "STREAMS", "stream", ">")
        times = 2000
        requests = [("MGET", *["big"] * times), ("HMGET", "hash", *["big"] * times)]
        sort = ("SORT", "list", "BY", "nosort", *["GET", "b*"] * times)
        requests.append(sort)
        requests.append(("XREAD", "STREAMS", *["stream"] * times, *[0] * times))
        requests.append(("XCLAIM", "stream", "g", "two", 0, *["1-0"] * times))
        for request in requests:
            assert "the reply would be longer" in c.error("EVAL", "return redis.call(unpack(ARGV))", 0, *request), request[0]
        equal(c("XPENDING", "stream", "g")[3], [[b"one", b"1"]])
        assert "request-changes-limit" in c.error(*sort, "STORE", "target")
        equal(c("EXISTS", "target"), 0)
        # A transaction is executed to its end.
        large = server.client()
        large("MULTI")
        for _ in range(times):
            large("GET", "big")
        large("INCR", "n")
        large.send("EXEC")
        equal(large.wait_closed(), [], "EXEC")
        equal(c("GET", "n"), b"1")
        assert server.memory_kb() < 250_000 * (4 if SANITIZER else 1), f"{server.memory_kb()} KiB resident"


@test
def what_is_stored_once_isnt_copied_for_each_element():
    server = Server(partitions=1, client_output_buffer_limit="normal 5000000 0 0")
    with server.client() as c:
        c("SET", "weight:a", "x" * 100_000)
        c("RPUSH", "list", *["a"] * 2500)
        before = server.peak_kb()
        equal(c("SORT_RO", "list", "BY", "weight:*", "ALPHA", "LIMIT", 0, 1), [b"a"])
        assert server.peak_kb() - before < 50_000, f"SORT took {server.peak_kb() - before} kB"
        c.pipeline(("XADD", "stream", f"1-{i + 1}", "f", "v") for i in range(100))
        c("XGROUP", "CREATE", "stream", "g", 0)
        c("XREADGROUP", "GROUP", "g", "n" * 100_000, "STREAMS", "stream", ">")
        for request in (("XPENDING", "stream", "g", "-", "+", 100), ("XINFO", "STREAM", "stream", "FULL", "COUNT", 0)):
            assert "the reply would be longer" in c.error("EVAL", "return redis.call(unpack(ARGV))", 0, *request), request[0]


@test
def the_same_set_many_times_in_one_request():
    """Room is made for different members only."""
    server = Server()
    with server.client() as c:
        for first in range(0, 50_000, 10_000):
            c("SADD", "set", *range(first, first + 10_000))
        before = server.memory_kb()
        equal(c("SUNIONSTORE", "union", *["set"] * 10_000), 50_000)
        equal(c("SINTERCARD", 10_000, *["set"] * 10_000), 50_000)
        grown = server.memory_kb() - before
        assert grown < 100_000 * (3 if SANITIZER else 1), f"{grown} KiB"


@test
def a_reply_above_the_hard_limit_is_not_begun():
    server = Server(client_output_buffer_limit="normal 100000 0 0")
    with server.client() as c:
        for i in range(150):
            c("RPUSH", "list", f"{i:01000}")
        large = server.client()
        large.send("LRANGE", "list", 0, -1)
        equal(large.wait_closed(), [])
        # A transaction is executed all the same.
        large = server.client()
        equal(large("MULTI"), "OK")
        for request in (("SET", "k", "v"), ("LRANGE", "list", 0, -1), ("INCR", "n")):
            equal(large(*request), "QUEUED")
        large.send("EXEC")
        equal(large.wait_closed(), [])
        equal([c("GET", "k"), c("GET", "n")], [b"v", b"1"])
        equal(len(c("LRANGE", "list", 0, 50)), 51)
        equal(c.info("stats")["client_output_buffer_limit_disconnections"], "2")


RANDOM = (("SRANDMEMBER", "set", ()), ("HRANDFIELD", "hash", ("WITHVALUES",)), ("ZRANDMEMBER", "zset", ("WITHSCORES",)))


@test
def random_members_with_huge_counts():
    """The reply is as long as the count says: no longer than a client's buffer, and than 128 MB."""
    server = Server(client_output_buffer_limit="normal 1000000 0 0")
    with server.client() as c:
        c("SADD", "set", "a", "b")
        c("HSET", "hash", "a", "1", "b", "2")
        c("ZADD", "zset", 1, "a", 2, "b")
        out = "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807"
        for command, key, with_values in RANDOM:
            equal(c.error(command, key, -(2**63)), out)
            equal(c.error(command, key, "x"), "ERR value is not an integer or out of range")
            if with_values:
                equal(c.error(command, key, -(2**63) + 1, *with_values), "ERR value is out of range")
                equal(c.error(command, key, 2**62, *with_values), "ERR value is out of range")
                equal(len(c(command, key, 2**62 - 1, *with_values)), 4)
                equal(len(c(command, key, -3, *with_values)), 6)
            for count in (2**63 - 1, 6148914691236517206):
                equal(sorted(c(command, key, count)), [b"a", b"b"])
            equal(len(c(command, key, -10_000)), 10_000)
            equal(c(command, "missing", -(2**63) + 1), [])
            for suffix in ((), with_values):
                for resp in (2, 3):
                    large = server.client(resp=resp)
                    large.send(command, key, -(2**61), *suffix)
                    equal(large.wait_closed(), [])
            if not IS_REDIS:
                c("MULTI")
                c("SET", "k", command)
                c(command, key, -999_999_999)
                c.send("EXEC")
                done, refused = c.read()
                equal(done, "OK")
                assert "client-output-buffer-limit" in str(refused), refused
                assert "client-output-buffer-limit" in c.error("EVAL", f"return redis.call('{command}', KEYS[1], -2^40)", 1, key)
                equal(c("GET", "k"), command.encode())


@test
def commands_described_many_times():
    """The reply is no longer than a client's buffer, though a name in the request is short."""
    server = Server(client_output_buffer_limit="normal 1000000 0 0")
    with server.client() as c:
        for what in ("DOCS", "INFO"):
            equal(len(c("COMMAND", what, *["set"] * 100)), 200 if what == "DOCS" else 100)
            assert "client-output-buffer-limit" in c.error("COMMAND", what, *["set"] * 50_000)
            c("MULTI")
            c("COMMAND", what, *["set"] * 50_000)
            c("SET", "k", what)
            c.send("EXEC")
            refused, done = c.read()
            assert "client-output-buffer-limit" in str(refused), refused
            equal([done, c("GET", "k")], ["OK", what.encode()])


@test
def output_buffer_soft_limit():
    server = Server(client_output_buffer_limit="normal 0 1048576 1")
    with server.client() as c:
        c("SET", "big", b"x" * 1_000_000)
        slow = server.client()
        slow.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        slow("CLIENT", "SETNAME", "slow")
        started = time.monotonic()
        slow.send_raw(encode("GET", "big") * 20)
        wait_for("closed behind the soft limit's time", lambda: b"name=slow" not in c("CLIENT", "LIST"))
        assert time.monotonic() - started > 0.9, "closed before the soft limit's time"
        slow.close()


@test
def a_slow_reader_does_not_slow_others():
    server = Server()
    with server.client() as other, server.client() as setter:
        setter("SET", "big", b"x" * MIB)
        slow = server.client()
        slow.send_raw(encode("GET", "big") * 50)
        worst = max(get_reply_time(other) for _ in range(300))
        assert worst < 1.0 * PATIENCE, f"a PING took {worst:.2f} s beside a slow reader"
        started = time.monotonic()
        equal(other.pipeline([("SET", f"k{i}", i) for i in range(2000)]), ["OK"] * 2000)
        assert time.monotonic() - started < 10 * PATIENCE
        # And the slow one gets everything in the end.
        for _ in range(50):
            equal(len(slow.read()), MIB)
        slow.close()


@test
def deep_pipeline():
    count = scaled(100_000)
    with Server().client() as c:
        data = b"".join(encode("INCR", "n") for _ in range(count))
        # In one write, which the server has to take while nobody reads its replies.
        c.socket.settimeout(60 * SLOWNESS)
        c.socket.sendall(data)
        equal(c.read_n(count), list(range(1, count + 1)))
        equal(c("GET", "n"), str(count).encode())


@test
def deep_inline_pipeline():
    count = scaled(50_000)
    with Server().client() as c:
        c.send_raw(b"SET key value\r\nGET key\r\n" * count)
        replies = c.read_n(2 * count)
        equal(replies[:2], ["OK", b"value"])
        assert replies == ["OK", b"value"] * count


@test
def nothing_behind_quit_is_executed():
    server = Server()
    with server.client() as c:
        c.send_raw(encode("SET", "a", "1") + encode("QUIT") + encode("SET", "b", "1") * 10_000)
        equal(c.wait_closed(), ["OK", "OK"])
    with server.client() as c:
        equal(c("EXISTS", "a", "b"), 1)


@test
def half_closed_connection_gets_its_replies():
    server = Server()
    with server.client() as c:
        c.send_raw(b"".join(encode("INCR", "n") for _ in range(500)))
        c.socket.shutdown(socket.SHUT_WR)
        try:
            replies = c.wait_closed()
        except TimeoutError:
            raise AssertionError("the connection stayed open") from None
        equal(replies, list(range(1, 501)))


@test
def all_that_a_client_has_sent_before_it_closes_is_run():
    server = Server(partitions=4, cores=2)
    with server.client() as c:
        c.send_raw(encode("CLIENT", "REPLY", "OFF") + encode("CONFIG", "SET", "hz", 10))
        c.send_raw(b"".join(encode("SET", i, i) for i in range(10_000)))
    with server.client() as c:
        wait_for("all keys", lambda: c("DBSIZE") == 10_000)
        wait_for("the client is gone", lambda: c.info("clients")["connected_clients"] == "1")


@test
def a_client_that_vanishes_with_much_under_way():
    server = Server()
    for i in range(20):
        c = server.client()
        c("CLIENT", "SETNAME", "vanishing")
        c.send_raw(b"".join(encode("SET", f"v{i}:{n}", "x" * 1000) for n in range(1000)))
        c.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, b"\x01\0\0\0\0\0\0\0")
        c.close()  # by a reset
    with server.client() as c:
        wait_for("they are gone", lambda: b"name=vanishing" not in c("CLIENT", "LIST"))
        equal(c("PING"), "PONG")


# --- Clients ------------------------------------------------------------------------------------


@test
def maxclients():
    server = Server(maxclients=10)
    admin = server.client()
    # The harness's own connections, which asked whether the server is up, may not be gone yet.
    wait_for("admin is alone", lambda: admin.info("clients")["connected_clients"] == "1")
    kept = [server.client() for _ in range(9)]
    for client in kept + [admin]:
        equal(client("PING"), "PONG")
    refused = server.client()
    equal([str(r) for r in refused.wait_closed()], ["ERR max number of clients reached"])
    equal(admin.info("stats")["rejected_connections"], "1")
    kept.pop().close()

    def accepted():
        with server.client() as again:
            try:
                return again.ask("PING") == "PONG"
            except Closed:
                return False

    wait_for("a place that was left is given again", accepted)
    equal(admin("CONFIG", "SET", "maxclients", 100), "OK")
    more = [server.client() for _ in range(50)]
    for client in more:
        equal(client("PING"), "PONG")
    for client in kept + more:
        client.close()
    admin.close()


@test
def idle_timeout():
    server = Server(timeout=1)
    idle, busy, blocked = server.client(), server.client(), server.client()
    started = time.monotonic()
    idle("PING")
    if not IS_REDIS:
        # Who waits for a lock isn't idle.
        busy("LOCK", "name", "other", 60_000)
        blocked.send("LOCK", "name", "waiting", 60_000, "WAIT", 30_000)
    closed = False
    while not closed and time.monotonic() - started < 20 * PATIENCE:
        equal(busy("PING"), "PONG")
        try:
            idle.read(0.1)
        except TimeoutError:
            continue
        except Closed:
            closed = True
    assert closed, "an idle client stayed"
    assert time.monotonic() - started > 0.9, "closed before its time"
    if not IS_REDIS:
        busy("UNLOCK", "name", "other")
        assert isinstance(blocked.read(), int), "the waiting client lost its lock to the timeout"
    busy.close()
    blocked.close()


@test
def client_reply():
    with Server().client() as c:
        c.send_raw(encode("CLIENT", "REPLY", "OFF") + encode("SET", "a", 1) * 3 + encode("NOSUCH"))
        c.send("CLIENT", "REPLY", "ON")
        equal(c.read(), "OK")
        equal(c("GET", "a"), b"1")
        c.send_raw(encode("CLIENT", "REPLY", "SKIP") + encode("GET", "a") + encode("ECHO", "next"))
        equal(c.read(), b"next")
        c.send_raw(
            encode("CLIENT", "REPLY", "OFF")
            + encode("MULTI") + encode("INCR", "a") + encode("EXEC")
            + encode("CLIENT", "REPLY", "ON") + encode("GET", "a")
        )  # fmt: skip
        equal(c.read_n(2), ["OK", b"2"])
        equal(c.error("CLIENT", "REPLY", "MAYBE"), "ERR syntax error")


@test
def client_pause():
    server = Server()
    with server.client() as admin, server.client() as writer, server.client() as reader:
        writer("SET", "k", "1")
        equal(admin("CLIENT", "PAUSE", 60_000, "WRITE"), "OK")
        writer.send("INCR", "k")
        equal(reader("GET", "k"), b"1", "reads go on")
        assert writer.is_silent(0.2)
        equal(admin("CLIENT", "UNPAUSE"), "OK")
        equal(writer.read(), 2)

        started = time.monotonic()
        equal(admin("CLIENT", "PAUSE", 300), "OK")
        reader.send("GET", "k")
        equal(reader.read(), b"2")
        assert time.monotonic() - started > 0.2, "a paused client was served"
        equal(admin.error("CLIENT", "PAUSE", "x"), "ERR timeout is not an integer or out of range")
        equal(admin.error("CLIENT", "PAUSE", -1), "ERR timeout is negative")


@test
def client_kill():
    server = Server()
    with server.client() as admin, server.client() as victim:
        number = victim("CLIENT", "ID")
        equal(admin("CLIENT", "KILL", "ID", number), 1)
        equal(victim.wait_closed(), [])
        equal(admin("CLIENT", "KILL", "ID", number), 0)
        others = [server.client() for _ in range(10)]
        for client in others:
            equal(client("PING"), "PONG")
        equal(admin("CLIENT", "KILL", "SKIPME", "yes"), 10)
        for client in others:
            equal(client.wait_closed(), [])
            client.close()
        equal(admin.error("CLIENT", "KILL", "127.0.0.1:1"), "ERR No such client")


@test
def connection_storm():
    server = Server()
    with server.client() as steady:
        for _ in range(scaled(1500)):
            with server.client() as c:
                # Half of them say nothing, or half of a request.
                if _ % 4 == 0:
                    equal(c("PING"), "PONG")
                elif _ % 4 == 1:
                    c.send_raw(b"*2\r\n$3\r\nGE")
        equal(steady("PING"), "PONG")
        wait_for("they are gone", lambda: int(steady.info("clients")["connected_clients"]) == 1)
        # Many at once, too.
        together = [server.client() for _ in range(300)]
        for client in together:
            client.send("INCR", "storm")
        equal(sorted(client.read() for client in together), list(range(1, 301)))
        for client in together:
            client.close()


@test
def memory_returns_when_clients_leave():
    count = 2000
    wanted = 2 * count + 200
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard != resource.RLIM_INFINITY and hard < wanted:
        raise AssertionError(f"the limit of open files is {hard}, this test needs {wanted}")
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, wanted), hard))
    server = Server()
    with server.client() as c:

        def round_of_clients() -> tuple[int, int]:
            clients = [server.client() for _ in range(count)]
            for client in clients:
                client.send("SET", "k", "x" * 2000)
            for client in clients:
                equal(client.read(), "OK")
            high = server.memory_kb()
            for client in clients:
                client.close()
            wait_for("they are gone", lambda: int(c.info("clients")["connected_clients"]) == 1)
            return high, server.memory_kb()

        before = server.memory_kb()
        first_high, _ = round_of_clients()
        # What a second and third round of the same take on top would be a leak.
        round_of_clients()
        high, after = round_of_clients()
        per_client = (first_high - before) / count
        assert per_client < 100 * (4 if SANITIZER else 1), f"{per_client:.0f} KiB a client"
        slack = 16 * 1024 if not SANITIZER else 200 * 1024
        assert high < first_high + slack, f"{first_high} KiB with the first 2000 clients, {high} with the third"

        def returned():
            return IS_REDIS or SANITIZER or server.memory_kb() < before + (first_high - before) / 2 + slack

        wait_for(f"memory falls from {high} KiB towards the {before} KiB of the start", returned)


@test
def huge_counts_of_arguments():
    with Server().client() as c:
        pairs = [x for i in range(50_000) for x in (f"key:{i}", f"value:{i}")]
        equal(c("MSET", *pairs), "OK")
        values = c("MGET", *pairs[::2])
        assert values == [v.encode() for v in pairs[1::2]]
        equal(c("DEL", *pairs[::2]), 50_000)
        # Numbers of keys that don't fit what follows.
        if not IS_REDIS:
            for count in ("0", "-1", "3", "9223372036854775807", "x"):
                assert isinstance(c.ask("MSETEX", count, "a", "1"), ReplyError), count
        equal(c.error("SCAN", "0", "COUNT", "0"), "ERR syntax error")
        equal(c.error("SCAN", "0", "COUNT", "x"), "ERR value is not an integer or out of range")
        equal(c.error("SCAN", "abc"), "ERR invalid cursor")
        equal(c("SCAN", "0", "COUNT", "9223372036854775807"), [b"0", []])


main()
