"""What holds the store up while the other node is away, by what the manager knows: people are told it with each refusal."""

from __future__ import annotations

from quorate.model.messages import protocol
from quorate.model.sentences import Sentence, say


def holdup(status: protocol.StatusReply, other: str, *, is_off: bool, is_maintenance: bool) -> Sentence | None:
    """The manager's reason why the store has to wait. `is_off`: as the store counts it. `is_maintenance`: the whole cluster is in this
    mode. None: the manager has no reason."""
    presence = next((node.presence for node in status.nodes if node.name == other), "")
    if presence == "lost" and is_maintenance:
        return say("store.unfenced-in-maintenance", node=other)
    if presence == "down" and not is_off:
        return say("store.fenced-with-power", node=other)
    if presence == "left":
        return say("store.left-silently", node=other)
    waiting = (each for each in status.waiting if each.stops_all or (each.said is not None and each.said.fields.get("node") == other))
    return next((each.said for each in waiting), None)
