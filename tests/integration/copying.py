#!/usr/bin/env python3
"""`holdfast --copy` copies the keys of a server that runs, and what changes meanwhile."""

import os
import random
import signal
import subprocess
import threading
from pathlib import Path

from encrypted import TlsServer, certificates
from harness import BINARY, PATIENCE, Server, clean_environment, equal, long, main, pause, ports, scaled, temp_dir, test, wait_for
from nodes import cluster
from placed import placed, stay, without
from redis_servers import Redis, content, dump_payload, fill, import_data
from search_model import indexed, info
from slots import key_of


class Copying:
    """The tool, which waits for Enter before its last round."""

    def __init__(self, url: str, to: Server | None, *words, **variables):
        address = [] if to is None else ["--to", f"127.0.0.1:{to.port}"]
        self.output = temp_dir() / "output"
        with self.output.open("wb") as out:
            self.process = subprocess.Popen(
                [BINARY, "--copy", url, *address, *map(str, words)],
                stdin=subprocess.PIPE, stdout=out, stderr=subprocess.STDOUT, env=clean_environment() | variables,
            )  # fmt: skip

    def text(self) -> str:
        return self.output.read_text()

    def wait_for(self, text: str) -> None:
        wait_for(text, lambda: text in self.text() or self.process.poll() is not None)
        assert text in self.text(), self.text()

    def end(self) -> tuple[int, str]:
        """Has it make the last round; its exit code and what it said."""
        self.process.communicate(b"\n", timeout=60 * PATIENCE)
        return self.process.returncode, self.text()


def url_of(server: Server, *, user: str = "", database: str = "") -> str:
    return f"redis://{user}127.0.0.1:{server.port}{database}"


def copy(source: Server, to: Server, *words, **variables) -> tuple[int, str]:
    return Copying(url_of(source), to, *words, **variables).end()


class Writers:
    """Change, delete, create and expire keys until they are stopped."""

    def __init__(self, server: Server, keys: int):
        self.server, self.keys, self.on = server, keys, True
        self.changes = 0
        self.threads = [threading.Thread(target=self._write, args=(random.random(),), daemon=True) for _ in range(3)]
        for thread in self.threads:
            thread.start()

    def _write(self, seed: float) -> None:
        choice = random.Random(seed)
        with self.server.client() as c:
            while self.on:
                c("SELECT", choice.choice((0, 0, 0, 5)))
                key = f"key:{choice.randrange(self.keys)}"
                c.ask(*choice.choice((
                    ("SET", key, choice.random()), ("SET", key, "short", "PX", 50), ("SET", key, "long", "EX", 5000),
                    ("DEL", key), ("UNLINK", key), ("RENAMENX", key, key + "!"), ("PERSIST", key), ("EXPIRE", key, 3000),
                    ("EVAL", "redis.call('DEL', KEYS[1]) redis.call('HSET', KEYS[1], 'f', ARGV[1])", 1, key, choice.random()),
                )))  # fmt: skip
                self.changes += 1

    def stop(self) -> None:
        self.on = False
        for thread in self.threads:
            thread.join()


def fill_many(server: Server, keys: int) -> None:
    with server.client() as c:
        fill(c)
        c.pipeline([("SET", f"key:{i}", i) for i in range(keys)])


def check_copied_under_writes(source: Server, *words, user: str = "") -> str:
    keys = scaled(5000)
    fill_many(source, keys)
    target = Server()
    writers = Writers(source, keys)
    tool = Copying(url_of(source, user=user), target, *words)
    tool.wait_for("press Enter")
    assert user not in Path(f"/proc/{tool.process.pid}/cmdline").read_text() or not user, "others can read the password"
    before = writers.changes
    wait_for("there are more changes", lambda: writers.changes > before + 100)
    writers.stop()
    code, text = tool.end()
    equal(code, 0, text)
    with source.client() as there, target.client() as here:
        wait_for("both are the same", lambda: content(there) == content(here))
    return text


@test
def everything_is_copied_while_clients_write():
    redis = Redis(**{"notify-keyspace-events": "Ex"})
    text = check_copied_under_writes(redis)
    assert "What changes from now on is copied" in text, text
    with redis.client() as c:
        equal(c("CONFIG", "GET", "notify-keyspace-events")[1], b"xE")


