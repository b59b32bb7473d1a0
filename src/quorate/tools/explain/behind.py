"""What stands behind a cause: the attribute a rule looks at, a node's health, the capacity that is short, the score that is missing.

Each answer is a few words with the values of the moment ("pingd is 0"); who asks puts them beside the cause.
"""

from __future__ import annotations

from collections.abc import Iterator

from lxml import etree

from quorate.core.scheduler.constraints.references import find_resource
from quorate.core.scheduler.facts.failcounts import strip_instance
from quorate.core.scheduler.facts.options import resolve
from quorate.core.scheduler.outcome import primitives, will_run
from quorate.core.scheduler.placement.promotable import agents_score
from quorate.core.scheduler.placement.utilization import colocated_resources
from quorate.core.scheduler.working_set import Kind, Node, Resource, WorkingSet
from quorate.model.rules import RuleInput, evaluate_condition, evaluate_rule
from quorate.model.values import score_text

HEALTH = "#health"


def constraint(ws: WorkingSet, identifier: str) -> etree._Element | None:
    return next((one for one in ws.cib.iterfind("configuration/constraints/*") if one.get("id") == identifier), None)


def attributes(ws: WorkingSet, identifier: str, node: Node) -> str | None:
    """What the rules of a location that hold on the node look at there. None: it has no rule about attributes of nodes."""
    element = constraint(ws, identifier)
    given = RuleInput(now=ws.now, node_attributes=node.attributes)
    found: list[str] = []
    for child in element.iterchildren("rule") if element is not None else ():
        rule = resolve(ws, child)
        if rule is None or not evaluate_rule(rule, given):
            continue
        names = [one.get("attribute") or "" for one in rule.iter("expression") if evaluate_condition(one, given)]
        found += [_value(name, node) for name in (*names, rule.get("score-attribute") or "") if name and not name.startswith("#")]
    return ", ".join(dict.fromkeys(found)) or None


def health(node: Node) -> str | None:
    """All health attributes that are not green."""
    return ", ".join(_value(name, node) for name, value in sorted(node.attributes.items())
                     if name.startswith(HEALTH) and value not in ("green", "0")) or None  # fmt: skip


def _value(name: str, node: Node) -> str:
    return f"{name} is {node.attributes[name]}" if name in node.attributes else f"{name} is not set"


def shortage(rsc: Resource, node: Node) -> str | None:
    """The capacities of which the node has too little for the resource and what must be with it. None if there are none."""
    needs: dict[str, int] = {}
    left = dict(node.capacity)
    for part in colocated_resources(rsc):
        for name, amount in part.utilization.items() if part.kind is Kind.PRIMITIVE else ():
            needs[name] = needs.get(name, 0) + amount
            if part.assigned is node and name in left:
                left[name] += amount
    short = [f"{name}: {amount} needed, {left.get(name, 0)} left" for name, amount in sorted(needs.items()) if amount > left.get(name, 0)]
    return ", ".join(short) or None


def missing(ws: WorkingSet, identifier: str) -> tuple[str, int, str] | None:
    """The clone of an order that asks for some of its instances: its id, how many it takes, and how many there will be."""
    element = constraint(ws, identifier)
    clone = find_resource(ws, element.get("first")) if element is not None else None
    if clone is None or clone.clone is None:
        return None
    up = sum(all(will_run(part) for part in primitives(child)) for child in clone.children)
    wanted = clone.clone.clone_min or 1
    return clone.id, wanted, f"{up} can run, {max(wanted - up, 0)} missing"


def no_promotion(ws: WorkingSet, clone: Resource) -> Iterator[tuple[str, str]]:
    """(attribute, words) when the agents' scores are why nothing is promoted."""
    placed = [(part, part.assigned) for child in clone.children for part in primitives(child) if part.assigned is not None]
    scores = {node.name: agents_score(ws, part, node) for part, node in placed}
    names = ", ".join(dict.fromkeys(f"master-{strip_instance(part.id)}" for part, _ in placed))
    if scores and all(score is None for score in scores.values()):
        yield names, "no node has a promotion score"
    elif scores and all(score is None or score < 0 for score in scores.values()):
        told = ", ".join(f"{name} {score_text(score)}" for name, score in sorted(scores.items()) if score is not None)
        yield names, f"no node has a promotion score of 0 or more ({told})"
