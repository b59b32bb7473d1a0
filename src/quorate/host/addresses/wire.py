"""Sends and hears the ARP and NDP packets about virtual IPs, on packet sockets. It needs root.

The sockets are bound to no interface, so they outlive one that goes down or is recreated. The kernel names the
interface of each frame after it has undone bonds, bridges and VLANs, and marks the frames of unknown VLANs as meant for
another host. `packet_filter` has the kernel drop all that is not about a listened address or neighbour.

Source: packet(7).
"""

from __future__ import annotations

import socket
from collections.abc import Callable, Iterator

from quorate.core.addresses.interface import (
    AskNeighbour,
    NeighbourFilter,
    NeighbourHeard,
    Network,
    PacketHeard,
    SendPacket,
)
from quorate.host.event_loop.timers import Loop
from quorate.model.addresses import network, packets

from .local import LocalAddresses
from .multicast import SolicitedNodeGroups
from .packet_filter import attach_filter, ethertype_of
from .rtnetlink import ARPHRD_ETHER

_SOCKET_TYPE = socket.SOCK_RAW | socket.SOCK_NONBLOCK | socket.SOCK_CLOEXEC
_FRAMES_PER_READ = 256  # about what a socket's buffer holds
_FOR_THIS_HOST = (socket.PACKET_HOST, socket.PACKET_BROADCAST, socket.PACKET_MULTICAST)
_NO_NEIGHBOURS = NeighbourFilter()


class GroupNotJoined(OSError):
    """The listener works, but may not hear other nodes' probes for an IPv6 address that this node does not hold."""


class PacketSender:
    """Sends probes, requests and announcements. Its socket is opened for the first one, and receives nothing."""

    def __init__(self, addresses: LocalAddresses) -> None:
        self._addresses = addresses
        self._socket: socket.socket | None = None

    def send(self, packet: SendPacket | AskNeighbour) -> None:
        """Send a packet, unless its interface is gone or cannot send. Raises OSError."""
        interface = self._addresses.interface(packet.nic)
        if interface is None or not (interface.has_arp and interface.has_carrier):
            return
        if isinstance(packet, AskNeighbour):
            frame = packets.request_frame(interface.mac, packet.ip, self._addresses.own_ip(interface, packet.ip))
        elif packet.kind == "announcement":
            frame = packets.announcement_frame(interface.mac, packet.ip, is_router=interface.is_ipv6_router)
        else:
            source = self._addresses.link_local_source(interface, packet.ip)
            frame = packets.probe_frame(interface.mac, packet.ip, source)
        if self._socket is None:
            self._socket = socket.socket(socket.AF_PACKET, _SOCKET_TYPE, 0)
        self._socket.sendto(frame, (packet.nic, ethertype_of(packet.ip)))

    def close(self) -> None:
        if self._socket is not None:
            self._socket.close()
            self._socket = None


class PacketListener:
    """Hears the packets about some addresses. `on_readable` is called in the loop, and must call `receive`."""

    def __init__(self, loop: Loop, addresses: LocalAddresses, on_readable: Callable[[], None]) -> None:
        self._loop, self._addresses, self._on_readable = loop, addresses, on_readable
        self._listened: frozenset[tuple[str, str]] = frozenset()
        self._neighbours = _NO_NEIGHBOURS
        self._sockets: dict[int, socket.socket] = {}  # by EtherType
        self._groups = SolicitedNodeGroups()

    def listen(self, listened: frozenset[tuple[str, str]], neighbours: NeighbourFilter = _NO_NEIGHBOURS) -> None:
        """Listen for these pairs of NIC and IP address from now on. Call it again if a NIC changes.

        Raises GroupNotJoined, or another OSError if it cannot listen at all.
        """
        self._set_filters(listened, neighbours)
        ipv6_targets = ((self._addresses.interface(nic), ip) for nic, ip in listened if ":" in ip)
        try:
            self._groups.join_only(frozenset((nic, ip) for nic, ip in ipv6_targets if nic is not None and nic.has_ipv6))
        except OSError as error:
            raise GroupNotJoined(error.errno, error.strerror) from error

    def _set_filters(self, listened: frozenset[tuple[str, str]], neighbours: NeighbourFilter) -> None:
        if (listened, neighbours) == (self._listened, self._neighbours):
            return
        for ethertype in (network.ETHERTYPE_ARP, packets.ETHERTYPE_IPV6):
            if any(ethertype_of(ip) == ethertype for _, ip in listened):
                if ethertype not in self._sockets:
                    self._sockets[ethertype] = socket.socket(socket.AF_PACKET, _SOCKET_TYPE, socket.htons(ethertype))
                    self._loop.add_reader(self._sockets[ethertype].fileno(), self._on_readable)
                attach_filter(self._sockets[ethertype], ethertype, listened, neighbours)
            elif ethertype in self._sockets:
                self._close_socket(ethertype)
        self._listened, self._neighbours = listened, neighbours

    def receive(self) -> list[PacketHeard | NeighbourHeard]:
        """Return the packets that have arrived. A flood is read only in part, and the rest waits for the next call."""
        return [
            event
            for packet_socket in self._sockets.values()
            for nic, frame in _incoming_frames(packet_socket)
            for event in self._events_in(nic, frame)
        ]

    def _events_in(self, nic: str, frame: bytes) -> Iterator[PacketHeard | NeighbourHeard]:
        found = [
            packet
            for packet in packets.classify_frame(frame)
            if not self._addresses.is_other_local_mac(packet.mac, nic)
        ]
        for packet in found:
            if (nic, packet.ip) in self._listened:
                yield PacketHeard(nic=nic, ip=packet.ip, mac=packet.mac, kind=packet.kind)
        sender = packets.neighbour_packet(frame, found)
        if sender is None or (nic, sender.ip) in self._listened:
            return
        is_answer = not sender.wanted_ip and (nic, sender.ip) in self._neighbours.answers_from
        if is_answer or (nic, sender.wanted_ip) in self._neighbours.requests_for:
            yield NeighbourHeard(network=Network.of(nic, sender.ip), ip=sender.ip, is_answer=is_answer)

    def close(self) -> None:
        for ethertype in list(self._sockets):
            self._close_socket(ethertype)
        self._groups.close()
        self._listened = frozenset()

    def _close_socket(self, ethertype: int) -> None:
        with self._sockets.pop(ethertype) as packet_socket:
            self._loop.remove_reader(packet_socket.fileno())


def _incoming_frames(packet_socket: socket.socket) -> Iterator[tuple[str, bytes]]:
    for _ in range(_FRAMES_PER_READ):
        try:
            frame, (nic, _, packet_type, hardware_type, _) = packet_socket.recvfrom(network.FRAME_MAX)
        except BlockingIOError:
            return
        if packet_type in _FOR_THIS_HOST and hardware_type == ARPHRD_ETHER:
            yield nic, frame
