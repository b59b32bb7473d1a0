# Derived from Pacemaker: lib/pacemaker/pcmk_sched_primitive.c, pcmk_sched_group.c, pcmk_sched_clone.c,
# pcmk_sched_bundle.c.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""Adds the implicit orderings and colocations that follow from a resource's own structure, with one function for each
resource variant.
"""

from __future__ import annotations

from itertools import takewhile

from quorate.model.addresses.reports import ADDRESS_AGENT
from quorate.model.values import INFINITY

from ..facts.fencing import fence_action
from ..facts.in_flight import pending_operations
from ..facts.nodes import is_quorate_cib
from ..working_set import Action, Node, Requires, Resource, Role, WorkingSet
from ..working_set.actions import cluster_action, op_key
from ..working_set.parts import VARIANT_METHODS, guest_connection_in, is_colocated, is_ordered
from ..working_set.terms import (
    FIRST_IMPLIES_SAME_NODE_THEN,
    FIRST_IMPLIES_THEN,
    FIRST_IMPLIES_THEN_GRAPHED,
    GUEST_ALLOWED,
    IF_ON_SAME_NODE,
    IF_ON_SAME_NODE_OR_TARGET,
    INTERMEDIATE_STOP,
    OPTIONAL,
    ORDERED,
    PROMOTED_THEN_IMPLIES_FIRST,
    PSEUDO,
    RUNNABLE,
    THEN_CANCELS_FIRST,
    THEN_IMPLIES_FIRST,
    THEN_IMPLIES_FIRST_GRAPHED,
    UNRUNNABLE_FIRST_BLOCKS,
)
from .colocations import add_colocation
from .orders import add_ordering, order_starts, order_stops, order_tasks


def add_internal_constraints(ws: WorkingSet, rsc: Resource) -> None:
    """Add the orderings and colocations that the resource's own structure implies."""
    VARIANT_METHODS[rsc.kind].internal_constraints(ws, rsc)


def add_primitive_constraints(ws: WorkingSet, rsc: Resource) -> None:
    if not rsc.managed:
        return
    order_tasks(ws, rsc, "stop", rsc, "start", ORDERED | FIRST_IMPLIES_THEN | INTERMEDIATE_STOP)
    if rsc.top.promotable or rsc.role > Role.UNPROMOTED:
        order_tasks(ws, rsc, "demote", rsc, "stop", PROMOTED_THEN_IMPLIES_FIRST)
        order_tasks(ws, rsc, "start", rsc, "promote", UNRUNNABLE_FIRST_BLOCKS)
        if rsc.role is Role.PROMOTED and is_quorate_cib(ws):  # A restart that an ordering causes ends promoted too.
            order_tasks(ws, rsc, "demote", rsc, "promote", FIRST_IMPLIES_THEN)
    order_tasks(ws, rsc, "lrm_delete", rsc, "monitor", IF_ON_SAME_NODE | THEN_CANCELS_FIRST)
    needs_unfencing = not rsc.is_fencing_device and ws.enable_unfencing and rsc.requires is Requires.UNFENCING
    if needs_unfencing:
        for index in sorted(rsc.allowed_node_scores):
            order_restart_vs_unfence(ws, rsc, ws.nodes[index])
    if rsc.utilization and ws.placement_strategy != "default":
        create_utilization_constraints(ws, rsc)
    if rsc.container is not None:
        _add_container_constraints(ws, rsc, rsc.container)
    if rsc.is_remote_connection or rsc.is_fencing_device:
        avoid_remote_nodes(ws, rsc)


def can_run_on_remote_node(container: Resource) -> bool:
    """Return whether a container may run on a remote node. A bundle's container may; a guest's virtual machine may not."""
    return container.use_container_ip or container.is_bundled


def avoid_remote_nodes(ws: WorkingSet, rsc: Resource) -> None:
    for index in rsc.allowed_node_scores:
        if ws.nodes[index].remote_resource is not None:
            rsc.allowed_node_scores[index] = -INFINITY


