"""The points of the health summary about what the next node failure would take down."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

from msgspec.structs import replace

from quorate.core.scheduler.conditions import format_retry
from quorate.core.scheduler.facts.drbd import find_obstacles
from quorate.core.scheduler.working_set import Resource
from quorate.model.fencing.configuration import disabled_devices, read_devices
from quorate.model.messages.protocol import StatusReply
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.words import problem_and_remedy

from . import address_states
from .cluster_states import (
    ClusterStates,
    possibly_active_points,
    primitives_of,
)
from .findings import UNDO_STEP, Level, VerdictPoint, make_point
from .next_loss import PinnedService, find_pinned_service, memory_shortages
from .resource_state import (
    is_serving,
)
from .waits import is_ignoring_quorum, lost_node_step

# Why a service can run on no other node, the level of the point about it, and the command to suggest.
_PIN_REASONS: tuple[tuple[str, Level, str], ...] = (
    ("failed", "warning", "quorate explain"),
    ("unready", "warning", "quorate explain"),
    ("banned", "warning", "crm resource clear"),
    ("unhealthy", "warning", "quorate explain"),
    ("apart", "notice", "quorate explain"),
    ("configured", "notice", "quorate explain"),
)


def risk_points(cluster: ClusterStates) -> Iterator[VerdictPoint]:
    """Yield the points about what the next node failure would take down."""
    reply = cluster.reply
    yield from _update_points(reply)
    if reply.pending_decisions:
        lost_nodes = {
            name
            for rsc, state in cluster.services
            if state == "unknown"
            for part in primitives_of(rsc)
            for name in _running_node_names(part)
        }
        if nodes := tuple(
            dict.fromkeys(question.node for question in reply.pending_decisions if question.node not in lost_nodes)
        ):
            yield replace(make_point("warning", "question", nodes=nodes), next_step=lost_node_step(reply, nodes))
    if cluster.ws.maintenance_mode:
        yield replace(
            make_point("notice", "unwatched"),
            next_step=UNDO_STEP,
            commands=("crm configure property maintenance-mode=false",),
        )
        return
    if not cluster.may_start and "fence" not in reply.rights:  # with no-quorum-policy=ignore, everything continues
        return
    yield from possibly_active_points(cluster)
    # Nodes that cannot be fenced come before the quorum risk, because they remain a risk when all nodes are back.
    yield from _unfenceable_points(cluster)
    # With these nodes absent, any further node failure is an outage, whether or not the failed node is fenced.
    if missing_nodes := absent_nodes_risking_quorum(reply):
        yield replace(
            make_point(
                "warning", "next-quorum", nodes=missing_nodes, absence=_describe_absence(cluster.reply, missing_nodes)
            ),
            reason=say("harmless.keep-running") if cluster.needs.exempt_ids else "",
            next_step=bring_back_step(cluster, missing_nodes),
        )
    yield from address_states.standby_points(cluster.addresses)
    yield from _drbd_points(cluster)
    running_services = [rsc for rsc, state in cluster.services if is_serving(rsc) and state != "unknown"]
    yield from _pinned_points(
        cluster,
        [
            pinned
            for rsc in running_services
            if rsc.managed and (pinned := find_pinned_service(cluster.ws, rsc, reply)) is not None
        ],
    )
    yield from _memory_points(cluster)
    if unmanaged_services := [rsc for rsc in running_services if not rsc.managed and not rsc.blocked]:
        names = tuple(rsc.id for rsc in unmanaged_services)
        yield replace(
            make_point("notice", "unmanaged", names=names),
            services=names,
            next_step=UNDO_STEP,
            commands=(_manage_command(unmanaged_services[0]),),
        )
    if is_ignoring_quorum(reply) and not cluster.needs.are_all_exempt:
        yield make_point("warning", "quorum-ignored")


def bring_back_step(cluster: ClusterStates, nodes: Collection[str]) -> LocalizedText:
    """Return the advice on bringing back nodes that are off, or "".

    There is no advice for a node that was lost unexpectedly, or for one that a rolling update will bring back. With
    no-quorum-policy=ignore the advice differs, because a node that boots and sees no peer may start services on its
    own.
    """
    if not {*nodes} <= {*cluster.nodes_in_states("off")} or any(
        node.is_drained_for_update and node.name in nodes for node in cluster.ws.nodes
    ):
        return ""
    if all(node.presence == "left" for node in cluster.reply.nodes if node.name in nodes):
        return say("cluster.bring-back-left", nodes=tuple(nodes))
    if is_ignoring_quorum(cluster.reply):
        return say("cluster.bring-back-seen", node=cluster.reply.node, nodes=tuple(nodes))
    return say("cluster.bring-back", nodes=tuple(nodes))


def absent_nodes_risking_quorum(reply: StatusReply) -> tuple[str, ...]:
    """Return the absent nodes if one more node failure would lose quorum, and otherwise nothing."""
    warning = next((message for message in reply.banner_messages if message.code == "manager.thin-quorum"), None)
    return () if warning is None else tuple(map(str, warning.fields["nodes"]))  # type: ignore[arg-type]  # names


def _drbd_points(cluster: ClusterStates) -> Iterator[VerdictPoint]:
    """Yield a point for each DRBD node that cannot safely be promoted."""
    for rsc, _ in cluster.services:
        for obstacle in {obstacle.node: obstacle for obstacle in find_obstacles(cluster.ws, rsc)}.values():
            yield VerdictPoint(
                level="warning",
                message=say("cluster.next-drbd", name=rsc.id, node=obstacle.node, why=obstacle.message),
                services=(rsc.id,),
                commands=("quorate doctor",),
            )


def _update_points(reply: StatusReply) -> Iterator[VerdictPoint]:
    """Yield the points about a rolling update.

    They come first, because the update is why a node is offline or empty.
    """
    for message in reply.banner_messages:
        if message.code.startswith("update."):
            description, step = problem_and_remedy(message)
            level: Level = "warning" if message.code in ("update.is-stopped", "update.awaits-release") else "notice"
            yield VerdictPoint(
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


def _manage_command(rsc: Resource) -> str:
    """Return the command that makes the cluster manage the resource again."""
    maintenance_nodes = [node.name for part in primitives_of(rsc) for node in part.running_on if node.maintenance]
    if maintenance_nodes:
        return f"crm node ready {maintenance_nodes[0]}"
    return f"crm resource maintenance {rsc.id} off" if rsc.maintenance else f"crm resource manage {rsc.id}"


def _unfenceable_points(cluster: ClusterStates) -> Iterator[VerdictPoint]:
    unfenceable_nodes = [entry for entry in cluster.unfenceable_nodes if not entry.has_booted]
    if nodes_with_stopped_devices := [entry for entry in unfenceable_nodes if entry.stopped_devices]:
        devices = tuple(
            dict.fromkeys(device for entry in nodes_with_stopped_devices for device in entry.stopped_devices)
        )
        nodes = tuple(entry.node for entry in nodes_with_stopped_devices)
        all_devices_stopped = {device.id for device in read_devices(cluster.cib)} <= {*devices}
        point = make_point(
            "warning", "next-none-fenced" if all_devices_stopped else "next-unfenced", nodes=nodes, devices=devices
        )
        if disabled_ids := [device.id for device in disabled_devices(cluster.cib) if device.id in devices]:
            yield replace(point, next_step=UNDO_STEP, commands=(f"crm resource start {' '.join(disabled_ids)}",))
        else:
            yield replace(point, commands=(f"quorate explain {devices[0]}",))
    if failed_nodes := tuple(entry.node for entry in unfenceable_nodes if not entry.stopped_devices):
        yield replace(make_point("warning", "next-untried", nodes=failed_nodes), commands=("quorate doctor",))


def _pinned_points(cluster: ClusterStates, pinned_services: Sequence[PinnedService]) -> Iterator[VerdictPoint]:
    """Yield the points about services that can run on no other node, one for each reason."""
    services_on_last_node = [pinned for pinned in pinned_services if pinned.reason == "alone"]
    inactive_nodes, off_nodes = cluster.standby_or_maintenance_nodes, cluster.nodes_in_states("off")
    if services_on_last_node and inactive_nodes:
        point = make_point(
            "warning",
            "next-resting",
            names=_service_names(services_on_last_node),
            node=services_on_last_node[0].node,
            others=inactive_nodes,
            how=_inactive_mode_message(cluster, inactive_nodes),
        )
        yield replace(
            point,
            services=_service_names(services_on_last_node),
            next_step=UNDO_STEP,
            commands=cluster.resume_commands(),
        )
    elif services_on_last_node and off_nodes and not cluster.nodes_in_states("absent", "fencing", "joining"):
        point = make_point(
            "warning",
            "next-alone",
            names=_service_names(services_on_last_node),
            node=services_on_last_node[0].node,
            others=off_nodes,
        )
        yield replace(
            point, services=_service_names(services_on_last_node), next_step=bring_back_step(cluster, off_nodes)
        )
    for reason, level, command in _PIN_REASONS:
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
            step: LocalizedText = say("cluster.if-unwanted") if reason == "banned" else ""
            step = say("cluster.mend-there", name=matching_services[0].service) if reason == "failed" else step
            services = [cluster.ws.resource_by_id[pinned.service] for pinned in matching_services if reason == "failed"]
            if (retries := [format_retry(cluster.ws, rsc, cluster.ws.nodes) for rsc in services]) and all(retries):
                step = say("healing.fix", retry=retries[0] or "")
            yield replace(
                point,
                services=_service_names(matching_services),
                next_step=step,
                commands=(f"{command} {matching_services[0].service}",),
            )


def _memory_points(cluster: ClusterStates) -> Iterator[VerdictPoint]:
    """Yield a point for each node whose services would not fit into the memory of the other nodes."""
    for shortage in memory_shortages(cluster.cib, cluster.ws.now, cluster.reply.usage):
        yield VerdictPoint(
            level="warning", message=shortage.message, services=shortage.services, commands=("quorate usage",)
        )


def _inactive_mode_message(cluster: ClusterStates, nodes: Sequence[str]) -> Sentence:
    """Return the message that says whether these nodes are in standby, in maintenance, or some of each."""
    standby = [cluster.ws.node_by_name[name].standby for name in nodes]
    if all(standby):
        return say("cluster.in-standby")
    return say("cluster.at-rest") if any(standby) else say("cluster.in-maintenance")


def _service_names(pinned_services: Sequence[PinnedService]) -> tuple[str, ...]:
    return tuple(pinned.service for pinned in pinned_services)
