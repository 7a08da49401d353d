#!/usr/bin/env python3
"""Commands about connections and the server: what they gather or change on all cores at once."""

# also under: asan tsan

import re
import threading
import time

from harness import IS_REDIS, PATIENCE, Client, Server, equal, main, ports, scaled, temp_dir, test, wait_for
from resp import encode

CLIENTS = 12  # the kernel spreads them over the cores: with so many each core has some


def server(**options) -> Server:
    return Server(**{"cores": 2, "partitions": 1, **options})


def clients(s: Server, count=CLIENTS, **options) -> list[Client]:
    made = [s.client(**options) for _ in range(count)]
    for i, client in enumerate(made):
        equal(client("CLIENT", "SETNAME", f"client-{i}"), "OK")
    return made


def listed(client: Client, *filters) -> list[dict[str, str]]:
    text = client("CLIENT", "LIST", *filters).decode()
    return [dict(field.split("=", 1) for field in line.split(" ")) for line in text.splitlines()]


def blocked(client: Client) -> int:
    return int(client.info("clients")["blocked_clients"])


# --- CLIENT -------------------------------------------------------------------------------------


@test
def client_list_shows_the_clients_of_all_cores():
    s = server()
    some = clients(s)
    lines = listed(some[0])
    equal([line["name"] for line in lines], [f"client-{i}" for i in range(CLIENTS)])
    ids = [line["id"] for line in lines]
    equal(ids, sorted(ids, key=int), "the oldest first")
    equal([line["id"] for line in listed(some[0], "ID", ids[3], "999999", ids[1], ids[3])], [ids[3], ids[1], ids[3]])
    for client, line in zip(some, lines):
        equal(client("CLIENT", "ID"), int(line["id"]))
        mine = client("CLIENT", "INFO").decode().rstrip("\n")
        assert f"id={line['id']} " in mine and "cmd=client|info" in mine and "qbuf=26 " in mine, mine
    some[5].close()
    wait_for("the closed client is gone", lambda: len(listed(some[0])) == CLIENTS - 1)


@test
def client_kill_reaches_all_cores():
    s = server()
    some = clients(s)
    equal(some[0]("CLIENT", "KILL", "SKIPME", "yes"), CLIENTS - 1)
    equal(len(listed(some[0])), 1)
    for client in some[1:]:
        equal(client.wait_closed(), [])
    fresh = clients(s)
    address = listed(fresh[0], "ID", fresh[4]("CLIENT", "ID"))[0]["addr"]
    equal(fresh[0]("CLIENT", "KILL", address), "OK")
    equal(fresh[4].wait_closed(), [])
    equal(fresh[0].error("CLIENT", "KILL", address), "ERR No such client")
    # With SKIPME no, the one that asks is answered first.
    fresh[1].send("CLIENT", "KILL", "SKIPME", "no")
    equal(fresh[1].wait_closed(), [CLIENTS])  # those of `fresh` but one, and some[0]
    for client in (some[0], fresh[0], fresh[7]):
        equal(client.wait_closed(), [])


@test
def client_pause_holds_every_core():
    s = server()
    some = clients(s)
    equal(some[0]("CLIENT", "PAUSE", 60000, "WRITE"), "OK")
    for client in some[1:]:
        equal(client("GET", "k"), None, "reads go on")
        client.send("SET", "k", "v")
    if not IS_REDIS:  # where UNPAUSE is paused as well
        equal(some[0]("CLIENT", "PAUSE", 60000, "ALL"), "OK")
    for client in some[1:]:
        assert client.is_silent(0.01)
    equal(some[0]("CLIENT", "UNPAUSE"), "OK")
    equal([client.read() for client in some[1:]], ["OK"] * (CLIENTS - 1))
    started = time.monotonic()
    equal(some[0]("CLIENT", "PAUSE", 200), "OK")
    equal([client("PING") for client in some[1:]], ["PONG"] * (CLIENTS - 1))
    assert time.monotonic() - started >= 0.19


READING = "#!lua flags=no-writes\nreturn 'read'"


