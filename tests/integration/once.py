#!/usr/bin/env python3
"""ONCE: a request that comes again changes nothing more and is answered the same, whatever happened meanwhile."""

# size: quick
# long tests: faults
# also under: asan tsan

import contextlib
import time
from concurrent.futures import ThreadPoolExecutor

from harness import SLOWNESS, Client, Server, equal, long, main, test, wait_for
from nodes import cluster, hand_over, lead_all, leader_of, node, others, paused, raft, spread_leaders
from running_scripts import ENDLESS, begin_script
from slots import key_of, partition_of

MISMATCH = "ONCEMISMATCH another command on these keys had this id: give each request one of its own"
ON_KEYS = "ERR ONCE is for commands that name the keys that they change or read; send this one without it"


def transaction(client: Client, *commands):
    client("MULTI")
    for command in commands:
        equal(client(*command), "QUEUED")
    return client.ask("EXEC")


# --- One node -----------------------------------------------------------------------------------


@test
def a_limit_that_was_raised_is_no_answer_for_ever():
    with Server(request_changes_limit="1mb").client() as c:
        request = ("ONCE", "a", "SET", "k", "x" * 1_100_000)
        assert "request-changes-limit" in c.error(*request)
        equal(c("CONFIG", "SET", "request-changes-limit", "100mb"), "OK")
        equal(c(*request), "OK")


@test
def the_same_reply_and_nothing_twice():
    server = Server()
    with server.client() as c:
        equal(c("ONCE", "a", "INCR", "n"), 1)
        equal(c("ONCE", "a", "INCR", "n"), 1)
        equal(c("ONCE", "b", "INCR", "n"), 2)
        equal(c("ONCE", "a", "INCR", "n"), 1)
        equal(c("GET", "n"), b"2")
        # That nothing was done is a reply like any other.
        equal(c("ONCE", "c", "SET", "n", "3", "NX"), None)
        c("DEL", "n")
        equal(c("ONCE", "c", "SET", "n", "3", "NX"), None)
        equal(c("EXISTS", "n"), 0)
    for _ in range(2):
        server.restart()
        with server.client() as c:
            equal(c("ONCE", "b", "INCR", "n"), 2)
            equal(c("EXISTS", "n"), 0)
    server.kill()
    server.start()
    with server.client() as c:
        equal(c("ONCE", "b", "INCR", "n"), 2)


@test
def what_names_a_request():
    with Server().client() as c:
        equal(c("ONCE", "a", "INCRBY", "n", 5), 5)
        # Another key, or database, is another request; another command on the same is a mistake.
        equal(c("ONCE", "a", "INCRBY", "m", 5), 5)
        equal(c.error("ONCE", "a", "INCRBY", "n", 6), MISMATCH)
        equal(c.error("ONCE", "a", "DECRBY", "n", 5), MISMATCH)
        equal(c("once", "a", "PX", 100_000, "incrby", "n", 5), 5)
        c("SELECT", 1)
        equal(c("ONCE", "a", "INCRBY", "n", 6), 6)
        equal(c("ONCE", "a", "MSET", "x", "1", "y", "2"), "OK")
        equal(c.error("ONCE", "a", "MSET", "x", "1", "y", "3"), MISMATCH)


@test
def receipts_expire_and_nobody_sees_them():
    with Server().client() as c:
        equal(c("ONCE", "a", "PX", 300, "INCR", "n"), 1)
        equal(c("ONCE", "b", "INCR", "n"), 2)
        wait_for("the time of one is over", lambda: c("ONCE", "a", "PX", 300, "INCR", "n") == 3)
        equal(c("KEYS", "*"), [b"n"])
        equal(c("SCAN", 0, "COUNT", 1000), [b"0", [b"n"]])
        equal(c("DBSIZE"), 1)
        equal(c.info("keyspace")["db0"].split(",")[0], "keys=1")
        c("SWAPDB", 0, 1)
        c("FLUSHALL")
        equal(c("ONCE", "b", "INCR", "n"), 2)
        equal(c("EXISTS", "n"), 0)


@test
def full_receipts():
    server = Server(once_max_memory="20kb")
    with server.client() as c:
        done = 0
        while not str(reply := c.ask("ONCE", f"id{done}", "PX", 3000 * SLOWNESS, "INCR", "n")).startswith("ONCEFULL"):
            done += 1
            equal(reply, done)
        assert 100 < done < 300, done
        assert "once-max-memory" in str(reply), reply
        equal(c("GET", "n"), str(done).encode())
        # What was done is still known, and what only reads needs no room.
        equal(c("ONCE", "id0", "PX", 3000 * SLOWNESS, "INCR", "n"), 1)
        equal(c("ONCE", "new", "GET", "n"), str(done).encode())
        equal(str(transaction(c, ("ONCE", "t"), ("INCR", "n"))).split()[0], "ONCEFULL")
        c("CONFIG", "SET", "once-max-memory", "1mb")
        equal(c("ONCE", "new", "INCR", "n"), done + 1)
        c("CONFIG", "SET", "once-max-memory", "1kb")
        wait_for("there is room again", lambda: c.ask("ONCE", "newer", "INCR", "n") == done + 2)


