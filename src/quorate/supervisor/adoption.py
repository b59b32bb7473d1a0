"""Lets the processes of a node outlive a killed supervisor, and lets the next supervisor adopt them.

The supervisor lists its children in the run directory. A child may outlive it only once it is on that list, so the next
supervisor never starts a second one. An adopted process is no child of its supervisor: its exit is noticed through a
pidfd, and the manager leaves its exit code in a file.
"""

from __future__ import annotations

import contextlib
import os
import select
import signal
import zlib
from collections.abc import Iterable, Iterator
from pathlib import Path

import msgspec

from quorate.base import pidfds
from quorate.base.process_stat import read_stat
from quorate.host import clock, run_reserve
from quorate.host.services.processes import Process
from quorate.model.encoding.untrusted import decode_json

from .children import UNPRIVILEGED_LOGS, ChildProcess, restarts_on_settings_change, send_signal
from .handover import ChildRecord, child_record

_LIST_FILE, _EXIT_CODE_FILE = "processes", "manager.exit"
_ENGINE_USERS = ("engine", "manager")


class ListedProcess(msgspec.Struct, frozen=True, kw_only=True):
    child: ChildRecord
    start_ticks: int
    settings_checksum: int
    is_transient: bool  # It is a standby, is on its way out, or serves a socket of the supervisor.

    @property
    def process(self) -> Process:
        return Process(self.child.pid, self.start_ticks)


class ProcessList(msgspec.Struct, frozen=True, kw_only=True):
    boot_id: str
    engine: str  # It is "" during a switch to another engine.
    processes: tuple[ListedProcess, ...]
    is_stopping: bool = False  # The manager has had a stop signal. A second one would leave the services running.


def find_survivors(run_dir: Path) -> ProcessList | None:
    """Return the list of a previous supervisor, if any of its processes still runs. Raises OSError."""
    try:
        process_list: ProcessList = decode_json((run_dir / _LIST_FILE).read_bytes(), ProcessList)
    except (FileNotFoundError, msgspec.MsgspecError):
        return None
    has_survivors = any(entry.process.is_alive() for entry in process_list.processes)
    return process_list if has_survivors and process_list.boot_id == clock.boot_id() else None


def is_adopted(pid: int) -> bool:
    """Return whether a process is not a child of this one."""
    try:
        os.waitid(os.P_PID, pid, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    except ChildProcessError:
        return True
    return False


class Adoption:
    """Keeps the list of processes, and watches the adopted ones."""

    def __init__(self, run_dir: Path) -> None:
        self._run_dir, self._boot_id = run_dir, clock.boot_id()
        self._listed_state: object = None
        self._pidfds: dict[int, int] = {}  # by PID
        self._exited_pids: list[int] = []

    def list_children(self, children: Iterable[ChildProcess], engine: str, *, is_stopping: bool) -> bool:
        """Bring the list up to date, and return whether that worked."""
        running_children = [child for child in children if child.pid]
        state = (engine, is_stopping, [(child.pid, child.is_final) for child in running_children])
        if state == self._listed_state:
            return True
        processes = tuple(
            ListedProcess(
                child=child_record(child),
                start_ticks=stat.start_ticks,
                settings_checksum=_settings_checksum(child),
                is_transient=child.is_final or child.name in UNPRIVILEGED_LOGS,
            )
            for child in running_children
            if (stat := read_stat(child.pid)) is not None
        )
        data = msgspec.json.encode(
            ProcessList(boot_id=self._boot_id, engine=engine, processes=processes, is_stopping=is_stopping)
        )
        try:
            run_reserve.write(self._run_dir / _LIST_FILE, data, 0o600, recycles=True)
        except OSError:
            return False
        self._listed_state = state if len(processes) == len(running_children) else None
        return True

    def remove_list(self) -> None:
        with contextlib.suppress(OSError):  # The next supervisor then finds that the processes are gone.
            (self._run_dir / _LIST_FILE).unlink()

    def adopt(self, survivors: ProcessList, children: dict[str, ChildProcess], engine: str) -> None:
        """Enter the survivors into `children`, and restart those that no longer match the settings."""
        for entry in survivors.processes:
            record, child = entry.child, children.get(entry.child.name)
            # The settings call for neither of these two if it runs already, or if the last arbiter was removed.
            if child is None and not entry.is_transient and record.name in ("watchdog", engine):
                child = children[record.name] = ChildProcess(record.name, record.program)
            if child is None or entry.is_transient:
                entry.process.send_signal(signal.SIGKILL if entry.is_transient else signal.SIGTERM)
                continue
            child.pid, child.started_at = record.pid, record.started_at
            if not entry.process.is_alive():
                self._exited_pids.append(record.pid)
            elif child.node_name != record.node or child.name in _ENGINE_USERS and survivors.engine != engine:
                child.is_restart_requested = True
                send_signal(child.pid, signal.SIGKILL)
            elif restarts_on_settings_change(child.name) and entry.settings_checksum != _settings_checksum(child):
                child.is_restart_requested = True
                send_signal(child.pid, signal.SIGTERM)

    def watch(self, children: Iterable[ChildProcess]) -> None:
        """Watch those of the running processes that are not children of this one. Raises OSError."""
        for pid in {child.pid for child in children} - {0, *self._exited_pids}:
            if is_adopted(pid):
                try:
                    self._pidfds[pid] = pidfds.open_process(pid)
                except ProcessLookupError:
                    self._exited_pids.append(pid)

    @property
    def descriptors(self) -> list[int]:
        """The descriptors that become readable when an adopted process exits."""
        return list(self._pidfds.values())

    def close(self) -> None:
        self._exited_pids.clear()
        while self._pidfds:
            os.close(self._pidfds.popitem()[1])

    def reap(self) -> Iterator[tuple[int, int | None]]:
        """Yield the PID and the exit code of each child or adopted process that has exited. None is an unknown code."""
        readable = select.select(self.descriptors, [], [], 0)[0] if self._pidfds else []
        for pid in [pid for pid, pidfd in self._pidfds.items() if pidfd in readable]:
            os.close(self._pidfds.pop(pid))
            self._exited_pids.append(pid)
        while self._exited_pids:
            pid = self._exited_pids.pop()
            yield pid, self._take_exit_code(pid)
        with contextlib.suppress(ChildProcessError):
            while (result := os.waitpid(-1, os.WNOHANG))[0]:
                yield result[0], os.waitstatus_to_exitcode(result[1])

    def leave_exit_code(self, code: int) -> None:
        """Record the exit code of this process, a manager that has outlived its supervisor."""
        with contextlib.suppress(OSError):  # The exit then counts as a crash, and the manager is restarted.
            run_reserve.write(self._run_dir / _EXIT_CODE_FILE, b"%d %d" % (os.getpid(), code), 0o600)

    def _take_exit_code(self, pid: int) -> int | None:
        path = self._run_dir / _EXIT_CODE_FILE
        with contextlib.suppress(OSError, ValueError):
            exited_pid, code = map(int, path.read_bytes().split())
            if exited_pid == pid:
                path.unlink()
                return code
        return None


def _settings_checksum(child: ChildProcess) -> int:
    return zlib.crc32(repr(child.settings_snapshot).encode(errors="replace"))
