"""The wire format of quorate's built-in replacement for Corosync (the *engine*): the packet header and all packets.

The packets serve two purposes. Heartbeats and view changes establish the *view*, which is the agreed list of members.
Within a view, the members send their messages to one of them, the *coordinator*, which numbers the messages and so
defines their order. The messages come from each node's manager.

Encryption is done in `host/engine/seal`, and the packets are handled in `core/messaging`. An *incarnation* is the
random ID of one start of an engine, and the *key epoch* is the generation number of the cluster's key.

A datagram is `header (32 bytes) || AEAD(key, nonce, associated data = header, body = encode(packet))`. The key depends
on (cluster name, key file, sender, incarnation, key epoch). The nonce depends on (link, sequence), so a sequence number
is never used twice on a link in one incarnation. The same encrypted bytes may go to several peers.

Versions. The header names the protocol version in which the packet is written, and the oldest version that its sender
supports; a heartbeat also gives the newest. The header never changes, so a node can distinguish an authentic packet of
an unsupported version from garbage. This release supports `VERSION_OLDEST` to `VERSION_NEWEST`. A change that the
previous release would not understand raises the newest and leaves the oldest, until all clusters have had a release
that supports both. Within a version, packets may grow at the end; unknown trailing fields are ignored.
"""

from __future__ import annotations

import struct
import zlib
from typing import Final, Union

import msgspec

from quorate.model.encoding.decoding import decoded

MAGIC: Final = 0x51  # "Q"
VERSION_OLDEST: Final = 1
VERSION_NEWEST: Final = 2
# From this version on, a packet may exceed the MTU, and is then sent in fragments (host/engine/fragments.py).
LARGE_BLOCKS_MIN_VERSION: Final = 2
# The limit for the body. Control packets of many nodes may exceed an Ethernet frame, and IP then fragments them.
PACKET_BYTES_MAX: Final = 8192
# A *run* is the low 63 bits of an engine's incarnation. Packets use it to save space.
RUN_MASK: Final = (1 << 63) - 1

_HEADER: Final = struct.Struct(">BBHIBB16s6s")
HEADER_BYTES: Final = _HEADER.size
AEAD_TAG_BYTES: Final = 16  # The size of the AEAD tag.


class HeaderError(ValueError):
    """A datagram does not start with a valid header. `code` is the code under which the problem is reported."""

    def __init__(self, code: str, text: str) -> None:
        super().__init__(text)
        self.code = code


class Header(msgspec.Struct, frozen=True, kw_only=True):
    """The 32 cleartext bytes of a datagram.

    The big-endian layout is: magic u8, version<<4|oldest u8, cluster u16, source u32, link u8, key epoch u8,
    incarnation 128 bit, sequence u48.
    """

    cluster: int  # The `cluster_tag` of the cluster's name.
    source: int  # The sender's node ID.
    link: int  # The link's configured number.
    key_epoch: int
    incarnation: int
    sequence: int
    version: int = VERSION_OLDEST  # The protocol version of the body, from 1 to 15.
    oldest_version: int = VERSION_OLDEST  # The oldest version that the sender supports, from 1 to 15.

    def pack(self) -> bytes:
        return _HEADER.pack(
            MAGIC,
            self.version << 4 | self.oldest_version,
            self.cluster,
            self.source,
            self.link,
            self.key_epoch,
            self.incarnation.to_bytes(16, "big"),
            self.sequence.to_bytes(6, "big"),
        )


def unpack_header(data: bytes) -> Header:
    """Parse the cleartext header of a datagram, reading only its first 32 bytes. Raises HeaderError."""
    if len(data) < HEADER_BYTES:
        raise HeaderError("garbage", f"{len(data)} bytes are shorter than a header")
    magic, versions, cluster, source, link, key_epoch, incarnation, sequence = _HEADER.unpack_from(data)
    if magic != MAGIC:
        raise HeaderError("garbage", f"the first byte is {magic:#04x}, not {MAGIC:#04x}")
    if not 0 < versions & 0x0F <= versions >> 4:
        raise HeaderError("garbage", f"versions {versions >> 4} and {versions & 0x0F} are none of a packet of ours")
    return Header(
        version=versions >> 4,
        oldest_version=versions & 0x0F,
        cluster=cluster,
        source=source,
        link=link,
        key_epoch=key_epoch,
        incarnation=int.from_bytes(incarnation, "big"),
        sequence=int.from_bytes(sequence, "big"),
    )


