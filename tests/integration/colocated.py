#!/usr/bin/env python3
"""Requests over several partitions in a cluster, by clients of any node: leaders are colocated for them."""

# long tests: faults
# also under: tsan asan

import contextlib
import itertools
import os
import random
import signal
import threading

from harness import PATIENCE, SLOWNESS, Client, Closed, ReplyError, equal, long, main, scaled, test, wait_for
from nodes import cluster, lead_all, node_id, raft, spread_leaders
from slots import key_of

PARTITIONS = 4
KEYS = [key_of(partition, PARTITIONS) for partition in range(PARTITIONS)]


@contextlib.contextmanager
def running(work, stop: threading.Event | None = None):
    """Has each node's client do its work meanwhile; `stop` is set at the end."""
    threads = [threading.Thread(target=work, args=(number,)) for number in range(3)]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        if stop:
            stop.set()
        for thread in threads:
            thread.join()


@test
def revisions_rise_over_the_keys_of_all_leaders():
    nodes = cluster(partitions=PARTITIONS)
    spread_leaders(nodes)
    with nodes[1].client() as c:
        last = 0
        for _ in range(scaled(300)):
            key = random.choice(KEYS)
            c("SET", key, "x")
            revision = c("GETREV", key)[1]
            assert revision > last, f"{key} has revision {revision}, and what was written before it {last}"
            last = revision


@test
def every_node_takes_every_request():
    nodes = cluster(partitions=PARTITIONS)
    a, b, c, d = KEYS
    for i, each in enumerate(nodes):
        if i != 1:
            spread_leaders(nodes)
        with each.client() as x:
            equal(x("MSET", *[word for key in KEYS for word in (key, i)]), "OK")
            equal(x("MGET", *KEYS), [str(i).encode()] * 4)
            equal(x("MSETNX", a, 1, "new", 1), 0)
            equal(x("RENAME", a, b), "OK")
            equal(x("EXISTS", *KEYS), 3)
            equal(x("DEL", *KEYS), 3)
            equal(x("SADD", a, 1, 2, 3), 3)
            equal(x("SADD", b, 2, 3, 4), 3)
            equal(x("SINTERSTORE", c, a, b), 2)
            equal(x("SMOVE", a, d, 1), 1)
            equal(x.pipeline([("MULTI",), ("SCARD", c), ("SET", d, i), ("INCR", d), ("PING",), ("EXEC",)])[-1], [2, "OK", i + 1, "PONG"])
            equal(x("EVAL", "return redis.call('get', KEYS[1]) .. #redis.call('smembers', KEYS[2])", 2, d, c), f"{i + 1}2".encode())
            script = f"redis.call('incr', KEYS[1]) return redis.call('incr', '{{{b}}}{i}')"
            equal(x("EVAL", script, 1, d), 1)
            equal(x("SWAPDB", 0, 1), "OK")
            equal(x("DBSIZE"), 0)
            equal(x("FLUSHALL"), "OK")
            error = x.error("MSET", a, 1, b)
            assert error.startswith("ERR wrong number of arguments"), error


@test
def pipelines_keep_their_order():
    nodes = cluster(partitions=PARTITIONS)
    spread_leaders(nodes)
    for each in nodes:
        with each.client() as c:
            for i in range(scaled(60)):
                requests = []
                for key in KEYS:
                    requests += [("SET", key, i), ("MGET", *KEYS), ("GET", key)]
                replies = c.pipeline([("MSET", *[x for key in KEYS for x in (key, "old")]), *requests])[1:]
                for at, key in enumerate(KEYS):
                    now = str(i).encode()
                    equal(replies[3 * at], "OK")
                    equal(replies[3 * at + 1], [now] * (at + 1) + [b"old"] * (3 - at))
                    equal(replies[3 * at + 2], now)