@test
def what_was_done_is_answered_when_memory_is_full():
    a, b = key_of(0, 2), key_of(1, 2)
    with Server(partitions=2, cores=2).client() as c:
        c("RPUSH", a, "x", "y")
        for maxmemory in (0, 1):
            c("CONFIG", "SET", "maxmemory", maxmemory)
            equal(c.ask("ONCE", "move", "LMOVE", a, b, "LEFT", "LEFT"), b"x")
            equal(transaction(c, ("ONCE", "push"), ("RPUSH", a, "z"))[-1], 2)
        assert c.error("ONCE", "new", "LMOVE", a, b, "LEFT", "LEFT").startswith("OOM")
        assert "OOM" in str(transaction(c, ("ONCE", "newer"), ("RPUSH", a, "z")))
        equal(c("LRANGE", a, 0, -1), [b"y", b"z"])


@test
def replies_that_are_kept_and_that_are_not():
    server = Server()
    with server.client() as c:
        c("SET", "text", "x")
        wrong = c.error("ONCE", "a", "LPUSH", "text", "1")
        assert wrong.startswith("WRONGTYPE"), wrong
        c("DEL", "text")
        equal(c.error("ONCE", "a", "LPUSH", "text", "1"), wrong)
        # It depends on the request alone, and so may be corrected.
        equal(c.error("ONCE", "b", "INCRBY", "n", "x"), "ERR value is not an integer or out of range")
        equal(c("ONCE", "b", "INCRBY", "n", "1"), 1)
        # Memory is short now; later it isn't.
        c("CONFIG", "SET", "maxmemory", "1")
        assert c.error("ONCE", "c", "SET", "k", "v").startswith("OOM")
        equal(c("ONCE", "b", "INCRBY", "n", "1"), 1)
        c("CONFIG", "SET", "maxmemory", "0")
        equal(c("ONCE", "c", "SET", "k", "v"), "OK")
        # Too long to be kept, but never done twice.
        c("RPUSH", "list", "a" * 600_000, "b")
        equal(len(c("ONCE", "d", "LPOP", "list")), 600_000)
        assert c.error("ONCE", "d", "LPOP", "list").startswith("ONCEDONE")
        equal(c("LRANGE", "list", 0, -1), [b"b"])
        # A large value isn't copied on its way.
        large = "v" * 5_000_000
        equal((c("ONCE", "e", "SET", "k", large), c("ONCE", "e", "SET", "k", large)), ("OK", "OK"))
        equal((c("STRLEN", "k"), c("ONCE", "f", "APPEND", "k", "x"), c("ONCE", "f", "APPEND", "k", "x")), (5_000_000, 5_000_001, 5_000_001))
    server.kill()
    server.start()
    with server.client() as c:
        equal((c("STRLEN", "k"), c("ONCE", "e", "SET", "k", large)), (5_000_001, "OK"))
        equal(c("STRLEN", "k"), 5_000_001)


@test
def what_is_refused():
    server = Server()
    with server.client() as c:
        for words in [("PING",), ("PUBLISH", "c", "m"), ("FLUSHALL",), ("EVAL", "return 1", 0), ("KEYS", "*"), ("MULTI",)]:
            equal(c.error("ONCE", "a", *words), ON_KEYS)
        equal(c.error("ONCE", "a", "ONCE", "b", "INCR", "n"), ON_KEYS)
        equal(c.error("ONCE", "a", "NOTHING"), "ERR unknown command 'NOTHING', with args beginning with: ")
        equal(c.error("ONCE", "a", "GET"), "ERR wrong number of arguments for 'get' command")
        equal(c.error("ONCE"), "ERR wrong number of arguments for 'once' command")
        assert c.error("ONCE", "a").startswith("ERR ONCE without a command comes right behind MULTI")
        assert c.error("ONCE", "", "INCR", "n").startswith("ERR the id of ONCE is empty")
        for ms in ("0", "-1", "x", 1 << 62):
            assert c.error("ONCE", "a", "PX", ms, "INCR", "n").startswith("ERR PX of ONCE takes")
        assert "not allowed from script" in c.error("EVAL", "return redis.call('ONCE', 'a', 'INCR', KEYS[1])", 1, "n")
        equal(c("EXISTS", "n"), 0)


