"""Room on the disk that holds a node's state: told before it is full, while services and changes still go on."""

from __future__ import annotations

from quorate.model.messages.courier import Problem
from quorate.model.sentences import say, with_remedy

LOW_BYTES = 200_000_000
FULL_PERCENT = 95
CODE = "disk-full"


def problem_of_room(directory: str, free: int, total: int) -> Problem | None:
    """The problem that a disk is nearly full, or None if it has enough room. `free` is how many bytes root may still write there."""
    percent = 100 - 100 * free // total if total else 0
    if free >= LOW_BYTES and percent < FULL_PERCENT:
        return None
    what = say("doctor.disk-full", directory=directory, percent=percent, megabytes=free // 1_000_000)
    return Problem(fatal=False, place=directory, said=with_remedy(what, say("doctor.free-room")), code=CODE)
