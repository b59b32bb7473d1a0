"""Says why contact with a node was lost, and where to look, in the same words for all that tell an incident.

A node is named as the cause only if no side knows better: what a node saw of its own ports or of its own pause counts
for more than the silence of another.
"""

from __future__ import annotations

from functools import reduce

from quorate.model.ids import SECOND, SELF_FENCING_DEVICE
from quorate.model.incidents import Fact, FactKind, Incident, Side
from quorate.model.incidents.incident_reasons import ABSENT_AT_START_REASON
from quorate.model.incidents.sides import find_observers, list_silences
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.state.fencings import WATCHDOG_DEVICE

ACCOUNT_NS = 5 * SECOND  # Within this time, a running node has stored that it has lost the others.


def list_joint_losses(loss: Fact, incident: Incident) -> list[Fact]:
    """Return the losses that are told together with this one, including itself."""
    losses = [
        fact
        for fact in incident.facts
        if fact.kind is FactKind.NODE_LOST and fact.at == loss.at and not (fact.is_alive or fact.has_rebooted)
        if _tells_of_sides(fact, incident) or not (fact.actor or fact.reason_text)
    ]
    return losses if loss in losses else [loss]


def list_faulty_sides(loss: Fact, incident: Incident) -> list[Side]:
    """Return the sides that knew of a fault of their own. A direct cable to a node that went down is none."""
    if len(loss.sides) == 1 and loss.sides[0].dead_ports and _went_down(loss, incident):
        return []
    return [side for side in loss.sides if side.has_own_fault]


def describe_briefly(loss: Fact, incident: Incident) -> Sentence:
    """Return the cause of a silence in a few words."""
    if doubt := _describe_dead_cable(loss, incident):
        return doubt
    if sides := list_faulty_sides(loss, incident):
        side = sides[0]
        return say("losses.cut-off", node=side.nodes[0]) if side.dead_ports else _describe_own_fault(side)
    return _describe_split(loss) if len(loss.sides) > 1 else say("losses.lost", node=loss.node)


def describe_loss(loss: Fact, incident: Incident, during: str = "") -> LocalizedText:
    """Return the cause of a silence, as far as it is known. `during` follows its first clause."""
    node, nodes = loss.node, tuple(fact.node for fact in list_joint_losses(loss, incident))
    if loss.has_rebooted:
        return say("losses.rebooted", node=node, during=during)
    if _is_fenced_late(loss, incident):
        return say("losses.fenced-late", node=node)
    if doubt := _describe_dead_cable(loss, incident):
        return say("losses.either", what=doubt, other=node)
    if sides := list_faulty_sides(loss, incident):
        return _join(*map(_describe_own_fault, sides), _describe_others(loss, sides, nodes))
    if loss.actor:
        return _join(_describe_broken_path(loss, during), loss.reason)
    if len(loss.sides) > 1:
        return _join(say("losses.both-sides", split=_describe_split(loss), others=len(loss.sides) - 1), loss.reason)
    if loss.reason_text == ABSENT_AT_START_REASON:
        return _join(say("losses.missing", node=node), loss.reason)
    detail = loss.reason or _describe_fate(loss, incident)
    if len(nodes) == 1:
        return _join(say("losses.silent", node=node, during=during), detail or say("losses.unknown"))
    detail = say("losses.of-node", node=node, detail=detail) if detail else say("losses.unknown")
    return _join(say("losses.all-silent", nodes=nodes, during=during), detail)


def describe_consequences(incident: Incident) -> LocalizedText:
    """Return what only the sides' own accounts tell: a watchdog's reset, and a second copy of a service."""
    sides = [side for loss in list_silences(incident)[:1] for side in loss.sides]
    fenced = {fact.node for fact in incident.facts if _is_fenced_by_device(fact)}
    resets = (
        say("losses.reset", node=side.nodes[0]) for side in sides if side.was_reset and side.nodes[0] not in fenced
    )
    starts = (say("losses.also-started", nodes=side.nodes, names=side.started) for side in sides if side.started)
    return _join(*resets, *starts)


def advise_inquiry(loss: Fact, incident: Incident) -> Sentence:
    """Say where to look for the cause of a silence."""
    if _is_fenced_late(loss, incident):
        return say("losses.step-earlier")
    if _describe_dead_cable(loss, incident):
        side = find_observers(loss)
        own_end = say("losses.step-ports", node=side.nodes[0], ports=side.dead_ports)
        return say("losses.step-either", own_end=own_end, other=loss.node)
    match list_faulty_sides(loss, incident):
        case [Side(nodes=nodes, dead_ports=ports)] if ports:
            return say("losses.step-ports", node=nodes[0], ports=ports)
        case [Side(nodes=nodes)]:
            return say("losses.step-paused", node=nodes[0])
    if loss.actor and loss.nodes:
        return say("losses.step-path", node=loss.node, nodes=loss.nodes)
    is_network = loss.actor or len(loss.sides) > 1
    return say("losses.step-network") if is_network else say("losses.step-node", node=loss.node)


