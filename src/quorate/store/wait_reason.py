"""Explains, from the manager's status, why the store waits for the other node."""

from __future__ import annotations

from quorate.model.messages import protocol
from quorate.model.sentences import Sentence, say
from quorate.model.store.notes import WAIT_CODES


def store_wait_reason(
    status: protocol.StatusReply, peer: str, *, is_off: bool, is_maintenance: bool
) -> Sentence | None:
    """Return the manager's reason why the store must wait for the node `peer`, or None if it has none.

    Users see this reason with each refusal.
    `is_off` says whether the store considers the peer off.
    `is_maintenance` says whether the whole cluster is in maintenance mode.
    """
    presence = next((node.presence for node in status.nodes if node.name == peer), "")
    if presence == "lost" and is_maintenance:
        return say("store.unfenced-in-maintenance", node=peer)
    if status.dead_ports and presence in ("down", "lapsed", "left", "holding"):  # Each of these ends in a confirmation.
        return say("losses.cut-off-banner", ports=status.dead_ports, nodes=(peer,))
    if presence == "down" and not is_off:
        return say("store.second-level", because=say("store.fenced-with-power", node=peer))
    if presence == "lapsed":
        return say("store.second-level", because=say("store.presumed-stopped", node=peer))
    if presence in ("left", "holding"):
        return say("store.left-silently", node=peer)
    if presence == "online":
        return say("store.peer-store-silent", node=peer)
    blockers = (
        item
        for item in status.wait_reasons
        # `blocks_all_starts` means that no resource at all is started meanwhile.
        if item.blocks_all_starts
        or (item.localized_text is not None and item.localized_text.fields.get("node") == peer)
    )
    blocker = next(blockers, None)
    if blocker is None or (reason := blocker.localized_text) is None:
        return None
    fence_states = {fence.state for fence in status.fences if fence.target == peer} if presence == "lost" else set()
    if "failed" in fence_states:
        return say("store.second-level", because=reason)
    # The manager names the command only after a failure, and an attempt on a dead device can take minutes.
    is_being_fenced = blocker.code == "device" and "pending" in fence_states and not status.dead_ports
    return say("store.or-confirm", because=reason, node=peer) if is_being_fenced else reason


def wait_code(reason: Sentence | None) -> str:
    """Return the code of a reason that the cluster's status does not show by itself, if it is one."""
    if reason is not None and isinstance(inner := reason.fields.get("because"), Sentence):
        reason = inner
    code = "" if reason is None else reason.code.removeprefix("store.")
    return code if code in WAIT_CODES else ""
