"""Test that the parsers of ICMP, ARP and Neighbour Discovery accept only well-formed packets."""

from __future__ import annotations

from ipaddress import IPv4Address, IPv6Address

from hypothesis import given
from hypothesis import strategies as st

from quorate.model.addresses import network

versions = st.sampled_from((4, 6))
numbers = st.integers(0, 65_535)
macs = st.binary(min_size=6, max_size=6).map(lambda mac: bytes((mac[0] & 0xFE | 2,)) + mac[1:])


def as_reply(version: int, request: bytes) -> bytes:
    """Return the reply that a well-behaved machine sends to an echo request."""
    head = bytes(({4: 0, 6: 129}[version], 0)) + b"\0\0" + request[4:]
    check = network.checksum(head) if version == 4 else 0
    return head[:2] + check.to_bytes(2, "big") + head[4:]


@given(versions, numbers, numbers, st.binary(max_size=64), st.booleans())
def test_a_valid_reply_is_parsed_completely(
    version: int, identifier: int, sequence: int, payload: bytes, raw: bool
) -> None:
    packet = as_reply(version, network.echo_request(version, identifier, sequence, payload))
    has_header = raw and version == 4
    if has_header:
        packet = bytes((0x46,)) + bytes(8) + b"\x01" + bytes(14) + packet  # with an option of four bytes
    parsed = network.parse_echo_reply(version, packet, has_ip_header=has_header)
    assert parsed == network.EchoReply(identifier=identifier, sequence=sequence, payload=payload)


@given(versions, st.binary(max_size=200), st.booleans())
def test_any_bytes_are_a_reply_or_none(version: int, packet: bytes, raw: bool) -> None:
    parsed = network.parse_echo_reply(version, packet, has_ip_header=raw)
    assert parsed is None or parsed.payload == packet[-len(parsed.payload) :] or not parsed.payload


@given(numbers, numbers, st.binary(min_size=8, max_size=8), st.integers(0, 127), st.integers(1, 255))
def test_a_damaged_ipv4_reply_is_refused(identifier: int, sequence: int, payload: bytes, place: int, by: int) -> None:
    packet = bytearray(as_reply(4, network.echo_request(4, identifier, sequence, payload)))
    packet[place % len(packet)] ^= by
    assert network.parse_echo_reply(4, bytes(packet)) is None


def test_our_own_requests_are_no_replies() -> None:
    assert network.parse_echo_reply(4, network.echo_request(4, 1, 1, b"x")) is None
    assert network.parse_echo_reply(6, network.echo_request(6, 1, 1, b"x")) is None


@given(macs, st.ip_addresses(v=4), st.ip_addresses(v=4), st.binary(max_size=20))
def test_arp_answers_are_read_and_probes_claim_nothing(
    mac: bytes, own: IPv4Address, target: IPv4Address, tail: bytes
) -> None:
    frame = bytearray(network.arp_request(mac, str(own), str(target)) + tail)
    parsed_request = network.parse_arp(bytes(frame))
    if int(own) == 0:
        assert parsed_request is None
    else:
        assert parsed_request == network.AddressHolder(address=str(own), mac=mac.hex(":"), is_reply=False)
        frame[21] = 2
        assert network.parse_arp(bytes(frame)) == network.AddressHolder(address=str(own), mac=mac.hex(":"))


@given(st.binary(max_size=100))
def test_any_frame_is_arp_or_none(frame: bytes) -> None:
    parsed = network.parse_arp(frame)
    assert parsed is None or (len(frame) >= 42 and frame[12:14] == b"\x08\x06")


@given(macs, st.ip_addresses(v=6), st.lists(st.binary(min_size=6, max_size=6), max_size=3), st.integers(0, 255))
def test_advertisements_are_accepted_only_from_the_local_network(
    mac: bytes, target: IPv6Address, others: list[bytes], hops: int
) -> None:
    message = bytes((136, 0)) + bytes(6) + target.packed
    for other in others:
        message += bytes((14, 1)) + other
    parsed = network.parse_advertisement(message + bytes((2, 1)) + mac, hops)
    if hops == 255 and not target.is_multicast:
        assert parsed == network.AddressHolder(address=str(target), mac=mac.hex(":"))
    else:
        assert parsed is None


@given(st.binary(max_size=120))
def test_any_message_is_an_advertisement_or_none(tail: bytes) -> None:
    parsed = network.parse_advertisement(bytes((136, 0)) + tail, 255)
    assert parsed is None or len(tail) >= 30
