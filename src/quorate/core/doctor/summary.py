"""The cluster's health summary: a list of statements (`VerdictPoint`), with the most important first.

The console, `crm_mon`, the doctor, the API and the metrics all show it. The order is: what is down, then what the next
node failure would take down, then the rest. The first point is the overall answer, so it must be true on its own. A
point's `next_step` is what the operator should do next.

The summary is built from the CIB status and from `reply`, the status reply of the manager (a node's main cluster
process). Problems that are already over are left out.

`say` builds a localized message (`LocalizedText`, `Sentence`) from its code. The codes passed to `make_point` name
messages in `quorate.model.words.english.cluster`.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

from msgspec.structs import replace

from quorate.core.scheduler.facts.drbd import find_obstacles
from quorate.core.scheduler.working_set import Resource, ResourceVariant
from quorate.model.arbiters import POWER_BY_KIND, Nature, Verdict
from quorate.model.cib import Cib, options_at
from quorate.model.fencing.configuration import read_devices
from quorate.model.messages.protocol import LinkState, StatusReply, WaitReason
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.words import problem_and_remedy

from . import address_states
from .cluster_states import (
    NO_NODE_REASONS,
    ClusterStates,
    down_reason,
    incident_start,
    multiple_active_points,
    overlap_points,
    possibly_active_points,
    primitives_of,
    running_and_lost_nodes,
    timeout_advice,
    untried_nodes,
)
from .findings import Level, VerdictPoint, VerdictRank, make_point
from .next_loss import PinnedService, find_pinned_service, memory_shortages, nodes_barred_by_failures
from .resource_state import (
    TRANSITIONAL_STATES,
    first_non_serving_member,
    is_disabled,
    is_serving,
    is_unique_clone,
    lacks_promoted_instance,
)

_UNDO_STEP = say("cluster.if-over")  # introduces a command that undoes an operator's setting
# These commands tell the cluster that a node is off, which is dangerous if it is not. They are never suggested
# without an explanation.
_ASSERTING_COMMANDS = (
    "stonith_admin --confirm",
    "quorate takeover",
)
_DELIBERATE_WARNINGS = (  # warnings about settings that the operator chose
    "manager.fencing-off",
    "promise.fencing-off",
    "manager.quorum-ignored",
    "manager.two-accepted",
    "manager.nodes-accepted",
)


def summarize_health(cib: Cib, now: int, reply: StatusReply) -> tuple[VerdictPoint, ...]:
    """Return the summary of the cluster: at least one point, the most important first. `cib` is the CIB that came with
    `reply`.
    """
    if not reply.configuration_synced:
        return (make_point("error", "not-joined", node=reply.node),)
    if not reply.nodes or cib.root.find("status/node_state") is None:  # hidden by ACLs
        return (make_point("warning", "nodes-hidden"),)
    cluster = ClusterStates(cib.at(now), now, reply)
    points = [*_outage_points(cluster), *(replace(point, rank=VerdictRank.RISK) for point in _risk_points(cluster))]
    return (*points, *(replace(point, rank=VerdictRank.OTHER) for point in _other_points(cluster, points)))


def _outage_points(cluster: ClusterStates) -> Iterator[VerdictPoint]:
    """Yield the points about what is down now."""
    reply, lost_nodes = cluster.reply, cluster.nodes_in_states("absent", "fencing")
    yield from multiple_active_points(cluster)
    # `blocks_all_starts`: no resource is started during this wait
    if not _is_ignoring_quorum(reply) and (
        not _may_start(cluster) or any(waiting.blocks_all_starts for waiting in reply.wait_reasons)
    ):
        yield _cluster_blocked_point(cluster)
    if cluster.ws.stop_all:
        yield replace(
            make_point("error", "stopped-all"),
            next_step=_UNDO_STEP,
            commands=("crm configure property stop-all-resources=false",),
        )
        return
    down_services = [
        rsc
        for rsc, state in cluster.services
        if not is_serving(rsc) and state not in (*TRANSITIONAL_STATES, "blocked", "unknown")
    ]
    blocked_services = [rsc for rsc, state in cluster.services if not is_serving(rsc) and state == "blocked"]
    unpromoted_services = [
        rsc
        for rsc in down_services
        if lacks_promoted_instance(rsc) and any(part.running_on for part in primitives_of(rsc))
    ]
    awaited_ids = address_states.awaited_service_ids(cluster.addresses)
    stopped_services = [rsc for rsc in down_services if rsc not in unpromoted_services and rsc.id not in awaited_ids]
    address_points = list(address_states.unreachable_points(cluster.ws, cluster.addresses))
    yield from address_points
    unknown_services = [rsc for rsc, state in cluster.services if state == "unknown"]
    transitioning_names = tuple(
        rsc.id for rsc, state in cluster.services if state in TRANSITIONAL_STATES and not is_serving(rsc)
    )
    if stopped_services:
        base_point = _stopped_point(cluster, stopped_services, lost_nodes)
        yield (
            _with_details(cluster, stopped_services, base_point)
            if _may_start(cluster)
            else replace(base_point, services=tuple(rsc.id for rsc in stopped_services))
        )
    if unpromoted_services:
        yield _with_details(
            cluster,
            unpromoted_services,
            make_point("error", "unpromoted", names=tuple(rsc.id for rsc in unpromoted_services)),
        )
    if blocked_services:
        base_point = _with_details(
            cluster, blocked_services, make_point("error", "stuck", names=tuple(rsc.id for rsc in blocked_services))
        )
        yield replace(base_point, next_step=say("cluster.end-it", name=blocked_services[0].id))
    unclean_nodes = tuple(
        dict.fromkeys(
            node.name
            for rsc in unknown_services
            for part in primitives_of(rsc)
            for node in part.running_on
            if node.unclean
        )
    )
    if unknown_services:
        names = tuple(rsc.id for rsc in unknown_services)
        # for these lost nodes, the cluster has asked the operator whether to fail over
        nodes_awaiting_decision = {question.node for question in reply.pending_decisions}
        is_being_fenced, awaits_decision = (
            {*unclean_nodes} <= {*cluster.nodes_in_states("fencing")},
            bool(nodes_awaiting_decision & {*unclean_nodes}),
        )
        code = "down-fencing" if is_being_fenced else "down-asked" if awaits_decision else "down-unseen"
        point = make_point(
            "error",
            code,
            names=names,
            nodes=unclean_nodes,
            **(_failover_fields(reply, names, unclean_nodes) if code == "down-unseen" else {}),
        )
        yield replace(
            point,
            services=names,
            since=cluster.lost_since,
            next_step=_lost_node_step(reply, unclean_nodes),
            commands=_lost_node_commands(reply, unclean_nodes),
        )
    if transitioning_names:
        yield _transition_point(cluster, transitioning_names)
    if fence_targets := tuple(name for name in cluster.nodes_in_states("fencing") if name not in unclean_nodes):
        point = (
            make_point("warning", "lost", nodes=fence_targets, runs="")
            if cluster.needs.are_all_exempt  # no service waits for the fencing
            else make_point("warning", "being-fenced", nodes=fence_targets)
        )
        yield replace(point, since=cluster.lost_since)
    elif (other_lost_nodes := tuple(name for name in lost_nodes if name not in unclean_nodes)) and not (
        stopped_services and _may_start(cluster)
    ):
        commands = _lost_node_commands(reply, other_lost_nodes)
        all_run_note: LocalizedText = (
            ""
            if down_services or blocked_services or unknown_services or transitioning_names or address_points
            else say("cluster.and-all-run")
        )
        if all_run_note and (incomplete_clones := _incomplete_unique_clones(cluster)):
            clone_names = tuple(rsc.id for rsc in incomplete_clones if running_and_lost_nodes(rsc)[1])
            lost_note: LocalizedText = say("cluster.and-may-still-run", names=clone_names) if clone_names else ""
            all_run_note = ""
        else:
            lost_note = ""
        # Every start has to wait until these nodes are fenced.
        is_fencing_awaited = any(node.name in other_lost_nodes for node in reply.nodes) and cluster.ws.fencing_enabled
        needs = cluster.needs
        if all_run_note and reply.quorate and cluster.services and is_fencing_awaited and not needs.are_all_exempt:
            all_run_note = say("cluster.and-all-run-harmless" if needs.exempt_ids else "cluster.and-all-run-once")
        point = replace(
            make_point("warning", "lost", nodes=other_lost_nodes, runs=all_run_note or lost_note),
            since=cluster.lost_since,
            next_step=_lost_node_step(reply, other_lost_nodes),
        )
        yield replace(point, commands=commands)


def _incomplete_unique_clones(cluster: ClusterStates) -> list[Resource]:
    """Return the globally unique clones that lack an instance. Part of their work is not done."""
    return [rsc for rsc, state in cluster.services if state == "partly" and is_unique_clone(rsc)]


def _may_start(cluster: ClusterStates) -> bool:
    """Return whether this partition has the quorum that its services need. Harmless services need none."""
    return cluster.reply.quorate or cluster.needs.are_all_exempt


def _transition_point(cluster: ClusterStates, names: tuple[str, ...]) -> VerdictPoint:
    """Return the point for services that are being started, stopped or probed."""
    states = {state for rsc, state in cluster.services if rsc.id in names}
    activity = say("cluster.work-start") if states == {"starting"} else say("cluster.work-stop")
    activity = say("cluster.work-both") if len(states) > 1 else activity
    primitives = [part for rsc, _ in cluster.services if rsc.id in names for part in primitives_of(rsc)]
    if states == {"starting"} and all(part.is_being_probed and not part.running_on for part in primitives):
        activity = say("cluster.work-look")
    return replace(make_point("notice", "at-work", names=names, work=activity), services=names)


def _lost_node_commands(reply: StatusReply, nodes: Collection[str]) -> tuple[str, ...]:
    """Return the commands to suggest for lost nodes.

    If a fence device of one of them is disabled, the command enables it. If a device failed to fence one of them, the
    command queries that device. Otherwise, if the operator is being asked
    whether to fail over from one of them, the commands give the two possible answers.
    """
    if hint := _find_fencing_hint(reply, nodes, "unknown.device-disabled"):
        return (str(hint.fields["command"]),)
    if device := _failing_device(reply, nodes):
        return (f"stonith_admin --query {device}",)
    undecided_node = next(
        (question.node for question in reply.pending_decisions if question.node in nodes and "now" in question.choices),
        None,
    )
    return (
        ()
        if undecided_node is None
        else (f"quorate takeover now {undecided_node}", f"quorate takeover no {undecided_node}")
    )


def _failing_device(reply: StatusReply, nodes: Collection[str]) -> str:
    """Return the device that failed to fence one of the nodes, or "" if the manager names none."""
    hint = _find_fencing_hint(reply, nodes, "manager.fencing-fails")
    return "" if hint is None else str(hint.fields["device"])


def disabled_fence_devices(reply: StatusReply, nodes: Collection[str]) -> tuple[str, ...]:
    """Return the disabled devices that could fence one of these nodes, for whose fencing the cluster waits."""
    hint = _find_fencing_hint(reply, nodes, "unknown.device-disabled")
    devices = None if hint is None else hint.fields["devices"]
    return tuple(map(str, devices)) if isinstance(devices, tuple) else ()


def _find_fencing_hint(reply: StatusReply, nodes: Collection[str], code: str) -> Sentence | None:
    """Return the hint with this message code from the manager's waits for these nodes, or None."""
    for wait in reply.wait_reasons:
        # the field "look" holds a nested message that says where to look
        hint = (
            wait.localized_text.fields.get("look")
            if wait.localized_text is not None and wait.localized_text.fields.get("node") in nodes
            else None
        )
        while isinstance(hint, Sentence) and hint.code != code:
            hint = hint.fields.get("look")
        if isinstance(hint, Sentence):
            return hint
    return None


