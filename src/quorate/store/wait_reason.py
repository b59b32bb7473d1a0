"""Explains, from the manager's status, why the store waits for the other node."""

from __future__ import annotations

from quorate.model.messages import protocol
from quorate.model.sentences import Sentence, say


def store_wait_reason(
    status: protocol.StatusReply, peer: str, *, is_off: bool, is_maintenance: bool
) -> Sentence | None:
    """Return the manager's reason why the store must wait while the node `peer` is offline, or None if it has none.

    Users see this reason with each refusal.
    `is_off` says whether the store considers the peer off.
    `is_maintenance` says whether the whole cluster is in maintenance mode.
    """
    presence = next((node.presence for node in status.nodes if node.name == peer), "")
    if presence == "lost" and is_maintenance:
        return say("store.unfenced-in-maintenance", node=peer)
    if presence == "down" and not is_off:
        return say("store.fenced-with-power", node=peer)
    if presence == "left":
        return say("store.left-silently", node=peer)
    blockers = (
        item
        for item in status.wait_reasons
        # `blocks_all_starts` means that no resource at all is started meanwhile.
        if item.blocks_all_starts
        or (item.localized_text is not None and item.localized_text.fields.get("node") == peer)
    )
    return next((item.localized_text for item in blockers), None)
