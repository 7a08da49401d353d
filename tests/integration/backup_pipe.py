#!/usr/bin/env python3
"""Backups to standard output, and restores from standard input."""

# also under: asan

import os
import random
import re
import struct
import subprocess
import time

from backups import ARCHIVE, archived, moment, run, take
from harness import BINARY, PATIENCE, ROOT, Server, clean_environment, equal, long, main, temp_dir, test, wait_for
from redis_servers import content, fill


def tool(*words, **streams) -> subprocess.Popen:
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    return subprocess.Popen([BINARY, *map(str, words)], env=clean_environment(), **(pipes | streams))


def backup(server: Server, *words, **streams) -> subprocess.Popen:
    return tool("--backup", f"127.0.0.1:{server.port}", "-", *words, **streams)


def succeeds(process: subprocess.Popen, stream: bytes | None = None) -> bytes:
    out, errors = process.communicate(stream)
    equal(process.returncode, 0, errors.decode())
    return out


def fails(process: subprocess.Popen, why: str, stream: bytes | None = None) -> bytes:
    out, errors = process.communicate(stream)
    assert process.returncode == 1 and why in errors.decode(), (process.returncode, why, errors)
    return out


def filled(megabytes: int, **options) -> Server:
    server = Server(partitions=2, **options)
    with server.client() as c:
        for i in range(10 * megabytes):
            c("SET", f"random:{i}", random.randbytes(100_000))
    return server


def status(server: Server) -> dict[bytes, int]:
    with server.client() as c:
        reply = c("BACKUP", "STATUS")
    return dict(zip(reply[::2], reply[1::2]))


def blocks_of(stream: bytes) -> list[bytes]:
    blocks = []
    while stream:
        size = 24 + struct.unpack_from("<Q", stream, 8)[0]
        blocks.append(stream[:size])
        stream = stream[size:]
    return blocks


def is_refused(stream: bytes, why: str = "no whole backup") -> None:
    data = temp_dir() / "data"
    equal(fails(tool("--restore", "-", "--check"), why, stream), b"")
    equal(fails(tool("--restore", "-", "--dir", data), why, stream), b"")
    assert not data.exists()


@test
def everything_goes_through_a_pipe():
    server, data = filled(1), temp_dir() / "data"
    with server.client() as c:
        fill(c)
        c("SET", "large", random.randbytes(3 << 20))
        c("SET", "state", "new", "FENCE", 9)
        c("ONCE", "order", "INCR", "paid")
        before = content(c)
        c("LOCK", "job", "me", 600_000)
    source = backup(server)
    succeeds(tool("--restore", "-", "--dir", data, "--partitions", 3, stdin=source.stdout))
    assert source.wait() == 0 and b" keys in " in source.stderr.read()
    equal(list(data.glob("restoring*")), [])
    with Server(data).client() as c:
        equal((c.info("holdfast")["partitions"], c("UNLOCK", "job", "me"), c("ONCE", "order", "INCR", "paid")), ("3", 1, 1))
        assert c.error("SET", "state", "old", "FENCE", 3).startswith("FENCED")
        equal(content(c), before)


@test
def an_empty_backup_in_a_file_goes_on_with_the_log():
    archive, data, path = temp_dir(), temp_dir() / "data", temp_dir() / "stream"
    server = Server(log_archive_dir=archive, **ARCHIVE)
    with path.open("wb") as file:
        succeeds(backup(server, stdout=file))
    server.client()("SET", "later", 1)
    until = moment()
    archived(server)
    words = ("--restore", "-", "--dir", data, "--log-archive-dir", archive, "--until")
    fails(tool(*words, "2020-01-01 00:00:00"), "the backup is later", path.read_bytes())
    assert not data.exists()
    with path.open("rb") as file:
        succeeds(tool(*words, until, stdin=file))
    equal(Server(data).client()("KEYS", "*"), [b"later"])


