"""Decides whether a node may run `on` now. Unfencing opens a storage fence, so it is never done on a guess.

`plan` chooses the devices and the executor. The executor checks that choice against its own metadata, because the
requesting node may lack the agent, or run an earlier release.

Source: docs/decisions/0710-plan-from-facts-about-the-device.md.
"""

from __future__ import annotations

from collections.abc import Mapping

from quorate.core.quorum.conditions import Presence
from quorate.core.replication.state import ReplicatedState
from quorate.model.entries import FenceRequest
from quorate.model.fencing.devices import UNKNOWN_AGENT, AgentCapabilities, FenceDevice
from quorate.model.sentences import LocalizedText, say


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
    return next((request.action for request in requests if request.target == reboot.target), "") == "off"
