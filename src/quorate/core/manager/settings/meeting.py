"""Delays engine events while all nodes change their engine (the membership and messaging process).

During the change, each node is alone on the new engine for a moment. Alone it may have no quorum, and would stop its
services. So engine events pass through an `EngineChangeBarrier` on their way to the manager. The barrier gives the new
views (memberships) to the manager only when all nodes have joined or the deadline has passed.

The events of a running engine are only delayed, as if the manager had read its socket late. Until the deadline, the
barrier closes again whenever an engine exits, because the nodes may all fall back to the former engine.
"""

from __future__ import annotations

from collections.abc import Collection

from quorate.model.engine import group

_VIEW_EVENTS = (group.ViewChanged, group.MessageDelivered, group.SubmissionLost)


class EngineChangeBarrier:
    """Holds back the views of a new engine until all nodes have joined it or the deadline has passed."""

    def __init__(self) -> None:
        self.deadline = 0  # the deadline, in BOOTTIME ns
        self._expected_node_ids: frozenset[int] = frozenset()
        self._has_engine_exited = False  # an engine has exited, and not all nodes have met since
        self._held_events: list[group.EngineEvent] = []

    def begin(self, node_ids: Collection[int], deadline: int) -> None:
        """Expect an engine change after which the nodes with these ids should meet by `deadline`."""
        self._expected_node_ids, self.deadline = frozenset(node_ids), deadline

    def on_event(self, event: group.EngineEvent, now: int) -> list[group.EngineEvent]:
        """Take one engine event, and return the events that the manager should receive now."""
        if isinstance(event, group.EngineDied):
            self._has_engine_exited = now < self.deadline
            self._held_events.clear()  # the manager never saw the dead engine's views, so it need not learn of them
            return [event]
        if now >= self.deadline:
            return [*self.finish(), event]
        if not self._has_engine_exited or not isinstance(event, _VIEW_EVENTS):
            return [event]
        self._held_events.append(event)
        if isinstance(event, group.ViewChanged) and self._expected_node_ids <= set(event.view.members):
            return self._release_held_events()
        return []

    def finish(self) -> list[group.EngineEvent]:
        """End the wait, and return the events that were held back."""
        self.deadline = 0
        return self._release_held_events()

    def _release_held_events(self) -> list[group.EngineEvent]:
        held_events, self._held_events, self._has_engine_exited = self._held_events, [], False
        return held_events
