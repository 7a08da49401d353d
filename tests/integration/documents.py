#!/usr/bin/env python3
"""What README.md and docs show is what the server does: their console sessions and Python examples."""

# size: quick

import re
import subprocess
import time

from harness import ROOT, Server, clean_environment, equal, main, test, wait_for

JOBS = ROOT / "docs/jobs.md"  # its program doesn't end

# Revisions, fencing tokens and jobs' tickets are other numbers each time; a time may have gone on a little.
LEAST_REVISION = 10**12
LATEST_TICKET = 10**13  # a Unix time in milliseconds
LEAST_TIME_MS = 1000
TELL_TIME_LEFT = ("LOCKINFO", "SESSION INFO")

# Whatever address an example has, it connects to the test's server, which asks for no password.
CONNECT = """
import redis
class Redis(redis.Redis):
    def __init__(self, *address, password=None, **options):
        super().__init__(**{{**options, "host": "127.0.0.1", "port": {port}}})
redis.Redis = Redis
"""


def pages() -> list:
    return [ROOT / "README.md", *sorted((ROOT / "docs").glob("*.md"))]


def blocks(page, language: str) -> list[str]:
    return re.findall(rf"^```{language}\n(.*?)^```$", page.read_text(), re.M | re.S)


def same(shown: str, answered: str, revisions: dict[int, int], passed_ms: float) -> bool:
    """Whether a line of a reply is the one that the page shows, but for numbers that can't be known.

    A time that is left may have run for `passed_ms`.
    """
    if re.sub(r"\d+", "#", shown) != re.sub(r"\d+", "#", answered):
        return shown == answered
    for number, actual in zip(map(int, re.findall(r"\d+", shown)), map(int, re.findall(r"\d+", answered))):
        if number >= LEAST_REVISION:
            if actual < LEAST_REVISION or revisions.setdefault(number, actual) != actual:
                return False
        elif number != actual and not (number >= LEAST_TIME_MS and min(0.9 * number, number - passed_ms) < actual <= number + 1):
            return False
    return True


@test
def consoles():
    sessions = 0
    for page in pages():
        server = Server()
        revisions = {}
        for block in blocks(page, "console"):
            began = time.monotonic()
            for part in re.split(r"^> ", block, flags=re.M)[1:]:
                command, *shown = part.rstrip("\n").split("\n")
                redis_cli = ["redis-cli", "-p", str(server.port), "--no-raw"]
                # A number that an earlier reply had is typed as the server has given it.
                typed = re.sub(r"\d{13,}", lambda number: str(revisions.get(int(number[0]), number[0])), command)
                result = subprocess.run(redis_cli, input=typed, capture_output=True, text=True, timeout=60)
                answered = result.stdout.rstrip("\n").split("\n")
                passed_ms = (time.monotonic() - began) * 1000 if command.startswith(TELL_TIME_LEFT) else 0
                fits = len(shown) == len(answered) and all(same(a, b, revisions, passed_ms) for a, b in zip(shown, answered))
                assert fits, f"{page.name}: {command}\nshown: {shown}\nanswered: {answered}"
                sessions += 1
        rising = [number for number in revisions.values() if number > LATEST_TICKET]
        equal(rising, sorted(rising), f"{page.name}: revisions rise")
    assert sessions > 30, sessions


def in_python(text: str, server: Server) -> dict:
    library = {"PYTHONPATH": str(ROOT / "utils/clients/python"), "HOLDFAST_NODES": f"127.0.0.1:{server.port}"}
    return {"args": ["/usr/bin/python3", "-c", CONNECT.format(port=server.port) + text], "env": clean_environment() | library}


def run_python(page, text: str, server: Server) -> None:
    result = subprocess.run(**in_python(text, server), capture_output=True, text=True, timeout=60)
    equal(result.returncode, 0, f"{page.name}: {text}\n{result.stderr}")


@test
def python_examples():
    server = Server()
    examples = [(page, text) for page in pages() for text in blocks(page, "python") if page != JOBS]
    for page, text in examples:
        run_python(page, text, server)
    assert examples


@test
def the_worker_of_fifteen_lines():
    server = Server()
    (program,) = blocks(JOBS, "python")
    equal(len(program.splitlines()), 15)
    with server.client() as c, subprocess.Popen(**in_python(program, server)) as worker:
        try:
            wait_for("both jobs are done", lambda: c("GET", "invoices:written") == b"2")
            equal([c("GET", "invoice:order:18"), c("EXISTS", "invoices:due"), worker.poll()], [b"Invoice for order:18", 0, None])
        finally:
            worker.kill()


if __name__ == "__main__":
    main()