@test
def rights_are_those_of_the_command():
    server = Server()
    with server.client() as admin, server.client() as c:
        admin("ACL", "SETUSER", "u", "on", ">p", "+incr", "+multi", "+exec", "~mine")
        c("AUTH", "u", "p")
        equal(c("ONCE", "a", "INCR", "mine"), 1)
        assert c.error("ONCE", "a", "INCR", "other").startswith("NOPERM")
        assert c.error("ONCE", "a", "DEL", "mine").startswith("NOPERM")
        equal(transaction(c, ("ONCE", "b"), ("INCR", "mine")), ["OK", 2])
        equal(transaction(c, ("ONCE", "b"), ("INCR", "mine")), ["OK", 2])
        # What one user was answered is nobody else's business.
        equal(admin("ONCE", "secret", "APPEND", "mine", "0"), 2)
        admin("ACL", "SETUSER", "u", "+append")
        equal(c.error("ONCE", "secret", "APPEND", "mine", "0"), MISMATCH)
        equal(admin("ONCE", "secret", "APPEND", "mine", "0"), 2)
        equal(admin("ACL", "DRYRUN", "u", "ONCE", "a", "INCR", "mine"), "OK")
        assert b"no permissions" in admin("ACL", "DRYRUN", "u", "ONCE", "a", "DEL", "mine")
        admin("CONFIG", "SET", "requirepass", "secret")
        with Client(server.port) as stranger:
            equal(stranger.error("ONCE", "a", "INCR", "mine"), "NOAUTH Authentication required.")
            equal(stranger.error("ONCE", "a", "PING"), "NOAUTH Authentication required.")
        admin("CONFIG", "SET", "requirepass", "")


@test
def transactions():
    server = Server()
    with server.client() as c, server.client() as d:
        work = [("ONCE", "a", "PX", "60000"), ("INCR", "n"), ("RPUSH", "log", "n"), ("GET", "n")]
        equal(transaction(c, *work), ["OK", 1, 1, b"1"])
        equal(transaction(d, *work), ["OK", 1, 1, b"1"])
        equal(d("LLEN", "log"), 1)
        equal(str(transaction(c, ("ONCE", "a"), ("INCR", "n"), ("RPUSH", "log", "m"), ("GET", "n"))), MISMATCH)
        # One that a WATCH stops hasn't run.
        c("WATCH", "n")
        d("SET", "n", 10)
        equal(transaction(c, ("ONCE", "b"), ("INCR", "n")), None)
        equal(transaction(c, ("ONCE", "b"), ("INCR", "n")), ["OK", 11])
        # One that has run is answered, whatever became of the keys since.
        c("WATCH", "n")
        d("SET", "n", 20)
        equal(transaction(c, ("ONCE", "b"), ("INCR", "n")), ["OK", 11])
        equal(c("GET", "n"), b"20")
        c("MULTI")
        c("INCR", "n")
        assert c.error("ONCE", "c").startswith("ERR ONCE without a command comes right behind MULTI")
        assert c.error("EXEC").startswith("EXECABORT")
        c("MULTI")
        c("ONCE", "c")
        equal(c.error("PUBLISH", "channel", "m"), ON_KEYS)
        assert c.error("EXEC").startswith("EXECABORT")
        c("MULTI")
        assert c.error("ONCE", "c", "INCR", "n").startswith("ERR in a transaction ONCE stands alone")
        c("DISCARD")
        equal(transaction(c, ("ONCE", "c")), ["OK"])


@test
def a_script_that_looks_up_no_key_runs_once():
    server = Server()
    with server.client() as c, server.client() as listener:
        listener("SUBSCRIBE", "c")
        for name, end in [("a", "return 1"), ("b", "error('late')")] * 2:
            c.ask("ONCE", name, "EVAL", f"redis.call('PUBLISH', 'c', ARGV[1]) {end}", 1, "k", name)
        c("PUBLISH", "c", "end")
        equal([message[2] for message in listener.read_n(3)], [b"a", b"b", b"end"])
        request = ("ONCE", "c", "EVAL", "return redis.call('DBSIZE') > 0 and redis.call('INCR', KEYS[1])", 1, "k")
        equal(c(*request), None)
        c("SET", "other", 1)
        equal(c(*request), None)


@test
def a_transaction_does_not_run_again_without_a_refused_command():
    server = Server()
    with server.client() as c, server.client() as d:
        c("HIMPORT", "PREPARE", "fields", "f")
        work = [("ONCE", "a"), ("INCR", "n"), ("HIMPORT", "SET", "h", "fields", "v")]
        equal(transaction(c, *work), ["OK", 1, "OK"])
        equal(str(transaction(d, *work)), "EXECABORT Transaction discarded because of: ERR no such fieldset")
        equal(c("GET", "n"), b"1")


