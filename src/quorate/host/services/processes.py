"""Processes as /proc tells of them, by reads that never wait for a disk: not `cmdline` and `environ`, which wait for the process's memory,
and no `stat` of a file that it has open."""

from __future__ import annotations

import contextlib
import os
import signal
from collections.abc import Iterable
from pathlib import Path

import msgspec

_DELETED = " (deleted)"  # behind the path of a program that an upgrade has replaced
_ENDED = (b"Z", b"X")
_LINE_MAX = 8
_THREADS_MAX = 100
_CHILDREN_MAX = 2000


class Process(msgspec.Struct, frozen=True, array_like=True):
    """One process. `began`: clock ticks after boot. With the number it names one process, as the number alone does not. `program`: its
    file, "" where the kernel does not say."""

    pid: int
    began: int
    program: str = ""

    def lives(self) -> bool:
        """A zombie does not."""
        found = _stat(self.pid)
        return found is not None and found[2] == self.began and found[0] not in _ENDED

    def send(self, number: signal.Signals) -> None:
        """Send a signal, but never to a stranger who has got the same number."""
        with contextlib.suppress(OSError):
            descriptor = os.pidfd_open(self.pid)
            try:
                if self.lives():
                    signal.pidfd_send_signal(descriptor, number)
            finally:
                os.close(descriptor)


def look(pid: int) -> tuple[Process, int] | None:
    """The process and its parent; None when it has ended."""
    found = _stat(pid)
    if found is None or found[0] in _ENDED:
        return None
    return Process(pid, found[2], program_of(pid)), found[1]


def program_of(pid: int) -> str:
    """The path of a process's program. It is readable for all who are told of it, also if the name of the file is in no encoding."""
    try:
        return os.readlink(os.fsencode(f"/proc/{pid}/exe")).decode(errors="backslashreplace").removesuffix(_DELETED)
    except OSError:
        return ""


def topmost(pids: Iterable[int], dying: int = 0) -> tuple[Process, ...]:
    """The processes that live and whose parent is none of them. `dying`: a process group that was killed, and may need a moment."""
    found = {pid: each for pid in pids if (each := look(pid)) is not None and not (dying and _is_in_group(pid, dying))}
    return tuple(process for process, parent in found.values() if parent not in found)


def _is_in_group(pid: int, group: int) -> bool:
    try:
        return os.getpgid(pid) == group
    except ProcessLookupError:
        return True


def line_below(first: Process) -> tuple[Process, ...]:
    """The process, its child if it has only one, and so on. Of several children none says by its end that the service has ended."""
    line = [first]
    while len(line) < _LINE_MAX and len(below := children(line[-1].pid)) == 1 and (found := look(below[0])) is not None:
        line.append(found[0])
    return tuple(line)


def children(pid: int) -> list[int]:
    """The first of them, if there are very many."""
    found: list[int] = []
    with contextlib.suppress(OSError):
        for thread in os.listdir(f"/proc/{pid}/task")[:_THREADS_MAX]:
            with open(f"/proc/{pid}/task/{thread}/children", "rb") as file:
                found += map(int, file.read(8 * _CHILDREN_MAX).rpartition(b" ")[0].split())  # each has a blank behind it
            if len(found) >= _CHILDREN_MAX:
                break
    return found[:_CHILDREN_MAX]


def _stat(pid: int) -> tuple[bytes, int, int] | None:
    """The state of a process, its parent, and when it began."""
    try:
        fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
    except OSError:
        return None
    return fields[0], int(fields[1]), int(fields[19])
