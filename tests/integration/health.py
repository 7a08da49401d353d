#!/usr/bin/env python3
"""What others see of a node from outside: health checks, the notes to systemd, the log."""

import os
import shutil
import socket
import subprocess

from encrypted import TlsServer, certificates
import server_faults
from harness import BINARY, PATIENCE, ROOT, Server, clean_environment, equal, main, ports, temp_dir, test, wait_for
from nodes import cluster, leader_of, others, paused
from slots import key_of


def ping(*arguments, environment=None) -> subprocess.CompletedProcess:
    return subprocess.run(
        [BINARY, "--ping", *map(str, arguments)],
        capture_output=True,
        text=True,
        timeout=10 * PATIENCE,
        env={**clean_environment(), **(environment or {})},
        check=False,
    )


def healthy(server: Server, *arguments) -> bool:
    done = ping("--port", server.port, *arguments)
    server_faults.check(done.returncode, done.stdout + done.stderr)
    return done.returncode == 0


# --- Health checks ------------------------------------------------------------------------------


@test
def a_health_check_needs_no_password():
    server = Server(requirepass="secret", bind="0.0.0.0")
    for arguments in [("--port", server.port), (f"--port={server.port}", "--bind", "0.0.0.0")]:
        found = ping(*arguments)
        equal((found.returncode, found.stderr), (0, ""))
    found = ping("--ready", environment={"HOLDFAST_PORT": str(server.port)})
    equal((found.returncode, found.stdout), (0, "ready\n"))
    with server.client() as c:
        equal(c("CLUSTER", "READY"), "OK")
        assert c.error("CLUSTER", "INFO").startswith("NOAUTH")
    equal(server.terminate(), 0)
    for arguments in [(), ("--ready",)]:
        found = ping("--port", server.port, *arguments)
        equal((found.returncode, found.stdout), (1, ""))
        assert "refused" in found.stderr and len(found.stderr.splitlines()) == 1, found.stderr


@test
def a_health_check_of_a_process():
    server = Server()

    def check(pid, *flags: str) -> tuple[int, str]:
        command = [BINARY, "--ping", *flags, "--pid", str(pid)]
        done = subprocess.run(command, capture_output=True, text=True, timeout=60, env=clean_environment(), check=False)
        return done.returncode, (done.stdout + done.stderr).strip()

    equal(check(server.pid), (0, "PONG"))
    equal(check(server.pid, "--ready"), (0, "ready"))
    equal(check(os.getpid()), (0, "PONG"), "as an init, this process stands for the server below it")
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as other:
        equal(check(other.pid), (1, f"holdfast: flag --pid: process {other.pid} is no holdfast"))
    equal(check("x"), (1, "holdfast: flag --pid: 'x' is no process id"))


@test
def a_health_check_of_what_does_not_answer():
    server = Server()
    server.process.send_signal(19)
    found = ping("--port", server.port)
    equal(found.returncode, 1)
    assert "no answer in" in found.stderr, found.stderr
    server.process.send_signal(18)
    wait_for("it answers again", lambda: healthy(server, "--ready"))
    equal(ping("--port", ports.take(), "--bogus").returncode, 1)


@test
def a_health_check_by_tls():
    for options in [{}, {"tls_auth_clients": "no", "tls_ca_cert_file": ""}]:
        folder = certificates()
        # A server's certificate isn't always good for a client.
        shown = {"tls_client_cert_file": folder / "client.crt", "tls_client_key_file": folder / "client.key"}
        server = TlsServer(folder, start=False, port=0, **(options or shown))
        server.launch()
        wait_for("it answers", lambda: server.takes("client"))
        words = server.command()[1:]
        equal(ping(*words).returncode, 0, ping(*words).stderr)
        equal(ping(*words, "--ready").stdout, "ready\n")


@test
def a_server_lives_whatever_has_become_of_its_certificates():
    for protocol in ("TLSv1.2", "TLSv1.3"):
        folder = certificates()
        options = {"tls_auth_clients": "optional", "tls_auto_reload_interval": 0, "tls_protocols": protocol}
        server = TlsServer(folder, start=False, port=0, **options)
        server.launch()
        wait_for("it answers", lambda server=server: server.takes("client"))
        words = server.command()[1:]
        shutil.copytree(certificates(), folder, dirs_exist_ok=True)  # of another CA
        equal([ping(*words).returncode, ping(*words, "--ready").returncode], [0, 1])
        (folder / "server.key").write_text("nonsense")
        done = ping(*words, "--ready")
        assert done.stdout == "ready\n" and "tls-key-file" in done.stderr, done.stderr
        with paused(server):
            equal(ping(*words).returncode, 1)


