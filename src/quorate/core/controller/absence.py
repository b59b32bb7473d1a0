"""Decides how long the DC waits before it acts against an absent node, and when that node counts as stopped if fencing
is disabled.

Fencing every absent node at once would often hit a healthy one that is about to join. The DC therefore waits in four
cases (`arbitration/lost_node_waits` defines for how long):
- A node has not been seen yet, and may still be booting (`AbsentNodeWaits`).
- This partition has only just regained quorum (`AbsentNodeWaits`).
- A node is up, but its manager has exited (`ManagerGrace`).
- A node that left the cluster with its services running is now to be fenced (`RejoinWait`).

A leaving node also waits for a node that is just joining, whose vote may have to replace its own.

A lost node whose fencing is held back is called *spared*.

With fencing disabled, no device confirms that a node is off. An absent node *lapses* when the DC begins to count it as
stopped anyway. The DC records that with a `PeerLeaseExpired` entry in the replicated log. There are three cases:
- The node has made a *promise*, a guarantee to self-fence within a known time. It lapses when that time is over.
- The cluster uses promises, but no wait can prove that this node has stopped. It is *unproven*, and does not lapse.
- The cluster uses no promises. The node is assumed to be off because of `stonith-enabled=false`, with a warning.

`ClusterSituation` is an event with the current membership and the partition's permissions (`rights`).
"""

from __future__ import annotations

from collections.abc import Collection

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.arbitration import lost_node_waits as waits
from quorate.core.quorum.conditions import Presence, blocks_failover
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.cib.holdings import mark_return_awaited
from quorate.model.cib.overlap import POSTPONED_ATTRIBUTE
from quorate.model.cib.status import find_node_state
from quorate.model.graph import Graph
from quorate.model.ids import MILLISECOND
from quorate.model.options import ClusterOptions

from .transition import is_fencing

LAPSE_TIMER = "controller-lapse"
DEADTIME_TIMER = "controller-patience"
QUORUM_REGAINED_TIMER = "controller-return"  # the end of the wait for other nodes after quorum is regained
JOIN_TIMER = "controller-join"