def _add_container_constraints(ws: WorkingSet, rsc: Resource, container: Resource) -> None:
    connection: Resource | None = None
    if rsc.is_remote_connection:
        if not can_run_on_remote_node(container):
            avoid_remote_nodes(ws, container)
        order_tasks(ws, container, "monitor", rsc, "stop", ORDERED)
    elif container.is_remote_connection:
        connection = container
    else:
        connection = guest_connection_in(container)
    if connection is not None:
        for index in rsc.allowed_node_scores:
            if ws.nodes[index].remote_resource is not connection:
                rsc.allowed_node_scores[index] = -INFINITY
        return
    order_tasks(ws, container, "start", rsc, "start", FIRST_IMPLIES_THEN | UNRUNNABLE_FIRST_BLOCKS)
    order_tasks(ws, rsc, "stop", container, "stop", THEN_IMPLIES_FIRST)
    score = 10_000 if can_run_on_remote_node(container) else INFINITY
    add_colocation(ws, "#resource-with-container", rsc, container, score, influence=True)


def order_restart_vs_unfence(ws: WorkingSet, rsc: Resource, node: Node) -> None:
    """Order the resource's stop before the node's unfencing, and its start after it."""
    unfence = fence_action(ws, node, "on", True, None)
    add_ordering(ws, rsc, op_key(rsc.id, "stop"), None, None, None, unfence, ORDERED | IF_ON_SAME_NODE)
    add_ordering(
        ws, None, None, unfence, rsc, op_key(rsc.id, "start"), None, FIRST_IMPLIES_SAME_NODE_THEN | IF_ON_SAME_NODE
    )


def _load_stopped_action(ws: WorkingSet, node: Node) -> Action:
    """Return the pseudo-action that completes when all resources that leave the node have stopped."""
    key = f"load_stopped_{node.name}"
    action = cluster_action(ws, key, key, None, True)
    action.flags |= PSEUDO | RUNNABLE
    action.flags &= ~OPTIONAL
    action.load_node = node
    return action


def create_utilization_constraints(ws: WorkingSet, rsc: Resource) -> None:
    """Order stops before starts and migrations on each node, so that capacity is freed before it is used."""
    targets = (pending.migration_target(ws) for pending in pending_operations(ws) if pending.rsc is rsc)
    sources = rsc.dangling_migration_nodes if is_quorate_cib(ws) else ()
    for node in (*rsc.running_on, *sources, *filter(None, targets)):
        add_ordering(
            ws, rsc, op_key(rsc.id, "stop"), None, None, None, _load_stopped_action(ws, node), IF_ON_SAME_NODE_OR_TARGET
        )
    for node in ws.ordered_nodes:
        if node.index not in rsc.allowed_node_scores:
            continue
        gate = _load_stopped_action(ws, node)
        for task in ("start", "migrate_to"):
            add_ordering(ws, None, None, gate, rsc, op_key(rsc.id, task), None, IF_ON_SAME_NODE_OR_TARGET)


def add_group_constraints(ws: WorkingSet, group: Resource) -> None:
    order_tasks(ws, group, "stopped", group, "start", ORDERED)
    order_tasks(ws, group, "start", group, "running", UNRUNNABLE_FIRST_BLOCKS)
    order_tasks(ws, group, "stop", group, "stopped", UNRUNNABLE_FIRST_BLOCKS)
    is_group_ordered, is_group_colocated = is_ordered(group), is_colocated(group)
    promotable = group.top.promotable
    previous: Resource | None = None
    last_active: Resource | None = None
    address_count = _count_leading_addresses(ws, group)
    for position, member in enumerate(group.children):
        add_internal_constraints(ws, member)
        stop_flags = THEN_IMPLIES_FIRST_GRAPHED
        stopped_flags = FIRST_IMPLIES_THEN_GRAPHED
        if previous is None:
            if is_group_ordered:
                stop_flags |= ORDERED
                stopped_flags |= FIRST_IMPLIES_THEN
        elif is_group_colocated:
            add_colocation(ws, "#group-members", member, previous, INFINITY, influence=member.critical)
        started_flags = UNRUNNABLE_FIRST_BLOCKS | FIRST_IMPLIES_THEN | FIRST_IMPLIES_THEN_GRAPHED
        if promotable:
            order_tasks(ws, group, "demote", member, "demote", stop_flags)
            order_tasks(ws, member, "demote", group, "demoted", stopped_flags)
            order_tasks(ws, member, "promote", group, "promoted", started_flags)
            order_tasks(ws, group, "promote", member, "promote", THEN_IMPLIES_FIRST_GRAPHED)
        order_stops(ws, group, member, stop_flags)
        order_tasks(ws, member, "stop", group, "stopped", stopped_flags)
        order_starts(ws, group, member, THEN_IMPLIES_FIRST_GRAPHED)
        order_tasks(ws, member, "start", group, "running", started_flags)
        if not is_group_ordered:
            unordered_start_flags = UNRUNNABLE_FIRST_BLOCKS | THEN_IMPLIES_FIRST_GRAPHED
            order_starts(ws, group, member, unordered_start_flags)
            if promotable:
                order_tasks(ws, group, "promote", member, "promote", unordered_start_flags)
        elif previous is None:
            order_starts(ws, group, member, ORDERED)
            if promotable:
                order_tasks(ws, group, "promote", member, "promote", ORDERED)
        else:
            if position < address_count:
                predecessors = group.children[:1]
            elif position == address_count:
                predecessors = group.children[1:position] or [previous]
            else:
                predecessors = [previous]
            for predecessor in predecessors:
                _order_members(ws, predecessor, member)
        if member.running_on:
            if (
                is_group_ordered
                and previous is not None
                and not previous.running_on
                and last_active is not None
                and (last_active.running_on)
            ):
                order_stops(ws, member, last_active, ORDERED)
            last_active = member
        previous = member