def cluster_tag(name: str) -> int:
    """Return a 16-bit hash of the cluster's name, which identifies foreign traffic cheaply. The key derivation binds
    the whole name.
    """
    return zlib.crc32(name.encode()) & 0xFFFF


class _Packet(msgspec.Struct, frozen=True, array_like=True, gc=False):
    pass


# The (counter, coordinator) of a view, or of a *round*: an attempt to agree on the next view. (0, 0) means none.
ViewKey = tuple[int, int]
NO_VIEW_KEY: Final[ViewKey] = (0, 0)


class RelayedNodeState(_Packet, frozen=True, array_like=True, gc=False):
    """The state of one node, relayed by a peer that hears it: its view, and the nodes that it hears."""

    node: int
    view: ViewKey
    heard_peers: tuple[int, ...] = msgspec.field(name="hears")
    seniority: int = msgspec.field(default=0, name="since")  # As in `Heartbeat.seniority`.
    is_rejoining: bool = False  # The node's process was stalled, and it is now rejoining.


class Heartbeat(_Packet, frozen=True, array_like=True, gc=False, tag=1):
    """The heartbeat, which is sent once per link and interval."""

    number: int  # Counts the heartbeats on this link; packet loss is computed from it.
    timestamp_us: int = msgspec.field(name="stamp")  # The sender's clock, in microseconds.
    view: ViewKey
    counter: int  # The highest view counter that the sender has seen.
    flags: int  # The FLAG_* bits, and the link's transport (see `METHOD_SHIFT`).
    heard_peers: tuple[int, ...] = msgspec.field(name="hears")  # The peers that are up on any link.
    # The peers that are up and not quiet on this link; None if the same as `heard_peers`.
    heard_peers_on_link: tuple[int, ...] | None = msgspec.field(name="hears_here")
    # A heartbeat also relays the state of each heard peer. To save space, peers whose state equals the sender's are
    # only listed here: same view, same heard nodes, and not rejoining. None means all heard peers.
    matching_peers: tuple[int, ...] | None = msgspec.field(name="alike")
    relayed_states: tuple[RelayedNodeState, ...] = msgspec.field(name="rows")  # The state of the other heard peers.
    # For a few peers in turn: (peer, the last `timestamp_us` heard from it on this link, microseconds since then).
    echoes: tuple[tuple[int, int, int], ...]
    # The sender has received the messages of `view` up to this number.
    received_up_to: int = msgspec.field(name="received")
    highest_assigned: int = msgspec.field(name="top")  # From the coordinator: the highest number that it has assigned.
    # From the coordinator: the highest number that all members have received.
    stable_up_to: int = msgspec.field(name="stable")
    # The counter of the view in which the sender joined its current peers (core/membership/conclusion.py).
    seniority: int = msgspec.field(default=0, name="since")
    # The `seniority` of each node in `matching_peers`, minus the sender's. Empty if all equal the sender's.
    matching_seniority_offsets: tuple[int, ...] = msgspec.field(default=(), name="alike_since")
    # The oldest and the newest protocol version that the sender supports.
    version_range: tuple[int, int] = msgspec.field(default=(1, 1), name="speaks")
    padding: bytes = b""  # Makes some heartbeats as large as the largest packets, to detect MTU problems.
    # The version number of the cluster settings that the sender uses; 0 from a release that does not report it.
    settings_epoch: int = msgspec.field(default=0, name="epoch")
    # The token timeout that the sender's own links require: the silence after which it considers a peer lost. It is 0
    # from a release that does not report it.
    token_ms: int = 0
    # The `heard_peers` to which the sender cannot pass an `Envelope`. It is None if the sender takes no envelopes.
    unreachable_peers: tuple[int, ...] | None = None

    def hears_on_this_link(self, node: int) -> bool:
        """Return whether the sender hears the node on this link."""
        return node in (self.heard_peers if self.heard_peers_on_link is None else self.heard_peers_on_link)

    def matching_peers_with_seniority(self) -> list[tuple[int, int]]:
        """Return (node, seniority) for each node of `matching_peers`."""
        nodes = self.heard_peers if self.matching_peers is None else self.matching_peers
        return [
            (node, self.seniority + offset)
            for node, offset in zip(nodes, self.matching_seniority_offsets or (0,) * len(nodes), strict=False)
        ]


