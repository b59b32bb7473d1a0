"""Timers by name on an asyncio loop, by the core's clock."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from quorate.model.ids import SECOND

from . import clock
from .timers import Timers

_LOOK_S = 1.0  # asyncio's clock stands still while the machine sleeps


class Alarm:
    """Named timers on the event loop. `fire` gets the name of each timer that is due, never from inside a call."""

    def __init__(self, fire: Callable[[str], None]) -> None:
        self._fire = fire
        self._timers = Timers()
        self._loop = asyncio.get_running_loop()
        self._handle: asyncio.TimerHandle | None = None

    def set(self, name: str, at: int) -> None:
        self._timers.set(name, at)
        self._arm()

    def cancel(self, name: str) -> None:
        self._timers.cancel(name)

    def close(self) -> None:
        if self._handle is not None:
            self._handle.cancel()

    def _arm(self) -> None:
        at = self._timers.next_at()
        self.close()
        if at is not None:
            self._handle = self._loop.call_later(min(_LOOK_S, max(0, at - clock.now()) / SECOND), self._look)

    def _look(self) -> None:
        while (name := self._timers.pop_due(clock.now())) is not None:
            self._fire(name)
        self._arm()
