"""Read the fence devices and the fencing topology from the CIB, and where the devices run.

Source: Pacemaker Explained, "Fencing".
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

import msgspec

from quorate.model.cib import Cib, node_names, parsed_options_at, status
from quorate.model.cib.document import element_xpath
from quorate.model.cib.resolved import META, ResolvedResource, Resolver, resolved
from quorate.model.dates.zones import zone_of
from quorate.model.posix import PatternError, compile_pattern
from quorate.model.text.patterns import lazy_pattern
from quorate.model.values import parse_integer

from .devices import UNKNOWN_AGENT, FenceDevice, parameters_for_agent
from .locations import find_banned_nodes
from .outcomes import is_helper_level

if TYPE_CHECKING:
    from quorate.model.cib.document import Element

LEVEL_INDEX_MAX = 9
_SEPARATORS = lazy_pattern(r"[\s,;]+")
# This query leaves out the ordinary services, of which there may be thousands.
_possible_devices = element_xpath("resources/descendant::primitive[@class='stonith' or @template]")


class _DeviceReading(msgspec.Struct, frozen=True, kw_only=True):
    """The devices of a configuration, and what their rules were evaluated with."""

    enabled: tuple[FenceDevice, ...]
    disabled: tuple[FenceDevice, ...]
    rule_inputs: object  # None if no rule concerns the devices


def read_devices(cib: Cib, node: str | None = None, now: int | None = None) -> tuple[FenceDevice, ...]:
    """Return all enabled devices, by descending priority and then by ID. The result is shared, so do not modify it.

    The parameters are those with which `node` executes the device. Without a node, they are those on which all nodes
    agree that may use it, and `hosts` has the targets of any of them. A device is returned even if `node` is among its
    `banned_nodes`. `now` is the wall-clock second for date rules, as in `resolved`.
    """
    return _cached_reading(cib, node, now).enabled


def disabled_devices(cib: Cib, node: str | None = None, now: int | None = None) -> tuple[FenceDevice, ...]:
    """Return all disabled devices, as `read_devices` returns the enabled ones."""
    return _cached_reading(cib, node, now).disabled


def disabled_devices_for(cib: Cib, node: str) -> tuple[str, ...]:
    """Return the ids of the disabled devices that the host lists and the fencing topology allow to fence the node."""
    topology_ids = {name for level in fencing_levels(cib, node, node_attributes(cib, node)) for name in level}
    return tuple(
        device.id
        for device in disabled_devices(cib)
        if not device.excludes_node(node, UNKNOWN_AGENT) and (not topology_ids or device.id in topology_ids)
    )


def configured_agents(cib: Cib) -> frozenset[str]:
    """Return the agents of all devices, including disabled ones."""
    return frozenset(device.agent_type for device in _device_resources(cib, resolved(cib)))


def is_fence_device(cib: Cib, element: Element) -> bool:
    """Return whether the element is a primitive of the class stonith, enabled or not."""
    return element.tag == "primitive" and resolved(cib).resource(element).is_fence_device


def has_enabled_device(cib: Cib) -> bool:
    """Return whether `read_devices` would return any device. This costs much less."""
    return not all(map(_is_disabled, _device_resources(cib, resolved(cib))))


def _is_disabled(device: ResolvedResource) -> bool:
    return device.meta.get("target-role", "").lower() == "stopped"


def _device_resources(cib: Cib, resolver: Resolver) -> list[ResolvedResource]:
    candidates = map(resolver.resource, _possible_devices(cib.configuration))
    return [resource for resource in candidates if resource.is_fence_device]


def _cached_reading(cib: Cib, node: str | None, now: int | None) -> _DeviceReading:
    """Return the devices. They are read again when the configuration changes, or anything that their rules can test."""
    key = (_DeviceReading, node)
    changes, reading = cib.derived_cache.get(key, (None, None))
    if (
        changes != cib.configuration_changes
        or not isinstance(reading, _DeviceReading)
        or (reading.rule_inputs is not None and reading.rule_inputs != _rule_inputs(resolved(cib, now), node))
    ):
        reading = _read_all_devices(cib, resolved(cib, now), node)
        cib.derived_cache[key] = (cib.configuration_changes, reading)
    return reading


def _candidate_nodes(resolver: Resolver, node: str | None) -> list[str]:
    nodes = resolver.cluster_nodes()
    return nodes if node is None or node in nodes else [*nodes, node]


def _rule_inputs(resolver: Resolver, node: str | None) -> object:
    attributes = [resolver.rule_attributes(name) for name in _candidate_nodes(resolver, node)]
    return resolver.now, zone_of(resolver.now or 0), attributes


def _read_all_devices(cib: Cib, resolver: Resolver, node: str | None) -> _DeviceReading:
    resources = _device_resources(cib, resolver)
    stopped_ids = {resource.id for resource in resources if _is_disabled(resource)}
    devices = sorted(
        (_parse_device(cib, resolver, resource, node) for resource in resources),
        key=lambda device: (-device.priority, device.id),
    )
    has_rules = resolver.has_read_rules or (devices and parsed_options_at(cib, resolver.now or 0).has_rules)
    return _DeviceReading(
        enabled=tuple(device for device in devices if device.id not in stopped_ids),
        disabled=tuple(device for device in devices if device.id in stopped_ids),
        rule_inputs=_rule_inputs(resolver, node) if has_rules else None,
    )


def _parse_device(cib: Cib, resolver: Resolver, resource: ResolvedResource, node: str | None) -> FenceDevice:
    nodes = _candidate_nodes(resolver, node)
    banned_nodes = find_banned_nodes(cib, resolver, resource, nodes)
    if node is None and resource.has_parameter_rules:
        executors = [name for name in nodes if name not in banned_nodes] or nodes
        pairs = resource.common_parameters(executors)
        host_maps = [_parse_hosts(resource.parameters(name)) for name in executors] or [_parse_hosts(pairs)]
        # A node without a host list asks the device, so it may be able to fence any target.
        hosts = dict(entry for host_map in host_maps for entry in host_map.items()) if all(host_maps) else {}
    else:
        pairs = resource.parameters(node)
        hosts = _parse_hosts(pairs)
    priority = resource.own_values(META).get("priority") or pairs.get("priority") or resource.meta.get("priority", "")
    provides_values = (*resource.possible_meta("provides"), pairs.get("provides", ""))
    return FenceDevice(
        id=resource.id,
        agent=resource.agent_type,
        priority=parse_integer(priority) or 0,
        options={name: value for name, value in pairs.items() if name.startswith("pcmk_")},
        parameters=parameters_for_agent(pairs),
        hosts=hosts,
        banned_nodes=banned_nodes,
        provides_unfencing="unfencing" in map(str.lower, provides_values),
    )


def _parse_hosts(pairs: Mapping[str, str]) -> dict[str, str]:
    """Return the hosts from pcmk_host_map ("node:port;node:port") and pcmk_host_list ("node node")."""
    from_list = {node: node for node in node_names.parse_host_list(pairs.get("pcmk_host_list", ""))}
    from_map = node_names.parse_host_map(pairs.get("pcmk_host_map", ""))
    mapped_nodes = {node.lower() for node in from_map}
    return from_map | {node: name for node, name in from_list.items() if node.lower() not in mapped_nodes}


def fencing_levels(cib: Cib, target: str, attributes: Mapping[str, str]) -> tuple[tuple[str, ...], ...]:
    """Return the fencing levels for `target`, lowest index first, or () if none apply. Each is the IDs of devices that
    must all succeed.

    As in Pacemaker, levels that name the node take precedence over those with a pattern, and those over levels with an
    attribute. Entries with the same target and index form one level, because each may cut only one power supply.
    """
    section = cib.section("fencing-topology")
    if section is None:
        return ()
    levels_by_rank: dict[int, dict[int, tuple[str, ...]]] = {}
    first_selectors: dict[tuple[int, int], str | None] = {}
    for level in section.iterchildren("fencing-level"):
        rank = _level_match_rank(level, target, attributes)
        index = parse_integer(level.get("index", "")) or 0
        if rank is None or not 1 <= index <= LEVEL_INDEX_MAX:
            continue
        devices = tuple(device for device in _SEPARATORS.split(level.get("devices", "")) if device)
        selector = level.get("target-pattern") or level.get("target-attribute")
        if first_selectors.setdefault((rank, index), selector) == selector:
            levels = levels_by_rank.setdefault(rank, {})
            levels[index] = tuple(dict.fromkeys((*levels.get(index, ()), *devices)))
    if not levels_by_rank:
        return ()
    levels = levels_by_rank[min(levels_by_rank)]
    return tuple(levels[index] for index in sorted(levels))


def _level_match_rank(level: Element, target: str, attributes: Mapping[str, str]) -> int | None:
    """Return how the level matches the target: 0 by name, 1 by pattern, 2 by attribute, or None if it does not match."""
    if level.get("target") is not None:
        return 0 if level.get("target", "").lower() == target.lower() else None
    pattern = level.get("target-pattern")
    if pattern is not None:
        try:
            return 1 if compile_pattern(pattern, any_case=True).search(target) else None
        except PatternError:
            return None
    name = level.get("target-attribute")
    if name is not None:
        value = target if name == "#uname" else attributes.get(name)
        return 2 if value is not None and value == level.get("target-value") else None
    return None


def node_attributes(cib: Cib, node: str) -> dict[str, str]:
    """Return the configured and transient attributes of a node. Transient ones take precedence."""
    return resolved(cib).node_attributes(node)


def nodes_running_device(cib: Cib, device: str) -> tuple[str, ...]:
    """Return the nodes on which the device's resource is started according to the history, in the order of the status
    section.
    """
    return tuple(node for node in status.node_names(cib) if _is_started(cib, node, device))


def is_device_starting(cib: Cib, device: str) -> bool:
    """Return whether the device's start is pending or may await a node's probes, and it has no recorded failure."""
    states = [status.find_node_state(cib, node) for node in status.node_names(cib)]
    records = [record for state in states for record in _operation_records(state, device)]
    has_failed = any((record.get("id") or "").endswith("_last_failure_0") for record in records)
    is_pending = any(record.get("operation") == "start" and record.get("op-status") == "-1" for record in records)
    return not has_failed and (is_pending or any(map(_is_probing, states)))


def _is_probing(state: Element | None) -> bool:
    probe = "lrm/lrm_resources/lrm_resource/lrm_rsc_op[@op-status='-1'][@operation='monitor'][@interval='0']"
    return state is not None and state.get("crmd") == "online" and state.find(probe) is not None


def _is_started(cib: Cib, node: str, device: str) -> bool:
    state = status.find_node_state(cib, node)
    return _run_state(_operation_records(state, device)) != ""


def started_resources(cib: Cib, node: str) -> tuple[tuple[str, bool], ...]:
    """Return the resources that run on the node according to its history, each with whether it is promoted. Fence
    devices are omitted.
    """
    state = status.find_node_state(cib, node)
    histories = state.iterfind("lrm/lrm_resources/lrm_resource") if state is not None else ()
    return tuple(
        (history.get("id", ""), run_state == "promoted")
        for history in histories
        if (run_state := service_state(history))
    )


def service_state(history: Element) -> str:
    """Return "started", "promoted" or "" for an `lrm_resource`. It is always "" for a fence device."""
    run_state = _run_state(history.iterchildren("lrm_rsc_op"))
    return run_state if history.get("class") != "stonith" else ""


def _run_state(records: Iterator[Element]) -> str:
    """Return "started", "promoted" or "", according to the last operation that shows the state."""
    last_call, run_state = -1, ""
    for record in records:
        call = parse_integer(record.get("call-id", "")) or 0
        operation, rc = record.get("operation"), record.get("rc-code")
        if call < last_call:
            continue
        if operation in ("start", "demote", "migrate_from"):
            last_call, run_state = call, "started" if rc == "0" else ""
        elif operation == "promote":
            last_call, run_state = call, "promoted" if rc == "0" else "started"
        elif operation in ("stop", "migrate_to"):
            last_call, run_state = call, "" if rc == "0" else "started"
        elif operation == "monitor":
            last_call, run_state = call, {"0": "started", "8": "promoted"}.get(rc or "", "")
    return run_state


def _operation_records(state: Element | None, device: str) -> Iterator[Element]:
    for resource in state.iterfind("lrm/lrm_resources/lrm_resource") if state is not None else ():
        if resource.get("id") == device:
            yield from resource.iterchildren("lrm_rsc_op")


def possible_levels(cib: Cib, target: str, last_device: str, own_node: str) -> list[list[FenceDevice | None]]:
    """Return the devices of each fencing level that may have fenced `target`.

    A fencing's result names only the last device, and several levels may end with it. None stands for a device that is not
    configured.
    """
    devices = {device.id: device for device in read_devices(cib, own_node or None)}
    levels = [
        names
        for names in fencing_levels(cib, target, node_attributes(cib, target))
        if names[-1:] == (last_device,)
        and not (all(name in devices for name in names) and is_helper_level([devices[name] for name in names]))
    ]
    return [[devices.get(name) for name in names] for names in levels or [(last_device,)]]
