#!/usr/bin/env python3
"""Members of sets that expire (SEXPIRE and its kin, SADDEX), as redis.io describes them for Redis 8.12: what they answer,
and that each member goes on time and for good, whatever else is done with its set."""

# also under: asan

import time

import nodes
from backups import restore, take
from harness import Server, equal, long, main, scaled, test, wait_for
from models import Sets, check_cold, check_with_failovers, check_with_kills

FAR = 4_102_444_800_000  # the year 2100, in ms
GIVEN = {"set-max-intset-entries": 20}
NO_MEMBERS = "ERR Mandatory argument MEMBERS is missing or not at the right position"
WRONG_NUMBER = "ERR Number of members must be a positive integer"
OTHER_NUMBER = "ERR The `nummembers` parameter must match the number of arguments"
ONE_TIME = "ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified"


class ExpiringSets(Sets):
    """Of each key a set, and a dictionary of times. No time comes while the test runs."""

    kinds = (*Sets.kinds, "expire", "expire", "persist", "saddex", "saddex", "dump")

    def __init__(self, *args, **options):
        super().__init__(*args, **options)
        self.times: dict[str, dict[bytes, int]] = {}

    def of(self, key) -> dict[bytes, int]:
        return dict(self.times.get(key, {}))

    def keep(self, key, value):
        super().keep(key, value)
        self.times[key] = {member: at for member, at in self.of(key).items() if member in value}

    def expire(self, client, key, value):
        members, at = self.some(5), FAR + self.random.randrange(1000)
        answer = [1 if member in value else -2 for member in members]
        equal(client("SPEXPIREAT", key, at, "MEMBERS", len(members), *members), answer)
        self.times[key] = {**self.of(key), **{member: at for member in members if member in value}}

    def persist(self, client, key, value):
        member, times = self.member(), self.of(key)
        answer = -2 if member not in value else 1 if times.pop(member, None) else -1
        equal(client("SPERSIST", key, "MEMBERS", 1, member), [answer])
        self.times[key] = times

    def saddex(self, client, key, value):
        members, at = self.some(4), FAR + self.random.randrange(1000)
        option = self.random.choice((("PXAT", at), ("KEEPTTL",), ()))
        only = self.random.choice(("", "MNX", "MXX"))
        there = [member in value for member in members]
        times = self.of(key)
        takes = not (only == "MNX" and any(there)) and not (only == "MXX" and not all(there))
        changes = takes and (not all(there) or "PXAT" in option or (not option and any(m in times for m in members)))
        equal(client("SADDEX", key, *([only] if only else []), *option, "MEMBERS", len(members), *members), int(changes))
        if not takes:
            return
        self.keep(key, value | set(members))
        if option != ("KEEPTTL",):
            times = {member: old for member, old in times.items() if member not in members}
        self.times[key] = {**times, **({member: at for member in members} if "PXAT" in option else {})}

    def smove(self, client, key, value):
        other, member = self.random.choice(self.keys), self.member()
        equal(client("SMOVE", key, other, member), int(member in value))
        if member not in value or other == key:
            return
        at = self.of(key).get(member)
        self.keep(key, value - {member})
        self.keep(other, self.values.get(other, self.empty) | {member})
        self.times[other].pop(member, None)
        if at:
            self.times[other][member] = at

    def store(self, client, key, value):
        times = [self.of(k) for k in self.keys]
        before = dict(zip(self.keys, times))
        target, other = self.random.choice(self.keys), self.random.choice(self.keys)
        second = self.values.get(other, self.empty)
        name = self.random.choice(("SUNIONSTORE", "SINTERSTORE", "SDIFFSTORE"))
        result = {"SUNIONSTORE": value | second, "SINTERSTORE": value & second, "SDIFFSTORE": value - second}[name]
        equal(client(name, target, key, other), len(result))
        self.keep(target, result)
        sources = [before[key]] if name == "SDIFFSTORE" else [before[key], before[other]]
        ends = {member: [at[member] for at in sources if member in at] for member in result}
        self.times[target] = {member: min(at) for member, at in ends.items() if at}

    def copy(self, client, key, value):
        before, others = self.of(key), dict(self.values)
        super().copy(client, key, value)
        for other in self.keys:
            if other in self.values and self.values[other] is not others.get(other):
                self.times[other] = dict(before)
        if key not in self.values:
            self.times.pop(key, None)

    def dump(self, client, key, value):
        other = self.random.choice(self.keys)
        if value:
            equal(client("RESTORE", other, 0, client("DUMP", key), "REPLACE"), "OK")
            self.values[other], self.times[other] = set(value), self.of(key)

    def check_key(self, client, key, value):
        super().check_key(client, key, value)
        if value:
            times = self.of(key)
            equal(client("SPEXPIRETIME", key, "MEMBERS", len(value), *value), [times.get(m, -1) for m in value], key)


