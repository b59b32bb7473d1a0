"""Nodes whose manager is gone while they are up: how long nothing is done about them.

Every node counts this grace, so that a change of DC does not prolong it.
"""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.arbitration import lost_node_waits as waits
from quorate.core.quorum.conditions import Presence
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries

GRACE_TIMER = "controller-grace:"


class Grace:
    def __init__(self, grace_ms: int, out: fx.Effects) -> None:
        self._grace_ms = grace_ms
        self._out = out
        self._since: dict[str, int] = {}
        self._lapsed: set[tuple[str, int]] = set()  # (node, incarnation) whose ManagerLapsed is on its way

    def situation_changed(self, situation: ev.Situation, now: int) -> None:
        if not situation.synced:
            return
        for name in sorted(set(self._since) - set(situation.graced)):
            del self._since[name]
            self._out.cancel_timer(GRACE_TIMER + name)
        for name in situation.graced:
            if name not in self._since:
                self._since[name] = now
                self._out.set_timer(GRACE_TIMER + name, waits.manager_grace_until(now, self._grace_ms))
                self._out.report("warning", "manager-gone", node=name, grace_ms=str(self._grace_ms))

    def lapse(self, now: int, state: ReplicatedState) -> None:
        """Log which managers have been gone for longer than their grace. The DC does this."""
        for name, since in sorted(self._since.items()):
            if now < waits.manager_grace_until(since, self._grace_ms):
                continue
            record = state.nodes.get(name)
            if record is None or record.presence is not Presence.GRACED or (name, record.incarnation) in self._lapsed:
                continue
            self._lapsed.add((name, record.incarnation))
            self._out.report("error", "manager-lapsed", node=name, grace_ms=str(self._grace_ms))
            self._out.log(entries.ManagerLapsed(node=name, incarnation=record.incarnation))

    def lost(self, entry: entries.ManagerLapsed) -> None:
        self._lapsed.discard((entry.node, entry.incarnation))

    def begin(self) -> None:
        """Forget which lapses were logged, because this node has become DC."""
        self._lapsed.clear()
