#!/usr/bin/env python3
"""Scripts: EVAL, EVALSHA and SCRIPT on one node with several cores and partitions, and on three nodes."""

# size: quick
# also under: asan tsan

import hashlib
import json
import re
import threading
import time

from harness import PATIENCE, SLOWNESS, ReplyError, Server, equal, long, main, refused_start, scaled, test, wait_for
from loop_time import loop_clock
from nodes import cluster, leader_of, others, paused
from running_scripts import ENDLESS, WHILE_HELD, begin_script, holding
from slots import key_of

NOSCRIPT = "NOSCRIPT No matching script. Please use EVAL."
BUSY = "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
NOTBUSY = "NOTBUSY No scripts in execution right now."

# What redis-py's Lock sends.
RELEASE = """
        local token = redis.call('get', KEYS[1])
        if not token or token ~= ARGV[1] then
            return 0
        end
        redis.call('del', KEYS[1])
        return 1
    """
EXTEND = """
        local token = redis.call('get', KEYS[1])
        if not token or token ~= ARGV[1] then
            return 0
        end
        local expiration = redis.call('pttl', KEYS[1])
        if not expiration then
            expiration = 0
        end
        if expiration < 0 then
            return 0
        end

        local newttl = ARGV[2]
        if ARGV[3] == "0" then
            newttl = ARGV[2] + expiration
        end
        redis.call('pexpire', KEYS[1], newttl)
        return 1
    """


def sha(script: str) -> str:
    return hashlib.sha1(script.encode()).hexdigest()


def ends(script: str) -> str:
    """What stands behind the text of an error on the script's first line."""
    return f" script: {sha(script)}, on @user_script:1."


# --- One node -----------------------------------------------------------------------------------


@test
def a_lock_of_redis_py():
    with Server(cores=2, partitions=5).client() as c:
        for i in range(20):
            name = f"lock{i}"
            equal(c("SET", name, "token", "NX", "PX", 60_000), "OK")
            for script in (RELEASE, EXTEND):
                if c.ask("EVALSHA", sha(script), 1, name, "another", 1000, "0") != 0:
                    equal(c("SCRIPT", "LOAD", script), sha(script).encode())
                    equal(c("EVALSHA", sha(script), 1, name, "another", 1000, "0"), 0)
            equal(c("EVALSHA", sha(EXTEND), 1, name, "token", 30_000, "0"), 1)
            assert 80_000 < c("PTTL", name) <= 90_000
            equal(c("EVALSHA", sha(EXTEND), 1, name, "token", 600_000, "1"), 1)
            assert 570_000 < c("PTTL", name) <= 600_000
            equal(c("EVALSHA", sha(RELEASE), 1, name, "token"), 1)
            equal(c("EVALSHA", sha(RELEASE), 1, name, "token"), 0)
            equal(c("EXISTS", name), 0)


@test
def a_reply_is_whole_when_a_weak_table_loses_elements():
    script = """
        local weak, strong = setmetatable({}, {__mode = ARGV[2]}), {}
        for i = 1, 1000 do strong[i] = {} weak[strong[i]] = strong[i] end
        local result = {[ARGV[1]] = weak}
        local work_for_the_collector = string.rep('x', 1000000)
        for i = 1, 1000 do strong[i] = nil end
        return result"""
    with Server().client() as c:
        for kind in ("map", "set") * 3:
            c.send("EVAL", script, 0, kind, "kv")
            c.send("ECHO", "next")
            equal(c.read_n(2, timeout=2 * PATIENCE)[1], b"next")


@test
def keys_and_partitions():
    with Server(cores=2, partitions=4).client() as c:
        here, there = key_of(0, 4), key_of(3, 4)
        equal(c("EVAL", "return #KEYS", 2, here, there), 2)
        both = "{%s}a" % here, "{%s}b" % here
        equal(c("EVAL", "return redis.call('mset', KEYS[1], 1, KEYS[2], 2)", 2, *both), "OK")
        equal(c("EVAL", "return redis.call('mget', KEYS[1], KEYS[2])", 2, *both), [b"1", b"2"])
        # Keys that were not named work, wherever they are.
        equal(c("EVAL", "return redis.call('get', ARGV[1])", 1, *both), b"2")
        c("SET", there, "far")
        equal(c("EVAL", "return redis.call('get', ARGV[1])", 1, here, there), b"far")
        equal(c("EVAL", "return redis.call('get', ARGV[1])", 0, there), b"far")
        equal(c("EVAL", "return {KEYS[1] or 'none', ARGV[1]}", 0, "a"), [b"none", b"a"])
        equal(c("EVAL", "return redis.call('dbsize')", 0), 3)
        c("DEL", there)
        for p in range(4):
            key = key_of(p, 4)
            equal(c("EVAL", "return redis.call('incr', KEYS[1])", 1, key), 1)
            equal(c("EVALSHA", sha("return redis.call('incr', KEYS[1])"), 1, key), 2)
    with Server().client() as c:
        c("SET", "a", 1)
        equal(c("EVAL", "return redis.call('dbsize')", 0), 1)
        equal(c("EVAL", "return redis.call('keys', '*')", 0), [b"a"])