class AbsentNodeWaits:
    """The DC's waits for absent nodes, and its decision on when they count as stopped without fencing."""

    def __init__(self, token_ms: int, effects: fx.Effects) -> None:
        self.token_ms = token_ms
        self._effects = effects
        self.started_at: int | None = None  # when this manager started, in ns
        self.awaits_lapse = False  # whether an absent node is still waited for before it counts as stopped
        self._lapse_entries_in_flight: set[tuple[str, str]] = set()  # (node, boot id) of each PeerLeaseExpired entry
        # The nodes that were marked as spared in the last scheduler input.
        self._spared: frozenset[str] = frozenset()
        self._could_fence = True  # as of the last agreed membership
        self._fence_permitted_at: int | None = None  # when this partition got permission to fence, in ns
        self._have_all_returned = False  # whether some membership since then has lacked only stopped nodes
        self._deadtime_timer_at = 0
        self._view_nodes: tuple[int, ...] = ()
        self._joining_until: dict[int, int] = {}  # by the ID of a node whose engine has joined before its manager

    def on_situation(self, situation: ev.ClusterSituation, now: int, state: ReplicatedState) -> None:
        if self.started_at is None:
            self.started_at = now
        self._track_joining_nodes(situation, now, state)
        if situation.synced and not situation.rights.is_decision_pending:
            if situation.rights.may_fence and not self._could_fence:
                self._fence_permitted_at, self._have_all_returned = now, False
                self._effects.set_timer(QUORUM_REGAINED_TIMER, self._quorum_regained_until)
            self._could_fence = situation.rights.may_fence
            if not any(blocks_failover(state.presence(name)) for name in situation.absent):
                self._on_all_returned(now)

    def _track_joining_nodes(self, situation: ev.ClusterSituation, now: int, state: ReplicatedState) -> None:
        """Give each node that has entered the view a token timeout to come online."""
        if situation.view is None:
            return
        nodes = situation.view.nodes
        online_ids = {state.record(name).id for name in situation.online}
        new_nodes = [node for node in nodes if self._view_nodes and node not in self._view_nodes]
        deadlines = self._joining_until | dict.fromkeys(new_nodes, now + self.token_ms * MILLISECOND)
        self._joining_until = {node: at for node, at in deadlines.items() if node in nodes and node not in online_ids}
        self._view_nodes = nodes

    def wait_for_joining_nodes(self, now: int) -> bool:
        """Return whether a node is still expected to come online, and set a timer for the end of that wait."""
        deadline = max(self._joining_until.values(), default=0)
        if now < deadline:
            self._effects.set_timer(JOIN_TIMER, deadline)
        return now < deadline

    def _on_all_returned(self, now: int) -> None:
        """Shorten the wait after regained quorum.

        The return of a single node is not enough, because it may lose its place again while other links are still down.
        """
        former_end = self._quorum_regained_until
        self._have_all_returned = True
        if now < self._quorum_regained_until < former_end:
            self._effects.set_timer(QUORUM_REGAINED_TIMER, self._quorum_regained_until)

    @property
    def _quorum_regained_until(self) -> int:
        if self._fence_permitted_at is None:
            return 0
        return waits.quorum_regained_until(
            self._fence_permitted_at, self.token_ms, have_all_returned=self._have_all_returned
        )

    def on_became_dc(self) -> None:
        """Reset the state, because this node has become DC."""
        self._lapse_entries_in_flight.clear()
        self._deadtime_timer_at = 0

    def on_dc_role_lost(self) -> None:
        self._lapse_entries_in_flight.clear()

    def is_within_deadtime(
        self, situation: ev.ClusterSituation, options: ClusterOptions, now: int, state: ReplicatedState
    ) -> bool:
        """Return whether nodes never seen are still waited for. They get `dc-deadtime` from this manager's start to
        appear.
        """
        if self.started_at is None:
            return False
        has_unseen_node = any(state.presence(name) is Presence.UNSEEN for name in situation.absent)
        return has_unseen_node and now < self._deadtime_end(options)

    def is_meeting_time_over(self, now: int) -> bool:
        """Return whether nodes that boot together have had the time to meet, so that harmless services may start."""
        return now >= waits.meeting_until(self.started_at or 0)

    def set_deadtime_timer(self, options: ClusterOptions, now: int, *, has_harmless_services: bool) -> None:
        """Set a timer for the end of `dc-deadtime`, or for the earlier time at which harmless services may start."""
        timer_at = self._deadtime_end(options)
        if has_harmless_services and not self.is_meeting_time_over(now):
            timer_at = min(timer_at, waits.meeting_until(self.started_at or 0))
        if self._deadtime_timer_at != timer_at:
            self._deadtime_timer_at = timer_at
            self._effects.set_timer(DEADTIME_TIMER, self._deadtime_timer_at)

    def _deadtime_end(self, options: ClusterOptions) -> int:
        return waits.never_seen_until(self.started_at or 0, options.dc_deadtime_ms)

    def is_held_back(
        self, node: str, situation: ev.ClusterSituation, now: int, state: ReplicatedState, *, within_deadtime: bool
    ) -> bool:
        """Return whether it is too early to act against this absent node. `within_deadtime` is the result of
        `is_within_deadtime`.
        """
        return not situation.rights.may_fence or waits.is_fencing_held_back(
            state.presence(node),
            is_postponed=node in situation.postponed_nodes,
            awaits_never_seen=within_deadtime,
            has_regained_quorum=now < self._quorum_regained_until,
        )

    def update_spared(self, situation: ev.ClusterSituation, now: int, state: ReplicatedState) -> frozenset[str]:
        """Return the nodes that are spared now, for the next scheduler input, and remember them."""
        self._spared = self._spared_nodes(situation, now, state)
        return self._spared

    def pop_no_longer_spared(self, situation: ev.ClusterSituation, now: int, state: ReplicatedState) -> frozenset[str]:
        """Remove and return the nodes that the scheduler saw as spared and that are no longer spared."""
        no_longer_spared = self._spared and self._spared - self._spared_nodes(situation, now, state)
        self._spared -= no_longer_spared
        return no_longer_spared

    def _spared_nodes(self, situation: ev.ClusterSituation, now: int, state: ReplicatedState) -> frozenset[str]:
        """Return the lost nodes whose fencing is held back and has not been requested otherwise.

        Actions that would only follow from that fencing are not started either.
        """
        lost_nodes = {name for name in situation.absent if state.presence(name) is Presence.LOST}
        held_back_nodes = {
            name for name in lost_nodes if self.is_held_back(name, situation, now, state, within_deadtime=False)
        }
        held_back_nodes |= lost_nodes & {*situation.unproven_off_nodes} if situation.rights.may_fence else set()
        return frozenset(held_back_nodes - state.nodes_being_fenced)

    @property
    def has_lapse_in_flight(self) -> bool:
        """Whether an entry that declares a node stopped is in flight."""
        return bool(self._lapse_entries_in_flight)

    def log_lapsed_nodes(
        self,
        situation: ev.ClusterSituation,
        options: ClusterOptions,
        now: int,
        state: ReplicatedState,
        within_deadtime: bool,
    ) -> None:
        """Log a `PeerLeaseExpired` entry for each absent node that may now count as stopped without fencing."""
        self.awaits_lapse = within_deadtime and not options.stonith_enabled
        if not situation.absent or not situation.rights.may_fence or options.stonith_enabled:
            return
        for name in situation.absent:
            record = state.nodes.get(name)
            if record is None or record.presence not in (Presence.LOST, Presence.UNSEEN):
                continue
            if name in situation.unproven_off_nodes:
                continue  # it may still be running, so its resources cannot fail over
            if self.is_held_back(name, situation, now, state, within_deadtime=within_deadtime):
                self.awaits_lapse = True
                continue
            node_boot = (name, record.boot_id)
            if node_boot in self._lapse_entries_in_flight:
                continue
            lapsed_at = dict(situation.self_fence_deadlines).get(name)  # when the node's promise expires
            if lapsed_at is not None and now < lapsed_at:
                self.awaits_lapse = True
                self._effects.set_timer(LAPSE_TIMER, lapsed_at)
                continue
            if lapsed_at is None and situation.presumed_off is not None and name not in situation.presumed_off:
                self.awaits_lapse = True  # the next ClusterSituation says what the absent node promised
                continue
            self._lapse_entries_in_flight.add(node_boot)
            # "right-lapsed": the node's promise has expired, which is proof and not a mere assumption
            if lapsed_at is not None:
                self._effects.report("warning", "right-lapsed", node=name)
            else:
                self._effects.report("warning", "fencing-disabled", node=name, option="stonith-enabled=false")
            cause = "lapse" if lapsed_at is not None else "stonith-disabled"
            self._effects.log(entries.PeerLeaseExpired(node=name, boot_id=record.boot_id, cause=cause))

    def on_lapse_entry_done(self, entry: entries.PeerLeaseExpired) -> None:
        """Stop tracking a `PeerLeaseExpired` entry, because it was applied or lost."""
        self._lapse_entries_in_flight.discard((entry.node, entry.boot_id))


