"""Decide from the location constraints which nodes may not use a fence device.

Only a score of -INFINITY on the device, its group or its clone bans a node. Pacemaker also refuses a node with any other
negative score or with none, even if no other node could fence.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from quorate.model.cib import Cib
from quorate.model.cib.locations import Location, find_locations
from quorate.model.cib.resolved import ResolvedResource, Resolver
from quorate.model.node_names import canonical_name
from quorate.model.rules import evaluate_rule, rule_score
from quorate.model.values import INFINITY, parse_score

_OTHER_ROLES = ("promoted", "master", "stopped")  # A constraint for one of these does not concern a running device.


def find_banned_nodes(cib: Cib, resolver: Resolver, device: ResolvedResource, nodes: Sequence[str]) -> frozenset[str]:
    """Return the nodes that may not use the device. Rules are evaluated for `nodes`, whose spelling the result has."""
    return frozenset(
        node
        for resource in device.lineage
        for location in find_locations(cib, resource)
        for node, score in _node_scores(resolver, resource, location, nodes)
        if score <= -INFINITY
    )


def _node_scores(
    resolver: Resolver, resource: ResolvedResource, location: Location, nodes: Sequence[str]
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
