#!/usr/bin/env python3
"""Nodes without a cluster come into one, and never found a second one."""

import random
import re
import shutil
import subprocess
import time

from harness import BINARY, Server, equal, main, ports, refused_start, temp_dir, test, wait_for
from nodes import cluster, leader_of, members, node, node_id, others, raft
from small_disk import SHIM

ALONE = {"cluster_port": 0, "cluster_nodes": "", "cluster_secret": ""}


def founders(count=3, **options) -> list[Server]:
    """Nodes that were all given the same addresses; none is started."""
    cluster_ports = [ports.take() for _ in range(count)]
    names = ",".join(f"127.0.0.1:{port}" for port in cluster_ports)
    common = {"cluster_secret": "secret", "cluster_nodes": names, **options}
    return [Server(start=False, cluster_port=port, **common) for port in cluster_ports]


def come_together(nodes: list[Server]) -> None:
    for each in nodes:
        each.wait_ready()
    for each in nodes:
        wait_for("all are members", lambda each=each: members(each, len(nodes)))


def cluster_id(server: Server) -> str:
    with server.client() as c:
        return c.info("raft")["cluster_id"]


def lose_directory(server: Server) -> None:
    server.kill()
    shutil.rmtree(server.directory)


@test
def the_same_line_on_all_nodes():
    nodes = founders()
    for each in nodes:
        each.launch()
    come_together(nodes)
    equal(len({cluster_id(each) for each in nodes}), 1, "clusters")
    with nodes[0].client() as a, nodes[2].client() as b:
        equal(a("SET", "k", "v"), "OK")
        equal(b("GET", "k"), b"v")
    equal(sum("founds a new cluster" in each.log_text() for each in nodes), 1)


@test
def machines_with_different_numbers_of_cores():
    nodes = founders()
    for cores, each in zip((2, 4, 3), nodes):
        each.launch(cores=cores)
    come_together(nodes)
    last = Server(cores=5, **{**nodes[0].options, "cluster_port": ports.take()})
    counts = [each.client().config("partitions") for each in (*nodes, last)]
    equal(counts, ["1"] * 4)
    with nodes[0].client() as a, last.client() as b:
        a("MSET", *[word for i in range(20) for word in (f"k{i}", i)])
        equal(b("MGET", *[f"k{i}" for i in range(20)]), [b"%d" % i for i in range(20)])


@test
def nobody_serves_before_all_have_answered():
    nodes = founders()
    for each in nodes[:2]:
        each.launch()
    missing = f"127.0.0.1:{nodes[2].options['cluster_port']}: connect"
    for each in nodes[:2]:
        wait_for("it says whom it waits for", lambda each=each: missing in each.log_text())
        assert "ready to accept" not in each.log_text()
    nodes[1].kill()  # a node that starts again has forgotten nothing that counts
    nodes[1].launch()
    nodes[2].launch()
    come_together(nodes)


@test
def a_founder_that_starts_again_alone_acknowledges_nothing():
    nodes = founders()
    for each in nodes:
        each.launch()
    founder = wait_for("one founds it", lambda: next((n for n in nodes if "founds a new cluster" in n.log_text()), None))
    for each in nodes:
        each.kill()
    founder.launch()
    # It was killed before there was a cluster, before another one had a vote, or after that.
    answers = ("It waits for", "clients have to wait until 2 nodes", "nobody leads the cluster", "ready to accept")
    wait_for("it says so", lambda: any(text in founder.log_text() for text in answers))
    alone = "founding" in {path.name for path in founder.directory.iterdir()}
    assert not alone or "ready to accept" not in founder.log_text()
    for each in others(nodes, founder):
        each.launch()
    come_together(nodes)
    equal([each for each in nodes if (each.directory / "founding").exists()], [])


@test
def a_lost_directory_never_founds_a_second_cluster():
    nodes = founders()
    for each in nodes:
        each.launch()
    come_together(nodes)
    for lost in nodes:
        others_of = others(nodes, lost)
        with others_of[0].client() as c:
            token = c("LOCK", "jobs", "worker-1", 600_000)
            old = node_id(lost)
        lose_directory(lost)
        lost.start()
        equal(cluster_id(lost), cluster_id(others_of[0]))
        wait_for("it names the old one", lambda lost=lost, old=old: f"CLUSTER REMOVENODE {old}" in lost.log_text())
        with lost.client() as c:
            equal(c("LOCK", "jobs", "worker-2", 600_000), None)
            equal(c("LOCK", "jobs", "worker-1", 600_000), token)
            equal(c("CLUSTER", "REMOVENODE", old), "OK")
        wait_for("the new one has its place", lambda lost=lost: members(lost, 3))


