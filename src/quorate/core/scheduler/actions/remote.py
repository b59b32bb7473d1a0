# Derived from Pacemaker: lib/pacemaker/pcmk_sched_remote.c.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""Orders the actions on remote and guest nodes relative to their connections, and chooses the cluster node that routes
each one.
"""

from __future__ import annotations

import enum

from quorate.model.sentences import say

from ..constraints.orders import add_ordering
from ..facts.activity import is_awaited_remote
from ..facts.fencing import fence_node
from ..facts.in_flight import pending_operations
from ..facts.nodes import is_quorate_cib
from ..working_set import Action, Node, Resource, Role, WorkingSet
from ..working_set.actions import cluster_action, find_action, op_key
from ..working_set.parts import current_node
from ..working_set.terms import (
    FIRST_IMPLIES_THEN,
    MIGRATABLE,
    ON_DC,
    ORDERED,
    PSEUDO,
    RUNNABLE,
    THEN_IMPLIES_FIRST,
    UNRUNNABLE_FIRST_BLOCKS,
)

_STOP_LIKE_TASKS = ("stop", "migrate_to", "migrate_from")


class RemoteConnectionState(enum.Enum):
    """The state of a remote node's connection in this transition."""

    ALIVE = 0
    RECOVERING = 1  # The connection is migrating or has lost its host. Actions wait until it is up again.
    UNKNOWN = 2
    FAILED = 3
    STOPPED = 4


def connection_state(node: Node) -> RemoteConnectionState:
    rsc = node.remote_resource
    assert rsc is not None
    host = current_node(rsc)
    if rsc.next_role is Role.STOPPED or rsc.assigned_node is None:
        if host is not None and host.unclean:
            return RemoteConnectionState.FAILED
        if not rsc.failed:
            return RemoteConnectionState.STOPPED
        if (
            rsc.next_role is Role.STOPPED
            and rsc.remote_reconnect_ms
            and node.remote_was_fenced
            and (node.attributes.get("shutdown", "0") in ("", "0"))
        ):
            return RemoteConnectionState.UNKNOWN
        return RemoteConnectionState.FAILED
    if host is None:
        return RemoteConnectionState.UNKNOWN
    if host.unclean or not host.online:
        return RemoteConnectionState.RECOVERING
    if (
        len(rsc.running_on) > 1
        and rsc.partial_migration_source is not None
        and rsc.partial_migration_target is not None
    ):
        return RemoteConnectionState.RECOVERING
    return RemoteConnectionState.ALIVE


def _order_start_then_action(ws: WorkingSet, first: Resource, then: Action, extra_flags: int) -> None:
    # An unmanaged connection that is already up needs no start. So an unrunnable start (for example, without quorum)
    # must not block the action.
    stays_up = not first.managed and first.assigned_node in first.running_on and is_quorate_cib(ws)
    add_ordering(
        ws,
        first,
        op_key(first.id, "start"),
        None,
        then.rsc,
        None,
        then,
        extra_flags | (ORDERED if stays_up else UNRUNNABLE_FIRST_BLOCKS),
    )


def _order_action_then_stop(ws: WorkingSet, first: Action, then: Resource, extra_flags: int) -> None:
    add_ordering(ws, first.rsc, None, first, then, op_key(then.id, "stop"), None, ORDERED | extra_flags)


def order_connection_actions(ws: WorkingSet) -> None:
    """Order the actions on remote and guest nodes so that they run while the connection is up."""
    if not ws.have_remote_nodes:
        return
    for action in reversed(list(ws.actions)):
        rsc = action.rsc
        if rsc is None:
            continue
        if rsc.is_remote_connection and action.task == "clear_failcount":
            add_ordering(ws, rsc, None, action, rsc, op_key(rsc.id, "start"), None, ORDERED)
            continue
        node = action.node
        if node is None or not node.is_remote_or_guest or action.flags & PSEUDO or node.remote_resource is None:
            continue
        if action.flags & ON_DC:  # The removal of a shutdown lock needs no connection.
            continue
        connection = node.remote_resource
        if action.task == "start":
            for other_action in rsc.actions:
                if other_action.node is not node and other_action.task == "stop":
                    add_ordering(ws, connection, op_key(connection.id, "start"), None, rsc, None, other_action, ORDERED)
        if connection.container is not None:
            _order_guest_action(ws, action, node, connection, connection.container)
        elif not is_awaited_remote(ws, node):
            _order_remote_action(ws, action, node, connection)


def _is_recurring(action: Action) -> bool:
    return action.meta.get("interval", "0") not in ("", "0")


