"""Mutants (deliberate bugs) of the group layer (membership and ordered messaging), which show that its checkers detect
real errors.

For example, the mutant "over-gaps" skips a gap in the order of the messages, and the simulation must then report a
violation. A mutant replaces a function of the core for the duration of a `with` block, so the core needs no hooks for
it. The private functions below are the replacements, and `MUTANTS` gives the name of each and describes its bug.
`python -m tests.campaigns --mutants` lists that registry, and the test applies its entries one by one.

The protocol resembles Corosync's Totem. A client (the *manager*) *submits* messages. One member, the *sequencer*,
numbers them, and they travel in *blocks*. A block is *stable* once all members have it.

To agree on a new membership (a *view*), one node proposes a numbered *round*. A member that answers has *promised* that
round, and stops delivering. All members then deliver up to the same last message (the *cut*) and install the view. They
also exchange *marks*: the number of each sender's highest submission, so that nothing is sent twice.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

import msgspec

from quorate.core.membership import conclusion, neighbourhood
from quorate.core.membership.configuration import EngineConfiguration
from quorate.core.membership.links import BARRED_TOKENS, FailureDetector
from quorate.core.membership.pacing import HeartbeatPacing, Path
from quorate.core.membership.steadiness import AdaptiveTimeout
from quorate.core.messaging.changeover import Changeover
from quorate.core.messaging.mtu_probes import MtuProber
from quorate.core.messaging.order import BLOCK_OVERHEAD_BYTES, OrderLog, Sequencer, SubmissionQueue
from quorate.core.messaging.ordered_delivery import OrderedDelivery
from quorate.core.messaging.outbox import Outbox
from quorate.core.messaging.replay import ReplayGuard
from quorate.core.messaging.rounds import ViewChangeProtocol
from quorate.model.engine import wire

from .calm import run_calm
from .changes import run_settings_changes
from .crossed import run_crossed_links
from .mtu import run_mtu
from .paths import run_broken_path
from .run import GroupSeedResult, run_group_seed
from .token import run_adaptive_token_seed


class GroupMutant(msgspec.Struct, frozen=True):
    """A deliberate bug: `replacement` takes the place of `owner.attribute`."""

    name: str  # the value of the command-line option
    description: str  # one sentence that says what is wrong with the patched code
    owner: Any
    attribute: str
    replacement: Any
    extra_patches: tuple[tuple[Any, str, Any], ...] = ()  # further patches, as (owner, attribute, replacement)
    fault_kinds: tuple[str, ...] = ()  # the fault kinds that expose it soonest
    needs_settings_change: bool = False  # the bug only shows when the settings change
    needs_adaptive_token: bool = False  # the bug only shows when the token timeout adapts
    needs_small_mtu: bool = False  # the bug only shows when a path has a small MTU
    needs_broken_path: bool = False  # the bug only shows when two nodes have no link to each other
    needs_calm: bool = False  # the bug only shows when the nodes send fewer heartbeats
    needs_crossed_links: bool = False  # the bug only shows when each link works in one direction only

    def run_seed(self, seed: int, nodes: int) -> GroupSeedResult:
        """Run one seed of the simulation that can expose this bug. The caller must have applied the mutant."""
        if self.needs_settings_change:
            return GroupSeedResult(seed, nodes, run_settings_changes(seed).violation)
        if self.needs_small_mtu:
            return run_mtu(seed)
        if self.needs_crossed_links:
            return run_crossed_links(seed)
        if self.needs_broken_path:
            return run_broken_path(seed)
        if self.needs_calm:
            return run_calm(seed)
        if self.needs_adaptive_token:
            return GroupSeedResult(seed, nodes, run_adaptive_token_seed(seed).violation)
        return run_group_seed(seed, nodes, kinds=self.fault_kinds)

    @contextmanager
    def patch(self) -> Iterator[None]:
        """Apply the patches for the duration of a `with` block."""
        patches = ((self.owner, self.attribute, self.replacement), *self.extra_patches)
        originals = [owner.__dict__[attribute] for owner, attribute, _ in patches]
        for owner, attribute, replacement in patches:
            setattr(owner, attribute, replacement)
        try:
            yield
        finally:
            for (owner, attribute, _), original in zip(patches, originals, strict=True):
                setattr(owner, attribute, original)


def _keep_delivering(self: OrderedDelivery) -> None:
    """Keep delivering messages after this member has reported its state."""
    self.is_frozen = self.view is None
    self.pending_install = None


def _install_without_missing_messages(original: Callable[..., bool]) -> Callable[..., bool]:
    """Install a view without first fetching the missing messages up to the cut."""

    def prepare(self: OrderedDelivery, install: wire.InstallView, now: int) -> bool:
        sections = tuple(
            wire.ViewCut(
                s.view,
                min(s.last_block, self.log.received_up_to) if s.view == self.view_key else s.last_block,
                s.sources,
                s.transitional,
            )
            for s in install.cuts
        )
        return original(self, wire.InstallView(install.round, install.members, sections, install.submission_marks), now)

    return prepare


def _free_on_own_ack(self: OrderLog, stable: int) -> None:
    """Free blocks as soon as this node has delivered them, although other members may lack them."""
    for number in range(self.stable_up_to + 1, self.delivered_up_to + 1):
        del self.blocks[number]
    self.stable_up_to = max(self.stable_up_to, self.delivered_up_to)


def _accept_lower_round(self: ViewChangeProtocol, peer: Any, packet: wire.ViewProposal, now: int) -> None:
    """Answer a proposal even if a higher round has been promised."""
    if packet.round == self._delivery.view_key or self._unheard_members(packet.members):
        return
    if packet.round != self.promised_round:
        self.promised_round = packet.round
        self._own_proposal = None
        self._unconfirmed_install = None
        self._delivery.freeze()
    self._outbox.send_control((peer,), self._delivery.state_packet(packet.round))


def _install_any_round(self: ViewChangeProtocol, peer: Any, packet: wire.InstallView, now: int) -> None:
    """Install a view from any newer round, even one that was not promised."""
    if packet.round == self._delivery.view_key:
        self._delivery.confirm_view_installed()
    elif packet.round > self._delivery.view_key and self._delivery.prepare_install(packet, now):
        self.promised_round = max(self.promised_round, packet.round)
        self._install_view(now)


def _prefer_own_mark(marks: conclusion.SubmissionMarks, group: Any, cut: int) -> None:
    """When the members' marks for a sender are merged, take the sender's own or the first one instead of the highest."""
    for state in group.values():
        for node, run, mark, touched in state.submission_marks:
            if run == state.run or (node, run) not in marks:
                marks[node, run] = (mark, touched)


def _lowest_received_as_cut(group: Any) -> int:
    return min(int(state.received_up_to) for state in group.values())


def _deliver_over_gaps(self: OrderLog, number: int, block: wire.Block) -> bool:
    """Skip over missing blocks instead of waiting for them."""
    if number <= self.received_up_to or number in self.blocks:
        return False
    self.blocks[number] = block
    self.highest_number = max(self.highest_number, number)
    if number == self.received_up_to + 1 or len(self.blocks) > 3:
        for missing in range(self.received_up_to + 1, number):
            self.blocks.setdefault(missing, block)
        self.received_up_to = number
    return True


def _mark_stable_on_first_ack(self: Sequencer, member: int, received: int, now: int) -> None:
    """Count a block as stable as soon as any member has acknowledged it."""
    if member in self.acked and self.acked[member] < received <= self.highest_number:
        self.acked[member] = received
        self.acked_at[member] = now
        self.stable_up_to = max(self.acked.values())


def _number_blocks_by_arrival(self: Sequencer, sender: int, first: int, blocks: Any, bulk: bool) -> None:
    """Number a sender's blocks in the order of their arrival."""
    stream = self._streams.get(sender)
    if stream is None:
        return
    for index, block in enumerate(blocks, first):
        if index >= stream.next_stream_number and index not in stream.early_blocks:
            stream.early_blocks[index] = (block, bulk)
            stream.queue.append((block, bulk))
            self.waiting_bytes += block.payload_bytes + BLOCK_OVERHEAD_BYTES
    while stream.next_stream_number in stream.early_blocks:
        del stream.early_blocks[stream.next_stream_number]
        stream.next_stream_number += 1


