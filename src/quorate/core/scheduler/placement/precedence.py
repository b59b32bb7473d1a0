"""The sort keys that decide who chooses first. See "The agenda" and "Instances" in docs/dev/scheduler/placement.md."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from quorate.model.values import INFINITY

from ..cluster import GROUP, Node, Resource
from ..cluster.queries import current_node, primitives_below
from .decisions import Decisions
from .influence import Influence, link_to_dependent, link_to_primary
from .ranking import sort_nodes
from .scores import ScoreTable


class InstanceRank(msgspec.Struct, frozen=True, order=True):
    """The instance with the best claim to its current node sorts first."""

    is_banned: bool
    copy_count: int
    negated_priority: int
    is_inactive: bool
    is_node_unavailable: bool = False
    has_failed: bool = False
    negated_pull: int = 0
    number: int = 0


def rank_resources(decisions: Decisions) -> Sequence[Resource]:
    """Return the top-level resources, beginning with the one that has the best claim to scarce capacity."""
    problem, cluster = decisions.problem, decisions.problem.cluster
    if cluster.options.placement_strategy == "default":
        return cluster.resources
    primaries = Influence(problem.followed, link_to_primary)
    nodes = sort_nodes(decisions, {node: node.base_score for node in cluster.ordered_nodes})

    def rank(rsc: Resource) -> list[int]:
        origin = rsc.children[-1] if rsc.kind is GROUP and rsc.children else rsc  # It follows all other members.
        table = decisions.scores[origin].by_node
        for colocation in problem.followed[origin]:
            table = primaries.add(decisions, table, link_to_primary(colocation), origin=origin)
        return [
            rsc.priority,
            *(table.get(node, -INFINITY) if node else -INFINITY for node in (current_node(rsc), *nodes)),
        ]

    return sorted(cluster.resources, key=rank, reverse=True)


def rank_instance(decisions: Decisions, dependents: Influence, instance: Resource, priority: int) -> InstanceRank:
    node = current_node(instance)
    number = instance.replica.offset if instance.replica else instance.instance_number
    is_banned = node is not None and decisions.scores[instance].by_node.get(node, -1) < 0
    # An inactive instance can overtake active ones only by its promotion score.
    copy_count = len(instance.running_on) or (1 if priority > instance.priority else INFINITY)
    basics = is_banned, copy_count, -priority, node is None
    if node is None or is_banned:
        return InstanceRank(*basics, number=number)
    has_failed = any(part.failed for part in primitives_below(instance))
    pull = _measure_pull(decisions, dependents, instance, node)
    return InstanceRank(*basics, node not in decisions.available, has_failed, -pull, number)


def _measure_pull(decisions: Decisions, dependents: Influence, instance: Resource, node: Node) -> int:
    """Return how much the node is wanted by the instance's primaries, and by its own and their dependents."""
    table: ScoreTable = {node: 0}
    for colocation in decisions.problem.followed[instance]:
        table = dependents.add(decisions, table, link_to_primary(colocation), is_binding=True)
    for colocation in decisions.problem.heeded[instance]:
        table = dependents.add(decisions, table, link_to_dependent(colocation), may_ban=False, is_binding=True)
    return table[node]
