"""Recognizes a split md mirror, whose halves have each run without the other, in the output of `mdadm --examine`.

The agent makeRAID applies the same rule to the superblocks themselves. Source: mdadm 4.2, for metadata 1.0 to 1.2.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import permutations

import msgspec

from quorate.model.values import parse_integer


class MirrorDisk(msgspec.Struct, frozen=True, kw_only=True):
    """A disk that has a complete copy of its part of an array, according to its own superblock."""

    path: str
    array_uuid: str
    array_name: str
    slot: int  # Its position in the array.
    slots: frozenset[int]  # The positions that had a disk when the superblock was written.
    events: int

    def has_diverged_from(self, other: MirrorDisk) -> bool:
        """Return whether the two disks have each run without the other.

        They have if they name no common position. They also have if this disk ran alone and the other one went on
        afterwards, which a spare may have made complete again. A disk that merely dropped out names all positions.
        """
        if self.array_uuid != other.array_uuid or self.slot == other.slot:
            return False
        return self.slots.isdisjoint(other.slots) or (self.slots == {self.slot} and other.events > self.events)


def parse_examination(output: str) -> tuple[MirrorDisk, ...]:
    """Parse the output of `mdadm --examine`. Spares and disks that are being rebuilt are left out."""
    fields_by_path: dict[str, dict[str, str]] = {}
    fields: dict[str, str] = {}
    for line in output.splitlines():
        if line.startswith("/") and line.endswith(":"):
            fields = fields_by_path.setdefault(line.removesuffix(":"), {})
        else:
            name, _, value = line.partition(" : ")
            fields[name.strip()] = value.strip()
    return tuple(disk for path, fields in fields_by_path.items() if (disk := _disk(path, fields)) is not None)


def _disk(path: str, fields: dict[str, str]) -> MirrorDisk | None:
    slot = parse_integer(fields.get("Device Role", "").removeprefix("Active device "))
    events, states = parse_integer(fields.get("Events", "")), fields.get("Array State", "").partition(" ")[0]
    if slot is None or events is None or not states or "Recovery Offset" in fields:
        return None
    return MirrorDisk(
        path=path,
        array_uuid=fields.get("Array UUID", ""),
        array_name=fields.get("Name", "").partition(" ")[0].rpartition(":")[2],
        slot=slot,
        slots=frozenset(position for position, state in enumerate(states) if state != "."),
        events=events,
    )


def find_splits(disks: Sequence[MirrorDisk]) -> Iterator[tuple[MirrorDisk, MirrorDisk]]:
    """Yield two diverged disks for each array that is split."""
    split_arrays: set[str] = set()
    for first, second in permutations(disks, 2):
        if first.array_uuid not in split_arrays and first.has_diverged_from(second):
            split_arrays.add(first.array_uuid)
            yield first, second
