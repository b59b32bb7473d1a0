"""Moves the disk access of event loops into threads, so that a disk that hangs stops only the work that needs it.

The loop waits a moment for the thread, which is enough whenever the kernel has the data in memory. It does not wait for
the same access again. Files in the run directory, /proc and /sys are in memory, and need none of this.
"""

from __future__ import annotations

import _thread
import atexit
import contextlib
import os
import signal
import weakref
from collections import deque
from collections.abc import Callable, Hashable
from typing import Any, Generic, TypeVar

from quorate.base.shortages import TryAgain, is_shortage

from .. import clock

WAIT_SECONDS = 0.02
WRITES_MAX = 1000  # A queue drops further writes.
READS_MAX = 64  # While so many reads hang, further ones do not begin.
_FINAL_WAIT_SECONDS = 1.0
_RESULT_LIFETIME_NS = 6_000_000_000  # A late result waits this long for the caller's next poll.
_FETCHED_LIFETIME_NS = 1_000_000_000  # It then stays this long, so that an attempt with several slow reads succeeds.
_ALL_SIGNALS = signal.valid_signals()

Value = TypeVar("Value")


def _start_thread(target: Callable[[], None]) -> bool:
    """Start a thread without waiting until it runs. Return False if the system has none to spare.

    It takes the caller's priority, because the caller cannot run while the thread holds the interpreter's lock. It
    begins with all signals blocked: one that the main thread blocks later would otherwise go to it, and be fatal.
    """
    policy = os.sched_getscheduler(0)
    parameters, nice = os.sched_getparam(0), os.getpriority(os.PRIO_PROCESS, 0)

    def run() -> None:
        if policy & os.SCHED_RESET_ON_FORK:
            with contextlib.suppress(OSError):  # The thread also works with the normal priority.
                os.sched_setscheduler(0, policy, parameters)
                os.setpriority(os.PRIO_PROCESS, 0, nice)
        target()

    own_mask = signal.pthread_sigmask(signal.SIG_BLOCK, ())
    try:
        signal.pthread_sigmask(signal.SIG_BLOCK, _ALL_SIGNALS)
        _thread.start_new_thread(run, ())
    except (RuntimeError, MemoryError):
        return False
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, own_mask)
    return True


def _make_held_lock() -> _thread.LockType:
    lock = _thread.allocate_lock()
    lock.acquire()
    return lock


class WriteQueue:
    """Runs diagnostic writes in order, in a thread that exists only while there are any.

    Any thread may use it, and so may a signal handler. A write handles its own errors.
    """

    def __init__(self) -> None:
        self.reset()
        _write_queues.add(self)

    def reset(self) -> None:
        """Forget the thread and its writes, which a fork leaves to its parent."""
        self._writes: deque[tuple[Callable[[], object], _thread.LockType]] = deque()
        self._writer_lock = _thread.allocate_lock()  # It is held while there is a thread.

    def put(self, write: Callable[[], object], *, waits: bool = True) -> bool:
        """Queue a write, and wait a moment for it unless earlier ones are overdue. Return False if the queue is full."""
        backlog, done = len(self._writes), _make_held_lock()
        if backlog < WRITES_MAX:
            self._writes.append((write, done))
        if self.resume() and waits and not backlog:
            done.acquire(timeout=WAIT_SECONDS)
        return backlog < WRITES_MAX

    def resume(self) -> bool:
        """Start the thread if writes are waiting for one. Return False if that has failed."""
        if self._writes and self._writer_lock.acquire(blocking=False) and not _start_thread(self._write_all):
            self._writer_lock.release()
            _stalled_queues.add(self)
            return False
        return True

    def finish(self) -> None:
        """Wait for the queued writes, but not for a disk that hangs."""
        if self._writes:
            self._writes.append((lambda: None, done := _make_held_lock()))
            if self.resume():
                done.acquire(timeout=_FINAL_WAIT_SECONDS)

    def _write_all(self) -> None:
        try:
            while self._writes:
                write, done = self._writes[0]
                try:
                    write()
                finally:
                    self._writes.popleft()
                    done.release()
        finally:
            self._writer_lock.release()
            self.resume()


