"""Reads which interfaces have a working cable, and which have a gateway. All functions raise OSError.

An interface's own carrier does not always say whether its cable works. A tunnel has a carrier without any cable, and a
bridge keeps its carrier while a guest is attached.

Source: rtnetlink(7); linux/if_link.h, linux/if_arp.h and linux/rtnetlink.h for the numbers.
"""

from __future__ import annotations

import errno
import os
import socket
import struct
from collections.abc import Collection, Iterator, Mapping
from ipaddress import ip_address

import msgspec

from quorate.base import kernel
from quorate.host.linux import netlink

ROUTES_MAX = 2_000  # of each IP version. A router may have a million, and the rest are not read.
_LINK_HEADER = struct.Struct("=BxHiII")  # struct ifinfomsg: family, hardware type, index, flags, changed flags
_ROUTE_HEADER = struct.Struct("=BBxxBxxB4x")  # struct rtmsg: family, prefix length, table, type
_NEXT_HOP = struct.Struct("=HxxI")  # struct rtnexthop: length, interface
_UINT32 = struct.Struct("=I")
_IFLA_IFNAME, _IFLA_LINK, _IFLA_MASTER, _IFLA_LINKINFO, _IFLA_LINK_NETNSID, _IFLA_INFO_KIND = 3, 5, 10, 18, 37, 1
_RTM_GETROUTE, _RTN_UNICAST, _RTA_OIF, _RTA_GATEWAY, _RTA_MULTIPATH, _RTA_VIA = 26, 1, 4, 5, 9, 18
_RT_TABLE_MAIN = 254
_CARRIER_FLAGS = 0x1 | 0x40 | 0x10000  # IFF_UP, IFF_RUNNING and IFF_LOWER_UP
_CABLED_HARDWARE_TYPES = (1, 32)  # ARPHRD_ETHER and ARPHRD_INFINIBAND
# These kinds look like Ethernet. The kind "tun" includes the taps of guests.
_KINDS_WITHOUT_CABLE = frozenset({"dummy", "tun", "vxlan", "geneve", "gretap", "ip6gretap", "erspan", "ifb", "vrf"})
_STACKED_KINDS = frozenset({"vlan", "macvlan", "macvtap", "ipvlan", "ipvtap", "macsec"})


class Link(msgspec.Struct, frozen=True, kw_only=True):
    """An interface as the kernel lists it."""

    index: int
    name: str
    kind: str = ""  # such as "bond" or "bridge"; "" for a physical NIC
    has_carrier: bool
    may_have_cable: bool = True
    master: int = 0  # the index of the bridge or bond of which it is a port
    parent: int = 0  # the index of the interface on which it is stacked


class NextHop(msgspec.Struct, frozen=True, kw_only=True):
    """One way out of this machine, from any routing table."""

    index: int  # of the interface
    gateway: str  # "" if the route has none
    is_default: bool  # It belongs to a default route of the main table.


def list_links(expected_names: Collection[str] = ()) -> dict[int, Link]:
    """Return the interfaces by index. A dump may skip entries, so the expected ones that it lacks are asked for."""
    request = _LINK_HEADER.pack(0, 0, 0, 0, 0)
    links = [_parse_link(body) for body in netlink.dump(netlink.RTM_GETLINK, request)]
    for name in sorted({*expected_names} - {link.name for link in links}):
        try:
            name_attribute = netlink.pack_attribute(_IFLA_IFNAME, os.fsencode(name) + b"\0")
            links.append(_parse_link(netlink.get(netlink.RTM_GETLINK, request + name_attribute)))
        except OSError as error:
            if error.errno != errno.ENODEV:
                raise
    return {link.index: link for link in links}


def cable_state(link: Link, links: Mapping[int, Link]) -> bool | None:
    """Return whether a cable below this interface has a carrier, or None if there is no cable.

    The kernel allows no cycle of stacked interfaces. A bond reports the state of its ports by itself.
    """
    if not link.may_have_cable:
        return None
    if link.kind == "bridge":
        ports = [port for port in links.values() if port.master == link.index and cable_state(port, links) is not None]
        # A veth leads to a container, unless it is the only way out.
        lower_links = [port for port in ports if port.kind != "veth"] or ports
    elif link.parent in links:
        lower_links = [links[link.parent]]
    else:
        return link.has_carrier
    states = {cable_state(lower_link, links) for lower_link in lower_links} - {None}
    if not link.has_carrier:
        return False
    return any(states) if states else None


def list_next_hops() -> Iterator[NextHop]:
    """Yield the next hops of the default routes, and of all routes that have a gateway."""
    for family in (socket.AF_INET, socket.AF_INET6):
        for body in netlink.dump_first(_RTM_GETROUTE, _ROUTE_HEADER.pack(family, 0, 0, 0), ROUTES_MAX):
            route_family, prefix_length, table, route_type = _ROUTE_HEADER.unpack_from(body)
            if route_family != family or route_type != _RTN_UNICAST:  # Without IPv6, the kernel lists all families.
                continue
            is_default = not prefix_length and table == _RT_TABLE_MAIN
            for index, attributes in _split_next_hops(netlink.split_attributes(body[_ROUTE_HEADER.size :])):
                packed = attributes.get(_RTA_GATEWAY) or attributes.get(_RTA_VIA, b"")[2:]  # after its family
                gateway = str(ip_address(packed)) if len(packed) in (4, 16) else ""
                if gateway or is_default:
                    yield NextHop(index=index, gateway=gateway, is_default=is_default)


def _split_next_hops(attributes: Mapping[int, bytes]) -> Iterator[tuple[int, Mapping[int, bytes]]]:
    """Yield the interface and the attributes of each next hop of a route."""
    if _RTA_OIF in attributes:
        yield _UINT32.unpack(attributes[_RTA_OIF])[0], attributes
    rest = attributes.get(_RTA_MULTIPATH, b"")
    while len(rest) >= _NEXT_HOP.size:
        length, index = _NEXT_HOP.unpack_from(rest)
        yield index, netlink.split_attributes(rest[_NEXT_HOP.size : length])
        rest = rest[max(length, _NEXT_HOP.size) :]


def _parse_link(body: bytes) -> Link:
    """Return the interface of a netlink message. Raises OSError."""
    try:
        return _link_from(body)
    except (struct.error, KeyError):
        raise OSError(errno.EBADMSG, "the kernel's entry for an interface is incomplete") from None


def _link_from(body: bytes) -> Link:
    _, hardware_type, index, flags, _ = _LINK_HEADER.unpack_from(body)
    attributes = netlink.split_attributes(body[_LINK_HEADER.size :])
    details = netlink.split_attributes(attributes.get(_IFLA_LINKINFO, b""))
    kind = kernel.decode_name(details.get(_IFLA_INFO_KIND, b"").rstrip(b"\0"))
    has_local_parent = kind in _STACKED_KINDS and _IFLA_LINK in attributes and _IFLA_LINK_NETNSID not in attributes
    return Link(
        index=index,
        name=kernel.decode_name(attributes[_IFLA_IFNAME].rstrip(b"\0")),
        kind=kind,
        has_carrier=flags & _CARRIER_FLAGS == _CARRIER_FLAGS,
        may_have_cable=hardware_type in _CABLED_HARDWARE_TYPES and kind not in _KINDS_WITHOUT_CABLE,
        master=_UINT32.unpack(attributes[_IFLA_MASTER])[0] if _IFLA_MASTER in attributes else 0,
        parent=_UINT32.unpack(attributes[_IFLA_LINK])[0] if has_local_parent else 0,
    )
