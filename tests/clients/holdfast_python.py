"""The Python client of utils/clients and its examples, while leaders are killed: python3
holdfast_python.py <port> [words]. See common.js for the agreement with tests/clients/run."""

import asyncio
import contextlib
import os
import re
import select
import socket
import socketserver
import subprocess
import sys
import threading
import time
from pathlib import Path

from common import DEADLINE_S, equal, fails, finish, holds, options, order, other_port, port, refusals, wait_for

FOLDER = Path(__file__).resolve().parents[2] / "utils/clients/python"
sys.path[:0] = [str(FOLDER), str(FOLDER / "examples")]

import holdfast.asyncio  # noqa: E402
import invoices  # noqa: E402
import jobs  # noqa: E402
import redis  # noqa: E402
import transfers  # noqa: E402
from holdfast import ChangeLog, ChangesLost, Client, Lock, LockLost, NotDone, Unknown  # noqa: E402
from holdfast.attempts import addresses_of  # noqa: E402
from redis.backoff import NoBackoff  # noqa: E402
from redis.retry import Retry  # noqa: E402

ADDRESSES = [f"127.0.0.1:{each}" for each in (port, other_port) if each]
client = Client(ADDRESSES, timeout_s=DEADLINE_S, **options)


def basics() -> None:
    equal(client("SET", "k", "v"), True)
    equal(client.plain("GET", "k"), b"v")
    equal([client("INCR", "n", once="the same") for _ in range(3)], [1, 1, 1])
    equal(client.transaction(("INCR", "n"), ("HSET", "h", "f", 1)), [2, 1])
    equal(client("HGETALL", "h"), {b"f": b"1"})
    fails(redis.ResponseError, "WRONGTYPE", client, "INCR", "h")
    equal([client.sequence("s"), client.sequence("s", 10), client.sequence("s")], [1, 2, 12])
    nowhere = Client("127.0.0.1:1", timeout_s=0.2, **options)
    fails(NotDone, "no node could do it", nowhere, "INCR", "n")
    for wrong in ("127.0.0.1:port", "127.0.0.1:", "127.0.0.1:65536", "::1", "redis://a:1", "a:1/0", "ann@a:1"):
        fails(ValueError, "give host:port", Client, wrong)
    equal(addresses_of("a, node_1:7 [::1],[fe80::1%eth0]:7"), [("a", 6379), ("node_1", 7), ("::1", 6379), ("fe80::1%eth0", 7)])
    rotates = Client(["127.0.0.1:1", *ADDRESSES], timeout_s=DEADLINE_S, **options)
    equal([rotates("INCR", "n") for _ in range(6)], [3, 4, 5, 6, 7, 8])


def without_multi() -> None:
    """The server would do the commands one by one."""
    if options:
        return
    client.plain("ACL", "SETUSER", "poor", "on", ">pw", "~*", "+@all", "-multi")
    poor = Client(ADDRESSES, username="poor", password="pw")
    fails(redis.exceptions.NoPermissionError, "multi", poor.transaction, ("SET", "alone", 1))
    equal(client.plain("EXISTS", "alone"), 0)


@contextlib.contextmanager
def proxy(change):
    """The address of a proxy to the server. change(reply) is passed on; None ends the connection."""

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with socket.create_connection(("127.0.0.1", port)) as server:
                while True:
                    for source in select.select([self.request, server], [], [])[0]:
                        data = source.recv(65536)
                        if not data or (source is server and not (data := change(data))):
                            return
                        (self.request if source is server else server).sendall(data)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as listener:
        listener.daemon_threads = True
        threading.Thread(target=listener.serve_forever, args=(0.01,), daemon=True).start()
        yield f"127.0.0.1:{listener.server_address[1]}"
        listener.shutdown()


