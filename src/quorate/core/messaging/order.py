"""The data structures by which all members of one *view* (agreed member list) deliver messages in the same order.

One member, the *coordinator*, numbers everything that is sent. A message takes this path:
1. The manager hands it over as a *submission*, labelled with a number, its *token*, so that it can match the outcome.
   `SubmissionQueue` packs or splits submissions into *blocks*, which go to the coordinator. So far a block has only a
   *stream number*, its position among its sender's blocks in this view.
2. On the coordinator, `Sequencer` takes the senders in turn and gives each block its number in the total order. *Bulk*
   blocks have low priority.
3. On every member, `OrderLog` holds the numbered blocks and finds those that are missing. It keeps a block until it is
   *stable*, which means that all members have received it.

`OrderedDelivery` drives these structures and does the delivering. `core/membership` decides when a view begins and
ends.

Limits: at most `window` numbered blocks, or about `window_bytes` bytes, may be waiting to become stable. A sender has
at most `submit_window` blocks in flight, so the coordinator's queues hold at most members x `submit_window` blocks.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable

import msgspec

from quorate.model.engine import wire
from quorate.model.engine.wire import VERSION_OLDEST, Block, ViewKey

RANGES_MAX = 16  # the most ranges that `OrderLog.missing_ranges` returns
BLOCK_OVERHEAD_BYTES = 12  # what a block needs in a packet beside its payload
# A waiting bulk block is numbered after at most this many other blocks. Otherwise its sender would consider the
# coordinator unresponsive.
MAX_BLOCKS_BEFORE_BULK = 8


class OrderLog:
    """The blocks of one view, by number.

    All blocks up to `received_up_to` have arrived, and `delivered_up_to` is at most `received_up_to`. Blocks up to
    `stable_up_to` have been freed. `version` is the protocol version of the view's packets.
    """

    def __init__(self, view: ViewKey, version: int = VERSION_OLDEST) -> None:
        self.view = view
        self.version = version
        self.blocks: dict[int, Block] = {}
        self.received_up_to = 0
        self.delivered_up_to = 0
        self.stable_up_to = 0
        self.highest_number = 0  # highest number known to exist

    def add(self, number: int, block: Block) -> bool:
        """Store a block, and return whether it is new."""
        if number <= self.received_up_to or number in self.blocks:
            return False
        self.blocks[number] = block
        self.highest_number = max(self.highest_number, number)
        while self.received_up_to + 1 in self.blocks:
            self.received_up_to += 1
        return True

    def next_block(self, up_to: int | None = None) -> Block | None:
        """Return the next block to deliver and count it as delivered. Return None if there is none."""
        if self.delivered_up_to >= self.received_up_to or (up_to is not None and self.delivered_up_to >= up_to):
            return None
        self.delivered_up_to += 1
        return self.blocks[self.delivered_up_to]

    def discard_stable_blocks(self, stable: int) -> None:
        """Discard the blocks up to `stable` that have been delivered."""
        stable = min(stable, self.delivered_up_to)
        for number in range(self.stable_up_to + 1, stable + 1):
            del self.blocks[number]
        self.stable_up_to = max(self.stable_up_to, stable)

    def numbers_beyond_gap(self) -> list[int]:
        """Return the sorted numbers of the blocks that are held beyond the first gap."""
        return sorted(number for number in self.blocks if number > self.received_up_to)

    def missing_ranges(self, up_to: int) -> tuple[tuple[int, int], ...]:
        """Return the first RANGES_MAX inclusive ranges of missing numbers up to `up_to`."""
        ranges: list[tuple[int, int]] = []
        start = self.received_up_to + 1
        for number in [*(n for n in self.numbers_beyond_gap() if n <= up_to), up_to + 1]:
            if number > start:
                ranges.append((start, number - 1))
                if len(ranges) == RANGES_MAX:
                    break
            start = number + 1
        return tuple(ranges)


class _SenderStream:
    """The blocks that one sender has submitted in this view. Blocks that arrive ahead of their turn wait in
    `early_blocks`.
    """

    def __init__(self) -> None:
        self.next_stream_number = 1
        self.early_blocks: dict[int, tuple[Block, bool]] = {}
        self.queue: deque[tuple[Block, bool]] = deque()


class Sequencer:
    """The coordinator's state: it queues submitted blocks, numbers them, and tracks acknowledgements."""

    def __init__(self, members: Iterable[int], window: int, submit_window: int, window_bytes: int) -> None:
        # the highest block number that each member has acknowledged
        self.acked = {member: 0 for member in sorted(members)}
        self.acked_at = {member: 0 for member in self.acked}
        self._streams = {member: _SenderStream() for member in self.acked}
        self._round_robin = deque(self.acked)
        self._blocks_since_bulk = 0  # blocks numbered since the last bulk block
        self._window = window
        self._window_bytes = window_bytes
        self._submit_window = submit_window
        self._sizes: deque[int] = deque()  # the sizes of the blocks that are not stable yet
        self._unstable_bytes = 0
        self.waiting_bytes = 0  # about how much room the blocks that wait for a number need in a packet
        self.highest_number = 0  # the highest number assigned so far
        self.stable_up_to = 0

    def submit(self, sender: int, first_stream_number: int, blocks: Iterable[Block], is_bulk: bool) -> None:
        """Queue a sender's blocks, whose stream numbers start at `first_stream_number`. Drop duplicates and blocks that
        are too far ahead.
        """
        stream = self._streams.get(sender)
        if stream is None:
            return
        for index, block in enumerate(blocks, first_stream_number):
            if stream.next_stream_number <= index < stream.next_stream_number + 2 * self._submit_window:
                stream.early_blocks.setdefault(index, (block, is_bulk))
        while stream.next_stream_number in stream.early_blocks:
            stream.queue.append(stream.early_blocks.pop(stream.next_stream_number))
            stream.next_stream_number += 1
            self.waiting_bytes += stream.queue[-1][0].payload_bytes + BLOCK_OVERHEAD_BYTES

    def next_block(self, window: int | None = None) -> Block | None:
        """Assign the next number to a waiting block and return it, or return None if no block may be numbered.

        Senders are served round-robin. A sender whose next block is bulk is served only when no other is waiting, or
        after `MAX_BLOCKS_BEFORE_BULK` other blocks. `window` overrides the configured window with a smaller one.
        """
        if (
            not self.waiting_bytes
            or self.highest_number >= self.stable_up_to + (window or self._window)
            or self._unstable_bytes >= self._window_bytes
        ):
            return None
        sender = self._next_sender()
        if sender is None:
            return None
        block, _ = self._streams[sender].queue.popleft()
        self.highest_number += 1
        self._sizes.append(block.payload_bytes)
        self._unstable_bytes += self._sizes[-1]
        self.waiting_bytes -= self._sizes[-1] + BLOCK_OVERHEAD_BYTES
        return block

    def _next_sender(self) -> int | None:
        is_bulk_due = self._blocks_since_bulk >= MAX_BLOCKS_BEFORE_BULK
        for wants_bulk in (is_bulk_due, not is_bulk_due):
            for _ in range(len(self._round_robin)):
                sender = self._round_robin[0]
                self._round_robin.rotate(-1)
                queue = self._streams[sender].queue
                if queue and queue[0][1] == wants_bulk:
                    self._blocks_since_bulk = 0 if wants_bulk else self._blocks_since_bulk + 1
                    return sender
        return None

    def acknowledge(self, member: int, received: int, now: int) -> None:
        """Record how far a member has received. `stable_up_to` advances when the slowest member does."""
        if member not in self.acked or not self.acked[member] < received <= self.highest_number:
            return
        previous = self.acked[member]
        self.acked[member] = received
        self.acked_at[member] = now
        if previous == self.stable_up_to:
            self.stable_up_to = min(self.acked.values())
            while len(self._sizes) > self.highest_number - self.stable_up_to:
                self._unstable_bytes -= self._sizes.popleft()

    def lagging_members(self) -> tuple[int, ...]:
        return tuple(member for member, received in self.acked.items() if received < self.highest_number)


