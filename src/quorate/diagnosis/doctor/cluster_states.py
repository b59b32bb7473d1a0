"""The states of the nodes and services of a running cluster, and the causes that the CIB status shows.

`summary.summarize_health` builds its summary of the cluster from these. A *point* (`HealthStatement`) is one statement
of that summary, and its `next_step` is what the operator should do. `reply` is the status reply of the manager.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from functools import cached_property
from typing import Literal

from msgspec.structs import replace

from quorate.core.scheduler import schedule
from quorate.core.scheduler.cluster import (
    PRIMITIVE,
    MultipleActive,
    Node,
    Operation,
    Resource,
    Role,
    UnseenResource,
)
from quorate.core.scheduler.cluster.queries import operation_settings
from quorate.core.scheduler.outcome import final_node
from quorate.core.scheduler.pipeline import Schedule
from quorate.core.scheduler.prospects import Prospects, assess, promotion_score_on
from quorate.core.scheduler.sightings import list_confirmed_nodes
from quorate.core.scheduler.stop_causes import StopKind, rank_stop_causes
from quorate.core.scheduler.waits import find_awaited_service, find_earlier_action, find_start_prerequisites
from quorate.model.cib import Cib
from quorate.model.cib.fencing_needs import fencing_needs
from quorate.model.cib.off_hours import OffHours
from quorate.model.cib.status_marks import exit_reason
from quorate.model.incidents.incident_reasons import list_clause_keys
from quorate.model.messages.protocol import FenceRecord, NodeInfo, StatusReply
from quorate.model.return_codes import OP_STATUS_PENDING, OP_STATUS_TIMEOUT
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.words import in_words, message_or_fallback

from .address_states import address_states, obstacle_reason
from .findings import HealthStatement, PendingAction, make_point
from .next_loss import UnfenceableServiceNode, find_unfenceable_service_nodes
from .recorded_outages import RecordedOutage, action_start, recorded_outages
from .resource_state import (
    OverallState,
    direct_children_of,
    failed_resource_ids,
    is_disabled,
    is_off_by_date,
    lacks_promoted_instance,
    state_of,
)

NodeState = Literal["online", "joining", "absent", "fencing", "off"]
# Maps the membership state ("presence") that the manager reports to a `NodeState`. Any other value gives "absent".
_STATE_BY_PRESENCE: dict[str, NodeState] = {
    "online": "online",
    "graced": "online",  # the node is up, and its manager has time to come back
    "joining": "joining",
    "down": "off",
    "left": "off",
    "lapsed": "off",  # presumed off without fencing
}


def pending_fencings(reply: StatusReply) -> dict[str, FenceRecord]:
    """Return the pending fencing operations, by target. Unfencing is left out."""
    return {fence.target: fence for fence in reply.fences if fence.state == "pending" and fence.action != "on"}


def nodes_being_fenced(reply: StatusReply) -> tuple[str, ...]:
    """Return the targets of pending fencings, except those whose fencing has failed before or has no device."""
    messages = (wait.localized_text for wait in reply.wait_reasons if wait.code == "fencing")
    stuck_nodes = [message.fields.get("node") for message in messages if message is not None]
    return tuple(name for name in pending_fencings(reply) if name not in stuck_nodes)


def find_living_nodes(reply: StatusReply) -> set[str]:
    """Return the absent nodes that show a sign of life. The manager's message about each has the remedy."""
    messages = (*reply.banner_messages, *(wait.localized_text for wait in reply.wait_reasons))
    return {str(message.fields["node"]) for message in messages if message and {"sign", "node"} <= {*message.fields}}


def state_of_node(node: NodeInfo, fence_targets: dict[str, FenceRecord]) -> NodeState:
    if node.name in fence_targets:
        return "fencing"
    if not node.presence and node.in_view:  # an older version of quorate reports no presence; `in_view`: is a member
        return "online" if node.has_manager and node.synced else "joining"
    return _STATE_BY_PRESENCE.get(node.presence, "absent")