@test
def a_transaction_needs_a_key():
    with Server().client() as c:
        work = [("ONCE", "a"), ("EVAL", "return redis.call('INCR', 'n')", 0)]
        equal(str(transaction(c, *work)), f"EXECABORT Transaction discarded because of: {ON_KEYS}")
        for _ in range(2):
            equal(transaction(c, *work, ("GET", "n")), ["OK", 1, b"1"])


@test
def scripts_and_functions():
    server = Server()
    script = "redis.call('INCR', KEYS[1]) return {redis.call('GET', KEYS[1]), false, ARGV[1]}"
    library = "#!lua name=l\nredis.register_function('f', function(k) return redis.call('INCR', k[1]) end)"
    with server.client() as c:
        sha = c("SCRIPT", "LOAD", script)
        equal(c("ONCE", "a", "EVALSHA", sha, 1, "n", "x"), [b"1", None, b"x"])
        # A library sends the whole script when the server has forgotten it.
        c("SCRIPT", "FLUSH")
        equal(c("ONCE", "a", "EVALSHA", sha, 1, "n", "x"), [b"1", None, b"x"])
        equal(c("ONCE", "a", "EVAL", script, 1, "n", "x"), [b"1", None, b"x"])
        equal(c.error("ONCE", "a", "EVAL", script, 1, "n", "y"), MISMATCH)
        c("SCRIPT", "FLUSH")
        assert c.error("ONCE", "b", "EVALSHA", sha, 1, "n", "x").startswith("NOSCRIPT")
        equal(c("ONCE", "b", "EVAL", script, 1, "n", "x"), [b"2", None, b"x"])
        # Long enough to be suspended, beside others.
        slow = "for i = 1, 3e6 do end return redis.call('INCR', KEYS[1])"
        with server.client() as d:
            c.send("ONCE", "c", "EVAL", slow, 1, "n")
            d.send("ONCE", "c", "EVAL", slow, 1, "n")
            equal((c.read(), d.read()), (3, 3))
        c("FUNCTION", "LOAD", library)
        equal((c("ONCE", "d", "FCALL", "f", 1, "n"), c("ONCE", "d", "FCALL", "f", 1, "n")), (4, 4))
        # What a script did before its error stays done.
        fails = "redis.call('INCR', KEYS[1]) return redis.call('LPUSH', KEYS[1], 1)"
        first = c.error("ONCE", "e", "EVAL", fails, 1, "n")
        equal(c.error("ONCE", "e", "EVAL", fails, 1, "n"), first)
        equal(c("GET", "n"), b"5")


@test
def commands_that_wait():
    server = Server()
    with server.client() as c, server.client() as d, server.client() as e:
        c.send("ONCE", "a", "BLPOP", "q", 0)
        wait_for("it waits", lambda: e.info("clients")["blocked_clients"] == "1")
        # The same request by another connection takes its place.
        d.send("ONCE", "a", "BLPOP", "q", 0)
        assert str(c.read()).startswith("UNBLOCKED")
        equal(e("RPUSH", "q", "1", "2"), 2)
        equal(d.read(), [b"q", b"1"])
        equal(c("ONCE", "a", "BLPOP", "q", 0), [b"q", b"1"])
        equal(e("LLEN", "q"), 1)
        equal(c("ONCE", "b", "BLPOP", "nothing", 0.1), None)
        e("RPUSH", "nothing", "x")
        equal(c("ONCE", "b", "BLPOP", "nothing", 0.1), None)
        equal(e("LLEN", "nothing"), 1)
        token = c("ONCE", "c", "LOCK", "l", "me", 60_000)
        equal(c("UNLOCK", "l", "me"), 1)
        equal(c("ONCE", "c", "LOCK", "l", "me", 60_000), token)
        equal(c("EXISTS", "l"), 0)


@test
def a_wait_in_vain_is_remembered():
    server = Server(partitions=2)
    with server.client() as c, server.client() as d:
        # In one partition, and in two, whichever has the first key.
        for i, keys in enumerate([("{a}1", "{a}2"), ("a", "b"), ("b", "a")]):
            for words in [("BLPOP", *keys, 0.05), ("BLMPOP", 0.05, 2, *keys, "LEFT"), ("BLMOVE", *keys, "LEFT", "LEFT", 0.05)]:
                equal(c("ONCE", f"{words}", *words), None)
                c("RPUSH", keys[0], "element")
                equal(c("ONCE", f"{words}", *words), None, f"{words}")
                c("DEL", *keys)
            # One that gets something is tried more than once.
            c.send("ONCE", f"later{i}", "BLPOP", *keys, 0)
            wait_for("it waits", lambda: d.info("clients")["blocked_clients"] == "1")
            d("SET", keys[0], "no list")
            d("RPUSH", keys[1], "element")
            equal(c.read(), [keys[1].encode(), b"element"])
            equal(c("ONCE", f"later{i}", "BLPOP", *keys, 0), [keys[1].encode(), b"element"])
            c("DEL", *keys)


