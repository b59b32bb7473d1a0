"""Puts an operator's confirmation that a node is off into the replicated log, and resubmits it if it is lost."""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.replication.outbox import NO_ROOM_CAUSES
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.ids import SECOND
from quorate.model.messages import protocol

from .due_requests import LOST_RETRY_NS, find_open_fence, manual_confirmation
from .wall import WallTime

CONFIRMATION_RETRY_NS = 20 * SECOND  # An operator's confirmation that the log lost is resubmitted for this long.
CONFIRMATION_TIMER = "fencing-word"


class OperatorConfirmations:
    """The confirmations that were given on this node and are not in the log yet."""

    def __init__(self, node: str, wall: WallTime, effects: fx.Effects) -> None:
        self.node = node
        self._wall = wall
        self._effects = effects
        # Operators' confirmations in flight, each with its retry deadline.
        self._confirmations: dict[str, tuple[entries.FenceResult, int]] = {}

    def submit(self, request: protocol.ConfirmFencingRequest, client: str, now: int, state: ReplicatedState) -> None:
        open_fence = find_open_fence((request.target, "down"), state)
        key = "" if open_fence is None else open_fence.request.id
        entry = manual_confirmation(request, client, self.node, self._wall.seconds(now), state, key)
        self._confirmations[entry.id] = (entry, now + CONFIRMATION_RETRY_NS)
        self._effects.log(entry)

    def on_result_applied(self, result: entries.FenceResult) -> None:
        self._confirmations.pop(result.id, None)

    def on_lost(self, entry: entries.FenceResult, cause: str, now: int) -> None:
        if cause not in NO_ROOM_CAUSES:  # It was lost in transit, so resubmit it at once.
            self._effects.log(entry)
        elif entry.id in self._confirmations:
            self._effects.set_timer(CONFIRMATION_TIMER, now + LOST_RETRY_NS)

    def resubmit(self, situation: ev.ClusterSituation | None, now: int, state: ReplicatedState) -> None:
        """Resubmit lost operator confirmations, unless their deadline has passed or the node has rebooted since."""
        for key, (entry, deadline) in sorted(self._confirmations.items()):
            if now >= deadline or state.boot_ids.get(entry.target, "") != entry.boot_id:
                del self._confirmations[key]
            elif situation is not None and situation.synced:
                self._effects.log(entry)
            else:
                self._effects.set_timer(CONFIRMATION_TIMER, now + LOST_RETRY_NS)
