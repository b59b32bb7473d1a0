# Derived from Pacemaker: lib/pacemaker/pcmk_sched_primitive.c, pcmk_sched_migration.c.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""Creates the actions that take a primitive from its current role and node to the assigned ones, role by role or by
live migration.
"""

from __future__ import annotations

from ..constraints.new_actions import demote_action, new_action, promote_action, start_action, stop_action
from ..constraints.orders import order_tasks
from ..facts.activity import departed_node_running, is_left_running, set_next_role
from ..facts.fencing import fence_action
from ..facts.nodes import is_quorate_cib
from ..working_set import Action, MultipleActive, Node, QuorumPolicy, Requires, Resource, Role, WorkingSet
from ..working_set.actions import find_actions, op_key, order_actions
from ..working_set.parts import current_node_and_counts
from ..working_set.terms import (
    ALWAYS_IN_GRAPH,
    DANGLING_MIGRATION_STOP,
    FIRST_IMPLIES_THEN,
    IF_FIRST_UNMIGRATABLE,
    MIGRATABLE,
    OPTIONAL,
    ORDERED,
    PSEUDO,
    RUNNABLE,
    THEN_IMPLIES_FIRST,
    UNMIGRATABLE_THEN_BLOCKS,
)
from . import fencing, in_flight, recurring
from .parameter_changes import schedule_cleanup

# One-letter names of the roles, to keep the table below readable.
# Unknown, Stopped, stArted, uNpromoted, Promoted
U, S, A, N, P = Role.UNKNOWN, Role.STOPPED, Role.STARTED, Role.UNPROMOTED, Role.PROMOTED
# The next role on the way to a target role: NEXT_ROLE[current][target].
NEXT_ROLE = (
    (U, S, S, S, S),
    (S, S, A, N, N),
    (S, S, A, N, P),
    (S, S, S, N, P),
    (S, N, N, N, P),
)


def _schedule_role_step(
    ws: WorkingSet, rsc: Resource, role: Role, next_role: Role, node: Node | None, optional: bool
) -> None:
    """Schedule the action that leads from `role` to the adjacent role `next_role`."""
    if role is next_role:
        return
    if next_role is Role.STOPPED:
        if role is not Role.PROMOTED:
            _schedule_stop(ws, rsc, optional)
    elif role is Role.STOPPED:
        _schedule_start(ws, rsc, node, optional)
    elif next_role is Role.PROMOTED:
        _schedule_promote(ws, rsc, node, optional)
    elif role is Role.PROMOTED:
        _schedule_demote(ws, rsc, optional)
    elif role is Role.UNPROMOTED and next_role is Role.STARTED:
        _schedule_stop(ws, rsc, optional)


def create_primitive_actions(ws: WorkingSet, rsc: Resource) -> None:
    """Create the stop, start, promote, demote, migration and recurring actions of a primitive."""
    if rsc.next_role is Role.UNKNOWN:
        set_next_role(rsc, Role.STOPPED if rsc.assigned_node is None else Role.STARTED, "default")
    current_node, active_count, clean_count = current_node_and_counts(rsc)
    for node in rsc.dangling_migration_nodes:  # the sources of completed migrations that still need a stop
        _stop_dangling_migration(ws, rsc, node)
    is_moving = can_migrate = need_stop = need_promote = False
    if (
        current_node is not None
        and rsc.assigned_node is not None
        and current_node is not rsc.assigned_node
        and (rsc.next_role >= Role.STARTED)
    ):
        is_moving = True
        can_migrate = _can_migrate(ws, rsc, current_node)
        need_stop = True
    is_multiply_active = False
    if (
        # `partial_migration_source` and `partial_migration_target` are set while a live migration is in progress
        rsc.partial_migration_source is not None
        and rsc.partial_migration_target is not None
        and can_migrate
        and active_count == 2
        and current_node is rsc.partial_migration_source
        and rsc.assigned_node is rsc.partial_migration_target
    ):
        pass
    elif rsc.partial_migration_source is not None or rsc.partial_migration_target is not None:
        _keep_connection_at_source(ws, rsc)
        rsc.partial_migration_source = rsc.partial_migration_target = None
        need_stop = True
        can_migrate = False
    elif rsc.requires >= Requires.FENCING:
        is_multiply_active = active_count > 1
    else:
        is_multiply_active = clean_count > 1
    if is_multiply_active and not rsc.serves_while_blocked:
        if rsc.multiple_active in (MultipleActive.STOP_START, MultipleActive.STOP_UNEXPECTED):
            need_stop = True
        if rsc.multiple_active is MultipleActive.STOP_UNEXPECTED:
            rsc.stop_unexpected = True
    else:
        rsc.stop_unexpected = False
    need_stop |= in_flight.is_in_flight(ws, rsc, "stop")
    if rsc.start_pending:
        # Keep the pending start in the graph. A pending start on any node but the assigned one is not waited for.
        start_action(ws, rsc, rsc.assigned_node, True).flags |= ALWAYS_IN_GRAPH
    if is_moving:
        pass
    elif rsc.failed:
        if rsc.stop_on_failure:
            need_stop = True
        elif rsc.next_role is Role.PROMOTED:
            need_promote = True
    elif rsc.blocked:
        need_stop = _is_stuck(ws, rsc)
    elif rsc.role > Role.STARTED and current_node is not None and rsc.assigned_node is not None:
        if not start_action(ws, rsc, rsc.assigned_node, True).optional:
            need_stop = True
        need_promote = rsc.next_role is Role.PROMOTED and in_flight.is_in_flight(ws, rsc, "demote")
    _schedule_restart(ws, rsc, current_node, need_stop, need_promote)
    role = rsc.role
    while role is not rsc.next_role:
        next_role = NEXT_ROLE[role][rsc.next_role]
        _schedule_role_step(ws, rsc, role, next_role, rsc.assigned_node, False)
        role = next_role
    recurring.create_recurring_actions(ws, rsc)
    if can_migrate:
        assert current_node is not None
        _create_migration(ws, rsc, current_node)


def _is_stuck(ws: WorkingSet, rsc: Resource) -> bool:
    """Return whether the resource is blocked, and its dependents cannot rely on it meanwhile."""
    return rsc.blocked and not rsc.serves_while_blocked and departed_node_running(ws, rsc) is None


def _keep_connection_at_source(ws: WorkingSet, rsc: Resource) -> None:
    """Route a remote node's actions through the source of an abandoned migration, whose target has not connected."""
    if rsc.is_remote_connection and is_quorate_cib(ws):
        rsc.running_on.sort(key=lambda node: node is not rsc.partial_migration_source)


