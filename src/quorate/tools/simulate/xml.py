"""Builds crm_simulate's XML output (`--output-as=xml`): the modifications, scores, actions and transition.

The elements for the initial and the revised cluster status come from the module `status`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

from lxml import etree

from quorate.core.scheduler.pipeline import Schedule
from quorate.core.scheduler.working_set import Room, WorkingSet
from quorate.model.patterns import lazy_pattern
from quorate.model.sentences import Sentence
from quorate.model.words import in_words

from . import summary as simulate_summary
from .injection import Event

Element = etree._Element
_SCORE = lazy_pattern(r"^(?:(?P<function>\w+): )?(?P<id>.+) allocation score on (?P<node>.+): (?P<score>\S+)$")
_PROMOTION = lazy_pattern(r"^(?P<id>.+) promotion score (?:on (?P<node>.+)|\(inactive\)|none): (?P<score>\S+)$")
_ROLES = ("Promoted", "Unpromoted", "Started", "Stopped")


def add_modifications(root: Element, events: Iterable[Event]) -> None:
    """Add a `modifications` element for the injected events, if there are any."""
    holder: Element | None = None
    for event in events:
        if holder is None:
            holder = etree.SubElement(root, "modifications")
        if event.tag:
            etree.SubElement(holder, event.tag, event.attributes)
        else:
            for name, value in event.attributes.items():
                holder.set(name, value)


def add_scores(root: Element, done: Schedule, scores: bool, utilization: bool) -> None:
    """Add the allocation scores, the utilization, or both. At least one of `scores` and `utilization` must be true."""
    names = {(True, False): "allocations", (False, True): "utilizations", (True, True): "allocations_utilizations"}
    holder = etree.SubElement(root, names[scores, utilization])
    for line in in_sequence(done):
        if isinstance(line, str):
            _score(holder, line)
        elif line.resource is None:
            _amounts(etree.SubElement(holder, "capacity", {"node": line.node, "comment": line.comment}), line)
        else:
            _amounts(
                etree.SubElement(
                    holder,
                    "utilization",
                    {"resource": line.resource, "node": line.node, "function": "pcmk__assign_resource"},
                ),
                line,
            )


def in_sequence(done: Schedule) -> Iterator[str | Room]:
    """Yield the score lines and the utilization entries, merged in the order in which the scheduler produced them."""
    rooms = iter(done.rooms)
    room = next(rooms, None)
    for position, line in enumerate([*done.scores, None]):
        while room is not None and (line is None or room.position <= position):
            yield room
            room = next(rooms, None)
        if line is not None:
            yield line


def _amounts(element: Element, room: Room) -> None:
    """Add a child element for each utilization attribute whose name is a valid XML tag."""
    for name, value in room.amounts:
        if re.fullmatch(r"[A-Za-z_][\w.-]*", name):
            etree.SubElement(element, name).text = str(value)


def _score(holder: Element, line: str) -> None:
    """Convert a line with an allocation or promotion score to an element. Other lines are ignored."""
    match = _SCORE.match(line)
    if match is not None:
        etree.SubElement(
            holder,
            "node_weight",
            {"function": match["function"] or "", "node": match["node"], "score": match["score"], "id": match["id"]},
        )
        return
    match = _PROMOTION.match(line)
    if match is not None:
        element = etree.SubElement(holder, "promotion_score", {"id": match["id"], "score": match["score"]})
        if match["node"]:
            element.set("node", match["node"])


def add_actions(root: Element, ws: WorkingSet) -> None:
    """Add the transition summary as an `actions` element."""
    holder = etree.SubElement(root, "actions")
    for fencing in simulate_summary.node_changes(ws):
        told = {name: in_words(field) for name, field in fencing.fields.items() if isinstance(field, (Sentence, str))}
        element = etree.SubElement(holder, "node_action", {"task": f"Fence ({told['action']})", "node": told["node"]})
        if "reason" in told:
            element.set("reason", told["reason"])
    for change in simulate_summary.resource_changes(ws):
        element = etree.SubElement(
            holder, "rsc_action", {"action": change.verb.strip().lower(), "resource": change.resource}
        )
        for name, value in places(change.verb.strip().lower(), change.details.strip()):
            element.set(name, value)
        reason = change.reason.strip()
        blocked = reason.endswith("(blocked)")
        reason = reason.removesuffix("(blocked)").strip().removeprefix("due to ").strip()
        if reason:
            element.set("reason", reason)
        if blocked:
            element.set("blocked", "true")


def places(action: str, details: str) -> list[tuple[str, str]]:
    """Convert the details of a summary line to XML attributes: the roles, and either the node or the source and
    destination.
    """
    left, arrow, right = details.partition(" -> ")
    role, node = _role_and_node(left)
    found = [("role", role)] if role else []
    if not arrow:
        stays = action in ("reload", "restart", "demote", "promote", "re-promote") and action != "recover"
        return [*found, ("source" if stays else "node", node)]
    next_role, target = _role_and_node(right)
    if not node:  # "Unpromoted -> Promoted node1"
        return [*found, ("next-role", next_role), ("source", target)]
    found.append(("source", node))
    if next_role:
        found.append(("next-role", next_role))
    return [*found, ("dest", target)]


def _role_and_node(text: str) -> tuple[str, str]:
    word, _, rest = text.strip().partition(" ")
    return (word, rest.strip()) if word in _ROLES else ("", text.strip())


def add_transition(root: Element, events: Iterable[tuple[str, dict[str, str], str]]) -> None:
    """Add a `transition` element with a child for each event of the simulated execution."""
    holder = etree.SubElement(root, "transition")
    for tag, attributes, _ in events:
        etree.SubElement(holder, tag, attributes)
