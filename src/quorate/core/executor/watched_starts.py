"""Turns the death of a systemd unit right after its start into a failure of that start.

The start's success is logged at once, so that a healthy service delays nothing. The driver keeps watching the unit, and
sends a second `AgentExited` with its verdict. Until then no failed monitor counts, because the start's `on-fail` must
apply, and not the monitor's.

The reasons are in docs/decisions/0970.
"""

from __future__ import annotations

import msgspec

from quorate.core import events as ev
from quorate.model.cib.crash_loops import WATCH_START_META
from quorate.model.entries import LEAVES_MONITORS, ActionRequest, ServiceEvent
from quorate.model.ids import SECOND

from .queue import AgentJob, ResourceKey, ResourceQueue

STALE_MONITORS_NS = 5 * SECOND  # A monitor that is requested this soon after the failure was planned before it.


def can_be_watched(request: ActionRequest) -> bool:
    is_unit_start = request.operation == "start" and request.agent_class in ("systemd", "service")
    return is_unit_start and request.meta.get("on_fail", "").lower() not in ("ignore", "nothing")


def with_watch(request: ActionRequest) -> ActionRequest:
    return msgspec.structs.replace(request, meta=request.meta | {WATCH_START_META: "true"})


def describe_death(start: ActionRequest) -> ServiceEvent:
    """Return the event that marks a result as a late start failure."""
    return ServiceEvent(kind="unit", name=start.agent, age_ms=0, is_confirmed=True)


class WatchedStarts:
    """The starts whose verdict is still to come, and those that have failed late and are not recovered yet."""

    def __init__(self) -> None:
        self.jobs: dict[ResourceKey, AgentJob] = {}
        self._failed_at: dict[ResourceKey, int] = {}

    def begin(self, queue: ResourceQueue, start: AgentJob) -> None:
        if all(job.request.operation in LEAVES_MONITORS for job in queue.jobs):
            self.jobs[queue.resource_key] = start

    def forget(self, resource_key: ResourceKey) -> None:
        """Ignore the verdict, because the cluster is changing the resource's state."""
        self.jobs.pop(resource_key, None)
        self._failed_at.pop(resource_key, None)

    def take_failed_job(self, verdict: ev.AgentExited, now: int) -> AgentJob | None:
        """End the watch that the event belongs to, and return its start if the unit has died."""
        resource_key = next((key for key, job in self.jobs.items() if job.run_key == verdict.key), None)
        if resource_key is None:
            return None
        job = self.jobs.pop(resource_key)
        if not verdict.rc or verdict.killed:
            return None
        self._failed_at[resource_key] = now
        return job

    def has_just_failed(self, resource_key: ResourceKey, now: int) -> bool:
        return resource_key in self._failed_at and now < self._failed_at[resource_key] + STALE_MONITORS_NS