@test
def waiting_at_any_node():
    nodes = cluster(partitions=PARTITIONS)
    a, b = KEYS[1], KEYS[3]
    blocked = lambda: sum(int(c.info("clients")["blocked_clients"]) for c in clients)
    clients = [each.client() for each in nodes]
    for i, each in enumerate(nodes):
        with each.client() as waits:
            waits.send("BLPOP", a, b, 0)
            wait_for("it waits", lambda: blocked() == 1)
            equal(clients[0]("RPUSH", b, "x"), 1)
            equal(waits.read(), [b.encode(), b"x"])
            equal(waits("BLPOP", a, b, 0.05), None)
            # Leadership moves away from under it.
            waits.send("BRPOP", a, b, 0)
            wait_for("it waits", lambda: blocked() == 1)
            spread_leaders(nodes)
            equal(clients[i]("RPUSH", a, "y"), 1)
            equal(waits.read(), [a.encode(), b"y"])
            waits.send("XREAD", "BLOCK", 0, "STREAMS", "s1", "s2", "s3", "$", "$", "$")
            wait_for("it waits for streams", lambda: blocked() == 1)
            # Its node may still be asking what the last entries are.
            added: list[bytes] = []

            def entries(waits=waits, added=added, i=i):
                added.append(clients[0]("XADD", "s2", "*", "f", i))
                try:
                    return waits.read(0.1)
                except TimeoutError:
                    return None

            ((name, ((entry, fields), *_)),) = wait_for("one of them comes", entries)
            equal((name, entry in added, fields), (b"s2", True, [b"f", str(i).encode()]))
            number = waits("CLIENT", "ID")
            waits.send("BLMOVE", a, b, "LEFT", "LEFT", 0)
            wait_for("it waits", lambda: blocked() == 1)
            equal(clients[i]("CLIENT", "UNBLOCK", number), 1)
            equal(waits.read(), None)
            waits.send("BLPOP", a, b, 0)
            wait_for("it waits", lambda: blocked() == 1)
        wait_for("it is gone", lambda: blocked() == 0)
        # Nobody takes what comes now.
        equal(clients[0]("RPUSH", a, "z"), 1)
        equal(clients[0]("LPOP", a), b"z")


@test
def a_client_is_unblocked_while_nobody_leads():
    first, second = cluster(2, partitions=PARTITIONS)
    leaders = lambda: [raft(first, f"partition_{partition}")["role"] for partition in range(PARTITIONS)]
    with first.client() as waits, first.client() as c:
        wait_for("both know the version", lambda: waits.ask("BLPOP", KEYS[1], KEYS[3], 0.01) is None)
        number = waits("CLIENT", "ID")
        waits.send("BLPOP", KEYS[1], KEYS[3], 0)
        wait_for("it waits", lambda: c.info("clients")["blocked_clients"] == "1")
        second.pause()
        wait_for("nobody leads", lambda: "leader" not in leaders())
        equal(c("CLIENT", "UNBLOCK", number), 1)
        os.kill(second.pid, signal.SIGCONT)
        equal(waits.read(), None)


def wait_blocked(client: Client, count: int) -> None:
    wait_for(f"{count} clients wait", lambda: client.info("clients")["blocked_clients"] == str(count))


@test
def a_wait_at_a_follower_holds_up_nobody_after_an_election():
    leader, other, follower = cluster(partitions=PARTITIONS, cores=1)
    lead_all(leader, PARTITIONS)
    with follower.client() as waits, follower.client(timeout=2 * PATIENCE) as c:
        equal(c("DEL", KEYS[0]), 0)
        for each in (other, leader):
            lead_all(each, PARTITIONS)
        waits.send("BLPOP", KEYS[0], KEYS[1], 0)
        wait_blocked(c, 1)
        equal(c("RPUSH", KEYS[0], "job"), 1)
        equal(waits.read(), [KEYS[0].encode(), b"job"])


@test
def a_wait_that_has_moved_to_the_next_leader_can_be_ended():
    first, second, _ = cluster(partitions=PARTITIONS, cores=1)
    lead_all(first, PARTITIONS)
    with first.client() as c:
        c("ACL", "SETUSER", "alice", "on", ">pw", "~*", "+@all")
        leaves, unblocked, alice = first.client(), first.client(), first.client(user="alice", password="pw")
        number = unblocked("CLIENT", "ID")
        for i, each in enumerate((leaves, unblocked, alice)):
            each.send("ONCE", i, "BLPOP", KEYS[1], KEYS[0], 0)
        wait_blocked(c, 3)
        lead_all(second, PARTITIONS)
        wait_for("they wait there", lambda: c.info("stats")["forwarded_requests_waiting"] == "3")
        leaves.close()
        equal(c("CLIENT", "UNBLOCK", number), 1)
        equal(unblocked.read(2 * PATIENCE), None)
        c("ACL", "SETUSER", "alice", "resetkeys")
        assert str(alice.read(2 * PATIENCE)).startswith("NOPERM")
        wait_for("none is left", lambda: c.info("stats")["forwarded_requests_waiting"] == "0", 5)
        equal(c("RPUSH", KEYS[1], "job"), 1)
        equal(c("LPOP", KEYS[1]), b"job")


