#!/usr/bin/env python3
"""What is configured takes effect, whatever is stored, or the start is refused and --check-config says so before."""

# also under: asan tsan

import subprocess
from pathlib import Path

from backups import restore, take
from harness import Server, clean_environment, equal, main, refused_start, temp_dir, test, wait_for
from nodes import cluster, lead_all, node, node_id, voters
from resp import Client
from rest_server import RestServer

ALL = "~* &* +@all"
ADMIN = {"user": "admin", "password": "pw"}


def file_of(*lines: str, path: Path | None = None) -> Path:
    path = path or temp_dir() / "file"
    path.write_text("".join(f"{line}\n" for line in lines))
    return path


def logs_in(server: Server, *login: str) -> bool:
    with Client(server.port) as c:
        return c.ask("AUTH", *login) == "OK"


def is_open(server: Server) -> bool:
    with Client(server.port) as c:
        return c.ask("PING") == "PONG"


def option(server: Server, name: str) -> str:
    with server.client() as c:
        return c.config(name)


def check(server: Server, **changes) -> tuple[int, str]:
    binary, *flags = server.command(**changes)
    done = subprocess.run([binary, "--check-config", *flags], capture_output=True, text=True, timeout=60, env=clean_environment(), check=False)
    assert "aren't checked" not in done.stderr, done.stderr
    return done.returncode, done.stderr


def is_refused(server: Server, *words: str, **changes) -> None:
    """The start with these options is, and --check-config says so while the server runs and afterwards. It stays stopped."""
    said = [check(server, **changes)]
    equal(server.terminate(), 0)
    said.append(check(server, **changes))
    line = refused_start(server.command(**changes)[1:])
    assert all(word in line for word in words), line
    for code, text in said:
        assert code == 1 and line in text, (text, line)


def forget_reading(server: Server) -> None:
    """As if an earlier release had used the directory."""
    (server.directory / "reading").unlink()


# --- Users and the password


@test
def only_what_was_edited_in_the_file_is_applied():
    lines = {name: f"user {name} on >pw {ALL}" for name in ("admin", "leaked", "renewed", "dropped", "limited")}
    path = file_of(*lines.values())
    for server in (Server(aclfile=path), node(aclfile=path)):
        with server.client() as c:
            c("ACL", "SETUSER", "made", "on", ">pw")
            c("ACL", "DELUSER", "dropped")
            c("ACL", "SETUSER", "limited", "off")
        edited = lines | {"leaked": "", "renewed": "user renewed on >new", "added": "user added on >pw", "default": "user default off"}
        server.login = ADMIN
        server.restart(aclfile=file_of(*edited.values()))
        allowed = [name for name in (*lines, "made", "added") if logs_in(server, name, "pw")]
        equal((allowed, logs_in(server, "renewed", "new"), is_open(server)), (["admin", "made", "added"], True, False))
        # Without its line, the default user stays closed.
        server.restart()
        equal((logs_in(server, "leaked", "pw"), logs_in(server, "added", "pw"), is_open(server)), (True, False, False))


@test
def acl_save_and_load_count_as_readings():
    path = file_of()
    server = Server(aclfile=path)
    with server.client() as c:
        c("ACL", "SETUSER", "saved", "on", ">pw")
        c("ACL", "SAVE")
    server.kill()
    file_of(path=path)
    assert not logs_in(server.start(), "saved", "pw")
    file_of("user loaded on >pw", path=path)
    with server.client() as c:
        c("ACL", "LOAD")
        c("ACL", "SETUSER", "loaded", "off")
    assert not logs_in(server.restart(), "loaded", "pw")


@test
def without_a_last_reading_no_user_is_deleted_or_comes_back():
    path = file_of("user kept on >pw", "user dropped on >pw")
    server = Server(aclfile=path)
    with server.client() as c:
        c("ACL", "SETUSER", "made", "on", ">pw")
        c("ACL", "SETUSER", "default", "-flushall")
    forget_reading(server)
    file_of("user added on >pw", "user dropped on >pw", "user made on >stale", path=path)
    server.restart()
    equal([logs_in(server, name, "pw") for name in ("kept", "made", "added")], [True] * 3)
    server.client()("ACL", "DELUSER", "dropped")
    forget_reading(server)
    server.restart(requirepass="closed")
    equal((logs_in(server, "dropped", "pw"), is_open(server), logs_in(server, "closed")), (False, False, True))


