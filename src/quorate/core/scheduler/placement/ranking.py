# Derived from Pacemaker (pcmk_sched_nodes.c, pcmk_sched_utilization.c): sort_nodes, find_roomiest.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Ranks nodes for a resource. See "Choosing" in docs/dev/scheduler/placement.md."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cmp_to_key

from quorate.model.values import INFINITY

from ..cluster import Node
from .decisions import Decisions
from .scores import ScoreTable


def sort_nodes(decisions: Decisions, table: ScoreTable, current: Node | None = None) -> list[Node]:
    """Return the nodes of the table, best first.

    With `balanced`, capacities compare by majority. That is not transitive, so all nodes bear on which is first.
    """
    strategy, available = decisions.problem.cluster.options.placement_strategy, decisions.available
    costs = {node: -score if node in available else INFINITY for node, score in table.items()}
    if strategy == "minimal":
        return sorted(table, key=lambda node: (costs[node], node.name))
    loads, capacity = decisions.loads, decisions.capacity
    if strategy != "balanced":
        return sorted(table, key=lambda node: (costs[node], loads[node], node is not current, node.name))
    room = cmp_to_key(_shortfall)
    return sorted(
        table, key=lambda node: (costs[node], room(capacity[node]), loads[node], node is not current, node.name)
    )


def find_best_node(
    decisions: Decisions, table: ScoreTable, nodes: Sequence[Node], current: Node | None = None
) -> Node | None:
    """Return the best of these nodes of the table."""
    if len(nodes) <= 1:
        return nodes[0] if nodes else None
    if decisions.problem.cluster.options.placement_strategy != "balanced":
        table = {node: table[node] for node in nodes}
    return next(node for node in sort_nodes(decisions, table, current) if node in nodes)


def find_roomiest(decisions: Decisions, nodes: Sequence[Node]) -> Node:
    """Return the first node with the most free capacity."""
    roomiest = nodes[0]
    for node in nodes[1:]:
        if _shortfall(decisions.capacity[node], decisions.capacity[roomiest]) < 0:
            roomiest = node
    return roomiest


def _shortfall(capacity: Mapping[str, int], other: Mapping[str, int]) -> int:
    """Return in how many more attributes the first capacity is smaller than it is larger."""
    differences = (capacity.get(name, 0) - other.get(name, 0) for name in {*capacity, *other})
    return sum((difference < 0) - (difference > 0) for difference in differences)
