#!/usr/bin/env python3
"""Fields of hashes that expire (HEXPIRE and its kin): what they answer, and that each field goes on time and for good.
Replies and error texts are those of Redis 8.0."""

# also under: asan

import time

import nodes
from harness import Server, equal, long, main, scaled, test, wait_for
from models import Hashes, check_cold, check_with_failovers, check_with_kills
from slots import key_of

FAR = 4_102_444_800_000  # the year 2100, in ms
GIVEN = {"hash-max-listpack-entries": 32}
WRONG_NUMBER = "ERR Number of fields must be a positive integer"
OTHER_NUMBER = "ERR The `numfields` parameter must match the number of arguments"
NO_FIELDS = "ERR Mandatory argument FIELDS is missing or not at the right position"
BAD_TIME = "ERR invalid expire time in '%s' command"


class ExpiringHashes(Hashes):
    """Of each key a dictionary of values, and one of times. No time comes while the test runs."""

    kinds = (*Hashes.kinds, "expire", "expire", "persist", "set_with_times", "take")

    def __init__(self, *args, **options):
        super().__init__(*args, **options)
        self.times = {}

    def keep(self, key, value):
        super().keep(key, value)
        self.times[key] = {f: t for f, t in self.times.get(key, {}).items() if f in value}

    def hset(self, client, key, hash):
        given = {self.field(): self.value() for _ in range(self.random.randint(1, 6))}
        equal(client("HSET", key, *[word for pair in given.items() for word in pair]), len(given.keys() - hash.keys()))
        self.keep(key, {**hash, **given})
        # What HSET writes expires no more.
        self.times[key] = {field: at for field, at in self.times[key].items() if field not in given}

    def expire(self, client, key, hash):
        fields = [self.field() for _ in range(self.random.randint(1, 5))]
        at = FAR + self.random.randrange(1000)
        times = self.times.setdefault(key, {})
        answer = [1 if field in hash else -2 for field in fields]
        equal(client("HPEXPIREAT", key, at, "FIELDS", len(fields), *fields), answer)
        times.update({field: at for field in fields if field in hash})

    def persist(self, client, key, hash):
        field = self.field()
        answer = -2 if field not in hash else 1 if self.times.get(key, {}).pop(field, None) else -1
        equal(client("HPERSIST", key, "FIELDS", 1, field), [answer])

    def set_with_times(self, client, key, hash):
        field, value, at = self.field(), self.value(), FAR + self.random.randrange(1000)
        keeps = self.random.random() < 0.5
        equal(client("HSETEX", key, *(["KEEPTTL"] if keeps else ["PXAT", at]), "FIELDS", 1, field, value), 1)
        self.keep(key, {**hash, field: value})
        if not keeps:
            self.times[key][field] = at

    def take(self, client, key, hash):
        field = self.field()
        equal(client("HGETDEL", key, "FIELDS", 1, field), [hash.get(field)])
        self.keep(key, {f: v for f, v in hash.items() if f != field})

    def copy(self, client, key, hash):
        before = {k: dict(v) for k, v in self.times.items()}
        others = dict(self.values)
        super().copy(client, key, hash)
        for other in self.keys:
            if self.values.get(other) is not others.get(other) and other in self.values:
                self.times[other] = before.get(key, {})
        if key not in self.values:
            self.times.pop(key, None)

    def check_key(self, client, key, hash):
        super().check_key(client, key, hash)
        if hash:
            times = self.times.get(key, {})
            equal(client("HPEXPIRETIME", key, "FIELDS", len(hash), *hash), [times.get(field, -1) for field in hash], key)


@test
def times_of_fields_against_a_dictionary_with_kills_in_between():
    check_with_kills(ExpiringHashes, **GIVEN)


@test
def times_of_fields_survive_failovers():
    check_with_failovers(ExpiringHashes, **GIVEN)


@long
@test
def times_of_fields_are_there_when_values_left_memory():
    check_cold(ExpiringHashes, **GIVEN)