@test
def a_machine_that_always_comes_back_empty_costs_no_vote():
    nodes = founders()
    for each in nodes:
        each.launch()
    come_together(nodes)
    for returns in (1, 2, 3):
        lose_directory(nodes[2])
        nodes[2].start()
        new = node_id(nodes[2])
        # Those that it was before are learners, and don't count.
        change = f"voters .*{new}.*, learners [0-9a-f,]+: proposed"
        wait_for("the new one votes", lambda change=change: any(re.search(change, each.log_text()) for each in nodes[:2]))
        with nodes[2].client() as c:
            equal(c("INCR", "n"), returns)
        equal(raft(nodes[0])["voters"], "3")


@test
def a_directory_that_is_marked_by_mistake_finds_its_cluster():
    nodes = cluster()
    founder = nodes[0]
    lose_directory(founder)
    founder.start(founds=True, bootstrap_wait=5000)
    equal(cluster_id(founder), cluster_id(nodes[1]))
    assert "dials this address" in founder.log_text()


@test
def a_founder_asks_whom_it_can():
    first, second = founders(2)
    for each in (first, second):
        each.options.pop("cluster_nodes")
    first.options.update(founds=True, join=f"127.0.0.1:{second.options['cluster_port']}")
    second.options.update(join=f"127.0.0.1:{first.options['cluster_port']}")
    first.launch()
    wait_for("it waits for the other", lambda: "It waits for" in first.log_text())
    second.launch()
    come_together([first, second])
    assert "founds a new cluster" in first.log_text()


@test
def a_founder_that_loses_its_disk_founds_no_second_cluster():
    nodes = cluster(partitions=1, cores=1)
    founder = nodes[0]
    assert not (founder.directory / "found").exists()
    for each in nodes[1:]:
        each.kill()
    lose_directory(founder)
    line = refused_start(founder.command()[1:])
    assert "cluster-nodes" in line and "--found" in line, line
    founder.launch(join=" ".join(f"127.0.0.1:{each.options['cluster_port']}" for each in nodes[1:]))
    wait_for("it waits for the others", lambda: "It waits for" in founder.log_text())
    founder.kill()


@test
def the_mark_of_a_founder_is_checked():
    def found(*words) -> tuple[int, str]:
        done = subprocess.run([BINARY, "--found", *map(str, words)], capture_output=True, text=True, check=False)
        return done.returncode, done.stderr

    for words in ((), ("a", "b"), (temp_dir(), "--port", 1), ("--port",)):
        code, text = found(*words)
        assert code == 1 and "one data directory" in text, text
    member = node()
    code, text = found(member.directory)
    assert code == 1 and "already" in text and not (member.directory / "found").exists(), text
    assert "holdfast --found" in refused_start([*member.command(bootstrap="yes")[1:], "--check-config"])
    single = Server(start=False, bootstrap="no")
    equal(found(single.directory), (0, ""))
    for flags in ([], ["--check-config"]):
        assert "set cluster-port" in refused_start([*single.command()[1:], *flags])


@test
def nodes_that_all_join_are_told_so():
    nodes = founders(2)
    for each, other in (nodes, nodes[::-1]):
        each.options["join"] = f"127.0.0.1:{other.options['cluster_port']}"
    for each in nodes:
        each.options.pop("cluster_nodes")
        each.launch()
    for each in nodes:
        wait_for("it says what is missing", lambda each=each: "give all of them cluster-nodes" in each.log_text())
    for each in nodes:
        each.kill()


@test
def data_of_one_node_comes_into_the_new_cluster():
    nodes = founders()
    owner = nodes[1]
    owner.start(**ALONE)
    with owner.client() as c:
        c("SET", "k", "v")
    equal(owner.terminate(), 0)
    for each in nodes:
        each.launch()
    come_together(nodes)
    with nodes[0].client() as c:
        equal(c("GET", "k"), b"v")