def _failover_fields(reply: StatusReply, names: tuple[str, ...], nodes: Collection[str]) -> dict[str, LocalizedText]:
    """Return the message fields that say why the services of lost nodes are not started elsewhere.

    Without quorum, "waits" is left empty, because another partition may already have started the services.
    """
    failure_note: LocalizedText = say("cluster.and-fencing-fails") if _failing_device(reply, nodes) else ""
    return {"fails": failure_note, "waits": say("cluster.so-it-waits", names=names) if reply.quorate else ""}


def _lost_node_step(reply: StatusReply, nodes: Collection[str]) -> LocalizedText:
    """Return the manager's advice for the first of these lost nodes."""
    messages = (
        wait.localized_text
        for wait in reply.wait_reasons
        if wait.localized_text is not None and wait.localized_text.fields.get("node") in nodes
    )
    return next((step for message in messages if (step := problem_and_remedy(message)[1])), "")


def holds_harmless_services(wait: WaitReason) -> bool:
    """Return whether a wait holds up even harmless services, which need neither quorum nor fencing."""
    return wait.code in ("scheduler", "files", "takeover")


def _is_ignoring_quorum(reply: StatusReply) -> bool:
    """Return whether this partition continues without quorum, because it is configured to."""
    return not reply.quorate and "fence" in reply.rights  # `rights` names the partition's permissions


