"""Queries the state of a local interface, which interface has an address, and the route to an address. It uses two
ioctls and one rtnetlink request.
"""

from __future__ import annotations

import errno
import fcntl
import os
import socket
import struct
from contextlib import suppress
from functools import lru_cache
from ipaddress import ip_address

import msgspec

from quorate.base.shortages import is_shortage
from quorate.host.linux.netlink import pack_attribute, split_attributes
from quorate.host.probes import ProbeError
from quorate.model.addresses import network

_RTM_NEWROUTE, _RTM_GETROUTE, _NLM_F_REQUEST = 24, 26, 1  # linux/rtnetlink.h, linux/netlink.h
_NLMSG_ERROR = 2
_RTA_DST, _RTA_OIF, _RTA_GATEWAY, _RTA_PREFSRC = 1, 4, 5, 7
_RTN_LOCAL = 2
_RTM_F_FIB_MATCH = 0x2000  # return the table entry itself: for a local address, its interface instead of lo
_REPLY_BYTES_MAX = 8192
_CACHED_ADDRESSES_MAX = 64  # The engine asks about the same few addresses again and again.
_SIOCGIFFLAGS, _SIOCGIFHWADDR = 0x8913, 0x8927  # linux/sockios.h
_IFF_UP, _IFF_RUNNING = 0x1, 0x40  # linux/if.h; RUNNING follows the carrier


class NoRoute(ProbeError):
    """The kernel has answered, and has no route to the address."""


class Route(msgspec.Struct, frozen=True, kw_only=True):
    """The route that the kernel uses for an address."""

    interface: str
    source: str = ""
    gateway: str = ""  # "" if the address is on the interface's own network
    is_local: bool = False  # the address belongs to this machine


class InterfaceState(msgspec.Struct, frozen=True, kw_only=True):
    """The state of a network interface."""

    name: str
    mac: bytes
    is_up: bool
    has_carrier: bool | None  # None if the interface is administratively down


def route_to(address: str) -> Route:
    """Return the route that the kernel would use for an address. Raises ProbeError if there is no route or the kernel
    reports an error.
    """
    return _parse_route(_query_route(address, 0), address)


def card_of(address: str) -> str:
    """Return the name of the interface (NIC) that has this address, or "" if none has. For IPv4 this works even while
    the interface is down.

    Raises ProbeError if the kernel cannot be queried.
    """
    reply = _query_route(address, _RTM_F_FIB_MATCH)
    with suppress(NoRoute):
        entry = _parse_route(reply, address)
        return entry.interface if entry.is_local else ""
    return ""


def local_macs() -> frozenset[str]:
    """Return the MAC addresses of all interfaces. This machine may answer through any of them for any of its addresses."""
    macs = set()
    for _, name in socket.if_nameindex():
        with suppress(ProbeError):
            macs.add(network.format_mac(state_of(name).mac))
    return frozenset(macs)


def _open_socket(family: int, kind: int, protocol: int = 0) -> socket.socket:
    try:
        return socket.socket(family, kind, protocol)
    except OSError as error:
        raise ProbeError(f"the kernel cannot be queried: {error.strerror}") from None


@lru_cache(_CACHED_ADDRESSES_MAX)
def _route_request(address: str, flags: int) -> bytes:
    parsed_address = ip_address(address)
    family = socket.AF_INET if parsed_address.version == 4 else socket.AF_INET6
    body = struct.pack("=BBBBBBBBI", family, len(parsed_address.packed) * 8, 0, 0, 0, 0, 0, 0, flags)
    body += pack_attribute(_RTA_DST, parsed_address.packed)
    return struct.pack("=IHHII", 16 + len(body), _RTM_GETROUTE, _NLM_F_REQUEST, 1, 0) + body


@lru_cache(_CACHED_ADDRESSES_MAX)
def _format_address(packed_address: bytes) -> str:
    return str(ip_address(packed_address))


def _query_route(address: str, flags: int) -> bytes:
    request = _route_request(address, flags)
    with _open_socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as netlink:
        netlink.settimeout(2)
        try:
            netlink.bind((0, 0))
            netlink.send(request)
            return netlink.recv(_REPLY_BYTES_MAX)
        except OSError as error:
            raise ProbeError(f"the kernel's routes cannot be read: {error.strerror or error}") from None


def _parse_route(reply: bytes, address: str) -> Route:
    if len(reply) < 28:
        raise ProbeError(f"no route to {address}")
    message_type = int.from_bytes(reply[4:6], "little" if struct.pack("=H", 1)[0] else "big")
    if message_type == _NLMSG_ERROR:
        code = -struct.unpack("=i", reply[16:20])[0]
        cause = os.strerror(code) if code in errno.errorcode else f"error {code}"
        if is_shortage(OSError(code, cause)):
            raise ProbeError(f"the kernel's routes cannot be read: {cause}")
        raise NoRoute(f"no route to {address}: {cause}")
    if message_type != _RTM_NEWROUTE:
        raise ProbeError(f"no route to {address}")
    attributes = split_attributes(reply[28:])
    if len(attributes.get(_RTA_OIF, b"")) != 4:
        raise NoRoute(f"no route to {address}: the kernel names no interface")  # as for a multipath route
    if any(
        len(attributes[attribute_type]) not in (4, 16)
        for attribute_type in (_RTA_PREFSRC, _RTA_GATEWAY)
        if attribute_type in attributes
    ):
        raise ProbeError(f"no route to {address}: the kernel's answer has a malformed address")
    interface_index = struct.unpack("=I", attributes[_RTA_OIF])[0]
    try:
        interface = socket.if_indextoname(interface_index)
    except OSError as error:
        if is_shortage(error):
            raise ProbeError(f"the kernel cannot be queried: {error.strerror}") from None
        raise NoRoute(f"no route to {address}: interface {interface_index} has just disappeared") from None
    return Route(
        interface=interface,
        source=_format_address(attributes[_RTA_PREFSRC]) if _RTA_PREFSRC in attributes else "",
        gateway=_format_address(attributes[_RTA_GATEWAY]) if _RTA_GATEWAY in attributes else "",
        is_local=reply[23] == _RTN_LOCAL,
    )


def state_of(name: str) -> InterfaceState:
    """Return the state of an interface. Raises ProbeError if it does not exist."""
    ifreq = name.encode()[:15].ljust(40, b"\0")
    with _open_socket(socket.AF_INET, socket.SOCK_DGRAM) as any_socket:
        try:
            flags = struct.unpack("=H", fcntl.ioctl(any_socket, _SIOCGIFFLAGS, ifreq)[16:18])[0]
            mac = fcntl.ioctl(any_socket, _SIOCGIFHWADDR, ifreq)[18:24]
        except OSError as error:
            raise ProbeError(f"interface {name}: {error.strerror}; see `ip link`") from None
    is_up = bool(flags & _IFF_UP)
    return InterfaceState(name=name, mac=mac, is_up=is_up, has_carrier=bool(flags & _IFF_RUNNING) if is_up else None)
