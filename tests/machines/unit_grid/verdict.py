"""Compare quorate's cells with Pacemaker's."""

from __future__ import annotations

import msgspec

from .events import LEFT_RUNNING


class Outcome(msgspec.Struct, frozen=True):
    faults: tuple[str, ...]


def list_failures(ours: Outcome | None, theirs: Outcome | None) -> list[str]:
    """Return a process that is left behind, and the faults that Pacemaker was not seen to have."""
    if ours is None:
        return ["not-run"]
    return [fault for fault in ours.faults if fault == LEFT_RUNNING or theirs is None or fault not in theirs.faults]
