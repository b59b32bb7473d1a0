"""What went wrong in the last days, for those who look at the cluster: the account of `tools/history/incidents`, of what the cluster
remembers.

Decided here: by which names incidents are known. An id is made of names and of the node's boot, so that it is the same on every node, and
an alert can name it. So one that has cost two nodes has two names, and each tells of its node.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

import msgspec

from quorate.model.cib.failures import failed_resource, is_asked
from quorate.model.ids import SECOND
from quorate.model.messages.protocol import FenceRecord, Loss
from quorate.model.sentences import say
from quorate.model.state.fencings import MANUAL
from quorate.tools.history.incidents import account
from quorate.tools.history.incidents.causes import is_trouble
from quorate.tools.history.incidents.configured import plain
from quorate.tools.history.incidents.entries import Fact, Kind
from quorate.tools.history.incidents.remembered import facts
from quorate.tools.history.incidents.serving import Stay, stays

from ..values import Incident, Resource, Text
from .look import Look
from .texts import told

REMEMBERED_S = 7 * 86_400
SHOWN_MAX = 50
BOOT_CHARACTERS = 8
_STARTS = frozenset({"start", "promote", "migrate_from"})


class Case(msgspec.Struct, frozen=True, kw_only=True):
    """An incident by one of its names, with all that the account has of it. `stays`: where services ran, also before it."""

    incident: Incident
    told: account.Incident
    stays: Sequence[Stay]


def incident_id(node: str, boot_id: str) -> str:
    """The id of the incident of a node that was lost or fenced in that boot."""
    return f"{node}-{boot_id[:BOOT_CHARACTERS]}" if boot_id else node


def cases(look: Look, resources: Sequence[Resource]) -> list[Case]:
    """The newest first. Of several with one name the newest has it; the others have the time of their beginning in theirs."""
    names: set[str] = set()
    found: list[Case] = []
    known = facts(look.reply, look.ws)
    ran = stays(known)
    for one in reversed(account.incidents(known)):
        if not any(map(is_trouble, one.facts)) or (one.ends is not None and look.now - one.ends // SECOND >= REMEMBERED_S):
            continue
        for incident in (*_of_nodes(look, one), *_of_copies(one), *_of_failures(one)):
            if incident.id in names:
                incident = msgspec.structs.replace(incident, id=f"{incident.id}-{incident.began_at}")
            names.add(incident.id)
            found.append(Case(incident=incident, told=one, stays=ran))
    return sorted(found, key=lambda case: (-case.incident.began_at, case.incident.id))[:SHOWN_MAX]


def _incident(one: account.Incident, name: str, text: Text, node: str, resources: Iterable[str]) -> Incident:
    ended_at = None if one.ends is None else one.ends // SECOND
    return Incident(id=name, text=text, began_at=one.begins // SECOND, ended_at=ended_at, nodes=(node,), resources=tuple(sorted(resources)))


# ---- nodes ------------------------------------------------------------------------------------------------------------


def _of_nodes(look: Look, one: account.Incident) -> Iterator[Incident]:
    """Each that was lost or fenced."""
    requests = {fence.id: fence for fence in look.reply.fences}
    boots = dict.fromkeys(
        (fact.node, fact.key if fact.kind is Kind.LOST else requests[fact.key].boot_id)
        for fact in one.facts
        if fact.kind is Kind.LOST or fact.kind is Kind.FENCING
    )
    began = {plain(fact.resource) for fact in one.facts if fact.kind is Kind.DONE and fact.operation in _STARTS and not fact.is_device}
    for name, boot_id in boots:
        fences = [each for each in look.reply.fences if (each.target, each.boot_id) == (name, boot_id) and each.action != "on"]
        losses = [each for each in look.reply.losses if (each.node, each.boot_id) == (name, boot_id)]
        text = _text_of_node(name, fences, losses[-1] if losses else None)
        yield _incident(one, incident_id(name, boot_id), text, name, began | {each.resource for each in one.interruptions})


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
    """The sentence about the loss of a node that was not fenced."""
    if loss is not None and loss.word:
        return told("warning" if loss.lapsed_at else "error", f"incident-{loss.word}", node=name, by=loss.by)
    if loss is not None and loss.lapsed_at:
        return told("warning", "incident-unfenced", node=name)
    return told("error", "incident-lost", node=name)


def _of_copies(one: account.Incident) -> Iterator[Incident]:
    """Each service that was found running on several nodes."""
    for fact in {plain(fact.resource): fact for fact in one.facts if fact.kind is Kind.TWICE}.values():
        name = plain(fact.resource)
        text = told("error" if one.ends is None else "warning", "was-twice", name=name, nodes=fact.nodes)
        found = _incident(one, f"{name}-twice", text, fact.node, (name,))
        yield msgspec.structs.replace(found, nodes=fact.nodes)


# ---- failures of resources --------------------------------------------------------------------------------------------


def _of_failures(one: account.Incident) -> Iterator[Incident]:
    """Each on a node that is not itself what the incident is about."""
    lost = {fact.node for fact in one.facts if fact.kind in (Kind.LOST, Kind.FENCING)}
    down = {each.resource for each in one.down}
    for name, node in dict.fromkeys((plain(fact.resource), fact.node) for fact in _failures(one) if fact.node not in lost):
        text = told("error" if name in down else "warning", "incident-failure", resource=name, node=node)
        yield _incident(one, f"{name}-{node}", text, node, (name,))


def _failures(one: account.Incident) -> Iterator[Fact]:
    return (fact for fact in one.facts if fact.kind is Kind.FAILED)


def within(resources: Iterable[Resource]) -> Iterator[Resource]:
    """The resources and all that are inside them."""
    for each in resources:
        yield each
        yield from within(each.children)
