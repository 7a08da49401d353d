"""What is asked of clusters whose partitions have leaders on several nodes."""

import contextlib
import random
import threading
import time

from harness import Client, Closed, ReplyError, Server, equal, wait_for
from nodes import cluster, raft, spread_leaders
from slots import key_of

PARTITIONS = 4
KEYS = A, B, C, D = [key_of(partition, PARTITIONS) for partition in range(PARTITIONS)]


def apart(**options) -> list[Server]:
    """Node 0 leads A and D, node 1 B, node 2 C."""
    nodes = cluster(partitions=PARTITIONS, **({"rebalance": "no"} | options))
    spread_leaders(nodes)
    for each in nodes:
        with each.client() as c:
            wait_for("all know the cluster's version", lambda c=c: not isinstance(c.ask("SESSION", "OPEN", "v", 1), ReplyError))
    spread_leaders(nodes)
    return nodes


def are_apart(nodes: list[Server]) -> bool:
    return all(raft(nodes[p % 3], f"partition_{p}")["role"] == "leader" for p in range(PARTITIONS))


def count_distributed(nodes: list[Server], field="far_transactions") -> int:
    """How many distributed transactions have run."""
    counts = []
    for each in nodes:
        with each.client() as c:
            counts.append(int(c.info("stats")[field]))
    return sum(counts)


def multi(*commands) -> list[tuple]:
    return [("MULTI",), *commands, ("EXEC",)]


def transaction(client: Client, *commands):
    return client.pipeline(multi(*commands))[-1]


def wait_blocked(nodes: list[Server], count: int) -> None:
    def blocked() -> bool:
        with contextlib.ExitStack() as stack:
            clients = [stack.enter_context(each.client()) for each in nodes]
            return sum(int(c.info("clients")["blocked_clients"]) for c in clients) == count

    wait_for(f"{count} wait", blocked)


def random_command() -> tuple:
    """On few keys, mostly of the right type."""

    def key(kind: str) -> str:
        return f"{{{random.choice(KEYS)}}}{kind if random.random() < 0.95 else random.choice('slehzx')}"

    s, t, l, m, e, f, h, z, y, x = (key(kind) for kind in "sslleehzzx")  # noqa: E741
    word, number = random.choice("abcdefgh"), random.randrange(20)
    kind = random.choice("slehzx")
    return random.choice(
        [
            ("MSET", s, number, t, word), ("MSETNX", s, 1, t, 2), ("MGET", s, t, l), ("APPEND", s, word), ("INCR", s),
            ("SETRANGE", s, number, word), ("BITOP", "XOR", key("s"), s, t), ("LCS", s, t), ("GETDEL", s),
            ("RPUSH", l, word, number), ("LMOVE", l, m, "LEFT", "RIGHT"), ("LMPOP", 2, l, m, "RIGHT"), ("LINSERT", l, "AFTER", word, 1),
            ("BLMOVE", l, m, "RIGHT", "LEFT", 0.001), ("SORT", l, "ALPHA", "STORE", m), ("SORT", l, "ALPHA", "GET", f"{{{A}}}*"),
            ("SADD", e, word, number), ("SMOVE", e, f, word), ("SUNIONSTORE", key("e"), e, f), ("SINTERCARD", 2, e, f),
            ("HSET", h, word, number), ("HDEL", h, word), ("HPEXPIREAT", h, 4_000_000_000_000, "FIELDS", 1, word),
            ("ZADD", z, number, word), ("ZUNIONSTORE", key("z"), 2, z, y), ("ZMPOP", 2, z, y, "MIN"), ("ZRANGESTORE", z, y, 0, 2),
            ("XADD", x, "0-*", word, number), ("XGROUP", "CREATE", x, "g", 0), ("XREAD", "STREAMS", x, key("x"), 0, 0),
            ("XREADGROUP", "GROUP", "g", word, "COUNT", 1, "NOACK", "STREAMS", x, key("x"), ">", ">"),
            ("RENAME", key(kind), key(kind)), ("COPY", key(kind), key(kind), "REPLACE"), ("COPY", s, t, "DB", 1), ("MOVE", l, 1),
            ("DEL", key(kind), key(kind)), ("EXISTS", s, l, h), ("PEXPIREAT", key(kind), 4_000_000_000_000 + number),
            ("PERSIST", key(kind)), ("TYPE", key(kind)),
            ("EVAL", f"return redis.call('rpush', '{{{B}}}l', redis.call('llen', '{{{C}}}l'))", 1, s),
        ]
    )  # fmt: skip


def whole(client: Client) -> dict:
    """All that those commands may have left."""
    reads = {
        "string": lambda key: client("GET", key),
        "list": lambda key: client("LRANGE", key, 0, -1),
        "set": lambda key: sorted(client("SMEMBERS", key)),
        "hash": lambda key: [(f, client("HGET", key, f), client("HPEXPIRETIME", key, "FIELDS", 1, f)) for f in sorted(client("HKEYS", key))],
        "zset": lambda key: client("ZRANGE", key, 0, -1, "WITHSCORES"),
        "stream": lambda key: (client("XRANGE", key, "-", "+"), client("XINFO", "GROUPS", key)),
    }
    found = {}
    for db in (1, 0):
        client("SELECT", db)
        for key in client("KEYS", "{*"):
            found[db, key] = (reads[client("TYPE", key)](key), client("PEXPIRETIME", key))
    return found


