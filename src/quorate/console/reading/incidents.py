"""Recent incidents for the web console, with their timelines and open questions.

An *incident* is a failure and everything that followed from it. This module converts the incidents of the cluster's
record into the `Incident` values that the console shows.

The link in an alert may decide on the failover from one node only. So each lost or fenced node has an entry of its own,
whose id is built from its name and its boot id. Everything else has the id of the record.

A *question* is a decision about a lost node that only an operator can make. The answers are "now" (fail over at once),
"no" (do not fail over) and "off" (the node is off).

`cluster_text(level, code, ...)` builds a translatable text from a message code, such as "incident-lost".
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Literal

import msgspec

from quorate.model import incidents as recorded
from quorate.model.cib.failures import failed_resource, is_fencing_requested
from quorate.model.ids import SECOND
from quorate.model.incident_text.losses import describe_briefly, list_faulty_sides
from quorate.model.incidents import Fact, FactKind, IncidentCause, primitive_name
from quorate.model.messages.protocol import PendingDecision, StatusReply
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.state.fencings import STILL_RUNNING_REASON
from quorate.model.words import message_or_fallback

from ..values import Bar, Choice, Downtime, Incident, Level, Mark, MarkKind, Question, Resource, Text, TimeLine
from .down_periods import list_down_periods
from .incident_summary import describe_cause, describe_downtimes, describe_later_failure, find_next_step
from .snapshot import ClusterSnapshot
from .texts import cluster_text, mask_message, mask_secrets, message_text

BOOT_ID_PREFIX_LENGTH = 8
_FENCING_KINDS = (FactKind.FENCING_REQUESTED, FactKind.FENCING_FAILED, FactKind.FENCED, FactKind.CONFIRMED_OFF)


class IncidentRecord(msgspec.Struct, frozen=True, kw_only=True):
    """An incident as the console shows it, with the recorded incident from which it was made."""

    incident: Incident
    source_incident: recorded.Incident


def _incident_id(node: str, boot_id: str) -> str:
    """Return the id of the incident in which a node was lost or fenced during this boot."""
    return f"{node}-{boot_id[:BOOT_ID_PREFIX_LENGTH]}" if boot_id else node


def incident_records(snapshot: ClusterSnapshot) -> list[IncidentRecord]:
    """Return the incidents, newest first, without planned moves. If several have the same id, the oldest keeps it and
    the later ones get their start time appended, so a new incident never takes over an id.
    """
    used_ids: set[str] = set()
    records: list[IncidentRecord] = []
    for source in (*(snapshot.reply.incidents or ()), *_unrecorded_losses(snapshot.reply)):
        for incident in () if source.is_planned or source.is_harmless else _console_incidents(source):
            if incident.id in used_ids:
                incident = msgspec.structs.replace(incident, id=f"{incident.id}-{incident.began_at}")
            used_ids.add(incident.id)
            records.append(IncidentRecord(incident=incident, source_incident=source))
    return sorted(records, key=lambda record: (-record.incident.began_at, record.incident.id))


def _unrecorded_losses(reply: StatusReply) -> Iterator[recorded.Incident]:
    """Yield an incident for each lost node that the record lacks.

    The record is an optional part of the manager, but the link in an alert must always lead to its question.
    """
    known_boots = {boot for source in reply.incidents or () for boot in _node_boots(source)}
    for node in reply.nodes:
        if node.lost_at and (node.name, node.boot_id) not in known_boots:
            fact = Fact(at=node.lost_at * SECOND, kind=FactKind.NODE_LOST, node=node.name, boot_id=node.boot_id)
            yield recorded.Incident(cause=IncidentCause.NODE_LOST, facts=(fact,), started_at=fact.at, ended_at=None)


def _node_boots(source: recorded.Incident) -> list[tuple[str, str]]:
    """Return the name and the boot id of each node that was lost or was to be fenced."""
    facts = [fact for fact in source.facts if fact.kind in (FactKind.NODE_LOST, FactKind.FENCING_REQUESTED)]
    nodes_with_boot = {fact.node for fact in facts if fact.boot_id}
    return list(
        dict.fromkeys((fact.node, fact.boot_id) for fact in facts if fact.boot_id or fact.node not in nodes_with_boot)
    )


def _console_incidents(source: recorded.Incident) -> Iterator[Incident]:
    """Yield an entry for each lost or fenced node, and one for whatever went wrong on the other nodes."""
    boots = _node_boots(source)
    for node, boot_id in boots:
        facts = [fact for fact in source.facts if fact.node == node and fact.boot_id in ("", boot_id)]
        yield _build_incident(source, _incident_id(node, boot_id), _text_of_node(node, facts, source), (node,))
    failures = [
        fact
        for fact in source.facts
        if fact.kind is FactKind.MULTIPLE_ACTIVE
        or (fact.kind is FactKind.ACTION_FAILED and fact.node not in dict(boots))
    ]
    if failures or not boots:
        nodes = (node for fact in failures or source.facts for node in fact.nodes or (fact.node,) if node)
        yield _build_incident(source, source.id, _text_of_services(source, failures), tuple(dict.fromkeys(nodes)))


def _build_incident(source: recorded.Incident, incident_id: str, text: Text, nodes: tuple[str, ...]) -> Incident:
    resources = {outage.resource for outage in source.interruptions} | {
        primitive_name(fact.resource)
        for fact in source.facts
        if fact.resource and (not fact.is_device or fact.kind is FactKind.ACTION_FAILED)
    }
    return Incident(
        id=incident_id,
        record_id=source.id,
        text=text,
        began_at=source.started_at // SECOND,
        ended_at=None if source.is_ongoing else (source.ended_at or source.last_activity_at) // SECOND,
        nodes=nodes,
        resources=tuple(sorted(resources)),
    )


def _text_of_node(node: str, facts: Sequence[Fact], source: recorded.Incident) -> Text:
    """Return the title for a node that was lost or was to be fenced. `facts` are those about this node."""
    fencings = [fact for fact in facts if fact.kind in _FENCING_KINDS]
    if not fencings:
        return _text_of_loss(node, facts, source)
    success = next((fact for fact in fencings if fact.kind in (FactKind.FENCED, FactKind.CONFIRMED_OFF)), None)
    attempts = fencings if success is None else fencings[: fencings.index(success)]
    # Only the last request counts: an earlier one has failed.
    cause = next((fact.reason for fact in reversed(attempts) if fact.kind is FactKind.FENCING_REQUESTED), "")
    was_lost = not (failed_resource(cause) or is_fencing_requested(cause))
    if success is None and any(fact.kind is FactKind.FENCING_FAILED for fact in attempts):
        summary = say("cluster.lost-unfenced" if was_lost else "cluster.not-fenced", node=node)
        return cluster_text("error", "incident-fencing-failed", node=node, what=summary)
    if success is None:
        return _text_of_open_fencing(node, facts, source, was_lost=was_lost)
    if success.kind is FactKind.CONFIRMED_OFF:
        return cluster_text("warning", "mark-confirmed", node=node)
    if success.reason_text == STILL_RUNNING_REASON:
        return cluster_text("error", "mark-refuted", node=node, device=success.actor)
    if resource := failed_resource(cause):
        return cluster_text("warning", "incident-failed-there", node=node, resource=resource)
    if is_fencing_requested(cause):
        return cluster_text("notice", "incident-by-hand", node=node)
    return cluster_text("warning", "incident-fenced", node=node)


def _text_of_open_fencing(node: str, facts: Sequence[Fact], source: recorded.Incident, *, was_lost: bool) -> Text:
    """Return the title for a fencing without a result. There is none if the node came back before the device answered."""
    returns = [fact for fact in facts if fact.kind is FactKind.NODE_REJOINED]
    if source.is_ongoing and source.has_work_in_flight and not returns:
        return cluster_text("error", "incident-fencing" if was_lost else "incident-being-fenced", node=node)
    if was_lost:
        return _text_of_loss(node, facts, source)
    code = "losses.fencing-overtaken" if any(fact.has_rebooted for fact in returns) else "losses.fencing-dropped"
    return message_text(say(code, node=node), "notice")


def _text_of_loss(node: str, facts: Sequence[Fact], source: recorded.Incident) -> Text:
    """Return the title for a node that was lost and not fenced."""
    is_presumed_off = any(fact.kind is FactKind.WAIT_EXPIRED and not fact.is_alive for fact in facts)
    for fact in reversed(facts):
        if fact.kind is FactKind.FAILOVER_DECISION:
            code = "incident-now" if _allows_failover(fact) else "incident-no"
            return cluster_text("warning" if is_presumed_off else "error", code, node=node, by=fact.actor)
    loss = next((fact for fact in facts if fact.kind is FactKind.NODE_LOST), None)
    if loss is not None and (loss.sides[1:] or list_faulty_sides(loss, source)):
        return message_text(describe_briefly(loss, source), "error" if source.is_ongoing else "warning")
    if is_presumed_off:
        return cluster_text("warning", "incident-unfenced", node=node)
    return cluster_text("error", "incident-lost", node=node)


def _text_of_services(source: recorded.Incident, failures: Sequence[Fact]) -> Text:
    level: Level = "error" if source.is_ongoing and source.open_interruptions else "warning"
    for fact in failures:
        if fact.kind is FactKind.MULTIPLE_ACTIVE:
            return cluster_text(
                "error" if source.is_ongoing else "warning",
                "was-twice",
                name=primitive_name(fact.resource),
                nodes=fact.nodes,
            )
    if failures:
        fact = min(failures, key=lambda failure: failure.is_device)
        return cluster_text(level, "incident-failure", resource=primitive_name(fact.resource), node=fact.node)
    if source.cause is IncidentCause.CLUSTER_RESTARTED:
        return _text_of_restart(source.cause_fact, level)
    if names := tuple(dict.fromkeys(outage.service or outage.resource for outage in source.interruptions)):
        return cluster_text(level, "incident-interrupted", names=names)
    return next((mark.text for mark in _timeline_marks(source.cause_fact)), cluster_text(level, "incident-moved"))


def _text_of_restart(restart: Fact, level: Level) -> Text:
    reason = _reason(restart)
    return message_text(reason, level) if isinstance(reason, Sentence) else cluster_text(level, "mark-restarted")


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


_MARK_KIND_BY_OPERATION: dict[str, Literal["start", "stop", "promote", "demote"]] = {
    "start": "start",
    "migrate_from": "start",
    "stop": "stop",
    "migrate_to": "stop",
    "promote": "promote",
    "demote": "demote",
}


def timeline(snapshot: ClusterSnapshot, record: IncidentRecord) -> TimeLine:
    source = record.source_incident
    # Agents set attributes all the time, so only the one that caused the incident is shown.
    facts = [fact for fact in source.facts if fact.kind is not FactKind.ATTRIBUTE or fact is source.cause_fact]
    if source.change is not None and source.change.at < source.started_at:
        facts.insert(0, source.change)
    marks = sorted((mark for fact in facts for mark in _timeline_marks(fact)), key=lambda mark: mark.at)
    periods = tuple(list_down_periods(source))
    return TimeLine(
        incident=record.incident,
        marks=tuple(marks),
        bars=tuple(_bars(source)),
        downtimes=tuple(_downtimes(source)),
        questions=tuple(
            question
            for question in questions(snapshot.reply)
            if is_incident_of_question(record.incident.id, question.id) and not _is_superseded(record, snapshot.reply)
        ),
        cause=describe_cause(source),
        later_failure=describe_later_failure(source),
        next_step=find_next_step(snapshot, source),
        down_periods=periods,
        has_omissions=source.omitted_facts > 0,
        service_downtimes=tuple(describe_downtimes(source, periods)),
        duration_s=None if source.ended_at is None else round((source.ended_at - source.started_at) / SECOND, 1),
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
        case FactKind.COMMAND:
            changes = tuple(map(mask_secrets, fact.changes or (fact.reason_text,)))
            yield _mark(fact, "change", cluster_text("notice", "mark-change", by=fact.actor, changes=changes))
        case FactKind.ATTRIBUTE:
            yield _mark(fact, "change", cluster_text("notice", "mark-attribute", what=_reason(fact)))
        case FactKind.SHUTDOWN_REQUESTED:
            yield _mark(fact, "change", cluster_text("notice", "mark-shutdown", node=node))
        case FactKind.QUORUM_LOST:
            yield _mark(fact, "failure", cluster_text("error", "mark-no-quorum", nodes=fact.nodes))
        case FactKind.CLUSTER_RESTARTED:
            yield _mark(fact, "failure", _text_of_restart(fact, "error"))
        case FactKind.FENCED if fact.reason_text == STILL_RUNNING_REASON:
            yield _mark(fact, "fencing", cluster_text("error", "mark-refuted", node=node, device=fact.actor))
        case FactKind.NODE_LOST:
            yield _mark(fact, "lost", cluster_text("error", "mark-lost", node=node))
        case FactKind.FENCING_REQUESTED:
            cause, fenced_by = _reason(fact), fact.actor or say("reasons.cluster")
            yield _mark(
                fact,
                "fencing",
                cluster_text("warning", "mark-fencing", by=fenced_by, node=node, action=fact.operation, cause=cause),
            )
        case FactKind.FENCING_FAILED:
            reason = _reason(fact) or say("reasons.no-reason")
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
            yield _mark(
                fact,
                "decision",
                cluster_text("notice", "mark-now" if _allows_failover(fact) else "mark-no", node=node, by=fact.actor),
            )
        case FactKind.WAIT_EXPIRED if fact.is_self_fencing_wait_over:
            yield _mark(fact, "decision", cluster_text("notice", "mark-expired", node=node))
        case FactKind.WAIT_EXPIRED if not fact.is_alive:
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
                reason=_reason(fact),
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


def _reason(fact: Fact) -> LocalizedText:
    return mask_message(message_or_fallback(fact.reason_message, fact.reason_text))


def _downtimes(source: recorded.Incident) -> Iterator[Downtime]:
    """Yield the downtime of each service that runs again."""
    down_names = {outage.resource for outage in source.open_interruptions}
    for name in dict.fromkeys(outage.resource for outage in source.interruptions if outage.resource not in down_names):
        bounds = [
            outage.downtime_ns(source.last_activity_at) for outage in source.interruptions if outage.resource == name
        ]
        min_s, max_s = (round(sum(lengths) / SECOND, 1) for lengths in zip(*bounds, strict=True))
        yield Downtime(resource=name, min_s=min_s, max_s=max_s)


def _bars(source: recorded.Incident) -> list[Bar]:
    """Return a bar for each period in which the steps show that a service ran on a node."""
    bars: dict[tuple[str, str], list[Bar]] = {}

    def end_bar(name: str, node: str, at: int) -> None:
        lane = bars.setdefault((name, node), [Bar(resource=name, node=node, role="Started")])
        if lane and lane[-1].ended_at is None:
            lane[-1] = msgspec.structs.replace(lane[-1], ended_at=at // SECOND)

    for fact in (fact for fact in source.facts if not fact.is_device):
        name, node = primitive_name(fact.resource), fact.node
        match fact.kind, fact.operation:
            case FactKind.ACTION_COMPLETED, "start" | "migrate_from" | "promote" | "demote":
                if fact.operation in ("promote", "demote"):
                    former_role = "Promoted" if fact.operation == "demote" else "Started"
                    bars.setdefault((name, node), [Bar(resource=name, node=node, role=former_role)])
                    end_bar(name, node, fact.at)
                role = "Promoted" if fact.operation == "promote" else "Started"
                bars.setdefault((name, node), []).append(
                    Bar(resource=name, node=node, role=role, began_at=fact.at // SECOND)
                )
            case FactKind.ACTION_FAILED, "start":
                bars.setdefault((name, node), [])  # The stop that follows does not show that it ran.
            case (FactKind.ACTION_COMPLETED, "stop" | "migrate_to") | (FactKind.ACTION_FAILED, "monitor" | "stop"):
                end_bar(name, node, fact.failed_at)
            case FactKind.NODE_LOST | FactKind.FENCED | FactKind.CONFIRMED_OFF, _ if not fact.is_alive:
                silent_at = fact.last_healthy_at or fact.at
                lost_names = [
                    outage.resource for outage in source.interruptions if outage.detected_at in (silent_at, fact.at)
                ]
                for lost_name in (*lost_names, *(key[0] for key in bars if key[1] == node)):
                    end_bar(lost_name, node, silent_at)
            case _:
                pass
    return [bar for lane in bars.values() for bar in lane]


def _allows_failover(decision: Fact) -> bool:
    return decision.reason_text == "now"
