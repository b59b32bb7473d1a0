"""Turns the engine's reports into facts about lost nodes, for the record and for recordings."""

from __future__ import annotations

from quorate.model.engine import group
from quorate.model.ids import SECOND
from quorate.model.incidents import Fact, FactKind

from .link_faults import MtuHistory

LINK_FAILURE_WINDOW_NS = 5 * SECOND  # A link failure at most this long before a loss gives the time of the loss.


class LossReader:
    """Finds out when a lost node was last heard, and whether only its daemons have exited."""

    def __init__(self) -> None:
        self.local_node = ""
        self.token_ns = 0
        self.mtu_history = MtuHistory()
        # For each peer: when it fell silent, and whether its machine still answered.
        self._link_failures: dict[int, tuple[int, bool]] = {}

    def on_link_changed(self, at: int, event: group.LinkChanged) -> None:
        if not event.up:
            self._link_failures[event.peer] = at, event.cause in group.PEER_ENGINE_EXIT_CAUSES

    def describe_loss(self, event: group.ViewChanged, node_id: int, name: str, at: int, now: int) -> Fact:
        """Return the fact that a view lacks a former member. `at` is the wall-clock time at the BOOTTIME `now`."""
        silent_at, has_engine_exited = self._link_failures.get(node_id, (0, False))
        is_recent = at - silent_at < LINK_FAILURE_WINDOW_NS
        # `view.nodes` has the nodes whose heartbeats are heard, even if their manager has left.
        is_alive = node_id in event.view.nodes or (is_recent and has_engine_exited)
        heard_at = next((heard_at for peer, heard_at, _ in event.last_contacts or () if peer == node_id), 0)
        if is_alive:
            last_healthy_at = at
        elif heard_at:
            last_healthy_at = at - max(0, now - heard_at)
        else:
            last_healthy_at = (silent_at if is_recent else at) - self.token_ns
        return Fact(
            at=at,
            kind=FactKind.NODE_LOST,
            node=name,
            last_healthy_at=last_healthy_at,
            is_alive=is_alive,
            reason_text=self.mtu_history.on_node_lost(at, name, self.local_node),
        )
