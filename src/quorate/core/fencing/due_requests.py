"""Helpers for fencing requests that are needed but are not in the cluster's replicated log yet.

They decide whether one request makes another unnecessary, and how long to wait before a retry. They also build the
result for `stonith_admin --confirm`, by which an operator confirms that a node is off.
"""

from __future__ import annotations

import msgspec

from quorate.core.quorum.conditions import Presence, is_present
from quorate.core.replication.refuted import is_refuted
from quorate.core.replication.state import FenceState, ReplicatedState
from quorate.model import entries
from quorate.model.cib.remotes import remote_nodes
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages import protocol
from quorate.model.sentences import LocalizedText, say
from quorate.model.state.fencings import MANUAL_DEVICE
from quorate.model.words import in_words

BACKOFF_NS_MAX = 60 * SECOND
# A device may reset its node and still report a failure. So every so many failures, a server gets the time to boot.
BOOT_PAUSE_FAILURES, BOOT_PAUSE_NS = 30, 600 * SECOND
LOST_RETRY_NS = 200 * MILLISECOND  # The delay before resubmitting an entry that the log lost.
POSTPONED_RETRY_NS = SECOND  # The delay before asking again an executor that still waits for the target.
# The target and its required state: "on", "down" (rebooted or off) or "off" (stays off).
RequiredState = tuple[str, str]


class PendingFenceRequest(msgspec.Struct, frozen=True, kw_only=True):
    """A fencing that is needed but has not been requested in the log yet."""

    target: str
    action: str
    # The target's boot id when the need arose. A different boot id makes the fencing unnecessary.
    boot_id: str
    cause: LocalizedText
    client: str
    delay_ms: int
    timeout_ms: int
    not_before: int = 0
    by_operator: bool = False
    id: str = ""
    is_for_dlm: bool = False

    @property
    def required_state(self) -> RequiredState:
        return required_state_of(self.target, self.action, self.by_operator)

    def satisfies(self, required_state: RequiredState) -> bool:
        return action_satisfies(self.target, self.action, required_state)


def required_state_of(target: str, action: str, by_operator: bool) -> RequiredState:
    """Return the state that a request requires of its target.

    The cluster only needs the node to have been down, by reboot or by power-off. An operator who requests "off" needs
    it to stay off.
    """
    if action == "on":
        return target, "on"
    return target, "off" if by_operator and action == "off" else "down"


def action_satisfies(target: str, action: str, required_state: RequiredState) -> bool:
    """Return whether a fencing with this target and action satisfies `required_state`."""
    return target == required_state[0] and required_state[1] in {"on": ("on",), "off": ("down", "off")}.get(
        action, ("down",)
    )


def find_open_fence(required_state: RequiredState, state: ReplicatedState) -> FenceState | None:
    """Return an open request that brings its target into the required state, or None."""
    for fence in state.fences.values():
        request = fence.request
        if not fence.is_open or not action_satisfies(request.target, request.action, required_state):
            continue
        if required_state[1] == "on" or state.boot_ids.get(request.target, "") == request.boot_id:
            return fence
    return None


def backoff_ns(failures: int) -> int:
    """Return the delay before the next fencing attempt: 1 s after the first failure, doubled with each further one, up
    to a minute, apart from the pauses for a boot.
    """
    if failures and not failures % BOOT_PAUSE_FAILURES:
        return BOOT_PAUSE_NS
    return min(BACKOFF_NS_MAX, SECOND << min(failures - 1, 10)) if failures else 0


def manual_confirmation(
    request: protocol.ConfirmFencingRequest,
    client: str,
    executor: str,
    wall_time: int,
    state: ReplicatedState,
    open_request_id: str,
) -> entries.FenceResult:
    """Return the result entry for an operator's confirmation that a node is off.

    The confirmation is rejected for an unknown node, and for a node whose manager (main cluster process) is running.
    `open_request_id` is the open fencing request that it answers, or "" if there is none.
    """
    target = request.target
    presence = state.presence(target)
    refusal: LocalizedText = ""
    if target not in state.nodes and target not in remote_nodes(state.cib):
        refusal = say("refusals.no-node", node=target)
    # In the grace period, the node is up but its manager is gone.
    elif is_present(presence) and presence is not Presence.IN_GRACE_PERIOD:
        refusal = say("refusals.alive-fence-it", node=target)
    reason = refusal or say("reasons.confirmed-by", user=client)
    return entries.FenceResult(
        id=open_request_id if open_request_id and not refusal else request.request,
        target=target,
        boot_id=state.boot_ids.get(target, ""),
        action="off",
        executor=executor,
        device=MANUAL_DEVICE,
        confirmed=not refusal,
        by_hand=True,
        reason=in_words(reason),
        at=wall_time,
        localized_reason=entries.localized_field(reason),  # `reason` as a localized message.
    )


def recent_fencing(request: protocol.FenceNodeRequest, wall_time: int, state: ReplicatedState) -> FenceState | None:
    """Return a fencing with the same target and action that succeeded within the request's tolerance and need not be
    repeated, or None.
    """
    if request.tolerance_ms <= 0:
        return None
    for fence in reversed(state.fences.values()):
        result = fence.result
        # `is_refuted`: the device reported success, but the target was seen to keep running.
        if result is None or not result.confirmed or is_refuted(result) or result.target != request.target:
            continue
        # A fencing that seems to lie in the future is of unknown age.
        if fence.request.action == request.action and abs(wall_time - result.at) <= -(-request.tolerance_ms // 1000):
            return fence
    return None
