#!/usr/bin/env python3
"""Requests that fail in the middle of their changes: nothing of them is left, and everybody else goes on.

A small request-changes-limit makes any command fail so. A CHECK that fails while a command runs takes the same way.
"""

# long tests: faults
# also under: asan tsan

import os
import itertools
import random
import signal
import threading
import time

from harness import PATIENCE, Server, equal, long, main, scaled, test, wait_for, working
from nodes import cluster, lead_all, leader_of, node_id, others, raft
from resp import ReplyError
from slots import key_of

LIMIT = 64 << 10
HALF = "h" * 40_000
ERROR = "ERR the request would change more at once than request-changes-limit allows"


def server(**options) -> Server:
    return Server(**{"partitions": 1, "request_changes_limit": "64kb", **options})


def refused(reply, what: str) -> None:
    assert ERROR in str(reply), f"{what}: {reply}"


@test
def single_commands():
    s = server()
    with s.client() as c:
        equal(c("SET", "k", "old"), "OK")
        refused(c.ask("SET", "k", "x" * LIMIT), "a value above the limit")
        equal(c("GET", "k"), b"old")
        equal(c("SET", "k", "x" * (LIMIT - 1000)), "OK")
        # The limit is for each request, not for those that arrive together.
        equal(c.pipeline([("SET", f"k{i}", HALF) for i in range(20)]), ["OK"] * 20)
        equal(c("INFO", "holdfast").decode().count("internal_errors=0"), 2, "of the partition and the meta group")


@test
def transactions():
    s = server()
    with s.client() as c:
        c("MSET", "n", 1, "gone", "here")
        c("RPUSH", "list", "a", "b")
        big = [("SET", "big", HALF), ("SET", "big2", HALF)]
        replies = c.pipeline(
            [("INCR", "n"), ("MULTI",), ("INCR", "n"), ("DEL", "gone"), ("RPOP", "list"), *big, ("EXEC",), ("INCR", "n")]
        )
        equal(replies[0], 2)
        refused(replies[7], "EXEC")
        equal(replies[8], 3, "what the transaction had counted is taken back")
        equal(c("MGET", "gone", "big", "big2"), [b"here", None, None])
        equal(c("LRANGE", "list", 0, -1), [b"a", b"b"])
        s.kill()
        s.start()
    with s.client() as c:
        equal(c("MGET", "n", "gone", "big"), [b"3", b"here", None])


@test
def what_came_before_a_restore():
    with server().client() as c:
        for _ in range(3):
            c("RPUSH", "list", HALF)
        restore = ("RESTORE", "copy", 0, c("DUMP", "list"))
        refused(c.ask("EVAL", "redis.call('INCR', 'n') redis.call(unpack(ARGV))", 0, *restore), "a script")
        refused(c.pipeline([("MULTI",), ("INCR", "n"), restore, ("EXEC",)])[-1], "EXEC")
        equal(c("GET", "n"), None)


@test
def a_shortened_lease():
    code = "redis.call('EXTEND', KEYS[1], 1000, 'OWNER', 'me') for i = 1, 2 do redis.call('APPEND', KEYS[2], ARGV[1]) end"
    with server().client() as c:
        for name, *how in (("alone",), ("shared", "SHARED")):
            c("LOCK", name, "me", 600_000, *how)
            shorten = ("EXTEND", name, 1000, "OWNER", "me")
            refused(c.pipeline([("MULTI",), shorten, ("SET", "a", HALF), ("SET", "b", HALF), ("EXEC",)])[-1], "EXEC")
            assert c("LOCKINFO", name)[5] > 500_000, f"{name}: behind EXEC"
            refused(c.ask("EVAL", code, 2, name, "a", HALF), "a script")
            assert c("LOCKINFO", name)[5] > 500_000, f"{name}: behind a script"
            c.pipeline([("MULTI",), ("EXTEND", name, 100_000, "OWNER", "me"), ("EXEC",)])
            assert c("LOCKINFO", name)[5] <= 100_000, f"{name}: a transaction that is done"


