#!/usr/bin/env python3
"""Tests of the torture harness itself: utils/cluster, cut links, the shim, what is taken for a fault.

    tests/torture/self_test.py

Prints `N passed, N failed, N skipped`. Namespaces are tested where the machine allows them.
"""

import functools
import os
import random
import subprocess
import sys
import tempfile
import time
import unittest
import unittest.mock
from importlib.machinery import SourceFileLoader
from importlib.util import module_from_spec, spec_from_loader
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.dont_write_bytecode = True
sys.path.insert(0, str(HERE))
import cache_histories  # noqa: E402
import etcd_records  # noqa: E402
import history_records  # noqa: E402
import lock_histories  # noqa: E402

loader = SourceFileLoader("torture_run", str(HERE / "run"))
run = module_from_spec(spec_from_loader("torture_run", loader))
loader.exec_module(run)
networks = run.networks

ROOT = HERE.parent.parent
BINARY = os.environ.get("HOLDFAST", str(ROOT / "build/holdfast"))
SHIM = str(ROOT / "build/release/shim.so")
LINEAR = str(ROOT / "build/release/linear")
QUICK_S = 0.4  # silence for so long is taken for a cut

# A node of these tests: answers each byte on its cluster port by itself, and when told so by a line on
# its standard input, asks another one on a connection that it keeps.
NODE = """
import socket, sys, threading
host, port = sys.argv[1], int(sys.argv[2])
server = socket.create_server((host, port))
got = {}
def echo(connection):
    try:
        while data := connection.recv(100):
            connection.sendall(data)
    except OSError:
        pass
def accept():
    while True:
        connection, _ = server.accept()
        threading.Thread(target=echo, args=[connection], daemon=True).start()
threading.Thread(target=accept, daemon=True).start()
print("ready", flush=True)
peers = {}
for line in sys.stdin:
    host, port, timeout = line.split()
    peer = host, int(port)
    try:
        if peer not in peers:
            peers[peer] = socket.create_connection(peer, timeout=float(timeout))
        peers[peer].settimeout(float(timeout))
        peers[peer].sendall(b"x")
        print("answered" if peers[peer].recv(1) else "closed", flush=True)
    except OSError as error:
        if not isinstance(error, TimeoutError) or peer not in peers:
            peers.pop(peer, None)
        print("silent", flush=True)
"""