def refused_transactions() -> None:
    """The cause that follows EXECABORT decides whether a transaction is sent again."""
    if options:
        return
    aborted = b"-EXECABORT Transaction discarded because of: "
    errors = [aborted + b"TRYAGAIN x", aborted + b"BUSY x", b"-INDOUBT x", aborted + b"MISCONF x"]
    done = b"*2\r\n+OK\r\n:1"
    with proxy(lambda data: data.replace(done, errors.pop(0)) if errors and done in data else data) as address:
        equal((Client(address).transaction(("INCR", "retried")), errors), ([1], []))
        errors.append(aborted + b"MISCONF x")
        fails(redis.ResponseError, "MISCONF", Client(address).transaction, ("INCR", "refused"))
    client.plain("CONFIG", "SET", "busy-reply-threshold", 10)
    busy, waiting = redis.Connection(port=port), Client(f"127.0.0.1:{port}", timeout_s=0.1)
    waiting.transaction(("INCR", "refused"))
    busy.send_command("EVAL", "while true do end", 1, "refused")
    wait_for("it is busy", lambda: is_busy(redis.Redis(port=port)))
    fails(NotDone, "BUSY", waiting.transaction, ("INCR", "refused"))
    client.plain("SCRIPT", "KILL")
    client.plain("CONFIG", "SET", "busy-reply-threshold", 5000)


def is_busy(node: redis.Redis) -> bool:
    try:
        node.touch("refused")  # a follower would answer GET from its copy
    except redis.ResponseError as error:
        return str(error).startswith("BUSY")
    return False


def in_memory() -> None:
    if options:
        return
    cache = Client(ADDRESSES, db=1)
    cache.plain("FLUSHDB", "MEMORY")
    equal([cache("SET", "n", 1), cache("INCR", "n"), cache("GET", "n")], [True, 2, b"2"])
    equal(cache.transaction(("INCR", "n"), ("GET", "n"), if_revisions={"{n}missing": 0}), [3, b"3"])
    fails(redis.ResponseError, "in memory only", cache, "INCR", "n", once="mine")
    fails(redis.ResponseError, "in memory only", cache.sequence, "s")
    # From a database on disk: the same words, but not about ONCE.
    script = "redis.call('INCR', KEYS[1]) redis.call('SELECT', 1) redis.call('SEQNEXT', KEYS[1])"
    fails(redis.ResponseError, "in memory only", client, "EVAL", script, 1, "scripted")
    returned = script.replace("redis.call('SEQNEXT'", "return redis.pcall('SEQNEXT'")
    fails(redis.ResponseError, "in memory only", client, "EVAL", returned, 1, "scripted")
    equal(client.plain("GET", "scripted"), b"2")
    # The connection ends instead of a reply with a number.
    with proxy(lambda data: None if re.search(rb"(^|\n):", data) else data) as address:
        # Its settings would have redis-py repeat the write.
        repeating = {"retry": Retry(NoBackoff(), 3), "retry_on_error": [redis.ConnectionError]}
        unlucky = Client(address, db=1, **repeating)
        fails(Unknown, "isn't sent again", unlucky, "INCR", "n")
        fails(Unknown, "isn't sent again", unlucky.transaction, ("INCR", "n"))
    equal(cache("GET", "n"), b"5")
    cache.plain("FLUSHDB", "DISK")


def changes() -> None:
    log = ChangeLog("short", client=client)
    ids = [log.set("value", number) for number in range(5)]
    log.delete("value")
    equal([change.value for change in log.read(ids[1], wait_s=0.01)], [b"2", b"3", b"4", None])
    equal([change.id for change in log.read(wait_s=0.01)][:5], ids)
    client("XTRIM", "short", "MAXLEN", 2)
    fails(ChangesLost, "all changes since", list, log.read(ids[1], wait_s=0.01))
    fails(ChangesLost, "all changes since", list, log.read(wait_s=0.01))


def locks() -> None:
    with Lock("jobs", lease_ms=900, identity="first", client=client) as held:
        equal((held.lost, held("SET", "by", "first")), (False, True))
        equal(Lock("jobs", client=client).holder(), "first")
        fails(TimeoutError, "somebody else", Lock("jobs", wait_s=0.05, client=client).acquire)
        time.sleep(1.2)
        equal((held.lost, held("INCR", "work")), (False, 1))  # it was renewed
        client("DEL", "jobs")
        fails(LockLost, "is lost", held, "INCR", "work")
        equal((held.lost, held.wait_lost(5), client.plain("GET", "work")), (True, True, b"1"))
    equal(Lock("jobs", client=client).holder(), None)
    readers = [Lock("table", shared=True, client=client).acquire() for _ in range(3)]
    fails(TimeoutError, "somebody else", Lock("table", wait_s=0.05, client=client).acquire)
    for reader in readers:
        reader.release()
    slots = [Lock("slots", limit=2, client=client).acquire() for _ in range(2)]
    fails(TimeoutError, "somebody else", Lock("slots", limit=2, wait_s=0.05, client=client).acquire)
    for slot in slots:
        slot.release()
    shared = Lock("slots", limit=2, client=client)
    with contextlib.ExitStack() as stack:
        outer = stack.enter_context(shared)
        with shared as inner:
            stack.close()
            equal(inner("SET", "by", "inner"), True)
            fails(LockLost, "is lost", outer, "SET", "by", "outer")