def unblock_beside_a_script(leader: Server, waiter: Client, admin: Client, script: Client) -> None:
    number = waiter("CLIENT", "ID")
    waiter.send("ONCE", "a", "BLPOP", "list", 0)
    wait_for("it waits", lambda: admin.info("clients")["blocked_clients"] == "1")
    begin_script(leader, script, ENDLESS, "other")
    equal(admin("CLIENT", "UNBLOCK", number), 1)


@test
def one_that_is_unblocked_beside_a_script_is_remembered():
    server = Server(partitions=1)
    with server.client() as c, server.client() as d, server.client() as script:
        unblock_beside_a_script(server, c, d, script)
        wait_for("it can be ended", lambda: d.ask("SCRIPT", "KILL") == "OK")
        equal(c.read(), None)
        d("RPUSH", "list", "element")
        equal(c("ONCE", "a", "BLPOP", "list", 0), None)


@test
def one_that_is_unblocked_beside_a_script_doesnt_wait_at_the_next_leader():
    nodes = cluster(partitions=1)
    lead_all(nodes[0], 1)
    with nodes[0].client() as c, nodes[0].client() as d, nodes[0].client() as script:
        unblock_beside_a_script(nodes[0], c, d, script)
        hand_over(d, nodes[1])
        wait_for("it runs there, and can be ended", lambda: raft(nodes[1])["role"] == "leader" and d.ask("SCRIPT", "KILL") == "OK")
        equal(c.read(), None)


def fill(client: Client) -> None:
    client("XGROUP", "CREATE", "s", "g", 0, "MKSTREAM")
    client("XADD", "s", "1-1", "field", "value")
    client("ZADD", "z", 1, "a", 2, "b")
    client("ZADD", "y", 1, "a", 2, "b")
    client("HSET", "h", "f", "v")
    client("SADD", "set", "a")