@test
def a_new_requirepass_counts_beside_rules_of_the_default_user():
    server = Server()
    server.client()("ACL", "SETUSER", "default", "-flushall")
    for password in ("first", "second"):
        server.restart(requirepass=password)
    equal((is_open(server), logs_in(server, "first")), (False, False))
    with server.client(password="second") as c:
        assert c.error("FLUSHALL").startswith("NOPERM")
        c("ACL", "SETUSER", "default", ">third")
    # A change of passwords without downtime keeps the old one for a while.
    server.restart(requirepass="third")
    equal((logs_in(server, "second"), logs_in(server, "third")), (True, True))


@test
def a_requirepass_that_a_line_overrides_is_refused():
    path = file_of()
    server = Server(aclfile=path)
    server.client()("ACL", "SAVE")
    is_refused(server, "requirepass wouldn't count", "nopass", requirepass="pw")
    file_of(path=path)
    with server.start(requirepass="old").client(password="old") as c:
        c("CONFIG", "SET", "requirepass", "saved")
        c("ACL", "SAVE")
    assert logs_in(server.restart(requirepass="old"), "saved")
    is_refused(server, "doesn't have it", requirepass="new")


@test
def a_node_without_the_password_or_the_users_opens_nothing():
    closed = {"requirepass": "pw", "users": "user app on >pw", "login": {"password": "pw"}}
    first = node(**closed)
    bare = node(first)
    equal((is_open(bare), logs_in(bare, "pw"), logs_in(bare, "app", "pw")), (False, True, True))
    first.client()("CONFIG", "FORGET", "requirepass")
    wait_for("it has the password again", lambda: logs_in(bare, "pw"))
    # Nor does a founder without them.
    bare = node()
    node(bare, **closed)
    equal((is_open(bare), logs_in(bare, "pw"), logs_in(bare, "app", "pw")), (False, True, True))


@test
def one_nodes_edit_reaches_all_and_a_stale_file_changes_nothing():
    nodes = cluster(3, requirepass="old", users="user leaked on >pw", login={"password": "old"})
    nodes[1].login = {"password": "new"}
    nodes[1].restart(requirepass="new", users="user other on >pw")

    def has_the_edit(server: Server) -> None:
        equal([logs_in(server, *login) for login in (["old"], ["leaked", "pw"], ["new"], ["other", "pw"])], [False, False, True, True])

    nodes[2].login = {}
    nodes[2].restart()
    nodes.append(node(nodes[0], requirepass="old", users="user leaked on >pw"))
    for each in nodes:
        has_the_edit(each)
    has_the_edit(nodes[2].restart(requirepass=""))


@test
def a_restored_backup_keeps_its_password_unless_the_configuration_has_one():
    backup = take(node(requirepass="old", login={"password": "old"}), password="old")
    plain = Server(restore(backup)[0])
    equal((is_open(plain), logs_in(plain, "old")), (False, True))
    server = Server(restore(backup)[0], requirepass="new")
    equal((logs_in(server, "old"), logs_in(server, "new")), (False, True))


# --- Options of the cluster


@test
def all_nodes_evict_by_one_policy():
    first = node()
    odd = node(first, maxmemory_policy="allkeys-lru", cache_databases=1)
    equal((option(odd, "maxmemory-policy"), option(odd, "cache-databases")), ("noeviction", ""))
    wait_for("both vote", lambda: voters(odd, 2))
    odd.restart(maxmemory_policy="volatile-lru")
    equal([option(each, "maxmemory-policy") for each in (first, odd)], ["volatile-lru"] * 2)


@test
def config_rewrite_is_no_edit():
    server = node(config=file_of("maxmemory: 100mb"), cluster_election_timeout=400)  # a start waits 2 s for a leader
    with server.client() as c:
        c("CONFIG", "SET", "maxmemory", "200mb")
        c("CONFIG", "REWRITE")
        c("CONFIG", "SET", "maxmemory", "300mb")
    equal(option(server.restart(), "maxmemory"), str(300 << 20))
    file_of("maxmemory: 400mb", path=server.options["config"])
    equal(option(server.restart(), "maxmemory"), str(400 << 20))


