"""The Python programs: checks.py LIBRARY. libraries.py describes how they are run."""

import asyncio
import collections
import itertools
import logging
import os
import re
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import redis
import redis.asyncio
from redis.cache import CacheConfig

MASTER = "mymaster"
THREADS, STEPS = 4, 60
NODES = [(host, int(port)) for host, port in (node.split(":") for node in os.environ["NODES"].split(","))]
KIND = os.environ["KIND"]
FAILOVER = "FAILOVER" in os.environ
LEADERS_KEY = "{b}" + KIND  # its slot is in the first partition, whose leader a failover kills
LEASE_S = 8  # a lock whose release is lost in a failover holds up the load for so long


def key(name) -> str:
    return f"{KIND}:{name}"


def equal(actual, expected) -> None:
    assert actual == expected, f"expected {expected!r}, got {actual!r}"


def wait_for(what: str, condition) -> None:
    deadline = time.monotonic() + 90
    while not condition():
        assert time.monotonic() < deadline, f"waited in vain for: {what}"
        time.sleep(0.005)


def load(step) -> None:
    """Has several threads repeat a step. Only over a failover may a step fail."""
    done, errors = [], []
    over, may_fail = threading.Event(), threading.Event()

    def repeat() -> None:
        while not over.is_set():
            try:
                done.append(step())
            except Exception as error:
                if isinstance(error, AssertionError) or not may_fail.is_set():
                    raise
                errors.append(re.sub(r"\d+", "N", f"{type(error).__name__} {error}"[:90]))
                time.sleep(0.02)

    with ThreadPoolExecutor(THREADS) as pool:
        threads = [pool.submit(repeat) for _ in range(THREADS)]

        def await_steps(count: int) -> None:
            wait_for(f"{count} steps", lambda: len(done) >= count or any(thread.done() for thread in threads))

        try:
            await_steps(STEPS)
            if FAILOVER:
                may_fail.set()
                print("under load", flush=True)
                input()
                await_steps(len(done) + STEPS)
        finally:
            over.set()
            print("errors:", dict(collections.Counter(errors)))
        for thread in threads:
            thread.result()


class Holders:
    """Counts those of a lock."""

    def __init__(self):
        self.inside = []

    def alone(self) -> None:
        self.inside.append(None)
        time.sleep(0.001)
        count = len(self.inside)
        self.inside.pop()
        equal(count, 1)


def connect(module=redis, **options):
    if KIND == "cluster":
        return module.RedisCluster(startup_nodes=[module.cluster.ClusterNode(*node) for node in NODES], **options)
    if KIND == "sentinel":
        return module.Sentinel(NODES).master_for(MASTER, **options)
    return module.Redis(host=NODES[0][0], port=NODES[0][1], **options)


def client_side_cache(other) -> None:
    cached = connect(protocol=3, cache_config=CacheConfig())
    for i in range(30):
        equal([cached.get(key(i)), cached.get(key(i))], [b"1"] * 2)
        other.incr(key(i))
        wait_for("the cache drops it", lambda i=i: cached.get(key(i)) == b"2")


def redis_py_features(client) -> None:
    client.hset(key("h"), mapping={"a": 1})
    equal(client.hgetall(key("h")), {b"a": b"1"})
    client.zadd(key("z"), {"m": 1.5})
    equal([tuple(pair) for pair in client.zrange(key("z"), 0, -1, withscores=True)], [(b"m", 1.5)])
    client.xadd(key("x"), {"f": "v"})
    equal(client.xinfo_stream(key("x"))["length"], 1)
    equal(client.pipeline().incr(key("a")).incr(key("b")).execute(), [1, 1])
    script = client.register_script("return redis.call('INCR', KEYS[1])")
    client.function_load(f"#!lua name={KIND}\nredis.register_function('{KIND}', function() return 7 end)")
    for i in range(30):
        with client.lock(key(f"lock:{i}"), timeout=600):
            equal((script([key(i)]), client.fcall(KIND, 1, key(i))), (1, 7))
    client.function_delete(KIND)
    found = list(client.scan_iter(key("[0-9]*")))
    equal(len(set(found)), 30)
    if "ONE_MASTER" in os.environ:
        equal(len(found), 30)
    listener = client.pubsub()
    listener.subscribe(key("news"))
    equal(listener.get_message(timeout=30)["type"], "subscribe")
    client.publish(key("news"), "hello")
    equal(listener.get_message(timeout=30)["data"], b"hello")
    client_side_cache(client)


def redis_py() -> None:
    client, holders, counts = connect(), Holders(), []
    if not FAILOVER:
        redis_py_features(client)

    def step() -> None:
        counts.append(client.incr(LEADERS_KEY))
        with client.lock(LEADERS_KEY + ":lock", timeout=LEASE_S):
            holders.alone()

    load(step)
    check_counts(counts, int(client.get(LEADERS_KEY)))