@test
def a_wait_that_has_moved_outlasts_the_loss_of_its_next_leader():
    retry_s = 2 * SLOWNESS
    first, second, third = cluster(partitions=2, cores=2, cluster_retry_timeout=1000 * retry_s)
    a, b = key_of(0, 2), key_of(1, 2)
    lead_all(third, 2)
    # One of the two nodes is going to lead the first partition.
    with second.client() as one, third.client() as other, second.client() as c:
        one.send("BLPOP", a, b, 0)
        wait_blocked(c, 1)
        lead_all(second, 2)
        other.send("BLPOP", a, b, 0)
        assert other.is_silent(0.2)
        lead_all(first, 2)
        assert one.is_silent(1.1 * retry_s)
        first.kill()
        assert one.is_silent(retry_s) and other.is_silent(0.1)
        equal(c("RPUSH", b, "job", "job"), 2)
        equal([one.read(), other.read()], [[b.encode(), b"job"]] * 2)


@long
@test
def a_wait_outlasts_one_change_of_leaders_after_another():
    retry_s = 2 * SLOWNESS
    first, second, third = cluster(partitions=2, cores=2, cluster_retry_timeout=1000 * retry_s)
    a, b = key_of(0, 2), key_of(1, 2)
    lead_all(first, 2)
    with third.client() as waits, third.client() as c:
        waits.send("BLPOP", a, b, 0)
        wait_blocked(c, 1)
        for each in (second, first, second):
            lead_all(each, 2)
            assert waits.is_silent(1.1 * retry_s)
        equal(c("RPUSH", b, "job"), 1)
        equal(waits.read(), [b.encode(), b"job"])


@test
def a_wait_that_begins_during_an_election_goes_by_the_rights_after_it():
    first, second, third = cluster(partitions=2, cluster_election_timeout=1500, cluster_retry_timeout=20_000 * SLOWNESS)
    with first.client() as c:
        c("ACL", "SETUSER", "worker", "on", ">pw", "~*", "+@all")
        with third.client(user="worker", password="pw") as waits:
            wait_for("all know the version", lambda: waits.ask("BLPOP", key_of(0, 2), key_of(1, 2), 0.01) is None)
            lead_all(second, 2)
            lead_all(first, 1)
            second.kill()
            waits.send("BLPOP", key_of(0, 2), key_of(1, 2), 0)
            wait_for("the change", lambda: c.ask("ACL", "SETUSER", "worker", "resetkeys") == "OK")
            assert str(waits.read()).startswith("NOPERM")


@test
def a_wait_with_a_timeout_ends_without_a_majority():
    first, second = cluster(2, partitions=PARTITIONS)
    lead_all(first, PARTITIONS)
    with first.client() as waits, first.client() as c:
        wait_for("both know the version", lambda: waits.ask("BLPOP", KEYS[0], KEYS[1], 0.01) is None)
        waits.send("BLPOP", KEYS[0], KEYS[1], 2)
        wait_blocked(c, 1)
        second.kill()
        reply = waits.read(4 * PATIENCE)
        assert reply is None or str(reply).startswith(("CLUSTERDOWN", "TRYAGAIN")), reply


@test
def a_client_of_a_node_that_is_lost_before_the_wait_begins_takes_nothing():
    leader, _, lost = cluster(partitions=PARTITIONS, cores=1, busy_reply_threshold=60_000)
    lead_all(leader, PARTITIONS)
    with leader.client() as c, leader.client() as runs, lost.client() as waits, lost.client() as beside:
        runs.send("EVAL", "redis.log(redis.LOG_WARNING, 'it runs') while true do end", 1, KEYS[0])
        wait_for("the script runs", lambda: "it runs" in leader.log_text())
        waits.send("BLPOP", KEYS[0], KEYS[1], 0)
        wait_for("it is sent", lambda: beside.info("stats")["forwarded_requests_waiting"] == "1")
        beside("DEL", KEYS[3])  # by the same link, so the leader has both now
        lost.kill()
        wait_for("the leader knows", lambda: b"disconnected" in c("CLUSTER", "NODES"))
        equal(c("SCRIPT", "KILL"), "OK")
        assert "killed" in str(runs.read())
        equal(c("RPUSH", KEYS[0], "job"), 1)
        equal(c("LPOP", KEYS[0]), b"job")


