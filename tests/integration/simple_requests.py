#!/usr/bin/env python3
"""Simple requests share the work of their pipeline (Way::kTogether), and nobody can tell: inline requests never take
that way, so two servers get the same random pipelines, one as arrays and one as lines."""

# size: quick
# also under: asan tsan

import random

from distributed_loads import KEYS, random_command, whole
from harness import Server, equal, main, scaled, test, wait_for
from nodes import cluster, lead_all
from resp import Client, encode

LATER_MS = 4_000_000_000_000
RULES = ("on", ">secret", f"~{{{KEYS[0]}}}*", f"%R~{{{KEYS[1]}}}*", f"~{{{KEYS[2]}}}[sl]", "+@all", "-lpop", "-@hyperloglog")
COUNTED = ("total_commands_processed", "keyspace_hits", "keyspace_misses", "total_error_replies", "acl_access_denied_cmd", "acl_access_denied_key")


def as_line(*args) -> bytes:
    words = (arg if isinstance(arg, bytes) else str(arg).encode() for arg in args)
    return b" ".join(b'"' + word.replace(b"\\", b"\\\\").replace(b'"', b'\\"') + b'"' for word in words) + b"\r\n"


def on_one_key() -> tuple:
    """Mostly simple, and mostly of the right type."""
    s, items, e, h, z = (f"{{{random.choice(KEYS)}}}{kind if random.random() < 0.95 else random.choice('slehz')}" for kind in "slehz")
    word, number = random.choice("abcdefgh"), random.randrange(20)
    return random.choice(
        [
            ("GET", s), ("get", s), ("GET", s), ("SET", s, number), ("SET", s, word * random.choice([0, 7, 20_000])),
            ("SET", s, word, "NX", "GET", "PXAT", LATER_MS), ("SET", s, word, "SESSION", e), ("SET", s, word, "KEEPTTL"),
            ("INCRBY", s, number), ("MGET", s), ("MSET", s, word), ("MSET", s), ("DEL", h), ("EXISTS", z), ("GET",), ("GET", s, s),
            ("LPUSH", items, word), ("LPOP", items), ("LRANGE", items, 0, -1), ("RPUSH", items, *range(number * 10)),
            ("SADD", e, word), ("SCARD", e), ("HSET", h, word, number), ("HGET", h, word), ("HINCRBY", h, word, 1),
            ("ZADD", z, number, word), ("ZPOPMIN", z), ("PFCOUNT", s), ("PEXPIRETIME", s), ("OBJECT", "ENCODING", h),
        ]
    )  # fmt: skip


def random_requests() -> list[tuple]:
    """One request, or a few that put the connection into another state for a while."""
    if random.random() < 0.85:
        return [on_one_key()]
    inside = [on_one_key() for _ in range(3)]
    return random.choice(
        [
            [random_command()], [random_command()], [("PING",)], [("NOSUCH", "k")], [("SELECT", random.randrange(2))],
            [("MULTI",), *inside, ("EXEC",)], [("CLIENT", "REPLY", "SKIP"), *inside],
            [("CLIENT", "REPLY", "OFF"), *inside, ("CLIENT", "REPLY", "ON")], [("AUTH", "limited", "secret")],
            [("AUTH", "default", "all")], [("RESET",), ("GET", KEYS[0]), ("AUTH", "default", "all")],
        ]
    )  # fmt: skip


def until_the_end(c: Client) -> list:
    return list(iter(c.read, b"end"))