@long
@test
def also_from_a_service_that_forbids_config():
    redis = Redis()
    with redis.client() as c:
        c("ACL", "SETUSER", "hosted", "on", ">p@ss/word", "~*", "&*", "+@all", "-config")
    user = "hosted:p%40ss%2Fword@"
    text = check_copied_under_writes(redis, user=user)
    assert "all keys are compared in the last round" in text, text
    # Its console may have set what CONFIG would.
    with redis.client() as c:
        for events, told in (("KEA", True), ("Kl", False)):
            c("CONFIG", "SET", "notify-keyspace-events", events)
            c("FLUSHALL")
            text = check_copied_under_writes(redis, "--events", user=user)
            equal("What changes from now on is copied" in text, told, text)


@test
def a_redis_that_tells_little():
    """As one before 7.0, and services that allow only what is needed: times are how long keys live."""
    redis, target = Redis(), Server()
    with redis.client() as there, target.client() as here:
        fill(there)
        there("SET", "short", "lived", "EX", 5000)
        rights = ("+scan", "+dump", "+pttl", "+exists", "+info", "+select", "+dbsize", "+ping", "-pexpiretime")
        there("ACL", "SETUSER", "hosted", "on", ">secret", "~*", "-@all", *rights)
        code, text = Copying(url_of(redis, user="hosted@"), target, SOURCE_AUTH="secret").end()
        equal(code, 0, text)
        expected, found = content(there), content(here)
        equal({place: value for place, (value, _) in found.items()}, {place: value for place, (value, _) in expected.items()})
        for place, (_, expiry) in expected.items():
            assert abs(found[place][1] - expiry) < 2000 * PATIENCE, (place, expiry, found[place][1])


@test
def an_interrupted_copy_goes_on():
    redis, target = Redis(), Server()
    fill_many(redis, 1000)
    with redis.client() as there:
        there("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('f', function() return 7 end)")
    tool = Copying(url_of(redis), target)
    tool.wait_for("press Enter")
    tool.process.send_signal(signal.SIGINT)
    equal(tool.process.wait(20 * PATIENCE), 1)
    assert "the same command goes on" in tool.text(), tool.text()
    with redis.client() as there, target.client() as here:
        equal(there("CONFIG", "GET", "notify-keyspace-events")[1], b"")
        there("DEL", "key:1", "set:2000")
        there("SET", "key:2", "new")
        there("HSET", "hash:2000", "field 7", "new")
        there("FUNCTION", "LOAD", "#!lua name=more\nredis.register_function('more', function() return 8 end)")
        code, text = copy(redis, target)
        equal(code, 0, text)
        equal(content(here), content(there))
        equal((here("FCALL", "f", 0), here("FCALL", "more", 0)), (7, 8))
        # Now they are Holdfast's own.
        there("SET", "key:3", "newer there")
        here("SET", "key:4", "newer here")
        here("SET", "only", "here")
        code, text = copy(redis, target)
        equal((code, here("GET", "key:3"), here("GET", "key:4")), (2, b"3", b"newer here"), text)
        assert "left out 2: keys that are there already; --replace overwrites them" in text, text
        code, text = copy(redis, target, "--replace")
        equal((code, here("GET", "key:3"), here("GET", "key:4"), here("GET", "only")), (2, b"newer there", b"4", b"here"), text)
        assert "left out 1: deletions of keys that only the target has" in text and "only" in text, text


@test
def a_lost_terminal_ends_it_as_well():
    redis, target = Redis(), Server()
    signal.signal(signal.SIGHUP, signal.SIG_DFL)  # also where nohup has started the tests
    tool = Copying(url_of(redis), target)
    tool.wait_for("press Enter")
    tool.process.send_signal(signal.SIGHUP)
    equal(tool.process.wait(20 * PATIENCE), 1)
    with redis.client() as there:
        equal(there("CONFIG", "GET", "notify-keyspace-events")[1], b"")
    # Unless it was started by nohup.
    before = signal.signal(signal.SIGHUP, signal.SIG_IGN)
    tool = Copying(url_of(redis), target)
    signal.signal(signal.SIGHUP, before)
    tool.wait_for("press Enter")
    tool.process.send_signal(signal.SIGHUP)
    code, text = tool.end()
    equal(code, 0, text)


