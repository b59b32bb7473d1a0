"""Wakes the event loop of a manager or a remote node when one of the core's named timers is due."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from quorate.core import events
from quorate.host import clock
from quorate.host.event_loop.timers import Timers
from quorate.model.ids import SECOND


class TimerAlarm:
    """Posts `TimerFired` for each of `timers` that is due. Call `arm` after changing the timers."""

    def __init__(self, loop: asyncio.AbstractEventLoop, timers: Timers, post: Callable[[events.Event], None]) -> None:
        self._loop = loop
        self._timers = timers
        self._post = post
        self._loop_timer: asyncio.TimerHandle | None = None
        self._loop_timer_at = 0

    def arm(self) -> None:
        """Keep one timer of the event loop set for the core's earliest timer."""
        deadline = self._timers.next_at()
        if self._loop_timer is not None:
            if deadline == self._loop_timer_at:
                return
            self._loop_timer.cancel()
            self._loop_timer = None
        if deadline is not None:
            self._loop_timer_at = deadline
            self._loop_timer = self._loop.call_later(max(0, deadline - clock.now()) / SECOND, self.fire_due_timers)

    def fire_due_timers(self) -> None:
        if self._loop_timer is not None:
            self._loop_timer.cancel()
        self._loop_timer = None
        now = clock.now()
        while (name := self._timers.pop_due(now)) is not None:
            self._post(events.TimerFired(name=name))
        self.arm()

    def close(self) -> None:
        if self._loop_timer is not None:
            self._loop_timer.cancel()
