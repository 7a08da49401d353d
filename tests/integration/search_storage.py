#!/usr/bin/env python3
"""Indexes through crashes, undo, splits and failovers, with several leaders, and on the way from and to Redis."""

# also under: asan tsan

import itertools
import random
import socketserver
import threading
import time

from backups import restore, take
from distributed_loads import KEYS, apart, are_apart, transaction
from harness import Client, ReplyError, Server, equal, long, main, sanitized, scaled, temp_dir, test, wait_for, working
from nodes import cluster, lead_all, node, paused, voters
from redis_servers import Redis, follow, import_data
from resp import Parser, encode
from search_model import Catalog, calls, indexed, info, shop
from shapes import reshape, settled


@test
def indexes_survive_crashes_splits_and_merges():
    server = Server(partitions=2, cores=2, flush_interval_ms=20, rebalance="no")
    catalog, draw = indexed(server.client()), random.Random(random.random())
    for _ in range(3):
        with server.client(resp=3) as admin, server.client() as c, working(lambda admin=admin: reshape(admin, draw)):
            catalog.run(c, scaled(60))
        settled(server)
        server.kill()
        catalog.check(server.start().client())


@test
def a_long_search_keeps_its_place_in_a_pipeline_through_splits():
    server, draw = Server(partitions=2, cores=2, rebalance="no"), random.Random(random.random())
    clients, admin = [server.client() for _ in range(2)], server.client(resp=3)
    admin(*"FT.CREATE {t}i PREFIX 1 {t} SCHEMA t TAG".split())
    admin.pipeline([("HSET", f"{{t}}{i}", "t", i) for i in range(1000)])
    search = ("FT.SEARCH", "{t}i", "@t:{0" + "|*x*" * 100 + "}", "RETURN", 1, "n")
    with working(lambda: reshape(admin, draw)):
        for c in clients * scaled(150):
            equal(c.pipeline([("HSET", "{t}0", "n", 1), search, ("HSET", "{t}0", "n", 2)])[1], [1, b"{t}0", [b"n", b"1"]])


@test
def a_request_that_is_taken_back_leaves_no_row():
    c = Server(partitions=2, request_changes_limit="1mb").client()
    catalog = indexed(c)
    for last in (("FT.SEARCH", "h", "*"), ("FT.DROPINDEX", "h", "DD"), ("FLUSHDB",)):
        writes = [("HSET", f"h:{i}", "t", "undone") for i in range(50)]
        assert isinstance(transaction(c, *writes, last, ("SET", "large", "x" * 2_000_000)), ReplyError)
        catalog.run(c, 10)


@test
def cold_keys_are_loaded_and_then_stay():
    server = Server(partitions=2, flush_interval_ms=20, resident_memory=1)
    c = server.client()
    catalog = Catalog().fill(c)
    c("DEL", "elsewhere")
    for in_transaction in (False, True):
        wait_for("they leave memory", lambda: int(c.info("memory")["cold_keys"]) >= len(catalog.keys) / 2)
        request, reply = catalog.search()
        if in_transaction:
            c("MULTI")
        catalog.create(c)
        answer = c(*request)
        equal(c("EXEC")[-1] if in_transaction else answer, reply)
        catalog.check_keys(c)
        equal(c.info("memory")["cold_keys"], "0")
        c.pipeline([("FT.DROPINDEX", "h"), ("FT.DROPINDEX", "j")])


@test
def several_leaders_answer_alike_at_each_node_and_after_a_failover():
    nodes = apart()
    clients = [each.client() for each in nodes]
    catalog = indexed(clients[1])
    for c in clients:
        catalog.run(c, scaled(20))
    c(*"FT.CREATE {t}i PREFIX 1 {t} SCHEMA n NUMERIC".split())
    equal(transaction(c, ("IFNONE", "{t}i", "@n==1"), ("HSET", "{t}1", "n", 1)), ["OK", 1])
    equal([each("FT.SEARCH", "{t}i", "*", "NOCONTENT") for each in clients], [[1, b"{t}1"]] * 3)
    c("ACL", "SETUSER", "ann", "on", ">pw", "~h:*", "+@all")
    ann = nodes[2].client(user="ann", password="pw")
    assert ann.error("FT.DROPINDEX", "j").startswith("NOPERM") and ann.error("FT.SEARCH", "j", "*").startswith("NOPERM")
    equal((ann("FT.ALIASADD", "a", "h"), ann("IFNONE", "a", "@n==99"), c("FT.DROPINDEX", "{t}i", "DD"), c("EXISTS", "{t}1")), ("OK", "OK", "OK", 0))
    assert are_apart(nodes)
    nodes[0].kill()
    wait_for("others lead", lambda: not isinstance(c.ask("DBSIZE"), ReplyError))
    catalog.run(c, 20)


