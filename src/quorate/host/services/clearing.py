"""Kills the processes of a service (a resource) that are still running after its agent has reported a successful stop.

An agent can miss processes, for example the workers of a daemon that has crashed. They could keep using the service's
port or data while it starts elsewhere. They get SIGTERM first and SIGKILL later, within the time that is left of the
stop's timeout.

`core/leftovers.py` decides which processes belong to the service. This module decides when they get which signal. A
main process is one that an agent's action left running and whose parent is not part of the service.
"""

from __future__ import annotations

import signal
from collections.abc import Callable, Collection

import msgspec

from quorate.base.shortages import RETRY_SECONDS, TryAgain, require_descriptors
from quorate.core.leftovers import ServiceProcess, service_pids
from quorate.host import clock
from quorate.model.ids import SECOND

from .processes import Process, ProcessKey
from .survey import USER_SWITCH_PROGRAMS, LiveProcess, Survey

EXIT_GRACE_S = 0.2  # for processes that are already exiting
SHORT_KILL_DELAY_S = 2.0  # between SIGTERM and SIGKILL, for a process that has nothing to save
# for all other processes, SIGKILL is sent after this fraction of the stop's remaining time
SIGTERM_TIME_FRACTION = 2 / 3
POLL_INTERVAL_MIN_S = 0.05
POLL_INTERVAL_MAX_S = 0.5
# The cleanup gets at least this long, even if the agent used its whole timeout, because a failed stop gets the node
# fenced.
TIME_LIMIT_MIN_S = 1.0
WAIT_AFTER_SIGKILL_S = 0.3  # minimum time between sending SIGKILL to all and failing the stop
LISTED_PROCESSES_MAX = 10
_DESCRIPTORS_PER_POLL = 2  # A signal needs a pidfd and the process's stat file.


class CleanupResult(msgspec.Struct, frozen=True, kw_only=True):
    """The processes that were still running after an agent's stop."""

    killed: tuple[Process, ...] = ()
    surviving: tuple[Process, ...] = ()  # they belong to the service and have survived SIGKILL
    left_running: tuple[Process, ...] = ()  # left running on purpose
    read_error: str = ""  # why the processes could not be listed; any of them may still run


