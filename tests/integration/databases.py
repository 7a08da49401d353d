#!/usr/bin/env python3
"""More than 16 databases, and users that are limited to some."""
# also under: asan

import subprocess

from backups import restore, take
from harness import BINARY, Server, clean_environment, equal, main, refused_start, temp_dir, test, wait_for
from nodes import cluster, spread_leaders
from redis_servers import Redis, follow, import_data
from shapes import settled

NO_DATABASE = "NOPERM No permissions to access database"


def contents(server: Server) -> dict[int, list]:
    with server.client() as c:
        found = {db: c.pipeline([("SELECT", db), ("MGET", "a", "b")])[1] for db in range(32)}
    return {db: values for db, values in found.items() if any(values)}


def fill(server: Server) -> None:
    with server.client() as c:
        for db in range(32):
            equal(c.pipeline([("SELECT", db), ("MSET", "a", db, "b", -db)]), ["OK", "OK"])


def copy(source: Server, target: Server, code: int = 0) -> str:
    command = [BINARY, "--copy", f"redis://127.0.0.1:{source.port}", "--to", f"127.0.0.1:{target.port}"]
    done = subprocess.run(command, input="\n", env=clean_environment(), capture_output=True, text=True, timeout=120, check=False)
    equal(done.returncode, code, done.stdout + done.stderr)
    return done.stdout


@test
def there_are_1_to_32():
    for count in (1, 20, 32):
        with Server(databases=count).client() as c:
            equal((c.config("databases"), c("SELECT", count - 1)), (str(count), "OK"))
            assert "immutable" in c.error("CONFIG", "SET", "databases", 17)
            for request in (("SELECT",), ("MOVE", "k"), ("COPY", "k", "l", "DB"), ("SWAPDB", 0), ("EVAL", "redis.call('SELECT', ARGV[1])", 0)):
                assert "out of range" in c.error(*request, count)
            c.pipeline([("MULTI",), ("SELECT", count), ("SET", "k", 1), ("EXEC",)])
            equal(c("GET", "k"), b"1")
    assert "between 1 and 32" in refused_start(["--databases", "256"])


@test
def they_last_through_flushes_splits_restarts_and_backups():
    server = Server(databases=32, partitions=1, flush_interval_ms=20)
    fill(server)
    equal(contents(Server(restore(take(server))[0], databases=32)), contents(server))
    with server.client() as c:
        c("CLUSTER", "SPLIT", 0)
        settled(server)
        # With "a" gone, only one partition gives database 17 a new number.
        for line in "SELECT 17,DEL a,FLUSHDB,MSET a x b y,SELECT 18,FLUSHDB,SWAPDB 1 30,SELECT 31,FLUSHDB MEMORY,SELECT 20,HISTORY KEEP {h} 60000".split(","):
            c(*line.split())
        c.pipeline([("FT.CREATE", "i", "SCHEMA", "t", "TAG"), ("HSET", "doc", "t", "x"), ("SET", "{h}", 1)])
        c("CLUSTER", "MERGE", 0)
        settled(server)
    wanted = {db: [b"%d" % db, b"%d" % -db] for db in range(31) if db != 18}
    wanted |= {1: wanted[30], 30: wanted[1], 17: [b"x", b"y"]}
    server.kill()
    for start in (server.start, server.restart, lambda: Server(restore(take(server), "--partitions", 3)[0], databases=32)):
        one = start()
        equal(contents(one), wanted)
        with one.client(db=20) as c:
            equal((c.info()["databases_in_memory"], len(c("HISTORY", "LIST")), c("FT.SEARCH", "i", "*", "NOCONTENT")), ("31", 1, [1, b"doc"]))
    server.client()("FLUSHALL")
    equal(contents(server.restart()), {})


@test
def they_move_in_from_redis_and_out():
    redis = Redis(databases=32)
    fill(redis)
    wanted = contents(redis)
    follower, copied, imported, small = (Server(databases=count) for count in (32, 32, 32, 30))
    follow(follower, redis)
    copy(redis, copied)
    file, folder, back = redis.snapshot(), temp_dir(), Redis(databases=32)
    equal(import_data(file, "--to", f"127.0.0.1:{imported.port}")[0], 0)
    equal(import_data(file, "--dir", folder, "--databases", 32)[0], 0)
    follow(back, imported)
    for server in (follower, copied, imported, Server(folder, databases=32), back):
        equal(contents(server), wanted)
    code, said = import_data(file, "--to", f"127.0.0.1:{small.port}")
    assert code == 2 and "left out 4: keys of databases above 29" in said, said


