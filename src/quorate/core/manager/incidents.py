"""The optional part of the manager that keeps the incident record.

Every member derives the record from the log and the views. When members meet that have been apart, they send their
records as of the start of the view. Each merges these, and applies the facts since then again. Nothing waits for that
exchange or for the disk, and the record is no part of the replicated state.

Source: docs/decisions/0800-one-record-of-incidents.md.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

import msgspec
from msgspec.structs import replace

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.arbitration.own_carrier import CarrierView
from quorate.core.effects import ManagerOutput
from quorate.core.incidents import bounds, cluster_state, hindsight, merging, notices, restarts
from quorate.core.incidents.entries import is_operator_request
from quorate.core.incidents.record import STALL_NS, IncidentRecord
from quorate.core.parts import ClusterEventContext, ManagerPart
from quorate.core.quorum.conditions import stop_evidence
from quorate.core.replication.interface import ReplicaForIncidents
from quorate.core.replication.refuted import is_refutable
from quorate.model import entries
from quorate.model.bounded import put_bounded
from quorate.model.dates.zones import LocalTime
from quorate.model.engine import group
from quorate.model.ids import SECOND
from quorate.model.incidents import Fact, FactKind, Incident, select_incident
from quorate.model.incidents.crashes import find_loop_end
from quorate.model.state.incidents import FormerBoot, StoredRecord, decode_record, encode_record

from .cluster import ClusterWithLog
from .incident_facts import LiveFactReader, find_result_origin, list_result_facts

SAVE_TIMER = "incidents-save"
SAVE_DELAY_NS = SECOND  # The record is written at most this often, except when an incident opens.
OPENING_DELAY_NS = SECOND // 20
EXCHANGE_NS = 60 * SECOND  # Records that arrive later in a view are ignored until the next join.
EXCHANGE_FACTS_MAX = 20_000
SMALL_SHARE_BYTES = 2_000
SHARE_DELAY_NS_MAX = 20 * SECOND
SPEAKERS = 2  # So many of the members that come from one view send their record.
ALERT_MARGIN_NS = 2 * SECOND  # An alert's time has whole seconds.
PREDICTIONS_MAX = 64
_STATUS_ORIGIN = "status "  # This begins the origin of a failure from before the record.


class Exchange(msgspec.Struct):
    """The records that the members had at the start of a view, this node's first, and the facts since then."""

    shares: list[merging.Share]
    facts: list[tuple[Fact, str]] = []
    is_sent: bool = False
    pending_work: frozenset[tuple[str, str]] | None = None  # at the start of the view; None in older recordings


class IncidentsView(Protocol):
    """What other parts may read of `IncidentKeeper`."""

    @property
    def version(self) -> int: ...
    def list_incidents(self, now: int, *, is_complete: bool) -> tuple[Incident, ...] | None: ...


