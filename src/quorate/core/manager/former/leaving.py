"""How long a leaving node stays while a member lacks `entries.WATCHDOGS`.

Such releases know no consent. They expect a short stay, in which a weaker promise can be recorded.
"""

from __future__ import annotations

from quorate.model.ids import SECOND

_STAY_NS = 3 * SECOND


def stays_until(leaving_since: int) -> int:
    return leaving_since + _STAY_NS


def awaited_members(members: tuple[str, ...], leaving_since: int, now: int, *, loses_quorum: bool) -> tuple[str, ...]:
    """Return the members for which a leaving node must stay. `loses_quorum` says that no arbiter can replace it."""
    return members if loses_quorum and now < stays_until(leaving_since) else ()
