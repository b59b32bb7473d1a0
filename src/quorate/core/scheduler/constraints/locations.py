"""Reads location constraints, and expresses node health and a rolling update's preferences as such."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from quorate.model.cib import update_marks
from quorate.model.posix import Match, PatternError, compile_pattern
from quorate.model.rules import evaluate_rule, rule_score
from quorate.model.sentences import say
from quorate.model.values import is_true

from ..cluster import Cluster, Discovery, Node, Resource, Role
from ..cluster.queries import parameters
from .references import ConstraintReader, find_resource
from .values import Location

if TYPE_CHECKING:
    from lxml import etree


def read_locations(reader: ConstraintReader, element: etree._Element) -> Iterator[Location]:
    """Yield what an `rsc_location` element means for each of its resources."""
    for rsc, holder, match in _list_subjects(reader, element):
        discovery = _read_discovery(reader, element)
        score_text = holder.get("score", element.get("score"))
        if "node" in element.attrib and score_text is not None:
            scores = _read_node_score(reader, element, score_text)
            parts = [(holder.get("role") or element.get("role"), scores)] if scores else []
        else:
            rules = reader.children(element, "rule")
            parts = [(rule.get("role"), _evaluate(reader, element, rule, rsc, match)) for rule in rules]
        for role_text, scores in parts:
            role = reader.read_role(element, role_text)
            # An instance is unpromoted before it is promoted, so a location for that role applies to all roles.
            role = Role.UNKNOWN if role is Role.UNPROMOTED else role
            yield Location(id=element.get("id", ""), rsc=rsc, scores=scores, role=role, discovery=discovery)


def list_implied_locations(cluster: Cluster) -> Iterator[Location]:
    """Yield the preferences by which a rolling update tests a patched node, and then the health of the nodes."""
    for name, node_name in update_marks.preferred_nodes(cluster.cib):
        rsc, node = find_resource(cluster, name), cluster.node_by_name.get(node_name)
        if rsc is not None and node is not None:
            yield Location(id=update_marks.PREFERENCE_NAME, rsc=rsc, scores={node: update_marks.PREFERENCE_SCORE})
    strategy = cluster.options.node_health_strategy
    health = {node: node.health for node in cluster.nodes if node.health}
    bonuses = {node: score for node, score in health.items() if score > 0}
    for rsc in cluster.resources if health and strategy != "none" else ():
        yield Location(id=strategy, rsc=rsc, scores=bonuses if tolerates_bad_health(rsc) else health)


def tolerates_bad_health(rsc: Resource) -> bool:
    return is_true(rsc.meta.get("allow-unhealthy-nodes"))


def _list_subjects(
    reader: ConstraintReader, element: etree._Element
) -> Iterator[tuple[Resource, etree._Element, Match | None]]:
    """Yield each resource, with the set or constraint that names it, and with the match of `rsc-pattern`."""
    if resource_sets := reader.read_sets(element):
        for holder in resource_sets:
            for reference in holder.iterchildren("resource_ref"):
                yield from ((rsc, holder, None) for rsc in reader.find_resources(element, reference.get("id", "")))
    elif (pattern := element.get("rsc-pattern")) is not None:
        try:
            expression = compile_pattern(pattern.removeprefix("!"))
        except PatternError as error:
            name = element.get("id", "")
            text = say("warnings.location-pattern", name=name, pattern=pattern, error=error.localized_message)
            reader.warn("location-pattern", text, name, "error")
            return
        for rsc in reader.cluster.resources:
            if bool(match := expression.search(rsc.id)) != pattern.startswith("!"):
                yield rsc, element, match
    elif "rsc" in element.attrib:
        yield from ((rsc, element, None) for rsc in reader.read_side(element, "rsc"))


def _read_discovery(reader: ConstraintReader, element: etree._Element) -> Discovery:
    text = element.get("resource-discovery", "always")
    try:
        return Discovery[text.upper()]
    except KeyError:
        reader.warn("discovery", say("warnings.discovery", value=text), element.get("id"))
        return Discovery.ALWAYS


def _read_node_score(reader: ConstraintReader, element: etree._Element, score_text: str) -> dict[Node, int]:
    name, node_name = element.get("id", ""), element.get("node", "")
    if (node := reader.cluster.node_by_name.get(node_name)) is None:
        reader.warn("constraint-node", say("warnings.constraint-node", name=name, node=node_name), name)
        return {}
    score = reader.read_score(element, score_text)
    return {} if score is None else {node: score}


def _evaluate(
    reader: ConstraintReader, element: etree._Element, rule: etree._Element, rsc: Resource, match: Match | None
) -> dict[Node, int]:
    """Return the rule's score for each node that meets it. An invalid condition is false, as in Pacemaker."""
    scores = {}
    for node in reader.cluster.nodes:
        rule_input = rsc.definition.rule_input(node.attributes)
        rule_input.pattern_match, rule_input.meta_attributes = match, rsc.meta
        rule_input.parameters = parameters(rsc, node)
        is_met = evaluate_rule(rule, rule_input)
        if rule_input.problems and node.index == 0:
            code = "warnings.location-rule-met" if is_met else "warnings.location-rule-not-met"
            name = element.get("id", "")
            text = say(code, name=name, rule=str(rule.get("id")), problems=tuple(rule_input.problems))
            reader.warn("rule", text, name, "error")
        reader.request_recheck(rule_input.next_change)
        if is_met and (score := rule_score(rule, rule_input)) is not None:
            scores[node] = score
    return scores
