"""The agreed order of one view: what a member holds of it, how the coordinator makes it, and the submissions that wait to enter it.

Decided here: numbering (one number for each block), what is missing, what is stable, whose turn it is. Not decided
here: when a view begins and ends (core/membership), what delivery means (conversation.py).

Bounds: no number is given beyond stable + `window`, nor while `window_bytes` are not stable; a sender has at most `submit_window` blocks
under way, so the coordinator's queues hold at most members x `submit_window` blocks.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator

import msgspec

from quorate.model.engine import wire
from quorate.model.engine.wire import VERSION_OLDEST, Block, ViewKey

RANGES_MAX = 16
BULK_AFTER = 8  # blocks of others: then one with bulk has its turn, or its sender would hold the coordinator for deaf


class OrderLog:
    """Blocks of one view by number. `received`: without a gap up to here. `delivered` <= `received`. Blocks up to
    `stable` are freed. `version`: in which the view's packets are written."""

    def __init__(self, view: ViewKey, version: int = VERSION_OLDEST) -> None:
        self.view = view
        self.version = version
        self.blocks: dict[int, Block] = {}
        self.received = 0
        self.delivered = 0
        self.stable = 0
        self.top = 0  # highest number known to exist

    def add(self, number: int, block: Block) -> bool:
        """Whether the block is new."""
        if number <= self.received or number in self.blocks:
            return False
        self.blocks[number] = block
        self.top = max(self.top, number)
        while self.received + 1 in self.blocks:
            self.received += 1
        return True

    def next_block(self, up_to: int | None = None) -> Block | None:
        """The next block to deliver, counted as delivered by this call."""
        if self.delivered >= self.received or (up_to is not None and self.delivered >= up_to):
            return None
        self.delivered += 1
        return self.blocks[self.delivered]

    def free(self, stable: int) -> None:
        stable = min(stable, self.delivered)
        for number in range(self.stable + 1, stable + 1):
            del self.blocks[number]
        self.stable = max(self.stable, stable)

    def beyond(self) -> list[int]:
        return sorted(number for number in self.blocks if number > self.received)

    def missing(self, up_to: int) -> tuple[tuple[int, int], ...]:
        """The first RANGES_MAX inclusive ranges not held up to this number."""
        ranges: list[tuple[int, int]] = []
        start = self.received + 1
        for number in [*(n for n in self.beyond() if n <= up_to), up_to + 1]:
            if number > start:
                ranges.append((start, number - 1))
                if len(ranges) == RANGES_MAX:
                    break
            start = number + 1
        return tuple(ranges)


class _Stream:
    """What came from one sender in this view: `expected` is the next of its blocks; early ones wait."""

    def __init__(self) -> None:
        self.expected = 1
        self.early: dict[int, tuple[Block, bool]] = {}
        self.queue: deque[tuple[Block, bool]] = deque()


