"""Decides whether a service that does not serve is down or only being moved, and builds the points about it.

The CIB status says whether a service serves, and what keeps it from starting. The incident record says whether the
interruption was planned, when it began, and why. An unplanned outage lasts until the service runs again.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from quorate.core.scheduler.cluster import Operation, Resource, ResourceVariant
from quorate.core.scheduler.conditions import format_retry
from quorate.model.ids import SECOND
from quorate.model.incidents import Fact, FactKind, Incident, primitive_name
from quorate.model.return_codes import OP_STATUS_TIMEOUT
from quorate.model.sentences import Sentence, say
from quorate.model.values import parse_digits

from . import advice
from .advice import with_advice
from .cluster_states import (
    NO_NODE_REASONS,
    ClusterStates,
    failure_key,
    failure_reason,
    failures_of,
    format_failures,
    is_start_planned,
    placement_obstacle,
    primitives_of,
    select_failure,
    untried_nodes,
)
from .findings import Advice, HealthStatement, make_point
from .next_loss import nodes_barred_by_failures
from .obstacles import find_manual_bans, find_missing_dependency
from .recorded_outages import format_cause, has_same_reason
from .resource_state import TRANSITIONAL_STATES, enabled_members, is_disabled, is_serving, lacks_promoted_instance

PLANNED_GAP_S_MAX = 30  # After this time, a move or restart is an outage like any other.
_CLOCK_SKEW_S = 2


def is_planned_gap(states: ClusterStates, rsc: Resource) -> bool:
    """Return whether a service that does not serve is being started or moved without any failure."""
    outage = states.outages.get(rsc.id)
    if outage is None:
        return not _may_follow_failure(states, rsc) and _is_under_way(states, rsc)
    if states.cluster.now - outage.since > PLANNED_GAP_S_MAX:
        return False
    return outage.incident.is_planned and (_is_under_way(states, rsc) or _will_start(states, rsc))


def down_points(states: ClusterStates, services: Sequence[Resource]) -> Iterator[HealthStatement]:
    """Yield the points about services that are down. Those in the same state and incident share a point."""
    groups: dict[tuple[str, str], list[Resource]] = {}
    for rsc in services:
        outage = states.outages.get(rsc.id)
        groups.setdefault((_outage_kind(states, rsc), outage.incident.id if outage else ""), []).append(rsc)
    for (kind, _), group in groups.items():
        names = tuple(rsc.id for rsc in group)
        if kind == "recovering":
            yield _recovery_point(states, group)
        elif kind == "stuck":
            point = with_details(states, group, make_point("error", "stuck", names=names))
            point = replace(point, commands=(f"quorate explain {_responsible_member(group[0]).history_id}",))
            yield with_advice(point, advice.advise_unblocking(names[0]))
        elif kind == "unmanaged":
            yield _unmanaged_point(states, group)
        elif kind == "unpromoted":
            yield with_details(states, group, make_point("error", "unpromoted", names=names))
        elif states.may_start:
            yield with_details(states, group, _stopped_point(states, group))
        else:
            yield _with_incident(states, group, _stopped_point(states, group), ())


def held_points(states: ClusterStates) -> Iterator[HealthStatement]:
    """Yield a point for each service that this node has found down, but whose failure it does not report yet."""
    messages = {name: message for name, message in states.reply.slow_actions if message.code == "services.held"}
    for rsc, _ in states.services if messages else ():
        parts = [part for part in primitives_of(rsc) if part.id in messages]
        if parts and is_serving(rsc) and rsc.kind in (ResourceVariant.PRIMITIVE, ResourceVariant.GROUP):
            yield replace(
                make_point("error", "down", names=(rsc.id,)),
                services=(rsc.id,),
                cause=messages[parts[0].id],
                commands=(f"quorate explain {parts[0].id}",),
            )


def with_details(states: ClusterStates, services: Sequence[Resource], point: HealthStatement) -> HealthStatement:
    """Return the point with what keeps the services from running, and with the next step.

    The reason is that of the first service that has failed, or else of the first one for which a reason is known.
    """
    members = sorted((_responsible_member(rsc) for rsc in services), key=lambda member: not failures_of(member))
    member, incident = members[0], _incident_of(states, services)
    # A failed recurring monitor of an earlier incident says nothing about this one.
    failures = [failure for failure in failures_of(member) if not failure.interval_ms or _is_during(failure, incident)]
    if failures:
        point = replace(point, reason=format_failures(failures))
    else:
        obstacles = ((rsc, obstacle) for rsc in members if (obstacle := placement_obstacle(states, rsc)))
        member, reason = next(obstacles, (member, ""))
        point = replace(point, reason=reason)
    point = _with_incident(states, services, point, failures)
    point = replace(point, commands=(f"quorate explain {member.history_id}",))
    reason_code = point.reason.code if isinstance(point.reason, Sentence) else ""
    if reason_code in NO_NODE_REASONS:
        return with_advice(point, advice.advise_resuming(states.inactive_nodes)) if states.inactive_nodes else point
    if point.reason and len(services) > 1:
        point = replace(point, reason=say("cluster.of-one", name=member.id, why=point.reason))
    if failures:
        return _with_failure_advice(states, point, [rsc for rsc in members if failures_of(rsc)])
    if reason_code in ("cluster.kept-away", "cluster.forbidden"):
        if bans := find_manual_bans(states.prospects, member):
            return with_advice(point, advice.advise_clearing(bans))
        if nodes_barred_by_failures(states.prospects, member.top):
            return with_advice(point, advice.advise_cleanup([member.top.id]))
    return point if point.reason or is_serving(member.top) else _with_dependency(states, point, member)


def _with_failure_advice(states: ClusterStates, point: HealthStatement, members: Sequence[Resource]) -> HealthStatement:
    """Return the point with the advice for these failed resources. Its reason is about the first."""
    member = members[0]
    more_time = _advise_on_timeouts(states, member)
    if more_time is None and (retry := format_retry(states.cluster, member, states.cluster.nodes)):
        return replace(point, next_step=say("healing.fix", retry=retry))
    repair = more_time or advice.advise_cleanup([rsc.history_id for rsc in members])
    if not is_serving(member.top) and (nodes := untried_nodes(states, member)):
        return replace(point, advice=repair, next_step=say("cluster.not-tried", nodes=nodes))
    return with_advice(point, repair) if more_time or _has_given_up(states, member) else replace(point, advice=repair)


def _advise_on_timeouts(states: ClusterStates, rsc: Resource) -> Advice | None:
    """Return the advice for a resource whose starts or promotions have all timed out, or else None."""
    failures = [failure for failure in failures_of(rsc) if not failure.interval_ms]
    if not failures or any(
        failure.task not in ("start", "promote") or failure.xml.get("op-status") != str(OP_STATUS_TIMEOUT)
        for failure in failures
    ):
        return None
    last = select_failure(failures)
    name = primitive_name(last.history_id)
    return advice.advise_longer_timeout(states.cib, name, last.task, _duration_ms(last), needs_cleanup=True)


def _with_dependency(states: ClusterStates, point: HealthStatement, rsc: Resource) -> HealthStatement:
    """Return the point with the resource that the service waits for, if there is one, and with the advice for that."""
    needed = find_missing_dependency(states.prospects, rsc)
    if needed is None:
        return point
    if is_disabled(needed):
        point = replace(point, reason=say("outage.needs-disabled", name=rsc.top.id, needed=needed.id))
        return with_advice(point, advice.advise_enabling([needed.top.id if is_disabled(needed.top) else needed.id]))
    point = replace(point, reason=say("outage.needs-failed", name=rsc.top.id, needed=needed.id))
    if states.service_states.get(needed.top.id) == "blocked":
        return with_advice(point, advice.advise_unblocking(needed.top.id))
    return _with_failure_advice(states, point, [_responsible_member(needed.top)])


def _advise_managing(states: ClusterStates, services: Sequence[Resource]) -> Advice | None:
    parts = (part for rsc in services for part in primitives_of(rsc) if not is_serving(part))
    return advice.advise_managing(states.cluster, parts)


def _unmanaged_point(states: ClusterStates, services: Sequence[Resource]) -> HealthStatement:
    """Return the point for services that the cluster has been told not to recover."""
    point = _with_incident(states, services, _stopped_point(states, services), ())
    repair = _advise_managing(states, services)
    assert repair is not None
    return with_advice(replace(point, reason=say("outage.not-managed", names=point.services)), repair)


def _outage_kind(states: ClusterStates, rsc: Resource) -> str:
    has_failed_stop = any(failure.task == "stop" for failure in failures_of(rsc))
    if states.may_start and not has_failed_stop and _advise_managing(states, [rsc]) is not None:
        return "unmanaged"
    if states.service_states[rsc.id] == "blocked":
        return "stuck"
    if states.may_start and _is_under_way(states, rsc):
        return "recovering"
    is_unpromoted = lacks_promoted_instance(rsc) and any(part.running_on for part in primitives_of(rsc))
    return "unpromoted" if is_unpromoted else "stopped"


def _is_under_way(states: ClusterStates, rsc: Resource) -> bool:
    """Return whether an action of the service is in flight, or its start comes after another service's action."""
    if rsc.id in states.pending_actions or states.service_states[rsc.id] in TRANSITIONAL_STATES:
        return True
    return bool(states.pending_actions) and _will_start(states, rsc)


