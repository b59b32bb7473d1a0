"""ICMP echo for IPv4 and IPv6: the request as bytes, and what counts as its answer.

An answer counts only if it is a well-formed echo reply; whether it is the one that was asked for (identifier, sequence,
payload, sender) is for who asked. ICMPv6's checksum covers addresses and is the kernel's business, on both ways.

Source: RFC 792, RFC 4443 section 4.
"""

from __future__ import annotations

import msgspec

PAYLOAD_BYTES = 24
_HEADER = 8
_IP_HEADER_MIN = 20
_ICMP = 1
_REQUEST = {4: 8, 6: 128}
_REPLY = {4: 0, 6: 129}


class Reply(msgspec.Struct, frozen=True, kw_only=True):
    identifier: int
    sequence: int
    payload: bytes


def request(version: int, identifier: int, sequence: int, payload: bytes) -> bytes:
    """The bytes of an echo request. `version` of IP: 4 or 6. The numbers are taken modulo 65,536."""
    head = bytes((_REQUEST[version], 0))
    rest = (identifier & 0xFFFF).to_bytes(2, "big") + (sequence & 0xFFFF).to_bytes(2, "big") + payload
    check = checksum(head + b"\0\0" + rest) if version == 4 else 0
    return head + check.to_bytes(2, "big") + rest


def parse_reply(version: int, packet: bytes, *, has_ip_header: bool = False) -> Reply | None:
    """The echo reply in a packet; None for anything else. `has_ip_header`: as a raw IPv4 socket gives it."""
    if has_ip_header:
        stripped = _without_ip_header(packet)
        if stripped is None:
            return None
        packet = stripped
    if len(packet) < _HEADER or packet[0] != _REPLY[version] or packet[1] != 0:
        return None
    if version == 4 and checksum(packet) != 0:
        return None
    return Reply(
        identifier=int.from_bytes(packet[4:6], "big"),
        sequence=int.from_bytes(packet[6:8], "big"),
        payload=packet[8:],
    )


def checksum(data: bytes) -> int:
    """The Internet checksum (RFC 1071); 0 over data that contains its own."""
    padded = data + b"\0" * (len(data) % 2)
    total = sum(int.from_bytes(padded[place : place + 2], "big") for place in range(0, len(padded), 2))
    while total >> 16:
        total = (total & 0xFFFF) + (total >> 16)
    return ~total & 0xFFFF


def _without_ip_header(packet: bytes) -> bytes | None:
    if len(packet) < _IP_HEADER_MIN or packet[0] >> 4 != 4 or packet[9] != _ICMP:
        return None
    length = (packet[0] & 0x0F) * 4
    if length < _IP_HEADER_MIN or len(packet) < length:
        return None
    return packet[length:]
