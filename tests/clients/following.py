#!/usr/bin/env python3
"""Histories from both libraries in utils/clients: the programs of docs/history.md, and followers whose
nodes are lost.

They need what tests/clients/run has installed (`make test-full`)."""

import json
import re
import signal
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "integration"))

from harness import ROOT, Closed, ReplyError, Server, equal, long, main, pause, ports, test, wait_for  # noqa: E402
from nodes import cluster, leader_of  # noqa: E402
from programs import LIBRARIES, Examples, Running  # noqa: E402

HOUR = 3_600_000
# As examples/follow.js, by the HTTP port.
OVER_HTTP = """
const [urls, token] = process.argv.slice(1);
const history = new (require('./node').HttpHistory)(urls, 'config:', { token, pageSize: 1 });
(async () => {
  for await (const { revision, reset, entries } of history.follow()) {
    console.log(JSON.stringify({ revision, reset, keys: Object.fromEntries(entries.map((each) => [each.key, each.value])) }));
  }
})();
"""


def blocks(language: str) -> list[str]:
    return re.findall(rf"^```{language}\n(.*?)^```$", (ROOT / "docs/history.md").read_text(), re.M | re.S)


@test
def the_programs_of_the_page_print_what_it_shows():
    shown = blocks("text")
    equal(len(shown), 5)
    for language in ("python", "js"):
        examples = Examples([Server(partitions=4, cores=2)])
        runner = [examples.python, "-c"] if language == "python" else ["node", "--input-type=module", "-e"]
        for program, output in zip(blocks(language), shown, strict=True):
            done = subprocess.run([*runner, program], cwd=LIBRARIES / "node", env=examples.environment,
                                  capture_output=True, text=True, timeout=60, check=False)  # fmt: skip
            equal((done.returncode, done.stdout), (0, output), program + done.stderr)


class Followed:
    """A cluster in which two keys count together, and a follower of each kind."""

    def __init__(self):
        self.nodes = cluster(3, own=lambda: {"http_port": ports.take()}, partitions=2, cores=1, cluster_retry_timeout=500)
        self.examples = Examples(self.nodes)
        self.count = 0
        self.ask("HISTORY", "KEEP", "config:", HOUR)
        self.ask("ACL", "SETUSER", "web", "on", ">password", "%R~config:*", "+@read")
        self.write(1)
        self.followers = [self.examples.starts("follow", "config:") for _ in range(2)]
        urls = ",".join(f"http://127.0.0.1:{node.options['http_port']}" for node in self.nodes)
        command = ["node", "-e", OVER_HTTP, urls, self.ask("ACL", "RESTTOKEN", "web", "password").decode()]
        self.followers.append(Running(command, self.examples.environment))
        self.examples.running.append(self.followers[-1])

    def ask(self, *words, but: Server | None = None):
        def answer():
            try:
                with next(node for node in self.nodes if node.is_running() and node is not but).client() as c:
                    return [c(*words)]
            except (OSError, Closed, ReplyError):
                return None

        return wait_for(f"an answer to {words}", answer, 60)[0]

    def write(self, times: int, but: Server | None = None) -> None:
        for _ in range(times):
            self.count += 1
            self.ask("ONCE", self.count, "MSET", "config:a", self.count, "config:b", self.count, but=but)

    def check(self, first: int = 1) -> None:
        """Each has had all keys at `first`, and since then each transaction once, whole and in order."""
        expected = [(step == first, dict.fromkeys(("config:a", "config:b"), str(step))) for step in range(first, self.count + 1)]
        for follower in self.followers:

            def has_all(follower=follower) -> bool:
                assert follower.process.poll() is None, "".join(follower.lines)
                return len(follower.lines) >= len(expected)

            wait_for(f"{follower.command} has the last change", has_all, 60)
            equal([(update["reset"], update["keys"]) for update in map(json.loads, follower.lines)], expected)


@test(120)
def followers_miss_nothing_when_each_node_is_killed_and_begin_anew_after_gone():
    followed = Followed()
    try:
        followed.check()
        leader = leader_of(followed.nodes)
        for node in sorted(followed.nodes, key=lambda node: node is not leader):
            followed.write(5)
            node.kill()
            followed.write(5)
            followed.check()
            node.start()

        # They are away, without a connection that would bring them the changes.
        for follower in followed.followers:
            follower.lines.clear()
            pause(follower.process)
        for node in followed.nodes:
            node.kill()
        for node in followed.nodes:
            node.launch()
        for node in followed.nodes:
            node.wait_ready()
        followed.write(2)
        begin = followed.ask("REVISION", "config:")
        followed.ask("HISTORY", "TRIM", "config:", begin)
        for node in followed.nodes:
            with node.client() as c:
                wait_for("it has trimmed", lambda c=c: str(c.ask("RANGE", "config:", "REV", 1)).endswith(f" {begin}"))
        for follower in followed.followers:
            follower.process.send_signal(signal.SIGCONT)
        first = followed.count
        followed.check(first)
        followed.write(2)
        followed.check(first)
    finally:
        followed.examples.kill()


@long
@test(240)
def followers_leave_a_node_that_hangs():
    followed = Followed()
    try:
        followed.check()
        for node in followed.nodes:
            node.pause()
            followed.write(3, but=node)
            followed.check()
            node.process.send_signal(signal.SIGCONT)
    finally:
        followed.examples.kill()


main()