@test
def a_pause_of_writes_lets_reads_pass():
    s = server(partitions=2)
    admin, c, writer, leaver = clients(s, 4)
    sha = c("SCRIPT", "LOAD", READING + " ")
    library = "#!lua name=lib\nredis.register_function{function_name='f', callback=function() return 'f' end, flags="
    equal(c("FUNCTION", "LOAD", library + "{'no-writes'}}"), b"lib")
    c("SET", "k", "v")
    ids = [client("CLIENT", "ID") for client in (writer, leaver)]
    writer("MULTI")
    writer("SET", "k", "w")
    equal(admin("CLIENT", "PAUSE", 600_000, "WRITE"), "OK")
    for reading in (
        ("GET", "k"), ("EVAL", READING, 0), ("EVAL", READING, 1, "k"), ("EVALSHA", sha, 0), ("EVAL_RO", "return 1", 0),
        ("FCALL", "f", 0), ("FCALL_RO", "f", 0), ("PING",), ("CONFIG", "GET", "save"),
    ):  # fmt: skip
        c(*reading)
    c("MULTI")
    equal([c("GET", "k"), c("EVAL", READING, 0)], ["QUEUED"] * 2)
    equal(c("EXEC"), [b"v", b"read"])
    assert "wrong number of arguments" in c.error("SET", "k")
    equal(blocked(admin), 0)
    held = [
        ("SET", "k", "x"), ("EVAL", "return 1", 0), ("EVAL", "#!lua\nreturn 1", 0), ("EVALSHA", "f" * 40, 0),
        ("FCALL", "nosuch", 0), ("PUBLISH", "c", "m"), ("PFCOUNT", "h"), ("FUNCTION", "FLUSH"),
    ]  # fmt: skip
    waiting = clients(s, len(held))
    for client, request in zip(waiting, held):
        client.send(*request)
    writer.send("EXEC")
    leaver.send("DEL", "k")
    wait_for("all of them wait", lambda: blocked(admin) == len(held) + 2)
    equal([line["flags"] for line in listed(admin, "ID", *ids)], ["xb", "b"])
    equal([admin("CLIENT", "UNBLOCK", each) for each in ids], [0, 0])
    leaver.close()
    wait_for("who has left doesn't wait", lambda: blocked(admin) == len(held) + 1)
    equal(c("GET", "k"), b"v")
    equal(admin("CLIENT", "UNPAUSE"), "OK")
    equal(blocked(admin), 0)
    equal(writer.read(), ["OK"])
    for client in waiting:
        client.read()


@test
def who_is_held_by_a_pause_may_be_resumed_for_another_reason():
    s = Server(cores=1)
    admin, c = clients(s, 2)
    admin("SETRANGE", "large", 2_000_000, "x")
    equal(admin("CLIENT", "PAUSE", 600_000, "WRITE"), "OK")
    # The reply fills the turn, so the client goes on at the end of the next one. By then more of its input has
    # come, and its write has met the pause.
    c.send_raw(encode("GET", "large") + encode("SET", "k", "v") + encode("SET", "k", "w" * 200_000))
    equal(len(c.read()), 2_000_001)
    wait_for("it is held", lambda: blocked(admin) == 1)
    equal(admin("GET", "k"), None)
    equal(admin("CLIENT", "UNPAUSE"), "OK")
    equal([c.read(), c.read()], ["OK", "OK"])
    equal(blocked(admin), 0)


@test
def who_waits_is_not_idle():
    s = server(timeout=1)
    admin, paused, waits = clients(s, 3)
    equal(admin("CLIENT", "PAUSE", 3000), "OK")
    paused.send("PING")
    equal(paused.read(), "PONG")
    for c in (paused, waits, admin):
        c.close()
    admin, waits = clients(s, 2)
    waits.send("BLPOP", "queue", 2.5)
    equal(waits.read(), None)
    equal(waits("PING"), "PONG")


@test
def others_see_the_beginning_of_a_long_name():
    s = server()
    c, other = clients(s, 2)
    name = "n" * 5_000_000
    equal(c("CLIENT", "SETNAME", name), "OK")
    for field in ("lib-name", "lib-ver"):
        equal(c("CLIENT", "SETINFO", field, name), "OK")
    equal(c("CLIENT", "GETNAME"), name.encode())
    c("CONFIG", "SET", "slowlog-log-slower-than", 0)
    c("GET", "key")
    c.error("EVAL", "return redis.error_reply(ARGV[1])", 0, name + " is no word")
    for command in (("CLIENT", "LIST"), ("SLOWLOG", "GET", 100), ("INFO", "errorstats")):
        shown = repr(other(*command))
        assert "n" * 100 in shown and len(shown) < 200_000, f"{command}: {len(shown)} characters"
    assert other("CLIENT", "KILL", "ID", c("CLIENT", "ID")) == 1