def state_of_remote_node(node: Node, fence_targets: Collection[str]) -> NodeState:
    """Return the state of a remote or guest node, which is not a cluster member."""
    return "fencing" if node.name in fence_targets else "online" if node.online else "absent" if node.unclean else "off"


class ClusterStates:
    """The states of the nodes and services of a running cluster.

    `nodes` has the states of members and remote nodes. `services` has the services that should run in this cluster,
    with their states.
    """

    def __init__(self, cib: Cib, now: int, reply: StatusReply) -> None:
        self.cib, self.reply = cib, reply
        self.prospects = assess(cib.root, now)
        self.cluster = self.prospects.cluster
        self.needs, self.addresses = fencing_needs(cib), address_states(self.cluster)
        fence_targets = pending_fencings(reply)
        self.nodes = {node.name: state_of_node(node, fence_targets) for node in reply.nodes}
        remote_nodes = [
            node for node in self.cluster.ordered_nodes if node.is_remote_or_guest and not node.is_bundle_node
        ]
        self.nodes |= {node.name: state_of_remote_node(node, fence_targets) for node in remote_nodes}
        failures = failed_resource_ids(self.cluster)
        configured_services = [rsc for rsc in self.cluster.resources if is_service(rsc) and not rsc.removed]
        # services that are not started because they lack a ticket
        self.services_without_ticket = tuple(
            rsc for rsc in configured_services if not is_disabled(rsc) and not _has_ticket(self.prospects, rsc)
        )
        self.disabled_service_ids = tuple(rsc.id for rsc in configured_services if is_disabled(rsc))
        self.off_hours = OffHours(cib, now)
        self.off_by_date_ids = tuple(rsc.id for rsc in configured_services if is_off_by_date(rsc, self.off_hours))
        states = {rsc.id: state_of(rsc, failures) for rsc in configured_services}
        self.services: list[tuple[Resource, OverallState]] = [
            (rsc, states[rsc.id])
            for rsc in configured_services
            if states[rsc.id] != "disabled"
            and not is_disabled(rsc)
            and _has_ticket(self.prospects, rsc)
            and rsc.id not in self.off_by_date_ids
        ]

    @cached_property
    def outages(self) -> dict[str, RecordedOutage]:
        """What the incident record knows about the services that are interrupted, by service."""
        return recorded_outages(self.reply.incidents or (), [rsc.id for rsc, _ in self.services])

    @cached_property
    def pending_actions(self) -> dict[str, PendingAction]:
        """An action that is in flight for a service, by service. Monitors are left out."""
        return {
            rsc.id: PendingAction(
                resource=part.history_id,
                operation=operation.task,
                node=operation.node.name,
                began_at=operation.last_change or action_start(self.reply.incidents or (), operation),
                timeout_ms=operation_settings(part, operation.node, operation.task, 0).timeout_ms,
                delay_cause=_delay_cause(self.reply, part) if operation.node.name == self.reply.node else "",
            )
            for rsc, _ in self.services
            for part in primitives_of(rsc)
            for operation in part.operations
            if operation.task == part.pending_action != "monitor"
            and operation.xml.get("op-status") == str(OP_STATUS_PENDING)
            and operation.node.online
        }

    @cached_property
    def service_states(self) -> dict[str, OverallState]:
        return {rsc.id: state for rsc, state in self.services}

    @property
    def may_start(self) -> bool:
        """Whether this partition has the quorum that its services need. Harmless services need none."""
        return self.reply.quorate or self.needs.are_all_exempt

    @property
    def nodes_being_fenced(self) -> tuple[str, ...]:
        return tuple(name for name in self.nodes_in_states("fencing") if name in nodes_being_fenced(self.reply))

    @property
    def lost_nodes(self) -> tuple[str, ...]:
        """The absent nodes that are not known to be off. A member that is fenced after a failed stop is not lost."""
        members = {node.name for node in self.reply.nodes if node.presence == "online"}
        return tuple(name for name in self.nodes_in_states("absent", "fencing") if name not in members)

    @cached_property
    def next_plan(self) -> Schedule:
        """The scheduler's plan for the next transition. It is computed only if nothing else explains why a service is
        not running.
        """
        return schedule(self.cib.root, self.cluster.now)

    @cached_property
    def unfenceable_nodes(self) -> tuple[UnfenceableServiceNode, ...]:
        """The nodes that run services and cannot be fenced."""
        return tuple(find_unfenceable_service_nodes(self.cib, self.cluster, self.reply))

    @property
    def lost_since(self) -> int | None:
        """When the first of the currently lost nodes was lost, in wall-clock seconds; None if unknown."""
        lost_nodes = self.nodes_in_states("absent", "fencing")
        return min(
            (node.lost_at for node in self.reply.nodes if node.lost_at and node.name in lost_nodes), default=None
        )

    @property
    def inactive_nodes(self) -> tuple[Node, ...]:
        """The online nodes that accept no services, because they are in standby or maintenance."""
        return tuple(node for node in self.cluster.ordered_nodes if node.online and (node.standby or node.maintenance))

    def nodes_in_states(self, *states: NodeState) -> tuple[str, ...]:
        return tuple(name for name, state in self.nodes.items() if state in states)


