#!/usr/bin/env python3
"""Nodes that were removed, or left behind by a recovery, and still run. Rehearsals, which leave no node behind."""

# also under: asan

import contextlib
import errno
import http.client
import shutil
import signal
import socket

from backups import run
from etcd_json import UNAVAILABLE, Etcd, Refused, until_done
from harness import Server, equal, main, ports, refused_start, test, wait_for
from meetings import address, meet, recover_in_place, start_all
from nodes import cluster, members, node, node_id, paused, raft
from regions import is_at_rest

REMOVED = "this node was removed from the cluster"


def east_and_standby(voters: int) -> tuple[list[Server], Server]:
    def own() -> dict:
        return {"etcd_port": ports.take(), "http_port": ports.take()}

    east = cluster(voters, own=own, zone="east", standby_zones="west", partitions=2, cores=2)
    standby = node(east[0], zone="west", cores=1, **own())
    wait_for("it stands by", lambda: members(standby, voters + 1) and is_at_rest(east, [standby]))
    return east, standby


def take_over(standby: Server, east: list[Server]) -> None:
    """Recovers the stopped standby while the others are silent. They go on afterwards."""
    with contextlib.ExitStack() as stack:
        for each in east:
            stack.enter_context(paused(each))
        recover_in_place([standby])


def withdraw(nodes: list[Server]) -> None:
    for each in nodes:
        wait_for("it knows", lambda each=each: REMOVED in each.log_text())
        for group in ("partition_0", "partition_1", "meta"):
            wait_for("it has stepped down", lambda each=each, group=group: raft(each, group)["role"] == "follower")


def status_of(port: int, path: str) -> int:
    def ask() -> int | None:
        # The node closes the connections of its etcd port.
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port)) as connection, contextlib.suppress(ConnectionError):
            connection.request("GET", path)
            return connection.getresponse().status
        return None

    return wait_for("an answer", ask)


def refusal_of(server: Server, path: str, **request) -> Refused | None:
    """None: the node has closed the connection first."""
    try:
        answer = Etcd(server.options["etcd_port"])(path, **request)
    except Refused as refused:
        return refused
    except (OSError, http.client.HTTPException):
        return None
    raise AssertionError(f"{path} is answered: {answer}")


def grant_nothing_after_a_takeover(voters: int) -> None:
    east, standby = east_and_standby(voters)
    old = east[-1]
    until_done(lambda: Etcd(old.options["etcd_port"]).put("k", "v"))
    lease = Etcd(old.options["etcd_port"])("lease/grant", TTL=600)["ID"]
    with old.client() as c, old.client() as waiter:
        c("LOCK", "job", "first", 600_000)
        waiter.send("LOCK", "job", "second", 600_000, "WAIT", 600_000)
        wait_for("it waits", lambda: c.info("clients")["blocked_clients"] == "1")
        standby.terminate()
        take_over(standby, east)
        withdraw(east)
        equal(waiter.wait_closed(), [])
    for path, request in (("kv/put", {"key": "k"}), ("kv/range", {"key": "k", "serializable": True}), ("lock/lock", {"name": b"job", "lease": lease})):
        refused = wait_for("a refusal", lambda path=path, request=request: refusal_of(old, path, **request))
        equal(refused.code, UNAVAILABLE)
        assert "removed" in refused.text, refused.text
    assert REMOVED in old.client().error("CLUSTER", "READY")
    pages = [("etcd_port", "/health"), ("etcd_port", "/readyz"), ("http_port", "/readyz"), ("http_port", "/livez")]
    equal([status_of(old.options[port], path) for port, path in pages], [503, 503, 503, 200])
    equal([each.terminate() for each in east], [0] * voters)


@test
def an_old_majority_grants_nothing():
    grant_nothing_after_a_takeover(voters=3)


@test
def nor_does_a_single_old_voter():
    grant_nothing_after_a_takeover(voters=1)


@test
def a_cluster_that_runs_is_not_replaced():
    *sound, stopped = cluster(partitions=1, cores=1)
    stopped.terminate()
    wait_for("the others go on", lambda: sound[0].client().ask("SET", "balance", 70) == "OK")
    for code, text in (run("--recover", stopped.directory, "--yes"), *meet([stopped], "--recover", "--yes", "--survivors")):
        assert code == 1 and "nothing was changed, since the old cluster runs at" in text and address(sound[1]) in text, text
    equal(stopped.start().client()("GET", "balance"), b"70")


@test
def nor_is_one_that_returns_before_the_recovered_node():
    nodes = *sound, recovered = cluster(partitions=1, cores=1)
    for each in nodes:
        each.kill()
    equal(run("--recover", recovered.directory, "--yes")[0], 0)
    start_all(sound)
    for _ in range(2):
        assert "its old cluster runs at" in refused_start(recovered.command()[1:])
    equal(sound[0].client()("SET", "k", "v"), "OK")
    # A minority has no newer data, and withdraws.
    sound[0].kill()
    equal(recovered.start().client()("GET", "k"), None)
    wait_for("it withdraws", lambda: REMOVED in sound[1].log_text())