def _resend_all(original: Callable[..., list[int]]) -> Callable[..., list[int]]:
    """Ignore the mark in a new view, so that submissions that others may have delivered are sent again."""

    def begin_view(self: SubmissionQueue, mark: int) -> list[int]:
        return original(self, 0)

    return begin_view


def _forget_in_flight(original: Callable[..., list[int]]) -> Callable[..., list[int]]:
    """Forget the submissions in flight when a new view begins."""

    def begin_view(self: SubmissionQueue, mark: int) -> list[int]:
        self._sent.clear()
        return original(self, mark)

    return begin_view


def _ignore_own_pause(self: ViewChangeProtocol, gap: int, now: int) -> None:
    """Ignore that this node itself was paused."""
    return


def _no_unreachable_members(self: ViewChangeProtocol, members: Any) -> tuple[int, ...]:
    return ()


def _members_heard_one_way(own_node_id: int, hearings: Any, configured: int) -> tuple[int, ...]:
    """Choose as members all nodes that this one hears, even if they do not hear it."""
    return tuple(sorted(node for node in hearings if node == own_node_id or node in hearings[own_node_id].heard_nodes))


def _admit_without_challenge(original: Callable[..., Any]) -> Callable[..., Any]:
    """Admit any incarnation (one start) of a peer without a challenge."""

    def admit_any(self: ReplayGuard, peer: Any, link: int, incarnation: int, *rest: Any) -> Any:
        if self._peers[peer].admitted_incarnation != incarnation:
            self._admit(self._peers[peer], incarnation)
        return original(self, peer, link, incarnation, *rest)

    return admit_any


