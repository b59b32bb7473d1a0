"""Recent incidents for the web console, with their timelines and open questions.

An incident is a failure and everything that followed from it, and a `Fact` is one of its events. The incidents are
reconstructed by `tools/history/incidents` from what the cluster remembers. This module assigns their ids. An id is
built from names and the node's boot id, so it is the same on every node and an alert can refer to it. An incident in
which two nodes were lost therefore has two ids, each of which describes one node.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Literal

import msgspec

from quorate.model.cib.failures import failed_resource, is_requested
from quorate.model.ids import SECOND
from quorate.model.messages.protocol import FenceRecord, Loss, OpenQuestion, StatusReply
from quorate.model.sentences import say
from quorate.model.state.fencings import MANUAL
from quorate.tools.history.incidents import grouping
from quorate.tools.history.incidents.availability import Stay, stays
from quorate.tools.history.incidents.entries import EntryKind, Fact, primitive_name
from quorate.tools.history.incidents.from_status import facts
from quorate.tools.history.incidents.grouping import is_problem

from ..values import Bar, Choice, Incident, Level, Mark, Question, Resource, Text, TimeLine
from .snapshot import ClusterSnapshot
from .texts import cluster_text, mask_message

REMEMBERED_S = 7 * 86_400
SHOWN_MAX = 50
BOOT_CHARACTERS = 8
_STARTS = frozenset({"start", "promote", "migrate_from"})


class IncidentRecord(msgspec.Struct, frozen=True, kw_only=True):
    """An incident under one of its ids, with the history behind it."""

    incident: Incident
    history: grouping.Incident
    # The periods in which services ran on each node, including those before the incident.
    stays: Sequence[Stay]


def _incident_id(node: str, boot_id: str) -> str:
    """Return the id of the incident in which a node was lost or fenced during this boot."""
    return f"{node}-{boot_id[:BOOT_CHARACTERS]}" if boot_id else node


def incident_records(snapshot: ClusterSnapshot, resources: Sequence[Resource]) -> list[IncidentRecord]:
    """Return the recent incidents, newest first. If several have the same id, the newest keeps it and the others get
    their start time appended.
    """
    names: set[str] = set()
    records: list[IncidentRecord] = []
    history_facts = facts(snapshot.reply, snapshot.ws)
    run_periods = stays(history_facts)
    for history in reversed(grouping.incidents(history_facts)):
        if not any(map(is_problem, history.facts)) or (
            history.ends is not None and snapshot.now - history.ends // SECOND >= REMEMBERED_S
        ):
            continue
        for incident in (
            *_node_incidents(snapshot, history),
            *_multiple_active_incidents(history),
            *_failure_incidents(history),
        ):
            if incident.id in names:
                incident = msgspec.structs.replace(incident, id=f"{incident.id}-{incident.began_at}")
            names.add(incident.id)
            records.append(IncidentRecord(incident=incident, history=history, stays=run_periods))
    return sorted(records, key=lambda record: (-record.incident.began_at, record.incident.id))[:SHOWN_MAX]


def _incident(history: grouping.Incident, name: str, text: Text, node: str, resources: Iterable[str]) -> Incident:
    ended_at = None if history.ends is None else history.ends // SECOND
    return Incident(
        id=name,
        text=text,
        began_at=history.begins // SECOND,
        ended_at=ended_at,
        nodes=(node,),
        resources=tuple(sorted(resources)),
    )


def _node_incidents(snapshot: ClusterSnapshot, history: grouping.Incident) -> Iterator[Incident]:
    """Yield an incident for each node that was lost or fenced."""
    requests = {fence.id: fence for fence in snapshot.reply.fences}
    boots = dict.fromkeys(
        (fact.node, fact.key if fact.kind is EntryKind.LOST else requests[fact.key].boot_id)
        for fact in history.facts
        if fact.kind is EntryKind.LOST or fact.kind is EntryKind.FENCING
    )
    started = {
        primitive_name(fact.resource)
        for fact in history.facts
        if fact.kind is EntryKind.DONE and fact.operation in _STARTS and not fact.is_device
    }
    for name, boot_id in boots:
        fences = [
            fence
            for fence in snapshot.reply.fences
            if (fence.target, fence.boot_id) == (name, boot_id) and fence.action != "on"
        ]
        losses = [loss for loss in snapshot.reply.losses if (loss.node, loss.boot_id) == (name, boot_id)]
        text = _text_of_node(name, fences, losses[-1] if losses else None)
        yield _incident(
            history,
            _incident_id(name, boot_id),
            text,
            name,
            started | {interruption.resource for interruption in history.interruptions},
        )


def _text_of_node(name: str, fences: Sequence[FenceRecord], loss: Loss | None) -> Text:
    last = fences[-1] if fences else None
    successful = next((fence for fence in fences if fence.state == "success"), None)
    if last is None:
        return _text_of_loss(name, loss)
    if last.state == "pending":
        return cluster_text("error", "incident-fencing", node=name)
    if successful is None:
        was_lost = not (failed_resource(last.why) or is_requested(last.why))
        summary = say("cluster.lost-unfenced" if was_lost else "cluster.not-fenced", node=name)
        return cluster_text("error", "incident-fencing-failed", node=name, what=summary)
    if successful.device == MANUAL:
        return cluster_text("warning", "mark-confirmed", node=name)
    if resource := failed_resource(successful.why):
        return cluster_text("warning", "incident-failed-there", node=name, resource=resource)
    if is_requested(successful.why):
        return cluster_text("notice", "incident-by-hand", node=name)
    return cluster_text("warning", "incident-fenced", node=name)


def _text_of_loss(name: str, loss: Loss | None) -> Text:
    """Return the text about a node that was lost and not fenced."""
    if loss is not None and loss.word:
        return cluster_text("warning" if loss.lapsed_at else "error", f"incident-{loss.word}", node=name, by=loss.by)
    if loss is not None and loss.lapsed_at:
        return cluster_text("warning", "incident-unfenced", node=name)
    return cluster_text("error", "incident-lost", node=name)


def _multiple_active_incidents(history: grouping.Incident) -> Iterator[Incident]:
    """Yield an incident for each service that was found running on several nodes."""
    for fact in {
        primitive_name(fact.resource): fact for fact in history.facts if fact.kind is EntryKind.TWICE
    }.values():
        name = primitive_name(fact.resource)
        text = cluster_text("error" if history.ends is None else "warning", "was-twice", name=name, nodes=fact.nodes)
        incident = _incident(history, f"{name}-twice", text, fact.node, (name,))
        yield msgspec.structs.replace(incident, nodes=fact.nodes)


def _failure_incidents(history: grouping.Incident) -> Iterator[Incident]:
    """Yield an incident for each resource failure, except on nodes that were lost or fenced in the same incident."""
    lost = {fact.node for fact in history.facts if fact.kind in (EntryKind.LOST, EntryKind.FENCING)}
    down = {outage.resource for outage in history.down}
    for name, node in dict.fromkeys(
        (primitive_name(fact.resource), fact.node) for fact in _failures(history) if fact.node not in lost
    ):
        text = cluster_text("error" if name in down else "warning", "incident-failure", resource=name, node=node)
        yield _incident(history, f"{name}-{node}", text, node, (name,))


def _failures(history: grouping.Incident) -> Iterator[Fact]:
    return (fact for fact in history.facts if fact.kind is EntryKind.FAILED)


def with_descendants(resources: Iterable[Resource]) -> Iterator[Resource]:
    """Yield the resources and all their descendants."""
    for resource in resources:
        yield resource
        yield from with_descendants(resource.children)


# Open questions for the operator, with their possible answers.


_LEVELS: Mapping[str, Level] = {"now": "warning", "no": "notice", "off": "error"}


def questions(reply: StatusReply) -> Iterator[Question]:
    for question in reply.questions:
        choices = tuple(_choice(question.node, word) for word in question.words)
        yield Question(
            id=question.id, text=_text(question), node=question.node, until=question.until or None, choices=choices
        )


def incident_of(question: str) -> str:
    """Return the id of the incident that a question is about, given the question's id."""
    _, _, node_and_boot = question.partition(":")
    node, _, boot_id = node_and_boot.partition(":")
    return _incident_id(node, boot_id)