@test
def nodes_remember_that_they_were_left_behind():
    nodes = *old, survivor = cluster(partitions=1, cores=1)
    with survivor.client() as c:
        equal([c("SET", "k", "v"), c("WAIT", 2, 0)], ["OK", 2])
    for each in nodes:
        each.kill()
    recover_in_place([survivor])
    for each in old:
        each.launch()
        wait_for("it withdraws", lambda each=each: REMOVED in each.log_text())
    for each in nodes:
        each.kill()
    for flags in ([], ["--check-config"]):
        assert "left out of a recovery" in refused_start([*old[0].command()[1:], *flags])
    # Its data can still be saved.
    equal(run("--recover", old[0].directory, "--yes")[0], 0)
    equal(old[0].start().client()("GET", "k"), b"v")


def left_behind_after_a_new_password(end) -> Server:
    """A node that returns after a recovery without it. Its store has the password only if `end` is a clean stop."""
    old, survivor = cluster(2, own=lambda: {"http_port": ports.take()}, partitions=1, cores=1, flush_interval_ms=600_000)
    equal(old.client()("ACL", "SETUSER", "default", "resetpass", ">new"), "OK")
    old.login = survivor.login = {"password": "new"}
    committed = int(raft(old, "meta")["commit"])
    for each in (old, survivor):
        wait_for("its log has the password", lambda each=each: int(raft(each, "meta")["applied"]) >= committed)
    end(old)
    survivor.kill()
    recover_in_place([survivor])
    old.log.unlink()
    old.launch()
    wait_for("it withdraws", lambda: REMOVED in old.log_text())
    return old


@test
def a_node_that_returns_finishes_its_start_and_sends_its_clients_away():
    old = left_behind_after_a_new_password(Server.terminate)
    old.wait_ready()
    assert old.client(password=None).error("INFO").startswith("NOAUTH")
    assert REMOVED in old.client().error("GET", "k")
    equal(status_of(old.options["http_port"], "/readyz"), 503)
    equal(old.terminate(), 0)


@test
def a_node_that_returns_with_outdated_users_lets_no_client_in():
    old = left_behind_after_a_new_password(Server.kill)
    wait_for("it says so", lambda: "clients have to wait until this node knows the users" in old.log_text())
    with socket.socket() as connection:
        equal(connection.connect_ex(("127.0.0.1", old.port)), errno.ECONNREFUSED)
    equal(status_of(old.options["http_port"], "/readyz"), 503)
    equal(old.terminate(), -signal.SIGTERM)


@test
def a_removed_node_ends_the_watches_of_etcd():
    nodes = cluster(own=lambda: {"etcd_port": ports.take()}, partitions=1, cores=1)
    etcd = Etcd(nodes[2].options["etcd_port"])
    until_done(lambda: etcd.put("k", "v"))
    with etcd.watch(key="k") as watch:
        equal(nodes[0].client()("CLUSTER", "REMOVENODE", node_id(nodes[2])), "OK")
        assert "server stopped" in watch.error()


@test
def an_empty_node_joins_no_cluster_that_was_left_behind():
    east, standby = east_and_standby(3)
    standby.terminate()
    take_over(standby, east)
    withdraw(east)
    standby.pause()
    new = Server(start=False, cluster_port=ports.take(), cluster_secret="secret", cores=1, join=" ".join(map(address, [*east, standby])))
    new.launch()
    wait_for("it says why it waits", lambda: "no longer belongs to its cluster" in new.log_text())
    standby.kill()
    standby.start()
    new.wait_ready()
    wait_for("it has joined the new cluster", lambda: members(standby, 2))


@test
def an_empty_node_tells_of_two_clusters():
    clusters = [cluster(2, partitions=1, cores=1) for _ in range(2)]
    for _, second in clusters:
        second.kill()  # so that neither lets it in
    new = Server(start=False, cluster_port=ports.take(), cluster_secret="secret", join=" ".join(address(first) for first, _ in clusters))
    new.launch()
    wait_for("it warns", lambda: "This node joins the first that lets it in" in new.log_text())
    new.kill()


@test
def a_rehearsal_leaves_the_old_cluster_serving():
    east, standby = east_and_standby(3)
    with east[0].client() as c:
        c("SET", "k", "of both")
        equal(c("WAIT", 3, 0), 3)
    standby.terminate()
    [(code, report)] = meet([standby], "--recover", "--rehearsal", "--survivors")
    assert code == 1 and "This is a rehearsal" in report and "end those that still run" not in report, report
    recover_in_place([standby], "--rehearsal")
    assert "this cluster is a rehearsal" in standby.log_text()
    equal(standby.client()("GETSET", "k", "rehearsed"), b"of both")
    for each in east:
        wait_for("it has met the rehearsal", lambda each=each: "belongs to cluster" in each.log_text())
        assert "was removed" not in each.log_text()
        equal(each.client()("GET", "k"), b"of both")


@test
def a_rehearsal_on_a_copy_leaves_the_standby_in_its_cluster():
    east, standby = east_and_standby(3)
    with east[0].client() as c:
        c("SET", "k", "of both")
        equal(c("WAIT", 3, 0), 3)
        standby.terminate()
        copy = Server(start=False, cluster_port=ports.take(), cluster_secret="secret", zone="west", cores=1)
        shutil.copytree(standby.directory, copy.directory, dirs_exist_ok=True)
        standby.start()
        recover_in_place([copy], "--rehearsal")
        equal(copy.client()("GETSET", "k", "rehearsed"), b"of both")
        equal([c("GETSET", "k", "later"), c("WAIT", 3, 20_000)], [b"of both", 3])


if __name__ == "__main__":
    main()
