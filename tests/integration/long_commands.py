#!/usr/bin/env python3
"""Commands that take long: others run meanwhile, and nobody can see it."""

# long tests: faults
# also under: asan tsan

import random
import threading
import time

from harness import PATIENCE, SLOWNESS, Server, equal, long, main, sanitized, scaled, test, wait_for, working
from loop_time import loop_clock
from nodes import cluster, hand_over, leader_of, others, raft
from resp import Client
from slots import key_of

MEMBERS = 40_000
# For servers whose stores have many large results to take when they end.
SLOW_END = {"shutdown_timeout": 10 * SLOWNESS}


def fill(c: Client, members=MEMBERS) -> None:
    """Sets a and b that share half of their members, and sorted sets x and y of the same ones."""
    for first in range(0, members, 2000):
        some = range(first, first + 2000)
        c("SADD", "a", *[f"member:{i}" for i in some])
        c("SADD", "b", *[f"member:{i + members // 2}" for i in some])
        c("ZADD", "x", *[part for i in some for part in (i, f"member:{i}")])
        c("ZADD", "y", *[part for i in some for part in (i, f"member:{i + members // 2}")])


def others_run_during(server: Server, *command, write="INCR") -> None:
    """Reads, and writes of other keys, are answered while the command runs. "{}": which run it is."""
    answered = 0
    with server.client() as c:
        for run in range(20):
            # The reply may be long, and nobody needs it: its first byte tells enough.
            with server.client(timeout=15 * PATIENCE) as busy:
                busy.send(*[word.replace("{}", str(run)) if isinstance(word, str) else word for word in command])
                while not busy.has_reply():
                    c(write, "n")
                    answered += not busy.has_reply()
                    c("GET", "n")
                    answered += not busy.has_reply()
                assert busy.socket.recv(1) != b"-", busy.socket.recv(200)
            if answered >= 4:
                return
    raise AssertionError(f"only {answered} requests were answered during 20 times {command[0]}")


@test
def others_run_during_a_long_command():
    server = Server()
    with server.client() as c:
        fill(c)
        for first in range(0, MEMBERS, 2000):
            c("MSET", *[part for i in range(first, first + 2000) for part in (f"key:{i}", i)])
    others_run_during(server, "ZUNIONSTORE", "z", 2, "x", "y")
    others_run_during(server, "SUNIONSTORE", "s", "a", "b")
    others_run_during(server, "KEYS", "*", write="EXISTS")  # a write would be seen
    others_run_during(server, "SCAN", 0, "COUNT", 10**9, write="EXISTS")
    with server.client() as c:
        for first in range(0, 400_000, 20_000):
            c("SADD", "large", *range(first, first + 20_000))
    others_run_during(server, "DUMP", "large", write="EXISTS")  # shorter than a write may take
    with server.client() as c:
        payload = c("DUMP", "a")
    others_run_during(server, "RESTORE", "copy", 0, payload, "REPLACE")
    others_run_during(server, "SRANDMEMBER", "large", 400_000)
    others_run_during(server, "SSCAN", "large", 0, "COUNT", 400_000)
    with server.client() as c:
        c("SETRANGE", "bits", 4_000_000, "x")
    others_run_during(server, "BITOP", "ONE", "one", *["bits"] * 40)
    others_run_during(server, "BITOP", "ONE", "one", "bits", *["missing"] * 40)
    others_run_during(server, "SORT", "a", "ALPHA", write="EXISTS")  # BY and GET may name any key


@test
def others_run_while_a_collection_moves_between_memory_and_disk():
    server = Server()
    with server.client(timeout=15 * PATIENCE) as busy, server.client() as c:
        fill(busy)
        busy.pipeline([("SELECT", 1), ("FLUSHDB", "MEMORY"), ("SELECT", 0)])
        for _ in range(5):
            equal(busy("MOVE", "x", 1), 1)
            busy("SELECT", 1)
            busy.send("MOVE", "x", 0)
            answered = 0
            while c("EXISTS", "x") == 0:
                answered += 1
            equal([busy.read(), busy("SELECT", 0), c("ZCARD", "x")], [1, "OK", MEMBERS])
            if answered >= 3:
                return
    raise AssertionError("nothing was answered meanwhile")


