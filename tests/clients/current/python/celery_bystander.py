"""Celery for failovers.py, with the server as broker and as result backend: celery_bystander.py producer|worker."""

import itertools
import os
import select
import sys
import warnings

from celery import Celery
from celery.exceptions import SecurityWarning

URL = "redis://" + os.environ["NODES"]
BATCH = 4
app = Celery("bystander", broker=URL, backend=URL)


@app.task(name="numbered")
def numbered(number: int) -> int:
    os.write(1, f"ran {number}\n".encode())  # a worker turns print() into its log
    return number


def produce() -> None:
    numbers = itertools.count(1)
    while not select.select([sys.stdin], [], [], 0)[0]:
        results = {number: numbered.delay(number) for number in itertools.islice(numbers, BATCH)}
        for number, result in results.items():
            print("sent", number, flush=True)
            assert result.get() == number
    print("stopped", flush=True)


if sys.argv[1] == "producer":
    produce()
else:
    warnings.simplefilter("ignore", SecurityWarning)  # about running as root
    app.start(["--quiet", "worker", "--concurrency", "2"])
