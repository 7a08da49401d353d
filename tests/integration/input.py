#!/usr/bin/env python3
"""Options, variables and files as people write them: what a server makes of them."""

# also under: asan

import hashlib
import os
import subprocess
import time

from harness import BINARY, Server, clean_environment, equal, main, ports, refused_start, skip_part, temp_dir, test, wait_for


def check(*arguments: str, environment=None) -> tuple[int, list[str]]:
    """--check-config: its exit code, and what it says of faults."""
    done = subprocess.run(
        [BINARY, "--check-config", *arguments],
        capture_output=True,
        text=True,
        timeout=60,
        env={**clean_environment(), **(environment or {})},
        check=False,
    )
    return done.returncode, done.stderr.splitlines()


def lines_with(server: Server, text: str) -> list[str]:
    return [line for line in server.log_text().splitlines() if text in line]


@test
def a_node_that_would_announce_every_address_is_warned():
    flags = ["--bind", "0.0.0.0", "--cluster-port", str(ports.take()), "--cluster-secret", "s", "--dir", str(temp_dir())]
    for more, warnings in (([], 1), (["--cluster-announce", "127.0.0.1:17001"], 0)):
        code, lines = check(*flags, "--join", "127.0.0.1:1", *more)
        equal((code, sum("cluster-announce" in line for line in lines)), (0, warnings), str(lines))


@test
def flags_as_people_type_them():
    server = Server(start=False, maxmemory="1.5 GiB", timeout="2min", bind="localhost,::1")
    words = [*server.command(), "--latency_tracking", "off", "--client-output-buffer-limit", "pubsub", "32mb", "8mb", "60"]
    server.command = lambda **_: words
    server.start()
    with server.client() as c:
        equal(c.config("maxmemory"), str(3 << 29))
        equal(c.config("timeout"), "120")
        equal(c.config("latency-tracking"), "no")
        equal(c.config("client-output-buffer-limit").split()[-1], "60")
        # CONFIG SET takes the same forms.
        equal(c("CONFIG", "SET", "maxmemory", "2 gb", "latency-tracking", "true", "timeout", "10s"), "OK")
        equal(c.config("maxmemory"), str(2 << 30))
        equal(c.config("latency-tracking"), "yes")
        equal(c.config("timeout"), "10")


@test
def a_password_in_another_encoding_stops_the_start():
    folder = temp_dir()
    file = folder / "holdfast.yaml"
    raw = "pässword€".encode("cp1252")
    file.write_bytes(b"# Schl\xfcssel\nrequirepass: " + raw + b"\n")
    line = refused_start(["--config", str(file), "--port", str(ports.take()), "--dir", str(folder / "data")])
    assert f"{file}:2: 'requirepass' isn't UTF-8" in line and "ssword" not in line, line
    assert not (folder / "data").exists()
    # Both remedies that the error names.
    by_hash = f"users: user default on #{hashlib.sha256(raw).hexdigest()} ~* &* +@all"
    for text, right, wrong in (("requirepass: pässword€", "pässword€".encode(), raw), (by_hash, raw, "pässword€")):
        file.write_bytes(text.encode())
        with Server(config=file, login={"password": right}).client() as c:
            equal(c("PING"), "PONG")
            assert c.error("AUTH", wrong).startswith("WRONGPASS")


@test
def an_empty_file_means_the_defaults():
    for text in ("", "# nothing\n", "\n\n"):
        file = temp_dir() / "holdfast.yaml"
        file.write_text(text)
        code, lines = check("--config", str(file))
        equal((code, len(lines)), (0, 1), lines)
        assert f"{file}: it sets no option" in lines[0], lines


