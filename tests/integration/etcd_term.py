#!/usr/bin/env python3
"""The raft_term of the etcd port never falls: Patroni refuses a node that tells a lower one than it has seen."""

# also under: asan

from backups import recovered, restore, take
from etcd_json import Etcd, etcd_cluster, etcd_of, etcd_server, until_done
from harness import Server, equal, main, ports, test
from nodes import lead_all, leader_of, others
from placed import placed
from shapes import ready, settled


class Terms:
    """All that were told, whichever cluster_id came with them."""

    def __init__(self):
        self.highest = 1

    def note(self, term) -> None:
        assert int(term) >= self.highest, f"the term {term} comes after {self.highest}"
        self.highest = int(term)

    def ask(self, etcd: Etcd, has_leader=True) -> None:
        status = etcd("maintenance/status")
        self.note(status["raftTerm"])
        answers = [status, etcd("cluster/member/list")]
        if has_leader:
            answers.append(until_done(lambda: etcd("kv/put", key="a")))
        for answer in answers:
            self.note(answer["header"]["raft_term"])


@test
def over_restarts_splits_merges_keyspaces_and_a_restore():
    server, terms = etcd_server(partitions=2, etcd_keyspaces="patroni=databases"), Terms()
    for _ in range(2):
        terms.ask(etcd_of(server))
        server.restart()
    with server.client() as c:
        c("ACL", "SETUSER", "patroni", "on", ">secret", "~*", "+@all")
        clients = [etcd_of(server), etcd_of(server).logged_in("patroni", "secret")]
        own, other = (c("CLUSTER", "KEYSLOT", tag) * 2 // 16384 for tag in ("databases", "etcd"))
        assert own != other
        for change in (("SPLIT", own), ("MERGE", own), ("SPLIT", other)):
            for etcd in clients * 2:
                terms.ask(etcd)
            c("CLUSTER", *change)
            settled(server)
    terms.ask(etcd_of(server))
    terms.ask(etcd_of(Server(restore(take(server))[0], etcd_port=ports.take())))


@test
def at_nodes_without_a_copy():
    nodes, terms = ready(placed(size=3, factor=1, partitions=1, own=lambda _: {"etcd_port": ports.take()})), Terms()
    leader_of(nodes).restart()
    for each in nodes * 2:
        terms.ask(etcd_of(each))


@test
def over_elections_a_split_a_start_without_a_leader_and_a_recovery():
    nodes, terms = ready(etcd_cluster(2, partitions=1, cores=1)), Terms()
    leader = leader_of(nodes)
    survivor = others(nodes, leader)[0]
    for each in (survivor, leader, survivor):
        lead_all(each, 1)
        terms.ask(etcd_of(each))
    with survivor.client() as c:
        c("CLUSTER", "SPLIT", 0)
    settled(*nodes)
    for each in nodes:
        terms.ask(etcd_of(each))
    for each in nodes:
        each.kill()
    terms.ask(etcd_of(survivor.start()), has_leader=False)
    equal(survivor.terminate(), 0)
    recovered(survivor)
    terms.ask(etcd_of(survivor))


if __name__ == "__main__":
    main()
