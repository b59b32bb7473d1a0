"""Writes the services of keepalived as cluster resources.

A service becomes a harmless group. Each check becomes a clone that keeps its result in a node attribute.
The groups begin in maintenance, so that the checks can run before the first placement.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from quorate.model.addresses.reports import ADDRESS_AGENT

from .placement import add_placement, stickiness, timer_tracks
from .roles import OWNER_PRIORITY, Check, Notification, Role
from .services import Service, priority_cases
from .writer import CHECK_AGENT, COMMON_META, ResourceWriter, command_parameters, without_empty

NOTIFY_AGENT = "ocf:quorate:notify"
_MONITOR_MARGIN_S = 20  # What a check's action may take beyond its script's own timeout.


def add_services(writer: ResourceWriter, services: Sequence[Service], tie_order: Sequence[str], notes: Mapping[str, str]) -> None:
    """Add the resources and constraints of the services. `notes` become meta attributes of the first group."""
    nodes_by_check: dict[Check, dict[str, None]] = {}
    for service in services:
        for node, role in service.roles.items():
            for track in (*role.tracks, *timer_tracks(service, role)):
                nodes_by_check.setdefault(track.check, {})[node] = None
    for check, nodes in nodes_by_check.items():
        _add_check(writer, check, list(nodes))
    for service in services:
        group = _add_group(writer, service, notes if service is services[0] else {})
        add_placement(writer, group, service, tie_order)


def _add_check(writer: ResourceWriter, check: Check, nodes: Sequence[str]) -> None:
    suffix = f"-{nodes[0]}" if len(nodes) == 1 else ""
    name = writer.reserve_id(f"{'link' if check.interface else 'check'}-{check.name}{suffix}")
    writer.attributes[check] = name
    clone = writer.append(writer.resources, "clone", f"{name}-clone")
    writer.append_pairs(clone, "meta_attributes", COMMON_META)
    agent = "ocf:quorate:NetworkPort" if check.interface else CHECK_AGENT
    primitive = writer.append_primitive(clone, name, agent, {nodes[0]: {"name": name, **_check_parameters(check)}})
    timeout_s = check.timeout_s + _MONITOR_MARGIN_S
    writer.append_operations(primitive, [("start", 0, timeout_s), ("monitor", check.interval_s, timeout_s)])
    writer.confine(clone.get("id", ""), nodes)


def _add_group(writer: ResourceWriter, service: Service, notes: Mapping[str, str]) -> str:
    """Add the group of a service, and return its ID."""
    group = writer.append(writer.resources, "group", service.name)
    for ip in service.ips:
        parameters = {
            node: next(address.parameters for address in role.addresses if address.ip == ip)
            for node, role in service.roles.items()
        }
        primitive = writer.append_primitive(group, writer.reserve_id(f"ip-{ip}"), ADDRESS_AGENT, parameters)
        writer.append_operations(primitive, [("monitor", 10, 20)])
    for index in range(max(len(role.notifications) for role in service.roles.values())):
        parameters = {
            node: _notify_parameters(writer, role, role.notifications[index]) if index < len(role.notifications) else {}
            for node, role in service.roles.items()
        }
        primitive = writer.append_primitive(
            group, writer.reserve_id(f"notify-{service.name}"), NOTIFY_AGENT, parameters
        )
        writer.append_operations(primitive, [("monitor", 60, 20)])
    meta = {**COMMON_META, "resource-stickiness": str(stickiness(service, len(group))), "maintenance": "true", **notes}
    writer.append_pairs(group, "meta_attributes", meta)
    group.insert(0, group[-1])  # The members must come last.
    return group.get("id", "")


def _notify_parameters(writer: ResourceWriter, role: Role, notification: Notification) -> dict[str, str]:
    parameters = {"kind": notification.kind, "name": notification.name, "priority": str(role.priority)}
    for keyword, command in notification.commands.items():
        parameters |= command_parameters(command, keyword, f"{keyword}_user")
    tracks = [
        f"{writer.attributes[track.check]}:{track.weight}{':reverse' if track.is_reversed else ''}"
        for track in role.tracks
    ]
    optional = {"checks": " ".join(tracks), "secure": "true" if notification.is_secure else ""}
    return {**parameters, "nic": role.addresses[0].nic, **without_empty(optional)}


def _check_parameters(check: Check) -> dict[str, str]:
    if check.interface:
        return {"interface": check.interface, "patience": "0"}
    counts = {"rise": str(check.rise), "fall": str(check.fall)}
    if check.command is None:
        return {"process": check.process, **counts}
    limits = {"timeout": str(check.timeout_s), **counts}
    security = {"secure": "true"} if check.is_secure else {}
    return {**command_parameters(check.command, "script", "user"), **limits, **security}
