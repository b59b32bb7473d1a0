"""Tests of the fragmentation and reassembly of packets that are larger than a frame."""

from __future__ import annotations

import random

from hypothesis import given
from hypothesis import strategies as st

from quorate.host.engine.fragments import (
    BUFFERED_BYTES_MAX,
    INCOMPLETE_PACKETS_MAX,
    REASSEMBLY_TIMEOUT_NS,
    PacketReassembler,
    matches_incarnation,
    split_packet,
)
from quorate.model.engine import wire
from tests.campaigns.group.cluster import engine_configuration

ROOM = 1400
SENDER = (0, 2)


def anything(run: int, sequence: int) -> bool:
    return True


class Receiver:
    """Reassembles the fragments from one peer."""

    def __init__(self) -> None:
        self.assembler = PacketReassembler()

    def take(self, part: bytes) -> bytes | None:
        return self.assembler.add_fragment(SENDER, part, 0, anything)


def packet(number: int, size: int, incarnation: int = 7) -> bytes:
    header = wire.Header(
        cluster=1, source=2, link=0, key_epoch=1, incarnation=incarnation, sequence=number, version=2
    ).pack()
    return header + bytes([number]) * (size - len(header))


def test_a_packet_that_fits_into_a_frame_is_not_split() -> None:
    assert split_packet(packet(1, ROOM), ROOM) == [packet(1, ROOM)]


@given(
    sizes=st.lists(st.integers(ROOM + 1, wire.PACKET_BYTES_MAX + 64), min_size=1, max_size=6), seed=st.integers(0, 99)
)
def test_packets_are_reassembled_in_any_fragment_order(sizes: list[int], seed: int) -> None:
    sent = [packet(number, size) for number, size in enumerate(sizes, 1)]
    parts = [part for original in sent for part in split_packet(original, ROOM)]
    assert all(len(part) <= ROOM for part in parts)
    arriving = parts + parts[:3]  # with duplicates
    random.Random(seed).shuffle(arriving)
    assembler = Receiver()
    assert set(filter(None, map(assembler.take, arriving))) >= set(sent)


def test_a_full_window_of_packets_is_reassembled_after_reordering() -> None:
    window = engine_configuration(1, 1, (), 1000)
    sent = [
        packet(number, wire.PACKET_BYTES_MAX)
        for number in range(1, 2 + window.window_bytes // window.fragment_large_bytes)
    ]
    arriving = [part for original in sent for part in split_packet(original, ROOM)]
    random.Random(1).shuffle(arriving)
    assembler = Receiver()
    assert set(filter(None, map(assembler.take, arriving))) == set(sent)


def test_a_packet_with_a_lost_part_is_lost_alone() -> None:
    assembler = Receiver()
    broken, whole = split_packet(packet(1, 8000), ROOM), split_packet(packet(2, 8000), ROOM)
    assert [assembler.take(part) for part in broken[1:]] == [None] * (len(broken) - 1)
    assert [assembler.take(part) for part in whole][-1] == packet(2, 8000)


def test_incomplete_packets_do_not_corrupt_those_of_the_next_incarnation() -> None:
    assembler = Receiver()
    assert [assembler.take(part) for part in split_packet(packet(1, 8000), ROOM)[1:]] == [None] * 5
    assert [assembler.take(part) for part in split_packet(packet(1, 8000, incarnation=8), ROOM)] == [None] * 5 + [
        packet(1, 8000, incarnation=8)
    ]


def test_admission_is_checked_once_per_packet() -> None:
    incarnation, admissions = 0x1234_5678_9ABC, list[tuple[int, int]]()
    assembler = PacketReassembler()

    def may_come(run: int, sequence: int) -> bool:
        admissions.append((run, sequence))
        return matches_incarnation(incarnation, run)

    assert [
        assembler.add_fragment(SENDER, part, 0, may_come) for part in split_packet(packet(5, 8000, incarnation), ROOM)
    ][-1]
    assert admissions == [(0x9ABC, 5)]
    assert not any(
        assembler.add_fragment(SENDER, part, 0, may_come)
        for part in split_packet(packet(6, 8000, incarnation + 1), ROOM)
    )
    for garbage in (b"P", b"P\x00\x01abcdefgh", b"P\x05\x05abcdefghx", b"P\x20\xffabcdefghx", b"P\x00\x00abcdefghx"):
        assert assembler.add_fragment(SENDER, garbage, 0, anything) is None
    assert assembler.buffered_bytes == 0


def test_junk_fragments_use_little_memory_and_expire() -> None:
    assembler = PacketReassembler()
    for sender in range(64):
        for number in range(2 * INCOMPLETE_PACKETS_MAX):
            for place in range(15):
                part = b"P" + bytes((place, 16)) + number.to_bytes(8, "big") + bytes(ROOM - 11)
                assert assembler.add_fragment((0, sender), part, 0, anything) is None
    assert BUFFERED_BYTES_MAX - 16 * ROOM < assembler.buffered_bytes <= BUFFERED_BYTES_MAX
    parts = split_packet(packet(3, 8000), ROOM)
    assert [assembler.add_fragment((1, 1), part, 1, anything) for part in parts][-1] == packet(3, 8000), (
        "another sender has room all the same"
    )
    assembler.expire(REASSEMBLY_TIMEOUT_NS + 1)
    assert assembler.buffered_bytes == 0 and not assembler._packets_by_sender


def test_a_received_fragment_cannot_be_replaced() -> None:
    assembler = Receiver()
    first, *others = split_packet(packet(3, 8000), ROOM)
    assert assembler.take(first) is None
    assert assembler.take(first[:-1] + b"x") is None and assembler.take(first[:2] + b"\x0a" + first[3:]) is None
    assert [assembler.take(part) for part in others][-1] == packet(3, 8000)
