#!/usr/bin/env python3
"""Today's libraries for Java, Go and Python, with their default settings: `libraries.py java_redisson`.

Each test runs one library's program on one layout, with all its classes at once. The same program
passes on Redis, which shows that its expectations are right. A program gets $NODES and $KIND, checks
the library's features, and then counts or takes a lock from several threads. With $FAILOVER it does only
that, prints "under load", and goes on after a line on its input says that the leader is dead. What it
saw then is printed, for docs/clients.md.
"""

import contextlib
import functools

from toolchains import HERE, Program, go, java, node, python

import layouts
from harness import discard_servers, main, test, wait_for
from nodes import lead_all, node_id

CLASSES = ("ordinary", "cluster", "sentinel")


def of_java(name: str):
    return lambda: [*java(), "Checks", name]


def of_go(name: str):
    return lambda: [*go(), name]


def of_python(name: str):
    return lambda: [*python(), HERE / "python/checks.py", name]


PROGRAMS = {
    "java_jedis": (of_java("JedisChecks"), CLASSES),
    "java_lettuce": (of_java("LettuceChecks"), CLASSES),
    "java_redisson": (of_java("RedissonChecks"), CLASSES),
    "java_spring": (of_java("SpringChecks"), CLASSES),
    "java_jetcd": (of_java("JetcdChecks"), ("etcd",)),
    "golang_go_redis": (of_go("go_redis"), CLASSES),
    "golang_rueidis": (of_go("rueidis"), CLASSES),
    "golang_redsync": (of_go("redsync"), CLASSES),
    "golang_asynq": (of_go("asynq"), CLASSES),
    "golang_clientv3": (of_go("clientv3"), ("etcd",)),
    "python_redis_py": (of_python("redis_py"), CLASSES),
    "python_asyncio": (of_python("redis_py_asyncio"), CLASSES),
    "python_dramatiq": (of_python("dramatiq"), CLASSES),
    "python_django": (of_python("django_redis"), ("ordinary", "sentinel")),  # it has no class for clusters
}


def try_library(name: str, addresses: dict[str, str], victim=None, **environment) -> None:
    command, kinds = PROGRAMS[name]
    with contextlib.ExitStack() as stack:
        programs = {kind: stack.enter_context(Program(command(), NODES=addresses[kind], KIND=kind, **environment)) for kind in kinds}
        if victim:
            for program in programs.values():
                program.await_line("under load")
            victim.kill()
            for program in programs.values():
                program.tell("killed")
        for kind, program in programs.items():
            try:
                program.finish()
            except AssertionError as error:
                raise AssertionError(f"the class {kind}:\n{error}") from None
            if victim:
                print(f"        {kind}:", *(line.strip() for line in program.output if line.startswith(("errors", "unack"))))


def on_redis(name: str) -> None:
    try_library(name, layouts.of_redis())


def on(layout, name: str) -> None:
    try_library(name, layouts.of_nodes(layout()))


def over_a_failover(layout, name: str) -> None:
    nodes = layout()
    try_library(name, layouts.of_nodes(nodes), nodes[0], FAILOVER="yes")


def register(title: str, function, *arguments) -> None:
    bound = functools.partial(function, *arguments)
    bound.__name__ = title
    test(900)(bound)  # the first one fetches and builds


for library, (_, classes) in PROGRAMS.items():
    if "etcd" not in classes:
        register(f"{library}_on_redis", on_redis, library)
    register(f"{library}_on_one_node", on, layouts.one_node, library)
    register(f"{library}_with_one_leader", on, layouts.one_leader, library)
    register(f"{library}_with_three_leaders", on, layouts.three_leaders, library)
    register(f"{library}_over_a_failover", over_a_failover, layouts.one_leader, library)
    register(f"{library}_when_one_of_three_leaders_dies", over_a_failover, layouts.three_leaders, library)


@test(900)
def python_redis_py_finds_each_key_once_with_one_master():
    nodes = layouts.three_leaders(many_masters=False)
    try_library("python_redis_py", layouts.of_nodes(nodes), ONE_MASTER="yes")


def for_valkey(name: str, nodes, kind: str, **environment) -> None:
    """No judge runs these programs, since they need Valkey's modules."""
    command = [*python("valkey", "valkey_requirements.txt"), HERE / "python/valkey_checks.py", name]
    with Program(command, NODES=layouts.of_nodes(nodes)[kind], KIND=kind, **environment) as program:
        program.finish()


def for_valkey_on(layout, name: str) -> None:
    """Each class has a layout of its own, since the programs choose the same names."""
    for kind in ("ordinary", "cluster"):
        for_valkey(name, layout(), kind)
        discard_servers()


for library in ("glide", "glide_asyncio", "haystack", "mem0"):
    register(f"valkey_{library}_on_one_node", for_valkey_on, layouts.one_node, library)
    register(f"valkey_{library}_with_three_leaders", for_valkey_on, layouts.three_leaders, library)


@test(900)
def valkey_glide_works_with_the_rights_that_the_manual_names():
    nodes = layouts.one_node()
    with nodes[0].client() as c:
        c(*"ACL SETUSER shop on >secret ~item:* +@read +@write +@connection -@dangerous +info +@transaction +ft.cursor".split())
    for_valkey("glide", nodes, "ordinary", USER_NAME="shop")


def node_scenario(module: str, scenario: str, nodes, changes=()) -> None:
    with Program([*node(), HERE / "node/masters.js", module, scenario], NODES=layouts.of_nodes(nodes)["cluster"]) as program:
        for change in changes:
            program.await_line("now")
            change()
            program.tell("done")
        program.finish()


def hears_once(module: str, scenario: str) -> None:
    nodes = layouts.one_leader()
    node_scenario(module, scenario, nodes, [functools.partial(lead_all, each, layouts.PARTITIONS) for each in nodes[1:]])


def leaves_a_removed_node(module: str) -> None:
    nodes = layouts.one_leader(4)

    def remove() -> None:
        with nodes[1].client() as c:
            c("CLUSTER", "REMOVENODE", node_id(nodes[0]))
        wait_for("it knows", lambda: "sends its clients away" in nodes[0].log_text())

    node_scenario(module, "removal", nodes, [remove])


for module_name in ("ioredis-5", "ioredis-6"):
    for which in ("shard_channel", "shard_channel_with_refresh"):
        register(f"nodejs_{module_name}_{which}_is_heard_once", hears_once, module_name, which)
for module_name in ("ioredis-5", "ioredis-6", "redis-5", "redis-6"):
    register(f"nodejs_{module_name}_leaves_a_removed_node", leaves_a_removed_node, module_name)


@test(900)
def nodejs_redis_loads_functions_at_three_masters():
    node_scenario("redis-6", "functions", layouts.three_leaders())


main()
