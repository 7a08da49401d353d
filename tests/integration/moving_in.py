#!/usr/bin/env python3
"""A Redis's data is brought in: its snapshot file, into a new directory and into a running server."""

import gzip
import shutil
import subprocess
import time
from pathlib import Path

from harness import BINARY, PATIENCE, Server, equal, main, ports, refused_start, temp_dir, test, wait_for
from nodes import leader_of, members, node, voters
from redis_servers import Redis, content, fill, import_data
from resp import encode


def snapshot_of_everything() -> tuple[Path, dict]:
    redis = Redis()
    with redis.client() as c:
        fill(c)
        expected = content(c)
    return redis.snapshot(), expected


@test
def a_file_from_the_middle_of_a_move_of_slots():
    """Valkey 9 writes the move in front of the keys, with a number that says something else in a file of Redis."""
    path = temp_dir() / "dump.rdb"
    path.write_bytes(b"VALKEY080" + b"\xf3\x28" + b"j" * 40 + b"\x02\x00\x05\x40\x64\x7f\xff" + b"\xfe\x00\x00\x01k\x01v\xff" + bytes(8))
    code, text = import_data(path, "--dir", temp_dir() / "data")
    assert code == 0 and "imported 1 key: 1 string" in text, text


@test
def a_new_directory_gets_everything():
    file, expected = snapshot_of_everything()
    for partitions in (1, 4):
        directory = temp_dir() / "data"
        code, text = import_data(file, "--dir", directory, "--partitions", partitions)
        equal((code, f"imported {len(expected)} keys" in text), (0, True), text)
        server = Server(directory, partitions=partitions)
        for _ in range(2):
            with server.client() as c:
                equal(content(c), expected)
                equal(c("XPENDING", "stream:3", "readers")[0], 2)
                equal(c("SET", "new", 1), "OK")
                equal(c("DEL", "new"), 1)
            server.kill()
            server.start()
        code, text = import_data(file, "--dir", directory)
        assert code == 1 and "another process uses" in text or "is that of a node with data" in text, text


@test
def a_node_that_was_started_before_and_has_no_data_is_no_obstacle():
    file, expected = snapshot_of_everything()
    server = Server()
    equal(server.terminate(), 0)
    code, text = import_data(file, "--dir", server.directory, "--partitions", 2)
    equal((code, f"imported {len(expected)} keys" in text), (0, True), text)
    server.start(partitions=2)
    with server.client() as c:
        equal(content(c), expected)


@test
def nodes_that_join_get_it_as_well():
    file, expected = snapshot_of_everything()
    directory = temp_dir() / "data"
    equal(import_data(file, "--dir", directory)[0], 0)
    first = node(directory=directory)
    nodes = [first, node(first), node(first)]
    wait_for("all vote", lambda: voters(first, 3))
    # Until the change is committed, the old members' majority is needed, too.
    wait_for("all are members", lambda: members(first, 3))
    first.kill()
    with leader_of(nodes).client() as c:
        equal(content(c), expected)


@test
def a_running_server_gets_everything():
    file, expected = snapshot_of_everything()
    server = Server(requirepass="secret", login={"password": "secret"})
    address = f"127.0.0.1:{server.port}"
    code, text = import_data(file, "--to", address)
    assert code == 1 and "NOAUTH" in text, text
    code, text = import_data(file, "--to", address, password="wrong")
    assert code == 1 and "WRONGPASS" in text, text
    equal(import_data(file, "--to", address, password="secret")[0], 0)
    with server.client() as c:
        equal(content(c), expected)
        c("SET", "text", "newer")
        code, text = import_data(file, "--to", address, password="secret")
        assert code == 2 and f"left out {len(expected)}: keys that are there already" in text, text
        equal(c("GET", "text"), b"newer")
        equal(import_data(file, "--to", address, "--replace", password="secret")[0], 0)
        equal(content(c), expected)


