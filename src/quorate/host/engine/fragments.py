"""Packet fragmentation for the engine (the membership and messaging process): a packet that does not fit into one
network frame is sent in fragments, each in its own datagram.

Otherwise IP would fragment it, and some networks lose IP fragments. On a path with a small MTU the fragments are
smaller. A fragment consists of the byte "P", its index, the number of fragments, the packet's ID (the last eight bytes
of its header), and then a slice of the encrypted packet.

Fragments are not authenticated individually, because released versions of quorate would not understand such fragments.
These measures keep out senders that lack the key:

- The packet ID contains part of the sender's incarnation (the random ID of its engine's run), which cannot be guessed
  without seeing the traffic. A fragment is kept only if that part matches, and no packet with that ID has arrived yet.
- The kept fragments are bounded in number, size and age, across all senders.
- A packet with a single forged byte is rejected as a whole. The engine then resends its data in packets that need no
  fragmentation.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Hashable

from quorate.model.engine import wire
from quorate.model.ids import SECOND

FRAGMENT_MAGIC = b"P"
# A packet ID includes the last bytes of the incarnation, so that fragments from an earlier run belong to a different
# packet.
_PACKET_ID_BYTES = 8
_INCARNATION_SUFFIX_BYTES = 2
_FRAGMENT_HEADER = struct.Struct(f">cBB{_PACKET_ID_BYTES}s")
# Enough for the largest packet in the smallest fragments. Older releases, which do not measure the MTU, accept only 16.
_FRAGMENTS_MAX = 40
# The limit per sender. It exceeds the number of packets in one burst, because datagrams may be reordered.
INCOMPLETE_PACKETS_MAX = 64
BUFFERED_BYTES_MAX = 4 * 1024 * 1024  # across all senders
REASSEMBLY_TIMEOUT_NS = 2 * SECOND


def split_packet(packet: bytes, datagram_bytes: int) -> list[bytes]:
    """Split a packet into fragments of at most `datagram_bytes` each. A packet that fits is returned whole."""
    if len(packet) <= datagram_bytes:
        return [packet]
    packet_id = packet[wire.HEADER_BYTES - _PACKET_ID_BYTES : wire.HEADER_BYTES]
    payload_bytes = datagram_bytes - _FRAGMENT_HEADER.size
    count = -(-len(packet) // payload_bytes)
    return [
        _FRAGMENT_HEADER.pack(FRAGMENT_MAGIC, index, count, packet_id)
        + packet[index * payload_bytes : (index + 1) * payload_bytes]
        for index in range(count)
    ]


def matches_incarnation(incarnation: int, suffix: int) -> bool:
    """Return whether `suffix`, the first bytes of a packet ID, matches the last bytes of the incarnation."""
    return incarnation & (1 << 8 * _INCARNATION_SUFFIX_BYTES) - 1 == suffix


class _IncompletePacket:
    """A packet whose fragments have not all arrived."""

    __slots__ = ("began_at", "count", "payloads", "size")

    def __init__(self, count: int, now: int) -> None:
        self.count = count
        self.began_at = now
        self.payloads: dict[int, bytes] = {}  # the payloads of the fragments that have arrived, by index
        self.size = 0


_NO_PACKETS: dict[bytes, _IncompletePacket] = {}


class PacketReassembler:
    """Reassembles the packets of all senders. When memory runs out, the sender that uses the most loses its oldest
    packet.
    """

    def __init__(self) -> None:
        # each sender's packets by ID, oldest first
        self._packets_by_sender: dict[Hashable, dict[bytes, _IncompletePacket]] = {}
        self._expire_at = 0
        self.buffered_bytes = 0

    def add_fragment(
        self, sender: Hashable, fragment: bytes, now: int, is_expected: Callable[[int, int], bool]
    ) -> bytes | None:
        """Add a fragment. Return the whole packet if this was the last missing fragment, and None otherwise.

        For the first fragment of each packet, `is_expected` is called with the last bytes of the sender's incarnation
        and the sequence number.
        """
        if len(fragment) <= _FRAGMENT_HEADER.size:
            return None
        _, index, count, packet_id = _FRAGMENT_HEADER.unpack_from(fragment)
        incomplete_packets = self._packets_by_sender.get(sender, _NO_PACKETS)
        packet = incomplete_packets.get(packet_id)
        if packet is None:
            incarnation_suffix, sequence = (
                int.from_bytes(packet_id[:_INCARNATION_SUFFIX_BYTES], "big"),
                int.from_bytes(packet_id[_INCARNATION_SUFFIX_BYTES:], "big"),
            )
            if not 0 < count <= _FRAGMENTS_MAX or not is_expected(incarnation_suffix, sequence):
                return None
            if len(incomplete_packets) >= INCOMPLETE_PACKETS_MAX:
                self._drop(sender, next(iter(incomplete_packets)))
            packet = self._packets_by_sender.setdefault(sender, {})[packet_id] = _IncompletePacket(count, now)
        # the first copy of a fragment wins, so it cannot be replaced by a forgery
        if count != packet.count or index >= count or index in packet.payloads:
            return None
        packet.payloads[index] = fragment[_FRAGMENT_HEADER.size :]
        packet.size += len(fragment)
        self.buffered_bytes += len(fragment)
        if len(packet.payloads) == count:
            self._drop(sender, packet_id)
            return b"".join(packet.payloads[position] for position in range(count))
        while self.buffered_bytes > BUFFERED_BYTES_MAX:
            largest_sender = max(self._packets_by_sender, key=self._buffered_bytes_of)
            self._drop(largest_sender, next(iter(self._packets_by_sender[largest_sender])))
        return None

    def expire(self, now: int) -> None:
        """Drop packets that have been incomplete for too long, because one of their fragments was lost."""
        if now < self._expire_at:
            return
        self._expire_at = now + REASSEMBLY_TIMEOUT_NS // 2
        for sender, incomplete_packets in list(self._packets_by_sender.items()):
            for packet_id in [
                packet_id
                for packet_id, packet in incomplete_packets.items()
                if now - packet.began_at > REASSEMBLY_TIMEOUT_NS
            ]:
                self._drop(sender, packet_id)
            if not incomplete_packets:
                del self._packets_by_sender[sender]

    def _buffered_bytes_of(self, sender: Hashable) -> int:
        return sum(packet.size for packet in self._packets_by_sender[sender].values())

    def _drop(self, sender: Hashable, packet_id: bytes) -> None:
        self.buffered_bytes -= self._packets_by_sender[sender].pop(packet_id).size
