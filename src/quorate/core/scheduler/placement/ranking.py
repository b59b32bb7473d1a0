"""Ranks nodes for a resource. See "Choosing" in docs/dev/scheduler/placement.md."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from quorate.model.values import INFINITY

from ..cluster import Node
from .decisions import Decisions
from .scores import ScoreTable


def find_best_node(
    decisions: Decisions,
    table: ScoreTable,
    nodes: Sequence[Node],
    current: Node | None = None,
    favourites: Sequence[Node | None] = (),
) -> Node | None:
    """Return the best of the nodes. The favourites win a tie, whatever the `placement-strategy` is."""
    if len(nodes) <= 1:
        return nodes[0] if nodes else None
    available, loads = decisions.available, decisions.loads
    scores = [table[node] if node in available else -INFINITY for node in nodes]
    best_score = max(scores)
    tied = [node for node, score in zip(nodes, scores, strict=True) if score == best_score]
    for favourite in favourites:
        if favourite in tied:
            return favourite
    strategy = decisions.problem.cluster.options.placement_strategy
    if strategy == "minimal":
        return min(tied, key=lambda node: node.name)
    tied.sort(key=lambda node: (loads[node], node is not current, node.name))
    return find_roomiest(decisions, tied) if strategy == "balanced" else tied[0]


def find_roomiest(decisions: Decisions, nodes: Sequence[Node]) -> Node:
    """Return the first node with the most free capacity. That is no sort key, because it is decided by majority."""
    roomiest = nodes[0]
    for node in nodes[1:]:
        if _lead(decisions.capacity[node], decisions.capacity[roomiest]) > 0:
            roomiest = node
    return roomiest


def _lead(capacity: Mapping[str, int], other: Mapping[str, int]) -> int:
    """Return in how many more attributes the first capacity is larger than it is smaller."""
    differences = (capacity.get(name, 0) - other.get(name, 0) for name in {*capacity, *other})
    return sum((difference > 0) - (difference < 0) for difference in differences)
