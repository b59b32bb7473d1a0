"""Read the fence devices and the fencing topology from the CIB, and where the devices run.

Source: Pacemaker Explained, "Fencing".
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

from quorate.model.cib import Cib, node_names, status
from quorate.model.cib.document import element_xpath
from quorate.model.cib.meta import find_possible_meta
from quorate.model.cib.nvpairs import ordered_sets
from quorate.model.node_names import canonical_name
from quorate.model.patterns import lazy_pattern
from quorate.model.posix import PatternError, compile_pattern
from quorate.model.values import parse_integer

from .devices import UNKNOWN_AGENT, FenceDevice, parameters_for_agent

if TYPE_CHECKING:
    from quorate.model.cib.document import Element

LEVEL_INDEX_MAX = 9
_SEPARATORS = lazy_pattern(r"[\s,;]+")
# This query leaves out the ordinary services, of which there may be thousands.
_possible_devices = element_xpath("descendant::primitive[@class='stonith' or @template]")


def read_devices(cib: Cib) -> tuple[FenceDevice, ...]:
    """Return all enabled devices, by descending priority and then by ID."""
    return _find_devices(cib, is_enabled=True)


def disabled_devices(cib: Cib) -> tuple[FenceDevice, ...]:
    """Return all disabled devices, in the order of `read_devices`."""
    return _find_devices(cib, is_enabled=False)


def _find_devices(cib: Cib, *, is_enabled: bool) -> tuple[FenceDevice, ...]:
    resources = cib.section("resources")
    devices: list[FenceDevice] = []
    for primitive in _possible_devices(resources) if resources is not None else ():
        device = _parse_device(cib, primitive, is_enabled=is_enabled)
        if device is not None:
            devices.append(device)
    return tuple(sorted(devices, key=lambda device: (-device.priority, device.id)))


def disabled_devices_for(cib: Cib, node: str) -> tuple[str, ...]:
    """Return the ids of the disabled devices that the host lists and the fencing topology allow to fence the node."""
    resources = cib.section("resources")
    topology_ids = {name for level in fencing_levels(cib, node, node_attributes(cib, node)) for name in level}
    return tuple(
        device.id
        for primitive in (resources.iter("primitive") if resources is not None else ())
        if (device := _parse_device(cib, primitive, is_enabled=False)) is not None
        and not device.excludes_node(node, UNKNOWN_AGENT)
        and (not topology_ids or device.id in topology_ids)
    )


def configured_agents(cib: Cib) -> frozenset[str]:
    """Return the agents of all devices, including disabled ones."""
    resources = cib.section("resources")
    names = set()
    for primitive in _possible_devices(resources) if resources is not None else ():
        source = _template_or_self(cib, primitive)
        if (primitive.get("class") or source.get("class")) == "stonith":
            names.add(primitive.get("type") or source.get("type") or "")
    return frozenset(names)


def is_fence_device(cib: Cib, element: Element) -> bool:
    """Return whether the element is a primitive of the class stonith, enabled or not."""
    return (
        element.tag == "primitive"
        and (element.get("class") or _template_or_self(cib, element).get("class")) == "stonith"
    )


def _template_or_self(cib: Cib, primitive: Element) -> Element:
    """Return the element that defines a primitive's agent: its template if it has one, else the primitive itself."""
    template = primitive.get("template")
    element = cib.find_id(template) if template else None
    return primitive if element is None else element


def _parse_device(cib: Cib, primitive: Element, *, is_enabled: bool = True) -> FenceDevice | None:
    """Return the device, or None if the primitive is no fence device or is not in the state that `is_enabled` asks for."""
    source = _template_or_self(cib, primitive)
    template = None if source is primitive else source
    if not is_fence_device(cib, primitive):
        return None
    meta = _nvpair_values(primitive, template, "meta_attributes")
    if (_target_role(cib, primitive, meta) != "Stopped") != is_enabled:
        return None
    pairs = _nvpair_values(primitive, template, "instance_attributes")
    device_id = primitive.get("id", "")
    provides_values = (*find_possible_meta(cib, device_id, "provides"), pairs.get("provides", ""))
    return FenceDevice(
        id=device_id,
        agent=primitive.get("type") or source.get("type") or "",
        priority=parse_integer(meta.get("priority") or pairs.get("priority", "")) or 0,
        options={name: value for name, value in pairs.items() if name.startswith("pcmk_")},
        parameters=parameters_for_agent(pairs),
        hosts=_parse_hosts(pairs),
        banned_nodes=_banned_nodes(cib, device_id),
        provides_unfencing="unfencing" in map(str.lower, provides_values),
    )


