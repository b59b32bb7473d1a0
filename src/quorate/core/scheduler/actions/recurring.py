# Derived from Pacemaker: lib/pacemaker/pcmk_sched_recurring.c.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""The scheduler step that creates the recurring operations that should run in a resource's new state, and cancels the
others.
"""

from __future__ import annotations

from quorate.model.sentences import say

from ..constraints.new_actions import new_action, start_action
from ..constraints.orders import add_ordering
from ..working_set import Action, Node, Resource, Role, WorkingSet
from ..working_set.actions import change_task, op_key, order_actions
from ..working_set.terms import FIRST_IMPLIES_THEN, OPTIONAL, ORDERED, RESCHEDULE, RUNNABLE, UNRUNNABLE_FIRST_BLOCKS

_NON_RECURRING_TASKS = (
    "start",
    "stop",
    "promote",
    "demote",
    "delete",
    "reload",
    "reload-agent",
    "notify",
    "migrate_to",
    "migrate_from",
    "cancel",
    "notified",
)


class _RecurringOperation:
    """A valid, enabled recurring operation from a resource's configuration."""

    __slots__ = ("key", "name", "interval_ms", "role")

    def __init__(self, rsc: Resource, name: str, interval_ms: int, role: Role) -> None:
        self.name, self.interval_ms, self.role = name, interval_ms, role
        self.key = op_key(rsc.id, name, interval_ms)


def _recurring_operations(ws: WorkingSet, rsc: Resource) -> list[_RecurringOperation]:
    """Return the resource's enabled recurring operations. Warn about invalid ones and skip them."""
    operations: list[_RecurringOperation] = []
    signatures = [(op.name, op.interval_ms) for op in rsc.configured_operations]
    for op in rsc.configured_operations:
        interval, name = op.interval_ms, op.name
        if interval == 0 or name is None:
            continue
        if signatures.count((name, interval)) > 1:
            ws.warn(
                "op-twice",
                say("warnings.op-twice", operation=name, interval_ms=interval, resource=rsc.id),
                rsc.id,
                "error",
            )
            continue
        if name in _NON_RECURRING_TASKS:
            ws.warn("op-recurring", say("warnings.op-recurring", operation=name, resource=rsc.id), rsc.id)
            continue
        if not op.enabled:
            continue
        if op.role is Role.UNKNOWN and op.xml.get("role") is not None:
            ws.warn(
                "role", say("warnings.operation-role", name=str(op.xml.get("id")), role=str(op.xml.get("role"))), rsc.id
            )
            continue
        operations.append(_RecurringOperation(rsc, name, interval, op.role))
    return operations


def create_recurring_actions(ws: WorkingSet, rsc: Resource) -> None:
    if rsc.blocked or rsc.maintenance or not rsc.configured_operations and rsc.role <= rsc.next_role:
        return  # A resource whose role drops goes on even without operations, because it needs the start below.
    start: Action | None = None
    node = rsc.assigned_node
    if node is not None and not node.maintenance and (rsc.next_role is not Role.STOPPED or not rsc.managed):
        start = start_action(ws, rsc, node, True)
    for op in _recurring_operations(ws, rsc):
        if start is not None and op.role is not Role.STOPPED:
            _schedule_active_monitor(ws, rsc, start, node, op)
        if op.role is Role.STOPPED:
            _schedule_stopped_monitors(ws, rsc, node, op)


def _actions_on_node(rsc: Resource, key: str, node: Node | None) -> list[Action]:
    return [action for action in rsc.action_by_key.get(key, ()) if action.node is node and node is not None]


def create_cancel_action(ws: WorkingSet, rsc: Resource, task: str, interval_ms: int, node: Node) -> Action:
    """Create the cancellation of a recurring operation. It replaces the operation's own action, if the history created
    one.
    """
    action = new_action(ws, rsc, op_key(rsc.id, task, interval_ms), "cancel", node, False)
    change_task(action, "cancel")
    action.cancel_task = task
    action.meta["operation"] = task
    action.meta["interval"] = str(interval_ms)
    return action