def _choice(node: str, word: str) -> Choice:
    text = cluster_text(_LEVELS.get(word, "notice"), f"say-{word}", node=node)
    return Choice(word=word, text=text, confirm=node if word == "off" else "")


def _text(question: OpenQuestion) -> Text:
    if "off" in question.words:
        return cluster_text("error", "is-off", node=question.node)
    is_refused = "no" not in question.words
    return cluster_text("error", "takeover-refused" if is_refused else "takeover", node=question.node)


# The timeline of an incident: event markers in each node's lane, and a bar for each period in which a service ran on a
# node.


BEFORE_S = 120  # A period that ended this long before the incident is not shown.
MarkKind = Literal["lost", "fencing", "fenced", "failure", "stop", "start", "promote", "demote", "return", "decision"]
_MARKS: dict[str, Literal["start", "stop", "promote", "demote"]] = {
    "start": "start",
    "migrate_from": "start",
    "stop": "stop",
    "migrate_to": "stop",
    "promote": "promote",
    "demote": "demote",
}


def timeline(snapshot: ClusterSnapshot, record: IncidentRecord) -> TimeLine:
    marks = sorted((mark for fact in record.history.facts for mark in _marks(fact)), key=lambda mark: mark.at)
    return TimeLine(
        incident=record.incident,
        marks=tuple(marks),
        bars=tuple(_bars(record)),
        questions=tuple(
            question for question in questions(snapshot.reply) if incident_of(question.id) == record.incident.id
        ),
    )