@test
def data_of_two_nodes_is_never_mixed():
    nodes = founders()
    for each in nodes[:2]:
        each.start(**ALONE)
        with each.client() as c:
            c("SET", "k", "v")
        equal(each.terminate(), 0)
    for each in nodes:
        each.launch()
    for each in nodes:
        wait_for("it says why", lambda each=each: "Only one node may bring data" in each.log_text())
    lose_directory(nodes[0])
    nodes[0].launch()
    come_together(nodes)


@test
def nodes_without_data_are_as_good_as_new():
    """A package has started each of them alone, before anybody configured it."""
    nodes = founders(partitions=2)
    nodes[0].start(**{**ALONE, "partitions": 1})
    with nodes[0].client() as c:
        # Somebody has tried it out.
        equal(c("SET", "k", "v"), "OK")
        equal(c("HSET", "h", "f", "v"), 1)
        equal(c("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() return 1 end)"), b"l")
        equal((c("DEL", "k"), c("FLUSHALL"), c("FUNCTION", "DELETE", "l")), (1, "OK", "OK"))
    equal(nodes[0].terminate(), 0)
    # A machine's image: the same id, and a log that no node has ended.
    nodes[1].start(**{**ALONE, "partitions": 1})
    nodes[1].kill()
    shutil.rmtree(nodes[2].directory)
    shutil.copytree(nodes[1].directory, nodes[2].directory)
    for each in nodes:
        each.launch()
    come_together(nodes)
    for each in nodes:
        with each.client() as c:
            equal(c("SET", "k", "v"), "OK")
            equal(c.config("partitions"), "2")
    late = Server()
    equal(late.terminate(), 0)
    late.launch(cluster_port=ports.take(), cluster_secret="secret", join=f"127.0.0.1:{nodes[0].options['cluster_port']}")
    come_together([*nodes, late])


@test
def a_node_that_is_ended_as_it_joins_comes_once():
    """The cluster may know its id before the node knows that."""
    nodes = cluster(1)
    for _ in range(3):
        join = f"127.0.0.1:{nodes[0].options['cluster_port']}"
        late = Server(start=False, cluster_port=ports.take(), cluster_secret="secret", join=join)
        for _ in range(5):
            late.launch()
            time.sleep(random.uniform(0, 0.1))
            late.kill()
        late.launch()
        nodes.append(late)
        come_together(nodes)


@test
def a_node_that_has_joined_with_a_wrong_address_comes_with_the_right_one():
    nodes = cluster()
    join = f"127.0.0.1:{nodes[0].options['cluster_port']}"
    late = Server(start=False, cluster_port=ports.take(), cluster_secret="secret", join=join)
    late.launch(cluster_announce=f"127.0.0.1:{ports.take()}")
    wait_for("it has joined", lambda: re.search("clients have to wait|ready to accept", late.log_text()))
    late.terminate()
    late.launch()
    wait_for("it arrives", lambda: members(nodes[0], 4), 5)
    come_together([*nodes, late])


@test
def nodes_that_have_swapped_addresses_find_each_other():
    nodes = founders(4)
    for each in nodes:
        each.launch()
    come_together(nodes)
    with nodes[0].client() as c:
        c("SET", "k", "v")
    for each in nodes:
        each.process.terminate()
    for each in nodes:
        equal(each.wait_exit(), 0)
    for a, b in (nodes[:2], nodes[2:]):
        a.options["cluster_port"], b.options["cluster_port"] = b.options["cluster_port"], a.options["cluster_port"]
    for each in nodes:
        each.launch()
    for each in nodes:
        each.wait_ready()
        with each.client() as c:
            wait_for("it answers again", lambda c=c: c.ask("GET", "k") == b"v", 5)


@test
def what_makes_a_node_count():
    code = "#!lua name=l\nredis.register_function('f', function() return 1 end)"
    for request in (
        ("SET", "k", "v"),
        ("ACL", "SETUSER", "somebody", "on"),
        ("FUNCTION", "LOAD", code),
        ("ONCE", "id", "GETDEL", "deleted"),
    ):
        for stop in (Server.terminate, Server.kill):
            used = Server()
            with used.client() as c:
                equal(c("SET", "deleted", "v"), "OK")
                c(*request)
                c("DEL", "deleted")
            stop(used)
            join = ["--cluster-port", str(ports.take()), "--cluster-secret", "secret", "--join", "127.0.0.1:1"]
            refusal = refused_start([*used.command()[1:], *join])
            assert "holds data of its own" in refusal, (request, refusal)
            used.start()