def _cluster_blocked_point(cluster: ClusterStates) -> VerdictPoint:
    """Return the point that the cluster cannot act, with what the manager is waiting for."""
    reply = cluster.reply
    blocking_wait = next((wait for wait in reply.wait_reasons if wait.blocks_all_starts), None)
    if cluster.needs.exempt_ids and (blocking_wait is None or not holds_harmless_services(blocking_wait)):
        point = make_point("error", "waits-harmless" if reply.quorate else "no-quorum-harmless")
    else:
        point = make_point("error", "stands-still" if reply.quorate else "no-quorum")
    if blocking_wait is None:
        return point
    reason, step = (
        (blocking_wait.text, "")
        if blocking_wait.localized_text is None
        else problem_and_remedy(blocking_wait.localized_text)
    )
    if blocking_wait.code == "votes":  # `point` already says this
        reason = ""
    elif blocking_wait.code == "scheduler":
        reason = say("cluster.scheduler-fails", node=reply.dc or "")
    commands = (
        (blocking_wait.command,)
        if blocking_wait.command and not blocking_wait.command.startswith(_ASSERTING_COMMANDS)
        else ()
    )
    return replace(point, reason=reason, next_step=step, commands=commands)


def _stopped_point(
    cluster: ClusterStates, down_services: Sequence[Resource], lost_nodes: tuple[str, ...]
) -> VerdictPoint:
    names = tuple(rsc.id for rsc in down_services)
    if lost_nodes and not _may_start(cluster):
        return make_point("error", "down-here", names=names)
    if lost_nodes:
        return make_point("error", "down-lost", names=names, nodes=lost_nodes)
    failed_member = first_non_serving_member(down_services[0]) if len(down_services) == 1 else None
    if failed_member is not None:
        return make_point("error", "down-part", name=down_services[0].id, part=failed_member.id)
    return make_point("error", "down", names=names)


