"""Renewals that ride on the heartbeats.

A heartbeat echoes the timestamps of those that its sender has heard. If the sender is in this node's view, the echo proves that it had not
given this node up when that heartbeat was sent. The feeder counts the votes (`core/promises/feeding`).
"""

from __future__ import annotations

from quorate.model.engine import wire
from quorate.model.ids import ViewId
from quorate.model.promises import Renewals

from .conversation import Conversation


class HeartbeatRenewals:
    """Remembers for each peer the last own heartbeat that it has answered."""

    def __init__(self, conversation: Conversation) -> None:
        self._conversation = conversation
        self._answered: dict[int, int] = {}
        self._manager_at = 0

    def on_echo(self, peer: int, beat: wire.Beat, sent_at: int, now: int) -> None:
        """Count an echo, unless the peer is in another view or has agreed to leave this one.

        Without a manager only those peers count that have been with this node since it had one. Another peer may have taken it for off,
        and only a manager would learn that."""
        conversation = self._conversation
        if conversation.view is None or beat.view != conversation.key or beat.flags & wire.FLAG_FROZEN or sent_at > now:
            return
        if conversation.is_member:
            self._manager_at = now
            conversation.renewers.add(peer)
        if peer in conversation.renewers:
            self._answered[peer] = max(sent_at, self._answered.get(peer, 0))

    @property
    def view(self) -> ViewId | None:
        view = self._conversation.view
        return None if view is None else view.id

    def snapshot(self) -> Renewals:
        return Renewals(view=self.view, peers=tuple(self._answered.items()), manager_at=self._manager_at)
