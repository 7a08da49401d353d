#!/usr/bin/env python3
"""The masters and replicas that clients for Redis Cluster are told of, when leaders are several, move
or are removed. Ordinary clients come from the same host as the same user, and must lose nothing."""

# also under: asan

from harness import Client, Server, equal, main, refused_start, test, wait_for
from nodes import cluster, lead_all, node_id, paused, raft, spread_leaders
from placed import placed
from redis_servers import Redis
from resp import Closed

LIBRARY = "#!lua name=shop\nredis.register_function('one', function() return 1 end)"


def shards_by_slots(c: Client) -> dict[int, set[int]]:
    """The ports of the replicas, by that of their master."""
    return {one[2][1]: {node[1] for node in one[3:]} for one in c("CLUSTER", "SLOTS")}


def shards_by_shards(c: Client) -> dict[int, set[int]]:
    shards = [[dict(zip(node[::2], node[1::2])) for node in shard[3]] for shard in c("CLUSTER", "SHARDS")]
    for nodes in shards:
        equal([node[b"role"] for node in nodes], [b"master"] + [b"replica"] * (len(nodes) - 1))
    return {nodes[0][b"port"]: {node[b"port"] for node in nodes[1:]} for nodes in shards}


def port_in(line: bytes) -> int:
    return int(line.split()[1].split(b"@")[0].rpartition(b":")[2])


def shards_by_nodes(c: Client) -> dict[int, set[int]]:
    lines = c("CLUSTER", "NODES").splitlines()
    shards = {}
    for master in (line for line in lines if b"master" in line):
        name = master.split()[0]
        shards[port_in(master)] = {port_in(line) for line in lines if line.split()[3] == name}
        equal({port_in(line) for line in c("CLUSTER", "REPLICAS", name)}, shards[port_in(master)])
    return shards


def await_shards(nodes: list[Server], wanted: dict[int, set[int]]) -> None:
    for each in nodes:
        with each.client() as c:
            wait_for("the node knows the leaders", lambda c=c: shards_by_slots(c) == wanted)
            equal([shards_by_shards(c), shards_by_nodes(c)], [wanted] * 2)


def of_library(server: Server, library: str) -> Client:
    c = server.client()
    c("CLIENT", "SETINFO", "LIB-NAME", library)
    return c


def ends(c: Client) -> bool:
    try:
        c.read()
    except (Closed, ConnectionError):
        return True
    return False


@test
def each_node_has_one_role_whichever_command_tells_it():
    nodes = cluster(partitions=2, rebalance="no", cluster_many_masters="yes")
    a, b, c = (each.port for each in nodes)
    lead_all(nodes[0], 2)
    await_shards(nodes, {a: {b, c}})
    spread_leaders(nodes)
    await_shards(nodes, {a: {c}, b: set()})


@test
def a_node_that_is_cut_off_names_the_others_all_the_same():
    nodes = cluster(partitions=1)
    for each in nodes[1:]:
        each.kill()
    with nodes[0].client() as c:
        wait_for("it misses both", lambda: c("CLUSTER", "NODES").count(b"disconnected") == 2)
        equal(shards_by_slots(c), {nodes[0].port: {nodes[1].port, nodes[2].port}})


@test
def with_several_leaders_keys_and_events_come_once():
    # The stock file of 0.5.0 has that option.
    nodes = cluster(partitions=3, rebalance="no", notify_keyspace_events="E$", cluster_one_master="no")
    assert "cluster-one-master 'no' has no effect" in nodes[0].log_text()
    spread_leaders(nodes)
    await_shards(nodes, {nodes[0].port: {nodes[1].port, nodes[2].port}})
    equal([raft(each, f"partition_{i}")["role"] for i, each in enumerate(nodes)], ["leader"] * 3)
    # The one master has everything, and so has each other node for an ordinary client.
    listeners = [each.client() for each in nodes]
    for listener in listeners:
        listener("SUBSCRIBE", "__keyevent@0__:set")
    keys = sorted(b"key:%d" % i for i in range(30))
    with nodes[0].client() as c:
        c.pipeline([("SET", key, 1) for key in keys])
    for each, listener in zip(nodes, listeners):
        equal(sorted(message[2] for message in listener.read_n(30)), keys)
        equal(listener("PING"), [b"pong", b""])
        with each.client() as c:
            equal((c("DBSIZE"), sorted(c("KEYS", "*"))), (30, keys))
    with nodes[1].client() as c:
        equal(c("CONFIG", "SET", "cluster-many-masters", "yes"), "OK")
    await_shards(nodes, {each.port: set() for each in nodes})