@test
def keys_do_not_expire_by_themselves_in_a_pause():
    if IS_REDIS:
        return
    c = server().client()
    c("DEBUG", "SET-ACTIVE-EXPIRE", 0)  # the pause begins only when the transaction is on the disk
    c("MULTI")
    c("SET", "k", "v", "PX", 1)
    for lock in ("l1", "l2"):
        c("LOCK", lock, "me", 1000)
    c("CLIENT", "PAUSE", 600_000, "WRITE")
    equal(c("EXEC")[0], "OK")
    c("DEBUG", "SET-ACTIVE-EXPIRE", 1)
    # Leases end, which the same tick looks at.
    wait_for("the locks are gone", lambda: c("DBSIZE") <= 1)
    equal(c("DBSIZE"), 1)
    equal(c("CLIENT", "UNPAUSE"), "OK")
    wait_for("it is expired", lambda: c("DBSIZE") == 0)


@test
def client_unblock_finds_the_client_and_its_partition():
    if IS_REDIS:
        return
    s = server(partitions=8)
    some = clients(s)
    holder, waiters = some[0], some[1:]
    for i in range(len(waiters)):
        assert holder("LOCK", f"lock-{i}", "holder", 600000) > 0
    for how in ("TIMEOUT", "ERROR"):
        for i, waiter in enumerate(waiters):
            waiter.send("LOCK", f"lock-{i}", "waiter", 1000, "WAIT", 600000)
        wait_for("all wait", lambda: blocked(holder) == len(waiters))
        equal(holder.info("clients")["clients_in_timeout_table"], str(len(waiters)))
        ids = {line["name"]: line["id"] for line in listed(holder) if "b" in line["flags"]}
        equal(len(ids), len(waiters))
        for waiter_id in ids.values():
            equal(holder("CLIENT", "UNBLOCK", waiter_id, how), 1)
        for waiter in waiters:
            reply = waiter.read()
            if how == "TIMEOUT":
                equal(reply, None)
            else:
                equal(str(reply), "UNBLOCKED client unblocked via CLIENT UNBLOCK")
            equal(waiter("PING"), "PONG")
        equal(blocked(holder), 0)
    equal(holder("CLIENT", "UNBLOCK", waiters[0]("CLIENT", "ID")), 0, "it doesn't wait")
    equal(holder("CLIENT", "UNBLOCK", 999999), 0, "there is no such client")


