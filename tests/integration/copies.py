#!/usr/bin/env python3
"""Large copies, of which the store makes only so many at a time: the others wait, and hold up nobody."""

# long tests: faults
# also under: tsan

import nodes
from harness import Server, equal, long, main, test, wait_for
from resp import Client

# Two of these are more than the store is given at a time. There are few elements, to be quick; but enough for a copy
# that the store makes.
FIELDS = 8400
VALUE = "v" * 4100
# With a limit, though none that is reached, a copy that the store has made stays there until it is wanted. One that was
# made on the loop would be in memory.
LAZY = {"resident-memory": "10gb"}


def fill(client: Client, key: str) -> None:
    for i in range(0, FIELDS, 100):
        client("HSET", key, *(word for j in range(i, i + 100) for word in (f"field{j}", f"{j}{VALUE}")))


def cold_keys(client: Client) -> int:
    return int(client.info("memory")["cold_keys"])


def check_whole(client: Client, key: str) -> None:
    equal(client("HLEN", key), FIELDS)
    for i in (0, FIELDS // 2, FIELDS - 1):
        equal(client("HGET", key, f"field{i}"), f"{i}{VALUE}".encode())


def all_sent(clients: list[Client], *command) -> None:
    """Each sends the command with its number behind the last word."""
    for i, client in enumerate(clients):
        client.send(*command[:-1], f"{command[-1]}{i}")


@test
def several_large_copies_at_once():
    server = Server(cores=1, **LAZY, flush_interval_ms=600_000)
    with server.client() as other:
        fill(other, "source")
        clients = [server.client() for _ in range(4)]
        all_sent(clients, "COPY", "source", "copy")
        # What a client asks behind its copy comes behind it; others don't wait, and what they change isn't copied.
        for i, client in enumerate(clients):
            client.send("EXISTS", f"copy{i}")
            client.send("EXPIRE", f"copy{i}", 10_000)
        for i in range(100):
            equal(other("SET", "small", i), "OK")
        equal([client.read_n(3) for client in clients], [[1, 1, 1]] * 4)
        equal(other("HSET", "source", "field0", "changed"), 0)
        equal(cold_keys(other), 4)
        for i in range(4):
            check_whole(other, f"copy{i}")
    server.kill()
    server.start()
    with server.client() as client:
        for i in range(4):
            check_whole(client, f"copy{i}")
        equal(client("HGET", "source", "field0"), b"changed")


@test
def names_are_changed_in_turn():
    server = Server(cores=1, flush_interval_ms=600_000)
    with server.client() as client, server.client() as other:
        fill(client, "a")
        for i in range(6):
            client.send("RENAME", "ab"[i % 2], "ba"[i % 2])
        client.send("MOVE", "a", 1)
        client.send("EXISTS", "a", "b")
        equal(other("SET", "small", 1), "OK")
        equal(client.read_n(8), ["OK"] * 6 + [1, 0])
        client("SELECT", 1)
        check_whole(client, "a")


@test
def the_source_goes_while_copies_wait():
    server = Server(cores=1, **LAZY)
    with server.client() as other:
        for delete in (["DEL", "source"], ["FLUSHALL"], ["RENAME", "source", "elsewhere"], ["SET", "source", "text"]):
            other("FLUSHALL")
            fill(other, "source")
            clients = [server.client() for _ in range(4)]
            all_sent(clients, "COPY", "source", "copy")
            other(*delete)
            replies = [client.read() for client in clients]
            if delete == ["FLUSHALL"]:
                # A copy may have been there already, and was deleted.
                assert set(replies) <= {0, 1}, replies
                equal(other("EXISTS", *(f"copy{i}" for i in range(4))), 0)
                continue
            for i, reply in enumerate(replies):
                if reply == 1 and other("TYPE", f"copy{i}") == "hash":
                    check_whole(other, f"copy{i}")
                elif delete[0] == "SET":
                    equal([reply, other("GET", f"copy{i}")], [1, b"text"])
                else:
                    equal([reply, other("EXISTS", f"copy{i}")], [0, 0])


@test
def clients_go_while_their_copies_wait():
    server = Server(cores=2, partitions=2, **LAZY)
    with server.client() as other:
        fill(other, "{s}ource")
        clients = [server.client() for _ in range(6)]
        all_sent(clients, "COPY", "{s}ource", "{s}copy")
        for client in clients[1::2]:
            client.close()
        equal([client.read() for client in clients[::2]], [1] * 3)
        for i in range(0, 6, 2):
            check_whole(other, f"{{s}}copy{i}")
        # Their places in the line are free again.
        equal(other("COPY", "{s}ource", "{s}last"), 1)
        check_whole(other, "{s}last")


@long
@test
def another_node_leads_while_copies_wait():
    servers = nodes.cluster(3, partitions=1, **LAZY, cluster_retry_timeout=60_000)
    leader = nodes.leader_of(servers)
    rest = nodes.others(servers, leader)
    with leader.client() as client:
        fill(client, "source")
        clients = [each.client() for each in (leader, rest[0], rest[1], leader, rest[0])]
        all_sent(clients, "COPY", "source", "copy")
        for each in clients:
            each.send("SET", "small", "x")
        client.ask("CLUSTER", "TRANSFER", 0, nodes.node_id(rest[0]))
        equal([each.read_n(2) for each in clients], [[1, "OK"]] * 5)
    leader = nodes.leader_of(servers)
    with leader.client() as client:
        for i in range(5):
            check_whole(client, f"copy{i}")
    # And when it dies. Whoever asked another node learns what became of it.
    rest = nodes.others(servers, leader)
    clients = [rest[i % 2].client() for i in range(5)]
    all_sent(clients, "COPY", "source", "again")
    leader.kill()
    replies = [each.read() for each in clients]
    with rest[0].client() as client:
        for i, reply in enumerate(replies):
            if reply == 1 or client("EXISTS", f"again{i}"):
                check_whole(client, f"again{i}")
            assert reply == 1 or str(reply).startswith("INDOUBT"), reply
        wait_for("room for another copy", lambda: client.ask("COPY", "source", "last") == 1)
        check_whole(client, "last")


if __name__ == "__main__":
    main()
