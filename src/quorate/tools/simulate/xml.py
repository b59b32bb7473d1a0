"""Builds crm_simulate's XML output (`--output-as=xml`): the modifications, scores, actions and transition.

The elements for the initial and the revised cluster status come from the module `status`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

from lxml import etree

from quorate.core.scheduler.output.scores import (
    UTILIZATION_FUNCTION,
    AssignmentScore,
    Capacity,
    PromotionScore,
    ScoreLine,
    Utilization,
)
from quorate.core.scheduler.pipeline import Schedule
from quorate.model.sentences import Sentence
from quorate.model.words import in_words

from . import summary as simulate_summary
from .events import Event

Element = etree._Element
_ROLES = ("Promoted", "Unpromoted", "Started", "Stopped")


def add_modifications(root: Element, events: Iterable[Event]) -> None:
    """Add a `modifications` element for the injected events, if there are any."""
    parent: Element | None = None
    for event in events:
        if parent is None:
            parent = etree.SubElement(root, "modifications")
        if event.tag:
            etree.SubElement(parent, event.tag, event.attributes)
        else:
            for name, value in event.attributes.items():
                parent.set(name, value)


def add_scores(root: Element, lines: Iterable[ScoreLine], with_scores: bool, with_utilization: bool) -> None:
    """Add the allocation scores, the utilization, or both. At least one of `with_scores` and `with_utilization` must be
    true.
    """
    tag_by_choice = {
        (True, False): "allocations",
        (False, True): "utilizations",
        (True, True): "allocations_utilizations",
    }
    parent = etree.SubElement(root, tag_by_choice[with_scores, with_utilization])
    for line in lines:
        match line:
            case AssignmentScore(function, resource, node, score):
                etree.SubElement(parent, "node_weight", function=function, node=node, score=score, id=resource)
            case PromotionScore():
                element = etree.SubElement(parent, "promotion_score", id=line.resource, score=line.score)
                if line.node is not None:
                    element.set("node", line.node)
            case Capacity(comment, node):
                _add_amounts(etree.SubElement(parent, "capacity", node=node, comment=comment), line)
            case Utilization(resource, node):
                attributes = {"resource": resource, "node": node, "function": UTILIZATION_FUNCTION}
                _add_amounts(etree.SubElement(parent, "utilization", attributes), line)


def _add_amounts(element: Element, line: Capacity | Utilization) -> None:
    """Add a child element for each utilization attribute whose name is a valid XML tag."""
    for name, value in line.amounts.items():
        if re.fullmatch(r"[A-Za-z_][\w.-]*", name):
            etree.SubElement(element, name).text = str(value)


def add_actions(root: Element, schedule: Schedule) -> None:
    """Add the transition summary as an `actions` element."""
    parent = etree.SubElement(root, "actions")
    for fencing in simulate_summary.fencing_messages(schedule):
        fields = {name: in_words(field) for name, field in fencing.fields.items() if isinstance(field, (Sentence, str))}
        element = etree.SubElement(
            parent, "node_action", {"task": f"Fence ({fields['action']})", "node": fields["node"]}
        )
        if "reason" in fields:
            element.set("reason", fields["reason"])
    for change in simulate_summary.resource_changes(schedule):
        add_resource_action(parent, change)


def add_resource_action(parent: Element, change: simulate_summary.SummaryLine) -> None:
    """Add one line of the transition summary as an `rsc_action` element."""
    element = etree.SubElement(
        parent, "rsc_action", {"action": change.verb.strip().lower(), "resource": change.resource}
    )
    for name, value in detail_attributes(change.verb.strip().lower(), change.details.strip()):
        element.set(name, value)
    reason = change.reason.strip()
    is_blocked = reason == "blocked" or reason.endswith("(blocked)")
    reason = "" if reason == "blocked" else reason.removesuffix("(blocked)").strip().removeprefix("due to ").strip()
    if reason:
        element.set("reason", reason)
    if is_blocked:
        element.set("blocked", "true")


def detail_attributes(action: str, details: str) -> list[tuple[str, str]]:
    """Convert the details of a summary line to XML attributes: the roles, and either the node or the source and
    destination.
    """
    left, arrow, right = details.partition(" -> ")
    role, node = _role_and_node(left)
    attributes = [("role", role)] if role else []
    if not arrow:
        stays_on_node = action in ("reload", "restart", "demote", "promote", "re-promote") and action != "recover"
        return [*attributes, ("source" if stays_on_node else "node", node)]
    next_role, target = _role_and_node(right)
    if not node:  # "Unpromoted -> Promoted node1"
        return [*attributes, ("next-role", next_role), ("source", target)]
    attributes.append(("source", node))
    if next_role:
        attributes.append(("next-role", next_role))
    return [*attributes, ("dest", target)]


def _role_and_node(text: str) -> tuple[str, str]:
    first_word, _, rest = text.strip().partition(" ")
    return (first_word, rest.strip()) if first_word in _ROLES else ("", text.strip())


def add_transition(root: Element, events: Iterable[Event]) -> None:
    """Add a `transition` element with a child for each event of the simulated execution."""
    parent = etree.SubElement(root, "transition")
    for event in events:
        etree.SubElement(parent, event.tag, event.attributes)
