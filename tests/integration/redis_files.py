#!/usr/bin/env python3
"""What people bring along from Redis and Valkey: configuration files, ACL files, flags and payloads."""

import contextlib
import subprocess
import time
from pathlib import Path

from harness import BINARY, ROOT, Client, Server, clean_environment, equal, long, main, ports, skip, temp_dir, test, wait_for
from redis_servers import dump_payload

# What CONFIG GET * of Redis 8.8 and of Valkey 9.1 has beyond Redis 7.4, and what older files still have.
NEWER = """
    active-defrag-cycle-us=500 aof-load-corrupt-tail-max-size=0 array-slice-size=4096 array-sparse-kmax=10 array-sparse-kmin=5
    availability-zone=a cluster-announce-client-ipv4= cluster-announce-client-ipv6= cluster-announce-client-port=0
    cluster-announce-client-tls-port=0 cluster-blacklist-ttl=60 cluster-compatibility-sample-ratio=0
    cluster-config-save-behavior=sync cluster-databases=1 cluster-manual-failover-timeout=5000
    cluster-slot-migration-handoff-max-lag-bytes=1048576 cluster-slot-migration-log-max-len=1000
    cluster-slot-migration-write-pause-timeout=10000 cluster-slot-stats-enabled=no commandlog-execution-slower-than=10000
    commandlog-large-reply-max-len=128 commandlog-large-request-max-len=128 commandlog-reply-larger-than=1048576
    commandlog-request-larger-than=1048576 commandlog-slow-execution-max-len=128 dual-channel-replication-enabled=no
    extended-redis-compatibility=no hash-seed= hide-user-data-from-log=yes import-mode=no key-memory-histograms=no
    list-max-ziplist-entries=512 list-max-ziplist-value=64 log-format=legacy log-timestamp-format=legacy lookahead=16
    lua-replicate-commands=yes maxmemory-eviction-tenacity=10 mptcp=no prefetch-batch-max-size=16 primaryauth= primaryuser=
    rdb-version-check=strict rdma-bind= rdma-completion-vector=-1 rdma-port=0 rdma-rx-size=1048576 repl-mptcp=no
    replica-full-sync-buffer-limit=0 slot-migration-max-failover-repl-bytes=0 slowlog-entry-max-argc=32
    slowlog-entry-max-string-len=128 stream-idmp-duration=100 stream-idmp-maxsize=100 tls-auth-clients-user=off
    tls-auto-reload-interval=0 unixsocketgroup= vset-force-single-threaded-execution=no
"""


def run(*words, environment=None) -> subprocess.CompletedProcess:
    variables = {**clean_environment(), **(environment or {})}
    return subprocess.run([BINARY, *map(str, words)], capture_output=True, text=True, timeout=60, env=variables, check=False)


def check(*words, environment=None) -> tuple[int, str]:
    done = run("--check-config", "--dir", temp_dir(), *words, environment=environment)
    return done.returncode, done.stderr


def printed(name: str, *words) -> str:
    """An option's value after these flags."""
    done = run("--print-config", *words)
    equal(done.returncode, 0, done.stderr)
    (line,) = (line for line in done.stdout.splitlines() if line.startswith(f"{name}:"))
    return line.split(":", 1)[1].strip().strip("'\"")


def written(*lines: str, name="redis.conf") -> Path:
    file = temp_dir() / name
    file.write_text("".join(f"{line}\n" for line in lines))
    return file


def are_taken(options: dict[str, str]) -> None:
    """As lines of a file, and as flags."""
    code, said = check(written(*(f"{name} {value or chr(34) * 2}" for name, value in options.items())))
    equal(code, 0, said)
    code, said = check(*(word for name, value in options.items() for word in (f"--{name}", value)))
    equal(code, 0, said)


@contextlib.contextmanager
def other_server(program: str, *lines: str):
    """A client of that server, and its configuration file."""
    port = ports.take()
    file = written("bind 127.0.0.1", f"port {port}", f"dir {temp_dir()}", 'save ""', *lines)
    process = subprocess.Popen([program, file], stdout=subprocess.DEVNULL)

    def connect():
        with contextlib.suppress(OSError):
            return Client(port)

    try:
        with wait_for(f"{program} to listen", connect) as c:
            yield c, file
    finally:
        process.kill()
        process.wait()


def takes_all_of(program: str) -> None:
    """Its options, and the files that it writes."""
    alice = ("ACL", "SETUSER", "alice", "on", ">wonder", "~a*", "+@read", "(~b* +set)")
    with other_server(program) as (c, file):
        found = [word.decode() for word in c("CONFIG", "GET", "*")]
        are_taken(dict(zip(found[::2], found[1::2])))
        c(*alice)
        c("CONFIG", "REWRITE")
    acl = written(name="users.acl")
    with other_server(program, f"aclfile {acl}") as (c, _):
        c(*alice)
        c("ACL", "SAVE")
    for options in ({"config": file}, {"aclfile": acl}):
        with Server(**options).client(user="alice", password="wonder") as c:
            equal((c("GET", "a"), c("SET", "b", 1), c.error("SET", "a", 1)[:6]), (None, "OK", "NOPERM"))