def describe_blind_side(incident: Incident) -> LocalizedText:
    """Say so if the recording side may itself have been out of the clients' reach, which no monitor notices."""
    for loss in list_silences(incident)[:1]:
        observers = find_observers(loss)
        is_at_fault = observers in list_faulty_sides(loss, incident)
        is_undecided = len(observers.nodes) == 1 and not (
            list_faulty_sides(loss, incident) or _went_down(loss, incident)
        )
        is_outvoted = incident.is_ongoing and any(fact.kind is FactKind.QUORUM_LOST for fact in incident.facts)
        if observers.nodes and (is_at_fault or is_outvoted or (is_undecided and not incident.interruptions)):
            return say("losses.no-sight", nodes=observers.nodes)
    return ""


def has_ended_services(back: Fact, incident: Incident) -> bool:
    """Return whether the return of a node has shown that the services that it left running are gone."""
    return back.has_rebooted and any(gap.since < gap.detected_at == back.at for gap in incident.interruptions)


def _tells_of_sides(loss: Fact, incident: Incident) -> bool:
    return len(loss.sides) > 1 or bool(list_faulty_sides(loss, incident))


def _join(*messages: LocalizedText) -> LocalizedText:
    parts = [message for message in messages if message]
    return reduce(lambda first, second: say("losses.two", first=first, second=second), parts) if parts else ""


def _describe_own_fault(side: Side) -> Sentence:
    if side.dead_ports:
        return say("losses.ports-dead", node=side.nodes[0], ports=side.dead_ports)
    return say("losses.paused", node=side.nodes[0], seconds=f"{side.paused_ns / SECOND:.1f}")


def _describe_dead_cable(loss: Fact, incident: Incident) -> Sentence | None:
    """Describe dead ports that may as well be the far end of a direct cable, as long as the lost node has not spoken."""
    side = find_observers(loss)
    is_alone = len(loss.sides) == 1 and len(list_joint_losses(loss, incident)) == 1
    if is_alone and side.dead_ports and side in list_faulty_sides(loss, incident):
        return say("losses.cannot-send", node=side.nodes[0], other=loss.node, ports=side.dead_ports)
    return None


def _describe_others(loss: Fact, faulty_sides: list[Side], lost_nodes: tuple[str, ...]) -> LocalizedText:
    if len(loss.sides) == 1:
        return say("losses.may-run", nodes=lost_nodes)
    nodes = tuple(node for side in loss.sides if side not in faulty_sides for node in side.nodes)
    return say("losses.kept-running", nodes=nodes) if nodes else ""


def _describe_split(loss: Fact) -> Sentence:
    groups = sorted(side.nodes for side in loss.sides)
    return say(
        "losses.split", sides=tuple(say("losses.side", nodes=nodes) if nodes[1:] else nodes[0] for nodes in groups)
    )


def _describe_broken_path(loss: Fact, during: str) -> LocalizedText:
    """Describe the loss of a node whose heartbeats still reached a member."""
    if loss.actor in loss.nodes:
        return say("losses.unheard-there", node=loss.node, other=loss.actor, during=during)
    path = say("losses.path-broke", node=loss.node, nodes=loss.nodes) if loss.nodes else ""
    return _join(path, say("losses.left-out", node=loss.node, other=loss.actor, during=during))


def _describe_fate(loss: Fact, incident: Incident) -> LocalizedText:
    if device := _find_device_that_found_off(loss, incident):
        return say("losses.found-off", device=device)
    back = _find_next(loss, incident, FactKind.NODE_REJOINED)
    return say("losses.came-back") if back is not None and not back.has_rebooted else ""


def _went_down(loss: Fact, incident: Incident) -> bool:
    """Return whether a lost node is known to have gone down before anybody fenced it."""
    if len(loss.sides) > 1:
        return False
    back, fencing = _find_next(loss, incident, FactKind.NODE_REJOINED), _find_next(loss, incident, FactKind.FENCED)
    had_time = fencing is None or fencing.at - loss.at > ACCOUNT_NS  # A running node would have brought its account.
    return bool(_find_device_that_found_off(loss, incident)) or (back is not None and back.has_rebooted and had_time)


def _is_fenced_late(loss: Fact, incident: Incident) -> bool:
    """Return whether the silence is the work of a fencing from before the incident, as when a split has just healed."""
    first = _find_next(loss, incident, FactKind.FENCING_REQUESTED, FactKind.FENCED)
    is_requested = any(fact.kind is FactKind.FENCING_REQUESTED and fact.node == loss.node for fact in incident.facts)
    if first is None or is_requested or incident.omitted_facts or len(loss.sides) > 1:
        return False
    return _is_fenced_by_device(first) and first.duration_ns > 0 and first.at - first.duration_ns < loss.at


def _find_device_that_found_off(loss: Fact, incident: Incident) -> str:
    """A device reports no time if it found the node off. A failed attempt may have switched it off, so none may precede."""
    result = _find_next(loss, incident, FactKind.FENCED, FactKind.FENCING_FAILED)
    if (
        incident.id
        and result is not None
        and _is_fenced_by_device(result)
        and not (result.duration_ns or result.reason)
    ):
        return result.actor
    return ""


def _is_fenced_by_device(fact: Fact) -> bool:
    return fact.kind is FactKind.FENCED and fact.actor not in ("", SELF_FENCING_DEVICE, WATCHDOG_DEVICE)


def _find_next(loss: Fact, incident: Incident, *kinds: FactKind) -> Fact | None:
    facts = (fact for fact in incident.facts if fact.kind in kinds and fact.node == loss.node and fact.at >= loss.at)
    return next(facts, None)