@test
def waiting_while_leaders_change():
    nodes = cluster(partitions=PARTITIONS)
    pushed, popped, in_doubt, ended = [], [], [], []
    stop = threading.Event()

    def work(number: int):
        choice = random.Random(number)
        with nodes[number].client() as pushes, nodes[number].client() as waits:
            for i in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
                value = f"{number}:{i}"
                reply = pushes.ask("RPUSH", choice.choice(KEYS), value)
                if isinstance(reply, int):
                    pushed.append(value.encode())
                # The second waits behind the first.
                pops = [("BLPOP", *choice.sample(KEYS, count), 0.01) for count in (3, 2)]
                for reply in waits.pipeline([*pops, ("ECHO", value)]):
                    if isinstance(reply, ReplyError):
                        in_doubt.extend([reply] if reply.args[0].startswith("INDOUBT") else [])
                    elif isinstance(reply, list):
                        popped.append(reply[1])
        ended.append(number)

    choice = random.Random(1)
    with running(work, stop), contextlib.ExitStack() as stack:
        clients = [stack.enter_context(each.client()) for each in nodes]
        for _ in range(scaled(30)):
            partition, to = choice.randrange(PARTITIONS), node_id(choice.choice(nodes))
            for client in clients:
                client.ask("CLUSTER", "TRANSFER", partition, to)
            stop.wait(choice.random() * 0.2)
    equal(sorted(ended), [0, 1, 2])  # all requests were answered
    with nodes[0].client() as c:
        left = [value for key in KEYS for value in c("LRANGE", key, 0, -1)]
    equal(len({*popped, *left}), len(popped) + len(left))
    lost = {*pushed} - {*popped, *left}
    assert len(lost) <= len(in_doubt), (lost, in_doubt)


@test
def optimistic_locking():
    nodes = cluster(partitions=PARTITIONS)
    spread_leaders(nodes)
    count = scaled(60)

    def work(number: int):
        with nodes[number].client() as c:
            done = 0
            while done < count:
                equal(c("WATCH", *KEYS), "OK")
                values = [int(value or 0) for value in c("MGET", *KEYS)]
                equal(len(set(values)), 1)
                replies = c.pipeline([("MULTI",), *[("SET", key, values[0] + 1) for key in KEYS], ("EXEC",)])
                done += replies[-1] is not None

    with running(work):
        pass
    with nodes[0].client() as c:
        equal(c("MGET", *KEYS), [str(3 * count).encode()] * 4)


@test
def scripts_that_want_keys_of_other_leaders():
    """What a script has written before is undone, and it runs again where everything is led."""
    nodes = cluster(partitions=PARTITIONS)
    count = scaled(40)

    def work(number: int):
        with nodes[number].client() as c:
            for i in range(count):
                order = [KEYS[(number + step) % 4] for step in range(4)]
                calls = "".join(f"redis.call('incr', '{key}') " for key in order)
                equal(c("EVAL", f"{calls} return '{number}:{i}'", 1, order[0]), f"{number}:{i}".encode())

    for _ in range(2):
        spread_leaders(nodes)
        with running(work):
            pass
    with nodes[0].client() as c:
        equal(c("MGET", *KEYS), [str(6 * count).encode()] * 4)