@test
def scripts():
    s = server(partitions=4, cores=2)
    near, far = key_of(0, 4), key_of(3, 4)
    code = """
        redis.call('SET', KEYS[1], 'new')
        redis.call('SET', KEYS[2], 'new')
        for i = 1, 3 do redis.pcall('APPEND', KEYS[1], ARGV[1]) end
        redis.call('SET', KEYS[2], 'newer')
        return 'unreachable'
    """
    with s.client() as c:
        for first, second in ((near, near + "{" + near + "}"), (near, far), (far, near)):
            c("MSET", first, "old", second, "old")
            refused(c.ask("EVAL", code, 2, first, second, HALF), "a script")
            equal(c("MGET", first, second), [b"old", b"old"], f"{first} and {second}")


@test
def scripts_that_come_to_undeclared_keys():
    s = server(partitions=4, cores=2, busy_reply_threshold=1)
    near, far = key_of(0, 4), key_of(3, 4)
    before = f"redis.call('SET', '{near}', ARGV[1]) "
    with s.client() as c, s.client() as other:
        c("MSET", near, "old", far, "old")
        # The first change elsewhere is too much; all of them together are.
        for first, second in (("new", "x" * LIMIT), (HALF, HALF)):
            code = before + f"redis.call('GET', '{far}') redis.call('SET', '{far}', ARGV[2]) redis.call('SET', '{near}', ARGV[2])"
            refused(c.ask("EVAL", code, 1, near, first, second), "a script")
            equal(c("MGET", near, far), [b"old", b"old"])
        c.send("EVAL", before + f"redis.call('GET', '{far}') while redis.call('GET', '{far}') do end", 1, near, "new")
        wait_for("the script is busy", lambda: "BUSY" in str(other.ask("GET", near)))
        assert "UNKILLABLE" in str(other.ask("SCRIPT", "KILL")), "it has written"
        s.kill()


@test
def beside_script_kill():
    """SCRIPT KILL is a command on the partitions as well, and no part of the script."""
    s = server(busy_reply_threshold=1)
    code = "redis.call('SET', KEYS[1], 'new') for i = 1, ARGV[2] do end redis.pcall('SET', KEYS[2], ARGV[1])"
    with s.client() as c, s.client() as other:
        c("SET", "k", "old")
        c.send("EVAL", code, 2, "k", "big", "x" * LIMIT, scaled(30_000_000))
        wait_for("the script is busy", lambda: "UNKILLABLE" in str(other.ask("SCRIPT", "KILL")))
        refused(c.read(), "a script")
        equal(c("GET", "k"), b"old")


@test
def a_busy_script_beside_requests_for_values():
    """They wait for values that are in the store only, while the script is taken back."""
    s = server(busy_reply_threshold=1, resident_memory=1, flush_interval_ms=20)
    names = [f"s{i}" for i in range(2000)]
    code = "redis.call('SET', KEYS[1], 'new') for i = 1, ARGV[2] do end redis.call('SET', KEYS[1], ARGV[1])"
    stop = threading.Event()

    def read() -> None:
        with s.client() as reader:
            while not stop.is_set():
                reader.pipeline([("GET", name) for name in random.sample(names, 20)])

    with s.client() as c:
        c.pipeline([("SET", name, "x" * 1000) for name in names])
        wait_for("values have left memory", lambda: int(c.info("memory")["cold_keys"]) > 1000)
        threads = [threading.Thread(target=read) for _ in range(3)]
        for thread in threads:
            thread.start()
        try:
            for _ in range(3):
                refused(c.ask("EVAL", code, 1, "k", "x" * LIMIT, scaled(3_000_000)), "a script")
        finally:
            stop.set()
            for thread in threads:
                thread.join()
        equal(c("EXISTS", "k"), 0)


@test
def libraries():
    with server().client() as c:
        code = "#!lua name={}\nredis.register_function('{}', function() return 1 end)"
        refused(c.ask("FUNCTION", "LOAD", code.format("large", "large") + " --" + "x" * LIMIT), "a large library")
        equal(c("FUNCTION", "LOAD", code.format("small", "small")), b"small")
        equal(c("FCALL", "small", 0), 1)


@test
def over_partitions():
    s = server(partitions=8, cores=2)
    near, far = key_of(0, 8), key_of(5, 8)
    with s.client() as c:
        for _ in range(15):
            c("RPUSH", near, HALF[:10_000])
        refused(c.ask("RENAME", near, far), "RENAME of a list to another partition")
        equal(c("LLEN", near), 15)
        equal(c("EXISTS", far), 0)
        c("SET", far, 1)
        refused(c.ask("MSET", far, 2, near, HALF, near, HALF), "MSET")
        equal(c("GET", far), b"1")
        equal(c("LLEN", near), 15)


