#!/usr/bin/env python3
"""docs/reference is what the server prints and does, and the other pages name only flags and defaults that it has."""

# size: quick

import re
import subprocess

from harness import BINARY, ROOT, ReplyError, Server, clean_environment, equal, main, test, wait_for
from nodes import cluster

REFERENCE = ROOT / "docs/reference"


def printed(*words: str) -> str:
    return subprocess.run([BINARY, *words], env=clean_environment(), capture_output=True, text=True, check=True, timeout=60).stdout


def entries(page: str) -> dict[str, dict[str, str]]:
    """The facts of each entry, by its heading."""
    parts = re.split(r"^### (.*)$", (REFERENCE / page).read_text().replace("\\", ""), flags=re.M)
    found = {name: dict(re.findall(r"^- (\w[\w ]*): (.*)$", text, re.M)) for name, text in zip(parts[1::2], parts[2::2], strict=True)}
    return {name: facts for name, facts in found.items() if facts}


def written_pages() -> dict[str, str]:
    pages = [ROOT / "README.md", REFERENCE / "benchmarks.md", *(ROOT / "docs").glob("*.md")]
    return {page.name: page.read_text() for page in pages}


@test
def the_pages_are_what_the_server_prints():
    for page in ("options.md", "commands.md"):
        assert (REFERENCE / page).read_text() == printed("--print-manual", page), f"docs/reference/{page} is old: make docs"


@test
def every_command_is_there_with_its_categories():
    listed = {name.lower().replace(" ", "|"): facts for name, facts in entries("commands.md").items()}
    with Server().client() as c:
        served = {each[0].decode(): each for command in c("COMMAND") for each in (command, *command[9])}
        for name, description in served.items():
            if name not in listed and not description[9] and not name.endswith("|help"):
                # Those that only nodes may send.
                assert c.error(*name.split("|")).startswith("ERR unknown subcommand"), f"{name} is missing"
    for name, facts in listed.items():
        equal(set(facts["ACL categories"].split()), set(served[name][6]), name)


@test
def every_option_is_there():
    listed = entries("options.md")
    with Server().client() as c:
        served = {name.decode() for name in c("CONFIG", "GET", "*")[::2]}
        equal(sorted(served - listed.keys() - {facts.get("Also named") for facts in listed.values()}), [])
        equal([name for name in listed if not c("CONFIG", "GET", name)], [])


def another_value(name: str, facts: dict[str, str], present: str) -> str | None:
    """Of the options that are small numbers, and don't disturb the test."""
    bounds = re.fullmatch(r"(-?\d+) (?:to (\d+)|or more)", facts.get("Values", ""))
    if bounds is None or name.endswith("port") or name in ("timeout", "replication-factor"):
        return None
    return str(int(present) - 1 if int(present) > int(bounds[1]) else int(present) + 1)


@test(120)
def config_set_reaches_as_far_as_the_reference_says():
    nodes = cluster(partitions=1)
    here, there = nodes[0].client(), nodes[1].client()
    tried = []
    for name, facts in entries("options.md").items():
        before, before_there = here.config(name), there.config(name)
        value = another_value(name, facts, before)
        if value is None:
            continue
        tried.append(reach := facts["CONFIG SET"])
        equal(isinstance(here.ask("CONFIG", "SET", name, value), ReplyError), reach == "no", name)
        if reach == "for the whole cluster":
            wait_for(f"the other node has {name}", lambda name=name, value=value: there.config(name) == value)
        else:
            equal(there.config(name), before_there, name)
        if reach != "no":
            here("CONFIG", "SET", name, before)
    assert all(tried.count(reach) >= 10 for reach in ("no", "for one node", "for the whole cluster")), tried

    equal(entries("options.md")["requirepass"]["CONFIG SET"], "for the whole cluster")
    here("CONFIG", "SET", "requirepass", "secret")
    wait_for("the other node wants the password", lambda: str(nodes[1].client().ask("PING")).startswith("NOAUTH"))


@test
def the_flags_of_examples_exist():
    """Behind `holdfast`, unless that names a secret of Kubernetes, and behind the `--` of utils/cluster."""
    examples = re.compile(r"(?:(?<![\w.:=-])(?<!generic )holdfast|cluster start .*? --)((?: +[^\s`|;&#]+)+)")
    flags = {
        (flag, name)
        for name, text in written_pages().items()
        for words in examples.findall(text.replace("\\\n", ""))
        if words.split()[0].startswith("--") or words.split()[0].endswith((".yaml", ".conf"))
        for flag in re.findall(r"(?<= )--[a-z][\w-]*", words)
    }
    known = set(re.findall(r"--[a-z][\w-]*", printed("--help", "all")))
    assert len(flags) > 50, flags
    equal(sorted((flag, name) for flag, name in flags if flag not in known), [])


def same_value(name: str, quoted: str) -> bool:
    """A page may write a value in any way that a flag takes."""
    value = quoted.replace(",", "").replace("seconds", "s").replace("minutes", "min").replace("ten", "10")
    return printed("--print-config", f"--{name}={value}") == printed("--print-config")


@test
def quoted_defaults_are_the_real_ones():
    """Pages quote one in parentheses behind the option's name: `handover-timeout` (30 seconds)."""
    options = entries("options.md")
    quotes = re.compile(r"`([a-z-]+)`(?:\]\([^)]*\))?\s\(((?:[\d,.]+|ten)\s?(?:[kKmMgG][bB]|ms|s|seconds|minutes)?)(?: by default)?\)")
    found = [(page, name, value) for page, text in written_pages().items() for name, value in quotes.findall(text) if name in options]
    assert len(found) >= 5, found
    equal([each for each in found if not same_value(*each[1:])], [])


if __name__ == "__main__":
    main()
