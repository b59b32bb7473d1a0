"""Builds and classifies the Ethernet frames with which a virtual IP is probed and announced.

An IPv6 probe has a link-local source. With the unspecified source of duplicate address detection, the holder would
answer to all nodes, and its answer could not be told from an announcement.

Source: RFC 5227 (ARP probes and announcements); RFC 4861 sections 4.3, 4.4 and 7.2.6; RFC 4291 appendix A.
"""

from __future__ import annotations

from ipaddress import IPv4Address, IPv6Address
from typing import Literal

import msgspec

from quorate.model.addresses import network

ETHERTYPE_IPV6 = 0x86DD
PROTOCOL_ICMPV6 = 58
ARP_REPLY = 2
SOLICITATION, ADVERTISEMENT = 135, 136
# Offsets in a frame.
ARP_OPERATION_AT, ARP_SENDER_AT, ARP_TARGET_AT = 21, 28, 38
NEXT_HEADER_AT, IPV6_SOURCE_AT, ICMPV6_AT, NDP_TARGET_AT = 20, 22, 54, 62
_HOP_LIMIT_AT, _IPV6_DESTINATION_AT = 21, 38
_ROUTER_FLAG, _SOLICITED_FLAG, _OVERRIDE_FLAG = 0x80, 0x40, 0x20
_TARGET_LINK_OPTION = bytes((2, 1))
_ALL_NODES = "ff02::1"


class AddressPacket(msgspec.Struct, frozen=True, kw_only=True):
    """What a frame says about one address. For the kinds, see `core/addresses/interface.PacketKind`."""

    ip: str
    mac: str
    kind: Literal["reply", "announcement", "claim", "probe"]


class NeighbourPacket(msgspec.Struct, frozen=True, kw_only=True):
    """A machine's request for an address, or its answer to a request for its own."""

    ip: str
    mac: str
    wanted_ip: str = ""  # "" in an answer


def request_frame(mac: bytes, ip: str, own_ip: str) -> bytes:
    """Return a frame that asks a neighbour for its MAC. Without `own_ip`, it is a probe."""
    return network.arp_request(mac, own_ip, ip) if own_ip and ":" not in ip else probe_frame(mac, ip, own_ip)


def probe_frame(mac: bytes, ip: str, link_local: str = "") -> bytes:
    """Return a frame that asks who has the address. Without `link_local`, an IPv6 source is derived from the MAC."""
    if ":" not in ip:
        return network.arp_request(mac, "0.0.0.0", ip)
    derived = b"\xfe\x80" + bytes(6) + bytes((mac[0] ^ 2,)) + mac[1:3] + b"\xff\xfe" + mac[3:]
    source = IPv6Address(link_local).packed if link_local else derived
    return _multicast_frame(mac, source, network.solicited_node_address(ip), network.neighbour_solicitation(mac, ip))


def announcement_frame(mac: bytes, ip: str, *, is_router: bool = False) -> bytes:
    """Return a frame that makes the neighbours send the address's traffic to this MAC.

    A host deletes its routes through an IPv6 address that is announced without the Router flag (RFC 4861, 7.2.5).
    """
    if ":" not in ip:
        return network.arp_request(mac, ip, ip)
    packed = IPv6Address(ip).packed
    flags = _OVERRIDE_FLAG | (_ROUTER_FLAG if is_router else 0)
    message = bytes((ADVERTISEMENT, 0, 0, 0, flags, 0, 0, 0)) + packed + _TARGET_LINK_OPTION + mac
    return _multicast_frame(mac, packed, _ALL_NODES, message)


