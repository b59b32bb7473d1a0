"""What the embedded engine puts on the wire: the clear header, the packets, and their codec.

Decided here: the layout of the 32-byte header (sent in clear, bound to the body as associated data), the packets as
values and their msgpack form. Not decided here: sealing (host), replay and admission (core/messaging/replay.py), and
what a packet does (core/messaging/engine.py).

A datagram is `header (32 bytes) || AEAD(key, nonce, associated data = header, body = encode(packet))`. The key
depends on (cluster name, key file, sender, incarnation, key epoch); the nonce on (link, sequence), so a sequence
number is never used twice on a link in one incarnation. The same sealed bytes may go to several peers.

Versions. A packet is *written* in one version of the protocol, which its header names beside the oldest one that its
sender speaks; a beat says the newest as well. The header never changes, so a node can tell an authentic packet of a
version that it does not speak from garbage. `VERSION_OLDEST` to `VERSION_NEWEST` are what this release speaks: a change
that a node of the release before would not understand raises the newest and leaves the oldest, until all clusters had a
release to go from one to the other. Within a version packets may grow at the end: what is not known there is ignored.

A *run* is the low 63 bits of an engine's 128-bit incarnation; packets name runs where a whole incarnation would be
waste.
"""

from __future__ import annotations

import struct
import zlib
from typing import Final, Union

import msgspec

from quorate.model.decoding import decoded

MAGIC: Final = 0x51  # "Q"
VERSION_OLDEST: Final = 1
VERSION_NEWEST: Final = 2
LARGE_BLOCKS_SINCE: Final = (
    2  # packets of this version may be larger than a frame, and then come in parts (host/engine/parts.py)
)
PACKET_BYTES_MAX: Final = 8192  # body; control packets of many nodes may exceed an Ethernet frame, IP fragments them
RUN_MASK: Final = (1 << 63) - 1

_HEADER: Final = struct.Struct(">BBHIBB16s6s")
HEADER_BYTES: Final = _HEADER.size
SEAL_BYTES: Final = 16  # the AEAD's tag


class HeaderFault(ValueError):
    """The first bytes are no header of ours; `code` is the Diagnosis code."""

    def __init__(self, code: str, text: str) -> None:
        super().__init__(text)
        self.code = code


class Header(msgspec.Struct, frozen=True, kw_only=True):
    """The 32 clear bytes: magic u8, version<<4|oldest u8, cluster u16, source u32, link u8, key epoch u8, incarnation
    128 bit, sequence u48, big-endian. `version` is that of the body, `oldest` the lowest that the sender speaks (1 to
    15 both). `link` is the link's configured number."""

    cluster: int
    source: int
    link: int
    key_epoch: int
    incarnation: int
    sequence: int
    version: int = VERSION_OLDEST
    oldest: int = VERSION_OLDEST

    def pack(self) -> bytes:
        return _HEADER.pack(
            MAGIC,
            self.version << 4 | self.oldest,
            self.cluster,
            self.source,
            self.link,
            self.key_epoch,
            self.incarnation.to_bytes(16, "big"),
            self.sequence.to_bytes(6, "big"),
        )


def unpack_header(data: bytes) -> Header:
    """Read the clear header of a datagram. Raises HeaderFault. Looks at nothing behind the first 32 bytes."""
    if len(data) < HEADER_BYTES:
        raise HeaderFault("garbage", f"{len(data)} bytes are shorter than a header")
    magic, versions, cluster, source, link, key_epoch, incarnation, sequence = _HEADER.unpack_from(data)
    if magic != MAGIC:
        raise HeaderFault("garbage", f"the first byte is {magic:#04x}, not {MAGIC:#04x}")
    if not 0 < versions & 0x0F <= versions >> 4:
        raise HeaderFault("garbage", f"versions {versions >> 4} and {versions & 0x0F} are none of a packet of ours")
    return Header(
        version=versions >> 4,
        oldest=versions & 0x0F,
        cluster=cluster,
        source=source,
        link=link,
        key_epoch=key_epoch,
        incarnation=int.from_bytes(incarnation, "big"),
        sequence=int.from_bytes(sequence, "big"),
    )


def cluster_tag(name: str) -> int:
    """16 bits of the cluster's name: tells foreign traffic cheaply. The key derivation binds the whole name."""
    return zlib.crc32(name.encode()) & 0xFFFF


class _Packet(msgspec.Struct, frozen=True, array_like=True, gc=False):
    pass


ViewKey = tuple[int, int]  # (counter, coordinator) of a view or a round; (0, 0) is none
NO_KEY: Final[ViewKey] = (0, 0)


class RelayedRow(_Packet, frozen=True, array_like=True, gc=False):
    """What one node says about itself, handed on by a peer that hears it: whom it hears, and its view."""

    node: int
    view: ViewKey
    hears: tuple[int, ...]
    since: int = 0
    is_rejoining: bool = False


