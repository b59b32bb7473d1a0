"""How long a head start must be: so long that the winner's shot has worked before the other one is begun.

Both count from their own notice of the loss. So it covers what the two may differ by in noticing, and what a device needs to
switch off. That is taken from the fencings that the log still knows, by the kind of device; as long as nobody has seen one work,
a management controller's usual time is assumed, and what the device's own monitor takes on top: a slow login makes both slow.
Both sides hold the same record, so both come to the same time.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from quorate.core.replication.refuted import is_refuted
from quorate.core.replication.state import ReplicatedState
from quorate.model.cib import Cib
from quorate.model.fencing.devices import Device
from quorate.model.time import INTERVAL_MS_MAX, parse_interval_ms
from quorate.model.values import whole

NOTICE_TOKENS = 2  # after a one-way cut one side notices so much later
UNMEASURED_MS = 5_000  # what a management controller needs at most, as a rule, once it has been reached
MEASURED_SHARE, MEASURED_MORE_MS = 1.5, 500  # the next time may take longer than the longest so far, by the greater of both


def lead_ms(state: ReplicatedState, devices: Sequence[Device], token_ms: int) -> int:
    """The time by which the node that should live must be first, to be surely first."""
    return NOTICE_TOKENS * token_ms + max((shot_ms(state, device, devices) for device in devices), default=UNMEASURED_MS)


def is_measured(state: ReplicatedState, devices: Iterable[Device]) -> bool:
    """Whether each kind of device has been seen to switch a node off."""
    known = measured(state, devices)
    return all(device.agent in known for device in devices)


def shot_ms(state: ReplicatedState, device: Device, devices: Iterable[Device]) -> int:
    """The longest time that this kind of device may need from the order until the power is off."""
    known = measured(state, devices).get(device.agent)
    if known is not None:
        return max(round(known * MEASURED_SHARE), known + MEASURED_MORE_MS)
    own_delay_ms = parse_interval_ms(device.parameters.get("delay"), 0) or 0
    return UNMEASURED_MS + 2 * _login_ms(state.cib, device.id) + max(0, own_delay_ms)


def measured(state: ReplicatedState, devices: Iterable[Device]) -> dict[str, int]:
    """Agent -> the longest fencing that worked, in milliseconds. Of one that an earlier release carried out there are only whole seconds,
    and one more is assumed."""
    agents = {device.id: device.agent for device in devices}
    found: dict[str, int] = {}
    for fence in state.fences.values():
        request, result = fence.request, fence.result
        if result is None or not result.confirmed or is_refuted(result) or result.by_hand or result.void or result.action == "on":
            continue
        took_s = result.at - request.at - max(0, request.delay_ms) // 1000
        agent = agents.get(result.device)
        took_ms = result.took_ms if isinstance(result.took_ms, int) else 0
        if agent is None or not took_ms and (took_s < 0 or request.origin != result.executor):
            continue  # the target was off already, or two clocks have measured it
        found[agent] = max(found.get(agent, 0), took_ms or (took_s + 1) * 1000)
    return found


def _login_ms(cib: Cib, device: str) -> int:
    """What the device's start or monitor took when it was run last, wherever that was."""
    status = cib.section("status")
    longest = 0
    for resource in status.iter("lrm_resource") if status is not None else ():
        if resource.get("id") == device:
            for operation in resource.iterchildren("lrm_rsc_op"):
                text = operation.get("exec-time", "")
                if operation.get("operation") in ("start", "monitor") and operation.get("rc-code") == "0" and text.isdecimal():
                    longest = max(longest, min(whole(text), INTERVAL_MS_MAX))
    return longest
