"""Keeps this node's table of all nodes' self-fencing promises up to date and on disk.

A *promise* is a node's guarantee that it runs no services once it has been cut off for a set time. The other nodes wait
that long before they fail over. A lost node cannot be asked what it promised, so every node keeps all promises. A node
either states its promise in the replicated log, or the promise is assumed from the cluster options. At the start of
each *view* (an agreed membership), the members exchange their tables in their first message, the *hello*.

This module implements three rules of docs/decisions/0500-self-fencing-promises.md:
- It decides when a promise is *recorded*: when so many voters have it that every later partition with quorum will know
  it (rule 6).
- It decides which lineage (see below) is presented to the arbiters (rule 7).
- It makes this node self-fence if it still runs services although the others have presumed it off (rule 9).

An *arbiter*, a tie-breaker that is not a node, has votes but cannot store promises. It stores a number instead. Each
view has a number, its *epoch*, and the *lineage* is the epoch of the last view that could change the configuration
(comparable to a Raft term). An arbiter remembers the newest lineage, and refuses its vote to a partition with an older
one. So members that need its vote to record a promise *open* a new lineage and have the arbiter confirm it. A node that
missed the promise then has an older lineage, and cannot get that vote.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from typing import Protocol

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.arbitration.interface import ArbitrationForRecords
from quorate.core.effects import ManagerOutput
from quorate.core.executor.interface import ExecutorView
from quorate.core.fencing.watchdog_fencing import WATCHDOG_DEVICE, WATCHDOG_UNARMED_ATTRIBUTE, may_be_armed
from quorate.core.parts import ClusterEventContext, ManagerPart
from quorate.core.promises.choice import assumed_promise, no_promise_reason
from quorate.core.promises.coverage import covered_services
from quorate.core.promises.table import PromiseTable, QuorumTerm, decode_table
from quorate.core.promises.times import derive_times
from quorate.core.quorum.conditions import Presence
from quorate.core.quorum.rights import QuorumFacts, check_quorum
from quorate.core.replication.apply import SELF_FENCING_DEVICE
from quorate.core.replication.establish import SyncPlan
from quorate.model import entries
from quorate.model.cib.holdings import possibly_active_resources
from quorate.model.engine import group
from quorate.model.entries import MAJORITY_STEP
from quorate.model.self_fencing.promises import Promise, PromiseRecord

from . import unstored_expiries
from .cluster import ClusterForRecords

_LAST = 2**62  # In a record's version, this is greater than any index or time.


class PromiseRecordsView(Protocol):
    """What other parts may read of `PromiseRecords`."""

    @property
    def version(self) -> int: ...
    @property
    def is_in_use(self) -> bool: ...
    @property
    def is_durable(self) -> bool: ...
    @property
    def serving_since_term(self) -> QuorumTerm | None: ...
    def promise_of(self, node: str) -> Promise: ...
    def assumed_promise_of(self, node: str) -> Promise: ...
    def is_recorded(self, node: str, now: int) -> bool: ...
    def is_known_to_majority(self, nodes: Collection[str], now: int) -> bool: ...


class PromiseRecordsForSettings(PromiseRecordsView, Protocol):
    """A change of the settings may need a new lineage."""

    def open_lineage(self, nodes: Collection[str], now: int) -> list[ManagerOutput]: ...


class PromiseRecordsForOwnPromise(PromiseRecordsView, Protocol):
    """A change of this node's promise is stored, and may need a new lineage."""

    def open_lineage(self, nodes: Collection[str], now: int) -> list[ManagerOutput]: ...
    def save(self, now: int) -> list[fx.Effect]: ...