class IncidentKeeper(ManagerPart):
    """Keeps the record, stores it, and gives it to the status, the log and the alerts."""

    EVENTS = (
        ev.ManagerStarted,
        ev.WallClock,
        ev.EntryApplied,
        ev.ClusterSituation,
        group.ViewChanged,
        group.MessageDelivered,
        group.LinkChanged,
        group.Diagnosis,
        group.EngineDied,
    )
    TIMERS = (SAVE_TIMER,)
    OPTIONAL = "incidents"

    def __init__(self, cluster: ClusterWithLog[ReplicaForIncidents], carrier: CarrierView) -> None:
        self._cluster = cluster
        self._carrier = carrier
        self._reader = LiveFactReader(cluster)
        self._record = IncidentRecord(self._reader.configuration, StoredRecord())
        self.is_kept = False  # A driver can run the manager without a record.
        self.version = 0  # This counts the changes that neither an entry nor a view announces.
        self._former_boot: FormerBoot | None = None
        self._former_boot_id = ""  # It is set from a boot until this node meets a peer.
        self._is_new = False  # No record was stored, and the status has not been searched for open outages yet.
        self._epoch = 0
        self._view_origin = ""  # This identifies the last view that got a starting state.
        self._view_began_at: int | None = None  # It is set, in BOOTTIME, until the view has its starting state.
        self._exchange: Exchange | None = None
        self._is_share_due = False
        self._may_keep_services = False
        self._save_at: int | None = None
        self._timer_at: int | None = None
        self._logged: dict[str, int | None] = {}  # By incident: the end that the log has told, or None for "open".
        self._predictions: dict[str, Incident] = {}  # By resource: the incident of a failure on its way to the log.

    def handle(self, event: ev.RoutedEvent, moment: ClusterEventContext) -> Sequence[ManagerOutput]:
        now, reader = moment.now, self._reader
        if isinstance(event, ev.WallClock):
            self._on_clock(event, now)
        elif isinstance(event, ev.ManagerStarted) and event.incidents is not None:
            return self._load(event, event.incidents, now)
        if not self.is_kept:
            return ()
        at = now + reader.offset_ns
        outputs: list[ManagerOutput] = []
        match event:
            case group.MessageDelivered():
                self._on_delivered(at)
            case ev.EntryApplied(rc=0):
                self._on_applied(event, at)
            case ev.ClusterSituation(synced=True):
                self._on_situation(event, at)
                outputs += self._send_share(at, may_be_large=False)
            case group.ViewChanged():
                self._view_began_at, self._exchange = now, None
                for fact in reader.list_losses(event, self._carrier, self._epoch, now):
                    self._add(fact, f"{self._view_origin} ended")  # Both sides of a split arrive at the same id.
            case group.EngineDied():
                reader.lose_sight(now)
            case group.LinkChanged():
                reader.losses.on_link_changed(at, event)
            case group.Diagnosis() if event.peer is not None:
                reader.losses.mtu_history.on_diagnosis(at, event, moment.name_of(event.peer))
            case group.Diagnosis(code="paused"):
                reader.losses.on_paused(now, event)
            case ev.TimerFired():
                outputs += self._save(at)
                outputs += self._send_share(at, may_be_large=True)
        if self._save_at is not None and self._save_at != self._timer_at:
            self._timer_at = self._save_at
            outputs.append(fx.SetTimer(name=SAVE_TIMER, at=self._save_at))
        return outputs

    def list_incidents(self, now: int, *, is_complete: bool) -> tuple[Incident, ...] | None:
        """Return the value of `StatusReply.incidents`."""
        if not self.is_kept:
            return None
        at = now + self._reader.offset_ns
        incidents = [*self._list_with_restart(at), *self._record.list_slow_starts(at)]
        situation = self._cluster.situation
        if len(situation.online) == 1 or not situation.rights.quorate:
            incidents = list(map(hindsight.mark_doubts, incidents))
        if is_complete:
            return tuple(incidents)
        latest = select_incident([incident for incident in incidents if not incident.is_ongoing], None)
        return tuple(bounds.summarize_incident(item) for item in incidents if item.is_ongoing or item is latest)

    def _list_with_restart(self, at: int) -> list[Incident]:
        """Return the record, and the outage of members that wait for others after an unclean boot.

        That outage is not stored yet, because the absent nodes may turn out to have served all along.
        """
        boot, situation = self._former_boot, self._cluster.situation
        if boot is None or not (boot.running and situation.synced and situation.absent):
            return self._record.list_incidents(at)
        record = IncidentRecord(self._reader.configuration, self._export(at))
        restarts.add_restart(record, boot, *self._describe_restart(at))
        return [restarts.mark_unconfirmed(item, boot, situation.absent) for item in record.list_incidents(at)]

    def on_result(self, result: entries.ActionResult, now: int) -> None:
        """Note a result that this node submits. The alert of a failure is sent before the log has it."""
        for fact in list_result_facts(now + self._reader.offset_ns, result) if self.is_kept and result.rc else ():
            if fact.kind is FactKind.ACTION_FAILED:
                heading = self._record.predict_heading(fact, find_result_origin(result))
                put_bounded(self._predictions, result.resource, heading, PREDICTIONS_MAX)

    def annotate(self, effects: list[fx.Effect], now: int) -> list[fx.Effect]:
        """Add the incident to the reports and alerts that belong to one. Store the record before the node leaves."""
        at = now + self._reader.offset_ns
        annotated: list[fx.Effect] = []
        for effect in effects:
            match effect:
                case fx.Report(fields=fields) if "incident" not in fields:
                    resource, node = fields.get("resource", ""), fields.get("target") or fields.get("node", "")
                    if (resource or node) and (incident_id := self._record.find_id(resource, node, at)):
                        effect = replace(effect, fields={**fields, "incident": incident_id})
                case fx.RunAlert():
                    effect = self._annotate_alert(effect, at)
                case fx.StopNode(mode="left"):
                    stored = restarts.note_departure(self._export(at), self._cluster.state, self._cluster.node)
                    annotated.append(fx.SaveIncidents(incidents=encode_record(stored)))
            annotated.append(effect)
        return annotated

    def _annotate_alert(self, effect: fx.RunAlert, at: int) -> fx.RunAlert:
        event = effect.event
        resource, node = event.values.get("rsc", ""), event.values.get("node", "")
        if not resource and event.kind not in ("node", "fencing") and event.question is None:
            return effect
        candidates = (
            incident
            for incident in reversed(self._record.list_incidents(at))
            if incident.started_at - ALERT_MARGIN_NS
            <= event.wall * SECOND
            <= (incident.ended_at or at) + ALERT_MARGIN_NS
            and (
                incident.involves_resource(resource)
                if resource
                else any(fact.node == node and not fact.resource for fact in incident.facts)
            )
        )
        incident, predicted = next(candidates, None), self._predictions.get(resource)
        if predicted is not None and (incident is None or incident.id != predicted.id):
            incident = predicted
        if incident is None:
            return effect
        return replace(effect, event=replace(event, fields={**event.fields, **notices.list_alert_fields(incident, at)}))

    def _load(self, event: ev.ManagerStarted, data: bytes, now: int) -> list[ManagerOutput]:
        self.is_kept = True
        self._reader.offset_ns = self._reader.offset_ns or event.wall_time * SECOND - now
        at, loaded = now + self._reader.offset_ns, decode_record(data)
        stored = loaded or StoredRecord()
        alive_at = min(at, max(stored.at, event.last_alive_at) or at)
        self._reader.lose_sight(alive_at - self._reader.offset_ns)
        if stored.has_left and stored.boot_id == event.boot_id:  # The probes tell what still runs.
            stored = replace(stored, running=())
        if stored.boot_id != event.boot_id or not stored.running:
            boot = FormerBoot(
                epoch=stored.epoch, alive_at=alive_at, restarted_at=at, running=stored.running, has_left=stored.has_left
            )
            stored = replace(stored, running=(), has_left=False, former_boot=stored.former_boot or boot)
        self._epoch, self._is_new = stored.epoch, loaded is None
        self._former_boot_id = "" if stored.boot_id == event.boot_id else stored.boot_id
        self._resume(replace(hindsight.note_reset(stored) if self._former_boot_id else stored, at=at))
        return [fx.Report(severity="warning", code="incidents-unreadable", fields={})] if data and not loaded else []

    def _resume(self, stored: StoredRecord) -> None:
        self._record = IncidentRecord(self._reader.configuration, stored)
        self._former_boot = stored.former_boot
        self.version += 1
        for incident in stored.incidents:  # The log does not tell old news.
            if not incident.is_ongoing and self._logged.get(incident.id, 0) is not None:
                self._logged[incident.id] = incident.ended_at

    def _export(self, at: int) -> StoredRecord:
        return StoredRecord(
            incidents=tuple(self._record.list_incidents(at)),
            at=at,
            boot_id=self._cluster.boot_id,
            epoch=self._epoch,
            running=self._record.availability.list_placements(),
            triggers=self._record.list_triggers(at),
            former_boot=self._former_boot,
        )

    def _on_clock(self, event: ev.WallClock, now: int) -> None:
        """Follow a step of the wall clock, so that neither a duration nor an age includes it."""
        reader, exchange = self._reader, self._exchange
        reader.configuration.set_time(LocalTime(event.wall_time, event.zone))
        at = now + reader.offset_ns
        if exchange is not None and at - exchange.shares[0].record.at > EXCHANGE_NS:
            exchange = self._exchange = None
        step = event.wall_ns - at
        if not event.wall_ns or -merging.CLOCK_TOLERANCE_NS < step < merging.CLOCK_TOLERANCE_NS:
            return
        reader.offset_ns += step
        reader.losses.shift_times(step)
        self._resume(merging.set_clock(self._export(at), at + step))
        self._record.keep_work(cluster_state.list_pending_work(self._cluster.state))
        if exchange is not None:
            own = exchange.shares[0]
            exchange.shares[0] = replace(own, record=merging.set_clock(own.record, own.record.at + step))
            exchange.facts = [(merging.shift_fact(fact, step), origin) for fact, origin in exchange.facts]

    def _on_applied(self, event: ev.EntryApplied, at: int) -> None:
        entry, origin = event.entry, f"{self._view_origin} {event.view_index}"
        if isinstance(entry, entries.ActionResult):
            origin = find_result_origin(entry)
            self._predictions.pop(entry.resource, None)
        facts = self._reader.list_entry_facts(event, at, self._record.availability)
        for fact in facts:
            if self._former_boot is not None and fact.kind in (FactKind.ACTION_STARTED, FactKind.FENCING_REQUESTED):
                self._add(*self._describe_restart(at))
            self._add(fact, origin)
        if not facts and isinstance(entry, (entries.ActionResult, entries.FenceResult, entries.PeerLeaseExpired)):
            self._request_save(at)  # Something that an incident waits for may have ended.

    def _on_situation(self, situation: ev.ClusterSituation, at: int) -> None:
        rights = situation.rights
        if rights.is_decision_pending:
            return
        if rights.quorate and self._former_boot is not None:
            self._add(*self._describe_restart(at))
        if rights.quorate and self._is_new:
            self._is_new = False
            for failure in hindsight.list_past_failures(self._cluster.state.cib, at):
                self._add(failure, _STATUS_ORIGIN + failure.key)
        if self._may_keep_services and not rights.may_keep_services:
            self._add(Fact(at=at, kind=FactKind.QUORUM_LOST, nodes=situation.online), f"{self._view_origin} quorum")
        self._may_keep_services = rights.may_keep_services

    def _describe_restart(self, at: int) -> tuple[Fact, str]:
        """Return the fact that no member has seen the cluster work since this node went down, and its origin."""
        nodes = tuple(sorted(self._cluster.log.hellos))
        return Fact(at=at, kind=FactKind.CLUSTER_RESTARTED, nodes=nodes), f"{self._view_origin} restart"

    def _add(self, fact: Fact, origin: str) -> None:
        if self._exchange is not None:
            self._exchange.facts.append((fact, origin))
            if len(self._exchange.facts) > EXCHANGE_FACTS_MAX:
                self._exchange = None
        serial = self._record.serial
        self._apply(fact, origin)
        if self._record.serial != serial:
            self._request_save(fact.at, OPENING_DELAY_NS)
        elif fact.resource or (
            self._record.has_active_incident and (fact.kind is not FactKind.ATTRIBUTE or is_operator_request(fact))
        ):
            self._request_save(fact.at)

    def _apply(self, fact: Fact, origin: str) -> None:
        if fact.kind is FactKind.CLUSTER_RESTARTED:
            boot, self._former_boot = self._former_boot, None
            if boot is not None and boot.running:
                restarts.add_restart(self._record, boot, fact, origin)
        elif origin.startswith(_STATUS_ORIGIN):
            self._record.adopt(fact, origin)
        else:
            self._record.add(fact, origin)

    def _on_delivered(self, at: int) -> None:
        log = self._cluster.log
        if self._view_began_at is not None:
            if log.plan is None:
                return
            began_at, self._view_began_at = self._view_began_at + self._reader.offset_ns, None
            self._begin_view(log.plan.source, began_at, at)
        if log.incident_shares:
            messages, log.incident_shares = log.incident_shares, []
            self._merge(messages, at)

    def _begin_view(self, source: str, began_at: int, at: int) -> None:
        """Bring the record in line with the view's starting state. A view that only lacks members needs little."""
        self._correct_own_loss(source, at)
        cluster, reader, tracker = self._cluster, self._reader, self._record.availability
        hellos, self._epoch = cluster.log.hellos, cluster.log.epoch
        self._view_origin = f"{self._epoch} {sorted((name, hello.incarnation) for name, hello in hellos.items())}"
        side = sorted(name for name, hello in hellos.items() if reader.companions.get(name) == hello.incarnation)
        has_newcomers = len(side) < len(hellos)
        has_crashed = self._former_boot is not None and bool(self._former_boot.running)
        for fact in reader.list_unseen_losses(at, began_at, self._record.list_lost_nodes()):
            self._add(fact, f"{self._view_origin} began")
        for fact in reader.list_returns(at, source, self._record.list_lost_nodes()):
            self._add(fact, f"{self._view_origin} began")
        if has_newcomers:
            for fact in reader.list_unseen_probes(at, tracker):
                self._add(fact, f"{self._view_origin} began")
            boots = {(name, hello.boot_id) for name, hello in hellos.items()}
            self._record.refute_fencings(
                lambda fact: (fact.node, fact.boot_id) in boots and is_refutable(cluster.state.cib, fact.actor)
            )
            tracker.set_placements(cluster_state.find_placements(cluster.state, tracker.list_placements()))
            tracker.close_unseen_gaps(at)
            tracker.close_unwanted_gaps(at)
            reader.note_unmonitored(tracker)
            if self._former_boot is not None and cluster_state.has_cluster_run(cluster.state):
                self._former_boot = None
            self._is_share_due |= cluster.node not in side[SPEAKERS:]
        self._settle(at)
        if len(hellos) > 1:
            rank = (-1 if has_crashed and side else int(source in side), len(side), -cluster.configuration.node_id)
            share = merging.Share(rank, replace(self._export(at), at=began_at))
            self._exchange = Exchange([share], pending_work=frozenset(cluster_state.list_pending_work(cluster.state)))
        self._request_save(at)

    def _correct_own_loss(self, source: str, at: int) -> None:
        """Correct this node's side of a split when it meets the peers that have gone on without it."""
        cluster, hellos = self._cluster, self._cluster.log.hellos
        if not self._former_boot_id or len(hellos) == 1:
            return
        own_boot, self._former_boot_id = (cluster.node, self._former_boot_id), ""
        if source != cluster.node:
            stored, boots = self._export(at), [(name, hello.boot_id) for name, hello in hellos.items()]
            if (corrected := hindsight.correct_own_loss(stored, cluster.state, own_boot, boots)) is not stored:
                self._resume(corrected)

    def _send_share(self, at: int, *, may_be_large: bool) -> list[ManagerOutput]:
        """Send this node's record if it is due. A large one lets actions go first, because the link may be serial."""
        exchange, log = self._exchange, self._cluster.log
        if exchange is None or exchange.is_sent or not self._is_share_due:
            return []
        if not log.is_synced:
            return []
        own = exchange.shares[0]
        parts = list(merging.split_record(own.record))
        is_busy = at - own.record.at < SHARE_DELAY_NS_MAX and cluster_state.list_pending_work(self._cluster.state)
        if sum(map(len, parts)) > SMALL_SHARE_BYTES and (is_busy or not may_be_large):
            self._request_save(at)
            return []
        exchange.is_sent = True
        return log.send_incidents(
            [entries.IncidentsShared(rank=own.rank, incidents=part, is_last=part is parts[-1]) for part in parts]
        )

    def _merge(self, messages: Sequence[entries.IncidentsShared], at: int) -> None:
        exchange = self._exchange
        if exchange is None:
            return
        own, count = exchange.shares[0], len(exchange.shares)
        for message in messages:
            if message.rank == own.rank:
                self._is_share_due &= not message.is_last
            elif (record := decode_record(message.incidents)) is not None:
                exchange.shares.append(merging.Share(message.rank, record))
        if len(exchange.shares) == count:
            return
        self._resume(merging.merge_shares(exchange.shares, own.record.at))
        if exchange.pending_work is not None:  # A stored incident may lack the end of an action that is long over.
            self._record.keep_work(exchange.pending_work)
        for fact, origin in exchange.facts:
            self._apply(fact, origin)
        self._request_save(at)

    def _settle(self, at: int) -> None:
        cluster = self._cluster
        if cluster.log.plan is None:
            return
        state, members = cluster.state, cluster.log.hellos
        self._record.settle(
            at,
            cluster_state.list_pending_work(state),
            lambda node: node in state.nodes and node not in members and stop_evidence(state.presence(node)) is None,
        )

    def _request_save(self, at: int, delay_ns: int = SAVE_DELAY_NS) -> None:
        due_at = at - self._reader.offset_ns + delay_ns
        if self._save_at is None or due_at < self._save_at:
            self._save_at = due_at

    def _save(self, at: int) -> list[ManagerOutput]:
        """Store the record, and log the incidents that have opened or closed."""
        self._save_at = self._timer_at = None
        self._settle(at)
        stored = self._export(at)
        outputs: list[ManagerOutput] = [fx.SaveIncidents(incidents=encode_record(stored))]
        logged, self._logged = self._logged, {}
        for incident in stored.incidents:
            if incident.is_planned:
                if incident.open_interruptions and not incident.has_work_in_flight and self._cluster.log.plan:
                    self._request_save(at, STALL_NS // 4)
                continue
            ended_at = incident.ended_at
            if ended_at is None and (loop_end := find_loop_end(incident.facts)) > at:
                self._request_save(loop_end)
            if incident.id not in logged or _has_reopened(incident, logged[incident.id]):
                outputs.append(notices.report_opened(incident))
                logged[incident.id] = None
            if ended_at is not None and logged[incident.id] is None:
                if 0 <= at - ended_at < SAVE_DELAY_NS // 2:  # The recovery may have a further step.
                    self._request_save(at)
                else:
                    outputs.append(notices.report_closed(incident))
                    logged[incident.id] = ended_at
            self._logged[incident.id] = logged[incident.id]
        self.version += len(outputs) > 1
        return outputs


def _has_reopened(incident: Incident, logged_end: int | None) -> bool:
    """Return whether a service has been down since the log told of the incident's end."""
    return logged_end is not None and any(gap.until is None or gap.until > logged_end for gap in incident.interruptions)
