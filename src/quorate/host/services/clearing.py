"""Kills what is left of a service (a resource's processes) after its agent has reported a successful stop.

`core/leftovers.py` decides which processes belong to the service. This module decides when they get which signal. A
`Survey` is a snapshot of the service's live processes, by PID. A main process is one that an agent's action left
running and whose parent is not part of the service.
"""

from __future__ import annotations

import signal
from collections.abc import Callable, Collection

import msgspec

from quorate.core.leftovers import ServiceProcess, service_pids
from quorate.host import clock
from quorate.model.ids import SECOND

from .processes import Process, ProcessKey
from .survey import USER_SWITCHES, LivingProcess, Survey

GRACE_S = 0.2  # for processes that are already exiting
PATIENCE_S = 2.0  # between SIGTERM and SIGKILL, for a process that has nothing to save
TERM_SHARE = 2 / 3  # share of the stop's remaining time between SIGTERM and SIGKILL, for all other processes
POLL_S = 0.05
POLL_S_MAX = 0.5
# minimum time, even if the agent used its whole timeout, because a failed stop gets the node fenced
LEAST_S = 1.0
AFTER_SIGKILL_S = 0.3  # minimum time between sending SIGKILL to all and failing the stop
NAMED_MAX = 10


class Remains(msgspec.Struct, frozen=True, kw_only=True):
    """The processes that were still running after an agent's stop."""

    killed: tuple[Process, ...] = ()
    surviving: tuple[Process, ...] = ()  # they belong to the service and have survived SIGKILL
    left: tuple[Process, ...] = ()  # left running on purpose


class Clearing:
    """Kills the remaining processes of one service, and calls `on_done` once.

    `find` returns the service's processes, given those that were seen earlier. `describe` returns the facts about them.
    `worker_programs` are the programs of main processes that had died before the stop.
    """

    def __init__(
        self,
        later: Callable[[float, Callable[[], None]], object],
        find: Callable[[Collection[Process]], Survey],
        describe: Callable[[Survey], list[ServiceProcess]],
        *,
        own_programs: Collection[str],
        worker_programs: Collection[str],
        limit_s: float,
        on_done: Callable[[Remains], None],
    ) -> None:
        self._later, self._find, self._describe, self._on_done = later, find, describe, on_done
        self._own_programs, self._worker_programs = own_programs, worker_programs
        self._started_at = clock.now()
        self._limit = max(limit_s, LEAST_S)
        self._own: dict[ProcessKey, Process] = {}
        self._left: dict[ProcessKey, Process] = {}
        self._found_at: dict[ProcessKey, float] = {}
        self._terminated: set[Process] = set()  # the processes that have been sent SIGTERM
        self._decided_at: float | None = None
        self._killed_at: float | None = None  # the first round in which all processes got SIGKILL

    def poll(self) -> None:
        """Signal what is left of the service, and poll again until it is gone. Each round also finds what was forked meanwhile."""
        living = self._find((*self._own.values(), *self._left.values()))
        elapsed = (clock.now() - self._started_at) / SECOND
        if living and self._decided_at is None:
            if elapsed < GRACE_S or (elapsed < min(PATIENCE_S, self._limit / 4) and self._is_ambiguous(living)):
                self._later(POLL_S, self.poll)
                return
            self._decided_at = elapsed
        self._classify(living, elapsed)
        own = [entry for entry in living.values() if entry.process.key in self._own]
        if self._killed_at is None and elapsed >= self._limit * TERM_SHARE:
            self._killed_at = elapsed  # this may be after the limit, if the manager was busy
        deadline = max(
            self._limit, (self._decided_at or 0.0) + LEAST_S - GRACE_S, (self._killed_at or 0.0) + AFTER_SIGKILL_S
        )
        if own and elapsed < deadline:
            parents = {entry.stat.parent for entry in own}
            for entry in own:
                self._signal(entry, elapsed, has_children=entry.process.pid in parents)
            self._later(min(max(POLL_S, elapsed / 50), POLL_S_MAX, self._limit / 20), self.poll)
            return
        alive = {entry.process.key for entry in own}
        self._on_done(
            Remains(
                killed=tuple(process for key, process in self._own.items() if key not in alive),
                surviving=tuple(entry.process for entry in own),
                left=tuple(entry.process for entry in living.values() if entry.process.key in self._left),
            )
        )

    def _is_ambiguous(self, living: Survey) -> bool:
        """Return whether several main processes live and none has exited. The agent may have signalled one without waiting for it."""
        mains = [process for process in self._describe(living) if process.is_main]
        return len(mains) > 1 and not any(main.has_exited for main in mains)

    def _classify(self, living: Survey, elapsed: float) -> None:
        """Classify the new processes. Earlier decisions stand, because killing one process changes the facts about the
        others.
        """
        keys = {pid: entry.process.key for pid, entry in living.items()}
        new = [pid for pid, key in keys.items() if key not in self._own and key not in self._left]
        if not new:
            return
        processes = [
            process
            if process.has_exited
            else msgspec.structs.replace(
                process,
                is_member=process.is_member or keys[process.pid] in self._own,
                was_left=process.was_left or keys[process.pid] in self._left,
            )
            for process in self._describe(living)
        ]
        own = service_pids(processes, self._own_programs)
        for pid in new:
            (self._own if pid in own else self._left)[keys[pid]] = living[pid].process
            self._found_at[keys[pid]] = elapsed

    def _signal(self, entry: LivingProcess, elapsed: float, *, has_children: bool) -> None:
        process, found_at = entry.process, self._found_at[entry.process.key]
        is_newcomer = found_at != self._decided_at  # perhaps a step of the shutdown, such as a script that saves data
        has_nothing_to_save = entry.stat.ignores_sigterm or process.program in self._worker_programs
        if elapsed >= self._limit * TERM_SHARE or (has_nothing_to_save and elapsed >= found_at + PATIENCE_S):
            process.send(signal.SIGKILL)
        elif process.name in USER_SWITCHES and has_children:
            return  # it exits with its child, and on SIGTERM it would kill that child after two seconds
        elif not (
            process in self._terminated
            or entry.stat.ignores_sigterm
            or (is_newcomer and elapsed < found_at + PATIENCE_S)
        ):
            self._terminated.add(process)
            process.send(signal.SIGTERM)
            process.send(signal.SIGCONT)


def format_processes(processes: Collection[Process]) -> tuple[str, ...]:
    """Format processes for messages, as in "12 (nginx)". Only the first LISTED_PROCESSES_MAX are included."""
    return tuple(f"{process.pid} ({process.name or '?'})" for process in list(processes)[:NAMED_MAX])