# Requests and their replies, one after the other.
REPLIES = [
    ("HSET h a 1 b 2 c 3", 3),
    ("HEXPIRE h 100 FIELDS 2 a none", [1, -2]),
    ("HTTL h FIELDS 3 a b none", [100, -1, -2]),
    ("HEXPIRE h 50 NX FIELDS 2 a b", [0, 1]),
    ("HEXPIRE h 70 XX FIELDS 2 b c", [1, 0]),
    ("HEXPIRE h 80 GT FIELDS 3 a b c", [0, 1, 0]),
    ("HEXPIRE h 90 LT FIELDS 3 a b c", [1, 0, 1]),
    ("HTTL h FIELDS 3 a b c", [90, 80, 90]),
    ("HPERSIST h FIELDS 4 a a b none", [1, -1, 1, -2]),
    ("HPEXPIREAT h 4102444800001 FIELDS 1 a", [1]),
    ("HPEXPIRETIME h FIELDS 1 a", [4102444800001]),
    ("HEXPIRETIME h FIELDS 2 a b", [4102444801, -1]),
    ("HEXPIREAT h 4102444800 FIELDS 1 a", [1]),
    ("HPEXPIRETIME h FIELDS 1 a", [4102444800000]),
    ("HINCRBY h a 5", 6),
    ("HINCRBYFLOAT h a 0.5", b"6.5"),
    ("HSETNX h a 1", 0),
    ("HPEXPIRETIME h FIELDS 1 a", [4102444800000]),
    ("HSET h a 1", 0),
    ("HTTL h FIELDS 1 a", [-1]),
    ("HEXPIRE h 0 GT FIELDS 1 a", [0]),
    ("HEXPIRE h 0 FIELDS 2 a a", [2, -2]),
    ("HPEXPIREAT h 1 FIELDS 2 b c", [2, 2]),
    ("EXISTS h", 0),
    ("HTTL h FIELDS 2 a b", [-2, -2]),
    ("HEXPIRE h 10 FIELDS 1 a", [-2]),
    ("HPERSIST h FIELDS 1 a", [-2]),
    ("HSETEX h EX 100 FIELDS 2 a 1 b 2", 1),
    ("HTTL h FIELDS 2 a b", [100, 100]),
    ("HSETEX h KEEPTTL FIELDS 2 a 3 c 4", 1),
    ("HTTL h FIELDS 3 a b c", [100, 100, -1]),
    ("HSETEX h FIELDS 1 a 5", 1),
    ("HTTL h FIELDS 1 a", [-1]),
    ("HSETEX h FNX FIELDS 2 a 9 new 9", 0),
    ("HSETEX h FXX FIELDS 2 a 9 new 9", 0),
    ("HSETEX h FXX PXAT 4102444800000 FIELDS 2 a 6 b 7", 1),
    ("HPEXPIRETIME h FIELDS 2 a b", [4102444800000, 4102444800000]),
    ("HGETEX h FIELDS 3 a b none", [b"6", b"7", None]),
    ("HGETEX h PERSIST FIELDS 1 a", [b"6"]),
    ("HGETEX h EX 200 FIELDS 1 b", [b"7"]),
    ("HTTL h FIELDS 2 a b", [-1, 200]),
    ("HGETDEL h FIELDS 3 a a none", [b"6", None, None]),
    ("HGETEX h PXAT 1 FIELDS 1 b", [b"7"]),
    ("HSETEX h EXAT 0 FIELDS 2 c 1 new 1", 1),
    ("EXISTS h", 0),
    ("HSETEX h FXX FIELDS 1 a 1", 0),
    ("HGETDEL h FIELDS 1 a", [None]),
    ("HGETEX h EX 10 FIELDS 1 a", [None]),
    ("HSETEX h XX EX 100 FIELDS 1 a 1", 0),
    ("EXISTS h", 0),
    ("HSETEX h NX FXX FIELDS 1 a 1", 0),
    ("HSETEX h EX 100 nx FIELDS 1 a 1", 1),
    ("HSETEX h NX FIELDS 1 b 2", 0),
    ("HSETEX h XX FNX FIELDS 1 a 2", 0),
    ("HSETEX h FNX FIELDS 1 b 2 XX", 1),
    ("HMGET h a b", [b"1", b"2"]),
    ("DEL h", 1),
]
ERRORS = [
    ("HEXPIRE h 10 FIELDS 1", "ERR wrong number of arguments for 'hexpire' command"),
    ("HEXPIRE h 10 FIELDS 0 a", "ERR Parameter `numFields` should be greater than 0"),
    ("HEXPIRE h 10 FIELDS x a", "ERR Parameter `numFields` should be greater than 0"),
    ("HEXPIRE h 10 FIELDS 2 a", OTHER_NUMBER),
    ("HEXPIRE h 10 FIELDS 2 a b x", OTHER_NUMBER),
    ("HEXPIRE h 10 NX XX FIELDS 1 a", NO_FIELDS),
    ("HEXPIRE h x FIELDS 1 a", "ERR value is not an integer or out of range"),
    ("HEXPIRE h -1 FIELDS 1 a", "ERR invalid expire time, must be >= 0"),
    ("HEXPIRE h 70368744178 FIELDS 1 a", BAD_TIME % "hexpire"),
    ("HPEXPIRE h 70368744177663 FIELDS 1 a", BAD_TIME % "hpexpire"),
    ("HPEXPIREAT h 70368744177664 FIELDS 1 a", BAD_TIME % "hpexpireat"),
    ("HEXPIRE text x FIELDS 1 a", "WRONGTYPE Operation against a key holding the wrong kind of value"),
    ("HTTL h FIELDS 0 a", WRONG_NUMBER),
    ("HTTL h 1 a b", NO_FIELDS),
    ("HPERSIST h FIELDS 2 a", OTHER_NUMBER),
    ("HGETEX h EX 10 PERSIST FIELDS 1 a", NO_FIELDS),
    ("HGETEX h KEEPTTL FIELDS 1 a", NO_FIELDS),
    ("HGETEX h FIELDS x a", WRONG_NUMBER),
    ("HGETDEL h FIELDS 2 a", OTHER_NUMBER),
    ("HSETEX h FIELDS 2 a 1", "ERR wrong number of arguments for 'hsetex' command"),
    ("HSETEX h FIELDS 0 a 1", "ERR invalid number of fields"),
    ("HSETEX h FNX FXX FIELDS 1 a 1", "ERR Only one of FXX or FNX arguments can be specified"),
    ("HSETEX h EX 10 KEEPTTL FIELDS 1 a 1", "ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified"),
    ("HSETEX h NX XX FIELDS 1 a 1", "ERR Only one of XX or NX arguments can be specified"),
    ("HSETEX text NX FIELDS 1 a 1", "WRONGTYPE Operation against a key holding the wrong kind of value"),
    ("HSETEX h GT FIELDS 1 a 1", "ERR unknown argument: GT"),
]


