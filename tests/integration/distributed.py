#!/usr/bin/env python3
"""Distributed transactions: requests over partitions whose leaders are on several nodes, and stay there."""

# long tests: faults
# also under: tsan asan

import contextlib
import random
import signal
import time

from backups import ARCHIVE, archived, moment, recovered, restore, take
from distributed_loads import KEYS, PARTITIONS, A, B, Bank, C, D, apart, are_apart, count_distributed, random_command, transaction, wait_blocked, whole, whole_partitions
from harness import PATIENCE, ReplyError, Server, equal, long, main, scaled, temp_dir, test, wait_for, working
from nodes import paused, spread_leaders
from running_scripts import ENDLESS, begin_script

HOUR = 3_600_000
MOVE = "redis.call('decrby', KEYS[1], ARGV[1]) return redis.call('incrby', KEYS[2], ARGV[1])"


def compare_with_one_node(count: int, **options) -> None:
    nodes, alone = apart(**options), Server(partitions=1).client()
    clients = [each.client() for each in nodes]
    for _ in range(scaled(count)):
        commands = [random_command() for _ in range(random.choice([1, 1, 2, 6]))]
        requests = commands if len(commands) == 1 else [("MULTI",), *commands, ("EXEC",)]
        equal(repr(random.choice(clients).pipeline(requests)), repr(alone.pipeline(requests)), str(commands))
    assert are_apart(nodes) and count_distributed(nodes) > scaled(count) // 4
    expected = whole(alone)
    equal(whole(clients[0]), expected)
    for each in nodes:
        each.kill()
    for each in nodes:
        each.launch()
    nodes[1].wait_ready()
    with nodes[1].client() as c:
        wait_for("all lead", lambda: not isinstance(c.ask("DBSIZE"), ReplyError))
        equal(whole(c), expected)


@test
def commands_do_what_they_do_on_one_node():
    compare_with_one_node(600)


@long
@test
def also_with_values_that_leave_memory():
    compare_with_one_node(6000, resident_memory=1, flush_interval_ms=10, cores=2)


@test
def leaders_are_colocated_by_rebalance_or_when_a_request_needs_that():
    nodes = apart()
    with nodes[1].client() as c:
        equal(c("MSET", A, 1, B, 2), "OK")
        assert are_apart(nodes)
        large = "x" * (5 << 20)
        c("SET", C, large)
        equal(c("EXISTS", B, C), 2)  # which needs no value
        assert are_apart(nodes)
        for request, reply in [
            (("MGET", B, C), [b"2", large.encode()]),
            (("EVAL", "return redis.call('dbsize')", 2, A, B), 3),
        ]:
            equal(c(*request), reply)
            assert not are_apart(nodes), request[0]
            spread_leaders(nodes)
        equal(c("CONFIG", "SET", "rebalance", "yes"), "OK")
        wait_for("they are colocated", lambda: c("MGET", A, B) == [b"1", b"2"] and not are_apart(nodes))


@test
def databases_histories_and_sessions_change_everywhere_at_once():
    nodes = apart()
    whole_partitions(nodes[1])
    assert are_apart(nodes)


@test
def nobody_sees_half_of_a_swap_or_a_flush():
    nodes = apart(cores=2)
    writer, swapper, flusher, *readers = (nodes[i % 3].client() for i in range(5))
    seen = set()

    def read(c):
        values = c("MGET", *KEYS)
        equal(len(set(values)), 1, str(values))
        seen.add(values[0])

    def write():
        value = random.random()
        writer("MSET", *(word for key in KEYS for word in (key, value)))

    works = [write, lambda: swapper("SWAPDB", 0, 1), lambda: flusher("FLUSHALL"), *(lambda c=c: read(c) for c in readers)]
    with working(*works):
        wait_for("all get their turns", lambda: None in seen and len(seen) > scaled(10))
    assert are_apart(nodes)