@test
def a_new_node_builds_its_indexes_also_in_memory():
    first = node(partitions=1)
    wait_for("it leads", lambda: voters(first, 1))
    first.client(db=1)("FLUSHDB", "MEMORY")
    catalogs = [indexed(first.client(db=db)) for db in (0, 1)]
    first.client()("DEBUG", "RELOAD")
    second = node(first, partitions=1)
    wait_for("it votes", lambda: voters(first, 2))
    for leader in (second, first):
        lead_all(leader, 1)
        for db, catalog in enumerate(catalogs):
            catalog.run(leader.client(db=db), 10)


def check_sums(nodes: list[Server], search) -> None:
    accounts = [f"account:{{{key}}}" for key in KEYS]
    c = nodes[1].client()
    wait_for("all know the cluster's version", lambda: c.ask(*"FT.CREATE i PREFIX 1 account: SCHEMA n NUMERIC".split()) == "OK")
    transaction(c, *(("HSET", account, "n", 100) for account in accounts))

    def move(client: Client) -> None:
        giver, taker = random.sample(accounts, 2)
        transaction(client, ("HINCRBY", giver, "n", -7), ("HINCRBY", taker, "n", 7))

    with working(*(lambda client=client: move(client) for client in [each.client() for each in nodes])):
        seen = {tuple(int(fields[1]) for fields in search(c, ("FT.SEARCH", "i", "@n>-inf"))[2::2]) for _ in range(scaled(300))}
    assert len(seen) > 1 and {sum(amounts) for amounts in seen} == {400}, seen


@test
def money_adds_up_under_one_leader_and_in_multi():
    nodes = cluster(partitions=4, cores=2, rebalance="no")
    lead_all(nodes[0], 4)
    check_sums(nodes, lambda c, request: c(*request))
    check_sums(apart(), lambda c, request: transaction(c, request)[0])


@test
def bookings_of_many_clients_never_overlap():
    nodes, numbers, replies = apart(), itertools.count(), []
    c = nodes[1].client()
    c(*"FT.CREATE i SCHEMA begin NUMERIC end NUMERIC".split())

    def book(client: Client) -> None:
        at = next(numbers)
        replies.append(transaction(client, ("IFNONE", "i", f"@begin<{at + 5} @end>{at}"), ("HSET", at, "begin", at, "end", at + 5)))

    def await_more() -> None:
        enough = replies.count(["OK", 2]) + 30
        wait_for("more are booked", lambda: replies.count(["OK", 2]) > enough)

    with working(*(lambda client=client: book(client) for client in [each.client() for each in nodes[1:] * 3])):
        await_more()
        nodes[0].kill()
        await_more()
    begins = sorted(map(int, c("KEYS", "[0-9]*")))
    assert len(begins) >= replies.count(["OK", 2]) and all(b - a >= 5 for a, b in itertools.pairwise(begins)), begins


@test
def backups_and_files_have_the_definitions():
    server = Server(partitions=2, dbfilename="keys.rdb")
    catalog = indexed(c := server.client(db=2))
    c("FT.ALIASADD", "a", "j")
    restored = Server(restore(take(server), "--partitions", 3)[0])
    catalog.check(restored.client(db=2))
    c("SAVE")
    directory, running = temp_dir() / "data", Server()
    running.client(db=2)(*"FT.CREATE j SCHEMA other TAG".split())
    code, said = import_data(server.directory / "keys.rdb", *(to := ("--to", f"127.0.0.1:{running.port}")))
    assert code == 2 and "Index already exists" in said and info(running.client(db=2), "j")["aliases"] == [], said
    for target in (("--dir", directory), (*to, "--replace")):
        equal(import_data(server.directory / "keys.rdb", *target)[0], 0)
    for each in (restored, Server(directory), running):
        catalog.check_keys(there := each.client(db=2))
        equal(info(there, "a")["attributes"], info(c, "j")["attributes"])


