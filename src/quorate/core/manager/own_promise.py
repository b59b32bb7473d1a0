"""Changes this node's self-fencing promise safely: other nodes must never rely on more than this node enforces.

A node promises that it runs no services once it has had no answer from a majority of the votes for `off_ms` (0 promises
nothing). The other nodes wait that long before they fail over. The *feeder*, a separate process, enforces the promise
with the watchdog. The node *states* its promise in the replicated log. Until it does, the promise is *assumed* from
the cluster options.

A change of the options cannot simply take effect. If `off_ms` grows from 10 s to 60 s and the node is cut off before
the others know, they start its services after 10 s while it still runs them. So the order matters (rules 5 and 6 of
docs/decisions/0500-self-fencing-promises.md):
- A stronger promise, such as a shorter `off_ms`, is enforced and written to disk before it is stated.
- A weaker promise is stated first, and takes effect only when a majority of the votes has *recorded* it. A node records
  it on disk. An arbiter (an external tie-breaker with votes) cannot store promises. It confirms a new *lineage*
  instead, which is a version number of the cluster's state (see `promise_records`).

The code therefore distinguishes three promises:
- The *desired* promise is the one that the options ask for.
- The *owed* promise is the one on which other nodes may still rely.
- The *requested* promise is the stronger of those two. The feeder is asked to enforce it.

One promise *covers* another if it is at least as strong.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.arbitration.interface import ArbitrationForOwnPromise
from quorate.core.effects import ManagerOutput
from quorate.core.parts import ClusterEventContext, ManagerPart
from quorate.core.promises.choice import desired_promise
from quorate.model import entries
from quorate.model.engine import group
from quorate.model.engine.absences import CHANGE_GRACE_NS
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.self_fencing.promises import NOTHING, Promise, describe_promise, strongest
from quorate.model.words import in_words

from .cluster import ClusterForOwnPromise
from .promise_records import PromiseRecordsForOwnPromise
from .settings.interface import SettingsView

RETRY_TIMER = "promise-retry"
RETRY_NS = 200 * MILLISECOND  # the delay before a statement that the log has lost is sent again
_LEFT_SERVING, _OTHERS_SHUT_DOWN = Promise(reason="left-serving"), Promise(reason="others-shut-down")


class OwnPromiseView(Protocol):
    """What other parts may read of `OwnPromise`."""

    @property
    def requested_promise(self) -> Promise: ...
    def is_bound(self) -> bool: ...


class OwnPromiseForDeparture(OwnPromiseView, Protocol):
    """A promise is withdrawn or relaxed before a planned stop could reset this node."""

    is_leaving_with_services: bool

    def withdraw(self, now: int) -> list[fx.Effect]: ...
    def withdraw_for_quorum_loss(self, now: int) -> list[ManagerOutput]: ...
    def spare_when_idle(self, now: int) -> list[ManagerOutput]: ...


class OwnPromise(ManagerPart):
    """Decides which promise binds this node, and which one the feeder must enforce."""

    EVENTS = (ev.FeederReported, ev.EntryApplied, ev.EntryLost, ev.QueueDrained, group.ViewChanged, group.EngineDied)
    TIMERS = (RETRY_TIMER,)

    def __init__(
        self,
        cluster: ClusterForOwnPromise,
        records: PromiseRecordsForOwnPromise,
        arbitration: ArbitrationForOwnPromise,
        settings: SettingsView,
    ) -> None:
        self._cluster = cluster
        self._records = records
        self._arbitration = arbitration
        self._settings = settings
        self._desired_promise = NOTHING
        # The cache of `_choose_promises`: its key, the desired promise, and the assumed promise.
        self._choice_cache: tuple[tuple[object, ...], Promise, Promise] = (
            (),
            NOTHING,
            NOTHING,
        )
        # the last statement in this view (an agreed membership)
        self._statement: entries.PromiseStated | None = None
        self._is_statement_sent = self._is_statement_applied = False
        self._serial = 0
        self._retry_at = 0
        # the node is about to leave with running services, so it asks to promise nothing
        self.is_leaving_with_services = False
        # How the promise is weakened in this view, because leaving nodes are about to take quorum with them.
        self._is_spared_when_idle = self._is_withdrawn = False

    @property
    def requested_promise(self) -> Promise:
        """The promise that the feeder is to enforce."""
        return strongest(self._desired_promise, self._cluster.promises.binding_promise)

    def handle(self, event: ev.RoutedEvent, moment: ClusterEventContext) -> Sequence[ManagerOutput]:
        match event:
            case ev.FeederReported():
                self._cluster.feeder_report = event.report
            case group.ViewChanged() | group.EngineDied():
                self._statement = None
                # A leaving node's engine outlives its manager, and Corosync counts its vote until then.
                if not isinstance(event, group.ViewChanged) or not self._has_leaving_engine(event.view):
                    self._is_spared_when_idle = self._is_withdrawn = False
            case ev.EntryApplied(is_own=True) if event.entry == self._statement:
                self._is_statement_applied = True
            case ev.EntryLost() if event.entry == self._statement:
                self._is_statement_sent, self._retry_at = False, moment.now + RETRY_NS
                return [fx.SetTimer(name=RETRY_TIMER, at=self._retry_at)]
            case ev.QueueDrained() if self._cluster.situation.synced and self._records.is_in_use:
                return self._advance(moment.now)
        return ()

    def _has_leaving_engine(self, view: group.View) -> bool:
        """Return whether the new view still has the engine of a member that was let go and has now left."""
        cluster = self._cluster
        leaving_ids = {cluster.state.record(name).id for name in cluster.situation.needed_leaving_nodes}
        return any(node_id in view.nodes and node_id not in view.members for node_id in leaving_ids)

    def is_bound(self) -> bool:
        """Return whether a later partition could still rely on this node's promise if the node left now with running
        services.
        """
        return self._cluster.promises.binding_promise.off_ms > 0

    def spare_when_idle(self, now: int) -> list[ManagerOutput]:
        """Ask not to be reset without a service, because quorum is about to end."""
        was_spared, self._is_spared_when_idle = self._is_spared_when_idle, True
        return [] if was_spared else self._advance(now)

    def withdraw_for_quorum_loss(self, now: int) -> list[ManagerOutput]:
        """Ask to promise nothing, because quorum is about to end. The next view with quorum restores the promise."""
        was_withdrawn, self._is_withdrawn = self._is_withdrawn, True
        return [] if was_withdrawn else self._advance(now)

    def withdraw(self, now: int) -> list[fx.Effect]:
        """Drop this node's promise, because it leaves with running services. The other nodes infer that from its
        departure.
        """
        if not self._records.is_in_use:
            return []
        table = self._cluster.promises
        table.binding_promise, table.is_stated, self._desired_promise = _LEFT_SERVING, False, NOTHING
        return self._records.save(now)

    def _advance(self, now: int) -> list[ManagerOutput]:
        """Update the promise that binds this node, save it, and send a pending statement."""
        cluster, table = self._cluster, self._cluster.promises
        record = table.records.get(cluster.node)
        outputs: list[ManagerOutput] = []
        if record is None or (cluster.state.record(cluster.node).leaving and not self.is_leaving_with_services):
            return outputs
        previous_promise = table.binding_promise
        # The members may remember a promise that this node stated and then lost with its disk. It is still binding.
        if not record.is_assumed and not (table.is_stated and table.binding_promise.covers(record.promise)):
            table.binding_promise, table.is_stated = strongest(table.binding_promise, record.promise), True
        elif not table.is_stated:
            self._desired_promise = NOTHING
            if record.promise.covers(table.binding_promise) or self._is_configuration_known_to_majority(now):
                table.binding_promise = record.promise
            elif cluster.situation.rights.quorate:
                outputs += self._records.open_lineage(cluster.situation.online, now)
        outputs += self._step_towards_desired_promise(now) if cluster.situation.rights.quorate else []
        has_any_promise = (
            any(self._records.promise_of(name).off_ms for name in cluster.situation.online)
            or table.binding_promise.off_ms > 0
        )
        self._arbitration.set_renewal_interval(
            (SECOND if len(cluster.situation.online) == 1 else SECOND // 2) if has_any_promise else 0
        )
        if table.binding_promise != previous_promise and (previous_promise.off_ms or table.binding_promise.off_ms):
            fields = {
                "promise": in_words(describe_promise(table.binding_promise)),
                "off_ms": str(table.binding_promise.off_ms),
                "reason": table.binding_promise.reason,
            }
            outputs.append(fx.Report(severity="notice", code="promise-changed", fields=fields))
        return [*self._records.save(now), *outputs, *self._send_statement(now)]

    def _is_configuration_known_to_majority(self, now: int) -> bool:
        """Return whether every later quorate partition will know the current options. This node's assumed promise is
        derived from them.
        """
        replica = self._cluster.log
        storing_nodes = [name for name in self._cluster.situation.online if name not in replica.disk_problems]
        return replica.is_configuration_committed and self._records.is_known_to_majority(storing_nodes, now)

    def _step_towards_desired_promise(self, now: int) -> list[ManagerOutput]:
        """Take the next step towards the promise that the options ask for."""
        cluster, table = self._cluster, self._cluster.promises
        desired_value, assumed_value = self._choose_promises(now)
        # An assumed promise is withdrawn like any other: by a statement that a majority records.
        is_assumed = self._wants_assumed_promise() and desired_value not in (_LEFT_SERVING, _OTHERS_SHUT_DOWN)
        if is_assumed and not table.is_stated:
            return []
        self._desired_promise = assumed_value if is_assumed else desired_value
        promise = assumed_value if is_assumed else self._enforceable_promise(desired_value)
        if promise is None:
            return []
        record, statement = table.records[cluster.node], self._statement
        is_done = (record.promise, record.is_assumed, table.binding_promise, table.is_stated) == (
            promise,
            is_assumed,
            promise,
            not is_assumed,
        )
        if is_done and (statement is None or self._is_statement_applied):
            return []
        if statement is None or (statement.promise, statement.is_assumed) != (promise, is_assumed):
            table.binding_promise, table.is_stated = strongest(promise, table.binding_promise), True
            self._serial += 1
            self._statement = entries.PromiseStated(
                node=cluster.node, promise=promise, is_assumed=is_assumed, serial=self._serial
            )
            self._is_statement_sent = self._is_statement_applied = False
        elif self._is_statement_applied and self._records.is_recorded(cluster.node, now):
            table.binding_promise, table.is_stated = promise, not is_assumed
        elif self._is_statement_applied:
            return self._records.open_lineage(cluster.situation.online, now)
        return []

    def _send_statement(self, now: int) -> list[ManagerOutput]:
        """Submit the pending statement to the log, once the promise table is on disk."""
        if self._statement is None or self._is_statement_sent or not self._records.is_durable or now < self._retry_at:
            return []
        self._is_statement_sent = True
        return [fx.SubmitEntry(entry=self._statement)]

    def _wants_assumed_promise(self) -> bool:
        """Return whether a voter is unknown, and may therefore wait only for the assumed promise.

        A node that has already stated a promise goes on doing so. One that has only withdrawn it does not.
        """
        table = self._cluster.promises
        if table.is_stated and table.binding_promise.reason not in (
            "assumed",
            _LEFT_SERVING.reason,
            _OTHERS_SHUT_DOWN.reason,
        ):
            return False
        return not self._all_voters_support_promises()

    def _all_voters_support_promises(self) -> bool:
        """Return whether every voter is known to run a release that supports promises."""
        records = self._cluster.promises.records
        return all(name in records and not records[name].is_older_release for name in self._cluster.electorate.votes)

    def _choose_promises(self, now: int) -> tuple[Promise, Promise]:
        """Return the promise that the options ask for, and the assumed one.

        While all nodes switch to another engine (the membership process), no peer can answer. The desired `off_ms` is
        then extended, so that the node does not self-fence during the switch.
        """
        cluster = self._cluster
        key = (cluster.configuration_cache_key(), self._records.version)
        if key != self._choice_cache[0]:
            desired = desired_promise(cluster.state.cib, cluster.options, cluster.timing, cluster.node)
            self._choice_cache = (key, desired, self._records.assumed_promise_of(cluster.node))
        _, desired, assumed = self._choice_cache
        if desired.off_ms and self.is_leaving_with_services:
            desired = _LEFT_SERVING
        elif desired.off_ms and self._is_withdrawn:
            desired = _OTHERS_SHUT_DOWN
        elif self._is_spared_when_idle:
            desired = msgspec.structs.replace(desired, resets_when_idle=False)
        if desired.off_ms and now < self._settings.engine_change_until:
            desired = msgspec.structs.replace(
                desired, off_ms=desired.off_ms + CHANGE_GRACE_NS // MILLISECOND, reason="engine-change"
            )
        return desired, assumed

    def _enforceable_promise(self, desired: Promise) -> Promise | None:
        """Return as much of the desired promise as the feeder can enforce, or None until the feeder has answered."""
        if not desired.off_ms:
            return desired
        report = self._cluster.feeder_report
        if report is None or report.requested != self.requested_promise:
            return None
        if not report.reset_ms and self._cluster.options.stonith_enabled:  # no watchdog is armed
            return Promise(reason="unarmed")
        if not report.enforced.off_ms:
            return None
        if report.enforced.off_ms > desired.off_ms:
            desired = msgspec.structs.replace(desired, off_ms=report.enforced.off_ms, reason="slow-watchdog")
        return msgspec.structs.replace(desired, has_watchdog=desired.has_watchdog and report.reset_ms > 0)
