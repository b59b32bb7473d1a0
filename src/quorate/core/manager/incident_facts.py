"""Turns the manager's events into the facts of the incident record."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from msgspec.structs import replace

from quorate.core import events as ev
from quorate.core.arbitration.own_carrier import CarrierView
from quorate.core.fencing.watchdog_fencing import WATCHDOG_DEVICE
from quorate.core.incidents.availability import AvailabilityTracker
from quorate.core.incidents.bounds import clean_fact
from quorate.core.incidents.changes import ConfigurationText, describe_changes, describe_update_step
from quorate.core.incidents.cluster_state import is_found_stopped
from quorate.core.incidents.configuration import LiveConfiguration
from quorate.core.incidents.entries import facts_of_entry, with_verdict
from quorate.core.incidents.losses import LossReader
from quorate.core.incidents.results import is_recorded
from quorate.core.quorum.conditions import Presence
from quorate.model import entries
from quorate.model.addresses.reports import TROUBLE_ATTRIBUTE_PREFIX
from quorate.model.agents.results import result_message
from quorate.model.cib import status
from quorate.model.cib.handovers import is_reloading
from quorate.model.cib.holdings import HOLDING_ATTRIBUTE, numeric_attribute
from quorate.model.cib.update_marks import UPDATE_SET_ID
from quorate.model.engine import group
from quorate.model.ids import MILLISECOND, SECOND, SELF_FENCING_DEVICE
from quorate.model.incidents import Fact, FactKind, primitive_name
from quorate.model.incidents.crashes import is_crash
from quorate.model.return_codes import (
    OCF_NOT_RUNNING,
    OP_STATUS_CANCELLED,
)
from quorate.model.sentences import say
from quorate.model.state import link_faults

from .cluster import ClusterView

PROBE_WINDOW_NS = 300 * SECOND  # A probe this soon after a manager's exit is taken to be its successor's.
LATE_RESULT_NS = 1100 * MILLISECOND  # A result has only whole seconds, so a shorter delay may be none.
_NODE_STOPPED_KINDS = (FactKind.FENCED, FactKind.CONFIRMED_OFF, FactKind.WAIT_EXPIRED)


def find_result_origin(result: entries.ActionResult) -> str:
    """Return the origin of a result's fact. The executor knows it before the result is in the log."""
    return f"{result.key} {result.call_id} {result.rc} {result.changed_at}"


def list_result_facts(at: int, result: entries.ActionResult) -> list[Fact]:
    """Return the facts of a result, unless the action did not run or a probe found no software on the node."""
    return [clean_fact(fact) for fact in facts_of_entry(at, result)] if is_recorded(result) else []