@test
def a_follower_gets_definitions_and_hides_what_has_expired():
    source = Server(partitions=2, enable_debug_command="yes")
    catalog = indexed(c := source.client())
    there = follow(Server(partitions=2), source)
    equal(there("FT._LIST"), [b"h", b"j"])
    for request in ("FT.ALIASADD a h", "FT.ALTER h SCHEMA ADD rest TAG", "SWAPDB 0 1", "FT.CREATE x SCHEMA n TAG", "FLUSHDB", "SWAPDB 0 1"):
        c(*request.split())
    c("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    transaction(c, ("HSET", "h:brief", "t", "brief"), ("PEXPIRE", "h:brief", 50), ("SET", "last", 1))
    wait_for("it has all", lambda: there.ask("GET", "last") == b"1" and not there("EXISTS", "h:brief"))
    catalog.check_keys(there)
    equal((len(info(there, "a")["attributes"]), there("SELECT", 1), there("FT._LIST")), (9, "OK", []))
    equal(source.log_text().count("gets a snapshot"), 1)


@test
def a_redis_without_search_still_gets_all_keys():
    source = Server()
    c = source.client()
    c(*"FT.CREATE early SCHEMA n TAG".split())
    there = follow(Redis(), source)
    transaction(c, "FT.CREATE late SCHEMA n TAG".split(), ("HSET", "a", "n", 1), ("HSET", "b", "n", 1))
    wait_for("it has them", lambda: there("DBSIZE") == 2)


def nested(value) -> bytes:
    if value == "16":
        return b":16\r\n"
    return b"*%d\r\n" % len(value) + b"".join(map(nested, value)) if isinstance(value, list) else b"+%s\r\n" % value.encode()


class RedisWithSearch(socketserver.BaseRequestHandler):
    """Answers as Redis's manual says. Its snapshot has only the private data of the type ft_index0."""

    SNAPSHOT = b"REDIS0009\xf7\x81\x7e\xdf\xe2\x9d\xd7\xb1\xd0\x18\x02\x01\x00\xff" + bytes(8)
    STREAM = (
        "FT._CREATEIFNX tag SCHEMA f TAG", "_FT._ALTERIFNX tag SCHEMA ADD n NUMERIC", "FT._ALIASADDIFNX a tag", "FT._DROPINDEXIFX none",
        "FT._CREATEIFNX brief SCHEMA f TAG", "FT._DROPINDEXIFX brief _OTHER", "FT._ALIASADDIFNX b tag", "FT.ALIASUPDATE b geoshape",
        "FT.SYNUPDATE geoshape 1 x y", "HSET k:1 f x;y n 1 w word v ab",
    )  # fmt: skip

    def answer(self, name: bytes, *args: bytes) -> bytes:
        if name == b"PSYNC":
            head = b"+FULLRESYNC %s 0\r\n$%d\r\n" % (b"1" * 40, len(self.SNAPSHOT))
            return head + self.SNAPSHOT + b"".join(encode(*request.split()) for request in self.STREAM)
        if name == b"FT.INFO":
            field = ["identifier", "f", "attribute", "f", "type", args[0].decode().upper(), "SEPARATOR", ";", "SORTABLE"]
            fields = [field, "identifier w attribute w type TEXT WEIGHT 2 NOSTEM".split()]
            fields.append("identifier v attribute v type VECTOR algorithm HNSW data_type INT8 dim 2 distance_metric L2 M 16 INDEXMISSING".split())
            return nested(["index_options", [], "index_definition", ["key_type", "HASH", "prefixes", ["k:"], "default_score", "1"], "attributes", fields])
        return b"" if args[:1] == (b"ACK",) else nested({b"FT._LIST": ["geoshape", "tag"], b"PING": "PONG"}.get(name, "OK"))

    def handle(self) -> None:
        parser = Parser()
        while data := self.request.recv(65536):
            parser.feed(data if parser.pending() else data.lstrip(b"\n"))
            while parsed := parser.next():
                self.request.sendall(self.answer(*parsed[0]))


@test
def the_indexes_of_a_followed_redis_are_made_as_far_as_possible():
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), RedisWithSearch) as redis:
        redis.daemon_threads = True
        threading.Thread(target=redis.serve_forever, daemon=True).start()
        server = Server(partitions=2)
        c = server.client()
        c("REPLICAOF", *redis.server_address)
        wait_for("it has all", lambda: c.ask("EXISTS", "k:1") == 1)
        equal((c("FT._LIST"), c("FT.SEARCH", "a", "@f:{y} @n==1 word -ismissing(@v)", "NOCONTENT")), ([b"tag"], [1, b"k:1"]))
        assert "doesn't support GEOSHAPE" in server.log_text() and info(c, "a")["aliases"] == [b"a"]
        redis.shutdown()


