"""Tracks refuted fencings: a device reported success, but the node was still running or rejoined with the same boot id.

The fence history keeps such a result with the reason `STILL_RUNNING_REASON`; a genuine success has no reason. The
result is obsolete instead of confirmed if a lost node was back before the cluster relied on it. All members, and the
next DC, therefore know which device to distrust. The device is trusted again once it has really fenced the same node.

Fabric devices are an exception. They cut a node off from its storage or network and leave it running
(`model/fencing/agents`), so a node that still runs does not refute them.
"""

from __future__ import annotations

import msgspec

from quorate.core import effects as fx
from quorate.core.quorum.conditions import Presence
from quorate.model.cib import Cib
from quorate.model.entries import FenceResult
from quorate.model.fencing.agents import is_fabric_device
from quorate.model.fencing.configuration import read_devices
from quorate.model.fencing.devices import UNKNOWN_AGENT
from quorate.model.fencing.outcomes import FenceOutcome
from quorate.model.sentences import LocalizedText, say
from quorate.model.state.fencings import STILL_RUNNING_REASON as STILL_RUNNING_REASON

from .state import ReplicatedState


def is_refuted(result: FenceResult | None) -> bool:
    return result is not None and result.confirmed and result.reason == STILL_RUNNING_REASON


def proven_outcome(result: FenceResult | None) -> FenceOutcome:
    """Return what a result proves about its target. That is unknown if the result names no outcome."""
    if result is None or not result.confirmed or result.action == "on" or is_refuted(result):
        return FenceOutcome.NO_EFFECT
    if result.by_hand:
        return FenceOutcome.OFF
    return next((outcome for outcome in FenceOutcome if outcome.value == result.outcome), FenceOutcome.UNKNOWN)


def result_reason(result: FenceResult) -> LocalizedText:
    """Return the reason of a fencing result as a message for the operator."""
    return say("reasons.ran-on") if is_refuted(result) else result.why


def is_refutable(cib: Cib, device: str) -> bool:
    """Return whether a node that still runs contradicts this device's success. That does not mean that the success
    proves the node off (`model/fencing/outcomes`).
    """
    return not any(is_fabric_device(configured) for configured in read_devices(cib) if configured.id == device)


def presumed_device(cib: Cib, node: str) -> str:
    """Return the device that fenced a running node which lacks the result: its fabric device, if it has one."""
    devices = (device for device in read_devices(cib) if not device.excludes_node(node, UNKNOWN_AGENT))
    return next((device.id for device in devices if is_fabric_device(device)), "a device")


def own_fencing_report(cib: Cib, device: str, executor: str) -> fx.Report:
    """Return the report of a running node that learns that it was fenced, and goes down."""
    fields = {"device": device, "executor": executor}
    if not is_refutable(cib, device):
        return fx.Report(severity="critical", code="fenced-from-storage", fields=fields)
    remedy = "the node goes down by itself; test the device: it confirmed what did not happen"
    return fx.Report(severity="critical", code="fenced-and-alive", fields=fields | {"remedy": remedy})


def refute_fencing(state: ReplicatedState, node: str, boot_id: str) -> None:
    """Mark the node's latest confirmed fencing as refuted, if the node is back with the same boot id and so was never
    off.

    Manual confirmations and fabric devices are never refuted.
    """
    for fence in reversed(state.fences.values()):
        result = fence.result
        if result is not None and result.confirmed and result.target == node and result.action != "on":
            if not result.by_hand and result.boot_id == boot_id and is_refutable(state.cib, result.device):
                fence.result = msgspec.structs.replace(
                    result, reason=STILL_RUNNING_REASON, localized_reason=msgspec.UNSET
                )
            return


def distrusted_devices_for(state: ReplicatedState, target: str) -> dict[str, str]:
    """Return the devices that cannot be trusted to fence `target`, in the format of `refuted_devices`.

    The result is empty if the target is online. An online target receives the report of its own fencing, and would
    refute a false one.
    """
    return {} if state.presence(target) is Presence.ONLINE else refuted_devices(state)


def refuted_devices(state: ReplicatedState) -> dict[str, str]:
    """Return a map from each distrusted device to the last node that it falsely reported as off."""
    devices: dict[str, str] = {}
    for fence in state.fences.values():
        result = fence.result
        if result is None or result.by_hand or result.action == "on":
            continue
        if result.reason == STILL_RUNNING_REASON:
            devices[result.device] = result.target
        elif result.confirmed and not result.is_obsolete and devices.get(result.device) == result.target:
            del devices[result.device]
    # Earlier releases have marked the results of fabric devices too.
    return {device: node for device, node in devices.items() if is_refutable(state.cib, device)}
