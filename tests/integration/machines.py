#!/usr/bin/env python3
"""Other machines and builds than the usual one: sets of CPUs, hardening, GCC's runtime, and the image's licences."""

import os
import re
import subprocess

from harness import BINARY, ROOT, Server, equal, main, temp_dir, test

TWO_RUNS = """
#include <thread>
#include "base/check.cc"
#include "base/fiber.cc"
int main() {
  int steps = 0;
  // The stack of a fiber lies below that of the thread that has made it.
  std::thread([&steps] {
    holdfast::Fiber fiber(4 << 20);
    for (int run = 0; run < 2; ++run) {
      fiber.Run([&] { ++steps, fiber.Pause(), ++steps; });
      fiber.Resume();
    }
  }).join();
  return steps == 4 ? 0 : 1;
}
"""


def output(*command) -> str:
    done = subprocess.run(command, capture_output=True, text=True, env={"PATH": os.environ["PATH"]}, check=False)
    equal(done.returncode, 0, done.stderr)
    return done.stdout


def gcc() -> str:
    return output(ROOT / "utils/find-gcc").strip()


@test
def cores_are_those_that_the_process_may_use():
    server = Server(start=False, cores=0)
    words = ["taskset", "-c", str(min(os.sched_getaffinity(0))), *server.command()]
    server.command = lambda **_: words
    with server.start().client() as c:
        equal(c.info("holdfast")["cores"], "1")


@test
def a_fiber_is_entered_again_with_fortify_source():
    folder = temp_dir()
    (folder / "runs.cc").write_text(TWO_RUNS)
    flags = ["-std=c++23", "-O1", "-U_FORTIFY_SOURCE", "-D_FORTIFY_SOURCE=2", "-pthread", f"-I{ROOT}/src"]
    output(gcc(), *flags, "-static-libstdc++", folder / "runs.cc", "-o", folder / "runs")
    output(folder / "runs")


@test
def the_release_is_hardened():
    def flags(*words: str) -> list[str]:
        build = temp_dir()
        output("make", "-s", "-C", ROOT, f"BUILD={build}", *words, build / "release/flags.txt")
        return (build / "release/flags.txt").read_text().splitlines()[0].split()

    release = flags()
    assert {"-fstack-protector-strong", "-Werror=format-security"} <= set(release), release
    assert "#define _FORTIFY_SOURCE" in output(*release, "-dM", "-E", "-xc++", "/dev/null")
    # Without optimization it can't work, and a second definition would be an error.
    for words in (["OPTIMIZE=-O0"], [f"COMPILER={gcc()} -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=3"]):
        assert "-D_FORTIFY_SOURCE=2" not in flags(*words), words
    linked = output("readelf", "--wide", "--dynamic", "--segments", BINARY)
    assert all(mark in linked for mark in ("BIND_NOW", "GNU_RELRO", " PIE")), linked


@test
def an_installed_server_has_its_own_runtime():
    root = temp_dir()
    output("make", "-C", ROOT, "--assume-old=build", "install", f"BIN={BINARY}", f"DESTDIR={root}", "PREFIX=/usr")
    server = root / "usr/bin/holdfast"
    equal(re.findall(r"\(R(?:UN)?PATH\).*\[(.*)\]", output("readelf", "--dynamic", server)), ["$ORIGIN/../lib/holdfast"])
    libraries = output("ldd", server)
    for name in ("libstdc++.so.6", "libgcc_s.so.1"):
        assert f"{name} => {root}/usr/bin/../lib/holdfast/{name}" in libraries, libraries
        assert not (root / "usr/lib/holdfast" / name).is_symlink()
    assert (root / "usr/lib/holdfast/gcc-runtime.txt").is_file()
    output(server, "--version")


@test
def the_image_has_the_licences_of_what_is_built_in():
    image = temp_dir() / "image"
    output(ROOT / "utils/image-files", BINARY, image)
    notices = "".join(file.read_text() for file in image.glob("usr/share/doc/*/copyright"))
    for holder in ("LevelDB Authors", "PUC-Rio", "Niels Lohmann"):
        assert holder in notices, holder
    assert (image / "usr/share/common-licenses/Apache-2.0").is_file()
    assert "GCC RUNTIME LIBRARY EXCEPTION" in (image / "usr/lib/holdfast/gcc-runtime.txt").read_text()


if __name__ == "__main__":
    main()
