"""Scripts that hold their partitions until the test ends them, however slow the machine is."""

import contextlib
import itertools

from harness import Client, Server, wait_for

# Runs until another client kills it.
ENDLESS = "while true do end"
# Runs until the end of holding(), and then goes on.
WHILE_HELD = "while redis.call('PUBSUB', 'NUMSUB', 'hold')[2] > 0 do end"

_numbers = itertools.count()


def begin_script(leader: Server, client: Client, script: str, *keys) -> None:
    """Sends the script and returns when it runs, which the log of the keys' leader tells."""
    line = f"script {next(_numbers)} runs"
    client.send("EVAL", f"redis.log(redis.LOG_WARNING, '{line}') {script}", len(keys), *keys)
    wait_for("the script runs", lambda: line in leader.log_text())


@contextlib.contextmanager
def holding(leader: Server):
    """Scripts at this node stay in WHILE_HELD meanwhile. Its end takes no request, which a busy node would refuse."""
    with leader.client() as subscriber:
        subscriber("SUBSCRIBE", "hold")
        yield
