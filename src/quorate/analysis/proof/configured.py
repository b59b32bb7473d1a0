"""Extracts from the CIB what `quorate prove` needs to know about services, fence devices, remote nodes and guests.

`quorate prove` simulates faults on a cluster's own configuration. A *service* here is any primitive other than a fence
device or a remote connection.
"""

from __future__ import annotations

import enum
from collections.abc import Iterable, Iterator, Sequence

import msgspec

from quorate.core.doctor.fencing import is_single_target
from quorate.core.doctor.operation_timeouts import default_timeout_ms, timeout_of
from quorate.core.quorum.stop_timeouts import operations_of
from quorate.model.addresses.parameters import parse_stock_parameters
from quorate.model.addresses.reports import ADDRESS_AGENT, STOCK_ADDRESS_AGENTS
from quorate.model.cib import Cib, bundles
from quorate.model.cib.document import Element
from quorate.model.cib.nvpairs import ordered_sets, pair_value
from quorate.model.cib.overlap import overlap_declarations
from quorate.model.cib.recovery import is_monitored_on_event
from quorate.model.cib.remotes import CONNECTION_AGENT, GUEST
from quorate.model.fencing.devices import FenceDevice
from quorate.model.patterns import lazy_pattern
from quorate.model.time import parse_interval_ms
from quorate.model.values import is_true, parse_digits

_CLONE_TAGS = ("clone", "master")
# A node can notice a failure at once through an event: the exit of a process, or the removal of an address or a mount.
# These agents raise no event, so only the next monitor notices their failure. They have no process, address or mount of
# their own, or another daemon starts their processes.
AGENTS_WITHOUT_EVENTS = frozenset((
    "Dummy", "Stateful", "Delay", "ping", "pingd", "SysInfo", "SystemHealth", "HealthCPU", "HealthIOWait", "HealthSMART", "attribute",
    "docker", "VirtualDomain", "LVM", "LVM-activate", "drbd", "mdraid", "Raid1", "makeRAID", "iSCSITarget", "iSCSILogicalUnit", "exportfs",
    "nfsserver", "Route", "MailTo", "symlink",
))  # fmt: skip
_SERVER_PATTERN = lazy_pattern(r"//([^/]+)/|([^/:]+):/")  # //server/share, server:/directory


class ServingMode(enum.Enum):
    """The condition under which a service counts as serving."""

    SINGLE_INSTANCE = "one"  # one instance in the cluster
    PROMOTED = "promoted"  # one of the instances is promoted
    ANY_INSTANCE = "many"  # any of the instances


class PingResource(msgspec.Struct, frozen=True, kw_only=True):
    """A ping resource. It sets `attribute` of its node to `weight` times the number of `hosts` that answer."""

    hosts: tuple[str, ...]
    attribute: str
    weight: int


class ConfiguredService(msgspec.Struct, frozen=True, kw_only=True):
    """A primitive that is not a fence device."""

    id: str
    top_level_id: str  # the id of its top-level resource, which may be itself
    agent: str
    serving_mode: ServingMode
    monitor_interval_ms: int  # the monitor interval of a serving instance; 0: it has no monitor
    promoted_max: int = 1
    required_hosts: tuple[str, ...] = ()  # external hosts without which it cannot work
    ping: PingResource | None = None
    check_attribute: str = ""  # the node attribute in which it reports that a check passes (1) or fails (0)
    # A process exit or a similar event triggers its monitor at once (`monitor-on-event`).
    monitors_on_event: bool = True
    is_harmless: bool = False  # two copies of it are no violation
    ip: str = ""  # the virtual IP that it adds, unless it is cloned

    @property
    def is_builtin_address(self) -> bool:
        """Return whether it is an `ocf:quorate:address`, whose actions the manager executes itself."""
        return bool(self.ip) and self.agent == "address"

    @property
    def is_failure_notified(self) -> bool:
        """Return whether the node learns of the service's death at once, without waiting for the next monitor."""
        return self.monitors_on_event and self.agent not in AGENTS_WITHOUT_EVENTS


def read_services(cib: Cib) -> tuple[ConfiguredService, ...]:
    """Return all services, in configuration order."""
    resources = cib.section("resources")
    return tuple(_iter_services(cib, resources)) if resources is not None else ()