FLAG_STARTING: Final = 1  # This run has no view yet, so peers should answer with heartbeats at once.
# The sender requests a new round even if the members stay the same, because it was paused or is stuck.
FLAG_NEW_ROUND_REQUESTED: Final = 2
FLAG_SLOW_LINKS: Final = 4  # The sender reaches some member of its view only over slow links.
FLAG_FROZEN: Final = 8  # The sender is taking part in a round.
NODE_FLAGS_MASK: Final = 15  # The mask of the flags above. The next four bits describe the link.
METHOD_SHIFT: Final = 4  # Three bits: 0 if unspecified, else the position in `LINK_METHODS`, counted from 1.
FLAG_LARGE_LOST: Final = 128  # The sender does not receive the large heartbeats of some peer on this link.
# This is always set. Up to 0.3.0, a node doubles a link's probation with each loss, unless it fears a split brain and
# its peer sets this flag.
FLAG_SHORT_PROBATION: Final = 256
# The sender asks for heartbeats that are overdue, so its peers may send fewer (core/membership/pacing.py). A release
# without it ignores the next four flags, and takes a request for a repeated heartbeat.
FLAG_SENDS_REQUESTS: Final = 512
# This heartbeat is a request or an answer for one peer. It repeats the last `number`, so that no other peer misses one.
FLAG_UNNUMBERED: Final = 1024
FLAG_ANSWER_REQUESTED: Final = 2048  # The receiver should answer with a heartbeat at once.
FLAG_FOLLOWS_LARGE: Final = 4096  # The previous heartbeat was padded, although its `number` does not say so.
FLAG_CALM: Final = 8192  # This is a numbered heartbeat at the calm rate.
# The sender's pace is shorter than its token, and it follows core/membership/silence.py. Earlier releases ignore this
# flag and the next.
FLAG_PATIENT: Final = 16384
FLAG_HAS_SILENT_PEER: Final = 32768  # One of the sender's `heard_peers` is silent, and may turn out to be lost.
FLAG_STILL_RENEWS: Final = 65536  # The sender is frozen, but its echoes count as renewals.
LINK_METHODS: Final = ("udp", "multicast", "broadcast", "serial")


class GoodBye(_Packet, frozen=True, array_like=True, gc=False, tag=2):
    """The sender's last packet, sent when its run ends cleanly. Later packets of the same run are ignored."""

    cause: str


class ViewProposal(_Packet, frozen=True, array_like=True, gc=False, tag=3):
    """The first half of a view change. A member freezes its view (delivers nothing more in it) and answers with a
    `StatePacket`. `members` are (node, run).
    """

    round: ViewKey
    members: tuple[tuple[int, int], ...]


class ProposalRefusal(_Packet, frozen=True, array_like=True, gc=False, tag=4):
    """The refusal of a proposal, for one of these reasons:
    - The sender has already answered the proposal of a higher round. `counter` is that round's counter.
    - The member list names a wrong run, or a node that the sender does not hear.
    - The sender was stalled and is rejoining, and the member list lacks a node that it is still waiting for.

    `disputed_nodes` names the nodes that caused the refusal.
    """

    round: ViewKey
    counter: int
    disputed_nodes: tuple[int, ...] = msgspec.field(name="unheard")


class StatePacket(_Packet, frozen=True, array_like=True, gc=False, tag=5):
    """A member's reply to `ViewProposal`, which says how far it got in its old view.

    It delivers nothing more in that view until the round ends. A *submission* is one message that a node has handed to
    its engine, and a `Block` is the numbered unit that carries submissions.
    """

    round: ViewKey
    run: int
    view: ViewKey
    received_up_to: int = msgspec.field(name="received")  # It holds or has delivered all blocks up to this number.
    # The blocks that it holds above the first missing number. Each is (number, sender, sender's run, the last
    # submission that this block completes or 0).
    out_of_order_blocks: tuple[tuple[int, int, int, int], ...] = msgspec.field(name="beyond")
    # How far the submissions of each node have been ordered, as (node, run, highest submission ordered up to
    # `received_up_to`, view counter of the last change).
    submission_marks: tuple[tuple[int, int, int, int], ...] = msgspec.field(name="marks")
    # A manager has a random incarnation number too. This is that of the sender's current manager; 0 for none.
    manager_incarnation: int = msgspec.field(name="manager")
    # The incarnation of the sender's manager when it was a member of the old view.
    old_manager_incarnation: int = msgspec.field(name="manager_before")
    newest_version: int = msgspec.field(default=1, name="newest")  # The newest protocol version that it supports.