class Bank:
    """Accounts in all partitions, whose sum is 0, and a count of the transfers beside each."""

    def __init__(self, nodes: list[Server], accounts: int, lenient=False):
        self.nodes, self.lenient = nodes, lenient
        self.accounts = [f"{{{KEYS[i % PARTITIONS]}}}{i}" if i < PARTITIONS else f"account:{i}" for i in range(accounts)]
        self.done = self.unknown = 0
        self.lock = threading.Lock()
        self.local = threading.local()

    def ask(self, requests: list[tuple]):
        try:
            if not hasattr(self.local, "client"):
                self.local.client = random.choice(self.nodes).client()
                if random.random() < 0.5:
                    self.local.client("READONLY")
            reply = self.local.client.pipeline(requests)[-1]
        except (OSError, Closed, ReplyError):
            if not self.lenient:
                raise
            self.local.__dict__.pop("client", None)
            time.sleep(0.01)
            return ReplyError("INDOUBT the connection has ended")
        if isinstance(reply, ReplyError):
            assert self.lenient and any(word in str(reply) for word in ("INDOUBT", "TRYAGAIN", "CLUSTERDOWN")), reply
        return reply

    def transfer(self) -> None:
        source, target = random.sample(self.accounts, 2)
        amount = random.randrange(1, 100)
        hidden = f"redis.call('incrby', '{target}', ARGV[1]) redis.call('decrby', KEYS[1], ARGV[1]) return redis.call('incr', 'count')"
        moves = [("DECRBY", source, amount), ("INCRBY", target, amount), ("INCR", "count")]
        before = self.done
        reply = self.ask(random.choice([[("MULTI",), *moves, ("EXEC",)], [("EVAL", hidden, 1, source, amount)]]))
        with self.lock:
            self.unknown += isinstance(reply, ReplyError) and "INDOUBT" in str(reply)
            self.done += not isinstance(reply, ReplyError)
        if not isinstance(reply, ReplyError):
            assert (reply[-1] if isinstance(reply, list) else reply) > before

    def audit(self) -> None:
        before = self.done
        count = self.ask([("GET", "count")])
        assert isinstance(count, ReplyError) or int(count or 0) >= before
        values = self.ask([("MGET", *self.accounts)])
        assert isinstance(values, ReplyError) or sum(int(value or 0) for value in values) == 0, values

    def check(self, client: Client, is_whole=True) -> None:
        *values, count = wait_for("it answers", lambda: (reply := client.ask("MGET", *self.accounts, "count")) and isinstance(reply, list) and reply)
        equal(sum(int(value or 0) for value in values), 0)
        assert int(count or 0) <= self.done + self.unknown and (not is_whole or int(count) >= self.done)

    def works(self) -> list:
        return [self.transfer] * 5 + [self.audit] * 2


def whole_partitions(server: Server) -> None:
    """Commands that concern keys which they don't name. Ends with no keys."""
    hour = 3_600_000
    with server.client() as c, server.client() as watcher, server.client() as waiter:
        c("FLUSHALL")
        c("MSET", A, 1, B, 2, C, 3, D, 4)
        watcher("WATCH", B)
        equal(c("SWAPDB", 0, 1), "OK")
        equal((c("DBSIZE"), transaction(watcher, ("GET", B))), (0, None))
        assert "invalid second DB index" in c.error("SWAPDB", 0, "x") and "syntax" in c.error("FLUSHALL", "NOW")
        c("SELECT", 1)
        c("RPUSH", f"{{{C}}}queue", "job")
        c("SELECT", 0)
        waiter.send("BLPOP", f"{{{C}}}queue", 0)
        wait_blocked([server], 1)
        c("SWAPDB", 0, 1)
        equal((waiter.read()[1], c("MGET", A, D)), (b"job", [b"1", b"4"]))

        numbered = f"{{{B}}}h:"
        for prefix in (numbered, "h:"):
            equal(c("HISTORY", "KEEP", prefix, hour), "OK")
        assert "keys in common" in c.error("HISTORY", "KEEP", "h:more", hour)
        assert "has histories" in c.error("SWAPDB", 0, 1)
        for i in range(20):
            c("SET", f"h:{i}", i)
        c("SET", f"{numbered}a", 1)
        equal([(line[0].decode(), line[1], line[4]) for line in c("HISTORY", "LIST")], [("h:", hour, 20), (numbered, hour, 1)])
        equal(c("REVISION", numbered), 1)
        equal((c("FLUSHDB"), c("DBSIZE")), ("OK", 0))
        c("SET", f"{numbered}a", 1)
        equal(c("REVISION", numbered), 3)  # the flush had a number
        equal([c("HISTORY", "DROP", prefix) for prefix in (numbered, "h:", "h:")], [1, 1, 0])
        equal(c("HISTORY", "LIST"), [])

        c("SESSION", "OPEN", "worker", hour)
        locks = sorted(f"{{{key}}}lock" for key in KEYS)
        for lock in locks:
            assert c("LOCK", lock, "me", "SESSION", "worker")
        equal(c("SESSION", "INFO", "worker")[-1], [lock.encode() for lock in locks])
        equal((c("SESSION", "CLOSE", "worker"), c("EXISTS", *locks)), (1, 0))
        equal((c("SESSION", "CLOSE", "worker"), c("SESSION", "INFO", "worker")), (0, None))
        equal((c("FLUSHALL"), c("DBSIZE")), ("OK", 0))
