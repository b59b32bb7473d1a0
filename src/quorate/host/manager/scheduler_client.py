"""The manager's client for the scheduler worker process.

It submits one run at a time, answers each run exactly once, and kills a run that takes too long. If the worker dies,
the supervisor restarts it. Runs wait for that, within their time limit.
"""

from __future__ import annotations

import asyncio
import bz2
import os
import signal
import socket
import threading
import zlib
from collections import deque
from collections.abc import Callable
from pathlib import Path

import msgspec

from quorate.base import atomic_file, directories, frames
from quorate.core import effects, events
from quorate.host import clock
from quorate.host.scheduler.worker import SchedulerJob, SchedulerResult, WorkerHello
from quorate.host.sockets import connect
from quorate.host.sockets.credentials import peer_of
from quorate.model.cib import options_at
from quorate.model.cib.private import private_aside
from quorate.model.messages import protocol
from quorate.model.untrusted import decode_msgpack

LIMIT_SECONDS = 120.0
_RETRY_SECONDS = 0.05
_PENDING_MAX = 2 * protocol.FRAME_BYTES_MAX

Tell = Callable[[str, str, dict[str, str]], None]


class SchedulerClient:
    """The manager's connection to the scheduler process.

    `post` receives the `Scheduled` events. `report(severity, code, fields)` writes to the log. `keep` saves an input on
    which the worker died or timed out, and returns its file name.
    """

    def __init__(
        self,
        path: Path,
        post: Callable[[events.Event], None],
        tell: Tell,
        limit_seconds: float = LIMIT_SECONDS,
        keep: Callable[[bytes], str] = lambda cib: "",
    ) -> None:
        self._path = path
        self._post = post
        self._tell = tell
        self._limit = limit_seconds
        self._keep = keep
        self._loop = asyncio.get_running_loop()
        self._connection: socket.socket | None = None
        self._reader = frames.FrameReader(protocol.FRAME_BYTES_MAX)
        self._writer = frames.FrameWriter(_PENDING_MAX)
        self._process = 0
        self._waiting: deque[SchedulerJob] = deque()
        self._running: SchedulerJob | None = None
        self._deadline: asyncio.TimerHandle | None = None
        self._retry: asyncio.TimerHandle | None = None

    def run(self, effect: effects.RunScheduler) -> None:
        """Queue a scheduler run. The CIB is serialized before this returns."""
        wall = clock.wall()
        kept = options_at(effect.cib, wall).pe_input_series_max
        with private_aside(effect.cib):
            self._waiting.append(SchedulerJob(effect.key, wall, effect.cib.serialize(), kept))
        self._next()

    def close(self) -> None:
        for handle in (self._deadline, self._retry):
            if handle is not None:
                handle.cancel()
        self._drop()

    def _next(self) -> None:
        if self._running is not None or not self._waiting:
            return
        self._running = self._waiting.popleft()
        self._deadline = self._loop.call_later(self._limit, self._too_long)
        self._begin()

    def _begin(self) -> None:
        """Send the current job to the worker, once it is connected and has sent its PID."""
        self._retry = None
        if self._running is None:
            return
        if self._connection is None and not self._connect():
            self._retry = self._loop.call_later(_RETRY_SECONDS, self._begin)
        elif self._process:
            self._writer.put(msgspec.msgpack.encode(self._running))
            self._flush()

    def _connect(self) -> bool:
        try:
            self._connection = connect(self._path)
        except OSError:
            return False
        if peer_of(self._connection)[1] not in (0, os.geteuid()):
            self._drop()
            return False
        self._reader = frames.FrameReader(protocol.FRAME_BYTES_MAX)
        self._writer = frames.FrameWriter(_PENDING_MAX)
        self._loop.add_reader(self._connection.fileno(), self._readable)
        return True

    def _readable(self) -> None:
        while self._connection is not None:
            data = frames.read_available(self._connection)
            if data is None:
                return
            if not data:
                self._died("its connection ended")
                return
            try:
                for one in self._reader.feed(data):
                    self._hear(one)
            except (frames.FrameTooLong, msgspec.DecodeError) as error:
                self._died(f"it sent what no worker sends: {error}")

    def _hear(self, data: bytes) -> None:
        if self._process:
            self._done(decode_msgpack(data, SchedulerResult))
        else:
            self._process = decode_msgpack(data, WorkerHello).process
            self._begin()

    def _flush(self) -> None:
        if self._connection is None:
            return
        descriptor = self._connection.fileno()
        try:
            done = self._writer.flush(descriptor)
        except OSError as error:
            self._died(str(error.strerror))
            return
        if done:
            self._loop.remove_writer(descriptor)
        else:
            self._loop.add_writer(descriptor, self._flush)

    def _done(self, outcome: SchedulerResult) -> None:
        if self._running is None or outcome.key != self._running.key:
            return
        self._end(
            events.Scheduled(
                key=outcome.key,
                graph=outcome.graph,
                error=outcome.error,
                messages=outcome.messages,
                input_name=outcome.input_name,
            )
        )

    def _died(self, cause: str) -> None:
        """Handle the loss of the scheduler process.

        If it already had the job, the input may be what killed it, so the run fails and is not retried here.
        """
        given = bool(self._process)
        self._drop()
        if self._running is None:
            return
        if not given:
            self._retry = self._loop.call_later(_RETRY_SECONDS, self._begin)
        else:
            self._tell("error", "scheduler-died", {"cause": cause})
            self._end_by(self._running, f"the scheduler's process ended: {cause}")

    def _too_long(self) -> None:
        assert self._running is not None
        if not self._process:
            if self._retry is not None:
                self._retry.cancel()
                self._retry = None
            self._drop()
            error = f"there has been no scheduler process for {self._limit:g} s"
            self._tell("error", "scheduler-died", {"cause": error})
            self._end(events.Scheduled(key=self._running.key, graph=None, error=error))
        else:
            error = f"the run took more than {self._limit:g} s and was ended"
            process = self._process
            self._drop()
            try:
                os.kill(process, signal.SIGKILL)
            except ProcessLookupError:
                pass  # it has just exited by itself
            self._tell("error", "scheduler-died", {"cause": error})
            self._end_by(self._running, error)

    def _end_by(self, work: SchedulerJob, error: str) -> None:
        """Fail the run and save its input, which may be the cause."""
        self._end(events.Scheduled(key=work.key, graph=None, error=error, input_name=self._keep(work.cib)))

    def _end(self, answer: events.Scheduled) -> None:
        self._running = None
        if self._deadline is not None:
            self._deadline.cancel()
        self._post(answer)
        self._next()

    def _drop(self) -> None:
        self._process = 0
        if self._connection is not None:
            self._loop.remove_reader(self._connection.fileno())
            self._loop.remove_writer(self._connection.fileno())
            self._connection.close()
            self._connection = None


