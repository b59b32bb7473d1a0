"""Unpacks location constraints, and turns node health into additional location constraints."""

from __future__ import annotations

from typing import TYPE_CHECKING

from quorate.model.cib import update_marks
from quorate.model.posix import PatternError, compile_pattern
from quorate.model.rules import evaluate_rule, rule_score
from quorate.model.sentences import say
from quorate.model.values import is_true, parse_score

from ..facts.options import resolve_id_ref, update_node_health
from ..facts.resource_options import parameters
from ..working_set import Discovery, Location, Resource, Role, WorkingSet
from .references import constraint_role, expand_reference, find_resource, find_resource_or_warn

if TYPE_CHECKING:
    from lxml import etree

    from quorate.model.posix import Match


def unpack_location(ws: WorkingSet, element: etree._Element) -> None:
    constraint_id = element.get("id") or ""
    sets = [child for child in element if child.tag == "resource_set"]
    if sets:
        for child in sets:
            resource_set = resolve_id_ref(ws, child)
            if resource_set is not None:
                _unpack_location_set(ws, element, resource_set)
        return
    pattern = element.get("rsc-pattern")
    if pattern is not None:
        is_inverted = pattern.startswith("!")
        try:
            expression = compile_pattern(pattern[1:] if is_inverted else pattern)
        except PatternError as error:
            ws.warn(
                "location-pattern",
                say("warnings.location-pattern", name=constraint_id, pattern=pattern, error=error.localized_message),
                constraint_id,
                "error",
            )
            return
        for rsc in list(ws.resources):
            match = expression.search(rsc.id)
            if bool(match) != is_inverted:
                unpack_resource_location(ws, element, rsc, None, match)
        return
    name = element.get("rsc")
    if name is None:
        return
    names = expand_reference(ws, name)
    for member in [name] if names is None else names:
        if (resource := find_resource_or_warn(ws, member, "location", constraint_id)) is not None:
            unpack_resource_location(ws, element, resource, None, None)


def unpack_update_preferences(ws: WorkingSet) -> None:
    """Add the temporary location preferences of a rolling update.

    The update tests a freshly patched node by moving some services to it. Each of those services gets a preference for
    that node.
    """
    for name, node in update_marks.preferred_nodes(ws.cib):
        rsc = find_resource(ws, name)
        if rsc is not None and node in ws.node_by_name:
            element = ws.cib.makeelement(
                "rsc_location", id=update_marks.PREFERENCE_NAME, node=node, score=str(update_marks.PREFERENCE_SCORE)
            )
            unpack_resource_location(ws, element, rsc, None, None)


def _unpack_location_set(ws: WorkingSet, element: etree._Element, resource_set: etree._Element) -> None:
    role = resource_set.get("role")
    score = resource_set.get("score")
    for reference in resource_set:
        if reference.tag != "resource_ref":
            continue
        for name in expand_reference(ws, reference.get("id") or "") or [reference.get("id") or ""]:
            if (rsc := find_resource_or_warn(ws, name, "location", element.get("id"))) is not None:
                unpack_resource_location(ws, element, rsc, role, None, score)


def _parse_discovery(ws: WorkingSet, element: etree._Element) -> Discovery:
    text = element.get("resource-discovery", "always")
    try:
        return Discovery[text.upper()]
    except KeyError:
        ws.warn("discovery", say("warnings.discovery", value=text), element.get("id"))
        return Discovery.ALWAYS


def unpack_resource_location(
    ws: WorkingSet,
    element: etree._Element,
    rsc: Resource,
    role_text: str | None,
    match: Match | None,
    set_score: str | None = None,
) -> None:
    """Add the locations that one `rsc_location` element gives to one resource, by node and score or by rules."""
    constraint_id = element.get("id") or ""
    discovery = _parse_discovery(ws, element)
    node_name = element.get("node")
    score_text = set_score if set_score is not None else element.get("score")
    if node_name is not None and score_text is not None:
        score = parse_score(score_text, 0)
        node = ws.node_by_name.get(node_name)
        if node is None:
            ws.warn(
                "constraint-node", say("warnings.constraint-node", name=constraint_id, node=node_name), constraint_id
            )
            return
        if score is None:
            ws.warn(
                "score",
                say("warnings.constraint-score", kind="location", name=constraint_id, score=score_text),
                constraint_id,
                "error",
            )
            return
        location = add_location(ws, constraint_id, rsc, discovery)
        location.scores[node.index] = score
        location.role = _parse_location_role(ws, role_text or element.get("role"), constraint_id)
        return
    for child in element:
        if child.tag != "rule":
            continue
        rule = resolve_id_ref(ws, child)
        if rule is not None:
            _add_rule_location(ws, constraint_id, rsc, rule, discovery, match)


def _parse_location_role(ws: WorkingSet, text: str | None, constraint_id: str) -> Role:
    role = constraint_role(ws, text, constraint_id)
    # An instance is unpromoted before it is promoted, so a location for that role applies to all roles.
    return Role.UNKNOWN if role in (Role.STARTED, Role.UNPROMOTED) else role


def _add_rule_location(
    ws: WorkingSet,
    constraint_id: str,
    rsc: Resource,
    rule: etree._Element,
    discovery: Discovery,
    match: Match | None,
) -> None:
    location = add_location(ws, constraint_id, rsc, discovery)
    location.role = _parse_location_role(ws, rule.get("role"), constraint_id)
    for node in ws.nodes:
        rule_input = rsc.definition.rule_input(node.attributes)
        rule_input.pattern_match, rule_input.meta_attributes = match, rsc.meta
        rule_input.parameters = parameters(ws, rsc, node)
        is_met = evaluate_rule(rule, rule_input)
        if rule_input.problems:  # An invalid condition is false, as in Pacemaker, so a ban with one bans no node.
            if node is ws.nodes[0]:
                code = "warnings.location-rule-met" if is_met else "warnings.location-rule-not-met"
                problems = tuple(rule_input.problems)
                ws.warn(
                    "rule",
                    say(code, name=constraint_id, rule=str(rule.get("id")), problems=problems),
                    constraint_id,
                    "error",
                )
        ws.request_recheck(rule_input.next_change)
        if is_met and (score := rule_score(rule, rule_input)) is not None:
            location.scores[node.index] = score


def add_location(
    ws: WorkingSet, constraint_id: str, rsc: Resource, discovery: Discovery = Discovery.ALWAYS
) -> Location:
    location = Location(id=constraint_id, rsc=rsc, discovery=discovery)
    if discovery is Discovery.EXCLUSIVE:
        rsc.exclusive_discovery = True
    ws.locations.append(location)
    rsc.locations.append(location)
    return location


def apply_node_health(ws: WorkingSet) -> None:
    """Add each node's health score as a location constraint of every resource."""
    strategy = ws.options.node_health_strategy
    if strategy == "none":
        return
    update_node_health(ws)
    for node in ws.nodes:
        if node.health == 0:
            continue
        for rsc in ws.resources:
            if node.health > 0 or not is_true(rsc.meta.get("allow-unhealthy-nodes")):
                location = add_location(ws, strategy, rsc)
                location.scores[node.index] = node.health
