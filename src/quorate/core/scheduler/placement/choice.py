# Derived from Pacemaker (pcmk_sched_primitive.c, pcmk_sched_utilization.c): choose, _pick_node.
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


def choose(decisions: Decisions, demands: Demands, rsc: Resource, favourite: Node | None) -> tuple[Choice, Scores]:
    """Return the choice for the primitive, and its scores with the bans that were decided last."""
    cluster, current = decisions.problem.cluster, current_node(rsc)
    scores = _avoid_placed_rivals(decisions, rsc)
    if rsc.role_limit is Role.STOPPED:
        scores = scores.ban(cluster.nodes, Cause.TARGET_ROLE, rsc.role_limit_reason)
    nowhere = Choice(None, Role.STOPPED, reported := scores.by_node)
    if rsc in decisions.problem.unmanaged:
        return Choice(current, rsc.role, reported) if current else nowhere, scores.note(Cause.UNMANAGED)
    if cluster.stop_all:
        return nowhere, scores.note(Cause.OPTION, "stop-all-resources")
    if rsc.replica and rsc is rsc.replica.container:  # A location can name the nodes inside it.
        inner_nodes = [node for node in scores.by_node if _is_inside(decisions, node, rsc)]
        scores = scores.ban(inner_nodes, Cause.OPTION, "container")
    if cluster.options.placement_strategy != "default":
        fits = demands.measure_fits(decisions, rsc, decisions.open_nodes(scores.by_node))
        required = max([Fit.PRIMITIVE, *fits.values()])
        scores = scores.ban([node for node, fit in fits.items() if fit < required], Cause.UTILIZATION)
        if fits and required is not Fit.POOL:
            favourite = favourite or find_roomiest(decisions, list(fits))
    if is_placed_by_readiness(cluster, rsc):
        scores = ban_less_fit_nodes(decisions, rsc, ban_unready_nodes(decisions, rsc, scores))
    node = _pick_node(decisions, rsc, scores.by_node, favourite)
    role = min(rsc.role_limit, rsc.role) if is_frozen(cluster) else rsc.role_limit
    return nowhere if node is None else Choice(node, role, reported), scores


def _is_inside(decisions: Decisions, node: Node | None, container: Resource) -> bool:
    """Return whether the node is the container's own, or that of another container that is placed inside it."""
    while node and node.remote_resource and (replica := node.remote_resource.replica):
        if replica.container is container:
            return True
        is_chosen = replica.container not in decisions.problem.unmanaged  # The chosen nodes never form a cycle.
        node = decisions.node_of(replica.container) if is_chosen else None
    return False


def _pick_node(decisions: Decisions, rsc: Resource, table: ScoreTable, favourite: Node | None) -> Node | None:
    current = current_node(rsc)
    if nodes := decisions.open_nodes(table):
        best_score = max(map(table.__getitem__, nodes))
        tied = [node for node in nodes if table[node] == best_score]
        if len(tied) == 1:
            return tied[0]
        if favourite in tied:
            return favourite
        is_unique_instance = rsc.unique and rsc.parent is not None and rsc.parent.kind is CLONE
        is_sticky = current in tied and best_score > 0 and not is_unique_instance
        return current if is_sticky else find_best_node(decisions, table, tied, current)
    # A guest node that is down is better than none. The start then waits for its container.
    guests = [node for node in table if node.is_guest and table[node] >= 0 and not (node.standby or node.maintenance)]
    return best if guests and (best := sort_nodes(decisions, table, current)[0]) in guests else None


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
