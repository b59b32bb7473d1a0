"""Writes the services of keepalived as cluster resources.

A service becomes a harmless group. Each check becomes a clone that keeps its result in a node attribute.
The groups begin in maintenance, so that the checks can run before the first placement.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from quorate.model.addresses.reports import ADDRESS_AGENT
from quorate.model.cib.imported import CHECK_AGENT, PORT_AGENT

from .notifications import SCRIPT_META, add_notifications
from .placement import placement_tracks, stickiness
from .roles import Check, NodeConfiguration
from .routes import add_routes
from .services import Service
from .statements import SECONDS_MAX
from .writer import COMMON_META, ResourceWriter, command_parameters

_MONITOR_MARGIN_S = 20  # What a check's action may take beyond its script's own timeout.


def add_checks(writer: ResourceWriter, services: Sequence[Service]) -> None:
    """Add a clone for everything that the services track."""
    nodes_by_check: dict[Check, dict[str, None]] = {}
    for service in services:
        for node, role in service.roles.items():
            for track in placement_tracks(service, role):
                nodes_by_check.setdefault(track.check, {})[node] = None
    for check, nodes in nodes_by_check.items():
        _add_check(writer, check, list(nodes))


def add_group(
    writer: ResourceWriter, service: Service, configurations: Sequence[NodeConfiguration], notes: Mapping[str, str]
) -> str:
    """Add the group of a service, and return its ID. `notes` are further meta attributes."""
    group = writer.append(writer.resources, "group", service.name)
    for ip in service.ips:
        parameters = {
            node: next(address.parameters for address in role.addresses if address.ip == ip)
            for node, role in service.roles.items()
        }
        primitive = writer.append_primitive(group, writer.reserve_id(f"ip-{ip}"), ADDRESS_AGENT, parameters)
        writer.append_operations(primitive, [("monitor", 10, 20)])
    add_routes(writer, group, service, configurations)
    add_notifications(writer, group, service)
    meta = {**COMMON_META, "resource-stickiness": str(stickiness(service, len(group))), "maintenance": "true", **notes}
    writer.append_pairs(group, "meta_attributes", meta)
    group.insert(0, group[-1])  # The members must come last.
    return group.get("id", "")


def _add_check(writer: ResourceWriter, check: Check, nodes: Sequence[str]) -> None:
    suffix = f"-{nodes[0]}" if len(nodes) == 1 else ""
    name = writer.reserve_id(f"{'link' if check.interface else 'check'}-{check.name}{suffix}")
    writer.attributes[check] = name
    clone = writer.append(writer.resources, "clone", f"{name}-clone")
    writer.append_pairs(clone, "meta_attributes", COMMON_META)
    agent = PORT_AGENT if check.interface else CHECK_AGENT
    primitive = writer.append_primitive(clone, name, agent, {nodes[0]: {"name": name, **_check_parameters(check)}})
    timeout_s = _MONITOR_MARGIN_S
    if check.command:
        writer.append_pairs(primitive, "meta_attributes", SCRIPT_META)
        # The agent repeats a script that hangs within one monitor.
        timeout_s += min(round(1.5 * check.fall * max(check.interval_s, check.timeout_s + 2)), 2 * SECONDS_MAX)
    writer.append_operations(primitive, [("start", 0, timeout_s), ("monitor", check.interval_s, timeout_s)])
    writer.confine(clone.get("id", ""), nodes)


def _check_parameters(check: Check) -> dict[str, str]:
    if check.interface:
        patience_s, recovery_s = (int((runs - 1) * check.interval_s) for runs in (check.fall, check.rise))
        recovery = {"recovery": str(recovery_s)} if recovery_s else {}
        return {"interface": check.interface, "patience": str(patience_s), **recovery}
    counts = {"rise": str(check.rise), "fall": str(check.fall)}
    if check.command is None:
        return {"process": check.process, **counts}
    limits = {"timeout": f"{check.timeout_s:g}", **counts}
    security = {"secure": "true"} if check.is_secure else {}
    return {**command_parameters(check.command, "script", "user"), **limits, **security}
