"""The intended differences from the peers, and the objections that stand. Anything else in a cell is a fault.

The plan checker knows nothing of these lists.
"""

from __future__ import annotations

from tests.property.grid.cluster import Fact
from tests.property.grid.listed import migrations, orders, placement, remotes
from tests.property.grid.listed.terms import Difference, Policy


def _is_confirmed_by_pacemaker(difference: Difference, fact: Fact) -> bool:
    return difference.pacemakers is not None and difference.pacemakers[fact] == difference.ours[fact]


# The policies by peer. Today's scheduler may differ from the last release's only by siding with Pacemaker.
POLICIES = {
    "pacemaker": (*orders.POLICIES, *placement.POLICIES, *migrations.POLICIES, *remotes.POLICIES),
    "previous": (
        Policy("pacemaker", "The last release differs, and Pacemaker agrees with quorate.", _is_confirmed_by_pacemaker),
    ),
}
WEAKNESSES = (*orders.WEAKNESSES, *placement.WEAKNESSES, *migrations.WEAKNESSES, *remotes.WEAKNESSES)
