"""Decides whether a node may run `on` now. Unfencing opens a storage fence, so it is never done on a guess.

`plan` chooses the devices and the executor. The executor checks that choice against its own metadata, because the
requesting node may lack the agent.

Fabric fencing leaves its target running, so both halves of a split can fence each other and then unfence themselves.
Such an unfencing therefore ends by fencing the other half, its *rivals*, again. Services are stopped before an unfencing
and start after it, so only the half that finishes last can write.

Source: docs/decisions/0710-plan-from-facts-about-the-device.md.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence

from quorate.core.quorum.conditions import Presence, is_present
from quorate.core.replication.state import ReplicatedState
from quorate.model.entries import FenceRequest
from quorate.model.fencing.devices import UNKNOWN_AGENT, AgentCapabilities, FenceDevice
from quorate.model.fencing.outcomes import may_leave_node_running
from quorate.model.sentences import LocalizedText, say

from .plan import FenceLevel, FenceStep


def unfencing_obstacle(
    device: FenceDevice, target: str, executor: str, capabilities_by_agent: Mapping[str, AgentCapabilities]
) -> LocalizedText:
    """Return why the executor must not run `on` with this device, or "" if it may."""
    capabilities = capabilities_by_agent.get(device.agent, UNKNOWN_AGENT)
    if capabilities.metadata_error:
        return say("reasons.unfencing-needs-metadata", device=device.id, error=capabilities.metadata_error)
    if capabilities.unfences_on_target and executor != target:
        return say("reasons.unfencing-on-target", device=device.id, node=target)
    return ""


def must_stay_fenced(target: str, state: ReplicatedState) -> bool:
    """Return whether the cluster's unfencing of a node is outdated, because the node is lost or fenced again."""
    is_gone = state.presence(target) in (Presence.LOST, Presence.DOWN, Presence.PRESUMED_OFF)
    return is_gone or target in state.nodes_being_fenced


def is_followed_by_off(reboot: FenceRequest, state: ReplicatedState) -> bool:
    """Return whether the latest request for a reboot's target is an `off`, which the reboot's `on` must not undo."""
    requests = (fence.request for fence in reversed(state.fences.values()) if fence.request.devices)
    latest = next((request for request in requests if request.target == reboot.target), reboot)
    return latest.id != reboot.id and latest.action == "off"


def refencing_steps(
    state: ReplicatedState, levels_of: Callable[[FenceRequest], Sequence[FenceLevel]], timeout_ms: int
) -> Iterator[FenceStep]:
    """Yield the steps that repeat the fabric fencing of the absent nodes, unless this partition outnumbers them."""
    presences = {name: record.presence for name, record in state.nodes.items() if record.id}
    if 2 * sum(map(is_present, presences.values())) > len(presences):
        return
    last_fencings = {
        fence.request.target: (fence.request, fence.result)
        for fence in state.fences.values()
        if fence.result is not None and fence.result.confirmed and fence.request.action != "on"
    }
    for rival, (request, result) in last_fencings.items():
        if presences.get(rival) is not Presence.DOWN or state.boot_ids.get(rival, "") != request.boot_id:
            continue
        devices = next((level.devices for level in levels_of(request) if level.devices[-1].id == result.device), ())
        for device in filter(may_leave_node_running, devices):
            yield FenceStep(
                device=device,
                action="off",
                timeout_ms=device.action_timeout_ms("off", timeout_ms),
                tries=device.attempt_count("off"),
                delay_ms=0,
                rival=rival,
            )
