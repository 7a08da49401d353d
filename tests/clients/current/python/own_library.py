"""Takes the orders of scenarios.py, for the Python library; with the argument `asyncio` for that part of it."""

import asyncio
import contextlib
import inspect
import logging
import os
import signal
import sys
import threading
import time
from concurrent.futures import CancelledError, ThreadPoolExecutor

import holdfast
import holdfast.asyncio
import redis

IS_ASYNC = sys.argv[1:] == ["asyncio"]
library = holdfast.asyncio if IS_ASYNC else holdfast
loop = asyncio.new_event_loop()
threading.Thread(target=loop.run_forever, daemon=True).start()
logging.disable()


def option(name: str, convert=str):
    return convert(os.environ[f"OWN_{name}"]) if f"OWN_{name}" in os.environ else None


given = {"username": option("USERNAME"), "password": option("PASSWORD"), "db": option("DB", int)}
given |= {"max_connections": option("POOL", int), "ssl": option("TLS", bool), "ssl_ca_certs": option("CA")}
client = library.Client(
    timeout_s=option("TIMEOUT_MS", int) / 1000,
    answer_s=option("ANSWER_MS", int) / 1000,
    decode_responses=True,
    **{name: value for name, value in given.items() if value is not None},
)
last = {}


def say(line) -> None:
    os.write(1, f"{line}".replace("\n", " ").strip().encode() + b"\n")


def result(value):
    """Awaits it if it is a coroutine, which is cancelled if the order says so."""
    if not inspect.iscoroutine(value):
        return value

    async def in_task(cancel_s):
        if cancel_s is not None:
            loop.call_later(cancel_s, asyncio.current_task().cancel)
        return await value

    return asyncio.run_coroutine_threadsafe(in_task(last.pop("cancel_s", None)), loop).result()


def seconds(milliseconds: str) -> float:
    return float("inf") if milliseconds == "forever" else int(milliseconds) / 1000


def commands(words) -> list:
    return [command.split(",") for command in words]


def joined(replies) -> str:
    return " ".join("error" if isinstance(reply, Exception) else str(reply) for reply in result(replies))


def lock(name: str, lease_ms: str, wait_ms: str):
    last["held"] = result(library.Lock(name, lease_ms=int(lease_ms), wait_s=seconds(wait_ms), client=client).acquire())
    return last["held"].token


def crowd(callers: str, calls: str, *words) -> int:
    with ThreadPoolExecutor(int(callers)) as pool:
        return max(pool.map(lambda _: result(client(*words)), range(int(callers) * int(calls))))


def two_blocks(name: str) -> str:
    """The first leaves its block while the second is inside."""
    one = library.Lock(name, limit=2, client=client)
    first_is_in, second_is_in, first_has_left = (threading.Event() for _ in range(3))

    def in_thread(before, inside, until) -> int:
        before()
        with one as held:
            inside.set()
            until.wait()
            return held("INCR", "n")

    async def in_task(before, inside, until) -> int:
        await asyncio.to_thread(before)
        async with one as held:
            inside.set()
            await asyncio.to_thread(until.wait)
            return await held("INCR", "n")

    with ThreadPoolExecutor() as pool:
        block = (lambda *events: result(in_task(*events))) if IS_ASYNC else in_thread
        second = pool.submit(block, first_is_in.wait, second_is_in, first_has_left)
        first = block(lambda: None, first_is_in, second_is_in)
        first_has_left.set()
        return f"{first} {second.result()}"


def take(queue: str, lease_ms: str, wait_ms: str) -> str:
    last["job"] = result(library.Queue(queue, lease_ms=int(lease_ms), client=client).take(seconds(wait_ms)))
    return "none" if last["job"] is None else last["job"].name