def _delay_cause(reply: StatusReply, primitive: Resource) -> LocalizedText:
    causes = (message.fields.get("why") for name, message in reply.slow_actions if name == primitive.history_id)
    return message_or_fallback(next(causes, None), "")


def is_service(rsc: Resource) -> bool:
    parts = list(direct_children_of(rsc))
    if parts:
        return any(map(is_service, parts))
    return not rsc.is_fencing_device and not rsc.is_remote_connection


def _has_ticket(prospects: Prospects, rsc: Resource) -> bool:
    return all(
        dependency.is_met
        for dependency in prospects.constraints.tickets.get(rsc, ())
        if dependency.role is not Role.PROMOTED
    )


def primitives_of(rsc: Resource) -> Iterator[Resource]:
    parts = list(direct_children_of(rsc))
    for part in parts:
        yield from primitives_of(part)
    if not parts:
        yield rsc


def running_and_lost_nodes(rsc: Resource) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the nodes on which the resource is known to run, and the lost nodes on which it may still run."""
    is_lost = {node.name: node.unclean and not node.online for part in primitives_of(rsc) for node in part.running_on}
    return (
        tuple(name for name in sorted(is_lost) if not is_lost[name]),
        tuple(name for name in sorted(is_lost) if is_lost[name]),
    )


# The following functions find out from the status why a service is down.

NO_NODE_REASONS = ("cluster.no-node", "cluster.all-standby")  # a service is down because no node accepts services
# The other kinds have points of their own, or mean that the service is not expected to run.
_NODE_KINDS = (StopKind.NO_AVAILABLE_NODE, StopKind.SHUTDOWN_LOCK, StopKind.BANNED, StopKind.EXCLUDED)
_EXIT_CODE_MESSAGES = {
    "2": say("cluster.bad-parameter"),
    "4": say("cluster.no-privileges"),
    "5": say("cluster.not-installed"),
    "6": say("cluster.not-configured"),
    "7": say("cluster.not-running"),
}


def failures_of(rsc: Resource) -> list[Operation]:
    """Return the failed operations of a resource on the online nodes."""
    return [operation for part in primitives_of(rsc) for operation in part.failures if operation.node.online]


def placement_obstacle(states: ClusterStates, rsc: Resource) -> LocalizedText:
    """Return why a service is not started, or "" if only the scheduler's reasons can explain it."""
    if obstacle := obstacle_reason(states.addresses, rsc):
        return obstacle
    cause = next(iter(rank_stop_causes(states.prospects, rsc, _NODE_KINDS)), None)
    if cause is not None and cause.kind is StopKind.NO_AVAILABLE_NODE:
        all_standby = all(node.online and node.standby for node in states.cluster.nodes)
        return say("cluster.all-standby") if all_standby else say("cluster.no-node")
    if lacks_promoted_instance(rsc) and any(primitive.running_on for primitive in primitives_of(rsc)):
        return _unpromoted_reason(states, rsc)
    if cause is None and states.cluster.lacks_split_brain_protection:
        if any(part in states.prospects.constraints.refused for part in primitives_of(rsc)):
            return say("cluster.unprotected")
    if cause is None:
        return _format_planned_start(states, rsc)
    if cause.kind is StopKind.SHUTDOWN_LOCK and cause.node is not None:
        return say("cluster.shutdown-locked", node=cause.node.name)
    if cause.kind is StopKind.BANNED:
        return say("cluster.kept-away", constraints=cause.constraint_ids)
    return say("cluster.forbidden")