def _with_details(cluster: ClusterStates, services: Sequence[Resource], point: VerdictPoint) -> VerdictPoint:
    """Return the point with the names of the services, a reason and the next step added.

    The reason is that of the first service for which one is known.
    """
    reasons = (
        (rsc, reason) for rsc in services if (reason := down_reason(cluster, first_non_serving_member(rsc) or rsc))
    )
    first_service, reason = next(reasons, (services[0], ""))
    cause_resource = first_non_serving_member(first_service) or first_service
    names = tuple(rsc.id for rsc in services)
    if isinstance(reason, Sentence) and reason.code in NO_NODE_REASONS and cluster.standby_or_maintenance_nodes:
        return replace(
            point,
            services=names,
            reason=reason,
            since=incident_start(cause_resource),
            next_step=_UNDO_STEP,
            commands=cluster.resume_commands(),
        )
    untried_node_names = untried_nodes(cluster, cause_resource) if reason and not is_serving(first_service) else ()
    step = say("cluster.not-tried", nodes=untried_node_names) if untried_node_names else timeout_advice(cause_resource)
    if reason and len(services) > 1 and not (isinstance(reason, Sentence) and reason.code in NO_NODE_REASONS):
        reason = say("cluster.of-one", name=cause_resource.id, why=reason)
    return replace(
        point,
        services=names,
        reason=reason,
        since=incident_start(cause_resource),
        next_step=step,
        commands=(f"quorate explain {cause_resource.history_id}",),
    )