@test
def handshakes_of_client_libraries():
    """What they send before anything else; an error has to be one that they take as "not here"."""
    if IS_REDIS:
        return
    s = server()

    def unknown(c: Client, *request) -> None:
        assert c.error(*request).startswith("ERR unknown "), request

    c = s.client()
    hello = c("HELLO", 3)
    names = [b"server", b"version", b"proto", b"id", b"mode", b"role", b"modules"]
    equal(list(hello), names)
    equal([hello[name] for name in (b"server", b"proto", b"mode", b"role")], [b"redis", 3, b"standalone", b"master"])
    if not IS_REDIS:
        # The caches of redis-py and Jedis ask for it, and are off when it is less.
        assert [int(part) for part in hello[b"version"].split(b".")] >= [7, 4, 0], hello
    equal(hello[b"id"], c("CLIENT", "ID"))
    # redis-py 8, node-redis 6, go-redis 9.
    for kind in ("internal-fqdn", "external-ip"):
        unknown(c, "CLIENT", "MAINT_NOTIFICATIONS", "ON", "moving-endpoint-type", kind)
    unknown(c, "CLIENT", "CAPA", "redirect")
    equal(c("CLIENT", "SETINFO", "LIB-NAME", "redis-py"), "OK")
    equal(c("CLIENT", "SETINFO", "lib-ver", "8.0.0"), "OK")
    line = c("CLIENT", "INFO")
    line = line.decode() if isinstance(line, bytes) else str(line)
    assert "lib-name=redis-py lib-ver=8.0.0" in line and "resp=3" in line, line
    equal(c("SELECT", 1), "OK")
    # predis 3, Lettuce, Jedis.
    c = s.client()
    equal(c("HELLO", 2, "SETNAME", "predis")[4:6], [b"proto", 2])
    equal(c("CLIENT", "GETNAME"), b"predis")
    equal(c.error("HELLO", 4), "NOPROTO unsupported protocol version")
    equal(c.error("HELLO", 3, "SETNAME", "a b"), "ERR Client names cannot contain spaces, newlines or special characters.")
    equal(c("CLIENT", "GETNAME"), b"predis")
    equal(c("PING"), "PONG")
    # ioredis, valkey-glide, Sidekiq, BullMQ, Redisson: what they look for in INFO.
    everything = c.info()
    for name, value in (
        ("loading", "0"), ("role", "master"), ("connected_slaves", "0"), ("redis_mode", "standalone"),
        ("cluster_enabled", "1"), ("maxmemory_policy", "noeviction"), ("aof_enabled", "1"),
    ):  # fmt: skip
        equal(everything[name], value, name)
    for name in ("connected_clients", "blocked_clients", "used_memory_human", "uptime_in_days", "redis_version"):
        assert name in everything, name
    equal(c.info("REPLICATION")["role"], "master")
    # StackExchange.Redis, redis-benchmark.
    for name, value in (
        ("timeout", b"0"), ("slave-read-only", b"yes"), ("replica-read-only", b"yes"), ("databases", b"16"),
        ("save", b""), ("appendonly", b"yes"), ("maxmemory", b"0"), ("maxmemory-policy", b"noeviction"),
    ):  # fmt: skip
        equal(c("CONFIG", "GET", name), [name.encode(), value])
    # It takes for a Sentinel what answers this, until redis_mode in INFO says another thing.
    equal(len(c("SENTINEL", "MASTERS")), 1)
    equal(c.info("server")["redis_mode"], "standalone")
    equal(c("GET", "__Booksleeve_TieBreak"), None)
    equal(c("ECHO", b"\x00\xffid"), b"\x00\xffid")
    equal(c("SUBSCRIBE", "__Booksleeve_MasterChanged"), [b"subscribe", b"__Booksleeve_MasterChanged", 1])
    # Redisson asks for these before its locks.
    c = s.client()
    equal(c("WAIT", 0, 0), 0)
    equal(c("WAITAOF", 0, 0, 0), [1, 0])


@test
def client_reply_leaves_no_gap_in_a_transaction():
    c = server().client()
    for mode in ("OFF", "SKIP"):
        replies = c.pipeline([("MULTI",), ("CLIENT", "REPLY", mode), ("SET", "a", 1), ("EXEC",)])[-1]
        equal([str(reply) for reply in replies], ["ERR Command not allowed inside a transaction", "OK"])
        equal(c("PING"), "PONG")


@test
def client_reply_mutes_deferred_replies_too():
    c = server().client()
    c.send("CLIENT", "REPLY", "OFF")
    for request in (("PING",), ("INFO",), ("CLIENT", "LIST"), ("NOSUCH",)):
        c.send(*request)
    equal(c("CLIENT", "REPLY", "ON"), "OK")
    c.send("CLIENT", "REPLY", "SKIP")
    c.send("SLOWLOG", "LEN")
    equal(c("PING"), "PONG")
    c.send("CLIENT", "REPLY", "SKIP")
    c.send("WATCH", *range(20))
    equal(c("PING"), "PONG")


# --- CONFIG -------------------------------------------------------------------------------------


