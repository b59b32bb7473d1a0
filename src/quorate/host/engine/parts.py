"""A packet that is larger than a frame travels in parts, each in a datagram of its own.

Otherwise IP would cut it, and some networks lose such fragments. On a path with a small MTU, the parts are smaller.
A part is `"P", its place, how many there are, the last eight bytes of the
packet's header`, and then its share of the sealed packet.

A part has no seal of its own, and cannot get one: nodes of released versions would not understand it. So who has no key is kept out by
other means. The engine keeps a part only if its name is that of the sender's present run, which nobody can guess who does not see the
traffic, and if no packet of that name has come yet. What is kept is bounded in number, size and time, for all senders together. A packet
with one foreign byte is refused as a whole; the engine then sends its data again in packets that need no parts.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Hashable

from quorate.model.engine import wire
from quorate.model.ids import SECOND

MAGIC = b"P"
_NAME_BYTES = 8  # with the end of the incarnation: what a former run left incomplete is of another packet
_RUN_BYTES = 2
_HEAD = struct.Struct(f">cBB{_NAME_BYTES}s")
_PARTS_MAX = 40  # the largest packet in the smallest parts; releases that do not measure the MTU take 16
UNDER_WAY_MAX = (
    64  # packets of one sender that are not complete: more than a burst has, because datagrams may overtake each other
)
BYTES_MAX = 4 * 1024 * 1024  # of all senders
LIFE_NS = 2 * SECOND


def cut(packet: bytes, room: int) -> list[bytes]:
    """Cut a packet into parts that each fit into a datagram. `room`: the bytes of a datagram."""
    if len(packet) <= room:
        return [packet]
    name = packet[wire.HEADER_BYTES - _NAME_BYTES : wire.HEADER_BYTES]
    share = room - _HEAD.size
    count = -(-len(packet) // share)
    return [
        _HEAD.pack(MAGIC, place, count, name) + packet[place * share : (place + 1) * share] for place in range(count)
    ]


def is_of(incarnation: int, run: int) -> bool:
    """Whether a part whose name has this `run` can be of the incarnation."""
    return incarnation & (1 << 8 * _RUN_BYTES) - 1 == run


class _Packet:
    """One that is not complete."""

    __slots__ = ("began_at", "count", "shares", "size")

    def __init__(self, count: int, now: int) -> None:
        self.count = count
        self.began_at = now
        self.shares: dict[int, bytes] = {}
        self.size = 0


_NOTHING: dict[bytes, _Packet] = {}


class Assembler:
    """Puts the parts together, of all senders. Whoever has most loses his oldest packet where there is no room for more."""

    def __init__(self) -> None:
        self._senders: dict[Hashable, dict[bytes, _Packet]] = {}  # the oldest first
        self._look_at = 0
        self.held = 0  # bytes

    def take(self, sender: Hashable, part: bytes, now: int, may_come: Callable[[int, int], bool]) -> bytes | None:
        """The whole packet, when this was its last missing part. `may_come`: asked with the first part of each, for the end of its sender's
        incarnation and its sequence."""
        if len(part) <= _HEAD.size:
            return None
        _, place, count, name = _HEAD.unpack_from(part)
        under_way = self._senders.get(sender, _NOTHING)
        found = under_way.get(name)
        if found is None:
            run, sequence = int.from_bytes(name[:_RUN_BYTES], "big"), int.from_bytes(name[_RUN_BYTES:], "big")
            if not 0 < count <= _PARTS_MAX or not may_come(run, sequence):
                return None
            if len(under_way) >= UNDER_WAY_MAX:
                self._drop(sender, next(iter(under_way)))
            found = self._senders.setdefault(sender, {})[name] = _Packet(count, now)
        if (
            count != found.count or place >= count or place in found.shares
        ):  # the first counts: nobody can put another in its place
            return None
        found.shares[place] = part[_HEAD.size :]
        found.size += len(part)
        self.held += len(part)
        if len(found.shares) == count:
            self._drop(sender, name)
            return b"".join(found.shares[each] for each in range(count))
        while self.held > BYTES_MAX:
            most = max(self._senders, key=self._size)
            self._drop(most, next(iter(self._senders[most])))
        return None

    def forget(self, now: int) -> None:
        """What has been under way for too long: a part of it was lost."""
        if now < self._look_at:
            return
        self._look_at = now + LIFE_NS // 2
        for sender, under_way in list(self._senders.items()):
            for name in [name for name, each in under_way.items() if now - each.began_at > LIFE_NS]:
                self._drop(sender, name)
            if not under_way:
                del self._senders[sender]

    def _size(self, sender: Hashable) -> int:
        return sum(each.size for each in self._senders[sender].values())

    def _drop(self, sender: Hashable, name: bytes) -> None:
        self.held -= self._senders[sender].pop(name).size