def classify_frame(frame: bytes) -> list[AddressPacket]:
    """Return what a frame says about addresses. A neighbour solicitation can both ask for one and claim another."""
    if int.from_bytes(frame[12:14], "big") == ETHERTYPE_IPV6:
        return _classify_ndp(frame)
    sender, target = frame[ARP_SENDER_AT : ARP_SENDER_AT + 4], frame[ARP_TARGET_AT : ARP_TARGET_AT + 4]
    if sender == bytes(4):
        # With its target as the sender, a probe passes the same checks as any other request.
        asker = network.parse_arp(frame[:ARP_SENDER_AT] + target + frame[ARP_SENDER_AT + 4 :])
        return [AddressPacket(ip=asker.address, mac=asker.mac, kind="probe")] if asker and not asker.is_reply else []
    holder = network.parse_arp(frame)
    if holder is None:
        return []
    if sender == target:
        return [AddressPacket(ip=holder.address, mac=holder.mac, kind="announcement")]
    # An answer to the kernel's own request is no reply, or the standby would count more answers than probes.
    is_reply = holder.is_reply and IPv4Address(target).is_unspecified
    return [AddressPacket(ip=holder.address, mac=holder.mac, kind="reply" if is_reply else "claim")]


def neighbour_packet(frame: bytes, packets: list[AddressPacket]) -> NeighbourPacket | None:
    """Return the request or the answer in a frame, or None. `packets` is what `classify_frame` has found in it."""
    if not packets or (sender := packets[-1]).kind in ("probe", "announcement"):
        return None
    if ":" not in sender.ip:
        is_answer = frame[ARP_OPERATION_AT] == ARP_REPLY
        wanted_ip = "" if is_answer else str(IPv4Address(frame[ARP_TARGET_AT : ARP_TARGET_AT + 4]))
    elif frame[ICMPV6_AT] == SOLICITATION:
        wanted_ip = str(IPv6Address(frame[NDP_TARGET_AT : NDP_TARGET_AT + 16]))
    elif frame[ICMPV6_AT + 4] & _SOLICITED_FLAG:
        wanted_ip = ""
    else:
        return None
    return NeighbourPacket(ip=sender.ip, mac=sender.mac, wanted_ip=wanted_ip)


def _classify_ndp(frame: bytes) -> list[AddressPacket]:
    message = frame[ICMPV6_AT : ICMPV6_AT + int.from_bytes(frame[18:20], "big")]
    if len(message) < 24 or (frame[NEXT_HEADER_AT], frame[_HOP_LIMIT_AT]) != (PROTOCOL_ICMPV6, network.HOP_LIMIT):
        return []
    if message[0] not in (SOLICITATION, ADVERTISEMENT) or message[1] or frame[6] & 1:
        return []
    source = IPv6Address(frame[IPV6_SOURCE_AT:_IPV6_DESTINATION_AT])
    destination = IPv6Address(frame[_IPV6_DESTINATION_AT:ICMPV6_AT])
    target, sender_mac = str(IPv6Address(message[8:24])), network.format_mac(frame[6:12])
    if message[0] == SOLICITATION:
        # With a global source, it is a client's request.
        is_probe = destination.is_multicast and (source.is_link_local or source.is_unspecified)
        packets = [AddressPacket(ip=target, mac=sender_mac, kind="probe")] if is_probe else []
        return (
            packets
            if source.is_unspecified
            else [*packets, AddressPacket(ip=str(source), mac=sender_mac, kind="claim")]
        )
    holder = network.parse_advertisement(message, network.HOP_LIMIT)
    mac = holder.mac if holder is not None else sender_mac
    if not message[4] & _SOLICITED_FLAG:
        return [AddressPacket(ip=target, mac=mac, kind="announcement" if message[4] & _OVERRIDE_FLAG else "claim")]
    # The kernel's own solicitations have a global source, or are unicast and get an answer without a MAC.
    is_reply = holder is not None and destination.is_link_local
    return [AddressPacket(ip=target, mac=mac, kind="reply" if is_reply else "claim")]


def _multicast_frame(mac: bytes, source: bytes, group: str, message: bytes) -> bytes:
    """Wrap an ICMPv6 message whose checksum is still zero."""
    destination, length = IPv6Address(group).packed, len(message).to_bytes(2, "big")
    checksum = network.checksum(source + destination + length + bytes((0, PROTOCOL_ICMPV6)) + message)
    ethernet = b"\x33\x33" + destination[12:] + mac + ETHERTYPE_IPV6.to_bytes(2, "big")
    header = b"\x60\0\0\0" + length + bytes((PROTOCOL_ICMPV6, network.HOP_LIMIT)) + source + destination
    return ethernet + header + message[:2] + checksum.to_bytes(2, "big") + message[4:]