def _schedule_restart(
    ws: WorkingSet, rsc: Resource, current_node: Node | None, need_stop: bool, need_promote: bool
) -> None:
    """Schedule a stop, and the actions that bring the resource back to its current role. The actions are optional
    unless `need_stop` or `need_promote` is set.
    """
    role = rsc.role
    rsc.is_scheduling_restart = True
    while role is not Role.STOPPED:
        next_role = NEXT_ROLE[role][Role.STOPPED]
        _schedule_role_step(ws, rsc, role, next_role, current_node, not need_stop)
        role = next_role
    is_stuck = _is_stuck(ws, rsc)
    while rsc.role <= rsc.next_role and role is not rsc.role and not is_stuck:
        next_role = NEXT_ROLE[role][rsc.role]
        is_required = need_stop or next_role is Role.PROMOTED and need_promote
        _schedule_role_step(ws, rsc, role, next_role, rsc.assigned_node, not is_required)
        role = next_role
    rsc.is_scheduling_restart = False


def _is_expected_node(rsc: Resource, node: Node | None) -> bool:
    """Return whether multiple-active=stop_unexpected leaves the instance on this node alone, because it is the assigned
    node.
    """
    return (
        rsc.stop_unexpected
        and rsc.next_role > Role.STOPPED
        and rsc.assigned_node is not None
        and rsc.assigned_node is node
        and (rsc.is_scheduling_restart)
    )


def _schedule_stop(ws: WorkingSet, rsc: Resource, optional: bool) -> None:
    for current_node in list(rsc.running_on):
        if _is_expected_node(rsc, current_node):
            continue
        if rsc.partial_migration_target is not None:
            if current_node is rsc.partial_migration_target and current_node is rsc.assigned_node:
                continue
            optional = False
        stop = stop_action(ws, rsc, current_node, optional)
        if rsc.assigned_node is None:
            stop.reason = "node availability"
        elif rsc.is_scheduling_restart and rsc.stop_unexpected:
            stop.reason = "being multiply active"
        if not rsc.managed:
            stop.flags &= ~RUNNABLE
        if ws.remove_after_stop:
            schedule_cleanup(ws, rsc, current_node, optional)
        if rsc.requires is Requires.UNFENCING:
            unfence = fence_action(ws, current_node, "on", True, None)
            order_actions(stop, unfence, THEN_IMPLIES_FIRST)


