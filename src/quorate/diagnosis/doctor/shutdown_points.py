"""The points about nodes that were told to shut down, and cannot because a resource cannot be stopped."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from quorate.core.scheduler.cluster import Node, Resource
from quorate.core.scheduler.waits import list_shutdown_obstacles
from quorate.model.sentences import LocalizedText, say

from .advice import advise_managing, advise_unblocking, with_advice
from .cluster_states import ClusterStates, failures_of, format_failures
from .findings import HealthStatement, make_point


def shutdown_points(states: ClusterStates) -> Iterator[HealthStatement]:
    """Yield a point for each resource that keeps a node from shutting down."""
    for node in states.cluster.ordered_nodes:
        if node.shutdown and node.online and not node.unclean:
            for obstacle_id, waiting_ids in _find_obstacles(states, node).items():
                yield _make_shutdown_point(states, node, states.cluster.resource_by_id[obstacle_id], waiting_ids)


def _find_obstacles(states: ClusterStates, node: Node) -> dict[str, list[str]]:
    """Return the resources that cannot be stopped, each with the node's other resources whose stops wait for it."""
    obstacles: dict[str, list[str]] = {
        suspect.rsc.id: []
        for suspect in states.cluster.unseen
        if suspect.node is node and suspect.was_managed and suspect.cannot_stop and not node.maintenance
    }
    for rsc, obstacle in list_shutdown_obstacles(states.next_plan, node.name):
        obstacles.setdefault(obstacle.id, []).extend([rsc.history_id] if rsc is not obstacle else [])
    return {name: waiting for name, waiting in obstacles.items() if name in states.cluster.resource_by_id}


def _make_shutdown_point(
    states: ClusterStates, node: Node, obstacle: Resource, waiting_ids: list[str]
) -> HealthStatement:
    name, failures = obstacle.history_id, failures_of(obstacle)
    advice = advise_managing(states.cluster, [obstacle])
    reason: LocalizedText = ""
    if advice is not None:
        reason = say("cluster.shutdown-unmanaged", name=name)
    elif failures and (obstacle.blocked or any(suspect.rsc is obstacle for suspect in states.cluster.unseen)):
        reason, advice = format_failures(failures), advise_unblocking(name)
    waiting = say("cluster.shutdown-waiting", names=tuple(waiting_ids)) if waiting_ids else ""
    point = replace(
        make_point("warning", "shutdown-blocked", node=node.name, name=name, waiting=waiting),
        services=(obstacle.top.id,),
        reason=reason,
        commands=(f"quorate explain {name}",),
    )
    return with_advice(point, advice) if advice is not None else point