@test
def a_removed_node_is_neither_ready_nor_a_master():
    nodes = cluster(partitions=1, cores=1)
    with nodes[0].client() as c, nodes[2].client() as removed:
        wait_for("it is removed", lambda: c.ask("CLUSTER", "REMOVENODE", node_id(nodes[2])) == "OK")
        wait_for("it says so", lambda: str(removed.ask("CLUSTER", "READY")).startswith("CLUSTERDOWN this node was removed"))
        assert removed.error("ROLE").startswith("CLUSTERDOWN this node was removed")
        info = removed.info("replication")
        equal([info["role"], info["master_link_status"]], ["slave", "down"])
        equal(removed("HELLO", 3)[b"role"], b"replica")


@test
def a_removed_node_sends_its_clients_away():
    nodes = cluster(4, partitions=1, cores=2, rebalance="no")
    removed, left = nodes[3], nodes[:3]
    lead_all(removed, 1)
    with of_library(left[0], "routes") as c:
        c("CLUSTER", "NODES")  # at another node, and on another connection
    # An operator's CLUSTER NODES, which the test has sent as well, doesn't count for other connections.
    routes, ordinary = of_library(removed, "routes"), removed.client()
    listeners = [removed.client() for _ in range(4)]
    for listener in listeners:
        listener("SUBSCRIBE", "news")
    waits = removed.client()
    waits.send("WAIT", 5, 0)
    with left[0].client() as c:
        wait_for("it is removed", lambda: c.ask("CLUSTER", "REMOVENODE", node_id(removed)) == "OK")
    equal([ends(listener) for listener in listeners], [True] * 4)

    for question in ("SLOTS", "SHARDS", "NODES"):
        with of_library(removed, "asks") as c:
            assert c.error("CLUSTER", question).startswith("CLUSTERDOWN this node was removed")
    slot = routes("CLUSTER", "KEYSLOT", "k")
    assert routes.error("SET", "k", 1) in [f"MOVED {slot} 127.0.0.1:{each.port}" for each in left]
    assert ends(routes), "it may be an ordinary client after all"
    assert waits.read() < 5
    with removed.client() as c:
        assert b"cluster_state:fail" in c("CLUSTER", "INFO")
        c.send("SENTINEL", "MASTERS")
        assert ends(c)
    assert ordinary.error("SET", "k", 1).startswith("CLUSTERDOWN this node was removed")
    assert ends(ordinary)
    for request in (("SUBSCRIBE", "news"), ("PUBLISH", "news", 1), ("WATCH", "k"), ("WAIT", 1, 0)):
        with of_library(removed, "ordinary") as c:
            equal((c("PING"), c.info("server")["tcp_port"]), ("PONG", str(removed.port)))
            assert c.error(*request).startswith("CLUSTERDOWN this node was removed"), request
    with left[0].client() as c:
        equal(c("GET", "k"), None)
    equal(removed.terminate(), 0)
    assert "was removed from its cluster" in refused_start(removed.command()[1:])


@test
def only_subscribers_that_follow_masters_lose_a_shard_channel_when_it_moves():
    nodes = cluster(partitions=2, rebalance="no", cluster_many_masters="yes")
    lead_all(nodes[0], 2)
    await_shards(nodes, {nodes[0].port: {nodes[1].port, nodes[2].port}})
    stays, moves = "b", "a"  # of partitions 0 and 1
    asked, ioredis, ioredis_5, ordinary = (nodes[0].client() for _ in range(4))
    library = of_library(nodes[0], "redis-py")
    asked("CLUSTER", "SLOTS")
    library("CLUSTER", "SLOTS")
    ordinary("CLUSTER", "NODES")
    for c, version in ((ioredis, "6.0.0"), (ioredis_5, "5.11.1")):
        c("CLIENT", "SETNAME", "ioredis-cluster(ssubscriber)")
        c("CLIENT", "SETINFO", "LIB-VER", version)
    for c in (asked, ioredis, ioredis_5, ordinary, library):
        c("SSUBSCRIBE", stays)
        c("SSUBSCRIBE", moves)
    spread_leaders(nodes)
    equal([asked.read(), ioredis.read()], [[b"sunsubscribe", moves.encode(), 1]] * 2)
    assert ends(ioredis_5), "only then it looks for the new master"
    with nodes[1].client() as c:
        c("SPUBLISH", moves, 1)
        c("SPUBLISH", stays, 2)
    both = [[b"smessage", moves.encode(), b"1"], [b"smessage", stays.encode(), b"2"]]
    equal([ordinary.read_n(2), library.read_n(2), asked.read(), ioredis.read()], [both, both, both[1], both[1]])


