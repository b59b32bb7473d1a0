"""Writes the services of a keepalived pair as cluster resources.

A service becomes a harmless group. Its score on a node is keepalived's effective priority there, scaled so that the
stickiness of a preempting group only breaks ties. Each check becomes a clone that keeps its result in a node attribute.
The groups begin in maintenance, so that the checks can run before the first placement.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping, Sequence

from lxml import etree

from quorate.model.addresses.reports import ADDRESS_AGENT
from quorate.model.cib import Cib
from quorate.model.cib.document import Element
from quorate.model.cib.overlap import HARMLESS, OVERLAP_META

from .node import OWNER_PRIORITY, Check, Command, Notification, Role
from .pair import Service, priority_cases

SCORE_PER_PRIORITY = 100
IMPORTED_META = "imported-from"  # The steps of the import find their groups and clones by this meta attribute.
IMPORTED_VALUE = "keepalived"
NOTIFY_AGENT = "ocf:quorate:notify"
_NOPREEMPT_STICKINESS = (OWNER_PRIORITY + 1) * SCORE_PER_PRIORITY  # More than any difference of priorities.
_MONITOR_MARGIN_S = 20  # What a check's action may take beyond its script's own timeout.
_COMMON_META = {OVERLAP_META: HARMLESS, IMPORTED_META: IMPORTED_VALUE}

# An attribute of the node, an operation and a value.
_Condition = tuple[str, str, str]


def add_services(cib: Cib, services: Sequence[Service]) -> None:
    """Add the resources and constraints of the services to a CIB."""
    writer = _ResourceWriter(cib, list(services[0].roles))
    nodes_by_check: dict[Check, dict[str, None]] = {}
    for service in services:
        for node, role in service.roles.items():
            for track in role.tracks:
                nodes_by_check.setdefault(track.check, {})[node] = None
    for check, nodes in nodes_by_check.items():
        writer.add_check(check, list(nodes))
    for service in services:
        writer.add_group(service)
    cib.invalidate_caches()


class _ResourceWriter:
    """Appends elements to a CIB, and keeps their IDs unique."""

    def __init__(self, cib: Cib, nodes: Sequence[str]) -> None:
        resources, constraints = cib.section("resources"), cib.section("constraints")
        assert resources is not None and constraints is not None
        self._resources, self._constraints, self._nodes = resources, constraints, nodes
        self._ids = {*nodes, *(element.get("id", "") for element in cib.root.iter())}
        self._attributes: dict[Check, str] = {}

    def add_check(self, check: Check, nodes: Sequence[str]) -> None:
        suffix = f"-{nodes[0]}" if len(nodes) == 1 else ""
        name = self._reserve_id(f"{'link' if check.interface else 'check'}-{check.name}{suffix}")
        self._attributes[check] = name
        clone = self._append(self._resources, "clone", f"{name}-clone")
        self._append_pairs(clone, "meta_attributes", _COMMON_META)
        agent = "ocf:quorate:NetworkPort" if check.interface else "ocf:quorate:check"
        primitive = self._append_primitive(clone, name, agent, {nodes[0]: {"name": name, **_check_parameters(check)}})
        timeout_s = check.timeout_s + _MONITOR_MARGIN_S
        self._append_operations(primitive, [("start", 0, timeout_s), ("monitor", check.interval_s, timeout_s)])
        for node in self._nodes:
            if node not in nodes:
                place = {"rsc": clone.get("id", ""), "node": node, "score": "-INFINITY"}
                self._append(self._constraints, "rsc_location", f"{name}-not-on-{node}", place)

    def add_group(self, service: Service) -> None:
        group = self._append(self._resources, "group", service.name)
        stickiness = 1 if service.preempts else _NOPREEMPT_STICKINESS
        meta = {**_COMMON_META, "resource-stickiness": str(stickiness), "maintenance": "true"}
        self._append_pairs(group, "meta_attributes", meta)
        for ip in service.ips:
            parameters = {
                node: next(address.parameters for address in role.addresses if address.ip == ip)
                for node, role in service.roles.items()
            }
            primitive = self._append_primitive(group, self._reserve_id(f"ip-{ip}"), ADDRESS_AGENT, parameters)
            self._append_operations(primitive, [("monitor", 10, 20)])
        for index in range(max(len(role.notifications) for role in service.roles.values())):
            parameters = {
                node: self._notify_parameters(role, role.notifications[index])
                if index < len(role.notifications)
                else {}
                for node, role in service.roles.items()
            }
            primitive = self._append_primitive(
                group, self._reserve_id(f"notify-{service.name}"), NOTIFY_AGENT, parameters
            )
            self._append_operations(primitive, [("monitor", 60, 20)])
        for node, role in service.roles.items():
            self._add_locations(group.get("id", ""), node, role)

    def _add_locations(self, group: str, node: str, role: Role) -> None:
        on_node = ("#uname", "eq", node)
        for outcomes, priority in priority_cases(role):
            conditions = [
                # A result that is not known yet counts as the one that gives the lower priority.
                (self._attributes[track.check], "eq", str(int(passes)))
                if track.adjustment(passes) > track.adjustment(not passes)
                else (self._attributes[track.check], "ne", str(int(not passes)))
                for track, passes in outcomes
            ]
            name = f"{group}-priority-{priority}-on-{node}"
            self._add_location(name, group, str(priority * SCORE_PER_PRIORITY), [on_node, *conditions])
        for track in role.tracks:
            if not track.weight:
                attribute = self._attributes[track.check]
                is_not_fine = (attribute, "ne", "0" if track.is_reversed else "1")
                self._add_location(f"{group}-needs-{attribute}-on-{node}", group, "-INFINITY", [on_node, is_not_fine])

    def _add_location(self, name: str, group: str, score: str, conditions: Sequence[_Condition]) -> None:
        self._append_rule(self._append(self._constraints, "rsc_location", name, {"rsc": group}), score, conditions)

    def _notify_parameters(self, role: Role, notification: Notification) -> dict[str, str]:
        parameters = {"kind": notification.kind, "name": notification.name, "priority": str(role.priority)}
        for keyword, command in notification.commands.items():
            parameters |= _command_parameters(command, keyword, f"{keyword}_user")
        tracks = [
            f"{self._attributes[track.check]}:{track.weight}{':reverse' if track.is_reversed else ''}"
            for track in role.tracks
        ]
        optional = {"checks": " ".join(tracks), "secure": "true" if notification.is_secure else ""}
        return {**parameters, "nic": role.addresses[0].nic, **_without_empty(optional)}

    def _append_primitive(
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
            self._append_pairs(primitive, "instance_attributes", shared)
        for node, values in parameters.items():
            if own := {key: value for key, value in values.items() if key not in shared}:
                self._append_pairs(primitive, "instance_attributes", own, node)
        return primitive

    def _append_pairs(self, parent: Element, tag: str, values: Mapping[str, str], node: str = "") -> None:
        pairs = self._append(parent, tag, f"{parent.get('id')}-{node or tag}")
        if node:
            self._append_rule(pairs, "INFINITY", [("#uname", "eq", node)])
        for name, value in values.items():
            self._append(pairs, "nvpair", f"{pairs.get('id')}-{name}", {"name": name, "value": value})

    def _append_rule(self, parent: Element, score: str, conditions: Sequence[_Condition]) -> None:
        rule = self._append(parent, "rule", f"{parent.get('id')}-rule", {"score": score})
        for attribute, operation, value in conditions:
            expression = {"attribute": attribute, "operation": operation, "value": value}
            self._append(rule, "expression", f"{rule.get('id')}-expression", expression)

    def _append_operations(self, primitive: Element, operations: Sequence[tuple[str, int, int]]) -> None:
        parent = etree.SubElement(primitive, "operations")
        for name, interval_s, timeout_s in operations:
            values = {"name": name, "interval": f"{interval_s}s", "timeout": f"{timeout_s}s"}
            self._append(parent, "op", f"{primitive.get('id')}-{name}-{interval_s}s", values)

    def _append(self, parent: Element, tag: str, name: str, attributes: Mapping[str, str] | None = None) -> Element:
        return etree.SubElement(parent, tag, {"id": self._reserve_id(name), **(attributes or {})})

    def _reserve_id(self, name: str) -> str:
        base = re.sub(r"[^A-Za-z0-9_.-]", "_", name)
        base = base if base[:1].isalpha() else f"vrrp-{base}"
        candidate, number = base, 1
        while candidate in self._ids:
            number += 1
            candidate = f"{base}-{number}"
        self._ids.add(candidate)
        return candidate


def _check_parameters(check: Check) -> dict[str, str]:
    if check.interface:
        return {"interface": check.interface, "patience": "0"}
    if check.command is None:
        return {"process": check.process}
    limits = {"timeout": str(check.timeout_s), "rise": str(check.rise), "fall": str(check.fall)}
    security = {"secure": "true"} if check.is_secure else {}
    return {**_command_parameters(check.command, "script", "user"), **limits, **security}


def _command_parameters(command: Command, name: str, user_name: str) -> dict[str, str]:
    return _without_empty({name: shlex.join(command.words), user_name: command.user})


def _without_empty(values: Mapping[str, str]) -> dict[str, str]:
    return {name: value for name, value in values.items() if value}
