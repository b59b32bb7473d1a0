"""The storage sets of two controllers, as a configuration describes them.

A set is a RAID on disks that both controllers see, with all above it. Three agents make one: `ocf:heartbeat:makeRAID` with `set=` is the
set and with `controller=` the claim to a dead controller's disks, `ocf:quorate:VolumeFront` is a volume that both export. A volume with
files for NFS is a file system and its export, in one group. Where the set belongs and which ports it needs is in its location constraints.
Only what is written is read here, rules as to their attribute alone.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

import msgspec
from lxml import etree

from .cib.nvpairs import written_parameters
from .values import score

Element = etree._Element
RAID, FRONT, PORT, ETHMONITOR, MIRROR = "makeRAID", "VolumeFront", "NetworkPort", "ethmonitor", "drbd"  # agents' types
MOUNT, NFS_EXPORT, NFS_KEEPER, ADDRESS = "Filesystem", "exportfs", "NfsClients", "IPaddr2"
MOVE = "cli-"  # ids of the constraints that `crm resource move` and `ban` make
_PROVIDERS = {RAID: "heartbeat", FRONT: "quorate", PORT: "quorate", ETHMONITOR: "heartbeat"}
_ATTRIBUTES = {PORT: "port", ETHMONITOR: "ethmonitor"}  # what they begin with, if they are not named
_CLONES = ("clone", "master")


class Volume(msgspec.Struct, frozen=True, kw_only=True):
    """A volume of a storage set. `front`: the primitive; `clone`: what it is in ("" for one that was left alone). `clients`: who may use
    it, nothing for all; `user`: as whom they log in, "" for no password. `known_as`: what its iSCSI targets are called."""

    name: str
    front: str
    clone: str = ""
    serial: str = ""
    clients: tuple[str, ...] = ()
    user: str = ""
    known_as: str = ""


class Share(msgspec.Struct, frozen=True, kw_only=True):
    """A volume whose files clients reach by NFS. `mount`, `export`, `group`: ids of resources. `clients`: who may mount it.
    `addresses`: resources of the group that clients connect to. `keeper`: the one that takes open files and locks along, "" none."""

    name: str
    directory: str
    mount: str
    export: str
    group: str
    clients: str = ""
    addresses: tuple[str, ...] = ()
    keeper: str = ""


class Port(msgspec.Struct, frozen=True, kw_only=True):
    """A network interface that the cluster monitors. `attribute`: of a node; it is 0 there while the interface has no link."""

    interface: str
    attribute: str
    monitor: str


class StorageSet(msgspec.Struct, frozen=True, kw_only=True):
    """A RAID set with its volumes. `resource`: its id. `home`: a node, "" if it has none. `journal`: the device of its write cache."""

    name: str
    resource: str
    disks: tuple[str, ...] = ()
    journal: str = ""
    home: str = ""
    ports: tuple[Port, ...] = ()
    volumes: tuple[Volume, ...] = ()
    shares: tuple[Share, ...] = ()

    @property
    def devices(self) -> tuple[str, ...]:
        return (*self.disks, self.journal) if self.journal else self.disks

    @property
    def exported(self) -> tuple[str, ...]:
        """Names of the volumes that clients can use."""
        return (*(each.name for each in self.volumes), *(each.name for each in self.shares))


class Storage(msgspec.Struct, frozen=True, kw_only=True):
    """All storage sets of a configuration. `controllers`: node -> the resource that claims its disks when it is dead. `monitored`: all
    ports that are looked after."""

    sets: tuple[StorageSet, ...] = ()
    controllers: Mapping[str, str] = {}
    monitored: tuple[Port, ...] = ()

    def named(self, name: str) -> StorageSet | None:
        """The set with this name, or with a resource of this name."""
        return next((each for each in self.sets if name in (each.name, each.resource)), None)


def storage_of(root: Element) -> Storage:
    """The storage sets that a configuration describes. `root`: the element `cib`. Nothing where there is no storage set."""
    primitives = list(root.iterfind("configuration/resources//primitive"))
    if not any(each.get("type") in (RAID, *_ATTRIBUTES) or each.get("template") for each in primitives):
        return Storage()
    templates = {each.get("id"): each for each in root.iterfind("configuration/resources/template")}
    found = [(each, templates.get(each.get("template"))) for each in primitives]
    raids = [
        (each.get("id", ""), written_parameters(each, template))
        for each, template in found
        if is_agent(each, template, RAID)
    ]
    volumes = list(_volumes(found))
    ports = _ports(found)
    locations = [
        each
        for each in root.iterfind("configuration/constraints/rsc_location")
        if not each.get("id", "").startswith(MOVE)
    ]
    return Storage(
        sets=tuple(
            StorageSet(
                name=given["set"],
                resource=resource,
                disks=tuple(given.get("disks", "").replace(",", " ").split()),
                journal=given.get("journal", ""),
                home=_home([each for each in locations if _is_about(each, resource)]),
                ports=_needed([each for each in locations if _is_about(each, resource)], ports),
                volumes=tuple(volume for owner, volume in volumes if owner == given["set"]),
                shares=tuple(_shares(root, given["set"])),
            )
            for resource, given in raids
            if given.get("set")
        ),
        controllers={
            given["controller"]: resource
            for resource, given in raids
            if given.get("controller") and not given.get("set")
        },
        monitored=tuple(ports.values()),
    )


def is_agent(primitive: Element, template: Element | None, kind: str) -> bool:
    source = primitive if template is None else template
    return (source.get("class"), source.get("provider"), source.get("type")) == ("ocf", _PROVIDERS[kind], kind)


def _volumes(found: list[tuple[Element, Element | None]]) -> Iterator[tuple[str, Volume]]:
    for primitive, template in found:
        if is_agent(primitive, template, FRONT):
            given = written_parameters(primitive, template)
            clone = next((each.get("id", "") for each in primitive.iterancestors(*_CLONES)), "")
            name = given.get("volume", "")
            yield (
                given.get("set", ""),
                Volume(
                    name=name,
                    front=primitive.get("id", ""),
                    clone=clone,
                    serial=given.get("serial", ""),
                    user=given.get("user", ""),
                    clients=tuple(given.get("clients", "").replace(",", " ").split()),
                    known_as=given.get("known_as") or f"{given.get('set', '')}-{name}",
                ),
            )


def _shares(root: Element, name: str) -> Iterator[Share]:
    """File systems on the set's volume group, each with the export of its directory."""
    begins = (f"/dev/mapper/v{name}-", f"/dev/v{name}/")
    for group in root.iterfind("configuration/resources//group"):
        inside = [
            (each.get("id") or "", each.get("type"), written_parameters(each))
            for each in group.iterchildren("primitive")
        ]
        exports = {
            given.get("directory", ""): (id, given.get("clientspec", ""))
            for id, kind, given in inside
            if kind == NFS_EXPORT
        }
        addresses = tuple(id for id, kind, _ in inside if kind == ADDRESS)
        keeper = next((id for id, kind, _ in inside if kind == NFS_KEEPER), "")
        for id, kind, given in inside:
            device, directory = given.get("device", ""), given.get("directory", "")
            if kind == MOUNT and device.startswith(begins) and directory in exports:
                volume = device.removeprefix(begins[0]).removeprefix(begins[1]).replace("--", "-")
                export, clients = exports[directory]
                yield Share(
                    name=volume,
                    directory=directory,
                    mount=id,
                    export=export,
                    group=group.get("id") or "",
                    clients=clients,
                    addresses=addresses,
                    keeper=keeper,
                )


