"""Tests of ocf:heartbeat:makeRAID with a split mirror, and with arrays that only resemble one."""

from __future__ import annotations

import json
import re
import struct
from typing import NamedTuple

import pytest

from .storage_shelf import Storage, is_clean, md_superblock, members, write

OUT = 0xFFFF  # md gives a disk that is absent the role of a spare.


class Member(NamedTuple):
    number: int
    roles: tuple[int, ...]
    events: int
    is_recovering: bool = False
    recovery_offset: int = 0


# A hot spare, C, has completed the half of A.
A, C = Member(0, (0, OUT, 1), 90), Member(2, (0, OUT, 1), 90)


def alone(events: int, number: int = 1) -> Member:
    return Member(number, (*[OUT] * number, 1), events)


def mirror(storage: Storage, *disks: Member | None, level: int = 1) -> str:
    """Write the superblocks, where None is a zeroed one, and return the value of `disks=`."""
    (storage.shelf.root / "array.json").write_text(json.dumps({"disks": 2}))
    write(storage, 2, b"")
    for index, disk in enumerate(disks):
        block = bytearray(md_superblock("md11", "u11", disk.number, disk.roles, disk.events) if disk else 4096)
        block[8], block[168] = 2 * bool(disk and disk.is_recovering), index  # the features and the disk's UUID
        block[152] = disk.recovery_offset if disk else 0
        struct.pack_into("<i", block, 72, level)
        write(storage, index, bytes(block))
    return " ".join(storage.c2.disk(index) for index in range(len(disks)))


def refused_halves(storage: Storage, disks: str) -> set[str]:
    """Return the halves that the agent names when it refuses, each as the digits of its disks."""
    code, reason = storage(storage.c2, "start", disks=disks)
    assert code == 1 and "split mirror" in reason and "all disks of one half" in reason
    assert storage(storage.c2, "validate-all", disks=disks) == (code, reason)
    assert is_clean(storage, storage.c2) and not any("mdadm" in call for call in storage.c2.calls())
    return {"".join(sorted(re.findall(r"wwn-(\d)", half))) for half in reason.split(" or ")}


@pytest.mark.parametrize("events", [50, 89, 90, 91, 900])
@pytest.mark.parametrize("number", [1, 2], ids=["own-number", "reused-number"])
def test_every_disk_of_each_half_is_named(storage: Storage, events: int, number: int) -> None:
    assert refused_halves(storage, mirror(storage, A, alone(events, number), C)) == {"02", "1"}


@pytest.mark.parametrize("events", [50, 90, 900])
def test_a_disk_of_a_half_need_not_be_configured(storage: Storage, events: int) -> None:
    disks = mirror(storage, A, alone(events), C).rpartition(" ")[0]
    assert refused_halves(storage, disks) == {"02", "1"}


@pytest.mark.parametrize(
    ("disks", "halves"),
    [
        ([Member(0, (0, OUT), 50), alone(50)], {"0", "1"}),
        ([Member(0, (0, OUT), 50), alone(900)], {"0", "1"}),
        ([alone(50, 2), alone(50, 2)], {"0", "1"}),
        ([A, Member(1, (OUT, 1, 0), 900), C, Member(2, (OUT, 1, 0), 900)], {"02", "13"}),
        ([A, Member(1, (OUT, 1, 0), 91)], {"0", "1"}),
        ([A, alone(50), C._replace(is_recovering=True)], {"02", "1"}),
        ([A, alone(50), C, Member(3, (0, OUT, OUT, 1), 70)], {"023", "1"}),
    ],
    ids=["equal", "unequal", "same-number", "both-rebuilt", "spares-absent", "rebuilding", "retired-from-a-half"],
)
def test_other_splits_are_refused(storage: Storage, disks: list[Member], halves: set[str]) -> None:
    assert refused_halves(storage, mirror(storage, *disks)) == halves


@pytest.mark.parametrize("events", [50, 89, 90, 91])
def test_a_half_done_remedy_is_refused(storage: Storage, events: int) -> None:
    assert refused_halves(storage, mirror(storage, None, alone(events), C)) == {"1", "2"}
    assert refused_halves(storage, mirror(storage, A, alone(events), None)) == {"0", "1"}
    assert refused_halves(storage, mirror(storage, None, alone(events), C._replace(is_recovering=True))) == {"1", "2"}


@pytest.mark.parametrize(
    ("disks", "started"),
    [
        ([None, alone(50), None], "b"),
        ([A, None, C], "ac"),
        ([None, alone(900), C], "b"),
        ([Member(0, (0, 1), 50), alone(900)], "b"),
        ([A, Member(1, (0, 1), 50), C], "ac"),
        ([A, Member(2, (0, OUT, 1), 50), C], "ac"),
        ([Member(0, (0, OUT, 1), 50), Member(3, (OUT, OUT, 1, 0), 90), Member(2, (OUT, OUT, 1, 0), 90)], "bc"),
        ([Member(0, (0, OUT, 0), 50), Member(3, (OUT, OUT, 0, 1), 90), Member(2, (OUT, OUT, 0, 1), 90)], "bc"),
        ([A, Member(1, (0, 1), 89), C._replace(is_recovering=True)], "ac"),
        ([Member(0, (0, OUT), 89), C._replace(is_recovering=True)], "ab"),
        ([Member(0, (0, OUT), 88), C._replace(is_recovering=True)], "a"),
        ([Member(0, (0, OUT), 91), C._replace(is_recovering=True)], "a"),
        ([Member(0, (0, OUT), 89), C._replace(is_recovering=True, recovery_offset=8)], "a"),
        ([Member(0, (0, 1), 90), Member(1, (0, 1), 91)], "ab"),
        ([Member(0, (1, 2), 50), Member(1, (0, 1), 51)], "ab"),
        *(([Member(0, (0, OUT), 51), Member(1, (0, 1), events)], "a") for events in (50, 51, 52)),
    ],
    ids=[
        *("kept-lone-half", "kept-rebuilt-half", "rest-of-an-older-half", "dropped", "retired", "number-reused"),
        *("mirrored-and-removed", "replaced", "spare-takes-over", "torn-rebuild", "twice-torn-rebuild"),
        *("dropped-in-rebuild", "twice-torn-in-rebuild", "torn-write"),
        *("torn-shrink", "just-dropped", "torn-and-dropped", "twice-torn"),
    ],
)
def test_a_mirror_that_is_not_split_starts_from_its_current_disks(
    storage: Storage, disks: list[Member | None], started: str
) -> None:
    paths = mirror(storage, *disks)
    # mdadm expects as many disks as the array last had.
    (storage.shelf.root / "array.json").write_text(json.dumps({"disks": len(started)}))
    assert storage(storage.c2, "validate-all", disks=paths) == (0, "")
    assert storage(storage.c2, "start", disks=paths) == (0, "")
    assert members(storage) == {f"sd{letter}" for letter in started}


@pytest.mark.parametrize("events", [50, 51, 52])
def test_an_array_with_parity_keeps_a_disk_that_has_just_dropped_out(storage: Storage, events: int) -> None:
    """After a crash, md may be unable to start without it."""
    survivors = (Member(number, (0, 1, OUT), 51) for number in (0, 1))
    assert storage(storage.c2, "start", disks=mirror(storage, *survivors, Member(2, (0, 1, 2), events), level=5)) == (
        0,
        "",
    )
    assert members(storage) == {"sda", "sdb", "sdc"}
