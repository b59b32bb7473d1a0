"""Reads and writes the kernel's interfaces and addresses, and reads its neighbours. All functions raise OSError.

The lists come from dumps, which may skip entries. `snapshot` completes them.

Source: rtnetlink(7), netdevice(7); linux/if_addr.h, linux/if_link.h, linux/ip.h and linux/neighbour.h for the numbers.
"""

from __future__ import annotations

import array
import errno
import fcntl
import os
import socket
import struct
from ipaddress import IPv4Address, IPv6Address, ip_address

import msgspec

from quorate.base import kernel
from quorate.host.linux import netlink
from quorate.host.linux.netlink import pack_attribute

IFA_F_SECONDARY, IFA_F_NODAD, IFA_F_DADFAILED, IFA_F_DEPRECATED, IFA_F_NOPREFIXROUTE = 0x1, 0x2, 0x8, 0x20, 0x200
SCOPE_GLOBAL = 0
_SETTABLE_FLAGS = IFA_F_NODAD | 0x10 | 0x100 | IFA_F_NOPREFIXROUTE  # with IFA_F_HOMEADDRESS and IFA_F_MANAGETEMPADDR
_IFA_LABEL, _IFA_BROADCAST, _IFA_CACHEINFO, _IFA_FLAGS, _IFA_RT_PRIORITY, _IFA_PROTO = 3, 4, 6, 8, 9, 11
_FOREVER = 0xFFFFFFFF
_LINK_HEADER = struct.Struct("=BxHiII")  # struct ifinfomsg: family, hardware type, index, flags, changed flags
_IFLA_ADDRESS, _IFLA_IFNAME, _IFLA_MTU, _IFLA_AF_SPEC, _IFLA_EXT_MASK = 1, 3, 4, 26, 29
_IFLA_MASTER, _IFLA_EVENT, _IFLA_INET6_CONF = 10, 44, 2
_PATH_EVENTS = (3, 4, 5)  # IFLA_EVENT_BONDING_FAILOVER, IFLA_EVENT_NOTIFY_PEERS and IFLA_EVENT_IGMP_RESEND
_NEIGHBOUR_HEADER = struct.Struct("=BxxxiHxx")  # struct ndmsg: family, interface, state
_RTM_GETNEIGH, _NDA_DST, _NDA_CACHEINFO, _NDA_IFINDEX = 30, 1, 3, 8
_NUD_UNRESOLVED, _NUD_NOARP = 0x1 | 0x20, 0x40  # the former is NUD_INCOMPLETE and NUD_FAILED
_RTEXT_FILTER_SKIP_STATS = 0x8
_IFLA_INET_CONF, _IPV4_DEVCONF_PROMOTE_SECONDARIES = 1, 20
_IFF_UP, _IFF_LOOPBACK, _IFF_RUNNING, _IFF_NOARP, _IFF_LOWER_UP = 0x1, 0x8, 0x40, 0x80, 0x10000
_CARRIER_FLAGS = _IFF_UP | _IFF_RUNNING | _IFF_LOWER_UP
ARPHRD_ETHER = 1
_UINT32 = struct.Struct("=I")
_SIOCGIFCONF = 0x8912
_IFCONF = struct.Struct("iP")  # struct ifconf: the length and the address of a buffer
_IFREQ = struct.Struct(f"16s4x4s{struct.calcsize('LLHBBB0L') - 8}x")  # struct ifreq: a label and an IPv4 address


class Interface(msgspec.Struct, frozen=True, kw_only=True):
    """A network interface."""

    index: int
    name: str
    mac: bytes  # b"" unless it is an Ethernet interface
    mtu: int
    is_up: bool
    has_carrier: bool
    is_loopback: bool
    has_arp: bool  # it finds its neighbours by ARP and NDP on Ethernet
    has_ipv6: bool = False  # the kernel keeps IPv6 state for it, which it does not with an MTU below 1280
    is_ipv6_router: bool = False


class AddressEntry(msgspec.Struct, frozen=True, kw_only=True):
    """One address on one interface. It has all that the kernel would reset if a change left it out."""

    index: int  # of the interface
    ip: IPv4Address | IPv6Address
    prefix_length: int
    peer: bytes = b""  # the other end, if the address is point-to-point
    scope: int = SCOPE_GLOBAL
    flags: int = 0
    label: bytes = b""
    broadcast: bytes = b""
    metric: int | None = None
    protocol: bytes = b""  # the mark of the program that has added it
    lifetime_s: int | None = None  # None means forever
    preferred_lifetime_s: int | None = None

    @property
    def key(self) -> tuple[object, ...]:
        """What distinguishes this entry from all others, and stays the same while it exists."""
        return (self.index, self.ip.packed, *((self.prefix_length, self.peer) if self.ip.version == 4 else ()))

    def contains(self, ip: IPv4Address | IPv6Address) -> bool:
        """Return whether an address is on this entry's network."""
        return ip.version == self.ip.version and not (int(ip) ^ int(self.ip)) >> ip.max_prefixlen - self.prefix_length


