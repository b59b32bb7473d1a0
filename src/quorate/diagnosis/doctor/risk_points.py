"""The points of the health summary about what the next node failure would take down."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

from msgspec.structs import replace

from quorate.core.scheduler.cluster import Resource
from quorate.core.scheduler.conditions import format_retry
from quorate.core.scheduler.drbd import find_obstacles
from quorate.model.fencing.configuration import disabled_devices, nodes_running_device, read_devices
from quorate.model.incidents import primitive_name
from quorate.model.messages.protocol import StatusReply
from quorate.model.sentences import LocalizedText, say
from quorate.model.words import problem_and_remedy

from . import address_states, advice
from .advice import with_advice
from .cluster_states import (
    ClusterStates,
    failures_of,
    find_living_nodes,
    format_failures,
    possibly_active_points,
    primitives_of,
)
from .findings import HealthStatement, Level, make_point
from .next_loss import PinnedService, find_pinned_services, memory_shortages
from .obstacles import find_manual_bans, format_inactivity
from .order_loops import loop_points
from .resource_state import (
    is_serving,
)
from .unproven_points import unproven_points
from .waits import is_ignoring_quorum, lost_node_step

# Why a service can run on no other node, and the level of the point about it.
_PIN_REASONS: tuple[tuple[str, Level], ...] = (
    ("failed", "warning"),
    ("unready", "warning"),
    ("banned", "warning"),
    ("unhealthy", "warning"),
    ("apart", "notice"),
    ("configured", "notice"),
)


def risk_points(states: ClusterStates, outages: Sequence[HealthStatement]) -> Iterator[HealthStatement]:
    """Yield the points about what the next node failure would take down."""
    reply = states.reply
    yield from _update_points(reply)
    yield from address_states.unfit_points(states.addresses)
    if reply.pending_decisions:
        lost_nodes = {
            name
            for rsc, state in states.services
            if state == "unknown"
            for part in primitives_of(rsc)
            for name in _running_node_names(part)
        }
        if nodes := tuple(
            dict.fromkeys(question.node for question in reply.pending_decisions if question.node not in lost_nodes)
        ):
            yield replace(make_point("warning", "question", nodes=nodes), next_step=lost_node_step(reply, nodes))
    yield from unproven_points(states)
    if states.cluster.maintenance_mode:
        yield with_advice(make_point("notice", "unwatched"), advice.advise_ending_maintenance(states.cluster))
        return
    if not states.may_start and "fence" not in reply.rights:  # with no-quorum-policy=ignore, everything continues
        return
    yield from _startup_fencing_points(states)
    yield from loop_points(states.cluster, states.prospects.constraints)
    yield from possibly_active_points(states)
    # Nodes that cannot be fenced come before the quorum risk, because they remain a risk when all nodes are back.
    yield from _unfenceable_points(states)
    yield from _failed_device_points(states)
    # With these nodes absent, any further node failure is an outage, whether or not the failed node is fenced.
    if missing_nodes := absent_nodes_risking_quorum(reply):
        yield replace(
            make_point(
                "warning", "next-quorum", nodes=missing_nodes, absence=_describe_absence(states.reply, missing_nodes)
            ),
            reason=say("harmless.keep-running") if states.needs.exempt_ids else "",
            next_step=bring_back_step(states, missing_nodes),
        )
    yield from address_states.standby_points(states.addresses)
    yield from _drbd_points(states)
    looping_names = {name for point in outages if point.is_crash_loop for name in point.services}
    running_services = [
        rsc for rsc, state in states.services if is_serving(rsc) and state != "unknown" and rsc.id not in looping_names
    ]
    managed_services = [rsc for rsc in running_services if rsc.managed]
    yield from _pinned_points(states, find_pinned_services(states.prospects, managed_services, reply))
    yield from _memory_points(states)
    yield from _unmanaged_points(states, running_services)
    if is_ignoring_quorum(reply) and not states.needs.are_all_exempt:
        yield make_point("warning", "quorum-ignored")


def bring_back_step(states: ClusterStates, nodes: Collection[str]) -> LocalizedText:
    """Return the advice on bringing back nodes that are off, or "".

    There is no advice for a node that was lost unexpectedly, or for one that a rolling update will bring back. With
    no-quorum-policy=ignore the advice differs, because a node that boots and sees no peer may start services on its
    own.
    """
    if not {*nodes} <= {*states.nodes_in_states("off")} or any(
        node.is_drained_for_update and node.name in nodes for node in states.cluster.nodes
    ):
        return ""
    if not (nodes := [name for name in nodes if name not in find_living_nodes(states.reply)]):
        return ""
    if all(node.presence == "left" for node in states.reply.nodes if node.name in nodes):
        return say("cluster.bring-back-left", nodes=tuple(nodes))
    if is_ignoring_quorum(states.reply):
        return say("cluster.bring-back-seen", node=states.reply.node, nodes=tuple(nodes))
    return say("cluster.bring-back", nodes=tuple(nodes))


def absent_nodes_risking_quorum(reply: StatusReply) -> tuple[str, ...]:
    """Return the absent nodes if one more node failure would lose quorum, and otherwise nothing."""
    warning = next((message for message in reply.banner_messages if message.code == "manager.thin-quorum"), None)
    return () if warning is None else tuple(map(str, warning.fields["nodes"]))  # type: ignore[arg-type]  # names


def _drbd_points(states: ClusterStates) -> Iterator[HealthStatement]:
    """Yield a point for each DRBD node that cannot safely be promoted."""
    for rsc, _ in states.services:
        for obstacle in {
            obstacle.node: obstacle for obstacle in find_obstacles(states.cluster, states.prospects.constraints, rsc)
        }.values():
            yield HealthStatement(
                level="warning",
                message=say("cluster.next-drbd", name=rsc.id, node=obstacle.node, why=obstacle.message),
                services=(rsc.id,),
                commands=("quorate doctor",),
            )


def _update_points(reply: StatusReply) -> Iterator[HealthStatement]:
    """Yield the points about a rolling update.

    They come first, because the update is why a node is offline or empty.
    """
    for message in reply.banner_messages:
        if message.code.startswith("update."):
            description, step = problem_and_remedy(message)
            level: Level = "warning" if message.code == "update.is-stopped" else "notice"
            yield HealthStatement(
                level=level,
                message=say("cluster.update", what=description),
                next_step=step,
                commands=("quorate update status",),
            )


def _running_node_names(primitive: Resource) -> Iterator[str]:
    return (node.name for node in primitive.running_on)


def _describe_absence(reply: StatusReply, nodes: tuple[str, ...]) -> LocalizedText:
    """Say which of these absent nodes are lost, and which are offline."""
    lost_nodes = tuple(node.name for node in reply.nodes if node.name in nodes and node.presence == "lost")
    offline_nodes = tuple(name for name in nodes if name not in lost_nodes)
    if lost_nodes and offline_nodes:
        return say("cluster.absent-both", lost=lost_nodes, nodes=offline_nodes)
    return say("cluster.absent-lost", nodes=lost_nodes) if lost_nodes else say("cluster.absent-offline", nodes=nodes)


def _unmanaged_points(states: ClusterStates, services: Sequence[Resource]) -> Iterator[HealthStatement]:
    """Yield a point for the services that were last seen running, and that the cluster has been told to leave alone."""
    parts = [part for rsc in services for part in primitives_of(rsc) if not (part.managed or part.blocked)]
    if (repair := advice.advise_managing(states.cluster, parts)) is not None:
        names = tuple(dict.fromkeys(part.top_with_bundle.id for part in parts))
        unmonitored = tuple(dict.fromkeys(part.history_id for part in parts if part.maintenance))
        reason = say("outage.not-monitored", names=unmonitored) if unmonitored else ""
        yield with_advice(
            replace(make_point("notice", "unmanaged", names=names), services=names, reason=reason), repair
        )


def _startup_fencing_points(states: ClusterStates) -> Iterator[HealthStatement]:
    """Yield a point for the nodes that are about to be fenced, because they have not joined since the cluster began."""
    reply, cluster = states.reply, states.cluster
    nodes = tuple(node.name for node in reply.nodes if node.presence == "unseen" and not node.in_view)
    will_fence = (
        cluster.fencing_enabled
        and cluster.options.startup_fencing
        and cluster.have_fencing_device
        and "fence" in reply.rights
    )
    if nodes and will_fence and not reply.wait_reasons:
        yield replace(make_point("warning", "unseen", nodes=nodes), next_step=say("outage.start-unseen", nodes=nodes))


def _failed_device_points(states: ClusterStates) -> Iterator[HealthStatement]:
    """Yield a point for each fence device that has failed and runs nowhere, unless a point on its node has said so."""
    named_devices = {device for entry in states.unfenceable_nodes for device in entry.stopped_devices}
    for device in read_devices(states.cib) if states.cluster.fencing_enabled else ():
        if device.id not in named_devices and not nodes_running_device(states.cib, device.id):
            point = _with_device_failure(states, make_point("warning", "device-failed", device=device.id), device.id)
            if point.reason:
                yield point


def _with_device_failure(states: ClusterStates, point: HealthStatement, device: str) -> HealthStatement:
    parts = (rsc for rsc in states.cluster.all_resources if primitive_name(rsc.id) == device)
    if failures := [failure for rsc in parts for failure in failures_of(rsc) if not failure.interval_ms]:
        return with_advice(replace(point, reason=format_failures(failures)), advice.advise_device_repair(device))
    return replace(point, commands=(f"quorate explain {device}",))


def _unfenceable_points(states: ClusterStates) -> Iterator[HealthStatement]:
    unfenceable_nodes = [entry for entry in states.unfenceable_nodes if not entry.has_booted]
    if nodes_with_stopped_devices := [entry for entry in unfenceable_nodes if entry.stopped_devices]:
        devices = tuple(
            dict.fromkeys(device for entry in nodes_with_stopped_devices for device in entry.stopped_devices)
        )
        nodes = tuple(entry.node for entry in nodes_with_stopped_devices)
        all_devices_stopped = {device.id for device in read_devices(states.cib)} <= {*devices}
        point = make_point(
            "warning", "next-none-fenced" if all_devices_stopped else "next-unfenced", nodes=nodes, devices=devices
        )
        if disabled_ids := [device.id for device in disabled_devices(states.cib) if device.id in devices]:
            yield with_advice(point, advice.advise_enabling(disabled_ids))
        else:
            yield _with_device_failure(states, point, devices[0])
    if failed_nodes := tuple(entry.node for entry in unfenceable_nodes if not entry.stopped_devices):
        yield replace(make_point("warning", "next-untried", nodes=failed_nodes), commands=("quorate doctor",))


def _pinned_points(states: ClusterStates, pinned_services: Sequence[PinnedService]) -> Iterator[HealthStatement]:
    """Yield the points about services that can run on no other node, one for each reason."""
    services_on_last_node = [pinned for pinned in pinned_services if pinned.reason == "alone"]
    inactive_nodes, off_nodes = states.inactive_nodes, states.nodes_in_states("off")
    if services_on_last_node and inactive_nodes:
        point = make_point(
            "warning",
            "next-resting",
            names=_service_names(services_on_last_node),
            node=services_on_last_node[0].node,
            others=tuple(node.name for node in inactive_nodes),
            how=format_inactivity(inactive_nodes),
        )
        point = replace(point, services=_service_names(services_on_last_node))
        yield with_advice(point, advice.advise_resuming(inactive_nodes))
    elif services_on_last_node and off_nodes and not states.nodes_in_states("absent", "fencing", "joining"):
        point = make_point(
            "warning",
            "next-alone",
            names=_service_names(services_on_last_node),
            node=services_on_last_node[0].node,
            others=off_nodes,
        )
        yield replace(
            point, services=_service_names(services_on_last_node), next_step=bring_back_step(states, off_nodes)
        )
    # A node that a failed check bans has a point of its own, and the constraints are not at fault.
    failing = {(address.rsc.top.id, node) for address in states.addresses for node in address.failing_nodes}
    pinned_services = [
        pinned
        for pinned in pinned_services
        if pinned.reason != "configured" or failing.isdisjoint((pinned.service, node) for node in pinned.obstacles)
    ]
    for reason, level in _PIN_REASONS:
        if matching_services := [pinned for pinned in pinned_services if pinned.reason == reason]:
            current_nodes = tuple(dict.fromkeys(pinned.node for pinned in matching_services))
            other_nodes = tuple(dict.fromkeys(name for pinned in matching_services for name in pinned.obstacles))
            point = make_point(
                level,
                f"next-{reason}",
                names=_service_names(matching_services),
                nodes=current_nodes,
                others=other_nodes,
            )
            if reason == "failed":
                dependents = tuple(dict.fromkeys(name for pinned in matching_services for name in pinned.needed_by))
                point = make_point(
                    level,
                    "next-failed",
                    names=_service_names(matching_services),
                    nodes=current_nodes,
                    others=other_nodes,
                    needed=say("cluster.needed-by", names=dependents) if dependents else "",
                )
            yield _with_pin_advice(states, replace(point, services=_service_names(matching_services)))


def _with_pin_advice(states: ClusterStates, point: HealthStatement) -> HealthStatement:
    cluster, name = states.cluster, point.services[0]
    point = replace(point, commands=(f"quorate explain {name}",))
    if point.code == "next-banned":
        return with_advice(
            point, advice.advise_clearing(find_manual_bans(states.prospects, cluster.resource_by_id[name]) or [name])
        )
    if point.code != "next-failed":
        return point
    if all(
        retries := [format_retry(cluster, cluster.resource_by_id[service], cluster.nodes) for service in point.services]
    ):
        return replace(point, next_step=say("healing.fix", retry=retries[0] or ""))
    return with_advice(point, advice.advise_standby_repair(name))


def _memory_points(states: ClusterStates) -> Iterator[HealthStatement]:
    """Yield a point for each node whose services would not fit into the memory of the other nodes."""
    for shortage in memory_shortages(states.cib, states.cluster.now, states.reply.usage):
        yield HealthStatement(
            level="warning", message=shortage.message, services=shortage.services, commands=("quorate usage",)
        )


def _service_names(pinned_services: Sequence[PinnedService]) -> tuple[str, ...]:
    return tuple(pinned.service for pinned in pinned_services)
