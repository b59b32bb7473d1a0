"""Finds the checks that speak against a node as the holder of an address.

A check is a clone that keeps 1 or 0 in a node attribute. The location rules say which address tracks it and which value
is the bad one, so the configuration needs no further mark.
"""

from __future__ import annotations

from collections.abc import Mapping

from quorate.model.agents.error_output import without_middle
from quorate.model.cib.document import Element, element_xpath
from quorate.model.cib.imported import CHECK_AGENT, IS_FILE_ZERO, PORT_AGENT
from quorate.model.cib.resolved import Resolver
from quorate.model.masking.masks import mask_secrets
from quorate.model.rules import evaluate_rule, rule_score
from quorate.model.text.escaping import escape_one_line
from quorate.model.values import INFINITY

from .reports import FAILURE_ATTRIBUTE_PREFIX, FailedCheck

CHECKS_MAX = 4  # No more are reported, so that the verdict fits into a node attribute.
TEXT_CHARACTERS_MAX = 200
_location_rules = element_xpath("configuration/constraints/rsc_location/rule")
_cloned_primitives = element_xpath("configuration/resources/clone/primitive")


class TrackedChecks:
    """The checks of one address on one node. It is valid until the configuration changes."""

    def __init__(self, resolver: Resolver, resource: str, node: str) -> None:
        self._node = node
        address = resolver.find(resource)
        parts = address.lineage[-1].xml.iter("group", "primitive") if address is not None else ()
        ids = {part.get("id") for part in parts}
        self._rules = [rule for rule in _location_rules(resolver.root) if _resource_of(rule) in ids]
        self.attribute_names = {part.get("attribute") for rule in self._rules for part in rule.iter("expression")}
        self.parameters: dict[str, Mapping[str, str]] = {}  # of each check, by its node attribute
        for check in map(resolver.resource, _cloned_primitives(resolver.root) if self._rules else ()):
            if check.agent in (CHECK_AGENT, PORT_AGENT):
                values = check.parameters(node)
                if (name := values.get("name") or f"port-{values.get('interface')}") in self.attribute_names:
                    self.parameters[name] = values

    def list_failures(self, resolver: Resolver) -> tuple[FailedCheck, ...]:
        """Return the checks whose other result would be better for the node, first those that ban it."""
        if not self.parameters:
            return ()
        attributes, failures = resolver.rule_attributes(self._node), []
        score = self._score(resolver, attributes)
        for name, values in self.parameters.items():
            if (value := attributes.get(name)) not in ("0", "1"):
                continue
            gain = self._score(resolver, {**attributes, name: "1" if value == "0" else "0"}) - score
            if gain > 0 or (gain == 0 and value == "0"):
                result = _format_result(values, value == "1", attributes.get(FAILURE_ATTRIBUTE_PREFIX + name, ""))
                failures.append(FailedCheck(name=_clean(name), result=_clean(result), is_fatal=gain >= INFINITY))
        return tuple(sorted(failures, key=lambda check: not check.is_fatal)[:CHECKS_MAX])

    def _score(self, resolver: Resolver, attributes: Mapping[str, str]) -> int:
        """Return the plain sum of the rules' scores, in which one ban does not hide another."""
        context = resolver.rule_input(attributes)
        return sum(rule_score(rule, context) or 0 for rule in self._rules if evaluate_rule(rule, context))


def _resource_of(rule: Element) -> str | None:
    return next(rule.iterancestors()).get("rsc")


def _format_result(parameters: Mapping[str, str], has_passed: bool, failure: str) -> str:
    """Return a check's result. A script's arguments are left out, because they may hold a password."""
    script = parameters.get("script", "")
    if "interface" in parameters:
        return f"the interface {parameters['interface']} is {'up' if has_passed else 'down or missing'}"
    if IS_FILE_ZERO in script:
        path = script.partition(IS_FILE_ZERO)[2].strip("' ")
        return f"the number in {path} is {'0' if has_passed else 'not 0'}"
    subject = next(iter(script.split()), f"the search for the process {parameters.get('process')}")
    return f"{subject} succeeds, and the check is reversed" if has_passed else failure or f"{subject} has not passed"


def _clean(text: str) -> str:
    """Return a user's text without secrets. A long one loses its middle, because the result follows the path."""
    return without_middle(escape_one_line(mask_secrets(text)), TEXT_CHARACTERS_MAX)
