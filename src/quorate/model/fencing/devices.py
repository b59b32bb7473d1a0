"""Read the fence devices from the configuration: which exist, which nodes each can fence, and with which parameters.

This module implements pcmk_host_map, pcmk_host_list, pcmk_host_check, pcmk_host_argument, pcmk_ACTION_action,
pcmk_ACTION_timeout, pcmk_ACTION_retries, pcmk_delay_base and pcmk_delay_max, the levels of fencing-topology, and the
parts of an agent's metadata that fencing needs. `core/fencing` decides which node runs a device, and when.

Source: Pacemaker Explained, "Fencing" (special device options, topology); the Fence Agent API for metadata.
"""

from __future__ import annotations

import enum
import re
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

import msgspec

from quorate.model.agents import parse_metadata
from quorate.model.agents.error_output import candidate_lines, likeliest_cause
from quorate.model.cib import Cib, node_names, status
from quorate.model.cib.document import element_xpath
from quorate.model.cib.meta import find_possible_meta
from quorate.model.cib.nvpairs import ordered_sets
from quorate.model.node_names import ByNodeName, canonical_name, is_same_name
from quorate.model.patterns import lazy_pattern
from quorate.model.posix import PatternError, compile_pattern
from quorate.model.sentences import Sentence, say
from quorate.model.time import parse_interval_ms
from quorate.model.values import parse_digits, parse_integer

if TYPE_CHECKING:
    from quorate.model.cib.document import Element

RETRIES_DEFAULT = 2  # The total number of attempts of an action, as in Pacemaker.
CHECK_TIMEOUT_MS = 20_000  # The timeout of list and status, which is Pacemaker's default action timeout.
LEVEL_INDEX_MAX = 9
# The library of fence-agents prints this for a wrong password, a wrong address and a missing program alike.
_GENERIC_ERROR = "Unable to obtain correct plug status or plug is not available"
DELAY_OPTIONS = ("pcmk_delay_base", "pcmk_delay_max")
_SEPARATORS = lazy_pattern(r"[\s,;]+")


class HostCheck(enum.Enum):
    """How to determine whether a device can fence a node (pcmk_host_check)."""

    STATIC = "static-list"
    DYNAMIC = "dynamic-list"
    STATUS = "status"
    NONE = "none"


class AgentCapabilities(msgspec.Struct, frozen=True, kw_only=True):
    """The parts of a fence agent's metadata that fencing needs."""

    # Empty if the metadata is unknown; the usual actions are then assumed.
    actions: frozenset[str] = frozenset()
    port_parameter: str = "port"
    # `on` is run by the target itself (unfencing).
    unfences_on_target: bool = msgspec.field(default=False, name="on_target")
    unfences_on_join: bool = msgspec.field(default=False, name="automatic")  # `on` is run when a node joins.
    takes_boot_id: bool = False  # The agent accepts the boot ID of the target.

    def supports(self, action: str) -> bool:
        return not self.actions or action in self.actions

    @property
    def restores_power(self) -> bool:
        """Whether the agent's `on` is known to restore power.

        On a storage device, `on` gives the disk back to a node that may still be running. So this is False for an agent
        that unfences, and also while the metadata is unknown.
        """
        return "on" in self.actions and not self.unfences_on_join and not self.unfences_on_target


UNKNOWN_AGENT = AgentCapabilities()


