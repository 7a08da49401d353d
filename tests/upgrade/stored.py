#!/usr/bin/env python3
"""This build opens what each release has left on disk (recordings.py). It needs none of their programs."""

import sys
from collections.abc import Callable
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "integration"))

from backups import restore  # noqa: E402
from harness import Server, equal, main, ports, temp_dir, test, wait_for  # noqa: E402
from nodes import members, voters  # noqa: E402
from recordings import CLUSTER_VERSION, RELEASES, Recording, cluster_version, wait_until_serving  # noqa: E402
from shapes import settled, shape  # noqa: E402

# The first release made neither backups nor archives.
WITH_BACKUPS = RELEASES[1:]


def for_each(releases: tuple[str, ...]):
    """Registers a test for each of the releases."""

    def register(function: Callable[[Recording], None]) -> None:
        for release in releases:

            def one(release=release):
                function(Recording(release))

            one.__name__ = f"{function.__name__}_{release}"
            test(one)

    return register


def still_work(server: Server, expected: dict, is_restored=False) -> None:
    """Checks what only a login or a write can show. The contents differ afterwards."""
    parts = [part for part in ("early", "late") if f"0 ACL GETUSER {part}" in expected["contents"]]
    assert parts
    for part in parts:
        with server.client(user=part, password="password") as c:
            equal(c("GET", f"{part}:number"), b"-12345")
            assert c.error("GET", "other").startswith("NOPERM")
        if f"20 GETREV {part}:high" in expected["contents"]:
            with server.client(user=f"{part}-limited", password="password", db=20) as c:
                equal(c("GET", f"{part}:high"), part.encode())
                assert c.error("SELECT", 0).startswith("NOPERM")
        with server.client() as c:
            number = c("SEQNEXT", f"{part}:sequence")
            assert number > 6 if is_restored else number == 6, number
            assert c.error("SET", f"{part}:fenced", "v", "FENCE", 1).startswith("FENCED")
            lock = f"{{a}}{part}:lock"
            token = expected["contents"][f"0 LOCKINFO '{lock}'"]["token"]
            equal(c("LOCK", lock, "other", 60_000), None)
            equal(c("LOCK", lock, "owner", 60_000), token)
            equal(c("UNLOCK", lock, "owner"), 1)
            assert c("LOCK", lock, "other", 60_000) > token
    locks_end_with_their_sessions(server, expected["sessions"])


def locks_end_with_their_sessions(server: Server, sessions: dict[str, list[str]]) -> None:
    held = {lock for locks in sessions.values() for lock in locks}
    with server.client() as c:
        # So the partitions have asked each other, and none has said that a session is over.
        wait_for("all leases are known", lambda: all(c("PTTL", lock) > 500_000 for lock in held))
        for session, locks in sessions.items():
            equal({lock for lock in held if c("EXISTS", lock)}, held)
            # Unlike SESSION CLOSE this leaves the locks of other partitions to these.
            equal(c("DEL", session), 1)
            wait_for("its locks end", lambda locks=locks: not any(c("EXISTS", lock) for lock in locks))
            held -= set(locks)


@for_each(RELEASES)
def a_killed_node_opens(recording):
    server = recording.server_on(recording.unpack("node"))
    recording.check(server, "node")
    still_work(server, recording.expected["node"])


@for_each(RELEASES)
def a_killed_node_is_split_merged_and_restarted(recording):
    server = recording.server_on(recording.unpack("node"))
    with server.client() as c:
        for partition, _, _ in shape(server):
            c("CLUSTER", "SPLIT", partition)
        settled(server)
        recording.check(server, "node")
        # The second pair has halves of two former partitions.
        for place in (-2, 1):
            equal(c("CLUSTER", "MERGE", shape(server)[place][0]), "OK")
    settled(server)
    recording.check(server, "node")
    recording.check(server.restart(), "node")
    still_work(server, recording.expected["node"])


def come_up(recording: Recording, first: list[Server], third: Server) -> None:
    for node in first:
        node.launch()
    for node in first:
        node.wait_ready()
    for node in first:
        recording.check(node, "cluster")
        with node.client(db=9) as c:
            equal(c.ask("JSON.SET", "new", "$", "[1]"), "OK", "a new format while the third node is away")
    third.start()
    recording.check(third, "cluster")
    with third.client(db=9) as c:
        equal(c("JSON.GET", "new"), b"[1]")


def copies_are_equal(nodes: list[Server]) -> None:
    def compared() -> list[dict] | None:
        results = c("CLUSTER", "CHECK")
        assert all(result[b"status"] != b"different" for result in results), results
        is_complete = all(result[b"status"] == b"equal" and len(result[b"copies"]) == len(nodes) for result in results)
        return results if is_complete else None

    with nodes[0].client(resp=3) as c:
        results = wait_for("all copies are compared", compared)
    assert len(results) >= len(shape(nodes[0])), results


def version_rises(nodes: list[Server]) -> None:
    wait_for("the version is raised", lambda: {cluster_version(node) for node in nodes} == {CLUSTER_VERSION})


@for_each(RELEASES)
def a_killed_cluster_comes_up_without_its_leader(recording):
    with recording.cluster() as by_role:
        nodes = list(by_role.values())
        come_up(recording, [by_role["follower"], by_role["behind"]], by_role["leader"])
        copies_are_equal(nodes)
        version_rises(nodes)
        still_work(by_role["behind"], recording.expected["cluster"])


@for_each(RELEASES)
def a_killed_cluster_comes_up_without_the_node_that_was_behind_and_grows(recording):
    with recording.cluster() as by_role:
        come_up(recording, [by_role["leader"], by_role["follower"]], by_role["behind"])
        # It gets the old records by snapshots.
        address = f"127.0.0.1:{by_role['leader'].options['cluster_port']}"
        by_role["new"] = new = recording.server_on(temp_dir(), cluster_port=ports.take(), cluster_secret="secret", join=address)
        nodes = list(by_role.values())
        wait_for("it is a member", lambda: members(new, len(nodes)) and voters(new, len(nodes)))
        wait_until_serving(new)
        copies_are_equal(nodes)
        recording.check(new, "cluster")
        version_rises(nodes)


@for_each(WITH_BACKUPS)
def a_backup_is_restored(recording):
    server = recording.server_on(restore(recording.unpack("backup"))[0])
    recording.check(server, "backup", ("contents",))
    still_work(server, recording.expected["backup"], is_restored=True)


@for_each(WITH_BACKUPS)
def an_archive_is_restored(recording):
    directory, _ = restore(recording.unpack("backup"), "--until", "latest", "--log-archive-dir", recording.unpack("archive"))
    server = recording.server_on(directory)
    recording.check(server, "archive", ("contents",))
    still_work(server, recording.expected["archive"], is_restored=True)


if __name__ == "__main__":
    main()
