#!/usr/bin/env python3
"""The queues of all of Holdfast's own libraries, and their workers under kills and pauses.

A driver's `work` prints "took JOB MILLISECONDS", and sleeps for the milliseconds after the job's last colon. Then it fails if the
job begins with "fail", returns if it begins with "plain", and else counts the job in the hash "results".
"""

import collections
import contextlib
import random
import time

from scenarios import DRIVERS, Proxy, program_of, scenario, stays

from harness import ReplyError, Server, equal, main, ports, test, wait_for
from nodes import cluster, leader_of, others, paused, raft, spread_leaders


def now_ms() -> float:
    return time.time() * 1000


@scenario
def jobs_are_added_taken_and_done_with_their_results(start):
    server = Server()
    program = start([server.port])
    began = now_ms()
    equal([program("add q later 700"), program("add q first 0"), program("add q first 0")], ["true", "true", "false"])
    equal([program("take q 60000 0"), program("add q first 0"), program("done INCR,n RPUSH,l,x")], ["first", "false", "1 1"])
    equal(program("done INCR,n"), "JobLost")
    equal(program("take q 60000 60000"), "later")
    assert now_ms() >= began + 700
    began = now_ms()
    equal([program("retry 1500"), program("take q 60000 60000")], ["retried", "later"])
    assert now_ms() >= began + 1500
    assert program("done INCR,l INCR,n").startswith("CommandFailed error 2: ")
    with server.client() as c:
        equal([program("take q 60000 50"), c("EXISTS", "q")], ["none", 0])


@scenario
def a_lease_is_renewed_until_another_worker_has_the_job(start):
    server = Server()
    with Proxy(server) as proxy, server.client() as c:
        first, second = start([proxy.port]), start([server.port])
        equal([first("add q job 0"), second("plain DBSIZE"), first("take q 4500 0")], ["true", "1", "job"])
        # The reply to a renewal is lost, and with it the new ticket.
        proxy.silencer = b"ZINCRBY"
        wait_for("it is renewed", lambda: proxy.count(b"ZINCRBY") > 0)
        proxy.silence()
        proxy.silencer = None
        stays("no other worker gets it", lambda: second("take q 60000 0") == "none" and first("job-lost") == "false", 5)
        assert float(c("ZSCORE", "q", "job")) <= now_ms() + 4500, "a lease doesn't grow"
        with paused(first):
            equal(second("take q 60000 60000"), "job")
        wait_for("it knows", lambda: first("job-lost") == "true")
        equal([first("done INCR,n"), first("retry 0"), second("done INCR,n")], ["JobLost", "JobLost", "1"])


@scenario
def a_job_is_kept_and_its_end_stays_in_doubt_when_replies_are_lost(start):
    for server in (Server(), Server(memory_databases="0")):
        with Proxy(server) as proxy, server.client() as c:
            program = start([proxy.port], 300)
            equal([program("add q job 0"), program("take q 3000 0")], ["true", "job"])
            ticket = c("ZSCORE", "q", "job")
            proxy.marker, proxy.faults = b"+OK\r\n$13\r\n", [None] * 1000
            wait_for("it is renewed", lambda c=c, ticket=ticket: c("ZSCORE", "q", "job") != ticket)
            time.sleep(0.5)  # the renewal ends in doubt
            proxy.faults = []
            assert "CHANGED k" in program("done IFREV,k,7 INCR,n") or program.output[-1] == "Changed\n"
            stays("it is still this worker's", lambda program=program: program("job-lost") == "false", 1.5)
            proxy.marker, proxy.faults = b":77\r\n", [None] * 1000
            assert program("done INCRBY,n,77").startswith("Unknown")
            equal([program("done INCRBY,n,77"), c("GET", "n"), c("EXISTS", "q")], ["Unknown", b"77", 0])


@scenario
def the_guard_of_a_job_is_told_from_those_of_its_results(start):
    server = Server()
    program = start([server.port])
    queue = "q" * 2000  # an error shows only the beginning of a name
    equal([program(f"add {queue} job 0"), program(f"take {queue} 60000 0")], ["true", "job"])
    assert "CHANGED" in program(f"done IFSCORE,{queue},other,1 INCR,n").upper()
    equal(program("job-lost"), "false")
    with server.client() as c:
        c("ZINCRBY", queue, 1, "job")
        equal([program("done INCR,n"), program("job-lost"), c("EXISTS", "n")], ["JobLost", "true", 0])


@scenario
def a_closed_client_renews_no_job(start):
    server = Server()
    first, second = start([server.port]), start([server.port])
    equal([first("add q job 0"), first("take q 600 0"), first("close"), second("take q 600 20000")], ["true", "job", "closed", "job"])