@test
def others_run_while_random_elements_are_picked():
    """Each may come many times, and a small collection is no quicker than a large one."""
    server = Server()
    with server.client() as c:
        fill(c)
        for members, name in ((100, "small"), (MEMBERS, "large")):
            for first in range(0, members, 100):
                some = [f"m{i}" for i in range(first, first + 100)]
                c("SADD", f"set:{name}", *some)
                c("HSET", f"hash:{name}", *[part for member in some for part in (member, "v")])
                c("ZADD", f"sorted:{name}", *[part for member in some for part in (1, member)])
    for name in "small", "large":
        others_run_during(server, "SRANDMEMBER", f"set:{name}", -200_000)
        others_run_during(server, "HRANDFIELD", f"hash:{name}", -200_000, "WITHVALUES")
        others_run_during(server, "ZRANDMEMBER", f"sorted:{name}", -200_000)


@long
@test
def others_run_while_many_names_are_looked_up():
    server = Server()
    times = 20_000
    with server.client() as c:
        fill(c)
        some = [f"m{i}" for i in range(100)]
        small = [f"set:{i}" for i in range(1000)]
        c.pipeline([("SADD", name, *[f"o{i}" for i in range(100)]) for name in small])
        c("HSET", "hash", *[part for member in some for part in (member, "v")])
        c("ZADD", "sorted", *[part for member in some for part in (1, member)])
        c("PFADD", "h", *range(10_000))
        hll = c("GET", "h")
        c("MSET", *[part for i in range(1000) for part in (f"h:{i}", hll)])
    others_run_during(server, "ZINTERCARD", times, *["sorted"] * times)
    others_run_during(server, "ZDIFF", 1001, "sorted", *small)
    others_run_during(server, "SDIFF", "a", *small)
    others_run_during(server, "PFCOUNT", *[f"h:{i}" for i in range(1000)])
    others_run_during(server, "PFMERGE", "h", *[f"h:{i}" for i in range(1000)])
    others_run_during(server, "HMGET", "hash", *["m99"] * times * 5)
    others_run_during(server, "HTTL", "hash", "FIELDS", times * 5, *["m99"] * times * 5)
    others_run_during(server, "ZMSCORE", "sorted", *["m99"] * times * 5)


@long
@test
def others_run_while_many_elements_go():
    server = Server()
    with server.client() as c:
        fill(c)
        fill_stream = "for i = ARGV[1], ARGV[2] do redis.call('XADD', KEYS[1], i, 'f', 'v') end"
        for first in range(1, MEMBERS, 5000):
            c("EVAL", fill_stream, 1, "s", first, first + 4999)
    others_run_during(server, "XINFO", "STREAM", "s", "FULL", "COUNT", 0)
    with server.client() as c:
        for run in range(20):
            c("XGROUP", "CREATE", "s", f"g{run}", 0)
            c("XREADGROUP", "GROUP", f"g{run}", "c", "COUNT", 10_000, "STREAMS", "s", ">")
            c("COPY", "a", f"a{run}")
    others_run_during(server, "XGROUP", "DELCONSUMER", "s", "g{}", "c")
    others_run_during(server, "SPOP", "a{}", MEMBERS - 1)


@long
@test
def who_needs_other_partitions_gets_his_turn():
    """Also where clients always have a long command waiting."""
    server = Server(partitions=2, cores=2, **SLOW_END)
    here, there = (key_of(partition, 2) for partition in (0, 1))
    stop = threading.Event()

    def keep_busy(number: int) -> None:
        with server.client() as c:
            while not stop.is_set():
                c("SUNIONSTORE", f"{{{there}}}{number}", f"{{{there}}}a", f"{{{there}}}a")

    with server.client(timeout=30 * PATIENCE) as c, server.client(timeout=30 * PATIENCE) as other:
        for first in range(0, 2 * MEMBERS, 2000):
            c("SADD", f"{{{there}}}a", *range(first, first + 2000))
        threads = [threading.Thread(target=keep_busy, args=(number,)) for number in range(4)]
        for thread in threads:
            thread.start()
        try:
            time.sleep(0.3)
            for number in range(3):
                equal(c("MSET", here, number, there, number), "OK")
                # Its own partition waits with the script, which hasn't declared the other key.
                c.send("EVAL", f"redis.call('INCR', KEYS[1]) return redis.call('GET', ARGV[1]) -- {number}", 1, here, there)
                time.sleep(0.01)
                equal(other("EXISTS", here), 1)
                equal(c.read(), str(number).encode())
                equal(c("MGET", here, there), [str(number + 1).encode(), str(number).encode()])
        finally:
            stop.set()
            for thread in threads:
                thread.join()