@test
def what_a_redis_conf_has_renamed_stays_out_of_reach():
    file = temp_dir() / "redis.conf"
    file.write_text('save ""\nrename-command FLUSHALL ""\nrename-command FLUSHDB ""\nrename-command X y\n')
    server = Server(start=False, config=file, requirepass="first", login={"password": "first"}).start()
    refused = "NOPERM User default has no permissions to run the 'flushall' command"
    with server.client() as c:
        equal(c("SET", "k", "v"), "OK")
        equal(c.error("FLUSHALL"), refused)
        equal(c.error("EVAL", "return redis.call('FLUSHALL')", 0)[:3], "ERR")
        equal(c("ACL", "SETUSER", "admin", "on", ">admin", "+@all", "~*", "&*"), "OK")
        with server.client(user="admin", password="admin") as admin:
            equal(admin("CONFIG", "GET", "disabled-commands"), [b"disabled-commands", b"flushall flushdb"])
            # Another password is no reason for other rights.
            equal(admin("CONFIG", "SET", "requirepass", "second"), "OK")
            with server.client(password="second") as again:
                equal(again.error("FLUSHALL"), refused)
            equal(admin.error("FLUSHALL"), refused.replace("default", "admin"))
            equal(admin("DBSIZE"), 1)
    code, lines = check("--disabled-commands", "flushall nosuch")
    assert code == 1 and "there is no command 'nosuch'" in lines[-1], lines


@test
def an_address_that_the_machine_lacks():
    server = Server(bind="127.0.0.1 -192.0.2.1")
    equal(len(wait_for("it says so", lambda: lines_with(server, "192.0.2.1 of bind is left out"))), 1)
    with server.client() as c:
        equal(c.config("bind"), "127.0.0.1 -192.0.2.1")
        equal(c("CONFIG", "SET", "bind", "127.0.0.1 -192.0.2.2"), "OK")
        equal(c("PING"), "PONG")
    # A port that another process has is no missing address.
    line = refused_start(["--port", str(server.port), "--bind", "-127.0.0.1", "--dir", str(temp_dir() / "data")])
    assert str(server.port) in line, line
    line = refused_start(["--port", str(ports.take()), "--bind", "-192.0.2.1", "--dir", str(temp_dir() / "data")])
    assert "none of the addresses of bind" in line, line


REDIS_CONF = """\
# Redis configuration file example.
bind 127.0.0.1 -::1
port {port}
daemonize no
pidfile {folder}/missing/redis.pid
loglevel notice
logfile ""
databases 16
rdbchecksum yes
dbfilename dump.rdb
dir {folder}/data
requirepass "foo bared"
io-threads 4
appendonly no
appendfsync everysec
save 3600 1 300 100
maxmemory 100mb
user alice on >wonder ~* +@all
"""


@test
def a_redis_conf_is_taken():
    folder = temp_dir()
    server = Server(start=False)
    conf = folder / "redis.conf"
    text = REDIS_CONF.format(port=server.port, folder=folder)
    for written in (text.encode(), b"\xef\xbb\xbf" + text.replace("\n", "\r\n").encode()):
        conf.write_bytes(written)
        server.command = lambda **_: [BINARY, "--config", str(conf)]
        server.log.unlink(missing_ok=True)
        server.start()
        with server.client(password="foo bared") as c:
            equal(c.config("maxmemory"), str(100 << 20))
            equal(c("AUTH", "alice", "wonder"), "OK")
            assert "--print-config" in c.error("CONFIG", "REWRITE")
        equal(len(lines_with(server, "rdbchecksum (")), 1)
        equal(len(lines_with(server, "io-threads (use cores)")), 1)
        equal(len(lines_with(server, "appendonly 'no' has no effect")), 1)
        equal(server.terminate(), 0)
        equal(conf.read_bytes(), written)
    # The same in YAML.
    printed = subprocess.run([BINARY, "--print-config", str(conf)], capture_output=True, env=clean_environment(), check=True)
    yaml = folder / "holdfast.yaml"
    yaml.write_bytes(printed.stdout)
    equal(check(str(yaml)), (0, []))
    conf.write_text(text + "replicaof 127.0.0.1 6379\n")
    assert "Nodes form a cluster" in refused_start([str(conf)])
    conf.write_bytes(text.encode("utf-16"))
    assert "Save it as UTF-8" in refused_start([str(conf)])


@test
def variables_of_a_service_named_holdfast():
    server = Server(start=False)
    server.launch(
        {
            "HOLDFAST_SERVICE_HOST": "10.0.0.1",
            "HOLDFAST_SERVICE_PORT": "6379",
            "HOLDFAST_PORT": "tcp://10.0.0.1:6379",
            "HOLDFAST_PORT_6379_TCP": "tcp://10.0.0.1:6379",
            "HOLDFAST_PORT_6379_TCP_ADDR": "10.0.0.1",
            "HOLDFAST_TIMEOUT": "7",
        }
    )
    server.wait_ready()
    with server.client() as c:
        equal(c.config("timeout"), "7")