@test
def a_used_directory_does_not_join():
    node = cluster(1)[0]
    used = Server()
    with used.client() as c:
        equal(c("SET", "k", "v"), "OK")
    equal(used.terminate(), 0)
    join = ["--cluster-port", str(ports.take()), "--cluster-secret", "secret", "--join"]
    refusal = refused_start([*used.command()[1:], *join, f"127.0.0.1:{node.options['cluster_port']}"])
    assert "holds data of its own" in refusal, refusal
    with node.client() as c:
        equal(len(c("CLUSTER", "NODES").splitlines()), 1)


@test
def a_copied_directory_is_refused():
    nodes = cluster()
    original = others(nodes, leader_of(nodes))[0]
    clone = Server(temp_dir() / "copy", start=False, **{**original.options, "cluster_port": ports.take()})
    shutil.copytree(original.directory, clone.directory, ignore=shutil.ignore_patterns("lock"))
    clone.launch()
    assert clone.wait_exit() != 0
    wait_for("it says so", lambda: "this data directory was copied" in clone.log_text())
    name = node_id(original)
    assert f"node {name} runs at 127.0.0.1:{original.options['cluster_port']} already" in clone.log_text()
    # Also while the original is away: the copy has forgotten what that one acknowledged since.
    original.kill()
    refusal = refused_start(clone.command()[1:])
    assert "is a copy" in refusal, refusal
    original.start()
    with original.client() as c:
        equal(c("SET", "k", "v"), "OK")


@test
def machines_cloned_before_there_was_a_cluster():
    nodes = founders()
    nodes[0].start(**ALONE)
    with nodes[0].client() as c:
        equal(c("SET", "k", "v"), "OK")
    equal(nodes[0].terminate(), 0)
    shutil.rmtree(nodes[1].directory)
    shutil.copytree(nodes[0].directory, nodes[1].directory, ignore=shutil.ignore_patterns("lock"))
    for each in nodes[:2]:
        each.launch()
        each.allow_exit()
    ended = wait_for("one of them ends", lambda: [each for each in nodes[:2] if not each.is_running()])
    for each in ended:
        each.wait_exit()
        assert "is a copy" in each.log_text(), each.log_text()
    for each in nodes[:2]:
        if each.is_running():
            each.kill()


@test
def the_first_request_may_use_several_partitions():
    first = node(partitions=2)
    with first.client() as c:
        equal(c("MSETNX", "a", 1, "b", 1), 1)
    with node(first).client() as c:
        equal(c("MSETNX", "a", 2, "b", 2), 0)


@test
def a_node_that_joins_at_once_and_dies_holds_no_version_back():
    port = ports.take()
    second = Server(start=False, cluster_port=ports.take(), cluster_secret="secret", join=f"127.0.0.1:{port}")
    first = Server(start=False, cluster_port=port, cluster_secret="secret", founds=True, bootstrap_wait=0, partitions=2)
    second.launch()
    with first.start().client() as c:
        wait_for("it is let in", lambda: len(c("CLUSTER", "NODES").splitlines()) == 2)
        second.kill()
        c("MULTI")
        equal(c("MSET", "a", 1, "b", 1), "QUEUED")


@test
def a_node_that_ends_at_any_step_of_its_join_tries_again():
    """The cluster has another number of partitions than the node would have by itself."""
    first = node(partitions=3, cores=1)
    seed = f"127.0.0.1:{first.options['cluster_port']}"
    joiner = Server(start=False, cores=1, cluster_port=ports.take(), cluster_secret="secret", join=seed)
    joiner.directory.mkdir(exist_ok=True)
    syncs = 0
    while not (joiner.directory / "wal").exists():
        syncs += 3
        assert syncs < 200, joiner.log_tail()
        joiner.launch({"LD_PRELOAD": str(SHIM), "SHIM_DIR": str(joiner.directory), "SHIM_FAIL": f"sync:{syncs}"})
        joiner.allow_exit()
        wait_for("it ends or has joined", lambda: not joiner.is_running() or (joiner.directory / "wal").exists())
        joiner.kill()
    joiner.start()
    wait_for("it is a member", lambda: members(joiner, 2))


main()
