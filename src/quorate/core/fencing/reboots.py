"""Decides whether a single trusted device gets one `reboot`, as in Pacemaker, or `off` and then `on`.

The device of a guest may resume a suspended one when it switches it on. The result of such a reboot therefore waits for
the `on`, and then for as long as the guest would need to be heard again.

Source: docs/decisions/0011-a-node-counts-as-fenced-when-it-is-off.md.
"""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from quorate.core.quorum.conditions import Presence
from quorate.core.replication.state import ReplicatedState
from quorate.model.cib.machine_kinds import PHYSICAL, machine_kind_of
from quorate.model.cib.status import find_node_state
from quorate.model.cib.status_marks import is_never_seen
from quorate.model.entries import FenceRequest
from quorate.model.fencing.machines import is_hypervisor_device, switches_physical_power
from quorate.model.fencing.outcomes import is_power_device
from quorate.model.settings.token_beyond_pace import pace_ms

from .device_times import is_passive
from .plan import FenceStep, RebootSplit


def choose_reboot_split(target: str, state: ReplicatedState, *, is_target_verified: bool) -> RebootSplit:
    """Return which devices get `off` and `on`. The `on` of a member waits until it has left the view.

    `is_target_verified` says that the device is known to control the node. The BMC of a dead, replaced machine
    would confirm every `off`, but no `reboot`.
    """
    if state.presence(target) is Presence.ONLINE and state.record(target).id:
        return RebootSplit.IF_POSSIBLE if _has_failed_since_boot(target, state) else RebootSplit.IF_EQUIVALENT
    return RebootSplit.IF_EQUIVALENT if is_target_verified else RebootSplit.NEVER


def _has_failed_since_boot(target: str, state: ReplicatedState) -> bool:
    """Return whether an agent has only failed there. A quick return of the node would block the failover again."""
    node_state = find_node_state(state.cib, target)
    return node_state is not None and any(map(is_never_seen, node_state.iterfind("lrm/lrm_resources/lrm_resource")))


def mark_resuming_steps(steps: Sequence[FenceStep], request: FenceRequest, state: ReplicatedState) -> list[FenceStep]:
    """Return the steps with `may_resume` set. Only a known boot of a member can be recognized."""
    is_known = request.action == "reboot" and bool(request.boot_id and state.record(request.target).id)

    def may_resume(step: FenceStep) -> bool:
        device = step.device
        return (
            step.action != "off"
            and device.action_name(step.action) != "off"
            and is_power_device(device)
            and not is_passive(device)
            and not switches_physical_power(device, state.cib, request.target)
            and (is_hypervisor_device(device) or machine_kind_of(state.cib, request.target) != PHYSICAL)
        )

    return [msgspec.structs.replace(step, may_resume=is_known and may_resume(step)) for step in steps]


def resumption_notice_ms(token_ms: int, engine: str) -> int:
    """Return how long it takes to hear a guest that has resumed. Corosync needs two pings, each a quarter of a token."""
    pace = pace_ms(token_ms)
    return max(2 * pace, token_ms // 2 + pace) if engine == "corosync" else 2 * pace