def _nvpair_values(primitive: Element, template: Element | None, tag: str) -> dict[str, str]:
    values: dict[str, str] = {}
    for source in (primitive, template):
        for pair_set in ordered_sets(source, tag) if source is not None else ():
            for pair in pair_set.iterchildren("nvpair"):
                if pair.get("name") and pair.get("value") is not None:
                    values.setdefault(pair.get("name", ""), pair.get("value", ""))
    return values


def _target_role(cib: Cib, primitive: Element, meta: Mapping[str, str]) -> str:
    """Return the target-role of the primitive, or else of its group or clone, or else the default."""
    if "target-role" in meta:
        return meta["target-role"].capitalize()
    parent = primitive.getparent()
    while parent is not None and parent.tag in ("group", "clone", "master"):
        role = _nvpair_values(parent, None, "meta_attributes").get("target-role")
        if role is not None:
            return role.capitalize()
        parent = parent.getparent()
    defaults = cib.section("rsc_defaults")
    role = _nvpair_values(defaults, None, "meta_attributes").get("target-role") if defaults is not None else None
    return (role or "Started").capitalize()


def _parse_hosts(pairs: Mapping[str, str]) -> dict[str, str]:
    """Return the hosts from pcmk_host_map ("node:port;node:port") and pcmk_host_list ("node node")."""
    from_list = {node: node for node in node_names.parse_host_list(pairs.get("pcmk_host_list", ""))}
    from_map = node_names.parse_host_map(pairs.get("pcmk_host_map", ""))
    return from_map | {node: name for node, name in from_list.items() if node not in from_map}


def _banned_nodes(cib: Cib, device: str) -> frozenset[str]:
    """Return the nodes on which a location constraint without rules bans the device.

    The names are spelt as in the `nodes` section, whatever case the constraint uses.
    """
    constraints = cib.section("constraints")
    names = set()
    for location in constraints.iterchildren("rsc_location") if constraints is not None else ():
        if location.get("rsc") == device and location.get("node") and location.get("score", "").upper() == "-INFINITY":
            names.add(location.get("node", ""))
    if not names:
        return frozenset()
    nodes = cib.section("nodes")
    configured_names = [node.get("uname", "") for node in nodes.iterchildren("node")] if nodes is not None else []
    return frozenset(canonical_name(name, configured_names) for name in names)


def fencing_levels(cib: Cib, target: str, attributes: Mapping[str, str]) -> tuple[tuple[str, ...], ...]:
    """Return the fencing levels for `target`, lowest index first, or () if none apply. Each is the IDs of devices that
    must all succeed.

    As in Pacemaker, levels that name the node take precedence over those with a pattern, and those over levels with an
    attribute.
    """
    section = cib.section("fencing-topology")
    if section is None:
        return ()
    levels_by_rank: dict[int, dict[int, tuple[str, ...]]] = {}
    for level in section.iterchildren("fencing-level"):
        rank = _level_match_rank(level, target, attributes)
        index = parse_integer(level.get("index", "")) or 0
        if rank is None or not 1 <= index <= LEVEL_INDEX_MAX:
            continue
        devices = tuple(device for device in _SEPARATORS.split(level.get("devices", "")) if device)
        levels_by_rank.setdefault(rank, {}).setdefault(index, devices)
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
    configured_attributes: dict[str, str] = {}
    nodes = cib.section("nodes")
    for element in nodes.iterchildren("node") if nodes is not None else ():
        if element.get("uname") == node:
            configured_attributes |= _nvpair_values(element, None, "instance_attributes")
    return configured_attributes | status.transient_attributes(cib, node)


def nodes_running_device(cib: Cib, device: str) -> tuple[str, ...]:
    """Return the nodes on which the device's resource is started according to the history, in the order of the status
    section.
    """
    return tuple(node for node in status.node_names(cib) if _is_started(cib, node, device))


def is_device_starting(cib: Cib, device: str) -> bool:
    """Return whether the device's first start is pending, and no failure has been recorded for it."""
    states = (status.find_node_state(cib, node) for node in status.node_names(cib))
    records = [record for state in states for record in _operation_records(state, device)]
    has_failed = any((record.get("id") or "").endswith("_last_failure_0") for record in records)
    return not has_failed and any(
        record.get("operation") == "start" and record.get("op-status") == "-1" for record in records
    )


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