@test
def times_of_members_against_a_dictionary_with_kills_in_between():
    check_with_kills(ExpiringSets, **GIVEN)


@test
def times_of_members_survive_failovers():
    check_with_failovers(ExpiringSets, **GIVEN)


@long
@test
def times_of_members_are_there_when_values_left_memory():
    check_cold(ExpiringSets, **GIVEN)


# Requests and their replies, one after the other.
REPLIES = [
    ("SEXPIRE s 20 NX MEMBERS 2 a b", [-2, -2]),
    ("SADD s a b c", 3),
    ("SEXPIRE s 100 MEMBERS 2 a none", [1, -2]),
    ("STTL s MEMBERS 3 a b none", [100, -1, -2]),
    ("SEXPIRE s 50 NX MEMBERS 2 a b", [0, 1]),
    ("SEXPIRE s 70 XX MEMBERS 2 b c", [1, 0]),
    ("SEXPIRE s 80 MEMBERS 3 a b c GT", [0, 1, 0]),
    ("SEXPIRE s 90 LT MEMBERS 3 a b c", [1, 0, 1]),
    ("STTL s MEMBERS 3 a b c", [90, 80, 90]),
    ("SADD s a", 0),
    ("STTL s MEMBERS 1 a", [90]),
    ("SPERSIST s MEMBERS 4 a a b none", [1, -1, 1, -2]),
    ("SPEXPIREAT s 4102444800001 MEMBERS 1 a", [1]),
    ("SPEXPIRETIME s MEMBERS 1 a", [4102444800001]),
    ("SEXPIRETIME s MEMBERS 2 a b", [4102444801, -1]),
    ("SEXPIREAT s 4102444800 MEMBERS 1 a", [1]),
    ("SPEXPIRETIME s MEMBERS 1 a", [4102444800000]),
    ("SREM s a", 1),
    ("SADD s a", 1),
    ("STTL s MEMBERS 1 a", [-1]),
    ("SEXPIRE s 0 GT MEMBERS 1 a", [0]),
    ("SEXPIRE s 0 MEMBERS 2 a a", [2, -2]),
    ("SPEXPIREAT s 1 MEMBERS 2 b c", [2, 2]),
    ("EXISTS s", 0),
    ("STTL s MEMBERS 1 a", [-2]),
    ("SPERSIST s MEMBERS 1 a", [-2]),
    ("SADDEX s EX 300 MEMBERS 2 a b", 1),
    ("STTL s MEMBERS 2 a b", [300, 300]),
    ("SADDEX s MNX EX 60 MEMBERS 2 b c", 0),
    ("SADDEX s KEEPTTL MEMBERS 2 a c", 1),
    ("SADDEX s KEEPTTL MEMBERS 2 a c", 0),
    ("STTL s MEMBERS 3 a b c", [300, 300, -1]),
    ("SADDEX s MEMBERS 1 a", 1),
    ("SADDEX s MEMBERS 1 a", 0),
    ("STTL s MEMBERS 1 a", [-1]),
    ("SADDEX s MXX PX 1 MEMBERS 2 b d", 0),
    ("SADDEX s MEMBERS 2 b MXX PXAT 4102444800000 MXX", 0),
    ("SADDEX s MEMBERS 1 b MXX PXAT 4102444800000", 1),
    ("SPEXPIRETIME s MEMBERS 1 b", [4102444800000]),
    ("SADDEX s EX 0 MEMBERS 2 a new", 1),
    ("SADDEX s PXAT 1 MEMBERS 2 a new", 0),
    ("SADDEX s EXAT 1 MEMBERS 2 b c", 1),
    ("EXISTS s", 0),
    ("SADDEX s PXAT 1 MEMBERS 1 a", 0),
    ("SADDEX s MXX MEMBERS 1 a", 0),
    ("EXISTS s", 0),
    # What becomes of times elsewhere.
    ("SADDEX s EX 100 MEMBERS 2 1 2", 1),
    ("OBJECT ENCODING s", b"listpackex"),
    ("SADDEX t EX 50 MEMBERS 2 2 3", 1),
    ("SADD t 4", 1),
    ("SUNIONSTORE u s t", 4),
    ("STTL u MEMBERS 4 1 2 3 4", [100, 50, 50, -1]),
    ("SINTERSTORE u t s", 1),
    ("STTL u MEMBERS 1 2", [50]),
    ("SDIFFSTORE u s t", 1),
    ("STTL u MEMBERS 1 1", [100]),
    ("SMOVE s t 1", 1),
    ("SMOVE s t 2", 1),
    ("STTL t MEMBERS 3 1 2 3", [100, 100, 50]),
    ("SADD s 3", 1),
    ("SMOVE s t 3", 1),
    ("STTL t MEMBERS 1 3", [-1]),
    ("ZUNIONSTORE z 1 t", 4),
    ("COPY t w", 1),
    ("RENAME w x", "OK"),
    ("STTL x MEMBERS 2 1 3", [100, -1]),
]
ERRORS = [
    ("SEXPIRE s 10 MEMBERS 1", "ERR wrong number of arguments for 'sexpire' command"),
    ("SEXPIRE s 10 MEMBERS 0 a", "ERR Parameter `numMembers` should be greater than 0"),
    ("SEXPIRE s 10 MEMBERS x a", "ERR Parameter `numMembers` should be greater than 0"),
    ("SEXPIRE s 10 MEMBERS 3 a b", "ERR wrong number of arguments"),
    ("SEXPIRE s 10 MEMBERS 1 a b", "ERR unknown argument: b"),
    ("SEXPIRE s 10 MEMBERS 1 a MEMBERS 1 b", "ERR MEMBERS keyword specified multiple times"),
    ("SEXPIRE s 10 NX XX MEMBERS 1 a", "ERR Multiple condition flags specified"),
    ("SEXPIRE s 10 NX NX NX", "ERR missing MEMBERS argument"),
    ("SEXPIRE s x MEMBERS 1 a", "ERR value is not an integer or out of range"),
    ("SEXPIRE s -1 MEMBERS 1 a", "ERR invalid expire time, must be >= 0"),
    ("SEXPIRE s 281474976711 MEMBERS 1 a", "ERR invalid expire time in 'sexpire' command"),
    ("SEXPIRE text x MEMBERS 1 a", "WRONGTYPE Operation against a key holding the wrong kind of value"),
    ("STTL text MEMBERS 1 a", "WRONGTYPE Operation against a key holding the wrong kind of value"),
    ("STTL s MEMBERS 0 a", WRONG_NUMBER),
    ("STTL s 1 a b", NO_MEMBERS),
    ("SPERSIST s MEMBERS 2 a", OTHER_NUMBER),
    ("SADDEX s MEMBERS 1", "ERR wrong number of arguments for 'saddex' command"),
    ("SADDEX s MEMBERS 0 a", "ERR invalid number of members"),
    ("SADDEX s MNX MXX MEMBERS 1 a", "ERR Only one of MXX or MNX arguments can be specified"),
    ("SADDEX s EX 10 KEEPTTL MEMBERS 1 a", ONE_TIME),
    ("SADDEX s MEMBERS 1 a EX", "ERR missing expire time"),
    ("SADDEX s FNX MEMBERS 1 a", "ERR unknown argument: FNX"),
    ("SADDEX s EX 100 MXX", "ERR missing MEMBERS argument"),
    ("SADDEX text MEMBERS 1 a", "WRONGTYPE Operation against a key holding the wrong kind of value"),
]