def _risk_points(cluster: ClusterStates) -> Iterator[VerdictPoint]:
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
            yield replace(make_point("warning", "question", nodes=nodes), next_step=_lost_node_step(reply, nodes))
    if cluster.ws.maintenance_mode:
        yield replace(
            make_point("notice", "unwatched"),
            next_step=_UNDO_STEP,
            commands=("crm configure property maintenance-mode=false",),
        )
        return
    if not _may_start(cluster) and "fence" not in reply.rights:  # with no-quorum-policy=ignore, everything continues
        return
    yield from possibly_active_points(cluster)
    # Nodes that cannot be fenced come before the quorum risk, because they remain a risk when all nodes are back.
    yield from _unfenceable_points(cluster)
    # With these nodes absent, any further node failure is an outage, whether or not the failed node is fenced.
    if missing_nodes := _absent_nodes_risking_quorum(reply):
        yield replace(
            make_point(
                "warning", "next-quorum", nodes=missing_nodes, absence=_describe_absence(cluster.reply, missing_nodes)
            ),
            reason=say("harmless.keep-running") if cluster.needs.exempt_ids else "",
            next_step=_bring_back_step(cluster, missing_nodes),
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
            next_step=_UNDO_STEP,
            commands=(_manage_command(unmanaged_services[0]),),
        )
    if _is_ignoring_quorum(reply) and not cluster.needs.are_all_exempt:
        yield make_point("warning", "quorum-ignored")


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


def _bring_back_step(cluster: ClusterStates, nodes: Collection[str]) -> LocalizedText:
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
    if _is_ignoring_quorum(cluster.reply):
        return say("cluster.bring-back-seen", node=cluster.reply.node, nodes=tuple(nodes))
    return say("cluster.bring-back", nodes=tuple(nodes))


def _running_node_names(primitive: Resource) -> Iterator[str]:
    return (node.name for node in primitive.running_on)


def _describe_absence(reply: StatusReply, nodes: tuple[str, ...]) -> LocalizedText:
    """Say which of these absent nodes are lost, and which are offline."""
    lost_nodes = tuple(node.name for node in reply.nodes if node.name in nodes and node.presence == "lost")
    offline_nodes = tuple(name for name in nodes if name not in lost_nodes)
    if lost_nodes and offline_nodes:
        return say("cluster.absent-both", lost=lost_nodes, nodes=offline_nodes)
    return say("cluster.absent-lost", nodes=lost_nodes) if lost_nodes else say("cluster.absent-offline", nodes=nodes)


def _absent_nodes_risking_quorum(reply: StatusReply) -> tuple[str, ...]:
    """Return the absent nodes if one more node failure would lose quorum, and otherwise nothing."""
    warning = next((message for message in reply.banner_messages if message.code == "manager.thin-quorum"), None)
    return () if warning is None else tuple(map(str, warning.fields["nodes"]))  # type: ignore[arg-type]  # names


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
            next_step=_UNDO_STEP,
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
            point, services=_service_names(services_on_last_node), next_step=_bring_back_step(cluster, off_nodes)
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


# Why a service can run on no other node, the level of the point about it, and the command to suggest.
_PIN_REASONS: tuple[tuple[str, Level, str], ...] = (
    ("failed", "warning", "quorate explain"),
    ("unready", "warning", "quorate explain"),
    ("banned", "warning", "crm resource clear"),
    ("unhealthy", "warning", "quorate explain"),
    ("apart", "notice", "quorate explain"),
    ("configured", "notice", "quorate explain"),
)


def _inactive_mode_message(cluster: ClusterStates, nodes: Sequence[str]) -> Sentence:
    """Return the message that says whether these nodes are in standby, in maintenance, or some of each."""
    standby = [cluster.ws.node_by_name[name].standby for name in nodes]
    if all(standby):
        return say("cluster.in-standby")
    return say("cluster.at-rest") if any(standby) else say("cluster.in-maintenance")


def _service_names(pinned_services: Sequence[PinnedService]) -> tuple[str, ...]:
    return tuple(pinned.service for pinned in pinned_services)


