#!/usr/bin/env python3
"""The same scenarios under faults for all of Holdfast's own libraries: `own_libraries.py java_`.

For each library a small program takes orders, one a line, and prints the reply or the error's name.
"""

import contextlib
import functools
import select
import socket
import socketserver
import threading
import time

from toolchains import HERE, LIBRARIES, Program, go, java, node, python

import layouts
from harness import Server, equal, main, ports, test, wait_for
from nodes import cluster, leader_of, node_id, others, paused

OF_PYTHON = ["env", f"PYTHONPATH={LIBRARIES / 'python'}"]
DRIVERS = {
    "go": lambda: [*go(), "own"],
    "java": lambda: [*java(), "OwnLibrary"],
    "node": lambda: [*node(), HERE / "node/own-library.js"],
    "python": lambda: [*OF_PYTHON, *python(), HERE / "python/own_library.py"],
    "python_of_debian": lambda: [*OF_PYTHON, "/usr/bin/python3", HERE / "python/own_library.py"],
}


def scenario(function):
    """Registers a test for each library. It gets a function that starts the library's program."""

    def run(driver) -> None:
        with contextlib.ExitStack() as stack:

            def start(port_list, timeout_ms=30_000) -> Program:
                return stack.enter_context(Program(driver(), HOLDFAST_NODES=layouts.addresses(port_list), TIMEOUT_MS=str(timeout_ms)))

            function(start)

    for name, driver in DRIVERS.items():
        bound = functools.partial(run, driver)
        bound.__name__ = f"{name}_{function.__name__}"
        test(900)(bound)


class Proxy(socketserver.ThreadingTCPServer):
    """Passes requests on. The next replies that contain `marker` are replaced by `faults`; None closes."""

    daemon_threads = True

    def __init__(self, server: Server):
        super().__init__(("127.0.0.1", 0), None)
        self.to, self.port = server.port, self.server_address[1]
        self.marker, self.faults = b"", []
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()

    def finish_request(self, request, _address) -> None:
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.to)) as server:
            while True:
                for source in select.select([request, server], [], [])[0]:
                    data = source.recv(65536)
                    if source is server and self.faults and self.marker in data:
                        fault = self.faults.pop(0)
                        data = fault and data.replace(self.marker, fault)
                    if not data:
                        return
                    (request if source is server else server).sendall(data)

    def server_close(self) -> None:
        self.shutdown()
        super().server_close()


@scenario
def answers_and_errors(start):
    server = Server()
    program = start([ports.take(), server.port])
    equal([program("call INCR n"), program("once id INCR n"), program("once id INCR n")], ["1", "2", "2"])
    equal([program("transaction INCR,n RPUSH,l,x"), program("sequence s"), program("sequence s")], ["3 1", "1", "2"])
    assert "WRONGTYPE" in program("call INCR l")
    assert "unknown command" in program("transaction INCR,n NOTHING")
    assert "WRONGTYPE" in program("transaction INCR,n INCR,l")
    equal(program("call INCR n"), "5", "only the second transaction has run")
    # Without a right that transactions need, none of the commands is done, and the connection stays usable.
    for count, command in enumerate(("multi", "exec"), 6):
        with server.client() as c:
            c("ACL", "SETUSER", "default", "+@all", "-discard", f"-{command}")
        restricted = start([server.port])
        assert command in restricted("transaction INCR,n")
        equal(restricted("call INCR n"), str(count))
    equal(start([ports.take()], 300)("call INCR n"), "NotDone")
    program.finish()


@scenario
def a_lost_reply_is_settled(start):
    server = Server()
    refusals = [b"-%b x\r\n" % word for word in (b"INDOUBT", b"TRYAGAIN", b"CLUSTERDOWN", b"OOM")] + [b"-MOVED 1 127.0.0.1:1\r\n"]
    with Proxy(server) as proxy, server.client() as c:
        program, hasty = start([proxy.port]), start([proxy.port], 500)
        proxy.marker, proxy.faults = b":1\r\n", [None, *refusals]
        equal((program("call INCR n"), proxy.faults), ("1", []))
        proxy.marker, proxy.faults = b"*2\r\n+OK\r\n:2\r\n", [None, *refusals[:3], b"-EXECABORT Transaction discarded because of: BUSY x\r\n"]
        equal((program("transaction INCR,n"), proxy.faults), ("2", []))
        # A transaction that has run is not sent again, whatever one of its commands says.
        proxy.marker, proxy.faults = b":77\r\n", [b"-TRYAGAIN of one command\r\n"]
        assert "of one command" in program("transaction INCR,n INCRBY,other,77")
        proxy.marker, proxy.faults = b":4\r\n", [None] * 1000
        word, once = hasty("call INCR n").split()
        proxy.faults = []
        equal((word, program(f"once {once} INCR n"), c("GET", "n")), ("Unknown", "4", b"4"))


@scenario
def in_memory_nothing_is_sent_twice(start):
    server = Server(memory_databases="0")
    with Proxy(server) as proxy:
        program = start([proxy.port])
        equal([program("call INCR n"), program("transaction INCR,n")], ["1", "2"])
        proxy.marker, proxy.faults = b":3\r\n", [None]
        equal([program("call INCR n"), program("call INCR n")], ["Unknown", "4"])
        with server.client() as c:
            script = c("SCRIPT", "LOAD", "redis.call('INCR', KEYS[1]) return redis.error_reply('BUSY of its own')").decode()
        assert "BUSY of its own" in program(f"transaction EVALSHA,{script},1,n")
        equal(program("call INCR n"), "6")
        assert "in memory only" in program("once id INCR n")