@test
def long_scripts_while_leaders_change():
    """One that is suspended when a partition gets another leader leaves nothing there, and runs again."""
    nodes = cluster(partitions=PARTITIONS)
    stop = threading.Event()
    done = [0] * 3
    doubtful = set()
    script = """
        for i = 1, ARGV[1] do
            for _, key in ipairs(KEYS) do redis.call('incr', key) end
        end
        return redis.call('rpush', 'runs', ARGV[2])
    """

    def work(number: int):
        with nodes[number].client() as c:
            while not stop.is_set():
                name = f"{number}:{done[number]}".encode()
                reply = c.ask("EVAL", script, 4, *KEYS, 10_000, name, timeout=60)
                # Its leader was lost between the commit and the answer.
                if isinstance(reply, ReplyError) and str(reply).startswith("INDOUBT"):
                    doubtful.add(name)
                else:
                    assert isinstance(reply, int), reply
                done[number] += 1

    with running(work, stop):
        for _ in range(scaled(6)):
            before = sum(done)
            spread_leaders(nodes)
            wait_for("scripts go on", lambda before=before: sum(done) > before + 1)
    with nodes[0].client() as c:
        runs = c("LRANGE", "runs", 0, -1)
        equal(c("MGET", *KEYS), [str(10_000 * len(runs)).encode()] * 4)
        asked = {f"{n}:{i}".encode() for n in range(3) for i in range(done[n])}
        assert len(set(runs)) == len(runs) and asked - doubtful <= set(runs) <= asked, (runs, doubtful)


@test
def a_script_that_catches_its_end():
    """Another partition gets a leader elsewhere while it sleeps. It goes on for a moment, and must do nothing."""
    nodes = cluster(partitions=PARTITIONS)
    calls = "for _, key in ipairs(KEYS) do redis.call('incr', key) end"
    script = f"{calls} redis.pcall('debug', 'sleep', 1) {calls} return 'done'"
    clients = [each.client() for each in nodes]
    for c in clients:
        equal(c("DEBUG", "SET-DISABLE-DENY-SCRIPTS", 1), "OK")
    with nodes[0].client() as c:
        c.send("EVAL", script, 4, *KEYS)
        wait_for("it runs", lambda: "cmd=eval" in clients[0]("CLIENT", "LIST").decode())
        equal(clients[0]("CLUSTER", "TRANSFER", 3, node_id(nodes[1])), "OK")
        equal(c.read(), b"done")
        equal(clients[2]("MGET", *KEYS), [b"2"] * 4)


@test
def nothing_is_half_done_when_leaders_change():
    nodes = cluster(partitions=PARTITIONS)
    stop = threading.Event()
    acknowledged: list[str] = []
    refused: list[str] = []
    failures: list[str] = []

    def write(number: int):
        i = 0
        while not stop.is_set():
            try:
                with nodes[number].client() as c:
                    while not stop.is_set():
                        i += 1
                        name = f"{number}:{i}"
                        reply = c.pipeline([("MULTI",), *[("RPUSH", key, name) for key in KEYS], ("EXEC",)])[-1]
                        if not isinstance(reply, ReplyError):
                            acknowledged.append(name)
                        elif str(reply).startswith(("TRYAGAIN", "CLUSTERDOWN")):
                            refused.append(name)
                        elif not str(reply).startswith("INDOUBT"):
                            failures.append(str(reply))
            except (Closed, OSError):
                stop.wait(0.05)  # its node is being started again

    with running(write, stop):
        for round_ in range(scaled(12)):
            before = len(acknowledged)
            wait_for("writes go on", lambda before=before: failures or len(acknowledged) > before + 50)
            if round_ % 2 == 0:
                spread_leaders(nodes)
            else:
                victim = random.choice(nodes)
                victim.kill()
                victim.start()
    equal(failures[:3], [])
    with nodes[0].client() as c:
        lists = c.pipeline([("MULTI",), *[("LRANGE", key, 0, -1) for key in KEYS], ("EXEC",)])[-1]
    equal([one == lists[0] for one in lists], [True] * 4)
    there = [name.decode() for name in lists[0]]
    equal(len(there), len(set(there)))
    equal([name for name in acknowledged if name not in set(there)], [])
    equal([name for name in refused if name in set(there)], [])


@test
def a_node_knows_the_version_of_its_cluster_before_anybody_leads():
    """Else it would serve as if there were old nodes, and let such nodes in."""
    nodes = cluster(partitions=PARTITIONS, flush_interval_ms=60_000)
    with nodes[1].client() as c:
        version = c.info("raft")["cluster_version"]
    for each in nodes:
        each.kill()
    with nodes[1].start().client() as c:
        equal(c.info("raft")["cluster_version"], version)


if __name__ == "__main__":
    main()