class Sequencer:
    """The coordinator's part: queues of submitted blocks, numbers, acknowledgements."""

    def __init__(self, members: Iterable[int], window: int, submit_window: int, window_bytes: int) -> None:
        self.acked = {member: 0 for member in sorted(members)}
        self.acked_at = {member: 0 for member in self.acked}
        self._streams = {member: _Stream() for member in self.acked}
        self._turn = deque(self.acked)
        self._since_bulk = 0  # blocks
        self._window = window
        self._window_bytes = window_bytes
        self._submit_window = submit_window
        self._sizes: deque[int] = deque()  # of the blocks beyond stable
        self._unstable_bytes = 0
        self.top = 0
        self.stable = 0

    def submit(self, sender: int, first: int, blocks: Iterable[Block], bulk: bool) -> None:
        stream = self._streams.get(sender)
        if stream is None:
            return
        for index, block in enumerate(blocks, first):
            if stream.expected <= index < stream.expected + 2 * self._submit_window:
                stream.early.setdefault(index, (block, bulk))
        while stream.expected in stream.early:
            stream.queue.append(stream.early.pop(stream.expected))
            stream.expected += 1

    def next_block(self, window: int | None = None) -> Block | None:
        """The block that gets the next number: senders in turn, those with bulk at their head only when no other
        waits, or after `BULK_AFTER` others. `window` narrows the configured one."""
        if self.top >= self.stable + (window or self._window) or self._unstable_bytes >= self._window_bytes:
            return None
        sender = self._next_sender()
        if sender is None:
            return None
        block, _ = self._streams[sender].queue.popleft()
        self.top += 1
        self._sizes.append(block.payload_bytes)
        self._unstable_bytes += self._sizes[-1]
        return block

    def _next_sender(self) -> int | None:
        is_due = self._since_bulk >= BULK_AFTER
        for wants_bulk in (is_due, not is_due):
            for _ in range(len(self._turn)):
                sender = self._turn[0]
                self._turn.rotate(-1)
                queue = self._streams[sender].queue
                if queue and queue[0][1] == wants_bulk:
                    self._since_bulk = 0 if wants_bulk else self._since_bulk + 1
                    return sender
        return None

    def acknowledge(self, member: int, received: int, now: int) -> None:
        """Note how far a member has received. `stable` grows when the slowest member has moved."""
        if member not in self.acked or not self.acked[member] < received <= self.top:
            return
        was = self.acked[member]
        self.acked[member] = received
        self.acked_at[member] = now
        if was == self.stable:
            self.stable = min(self.acked.values())
            while len(self._sizes) > self.top - self.stable:
                self._unstable_bytes -= self._sizes.popleft()

    def behind(self) -> tuple[int, ...]:
        return tuple(member for member, received in self.acked.items() if received < self.top)


# What the manager asked to send, until its fate is known.
# Decided here: numbering of submissions, cutting into blocks, when to wait for company (few packets under way: send at once; else fill
# blocks), what is resent, what is lost at a view change. A submission leaves the queue when this node delivers it or when its fate is
# unknown. Numbers grow over the life of the engine's run; fragments start anew in each view.


ITEM_OVERHEAD_BYTES = 5


class _Submission(msgspec.Struct):
    number: int
    token: int | None  # None: its manager is gone
    payload: bytes
    bulk: bool