class Beat(_Packet, frozen=True, array_like=True, gc=False, tag=1):
    """The heartbeat, one for each link and interval.

    `number` counts beats on this link (loss is counted from it). `stamp` is the sender's clock in microseconds;
    `echoes` are (peer, stamp last heard from it on this link, microseconds since), of a few peers in turn. `hears` are
    the peers that are up by any link, `hears_here` by this link (None: the same). `alike` are peers heard whose view and
    hearing equal the sender's (their own node counted in) and that come from no pause (None: all heard); `rows` are the
    other peers'. `since`: the counter of the view with which the sender's stay with its companions began
    (conclusion.py); `alike_since` those of `alike` less the sender's (empty: all are the sender's). `counter` is the
    highest view counter seen. In `view`, the sender has received the order up to `received`; the coordinator also gives
    `top` (numbered) and `stable` (received by all). `flags`: see FLAG_*, and by which method the link
    sends. `speaks`: the oldest and the newest version of the protocol that the sender speaks. `padding` makes some beats as large
    as packets get. `epoch`: of the agreed settings that the sender works by; `token_ms`: the silence after which it takes a peer for
    lost, as far as its own links go (0 in both: of a release that does not say).
    """

    number: int
    stamp: int
    view: ViewKey
    counter: int
    flags: int
    hears: tuple[int, ...]
    hears_here: tuple[int, ...] | None
    alike: tuple[int, ...] | None
    rows: tuple[RelayedRow, ...]
    echoes: tuple[tuple[int, int, int], ...]
    received: int
    top: int
    stable: int
    since: int = 0
    alike_since: tuple[int, ...] = ()
    speaks: tuple[int, int] = (1, 1)
    padding: bytes = b""
    epoch: int = 0
    token_ms: int = 0

    def is_heard_here(self, node: int) -> bool:
        """Whether the sender hears the node by this link."""
        return node in (self.hears if self.hears_here is None else self.hears_here)

    def all_alike(self) -> list[tuple[int, int]]:
        """(node, since) for each node of `alike`."""
        nodes = self.hears if self.alike is None else self.alike
        return [
            (node, self.since + more) for node, more in zip(nodes, self.alike_since or (0,) * len(nodes), strict=False)
        ]


FLAG_STARTING: Final = 1  # this run has no view yet: answer with beats at once
FLAG_REFORM: Final = 2  # the sender asks for a new round although the members may stay (it was paused, or is stuck)
FLAG_NARROW: Final = 4  # the sender reaches some member of its view over slow links only
FLAG_FROZEN: Final = 8  # the sender takes part in a round
FLAGS_OF_NODE: Final = 15  # the rest of a beat's flags is about its link:
METHOD_SHIFT: Final = 4  # three bits: 0 not said, else the place in METHODS, from 1
FLAG_LARGE_LOST: Final = 128  # the sender misses the large beats of some peer on this link
METHODS: Final = ("udp", "multicast", "broadcast", "serial")


class GoodBye(_Packet, frozen=True, array_like=True, gc=False, tag=2):
    """The sender's last packet: its run ends in order. Packets of the same run that come later are void."""

    cause: str


class Propose(_Packet, frozen=True, array_like=True, gc=False, tag=3):
    """First half of a view change: `members` are (node, run). A member freezes its view and answers with State."""

    round: ViewKey
    members: tuple[tuple[int, int], ...]


class Refuse(_Packet, frozen=True, array_like=True, gc=False, tag=4):
    """The proposal's round is lower than one promised already, whose counter this is; or its list names a wrong run
    or a node that this one does not hear, or lacks one that it will not leave after its own pause (`unheard`)."""

    round: ViewKey
    counter: int
    unheard: tuple[int, ...]


class StatePacket(_Packet, frozen=True, array_like=True, gc=False, tag=5):
    """A member's answer: where it stands in its old view, in which it delivers nothing more until the round ends.

    `received`: it holds or has delivered all numbers up to this. `beyond`: (number, sender, sender's run, last
    submission completed by that block or 0) held above the first gap. `marks`: (node, run, highest submission ordered
    up to `received`, view counter of the last change). `manager`: incarnation of the manager joined now (0: none);
    `manager_before`: of the one that was a member of the old view. `newest`: the newest version that it speaks.
    """

    round: ViewKey
    run: int
    view: ViewKey
    received: int
    beyond: tuple[tuple[int, int, int, int], ...]
    marks: tuple[tuple[int, int, int, int], ...]
    manager: int
    manager_before: int
    newest: int = 1


class Section(_Packet, frozen=True, array_like=True, gc=False):
    """Where the members that come from one old view end it. `sources`: (node, received, numbers held beyond)."""

    view: ViewKey
    cut: int
    sources: tuple[tuple[int, int, tuple[int, ...]], ...]
    transitional: tuple[int, ...]


