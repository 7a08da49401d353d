#!/usr/bin/env python3
"""A leader has run its own clients' requests, and steps down before they are committed. Its log tells what became of
them."""

# also under: asan tsan

import contextlib
import socket
import threading

from bystanders import CALM, TWICE, has_one_order, lost_writes
from distributed_loads import multi
from harness import PATIENCE, SLOWNESS, Client, Server, equal, main, test, wait_for
from nodes import cluster, lead_all, node_id, paused, raft
from resp import encode
from slots import key_of

PARTITIONS = 2
NEAR, FAR = key_of(0, PARTITIONS), key_of(1, PARTITIONS)
SOON = {"cluster_election_timeout": 600 * SLOWNESS}
MUTED = object()
LARGE = b"x" * (3 << 20)


def roles(server: Server) -> list[str]:
    return [raft(server, f"partition_{number}")["role"] for number in range(PARTITIONS)]


def start(**options) -> list[Server]:
    """The first one leads."""
    nodes = cluster(**{"partitions": PARTITIONS, "cores": 2, "rebalance": "no", **CALM, **SOON, **options})
    lead_all(nodes[0], PARTITIONS)
    return nodes


@contextlib.contextmanager
def cut_off(nodes: list[Server]):
    """What is sent to the leader in the body reaches no other node. After it the leader has stepped down."""
    for follower in nodes[1:]:
        follower.kill()
    yield
    wait_for("it has stepped down", lambda: "leader" not in roles(nodes[0]))


def replace_leader(nodes: list[Server]) -> None:
    with paused(nodes[0]):
        for follower in nodes[1:]:
            follower.launch()
        for follower in nodes[1:]:
            follower.wait_ready()
        with nodes[1].client(timeout=10 * PATIENCE) as c:
            equal(c("MSET", NEAR, 1, FAR, 1), "OK")


def elect_leader_again(nodes: list[Server]) -> None:
    nodes[1].start()  # its log is the shorter one


def send(c: Client, *requests: tuple) -> None:
    c.send_raw(b"".join(encode(*request) for request in requests))


def pipelines(tag: str) -> list[list[tuple[tuple, object]]]:
    """Requests with their replies. Each pipeline has keys of its own."""

    def near(name: str) -> str:
        return f"{{{NEAR}}}{tag}{name}"

    def far(name: str) -> str:
        return f"{{{FAR}}}{tag}{name}"

    def transaction(*pairs: tuple[tuple, object]) -> list[tuple[tuple, object]]:
        requests = multi(*(request for request, _ in pairs))
        return list(zip(requests, ["OK", *["QUEUED"] * len(pairs), [reply for _, reply in pairs]], strict=True))

    return [
        [(("INCR", near("a")), 1)],
        [(("GET", near("missing")), None)],
        [(("INCR", near("b")), n) for n in range(1, 200)],
        [
            (("GET", near("c")), None),
            (("SETNX", near("c"), 5), 1),
            (("SETNX", near("c"), 6), 0),
            (("PING",), "PONG"),
            (("INCR", far("c")), 1),
            (("INCR", near("c")), 6),
            (("GET", near("c")), b"6"),
        ],
        [
            (("SET", near("d"), 1), "OK"),
            (("MSET", near("d"), 2, far("d"), 2), "OK"),
            (("MGET", near("d"), far("d")), [b"2", b"2"]),
            (("INCR", far("d")), 3),
            (("MGET", near("d"), far("d")), [b"2", b"3"]),
        ],
        [*transaction((("INCR", near("e")), 1)), *transaction((("INCR", near("e")), 2), (("INCR", far("e")), 1))],
        transaction((("INCR", near("f")), 1), (("ECHO", "session"), b"session")),
        transaction((("INCR", near("g")), 1), (("INCR", far("g")), 1), (("ECHO", "session"), b"session")),
        [(("EVAL", TWICE, 2, near("h"), near("i")), [n, n]) for n in (1, 2)],
        [(("EVAL", TWICE, 2, near("j"), far("j")), [1, 1])],
        [(("ONCE", near("id"), "INCR", near("k")), 1), (("ONCE", near("id"), "INCR", near("k")), 1)],
        [(("SELECT", 3), "OK"), (("INCR", near("l")), 1), (("SELECT", 4), "OK"), (("INCR", near("l")), 1)],
        [
            (("RPUSH", near("q"), 1), 1),
            *((request, MUTED) for request in (("CLIENT", "REPLY", "OFF"), ("RPUSH", near("q"), 2))),
            *((request, MUTED) for request in multi(("RPUSH", near("q"), 3))),
            *((request, MUTED) for request in multi(("RPUSH", near("q"), 4), ("INCR", far("q")))),
            (("CLIENT", "REPLY", "ON"), "OK"),
            (("LRANGE", near("q"), 0, -1), [b"1", b"2", b"3", b"4"]),
        ],
        [(("APPEND", near("m"), LARGE), len(LARGE)), (("GET", near("m")), LARGE)],
        [(("SET", near("n"), LARGE), "OK"), (("STRLEN", near("n")), len(LARGE))],
        [(("RPUSH", near("o"), "job"), 1), (("BLPOP", near("o"), 0), [near("o").encode(), b"job"])],
        [(("RPUSH", far("p"), "job"), 1), (("BLPOP", near("p"), far("p"), 0), [far("p").encode(), b"job"])],
    ]