@test
def tools_find_out_that_there_are_few():
    redis = Redis()
    redis.client()("SET", "low", 0)
    redis.client(db=5)("SET", "high", 5)
    imported, copied = Server(databases=4), Server(databases=1)
    code, said = import_data(redis.snapshot(), "--to", f"127.0.0.1:{imported.port}")
    assert code == 2 and "keys of databases above 3" in said, said
    copy(imported, copied)
    equal([each.client()("KEYS", "*") for each in (imported, copied)], [[b"low"]] * 2)


@test
def indexes_of_missing_databases_are_reported():
    source, copied, imported, folder = Server(databases=32, dbfilename="keys.rdb"), Server(), Server(), temp_dir()
    for db, name in ((15, "kept"), (16, "beyond")):
        source.client(db=db)("FT.CREATE", name, "SCHEMA", "t", "TAG")
    source.client()("SAVE")
    for target in (("--to", f"127.0.0.1:{imported.port}"), ("--dir", folder)):
        code, said = import_data(source.directory / "keys.rdb", *target)
        assert code == 2 and "left out 1: indexes of databases above 15" in said and "beyond" in said, said
    said = copy(source, copied, code=2)
    assert "left out 1: indexes: the target refuses SELECT 16" in said, said
    for server in (copied, imported, Server(folder)):
        equal(server.client(db=15)("FT._LIST"), source.client(db=15)("FT._LIST"))


@test
def rules_are_written_as_valkey_does():
    with Server().client() as c:
        c("ACL", "SETUSER", "u", "db=5", "DB=2,1,2", "(resetdbs)", "(db=99 alldbs)")
        equal(c("ACL", "LIST")[1], b"user u off sanitize-payload resetchannels db=1,2 -@all (resetchannels resetdbs -@all) (resetchannels -@all)")
        equal(c("ACL", "GETUSER", "u")[10:12], [b"databases", b"db=1,2"])
        for rule, cause in (("db=", "Syntax"), ("db=1,", "Syntax"), ("db=a", "Syntax"), ("db=-1", "out of range")):
            assert cause in c.error("ACL", "SETUSER", "u", rule)
        c("ACL", "SETUSER", "u", "clearselectors", "+@all")
        equal(c("ACL", "DRYRUN", "u", "SELECT", 5), b"User u has no permissions to access database 5")


@test
def a_user_stays_in_its_databases_whoever_leads():
    nodes = cluster(partitions=3, databases=32, rebalance="no")
    spread_leaders(nodes)
    admin = nodes[0].client()
    admin("MSET", "a", "queue", "b", "queue")
    admin("ACL", "SETUSER", "cache", "on", ">pw", "~*", "&*", "+@all", "db=1,31", "(db=2 ~* +select +get)")
    c = nodes[1].client(user="cache", password="pw")
    refused = "GET a,MSET a 1 b 2,DBSIZE,SCAN 0,KEYS *,WATCH a,FLUSHDB,LOCKLIST,FT._LIST,RANGE a,ONCE i INCR n,CLUSTER GETKEYSINSLOT 1 1,EVAL x 0,SELECT 0"
    for line in refused.split(","):
        equal(c.error(*line.split()), NO_DATABASE, line)
    equal((c("PING"), c("PUBLISH", "c", 1), c("SWAPDB", 1, 31)), ("PONG", 0, "OK"))
    equal(c.pipeline([("MULTI",), ("SELECT", 31), ("MSET", "a", 1, "b", 2), ("EXEC",)])[-1], ["OK", "OK"])
    equal((c("MSET", "a", 3, "b", 4), c("MGET", "a", "b")), ("OK", [b"3", b"4"]))
    for line in ("MOVE a 0", "COPY a x DB 1 REPLACE DB 0", "SWAPDB 31 0", "FLUSHALL"):
        equal(c.error(*line.split()), NO_DATABASE, line)
    for key in "abc":
        assert "access database" in c.error("EVAL", "redis.call('SELECT', 0)", 1, key)
        assert "ACL failure" in c.error("EVAL", "redis.call('SELECT', 2) redis.call('SET', KEYS[1], 1)", 1, key)
    assert "EXECABORT" in str(c.pipeline([("MULTI",), ("SELECT", 2), ("SET", "a", 1), ("EXEC",)])[-1])
    assert (b"database", b"flushall") in [(entry[3], entry[7]) for entry in nodes[1].client()("ACL", "LOG", 100)]

    queued = nodes[2].client(user="cache", password="pw")
    queued.pipeline([("MULTI",), ("SELECT", 31), ("SET", "a", "late")])
    c.send("BLPOP", "list", 0)
    wait_for("it waits", lambda: b"flags=b" in admin("CLIENT", "LIST"))
    admin("ACL", "SETUSER", "cache", "db=1")
    equal(str(c.read()), NO_DATABASE)
    equal([str(reply)[:6] for reply in queued("EXEC")], ["NOPERM"] * 2)
    equal(contents(nodes[0]), {0: [b"queue", b"queue"], 31: [b"3", b"4"]})


if __name__ == "__main__":
    main()