@test
def what_each_command_answers():
    server = Server()
    with server.client() as client:
        for words, reply in REPLIES:
            equal(client(*words.split()), reply, words)
        client("SET", "text", "x")
        client("HSET", "h", "a", "1")
        for words, error in ERRORS:
            equal(client.error(*words.split()), error, words)
        equal(client("HGETALL", "h"), [b"a", b"1"])


def expires(server, size):
    """Fields of a small or large hash go when their time comes, those behind them stay, and at the end the key goes."""
    with server.client() as client:
        words = [word for i in range(size) for word in (f"f{i}", i)]
        client("HSET", "h", *words)
        before = int(client.info("stats")["expired_subkeys"])
        client("HPEXPIRE", "h", 50, "FIELDS", size // 2, *[f"f{i}" for i in range(size // 2)])
        client("HPEXPIREAT", "h", FAR, "FIELDS", 1, f"f{size - 1}")
        # Nobody touches the hash.
        wait_for("they are gone", lambda: int(client.info("stats")["expired_subkeys"]) == before + size // 2)
        equal(client("HLEN", "h"), size - size // 2)
        equal(client("HMGET", "h", "f0", f"f{size // 2}", f"f{size - 1}"), [None, b"%d" % (size // 2), b"%d" % (size - 1)])
        rest = [f"f{i}" for i in range(size // 2, size)]
        client("HPEXPIRE", "h", 1, "FIELDS", len(rest), *rest)
        wait_for("the key is gone", lambda: client("DBSIZE") == 0)


@test
def fields_go_by_themselves_and_the_key_with_the_last():
    server = Server(**{"flush-interval-ms": 50})
    for size in (4, scaled(3000)):
        expires(server, size)
    with server.client() as client:
        client("DEBUG", "RELOAD")
    records = lambda: server.restart() and int(server.log_text().split(" I loaded ")[-1].split()[0])  # noqa: E731
    wait_for("nothing is left of them on disk", lambda: records() == 0, timeout=60)


@test
def a_field_whose_time_has_come_is_never_shown():
    """Also when nothing removes it in the background."""
    server = Server()
    with server.client() as client:
        client("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        reads = [
            ("HGET h a", None), ("HLEN h", 1), ("HEXISTS h a", 0), ("HGETALL h", [b"b", b"2"]), ("HKEYS h", [b"b"]),
            ("HVALS h", [b"2"]), ("HRANDFIELD h 5", [b"b"]), ("HSCAN h 0", [b"0", [b"b", b"2"]]), ("HSTRLEN h a", 0),
            ("HMGET h a b", [None, b"2"]), ("HTTL h FIELDS 1 a", [-2]), ("HPERSIST h FIELDS 1 a", [-2]),
            ("HSETNX h a 9", 1), ("HINCRBY h a 7", 7), ("HDEL h a", 0), ("HGETDEL h FIELDS 1 a", [None]),
            ("HEXPIRE h 9 FIELDS 1 a", [-2]), ("COPY h copy", 1), ("HSETEX h FXX FIELDS 1 a 1", 0),
        ]  # fmt: skip
        for words, reply in reads:
            client("DEL", "h", "copy")
            client("HSET", "h", "a", 1, "b", 2)
            client("HPEXPIRE", "h", 1, "FIELDS", 1, "a")
            time.sleep(0.005)
            equal(client(*words.split()), reply, words)
            if "copy" in words:
                equal(client("HGETALL", "copy"), [b"b", b"2"])
        # The last field takes the key along.
        for words, reply in (("EXISTS h", 0), ("TYPE h", "none"), ("HLEN h", 0), ("KEYS *", []), ("RENAMENX h g", None)):
            client("FLUSHALL")
            client("HSETEX", "h", "PX", 1, "FIELDS", 1, "a", 1)
            time.sleep(0.005)
            if reply is None:
                equal(client.error(*words.split()), "ERR no such key")
            else:
                equal(client(*words.split()), reply, words)


@test
def whoever_watches_a_hash_learns_that_a_field_has_gone():
    server = Server()
    with server.client() as client:
        client("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        client("HSET", "h", "a", 1, "b", 2)
        client("HPEXPIRE", "h", 30, "FIELDS", 1, "a")
        client("WATCH", "h")
        time.sleep(0.05)
        client("MULTI")
        client("HSET", "h", "c", 3)
        equal(client("EXEC"), None)
        client("WATCH", "h")
        client("MULTI")
        client("HSET", "h", "c", 3)
        equal(client("EXEC"), [1])


@long
@test
def expiry_goes_on_after_a_restart_also_of_values_that_are_not_in_memory():
    for options in ({}, {"resident-memory": 1}):
        server = Server(**{"flush-interval-ms": 20, **options})
        keys = scaled(300)
        with server.client() as client:
            now = int(time.time() * 1000)
            for i in range(keys):
                client("HSET", f"h{i}", "short", i, "long", "x" * 100)
                client("HPEXPIREAT", f"h{i}", now + 4000, "FIELDS", 1, "short")
                client("HSETEX", f"gone{i}", "PXAT", now + 4000, "FIELDS", 1, "only", "y" * 100)
            if options:
                wait_for("values left memory", lambda: int(client.info("memory")["cold_keys"]) > keys)
        server.kill()
        server.launch()
        server.wait_ready()
        with server.client() as client:
            wait_for("the keys without other fields are gone", lambda: client("DBSIZE") == keys, timeout=60)
            for i in range(keys):
                equal(client("HGETALL", f"h{i}"), [b"long", b"x" * 100])


@test
def what_expired_stays_away_under_the_next_leader():
    servers = nodes.cluster(3, **{"cluster-retry-timeout": 20_000})
    leader = nodes.leader_of(servers)
    follower = nodes.others(servers, leader)[0]
    with leader.client() as client, follower.client() as reader:
        reader("READONLY")
        for i in range(50):
            client("HSET", f"h{i}", "a", 1, "b", 2)
            client("HPEXPIRE", f"h{i}", 20 * i + 1, "FIELDS", 1, "a")
        for i in range(50):
            wait_for("it is over", lambda i=i: client("HGET", f"h{i}", "a") is None)
            # The follower doesn't show what the leader has said to be gone.
            equal(reader("HGETALL", f"h{i}"), [b"b", b"2"])
        client("HSET", "late", "a", 1, "b", 2)
        client("HPEXPIRE", "late", 3000, "FIELDS", 1, "a")
    leader.kill()
    next_leader = nodes.leader_of(nodes.others(servers, leader))
    with next_leader.client() as client:
        for i in range(50):
            equal(client("HGETALL", f"h{i}"), [b"b", b"2"])
        wait_for("the next leader goes on", lambda: client("HLEN", "late") == 1)
    # A new node gets it all.
    leader.launch()
    leader.wait_ready()
    with next_leader.client() as client:
        client("HSETEX", "far", "PXAT", FAR, "FIELDS", 1, "a", "1")
    fresh = nodes.node(next_leader)
    wait_for("it is a voter", lambda: nodes.voters(next_leader, 4), timeout=60)
    with next_leader.client() as client:
        wait_for("it leads", lambda: client.ask("CLUSTER", "TRANSFER", 0, nodes.node_id(fresh)) and leads(fresh), timeout=60)
    with fresh.client() as client:
        equal(client("HPEXPIRETIME", "far", "FIELDS", 1, "a"), [FAR])


def leads(server):
    return nodes.raft(server)["role"] == "leader"


@test
def dump_and_restore_keep_the_times():
    server = Server()
    with server.client() as client:
        for size in (3, 1000):
            client("DEL", "h", "g")
            client("HSET", "h", *[word for i in range(size) for word in (f"f{i}", i)])
            client("HPEXPIREAT", "h", FAR, "FIELDS", 1, "f0")
            client("HPEXPIREAT", "h", FAR + 12345, "FIELDS", 1, "f1")
            equal(client("RESTORE", "g", 0, client("DUMP", "h")), "OK")
            equal(client("HPEXPIRETIME", "g", "FIELDS", 3, "f0", "f1", "f2"), [FAR, FAR + 12345, -1])
            equal(sorted(client("HGETALL", "g")), sorted(client("HGETALL", "h")))
        client("HSETEX", "h", "PX", 20, "FIELDS", 1, "f5", "short")
        payload = client("DUMP", "h")
        time.sleep(0.03)
        equal(client("RESTORE", "g", 0, payload, "REPLACE"), "OK")
        equal(client("HEXISTS", "g", "f5"), 0)
        equal(client("HLEN", "g"), 999)


@test
def others_go_on_while_many_fields_of_one_key_are_deleted():
    count = 20_000
    kinds = [("HSETEX", "FIELDS", ("v",), "HLEN"), ("SADDEX", "MEMBERS", (), "SCARD")]
    server = Server(cores=1, partitions=1)
    with server.client() as c, server.client() as other:
        other("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        for add, word, value, length in kinds:
            c("DEL", "k")
            c(add, "k", "EX", 1000, word, 1, "stays", *value)
            fill = "for i = 1, ARGV[1] / 1000 do local a = {} for j = 1, 1000 do a[#a + 1] = i .. ':' .. j a[#a + 1] = ARGV[4] end "
            c("EVAL", fill + "redis.call(ARGV[2], 'k', 'PX', 1, ARGV[3], 1000, unpack(a)) end", 1, "k", count, add, word, *value)
            before = int(other.info("stats")["expired_subkeys"])
            assert other.is_silent(0.005), "they are due then"
            c.send(length, "k")
            c.send("SET", "k2", "behind it")
            seen = set()
            while not c.has_reply():
                other("GET", "other")
                seen.add(int(other.info("stats")["expired_subkeys"]) - before)
            equal(c.read_n(2), [1, "OK"])
            assert seen - {0, count}, "all went in one go"


@test
def a_request_over_partitions_meets_a_field_that_is_due():
    a, b = key_of(0, 2), key_of(1, 2)
    with Server(cores=1, partitions=2).client() as c:
        c("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        c("HSET", a, "stays", 1)
        c("HSETEX", a, "PX", 1, "FIELDS", 1, "goes", 1)
        assert c.is_silent(0.005), "it is due then"
        equal(c.pipeline([("MULTI",), ("GET", b), ("HLEN", a), ("EXEC",)])[-1], [None, 1])


main()