def cancelled_waits() -> None:
    """A wait may be cancelled at any turn of the loop, and its client then closes."""

    async def cancel_after(turns: int) -> None:
        async with holdfast.asyncio.Client(ADDRESSES, timeout_s=DEADLINE_S, **options) as waiter:
            task = asyncio.ensure_future(waiter("BLPOP", "never", 600, waits_s=600))
            for _ in range(turns):
                await asyncio.sleep(0)
            task.cancel()
            await asyncio.wait([task])
            equal(task.cancelled(), True)

    # Closing a client waits for its connections.
    for turns in range(1, 20):
        asyncio.run(asyncio.wait_for(cancel_after(turns), DEADLINE_S))


class Counting(threading.Thread):
    """One of several who count under a lock, and without one."""

    def __init__(self, rounds: int):
        super().__init__(daemon=True)
        self.rounds = rounds
        self.fault = None
        self.start()

    def run(self) -> None:
        try:
            for _ in range(self.rounds):
                client("INCR", "exact")
                with Lock("turn", lease_ms=5000, client=client) as held:
                    value = int(client.plain("GET", "guarded") or 0)
                    held("SET", "guarded", value + 1)
        except Exception as error:
            self.fault = error


def while_leaders_die() -> None:
    workers, rounds = 4, 40
    log = ChangeLog("log", client=client)
    seen = []
    last = log.last_id()
    reader = threading.Thread(target=lambda: seen.extend(log.read(last, wait_s=10)), daemon=True)
    reader.start()
    counting = [Counting(rounds) for _ in range(workers)]
    for number in range(60):
        log.set("value", number)
        if number == 20 and other_port:
            order("KILL LEADER")
    for each in counting:
        each.join(4 * DEADLINE_S)
        equal(each.fault, None)
    equal(client.plain("GET", "exact"), b"%d" % (workers * rounds))
    equal(client.plain("GET", "guarded"), b"%d" % (workers * rounds))
    reader.join(4 * DEADLINE_S)
    equal([change.value for change in seen], [b"%d" % number for number in range(60)])


def example(name: str, *arguments: str) -> subprocess.Popen:
    environment = {**os.environ, "PYTHONPATH": str(FOLDER), "HOLDFAST_NODES": ",".join(ADDRESSES)}
    command = [sys.executable, "-u", str(FOLDER / "examples" / name), *arguments]
    return subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True)


def examples() -> None:
    client("SET", "account:a", 100)
    moved = [transfers.transfer(client, "a", "b", 60, number) for number in ("1", "1", "2")]
    equal(moved, ["done", "done", "not enough money"])
    equal([client.plain("GET", f"account:{each}") for each in "ab"], [b"40", b"60"])
    equal([invoices.invoice(client, number, 5) for number in ("x", "y", "x", "z")], [1, 2, 1, 3])
    client("RPUSH", "jobs", "ann/1", "ann/2", "bob/1")
    for _ in range(3):
        jobs.work(client, client("BLMOVE", "jobs", "running", "LEFT", "RIGHT", 1, waits_s=1))
    equal(sorted(client.plain("LRANGE", "done", 0, -1)), [b"ANN/1", b"ANN/2", b"BOB/1"])
    equal(client.plain("EXISTS", "running", "jobs"), 0)
    if options:
        return  # the programs connect as they are
    leaders = [example("election.py", name) for name in ("one", "two")]
    try:
        first = wait_for("somebody leads", lambda: Lock("leader", client=client).holder())
        leaders[first == "two"].kill()
        wait_for("the other one leads", lambda: Lock("leader", client=client).holder() not in (None, first))
        watching = example("configuration.py", "watch")
        leaders.append(watching)
        example("configuration.py", "set", "color", "red").wait()
        equal(watching.stdout.readline().split()[0], "setting:color")
    finally:
        for each in leaders:
            each.kill()
            each.wait()


basics()
without_multi()
refused_transactions()
in_memory()
changes()
locks()
cancelled_waits()
examples()
while_leaders_die()
holds(client.plain("PING"), "it goes on")
refusals()
finish()
