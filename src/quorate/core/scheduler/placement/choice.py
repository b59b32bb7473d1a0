# Derived from Pacemaker (pcmk_sched_primitive.c, pcmk_sched_utilization.c): choose, _ban_unfit_nodes,
# _find_best_open_node.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Chooses a primitive's node from its final scores. See "Choosing" in docs/dev/scheduler/placement.md."""

from __future__ import annotations

from quorate.model.values import INFINITY

from ..cluster import CLONE, PRIMITIVE, Cause, Node, Resource, Role
from ..cluster.queries import current_node
from ..constraints.inheritance import as_primary
from ..constraints.values import NODE_NAME_ATTRIBUTE
from .addresses import ban_less_fit_nodes
from .base import is_frozen
from .capacity import Demands, Fit
from .decisions import Choice, Decisions
from .ranking import find_best_node, find_roomiest, sort_nodes
from .readiness import ban_unready_nodes, is_placed_by_readiness
from .scores import Scores, ScoreTable


def choose(decisions: Decisions, demands: Demands, rsc: Resource, preferred: Node | None) -> tuple[Choice, Scores]:
    """Return the decision about the primitive, and its final scores. The preferred node wins a tie."""
    cluster = decisions.problem.cluster
    scores = _avoid_placed_rivals(decisions, rsc)
    if rsc.role_limit is Role.STOPPED:
        scores = scores.ban(cluster.nodes, Cause.TARGET_ROLE, rsc.role_limit_reason)
    reported = scores.by_node
    if rsc in decisions.problem.unmanaged:
        node, role, scores = current_node(rsc), rsc.role, scores.note(Cause.UNMANAGED)
    elif cluster.stop_all:
        node, role, scores = None, Role.STOPPED, scores.note(Cause.OPTION, "stop-all-resources")
    else:
        scores, roomiest = _ban_unfit_nodes(decisions, demands, rsc, scores)
        node = _find_best_open_node(decisions, rsc, scores.by_node, preferred or roomiest)
        node = node or _find_awaited_guest(decisions, rsc, scores.by_node)
        role = min(rsc.role_limit, rsc.role) if is_frozen(cluster) else rsc.role_limit
    return Choice(node, role if node else Role.STOPPED, reported), scores


def _ban_unfit_nodes(
    decisions: Decisions, demands: Demands, rsc: Resource, scores: Scores
) -> tuple[Scores, Node | None]:
    """Return the final scores, with the roomiest node if none has room for all that must run with the primitive."""
    cluster, roomiest = decisions.problem.cluster, None
    if rsc.replica and rsc is rsc.replica.container:
        inner = [node for node in scores.by_node if _is_inside(decisions, node, rsc)]
        scores = scores.ban(inner, Cause.OPTION, "container")
    if cluster.options.placement_strategy != "default" and (nodes := decisions.open_nodes(scores.by_node)):
        fits = demands.measure_fits(decisions, rsc, nodes)
        required = max(Fit.PRIMITIVE, *fits.values())
        scores = scores.ban([node for node in nodes if fits[node] < required], Cause.UTILIZATION)
        roomiest = None if required is Fit.POOL else find_roomiest(decisions, nodes)
    if is_placed_by_readiness(cluster, rsc):
        scores = ban_less_fit_nodes(decisions, rsc, ban_unready_nodes(decisions, rsc, scores))
    return scores, roomiest


def _find_best_open_node(decisions: Decisions, rsc: Resource, table: ScoreTable, preferred: Node | None) -> Node | None:
    nodes, current = decisions.open_nodes(table), current_node(rsc)
    highest = max([table[node] for node in nodes], default=0)
    tied = [node for node in nodes if table[node] == highest]
    if preferred in tied:
        return preferred
    is_unique_instance = rsc.unique and rsc.parent is not None and rsc.parent.kind is CLONE
    if current in tied and highest > 0 and not is_unique_instance:
        return current
    return find_best_node(decisions, table, tied, current)


def _find_awaited_guest(decisions: Decisions, rsc: Resource, table: ScoreTable) -> Node | None:
    """Return a guest node that is merely down, if it ranks first. A start there waits for its container."""
    guests = [node for node in table if node.is_guest and table[node] >= 0 and not (node.standby or node.maintenance)]
    first = sort_nodes(decisions, table, current_node(rsc))[0] if guests else None
    return first if first in guests else None


def _is_inside(decisions: Decisions, node: Node | None, container: Resource) -> bool:
    """Return whether the node is the container's own, or that of another container that is placed inside it."""
    while node and node.remote_resource and (replica := node.remote_resource.replica):
        if replica.container is container:
            return True
        is_chosen = replica.container not in decisions.problem.unmanaged  # The chosen nodes never form a cycle.
        node = decisions.node_of(replica.container) if is_chosen else None
    return False


def _avoid_placed_rivals(decisions: Decisions, rsc: Resource) -> Scores:
    """Ban the nodes of primitives that must avoid this one, but that a cycle has placed first (decision 0112)."""
    scores = decisions.scores[rsc]
    for ban in as_primary(decisions.problem.constraints, rsc):
        if (
            ban.score <= -INFINITY
            and ban.dependent.kind is PRIMITIVE
            and ban.dependent_role is ban.primary_role is Role.UNKNOWN
            and ban.node_attribute == NODE_NAME_ATTRIBUTE
            and (node := decisions.node_of(ban.dependent)) is not None
        ):
            scores = scores.ban([node], Cause.COLOCATION, ban)
    return scores