class FakeNode:
    """Has what a network prepares of a node of utils/cluster."""

    def __init__(self, number: int, host: str, port: int):
        self.number, self.host, self.port = number, host, port
        self.environment: dict[str, str] = {}
        self.cluster_port = port + networks.CLUSTER_PORT_OFFSET
        self.command = [sys.executable, "-c", NODE, host, str(self.cluster_port)]

    def start(self) -> None:
        self.process = subprocess.Popen(
            self.command,
            env={**os.environ, **self.environment},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        assert self.process.stdout.readline() == "ready\n"

    def ask(self, other: "FakeNode", timeout=QUICK_S) -> str:
        self.process.stdin.write(f"{other.host} {other.cluster_port} {timeout}\n")
        self.process.stdin.flush()
        return self.process.stdout.readline().strip()

    def stop(self) -> None:
        self.process.kill()
        self.process.wait()
        self.process.stdin.close()
        self.process.stdout.close()


class LinkTest:
    """What each kind of network has to do; three nodes."""

    def setUp(self):
        self.network = self.make_network()
        hosts = self.network.hosts or [f"127.0.0.{i}" for i in (1, 1, 1)]
        self.nodes = [FakeNode(i + 1, hosts[i], run.free_ports.take_for_nodes()) for i in range(3)]
        self.network.prepare(self.nodes)
        for node in self.nodes:
            node.start()

    def tearDown(self):
        for node in self.nodes:
            node.stop()
        self.network.close()

    def answers(self, a: int, b: int, timeout=QUICK_S) -> bool:
        return self.nodes[a - 1].ask(self.nodes[b - 1], timeout) == "answered"

    def wait_answers(self, a: int, b: int) -> None:
        deadline = time.monotonic() + 20
        while not self.answers(a, b):
            self.assertLess(time.monotonic(), deadline, f"{a} doesn't reach {b} again")

    def test_what_is_cut_off_is_silent_and_comes_back(self):
        for a, b in self.network.links():
            self.assertTrue(self.answers(a, b, 5))
        self.network.cut(networks.between({1}, 3))
        for a, b in self.network.links():
            self.assertEqual(self.answers(a, b), 1 not in (a, b), f"{a} to {b}")
        self.network.heal()
        for a, b in self.network.links():
            self.wait_answers(a, b)

    def test_one_direction_alone(self):
        self.network.cut([(1, 2)])
        # Neither the question of 1 nor its answer reaches 2.
        self.assertFalse(self.answers(1, 2))
        self.assertFalse(self.answers(2, 1))
        for a, b in ((1, 3), (3, 1), (2, 3), (3, 2)):
            self.assertTrue(self.answers(a, b, 5))
        self.network.heal()
        self.wait_answers(1, 2)
        self.wait_answers(2, 1)


    def test_a_node_that_has_moved_is_cut_off_as_before(self):
        moved = self.nodes[1]
        moved.stop()
        moved.cluster_port = run.free_ports.take()
        moved.command[-1] = str(moved.cluster_port)
        self.network.move(2, moved.cluster_port)
        moved.start()
        self.wait_answers(1, 2)
        self.wait_answers(2, 3)
        self.network.cut(networks.between({2}, 3))
        self.assertFalse(self.answers(1, 2))
        self.assertFalse(self.answers(2, 3))
        self.assertTrue(self.answers(1, 3, 5))


class ProxyTest(LinkTest, unittest.TestCase):
    def make_network(self):
        return networks.Proxies(3, SHIM)

    def test_reset_closes_connections(self):
        self.assertTrue(self.answers(1, 2, 5))
        self.network.reset(2, 1)
        time.sleep(0.2)
        self.assertFalse(self.answers(1, 2))
        self.wait_answers(1, 2)

    def test_delay(self):
        self.assertTrue(self.answers(1, 2, 5))
        self.network.delay_s = 0.2
        began = time.monotonic()
        self.assertTrue(self.answers(1, 2, 5))
        self.assertGreater(time.monotonic() - began, 0.4)


@unittest.skipUnless(os.geteuid() == 0 and networks.Namespaces.works(), "needs network namespaces")
class NamespaceTest(LinkTest, unittest.TestCase):
    def make_network(self):
        return networks.Namespaces(3)

    def test_one_direction_still_delivers_the_other(self):
        """Datagrams show it without TCP's acknowledgements."""
        script = "import socket,sys; s=socket.socket(2,2); s.sendto(b'x',(sys.argv[1],int(sys.argv[2])))"
        name = self.network.name

        def arrives(a: int, b: int) -> bool:
            host = self.network.hosts[b - 1]
            code = f"import socket; s=socket.socket(2,2); s.bind(('{host}',5000)); s.settimeout(3); "
            code += "print('bound', flush=True); s.recv(9)"
            receiver = subprocess.Popen(
                ["ip", "netns", "exec", name(b), sys.executable, "-c", code],
                stdout=subprocess.PIPE,
                stderr=subprocess.DEVNULL,
            )
            receiver.stdout.readline()
            subprocess.run(["ip", "netns", "exec", name(a), sys.executable, "-c", script, host, "5000"], check=True)
            code = receiver.wait()
            receiver.stdout.close()
            return code == 0

        self.network.cut([(1, 2)])
        self.assertFalse(arrives(1, 2))
        self.assertTrue(arrives(2, 1))
        self.network.heal()
        self.assertTrue(arrives(1, 2))


# Writes "first", syncs, overwrites a part, appends, cuts, and waits.
WRITER = """
import os, sys, time
fd = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT)
os.write(fd, b"first part;")
os.fdatasync(fd)
os.pwrite(fd, b"FIRST", 0)
os.lseek(fd, 0, os.SEEK_END)
os.write(fd, b"second")
os.pwrite(fd, b"SECOND", 9)
os.ftruncate(fd, 3)
print("written", flush=True)
time.sleep(60)
"""


class ShimTest(unittest.TestCase):
    def setUp(self):
        self.directory = tempfile.TemporaryDirectory()
        self.addCleanup(self.directory.cleanup)
        self.file = Path(self.directory.name) / "data/file"
        self.file.parent.mkdir()
        self.environment = {**os.environ, "LD_PRELOAD": SHIM, "SHIM_DIR": str(self.file.parent)}

    def start(self, script: str, **variables) -> subprocess.Popen:
        command = [sys.executable, "-c", script, str(self.file)]
        return subprocess.Popen(command, env={**self.environment, **variables}, stdout=subprocess.PIPE)

    def test_what_was_not_synced_is_lost(self):
        control = Path(self.directory.name) / "lose"
        process = self.start(WRITER, SHIM_LOSE=str(control))
        self.assertEqual(process.stdout.readline(), b"written\n")
        self.assertEqual(self.file.read_bytes(), b"FIR")
        control.touch()
        self.assertEqual(process.wait(10), -9)
        process.stdout.close()
        self.assertEqual(self.file.read_bytes(), b"first part;")

    def test_the_nth_sync_fails_and_all_behind_it(self):
        script = """
import os, sys
fd = os.open(sys.argv[1], os.O_RDWR | os.O_CREAT)
for i in range(5):
    os.write(fd, b"x")
    try:
        os.fdatasync(fd)
        print(i, end="")
    except OSError as error:
        print("E" if error.errno == 5 else "?", end="")
"""
        process = self.start(script, SHIM_FAIL="sync:4")
        self.assertEqual(process.communicate()[0], b"012EE")
        process = self.start(script.replace("fdatasync(fd)", "pwrite(fd, b'y', 0)"), SHIM_FAIL="write:200")
        self.assertEqual(process.communicate()[0], b"01234")


def grant(key, owner, start, end, token) -> str:
    return f"lock {key} c {start} {end} ok lock {owner} 300 = {token}"


class OracleTest(unittest.TestCase):
    """What the harness checks besides the checker."""

    def test_sums(self):
        history = ["counter a c 1 2 ok incr 5 = 5", "counter a c 3 - doubt incr 2", "counter a c 5 6 failed incr 1"]
        for value, faults in (("4", 1), ("5", 0), ("6", 0), ("7", 0), ("8", 1)):
            self.assertEqual(len(run.check_sums(history, {"a": value})), faults, value)

    def test_tokens(self):
        self.assertEqual(run.check_tokens([grant("l", "a", 1, 2, 7), grant("l", "b", 3, 4, 8)]), [])
        self.assertEqual(run.check_tokens([grant("l", "a", 1, 9, 8), grant("l", "b", 3, 4, 7)]), [])
        self.assertEqual(run.check_tokens([grant("l", "a", 1, 2, 7), grant("l", "a", 3, 4, 7)]), [])
        self.assertEqual(len(run.check_tokens([grant("l", "a", 1, 2, 7), grant("l", "b", 3, 4, 6)])), 1)
        self.assertEqual(len(run.check_tokens([grant("l", "a", 1, 2, 7), grant("l", "b", 3, 4, 7)])), 1)

    def test_silence(self):
        def wrote(second: float, operation="incr 1", outcome="ok") -> str:
            return f"counter a c 1 {int(second * 1e9)} {outcome} {operation}"

        self.assertEqual(run.check_silence([]), [])
        self.assertEqual(run.check_silence([wrote(4), wrote(1), wrote(6.5)]), [])
        self.assertEqual(len(run.check_silence([wrote(1), wrote(6.5)])), 1)
        self.assertEqual(len(run.check_silence([wrote(1), wrote(4, "read"), wrote(4, outcome="failed"), wrote(6.5)])), 1)


class LockRulesTest(unittest.TestCase):
    def test_what_is_wrong_is_rejected(self):
        for fault, histories in lock_histories.WRONG.items():
            for name, history in histories.items():
                with self.subTest(name):
                    faults, _ = run.lock_rules.check(lock_histories.lines_of(history))
                    self.assertTrue(any(fault in found for found in faults), faults)
                    # Whatever the order of the lines.
                    again, _ = run.lock_rules.check(lock_histories.lines_of(history)[::-1])
                    self.assertEqual(len(again), len(faults), again)

    def test_what_may_happen_is_accepted(self):
        for name, history in lock_histories.RIGHT.items():
            with self.subTest(name):
                self.assertEqual(run.lock_rules.check(lock_histories.lines_of(history))[0], [])

    def test_only_a_session_that_runs_out_ends_partition_by_partition(self):
        def faults(calls: str, partition_of=ord) -> list[str]:
            return run.lock_rules.check(lock_histories.lines_of(f"\ns a 0 1 ok open 100 = 1\n{calls}"), partition_of)[0]

        self.assertEqual(faults("s b 200 201 ok exist 3 = 2"), [])
        self.assertTrue(faults("s b 50 51 ok exist 3 = 2"))
        self.assertTrue(faults("s a 190 210 ok close = 1\ns b 200 201 ok exist 3 = 2"))
        held_later = "l a 2 3 ok lock-in s = 7\nl a 200 201 ok held 7 = 1\n"
        self.assertEqual(faults(held_later + "s a 190 191 ok close = 0"), [])
        self.assertTrue(faults(held_later + "s a 190 191 ok close = 0", partition_of=lambda key: 0))
        self.assertTrue(faults(held_later + "s a 190 191 ok close = 1"))
        self.assertTrue(faults(held_later + "s a 50 51 ok close = 0"))
        self.assertTrue(faults(held_later + "s a 190 191 ok close = 0\nl b 195 196 ok lock 1 100 = 8"))


class HistoryRulesTest(unittest.TestCase):
    def test_what_is_wrong_is_rejected(self):
        for fault, cases in history_records.WRONG.items():
            for name, records in cases.items():
                with self.subTest(f"{fault}: {name}"):
                    faults, _ = run.history_rules.check(records)
                    self.assertTrue(any(fault in found for found in faults), faults)

    def test_what_may_happen_is_accepted(self):
        for name, records in history_records.RIGHT.items():
            with self.subTest(name):
                self.assertEqual(run.history_rules.check(records)[0], [])


class EtcdRulesTest(unittest.TestCase):
    def test_what_is_wrong_is_rejected(self):
        for fault, cases in etcd_records.WRONG.items():
            for name, records in cases.items():
                with self.subTest(f"{fault}: {name}"):
                    faults, _ = run.etcd_rules.check(records)
                    self.assertTrue(any(fault in found for found in faults), faults)

    def test_what_may_happen_is_accepted(self):
        for name, records in etcd_records.RIGHT.items():
            with self.subTest(name):
                self.assertEqual(run.etcd_rules.check(records)[0], [])

    def test_each_known_fault_of_etcd_has_a_case(self):
        rows = [line for line in (ROOT / "docs/pitfalls.md").read_text().splitlines() if line.startswith("| etcd #")]
        cases = [name for cases in etcd_records.WRONG.values() for name in cases if name.startswith("#")]
        self.assertEqual(sorted(name.split()[0] for name in cases), sorted(row.split()[2] for row in rows))


class CacheRulesTest(unittest.TestCase):
    def test_what_is_wrong_is_rejected(self):
        for fault, histories in cache_histories.WRONG.items():
            for name, history in histories.items():
                for order in (1, -1):
                    with self.subTest(f"{fault}: {name}", order=order):
                        faults, _ = run.cache_rules.check(history.split(";")[::order], cache_histories.elections_of)
                        self.assertTrue(faults and all(fault in found for found in faults), faults)

    def test_what_may_happen_is_accepted(self):
        for name, history in cache_histories.RIGHT.items():
            with self.subTest(name):
                lines = f"{history}; {cache_histories.NOT_VOID}".split(";")
                self.assertEqual(run.cache_rules.check(lines, cache_histories.elections_of)[0], [])

    def test_a_round_may_be_void_for_two_reasons(self):
        faults, _ = run.cache_rules.check([], cache_histories.elections_of)
        self.assertTrue(run.is_void([*faults, "void: only 0 operations succeeded"]))
        self.assertFalse(run.is_void([*faults, "node 1 ended by itself"]))
        self.assertFalse(run.is_void([]))


class RepeatTest(unittest.TestCase):
    """Attempts with one id of ONCE are one operation."""

    def repeat(self, *replies) -> tuple:
        recorder = run.workload.Recorder(0, "t", [], run.workload.Duration(1000, 1, 1))
        left = iter(replies)
        recorder.exchange = lambda *_: next(left)
        return recorder.repeat(("ONCE", "id", "INCR", "key"))

    def test_the_first_start_and_the_last_end(self):
        doubt, failed, done = ("doubt", None, 5, "-"), ("failed", None, 7, 8), ("ok", 3, 10, 11)
        self.assertEqual(self.repeat(done), done)
        self.assertEqual(self.repeat(doubt, failed, done), ("ok", 3, 5, 11))

    def test_the_time_is_over(self):
        over = (None, None, 0, 0)
        self.assertEqual(self.repeat(over)[0], None)
        self.assertEqual(self.repeat(("failed", None, 7, 8), over)[0], "failed")
        self.assertEqual(self.repeat(("doubt", None, 5, "-"), ("failed", None, 7, 8), over), ("doubt", None, 5, "-"))


class FakeClient:
    """A connection with one answer."""

    def __init__(self, *replies):
        self.replies = list(replies)

    def pipeline(self, _) -> list:
        return self.replies

    def close(self) -> None:
        pass


class OutcomeTest(unittest.TestCase):
    def outcome(self, *replies, rots=False) -> tuple:
        """With the reply that counts, and the number of faults."""
        recorder = run.workload.Recorder(0, "t", [], run.workload.Duration(1000, 1, 1), rots)
        recorder._client = FakeClient(*replies)
        outcome, reply, _, _ = recorder.exchange(*[("EXEC",)] * len(replies))
        return outcome, reply, len(recorder.faults)

    def test_errors(self):
        error = run.workload.ReplyError
        self.assertEqual(self.outcome("OK", "QUEUED", ["OK", 1]), ("ok", ["OK", 1], 0))
        self.assertEqual(self.outcome("OK", error("INDOUBT the write …")), ("doubt", None, 0))
        self.assertEqual(self.outcome("OK", error("TRYAGAIN later"), error("EXECABORT")), ("failed", None, 0))
        removed = error("EXECABORT Transaction discarded because of: CLUSTERDOWN this node was removed …")
        self.assertEqual(self.outcome("OK", "QUEUED", removed), ("failed", None, 0))
        self.assertEqual(self.outcome("OK", ["OK", error("INDOUBT the write …")]), ("doubt", None, 1))
        self.assertEqual(self.outcome(error("LOCKLOST nobody …"))[0], "ok")
        with self.assertRaises(run.workload.Unexpected):
            self.outcome(error("ERR what?"))
        self.assertEqual(self.outcome(error(run.workload.BAD_BLOCK), rots=True), ("failed", None, 0))
        with self.assertRaises(run.workload.Unexpected):
            self.outcome(error(run.workload.BAD_BLOCK))


class FakeLists:
    """Answers clients of lists as a server does, but each partition does its part of a transaction by itself."""

    def __init__(self, partitions: int):
        self.partitions = partitions
        self.lists: dict[str, list[bytes]] = {}

    def exchange(self, *requests, meanwhile=lambda: None) -> tuple:
        """`meanwhile` is what other clients do before each part."""
        started = time.monotonic_ns()
        commands = [request for request in requests if request[0] in ("RPUSH", "LRANGE")]
        replies = [None] * len(commands)
        for partition in range(self.partitions):
            meanwhile()
            for number, command in enumerate(commands):
                if sum(command[1].encode()) % self.partitions == partition:
                    replies[number] = self.answer(*command)
        return "ok", replies if requests[0] == ("MULTI",) else replies[0], started, time.monotonic_ns()

    def answer(self, command: str, key: str, element, *_):
        elements = self.lists.setdefault(key, [])
        if command == "LRANGE":
            return elements[:]
        elements.append(element.encode())
        return len(elements)


class ListTest(unittest.TestCase):
    def user(self, exchange, number=0):
        recorder = run.workload.Recorder(number, "t", [], run.workload.Duration(1000, 1, 1))
        recorder.exchange = recorder.repeat = exchange
        recorder.exchange_all = lambda operations: [exchange(*requests) for requests in operations]
        return run.list_load.ListUser(recorder, "t", random.Random(number))

    def history(self, exchange, steps: int) -> list[str]:
        """What one client writes down."""
        user = self.user(exchange)
        for _ in range(steps):
            user.step()
        return user.recorder.lines

    def check(self, partitions: int) -> tuple[subprocess.CompletedProcess, list[str]]:
        """Two clients, of which one always gets between the parts of the other's transactions."""
        server = FakeLists(partitions)
        other = self.user(server.exchange, 1)
        lines = self.history(functools.partial(server.exchange, meanwhile=other.step), 250) + other.recorder.lines
        return subprocess.run([LINEAR, "-"], input="\n".join(lines), capture_output=True, text=True), lines

    def test_a_server_that_is_not_atomic_is_found(self):
        result, lines = self.check(partitions=1)
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)
        self.assertGreater(len(lines), 500)
        self.assertIn(f"{len(lines)} transactions", result.stdout)
        result, _ = self.check(partitions=3)
        self.assertEqual(result.returncode, 1, result.stdout + result.stderr)
        self.assertIn("NOT STRICTLY SERIALIZABLE", result.stdout)

    def test_a_pipeline_out_of_order_is_found(self):
        for step in (1, -1):
            server = FakeLists(1)
            user = self.user(server.exchange)
            user.recorder.exchange_all = lambda operations: [server.exchange(*each) for each in operations[::step]][::step]  # noqa: B023
            for _ in range(20):
                user.pipeline()
            self.assertEqual(bool(user.recorder.faults), step == -1)

    def test_without_an_answer_there_are_no_results(self):
        for outcome, end in (("doubt", "-"), ("failed", 2)):
            lines = self.history(lambda *_: (outcome, None, 1, end), 50)  # noqa: B023
            self.assertTrue(all(line.startswith(f"lists * t0 1 {end} {outcome} ") for line in lines), lines)
            self.assertNotIn("=", "".join(lines))
        self.assertEqual(self.history(lambda *_: (None, None, 0, 0), 50), [])

    def test_names(self):
        line = "lists * c 1 2 ok append a x = 1 read b = ~ read a = x"
        self.assertEqual(run.list_load.names_in(line), ["a", "b", "a"])
        self.assertEqual(run.list_load.names_in("counter a c 1 2 ok read = 7"), [])


