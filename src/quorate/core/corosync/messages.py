"""The packets that quorate's engines (its membership and messaging processes, one per node) exchange through a Corosync
process group.

A submission is a payload that this node's manager wants delivered to all members of the view (the agreed membership).
`send_queue` splits submissions into pieces.
"""

from __future__ import annotations

from typing import Union

import msgspec

from quorate.model.encoding.decoding import decoded
from quorate.model.ids import ViewId

# Packets are encoded as msgpack. Each names the view or ring that it belongs to, because Corosync may send in a new
# ring what was queued in the old one.

FORMAT = 1


class EngineState(msgspec.Struct, frozen=True, array_like=True, tag="s"):
    """An engine's state at the end of its last view. Each engine multicasts it when the group has changed."""

    format: int
    ring_sequence: int
    ring_node: int
    change_id: int = msgspec.field(name="mark")  # identifies the membership change that this message answers
    members: tuple[int, ...]
    # the last view that the sender's manager was in; NO_VIEW if it has just joined
    previous_view: ViewId = msgspec.field(name="previous")
    delivered_count: int = msgspec.field(name="delivered")  # number of messages delivered in `previous_view`
    digest: int  # checksum of those messages
    latest_view: ViewId = msgspec.field(name="latest")  # the newest view that the sender's engine knows
    first_number: int  # first view number to use in a ring without a known view
    quorate: bool
    incarnation: int  # identifies this run of the sender's manager; 0 if no manager is connected


class AgreementRequest(msgspec.Struct, frozen=True, array_like=True, tag="n"):
    """A request to agree on a view again.

    It is sent for changes that Corosync does not report, for example when the sender's manager joins or leaves.
    """

    ring_sequence: int
    ring_node: int
    serial: int
    # nodes that do not answer; they are excluded until they are heard again
    excluded_nodes: tuple[int, ...] = msgspec.field(default=(), name="without")


class SubmissionPiece(msgspec.Struct, frozen=True, array_like=True):
    """A submission, or a part of one that is too long for a single message."""

    number: int  # increases by one with each submission in the sender's run
    is_last: bool
    payload: bytes


class SubmissionPacket(msgspec.Struct, frozen=True, array_like=True, tag="d"):
    """A message that carries pieces of submissions."""

    view: ViewId
    serial: int  # counts the sender's messages in the view from 1, so that gaps are detected
    pieces: tuple[SubmissionPiece, ...]


Packet = Union[EngineState, AgreementRequest, SubmissionPacket]

_encoder = msgspec.msgpack.Encoder()
_decoder: msgspec.msgpack.Decoder[Packet] = msgspec.msgpack.Decoder(Packet)


def encode(packet: Packet) -> bytes:
    return _encoder.encode(packet)


def decode(data: bytes) -> Packet:
    """Decode a packet. Raises msgspec.ValidationError or msgspec.DecodeError."""
    return decoded(_decoder, data)
