"""What is done to a cluster while clients use it. Each fault is made, kept for a while, and ended."""

import random
import signal
import threading
import time

from harness import pause
from network import between
from rot import flip_a_byte
from switches import east_of

# Which faults each choice of --nemesis draws from; the second number is how many nodes they take.
KINDS = {
    "kill": 1,
    "kill-all": 1,
    "pause": 1,
    "partition": 3,
    "one-way": 3,
    "cut-region": 6,
    "reset": 3,
    "slow": 3,
    "transfer": 2,
    "member": 3,
    "wipe": 3,
    "lost-join": 3,
    "move": 3,
    "lose": 1,
    "full": 1,
    "narrow": 3,
    "rot": 3,
}
ALL_THE_TIME = {"narrow"}  # from the beginning of a round to its end
# Those of which the next one waits until the cluster is whole again, when there is no other kind.
ONE_BY_ONE = {"wipe", "lost-join", "move"}
KEEP_WRITING = {"lost-join"}  # a majority of the members is there all the time
ON_LINKS = {"partition", "cut-region", "one-way", "reset", "slow"}
LONGEST_FAULT_S = 2.5
SETTLE_DEADLINE_S = 30
SERVE_DEADLINE_S = 10  # then the next fault comes anyway; the end of the round judges the nodes
EARLY_SHARE = 1 / 3  # of the faults, which may hit nodes that still recover from the last one


