"""Messages through Corosync's group: their packets, and what this node has sent until its fate is known."""

from __future__ import annotations

from collections import deque
from typing import Union

import msgspec

from quorate.model.decoding import decoded
from quorate.model.ids import ViewId

# What engines tell each other through Corosync's group, as msgpack.
# Everything names the view or the ring it belongs to: Corosync may send in a new ring what was queued in the old one.

FORMAT = 1


class EngineStanding(msgspec.Struct, frozen=True, array_like=True, tag="s"):
    """Where an engine stands at the end of its last view, told when the group has changed.

    `mark` names the change after which it was told. `previous`, `delivered`, `digest`: the last view that its manager
    was in (none for one that has just joined), how many messages it was delivered there, and a sum over which.
    `latest`: the last view of all that this engine knows. `incarnation`: 0 without a manager."""

    format: int
    ring_sequence: int
    ring_node: int
    mark: int
    members: tuple[int, ...]
    previous: ViewId
    delivered: int
    digest: int
    latest: ViewId
    first_number: int
    quorate: bool
    incarnation: int


class Nudge(msgspec.Struct, frozen=True, array_like=True, tag="n"):
    """Something changed at the sender that the group's stream does not show: agree once more, `without` those that do
    not answer (until they are heard again)."""

    ring_sequence: int
    ring_node: int
    serial: int
    without: tuple[int, ...] = ()


class SubmissionPiece(msgspec.Struct, frozen=True, array_like=True):
    """A submission, or a part of one that is too long for a message. `number` grows by one for each submission of the
    sender's run."""

    number: int
    is_last: bool
    payload: bytes


class Data(msgspec.Struct, frozen=True, array_like=True, tag="d"):
    """`serial` counts the sender's messages in the view, from one: no gap goes unnoticed."""

    view: ViewId
    serial: int
    pieces: tuple[SubmissionPiece, ...]


Packet = Union[EngineStanding, Nudge, Data]

_encoder = msgspec.msgpack.Encoder()
_decoder: msgspec.msgpack.Decoder[Packet] = msgspec.msgpack.Decoder(Packet)


def encode(packet: Packet) -> bytes:
    return _encoder.encode(packet)


def decode(data: bytes) -> Packet:
    """The packet that the bytes hold. Raises msgspec.ValidationError or msgspec.DecodeError."""
    return decoded(_decoder, data)


# What the manager asked to send, until its fate is known.
#
# Decided here: cutting into pieces, several small submissions in one message when they wait, how much is under way at
# once (so that little is in doubt at a change), what is sent again and what is lost. "Queued by Corosync" proves
# nothing: a submission ends when it comes back.

MESSAGE_BYTES = 60_000  # Corosync takes up to 64 KiB well; larger ones block it
FLIGHT_BYTES_MAX = 240_000
FLIGHT_MESSAGES_MAX = 32
_PIECE_OVERHEAD = 16


class _Submission(msgspec.Struct):
    number: int
    token: int
    payload: bytes


class Outgoing:
    """FIFO of one manager's session."""

    def __init__(self) -> None:
        self._last_number = 0
        self._waiting: deque[_Submission] = deque()  # the first may be sent in part
        self._offset = 0
        self._sent: deque[_Submission] = deque()
        self._flight: deque[int] = deque()  # sizes of the messages that have not come back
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
        """The content of the next message. It counts as under way from now on."""
        pieces: list[SubmissionPiece] = []
        room = MESSAGE_BYTES
        while self._waiting and (room > _PIECE_OVERHEAD or not pieces):
            first = self._waiting[0]
            left = len(first.payload) - self._offset
            if pieces and left + _PIECE_OVERHEAD > room:
                break  # a small one is not cut to fill up a message
            end = self._offset + min(left, room - _PIECE_OVERHEAD)
            is_last = end == len(first.payload)
            pieces.append(SubmissionPiece(first.number, is_last, first.payload[self._offset : end]))
            room -= end - self._offset + _PIECE_OVERHEAD
            self._offset = end
            if is_last:
                self._sent.append(self._waiting.popleft())
                self._offset = 0
        size = MESSAGE_BYTES - room
        self._flight.append(size)
        self._flight_bytes += size
        return tuple(pieces)

    def came_back(self) -> None:
        """One of this node's messages has been delivered in the view it was sent in."""
        if self._flight:
            self._flight_bytes -= self._flight.popleft()

    def delivered(self, number: int) -> int | None:
        """The token of the submission that has come back whole."""
        if not self._sent or self._sent[0].number != number:
            return None
        done = self._sent.popleft()
        self.queued_bytes -= len(done.payload)
        return done.token

    def again(self) -> None:
        """All that has not come back is to be sent again, from its beginning (same ring: nobody has it)."""
        self._waiting.extendleft(reversed(self._sent))
        self._sent.clear()
        self._offset = 0
        self._flight.clear()
        self._flight_bytes = 0

    def lose_begun(self) -> list[int]:
        """Tokens of all that was sent, even in part: somebody may have it. The rest stays."""
        lost = list(self._sent)
        if self._offset:
            lost.append(self._waiting.popleft())
        self.queued_bytes -= sum(len(each.payload) for each in lost)
        self._sent.clear()
        self.again()
        return [each.token for each in lost]

    def lose_all(self) -> list[int]:
        tokens = self.lose_begun() + [each.token for each in self._waiting]
        self._waiting.clear()
        self.queued_bytes = 0
        return tokens
