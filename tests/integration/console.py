#!/usr/bin/env python3
"""The page for people, in a real browser."""

import itertools
import re

from backups import take
from browser import Browser
from harness import equal, long, main, ports, test, wait_for, working
from nodes import cluster, leader_of, others
from rest_server import RestServer
from web import get

ENTER, TAB, UP, DOWN = "\ue007", "\ue004", "\ue013", "\ue015"
NASTY = "<img src=x onerror=\"document.title='run'\">"


def log_in(browser: Browser, server: RestServer, password="secret") -> None:
    browser.open(f"http://localhost:{server.http_port}/")
    browser.type("#user", "web")
    browser.type("#password", password + ENTER)


def shown(browser: Browser, selector: str, text: str) -> str:
    """Waits for it; everything that is there then."""

    def there() -> bool:
        return text in browser.text(selector)

    try:
        wait_for(f"{text!r} in {selector}", there)
    except AssertionError as error:
        raise AssertionError(f"{error}: {browser.text(selector)!r} {browser.complaints()}") from None
    return browser.text(selector)


def run(browser: Browser, line: str, answer: str) -> None:
    browser.press("#command", line + ENTER)
    shown(browser, "#output p:last-child", answer)


@long
@test
def only_a_login_until_one_has_logged_in():
    server = RestServer()
    with server.client() as c:
        c("SET", "hidden", "value")
    page = get(server.http_port, "/")
    assert "hidden" not in page[2].replace("hidden>", "") or "default-src 'none'" in page[1]["Content-Security-Policy"]
    with Browser() as browser:
        log_in(browser, server, "wrong")
        shown(browser, "#refusal", "WRONGPASS")
        equal(browser.text("#console"), "")
        log_in(browser, server)
        shown(browser, "#now", "keys")
        equal(browser.text("#login"), "")
        # It stays when the page is loaded again, and goes at once when the user is gone.
        browser.open(f"http://localhost:{server.http_port}/")
        shown(browser, "#now", "keys")
        with server.client() as c:
            c("ACL", "DELUSER", "web")
        shown(browser, "#refusal", "WRONGPASS")
        equal(browser.text("#now"), "")


@long
@test
def an_index_is_searched_page_by_page():
    server = RestServer(partitions=2)
    with server.client() as c:
        c(*"FT.CREATE things ON JSON SCHEMA $.n AS n NUMERIC".split())
        for i in range(150):
            c("JSON.SET", f"thing:{i}", "$", f'{{"n":{i}}}')
    with Browser() as browser:
        log_in(browser, server)
        shown(browser, "#now", "keys")
        browser.type("#index", "things")
        browser.type("#condition", "@n>=20" + ENTER)
        shown(browser, "#total", "130 found")
        assert "thing:120" not in shown(browser, "#names", "thing:119")
        browser.click("#more")
        shown(browser, "#names", "thing:149")
        browser.click("#names button")
        shown(browser, "#value", '"n": 20')
        browser.type("#condition", " (" + ENTER)
        shown(browser, "#fault", "Syntax error")


