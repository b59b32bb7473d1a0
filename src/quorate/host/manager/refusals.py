"""Hears that a peer's kernel refuses heartbeats: its machine is alive, and no engine runs there.

A kernel answers what is sent to a port without a process by an ICMP error (port unreachable), a machine without power by nothing,
and one whose engine hangs by nothing either. Heartbeats go on to a lost peer, so there is such an error at least once a second.
It is read from a raw socket, because it belongs to the engine's or Corosync's own sockets. Where there is none (no root, a
firewall that drops them, a multicast or serial link) nothing is told, and such a peer is taken for dead a little sooner.

What counts: an error from the peer's own address about a packet from this node's address of that link to the port of that link.
"""

from __future__ import annotations

import asyncio
import socket
import struct
from collections.abc import Callable
from ipaddress import ip_address

from quorate.core.manager.returning import REFUSED
from quorate.host import clock
from quorate.host.probes import only_icmp6
from quorate.model.engine import group
from quorate.model.ids import SECOND, NodeId
from quorate.model.settings import SerialLink, Settings

GAP_NS = SECOND // 2  # one word in so long for each peer
_UNREACHABLE, _PORT = 3, 3  # RFC 792
_UNREACHABLE6, _PORT6 = 1, 4  # RFC 4443
_ICMP_FILTER, _ICMP6_FILTER, _SOL_RAW = 1, 1, 255  # linux/icmp.h, linux/icmpv6.h
_UDP = 17
_PACKETS_PER_TURN = 64
_PACKET_MAX = 2048

Place = tuple[str, str, int]  # own address, the peer's, port


class Refusals:
    """Listens for the ICMP errors by which a peer's kernel refuses heartbeats. Lives in the manager's loop. `post` is given a Diagnosis
    with the peer."""

    def __init__(
        self, settings: Settings, post: Callable[[group.Diagnosis], None], now: Callable[[], int] = clock.now
    ) -> None:
        self._post = post
        self._now = now
        self._told: dict[int, int] = {}
        self._sockets: list[socket.socket] = []
        self._places: dict[Place, tuple[int, str]] = {}
        for link in settings.links:
            if isinstance(link, SerialLink):
                continue
            own = _plain(link.addresses[settings.node])
            for node in settings.nodes:
                if node.name != settings.node:
                    self._places[own, _plain(link.addresses[node.name]), link.port] = (node.id, link.name)

    def begin(self) -> str:
        """Why nothing can be heard, or nothing."""
        for version in sorted({ip_address(own).version for own, _, _ in self._places}):
            try:
                made = _open(version)
            except OSError as error:
                return str(error.strerror)
            self._sockets.append(made)
            asyncio.get_running_loop().add_reader(made.fileno(), self._readable, made, version)
        return ""

    def close(self) -> None:
        for made in self._sockets:
            asyncio.get_running_loop().remove_reader(made.fileno())
            made.close()
        self._sockets.clear()

    def _readable(self, made: socket.socket, version: int) -> None:
        for _ in range(_PACKETS_PER_TURN):
            try:
                data, sender = made.recvfrom(_PACKET_MAX)
            except OSError:
                return  # nothing more
            place = refused(data) if version == 4 else refused6(data)
            if place is not None and place[1] == _plain(str(sender[0])):
                self._hear(place)

    def _hear(self, place: Place) -> None:
        found = self._places.get(place)
        if found is None:
            return
        peer, link = found
        now = self._now()
        if now - self._told.get(peer, -GAP_NS) >= GAP_NS:
            self._told[peer] = now
            self._post(group.Diagnosis(code=REFUSED, peer=NodeId(peer), link=link, fields={}))


def refused(packet: bytes) -> Place | None:
    """Read an IPv4 packet with an ICMP error: who sent what was refused, to whom, to which port."""
    if len(packet) < 20:
        return None
    inner = packet[(packet[0] & 15) * 4 :]
    if len(inner) < 8 + 20 or inner[0] != _UNREACHABLE or inner[1] != _PORT:
        return None
    quoted = inner[8:]
    udp = quoted[(quoted[0] & 15) * 4 :]
    if quoted[9] != _UDP or len(udp) < 4:
        return None
    return socket.inet_ntoa(quoted[12:16]), socket.inet_ntoa(quoted[16:20]), struct.unpack("!H", udp[2:4])[0]


def refused6(packet: bytes) -> Place | None:
    """The same of an ICMPv6 message, which comes without its header."""
    if len(packet) < 8 + 40 + 4 or packet[0] != _UNREACHABLE6 or packet[1] != _PORT6:
        return None
    quoted = packet[8:]
    if quoted[6] != _UDP:
        return None
    own, peer = (socket.inet_ntop(socket.AF_INET6, quoted[at : at + 16]) for at in (8, 24))
    return own, peer, struct.unpack("!H", quoted[42:44])[0]


def _plain(address: str) -> str:
    return str(ip_address(address.partition("%")[0]))


def _open(version: int) -> socket.socket:
    family, protocol = (
        (socket.AF_INET, socket.IPPROTO_ICMP) if version == 4 else (socket.AF_INET6, socket.IPPROTO_ICMPV6)
    )
    made = socket.socket(family, socket.SOCK_RAW | socket.SOCK_NONBLOCK | socket.SOCK_CLOEXEC, protocol)
    if version == 4:
        made.setsockopt(_SOL_RAW, _ICMP_FILTER, struct.pack("=I", 0xFFFFFFFF & ~(1 << _UNREACHABLE)))
    else:
        made.setsockopt(socket.IPPROTO_ICMPV6, _ICMP6_FILTER, only_icmp6(_UNREACHABLE6))
    return made