@test
def nodes_are_ready_while_a_script_runs():
    nodes = cluster(partitions=2, busy_reply_threshold=600_000)
    clients = [node.client() for node in nodes]
    for c in clients:
        wait_for("it is ready", lambda c=c: c.ask("CLUSTER", "READY") == "OK")
    leader = leader_of(nodes)
    script, admin = leader.client(), leader.client()
    script.send("EVAL", "while true do end", 1, key_of(0, 2))
    wait_for("the script runs", lambda: str(admin.ask("FUNCTION", "STATS")).startswith("BUSY"))
    for c in clients:
        wait_for("it is still ready", lambda c=c: c.ask("CLUSTER", "READY") == "OK")
    equal(admin("SCRIPT", "KILL"), "OK")


@test
def a_node_without_a_majority_answers_and_is_not_ready():
    nodes = cluster(partitions=3)
    for node in nodes:
        wait_for("it is ready", lambda node=node: healthy(node, "--ready"))
    leader = leader_of(nodes)
    for node in others(nodes, leader):
        node.kill()
    wait_for("the leader isn't ready", lambda: not healthy(leader, "--ready"))
    assert healthy(leader), "it lives"
    follower = others(nodes, leader)[0]
    follower.start()
    for node in (leader, follower):
        wait_for("it is ready again", lambda node=node: healthy(node, "--ready"))


# --- systemd and containers ---------------------------------------------------------------------


class Manager:
    """What systemd hears from a service."""

    def __init__(self, abstract=False):
        self.name = f"@holdfast-test-{os.getpid()}" if abstract else str(temp_dir() / "notify")
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(self.name.replace("@", "\0"))
        self.socket.settimeout(30 * PATIENCE)

    def hears(self) -> str:
        return self.socket.recv(4096).decode()


@test
def systemd_is_told():
    for abstract in (False, True):
        manager = Manager(abstract)
        server = Server(start=False)
        server.launch({"NOTIFY_SOCKET": manager.name})
        equal(manager.hears(), "READY=1\nSTATUS=Serves clients")
        with server.client() as c:
            equal(c("PING"), "PONG")
        server.process.terminate()
        equal(manager.hears(), "STOPPING=1")
        equal(server.wait_exit(), 0)


@test
def systemd_does_not_wait_for_other_nodes():
    manager = Manager()
    own, other = ports.take(), ports.take()
    server = Server(start=False, cluster_port=own, cluster_secret="secret", cluster_nodes=f"127.0.0.1:{own} 127.0.0.1:{other}")
    server.launch({"NOTIFY_SOCKET": manager.name})
    equal(manager.hears(), "READY=1\nSTATUS=Waits for other nodes")
    server.kill()


@test
def the_units_hand_over_files_and_renew_them():
    private, copies = temp_dir(), temp_dir()
    files = ROOT / "utils/service-files"

    def renew():
        subprocess.run([files, private, copies], check=True, timeout=60)
        return {path.name: path.read_text() for path in copies.iterdir()}

    equal(renew(), {})
    (private / "server.key").write_text("old")
    (private / "users.acl").write_text("user a")
    equal(renew(), {"server.key": "old", "users.acl": "user a"})
    (private / "server.key").write_text("new")
    (private / "users.acl").unlink()
    equal(renew(), {"server.key": "new"})
    equal((copies / "server.key").stat().st_mode & 0o777, 0o400)
    for unit in (ROOT / "utils").glob("*.service"):
        lines = unit.read_text().splitlines()
        for line in ("Type=notify", "StartLimitIntervalSec=0", "ExecReload=/bin/kill -HUP $MAINPID"):
            assert line in lines, f"{unit.name}: {line}"


@test
def the_image_listens_to_all_and_is_protected():
    lines = (ROOT / "utils/Dockerfile").read_text().splitlines()
    environment = dict(line.removeprefix("ENV ").split("=") for line in lines if line.startswith("ENV "))
    command = [BINARY, "--print-config"]
    shown = subprocess.run(command, capture_output=True, text=True, timeout=60, env={**clean_environment(), **environment}, check=True)
    options = shown.stdout.splitlines()
    assert "bind: 0.0.0.0" in options, shown.stdout[:3000]
    assert "protected-mode: yes" in options or "protected-mode: no" not in options


main()
