# Derived from Pacemaker: lib/pacemaker/pcmk_sched_actions.c.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""Schedules restarts, reloads, cancellations and cleanups for resources whose definition has changed.

It compares the operation history with the configuration to find changed parameters, a changed agent, and removed
operations or resources.
"""

from __future__ import annotations

from ..constraints.new_actions import delete_action, new_action
from ..constraints.orders import add_ordering, order_tasks
from ..facts.activity import needs_removed_resource_probe
from ..facts.failcounts import FailCountFlags, fail_count
from ..facts.history_entries import last_start_and_stop_positions, sorted_by_time
from ..facts.operations import DigestMatch, compare_digests, find_configured_operation, needs_container_host_address
from ..placement.colocations import is_node_available
from ..placement.criteria import schedule_clear_fail_count
from ..working_set import Node, Operation, Resource, ResourceVariant, WorkingSet
from ..working_set.actions import op_key
from ..working_set.terms import FIRST_IMPLIES_THEN, ORDERED, RESCHEDULE, THEN_CANCELS_FIRST
from .fencing import trigger_unfencing
from .recurring import create_cancel_action


def schedule_definition_changes(ws: WorkingSet) -> None:
    """Compare each available node's operation history with the configuration, and schedule the actions that the
    differences require.
    """
    status = ws.cib.find("status")
    if status is None:
        return
    histories = ws.stage_cache.get("histories", {})
    elements = ws.stage_cache.get("history_elements", {})
    primitives_by_name: dict[str, list[Resource]] = {}
    for rsc in ws.all_resources:
        if rsc.kind is ResourceVariant.PRIMITIVE:
            primitives_by_name.setdefault(rsc.history_id, []).append(rsc)
            if rsc.history_id != rsc.id:
                primitives_by_name.setdefault(rsc.id, []).append(rsc)
    states = {state.get("uname"): state for state in status if state.tag == "node_state"}
    for node in ws.ordered_nodes:
        state = states.get(node.name)
        if state is None or not (node.maintenance or is_node_available(node)):
            continue
        for element, identifier, _ in elements.pop(node.name, ()):
            entries = histories.get((node.name, identifier))
            if not entries:
                continue
            agent = (element.get("class") or None, element.get("provider") or None, element.get("type") or None)
            for rsc in primitives_by_name.get(identifier, ()):
                _check_resource(ws, rsc, node, agent, entries)


def _check_resource(
    ws: WorkingSet,
    rsc: Resource,
    node: Node,
    agent: tuple[str | None, ...],
    entries: list[Operation],
) -> None:
    if rsc.removed:
        if node.is_bundle_node and any(
            other.history_id == rsc.history_id and not other.removed for other in node.running_resources
        ):
            return  # This is the history of a replica that remains.
        # keep the history of a removed resource that may still run there and must be probed first
        if (rsc.top.kind is not ResourceVariant.CLONE or rsc.top.unique) and not needs_removed_resource_probe(
            ws, rsc, node
        ):
            schedule_cleanup(ws, rsc, node, False)
        return
    is_active = node in rsc.running_on
    if _check_agent_change(ws, rsc, node, agent, is_active):
        schedule_cleanup(ws, rsc, node, False)
    if (migration := ws.assumed_arrival(rsc)) is not None:
        if node is migration.source:  # The target's history is older than the guest.
            _check_migrating_guest(ws, rsc, node, sorted_by_time(entries))
        return
    if not is_active:
        return
    operations = sorted_by_time(entries)
    start, stop = last_start_and_stop_positions(op.xml for op in operations)
    expired_ids = {id(op) for op in ws.stage_cache.get("expired_recurring_ops", ())}
    # A recurring operation whose failure has expired is scheduled again, unless it is in this set because an earlier
    # history entry shows it working.
    healthy_operations: set[tuple[str, int]] = set()
    for position, op in enumerate(operations):
        if start < stop:
            break
        if position < start:
            continue
        must_repeat = id(op) in expired_ids and (op.task, op.interval_ms) not in healthy_operations
        if not must_repeat:
            healthy_operations.add((op.task, op.interval_ms))
        if op.interval_ms and (rsc.maintenance or node.maintenance):
            _schedule_cancel(ws, rsc, node, op, "maintenance mode")
        elif op.interval_ms or op.task in ("monitor", "start", "promote", "demote", "migrate_from"):
            if needs_container_host_address(ws, rsc):
                ws.deferred_checks.append((rsc, node, op))
            elif (
                _check_operation_change(ws, rsc, node, op, must_repeat)
                and fail_count(ws, node, rsc, FailCountFlags.EFFECTIVE).count
            ):
                schedule_clear_fail_count(ws, rsc, node, "action definition changed")


def _check_migrating_guest(ws: WorkingSet, rsc: Resource, source: Node, operations: list[Operation]) -> None:
    """Restart a guest that has left with outdated parameters. As in any move, a reload is dropped."""
    start, _ = last_start_and_stop_positions(op.xml for op in operations)
    if start < 0 or (op := operations[start]).interval_ms:
        return
    change = compare_digests(ws, rsc, source, op.xml, op.task, 0)
    can_reload = op.xml.get("op-restart-digest") is not None
    if (
        change is DigestMatch.RESTART_PARAMETER_CHANGED
        or change is DigestMatch.ANY_PARAMETER_CHANGED
        and not can_reload
    ):
        _force_restart(ws, rsc, source, op)


def run_deferred_parameter_checks(ws: WorkingSet) -> None:
    """Run the parameter comparisons that had to wait until the containers were assigned to nodes."""
    for rsc, node, op in ws.deferred_checks:
        if op.id.endswith("_last_failure_0"):
            if compare_digests(ws, rsc, node, op.xml, op.task, op.interval_ms) in (
                DigestMatch.RESTART_PARAMETER_CHANGED,
                DigestMatch.ANY_PARAMETER_CHANGED,
            ):
                schedule_clear_fail_count(ws, rsc, node, "resource parameters have changed")
        elif (
            _check_operation_change(ws, rsc, node, op, False)
            and fail_count(ws, node, rsc, FailCountFlags.EFFECTIVE).count
        ):
            schedule_clear_fail_count(ws, rsc, node, "action definition changed")


def _check_agent_change(
    ws: WorkingSet,
    rsc: Resource,
    node: Node,
    agent: tuple[str | None, ...],
    is_active: bool,
) -> bool:
    """Return whether the resource's agent has changed, and if so restart the resource if it is active.

    `agent` is the class, provider and type recorded in the history.
    """
    if agent == (rsc.agent_class or None, rsc.agent_provider or None, rsc.agent_type or None):
        return False
    trigger_unfencing(ws, rsc, node, "Device definition changed")
    if is_active:
        new_action(ws, rsc, op_key(rsc.id, "stop"), "stop", node, False)
        rsc.start_pending = True
    return True


def _schedule_cancel(ws: WorkingSet, rsc: Resource, node: Node, op: Operation, reason: str) -> None:
    action = create_cancel_action(ws, rsc, op.task, op.interval_ms, node)
    action.meta["call-id"] = op.xml.get("call-id") or "0"
    if action.reason is None:
        action.reason = reason
    add_ordering(ws, rsc, op_key(rsc.id, "stop"), None, rsc, None, action, ORDERED)


def _check_operation_change(ws: WorkingSet, rsc: Resource, node: Node, op: Operation, is_expired: bool) -> bool:
    """Return whether an operation's definition has changed, and if so schedule its cancellation, a repeat, a reload or
    a restart.
    """
    if op.interval_ms:
        if find_configured_operation(rsc, op.task, op.interval_ms) is None:
            if ws.cancel_removed_actions:
                _schedule_cancel(ws, rsc, node, op, "orphan")
            return True
    change = (
        DigestMatch.RESTART_PARAMETER_CHANGED
        if is_expired
        else compare_digests(ws, rsc, node, op.xml, op.task, op.interval_ms)
    )
    if change in (DigestMatch.MATCH, DigestMatch.UNKNOWN):
        return False  # Without a digest, no change can be detected.
    if change is DigestMatch.RESTART_PARAMETER_CHANGED:
        _force_restart(ws, rsc, node, op)
        return True
    if op.interval_ms:
        trigger_unfencing(ws, rsc, node, "Device parameters changed (reschedule)")
        action = new_action(ws, rsc, op_key(rsc.id, op.task, op.interval_ms), op.task, node, True)
        action.flags |= RESCHEDULE
    elif op.xml.get("op-restart-digest") is not None:
        _schedule_reload(ws, rsc, node)
    else:
        _force_restart(ws, rsc, node, op)
    return True


def _force_restart(ws: WorkingSet, rsc: Resource, node: Node, op: Operation) -> None:
    """Restart a recurring operation. For any other operation, require a start of the resource, which implies a stop
    before it.
    """
    task = op.task if op.interval_ms else "start"
    action = new_action(ws, rsc, op_key(rsc.id, task, op.interval_ms), task, None, False)
    action.reason = "resource definition change"
    trigger_unfencing(ws, rsc, node, "Device parameters changed")


def _schedule_reload(ws: WorkingSet, rsc: Resource, node: Node) -> None:
    if not rsc.managed or rsc.failed:
        return
    if rsc.start_pending:
        new_action(ws, rsc, op_key(rsc.id, "stop"), "stop", node, False)
        return
    rsc.is_reload_scheduled = True
    action = new_action(ws, rsc, op_key(rsc.id, "reload-agent"), "reload-agent", node, False)
    action.reason = "resource definition change"
    for task in ("stop", "demote"):
        add_ordering(ws, None, None, action, rsc, op_key(rsc.id, task), None, ORDERED | THEN_CANCELS_FIRST)


def clear_removed_fail_counts(ws: WorkingSet) -> None:
    for rsc in ws.resources:
        if not rsc.removed:
            continue
        for node in ws.ordered_nodes:
            if node.online and fail_count(ws, node, rsc, FailCountFlags.EFFECTIVE).count:
                action = schedule_clear_fail_count(ws, rsc, node, "it is orphaned")
                add_ordering(ws, rsc, None, action, rsc, op_key(rsc.id, "stop"), None, ORDERED)


# Cleanup of the history entries of removed resources.


def schedule_cleanup(ws: WorkingSet, rsc: Resource, node: Node, optional: bool) -> None:
    """Remove the resource's history from the node."""
    if rsc.failed or node.unclean or not node.online:
        return
    delete_action(ws, rsc, node, optional)
    flags = FIRST_IMPLIES_THEN if optional else ORDERED
    order_tasks(ws, rsc, "stop", rsc, "delete", flags)
    order_tasks(ws, rsc, "delete", rsc, "start", flags)
