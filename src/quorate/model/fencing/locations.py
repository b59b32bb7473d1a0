"""Decide from the location constraints which nodes may not use a fence device.

As in Pacemaker's fencer, a node may use a device if it is allowed to run it, and neither the device nor its group has a
negative score there. Unlike there, only the constraints count: failures, node health and stickiness do not.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import msgspec

from quorate.model.cib import Cib, options_at
from quorate.model.cib.document import Element, element_xpath
from quorate.model.cib.resolved import ResolvedResource, Resolver
from quorate.model.node_names import canonical_name
from quorate.model.posix import Match, PatternError, compile_pattern
from quorate.model.rules import evaluate_rule, rule_score
from quorate.model.values import add_scores, is_true, parse_score

_pattern_locations = element_xpath("constraints/rsc_location[@rsc-pattern]")
_OTHER_ROLES = ("promoted", "master", "stopped")  # A constraint for one of these does not concern a running device.


class _Location(msgspec.Struct, frozen=True):
    """A location constraint, and how it names a resource."""

    xml: Element
    resource_set: Element | None = None
    match: Match | None = None


def find_banned_nodes(cib: Cib, resolver: Resolver, device: ResolvedResource, nodes: Sequence[str]) -> frozenset[str]:
    """Return the nodes that may not use the device. Rules are evaluated for `nodes`, whose spelling the result has."""
    is_symmetric = options_at(cib, resolver.now or 0).symmetric_cluster
    own_scores = dict.fromkeys(nodes if is_symmetric else (), 0)
    parent_scores: dict[str, int] = {}
    exclusive_nodes: set[str] | None = None
    for resource in device.lineage:
        is_counted = resource is device or _inherits_scores(device)
        for location in _find_locations(cib, resource):
            scores = list(_node_scores(resolver, resource, location, nodes))
            if location.xml.get("resource-discovery") == "exclusive":
                exclusive_nodes = {*(exclusive_nodes or ()), *(node for node, _ in scores)}
            for node, score in scores:
                own_scores[node] = add_scores(own_scores.get(node, 0), score if is_counted else 0)
                if resource is not device:
                    parent_scores[node] = add_scores(parent_scores.get(node, 0), score)
    return frozenset(
        node
        for node in (*nodes, *own_scores)
        if own_scores.get(node, -1) < 0
        or parent_scores.get(node, 0) < 0
        or (exclusive_nodes is not None and node not in exclusive_nodes)
    )


def _inherits_scores(device: ResolvedResource) -> bool:
    """Return whether the parents' scores are added to the device's. A colocated group adds them to its first member."""
    group = device.parent
    if group is None or group.xml.tag != "group":
        return True
    return group.xml.find("primitive") is device.xml or not is_true(group.meta.get("collocated"), True)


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
