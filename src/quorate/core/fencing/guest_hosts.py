"""Orders the devices of several hypervisor hosts, so that the host which runs the guest fences it.

A host on which a guest is only defined confirms its fencing too, or starts a second copy. Without a topology or
priorities, Pacemaker tries such devices in an arbitrary order. Here each but the last is first asked for the `status`.

Source: docs/decisions/0011-a-node-counts-as-fenced-when-it-is-off.md.
"""

from __future__ import annotations

from quorate.model.cib import Cib
from quorate.model.fencing.configuration import fencing_levels, node_attributes
from quorate.model.fencing.devices import FenceDevice
from quorate.model.fencing.machines import SINGLE_HOST_AGENTS

from .jobs import FenceJob
from .plan import FenceLevel


def _is_host(level: FenceLevel) -> bool:
    return all(device.agent in SINGLE_HOST_AGENTS for device in level.devices)


def must_locate_guest(job: FenceJob, device: FenceDevice, cib: Cib) -> bool:
    """Return whether the device of the job's level is asked whether it runs the target, before it gets the command."""
    target = job.request.target
    if device.agent not in SINGLE_HOST_AGENTS or device.id in job.asked_hosts or job.request.action == "on":
        return False
    others = (other for level in job.levels[job.level_index + 1 :] if _is_host(level) for other in level.devices)
    return (
        device.action_name("status") == "status"
        and any(other.id not in job.asked_hosts and other.priority == device.priority for other in others)
        and not fencing_levels(cib, target, node_attributes(cib, target))
    )


def levels_after_answer(job: FenceJob, *, runs_guest: bool) -> tuple[FenceLevel, ...]:
    """Return the job's levels without the other hosts, or else with the current one again behind them."""
    tried_levels, later_levels = job.levels[: job.level_index + 1], job.levels[job.level_index + 1 :]
    if runs_guest:
        return (*tried_levels, *(level for level in later_levels if not _is_host(level)))
    position = max(index for index, level in enumerate(later_levels, 1) if _is_host(level))
    return (*tried_levels, *later_levels[:position], tried_levels[-1], *later_levels[position:])