class LiveFactReader:
    """The counterpart of a recording's `FactReader`. It has the replicated state at hand, and need not rebuild it."""

    def __init__(self, cluster: ClusterView) -> None:
        self._cluster = cluster
        self.configuration = LiveConfiguration(cluster.state)
        self.losses = LossReader()
        self.offset_ns = 0  # This is the wall-clock time minus BOOTTIME.
        self.companions: dict[str, int] = {}  # The incarnations of the managers that were in the last view and since.
        self._watched: dict[int, bool] = {}  # The nodes that can be lost, each with whether it is a member.
        self._boot_ids: dict[str, str] = {}
        self._seen_at: dict[str, int] = {}  # By node: the BOOTTIME at which its manager was last known to work.
        self._configuration_text = ConfigurationText()
        # For each instance whose monitors have stopped for maintenance: the BOOTTIME at which it was last checked.
        self._checked_at: dict[tuple[str, str], int] = {}

    def lose_sight(self, now: int) -> None:
        """Note that this node's own daemons have exited. If peers are missing afterwards, that is not their loss."""
        self._seen_at = {
            name: now if node_id in self._watched else self._seen_at.get(name, now)
            for name, node_id, _ in self._cluster.configuration.nodes
        }
        self._watched, self.companions = {}, {}

    def list_losses(self, event: group.ViewChanged, carrier: CarrierView, epoch: int, now: int) -> Iterator[Fact]:
        """Yield the losses that have ended the view with this epoch."""
        cluster, view = self._cluster, event.view
        if cluster.configuration.node_id not in view.members:
            self.lose_sight(now)
        self.losses.local_node, self.losses.token_ns = cluster.node, cluster.configuration.token_ms * MILLISECOND
        stayed = set(map(cluster.configuration.name_of, view.transitional))
        self.companions = {name: number for name, number in self.companions.items() if name in stayed}
        name_of, promised = cluster.configuration.name_of, cluster.promises.records.get(cluster.node)
        side = replace(self.losses.describe_side(view, name_of, carrier, now), epoch=epoch)
        if len(side.nodes) == 1 and promised is not None and promised.promise.has_watchdog:
            side = replace(side, has_watchdog=True)
        for node_id, was_member in list(self._watched.items()):
            name = cluster.configuration.name_of(node_id)
            record = cluster.state.nodes.get(name)
            if record is None or record.leaving or record.presence in (Presence.LEFT, Presence.LEFT_WITH_SERVICES):
                del self._watched[node_id]
                continue
            if node_id in (view.members if was_member else view.nodes):
                if record.presence is Presence.DOWN and was_member:  # The reboot of a fenced node is no news.
                    del self._watched[node_id]
                continue
            del self._watched[node_id]
            if node_id in view.nodes:
                self._watched[node_id] = False
            fact = self.losses.describe_loss(event, node_id, name_of, now + self.offset_ns, now, side)
            self._seen_at[name] = self.losses.replaced_after.get(name, fact.last_healthy_at - self.offset_ns)
            is_alive = fact.is_alive or is_reloading(cluster.state.cib, name)
            if record.presence is not Presence.DOWN:  # The silence of a fenced node is no news.
                yield clean_fact(replace(fact, boot_id=record.boot_id, is_alive=is_alive))

    def list_unseen_losses(self, at: int, began_at: int, lost_boots: Mapping[str, str]) -> list[Fact]:
        """Return the losses of the nodes that have rebooted without being missed. Call it before `list_returns`."""
        losses = (
            self.losses.describe_unseen_loss(name, self._boot_ids[name], began_at, began_at - self.offset_ns)
            for name, hello in sorted(self._cluster.log.hellos.items())
            if self._watched.get(hello.node_id)
            or (name in lost_boots and (hello.node_id in self._watched or name in self.losses.replaced_after))
            if self._boot_ids.get(name, hello.boot_id) != hello.boot_id
        )
        return [] if self._has_missed_work() else [replace(loss, at=at) for loss in losses]

    def list_unseen_probes(self, at: int, tracker: AvailabilityTracker) -> list[Fact]:
        """Return the probes with which nodes have found their services stopped while they were apart from this one."""
        probe = Fact(at=at, kind=FactKind.MONITOR_RESULT, operation="monitor", rc=OCF_NOT_RUNNING)
        return [
            self._date_probe(replace(probe, resource=placement.resource, node=placement.node), tracker)
            for placement in (() if self._has_missed_work() else sorted(tracker.list_placements()))
            if is_found_stopped(self._cluster.state, placement)
        ]

    def _has_missed_work(self) -> bool:
        """Return whether the cluster has gone on without this node. Then the others tell what has happened."""
        hellos = self._cluster.log.hellos
        own = hellos.get(self._cluster.node)
        return own is None or any(hello.position.lineage > own.position.lineage for hello in hellos.values())

    def list_returns(self, at: int, source: str, lost_boots: Mapping[str, str]) -> list[Fact]:
        """Begin a view whose state came from `source`, and return the facts of the nodes that are back."""
        cluster, hellos, facts = self._cluster, self._cluster.log.hellos, []
        for name, hello in sorted(hellos.items()):
            has_rebooted = (self._boot_ids.get(name) or lost_boots.get(name, "")) not in ("", hello.boot_id)
            if source in self.companions:
                is_new = self.companions.get(name) != hello.incarnation
            else:
                is_new = name == cluster.node != source or (has_rebooted and not self._has_missed_work())
            if is_new or name in lost_boots:
                seen_at = self._seen_at[name] + self.offset_ns if name in self._seen_at else at
                facts.append(
                    Fact(
                        at=at,
                        kind=FactKind.NODE_REJOINED,
                        node=name,
                        has_rebooted=has_rebooted,
                        last_healthy_at=seen_at,
                    )
                )
            self._watched[hello.node_id], self._boot_ids[name] = True, hello.boot_id
            self.losses.replaced_after.pop(name, None)
        for element in cluster.state.cib.status.iterfind(f"node_state[@{HOLDING_ATTRIBUTE}]"):  # Its services ran on.
            self._boot_ids.setdefault(element.get("uname", ""), element.get(HOLDING_ATTRIBUTE, ""))
        self.companions = {name: hello.incarnation for name, hello in hellos.items()}
        self._note_configuration()
        return facts

    def list_entry_facts(self, event: ev.EntryApplied, at: int, tracker: AvailabilityTracker) -> list[Fact]:
        entry = event.entry
        match entry:
            case entries.ActionResult():
                facts = list_result_facts(at, entry) if event.changed else []
                facts = [self._date_late_stop(fact, entry) for fact in facts]
                facts = [self._date_probe(self._date_late_failure(fact, entry), tracker) for fact in facts]
                facts = [self._date_unmonitored(fact, tracker) for fact in facts]
                self._note_check(entry, at, tracker)
                return facts
            case entries.Change():
                return self._list_change_facts(entry, at) if event.changed else []
            case entries.AttributeUpdate(name=link_faults.ATTRIBUTE):
                self.losses.mtu_history.on_attribute(entry.node, entry.value)
            case entries.AttributeUpdate() if not entry.name.startswith(TROUBLE_ATTRIBUTE_PREFIX):
                cib = self._cluster.state.cib
                # A private attribute is not in the status, and must not reach a disk.
                if (
                    entry.private
                    or not event.changed
                    or status.get_attribute(cib, entry.node, entry.name) != entry.value
                ):
                    return []
            case entries.FenceResult() if entry.is_obsolete or event.message:
                return []
            case entries.PeerLeaseExpired() if not entry.boot_id:  # The node has not been up since the cluster started.
                if all(placement.node != entry.node for placement in tracker.list_placements()):
                    return []
            case entries.PeerLeaseExpired(cause=entries.MAINTENANCE_CAUSE):
                if self._cluster.state.presence(entry.node) is Presence.PRESUMED_OFF:  # as beside an older member
                    entry = replace(entry, cause="stonith-disabled")
        facts = [self._name_failed_check(self._date_report(fact), tracker) for fact in facts_of_entry(at, entry)]
        return [self._date_stop(clean_fact(fact), tracker) for fact in facts]

    def _name_failed_check(self, fact: Fact, tracker: AvailabilityTracker) -> Fact:
        """Add the holder's failed checks to a check's bare result, on which the cluster acts before the verdict comes."""
        if isinstance(update := fact.change, entries.AttributeUpdate) and update.value in ("0", "1"):
            for address, node, trouble in self.configuration.list_failing_nodes(update.name, update.node):
                if tracker.is_running(address, node):
                    return with_verdict(fact, node, trouble)
        return fact

    def _list_change_facts(self, change: entries.Change, at: int) -> list[Fact]:
        facts, cluster, before = [Fact(at=at, kind=FactKind.CONFIGURATION)], self._cluster, self._configuration_text
        self._note_configuration()
        if before != self._configuration_text:
            names = {str(node_id): name for name, node_id, _ in cluster.configuration.nodes}
            for fact in facts_of_entry(at, change, names):
                changes = describe_changes(before, cluster.state.cib) if fact.kind is FactKind.COMMAND else ()
                facts.append(clean_fact(replace(fact, changes=changes)))
            is_update = UPDATE_SET_ID.encode() in (change.xml or b"")
            if is_update and (changes := describe_update_step(before, cluster.state.cib)):
                facts.append(Fact(at=at, kind=FactKind.COMMAND, actor="quorate update", changes=changes))
        return facts

    def _note_configuration(self) -> None:
        self._configuration_text = ConfigurationText(self._cluster.state.cib.configuration_text())
        self.configuration.forget()

    def note_unmonitored(self, tracker: AvailabilityTracker) -> None:
        """Find the instances in maintenance. If this manager did not see it begin, their latest action counts."""
        known, self._checked_at = self._checked_at, {}
        for placement in tracker.list_placements():
            resource, node = instance = placement.resource, placement.node
            history = status.find_history(self._cluster.state.cib, node, resource)
            if history is None or any(
                record.get("interval", "0") != "0" and "_last_" not in record.get("id", "") for record in history
            ):
                continue
            if self.configuration.is_in_maintenance(primitive_name(resource), node):
                ran_at = max((numeric_attribute(record, "last-rc-change") for record in history), default=0)
                if ran_at > 0:
                    self._checked_at[instance] = known.get(instance, ran_at * SECOND - self.offset_ns)

    def _note_check(self, result: entries.ActionResult, at: int, tracker: AvailabilityTracker) -> None:
        instance, is_cancelled = (result.resource, result.node), result.status == OP_STATUS_CANCELLED
        was_unmonitored = self._checked_at.pop(instance, None) is not None
        if (is_cancelled or was_unmonitored) and tracker.is_running(*instance):
            if self.configuration.is_in_maintenance(primitive_name(result.resource), result.node):
                self._checked_at[instance] = at - self.offset_ns - result.interval_ms * MILLISECOND

    def _date_unmonitored(self, fact: Fact, tracker: AvailabilityTracker) -> Fact:
        """Extend the range of a failure over the maintenance before it."""
        checked_at = self._checked_at.get((fact.resource, fact.node))
        is_down = is_crash(fact) or fact.rc == OCF_NOT_RUNNING
        if checked_at is None or not is_down or not tracker.is_running(fact.resource, fact.node):
            return fact
        checked_at += self.offset_ns
        why = fact.reason or result_message(fact.rc, 0)
        message = say("reasons.unmonitored", why=why, seconds=max(0, fact.at - checked_at) // SECOND)
        return replace(fact, reason_message=message, last_healthy_at=fact.last_healthy_at if fact.onset else checked_at)

    def _date_late_failure(self, fact: Fact, result: entries.ActionResult) -> Fact:
        """Widen the range of a failure whose result was held up by a pause or a blackout, which lasts at most a token.

        The sender's clock may just be slow, so the failure itself is not moved.
        """
        delay_ns = fact.at - result.changed_at * SECOND - fact.duration_ns
        if fact.kind is not FactKind.ACTION_FAILED or not fact.last_healthy_at or delay_ns < LATE_RESULT_NS:
            return fact
        token_ns = self._cluster.configuration.token_ms * MILLISECOND
        return replace(fact, last_healthy_at=fact.last_healthy_at - min(delay_ns, token_ns))

    def _date_late_stop(self, fact: Fact, result: entries.ActionResult) -> Fact:
        """Widen the range of a stop that a node ran by itself, and could not report until it had a view again."""
        if fact.operation not in ("stop", "demote"):
            return fact
        # The sender's clock may be slow, but the stop came after the node was last in sight.
        began_at = max(result.changed_at * SECOND, self._seen_at.get(fact.node, 0) + self.offset_ns)
        is_late = fact.at - fact.duration_ns - began_at >= LATE_RESULT_NS
        return replace(fact, last_healthy_at=began_at) if is_late else fact

    def _date_report(self, fact: Fact) -> Fact:
        """Add when all was last known to be well, if a node reports a failed check, a stopped service or a dead port."""
        if not isinstance(update := fact.change, entries.AttributeUpdate) or update.value is None:
            return fact
        delay_ms = self.configuration.detection_ms(update.name, update.value, self._cluster.configuration.token_ms)
        return replace(fact, last_healthy_at=fact.at - delay_ms * MILLISECOND) if delay_ms else fact

    def _date_probe(self, fact: Fact, tracker: AvailabilityTracker) -> Fact:
        """Add when a service that a probe finds stopped was last monitored."""
        if fact.rc != OCF_NOT_RUNNING or fact.interval_ns or not tracker.is_running(fact.resource, fact.node):
            return fact
        seen_at = self._seen_at.get(fact.node, -self.offset_ns) + self.offset_ns
        watched_until = seen_at if fact.at - seen_at < PROBE_WINDOW_NS else fact.at
        interval_ms = self.configuration.monitor_interval_ms(primitive_name(fact.resource))
        return replace(fact, last_healthy_at=watched_until - interval_ms * MILLISECOND) if interval_ms else fact

    def _date_stop(self, fact: Fact, tracker: AvailabilityTracker) -> Fact:
        """Add when a node that now counts as stopped was last known to be up, unless it was lost and found off."""
        if fact.kind not in _NODE_STOPPED_KINDS:
            return fact
        cluster = self._cluster
        is_timed = fact.duration_ns or fact.actor in (WATCHDOG_DEVICE, SELF_FENCING_DEVICE)
        if not is_timed and all(placement.node != fact.node for placement in tracker.list_placements()):
            return fact
        is_heard = fact.node in map(cluster.configuration.name_of, self._watched)
        if is_heard or fact.node not in self._seen_at:
            unnoticed_ns = fact.duration_ns or cluster.configuration.token_ms * MILLISECOND
            return replace(fact, last_healthy_at=fact.at - unnoticed_ns)
        return replace(fact, last_healthy_at=self._seen_at[fact.node] + self.offset_ns)