def check_all_kinds(end_of_term, verdict: str) -> None:
    nodes = start()
    # Connections go to the cores in turn, so each kind comes to its partition's core and to the other.
    work = [one for pair in zip(pipelines("x"), pipelines("y"), strict=True) for one in pair]
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(nodes[0].client(timeout=10 * PATIENCE)) for _ in work]
        with cut_off(nodes):
            for c, pairs in zip(clients, work, strict=True):
                send(c, *(request for request, _ in pairs))
        end_of_term(nodes)
        for c, pairs in zip(clients, work, strict=True):
            replies = [reply for _, reply in pairs if reply is not MUTED]
            equal(c.read_n(len(replies)), replies, str(pairs[0])[:80])
    with nodes[1].client() as c:
        equal(c("MGET", *(f"{{{NEAR}}}x{name}" for name in "abcdefghjk")), b"1 199 6 2 2 1 1 2 1 1".split())
    equal(lost_writes(nodes[0]).keys(), {verdict})


@test
def requests_that_the_log_lacks_run_again_in_their_order():
    check_all_kinds(replace_leader, "not_applied")


@test
def those_that_become_final_get_their_replies():
    check_all_kinds(elect_leader_again, "answered")


@test
def so_does_a_bundle():
    for end_of_term, verdict in ((replace_leader, "not_applied"), (elect_leader_again, "answered")):
        nodes = start()
        has_one_order(nodes[0])
        keys = [f"{{{key}}}own" for key in (NEAR, FAR)]
        with nodes[0].client(timeout=10 * PATIENCE) as c:
            with cut_off(nodes):
                send(c, *(("INCR", key) for key in keys * 2))
            with nodes[0].client() as other:
                ran = other.info("commandstats")["cmdstat_incr"].split(",")[0].removeprefix("calls=")
            end_of_term(nodes)
            equal(c.read_n(4), [1, 1, 2, 2])
            equal(c("MGET", *keys), [b"2", b"2"])
            # A bundle that has to run again falls apart, unless its node knows one leader for all of it by then.
            if verdict == "answered":
                equal(c.info("stats")["bundled_requests"], ran)
        equal(lost_writes(nodes[0]), {verdict: 1}, "the four requests were one write")


@test
def a_client_that_was_served_gets_its_job_or_waits_on():
    for end_of_term in (replace_leader, elect_leader_again):
        nodes = start()
        with nodes[0].client(timeout=10 * PATIENCE) as worker, nodes[0].client(timeout=10 * PATIENCE) as c:
            worker.send("BLPOP", "jobs", 0)
            wait_for("it waits", lambda c=c: c.info("clients")["total_blocking_keys"] == "1")
            with cut_off(nodes):
                c.send("RPUSH", "jobs", "first", "second")
            end_of_term(nodes)
            equal([c.read(), worker.read()], [2, [b"jobs", b"first"]])
            equal(c("LRANGE", "jobs", 0, -1), [b"second"])


@test
def a_pop_that_has_to_wait_next_time_holds_up_nothing_and_ends_with_its_client():
    nodes = start(cores=1)
    left = f"{{{NEAR}}}left"
    with nodes[0].client(timeout=10 * PATIENCE, resp=3) as c:
        c("RPUSH", NEAR, "job")
        c("RPUSH", left, "job")
        c.send("SUBSCRIBE", "news")
        c.read()
        with nodes[0].client() as leaving, cut_off(nodes):
            send(c, ("INCR", f"{{{NEAR}}}done"), ("BLPOP", NEAR, 0))
            leaving.send("BLPOP", left, 0)
        with paused(nodes[0]):
            for follower in nodes[1:]:
                follower.start()
            with nodes[1].client(timeout=10 * PATIENCE) as other:
                equal([other("LPOP", NEAR), other("LPOP", left)], [b"job", b"job"])
        equal(c.read(), 1)
        with nodes[0].client() as other:
            other("PUBLISH", "news", "early")
            equal(list(c.read())[-1], b"early")
            other("RPUSH", left, "stays")
            equal(other("LLEN", left), 1)
            other("RPUSH", NEAR, "next")
        equal(c.read(), [NEAR.encode(), b"next"])


@test
def a_client_whose_input_has_ended_gets_the_job_that_it_popped():
    """Such a client gets replies for five seconds, so the election has to be quick."""
    nodes = start(cores=1, cluster_election_timeout=600)
    with nodes[0].client(timeout=10 * PATIENCE) as c:
        c("RPUSH", "jobs", "job")
        with cut_off(nodes):
            c.send("BLPOP", "jobs", 0)
        with paused(nodes[0]):
            elect_leader_again(nodes)
            c.socket.shutdown(socket.SHUT_WR)
        equal(c.read(), [b"jobs", b"job"])


