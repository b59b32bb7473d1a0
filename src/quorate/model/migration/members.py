"""Which nodes a corosync.conf means, and how each is reached: from the forms that it has had since Corosync 1.

Decided here: names, ids and addresses. A `nodelist` says most of it; files without names, without ids, or with no nodes at all
(multicast) are completed by what the CIB knows of the nodes, and by the ids that Corosync makes of addresses.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Callable, Iterator, Mapping, Sequence

import msgspec

from quorate.model.node_names import as_known
from quorate.model.sentences import say
from quorate.model.settings import NODE_ID_MAX
from quorate.model.settings.corosync import Section

from . import CannotImport, Difference, cannot

RINGS_MAX = 8
AUTOMATIC_ID_MIN = 1 << 24  # below it no address has its number


class Member(msgspec.Struct, frozen=True, kw_only=True):
    """A node of the cluster that is imported. `former_id`: in the peer's CIB. `addresses` by ring; numeric."""

    name: str
    id: int
    former_id: str
    votes: int
    addresses: Mapping[int, str]


class KnownMembers(msgspec.Struct, frozen=True, kw_only=True):
    """What is known beside the file. `names`: of the CIB's nodes, by id. `resolve`: a host's address, "" for none."""

    names: Mapping[str, str]
    resolve: Callable[[str], str]
    source: str


class _Found(msgspec.Struct, kw_only=True):
    """A node as corosync.conf has it, before anything is completed."""

    name: str = ""
    id: str = ""
    votes: str = ""
    hosts: dict[int, str] = msgspec.field(default_factory=dict)


def members_of(root: Section, known: KnownMembers) -> tuple[list[Member], list[Difference]]:
    """The nodes that a corosync.conf means, sorted by id, and what is different for them. Raises CannotImport."""
    found = list(_listed(root)) or list(_of_interfaces(root, known))
    if not found:
        raise CannotImport(say("migration.no-nodes", file=known.source))
    votes = root.merged("quorum").values.get("votes", "1")  # the old place for it
    members = [_completed(each, votes, known) for each in found]
    differences = [
        Difference(
            place=say("migration.node", node=each.name),
            what=say("migration.great-id", former=each.former_id, id=each.id),
        )
        for each in members
        if each.former_id != str(each.id)
    ]
    if not root.merged("nodelist").all("node"):
        differences += _unsure(root, members)
    _check(members, known.source)
    return sorted(members, key=lambda each: each.id), differences


def _listed(root: Section) -> Iterator[_Found]:
    for node in root.merged("nodelist").all("node"):
        hosts = {ring: host for ring in range(RINGS_MAX) if (host := node.values.get(f"ring{ring}_addr"))}
        yield _Found(
            name=node.values.get("name", ""),
            id=node.values.get("nodeid", ""),
            votes=node.values.get("quorum_votes", ""),
            hosts=hosts,
        )


def _of_interfaces(root: Section, known: KnownMembers) -> Iterator[_Found]:
    """The nodes of a file without a node list. Corosync 1 lists addresses in each interface; with multicast nobody is listed, and the CIB
    says who there is."""
    interfaces = root.merged("totem").all("interface")
    listed: dict[int, list[str]] = {}
    for place, interface in enumerate(interfaces):
        ring = _number(interface, place)
        listed[ring] = [each.values.get("memberaddr", "") for each in interface.all("member")]
    for id, name in known.names.items():
        hosts = {}
        for place, interface in enumerate(interfaces):
            ring = _number(interface, place)
            host = _host_of_id(id, listed[ring] or [interface.values.get("bindnetaddr", "")], exact=bool(listed[ring]))
            if host or ring == 0:
                hosts[ring] = host or name
        yield _Found(name=name, id=id, hosts=hosts or {0: name})


