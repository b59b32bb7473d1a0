# Derived from Pacemaker: lib/pacemaker/pcmk_sched_primitive.c, pcmk_sched_resource.c.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""Assigns resources to nodes.

`assign_resource` dispatches on the resource's variant. This module implements it for primitives, which go to the node
with the best score; `collectives` implements it for groups, clones and bundles. As in Pacemaker, a resource is
"provisional" until it has been assigned.
"""

from __future__ import annotations

import functools

from quorate.model.values import INFINITY, format_score

from ..constraints.colocations import this_with_colocations, with_this_colocations
from ..facts.activity import is_awaited_remote, set_next_role
from ..facts.nodes import is_fenced_remote
from ..facts.overlaps import needs_no_fence_device
from ..working_set import Colocation, Node, QuorumPolicy, Resource, ResourceVariant, Role, WorkingSet
from ..working_set.parts import VARIANT_METHODS, current_node
from ..working_set.reasons import Cause, Reason
from ..working_set.terms import OPTIONAL, RUNNABLE
from .addresses import ban_less_fit_nodes
from .colocations import (
    ColocationEffect,
    add_dependent_scores,
    apply_colocation_to_priority,
    apply_colocation_to_scores,
    colocation_effect,
    has_available_node,
    is_node_available,
)
from .readiness import ban_unready_nodes, ban_unstarted_nodes
from .utilization import ban_insufficient_capacity, compare_capacity, consume_capacity, release_capacity


def record_score_lines(ws: WorkingSet, rsc: Resource, label: str) -> None:
    """Append the resource's lines for `crm_simulate --show-scores`, if scores were requested."""
    if ws.score_lines is None or rsc.removed:
        return
    for index in sorted(rsc.allowed_node_scores, key=lambda i: ws.nodes[i].name):
        ws.score_lines.append(
            f"{label}: {rsc.id} allocation score on {ws.nodes[index].name}: {format_score(rsc.allowed_node_scores[index])}"
        )
    for child in rsc.children:
        record_score_lines(ws, child, label)


def assign_resource(
    ws: WorkingSet, rsc: Resource, preferred_node: Node | None = None, stop_if_fail: bool = True
) -> Node | None:
    """Assign a resource of any variant and return its node. A colocated group returns the node of its first member.

    The preferred node wins if no other node has a higher score. With `stop_if_fail`, a resource that gets no node is
    stopped.
    """
    return VARIANT_METHODS[rsc.kind].assign(ws, rsc, preferred_node, stop_if_fail)


def apply_colocation(
    ws: WorkingSet,
    dependent: Resource,
    primary: Resource,
    constraint: Colocation,
    for_dependent: bool,
) -> None:
    """Apply a colocation to the dependent's scores.

    With `for_dependent`, dispatch on the dependent's variant first; otherwise dispatch on the primary's variant.
    """
    if for_dependent:
        VARIANT_METHODS[dependent.kind].apply_colocation_as_dependent(ws, dependent, primary, constraint)
    else:
        VARIANT_METHODS[primary.kind].apply_colocation_as_primary(ws, dependent, primary, constraint)


def ignore_colocation(ws: WorkingSet, dependent: Resource, primary: Resource, constraint: Colocation) -> None:
    """Do nothing: when a clone or a bundle is the dependent, the colocation is applied to its instances."""


def sort_nodes(
    ws: WorkingSet, indexes: list[int], scores: dict[int, int] | None, active_node: Node | None
) -> list[int]:
    """Return the node indexes, best first: by score, then by load, then `active_node`, then by name."""
    nodes = ws.nodes
    strategy = ws.placement_strategy

    def sort_key(index: int) -> tuple[int, int, int, str]:
        node = nodes[index]
        score = scores[index] if scores is not None else node.base_score
        if not is_node_available(node):
            score = -INFINITY
        load = 0 if strategy == "minimal" else node.num_resources
        return (-score, load, 0 if node is active_node and strategy != "minimal" else 1, node.name)

    if strategy != "balanced":
        return sorted(indexes, key=sort_key)

    def compare(a: int, b: int) -> int:
        key_a, key_b = sort_key(a), sort_key(b)
        if key_a[0] != key_b[0]:
            return -1 if key_a[0] < key_b[0] else 1
        order = compare_capacity(nodes[a], nodes[b])
        if order:
            return order
        return (key_a > key_b) - (key_a < key_b)

    return sorted(indexes, key=functools.cmp_to_key(compare))


def unassign(ws: WorkingSet, rsc: Resource) -> None:
    """Undo the assignment of a resource and its children, and release the capacity that they used."""
    if rsc.children:
        for child in rsc.children:
            unassign(ws, child)
    previous_node = rsc.assigned_node
    rsc.provisional = True
    rsc.assigned_node = None
    if previous_node is None:
        return
    if rsc in previous_node.assigned_resources:
        previous_node.assigned_resources.remove(rsc)
    previous_node.num_resources -= 1
    release_capacity(ws, previous_node, rsc)


