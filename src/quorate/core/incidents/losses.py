"""Turns the engine's reports into facts about lost nodes, for the record and for recordings."""

from __future__ import annotations

from collections.abc import Callable

from msgspec.structs import replace

from quorate.core.arbitration.own_carrier import CarrierView
from quorate.model.engine import group
from quorate.model.ids import MILLISECOND, SECOND, NodeId
from quorate.model.incidents import Fact, FactKind, Side
from quorate.model.values import parse_digits

from .link_faults import MtuHistory

LINK_FAILURE_WINDOW_NS = 5 * SECOND  # A link failure at most this long before a loss gives the time of the loss.
_RESTART_CAUSE = "the peer restarted"  # The engine cannot tell whether the peer's machine has restarted too.


class LossReader:
    """Finds out when a lost node was last heard, and whether only its daemons have exited."""

    def __init__(self) -> None:
        self.local_node = ""
        self.token_ns = 0
        self.mtu_history = MtuHistory()
        # For each peer: when it fell silent, and whether its machine still answered.
        self._link_failures: dict[int, tuple[int, bool]] = {}
        self._pause: tuple[int, int] | None = None  # The BOOTTIME at which the engine's last pause began and ended.
        self._restarted_peers: set[int] = set()
        # For each node that was lost only because it has a new engine: a BOOTTIME at which the former one still ran.
        self.replaced_after: dict[str, int] = {}

    def on_paused(self, now: int, event: group.Diagnosis) -> None:
        if (gap_ms := event.fields.get("gap_ms", "")).isdecimal():  # A recording may come from anywhere.
            self._pause = self._find_deaf_since(now - parse_digits(gap_ms) * MILLISECOND), now

    def on_link_changed(self, at: int, event: group.LinkChanged) -> None:
        if not event.up:
            self._link_failures[event.peer] = at, event.cause in group.PEER_ENGINE_EXIT_CAUSES
            (self._restarted_peers.add if event.cause == _RESTART_CAUSE else self._restarted_peers.discard)(event.peer)

    def shift_times(self, step: int) -> None:
        """Follow a step of the wall clock."""
        self._link_failures = {peer: (at + step, has_exited) for peer, (at, has_exited) in self._link_failures.items()}
        self.mtu_history.shift_times(step)

    def describe_side(self, view: group.View, name_of: Callable[[NodeId], str], carrier: CarrierView, now: int) -> Side:
        """Return this node's side in a view that lacks former members."""
        side = Side(nodes=tuple(sorted(map(name_of, view.nodes))))
        if len(side.nodes) > 1:
            return side
        began_at, ended_at = self._pause or (0, 0)
        is_after_pause = ended_at - began_at > self.token_ns and self._find_deaf_since(now) < now
        dead_ports = carrier.list_dead_ports(now)
        return replace(
            side,
            dead_ports=dead_ports,
            is_unplugged=bool(dead_ports) and carrier.is_unplugged(now),
            paused_ns=ended_at - began_at if is_after_pause else 0,
        )

    def describe_loss(
        self, event: group.ViewChanged, node_id: int, name_of: Callable[[NodeId], str], at: int, now: int, side: Side
    ) -> Fact:
        """Return the fact that a view lacks a former member. `at` is the wall-clock time at the BOOTTIME `now`."""
        name = name_of(NodeId(node_id))
        silent_at, has_engine_exited = self._link_failures.get(node_id, (0, False))
        is_recent = at - silent_at < LINK_FAILURE_WINDOW_NS
        # `view.nodes` has the nodes whose heartbeats are heard, even if their manager has left.
        is_alive = node_id in event.view.nodes or (is_recent and has_engine_exited)
        heard_at = next((heard_at for peer, heard_at, _ in event.last_contacts or () if peer == node_id), 0)
        if is_recent and node_id in self._restarted_peers:
            self.replaced_after.setdefault(name, self._find_deaf_since(now) - self.token_ns)
        else:
            self.replaced_after.pop(name, None)
        if is_alive:
            last_healthy_at = at
        elif heard_at:
            last_healthy_at = at - max(0, now - self._date_contact(heard_at))
        else:
            last_healthy_at = (silent_at if is_recent else at) - self.token_ns
        loss = Fact(
            at=at,
            kind=FactKind.NODE_LOST,
            node=name,
            last_healthy_at=last_healthy_at,
            is_estimated=not (is_alive or heard_at),
            is_alive=is_alive,
            reason_text=self.mtu_history.on_node_lost(at, name, self.local_node),
            sides=() if is_alive else (side,),
        )
        far_ends = dict(event.broken_paths).get(node_id)
        if far_ends is None or is_alive or at - last_healthy_at > self.token_ns // 2:
            return loss
        return replace(loss, actor=self.local_node, nodes=tuple(name_of(NodeId(end)) for end in far_ends))

    def describe_unseen_loss(self, name: str, boot_id: str, at: int, now: int) -> Fact:
        """Return the fact that a member's boot has ended, although it was never found silent.

        It was silent for less than a token while this node listened.
        """
        alive_at = self.replaced_after.get(name, self._find_deaf_since(now) - self.token_ns)
        return Fact(
            at=at,
            kind=FactKind.NODE_LOST,
            node=name,
            boot_id=boot_id,
            last_healthy_at=at - (now - alive_at),
            has_rebooted=True,
        )

    def _date_contact(self, heard_at: int) -> int:
        """Return when a heartbeat may have arrived. What is read after a long pause has waited in the socket."""
        began_at, ended_at = self._pause or (0, 0)
        return began_at if ended_at - began_at > self.token_ns and began_at < heard_at < ended_at + SECOND else heard_at

    def _find_deaf_since(self, now: int) -> int:
        """Return the start of the last pause if there has been no time to notice a loss since, or else `now`."""
        if self._pause is None or now - self._pause[1] > self.token_ns + LINK_FAILURE_WINDOW_NS:
            return now
        return min(now, self._pause[0])
