"""Dampening of transient node attributes, so that a value that changes often enters the replicated log only once.

This module decides when an attribute that was set on this node is submitted to the log. `replication/apply` decides its
value in the replicated state. There is one delay for each name and node. The first change starts it, later ones
replace the value but not the timer, and a return to the logged value cancels it.

The first delay that ends for a name ends it on all nodes, and the DC waits a moment for their values. Otherwise a
gateway that fails for all nodes would seem to fail for one after the other. A waiting value is dropped when its node's
attributes are erased, or when another node overwrites it.

The client gets its reply without waiting for the delay, so it cannot retry. This module therefore resubmits an update
that is lost on its way to the log. A query on this node returns the value that was set (`pending_update`), as with
Pacemaker's attribute daemon.

Source: attrd_updater(8), --delay.

Bound: at most `NAMES_MAX` attributes are delayed at once; further ones get no delay. The same number is tracked in
flight.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.parts import ClusterEventContext, ManagerPart
from quorate.core.quorum.conditions import stop_evidence
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.cib.private import get_any_attribute
from quorate.model.ids import MILLISECOND
from quorate.model.posix import PatternError, compile_pattern

NAMES_MAX = 1_000
TIMER_PREFIX = "attribute:"
RETRY_MS = 50  # delay before resubmitting an update that did not fit into the send queue


class AttributesView(Protocol):
    """What other parts may read of `AttributeDampener`."""

    def delayed_count(self, node: str) -> int: ...
    def pending_characters(self, node: str) -> int: ...
    def pending_update(
        self, node: str, name: str, set_type: str = "instance_attributes"
    ) -> entries.AttributeUpdate | None: ...


class AttributesForClients(AttributesView, Protocol):
    """Clients' updates of attributes go through the dampener."""

    def set(self, update: entries.AttributeUpdate, delay_ms: int, now: int) -> Sequence[fx.Effect]: ...
    def dampen(
        self, update: entries.AttributeUpdate, delay_ms: int, now: int, state: ReplicatedState
    ) -> Sequence[fx.Effect]: ...
    def submit_preceding(self, update: entries.AttributeUpdate) -> Sequence[fx.Effect]: ...
    def on_applied(self, update: entries.AttributeUpdate) -> None: ...
    def on_lost(self, update: entries.AttributeUpdate, now: int, *, is_queue_full: bool) -> Sequence[fx.Effect]: ...


class AttributesForDeparture(Protocol):
    """A node submits its delayed updates before it leaves."""

    def flush(self) -> Sequence[fx.Effect]: ...