def select_failure(failures: Collection[Operation]) -> Operation:
    """Return the failure whose reason is shown."""
    return max(failures, key=lambda operation: (operation.task == "stop", operation.last_change or 0))


def failure_key(failure: Operation) -> tuple[str, ...]:
    """Return a value that is equal for failures with the same reason."""
    return list_clause_keys(in_words(failure_reason(failure)))


def format_failures(failures: Collection[Operation]) -> Sentence:
    """Describe the last failure, and name all nodes on which the same operation failed.

    Naming only one node would suggest that the others can still run the service.
    """
    last_failure = select_failure(failures)
    same_task_failures = sorted(
        (operation for operation in failures if operation.task == last_failure.task),
        key=lambda operation: operation.node.index,
    )
    nodes = tuple(dict.fromkeys(operation.node.name for operation in same_task_failures))
    reason = failure_reason(last_failure)
    is_same_reason_everywhere = len(set(map(failure_key, same_task_failures))) == 1
    return say(
        "cluster.failed-there",
        operation=last_failure.task,
        node=last_failure.node.name,
        nodes=nodes,
        reason=reason,
        last="" if is_same_reason_everywhere else say("cluster.last-there", node=last_failure.node.name),
    )


def failure_reason(failed_operation: Operation) -> LocalizedText:
    """Return the agent's exit reason, or else the meaning of its exit code."""
    reason = exit_reason(failed_operation.xml)
    reason = reason.rstrip(" .") if isinstance(reason, str) else reason  # more text follows it
    if reason:
        return reason
    rc = failed_operation.xml.get("rc-code") or "?"
    timed_out = failed_operation.xml.get("op-status") == str(OP_STATUS_TIMEOUT)
    return say("cluster.timed-out") if timed_out else _EXIT_CODE_MESSAGES.get(rc) or say("cluster.exit-code", rc=rc)


def _unpromoted_reason(states: ClusterStates, rsc: Resource) -> LocalizedText:
    """Return why no instance is promoted, according to the agent's promotion scores, or "" if they allow a promotion."""
    scores = [
        promotion_score_on(states.cluster, child, node)
        for child in rsc.children
        for part in primitives_of(child)
        for node in part.running_on
    ]
    if any(score is not None and score >= 0 for score in scores):
        return ""
    return (
        say("cluster.promotion-refused")
        if any(score is not None for score in scores)
        else say("cluster.no-promotion-score")
    )


def is_start_planned(states: ClusterStates, rsc: Resource) -> bool:
    """Return whether the cluster means to start this service, now or after something else."""
    return bool(_planned_parts(states, rsc))


def _format_planned_start(states: ClusterStates, rsc: Resource) -> LocalizedText:
    """Return when the cluster will start this service, or "" if that is not known.

    A plan assumes that each earlier step succeeds, and knows nothing of the manager's waits. So nothing is in the way
    only if the start has no earlier step, no node is lost, and the cluster waits for nothing.
    """
    part = next(iter(_planned_parts(states, rsc)), None)
    if part is None:
        return ""
    plan = states.next_plan
    if (node := final_node(plan, part)) is None:
        service = find_awaited_service(plan, part)
        return "" if service is None else say("healing.awaits", resource=service.id)
    if targets := tuple(target.name for target in find_start_prerequisites(plan, part) if isinstance(target, Node)):
        return say("healing.after-fencing", node=node.name, nodes=targets)
    if (action := find_earlier_action(plan, part)) is not None:
        return say("healing.after-action", node=node.name, resource=action[0].history_id, operation=action[1])
    if states.reply.wait_reasons or states.lost_nodes:
        return ""
    return say("cluster.starts-soon", node=node.name, dc=states.reply.dc or states.reply.node)


