"""Times the grace period of a node that is up, but whose manager has exited.

Nothing is done about the node meanwhile. Every node times this period, so that a change of DC does not prolong it. When
it expires, the DC logs a `ManagerLapsed` entry, and the node counts as lost.
"""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.quorum.conditions import Presence
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries

from . import waits
from .outlook import Hold, HoldReason

GRACE_TIMER = "controller-grace:"


class ManagerGrace:
    """The grace periods of the nodes that are up without a manager."""

    def __init__(self, grace_ms: int, effects: fx.Effects) -> None:
        self._grace_ms = grace_ms
        self._effects = effects
        self._grace_started_at: dict[str, int] = {}
        self._entries_in_flight: set[tuple[str, int]] = set()  # (node, incarnation) of each ManagerLapsed entry

    def on_situation(self, situation: ev.ClusterSituation, now: int) -> None:
        if not situation.synced:
            return
        # `nodes_in_grace_period` has the nodes that are up without a manager
        for name in sorted(set(self._grace_started_at) - set(situation.nodes_in_grace_period)):
            del self._grace_started_at[name]
            self._effects.cancel_timer(GRACE_TIMER + name)
        for name in situation.nodes_in_grace_period:
            if name not in self._grace_started_at:
                self._grace_started_at[name] = now
                self._effects.set_timer(GRACE_TIMER + name, waits.manager_grace_until(now, self._grace_ms))
                self._effects.report("warning", "manager-gone", node=name, grace_ms=str(self._grace_ms))

    def holds(self, now: int) -> list[Hold]:
        return [
            Hold(node=name, reason=HoldReason.MANAGER_GRACE, ends_at=ends_at)
            for name, started_at in self._grace_started_at.items()
            if now < (ends_at := waits.manager_grace_until(started_at, self._grace_ms))
        ]

    def log_expiries(self, now: int, state: ReplicatedState) -> None:
        """Log a `ManagerLapsed` entry for each manager whose grace period has expired. Only the DC calls this."""
        if not self._grace_started_at:
            return
        for name in sorted(self._grace_started_at.keys() - {hold.node for hold in self.holds(now)}):
            record = state.nodes.get(name)
            if (
                record is None
                or record.presence is not Presence.IN_GRACE_PERIOD
                or (name, record.incarnation) in self._entries_in_flight
            ):
                continue
            self._entries_in_flight.add((name, record.incarnation))
            self._effects.report("error", "manager-lapsed", node=name, grace_ms=str(self._grace_ms))
            self._effects.log(entries.ManagerLapsed(node=name, incarnation=record.incarnation))

    def on_entry_lost(self, entry: entries.ManagerLapsed) -> None:
        self._entries_in_flight.discard((entry.node, entry.incarnation))

    def on_became_dc(self) -> None:
        """Forget which expiries were logged, because this node has become DC."""
        self._entries_in_flight.clear()
