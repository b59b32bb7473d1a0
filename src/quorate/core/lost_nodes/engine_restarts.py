"""Decides which lost nodes are expected back, because their machine is alive and only their engine has exited.

The engine is the process that provides membership and messaging. A killed engine is restarted within moments, and its
node is healthy, so the node is awaited: it is neither fenced nor presumed off for a while. There are three *signs* of
such a restart: the peer's kernel refuses heartbeats because no process receives them, a new engine process is heard, or
the old one has announced its exit. A machine without power and a hung engine give no signs, and are not waited for.

This module keeps the signs and the losses of each node's engine. A node has a limited total time for restarts. Repeated
losses use it up, and a period of stable uptime resets it. While the cluster switches engines, for example from Corosync
to quorate's own, a node is awaited until the deadline of the switch, with or without signs (`settings/switching`).
`waits` defines the length of both waits.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Protocol

import msgspec

from quorate.core.quorum.conditions import Presence, is_present, stop_evidence

from . import waits
from .outlook import Hold, HoldReason

HEARTBEAT_REFUSED_CODE = "refused"  # the `Diagnosis` code for a peer whose kernel refuses heartbeats


class _EngineLossHistory(msgspec.Struct):
    """The loss history of one node's engine. Times are in ns."""

    last_sign_at: int | None = msgspec.field(
        default=None, name="sign_at"
    )  # the last sign that the machine is alive without its engine
    lost_at: int | None = None  # when the current loss began; None while the node is not lost
    returned_at: int | None = msgspec.field(default=None, name="back_at")  # when the node last came back
    total_lost_ns: int = msgspec.field(
        default=0, name="spent_ns"
    )  # the total length of its past losses since it was last stable
    loss_count: int = msgspec.field(default=0, name="ends")  # the number of losses since it was last stable
    engine_change_until: int = msgspec.field(
        default=0, name="changes_until"
    )  # a loss before this time is due to a planned engine change

    @property
    def change_deadline(self) -> int:
        """The end of the engine change during which the node was lost, or 0 if it was not lost during one."""
        return self.engine_change_until if self.lost_at is not None and self.lost_at < self.engine_change_until else 0


class EngineRestartsView(Protocol):
    """What other parts may read of `EngineRestarts`."""

    def engine_change_deadlines(self) -> tuple[tuple[str, int], ...]: ...


class EngineRestartsForSettings(Protocol):
    """A change of the engine announces that the other nodes will be absent."""

    def expect_engine_change(self, node: str, until: int) -> None: ...


class EngineRestarts:
    """Decides which lost nodes are awaited because they are expected back."""

    def __init__(self) -> None:
        self.version = 0  # grows whenever `awaited_nodes` changes
        self.latest_deadlines: dict[str, int] = {}  # until when each is awaited if the signs keep coming, in ns
        self._history_by_node: dict[str, _EngineLossHistory] = {}

    @property
    def awaited_nodes(self) -> tuple[str, ...]:
        """The nodes that were awaited at the last update, sorted."""
        return tuple(self.latest_deadlines)

    def record_sign(self, node: str, at: int) -> None:
        """Record a sign that the node's machine is alive without its engine."""
        engine = self._history_by_node.setdefault(node, _EngineLossHistory())
        engine.last_sign_at = max(engine.last_sign_at or 0, at)

    def expect_restart(self, node: str, expected_at: int) -> None:
        """Expect the loss of a member whose engine is about to be replaced.

        The loss is planned, so the node's earlier losses are forgotten. A deadline from `expect_engine_change` stays in
        effect.
        """
        previous_history = self._history_by_node.get(node, _EngineLossHistory())
        self._history_by_node[node] = _EngineLossHistory(
            last_sign_at=expected_at, engine_change_until=previous_history.engine_change_until
        )

    def expect_engine_change(self, node: str, until: int) -> None:
        """Expect the loss of a node, as `expect_restart` does, because all nodes change to another engine.

        The node is awaited up to the time `until`, even if it gives no signs.
        """
        self._history_by_node[node] = _EngineLossHistory(engine_change_until=until)

    def engine_change_deadlines(self) -> tuple[tuple[str, int], ...]:
        """Return the deadlines given to `expect_engine_change`, by node, so that a restarted manager can restore them."""
        return tuple(
            (name, engine.engine_change_until)
            for name, engine in sorted(self._history_by_node.items())
            if engine.engine_change_until
        )

    def holds(self) -> list[Hold]:
        """Return a hold for each awaited node. It ends earlier if the signs stop."""
        return [
            Hold(node=name, reason=HoldReason.ENGINE_RESTART, ends_at=at) for name, at in self.latest_deadlines.items()
        ]

    def update_awaited_nodes(
        self, presences: Mapping[str, Presence], grace_ns: int, now: int, never_awaited: Collection[str] = ()
    ) -> int | None:
        """Update `awaited_nodes` and `latest_deadlines`. Return the time of the next check, or None if no node is
        awaited.

        `never_awaited` has the nodes that must be fenced even if their engine comes back.
        """
        for name, engine in list(self._history_by_node.items()):
            presence = presences.get(name, Presence.UNSEEN)
            if presence is Presence.LOST and engine.lost_at is None:
                self._record_loss(engine, now)
            elif is_present(presence) and engine.lost_at is not None:
                engine.total_lost_ns += now - engine.lost_at if engine.lost_at >= engine.engine_change_until else 0
                # a sign explains only one loss
                engine.lost_at, engine.returned_at, engine.last_sign_at = None, now, None
            elif stop_evidence(presence) is not None:
                self._history_by_node[name] = (
                    _EngineLossHistory()
                )  # the node is known to have stopped, so reset its history
        deadlines = {
            name: self._current_deadline(engine, grace_ns)
            for name, engine in sorted(self._history_by_node.items())
            if presences.get(name) is Presence.LOST
            and engine.loss_count <= waits.LOSSES_MAX
            and name not in never_awaited
        }
        awaited_names = tuple(name for name, end in deadlines.items() if now < end)
        if awaited_names != self.awaited_nodes:
            self.version += 1
        self.latest_deadlines = {
            name: self._latest_deadline(self._history_by_node[name], grace_ns) for name in awaited_names
        }
        return min((deadlines[name] for name in awaited_names), default=None)

    @staticmethod
    def _record_loss(engine: _EngineLossHistory, now: int) -> None:
        """Record a new loss. Reset the counters first if the node has been stable for long enough."""
        if engine.returned_at is None or now - engine.returned_at >= waits.STABLE_UPTIME_NS:
            engine.total_lost_ns = engine.loss_count = 0
        engine.lost_at = now
        engine.loss_count += 1

    @staticmethod
    def _latest_deadline(engine: _EngineLossHistory, grace_ns: int) -> int:
        """Return the time until which a node is awaited if the signs keep coming."""
        if engine.lost_at is None or engine.last_sign_at is None:
            return engine.change_deadline
        return max(
            engine.change_deadline, waits.engine_restart_deadline(engine.lost_at, grace_ns, engine.total_lost_ns)
        )

    @staticmethod
    def _current_deadline(engine: _EngineLossHistory, grace_ns: int) -> int:
        """Return the time until which a node is awaited, given the signs so far."""
        if engine.lost_at is None or engine.last_sign_at is None:
            return engine.change_deadline
        return max(
            engine.change_deadline,
            waits.engine_restart_until(engine.lost_at, grace_ns, engine.total_lost_ns, engine.last_sign_at),
        )