def _schedule_active_monitor(
    ws: WorkingSet, rsc: Resource, start: Action, node: Node | None, op: _RecurringOperation
) -> None:
    """Schedule a recurring operation on the assigned node, or cancel it if it is for another role."""
    assert node is not None
    existing_actions = _actions_on_node(rsc, op.key, node)
    optional = (
        bool(existing_actions) and not any(action.flags & RESCHEDULE for action in existing_actions) and start.optional
    )
    if op.role is Role.UNKNOWN:
        is_other_role = rsc.next_role is Role.PROMOTED
    else:
        is_other_role = op.role is not rsc.next_role
    if is_other_role:
        if optional:  # Otherwise a restart cancels it anyway.
            _cancel_old_role_monitor(ws, rsc, node, op)
        return
    action = new_action(ws, rsc, op.key, op.name, node, optional)
    if not start.runnable or not node.online or node.unclean:
        action.flags &= ~RUNNABLE
    if rsc.next_role is Role.PROMOTED:
        action.meta["op_target_rc"] = "8"  # OCF_RUNNING_PROMOTED
    if rsc.managed:
        flags = FIRST_IMPLIES_THEN | UNRUNNABLE_FIRST_BLOCKS
        add_ordering(ws, rsc, op_key(rsc.id, "start"), None, None, None, action, flags)
        if "reload-agent" in rsc.actions_by_task:
            add_ordering(ws, rsc, op_key(rsc.id, "reload-agent"), None, None, None, action, flags)
        role_change_flags = ORDERED | UNRUNNABLE_FIRST_BLOCKS
        if rsc.next_role is Role.PROMOTED:
            add_ordering(ws, rsc, op_key(rsc.id, "promote"), None, rsc, None, action, role_change_flags)
        elif rsc.role is Role.PROMOTED:
            add_ordering(ws, rsc, op_key(rsc.id, "demote"), None, rsc, None, action, role_change_flags)


def _cancel_old_role_monitor(ws: WorkingSet, rsc: Resource, node: Node, op: _RecurringOperation) -> None:
    """Cancel the monitor of a role that the resource leaves, before the role changes."""
    action = create_cancel_action(ws, rsc, op.name, op.interval_ms, node)
    next_task = None
    if rsc.role is Role.PROMOTED:
        next_task = "demote"
    elif rsc.role in (Role.STARTED, Role.UNPROMOTED):
        next_task = {Role.PROMOTED: "promote", Role.STOPPED: "stop"}.get(rsc.next_role)
    if next_task is not None:
        add_ordering(ws, rsc, None, action, rsc, op_key(rsc.id, next_task), None, UNRUNNABLE_FIRST_BLOCKS)


def _schedule_stopped_monitors(ws: WorkingSet, rsc: Resource, node: Node | None, op: _RecurringOperation) -> None:
    """Schedule a monitor with role=Stopped on every node but the assigned one, where it is cancelled."""
    if not rsc.unique:
        return
    for candidate in ws.ordered_nodes:
        existing_actions = _actions_on_node(rsc, op.key, candidate)
        if candidate is not node:
            _schedule_stopped_monitor(ws, rsc, candidate, op, bool(existing_actions))
        elif existing_actions:
            cancel = create_cancel_action(ws, rsc, op.name, op.interval_ms, candidate)
            if rsc.next_role in (Role.STARTED, Role.UNPROMOTED):
                add_ordering(ws, rsc, None, cancel, rsc, op_key(rsc.id, "start"), None, UNRUNNABLE_FIRST_BLOCKS)


def _schedule_stopped_monitor(
    ws: WorkingSet, rsc: Resource, node: Node, op: _RecurringOperation, is_running: bool
) -> None:
    action = new_action(ws, rsc, op.key, op.name, node, is_running)
    action.meta["op_target_rc"] = "7"  # OCF_NOT_RUNNING
    if rsc.managed:
        for probe_action in _actions_on_node(rsc, op_key(rsc.id, "monitor"), node):
            order_actions(probe_action, action, UNRUNNABLE_FIRST_BLOCKS)
    for stop in _actions_on_node(rsc, op_key(rsc.id, "stop"), node):
        if not stop.optional and not rsc.managed:
            action.flags |= OPTIONAL
        if not stop.runnable:
            action.flags &= ~RUNNABLE
        if rsc.managed:
            order_actions(stop, action, FIRST_IMPLIES_THEN | UNRUNNABLE_FIRST_BLOCKS)
    if not node.online or node.unclean:
        action.flags &= ~RUNNABLE
