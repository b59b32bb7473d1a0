"""The first lines of an incident's page: its cause, and the next step. Both use the health summary's messages.

The snapshot has only what the ACLs let the user see. The link in an alert has no user, and opens one incident. So the
cause is taken from that incident alone, and the step names no service outside it.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from quorate.core.access.visible import mentions_any
from quorate.core.scheduler.outcome import primitives
from quorate.diagnosis.doctor import HealthStatement
from quorate.diagnosis.doctor.recorded_outages import format_cause, has_same_reason
from quorate.diagnosis.doctor.waits import lost_node_step
from quorate.model.ids import SECOND
from quorate.model.incident_text.downtimes import describe_uncertainty, list_service_outages
from quorate.model.incident_text.losses import advise_inquiry, describe_consequences, describe_loss, list_joint_losses
from quorate.model.incidents import Fact, FactKind, Incident, IncidentCause, is_failure, primitive_name
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.words import in_words, message_or_fallback

from ..values import DownPeriod, Text
from .snapshot import ClusterSnapshot
from .texts import manager_text

# The points of the health summary about failures that are over, but not cleaned up.
_LEFTOVER_CODES = ("next-failed", "failed-before")


def describe_cause(incident: Incident) -> Text:
    """Return the change or event that began the incident, and its first failure."""
    failure = next(iter(incident.independent_failures), None)
    trigger = incident.change or incident.cause_fact
    facts = [trigger] if failure is None else [failure] if is_failure(trigger) else [trigger, failure]
    messages = [message for fact in facts if (message := _describe_fact(incident, fact))]
    if not messages:
        return _build_text(say("pages.cause-unknown"))
    return _build_text(_join(*messages))


def describe_later_failure(incident: Incident) -> Text | None:
    """Return the latest failure, unless it only repeats the first one, and what the sides of a split have added."""
    message = _join(_describe_later_failure(incident), describe_consequences(incident))
    return _build_text(message) if message else None


def _describe_later_failure(incident: Incident) -> LocalizedText:
    failures = incident.independent_failures
    if len(failures) < 2 or failures[-1] in list_joint_losses(failures[0], incident):
        return ""
    first, last = failures[0], failures[-1]
    is_same_subject = (first.kind, primitive_name(first.resource) or first.node, first.operation) == (
        last.kind,
        primitive_name(last.resource) or last.node,
        last.operation,
    )
    return "" if is_same_subject and has_same_reason(first, _reason_of(last)) else _describe_fact(incident, last)


def describe_downtimes(incident: Incident, periods: Sequence[DownPeriod]) -> Iterator[Text]:
    """Yield the downtime of each service that runs again, and what it leaves open, with the figures of `explain`."""
    outages = list_service_outages(incident, None)
    down_names = {period.service for period in periods if period.ended_at is None or period.is_end_unknown}
    for outage in (outage for outage in outages if not (outage.name in down_names or outage.has_never_stopped)):
        name = say("pages.as-promoted", resource=outage.name) if outage.is_promoted else outage.name
        least, most = round(outage.least_ns / SECOND, 1), round(outage.most_ns / SECOND, 1)
        if outage.is_range:
            yield _build_text(say("pages.downtime-range", resource=name, least=least, most=most))
        else:
            yield _build_text(say("pages.downtime", resource=name, most=most))
    if note := describe_uncertainty(incident, outages):
        yield _build_text(_begin_sentence(note))


def find_next_step(snapshot: ClusterSnapshot, incident: Incident) -> Text:
    """Return what the operator should do about the incident now."""
    steps = _list_open_steps(snapshot, incident) if incident.is_ongoing else _list_follow_ups(snapshot, incident)
    other_names = _list_other_services(snapshot, incident)
    fallback = (
        say("pages.step-explain", incident=incident.id)
        if incident.is_ongoing and incident.id
        else say("pages.step-doctor")
    )
    return _build_text(
        next((step for step in steps if step and not mentions_any(in_words(step), other_names)), fallback)
    )


def _join(first: LocalizedText, second: LocalizedText = "") -> LocalizedText:
    return say("outage.sentences", first=first, second=second) if first and second else first or second


def _build_text(message: LocalizedText) -> Text:
    return manager_text(in_words(message), message if isinstance(message, Sentence) else None, "notice")


def _reason_of(fact: Fact) -> LocalizedText:
    return message_or_fallback(fact.reason_message, fact.reason_text)


def _describe_fact(incident: Incident, fact: Fact) -> LocalizedText:
    reason = _reason_of(fact)
    if fact.kind is FactKind.FENCING_FAILED:
        return say("cluster.mark-fencing-failed", node=fact.node, reason=reason or say("reasons.no-reason"))
    if fact.kind is FactKind.NODE_LOST and not fact.is_alive:
        return describe_loss(fact, incident)
    return format_cause(replace(incident, facts=(fact,), change=None))


def _begin_sentence(message: LocalizedText) -> Sentence:
    return say("losses.begun", text=message)


def _list_open_steps(snapshot: ClusterSnapshot, incident: Incident) -> Iterator[LocalizedText]:
    """Yield the steps for an ongoing incident, the most urgent first."""
    nodes = {fact.node for fact in incident.facts if fact.kind in (FactKind.NODE_LOST, FactKind.FENCING_REQUESTED)}
    for question in snapshot.reply.pending_decisions:
        if question.node in nodes and "now" in question.choices:
            yield say("pages.step-decide", node=question.node)
    yield lost_node_step(snapshot.reply, nodes)
    yield from map(_format_step, _list_points(snapshot, incident))


def _list_follow_ups(snapshot: ClusterSnapshot, incident: Incident) -> Iterator[LocalizedText]:
    """Yield the steps for an incident that is over, the most complete first."""
    inquiry = _describe_inquiry(incident)
    if any(fact.kind is FactKind.ACTION_FAILED for fact in incident.facts):
        for point in _list_points(snapshot, incident):
            if point.code in _LEFTOVER_CODES and point.advice is not None:
                yield _join(inquiry, point.advice.message)
    yield inquiry


def _list_points(snapshot: ClusterSnapshot, incident: Incident) -> list[HealthStatement]:
    if not snapshot.cluster.cib.xpath("status/node_state"):  # ACLs hide it, so every service would appear stopped.
        return []
    return [point for point in snapshot.health if any(map(incident.involves_resource, point.services))]


def _format_step(point: HealthStatement) -> LocalizedText:
    if point.has_condition:
        return say("cluster.then-do", said=point.next_step, command=point.command_line)
    return point.next_step


def _describe_inquiry(incident: Incident) -> LocalizedText:
    """Say where to look for what the cluster could not observe."""
    match next(iter(incident.independent_failures), None):
        case Fact(kind=FactKind.MULTIPLE_ACTIVE, resource=resource):
            return say("pages.step-data", resource=primitive_name(resource))
        case Fact(kind=FactKind.ACTION_FAILED, resource=resource, node=node):
            return say("pages.step-log", resource=primitive_name(resource), node=node)
        case Fact(kind=FactKind.NODE_LOST) as loss:
            return _begin_sentence(advise_inquiry(loss, incident))
    if incident.cause_fact.kind is FactKind.NODE_LOST:
        return say("pages.step-daemons", node=incident.cause_fact.node)
    return say("pages.step-network") if incident.cause is IncidentCause.QUORUM_LOST else ""


def _list_other_services(snapshot: ClusterSnapshot, incident: Incident) -> set[str]:
    """Return the names of the services that the incident does not concern, and of their primitives."""
    own_names = {primitive_name(fact.resource) for fact in incident.facts}
    own_names.update(gap.resource for gap in incident.interruptions)
    other_names: set[str] = set()
    for service in snapshot.cluster.resources:
        names = {primitive_name(part.id) for part in primitives(service) if not part.is_fencing_device}
        if names and names.isdisjoint(own_names):
            other_names |= {service.id, *names}
    return other_names
