"""Judges a device's report of success by what is still heard of the target.

A node that is off drops out of the view. If the target stays in it, the device has reported a false success. What
follows depends on whether the target reads the replicated log.

Source: docs/decisions/0011-a-node-counts-as-fenced-when-it-is-off.md.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping

from quorate.core import events as ev
from quorate.core.quorum.conditions import Presence
from quorate.core.replication.state import ReplicatedState
from quorate.model.fencing.devices import AgentCapabilities
from quorate.model.ids import SECOND

from .jobs import FenceJob


class TargetFate(enum.Enum):
    """What has become of the target since the device reported success."""

    GONE = enum.auto()
    SELF_FENCES = enum.auto()  # It is online, and goes down when it reads that it was fenced. So the success counts.
    RESUMED = enum.auto()  # The reboot has resumed a lost guest. It keeps its services, because none has failed over.
    LOST_AGAIN = enum.auto()  # It may be off, or resumed and cut off again. The new loss needs a fencing of its own.
    RUNS_ON = enum.auto()  # It is in the view but not online, and would never read the result. So the level fails.


def judge_success(
    job: FenceJob,
    situation: ev.ClusterSituation | None,
    capabilities_by_agent: Mapping[str, AgentCapabilities],
    state: ReplicatedState,
    now: int,
    *,
    leave_view_ns: int,
    resumed_leave_view_ns: int,
) -> TargetFate | int:
    """Return the target's fate, or the time at which to judge again.

    A node that is off has left the view after `leave_view_ns`. A lost guest that is online again gets only
    `resumed_leave_view_ns`, because the status does not doubt its device until then.
    """
    is_alive = job.is_target_still_sending(situation, capabilities_by_agent, state)
    leave_deadline = job.success_reported_at + leave_view_ns
    # A node that is lost only because its manager has exited is in the view all along, and has not returned.
    job.has_returned |= is_alive and job.was_absent and job.has_left_view and bool(job.listens_until)
    if not is_alive:
        listening_deadline = job.listening_deadline(leave_deadline, state)
        if job.has_returned and listening_deadline:
            return TargetFate.LOST_AGAIN
        if now < listening_deadline:
            return max(job.listens_until, now + SECOND) if job.heard_links else job.listens_until
        return TargetFate.GONE
    is_online = state.presence(job.request.target) is Presence.ONLINE
    has_resumed = is_online and bool(job.listens_until) and job.is_for_lost_node
    if has_resumed:
        leave_deadline = job.success_reported_at + resumed_leave_view_ns
    is_certain = now >= leave_deadline or (has_resumed and job.was_out_of_view)
    if not (is_certain and situation is not None and situation.synced):
        return max(leave_deadline, now + SECOND)
    if has_resumed:
        return TargetFate.RESUMED
    return TargetFate.SELF_FENCES if is_online else TargetFate.RUNS_ON