class MembersTest(unittest.TestCase):
    """Faults that change the members, on a cluster without load."""

    def setUp(self):
        self.directory = tempfile.TemporaryDirectory()
        self.addCleanup(self.directory.cleanup)
        path = Path(self.directory.name)
        self.cluster = run.Cluster.create(path, 3, run.free_ports.take_for_nodes(3), BINARY, [])
        self.guest = self.cluster.make_node(4, "127.0.0.1", run.free_ports.take_for_nodes())
        self.members = run.Members(self.cluster, path, self.guest)
        self.addCleanup(lambda: [node.kill() for node in [*self.cluster.nodes, self.guest]])
        self.cluster.start()
        self.settle()

    def settle(self) -> None:
        for node in self.cluster.nodes:
            if not node.is_running():
                node.launch()
        self.members.restore()
        self.members.wait_settled(30)
        self.assertEqual(self.members.take_faults(), [])

    def ids(self) -> list[str]:
        return [self.members.ask(node, "CLUSTER", "MYID") for node in self.cluster.nodes]

    def test_the_next_node_is_wiped_when_the_last_one_has_its_vote(self):
        first, second, third = self.cluster.nodes
        before = self.ids()
        with unittest.mock.patch("random.random", return_value=0.9):  # the node comes back when we say so
            self.assertTrue(self.members.wipe([first]))
        self.assertTrue((Path(self.directory.name) / f"gone-{before[0]}").exists())
        self.assertFalse(self.members.wipe([second]))
        self.assertFalse(self.members.remove(third))
        self.assertFalse(self.members.lose_guest())
        self.assertTrue(second.is_running())
        self.settle()
        after = self.ids()
        self.assertNotEqual(after[0], before[0])
        self.assertEqual(after[1:], before[1:])
        self.assertEqual(set(self.members.listed(second)), set(after))
        self.assertTrue(self.members.wipe([second]))
        self.settle()

    def test_an_old_view_is_not_taken_for_the_cluster(self):
        second = self.cluster.nodes[1]
        old = self.members.listed(second)
        self.assertTrue(self.members.is_settled(second))
        self.assertTrue(self.members.wipe([self.cluster.nodes[0]]))
        self.settle()
        self.members.listed = lambda node: old
        self.assertFalse(self.members.is_settled(second))

    def test_a_guest_never_stays(self):
        self.assertTrue(self.members.lose_guest())
        self.assertFalse(self.guest.is_running())
        self.assertFalse((Path(self.directory.name) / "node4").exists())
        self.assertEqual(len(self.members.listed(self.cluster.nodes[0])), 4)
        self.settle()
        self.assertEqual(set(self.members.listed(self.cluster.nodes[0])), set(self.ids()))

    def test_nodes_find_each_other_at_other_ports(self):
        for nodes in (self.cluster.nodes[:1], self.cluster.nodes):
            before = [fields[0] for fields in self.members.listed(self.cluster.nodes[2]).values()]
            moved = self.members.move(nodes)
            self.assertEqual(list(moved), [node.number for node in nodes])
            self.settle()
            now = [fields[0] for fields in self.members.listed(self.cluster.nodes[2]).values()]
            self.assertEqual(len(set(now) - set(before)), len(nodes))

    def test_a_node_that_is_missing_is_a_fault(self):
        self.cluster.nodes[2].kill()
        self.members.wait_settled(1)
        self.assertEqual(len(self.members.take_faults()), 1)