def _planned_parts(states: ClusterStates, rsc: Resource) -> list[Resource]:
    """Return the stopped primitives that the next plan starts, or else the first one if it awaits a clone."""
    if not _is_plan_reliable(states, rsc):
        return []
    stopped_ids = [part.id for part in primitives_of(rsc) if not part.running_on and part.kind is PRIMITIVE]
    parts = [part for name in stopped_ids if (part := states.next_plan.cluster.resource_by_id.get(name))]
    return [part for part in parts if final_node(states.next_plan, part)] or [
        part for part in parts[:1] if find_awaited_service(states.next_plan, part) is not None
    ]


def _is_plan_reliable(states: ClusterStates, rsc: Resource) -> bool:
    """Return whether the manager would execute for this service what the scheduler makes of the status."""
    if any(wait.blocks_all_starts for wait in states.reply.wait_reasons) and not states.needs.exempt_ids:
        return False
    if states.needs.exempt_ids and any(wait.code == "takeover" for wait in states.reply.wait_reasons):
        return False  # The failover is postponed. The status does not show that, so the plan would be wrong.
    is_exempt = all(states.needs.is_exempt(part.id) for part in primitives_of(rsc))
    if not is_exempt and any(wait.code == "unproven" for wait in states.reply.wait_reasons):
        return False  # Without fencing, the plan assumes that the lost node is off.
    if states.cluster.fencing_enabled and any(node.is_remote and node.unclean for node in states.cluster.ordered_nodes):
        return False  # The plan assumes that the remote node gets fenced.
    if not states.needs.exempt_ids and any(node.presence == "unseen" for node in states.reply.nodes):
        return False  # That node must join or be fenced first.
    messages = (wait.localized_text for wait in states.reply.wait_reasons)
    return not any(message is not None and message.code == "manager.unprobed-remote" for message in messages)


def untried_nodes(states: ClusterStates, rsc: Resource) -> tuple[str, ...]:
    """Return the nodes that are off and might run a failed service if they were started.

    These are the allowed nodes on which it has not failed. The result is empty if the service has not failed anywhere.
    """
    failed_nodes = {operation.node.name for part in primitives_of(rsc) for operation in part.failures}
    off_nodes = [
        states.cluster.node_by_name[name]
        for name in states.nodes_in_states("off")
        if name in states.cluster.node_by_name and name not in failed_nodes
    ]
    allowed_nodes = [
        node.name
        for node in off_nodes
        if all(states.prospects.scores_of(part).get(node, -1) >= 0 for part in primitives_of(rsc))
    ]
    return tuple(allowed_nodes) if failed_nodes else ()


# The following functions report services that run, or may be running, on two nodes at once, which can damage their
# data.


def _duplicates(states: ClusterStates) -> Iterator[tuple[Resource, Resource, tuple[str, ...]]]:
    """Yield (service, primitive, nodes) for each primitive or clone instance that runs on more than one node, except
    during a live migration.
    """
    for rsc, _ in states.services:
        for primitive in primitives_of(rsc):
            nodes = tuple(node.name for node in primitive.running_on if node.online)
            if len(nodes) > 1 and primitive.half_migration is None and primitive.pending_task != "Migrating":
                yield rsc, primitive, nodes


def _confirmed_nodes(primitive: Resource) -> tuple[str, ...]:
    return tuple(node.name for node in list_confirmed_nodes(primitive) if node.online)


def multiple_active_points(states: ClusterStates) -> Iterator[HealthStatement]:
    """Yield a point for each primitive that was seen to run on several nodes, and is not harmless."""
    for rsc, primitive, _ in _duplicates(states):
        nodes = _confirmed_nodes(primitive)
        if len(nodes) > 1 and not primitive.is_harmless:
            yield replace(
                make_point("error", "found-twice", name=primitive.id, nodes=nodes),
                services=(rsc.id,),
                next_step=_multiple_active_step(rsc, primitive),
                commands=(f"quorate explain {primitive.id}",),
            )


