"""Decides when each recurring monitor runs next, and whether its result has changed and must be logged.

When the kernel or systemd reports that a service may have stopped, its monitor runs *early*. The outage (*gap*) may be
intentional, so a failed result may be *held* back from the log for a while; see `gaps`.

Source: Pacemaker's executor, as its users see it: a state change cancels the resource's monitors, and monitors report
changes.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.model.cib.recovery import RecoveryKind
from quorate.model.cib.status import effective_rc, is_failed_result
from quorate.model.entries import ActionCancel, ActionRequest, ActionResult, HistoryCleared
from quorate.model.ids import MILLISECOND
from quorate.model.return_codes import OP_STATUS_CANCELLED

from . import early_monitors, gaps, queue, results
from .bursts import FailureBursts
from .job_queues import TIMER_PREFIX, JobQueues
from .onset import FailureOnsetTracker
from .queue import AgentJob, RecurringMonitor, ResourceKey, ResourceQueue
from .result_log import ResultLog
from .stop_all import StopAll


class RecurringMonitors:
    """Starts, repeats and cancels the recurring monitors of one node. Their state is in the queues."""

    def __init__(
        self,
        node: str,
        job_queues: JobQueues,
        result_log: ResultLog,
        stop_all: StopAll,
        early_runs: early_monitors.EarlyMonitors,
        gap_tracker: gaps.ServiceGapTracker,
        failure_onsets: FailureOnsetTracker,
        bursts: FailureBursts,
        tolerates_timeout: Callable[[str], bool],
        predict_recovery: Callable[[ActionRequest], RecoveryKind],
        effects: fx.Effects,
    ) -> None:
        self.node = node
        self._job_queues = job_queues
        self._result_log = result_log
        self._stop_all = stop_all
        self._early_monitors = early_runs
        self._gaps = gap_tracker
        self._failure_onsets = failure_onsets
        self._bursts = bursts
        self._tolerates_timeout = tolerates_timeout
        self._predict_recovery = predict_recovery
        self._effects = effects

    def begin(self, resource_queue: ResourceQueue, request: ActionRequest, now: int) -> None:
        self._bursts.on_monitor_requested(request, now)
        monitor = RecurringMonitor(request=request, call_id=self._job_queues.last_call_id)
        previous_monitor = resource_queue.recurring_monitors.get(monitor.operation_key)
        if previous_monitor is not None:
            self._drop_recurring(resource_queue, previous_monitor)
        resource_queue.recurring_monitors[monitor.operation_key] = monitor
        if request.start_delay_ms:
            self._schedule_monitor(resource_queue, monitor, now + request.start_delay_ms * MILLISECOND)
        else:
            self._enqueue_monitor(resource_queue, monitor, now)

    def on_due(self, resource_queue: ResourceQueue, monitor: RecurringMonitor, now: int) -> None:
        if resource_queue.recurring_monitors.get(monitor.operation_key) is monitor and not monitor.has_job:
            self._enqueue_monitor(resource_queue, monitor, now)

    def cancel(self, cancel: ActionCancel) -> None:
        resource_queue = self._job_queues.by_resource.get((cancel.node, cancel.resource))
        monitor = (
            resource_queue.recurring_monitors.get((cancel.operation, cancel.interval_ms)) if resource_queue else None
        )
        if resource_queue is not None and monitor is not None:
            self._drop_recurring(resource_queue, monitor)
        self._result_log.log_result(_cancel_result(cancel, monitor))
        if resource_queue is not None:
            self._job_queues.forget_if_idle(resource_queue)

    def withdraw(self, request: ActionRequest) -> None:
        """Cancel a monitor under its own key, so that no transition waits for its first result."""
        self.cancel(
            ActionCancel(
                key=request.key,
                node=request.node,
                executor=request.executor,
                resource=request.resource,
                operation=request.operation,
                interval_ms=request.interval_ms,
            )
        )

    def repeat_soon(self, resource_queue: ResourceQueue, monitor: RecurringMonitor, now: int) -> None:
        monitor.has_job = False
        self._schedule_monitor(resource_queue, monitor, now + gaps.RETRY_NS)

    def cancel_all(self, resource_queue: ResourceQueue) -> None:
        for monitor in list(resource_queue.recurring_monitors.values()):
            self._drop_recurring(resource_queue, monitor)

    def on_history_cleared(self, cleanup: HistoryCleared, *, keeps_monitors: bool) -> None:
        """Cancel the monitors whose history was cleared, and let a cleared failure be logged again if it recurs.

        The record of a failure also goes with its fail count. That of a success stays, and logging it again would only
        abort a transition.
        """
        for resource_key, resource_queue in list(self._job_queues.by_resource.items()):
            node, resource = resource_key
            if cleanup.node not in (None, node) or not cleanup.applies_to(resource):
                continue
            for monitor in list(resource_queue.recurring_monitors.values()):
                if cleanup.operation not in (None, monitor.request.operation):
                    continue
                if cleanup.interval_ms not in (None, monitor.request.interval_ms):
                    continue
                outcome = monitor.reported_outcome
                if not keeps_monitors:
                    self._drop_recurring(resource_queue, monitor)
                elif outcome is not None and is_failed_result(outcome[0], outcome[1], monitor.request.key):
                    monitor.reported_outcome = None

    def on_service_event(self, event: ev.ServiceStopHint, now: int) -> None:
        """Run the monitors early for the services that the event says may have stopped."""
        for resource_queue in (
            []
            if self._stop_all.is_in_progress
            else list(early_monitors.affected_queues(event, self._job_queues.by_resource.values()))
        ):
            self._failure_onsets.on_event(resource_queue.resource_key, event, now)
            monitor = early_monitors.find_monitor(resource_queue)
            # "polled" means that monitoring on events is turned off for this resource
            if monitor is None or (recovery := self._predict_recovery(monitor.request)) == "polled":
                continue
            self._gaps.record_stop_hint(event, monitor, now)
            if self._gaps.can_monitor_early(monitor.request, recovery) and self._early_monitors.request_early_run(
                event, resource_queue, monitor, now
            ):
                self._schedule_monitor(resource_queue, monitor, early_monitors.next_run_time(monitor, now))

    def tolerated_timeout_outcome(
        self, resource_queue: ResourceQueue, job: AgentJob, monitor: RecurringMonitor, event: ev.AgentExited, now: int
    ) -> results.ActionOutcome | None:
        """Return the outcome to record instead of a timeout if the service is slow but still answers its clients, or
        could not be checked. Otherwise return None.
        """
        tolerated_since, monitor.tolerated_since = monitor.tolerated_since, 0
        was_active_before_timeout = (
            event.timed_out
            and not event.is_still_alive
            and monitor.last_result is not None
            and monitor.last_result[0] in results.ACTIVE_CODES
        )
        if not was_active_before_timeout:
            return None
        is_unchecked = event.is_inconclusive and not (monitor.early_check or monitor.deferred_check)
        is_alive = job.diagnosis is not None and job.diagnosis.is_service_alive
        if not (is_unchecked or is_alive and self._tolerates_timeout(resource_queue.resource_key[1])):
            return None
        if tolerated_since and now - tolerated_since > queue.TIMEOUT_TOLERANCE_NS:
            return None
        monitor.tolerated_since = tolerated_since or now
        assert monitor.last_result is not None
        is_promoted = monitor.last_result[0] in results.PROMOTED_CODES
        return results.degraded_outcome(job.request, is_promoted=is_promoted, is_unchecked=is_unchecked)

    def accept_result(
        self, job: AgentJob, monitor: RecurringMonitor, outcome: results.ActionOutcome, event: ev.AgentExited, now: int
    ) -> bool:
        """Pass a recurring monitor's result to the gap tracker. Return False if it must be held back or ignored."""
        request = monitor.request
        is_failure = is_failed_result(effective_rc(outcome[0]), outcome[1], request.key)
        is_early = (
            is_failure and monitor.early_check is not None and not event.is_still_alive and not event.is_system_shutdown
        )
        is_held = is_early and self._gaps.update_hold(
            request, outcome, self._find_recovery(request, now), event.is_recovering, now
        )
        if not early_monitors.accept_result(monitor, is_failure, event.is_system_shutdown, is_held):
            return False
        if not is_failure and self._gaps.refutes_failure(request.resource, now):
            return False
        self._gaps.record_monitor_result(request, outcome[0], is_failure, job.begun_at, now)
        return True

    def on_result(
        self,
        resource_queue: ResourceQueue,
        job: AgentJob,
        monitor: RecurringMonitor,
        outcome: results.ActionOutcome,
        now: int,
        event: ev.AgentExited | None,
    ) -> None:
        """Log the result of a recurring monitor if it has changed, and schedule the next run."""
        monitor.has_job = False
        started_at = event.started_at if event else 0
        has_come_back = self._failure_onsets.has_come_back(resource_queue.resource_key)
        if has_come_back or monitor.last_result != outcome[:2]:
            has_recovered = monitor.last_result is not None and not is_failed_result(
                outcome[0], outcome[1], job.request.key
            )
            if has_recovered:
                self._effects.report("notice", "monitor-recovered", resource=job.request.resource, node=self.node)
            changed_at = started_at or self._result_log.wall_seconds(now)
            if has_recovered or (monitor.last_result is not None and changed_at <= monitor.changed_at):
                self._renew_call_id(job, monitor)
            monitor.last_result, monitor.changed_at = outcome[:2], changed_at
        if has_come_back or monitor.reported_outcome != outcome:
            monitor.reported_outcome = outcome
            self._result_log.submit_result(job, outcome, now, event, changed_at=monitor.changed_at)
        self.schedule_next_run(resource_queue, monitor, now)

    def schedule_next_run(self, resource_queue: ResourceQueue, monitor: RecurringMonitor, now: int) -> None:
        if resource_queue.recurring_monitors.get(monitor.operation_key) is monitor:
            self._schedule_monitor(resource_queue, monitor, early_monitors.next_run_time(monitor, now))

    def _renew_call_id(self, job: AgentJob, monitor: RecurringMonitor) -> None:
        """Make this result sort after the monitor's earlier ones, whatever the wall clock says.

        The scheduler orders the results of one call by their times, and takes a later success for a recovery.
        `holdings.newest_record` reads only the call IDs.
        """
        self._job_queues.last_call_id += 1
        job.call_id = monitor.call_id = self._job_queues.last_call_id

    def _find_recovery(self, monitor: ActionRequest, now: int) -> RecoveryKind:
        """Return how the cluster would recover from a failure now. One that does not count reaches no threshold."""
        recovery = self._predict_recovery(monitor)
        is_uncounted = self._bursts.covers(monitor.resource, now)
        return "restart" if recovery == "move" and is_uncounted else recovery

    def _schedule_monitor(self, resource_queue: ResourceQueue, monitor: RecurringMonitor, at: int) -> None:
        timer_name = _monitor_timer(resource_queue.resource_key, monitor)
        self._job_queues.timers[timer_name] = (resource_queue.resource_key, monitor)
        self._effects.set_timer(timer_name, at)

    def _enqueue_monitor(self, resource_queue: ResourceQueue, monitor: RecurringMonitor, now: int) -> None:
        monitor.has_job = True
        job = AgentJob(request=monitor.request, call_id=monitor.call_id, queued_at=now, recurring_monitor=monitor)
        resource_queue.jobs.append(job)
        self._job_queues.advance(resource_queue, now)

    def _drop_recurring(self, resource_queue: ResourceQueue, monitor: RecurringMonitor) -> None:
        resource_queue.recurring_monitors.pop(monitor.operation_key, None)
        self._gaps.end_hold(resource_queue.resource_key[1])
        self._job_queues.drop_timer(_monitor_timer(resource_queue.resource_key, monitor))
        resource_queue.jobs = deque(job for job in resource_queue.jobs if job.recurring_monitor is not monitor)
        current_job = resource_queue.current_job
        if current_job is not None and current_job.recurring_monitor is monitor and not current_job.is_abandoned:
            current_job.is_abandoned = True
            self._effects.append(fx.KillAgent(key=current_job.run_key))


def _monitor_timer(resource_key: ResourceKey, monitor: RecurringMonitor) -> str:
    operation, interval_ms = monitor.operation_key
    return f"{TIMER_PREFIX}{resource_key[0]}:{resource_key[1]}:{operation}:{interval_ms}"


def _cancel_result(cancel: ActionCancel, monitor: RecurringMonitor | None) -> ActionResult:
    request = monitor.request if monitor else None
    return ActionResult(
        key=cancel.key,
        node=cancel.node,
        executor=cancel.executor,
        resource=cancel.resource,
        agent_class=request.agent_class if request else "",
        provider=request.provider if request else None,
        agent=request.agent if request else "",
        operation=cancel.operation,
        interval_ms=cancel.interval_ms,
        rc=0,
        status=OP_STATUS_CANCELLED,
        call_id=monitor.call_id if monitor else -1,
        reason="",
    )
