"""Heals the harmless services of this node.

While such a service is stopped after a failure, the node probes it. If somebody has started it, or when the back-off
ends, the node clears its own history of the service, as `crm resource refresh` would. The cluster then probes it, and
starts it if necessary. The node also publishes which services are down or keep crashing (`model/cib/healing`).

Each decision is derived again from the status section, so a lost entry or a new manager only delays it.

Source: docs/decisions/0631-harmless-services-heal.md.
"""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.effects import ManagerOutput
from quorate.core.executor.interface import ExecutorForHealer
from quorate.core.executor.results import ACTIVE_CODES
from quorate.core.parts import ClusterEventContext, ManagerPart
from quorate.core.scheduler.conditions import find_conditions
from quorate.model import entries
from quorate.model.cib import status
from quorate.model.cib.healing import (
    HEALING_ATTRIBUTE_PREFIX,
    HealingMark,
    ServiceCondition,
    healing_mark,
    placement_mark,
)
from quorate.model.cib.overlap import cached_overlap_declarations
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.return_codes import OCF_NOT_INSTALLED, OCF_NOT_RUNNING, OCF_REFUSED, OP_STATUS_COMPLETE

from .cluster import ClusterView
from .provisional_changes import is_cluster_without_data

HEALING_TIMER = "healing"
CHECK_INTERVAL_NS = 500 * MILLISECOND
URGENT_CHECK_NS = 100 * MILLISECOND  # This applies while an address may be waiting for the verdict.
PROBE_INTERVAL_NS = SECOND  # With the check that reads the result, this stays below keepalived's usual 2 s.
RESTART_GRACE_NS = SECOND  # A restart in place that is quicker than this moves no address.
RETRY_PAUSES_S = (2, 4, 8, 16, 30)  # The last pause repeats.
UNSTABLE_CRASHES = 3
STABLE_NS = 30 * SECOND  # A service that has run for this long begins its back-off and its count of crashes again.
FAIL_COUNT_LIFETIME_NS = 600 * SECOND  # This is for failures that ban nothing. It is long, so that people see them.


class Recovery(msgspec.Struct, kw_only=True):
    """What the node remembers of a service that has failed or is stopping. Times are in ns."""

    failed_at: int
    down_since: int | None = None
    running_since: int | None = None
    banned_since: int | None = None
    banned_at_wall: int = 0
    was_banned: bool = False  # It was banned, and has not run here since.
    was_seen_stopped: bool = False  # A probe has found it stopped since its last failure.
    probed_at: int = 0
    retry_count: int = 0
    crash_count: int = 0

    def pause_s(self, condition: ServiceCondition) -> int:
        """Return how long the ban lasts. It is long if another node has the service, or if it may still be stopping."""
        is_long = condition.runs_elsewhere or (condition.has_failed_stop and not self.was_seen_stopped)
        return RETRY_PAUSES_S[-1 if is_long else min(self.retry_count, len(RETRY_PAUSES_S) - 1)]


