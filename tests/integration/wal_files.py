"""The log of a stopped server, as src/storage/wal/wal.h describes it."""

import struct
from pathlib import Path

SEGMENT_HEADER = 64
FRAME_HEADER = struct.Struct("<IIQQ")  # length of the records, check, synced offset, checksum


class Frame:
    def __init__(self, offset: int, length: int, synced: int):
        self.offset = offset
        self.length = length  # of the records
        self.synced = synced  # up to where the segment was known to be durable

    @property
    def records(self) -> int:
        return self.offset + FRAME_HEADER.size

    @property
    def end(self) -> int:
        return (self.records + self.length + 7) // 8 * 8


def newest_segment(directory: Path, core: int = 0) -> Path:
    return sorted((directory / "wal").glob(f"*-{core:04x}-*.wal"))[-1]


def frames(segment: Path) -> list[Frame]:
    """REQUIRES: the segment isn't damaged."""
    data = segment.read_bytes()
    found = []
    at = SEGMENT_HEADER
    while at + FRAME_HEADER.size <= len(data):
        length, _, synced, _ = FRAME_HEADER.unpack_from(data, at)
        if length == 0:
            break
        found.append(Frame(at, length, synced))
        at = found[-1].end
    return found


def flip(path: Path, offset: int) -> None:
    with path.open("r+b") as file:
        file.seek(offset)
        byte = file.read(1)[0]
        file.seek(offset)
        file.write(bytes([byte ^ 1]))
