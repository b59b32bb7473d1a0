"""The part of the fourth rule that concerns scores: a healthy instance leaves a node only for something better.

The checker does not repeat the scheduler's arithmetic. It asks whether any score could outweigh the stickiness.
"""

from __future__ import annotations

from quorate.model.cib.update_marks import preferred_nodes

from .capacity import has_room
from .constraints import UNPROMOTED, base_role
from .placement import (
    find_ban,
    health_score,
    host_of,
    is_discouraged,
    is_satisfied,
    location_score,
    nodes_in_role,
    promotion_score,
)
from .plan import Plan
from .state import Instance, Role
from .verdict import Exemption, Finding, Unjudged


def judge_preference(plan: Plan, instance: Instance, role: Role) -> Finding:
    """Judge an instance that gives up a role on a node where it could keep it."""
    cluster, resource = plan.cluster, plan.cluster.resources[instance.resource]
    related_ids = cluster.configuration.colocated_ids(resource.id)
    successors = [
        span.instance
        for id in (resource.siblings if role is Role.PROMOTED else (resource.id,))
        for span in plan.spans[id, role]
        if span.opener is not None
    ]
    if role is Role.PROMOTED:
        score = promotion_score(cluster, plan.initial_state, instance)
        if score is None or score < 0:
            return None
    if any(_gain(plan, instance, successor, role) >= _threshold(plan, instance, role) for successor in successors):
        return None
    if role is Role.STARTED and not has_room(cluster, plan.final_state, instance.node, related_ids):
        return Unjudged.CAPACITY
    if role is Role.STARTED and successors and _may_make_room_for_lost(plan, instance.node, related_ids):
        return Unjudged.CAPACITY
    if any(colocation.score < 0 for id in related_ids for colocation in cluster.configuration.colocations[id]):
        if _has_unsatisfied_colocation(plan, related_ids) or any(
            plan.find_steps(id, "start", "promote", "migrate_from", node=instance.node) for id in related_ids
        ):
            return Unjudged.SCORES
        has_waiting_rival = any(
            all(cluster.is_lost(span.instance.node) for span in plan.spans[id, Role.STARTED]) for id in related_ids
        )
        if has_waiting_rival and (cluster.has_joining_node or not cluster.has_quorum):
            return Exemption.AVOIDS_WAITING_PRIMARY
    if not successors:
        return f"is {'stopped' if role is Role.STARTED else 'demoted'} without a cause"
    if preferred_nodes(cluster.cib) or (role is Role.STARTED and len(resource.siblings) > 1):
        return Unjudged.SCORES  # An update moves services, and numbered instances are spread over the nodes.
    if cluster.has_joining_node and any(
        colocation.primary_role == UNPROMOTED for colocation in cluster.configuration.colocations[resource.id]
    ):
        return Unjudged.NEXT_PLAN  # It may avoid a promotion that waits for the join.
    others = [id for id in related_ids if id != resource.id]
    if _has_unsatisfied_colocation(plan, related_ids) or any(
        _may_pull(plan, id, instance.node, successor.node) for id in others for successor in successors
    ):
        return Unjudged.SCORES
    return f"gives way to {successors[0]} although no score prefers that"


def _may_make_room_for_lost(plan: Plan, node: str, ids: list[str]) -> bool:
    """Return whether the node lacks room for a resource that waits on a lost node. Pacemaker reserves that room too."""
    cluster, state = plan.cluster, plan.final_state
    waiting_ids = [instance.resource for instance in state.phases if cluster.is_lost(instance.node)]
    return not has_room(cluster, state, node, [*ids, *waiting_ids])


def _threshold(plan: Plan, instance: Instance, role: Role) -> int:
    """Return the least gain that justifies a move. With equal scores, the load may be balanced, but a role stays."""
    return plan.cluster.resources[instance.resource].stickiness if role is Role.STARTED else 1


def _gain(plan: Plan, old: Instance, new: Instance, role: Role) -> int:
    return _own_score(plan, new, role) - _own_score(plan, old, role)


def _own_score(plan: Plan, instance: Instance, role: Role) -> int:
    cluster, resource = plan.cluster, plan.cluster.resources[instance.resource]
    node = host_of(cluster, plan.final_state, instance)
    score = sum(location_score(cluster, resource, node, held) for held in {Role.STARTED, role})
    if resource.promoted_max:
        score += promotion_score(cluster, plan.final_state, instance) or 0
    return score + health_score(cluster, resource, node)


def _has_unsatisfied_colocation(plan: Plan, ids: list[str]) -> bool:
    """Return whether an instance, if it stayed where it is, would miss a colocation."""
    return any(
        not is_satisfied(plan.cluster, state, colocation, node)
        for id in ids
        for colocation in plan.cluster.configuration.colocations[id]
        for state in (
            [plan.initial_state]
            if colocation.is_mandatory and colocation.role != UNPROMOTED
            else [plan.initial_state, plan.final_state]
        )
        for node in _list_present_nodes(plan, id, colocation.role)
    )


def _list_present_nodes(plan: Plan, id: str, role: str) -> list[str]:
    """Return the nodes on which the resource has the role, or is getting it by a start in flight."""
    starts = plan.find_steps(id, "start") if base_role(role) is Role.STARTED else []
    return [*nodes_in_role(plan.initial_state, id, role), *(step.instance.node for step in starts if step.is_in_flight)]


def _may_pull(plan: Plan, id: str, old_node: str, new_node: str) -> bool:
    """Return whether a colocated resource has any reason to prefer the new node."""
    cluster, old, new = plan.cluster, Instance(id, old_node), Instance(id, new_node)
    return any(
        find_ban(cluster, old, role) or is_discouraged(cluster, old, role) or _gain(plan, old, new, role) > 0
        for role in cluster.resources[id].roles
    )