class AttributeDampener(ManagerPart):
    """The component of the manager (a node's main cluster process) that holds back attribute updates that have a delay,
    and resubmits lost ones.
    """

    EVENTS = (ev.EntryApplied, ev.ClusterSituation)
    TIMERS = (TIMER_PREFIX,)

    def __init__(self) -> None:
        self._delayed: dict[str, entries.AttributeUpdate] = {}
        self._in_flight: dict[str, entries.AttributeUpdate] = {}  # submitted to the log, not applied yet
        # For each node with a delayed value: its boot ID, and whether it is known to be stopped.
        self._node_states: dict[str, tuple[str, bool]] = {}

    def handle(self, event: ev.RoutedEvent, moment: ClusterEventContext) -> Sequence[fx.Effect]:
        if not self._delayed:
            self._node_states = {}
            return ()
        effects = self._drop_erased(moment.state)
        match event:
            case ev.TimerFired():
                effects += self.on_timer(event.name)
            case ev.EntryApplied(entry=entries.AttributeUpdate(is_dampened=True) as update) if event.changed:
                effects += self._end_delays(
                    [
                        key
                        for key, delayed in self._delayed.items()
                        if delayed.name == update.name and delayed.node != update.node
                    ]
                )
            case ev.EntryApplied(entry=entries.AttributeUpdate() as update, is_own=False) if (
                update.is_dampened is not True
            ):
                effects += self._drop([key for key, delayed in self._delayed.items() if _overwrites(update, delayed)])
        return effects

    def _drop_erased(self, state: ReplicatedState) -> list[fx.Effect]:
        """Drop the values of the nodes that have stopped, rebooted or been removed since the last call."""
        former_states = self._node_states
        self._node_states = {update.node: _node_state(state, update.node) for update in self._delayed.values()}
        erased_nodes = []
        for node, (boot_id, is_stopped) in self._node_states.items():
            former_boot_id, was_stopped = former_states.get(node, (boot_id, is_stopped))
            if former_boot_id not in ("", boot_id) or (is_stopped and not was_stopped):
                erased_nodes.append(node)
        return self._drop([key for key, update in self._delayed.items() if update.node in erased_nodes])

    def _drop(self, keys: Sequence[str]) -> list[fx.Effect]:
        return [fx.CancelTimer(name=TIMER_PREFIX + key) for key in keys if self._delayed.pop(key, None) is not None]

    def dampen(
        self, update: entries.AttributeUpdate, delay_ms: int, now: int, state: ReplicatedState
    ) -> Sequence[fx.Effect]:
        """Hold back an update that changes the value. One that repeats it must not use up the next change's delay."""
        key = _key_of(update)
        last_update = self._in_flight.get(key)
        logged_value = (
            last_update.value
            if last_update
            else get_any_attribute(state.cib, update.node, update.name, update.set_type)
        )
        update = msgspec.structs.replace(update, is_dampened=True)
        if update.value == logged_value and not update.pattern:
            return [*self._drop([key]), self._submit(update)]
        self._node_states[update.node] = _node_state(state, update.node)
        return self.set(update, delay_ms, now)

    def pending_update(
        self, node: str, name: str, set_type: str = "instance_attributes"
    ) -> entries.AttributeUpdate | None:
        """Return the last update that was set on this node and is not in the replicated state yet, if there is one."""
        key = _key(node, name, set_type)
        update = self._delayed.get(key) or self._in_flight.get(key)
        return None if update is None or update.pattern else update

    def pending_characters(self, node: str) -> int:
        """Return the total length of the names and values that were set for `node` and are not in the replicated state
        yet.
        """
        updates = (*self._delayed.values(), *self._in_flight.values())
        return sum(len(update.name) + len(update.value or "") for update in updates if update.node == node)

    def delayed_count(self, node: str) -> int:
        """Return how many attributes of a node wait for the end of their delay."""
        return sum(update.node == node for update in self._delayed.values())

    def set(self, update: entries.AttributeUpdate, delay_ms: int, now: int) -> Sequence[fx.Effect]:
        """Submit an update to the log, now or after its delay."""
        key = _key_of(update)
        if key in self._delayed:
            self._delayed[key] = update
            return []
        if delay_ms <= 0 or len(self._delayed) >= NAMES_MAX:
            return [self._submit(update)]
        self._delayed[key] = update
        return [fx.SetTimer(name=TIMER_PREFIX + key, at=now + delay_ms * MILLISECOND)]

    def submit_preceding(self, update: entries.AttributeUpdate) -> Sequence[fx.Effect]:
        """Submit the delayed updates that must precede `update`, which is about to be logged without a delay.

        These are the update for the same name or, if `update` is a pattern, those for all names that it may match.
        """
        keys = (
            [key for key, delayed in self._delayed.items() if delayed.node == update.node]
            if update.pattern
            else [_key_of(update)]
        )
        return self._end_delays(keys)

    def _end_delays(self, keys: Sequence[str]) -> list[fx.Effect]:
        effects: list[fx.Effect] = []
        for key in keys:
            log_effects = self.on_timer(TIMER_PREFIX + key)
            effects += [fx.CancelTimer(name=TIMER_PREFIX + key), *log_effects] if log_effects else []
        return effects

    def on_applied(self, update: entries.AttributeUpdate) -> None:
        key = _key_of(update)
        if key in self._in_flight and self._in_flight[key].request_id == update.request_id:
            del self._in_flight[key]

    def on_lost(self, update: entries.AttributeUpdate, now: int, *, is_queue_full: bool) -> Sequence[fx.Effect]:
        """Resubmit an update that was lost in flight.

        If `is_queue_full` is true, the send queue has no space for the update now, so it is retried later. A newer
        value may replace it by then.
        """
        if not is_queue_full:
            return [fx.SubmitEntry(entry=update)]
        self.on_applied(update)  # it is no longer in flight
        if _key_of(update) in self._delayed:
            return []
        if len(self._delayed) >= NAMES_MAX:
            return [
                fx.Report(severity="error", code="attribute-lost", fields={"name": update.name, "node": update.node})
            ]
        return self.set(update, RETRY_MS, now)

    def on_timer(self, name: str) -> Sequence[fx.Effect]:
        """Submit the update whose delay has expired. `name` begins with `TIMER_PREFIX`."""
        update = self._delayed.pop(name.removeprefix(TIMER_PREFIX), None)
        return [] if update is None else [self._submit(update)]

    def flush(self) -> Sequence[fx.Effect]:
        """Submit all delayed updates now (for attrd_updater --refresh, and before this node leaves)."""
        return self._end_delays(list(self._delayed))

    def _submit(self, update: entries.AttributeUpdate) -> fx.Effect:
        key = _key_of(update)
        if key in self._in_flight or len(self._in_flight) < NAMES_MAX:
            self._in_flight[key] = update
        return fx.SubmitEntry(entry=update)


def _node_state(state: ReplicatedState, node: str) -> tuple[str, bool]:
    record = state.nodes.get(node)
    return ("", False) if record is None else (record.boot_id, stop_evidence(record.presence) is not None)


def _overwrites(update: entries.AttributeUpdate, delayed: entries.AttributeUpdate) -> bool:
    if not update.pattern:
        return _key_of(update) == _key_of(delayed)
    if (update.node, update.set_type) != (delayed.node, delayed.set_type):
        return False
    try:
        return compile_pattern(update.name).search(delayed.name) is not None
    except PatternError:
        return False  # The log has deleted nothing for it either.


def _key(node: str, name: str, set_type: str) -> str:
    return f"{node}\0{set_type}\0{name}"


def _key_of(update: entries.AttributeUpdate) -> str:
    return _key(update.node, update.name, update.set_type)
