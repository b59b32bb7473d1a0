"""Reads /proc/PID/stat. `tests/unit/repository/test_one_stat_reader.py` finds other parsers of that file.

Source: proc_pid_stat(5). Its field number N has the index N - 3 here.
"""

from __future__ import annotations

from .kernel import decode_name

_PF_FORKNOEXEC = 0x40  # the flag of a process that has forked and not executed a program (linux/sched.h)
_SIGTERM_MASK = 1 << 14  # signal 15
_STAT_FIELDS_MIN = 20  # counted from the state to the start time


class ProcessStat:
    """The content of /proc/PID/stat at the time when it was read.

    A field is converted only when it is used, because some callers scan all processes for one or two fields.
    """

    __slots__ = ("_fields", "_head")

    def __init__(self, content: bytes) -> None:
        self._head, _, tail = content.rpartition(b")")  # The name may itself contain blanks and brackets.
        self._fields = tail.split()

    @property
    def is_complete(self) -> bool:
        """Whether the content reaches at least to the start time."""
        return len(self._fields) >= _STAT_FIELDS_MIN

    @property
    def name(self) -> str:
        """The first 15 bytes of the name of the program or script."""
        return decode_name(self._head.partition(b"(")[2])

    @property
    def state(self) -> str:
        """The state of the main thread, as the letter that `ps` shows."""
        return self._fields[0].decode()

    @property
    def has_main_thread_exited(self) -> bool:
        return self._fields[0] in (b"Z", b"X")

    @property
    def has_exited(self) -> bool:
        """Whether all threads have exited."""
        return self.has_main_thread_exited and self.thread_count <= 1

    @property
    def parent_pid(self) -> int:
        return int(self._fields[1])

    @property
    def group_id(self) -> int:
        return int(self._fields[2])

    @property
    def is_group_leader(self) -> bool:
        return self.group_id == int(self._head.partition(b"(")[0])

    @property
    def session(self) -> int:
        return int(self._fields[3])

    @property
    def has_executed(self) -> bool:
        """Whether the process has executed a program since it was forked."""
        return not int(self._fields[6]) & _PF_FORKNOEXEC

    @property
    def cpu_ticks(self) -> int:
        """The CPU time in clock ticks, including that of the children that the process has reaped."""
        return sum(map(int, self._fields[11:15]))

    @property
    def thread_count(self) -> int:
        return int(self._fields[17])

    @property
    def start_ticks(self) -> int:
        """The start time in clock ticks since boot."""
        return int(self._fields[19])

    @property
    def ignores_sigterm(self) -> bool:
        """Whether SIGTERM is discarded. A blocked signal is queued for sigwait(3) even if it is ignored."""
        blocked_signals, ignored_signals = int(self._fields[29]), int(self._fields[30])
        return bool(ignored_signals & ~blocked_signals & _SIGTERM_MASK)

    @property
    def wait_status(self) -> int:
        """The exit status of a zombie, in the form of waitpid(2)."""
        return int(self._fields[49])


def read_stat(pid: int, proc_directory: str = "/proc") -> ProcessStat | None:
    """Return the state of a process or a zombie, or None if there is none with this PID or it may not be inspected."""
    try:
        stat = require_stat(pid, proc_directory)
    except OSError:
        return None
    return stat if stat.is_complete else None


def require_stat(pid: int, proc_directory: str = "/proc") -> ProcessStat:
    """Return the state of a process that must exist. Raises OSError."""
    with open(f"{proc_directory}/{pid}/stat", "rb", buffering=0) as file:
        return ProcessStat(file.read())
