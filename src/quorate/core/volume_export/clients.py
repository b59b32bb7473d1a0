"""The watch over a front's clients. One that is lost while its requests wait has perhaps repeated them by its other path.

Nothing tells a target which requests are stuck, so a lost connection counts until requests have flowed for a while without it. A client
that leaves in peace is counted too: then a hold that begins within these seconds ends with a new login, and nothing worse.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from quorate.model.ids import SECOND

SETTLED_NS = 6 * SECOND  # longer than a request can be stuck before its path fails
GAP_NS = 3 * SECOND  # between two looks: this node stood still


class _Client(msgspec.Struct):
    lost_at: int | None = None


class Clients:
    """Watches the connections of a front's clients, and notices when one is lost. A connection from which nothing came for `silent_ns` is
    lost. That time must be longer than the clients' ping interval and shorter than the time after which they go on by another path."""

    def __init__(self, silent_ns: int) -> None:
        self._silent_ns = silent_ns
        self._known: dict[str, _Client] = {}
        self._flows_since = 0
        self._looked_at = 0

    def look(self, connections: Mapping[str, int], now: int, *, flows: bool) -> bool:
        """Whether a client was lost. `connections`: those that are established, and for how long nothing has come from each."""
        if not flows or now - self._looked_at > GAP_NS:
            self._flows_since = now
        self._looked_at = now
        for name in connections:
            self._known.setdefault(name, _Client())
        for name, client in list(self._known.items()):
            if connections.get(name, self._silent_ns) < self._silent_ns:
                client.lost_at = None
            elif client.lost_at is None:
                client.lost_at = now
            elif flows and now - max(client.lost_at, self._flows_since) >= SETTLED_NS:
                del self._known[name]
        return any(client.lost_at is not None for client in self._known.values())

    def forget(self) -> None:
        """Forget all clients: their sessions were closed, and what waited has failed."""
        self._known.clear()
