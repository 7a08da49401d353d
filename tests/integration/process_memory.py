#!/usr/bin/env python3
"""maxmemory bounds the process: buffers follow it, and INFO reports them."""

import os
import subprocess
from pathlib import Path

from harness import BINARY, SANITIZER, Server, equal, long, main, skip, temp_dir, test, wait_for
from nodes import cluster

MIB = 1 << 20
BUFFERS = ("mem_aof_buffer", "mem_log_entries", "mem_store_write_buffers", "mem_store_block_cache", "mem_expiry_heaps")


def write(server: Server, total_bytes: int, size: int) -> None:
    count = max(1, 500_000 // size)
    with server.client(timeout=60) as c:
        for first in range(0, total_bytes // size, count):
            equal(set(c.pipeline([("SET", f"page:{first + i}", os.urandom(size)) for i in range(count)])), {"OK"})


def needs_the_usual_allocator() -> None:
    if SANITIZER:
        skip("a sanitizer has memory of its own")


@test(120)
def a_durable_cache_stays_near_its_limit():
    needs_the_usual_allocator()
    for partitions, size, is_set_later in ((1, 100_000, False), (8, 10_000, True)):
        server = Server(cores=1, partitions=partitions, maxmemory_policy="allkeys-lru", maxmemory=0 if is_set_later else "100mb")
        equal(server.client()("CONFIG", "SET", "maxmemory", "100mb"), "OK")
        write(server, 300 * MIB, size)
        assert server.peak_kb() <= 162 << 10, (server.peak_kb() >> 10, partitions)
        assert server.client()("DBSIZE") * size > 70 * MIB
        server.kill()


@long
@test(240)
def so_does_each_node_of_a_cluster():
    needs_the_usual_allocator()
    nodes = cluster(cores=1, partitions=4, maxmemory="100mb", maxmemory_policy="allkeys-lru", cluster_retry_timeout=20_000)
    snapshots = sum(each.log_text().count("is the snapshot") for each in nodes)
    write(nodes[0], 300 * MIB, 10_000)
    if sum(each.log_text().count("is the snapshot") for each in nodes) > snapshots:
        skip("a node has lagged, and a snapshot takes memory of its own")
    for each in nodes:
        assert each.peak_kb() <= 172 << 10, each.peak_kb() >> 10


@test
def info_reports_what_maxmemory_leaves_out():
    server = Server(cores=1, partitions=1, flush_interval_ms=3_600_000)
    with server.client() as c:

        def buffers() -> dict[str, int]:
            info = c.info("memory")
            equal(int(info["mem_not_counted_for_evict"]), sum(int(info[name]) for name in BUFFERS))
            return {name: int(info[name]) for name in BUFFERS}

        c.pipeline([("SET", i, os.urandom(1000), "EX", 1000) for i in range(1000)])
        assert buffers()["mem_log_entries"] > 1_000_000 and buffers()["mem_expiry_heaps"] == 16_000, buffers()
        c("DEBUG", "RELOAD")
        wait_for("the store has them", lambda: buffers()["mem_log_entries"] < 100_000 and buffers()["mem_store_write_buffers"] > 1_000_000)


@test
def a_queue_limit_that_was_set_wins():
    for options, is_written_early in (({}, True), ({"persist_queue_limit": "200mb"}, False)):
        server = Server(cores=1, partitions=1, maxmemory="100mb", flush_interval_ms=3_600_000, **options)
        write(server, 30 * MIB, 10_000)
        equal(int(server.client().info("holdfast")["persister_pending_bytes"]) < 15 * MIB, is_written_early)


@test
def a_limit_of_the_container_without_maxmemory_is_warned_of():
    if subprocess.run(["unshare", "--mount", "true"], stderr=subprocess.DEVNULL, check=False).returncode != 0:
        skip("needs a mount namespace")
    # Files in the place of the kernel's, of both versions, which only the server sees.
    wrapper = temp_dir() / "limited"
    wrapper.write_text(f"""#!/bin/sh
exec unshare --mount sh -ec 'mount -t tmpfs none /sys/fs/cgroup; cd /sys/fs/cgroup; mkdir memory
echo {162 * MIB} | tee memory.max > memory/memory.limit_in_bytes; exec "$@"' sh '{Path(BINARY).resolve()}' "$@"
""")
    wrapper.chmod(0o755)
    server = Server(binary=str(wrapper))
    wait_for("it warns", lambda: "Set maxmemory to 100mb" in server.log_text())
    server.restart(maxmemory="100mb").terminate()
    equal(server.log_text().count("Set maxmemory"), 1)


if __name__ == "__main__":
    main()