@long
@test
def a_request_over_partitions_gets_its_turn_behind_a_long_queue():
    """The scripts that are queued at one partition take longer than the longest turn."""
    server = Server(partitions=2, cores=2, busy_reply_threshold=600_000, **SLOW_END)
    keys = [key_of(partition, 2) for partition in (0, 1)]
    script = "for i = 1, tonumber(ARGV[1]) do end return redis.call('INCR', KEYS[1])"
    clients = 4

    def run_script(key: str, loops: int) -> None:
        with server.client(timeout=30 * PATIENCE) as c:
            c("EVAL", script, 1, key, loops)

    began = time.monotonic()
    run_script("probe", 20_000_000)
    loops = int(20_000_000 / (time.monotonic() - began))  # for a second
    works = [lambda: run_script(keys[0], loops)] * clients
    with server.client(timeout=30 * PATIENCE) as c, working(*works):
        wait_for("the first script", lambda: c("EXISTS", keys[0]) == 1)
        scripts_before = int(c("MGET", *keys)[0])
        assert scripts_before <= 10 * clients, scripts_before


def time_goes_on(work: tuple) -> None:
    """Two clients send this one after the other, so that something is always suspended."""
    server = Server()
    over = []

    def keep_busy() -> None:
        with server.client(timeout=30 * PATIENCE) as c:
            while not over:
                c(*work)

    with server.client() as c, server.client() as other:
        fill(c)
        threads = [threading.Thread(target=keep_busy) for _ in range(2)]
        for thread in threads:
            thread.start()
        try:
            equal(c("BLPOP", "none", "0.2"), None)
            assert isinstance(c("LOCK", "l", "me", 300), int)
            assert isinstance(other("LOCK", "l", "you", 1000, "WAIT", 20_000 * PATIENCE), int), "the lease has ended"
            c("SET", "short", 1, "PX", 50)
            before = int(c.info("stats")["expired_keys"])
            wait_for("the key expires by itself", lambda: int(c.info("stats")["expired_keys"]) > before)
        finally:
            over.append(True)
            for thread in threads:
                thread.join()


@test
def time_goes_on_between_scripts():
    time_goes_on(("EVAL", "for i = 1, 3000000 do end return redis.call('GET', KEYS[1])", 1, "x1"))


@test
def time_goes_on_between_long_reads():
    time_goes_on(("ZINTERCARD", 2, "x", "x"))


ENDLESS = ("ZINTERCARD", 50_000, *["x"] * 50_000)
ENDLESS_ON_ALL_KEYS = ("SORT", "a", "BY", "w" * 1_000_000 + "*")


def begin(server: Server, *command) -> Client:
    busy = server.client()
    with server.client() as c:
        before = c.info("stats")["keyspace_hits"]
        busy.send(*command)
        wait_for("it has begun", lambda: c.info("stats")["keyspace_hits"] != before)
    return busy


def take_locks(server: Server) -> Client:
    """Returns a client that waits for one of them."""
    c, waiter = server.client(), server.client()
    for name, *options in (("quiet",), ("wanted",), ("shared", "SHARED")):
        c("LOCK", name, "me", 100_000, *options)
    c("SET", "string", 1, "PX", 100_000)
    waiter.send("LOCK", "wanted", "you", 1000, "WAIT", 600_000)
    wait_for("it waits", lambda: c("LOCKINFO", "wanted")[-1] == 1)
    return waiter


def renew_locks(c: Client) -> None:
    for name in "quiet", "wanted", "shared":
        done, token = c("EXTEND", name, 300_000_000, "OWNER", "me")
        equal((done, c("EXTEND", name, 200_000, "OWNER", "me")), (1, [1, token]))
        equal((c("LOCK", name, "me", 400_000, "XX"), c("LOCK", name, "you", 400_000, "XX")), (token, None))
    equal(c("EXTEND", "string", 400_000)[0], 1)


@test
def renewals_pass_a_long_command_while_memory_is_full():
    server = Server(partitions=1)
    c = server.client()
    fill(c)
    waiter = take_locks(server)
    c("CONFIG", "SET", "maxmemory", 1)
    busy = begin(server, *ENDLESS)
    renew_locks(c)
    assert not busy.has_reply() and not waiter.has_reply()
    server.kill()