class Nemesis:
    """Runs on a thread of its own, from start() to stop(); stop() ends all faults."""

    def __init__(self, cluster, network, kinds: list[str], overlap: bool, seed: str, tools):
        self.cluster = cluster
        self.network = network
        self.kinds = [kind for kind in kinds if kind not in ALL_THE_TIME]
        self.overlap = overlap
        self.tools = tools  # what needs a connection: Tools in run
        self.random = random.Random(seed)
        self.counts: dict[str, int] = {}
        self.kills = 0
        self.rotting = None  # the node with the bad disk
        self.ended: set[int] = set()  # nodes that were ended here
        self.faults: list[str] = []  # of the nemesis itself
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def start(self) -> None:
        self._thread.start()

    def stop(self) -> None:
        self._stop.set()
        self._thread.join()

    def _run(self) -> None:
        try:
            while not self._stop.wait(self.random.uniform(0.2, 1.2)):
                if not self.kinds:
                    continue
                if self.random.random() >= EARLY_SHARE:
                    self._wait_until_all_serve()
                if self._stop.is_set():
                    break
                chosen = [self.random.choice(self.kinds)]
                if self.overlap and len(self.kinds) > 1 and self.random.random() < 0.4:
                    chosen.append(self.random.choice([kind for kind in self.kinds if kind != chosen[0]]))
                for kind in chosen:
                    if getattr(self, "begin_" + kind.replace("-", "_"))() is not False:
                        self.counts[kind] = self.counts.get(kind, 0) + 1
                self._stop.wait(self.random.uniform(0.1, LONGEST_FAULT_S))
                self.end_all()
                if ONE_BY_ONE.issuperset(self.kinds):
                    self.tools.members.wait_settled(SETTLE_DEADLINE_S)
        except Exception as error:
            self.faults.append(f"the nemesis failed: {type(error).__name__}: {error}")
        finally:
            self.end_all()

    def _wait_until_all_serve(self) -> None:
        """On a busy machine, nodes start so slowly that they would be killed again before they serve."""
        deadline = time.monotonic() + SERVE_DEADLINE_S
        for node in self.cluster.nodes:
            while node.is_running() and not self.tools.serves(node):
                if time.monotonic() > deadline or self._stop.wait(0.05):
                    return

    def end_all(self) -> None:
        self.network.heal()
        if hasattr(self.network, "delay_s"):
            self.network.delay_s = 0.0
        for node in self.cluster.nodes:
            self.tools.set_disk(node, None)
            node.send_signal(signal.SIGCONT)
            if node.is_running():
                continue
            if node.number not in self.ended and not self.tools.may_end(node):
                self.faults.append(f"{node} ended by itself\n{node.log_tail()}")
            node.launch()
        self.ended.clear()
        self.tools.members.restore()

    def _node(self):
        return self.random.choice(self.cluster.nodes)

    def _minority(self) -> list:
        most = max(1, (len(self.cluster.nodes) - 1) // 2)
        return self.random.sample(self.cluster.nodes, self.random.randint(1, most))

    def begin_kill(self) -> None:
        for node in self._minority():
            self._kill(node)

    def _kill(self, node) -> None:
        if node.kill():
            self.ended.add(node.number)
            self.kills += 1

    def begin_kill_all(self) -> None:
        running = [node.number for node in self.cluster.nodes if node.send_signal(signal.SIGKILL)]
        for node in self.cluster.nodes:
            node.wait_end()
        self.ended.update(running)
        self.kills += len(running)

    def begin_lose(self) -> None:
        """A power cut at one node: what it didn't sync is gone."""
        node = self._node()
        if not node.is_running():
            return
        self.ended.add(node.number)
        node.send_signal(signal.SIGCONT)  # the shim loses the writes, which it can't do in a node that is paused
        self.tools.lose_unsynced(node)
        self.kills += 1

    def begin_full(self) -> None:
        """Others fill the disks of some nodes, but for a little; one of them starts again on its full disk."""
        nodes = self.random.sample(self.cluster.nodes, self.random.randint(1, len(self.cluster.nodes)))
        for node in nodes:
            self.tools.set_disk(node, self.random.choice((0, 100_000, 3_000_000)))
        if self.random.random() < 0.5:
            self._kill(nodes[0])
            nodes[0].launch()

    def begin_rot(self) -> bool:
        self.rotting = self.rotting or self._node()
        has_flipped = flip_a_byte(self.tools.directory / f"node{self.rotting.number}", self.random)
        if self.random.random() < 0.3:  # a start makes tables, and reads them
            self._kill(self.rotting)
        return has_flipped

    def begin_pause(self) -> None:
        for node in self._minority():
            pause(node._process)

    def begin_partition(self) -> None:
        side = {node.number for node in self._minority()}
        self.network.cut(between(side, len(self.cluster.nodes)))

    def begin_cut_region(self) -> None:
        count = len(self.cluster.nodes)
        self.network.cut(between(east_of(count), count))

    def begin_one_way(self) -> None:
        links = between({self._node().number}, len(self.cluster.nodes))
        choice = self.random.randrange(3)
        if choice == 0:  # hears all, is heard by none, or the other way round
            links = links[::2]
        elif choice == 1:
            links = links[1::2]
        else:
            links = [self.random.choice(links)]
        self.network.cut(links)

    def begin_reset(self) -> None:
        a, b = self.random.choice(self.network.links())
        self.network.reset(a, b)

    def begin_slow(self) -> None:
        self.network.delay_s = self.random.uniform(0.005, 0.1)

    def begin_transfer(self) -> None:
        for _ in range(self.random.randint(1, 3)):
            self.tools.transfer(self._node())
            time.sleep(0.05)

    def begin_member(self) -> bool:
        node = self._node()
        if not self.tools.members.remove(node):
            return False
        self.ended.add(node.number)
        return True

    def begin_wipe(self) -> bool:
        """Nodes lose their disks."""
        nodes = self._minority()
        if not self.tools.members.wipe(nodes):
            return False
        self.ended.update(node.number for node in nodes)
        self.kills += len(nodes)
        return True

    def begin_lost_join(self) -> bool:
        """One more node joins, and is lost before it has settled."""
        return self.tools.members.lose_guest()

    def begin_move(self) -> None:
        """One node, or all at once, come back with other cluster ports."""
        nodes = self.cluster.nodes if self.random.random() < 0.5 else [self._node()]
        self.ended.update(node.number for node in nodes)
        for number, port in self.tools.members.move(nodes).items():
            self.network.move(number, port)
