"""Dampening of transient node attributes: a value that changes often enters the log once.

Decided here: when an attribute set on this node is put into the log. Not decided here: its value in the state
(`replication/apply`). A delay is remembered for each name and node; the first set starts it, later ones replace the value but not
the timer, and what comes due is logged. Who set it was answered long before: what is lost on its way is said again, and who asks this
node gets the value that was set (`expected`), as from Pacemaker's attribute daemon.
Source: attrd_updater(8), --delay. Bound: `NAMES_MAX` delayed at once; beyond it there is no delay. As many are remembered on their way.
"""

from __future__ import annotations

from collections.abc import Sequence

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.parts import ManagerPart, Moment
from quorate.model import entries
from quorate.model.ids import MILLISECOND

NAMES_MAX = 1_000
TIMER = "attribute:"
RETRY_MS = 50  # before the engine is given again what it had no room for


class Attributes(ManagerPart):
    """Holds back the updates of attributes that have a delay, and sends lost ones again."""

    TIMERS = (TIMER,)

    def __init__(self) -> None:
        self._delayed: dict[str, entries.AttributeUpdate] = {}
        self._on_way: dict[str, entries.AttributeUpdate] = {}  # given to the log, not applied yet

    def handle(self, event: ev.Routed, moment: Moment) -> Sequence[fx.Effect]:
        return self.timer(event.name) if isinstance(event, ev.TimerFired) else ()

    def expected(self, node: str, name: str, set_type: str = "instance_attributes") -> entries.AttributeUpdate | None:
        """What was set last here and is not in the state yet."""
        key = _key(node, name, set_type)
        update = self._delayed.get(key) or self._on_way.get(key)
        return None if update is None or update.pattern else update

    def waiting(self, node: str) -> int:
        """Characters of the names and values that were set on this node's word and are not in the state yet."""
        updates = (*self._delayed.values(), *self._on_way.values())
        return sum(len(each.name) + len(each.value or "") for each in updates if each.node == node)

    def delayed_count(self, node: str) -> int:
        """Return how many attributes of a node wait for the end of their delay."""
        return sum(update.node == node for update in self._delayed.values())

    def set(self, update: entries.AttributeUpdate, delay_ms: int, now: int) -> Sequence[fx.Effect]:
        """Log it now, or after its delay."""
        key = _key_of(update)
        if key in self._delayed:
            self._delayed[key] = update
            return []
        if delay_ms <= 0 or len(self._delayed) >= NAMES_MAX:
            return [self._logged(update)]
        self._delayed[key] = update
        return [fx.SetTimer(name=TIMER + key, at=now + delay_ms * MILLISECOND)]

    def release(self, update: entries.AttributeUpdate) -> Sequence[fx.Effect]:
        """`update` is logged without a delay: what waits for the same name, or for a name that its pattern may match, goes first."""
        keys = (
            [key for key, each in self._delayed.items() if each.node == update.node]
            if update.pattern
            else [_key_of(update)]
        )
        out: list[fx.Effect] = []
        for key in keys:
            logged = self.timer(TIMER + key)
            out += [fx.CancelTimer(name=TIMER + key), *logged] if logged else []
        return out

    def applied(self, update: entries.AttributeUpdate) -> None:
        key = _key_of(update)
        if key in self._on_way and self._on_way[key].request == update.request:
            del self._on_way[key]

    def lost(self, update: entries.AttributeUpdate, now: int, *, pauses: bool) -> Sequence[fx.Effect]:
        """Try again to log an update that was lost on its way. `pauses`: the engine has no room for it at present, so it is tried later; by
        then a newer value may wait."""
        if not pauses:
            return [fx.Log(entry=update)]
        self.applied(update)  # it is not on its way any more
        if _key_of(update) in self._delayed:
            return []
        if len(self._delayed) >= NAMES_MAX:
            return [
                fx.Report(severity="error", code="attribute-lost", fields={"name": update.name, "node": update.node})
            ]
        return self.set(update, RETRY_MS, now)

    def timer(self, name: str) -> Sequence[fx.Effect]:
        """`name` begins with `TIMER`."""
        update = self._delayed.pop(name.removeprefix(TIMER), None)
        return [] if update is None else [self._logged(update)]

    def flush(self) -> Sequence[fx.Effect]:
        """Everything that waits, now (attrd_updater --refresh, and before this node leaves)."""
        waiting, self._delayed = self._delayed, {}
        out: list[fx.Effect] = []
        for key, update in waiting.items():
            out += [fx.CancelTimer(name=TIMER + key), self._logged(update)]
        return out

    def _logged(self, update: entries.AttributeUpdate) -> fx.Effect:
        key = _key_of(update)
        if key in self._on_way or len(self._on_way) < NAMES_MAX:
            self._on_way[key] = update
        return fx.Log(entry=update)


def _key(node: str, name: str, set_type: str) -> str:
    return f"{node}\0{set_type}\0{name}"


def _key_of(update: entries.AttributeUpdate) -> str:
    return _key(update.node, update.name, update.set_type)
