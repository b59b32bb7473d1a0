"""The timer interface of an event loop, and a set of named timers for the code that drives a state machine."""

from __future__ import annotations

import heapq
from collections.abc import Callable
from typing import Any, Protocol


class Timer(Protocol):
    def cancel(self) -> None: ...


class Loop(Protocol):
    """The methods that are needed of an event loop. The asyncio loop has them."""

    def add_reader(self, fd: int, callback: Callable[..., Any], *args: Any) -> Any: ...

    def remove_reader(self, fd: int) -> Any: ...

    def call_later(self, delay: float, callback: Callable[..., Any], *args: Any) -> Timer: ...

    def call_soon(self, callback: Callable[..., Any], *args: Any) -> Any: ...

    def call_soon_threadsafe(self, callback: Callable[..., Any], *args: Any) -> Any: ...


class Timers:
    """Named timers. Setting a timer again reschedules it. Due timers are returned in time order."""

    def __init__(self) -> None:
        self._deadlines: dict[str, int] = {}
        self._heap: list[tuple[int, str]] = []

    def set(self, name: str, at: int) -> None:
        if self._deadlines.get(name) == at:
            return
        self._deadlines[name] = at
        heapq.heappush(self._heap, (at, name))
        if len(self._heap) > 64 + 4 * len(self._deadlines):  # Most heap entries are stale by now.
            self._heap = [(at, name) for name, at in self._deadlines.items()]
            heapq.heapify(self._heap)

    def cancel(self, name: str) -> None:
        self._deadlines.pop(name, None)

    def next_at(self) -> int | None:
        heap = self._heap
        while heap:
            at, name = heap[0]
            if self._deadlines.get(name) == at:
                return at
            heapq.heappop(heap)
        return None

    def pop_due(self, now: int) -> str | None:
        """Remove the earliest timer that is due and return its name, or None if none is due."""
        at = self.next_at()
        if at is None or at > now:
            return None
        _, name = heapq.heappop(self._heap)
        del self._deadlines[name]
        return name
