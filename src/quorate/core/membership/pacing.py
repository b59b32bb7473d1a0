"""Decides how often this node sends heartbeats (*beats*), and when it asks a peer for one.

A node sends ten beats in a *pace* (the token, but at most a second). While the cluster is *calm*, it sends four. Four
alone would be lost together too often. So a node that misses a beat sends *requests* to that peer, which answers each
at once. A peer is lost after a token of silence at either rate. Just before that it gets a *last request*, so that an
outage which has only just ended costs no node.

The cluster is calm for a node if, for `CALM_AFTER_PACES`, all configured nodes have been in its view, every link has
worked in both directions, the node has not stalled, and every peer has announced that it sends requests. An older
release announces nothing, so it keeps getting the full rate.

Decision 0650 has the calculation of false losses.
"""

from __future__ import annotations

from quorate.core.membership.configuration import EngineConfiguration
from quorate.core.membership.links import FailureDetector, PeerLink
from quorate.model.engine import wire
from quorate.model.ids import NodeId

CALM_AFTER_PACES = 5

Path = tuple[NodeId, str]  # a peer, and the name of a link to it


class HeartbeatPacing:
    """Tracks whether the cluster is calm, and which beats are overdue."""

    def __init__(self, configuration: EngineConfiguration, detector: FailureDetector) -> None:
        self._detector = detector
        self.is_calm = False
        self._disturbed_at = 0
        self._requested_at = 0
        self._last_requests_taken_at = 0
        # When the next beat is overdue, for each path whose peer may slow down. The earliest time comes first.
        self._overdue_at: dict[Path, int] = {}
        self.apply_configuration(configuration)

    def apply_configuration(self, configuration: EngineConfiguration) -> None:
        self._configuration = configuration
        self.sends_requests = configuration.allows_calm_heartbeats
        self._overdue_ns = configuration.heartbeat_overdue_ns
        self._overdue_at = {
            path: at for path, at in self._overdue_at.items() if self.sends_requests and self._is_up(path)
        }

    def on_beat(self, path: Path, flags: int, now: int) -> bool:
        """Record a peer's beat. Return whether the peer and this node both send requests."""
        self._overdue_at.pop(path, None)
        if not (self.sends_requests and flags & wire.FLAG_SENDS_REQUESTS):
            return False
        self._overdue_at[path] = now + self._overdue_ns
        return True

    def disturb(self, now: int) -> None:
        """Return to the full rate for `CALM_AFTER_PACES`."""
        self.is_calm, self._disturbed_at = False, now

    def update_calm(self, is_view_settled: bool, now: int) -> None:
        """Decide on the rate until the next beat. A view is settled if it has all nodes and no change is under way."""
        if is_view_settled and self.sends_requests and self._are_all_paths_sound():
            self.is_calm = now - self._disturbed_at >= CALM_AFTER_PACES * self._configuration.pace_ns
        else:
            self.disturb(now)

    def _are_all_paths_sound(self) -> bool:
        token_ms = self._configuration.token_ms
        return all(
            peer.token_ms == token_ms and (node, name) in self._overdue_at and _is_sound(link)
            for node, peer in self._detector.peers.items()
            for name, link in peer.links.items()
        )

    def next_request_at(self) -> int | None:
        """Return when `take_overdue_paths` must be called next, or None if no peer may slow down."""
        for overdue_at in self._overdue_at.values():
            return max(overdue_at, self._requested_at + self._configuration.heartbeat_request_interval_ns)
        return None

    def take_overdue_paths(self, now: int) -> list[Path]:
        """Return the paths on which to send a request now. A link that is down gets none."""
        self._requested_at = now
        overdue_paths = [path for path, overdue_at in self._overdue_at.items() if overdue_at <= now]
        for path in overdue_paths:
            if not self._is_up(path):
                del self._overdue_at[path]
        return [path for path in overdue_paths if path in self._overdue_at]

    def take_last_requests(self, now: int) -> tuple[list[Path], int | None]:
        """Return the paths whose last request is due, and when the next one will be.

        A pair sends none, because it never leaves the full rate.
        """
        configuration, peers = self._configuration, self._detector.peers
        if len(peers) < 2:
            return [], None
        wait_ns = configuration.token_ns - configuration.last_request_lead_ns
        due_times = {node: peers[node].heard_at + wait_ns for node in self._detector.heard_peers}
        paths = [
            (node, name)
            for node, due_at in due_times.items()
            if self._last_requests_taken_at < due_at <= now
            for name, link in peers[node].links.items()
            if link.up and not link.link.is_slow
        ]
        self._last_requests_taken_at = now
        return paths, min((due_at for due_at in due_times.values() if due_at > now), default=None)

    def _is_up(self, path: Path) -> bool:
        node, name = path
        peer = self._detector.peers.get(node)
        return peer is not None and name in peer.links and peer.links[name].up


def _is_sound(link: PeerLink) -> bool:
    """Return whether a link works in both directions, also for large packets."""
    return (
        link.up and link.is_heard_by_peer and not (link.is_quiet or link.mtu.limit_bytes or link.peer_loses_large_beats)
    )