_write_queues: weakref.WeakSet[WriteQueue] = weakref.WeakSet()
_stalled_queues: set[WriteQueue] = set()  # These have found no thread.


def resume_writes() -> None:
    """Continue the writes that have found no thread. Otherwise they wait for the next write to their queue."""
    for queue in list(_stalled_queues):
        _stalled_queues.discard(queue)
        queue.resume()


@atexit.register
def finish_writes() -> None:
    """Give the queued writes a last chance before this process exits."""
    for queue in list(_write_queues):
        queue.finish()


class _Read:
    """One call in a reader thread, and its outcome."""

    def __init__(self, function: Callable[..., Any], arguments: tuple[Hashable, ...]) -> None:
        self._function, self._arguments = function, arguments
        self.done = _make_held_lock()
        self.expires_at = 0  # This is 0 until the call has returned.
        self.value: Any = None
        self.error: Exception | None = None

    def run(self) -> None:
        try:
            self.value = self._function(*self._arguments)
        except Exception as error:
            self.error = TryAgain(str(error)) if is_shortage(error) else error
            if isinstance(error, OSError):
                error.__traceback__ = None  # It refers to this object.
        self.expires_at = clock.now() + _RESULT_LIFETIME_NS


class _Reader:
    """A thread for reads. One idle thread stays, so that reads go on while the system has no thread to spare."""

    def __init__(self, read: _Read) -> None:
        self.read = read
        self.wake_up = _make_held_lock()

    def serve(self) -> None:
        while True:
            read = self.read
            read.run()
            if is_staying := not _idle_readers:
                _idle_readers.append(self)
            read.done.release()
            if not is_staying:
                return
            self.wake_up.acquire()


_idle_readers: list[_Reader] = []
_reads: dict[Hashable, _Read] = {}  # These are running, or were late.


def read_in_thread(function: Callable[..., Value], *arguments: Hashable, version: Hashable = None) -> Value:
    """Return what a function that reads a disk returns, or raise what it raises.

    Raises TryAgain if it takes longer than a moment. It then runs on, and the same call gets its result later.
    `version` is that of the file, so that a late result does not hide the next change.
    """
    for old_key in [key for key, read in list(_reads.items()) if 0 < read.expires_at < clock.now()] if _reads else ():
        _reads.pop(old_key, None)
    key = (function, arguments, version)
    if (read := _reads.get(key)) is None:
        read = _reads[key] = _begin_read(_Read(function, arguments))
        read.done.acquire(timeout=WAIT_SECONDS)
        if read.expires_at:
            _reads.pop(key, None)
    if not read.expires_at:
        raise TryAgain("the disk does not answer")
    read.expires_at = min(read.expires_at, clock.now() + _FETCHED_LIFETIME_NS)
    if read.error is not None:
        try:
            raise read.error
        finally:
            del read  # The traceback would close a reference cycle, and some processes collect no garbage.
    value: Value = read.value
    return value


def _begin_read(read: _Read) -> _Read:
    if len(_reads) >= READS_MAX and sum(not other.expires_at for other in list(_reads.values())) >= READS_MAX:
        raise TryAgain("the disk does not answer")
    try:
        reader = _idle_readers.pop()
    except IndexError:
        if not _start_thread(_Reader(read).serve):
            raise TryAgain("no thread can be started") from None
    else:
        reader.read = read
        reader.wake_up.release()
    return read


class PolledValue(Generic[Value]):
    """A value from a disk that may be out of date while the disk hangs. The constructor reads it directly."""

    def __init__(self, read: Callable[[], Value]) -> None:
        self._read = read
        self._value = read()

    def poll(self) -> Value:
        with contextlib.suppress(TryAgain):
            self._value = read_in_thread(self._read)
        return self._value


def _forget_threads() -> None:
    _idle_readers.clear()
    _reads.clear()
    for queue in list(_write_queues):
        queue.reset()


os.register_at_fork(after_in_child=_forget_threads)
