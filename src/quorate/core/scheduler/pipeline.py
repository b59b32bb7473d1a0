"""One pass of the scheduler, from an unpacked cluster to a plan."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from quorate.model.graph import Graph

from .cluster import Cluster, Message
from .constraints import Constraints
from .order.plan import Plan
from .placement import Placement


class Schedule(msgspec.Struct, frozen=True, eq=False, kw_only=True):
    """The result of each stage."""

    cluster: Cluster
    constraints: Constraints
    placement: Placement
    plan: Plan
    graph: Graph
    messages: Sequence[Message]
