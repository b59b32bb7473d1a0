# Derived from Pacemaker (pcmk_sched_instances.c, pcmk_sched_resource.c): InstanceRank, rank_instance, rank_resources.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""The sort keys that decide who chooses first. See "The agenda" and "Instances" in docs/dev/scheduler/placement.md."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from quorate.model.values import INFINITY

from ..cluster import GROUP, Resource
from ..cluster.queries import current_node, primitives_below
from .decisions import Decisions
from .influence import measure_pull, obey
from .ranking import sort_nodes
from .wishes import Wishes, link_to_dependent, link_to_primary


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
    primaries = Wishes(problem.followed, link_to_primary)
    nodes = sort_nodes(decisions, {node: node.base_score for node in cluster.ordered_nodes})

    def rank(rsc: Resource) -> list[int]:
        origin = rsc.children[-1] if rsc.kind is GROUP and rsc.children else rsc  # It follows all other members.
        table = decisions.scores[origin].by_node
        for colocation in problem.followed[origin]:
            table = obey(table, primaries.build(decisions, link_to_primary(colocation)), decisions.available, origin)
        return [
            rsc.priority,
            *(table.get(node, -INFINITY) if node else -INFINITY for node in (current_node(rsc), *nodes)),
        ]

    return sorted(cluster.resources, key=rank, reverse=True)


def rank_instance(decisions: Decisions, dependents: Wishes, instance: Resource, priority: int) -> InstanceRank:
    node = current_node(instance)
    number = instance.replica.offset if instance.replica else instance.instance_number
    is_banned = node is not None and decisions.scores[instance].by_node.get(node, -1) < 0
    # An inactive instance can overtake active ones only by its promotion score.
    copy_count = len(instance.running_on) or (1 if priority > instance.priority else INFINITY)
    basics = is_banned, copy_count, -priority, node is None
    if node is None or is_banned:
        return InstanceRank(*basics, number=number)
    has_failed = any(part.failed for part in primitives_below(instance))
    followed = [dependents.build(decisions, link_to_primary(tie)) for tie in decisions.problem.followed[instance]]
    heeded = [dependents.build(decisions, link_to_dependent(tie)) for tie in decisions.problem.heeded[instance]]
    pull = measure_pull(node, followed, heeded, decisions.available)
    return InstanceRank(*basics, node not in decisions.available, has_failed, -pull, number)
