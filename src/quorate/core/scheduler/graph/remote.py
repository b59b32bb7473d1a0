"""Remote and guest nodes in the graph: through whom actions go, and who is down after a fencing."""

from __future__ import annotations

from ..working_set import Action, Node, Resource, WorkingSet
from ..working_set.actions import cluster_action
from ..working_set.parts import current_node
from ..working_set.terms import PSEUDO, RUNNABLE

_BEFORE_MOVE = ("stop", "demote", "migrate_to", "migrate_from", "cancel")


def router_node(ws: WorkingSet, action: Action) -> Node | None:
    """The cluster node that carries an action out for a remote or guest node."""
    node = action.node
    if node is None or not node.is_remote_or_guest or node.remote_resource is None:
        return None
    rsc = node.remote_resource
    began = current_node(rsc)
    ended = rsc.assigned
    if began is None:
        return ended
    if ended is None or began is ended:
        return began
    task = action.task
    if task == "notify":
        task = action.meta.get("notify_operation", task)
    is_arriving = rsc.container is None and rsc.partial_target is not None  # a half migrated connection is used at its target
    if task in _BEFORE_MOVE and not is_arriving:
        return began
    return ended


def downed_by(ws: WorkingSet, action: Action) -> tuple[str, ...]:
    """Nodes that are down after a fencing: the target, and the guests on it."""
    node = action.node
    if node is None or action.meta.get("stonith_action") not in ("off", "reboot"):
        return ()
    found = [node.id]
    for other in ws.ordered_nodes:
        if other.is_guest and other.remote_resource is not None and other.remote_resource.container is not None and (
            node in other.remote_resource.container.running_on
        ):
            found.append(other.id)
    return tuple(found)


def maintenance_action(ws: WorkingSet) -> None:
    """Remote nodes that enter or leave maintenance are told: one cluster action for all."""
    changed = [node for node in ws.ordered_nodes if node.is_remote_or_guest and node.maintenance != node.remote_maintenance]
    if not changed:
        return
    action = cluster_action(ws, "maintenance_nodes", "maintenance_nodes", None, False)
    action.flags |= PSEUDO | RUNNABLE
    ws.extra["maintenance_changes"] = changed


def substitute_address(ws: WorkingSet, rsc: Resource, action: Action, attributes: dict[str, str]) -> None:
    """The connection into a container without an address of its own goes to the container's host."""
    if rsc.is_remote_connection and attributes.get("addr") == "#uname" and rsc.container is not None:
        host = rsc.container.assigned or current_node(rsc.container)
        if action.task == "stop" and rsc.container.running_on:
            host = rsc.container.assigned or current_node(rsc.container)
        if host is not None:
            attributes["addr"] = host.name