def overlap_points(states: ClusterStates) -> Iterator[HealthStatement]:
    """Yield a notice for each harmless primitive that runs on several nodes."""
    for rsc, primitive, _ in _duplicates(states):
        nodes = _confirmed_nodes(primitive)
        if len(nodes) > 1 and primitive.is_harmless:
            step = say("cluster.keeps-one") if primitive.managed else say("cluster.keeps-all", name=primitive.id)
            point = make_point("notice", "overlap", name=primitive.id, nodes=nodes)
            yield replace(point, services=(rsc.id,), next_step=step)


def _multiple_active_step(rsc: Resource, primitive: Resource) -> Sentence:
    """Return the next step for a multiply active resource: whether the cluster stops it, or the operator has to.

    A service that the cluster restarts may continue with damaged data, so the advice is to stop it until the data has
    been checked.
    """
    if primitive.blocked:
        return say("cluster.left-twice")
    if not primitive.managed:
        return say("cluster.unmanaged-twice", name=primitive.id)
    keeps_one = primitive.multiple_active is MultipleActive.STOP_UNEXPECTED
    # The cluster stops either the unexpected instances or all of them.
    return say("cluster.ended-twice", name=rsc.id, ends=say("cluster.ends-others" if keeps_one else "cluster.ends-all"))


def possibly_active_points(states: ClusterStates) -> Iterator[HealthStatement]:
    """Yield the points for services that run on one node and may also be running on a second."""
    for _, primitive, nodes in _duplicates(states):
        active_nodes = _confirmed_nodes(primitive)
        failures = [failure for failure in failures_of(primitive) if failure.node.name not in active_nodes]
        if len(active_nodes) == 1 and failures and not primitive.is_harmless:
            doubtful_nodes = tuple(name for name in nodes if name not in active_nodes)
            reason = say("cluster.as-answered", reason=failure_reason(failures[-1]))
            yield _possibly_active_point((primitive.id,), doubtful_nodes, active_nodes, reason)
    yield from _unseen_points(states)


def _unseen_points(states: ClusterStates) -> Iterator[HealthStatement]:
    """Yield a point for running services that the scheduler does not count as active on a second node.

    On the second node, the agent has returned nothing but errors since the boot, so no probe has shown the service's
    state. The cluster has not started the service there, but something else may have, for example at boot.
    """
    suspects = [
        suspect
        for suspect in states.cluster.unseen
        if suspect.is_active_elsewhere
        and suspect.has_failed_reprobe
        and suspect.node.online
        and not suspect.rsc.is_harmless
    ]
    if not suspects:
        return
    names, nodes = (
        tuple(dict.fromkeys(suspect.rsc.id for suspect in suspects)),
        tuple(dict.fromkeys(suspect.node.name for suspect in suspects)),
    )
    active_nodes = tuple(
        dict.fromkeys(node.name for suspect in suspects for node in suspect.rsc.running_on if node.name not in nodes)
    )
    yield _possibly_active_point(names, nodes, active_nodes, _last_agent_reason(suspects[0]))


def _possibly_active_point(
    names: tuple[str, ...], nodes: tuple[str, ...], active_nodes: tuple[str, ...], reason: LocalizedText
) -> HealthStatement:
    active_nodes_note: LocalizedText = say("cluster.but-not-on", nodes=active_nodes) if active_nodes else ""
    step = say("cluster.look-for-second", names=names, nodes=nodes, here=active_nodes_note, name=names[0])
    point = make_point("warning", "perhaps-twice", names=names, nodes=nodes, why=reason)
    return replace(point, services=names, next_step=step, commands=(f"quorate explain {names[0]}",))


def _last_agent_reason(suspect: UnseenResource) -> LocalizedText:
    """Return the agent's last exit reason, or "" while an operation is in flight."""
    return (
        ""
        if suspect.has_pending_operation
        else say("cluster.as-answered", reason=failure_reason(suspect.operations[-1]))
    )
