"""Fencings that a device has confirmed and that had not happened: the node was still there, or it came back from the same boot.

The history keeps such a result with the reason `RAN_ON`; one that is true has none. So all members, and the next DC, know which device
not to trust, until it has fenced the same node in truth.

What takes a node's disks away does not say that it is off at once: the node's watchdog sees that they are gone, within a minute or so, and
resets it (`model/fencing/agents`). That it still runs then proves nothing.
"""

from __future__ import annotations

import msgspec

from quorate.core.quorum.conditions import Presence
from quorate.model.cib import Cib
from quorate.model.entries import FenceResult
from quorate.model.fencing.agents import GUARDS
from quorate.model.fencing.devices import read_devices
from quorate.model.sentences import Said, say

from .state import ReplicatedState

RAN_ON = "the device said that the node is off, and the node ran on"


def is_refuted(result: FenceResult | None) -> bool:
    return result is not None and result.confirmed and result.reason == RAN_ON


def why_of(result: FenceResult) -> Said:
    """The reason of a result, for people."""
    return say("reasons.ran-on") if is_refuted(result) else result.why


def ends_at_once(cib: Cib, device: str) -> bool:
    """Whether a node must be gone when this device has fenced it."""
    return all(each.agent not in GUARDS for each in read_devices(cib) if each.id == device)


def refute(state: ReplicatedState, node: str, boot_id: str) -> None:
    """The node is here, in a boot that a device has declared to be over."""
    for fence in reversed(state.fences.values()):
        result = fence.result
        if result is not None and result.confirmed and result.target == node and result.action != "on":
            if not result.by_hand and result.boot_id == boot_id and ends_at_once(state.cib, result.device):
                fence.result = msgspec.structs.replace(result, reason=RAN_ON, said=msgspec.UNSET)
            return


def doubted_for(state: ReplicatedState, target: str) -> dict[str, str]:
    """Devices whose word does not do for the target, and of whom they lied. A member hears what they say of it, and would contradict."""
    return {} if state.presence(target) is Presence.ONLINE else liars(state)


def liars(state: ReplicatedState) -> dict[str, str]:
    """Device -> the node that it has last declared off in vain."""
    found: dict[str, str] = {}
    for fence in state.fences.values():
        result = fence.result
        if result is None or not result.confirmed or result.void or result.by_hand or result.action == "on":
            continue
        if is_refuted(result):
            found[result.device] = result.target
        elif found.get(result.device) == result.target:
            del found[result.device]
    return found
