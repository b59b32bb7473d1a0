"""The first points of the health summary: what is down now, and which nodes are lost."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from quorate.core.scheduler.working_set import Resource
from quorate.model.incidents import IncidentCause
from quorate.model.sentences import LocalizedText, say

from . import address_states
from .advice import advise_resetting, with_advice
from .cluster_states import (
    ClusterStates,
    multiple_active_points,
    primitives_of,
    running_and_lost_nodes,
)
from .crash_points import crash_points
from .down_services import down_points, held_points, is_planned_gap
from .findings import VerdictPoint, make_point
from .recorded_outages import format_cause
from .resource_state import (
    is_serving,
    is_unique_clone,
)
from .waits import cluster_blocked_point, failover_fields, is_ignoring_quorum, lost_node_commands, lost_node_step


def outage_points(cluster: ClusterStates) -> Iterator[VerdictPoint]:
    """Yield the points about what is down now. Those that name a service come first."""
    reply = cluster.reply
    yield from multiple_active_points(cluster)
    is_blocked = not is_ignoring_quorum(reply) and (
        not cluster.may_start or any(wait.blocks_all_starts for wait in reply.wait_reasons)
    )
    blocked_points = [cluster_blocked_point(cluster)] if is_blocked else []
    if cluster.ws.stop_all and not cluster.off_hours.stops_all:
        yield with_advice(make_point("error", "stopped-all"), advise_resetting("stop-all-resources"))
        yield from blocked_points
        return
    idle_services = [rsc for rsc, state in cluster.services if not is_serving(rsc) and state != "unknown"]
    loop_points = [] if is_blocked else list(crash_points(cluster))
    looping_names = {name for point in loop_points if point.is_service_down for name in point.services}
    idle_services = [rsc for rsc in idle_services if rsc.id not in looping_names]
    planned_names = tuple(rsc.id for rsc in idle_services if not is_blocked and is_planned_gap(cluster, rsc))
    excused_names = {*planned_names, *address_states.awaited_service_ids(cluster.addresses)}
    unknown_services = [rsc for rsc, state in cluster.services if state == "unknown"]
    primitives = (part for rsc in unknown_services for part in primitives_of(rsc))
    unclean_nodes = tuple(dict.fromkeys(node.name for part in primitives for node in part.running_on if node.unclean))
    service_points = [
        *address_states.unreachable_points(cluster.ws, cluster.addresses),
        *loop_points,
        *down_points(cluster, [rsc for rsc in idle_services if rsc.id not in excused_names]),
        *([_unknown_state_point(cluster, unknown_services, unclean_nodes)] if unknown_services else []),
        *(point for point in held_points(cluster) if looping_names.isdisjoint(point.services)),
    ]
    service_points.sort(key=lambda point: point.level != "error")
    for point in service_points:
        yield replace(point, reason=blocked_points[0].message) if is_blocked and not point.reason else point
    yield from blocked_points
    if planned_names:
        yield transition_point(cluster, planned_names)
    if fence_targets := tuple(name for name in cluster.nodes_being_fenced if name not in unclean_nodes):
        point = (
            make_point("warning", "lost", nodes=fence_targets, runs="")
            if cluster.needs.are_all_exempt  # no service waits for the fencing
            else make_point("warning", "being-fenced", nodes=fence_targets)
        )
        yield replace(point, since=cluster.lost_since)
    elif (other_nodes := tuple(name for name in cluster.lost_nodes if name not in unclean_nodes)) and all(
        point.code != "down-lost" for point in service_points
    ):
        note = "" if idle_services or service_points else _format_running_note(cluster, other_nodes)
        yield _with_lost_node_advice(cluster, make_point("warning", "lost", nodes=other_nodes, runs=note), other_nodes)


def incomplete_unique_clones(cluster: ClusterStates) -> list[Resource]:
    """Return the globally unique clones that lack an instance. Part of their work is not done."""
    return [rsc for rsc, state in cluster.services if state == "partly" and is_unique_clone(rsc)]


def transition_point(cluster: ClusterStates, names: tuple[str, ...]) -> VerdictPoint:
    """Return the point for services that are being started, stopped or probed."""
    states = {"stopping" if state == "stopping" else "starting" for rsc, state in cluster.services if rsc.id in names}
    activity = say("cluster.work-start") if states == {"starting"} else say("cluster.work-stop")
    activity = say("cluster.work-both") if len(states) > 1 else activity
    primitives = [part for rsc, _ in cluster.services if rsc.id in names for part in primitives_of(rsc)]
    if states == {"starting"} and all(part.is_being_probed and not part.running_on for part in primitives):
        activity = say("cluster.work-look")
    return replace(make_point("notice", "at-work", names=names, work=activity), services=names)


def _unknown_state_point(cluster: ClusterStates, services: Sequence[Resource], nodes: tuple[str, ...]) -> VerdictPoint:
    """Return the point for services that were running on lost nodes."""
    names = tuple(rsc.id for rsc in services)
    fields = failover_fields(cluster.reply, names, nodes)
    if {*nodes} <= {*cluster.nodes_being_fenced}:
        point = make_point("error", "down-fencing", names=names, nodes=nodes)
    elif not fields["fails"] and any(question.node in nodes for question in cluster.reply.pending_decisions):
        point = make_point("error", "down-asked", names=names, nodes=nodes)
    else:
        point = make_point("error", "down-unseen", names=names, nodes=nodes, **fields)
    point = _with_lost_node_advice(cluster, replace(point, services=names), nodes)
    outage = cluster.outages.get(names[0])
    if outage is None:
        return point
    is_cause_named = outage.incident.cause is IncidentCause.NODE_LOST
    return replace(point, since=outage.since, cause="" if is_cause_named else format_cause(outage.incident))


def _with_lost_node_advice(cluster: ClusterStates, point: VerdictPoint, nodes: tuple[str, ...]) -> VerdictPoint:
    return replace(
        point,
        since=cluster.lost_since,
        next_step=lost_node_step(cluster.reply, nodes),
        commands=lost_node_commands(cluster.reply, nodes),
    )


def _format_running_note(cluster: ClusterStates, lost_nodes: tuple[str, ...]) -> LocalizedText:
    """Return what the loss of these nodes means while no service is down."""
    if incomplete_clones := incomplete_unique_clones(cluster):
        names = tuple(rsc.id for rsc in incomplete_clones if running_and_lost_nodes(rsc)[1])
        return say("cluster.and-may-still-run", names=names) if names else ""
    reply, needs = cluster.reply, cluster.needs
    is_fencing_awaited = cluster.ws.fencing_enabled and any(node.name in lost_nodes for node in reply.nodes)
    if reply.quorate and cluster.services and is_fencing_awaited and not needs.are_all_exempt:
        return say("cluster.and-all-run-harmless" if needs.exempt_ids else "cluster.and-all-run-once")
    return say("cluster.and-all-run")
