# Derived from Pacemaker: lib/pacemaker/pcmk_sched_instances.c, pcmk_sched_group.c, pcmk_sched_clone.c,
# pcmk_sched_bundle.c.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""The scheduler's actions for collective resources (groups, clones and bundles).

A collective has pseudo-actions that represent the actions of all its members. This module creates them, derives their
flags from those of the members, and orders the instances of interleaved clones. A task is the name of an operation,
such as "start".
"""

from __future__ import annotations

from typing import Protocol

from quorate.model.values import INFINITY

from ..constraints.new_actions import new_action, pseudo_action
from ..facts.nodes import is_quorate_cib
from ..placement import assignment
from ..placement.instances import assign_all_to_no_node, find_compatible_instance
from ..working_set import Action, Node, Resource, WorkingSet
from ..working_set.actions import find_action, op_key, order_actions, split_key
from ..working_set.parts import (
    VARIANT_METHODS,
    assigned_nodes,
    containers_of,
    instances_of,
    is_interleaved,
    resource_in_container,
)
from ..working_set.terms import (
    BUNDLE,
    CLONE,
    COMPLETION_PSEUDO_ACTIONS,
    FIRST_IMPLIES_THEN,
    MIGRATABLE,
    OPTIONAL,
    PRIMITIVE,
    PSEUDO,
    RUNNABLE,
    UNRUNNABLE_FIRST_BLOCKS,
)
from .notifications import create_promotion_notifiers, create_start_stop_notifiers

# Bits that describe what an instance does in this transition.
STARTING, STOPPING, ACTIVE, RESTARTING = 1, 2, 4, 8


def create_actions(ws: WorkingSet, rsc: Resource) -> None:
    """Create all actions that the placement of the resource requires."""
    VARIANT_METHODS[rsc.kind].create_actions(ws, rsc)  # `VARIANT_METHODS` holds the functions for each resource variant


def action_flags(rsc: Resource, action: Action, node: Node | None) -> int:
    """Return the effective flags of an action. For a collective, they are derived from its members' actions."""
    return VARIANT_METHODS[rsc.kind].action_flags(rsc, action, node)


def primitive_flags(rsc: Resource, action: Action, node: Node | None) -> int:
    return action.flags


def clone_flags(clone: Resource, action: Action, node: Node | None) -> int:
    return _collective_flags(clone.children, action, node)


_TASK_BY_COMPLETION = {completion: task for task, completion in COMPLETION_PSEUDO_ACTIONS.items()}


def _member_task(action: Action) -> str:
    """Return the members' task that a collective's action stands for.

    For example, "running" and a notification about a start both give "start".
    """
    task = _announced_task(action)
    return _TASK_BY_COMPLETION.get(task, task)


def _announced_task(action: Action) -> str:
    """Return the task that a notification announces, or the task of any other action."""
    if action.task not in ("notify", "notified"):
        return action.task
    return split_key(action.key)[1].rpartition("_")[2]


def _find_member_action(member: Resource, task: str, node: Node | None) -> Action | None:
    """Return the member's action on the node, or on any. The start of a member that has no node is on none."""
    action = find_action(member, None, task, node)
    return None if action is None or (node is not None and action.node is None) else action


def group_flags(group_rsc: Resource, action: Action, node: Node | None) -> int:
    """Return the flags of a group's action as its members' actions determine them. The action itself may become
    required or unrunnable.
    """
    flags = OPTIONAL | RUNNABLE | PSEUDO
    task = _member_task(action)
    for member in group_rsc.children:
        member_action = _find_member_action(member, task, node)
        if member_action is not None:
            member_flags = (
                member_action.flags if member.kind is PRIMITIVE else action_flags(member, member_action, node)
            )
            if flags & OPTIONAL and not member_flags & OPTIONAL:
                flags &= ~OPTIONAL
                action.flags &= ~OPTIONAL
            if task != action.task and flags & RUNNABLE and not member_flags & RUNNABLE:
                flags &= ~RUNNABLE
                action.flags &= ~RUNNABLE
        elif task not in ("stop", "demote"):
            flags &= ~RUNNABLE
    return flags


def _collective_flags(instances: list[Resource], action: Action, node: Node | None) -> int:
    """Return the flags of a clone's or bundle's action: required if any instance's is, and runnable if any instance's
    is.
    """
    flags = OPTIONAL | RUNNABLE | PSEUDO
    # A group has its own completion action; a primitive is complete when the task itself is.
    task = _member_task(action) if not instances or instances[0].kind is PRIMITIVE else _announced_task(action)
    any_runnable = False
    for instance in instances:
        instance_action = _find_member_action(instance, task, node if instance.kind is PRIMITIVE else None)
        if instance_action is None:
            continue
        instance_flags = (
            instance_action.flags if instance.kind is PRIMITIVE else action_flags(instance, instance_action, node)
        )
        if flags & OPTIONAL and not instance_flags & OPTIONAL:
            flags &= ~OPTIONAL
            action.flags &= ~OPTIONAL
        if instance_flags & RUNNABLE:
            any_runnable = True
    if not any_runnable:
        flags &= ~RUNNABLE
        if node is None:
            action.flags &= ~RUNNABLE
    return flags