@test
def a_change_of_functions_succeeds_once_at_each_master():
    nodes = cluster(partitions=3, rebalance="no", cluster_many_masters="yes")
    spread_leaders(nodes)
    masters = [of_library(each, "routes") for each in nodes]
    for c in masters:
        c("CLUSTER", "SLOTS")

    def at_all(*request) -> list:
        for c in masters:
            c.send(*request)
        return [reply if isinstance(reply, bytes) else str(reply) for reply in (c.read() for c in masters)]

    for _ in range(2):
        equal(at_all("FUNCTION", "LOAD", LIBRARY), [b"shop"] * 3)
        equal(at_all("FUNCTION", "LOAD", LIBRARY), ["ERR Library 'shop' already exists"] * 3)
        equal(at_all("FUNCTION", "LOAD", LIBRARY + " "), ["ERR Library 'shop' already exists"] * 3)
        equal(at_all("FCALL", "one", 0), ["1"] * 3)
        dump = masters[0]("FUNCTION", "DUMP")
        equal(at_all("FUNCTION", "DELETE", "shop"), ["OK"] * 3)
        equal(at_all("FUNCTION", "DELETE", "shop"), ["ERR Library not found"] * 3)
    # What has been replaced since is no longer there to be claimed.
    masters[0]("FUNCTION", "LOAD", LIBRARY)
    masters[0]("FUNCTION", "LOAD", "REPLACE", LIBRARY + " ")
    equal(masters[1].error("FUNCTION", "LOAD", LIBRARY), "ERR Library 'shop' already exists")
    masters[0]("FUNCTION", "FLUSH")
    equal(at_all("FUNCTION", "RESTORE", dump), ["OK"] * 3)
    equal(at_all("FUNCTION", "RESTORE", dump), ["ERR Library shop already exists"] * 3)
    with of_library(nodes[0], "ordinary") as c, of_library(nodes[1], "ordinary") as d:
        equal([c("FUNCTION", "DELETE", "shop"), d.error("FUNCTION", "DELETE", "shop")], ["OK", "ERR Library not found"])
        assert c.error("FUNCTION", "CLAIM", 1, 1).startswith("ERR unknown subcommand")


@test
def info_names_no_more_replicas_than_wait_reaches():
    for each in placed(size=4, factor=3, partitions=4):
        with each.client() as c:
            wait_for("copies that moved are gone", lambda c=c: c.info("replication")["connected_slaves"] == "2")
            equal([name for name in c.info("replication") if name.startswith("slave")], ["slave0", "slave1"])
            equal(len(c("ROLE")[2]), 2)
            equal(c.pipeline([("SET", "k", 1), ("WAIT", 2, 0)]), ["OK", 2])


@test
def wait_reaches_the_redis_replicas_that_info_names():
    for server, copies in ((Server(partitions=4, cores=2), 0), (cluster(2, partitions=4, cores=2)[1], 1)):
        replica = Redis()
        with server.client() as c, replica.client() as r:
            r("REPLICAOF", "127.0.0.1", server.port)
            wait_for("it follows", lambda c=c, copies=copies: c("INFO", "replication").count(b"state=online") == copies + 1)
            for i in range(20):
                equal(c.pipeline([("SET", f"key:{i}", i), ("WAIT", copies + 1, 0)]), ["OK", copies + 1])
                equal(r("GET", f"key:{i}"), b"%d" % i)
            with paused(replica):
                equal(c.pipeline([("SET", "k", 1), ("WAIT", copies + 1, 300)]), ["OK", copies])
                c.send("WAIT", copies + 1, 0)
            equal(c.read(), copies + 1)
            equal(c("WAITAOF", 0, copies + 1, 300), [1, copies])


main()