@test
def append_only_files_go_into_a_running_server():
    redis = Redis(appendonly="yes")
    with redis.client() as c:
        fill(c)
        c("BGREWRITEAOF")
        wait_for("it is rewritten", lambda: c.info("persistence")["aof_rewrite_in_progress"] == "0")
        c("MULTI")
        c("INCR", "number")
        c("RPUSH", "list:3", "behind the snapshot")
        c("EXEC")
        c("DEL", "set:3")
        expected = content(c)
    redis.terminate()
    folder = redis.directory / "appendonlydir"
    code, text = import_data(folder, "--dir", temp_dir() / "data")
    assert code == 1 and "name it by --to" in text, text
    server = Server()
    address = f"127.0.0.1:{server.port}"
    equal(import_data(folder, "--to", address)[0], 0)
    with server.client() as c:
        equal(content(c), expected)
        code, text = import_data(folder, "--to", address)
        assert code == 1 and "has keys" in text, text
        # The form of Redis before 7.0, cut by a crash.
        c("FLUSHALL")
        parts = [next(folder.glob(name)).read_bytes() for name in ("*.base.rdb", "*.incr.aof")]
        file = temp_dir() / "appendonly.aof"
        file.write_bytes(b"".join(parts) + b"*3\r\n$3\r\nSET\r\n$1")
        code, text = import_data(file, "--to", address)
        assert code == 2 and "a command at the end, of which only 15 bytes are there" in text, text
        equal(content(c), expected)


@test
def the_manifest_that_is_named_counts():
    """Servers may share appendonlydir, each with an appendfilename of its own."""
    folder = temp_dir()
    for name in "ab":
        (folder / f"{name}.aof.1.incr.aof").write_bytes(encode("SET", "who", name))
        (folder / f"{name}.aof.manifest").write_text(f"file {name}.aof.1.incr.aof seq 1 type i\n")
    server = Server()
    address = f"127.0.0.1:{server.port}"
    with server.client() as c:
        for name in "ab":
            equal(import_data(folder / f"{name}.aof.manifest", "--to", address)[0], 0)
            equal(c("GETDEL", "who"), name.encode())
    equal(import_data(folder / "c.aof.manifest", "--to", address)[0], 1)
    code, text = import_data(folder, "--to", address)
    assert code == 1 and "several manifests" in text, text


def import_commands(server: Server, *commands, snapshot: bytes = b"") -> tuple[int, str]:
    """Of an append-only file that may begin with a snapshot."""
    file = temp_dir() / "appendonly.aof"
    file.write_bytes(snapshot + b"".join(encode(*words) for words in commands))
    return import_data(file, "--to", f"127.0.0.1:{server.port}")