def fail_with_a_large_set_elsewhere(c) -> None:
    """A script is answered while the other partition that it has changed still reads the set again."""
    far = "{%s}" % key_of(3, 4)
    if not c("EXISTS", far):
        for begin in range(0, scaled(200_000), 2000):
            c("SADD", far, *range(begin, begin + 2000))
    script = "redis.call('SADD', ARGV[1], 'x') for i = 1, 9 do redis.call('SET', ARGV[1] .. i, ARGV[2]) end"
    refused(c.ask("EVAL", script, 1, key_of(0, 4), far, HALF), "the script")


@test
def a_partition_takes_back_what_a_script_of_another_one_did():
    s = server(partitions=4, cores=2)
    with s.client() as c:
        for _ in range(3):
            fail_with_a_large_set_elsewhere(c)
            equal(c("FUNCTION", "STATS")[:2], [b"running_script", None])
            assert c.error("SCRIPT", "KILL").startswith("NOTBUSY")
            equal(c("SISMEMBER", "{%s}" % key_of(3, 4), "x"), 0)
        fail_with_a_large_set_elsewhere(c)
    equal(s.terminate(), 0, "exit code")


@long
@test
def a_script_that_has_given_way_goes_to_the_next_leader():
    nodes = cluster(3, partitions=2, cores=1, busy_reply_threshold=60_000)
    old, a, b = nodes[0], key_of(0, 2), key_of(1, 2)

    def leads(node: Server, partition: int) -> bool:
        with node.client() as c:
            c.ask("CLUSTER", "TRANSFER", partition, node_id(node))
        return raft(node, f"partition_{partition}")["role"] == "leader"

    def a_script_runs() -> bool:
        with old.client() as c:
            return str(c.ask("FUNCTION", "STATS")).startswith("BUSY")

    for partition in (0, 1):
        wait_for("one node leads both", lambda partition=partition: leads(old, partition))
    # Each comes to the other's partition. The one that has changed nothing gives way.
    spin = "local function spin(ms) for i = 1, ms * 40000 do end end "
    wins = spin + "redis.call('INCR', KEYS[1]) spin(1000) redis.call('GET', ARGV[1]) spin(40000) return 1"
    count = "{%s}count" % a
    gives_way = ("ONCE", "id", "EVAL", spin + "spin(1200) return redis.call('INCR', ARGV[1])", 1, b, count)
    with old.client(timeout=60) as winner, old.client(timeout=60) as giver:
        winner.send("EVAL", wins, 1, a, b)
        giver.send(*gives_way)
        wait_for("they run", a_script_runs)
        giver.is_silent(1.5)
        old.pause()
        try:
            for partition in (0, 1):
                roles = lambda p=partition: [raft(node, f"partition_{p}")["role"] for node in nodes[1:]]
                wait_for("another node leads", lambda roles=roles: "leader" in roles())
        finally:
            os.kill(old.pid, signal.SIGCONT)
        reply = giver.read()
        assert reply == 1 or isinstance(reply, ReplyError), reply
        wait_for("it is done once", lambda: giver.ask(*gives_way) == 1, 60)
        equal(giver("GET", count), b"1")


@test
def clients_that_wait():
    """One fails when it gets what it has waited for; whoever gave that, and the next in line, notice nothing."""
    a, b, c3, other = "{k}a", "{k}b", "{k}c", key_of(3, 4)
    s = server(partitions=4, cores=2)
    with s.client() as c, s.client() as waits, s.client() as next_one:
        givers = {
            "a command": [("UNLOCK", a, "first")],
            "a transaction": [("MULTI",), ("INCR", "{k}n"), ("UNLOCK", a, "first"), ("EXEC",)],
            "a transaction over partitions": [("MULTI",), ("INCR", other), ("UNLOCK", a, "first"), ("EXEC",)],
        }
        for what, requests in givers.items():
            assert c("LOCK", a, "first", 60_000)
            # Three locks of such an owner are too much at once.
            waits.send("LOCKM", 3, a, b, c3, HALF[:30_000], 60_000, "WAIT", 60_000)
            wait_for("the first waits", lambda: c.info("clients")["blocked_clients"] == "1")
            next_one.send("LOCK", a, "next", 60_000, "WAIT", 60_000)
            wait_for("both wait", lambda: c.info("clients")["blocked_clients"] == "2")
            reply = c.pipeline(requests)[-1]
            equal(reply[-1] if isinstance(reply, list) else reply, 1, what)
            refused(waits.read(), f"LOCKM behind {what}")
            assert next_one.read(), f"the next in line behind {what} gets no lock"
            equal(c("EXISTS", b, c3), 0)
            equal(c("UNLOCK", a, "next"), 1)


