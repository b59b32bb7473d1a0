"""Counts several quorum disks by majority: when a node must stop feeding its watchdog, and when it counts as fenced.

A node's slot on each disk states a number of *spare* disks, and means: "If I do not watch this disk for poison pills,
nor that many others, my watchdog resets me". `fatal_disks` keeps that promise, and `judge_evictions` relies on it.

Source: sbd's `quorum_read` and `quorum_write`. A node needs one of two disks or two of three, and a pill needs two.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

import msgspec

from quorate.model.settings import Settings


class DiskEvidence(msgspec.Struct, frozen=True, kw_only=True):
    """What a poison pill on one disk has shown so far."""

    is_final: bool = False
    is_off: bool = False  # The target has obeyed the pill or has rebooted, for which one disk is proof enough.
    is_silent: bool = False  # It has not written for as long as its watchdog needs.
    is_alive: bool = False  # It goes on writing in spite of the pill.
    quiet_at: int = 0  # Until then its last write is too recent to call it silent, in BOOTTIME ns.
    spare_disks: int = 0  # As its slot states.
    text: str = ""


def may_feed_without_disks(settings: Settings, member_ids: Collection[int]) -> bool:
    """Return whether the other nodes have no quorum even with all arbiters, and so may send these members no pill."""
    member_votes = sum(node.votes for node in settings.nodes if node.id in member_ids)
    other_votes = sum(node.votes for node in settings.nodes) - member_votes
    arbiter_votes = sum(arbiter.quorum_votes for arbiter in settings.arbiters)
    return member_votes >= other_votes + max(1, arbiter_votes)


def count_spare_disks(disk_count: int) -> int:
    """Return how many of its disks a node can do without."""
    return disk_count // 2


def fatal_disks(spares_by_unwatched_disk: Mapping[str, int], disk_count: int) -> tuple[str, ...]:
    """Return the disks that this node does not watch, if they are too many to go on feeding the watchdog."""
    spare_disks = min((count_spare_disks(disk_count), *spares_by_unwatched_disk.values()))
    return tuple(spares_by_unwatched_disk) if len(spares_by_unwatched_disk) > spare_disks else ()


def count_needed_disks(disks: Sequence[DiskEvidence]) -> int:
    """Return on how many of the disks the target must be silent."""
    return 1 + max((count_spare_disks(len(disks)), *(disk.spare_disks for disk in disks)))


def judge_evictions(disks: Sequence[DiskEvidence], now: int) -> bool | None:
    """Return whether the target is off for certain, or None if the disks may still show that."""
    if any(disk.is_off for disk in disks):
        return True
    if sum(disk.is_silent for disk in disks) >= count_needed_disks(disks) and not any(disk.is_alive for disk in disks):
        return True if all(now >= disk.quiet_at for disk in disks) else None
    return False if all(disk.is_final for disk in disks) else None
