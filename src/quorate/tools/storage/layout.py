"""Generates the resources and constraints of a storage set as crm shell commands, and edits their parameters.

A storage set is a RAID array on disks that two controllers share, with its volumes and exports. Each controller also
has a claim (c1, c2): a resource that takes over that controller's disks when it is started on the other node.

Location scores: a working network port outweighs everything (1000 each), then comes stickiness (200), then the home
controller (100). So a failed port moves the set, and no set fails back by itself. The claims do fail back by
themselves: only a claim that runs at home can be started elsewhere when its controller dies, and that start takes over
the dead controller's disks.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from lxml import etree

from quorate.model.cib.nvpairs import find_pairs, resource_place, sanitize_id
from quorate.model.storage_sets import Storage, strict_name

from ..shell.configuration import StagedCib
from .wanted import Export, Volume, Wanted

PORT, STAY, HOME = 1000, 200, 100
# Delay before a port counts as failed if its clients have another path. They switch paths first, and so do not wait for
# both paths.
PATIENCE_SECONDS = 15
LOOK_SECONDS = 60  # a monitor that a busy controller delays must not cause a failover
STEP_SECONDS = 120  # for all other actions: a failed start moves the set, and a failed stop leads to fencing
SERVER_CHARS_MAX = 64  # the maximum length of a host name
Line = list[str]  # one crm shell command, split into words


def group_of(name: str) -> str:
    """Return the name of the set's volume group. It must differ from the array's name, which the array's device already
    uses.
    """
    return f"v{name}"


def device(name: str, volume: str) -> str:
    return f"/dev/mapper/{group_of(name)}-{volume.replace('-', '--')}"


def lines(wanted: Wanted, storage: Storage, nodes: Sequence[str], serials: Mapping[str, str], fsid: int) -> list[Line]:
    """Return the crm shell commands that define a new set.

    `nodes` are the two controllers. `serials` holds a globally unique serial number for each iSCSI volume. `fsid` is
    the first free NFS export id.
    """
    claims = {node: storage.controllers.get(node) or f"c{number}" for number, node in enumerate(nodes, 1)}
    monitors = {port.interface: port for port in storage.monitored}
    found = [line for node in nodes if node not in storage.controllers for line in _claim(claims[node], node)]
    found += [line for port in wanted.ports if port not in monitors for line in _port(port, wanted.export)]
    attributes = [monitors[port].attribute if port in monitors else f"port-{port}" for port in wanted.ports]
    found += _set(wanted, list(claims.values()), attributes)
    match wanted.export:
        case Export.ISCSI:
            for place, volume in enumerate(wanted.volumes):
                found += _front(wanted, volume, serials[volume.name], place, nodes)
        case Export.NFS:
            found += _files(wanted, nodes, fsid)
        case Export.DRBD:
            found += _mirrors(wanted)
    return found


def _claim(name: str, node: str) -> Iterator[Line]:
    yield [
        "primitive",
        name,
        "ocf:heartbeat:makeRAID",
        "params",
        f"controller={node}",
        *_every("monitor", 10, LOOK_SECONDS),
        *_once(start=STEP_SECONDS, stop=STEP_SECONDS),
        "meta",
        "resource-stickiness=0",
    ]
    yield ["location", f"{name}-home", name, f"{HOME}:", node]


def _port(interface: str, export: Export) -> Iterator[Line]:
    """Yield the monitor of a network port. It checks only the link, because a port without traffic has not failed."""
    patience = [f"patience={PATIENCE_SECONDS}"] if export is Export.ISCSI else []
    yield [
        "primitive",
        f"enp-{interface}",
        "ocf:quorate:NetworkPort",
        "params",
        f"interface={interface}",
        f"name=port-{interface}",
        *patience,
        *_every("monitor", 2, LOOK_SECONDS),
        *_once(start=60, stop=60),
    ]
    yield ["clone", f"ports-{interface}", f"enp-{interface}", "meta", "interleave=true"]


def _set(wanted: Wanted, claims: Sequence[str], attributes: Sequence[str]) -> Iterator[Line]:
    """Yield the array resource and its constraints.

    An array with a write cache is monitored more often. The monitor disables a cache that has lost its mirror, and
    until it does, acknowledged writes exist in only one copy.
    """
    name = wanted.name
    journal = [f"journal={wanted.journal}"] if wanted.journal else []
    yield [
        "primitive",
        name,
        "ocf:heartbeat:makeRAID",
        "params",
        f"set={name}",
        f"disks={' '.join(wanted.disks)}",
        *journal,
        *_every("monitor", 2 if wanted.journal else 10, LOOK_SECONDS),
        *_once(start=STEP_SECONDS, stop=STEP_SECONDS),
        "meta",
        f"resource-stickiness={STAY}",
    ]
    yield ["location", f"{name}-home", name, f"{HOME}:", wanted.home]
    if (
        attributes
        # a port that was not checked yet counts as up; otherwise the controller that checks first would get the set
    ):
        rules = [
            word for each in attributes for word in ("rule", f"{PORT}:", "not_defined", each, "or", each, "ne", "0")
        ]
        yield ["location", f"{name}-port", name, *rules]
    for claim in claims:  # not Mandatory: the set would be restarted whenever the claim fails back
        yield ["order", f"{name}-after-{claim}", "Optional:", claim, name]


def _front(wanted: Wanted, volume: Volume, serial: str, place: int, nodes: Sequence[str]) -> Iterator[Line]:
    """Return the iSCSI export of a volume of a new set. The ids of the first volume (`index` 0) contain only the set's
    name.
    """
    name = wanted.name if place == 0 else f"{wanted.name}-{volume.name}"
    told = ";".join(f"{node}:{','.join(addresses)}" for node, addresses in sorted(wanted.portals.items()))
    return front(
        wanted.name, volume.name, serial, name, [*([f"portals={told}"] if told else []), *naming(volume.name, *nodes)]
    )


def naming(*names: str) -> list[str]:
    """Return `strict_names=true` if any of these parts of an iSCSI target name is not in strict form already.

    This is for new exports only. Existing exports keep the target names that their clients know.
    """
    return [] if all(strict_name(name) == name for name in names) else ["strict_names=true"]


def front(array: str, volume: str, serial: str, name: str, more: Sequence[str]) -> Iterator[Line]:
    """Yield the promotable `VolumeFront` clone that exports a volume by iSCSI, and its constraints.

    `id_suffix` makes the ids unique. Each action of the agent waits for in-flight I/O from the other controller to
    finish.
    """
    yield [
        "primitive",
        f"front-{name}",
        "ocf:quorate:VolumeFront",
        "params",
        f"set={array}",
        f"volume={volume}",
        f"serial={serial}",
        *more,
        *_every("monitor", 10, LOOK_SECONDS),
        "role=Promoted",
        *_every("monitor", 11, LOOK_SECONDS),
        "role=Unpromoted",
        *_once(**dict.fromkeys(("start", "stop", "promote", "demote", "notify"), STEP_SECONDS)),
    ]
    yield [
        "clone",
        f"cache-{name}",
        f"front-{name}",
        "meta",
        "promotable=true",
        "clone-max=2",
        "notify=true",
        "interleave=true",
    ]
    yield ["order", f"{name}-then-front", "Mandatory:", f"{array}:start", f"cache-{name}:promote"]
    yield ["colocation", f"front-where-{name}", "inf:", f"cache-{name}:Promoted", array]


def _files(wanted: Wanted, nodes: Sequence[str], fsid: int) -> Iterator[Line]:
    """Yield the resource group of an NFS set, and its constraints.

    The virtual IP starts last and stops first, so no client reaches a server without its files. The resource that holds
    the NFS client state sits between the file systems and the exports: the file systems cannot be unmounted until it
    has stopped, and clients reclaim their locks only after it has started.
    """
    name = wanted.name
    mounts = [mount(name, volume.name, wanted.file_system) for volume in wanted.volumes]
    server = clients(f"clients-{name}", [directory(name, volume.name) for volume in wanted.volumes], nodes)
    exports = [
        export(name, volume.name, wanted.clients, "rw,sync", number)
        for number, volume in enumerate(wanted.volumes, fsid)
    ]
    members = [*mounts, server, *exports, _address(wanted, f"VIP-{wanted.number}")]
    yield from members
    yield ["group", f"nas-{name}", *(line[1] for line in members)]
    yield ["order", f"{name}-then-nas", "Mandatory:", name, f"nas-{name}"]
    yield ["colocation", f"nas-where-{name}", "inf:", f"nas-{name}", name]


def mount(name: str, volume: str, file_system: str) -> Line:
    return [
        "primitive",
        f"fs-{name}-{volume}",
        "ocf:heartbeat:Filesystem",
        "params",
        f"device={device(name, volume)}",
        f"directory={directory(name, volume)}",
        f"fstype={file_system}",
        *_every("monitor", 20, LOOK_SECONDS),
        *_once(start=STEP_SECONDS, stop=STEP_SECONDS),
    ]


def export(name: str, volume: str, clients: str, options: str, fsid: int) -> Line:
    return [
        "primitive",
        f"export-{name}-{volume}",
        "ocf:heartbeat:exportfs",
        "params",
        f"directory={directory(name, volume)}",
        f"clientspec={clients}",
        f"options={options}",
        f"fsid={fsid}",
        *_every("monitor", 10, LOOK_SECONDS),
        *_once(start=STEP_SECONDS, stop=STEP_SECONDS),
    ]


def directory(name: str, volume: str) -> str:
    return f"/srv/{name}/{volume}"


def clients(name: str, directories: Sequence[str], nodes: Sequence[str]) -> Line:
    """Return the resource that holds the state of NFS clients. The servers on both controllers use one name, built from
    the node names.
    """
    server = "-".join(sorted(nodes))[:SERVER_CHARS_MAX]
    return [
        "primitive",
        name,
        "ocf:quorate:NfsClients",
        "params",
        f"directories={' '.join(directories)}",
        f"server={server}",
        *_every("monitor", 5, LOOK_SECONDS),
        *_once(start=STEP_SECONDS, stop=STEP_SECONDS),
    ]


def _mirrors(wanted: Wanted) -> Iterator[Line]:
    """Yield the resources of a set that is exported by DRBD.

    The DRBD peer is another cluster. This cluster runs a single instance on the set's node, behind a virtual IP that
    moves with the set.
    """
    name, address = wanted.name, f"drbd-{wanted.number}"
    yield _address(wanted, address)
    yield ["order", f"{name}-then-{address}", "Mandatory:", name, address]
    yield ["colocation", f"{address}-where-{name}", "inf:", address, name]
    for volume in wanted.volumes:
        mirror = f"mirror-{name}-{volume.name}"
        yield [
            "primitive",
            f"{mirror}-side",
            "ocf:linbit:drbd",
            "params",
            f"drbd_resource={volume.name}",
            *_every("monitor", 20, LOOK_SECONDS),
            "role=Promoted",
            *_every("monitor", 30, LOOK_SECONDS),
            "role=Unpromoted",
            *_once(start=240, **dict.fromkeys(("stop", "promote", "demote", "notify"), STEP_SECONDS)),
        ]
        yield [
            "clone",
            mirror,
            f"{mirror}-side",
            "meta",
            "promotable=true",
            "clone-max=1",
            "notify=true",
            "interleave=true",
        ]
        yield ["order", f"{address}-then-{mirror}", "Mandatory:", address, mirror]
        yield ["colocation", f"{mirror}-where-{address}", "inf:", mirror, address]


def _address(wanted: Wanted, name: str) -> Line:
    assert wanted.address is not None
    card = [f"nic={wanted.ports[0]}"] if len(wanted.ports) == 1 else []
    place = [f"ip={wanted.address.ip}", f"cidr_netmask={wanted.address.network.prefixlen}"]
    return [
        "primitive",
        name,
        "ocf:heartbeat:IPaddr2",
        "params",
        *place,
        *card,
        *_every("monitor", 10, LOOK_SECONDS),
        *_once(start=STEP_SECONDS, stop=STEP_SECONDS),
    ]


def _every(name: str, seconds: int, timeout: int = 0) -> Line:
    return ["op", name, f"interval={seconds}s", *([f"timeout={timeout}s"] if timeout else [])]


def _once(**timeouts: int) -> Line:
    return [word for name, seconds in timeouts.items() for word in ("op", name, f"timeout={seconds}s")]


_PARAMETERS = "instance_attributes"


def give(staged: StagedCib, resource: str, name: str, value: str) -> None:
    """Set a resource parameter in a staged configuration. An empty `value` removes it.

    If the parameter appears in several attribute sets, which rules choose between, it is changed in all of them.
    """
    cib = staged.cib
    place = resource_place(cib, resource, _PARAMETERS)
    found = find_pairs(cib, place, name)
    for pair in found:
        if value:
            pair.set("value", value)
        elif (parent := pair.getparent()) is not None:
            parent.remove(pair)
    if value and not found:
        holder = cib.find_id(resource)
        assert holder is not None  # `resource_place` has found it
        pairs = next((each for each in holder.iterchildren(_PARAMETERS) if each.find("rule") is None), None)
        if pairs is None:
            pairs = etree.Element(_PARAMETERS, id=place.set_id)
            holder.insert(0, pairs)
        etree.SubElement(pairs, "nvpair", id=sanitize_id(f"{pairs.get('id')}-{name}"), name=name, value=value)
    cib.touch()
