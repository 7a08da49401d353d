#!/usr/bin/env python3
"""A server notices new certificates by itself, and tells when they expire."""

# also under: asan tsan

import shutil
import signal
import ssl
import subprocess
import time
from pathlib import Path

from encrypted import TlsServer, flags
from harness import ROOT, Server, equal, main, ports, temp_dir, test, wait_for
from nodes import cluster, leader_of, others
from web import get

DAY_S = 86400


def issue(folder: Path, days=825) -> Path:
    """Makes server.crt there, with a new CA if the folder has none."""
    words = [ROOT / "utils/certificates", folder, "node", "server", "--days", str(days), "--replace"]
    subprocess.run(words, check=True, capture_output=True)
    return folder


def mount(volume: Path, issued: Path, *authorities: Path) -> Path:
    """Replaces the files of `volume` as a kubelet does: they are links into a folder, whose own link is swapped."""
    folder = temp_dir()
    for name in ("server.crt", "server.key"):
        shutil.copy2(issued / name, folder)
    (folder / "ca.crt").write_text("".join((one / "ca.crt").read_text() for one in authorities or [issued]))
    (volume / "..new").symlink_to(folder)
    (volume / "..new").replace(volume / "..data")
    for file in folder.iterdir():
        if not (volume / file.name).is_symlink():
            (volume / file.name).symlink_to(f"..data/{file.name}")
    return volume


def days_left(server: Server) -> int:
    with server.client() as c:
        return round((int(c.info("server")["tls_certificate_expiry_time"]) - time.time()) / DAY_S)


def renewals(server: Server) -> int:
    return server.log_text().count("files have changed: certificates were read anew")


@test
def new_files_are_used_and_broken_ones_are_not():
    issued = issue(temp_dir(), days=30)
    volume = mount(temp_dir(), issued)
    server = TlsServer(volume, http_port=ports.take())
    with server.tls("server") as client:
        equal(days_left(server), 30)
        mount(volume, issue(issued, days=90))
        wait_for("the new certificate", lambda: days_left(server) == 90)
        with server.tls("server") as new:
            shown = new.socket.getpeercert()
        page = get(server.options["http_port"], "/metrics")[2]
        for name, field in (("start", "notBefore"), ("expiry", "notAfter")):
            assert f"\nholdfast_tls_certificate_{name}_timestamp_seconds {ssl.cert_time_to_seconds(shown[field])}\n" in page
        # Written in place, and the key long after its certificate.
        shutil.copy(issue(issued, days=60) / "server.crt", volume / "server.crt")
        wait_for("a complaint", lambda: "files have changed: certificates stay as they were" in server.log_text())
        equal(days_left(server), 90)
        shutil.copy(issued / "server.key", volume / "server.key")
        wait_for("the next one", lambda: days_left(server) == 60)
        equal([renewals(server), client("PING")], [2, "PONG"])


@test
def an_interval_of_zero_leaves_new_files_alone():
    issued = issue(temp_dir(), days=30)
    never, slow = TlsServer(issued, tls_auto_reload_interval=0), TlsServer(issued, tls_auto_reload_interval=4)
    issue(issued, days=90)
    wait_for("a server with twice the default's interval has them", lambda: days_left(slow) == 90)
    equal(days_left(never), 30)


@test
def an_expired_certificate_is_taken_only_by_a_signal():
    issued = issue(temp_dir(), days=30)
    server = TlsServer(issued)
    for words in ("-x509toreq -in server.crt -key server.key -out request", "-req -in request -CA ca.crt -CAkey ca.key -days 0 -out expired.crt"):
        subprocess.run(["openssl", "x509", *words.split()], cwd=issued, check=True, capture_output=True)
    (issued / "expired.crt").replace(issued / "server.crt")
    wait_for("a complaint", lambda: "certificates stay as they were: a new one has expired" in server.log_text())
    equal(days_left(server), 30)
    server.process.send_signal(signal.SIGHUP)
    wait_for("it is taken", lambda: days_left(server) == 0)


@test
def the_expiry_is_that_of_the_ca_if_it_comes_first():
    equal(days_left(TlsServer(issue(temp_dir(), days=9000))), 3650)
    with Server().client() as c:
        equal(c.info("server")["tls_certificate_expiry_time"], "0")


@test
def a_cluster_changes_its_ca_in_three_steps():
    old, new = issue(temp_dir()), issue(temp_dir())
    volume = mount(temp_dir(), old)
    nodes = cluster(tls_cluster="yes", **flags(volume))
    for count, files in enumerate([(old, old, new), (new, old, new), (new, new)], 1):
        mount(volume, *files)
        wait_for("all have read them", lambda count=count: all(renewals(each) == count for each in nodes))
    # Its new links show that the others know the new CA.
    follower = others(nodes, leader_of(nodes))[0]
    follower.kill()
    with follower.start().client() as c:
        wait_for("it takes writes", lambda: c.ask("SET", "k", "v") == "OK")


main()
