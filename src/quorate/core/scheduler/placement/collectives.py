# Derived from Pacemaker: lib/pacemaker/pcmk_sched_group.c, pcmk_sched_clone.c, pcmk_sched_bundle.c.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""Assigns groups, clones and bundles to nodes, member by member, and applies the colocations that involve them.

The scheduler calls these functions through `VARIANT_METHODS`, its dispatch table by resource variant.
"""

from __future__ import annotations

import functools

from quorate.model.values import INFINITY

from ..constraints.colocations import add_colocation, this_with_colocations, with_this_colocations
from ..facts.activity import set_next_role
from ..working_set import BundleReplica, Colocation, Node, Resource, ResourceVariant, Role, WorkingSet
from ..working_set.parts import containers_of, is_blocked, is_colocated, is_interleaved, replicas_of, sole_node
from . import assignment
from .colocations import add_dependent_scores, colocation_attribute
from .criteria import check_migration_threshold
from .instances import (
    assign_all_to_no_node,
    assign_instances,
    compare_instances,
    find_compatible_instance,
    restrict_to_matching_nodes,
)
from .promotable import (
    add_promotion_scores,
    apply_role_colocation_to_priority,
    apply_role_colocation_to_scores,
    choose_promoted_instances,
)


def assign_group(ws: WorkingSet, group: Resource, preferred_node: Node | None, stop_if_fail: bool) -> Node | None:
    """Assign the members in order.

    Return the first assigned member's node if the group is colocated, otherwise None.
    """
    if not group.provisional:
        return group.assigned_node
    if group.is_being_assigned:
        return None
    if not group.children:
        group.provisional = False
        return None
    group.is_being_assigned = True
    group.role = group.children[0].role
    assignment.record_score_lines(ws, group, "pcmk__group_assign")
    first_node: Node | None = None
    for member in group.children:
        node = assignment.assign_resource(ws, member, preferred_node, stop_if_fail)
        if first_node is None:
            first_node = node
    set_next_role(group, group.children[0].next_role, "first group member")
    group.is_being_assigned = False
    group.provisional = False
    group.assigned_node = None
    return first_node if is_colocated(group) else None


def colocate_dependent_group(
    ws: WorkingSet,
    dependent: Resource,
    primary: Resource,
    constraint: Colocation,
) -> None:
    """Apply a colocation whose dependent is a group.

    If the members are colocated, it applies to the first member. Otherwise an optional colocation applies to every
    member, and a mandatory one is ignored.
    """
    if not dependent.children:
        return
    if is_colocated(dependent):
        assignment.apply_colocation(ws, dependent.children[0], primary, constraint, False)
        return
    if constraint.score >= INFINITY:
        return
    for member in dependent.children:
        assignment.apply_colocation(ws, member, primary, constraint, False)


def colocate_with_group(
    ws: WorkingSet,
    dependent: Resource,
    primary: Resource,
    constraint: Colocation,
) -> None:
    """Apply a colocation whose primary is a group.

    If the members are colocated, a mandatory colocation refers to the last member and an optional one to the first.
    Otherwise an optional colocation refers to every member, and a mandatory one is ignored.
    """
    if primary.provisional or not primary.children:
        return
    if is_colocated(primary):
        assignment.apply_colocation(
            ws, dependent, primary.children[-1 if constraint.score >= INFINITY else 0], constraint, False
        )
        return
    if constraint.score >= INFINITY:
        return
    for member in primary.children:
        assignment.apply_colocation(ws, dependent, member, constraint, False)


def assign_clone(ws: WorkingSet, clone: Resource, preferred_node: Node | None, stop_if_fail: bool) -> None:
    """Assign the clone's instances to nodes and, if it is promotable, choose the ones to promote."""
    if not clone.provisional or clone.is_being_assigned:
        return
    clone.is_being_assigned = True
    if clone.promotable:
        add_promotion_scores(ws, clone)
    for constraint in this_with_colocations(clone):
        assignment.assign_resource(ws, constraint.primary, preferred_node, stop_if_fail)
    for constraint in with_this_colocations(clone):
        add_dependent_scores(ws, constraint, clone)
    assignment.record_score_lines(ws, clone, "pcmk__clone_assign")
    clone_info = clone.clone
    assert clone_info is not None
    sorted_instances = sorted(clone.children, key=functools.cmp_to_key(functools.partial(compare_instances, ws)))
    clone.children = sorted_instances
    assign_instances(ws, clone, sorted_instances, clone_info.clone_max, clone_info.clone_node_max)
    if clone.promotable:
        choose_promoted_instances(ws, clone)
    clone.provisional = False
    clone.is_being_assigned = False


def colocate_with_clone(ws: WorkingSet, dependent: Resource, primary: Resource, constraint: Colocation) -> None:
    """Apply a colocation whose primary is a clone."""
    if primary.provisional:
        return
    if primary.promotable and constraint.primary_role is not Role.UNKNOWN:
        if dependent.provisional:
            apply_role_colocation_to_scores(ws, primary, dependent, constraint)
            return
        if constraint.dependent_role is Role.PROMOTED:
            apply_role_colocation_to_priority(primary, dependent, constraint)
            return
    # A mandatory anti-colocation applies to every instance, not only to the interleaved one. Pacemaker differs: it lets
    # interleaved clones share a node (docs/decisions/0112).
    if constraint.score > -INFINITY and _can_interleave(dependent, constraint):
        instance = find_compatible_instance(ws, dependent, primary, False)
        if instance is not None:
            assignment.apply_colocation(ws, dependent, instance, constraint, True)
        elif constraint.score >= INFINITY:
            assignment.set_assignment(
                ws, dependent, None, True, True
            ) if dependent.kind is ResourceVariant.PRIMITIVE else (assign_all_to_no_node(ws, dependent))
        return
    if constraint.score >= INFINITY:
        scores_by_attribute_value: dict[str | None, int] = {}
        for instance in primary.children:
            node = sole_node(instance, False)
            if node is not None and not is_blocked(instance):
                scores_by_attribute_value.setdefault(colocation_attribute(node, constraint.node_attribute, primary), 0)
        restrict_to_matching_nodes(ws, dependent, constraint, scores_by_attribute_value)
        return
    for instance in primary.children:
        assignment.apply_colocation(ws, dependent, instance, constraint, False)