class Side:
    """A server, with a client that sends in one form, and one that hears the events."""

    def __init__(self, server: Server, form):
        self.form = form
        self.admin, self.client, self.listener = (server.client(password="all") for _ in range(3))
        self.admin("ACL", "SETUSER", "limited", *RULES)
        self.admin("CONFIG", "SET", "notify-keyspace-events", "KAmn")
        self.admin("CONFIG", "RESETSTAT")
        self.listener("PSUBSCRIBE", "__keyspace@*")

    def run(self, requests: list[tuple]) -> str:
        data = b"".join(self.form(*request) for request in [*requests, ("ECHO", "end")])
        cut = random.randrange(len(data))
        self.client.send_raw(data[:cut])
        self.client.send_raw(data[cut:])
        return repr(until_the_end(self.client))

    def figures(self) -> dict:
        info = self.admin.info()
        found = {name: value for name, value in info.items() if name in COUNTED or name.startswith("errorstat_")}
        for name, value in info.items():
            if name.startswith("cmdstat_"):
                found[name] = [field for field in value.split(",") if "calls" in field.partition("=")[0]]
        return found

    def denials(self) -> list:
        return sorted(entry[:10] for entry in self.admin("ACL", "LOG", 1000))

    def events(self) -> dict:
        """By the tag of their keys, since those of different partitions have no order."""
        found, open_tags = {}, set(KEYS)
        for tag in KEYS:
            self.admin("SET", f"{{{tag}}}end", 1)
        while open_tags:
            _, _, channel, event = self.listener.read()
            tag = channel.partition(b"{")[2].partition(b"}")[0].decode()
            found.setdefault(tag, []).append((channel, event))
            if channel.endswith(b"}end") and event == b"set":
                open_tags.remove(tag)
        return found

    def simple_requests(self) -> int:
        return int(self.admin.info("stats")["simple_requests"])


def compare(one: Server, other: Server, has_same_figures=True) -> None:
    arrays, lines = Side(one, encode), Side(other, as_line)
    sent = 0
    for _ in range(scaled(150)):
        requests = [request for _ in range(random.choice([1, 5, 40])) for request in random_requests()]
        equal(arrays.run(requests), lines.run(requests), str(requests)[:2000])
        sent += len(requests)
    if has_same_figures:
        equal(arrays.figures(), lines.figures())
    equal(arrays.denials(), lines.denials())
    equal(lines.simple_requests(), 0)
    assert arrays.simple_requests() > sent // 10, (arrays.simple_requests(), sent)
    equal(arrays.events(), lines.events())
    equal(whole(arrays.admin), whole(lines.admin))


@test
def both_ways_are_alike_on_one_partition():
    compare(*(Server(partitions=1, cores=1, requirepass="all") for _ in range(2)))


@test
def both_ways_are_alike_on_two_cores():
    compare(*(Server(partitions=4, cores=2, requirepass="all") for _ in range(2)))


@test
def both_ways_are_alike_at_the_leader_of_a_cluster():
    leaders = [cluster(size=2, partitions=4, cores=1)[0] for _ in range(2)]
    for leader in leaders:
        lead_all(leader, 4)
        leader.client()("CONFIG", "SET", "requirepass", "all")
    # The nodes' own commands count, too.
    compare(*leaders, has_same_figures=False)


@test
def users_with_rules_and_keys_of_other_cores_take_the_short_way():
    server = Server(partitions=4, cores=2)
    with server.client() as admin, server.client() as c:
        admin("ACL", "SETUSER", "limited", *RULES)
        c("AUTH", "limited", "secret")
        for tag in KEYS[:3]:

            def is_taken(key=f"{{{tag}}}s") -> bool:
                """The other core may be busy for a moment."""
                admin("CONFIG", "RESETSTAT")
                equal(c.pipeline([("GET", key)] * 40), [None] * 40)
                return admin.info("stats")["simple_requests"] == "40"

            wait_for(f"the keys of {tag} take it", is_taken)


@test
def requests_behind_a_logout_have_the_limits_of_a_stranger():
    with Server(requirepass="all").client(password="all") as c:
        c("EVAL", "for i = 1, 10000 do redis.call('SET', i, i) end", 0)  # so that it pays to read ahead
        c.send_raw(encode("GET", "k") + encode("RESET") + encode("RPUSH", "list", *range(10)))
        equal([str(reply) for reply in c.wait_closed()], ["None", "RESET", "ERR Protocol error: unauthenticated multibulk length"])


main()
