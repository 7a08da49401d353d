"""Takes the orders of own_libraries.py, for the Python library."""

import os
import sys

import redis
from holdfast import Client, History, HoldfastError, Lock, Unknown

client = Client(timeout_s=int(os.environ["TIMEOUT_MS"]) / 1000, answer_s=2, decode_responses=True)
held = None


def obey(order: str, words: list[str]):
    global held
    if order == "call":
        return client(*words)
    if order == "once":
        return client(*words[1:], once=words[0])
    if order == "transaction":
        return " ".join(map(str, client.transaction(*(command.split(",") for command in words))))
    if order == "sequence":
        return client.sequence(words[0])
    if order == "lock":
        held = Lock(words[0], lease_ms=int(words[1]), wait_s=int(words[2]) / 1000, client=client).acquire()
        return held.token
    if order == "held":
        return held(*words)
    if order == "lost":
        return str(held.lost).lower()
    if order == "release":
        held.release()
        return "released"
    values = {}
    for update in History(words[0], client=client).follow():
        update.apply(values)
        print("reset" if update.reset else "update", len(update.entries), len(values), flush=True)
        if words[0] + "end" in values:
            return "ended"


for line in sys.stdin:
    try:
        answer = obey(line.split()[0], line.split()[1:])
    except Unknown as error:
        answer = f"Unknown {error.once or ''}"
    except HoldfastError as error:
        answer = type(error).__name__
    except TimeoutError:
        answer = "LockTaken"
    except redis.ResponseError as error:
        answer = f"error {error}"
    print(answer, flush=True)
