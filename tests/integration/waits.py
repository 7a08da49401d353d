#!/usr/bin/env python3
"""Each kind of wait, crossed with each way to end it."""

# also under: asan tsan

from distributed_loads import A, B, C, D, apart
from harness import Client, Server, equal, main, test, wait_for
from running_scripts import ENDLESS, begin_script

# Requests at the node that leads A and D, with their replies when time is up.
WAITS = {
    "a key of this node": (("BLPOP", A, 0), None),
    "a key of another node": (("BLPOP", B, 0), None),
    "keys of two partitions of this node": (("BLPOP", A, D, 0), None),
    "keys of two other nodes": (("BLPOP", B, C, 0), None),
    "the end of a stream": (("XREAD", "BLOCK", 0, "STREAMS", f"{{{B}}}stream", "$"), None),
    "a lock": (("LOCK", f"{{{C}}}lock", "second", 60_000, "WAIT", 600_000), None),
    "changes": (("CHANGES", "kept:", "AFTER", "NOW", "BLOCK", 0), ...),
    "replicas": (("WAIT", 5, 0), ...),
    "disks": (("WAITAOF", 1, 5, 0), ...),
}
# These can be answered at any time.
COUNTS = ("replicas", "disks")


def prepared() -> tuple[Server, Client]:
    server = apart()[0]
    admin = server.client()
    admin("LOCK", f"{{{C}}}lock", "first", 600_000)
    wait_for("all nodes know histories", lambda: admin.ask("HISTORY", "KEEP", "kept:", 3_600_000) == "OK")
    return server, admin


def blocked_clients(admin: Client) -> int:
    return int(admin.info("clients")["blocked_clients"])


def block_all(server: Server, admin: Client) -> dict[str, tuple[Client, int]]:
    """A client in each kind of wait, with its id."""
    admin("ACL", "SETUSER", "waiter", "on", ">pw", "~*", "&*", "+@all")
    clients = {}
    for kind, (request, _) in WAITS.items():
        client = server.client(user="waiter", password="pw")
        number = client("CLIENT", "ID")
        client.send(*request)
        wait_for(f"{kind}: CLIENT LIST shows it", lambda number=number: b" flags=b " in admin("CLIENT", "LIST", "ID", number))
        clients[kind] = client, number
    equal(blocked_clients(admin), len(WAITS))
    return clients


def nobody_waits(admin: Client) -> None:
    wait_for("no client is counted", lambda: blocked_clients(admin) == 0)
    for key in (A, B, C, D):

        def stays(key=key) -> bool:
            admin("RPUSH", key, "x")
            return admin("LPOP", key) == b"x"

        # Other nodes learn of a disconnect a moment later.
        wait_for("nobody takes an element", stays)


@test
def client_unblock_ends_each_wait():
    server, admin = prepared()
    for reason in ("TIMEOUT", "ERROR"):
        for kind, (client, number) in block_all(server, admin).items():
            wait_for(f"{kind}: it is found", lambda number=number, reason=reason: admin("CLIENT", "UNBLOCK", number, reason) == 1)
            reply = client.read()
            if reason == "ERROR":
                assert str(reply).startswith("UNBLOCKED"), f"{kind}: {reply}"
            elif kind == "changes":
                equal(reply[1], [], kind)
            elif WAITS[kind][1] is ...:
                assert reply in (0, 1, 2, [1, 0], [1, 1], [1, 2]), f"{kind}: {reply}"
            else:
                equal(reply, WAITS[kind][1], kind)
            equal((admin("CLIENT", "UNBLOCK", number), client("PING")), (0, "PONG"), kind)
        nobody_waits(admin)


@test
def a_request_that_has_not_seen_its_keys_does_not_time_out():
    server, admin = prepared()
    admin("RPUSH", D, "x")
    admin("CONFIG", "SET", "busy-reply-threshold", 60_000)
    with server.client() as script, server.client() as client:
        number = client("CLIENT", "ID")
        begin_script(server, script, ENDLESS, A)
        client.send("BLPOP", A, D, 0)
        assert client.is_silent(0.2)
        equal(admin("CLIENT", "UNBLOCK", number), 0)
        admin("SCRIPT", "KILL")
        equal(client.read(), [D.encode(), b"x"])


@test
def a_lost_right_ends_each_wait():
    server, admin = prepared()
    clients = block_all(server, admin)
    admin("ACL", "SETUSER", "waiter", "-flushall")
    equal(blocked_clients(admin), len(WAITS), "another right doesn't matter")
    admin("ACL", "SETUSER", "waiter", "-@all", "+ping")
    for kind, (client, _) in clients.items():
        reply = client.read()
        assert str(reply).startswith("NOPERM"), f"{kind}: {reply}"
        equal(client("PING"), "PONG", kind)
    nobody_waits(admin)


@test
def each_wait_ends_with_its_connection():
    server, admin = prepared()
    for client, _ in block_all(server, admin).values():
        client.close()
    nobody_waits(admin)
    for request in (("CLIENT", "KILL", "USER", "waiter"), ("ACL", "DELUSER", "waiter")):
        clients = block_all(server, admin)
        admin(*request)
        for kind, (client, _) in clients.items():
            is_answered = request[0] == "ACL" and kind in COUNTS
            equal(len(client.wait_closed()), int(is_answered), kind)
        nobody_waits(admin)


@test
def a_shutdown_ends_each_wait():
    server, admin = prepared()
    clients = block_all(server, admin)
    equal(server.terminate(), 0)
    for kind, (client, _) in clients.items():
        # Clients without a reply ask another node.
        equal(len(client.wait_closed()), int(kind in COUNTS), kind)


@test
def a_node_ends_while_it_asks_for_a_client_that_has_left():
    leader, *others = apart()
    for other in others:
        other.kill()
    # On all cores, so that some of them ask a core that ends first.
    clients = [leader.client() for _ in range(8)]
    for client in clients:
        client.send("WAIT", 2, 0)
    with leader.client() as admin:
        wait_for("they wait", lambda: blocked_clients(admin) == len(clients))
    for client in clients:
        client.close()
    equal(leader.terminate(), 0)


if __name__ == "__main__":
    main()