@test
def a_cut_stream_is_no_backup():
    stream = succeeds(backup(filled(1)))
    begin = 0
    for block in blocks_of(stream):
        # Between blocks, in and after the head, in the records, before and in the checksum.
        for offset in (0, 7, 16, len(block) // 2, len(block) - 8, len(block) - 1):
            is_refused(stream[: begin + offset], f"at byte {begin}, the stream is cut short")
        begin += len(block)


@test
def a_changed_stream_is_no_backup():
    stream = succeeds(backup(filled(1)))
    blocks = blocks_of(stream)
    for more in (b"\n", bytes(100_000), stream):
        is_refused(stream + more, "other bytes follow")
    for i in range(len(blocks)):
        is_refused(b"".join(blocks[:i] + blocks[i + 1 :]))
        is_refused(b"".join(blocks[: i + 1] + blocks[i:]))
    is_refused(b"".join(blocks[:-1]) + stream, "out of place")
    for at in (0, 4, 8, 11, 15, 1000, len(stream) - 30, len(stream) - 1):
        is_refused(stream[:at] + bytes([stream[at] ^ 1]) + stream[at + 1 :])
    is_refused(subprocess.check_output(["zstd"], input=stream), "uncompressed")


@test
def check_only_reads():
    server, here = filled(1), temp_dir()
    assert b"is whole: 10 keys" in succeeds(tool("--restore", "-", "--check", cwd=here), succeeds(backup(server)))
    whole, later = take(server), temp_dir() / "later"
    assert b"is whole: 10 keys" in succeeds(tool("--restore", whole, "--check", cwd=here))
    equal(run("--backup", f"127.0.0.1:{server.port}", later, "--since", whole)[0], 0)
    fails(tool("--restore", later, "--check"), "is incremental")
    os.truncate(whole / "partition-0001", 100)
    fails(tool("--restore", whole, "--check"), "partition-0001 is damaged")
    for option in (("--dir", here), ("--partitions", 2), ("--until", "latest"), ("--sequence-leap", 1)):
        fails(tool("--restore", "-", "--check", *option), "without other options")
    fails(backup(server, "--check"), "with --restore")
    equal(list(here.iterdir()), [])


@test
def terminals_and_since_are_refused():
    server, data = Server(), temp_dir() / "data"
    ends = os.openpty()
    fails(backup(server, stdout=ends[1]), "standard output is a terminal")
    fails(tool("--restore", "-", "--dir", data, stdin=ends[1]), "standard input is a terminal")
    for end in ends:
        os.close(end)
    fails(backup(server, preexec_fn=lambda: os.close(1)), "or closed")
    fails(tool("--restore", "-", "--dir", data, preexec_fn=lambda: os.close(0)), "or closed")
    equal(fails(backup(server, "--since", temp_dir()), "leave --since out"), b"")
    assert not data.exists() and not any(status(server).values())


@test
def a_closed_pipe_or_full_disk_ends_the_backup():
    server = filled(3)
    process = backup(server)
    process.stdout.read(1000)
    process.stdout.close()
    fails(process, "Broken pipe")
    with open("/dev/full", "wb") as full:
        fails(backup(server, stdout=full), "No space")
    equal([status(server)[name] for name in (b"running", b"last-good", b"last-failed")], [0, 0, 1])
    succeeds(backup(server))


@test
def a_stalled_pipe_holds_up_only_the_backup():
    server = filled(8)
    process = backup(server)
    wait_for("it begins", lambda: status(server)[b"keys-done"])
    equal(server.client()("SET", "later", 1), "OK")
    time.sleep(1)
    assert status(server)[b"keys-done"] < 30, "it reads ahead without a limit"
    assert b" 80 keys" in succeeds(tool("--restore", "-", "--check"), succeeds(process))
    process = backup(server)
    wait_for("it begins", lambda: 0 < status(server)[b"keys-done"] < 80)
    server.kill()
    is_refused(fails(process, str(server.port)), "cut short")


@long
@test(120)
def a_pipe_that_stands_for_a_minute_is_given_up():
    server = filled(3)
    process = backup(server)
    process.wait(90)
    is_refused(fails(process, "nothing for a minute"), "cut short")
    succeeds(backup(server))


@test
def a_failed_restore_leaves_the_directory_usable():
    server, data = filled(1), temp_dir()
    stream = succeeds(backup(server))
    (data / "notes").write_text("mine")
    words = ("--restore", "-", "--dir", data)
    fails(tool(*words), "cut short", stream[:-1])
    equal(os.listdir(data), ["notes"])
    first = tool(*words)
    first.stdin.write(stream[:-1])
    first.stdin.flush()
    fails(tool(*words), "being restored there already", stream)
    first.kill()
    first.communicate()
    assert list(data.glob("restoring-input/*/partition-*")), "the second one has removed the files of the first"
    succeeds(tool(*words), stream)
    equal(list(data.glob("restoring*")), [])
    again = tool(*words)
    again.wait(10 * PATIENCE)  # without any input
    fails(again, "name a new one")
    equal(Server(data).client()("DBSIZE"), 10)


@test
def the_recipe_for_object_storage_keeps_a_good_backup():
    """Runs the commands of docs/backup.md, with a directory for the bucket."""
    server, bucket, data = filled(1), temp_dir(), temp_dir() / "data"
    upload, download = re.findall(r"```bash\n(.*?)```", (ROOT / "docs/backup.md").read_text(), re.DOTALL)
    remote = {"RCLONE_CONFIG": os.devnull, "RCLONE_CONFIG_REMOTE_TYPE": "alias", "RCLONE_CONFIG_REMOTE_REMOTE": str(bucket)}

    def shell(script: str, code: int) -> None:
        script = script.replace("10.0.0.1:6379", f"127.0.0.1:{server.port}").replace("/var/lib/holdfast", str(data))
        words = ["bash", "-c", 'holdfast() { "$0" "$@"; }\n' + script, BINARY]
        done = subprocess.run(words, env=clean_environment() | remote, capture_output=True, text=True, check=False)
        equal(done.returncode, code, done.stderr)

    shell(upload, 0)
    server.client()("SET", "later", 1)
    shell(upload, 0)
    (stored,) = (bucket / "backups").iterdir()
    good = stored.read_bytes()
    shell(upload.replace("| zstd |", "| head -c -1 | zstd |"), 1)  # only --check can notice that
    server.kill()
    shell(upload, 1)
    equal(stored.read_bytes(), good)
    shell(download, 0)
    equal(Server(data).client()("DBSIZE"), 11)


if __name__ == "__main__":
    main()
