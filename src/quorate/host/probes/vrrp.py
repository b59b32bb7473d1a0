"""Listens for VRRP advertisements. It sends none, and needs root.

Source: RFC 3768 and RFC 5798, section 5. Both versions have the number of addresses and their list at the same offsets.
"""

from __future__ import annotations

import asyncio
import socket
import struct
from collections.abc import Collection
from ipaddress import ip_address

from quorate.host.probes import ProbeError

_PROTOCOL = 112
_GROUPS = {4: "224.0.0.18", 6: "ff02::12"}
_ADVERTISEMENT = 1
_COUNT_AT, _ADDRESSES_AT = 3, 8
_PACKET_BYTES_MAX = 8192


async def advertisers(ips: Collection[str], version: int, nic: str, seconds: float) -> dict[str, str]:
    """Listen for `seconds`, and return a sender for each of the addresses that was advertised. Raises ProbeError."""
    senders: dict[str, str] = {}
    try:
        with socket.socket(socket.AF_INET if version == 4 else socket.AF_INET6, socket.SOCK_RAW, _PROTOCOL) as sock:
            sock.setblocking(False)
            group, index = ip_address(_GROUPS[version]).packed, struct.pack("i", socket.if_nametoindex(nic))
            if version == 4:
                sock.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, group + bytes(4) + index)
            else:
                sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP, group + index)
            async with asyncio.timeout(seconds):
                while True:
                    packet, source = await asyncio.get_running_loop().sock_recvfrom(sock, _PACKET_BYTES_MAX)
                    senders |= {ip: source[0] for ip in advertised_addresses(packet, version) if ip in ips}
                    await asyncio.sleep(0)  # A flood must not hold up the timeout.
    except TimeoutError:
        return senders
    except OSError as error:
        raise ProbeError(f"cannot listen for VRRP on {nic}: {error.strerror or error}") from None


def advertised_addresses(packet: bytes, version: int) -> list[str]:
    """Return the addresses that a master claims in a packet of a raw socket. With IPv4, that has the IP header."""
    message = packet[(packet[0] & 0x0F) * 4 :] if version == 4 and packet else packet
    if len(message) < _ADDRESSES_AT or message[0] & 0x0F != _ADVERTISEMENT:
        return []
    size = 4 if version == 4 else 16
    offsets = range(_ADDRESSES_AT, len(message) - size + 1, size)[: message[_COUNT_AT]]
    return [str(ip_address(message[offset : offset + size])) for offset in offsets]
