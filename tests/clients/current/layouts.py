"""The servers that libraries are run against. Each layout gives the addresses for each class of client."""

from toolchains import judge

from etcd_json import etcd_cluster, etcd_server
from harness import Server, ports, wait_for
from nodes import lead_all, spread_leaders
from redis_servers import Redis

PARTITIONS = 3


def addresses(port_list) -> str:
    return ",".join(f"127.0.0.1:{port}" for port in port_list)


def of_nodes(nodes: list[Server]) -> dict[str, str]:
    """An ordinary client gets the last node, which outlives a failover."""
    everyone = addresses(each.port for each in nodes)
    return {
        "ordinary": addresses([nodes[-1].port]),
        "cluster": everyone,
        "sentinel": everyone,
        "etcd": addresses(each.options["etcd_port"] for each in nodes),
    }


def one_node() -> list[Server]:
    return [etcd_server(partitions=4, cores=2)]


def one_leader(size=3) -> list[Server]:
    nodes = etcd_cluster(size, partitions=PARTITIONS, cores=1, rebalance="no")
    lead_all(nodes[0], PARTITIONS)
    await_masters(nodes, 1)
    return nodes


def three_leaders(many_masters=True) -> list[Server]:
    options = {"cluster_many_masters": "yes"} if many_masters else {}
    nodes = etcd_cluster(partitions=PARTITIONS, cores=1, rebalance="no", **options)
    spread_leaders(nodes)
    await_masters(nodes, 3 if many_masters else 1)
    return nodes


def await_masters(nodes: list[Server], count: int) -> None:
    for each in nodes:
        with each.client() as c:
            c("CLIENT", "SETINFO", "LIB-NAME", "the-test")
            wait_for("it knows the leaders", lambda c=c: c("CLUSTER", "NODES").count(b"master") == count)


class Judge(Redis):
    def command(self, **changes) -> list[str]:
        return [judge(), *super().command(**changes)[1:], "--bind", "127.0.0.1"]


class JudgesSentinel(Server):
    def command(self, **changes) -> list[str]:
        file = self.directory / "sentinel.conf"
        file.write_text(f"port {self.port}\nbind 127.0.0.1\nsentinel monitor mymaster 127.0.0.1 {self.options['master']} 1\n")
        return [judge(), str(file), "--sentinel"]


def of_redis() -> dict[str, str]:
    """One Redis, a Sentinel for it, and a Redis Cluster of three."""
    single = Judge()
    masters = [Judge(**{"cluster-enabled": "yes", "cluster-port": ports.take()}) for _ in range(3)]
    for i, each in enumerate(masters):
        with each.client() as c:
            c("CLUSTER", "ADDSLOTSRANGE", i * 16384 // 3, (i + 1) * 16384 // 3 - 1)
            for other in masters[:i]:
                c("CLUSTER", "MEET", "127.0.0.1", other.port, other.options["cluster-port"])
    for each in masters:
        with each.client() as c:
            wait_for("the cluster is whole", lambda c=c: b"cluster_state:ok" in c("CLUSTER", "INFO"))
    return {
        "ordinary": addresses([single.port]),
        "cluster": addresses(each.port for each in masters),
        "sentinel": addresses([JudgesSentinel(master=single.port).port]),
    }