def _can_interleave(dependent: Resource, constraint: Colocation) -> bool:
    """Return whether the colocation is interleaved, which pairs each instance with the other clone's instance on the
    same node.
    """
    configured_dependent = constraint.dependent
    clone = (
        configured_dependent.enclosing_clone
        if configured_dependent.kind is not ResourceVariant.CLONE
        else configured_dependent
    )
    if clone is None and configured_dependent.kind is not ResourceVariant.BUNDLE:
        return False
    if constraint.primary.kind not in (ResourceVariant.CLONE, ResourceVariant.BUNDLE):
        return False
    top = dependent.top
    if top.kind is not ResourceVariant.CLONE or not is_interleaved(constraint.dependent):
        return False
    dependent_per_node = _instances_per_node(constraint.dependent)
    primary_per_node = _instances_per_node(constraint.primary)
    return dependent_per_node == primary_per_node


def _instances_per_node(rsc: Resource) -> int:
    if rsc.clone is not None:
        return rsc.clone.clone_node_max
    if rsc.bundle is not None:
        return rsc.bundle.replicas_per_host
    return 1


def assign_bundle(ws: WorkingSet, bundle: Resource, preferred_node: Node | None, stop_if_fail: bool) -> None:
    """Assign the bundle's containers, then the other parts of each replica, then the bundled clone."""
    bundle_info = bundle.bundle
    assert bundle_info is not None
    if bundle.is_being_assigned:
        return
    assignment.record_score_lines(ws, bundle, "pcmk__bundle_assign")
    if not bundle.provisional:
        return
    bundle.is_being_assigned = True
    containers = sorted(containers_of(bundle), key=functools.cmp_to_key(functools.partial(compare_instances, ws)))
    assign_instances(ws, bundle, containers, bundle_info.replicas_max, bundle_info.replicas_per_host)
    for replica in bundle_info.replicas:
        _assign_replica(ws, replica, preferred_node, stop_if_fail)
    clone = bundle_info.child
    if clone is not None:
        bundle_nodes = {replica.node.index for replica in bundle_info.replicas if replica.node is not None}
        for index in clone.allowed_node_scores:
            clone.allowed_node_scores[index] = 0 if index in bundle_nodes else -INFINITY
        assignment.assign_resource(ws, clone, preferred_node, stop_if_fail)
    bundle.is_being_assigned = False
    bundle.provisional = False


def _assign_replica(ws: WorkingSet, replica: BundleReplica, preferred_node: Node | None, stop_if_fail: bool) -> None:
    if replica.ip is not None:
        assignment.assign_resource(ws, replica.ip, preferred_node, stop_if_fail)
    host = replica.container.assigned_node
    if replica.remote is not None:
        if host is not None and host.is_remote_or_guest and host.remote_resource is not None:
            add_colocation(ws, "#replica-remote-with-host-remote", replica.remote, host.remote_resource, INFINITY)
            replica.remote.this_with_cache = None
            host.remote_resource.with_this_cache = None
        assignment.assign_resource(ws, replica.remote, preferred_node, stop_if_fail)
    child = replica.child
    if child is None:
        return
    for index in child.allowed_node_scores:
        node = ws.nodes[index]
        if node is not replica.node:
            child.allowed_node_scores[index] = -INFINITY
        elif check_migration_threshold(ws, child, node) is None:
            child.allowed_node_scores[index] = INFINITY
    assert child.parent is not None
    child.parent.is_being_assigned = True
    assignment.assign_resource(ws, child, replica.node, stop_if_fail)
    child.parent.is_being_assigned = False


def colocate_with_bundle(ws: WorkingSet, dependent: Resource, primary: Resource, constraint: Colocation) -> None:
    """Apply a colocation whose primary is a bundle."""
    if primary.provisional:
        return
    if constraint.dependent.kind > ResourceVariant.GROUP:
        instance = find_compatible_instance(ws, dependent, primary, False)
        if instance is not None:
            assignment.apply_colocation(ws, dependent, instance, constraint, True)
        elif constraint.score >= INFINITY and dependent.kind is ResourceVariant.PRIMITIVE:
            assignment.set_assignment(ws, dependent, None, True, True)
        return
    scores_by_attribute_value: dict[str | None, int] = {}
    for replica in replicas_of(primary):
        if constraint.score < INFINITY:
            assignment.apply_colocation(ws, dependent, replica.container, constraint, False)
            continue
        host = replica.container.assigned_node
        if host is None or replica.container.blocked:
            continue
        if constraint.primary_role >= Role.PROMOTED and (
            replica.child is None or replica.child.next_role < Role.PROMOTED
        ):
            continue
        scores_by_attribute_value.setdefault(colocation_attribute(host, constraint.node_attribute, primary), 0)
    if constraint.score >= INFINITY:
        restrict_to_matching_nodes(ws, dependent, constraint, scores_by_attribute_value)
