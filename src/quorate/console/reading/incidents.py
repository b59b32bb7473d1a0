"""Recent incidents for the console, with their timelines and open questions.

The incidents are reconstructed by `tools/history/incidents` from what the cluster remembers. This module assigns their
ids. An id is built from names and the node's boot id, so it is the same on every node and an alert can refer to it. An
incident in which two nodes were lost therefore has two ids, each of which describes one node.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Literal

import msgspec

from quorate.model.cib.failures import failed_resource, is_asked
from quorate.model.ids import SECOND
from quorate.model.messages.protocol import FenceRecord, Loss, OpenQuestion, StatusReply
from quorate.model.sentences import say
from quorate.model.state.fencings import MANUAL
from quorate.tools.history.incidents import account
from quorate.tools.history.incidents.account import is_trouble
from quorate.tools.history.incidents.entries import EntryKind, Fact, plain
from quorate.tools.history.incidents.remembered import facts
from quorate.tools.history.incidents.serving import Stay, stays

from ..values import Bar, Choice, Incident, Level, Mark, Question, Resource, Text, TimeLine
from .look import ClusterSnapshot
from .texts import quoted, told

REMEMBERED_S = 7 * 86_400
SHOWN_MAX = 50
BOOT_CHARACTERS = 8
_STARTS = frozenset({"start", "promote", "migrate_from"})


class Case(msgspec.Struct, frozen=True, kw_only=True):
    """An incident under one of its ids, with the history behind it."""

    incident: Incident
    told: account.Incident
    # The periods in which services ran on each node, including those before the incident.
    stays: Sequence[Stay]


def _incident_id(node: str, boot_id: str) -> str:
    """Return the id of the incident in which a node was lost or fenced during this boot."""
    return f"{node}-{boot_id[:BOOT_CHARACTERS]}" if boot_id else node


def cases(look: ClusterSnapshot, resources: Sequence[Resource]) -> list[Case]:
    """Return the recent incidents, newest first. If several have the same id, the newest keeps it and the others get
    their start time appended.
    """
    names: set[str] = set()
    found: list[Case] = []
    known = facts(look.reply, look.ws)
    ran = stays(known)
    for one in reversed(account.incidents(known)):
        if not any(map(is_trouble, one.facts)) or (
            one.ends is not None and look.now - one.ends // SECOND >= REMEMBERED_S
        ):
            continue
        for incident in (*_of_nodes(look, one), *_of_copies(one), *_of_failures(one)):
            if incident.id in names:
                incident = msgspec.structs.replace(incident, id=f"{incident.id}-{incident.began_at}")
            names.add(incident.id)
            found.append(Case(incident=incident, told=one, stays=ran))
    return sorted(found, key=lambda case: (-case.incident.began_at, case.incident.id))[:SHOWN_MAX]


def _incident(one: account.Incident, name: str, text: Text, node: str, resources: Iterable[str]) -> Incident:
    ended_at = None if one.ends is None else one.ends // SECOND
    return Incident(
        id=name,
        text=text,
        began_at=one.begins // SECOND,
        ended_at=ended_at,
        nodes=(node,),
        resources=tuple(sorted(resources)),
    )


def _of_nodes(look: ClusterSnapshot, one: account.Incident) -> Iterator[Incident]:
    """Yield an incident for each node that was lost or fenced."""
    requests = {fence.id: fence for fence in look.reply.fences}
    boots = dict.fromkeys(
        (fact.node, fact.key if fact.kind is EntryKind.LOST else requests[fact.key].boot_id)
        for fact in one.facts
        if fact.kind is EntryKind.LOST or fact.kind is EntryKind.FENCING
    )
    began = {
        plain(fact.resource)
        for fact in one.facts
        if fact.kind is EntryKind.DONE and fact.operation in _STARTS and not fact.is_device
    }
    for name, boot_id in boots:
        fences = [
            each for each in look.reply.fences if (each.target, each.boot_id) == (name, boot_id) and each.action != "on"
        ]
        losses = [each for each in look.reply.losses if (each.node, each.boot_id) == (name, boot_id)]
        text = _text_of_node(name, fences, losses[-1] if losses else None)
        yield _incident(
            one, _incident_id(name, boot_id), text, name, began | {each.resource for each in one.interruptions}
        )


def _text_of_node(name: str, fences: Sequence[FenceRecord], loss: Loss | None) -> Text:
    last = fences[-1] if fences else None
    off = next((fence for fence in fences if fence.state == "success"), None)
    if last is None:
        return _text_of_loss(name, loss)
    if last.state == "pending":
        return told("error", "incident-fencing", node=name)
    if off is None:
        was_lost = not (failed_resource(last.why) or is_asked(last.why))
        what = say("cluster.lost-unfenced" if was_lost else "cluster.not-fenced", node=name)
        return told("error", "incident-fencing-failed", node=name, what=what)
    if off.device == MANUAL:
        return told("warning", "mark-confirmed", node=name)
    if resource := failed_resource(off.why):
        return told("warning", "incident-failed-there", node=name, resource=resource)
    if is_asked(off.why):
        return told("notice", "incident-by-hand", node=name)
    return told("warning", "incident-fenced", node=name)


def _text_of_loss(name: str, loss: Loss | None) -> Text:
    """Return the text about a node that was lost and not fenced."""
    if loss is not None and loss.word:
        return told("warning" if loss.lapsed_at else "error", f"incident-{loss.word}", node=name, by=loss.by)
    if loss is not None and loss.lapsed_at:
        return told("warning", "incident-unfenced", node=name)
    return told("error", "incident-lost", node=name)


def _of_copies(one: account.Incident) -> Iterator[Incident]:
    """Yield an incident for each service that was found running on several nodes."""
    for fact in {plain(fact.resource): fact for fact in one.facts if fact.kind is EntryKind.TWICE}.values():
        name = plain(fact.resource)
        text = told("error" if one.ends is None else "warning", "was-twice", name=name, nodes=fact.nodes)
        found = _incident(one, f"{name}-twice", text, fact.node, (name,))
        yield msgspec.structs.replace(found, nodes=fact.nodes)


def _of_failures(one: account.Incident) -> Iterator[Incident]:
    """Yield an incident for each resource failure, except on nodes that were lost or fenced in the same incident."""
    lost = {fact.node for fact in one.facts if fact.kind in (EntryKind.LOST, EntryKind.FENCING)}
    down = {each.resource for each in one.down}
    for name, node in dict.fromkeys(
        (plain(fact.resource), fact.node) for fact in _failures(one) if fact.node not in lost
    ):
        text = told("error" if name in down else "warning", "incident-failure", resource=name, node=node)
        yield _incident(one, f"{name}-{node}", text, node, (name,))


def _failures(one: account.Incident) -> Iterator[Fact]:
    return (fact for fact in one.facts if fact.kind is EntryKind.FAILED)


def within(resources: Iterable[Resource]) -> Iterator[Resource]:
    """Yield the resources and all their descendants."""
    for each in resources:
        yield each
        yield from within(each.children)


# Open questions for the operator, with their possible answers.


_LEVELS: Mapping[str, Level] = {"now": "warning", "no": "notice", "off": "error"}


def questions(reply: StatusReply) -> Iterator[Question]:
    for each in reply.questions:
        choices = tuple(_choice(each.node, word) for word in each.words)
        yield Question(id=each.id, text=_text(each), node=each.node, until=each.until or None, choices=choices)


def incident_of(question: str) -> str:
    """Return the id of the incident that a question is about, given the question's id."""
    _, _, place = question.partition(":")
    node, _, boot_id = place.partition(":")
    return _incident_id(node, boot_id)


