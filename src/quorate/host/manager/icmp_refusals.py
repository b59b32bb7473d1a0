"""Detects that a peer's kernel refuses heartbeats, which means that its machine is alive but runs no engine (the
membership and messaging process). The manager daemon uses this.

A kernel answers a packet to a closed port with an ICMP error (port unreachable). A machine without power sends nothing,
and neither does one whose engine hangs. Heartbeats to a lost peer continue, so such an error arrives at least once a
second. It is read from a raw socket, because it is addressed to the sockets of the engine or of Corosync.

The error may be invisible: without root privileges, behind a firewall, or on a multicast or serial link. Nothing is
reported then. Without this sign of life, the peer is considered dead a little sooner.

An error counts only if it comes from the peer's own address and quotes a packet that this node sent to the link's port.
"""

from __future__ import annotations

import asyncio
import socket
import struct
from collections.abc import Callable
from ipaddress import ip_address

from quorate.core.lost_nodes.engine_restarts import HEARTBEAT_REFUSED_CODE
from quorate.host import clock
from quorate.host.probes.asking import open_raw_icmp_socket
from quorate.model.engine import group
from quorate.model.ids import SECOND, NodeId
from quorate.model.settings import SerialLink, Settings

REPORT_INTERVAL_NS = SECOND // 2  # minimum time between reports for one peer
_ICMP_UNREACHABLE, _PORT_UNREACHABLE = 3, 3  # RFC 792
_UNREACHABLE6, _PORT_UNREACHABLE6 = 1, 4  # RFC 4443
_UDP_PROTOCOL = 17
_PACKETS_PER_READ = 64
_PACKET_BYTES_MAX = 2048

Flow = tuple[str, str, int]  # local address, peer's address, port


class IcmpRefusalListener:
    """Listens for the ICMP errors with which a peer's kernel refuses heartbeats.

    It runs in the manager's event loop, and calls `post` with a Diagnosis that names the peer.
    """

    def __init__(
        self, settings: Settings, post: Callable[[group.Diagnosis], None], now: Callable[[], int] = clock.now
    ) -> None:
        self._post = post
        self._now = now
        self._reported_at: dict[int, int] = {}
        self._sockets: list[socket.socket] = []
        self._peers_by_flow: dict[Flow, tuple[int, str]] = {}
        for link in settings.links:
            if isinstance(link, SerialLink):
                continue
            local_address = _normalize_address(link.addresses[settings.node])
            for node in settings.nodes:
                if node.name != settings.node:
                    self._peers_by_flow[local_address, _normalize_address(link.addresses[node.name]), link.port] = (
                        node.id,
                        link.name,
                    )

    def start(self) -> str:
        """Open the raw sockets. Return why that failed, or "" on success."""
        for version in sorted({ip_address(local_address).version for local_address, _, _ in self._peers_by_flow}):
            try:
                sock = open_raw_icmp_socket(version, _ICMP_UNREACHABLE if version == 4 else _UNREACHABLE6)
            except OSError as error:
                return str(error.strerror)
            self._sockets.append(sock)
            asyncio.get_running_loop().add_reader(sock.fileno(), self._on_readable, sock, version)
        return ""

    def close(self) -> None:
        for sock in self._sockets:
            asyncio.get_running_loop().remove_reader(sock.fileno())
            sock.close()
        self._sockets.clear()

    def _on_readable(self, sock: socket.socket, ip_version: int) -> None:
        for _ in range(_PACKETS_PER_READ):
            try:
                data, sender = sock.recvfrom(_PACKET_BYTES_MAX)
            except OSError:
                return  # no more packets
            flow = parse_ipv4_refusal(data) if ip_version == 4 else parse_ipv6_refusal(data)
            if flow is not None and flow[1] == _normalize_address(str(sender[0])):
                self._on_refusal(flow)

    def _on_refusal(self, flow: Flow) -> None:
        entry = self._peers_by_flow.get(flow)
        if entry is None:
            return
        peer, link = entry
        now = self._now()
        if now - self._reported_at.get(peer, -REPORT_INTERVAL_NS) >= REPORT_INTERVAL_NS:
            self._reported_at[peer] = now
            self._post(group.Diagnosis(code=HEARTBEAT_REFUSED_CODE, peer=NodeId(peer), link=link, fields={}))


def parse_ipv4_refusal(packet: bytes) -> Flow | None:
    """Parse an IPv4 packet with an ICMP port-unreachable error. Return the refused packet's source, destination and
    port, or None.
    """
    if len(packet) < 20:
        return None
    icmp = packet[(packet[0] & 15) * 4 :]
    if len(icmp) < 8 + 20 or icmp[0] != _ICMP_UNREACHABLE or icmp[1] != _PORT_UNREACHABLE:
        return None
    refused_packet = icmp[8:]
    udp = refused_packet[(refused_packet[0] & 15) * 4 :]
    if refused_packet[9] != _UDP_PROTOCOL or len(udp) < 4:
        return None
    return (
        socket.inet_ntoa(refused_packet[12:16]),
        socket.inet_ntoa(refused_packet[16:20]),
        struct.unpack("!H", udp[2:4])[0],
    )


def parse_ipv6_refusal(packet: bytes) -> Flow | None:
    """Parse an ICMPv6 message as `parse_ipv4_refusal` does. The message arrives without its IP header."""
    if len(packet) < 8 + 40 + 4 or packet[0] != _UNREACHABLE6 or packet[1] != _PORT_UNREACHABLE6:
        return None
    refused_packet = packet[8:]
    if refused_packet[6] != _UDP_PROTOCOL:
        return None
    source, destination = (
        socket.inet_ntop(socket.AF_INET6, refused_packet[offset : offset + 16]) for offset in (8, 24)
    )
    return source, destination, struct.unpack("!H", refused_packet[42:44])[0]


def _normalize_address(address: str) -> str:
    return str(ip_address(address.partition("%")[0]))
