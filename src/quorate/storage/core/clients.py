"""Detects lost client connections of a volume export, the device between a storage volume and its multipath clients.

During a switchover the export *holds* (queues) requests. A client that loses its connection meanwhile may retry them
over its other path, and go on to write newer data. If the queued requests were then executed, they would overwrite that
data. So the export's state machine must know whether any client was lost. If so, it closes the sessions and fails the
queued requests.

The storage target cannot tell which client's requests are stuck. A lost connection is therefore forgotten only after
I/O has flowed normally for `FORGET_LOST_CLIENT_NS`.

A client that disconnects cleanly counts as lost too. That is harmless: at worst a hold begins within those seconds, and
all clients must log in again when it ends.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from quorate.model.ids import SECOND

FORGET_LOST_CLIENT_NS = 6 * SECOND  # Longer than a request can be stuck before its path fails.
POLL_GAP_NS_MAX = 3 * SECOND  # A longer gap between two polls means that this node was stalled.


class _Client(msgspec.Struct):
    lost_at: int | None = None


class ClientConnectionTracker:
    """Tracks the client connections of one volume export.

    A connection that has been silent for `silence_limit_ns` is lost. That time must be longer than the clients' ping
    interval, and shorter than the time after which they fail over to another path.
    """

    def __init__(self, silence_limit_ns: int) -> None:
        self._silence_limit_ns = silence_limit_ns
        self._clients: dict[str, _Client] = {}
        self._flowing_since = 0
        self._polled_at = 0

    def poll(self, connections: Mapping[str, int], now: int, *, is_flowing: bool) -> bool:
        """Update the connection states, and return whether any client is lost.

        `connections` maps each established connection to the nanoseconds for which it has been silent. `is_flowing` is
        whether I/O is passing through the export.
        """
        if not is_flowing or now - self._polled_at > POLL_GAP_NS_MAX:
            self._flowing_since = now
        self._polled_at = now
        for name in connections:
            self._clients.setdefault(name, _Client())
        for name, client in list(self._clients.items()):
            if connections.get(name, self._silence_limit_ns) < self._silence_limit_ns:
                client.lost_at = None
            elif client.lost_at is None:
                client.lost_at = now
            elif is_flowing and now - max(client.lost_at, self._flowing_since) >= FORGET_LOST_CLIENT_NS:
                del self._clients[name]
        return any(client.lost_at is not None for client in self._clients.values())

    def forget(self) -> None:
        """Forget all clients, after their sessions have been closed and their held requests failed."""
        self._clients.clear()