def _ports(found: list[tuple[Element, Element | None]]) -> dict[str, Port]:
    """The monitored ports, by attribute."""
    ports: dict[str, Port] = {}
    for primitive, template in found:
        if begin := next((each for kind, each in _ATTRIBUTES.items() if is_agent(primitive, template, kind)), ""):
            given = written_parameters(primitive, template)
            interface = given.get("interface", "")
            attribute = given.get("name") or f"{begin}-{interface}"
            ports[attribute] = Port(interface=interface, attribute=attribute, monitor=primitive.get("id", ""))
    return ports


def _is_about(location: Element, resource: str) -> bool:
    return location.get("rsc") == resource or any(each.get("id") == resource for each in location.iter("resource_ref"))


def _home(locations: list[Element]) -> str:
    """The node with the highest score above 0, given plainly or by a rule for its name."""
    wishes = [(score(each.get("score") or "0"), each.get("node") or "") for each in locations if each.get("node")]
    for rule in (rule for each in locations for rule in each.iterchildren("rule")):
        expressions = list(rule.iter("expression"))
        if len(expressions) == 1 and (expressions[0].get("attribute"), expressions[0].get("operation")) == (
            "#uname",
            "eq",
        ):
            wishes.append((score(rule.get("score") or "0"), expressions[0].get("value") or ""))
    best = max((each for each, _ in wishes), default=0)
    return next(node for each, node in wishes if each == best) if best > 0 else ""


def _needed(locations: list[Element], ports: Mapping[str, Port]) -> tuple[Port, ...]:
    names = [expression.get("attribute") or "" for each in locations for expression in each.iter("expression")]
    return tuple(ports[name] for name in dict.fromkeys(names) if name in ports)


def strict_name(text: str) -> str:
    """A text as it may stand in an iSCSI name (RFC 3722). Initiators write names in lower case, and LIO compares those of targets
    exactly."""
    return text.lower().replace("_", "-")