@scenario
def counts_once_while_leaders_die_hang_and_are_removed(start):
    nodes = cluster(4, partitions=2, cores=1)
    program = start([each.port for each in nodes])
    rounds = 0
    stack = contextlib.ExitStack()

    def during(fault) -> None:
        nonlocal rounds
        for _ in range(100):
            program.tell("call INCR a\ntransaction INCR,b INCR,c\nsequence s")
        for i in range(100):
            if i == 10:
                stack.enter_context(fault() or contextlib.nullcontext())
            rounds += 1
            equal([program.hear() for _ in range(3)], [f"{rounds}", f"{rounds} {rounds}", f"{rounds}"])

    with stack:
        during((leader := leader_of(nodes)).kill)
        leader.start()
        during(lambda: paused(leader_of(nodes)))
    leader = leader_of(nodes)
    with others(nodes, leader)[0].client() as c:
        wait_for("it is removed", lambda: c.ask("CLUSTER", "REMOVENODE", node_id(leader)) == "OK")
    wait_for("it knows", lambda: "sends its clients away" in leader.log_text())
    for _ in range(4):
        rounds += 1
        equal(start([leader.port, others(nodes, leader)[0].port])("call INCR a"), f"{rounds}")


@scenario
def a_lock_outlives_a_failover_and_knows_when_it_is_lost(start):
    nodes = cluster(partitions=1, cores=1)
    first, second = (start([each.port for each in nodes]) for _ in range(2))
    token = int(first("lock jobs 6000 1000"))
    equal(second("lock jobs 2000 100"), "LockTaken")
    second.tell("lock jobs 2000 60000")
    (leader := leader_of(nodes)).kill()
    until = time.monotonic() + 7  # longer than the lease
    while time.monotonic() < until:
        equal([first("held INCR n").isdigit(), first("lost")], [True, "false"])
        time.sleep(0.1)
    equal(first("release"), "released")
    assert int(second.hear()) > token
    equal([first("held INCR n"), second("held INCR m")], ["LockLost", "1"])
    # Without a majority nobody says that the lease is over.
    with paused(others(nodes, leader)[0]), paused(others(nodes, leader)[1]):
        wait_for("it knows", lambda: second("lost") == "true")
    assert int(first("lock jobs 6000 60000")) > token
    equal([second("held INCR m"), second("release"), first("held INCR m")], ["LockLost", "released", "2"])


@scenario
def a_history_is_followed_over_a_failover_and_a_gap(start):
    nodes = cluster(partitions=2, cores=1)
    leader = leader_of(nodes)
    with others(nodes, leader)[0].client() as c:
        c("HISTORY", "KEEP", "h:", 600_000)
        c.pipeline([("SET", f"h:{i}", i) for i in range(2500)])
        program = start([each.port for each in nodes])
        equal(program("follow h:"), "reset 2500 2500")
        for i in range(1, 21):
            if i == 10:
                leader.kill()
            wait_for("it is written", lambda i=i: c.ask("ONCE", i, "MSET", f"h:a{i}", 1, f"h:b{i}", 1) == "OK")
        c("DEL", "h:0")
        equal([program.hear() for _ in range(21)], [f"update 2 {2500 + 2 * i}" for i in range(1, 21)] + ["update 1 2539"])
        with paused(program):
            # A request that waits takes the first change along. The history forgets the second.
            c("SET", "h:1", "taken along")
            time.sleep(1.1)  # no request waits for longer
            missed = c("REVISION", "h:")
            c("SET", "h:2", "missed")
            c("HISTORY", "KEEP", "h:", 1)
            wait_for("it is forgotten", lambda: c("INCR", "h:3") and str(c.ask("CHANGES", "h:", "AFTER", missed)).startswith("GONE"))
            c("HISTORY", "KEEP", "h:", 600_000)
            c("SET", "h:end", 1)
        program.await_line("reset 2540 2540")
        equal(program.hear(), "ended")


@test(900)
def a_wait_for_a_lock_ends_by_a_context_in_go_and_an_interrupt_in_java():
    server = Server()
    for name in ("go", "java"):
        with server.client() as c, Program(DRIVERS[name](), HOLDFAST_NODES=layouts.addresses([server.port]), TIMEOUT_MS="30000") as program:
            c("LOCK", name, "other", 600_000)
            equal(program(f"cancel {name}"), "true")
            wait_for("it has left the line", lambda c=c: c.info("clients")["blocked_clients"] == "0")
            c("UNLOCK", name, "other")
            equal([c("LOCKINFO", name), program(f"call INCR {name}:n")], [None, "1"])


@test(900)
def a_login_and_the_forms_of_locks_in_go_and_java():
    server = Server(requirepass="secret", login={"password": "secret"})
    for name in ("go", "java"):
        with Program(DRIVERS[name](), HOLDFAST_NODES=layouts.addresses([server.port]), TIMEOUT_MS="30000", PASSWORD="secret") as program:
            equal([program(f"shared {name}:s") for _ in range(3)] + [program(f"lock {name}:s 2000 50")], ["held"] * 3 + ["LockTaken"])
            equal([program(f"limit {name}:l") for _ in range(3)], ["held", "held", "LockTaken"])
            assert "sends no id" in program(f"plain-once id INCR {name}:n")
            equal(program(f"call INCR {name}:n"), "1")


main()