@test
def nothing_expires_before_the_last_command_has_run():
    now = int(time.time() * 1000)
    past, later = now - 60_000, now + 3_600_000
    server = Server()
    code, text = import_commands(
        server,
        ("SELECT", 0),
        ("SET", "session", "anna", "PXAT", past), ("PEXPIREAT", "session", later),
        ("SET", "token", "x", "PXAT", past), ("PERSIST", "token"),
        ("SET", "limit", 1, "PXAT", past), ("INCR", "limit"),
        ("SET", "old", "x"), ("EXPIREAT", "old", past // 1000), ("RENAME", "old", "new"), ("PERSIST", "new"),
        ("HSET", "hash", "stays", 1, "goes", 2, "plain", 3),
        ("HPEXPIREAT", "hash", past, "FIELDS", 2, "stays", "goes"), ("HPEXPIREAT", "hash", later, "FIELDS", 1, "stays"),
        ("SADD", "set", "plain"), ("SADDEX", "set", "PXAT", past, "MEMBERS", 2, "stays", "goes"),
        ("SPEXPIREAT", "set", later, "MEMBERS", 1, "stays"),
        ("SELECT", 3),
        ("SET", "k", "v", "EXAT", later // 1000),
    )  # fmt: skip
    assert code == 0 and "left out 1: keys that have expired" in text, text
    with server.client() as c:
        equal(sorted(c("KEYS", "*")), [b"hash", b"new", b"session", b"set", b"token"])
        equal([c("GET", key) for key in ("session", "token", "new")], [b"anna", b"x", b"x"])
        equal([c("PEXPIRETIME", key) for key in ("session", "token", "new", "hash")], [later, -1, -1, -1])
        equal(c("HMGET", "hash", "stays", "goes", "plain"), [b"1", None, b"3"])
        equal(c("HPEXPIRETIME", "hash", "FIELDS", 2, "stays", "plain"), [later, -1])
        equal(c("SPEXPIRETIME", "set", "MEMBERS", 3, "stays", "plain", "goes"), [later, -1, -2])
        c("SELECT", 3)
        equal(c("PEXPIRETIME", "k"), later // 1000 * 1000)


@test
def a_time_in_1100_years_is_none_that_was_put_off():
    server = Server()
    code, text = import_commands(server, ("SET", "far", 1, "PXAT", 2**45 + 1000))
    with server.client() as c:
        assert code == 0 and c("PEXPIRETIME", "far") >= 2**45, text


@test
def nor_does_what_the_snapshot_in_front_has():
    source = Server(dbfilename="dump.rdb")
    later = int(time.time() * 1000) + 3_600_000
    with source.client() as c:
        c("HSET", "hash", "stays", 1, "goes", 2)
        c("SADD", "set", "stays", "goes")
        c("SET", "key", "value")
        c("SELECT", 2)
        c("SET", "goes", "value")
        ends = int(time.time() * 1000) + 1000 * PATIENCE
        c("PEXPIREAT", "goes", ends)
        c("SELECT", 0)
        c("HPEXPIREAT", "hash", ends, "FIELDS", 2, "stays", "goes")
        c("SPEXPIREAT", "set", ends, "MEMBERS", 2, "stays", "goes")
        c("PEXPIREAT", "key", ends)
        c("SAVE")
    snapshot = (source.directory / "dump.rdb").read_bytes()
    wait_for("the times are over", lambda: time.time() * 1000 > ends)
    server = Server()
    # Redis runs what is behind a snapshot in database 0 until it selects one.
    code, text = import_commands(
        server, ("PERSIST", "key"), ("HPEXPIREAT", "hash", later, "FIELDS", 1, "stays"),
        ("SPEXPIREAT", "set", later, "MEMBERS", 1, "stays"), snapshot=snapshot,
    )  # fmt: skip
    assert code == 0 and "left out 1: keys that have expired" in text, text
    with server.client() as c:
        equal((c("GET", "key"), c("PEXPIRETIME", "key")), (b"value", -1))
        equal((c("HGETALL", "hash"), c("HPEXPIRETIME", "hash", "FIELDS", 1, "stays")), ([b"stays", b"1"], [later]))
        equal((c("SMEMBERS", "set"), c("SPEXPIRETIME", "set", "MEMBERS", 1, "stays")), ([b"stays"], [later]))
        c("SELECT", 2)
        equal(c("DBSIZE"), 0)


@test
def nor_does_what_msetex_increx_and_restore_write():
    server = Server()
    with server.client() as c:
        ends = int(time.time() * 1000) + 250 * PATIENCE
        c("HSETEX", "hash", "PXAT", ends, "FIELDS", 2, "stays", 1, "goes", 2)
        dumped = c("DUMP", "hash")
        equal(c("DEL", "hash"), 1)
        wait_for("the time is over", lambda: time.time() * 1000 > ends)
        code, text = import_commands(
            server,
            ("MSETEX", 1, "a", 1, "PXAT", ends), ("PERSIST", "a"),
            ("INCREX", "b", "PXAT", ends), ("PERSIST", "b"),
            ("RESTORE", "hash", 0, dumped), ("HPERSIST", "hash", "FIELDS", 1, "stays"),
        )  # fmt: skip
        equal((code, c("MGET", "a", "b"), c("HGETALL", "hash")), (0, [b"1", b"1"], [b"stays", b"1"]), text)
        equal(c("HPEXPIRETIME", "hash", "FIELDS", 1, "stays"), [-1])


@test
def a_transaction_that_the_file_does_not_end_is_left_out():
    server = Server()
    later = int(time.time() * 1000) + 3_600_000
    code, text = import_commands(server, ("SET", "session", 1, "PXAT", later), ("MULTI",), ("INCR", "n"))
    assert code == 2 and "a transaction that the file doesn't end" in text and '"INCR"' in text, (code, text)
    with server.client() as c:
        equal((c("KEYS", "*"), c("PEXPIRETIME", "session")), ([b"session"], later))


@test
def an_unknown_command_in_a_transaction_takes_no_others_along():
    server = Server()
    code, text = import_commands(server, ("MULTI",), ("MODULE.SET", "m", 1), ("SET", "a", 1), ("EXEC",))
    assert code == 2 and "left out 1" in text and "MODULE.SET" in text, (code, text)
    with server.client() as c:
        equal(c("GET", "a"), b"1")


@test
def streams_as_a_redis_notes_them():
    """What clients may not send: a limit of a trimming that is over, and requests with their entries."""
    server = Server()
    later = f"{int(time.time() * 1000) + 60_000}-0"
    code, text = import_commands(
        server,
        ("SELECT", 0),
        ("XADD", "s", "1-0", "a", 1),
        ("XADD", "s", "MAXLEN", "=", 1, "LIMIT", 5, "2-0", "a", 1),
        ("XADD", "s", "IDMP", "p", "first", later, "a", 1),
        ("XADD", "s", "IDMP", "p", "first", "*", "a", 1),
        ("XIDMPRECORD", "s", "p", "second", "2-0"),
    )  # fmt: skip
    assert code == 0 and "left out" not in text, text
    with server.client() as c:
        equal([entry for entry, _ in c("XRANGE", "s", "-", "+")], [b"2-0", later.encode()])
        equal(c("XADD", "s", "IDMP", "p", "first", "*", "a", 1), later.encode())


@test
def commands_for_other_databases_are_left_out():
    server = Server()
    code, text = import_commands(
        server,
        ("SELECT", 0), ("MSET", "k", "zero", "moved", "x"), ("MOVE", "moved", 20),
        ("SELECT", 20), ("SET", "k", "twenty"), ("FLUSHDB",),
        ("MULTI",), ("DEL", "k"), ("SELECT", 1), ("SET", "one", 1), ("SELECT", 16), ("DEL", "one"), ("EXEC",),
        ("MULTI",), ("SWAPDB", 0, 20), ("EXEC",),
    )  # fmt: skip
    assert code == 2 and "left out 5: commands for databases above 15" in text and '"SWAPDB"' in text, text
    with server.client() as c:
        equal((c("KEYS", "*"), c("GET", "k")), ([b"k"], b"zero"))
        c("SELECT", 1)
        equal(c("KEYS", "*"), [b"one"])


@test
def what_is_left_out_is_said():
    redis = Redis()
    with redis.client() as c:
        c("SET", "over", 1, "PX", 1)
        c("SET", "stays", 1)
        c("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('f', function() return 7 end)")
        c("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    file = redis.snapshot()
    code, text = import_data(file, "--dir", temp_dir() / "data")
    assert code == 2 and "left out 1: libraries of functions" in text, text
    server = Server()
    code, text = import_data(file, "--to", f"127.0.0.1:{server.port}")
    with server.client() as c:
        equal(c("FCALL", "f", 0), 7)
        equal(c("KEYS", "*"), [b"stays"])


@test
def a_key_that_expired_at_the_time_0_stays_away():
    file = temp_dir() / "dump.rdb"
    keys = b"\xfc%b\0\2ms\1v\xfd%b\0\1s\1v\0\5stays\1v" % (bytes(8), bytes(4))
    file.write_bytes(b"REDIS0009" + keys + b"\xff" + bytes(8))
    running, directory = Server(), temp_dir() / "data"
    for target in (("--to", f"127.0.0.1:{running.port}"), ("--dir", directory)):
        code, text = import_data(file, *target)
        assert code == 0 and "left out 2: keys that have expired" in text, text
    for server in (running, Server(directory)):
        with server.client() as c:
            equal(c("KEYS", "*"), [b"stays"])


@test
def a_damaged_file_changes_nothing():
    redis = Redis()
    with redis.client() as c:
        for i in range(1000):
            c("SET", i, i)
    file = redis.snapshot()
    whole = file.read_bytes()
    server = Server()
    damaged = temp_dir() / "damaged.rdb"
    for content_, why in [
        (whole[:-100], "ends too early"),
        (b"REDIS0009\x00\x01k\x81" + b"x" * (5 << 20), "ends too early"),  # a length that no memory holds
        (whole[:5000] + bytes([whole[5000] ^ 1]) + whole[5001:], ""),
        (b"REDIS0099" + whole[9:], "newer than this Holdfast"),
        (b"hello", "neither a snapshot nor an append-only file"),
        (b"*1\r\n$4\r\nPING\r\nhello", "there is no command"),
        (b"", "is empty"),
    ]:
        damaged.write_bytes(content_)
        directory = temp_dir() / "data"
        for target in (["--dir", directory], ["--to", f"127.0.0.1:{server.port}"]):
            code, text = import_data(damaged, *target)
            assert code == 1 and why in text and str(damaged) in text, text
        assert not directory.exists()
    with server.client() as c:
        equal(c("DBSIZE"), 0)
    code, text = import_data(damaged.parent / "missing.rdb", "--dir", temp_dir() / "data")
    assert code == 1 and "missing.rdb" in text, text


@test
def files_as_tools_leave_them():
    """Compressed, and with something behind the snapshot's end."""
    file, expected = snapshot_of_everything()
    snapshot = file.read_bytes()
    folder = temp_dir()
    ends = {"a line end": b"\n", "two": b"\r\n", "a mark": b"0a" * 20, "both": b"0a" * 20 + b"\n"}
    for name, end in ends.items():
        (folder / name).write_bytes(snapshot + end)
        (folder / f"{name}.gz").write_bytes(gzip.compress(snapshot + end))
    for path in folder.iterdir():
        code, text = import_data(path, "--dir", temp_dir() / "data")
        equal((code, f"imported {len(expected)} keys" in text), (0, True), f"{path}: {text}")
    for name, damaged, why in (
        ("cut.gz", gzip.compress(snapshot)[:-100], "is damaged"),
        ("nothing.gz", gzip.compress(b""), "is empty"),
        ("more", snapshot + b"0a" * 21, "there is no command"),
    ):
        (folder / name).write_bytes(damaged)
        code, text = import_data(folder / name, "--dir", temp_dir() / "data")
        assert code == 1 and why in text, (code, text)


@test
def an_interrupted_import_is_noticed():
    directory = temp_dir() / "data"
    server = Server(directory)
    server.terminate()
    (directory / "importing").touch()
    code, text = import_data("any.rdb", "--dir", directory)
    equal(code, 1)
    line = refused_start(["--dir", str(directory), "--port", str(server.port)])
    assert "was interrupted: delete the directory and import again" in line, line


def directory_with(file: Path) -> Path:
    return Path(shutil.copy(file, temp_dir())).parent


@test
def a_new_node_imports_the_file_beside_it_once():
    file, expected = snapshot_of_everything()
    server = Server(directory_with(file), partitions=2)
    with server.client() as c:
        equal(content(c), expected)
        c("FLUSHALL")
    server.restart()
    equal(content(server.client()), {})
    equal((server.directory / "dump.rdb").read_bytes(), file.read_bytes())


@test
def an_interrupted_first_import_begins_again():
    file, expected = snapshot_of_everything()
    part = temp_dir() / "dump.rdb"
    part.write_bytes(b"REDIS0009\0\4part\1v\xff" + bytes(8))
    directory = directory_with(file)
    equal(import_data(part, "--dir", directory)[0], 0)
    for mark in ("first-import", "importing"):
        (directory / mark).touch()
    equal(content(Server(directory).client()), expected)
    assert not (directory / "first-import").exists()


@test
def a_first_start_that_would_lose_something_is_refused():
    def is_refused(content: bytes, why: str, *options, other: str = "") -> None:
        directory = temp_dir()
        (directory / "dump.rdb").write_bytes(content)
        if other:
            (directory / other).parent.mkdir(exist_ok=True)
            (directory / other).touch()
        before = sorted(directory.iterdir())
        words = ["--dir", str(directory), "--port", str(ports.take()), *map(str, options)]
        for command in ([BINARY, *words], [BINARY, "--check-config", *words]):
            done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
            assert done.returncode == 1 and why in done.stderr and "move it away" in done.stderr, done.stderr
        equal(sorted(directory.iterdir()), before)

    key, end = b"\0\1k\1v", b"\xff" + bytes(8)
    sound = b"REDIS0010" + key + end
    is_refused(sound, "imports nothing", "--cluster-port", ports.take(), "--cluster-secret", "secret", "--join", "127.0.0.1:1")
    is_refused(sound, "memory-databases", "--memory-databases", "all")
    for other in ("appendonly.aof", "appendonlydir/base", "logs/shop.aof.manifest"):
        is_refused(sound, "need a running server", other=other)
    is_refused(sound[:-10], "ends too early")
    is_refused(b"REDIS0010\xfe\x14" + key + end, "databases above 15")
    is_refused(b"REDIS0010\xf5\4code" + key + end, "libraries of functions")
    with (server := Server()).client() as c:
        c("SAVE")
    is_refused((server.directory / "dump.rdb").read_bytes(), "Holdfast wrote it")


@test
def nothing_is_imported_while_the_redis_still_runs():
    redis = Redis()
    redis.client()("SAVE")
    refused_start(["--dir", str(redis.directory), "--port", str(redis.port)])
    assert not (redis.directory / "identity").exists()


@test
def elements_of_keydb_keep_their_times():
    def text(value: bytes) -> bytes:
        return b"\x80" + len(value).to_bytes(4, "big") + value

    later = 4_000_000_000_000
    expiry = b"\xfa%b\1a\xfa%b%b" % (text(b"keydb-subexpire-key"), text(b"keydb-subexpire-when"), text(b"%d" % later))
    changed = b"\xfa%b\0011" % text(b"mvcc-tstamp")
    # A large one is imported in portions.
    large = b"\4\5large\4\1a\1x" + b"".join(text(name) + text(bytes(700_000)) for name in (b"b", b"c", b"d"))
    keys = [b"\2\3set\2\1a\1b", b"\4\4hash\2\1a\1x\1b\1y", large, b"\3\6sorted\1\1a\0011"]
    file, directory, running = temp_dir() / "dump.rdb", temp_dir() / "data", Server()
    file.write_bytes(b"REDIS0009" + b"".join(changed + key + expiry for key in keys) + b"\xff" + bytes(8))
    for target in (("--dir", directory), ("--to", f"127.0.0.1:{running.port}")):
        code, said = import_data(file, *target)
        assert code == 2 and "left out 1: expiry times of members in KeyDB's sorted sets" in said, said
    for server in (Server(directory), running):
        with server.client() as c:
            equal(c("SPEXPIRETIME", "set", "MEMBERS", 2, "a", "b"), [later, -1])
            equal([c("HPEXPIRETIME", key, "FIELDS", 2, "a", "b") for key in ("hash", "large")], [[later, -1]] * 2)
            equal(c("ZCARD", "sorted"), 1)


if __name__ == "__main__":
    main()
