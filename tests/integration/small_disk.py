"""A server on a small disk, which is simulated by a preloaded library (tests/torture/shim.c), since not everywhere may a
test mount one."""

from harness import ROOT, Server, equal, temp_dir

MIB = 1 << 20
SHIM = ROOT / "build/release/shim.so"


class SmallDisk:
    """A server whose data directory is on a disk of its own. What others take of it can be changed."""

    def __init__(self, size: int, **options):
        self.size = size
        self.file = temp_dir() / "size"
        self.others(0)
        self.server = Server(start=False, **options)
        self.environment = {
            "LD_PRELOAD": str(SHIM),
            "SHIM_DIR": str(self.server.directory),
            "SHIM_DISK": str(self.file),
        }
        self.start()

    def others(self, taken: int) -> None:
        new = self.file.with_suffix(".new")
        new.write_text(str(self.size - taken))
        new.rename(self.file)

    def fill(self, but: int = 0) -> None:
        """Others take whatever is free, but for so many bytes."""
        used = sum(path.stat().st_size for path in self.server.directory.rglob("*") if path.is_file())
        self.others(self.size - used - but)

    def start(self) -> None:
        self.server.launch(self.environment)
        self.server.wait_ready()

    def restart(self) -> None:
        equal(self.server.terminate(), 0, "exit code on a full disk")
        self.start()
