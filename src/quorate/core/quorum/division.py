"""Whether two sides of a cut cluster may serve at the same time, were it not for fencing.

One rule for every number of nodes, policy and arbiter: it asks for the rights themselves. For each node that is cut off from the
others, and for the others that are cut off from it: may one side take over while the other may go on with what it runs? An arbiter that
grants does so to the side that takes over. Larger sides cannot do more than "all but one", so these divisions stand for all.
"""

from __future__ import annotations

from quorate.core.arbitration.conditions import Presence
from quorate.core.arbitration.standing import NOBODY_ASKED, Standing

from .rights import Electorate, Known, rights

LEAVES_SERVICES = "demote"  # without quorum this policy stops only what is promoted


def sides_may_overlap(electorate: Electorate, policy: str) -> bool:
    """One side may take over, and the other goes on."""
    return any(
        _may_take_over(electorate, policy, taking) and _goes_on(electorate, policy, left)
        for taking, left in _divisions(electorate)
    )


def one_may_take_over(electorate: Electorate, policy: str) -> bool:
    """Whether after some cut there is a side that takes over what the other had."""
    return any(_may_take_over(electorate, policy, taking) for taking, _ in _divisions(electorate))


def _divisions(electorate: Electorate) -> list[tuple[tuple[str, ...], tuple[str, ...]]]:
    names = tuple(electorate.votes)
    found = []
    for name in names if len(names) > 1 else ():
        others = tuple(other for other in names if other != name)
        found += [(others, (name,)), ((name,), others)]
    return found


def _may_take_over(electorate: Electorate, policy: str, side: tuple[str, ...]) -> bool:
    granted = Standing(granted=electorate.arbiter_votes) if electorate.arbiter_votes else NOBODY_ASKED
    return rights(electorate, _known(electorate, policy, side, granted)).fence


def _goes_on(electorate: Electorate, policy: str, side: tuple[str, ...]) -> bool:
    return policy == LEAVES_SERVICES or rights(electorate, _known(electorate, policy, side, NOBODY_ASKED)).keep


def _known(electorate: Electorate, policy: str, side: tuple[str, ...], standing: Standing) -> Known:
    presences = {name: Presence.ONLINE if name in side else Presence.LOST for name in electorate.votes}
    return Known(presences=presences, seen_all=True, synced=True, writable=True, policy=policy, standing=standing)