@test
def a_database_may_be_emptied_before_a_copy_goes_on():
    redis, target = Redis(), Server()
    with redis.client() as there, target.client() as here:
        there("SET", "a", 1)
        there("SELECT", 3)
        there("SET", "old", 1)
        tool = Copying(url_of(redis), target)
        tool.wait_for("press Enter")
        tool.process.send_signal(signal.SIGINT)
        equal(tool.process.wait(20 * PATIENCE), 1)
        # The first copy would take the keys of another source for its own.
        code, text = copy(Redis(), target)
        equal(code, 0, text)
        other = Redis()
        with other.client() as c:
            c("SET", "b", 2)
        code, text = copy(other, target)
        assert code == 1 and f"a copy from 127.0.0.1:{redis.port}/0. Finish that one first" in text, text
        there("FLUSHDB")
        code, text = copy(redis, target)
        equal((code, content(here)), (0, content(there)), text)
        code, text = copy(other, target)
        equal((code, here("GET", "a"), here("GET", "b")), (2, b"1", b"2"), text)  # only the target has a


@test
def keys_may_expire_meanwhile():
    redis = Redis()
    with redis.client() as c:
        for target in (Server(), Server()):
            c.pipeline([("SET", f"key:{i}", i, "PX", random.randint(1, 3000)) for i in range(scaled(20_000))])
            code, text = copy(redis, target)
            equal((code, "What changes from now on is copied" in text), (0, True), text)


@test
def what_no_event_tells_is_noticed():
    redis, target = Redis(), Server()
    fill_many(redis, 1000)
    tool = Copying(url_of(redis), target)
    tool.wait_for("press Enter")
    with redis.client() as there, target.client() as here:
        there("FLUSHALL")
        fill(there)
        there("SET", "elsewhere", 1)
        there("SWAPDB", 0, 4)
        code, text = tool.end()
        equal(code, 0, text)
        equal(content(here), content(there))


@test
def what_readers_of_streams_have_done_is_copied():
    """No event tells of it."""
    redis, target = Redis(), Server()
    with redis.client() as there, target.client() as here:
        for i in range(10):
            there("XADD", "jobs", f"{i + 1}-0", "number", i)
        there("XGROUP", "CREATE", "jobs", "workers", 0)
        tool = Copying(url_of(redis), target)
        tool.wait_for("press Enter")
        there("XREADGROUP", "GROUP", "workers", "ann", "COUNT", 5, "STREAMS", "jobs", ">")
        there("XACK", "jobs", "workers", "1-0", "2-0")
        code, text = tool.end()
        equal(code, 0, text)
        equal(here("XPENDING", "jobs", "workers"), [3, b"3-0", b"5-0", [[b"ann", b"3"]]])
        equal(here("XINFO", "GROUPS", "jobs")[0][7], b"5-0")


@test
def functions_that_change_meanwhile():
    redis, target = Redis(), Server()
    with redis.client() as there, target.client() as here:

        def load(name: str, number: int) -> None:
            function = f"redis.register_function('{name}', function() return {number} end)"
            there("FUNCTION", "LOAD", "REPLACE", f"#!lua name={name}\n{function}")

        load("old", 1)
        tool = Copying(url_of(redis), target)
        tool.wait_for("press Enter")
        equal(here("FCALL", "old", 0), 1)
        load("old", 2)
        load("new", 3)
        code, text = tool.end()
        equal((code, here("FCALL", "old", 0), here("FCALL", "new", 0)), (0, 2, 3), text)


@test
def functions_that_are_deleted_meanwhile():
    redis, target = Redis(), Server()
    with redis.client() as there, target.client() as here:

        def load(client, name: str, function: str, number: int) -> None:
            code = f"redis.register_function('{function}', function() return {number} end)"
            client("FUNCTION", "LOAD", f"#!lua name={name}\n{code}")

        load(here, "own", "own", 0)
        load(there, "gone", "gone", 0)
        load(there, "v1", "f", 1)
        tool = Copying(url_of(redis), target)
        tool.wait_for("press Enter")
        there("FUNCTION", "FLUSH")
        load(there, "v2", "f", 2)
        code, text = tool.end()
        equal((code, here("FCALL", "f", 0), here("FCALL", "own", 0)), (0, 2, 0), text)
        assert "not found" in str(here.ask("FCALL", "gone", 0))


