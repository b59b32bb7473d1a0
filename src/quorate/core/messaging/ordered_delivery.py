"""Totally ordered delivery of messages across successive views, and the record of which managers take part.

This is part of the engine, the node's messaging layer. Its client is the manager, the node's cluster manager process. A
view is an agreed member list. core/messaging/rounds.py decides who is in a view and when it changes.

The manager hands over messages (submissions), each labelled with a number, its `token`. They are packed or split into
blocks. A member sends its blocks to the view's coordinator, and resends them until it sees them in the order. The
coordinator numbers the blocks (order.Sequencer) and multicasts them. Each member delivers them in that order as soon as
there is no gap. A block is *stable* once all members have received it. Nothing waits for a timer unless a packet was
lost.

A round, one attempt to agree on the next view, goes through these steps:
1. `freeze` suspends the view, and `state_packet` reports what this node has.
2. An `Install` packet names the *cut*, the last block number of the old view. `prepare` fetches the missing blocks up
   to it. No other block is delivered, numbered or accepted meanwhile.
3. `complete` installs the next view.

A run is one incarnation of a node's engine, and its mark is the number of its last delivered submission. Constants that
end in `_TOKENS` are multiples of the token timeout (the failure detection timeout).
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import islice

import msgspec

from quorate.core.membership.conclusion import Marks, is_in_largest_section, pack_marks
from quorate.core.membership.configuration import EngineConfiguration
from quorate.core.membership.links import FailureDetector
from quorate.core.messaging.interface import Priority
from quorate.core.messaging.order import ITEM_OVERHEAD_BYTES, OrderLog, Sequencer, SubmissionQueue
from quorate.core.messaging.outbox import Outbox
from quorate.model.engine import group, wire
from quorate.model.ids import NodeId, ViewId

BLOCK_OVERHEAD_BYTES = 12
ACK_EVERY_BLOCKS = 4
# with fewer unstable blocks than this, the coordinator sends its own blocks before they are full
COORDINATOR_UNSTABLE_FREE = 12
MEMBER_OUTSTANDING_FREE = 4  # the same for a member, counting its outstanding blocks
RESEND_PACKETS = 4  # the most packets that a member resends at a time
NARROW_WINDOW_BLOCKS = 16  # more blocks on a slow line would delay a view change by seconds
NARROW_SUBMIT_BLOCKS = 8
REPAIR_BLOCKS = 48  # the most blocks that are resent for one request
BEYOND_MAX = 256  # the most blocks beyond a gap that a state packet lists
ANSWERED_ROUNDS_MAX = 16
CLEAN_TOKENS = 10  # for this many token timeouts after a loss, large messages are split into small blocks
UNRESPONSIVE_TOKENS = 2  # a member that acknowledges nothing for this long, despite retransmissions, is unreachable
UNRESPONSIVE_SLOW_TOKENS = 10  # the same if a slow line carries the messages
# A coordinator that may be waiting for another member gets a longer timeout, so that it times out that member before it
# is timed out itself.
BUSY_COORDINATOR_FACTOR = 2


class GroupView(msgspec.Struct):
    """The view that this node is in."""

    key: wire.ViewKey  # (view counter, coordinator's node ID)
    runs: dict[int, int]  # the run of each node
    managers: dict[int, int]  # the incarnation of each node's manager, as agreed through the total order
    version: int  # the protocol version of the view's packets
    minor: int = 0  # incremented whenever a manager joins or leaves
    nodes: tuple[NodeId, ...] = ()  # the keys of `runs`, sorted

    def __post_init__(self) -> None:
        self.nodes = tuple(NodeId(node) for node in sorted(self.runs))

    @property
    def id(self) -> ViewId:
        return ViewId(self.key[0], self.key[1], self.minor)


class OrderedDelivery:
    """One node's part of the total order protocol, across all its views."""

    def __init__(self, configuration: EngineConfiguration, detector: FailureDetector, outbox: Outbox) -> None:
        self._configuration = configuration
        self._me = configuration.node
        self._detector = detector
        self._outbox = outbox
        self._queue = SubmissionQueue(self._me)
        self._run = 0
        self.view: GroupView | None = None
        self.log = OrderLog(wire.NO_KEY)
        self._previous_log: OrderLog | None = None
        self.sequencer: Sequencer | None = None
        self._marks: Marks = {}
        # for each sender, the number of the submission that is being reassembled, and its fragments so far
        self._assembly: dict[int, tuple[int, list[bytes]]] = {}
        self.manager = 0  # the incarnation of the local manager, or 0 if there is none
        self._answered_rounds: list[wire.ViewKey] = []  # rounds answered since the view began
        self.since = 0  # the counter of the view in which this node joined its current fellow members
        self.renewers: set[int] = (
            set()
            # The peers whose heartbeats may renew this node's self-fencing promise (renewals.py): those that have
            # shared every view with this node since it last had a manager. The set is never iterated over.
        )
        self.frozen = True
        self.is_narrow = False
        # the `Install` packet that `prepare` has accepted and `complete` has not applied yet
        self.pending: wire.Install | None = None
        self._fetch_attempt = 0
        self._acked = 0  # the highest block number that this member has acknowledged
        self._ack_wanted = False
        self._last_requested_gap = -1  # the value of `log.received` when missing blocks were last requested
        self._lost_at: int | None = None  # when one of our blocks last had to be resent
        self._resend_interval_ns = configuration.resend_ns
        self._progress_at_last_resend = (0, 0)
        # the free queue space in bytes that was last reported to the manager
        self._reported_room: int | None = None
        self._accepted_since_report = 0
        self._stalled: dict[
            int, tuple[tuple[int, bool], int]
        ] = {}  # by member: its progress, whether a slow line is in use, and since when both are unchanged
        self.counters = {"delivered": 0, "views": 0, "lost": 0, "resent": 0, "repaired": 0}

    def adopt(self, configuration: EngineConfiguration) -> None:
        self._configuration = configuration

    def start(self, run: int) -> None:
        self._run = run

    @property
    def key(self) -> wire.ViewKey:
        return self.view.key if self.view else wire.NO_KEY

    @property
    def version(self) -> int | None:
        return self.view.version if self.view else None

    @property
    def is_coordinator(self) -> bool:
        return self.sequencer is not None

    @property
    def _other_nodes(self) -> tuple[NodeId, ...]:
        return tuple(node for node in self.view.nodes if node != self._me) if self.view else ()

    @property
    def _fragment_bytes(self) -> int:
        return self._configuration.fragment_slow_bytes if self.is_narrow else self._configuration.fragment_bytes

    def _large_bytes(self, now: int) -> int:
        """Return the block size for large messages, or 0 to use the ordinary size.

        A large block spans several network frames and is lost if any of them is lost. So large blocks are avoided for a
        while after a loss.
        """
        is_clean = self._lost_at is None or now >= self._lost_at + CLEAN_TOKENS * self._configuration.token_ns
        is_allowed = self.log.version >= wire.LARGE_BLOCKS_SINCE and is_clean and not self.is_narrow
        return self._configuration.fragment_large_bytes if is_allowed else 0

    def join(self, incarnation: int) -> None:
        """Add the local manager to the group, replacing any earlier incarnation of it."""
        manager = (incarnation & wire.RUN_MASK) or 1
        if manager == self.manager:
            return
        if self.manager:
            self.leave(notify=False)
        self.manager = manager
        self._reported_room = None
        if self.view is not None:
            self._queue.add_control(wire.KIND_JOIN, manager)

    def leave(self, *, notify: bool) -> None:
        """Remove the local manager from the group. With `notify`, report its pending submissions to it as lost."""
        if not self.manager:
            return
        tokens = self._queue.forget_manager()
        if notify:
            for token in tokens:
                self._outbox.to_manager(group.SubmissionLost(token=token, cause="left"))
        if self.view is not None:
            self._queue.add_control(wire.KIND_LEAVE, self.manager)
        self.manager = 0

    def submit(self, request: group.Submit) -> None:
        """Queue a message from the manager, or report it as lost at once if it cannot be accepted."""
        cause = None
        if not self.manager:
            cause = "left"
        elif len(request.payload) > group.MESSAGE_BYTES_MAX:
            cause = "too-long"
        elif self._queue.queued_bytes + len(request.payload) > 2 * self._configuration.queue_bytes:
            cause = "overflow"
        if cause is not None:
            self._outbox.to_manager(group.SubmissionLost(token=request.token, cause=cause))
            return
        self._queue.add(request.token, request.payload, request.bulk)
        self._accepted_since_report += len(request.payload)

    def _report_room(self) -> None:
        """Send the manager a `FlowControl` event if the free space in the queue has changed significantly."""
        if not self.manager:
            return
        configuration = self._configuration
        bound = configuration.queue_slow_bytes if self.is_narrow else configuration.queue_bytes
        room = max(0, bound - self._queue.queued_bytes)
        reported_room = self._reported_room
        if (
            reported_room is None
            or (room == 0) != (reported_room == 0)
            or abs(room - reported_room) * 4 >= bound
            or self._accepted_since_report * 8 >= bound
        ):
            self._reported_room = room
            self._accepted_since_report = 0
            self._outbox.to_manager(group.FlowControl(room_bytes=room))

    def freeze(self) -> None:
        """Suspend the current view until `complete`. Blocks that an unfinished `prepare` has fetched are kept."""
        self.frozen = True
        self.pending = None

    def state_packet(self, round_key: wire.ViewKey) -> wire.StatePacket:
        """Return this node's state as its reply to a proposal. Call it only while frozen, so that the state stays true."""
        log = self.log
        if round_key not in self._answered_rounds:
            self._answered_rounds = [*self._answered_rounds[-ANSWERED_ROUNDS_MAX:], round_key]
        marks = dict(self._marks)
        for number in range(log.delivered + 1, log.received + 1):
            block = log.blocks[number]
            if last := _last_submission(block):
                marks[block.sender, self._run_of(block.sender)] = (last, self.key[0])
        beyond = tuple(
            (
                number,
                log.blocks[number].sender,
                self._run_of(log.blocks[number].sender),
                _last_submission(log.blocks[number]),
            )
            for number in log.numbers_beyond_gap()[:BEYOND_MAX]
        )
        agreed_manager = self.view.managers.get(self._me, 0) if self.view else 0
        live_runs = set(self.view.runs.items()) if self.view else set()
        newest_version = self._configuration.protocol_versions[1]
        own_marks = pack_marks(marks, live_runs)
        return wire.StatePacket(
            round_key,
            self._run,
            self.key,
            log.received,
            beyond,
            own_marks,
            self.manager,
            agreed_manager,
            newest_version,
        )

    def _run_of(self, node: int) -> int:
        assert self.view is not None
        return self.view.runs[node]

    def prepare(self, install: wire.Install, now: int) -> bool:
        """Accept the result of a round, and start fetching missing blocks.

        Return True if no block is missing up to the cut, so that `complete` may follow.
        """
        if self.pending is None or self.pending.round != install.round:
            self.pending = install
            self._fetch_attempt = 0
            self._fetch(now)
        return self.is_filled

    @property
    def _section(self) -> wire.ViewCut | None:
        """The part of the pending `Install` that describes how this node's current view ends, or None."""
        if self.pending is None or self.view is None:
            return None
        return next((s for s in self.pending.sections if s.view == self.view.key), None)

    @property
    def is_filled(self) -> bool:
        """Whether an `Install` is pending and all blocks up to its cut are here."""
        if self.pending is None:
            return False
        section = self._section
        return section is None or self.log.received >= section.cut

    def _fetch(self, now: int) -> None:
        """Request each missing block from one member that has it. Each attempt uses the next such member."""
        section = self._section
        if section is None or self.is_filled:
            return
        ranges_by_source: dict[int, list[tuple[int, int]]] = {}
        requested_count = 0
        for low, high in self.log.missing_ranges(section.cut):
            for number in range(low, min(high, low + REPAIR_BLOCKS - requested_count) + 1):
                sources = [n for n, received, beyond in section.sources if received >= number or number in beyond]
                source = sources[self._fetch_attempt % len(sources)]
                ranges = ranges_by_source.setdefault(source, [])
                if ranges and ranges[-1][1] == number - 1:
                    ranges[-1] = (ranges[-1][0], number)
                else:
                    ranges.append((number, number))
                requested_count += 1
            if requested_count >= REPAIR_BLOCKS:
                break
        for source, ranges in ranges_by_source.items():
            self._outbox.send_control((NodeId(source),), wire.Fetch(section.view, tuple(ranges)))
        self._fetch_attempt += 1

    def complete(self, now: int) -> None:
        """Deliver the old view up to the cut, and install the new view."""
        install = self.pending
        assert install is not None and self.is_filled
        section = self._section
        if section is not None:
            self._deliver(section.cut)
        self.pending = None
        # the members whose manager moves from the old view to the new one together with this node's
        transitional: tuple[int, ...] = ()
        if section is not None and self._me in section.transitional:
            transitional = section.transitional
        if not (self.since and is_in_largest_section(install, [self.key, *self._answered_rounds])):
            self.since = install.round[0]
        self.renewers &= {node for node, _, _ in section.sources} if section is not None else set()
        self._answered_rounds.clear()
        self._previous_log, self.log = self.log, OrderLog(install.round, install.version)
        self._assembly.clear()
        self._acked = 0
        self._ack_wanted = False
        self._last_requested_gap = -1
        self._resend_interval_ns = self._configuration.resend_ns
        self._stalled.clear()
        self.view = GroupView(
            install.round,
            {node: run for node, run, _ in install.members},
            {node: manager for node, _, manager in install.members if manager},
            install.version,
        )
        self._marks = {(node, run): (mark, touched) for node, run, mark, touched in install.submission_marks}
        self.sequencer = None
        if install.round[1] == self._me:
            self.sequencer = Sequencer(
                self.view.nodes,
                self._configuration.window_blocks,
                self._configuration.submit_window_blocks,
                self._configuration.window_bytes,
            )
        self.frozen = False
        self.counters["views"] += 1
        for token in self._queue.begin_view(self._marks.get((self._me, self._run), (0, 0))[0]):
            self.counters["lost"] += 1
            self._outbox.to_manager(group.SubmissionLost(token=token, cause="view-change"))
        self._report_view(transitional)
        self._reconcile_manager()

    def _reconcile_manager(self) -> None:
        """Queue a leave or a join if the local manager has changed since this node answered the proposal. The `Install`
        names the manager as it was at that time.
        """
        assert self.view is not None
        agreed_manager = self.view.managers.get(self._me, 0)
        if agreed_manager == self.manager:
            return
        if agreed_manager:
            self._queue.add_control(wire.KIND_LEAVE, agreed_manager)
        if self.manager:
            self._queue.add_control(wire.KIND_JOIN, self.manager)

    @property
    def is_member(self) -> bool:
        """Whether the local manager has joined the current view."""
        return self.manager != 0 and self.view is not None and self.view.managers.get(self._me) == self.manager

    def _report_view(self, transitional: Iterable[int]) -> None:
        view = self.view
        if not self.is_member or view is None:
            return
        members = tuple(NodeId(node) for node in sorted(view.managers))
        transitional_nodes = {*transitional, self._me}
        self._outbox.to_manager(
            group.ViewChanged(
                view=group.View(
                    id=view.id,
                    nodes=view.nodes,
                    members=members,
                    transitional=tuple(node for node in members if node in transitional_nodes),
                )
            )
        )

    def on_submitted(self, peer: NodeId, packet: wire.Submitted, now: int) -> None:
        if self.frozen or self.sequencer is None or packet.view != self.key:
            return
        self._on_progress(peer, packet.received, now)
        self.sequencer.submit(peer, packet.first, packet.blocks, packet.bulk)

    def on_ordered(self, packet: wire.Ordered, now: int) -> None:
        if self.frozen or packet.view != self.key:
            return
        for number, block in enumerate(packet.blocks, packet.first):
            self.log.add(number, block)
        self.on_top(packet.top, packet.stable)

    def on_top(self, top: int, stable: int) -> None:
        """Handle the coordinator's highest assigned number (`top`) and highest stable number."""
        self.log.top = max(self.log.top, top)
        self._deliver()
        self.log.free(stable)

    def on_top_packet(self, packet: wire.OrderProgress) -> None:
        if self.frozen or packet.view != self.key:
            return
        self.on_top(packet.top, packet.stable)
        self._ack_wanted = True

    def on_ack(self, peer: NodeId, packet: wire.Ack, now: int) -> None:
        if self.frozen or self.sequencer is None or packet.view != self.key:
            return
        self._on_progress(peer, packet.received, now)
        if packet.missing:
            self._lost_at = now
            self._send_blocks(peer, self.log, packet.missing)

    def on_beat(self, peer: NodeId, beat: wire.Heartbeat, now: int) -> None:
        if self.frozen or beat.view != self.key:
            return
        if self.sequencer is not None:
            self._on_progress(peer, beat.received, now)
        elif peer == self.key[1]:
            self.on_top(beat.top, beat.stable)

    def _on_progress(self, peer: NodeId, received: int, now: int) -> None:
        assert self.sequencer is not None
        self.sequencer.acknowledge(peer, received, now)
        self.log.free(self.sequencer.stable)

    def on_fetch(self, peer: NodeId, packet: wire.Fetch) -> None:
        for log in (self.log, self._previous_log):
            if log is not None and log.view == packet.view and log.view != wire.NO_KEY:
                self._send_blocks(peer, log, packet.ranges)

    def on_filled(self, packet: wire.FetchReply, now: int) -> bool:
        """Store blocks that were fetched to close a view. Return True if `complete` is now possible."""
        section = self._section
        if section is None or packet.view != section.view:
            return False
        has_new_blocks = False
        for number, block in enumerate(packet.blocks, packet.first):
            if number <= section.cut:
                has_new_blocks = self.log.add(number, block) or has_new_blocks
        if has_new_blocks and not self.is_filled and not self.log.missing_ranges(section.cut)[0][0] < packet.first:
            self._fetch_attempt = 0
            self._fetch(now)
        return self.is_filled

    def _send_blocks(self, peer: NodeId, log: OrderLog, ranges: Iterable[tuple[int, int]]) -> None:
        """Resend blocks to one peer: as `Ordered` while the view is running, and as `FetchReply` if it is frozen or has
        ended.
        """
        sent_count = 0
        is_live = log is self.log and not self.frozen and self.sequencer is not None
        for low, high in ranges:
            consecutive_blocks: list[wire.Block] = []
            for number in range(low, min(high, low + REPAIR_BLOCKS - sent_count - 1) + 1):
                block = log.blocks.get(number)
                if block is None:
                    break
                consecutive_blocks.append(block)
            sent_count += len(consecutive_blocks)
            for first, blocks in self._pack_blocks(low, consecutive_blocks):
                if is_live:
                    assert self.sequencer is not None
                    packet: wire.Ordered | wire.FetchReply = wire.Ordered(
                        log.view, first, self.sequencer.top, self.sequencer.stable, blocks
                    )
                else:
                    packet = wire.FetchReply(log.view, first, blocks)
                self._outbox.resend(peer, packet, version=log.version)
            if sent_count >= REPAIR_BLOCKS:
                break
        self.counters["repaired"] += sent_count

    def _pack_blocks(self, first: int, blocks: list[wire.Block]) -> list[tuple[int, tuple[wire.Block, ...]]]:
        """Group consecutive blocks into packets of about one frame. Return the first number and the blocks of each
        packet.
        """
        packets: list[tuple[int, tuple[wire.Block, ...]]] = []
        budget = self._fragment_bytes + 2 * BLOCK_OVERHEAD_BYTES
        start, size = 0, 0
        for index, block in enumerate(blocks):
            cost = BLOCK_OVERHEAD_BYTES + sum(len(item) + ITEM_OVERHEAD_BYTES for item in block.items)
            if index > start and size + cost > budget:
                packets.append((first + start, tuple(blocks[start:index])))
                start, size = index, 0
            size += cost
        if start < len(blocks):
            packets.append((first + start, tuple(blocks[start:])))
        return packets

    def flush(self, now: int) -> None:
        """Send, number and deliver everything that is ready, and arm the retransmission timer."""
        if self.view is not None and not self.frozen:
            while self._submit_blocks(now) | self._order_blocks(now):
                self._deliver()
            self._acknowledge(now)
        self._report_room()
        if self._outbox.timer("resend") is None and self._may_need_repair():
            self._outbox.set_timer("resend", now + self._resend_interval_ns)

    def _submit_blocks(self, now: int) -> bool:
        """Form blocks from the queue while the window allows, and pass them to the coordinator. Return whether any were
        formed.
        """
        new_entries: list[tuple[int, wire.Block, bool]] = []
        queue, large_bytes = self._queue, self._large_bytes(now)
        window = NARROW_SUBMIT_BLOCKS if self.is_narrow else self._configuration.submit_window_blocks
        while len(queue.outstanding) < window and queue.outstanding_bytes < self._configuration.submit_window_bytes:
            if self.sequencer is not None:
                must_be_full = self.sequencer.top - self.sequencer.stable >= COORDINATOR_UNSTABLE_FREE
            else:
                must_be_full = len(queue.outstanding) >= MEMBER_OUTSTANDING_FREE
            entry = queue.next_block(self._fragment_bytes, must_be_full, large_bytes)
            if entry is None:
                break
            new_entries.append(entry)
            if self.sequencer is not None:
                self.sequencer.submit(self._me, entry[0], (entry[1],), entry[2])
        if new_entries and self.sequencer is None:
            self._send_submitted(new_entries)
        return bool(new_entries)

    def _send_submitted(self, entries: list[tuple[int, wire.Block, bool]], packets_max: int | None = None) -> None:
        """Send `entries`, which must be consecutive in the stream, to the coordinator.

        If `packets_max` is given, this is a retransmission of at most that many packets.
        """
        sent_count = start = 0
        while start < len(entries) and (packets_max is None or sent_count < packets_max):
            bulk = entries[start][2]
            end = start
            while end < len(entries) and entries[end][2] == bulk:
                end += 1
            for first, blocks in self._pack_blocks(entries[start][0], [block for _, block, _ in entries[start:end]]):
                if packets_max is not None and sent_count >= packets_max:
                    break
                packet = wire.Submitted(self.key, first, self.log.received, bulk, blocks)
                priority = Priority.BULK if bulk else Priority.NORMAL
                if packets_max is None:
                    self._outbox.send_data((NodeId(self.key[1]),), packet, priority, self.version)
                else:
                    self._outbox.resend(NodeId(self.key[1]), packet, priority, self.version)
                self._acked = self.log.received
                sent_count += 1
            start = end

    def _order_blocks(self, now: int) -> bool:
        """On the coordinator, number the submitted blocks and multicast them. Return whether there were any."""
        if self.sequencer is None:
            return False
        numbered_blocks: list[wire.Block] = []
        first = self.sequencer.top + 1
        window = NARROW_WINDOW_BLOCKS if self.is_narrow else None
        while (block := self.sequencer.next_block(window)) is not None:
            self.log.add(self.sequencer.top, block)
            numbered_blocks.append(block)
            if len(self.sequencer.acked) == 1:
                self.sequencer.acknowledge(self._me, self.log.received, now)
        if not numbered_blocks:
            return False
        self.sequencer.acknowledge(self._me, self.log.received, now)
        others = self._other_nodes
        if others:
            for number, blocks in self._pack_blocks(first, numbered_blocks):
                packet = wire.Ordered(self.key, number, number + len(blocks) - 1, self.sequencer.stable, blocks)
                self._outbox.send_data(others, packet, version=self.version)
        return True

    def _deliver(self, up_to: int | None = None) -> None:
        while (block := self.log.next_block(up_to)) is not None:
            self._deliver_block(block)
        if self.sequencer is not None:
            self.log.free(self.sequencer.stable)

    def _deliver_block(self, block: wire.Block) -> None:
        sender = block.sender
        if sender == self._me:
            self._queue.on_block_ordered()
        if block.kind == wire.KIND_MESSAGES:
            for number, payload in enumerate(block.items, block.start):
                self._deliver_message(sender, number, payload)
        elif block.kind == wire.KIND_FIRST:
            self._assembly[sender] = (block.start, [block.items[0]])
            return
        elif block.kind in (wire.KIND_MIDDLE, wire.KIND_LAST):
            number, parts = self._assembly[sender]
            assert number == block.start, "fragments of one sender come in its order"
            parts.append(block.items[0])
            if block.kind == wire.KIND_MIDDLE:
                return
            self._deliver_message(sender, number, b"".join(parts))
        else:
            self._deliver_control(sender, block.kind, int(block.items[0]))
        self._assembly.pop(sender, None)
        if last := _last_submission(block):
            self._marks[sender, self._run_of(sender)] = (last, self.key[0])

    def _deliver_message(self, sender: int, number: int, payload: bytes) -> None:
        token = self._queue.pop_delivered(number) if sender == self._me else None
        view = self.view
        assert view is not None
        if sender not in view.managers or not self.is_member:
            return
        self.counters["delivered"] += 1
        self._outbox.to_manager(group.Delivered(view=view.id, sender=NodeId(sender), payload=payload, token=token))

    def _deliver_control(self, sender: int, kind: int, incarnation: int) -> None:
        view = self.view
        assert view is not None
        previous_managers = dict(view.managers)
        if kind == wire.KIND_JOIN and previous_managers.get(sender) != incarnation:
            view.managers[sender] = incarnation
        elif kind == wire.KIND_LEAVE and previous_managers.get(sender) == incarnation:
            del view.managers[sender]
        else:
            return
        view.minor += 1
        unchanged_nodes = [node for node, manager in view.managers.items() if previous_managers.get(node) == manager]
        self._report_view(unchanged_nodes if self._me in unchanged_nodes else ())

    def _acknowledge(self, now: int) -> None:
        """On a member, send an acknowledgement every few blocks, on request, and at once when a gap appears."""
        if self.sequencer is not None:
            return
        log = self.log
        missing: tuple[tuple[int, int], ...] = ()
        if log.top > log.received and self._last_requested_gap != log.received:
            self._last_requested_gap = log.received
            missing = log.missing_ranges(log.top)
        if missing or self._ack_wanted or log.received - self._acked >= ACK_EVERY_BLOCKS:
            self._send_ack(missing)

    def _send_ack(self, missing: tuple[tuple[int, int], ...]) -> None:
        self._ack_wanted = False
        self._acked = self.log.received
        self._outbox.send_data(
            (NodeId(self.key[1]),), wire.Ack(self.key, self.log.received, missing), version=self.version
        )

    def confirm(self) -> None:
        """Confirm to the coordinator that its view is installed here."""
        if self.view is not None and not self.frozen and self.sequencer is None:
            self._outbox.send_control((NodeId(self.key[1]),), wire.Ack(self.key, self.log.received, ()), self.version)

    def _may_need_repair(self) -> bool:
        if self.pending is not None:
            return True
        if self.view is None or self.frozen:
            return False
        if self.sequencer is not None:
            return self.sequencer.stable < self.sequencer.top
        return bool(self._queue.outstanding) or self.log.top > self.log.received

    def on_resend_timer(self, now: int) -> None:
        if self.pending is not None:
            self._fetch(now)
            self._resend_interval_ns = self._configuration.retry_ns
            return
        if self.view is None or self.frozen:
            return
        if self.sequencer is not None:
            self._repair_as_coordinator(now)
        else:
            self._repair_as_member(now)

    def _repair_as_coordinator(self, now: int) -> None:
        """Send the highest number to members that have not acknowledged for a while. They reply with the blocks that
        they lack.
        """
        assert self.sequencer is not None
        sequencer = self.sequencer
        silent_members = tuple(
            NodeId(node)
            for node in sequencer.lagging_members()
            if now - sequencer.acked_at[node] >= self._configuration.resend_ns
        )
        if silent_members:
            self._outbox.send_data(
                silent_members, wire.OrderProgress(self.key, sequencer.top, sequencer.stable), version=self.version
            )
        self._back_off((sequencer.stable, sequencer.top))

    def _repair_as_member(self, now: int) -> None:
        head = self._queue.outstanding[0][0] if self._queue.outstanding else 0
        is_stalled = self._progress_at_last_resend == (head, self.log.received)
        self._back_off((head, self.log.received))
        if not is_stalled:
            return
        if self.log.top > self.log.received:
            self._send_ack(self.log.missing_ranges(self.log.top))
        if self._queue.outstanding:
            self.counters["resent"] += 1
            self._lost_at = now
            entries = list(islice(self._queue.outstanding, RESEND_PACKETS * 4))
            self._send_submitted(entries, RESEND_PACKETS)

    def check_unresponsive(self, now: int) -> tuple[NodeId, ...]:
        """Return the members that do not receive this node's messages. This is called with each heartbeat.

        While such a member is in the view, no message becomes stable, and soon none is delivered. A member's timeout
        restarts when the view moves between a slow line and a fast link.
        """
        progress: dict[int, int] = {}
        timeout_ns = (
            UNRESPONSIVE_SLOW_TOKENS if self.is_narrow else UNRESPONSIVE_TOKENS
        ) * self._configuration.token_ns
        if self.view is None or self.frozen:
            pass
        elif self.sequencer is not None:
            progress = {
                member: self.sequencer.acked[member]
                for member in self.sequencer.lagging_members()
                if member != self._me
            }
        elif self._queue.outstanding:
            progress = {self.key[1]: self._queue.outstanding[0][0]}
            timeout_ns *= BUSY_COORDINATOR_FACTOR if self.log.top > self.log.stable else 1
        previous, self._stalled = self._stalled, {}
        for member, number in progress.items():
            position = (number, self.is_narrow)
            since = previous[member][1] if member in previous and previous[member][0] == position else now
            self._stalled[member] = (position, since)
        return tuple(NodeId(member) for member, (_, since) in self._stalled.items() if now - since >= timeout_ns)

    def _back_off(self, progress: tuple[int, int]) -> None:
        """Double the retransmission interval if `progress` is unchanged since the last call; otherwise reset it."""
        configuration = self._configuration
        minimum_ns = configuration.heartbeat_interval_ns if self.is_narrow else configuration.resend_ns
        maximum_ns = 5 * configuration.heartbeat_interval_ns if self.is_narrow else configuration.heartbeat_interval_ns
        self._resend_interval_ns = (
            min(2 * self._resend_interval_ns, maximum_ns) if progress == self._progress_at_last_resend else minimum_ns
        )
        self._progress_at_last_resend = progress

    def status_counters(self) -> dict[str, int]:
        """Return the counters for the engine's status."""
        return {
            **self.counters,
            "queued_bytes": self._queue.queued_bytes,
            "received": self.log.received,
            "stable": self.sequencer.stable if self.sequencer else self.log.stable,
            "protocol": self.version or 0,
        }


def _last_submission(block: wire.Block) -> int:
    """Return the number of the last submission that the block completes, or 0."""
    if block.kind == wire.KIND_MESSAGES:
        return block.start + len(block.items) - 1
    return block.start if block.kind == wire.KIND_LAST else 0
