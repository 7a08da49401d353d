"""Tools that run at several stopped nodes at once."""

import subprocess
from concurrent.futures import ThreadPoolExecutor

import server_faults
from harness import Server, clean_environment, equal, wait_for


def address(server: Server) -> str:
    return server.options.get("cluster_announce") or f"127.0.0.1:{server.options['cluster_port']}"


def attend(server: Server, *words, environment=None) -> tuple[int, str]:
    """The exit code and the output of the tool, which gets the node's options."""
    command = [*server.command(), *map(str, words)]
    done = subprocess.run(command, env=clean_environment() | (environment or {}), capture_output=True, text=True, timeout=120, check=False)
    server_faults.check(done.returncode, done.stdout + done.stderr)
    return done.returncode, done.stdout + done.stderr


def meet(nodes: list[Server], *words, environments=None) -> list[tuple[int, str]]:
    """The addresses follow the words. `environments`: more variables, by node."""
    words = (*words, *map(address, nodes))
    with ThreadPoolExecutor(len(nodes)) as pool:
        return list(pool.map(lambda each: attend(each, *words, environment=(environments or {}).get(each)), nodes))


def kill(nodes: list[Server]) -> None:
    for each in nodes:
        each.kill()


def are_equal(server: Server) -> None:
    with server.client(resp=3) as c:
        wait_for("the copies are equal", lambda: {row[b"status"] for row in c("CLUSTER", "CHECK")} == {b"equal"})


def start_all(nodes: list[Server]) -> None:
    for each in nodes:
        each.launch()
    for each in nodes:
        each.wait_ready()
        with each.client() as c:
            wait_for("all partitions have leaders", lambda c=c: isinstance(c.ask("DBSIZE"), int))


def recover_in_place(nodes: list[Server], *flags) -> str:
    """Recovers the stopped nodes, starts them, and returns the report."""
    results = meet(nodes, "--recover", "--yes", *flags, "--survivors")
    equal([code for code, _ in results], [0] * len(nodes), str(results))
    start_all(nodes)
    return results[0][1]