class Healer(ManagerPart):
    """Expires the failures of this node's harmless services. It sets no timer while all of them are well."""

    EVENTS = (ev.EntryApplied, ev.ClusterSituation, ev.ServiceStopHint, ev.AgentExited)
    TIMERS = (HEALING_TIMER,)

    def __init__(self, cluster: ClusterView, executor: ExecutorForHealer) -> None:
        self._cluster, self._executor = cluster, executor
        self._effects = fx.Effects()
        self._recoveries: dict[str, Recovery] = {}  # Each check drops those of resources that are not configured.
        self._conditions: dict[str, ServiceCondition] | None = None  # None if they must be read again.
        self._check_at: int | None = None

    def handle(self, event: ev.RoutedEvent, moment: ClusterEventContext) -> Sequence[ManagerOutput]:
        now = moment.now
        match event:
            case ev.EntryApplied():
                self._on_applied(event, now)
            case ev.ServiceStopHint():
                self._on_suspected(event.name, now)
            case ev.AgentExited() if event.rc:
                for name in self._executor.take_polled_outages():
                    self._on_suspected(name, now)
            case ev.ClusterSituation():
                self._on_cluster_changed(now)
            case ev.TimerFired():
                self._check_at = None
                if self._cluster.log.is_synced:  # Otherwise the next situation sets the timer again.
                    self._check_services(moment)
            case _:
                pass
        return self._effects.take()

    @property
    def _is_enabled(self) -> bool:
        return self._cluster.replica is not None

    def _looks_after(self, resource: str) -> bool:
        return cached_overlap_declarations(self._cluster.state.cib).is_harmless(resource) and self._is_enabled

    def _on_suspected(self, name: str, now: int) -> None:
        if self._looks_after(name):
            self._recoveries.setdefault(name, Recovery(failed_at=now))
            self._check_by(now + CHECK_INTERVAL_NS)

    def _on_applied(self, event: ev.EntryApplied, now: int) -> None:
        entry = event.entry
        match entry:
            case entries.ActionRequest() | entries.ActionResult() if self._looks_after(entry.resource):
                self._conditions = None
                if entry.node == self._cluster.node:
                    self._on_own_action(entry, now)
                if (recovery := self._recoveries.get(entry.resource)) is not None:
                    self._check_by(now + (URGENT_CHECK_NS if _is_long_down(recovery, now) else CHECK_INTERVAL_NS))
            case entries.HistoryCleared(fences=False) if entry.node in (None, self._cluster.node):
                if entry.request_id and not entry.exact:  # An administrator says that the cause is gone.
                    for name in filter(entry.applies_to, self._recoveries):
                        self._recoveries[name] = Recovery(failed_at=now)
                        self._check_by(now)
                self._on_cluster_changed(now)
            case entries.Change() if event.changed:
                self._on_cluster_changed(now)
            case entries.AttributeUpdate(name="standby" | "maintenance"):
                self._on_cluster_changed(now)
            case _:
                pass

    def _on_own_action(self, entry: entries.ActionRequest | entries.ActionResult, now: int) -> None:
        has_failed = isinstance(entry, entries.ActionResult) and _is_failure(entry)
        if not has_failed and entry.operation != "stop":
            return
        recovery = self._recoveries.setdefault(entry.resource, Recovery(failed_at=now))
        recovery.down_since, recovery.running_since = recovery.down_since or now, None
        if has_failed:
            recovery.failed_at, recovery.was_seen_stopped = now, False
            recovery.crash_count += entry.interval_ms > 0

    def _on_cluster_changed(self, now: int) -> None:
        self._conditions = None
        has_services = bool(cached_overlap_declarations(self._cluster.state.cib).harmless_ids)
        if self._recoveries or (has_services and self._is_enabled and self._cluster.log.is_synced):
            self._check_by(now + CHECK_INTERVAL_NS)

    def _check_by(self, at: int) -> None:
        if self._check_at is None or at < self._check_at:
            self._check_at = at
            self._effects.set_timer(HEALING_TIMER, at)

    def _check_services(self, moment: ClusterEventContext) -> None:
        now, cib, node = moment.now, moment.state.cib, self._cluster.node
        attributes = status.transient_attributes(cib, node)
        self._adopt_failures(attributes, now)
        if self._recoveries and self._conditions is None:
            self._conditions = find_conditions(cib, node, moment.wall) if self._is_enabled else {}
        for name, recovery in list(self._recoveries.items()):
            condition = (self._conditions or {}).get(name)
            mark = None if condition is None else self._check_service(name, recovery, condition, moment)
            attribute, value = HEALING_ATTRIBUTE_PREFIX + name, None if mark is None else mark.value
            if attributes.get(attribute) != value:
                self._effects.log(entries.AttributeUpdate(request_id="", node=node, name=attribute, value=value))
                self._check_by(now + CHECK_INTERVAL_NS)
            elif condition is None or (mark is None and self._check_at is None):
                del self._recoveries[name]

    def _adopt_failures(self, attributes: dict[str, str], now: int) -> None:
        """Track the failures that an earlier manager has left, or that happened while the service could not heal."""
        names = [
            key.removeprefix(HEALING_ATTRIBUTE_PREFIX) for key in attributes if key.startswith(HEALING_ATTRIBUTE_PREFIX)
        ]
        failed_names = [
            key.removeprefix("fail-count-").partition("#")[0] for key in attributes if key.startswith("fail-count-")
        ]
        state = status.find_node_state(self._cluster.state.cib, self._cluster.node)
        if state is not None and self._conditions is None:  # A failed probe has no fail count.
            failed_names += [
                record.get("id", "").removesuffix("_last_failure_0")
                for record in state.iter("lrm_rsc_op")
                if record.get("id", "").endswith("_last_failure_0") and record.get("rc-code") != "0"
            ]
        for name in (*names, *filter(self._looks_after, failed_names)):
            self._recoveries.setdefault(
                name, Recovery(failed_at=now, was_banned=healing_mark(attributes, name) is not None)
            )

    def _check_service(
        self, name: str, recovery: Recovery, condition: ServiceCondition, moment: ClusterEventContext
    ) -> HealingMark | None:
        """Do what is due for the service, set the timer if more will be, and return the mark that it should have."""
        now = moment.now
        self._track(recovery, condition, moment)
        if condition.may_heal and condition.has_failures:
            self._heal(name, recovery, condition, now)
        retry_at = 0 if recovery.banned_since is None else recovery.banned_at_wall + recovery.pause_s(condition)
        if not condition.is_cloned:
            return HealingMark(is_down=True, retry_at=retry_at) if recovery.was_banned else None
        if self._executor.has_early_monitor(name) or not (recovery.down_since is None or _is_long_down(recovery, now)):
            self._check_by(now + URGENT_CHECK_NS)
        if (
            recovery.was_banned
            or _is_long_down(recovery, now)
            or self._executor.is_seen_down(name, now - RESTART_GRACE_NS)
        ):
            return HealingMark(is_down=True, retry_at=retry_at)
        if recovery.crash_count >= UNSTABLE_CRASHES:
            return HealingMark(is_down=False)
        attributes = status.transient_attributes(moment.state.cib, self._cluster.node)
        if recovery.crash_count and placement_mark(attributes, name) is not None:
            return HealingMark(is_down=False, may_keep_address=True)  # A failback might lead into the next crash.
        return None

    def _track(self, recovery: Recovery, condition: ServiceCondition, moment: ClusterEventContext) -> None:
        now = moment.now
        if not (condition.is_banned and condition.may_heal):
            recovery.banned_since = None
        elif recovery.banned_since is None and condition.is_at_rest:
            recovery.banned_since, recovery.banned_at_wall, recovery.was_banned = now, moment.wall, True
        if condition.is_running:
            recovery.down_since, recovery.running_since, recovery.was_banned = (
                None,
                recovery.running_since or now,
                False,
            )
            if now >= recovery.running_since + STABLE_NS:
                recovery.retry_count = recovery.crash_count = 0
            elif recovery.retry_count or recovery.crash_count:
                self._check_by(recovery.running_since + STABLE_NS)
        elif not condition.is_changing and not (condition.has_failures and condition.is_wanted):
            recovery.down_since = None  # It was stopped on purpose.

    def _heal(self, name: str, recovery: Recovery, condition: ServiceCondition, now: int) -> None:
        if not condition.is_banned:
            if now >= recovery.failed_at + FAIL_COUNT_LIFETIME_NS:
                recovery.failed_at = now
                self._clear(name, "failures-expired", failures_only=True)
            self._check_by(recovery.failed_at + FAIL_COUNT_LIFETIME_NS)
        if not condition.is_at_rest or not (
            condition.is_banned or condition.is_wanted and not condition.runs_elsewhere
        ):
            return
        self._check_by(now + CHECK_INTERVAL_NS)
        rc = self._executor.last_probe_code(name)
        recovery.was_seen_stopped |= rc == OCF_NOT_RUNNING
        if _has_come_back(recovery, condition, rc):
            self._clear(name, "service-came-back")
        elif _is_retry_due(recovery, condition, rc, now) and not self._risks_fencing(condition, rc):
            recovery.retry_count, recovery.banned_since = recovery.retry_count + 1, None
            self._clear(name, "failures-expired")
        elif now >= recovery.probed_at + PROBE_INTERVAL_NS:
            recovery.probed_at = now
            self._effects += self._executor.probe_service(name, now)

    def _risks_fencing(self, condition: ServiceCondition, rc: int | None) -> bool:
        """Return whether a retry could end in a failed probe and a failed stop, which would fence a node with data."""
        is_probe_failing = rc != OCF_NOT_RUNNING and rc not in ACTIVE_CODES
        return condition.has_failed_stop and is_probe_failing and not is_cluster_without_data(self._cluster)

    def _clear(self, name: str, report_code: str, *, failures_only: bool = False) -> None:
        self._effects.report("notice", report_code, resource=name)
        self._effects.log(
            entries.HistoryCleared(
                request_id="", node=self._cluster.node, resource=name, failures_only=failures_only, exact=True
            )
        )