def _bar_restarted_peer(original: Callable[..., Any]) -> Callable[..., Any]:
    """Treat a restarted peer like one that takes no messages."""

    def on_packet(self: FailureDetector, node: Any, link_name: str, run: int, is_beat: bool, now: int) -> Any:
        peer = self.peers[node]
        is_new = run not in (peer.run, peer.goodbye_run) and peer.run
        transitions = original(self, node, link_name, run, is_beat, now)
        for link in peer.links.values() if is_new else ():
            link.probation_since = now
            peer.barred_until = now + BARRED_TOKENS * self._configuration.token_ns
        return transitions

    return on_packet


def _newest_version_of_any_member(states: Any) -> int:
    return max(int(state.newest_version) for state in states.values())


def _always_use_large_blocks(self: OrderedDelivery, now: int) -> int:
    """Use large blocks whatever protocol version the members share."""
    return self._configuration.fragment_large_bytes


def _own_newest_version(self: FailureDetector, node: Any) -> int:
    return self._configuration.protocol_versions[1]


def _send_on_receiving_link(self: FailureDetector, node: Any) -> tuple[str, ...]:
    links = self.peers[node].links
    return (min(links, key=lambda name: (not links[name].up, links[name].is_suspect)),)


def _keep_unresponsive_members(self: OrderedDelivery, now: int) -> tuple[Any, ...]:
    return ()


def _no_datagram_limit(self: FailureDetector, node: Any, link_name: str) -> int:
    return 0


def _skip_mtu_search(self: MtuProber, peer: Any, now: int) -> None:
    return


def _search_mtu_only_once(original: Callable[..., None]) -> Callable[..., None]:
    def check_path(self: MtuProber, path: Any, now: int) -> None:
        if not path.mtu.is_confirmed:
            original(self, path, now)

    return check_path


def _skip_storing_view_counter(self: Outbox, value: int) -> None:
    """Do not store the view counter."""
    return