class SubmissionQueue:
    """FIFO of one node. In a view: `outstanding` are (stream number, block, bulk) sent but not yet seen in the
    order."""

    def __init__(self, node: int) -> None:
        self._node = node
        self._last_number = 0
        self._waiting: deque[_Submission] = deque()  # not, or only in part, put into blocks
        self._offset = 0  # bytes of the first waiting submission that are in blocks
        self._sent: deque[_Submission] = deque()  # wholly in blocks, not yet delivered
        self._controls: deque[tuple[int, int]] = deque()  # (kind, manager's incarnation), before all else
        self.outstanding: deque[tuple[int, wire.Block, bool]] = deque()
        self.outstanding_bytes = 0
        self._stream = 0
        self.queued_bytes = 0

    def add(self, token: int, payload: bytes, bulk: bool) -> None:
        self._last_number += 1
        self._waiting.append(_Submission(self._last_number, token, payload, bulk))
        self.queued_bytes += len(payload)

    def control(self, kind: int, incarnation: int) -> None:
        """The manager's joining or leaving. What waits stays behind it, but a submission that is half sent is cut
        off."""
        self._controls.append((kind, incarnation))

    def forget_manager(self) -> list[int]:
        """Forget the manager's submissions, and return their tokens in order. What is not yet in blocks is dropped; what is under way will
        be delivered without a token."""
        tokens = [s.token for s in (*self._sent, *self._waiting) if s.token is not None]
        for submission in self._sent:
            submission.token = None
        for submission in self._waiting:
            self.queued_bytes -= len(submission.payload)
        self._waiting.clear()
        self._offset = 0
        return tokens

    def begin_view(self, mark: int) -> list[int]:
        """Everything not delivered starts anew, except what the merged mark says somebody may have delivered: those
        tokens are returned as lost."""
        self._waiting.extendleft(reversed(self._sent))
        self._sent.clear()
        self.outstanding.clear()
        self.outstanding_bytes = 0
        self._controls.clear()
        self._stream = 0
        self._offset = 0
        lost = []
        kept: deque[_Submission] = deque()
        for submission in self._waiting:
            if submission.number <= mark or submission.token is None:
                self.queued_bytes -= len(submission.payload)
                if submission.token is not None:
                    lost.append(submission.token)
            else:
                kept.append(submission)
        self._waiting = kept
        return lost

    def next_block(
        self, fragment_bytes: int, must_be_full: bool, large_bytes: int = 0
    ) -> tuple[int, wire.Block, bool] | None:
        """Forms and counts as outstanding the next block, if there is one (and it is full, when it must be). `large_bytes`: of a message
        that does not fit into an ordinary block; 0 means the same."""
        if self._controls:
            kind, incarnation = self._controls.popleft()
            return self._put(wire.Block(self._node, 0, kind, (str(incarnation).encode(),)), False)
        if not self._waiting:
            return None
        first = self._waiting[0]
        if self._offset or len(first.payload) > (large_bytes or fragment_bytes):
            return self._fragment(first, large_bytes or fragment_bytes)
        return self._batch(fragment_bytes, must_be_full)

    def _fragment(self, submission: _Submission, fragment_bytes: int) -> tuple[int, wire.Block, bool]:
        end = self._offset + fragment_bytes
        part = submission.payload[self._offset : end]
        if end >= len(submission.payload):
            kind = wire.KIND_LAST
            self._sent.append(self._waiting.popleft())
            offset, self._offset = self._offset, 0
        else:
            kind = wire.KIND_MIDDLE if self._offset else wire.KIND_FIRST
            offset, self._offset = self._offset, end
        assert offset or kind != wire.KIND_LAST, "a message of one part is a batch"
        return self._put(wire.Block(self._node, submission.number, kind, (part,)), submission.bulk)

    def _batch(self, fragment_bytes: int, must_be_full: bool) -> tuple[int, wire.Block, bool] | None:
        first = self._waiting[0]
        size = count = 0
        full = len(first.payload) >= fragment_bytes
        for submission in self._waiting:
            grown = size + len(submission.payload) + ITEM_OVERHEAD_BYTES
            if count and (grown > fragment_bytes or submission.bulk != first.bulk):
                full = True
                break
            size = grown
            count += 1
        if must_be_full and not full:
            return None
        taken = [self._waiting.popleft() for _ in range(count)]
        self._sent.extend(taken)
        items = tuple(submission.payload for submission in taken)
        return self._put(wire.Block(self._node, first.number, wire.KIND_MESSAGES, items), first.bulk)

    def _put(self, block: wire.Block, bulk: bool) -> tuple[int, wire.Block, bool]:
        self._stream += 1
        entry = (self._stream, block, bulk)
        self.outstanding.append(entry)
        self.outstanding_bytes += block.payload_bytes
        return entry

    def seen(self) -> None:
        """The order holds our next block."""
        _, block, _ = self.outstanding.popleft()
        self.outstanding_bytes -= block.payload_bytes

    def delivered(self, number: int) -> int | None:
        """Note that this node delivers its own submission. Returns the token, or None if its manager is gone."""
        submission = self._sent.popleft()
        assert submission.number == number, f"delivered submission {number}, expected {submission.number}"
        self.queued_bytes -= len(submission.payload)
        return submission.token

    def pending(self) -> Iterator[int]:
        return (s.token for s in (*self._sent, *self._waiting) if s.token is not None)

    @property
    def is_idle(self) -> bool:
        return not self.outstanding and not self._waiting and not self._controls
