"""Pings several addresses concurrently, with a timeout.

A ping socket (SOCK_DGRAM) is used if the kernel allows this user one (`net.ipv4.ping_group_range`), and a raw socket
otherwise. A reply counts only if it comes from the pinged address and has our identifier, a sequence number of this
probe, and its random payload. Everything else is dropped, most of it already by the socket's filter.
"""

from __future__ import annotations

import asyncio
import os
import socket
import struct
from collections.abc import Sequence
from ipaddress import ip_address

import msgspec

from quorate.host import clock
from quorate.host.probes import ProbeError, icmp6_filter
from quorate.host.probes.interface import route_to
from quorate.model.addresses import network

PING_ATTEMPTS = 3
_PACKET_BYTES_MAX = 2048
_PACKETS_PER_READ = 64
_ICMP_FILTER, _ICMP6_FILTER = 1, 1  # linux/icmp.h, linux/icmpv6.h
_SOL_RAW = 255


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
    """
    try:
        return route_to(address).is_local
    except ProbeError:
        return False


async def ask(
    addresses: Sequence[str], timeout_s: float, *, enough: int | None = None, interface: str = ""
) -> dict[str, PingResult]:
    """Ping the addresses and return the result for each.

    Return after `timeout_s`, or as soon as `enough` addresses (by default all) have replied. Raises ProbeError.
    """
    targets = list(dict.fromkeys(addresses))
    pingers = []
    try:
        for version in (4, 6):
            family_targets = [address for address in targets if ip_address(address).version == version]
            if family_targets:
                pingers.append(_Pinger(version, family_targets, interface))
        countdown = _ReplyCountdown(len(targets) if enough is None else min(enough, len(targets)))
        for pinger in pingers:
            pinger.open(countdown)
        await _send_and_wait(countdown, pingers, timeout_s)
    finally:
        for pinger in pingers:
            pinger.close()
    return {address: pinger.results[address] for pinger in pingers for address in pinger.results}


class _ReplyCountdown:
    """Sets `reached` once the needed number of replies has arrived."""

    def __init__(self, replies_needed: int) -> None:
        self.remaining = replies_needed
        self.reached = asyncio.Event()

    def count_reply(self) -> None:
        self.remaining -= 1
        if self.remaining <= 0:
            self.reached.set()


async def _send_and_wait(countdown: _ReplyCountdown, pingers: Sequence[_Pinger], timeout_s: float) -> None:
    for _ in range(PING_ATTEMPTS):
        for pinger in pingers:
            pinger.send()
        try:
            async with asyncio.timeout(timeout_s / PING_ATTEMPTS):
                await countdown.reached.wait()
            return
        except TimeoutError:
            continue


class _Pinger(msgspec.Struct):
    """The socket and state for one address family during a probe."""

    ip_version: int
    addresses: list[str]
    interface: str
    results: dict[str, PingResult] = msgspec.field(default_factory=dict)
    _payload: bytes = b""
    _identifier: int = 0
    # (address, send time), by sequence number
    _sent_requests: dict[int, tuple[str, int]] = msgspec.field(default_factory=dict)
    _sequence: int = 0
    _is_raw: bool = False
    _socket: socket.socket | None = None
    _countdown: _ReplyCountdown | None = None

    def open(self, countdown: _ReplyCountdown) -> None:
        self._countdown = countdown
        self._payload = os.urandom(network.ECHO_PAYLOAD_BYTES)
        self._identifier = int.from_bytes(os.urandom(2), "big")
        self._sequence = int.from_bytes(os.urandom(2), "big")
        self.results = {address: PingResult(address=address) for address in self.addresses}
        self._socket, self._is_raw = _open_icmp_socket(self.ip_version, self.interface)
        if not self._is_raw:
            # the kernel uses the socket's port number as the identifier
            self._identifier = self._socket.getsockname()[1]
        asyncio.get_running_loop().add_reader(self._socket.fileno(), self._on_readable)

    def send(self) -> None:
        assert self._socket is not None
        for address in self.addresses:
            if self.results[address].answered_us is not None:
                continue
            self._sequence = (self._sequence + 1) & 0xFFFF
            packet = network.echo_request(self.ip_version, self._identifier, self._sequence, self._payload)
            self._sent_requests[self._sequence] = (address, clock.now())
            try:
                self._socket.sendto(packet, (address, 0))
            except OSError as error:
                self.results[address] = PingResult(address=address, send_error=str(error.strerror))

    def close(self) -> None:
        if self._socket is not None:
            asyncio.get_running_loop().remove_reader(self._socket.fileno())
            self._socket.close()
            self._socket = None

    def _on_readable(self) -> None:
        for _ in range(_PACKETS_PER_READ):
            if self._socket is None:
                return
            try:
                packet, source = self._socket.recvfrom(_PACKET_BYTES_MAX)
            except BlockingIOError:
                return
            except OSError:
                continue  # an ICMP error that the kernel reports, not a reply
            self._on_packet(packet, str(source[0]))

    def _on_packet(self, packet: bytes, source: str) -> None:
        reply = network.parse_echo_reply(self.ip_version, packet, has_ip_header=self._is_raw and self.ip_version == 4)
        if reply is None or reply.identifier != self._identifier or reply.payload != self._payload:
            return
        address, sent_at = self._sent_requests.get(reply.sequence, ("", 0))
        if not address or ip_address(source.partition("%")[0]) != ip_address(address.partition("%")[0]):
            return
        if self.results[address].answered_us is None:
            self.results[address] = PingResult(address=address, answered_us=(clock.now() - sent_at) // 1000)
            assert self._countdown is not None
            self._countdown.count_reply()


def _open_icmp_socket(ip_version: int, interface: str) -> tuple[socket.socket, bool]:
    """Open an ICMP socket. Return it, and whether it is a raw socket."""
    family = socket.AF_INET if ip_version == 4 else socket.AF_INET6
    protocol = socket.IPPROTO_ICMP if ip_version == 4 else socket.IPPROTO_ICMPV6
    for socket_type in (socket.SOCK_DGRAM, socket.SOCK_RAW):
        try:
            sock = socket.socket(family, socket_type | socket.SOCK_NONBLOCK | socket.SOCK_CLOEXEC, protocol)
        except OSError as error:
            cause = str(error.strerror)
            continue
        try:
            if socket_type == socket.SOCK_RAW:
                _set_echo_reply_filter(sock, ip_version)
            else:
                sock.bind(("", 0) if ip_version == 4 else ("::", 0))
            if interface:
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, interface.encode())
        except OSError as error:
            sock.close()
            if interface:
                raise ProbeError(f"interface {interface}: {error.strerror}") from None
            cause = str(error.strerror)
            continue
        return sock, socket_type == socket.SOCK_RAW
    raise ProbeError(
        f"no socket for ICMP over IPv{ip_version}: {cause}; run as root or widen net.ipv4.ping_group_range"
    )


def _set_echo_reply_filter(sock: socket.socket, ip_version: int) -> None:
    """Let only echo replies through."""
    if ip_version == 4:
        sock.setsockopt(_SOL_RAW, _ICMP_FILTER, struct.pack("=I", ~1 & 0xFFFFFFFF))
    else:
        sock.setsockopt(socket.IPPROTO_ICMPV6, _ICMP6_FILTER, icmp6_filter(129))
