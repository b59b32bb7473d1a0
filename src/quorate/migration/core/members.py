"""Determine the nodes of a corosync.conf, with their names, IDs and addresses, from any of its formats since Corosync
1.

A `nodelist` gives most of that. Files without names, without IDs, or without any nodes (multicast) are completed from
the CIB's nodes, and from the IDs that Corosync derives from addresses.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Callable, Iterator, Mapping, Sequence

import msgspec

from quorate.model.node_names import canonical_name
from quorate.model.sentences import say
from quorate.model.settings import NODE_ID_MAX
from quorate.model.settings.corosync import Section
from quorate.model.values import parse_digits

from . import BehaviourDifference, MigrationError, import_error

RINGS_MAX = 8
AUTOMATIC_ID_MIN = 1 << 24  # An ID that is derived from an address is never lower than this.


class ImportedNode(msgspec.Struct, frozen=True, kw_only=True):
    """A node of the cluster that is imported."""

    name: str
    id: int
    former_id: str  # Its ID in Pacemaker's CIB.
    votes: int
    addresses: Mapping[int, str]  # Its numeric address on each ring.


class NodeLookup(msgspec.Struct, frozen=True, kw_only=True):
    """What is known about the nodes apart from corosync.conf."""

    names: Mapping[str, str]  # The names of the CIB's nodes, by ID.
    resolve_host: Callable[[str], str]  # Returns the address of a host, or "" if it has none.
    source: str  # The name of the file, for messages.


class _RawNode(msgspec.Struct, kw_only=True):
    """A node as it is given in corosync.conf, before it is completed."""

    name: str = ""
    id: str = ""
    votes: str = ""
    hosts: dict[int, str] = msgspec.field(default_factory=dict)


def read_nodes(root: Section, known_members: NodeLookup) -> tuple[list[ImportedNode], list[BehaviourDifference]]:
    """Return the nodes of a corosync.conf, sorted by ID, and the differences that concern them. Raises MigrationError."""
    raw_nodes = list(_nodes_from_nodelist(root)) or list(_nodes_from_interfaces(root, known_members))
    if not raw_nodes:
        raise MigrationError(say("migration.no-nodes", file=known_members.source))
    votes = root.merged_section("quorum").values.get("votes", "1")  # Older versions had the votes here.
    members = [_complete_node(raw, votes, known_members) for raw in raw_nodes]
    differences = [
        BehaviourDifference(
            place=say("migration.node", node=member.name),
            # the old ID is too large, so the node gets a new one
            consequence=say("migration.great-id", former=member.former_id, id=member.id),
        )
        for member in members
        if member.former_id != str(member.id)
    ]
    if not root.merged_section("nodelist").subsections("node"):
        differences += _uncertain_addresses(root, members)
    _check_unique(members, known_members.source)
    return sorted(members, key=lambda member: member.id), differences


def _nodes_from_nodelist(root: Section) -> Iterator[_RawNode]:
    for node in root.merged_section("nodelist").subsections("node"):
        hosts = {ring: host for ring in range(RINGS_MAX) if (host := node.values.get(f"ring{ring}_addr"))}
        yield _RawNode(
            name=node.values.get("name", ""),
            id=node.values.get("nodeid", ""),
            votes=node.values.get("quorum_votes", ""),
            hosts=hosts,
        )


def _nodes_from_interfaces(root: Section, known_members: NodeLookup) -> Iterator[_RawNode]:
    """Yield the nodes of a file without a node list.

    Corosync 1 lists the addresses in each interface. With multicast it lists none, and the nodes come from the CIB.
    """
    interfaces = root.merged_section("totem").subsections("interface")
    addresses_by_ring: dict[int, list[str]] = {}
    for index, interface in enumerate(interfaces):
        ring = _ring_number(interface, index)
        addresses_by_ring[ring] = [entry.values.get("memberaddr", "") for entry in interface.subsections("member")]
    for id, name in known_members.names.items():
        hosts = {}
        for index, interface in enumerate(interfaces):
            ring = _ring_number(interface, index)
            host = _host_of_id(
                id,
                addresses_by_ring[ring] or [interface.values.get("bindnetaddr", "")],
                exact=bool(addresses_by_ring[ring]),
            )
            if host or ring == 0:
                hosts[ring] = host or name
        yield _RawNode(name=name, id=id, hosts=hosts or {0: name})


def _uncertain_addresses(root: Section, members: Sequence[ImportedNode]) -> Iterator[BehaviourDifference]:
    """Report each ring without addresses, and each address that does not seem to belong to its ring's network.

    This is for files without a node list, where the addresses had to be guessed.
    """
    for index, interface in enumerate(root.merged_section("totem").subsections("interface")):
        ring = _ring_number(interface, index)
        listed_addresses = tuple(entry.values.get("memberaddr", "") for entry in interface.subsections("member"))
        network = interface.values.get("bindnetaddr", "")
        addresses = {member.name: member.addresses[ring] for member in members if ring in member.addresses}
        if not addresses:
            message = say("migration.ring-lost", network=listed_addresses or (network,))
            yield BehaviourDifference(place=say("migration.ring", ring=ring), consequence=message)
        for name, address in addresses.items():
            if address not in listed_addresses if listed_addresses else not _may_be_in_network(address, network):
                message = say(
                    "migration.other-network", node=name, address=address, network=listed_addresses or (network,)
                )
                yield BehaviourDifference(place=say("migration.ring", ring=ring), consequence=message)


def _may_be_in_network(address: str, network: str) -> bool:
    """Return whether an address may be in a network.

    `network` is a `bindnetaddr`, which has no mask: an address with trailing zeros, or an address of this machine.
    """
    if not _is_address(network) or ipaddress.ip_address(network).version != ipaddress.ip_address(address).version:
        return not network
    base, bits = int(ipaddress.ip_address(network)), ipaddress.ip_address(network).max_prefixlen
    host_bits = max((base & -base).bit_length() - 1 if base else bits, bits // 4)
    return base >> host_bits == int(ipaddress.ip_address(address)) >> host_bits


def _ring_number(interface: Section, index: int) -> int:
    text = interface.values.get("linknumber", interface.values.get("ringnumber", str(index)))
    return parse_digits(text) if text.isdecimal() else index


def _host_of_id(id: str, candidates: list[str], *, exact: bool) -> str:
    """Return the IPv4 address from which Corosync derived a node ID, or "".

    Without a configured nodeid, Corosync uses the first ring's address as the ID. Older versions reversed the bytes,
    and may have cleared the highest bit, so all variants are tried. With `exact`, the address must be one of
    `candidates`. Otherwise its first two octets must match one of them.
    """
    if not id.isdecimal() or not AUTOMATIC_ID_MIN <= parse_digits(id) < 1 << 32:
        return ""
    for order in ("big", "little"):
        for high_bit in (0, 1 << 31):
            value = int.from_bytes(
                (parse_digits(id) | high_bit).to_bytes(4, "little" if order == "little" else "big"), "big"
            )
            address = str(ipaddress.IPv4Address(value))
            if any(
                address == candidate if exact else address.split(".")[:2] == candidate.split(".")[:2]
                for candidate in candidates
            ):
                return address
    return ""


def _complete_node(raw_node: _RawNode, votes: str, known_members: NodeLookup) -> ImportedNode:
    ids_by_name = {name: id for id, name in known_members.names.items()}
    host = next(iter(raw_node.hosts.values()), "")
    name = (
        raw_node.name
        or known_members.names.get(raw_node.id, "")
        or ("" if _is_address(host) else host.partition(".")[0])
    )
    name = canonical_name(name, known_members.names.values())  # corosync.conf may say DB1 where the CIB says db1.
    if not name:
        raise import_error(known_members.source, say("migration.nameless-node", node=raw_node.id or host))
    former_id = raw_node.id or ids_by_name.get(name, "")
    if not former_id.isdecimal() or not parse_digits(former_id):
        raise import_error(known_members.source, say("migration.no-id", node=name))
    vote_text = raw_node.votes or votes
    if not vote_text.isdecimal():
        raise import_error(known_members.source, say("migration.no-votes", node=name, value=vote_text))
    addresses = {ring: _resolve_address(host, name, known_members) for ring, host in raw_node.hosts.items()}
    if not addresses:
        raise import_error(known_members.source, say("migration.no-address", node=name))
    return ImportedNode(
        name=name,
        id=parse_digits(former_id) & NODE_ID_MAX,
        former_id=former_id,
        votes=parse_digits(vote_text),
        addresses=addresses,
    )


def _is_address(text: str) -> bool:
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return False
    return True


def _resolve_address(host: str, name: str, known_members: NodeLookup) -> str:
    if _is_address(host):
        return str(ipaddress.ip_address(host))
    address = known_members.resolve_host(host)
    if not address:
        raise import_error(known_members.source, say("migration.unknown-host", host=host, node=name))
    if ipaddress.ip_address(address).is_loopback:
        raise import_error(known_members.source, say("migration.loopback", host=host, node=name, address=address))
    return address


def _check_unique(members: list[ImportedNode], source: str) -> None:
    names: dict[str, str] = {}
    ids: dict[int, str] = {}
    address_owners: dict[str, str] = {}
    for member in members:
        if member.name in names:
            raise import_error(source, say("migration.name-twice", name=member.name))
        if member.id in ids:
            raise import_error(source, say("migration.id-twice", one=ids[member.id], other=member.name))
        names[member.name] = ids[member.id] = member.name
        for address in member.addresses.values():
            if address in address_owners:
                if address_owners[address] == member.name:
                    raise import_error(source, say("migration.address-of-two-links", node=member.name, address=address))
                raise import_error(
                    source,
                    say("migration.address-twice", one=address_owners[address], other=member.name, address=address),
                )
            address_owners[address] = member.name