def _unsure(root: Section, members: Sequence[Member]) -> Iterator[Difference]:
    """Rings without addresses, and addresses that are perhaps not those of the ring: Corosync found them by itself."""
    for place, interface in enumerate(root.merged("totem").all("interface")):
        ring = _number(interface, place)
        listed = tuple(each.values.get("memberaddr", "") for each in interface.all("member"))
        network = interface.values.get("bindnetaddr", "")
        found = {each.name: each.addresses[ring] for each in members if ring in each.addresses}
        if not found:
            what = say("migration.ring-lost", network=listed or (network,))
            yield Difference(place=say("migration.ring", ring=ring), what=what)
        for name, address in found.items():
            if address not in listed if listed else not _may_be_in(address, network):
                what = say("migration.other-network", node=name, address=address, network=listed or (network,))
                yield Difference(place=say("migration.ring", ring=ring), what=what)


def _may_be_in(address: str, network: str) -> bool:
    """`network` as `bindnetaddr` has it, without its mask: an address with zeros at its end, or one of this machine."""
    if not _is_address(network) or ipaddress.ip_address(network).version != ipaddress.ip_address(address).version:
        return not network
    base, bits = int(ipaddress.ip_address(network)), ipaddress.ip_address(network).max_prefixlen
    host_bits = max((base & -base).bit_length() - 1 if base else bits, bits // 4)
    return base >> host_bits == int(ipaddress.ip_address(address)) >> host_bits


def _number(interface: Section, place: int) -> int:
    text = interface.values.get("linknumber", interface.values.get("ringnumber", str(place)))
    return int(text) if text.isdecimal() else place


def _host_of_id(id: str, near: list[str], *, exact: bool) -> str:
    """Corosync makes a missing nodeid of the first ring's IPv4 address, whose bytes older versions had in the other order, perhaps
    without the highest bit. It is taken for one if it is listed, or begins as the network does."""
    if not id.isdecimal() or not AUTOMATIC_ID_MIN <= int(id) < 1 << 32:
        return ""
    for order in ("big", "little"):
        for high in (0, 1 << 31):
            value = int.from_bytes((int(id) | high).to_bytes(4, "little" if order == "little" else "big"), "big")
            address = str(ipaddress.IPv4Address(value))
            if any(address == each if exact else address.split(".")[:2] == each.split(".")[:2] for each in near):
                return address
    return ""


def _completed(found: _Found, votes: str, known: KnownMembers) -> Member:
    by_name = {name: id for id, name in known.names.items()}
    host = next(iter(found.hosts.values()), "")
    name = found.name or known.names.get(found.id, "") or ("" if _is_address(host) else host.partition(".")[0])
    name = as_known(name, known.names.values())  # corosync.conf may say DB1, and the configuration db1
    if not name:
        raise cannot(known.source, say("migration.nameless-node", node=found.id or host))
    former = found.id or by_name.get(name, "")
    if not former.isdecimal() or not int(former):
        raise cannot(known.source, say("migration.no-id", node=name))
    given = found.votes or votes
    if not given.isdecimal():
        raise cannot(known.source, say("migration.no-votes", node=name, value=given))
    addresses = {ring: _address(host, name, known) for ring, host in found.hosts.items()}
    if not addresses:
        raise cannot(known.source, say("migration.no-address", node=name))
    return Member(name=name, id=int(former) & NODE_ID_MAX, former_id=former, votes=int(given), addresses=addresses)


def _is_address(text: str) -> bool:
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return False
    return True


def _address(host: str, name: str, known: KnownMembers) -> str:
    if _is_address(host):
        return str(ipaddress.ip_address(host))
    found = known.resolve(host)
    if not found:
        raise cannot(known.source, say("migration.unknown-host", host=host, node=name))
    if ipaddress.ip_address(found).is_loopback:
        raise cannot(known.source, say("migration.loopback", host=host, node=name, address=found))
    return found


def _check(members: list[Member], source: str) -> None:
    names: dict[str, str] = {}
    ids: dict[int, str] = {}
    taken: dict[str, str] = {}
    for member in members:
        if member.name in names:
            raise cannot(source, say("migration.name-twice", name=member.name))
        if member.id in ids:
            raise cannot(source, say("migration.id-twice", one=ids[member.id], other=member.name))
        names[member.name] = ids[member.id] = member.name
        for address in member.addresses.values():
            if address in taken:
                if taken[address] == member.name:
                    raise cannot(source, say("migration.address-of-two-links", node=member.name, address=address))
                raise cannot(
                    source, say("migration.address-twice", one=taken[address], other=member.name, address=address)
                )
            taken[address] = member.name