def _is_failure(result: entries.ActionResult) -> bool:
    is_success = result.status == OP_STATUS_COMPLETE and result.rc in ACTIVE_CODES  # A probe does not expect that.
    return not is_success and result.rc != OCF_REFUSED and status.is_failed_result(result.rc, result.status, result.key)


def _is_long_down(recovery: Recovery, now: int) -> bool:
    return recovery.down_since is not None and now >= recovery.down_since + RESTART_GRACE_NS


def _has_come_back(recovery: Recovery, condition: ServiceCondition, rc: int | None) -> bool:
    """Return whether somebody has started the service, and the cluster can use it. A failed stop may have left it."""
    is_new = rc in ACTIVE_CODES and (recovery.was_seen_stopped or not condition.has_failed_stop)
    return is_new and condition.is_wanted and not condition.runs_elsewhere


def _is_retry_due(recovery: Recovery, condition: ServiceCondition, rc: int | None, now: int) -> bool:
    if recovery.banned_since is None or now < recovery.banned_since + recovery.pause_s(condition) * SECOND:
        return False
    if condition.would_disturb:
        return False
    if condition.runs_elsewhere or not (condition.is_wanted or condition.has_failed_stop):
        return rc == OCF_NOT_RUNNING  # Otherwise the cluster would stop this copy, or even the one that serves.
    return rc != OCF_NOT_INSTALLED