def _order_guest_action(ws: WorkingSet, action: Action, node: Node, connection: Resource, container: Resource) -> None:
    if container.failed:
        fence_node(ws, node, say("reasons.container-failed"))
    if action.task in ("start", "promote"):
        _order_start_then_action(ws, container, action, FIRST_IMPLIES_THEN)
        _order_start_then_action(ws, connection, action, 0)
    elif action.task in _STOP_LIKE_TASKS or action.task == "demote":
        if any(
            pending.rsc is connection and pending.is_reverted and pending.op.task == "start"
            for pending in pending_operations(ws)
        ):
            _order_start_then_action(ws, connection, action, 0)
        elif not container.failed:
            _order_action_then_stop(ws, action, connection, 0)
    elif _is_recurring(action):
        if action.task != "cancel":
            _order_start_then_action(ws, connection, action, FIRST_IMPLIES_THEN)
    elif action.task == "monitor" and _is_disconnecting(node, connection) and is_quorate_cib(ws):
        _order_action_then_stop(ws, action, connection, 0)  # What the probe finds must still be stopped.
    else:
        _order_start_then_action(ws, connection, action, 0)


def _is_disconnecting(node: Node, connection: Resource) -> bool:
    return connection_state(node) is RemoteConnectionState.STOPPED and current_node(connection) is not None


def _order_remote_action(ws: WorkingSet, action: Action, node: Node, connection: Resource) -> None:
    state = connection_state(node)
    task = action.task
    if task in ("start", "promote"):
        _order_start_then_action(
            ws, connection, action, FIRST_IMPLIES_THEN if state is RemoteConnectionState.FAILED else 0
        )
    elif task == "migrate_from" and connection.failed and action.rsc is not None and is_quorate_cib(ws):
        for step in (*action.rsc.actions_by_task.get("migrate_to", ()), action):
            _order_start_then_action(ws, connection, step, 0)
    elif task in _STOP_LIKE_TASKS:
        if state is RemoteConnectionState.ALIVE:
            _order_action_then_stop(ws, action, connection, THEN_IMPLIES_FIRST)
        elif state is RemoteConnectionState.FAILED:
            fence_node(ws, node, say("reasons.remote-active"))
        elif connection.next_role is Role.STOPPED:
            _order_action_then_stop(ws, action, connection, THEN_IMPLIES_FIRST)
        else:
            _order_start_then_action(ws, connection, action, 0)
    elif task == "demote":
        if state in (RemoteConnectionState.RECOVERING, RemoteConnectionState.UNKNOWN):
            _order_start_then_action(ws, connection, action, 0)
    elif _is_recurring(action):
        start = find_action(connection, op_key(connection.id, "start"), None, None)
        is_migrating = start is not None and start.flags & (PSEUDO | MIGRATABLE) == PSEUDO | MIGRATABLE
        _order_start_then_action(ws, connection, action, 0 if is_migrating else FIRST_IMPLIES_THEN)
    else:
        if task == "monitor" and state is RemoteConnectionState.FAILED:
            fence_node(ws, node, say("reasons.remote-unknown"))
        if _is_disconnecting(node, connection):
            _order_action_then_stop(ws, action, connection, UNRUNNABLE_FIRST_BLOCKS)
        else:
            _order_start_then_action(ws, connection, action, 0)


# The tasks that are routed through the connection's old node when the connection moves.
_TASKS_BEFORE_MOVE = ("stop", "demote", "migrate_to", "migrate_from", "cancel")


def router_node(ws: WorkingSet, action: Action) -> Node | None:
    """Return the cluster node that executes an action on behalf of a remote or guest node."""
    node = action.node
    if node is None or not node.is_remote_or_guest or node.remote_resource is None:
        return None
    rsc = node.remote_resource
    source = current_node(rsc)
    target = rsc.assigned_node
    if source is None:
        return target
    if target is None or source is target:
        return source
    task = action.task
    if task == "notify":
        task = action.meta.get("notify_operation", task)
    is_arriving = (
        rsc.container is None and rsc.partial_migration_target is not None
    )  # A partially migrated connection is used at its target.
    if task in _TASKS_BEFORE_MOVE and not is_arriving:
        return source
    return target


def downed_node_ids(ws: WorkingSet, action: Action) -> tuple[str, ...]:
    """Return the ids of the nodes that are down after a fencing action: the target and the guests on it."""
    node = action.node
    if node is None or action.meta.get("stonith_action") not in ("off", "reboot"):
        return ()
    node_ids = [node.id]
    for other_node in ws.ordered_nodes:
        if (
            other_node.is_guest
            and other_node.remote_resource is not None
            and other_node.remote_resource.container is not None
            and (node in other_node.remote_resource.container.running_on)
        ):
            node_ids.append(other_node.id)
    return tuple(node_ids)


def schedule_maintenance_update(ws: WorkingSet) -> None:
    """Create a single cluster action that notifies all remote nodes that enter or leave maintenance mode."""
    if any(node.is_remote_or_guest and node.maintenance != node.remote_maintenance for node in ws.ordered_nodes):
        action = cluster_action(ws, "maintenance_nodes", "maintenance_nodes", None, False)
        action.flags |= PSEUDO | RUNNABLE


def substitute_container_host_address(rsc: Resource, attributes: dict[str, str]) -> None:
    """Replace `addr=#uname` in a connection's attributes with the name of its container's host. This is for containers
    that have no address of their own.
    """
    if rsc.is_remote_connection and attributes.get("addr") == "#uname" and rsc.container is not None:
        host = rsc.container.assigned_node or current_node(rsc.container)
        if host is not None:
            attributes["addr"] = host.name
