"""Remembers when the agents of this node's services were starting something.

An agent that asks a running helper, such as a tmux server, to start its program leaves no process of its own. The time
of its creation is then all that ties the program to its resource. Times are in the unit of `Process.start_ticks`.
"""

from __future__ import annotations

import os
import sys

from .definition import AGENTS_WITHOUT_PROCESSES
from .processes import Process, boot_ticks_before_now

PERIODS_MAX = 8  # for each service; the first, which is that of its start, is always kept
_OPEN_END = sys.maxsize


class StartPeriods:
    """The periods in which the actions of each running service may have created processes."""

    def __init__(self) -> None:
        self._periods: dict[str, list[tuple[int, int]]] = {}

    def inherit(self, service: str, periods: list[tuple[int, int]] | None) -> None:
        """Record a service that an earlier manager has started: in these periods, or else at some time before now."""
        self._periods[service] = [(0, _OPEN_END)] if periods is None else periods
        self.end(service)

    def of(self, service: str) -> list[tuple[int, int]]:
        return self._periods.get(service, [])

    def begin(self, service: str, agent: str) -> None:
        if agent not in (*AGENTS_WITHOUT_PROCESSES, "Filesystem"):  # A mount has at most a FUSE daemon of its own.
            periods = self._periods.setdefault(service, [])
            periods.append((boot_ticks_before_now(0), _OPEN_END))
            del periods[1 : 1 - PERIODS_MAX]

    def end(self, service: str) -> None:
        if service in self._periods:
            now = boot_ticks_before_now(0)
            self._periods[service] = [(began, min(ended, now)) for began, ended in self._periods[service]]

    def forget(self, service: str) -> None:
        self._periods.pop(service, None)

    def may_have_created(self, service: str, process: Process, delay_s: float = 0.0) -> bool:
        """Return whether the process was created during an action of the service, or up to `delay_s` after it."""
        delay_ticks = delay_s * os.sysconf("SC_CLK_TCK")
        return any(
            began <= process.start_ticks <= ended + delay_ticks for began, ended in self._periods.get(service, ())
        )