# When a node is up but its manager has exited, nothing is done about it for a grace period. Every node times this
# period, so that a change of DC does not prolong it. When it expires, the manager *lapses*, and its node counts as
# lost.


GRACE_TIMER = "controller-grace:"


class ManagerGrace:
    """The grace periods of the nodes that are up without a manager."""

    def __init__(self, grace_ms: int, effects: fx.Effects) -> None:
        self._grace_ms = grace_ms
        self._effects = effects
        self._grace_started_at: dict[str, int] = {}
        self._lapse_entries_in_flight: set[tuple[str, int]] = set()  # (node, incarnation) of each ManagerLapsed entry

    def on_situation(self, situation: ev.ClusterSituation, now: int) -> None:
        if not situation.synced:
            return
        # `nodes_in_grace_period` has the nodes that are up without a manager
        for name in sorted(set(self._grace_started_at) - set(situation.nodes_in_grace_period)):
            del self._grace_started_at[name]
            self._effects.cancel_timer(GRACE_TIMER + name)
        for name in situation.nodes_in_grace_period:
            if name not in self._grace_started_at:
                self._grace_started_at[name] = now
                self._effects.set_timer(GRACE_TIMER + name, waits.manager_grace_until(now, self._grace_ms))
                self._effects.report("warning", "manager-gone", node=name, grace_ms=str(self._grace_ms))

    def log_lapsed_managers(self, now: int, state: ReplicatedState) -> None:
        """Log a `ManagerLapsed` entry for each manager whose grace period has expired. Only the DC calls this."""
        for name, started_at in sorted(self._grace_started_at.items()):
            if now < waits.manager_grace_until(started_at, self._grace_ms):
                continue
            record = state.nodes.get(name)
            if (
                record is None
                or record.presence is not Presence.IN_GRACE_PERIOD
                or (name, record.incarnation) in self._lapse_entries_in_flight
            ):
                continue
            self._lapse_entries_in_flight.add((name, record.incarnation))
            self._effects.report("error", "manager-lapsed", node=name, grace_ms=str(self._grace_ms))
            self._effects.log(entries.ManagerLapsed(node=name, incarnation=record.incarnation))

    def on_entry_lost(self, entry: entries.ManagerLapsed) -> None:
        self._lapse_entries_in_flight.discard((entry.node, entry.incarnation))

    def on_became_dc(self) -> None:
        """Forget which lapses were logged, because this node has become DC."""
        self._lapse_entries_in_flight.clear()


