"""The ledger: an on-disk list of the agent actions in flight, so that a restarted manager can clean up after its
predecessor.

If the manager dies during a `start`, the agent keeps running and could collide with the next manager's actions. So an
entry is written before each agent is executed, and removed afterwards. A restarted manager kills the process groups of
the actions that still have an entry. It never kills a service that an agent started and left running, nor an unrelated
process that reuses the PID (the start time distinguishes them).

The files are RUN_DIR/ledger/NUMBER, with tab-separated fields; a second line is added once the process exists. They
need no fsync, because neither the processes nor the files in /run survive a reboot.

Each agent also gets a *mark*, an environment variable that identifies the action. If the entry cannot be written, the
action still runs. Its mark then holds the entry's data, and the next manager finds the agent by that mark in /proc.
"""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Iterator
from pathlib import Path

import msgspec

from quorate.base import directories, kernel
from quorate.base.process_stat import read_stat
from quorate.host.services.keeper_program import AGENT_VARIABLE
from quorate.host.services.processes import read_uid

from .process import is_group_alive, kill_group

# The environment variable that identifies a process whose PID is not in the ledger yet.
ACTION_MARK_VARIABLE = "QUORATE_ACTION"
LEDGER_DIRECTORY = "ledger"  # in the run directory
EXIT_GRACE_S = 5.0


class OrphanedAction(msgspec.Struct, frozen=True, kw_only=True):
    """An action that a previous manager left behind, and what became of it."""

    key: str
    command_line: str  # The agent's path and the operation.
    pid: int
    outcome: str  # "ended" (killed now), "gone" (had already exited) or "survives" (could not be killed).


class ActionLedger:
    """The directory of entries for the actions in flight."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self._boot_id = boot_id()
        self._entry_count = 0
        self._own_entry_prefix = f"{os.getpid()}-{time.clock_gettime_ns(time.CLOCK_BOOTTIME)}"

    def add_entry(self, key: str, command_line: str) -> tuple[str | None, str]:
        """Record an action before its agent is executed. Return the entry's path, and the mark for the agent's
        environment.

        The path is None if the entry cannot be written. The agent must then be a new process, so that /proc shows its
        mark.
        """
        self._entry_count += 1
        name = f"{self._own_entry_prefix}-{self._entry_count}"
        path = f"{self.directory}/{name}"
        text = "\t".join((_sanitize_field(key), self._boot_id, name, _sanitize_field(command_line))) + "\n"
        try:
            try:
                _write(path, os.O_CREAT | os.O_EXCL, text.encode())
            except FileNotFoundError:
                directories.make(self.directory, 0o700)
                _write(path, os.O_CREAT | os.O_EXCL, text.encode())
        except OSError:
            self.remove_entry(path)
            return None, "\t".join(
                (_sanitize_field(str(self.directory)), name, _sanitize_field(key), _sanitize_field(command_line))
            )
        return path, name

    def record_pid(self, path: str | None, pid: int) -> None:
        """Add the agent's PID and start time to its entry. If that fails, the next manager finds it by its mark."""
        if path is not None:
            with contextlib.suppress(OSError):
                _write(path, os.O_APPEND, b"%d\t%d\n" % (pid, start_time(pid) or 0))

    def remove_entry(self, path: str | Path | None) -> None:
        """Remove an entry. A failure does no harm: the next manager will find that the process is gone."""
        if path is not None:
            with contextlib.suppress(OSError):
                os.unlink(path)

    def kill_orphans(self) -> list[OrphanedAction]:
        """Kill every action of a previous manager that is still running, and wait up to `EXIT_GRACE_S` for them to
        exit.
        """
        orphans: list[OrphanedAction] = []
        killed_actions: list[tuple[str, str, int, int]] = []
        entries = [
            path for path in sorted(self.directory.glob("*")) if not path.name.startswith(self._own_entry_prefix)
        ]
        for action in (*map(self._read_entry, entries), *self._find_unrecorded()):
            if action is not None:
                key, command_line, pid, started_at = action
                if pid and is_same_process(pid, started_at):
                    kill_group(pid)
                    killed_actions.append(action)
                else:
                    orphans.append(OrphanedAction(key=key, command_line=command_line, pid=pid, outcome="gone"))
        deadline = time.clock_gettime(time.CLOCK_BOOTTIME) + EXIT_GRACE_S
        while killed_actions and time.clock_gettime(time.CLOCK_BOOTTIME) < deadline:
            exited_actions = [
                entry
                for entry in killed_actions
                if not (is_same_process(entry[2], entry[3]) or is_group_alive(entry[2]))
            ]
            orphans.extend(
                OrphanedAction(key=key, command_line=command_line, pid=pid, outcome="ended")
                for key, command_line, pid, _ in exited_actions
            )
            killed_actions = [entry for entry in killed_actions if entry not in exited_actions]
            if killed_actions:
                time.sleep(0.005)
        orphans.extend(
            OrphanedAction(key=key, command_line=command_line, pid=pid, outcome="survives")
            for key, command_line, pid, _ in killed_actions
        )
        for path in entries:
            self.remove_entry(path)
        return orphans

    def _find_unrecorded(self) -> Iterator[tuple[str, str, int, int]]:
        """Yield (key, command line, PID, start time) of the agents that a previous manager ran without an entry."""
        mark_bytes = os.fsencode(f"{ACTION_MARK_VARIABLE}={_sanitize_field(str(self.directory))}\t")
        for pid in (int(name) for name in os.listdir("/proc") if name.isdigit()):
            try:
                if (
                    not _may_be_agent(pid) or read_uid(pid) != os.getuid()
                ):  # Check the UID, because any user could forge a mark.
                    continue
                environment = Path(f"/proc/{pid}/environ").read_bytes().split(b"\0")
                command = Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")
            except OSError:
                continue  # it has exited, or belongs to another user
            fields = next(
                (kernel.decode_name(entry).split("\t")[1:] for entry in environment if entry.startswith(mark_bytes)), []
            )
            if (
                len(fields) == 3
                and not fields[0].startswith(self._own_entry_prefix)
                and _runs_agent(fields[2].rpartition(" ")[0], command, environment)
            ):
                yield fields[1], fields[2], pid, start_time(pid) or 0

    def _read_entry(self, path: Path) -> tuple[str, str, int, int] | None:
        """Return an entry as (key, command line, PID, start time), or None if it is invalid or from an earlier boot."""
        try:
            lines = path.read_text(encoding="utf-8", errors="strict").splitlines()
        except (OSError, UnicodeDecodeError):
            return None
        fields = lines[0].split("\t") if lines else []
        if len(fields) != 4 or fields[1] != self._boot_id:
            return None
        key, _, mark, command_line = fields
        if len(lines) > 1 and len(numbers := lines[1].split("\t")) == 2 and all(part.isdigit() for part in numbers):
            return key, command_line, int(numbers[0]), int(numbers[1])
        pid = find_marked_process(mark, command_line)
        return key, command_line, pid, (start_time(pid) or 0) if pid else 0