# Inputs on which the scheduler process died. It saves all other inputs itself, but could not save these.


KILLED_INPUTS_MAX = 8


class KilledInputs:
    """Saves the inputs on which the scheduler process died. `report(severity, code, fields)` writes to the log, from
    any thread.
    """

    def __init__(self, directory: Path, tell: Callable[[str, str, dict[str, str]], None]) -> None:
        self._directory = directory
        self._tell = tell
        self._lock = threading.Lock()
        self._waiting: dict[Path, bytes] = {}  # not written yet, newest last
        self._is_writing = False

    def keep(self, cib: bytes) -> str:
        """Save an input and return its path. The same input always gets the same path.

        The file is written in a thread with a bounded queue, so a hanging disk neither blocks the manager nor fills the
        memory.
        """
        path = self._directory / f"pe-error-{zlib.crc32(cib):08x}.bz2"
        with self._lock:
            self._waiting.pop(path, None)
            self._waiting[path] = cib
            if len(self._waiting) > KILLED_INPUTS_MAX:
                del self._waiting[next(iter(self._waiting))]
            if not self._is_writing:
                self._is_writing = True
                threading.Thread(target=self._work, name="killed-input", daemon=True).start()
        return str(path)

    def _work(self) -> None:
        while (following := self._following()) is not None:
            self._write(*following)

    def _following(self) -> tuple[Path, bytes] | None:
        with self._lock:
            path = next(iter(self._waiting), None)
            self._is_writing = path is not None
            return None if path is None else (path, self._waiting.pop(path))

    def _write(self, path: Path, cib: bytes) -> None:
        try:
            directories.own(self._directory, 0o750)
            # it contains passwords
            atomic_file.write(path, bz2.compress(cib, 6), 0o640, durable=False, is_masked=True)
            kept = sorted(
                self._directory.glob("pe-error-*.bz2"), key=lambda each: (each == path, each.stat().st_mtime_ns)
            )
            for old in kept[:-KILLED_INPUTS_MAX]:
                old.unlink()
        except OSError as error:
            self._tell(
                "warning", "storage-failed", {"what": "The scheduler's last input", "error": str(error.strerror)}
            )
