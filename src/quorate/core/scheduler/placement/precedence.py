# Derived from Pacemaker (pcmk_sched_instances.c, pcmk_sched_resource.c): sort_resources, sort_instances,
# _measure_affinity.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Decides which resources and instances are placed first. See docs/dev/scheduler/placement.md."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from quorate.model.values import INFINITY

from ..cluster import GROUP, Node, Resource
from ..cluster.queries import current_node, primitives_below
from ..constraints.values import End
from .decisions import Decisions
from .influence import Receiver
from .preferences import PreferenceGraph
from .ranking import sort_nodes
from .scores import ScoreTable


def sort_resources(decisions: Decisions) -> Sequence[Resource]:
    """Return the top-level resources by their claim to capacity."""
    cluster, followed = decisions.problem.cluster, decisions.problem.followed
    if cluster.options.placement_strategy == "default":
        return cluster.resources
    nodes = sort_nodes(decisions, {node: node.base_score for node in cluster.ordered_nodes})
    primaries = PreferenceGraph(followed, End.PRIMARY, decisions.problem.constraints.colocations)

    def compute_key(rsc: Resource) -> tuple[int, list[int]]:
        last = rsc.children[-1] if rsc.kind is GROUP and rsc.children else rsc
        table, receiver = decisions.scores[last].by_node, Receiver(decisions, primaries, excluded=last)
        for colocation in followed[last]:
            table = receiver.add(table, primaries.find(decisions, colocation, End.PRIMARY))
        return rsc.priority, [table.get(node, -INFINITY) if node else -INFINITY for node in (current_node(rsc), *nodes)]

    return sorted(cluster.resources, key=compute_key, reverse=True)


def sort_instances(
    decisions: Decisions, dependents: PreferenceGraph, priorities: Mapping[Resource, int]
) -> list[Resource]:
    """Return the instances that have these priorities, beginning with the one that is most worth keeping."""

    def compute_key(instance: Resource) -> tuple[object, ...]:
        node, priority = current_node(instance), priorities[instance]
        number = instance.replica.offset if instance.replica else instance.instance_number
        is_banned = node is not None and decisions.scores[instance].by_node.get(node, -INFINITY) < 0
        # A promotion score lets an inactive instance compete with the active ones.
        copies = len(instance.running_on) or (1 if priority > instance.priority else INFINITY)
        drawbacks = () if node is None or is_banned else list_drawbacks(instance, node)
        return is_banned, copies, -priority, node is None, drawbacks, number

    def list_drawbacks(instance: Resource, node: Node) -> tuple[bool, bool, int]:
        has_failed = any(part.failed for part in primitives_below(instance))
        return node not in decisions.available, has_failed, -_measure_affinity(decisions, dependents, instance, node)

    return sorted(priorities, key=compute_key)


def _measure_affinity(decisions: Decisions, dependents: PreferenceGraph, instance: Resource, node: Node) -> int:
    """Return how much the resources that are colocated with the instance prefer the node."""
    table: ScoreTable = {node: 0}
    for end, relation in ((End.PRIMARY, decisions.problem.followed), (End.DEPENDENT, decisions.problem.influencing)):
        receiver = Receiver(decisions, dependents, keeps_nodes_open=end is End.DEPENDENT, takes_rejected_root=True)
        for colocation in relation[instance]:
            table = receiver.add(table, dependents.find(decisions, colocation, end))
    return table[node]