def begin_endless_search(at: Server, leader: Client) -> Client:
    leader.pipeline([("HSET", f"k:many{i}", "t", i) for i in range(20_000)])
    uses, slow = info(leader, "i")["number_of_uses"], at.client()
    slow.send("FT.SEARCH", "i", "@t:{tea" + "|*x*" * 60_000 + "}", "TIMEOUT", 2**31 - 1)
    wait_for("it has begun", lambda: info(leader, "i")["number_of_uses"] > uses)
    return slow


@test
def a_search_ends_when_its_client_has_left():
    for partitions, is_killed in ((1, False), (4, True)):
        server, c = shop(partitions=partitions)
        slow = begin_endless_search(server, c)
        c("CLIENT", "KILL", "TYPE", "normal") if is_killed else slow.close()
        wait_for("it has ended", lambda c=c: calls(c, "ft.search") == 1)


@sanitized
@long
@test
def searches_end_when_the_node_of_their_clients_is_gone():
    """Also those that wait for their turn. Until then they leave room for long JSON reads."""
    count = 70
    for partitions in (1, 4):
        leader, follower, _ = cluster(partitions=partitions, cores=2, rebalance="no", cluster_election_timeout=5000)
        lead_all(leader, partitions)
        c = leader.client()
        c(*"FT.CREATE i PREFIX 1 k: SCHEMA t TAG".split())
        c.pipeline([("HSET", f"k:{i}", "t", i) for i in range(20_000)])
        c("JSON.SET", "doc", "$", str([0] * 20_000))
        wait_for("the index answers", lambda follower=follower: follower.client().ask("FT.SEARCH", "i", "@t:{none}") == [0])
        ended, uses = calls(c, "ft.search"), info(c, "i")["number_of_uses"]
        clients = [follower.client() for _ in range(count)]
        for slow in clients:
            slow.send("FT.SEARCH", "i", "@t:{tea" + "|*x*" * scaled(10_000) + "}", "TIMEOUT", 2**31 - 1)
        wait_for("they have begun", lambda c=c, uses=uses: info(c, "i")["number_of_uses"] >= uses + count)
        equal(c("JSON.GET", "doc", "$[?@ > 0]"), b"[]")
        equal(calls(c, "ft.search"), ended)
        follower.kill()
        wait_for("they have ended", lambda c=c, ended=ended: calls(c, "ft.search") == ended + count)


@long
@test(300)
def a_timeout_may_be_longer_than_a_minute():
    server, c = shop(partitions=1)
    c.pipeline([("HSET", f"k:many{i}", "t", i) for i in range(20_000)])
    searches = {timeout: server.client() for timeout in (0, 61_000, 600_000)}
    for timeout, client in searches.items():
        client.send("FT.SEARCH", "i", "@t:{tea" + "|*x*" * 60_000 + "}", "TIMEOUT", timeout)
    wait_for("they have begun", lambda: info(c, "i")["number_of_uses"] == len(searches))
    with paused(server):
        time.sleep(61)
    assert "after 60000 ms" in str(searches[0].read())
    assert "after 61000 ms" in str(searches[61_000].read())
    c("FT.DROPINDEX", "i")
    assert str(searches[600_000].read()).startswith("TRYAGAIN the search")


if __name__ == "__main__":
    main()