@test
def swapped_databases_of_one_size_are_noticed():
    redis, target = Redis(), Server()
    with redis.client() as there, target.client() as here:
        there("MSET", "a", 1, "b", 2)
        there("SELECT", 1)
        there("MSET", "a", 3, "b", 4)
        tool = Copying(url_of(redis), target)
        tool.wait_for("press Enter")
        there("SWAPDB", 0, 1)
        code, text = tool.end()
        equal((code, content(here)), (0, content(there)), text)


@test
def copies_at_the_same_time():
    """The first one to end sets the option back by which the Redis tells what changes."""
    redis, target = Redis(), Server()
    with redis.client() as there, target.client() as here:
        there("SET", "a", 1)
        there("SELECT", 1)
        there("SET", "a", 2)
        tools = []
        for database in (0, 1):
            tools.append(Copying(url_of(redis, database=f"/{database}"), target))
            tools[-1].wait_for("press Enter")
        for tool in tools:
            code, text = tool.end()
            equal(code, 0, text)
            if tool is tools[0]:
                there("SET", "a", "new")
        equal(content(here), content(there))


@test
def lost_events_are_made_up_for():
    """A Redis disconnects who is too slow to take them."""
    redis, target = Redis(), Server()
    with redis.client() as there, target.client() as here:
        there("CONFIG", "SET", "client-output-buffer-limit", "pubsub 100kb 100kb 1")
        there("SET", "first", 1)
        tool = Copying(url_of(redis), target)
        tool.wait_for("press Enter")
        pause(tool.process)
        there("EVAL", "for i = 1, 60000 do redis.call('SET', string.rep('k', 500) .. i, i) end", 0)
        wait_for("it is disconnected", lambda: b" psub=1 " not in there("CLIENT", "LIST"))
        tool.process.send_signal(signal.SIGCONT)
        code, text = tool.end()
        assert code == 0 and "comparing all keys" in text, text
        equal((here("DBSIZE"), here("GET", "k" * 500 + "60000")), (60001, b"60000"))


@test
def one_that_goes_on_writing_is_noticed():
    redis, target = Redis(), Server()
    writers = Writers(redis, 100)
    code, text = copy(redis, target)
    writers.stop()
    assert code == 2 and "Something still writes" in text, text
    code, text = copy(redis, target)
    equal(code, 0, text)


@test
def from_a_holdfast_over_tls():
    folder = certificates()
    source = TlsServer(folder, tls_auth_clients="no", requirepass="there", login={"password": "there"})
    target = Server(requirepass="here", login={"password": "here"})
    with source.client() as there, target.client() as here:
        fill(there)
        there("LOCK", "lock", "ann", 600_000)
        ca = ["--tls-ca-cert-file", folder / "ca.crt"]
        url = f"rediss://:there@localhost:{source.tls_port}"
        code, text = Copying(url, target, REDISCLI_AUTH="here").end()
        assert code == 1 and "certificate" in text, text
        code, text = Copying(url, target, *ca, REDISCLI_AUTH="here").end()
        assert code == 2 and "left out 1: locks, which can't be copied, such as" in text, text
        there("UNLOCK", "lock", "ann")
        equal(content(here), content(there))
        here("FLUSHALL")
        # One database, with the local server as the target.
        code, text = Copying(url + "/3", None, "--port", target.port, *ca, REDISCLI_AUTH="here").end()
        equal(code, 0, text)
        equal(list(content(here)), [(3, b"text")])


