"""Decides which nodes can be reached, and through which host. See "Connections" in docs/dev/scheduler/nodes.md."""

from __future__ import annotations

import enum

from ..cluster import Cluster, Node, Resource, Role
from ..cluster.queries import current_node, is_fenced_remote
from ..placement import Placement
from .terms import Step

_DOWNWARD_TASKS = frozenset({"cancel", "demote", "stop", "migrate_to", "migrate_from"})


class ConnectionState(enum.Enum):
    """What becomes of the connection to a remote or guest node in this plan."""

    UP = enum.auto()
    OPENING = enum.auto()
    CLOSING = enum.auto()
    LOST = enum.auto()


def is_healthy(node: Node) -> bool:
    return node.online and not node.unclean


def is_wanted(placement: Placement, rsc: Resource | None) -> bool:
    """Return whether there is such a primitive, and it is to run."""
    return rsc is not None and placement.role_of(rsc) is not Role.STOPPED


def container_of(node: Node) -> Resource | None:
    """Return the resource that hosts a guest node."""
    return node.remote_resource.container if node.remote_resource is not None else None


def is_reachable(cluster: Cluster, placement: Placement, node: Node) -> bool:
    return node.online or (is_wanted(placement, node.remote_resource) and not is_fenced_remote(cluster, node))


def connection_state(placement: Placement, node: Node, connection: Resource) -> ConnectionState:
    host = current_node(connection)
    if is_wanted(placement, connection):
        is_up = host is not None and is_healthy(host) and connection.partial_migration_target is None
        return ConnectionState.UP if is_up else ConnectionState.OPENING
    is_host_lost = host is not None and host.unclean
    if not connection.failed and not is_host_lost:
        return ConnectionState.CLOSING
    is_retried = connection.remote_reconnect_ms and node.remote_was_fenced and not is_host_lost
    return ConnectionState.OPENING if is_retried else ConnectionState.LOST


def router_node(placement: Placement, step: Step) -> Node | None:
    """Return the cluster node that passes a resource's step on to a remote or guest node."""
    connection = step.node.remote_resource if step.node is not None and step.resource is not None else None
    if connection is None:
        return None
    present_host, next_host = current_node(connection), placement.node_of(connection)
    has_left = next_host is not None and connection.partial_migration_target is next_host
    if step.meta.get("notify_operation", step.task) in _DOWNWARD_TASKS and not has_left:
        return present_host or next_host
    return next_host or present_host