# The submission queue holds each message from the manager until its outcome is known. It numbers the submissions, packs
# or splits them into blocks, and determines what is resent and what is lost at a view change. With few packets in
# flight, a block is sent at once; otherwise it waits until it is full. A submission leaves the queue when this node
# delivers it, or when its outcome can no longer be determined. Submission numbers increase until this process restarts;
# fragmentation restarts in each view.


ITEM_OVERHEAD_BYTES = 5


class _Submission(msgspec.Struct):
    number: int
    token: int | None  # identifies the submission to the manager; None if that manager has left
    payload: bytes
    is_bulk: bool


class SubmissionQueue:
    """The FIFO of one node's submissions.

    `outstanding` has (stream number, block, bulk) for each block that was sent in this view and has not been seen in
    the order yet.
    """

    def __init__(self, node: int) -> None:
        self._node = node
        self._last_number = 0
        self._waiting: deque[_Submission] = deque()  # not yet, or only partly, put into blocks
        self._offset = 0  # bytes of the first waiting submission that are in blocks
        self._sent: deque[_Submission] = deque()  # completely put into blocks, not yet delivered
        # (kind, manager's incarnation); sent before everything else
        self._joins_and_leaves: deque[tuple[int, int]] = deque()
        self.outstanding: deque[tuple[int, wire.Block, bool]] = deque()
        self.outstanding_bytes = 0
        self._last_stream_number = 0
        self.queued_bytes = 0

    def add(self, token: int, payload: bytes, bulk: bool) -> None:
        self._last_number += 1
        self._waiting.append(_Submission(self._last_number, token, payload, bulk))
        self.queued_bytes += len(payload)

    def add_join_or_leave(self, kind: int, incarnation: int) -> None:
        """Queue a notice that the manager joins or leaves.

        The notice goes ahead of waiting submissions. Receivers then discard a submission that was only partly sent.
        """
        self._joins_and_leaves.append((kind, incarnation))

    def forget_manager(self) -> list[int]:
        """Forget the manager's submissions, and return their tokens in order.

        Submissions that are not yet in blocks are dropped. Those in flight will be delivered without a token.
        """
        tokens = [s.token for s in (*self._sent, *self._waiting) if s.token is not None]
        for submission in self._sent:
            submission.token = None
        for submission in self._waiting:
            self.queued_bytes -= len(submission.payload)
        self._waiting.clear()
        self._offset = 0
        return tokens

    def begin_view(self, high_water_mark: int) -> list[int]:
        """Requeue all undelivered submissions for a new view, and return the tokens of those that are lost.

        `high_water_mark` is the highest submission of this node that any member has seen ordered. A submission up to
        that number is reported as lost and not sent again, because some member may have delivered it.
        """
        self._waiting.extendleft(reversed(self._sent))
        self._sent.clear()
        self.outstanding.clear()
        self.outstanding_bytes = 0
        self._joins_and_leaves.clear()
        self._last_stream_number = 0
        self._offset = 0
        lost_tokens = []
        requeued: deque[_Submission] = deque()
        for submission in self._waiting:
            if submission.number <= high_water_mark or submission.token is None:
                self.queued_bytes -= len(submission.payload)
                if submission.token is not None:
                    lost_tokens.append(submission.token)
            else:
                requeued.append(submission)
        self._waiting = requeued
        return lost_tokens

    def next_block(
        self, fragment_bytes: int, must_be_full: bool, large_bytes: int = 0
    ) -> tuple[int, wire.Block, bool] | None:
        """Form the next block and count it as outstanding. Return None if there is none, or if it must be full and is
        not.

        `large_bytes` is the block size for a message that does not fit into an ordinary block; 0 means
        `fragment_bytes`.
        """
        if self._joins_and_leaves:
            kind, incarnation = self._joins_and_leaves.popleft()
            return self._add_outstanding(wire.Block(self._node, 0, kind, (str(incarnation).encode(),)), False)
        if not self._waiting:
            return None
        first = self._waiting[0]
        if self._offset or len(first.payload) > (large_bytes or fragment_bytes):
            return self._take_fragment(first, large_bytes or fragment_bytes)
        return self._take_batch(fragment_bytes, must_be_full)

    def _take_fragment(self, submission: _Submission, fragment_bytes: int) -> tuple[int, wire.Block, bool]:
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
        return self._add_outstanding(wire.Block(self._node, submission.number, kind, (part,)), submission.is_bulk)

    def _take_batch(self, fragment_bytes: int, must_be_full: bool) -> tuple[int, wire.Block, bool] | None:
        first = self._waiting[0]
        size = count = 0
        is_full = len(first.payload) >= fragment_bytes
        for submission in self._waiting:
            new_size = size + len(submission.payload) + ITEM_OVERHEAD_BYTES
            if count and (new_size > fragment_bytes or submission.is_bulk != first.is_bulk):
                is_full = True
                break
            size = new_size
            count += 1
        if must_be_full and not is_full:
            return None
        batch = [self._waiting.popleft() for _ in range(count)]
        self._sent.extend(batch)
        items = tuple(submission.payload for submission in batch)
        return self._add_outstanding(wire.Block(self._node, first.number, wire.KIND_MESSAGES, items), first.is_bulk)

    def _add_outstanding(self, block: wire.Block, bulk: bool) -> tuple[int, wire.Block, bool]:
        self._last_stream_number += 1
        entry = (self._last_stream_number, block, bulk)
        self.outstanding.append(entry)
        self.outstanding_bytes += block.payload_bytes
        return entry

    def on_block_ordered(self) -> None:
        """Record that the oldest outstanding block has appeared in the order."""
        _, block, _ = self.outstanding.popleft()
        self.outstanding_bytes -= block.payload_bytes

    def pop_delivered(self, number: int) -> int | None:
        """Remove a submission that this node is delivering. Return its token, or None if its manager has left."""
        submission = self._sent.popleft()
        assert submission.number == number, f"delivered submission {number}, expected {submission.number}"
        self.queued_bytes -= len(submission.payload)
        return submission.token

    @property
    def is_idle(self) -> bool:
        return not self.outstanding and not self._waiting and not self._joins_and_leaves