@test
def options_hold_on_every_core_once_they_are_acknowledged():
    s = server()
    some = clients(s)
    values = [str(value) for value in range(100, 100 + scaled(60))]

    def change(client: Client, name: str):
        for value in values:
            equal(client("CONFIG", "SET", name, value), "OK")

    names = ["timeout", "maxmemory-samples", "slowlog-max-len", "hz"]
    threads = [threading.Thread(target=change, args=pair) for pair in zip(some, names)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    for client in some:
        equal([client.config(name) for name in names], [values[-1]] * len(names), "no change was lost")


@test
def a_password_counts_from_its_acknowledgement():
    s = server()
    some = clients(s)
    equal(some[0]("CONFIG", "SET", "requirepass", "open sesame"), "OK")
    for client in clients_without_name(s):
        equal(client.error("GET", "k"), "NOAUTH Authentication required.")
        equal(client.error("AUTH", "wrong"), "WRONGPASS invalid username-password pair or user is disabled.")
        assert client.error("HELLO", "3").startswith("NOAUTH HELLO must be called")
        equal(client("HELLO", "3", "AUTH", "default", "open sesame")[b"proto"], 3)
        equal(client("GET", "k"), None)
        equal(client("RESET"), "RESET")
        equal(client.error("GET", "k"), "NOAUTH Authentication required.")
        equal(client("AUTH", "open sesame"), "OK")
    for client in some:
        equal(client("PING"), "PONG", "who was in stays in")
    late = s.client()
    equal(late.error("PING"), "NOAUTH Authentication required.")
    equal(some[0]("CONFIG", "SET", "requirepass", ""), "OK")
    equal(late("PING"), "PONG", "there is no password any more")
    equal(s.client()("PING"), "PONG")


def clients_without_name(s: Server) -> list[Client]:
    return [s.client() for _ in range(CLIENTS)]


@test
def the_port_moves_with_config_set():
    s = server()
    c = s.client()
    taken = server()
    old, new = s.port, ports.take()
    error = c.error("CONFIG", "SET", "timeout", 77, "port", taken.port)
    assert error.startswith(
        "ERR CONFIG SET failed (possibly related to argument 'port') - Unable to listen on this port"
    ), error
    equal((c.config("timeout"), c.config("port")), ("0", str(old)), "nothing was changed")
    equal(s.client()("PING"), "PONG")
    equal(c("CONFIG", "SET", "port", new), "OK")
    with Client(new) as other:
        equal(other("PING"), "PONG")
        equal(other("CONFIG", "SET", "port", old), "OK")
    equal(s.client()("PING"), "PONG")
    equal(c("PING"), "PONG", "connections outlive the change")


@test
def config_rewrite_keeps_what_config_set_changed():
    if IS_REDIS:
        return
    file = temp_dir() / "holdfast.yaml"
    file.write_text("# mine\ntimeout: 5\n")
    s = server(config=str(file))
    c = s.client()
    equal(c("CONFIG", "SET", "timeout", 9, "maxmemory", "100mb"), "OK")
    equal(c("CONFIG", "REWRITE"), "OK")
    text = file.read_text()
    assert "# mine" in text and "timeout: 9" in text and "maxmemory: 100mb" in text, text
    equal(c.info("server")["config_file"], str(file))
    s.restart()
    equal(s.client().config("timeout"), "9")
    other = server()
    equal(other.client().error("CONFIG", "REWRITE"), "ERR The server is running without a config file")


# --- MONITOR ------------------------------------------------------------------------------------


@test
def monitor_sees_all_cores_and_no_secret():
    s = server()
    some = clients(s)
    watching = [s.client() for _ in range(4)]
    for monitor in watching:
        equal(monitor("MONITOR"), "OK")
    for i, client in enumerate(some):
        client("SET", f"key-{i}", 'a"b\r\n\x01')
    for monitor in watching:
        for i in range(CLIENTS):
            line = monitor.read()
            pattern = rf'\d+\.\d{{6}} \[0 127\.0\.0\.1:\d+\] "SET" "key-{i}" "a\\"b\\r\\n\\x01"'
            assert re.fullmatch(pattern, line), line
    c = some[0]
    c.ask("AUTH", "default", "open sesame")
    c.ask("HELLO", 2, "AUTH", "default", "open sesame")
    c("CONFIG", "SET", "requirepass", "open sesame")
    c("CONFIG", "SET", "requirepass", "")
    c("MULTI")
    c("GET", "in-multi")
    c("EXEC")
    for monitor in watching:
        lines = monitor.read_n(5)
        assert not any("sesame" in line for line in lines), lines
        equal([line.split('"')[1] for line in lines], ["AUTH", "HELLO", "MULTI", "GET", "EXEC"])
    equal(watching[0]("RESET"), "RESET")
    watching[1].close()
    c("SET", "k", "v")
    equal(watching[0]("PING"), "PONG", "a reset monitor sees no more")
    equal([line.split('"')[1] for line in watching[2].read_n(2)], ["RESET", "SET"])


# --- Statistics ---------------------------------------------------------------------------------


@test
def info_adds_up_all_cores():
    s = server(partitions=4)
    some = clients(s)
    equal(some[0]("CONFIG", "RESETSTAT"), "OK")
    for i, client in enumerate(some):
        client("SET", f"key-{i}", "v")
        client("GET", f"key-{i}")
        client("GET", f"no-key-{i}")
        client.error("NOSUCH")
        client.error("GET")
    info = some[0].info()
    equal(info["connected_clients"], str(CLIENTS))
    equal(info["keyspace_hits"], str(CLIENTS))
    equal(info["keyspace_misses"], str(CLIENTS))
    equal(info["total_error_replies"], str(2 * CLIENTS))
    equal(info["errorstat_ERR"], f"count={2 * CLIENTS}")
    equal(info["db0"].split(",")[0], f"keys={CLIENTS}")
    assert info["cmdstat_get"].startswith(f"calls={2 * CLIENTS},"), info["cmdstat_get"]
    assert info["cmdstat_get"].endswith(f"rejected_calls={CLIENTS},failed_calls=0"), info["cmdstat_get"]
    assert info["latency_percentiles_usec_set"].startswith("p50="), info
    assert "cmdstat_del" not in info
    equal(re.fullmatch("[0-9a-f]{40}", info["run_id"]) is not None, True)
    if not IS_REDIS:
        equal(sum(f"partition{p}" in info for p in range(5)), 4)
        assert "meta" in info, info
        equal(some[0].info("server")["redis_version"], "8.6.0")


@test
def the_role_is_master_and_its_offset_grows_with_writes():
    c = server(partitions=4).client()
    role, before, replicas = c("ROLE")
    equal((role, replicas), (b"master", []))
    for i in range(10):
        c("SET", f"key-{i}", i)
    after = c("ROLE")[1]
    if not IS_REDIS:  # which counts only while there are replicas
        assert after >= before + 10, (before, after)
    info = c.info("replication")
    equal((info["role"], info["connected_slaves"], info["master_repl_offset"]), ("master", "0", str(after)))


@test
def changes_since_the_last_save():
    c = server().client()
    before = int(c.info("persistence")["rdb_changes_since_last_save"])
    for i in range(7):
        c("SET", f"key-{i}", i)
    equal(int(c.info("persistence")["rdb_changes_since_last_save"]), before + 7)
    c("CONFIG", "RESETSTAT")
    equal(int(c.info("persistence")["rdb_changes_since_last_save"]), before + 7, "RESETSTAT keeps it")
    equal(c("SAVE"), "OK")
    equal(c.info("persistence")["rdb_changes_since_last_save"], "0")
    assert abs(c("LASTSAVE") - time.time()) < 60
    c("SET", "k", "v")
    assert c("BGSAVE").startswith("Background saving started")  # what clients look for
    wait_for("saved", lambda: c.info("persistence")["rdb_bgsave_in_progress"] == "0")
    equal(c.info("persistence")["rdb_changes_since_last_save"], "0")


@test
def debug_object_shows_the_second_of_the_last_use():
    with server().client() as c:
        c("SET", "k", "v")

        def lru() -> str:
            return re.search(r" lru:(\d+) ", c("DEBUG", "OBJECT", "k"))[1]

        first = lru()
        for _ in range(12):
            time.sleep(0.1)
            equal(lru(), first)
        c("TOUCH", "k")
        assert lru() != first


@test
def slow_commands_of_all_cores_in_their_order():
    s = server()
    some = clients(s)
    c = some[0]
    equal(c("CONFIG", "SET", "slowlog-log-slower-than", 0, "slowlog-max-len", 20), "OK")
    equal(c("SLOWLOG", "RESET"), "OK")
    for i, client in enumerate(some):
        client("GET", f"key-{i}")
    entries = c("SLOWLOG", "GET", -1)
    ids = [entry[0] for entry in entries]
    equal(ids, sorted(ids, reverse=True))
    commands = [entry[3] for entry in reversed(entries)]
    # The command that empties the log is the first one in it.
    equal(commands, [[b"SLOWLOG", b"RESET"]] + [[b"GET", b"key-%d" % i] for i in range(CLIENTS)])
    equal(entries[0][5], b"client-%d" % (CLIENTS - 1))
    for _ in range(3):
        for client in some:
            client("PING")
    equal(c("SLOWLOG", "LEN"), 20, "all cores together keep no more than the limit")
    equal(len(c("SLOWLOG", "GET", -1)), 20)
    equal(len(c("SLOWLOG", "GET")), 10)
    c("CONFIG", "SET", "requirepass", "open sesame")
    c("CONFIG", "SET", "requirepass", "")
    assert b"sesame" not in repr(c("SLOWLOG", "GET", -1)).encode()


@test
def a_sleeping_command_is_timed_and_others_are_served():
    s = server()
    some = clients(s)
    c = some[0]
    equal(c("CONFIG", "SET", "latency-monitor-threshold", 100), "OK")
    c.send("DEBUG", "SLEEP", "0.3")
    if not IS_REDIS:
        for client in some[1:]:
            equal(client("PING"), "PONG")
        assert c.is_silent(0.01)
    equal(c.read(), "OK")
    ((event, _, latest, highest),) = c("LATENCY", "LATEST")
    equal(event, b"command")
    assert 290 <= latest == highest < 300 + 1000 * PATIENCE, latest
    equal(len(c("LATENCY", "HISTORY", "command")), 1)
    assert b"high" in c("LATENCY", "GRAPH", "command")
    histogram = c("LATENCY", "HISTOGRAM", "debug")
    equal(histogram[0], b"debug")
    equal(c("LATENCY", "RESET"), 1)
    equal(c("LATENCY", "LATEST"), [])
    # On a slow machine others may be in it, too.
    (duration,) = (entry[2] for entry in c("SLOWLOG", "GET", -1) if entry[3][0] == b"DEBUG")
    assert duration >= 290_000, duration


# --- Order --------------------------------------------------------------------------------------


@test
def deferred_replies_keep_their_place():
    s = server()
    c = s.client()
    requests = []
    for i in range(scaled(60)):
        requests += [("SET", "k", i), ("INFO", "server"), ("GET", "k"), ("CLIENT", "LIST"), ("GET", "k"), ("NOSUCH",)]
    replies = c.pipeline(requests)
    for i in range(scaled(60)):
        ok, info, value, lines, again, error = replies[6 * i : 6 * i + 6]
        equal((ok, value, again), ("OK", b"%d" % i, b"%d" % i))
        assert b"redis_version" in info and lines.startswith(b"id=") and "unknown command" in str(error)


@test
def deferred_commands_inside_transactions():
    c = server(**{"slowlog-log-slower-than": -1}).client()
    c("MULTI")
    for request in (
        ("SET", "k", "1"),
        ("INFO", "server"),
        ("GET", "k"),
        ("CONFIG", "SET", "hz", "50"),
        ("CONFIG", "SET", "hz", "x"),
        ("SELECT", "2"),
        ("GET", "k"),
        ("SLOWLOG", "LEN"),
    ):
        equal(c(*request), "QUEUED")
    replies = c("EXEC")
    assert b"redis_version" in replies[1]
    equal(replies[0::2][:2], ["OK", b"1"])
    assert str(replies[4]).startswith("ERR CONFIG SET failed"), replies
    equal((replies[3], replies[5], replies[6], replies[7]), ("OK", "OK", None, 0))
    equal(c.config("hz"), "50")


@test
def clients_that_vanish_while_their_reply_is_under_way():
    s = server()
    stay = s.client()
    for _ in range(scaled(100)):
        with s.client() as c:
            for request in (("INFO",), ("CLIENT", "LIST"), ("CONFIG", "SET", "timeout", 0), ("DEBUG", "SLEEP", "0.01")):
                c.send(*request)
    equal(stay("PING"), "PONG")
    wait_for("all are gone", lambda: stay.info("clients")["connected_clients"] == "1")


@test
def shutdown_ends_the_process_and_keeps_everything():
    s = server()
    c = s.client()
    equal(c("SET", "k", "v"), "OK")
    equal(c.error("SHUTDOWN", "SAVE", "NOSAVE"), "ERR syntax error")
    equal(c.error("SHUTDOWN", "ABORT"), "ERR No shutdown in progress.")
    c.send("SHUTDOWN", "NOSAVE" if not IS_REDIS else "SAVE")
    equal(c.wait_closed(), [])
    equal(s.wait_exit(), 0)
    s.start()
    equal(s.client()("GET", "k"), b"v")


if __name__ == "__main__":
    main()
