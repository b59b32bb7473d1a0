"""How far a long run is, on standard error: in place on a terminal, else a line a minute, so that a log shows it too."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable

from quorate.model.ids import SECOND

ON_TERMINAL_NS = SECOND // 2
IN_LOG_NS = 60 * SECOND


def _now() -> int:
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)


class Progress:
    """`what` is counted, up to `total`. The first line comes after one pause, so short runs tell nothing."""

    def __init__(self, total: int, what: str, clock: Callable[[], int] = _now) -> None:
        self._total = total
        self._what = what
        self._clock = clock
        self._done = 0
        self._told_at = clock()

    def step(self, found: str = "") -> None:
        """One more is done; `found`: what there is to say of all so far."""
        self._done += 1
        now, is_terminal = self._clock(), sys.stderr.isatty()
        if now - self._told_at < (ON_TERMINAL_NS if is_terminal else IN_LOG_NS):
            return
        self._told_at = now
        line = f"{self._done} of {self._total} {self._what}{', ' if found else ''}{found}"
        if is_terminal:  # over the former one, so not as text
            sys.stderr.buffer.write(f"\r{line}".encode())
            sys.stderr.flush()
        else:
            print(line, file=sys.stderr, flush=True)