@test
def what_each_command_answers():
    for server in (Server(), Server(cores=2, partitions=8)):
        with server.client() as client:
            for words, reply in REPLIES:
                equal(client(*words.split()), reply, words)
            client("SET", "text", "x")
            client("DEL", "s")
            client("SADD", "s", "a")
            for words, error in ERRORS:
                equal(client.error(*words.split()), error, words)
            equal(client("SMEMBERS", "s"), [b"a"])
            equal(client("STTL", "s", "MEMBERS", 1, "a"), [-1])


def expires(server, size):
    """Members of a small or large set go when their time comes, those behind them stay, and at the end the key goes."""
    with server.client() as client:
        members = [f"m{i}" for i in range(size)]
        client("SADD", "s", *members)
        client("SPEXPIRE", "s", 50, "MEMBERS", size // 2, *members[: size // 2])
        client("SPEXPIREAT", "s", FAR, "MEMBERS", 1, members[-1])
        before = int(client.info("stats")["expired_subkeys"])
        # Nobody touches the set.
        wait_for("they are gone", lambda: int(client.info("stats")["expired_subkeys"]) == before + size // 2)
        equal(client("SCARD", "s"), size - size // 2)
        equal(client("SMISMEMBER", "s", members[0], members[size // 2], members[-1]), [0, 1, 1])
        rest = members[size // 2 :]
        client("SPEXPIRE", "s", 1, "MEMBERS", len(rest), *rest)
        wait_for("the key is gone", lambda: client("DBSIZE") == 0)


@test
def members_go_by_themselves_and_the_key_with_the_last():
    server = Server(**{"flush-interval-ms": 50})
    for size in (4, scaled(3000)):
        expires(server, size)
    with server.client() as client:
        client("DEBUG", "RELOAD")
    records = lambda: server.restart() and int(server.log_text().split(" I loaded ")[-1].split()[0])  # noqa: E731
    wait_for("nothing is left of them on disk", lambda: records() == 0, timeout=60)


# With `a` expired and `b` there; `t` has both.
READS = [
    ("SMEMBERS s", [b"b"]), ("SCARD s", 1), ("SISMEMBER s a", 0), ("SMISMEMBER s a b", [0, 1]), ("SSCAN s 0", [b"0", [b"b"]]),
    ("SRANDMEMBER s", b"b"), ("SRANDMEMBER s -2", [b"b", b"b"]), ("SPOP s 5", [b"b"]), ("SINTER s t", [b"b"]),
    ("SUNION s", [b"b"]), ("SDIFF t s", [b"a"]), ("SINTERCARD 2 s t", 1), ("SUNIONCARD 1 s", 1), ("SDIFFCARD 2 t s", 1),
    ("SINTERSTORE u s t", 1), ("SADD s a", 1), ("SREM s a", 0), ("SMOVE s u a", 0), ("STTL s MEMBERS 1 a", [-2]),
    ("SPERSIST s MEMBERS 1 a", [-2]), ("SEXPIRE s 9 MEMBERS 1 a", [-2]), ("SADDEX s MNX MEMBERS 1 a", 1),
    ("SADDEX s MXX MEMBERS 1 a", 0), ("SORT s ALPHA", [b"b"]), ("COPY s u", 1), ("ZUNION 1 s", [b"b"]), ("RENAME s u", "OK"),
]  # fmt: skip


@test
def a_member_whose_time_has_come_is_never_shown():
    """Also when nothing removes it in the background."""
    server = Server(partitions=4, cores=2)
    with server.client() as client:
        client("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        client("SADD", "t", "a", "b")
        for words, reply in READS:
            client("DEL", "s", "u")
            client("SADDEX", "s", "PX", 1, "MEMBERS", 1, "a")
            client("SADD", "s", "b")
            time.sleep(0.005)
            equal(client(*words.split()), reply, words)
            if words.startswith(("COPY", "RENAME", "SINTERSTORE")):
                equal(client("SMEMBERS", "u"), [b"b"])
        # The last member takes the key along.
        for words, reply in (("EXISTS s", 0), ("TYPE s", "none"), ("SCARD s", 0), ("KEYS *", []), ("SPOP s", None)):
            client("FLUSHALL")
            client("SADDEX", "s", "PX", 1, "MEMBERS", 1, "a")
            time.sleep(0.005)
            equal(client(*words.split()), reply, words)


@test
def who_watches_a_set_learns_that_a_member_has_gone():
    server = Server()
    with server.client() as client:
        client("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        client("SADD", "s", "a", "b")
        client("SPEXPIRE", "s", 30, "MEMBERS", 1, "a")
        client("WATCH", "s")
        time.sleep(0.05)
        client("MULTI")
        client("SADD", "s", "c")
        equal(client("EXEC"), None)


@test
def what_expired_stays_away_under_the_next_leader():
    servers = nodes.cluster(3, **{"cluster-retry-timeout": 20_000})
    leader = nodes.leader_of(servers)
    follower = nodes.others(servers, leader)[0]
    with leader.client() as client, follower.client() as reader:
        reader("READONLY")
        for i in range(50):
            client("SADD", f"s{i}", "a", "b")
            client("SPEXPIRE", f"s{i}", 20 * i + 1, "MEMBERS", 1, "a")
        for i in range(50):
            wait_for("it is over", lambda i=i: client("SISMEMBER", f"s{i}", "a") == 0)
            # The follower doesn't show what the leader has said to be gone.
            equal(reader("SMEMBERS", f"s{i}"), [b"b"])
        client("SADD", "late", "a", "b")
        client("SPEXPIRE", "late", 3000, "MEMBERS", 1, "a")
        client("SADDEX", "far", "PXAT", FAR, "MEMBERS", 2, "a", "b")
    leader.kill()
    next_leader = nodes.leader_of(nodes.others(servers, leader))
    with next_leader.client() as client:
        for i in range(50):
            equal(client("SMEMBERS", f"s{i}"), [b"b"])
        wait_for("the next leader goes on", lambda: client("SCARD", "late") == 1)
    # A new node gets it all.
    leader.launch()
    leader.wait_ready()
    fresh = nodes.node(next_leader)
    wait_for("it is a voter", lambda: nodes.voters(next_leader, 4), timeout=60)
    with next_leader.client() as client:
        wait_for("it leads", lambda: client.ask("CLUSTER", "TRANSFER", 0, nodes.node_id(fresh)) and leads(fresh), timeout=60)
    with fresh.client() as client:
        equal(client("SPEXPIRETIME", "far", "MEMBERS", 2, "a", "b"), [FAR, FAR])


def leads(server):
    return nodes.raft(server)["role"] == "leader"


@test
def backups_and_restarts_keep_the_times():
    server = Server(partitions=4)
    with server.client() as client:
        many = [f"m{i}" for i in range(1000)]
        client("SADDEX", "large", "PXAT", FAR, "MEMBERS", 1000, *many)
        client("SADDEX", "small", "PXAT", FAR + 1, "MEMBERS", 1, "7")
        client("SADD", "small", 8)
        backup = take(server)
    data, _ = restore(backup)
    restored = Server(data)
    for _ in range(2):
        with restored.client() as client:
            equal(client("SPEXPIRETIME", "small", "MEMBERS", 2, 7, 8), [FAR + 1, -1])
            equal(client("SPEXPIRETIME", "large", "MEMBERS", 2, "m0", "m999"), [FAR, FAR])
        restored.restart()


main()