def check_counts(counts: list[int], end: int) -> None:
    """The replies to INCR: none may come twice, and the key can't end below one of them."""
    equal(len(set(counts)), len(counts))
    assert max(counts) <= end and (FAILOVER or end == len(counts)), (end, len(counts))
    print("unacknowledged increments:", end - len(counts))


def redis_py_asyncio() -> None:
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, daemon=True).start()
    client, holders, counts = connect(redis.asyncio), Holders(), []

    def run(work):
        async def awaited():
            return await work()

        return asyncio.run_coroutine_threadsafe(awaited(), loop).result()

    async def features() -> None:
        script = client.register_script("return redis.call('INCR', KEYS[1])")
        equal([await script([key(i)]) for i in range(30)], [1] * 30)
        equal(await client.pipeline().incr(key(1)).incr(key(2)).execute(), [2, 2])
        popped = asyncio.ensure_future(client.blpop(key("list"), 4))
        await client.rpush(key("list"), "x")
        equal((await popped)[1], b"x")

    async def step() -> None:
        counts.append(await client.incr(LEADERS_KEY))
        async with client.lock(LEADERS_KEY + ":lock", timeout=LEASE_S):
            await asyncio.to_thread(holders.alone)

    if not FAILOVER:
        run(features)
    load(lambda: run(step))
    check_counts(counts, int(run(lambda: client.get(LEADERS_KEY))))


def dramatiq_jobs() -> None:
    import dramatiq
    from dramatiq.brokers.redis import RedisBroker
    from dramatiq.rate_limits import ConcurrentRateLimiter
    from dramatiq.rate_limits.backends import RedisBackend

    # Its scripts use keys that they don't name, which a cluster allows only within one slot.
    broker = RedisBroker(client=connect(), namespace=LEADERS_KEY)
    dramatiq.set_broker(broker)
    handled, sent, numbers = collections.Counter(), [], itertools.count()

    @dramatiq.actor(min_backoff=100, max_backoff=200)
    def job(name) -> None:
        handled[name] += 1
        if name == "fails" and handled[name] == 1:
            raise ValueError("the first attempt fails")

    worker = dramatiq.Worker(broker, worker_threads=2)
    worker.start()
    if not FAILOVER:
        job.send("fails")
        job.send_with_options(args=("later",), delay=300)
        wait_for("the retry and the delayed job", lambda: (handled["fails"], handled["later"]) == (2, 1))
        if KIND != "cluster":
            limiter = ConcurrentRateLimiter(RedisBackend(client=connect()), key("limit"), limit=1)
            with limiter.acquire(), limiter.acquire(raise_on_failure=False) as second:
                equal(second, False)

    def step() -> None:
        time.sleep(0.01)
        sent.append(job.send(next(numbers)))

    def is_handled_or_kept(message) -> bool:
        # A message whose fetch got no reply stays with its worker until that one ends.
        unacknowledged = f"{LEADERS_KEY}:__acks__.{broker.broker_id}.default"
        return handled[message.args[0]] or (FAILOVER and broker.client.sismember(unacknowledged, message.options["redis_message_id"]))

    load(step)
    for message in sent:
        wait_for("the job", lambda message=message: is_handled_or_kept(message))
    worker.stop()


def django_redis() -> None:
    from django.conf import settings

    backend = {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": "redis://%s:%d/0" % NODES[0], "KEY_PREFIX": LEADERS_KEY}
    if KIND == "sentinel":
        backend["LOCATION"] = f"redis://{MASTER}/0"
        backend["OPTIONS"] = {
            "CLIENT_CLASS": "django_redis.client.SentinelClient",
            "CONNECTION_FACTORY": "django_redis.pool.SentinelConnectionFactory",
            "SENTINELS": NODES,
        }
    settings.configure(CACHES={"default": backend}, SECRET_KEY="for a test")
    from django.contrib.sessions.backends.cache import SessionStore
    from django.core.cache import cache

    if not FAILOVER:
        cache.set_many({"a": [1], "b": 2}, timeout=60)
        equal((cache.get_many(["a", "b", "c"]), cache.add("a", 0), cache.incr("b")), ({"a": [1], "b": 2}, False, 3))
        assert 0 < cache.ttl("a") <= 60
        equal((cache.delete_pattern("[ab]"), cache.get("a")), (2, None))
    holders = Holders()

    def step() -> None:
        session = SessionStore()
        session["cart"] = 3
        session.save()
        equal(session.exists(session.session_key), True)
        with cache.lock("lock", timeout=LEASE_S):
            holders.alone()

    load(step)


logging.disable(logging.CRITICAL)
{"redis_py": redis_py, "redis_py_asyncio": redis_py_asyncio, "dramatiq": dramatiq_jobs, "django_redis": django_redis}[sys.argv[1]]()