def _iter_services(cib: Cib, resources: Element) -> Iterator[ConfiguredService]:
    overlaps = overlap_declarations(cib.root)
    for primitive in resources.iter("primitive"):
        agent_definition = template_of(cib, primitive)
        if (primitive.get("class") or agent_definition.get("class")) == "stonith":
            continue
        # The connection to a remote node is not a service.
        if (primitive.get("provider"), primitive.get("type")) == CONNECTION_AGENT[1:]:
            continue
        ancestry = [primitive, *(ancestor for ancestor in primitive.iterancestors("group", "bundle", *_CLONE_TAGS))]
        clone = next((element for element in ancestry if element.tag in _CLONE_TAGS), None)
        mode = ServingMode.SINGLE_INSTANCE
        if clone is not None:
            is_promotable = clone.tag == "master" or is_true(meta_attribute(cib, clone, "promotable"), False)
            mode = ServingMode.PROMOTED if is_promotable else ServingMode.ANY_INSTANCE
        promoted_max = _promoted_max(cib, clone)
        if ancestry[-1].tag == "bundle":
            promoted_max = bundles.promoted_max(ancestry[-1])
            mode = (
                ServingMode.PROMOTED
                if promoted_max
                else ServingMode.ANY_INSTANCE
                if len(bundles.nodes_of(ancestry[-1])) > 1
                else ServingMode.SINGLE_INSTANCE
            )
        agent = primitive.get("type") or agent_definition.get("type") or ""
        yield ConfiguredService(
            id=primitive.get("id", ""),
            top_level_id=ancestry[-1].get("id", ""),
            agent=agent,
            serving_mode=mode,
            monitor_interval_ms=shortest_monitor_interval_ms(cib, primitive, is_promoted=mode is ServingMode.PROMOTED),
            required_hosts=_required_hosts(cib, primitive, agent),
            promoted_max=promoted_max,
            ping=_ping_resource(cib, primitive, agent),
            check_attribute=_check_attribute(cib, primitive, agent),
            monitors_on_event=is_monitored_on_event(cib, primitive.get("id", "")),
            is_harmless=overlaps.is_harmless(primitive.get("id", "")),
            ip=_virtual_ip(cib, primitive) if ancestry[-1].tag in ("primitive", "group") else "",
        )


def _virtual_ip(cib: Cib, primitive: Element) -> str:
    source = template_of(cib, primitive)
    agent = f"{source.get('class')}:{source.get('provider', 'heartbeat')}:{source.get('type')}"
    if agent != ADDRESS_AGENT and agent not in STOCK_ADDRESS_AGENTS:
        return ""
    parameters = parse_stock_parameters({"ip": parameter(cib, primitive, "ip") or ""})
    return "" if parameters is None else parameters.ip


def _promoted_max(cib: Cib, clone: Element | None) -> int:
    texts = (
        [meta_attribute(cib, clone, name) or "" for name in ("promoted-max", "master-max")] if clone is not None else []
    )
    return next((parse_digits(text) for text in texts if text.isdecimal()), 1)


def template_of(cib: Cib, primitive: Element) -> Element:
    """Return the element that defines the primitive's agent: its template, or else the primitive itself."""
    template = cib.find_id(primitive.get("template") or "")
    return primitive if template is None else template


def meta_attribute(cib: Cib, element: Element, name: str) -> str | None:
    """Return a meta attribute of a resource or of its template."""
    return _nvpair_value(cib, element, "meta_attributes", name)


def parameter(cib: Cib, element: Element, name: str) -> str | None:
    return _nvpair_value(cib, element, "instance_attributes", name)


def _nvpair_value(cib: Cib, element: Element, set_tag: str, name: str) -> str | None:
    value = pair_value(ordered_sets(element, set_tag), name)
    return value if value is not None else pair_value(ordered_sets(template_of(cib, element), set_tag), name)


def shortest_monitor_interval_ms(cib: Cib, primitive: Element, *, is_promoted: bool = False) -> int:
    """Return the shortest monitor interval of an instance, or 0 if it has no monitor. A promoted instance has its own
    monitors.
    """
    intervals = [
        parse_interval_ms(operation.get("interval"), 0) or 0
        for operation in operations_of(cib, primitive)
        if operation.get("name") == "monitor"
        and is_true(operation.get("enabled"), True)
        and operation.get("role") != "Stopped"
        and (operation.get("role") in ("Promoted", "Master")) is is_promoted
    ]
    return min((interval for interval in intervals if interval > 0), default=0)