def _marks(fact: Fact) -> Iterator[Mark]:
    node = fact.node
    match fact.kind:
        case EntryKind.LOST:
            yield _mark(fact, "lost", cluster_text("error", "mark-lost", node=node))
        case EntryKind.FENCING:
            cause, by = mask_message(fact.reason), fact.by or say("reasons.cluster")
            yield _mark(
                fact,
                "fencing",
                cluster_text("warning", "mark-fencing", by=by, node=node, action=fact.operation, cause=cause),
            )
        case EntryKind.NOT_FENCED:
            reason = mask_message(fact.reason) or say("reasons.no-reason")
            yield _mark(fact, "fencing", cluster_text("error", "mark-fencing-failed", node=node, reason=reason))
        case EntryKind.FENCED if fact.is_promise_expired:
            yield _mark(fact, "fenced", cluster_text("notice", "mark-expired", node=node))
        case EntryKind.FENCED:
            yield _mark(
                fact,
                "fenced",
                cluster_text("notice", "mark-fenced", node=node, device=fact.by or say("reasons.other-node")),
            )
        case EntryKind.CONFIRMED:
            yield _mark(fact, "decision", cluster_text("notice", "mark-confirmed", node=node))
        case EntryKind.WORD:
            yield _mark(fact, "decision", cluster_text("notice", f"mark-{fact.why}", node=node, by=fact.by))
        case EntryKind.LAPSED if fact.is_promise_expired:
            yield _mark(fact, "decision", cluster_text("notice", "mark-expired", node=node))
        case EntryKind.LAPSED:
            yield _mark(fact, "decision", cluster_text("warning", "mark-lapsed", node=node))
        case EntryKind.BACK:
            yield _mark(fact, "return", cluster_text("ok", "mark-return", node=node))
        case EntryKind.FAILED:
            text = cluster_text(
                "error",
                "mark-failure",
                operation=fact.operation,
                resource=fact.resource,
                reason=mask_message(fact.reason),
            )
            yield _mark(fact, "failure", text)
        case EntryKind.TWICE:
            yield _mark(fact, "failure", cluster_text("error", "was-twice", name=fact.resource, nodes=fact.nodes))
        case EntryKind.DONE if not fact.is_device:
            kind = _MARKS[fact.operation]
            yield _mark(fact, kind, cluster_text("notice", f"mark-{kind}", resource=fact.resource))
        case _:
            return


def _mark(fact: Fact, kind: MarkKind, text: Text) -> Mark:
    return Mark(at=fact.at // SECOND, node=fact.node, kind=kind, text=text, resource=fact.resource)


def _bars(record: IncidentRecord) -> Iterator[Bar]:
    """Yield a bar for each period in which a service affected by the incident was running on a node."""
    promoted = {(stay.resource, stay.node) for stay in record.stays if stay.is_promoted}
    for stay in record.stays:
        if stay.resource in record.incident.resources and not stay.is_promoted and _is_near(stay, record):
            role = "Promoted" if (stay.resource, stay.node) in promoted else "Started"
            began_at, ended_at = (None if at is None else at // SECOND for at in (stay.since, stay.until))
            yield Bar(resource=stay.resource, node=stay.node, role=role, began_at=began_at, ended_at=ended_at)


def _is_near(stay: Stay, record: IncidentRecord) -> bool:
    return stay.until is None or stay.until // SECOND >= record.incident.began_at - BEFORE_S