@long
@test
def keys_are_found_and_shown_as_text():
    server = RestServer(partitions=2)
    with server.client() as c:
        # More than one SCAN finds.
        c("MSET", *[word for i in range(2500) for word in (f"many:{i}", i)])
        c("SET", f"x:{NASTY}", NASTY, "EX", 1000)
        c("HSET", "x:hash", NASTY, 1)
        c("RPUSH", "x:list", NASTY)
        c("SADD", "x:set", NASTY)
        c("JSON.SET", "x:json", "$", '{"a":["<b>"],"n":1}')
        c("BF.ADD", "x:bloom", 1)
        c("ZADD", "x:zset", 1.5, NASTY)
        c("XADD", "x:stream", "1-1", "field", NASTY)
        c("LOCK", "x:lock", "its owner", 100_000)
        c("SEQNEXT", "x:sequence", "COUNT", 41)
        c("SESSION", "OPEN", "x:session", 100_000)
        c("SET", "x*y", "star")
        c("SELECT", 3)
        c("SET", "x:elsewhere", b"\xff\x00")
        revision = c("GETREV", "x:elsewhere")[1]
    with Browser() as browser:
        log_in(browser, server)
        shown(browser, "#now", "keys")
        browser.type("#prefix", "x:" + ENTER)
        names = shown(browser, "#names", "x:zset")
        assert NASTY in names and "17 min" in names and "sequence" in names, names
        for name, expected in {
            f"x:{NASTY}": NASTY,
            "x:hash": NASTY,
            "x:list": NASTY,
            "x:set": NASTY,
            "x:zset": "1.5",
            "x:json": '"<b>"\n  ],\n  "n": 1',
            "x:bloom": "MBbloom--",
            "x:stream": f"field={NASTY}",
            "x:lock": "owner\tits owner",
            "x:sequence": "next\t(integer) 42",
            "x:session": "lease-ms\t(integer) 100000",
        }.items():
            browser.run(f"[...document.querySelectorAll('#names button')].find((b) => b.firstChild.textContent === {name!r}).click()")
            shown(browser, "#value dl", name)
            shown(browser, "#value", expected)
        browser.type("#prefix", "x*" + ENTER)
        shown(browser, "#names", "x*y")
        equal(browser.run("return document.querySelectorAll('#names button').length"), 1, "the star is a character")
        browser.type("#prefix", "many:" + ENTER)
        shown(browser, "#more", "More keys")

        def all_there() -> bool:
            browser.run("const more = document.querySelector('#more'); if (!more.hidden) more.click()")
            return browser.run("return document.querySelectorAll('#names button').length") == 2500

        wait_for("all of them", all_there)
        equal(browser.run("return new Set([...document.querySelectorAll('#names b')].map((b) => b.textContent)).size"), 2500)
        browser.type("#database", "3")
        browser.type("#prefix", "x" + ENTER)
        shown(browser, "#names", "x:elsewhere")
        browser.click("#names button")
        shown(browser, "#value", "\\xff\\x00")
        shown(browser, "#value", str(revision))
        equal(browser.run("return document.title"), "Holdfast", "nothing of it ran")
        equal(browser.complaints(), [])


def rows(browser: Browser, selector: str) -> list[list[str]]:
    return browser.run(f"return [...document.querySelectorAll('{selector} tbody tr')].map((row) => [...row.cells].map((cell) => cell.textContent))")


@test
def a_key_has_its_past():
    server = RestServer(partitions=2)
    with server.client(db=2) as c, Browser() as browser:
        c("SET", "config:plain", 1)
        c("HISTORY", "KEEP", "config:a", 3_600_000)
        past = []
        for value in (NASTY, *range(24), "now"):
            c("SET", "config:a", value)
            past.insert(0, [str(c("GETREV", "config:a")[1]), str(len(past) + 1), str(value)])
        log_in(browser, server)
        shown(browser, "#now", "keys")
        browser.type("#database", "2")
        browser.type("#prefix", "config:" + ENTER)
        shown(browser, "#names", "config:plain")
        browser.click("#names button")
        shown(browser, "#past", "Earlier values")
        equal(rows(browser, "#past"), past[1:21])
        browser.click("#past button")
        shown(browser, "#past", "there was no such key")
        equal(rows(browser, "#past"), past[1:])
        browser.click("#names li:last-child button")
        shown(browser, "#value", "config:plain")
        equal(browser.text("#past"), "")
        c("HISTORY", "TRIM", "config:a", past[2][0])
        browser.click("#names button")
        shown(browser, "#past", "no further back")
        equal(rows(browser, "#past"), past[1:3])
        equal((browser.run("return document.title"), browser.complaints()), ("Holdfast", []))