def _order_members(ws: WorkingSet, previous: Resource, member: Resource) -> None:
    order_starts(ws, previous, member, FIRST_IMPLIES_THEN | UNRUNNABLE_FIRST_BLOCKS)
    # A guest that has not left yet keeps running if the one before it returns from a begun migration.
    is_split = member.migratable and ws.counts_guests_as_arrived and previous.id in ws.begun_migrations
    order_stops(ws, member, previous, ORDERED | (THEN_IMPLIES_FIRST if is_split else INTERMEDIATE_STOP))
    if member.running_on and not previous.running_on:
        order_tasks(ws, member, "stop", previous, "start", THEN_IMPLIES_FIRST | UNRUNNABLE_FIRST_BLOCKS)
    if member.top.promotable:
        order_tasks(ws, previous, "promote", member, "promote", FIRST_IMPLIES_THEN | UNRUNNABLE_FIRST_BLOCKS)
        order_tasks(ws, member, "demote", previous, "demote", ORDERED)


def _count_leading_addresses(ws: WorkingSet, group: Resource) -> int:
    """Count the harmless addresses with which the group begins, unless `ordered` is set explicitly.

    They do not need each other, so all of them follow the first directly, and the next member follows them all.
    The count is 0 if a constraint orders one but the first, because it relies on the group's order for the others.
    """
    if "ordered" in group.meta:
        return 0
    addresses = list(takewhile(lambda member: member.is_harmless and member.agent == ADDRESS_AGENT, group.children))
    followers = set(addresses[1:])
    if followers and any(order.first_rsc in followers or order.then_rsc in followers for order in ws.orderings):
        return 0
    return len(addresses)


def add_clone_constraints(ws: WorkingSet, clone: Resource) -> None:
    order_tasks(ws, clone, "stopped", clone, "start", ORDERED)
    order_tasks(ws, clone, "start", clone, "running", UNRUNNABLE_FIRST_BLOCKS)
    order_tasks(ws, clone, "stop", clone, "stopped", UNRUNNABLE_FIRST_BLOCKS)
    if clone.promotable:
        order_tasks(ws, clone, "demoted", clone, "stop", ORDERED)
        order_tasks(ws, clone, "running", clone, "promote", UNRUNNABLE_FIRST_BLOCKS)
    assert clone.clone is not None
    instances = clone.children
    if clone.clone.ordered:
        instances = sorted(instances, key=lambda child: child.instance_number)
        clone.children = instances
    earlier_instances: list[Resource] = []
    for instance in instances:
        add_internal_constraints(ws, instance)
        order_starts(ws, clone, instance, UNRUNNABLE_FIRST_BLOCKS | THEN_IMPLIES_FIRST_GRAPHED)
        order_tasks(ws, instance, "start", clone, "running", FIRST_IMPLIES_THEN_GRAPHED)
        order_stops(ws, clone, instance, THEN_IMPLIES_FIRST_GRAPHED)
        order_tasks(ws, instance, "stop", clone, "stopped", FIRST_IMPLIES_THEN_GRAPHED)
        if clone.clone.ordered:
            # Order it after all earlier instances, because one without an action would break a simple chain.
            for previous in earlier_instances:
                order_starts(ws, previous, instance, ORDERED)
                order_stops(ws, instance, previous, ORDERED)
            earlier_instances.append(instance)
    if clone.promotable:
        order_promotions(ws, clone)


