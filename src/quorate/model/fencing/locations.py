"""Decide from the location constraints which nodes may not use a fence device.

Only a score of -INFINITY on the device, its group or its clone bans a node. Pacemaker also refuses a node with any other
negative score or with none, even if no other node could fence.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import msgspec

from quorate.model.cib import Cib
from quorate.model.cib.document import Element, element_xpath
from quorate.model.cib.resolved import ResolvedResource, Resolver
from quorate.model.node_names import canonical_name
from quorate.model.posix import Match, PatternError, compile_pattern
from quorate.model.rules import evaluate_rule, rule_score
from quorate.model.values import INFINITY, parse_score

_pattern_locations = element_xpath("constraints/rsc_location[@rsc-pattern]")
_OTHER_ROLES = ("promoted", "master", "stopped")  # A constraint for one of these does not concern a running device.


class _Location(msgspec.Struct, frozen=True):
    """A location constraint, and how it names a resource."""

    xml: Element
    resource_set: Element | None = None
    match: Match | None = None


def find_banned_nodes(cib: Cib, resolver: Resolver, device: ResolvedResource, nodes: Sequence[str]) -> frozenset[str]:
    """Return the nodes that may not use the device. Rules are evaluated for `nodes`, whose spelling the result has."""
    return frozenset(
        node
        for resource in device.lineage
        for location in _find_locations(cib, resource)
        for node, score in _node_scores(resolver, resource, location, nodes)
        if score <= -INFINITY
    )


def _find_locations(cib: Cib, resource: ResolvedResource) -> Iterator[_Location]:
    """Yield the constraints that name the resource: directly, by its template, by a tag, in a set or by a pattern."""
    references = cib.references()
    names = [resource.id] if resource.template is None else [resource.id, resource.template.get("id", "")]
    for name in names:  # The list grows by the tags that are found.
        for element in references.get(name, ()):
            if element.tag == "rsc_location":
                yield _Location(element)
            elif element.tag == "obj_ref":
                names += [id for tag in element.iterancestors("tag") if (id := tag.get("id", "")) not in names]
            elif element.tag == "resource_ref":
                for resource_set in element.iterancestors("resource_set"):
                    for use in (resource_set, *references.get(resource_set.get("id", ""), ())):
                        yield from (_Location(xml, resource_set) for xml in use.iterancestors("rsc_location"))
    for element in _pattern_locations(cib.configuration) if resource.parent is None else ():
        pattern = element.get("rsc-pattern", "")
        try:
            match = compile_pattern(pattern.removeprefix("!")).search(resource.id)
        except PatternError:
            continue  # The scheduler ignores such a constraint too, and reports it.
        if bool(match) != pattern.startswith("!"):
            yield _Location(element, match=match)


def _node_scores(
    resolver: Resolver, resource: ResolvedResource, location: _Location, nodes: Sequence[str]
) -> Iterator[tuple[str, int]]:
    xml = location.xml
    resource_set = xml if location.resource_set is None else location.resource_set
    if node := xml.get("node"):
        score = parse_score(resource_set.get("score") or xml.get("score"))
        if score is not None and (resource_set.get("role") or xml.get("role") or "").lower() not in _OTHER_ROLES:
            yield canonical_name(node, nodes), score
        return
    for rule in resolver.children(xml, "rule"):
        for node in nodes if rule.get("role", "").lower() not in _OTHER_ROLES else ():
            context = resource.rule_input(resolver.rule_attributes(node))
            context.pattern_match, context.meta_attributes = location.match, resource.meta
            context.parameters = resource.parameters_for(context.node_attributes)
            if evaluate_rule(rule, context) and (score := rule_score(rule, context)) is not None:
                yield node, score
