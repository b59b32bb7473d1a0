"""Orders the devices of several hypervisor hosts, so that the host which runs the guest fences it.

A host on which a guest is only defined confirms its fencing too, or starts a second copy. Without a topology or
priorities, Pacemaker tries such devices in an arbitrary order. Here a host is first asked for the `status`, once:

- If it says "off", the others are asked too. If none of them says "on", all are tried in their usual order.
- Once a host has said "on", only those that say so get the command.

Source: docs/decisions/0011-a-node-counts-as-fenced-when-it-is-off.md.
"""

from __future__ import annotations

from quorate.model.cib import Cib
from quorate.model.fencing.configuration import fencing_levels, node_attributes
from quorate.model.fencing.devices import FenceDevice
from quorate.model.fencing.machines import SINGLE_HOST_AGENTS

from .jobs import FenceJob
from .plan import FenceLevel

STATUS_TIMEOUT_MS = 10_000  # A dead host delays the fencing by this much, unless `pcmk_status_timeout` is set.


def _is_host(level: FenceLevel) -> bool:
    return all(device.agent in SINGLE_HOST_AGENTS for device in level.devices)


def must_locate_guest(job: FenceJob, device: FenceDevice, cib: Cib) -> bool:
    """Return whether the device of the job's level is asked whether it runs the target, before it gets the command."""
    target = job.request.target
    if device.agent not in SINGLE_HOST_AGENTS or device.id in job.host_answers or job.request.action == "on":
        return False
    others = (other for level in job.levels[job.level_index + 1 :] if _is_host(level) for other in level.devices)
    has_answer = any(runs_guest is not None for runs_guest in job.host_answers.values())
    return (
        device.action_name("status") == "status"
        and (has_answer or any(other.priority == device.priority for other in others))
        and not fencing_levels(cib, target, node_attributes(cib, target))
    )


def apply_host_answer(job: FenceJob, device: FenceDevice, runs_guest: bool | None) -> bool:
    """Reorder the job's later levels, and return whether the device gets the command now. None stands for an error."""
    answers = job.host_answers
    answers[device.id] = runs_guest
    tried_levels, later_levels = job.levels[: job.level_index + 1], job.levels[job.level_index + 1 :]
    if runs_guest:
        job.levels = (*tried_levels, *(level for level in later_levels if level.devices[0].id not in answers))
        return True
    if True in answers.values():
        return False
    if False not in answers.values():
        return True
    position = max((index for index, level in enumerate(later_levels, 1) if _is_host(level)), default=0)
    job.levels = (*tried_levels, *later_levels[:position], tried_levels[-1], *later_levels[position:])
    return False