@test
def renewals_pass_a_long_command():
    for command in ENDLESS, ENDLESS_ON_ALL_KEYS:
        server = Server(partitions=1)
        c = server.client()
        fill(c)
        waiter = take_locks(server)
        busy = begin(server, *command)
        renew_locks(c)
        assert not busy.has_reply() and not waiter.has_reply()
        server.kill()
        c = server.start().client()
        assert c("LOCKINFO", "wanted")[5] > 200_000 and c("PTTL", "string") > 200_000


@test
def renewals_pass_requests_that_wait_for_a_long_command():
    server = Server(partitions=1)
    c, script = server.client(), server.client()
    fill(c)
    waiter = take_locks(server)
    first = begin(server, "ZINTERCARD", 100, *["x"] * 100)
    with begin(server, *ENDLESS) as second:
        script.send("EVAL", "return 1", 1, "k")
        equal(first.read(), MEMBERS)
        renew_locks(c)
        assert not second.has_reply() and not waiter.has_reply()
    server.kill()


@test
def a_renewal_passes_a_long_command_at_a_full_node():
    server = Server(partitions=1)
    c = server.client()
    fill(c)
    token = c("LOCK", "lock", "me", 100_000)
    c("CONFIG", "SET", "maxmemory", 1_000_000)
    busy = begin(server, *ENDLESS)
    equal((c("EXTEND", "lock", 200_000, "OWNER", "me"), busy.has_reply()), ([1, token], False))
    server.kill()


@test
def others_run_beside_one_over_partitions():
    server = Server(partitions=4, cores=2)
    with server.client() as c:
        fill(c)
    others_run_during(server, "SUNIONSTORE", "s", "a", "b")
    others_run_during(server, "COPY", "x", "copy", "REPLACE")
    near, far = key_of(0, 4), key_of(3, 4)
    with server.client() as c:
        c("RENAME", "x", near)
    for source, target in ((near, far), (far, near)):
        with server.client(timeout=15 * PATIENCE) as busy, server.client() as c:
            busy.send("RENAME", source, target)
            while c("ZCARD", target) == 0:
                c("INCR", "n")
            equal(busy.read(), "OK")
            equal(c("ZCARD", target), MEMBERS)
            equal(c("EXISTS", source), 0)