@test
def scripts_that_want_each_others_keys():
    """Each has changed something before it comes to a key of the other's partition."""
    server = Server(cores=2, partitions=4)
    keys = [key_of(p, 4) for p in range(4)]
    count = scaled(60)

    def run(number: int):
        with server.client() as c:
            for i in range(count):
                # A text of its own each time: nobody knows yet what it will want.
                order = [keys[(number + step) % 4] for step in range(4)]
                calls = "".join(
                    f"redis.call('incr', '{key}') redis.call('rpush', '{{{key}}}:list', '{number}:{i}') "
                    f"redis.call('del', '{{{key}}}:last') redis.call('hset', '{{{key}}}:last', '{number}', {i}) "
                    for key in order
                )
                equal(c("EVAL", f"{calls} return '{number}:{i}'", 1, order[0]), f"{number}:{i}".encode())

    def beside(key: str) -> str:
        return "{" + key + "}:beside"

    def write(number: int):
        """What is undone is the script's alone, and nobody sees it."""
        with server.client() as c:
            key = beside(keys[number])
            for i in range(count * 10):
                equal(c("INCR", key), i + 1)
                between = c("EVAL", f"return redis.call('get', '{keys[number]}')", 1, keys[number])
                value = int(between or 0)
                equal(value >= seen[number], True)
                seen[number] = value

    seen = [0] * 4
    threads = [threading.Thread(target=work, args=(number,)) for work in (run, write) for number in range(4)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    with server.client() as c:
        equal(c("MGET", *keys), [str(4 * count).encode()] * 4)
        equal(c("MGET", *map(beside, keys)), [str(count * 10).encode()] * 4)
        lists = [c("LRANGE", "{" + key + "}:list", 0, -1) for key in keys]
        equal(len(set(lists[0])), 4 * count)
        equal(lists, [lists[0]] * 4)
        last = lists[0][-1].split(b":")
        equal([c("HGETALL", "{" + key + "}:last") for key in keys], [last] * 4)
        undone = re.findall(r"scripts_undone=(\d+)", c("INFO", "holdfast").decode())
        equal(sum(map(int, undone)) > 0, True)


@test
def what_is_wrong_with_a_request():
    with Server().client() as c:
        equal(c.error("EVAL", "return 1"), "ERR wrong number of arguments for 'eval' command")
        equal(c.error("EVAL", "return 1", "x"), "ERR value is not an integer or out of range")
        equal(c.error("EVAL", "return 1", 3, "a"), "ERR Number of keys can't be greater than number of args")
        equal(c.error("EVAL", "return 1", -1, "a"), "ERR Number of keys can't be negative")
        equal(c.error("EVALSHA", "0" * 40, 0), NOSCRIPT)
        equal(c.error("EVALSHA", "short", 0), NOSCRIPT)
        equal(c.error("EVAL", "xx yy", 0), "ERR Error compiling script (new function): user_script:1: '=' expected near 'yy'")
        equal(c.error("SCRIPT", "KILL"), NOTBUSY)
        equal(c.error("SCRIPT", "NONE"), "ERR unknown subcommand 'NONE'. Try SCRIPT HELP.")
        for script, text in (
            ("redis.call('nosuch')", "ERR Unknown Redis command called from script"),
            ("redis.call('get')", "ERR Wrong number of args calling Redis command from script"),
            ("redis.call('multi')", "ERR This Redis command is not allowed from script"),
            ("redis.call('eval', 'return 1', 0)", "ERR This Redis command is not allowed from script"),
        ):
            equal(c.error("EVAL", script, 0), text + ends(script))
        script = "return redis.call('set', KEYS[1], 1)"
        refused = "ERR Write commands are not allowed from read-only scripts." + ends(script)
        equal(c.error("EVAL_RO", script, 1, "a"), refused)
        equal(c("EXISTS", "a"), 0)
        equal(c("EVAL_RO", "return redis.call('get', KEYS[1])", 1, "a"), None)
        equal(
            c.error("EVAL_RO", "#!lua\nreturn 1", 0),
            "ERR Can not execute a script with write flag using *_ro command.",
        )


@test
def what_a_script_does_is_all_or_nothing_visible():
    server = Server()
    with server.client() as c, server.client(resp=3) as three:
        c("SET", "a", "x")
        script = "redis.call('set', 'b', 1) redis.call('incr', 'a')"
        text = "ERR value is not an integer or out of range" + ends(script)
        equal(c.error("EVAL", script, 0), text)
        # As in Redis: an error doesn't take back what came before it.
        equal(c("GET", "b"), b"1")
        script = "redis.pcall('incr', 'a') redis.call('select', 3) return redis.call('set', 'deep', 1)"
        equal(c("EVAL", script, 0), "OK")
        equal(c("EXISTS", "deep"), 0)
        equal(three("EVAL", "redis.setresp(3) return {redis.call('get', 'none') == nil, true}", 0), [True, True])
        three("SET", "large", "1e300")
        equal(three("EVAL", "redis.setresp(3) return tostring(redis.call('increx', 'large', 'byfloat', 1)[1].double)", 0), b"1e+300")
        c("MULTI")
        c("SET", "n", 1)
        c("EVAL", "return redis.call('incr', KEYS[1])", 1, "n")
        c("EVALSHA", "0" * 40, 0)
        c("INCR", "n")
        replies = c("EXEC")
        equal((replies[:2], str(replies[2]), replies[3]), (["OK", 2], NOSCRIPT, 3))
        equal(c("EVAL", "return redis.call('lock', KEYS[1], 'me', 1000) > 0", 1, "l"), 1)
        # It would wait anywhere else.
        equal(c("EVAL", "return redis.call('lock', KEYS[1], 'you', 1000, 'wait', 0)", 1, "l"), None)


@test
def survives_a_restart():
    server = Server(partitions=3)
    script = "for i = 1, 10 do redis.call('set', KEYS[1] .. i, ARGV[1]) end return 'done'"
    with server.client() as c:
        equal(c("EVAL", script, 1, "{k}", "v"), b"done")
    server.kill()
    server.start()
    with server.client() as c:
        equal(c("MGET", *(f"{{k}}{i}" for i in range(1, 11))), [b"v"] * 10)
        # The cache is not a part of the data.
        equal(c("SCRIPT", "EXISTS", sha(script)), [0])


@test
def a_script_that_may_not_be_loaded_any_more_is_not():
    server = Server()
    with server.client() as c:
        c("ACL", "SETUSER", "ann", "on", ">secret", "~*", "+@all")
        with server.client(user="ann", password="secret") as ann:
            equal(ann.pipeline([("MULTI",), ("SCRIPT", "LOAD", "return 77"), ("SET", "x", 1)])[0], "OK")
            c("ACL", "SETUSER", "ann", "-script|load")
            loaded, written = ann("EXEC")
            assert str(loaded).startswith("NOPERM") and written == "OK", loaded
        equal(c("SCRIPT", "EXISTS", sha("return 77")), [0])


@test
def the_cache():
    server = Server(cores=2, partitions=4, script_cache_size="1mb")
    with server.client() as c, server.client() as d:
        equal(c("SCRIPT", "LOAD", "return 1"), sha("return 1").encode())
        equal(c("SCRIPT", "EXISTS", sha("return 1").upper(), "x"), [1, 0])
        for p in range(4):
            equal(d("EVALSHA", sha("return 1").upper(), 1, key_of(p, 4)), 1)
        equal(c("SCRIPT", "FLUSH"), "OK")
        for p in range(4):
            equal(d.error("EVALSHA", sha("return 1"), 1, key_of(p, 4)), NOSCRIPT)
        filler = "--" + "x" * 35_000
        for i in range(scaled(300)):
            equal(c("EVAL", f"return {i} {filler}", 1, key_of(i % 4, 4)), i)
        equal(c("EVALSHA", sha(f"return {scaled(300) - 1} {filler}"), 0), scaled(300) - 1)
        # It is there for what stands behind it in a transaction.
        c("MULTI")
        c("SET", "stock", 9)
        c("SCRIPT", "LOAD", "return 7")
        c("EVALSHA", sha("return 7"), 1, "stock")
        equal(c("EXEC"), ["OK", sha("return 7").encode(), 7])
        info = c.info("memory")
        assert int(info["used_memory_scripts"]) <= 1 << 20, info
        if scaled(300) > 100:
            equal(c.error("EVALSHA", sha(f"return 0 {filler}"), 0), NOSCRIPT)


@test
def memory_is_limited():
    with Server(lua_memory_limit="8mb").client() as c:
        script = "local t = {} for i = 1, 1e8 do t[i] = 'x' .. i end"
        assert "not enough memory" in c.error("EVAL", script, 0)
        equal(c("EVAL", "return 1", 0), 1)


@test
def a_limit_of_memory_that_is_too_large():
    """Lua can't use more than 1 GB."""
    reason = "argument must be between 4194304 and 1073741824 inclusive"
    assert reason in refused_start(["--lua-memory-limit", "3gb"])
    with Server().client() as c:
        assert reason in c.error("CONFIG", "SET", "lua-memory-limit", "2gb")


@test
def many_different_scripts():
    """What they take compiled is bounded, and doesn't slow down what comes after them."""
    server = Server(lua_memory_limit="8mb")
    clock = loop_clock(server)
    with server.client() as c:
        loaded = "return 'loaded'"
        c("SCRIPT", "LOAD", loaded)

        def seconds_each():
            begin = clock()
            for _ in range(200):
                equal(c("EVAL", "return 1", 0), 1)
            return (clock() - begin) / 200

        before = seconds_each()
        for i in range(scaled(20_000)):
            equal(c("EVAL", f"local t = {{{i}, 'a', 'b'}} return t[1] {' ' * 200}", 0), i)
        after = seconds_each()
        assert after < 10 * before + 0.001, (before, after)
        info = c.info("memory")
        assert int(info["used_memory_lua"]) < 4 << 20, info
        equal(c("EVALSHA", sha(loaded), 0), b"loaded")


@test
def similar_long_values():
    """They differ where Lua 5.1 doesn't look when it hashes them."""
    server = Server()
    clock = loop_clock(server)
    with server.client() as c:
        count = scaled(4_000)
        for i in range(0, count, 500):
            c("RPUSH", "similar", *(b"x" * 4090 + b"%05d" % j + b"x" for j in range(i, i + 500)))
            c("RPUSH", "others", *(b"%05d" % j * 820 for j in range(i, i + 500)))

        def seconds(key):
            begin = clock()
            equal(c("EVAL", "return #redis.call('lrange', KEYS[1], 0, -1)", 1, key), c("LLEN", key))
            return clock() - begin

        others = seconds("others")
        similar = seconds("similar")
        assert similar < 10 * others + 0.05, (similar, others)


@test
def a_reentrant_lock_in_a_hash():
    """The shape of Redisson's locks: a hash of holders and how often they hold, and a channel that says it is free."""
    take = """
        if redis.call('exists', KEYS[1]) == 0 or redis.call('hexists', KEYS[1], ARGV[2]) == 1 then
            redis.call('hincrby', KEYS[1], ARGV[2], 1)
            redis.call('pexpire', KEYS[1], ARGV[1])
            return nil
        end
        return redis.call('pttl', KEYS[1])
    """
    give = """
        if redis.call('hexists', KEYS[1], ARGV[2]) == 0 then return nil end
        if redis.call('hincrby', KEYS[1], ARGV[2], -1) > 0 then
            redis.call('pexpire', KEYS[1], ARGV[1])
            return 0
        end
        redis.call('del', KEYS[1])
        redis.call('publish', KEYS[2], ARGV[3])
        return 1
    """
    server = Server(cores=2, partitions=3)
    with server.client() as c, server.client() as e:
        channel = "{lock}:free"
        e("SUBSCRIBE", channel)
        equal(c("EVAL", take, 1, "lock", 30_000, "a:1"), None)
        equal(c("EVAL", take, 1, "lock", 30_000, "a:1"), None)
        assert 0 < c("EVAL", take, 1, "lock", 30_000, "b:1") <= 30_000
        equal(c("EVAL", give, 2, "lock", channel, 30_000, "b:1", "free"), None)
        equal(c("EVAL", give, 2, "lock", channel, 30_000, "a:1", "free"), 0)
        equal(c("EVAL", give, 2, "lock", channel, 30_000, "a:1", "free"), 1)
        equal(e.read(), [b"message", channel.encode(), b"free"])
        equal(c("EVAL", take, 1, "lock", 30_000, "b:1"), None)


@test
def a_lock_of_redlock():
    acquire = """
        for i, key in ipairs(KEYS) do if redis.call("exists", key) == 1 then return 0 end end
        for i, key in ipairs(KEYS) do redis.call("set", key, ARGV[1], "PX", ARGV[2]) end
        return #KEYS
    """
    extend = """
        for i, key in ipairs(KEYS) do if redis.call("get", key) ~= ARGV[1] then return 0 end end
        for i, key in ipairs(KEYS) do redis.call("set", key, ARGV[1], "PX", ARGV[2]) end
        return #KEYS
    """
    release = """
        local count = 0
        for i, key in ipairs(KEYS) do
            if redis.call("get", key) == ARGV[1] then redis.pcall("del", key) count = count + 1 end
        end
        return count
    """
    with Server(partitions=4).client() as c:
        keys = ["{r}a", "{r}b", "{r}c"]
        for n in range(3):
            equal(c("EVAL", acquire, 3, *keys, f"token{n}", 30_000), 3)
            equal(c("EVAL", acquire, 1, keys[1], "other", 30_000), 0)
            equal(c("EVAL", extend, 3, *keys, "other", 30_000), 0)
            equal(c("EVAL", extend, 3, *keys, f"token{n}", 60_000), 3)
            assert c("PTTL", keys[2]) > 30_000
            equal(c("EVAL", release, 3, *keys, "other"), 0)
            equal(c("EVAL", release, 3, *keys, f"token{n}"), 3)


@test
def a_rate_limiter():
    """As rate-limiter-flexible counts: points in a window that begins with the first of them."""
    consume = """
        redis.call('set', KEYS[1], 0, 'EX', ARGV[2], 'NX')
        local consumed = redis.call('incrby', KEYS[1], ARGV[1])
        local ttl = redis.call('pttl', KEYS[1])
        if ttl == -1 then
            redis.call('expire', KEYS[1], ARGV[2])
            ttl = 1000 * ARGV[2]
        end
        return {consumed, ttl}
    """
    with Server(partitions=2).client() as c:
        for n in range(1, 20):
            consumed, ttl = c("EVAL", consume, 1, "user:1", 2, 60)
            equal(consumed, 2 * n)
            assert 0 < ttl <= 60_000


@test
def a_queue_with_packed_options():
    """A large script that keeps jobs in lists and hashes, with options as cmsgpack and events as JSON."""
    helpers = "".join(
        f"local function helper{i}(t, n)\n  if n <= 0 then return t end\n  t['k{i}'] = n\n  return t\nend\n" for i in range(180))
    script = helpers + """
        local options = cmsgpack.unpack(ARGV[1])
        local id = redis.call('incr', KEYS[1] .. 'id')
        local job = KEYS[1] .. id
        local data = cjson.decode(ARGV[2])
        data.id = id
        redis.call('hset', job, 'data', cjson.encode(data), 'opts', cmsgpack.pack(options), 'priority', options.priority)
        if options.lifo then
            redis.call('rpush', KEYS[1] .. 'wait', id)
        else
            redis.call('lpush', KEYS[1] .. 'wait', id)
        end
        redis.call('publish', KEYS[1] .. 'events', cjson.encode({event = 'waiting', jobId = tostring(id)}))
        local fields = redis.call('hgetall', job)
        local result = {}
        for i = 1, #fields, 2 do result[fields[i]] = fields[i + 1] end
        return {id, cmsgpack.unpack(result['opts']).priority, cjson.decode(result['data']).name}
    """
    script += "--" + "x" * max(0, 35_000 - len(script))
    # {"priority": 7, "lifo": true} as MessagePack.
    options = b"\x82\xa8priority\x07\xa4lifo\xc3"
    nodes = cluster(partitions=2)
    clients = [each.client() for each in nodes]
    with nodes[0].client() as listener:
        listener("SUBSCRIBE", "{q}:events")
        equal(clients[0]("SCRIPT", "LOAD", script), sha(script).encode())
        for n in range(1, scaled(40)):
            c = clients[n % 3]
            if c.ask("EVALSHA", sha(script), 1, "{q}:", options, '{"name":"job"}') == [n, 7, b"job"]:
                pass
            else:
                equal(c("EVAL", script, 1, "{q}:", options, '{"name":"job"}'), [n, 7, b"job"])
            message = listener.read()
            equal(json.loads(message[2]), {"event": "waiting", "jobId": str(n)})
        equal(clients[1]("LLEN", "{q}:wait"), scaled(40) - 1)


# --- Scripts that take long -----------------------------------------------------------------------


def busy_server(**options) -> Server:
    return Server(**{"busy_reply_threshold": 200, **options})


def wait_for_busy(client, key: str) -> None:
    wait_for("a script makes it busy", lambda: str(client.ask("TOUCH", key)) == BUSY)  # a follower answers GET


@test
def an_endless_script_is_killed():
    server = busy_server(cores=2, partitions=4)
    key, elsewhere = key_of(0, 4), key_of(2, 4)
    with server.client() as c, server.client() as d:
        for script in (
            "while true do end",
            "while true do pcall(function() while true do end end) end",
            "while true do redis.pcall('get', KEYS[1]) end",
            "coroutine.resume(coroutine.create(function() while true do end end)) return 'done'",
            "pcall(coroutine.wrap(function() while true do end end)) return 'done'",
            # Its reply is what takes so long: each table is there twice.
            "local t = {} for i = 1, 60 do t = {t, t} end return t",
            "local t = {} for i = 1, 60 do t = {map = {a = t, b = t}} end return t",
        ):
            c.send("EVAL", script, 1, key)
            c.send("PING")
            wait_for_busy(d, key)
            # Other partitions go on, on the same core too.
            equal(d("SET", elsewhere, "v"), "OK")
            equal(d.error("SET", key, "v"), BUSY)
            d("MULTI")
            equal(d.error("GET", key), BUSY)
            equal(d("GET", elsewhere), "QUEUED")
            equal(d.error("EXEC"), "EXECABORT Transaction discarded because of previous errors.")
            equal(d.error("EVAL", "return 1", 1, key), BUSY)
            equal(d("SCRIPT", "KILL"), "OK")
            assert str(c.read()).startswith("ERR Script killed by user with SCRIPT KILL."), script
            equal(c.read(), "PONG")
            equal(d("SET", key, "v"), "OK")
            equal(d.error("SCRIPT", "KILL"), NOTBUSY)


@long
@test
def what_takes_lua_long_by_itself_ends_too():
    holes = "local t = {" + ",".join(f"[{2**i}]=1" for i in range(30)) + "} "  # its length is 2^29
    server = busy_server(partitions=1)
    with server.client() as c, server.client() as d:
        for call in ("table.insert(t, 1, 1)", "table.remove(t, 1)"):
            assert "too many holes" in c.error("EVAL", holes + call, 0), call
        for script in (holes + "table.foreachi(t, redis.debug)", "while true do loadstring('return ' .. ('a or '):rep(1e6) .. 'a') end"):
            c.send("EVAL", script, 1, "k")
            wait_for_busy(d, "k")
            equal(d("SCRIPT", "KILL"), "OK")
            assert str(c.read()).startswith("ERR Script killed by user"), script
        assert "too long to compile" in c.error("EVAL", " " * 16_000_000 + "return " + "a or " * 1_000_000 + "a", 0)
        equal(c("EVAL", "local a = 0 " + "a = a + 1 " * 100_000 + "return a", 0), 100_000)


@test
def what_a_script_hands_on_is_bounded():
    with Server(partitions=1, lua_memory_limit="16mb").client() as c:
        many = "local s, t = ('x'):rep(2^20), {} for i = 1, 150 do t[i] = s end return redis.call('rpush', KEYS[1], unpack(t))"
        assert "larger than lua-memory-limit" in c.error("EVAL", many, 1, "k")
        assert "publishes too much" in c.error("EVAL", "for i = 1, 1e6 do redis.call('publish', '', '') end", 0)


@test
def a_script_gives_way_behind_each_costly_call():
    server = busy_server(cores=1, partitions=1)
    with server.client() as c, server.client() as d:
        d("SETBIT", "bits", 400_000_000, 1)
        garbage = "local t = {} for i = 1, 150000 do t[i] = {} end "
        for before, call in (("", "redis.call('bitcount', KEYS[1])"), (garbage, "collectgarbage()")):
            c.send("EVAL", f"{before} while true do {call} end", 1, "bits")
            wait_for_busy(d, "bits")
            began = server.cpu_seconds()
            for _ in range(5):
                assert c.is_silent(0.01)
                equal(d.error("GET", "bits"), BUSY)
            assert server.cpu_seconds() - began < SLOWNESS, call
            equal(d("SCRIPT", "KILL"), "OK")
            assert "Script killed" in str(c.read())


@test
def a_killed_script_does_not_answer_as_if_it_had_run():
    server = busy_server(partitions=2, cores=1)
    first, second = key_of(0, 2), key_of(1, 2)
    with server.client() as endless, server.client() as c, server.client() as d:
        d("CONFIG", "SET", "busy-reply-threshold", 60_000)
        begin_script(server, endless, ENDLESS, second)
        c.send("EVAL", "redis.pcall('set', ARGV[1], 1) return 'done'", 1, first, second)
        assert c.is_silent(0.2)
        equal(d("SCRIPT", "KILL"), "OK")
        endless.read()
        reply = c.read()
        assert isinstance(reply, ReplyError) or d("GET", second) == b"1", reply


@test
def who_has_written_is_not_killed():
    server = busy_server()
    with server.client() as c, server.client() as d:
        d("SET", "other", "before")
        seconds = 1.5 * SLOWNESS
        c.send("EVAL", f"redis.call('set', 'k', 'half') local t = os.clock() while os.clock() - t < {seconds} do end "
               "redis.call('set', 'other', 'after') return redis.call('get', 'k')", 2, "k", "other")
        wait_for_busy(d, "k")
        assert d.error("SCRIPT", "KILL").startswith("UNKILLABLE Sorry the script already executed write commands")
        equal(d.error("GET", "other"), BUSY)
        equal(c.read(), b"half")
        equal(d("MGET", "k", "other"), [b"half", b"after"])
    server.kill()
    server.start()
    with server.client() as d:
        equal(d("MGET", "k", "other"), [b"half", b"after"])


@test
def time_stands_still_for_a_script():
    """A key that it has seen stays, whoever else looks at it after its time."""
    twice = f"local a = redis.call('get', KEYS[1]) {WHILE_HELD} return {{a, redis.call('get', KEYS[1])}}"

    def has_seen_it(threshold: int, life_ms: int) -> bool:
        """False when the script began after the key's time."""
        server = Server(busy_reply_threshold=threshold, cores=1, partitions=2)
        key, twin = key_of(0, 2), key_of(1, 2)
        with server.client() as c, server.client() as d:
            with holding(server):
                d("SET", key, "v", "PX", life_ms)
                begin_script(server, c, twice, key)
                d("SET", twin, "v", "PX", life_ms)
                wait_for("the time of both is up", lambda: d("GET", twin) is None)
                d.send("WATCH", key)
                if threshold < life_ms:
                    wait_for("it passes the busy script", d.has_reply)
                else:
                    assert d.is_silent(0.1), "it waits for the script"
            equal(d.read(), "OK")
            first, second = c.read()
            equal(second, first)
            wait_for("the script's key goes, too", lambda: d("GET", key) is None)
        return first == b"v"

    for threshold in (60_000, 200):
        assert any(has_seen_it(threshold, life_ms) for life_ms in (300, 3000, 30_000)), "the script never saw the key"


@test
def who_has_only_read_is_killed_after_others_have_watched():
    server = busy_server()
    with server.client() as c, server.client() as d:
        d("SET", "k", "v", "PX", 100)
        c.send("EVAL", "redis.call('get', KEYS[1]) while true do end", 1, "k")
        wait_for_busy(d, "k")
        equal(d("WATCH", "k"), "OK")
        equal(d("SCRIPT", "KILL"), "OK")
        assert str(c.read()).startswith("ERR Script killed by user")
        # When it was watched, the key was still there for the script.
        d("MULTI")
        d("SET", "other", "v")
        equal(d("EXEC"), None)


@test
def a_key_that_has_expired_is_no_write_of_a_script():
    server = busy_server(partitions=1)
    with server.client() as c, server.client() as d:
        d("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        d("SET", "k", "v", "PX", 5)
        ends = time.time() + 0.01
        wait_for("its time is up", lambda: time.time() > ends)
        c.send("EVAL_RO", "while not redis.call('get', KEYS[1]) do end", 1, "k")
        wait_for_busy(d, "other")
        equal(d("SCRIPT", "KILL"), "OK")
        assert str(c.read()).startswith("ERR Script killed by user")


@test
def a_long_command_is_killed_with_its_script():
    script = "redis.pcall('zunionstore', KEYS[1], #ARGV, unpack(ARGV)) redis.call('del', ARGV[1])"
    server = busy_server(partitions=1)
    with server.client() as c, server.client() as d:
        c("SADD", "source", *range(20_000))
        c.send("EVAL", script, 1, "target", *["source"] * 2000)
        wait_for_busy(d, "k")
        equal(d("SCRIPT", "KILL"), "OK")
        assert str(c.read()).startswith("ERR Script killed by user")
        equal(d("KEYS", "*"), [b"source"])


@test
def a_script_that_was_killed_writes_nothing():
    """The kill comes while a coroutine runs."""
    script = "coroutine.resume(coroutine.create(function() while true do end end)) for i = 1, 1000 do redis.call('incr', KEYS[1]) end"
    server = busy_server(partitions=1)
    with server.client() as c, server.client() as d:
        c.send("EVAL", script, 1, "n")
        wait_for_busy(d, "n")
        equal(d("SCRIPT", "KILL"), "OK")
        assert str(c.read()).startswith("ERR Script killed by user")
        equal(d("GET", "n"), None)


def check_is_killed(script: str, **options) -> None:
    server = busy_server(partitions=1, **options)
    with server.client() as c, server.client(timeout=2 * PATIENCE) as d:
        c.send("EVAL", script, 0)
        wait_for_busy(d, "k")
        equal(d("SCRIPT", "KILL"), "OK")
        assert "Script killed by user" in str(c.read())


@test
def memory_that_runs_out_as_a_coroutine_is_resumed_ends_only_the_script():
    many = "local all, function_ = {}, function() coroutine.yield() end for i = 1, 1e6 do %s end"
    deep = """local all, texts, kept = {}, {unpack({}, 1, 100)}
        for i = 1, 250 do
            all[i] = coroutine.create(function() coroutine.yield() coroutine.resume(all[i + 1]) end)
            coroutine.resume(all[i])
        end
        local function fill_the_rest() for i = 1, 100 do texts[i] = 'x' .. i end end
        pcall(function() while true do kept = {kept} end end)
        pcall(fill_the_rest)
        coroutine.resume(all[1])"""
    with Server(lua_memory_limit="8mb").client() as c:
        c.ask("EVAL", deep, 0)
        for step in (
            "all[i] = coroutine.create(function_) assert(coroutine.resume(all[i], unpack({}, 1, 5000)))",
            "all[i] = coroutine.wrap(function_) all[i](unpack({}, 1, 5000))",
        ):
            assert "not enough memory" in c.error("EVAL", many % step, 0)
        equal(c("EVAL", "local f = coroutine.wrap(function(a) return a + coroutine.yield(a) end) return {f(1), f(2)}", 0), [1, 3])


@test
def short_coroutines_without_end_are_killed():
    check_is_killed("local function f(n) if n > 0 then coroutine.wrap(f)(n - 1) coroutine.wrap(f)(n - 1) end end f(40)")


@test
def a_script_that_logs_many_long_words_is_killed():
    check_is_killed("local t = {} for i = 1, 7900 do t[i] = string.rep('x', 4000) end redis.log(redis.LOG_DEBUG, unpack(t))")


@test
def a_walk_through_a_table_that_could_not_grow_is_killed():
    """Lua leaves such a table with an index in two places."""
    table = "local t = {} pcall(function() for i = 1, 1e9 do t[-i] = 1 if i == 40000 then t[1] = 1 end end end) "
    for walk in ("return table.maxn(t)", "return {map = t}"):
        check_is_killed(table + walk, lua_memory_limit="4500kb")


@test
def a_script_whose_gsub_calls_a_library_is_killed():
    table = "local t = {} for i = 1, 500000 do t[i] = '' end setmetatable(t, {__index = table.concat}) "
    check_is_killed(table + "string.gsub(string.rep('x', 100000), '', t)")


@test
def a_reply_of_a_large_table_that_holds_itself_is_killed():
    check_is_killed("local t = {} for i = 1, 8e6 do t[i] = t end return t", busy_reply_threshold=1500)


@test
def a_function_with_a_long_string_of_an_earlier_call_is_killed():
    server = busy_server(partitions=1, cores=1)
    make, use = "function() s = string.rep('\\0', 2e6) end", "function() while true do local _ = s < s end end"
    with server.client() as c, server.client(timeout=2 * PATIENCE) as d:
        c("FUNCTION", "LOAD", f"#!lua name=l\nlocal s redis.register_function('make', {make}) redis.register_function('use', {use})")
        c("FCALL", "make", 0)
        c.send("FCALL", "use", 0)
        wait_for("it is busy", lambda: str(d.ask("GET", "k")).startswith("BUSY "))
        equal(d("FUNCTION", "KILL"), "OK")
        assert "Script killed by user" in str(c.read())


@test
def a_script_with_a_long_string_of_another_coroutine_is_killed():
    make, use = "function() return string.rep('b', 2e7) end", "function(s) while true do struct.size(s) end end"
    check_is_killed(f"({use})(coroutine.wrap({make})())")
    check_is_killed(f"coroutine.wrap({use})(({make})())")


@test
def a_script_that_needs_all_partitions_does_not_wait_for_a_busy_one():
    server = busy_server(cores=2, partitions=4)
    busy, own, undeclared = (key_of(partition, 4) for partition in (0, 3, 1))
    with server.client() as c, server.client(timeout=2 * PATIENCE) as d:
        c.send("EVAL", "while true do end", 1, busy)
        wait_for_busy(d, busy)
        equal(d.error("EVAL", "return redis.call('get', ARGV[1])", 1, own, undeclared), BUSY)
        equal(d("GET", own), None)
        equal(d("SCRIPT", "KILL"), "OK")


@test
def a_pause_of_the_process_makes_no_script_busy():
    threshold_s = 6
    server = busy_server(busy_reply_threshold=threshold_s * 1000, partitions=1)
    with server.client() as c, server.client() as d:
        with holding(server):
            begin_script(server, c, f"{WHILE_HELD} return 1", "k")
            with paused(server):
                time.sleep(threshold_s)
            d.send("INCR", "k")
            assert d.is_silent(0.2)
        equal([c.read(), d.read()], [1, 1])


@test
def a_transaction_doesnt_slip_into_a_busy_script():
    server = Server(busy_reply_threshold=1000, cores=1)
    with server.client() as c, server.client() as d, server.client() as monitor:
        for command in (["MULTI"], ["SCRIPT", "KILL"], ["SET", "k", "v"]):
            d(*command)
        equal(monitor("MONITOR"), "OK")
        c.send("EVAL", "while true do end", 0)
        # This line leaves when the script has had its first turn.
        assert "EVAL" in monitor.read()
        d.send("EXEC")
        equal(str(d.read()), f"EXECABORT Transaction discarded because of: {BUSY}")
        equal(d("SCRIPT", "KILL"), "OK")
        equal(d("GET", "k"), None)


@test
def a_monitor_may_run_a_script_itself():
    for cores in (1, 2):
        with Server(cores=cores, partitions=cores).client() as c:
            equal(c("MONITOR"), "OK")
            for key in "ab":
                c.send("EVAL", "return redis.call('INCR', KEYS[1])", 1, key)
                got = c.read_n(3)
                got.remove(1)
                assert '"EVAL"' in got[0] and f'lua] "INCR" "{key}"' in got[1], got


@test
def others_wait_for_a_script_in_their_order():
    server = Server(cores=2, partitions=2)
    key = key_of(1, 2)
    with server.client() as c, server.client() as d, server.client() as e:
        begin_script(server, c, "local t = os.clock() while os.clock() - t < 0.4 do end return redis.call('incr', KEYS[1])", key)
        for each in (d, e):
            each.send("MULTI")
            each.send("INCR", key)
            each.send("GET", key)
            each.send("EXEC")
        d.send("EVAL", "return redis.call('incr', KEYS[1])", 1, key)
        d.send("INCR", key)
        equal(c.read(), 1)
        for each in (d, e):
            equal(each.read_n(3), ["OK", "QUEUED", "QUEUED"])
        first, second = d.read(), e.read()
        for reply in (first, second):
            equal(str(reply[0]).encode(), reply[1])
        replies = [first[0], second[0], d.read(), d.read()]
        equal(sorted(replies), [2, 3, 4, 5])


@test
def a_long_script_in_a_transaction():
    server = busy_server()
    with server.client() as c, server.client() as d:
        c("MULTI")
        c("EVAL", "local t = os.clock() while os.clock() - t < 0.6 do end return 1", 0)
        c("PING")
        c("SET", "k", "v")
        c.send("EXEC")
        wait_for_busy(d, "k")
        equal(c.read(), [1, "PONG", "OK"])
        equal(d("GET", "k"), b"v")
        c("MULTI")
        c("SET", "k", "w")
        c("EVAL", "while os.clock() do if redis.call('get', 'k') == 'x' then break end end", 0)
        c.send("EXEC")
        wait_for_busy(d, "k")
        assert d.error("SCRIPT", "KILL").startswith("UNKILLABLE")
        # The process ends although that one never does.
        server.kill()


@test
def a_server_ends_under_an_endless_script():
    server = busy_server(partitions=1)
    with server.client() as c, server.client() as d:
        c.send("EVAL", "while true do end", 0)
        wait_for_busy(d, "k")
        equal(server.terminate(), 0)


# --- Three nodes ----------------------------------------------------------------------------------


@test
def any_node_takes_any_script():
    nodes = cluster(partitions=3)
    clients = [each.client() for each in nodes]
    for i, c in enumerate(clients):
        for k in range(6):
            key = f"{i}-{k}"
            equal(c("EVAL", f"return redis.call('set', KEYS[1], {i})", 1, key), "OK")
            for other in clients:
                equal(other("GET", key), str(i).encode())
    # A script that one node knows runs wherever the key is led.
    for i, c in enumerate(clients):
        script = f"return {{{i}, redis.call('incr', KEYS[1])}}"
        equal(c("SCRIPT", "LOAD", script), sha(script).encode())
        for k in range(6):
            equal(c("EVALSHA", sha(script), 1, f"n{i}-{k}"), [i, 1])
            equal(c("EVALSHA_RO", sha("return 1"), 1, f"n{i}-{k}") if c("EVAL_RO", "return 1", 0) else 1, 1)
        c("MULTI")
        c("EVALSHA", sha(script), 1, "tx")
        c("INCR", "tx")
        equal(c("EXEC"), [[i, i * 2 + 1], i * 2 + 2])
    for c in clients:
        equal(c.error("EVALSHA", "f" * 40, 1, "k"), NOSCRIPT)
        # What passed by as EVAL is known, too.
        c("EVAL", "return 'passed by'", 1, "k")
        for k in range(6):
            equal(c("EVALSHA", sha("return 'passed by'"), 1, f"k{k}"), b"passed by")
        c("SCRIPT", "FLUSH")
        for k in range(6):
            equal(c.error("EVALSHA", sha("return 'passed by'"), 1, f"k{k}"), NOSCRIPT)


@test
def killed_through_any_node():
    nodes = cluster(busy_reply_threshold=200)
    leader = leader_of(nodes)
    follower, other = others(nodes, leader)
    with follower.client() as c, other.client() as d:
        c.send("EVAL", "while true do end", 1, "k")
        wait_for_busy(d, "k")
        equal(d("SCRIPT", "KILL"), "OK")
        assert str(c.read()).startswith("ERR Script killed by user with SCRIPT KILL.")
        equal(d("SET", "k", "v"), "OK")
        # Nobody was elected meanwhile.
        equal(leader_of(nodes), leader)


@test
def leadership_that_moves_ends_a_script():
    nodes = cluster(partitions=1, busy_reply_threshold=200)
    leader = leader_of(nodes)
    follower, other = others(nodes, leader)
    with leader.client() as c, other.client() as d:
        d("SET", "k", "before")
        c.send("EVAL", "redis.call('set', 'k', 'half') while true do end", 1, "k")
        wait_for_busy(d, "k")
        with follower.client() as f:
            f.send("CLUSTER", "TRANSFER", 0, f("CLUSTER", "MYID"))
            assert str(c.read()).startswith("TRYAGAIN"), "the script's reply"
        wait_for("a new leader", lambda: d.ask("GET", "k") == b"before")
        equal(d("SET", "k", "after"), "OK")
        equal(c("GET", "k"), b"after")


@test
def a_counter_in_scripts_under_load():
    nodes = cluster(partitions=2)
    script = "local n = redis.call('get', KEYS[1]) or '0' redis.call('set', KEYS[1], n + 1) return n + 1"
    count = scaled(300)
    seen: list[int] = []

    def work(server):
        with server.client() as c:
            seen.extend(c("EVAL", script, 1, "counter") for _ in range(count))

    threads = [threading.Thread(target=work, args=(each,)) for each in nodes]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    equal(sorted(seen), list(range(1, 3 * count + 1)))


@test
def the_arguments_of_a_script_end_with_it():
    with Server(partitions=1, cores=1, lua_memory_limit="8mb").client() as c:
        assert "not enough memory" in c.error("EVAL", "while true do ARGV[1] = {ARGV[1]} end", 0)
        equal(c("EVAL", "return 1", 0), 1)
        for letter in "abc":
            equal(c("EVAL", "return #ARGV[1]", 0, letter * 4_500_000), 4_500_000)


@test
def a_library_that_is_deleted_gives_its_memory_back():
    with Server(partitions=1, cores=1, lua_memory_limit="8mb").client() as c:
        c("FUNCTION", "LOAD", "#!lua name=l\nlocal t redis.register_function('f', function() while true do t = {t} end end)")
        assert "not enough memory" in c.error("FCALL", "f", 0)
        c.ask("EVAL", "return 1", 0)
        c("FUNCTION", "DELETE", "l")
        equal(c("EVAL", "return 1", 0), 1)


@long
@test
def one_call_with_thousands_of_long_strings_can_be_killed():
    server = Server(cores=1)
    numbers = ("math.max(", "bit.band(", "string.char(", "struct.pack(('b'):rep(7000),", "string.format(('%d'):rep(7000),")
    with server.client() as c, server.client(timeout=2 * PATIENCE) as other:
        for call in ("cmsgpack.pack(t)", *(f"{each} unpack(t))" for each in numbers)):
            before = server.cpu_seconds()
            c.send("EVAL", f"local s, t = string.rep('0', 4e6), {{}} for i = 1, 7000 do t[i] = s end {call}", 0)
            wait_for("it is in the call", lambda before=before: server.cpu_seconds() > before + 0.3)
            equal(other("SCRIPT", "KILL"), "OK", call)
            assert "killed" in str(c.read())


if __name__ == "__main__":
    main()
