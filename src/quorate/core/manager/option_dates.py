"""Wakes the manager when a date rule changes the cluster options."""

from __future__ import annotations

from collections.abc import Sequence

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.effects import ManagerOutput
from quorate.core.parts import ClusterEventContext, ManagerPart
from quorate.model.cib import parsed_options_at
from quorate.model.ids import SECOND

from .cluster import ClusterView
from .outputs import OutputCollector

OPTION_CHANGE_TIMER = "node-options"


class OptionChangeTimer(ManagerPart):
    """Wakes the manager at the next date on which a rule changes the cluster options.

    The situation is then recomputed even if nothing else happens.
    """

    EVENTS = (ev.DriverEventHandled,)
    TIMERS = (OPTION_CHANGE_TIMER,)

    def __init__(self, cluster: ClusterView, outputs: OutputCollector) -> None:
        self._cluster = cluster
        self._outputs = outputs
        self._next_change_at: int | None = None  # the date for which the timer is set, in wall-clock seconds

    def handle(self, event: ev.RoutedEvent, moment: ClusterEventContext) -> Sequence[ManagerOutput]:
        if isinstance(event, ev.TimerFired):
            self._next_change_at = None  # the wall clock may not have reached the date; then the timer is set again
            return ()
        next_change = parsed_options_at(moment.state.cib, self._cluster.local_time).next_change_at
        if next_change != self._next_change_at:
            self._next_change_at = next_change
            if next_change is not None:
                self._outputs.emit(
                    fx.SetTimer(name=OPTION_CHANGE_TIMER, at=moment.now + max(1, next_change - moment.wall) * SECOND)
                )
        return ()
