"""Decide from the superblocks of one array whether it is split, that is, whether two halves have run without each other.

Every superblock lists the array's members. md writes it to all of them, and acknowledges no write before that. A disk
that drops out keeps its last list, which names the disks that went on. So if all disks of a list still have that list,
nothing has gone on from them: they are an *end* of the array's history. An array that is not split has one end at most,
and no disk is ahead of it.

Source: Linux, drivers/md/md.c (super_1_sync, super_1_validate and md_update_sb).
"""

from __future__ import annotations

from block_devices import Superblock

MIRROR_LEVELS = (1, 10)


def find_halves(blocks: dict[str, Superblock]) -> list[list[str]]:
    """Return the disks of both halves if the array is split, and otherwise an empty list.

    If there are more than two halves, the second list has all but one, and is found to be split in its turn.
    """
    disks = _active_disks(blocks)
    ends = [name for name in disks if _is_end(name, disks)]
    for name in sorted(disks, key=lambda name: (name not in ends, disks[name].events)):
        block, half = disks[name], _companions(name, disks)
        others = {other_name: other for other_name, other in disks.items() if other_name not in half}
        rivals = [other_name for other_name, other in others.items() if other_name in ends or _is_rival(other, block)]
        if name in ends and rivals:
            return [half, rivals]
        # Both halves lack a disk. The kernel would run the rest as one array.
        if any(_is_level(block, disks[rival]) and _have_nothing_in_common(block, disks[rival]) for rival in rivals):
            return [half, rivals]
    return []


def find_dropped(blocks: dict[str, Superblock]) -> list[str]:
    """Return the disks that a mirror has dropped, although their event counters do not tell the kernel so.

    A crash during a superblock update causes that. Such a disk has no write that the mirror lacks, but may lack some.
    A disk whose rebuild has just begun is not among them.
    """
    disks = _active_disks(blocks)
    end = next((name for name in disks if disks[name].level in MIRROR_LEVELS and _is_end(name, disks)), None)
    if end is None:
        return []
    current = _companions(end, disks)
    return [
        name
        for name, block in disks.items()
        if name not in current
        and not block.is_older_than(disks[end])
        and not (block.is_recovering and not block.recovery_offset and block.events == disks[end].events + 1)
    ]


def may_hide_half(blocks: dict[str, Superblock]) -> bool:
    """Return whether further disks of the array could reveal a split, or belong to one of its halves."""
    disks = _active_disks(blocks).values()
    numbers = {block.number for block in disks}
    is_disputed = len({tuple(block.members.items()) for block in disks}) > 1
    lacks_member = any(block.members.keys() - numbers for block in disks)
    return (is_disputed and lacks_member) or bool(find_halves(blocks) or find_dropped(blocks))


def have_run_together(block: Superblock, other: Superblock) -> bool:
    """Return whether two disks have the same state of the array, apart from an update that a crash has cut short."""
    return block.number != other.number and block.members == other.members and _is_level(block, other)


def _active_disks(blocks: dict[str, Superblock]) -> dict[str, Superblock]:
    """Leave out spares, and further paths to the same disk."""
    names: dict[tuple[int, bytes], str] = {}
    for name, block in blocks.items():
        if block.slot is not None:
            names.setdefault((block.number, block.disk_uuid), name)
    return {name: blocks[name] for name in names.values()}


def _companions(name: str, disks: dict[str, Superblock]) -> list[str]:
    """Return this disk and those with which it has last run."""
    return [other for other in disks if other == name or have_run_together(disks[name], disks[other])]


def _is_end(name: str, disks: dict[str, Superblock]) -> bool:
    return {disks[other].number for other in _companions(name, disks)} == disks[name].members.keys()


def _is_rival(block: Superblock, end: Superblock) -> bool:
    """Return whether a disk cannot have dropped out on the way to this end.

    If it lists a disk of the end, its writes have reached that disk too. But md reuses device numbers, so it means
    another disk if it is further ahead than a crash can explain.
    """
    if any(end.members.get(number) == slot for number, slot in block.members.items() if number != block.number):
        return end.is_older_than(block) and not block.is_recovering
    return not block.is_older_than(end)


def _is_level(block: Superblock, other: Superblock) -> bool:
    return not block.is_older_than(other) and not other.is_older_than(block)


def _have_nothing_in_common(block: Superblock, other: Superblock) -> bool:
    """Return whether the lists share no disk. The same numbers in other slots are those of a mirror that has shrunk."""
    return block.members.keys() != other.members.keys() and block.members.items().isdisjoint(other.members.items())