class DurationTest(unittest.TestCase):
    def test_a_round_lasts_until_enough_has_succeeded(self):
        duration = run.workload.Duration(1000, 10, 2)
        duration.succeeded[0], duration.succeeded[1] = 6, 4
        self.assertFalse(duration.is_over())
        duration.soonest -= 1000
        self.assertTrue(duration.is_over())
        duration.succeeded[0] = 5
        self.assertFalse(duration.is_over())
        duration.latest -= 3000
        self.assertTrue(duration.is_over())


class HarnessTest(unittest.TestCase):
    def test_lost_writes_are_found(self):
        """Power cuts, and a server that was told not to sync."""
        for load, found in (("mix", "NOT LINEARIZABLE"), ("lists", "NOT STRICTLY SERIALIZABLE")):
            command = [str(HERE / "run"), "--binary", BINARY, "--nodes", "1", "--rounds", "1", "--seconds", "8"]
            command += ["--nemesis", "lose", "--minimum", "1", "--load", load, "--", "--durability", "os"]
            with self.subTest(load), tempfile.TemporaryDirectory() as directory:
                environment = {**os.environ, "TMPDIR": directory}
                result = subprocess.run(command, capture_output=True, text=True, env=environment)
                self.assertEqual(result.returncode, 1, result.stdout)
                self.assertIn(found, result.stdout)
                self.assertTrue(result.stdout.endswith("0 passed, 1 failed, 0 skipped\n"), result.stdout[-300:])

    def test_too_little_load_is_void(self):
        command = [str(HERE / "run"), "--binary", BINARY, "--nodes", "1", "--rounds", "1", "--seconds", "1"]
        with tempfile.TemporaryDirectory() as directory:
            environment = {**os.environ, "TMPDIR": directory}
            result = subprocess.run([*command, "--minimum", "1000000"], capture_output=True, text=True, env=environment)
        self.assertEqual(result.returncode, 1, result.stdout)
        self.assertIn("void: only", result.stdout)
        self.assertEqual(result.stdout.count("another is added"), run.MAX_VOID_ROUNDS, result.stdout)