@test
def all_of_debians_redis_is_taken():
    takes_all_of("redis-server")


@long
@test(600)
def all_of_the_newest_redis_and_valkey_is_taken():
    missing = []
    for program, version in (("redis-server", "8.8"), ("valkey-server", "9.1")):
        found = subprocess.run([ROOT / "utils/other-server", program, version], capture_output=True, text=True, check=False)
        if found.returncode == 3:
            missing.append(f"{program} {version}")
            continue
        equal(found.returncode, 0, found.stderr)
        takes_all_of(found.stdout.splitlines()[-1])
    if missing:
        skip(f"there is no micromamba, which would install {' and '.join(missing)}")


@test
def directives_of_newer_servers_are_taken():
    are_taken(dict(word.split("=") for word in NEWER.split()))
    code, said = check(written("bind 127.0.0.1", "array-slice-size 4096", "list-max-ziplist-entries 512"))
    assert code == 0 and "have no effect: array-slice-size (there are no arrays); list-max-ziplist-entries (" in said, said
    file = written("primaryuser mover", "primaryauth secret", "commandlog-execution-slower-than 7", "commandlog-slow-execution-max-len 8")
    with Server(config=file).client() as c:
        names = ("masteruser", "masterauth", "slowlog-log-slower-than", "slowlog-max-len")
        equal([c.config(name) for name in names], ["mover", "secret", "7", "8"])


@test
def a_protection_that_is_missing_ends_the_start():
    for words in ([written("import-mode yes")], ["--import-mode", "yes"], [written("import-mode: yes", name="holdfast.yaml")]):
        code, said = check(*words)
        assert code == 1 and "keys expire" in said and "did you mean" not in said, said


@test
def flags_are_taken_as_lines():
    code, said = check("--lazyfree-lazy-eviction", "yes", "--io-threads=4", "--oom-score-adj-values", 0, 200, 800)
    equal((code, len(said.splitlines())), (0, 1), said)
    assert all(name in said for name in ("lazyfree-lazy-eviction (", "io-threads (use cores)", "oom-score-adj-values (")), said
    equal(printed("save", "--save", 900, 1, "--save", "300 10"), "900 1 300 10")
    equal(printed("save", written("save 60 1"), "--save", 900, 1, "--save", "", "--save", 30, 2), "30 2")
    for nothing in ("--save", '--save ""'):
        equal(printed("save", written("save 60 1"), nothing, "--timeout", 1), "")
    equal(printed("maxmemory", "--maxmemory 2gb"), "2gb")
    equal(printed("requirepass", '--requirepass "a=b c"'), "a=b c")
    more = written("timeout 30")
    equal([printed("timeout", *words) for words in (["--timeout", 1, "--include", more], ["--include", more, "--timeout", 1])], ["30", "1"])
    # A directive without effect swallows neither a file nor a word that was meant otherwise.
    equal(printed("timeout", "--io-threads", 4, more), "30")
    for words, cause in (
        (["--io-threads", 4, "requirepass", "x"], "options begin with --"),
        (["--io-threads"], "a value is missing"),
        (["--rename-command", "FLUSHALL"], "needs a command and its new name"),
        (["--sentinel"], "use cluster-port"),
        (["--requirepas hunter2"], "flag --requirepas: "),
    ):
        code, said = check(*words)
        assert code == 1 and cause in said and "hunter2" not in said, said


@test
def flags_add_users_and_renamed_commands_to_those_of_the_file():
    file = written("user alice on >first ~* +@all", "user bob on >old ~* +@all", 'rename-command FLUSHALL ""')
    server = Server(start=False, config=file)
    flags = ["--user", "bob", "on", ">secret-1", "~*", "+@all", "-set", "--user carol on '>secret 2' +ping"]
    flags += ["--rename-command", "FLUSHDB", "", "--rename-command KEYS ''", "--primaryauth secret-5"]
    words = server.command() + flags
    server.command = lambda **_: words
    server.start()
    with server.client() as c:
        equal(c.config("disabled-commands"), "flushall flushdb keys")
        equal(c.error("FLUSHDB")[:6], "NOPERM")
        equal(c.error("AUTH", "bob", "old")[:9], "WRONGPASS")
        equal([c("AUTH", *login) for login in (("alice", "first"), ("carol", "secret 2"), ("bob", "secret-1"))], ["OK"] * 3)
        equal(c.error("SET", "k", "v")[:6], "NOPERM")
    shown = Path(f"/proc/{server.pid}/cmdline").read_text() + server.log_text()
    assert "secret-" not in shown and "secret 2" not in shown, shown
    # A container's health check reads what is left of the flags.
    done = run("--ping", "--pid", server.pid)
    equal(done.returncode, 0, done.stderr)