@test
def a_client_port_in_join():
    for password in ("", "secret"):
        other = Server(requirepass=password)
        server = Server(start=False, cluster_port=ports.take(), cluster_secret="secret", join=f"127.0.0.1:{other.port}")
        server.launch()
        wait_for("it says so", lambda server=server: lines_with(server, "that is a client port; give the cluster-port"))
        time.sleep(1)  # it goes on dialing five times a second
        equal(len(lines_with(server, "client port")), 1, server.log_text())
        assert "RAFT" not in server.log_text()
        server.kill()


@test
def an_aclfile_that_was_edited():
    path = temp_dir() / "users.acl"
    alice = "user alice on >wonder ~* +@all"
    # Each of them makes the same users.
    for written in (
        alice.encode() + b"\n",
        b"\xef\xbb\xbf# mine\r\n" + alice.encode() + b"\r\n",
        b"# mine\r" + alice.encode() + b"\r",
        alice.replace(" ", "\t").encode(),
    ):
        path.write_bytes(written)
        with Server(aclfile=path).client() as c:
            equal(c("AUTH", "alice", "wonder"), "OK")
    server = Server(aclfile=path)
    with server.client() as c:
        equal(c("ACL", "SETUSER", "bob", "on", ">builder", "~*", "+@all"), "OK")
        equal(c("ACL", "SAVE"), "OK")
    server.restart()
    equal(lines_with(server, "ACL LOAD"), [])
    path.write_text(path.read_text() + "user carol on nopass ~* +get\n")
    server.restart()
    equal(lines_with(server, "ACL LOAD"), [])
    with server.client() as c:
        equal(c("AUTH", "carol", "x"), "OK")
    server.client()("ACL", "DELUSER", "bob")
    server.restart()
    (warning,) = lines_with(server, "ACL LOAD puts")
    assert str(path) in warning, warning
    path.write_bytes(alice.encode("utf-16"))
    with server.client() as c:
        assert "Save it as UTF-8" in c.error("ACL", "LOAD")
        equal(c("AUTH", "carol", "x"), "OK")
    line = refused_start(["--aclfile", str(path), "--port", str(ports.take()), "--dir", str(temp_dir() / "data")])
    assert "Save it as UTF-8" in line and "empty file" not in line, line


@test
def check_config_finds_what_a_start_refuses():
    folder = temp_dir()
    users = folder / "users.acl"
    users.write_text("user alice +nothing\n")
    secret = folder / "closed.acl"
    secret.write_text("")
    secret.chmod(0)
    if os.getuid() == 0:
        skip_part("a file that can't be read", "root can read every file")
    common = ["--port", str(ports.take()), "--dir", str(folder / "data")]
    for arguments, word in (
        (["--tls-port", str(ports.take())], "tls-cert-file"),
        (["--aclfile", str(folder / "missing.acl")], "missing.acl"),
        (["--aclfile", str(users)], "users.acl:1"),
        (["--users", "user alice +nothing"], "alice"),
        (["--join", "127.0.0.1:1"], "cluster-port"),
        (["--bootstrap"], "--found"),
        (["--cluster-port", str(ports.take())], "cluster-secret"),
        (["--port", "0"], "tls-port"),
        (["--dir", str(users)], "users.acl"),
        (["--bind", "192.0.2.1"], "192.0.2.1"),
        *([(["--aclfile", str(secret)], "closed.acl")] if os.getuid() != 0 else []),
    ):
        code, faults = check(*common, *arguments)
        equal((code, len(faults)), (1, 1), f"{arguments}: {faults}")
        assert word in faults[0], faults
        assert word in refused_start([*common, *arguments])
    code, faults = check(*common, "--bootstrap", "--aclfile", str(users), "--tls-port", str(ports.take()))
    equal((code, len(faults)), (1, 3), str(faults))
    # While the server runs whose options they are.
    server = Server()
    equal(check(*server.command()[1:]), (0, []))


main()
