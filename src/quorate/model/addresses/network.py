"""Build and parse the packets with which a machine probes its network: ICMP echo, ARP and Neighbour Discovery."""

from __future__ import annotations

from ipaddress import IPv4Address, IPv6Address

import msgspec

# ICMP echo for IPv4 and IPv6. Only a well-formed echo reply is accepted. The caller must check that it matches the
# request (identifier, sequence, payload, sender). The ICMPv6 checksum covers the addresses, so the kernel handles it in
# both directions. Source: RFC 792, RFC 4443 section 4.

ECHO_PAYLOAD_BYTES = 24
_ICMP_HEADER_BYTES = 8
_IP_HEADER_MIN = 20
_PROTOCOL_ICMP = 1
_ECHO_REQUEST_TYPES = {4: 8, 6: 128}
_ECHO_REPLY_TYPES = {4: 0, 6: 129}


class EchoReply(msgspec.Struct, frozen=True, kw_only=True):
    identifier: int
    sequence: int
    payload: bytes


def echo_request(version: int, identifier: int, sequence: int, payload: bytes) -> bytes:
    """Return an echo request for IP `version` 4 or 6. The numbers are taken modulo 65,536."""
    head = bytes((_ECHO_REQUEST_TYPES[version], 0))
    rest = (identifier & 0xFFFF).to_bytes(2, "big") + (sequence & 0xFFFF).to_bytes(2, "big") + payload
    checksum_value = checksum(head + b"\0\0" + rest) if version == 4 else 0
    return head + checksum_value.to_bytes(2, "big") + rest


def parse_echo_reply(version: int, packet: bytes, *, has_ip_header: bool = False) -> EchoReply | None:
    """Return the echo reply in a packet, or None for anything else. Set `has_ip_header` for packets from a raw IPv4
    socket.
    """
    if has_ip_header:
        icmp_packet = _without_ip_header(packet)
        if icmp_packet is None:
            return None
        packet = icmp_packet
    if len(packet) < _ICMP_HEADER_BYTES or packet[0] != _ECHO_REPLY_TYPES[version] or packet[1] != 0:
        return None
    if version == 4 and checksum(packet) != 0:
        return None
    return EchoReply(
        identifier=int.from_bytes(packet[4:6], "big"),
        sequence=int.from_bytes(packet[6:8], "big"),
        payload=packet[8:],
    )


def checksum(data: bytes) -> int:
    """Return the Internet checksum (RFC 1071). It is 0 for data that contains its own valid checksum."""
    padded = data + b"\0" * (len(data) % 2)
    total = sum(int.from_bytes(padded[offset : offset + 2], "big") for offset in range(0, len(padded), 2))
    while total >> 16:
        total = (total & 0xFFFF) + (total >> 16)
    return ~total & 0xFFFF


def _without_ip_header(packet: bytes) -> bytes | None:
    if len(packet) < _IP_HEADER_MIN or packet[0] >> 4 != 4 or packet[9] != _PROTOCOL_ICMP:
        return None
    length = (packet[0] & 0x0F) * 4
    if length < _IP_HEADER_MIN or len(packet) < length:
        return None
    return packet[length:]


# ARP (IPv4) and Neighbour Discovery (IPv6), which show which machine holds an address on this network. The frames are
# Ethernet frames. A reply is reported as (address, MAC); two MACs for one address mean a duplicate address. Source: RFC
# 826, RFC 5227 (probes), RFC 4861 sections 4.3, 4.4.

ETHERTYPE_ARP = 0x0806
BROADCAST_MAC = b"\xff" * 6
NO_MAC = b"\0" * 6
FRAME_MAX = 1514
HOP_LIMIT = 255  # A Neighbour Discovery packet with a lower hop limit was routed, and is ignored.
# The types of Ethernet and IPv4, and the lengths of their addresses.
_ARP_HEAD = bytes.fromhex("0001 0800 06 04")
_ARP_BYTES = 28
_ETHERNET_HEADER_BYTES = 14
_SOLICITATION, _ADVERTISEMENT = 135, 136
_SOURCE_LINK, _TARGET_LINK = 1, 2
_OPTIONS_MAX = 16


class AddressHolder(msgspec.Struct, frozen=True, kw_only=True):
    """A machine (`mac`) that claims to have `address`."""

    address: str
    mac: str
    is_reply: bool = True  # It replied. Otherwise it sent an announcement or a request.


def format_mac(mac: bytes) -> str:
    return mac.hex(":")


def arp_request(own_mac: bytes, own_address: str, target: str) -> bytes:
    """Return a broadcast ARP request. With `own_address` 0.0.0.0 it is a probe, which changes no neighbour's table."""
    body = _ARP_HEAD + b"\0\1" + own_mac + IPv4Address(own_address).packed + NO_MAC + IPv4Address(target).packed
    return (BROADCAST_MAC + own_mac + ETHERTYPE_ARP.to_bytes(2, "big") + body).ljust(60, b"\0")


def parse_arp(frame: bytes) -> AddressHolder | None:
    """Return the sender's claim to an address, or None if the frame is not ARP for Ethernet and IPv4, or is a probe."""
    if len(frame) < _ETHERNET_HEADER_BYTES + _ARP_BYTES or int.from_bytes(frame[12:14], "big") != ETHERTYPE_ARP:
        return None
    body = frame[_ETHERNET_HEADER_BYTES : _ETHERNET_HEADER_BYTES + _ARP_BYTES]
    operation = int.from_bytes(body[6:8], "big")
    mac, address = body[8:14], body[14:18]
    if body[:6] != _ARP_HEAD or operation not in (1, 2) or not any(address) or not _is_unicast(mac):
        return None
    return AddressHolder(address=str(IPv4Address(address)), mac=format_mac(mac), is_reply=operation == 2)


def neighbour_solicitation(own_mac: bytes, target: str) -> bytes:
    """Return an ICMPv6 neighbour solicitation for `solicited_node_address(target)`. The kernel adds the checksum."""
    head = bytes((_SOLICITATION, 0, 0, 0)) + b"\0\0\0\0"
    return head + IPv6Address(target).packed + bytes((_SOURCE_LINK, 1)) + own_mac


def solicited_node_address(target: str) -> str:
    return str(IPv6Address(bytes.fromhex("ff0200000000000000000001ff") + IPv6Address(target).packed[13:]))


def parse_advertisement(message: bytes, hop_limit: int) -> AddressHolder | None:
    """Return the address claim in a neighbour advertisement, or None if the message is not one, was routed, or names no
    MAC.
    """
    if hop_limit != HOP_LIMIT or len(message) < 24 or message[0] != _ADVERTISEMENT or message[1] != 0:
        return None
    target = IPv6Address(message[8:24])
    if target.is_multicast:
        return None
    offset = 24
    for _ in range(_OPTIONS_MAX):
        if offset + 8 > len(message) or message[offset + 1] == 0:
            return None
        size = message[offset + 1] * 8
        if message[offset] == _TARGET_LINK and size == 8:
            mac = message[offset + 2 : offset + 8]
            return AddressHolder(address=str(target), mac=format_mac(mac)) if _is_unicast(mac) else None
        offset += size
    return None


def _is_unicast(mac: bytes) -> bool:
    return len(mac) == 6 and any(mac) and not mac[0] & 1
