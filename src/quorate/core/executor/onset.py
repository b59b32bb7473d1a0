"""Finds out when and how a service's failure began (its *onset*), so that the failure can be reported with its cause.

A failed monitor only says that the service is down. Often the kernel or systemd has reported an *event* before, such as
the exit of a process or the removal of an address or a mount. This module picks the event that belongs to the failure,
and the monitor's result carries it to all nodes. Events can be false alarms, so an event is discarded if a monitor that
began after it finds the service healthy. If a failure was held back and the service returns, the successful result
carries the event instead, so that the outage is in the incident record.

This module only observes. `early_monitors` decides when a monitor runs and which of its results are logged.
"""

from __future__ import annotations

import msgspec

from quorate.core import events as ev
from quorate.model.cib import status
from quorate.model.entries import ActionRequest, ServiceEvent
from quorate.model.ids import MILLISECOND

from .queue import AgentJob, ResourceKey

# Events bring a monitor forward at most once a second. A monitor that is queued more than this long after an event was
# therefore not caused by it.
TRIGGER_WINDOW_NS = 1_500 * MILLISECOND
PENDING_MAX = 16  # per service; beyond that, a new event replaces the newest one
# The class `service` stands for a systemd unit or for an init script.
_EVENT_KIND_BY_AGENT_CLASS = {"systemd": "unit", "service": "service"}


class PendingEvent(msgspec.Struct, frozen=True):
    """An event that no successful monitor has refuted. `at` is its time in ns."""

    at: int
    hint: ev.ServiceStopHint = msgspec.field(name="news")


class FailureOnset(msgspec.Struct, frozen=True):
    """The event that preceded the first failed monitor result.

    `is_confirmed` is true if that monitor ran right after the event.
    """

    event: PendingEvent
    is_confirmed: bool
    seen_down_at: int = 0  # when the latest failed run of a recurring monitor began
    is_over: bool = False  # a recurring monitor has found the service running again


class FailureOnsetTracker:
    """Tracks the events and monitor results of each service until its failure is logged or it is started or stopped."""

    def __init__(self) -> None:
        self._pending: dict[ResourceKey, list[PendingEvent]] = {}
        self._onsets: dict[ResourceKey, FailureOnset] = {}

    def on_event(self, resource_key: ResourceKey, service_event: ev.ServiceStopHint, now: int) -> None:
        pending = self._pending.setdefault(resource_key, [])
        pending[PENDING_MAX - 1 :] = [PendingEvent(now, service_event)]

    def on_action_ended(self, resource_key: ResourceKey, job: AgentJob, *, has_failed: bool, timed_out: bool) -> None:
        """Record that an action has finished, even if its result is held back from the log."""
        operation = job.request.operation
        if operation == "notify" or (operation == "monitor" and not job.begun_at):
            return
        # After a start or a stop, or if the service had already failed, the recorded events explain no new failure.
        if operation != "monitor" or (has_failed and _has_failed_before(job)):
            self._pending.pop(resource_key, None)
            self._onsets.pop(resource_key, None)
        elif not has_failed:
            onset = self._onsets.pop(resource_key, None)
            if onset is not None and onset.seen_down_at and job.recurring_monitor is not None:
                self._onsets[resource_key] = msgspec.structs.replace(onset, is_over=True)
            if later_events := [event for event in self._pending.pop(resource_key, ()) if event.at > job.begun_at]:
                self._pending[resource_key] = later_events
        else:
            new_onset = _choose_onset(self._pending.pop(resource_key, []), job, timed_out=timed_out)
            if (onset := self._onsets.get(resource_key, new_onset)) is not None:
                seen_down_at = 0 if job.recurring_monitor is None else job.begun_at
                self._onsets[resource_key] = msgspec.structs.replace(onset, seen_down_at=seen_down_at, is_over=False)

    def has_come_back(self, resource_key: ResourceKey) -> bool:
        """Return whether a service runs again after a failure that is not in the log."""
        return resource_key in self._onsets and self._onsets[resource_key].is_over

    def take_onset_event(self, request: ActionRequest, now: int) -> ServiceEvent | None:
        """Return the event for the result of this request, and forget it."""
        onset = self._onsets.pop((request.node, request.resource), None) if request.interval_ms else None
        if onset is None:
            return None
        service_event = onset.event.hint
        kind, name = (
            (_EVENT_KIND_BY_AGENT_CLASS.get(request.agent_class, "process"), request.agent)
            if service_event.subject_kind == "service"
            else (service_event.subject_kind, service_event.name)
        )
        return ServiceEvent(
            kind=kind,
            name=name,
            age_ms=(now - onset.event.at) // MILLISECOND,
            is_confirmed=onset.is_confirmed,
            down_ms=max(0, onset.seen_down_at - onset.event.at) // MILLISECOND if onset.is_over else None,
        )


def _has_failed_before(job: AgentJob) -> bool:
    """Return whether this monitor's last accepted result was also a failure."""
    last_result = job.recurring_monitor.last_result if job.recurring_monitor is not None else None
    return last_result is not None and status.is_failed_result(
        status.effective_rc(last_result[0]), last_result[1], job.request.key
    )


def _choose_onset(pending: list[PendingEvent], job: AgentJob, *, timed_out: bool) -> FailureOnset | None:
    """Choose the event that best explains a failed monitor result, preferably the one that triggered the monitor.

    If the monitor timed out, only an event that triggered it is considered.
    """
    if timed_out:
        pending = [event for event in pending if job.queued_at - TRIGGER_WINDOW_NS <= event.at <= job.begun_at]
    trigger = next((event for event in pending if event.at >= job.queued_at - TRIGGER_WINDOW_NS), None)
    if trigger is not None:
        return FailureOnset(trigger, is_confirmed=True)
    return FailureOnset(pending[-1], is_confirmed=False) if pending else None