def redis_cluster() -> list[Redis]:
    """Two primaries with 200 keys."""
    primaries = [Redis(**{"cluster-enabled": "yes", "cluster-port": ports.take()}) for _ in range(2)]
    with primaries[0].client() as first, primaries[1].client() as second:
        first("CLUSTER", "ADDSLOTSRANGE", 0, 8000)
        second("CLUSTER", "ADDSLOTSRANGE", 8001, 16383)
        first("CLUSTER", "MEET", "127.0.0.1", primaries[1].port, primaries[1].options["cluster-port"])
        for c in (first, second):
            wait_for("it serves its keys", lambda c=c: "cluster_state:ok" in c("CLUSTER", "INFO").decode())
            c("ACL", "SETUSER", "hosted", "on", ">pw", "~*", "+@all", "-config")  # so all keys are compared
            for i in range(200):
                c.ask("SET", f"key:{i}", i, "PXAT", 4_000_000_000_000)
    return primaries


@test
def all_primaries_of_a_redis_cluster():
    primaries = redis_cluster()
    clients = [primary.client() for primary in primaries]
    clients[1]("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('f', function() return 7 end)")
    for round_, user in enumerate(("", "hosted:pw@")):
        target = Server()
        tool = Copying(url_of(primaries[0], user=user), target)
        tool.wait_for("press Enter")
        for c in clients:
            for i in range(10 * round_, 10 * round_ + 10):
                c.ask("DEL", f"key:{i}")
                c.ask("SET", f"new:{i}", i)
        code, text = tool.end()
        equal((code, "at 2 primaries" in text, "comparing all keys" in text), (0, True, bool(user)), text)
        with target.client() as here:
            equal(sorted(here("KEYS", "*")), sorted(key for c in clients for key in c("KEYS", "*")))
            equal((here("GET", "key:77"), here("PEXPIRETIME", "key:77"), here("FCALL", "f", 0)), (b"77", 4_000_000_000_000, 7))
    equal([c("CONFIG", "GET", "notify-keyspace-events")[1] for c in clients], [b"", b""])


@test
def slots_that_move_meanwhile_are_noticed():
    primaries, target = redis_cluster(), Server()
    tool = Copying(url_of(primaries[0]), target)
    tool.wait_for("press Enter")
    for primary in reversed(primaries):
        primary.client()("CLUSTER", "SETSLOT", 0, "NODE", primaries[1].client()("CLUSTER", "MYID"))
    code, text = tool.end()
    assert code == 1 and "have gone to other primaries" in text, text
    equal(copy(primaries[0], target)[0], 0)


@test
def one_shard_is_neither_followed_nor_a_whole_import():
    shard = redis_cluster()[0]
    with Server().client() as c:
        c("REPLICAOF", "127.0.0.1", shard.port)
        wait_for("it refuses", lambda: "only a part of a Redis Cluster" in c.info("replication").get("master_link_error", ""))
    marked = temp_dir() / "dump.rdb"
    marked.write_bytes(b"REDIS0012\xf4\1\1\0\0\1k\1v\xff" + bytes(8))
    for file in (shard.snapshot(), marked):
        code, text = import_data(file, "--dir", temp_dir() / "data")
        assert code == 2 and "the other shards of a Redis Cluster" in text, text


@test
def a_source_that_was_copied_to_itself():
    source, target = Server(), Server()
    with source.client() as there, target.client() as here:
        there("MSET", "a", 1, "holdfast:copied-from", "10.0.0.7:6379/0")
        code, text = copy(source, target)
        assert code == 2 and "left out 1: marks of unfinished copies" in text, text
        equal(here("KEYS", "*"), [b"a"])


@long
@test
def large_values_and_many_databases():
    redis, target = Redis(databases=20), Server()
    with redis.client() as there, target.client() as here:
        for i in range(40):
            there("SET", f"large:{i}", os.urandom(scaled(4_000_000)))
        there("SELECT", 19)
        there("SET", "far", 1)
        code, text = copy(redis, target)
        assert code == 2 and "left out 1: databases above 15" in text, text
        equal(here("DBSIZE"), 40)
        there("SELECT", 0)
        for i in range(40):
            assert here("GET", f"large:{i}") == there("GET", f"large:{i}"), i


