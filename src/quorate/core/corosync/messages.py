"""The packets that engines exchange through Corosync's process group, and the queue that sends the manager's
submissions.

A submission is a payload that this node's manager wants delivered to all members of the view (the agreed membership).
`machine` uses both parts.
"""

from __future__ import annotations

from collections import deque
from typing import Union

import msgspec

from quorate.model.decoding import decoded
from quorate.model.ids import ViewId

# Packets are encoded as msgpack. Each names the view or ring that it belongs to, because Corosync may send in a new
# ring what was queued in the old one.

FORMAT = 1


class EngineStanding(msgspec.Struct, frozen=True, array_like=True, tag="s"):
    """An engine's state at the end of its last view. Each engine multicasts it when the group has changed."""

    format: int
    ring_sequence: int
    ring_node: int
    mark: int  # identifies the membership change that this message answers
    members: tuple[int, ...]
    previous: ViewId  # the last view that the sender's manager was in; NO_VIEW if it has just joined
    delivered: int  # number of messages delivered in `previous`
    digest: int  # checksum of those messages
    latest: ViewId  # the newest view that the sender's engine knows
    first_number: int  # first view number to use in a ring without a known view
    quorate: bool
    incarnation: int  # of the sender's manager; 0 if it has none


class Nudge(msgspec.Struct, frozen=True, array_like=True, tag="n"):
    """A request to agree on a view again, because something changed at the sender that the group's stream does not
    show.
    """

    ring_sequence: int
    ring_node: int
    serial: int
    without: tuple[int, ...] = ()  # nodes that do not answer; they are excluded until they are heard again


class SubmissionPiece(msgspec.Struct, frozen=True, array_like=True):
    """A submission, or a part of one that is too long for a single message."""

    number: int  # increases by one with each submission in the sender's run
    is_last: bool
    payload: bytes


class Data(msgspec.Struct, frozen=True, array_like=True, tag="d"):
    """A message that carries pieces of submissions."""

    view: ViewId
    serial: int  # counts the sender's messages in the view from 1, so that gaps are detected
    pieces: tuple[SubmissionPiece, ...]


Packet = Union[EngineStanding, Nudge, Data]

_encoder = msgspec.msgpack.Encoder()
_decoder: msgspec.msgpack.Decoder[Packet] = msgspec.msgpack.Decoder(Packet)


def encode(packet: Packet) -> bytes:
    return _encoder.encode(packet)


def decode(data: bytes) -> Packet:
    """Decode a packet. Raises msgspec.ValidationError or msgspec.DecodeError."""
    return decoded(_decoder, data)


# The send queue holds each submission until its fate is known. It splits long submissions into pieces, batches small
# ones that are waiting, and limits the data in flight so that little is in doubt at a view change. It also decides what
# is sent again and what is lost. Being queued by Corosync proves nothing: a submission is complete only when it is
# delivered back to this node.

MESSAGE_BYTES = 60_000  # Corosync handles up to 64 KiB well; larger messages block it
FLIGHT_BYTES_MAX = 240_000
FLIGHT_MESSAGES_MAX = 32
_PIECE_OVERHEAD = 16


class _Submission(msgspec.Struct):
    number: int
    token: int
    payload: bytes


class Outgoing:
    """The FIFO send queue of one manager session."""

    def __init__(self) -> None:
        self._last_number = 0
        self._waiting: deque[_Submission] = deque()  # the first may be partly sent
        self._offset = 0
        self._sent: deque[_Submission] = deque()
        self._flight: deque[int] = deque()  # sizes of the messages that have not been delivered back yet
        self._flight_bytes = 0
        self.queued_bytes = 0

    def put(self, token: int, payload: bytes) -> None:
        self._last_number += 1
        self._waiting.append(_Submission(self._last_number, token, payload))
        self.queued_bytes += len(payload)

    @property
    def may_send(self) -> bool:
        return (
            bool(self._waiting)
            and len(self._flight) < FLIGHT_MESSAGES_MAX
            and (not self._flight or self._flight_bytes + MESSAGE_BYTES <= FLIGHT_BYTES_MAX)
        )

    def next_pieces(self) -> tuple[SubmissionPiece, ...]:
        """Return the content of the next message, and count that message as in flight."""
        pieces: list[SubmissionPiece] = []
        free_bytes = MESSAGE_BYTES
        while self._waiting and (free_bytes > _PIECE_OVERHEAD or not pieces):
            first = self._waiting[0]
            remaining = len(first.payload) - self._offset
            if pieces and remaining + _PIECE_OVERHEAD > free_bytes:
                break  # do not split a small submission just to fill a message
            end = self._offset + min(remaining, free_bytes - _PIECE_OVERHEAD)
            is_last = end == len(first.payload)
            pieces.append(SubmissionPiece(first.number, is_last, first.payload[self._offset : end]))
            free_bytes -= end - self._offset + _PIECE_OVERHEAD
            self._offset = end
            if is_last:
                self._sent.append(self._waiting.popleft())
                self._offset = 0
        size = MESSAGE_BYTES - free_bytes
        self._flight.append(size)
        self._flight_bytes += size
        return tuple(pieces)

    def on_own_message_delivered(self) -> None:
        """Free the window slot of the oldest message in flight, which was delivered in the view in which it was sent."""
        if self._flight:
            self._flight_bytes -= self._flight.popleft()

    def complete_submission(self, number: int) -> int | None:
        """Remove a submission that has been delivered in full and return its token, or None if it is not the oldest one
        sent.
        """
        if not self._sent or self._sent[0].number != number:
            return None
        submission = self._sent.popleft()
        self.queued_bytes -= len(submission.payload)
        return submission.token

    def requeue_in_flight(self) -> None:
        """Queue all undelivered submissions again from their start. This is for a new view in the same ring, where no
        node has received them.
        """
        self._waiting.extendleft(reversed(self._sent))
        self._sent.clear()
        self._offset = 0
        self._flight.clear()
        self._flight_bytes = 0

    def abandon_in_flight(self) -> list[int]:
        """Drop the submissions that were sent, even in part, and return their tokens. Some node may have received them.
        The others stay queued.
        """
        lost = list(self._sent)
        if self._offset:
            lost.append(self._waiting.popleft())
        self.queued_bytes -= sum(len(submission.payload) for submission in lost)
        self._sent.clear()
        self.requeue_in_flight()
        return [submission.token for submission in lost]

    def abandon_all(self) -> list[int]:
        tokens = self.abandon_in_flight() + [submission.token for submission in self._waiting]
        self._waiting.clear()
        self.queued_bytes = 0
        return tokens