@test
def a_client_that_waits_for_a_script():
    code = """
        for i = 1, ARGV[1] do end
        redis.call('PUBLISH', 'news', 'told')
        if ARGV[3] ~= '' then redis.call('SET', ARGV[3], 'new') end
        return redis.call('RPUSH', KEYS[1], ARGV[2])
    """
    s = server(partitions=4, cores=2)
    near, far = key_of(0, 4), key_of(3, 4)
    # The names are in the changes: BLMOVE can push the value, and then can't take it out of the line.
    line, to = "{" + near + "}" + "l" * 40_000, "{" + near + "}" + "t" * 5_000
    with s.client() as c, s.client() as waits, s.client() as next_one, s.client() as reader:
        reader("SUBSCRIBE", "news")
        for steps, elsewhere in ((1, ""), (scaled(50_000_000), ""), (1, far), (scaled(50_000_000), far)):
            what = f"{steps} steps, and the key {elsewhere!r}"
            waits.send("BLMOVE", line, to, "LEFT", "LEFT", 0)
            wait_for("the first waits", lambda: c.info("clients")["blocked_clients"] == "1")
            next_one.send("BRPOP", line, 0)
            wait_for("both wait", lambda: c.info("clients")["blocked_clients"] == "2")
            equal(c("EVAL", code, 1, line, steps, HALF[:24_000], elsewhere), 1, what)
            refused(waits.read(), f"BLMOVE behind {what}")
            equal(next_one.read(), [line.encode(), HALF[:24_000].encode()], what)
            equal(reader.read(), [b"message", b"news", b"told"], what)
            equal(c("EXISTS", line, to), 0, what)


@test
def long_names_in_streams_are_refused_before_they_take_memory():
    """The change of each pending entry has the names of its group and its consumer."""
    name, count = "n" * 100_000, 1500
    s = server(request_changes_limit="1mb")
    with s.client() as c:
        c.pipeline(("XADD", "x", f"1-{i + 1}", "f", "v") for i in range(count))
        for group in ("g", name):
            c("XGROUP", "CREATE", "x", group, 0)
        for request in (
            ("XREADGROUP", "GROUP", "g", name, "STREAMS", "x", ">"),
            ("XCLAIM", "x", "g", name, 0, *["1-1"] * count, "FORCE", "JUSTID"),
            ("XNACK", "x", name, "FAIL", "IDS", count, *["1-1"] * count, "FORCE"),
        ):
            before = s.peak_kb()
            refused(c.ask(*request), request[0])
            assert s.peak_kb() - before < 50_000, f"{request[0]} took {s.peak_kb() - before} kB"


@test
def leases_of_shared_locks_go_on():
    """To take FLUSHALL back, the whole partition is read again."""
    with server().client() as c:
        c("LOCK", "long", "me", 60_000, "LIMIT", 2)
        c("LOCK", "short", "me", 1000, "SHARED")
        refused(c.ask("EVAL", "redis.call('FLUSHALL') redis.call('SET', 'x', ARGV[1])", 0, "x" * LIMIT), "a script")
        assert 0 < c("PTTL", "long") <= 60_000, c("PTTL", "long")
        wait_for("the short lease ends", lambda: c("LOCK", "short", "writer", 1000), 5)


@test
def a_client_that_is_unblocked_beside_a_script_is_answered():
    code = """
        redis.call('RPUSH', 'line', 1)
        redis.log(redis.LOG_WARNING, 'it runs')
        local t = os.clock() while os.clock() - t < 0.5 do end
        redis.call('SET', 'x', ARGV[1])
    """
    s = server(cores=1)
    with s.client() as c, s.client() as waits, s.client() as runs:
        number = waits("CLIENT", "ID")
        waits.send("BLPOP", "line", 0)
        wait_for("it waits", lambda: c.info("clients")["blocked_clients"] == "1")
        runs.send("EVAL", code, 0, "x" * LIMIT)
        wait_for("the script runs", lambda: "it runs" in s.log_text())
        equal(c("CLIENT", "UNBLOCK", number), 1)
        refused(runs.read(), "a script")
        equal(waits.read(2 * PATIENCE), None)


