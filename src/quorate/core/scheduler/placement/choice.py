# Derived from Pacemaker (pcmk_sched_primitive.c, pcmk_sched_utilization.c, pcmk_sched_resource.c): choose,
# _select_node, _find_awaited_guest.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Chooses a primitive's node from its final scores. See "Choosing" in docs/dev/scheduler/placement.md.

Source: "Placement Strategy" in Pacemaker Explained. It does not list the ties that the preferred, the roomiest and the
current node win. Without them, services would move after an import or upgrade.
"""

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
    cluster, scores = decisions.problem.cluster, decisions.scores[rsc]
    if rsc.role_limit is Role.STOPPED:
        scores = scores.ban(cluster.nodes, Cause.TARGET_ROLE, rsc.role_limit_reason)
    if rsc in decisions.problem.unmanaged:
        has_left = cluster.policy.begun_migration and not rsc.is_remote_connection
        node = rsc.half_migration.target if rsc.half_migration and has_left else current_node(rsc)
        return Choice(node, rsc.role if node else Role.STOPPED, scores.by_node), scores.note(Cause.UNMANAGED)
    scores = _avoid_placed_rivals(decisions, rsc, scores)
    if cluster.stop_all:
        return Choice(None, Role.STOPPED, scores.by_node), scores.note(Cause.OPTION, "stop-all-resources")
    node, final_scores = _select_node(decisions, demands, rsc, scores, preferred)
    role = min(rsc.role_limit, rsc.role) if is_frozen(cluster) else rsc.role_limit
    return Choice(node, role if node else Role.STOPPED, scores.by_node), final_scores


def _select_node(
    decisions: Decisions, demands: Demands, rsc: Resource, scores: Scores, preferred: Node | None
) -> tuple[Node | None, Scores]:
    """Apply one criterion after the other to the open nodes. Those that outrank the score are recorded as bans."""
    cluster, current = decisions.problem.cluster, current_node(rsc)
    if rsc.replica is not None and rsc.replica.container is rsc:
        inner_nodes = [node for node in scores.by_node if _is_inside(decisions, node, rsc)]
        scores = scores.ban(inner_nodes, Cause.OPTION, "container")
    if cluster.options.placement_strategy != "default" and (nodes := decisions.open_nodes(scores.by_node)):
        fits = demands.measure_fits(decisions, rsc, nodes)
        best_fit = max(Fit.PRIMITIVE, *fits.values())
        scores = scores.ban([node for node in nodes if fits[node] < best_fit], Cause.UTILIZATION)
        if preferred is None and best_fit < Fit.POOL:  # There, the most of its dependents can follow.
            preferred = find_roomiest(decisions, nodes)
    if is_placed_by_readiness(cluster, rsc):
        scores = ban_unready_nodes(decisions, rsc, scores)
        scores = ban_less_fit_nodes(decisions, rsc, scores)

    table = scores.by_node
    nodes = _list_best_nodes(decisions, table)
    if preferred in nodes:
        return preferred, scores
    if current in nodes and table[current] > 0 and not (rsc.top.kind is CLONE and rsc.top.unique):
        return current, scores
    return find_best_node(decisions, table, nodes, current) or _find_awaited_guest(decisions, rsc, table), scores


def _list_best_nodes(decisions: Decisions, table: ScoreTable) -> list[Node]:
    """Return the open nodes with the highest score."""
    available, best_score = decisions.available, 0
    nodes: list[Node] = []
    for node, score in table.items():
        if score >= best_score and node in available:
            if score > best_score:
                best_score, nodes = score, []
            nodes.append(node)
    return nodes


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


def _avoid_placed_rivals(decisions: Decisions, rsc: Resource, scores: Scores) -> Scores:
    """Ban the nodes of primitives that must avoid this one, but that a cycle has placed first (decision 0112)."""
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
