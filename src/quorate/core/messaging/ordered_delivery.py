"""Totally ordered delivery of messages across successive views, and the record of which managers take part.

This is part of the engine, the node's messaging layer. Its client is the manager. A view is an agreed member list.
core/messaging/rounds.py decides who is in a view and when it changes.

The manager hands over messages (submissions), each labelled with an ID (the field `token`). They are packed or split
into blocks. A member sends its blocks to the view's coordinator, and resends them until it sees them in the order. The
coordinator numbers the blocks (order.Sequencer) and multicasts them. Each member delivers them in that order as soon as
there is no gap. A block is *stable* once all members have received it. Nothing waits for a timer unless a packet was
lost, or the coordinator of a large view gathers blocks for one packet.

A round, one attempt to agree on the next view, goes through these steps:
1. `freeze` suspends the view, and `state_packet` reports what this node has.
2. An `InstallView` packet names the *cut*, the last block number of the old view. `prepare_install` fetches the missing
   blocks up to it. No other block is delivered, numbered or accepted meanwhile.
3. `complete_install` installs the next view.

A run is one incarnation of a node's engine, and its mark is the number of its last delivered submission. Constants that
end in `_TOKENS` are multiples of the token timeout (the failure detection timeout).
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import islice

import msgspec

from quorate.core.membership.conclusion import SubmissionMarks, is_in_largest_cut, pack_marks
from quorate.core.membership.configuration import EngineConfiguration
from quorate.core.membership.links import FailureDetector
from quorate.core.membership.neighbourhood import Neighbourhood
from quorate.core.messaging.interface import Priority
from quorate.core.messaging.order import BLOCK_OVERHEAD_BYTES, ITEM_OVERHEAD_BYTES, OrderLog, Sequencer, SubmissionQueue
from quorate.core.messaging.outbox import Outbox
from quorate.model.engine import group, wire
from quorate.model.ids import NodeId, ViewId

ACK_EVERY_BLOCKS = 4
# with fewer unstable blocks than this, the coordinator sends its own blocks before they are full
COORDINATOR_PARTIAL_BLOCKS_LIMIT = 12
MEMBER_PARTIAL_BLOCKS_LIMIT = 4  # the same for a member, counting its outstanding blocks
RESEND_PACKETS_MAX = 4  # the most packets that a member resends at a time
SLOW_LINK_WINDOW_BLOCKS = 16  # more blocks on a slow line would delay a view change by seconds
SLOW_LINK_SUBMIT_BLOCKS = 8
REPAIR_BLOCKS_MAX = 48  # the most blocks that are resent for one request
OUT_OF_ORDER_BLOCKS_MAX = 256  # the most blocks beyond a gap that a state packet lists
ANSWERED_ROUNDS_MAX = 16
SMALL_BLOCKS_AFTER_LOSS_PACES = 10  # for this many paces after a loss, large messages are split into small blocks
UNRESPONSIVE_TOKENS = 2  # a member that acknowledges nothing for this long, despite retransmissions, is unreachable
UNRESPONSIVE_SLOW_TOKENS = 10  # the same if a slow line carries the messages
# The coordinator may seem unresponsive only because it is waiting for a third member. It then gets a longer timeout,
# so that the third member is dropped first.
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

    def __init__(
        self,
        configuration: EngineConfiguration,
        detector: FailureDetector,
        neighbourhood: Neighbourhood,
        outbox: Outbox,
    ) -> None:
        self._configuration = configuration
        self._own_id = configuration.node
        self._detector = detector
        self._neighbourhood = neighbourhood
        self._outbox = outbox
        self._queue = SubmissionQueue(self._own_id)
        self._run = 0
        self.view: GroupView | None = None
        self.log = OrderLog(wire.NO_VIEW_KEY)
        self._previous_log: OrderLog | None = None
        self.sequencer: Sequencer | None = None
        self._marks: SubmissionMarks = {}
        # for each sender, the number of the submission that is being reassembled, and its fragments so far
        self._reassembly: dict[int, tuple[int, list[bytes]]] = {}
        self.manager_incarnation = 0  # the incarnation of the local manager, or 0 if there is none
        self._answered_rounds: list[wire.ViewKey] = []  # rounds answered since the view began
        self._beat_arrived_at: dict[int, int] = {}  # by peer, also over links that have been removed since
        self.echoed_at: dict[int, int] = {}  # by peer: when the last heartbeat that it echoed was sent (renewals.py)
        self.clock_doubted_at = 0  # the clock may have stood still just before this, so earlier echoes date no loss
        self.member_since = 0  # the counter of the view in which this node joined its current fellow members
        # The peers whose heartbeats count as proof that this node is still a member and need not self-fence
        # (renewals.py). Such a peer has been in every view of this node since the local manager was last a member. The
        # set is never iterated over.
        self.renewing_peers: set[int] = set()
        self.is_frozen = True
        self.uses_slow_link = False
        # the `InstallView` packet that `prepare_install` has accepted and `complete_install` has not applied yet
        self.pending_install: wire.InstallView | None = None
        self._fetch_attempt = 0
        self._gathers_until = 0  # until then, the coordinator sends only packets that are nearly full
        self._acked = 0  # the highest block number that this member has acknowledged
        self._ack_wanted = False
        self._last_requested_gap = -1  # `log.received_up_to` when missing blocks were last requested
        self._last_loss_at: int | None = None  # when one of our blocks last had to be resent
        self._resend_interval_ns = configuration.resend_ns
        self._progress_at_last_resend = (0, 0)
        # the free queue space in bytes that was last reported to the manager
        self._reported_free_bytes: int | None = None
        self._accepted_since_report = 0
        # by member: ((its last block number, whether a slow line is in use), when either value last changed)
        self._stalled_members: dict[int, tuple[tuple[int, bool], int]] = {}
        self.counters = {"delivered": 0, "views": 0, "lost": 0, "resent": 0, "repaired": 0}

    def apply_configuration(self, configuration: EngineConfiguration) -> None:
        self._configuration = configuration

    def start(self, run: int) -> None:
        self._run = run

    @property
    def view_key(self) -> wire.ViewKey:
        return self.view.key if self.view else wire.NO_VIEW_KEY

    @property
    def protocol_version(self) -> int | None:
        return self.view.version if self.view else None

    @property
    def is_coordinator(self) -> bool:
        return self.sequencer is not None

    @property
    def _other_nodes(self) -> tuple[NodeId, ...]:
        return tuple(node for node in self.view.nodes if node != self._own_id) if self.view else ()

    @property
    def _fragment_bytes(self) -> int:
        return self._configuration.fragment_slow_bytes if self.uses_slow_link else self._configuration.fragment_bytes

    def _large_block_bytes(self, now: int) -> int:
        """Return the block size for large messages, or 0 to use the ordinary size.

        A large block spans several network frames and is lost if any of them is lost. So large blocks are avoided for a
        while after a loss.
        """
        is_free_of_recent_loss = (
            self._last_loss_at is None
            or now >= self._last_loss_at + SMALL_BLOCKS_AFTER_LOSS_PACES * self._configuration.pace_ns
        )
        is_allowed = (
            self.log.version >= wire.LARGE_BLOCKS_MIN_VERSION and is_free_of_recent_loss and not self.uses_slow_link
        )
        return self._configuration.fragment_large_bytes if is_allowed else 0

    def join(self, incarnation: int) -> None:
        """Add the local manager to the group, replacing any earlier incarnation of it."""
        manager = (incarnation & wire.RUN_MASK) or 1
        if manager == self.manager_incarnation:
            return
        if self.manager_incarnation:
            self.leave(notify=False)
        self.manager_incarnation = manager
        self._reported_free_bytes = None
        if self.view is not None:
            self._queue.add_join_or_leave(wire.KIND_JOIN, manager)

    def leave(self, *, notify: bool) -> None:
        """Remove the local manager from the group. With `notify`, report its pending submissions to it as lost."""
        if not self.manager_incarnation:
            return
        submission_ids = self._queue.forget_manager()
        if notify:
            for submission_id in submission_ids:
                self._outbox.to_manager(group.SubmissionLost(token=submission_id, cause="left"))
        if self.view is not None:
            self._queue.add_join_or_leave(wire.KIND_LEAVE, self.manager_incarnation)
        self.manager_incarnation = 0

    def submit(self, request: group.SubmitRequest) -> None:
        """Queue a message from the manager, or report it as lost at once if it cannot be accepted."""
        cause = None
        if not self.manager_incarnation:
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

    def _report_free_space(self) -> None:
        """Send the manager a `FlowControl` event if the free space in the queue has changed significantly."""
        if not self.manager_incarnation:
            return
        configuration = self._configuration
        capacity_bytes = configuration.queue_slow_bytes if self.uses_slow_link else configuration.queue_bytes
        free_bytes = max(0, capacity_bytes - self._queue.queued_bytes)
        reported_free_bytes = self._reported_free_bytes
        if (
            reported_free_bytes is None
            or (free_bytes == 0) != (reported_free_bytes == 0)
            or abs(free_bytes - reported_free_bytes) * 4 >= capacity_bytes
            or self._accepted_since_report * 8 >= capacity_bytes
        ):
            self._reported_free_bytes = free_bytes
            self._accepted_since_report = 0
            self._outbox.to_manager(group.FlowControl(room_bytes=free_bytes))

    def freeze(self) -> None:
        """Suspend the current view until `complete_install`. Blocks that an unfinished `prepare_install` has fetched
        are kept.
        """
        self.is_frozen = True
        self.pending_install = None

    def state_packet(self, round_key: wire.ViewKey) -> wire.StatePacket:
        """Return this node's state as its reply to a proposal. Call it only while frozen, so that the state stays true."""
        log = self.log
        if round_key not in self._answered_rounds:
            self._answered_rounds = [*self._answered_rounds[-ANSWERED_ROUNDS_MAX:], round_key]
        marks = dict(self._marks)
        for number in range(log.delivered_up_to + 1, log.received_up_to + 1):
            block = log.blocks[number]
            if last_submission := _last_submission(block):
                marks[block.sender, self._run_of(block.sender)] = (last_submission, self.view_key[0])
        out_of_order_blocks = tuple(
            (
                number,
                log.blocks[number].sender,
                self._run_of(log.blocks[number].sender),
                _last_submission(log.blocks[number]),
            )
            for number in log.numbers_beyond_gap()[:OUT_OF_ORDER_BLOCKS_MAX]
        )
        agreed_manager = self.view.managers.get(self._own_id, 0) if self.view else 0
        live_runs = set(self.view.runs.items()) if self.view else set()
        newest_version = self._configuration.protocol_versions[1]
        own_marks = pack_marks(marks, live_runs)
        return wire.StatePacket(
            round_key,
            self._run,
            self.view_key,
            log.received_up_to,
            out_of_order_blocks,
            own_marks,
            self.manager_incarnation,
            agreed_manager,
            newest_version,
        )

    def _run_of(self, node: int) -> int:
        assert self.view is not None
        return self.view.runs[node]

    def prepare_install(self, install: wire.InstallView, now: int) -> bool:
        """Accept the result of a round, and start fetching missing blocks.

        Return True if no block is missing up to the cut, so that `complete_install` may follow.
        """
        if self.pending_install != install:  # A relayed copy names another source.
            self.pending_install = install
            self._fetch_attempt = 0
            self._fetch_missing_blocks(now)
        return self.has_all_blocks_to_cut

    @property
    def _pending_view_cut(self) -> wire.ViewCut | None:
        """The part of the pending `InstallView` that describes how this node's current view ends, or None."""
        if self.pending_install is None or self.view is None:
            return None
        return next((cut for cut in self.pending_install.cuts if cut.view == self.view.key), None)

    @property
    def has_all_blocks_to_cut(self) -> bool:
        """Whether an `InstallView` is pending and all blocks up to its cut are here."""
        if self.pending_install is None:
            return False
        cut = self._pending_view_cut
        return cut is None or self.log.received_up_to >= cut.last_block

    def _fetch_missing_blocks(self, now: int) -> None:
        """Request each missing block from one member that has it. Each attempt uses the next such member."""
        cut = self._pending_view_cut
        if cut is None or self.has_all_blocks_to_cut:
            return
        ranges_by_source: dict[int, list[tuple[int, int]]] = {}
        requested_count = 0
        for low, high in self.log.missing_ranges(cut.last_block):
            for number in range(low, min(high, low + REPAIR_BLOCKS_MAX - requested_count) + 1):
                sources = [
                    member
                    for member, received, out_of_order_numbers in cut.sources
                    if received >= number or number in out_of_order_numbers
                ]
                source = sources[self._fetch_attempt % len(sources)]
                ranges = ranges_by_source.setdefault(source, [])
                if ranges and ranges[-1][1] == number - 1:
                    ranges[-1] = (ranges[-1][0], number)
                else:
                    ranges.append((number, number))
                requested_count += 1
            if requested_count >= REPAIR_BLOCKS_MAX:
                break
        for source, ranges in ranges_by_source.items():
            self._outbox.send_control((NodeId(source),), wire.FetchRequest(cut.view, tuple(ranges)))
        self._fetch_attempt += 1

    def complete_install(self, now: int) -> None:
        """Deliver the old view up to the cut, and install the new view."""
        install = self.pending_install
        assert install is not None and self.has_all_blocks_to_cut
        cut = self._pending_view_cut
        if cut is not None:
            self._deliver(cut.last_block)
        self.pending_install = None
        # the members whose manager was in the old view with the local manager, and is in the new view too
        transitional: tuple[int, ...] = ()
        if cut is not None and self._own_id in cut.transitional:
            transitional = cut.transitional
        if not (self.member_since and is_in_largest_cut(install, [self.view_key, *self._answered_rounds])):
            self.member_since = install.round[0]
        self.renewing_peers &= {node for node, _, _ in cut.sources} if cut is not None else set()
        self._answered_rounds.clear()
        self._previous_log, self.log = self.log, OrderLog(install.round, install.version)
        self._reassembly.clear()
        self._acked = 0
        self._ack_wanted = False
        self._last_requested_gap = -1
        self._resend_interval_ns = self._configuration.resend_ns
        self._stalled_members.clear()
        self.view = GroupView(
            install.round,
            {node: run for node, run, _ in install.members},
            {node: manager for node, _, manager in install.members if manager},
            install.version,
        )
        self._marks = {
            (node, run): (mark, changed_in_view) for node, run, mark, changed_in_view in install.submission_marks
        }
        self.sequencer = None
        if install.round[1] == self._own_id:
            self.sequencer = Sequencer(
                self.view.nodes,
                self._configuration.window_blocks,
                self._configuration.submit_window_blocks,
                self._configuration.window_bytes,
            )
        self.is_frozen = False
        self.counters["views"] += 1
        for submission_id in self._queue.begin_view(self._marks.get((self._own_id, self._run), (0, 0))[0]):
            self.counters["lost"] += 1
            self._outbox.to_manager(group.SubmissionLost(token=submission_id, cause="view-change"))
        self._report_view(transitional)
        self._reconcile_manager()

    def _reconcile_manager(self) -> None:
        """Queue a leave or a join if the local manager has changed since this node answered the proposal. The
        `InstallView` names the manager as it was at that time.
        """
        assert self.view is not None
        agreed_manager = self.view.managers.get(self._own_id, 0)
        if agreed_manager == self.manager_incarnation:
            return
        if agreed_manager:
            self._queue.add_join_or_leave(wire.KIND_LEAVE, agreed_manager)
        if self.manager_incarnation:
            self._queue.add_join_or_leave(wire.KIND_JOIN, self.manager_incarnation)

    @property
    def is_manager_member(self) -> bool:
        """Whether the local manager has joined the current view."""
        return (
            self.manager_incarnation != 0
            and self.view is not None
            and self.view.managers.get(self._own_id) == self.manager_incarnation
        )

    def _report_view(self, transitional: Iterable[int]) -> None:
        view = self.view
        if not self.is_manager_member or view is None:
            return
        members = tuple(NodeId(node) for node in sorted(view.managers))
        transitional_nodes = {*transitional, self._own_id}
        self._outbox.to_manager(
            group.ViewChanged(
                view=group.View(
                    id=view.id,
                    nodes=view.nodes,
                    members=members,
                    transitional=tuple(node for node in members if node in transitional_nodes),
                ),
                last_contacts=tuple(
                    (node, max(peer.heard_at, self._beat_arrived_at.get(node, 0)), self.dated_echo(node))
                    for node, peer in self._detector.peers.items()
                    if node not in view.nodes
                ),
                broken_paths=self._neighbourhood.list_broken_paths(view.nodes),
            )
        )

    def dated_echo(self, node: int) -> int:
        """Return when the last heartbeat that the node echoed was sent, or 0 if its age is unknown."""
        echoed_at = self.echoed_at.get(node, 0)
        return echoed_at if echoed_at > self.clock_doubted_at else 0

    def on_submitted(self, peer: NodeId, packet: wire.SubmittedBlocks, now: int) -> None:
        if self.is_frozen or self.sequencer is None or packet.view != self.view_key:
            return
        self._on_member_progress(peer, packet.received_up_to, now)
        self.sequencer.submit(peer, packet.first_number, packet.blocks, packet.bulk)

    def on_ordered(self, packet: wire.OrderedBlocks, now: int) -> None:
        if self.is_frozen or packet.view != self.view_key:
            return
        for number, block in enumerate(packet.blocks, packet.first_number):
            self.log.add(number, block)
        self.on_coordinator_progress(packet.highest_assigned, packet.stable_up_to)

    def on_coordinator_progress(self, top: int, stable: int) -> None:
        """Handle the coordinator's highest assigned number (`top`) and highest stable number."""
        self.log.highest_number = max(self.log.highest_number, top)
        self._deliver()
        self.log.discard_stable_blocks(stable)

    def on_progress_packet(self, packet: wire.OrderProgress) -> None:
        if self.is_frozen or packet.view != self.view_key:
            return
        self.on_coordinator_progress(packet.highest_assigned, packet.stable_up_to)
        self._ack_wanted = True

    def on_ack(self, peer: NodeId, packet: wire.Ack, now: int) -> None:
        if self.is_frozen or self.sequencer is None or packet.view != self.view_key:
            return
        self._on_member_progress(peer, packet.received_up_to, now)
        if packet.missing_ranges:
            self._last_loss_at = now
            self._send_blocks(peer, self.log, packet.missing_ranges)

    def on_beat(self, peer: NodeId, beat: wire.Heartbeat, now: int) -> None:
        self._beat_arrived_at[peer] = now
        if self.is_frozen or beat.view != self.view_key:
            return
        if self.sequencer is not None:
            self._on_member_progress(peer, beat.received_up_to, now)
        elif peer == self.view_key[1]:
            self.on_coordinator_progress(beat.highest_assigned, beat.stable_up_to)

    def _on_member_progress(self, peer: NodeId, received: int, now: int) -> None:
        assert self.sequencer is not None
        self.sequencer.acknowledge(peer, received, now)
        self.log.discard_stable_blocks(self.sequencer.stable_up_to)

    def on_fetch(self, peer: NodeId, packet: wire.FetchRequest) -> None:
        for log in (self.log, self._previous_log):
            if log is not None and log.view == packet.view and log.view != wire.NO_VIEW_KEY:
                self._send_blocks(peer, log, packet.ranges)

    def on_fetch_reply(self, packet: wire.FetchReply, now: int) -> bool:
        """Store blocks that were fetched to close a view. Return True if `complete_install` is now possible."""
        cut = self._pending_view_cut
        if cut is None or packet.view != cut.view:
            return False
        has_new_blocks = False
        for number, block in enumerate(packet.blocks, packet.first_number):
            if number <= cut.last_block:
                has_new_blocks = self.log.add(number, block) or has_new_blocks
        if (
            has_new_blocks
            and not self.has_all_blocks_to_cut
            and not self.log.missing_ranges(cut.last_block)[0][0] < packet.first_number
        ):
            self._fetch_attempt = 0
            self._fetch_missing_blocks(now)
        return self.has_all_blocks_to_cut

    def _send_blocks(self, peer: NodeId, log: OrderLog, ranges: Iterable[tuple[int, int]]) -> None:
        """Resend blocks to one peer: as `OrderedBlocks` while the view is running, and as `FetchReply` if it is frozen
        or has ended.
        """
        sent_count = 0
        is_live = log is self.log and not self.is_frozen and self.sequencer is not None
        for low, high in ranges:
            consecutive_blocks: list[wire.Block] = []
            for number in range(low, min(high, low + REPAIR_BLOCKS_MAX - sent_count - 1) + 1):
                block = log.blocks.get(number)
                if block is None:
                    break
                consecutive_blocks.append(block)
            sent_count += len(consecutive_blocks)
            for first, blocks in self._pack_blocks(low, consecutive_blocks):
                if is_live:
                    assert self.sequencer is not None
                    packet: wire.OrderedBlocks | wire.FetchReply = wire.OrderedBlocks(
                        log.view, first, self.sequencer.highest_number, self.sequencer.stable_up_to, blocks
                    )
                else:
                    packet = wire.FetchReply(log.view, first, blocks)
                self._outbox.resend(peer, packet, version=log.version)
            if sent_count >= REPAIR_BLOCKS_MAX:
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
        if self.view is not None and not self.is_frozen:
            while self._submit_blocks(now) | self._order_blocks(now):
                self._deliver()
            self._acknowledge(now)
        self._report_free_space()
        if self._outbox.timer_deadline("resend") is None and self._may_need_repair():
            self._outbox.set_timer("resend", now + self._resend_interval_ns)

    def _submit_blocks(self, now: int) -> bool:
        """Form blocks from the queue while the window allows, and pass them to the coordinator. Return whether any were
        formed.
        """
        new_entries: list[tuple[int, wire.Block, bool]] = []
        queue, large_bytes = self._queue, self._large_block_bytes(now)
        window = SLOW_LINK_SUBMIT_BLOCKS if self.uses_slow_link else self._configuration.submit_window_blocks
        while len(queue.outstanding) < window and queue.outstanding_bytes < self._configuration.submit_window_bytes:
            if self.sequencer is not None:
                must_be_full = (
                    self.sequencer.highest_number - self.sequencer.stable_up_to >= COORDINATOR_PARTIAL_BLOCKS_LIMIT
                )
            else:
                must_be_full = len(queue.outstanding) >= MEMBER_PARTIAL_BLOCKS_LIMIT
            entry = queue.next_block(self._fragment_bytes, must_be_full, large_bytes)
            if entry is None:
                break
            new_entries.append(entry)
            if self.sequencer is not None:
                self.sequencer.submit(self._own_id, entry[0], (entry[1],), entry[2])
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
                packet = wire.SubmittedBlocks(self.view_key, first, self.log.received_up_to, bulk, blocks)
                priority = Priority.BULK if bulk else Priority.NORMAL
                if packets_max is None:
                    self._outbox.send_data((NodeId(self.view_key[1]),), packet, priority, self.protocol_version)
                else:
                    self._outbox.resend(NodeId(self.view_key[1]), packet, priority, self.protocol_version)
                self._acked = self.log.received_up_to
                sent_count += 1
            start = end

    def _order_blocks(self, now: int) -> bool:
        """On the coordinator, number the submitted blocks and multicast them. Return whether there were any."""
        if self.sequencer is None or not self.sequencer.waiting_bytes:
            return False
        if now < self._gathers_until and self.sequencer.waiting_bytes < self._fragment_bytes * 3 // 4:
            self._outbox.set_timer("gather", self._gathers_until)
            return False
        numbered_blocks: list[wire.Block] = []
        first = self.sequencer.highest_number + 1
        window = SLOW_LINK_WINDOW_BLOCKS if self.uses_slow_link else None
        while (block := self.sequencer.next_block(window)) is not None:
            self.log.add(self.sequencer.highest_number, block)
            numbered_blocks.append(block)
            if len(self.sequencer.acked) == 1:
                self.sequencer.acknowledge(self._own_id, self.log.received_up_to, now)
        if not numbered_blocks:
            return False
        self.sequencer.acknowledge(self._own_id, self.log.received_up_to, now)
        other_members = self._other_nodes
        self._gathers_until = now + self._configuration.gathering_ns(len(other_members) + 1)
        if other_members:
            for number, blocks in self._pack_blocks(first, numbered_blocks):
                packet = wire.OrderedBlocks(
                    self.view_key, number, number + len(blocks) - 1, self.sequencer.stable_up_to, blocks
                )
                self._outbox.send_data(other_members, packet, version=self.protocol_version)
        return True

    def _deliver(self, up_to: int | None = None) -> None:
        while (block := self.log.next_block(up_to)) is not None:
            self._deliver_block(block)
        if self.sequencer is not None:
            self.log.discard_stable_blocks(self.sequencer.stable_up_to)

    def _deliver_block(self, block: wire.Block) -> None:
        sender = block.sender
        if sender == self._own_id:
            self._queue.on_block_ordered()
        if block.kind == wire.KIND_MESSAGES:
            for number, payload in enumerate(block.items, block.first_submission):
                self._deliver_message(sender, number, payload)
        elif block.kind == wire.KIND_FIRST:
            self._reassembly[sender] = (block.first_submission, [block.items[0]])
            return
        elif block.kind in (wire.KIND_MIDDLE, wire.KIND_LAST):
            number, parts = self._reassembly[sender]
            assert number == block.first_submission, "fragments of one sender come in its order"
            parts.append(block.items[0])
            if block.kind == wire.KIND_MIDDLE:
                return
            self._deliver_message(sender, number, b"".join(parts))
        else:
            self._deliver_control(sender, block.kind, int(block.items[0]))
        self._reassembly.pop(sender, None)
        if last_submission := _last_submission(block):
            self._marks[sender, self._run_of(sender)] = (last_submission, self.view_key[0])

    def _deliver_message(self, sender: int, number: int, payload: bytes) -> None:
        submission_id = self._queue.pop_delivered(number) if sender == self._own_id else None
        view = self.view
        assert view is not None
        if sender not in view.managers or not self.is_manager_member:
            return
        self.counters["delivered"] += 1
        self._outbox.to_manager(
            group.MessageDelivered(view=view.id, sender=NodeId(sender), payload=payload, token=submission_id)
        )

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
        self._report_view(unchanged_nodes if self._own_id in unchanged_nodes else ())

    def _acknowledge(self, now: int) -> None:
        """On a member, send an acknowledgement every few blocks, on request, and at once when a gap appears."""
        if self.sequencer is not None:
            return
        log = self.log
        missing: tuple[tuple[int, int], ...] = ()
        if log.highest_number > log.received_up_to and self._last_requested_gap != log.received_up_to:
            self._last_requested_gap = log.received_up_to
            missing = log.missing_ranges(log.highest_number)
        if missing or self._ack_wanted or log.received_up_to - self._acked >= ACK_EVERY_BLOCKS:
            self._send_ack(missing)

    def _send_ack(self, missing: tuple[tuple[int, int], ...]) -> None:
        self._ack_wanted = False
        self._acked = self.log.received_up_to
        self._outbox.send_data(
            (NodeId(self.view_key[1]),),
            wire.Ack(self.view_key, self.log.received_up_to, missing),
            version=self.protocol_version,
        )

    def confirm_view_installed(self) -> None:
        """Confirm to the coordinator that its view is installed here."""
        if self.view is not None and not self.is_frozen and self.sequencer is None:
            self._outbox.send_control(
                (NodeId(self.view_key[1]),), wire.Ack(self.view_key, self.log.received_up_to, ()), self.protocol_version
            )

    def _may_need_repair(self) -> bool:
        if self.pending_install is not None:
            return True
        if self.view is None or self.is_frozen:
            return False
        if self.sequencer is not None:
            return self.sequencer.stable_up_to < self.sequencer.highest_number
        return bool(self._queue.outstanding) or self.log.highest_number > self.log.received_up_to

    def on_resend_timer(self, now: int) -> None:
        if self.pending_install is not None:
            self._fetch_missing_blocks(now)
            self._resend_interval_ns = self._configuration.retry_ns
            return
        if self.view is None or self.is_frozen:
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
                silent_members,
                wire.OrderProgress(self.view_key, sequencer.highest_number, sequencer.stable_up_to),
                version=self.protocol_version,
            )
        self._back_off((sequencer.stable_up_to, sequencer.highest_number))

    def _repair_as_member(self, now: int) -> None:
        oldest_outstanding_number = self._queue.outstanding[0][0] if self._queue.outstanding else 0
        is_stalled = self._progress_at_last_resend == (oldest_outstanding_number, self.log.received_up_to)
        self._back_off((oldest_outstanding_number, self.log.received_up_to))
        if not is_stalled:
            return
        if self.log.highest_number > self.log.received_up_to:
            self._send_ack(self.log.missing_ranges(self.log.highest_number))
        if self._queue.outstanding:
            self.counters["resent"] += 1
            self._last_loss_at = now
            entries = list(islice(self._queue.outstanding, RESEND_PACKETS_MAX * 4))
            self._send_submitted(entries, RESEND_PACKETS_MAX)

    def check_unresponsive(self, now: int) -> tuple[NodeId, ...]:
        """Return the members that do not receive this node's messages. This is called with each heartbeat.

        While such a member is in the view, no message becomes stable, and soon none is delivered. A member's timeout
        restarts when the view moves between a slow line and a fast link.
        """
        progress: dict[int, int] = {}
        timeout_ns = (
            UNRESPONSIVE_SLOW_TOKENS if self.uses_slow_link else UNRESPONSIVE_TOKENS
        ) * self._configuration.token_ns
        if self.view is None or self.is_frozen:
            pass
        elif self.sequencer is not None:
            progress = {
                member: self.sequencer.acked[member]
                for member in self.sequencer.lagging_members()
                if member != self._own_id
            }
        elif self._queue.outstanding:
            progress = {self.view_key[1]: self._queue.outstanding[0][0]}
            timeout_ns *= BUSY_COORDINATOR_FACTOR if self.log.highest_number > self.log.stable_up_to else 1
        previous, self._stalled_members = self._stalled_members, {}
        for member, number in progress.items():
            position = (number, self.uses_slow_link)
            since = previous[member][1] if member in previous and previous[member][0] == position else now
            self._stalled_members[member] = (position, since)
        return tuple(
            NodeId(member) for member, (_, since) in self._stalled_members.items() if now - since >= timeout_ns
        )

    def _back_off(self, progress: tuple[int, int]) -> None:
        """Double the retransmission interval if `progress` is unchanged since the last call; otherwise reset it."""
        configuration = self._configuration
        minimum_ns = configuration.heartbeat_interval_ns if self.uses_slow_link else configuration.resend_ns
        maximum_ns = (
            5 * configuration.heartbeat_interval_ns if self.uses_slow_link else configuration.heartbeat_interval_ns
        )
        self._resend_interval_ns = (
            min(2 * self._resend_interval_ns, maximum_ns) if progress == self._progress_at_last_resend else minimum_ns
        )
        self._progress_at_last_resend = progress

    def status_counters(self) -> dict[str, int]:
        """Return the counters for the engine's status."""
        return {
            **self.counters,
            "queued_bytes": self._queue.queued_bytes,
            "received": self.log.received_up_to,
            "stable": self.sequencer.stable_up_to if self.sequencer else self.log.stable_up_to,
            "protocol": self.protocol_version or 0,
        }


def _last_submission(block: wire.Block) -> int:
    """Return the number of the last submission that the block completes, or 0."""
    if block.kind == wire.KIND_MESSAGES:
        return block.first_submission + len(block.items) - 1
    return block.first_submission if block.kind == wire.KIND_LAST else 0