@long
@test
def changes_come_and_none_is_missed_in_a_break():
    server = RestServer(partitions=2)
    with Browser() as browser:
        log_in(browser, server)
        shown(browser, "#now", "keys")
        browser.type("#followed", "{a}/?" + ENTER)
        shown(browser, "#following", "no history")
        with server.client() as c:
            c("HISTORY", "KEEP", "{a}/", 3_600_000)
            browser.click("#follow button")
            shown(browser, "#following", "up to revision 0")
            c.pipeline([("SET", "{a}/?x", NASTY), ("SET", "{a}/?x", "ä" * 100_000), ("DEL", "{a}/?x")])
            shown(browser, "#following", "up to revision 3")
            cut = "ä" * 200 + "…"
            equal(rows(browser, "#changes"), [["3", "del", "{a}/?x", "–", cut], ["2", "set", "{a}/?x", cut, NASTY], ["1", "set", "{a}/?x", NASTY, "–"]])
        server.kill()
        shown(browser, "#following", "Asking again")
        # These are written while the page can't reach the server.
        with server.start(http_port=0).client() as c:
            c.pipeline([("SET", "{a}/?y", i) for i in range(2)])
        with server.restart(http_port=server.http_port).client() as c:
            shown(browser, "#following", "up to revision 5")
            equal([row[0] for row in rows(browser, "#changes")], list("54321"))
            c.pipeline([("SET", "{a}/?y", i) for i in range(300)])
            shown(browser, "#following", "up to revision 305")
            equal([int(row[0]) for row in rows(browser, "#changes")], list(range(305, 105, -1)))
            c("FLUSHDB")
            shown(browser, "#following", "GONE")
            for button in ("#unfollow", "#leave"):
                browser.click("#follow button")
                wait_for("a stream", lambda: c.info("clients")["blocked_clients"] == "1")
                c("SET", "{a}/?z", button)
                shown(browser, "#changes .table", button)
                browser.click(button)
                wait_for("its end", lambda: c.info("clients")["blocked_clients"] == "0")
        equal((rows(browser, "#changes"), browser.run("return document.title")), ([], "Holdfast"))


@long
@test
def commands_run_and_are_completed():
    server = RestServer()
    with Browser() as browser:
        log_in(browser, server)
        shown(browser, "#now", "keys")
        # Typed before the documentation has come, which is asked for only now.
        browser.run("document.querySelector('#command').value = 'hset'")
        browser.click("#command")
        shown(browser, "#hint", "HSETNX key field value")
        browser.press("#command", "n")
        wait_for("only one is left", lambda: "HSETEX" not in browser.text("#hint"))
        shown(browser, "#hint", "HSETNX key field value")
        browser.press("#command", TAB)
        run(browser, "h f 'a \"quoted\" value'", "(integer) 1")
        run(browser, "HGETALL h", '2) "a \\"quoted\\" value"')
        run(browser, 'SET lines "one\\ntwo"', "OK")
        run(browser, "GET lines", "one\ntwo")
        run(browser, "GET nothing", "(nil)")
        run(browser, "LPUSH h 1", "(error) WRONGTYPE")
        run(browser, "MULTI", "/multi-exec")
        run(browser, 'SET "open', "a quote is open")
        run(browser, 'SET "\\x41\\xc3\\xa4" 1', "OK")
        run(browser, "EXISTS Aä", "(integer) 1")
        run(browser, 'DEL "\\xff"', "no text")
        run(browser, "INCRBY large 9007199254740993", "(integer) 9007199254740993")
        run(browser, "SELECT 3", "OK")
        run(browser, "DBSIZE", "(integer) 0")
        equal(browser.text("#line label"), "[3]>")
        run(browser, "SELECT 0", "OK")
        run(browser, "LPUSH h 1", "(error) WRONGTYPE")
        browser.press("#command", "half a line" + UP)
        equal(browser.run("return document.querySelector('#command').value"), "LPUSH h 1")
        browser.press("#command", DOWN)
        equal(browser.run("return document.querySelector('#command').value"), "half a line")
        browser.click("#leave")
        equal((browser.text("#console"), browser.run("return document.querySelector('#command').value")), ("", ""))


