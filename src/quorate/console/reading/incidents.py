"""Recent incidents for the web console, with their timelines and open questions.

An *incident* is a failure and everything that followed from it. `core/incidents` reconstructs it from the
cluster's records, as a `model.Incident` with one `Fact` for each event. This module converts that into the
`Incident` values that the console shows.

It also assigns their ids. An id is built from names and the node's boot id, so it is the same on every node and an
alert can refer to it. If two nodes were lost together, the console therefore shows two incidents, one for each node.

A *question* is a decision about a lost node that only an operator can make. The answers are "now" (fail over at once),
"no" (do not fail over) and "off" (the node is off).

`cluster_text(level, code, ...)` builds a translatable text from a message code, such as "incident-lost".
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Literal

import msgspec

from quorate.core.incidents import grouping
from quorate.core.incidents.availability import RunPeriod, find_run_periods
from quorate.model import incidents as model
from quorate.model.cib.failures import failed_resource, is_fencing_requested
from quorate.model.ids import SECOND
from quorate.model.incidents import Fact, FactKind, is_problem, primitive_name
from quorate.model.messages.protocol import FenceRecord, NodeLoss, PendingDecision, StatusReply
from quorate.model.sentences import say
from quorate.model.state.fencings import MANUAL_DEVICE
from quorate.tools.history.incidents.from_status import facts_from_status

from ..values import Bar, Choice, Incident, Level, Mark, Question, Resource, Text, TimeLine
from .snapshot import ClusterSnapshot
from .texts import cluster_text, mask_message

INCIDENT_AGE_MAX_S = 7 * 86_400
INCIDENTS_SHOWN_MAX = 50
BOOT_ID_PREFIX_LENGTH = 8
BRIEF_LOSS_S = 15  # A longer absence is an incident even during a reload.
_START_OPERATIONS = frozenset({"start", "promote", "migrate_from"})


class IncidentRecord(msgspec.Struct, frozen=True, kw_only=True):
    """An incident as the console shows it, with the reconstructed incident from which it was made."""

    incident: Incident
    source_incident: model.Incident
    # The periods in which services ran on each node, including those before the incident.
    run_periods: Sequence[RunPeriod]


def _incident_id(node: str, boot_id: str) -> str:
    """Return the id of the incident in which a node was lost or fenced during this boot."""
    return f"{node}-{boot_id[:BOOT_ID_PREFIX_LENGTH]}" if boot_id else node


def incident_records(snapshot: ClusterSnapshot, resources: Sequence[Resource]) -> list[IncidentRecord]:
    """Return the recent incidents, newest first. If several have the same id, the oldest keeps it and the later ones
    get their start time appended, so a new incident never takes over an id.
    """
    used_ids: set[str] = set()
    records: list[IncidentRecord] = []
    losses = tuple(loss for loss in snapshot.reply.losses if not _is_uneventful_reload(loss, snapshot.reply))
    if losses != snapshot.reply.losses:
        snapshot = msgspec.structs.replace(snapshot, reply=msgspec.structs.replace(snapshot.reply, losses=losses))
    history_facts = facts_from_status(snapshot.reply, snapshot.ws)
    run_periods = find_run_periods(history_facts)
    for source_incident in grouping.group_into_incidents(history_facts):
        if not any(map(is_problem, source_incident.facts)):
            continue
        for incident in (
            *_node_incidents(snapshot, source_incident),
            *_multiple_active_incidents(source_incident),
            *_failure_incidents(source_incident),
        ):
            if incident.id in used_ids:
                incident = msgspec.structs.replace(incident, id=f"{incident.id}-{incident.began_at}")
            used_ids.add(incident.id)
            if incident.ended_at is not None and snapshot.now - incident.ended_at >= INCIDENT_AGE_MAX_S:
                continue
            records.append(IncidentRecord(incident=incident, source_incident=source_incident, run_periods=run_periods))
    return sorted(records, key=lambda record: (-record.incident.began_at, record.incident.id))[:INCIDENTS_SHOWN_MAX]


def _is_uneventful_reload(loss: NodeLoss, reply: StatusReply) -> bool:
    """Return whether a node was away for `quorate reload`, came back at once, and nothing followed from its absence.

    Only its peers record such a loss, so the nodes would also disagree about the incident.
    """
    if not loss.is_reload or loss.decision or loss.presumed_off_at:
        return False
    if not loss.returned_at or loss.returned_at - loss.lost_at > BRIEF_LOSS_S:
        return False
    period = range(loss.lost_at - 1, loss.returned_at + 2)  # The times are rounded to seconds.
    return not any(fence.target == loss.node and fence.began_at in period for fence in reply.fences)


def _build_incident(
    source_incident: model.Incident, incident_id: str, text: Text, node: str, resources: Iterable[str]
) -> Incident:
    ended_at = None if source_incident.ended_at is None else source_incident.ended_at // SECOND
    return Incident(
        id=incident_id,
        text=text,
        began_at=source_incident.started_at // SECOND,
        ended_at=ended_at,
        nodes=(node,),
        resources=tuple(sorted(resources)),
    )


def _node_incidents(snapshot: ClusterSnapshot, source_incident: model.Incident) -> Iterator[Incident]:
    """Yield an incident for each node that was lost or fenced."""
    fences_by_id = {fence.id: fence for fence in snapshot.reply.fences}
    node_boots = dict.fromkeys(
        # `fact.key` is the node's boot id for NODE_LOST, and the id of the request for FENCING_REQUESTED
        (fact.node, fact.key if fact.kind is FactKind.NODE_LOST else fences_by_id[fact.key].boot_id)
        for fact in source_incident.facts
        if fact.kind is FactKind.NODE_LOST or fact.kind is FactKind.FENCING_REQUESTED
    )
    started_resources = {
        primitive_name(fact.resource)
        for fact in source_incident.facts
        if fact.kind is FactKind.ACTION_COMPLETED and fact.operation in _START_OPERATIONS and not fact.is_device
    }
    for name, boot_id in node_boots:
        fences = [
            fence
            for fence in snapshot.reply.fences
            if (fence.target, fence.boot_id) == (name, boot_id) and fence.action != "on"
        ]
        losses = [loss for loss in snapshot.reply.losses if (loss.node, loss.boot_id) == (name, boot_id)]
        text = _text_of_node(name, fences, losses[-1] if losses else None)
        yield _build_incident(
            source_incident,
            _incident_id(name, boot_id),
            text,
            name,
            started_resources | {interruption.resource for interruption in source_incident.interruptions},
        )


def _text_of_node(node_name: str, fences: Sequence[FenceRecord], loss: NodeLoss | None) -> Text:
    last_fence = fences[-1] if fences else None
    successful_fence = next((fence for fence in fences if fence.state == "success"), None)
    if last_fence is None:
        return _text_of_loss(node_name, loss)
    if last_fence.state == "pending":
        return cluster_text("error", "incident-fencing", node=node_name)
    if successful_fence is None:
        was_lost = not (failed_resource(last_fence.cause_message) or is_fencing_requested(last_fence.cause_message))
        summary = say("cluster.lost-unfenced" if was_lost else "cluster.not-fenced", node=node_name)
        return cluster_text("error", "incident-fencing-failed", node=node_name, what=summary)
    if successful_fence.device == MANUAL_DEVICE:
        return cluster_text("warning", "mark-confirmed", node=node_name)
    if resource := failed_resource(successful_fence.cause_message):
        return cluster_text("warning", "incident-failed-there", node=node_name, resource=resource)
    if is_fencing_requested(successful_fence.cause_message):
        return cluster_text("notice", "incident-by-hand", node=node_name)
    return cluster_text("warning", "incident-fenced", node=node_name)


def _text_of_loss(node_name: str, loss: NodeLoss | None) -> Text:
    """Return the text about a node that was lost and not fenced."""
    if loss is not None and loss.decision:
        return cluster_text(
            "warning" if loss.presumed_off_at else "error",
            f"incident-{loss.decision}",
            node=node_name,
            by=loss.decided_by,
        )
    if loss is not None and loss.presumed_off_at:
        return cluster_text("warning", "incident-unfenced", node=node_name)
    return cluster_text("error", "incident-lost", node=node_name)


def _multiple_active_incidents(source_incident: model.Incident) -> Iterator[Incident]:
    """Yield an incident for each service that was found running on several nodes."""
    for fact in {
        primitive_name(fact.resource): fact for fact in source_incident.facts if fact.kind is FactKind.MULTIPLE_ACTIVE
    }.values():
        name = primitive_name(fact.resource)
        text = cluster_text(
            "error" if source_incident.ended_at is None else "warning", "was-twice", name=name, nodes=fact.nodes
        )
        incident = _build_incident(source_incident, f"{name}-twice", text, fact.node, (name,))
        yield msgspec.structs.replace(incident, nodes=fact.nodes)


def _failure_incidents(source_incident: model.Incident) -> Iterator[Incident]:
    """Yield an incident for each resource failure, except on nodes that were lost or fenced in the same incident."""
    lost_nodes = {
        fact.node for fact in source_incident.facts if fact.kind in (FactKind.NODE_LOST, FactKind.FENCING_REQUESTED)
    }
    down_resources = {outage.resource for outage in source_incident.open_interruptions}
    failed_at: dict[tuple[str, str], int] = {}
    for fact in _failures(source_incident):
        if fact.node not in lost_nodes:
            failed_at.setdefault((primitive_name(fact.resource), fact.node), fact.at // SECOND)
    for (name, node), at in failed_at.items():
        text = cluster_text(
            "error" if name in down_resources else "warning", "incident-failure", resource=name, node=node
        )
        yield _build_incident(source_incident, f"{name}-{node}-{at}", text, node, (name,))


def _failures(source_incident: model.Incident) -> Iterator[Fact]:
    return (fact for fact in source_incident.facts if fact.kind is FactKind.ACTION_FAILED)


def with_descendants(resources: Iterable[Resource]) -> Iterator[Resource]:
    """Yield the resources and all their descendants."""
    for resource in resources:
        yield resource
        yield from with_descendants(resource.children)


# Open questions for the operator, with their possible answers.


_LEVEL_BY_ANSWER: Mapping[str, Level] = {"now": "warning", "no": "notice", "off": "error"}


def questions(reply: StatusReply) -> Iterator[Question]:
    for question in reply.pending_decisions:
        choices = tuple(_choice(question.node, answer) for answer in question.choices)
        yield Question(
            id=question.id,
            text=_question_text(question),
            node=question.node,
            until=question.deadline_at or None,
            choices=choices,
        )


def incident_id_of_question(question_id: str) -> str:
    """Return the id of the incident that a question is about, given the question's id."""
    _, _, node_and_boot = question_id.partition(":")
    node, _, boot_id = node_and_boot.partition(":")
    return _incident_id(node, boot_id)


