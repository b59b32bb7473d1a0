"""What arbiters have said to this side, as far as rights follow from it. A pure value: printed, compared, enumerated."""

from __future__ import annotations

import msgspec


class Standing(msgspec.Struct, frozen=True, kw_only=True):
    """What the arbiters have said to this side of the cluster. `granted`: votes of the arbiters whose grant this side holds. `awaited`:
    votes of those that have not said a word in this view. `objections`: vetoing arbiters that object, or are silent, as "name:cause".
    `unheard`: vetoing arbiters that have not said a word in this view, while the moment of thought lasts. `grace`: that moment, which
    begins when a side that had quorum loses a member; only in it does the right to keep outlive the votes. `leaving`: of `granted`, the
    votes of arbiters that only the former settings have, while a change of the settings is not over; `coming`: of those that only the next
    ones have."""

    granted: int = 0
    leaving: int = 0
    coming: int = 0
    awaited: int = 0
    objections: tuple[str, ...] = ()
    unheard: tuple[str, ...] = ()
    grace: bool = False


NOBODY_ASKED = Standing()
