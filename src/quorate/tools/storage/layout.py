"""The objects of the configuration that make a storage set, as lines of the crm shell's language, and their parameters.

Scores: a port outweighs everything (1000 each), then the set stays where it is (200), then it goes home (100). So a failed port moves it,
and nothing moves back by itself. The claims c1 and c2 do go home by themselves: only a claim that runs at home can be started
elsewhere when its controller dies, and that start takes the dead one's disks.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from lxml import etree

from quorate.model.cib.nvpairs import find_pairs, resource_place, sanitize_id
from quorate.model.storage_sets import Storage, strict_name

from ..shell.configuration import StagedCib
from .wanted import Export, Volume, Wanted

PORT, STAY, HOME = 1000, 200, 100
PATIENCE_SECONDS = 15  # for a port whose clients have another path: they go over to it first, and do not wait for both
LOOK_SECONDS = 60  # for a monitor: one that a busy controller delays must not move a set
STEP_SECONDS = (
    120  # for each other action: a start that fails moves the set, and a stop that fails is a reason for fencing
)
SERVER_CHARS_MAX = 64  # of the name of a host
Line = list[str]


def group_of(name: str) -> str:
    """The set's volume group; it may not be called as the array, whose device has that name."""
    return f"v{name}"


def device(name: str, volume: str) -> str:
    return f"/dev/mapper/{group_of(name)}-{volume.replace('-', '--')}"


def lines(wanted: Wanted, storage: Storage, nodes: Sequence[str], serials: Mapping[str, str], fsid: int) -> list[Line]:
    """The lines of a new set, each a list of words. `nodes`: the two controllers. `serials`: of each volume that is exported by iSCSI,
    unlike any other in the world. `fsid`: the first number for NFS that is free."""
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
    """The monitor of a network port. It goes by the link alone: a port without traffic is no failed port."""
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
    """The array and its constraints. The monitor switches a write cache off that has lost its mirror: until then answers rest on one
    copy."""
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
    ):  # a port that nobody has looked at yet counts as up: else the controller that looks first would get the set
        rules = [
            word for each in attributes for word in ("rule", f"{PORT}:", "not_defined", each, "or", each, "ne", "0")
        ]
        yield ["location", f"{name}-port", name, *rules]
    for claim in claims:  # not Mandatory: the set would be restarted whenever the claim goes home
        yield ["order", f"{name}-after-{claim}", "Optional:", claim, name]


def _front(wanted: Wanted, volume: Volume, serial: str, place: int, nodes: Sequence[str]) -> Iterator[Line]:
    name = wanted.name if place == 0 else f"{wanted.name}-{volume.name}"
    told = ";".join(f"{node}:{','.join(addresses)}" for node, addresses in sorted(wanted.portals.items()))
    return front(
        wanted.name, volume.name, serial, name, [*([f"portals={told}"] if told else []), *naming(volume.name, *nodes)]
    )


def naming(*names: str) -> list[str]:
    """The parameter for a front whose targets have these names in theirs. Fronts that exist keep the names that their clients know."""
    return [] if all(strict_name(name) == name for name in names) else ["strict_names=true"]


def front(array: str, volume: str, serial: str, name: str, more: Sequence[str]) -> Iterator[Line]:
    """The lines of a volume's front. `name`: ends the ids. Each step waits for what the other controller has sent to end."""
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
    """The group of an NFS set. The address comes last and goes first, so no client meets a server without its files. What the server keeps
    for its clients goes between the file systems and the exports: these cannot be unmounted before, and clients ask for their locks only
    after."""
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
    """The resource that keeps the state of NFS clients. The servers of both controllers call themselves by one name, made of theirs."""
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
    """The lines of a set that exports by DRBD. DRBD's other side is another cluster: one instance here, where the set is, behind an address
    that moves with it."""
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
    """Set a parameter of a resource in a staged configuration; "" removes it. Where several sets of parameters have it, which rules choose
    among, each has it then."""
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