def work(queue: str, lease_ms: str) -> str:
    def begin(job) -> float:
        say(f"took {job.name} {int(time.time() * 1000)}")
        return seconds(job.name.rpartition(":")[2])

    def end(job):
        if job.name.startswith("fail"):
            raise RuntimeError("it fails")
        return None if job.name.startswith("plain") else job.done(("HINCRBY", "results", job.name, 1))

    def in_thread(job) -> None:
        time.sleep(begin(job))
        end(job)

    async def in_task(job) -> None:
        await asyncio.sleep(begin(job))
        await (end(job) or asyncio.sleep(0))

    result(library.Queue(queue, lease_ms=int(lease_ms), client=client).work(in_task if IS_ASYNC else in_thread, retry_s=0.2))
    return "stopped"


def follow(prefix: str, start=None) -> str:
    values = {}
    place = {} if start is None else {"after": "now"} if start == "now" else {"since": seconds(start)}
    for update in holdfast.History(prefix, client=client).follow(**place):
        update.apply(values)
        say(f"{'reset' if update.reset else 'update'} {len(update.entries)} {len(values)}")
        if prefix + "end" in values:
            return "ended"


def cancel(after_ms: str, *words) -> str:
    signal.signal(signal.SIGALRM, signal.default_int_handler)
    with contextlib.suppress(KeyboardInterrupt, CancelledError):
        if IS_ASYNC:
            last["cancel_s"] = seconds(after_ms)
        else:
            signal.setitimer(signal.ITIMER_REAL, seconds(after_ms))
        return answer(*words)
    return "cancelled"


ORDERS = {
    "call": client,
    "plain": client.plain,
    "once": lambda once, *words: client(*words, once=once),
    "plain-once": lambda once, *words: client.plain(*words, once=once),
    "keep": lambda ms, once, *words: client(*words, once=once, keep_s=seconds(ms)),
    "wait": lambda ms, *words: client(*words, waits_s=seconds(ms)),
    "transaction": lambda *words: joined(client.transaction(*commands(words))),
    "ifrev": lambda key, revision, *words: joined(client.transaction(*commands(words), if_revisions={key: int(revision)})),
    "sequence": client.sequence,
    "crowd": crowd,
    "lock": lock,
    "shared": lambda name: result(library.Lock(name, wait_s=0, shared=True, client=client).acquire()) and "held",
    "limit": lambda name: result(library.Lock(name, wait_s=0, limit=2, client=client).acquire()) and "held",
    "two-blocks": two_blocks,
    "held": lambda *words: last["held"](*words),
    "held-transaction": lambda *words: joined(last["held"].transaction(*commands(words))),
    "lost": lambda: str(last["held"].lost).lower(),
    "release": lambda: result(last["held"].release()) or "released",
    "add": lambda queue, job, ms: str(result(library.Queue(queue, client=client).add(job, delay_s=seconds(ms)))).lower(),
    "take": take,
    "done": lambda *words: joined(last["job"].done(*commands(words))),
    "retry": lambda ms: result(last["job"].retry(seconds(ms))) or "retried",
    "job-lost": lambda: str(last["job"].lost).lower(),
    "work": work,
    "keep-history": lambda prefix, ms, most: holdfast.History(prefix, client=client).keep(int(ms), most_bytes=int(most)) or "kept",
    "follow": follow,
    "cancel": cancel,
    "close": lambda: result(client.close()) or "closed",
}


def answer(order: str, *words):
    try:
        return result(ORDERS[order](*words))
    except holdfast.Unknown as error:
        return f"Unknown {error.once or ''}"
    except holdfast.HoldfastError as error:
        return type(error).__name__
    except TimeoutError:
        return "LockTaken"
    except redis.RedisError as error:
        return f"CommandFailed {joined(error.replies)}: {error}" if isinstance(error, holdfast.CommandFailed) else f"error {error}"
    except (TypeError, ValueError) as error:
        return f"error {error}"


for line in sys.stdin:
    if line.startswith("& "):
        threading.Thread(target=lambda words: say(answer(*words)), args=[line.split()[1:]], daemon=True).start()
    else:
        say(answer(*line.split()))