def _drop_late_nodes(original: Callable[..., bool]) -> Callable[..., bool]:
    """Complete a change of the settings without waiting for the nodes that lack the new settings."""

    def proceed(self: Changeover, late: Any, in_use: Any, now: int) -> bool:
        return original(self, (), in_use, now)

    return proceed


def _slow_heartbeats_early(original: Callable[..., bool]) -> Callable[..., bool]:
    """During a change of the settings, slow down the heartbeats before the other nodes have raised their timeouts."""

    def recompute_current(self: Changeover) -> bool:
        changed = original(self)
        self.current = msgspec.structs.replace(self.current, pace_ms=0)
        return changed

    return recompute_current


def _skip_staying_together(self: ViewChangeProtocol, until: int) -> None:
    return


def _never_extend_timeout(original: Callable[..., None]) -> Callable[..., None]:
    """Keep a late heartbeat from extending the adaptive token timeout."""

    def record_gap(self: AdaptiveTimeout, gap: int, shortest: int, longest: int, now: int) -> None:
        original(self, min(gap, self.timeout_ns // 8), shortest, longest, now)

    return record_gap


def _timeout_from_own_links(self: FailureDetector) -> int:
    """Derive the token timeout from this node's own links only."""
    return self.own_silence_timeout_ns


def _count_own_pause_as_silence(original: Callable[..., bool]) -> Callable[..., bool]:
    """Count the time for which this node was paused as silence of its peers."""

    def is_silent(self: FailureDetector, peer: Any, wait: int, now: int) -> bool:
        self.awake_since = 0
        return original(self, peer, wait, now)

    return is_silent


def _everyone_transitional(view: Any, cut: int, group: Any) -> wire.ViewCut:
    """Count every member with a manager as coming from the previous view, even if that manager has restarted."""
    sources = tuple(
        (n, s.received_up_to, tuple(e[0] for e in s.out_of_order_blocks if e[0] <= cut)) for n, s in group.items()
    )
    return wire.ViewCut(view, cut, sources, tuple(n for n, s in group.items() if s.manager_incarnation))


# fault kinds that cause frequent view changes
_VIEW_CHANGE_FAULTS = ("congestion", "loss", "cut-one-way", "partition", "crash", "stop")
# fault kinds that make partitions split and merge
_PARTITION_MERGE_FAULTS = ("partition", "heal", "loss", "flood", "crash")


def _request_nothing(self: HeartbeatPacing, now: int) -> list[Path]:
    self._requested_at = now
    return []


def _assume_requests(original: Callable[..., bool]) -> Callable[..., bool]:
    def on_beat(self: HeartbeatPacing, path: Path, flags: int, now: int) -> bool:
        return original(self, path, flags | wire.FLAG_SENDS_REQUESTS, now)

    return on_beat


MUTANTS: tuple[GroupMutant, ...] = (
    GroupMutant(
        "no-freeze",
        "a member keeps delivering after it has reported its state",
        OrderedDelivery,
        "freeze",
        _keep_delivering,
    ),
    GroupMutant(
        "no-fill",
        "a view is installed without the messages up to the cut",
        OrderedDelivery,
        "prepare_install",
        _install_without_missing_messages(OrderedDelivery.prepare_install),
    ),
    GroupMutant(
        "own-ack-frees",
        "messages are freed as soon as this node has them",
        OrderLog,
        "discard_stable_blocks",
        _free_on_own_ack,
        # otherwise the bug is masked: a member whose gaps cannot be filled is excluded
        ((OrderedDelivery, "check_unresponsive", _keep_unresponsive_members),),
        fault_kinds=_PARTITION_MERGE_FAULTS,
    ),
    GroupMutant(
        "lower-round",
        "a proposal below the promised round is answered",
        ViewChangeProtocol,
        "on_propose",
        _accept_lower_round,
        fault_kinds=_VIEW_CHANGE_FAULTS,
    ),
    GroupMutant(
        "no-mark-merge",
        "high-water marks are not merged",
        conclusion,
        "merge_marks",
        _prefer_own_mark,
        fault_kinds=_VIEW_CHANGE_FAULTS,
    ),
    GroupMutant(
        "stale-install",
        "a view is installed from a round that was not promised",
        ViewChangeProtocol,
        "on_install",
        _install_any_round,
        fault_kinds=_VIEW_CHANGE_FAULTS,
    ),
    GroupMutant(
        "lowest-cut",
        "the cut is the lowest received number, not the highest",
        conclusion,
        "cut_block_number",
        _lowest_received_as_cut,
    ),
    GroupMutant("over-gaps", "a gap in the order is skipped", OrderLog, "add", _deliver_over_gaps),
    GroupMutant(
        "fastest-stable",
        "the fastest member's acknowledgement counts for all members",
        Sequencer,
        "acknowledge",
        _mark_stable_on_first_ack,
    ),
    GroupMutant(
        "stream-order",
        "a sender's blocks are numbered in arrival order",
        Sequencer,
        "submit",
        _number_blocks_by_arrival,
    ),
    GroupMutant(
        "resend-marked",
        "submissions that others may have delivered are sent again",
        SubmissionQueue,
        "begin_view",
        _resend_all(SubmissionQueue.begin_view),
        fault_kinds=_VIEW_CHANGE_FAULTS,
    ),
    GroupMutant(
        "forget-sent",
        "in-flight submissions are forgotten at a view change",
        SubmissionQueue,
        "begin_view",
        _forget_in_flight(SubmissionQueue.begin_view),
        fault_kinds=_VIEW_CHANGE_FAULTS,
    ),
    GroupMutant(
        "pause-accuses",
        "a node that was paused acts as if others had been silent",
        ViewChangeProtocol,
        "on_stall",
        _ignore_own_pause,
        fault_kinds=("pause", "crash"),
    ),
    GroupMutant(
        "one-way",
        "one-way connectivity to a node is enough to share a view with it",
        ViewChangeProtocol,
        "_unheard_members",
        _no_unreachable_members,
        ((neighbourhood, "choose_clique_members", _members_heard_one_way),),
    ),
    GroupMutant(
        "not-forwarded",
        "a neighbour offers to forward packets, and drops them",
        Outbox,
        "send_addressed",
        lambda self, effects: None,
        needs_broken_path=True,
    ),
    GroupMutant(
        "admit-replayed",
        "an incarnation is admitted without a challenge",
        ReplayGuard,
        "check_packet",
        _admit_without_challenge(ReplayGuard.check_packet),
    ),
    GroupMutant(
        "restart-is-a-loss",
        "a peer's restart counts as a loss of its links, which must then prove themselves",
        FailureDetector,
        "on_packet",
        _bar_restarted_peer(FailureDetector.on_packet),
        fault_kinds=("restart",),
    ),
    GroupMutant(
        "newest-of-any",
        "a view runs at the newest version that any member supports",
        conclusion,
        "common_version",
        _newest_version_of_any_member,
    ),
    GroupMutant(
        "written-for-oneself",
        "heartbeats are encoded in the newest version that the sender supports",
        FailureDetector,
        "protocol_version_for",
        _own_newest_version,
    ),
    GroupMutant(
        "large-for-all",
        "large messages are cut into large blocks in every view, whatever version its members share",
        OrderedDelivery,
        "_large_block_bytes",
        _always_use_large_blocks,
    ),
    GroupMutant(
        "where-it-hears",
        "a node sends on the link on which it receives from a peer, even if the peer receives nothing there",
        FailureDetector,
        "send_links",
        _send_on_receiving_link,
        ((OrderedDelivery, "check_unresponsive", _keep_unresponsive_members),),
        needs_crossed_links=True,
    ),
    GroupMutant(
        "deaf-stay",
        "a member that accepts no messages stays in the view",
        OrderedDelivery,
        "check_unresponsive",
        _keep_unresponsive_members,
        fault_kinds=("hole", "flood"),
    ),
    GroupMutant(
        "counter-lost",
        "view counters are not stored",
        Outbox,
        "store_view_counter",
        _skip_storing_view_counter,
    ),
    GroupMutant(
        "restarted-together",
        "a restarted manager counts as a continuing member of the previous view",
        conclusion,
        "_build_section",
        _everyone_transitional,
        fault_kinds=("partition", "manager-kill", "crash"),
    ),
    GroupMutant(
        "late-are-left",
        "the old settings expire one token timeout after the new ones arrive, even if some nodes lack the new ones",
        Changeover,
        "advance",
        _drop_late_nodes(Changeover.advance),
        needs_settings_change=True,
    ),
    GroupMutant(
        "own-pace",
        "heartbeats slow down before the others have raised their timeouts",
        Changeover,
        "_recompute_current",
        _slow_heartbeats_early(Changeover._recompute_current),
        extra_patches=((EngineConfiguration, "pace_ns", EngineConfiguration.token_ns),),  # as with a slow serial line
        needs_settings_change=True,
    ),
    GroupMutant(
        "left-for-the-new",
        "members that do not know the new nodes yet are dropped in favour of those nodes",
        ViewChangeProtocol,
        "keep_heard_members",
        _skip_staying_together,
        needs_settings_change=True,
    ),
    GroupMutant(
        "late-is-forgiven",
        "a late heartbeat does not extend the token timeout",
        AdaptiveTimeout,
        "on_packet",
        _never_extend_timeout(AdaptiveTimeout.on_packet),
        needs_adaptive_token=True,
    ),
    GroupMutant(
        "own-patience",
        "a node derives its timeout from its own links only, and ignores those of its peers",
        FailureDetector,
        "silence_timeout_ns",
        property(_timeout_from_own_links),
        needs_adaptive_token=True,
    ),
    GroupMutant(
        "sleeper-accuses",
        "a node blames its peers for the silence during its own short pause",
        FailureDetector,
        "_is_silent",
        _count_own_pause_as_silence(FailureDetector._is_silent),
        needs_adaptive_token=True,
    ),
    GroupMutant(
        "no-requests",
        "the nodes send fewer heartbeats, and do not ask for one that is overdue",
        HeartbeatPacing,
        "take_overdue_paths",
        _request_nothing,
        extra_patches=((HeartbeatPacing, "take_last_requests", lambda self, now: ([], None)),),
        needs_calm=True,
    ),
    GroupMutant(
        "calm-for-older",
        "a node of an older release, which cannot ask for a heartbeat, gets fewer heartbeats too",
        HeartbeatPacing,
        "on_beat",
        _assume_requests(HeartbeatPacing.on_beat),
        needs_calm=True,
    ),
    GroupMutant(
        "mtu-ignored",
        "a path with a small MTU gets full packets",
        FailureDetector,
        "datagram_bytes",
        _no_datagram_limit,
        needs_small_mtu=True,
    ),
    GroupMutant(
        "mtu-found-late",
        "only missing large heartbeats start a search for the MTU, and a message that is stuck does not",
        MtuProber,
        "on_large_packet_lost",
        _skip_mtu_search,
        needs_small_mtu=True,
    ),
    GroupMutant(
        "mtu-stays-small",
        "a path with a small MTU is never measured again",
        MtuProber,
        "check_path",
        _search_mtu_only_once(MtuProber.check_path),
        needs_small_mtu=True,
    ),
)


def find_failing_run(mutant: GroupMutant, seeds: range = range(60)) -> GroupSeedResult | None:
    """Return the first run that exposes the mutant, or None.

    A mutant with `fault_kinds` runs with these faults, which expose it sooner. The others run with the faults that the
    seed draws.
    """
    with mutant.patch():
        for seed in seeds:
            for nodes in (
                (6, 4)
                if mutant.fault_kinds
                else (6,)
                if mutant.needs_settings_change
                or mutant.needs_adaptive_token
                or mutant.needs_small_mtu
                or mutant.needs_calm
                or mutant.needs_crossed_links
                else (8, 3, 5, 2)
            ):
                run = mutant.run_seed(seed, nodes)
                if run.violation is not None:
                    return run
    return None
