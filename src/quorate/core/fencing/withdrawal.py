"""Decides when the agent that still waits for its device is killed, because the lost node has rejoined.

The job is then *withdrawn*. Its command may be under way, so it goes through two phases:

1. The request stays open for as long as the device may need, or until the target is lost. Then it is obsolete.
2. Once a power-off would have been noticed, the job switches on what the killed agent may have left off. It leaves that
   to a later fencing if there is one.

Source: docs/decisions/0975-a-waiting-command-is-withdrawn.md.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from quorate.core import events as ev
from quorate.core.quorum.conditions import Presence, is_present
from quorate.core.replication.state import ReplicatedState
from quorate.model.cib.status import find_node_state
from quorate.model.fencing.agents import WITNESS_AGENT
from quorate.model.fencing.devices import UNKNOWN_AGENT, AgentCapabilities
from quorate.model.fencing.outcomes import is_power_device
from quorate.model.ids import MILLISECOND, SECOND

from .device_times import is_passive, power_off_time
from .jobs import FenceJob
from .plan import FenceStep

REQUEST_WAIT_NS = 5 * SECOND  # A partition that may fence has requested that within this time of a loss.


def is_unwanted(job: FenceJob, state: ReplicatedState) -> bool:
    """Return whether the job's agent is to be killed. Call this only while the members are synchronized.

    A level that has switched one of its devices is finished, and so is the work of a device that leaves the node
    running: half of either would stay unnoticed.
    """
    if not job.agent_key or job.checked_device or job.is_withdrawn or job.has_acted or not job.is_for_lost_node:
        return False
    step, target = job.steps[job.step_index], job.request.target
    device = step.device
    return (
        step.is_essential
        and state.presence(target) is Presence.ONLINE
        # The command of a witness outlives its agent.
        and (is_passive(device) or (is_power_device(device) and device.agent != WITNESS_AGENT))
        and not _has_failed_stop(state, target)
    )


def _has_failed_stop(state: ReplicatedState, node: str) -> bool:
    node_state = find_node_state(state.cib, node)
    stops = () if node_state is None else node_state.iterfind("lrm/*/lrm_resource/lrm_rsc_op[@operation='stop']")
    return any(stop.get("rc-code") != "0" and stop.get("op-status") != "-1" for stop in stops)


def command_lifetime_ns(job: FenceJob, state: ReplicatedState) -> int:
    """Return for how long after the agent's exit its command may still take effect."""
    device = job.steps[job.step_index].device
    return 0 if is_passive(device) else power_off_time(state.cib, device).bound_ms() * MILLISECOND


def has_lost_target(job: FenceJob, state: ReplicatedState) -> bool:
    target = job.request.target
    return not is_present(state.presence(target)) or state.boot_ids.get(target) != job.rejoined_boot_id


def power_on_steps(
    job: FenceJob, state: ReplicatedState, capabilities_by_agent: Mapping[str, AgentCapabilities]
) -> list[FenceStep]:
    """Return the steps of the second phase.

    A node with two power supplies survives the loss of one, so it gets that back even if it is not lost.
    """
    request, step = job.request, job.steps[job.step_index]
    if (presence := state.presence(request.target)) is Presence.LOST:
        is_needed = request.action == "reboot"
    else:
        is_needed = _has_second_supply(job) and presence is not Presence.DOWN
    if not is_needed or not step.device.restores_power(capabilities_by_agent.get(step.device.agent, UNKNOWN_AGENT)):
        return []
    timeout_ms = step.device.action_timeout_ms("on", step.timeout_ms)
    return [msgspec.structs.replace(step, action="on", timeout_ms=timeout_ms, delay_ms=0, is_essential=False)]


def _has_second_supply(job: FenceJob) -> bool:
    return sum(not is_passive(device) for device in job.levels[job.level_index].devices) > 1


def may_undo_unseen_fencing(job: FenceJob, situation: ev.ClusterSituation | None) -> bool:
    """Return whether the `on` of a withdrawn job could keep the target alive through another partition's fencing.

    Between the `off` of one supply and that of the other, it would let a node that never lost power count as fenced.
    A single supply is switched on in any partition, because the killed agent may have cost this one its quorum.
    """
    may_fence = situation is not None and situation.rights.may_fence
    return bool(job.command_expires_at) and not may_fence and _has_second_supply(job)


def yields_to_later_fencing(job: FenceJob, state: ReplicatedState) -> bool:
    """Return whether the `on` of a withdrawn job must be dropped, because it could undo the `off` of another request."""
    requests = (fence.request for fence in state.fences.values() if fence.is_open)
    return bool(job.command_expires_at) and any(
        request.id != job.request.id and request.target == job.request.target and request.action != "on"
        for request in requests
    )


def stranded_supplies(job: FenceJob, *, includes_current: bool = False) -> list[str]:
    """Return the devices that have switched off one of several power supplies, if the level has `off` steps left.

    A node survives that, so nothing else would show that it depends on its other supply from then on.
    """
    supply_steps = [
        (index, step)
        for index, step in enumerate(job.steps)
        if step.action == "off" and not step.rival and is_power_device(step.device) and not is_passive(step.device)
    ]
    if len(supply_steps) < 2 or supply_steps[-1][0] < job.step_index:
        return []
    return [step.device.id for index, step in supply_steps if index < job.step_index + includes_current]
