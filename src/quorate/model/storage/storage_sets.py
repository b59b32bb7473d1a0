"""Reads the storage sets of a dual-controller storage cluster from the configuration.

A controller is one of the two nodes. A storage set is a RAID on disks that both controllers see, together with
everything on top of it. It is built from these resources:
- `ocf:heartbeat:makeRAID` with `set=` is the set itself.
- `ocf:heartbeat:makeRAID` with `controller=` claims the disks of a dead controller.
- `ocf:quorate:VolumeFront` is a volume that both controllers export.
- An NFS volume is a file system and its export, in one group.

The set's location constraints give its home (preferred) node and the network interfaces (ports) that it needs. This
module does not evaluate their rules, and only looks at the attributes that they test.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

import msgspec
from lxml import etree

from ..cib.document import element_xpath
from ..cib.resolved import ResolvedResource, Resolver
from ..values import score_or_zero

Element = etree._Element
# agent types
RAID_AGENT, VOLUME_FRONT_AGENT, PORT_AGENT, ETHMONITOR_AGENT = "makeRAID", "VolumeFront", "NetworkPort", "ethmonitor"
# More agent types. `NFS_STATE_AGENT` carries the NFS clients' open files and locks across a failover.
FILESYSTEM_AGENT, NFS_EXPORT_AGENT, NFS_STATE_AGENT = "Filesystem", "exportfs", "NfsClients"
VIRTUAL_IP_AGENTS = ("IPaddr2", "address")
MOVE_CONSTRAINT_PREFIX = "cli-"  # the id prefix of constraints from `crm resource move` and `ban`
_PROVIDERS = {
    RAID_AGENT: "heartbeat",
    VOLUME_FRONT_AGENT: "quorate",
    PORT_AGENT: "quorate",
    ETHMONITOR_AGENT: "heartbeat",
}
_PORT_ATTRIBUTE_PREFIXES = {
    PORT_AGENT: "port",
    ETHMONITOR_AGENT: "ethmonitor",
}  # the prefix of each agent's default attribute name
_CLONE_TAGS = ("clone", "master")


class IscsiVolume(msgspec.Struct, frozen=True, kw_only=True):
    """A volume of a storage set, exported over iSCSI."""

    name: str
    export_resource: str  # the id of the primitive that exports it
    clone: str = ""  # the id of the enclosing clone; "" if there is none
    serial: str = ""
    clients: tuple[str, ...] = ()  # the clients that may use it; empty for all
    user: str = ""  # the user name that they log in with; "" if no password is needed
    target_name: str = ""  # the name used for its iSCSI targets


class NfsShare(msgspec.Struct, frozen=True, kw_only=True):
    """A volume whose files are exported over NFS. `mount`, `export` and `group` are resource ids."""

    name: str
    directory: str
    mount: str
    export: str
    group: str
    clients: str = ""  # the clients that may mount it
    addresses: tuple[str, ...] = ()  # the group's virtual IP resources, which clients connect to
    nfs_state_resource: str = (
        ""  # the resource that carries open files and locks across a failover; "" if there is none
    )


class MonitoredPort(msgspec.Struct, frozen=True, kw_only=True):
    """A network interface that the cluster monitors."""

    interface: str
    attribute: str  # the node attribute that is 0 while the interface has no link
    monitor: str  # the id of the monitoring resource


class StorageSet(msgspec.Struct, frozen=True, kw_only=True):
    """A RAID set with its volumes."""

    name: str
    resource: str  # the id of its resource
    disks: tuple[str, ...] = ()
    journal: str = ""  # the device of its write cache
    home_node: str = ""  # the preferred node; "" if there is none
    ports: tuple[MonitoredPort, ...] = ()
    volumes: tuple[IscsiVolume, ...] = ()
    shares: tuple[NfsShare, ...] = ()

    @property
    def devices(self) -> tuple[str, ...]:
        return (*self.disks, self.journal) if self.journal else self.disks

    @property
    def exported_names(self) -> tuple[str, ...]:
        """Return the names of the volumes that clients can use."""
        return (*(volume.name for volume in self.volumes), *(volume.name for volume in self.shares))


class StorageLayout(msgspec.Struct, frozen=True, kw_only=True):
    """All storage sets of a configuration."""

    sets: tuple[StorageSet, ...] = ()
    disk_claim_resources: Mapping[str, str] = {}  # for each node, the resource that claims its disks when it is dead
    monitored_ports: tuple[MonitoredPort, ...] = ()  # all monitored ports

    def find_set(self, name: str) -> StorageSet | None:
        """Return the set with this name or resource id, or None."""
        return next(
            (storage_set for storage_set in self.sets if name in (storage_set.name, storage_set.resource)), None
        )


# This query leaves out the ordinary services, of which there may be thousands.
_AGENT_TEST = " or ".join(f"@type='{agent_type}'" for agent_type in _PROVIDERS)
_possible_parts = element_xpath(f"configuration/resources/descendant::primitive[@template or {_AGENT_TEST}]")


def storage_of(root: Element) -> StorageLayout:
    """Return the storage sets that the `cib` element `root` describes. The result is empty if there are none."""
    resolver = Resolver(root)
    primitives = [resolver.resource(element) for element in _possible_parts(root)]
    if not primitives:
        return StorageLayout()
    raids = [(primitive.id, primitive.parameters()) for primitive in primitives if _has_agent(primitive, RAID_AGENT)]
    volumes = list(_find_volumes(primitives))
    ports = _ports(primitives)
    locations = [
        location
        for location in root.iterfind("configuration/constraints/rsc_location")
        if not location.get("id", "").startswith(MOVE_CONSTRAINT_PREFIX)
    ]
    return StorageLayout(
        sets=tuple(
            StorageSet(
                name=parameters["set"],
                resource=resource,
                disks=tuple(parameters.get("disks", "").replace(",", " ").split()),
                journal=parameters.get("journal", ""),
                home_node=_home_node([location for location in locations if _applies_to(location, resource)]),
                ports=_required_ports([location for location in locations if _applies_to(location, resource)], ports),
                volumes=tuple(volume for owner, volume in volumes if owner == parameters["set"]),
                shares=tuple(_shares(resolver, parameters["set"])),
            )
            for resource, parameters in raids
            if parameters.get("set")
        ),
        disk_claim_resources={
            parameters["controller"]: resource
            for resource, parameters in raids
            if parameters.get("controller") and not parameters.get("set")
        },
        monitored_ports=tuple(ports.values()),
    )


def _has_agent(primitive: ResolvedResource, agent_type: str) -> bool:
    return primitive.agent == f"ocf:{_PROVIDERS[agent_type]}:{agent_type}"


def _find_volumes(primitives: list[ResolvedResource]) -> Iterator[tuple[str, IscsiVolume]]:
    """Yield each volume together with the name of its set."""
    for primitive in primitives:
        if _has_agent(primitive, VOLUME_FRONT_AGENT):
            parameters = primitive.parameters()
            clone = next((ancestor.get("id", "") for ancestor in primitive.xml.iterancestors(*_CLONE_TAGS)), "")
            name = parameters.get("volume", "")
            yield (
                parameters.get("set", ""),
                IscsiVolume(
                    name=name,
                    export_resource=primitive.id,
                    clone=clone,
                    serial=parameters.get("serial", ""),
                    user=parameters.get("user", ""),
                    clients=tuple(parameters.get("clients", "").replace(",", " ").split()),
                    target_name=parameters.get("known_as") or f"{parameters.get('set', '')}-{name}",
                ),
            )


def _shares(resolver: Resolver, set_name: str) -> Iterator[NfsShare]:
    """Yield the file systems on the set's volume group whose directories are exported over NFS."""
    prefixes = (f"/dev/mapper/v{set_name}-", f"/dev/v{set_name}/")
    for group in resolver.root.iterfind("configuration/resources//group"):
        members = [
            (primitive.id, primitive.agent_type, primitive.parameters())
            for primitive in map(resolver.resource, group.iterchildren("primitive"))
        ]
        exports = {
            parameters.get("directory", ""): (id, parameters.get("clientspec", ""))
            for id, kind, parameters in members
            if kind == NFS_EXPORT_AGENT
        }
        addresses = tuple(id for id, kind, _ in members if kind in VIRTUAL_IP_AGENTS)
        nfs_state_resource = next((id for id, kind, _ in members if kind == NFS_STATE_AGENT), "")
        for id, kind, parameters in members:
            device, directory = parameters.get("device", ""), parameters.get("directory", "")
            if kind == FILESYSTEM_AGENT and device.startswith(prefixes) and directory in exports:
                volume = device.removeprefix(prefixes[0]).removeprefix(prefixes[1]).replace("--", "-")
                export, clients = exports[directory]
                yield NfsShare(
                    name=volume,
                    directory=directory,
                    mount=id,
                    export=export,
                    group=group.get("id") or "",
                    clients=clients,
                    addresses=addresses,
                    nfs_state_resource=nfs_state_resource,
                )