@scenario
def a_worker_retries_what_fails_and_outlasts_its_node(start):
    server = Server()
    equal(start([ports.take()], 300)("work q 60000"), "NotDone", "a wrong address")
    worker = start([server.port], 300)
    worker.tell("& work q 60000")
    with server.client() as c:
        c("ZADD", "q", 1, "fail:0", 2, "plain:0", 3, "good:0")
        wait_for("it is tried again", lambda: sum(line.startswith("took fail:0") for line in worker.output) >= 2)
        equal([c("ZREM", "q", "fail:0"), c("ZCARD", "q"), c("HGETALL", "results")], [1, 0, [b"good:0", b"1"]])
    server.kill()
    time.sleep(2)  # longer than a call goes on trying
    with server.start().client() as c:
        c("ZADD", "q", 1, "next:0")
        wait_for("it goes on", lambda: c("HEXISTS", "results", "next:0"))
    worker.tell("close")
    worker.await_line("stopped")


@scenario
def a_worker_can_be_stopped(start):
    server = Server()
    equal(start([server.port])("cancel 300 work q 60000"), "cancelled")


class Crew:
    """One worker of each library. Those that are killed are replaced."""

    LEASE_MS = 600

    def __init__(self, nodes: list[Server], stack: contextlib.ExitStack):
        self._ports, self._stack = [each.port for each in nodes], stack
        self.everyone = []
        self.workers = {library: self._start(library) for library in DRIVERS if "debian" not in library}

    def _start(self, library: str):
        worker = self._stack.enter_context(program_of(library, self._ports))
        worker.tell(f"& work q {self.LEASE_MS}\n& work q {self.LEASE_MS}")
        self.everyone.append((library, worker))
        return worker

    def kill_one(self) -> None:
        library = random.choice(list(self.workers))
        self.workers[library].process.kill()
        self.workers[library] = self._start(library)

    def taken(self) -> list[tuple[str, str, int]]:
        lines = [(library, line.split()) for library, worker in self.everyone for line in worker.output if line.startswith("took ")]
        return [(library, words[1], int(words[2])) for library, words in lines if len(words) == 3]


def each_result_is_written_once(nodes: list[Server], rearrange) -> None:
    due = {}

    def add_jobs() -> None:
        jobs = {f"{len(due) + i}:{random.choice([0, 0, 20, 50, 300, 900])}": int(now_ms()) + random.randrange(1500) for i in range(40)}
        words = ("ONCE", f"add {len(due)}", "ZADD", "q", *(word for job, at in jobs.items() for word in (at, job)))
        with leader_of(nodes).client() as c:
            wait_for("they are added", lambda: not isinstance(c.ask(*words), ReplyError))
        due.update(jobs)

    faults = ["kill worker", "pause worker", "kill leader", "pause leader"] * 6
    random.shuffle(faults)
    with contextlib.ExitStack() as stack:
        crew = Crew(nodes, stack)
        for fault in faults:
            rearrange()
            add_jobs()
            time.sleep(random.uniform(0.3, 1))
            leader = leader_of(nodes)
            if fault == "kill worker":
                crew.kill_one()
            elif fault == "kill leader":
                leader.kill()
                leader_of(nodes)
                leader.start()
            else:
                with paused(leader if fault == "pause leader" else random.choice(list(crew.workers.values()))):
                    time.sleep(2.5 * Crew.LEASE_MS / 1000)
            wait_for("they agree", lambda: len({raft(each)["leader"] for each in nodes}) == 1)
        with others(nodes, leader)[0].client(resp=3) as c:
            wait_for("all jobs are done", lambda: c.ask("ZCARD", "q") == 0, 120)
            equal(c("HGETALL", "results"), {job.encode(): b"1" for job in due})
        taken = crew.taken()
    equal([(job, at_ms) for _, job, at_ms in taken if at_ms < due[job]], [], "handed out before their time")
    by_library = collections.Counter(library for library, _, _ in taken)
    print(f"        {len(due)} jobs, {len(taken) - len(due)} times taken again; {dict(by_library)}")
    assert len(taken) > len(due) and by_library.keys() == crew.workers.keys(), "the faults have met no job, or a worker got none"


@test(900)
def torture_with_one_leader():
    each_result_is_written_once(cluster(partitions=1, cores=1), lambda: None)


@test(900)
def torture_with_the_results_at_another_leader():
    nodes = cluster(partitions=3, cores=1, rebalance="no")
    with nodes[0].client() as c:
        assert len({c("CLUSTER", "KEYSLOT", key) * 3 // 16384 for key in ("q", "results")}) == 2
    each_result_is_written_once(nodes, lambda: spread_leaders(nodes))


main()
