#!/usr/bin/env python3
"""What clients for Redis Cluster, or with a Sentinel, are told: nodes, slots, leaders and addresses.
tests/clients has such clients themselves."""

import subprocess

from encrypted import TlsServer, certificates
from harness import Client, Server, equal, main, ports, test, wait_for
from nodes import cluster, hand_over, leader_of, node_id, others
from resp import Closed

NAME = "mymaster"


def pairs(flat: list) -> dict[str, object]:
    return {name.decode(): value for name, value in zip(flat[::2], flat[1::2])}


def told_leader(c: Client) -> int:
    """The port of the node that clients are sent to for slot 0."""
    return c("CLUSTER", "SLOTS")[0][2][1]


def is_closed(client: Client) -> bool:
    try:
        return client("PING") is None
    except (Closed, OSError):
        return True


def check_by_redis_cli(server: Server) -> str:
    command = ["redis-cli", "--cluster", "check", f"127.0.0.1:{server.port}"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    equal(done.returncode, 0, done.stdout + done.stderr)
    assert "[OK] All 16384 slots covered." in done.stdout, done.stdout
    assert "[ERR]" not in done.stdout and "[WARNING]" not in done.stdout, done.stdout
    return done.stdout


@test
def a_node_that_is_alone_is_a_cluster_of_one():
    server = Server()
    with server.client() as c, server.client(resp=3) as c3:
        name = c("CLUSTER", "MYID")
        equal(c("CLUSTER", "SLOTS"), [[0, 16383, [b"127.0.0.1", server.port, name, []]]])
        equal(c3("CLUSTER", "SLOTS"), [[0, 16383, [b"127.0.0.1", server.port, name, {}]]])
        equal(c("CLUSTER", "NODES"), b"%b 127.0.0.1:%d@0 myself,master - 0 0 0 connected 0-16383\n" % (name, server.port))
        equal(c("CLUSTER", "REPLICAS", name), [])
        equal(c.error("CLUSTER", "REPLICAS", "f" * 16), "ERR Unknown node " + "f" * 16)
        info = dict(line.split(":") for line in c("CLUSTER", "INFO").decode().split())
        equal([info[f"cluster_{field}"] for field in ("state", "known_nodes", "size", "enabled")], ["ok", "1", "1", "1"])
        c("SET", "k", "v")
        (shard,) = c3("CLUSTER", "SHARDS")
        (node,) = shard[b"nodes"]
        assert node.pop(b"replication-offset") > 0, "it counts what is committed"
        equal(shard[b"slots"], [0, 16383])
        equal(node, {b"id": name, b"port": server.port, b"ip": b"127.0.0.1", b"endpoint": b"127.0.0.1", b"role": b"master", b"health": b"online"})
        equal(c("CLUSTER", "LINKS"), [])
        equal(c("CLUSTER", "MYSHARDID"), name)
        equal((c("ASKING"), c("READONLY"), c("READWRITE")), ("OK", "OK", "OK"))
    check_by_redis_cli(server)


@test
def clients_are_told_the_address_that_is_announced():
    server = Server(client_announce="redis.example:7777")
    with server.client() as c:
        equal(c("CLUSTER", "SLOTS")[0][2][:2], [b"redis.example", 7777])
        equal(c("SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME), [b"redis.example", b"7777"])
        equal(c("CONFIG", "SET", "client-announce", "[::1]:7778"), "OK")
        equal(c("CLUSTER", "SLOTS")[0][2][:2], [b"::1", 7778])
        equal(c("CONFIG", "SET", "client-announce", ""), "OK")
        equal(c("CLUSTER", "SLOTS")[0][2][:2], [b"127.0.0.1", server.port])
    # In a cluster each node tells the others.
    nodes = cluster(2)
    with nodes[0].client() as c, nodes[1].client() as d:

        def told() -> list[set]:
            return [{tuple(node[:2]) for node in client("CLUSTER", "SLOTS")[0][2:]} for client in (c, d)]

        equal(told(), [{(b"127.0.0.1", each.port) for each in nodes}] * 2)
        equal(d("CONFIG", "SET", "client-announce", "node-2:7000"), "OK")
        wait_for("both tell it", lambda: told() == [{(b"127.0.0.1", nodes[0].port), (b"node-2", 7000)}] * 2)
        assert b"slave0:ip=node-2,port=7000," in c("INFO", "replication")
        equal(d("CONFIG", "SET", "client-announce", ""), "OK")
        port = ports.take()
        equal(d("CONFIG", "SET", "port", port), "OK")
        wait_for("and the new port", lambda: told() == [{(b"127.0.0.1", nodes[0].port), (b"127.0.0.1", port)}] * 2)
    nodes[1].port = port
    # Who listens everywhere is told by the address at which the client has found it.
    server = Server(bind="*", protected_mode="no")
    with Client(server.port, host="127.0.0.2") as c:
        equal(c("CLUSTER", "SLOTS")[0][2][:2], [b"127.0.0.2", server.port])


@test
def every_node_tells_the_same_of_slots_and_leaders():
    nodes = cluster(partitions=4, cluster_many_masters="yes")
    ids = {node_id(each).encode(): each.port for each in nodes}
    with nodes[0].client() as c:
        # Each of them leads something.
        for partition, name in enumerate([*ids, next(iter(ids))]):
            wait_for("it is handed over", lambda partition=partition, name=name: c.ask("CLUSTER", "TRANSFER", partition, name) == "OK")

    def ranges(each: Server):
        with each.client() as c:
            return c("CLUSTER", "SLOTS")

    # 0 and 3 are led by the first one, and aren't neighbours.
    wait_for("all have led", lambda: all(len(ranges(each)) == 4 for each in nodes))
    for each in nodes:
        found = ranges(each)
        equal([one[:2] for one in found], [[0, 4095], [4096, 8191], [8192, 12287], [12288, 16383]])
        equal([one[2][2] for one in found], [*ids, next(iter(ids))])
        for one in found:
            equal([node[1] for node in one[2:]], [ids[one[2][2]]], "a master is no replica of another")
        with each.client(resp=3) as c:
            shards = {tuple(shard[b"slots"]): shard[b"nodes"] for shard in c("CLUSTER", "SHARDS")}
            equal(set(shards), {(0, 4095, 12288, 16383), (4096, 8191), (8192, 12287)})
            equal([[(node[b"id"], node[b"role"]) for node in members] for members in shards.values()], [[(one, b"master")] for one in ids])
            links = c("CLUSTER", "LINKS")
            equal({link[b"node"] for link in links}, set(ids) - {c("CLUSTER", "MYID")})
            equal({link[b"direction"] for link in links}, {b"to", b"from"})
            assert all(link[b"create-time"] > 1_700_000_000_000 for link in links), links
    shards = set()
    for each in nodes:
        with each.client() as c:
            shards.add(c("CLUSTER", "MYSHARDID"))
    equal(len(shards), 1)
    check_by_redis_cli(nodes[1])


@test
def keys_of_a_slot_at_any_node():
    nodes = cluster(2, partitions=4)
    with nodes[0].client() as c, nodes[1].client() as d:
        names = {b"{%s}%d" % (tag, i) for tag in (b"a", b"b") for i in range(200)}
        for name in names:
            c("SET", name, "x")
        slot = c("CLUSTER", "KEYSLOT", "a")
        for client in (c, d):
            equal(client("CLUSTER", "COUNTKEYSINSLOT", slot), 200)
            equal(set(client("CLUSTER", "GETKEYSINSLOT", slot, 1000)), {name for name in names if name[:3] == b"{a}"})
            equal(len(client("CLUSTER", "GETKEYSINSLOT", slot, 70)), 70)
            equal(client("CLUSTER", "GETKEYSINSLOT", slot, 0), [])
            equal(client("CLUSTER", "COUNTKEYSINSLOT", 0), 0)
            equal(client("CLUSTER", "GETKEYSINSLOT", 16383, 10), [])
            equal(client.error("CLUSTER", "COUNTKEYSINSLOT", 16384), "ERR Invalid slot")
            equal(client.error("CLUSTER", "COUNTKEYSINSLOT", "x"), "ERR value is not an integer or out of range")
            equal(client.error("CLUSTER", "GETKEYSINSLOT", -1, 1), "ERR Invalid slot or number of keys")
            equal(client.error("CLUSTER", "GETKEYSINSLOT", 1, -1), "ERR Invalid slot or number of keys")
        equal(c("SELECT", 3), "OK")
        equal(c("CLUSTER", "COUNTKEYSINSLOT", slot), 0)


@test
def while_there_is_no_leader_clients_are_sent_to_a_node_that_lives():
    nodes = cluster(cluster_election_timeout=2000)
    leader = leader_of(nodes)
    left = others(nodes, leader)
    clients = [each.client() for each in left]
    leader.kill()
    for each, c in zip(left, clients):
        wait_for("the dead one is told no more", lambda c=c: told_leader(c) != leader.port)
        equal(c("CLUSTER", "SLOTS")[0][:2], [0, 16383])
        assert leader.port not in [node[1] for node in c("CLUSTER", "SLOTS")[0][2:]], "a dead follower"
        _, port = c("SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME)
        assert int(port) in [one.port for one in left], f"{port} is dead"
        assert each.port in [one.port for one in left]
    # What is sent there waits for the next leader.
    wait_for("it is written", lambda: clients[0].ask("SET", "k", "v") == "OK")
    new = leader_of(left)
    for c in clients:
        wait_for("all know the new leader", lambda c=c: told_leader(c) == new.port)
        equal(c("SENTINEL", "CKQUORUM", NAME), "OK 2 usable Sentinels. Quorum and failover authorization can be reached")
        masters = [pairs(one) for one in c("SENTINEL", "MASTERS")]
        equal([(one["name"], one["port"], one["flags"], one["num-slaves"]) for one in masters], [(NAME.encode(), b"%d" % new.port, b"master", b"2")])
        flags = {int(one["port"]): one["flags"] for one in map(pairs, c("SENTINEL", "REPLICAS", NAME))}
        equal(flags[leader.port], b"s_down,slave,disconnected")
    others(left, new)[0].kill()
    with new.client() as c:
        wait_for("the majority is lost", lambda: c.ask("SENTINEL", "CKQUORUM", NAME) != "OK")
        assert c.error("SENTINEL", "CKQUORUM", NAME).startswith("NOQUORUM 1 usable Sentinels. Not enough")


def flags_of(c: Client, node: str) -> str | None:
    """As CLUSTER NODES lists them. None: the node is left out."""
    lines = [line.split() for line in c("CLUSTER", "NODES").decode().splitlines()]
    return next((words[2] for words in lines if words[0] == node), None)


def lettuces(server: Server) -> list[Client]:
    """Connections as today's Lettuce makes them, also under Spring, and as one without a library's name does."""
    greetings = [("SETINFO", "LIB-NAME", "Lettuce"), ("SETINFO", "LIB-NAME", "Lettuce(spring-data-redis_v4)"), ("SETNAME", "lettuce#ClusterTopologyRefresh")]
    clients = [server.client() for _ in greetings]
    for c, greeting in zip(clients, greetings):
        equal(c("CLIENT", *greeting), "OK")
    return clients


@test
def a_dead_node_has_failed_until_it_returns():
    nodes = cluster(cores=2)
    dead = leader_of(nodes)
    dead_id = node_id(dead)
    left = others(nodes, dead)
    dead.kill()
    new = leader_of(left)
    for each in left:
        c = each.client()
        wait_for("it has failed", lambda c=c: flags_of(c, dead_id) == "slave,fail?,fail")
        for lettuce in lettuces(each):
            wait_for("Lettuce isn't shown it", lambda lettuce=lettuce: flags_of(lettuce, dead_id) is None)
            equal(len(lettuce("CLUSTER", "NODES").splitlines()), 2)
    with new.client() as c:
        wait_for("so it has as a replica", lambda: b" slave,fail?,fail " in b"".join(c("CLUSTER", "REPLICAS", node_id(new))))
    dead.start()
    for c in (new.client(), *lettuces(new)):
        wait_for("it is sound again", lambda c=c: flags_of(c, dead_id) in ("slave", "master"))


@test
def a_node_that_is_missed_briefly_has_not_failed():
    nodes = cluster(cluster_election_timeout=5000)
    leader = leader_of(nodes)
    follower = others(nodes, leader)[0]
    follower_id = node_id(follower)
    with leader.client() as c:
        follower.kill()
        equal(wait_for("it is missed", lambda: (flags := flags_of(c, follower_id)) != "slave" and flags), "slave,fail?")


@test
def a_node_without_a_majority_gives_up_no_other_node():
    nodes = cluster()
    ids = [node_id(each) for each in nodes]
    with nodes[0].client() as c:
        nodes[1].kill()
        wait_for("the first has failed", lambda: flags_of(c, ids[1]) == "slave,fail?,fail")
        nodes[2].kill()
        for asker in (c, *lettuces(nodes[0])):
            wait_for("both are only suspected", lambda asker=asker: [flags_of(asker, one) for one in ids[1:]] == ["slave,fail?"] * 2)


@test
def subscribers_are_told_of_a_replica_that_fails_and_returns():
    nodes = cluster()
    leader = leader_of(nodes)
    replica = others(nodes, leader)[0]
    text = f"slave 127.0.0.1:{replica.port} 127.0.0.1 {replica.port} @ {NAME} 127.0.0.1 ".encode()
    with leader.client() as listener:
        listener("PSUBSCRIBE", "[-+]sdown")
        for change, channel in ((replica.kill, b"+sdown"), (replica.start, b"-sdown")):
            change()
            *_, heard_on, message = listener.read()
            equal((heard_on, message[: len(text)]), (channel, text))
            assert int(message[len(text) :]) in [each.port for each in others(nodes, replica)], message


@test
def subscribers_of_every_node_are_told_of_a_new_leader():
    nodes = cluster()
    first = leader_of(nodes)
    listeners = []
    for each in nodes:
        listener = each.client()
        listener("SUBSCRIBE", "+switch-master")
        listeners.append(listener)
    pattern = nodes[0].client(resp=3)
    pattern("PSUBSCRIBE", "+switch-*")
    second = others(nodes, first)[0]
    with first.client() as c:
        hand_over(c, second)
    message = f"{NAME} 127.0.0.1 {first.port} 127.0.0.1 {second.port}".encode()
    for listener in listeners:
        equal(listener.read(), [b"message", b"+switch-master", message])
    equal(pattern.read(), [b"pmessage", b"+switch-*", b"+switch-master", message])


@test
def clients_of_all_nodes_are_listed_and_closed():
    nodes = cluster(3, cores=2)
    workers = [each.client() for each in nodes]
    for i, worker in enumerate(workers):
        worker("CLIENT", "SETNAME", f"bull:mails:w{i}")
    with nodes[1].client() as c:
        # As BullMQ's getWorkers does it.
        lines = [dict(field.split("=", 1) for field in line.split()) for line in c("CLIENT", "LIST").decode().splitlines()]
        named = {line["name"]: line for line in lines if line["name"]}
        equal(sorted(named), ["bull:mails:w0", "bull:mails:w1", "bull:mails:w2"])
        ids = [int(line["id"]) for line in lines]
        equal(len(set(ids)), len(ids))
        assert max(ids) < 2**53
        equal([worker("CLIENT", "ID") for worker in workers], [int(named[f"bull:mails:w{i}"]["id"]) for i in range(3)])
        wanted = [named["bull:mails:w2"]["id"], named["bull:mails:w0"]["id"]]
        listed = c("CLIENT", "LIST", "ID", *wanted).decode().splitlines()
        equal([line.split()[0] for line in listed], [f"id={each}" for each in wanted])

        equal(c("CLIENT", "KILL", "ID", wanted[0]), 1)
        equal(c("CLIENT", "KILL", named["bull:mails:w0"]["addr"]), "OK")
        wait_for("two are gone", lambda: len(c("CLIENT", "LIST", "TYPE", "normal").decode().splitlines()) == len(lines) - 2)
        equal(workers[1]("PING"), "PONG")
        c("ACL", "SETUSER", "alice", "on", "nopass", "+@all")
        leaked = [each.client(user="alice", password="x") for each in nodes]
        equal(c("CLIENT", "KILL", "USER", "alice", "MAXAGE", 1000), 0)
        equal(c("CLIENT", "KILL", "USER", "alice"), 3)
        for each in leaked:
            wait_for("the connection is closed", lambda each=each: is_closed(each))
        # A client for Redis Cluster asks each node by itself.
        c("CLUSTER", "SLOTS")
        equal(c("CLIENT", "LIST").decode().count("name=bull"), 1)


@test
def a_client_for_redis_cluster_closes_those_of_the_node_that_it_asks():
    nodes = cluster(3)
    with nodes[0].client() as c:
        c("CLUSTER", "SLOTS")
    workers = [each.client() for each in nodes]
    ids = [worker("CLIENT", "ID") for worker in workers]
    with nodes[1].client() as c:
        equal([c("CLIENT", "KILL", "ID", each) for each in ids], [0, 1, 0])
        wait_for("that one is closed", lambda: is_closed(workers[1]))
        c("CLIENT", "KILL", "TYPE", "normal")
        equal([workers[0]("PING"), c("PING"), workers[2]("PING")], ["PONG"] * 3)


@test
def the_masters_name_can_be_chosen():
    server = Server(sentinel_master_name="cache")
    with server.client() as c:
        equal(c("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "cache"), [b"127.0.0.1", b"%d" % server.port])
        equal(c("SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME), None)
        for command in ("MASTER", "REPLICAS", "SLAVES", "SENTINELS", "CKQUORUM"):
            equal(c.error("SENTINEL", command, NAME), "ERR No such master with that name")
        equal((c("SENTINEL", "REPLICAS", "cache"), c("SENTINEL", "SENTINELS", "cache")), ([], []))
        equal(c("SENTINEL", "MYID"), c("CLUSTER", "MYID"))
        assert "letters, digits" in c.error("CONFIG", "SET", "sentinel-master-name", "two words")
        equal(c("CONFIG", "SET", "sentinel-master-name", "other"), "OK")
        equal(pairs(c("SENTINEL", "MASTER", "other"))["quorum"], b"1")


@test
def clients_that_speak_tls_are_told_its_port():
    folder = certificates()
    nodes: list[TlsServer] = []
    for _ in range(2):
        cluster_port = ports.take()
        entry = {"join": f"127.0.0.1:{nodes[0].options['cluster_port']}"} if nodes else {"founds": True, "bootstrap_wait": 0}
        nodes.append(TlsServer(folder, cluster_port=cluster_port, cluster_secret="secret", **entry))
    for each in nodes:
        with each.client() as plain, each.tls() as encrypted:

            def told(c) -> set[int]:
                return {node[1] for node in c("CLUSTER", "SLOTS")[0][2:]}

            wait_for("both are told", lambda plain=plain: told(plain) == {one.port for one in nodes})
            wait_for("and their ports for TLS", lambda encrypted=encrypted: told(encrypted) == {one.tls_port for one in nodes})
            _, port = encrypted("SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME)
            assert int(port) in {one.tls_port for one in nodes}, port
            assert f":{nodes[0].tls_port}@".encode() in encrypted("CLUSTER", "NODES")


@test
def libraries_that_choose_their_class_by_an_answer():
    # rueidis and valkey-go make a client for clusters if they can, which panics at keys of several
    # slots. With one node there is no reason for it.
    disabled = "ERR This instance has cluster support disabled"
    single = Server()
    several = cluster()[0]
    for library in ("rueidis", "valkey", "jedis"):
        for s in (single, several):
            with s.client(resp=3) as c:
                equal(c("CLIENT", "SETINFO", "LIB-NAME", library), "OK")
                if s is single and library != "jedis":
                    equal([c.error("CLUSTER", "SLOTS"), c.error("CLUSTER", "SHARDS")], [disabled] * 2)
                else:
                    equal([len(c("CLUSTER", "SLOTS")), len(c("CLUSTER", "SHARDS"))], [1, 1])

    # StackExchange.Redis looks at CLUSTER NODES, and goes by it unless it sees several databases.
    with several.client() as c:
        for name, rules in (("sees", ()), ("doesnt", ("-config",))):
            equal(c("ACL", "SETUSER", name, "on", "nopass", "~*", "&*", "+@all", *rules), "OK")
            with several.client() as dot_net:
                equal(dot_net("AUTH", name, "x"), "OK")
                equal(dot_net("CLIENT", "SETINFO", "LIB-NAME", "StackExchange.Redis(SE.Redis-v3.0.1)"), "OK")
                if rules:
                    equal(dot_net.error("CLUSTER", "NODES"), disabled)
                else:
                    equal(len(dot_net("CLUSTER", "NODES").splitlines()), 3)
    # With a serviceName it doesn't say who it is, and believes only redis_mode.
    for named in (False, True):
        with several.client() as c:
            if named:
                equal(c("CLIENT", "SETNAME", "web-1"), "OK")
            equal(c.info("server")["redis_mode"], "standalone")
            equal(len(c("SENTINEL", "MASTERS")), 1)
            equal(c.info("server")["redis_mode"], "standalone" if named else "sentinel")
            equal(c("RESET"), "RESET")
            equal(c.info("server")["redis_mode"], "standalone")


main()