@test
def config_rewrite_writes_no_password_that_the_aclfile_overrides():
    server = Server(config=file_of("maxmemory: 100mb"), aclfile=file_of())
    with server.client() as c:
        c("ACL", "SAVE")
        for password in ("first", "second"):
            c("CONFIG", "SET", "requirepass", password)
            assert "ACL SAVE" in c.error("CONFIG", "REWRITE")
            equal([c("ACL", "SAVE"), c("CONFIG", "REWRITE")], ["OK", "OK"])
    server.restart()
    equal([is_open(server), logs_in(server, "first"), logs_in(server, "second")], [False, False, True])


# --- Directives that restrict


def cannot_flush(c: Client) -> None:
    assert c.error("FLUSHALL").startswith("NOPERM")
    assert "no permissions" in c.error("EVAL", "return redis.call('FLUSHALL')", 1, "k")
    assert str(c.pipeline([("MULTI",), ("FLUSHALL",), ("EXEC",)])[-1]).startswith("EXECABORT")


@test
def a_disabled_command_is_so_for_every_user_and_port():
    server = RestServer(f"{ALL} (+flushall)", config=file_of('rename-command FLUSHALL ""', "rename-command getdel ''"))
    with server.client() as c:
        c("ACL", "SETUSER", "default", "+flushall")
        c("SET", "k", "v")
        cannot_flush(c)
    with server.client(user="web", password="secret") as c:
        cannot_flush(c)
        equal([str(reply)[:6] for reply in c.pipeline([("GETDEL", "k")] * 3)], ["NOPERM"] * 3)
    assert "NOPERM" in str(server.post(["FLUSHALL"]))
    equal(server.client()("DBSIZE"), 1)
    # It has not become a rule of any user.
    equal(server.restart(disabled_commands="").client()("GETDEL", "k"), b"v")
    assert "can't be disabled" in refused_start(["--disabled-commands", "hello"])


@test
def a_command_is_disabled_as_long_as_any_node_names_it():
    nodes = cluster(3)
    nodes[0].client()("ACL", "SETUSER", "admin", "on", ">pw", *ALL.split())
    for each in nodes[1:]:
        each.restart(disabled_commands="flushall")
    nodes[1].restart()
    lead_all(nodes[0], int(option(nodes[0], "partitions")))
    for each in nodes:
        cannot_flush(each.client(**ADMIN))
    nodes[2].restart()
    wait_for("it may run again", lambda: nodes[0].client().ask("FLUSHALL") == "OK")


@test
def other_directives_that_restrict_work_or_are_refused():
    conf = file_of("enable-debug-command no", "enable-protected-configs no", "hide-user-data-from-log yes")
    server = Server(config=conf)
    with server.client() as c:
        c("ACL", "SETUSER", "alice", "on", ">pw", "~payroll*", "+@all")
        c.error("AUTH", "alice", "wrong")
        c("AUTH", "alice", "pw")
        assert c.error("DEBUG", "RELOAD").startswith("NOPERM")
        assert "protected config" in c.error("CONFIG", "SET", "dbfilename", "other.rdb")
        c("FLUSHDB")
    server.restart(enable_debug_command="yes")
    equal(server.client()("DEBUG", "RELOAD"), "OK")
    log = server.log_text()
    assert "ACL SETUSER" in log and "login by auth" in log and "alice" not in log and "payroll" not in log, log
    for line, remedy in (
        ("rename-command CONFIG hidden", "-config"),
        ("enable-debug-command local", "-debug"),
        ("enable-protected-configs local", "'yes' or 'no'"),
        ("min-replicas-to-write 1", "use a cluster"),
    ):
        assert remedy in refused_start(["--config", str(file_of(line))])


# --- Databases