@test
def a_user_sees_what_he_may():
    server = RestServer(rules="~app:* +get +scan +type +pttl +select +acl|whoami")
    with server.client() as c:
        c("SET", "app:1", "mine")
        c("SET", "other", "not his")
    with Browser() as browser:
        log_in(browser, server)
        for panel in ("#now", "#nodes", "#slow", "#clients", "#load"):
            shown(browser, panel, "NOPERM")
        run(browser, "GET app:1", "mine")
        run(browser, "GET other", "NOPERM")


@test
def an_odd_name_hides_nothing_else():
    server = RestServer()
    with server.client() as c, server.client() as odd:
        c("ACL", "SETUSER", b"odd\xff", "on", ">pw", "+@all")
        odd("AUTH", b"odd\xff", "pw")
        odd.error("EVAL", "return redis.error_reply(ARGV[1])", 0, b"\xff no")
        with Browser() as browser:
            log_in(browser, server)
            shown(browser, "#now", "3\nclients")
            assert "odd\\xff" in shown(browser, "#clients", "default"), browser.text("#clients")


@long
@test
def a_cluster_and_its_last_hour():
    nodes = cluster(3, own=lambda: {"http_port": ports.take()})
    leader = leader_of(nodes)
    with leader.client() as c:
        c("ACL", "SETUSER", "web", "on", ">secret", "~*", "&*", "+@all")
    leader.http_port = leader.options["http_port"]
    with Browser(420, 900) as browser:
        log_in(browser, leader)
        text = shown(browser, "#nodes", "this one")
        equal(text.count("connected"), 2)
        with leader.client() as c:
            equal(c("CLUSTER", "SPLIT", 0, 4096), 2)
        shown(browser, "#partitions", "4096 – 16383")
        boxes = "return [...document.querySelectorAll('#partitions .band span')].map((box) => `${box.className} ${box.style.width}`).sort()"
        equal(browser.run(boxes), ["follows 25%"] * 2 + ["follows 75%"] * 2 + ["leads 25%", "leads 75%"])
        others(nodes, leader)[0].kill()
        shown(browser, "#nodes", "can’t be reached")
        wait_for("the first figures", lambda: "Slowest of a hundred" in browser.text("#load"), 60)
        wide, window = browser.run("return [document.documentElement.scrollWidth, innerWidth]")
        assert wide <= window, f"the page is {wide} wide in a window of {window}"


@long
@test
def a_follower_shows_the_cluster_and_its_state():
    zones = iter(("a", "b", NASTY))
    nodes = cluster(3, own=lambda: {"http_port": ports.take(), "zone": next(zones)}, maxmemory="100mb", partitions=1)
    leader = leader_of(nodes)
    follower, third = others(nodes, leader)
    follower.http_port = follower.options["http_port"]
    with follower.client() as c, Browser() as browser:

        def state_is(kind: str, text: str) -> None:
            shown(browser, f"#state.{kind}", text)

        c("ACL", "SETUSER", "web", "on", ">secret", "~*", "&*", "+@all")
        c("MSET", "a", 1, "b", 2)
        log_in(browser, follower)
        state_is("good", "All 3 nodes")
        shown(browser, "#now", "unknown\nlast backup")
        equal({(row[2], row[3], row[7][-9:]) for row in rows(browser, "#nodes")}, {(c.info()["holdfast_version"], z, "of 100 MB") for z in ("a", "b", NASTY)})
        with working(lambda: c.pipeline([("GET", "a")] * 1000)):
            shown(browser, "#now", " k\ncommands a second")
        shown(browser, "#now", "\n2\nkeys")
        take(third)
        shown(browser, "#now", "s ago\nlast backup")
        third.kill()
        c("SET", "a", 3)
        state_is("warn", f"Serving without 127.0.0.1:{third.port}")
        wait_for("its lag", lambda: any(row[0].endswith(str(third.port)) and row[9] not in ("0", "–") for row in rows(browser, "#nodes")))
        leader.kill()
        state_is("down", "No majority")
        leader.start()
        third.start()
        state_is("good", "Healthy")
        c("CONFIG", "SET", "maxmemory", 1000)
        state_is("down", "Memory is full")
        equal((browser.run("return document.title"), browser.complaints()), ("Holdfast", []))
        follower.kill()
        state_is("down", "doesn’t answer")