@test
def watched_keys_and_guards():
    nodes = apart()
    with nodes[0].client() as c, nodes[2].client() as other:
        for changed, reply in [(B, None), (D, ["OK", "OK"])]:
            c("WATCH", B, C)
            other("MSET", changed, "x", A, "x")
            equal(transaction(c, ("SET", A, 1), ("SET", C, 1)), reply)
        revision = c("GETREV", B)[1]
        equal(str(transaction(c, ("IFREV", B, revision + 1), ("SET", A, 2))), f"CHANGED {B}")
        equal(transaction(c, ("IFREV", B, revision), ("SET", A, 2)), ["OK", "OK"])
        token = c("LOCK", f"{{{C}}}lock", "me", HOUR)
        assert str(transaction(c, ("HELD", f"{{{C}}}lock", token + 1), ("SET", A, 3))).startswith("LOCKLOST")
        equal(transaction(c, ("HELD", f"{{{C}}}lock", token), ("INCR", A)), ["OK", 3])
    assert are_apart(nodes)


@test
def locks_leases_and_sessions():
    nodes = apart()
    with nodes[0].client() as c, nodes[1].client() as other:
        tokens = c("LOCKM", 2, B, C, "me", HOUR // 2)
        equal(other("LOCKM", 2, A, C, "you", HOUR), None)
        equal(c("LOCKM", 2, B, C, "me", HOUR), tokens)
        equal(transaction(c, ("EXTEND", B, 50, "OWNER", "me"), ("EXTEND", C, 50, "OWNER", "me"))[1][0], 1)
        later = other("LOCKM", 2, B, C, "you", HOUR, "WAIT", 5000 * PATIENCE)
        assert min(later[1::2]) > max(tokens[1::2])
        c("SESSION", "OPEN", D, HOUR)
        mine = [f"{{{key}}}mine" for key in (B, C)]
        equal(transaction(c, ("LOCK", mine[0], "me", "SESSION", D), ("SET", mine[1], 1, "SESSION", D))[1], "OK")
        equal(c("EXISTS", *mine), 2)
        equal(c("DEL", D, B + "nothing"), 1)
        wait_for("its keys end with it", lambda: c("EXISTS", *mine) == 0)
    assert are_apart(nodes)


@test
def lockm_leaves_a_lock_with_its_session_that_lasts_longer():
    with apart()[0].client() as c:
        c("SESSION", "OPEN", D, 1000 * PATIENCE)
        c("LOCK", B, "me", "SESSION", D)
        wait_for("its partition has asked", lambda: c("LOCKINFO", B)[5] > 0)
        c("SESSION", "OPEN", D, HOUR)
        c("LOCKM", 2, B, C, "me", HOUR // 2)
        equal(c("SESSION", "INFO", D)[-1], [B.encode()])


@test
def keys_expire_and_memory_is_bounded():
    nodes = apart()
    with nodes[0].client() as c:
        for each in nodes:
            with each.client() as x:
                x("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        equal(transaction(c, ("SET", B, 1, "PX", 20), ("SET", C, 1)), ["OK", "OK"])
        wait_for("it expires", lambda: c("MGET", B, C) == [None, b"1"])
        equal(c("CONFIG", "SET", "maxmemory", 1), "OK")
        wait_for("all nodes refuse", lambda: str(c.ask("MSET", B, 1, C, 1)).startswith("OOM"))
        equal(c("DEL", B + "nothing", C, A), 1)
        equal(c("CONFIG", "SET", "maxmemory", 0, "request-changes-limit", 1 << 20), "OK")
        big = "x" * 600_000
        wait_for("it is too much", lambda: "request-changes-limit" in str(c.ask("MSET", A, big, C, big)))
        equal(c("EXISTS", A, C), 0)
    assert are_apart(nodes)


@test
def once_keeps_its_reply_with_the_commit():
    nodes = apart()
    for each in nodes:
        with each.client() as c:
            equal(c("ONCE", "first", "EVAL", MOVE, 2, B, C, 5), 5)
            equal(transaction(c, ("ONCE", "second"), ("INCR", A), ("INCR", B)), ["OK", 1, -4])
            equal(c("ONCE", "third", "BLPOP", f"{{{B}}}l", f"{{{C}}}l", 0.01), None)
            c("RPUSH", f"{{{C}}}l", "x")
            assert c.error("ONCE", "first", "EVAL", MOVE, 2, B, C, 6).startswith("ONCEMISMATCH")
    assert are_apart(nodes)


@test
def scripts_get_the_keys_that_they_come_to():
    nodes = apart()
    chain = "local key = KEYS[1] while redis.call('exists', key) == 1 do key = redis.call('get', key) end redis.call('set', key, ARGV[1]) return key"
    for i, each in enumerate(nodes):
        with each.client() as c, nodes[0].client() as listens:
            c("MSET", A, B, B, C, C, D)
            equal(c("EVAL", chain, 1, A, "end"), D.encode())
            equal(c("GETDEL", D), b"end")
            listens("SUBSCRIBE", "news")
            script = f"redis.call('publish', 'news', redis.call('incr', '{{{C}}}n')) return redis.call('get', '{B}')"
            equal(c("EVAL", script, 0), C.encode())
            equal(listens.read(), [b"message", b"news", str(i + 1).encode()])
            assert listens.is_silent(0.02)
    assert are_apart(nodes)


@test
def waiting_clients_are_served_in_order():
    nodes = apart()
    with nodes[0].client() as c:
        waiting = [nodes[i % 3].client() for i in range(6)]
        for i, each in enumerate(waiting):
            each.send("BLPOP", *([C] if i == 2 else [B, C]), 0)
            wait_blocked(nodes, i + 1)
            assert each.is_silent(0.02 * PATIENCE)
        equal(c("RPUSH", C, *range(6)), 6)
        equal([each.read() for each in waiting], [[C.encode(), str(i).encode()] for i in range(6)])
        equal(c("BLPOP", B, C, 0.05), None)
        first, second = waiting[:2]
        first.send("BLMOVE", B, C, "LEFT", "LEFT", 0)
        second.send("BLPOP", A, C, 0)
        wait_blocked(nodes, 2)
        equal(transaction(c, ("RPUSH", B, "x"), ("SET", D, 1)), [1, "OK"])
        equal((first.read(), second.read()), (b"x", [C.encode(), b"x"]))
        first.send("XREAD", "BLOCK", 0, "STREAMS", B, C, "$", "$")

        def entries():
            c("XADD", C, "*", "f", "v")
            with contextlib.suppress(TimeoutError):
                return first.read(0.05)

        equal(wait_for("it gets an entry", entries)[0][0], C.encode())
    assert are_apart(nodes)


@test
def a_waiting_client_is_not_refused_for_memory():
    nodes = apart()
    with nodes[0].client() as c, nodes[0].client() as waits:
        waits.send("BLMOVE", B, C, "LEFT", "LEFT", 0.5 * PATIENCE)
        wait_blocked(nodes, 1)
        assert waits.is_silent(0.1 * PATIENCE)
        c("CONFIG", "SET", "maxmemory", 1)
        equal(waits.read(), None)


@test
def a_waiting_client_is_not_refused_for_a_busy_script():
    nodes = apart(busy_reply_threshold=50)
    with nodes[0].client() as c, nodes[0].client() as waits, nodes[2].client() as runs:
        waits.send("BLPOP", B, C, 0.5 * PATIENCE)
        wait_blocked(nodes, 1)
        assert waits.is_silent(0.1 * PATIENCE)
        runs.send("EVAL", "while true do end", 1, C)
        equal(waits.read(), None)
        equal(c("SCRIPT", "KILL"), "OK")


@test
def watches_go_along_with_a_script_that_comes_to_a_key():
    nodes = apart()
    watched = f"{{{B}}}w"
    with nodes[0].client() as writes, nodes[0].client() as c, nodes[2].client() as counts:

        def attempt(script: str):
            c("WATCH", watched)
            seen = int(c("GET", watched) or 0)
            # A text that nobody knows to need all partitions.
            script = f"redis.call('EXISTS', '{{{C}}}none') {script} -- {random.random()}"
            return seen, transaction(c, ("EVAL", script, 1, watched))

        with working(lambda: writes("MSET", B, 1, C, 1)):
            for i in range(8):
                equal(attempt("return redis.call('INCR', KEYS[1])"), (i, [i + 1]))
            with working(lambda: (counts("INCR", watched), time.sleep(0.01))):
                for _ in range(30):
                    seen, result = attempt("return tonumber(redis.call('GET', KEYS[1]))")
                    assert result in (None, [seen]), (seen, result)
    assert are_apart(nodes)


@test
def a_wait_can_be_ended_and_outlasts_its_leaders():
    nodes = apart()
    with nodes[0].client() as c, nodes[0].client() as waits:
        own = waits("CLIENT", "ID")
        for how, reply in [("TIMEOUT", "None"), ("ERROR", "UNBLOCKED")]:
            waits.send("BLPOP", B, C, 0)
            wait_blocked(nodes, 1)
            equal(c("CLIENT", "UNBLOCK", own, how), 1)
            assert str(waits.read()).startswith(reply)
        with nodes[0].client() as leaves:
            leaves.send("BLPOP", B, C, 0)
            wait_blocked(nodes, 1)
        wait_blocked(nodes, 0)
        equal(c("RPUSH", C, "stays"), 1)
        equal(c("LMPOP", 2, B, C, "LEFT"), [C.encode(), [b"stays"]])
        waits.send("BLPOP", B, C, 0)
        wait_blocked(nodes, 1)
        nodes[2].kill()
        wait_for("another node leads", lambda: c.ask("SET", f"{{{C}}}k", 1) == "OK")
        equal(c("RPUSH", C, "x"), 1)
        equal(waits.read(), [C.encode(), b"x"])


@test
def a_transaction_has_one_revision_in_each_history():
    nodes = apart()
    with nodes[1].client() as c:
        numbered = f"{{{B}}}n:"
        for prefix in ("all:", numbered):
            c("HISTORY", "KEEP", prefix, HOUR)
        names = [f"all:{{{key}}}" for key in KEYS]
        cursor, number = c("REVISION", "all:"), c("REVISION", numbered)
        spread_leaders(nodes)
        for i in range(scaled(30)):
            c("MSET", *[word for name in [*names, numbered + "a", numbered + "b"] for word in (name, i)])
            c("SET", numbered + "c", i)
            changes = c("CHANGES", "all:", "AFTER", cursor)
            equal(len(changes[1]), len(names))
            equal(len({change[3] for change in changes[1]}), 1)
            cursor = changes[0]
            equal([c("GETREV", numbered + name)[1] for name in "abc"], [number + 2 * i + 1] * 2 + [number + 2 * i + 2])
    assert are_apart(nodes)


@test
def a_copy_into_the_history_of_another_database_waits():
    nodes = apart()
    with nodes[0].client() as writes, nodes[1].client() as c:
        writes("SELECT", 1)
        writes("HISTORY", "KEEP", "h:", HOUR)
        spread_leaders(nodes)
        name = "h:3"  # in B's partition, and another slot
        c("SET", name, 1)
        with working(lambda: writes("MSET", f"h:{{{B}}}", 1, f"h:{{{C}}}", 1)):
            for _ in range(scaled(100)):
                equal(c("COPY", name, name, "DB", 1, "REPLACE"), 1)


@test
def caches_and_subscribers_hear_of_it():
    nodes = apart(notify_keyspace_events="KEA")
    with nodes[0].client(resp=3) as caches, nodes[1].client() as listens, nodes[0].client() as c:
        caches("CLIENT", "TRACKING", "ON")
        listens("SUBSCRIBE", "__keyevent@0__:rename_to")
        c("SET", B, 1)
        equal(caches("GET", C), None)
        equal(c("RENAME", B, C), "OK")
        equal(list(caches.read()), [b"invalidate", [C.encode()]])
        equal(listens.read()[2], C.encode())


@test
def nobody_sees_half_and_nobody_starves():
    nodes = apart(cores=2)
    bank = Bank(nodes, 6)
    with working(*bank.works()), nodes[0].client() as c:

        def is_done() -> bool:
            assert c("DBSIZE") <= 8
            c("INCRBY", bank.accounts[1], 0)
            return bank.done >= scaled(400)

        wait_for("the transfers are done", is_done)
    bank.check(nodes[0].client())
    assert are_apart(nodes)


@test
def a_local_request_gets_its_turn():
    nodes = apart()
    clients = [nodes[i % 3].client() for i in range(6)]
    with working(*[lambda c=c: c("MSET", A, 2, B, 2) for c in clients]):
        wait_for("they are at work", lambda: count_distributed(nodes) > 10)
        for each in nodes[:2]:
            with each.client() as c:
                c.send("MSET", A, 1, D, 1)
                equal(c.read(3 * PATIENCE), "OK")


def all_or_nothing(rounds: int) -> None:
    nodes = apart(cores=2)
    bank = Bank(nodes, 12, lenient=True)
    with working(*bank.works()):
        for _ in range(rounds):
            before, victim = bank.done, random.choice(nodes)
            wait_for("transfers go on", lambda before=before: bank.done > before + scaled(30))
            fault = random.choice(["kill", "kill", "stop", "transfer"])
            if fault == "kill":
                victim.kill()
                victim.start()
            elif fault == "stop":
                victim.pause()
                time.sleep(random.uniform(0.1, 1.5))
                victim.process.send_signal(signal.SIGCONT)
            spread_leaders(random.sample(nodes, 3))
    bank.check(nodes[0].client())


@test
def all_or_nothing_when_nodes_fail():
    all_or_nothing(2)


@long
@test
def all_or_nothing_when_many_nodes_fail():
    all_or_nothing(40)


@long
@test
def backups_restores_to_a_time_and_a_recovery_have_whole_transactions():
    archive = temp_dir() / "archive"
    nodes = apart(log_archive_dir=archive, **ARCHIVE)
    bank = Bank(nodes, 12, lenient=True)
    backups, moments = [], []
    with working(*bank.works()):
        for i in range(8):
            wait_for("transfers go on", lambda before=bank.done: bank.done > before + 20)
            backups.append(take(nodes[i % 3]))
            moments.append(moment())
        archived(*nodes)
        for each in nodes:
            each.kill()
    for backup, until in zip(backups, moments):
        for options in ([], ["--until", until, "--log-archive-dir", archive, "--partitions", 3]):
            server = Server(restore(backups[0] if options else backup, *options)[0])
            bank.check(server.client(), is_whole=False)
            server.terminate()
    for each in nodes:
        each.options.pop("log_archive_dir")
        recovered(each)
        bank.check(each.client(), is_whole=False)
        each.terminate()


@test
def a_watch_sees_a_swap_that_is_prepared():
    nodes = apart()
    with nodes[0].client() as c, nodes[0].client() as swaps:
        for db in (1, 0):
            c("SELECT", db)
            c("MSET", A, db, D, db)
        for _ in range(100):
            c("WATCH", D)
            seen = int(c("GET", D))
            swaps.send("SWAPDB", 0, 1)
            time.sleep(0.0005)  # so that EXEC often comes while the swap is under way
            result = transaction(c, ("INCRBY", A, 0))  # waits for the commit
            assert result in (None, [seen]), (seen, result)
            equal(swaps.read(), "OK")


def is_cached_by(read) -> None:
    nodes = apart(cores=1)
    with nodes[0].client(resp=3) as caches, nodes[0].client() as c:
        c("SET", A, "old")
        caches("CLIENT", "TRACKING", "ON")
        equal(read(caches), b"old")
        c("SET", A, "new")
        equal(caches("PING"), [b"invalidate", [A.encode()]])


@test
def a_cache_hears_of_the_keys_of_a_script_that_starts_over():
    is_cached_by(lambda c: c("EVAL", f"redis.call('incr', '{B}') return redis.call('get', KEYS[1])", 1, A))


@test
def a_cache_hears_of_keys_after_such_a_script_in_a_transaction():
    is_cached_by(lambda c: transaction(c, ("EVAL", f"return redis.call('incr', '{B}')", 0), ("GET", A))[1])


@test
def locks_end_in_a_slot_that_is_always_latched():
    nodes, lock = apart(), f"{{{B}}}lock"
    writers = [each.client() for each in nodes * 2]
    with nodes[0].client() as c, working(*(lambda each=each: each.ask("MSET", B, 1, C, 1) for each in writers)):
        wait_for("they are at work", lambda: count_distributed(nodes) > 50)
        c("LOCK", lock, "dead", 300)
        assert c("LOCK", lock, "next", HOUR, "WAIT", 4000 * PATIENCE) is not None
        c("SESSION", "OPEN", D, HOUR)
        assert c("LOCK", f"{lock}2", "dead", "SESSION", D) is not None
        c("DEL", D)
        wait_for("the next one gets it", lambda: c("LOCK", f"{lock}2", "next", HOUR) is not None, 5)


@test
def once_keeps_that_a_key_had_changed():
    nodes = apart()
    for number, each in enumerate(nodes[:2]):
        with each.client() as c:
            for other in (f"{{{A}}}n", D, B):  # one partition, local, distributed
                request = ("ONCE", number), ("IFREV", A, 0), ("INCR", other)
                for change in (("SET", A, 1), ("DEL", A)):
                    c(*change)
                    equal(str(transaction(c, *request)), f"CHANGED {A}", other)
                equal(c("GET", other), None)


@test
def rights_are_asked_again_when_the_keys_are_latched():
    nodes = apart()
    with nodes[0].client() as admin, nodes[1].client() as busy, nodes[1].client() as other:
        admin("ACL", "SETUSER", "ann", "on", ">pw", "~*", "+@all", "-flushall")
        local, distributed = (nodes[0].client(user="ann", password="pw") for _ in range(2))
        begin_script(nodes[1], busy, ENDLESS, B)
        local.send("SET", B, 1)
        distributed.send("MSET", B, 1, C, 1)
        assert distributed.is_silent(0.1)
        admin("ACL", "SETUSER", "ann", "resetkeys")
        wait_for("the leader knows", lambda: b"~*" not in other("ACL", "GETUSER", "ann"))
        other("SCRIPT", "KILL")
        equal([str(each.read())[:6] for each in (local, distributed)], ["NOPERM"] * 2)


@test
def rights_are_asked_of_a_user_who_had_them_all():
    nodes = apart()
    with nodes[0].client() as admin, nodes[1].client() as busy, nodes[1].client() as other:
        admin("ACL", "SETUSER", "ann", "on", ">pw", "~*", "&*", "+@all")
        ann = nodes[0].client(user="ann", password="pw")
        begin_script(nodes[1], busy, ENDLESS, B)
        ann.send("MSET", B, 1, C, 1)
        assert ann.is_silent(0.1)
        admin("ACL", "SETUSER", "ann", "resetkeys")
        other("SCRIPT", "KILL")
        equal(str(ann.read())[:6], "NOPERM")


@test
def another_request_with_its_id_leaves_a_waiting_one_alone():
    nodes = apart()
    with nodes[0].client() as waiter, nodes[0].client() as c:
        waiter.send("ONCE", 1, "BLPOP", A, 0)
        wait_blocked(nodes, 1)
        c("WATCH", B)
        equal(str(transaction(c, ("ONCE", 1), ("RPUSH", A, "x"))).split()[0], "ONCEMISMATCH")
        c("RPUSH", A, "y")
        equal(waiter.read(), [A.encode(), b"y"])


@test
def a_waiting_client_keeps_its_place_while_no_latches_are_granted():
    nodes = apart()
    first, second, holder, local, c = (nodes[0].client() for _ in range(5))
    beside = next(key for key in map(str, range(100)) if c("CLUSTER", "KEYSLOT", key) < 16384 // PARTITIONS)
    for waiter, keys in ((first, (A, B)), (second, (A,))):
        waiter.send("BLPOP", *keys, 0)
        assert waiter.is_silent(0.2 * PATIENCE)
    with paused(nodes[2]):
        holder.send("MSET", beside, 1, C, 1)
        time.sleep(0.05)
        local.send("MSET", beside, 2, D, 2)  # waits for that one, and no other may go first
        time.sleep(0.01)
        c("RPUSH", A, "x")
        time.sleep(0.1)  # so that the first one is tried meanwhile
    c("RPUSH", A, "y")
    equal([first.read()[1], second.read()[1]], [b"x", b"y"])


if __name__ == "__main__":
    main()