def create_group_actions(ws: WorkingSet, group: Resource) -> None:
    for member in group.children:
        create_actions(ws, member)
    tasks = ["start", "running", "stop", "stopped"]
    if group.parent is not None and group.top.promotable:
        tasks += ["demote", "demoted", "promote", "promoted"]
    for task in tasks:
        action = new_action(ws, group, op_key(group.id, task), task, None, True)
        action.flags |= PSEUDO | RUNNABLE


def create_clone_actions(ws: WorkingSet, clone: Resource) -> None:
    _create_instance_actions(ws, clone, clone.children)
    if clone.promotable:
        _create_promotions(ws, clone)


def _create_instance_actions(
    ws: WorkingSet,
    collective: Resource,
    instances: list[Resource],
    has_instance_actions: bool = False,
) -> None:
    state = 0
    for instance in instances:
        if not has_instance_actions:
            create_actions(ws, instance)
        state |= _instance_state(instance)
    start = pseudo_action(ws, collective, "start", not state & STARTING, True)
    started = pseudo_action(ws, collective, "running", not state & STARTING, False)
    if state & (ACTIVE | STARTING):
        started.flags |= RUNNABLE
    else:
        started.flags &= ~RUNNABLE
    stop = pseudo_action(ws, collective, "stop", not state & STOPPING, True)
    stopped = pseudo_action(ws, collective, "stopped", not state & STOPPING, True)
    if not state & RESTARTING:
        stop.flags |= MIGRATABLE
    if collective.kind is CLONE:
        create_start_stop_notifiers(ws, collective, start, started, stop, stopped)


def _instance_state(rsc: Resource) -> int:
    """Return the bits `STARTING`, `STOPPING`, `ACTIVE` and `RESTARTING` that apply to the resource or its members."""
    if rsc.children:
        state = 0
        for child in rsc.children:
            state |= _instance_state(child)
        return state
    state = ACTIVE if rsc.running_on else 0
    for action in rsc.actions:
        if action.flags & OPTIONAL:
            continue
        if action.task == "start" and action.flags & RUNNABLE:
            state |= STARTING
        elif action.task == "stop" and action.flags & (PSEUDO | RUNNABLE):
            state |= STOPPING
    if state & STARTING and state & STOPPING:
        state |= RESTARTING
    return state


def _has_required_action(rsc: Resource, task: str, flags: int) -> bool:
    """Return whether anything in `rsc` has a required action for `task` (promote or demote) with one of `flags`."""
    return any(
        action.task == task and action.flags & flags and not action.flags & OPTIONAL for action in rsc.actions
    ) or any(_has_required_action(child, task, flags) for child in rsc.children)


def _create_promotions(ws: WorkingSet, clone: Resource) -> None:
    for instance in clone.children:
        create_actions(ws, instance)
    pseudo_actions = []
    for task, completion, flags in (("promote", "promoted", RUNNABLE), ("demote", "demoted", RUNNABLE | PSEUDO)):
        is_optional = not any(_has_required_action(instance, task, flags) for instance in clone.children)
        begin, end = (pseudo_action(ws, clone, name, is_optional, True) for name in (task, completion))
        end.synapse_priority = INFINITY
        pseudo_actions += [begin, end]
    create_promotion_notifiers(ws, clone, *pseudo_actions)
    for instance in clone.children:
        # The instance's own priority only served to choose which ones to promote.
        instance.priority = clone.priority


def create_bundle_actions(ws: WorkingSet, bundle: Resource) -> None:
    bundle_info = bundle.bundle
    assert bundle_info is not None
    for replica in bundle_info.replicas:
        for part in (replica.ip, replica.container, replica.remote):
            if part is not None:
                create_actions(ws, part)
    _create_instance_actions(ws, bundle, containers_of(bundle), has_instance_actions=True)
    clone = bundle_info.child
    if clone is None:
        return
    create_actions(ws, clone)
    if clone.promotable:
        for task in ("promote", "promoted", "demote", "demoted"):
            action = pseudo_action(ws, bundle, task, True, True)
            if task.endswith("ed"):
                action.synapse_priority = INFINITY


def bundle_flags(bundle: Resource, action: Action, node: Node | None) -> int:
    bundle_info = bundle.bundle
    assert bundle_info is not None
    if bundle_info.child is not None and (
        _member_task(action) in ("promote", "demote") or action.task in ("notify", "notified")
    ):
        return _collective_flags(bundle_info.child.children, action, node)
    containers = containers_of(bundle)
    if not any(node is container.assigned_node or node in container.running_on for container in containers):
        node = None  # A dependent without a replica beside it relies on all of them.
    return _collective_flags(containers, action, node)