_PROMOTION_ORDERINGS = (  # The (first, then) orderings between the clone's own pseudo-actions.
    ("stopped", "start"),
    ("stopped", "promote"),
    ("demoted", "stop"),
    ("demoted", "start"),
    ("demoted", "promote"),
    ("running", "promote"),
    ("promote", "promoted"),
    ("demote", "demoted"),
)


def order_promotions(ws: WorkingSet, clone: Resource) -> None:
    for first, then in _PROMOTION_ORDERINGS:
        order_tasks(ws, clone, first, clone, then, UNRUNNABLE_FIRST_BLOCKS if then.endswith("moted") else ORDERED)
    assert clone.clone is not None
    is_ordered_clone = clone.clone.ordered
    previous: Resource | None = None
    for instance in clone.children:
        order_tasks(ws, instance, "demote", instance, "promote", ORDERED)
        for task in ("promote", "demote"):
            order_tasks(ws, clone, task, instance, task, THEN_IMPLIES_FIRST_GRAPHED)
            order_tasks(ws, instance, task, clone, f"{task}d", FIRST_IMPLIES_THEN_GRAPHED)
        if is_ordered_clone and previous is not None:
            order_tasks(ws, previous, "promote", instance, "promote", ORDERED)
            order_tasks(ws, instance, "demote", previous, "demote", ORDERED)
        previous = instance


def add_bundle_constraints(ws: WorkingSet, bundle: Resource) -> None:
    bundle_info = bundle.bundle
    assert bundle_info is not None
    clone = bundle_info.child
    if clone is not None:
        task_pairs = [("start", "running"), ("stop", "stopped")]
        if clone.promotable:
            task_pairs += [("promote", "promoted"), ("demote", "demoted")]
        for task, completion in task_pairs[:2]:
            order_tasks(ws, bundle, task, clone, task, THEN_IMPLIES_FIRST_GRAPHED)
            order_tasks(ws, clone, completion, bundle, completion, FIRST_IMPLIES_THEN_GRAPHED)
        add_internal_constraints(ws, clone)
        if clone.promotable:
            for first, then in (
                ("stopped", "start"),
                ("stopped", "promote"),
                ("demoted", "stop"),
                ("demoted", "start"),
                ("demoted", "promote"),
                ("running", "promote"),
                ("demote", "demoted"),
            ):
                order_tasks(ws, bundle, first, bundle, then, ORDERED)
        for task, completion in task_pairs[2:]:
            order_tasks(ws, bundle, task, clone, task, THEN_IMPLIES_FIRST_GRAPHED)
            order_tasks(ws, clone, completion, bundle, completion, FIRST_IMPLIES_THEN_GRAPHED)
    for replica in bundle_info.replicas:
        container = replica.container
        add_internal_constraints(ws, container)
        order_starts(ws, bundle, container, UNRUNNABLE_FIRST_BLOCKS | THEN_IMPLIES_FIRST_GRAPHED)
        if replica.child is not None:
            order_stops(ws, bundle, replica.child, THEN_IMPLIES_FIRST_GRAPHED)
        order_stops(ws, bundle, container, THEN_IMPLIES_FIRST_GRAPHED)
        order_tasks(ws, container, "start", bundle, "running", FIRST_IMPLIES_THEN_GRAPHED)
        order_tasks(ws, container, "stop", bundle, "stopped", FIRST_IMPLIES_THEN_GRAPHED)
        if replica.ip is not None:
            add_internal_constraints(ws, replica.ip)
            order_starts(ws, replica.ip, container, UNRUNNABLE_FIRST_BLOCKS | GUEST_ALLOWED)
            order_stops(ws, container, replica.ip, THEN_IMPLIES_FIRST | GUEST_ALLOWED)
            add_colocation(ws, "#ip-with-container", replica.ip, container, INFINITY)
        if replica.remote is not None:
            add_internal_constraints(ws, replica.remote)
