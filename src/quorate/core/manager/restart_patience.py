"""Keeps the token timeout for members that are dropped early because an engine has restarted.

A new engine does not know its former members, and forms a view without those that it has not heard within a pace. Its
peers drop a reloading node as soon as the old engine exits. If the network has a hiccup just then, nodes are lost that
were never silent for a token timeout. Such a node is *excused* for the rest of that time: it is not fenced, and its
missing vote stops no service. It does not count for quorum, so nothing starts because of it.

Source: docs/decisions/0032-a-reload-in-place.md.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Protocol

from quorate.core.arbitration import lost_node_waits as waits
from quorate.core.quorum.conditions import Presence, is_present
from quorate.model.cib.handovers import is_reloading
from quorate.model.engine import group
from quorate.model.ids import MILLISECOND
from quorate.model.settings.patience import extra_patience_ms, pace_ms

from .cluster import ClusterView


def needs_proof_of_stop(cluster: ClusterView) -> bool:
    """Return whether the other nodes take over from this one only after a fencing or the expiry of its promise."""
    record = cluster.promises.records.get(cluster.node)
    has_promise = cluster.configuration.can_self_fence and record is not None and record.promise.off_ms > 0
    return cluster.options.stonith_enabled or has_promise


class RestartPatienceView(Protocol):
    """What other parts may read of `RestartPatience`."""

    @property
    def excused_nodes(self) -> tuple[str, ...]: ...
    @property
    def deadlines(self) -> Mapping[str, int]: ...


class RestartPatience:
    """Tracks until when each lost member is excused."""

    def __init__(self, cluster: ClusterView) -> None:
        self._cluster = cluster
        self.excused_nodes: tuple[str, ...] = ()
        self.version = 0  # This grows whenever `excused_nodes` changes.
        # A deadline is kept until its node is a member again, so that further restarts do not prolong the wait.
        self.deadlines: dict[str, int] = {}
        self._silent_since: dict[str, int] = {}

    def on_engine_status(self, status: group.EngineStatus) -> None:
        name_of = self._cluster.configuration.name_of
        self._silent_since = {name_of(member.peer): member.heard_at for member in status.silent_peers}

    def on_own_engine_exited(self, now: int) -> None:
        for name in self._peers():
            self._excuse(name, now)
        self._silent_since = {}

    def on_peer_engine_exited(self, name: str, now: int) -> None:
        if name in self._peers() and is_reloading(self._cluster.state.cib, name):
            self._excuse(name, now)

    def on_view_changed(self, view: group.View, now: int) -> None:
        """End the waits for the members. A reloading node whose exit this node has missed gets a pace to be heard."""
        configuration = self._cluster.configuration
        for member in view.members:
            self.deadlines.pop(configuration.name_of(member), None)
        nodes = {configuration.name_of(node) for node in view.nodes}
        for name in self._peers():
            if name not in nodes and is_reloading(self._cluster.state.cib, name):
                self.deadlines.setdefault(name, now + pace_ms(configuration.token_ms) * MILLISECOND)

    def update_excused_nodes(self, lost_nodes: Collection[str], now: int) -> int | None:
        """Update `excused_nodes`, and return when the next wait ends, or None if no node is excused."""
        excused_nodes = tuple(name for name in sorted(lost_nodes) if now < self.deadlines.get(name, 0))
        if excused_nodes != self.excused_nodes:
            self.excused_nodes = excused_nodes
            self.version += 1
        return min((self.deadlines[name] for name in excused_nodes), default=None)

    def _excuse(self, name: str, now: int) -> None:
        silent_since = self._silent_since.get(name, now)
        self.deadlines.setdefault(name, waits.rest_of_token_until(silent_since, self._cluster.configuration.token_ms))

    def _peers(self) -> list[str]:
        """Return the other members, or none if the token timeout is no longer than a new engine waits anyway."""
        cluster = self._cluster
        if not extra_patience_ms(cluster.configuration.token_ms):
            return []
        presences = cluster.state.presences
        return [
            name
            for name in cluster.electorate.names
            if name != cluster.node and is_present(presences.get(name, Presence.UNSEEN))
        ]
