"""Tests for the packet header and the codec."""

from __future__ import annotations

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from quorate.model.engine import wire


@given(
    st.integers(0, 0xFFFF),
    st.integers(1, 2**31 - 1),
    st.integers(0, 255),
    st.integers(0, 255),
    st.integers(0, 2**128 - 1),
    st.integers(0, 2**48 - 1),
)
def test_a_header_is_the_same_after_packing(
    cluster: int, source: int, link: int, epoch: int, incarnation: int, sequence: int
) -> None:
    header = wire.Header(
        cluster=cluster, source=source, link=link, key_epoch=epoch, incarnation=incarnation, sequence=sequence
    )
    packed = header.pack()
    assert len(packed) == wire.HEADER_BYTES == 32
    assert wire.unpack_header(packed + b"body") == header


@given(st.binary(max_size=64))
def test_garbage_is_a_header_or_a_named_fault(data: bytes) -> None:
    try:
        wire.unpack_header(data)
    except wire.HeaderError as fault:
        assert fault.code == "garbage"


def test_the_header_of_any_version_can_be_read() -> None:
    for version, oldest in ((1, 1), (2, 1), (15, 15)):
        header = wire.Header(
            cluster=1, source=1, link=0, key_epoch=0, incarnation=1, sequence=1, version=version, oldest_version=oldest
        )
        assert wire.unpack_header(header.pack()) == header


@pytest.mark.parametrize("versions", [0x00, 0x01, 0x10, 0x12])
def test_impossible_versions_are_garbage(versions: int) -> None:
    data = bytearray(wire.Header(cluster=1, source=1, link=0, key_epoch=0, incarnation=1, sequence=1).pack())
    data[1] = versions
    with pytest.raises(wire.HeaderError, match="none of a packet of ours") as caught:
        wire.unpack_header(bytes(data))
    assert caught.value.code == "garbage"


def test_a_packet_that_has_grown_is_read_without_what_is_new() -> None:
    grown = msgspec.msgpack.encode([*msgspec.msgpack.decode(wire.encode(wire.OrderProgress((4, 1), 3, 2))), "new", 7])
    assert wire.decode(grown) == wire.OrderProgress((4, 1), 3, 2)
    short = msgspec.msgpack.encode(msgspec.msgpack.decode(wire.encode(PACKETS[0]))[:14])
    assert isinstance(beat := wire.decode(short), wire.Heartbeat) and (beat.seniority, beat.version_range) == (
        0,
        (1, 1),
    )


PACKETS: tuple[wire.Packet, ...] = (
    wire.Heartbeat(
        1, 2, (3, 1), 4, 5, (2, 3), (2,), (3,), (wire.RelayedNodeState(4, (1, 1), (2,)),), ((2, 5, 6),), 7, 8, 9
    ),
    wire.GoodBye("asked to"),
    wire.ViewProposal((4, 1), ((1, 2**63 - 1), (2, 5))),
    wire.ProposalRefusal((4, 1), 9, (3,)),
    wire.StatePacket((4, 1), 7, (3, 1), 12, ((14, 2, 7, 3),), ((2, 7, 3, 3),), 2**63 - 1, 0),
    wire.InstallView((4, 1), ((1, 7, 1),), (wire.ViewCut((3, 1), 12, ((1, 12, (14,)),), (1,)),), ((2, 7, 3, 3),)),
    wire.SubmittedBlocks((4, 1), 1, 0, False, (wire.Block(2, 1, wire.KIND_MESSAGES, (b"a", b"")),)),
    wire.OrderedBlocks((4, 1), 1, 2, 0, (wire.Block(2, 1, wire.KIND_JOIN, (b"77",)),)),
    wire.Ack((4, 1), 3, ((5, 6),)),
    wire.OrderProgress((4, 1), 3, 2),
    wire.FetchRequest((4, 1), ((1, 2),)),
    wire.FetchReply((4, 1), 1, ()),
    wire.Challenge(2**63 - 1),
    wire.ChallengeAnswer(0),
)


@pytest.mark.parametrize("packet", PACKETS, ids=lambda packet: type(packet).__name__)
def test_a_packet_is_the_same_after_encoding(packet: wire.Packet) -> None:
    assert wire.decode(wire.encode(packet)) == packet
    assert wire.datagram_size(packet) == len(wire.encode(packet)) + 48


@given(st.binary(max_size=200))
def test_garbage_bodies_are_refused(body: bytes) -> None:
    try:
        packet = wire.decode(body)
    except (msgspec.ValidationError, msgspec.DecodeError) as refusal:
        assert str(refusal)
    else:
        assert wire.decode(wire.encode(packet)) == packet  # the random bytes happened to be a valid packet


def test_a_heartbeat_of_eight_nodes_is_small() -> None:
    """In the steady state with eight nodes, heartbeats must not overload a serial line."""
    others = (2, 3, 4, 5, 6, 7, 8)
    beat = wire.Heartbeat(
        10**6,
        10**12,
        (1005, 1),
        1005,
        0,
        others,
        others,
        others,
        (),
        tuple((n, 10**12, 500) for n in others),
        10**6,
        10**6,
        10**6,
    )
    assert wire.datagram_size(beat) < 260
