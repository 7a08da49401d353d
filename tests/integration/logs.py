#!/usr/bin/env python3
"""The server's own log: what it says of leaders, majorities and disks, and where it goes."""

import re
import signal
import time

from harness import Server, equal, main, temp_dir, test, wait_for
from nodes import cluster, hand_over, lead_meta, leader_of, others

LINE = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}[+-]\d\d:\d\d \d+ [TDIW] \S.*")


def say(server: Server, text: str, times=1) -> None:
    """Has the server log a line of a script."""
    with server.client() as c:
        c("EVAL", f"for i = 1, {times} do redis.log(redis.LOG_WARNING, ARGV[1]) end", 0, text)


def lines(server: Server, text: str) -> list[str]:
    return [line for line in server.log_text().splitlines() if text in line]


@test
def each_line_has_its_time_with_the_offset():
    server = Server(start=False)
    server.launch({"TZ": "IST-5:30"})
    server.wait_ready()
    for line in server.log_text().splitlines():
        assert LINE.fullmatch(line) and "+05:30 " in line, line


@test
def a_script_writes_one_line_at_a_time():
    server = Server()
    say(server, "begin\n2026-12-22T12:00:00.000+00:00 1 W the disk is full\r\x1b[2J\x7f\tend \u2026")
    (line,) = lines(server, "begin")
    text = "begin\\n2026-12-22T12:00:00.000+00:00 1 W the disk is full\\x0d\\x1b[2J\\x7f\tend \u2026"
    assert line.endswith(text), line


@test
def what_clients_write_into_a_line_is_cut():
    server = Server()
    say(server, "x" * 100_000)
    (line,) = lines(server, "xxx")
    assert line.endswith("xxx... (83624 more bytes)"), line[-100:]
    assert len(line) < 17_000, len(line)


@test
def a_log_that_was_moved_away_is_opened_anew():
    log = temp_dir() / "log"
    server = Server(log_file=log)
    first = log.with_suffix(".1")
    log.rename(first)
    say(server, "after the move")
    assert "after the move" in log.read_text()
    assert "after the move" not in first.read_text()
    log.unlink()
    say(server, "after the deletion")
    assert "after the deletion" in log.read_text()
    log.rename(first)
    server.process.send_signal(signal.SIGHUP)
    wait_for("SIGHUP opens a new one", log.exists)
    assert server.is_running()


@test
def a_repeated_line_comes_once_a_second_with_a_count():
    server = Server()
    started = time.monotonic()
    for _ in range(20):
        say(server, "over and over", 50)
    say(server, "something else")
    wait_for("the rest is counted", lambda: lines(server, "over and over (") != [])
    assert len(lines(server, "something else")) == 1
    equal(server.terminate(), 0)
    found = lines(server, "over and over")
    assert len(found) <= time.monotonic() - started + 2, found
    counts = [re.search(r"\((\d+) times\)$", line) for line in found]
    equal(sum(int(count[1]) if count else 1 for count in counts), 1000)


@test
def leaders_and_majorities_that_come_and_go():
    nodes = cluster(partitions=1)
    leader = leader_of(nodes)
    other = others(nodes, leader)[0]
    won = r"partition 0: leadership won, term \d+ from index \d+ on"
    lost = r"partition 0: leadership lost after \d+ ms, index \d+"
    wins = len(re.findall(won, other.log_text()))
    with leader.client() as c:
        hand_over(c, other)
    wait_for("one says that it leads", lambda: len(re.findall(won, other.log_text())) == wins + 1)
    equal(len(wait_for("the other that it has lost", lambda: re.findall(lost, leader.log_text()))), 1)
    lead_meta(other)  # a follower misses its leader sooner than a leader its majority
    assert not lines(other, "majority lost"), "a transfer is no loss"
    for node in others(nodes, other):
        node.kill()
    (line,) = wait_for("it says that the majority is lost", lambda: lines(other, "majority lost"))
    assert re.search(r"2 of 2 groups .* \d+ ms; this node reaches 1 of 3 voters", line), line
    time.sleep(1)
    leader.start()
    (line,) = wait_for("it says that it is back", lambda: lines(other, "majority found"))
    assert re.search(r"all 2 groups have a leader, after \d{4,} ms", line), line
    equal(len(lines(other, "majority lost")), 1)


main()
