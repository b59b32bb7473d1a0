"""Decides which resources the date rules keep off at one time, so that this is not reported as an outage.

A resource is off if the configuration alone forbids it now but not at all times, or if it needs one that is off. The
state of the cluster excuses nothing: if the rules leave one node, and that is offline, in standby or without
connectivity, the resource is down. Nor does a ban of `crm_resource` with a lifetime, which is meant to move a service.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from functools import cached_property, reduce

from quorate.model.rules import RuleInput, evaluate_condition
from quorate.model.values import INFINITY, add_scores, is_true, parse_score

from .document import Cib, Element
from .locations import Location, find_locations
from .options import options_at
from .providers import ResourceRole, read_providers
from .resolved import ResolvedResource, Resolver, guest_node_name, resolved

_SECTIONS = ("crm_config", "nodes", "resources", "constraints", "rsc_defaults", "tags")
CLOCK_SKEW_S = 2  # The DC may act on a date rule this long before it applies by the clock of another node.
_FIXED_ATTRIBUTES = ("#uname", "#id", "#kind", "#cluster-name", "#site-name")


class _AllDatesMet(Resolver):
    """Reads the configuration as if every date condition were met."""

    def rule_input(self, node_attributes: Mapping[str, str] | None = None) -> RuleInput:
        return RuleInput(now=0, assumed_date_result=True, node_attributes=node_attributes)


class OffHours:
    """Answers on demand and keeps its answers, so make a new one after the configuration has changed."""

    def __init__(self, cib: Cib, now: int) -> None:
        self._cib, self._resolver = cib, resolved(cib, now)
        self._other_times = (Resolver(cib.root, None, cib), _AllDatesMet(cib.root, None, cib))
        self._answers: dict[ResourceRole, bool] = {}
        self.now, self.has_rules = now, _has_date_rules(cib)

    @cached_property
    def stops_all(self) -> bool:
        """Whether a date rule sets `stop-all-resources`."""
        section = self._cib.section("crm_config")
        if section is None or not self.has_rules:
            return False
        return self._is_due_to_date(
            lambda resolver: is_true(resolver.values(section, "cluster_property_set").get("stop-all-resources"))
        )

    def keeps_off(self, name: str, is_promoted: bool = False) -> bool:
        """Return whether date rules keep a primitive from running, or with `is_promoted`, from being promoted."""
        if not self.has_rules or self.stops_all:
            return self.has_rules
        pending, visited = [(name, is_promoted)], set[ResourceRole]()
        while pending:
            key = pending.pop()
            if key in visited or self._answers.get(key) is False or (resource := self._resolver.find(key[0])) is None:
                continue
            if self._answers.get(key) or self._is_forbidden(resource, key[1]):
                self._answers[name, is_promoted] = True
                return True
            visited.add(key)
            pending += self._list_needs(resource, key[1])
        self._answers |= dict.fromkeys(visited, False)
        return False

    @cached_property
    def _providers(self) -> dict[ResourceRole, list[ResourceRole]]:
        return read_providers(self._cib, self._resolver)

    @cached_property
    def _nodes(self) -> list[str]:
        others = (
            resource.id if resource.is_remote_connection else guest_node_name(resource.xml)
            for resource in self._resolver.primitives()
        )
        return [*self._resolver.cluster_nodes(), *filter(None, others)]

    @cached_property
    def _configured_attributes(self) -> set[str]:
        return {*_FIXED_ATTRIBUTES, *self._resolver.configured_attribute_names()}

    def _list_needs(self, resource: ResolvedResource, is_promoted: bool) -> Iterator[ResourceRole]:
        yield resource.id, False
        yield from ((member.get("id", ""), is_promoted) for member in resource.xml.iterdescendants("primitive"))
        for owner in resource.lineage:
            yield from self._providers.get((owner.id, is_promoted), ())

    def _is_due_to_date(self, test: Callable[[Resolver], bool]) -> bool:
        return test(self._resolver) and not all(map(test, self._other_times))

    def _is_forbidden(self, resource: ResolvedResource, is_promoted: bool) -> bool:
        if self._is_due_to_date(lambda resolver: _is_disabled(resolver.resource(resource.xml), is_promoted)):
            return True
        return not any(self._may_run(resource, is_promoted, node, at_any_time=False) for node in self._nodes) and any(
            self._may_run(resource, is_promoted, node, at_any_time=True) for node in self._nodes
        )

    def _may_run(self, resource: ResolvedResource, is_promoted: bool, node: str, *, at_any_time: bool) -> bool:
        """Return whether the configuration allows the resource on a node in the best case."""
        if not at_any_time and self._is_due_to_date(
            lambda resolver: is_true(resolver.rule_attributes(node).get("standby"))
        ):
            return False
        scores = [
            score
            for owner in resource.lineage
            for location in find_locations(self._cib, owner)
            for role, score in self._best_scores(owner, location, node, at_any_time)
            # The agent's promotion score may outweigh any finite score.
            if role.lower() not in ("promoted", "master") or (is_promoted and score <= -INFINITY)
        ]
        return reduce(add_scores, scores) >= 0 if scores else self._is_symmetric

    @cached_property
    def _is_symmetric(self) -> bool:
        return options_at(self._cib, self.now).symmetric_cluster

    def _best_scores(
        self, resource: ResolvedResource, location: Location, node: str, at_any_time: bool
    ) -> Iterator[tuple[str, int]]:
        """Yield the roles and scores that a constraint gives a node in the best case."""
        xml = location.xml
        if xml.get("id", "").startswith("cli-ban-"):
            return
        if xml.get("node", "").lower() == node.lower():
            owner = xml if location.resource_set is None else location.resource_set
            yield owner.get("role", ""), parse_score(owner.get("score") or xml.get("score"), 0) or 0
        for rule in self._resolver.children(xml, "rule"):
            context = resource.rule_input(self._resolver.rule_attributes(node))
            context.pattern_match, context.meta_attributes = location.match, resource.meta
            context.parameters = resource.parameters_for(context.node_attributes)
            score = parse_score(rule.get("score"), INFINITY) or 0  # A `score-attribute` may have any value.
            if self._evaluate(rule, context, node, at_any_time, unknown=score >= 0):
                yield rule.get("role", ""), score

    def _evaluate(self, condition: Element, context: RuleInput, node: str, at_any_time: bool, *, unknown: bool) -> bool:
        """Evaluate a condition. Whatever the configuration does not determine has the result `unknown`."""
        if condition.get("id-ref") is not None:
            return unknown
        if condition.tag == "rule":
            results = (
                self._evaluate(part, context, node, at_any_time, unknown=unknown)
                for part in condition.iterchildren("*")
            )
            return any(results) if condition.get("boolean-op") == "or" else all(results)
        is_dated = condition.tag == "date_expression"
        if (name := condition.get("attribute")) is not None:
            if name not in self._configured_attributes:
                return unknown
            is_dated = (
                len({resolver.rule_attributes(node).get(name) for resolver in (self._resolver, *self._other_times)}) > 1
            )
        return unknown if at_any_time and is_dated else evaluate_condition(condition, context)


def is_kept_off(cib: Cib, now: int, name: str, is_promoted: bool) -> bool:
    """Return the answer of `OffHours.keeps_off`. The work is shared among the calls of one second."""
    if not cib.derived(_has_date_rules, *_SECTIONS):
        return False
    changes, off_hours = cib.derived_cache.get(OffHours, (None, None))
    if changes != cib.configuration_changes or not isinstance(off_hours, OffHours) or off_hours.now != now:
        off_hours = OffHours(cib, now)
        cib.derived_cache[OffHours] = (cib.configuration_changes, off_hours)
    return off_hours.keeps_off(name, is_promoted)


def _has_date_rules(cib: Cib) -> bool:
    return any(
        not any(map(_is_from_move, condition.iterancestors("rsc_location")))
        for condition in cib.configuration.iter("date_expression")
    )


def _is_from_move(location: Element) -> bool:
    return location.get("id", "").startswith(("cli-ban-", "cli-prefer-"))


def _is_disabled(resource: ResolvedResource, is_promoted: bool) -> bool:
    role, clone_meta = resource.meta.get("target-role", "").lower(), resource.lineage[-1].meta
    if is_promoted:
        return role in ("unpromoted", "slave") or clone_meta.get("promoted-max") == "0"
    return role == "stopped" or clone_meta.get("clone-max") == "0"
