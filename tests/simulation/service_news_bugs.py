"""Mutants of the code that handles service notifications. `service_news` must catch each of them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from quorate.core import events as ev
from quorate.core.executor import early_monitors
from quorate.core.executor.monitors import RecurringMonitors
from quorate.core.executor.queue import AgentJob, RecurringMonitor
from quorate.model.ids import SECOND


def _event_is_the_judge(self: RecurringMonitors, event: ev.ServiceStopHint, now: int) -> None:
    """Report a failure on the notification alone, without running an agent."""
    for instance in list(early_monitors.affected_queues(event, self._job_queues.by_resource.values())):
        for monitor in list(instance.recurring_monitors.values()):
            if instance.current_job is None and monitor.reported_outcome != (7, 0, ""):
                monitor.reported_outcome = (7, 0, "")
                self._job_queues.last_call_id += 1
                self._result_log.submit_result(
                    AgentJob(request=monitor.request, call_id=self._job_queues.last_call_id, queued_at=now),
                    (7, 0, ""),
                    now,
                )


def _counts_at_shutdown(monitor: RecurringMonitor, has_failed: bool, system_stops: bool, is_held: bool) -> bool:
    return _counts(monitor, has_failed, False, is_held)


def _puts_off_the_next(monitor: RecurringMonitor, now: int) -> int:
    """Postpone the recurring monitor until a full interval after an event-triggered one."""
    if monitor.early_check is None:
        monitor.due_at = 0
    return _next_at(monitor, now)


_counts, _next_at = early_monitors.accept_result, early_monitors.next_run_time
# name -> (object to patch, attribute, replacement)
BUGS: Mapping[str, tuple[Any, str, Any]] = {
    "event-is-the-judge": (RecurringMonitors, "on_service_event", _event_is_the_judge),
    "supervisor-not-awaited": (early_monitors, "SUPERVISED_PAUSES_NS", ()),
    "storm-of-monitors": (early_monitors, "MIN_INTERVAL_NS", 0),
    "no-limit-a-minute": (early_monitors, "MINUTE_NS", SECOND),
    "start-does-not-settle": (early_monitors, "SETTLE_TIME_NS", 0),
    "shutdown-is-a-failure": (early_monitors, "accept_result", _counts_at_shutdown),
    "event-puts-off-the-next": (early_monitors, "next_run_time", _puts_off_the_next),
    "events-begin-nothing": (RecurringMonitors, "on_service_event", lambda self, event, now: None),
}


@contextmanager
def planted(name: str) -> Iterator[None]:
    owner, attribute, replacement = BUGS[name]
    original = getattr(owner, attribute)
    setattr(owner, attribute, replacement)
    try:
        yield
    finally:
        setattr(owner, attribute, original)
