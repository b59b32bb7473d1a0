"""Decides whether a single trusted device gets one `reboot`, as in Pacemaker, or `off` and then `on`.

Source: docs/decisions/0011-a-node-counts-as-fenced-when-it-is-off.md.
"""

from __future__ import annotations

from quorate.core.quorum.conditions import Presence
from quorate.core.replication.state import ReplicatedState
from quorate.model.cib.status import find_node_state
from quorate.model.cib.status_marks import is_never_seen
from quorate.model.storage.dlm import FENCE_PROGRAM as DLM_CLIENT

from .jobs import CONTROLLER_CLIENT
from .plan import RebootSplit


def choose_reboot_split(target: str, state: ReplicatedState) -> RebootSplit:
    """Return which devices get `off` and `on`. The `on` of a member waits until it has left the view."""
    if state.presence(target) is Presence.ONLINE and state.record(target).id:
        return RebootSplit.IF_POSSIBLE if _has_failed_since_boot(target, state) else RebootSplit.IF_EQUIVALENT
    return RebootSplit.NEVER if _may_be_replaced(target, state) else RebootSplit.IF_EQUIVALENT


def _has_failed_since_boot(target: str, state: ReplicatedState) -> bool:
    """Return whether an agent has only failed there. A quick return of the node would block the failover again."""
    node_state = find_node_state(state.cib, target)
    return node_state is not None and any(map(is_never_seen, node_state.iterfind("lrm/lrm_resources/lrm_resource")))


def _may_be_replaced(target: str, state: ReplicatedState) -> bool:
    """Return whether the node has returned from a failure, and no operator has tested its fencing since.

    It may now run on another machine. The BMC of the dead one would confirm every `off`, but no `reboot`.
    """
    for fence in reversed(state.fences.values()):
        request, result = fence.request, fence.result
        is_earlier_boot = request.target == target and state.boot_ids.get(target, "") not in ("", request.boot_id)
        if is_earlier_boot and result is not None and result.confirmed and request.action != "on":
            return result.by_hand or request.client in (CONTROLLER_CLIENT, DLM_CLIENT)
    return False