@test
def both_protocols():
    """Whoever asks first, each protocol gets what the command itself answers in it."""
    requests = [
        ("ZADD", "z", "INCR", "1.5", "m"), ("ZPOPMIN", "z", 2), ("LPOP", "missing", 2), ("LPOP", "missing"),
        ("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">"), ("INCRBYFLOAT", "f", "1.25"),
        ("EVAL", "redis.setresp(3) return {redis.call('HGETALL', KEYS[1]), {double=2.5}, true, false}", 1, "h"),
        ("SPOP", "set", 2), ("ZMPOP", 1, "y", "MIN", "COUNT", 2),
    ]  # fmt: skip
    plain = {}
    for protocol in (2, 3):
        with Server().client(resp=protocol) as c:
            fill(c)
            plain[protocol] = [c(*request) for request in requests]
    for order in ((2, 3), (3, 2)):
        server = Server()
        with server.client() as c:
            fill(c)
        for protocol in order:
            with server.client(resp=protocol) as c:
                equal([c("ONCE", i, *request) for i, request in enumerate(requests)], plain[protocol], f"{order}")


@test
def what_tells_of_commands():
    server = Server(slowlog_log_slower_than=0)
    with server.client() as c, server.client() as watcher, server.client() as reader:
        equal(c("COMMAND", "GETKEYS", "ONCE", "a", "PX", 5, "MSET", "x", 1, "y", 2), [b"x", b"y"])
        info = c("COMMAND", "INFO", "once")[0]
        equal(info[:2], [b"once", -2])
        assert "movablekeys" in info[2], info
        assert b"once" in c("COMMAND", "DOCS", "once")
        watcher("MONITOR")
        c("ONCE", "a", "INCR", "n")
        assert watcher.read().endswith('"INCR" "n"')
        equal(c("SLOWLOG", "GET", 1)[0][3], [b"INCR", b"n"])
        assert "calls=1," in c.info("commandstats")["cmdstat_incr"]
        # Clients that track keys hear of those, and of nothing else.
        with server.client(resp=3) as tracker:
            tracker("CLIENT", "TRACKING", "ON", "BCAST")
            c("ONCE", "b", "INCR", "n")
            equal(tracker.read(), [b"invalidate", [b"n"]])
            tracker.send("PING")
            equal(tracker.read(), "PONG")
        began = time.monotonic()
        c("CLIENT", "PAUSE", 300, "WRITE")
        equal(reader("ONCE", "r", "GET", "n"), b"2")
        equal(c("ONCE", "c", "INCR", "n"), 3)
        assert time.monotonic() - began > 0.2


@test
def several_cores():
    server = Server(cores=2, partitions=4)
    with server.client() as c, server.client() as d:
        for i in range(40):
            equal(c("ONCE", "a", "INCR", f"n{i}"), 1)
            equal(d("ONCE", "a", "INCR", f"n{i}"), 1)
            equal(transaction(d, ("ONCE", "b"), ("INCR", f"n{i}")), ["OK", 2])
            equal(transaction(c, ("ONCE", "b"), ("INCR", f"n{i}")), ["OK", 2])
        keys = [word for i in range(8) for word in (f"k{i}", i)]
        equal(c("ONCE", "a", "MSET", *keys), "OK")
        d("SET", "k0", "later")
        equal(d("ONCE", "a", "MSET", *keys), "OK")
        equal(c("MGET", "k0", "k1"), [b"later", b"1"])


# --- Several nodes ------------------------------------------------------------------------------


@test
def through_every_node_and_a_failover():
    nodes = cluster()
    for round in range(3):
        leader = leader_of(nodes)
        first, second = others(nodes, leader)
        with first.client() as a, second.client(resp=3) as b:
            done = a("ONCE", f"{round}", "INCR", "n")
            equal(b("ONCE", f"{round}", "INCR", "n"), done)
            equal(transaction(a, ("ONCE", f"t{round}"), ("INCR", "n")), ["OK", done + 1])
            a.send("ONCE", f"w{round}", "BLPOP", "q", 0)
            wait_for("it waits", lambda first=first: first.client()("INFO", "clients").find(b"blocked_clients:1") > 0)
            leader.kill()
            equal(b("ONCE", f"{round}", "INCR", "n"), done)
            equal(transaction(b, ("ONCE", f"t{round}"), ("INCR", "n")), ["OK", done + 1])
            equal(b("RPUSH", "q", round), 1)
            equal(a.read(), [b"q", str(round).encode()])
            equal(b("ONCE", f"w{round}", "BLPOP", "q", 0), [b"q", str(round).encode()])
        leader.start()
        wait_for("it follows again", lambda leader=leader: raft(leader)["leader"] != "0" * 16)


@long
@test
def a_receipt_lasts_when_its_leader_had_been_down():
    """That one's time of receipts is behind the others' by what lay between the last one and its start."""
    a, b, c = cluster(partitions=1)
    client = c.client()
    lead_all(b, 1)
    client("ONCE", "old", "INCR", "other")
    time.sleep(6 * SLOWNESS)
    a.restart()
    lead_all(a, 1)
    request = ("ONCE", "pay", "PX", int(5000 * SLOWNESS), "INCR", "n")
    equal(client(*request), 1)
    lead_all(b, 1)
    equal(client(*request), 1)


@test
def a_node_repeats_them_when_their_leader_is_lost():
    """No INDOUBT, although requests are under way as the leader dies, and each is done once."""
    nodes = cluster()
    total = 0
    for round in range(4):
        leader = leader_of(nodes)
        with others(nodes, leader)[0].client() as c:
            c("SET", "warm", "up")
            count = 300
            for i in range(count):
                c.send("ONCE", f"{round} {i}", "INCR", "n")
                if i == count // 2:
                    leader.kill()
            equal([c.read() for _ in range(count)], list(range(total + 1, total + count + 1)))
            total += count
        leader.start()
        wait_for("it follows again", lambda leader=leader: raft(leader)["leader"] != "0" * 16)


@test
def a_node_repeats_none_whose_receipt_has_ended():
    nodes = cluster(partitions=1, cluster_election_timeout=200 * SLOWNESS)
    leader = leader_of(nodes)
    asked, third = others(nodes, leader)
    with asked.client() as c, asked.client() as watcher:

        def sent():
            return watcher.info("all")["forwarded_requests_sent"]

        wait_for("a write gets through", lambda: c.ask("SET", "n", 0) == "OK")
        before = sent()
        with contextlib.ExitStack() as stack:
            with paused(third):
                with paused(leader):
                    c.send("ONCE", "a", "PX", 100, "INCR", "n")
                    wait_for("it is sent or refused", lambda: sent() != before or c.has_reply())
                    stack.enter_context(paused(asked))
                wait_for("it is given back", lambda: raft(leader)["role"] != "leader")
            leader_of([leader, third])
            time.sleep(0.2)  # the receipt ends
        reply = c.read()
        assert reply == 1 or str(reply).startswith(("INDOUBT", "TRYAGAIN", "CLUSTERDOWN")), reply
        assert watcher("GET", "n") in (b"0", b"1"), "it was done twice"


@long
@test
def a_request_that_waits_for_the_next_leader_until_its_receipt_has_ended_is_done_once():
    keep_s = 4 * SLOWNESS
    nodes = cluster(5, partitions=2, cores=1, rebalance="no", busy_reply_threshold=600_000, cluster_retry_timeout=60_000)
    leader, asked, *rest = nodes
    a, b = key_of(0, 2), key_of(1, 2)
    lead_all(leader, 2)
    once = ("ONCE", "id", "PX", keep_s * 1000)
    counters = [f"{{{a}}}{i}" for i in range(3)]
    requests = [
        [(*once, "INCR", counters[0])],
        [("MULTI",), once, ("INCR", counters[1]), ("EXEC",)],
        [("MULTI",), once, ("INCR", counters[2]), ("GET", b), ("EXEC",)],
    ]
    clients = [asked.client() for _ in requests]
    with asked.client() as watcher:
        wait_for("a write gets through", lambda: watcher.ask("MSET", a, 0, b, 0) == "OK")
        before = int(watcher.info("all")["forwarded_requests_sent"])
        with contextlib.ExitStack() as stack:
            with paused(rest[0]), paused(rest[1]), paused(rest[2]):
                for c, commands in zip(clients, requests):
                    for command in commands:
                        c.send(*command)
                wait_for("they are sent", lambda: int(watcher.info("all")["forwarded_requests_sent"]) >= before + len(requests))
                stack.enter_context(paused(asked))
                leader.kill()
            following = leader_of(rest)
            lead_all(following, 2)
            script = following.client()
            wait_for("it serves", lambda: script.ask("MSET", a, 1, b, 1) == "OK")
            ended = time.monotonic() + keep_s
            script.send("EVAL", "while true do end", 1, a)
            assert script.is_silent(0.1)
        assert script.is_silent(ended - time.monotonic() + 0.1), "the receipts end meanwhile"
        with following.client() as c:
            wait_for("it can be ended", lambda: c.ask("SCRIPT", "KILL") == "OK")
        # The receipts can't tell any more whether they were applied, but the log can.
        plain, single, double = (c.read_n(len(commands))[-1] for c, commands in zip(clients, requests))
        equal((plain, single), (1, ["OK", 1]))
        assert double in (["OK", 1, b"0"], ["OK", 1, b"1"]), double  # before the second MSET, or after it
        equal(watcher("MGET", *counters), [b"1"] * 3)


@test
def no_distributed_transaction_is_repeated_whose_receipt_has_ended():
    nodes = cluster(partitions=3, rebalance="no")
    keys = [[key for i in range(200) if partition_of(key := f"k{i}", 3) == p][:32] for p in (1, 2)]
    script = "redis.call('incr', KEYS[1]) return redis.call('incr', KEYS[2])"
    answers = []

    def count(*pair):
        with nodes[0].client() as c:
            last = None
            while nodes[1].is_running():
                reply = c.ask("ONCE", time.monotonic_ns(), "PX", 1, "EVAL", script, 2, *pair)
                answers.append(reply)
                if isinstance(last, int) and isinstance(reply, int):
                    equal(reply, last + 1)
                last = reply

    for _ in range(3):
        spread_leaders(nodes)
        answers.clear()
        with ThreadPoolExecutor(32) as pool:
            runs = pool.map(count, *keys)
            try:
                wait_for("they are at work", lambda: len(answers) > 200)
            finally:
                nodes[1].kill()
            list(runs)
        nodes[1].start()


@test
def no_distributed_request_that_may_wait_is_repeated_whose_receipt_has_ended():
    nodes = cluster(partitions=3, rebalance="no")
    keys = [[key for i in range(200) if partition_of(key := f"k{i}", 3) == p][:32] for p in (1, 2)]
    answers = []

    def move(source, target):
        with nodes[0].client() as c:
            c("DEL", source)
            c("RPUSH", source, *range(1000))
            for expected in range(1000):
                reply = c.ask("ONCE", time.monotonic_ns(), "PX", 1, "BLMOVE", source, target, "LEFT", "LEFT", 1)
                answers.append(source)
                if not isinstance(reply, bytes):
                    return
                equal(int(reply), expected)
                if not nodes[1].is_running():
                    return

    for _ in range(3):
        spread_leaders(nodes)
        answers.clear()
        with ThreadPoolExecutor(32) as pool:
            runs = pool.map(move, *keys)
            try:
                wait_for("they are at work", lambda: len(answers) > 200 and len(set(answers)) == 32)
            finally:
                nodes[1].kill()
            list(runs)
        nodes[1].start()


@long
@test
def no_distributed_request_is_answered_unblocked_that_its_lost_leader_has_served():
    nodes = cluster(partitions=3, rebalance="no")
    keys = [[key for i in range(200) if partition_of(key := f"k{i}", 3) == p][:32] for p in (1, 2)]
    moved = {}  # by client
    runs = []

    def move(source, target):
        with nodes[0].client() as c:
            c("DEL", target)
            c("RPUSH", source, *range(1000))
            moved[number := c("CLIENT", "ID")] = 0
            reply = b""
            while nodes[1].is_running() and isinstance(reply, bytes):
                reply = c.ask("ONCE", time.monotonic_ns(), "BLMOVE", source, target, "LEFT", "LEFT", 1)
                moved[number] += isinstance(reply, bytes)
            assert moved[number] > 5, f"{reply!r} after {moved[number]} moves, before the leader was lost"
            if str(reply).startswith("UNBLOCKED"):
                equal(c("LLEN", target), moved[number])

    def are_at_work():
        for run in runs:
            if run.done():
                run.result()  # raises its error
        return len(moved) == 32 and min(moved.values()) > 5

    for _ in range(5):
        spread_leaders(nodes)
        moved.clear()
        with ThreadPoolExecutor(32) as pool, nodes[0].client() as admin:
            runs[:] = [pool.submit(move, *pair) for pair in zip(*keys, strict=True)]
            try:
                wait_for("they are at work", are_at_work)
            finally:
                nodes[1].kill()
            for each in moved:
                admin("CLIENT", "UNBLOCK", each, "ERROR")
            for run in runs:
                run.result()
        nodes[1].start()


@test
def the_next_leader_repeats_those_of_its_clients_over_partitions():
    nodes = cluster(partitions=2, cores=2)
    keys = [[key for i in range(100) if partition_of(key := f"k{i}", 2) == p][:16] for p in (0, 1)]
    script = "redis.call('publish', 'c', 'm') redis.call('incr', KEYS[1]) return redis.call('incr', KEYS[2])"
    answers = []

    def count(number, a, b):
        with nodes[1 + number % 2].client() as c:
            done = 0
            while nodes[0].is_running():
                done += 1
                if number < 8:
                    equal(c("ONCE", done, "EVAL", script, 2, a, b), done)
                else:
                    equal(transaction(c, ("ONCE", done), ("INCR", a), ("INCR", b)), ["OK", done, done])
                answers.append(done)
            equal([int(value or 0) for value in c("MGET", a, b)], [done, done])

    lead_all(nodes[0], 2)
    with ThreadPoolExecutor(16) as pool:
        runs = pool.map(count, range(16), *keys)
        try:
            wait_for("they are at work", lambda: len(answers) > 200)
        finally:
            nodes[0].kill()
        list(runs)


@test
def a_node_that_joins_knows_them():
    nodes = cluster(wal_segment_bytes="64kb", flush_interval_ms=50)
    with nodes[0].client() as c:
        equal(c("ONCE", "a", "INCR", "n"), 1)
        for i in range(200):
            c("SET", "filler", "x" * 20_000)
    fresh = node(nodes[0], wal_segment_bytes="64kb", flush_interval_ms=50)
    wait_for("it is a voter", lambda: raft(fresh)["voters"] == "4")
    with fresh.client() as c:
        assert "snapshot_installed=0" not in c.info("holdfast")["partition0"], "the log was enough"
    with nodes[0].client() as c:
        def leads():
            c.ask("CLUSTER", "TRANSFER", 0, fresh.client()("CLUSTER", "MYID"))
            return raft(fresh)["role"] == "leader"

        wait_for("it leads", leads)
        equal(c("ONCE", "a", "INCR", "n"), 1)
        equal(c("GET", "n"), b"1")


@long
@test
def changed_is_kept_when_a_script_begins_anew():
    own, other = key_of(0, 2), key_of(1, 2)
    with Server(partitions=2).client() as c:
        c("HISTORY", "KEEP", "h:", 100_000)
        script = f"redis.call('set', KEYS[1], 1) for i = 1, 1e8 do end return redis.call('incr', '{other}')"
        token = c("LOCK", own, "me", 150)
        request = ("ONCE", 1), ("IFREV", own, token), ("EVAL", script, 1, f"h:{{{own}}}")
        equal(str(transaction(c, *request)), f"CHANGED {own}")
        assert "ONCEMISMATCH" in str(transaction(c, request[0], ("IFREV", own, 0), request[2]))
        equal(str(transaction(c, *request)), f"CHANGED {own}")


if __name__ == "__main__":
    main()