@test
def results_are_those_of_short_commands():
    server = Server()
    with server.client(timeout=15 * PATIENCE) as c:
        fill(c)
        one = {f"member:{i}" for i in range(MEMBERS)}
        two = {f"member:{i + MEMBERS // 2}" for i in range(MEMBERS)}

        def names(reply) -> set[str]:
            found = {name.decode() for name in reply}
            equal(len(found), len(reply))
            return found

        for store, read, expected in (("SUNIONSTORE", "SUNION", one | two), ("SINTERSTORE", "SINTER", one & two), ("SDIFFSTORE", "SDIFF", one - two)):
            equal(c(store, "t", "a", "b"), len(expected))
            assert names(c("SMEMBERS", "t")) == expected
            assert names(c(read, "a", "b")) == expected
        scores = {f"member:{i}": 0 for i in range(MEMBERS * 3 // 2)}
        for i in range(MEMBERS):
            scores[f"member:{i}"] += i
            scores[f"member:{i + MEMBERS // 2}"] += i
        equal(c("ZUNIONSTORE", "z", 2, "x", "y"), len(scores))
        reply = c("ZRANGE", "z", 0, -1, "WITHSCORES")
        equal(len(reply), 2 * len(scores))
        in_order = sorted((score, name.encode()) for name, score in scores.items())
        assert list(zip(map(float, reply[1::2]), reply[::2])) == in_order
        equal(c("ZRANGESTORE", "x", "x", 10, -1), MEMBERS - 10)  # onto its source
        equal(c("ZCARD", "x"), MEMBERS - 10)
        equal(c("ZINTERCARD", 2, "x", "y"), MEMBERS // 2)
        equal(c("RESTORE", "copy", 0, c("DUMP", "z")), "OK")
        equal(c("ZRANGE", "copy", 0, -1, "WITHSCORES"), reply)
        # In a transaction, which nobody else may interrupt.
        c("MULTI")
        c("SET", "k", 1)
        c("SINTERSTORE", "t", "a", "b")
        c("INCR", "k")
        c("SCARD", "t")
        equal(c("EXEC"), ["OK", MEMBERS // 2, 2, MEMBERS // 2])
        equal(c("EVAL", "return redis.call('SDIFFSTORE', KEYS[1], KEYS[2], KEYS[3])", 3, "t", "a", "b"), MEMBERS // 2)


@long
@test
def nobody_sees_half_of_a_change():
    """Members move between two sets, and keys get other names, each in one step."""
    half_of_a_change(Server(partitions=1), rounds=30)


@sanitized
@long
@test
def nobody_sees_half_of_one_over_partitions():
    half_of_a_change(Server(partitions=4, cores=2), rounds=8)


def half_of_a_change(server: Server, rounds: int) -> None:
    stop = threading.Event()
    moved = [0]

    def move(seed: int) -> None:
        choose = random.Random(seed)
        with server.client(timeout=15 * PATIENCE) as c:
            while not stop.is_set():
                i = choose.randrange(MEMBERS)
                source, target = choose.sample(["c", "d"], 2)
                moved[0] += c("SMOVE", source, target, f"member:{i}")
                names = [f"key:{i % 5000}", f"other:{i % 5000}"]
                c.ask("RENAMENX", *choose.sample(names, 2))  # an error when there is no such key

    with server.client(timeout=15 * PATIENCE) as c:
        fill(c)
        equal(c("SUNIONSTORE", "c", "a"), MEMBERS)
        equal(c("SUNIONSTORE", "d", "none", "b"), MEMBERS)
        equal(c("SDIFFSTORE", "d", "d", "c"), MEMBERS // 2)
        for first in range(0, 5000, 1000):
            c("MSET", *[part for i in range(first, first + 1000) for part in (f"key:{i}", i)])
        movers = [threading.Thread(target=move, args=(seed,)) for seed in range(3)]
        for mover in movers:
            mover.start()
        try:
            for done in range(100):
                if done >= scaled(rounds) and moved[0] > 10:
                    break
                equal(len(c("SUNION", "c", "d")), MEMBERS * 3 // 2)
                equal(c("SINTERCARD", 2, "c", "d"), 0)
                equal(c("SUNIONSTORE", "e", "c", "d"), MEMBERS * 3 // 2)
                equal(len(c("KEYS", "[ko]*:*")), 5000)
        finally:
            stop.set()
            for mover in movers:
                mover.join()
    assert moved[0] > 10, "nothing moved meanwhile"


@test
def keys_in_a_transaction_over_partitions():
    server = Server(partitions=4, cores=2)
    with server.client() as c:
        for first in range(0, 20_000, 2000):
            c("MSET", *[part for i in range(first, first + 2000) for part in (f"key:{i}", i)])
        everything = c.pipeline([("MULTI",), ("KEYS", "*"), ("SET", "new", 1), ("DBSIZE",), ("EXEC",)])[-1]
        equal([len(set(everything[0])), *everything[1:]], [20_000, "OK", 20_001])


@long
@test
def one_client_gets_its_replies_in_order():
    """Also at a node that passes its requests on."""
    nodes = cluster()
    leader = leader_of(nodes)
    with leader.client() as c:
        fill(c, 20_000)
    for each in nodes:
        with each.client(timeout=15 * PATIENCE) as one, each.client(timeout=15 * PATIENCE) as two:
            for c in (one, two, one):
                c.send("SUNIONSTORE", "t", "a", "b")
                c.send("SADD", "a", "more")
                c.send("SCARD", "a")
                c.send("SUNIONSTORE", "t", "a", "b")
                c.send("SCARD", "t")
                c.send("SREM", "a", "more")
                c.send("SCARD", "b")
            for c, times in ((one, 2), (two, 1)):
                for _ in range(times):
                    replies = [c.read() for _ in range(7)]
                    assert replies[0] in (30_000, 30_001) and replies[2] in (20_000, 20_001), replies
                    assert replies[3] in (30_000, 30_001) and replies[4] in (30_000, 30_001), replies
                    equal(replies[6], 20_000)


@sanitized
@long
@test
def a_change_of_leader_in_between():
    """The next leader runs what the last one had begun."""
    nodes = cluster(cluster_retry_timeout=20_000)
    with leader_of(nodes).client() as c:
        fill(c, 20_000)
    clients = [each.client(timeout=15 * PATIENCE) for each in nodes for _ in range(2)]
    for round_ in range(scaled(6)):
        leader = leader_of(nodes)
        for c in clients:
            c.send("ZUNIONSTORE", "z", 2, "x", "y")
        time.sleep(0.01 * round_)
        with leader.client() as c:
            hand_over(c, others(nodes, leader)[0])
        for c in clients:
            equal(c.read(), 30_000)


@long
@test
def a_node_that_leads_no_more_ends_what_it_was_making():
    """Nobody wants it, and nobody else runs until it has ended."""
    nodes = cluster(cores=1, partitions=1, **SLOW_END)
    leader = leader_of(nodes)
    with leader.client(timeout=15 * PATIENCE) as busy, leader.client(timeout=15 * PATIENCE) as c:
        for first in range(0, 300_000, 20_000):
            c("SADD", "s", *range(first, first + 20_000))
        payload = c("DUMP", "s")
        successor = others(nodes, leader)[0]
        clock, successor_clock = loop_clock(leader), loop_clock(successor)
        began = clock()
        busy("RESTORE", "copy", 0, payload)
        whole = clock() - began
        applied = int(raft(leader)["applied"])
        wait_for("the next leader has the copy", lambda: int(raft(successor)["applied"]) >= applied)
        began = clock()
        busy.send("RESTORE", "copy", 0, payload, "REPLACE")
        while clock() - began < whole / 8 and not busy.has_reply():
            time.sleep(0.001)
        hand_over(c, successor)
        # The next leader begins from the start.
        longest, end = 0, successor_clock() + whole / 2
        while successor_clock() < end and not busy.has_reply():
            asked = clock()
            c("PING")
            longest = max(longest, clock() - asked)
        assert longest < whole / 3, f"{longest:.3f} s of CPU time, where it takes {whole:.3f} s"
        equal(busy.read(), "OK")
        c("FLUSHALL")  # so that the stores needn't have it at the end


@sanitized
@long
@test
def clients_that_leave():
    server = Server(**SLOW_END)
    with server.client() as c:
        fill(c)
        for _ in range(10):
            gone = [server.client() for _ in range(4)]
            for each in gone:
                each.send("SUNIONSTORE", "t", "a", "b")
                each.send("SADD", "a", "never")
            time.sleep(0.005)
            for each in gone:
                each.close()
            wait_for("they are gone", lambda: c.info("clients")["connected_clients"] == "1")
            assert c("SCARD", "a") in (MEMBERS, MEMBERS + 1)
            c("SREM", "a", "never")
        equal(c("SUNIONSTORE", "t", "a", "b"), MEMBERS * 3 // 2)


@long
@test
def keys_that_expire_meanwhile():
    server = Server()
    with server.client(timeout=15 * PATIENCE) as busy, server.client(timeout=15 * PATIENCE) as c:
        fill(busy)
        for round_ in range(scaled(20)):
            busy("SUNIONSTORE", "e", "a")
            busy("PEXPIRE", "e", 3 + round_)
            busy.send("SUNION", "e", "b")
            # Many at once: its time may come between the moment when one is let in and the one when it looks.
            while c.pipeline([("EXISTS", "e")] * 500)[-1]:
                pass
            assert c("SCARD", "e") == 0
            assert len(busy.read()) in (MEMBERS, MEMBERS * 3 // 2)


@test
def a_target_in_another_database_has_expired():
    server = Server()
    with server.client(timeout=15 * PATIENCE) as busy, server.client(timeout=15 * PATIENCE) as c:
        fill(busy)
        for command in [("MOVE", "k", 1), ("COPY", "k", "k", "DB", 1)]:
            c("SET", "k", "new")
            busy.pipeline([("SELECT", 1), ("SET", "k", "old", "PX", 20), ("SELECT", 0)])
            busy.send("ZINTERCARD", 100, *["x"] * 100)
            time.sleep(0.025)
            equal(c(*command), 1, command[0])
            equal(busy.read(), MEMBERS)


@test
def a_watched_key_has_expired():
    server = Server()
    with server.client(timeout=15 * PATIENCE) as busy, server.client(timeout=15 * PATIENCE) as c:
        fill(busy)
        watch = [("UNWATCH",), ("SET", "k", 1, "PX", 30), ("WATCH", "k"), ("EXISTS", "k")]
        wait_for("it is watched in time", lambda: c.pipeline(watch)[-1])
        busy.send("ZINTERCARD", 100, *["x"] * 100)
        time.sleep(0.035)
        equal(c.pipeline([("MULTI",), ("INCR", "n"), ("EXEC",)])[-1], None)
        equal(busy.read(), MEMBERS)


if __name__ == "__main__":
    main()
