"""Holds back the actions that cannot begin yet, because of a shortage or a disk that does not answer."""

from __future__ import annotations

from collections.abc import Callable

from quorate.base.shortages import RETRY_SECONDS
from quorate.host import clock
from quorate.host.event_loop.timers import Loop, Timer
from quorate.model.ids import SECOND

ResumeCallback = Callable[
    [float, bool], None
]  # It gets the seconds that have passed, and whether the action is killed.


class PostponedActions:
    """The actions that wait for their next attempt, by key."""

    def __init__(self, loop: Loop) -> None:
        self._loop = loop
        self._timers: dict[str, Timer] = {}
        self._killed_keys: set[str] = set()

    def __len__(self) -> int:
        return len(self._timers)

    def add(self, key: str, attempted_at: int, resume: ResumeCallback) -> None:
        """Call `resume` shortly. The time counts from `attempted_at`, when the failed attempt began."""

        def on_due() -> None:
            is_killed = key in self._killed_keys
            self._killed_keys.discard(key)
            del self._timers[key]
            resume((clock.now() - attempted_at) / SECOND, is_killed)

        self._timers[key] = self._loop.call_later(RETRY_SECONDS, on_due)

    def kill(self, key: str) -> None:
        if key in self._timers:
            self._killed_keys.add(key)

    def close(self) -> None:
        while self._timers:
            self._timers.popitem()[1].cancel()
