#!/usr/bin/env python3
"""What the cluster secret keeps from strangers: the cluster port, the links, and the secret itself."""

# size: quick
# also under: asan

from harness import Server, equal, main, ports, refused_start, test, wait_for
from nodes import node, voters
from relay import Relay

CARD = b"4111-1111-1111"


def is_readable_on_links(first_encrypts: str, second_encrypts: str) -> bool:
    relays = [Relay(ports.take(), records=True) for _ in range(2)]
    addresses = [f"127.0.0.1:{relay.port}" for relay in relays]
    nodes = []
    for relay, address, encrypts in zip(relays, addresses, (first_encrypts, second_encrypts)):
        options = {"cluster_port": relay.target, "cluster_announce": address, "cluster_nodes": ",".join(addresses), "cluster_secret": "secret"}
        options |= {"cluster_encryption": encrypts} if encrypts else {}
        nodes.append(Server(start=False, cores=1, partitions=1, **options))
        nodes[-1].launch()
    for each in nodes:
        each.wait_ready()
        wait_for("both vote", lambda each=each: voters(each, 2))
    for each in nodes:
        with each.client() as c:
            # Large ones travel in pieces.
            for value in (CARD, CARD * 100_000):
                equal([c("SET", "card", value), c("GET", "card")], ["OK", value])
    assert sum(len(relay.seen) for relay in relays) > 200_000 * len(CARD)
    for each in nodes:
        each.kill()
    return any(CARD in relay.seen for relay in relays)


@test
def links_are_encrypted_unless_both_nodes_say_no():
    equal([is_readable_on_links(*pair) for pair in (("", ""), ("no", ""), ("no", "no"))], [False, False, True])


@test
def a_cluster_port_needs_a_secret():
    server = Server(start=False, cluster_port=ports.take(), join="127.0.0.1:1", requirepass="a-long-password")
    for flags in ([], ["--check-config"], ["--recover", "--survivors", "127.0.0.1:1"]):
        assert "needs a cluster-secret" in refused_start([*server.command()[1:], *flags])
    equal(list(server.directory.iterdir()), [])


@test
def no_client_reads_the_secret():
    with node(cluster_secret="the-new-one", cluster_secret_previous="the-old-one").client() as c:
        equal([c.config("cluster-secret"), c.config("cluster-secret-previous")], ["(redacted)"] * 2)
        assert not {b"the-new-one", b"the-old-one"} & set(c("CONFIG", "GET", "*"))


if __name__ == "__main__":
    main()