def _ports(primitives: list[ResolvedResource]) -> dict[str, MonitoredPort]:
    """Return the monitored ports, by node attribute."""
    ports: dict[str, MonitoredPort] = {}
    for primitive in primitives:
        if prefix := next(
            (
                default_prefix
                for kind, default_prefix in _PORT_ATTRIBUTE_PREFIXES.items()
                if _has_agent(primitive, kind)
            ),
            "",
        ):
            parameters = primitive.parameters()
            interface = parameters.get("interface", "")
            attribute = parameters.get("name") or f"{prefix}-{interface}"
            ports[attribute] = MonitoredPort(interface=interface, attribute=attribute, monitor=primitive.id)
    return ports


def _applies_to(location: Element, resource: str) -> bool:
    return location.get("rsc") == resource or any(
        reference.get("id") == resource for reference in location.iter("resource_ref")
    )


def _home_node(locations: list[Element]) -> str:
    """Return the node with the highest positive score, from a plain location constraint or a rule on the node name."""
    preferences = [
        (score_or_zero(location.get("score") or "0"), location.get("node") or "")
        for location in locations
        if location.get("node")
    ]
    for rule in (rule for location in locations for rule in location.iterchildren("rule")):
        expressions = list(rule.iter("expression"))
        if len(expressions) == 1 and (expressions[0].get("attribute"), expressions[0].get("operation")) == (
            "#uname",
            "eq",
        ):
            preferences.append((score_or_zero(rule.get("score") or "0"), expressions[0].get("value") or ""))
    best_score = max((value for value, _ in preferences), default=0)
    return next(node for value, node in preferences if value == best_score) if best_score > 0 else ""


def _required_ports(locations: list[Element], ports: Mapping[str, MonitoredPort]) -> tuple[MonitoredPort, ...]:
    names = [expression.get("attribute") or "" for location in locations for expression in location.iter("expression")]
    return tuple(ports[name] for name in dict.fromkeys(names) if name in ports)


def iscsi_name(text: str) -> str:
    """Return the text in the form allowed in an iSCSI name (RFC 3722).

    Initiators write names in lower case, and LIO compares target names exactly.
    """
    return text.lower().replace("_", "-")
