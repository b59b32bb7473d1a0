"""An incident as a time line: marks on the lane of each node, and a bar for each time that a service ran somewhere."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Literal

from quorate.model.ids import SECOND
from quorate.model.sentences import say
from quorate.tools.history.incidents.entries import Fact, Kind
from quorate.tools.history.incidents.serving import Stay

from ..values import Bar, Mark, Text, TimeLine
from .incidents import Case
from .look import Look
from .questions import incident_of, questions
from .texts import quoted, told

BEFORE_S = 120  # what ended so long before it is no part of the picture
MarkKind = Literal["lost", "fencing", "fenced", "failure", "stop", "start", "promote", "demote", "return", "decision"]
_MARKS: dict[str, Literal["start", "stop", "promote", "demote"]] = {
    "start": "start", "migrate_from": "start", "stop": "stop", "migrate_to": "stop", "promote": "promote", "demote": "demote",
}  # fmt: skip


def timeline(look: Look, case: Case) -> TimeLine:
    marks = sorted((mark for fact in case.told.facts for mark in _marks(fact)), key=lambda mark: mark.at)
    return TimeLine(
        incident=case.incident,
        marks=tuple(marks),
        bars=tuple(_bars(case)),
        questions=tuple(each for each in questions(look.reply) if incident_of(each.id) == case.incident.id),
    )


# ---- marks ------------------------------------------------------------------------------------------------------------


def _marks(fact: Fact) -> Iterator[Mark]:
    node = fact.node
    match fact.kind:
        case Kind.LOST:
            yield _mark(fact, "lost", told("error", "mark-lost", node=node))
        case Kind.FENCING:
            cause, by = quoted(fact.reason), fact.by or say("reasons.cluster")
            yield _mark(fact, "fencing", told("warning", "mark-fencing", by=by, node=node, action=fact.operation, cause=cause))
        case Kind.NOT_FENCED:
            reason = quoted(fact.reason) or say("reasons.no-reason")
            yield _mark(fact, "fencing", told("error", "mark-fencing-failed", node=node, reason=reason))
        case Kind.FENCED:
            yield _mark(fact, "fenced", told("notice", "mark-fenced", node=node, device=fact.by or say("reasons.other-node")))
        case Kind.CONFIRMED:
            yield _mark(fact, "decision", told("notice", "mark-confirmed", node=node))
        case Kind.WORD:
            yield _mark(fact, "decision", told("notice", f"mark-{fact.why}", node=node, by=fact.by))
        case Kind.LAPSED:
            yield _mark(fact, "decision", told("warning", "mark-lapsed", node=node))
        case Kind.BACK:
            yield _mark(fact, "return", told("ok", "mark-return", node=node))
        case Kind.FAILED:
            text = told("error", "mark-failure", operation=fact.operation, resource=fact.resource, reason=quoted(fact.reason))
            yield _mark(fact, "failure", text)
        case Kind.TWICE:
            yield _mark(fact, "failure", told("error", "was-twice", name=fact.resource, nodes=fact.nodes))
        case Kind.DONE if not fact.is_device:
            kind = _MARKS[fact.operation]
            yield _mark(fact, kind, told("notice", f"mark-{kind}", resource=fact.resource))
        case _:
            return


def _mark(fact: Fact, kind: MarkKind, text: Text) -> Mark:
    return Mark(at=fact.at // SECOND, node=fact.node, kind=kind, text=text, resource=fact.resource)


# ---- bars -------------------------------------------------------------------------------------------------------------


def _bars(case: Case) -> Iterator[Bar]:
    """The bars of the services that an incident has touched: where they ran, and since when they answered there."""
    promoted = {(each.resource, each.node) for each in case.stays if each.is_promoted}
    for each in case.stays:
        if each.resource in case.incident.resources and not each.is_promoted and _is_near(each, case):
            role = "Promoted" if (each.resource, each.node) in promoted else "Started"
            began, ended = (None if at is None else at // SECOND for at in (each.since, each.until))
            yield Bar(resource=each.resource, node=each.node, role=role, began_at=began, ended_at=ended)


def _is_near(stay: Stay, case: Case) -> bool:
    return stay.until is None or stay.until // SECOND >= case.incident.began_at - BEFORE_S
