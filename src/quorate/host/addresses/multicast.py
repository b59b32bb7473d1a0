"""Joins the multicast groups to which the probes and requests for IPv6 addresses are sent.

ARP is broadcast, but a neighbour solicitation goes to its target's solicited-node group. The kernel joins that only
while it has the address. Otherwise the NIC drops those frames, and so does a switch that snoops MLD. A membership of an
IPv6 socket opens both; one of a packet socket would send no MLD report.

Source: RFC 4861 section 7.2.1; RFC 4541; ipv6(7).
"""

from __future__ import annotations

import errno
import socket
import struct
from collections.abc import Iterable

from quorate.model.addresses.network import solicited_node_address

from .rtnetlink import Interface

_GROUPS_PER_SOCKET = 128  # A socket's memberships must fit into net.core.optmem_max, which may be 10 KiB.


class SolicitedNodeGroups:
    """The memberships for some addresses. Their sockets have no port, so they receive nothing."""

    def __init__(self) -> None:
        self._targets: frozenset[tuple[Interface, str]] = frozenset()
        # Any change of an interface renews its memberships, because the kernel may have dropped them.
        self._sockets: dict[tuple[Interface, tuple[str, ...]], socket.socket] = {}

    def join_only(self, targets: frozenset[tuple[Interface, str]]) -> None:
        """Be a member for these pairs of interface and IPv6 address, and for no others. Raises OSError."""
        if targets == self._targets:
            return
        self._targets = frozenset()
        batches = _batches(targets)
        # The old sockets are closed first. After a reset of the interface, they would take the new memberships along.
        for batch in self._sockets.keys() - batches:
            self._sockets.pop(batch).close()
        for batch in batches - self._sockets.keys():
            self._sockets[batch] = _open_member_socket(*batch)
        self._targets = targets

    def close(self) -> None:
        self._targets = frozenset()
        while self._sockets:
            self._sockets.popitem()[1].close()


def _batches(targets: Iterable[tuple[Interface, str]]) -> set[tuple[Interface, tuple[str, ...]]]:
    groups_by_interface: dict[Interface, set[str]] = {}
    for interface, ip in targets:
        groups_by_interface.setdefault(interface, set()).add(solicited_node_address(ip))
    return {
        (interface, tuple(sorted(groups)[start : start + _GROUPS_PER_SOCKET]))
        for interface, groups in groups_by_interface.items()
        for start in range(0, len(groups), _GROUPS_PER_SOCKET)
    }


def _open_member_socket(interface: Interface, groups: Iterable[str]) -> socket.socket:
    member = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM | socket.SOCK_CLOEXEC)
    try:
        for group in groups:
            request = socket.inet_pton(socket.AF_INET6, group) + struct.pack("=I", interface.index)
            member.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP, request)
    except OSError as error:
        # If the interface has just gone or lost IPv6, the kernel's notice of that leads to another attempt.
        if error.errno not in (errno.ENODEV, errno.EINVAL):
            member.close()
            raise
    return member