def find_marked_process(mark: str, command_line: str) -> int:
    """Return the PID of the process group leader that was spawned with this mark, or 0.

    Services that the agent has started inherit the mark, so the command line must match too.
    """
    mark_bytes = f"{ACTION_MARK_VARIABLE}={mark}".encode()
    agent = command_line.split(" ", 1)[0]
    for entry in sorted((entry for entry in os.listdir("/proc") if entry.isdigit()), key=int):
        try:
            environment = Path("/proc", entry, "environ").read_bytes().split(b"\0")
            command = Path("/proc", entry, "cmdline").read_bytes().split(b"\0")
        except OSError:
            continue
        if (
            mark_bytes in environment
            and _runs_agent(agent, command, environment)
            and os.getpgid(int(entry)) == int(entry)
        ):
            return int(entry)
    return 0


def _runs_agent(agent: str, command: list[bytes], environment: list[bytes]) -> bool:
    """Return whether a process is the agent with this path, or its keeper."""
    return os.fsencode(agent) in command or os.fsencode(f"{AGENT_VARIABLE}={agent}") in environment


def _may_be_agent(pid: int) -> bool:
    """Return whether a process looks like an agent that a manager has spawned.

    An agent leads a process group but not a session, and has called exec. Its children inherit the mark, but fail this
    test: a daemon leads a session or no process group, and a subshell has not called exec.
    """
    stat = read_stat(pid)
    return stat is not None and stat.is_group_leader and stat.session != pid and stat.has_executed


def _write(path: str, flags: int, data: bytes) -> None:
    descriptor = os.open(path, os.O_WRONLY | os.O_CLOEXEC | flags, 0o600)
    try:
        while data:
            data = data[os.write(descriptor, data) :]
    finally:
        os.close(descriptor)


def _sanitize_field(text: str) -> str:
    return text.replace("\t", " ").replace("\n", " ")


def boot_id() -> str:
    return kernel.read_text("/proc/sys/kernel/random/boot_id").strip()


def start_time(pid: int) -> int | None:
    """Return the process's start time in clock ticks since boot (field 22 of its stat), or None if it is gone or a
    zombie.
    """
    stat = read_stat(pid)
    return None if stat is None or stat.has_exited else stat.start_ticks


def is_same_process(pid: int, started_at: int) -> bool:
    """Return whether `pid` still belongs to the process with this start time."""
    return start_time(pid) == started_at
