"""Quorum disks that the cluster is about to use: this node's supervisor serves them before the settings that bring them hold.

While a change is not over, the next settings need the disk's vote. If a node is lost in that moment, only the disk can give the others
their quorum. The manager notes a disk here when it asks it in vain. The supervisor starts a process for it, and forgets it when the
settings hold.
"""

from __future__ import annotations

import contextlib
from pathlib import Path

import msgspec

from quorate.host import run_reserve
from quorate.model.arbiters import Arbiter
from quorate.model.decoding import decoded

_DECODER = msgspec.msgpack.Decoder(tuple[Arbiter, ...])


def place_of(run_dir: Path) -> Path:
    return run_dir / "disks-coming"


def noted(run_dir: Path) -> tuple[Arbiter, ...]:
    """The quorum disks that are being added, under the names by which they are asked until then (`COMING`)."""
    try:
        return decoded(_DECODER, place_of(run_dir).read_bytes())
    except (OSError, msgspec.MsgspecError):
        return ()  # there are none, or they are noted anew with the next question


def note(run_dir: Path, arbiter: Arbiter) -> None:
    """Note a quorum disk that is being added. Raises OSError."""
    known = noted(run_dir)
    if arbiter not in known:
        others = tuple(each for each in known if each.name != arbiter.name)
        run_reserve.write(place_of(run_dir), msgspec.msgpack.encode((*others, arbiter)), 0o600)


def forget(run_dir: Path) -> None:
    with contextlib.suppress(OSError):
        place_of(run_dir).unlink()
