"""Reads the processes of services from /proc.

No read can block on a disk. `cmdline` and `environ`, which wait for the process's memory, are not read, and no open
file of the process is passed to `stat`.
"""

from __future__ import annotations

import contextlib
import os
import signal
import time
from collections.abc import Iterable
from pathlib import Path, PurePath

import msgspec

from quorate.base import pidfds
from quorate.base.process_stat import read_stat

_DELETED = " (deleted)"  # the suffix on the path of a program that an upgrade has replaced
_CHAIN_MAX = 8  # the most processes that `only_child_chain` returns
_THREADS_MAX = 100
_CHILDREN_MAX = 2000

ProcessKey = tuple[int, int]  # the PID and the start time in clock ticks


class Process(msgspec.Struct, frozen=True, array_like=True):
    """One process, identified by its PID together with its start time, because PIDs are reused."""

    pid: int
    start_ticks: int = msgspec.field(name="began")  # the start time in clock ticks since boot
    program: str = ""  # the path of its executable; "" if the kernel does not reveal it

    @property
    def key(self) -> ProcessKey:
        """The identity of the process, which stays the same when it executes another program."""
        return self.pid, self.start_ticks

    @property
    def name(self) -> str:
        """The name of its program, without the directory."""
        return PurePath(self.program).name

    def is_alive(self) -> bool:
        """Return whether the process still runs. A zombie does not."""
        stat = read_stat(self.pid)
        return stat is not None and stat.start_ticks == self.start_ticks and not stat.has_exited

    def send_signal(self, signal_number: signal.Signals) -> None:
        """Send a signal, but never to another process that has reused the PID."""
        with contextlib.suppress(OSError):
            descriptor = pidfds.open_process(self.pid)
            try:
                if self.is_alive():
                    pidfds.send_signal(descriptor, signal_number)
            finally:
                os.close(descriptor)


def read_process(pid: int) -> tuple[Process, int] | None:
    """Return the process and its parent's PID, or None if it has exited."""
    stat = read_stat(pid)
    if stat is None or stat.has_exited:
        return None
    return Process(pid, stat.start_ticks, program_of(pid)), stat.parent_pid


def program_of(pid: int) -> str:
    """Return the path of a process's program. Bytes that are not valid UTF-8 are escaped, so that the path can be sent
    anywhere.
    """
    try:
        return os.readlink(os.fsencode(f"/proc/{pid}/exe")).decode(errors="backslashreplace").removesuffix(_DELETED)
    except OSError:
        return ""


def topmost_processes(pids: Iterable[int], dying_pgid: int = 0) -> tuple[Process, ...]:
    """Return the live processes among `pids` whose parent is not among them.

    `dying_pgid` is a process group that was just killed and may take a moment to exit. Its members are ignored.
    """
    live_processes = {
        pid: entry
        for pid in pids
        if (entry := read_process(pid)) is not None and not (dying_pgid and _is_in_group(pid, dying_pgid))
    }
    return tuple(process for process, parent in live_processes.values() if parent not in live_processes)


def _is_in_group(pid: int, pgid: int) -> bool:
    try:
        return os.getpgid(pid) == pgid
    except ProcessLookupError:
        return True


def only_child_chain(root: Process) -> tuple[Process, ...]:
    """Return the process, its child if it has exactly one, and so on.

    The chain ends at a process with several children, because the exit of one of those does not mean that the service
    has stopped.
    """
    chain = [root]
    while (
        len(chain) < _CHAIN_MAX
        and len(child_pids := children(chain[-1].pid)) == 1
        and (child := read_process(child_pids[0])) is not None
    ):
        chain.append(child[0])
    return tuple(chain)


def merge_processes(earlier: Iterable[Process], later: Iterable[Process]) -> tuple[Process, ...]:
    """Return the union of two lists of processes.

    If a process is in both, the entry from `later` is used, because the process may have executed another program
    since.
    """
    return tuple({process.key: process for process in (*earlier, *later)}.values())


def children(pid: int) -> list[int]:
    """Return the PIDs of a process's children, at most `_CHILDREN_MAX`."""
    pids: list[int] = []
    with contextlib.suppress(OSError):
        for thread in os.listdir(f"/proc/{pid}/task")[:_THREADS_MAX]:
            with open(f"/proc/{pid}/task/{thread}/children", "rb") as file:
                pids += map(
                    int, file.read(8 * _CHILDREN_MAX).rpartition(b" ")[0].split()
                )  # each PID is followed by a space
            if len(pids) >= _CHILDREN_MAX:
                break
    return pids[:_CHILDREN_MAX]


def read_uid(pid: int) -> int | None:
    """Return the real user ID of a process, or None if it is gone. A setuid program keeps that of the user who started
    it.
    """
    try:
        lines = Path(f"/proc/{pid}/status").read_bytes().split(b"\n")
    except OSError:
        return None
    return next((int(line.split()[1]) for line in lines if line.startswith(b"Uid:")), None)


def boot_ticks_before_now(seconds: float) -> int:
    """Return the time `seconds` ago, in the unit of `Process.start_ticks`."""
    return int((time.clock_gettime(time.CLOCK_BOOTTIME) - seconds) * os.sysconf("SC_CLK_TCK"))
