"""redis-py's Lock for failovers.py. Several threads take turns."""

import os
import sys
import threading
import time

import redis

THREADS = 4
host, port = os.environ["NODES"].split(":")
client = redis.Redis(host, int(port))
stop = threading.Event()
holders = []


def take_turns() -> None:
    while not stop.is_set():
        with client.lock("lock"):
            holders.append(None)
            count = int(client.get("counter") or 0) + 1
            client.set("counter", count)
            print("held", count, len(holders), flush=True)
            holders.pop()
        time.sleep(0.002)


threads = [threading.Thread(target=take_turns) for _ in range(THREADS)]
for thread in threads:
    thread.start()
sys.stdin.readline()
stop.set()
for thread in threads:
    thread.join()
print("stopped")