class Install(_Packet, frozen=True, array_like=True, gc=False, tag=6):
    """Second half: deliver the old view up to its section's cut, then begin the view `round`.

    `members` are (node, run, incarnation of its manager or 0). `version`: in which the packets of the view are written,
    the newest that all members speak."""

    round: ViewKey
    members: tuple[tuple[int, int, int], ...]
    sections: tuple[Section, ...]
    marks: tuple[tuple[int, int, int, int], ...]
    version: int = 1


class Block(_Packet, frozen=True, array_like=True, gc=False):
    """The unit of ordering: what one sender put into one packet.

    `kind`: see KIND_*. For KIND_MESSAGES item i is the whole message of submission `start` + i; else there is one
    item, a fragment of submission `start`, or the manager's incarnation in decimal digits.
    """

    sender: int
    start: int
    kind: int
    items: tuple[bytes, ...]

    @property
    def payload_bytes(self) -> int:
        return sum(map(len, self.items))


KIND_MESSAGES: Final = 0
KIND_FIRST: Final = 1
KIND_MIDDLE: Final = 2
KIND_LAST: Final = 3
KIND_JOIN: Final = 4
KIND_LEAVE: Final = 5


class Submitted(_Packet, frozen=True, array_like=True, gc=False, tag=7):
    """Blocks for the coordinator: those number `first` and following of this sender's stream in this view. Acknowledges `received`."""

    view: ViewKey
    first: int
    received: int
    bulk: bool
    blocks: tuple[Block, ...]


class Ordered(_Packet, frozen=True, array_like=True, gc=False, tag=8):
    """Blocks from the coordinator, with their numbers, `first` and following; all members have what is up to `stable`."""

    view: ViewKey
    first: int
    top: int
    stable: int
    blocks: tuple[Block, ...]


class Ack(_Packet, frozen=True, array_like=True, gc=False, tag=9):
    """An acknowledgement for the coordinator: all was received without a gap up to `received`; `missing` are inclusive ranges to send
    again."""

    view: ViewKey
    received: int
    missing: tuple[tuple[int, int], ...]


class Top(_Packet, frozen=True, array_like=True, gc=False, tag=10):
    """The coordinator says where the order stands; a member answers with an Ack."""

    view: ViewKey
    top: int
    stable: int


class Fetch(_Packet, frozen=True, array_like=True, gc=False, tag=11):
    """A request to a source named by an Install: send these inclusive ranges of the old view."""

    view: ViewKey
    ranges: tuple[tuple[int, int], ...]


class Filled(_Packet, frozen=True, array_like=True, gc=False, tag=12):
    """Answer to Fetch: blocks of the old view, numbers `first` and following."""

    view: ViewKey
    first: int
    blocks: tuple[Block, ...]


class Challenge(_Packet, frozen=True, array_like=True, gc=False, tag=13):
    """A challenge, below the engine: prove that your incarnation lives, by sealing this nonce under it."""

    nonce: int


class MtuProbe(Challenge, frozen=True, array_like=True, gc=False, tag=13):
    """A challenge with padding and a negative nonce, which tests the MTU of a path. Its receiver decodes it as a plain Challenge."""

    padding: bytes


class ChallengeAnswer(_Packet, frozen=True, array_like=True, gc=False, tag=14):
    """Below the engine: the answer to the challenge that carried `nonce`."""

    nonce: int

    @property
    def is_of_mtu_probe(self) -> bool:
        return self.nonce < 0


class SettingsPacket(_Packet, frozen=True, array_like=True, gc=False, tag=15):
    """The agreed settings, sent to a peer that works by older settings and is in no view with the sender: it may not know the nodes that
    were added since, and could never join them. `agreed`: of the sender (`model.settings.agreed`, JSON, zlib)."""

    agreed: bytes


Packet = Union[
    Beat,
    GoodBye,
    Propose,
    Refuse,
    StatePacket,
    Install,
    Submitted,
    Ordered,
    Ack,
    Top,
    Fetch,
    Filled,
    Challenge,
    ChallengeAnswer,
    SettingsPacket,
]

_encoder = msgspec.msgpack.Encoder()
_decoder: msgspec.msgpack.Decoder[Packet] = msgspec.msgpack.Decoder(Packet)


def encode(packet: Packet) -> bytes:
    return _encoder.encode(packet)


def decode(body: bytes) -> Packet:
    """Decode the body of a packet. Raises msgspec.ValidationError or msgspec.DecodeError (both are ValueError). Only for authenticated
    bytes."""
    return decoded(_decoder, body)


def measures_mtu(packet: Packet) -> bool:
    """Return whether a packet was padded to test the path. It must be sent as one datagram."""
    return isinstance(packet, Beat | MtuProbe) and bool(packet.padding)


def sealed_bytes(packet: Packet) -> int:
    """The size of the datagram that carries the packet, without UDP's and IP's own headers."""
    return HEADER_BYTES + SEAL_BYTES + len(_encoder.encode(packet))