def is_incident_of_question(incident_id: str, question_id: str) -> bool:
    """Return whether an incident is a loss of the node, in the boot, that a question is about."""
    first_id = incident_id_of_question(question_id)
    return incident_id == first_id or (
        incident_id.startswith(f"{first_id}-") and incident_id.removeprefix(f"{first_id}-").isdecimal()
    )


def _choice(node: str, answer: str) -> Choice:
    text = cluster_text(_LEVEL_BY_ANSWER.get(answer, "notice"), f"say-{answer}", node=node)
    return Choice(word=answer, text=text, confirm=node if answer == "off" else "")


def _question_text(question: PendingDecision) -> Text:
    if "off" in question.choices:
        return cluster_text("error", "is-off", node=question.node)
    is_refused = "no" not in question.choices
    return cluster_text("error", "takeover-refused" if is_refused else "takeover", node=question.node)


# The timeline of an incident: event markers in each node's lane, and a bar for each period in which a service ran on a
# node.


LOOKBACK_S = 120  # A period that ended this long before the incident is not shown.
MarkKind = Literal["lost", "fencing", "fenced", "failure", "stop", "start", "promote", "demote", "return", "decision"]
_MARK_KIND_BY_OPERATION: dict[str, Literal["start", "stop", "promote", "demote"]] = {
    "start": "start",
    "migrate_from": "start",
    "stop": "stop",
    "migrate_to": "stop",
    "promote": "promote",
    "demote": "demote",
}


