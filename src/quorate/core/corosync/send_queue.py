"""The queue of messages that this node sends to all members through a Corosync process group.

Each payload is a *submission*. Its `token` is an id that the submitter has chosen, and is unrelated to Corosync's
token.

The send queue holds each submission until its fate is known. It splits long submissions into pieces, batches small ones
that are waiting, and limits the data in flight so that few submissions can be lost when the membership changes. It also
decides what is sent again and what is lost. Being queued by Corosync proves nothing: a submission is complete only when
it is delivered back to this node.
"""

from __future__ import annotations

from collections import deque

import msgspec

from quorate.core.corosync.messages import SubmissionPiece

MESSAGE_BYTES = 60_000  # Corosync handles up to 64 KiB well; larger messages block it
FLIGHT_BYTES_MAX = 240_000
FLIGHT_MESSAGES_MAX = 32
_PIECE_OVERHEAD = 16


class _Submission(msgspec.Struct):
    number: int
    token: int
    payload: bytes


class SendQueue:
    """The FIFO send queue. A new one is created whenever the submitting process joins or leaves the group."""

    def __init__(self) -> None:
        self._last_number = 0
        self._waiting: deque[_Submission] = deque()  # the first may be partly sent
        self._offset = 0  # how many bytes of the first waiting submission have been sent
        self._sent: deque[_Submission] = deque()
        self._in_flight_sizes: deque[int] = deque()  # sizes of the messages that have not been delivered back yet
        self._in_flight_bytes = 0
        self.queued_bytes = 0

    def put(self, token: int, payload: bytes) -> None:
        self._last_number += 1
        self._waiting.append(_Submission(self._last_number, token, payload))
        self.queued_bytes += len(payload)

    @property
    def may_send(self) -> bool:
        return (
            bool(self._waiting)
            and len(self._in_flight_sizes) < FLIGHT_MESSAGES_MAX
            and (not self._in_flight_sizes or self._in_flight_bytes + MESSAGE_BYTES <= FLIGHT_BYTES_MAX)
        )

    def next_pieces(self) -> tuple[SubmissionPiece, ...]:
        """Return the content of the next message, and count that message as in flight."""
        pieces: list[SubmissionPiece] = []
        free_bytes = MESSAGE_BYTES
        while self._waiting and (free_bytes > _PIECE_OVERHEAD or not pieces):
            submission = self._waiting[0]
            remaining_bytes = len(submission.payload) - self._offset
            if pieces and remaining_bytes + _PIECE_OVERHEAD > free_bytes:
                break  # do not split a small submission just to fill a message
            end = self._offset + min(remaining_bytes, free_bytes - _PIECE_OVERHEAD)
            is_last = end == len(submission.payload)
            pieces.append(SubmissionPiece(submission.number, is_last, submission.payload[self._offset : end]))
            free_bytes -= end - self._offset + _PIECE_OVERHEAD
            self._offset = end
            if is_last:
                self._sent.append(self._waiting.popleft())
                self._offset = 0
        size = MESSAGE_BYTES - free_bytes
        self._in_flight_sizes.append(size)
        self._in_flight_bytes += size
        return tuple(pieces)

    def on_own_message_delivered(self) -> None:
        """Stop counting the oldest message as in flight, because Corosync has delivered it back to this node."""
        if self._in_flight_sizes:
            self._in_flight_bytes -= self._in_flight_sizes.popleft()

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
        """Queue all undelivered submissions again from their first byte.

        This is for a membership change within the same Corosync ring, where no node can have received them.
        """
        self._waiting.extendleft(reversed(self._sent))
        self._sent.clear()
        self._offset = 0
        self._in_flight_sizes.clear()
        self._in_flight_bytes = 0

    def abandon_in_flight(self) -> list[int]:
        """Drop the submissions that were sent, even in part, and return their tokens. Some node may have received them.
        The others stay queued.
        """
        lost_submissions = list(self._sent)
        if self._offset:
            lost_submissions.append(self._waiting.popleft())
        self.queued_bytes -= sum(len(submission.payload) for submission in lost_submissions)
        self._sent.clear()
        self.requeue_in_flight()
        return [submission.token for submission in lost_submissions]

    def abandon_all(self) -> list[int]:
        tokens = self.abandon_in_flight() + [submission.token for submission in self._waiting]
        self._waiting.clear()
        self.queued_bytes = 0
        return tokens
