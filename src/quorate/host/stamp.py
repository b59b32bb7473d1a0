"""A process's sign of life: a stamp in shared memory. The manager's is written by its event loop and read by the engine, the
supervisor and the disk process. The disk process and the feeder stamp in the same way.

A file of 32 bytes in the run directory, mapped by all: magic, time of the last stamp (BOOTTIME ns), process id, and a word
of its writer's: the manager's is its view, a bit for each node in the order of the settings. Whoever reads counts from the
later of the stamp and the end of a pause of its own, so that a machine that slept accuses nobody.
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

from quorate.host import run_reserve
from quorate.model.ids import MILLISECOND

STAMP_EVERY_NS = 250 * MILLISECOND
ARMED = 1  # the word in the watchdog's stamp
_MAGIC = b"quostamp"
_LAYOUT = struct.Struct("<8sQII")
_TIME = struct.Struct("<Q")
_WORD = struct.Struct("<I")
_TIME_AT, _WORD_AT = 8, 20
_BYTES = 32


class StampWriter:
    """The writer's end. Made anew at each start, so that the stamp of a former run counts for nothing."""

    def __init__(self, path: Path, now: int) -> None:
        stamp = _LAYOUT.pack(_MAGIC, now, os.getpid(), 0).ljust(_BYTES, b"\0")
        run_reserve.write(path, stamp, 0o600)  # it says who is in the cluster
        with open(path, "r+b") as file:
            self._memory = mmap.mmap(file.fileno(), _BYTES)

    def stamp(self, now: int, word: int = 0) -> None:
        """Write the time and the word. Each number is copied as a whole: `pack_into` first writes zeros, and a reader may come just
        then."""
        self._memory[_WORD_AT : _WORD_AT + _WORD.size] = _WORD.pack(word)
        self._memory[_TIME_AT : _TIME_AT + _TIME.size] = _TIME.pack(now)


class StampReader:
    """An observer's end. Follows the file when a new manager replaces it."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._memory: mmap.mmap | None = None
        self._inode = 0

    def read(self) -> tuple[int, int] | None:
        """The writer's process id and the time of the stamp; None when there is none."""
        found = self.read_all()
        return None if found is None else found[:2]

    def read_all(self) -> tuple[int, int, int] | None:
        """What `read` gives, and the writer's word."""
        try:
            with open(self._path, "rb") as file:
                inode = os.fstat(file.fileno()).st_ino
                if self._memory is None or inode != self._inode:
                    self._memory = mmap.mmap(file.fileno(), _BYTES, access=mmap.ACCESS_READ)
                    self._inode = inode
        except (FileNotFoundError, ValueError):
            self._memory = None
            return None
        magic, stamped_at, process, word = _LAYOUT.unpack_from(
            self._memory[:]
        )  # a copy: `unpack` may read byte by byte
        return (process, stamped_at, word) if magic == _MAGIC else None


def watchdog_stamp_of(run_dir: Path) -> Path:
    """The watchdog's process says there whether it has armed the watchdog. What it has armed stays so when it dies."""
    return run_dir / "watchdog.stamp"


# A large change takes a second of the processor, and on a machine with much other work that second takes a minute. The kernel counts the
# processor time of this process, and interrupts it for each `_EVERY_S` of it. If the main thread has worked in that time, it says so. It
# may do so until one turn of the loop has taken `most_ns` of processor time: then it counts as hanging.


_EVERY_S = 0.05
_SHARE_NS = MILLISECOND  # of the main thread, since the last interruption: other threads work as well


class AtWork:
    """Gives signs of life while the manager computes: between `begin` and `end`, in the main thread. `tell` gives the sign."""

    def __init__(self, tell: Callable[[], None], most_ns: int) -> None:
        self._tell = tell
        self._most_ns = most_ns
        self._turned_at = self._seen_at = time.thread_time_ns()
        self._is_on = False

    def begin(self) -> None:
        if not self._is_on:
            self._is_on = True
            signal.signal(signal.SIGPROF, self._interrupted)
            signal.siginterrupt(signal.SIGPROF, False)
            signal.setitimer(signal.ITIMER_PROF, _EVERY_S, _EVERY_S)

    def end(self) -> None:
        """The handler stays: a last signal may still be on its way to another thread, and without a handler it ends the process."""
        if self._is_on:
            self._is_on = False
            signal.setitimer(signal.ITIMER_PROF, 0)

    def turned(self) -> None:
        """The loop has come to its next turn."""
        self._turned_at = time.thread_time_ns()

    def _interrupted(self, _: int, __: FrameType | None) -> None:
        worked = time.thread_time_ns()
        if self._is_on and worked - self._seen_at >= _SHARE_NS and worked - self._turned_at <= self._most_ns:
            self._tell()
        self._seen_at = worked