class ClusterTest(unittest.TestCase):
    """utils/cluster, with one node."""

    def setUp(self):
        self.directory = tempfile.TemporaryDirectory()
        self.addCleanup(self.directory.cleanup)
        self.port = str(run.free_ports.take_for_nodes())
        self.addCleanup(self.cluster, "stop")

    def cluster(self, *words: str) -> subprocess.CompletedProcess:
        name, *others = words
        command = [str(ROOT / "utils/cluster"), name, "--dir", self.directory.name, *others]
        return subprocess.run(command, capture_output=True, text=True)

    def start(self, *words: str) -> subprocess.CompletedProcess:
        return self.cluster("start", "--nodes", "1", "--port", self.port, "--binary", BINARY, *words)

    def test_start_kill_restart_stop(self):
        self.assertEqual(self.start().returncode, 0)
        self.assertIn("takes writes", self.cluster("status").stdout)
        self.assertEqual(self.start().returncode, 0, "what runs goes on")
        self.assertEqual(self.cluster("kill", "1").returncode, 0)
        self.assertNotEqual(self.cluster("status").returncode, 0)
        self.assertNotEqual(self.cluster("kill", "1").returncode, 0)
        for _ in range(2):
            self.assertEqual(self.cluster("restart", "1").returncode, 0)
        self.assertNotEqual(self.cluster("kill", "2").returncode, 0)
        self.assertEqual(self.cluster("stop").returncode, 0)
        self.assertIn("stopped", self.cluster("status").stdout)

    def test_a_node_that_cannot_start_is_shown(self):
        result = self.start("--", "--no-such-option", "1")
        self.assertEqual(result.returncode, 1)
        self.assertIn("--no-such-option", result.stderr)

    def test_another_process_with_a_recorded_pid_is_left_alone(self):
        self.assertEqual(self.start().returncode, 0)
        self.assertEqual(self.cluster("stop").returncode, 0)
        other = subprocess.Popen(["sleep", "60"])
        record = Path(self.directory.name) / "node1.pid"
        record.write_text(record.read_text().replace(record.read_text().split(",")[0].split()[1], str(other.pid)))
        self.assertNotEqual(self.cluster("kill", "1").returncode, 0)
        self.assertEqual(self.cluster("stop").returncode, 0)
        self.assertIsNone(other.poll())
        other.kill()
        other.wait()

    def test_a_process_runs_as_long_as_one_of_its_threads(self):
        # Its first thread ends, as that of a node may while its log still waits for the disk.
        script = "import ctypes, threading, time; threading.Thread(target=time.sleep, args=(60,)).start(); "
        process = subprocess.Popen([sys.executable, "-c", script + "ctypes.CDLL(None).syscall(60, 0)"])
        try:
            stat = Path(f"/proc/{process.pid}/stat")
            deadline = time.monotonic() + 20
            while ") Z " not in stat.read_text() and time.monotonic() < deadline:
                time.sleep(0.01)
            self.assertIn(") Z ", stat.read_text())
            self.assertIsNotNone(run.cluster_module.started_at(process.pid))
        finally:
            process.kill()
        process.wait()
        self.assertIsNone(run.cluster_module.started_at(process.pid))


def main() -> int:
    suite = unittest.defaultTestLoader.loadTestsFromModule(sys.modules[__name__])
    result = unittest.TextTestRunner(stream=sys.stdout, verbosity=2).run(suite)
    failed = len(result.failures) + len(result.errors)
    for test, reason in result.skipped:
        print(f"skipped {test.id().removeprefix('__main__.')}: {reason}")
    skipped = len(result.skipped)
    print(f"{result.testsRun - failed - skipped} passed, {failed} failed, {skipped} skipped")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
