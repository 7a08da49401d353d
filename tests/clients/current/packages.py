#!/usr/bin/env python3
"""Holdfast's own libraries as users get them: installed outside the checkout, from the packages of
`make client-packages` and from git, with the examples of their READMEs."""

import functools
import re
import shutil
import sys
import tarfile
import zipfile
from pathlib import Path

from toolchains import LIBRARIES, OUT, ROOT, jars_of, run

from harness import BINARY, Server, equal, main, temp_dir, test

VERSION = run(BINARY, "--version").split()[1]


@functools.cache
def packages() -> Path:
    shutil.rmtree(OUT / "packages", ignore_errors=True)
    run(LIBRARIES / "build-packages", OUT / "packages")
    return OUT / "packages"


def repository() -> Path:
    """A git repository with the libraries as they are in this checkout."""
    folder = temp_dir() / "holdfast.git"
    shutil.copytree(LIBRARIES, folder / "utils/clients", ignore=shutil.ignore_patterns("target", "node_modules"))
    run("git", "init", "-b", "main", cwd=folder)
    run("git", "add", ".", cwd=folder)
    run("git", "-c", "user.name=test", "-c", "user.email=test@localhost", "commit", "-m", "libraries", cwd=folder)
    return folder


def on_new_server(*command, cwd=None) -> str:
    return run(*command, cwd=cwd, HOLDFAST_NODES=f"127.0.0.1:{Server().port}")


def examples(language: str) -> list[tuple[str, str]]:
    """The programs of a README, each with what it prints."""
    text = (LIBRARIES / language / "README.md").read_text()
    found = re.findall(rf"```{language}\n(.*?)```\n\n```text\n(.*?)```", text, re.S)
    equal(len(found), text.count(f"```{language}"), "each has its output")
    assert found
    return found


@test(900)
def python_from_a_wheel_and_from_git():
    wheel = packages() / f"holdfast-{VERSION}-py3-none-any.whl"
    assert any(name.endswith("/LICENSE") for name in zipfile.ZipFile(wheel).namelist())
    for source in (wheel, f"git+file://{repository()}#subdirectory=utils/clients/python"):
        folder = temp_dir()
        run(sys.executable, "-m", "venv", folder)
        run(folder / "bin/pip", "install", source)
        program = "import holdfast, importlib.metadata as m; print(holdfast.Client()('INCR', 'n'), m.version('holdfast'))"
        equal(on_new_server(folder / "bin/python", "-c", program, cwd=folder), f"1 {VERSION}\n")


@test(900)
def node_from_an_archive():
    folder = temp_dir()
    (folder / "package.json").write_text("{}")
    run("npm", "install", "--no-audit", "--no-fund", packages() / f"holdfast-{VERSION}.tgz", cwd=folder)
    equal((folder / "node_modules/holdfast/LICENSE").read_text(), (ROOT / "LICENSE").read_text())
    program = "const c = new (require('holdfast').Client)(); c.call('INCR', 'n').then((n) => { console.log(`${n}`); c.close(); })"
    equal(on_new_server("node", "-e", program, cwd=folder), "1\n")


@test(900)
def go_from_an_archive_and_from_git():
    run("go", "vet", ".", cwd=LIBRARIES / "go")
    equal(run("gofmt", "-l", LIBRARIES / "go"), "")
    assert f'const Version = "{VERSION}"' in (LIBRARIES / "go/client.go").read_text()
    unpacked = temp_dir() / f"holdfast-go-{VERSION}"
    with tarfile.open(packages() / f"{unpacked.name}.tar.gz") as archive:
        archive.extractall(unpacked.parent)
    assert (unpacked / "LICENSE").exists()
    # Go names a repository by a host, which git is told to find in a folder. Go keeps a clone for each
    # host, so each run has another one.
    origin = repository()
    host = "run-" + run("git", "rev-parse", "--short=12", "HEAD", cwd=origin).strip() + ".invalid"
    by_git = {
        "GOPRIVATE": host,
        "GIT_ALLOW_PROTOCOL": "file:https",
        "GIT_CONFIG_COUNT": "1",
        "GIT_CONFIG_KEY_0": f"url.file://{origin}.insteadOf",
        "GIT_CONFIG_VALUE_0": f"https://{host}/holdfast",
    }
    for source, environment in ((unpacked, {}), (f"{host}/holdfast.git/utils/clients/go@main", by_git)):
        folder = temp_dir()
        run("go", "mod", "init", "example", cwd=folder)
        run("go", "mod", "edit", "-replace", f"holdfast={source}", cwd=folder)
        for program, output in examples("go"):
            (folder / "main.go").write_text(program)
            run("go", "mod", "tidy", cwd=folder, **environment)
            run("go", "vet", ".", cwd=folder)
            equal(on_new_server("go", "run", ".", cwd=folder), output)


@test(900)
def java_from_a_jar():
    """Maven has compiled it with -Xlint:all -Werror. Its dependencies are those of the pom in the jar."""
    folder = temp_dir()
    with zipfile.ZipFile(shutil.copy(packages() / f"holdfast-{VERSION}.jar", folder)) as jar:
        assert "META-INF/LICENSE" in jar.namelist()
        (folder / "pom.xml").write_bytes(jar.read("META-INF/maven/holdfast/holdfast/pom.xml"))
    jars_of(folder / "pom.xml", folder)
    for program, output in examples("java"):
        (folder / "Example.java").write_text(program)
        run("javac", "-Xlint:all", "-Werror", "-cp", "*", "Example.java", cwd=folder)
        equal(on_new_server("java", "-cp", ".:*", "Example", cwd=folder), output)


main()