# Interleaved ordering of two clones: each instance waits only for the other clone's instance on the same node.


class RelationUpdaterProtocol(Protocol):
    """The part of `RelationUpdater` that this module needs."""

    ws: WorkingSet

    def apply(
        self,
        rsc: Resource,
        first: Action,
        then: Action,
        node: Node | None,
        first_flags: int,
        mask: int,
        relation_type: int,
    ) -> int: ...
    def queue_member_change(self, action: Action) -> None: ...


def can_interleave(first: Action, then: Action) -> bool:
    if first.rsc is None or then.rsc is None or first.rsc is then.rsc:
        return False
    collective_kinds = (CLONE, BUNDLE)
    if first.rsc.kind not in collective_kinds or then.rsc.kind not in collective_kinds:
        return False
    deciding_rsc = first.rsc if then.key.endswith(("_stop_0", "_demote_0")) else then.rsc
    return is_interleaved(deciding_rsc)


def update_interleaved(
    updater: RelationUpdaterProtocol,
    first: Action,
    then: Action,
    node: Node | None,
    mask: int,
    ordering_flags: int,
) -> int:
    """Apply an ordering between two interleaved collectives to each pair of instances on the same node.

    `mask` selects the action flags to propagate. Return a bit mask: 1 if the `first` action changed, 2 if the `then`
    action did.
    """
    ws = updater.ws
    assert first.rsc is not None and then.rsc is not None
    # Match instances by their current node, not their assigned one.
    match_current_node = first.key.endswith(("_stopped_0", "_demoted_0"))
    change_bits = 0
    for then_instance in instances_of(then.rsc):
        if then.task == "start" and not _is_assigned_anywhere(then_instance) and is_quorate_cib(ws):
            continue  # It starts nowhere, and must not make its clone seem to start.
        first_instance = find_compatible_instance(ws, then_instance, first.rsc, match_current_node)
        if first_instance is None:
            nodes = assigned_nodes(then_instance)
            if _unassign_if_mandatory(updater, then_instance, ordering_flags, match_current_node):
                ws.unsupported_instances += [(then.rsc, first.rsc, node) for node in nodes]
                change_bits |= 2
            continue
        first_action = _instance_action(first, first_instance, None, True)
        then_action = _instance_action(then, then_instance, node, False)
        if first_action is None or then_action is None:
            continue
        if order_actions(first_action, then_action, ordering_flags):
            change_bits |= 3
        first_flags = action_flags(first_instance, first_action, None)
        result = updater.apply(then_instance, first_action, then_action, node, first_flags, mask, ordering_flags)
        if result & 2:
            change_bits |= 2
            updater.queue_member_change(then_action)
        if result & 1:
            change_bits |= 1
            updater.queue_member_change(first_action)
    return change_bits


def _instance_action(action: Action, instance: Resource, node: Node | None, is_first: bool) -> Action | None:
    """Return the instance's own action that corresponds to an action of its clone or bundle.

    In a bundle, that is the action of the container or of the resource inside.
    """
    task = _member_task(action)
    rsc = instance
    if instance.parent is not None and instance.parent.kind is BUNDLE:
        inner_rsc = resource_in_container(instance)
        if inner_rsc is not None and (task != "stop" if is_first else task in ("promote", "demote")):
            rsc, node = inner_rsc, None
    if rsc.children and is_first:
        completion_task = COMPLETION_PSEUDO_ACTIONS.get(task, task)
        completion_action = find_action(rsc, None, completion_task, None)
        if completion_action is not None:
            return completion_action
    return find_action(rsc, None, task, node)


def _unassign_if_mandatory(
    updater: RelationUpdaterProtocol, instance: Resource, ordering_flags: int, match_current_node: bool
) -> bool:
    """Unassign an instance that has no counterpart to wait for, if the ordering is mandatory. Return whether it was
    assigned.
    """
    if match_current_node or not ordering_flags & (UNRUNNABLE_FIRST_BLOCKS | FIRST_IMPLIES_THEN):
        return False
    ws = updater.ws
    was_assigned = _is_assigned_anywhere(instance)
    if instance.kind is PRIMITIVE:
        if instance.assigned_node is None and not instance.provisional:
            return False
        assignment.set_assignment(ws, instance, None, True, True)
    else:
        if not was_assigned:
            return False
        assign_all_to_no_node(ws, instance)
    for action in _all_actions(instance):
        updater.queue_member_change(action)
    return was_assigned


def _is_assigned_anywhere(rsc: Resource) -> bool:
    return rsc.assigned_node is not None or any(_is_assigned_anywhere(child) for child in rsc.children)


def _all_actions(rsc: Resource) -> list[Action]:
    actions = list(rsc.actions)
    for child in rsc.children:
        actions += _all_actions(child)
    return actions