@test
def errors_name_cause_and_remedy():
    redis, target = Redis(requirepass="secret", login={"password": "secret"}), Server()
    for url, why in (
        ("127.0.0.1:6379", "needs the URL of a Redis"),
        (url_of(redis, database="/x"), "the number of a database"),
        (url_of(redis), "SOURCE_AUTH"),
        (url_of(redis, user=":wrong@"), "WRONGPASS"),
    ):
        code, text = Copying(url, target).end()
        assert code == 1 and why in text, text
    code, text = copy(target, target)
    assert code == 1 and "are the same server" in text, text
    with redis.client() as c:
        c("ACL", "SETUSER", "hosted", "on", ">pw", "~*", "+@all", "-dump")
        c("SET", "a", 1)
    code, text = Copying(url_of(redis, user="hosted:pw@"), target).end()
    assert code == 1 and "Copying needs SCAN, DUMP" in text, text
    # Who tries to follow such a service learns of the tool.
    with redis.client() as c:
        c("ACL", "SETUSER", "hosted", "+dump", "-psync")
    with target.client() as c:
        c("CONFIG", "SET", "masteruser", "hosted", "masterauth", "pw")
        c("FLUSHALL")
        c("REPLICAOF", "127.0.0.1", redis.port)
        wait_for("the reason", lambda: "holdfast --copy" in c.info("replication").get("master_link_error", ""))


@test
def a_copy_notices_a_swap_through_another_node():
    (other, source), target = cluster(2, partitions=1), Server()
    for db in (0, 1):
        with other.client(db=db) as c:
            c("SET", "k", db)
    tool = Copying(url_of(source), target)
    tool.wait_for("press Enter")
    with other.client() as c:
        c("SWAPDB", 0, 1)
    code, text = tool.end()
    with target.client() as c:
        equal((code, c("GET", "k")), (0, b"1"), text)


@test
def a_copy_has_the_databases_of_which_its_node_has_no_key():
    source, target, key = without(stay(placed(size=2, factor=1, partitions=2)), 0), Server(), key_of(0, 2)
    with source.client(db=3) as c:
        c("SET", key, "v")
    code, text = copy(source, target)
    with target.client(db=3) as c:
        equal((code, c("GET", key)), (0, b"v"), text)


@test
def indexes_are_made_at_the_target():
    source, target = Server(), Server()
    catalog = indexed(c := source.client(db=2))
    c("FT.ALIASADD", "a", "j")
    equal(copy(source, target)[0], 0)
    catalog.check_keys(there := target.client(db=2))
    equal((info(there, "a")["attributes"], there("DBSIZE")), (info(c, "j")["attributes"], c("DBSIZE")))
    c.pipeline([("FT.ALIASADD", "b", "j"), "FT.ALTER h SCHEMA ADD rest TAG".split()])
    assert (done := copy(source, target, "--replace"))[0] == 2 and "left out 1: indexes: the target has another" in done[1], done
    equal(info(there, "j")["aliases"], [b"a", b"b"])


@test
def fences_and_requests_of_streams_are_copied():
    source, target = Server(), Server()
    with source.client() as there, target.client() as here:
        there("SET", "state", "v", "FENCE", 5)
        there("SET", "anew", "v", "FENCE", 5)
        payment = ("XADD", "payments", "IDMP", "shop", "order-1", "*", "sum", 7)
        entry = there(*payment)
        tool = Copying(url_of(source), target)
        tool.wait_for("press Enter")
        there("SET", "state", "v", "FENCE", 9)
        there.pipeline([("MULTI",), ("DEL", "anew"), ("SET", "anew", "v"), ("EXEC",)])
        code, text = tool.end()
        equal((code, here(*payment), here("XLEN", "payments")), (0, entry, 1), text)
        assert here.error("SET", "state", "old", "FENCE", 8).startswith("FENCED")
        with Redis().client() as redis:
            for key in ("state", "payments"):
                equal(redis("RESTORE", key, 0, there("DUMP", key)), "OK")
        here("FLUSHDB", "MEMORY")
        assert "in memory only" in here.error("RESTORE", "state", 0, there("DUMP", "state"))
        for value, name, field in ((b"\0\1v", b"fence", b"-1"), (b"\2\1\1m", b"fence", b"1"), (b"\0\1v", b"requests", b"\4\1\1\0\0")):
            payload = value + b"\xfa%choldfast-%b%c%b" % (9 + len(name), name, len(field), field)
            equal(there.error("RESTORE", "wrong", 0, dump_payload(payload, 10)), "ERR Bad data format")


if __name__ == "__main__":
    main()