def start_apart() -> list[Server]:
    """The first node leads all partitions but partition 1."""
    nodes = cluster(partitions=4, cores=1, rebalance="no", **CALM | SOON)
    lead_all(nodes[0], 4)
    with nodes[0].client() as c:
        equal(c("CLUSTER", "TRANSFER", 1, node_id(nodes[1])), "OK")
        equal(c("MSET", key_of(0, 4), 0, key_of(1, 4), 0), "OK")
    return nodes


@test
def a_transaction_in_front_of_a_distributed_one_doesnt_take_its_name():
    nodes = start_apart()
    own, other = key_of(0, 4), key_of(1, 4)
    with nodes[0].client(timeout=10 * PATIENCE) as c:
        with cut_off(nodes):
            send(c, *multi(("INCR", f"{{{own}}}n")), ("ONCE", "id", "MSET", own, "new", other, "new"))
        replace_leader(nodes)
        equal(c.read_n(4)[2:], [[1], "OK"])
        equal(c("MGET", own, other), [b"new", b"new"])


@test
def nor_does_it_end_the_watch_of_another_client():
    nodes = start_apart()
    own, other, local = key_of(0, 4), key_of(1, 4), key_of(3, 4)
    watched = f"{{{own}}}watched"
    with nodes[0].client() as first, nodes[0].client() as second:
        equal([first("WATCH", watched), second("WATCH", watched)], ["OK", "OK"])
        equal(first.pipeline([*multi(("INCR", own), ("INCR", local)), ("MSET", own, 5, other, 5)])[3:], [[1, 1], "OK"])
        equal(second.pipeline(multi(("INCR", watched)))[2], [1])


@test
def a_client_with_many_kept_requests_is_read_no_further():
    nodes = start(cores=1)
    count = 50_000
    requests = encode("INCR", "n") * count
    with nodes[0].client(timeout=10 * PATIENCE) as c, nodes[0].client() as other:
        with cut_off(nodes):
            sender = threading.Thread(target=c.send_raw, args=(requests,))
            sender.start()
        input_bytes = max(int(field[5:]) for field in other("CLIENT", "LIST").split() if field.startswith(b"qbuf="))
        assert input_bytes < 300_000, input_bytes
        ran = int(other.info("commandstats")["cmdstat_incr"].split(",")[0].removeprefix("calls="))
        assert 0 < ran <= 8192, ran
        replace_leader(nodes)
        equal(c.read_n(count), list(range(1, count + 1)))
        sender.join()


@test
def messages_are_published_once():
    for end_of_term in (replace_leader, elect_leader_again):
        nodes = start(cores=1)
        with contextlib.ExitStack() as stack:
            listener, first, second = (stack.enter_context(nodes[0].client(timeout=10 * PATIENCE)) for _ in range(3))
            listener("SUBSCRIBE", "news")
            with cut_off(nodes):
                first.send("EVAL", "redis.call('publish', 'news', 'script') return 7", 1, NEAR + "x")
                send(second, *multi(("INCR", "n"), ("PUBLISH", "news", "exec")))
            end_of_term(nodes)
            equal([first.read(), second.read_n(4)[3]], [7, [1, 1]])
            equal(sorted(message[2] for message in listener.read_n(2)), [b"exec", b"script"])
            first("PUBLISH", "news", "end")
            equal(listener.read()[2], b"end")


@test
def without_a_leader_in_time_a_write_is_in_doubt():
    nodes = start(cluster_retry_timeout=300 * SLOWNESS)
    with nodes[0].client() as c, cut_off(nodes):
        send(c, ("GET", NEAR), ("INCR", NEAR))
        equal([str(reply).split()[0] for reply in c.read_n(2)], ["TRYAGAIN", "INDOUBT"])
    equal(lost_writes(nodes[0]), {"not_closed": 1})


@test
def a_request_runs_again_as_its_user_and_in_its_protocol_but_not_for_a_client_that_is_killed():
    nodes = start(cores=1)
    with nodes[0].client(timeout=10 * PATIENCE) as c, nodes[0].client(timeout=10 * PATIENCE) as changing:
        c("ACL", "SETUSER", "other", "on", ">secret", "~*", "+@read")
        with nodes[0].client() as killed, nodes[0].client() as admin:
            killed_id = killed("CLIENT", "ID")
            with cut_off(nodes):
                send(c, ("SET", "first", 1), ("AUTH", "other", "secret"))
                send(changing, *multi(("HGETALL", "hash")), ("HELLO", 3))
                killed.send("SET", "second", 1)
            equal(admin("CLIENT", "KILL", "ID", killed_id), 1)
        replace_leader(nodes)
        equal(c.read_n(2), ["OK", "OK"])
        equal(changing.read_n(3)[2], [[]])
        equal(c("MGET", "first", "second"), [b"1", None])


@test
def a_transaction_after_watch_is_aborted():
    nodes = start()
    with nodes[0].client(timeout=10 * PATIENCE) as c:
        c("WATCH", NEAR)
        with cut_off(nodes):
            send(c, *multi(("SET", NEAR, "mine")))
        replace_leader(nodes)
        equal([c.read_n(3)[2], c("GET", NEAR)], [None, b"1"])


if __name__ == "__main__":
    main()
