#!/usr/bin/env python3
"""A script that one node of a cluster was given is known at all of them."""

# size: quick
# also under: asan tsan

import hashlib
import time

from harness import Server, equal, main, test, wait_for
from nodes import cluster, node, paused

NOSCRIPT = "NOSCRIPT No matching script. Please use EVAL."
# How long a reply waits for another node, and a node that starts for the others' scripts.
PATIENCE_S = 1


def sha(script: str) -> str:
    return hashlib.sha1(script.encode()).hexdigest()


def knows(server: Server, *scripts: str) -> list[int]:
    with server.client() as c:
        return c("SCRIPT", "EXISTS", *map(sha, scripts))


def holds_at_reply(what: str, request, condition):
    """Returns the reply. The condition has to hold by then, unless the machine was too slow for the server to wait."""
    begin = time.monotonic()
    reply = request()
    if time.monotonic() - begin < PATIENCE_S:
        assert condition(), what
    wait_for(what, condition)
    return reply


@test
def a_script_that_is_loaded_runs_at_every_node():
    nodes = cluster(cores=2, partitions=2)
    clients = [each.client() for each in nodes for _ in range(2)]
    for i, loader in enumerate(clients):
        script = f"return redis.call('incr', KEYS[1]) -- {i}"
        reply = holds_at_reply(
            "all know it",
            lambda loader=loader, script=script: loader("SCRIPT", "LOAD", script),
            lambda script=script: all(c("SCRIPT", "EXISTS", sha(script)) == [1] for c in clients),
        )
        equal(reply, sha(script).encode())
        equal([c("EVALSHA", sha(script), 1, f"n{i}") for c in clients], [1, 2, 3, 4, 5, 6])
    assert clients[0].error("SCRIPT", "LOAD", "return return").startswith("ERR Error compiling")
    equal([knows(each, "return return") for each in nodes], [[0]] * 3)


@test
def scripts_of_eval_and_of_transactions_are_passed_on():
    nodes = cluster()
    flagged = "#!lua flags=no-writes\nreturn redis.call('set', KEYS[1], 1)"
    with nodes[1].client() as c:
        equal(c("EVAL", "return 1", 1, "k"), 1)
        requests = [("MULTI",), ("SCRIPT", "LOAD", "return 2"), ("EVALSHA", sha("return 2"), 1, "k"), ("SCRIPT", "LOAD", flagged), ("EXEC",), ("PING",)]
        equal(c.pipeline(requests)[-2:], [[sha("return 2").encode(), 2, sha(flagged).encode()], "PONG"])
    for each in nodes:
        wait_for("it knows them", lambda each=each: knows(each, "return 1", "return 2", flagged) == [1, 1, 1])
        with each.client() as c:
            assert "Write commands are not allowed" in c.error("EVALSHA", sha(flagged), 1, "k")


@test
def a_flush_acts_on_every_node():
    nodes = cluster()
    clients = [each.client() for each in nodes]
    for i in range(3):
        clients[i]("SCRIPT", "LOAD", "return 1")
        wait_for("all know it, also after a flush", lambda: all(knows(each, "return 1") == [1] for each in nodes))
        reply = holds_at_reply(
            "none knows it",
            lambda i=i: clients[i - 1]("SCRIPT", "FLUSH"),
            lambda: all(c("SCRIPT", "EXISTS", sha("return 1")) == [0] for c in clients),
        )
        equal(reply, "OK")
        equal([c.error("EVALSHA", sha("return 1"), 1, "k") for c in clients], [NOSCRIPT] * 3)


@test
def scripts_outlast_restarts_and_reach_a_new_node():
    nodes = cluster()
    # More than one item holds.
    scripts = [f"return {i} --{'x' * 50_000}" for i in range(10)]
    with nodes[0].client() as c:
        for script in scripts[1:]:
            c("SCRIPT", "LOAD", script)
        c("EVAL", scripts[0], 0)
    wait_for("all know them", lambda: all(knows(each, *scripts) == [1] * 10 for each in nodes))
    for each in nodes:
        each.kill()
        holds_at_reply("its first client finds them", each.start, lambda each=each: knows(each, *scripts) == [1] * 10)
    new = node(nodes[0])
    wait_for("the new node knows them", lambda: knows(new, *scripts) == [1] * 10)


@test
def a_node_that_was_cut_off_brings_no_flushed_script_back():
    nodes = cluster()
    absent = nodes[2]
    with nodes[0].client() as c:
        c("SCRIPT", "LOAD", "return 'old'")
        wait_for("it knows the old one", lambda: knows(absent, "return 'old'") == [1])
        with paused(absent):
            equal(c("SCRIPT", "LOAD", "return 'silent'"), sha("return 'silent'").encode(), "a silent node holds up no reply for good")
            for each in nodes[:2]:
                with each.client() as d:
                    wait_for("its links are closed", lambda d=d: b"disconnected" in d("CLUSTER", "NODES"))
            equal(c("SCRIPT", "FLUSH"), "OK")
            c("SCRIPT", "LOAD", "return 'new'")
    scripts = ("return 'old'", "return 'silent'", "return 'new'")
    wait_for("it learns of both changes", lambda: knows(absent, *scripts) == [0, 0, 1])
    # This arrives behind whatever else the node had to send.
    with absent.client() as c:
        c("EVAL", "return 'back'", 0)
    for each in nodes:
        wait_for("it has been heard", lambda each=each: knows(each, "return 'back'") == [1])
        equal(knows(each, *scripts), [0, 0, 1])


@test
def scripts_need_no_majority():
    nodes = cluster()
    nodes[1].kill()
    nodes[2].kill()
    with nodes[0].client() as c:
        equal(c("SCRIPT", "LOAD", "return 1"), sha("return 1").encode())
    nodes[1].start()
    wait_for("the node that returns knows it", lambda: knows(nodes[1], "return 1") == [1])


@test
def each_cache_keeps_its_bound_and_what_was_loaded():
    large = node()
    small = node(large, script_cache_size="1mb")
    huge = "return 0 --" + "x" * 600_000
    evaluated = [f"return {i} --{'x' * 35_000}" for i in range(60)]
    with large.client() as c:
        c("SCRIPT", "LOAD", "return 'loaded'")
        c("SCRIPT", "LOAD", huge)
        for script in evaluated:
            c("EVAL", script, 0)
    wait_for("the last one has come", lambda: knows(small, evaluated[-1]) == [1])
    equal(knows(small, "return 'loaded'", huge, evaluated[0]), [1, 0, 0])
    equal(knows(large, "return 'loaded'", huge, evaluated[0]), [1, 1, 1])
    with small.client() as c:
        assert int(c.info("memory")["used_memory_scripts"]) <= 1 << 20


main()