def set_assignment(
    ws: WorkingSet,
    rsc: Resource,
    node: Node | None,
    force: bool,
    stop_if_fail: bool,
    score: int = 0,
) -> None:
    """Assign a primitive to `node`, or to no node. With `force`, accept the node even if it is unavailable or has a
    negative score.
    """
    if (
        not force
        and node is not None
        and (score < 0 or not is_node_available(node))
        and not (node.is_guest and score >= 0 and can_guest_come_up(node))
    ):
        node = None
        if stop_if_fail:
            set_next_role(rsc, Role.STOPPED, "node availability")
    unassign(ws, rsc)
    rsc.provisional = False
    if node is None:
        if not stop_if_fail:
            return
        set_next_role(rsc, Role.STOPPED, "unable to assign")
        for action in rsc.actions:
            if action.task == "stop":
                action.flags &= ~OPTIONAL
            elif action.task == "start":
                action.flags &= ~RUNNABLE
            elif action.meta.get("interval", "0") != "0" and action.meta.get("op_target_rc") != "7":
                action.flags &= ~RUNNABLE
        return
    rsc.assigned_node = node
    rsc.assigned_score = score
    node.assigned_resources.append(rsc)
    node.num_resources += 1
    consume_capacity(ws, node, rsc)


def can_guest_come_up(node: Node) -> bool:
    """Return whether a guest node that is not online yet can run resources once its container has started."""
    return not node.standby and not node.maintenance


def assign_primitive(ws: WorkingSet, rsc: Resource, preferred_node: Node | None, stop_if_fail: bool) -> Node | None:
    if rsc.parent is not None and not rsc.parent.is_being_assigned and rsc.provisional and rsc.parent.provisional:
        assign_resource(ws, rsc.parent, preferred_node, stop_if_fail)
    if not rsc.provisional:
        return rsc.assigned_node
    if rsc.is_being_assigned:
        return None
    rsc.is_being_assigned = True
    _apply_colocations(ws, rsc)
    if rsc.next_role is Role.STOPPED:
        rsc.allowed_node_scores = {node.index: -INFINITY for node in ws.nodes}
        rsc.reasons.append(Reason(Cause.TARGET_ROLE, rsc.next_role_reason, -1, -INFINITY))
    elif rsc.next_role > rsc.role and not ws.has_quorum and ws.quorum_policy is QuorumPolicy.FREEZE:
        set_next_role(rsc, rsc.role, "no-quorum-policy=freeze")
    record_score_lines(ws, rsc, "pcmk__primitive_assign")
    if ws.fencing_enabled and not ws.have_fencing_device and not needs_no_fence_device(ws, rsc):
        rsc.managed = False
    if not rsc.managed:
        set_next_role(rsc, rsc.role, "unmanaged")
        rsc.reasons.append(Reason(Cause.UNMANAGED))
        set_assignment(ws, rsc, current_node(rsc), True, stop_if_fail)
    elif ws.stop_all:
        rsc.reasons.append(Reason(Cause.OPTION, "stop-all-resources"))
        set_assignment(ws, rsc, None, True, stop_if_fail)
    else:
        _assign_best_node(ws, rsc, preferred_node, stop_if_fail)
    rsc.is_being_assigned = False
    if rsc.is_remote_connection and not is_awaited_remote(ws, ws.node_by_name.get(rsc.id)):
        _on_connection_assigned(ws, rsc)
    return rsc.assigned_node


def _apply_colocations(ws: WorkingSet, rsc: Resource) -> None:
    """Apply the resource's colocations to its scores. Mandatory ones go first, so that as many as possible are
    satisfied.
    """
    as_dependent, as_primary = this_with_colocations(rsc), with_this_colocations(rsc)
    for mandatory in (True, False):
        for constraint in as_dependent:
            if constraint.mandatory is mandatory:
                _apply_this_with(ws, constraint, rsc)
        if mandatory and rsc.is_harmless:
            ban_unstarted_nodes(ws, rsc)
        for constraint in as_primary:
            if constraint.mandatory is mandatory:
                add_dependent_scores(ws, constraint, rsc)
    for constraint in as_primary:
        if constraint.score <= -INFINITY:
            _ban_from_dependent_node(rsc, constraint)


def _ban_from_dependent_node(rsc: Resource, constraint: Colocation) -> None:
    """Enforce a mandatory anti-colocation by banning the primary from the node to which its dependent is already
    assigned.

    The dependent is assigned before the primary only if the constraints form a cycle. Without this ban, both could end
    up on one node (docs/decisions/0112).
    """
    dependent = constraint.dependent
    if (
        dependent.kind is ResourceVariant.PRIMITIVE
        and not dependent.provisional
        and dependent.assigned_node is not None
        and constraint.dependent_role is constraint.primary_role is Role.UNKNOWN
        and constraint.node_attribute == "#uname"
        and dependent.assigned_node.index in rsc.allowed_node_scores
    ):
        rsc.allowed_node_scores[dependent.assigned_node.index] = -INFINITY