@test
def a_database_is_durable_when_its_option_is_gone():
    server = Server(start=False, partitions=2).start(memory_databases="0 1 2")
    server.client(db=3)("FLUSHDB", "MEMORY")
    with server.client(db=2) as c:
        c("FLUSHDB", "DISK")
        c("SET", "durable", 1)
    restored = restore(take(server))[0]
    server.kill()
    equal(check(server, memory_databases=1)[0], 0)
    equal(option(server.start(memory_databases=1), "memory-databases"), "1 3")
    server.client()("SET", "job", 1)
    server.restart()
    equal((option(server, "memory-databases"), server.client()("GET", "job"), server.client(db=2)("GET", "durable")), ("3", b"1", b"1"))
    # The option has let go of it.
    server.client(db=1)("FLUSHDB", "MEMORY")
    equal(option(server.restart(), "memory-databases"), "1 3")
    equal(option(Server(restored), "memory-databases"), "3")


@test
def in_a_cluster_once_no_node_names_it():
    nodes = cluster(4, memory_databases=1)
    for each in nodes[:3]:
        equal(option(each.restart(memory_databases=""), "memory-databases"), "1")
    nodes[0].client()("SET", "durable", 1)
    nodes[0].client(db=5)("FLUSHDB", "MEMORY")
    equal(option(Server(restore(take(nodes[0]))[0]), "memory-databases"), "5")
    nodes[0].client(db=5)("FLUSHDB", "DISK")
    gone = node_id(nodes[3])
    nodes[3].kill()
    wait_for("it is removed", lambda: nodes[0].client().ask("CLUSTER", "REMOVENODE", gone) == "OK")
    wait_for("it is durable", lambda: option(nodes[0], "memory-databases") == "")
    equal(option(nodes[0].restart(memory_databases=2), "memory-databases"), "2")
    with nodes[0].restart(memory_databases="").client(db=2) as c:
        assert c("LOCK", "needs-a-log", "me", 1000)


@test
def a_database_in_memory_for_an_unknown_reason_is_refused():
    server = Server()
    server.client(db=1)("FLUSHDB", "MEMORY")
    forget_reading(server)
    is_refused(server, "add 1 to memory-databases", "FLUSHDB DISK")
    equal(check(server, memory_databases=1)[0], 0)
    equal(option(server.start(memory_databases=1), "memory-databases"), "1")


@test
def a_refused_node_learns_that_the_others_have_mended_it():
    nodes = cluster(3)
    nodes[2].client(db=1)("FLUSHDB", "MEMORY")
    wait_for("it knows", lambda: option(nodes[2], "memory-databases") == "1")
    forget_reading(nodes[2])
    is_refused(nodes[2], "FLUSHDB DISK")
    wait_for("it is durable", lambda: nodes[0].client(db=1).ask("FLUSHDB", "DISK") == "OK")
    equal(option(nodes[2].start(), "memory-databases"), "")


@test
def memory_databases_never_deletes_keys():
    server = Server(partitions=2)
    with server.client(db=2) as c:
        c("SET", "durable", 1)
    with server.client(db=1) as c:
        c.pipeline([("SET", "deleted", 1), ("SET", "expired", 1, "PX", 1), ("DEBUG", "RELOAD"), ("DEL", "deleted")])
    equal(check(server, memory_databases=1)[0], 0)
    is_refused(server, "database 2, which has keys on disk", "FLUSHDB MEMORY", memory_databases="1 2")
    server.start()
    equal((option(server, "memory-databases"), server.client(db=2)("GET", "durable")), ("", b"1"))
    with server.client(db=2) as c:
        equal((c("FLUSHDB", "DISK", "IFMEMORY"), c("DBSIZE")), ("OK", 1))


@test
def a_start_that_is_refused_for_such_keys_changes_nothing_at_other_nodes():
    nodes = cluster(partitions=1, cores=1)
    nodes[0].client(db=3)("SET", "durable", 1)
    nodes[2].terminate()
    line = refused_start(nodes[2].command(memory_databases=3, requirepass="new", disabled_commands="get", log_file=temp_dir() / "log")[1:])
    assert "database 3, which has keys on disk" in line, line
    equal(nodes[0].client(db=3)("GET", "durable"), b"1")


@test
def fewer_databases_hide_no_keys():
    server = Server(databases=32)
    with server.client(db=3) as c:
        c("SET", "k", "v")
        c("SWAPDB", 3, 20)
    is_refused(server, "database 20 has keys", "set databases to 21", databases=16)
    server.start(databases=21).client(db=20)("FLUSHDB")
    equal(check(server, databases=1)[0], 0)
    equal(option(server.restart(databases=1), "databases"), "1")


main()
