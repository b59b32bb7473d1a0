"""Lets a restarted *manager* (a node's main cluster process) continue where the previous one stopped.

Services keep running when the manager crashes or is replaced. Its successor must not forget, for example, that a
service may be running here, or that a lost node has already been fenced. So the manager saves such "facts" whenever
they change, and the next manager of the same boot loads them (`RestartFacts`). Facts from another boot are ignored.

The configuration is stored separately, and survives a reboot. `restore_configuration` loads it.

Terms:
- engine: the membership and messaging process. A view is one membership that it reports.
- promise: a node's guarantee to self-fence within a known time after it is cut off.
- feeder: the process that feeds the watchdog, and so enforces this node's promise.
- effect: an I/O request, such as "save these facts", that the manager returns to its event loop.
- activity: an action request that shows that a service may be running on this node.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.effects import ManagerOutput
from quorate.core.executor import Executor
from quorate.core.fencing.last_owners import RaceFacts, SharedLoadTracker
from quorate.core.parts import ClusterEventContext, ManagerPart
from quorate.core.promises.coverage import covered_services
from quorate.core.promises.table import QuorumTerm
from quorate.core.quorum.conditions import Presence, is_present
from quorate.core.quorum.file_comparison import VotingSettingsByNode
from quorate.core.replication.apply import write_node_state
from quorate.core.replication.saving import fork_effects
from quorate.core.replication.state import ReplicatedState
from quorate.core.replication.stored import replay_journal
from quorate.core.replication.unsaved import UnsavedState
from quorate.model import entries
from quorate.model.cib import CibError
from quorate.model.cib.handovers import active_on, highest_call_id, is_reloading
from quorate.model.encoding.untrusted import decode_msgpack
from quorate.model.engine import group
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages.protocol import NodeLoss

from .arbitration_inputs import ArbitrationInputs
from .cluster import ClusterKnowledge, InvariantError, OutputCollector
from .effective_token import EffectiveTokenTimeout
from .feeder_terms import FeederLink
from .losses import NodeLossHistory
from .promise_records import PromiseRecords
from .watchdog_waits import WatchdogWaits

FACTS_FORMAT = 3  # docs/operate/upgrade.md, "What is stored". Every release ignores the fields that it does not know.
FACTS_TIMER = "node-facts"
FACTS_DELAY_NS = 100 * MILLISECOND  # changes of the running services within this time are saved in one write
LEASE_STEP_NS = 2 * SECOND  # a lease's expiry is saved with this precision, so not every renewal is written


class _AbsentNode(msgspec.Struct, frozen=True, array_like=True):
    """The saved record of a node that was lost, or has since become known to be stopped."""

    presence: Presence
    boot_id: str
    loss_count: int = msgspec.field(name="losses")  # how often the node has been lost
    failover_decision: str = msgspec.field(name="word")  # the operator's decision about its failover: "now", "no" or ""
    lost_at: int | None  # BOOTTIME ns; None once the loss has been dealt with
    is_unpromised: bool = msgspec.field(
        name="unmoved"
    )  # the node made no promise to self-fence (saved for managers of earlier releases)


class _Facts(msgspec.Struct, frozen=True, kw_only=True):
    """What a manager must know when it is killed and restarted within one boot."""

    boot_id: str
    seen_all: bool  # all nodes have been seen, for `wait_for_all`
    absent_nodes: dict[str, _AbsentNode] = msgspec.field(name="absent")
    ring: tuple[int, int]  # the id of the view in which the losses were timed
    quorate: bool
    last_dc: str | None = None
    activities: tuple[entries.ActionRequest, ...] = ()  # what this node may be running
    voting_settings: VotingSettingsByNode = msgspec.field(
        default=(), name="counts"
    )  # the nodes' voting settings, as in `Replica.voting_settings_by_node`
    is_outcast: bool = False  # this node's state belongs to another cluster
    token_ms: int = 0  # the effective (longest) token timeout
    losses: tuple[NodeLoss, ...] = ()  # the history of node losses, as in `NodeLossHistory.history`
    # The nodes that are switching to another engine, each with the time by which it must be back (BOOTTIME ns).
    engine_change_deadlines: tuple[tuple[str, int], ...] = msgspec.field(default=(), name="changing")
    # When this node found running services that the cluster had not started under the current promise. This field and
    # the next are restored into `FeederLink`.
    services_found_at: int | None = msgspec.field(default=None, name="found_at")
    had_quorum: bool = False  # this node has had quorum at least once
    # the period of quorum in which this node began to run services without a break (see `PromiseRecords`)
    serving_since_term: QuorumTerm | None = msgspec.field(default=None, name="served_in")
    # The time up to which no other partition can have had quorum (BOOTTIME ns, see `QuorumContinuity`). It is -1 if an
    # earlier release saved the facts.
    exclusive_until: int | None = -1
    # the last view; this field and the next are restored into `WatchdogWaits`
    view: group.View | None = None
    left_at: dict[int, int] = {}  # by node id: when the node left the view
    race: RaceFacts | None = None
    arriving_services: tuple[str, ...] = ()  # as in `FeederLink`
    unsaved: UnsavedState | None = None
    lineage_ceiling: int | None = None  # as in `Replica`, together with `unsaved`
    unstored_expiries: tuple[entries.UnstoredExpiry, ...] = ()  # as in `Replica`
    format: int = 1


def restore_configuration(state: ReplicatedState, stored: ev.StoredState, outputs: OutputCollector) -> None:
    """Load the stored configuration and its journal into `state`.

    If the journal is damaged, the log position is that of the last record that could be replayed. The node thus never
    claims to have changes that it has lost.
    """
    if stored.damage_report:
        outputs.report("error", "stored-state", text=stored.damage_report)
    if stored.cib is None:
        state.position = stored.position
        return
    position = stored.position if not stored.journal else stored.cib_position
    try:
        replay = replay_journal(stored.cib, stored.journal)
    except CibError as error:
        raise InvariantError(f"the stored configuration does not parse: {error}") from error
    if replay.problem:
        outputs.report("error", "journal-record", text=replay.problem)
    else:
        position = max(position, stored.position)
    for name in ("have-quorum", "dc-uuid"):
        if name in replay.cib.root.attrib:
            del replay.cib.root.attrib[name]
    state.cib, state.lineages = replay.cib, replay.lineages
    state.position = max(position, replay.last_position or position)


def adopt_unsaved_state(
    cluster: ClusterKnowledge, event: ev.ManagerStarted, outputs: OutputCollector
) -> UnsavedState | None:
    """Replace the restored configuration by the one that the previous manager could not store, if there is one."""
    try:
        facts = decode_msgpack(event.facts, _Facts)
    except msgspec.MsgspecError:
        return None  # `RestartFacts.load` reports damaged facts.
    if facts.boot_id != event.boot_id or facts.unsaved is None or not facts.unsaved.supersedes(event.stored):
        return None
    disk_state = msgspec.structs.replace(cluster.state, fork_name=event.stored.fork_name)
    restore_configuration(cluster.state, facts.unsaved.state, outputs)
    outputs.emit(*fork_effects(disk_state, cluster.state, dirty=event.stored.is_dirty, source=cluster.node))
    return facts.unsaved


class RestartFacts(ManagerPart):
    """The part of the manager that saves the facts which the next manager of this boot needs.

    Call `load` at the start, and `save` whenever one of the facts may have changed.
    """

    EVENTS = (ev.EntryApplied, ev.EntryLost, ev.DriverEventHandled)
    TIMERS = (FACTS_TIMER,)

    def __init__(
        self,
        cluster: ClusterKnowledge,
        outputs: OutputCollector,
        *,
        executor: Executor,
        arbitration_inputs: ArbitrationInputs,
        losses: NodeLossHistory,
        effective_token: EffectiveTokenTimeout,
        records: PromiseRecords,
        feeder_link: FeederLink,
        watchdog_waits: WatchdogWaits,
        load_tracker: SharedLoadTracker,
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
                self._schedule_save(moment.now)
            # `FailoverDecisionMade` is an operator's decision to allow or forbid the failover from a lost node
            case (
                ev.EntryApplied(entry=entries.FailoverDecisionMade())
                | ev.EntryLost(entry=entries.FailoverDecisionMade())
            ):
                # a "no" changes neither the membership nor the permissions, so nothing else would save it
                self.save()
            case ev.EntryApplied(entry=entries.ArbiterGrant()) if (
                self._arbitration_inputs.arbitration.needed_fencing_token
            ):
                self.save()
            case ev.TimerFired():
                self._is_save_scheduled = False
                self._activities = self._executor.activating_requests()
                self.save()
        return ()

    def load(self, event: ev.ManagerStarted, now: int) -> None:
        """Restore the previous manager's facts: the state of the absent nodes, whether all nodes were seen, and what
        runs here.

        Facts from another boot are ignored.
        """
        self._saved_facts = event.facts
        if not event.facts:
            return
        try:
            facts = decode_msgpack(event.facts, _Facts)
        except msgspec.MsgspecError as error:
            self._outputs.report("warning", "facts-unreadable", text=str(error))
            return
        if facts.boot_id != event.boot_id:
            return
        replica = self._cluster.log
        replica.has_seen_all_nodes = facts.seen_all
        replica.lineage_ceiling = facts.lineage_ceiling
        replica.unstored_expiries = facts.unstored_expiries
        replica.last_dc = facts.last_dc
        replica.voting_settings_by_node = facts.voting_settings
        replica.is_outcast = facts.is_outcast
        self._effective_token.restore(facts.token_ms, now)
        for name, absent_node in sorted(facts.absent_nodes.items()):
            self._restore_absent(name, absent_node)
        self._losses.restore(facts.losses)
        for name, until in facts.engine_change_deadlines:
            self._arbitration_inputs.engine_restarts.expect_engine_change(name, until)
        self._arbitration_inputs.ring_id = facts.ring
        exclusive_until = facts.exclusive_until if facts.exclusive_until != -1 else now if facts.quorate else None
        self._arbitration_inputs.arbitration.restore(quorate=facts.quorate, exclusive_until=exclusive_until)
        self._executor.restore_activating_requests(facts.activities)
        self._activities = facts.activities
        self._feeder_link.services_found_at, self._feeder_link.had_quorum = facts.services_found_at, facts.had_quorum
        self._feeder_link.arriving_services = self._saved_arrivals = facts.arriving_services
        self._records.serving_since_term = facts.serving_since_term
        self._watchdog_waits.view, self._watchdog_waits.left_at = facts.view, dict(facts.left_at)
        if facts.race is not None:
            self._load_tracker.restore(facts.race)

    def _restore_absent(self, name: str, absent_node: _AbsentNode) -> None:
        state = self._cluster.state
        record = state.record(name)
        record.presence, record.boot_id = absent_node.presence, absent_node.boot_id
        record.loss_count, record.failover_decision = absent_node.loss_count, absent_node.failover_decision
        record.id = dict(self._cluster.log.identity.nodes).get(name, record.id)
        # Without a `node_state` element, the scheduler would treat the node as never seen and have it fenced.
        write_node_state(state, name)
        if absent_node.lost_at is not None:
            self._arbitration_inputs.arbitration.lost_at[name, absent_node.boot_id] = absent_node.lost_at
        if absent_node.is_unpromised:
            self._records.restore_unpromised(name)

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
            arbitration_inputs.arbitration.continuity.exclusive_until,
        )
        unpromised = {name for name, record in cluster.promises.records.items() if not record.promise.off_ms}
        absent_nodes = {
            name: _AbsentNode(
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
            _Facts(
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
                left_at=self._watchdog_waits.left_at,
                arriving_services=() if is_expected else self._feeder_link.arriving_services,
                race=None if is_exiting else self._load_tracker.facts(),
                unsaved=None if is_exiting and not activities else replica.unsaved_state(),
                lineage_ceiling=replica.lineage_ceiling if replica.own_disk_problem else None,
                unstored_expiries=replica.unstored_expiries,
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