def _will_start(states: ClusterStates, rsc: Resource) -> bool:
    return not states.lost_nodes and is_start_planned(states, _responsible_member(rsc))


def _has_given_up(states: ClusterStates, rsc: Resource) -> bool:
    """Return whether the cluster plans no further step for a failed resource."""
    awaits_stop = any(part.failed and part.managed and part.running_on for part in primitives_of(rsc))
    return not (awaits_stop or states.reply.wait_reasons or _will_start(states, rsc))


def _may_follow_failure(states: ClusterStates, rsc: Resource) -> bool:
    """Return whether a failure may have interrupted a service for which no incident is known.

    Without the record, a start counts as a recovery unless the status rules that out.
    """
    if any(part.failed and not part.failure_ignored for part in primitives_of(rsc)):
        return True
    if states.reply.incidents is not None:
        return False
    action = states.pending_actions.get(rsc.id)
    earliest_start = states.cluster.now - (action.timeout_ms // 1000 if action is not None else 0)
    return (
        bool(failures_of(rsc))
        or any(node.presence in ("lost", "down", "lapsed") for node in states.reply.nodes)
        or any(loss.returned_at >= earliest_start and not loss.is_reload for loss in states.reply.losses)
    )


def _recovery_point(states: ClusterStates, services: Sequence[Resource]) -> HealthStatement:
    """Return the point for services on which the cluster is still working."""
    names, incident = tuple(rsc.id for rsc in services), _incident_of(states, services)
    actions = [states.pending_actions[name] for name in names if name in states.pending_actions]
    point = replace(
        make_point("error", "down", names=names),
        pending_action=next(iter(actions or states.pending_actions.values()), None),
        next_step=say("outage.let-recover"),
        commands=(f"quorate explain {names[0]} --incident",),
    )
    failures = [failure for rsc in services for failure in failures_of(rsc) if _is_during(failure, incident)]
    if failures:
        name = max(failures, key=lambda failure: failure.last_change or 0).history_id
        failures = [failure for failure in failures if failure.history_id == name]
        reason = format_failures(failures)
        point = replace(point, reason=reason if names == (name,) else say("cluster.of-one", name=name, why=reason))
    return _with_incident(states, services, point, failures)


def _stopped_point(states: ClusterStates, services: Sequence[Resource]) -> HealthStatement:
    names = tuple(rsc.id for rsc in services)
    if states.lost_nodes and (states.reply.dead_ports or not states.may_start):
        return make_point("error", "down-here", names=names)
    if states.lost_nodes:
        return make_point("error", "down-lost", names=names, nodes=states.lost_nodes)
    if len(services) == 1 and (member := _responsible_member(services[0])) is not services[0] and not member.running_on:
        return make_point("error", "down-part", name=names[0], part=member.id)
    return make_point("error", "down", names=names)


def _with_incident(
    states: ClusterStates, services: Sequence[Resource], point: HealthStatement, failures: Sequence[Operation]
) -> HealthStatement:
    """Return the point with its services, its age and its first cause.

    `failures` are those that the point's reason describes. No failure is reported twice.
    """
    point = replace(point, services=tuple(rsc.id for rsc in services))
    outage = states.outages.get(services[0].id)
    if outage is None or point.level != "error":
        return point
    first_failure = outage.incident.first_failure
    repeats = [failure for failure in failures if _is_same_failure(failure, first_failure)]
    if repeats and len(repeats) == len(failures):
        return replace(point, since=outage.since, cause=format_cause(outage.incident), reason="")
    is_named = bool(repeats) and all(
        failure.task == repeats[0].task and failure_key(failure) == failure_key(repeats[0]) for failure in failures
    )
    is_explained = bool(
        first_failure and failures and has_same_reason(first_failure, failure_reason(select_failure(failures)))
    )
    if point.code == "down-lost" and first_failure is not None and first_failure.kind is FactKind.NODE_LOST:
        is_named = first_failure.node in states.lost_nodes
    cause = format_cause(outage.incident, with_failure=not is_named, with_reason=not is_explained)
    return replace(point, since=outage.since, cause=cause)


def _incident_of(states: ClusterStates, services: Sequence[Resource]) -> Incident | None:
    outage = states.outages.get(services[0].id)
    return None if outage is None else outage.incident


def _is_during(failure: Operation, incident: Incident | None) -> bool:
    """Return whether a failure ended after the incident had begun, or that is unknown."""
    return incident is None or _end_time(failure) + _CLOCK_SKEW_S >= incident.started_at // SECOND


def _is_same_failure(failure: Operation, fact: Fact | None) -> bool:
    return (
        fact is not None
        and (fact.operation, fact.node) == (failure.task, failure.node.name)
        and primitive_name(fact.resource) == primitive_name(failure.history_id)
        and (failure.last_change or 0) <= fact.at // SECOND + _CLOCK_SKEW_S
    )


def _duration_ms(operation: Operation) -> int:
    text = operation.xml.get("exec-time", "")
    return parse_digits(text) if text.isdecimal() else 0


def _end_time(operation: Operation) -> int:
    return (operation.last_change or 0) + _duration_ms(operation) // 1000


def _responsible_member(rsc: Resource) -> Resource:
    """Return the member that keeps a group from serving, preferably the one that failed last. Any other resource is
    returned itself.
    """
    members = enabled_members(rsc) if rsc.kind is ResourceVariant.GROUP else []
    return max(
        (member for member in members if not is_serving(member)),
        key=lambda member: max(map(_end_time, failures_of(member)), default=-1),
        default=rsc,
    )