@test
def what_is_etcds_gets_a_hint():
    for words in (
        ["--name", "a"],
        ["--listen-client-urls=http://127.0.0.1:2379"],
        [written("listen-client-urls: http://127.0.0.1:2379", name="etcd.yml")],
        [written("client-transport-security:", "  cert-file: a", name="etcd.yml")],
    ):
        code, said = check(*words)
        assert code == 1 and "etcd-port" in said, said


@test
def messages_name_the_cause():
    everywhere = written("protected-mode no", "requirepass secret")
    code, said = check(everywhere)
    assert code == 0 and "no bind" in said and "127.0.0.1 only" in said, said
    equal(check(everywhere, "--bind", "127.0.0.1"), (0, ""))
    equal(check(everywhere, environment={"HOLDFAST_BIND": "127.0.0.1"}), (0, ""))
    equal(printed("bind", written("bind ::1")), "::1")
    code, said = check(written("server-threads 2", "port 6379"))
    assert code == 1 and ":1: unknown directive 'server-threads'" in said and "colon" not in said, said


@test
def users_of_valkey_are_read():
    acl = written("user default on nopass ~* &* alldbs +@all", "user a on >a ~a* alldbs +get (~b* alldbs +set)", name="users.acl")
    with Server(aclfile=acl).client() as c:
        equal(c("ACL", "DRYRUN", "a", "SET", "b", 1), "OK")
        users = c("ACL", "LIST")
        # Nodes of earlier releases read this text.
        assert b"alldbs" not in b" ".join(users), users
        for rule in ("db=0,1", "resetdbs"):
            acl.write_text(f"user a on {rule} ({rule} +get)\n")
            c("ACL", "LOAD")
            users = c("ACL", "LIST")
            equal(users[0].decode().count(rule), 2)
        acl.write_text("user a on  >two hunter2\n")
        said = c.error("ACL", "LOAD")
        assert "rule 3 of the user 'a'" in said and "hunter2" not in said, said
        equal(c("ACL", "LIST"), users)


def of_keydb(value: bytes, *fields: tuple[str, object]) -> bytes:
    """A payload of version 9, with auxiliary fields behind the value."""
    for field in fields:
        value += b"\xfa" + b"".join(bytes([len(str(text))]) + str(text).encode() for text in field)
    return dump_payload(value, 9)


@test
def elements_of_keydb_keep_their_times():
    def expires(name: str, at_ms):
        return ("keydb-subexpire-key", name), ("keydb-subexpire-when", at_ms)

    later = int(time.time() + 10_000) * 1000
    # One has passed, one is of an element that was removed, and one comes twice.
    fields = [*expires("a", later), *expires("c", 5), *expires("gone", later), *expires("a", later + 1), ("mvcc-tstamp", 123)]
    members = b"\x02\x03\x01a\x01b\x01c"
    server = Server()
    with server.client() as c:
        equal(c("RESTORE", "set", 0, of_keydb(members, *fields)), "OK")
        equal(c("RESTORE", "hash", 0, of_keydb(b"\x04\x03\x01a\x01x\x01b\x01y\x01c\x01z", *fields)), "OK")
        equal(c("RESTORE", "sorted", 0, of_keydb(b"\x03\x01\x01a\x011", *fields)), "OK")
        for wrong in ([fields[0]], [fields[1]], expires("a", "soon"), [("other", 1)]):
            equal(c.error("RESTORE", "wrong", 0, of_keydb(members, *wrong)), "ERR Bad data format")
    for _ in range(2):
        with server.client() as c:
            equal(sorted(c("SMEMBERS", "set")), [b"a", b"b"])
            equal(c("SPEXPIRETIME", "set", "MEMBERS", 2, "a", "b"), [later, -1])
            equal(c("HPEXPIRETIME", "hash", "FIELDS", 3, "a", "b", "c"), [later, -1, -2])
            equal(c("ZRANGE", "sorted", 0, -1), [b"a"])
        server.restart()


@test
def a_client_of_another_database_is_told_of_no_cluster():
    with Server().client() as c:
        for db, enabled in ((0, "1"), (3, "0"), (0, "1")):
            c("SELECT", db)
            equal((c.info("cluster")["cluster_enabled"], c.info()["cluster_enabled"]), (enabled, enabled))


if __name__ == "__main__":
    main()
