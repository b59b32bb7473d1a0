"""Signs of life while the loop is busy with one event.

A large change takes a second of the processor, and on a machine with much other work that second takes a minute. The kernel counts
the processor time of this process, and interrupts it for each `_EVERY_S` of it. If the main thread has worked in that time, it says
so. It may do so until one turn of the loop has taken `most_ns` of processor time: then it counts as hanging.

Not for a node on whose end others count by time alone (`core/quorum/conditions`): there a busy manager is as bad as a dead one.
"""

from __future__ import annotations

import signal
import time
from collections.abc import Callable
from types import FrameType

from quorate.model.ids import MILLISECOND

_EVERY_S = 0.05
_SHARE_NS = MILLISECOND  # of the main thread, since the last interruption: other threads work as well


class AtWork:
    """Gives signs of life while the manager computes: between `begin` and `end`, in the main thread. `tell` gives the sign."""

    def __init__(self, tell: Callable[[], None], most_ns: int) -> None:
        self._tell = tell
        self._most_ns = most_ns
        self._turned_at = self._seen_at = time.thread_time_ns()
        self._is_on = False

    def begin(self) -> None:
        if not self._is_on:
            self._is_on = True
            signal.signal(signal.SIGPROF, self._interrupted)
            signal.siginterrupt(signal.SIGPROF, False)
            signal.setitimer(signal.ITIMER_PROF, _EVERY_S, _EVERY_S)

    def end(self) -> None:
        """The handler stays: a last signal may still be on its way to another thread, and without a handler it ends the process."""
        if self._is_on:
            self._is_on = False
            signal.setitimer(signal.ITIMER_PROF, 0)

    def turned(self) -> None:
        """The loop has come to its next turn."""
        self._turned_at = time.thread_time_ns()

    def _interrupted(self, _: int, __: FrameType | None) -> None:
        worked = time.thread_time_ns()
        if self._is_on and worked - self._seen_at >= _SHARE_NS and worked - self._turned_at <= self._most_ns:
            self._tell()
        self._seen_at = worked
