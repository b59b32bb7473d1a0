"""Tracks the processes of this node's services (resources): the main processes, and their descendants.

A main process is one that an agent action left running and whose parent is not part of the service. The keeper (the
wrapper process around an agent action) records the main processes. The manager is quorate's main daemon, in which this
code runs. A `Survey` is a snapshot of a service's live processes, by PID.

`core/leftovers.py` uses these facts to decide what belongs to a service.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from pathlib import Path

from quorate.base.process_stat import read_stat
from quorate.core.leftovers import ServiceProcess
from quorate.host.event_loop.timers import Loop

from .groups import Groups
from .keeper_program import cgroup_of
from .left_running import LeftRunningProcesses
from .processes import Process, ProcessKey, read_process
from .records import RECORD_FORMAT, KeeperRecord, KeeperRecords
from .start_periods import StartPeriods
from .survey import (
    Survey,
    find_pid_files,
    pids_in_pid_files,
    read_pid,
    root_of,
    serves_fuse,
    survey,
)

HELPER_DELAY_S = 1.0  # how long a helper may take to start a program for an agent that does not wait for it


class KnownProcesses:
    """The known processes of each service that was started on this node. `left_running_file` stores the processes that
    stops have left running.
    """

    def __init__(self, loop: Loop, cgroups: Groups, records: KeeperRecords, left_running_file: Path) -> None:
        self._cgroups, self._records = cgroups, records
        self._main_processes: dict[str, tuple[Process, ...]] = {}
        self._sessions: dict[str, dict[int, int]] = {}  # session IDs of the main processes, by PID
        # the checksum of the agent and the parameters with which each service was started
        self._definition_checksums: dict[str, int] = {}
        # the highest ancestor of each process, as of the last survey
        self._root_by_process: dict[str, dict[Process, Process]] = {}
        # by service, the programs of the main processes that had exited when the stop began
        self._programs_exited_before_stop: dict[str, set[str]] = {}
        # the main process that each pid file has named, by path
        self._pid_files: dict[str, dict[str, Process]] = {}
        # the cgroups of main processes that were started manually
        self._adopted_cgroups: dict[str, set[str]] = {}
        # by service, the PID of each process's parent when the stop began
        self._parents_before_stop: dict[str, dict[int, int]] = {}
        self.start_periods = StartPeriods()
        self.left_running = LeftRunningProcesses(loop, left_running_file, cgroups, self._main_processes.__contains__)

    def load(self) -> None:
        """Load the main processes that an earlier manager recorded."""
        for service, record in self._records.load().items():
            self._main_processes[service], self._sessions[service], self._definition_checksums[service] = (
                record.main_processes,
                record.sessions,
                record.definition_checksum,
            )
            self.start_periods.inherit(service, record.start_periods)
            if record.format < RECORD_FORMAT:
                self.set_main_processes(
                    service, record.main_processes
                )  # adds the session IDs while they can still be read

    def services(self) -> Collection[str]:
        return self._main_processes.keys()

    def main_processes(self, service: str) -> tuple[Process, ...]:
        """Return the main processes of a service, including those that have exited."""
        return self._main_processes.get(service, ())

    def live_main_processes(self, service: str) -> tuple[Process, ...]:
        return tuple(process for process in self.main_processes(service) if process.is_alive())

    def programs_exited_before_stop(self, service: str) -> Collection[str]:
        """Return the programs of the main processes that had exited when the stop began."""
        return self._programs_exited_before_stop.get(service, ())

    def matches_definition(self, service: str, checksum: int) -> bool:
        """Return whether a service was started here with the agent and parameters that have this checksum.

        Also return True if the checksum of its start is unknown.
        """
        return self._definition_checksums.get(service) in (0, checksum)

    def on_action_started(self, service: str, checksum: int) -> None:
        """Record the start of an action that may create processes. The action's wrapper process (the keeper) writes a
        new record.
        """
        self._main_processes.setdefault(service, ())
        self._definition_checksums[service] = checksum
        self._records.remove(service)

    def on_stop_started(self, service: str) -> None:
        """Record the process tree before a stop, because the parent links are lost when the agent kills a parent."""
        live_processes = self.survey(service)
        # No main processes are known if the manager was restarted during the start, or if the record could not be
        # written. The roots of the current process tree are used then.
        self.set_main_processes(
            service,
            self.main_processes(service)
            or tuple(dict.fromkeys(root_of(pid, live_processes) for pid in live_processes)),
        )
        self._root_by_process[service] = _roots_of(live_processes) | self._orphans(service)
        self._parents_before_stop[service] = {pid: entry.stat.parent_pid for pid, entry in live_processes.items()}
        self._programs_exited_before_stop[service] = {
            process.program for process in self.main_processes(service) if process.program and not process.is_alive()
        }

    def set_main_processes(self, service: str, mains: tuple[Process, ...]) -> None:
        """Replace the main processes of a service, and store them."""
        self._main_processes[service] = mains
        previous = self._sessions.get(service, {})
        self._sessions[service] = sessions = {
            main.pid: _session_of(main) or previous.get(main.pid, 0) for main in mains
        }
        self._records.write(
            service,
            KeeperRecord(
                mains,
                sessions=sessions,
                definition_checksum=self._definition_checksums.get(service, 0),
                format=RECORD_FORMAT,
                start_periods=self.start_periods.of(service),
            ),
        )

    def record_ancestors(self, service: str) -> None:
        self._root_by_process[service] = _roots_of(self.survey(service))

    def record_pid_files(self, service: str, is_mount_point: Callable[[str], bool]) -> None:
        """Record which pid files name the living main processes."""
        if live_mains := {main.pid: main for main in self.live_main_processes(service)}:
            by_path = {
                path: live_mains[pid] for path, pid in find_pid_files(is_mount_point).items() if pid in live_mains
            }
            self._pid_files.setdefault(service, {}).update(by_path)

    def replace_exited_main_processes(self, service: str) -> None:
        """Update the main processes of a service that still runs although some of them have exited.

        If the pid file of an exited process now names a new process of the same program, the program was restarted
        externally. The new process then replaces the old one.

        If an exited process never had a pid file, and a living main process has one, the exited process was only a
        helper. It is dropped.

        Without this update, both cases would look like the exit of the service itself.
        """
        pid_files, previous_mains = self._pid_files.get(service, {}), self.main_processes(service)
        mains = {main.key: main for main in previous_mains}
        for path, main in pid_files.items():
            if main.key in mains and not main.is_alive() and (successor := _find_successor(path, main)) is not None:
                del mains[main.key]
                mains[successor.key] = pid_files[path] = successor
                self._adopted_cgroups.setdefault(service, set()).add(cgroup_of(successor.pid))
        keys_with_pid_file = {main.key for main in pid_files.values()}
        if any(key in keys_with_pid_file and main.is_alive() for key, main in mains.items()):
            mains = {key: main for key, main in mains.items() if key in keys_with_pid_file or main.is_alive()}
        if tuple(mains.values()) != previous_mains:
            self.set_main_processes(service, tuple(mains.values()))

    def forget(self, service: str) -> None:
        for table in (
            self._main_processes,
            self._sessions,
            self._definition_checksums,
            self._root_by_process,
            self._programs_exited_before_stop,
            self._parents_before_stop,
            self._pid_files,
            self._adopted_cgroups,
        ):
            table.pop(service, None)
        self.start_periods.forget(service)
        self._records.remove(service)

    def survey(self, service: str, extra_processes: Collection[Process] = ()) -> Survey:
        """Return a snapshot of the service's live processes. `extra_processes` are further processes that are known to
        belong to it.
        """
        known_processes = (
            *self.main_processes(service),
            *self._root_by_process.get(service, ()),
            *self.left_running.processes_of(service),
            *extra_processes,
        )
        return survey(self._cgroups, service, known_processes, adopted_cgroups=self._adopted_cgroups.get(service, ()))

    def describe(
        self,
        service: str,
        live_processes: Survey,
        supervisors: Collection[Process],
        is_mount_point: Callable[[str], bool],
        own_programs: Collection[str],
    ) -> list[ServiceProcess]:
        """Return the facts about a service's living processes, and about its main processes that have exited.

        `supervisors` are parent processes, such as mysqld_safe, below which a process has crashed. `own_programs` are
        the names of the service's own programs. `is_mount_point` keeps the search for pid files out of other file
        systems.
        """
        sessions = self._sessions.get(service, {})
        process_sets = (
            self.main_processes(service),
            self._orphans(service),
            self.left_running.processes_of(service),
            supervisors,
        )
        main_keys, orphan_keys, left_running_keys, supervisor_keys = (
            {process.key for process in processes} for processes in process_sets
        )
        pids_with_pid_file = (
            pids_in_pid_files(is_mount_point)
            if any(entry.process.key in main_keys for entry in live_processes.values())
            else frozenset()
        )
        pids_with_own_pid_file = (
            pids_in_pid_files(is_mount_point, own_programs)
            if not pids_with_pid_file.isdisjoint(live_processes)
            else frozenset()
        )
        exited_mains = [
            ServiceProcess(
                pid=main.pid, session=sessions.get(main.pid, 0), program=main.name, is_main=True, has_exited=True
            )
            for main in self.main_processes(service)
            if not main.is_alive() and main.key not in left_running_keys
        ]
        other_mains = {other: self._exclusive_main_keys(other) for other in self.services() if other != service}
        foreign_keys = {key for keys in other_mains.values() for key in keys}
        services_without_processes = [other for other, keys in other_mains.items() if not keys]
        former_parents = self._parents_before_stop.get(service, {})
        parents_of_stopped = {parent for pid, parent in former_parents.items() if pid not in live_processes}
        return exited_mains + [
            ServiceProcess(
                pid=pid,
                parent_pid=entry.stat.parent_pid,
                session=entry.stat.session,
                program=entry.process.name,
                is_main=entry.process.key in main_keys,
                is_known_service_process=entry.process.key in orphan_keys,
                was_left_running=entry.process.key in left_running_keys,
                has_pid_file=pid in pids_with_pid_file,
                has_own_pid_file=pid in pids_with_own_pid_file,
                has_crashed_child=entry.process.key in supervisor_keys,
                serves_fuse=entry.stat.parent_pid not in live_processes and serves_fuse(pid),
                is_foreign_main=entry.process.key in foreign_keys,
                has_executed=entry.stat.has_executed,
                is_group_leader=entry.stat.is_group_leader,
                is_from_own_start=self.start_periods.may_have_created(service, entry.process),
                is_from_other_start=self._is_from_start_of(services_without_processes, service, entry.process),
                has_stopped_child=pid in parents_of_stopped,
                is_newcomer=bool(former_parents) and pid not in former_parents,
            )
            for pid, entry in live_processes.items()
        ]

    def _is_from_start_of(self, others: Collection[str], service: str, process: Process) -> bool:
        """Return whether one of `others` may have had the process created. A late one counts only if `service` has no
        better claim.
        """
        delay_s = 0.0 if self.start_periods.may_have_created(service, process) else HELPER_DELAY_S
        return any(self.start_periods.may_have_created(other, process, delay_s) for other in others)

    def _exclusive_main_keys(self, service: str) -> set[ProcessKey]:
        """Return the live main processes of a service, without the helpers that an earlier stop has left running."""
        helper_keys = {process.key for process in self.left_running.processes_of(service)}
        return {process.key for process in self.live_main_processes(service)} - helper_keys

    def _orphans(self, service: str) -> dict[Process, Process]:
        """Map each process whose main process has exited to that main process."""
        exited_keys = {process.key for process in self.main_processes(service) if not process.is_alive()}
        return {
            process: root for process, root in self._root_by_process.get(service, {}).items() if root.key in exited_keys
        }


def _find_successor(pid_file: str, exited_process: Process) -> Process | None:
    """Return the process that a pid file names now, if it is a younger process of the same program."""
    candidate = read_process(pid) if (pid := read_pid(pid_file)) > 1 else None
    return (
        candidate[0]
        if candidate is not None
        and candidate[0].name == exited_process.name
        and candidate[0].start_ticks >= exited_process.start_ticks
        else None
    )


def _roots_of(live_processes: Survey) -> dict[Process, Process]:
    return {entry.process: root_of(pid, live_processes) for pid, entry in live_processes.items()}


def _session_of(process: Process) -> int:
    """Return the session ID of a process, or 0 if it is gone."""
    stat = read_stat(process.pid)
    return stat.session if stat is not None and stat.start_ticks == process.start_ticks else 0