# The wait for a node that left the cluster with unmanaged services still running on it (`Presence.LEFT_WITH_SERVICES`).
#
# If those services become managed again while the node is offline, the scheduler wants to fence it. That is right if
# the operator has abandoned the node. But the node may just be starting after an upgrade, and the operator may have
# made the services managed a little early. So the node gets `dc-deadtime` to come back before it is fenced. Nothing is
# urgent, because the services keep running. Meanwhile the node is left alone and everything else continues. An operator
# who wants it fenced at once can request that.


class RejoinWait:
    """The deadlines by which nodes that left with running services must be back.

    The deadlines are not replicated, so a new DC starts each wait again.
    """

    def __init__(self) -> None:
        # Node -> deadline in ns. An expired deadline is kept for as long as the node should be fenced.
        self._deadlines: dict[str, int] = {}

    def start_waits(self, graph: Graph, now: int, state: ReplicatedState, dc_deadtime_ms: int) -> tuple[str, ...]:
        """Start the wait for each node that left with running services and that the graph would fence.

        Return the nodes whose wait starts now. If there are any, the graph must be computed again without fencing them.
        """
        nodes_with_services = {
            name for name, presence in state.presences.items() if presence is Presence.LEFT_WITH_SERVICES
        }
        if not nodes_with_services:
            self._deadlines.clear()
            return ()
        fence_targets = {
            action.node or "" for synapse in graph.synapses for action in synapse.actions if is_fencing(action)
        }
        targets = fence_targets & nodes_with_services
        new_targets = tuple(sorted(targets - self._deadlines.keys()))
        self._deadlines = {
            node: at
            for node, at in self._deadlines.items()
            if node in nodes_with_services and (now < at or node in targets)
        }
        self._deadlines |= {node: waits.rejoin_until(now, dc_deadtime_ms) for node in new_targets}
        return new_targets

    def is_waiting(self, now: int) -> bool:
        return any(now < at for at in self._deadlines.values())

    def is_due(self, now: int) -> bool:
        return any(now >= at for at in self._deadlines.values())

    def next_deadline(self, now: int) -> int:
        return min(at for at in self._deadlines.values() if now < at)

    def scheduler_input(
        self, cib: Cib, now: int, spared_nodes: Collection[str] = (), postponed_nodes: Collection[str] = ()
    ) -> Cib:
        """Return the CIB for the scheduler, with the awaited nodes marked. `spared_nodes` has the lost nodes whose
        fencing is held back. Harmless services wait only for those of them that are in `postponed_nodes`.
        """
        awaited_nodes = {node for node, at in self._deadlines.items() if now < at} | {*spared_nodes}
        if not awaited_nodes:
            return cib
        marked_cib = cib.copy()
        for node in sorted(awaited_nodes):
            mark_return_awaited(marked_cib, node)
            if node in postponed_nodes and (node_state := find_node_state(marked_cib, node)) is not None:
                node_state.set(POSTPONED_ATTRIBUTE, "true")
        return marked_cib

    def forget(self) -> None:
        self._deadlines.clear()
