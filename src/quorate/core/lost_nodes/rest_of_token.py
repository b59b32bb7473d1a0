"""Keeps the token timeout for members that are dropped early because an engine has restarted.

A new engine does not know its former members, and forms a view without those that it has not heard within a pace. Its
peers drop a reloading node as soon as the old engine exits. If the network has a hiccup just then, nodes are lost that
were never silent for a token timeout. Such a node is awaited for the rest of that time: it is not fenced, and its
missing vote stops no service. It does not count for quorum, so nothing starts because of it.

Source: docs/decisions/0032-a-reload-in-place.md.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import Protocol

from quorate.model.ids import MILLISECOND
from quorate.model.settings.token_beyond_pace import pace_ms

from . import waits
from .outlook import Hold, HoldReason


class RestOfTokenView(Protocol):
    """What other parts may read of `RestOfToken`."""

    @property
    def awaited_nodes(self) -> tuple[str, ...]: ...
    @property
    def deadlines(self) -> Mapping[str, int]: ...


class RestOfToken:
    """Tracks until when each lost member is awaited."""

    def __init__(self) -> None:
        self.awaited_nodes: tuple[str, ...] = ()
        self.version = 0  # This grows whenever `awaited_nodes` changes.
        # A deadline is kept until its node is a member again, so that further restarts do not prolong the wait.
        self.deadlines: dict[str, int] = {}
        self._silent_since: dict[str, int] = {}

    def record_silences(self, silent_since: Mapping[str, int]) -> None:
        """Record when the engine last heard each member that is silent."""
        self._silent_since = dict(silent_since)

    def on_own_engine_exited(self, peers: Iterable[str], token_ms: int, now: int) -> None:
        for name in peers:
            self._begin_wait(name, token_ms, now)
        self._silent_since = {}

    def on_peer_engine_exited(self, name: str, token_ms: int, now: int) -> None:
        """Begin the wait for a member that is reloading."""
        self._begin_wait(name, token_ms, now)

    def on_view_changed(self, members: Iterable[str], reloading_nodes: Iterable[str], token_ms: int, now: int) -> None:
        """End the waits for the members. A reloading node whose exit this node has missed gets a pace to be heard."""
        for name in members:
            self.deadlines.pop(name, None)
        for name in reloading_nodes:
            self.deadlines.setdefault(name, now + pace_ms(token_ms) * MILLISECOND)

    def update_awaited_nodes(self, lost_nodes: Collection[str], now: int) -> int | None:
        """Update `awaited_nodes`, and return when the next wait ends, or None if no node is awaited."""
        awaited_nodes = tuple(name for name in sorted(lost_nodes) if now < self.deadlines.get(name, 0))
        if awaited_nodes != self.awaited_nodes:
            self.awaited_nodes = awaited_nodes
            self.version += 1
        return min((self.deadlines[name] for name in awaited_nodes), default=None)

    def holds(self) -> list[Hold]:
        """Return a hold for each node that was awaited at the last update."""
        return [
            Hold(node=name, reason=HoldReason.REST_OF_TOKEN, ends_at=self.deadlines.get(name, 0))
            for name in self.awaited_nodes
        ]

    def _begin_wait(self, name: str, token_ms: int, now: int) -> None:
        silent_since = self._silent_since.get(name, now)
        self.deadlines.setdefault(name, waits.rest_of_token_until(silent_since, token_ms))
