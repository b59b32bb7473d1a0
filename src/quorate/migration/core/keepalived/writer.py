"""Appends the elements of imported resources to a CIB."""

from __future__ import annotations

import re
import shlex
from collections.abc import Collection, Mapping, Sequence

from lxml import etree

from quorate.model.cib import Cib
from quorate.model.cib.document import Element
from quorate.model.cib.imported import IMPORTED_META, IMPORTED_VALUE
from quorate.model.cib.overlap import HARMLESS, OVERLAP_META

from .roles import Check, Command

HARMLESS_META = {OVERLAP_META: HARMLESS}
COMMON_META = {**HARMLESS_META, IMPORTED_META: IMPORTED_VALUE}

# An attribute of the node, an operation and a value.
Condition = tuple[str, str, str]


class ResourceWriter:
    """Appends elements to a CIB, and keeps their IDs unique."""

    def __init__(self, cib: Cib, nodes: Sequence[str]) -> None:
        resources, constraints = cib.section("resources"), cib.section("constraints")
        assert resources is not None and constraints is not None
        self.resources, self.constraints, self.nodes = resources, constraints, nodes
        self._ids = {*nodes, *(element.get("id", "") for element in cib.root.iter())}
        self._last_numbers: dict[str, int] = {}
        self.attributes: dict[Check, str] = {}  # The node attribute that has the result of each check.

    def confine(self, resource: str, nodes: Collection[str]) -> None:
        """Ban a resource from all other nodes."""
        for node in self.nodes:
            if node not in nodes:
                place = {"rsc": resource, "node": node, "score": "-INFINITY"}
                self.append(self.constraints, "rsc_location", f"{resource}-not-on-{node}", place)

    def add_location(self, name: str, group: str, score: str, conditions: Sequence[Condition]) -> None:
        self.append_rule(self.append(self.constraints, "rsc_location", name, {"rsc": group}), score, conditions)

    def append_primitive(
        self, parent: Element, name: str, agent: str, parameters: Mapping[str, Mapping[str, str]]
    ) -> Element:
        """Append a primitive whose ID is reserved. Parameters that differ between the nodes get a rule for each."""
        standard, provider, agent_type = agent.split(":")
        attributes = {"id": name, "class": standard, "provider": provider, "type": agent_type}
        primitive = etree.SubElement(parent, "primitive", attributes)
        shared = {
            key: value
            for key, value in next(iter(parameters.values())).items()
            if all(values.get(key) == value for values in parameters.values())
        }
        if shared:
            self.append_pairs(primitive, "instance_attributes", shared)
        for node, values in parameters.items():
            if own := {key: value for key, value in values.items() if key not in shared}:
                self.append_pairs(primitive, "instance_attributes", own, node)
        return primitive

    def append_pairs(self, parent: Element, tag: str, values: Mapping[str, str], node: str = "") -> None:
        pairs = self.append(parent, tag, f"{parent.get('id')}-{node or tag}")
        if node:
            self.append_rule(pairs, "INFINITY", [("#uname", "eq", node)])
        for name, value in values.items():
            self.append(pairs, "nvpair", f"{pairs.get('id')}-{name}", {"name": name, "value": value})

    def append_rule(self, parent: Element, score: str, conditions: Sequence[Condition]) -> None:
        rule = self.append(parent, "rule", f"{parent.get('id')}-rule", {"score": score})
        for attribute, operation, value in conditions:
            expression = {"attribute": attribute, "operation": operation, "value": value}
            self.append(rule, "expression", f"{rule.get('id')}-expression", expression)

    def append_operations(self, primitive: Element, operations: Sequence[tuple[str, float, int]]) -> None:
        parent = etree.SubElement(primitive, "operations")
        for name, interval_s, timeout_s in operations:
            interval = f"{round(interval_s * 1000)}ms" if interval_s % 1 else f"{round(interval_s)}s"
            values = {"name": name, "interval": interval, "timeout": f"{timeout_s}s"}
            self.append(parent, "op", f"{primitive.get('id')}-{name}-{interval}", values)

    def append(self, parent: Element, tag: str, name: str, attributes: Mapping[str, str] | None = None) -> Element:
        return etree.SubElement(parent, tag, {"id": self.reserve_id(name), **(attributes or {})})

    def reserve_id(self, name: str) -> str:
        base = re.sub(r"[^A-Za-z0-9_.-]", "_", name)
        base = base if base[:1].isalpha() else f"vrrp-{base}"
        candidate = base
        while candidate in self._ids:
            self._last_numbers[base] = self._last_numbers.get(base, 1) + 1
            candidate = f"{base}-{self._last_numbers[base]}"
        self._ids.add(candidate)
        return candidate


def command_parameters(command: Command, name: str, user_name: str) -> dict[str, str]:
    return without_empty({name: shlex.join(command.words), user_name: command.user})


def without_empty(values: Mapping[str, str]) -> dict[str, str]:
    return {name: value for name, value in values.items() if value}