def list_interfaces() -> list[Interface]:
    bodies = {_LINK_HEADER.unpack_from(body)[2]: body for body in netlink.dump(netlink.RTM_GETLINK, _link_request())}
    return [_interface(body) for body in bodies.values()]


def find_interface(index_or_name: int | str) -> Interface | None:
    """Return one interface, or None if it does not exist."""
    if isinstance(index_or_name, int):
        request = _link_request(index_or_name)
    else:
        request = _link_request() + pack_attribute(_IFLA_IFNAME, os.fsencode(index_or_name) + b"\0")
    try:
        return _interface(netlink.get(netlink.RTM_GETLINK, request))
    except OSError as error:
        if error.errno in (errno.ENODEV, errno.ERANGE):  # The latter is for a name that is too long.
            return None
        raise


def list_addresses(ip_version: int) -> list[AddressEntry]:
    """Return the addresses of one IP version. A dump of both would lose the mark of an interruption between them."""
    family = _family(ip_version)
    bodies = netlink.dump(netlink.RTM_GETADDR, netlink.ADDRESS_HEADER.pack(family, 0, 0, 0, 0))
    entries = (_address_entry(body) for body in bodies if body[0] == family)
    return list({entry.key: entry for entry in entries if entry is not None}.values())


def find_ipv6_entry(ip: IPv4Address | IPv6Address, index: int = 0) -> AddressEntry | None:
    """Return the entry of an IPv6 address on an interface, or on any, or None if it is absent."""
    body = netlink.find_ipv6_address(ip.packed, index)
    entry = None if body is None else _address_entry(body)
    return entry if entry is not None and index in (0, entry.index) else None  # A deleted interface counts as any.


def list_ipv4_labels() -> list[tuple[bytes, bytes]]:
    """Return the label and the packed address of every IPv4 entry.

    IPv4 has no request for one address. But the kernel fills this list under a lock, so it is always complete.
    """
    buffer = array.array("B", bytes(64 * _IFREQ.size))
    with netlink.borrow_socket() as any_socket:
        while True:
            request = _IFCONF.pack(len(buffer), buffer.buffer_info()[0])
            length, _ = _IFCONF.unpack(fcntl.ioctl(any_socket, _SIOCGIFCONF, request))
            if length < len(buffer):
                return [(label.partition(b"\0")[0], ip) for label, ip in _IFREQ.iter_unpack(buffer[:length])]
            buffer *= 4


def list_neighbours(index: int, ip_version: int, count_max: int) -> list[str]:
    """Return the IP addresses in an interface's neighbour cache, beginning with the one that was confirmed last."""
    request = _NEIGHBOUR_HEADER.pack(_family(ip_version), 0, 0)
    neighbours = {}
    for body in netlink.dump(_RTM_GETNEIGH, request + pack_attribute(_NDA_IFINDEX, _UINT32.pack(index))):
        _, entry_index, state = _NEIGHBOUR_HEADER.unpack_from(body)
        if entry_index == index and not state & _NUD_NOARP:
            attributes = netlink.split_attributes(body[_NEIGHBOUR_HEADER.size :])
            (age,) = _UINT32.unpack_from(attributes[_NDA_CACHEINFO])
            neighbours[attributes[_NDA_DST]] = (bool(state & _NUD_UNRESOLVED), age, attributes[_NDA_DST])
    return [str(ip_address(packed)) for _, _, packed in sorted(neighbours.values())[:count_max]]


def moved_interfaces(link_notice: bytes) -> list[int]:
    """Return the indexes of the interfaces that an RTM_NEWLINK reports as being behind another switch port now.

    The kernel reports the failover of a bond also for its VLANs. A bridge above it is found as its master.
    """
    attributes = netlink.split_attributes(link_notice[_LINK_HEADER.size :])
    if _IFLA_EVENT not in attributes or _UINT32.unpack(attributes[_IFLA_EVENT])[0] not in _PATH_EVENTS:
        return []
    masters = _UINT32.unpack(attributes[_IFLA_MASTER]) if _IFLA_MASTER in attributes else ()
    return [_LINK_HEADER.unpack_from(link_notice)[2], *masters]


def add_entry(entry: AddressEntry) -> None:
    netlink.change(netlink.RTM_NEWADDR, netlink.NLM_F_CREATE | netlink.NLM_F_EXCL, _identity(entry) + _details(entry))


def replace_entry(entry: AddressEntry) -> None:
    """Change an entry's lifetimes and flags. The kernel creates the entry if it is gone."""
    netlink.change(netlink.RTM_NEWADDR, netlink.NLM_F_REPLACE, _identity(entry) + _details(entry))


def delete_entry(entry: AddressEntry) -> None:
    netlink.change(netlink.RTM_DELADDR, 0, _identity(entry))