def timeline(snapshot: ClusterSnapshot, record: IncidentRecord) -> TimeLine:
    marks = sorted(
        (mark for fact in record.source_incident.facts for mark in _timeline_marks(fact)), key=lambda mark: mark.at
    )
    return TimeLine(
        incident=record.incident,
        marks=tuple(marks),
        bars=tuple(_bars(record)),
        questions=tuple(
            question
            for question in questions(snapshot.reply)
            if is_incident_of_question(record.incident.id, question.id) and not _is_superseded(record, snapshot.reply)
        ),
    )


def _is_superseded(record: IncidentRecord, reply: StatusReply) -> bool:
    """Return whether the incident's node has been lost again since the incident ended."""
    incident = record.incident
    return incident.ended_at is not None and any(
        loss.node in incident.nodes and loss.lost_at > incident.ended_at for loss in reply.losses
    )


def _timeline_marks(fact: Fact) -> Iterator[Mark]:
    node = fact.node
    match fact.kind:
        case FactKind.NODE_LOST:
            yield _mark(fact, "lost", cluster_text("error", "mark-lost", node=node))
        case FactKind.FENCING_REQUESTED:
            cause, fenced_by = mask_message(fact.reason), fact.actor or say("reasons.cluster")
            yield _mark(
                fact,
                "fencing",
                cluster_text("warning", "mark-fencing", by=fenced_by, node=node, action=fact.operation, cause=cause),
            )
        case FactKind.FENCING_FAILED:
            reason = mask_message(fact.reason) or say("reasons.no-reason")
            yield _mark(fact, "fencing", cluster_text("error", "mark-fencing-failed", node=node, reason=reason))
        # the time within which the node guarantees to stop its services or self-fence has passed
        case FactKind.FENCED if fact.is_self_fencing_wait_over:
            yield _mark(fact, "fenced", cluster_text("notice", "mark-expired", node=node))
        case FactKind.FENCED:
            yield _mark(
                fact,
                "fenced",
                cluster_text("notice", "mark-fenced", node=node, device=fact.actor or say("reasons.other-node")),
            )
        case FactKind.CONFIRMED_OFF:
            yield _mark(fact, "decision", cluster_text("notice", "mark-confirmed", node=node))
        case FactKind.FAILOVER_DECISION:
            yield _mark(fact, "decision", cluster_text("notice", f"mark-{fact.reason_text}", node=node, by=fact.actor))
        case FactKind.WAIT_EXPIRED if fact.is_self_fencing_wait_over:
            yield _mark(fact, "decision", cluster_text("notice", "mark-expired", node=node))
        case FactKind.WAIT_EXPIRED:
            # the node is assumed to be off without having been fenced
            yield _mark(fact, "decision", cluster_text("warning", "mark-lapsed", node=node))
        case FactKind.NODE_REJOINED:
            yield _mark(fact, "return", cluster_text("ok", "mark-return", node=node))
        case FactKind.ACTION_FAILED:
            text = cluster_text(
                "error",
                "mark-failure",
                operation=fact.operation,
                resource=fact.resource,
                reason=mask_message(fact.reason),
            )
            yield _mark(fact, "failure", text)
        case FactKind.MULTIPLE_ACTIVE:
            yield _mark(fact, "failure", cluster_text("error", "was-twice", name=fact.resource, nodes=fact.nodes))
        case FactKind.ACTION_COMPLETED if not fact.is_device:
            kind = _MARK_KIND_BY_OPERATION[fact.operation]
            yield _mark(fact, kind, cluster_text("notice", f"mark-{kind}", resource=fact.resource))
        case _:
            return


def _mark(fact: Fact, kind: MarkKind, text: Text) -> Mark:
    return Mark(at=fact.at // SECOND, node=fact.node, kind=kind, text=text, resource=fact.resource)


def _bars(record: IncidentRecord) -> Iterator[Bar]:
    """Yield a bar for each period in which a service affected by the incident was running on a node."""
    promoted_instances = {(period.resource, period.node) for period in record.run_periods if period.is_promoted}
    for period in record.run_periods:
        if (
            period.resource in record.incident.resources
            and not period.is_promoted
            and _is_recent_enough(period, record)
        ):
            role = "Promoted" if (period.resource, period.node) in promoted_instances else "Started"
            began_at, ended_at = (None if at is None else at // SECOND for at in (period.since, period.until))
            yield Bar(resource=period.resource, node=period.node, role=role, began_at=began_at, ended_at=ended_at)


def _is_recent_enough(period: RunPeriod, record: IncidentRecord) -> bool:
    return period.until is None or period.until // SECOND >= record.incident.began_at - LOOKBACK_S