class ViewCut(_Packet, frozen=True, array_like=True, gc=False):
    """The point at which the members that come from one old view end that view."""

    view: ViewKey
    last_block: int = msgspec.field(name="cut")  # The number of the last block to deliver in the old view.
    # The nodes to fetch missing blocks from, as (node, received, numbers held beyond that).
    sources: tuple[tuple[int, int, tuple[int, ...]], ...]
    transitional: tuple[int, ...]  # The members that come from that view.


class InstallView(_Packet, frozen=True, array_like=True, gc=False, tag=6):
    """The second half of a view change: deliver the old view up to its `ViewCut`, and then begin the view `round`."""

    round: ViewKey
    members: tuple[tuple[int, int, int], ...]  # (node, run, incarnation of its manager or 0)
    cuts: tuple[ViewCut, ...] = msgspec.field(name="sections")  # One entry for each old view that members come from.
    submission_marks: tuple[tuple[int, int, int, int], ...] = msgspec.field(name="marks")  # As in `StatePacket`.
    # The protocol version of the view's packets, which is the newest that all members support.
    version: int = 1


class Block(_Packet, frozen=True, array_like=True, gc=False):
    """The unit of ordering: what one sender has put into one packet.

    `kind` is one of KIND_*. For KIND_MESSAGES, item i is the whole message of submission `first_submission` + i. Otherwise there
    is one item: a fragment of submission `first_submission`, or the manager's incarnation in decimal digits.
    """

    sender: int
    first_submission: int = msgspec.field(name="start")
    kind: int
    items: tuple[bytes, ...]

    @property
    def payload_bytes(self) -> int:
        return sum(map(len, self.items))


KIND_MESSAGES: Final = 0
KIND_FIRST: Final = 1  # The first, a middle, and the last fragment of a submission.
KIND_MIDDLE: Final = 2
KIND_LAST: Final = 3
KIND_JOIN: Final = 4  # The sender's manager joins, or leaves.
KIND_LEAVE: Final = 5


class SubmittedBlocks(_Packet, frozen=True, array_like=True, gc=False, tag=7):
    """Blocks that a member sends to the coordinator, numbered from `first_number` in its own stream for this view. It also
    acknowledges `received_up_to`.
    """

    view: ViewKey
    first_number: int = msgspec.field(name="first")
    received_up_to: int = msgspec.field(name="received")
    bulk: bool
    blocks: tuple[Block, ...]


class OrderedBlocks(_Packet, frozen=True, array_like=True, gc=False, tag=8):
    """Blocks that the coordinator has ordered, numbered from `first_number`. All members have the blocks up to `stable_up_to`."""

    view: ViewKey
    first_number: int = msgspec.field(name="first")  # The number of the first block.
    highest_assigned: int = msgspec.field(name="top")  # The highest number that the coordinator has assigned.
    stable_up_to: int = msgspec.field(name="stable")
    blocks: tuple[Block, ...]


class Ack(_Packet, frozen=True, array_like=True, gc=False, tag=9):
    """An acknowledgement to the coordinator."""

    view: ViewKey
    received_up_to: int = msgspec.field(name="received")  # All blocks up to this number were received.
    missing_ranges: tuple[tuple[int, int], ...] = msgspec.field(name="missing")  # The inclusive ranges to retransmit.


class OrderProgress(_Packet, frozen=True, array_like=True, gc=False, tag=10):
    """The coordinator's report of how far the order has advanced. `highest_assigned` and `stable_up_to` are as in `OrderedBlocks`. A member
    answers with an Ack.
    """

    view: ViewKey
    highest_assigned: int = msgspec.field(name="top")
    stable_up_to: int = msgspec.field(name="stable")