@long
@test(120)
def a_full_cache_is_green_and_refused_writes_are_red():
    server = RestServer(maxmemory="20mb", memory_databases=1, memory_databases_policy="allkeys-lru")
    with server.client() as c, server.client(db=1) as cache, Browser() as browser:
        pages = itertools.count()

        def use_cache() -> None:
            name = next(pages)
            cache.pipeline([("SET", name, bytes(10_000)), ("MGET", name, name, name, "missing")])

        def push_until(share: float) -> None:
            while c("MEMORY", "USAGE", "jobs", "SAMPLES", 0) < share * (20 << 20) and isinstance(c.ask("RPUSH", "jobs", bytes(100_000)), int):
                pass

        log_in(browser, server)
        with working(use_cache):
            shown(browser, "#now", "75.0 %\nhit rate")
            wait_for("it evicts", lambda: "\n0\nevictions" not in browser.text("#now"))
            shown(browser, "#state.good", "Healthy")
        c("RPUSH", "jobs", "first")
        push_until(0.88)
        shown(browser, "#state.warn", "Memory is nearly full")
        push_until(2)
        shown(browser, "#state.down", "Writes are refused")
        c("DEL", "jobs")
        shown(browser, "#state.good", "Healthy")
        wait_for("the charts", lambda: all(word in browser.text("#load") for word in ("misses", "evictions", "refusals")), 40)
        equal(browser.complaints(), [])


@test
def locks_and_the_groups_of_a_stream_are_shown():
    server = RestServer(partitions=2)
    with server.client() as c, server.client() as waiter, Browser() as browser:
        token = c("LOCK", "a", NASTY, 600_000)
        waiter.send("LOCK", "a", "next", 1000, "WAIT", 600_000)
        wait_for("it waits", lambda: c("LOCKINFO", "a")[7] == 1)
        c.pipeline([("LOCK", "b", reader, 600_000, "SHARED") for reader in ("r1", "r2")])
        c.pipeline([("XADD", "s", "1-1", "f", 1), ("XADD", "s", "2-1", "f", 1), ("XGROUP", "CREATE", "s", NASTY, 0)])
        c("XREADGROUP", "GROUP", NASTY, "me", "COUNT", 1, "STREAMS", "s", ">")
        log_in(browser, server)
        shown(browser, "#locks", "r2")
        found = rows(browser, "#locks")
        equal([(row[0], row[1], row[4]) for row in found], [("a", NASTY, "1"), ("b", "r1", "0"), ("", "r2", "")])
        equal(found[0][2], str(token))
        browser.type("#prefix", "s" + ENTER)
        shown(browser, "#names", "stream")
        browser.click("#names button")
        shown(browser, "#groups", "Pending")
        equal(rows(browser, "#groups"), [[NASTY, "1-1", "1", "1", "1"]])
        c("LOCK", b"c\xff", "owner", 600_000)
        shown(browser, "#locks", r"c\xff")
        browser.type("#locks-database", "20")
        shown(browser, "#locks", "out of range")
        equal((browser.run("return document.title"), browser.complaints()), ("Holdfast", []))


@long
@test
def a_hot_key_is_shown_here_and_in_the_metrics():
    server = RestServer(partitions=1, rebalance_period=500, rebalance="no")
    with server.client() as c, Browser() as browser:
        c("CLUSTER", "SPLIT", 0)
        with working(lambda: c.pipeline([("INCR", NASTY)] * 200)):
            log_in(browser, server)
            shown(browser, "#partitions", f"{NASTY} 100 %")
            for line in (r"holdfast_partition_hot_key_percent\S* 100", "holdfast_partition_splits_total 1"):
                wait_for(line, lambda line=line: re.search(f"^{line}$", get(server.http_port, "/metrics")[2], re.M))


if __name__ == "__main__":
    main()