class FenceDevice(msgspec.Struct, frozen=True, kw_only=True):
    """A primitive of the class stonith."""

    id: str
    agent: str
    priority: int
    options: Mapping[str, str]  # The pcmk_* parameters.
    parameters: Mapping[str, str]  # The agent's own parameters.
    # For each node, the name or port by which the device knows it.
    hosts: Mapping[str, str] = msgspec.field(default_factory=dict)
    # The nodes that may not run the device.
    banned_nodes: frozenset[str] = msgspec.field(default=frozenset(), name="banned")
    # Set only for a virtual device, which stands for the target's self-fencing (`core/fencing/watchdog_fencing`): no
    # agent is run, and the fencing succeeds after this time.
    self_fence_wait_ms: int = msgspec.field(default=0, name="wait_ms")
    provides_unfencing: bool = False  # The configuration says `provides=unfencing`.

    def __post_init__(self) -> None:
        # `ByNodeName` is a dict that ignores the case of node names.
        msgspec.structs.force_setattr(self, "hosts", ByNodeName(self.hosts))

    def host_check(self, capabilities: AgentCapabilities) -> HostCheck:
        """Return how to determine whether the device can fence a node.

        `pcmk_host_check` decides if it is set. Otherwise a configured host list is used, or else the best method that
        the agent supports.
        """
        if self.self_fence_wait_ms:
            return HostCheck.STATIC if self.hosts else HostCheck.NONE
        configured_check = self.options.get("pcmk_host_check", "")
        for check in HostCheck:
            if configured_check == check.value:
                return check
        if self.hosts:
            return HostCheck.STATIC
        if not capabilities.actions:
            return HostCheck.DYNAMIC
        if "list" in capabilities.actions or "list-status" in capabilities.actions:
            return HostCheck.DYNAMIC
        return HostCheck.STATUS if "status" in capabilities.actions else HostCheck.NONE

    def excludes_node(self, node: str, capabilities: AgentCapabilities) -> bool:
        """Return whether the device's static host list rules out fencing the node."""
        return self.host_check(capabilities) is HostCheck.STATIC and node not in self.hosts

    def restores_power(self, capabilities: AgentCapabilities) -> bool:
        """Return whether a reboot may end with this device's `on`."""
        stays_off = bool(self.self_fence_wait_ms) or self.action_name("reboot") == "off"
        return capabilities.restores_power and not self.provides_unfencing and not stays_off

    def node_alias(self, node: str) -> str:
        """Return the name or port by which the device knows a node."""
        return self.hosts.get(node, node)

    def action_name(self, action: str) -> str:
        """Return the action that is sent to the agent for `action` (pcmk_reboot_action and the like)."""
        return self.options.get(f"pcmk_{action}_action", action)

    def action_timeout_ms(self, action: str, default_ms: int) -> int:
        value = parse_interval_ms(self.options.get(f"pcmk_{action}_timeout"), default_ms)
        return default_ms if not value or value < 0 else value

    def attempt_count(self, action: str) -> int:
        text = self.options.get(f"pcmk_{action}_retries", "")
        return max(1, min(10, parse_digits(text))) if text.isdecimal() else RETRIES_DEFAULT

    @property
    def action_limit(self) -> int:
        """Return how many actions one node may run on the device at once (pcmk_action_limit), or 0 for no limit."""
        limit = _parse_int(self.options.get("pcmk_action_limit"), 1)
        return 0 if limit < 0 else max(1, limit)

    @property
    def has_delay(self) -> bool:
        """Return whether the device has a fencing delay, which prevents two nodes from fencing each other."""
        return any(self.options.get(name, "").strip() not in ("", "0", "0s") for name in DELAY_OPTIONS)

    def delay_bounds_ms(self, node: str) -> tuple[int, int]:
        """Return the minimum and maximum delay before this device fences `node`."""
        base = _delay_ms(self.options.get("pcmk_delay_base"), node)
        maximum = _delay_ms(self.options.get("pcmk_delay_max"), node)
        return base, max(base, maximum)

    def agent_parameters(
        self, capabilities: AgentCapabilities, action: str, node: str | None, node_id: int, boot_id: str = ""
    ) -> dict[str, str]:
        """Return everything that is passed on the agent's standard input, including the action."""
        parameters = dict(self.parameters)
        parameters["action"] = self.action_name(action)
        if node is not None:
            parameters["nodename"] = node
            if node_id:
                parameters["nodeid"] = str(node_id)
            if boot_id and capabilities.takes_boot_id:
                parameters["boot_id"] = boot_id
            argument = self.options.get("pcmk_host_argument", "")
            if argument != "none" and (argument or capabilities.port_parameter):
                name = argument or capabilities.port_parameter
                # A fixed `port=` means that the device is for one node, so it is not overridden.
                if self.parameters.get(name, "dynamic").lower() == "dynamic":
                    parameters[name] = self.node_alias(node)
        return parameters


def failure_reason(error_output: str) -> str:
    """Return why a fence agent failed, in one line, or "" if its output does not say."""
    reason = likeliest_cause(error_output)
    if reason != _GENERIC_ERROR:
        return reason
    details = [line for line in candidate_lines(error_output)[1] if "error" in line.lower()]
    return f"{reason}: {details[-1]}" if details else f"{reason}; with verbose=1 the agent says why"


def timeout_message(action: str, timeout_ms: int, error_output: str = "") -> Sentence:
    """Return the message for a fence agent that was killed at its timeout. It names the option that gives the agent
    more time.
    """
    reason, option, seconds = failure_reason(error_output), f"pcmk_{action}_timeout", f"{timeout_ms / 1000:g}"
    if reason:
        return say("reasons.late-after-why", seconds=seconds, why=reason, option=option)
    return say("reasons.late-after", seconds=seconds, option=option)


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


def is_cluster_parameter(name: str) -> bool:
    """Return whether a parameter is read by the cluster itself, and is unknown to the agent."""
    return name.startswith("pcmk_") or name in ("provides", "stonith-timeout")


def parameters_for_agent(pairs: Mapping[str, str]) -> dict[str, str]:
    """Return the parameters that are passed to the agent. The action is added at each call."""
    return {
        name: value
        for name, value in pairs.items()
        if not is_cluster_parameter(name)
        and not name.startswith("CRM_meta_")
        and name not in ("crm_feature_set", "action", "priority")
    }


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
        priority=_parse_int(meta.get("priority") or pairs.get("priority")),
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


def _delay_ms(text: str | None, node: str) -> int:
    """Return a node's delay from a single value for all nodes, or from a map such as "n1:5s;n2:0s"."""
    if not text:
        return 0
    if ":" in text:
        for part in re.split(r"[\s;]+", text):
            name, _, value = part.partition(":")
            if is_same_name(name, node):
                return max(0, parse_interval_ms(value, 0) or 0)
        return 0
    return max(0, parse_interval_ms(text, 0) or 0)


def _parse_int(text: str | None, default: int = 0) -> int:
    value = parse_integer(text or "")
    return default if value is None else value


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
        index = _parse_int(level.get("index"))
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
        call = _parse_int(record.get("call-id"))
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


def parse_agent_capabilities(xml: bytes, agent: str) -> AgentCapabilities:
    """Parse the relevant parts of a fence agent's metadata. Raises AgentError if it cannot be read."""
    metadata = parse_metadata(xml, agent)
    port = next((name for name in ("port", "plug") if metadata.parameter(name) is not None), "")
    on_action = metadata.action("on")
    return AgentCapabilities(
        actions=frozenset(action.name for action in metadata.actions),
        port_parameter=port,
        unfences_on_target=on_action is not None and on_action.on_target,
        unfences_on_join=metadata.requires_unfencing,
        takes_boot_id=metadata.parameter("boot_id") is not None,
    )