def _other_points(cluster: ClusterStates, earlier_points: Sequence[VerdictPoint]) -> Iterator[VerdictPoint]:
    """Yield the remaining points, or an overall statement if there are none at all."""
    reply = cluster.reply
    points = list(address_states.awaited_points(cluster.addresses))
    all_run_note: LocalizedText = (
        "" if earlier_points or points or _incomplete_unique_clones(cluster) else say("cluster.all-run")
    )
    online_nodes = cluster.nodes_in_states("online")
    points += (*address_states.conflict_points(cluster.addresses), *overlap_points(cluster))
    partly_running_services = []
    for rsc in (rsc for rsc, state in cluster.services if state == "partly" and is_serving(rsc)):
        running_nodes, lost_nodes = running_and_lost_nodes(rsc)
        if running_nodes and lost_nodes:
            point = make_point("warning", "may-still-run", name=rsc.id, nodes=running_nodes, lost=lost_nodes)
            points.append(replace(point, services=(rsc.id,)))
        else:
            partly_running_services.append(rsc)
    if partly_running_services:
        points.append(
            _with_details(
                cluster,
                partly_running_services,
                make_point("warning", "partly", names=tuple(rsc.id for rsc in partly_running_services)),
            )
        )
    if transitioning_names := tuple(
        rsc.id for rsc, state in cluster.services if state in TRANSITIONAL_STATES and is_serving(rsc)
    ):
        points.append(_transition_point(cluster, transitioning_names))
    if silent_arbiters := [arbiter for arbiter in reply.arbiters if arbiter.last_verdict == Verdict.SILENT.value]:
        can_veto = any(POWER_BY_KIND.get(arbiter.kind) is Nature.VETO for arbiter in silent_arbiters)
        risk: LocalizedText = say("cluster.arbiter-needed") if _needs_arbiter(cluster, can_veto=can_veto) else ""
        point = make_point(
            "warning", "arbiter", names=tuple(arbiter.name for arbiter in silent_arbiters), runs=all_run_note, risk=risk
        )
        points.append(replace(point, commands=("quorate arbiters",)))
    if dead_links := [link for link in reply.links if link.peer in online_nodes and not link.up]:
        point = make_point(
            "warning",
            "links-down",
            count=len(dead_links),
            runs=all_run_note,
            where=_dead_links_message(reply, dead_links),
        )
        points.append(replace(point, commands=("quorate links",)))
    quorum_risk_nodes = (
        _absent_nodes_risking_quorum(reply) if any(point.code == "next-quorum" for point in earlier_points) else ()
    )
    if (off_nodes := tuple(name for name in cluster.nodes_in_states("off") if name not in quorum_risk_nodes)) and all(
        point.code != "next-alone" for point in earlier_points
    ):
        points.append(
            replace(
                make_point("notice", "off", nodes=off_nodes, runs=all_run_note),
                next_step=_bring_back_step(cluster, off_nodes),
            )
        )
    if doubtful_nodes := tuple(entry.node for entry in cluster.unfenceable_nodes if entry.has_booted):
        points.append(
            replace(
                make_point("notice", "fencing-doubtful", nodes=doubtful_nodes, runs=all_run_note),
                commands=("quorate doctor",),
            )
        )
    points += _partly_stopped_points(cluster)
    points += _past_failure_points(cluster, earlier_points, all_run_note)
    yield from points
    if earlier_points or points:
        return
    if warnings := [message for message in reply.banner_messages if message.code not in _DELIBERATE_WARNINGS]:
        yield make_point("warning", "warned", count=len(warnings), first=warnings[0])
    elif cluster.services:
        yield make_point("ok", "well", services=len(cluster.services), nodes=len(online_nodes))
    elif cluster.services_without_ticket:
        names = tuple(rsc.id for rsc in cluster.services_without_ticket)
        tickets = tuple(
            dict.fromkeys(dependency.ticket.id for rsc in cluster.services_without_ticket for dependency in rsc.tickets)
        )
        point = make_point("notice", "no-ticket", names=names, tickets=tickets)
        yield replace(point, services=names, next_step=say("cluster.on-other-site"), commands=("crm_ticket --info",))
    elif cluster.disabled_service_ids:
        point = make_point("notice", "none-wanted", names=cluster.disabled_service_ids)
        yield replace(
            point,
            services=cluster.disabled_service_ids,
            next_step=_UNDO_STEP,
            commands=(f"crm resource start {cluster.disabled_service_ids[0]}",),
        )
    else:
        is_fencing_ok = not cluster.ws.fencing_enabled or bool(read_devices(cluster.cib))
        yield (
            make_point("ok", "nothing")
            if is_fencing_ok
            else replace(make_point("notice", "nothing-unfenced"), commands=("quorate doctor",))
        )