def _schedule_start(ws: WorkingSet, rsc: Resource, node: Node | None, optional: bool) -> None:
    start = start_action(ws, rsc, node, True)
    if node is not None:
        fencing.order_vs_unfence(ws, rsc, node, start, FIRST_IMPLIES_THEN)
    if start.runnable and not optional:
        start.flags &= ~OPTIONAL
    if _is_expected_node(rsc, node):
        start.flags |= PSEUDO
    _skip_if_left_running(ws, rsc, node, start)


def _skip_if_left_running(ws: WorkingSet, rsc: Resource, node: Node | None, action: Action) -> None:
    """Make the action a pseudo-action if the service is blocked, but keeps running on the node.

    Dependent resources then do not wait for a start that cannot be executed.
    """
    if node is not None and (rsc.serves_while_blocked or is_left_running(ws, rsc, node)):
        action.flags |= PSEUDO | RUNNABLE


def _schedule_promote(ws: WorkingSet, rsc: Resource, node: Node | None, optional: bool) -> None:
    if all(start.runnable for start in find_actions(rsc, op_key(rsc.id, "start"), node)):
        promote = promote_action(ws, rsc, node, optional)
        if _is_expected_node(rsc, node):
            promote.flags |= PSEUDO
        if rsc.role is Role.PROMOTED:
            _skip_if_left_running(ws, rsc, node, promote)
        return
    for promote in find_actions(rsc, op_key(rsc.id, "promote"), node):
        promote.flags &= ~RUNNABLE


def _schedule_demote(ws: WorkingSet, rsc: Resource, optional: bool) -> None:
    for current_node in list(rsc.running_on):
        if not _is_expected_node(rsc, current_node):
            demote_action(ws, rsc, current_node, optional)


# Live migration: migrate_to and migrate_from replace stop and start.


def _can_migrate(ws: WorkingSet, rsc: Resource, current_node: Node) -> bool:
    if not rsc.migratable or not rsc.managed or rsc.failed or rsc.start_pending:
        return False
    must_stop = not ws.has_quorum and ws.quorum_policy in (QuorumPolicy.STOP, QuorumPolicy.DEMOTE)
    if (
        rsc.partial_migration_target is not None
        and must_stop
        and rsc.requires > Requires.NOTHING
        and is_quorate_cib(ws)
    ):
        return False  # A plan that counted on finishing the migration would have no stop on its target.
    return not current_node.unclean and rsc.assigned_node is not None and not rsc.assigned_node.unclean


def _stop_dangling_migration(ws: WorkingSet, rsc: Resource, node: Node) -> None:
    """Schedule the stop that a completed migration still needs on its source. That stop implies no start."""
    stop = stop_action(ws, rsc, node, False)
    stop.flags |= DANGLING_MIGRATION_STOP
    if ws.remove_after_stop:
        schedule_cleanup(ws, rsc, node, False)


def set_migration_meta(action: Action, source: Node, target: Node) -> None:
    action.meta["migrate_source"] = source.name
    action.meta["migrate_target"] = target.name


def _create_migration(ws: WorkingSet, rsc: Resource, source: Node) -> None:
    target = rsc.assigned_node
    assert target is not None
    start = start_action(ws, rsc, target, True)
    stop = stop_action(ws, rsc, source, True)
    migrate_to: Action | None = None
    if rsc.partial_migration_target is None:
        migrate_to = new_action(ws, rsc, op_key(rsc.id, "migrate_to"), "migrate_to", source, True)
    migrate_from = new_action(ws, rsc, op_key(rsc.id, "migrate_from"), "migrate_from", target, True)
    start.flags |= MIGRATABLE | PSEUDO
    stop.flags |= MIGRATABLE
    migrate_from.flags |= MIGRATABLE
    migration_order_flags = ORDERED | UNMIGRATABLE_THEN_BLOCKS
    if migrate_to is not None:
        migrate_to.flags |= MIGRATABLE
        order_tasks(ws, rsc, "monitor", rsc, "migrate_to", ORDERED)
        order_tasks(ws, rsc, "migrate_to", rsc, "migrate_from", migration_order_flags)
    else:
        order_tasks(ws, rsc, "monitor", rsc, "migrate_from", ORDERED)
    order_tasks(ws, rsc, "migrate_from", rsc, "stop", migration_order_flags)
    order_tasks(ws, rsc, "migrate_from", rsc, "start", migration_order_flags | IF_FIRST_UNMIGRATABLE)
    if migrate_to is not None:
        set_migration_meta(migrate_to, source, target)
        if not rsc.is_remote_connection:
            migrate_to.meta["record-pending"] = "true"
    set_migration_meta(migrate_from, source, target)
