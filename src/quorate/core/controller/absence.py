"""Decides when the DC may act against an absent node, and when that node counts as stopped if fencing is disabled.

Fencing every absent node at once would often hit a healthy one that is about to join. `core/lost_nodes` times the waits
that prevent this, and this module sets the DC's timers for them. A lost node whose fencing waits is *held*.

A leaving node also waits for a node that is just joining, whose vote may have to replace its own. If the members that
stay have no majority, it waits a moment for any absent node, because a starting node is not heard at once.

With fencing disabled, no device confirms that a node is off. An absent node is *presumed off* when the DC begins to
count it as stopped anyway. The DC logs that as a `PeerLeaseExpired` entry. There are three cases:
- The node has made a *promise*, a guarantee to self-fence within a known time. The DC waits for that time.
- The cluster uses promises, but no wait can prove that this node has stopped. It is *unproven*, and stays lost.
- The cluster uses no promises. The node is assumed to be off because of `stonith-enabled=false`, with a warning.

`ClusterSituation` is an event with the current membership and the partition's permissions (`rights`).
"""

from __future__ import annotations

from collections.abc import Mapping

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.lost_nodes import waits
from quorate.core.lost_nodes.partition_waits import PartitionWaits
from quorate.core.quorum.conditions import Presence, blocks_failover
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.cib.handovers import is_reloading
from quorate.model.cib.status import get_attribute
from quorate.model.ids import MILLISECOND
from quorate.model.options import ClusterOptions

PROMISE_TIMER = "controller-lapse"
DEADTIME_TIMER = "controller-patience"
QUORUM_REGAINED_TIMER = "controller-return"  # the end of the wait for other nodes after quorum is regained
JOIN_TIMER = "controller-join"