def promote_secondaries(index: int) -> None:
    """Make an interface keep the other IPv4 addresses of a network when the first one goes."""
    setting = pack_attribute(_IFLA_INET_CONF, pack_attribute(_IPV4_DEVCONF_PROMOTE_SECONDARIES, _UINT32.pack(1)))
    families = pack_attribute(_IFLA_AF_SPEC, pack_attribute(socket.AF_INET, setting))
    netlink.change(netlink.RTM_SETLINK, 0, _LINK_HEADER.pack(0, 0, index, 0, 0) + families)


def _family(ip_version: int) -> int:
    return socket.AF_INET if ip_version == 4 else socket.AF_INET6


def _link_request(index: int = 0) -> bytes:
    return _LINK_HEADER.pack(0, 0, index, 0, 0) + pack_attribute(_IFLA_EXT_MASK, _UINT32.pack(_RTEXT_FILTER_SKIP_STATS))


def _interface(body: bytes) -> Interface:
    _, hardware_type, index, flags, _ = _LINK_HEADER.unpack_from(body)
    attributes = netlink.split_attributes(body[_LINK_HEADER.size :])
    mac = attributes.get(_IFLA_ADDRESS, b"") if hardware_type == ARPHRD_ETHER else b""
    families = netlink.split_attributes(attributes.get(_IFLA_AF_SPEC, b""))
    ipv6_settings = netlink.split_attributes(families.get(socket.AF_INET6, b"")).get(_IFLA_INET6_CONF, b"")
    return Interface(
        index=index,
        name=kernel.decode_name(attributes[_IFLA_IFNAME].rstrip(b"\0")),
        mac=mac,
        mtu=_UINT32.unpack(attributes[_IFLA_MTU])[0],
        is_up=bool(flags & _IFF_UP),
        has_carrier=flags & _CARRIER_FLAGS == _CARRIER_FLAGS,
        is_loopback=bool(flags & _IFF_LOOPBACK),
        has_arp=len(mac) == 6 and not flags & _IFF_NOARP,
        has_ipv6=bool(ipv6_settings),
        is_ipv6_router=any(ipv6_settings[: _UINT32.size]),  # DEVCONF_FORWARDING is the first.
    )


def _address_entry(body: bytes) -> AddressEntry | None:
    _, prefix_length, flags, scope, index = netlink.ADDRESS_HEADER.unpack_from(body)
    attributes = netlink.split_attributes(body[netlink.ADDRESS_HEADER.size :])
    peer = attributes.get(netlink.IFA_ADDRESS, b"")
    local = attributes.get(netlink.IFA_LOCAL, peer)
    if not local:
        return None
    preferred_s, valid_s = struct.unpack_from("=II", attributes.get(_IFA_CACHEINFO, b"\xff" * 8))
    return AddressEntry(
        index=index,
        ip=ip_address(local),
        prefix_length=prefix_length,
        peer=b"" if peer == local else peer,
        scope=scope,
        flags=_UINT32.unpack(attributes[_IFA_FLAGS])[0] if _IFA_FLAGS in attributes else flags,
        label=attributes.get(_IFA_LABEL, b"").rstrip(b"\0"),
        broadcast=attributes.get(_IFA_BROADCAST, b""),
        metric=_UINT32.unpack(attributes[_IFA_RT_PRIORITY])[0] if _IFA_RT_PRIORITY in attributes else None,
        protocol=attributes.get(_IFA_PROTO, b""),
        lifetime_s=None if valid_s == _FOREVER else valid_s,
        preferred_lifetime_s=None if preferred_s == _FOREVER else preferred_s,
    )


def _identity(entry: AddressEntry) -> bytes:
    return (
        netlink.ADDRESS_HEADER.pack(_family(entry.ip.version), entry.prefix_length, 0, entry.scope, entry.index)
        + pack_attribute(netlink.IFA_LOCAL, entry.ip.packed)
        + pack_attribute(netlink.IFA_ADDRESS, entry.peer or entry.ip.packed)
    )


def _details(entry: AddressEntry) -> bytes:
    valid_s = _FOREVER if entry.lifetime_s is None else entry.lifetime_s
    preferred_s = valid_s if entry.preferred_lifetime_s is None else min(valid_s, entry.preferred_lifetime_s)
    values = {
        _IFA_CACHEINFO: struct.pack("=IIII", preferred_s, valid_s, 0, 0),
        _IFA_FLAGS: _UINT32.pack(entry.flags & _SETTABLE_FLAGS),
        _IFA_LABEL: entry.label and entry.label + b"\0",
        _IFA_BROADCAST: entry.broadcast,
        _IFA_RT_PRIORITY: b"" if entry.metric is None else _UINT32.pack(entry.metric),
        _IFA_PROTO: entry.protocol,
    }
    return b"".join(pack_attribute(kind, value) for kind, value in values.items() if value)
