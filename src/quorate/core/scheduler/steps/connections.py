# Derived from Pacemaker (pcmk_sched_remote.c): DOWNWARD_TASKS, uses_next_session, router_node.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Decides which nodes can be reached, and through which host. See "Connections" in docs/dev/scheduler/nodes.md."""

from __future__ import annotations

from ..cluster import Cluster, Node, Resource, Role
from ..cluster.queries import current_node, is_fenced_remote
from ..placement import Placement
from ..policy import Policy
from .terms import Step

DOWNWARD_TASKS = frozenset({"cancel", "demote", "stop", "migrate_to", "migrate_from"})


def is_healthy(node: Node) -> bool:
    return node.online and not node.unclean


def is_wanted(placement: Placement, rsc: Resource | None) -> bool:
    """Return whether there is such a primitive, and it is to run."""
    return rsc is not None and placement.role_of(rsc) is not Role.STOPPED


def is_left_up(policy: Policy, placement: Placement, rsc: Resource) -> bool:
    """Return whether a connection or container is up and unmanaged, so that no order stops or restarts it."""
    assignment = placement.assignments.get(rsc)
    is_up = not rsc.failed and not rsc.start_pending and any(host.online for host in rsc.running_on)
    return policy.usable_connection and is_up and assignment is not None and not assignment.managed


def container_of(node: Node) -> Resource | None:
    """Return the resource that hosts a guest node."""
    return node.remote_resource.container if node.remote_resource is not None else None


def is_connecting(cluster: Cluster, placement: Placement, node: Node) -> bool:
    """Return whether the plan may count on a connection to the node."""
    return is_wanted(placement, node.remote_resource) and not is_fenced_remote(cluster, node)


def is_leaving(placement: Placement, node: Node) -> bool:
    return node.shutdown or (node.remote_resource is not None and not is_wanted(placement, node.remote_resource))


def uses_next_session(placement: Placement, connection: Resource, task: str) -> bool:
    """Return whether a task goes over the connection as the plan leaves it, and not as it is now."""
    if not is_wanted(placement, connection):
        return task in ("start", "promote")  # That makes them impossible.
    if task not in DOWNWARD_TASKS or (task == "migrate_from" and connection.failed):
        return True
    has_moved = connection.is_arriving_on(placement.node_of(connection))
    # The next session of a guest may find it restarted, so even an unclean host has to serve.
    return has_moved or not any(is_healthy(host) or connection.container is not None for host in connection.running_on)


def router_node(placement: Placement, step: Step) -> Node | None:
    """Return the cluster node that passes a step on to a remote or guest node."""
    connection = step.node.remote_resource if step.node is not None else None
    if connection is None:
        return None
    is_next = uses_next_session(placement, connection, step.meta.get("notify_operation", step.task))
    return placement.node_of(connection) if is_next else current_node(connection)
