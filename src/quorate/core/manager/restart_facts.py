"""Lets a restarted manager continue where the previous one stopped.

Services keep running when the manager crashes or is replaced. Its successor must not forget, for example, that a
service may be running here, or that a lost node has already been fenced. So the manager saves such "facts" whenever
they change, and the next manager of the same boot loads them (`RestartFacts`). Facts from another boot are ignored.

`saved_facts` has their format, and `startup` puts them back into the parts.

Terms:
- engine: the membership and messaging process. A view is one membership that it reports.
- promise: a node's guarantee to self-fence within a known time after it is cut off.
- feeder: the process that feeds the watchdog, and so enforces this node's promise.
- effect: an I/O request, such as "save these facts", that the manager returns to its event loop.
- activity: an action request that shows that a service may be running on this node.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Protocol

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.effects import ManagerOutput
from quorate.core.executor.interface import ExecutorForRestart
from quorate.core.fencing.last_owners import LoadTrackerForRestart
from quorate.core.parts import ClusterEventContext, ManagerPart
from quorate.core.promises.coverage import covered_services
from quorate.core.quorum.conditions import Presence, is_present
from quorate.model import entries
from quorate.model.cib.handovers import active_on, highest_call_id, is_reloading
from quorate.model.encoding.untrusted import decode_msgpack
from quorate.model.ids import MILLISECOND, SECOND

from .arbitration_inputs import ArbitrationInputsView
from .cluster import ClusterView
from .effective_token import EffectiveTokenView
from .feeder_terms import FeederLinkView
from .losses import LossHistoryView
from .outputs import OutputCollector
from .own_status import encode_own_status, is_only_member
from .promise_records import PromiseRecordsView
from .saved_facts import FACTS_FORMAT, SavedAbsentNode, SavedFacts, TicketWithdrawal
from .watchdog_waits import WatchdogWaitsView

FACTS_TIMER = "node-facts"
FACTS_DELAY_NS = 100 * MILLISECOND  # changes of the running services within this time are saved in one write
LEASE_STEP_NS = 2 * SECOND  # a lease's expiry is saved with this precision, so not every renewal is written


class RestartFactsForSaving(Protocol):
    """A part has the facts saved before an effect that depends on them."""

    def save(self) -> None: ...
    def save_at_exit(
        self, *, is_expected: bool, spared_services: Collection[str] | None = None
    ) -> fx.SaveRestartFacts: ...


class TicketsForRestart(Protocol):
    """The withdrawals of tickets that a merge could still undo are saved and restored."""

    withdrawals: dict[str, TicketWithdrawal]

    @property
    def revocations(self) -> dict[str, TicketWithdrawal]: ...


class RestartFacts(ManagerPart):
    """The part of the manager that saves the facts which the next manager of this boot needs.

    Call `load` at the start, and `save` whenever one of the facts may have changed.
    """

    EVENTS = (ev.EntryApplied, ev.EntryLost, ev.DriverEventHandled)
    TIMERS = (FACTS_TIMER,)

    def __init__(
        self,
        cluster: ClusterView,
        outputs: OutputCollector,
        *,
        executor: ExecutorForRestart,
        arbitration_inputs: ArbitrationInputsView,
        losses: LossHistoryView,
        effective_token: EffectiveTokenView,
        records: PromiseRecordsView,
        feeder_link: FeederLinkView,
        watchdog_waits: WatchdogWaitsView,
        load_tracker: LoadTrackerForRestart,
        tickets: TicketsForRestart,
    ) -> None:
        self._cluster = cluster
        self._outputs = outputs
        self._executor = executor
        self._arbitration_inputs = arbitration_inputs
        self._losses = losses
        self._effective_token = effective_token
        self._records = records
        self._feeder_link = feeder_link
        self._watchdog_waits = watchdog_waits
        self._load_tracker = load_tracker
        self._tickets = tickets
        self._saved_withdrawals: dict[str, TicketWithdrawal] = {}
        self._saved_facts = b""  # the encoded facts as they were last saved
        self._is_save_scheduled = False  # the timer for a delayed save is running
        self._last_activity_changes = 0
        self._has_resumed = False
        self._unsaved_version: tuple[object, ...] = ()
        self._saved_arrivals: tuple[str, ...] = ()
        self._activities: tuple[entries.ActionRequest, ...] = ()

    def handle(self, event: ev.RoutedEvent, moment: ClusterEventContext) -> Sequence[ManagerOutput]:
        match event:
            case ev.DriverEventHandled():
                replica = self._cluster.replica
                if replica is not None and (version := replica.unsaved_version()) != self._unsaved_version:
                    self._unsaved_version = version
                    self.save()
                if self._tickets.withdrawals != self._saved_withdrawals:
                    self._saved_withdrawals = dict(self._tickets.withdrawals)
                    self.save()
                self._schedule_save(moment.now)
            # `FailoverDecisionMade` is an operator's decision to allow or forbid the failover from a lost node
            case (
                ev.EntryApplied(entry=entries.FailoverDecisionMade())
                | ev.EntryLost(entry=entries.FailoverDecisionMade())
            ):
                # a "no" changes neither the membership nor the permissions, so nothing else would save it
                self.save()
            case ev.EntryApplied(entry=entries.FenceResult(by_hand=True)) if not self._cluster.situation.rights.quorate:
                self.save()  # Without quorum, a confirmation may change no permission either.
            case ev.EntryApplied(entry=entries.ArbiterGrant()) if (
                self._arbitration_inputs.arbitration.needed_fencing_token
            ):
                self.save()
            case ev.EntryApplied(entry=entries.Change() | entries.AttributeUpdate(), changed=True) if is_only_member(
                moment.state, self._cluster.node
            ):
                self.save()
            case ev.TimerFired():
                self._is_save_scheduled = False
                self._activities = self._executor.activating_requests()
                self.save()
        return ()

    def load(self, event: ev.ManagerStarted) -> SavedFacts | None:
        """Return the previous manager's facts, or None if it left no readable ones in this boot."""
        self._saved_facts = event.facts
        if not event.facts:
            return None
        try:
            facts = decode_msgpack(event.facts, SavedFacts)
        except msgspec.MsgspecError as error:
            self._outputs.report("warning", "facts-unreadable", text=str(error))
            return None
        if facts.boot_id != event.boot_id:
            return None
        self._activities, self._saved_arrivals = facts.activities, facts.arriving_services
        self._tickets.withdrawals = dict(facts.ticket_withdrawals)
        return facts

    def resume_running_services(self) -> None:
        """Tell the executor which services still run from a previous manager. This is done once, when this manager
        first has the cluster's state.
        """
        if self._has_resumed:
            return
        self._has_resumed = True
        cib, node = self._cluster.state.cib, self._cluster.node
        self._executor.resume(active_on(cib, node) if is_reloading(cib, node) else {}, highest_call_id(cib))

    @property
    def has_saved_arrivals(self) -> bool:
        """Whether the next manager would know which services are migrating to this node."""
        return self._saved_arrivals == self._feeder_link.arriving_services

    def save(self) -> None:
        """Save the facts if they have changed."""
        self._outputs.emit(*self._changed_facts())

    def save_before_start(self) -> list[fx.Effect]:
        """Return the effect that saves the facts immediately, before a service starts.

        If this manager crashes just after the start, its successor must still tell the feeder that the service runs.
        """
        self._activities = self._executor.activating_requests()
        return self._changed_facts()

    def _changed_facts(self) -> list[fx.Effect]:
        """Return the effect that saves the facts, or nothing if they are unchanged."""
        facts, previous = self._encode_facts(self._activities), self._saved_facts
        self._saved_facts, self._load_tracker.has_unsaved_facts = facts, False
        self._saved_arrivals = self._feeder_link.arriving_services
        return [] if facts == previous else [fx.SaveRestartFacts(data=facts)]

    def save_at_exit(self, *, is_expected: bool, spared_services: Collection[str] | None = None) -> fx.SaveRestartFacts:
        """Return the effect that saves the facts when the cluster software stops on this node.

        The node will not hear what happens to the other nodes, so after its next start it has to find out again which
        are off and which may be running services.

        `is_expected` is true for an agreed departure, after which the other nodes no longer rely on this node to
        self-fence. `spared_services` names the services that keep running while all others are stopped. If it is None,
        all keep running.
        """
        remaining_activities = tuple(
            activity
            for activity in self._executor.activating_requests()
            if spared_services is None or activity.resource in spared_services
        )
        return fx.SaveRestartFacts(
            data=self._encode_facts(remaining_activities, is_exiting=True, is_expected=is_expected)
        )

    def _encode_facts(
        self, activities: tuple[entries.ActionRequest, ...], *, is_exiting: bool = False, is_expected: bool = False
    ) -> bytes:
        """Return the encoded facts. `is_exiting` leaves out those that become stale when the cluster software stops."""
        cluster, replica, arbitration_inputs = self._cluster, self._cluster.log, self._arbitration_inputs
        lost_at, exclusive_until = (
            arbitration_inputs.arbitration.lost_at,
            arbitration_inputs.arbitration.exclusive_until,
        )
        unpromised = {name for name, record in cluster.promises.records.items() if not record.promise.off_ms}
        absent_nodes = {
            name: SavedAbsentNode(
                record.presence,
                record.boot_id,
                record.loss_count,
                record.failover_decision,
                lost_at.get(boot),
                name in unpromised,
            )
            for name, record in sorted(cluster.state.nodes.items())
            if not is_present(record.presence) and record.presence is not Presence.UNSEEN
            for boot in [(name, record.boot_id)]
        }
        return msgspec.msgpack.encode(
            SavedFacts(
                format=FACTS_FORMAT,
                boot_id=cluster.boot_id,
                seen_all=replica.has_seen_all_nodes and not is_exiting,
                absent_nodes={} if is_exiting else absent_nodes,
                ring=arbitration_inputs.ring_id,
                quorate=cluster.situation.rights.quorate,
                last_dc=cluster.situation.dc or replica.last_dc,
                activities=activities,
                voting_settings=() if is_exiting else replica.voting_settings_by_node,
                is_outcast=replica.is_outcast and not is_exiting,
                token_ms=self._effective_token.token_ms,
                losses=self._losses.history,
                engine_change_deadlines=()
                if is_exiting
                else arbitration_inputs.engine_restarts.engine_change_deadlines(),
                services_found_at=None if is_expected else self._feeder_link.services_found_at,
                had_quorum=self._feeder_link.had_quorum
                and (not is_expected or any(covered_services(cluster.state.cib, activities))),
                serving_since_term=None if is_expected else self._records.serving_since_term,
                exclusive_until=None
                if is_exiting or exclusive_until is None
                else exclusive_until - exclusive_until % LEASE_STEP_NS,
                view=self._watchdog_waits.view,
                left_at=dict(self._watchdog_waits.left_at),
                arriving_services=() if is_expected else self._feeder_link.arriving_services,
                race=None if is_exiting else self._load_tracker.facts(),
                unsaved=None if is_exiting and not activities else replica.unsaved_state(),
                lineage_ceiling=replica.lineage_ceiling if replica.own_disk_problem else None,
                own_status=b"" if is_exiting else encode_own_status(cluster.state, cluster.node),
                ticket_withdrawals=self._tickets.revocations if is_exiting else self._tickets.withdrawals,
                unstored_expiries=replica.unstored_expiries,
                awaited_until={} if is_exiting else dict(arbitration_inputs.rest_of_token.deadlines),
            )
        )

    def _schedule_save(self, now: int) -> None:
        """Schedule a save if the running services or the facts of a fence race have changed. A restarted manager must
        know them even if it finds no cluster to join.
        """
        if self._is_save_scheduled:
            return
        if not self._load_tracker.has_unsaved_facts:
            if self._executor.activity_change_count == self._last_activity_changes:
                return
            self._last_activity_changes = self._executor.activity_change_count
            if self._executor.activating_requests() == self._activities:
                return
        self._is_save_scheduled = True
        self._outputs.emit(fx.SetTimer(name=FACTS_TIMER, at=now + FACTS_DELAY_NS))
