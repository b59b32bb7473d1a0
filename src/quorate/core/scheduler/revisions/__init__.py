"""What a plan shows about its placement, and how the next pass is restricted. See docs/dev/scheduler/order.md."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from ..cluster import Cluster
from ..constraints import Constraints
from ..order.interleaving import Gap
from ..order.plan import Plan
from ..placement import Placement, Restrictions


class Draft(msgspec.Struct, frozen=True, eq=False):
    """The result of one pass."""

    cluster: Cluster
    constraints: Constraints
    restrictions: Restrictions
    placement: Placement
    plan: Plan
    gaps: Sequence[Gap]
