"""Pings several addresses concurrently, with a timeout.

A ping socket (SOCK_DGRAM) is used if the kernel allows this user one (`net.ipv4.ping_group_range`), and a raw socket
otherwise. A reply counts only if it comes from the pinged address and has our identifier, a sequence number of this
probe, and its random payload. Everything else is dropped, most of it already by the socket's filter.
"""

from __future__ import annotations

import contextlib
import os
import socket
from collections.abc import Sequence
from ipaddress import ip_address

import msgspec

from quorate.host import clock
from quorate.host.probes import ProbeError
from quorate.host.probes.asking import ICMP_BY_IP_VERSION, ask_until, open_raw_icmp_socket
from quorate.host.probes.interface import NoRoute, route_to
from quorate.model.addresses import network

_PACKET_BYTES_MAX = 2048
_ECHO_REPLY_TYPES = {4: 0, 6: 129}


class PingResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of pinging one address."""

    address: str
    answered_us: int | None = None  # the round-trip time; None if there was no reply
    send_error: str = ""  # why the request could not be sent


def is_own(address: str) -> bool:
    """Return whether this machine currently holds the address. Pinging such an address proves nothing about the
    network.

    This asks the routing table instead of trying to bind. With `ip_nonlocal_bind`, which is common with a proxy or
    keepalived, a socket can be bound to any address.

    Raises ProbeError if the kernel cannot be queried.
    """
    try:
        return route_to(address).is_local
    except NoRoute:
        return False


async def ask(
    addresses: Sequence[str], timeout_s: float, *, enough: int | None = None, interface: str = ""
) -> dict[str, PingResult]:
    """Ping the addresses and return the result for each.

    Return after `timeout_s`, or as soon as `enough` addresses (by default all) have replied. Raises ProbeError.
    """
    targets = list(dict.fromkeys(addresses))
    replies_needed = len(targets) if enough is None else min(enough, len(targets))
    pingers = []
    with contextlib.ExitStack() as sockets:
        for version in (4, 6):
            family_targets = [address for address in targets if ip_address(address).version == version]
            if family_targets:
                sock = sockets.enter_context(_open_icmp_socket(version, interface))
                pingers.append(_Pinger(version, family_targets, sock))
        await ask_until(lambda: sum(pinger.reply_count for pinger in pingers) >= replies_needed, pingers, timeout_s)
    return {address: pinger.results[address] for pinger in pingers for address in pinger.results}


class _Pinger:
    """The socket and state for one address family during a probe."""

    def __init__(self, ip_version: int, addresses: list[str], sock: socket.socket) -> None:
        self.ip_version, self.addresses, self.sock = ip_version, addresses, sock
        self.results = {address: PingResult(address=address) for address in addresses}
        self.reply_count = 0
        self._payload = os.urandom(network.ECHO_PAYLOAD_BYTES)
        self._is_raw = sock.type == socket.SOCK_RAW
        # For a ping socket, the kernel uses its port number as the identifier.
        self._identifier = int.from_bytes(os.urandom(2), "big") if self._is_raw else sock.getsockname()[1]
        self._sequence = int.from_bytes(os.urandom(2), "big")
        # (address, send time), by sequence number
        self._sent_requests: dict[int, tuple[str, int]] = {}

    def send(self) -> None:
        for address in self.addresses:
            if self.results[address].answered_us is not None:
                continue
            self._sequence = (self._sequence + 1) & 0xFFFF
            packet = network.echo_request(self.ip_version, self._identifier, self._sequence, self._payload)
            self._sent_requests[self._sequence] = (address, clock.now())
            try:
                self.sock.sendto(packet, _socket_address(address))
            except OSError as error:
                self.results[address] = PingResult(address=address, send_error=str(error.strerror))

    def receive(self) -> None:
        packet, (source, *_) = self.sock.recvfrom(_PACKET_BYTES_MAX)
        reply = network.parse_echo_reply(self.ip_version, packet, has_ip_header=self._is_raw and self.ip_version == 4)
        if reply is None or reply.identifier != self._identifier or reply.payload != self._payload:
            return
        address, sent_at = self._sent_requests.get(reply.sequence, ("", 0))
        if not address or ip_address(source.partition("%")[0]) != ip_address(address.partition("%")[0]):
            return
        if self.results[address].answered_us is None:
            self.results[address] = PingResult(address=address, answered_us=(clock.now() - sent_at) // 1000)
            self.reply_count += 1


def _socket_address(address: str) -> tuple[str, int] | tuple[str, int, int, int]:
    """Return the destination for `sendto`, which ignores the zone in a text such as `fe80::1%eth0`. Raises OSError."""
    ip, _, zone = address.partition("%")
    if not zone:
        return ip, 0
    return ip, 0, 0, int(zone) if zone.isdecimal() else socket.if_nametoindex(zone)


def _open_icmp_socket(ip_version: int, interface: str) -> socket.socket:
    """Open a ping socket, or else a raw one."""
    family, protocol = ICMP_BY_IP_VERSION[ip_version]
    for socket_type in (socket.SOCK_DGRAM, socket.SOCK_RAW):
        try:
            if socket_type == socket.SOCK_RAW:
                sock = open_raw_icmp_socket(ip_version, _ECHO_REPLY_TYPES[ip_version])
            else:
                sock = socket.socket(family, socket_type | socket.SOCK_NONBLOCK, protocol)
        except OSError as error:
            cause = str(error.strerror)
            continue
        try:
            if socket_type == socket.SOCK_DGRAM:
                sock.bind(("", 0) if ip_version == 4 else ("::", 0))
            if interface:
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, interface.encode())
        except OSError as error:
            sock.close()
            if interface:
                raise ProbeError(f"interface {interface}: {error.strerror}") from None
            cause = str(error.strerror)
            continue
        return sock
    raise ProbeError(
        f"no socket for ICMP over IPv{ip_version}: {cause}; run as root or widen net.ipv4.ping_group_range"
    )