def _needs_arbiter(cluster: ClusterStates, *, can_veto: bool) -> bool:
    """Return whether the cluster needs an arbiter (an external tie-breaker) to survive one more node failure.

    If the arbiter `can_veto`, its silence counts as a veto as soon as a node is lost. The partition then may no longer
    run services or fence, regardless of votes and policy.
    """
    reply = cluster.reply
    if not reply.quorate or _absent_nodes_risking_quorum(reply):
        return False
    if cluster.needs.are_all_exempt:
        return False
    if can_veto or not reply.expected_votes:
        return can_veto
    max_votes = max((node.votes for node in reply.nodes if node.in_view), default=0)
    stops_without_quorum = options_at(cluster.cib, cluster.ws.now).effective_no_quorum_policy not in (
        "ignore",
        "freeze",
    )
    return stops_without_quorum and reply.votes - max_votes < reply.expected_votes // 2 + 1


def _dead_links_message(reply: StatusReply, dead_links: Sequence[LinkState]) -> Sentence:
    """Return the message that says which peers are not heard on which link, and which links remain."""
    peers, names = tuple(dict.fromkeys(link.peer for link in dead_links)), {link.link for link in dead_links}
    if len(names) > 1:
        return say(
            "cluster.links-silent",
            count=len(dead_links),
            paths=tuple(f"{link.peer} ({link.link})" for link in dead_links),
        )
    remaining_links = tuple(dict.fromkeys(link.link for link in reply.links if link.up and link.peer in peers))
    risk: LocalizedText = (
        say("cluster.link-needed", links=remaining_links, node=reply.node, nodes=peers) if remaining_links else ""
    )
    return say("cluster.link-silent", nodes=peers, link=dead_links[0].link, risk=risk)


def _partly_stopped_points(cluster: ClusterStates) -> Iterator[VerdictPoint]:
    """Yield a point for each group in which the operator has stopped a member while the rest runs."""
    for rsc, _ in cluster.services:
        stopped_members = (
            [part.id for part in rsc.children if is_disabled(part) and not part.running_on]
            if rsc.kind is ResourceVariant.GROUP
            else []
        )
        if stopped_members and is_serving(rsc):
            point = make_point("notice", "in-part", name=rsc.id, parts=tuple(stopped_members))
            yield replace(
                point, services=(rsc.id,), next_step=_UNDO_STEP, commands=(f"crm resource start {stopped_members[0]}",)
            )


def _past_failure_points(
    cluster: ClusterStates, earlier_points: Sequence[VerdictPoint], all_run_note: LocalizedText
) -> Iterator[VerdictPoint]:
    """Yield a point for the running services whose failures have not been cleaned up."""
    mentioned_services = {name for point in earlier_points for name in point.services}
    failed_nodes = {
        rsc.id: tuple(
            dict.fromkeys(
                failure.node.name for part in primitives_of(rsc) for failure in part.failures if failure.node.online
            )
        )
        for rsc, state in cluster.services
        if state == "running" and is_serving(rsc) and rsc.id not in mentioned_services
    }
    if names := tuple(name for name, nodes in failed_nodes.items() if nodes):
        nodes = tuple(dict.fromkeys(node for name in names for node in failed_nodes[name]))
        barred_nodes = tuple(
            dict.fromkeys(
                node
                for rsc, _ in cluster.services
                if rsc.id in names
                for node in nodes_barred_by_failures(cluster.ws, rsc)
            )
        )
        point = make_point(
            "notice",
            "failed-before",
            names=names,
            nodes=nodes,
            runs=all_run_note,
            barred=say("cluster.barred", nodes=barred_nodes) if barred_nodes else "",
        )
        yield replace(point, services=names, commands=(f"quorate explain {names[0]}",))
