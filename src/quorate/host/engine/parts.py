"""Packet fragmentation for the engine (the membership and messaging process): a packet that does not fit into one
network frame is sent in fragments, each in its own datagram.

Otherwise IP would fragment it, and some networks lose IP fragments. On a path with a small MTU the fragments are
smaller. A fragment consists of the byte "P", its index, the number of fragments, the packet's ID (the last eight bytes
of its header), and then a slice of the encrypted packet.

A fragment is not authenticated on its own, and cannot be, because released versions would not understand that. Senders
without the key are kept out by other means. The engine keeps a fragment only if its packet ID matches the sender's
current incarnation (the random ID of its engine's run), which cannot be guessed without seeing the traffic, and if no
packet with that ID has arrived yet. The kept fragments are bounded in number, size and age, across all senders. A
packet with a single forged byte is rejected as a whole, and the engine then resends its data in packets that need no
fragmentation.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Hashable

from quorate.model.engine import wire
from quorate.model.ids import SECOND

MAGIC = b"P"
# includes the last bytes of the incarnation, so that leftovers of an earlier run belong to a different packet
_NAME_BYTES = 8
_RUN_BYTES = 2
_HEAD = struct.Struct(f">cBB{_NAME_BYTES}s")
# enough for the largest packet in the smallest fragments; releases that do not measure the MTU accept 16
_PARTS_MAX = 40
INCOMPLETE_MAX = 64  # incomplete packets per sender; more than in a burst, because datagrams may be reordered
BYTES_MAX = 4 * 1024 * 1024  # across all senders
LIFE_NS = 2 * SECOND


def cut(packet: bytes, datagram_bytes: int) -> list[bytes]:
    """Split a packet into fragments of at most `datagram_bytes` each. A packet that fits is returned whole."""
    if len(packet) <= datagram_bytes:
        return [packet]
    name = packet[wire.HEADER_BYTES - _NAME_BYTES : wire.HEADER_BYTES]
    payload_bytes = datagram_bytes - _HEAD.size
    count = -(-len(packet) // payload_bytes)
    return [
        _HEAD.pack(MAGIC, index, count, name) + packet[index * payload_bytes : (index + 1) * payload_bytes]
        for index in range(count)
    ]


def matches_incarnation(incarnation: int, run: int) -> bool:
    """Return whether `suffix`, the first bytes of a packet ID, matches the last bytes of the incarnation."""
    return incarnation & (1 << 8 * _RUN_BYTES) - 1 == run


class _Packet:
    """A packet whose fragments have not all arrived."""

    __slots__ = ("began_at", "count", "shares", "size")

    def __init__(self, count: int, now: int) -> None:
        self.count = count
        self.began_at = now
        self.shares: dict[int, bytes] = {}  # the payloads of the fragments that have arrived, by index
        self.size = 0


_NOTHING: dict[bytes, _Packet] = {}


class Assembler:
    """Reassembles the packets of all senders. When memory runs out, the sender that uses the most loses its oldest
    packet.
    """

    def __init__(self) -> None:
        # each sender's packets by ID, oldest first
        self._senders: dict[Hashable, dict[bytes, _Packet]] = {}
        self._expire_at = 0
        self.held = 0

    def take(self, sender: Hashable, part: bytes, now: int, is_expected: Callable[[int, int], bool]) -> bytes | None:
        """Add a fragment. Return the whole packet if this was the last missing fragment, and None otherwise.

        For the first fragment of each packet, `is_expected` is called with the last bytes of the sender's incarnation
        and the sequence number.
        """
        if len(part) <= _HEAD.size:
            return None
        _, index, count, name = _HEAD.unpack_from(part)
        incomplete = self._senders.get(sender, _NOTHING)
        packet = incomplete.get(name)
        if packet is None:
            run, sequence = int.from_bytes(name[:_RUN_BYTES], "big"), int.from_bytes(name[_RUN_BYTES:], "big")
            if not 0 < count <= _PARTS_MAX or not is_expected(run, sequence):
                return None
            if len(incomplete) >= INCOMPLETE_MAX:
                self._drop(sender, next(iter(incomplete)))
            packet = self._senders.setdefault(sender, {})[name] = _Packet(count, now)
        if (
            count != packet.count or index >= count or index in packet.shares
        ):  # the first copy of a fragment wins, so it cannot be replaced by a forgery
            return None
        packet.shares[index] = part[_HEAD.size :]
        packet.size += len(part)
        self.held += len(part)
        if len(packet.shares) == count:
            self._drop(sender, name)
            return b"".join(packet.shares[position] for position in range(count))
        while self.held > BYTES_MAX:
            largest_sender = max(self._senders, key=self._size)
            self._drop(largest_sender, next(iter(self._senders[largest_sender])))
        return None

    def expire(self, now: int) -> None:
        """Drop packets that have been incomplete for too long, because one of their fragments was lost."""
        if now < self._expire_at:
            return
        self._expire_at = now + LIFE_NS // 2
        for sender, incomplete in list(self._senders.items()):
            for name in [name for name, packet in incomplete.items() if now - packet.began_at > LIFE_NS]:
                self._drop(sender, name)
            if not incomplete:
                del self._senders[sender]

    def _size(self, sender: Hashable) -> int:
        return sum(packet.size for packet in self._senders[sender].values())

    def _drop(self, sender: Hashable, name: bytes) -> None:
        self.held -= self._senders[sender].pop(name).size