def _choice(node: str, word: str) -> Choice:
    text = told(_LEVELS.get(word, "notice"), f"say-{word}", node=node)
    return Choice(word=word, text=text, confirm=node if word == "off" else "")


def _text(question: OpenQuestion) -> Text:
    if "off" in question.words:
        return told("error", "is-off", node=question.node)
    is_refused = "no" not in question.words
    return told("error", "takeover-refused" if is_refused else "takeover", node=question.node)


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


def timeline(look: ClusterSnapshot, case: Case) -> TimeLine:
    marks = sorted((mark for fact in case.told.facts for mark in _marks(fact)), key=lambda mark: mark.at)
    return TimeLine(
        incident=case.incident,
        marks=tuple(marks),
        bars=tuple(_bars(case)),
        questions=tuple(each for each in questions(look.reply) if incident_of(each.id) == case.incident.id),
    )


def _marks(fact: Fact) -> Iterator[Mark]:
    node = fact.node
    match fact.kind:
        case EntryKind.LOST:
            yield _mark(fact, "lost", told("error", "mark-lost", node=node))
        case EntryKind.FENCING:
            cause, by = quoted(fact.reason), fact.by or say("reasons.cluster")
            yield _mark(
                fact, "fencing", told("warning", "mark-fencing", by=by, node=node, action=fact.operation, cause=cause)
            )
        case EntryKind.NOT_FENCED:
            reason = quoted(fact.reason) or say("reasons.no-reason")
            yield _mark(fact, "fencing", told("error", "mark-fencing-failed", node=node, reason=reason))
        case EntryKind.FENCED if fact.is_promise_expired:
            yield _mark(fact, "fenced", told("notice", "mark-expired", node=node))
        case EntryKind.FENCED:
            yield _mark(
                fact, "fenced", told("notice", "mark-fenced", node=node, device=fact.by or say("reasons.other-node"))
            )
        case EntryKind.CONFIRMED:
            yield _mark(fact, "decision", told("notice", "mark-confirmed", node=node))
        case EntryKind.WORD:
            yield _mark(fact, "decision", told("notice", f"mark-{fact.why}", node=node, by=fact.by))
        case EntryKind.LAPSED if fact.is_promise_expired:
            yield _mark(fact, "decision", told("notice", "mark-expired", node=node))
        case EntryKind.LAPSED:
            yield _mark(fact, "decision", told("warning", "mark-lapsed", node=node))
        case EntryKind.BACK:
            yield _mark(fact, "return", told("ok", "mark-return", node=node))
        case EntryKind.FAILED:
            text = told(
                "error", "mark-failure", operation=fact.operation, resource=fact.resource, reason=quoted(fact.reason)
            )
            yield _mark(fact, "failure", text)
        case EntryKind.TWICE:
            yield _mark(fact, "failure", told("error", "was-twice", name=fact.resource, nodes=fact.nodes))
        case EntryKind.DONE if not fact.is_device:
            kind = _MARKS[fact.operation]
            yield _mark(fact, kind, told("notice", f"mark-{kind}", resource=fact.resource))
        case _:
            return


def _mark(fact: Fact, kind: MarkKind, text: Text) -> Mark:
    return Mark(at=fact.at // SECOND, node=fact.node, kind=kind, text=text, resource=fact.resource)


def _bars(case: Case) -> Iterator[Bar]:
    """Yield a bar for each period in which a service affected by the incident was running on a node."""
    promoted = {(each.resource, each.node) for each in case.stays if each.is_promoted}
    for each in case.stays:
        if each.resource in case.incident.resources and not each.is_promoted and _is_near(each, case):
            role = "Promoted" if (each.resource, each.node) in promoted else "Started"
            began, ended = (None if at is None else at // SECOND for at in (each.since, each.until))
            yield Bar(resource=each.resource, node=each.node, role=role, began_at=began, ended_at=ended)


def _is_near(stay: Stay, case: Case) -> bool:
    return stay.until is None or stay.until // SECOND >= case.incident.began_at - BEFORE_S
