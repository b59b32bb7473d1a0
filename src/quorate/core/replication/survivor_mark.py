"""Decides when a node of a pair marks on its disk that it is the last survivor.

The mark says that a device has powered off the peer, and that the two have not met since. The peer waits for this node
after its boot (`wait_for_all`), so it has done nothing that this node does not know.

The mark is stored as a number of starts, which release 0.3.0 counts down. Here any number but 0 is a mark.

Source: docs/decisions/0760-nodes-that-stay-away.md.
"""

from __future__ import annotations

from quorate.core.quorum.conditions import Presence
from quorate.core.quorum.rights import Electorate
from quorate.model.cib import Cib
from quorate.model.cib.machine_kinds import PHYSICAL, machine_kind_of
from quorate.model.entries import FenceResult
from quorate.model.fencing.configuration import possible_levels, read_devices
from quorate.model.fencing.devices import UNKNOWN_AGENT
from quorate.model.fencing.machines import switches_physical_power
from quorate.model.fencing.outcomes import FenceOutcome, device_outcome, step_action

from .refuted import is_refutable, proven_outcome
from .state import ReplicatedState

LONE_STARTS_MAX = 3


def find_waiting_peer(electorate: Electorate, node: str) -> str | None:
    """Return the other node of a pair in which only a meeting gives quorum after a boot, or None in other clusters."""
    peers = [name for name in electorate.names if name != node]
    is_plain_pair = len(peers) == 1 and electorate.former is None and not electorate.arbiter_votes
    return peers[0] if is_plain_pair and electorate.allows_dual_quorum and electorate.wait_for_all else None


def count_lone_starts(state: ReplicatedState, result: FenceResult, lone_starts: int, *, has_seen_peer: bool) -> int:
    """Return the mark after a result about the peer has been applied. `lone_starts` is the mark before it."""
    is_fenced = result.confirmed and not result.is_obsolete and result.action != "on" and not result.by_hand
    if not is_fenced or state.presence(result.target) is not Presence.DOWN:
        return lone_starts
    if not _proves_off(state.cib, result) or not is_refutable(state.cib, result.device):
        return 0
    if not has_seen_peer or not result.boot_id:
        return lone_starts
    return LONE_STARTS_MAX if _is_physical(state.cib, result) else 0


def _proves_off(cib: Cib, result: FenceResult) -> bool:
    """Return whether the fencing has left the peer off. An unknown outcome is derived from the configuration alone."""
    if (outcome := proven_outcome(result)) is not FenceOutcome.UNKNOWN:
        return outcome is FenceOutcome.OFF
    return all(
        any(
            device_outcome(device, step_action(device, result.action, len(level), UNKNOWN_AGENT), UNKNOWN_AGENT)
            is FenceOutcome.OFF
            for device in filter(None, level)
        )
        for level in possible_levels(cib, result.target, result.device, result.executor)
    )


def _is_physical(cib: Cib, result: FenceResult) -> bool:
    """Return whether the fenced peer cannot be a suspended guest. The survivor forgets the peer's kind at its own boot,
    and then takes the mark as the proof of this.
    """
    devices = (device for device in read_devices(cib) if device.id == result.device)
    is_physical = machine_kind_of(cib, result.target) == PHYSICAL
    return is_physical or any(switches_physical_power(device, cib, result.target) for device in devices)