@test
def through_a_follower():
    nodes = cluster(3, partitions=4, cores=2, request_changes_limit="64kb")
    near, far = key_of(0, 4), key_of(3, 4)
    for each in nodes:
        with each.client() as c:
            c("MSET", near, "old", far, "old")
            refused(c.ask("MSET", near, "new", far, HALF, far, HALF), "MSET")
            code = "redis.call('SET', KEYS[1], 'new') for i = 1, 2 do redis.call('SET', KEYS[2], ARGV[1]) end"
            refused(c.ask("ONCE", "once-" + str(each.port), "EVAL", code, 2, near, far, HALF), "a script with ONCE")
            equal(c("MGET", near, far), [b"old", b"old"])
            equal(c("ONCE", "once-" + str(each.port), "EVAL", code, 2, near, far, "new"), None)
            equal(c("MGET", near, far), [b"new", b"new"], "it wasn't done before")


def run(c, kind: str, requests: list):
    if kind == "plain":
        return c.ask(*requests[0])
    if kind == "multi":
        return c.pipeline([("MULTI",), *requests, ("EXEC",)])[-1]
    names = sorted({name for _, name, *_ in requests})
    code = """
        for i = 1, #ARGV, 3 do
          if ARGV[i] == 'DEL' then redis.call('DEL', ARGV[i + 1]) else redis.call(ARGV[i], ARGV[i + 1], ARGV[i + 2]) end
        end
    """
    return c.ask("EVAL", code, len(names), *names, *(word for request in requests for word in (*request, "")[:3]))


def program(s: Server, number: int, count: int, faults: list) -> None:
    """Changes keys of its own, at times too much at once: what was refused has done nothing."""
    rng = random.Random(number)
    names = [f"{number}:{i}" for i in range(6)]
    known: dict[str, bytes] = {}
    try:
        with s.client() as c:
            for _ in range(count):
                kind = rng.choice(("plain", "multi", "script"))
                requests, after = [], dict(known)
                for _ in range(1 if kind == "plain" else rng.randrange(1, 6)):
                    what, name = rng.choice(("SET", "DEL", "APPEND")), rng.choice(names)
                    value = str(rng.randrange(100)).encode() * rng.choice((1, 9_000, 15_000))
                    if what == "DEL":
                        after.pop(name, None)
                    else:
                        after[name] = value if what == "SET" else after.get(name, b"") + value
                    requests.append((what, name) if what == "DEL" else (what, name, value))
                reply = run(c, kind, requests)
                if ERROR not in str(reply):
                    assert "ERR" not in str(reply), reply
                    known = after
                shown = [[str(word)[:20] for word in request] for request in requests]
                found = dict(zip(names, c("MGET", *names)))
                wrong = {name: found[name] and (len(found[name]), found[name][:9]) for name in names if found[name] != known.get(name)}
                assert not wrong, f"{kind} {shown}, answered {str(reply)[:90]}: {wrong} instead of {[(n, len(v), v[:9]) for n, v in known.items()]}"
    except Exception as fault:
        faults.append(fault)


