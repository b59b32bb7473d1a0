"""While all nodes change their engine, each is alone on the next one for a moment. The manager hears of the group when all are there, or
when the time for that is over: alone it may have no quorum, and would stop what it runs.

Nothing is left out and nothing changes its place: it is as if the manager had read its socket late. It is so after each end of an engine
until then, as all may go back to the former one.
"""

from __future__ import annotations

from collections.abc import Collection

from quorate.model.engine import group

_OF_VIEWS = (group.ViewChanged, group.Delivered, group.SubmissionLost)


class Meeting:
    """Holds back the views of a new engine until all nodes have met on it, or the time is over. `until` is that time, in ns of BOOTTIME."""

    def __init__(self) -> None:
        self.until = 0
        self._nodes: frozenset[int] = frozenset()
        self._has_left = False  # an engine has ended, and not all have met since
        self._held: list[group.EngineEvent] = []

    def begin(self, nodes: Collection[int], until: int) -> None:
        self._nodes, self.until = frozenset(nodes), until

    def hear(self, event: group.EngineEvent, now: int) -> list[group.EngineEvent]:
        """What the manager is to hear now."""
        if isinstance(event, group.EngineGone):
            self._has_left = now < self.until
            self._held.clear()  # its views are over, and nothing was submitted in them
            return [event]
        if now >= self.until:
            return [*self.over(), event]
        if not self._has_left or not isinstance(event, _OF_VIEWS):
            return [event]
        self._held.append(event)
        if isinstance(event, group.ViewChanged) and self._nodes <= set(event.view.members):
            return self._told()
        return []

    def over(self) -> list[group.EngineEvent]:
        """What was held back."""
        self.until = 0
        return self._told()

    def _told(self) -> list[group.EngineEvent]:
        held, self._held, self._has_left = self._held, [], False
        return held