class AbsentNodeWaits:
    """The DC's waits for absent nodes, and its decision on when they count as stopped without fencing."""

    # Until when the leaving nodes keep their votes for an absent node, or 0 if no such wait has begun.
    _votes_kept_until = 0
    # The members that were let go in an earlier view or in this one, and stay only until the others consent.
    _let_go_nodes: frozenset[str] = frozenset()
    _shutdown_times: Mapping[str, int] = {}  # When each member first asked to leave. It is replaced, never changed.

    def __init__(self, token_ms: int, effects: fx.Effects) -> None:
        self.partition_waits = PartitionWaits(token_ms)
        self._effects = effects
        self.awaits_presumed_off = False  # whether an absent node is still waited for before it counts as stopped
        self._entries_in_flight: set[tuple[str, str]] = set()  # (node, boot id) of each PeerLeaseExpired entry
        # The nodes that were marked as held in the last scheduler input.
        self._marked_nodes: frozenset[str] = frozenset()
        self._deadtime_timer_at = 0
        self._view_nodes: tuple[int, ...] = ()
        self._joining_until: dict[int, int] = {}  # by the ID of a node whose engine has joined before its manager

    def on_situation(self, situation: ev.ClusterSituation, now: int, state: ReplicatedState) -> None:
        if self.partition_waits.started_at is None:
            self.partition_waits.started_at = now
        self._track_joining_nodes(situation, now, state)
        self._track_leaving_nodes(situation, state)
        if situation.is_permission_known:
            if self.partition_waits.record_permission(now, may_fence=situation.rights.may_fence):
                self._effects.set_timer(QUORUM_REGAINED_TIMER, self.partition_waits.quorum_regained_until)
            if not any(blocks_failover(state.presence(name)) for name in situation.absent):
                self._on_all_returned(now)

    def _track_joining_nodes(self, situation: ev.ClusterSituation, now: int, state: ReplicatedState) -> None:
        """Give each node that has entered the view a token timeout to come online."""
        if situation.view is None:
            return
        nodes = situation.view.nodes
        online_ids = {state.record(name).id for name in situation.online}
        new_nodes = [node for node in nodes if self._view_nodes and node not in self._view_nodes]
        deadlines = self._joining_until | dict.fromkeys(new_nodes, now + self.partition_waits.token_ms * MILLISECOND)
        self._joining_until = {node: at for node, at in deadlines.items() if node in nodes and node not in online_ids}
        if nodes != self._view_nodes:
            self._votes_kept_until = 0
        self._view_nodes = nodes

    def on_shutdown_asked(self, node: str, now: int) -> None:
        self._shutdown_times = {node: now, **self._shutdown_times}

    def _track_leaving_nodes(self, situation: ev.ClusterSituation, state: ReplicatedState) -> None:
        """Note the members that have been let go, and forget those that have left or no longer want to."""
        let_go_nodes = self._let_go_nodes.union(situation.needed_leaving_nodes)
        if situation.synced and (let_go_nodes or self._shutdown_times):
            leaving = {name for name in let_go_nodes.union(self._shutdown_times) if _is_leaving(state, name)}
            leaving -= {*situation.absent}
            self._let_go_nodes = let_go_nodes & leaving
            self._shutdown_times = {name: at for name, at in self._shutdown_times.items() if name in leaving}

    def wait_for_joining_nodes(
        self, leaving_node: str, situation: ev.ClusterSituation, now: int, state: ReplicatedState, escalation_ms: int
    ) -> bool:
        """Return whether a node is still expected to come online, and set a timer for the end of that wait.

        A node that has been let go before is not held again, because the services would restart only to stop again.
        """
        deadline = max(self._joining_until.values(), default=0)
        # The consent of the other members can take half of `shutdown-escalation`, which counts from the request.
        latest_at = self._shutdown_times.get(leaving_node, now) + escalation_ms * MILLISECOND // 4
        if now < latest_at and leaving_node not in self._let_go_nodes and _needs_absent_votes(situation, state):
            if not self._votes_kept_until:
                self._votes_kept_until = min(waits.meeting_until(now), latest_at)
                self._effects.report("notice", "votes-kept", nodes=" ".join(situation.absent))
            deadline = max(deadline, min(self._votes_kept_until, latest_at))
        if now < deadline:
            self._effects.set_timer(JOIN_TIMER, deadline)
        return now < deadline

    def _on_all_returned(self, now: int) -> None:
        former_end = self.partition_waits.quorum_regained_until
        self.partition_waits.on_all_returned()
        if now < self.partition_waits.quorum_regained_until < former_end:
            self._effects.set_timer(QUORUM_REGAINED_TIMER, self.partition_waits.quorum_regained_until)

    def on_became_dc(self) -> None:
        """Reset the state, because this node has become DC."""
        self._entries_in_flight.clear()
        self._deadtime_timer_at = 0

    def on_dc_role_lost(self) -> None:
        self._entries_in_flight.clear()

    def is_within_deadtime(
        self, situation: ev.ClusterSituation, options: ClusterOptions, now: int, state: ReplicatedState
    ) -> bool:
        """Return whether nodes never seen are still waited for. They get `dc-deadtime` from this manager's start to
        appear.
        """
        return any(
            self.partition_waits.never_seen_hold(name, state.presence(name), options.dc_deadtime_ms, now)
            for name in situation.absent
        )

    def is_meeting_time_over(self, now: int) -> bool:
        """Return whether nodes that boot together have had the time to meet, so that harmless services may start."""
        return now >= self.partition_waits.meeting_until

    def set_deadtime_timer(self, options: ClusterOptions, now: int, *, has_harmless_services: bool) -> None:
        """Set a timer for the end of `dc-deadtime`, or for the earlier time at which harmless services may start."""
        timer_at = self.partition_waits.never_seen_until(options.dc_deadtime_ms)
        if has_harmless_services and not self.is_meeting_time_over(now):
            timer_at = min(timer_at, self.partition_waits.meeting_until)
        if self._deadtime_timer_at != timer_at:
            self._deadtime_timer_at = timer_at
            self._effects.set_timer(DEADTIME_TIMER, self._deadtime_timer_at)

    def is_held(
        self, node: str, situation: ev.ClusterSituation, now: int, state: ReplicatedState, *, within_deadtime: bool
    ) -> bool:
        """Return whether it is too early to act against this absent node. `within_deadtime` is the result of
        `is_within_deadtime`.
        """
        presence = state.presence(node)
        return (
            not situation.rights.may_fence
            or node in situation.postponed_nodes
            or (within_deadtime and presence is Presence.UNSEEN)
            or self.partition_waits.quorum_regained_hold(node, presence, now) is not None
        )

    def update_held_nodes(self, situation: ev.ClusterSituation, now: int, state: ReplicatedState) -> frozenset[str]:
        """Return the nodes that are held now, for the next scheduler input, and remember them."""
        self._marked_nodes = self._held_nodes(situation, now, state)
        return self._marked_nodes

    def list_reloading_nodes(self, situation: ev.ClusterSituation, now: int, state: ReplicatedState) -> list[str]:
        """Return the nodes that the scheduler saw as held, that still are, and that have announced a reload."""
        held_nodes = self._marked_nodes and self._marked_nodes & self._held_nodes(situation, now, state)
        return [name for name in sorted(held_nodes) if is_reloading(state.cib, name)]

    def pop_released_nodes(self, situation: ev.ClusterSituation, now: int, state: ReplicatedState) -> frozenset[str]:
        """Remove and return the nodes that the scheduler saw as held and that are no longer held."""
        released_nodes = self._marked_nodes and self._marked_nodes - self._held_nodes(situation, now, state)
        self._marked_nodes -= released_nodes
        return released_nodes

    def _held_nodes(self, situation: ev.ClusterSituation, now: int, state: ReplicatedState) -> frozenset[str]:
        """Return the lost nodes whose fencing is held and has not been requested otherwise.

        Actions that would only follow from that fencing are not started either.
        """
        lost_nodes = {name for name in situation.absent if state.presence(name) is Presence.LOST}
        held_nodes = {name for name in lost_nodes if self.is_held(name, situation, now, state, within_deadtime=False)}
        held_nodes |= lost_nodes & {*situation.unproven_off_nodes} if situation.rights.may_fence else set()
        return frozenset(held_nodes - state.nodes_being_fenced)

    @property
    def has_entry_in_flight(self) -> bool:
        """Whether an entry that declares a node stopped is in flight."""
        return bool(self._entries_in_flight)

    def log_presumed_off_nodes(
        self,
        situation: ev.ClusterSituation,
        options: ClusterOptions,
        now: int,
        state: ReplicatedState,
        within_deadtime: bool,
    ) -> None:
        """Log a `PeerLeaseExpired` entry for each absent node that may now count as stopped without fencing."""
        self.awaits_presumed_off = within_deadtime and not options.stonith_enabled
        if not situation.absent or not situation.rights.may_fence or options.stonith_enabled:
            return
        for name in situation.absent:
            record = state.nodes.get(name)
            if record is None or record.presence not in (Presence.LOST, Presence.UNSEEN):
                continue
            if name in situation.unproven_off_nodes:
                continue  # it may still be running, so its resources cannot fail over
            if self.is_held(name, situation, now, state, within_deadtime=within_deadtime):
                self.awaits_presumed_off = True
                continue
            node_boot = (name, record.boot_id)
            if node_boot in self._entries_in_flight:
                continue
            expires_at = dict(situation.self_fence_deadlines).get(name)  # when the node's promise expires
            if expires_at is not None and now < expires_at:
                self.awaits_presumed_off = True
                self._effects.set_timer(PROMISE_TIMER, expires_at)
                continue
            if expires_at is None and situation.presumed_off is not None and name not in situation.presumed_off:
                self.awaits_presumed_off = True  # the next ClusterSituation says what the absent node promised
                continue
            self._entries_in_flight.add(node_boot)
            # "right-lapsed": the node's promise has expired, which is proof and not a mere assumption
            if expires_at is not None:
                self._effects.report("warning", "right-lapsed", node=name)
            else:
                self._effects.report("warning", "fencing-disabled", node=name, option="stonith-enabled=false")
            cause = "lapse" if expires_at is not None else "stonith-disabled"
            self._effects.log(entries.PeerLeaseExpired(node=name, boot_id=record.boot_id, cause=cause))

    def on_entry_done(self, entry: entries.PeerLeaseExpired) -> None:
        """Stop tracking a `PeerLeaseExpired` entry, because it was applied or lost."""
        self._entries_in_flight.discard((entry.node, entry.boot_id))


def _is_leaving(state: ReplicatedState, node: str) -> bool:
    return get_attribute(state.cib, node, "shutdown") not in (None, "0")


def _needs_absent_votes(situation: ev.ClusterSituation, state: ReplicatedState) -> bool:
    """Return whether some members stay, and would be no majority of the nodes without an absent one.

    Weights and arbiters are ignored, because a needless wait only makes a stop a few seconds longer.
    """
    if not situation.absent or not situation.rights.quorate or situation.rights.policy == "ignore":
        return False
    members = (*situation.online, *situation.nodes_in_grace_period)
    staying_count = sum(not _is_leaving(state, name) for name in members)
    return 0 < 2 * staying_count <= len(members) + len(situation.absent)
