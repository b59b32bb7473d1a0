"""A file that lists the quorum disks that are being added to a running cluster. A quorum disk is a shared disk whose
vote helps to decide which partition may run resources. Each node accesses it through a dedicated *disk process*.

A new disk's vote is needed before the settings change that adds it is complete: if a node is lost during the change,
only the disk can give the remaining nodes quorum. Its disk process must therefore start early.

When the manager queries such a disk and finds no disk process, it records the disk in this file. The supervisor (the
node's parent process) then starts one, and clears the list once the new settings are in effect.
"""

from __future__ import annotations

import contextlib
from pathlib import Path

import msgspec

from quorate.host import run_reserve
from quorate.model.arbiters import Arbiter
from quorate.model.encoding.decoding import decoded

_DECODER = msgspec.msgpack.Decoder(tuple[Arbiter, ...])


def pending_disks_path(run_dir: Path) -> Path:
    return run_dir / "disks-coming"


def read_pending_disks(run_dir: Path) -> tuple[Arbiter, ...]:
    """Return the quorum disks that are being added. Until the change is complete, their names end in `COMING`."""
    try:
        return decoded(_DECODER, pending_disks_path(run_dir).read_bytes())
    except (OSError, msgspec.MsgspecError):
        return ()  # If the file is damaged, the manager's next query to a new disk records that disk again.


def note(run_dir: Path, arbiter: Arbiter) -> None:
    """Record a quorum disk that is being added. Raises OSError."""
    recorded_disks = read_pending_disks(run_dir)
    if arbiter not in recorded_disks:
        other_disks = tuple(disk for disk in recorded_disks if disk.name != arbiter.name)
        run_reserve.write(pending_disks_path(run_dir), msgspec.msgpack.encode((*other_disks, arbiter)), 0o600)


def clear_pending(run_dir: Path) -> None:
    with contextlib.suppress(OSError):
        pending_disks_path(run_dir).unlink()