@test
def beside_others():
    for options in ({"partitions": 1, "cores": 1}, {"partitions": 6, "cores": 2}):
        s = server(**options)
        faults: list = []
        threads = [threading.Thread(target=program, args=(s, i, scaled(150), faults)) for i in range(4)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        if faults:
            raise faults[0]
        with s.client() as c:
            digest = sorted((key, c("GET", key)) for key in c("KEYS", "*"))
        s.kill()
        s.start()
        with s.client() as c:
            equal(sorted((key, c("GET", key)) for key in c("KEYS", "*")), digest, "behind kill -9")


@test
def beside_long_commands():
    """What fails beside a command over several partitions is taken back before that one goes on."""
    s = server(partitions=4, cores=2)
    names = [key_of(i, 4) for i in range(4)]

    def failing(name: str):
        c, counts, number = s.client(), itertools.count(1), "{" + name + "}n"

        def fail() -> None:
            replies = c.pipeline([("MULTI",), ("INCR", number), ("SET", name, HALF), ("SET", name, HALF), ("EXEC",), ("INCR", number)])
            refused(replies[4], "EXEC")
            equal(replies[5], next(counts), "what was refused has counted nothing")

        return fail

    with s.client() as c:
        for i in range(2):
            for first in range(0, 40_000, 2000):
                c("SADD", "{" + names[i] + "}set", *(f"{i}:{member}" for member in range(first, first + 2000)))
        with working(*map(failing, names)):
            sets = ["{" + name + "}set" for name in names]
            for _ in range(scaled(30)):
                equal(c("SINTERSTORE", sets[2], *sets[:2]), 0)
                refused(c.ask("SUNIONSTORE", sets[2], *sets[:2]), "SUNIONSTORE")
                equal(c("EXISTS", sets[2]), 0)


@test
def a_string_that_the_copy_of_a_large_hash_has_replaced():
    """The copy is on disk only, and one of its fields expires. Its leader steps down before the commit."""
    nodes = cluster(3, partitions=1, cores=1)
    old = leader_of(nodes)
    rest = others(nodes, old)
    with old.client() as c:
        c("SET", "target", "0123456789")
        c("HSET", "big", *[part for i in range(9000) for part in (i, "v")])
        c("HEXPIRE", "big", 2000, "FIELDS", 1, 0)
        for each in rest:
            each.kill()
        assert c.error("COPY", "big", "target", "REPLACE").startswith("INDOUBT")
    old.pause()
    for each in rest:
        each.launch()
    for each in rest:
        each.wait_ready()
    with leader_of(rest).client() as c:
        wait_for("the others go on without the copy", lambda: c.ask("SET", "x", 1) == "OK")
    os.kill(old.pid, signal.SIGCONT)
    lead_all(old, 1)
    with old.client() as c:
        equal(c("GET", "target"), b"0123456789")


@long
@test
def leadership_lost_beside_a_long_command():
    """While one request is taken back beside another one over several partitions, their leader is cut off."""
    nodes = cluster(3, partitions=2, cores=1, request_changes_limit="64kb")
    leader = nodes[0]
    names = [key_of(i, 2) for i in range(2)]
    sets = ["{" + name + "}set" for name in names]

    def roles() -> list[str]:
        with leader.client() as c:
            info = c.info("raft")
        return [dict(part.split("=") for part in info[f"partition_{i}"].split(","))["role"] for i in range(2)]

    def leads() -> bool:
        for each in nodes:
            with each.client() as c:
                for i in range(2):
                    c.ask("CLUSTER", "TRANSFER", i, node_id(leader))
        return roles() == ["leader", "leader"]

    wait_for("one node leads all", leads)
    with leader.client() as c, leader.client() as long, leader.client() as other:
        for i in range(2):
            for first in range(0, 200_000, 4000):
                c("SADD", sets[i], *(f"{i}:{member}" for member in range(first, first + 4000)))
        for i in range(4):
            for each in nodes[1:]:
                each.pause()
            long.send("SINTERSTORE", sets[0] + "2", *sets)
            time.sleep(0.005)
            # What is taken back waits for what was proposed before it.
            c.send("INCR", "{" + names[0] + "}n")
            for request in (("MULTI",), ("SET", names[0], HALF), ("SET", names[0], HALF), ("EXEC",)):
                other.send(*request)
            wait_for("it leads no more", lambda: "leader" not in roles())
            for each in nodes[1:]:
                os.kill(each.pid, signal.SIGCONT)
            long.read()
            c.read()
            assert isinstance(other.read_n(4)[-1], ReplyError)
            wait_for("it leads again", leads)
            for name in sets:
                equal(c("SADD", name, f"more:{i}"), 1)
            equal(c("EXISTS", names[0]), 0)


@test
def trimming_with_acked_begins_at_the_oldest_entry_after_a_refusal_or_xsetid():
    entries = [("XADD", "s", i + 1, "f", "v") for i in range(1000)]
    with Server(request_changes_limit="64kb").client() as c:
        c.pipeline(entries)
        assert "request-changes-limit" in c.error("XADD", "s", "ACKED", "MAXLEN", 10, "*", "f", "x" * 70_000)
        equal(c("XTRIM", "s", "MAXLEN", 10, "ACKED"), 990)
        equal(c("XTRIM", "s", "MAXLEN", 0, "ACKED"), 10)
        c("XSETID", "s", 0)
        c.pipeline(entries)
        equal(c("XTRIM", "s", "MAXLEN", 10, "ACKED"), 990)


if __name__ == "__main__":
    main()