class FetchRequest(_Packet, frozen=True, array_like=True, gc=False, tag=11):
    """A request for blocks of the old view, by inclusive ranges. It goes to one of the sources that an `InstallView` names."""

    view: ViewKey
    ranges: tuple[tuple[int, int], ...]


class FetchReply(_Packet, frozen=True, array_like=True, gc=False, tag=12):
    """The reply to `FetchRequest`: blocks of the old view, numbered from `first_number`."""

    view: ViewKey
    first_number: int = msgspec.field(name="first")
    blocks: tuple[Block, ...]


class Challenge(_Packet, frozen=True, array_like=True, gc=False, tag=13):
    """A challenge, which is handled before packets reach the engine's state machine. The peer proves that its
    incarnation is alive by returning this nonce, encrypted with that incarnation's key.
    """

    nonce: int


class MtuProbe(Challenge, frozen=True, array_like=True, gc=False, tag=13):
    """A challenge with padding and a negative nonce, which tests the MTU of a path. Its receiver decodes it as a plain Challenge."""

    padding: bytes


class ChallengeAnswer(_Packet, frozen=True, array_like=True, gc=False, tag=14):
    """The reply to the challenge that carried `nonce`. It is handled before packets reach the engine's state machine."""

    nonce: int

    @property
    def is_of_mtu_probe(self) -> bool:
        return self.nonce < 0


class SettingsPacket(_Packet, frozen=True, array_like=True, gc=False, tag=15):
    """The cluster settings, sent to a peer that uses older ones and is outside the sender's view.

    Such a peer may not know the nodes that were added since, and could otherwise never join them.
    """

    # The sender's settings (`model.settings.agreed`), as JSON compressed with zlib.
    compressed_settings: bytes = msgspec.field(name="agreed")


class RemovalNotice(_Packet, frozen=True, array_like=True, gc=False, tag=16):
    """The answer to a heartbeat from a machine that the sender's settings do not contain.

    It is no `Packet`, because it never reaches the engine's state machine (core/messaging/removal_notices.py).
    """

    run: int  # The run that sent the heartbeat. No other run accepts the notice.
    cluster_id: str
    epoch: int  # The epoch of the sender's settings.
    endpoints: tuple[str, ...]  # The addresses and serial devices of the node that has the receiver's ID now, if any.


class Envelope(_Packet, frozen=True, array_like=True, gc=False, tag=17):
    """A sealed datagram on its way through a neighbour (core/messaging/forwarding.py)."""

    receiver: int
    datagram: bytes


Packet = Union[
    Heartbeat,
    GoodBye,
    ViewProposal,
    ProposalRefusal,
    StatePacket,
    InstallView,
    SubmittedBlocks,
    OrderedBlocks,
    Ack,
    OrderProgress,
    FetchRequest,
    FetchReply,
    Challenge,
    ChallengeAnswer,
    SettingsPacket,
    Envelope,
]

_encoder = msgspec.msgpack.Encoder()
_decoder: msgspec.msgpack.Decoder[Packet] = msgspec.msgpack.Decoder(Packet)
_body_decoder: msgspec.msgpack.Decoder[Packet | RemovalNotice] = msgspec.msgpack.Decoder(Union[Packet, RemovalNotice])


def encode(packet: Packet | RemovalNotice) -> bytes:
    return _encoder.encode(packet)


def decode(body: bytes) -> Packet:
    """Decode the body of a packet; use this only on authenticated bytes.

    Raises msgspec.ValidationError or msgspec.DecodeError (both are ValueError).
    """
    return decoded(_decoder, body)


def decode_packet_or_notice(body: bytes) -> Packet | RemovalNotice:
    """Decode like `decode`, but also accept a removal notice. Raises ValueError for any other body."""
    return decoded(_body_decoder, body)


def is_mtu_test(packet: Packet) -> bool:
    """Return whether a packet was padded to test the path. It must be sent as one datagram."""
    return isinstance(packet, Heartbeat | MtuProbe) and bool(packet.padding)


def datagram_size(packet: Packet) -> int:
    """Return the size of the datagram that carries the packet, without the UDP and IP headers."""
    return HEADER_BYTES + AEAD_TAG_BYTES + len(_encoder.encode(packet))