def _apply_this_with(ws: WorkingSet, constraint: Colocation, rsc: Resource) -> None:
    """Assign the primary if necessary, then apply the colocation to its dependent `rsc`.

    An optional anti-colocation, or a colocation of the promoted role, is undone if it leaves no node available.
    """
    saved_scores: dict[int, int] | None = None
    if constraint.dependent_role >= Role.PROMOTED or -INFINITY < constraint.score < 0:
        saved_scores = dict(rsc.allowed_node_scores)
    primary = constraint.primary
    if primary.provisional:
        assign_resource(ws, primary)
    # `ws.score_ledger` records the cause of each score change, if that was requested
    previous_scores = None if ws.score_ledger is None else dict(rsc.allowed_node_scores)
    apply_colocation(ws, rsc, primary, constraint, True)
    if saved_scores is not None and not has_available_node(ws, rsc.allowed_node_scores):
        rsc.allowed_node_scores = saved_scores
    if ws.score_ledger is not None and previous_scores is not None:
        ws.score_ledger.record_changes(rsc, Cause.COLOCATION, constraint, previous_scores)


def colocate_dependent_primitive(
    ws: WorkingSet, dependent: Resource, primary: Resource, constraint: Colocation
) -> None:
    """Apply a colocation whose dependent is a primitive, by dispatching on the primary's variant."""
    VARIANT_METHODS[primary.kind].apply_colocation_as_primary(ws, dependent, primary, constraint)


def colocate_with_primitive(ws: WorkingSet, dependent: Resource, primary: Resource, constraint: Colocation) -> None:
    """Apply a colocation whose primary is a primitive, to the dependent's node scores or to its promotion priority."""
    effect = colocation_effect(dependent, primary, constraint)
    if effect == ColocationEffect.LOCATION:
        apply_colocation_to_scores(ws, dependent, primary, constraint)
    elif effect == ColocationEffect.ROLE:
        apply_colocation_to_priority(dependent, primary, constraint)


def _assign_best_node(ws: WorkingSet, rsc: Resource, preferred_node: Node | None, stop_if_fail: bool) -> None:
    """Assign the primitive to the best allowed node that has enough capacity."""
    previous_scores = None if ws.score_ledger is None else dict(rsc.allowed_node_scores)
    emptiest_node = ban_insufficient_capacity(ws, rsc)
    if ws.score_ledger is not None and previous_scores is not None:
        ws.score_ledger.record_changes(rsc, Cause.UTILIZATION, None, previous_scores)
    if rsc.is_harmless:
        ban_unready_nodes(ws, rsc)
        ban_less_fit_nodes(ws, rsc)
    if preferred_node is None and emptiest_node is not None:
        preferred_node = emptiest_node
    allowed = rsc.allowed_node_scores
    nodes = ws.nodes
    sorted_indexes = sort_nodes(ws, list(allowed), allowed, current_node(rsc)) if allowed else []
    best_node: Node | None = None
    score = 0
    if preferred_node is not None:
        preferred_score = allowed.get(preferred_node.index)
        if preferred_score is not None and sorted_indexes and preferred_score >= 0:
            best_score = allowed[sorted_indexes[0]]
            if preferred_score >= best_score and is_node_available(preferred_node):
                best_node, score = preferred_node, preferred_score
    if best_node is None and sorted_indexes:
        index = sorted_indexes[0]
        best_node, score = nodes[index], allowed[index]
        clone = rsc.parent
        is_unique_instance = clone is not None and clone.kind is ResourceVariant.CLONE and clone.unique
        if not is_unique_instance and score > 0 and is_node_available(best_node):
            running_node = current_node(rsc)
            if running_node is not None and is_node_available(running_node):
                for other_index in sorted_indexes[1:]:
                    if allowed[other_index] != score:
                        break
                    if nodes[other_index] is running_node:
                        best_node = running_node
    set_assignment(ws, rsc, best_node, False, stop_if_fail, score)
    rsc.reasons.append(
        Reason(
            Cause.BEST if rsc.assigned_node is not None else Cause.NO_NODE,
            None,
            rsc.assigned_node.index if rsc.assigned_node is not None else -1,
            score,
        )
    )


def _on_connection_assigned(ws: WorkingSet, rsc: Resource) -> None:
    """Mark a remote node as online or as shutting down, depending on whether its connection resource will run."""
    remote_node = ws.node_by_name.get(rsc.id)
    if remote_node is None:
        return
    if rsc.assigned_node is not None and rsc.next_role is not Role.STOPPED:
        remote_node.online = remote_node.online or not is_fenced_remote(ws, remote_node)
        if remote_node.lacks_status_entry:  # the node was never seen
            remote_node.unclean = False
    else:
        remote_node.shutdown = True
