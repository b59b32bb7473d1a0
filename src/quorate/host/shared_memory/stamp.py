"""Liveness timestamps ("stamps") in shared memory, by which a process shows that it is not hung.

For example, the event loop of the manager updates its stamp four times a second. The node's other processes read the
stamp, and treat the manager as hung if it gets too old. The process that writes disk heartbeats and the one that feeds
the watchdog (the *feeder*) have stamps too.

A stamp is a 32-byte file in the run directory that all these processes map. It holds a magic number, the time of the
last update (CLOCK_BOOTTIME, in ns), the PID, and a 32-bit status that the writer defines. The manager's status is the
current membership, with one bit per node in the order of the settings.

A reader measures the age from the later of the timestamp and the end of its own last pause, so that no process is
considered hung after the whole machine was suspended.
"""

from __future__ import annotations

import mmap
import os
import signal
import struct
import time
from collections.abc import Callable
from pathlib import Path
from types import FrameType

from quorate.base.shortages import is_shortage
from quorate.host import run_reserve
from quorate.model.ids import MILLISECOND

LIVENESS_INTERVAL_NS = 250 * MILLISECOND
ARMED = 1  # The status of the watchdog feeder when the watchdog is armed.
_MAGIC = b"quostamp"
_LAYOUT = struct.Struct("<8sQII")
_TIME = struct.Struct("<Q")
_STATUS = struct.Struct("<I")
_TIME_OFFSET, _STATUS_OFFSET = 8, 20
_FILE_BYTES = 32


class StampWriter:
    """Writes a liveness timestamp. The file is recreated at each start, so the timestamp of an earlier run does not
    count.
    """

    def __init__(self, path: Path, now: int) -> None:
        content = _LAYOUT.pack(_MAGIC, now, os.getpid(), 0).ljust(_FILE_BYTES, b"\0")
        run_reserve.write(path, content, 0o600)  # Private, because the status reveals which nodes are members.
        with open(path, "r+b") as file:
            self._memory = mmap.mmap(file.fileno(), _FILE_BYTES)

    def write_timestamp(self, now: int, status: int = 0) -> None:
        """Write the time and the status.

        Each number is copied as a whole, because `pack_into` first writes zeros, which a reader could see.
        """
        self._memory[_STATUS_OFFSET : _STATUS_OFFSET + _STATUS.size] = _STATUS.pack(status)
        self._memory[_TIME_OFFSET : _TIME_OFFSET + _TIME.size] = _TIME.pack(now)


def try_create_stamp(path: Path, now: int) -> StampWriter | None:
    """Create the stamp of a process that must also run without one, as when the run directory is full."""
    try:
        return StampWriter(path, now)
    except OSError:
        return None


def read_stamp_once(path: Path) -> tuple[int, int] | None:
    """Return the writer's PID and the timestamp, or None if there is no valid stamp.

    This maps nothing, so an unprivileged writer cannot crash the reader by truncating the file.
    """
    try:
        with open(path, "rb", buffering=0) as file:
            magic, updated_at, pid, _ = _LAYOUT.unpack_from(file.read(_FILE_BYTES))
    except (OSError, struct.error):
        return None
    return (pid, updated_at) if magic == _MAGIC else None


class StampReader:
    """Reads another process's liveness timestamp. It follows the file when a restarted writer replaces it."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._memory: mmap.mmap | None = None
        self._inode = 0

    def read(self) -> tuple[int, int] | None:
        """Return the writer's PID and the timestamp, or None if there is no valid stamp."""
        fields = self.read_all()
        return None if fields is None else fields[:2]

    def read_all(self) -> tuple[int, int, int] | None:
        """Return the writer's PID, the timestamp and the status, or None if there is no valid stamp."""
        try:
            if self._memory is None or os.stat(self._path).st_ino != self._inode:  # This needs no descriptor.
                with open(self._path, "rb") as file:
                    self._memory = mmap.mmap(file.fileno(), _FILE_BYTES, access=mmap.ACCESS_READ)
                    self._inode = os.fstat(file.fileno()).st_ino
        except (FileNotFoundError, ValueError):
            self._memory = None
        except OSError as error:
            if not is_shortage(error):
                raise
        if self._memory is None:
            return None
        magic, updated_at, pid, status = _LAYOUT.unpack_from(
            self._memory[:]
        )  # Unpack a copy, because `unpack` may read byte by byte.
        return (pid, updated_at, status) if magic == _MAGIC else None


def watchdog_stamp_of(run_dir: Path) -> Path:
    """Return the path of the stamp in which the watchdog feeder records whether it has armed the watchdog.

    An armed watchdog stays armed when that process dies.
    """
    return run_dir / "watchdog.stamp"


# The rest of this file keeps a busy manager from being taken for a hung one. A large configuration change takes a
# second of CPU time, which can last a minute on a busy machine. So the kernel sends a signal whenever this process has
# used another `_PROFILE_INTERVAL_S` of CPU time. If the main thread has run since the last signal, the handler reports
# that the process is alive. The reports stop once a single iteration of the event loop has used `max_cpu_ns` of CPU
# time, and the process then counts as hung.


_PROFILE_INTERVAL_S = 0.05
# CPU time that the main thread must have used since the last signal; other threads use CPU time too.
_MAIN_THREAD_CPU_MIN_NS = MILLISECOND


class BusyHeartbeat:
    """Reports that the manager is alive while its main thread is busy computing, between `start` and `stop`."""

    def __init__(self, report_alive: Callable[[], None], max_cpu_ns: int) -> None:
        self._report_alive = report_alive
        self._max_cpu_ns = max_cpu_ns
        self._iteration_started_at = self._last_signal_at = time.thread_time_ns()
        self._is_running = False

    def start(self) -> None:
        if not self._is_running:
            self._is_running = True
            signal.signal(signal.SIGPROF, self._on_signal)
            signal.siginterrupt(signal.SIGPROF, False)
            signal.setitimer(signal.ITIMER_PROF, _PROFILE_INTERVAL_S, _PROFILE_INTERVAL_S)

    def stop(self) -> None:
        """Stop the timer. The handler stays installed: a last signal may still be on its way to another thread, and
        would kill the process without it.
        """
        if self._is_running:
            self._is_running = False
            signal.setitimer(signal.ITIMER_PROF, 0)

    def on_loop_iteration(self) -> None:
        """Record that the event loop has started its next iteration."""
        self._iteration_started_at = time.thread_time_ns()

    def _on_signal(self, _: int, __: FrameType | None) -> None:
        cpu_ns = time.thread_time_ns()
        if (
            self._is_running
            and cpu_ns - self._last_signal_at >= _MAIN_THREAD_CPU_MIN_NS
            and cpu_ns - self._iteration_started_at <= self._max_cpu_ns
        ):
            self._report_alive()
        self._last_signal_at = cpu_ns