def _required_hosts(cib: Cib, primitive: Element, agent: str) -> tuple[str, ...]:
    """Return the servers of a network file system or network disk."""
    if agent == "Filesystem":
        device = parameter(cib, primitive, "device") or ""
        match = _SERVER_PATTERN.match(device)
        return (match[1] or match[2],) if match is not None else ()
    portal = parameter(cib, primitive, "portal") if agent == "iscsi" else None
    return (portal.partition(":")[0],) if portal else ()


def operation_timeout_ms(cib: Cib, resource: str, operation: str) -> int:
    """Return the timeout of an action: its own, or else the default."""
    primitive = cib.find_id(resource)
    operations = operations_of(cib, primitive) if primitive is not None else ()
    return timeout_of(next((op for op in operations if op.get("name") == operation), None), default_timeout_ms(cib))


def on_fail_policy(cib: Cib, resource: str, operation: str) -> str:
    """Return the `on-fail` of an operation, or "" if it is not set."""
    primitive = cib.find_id(resource)
    operations = operations_of(cib, primitive) if primitive is not None else ()
    return next((op.get("on-fail", "") for op in operations if op.get("name") == operation), "")


def longest_failure_timeout_ms(cib: Cib) -> int:
    """Return the longest `failure-timeout` of all resources."""
    pairs = cib.configuration.iter("nvpair")
    return max(
        (parse_interval_ms(pair.get("value"), 0) or 0 for pair in pairs if pair.get("name") == "failure-timeout"),
        default=0,
    )


def _ping_resource(cib: Cib, primitive: Element, agent: str) -> PingResource | None:
    if agent not in ("ping", "pingd"):
        return None
    weight = parameter(cib, primitive, "multiplier") or "1"
    return PingResource(
        hosts=tuple((parameter(cib, primitive, "host_list") or "").split()),
        attribute=parameter(cib, primitive, "name") or "pingd",
        weight=parse_digits(weight) if weight.isdecimal() else 1,
    )


def _check_attribute(cib: Cib, primitive: Element, agent: str) -> str:
    if agent == "NetworkPort":
        return parameter(cib, primitive, "name") or f"port-{parameter(cib, primitive, 'interface')}"
    return (parameter(cib, primitive, "name") or "") if agent == "check" else ""


def machines_by_device(devices: Iterable[FenceDevice], node_names: Sequence[str]) -> dict[str, str]:
    """Map each fence device that controls a single machine, such as a BMC, to that machine.

    Such a device cuts that machine's power whatever the target is, and whatever its host list says. If the
    configuration does not reveal a device's machine, the device is assigned to a machine that no other device controls.
    """
    single_target_devices = [device for device in devices if is_single_target(device)]
    known_machines = {device.id: name for device in single_target_devices if (name := machine_of(device, node_names))}
    unassigned_nodes = [name for name in node_names if name not in known_machines.values()]
    unidentified_devices = [device.id for device in single_target_devices if device.id not in known_machines]
    return known_machines | {
        device: unassigned_nodes[number % len(unassigned_nodes)] if unassigned_nodes else node_names[0]
        for number, device in enumerate(unidentified_devices)
    }


def machine_of(device: FenceDevice, node_names: Sequence[str]) -> str:
    """Return the machine that a fence device controls, or "".

    It is inferred from the host list, from a ban that keeps the device off that node, or from the device's name.
    """
    listed_nodes = [name for name in node_names if name in device.hosts]
    banned_nodes = [name for name in node_names if name in device.banned_nodes]
    if len(listed_nodes) == 1 or len(banned_nodes) == 1:
        return listed_nodes[0] if len(listed_nodes) == 1 else banned_nodes[0]
    nodes_in_device_id = [name for name in sorted(node_names, key=len, reverse=True) if name in device.id]
    return next(iter(nodes_in_device_id or listed_nodes), "")


def services_by_container(cib: Cib) -> dict[str, str]:
    """Map each container of a bundle to the service inside it."""
    bundled_primitives = (
        (bundle, primitive)
        for bundle in bundles.with_primitive(cib.configuration)
        for primitive in bundle.iterchildren("primitive")
    )
    return {
        name: primitive.get("id", "")
        for bundle, primitive in bundled_primitives
        for name in bundles.containers_of(bundle)
    }


def guest_names_by_service(cib: Cib) -> dict[str, str]:
    """Map each service that provides a guest node to the guest's name."""
    resources = cib.section("resources")
    guest_names = {
        primitive.get("id") or "": meta_attribute(cib, primitive, GUEST)
        for primitive in (resources.iter("primitive") if resources is not None else ())
    }
    return {service: name for service, name in guest_names.items() if name}