class ProcessCleanup:
    """Kills the remaining processes of one service, and calls `on_done` once.

    - `find_processes` returns the service's live processes by PID, given those that were seen earlier.
    - `describe_processes` returns the facts that decide whether those processes belong to the service.
    - `own_programs` are the names of the service's own programs.
    - `worker_programs` are the programs of the main processes that had died before the stop. For example, if the nginx
      master has crashed, its workers still run nginx. Such processes are assumed to have no data to save.
    - `time_limit_s` is the time that is left of the stop's timeout.
    """

    def __init__(
        self,
        call_later: Callable[[float, Callable[[], None]], object],
        find_processes: Callable[[Collection[Process]], Survey],
        describe_processes: Callable[[Survey], list[ServiceProcess]],
        *,
        own_programs: Collection[str],
        worker_programs: Collection[str],
        time_limit_s: float,
        on_done: Callable[[CleanupResult], None],
    ) -> None:
        self._call_later, self._find_processes, self._describe_processes, self._on_done = (
            call_later,
            find_processes,
            describe_processes,
            on_done,
        )
        self._own_programs, self._worker_programs = own_programs, worker_programs
        self._started_at = clock.now()
        self._time_limit_s = max(time_limit_s, TIME_LIMIT_MIN_S)
        self._processes_to_kill: dict[ProcessKey, Process] = {}
        self._processes_to_leave: dict[ProcessKey, Process] = {}
        self._first_seen_at: dict[ProcessKey, float] = {}  # in seconds since the cleanup began
        self._sigterm_recipients: set[Process] = set()
        self._first_classified_at: float | None = None
        self._sigkill_round_at: float | None = None  # the first round in which all processes got SIGKILL

    def poll(self) -> None:
        """Signal what is left of the service, and poll again until it is gone. Each round also finds what was forked
        meanwhile.
        """
        try:
            live_processes = self._survey()
        except TryAgain as cause:
            if clock.now() - self._started_at < self._time_limit_s * SECOND:
                self._call_later(RETRY_SECONDS, self.poll)
            else:
                self._on_done(CleanupResult(read_error=str(cause)))
            return
        elapsed_s = (clock.now() - self._started_at) / SECOND
        if live_processes and self._first_classified_at is None:
            if elapsed_s < EXIT_GRACE_S or (
                elapsed_s < min(SHORT_KILL_DELAY_S, self._time_limit_s / 4)
                and self._is_main_exit_possibly_pending(live_processes)
            ):
                self._call_later(POLL_INTERVAL_MIN_S, self.poll)
                return
            self._first_classified_at = elapsed_s
        self._classify(live_processes, elapsed_s)
        targets = [entry for entry in live_processes.values() if entry.process.key in self._processes_to_kill]
        if self._sigkill_round_at is None and elapsed_s >= self._time_limit_s * SIGTERM_TIME_FRACTION:
            self._sigkill_round_at = elapsed_s  # this may be after the limit, if the event loop was busy
        deadline = max(
            self._time_limit_s,
            (self._first_classified_at or 0.0) + TIME_LIMIT_MIN_S - EXIT_GRACE_S,
            (self._sigkill_round_at or 0.0) + WAIT_AFTER_SIGKILL_S,
        )
        if targets and elapsed_s < deadline:
            parents = {entry.stat.parent_pid for entry in targets}
            for entry in targets:
                self._signal_process(entry, elapsed_s, has_children=entry.process.pid in parents)
            self._call_later(
                min(max(POLL_INTERVAL_MIN_S, elapsed_s / 50), POLL_INTERVAL_MAX_S, self._time_limit_s / 20), self.poll
            )
            return
        surviving_keys = {entry.process.key for entry in targets}
        self._on_done(
            CleanupResult(
                killed=tuple(process for key, process in self._processes_to_kill.items() if key not in surviving_keys),
                surviving=tuple(entry.process for entry in targets),
                left_running=tuple(
                    entry.process for entry in live_processes.values() if entry.process.key in self._processes_to_leave
                ),
            )
        )

    def _survey(self) -> Survey:
        """Return the live processes. Raises TryAgain without descriptors, because all would then seem to have exited."""
        require_descriptors(_DESCRIPTORS_PER_POLL)
        live_processes = self._find_processes((*self._processes_to_kill.values(), *self._processes_to_leave.values()))
        require_descriptors(_DESCRIPTORS_PER_POLL)  # The shortage may have begun meanwhile.
        return live_processes

    def _is_main_exit_possibly_pending(self, live_processes: Survey) -> bool:
        """Return whether a main process may be about to exit.

        That is possible if there are several and none has exited yet. The agent may have signalled one of them without
        waiting for it.
        """
        main_processes = [process for process in self._describe_processes(live_processes) if process.is_main]
        return len(main_processes) > 1 and not any(main.has_exited for main in main_processes)

    def _classify(self, live_processes: Survey, elapsed_s: float) -> None:
        """Decide for each new process whether to kill it or to leave it running.

        Earlier decisions are kept, because killing a process changes the process tree on which they were based.
        """
        keys = {pid: entry.process.key for pid, entry in live_processes.items()}
        new_pids = [
            pid
            for pid, key in keys.items()
            if key not in self._processes_to_kill and key not in self._processes_to_leave
        ]
        if not new_pids:
            return
        processes = [
            process
            if process.has_exited
            else msgspec.structs.replace(
                process,
                is_known_service_process=process.is_known_service_process
                or keys[process.pid] in self._processes_to_kill,
                was_left_running=process.was_left_running or keys[process.pid] in self._processes_to_leave,
            )
            for process in self._describe_processes(live_processes)
        ]
        own_pids = service_pids(processes, self._own_programs)
        for pid in new_pids:
            (self._processes_to_kill if pid in own_pids else self._processes_to_leave)[keys[pid]] = live_processes[
                pid
            ].process
            self._first_seen_at[keys[pid]] = elapsed_s

    def _signal_process(self, live_process: LiveProcess, elapsed_s: float, *, has_children: bool) -> None:
        process, first_seen_at = live_process.process, self._first_seen_at[live_process.process.key]
        is_newcomer = (
            first_seen_at != self._first_classified_at
        )  # a process that appeared later may be a step of the shutdown, such as a script that saves data
        has_nothing_to_save = live_process.stat.ignores_sigterm or process.program in self._worker_programs
        if elapsed_s >= self._time_limit_s * SIGTERM_TIME_FRACTION or (
            has_nothing_to_save and elapsed_s >= first_seen_at + SHORT_KILL_DELAY_S
        ):
            process.send_signal(signal.SIGKILL)
        elif process.name in USER_SWITCH_PROGRAMS and has_children:
            return  # `su` exits with its child. On SIGTERM it would kill that child after only two seconds.
        elif not (
            process in self._sigterm_recipients
            or live_process.stat.ignores_sigterm
            or (is_newcomer and elapsed_s < first_seen_at + SHORT_KILL_DELAY_S)
        ):
            self._sigterm_recipients.add(process)
            process.send_signal(signal.SIGTERM)
            process.send_signal(signal.SIGCONT)


def format_processes(processes: Collection[Process]) -> tuple[str, ...]:
    """Format processes for messages, as in "12 (nginx)". Only the first LISTED_PROCESSES_MAX are included."""
    return tuple(f"{process.pid} ({process.name or '?'})" for process in list(processes)[:LISTED_PROCESSES_MAX])