class PromiseRecords(ManagerPart):
    """The part of the manager (the node's main cluster process) that maintains `ClusterKnowledge.promises`."""

    EVENTS = (
        ev.ManagerStarted,
        ev.EntryApplied,
        ev.EntryLost,
        ev.SaveFinished,
        ev.QueueDrained,
        group.ViewChanged,
        group.EngineDied,
    )

    def __init__(self, cluster: ClusterForRecords, arbitration: ArbitrationForRecords, executor: ExecutorView) -> None:
        self._cluster = cluster
        self._arbitration = arbitration
        self._executor = executor
        # Grows with each change of the table, or of a node attribute on which a promise depends.
        self.version = 0
        # A term is one period of quorum. This is the term in which this node began to run services without a break. If
        # the node runs no services, it is the current term.
        self.serving_since_term: QuorumTerm | None = None
        self._saved_table = b""  # the encoded table as it was last saved
        # The keys of the latest write of the table, and of the latest write that has reached the disk. They count
        # downwards from 0, so that they differ from the keys of the log's disk writes.
        self._write_key = self._durable_key = 0
        self._assumed_cache_key: tuple[object, ...] = ()  # the cache key of `_assume_for_members`
        self._exempt_members: tuple[str, ...] = ()  # members that should promise nothing under the options
        self._are_tables_merged = False  # the members' tables have been merged in this view
        self._statement_indexes: dict[str, int] = {}  # by member: the index of its last promise in this view's log
        self._stored_indexes: dict[str, int] = {}  # by member: up to which index it has the promises on disk
        self._acknowledged_index = 0  # up to which index this node has reported them as stored
        self._is_opening_lineage = False  # a `LineageOpened` entry has been submitted in this view
        self._adopted_lineage = (0, 0)  # The peer's lineage, and the epoch that must be on disk before it is trusted.

    def handle(self, event: ev.RoutedEvent, moment: ClusterEventContext) -> Sequence[ManagerOutput]:
        match event:
            case ev.ManagerStarted():
                return self._load(event.stored, moment.now)
            case group.ViewChanged() | group.EngineDied():
                self._are_tables_merged = self._is_opening_lineage = False
                self._statement_indexes, self._stored_indexes, self._acknowledged_index = {}, {}, 0
            case ev.EntryApplied():
                self._on_applied(event)
            case ev.EntryLost(entry=entries.PromisesStored()):
                self._acknowledged_index = 0
            case ev.EntryLost(entry=entries.LineageOpened()):
                self._is_opening_lineage = False
            case ev.SaveFinished() if not event.error:
                self._durable_key = min(self._durable_key, event.key)
            case ev.QueueDrained() if self.is_in_use:  # `QueueDrained`: the manager has handled all queued events
                return self._update(moment.now)
        return ()

    @property
    def is_in_use(self) -> bool:
        """Whether this cluster uses promises, or has used them."""
        return bool(self._saved_table) or self._cluster.configuration.can_self_fence

    @property
    def is_durable(self) -> bool:
        """Whether the latest write of the table has reached the disk, and so has the epoch that orders its records."""
        return self._durable_key == self._write_key and not self._cluster.log.own_disk_problem

    def has_assumed_promises(self) -> bool:
        """Return whether a failover could rely on a promise that its node has not stated."""
        cluster, records = self._cluster, self._cluster.promises.records
        if not cluster.configuration.can_self_fence or cluster.electorate.allows_dual_quorum:
            return False
        return any(name not in records or records[name].is_assumed for name in cluster.electorate.names)

    def assumed_promise_of(self, node: str) -> Promise:
        """Return the promise that the current options imply for a node that states none."""
        cluster = self._cluster
        cib = cluster.state.cib
        return assumed_promise(cib, cluster.options, cluster.timing, node, is_unarmed=not may_be_armed(cib, node))

    def promise_of(self, node: str) -> Promise:
        """Return the promise that determines how long this partition waits for a node.

        The promise of a node that was never seen is assumed.
        """
        record = self._cluster.promises.records.get(node)
        return self.assumed_promise_of(node) if record is None else record.promise

    def is_recorded(self, node: str, now: int) -> bool:
        """Return whether the node has stated a promise in this view that every later quorate partition will know."""
        index = self._statement_indexes.get(node)
        return index is not None and self.is_known_to_majority(
            [name for name, stored_index in self._stored_indexes.items() if stored_index >= index], now
        )

    def is_unrecorded(self, node: str, now: int) -> bool:
        """Return whether the node has stated a promise in this view that is not recorded yet."""
        return node in self._statement_indexes and not self.is_recorded(node, now)

    def is_known_to_majority(self, nodes: Collection[str], now: int) -> bool:
        """Return whether every later quorate partition is certain to know what these members have on disk.

        An arbiter counts in place of nodes if it has confirmed the lineage that this view opened, because it then
        refuses any partition that lacks this lineage.
        """
        if self._have_quorum(nodes, now, lineage=-1):
            return True
        replica, electorate = self._cluster.log, self._cluster.electorate
        if self._cluster.state.position.lineage != replica.epoch or not replica.hellos.keys() <= set(nodes):
            return False
        other_nodes = tuple(name for name in electorate.names if name not in nodes)
        return not electorate.has_majority(other_nodes) and self._have_quorum(nodes, now, lineage=replica.epoch)

    def open_lineage(self, nodes: Collection[str], now: int) -> list[ManagerOutput]:
        """Open a new lineage in this view, so that an arbiter can confirm it. This is done only if these members need
        an arbiter for a majority, and the view has not opened one yet.
        """
        replica = self._cluster.log
        if self._is_opening_lineage or not replica.is_lineage_due or self._have_quorum(nodes, now, lineage=-1):
            return []
        self._is_opening_lineage = True
        return [fx.SubmitEntry(entry=entries.LineageOpened())]

    def _have_quorum(self, nodes: Collection[str], now: int, lineage: int) -> bool:
        """Return whether these nodes have quorum together with the arbiters that have confirmed this lineage."""
        facts = QuorumFacts(
            presences=dict.fromkeys(nodes, Presence.ONLINE),
            has_seen_all_nodes=True,
            synced=True,
            writable=True,
            policy="stop",
            arbiter_answers=self._arbitration.status(now, lineage=lineage),
        )
        return check_quorum(self._cluster.electorate, facts)[0]

    def _load(self, stored: ev.StoredState, now: int) -> list[ManagerOutput]:
        """Load the table from the stored state.

        If it is damaged, the node enforces the shortest promise that it can have made, until it has stated another.
        """
        cluster = self._cluster
        cluster.promises.trusted_lineage = cluster.state.position.lineage
        if not stored.self_fence_promises:
            return []
        self._saved_table = cluster.log.self_fence_promises = stored.self_fence_promises
        try:
            cluster.promises = decode_table(stored.self_fence_promises)
        except msgspec.MsgspecError as error:
            timing = cluster.timing
            cluster.promises.binding_promise = Promise(
                off_ms=derive_times(timing).lowest_off_ms, has_watchdog=timing.watchdog_ms > 0, grace_ms=timing.grace_ms
            )
            cluster.promises.is_stated = True
            return [
                fx.Report(severity="error", code="promises-unreadable", fields={"error": str(error)}),
                *self.save(now),
            ]
        return []

    def restore_unpromised(self, node: str) -> None:
        """Record that an absent node promises nothing, unless the saved table already has a record for it.

        This is called after a restart of the manager, for a node that was in maintenance mode when it was lost.
        """
        record = PromiseRecord(promise=Promise(reason="maintenance"), is_assumed=True, is_older_release=True)
        self._cluster.promises.records.setdefault(node, record)

    def save(self, now: int) -> list[fx.Effect]:
        """If the table has changed, write it to disk and put it into this node's next hello (its first message in a
        view).
        """
        table = self._cluster.promises
        data = table.encode()
        if data == self._saved_table:
            return []
        self._saved_table = self._cluster.log.self_fence_promises = data
        self._write_key -= 1
        self.version += 1
        effect = fx.SaveSelfFencePromises(
            key=self._write_key, data=data, refuses_older_versions=table.forbids_downgrade
        )
        return self._cluster.log.save_promise_table(effect, now)

    def _on_applied(self, event: ev.EntryApplied) -> None:
        cluster, entry = self._cluster, event.entry
        match entry:
            case entries.PromiseStated():
                version = (cluster.log.epoch, event.view_index, 0)
                cluster.promises.records[entry.node] = PromiseRecord(
                    promise=entry.promise, version=version, is_assumed=entry.is_assumed
                )
                self._statement_indexes[entry.node] = event.view_index
                self.version += 1
            case entries.AttributeUpdate() if entry.pattern or entry.name in (
                WATCHDOG_UNARMED_ATTRIBUTE,
                "maintenance",
            ):
                self.version += 1
            case entries.PromisesStored():
                self._stored_indexes[entry.node] = entry.index
            # the DC has declared that the wait for an absent node's promise is over
            case entries.PeerLeaseExpired(cause="lapse"):
                self._record_expiry(entry.node)
            case entries.FenceResult(confirmed=True) if entry.device in (SELF_FENCING_DEVICE, WATCHDOG_DEVICE):
                self._record_expiry(entry.target)
            case entries.ShutdownDone() if self.is_in_use and possibly_active_resources(cluster.state.cib, entry.node):
                # A stated withdrawal stays. An assumed one would follow the options again after a change of the view.
                record = cluster.promises.records.get(entry.node)
                if record is None or record.is_assumed or record.promise.off_ms:
                    self._record_assumed_promise(entry.node, Promise(reason="left-serving"))

    def _record_expiry(self, node: str) -> None:
        self._cluster.promises.record_expiry(node, self._lasting_term())
        if self._may_forget_term():
            unstored_expiries.record_expiry(self._cluster.log, node, self._current_term())

    def _store_unstored_expiries(self) -> None:
        """Record the nodes that still count as off once more, if the term has become one that lasts."""
        cluster = self._cluster
        if cluster.situation.rights.quorate and cluster.log.may_commit_config:
            for _, node, _ in cluster.log.unstored_expiries:
                if cluster.state.presence(node) is Presence.PRESUMED_OFF:
                    cluster.promises.record_expiry(node, self._current_term())

    def _current_term(self) -> QuorumTerm:
        """Return the current term, a pair of numbers that identifies this period of quorum.

        The first number counts the views that had a majority, whose epochs are multiples of `MAJORITY_STEP`. If this
        node missed the last such view, it learns the epoch from the arbiter. The second number is the fencing token
        that came with the arbiter's vote.
        """
        return max(
            self._cluster.log.epoch, self._arbitration.recorded_epoch
        ) // MAJORITY_STEP, self._arbitration.needed_fencing_token

    def _lasting_term(self) -> QuorumTerm:
        """Return the current term, or that of the lineage if a reboot could make a majority forget the current one."""
        if not self._may_forget_term():
            return self._current_term()
        cluster = self._cluster
        lineage = cluster.state.position.lineage
        if cluster.electorate.arbiter_votes and len(cluster.electorate.names) == 2:
            # One disk may have begun the lineage. It then lasts only once the arbiters have recorded it.
            lineage = min(lineage, cluster.promises.trusted_lineage)
        return lineage // MAJORITY_STEP, 0

    def _may_forget_term(self) -> bool:
        replica = self._cluster.log
        return (
            bool(replica.unstored_members)
            and not replica.may_commit_config
            and not self._arbitration.needed_fencing_token
        )

    def _update(self, now: int) -> list[ManagerOutput]:
        """Bring the table up to date, save it, present the lineage to the arbiters, and acknowledge the promises that
        are on disk.
        """
        cluster = self._cluster
        outputs: list[ManagerOutput] = []
        if not self._are_tables_merged and (plan := cluster.log.plan) is not None:
            self._are_tables_merged = True
            outputs += self._merge(plan)
        elif cluster.log.lineage_ceiling is not None and self.is_durable and cluster.log.durable_lineage:
            cluster.log.lineage_ceiling = None
        if self._adopted_lineage[0]:
            self._trust_adopted_lineage()
        if cluster.situation.synced:
            self._assume_for_members()
            self._trust_lineage(now)
            if cluster.log.unstored_expiries:
                self._store_unstored_expiries()
        term = self._lasting_term() if cluster.situation.rights.quorate else None
        if self.serving_since_term != term and (self.serving_since_term is None or not any(self._covered_services())):
            self.serving_since_term = term
        self._update_bound_members(now)
        outputs += self.save(now)
        lineage = cluster.state.position.lineage
        outputs += self._arbitration.set_lineages(
            min(lineage, cluster.promises.trusted_lineage), cluster.log.durable_lineage, now
        )
        index = max(self._statement_indexes.values(), default=0)
        if index > self._acknowledged_index and self.is_durable and cluster.log.is_synced:
            self._acknowledged_index = index
            outputs.append(fx.SubmitEntry(entry=entries.PromisesStored(node=cluster.node, index=index)))
        return outputs

    def _update_bound_members(self, now: int) -> None:
        """Update `ClusterKnowledge.unreleased_nodes`. It lists the members that should promise nothing under the
        current options, but are still bound by an earlier promise.
        """
        cluster, records = self._cluster, self._cluster.promises.records
        stated_names = (name for name in self._exempt_members if name in records and not records[name].is_assumed)
        bound_names = tuple(
            name for name in stated_names if records[name].promise.off_ms or self.is_unrecorded(name, now)
        )
        if not cluster.unreleased_nodes:
            cluster.unreleased_since_index = cluster.log.applied_index
        cluster.unreleased_nodes = bound_names if cluster.situation.synced else ()

    def _merge(self, plan: SyncPlan) -> list[ManagerOutput]:
        """Merge the members' tables into this one. If this node now learns that it was presumed off while it ran
        services, it self-fences.
        """
        cluster, table = self._cluster, self._cluster.promises
        outputs: list[ManagerOutput] = []
        if cluster.log.lineage_ceiling is None and len(cluster.log.hellos) > 1:
            cluster.log.lineage_ceiling = table.trusted_lineage
        known_expiry = table.expired_in_term.get(cluster.node)
        for name, hello in sorted(cluster.log.hellos.items()):
            try:
                other_table = (
                    decode_table(hello.promises)
                    if hello.promises
                    else PromiseTable(trusted_lineage=hello.position.lineage)
                )
            except msgspec.MsgspecError as error:
                outputs.append(
                    fx.Report(severity="error", code="bad-message", fields={"sender": name, "error": str(error)})
                )
                continue
            table.merge(other_table)
            # `plan.source` is the member whose state all members adopt. With only two nodes, no third node can know
            # more, so a node that adopts its peer's configuration also trusts the peer's lineage.
            if name == plan.source != cluster.node:
                adopts_peer_configuration = cluster.node in plan.needs_snapshot and len(cluster.electorate.names) == 2
                table.trusted_lineage = max(table.trusted_lineage, other_table.trusted_lineage)
                if adopts_peer_configuration and hello.may_forget_lineage is not True:
                    self._adopted_lineage = (hello.position.lineage, plan.epoch)
        expiry = table.expired_in_term.get(cluster.node)
        new_terms = unstored_expiries.merge_hellos(cluster.log)
        if expiry is not None and expiry != known_expiry:
            new_terms.append(expiry)
        if new_terms and self.serving_since_term is not None and self.serving_since_term <= max(new_terms):
            outputs += self._self_fence()
        return outputs

    def _covered_services(self) -> Iterator[str]:
        """Yield the services on this node that the promise covers."""
        return covered_services(self._cluster.state.cib, self._executor.activating_requests())

    def _self_fence(self) -> list[ManagerOutput]:
        """Return the effects that report the problem and reboot this node, or nothing if it runs no covered service."""
        services = " ".join(self._covered_services())
        if not services:
            return []
        # "taken-for-off": the other nodes have presumed this node off
        return [
            fx.Report(severity="critical", code="taken-for-off", fields={"resources": services}),
            fx.StopNode(
                mode="reboot", cause=f"the other nodes have taken this node for off, and {services} still runs"
            ),
        ]

    def _assume_for_members(self) -> None:
        """Derive a promise from the options for each member that states none. If the member is lost, the last assumed
        promise applies.
        """
        cluster, records = self._cluster, self._cluster.promises.records
        online, names = cluster.situation.online, cluster.electorate.names
        key = (cluster.configuration_cache_key(), online, self.version)
        if key == self._assumed_cache_key:
            return
        self._assumed_cache_key = key
        self._exempt_members = tuple(
            name for name in online if no_promise_reason(cluster.state.cib, cluster.options, cluster.timing, name)
        )
        for name in online:
            if (name not in records or records[name].is_assumed) and not cluster.state.record(name).leaving:
                if name in cluster.log.unstored_members and not cluster.log.may_commit_config:
                    self._keep_assumed_promise(name)
                else:
                    self._record_assumed_promise(name, self.assumed_promise_of(name))
        if cluster.log.are_settings_committed:
            for by_node in (records, cluster.promises.expired_in_term):
                for name in by_node.keys() - names:
                    del by_node[name]

    def _keep_assumed_promise(self, node: str) -> None:
        """Confirm a member's assumed promise in a view whose epoch neither that member nor a majority has stored.

        A later view may get a lower epoch, so this one cannot order the record. The record goes to the end of the
        lineage instead, where the weakest promise wins.
        """
        records = self._cluster.promises.records
        record = records.get(node) or PromiseRecord(promise=self.assumed_promise_of(node), is_assumed=True)
        version = (self._cluster.state.position.lineage, _LAST, record.promise.off_ms or _LAST)
        records[node] = msgspec.structs.replace(record, version=max(record.version, version))

    def _record_assumed_promise(self, node: str, promise: Promise) -> None:
        """Record an assumed promise for a node, unless the same one is already recorded for this epoch."""
        replica, records = self._cluster.log, self._cluster.promises.records
        record = PromiseRecord(
            promise=promise,
            version=(replica.epoch, replica.applied_index, 1),
            is_assumed=True,
        )
        existing_record = records.get(node)
        if (
            existing_record is None
            or existing_record.version[0] != replica.epoch
            or msgspec.structs.replace(existing_record, version=record.version) != record
        ):
            records[node] = record

    def _trust_adopted_lineage(self) -> None:
        """Trust the peer's lineage once this node's disk has it, so that neither node can open a lower one any more."""
        (lineage, epoch), replica, table = self._adopted_lineage, self._cluster.log, self._cluster.promises
        if replica.stored_epoch >= epoch:
            table.trusted_lineage = max(table.trusted_lineage, lineage)
        if replica.stored_epoch >= epoch or replica.own_disk_problem:
            self._adopted_lineage = (0, 0)

    def _trust_lineage(self, now: int) -> None:
        """Mark the current lineage as trusted, which allows this node to present it to the arbiters.

        Either a majority of the nodes must have the lineage on disk, or enough arbiters for quorum must have confirmed it.
        """
        cluster, table = self._cluster, self._cluster.promises
        lineage = cluster.state.position.lineage
        if lineage <= table.trusted_lineage:
            return
        stored_nodes = tuple(name for name in cluster.situation.online if name not in cluster.log.unstored_members)
        opened_by_majority = lineage == cluster.log.epoch and cluster.electorate.has_majority(stored_nodes)
        # The holder's peer may never count a short lease. But the arbiter's record outlasts the lease.
        judged_at = -_LAST if cluster.log.has_sole_lineage else now
        if opened_by_majority or self._have_quorum(stored_nodes, judged_at, lineage):
            table.trusted_lineage = lineage
