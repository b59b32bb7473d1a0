"""The manager daemon's client for the scheduler worker, the process that computes transitions from the CIB.

It submits one run at a time, answers each run exactly once, and kills a run that takes too long. If the worker dies,
the supervisor (the node's parent process) restarts it. Runs wait for that, within their time limit.

It connects before it has a run, because a node that becomes the DC in a failover may have no descriptor to spare.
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
from quorate.base.shortages import try_start_thread
from quorate.core import effects, events
from quorate.host import clock
from quorate.host.scheduler.worker import SchedulerJob, SchedulerResult, WorkerHello
from quorate.host.sockets import connect
from quorate.host.sockets.credentials import peer_of
from quorate.model.cib import options_at
from quorate.model.cib.private import without_private_attributes
from quorate.model.encoding.untrusted import decode_msgpack
from quorate.model.messages import protocol

RUN_TIMEOUT_SECONDS = 120.0
_RETRY_SECONDS = 0.05
_IDLE_RETRY_SECONDS = 1.0
_OUTPUT_BYTES_MAX = 2 * protocol.FRAME_BYTES_MAX

LogCallback = Callable[[str, str, dict[str, str]], None]


class SchedulerClient:
    """The manager's connection to the scheduler process.

    `post` receives the `SchedulerFinished` events. `report(severity, code, fields)` writes to the log. `save_input`
    saves an input on which the worker died or timed out, and returns its file name.
    """

    def __init__(
        self,
        path: Path,
        post: Callable[[events.Event], None],
        report: LogCallback,
        timeout_seconds: float = RUN_TIMEOUT_SECONDS,
        save_input: Callable[[bytes], str] = lambda cib: "",
    ) -> None:
        self._path = path
        self._post = post
        self._report = report
        self._timeout_seconds = timeout_seconds
        self._save_input = save_input
        self._loop = asyncio.get_running_loop()
        self._connection: socket.socket | None = None
        self._reader = frames.FrameReader(protocol.FRAME_BYTES_MAX)
        self._writer = frames.FrameWriter(_OUTPUT_BYTES_MAX)
        self._worker_pid = 0
        self._queued_jobs: deque[SchedulerJob] = deque()
        self._current_job: SchedulerJob | None = None
        self._timeout_timer: asyncio.TimerHandle | None = None
        self._retry_timer = self._loop.call_later(_IDLE_RETRY_SECONDS, self._submit)

    def run(self, effect: effects.RunScheduler) -> None:
        """Queue a scheduler run. The CIB is serialized before this returns."""
        wall = clock.wall()
        series_max = options_at(effect.cib, wall).pe_input_series_max
        with without_private_attributes(effect.cib):
            self._queued_jobs.append(SchedulerJob(effect.key, wall, effect.cib.serialize(), series_max))
        self._start_next()

    def close(self) -> None:
        for handle in (self._timeout_timer, self._retry_timer):
            if handle is not None:
                handle.cancel()
        self._disconnect()

    def _start_next(self) -> None:
        if self._current_job is not None or not self._queued_jobs:
            return
        self._current_job = self._queued_jobs.popleft()
        self._timeout_timer = self._loop.call_later(self._timeout_seconds, self._on_timeout)
        self._submit()

    def _submit(self) -> None:
        """Connect, and send the current job, if any, once the worker has sent its PID."""
        self._retry_timer.cancel()
        if self._connection is None and not self._connect():
            self._retry_later()
        elif self._worker_pid and self._current_job is not None:
            self._writer.put(msgspec.msgpack.encode(self._current_job))
            self._flush()

    def _retry_later(self) -> None:
        self._retry_timer.cancel()
        seconds = _IDLE_RETRY_SECONDS if self._current_job is None else _RETRY_SECONDS
        self._retry_timer = self._loop.call_later(seconds, self._submit)

    def _connect(self) -> bool:
        try:
            self._connection = connect(self._path)
        except OSError:
            return False
        if peer_of(self._connection)[1] not in (0, os.geteuid()):
            self._disconnect()
            return False
        self._reader = frames.FrameReader(protocol.FRAME_BYTES_MAX)
        self._writer = frames.FrameWriter(_OUTPUT_BYTES_MAX)
        self._loop.add_reader(self._connection.fileno(), self._on_readable)
        return True

    def _on_readable(self) -> None:
        while self._connection is not None:
            data = frames.read_available(self._connection)
            if data is None:
                return
            if not data:
                self._on_worker_lost("its connection ended")
                return
            try:
                for frame in self._reader.feed(data):
                    self._on_frame(frame)
            except (frames.FrameTooLong, msgspec.DecodeError) as error:
                self._on_worker_lost(f"it sent an invalid message: {error}")

    def _on_frame(self, data: bytes) -> None:
        if self._worker_pid:
            self._on_result(decode_msgpack(data, SchedulerResult))
        else:
            self._worker_pid = decode_msgpack(data, WorkerHello).pid
            self._submit()

    def _flush(self) -> None:
        if self._connection is None:
            return
        descriptor = self._connection.fileno()
        try:
            is_drained = self._writer.flush(descriptor)
        except OSError as error:
            self._on_worker_lost(str(error.strerror))
            return
        if is_drained:
            self._loop.remove_writer(descriptor)
        else:
            self._loop.add_writer(descriptor, self._flush)

    def _on_result(self, outcome: SchedulerResult) -> None:
        if self._current_job is None or outcome.key != self._current_job.key:
            return
        self._finish(
            events.SchedulerFinished(
                key=outcome.key,
                graph=outcome.graph,
                error=outcome.error,
                messages=outcome.messages,
                input_name=outcome.input_name,
                problems=outcome.problems,
            )
        )

    def _on_worker_lost(self, cause: str) -> None:
        """Handle the loss of the scheduler process.

        If it already had the job, the input may be what killed it, so the run fails and is not retried here.
        """
        was_submitted = bool(self._worker_pid)
        self._disconnect()
        self._retry_later()
        if self._current_job is not None and was_submitted:
            self._report("error", "scheduler-died", {"cause": cause})
            self._fail_and_save_input(self._current_job, f"the scheduler's process ended: {cause}")

    def _on_timeout(self) -> None:
        assert self._current_job is not None
        self._retry_later()
        if not self._worker_pid:
            self._disconnect()
            error = f"there has been no scheduler process for {self._timeout_seconds:g} s"
            self._report("error", "scheduler-died", {"cause": error})
            self._finish(events.SchedulerFinished(key=self._current_job.key, graph=None, error=error))
        else:
            error = f"the run took more than {self._timeout_seconds:g} s and was killed"
            pid = self._worker_pid
            self._disconnect()
            try:
                os.kill(pid, signal.SIGKILL)
            except ProcessLookupError:
                pass  # it has just exited by itself
            self._report("error", "scheduler-died", {"cause": error})
            self._fail_and_save_input(self._current_job, error)

    def _fail_and_save_input(self, job: SchedulerJob, error: str) -> None:
        """Fail the run and save its input, which may be the cause."""
        self._finish(
            events.SchedulerFinished(key=job.key, graph=None, error=error, input_name=self._save_input(job.cib))
        )

    def _finish(self, answer: events.SchedulerFinished) -> None:
        self._current_job = None
        if self._timeout_timer is not None:
            self._timeout_timer.cancel()
        self._post(answer)
        self._start_next()

    def _disconnect(self) -> None:
        self._worker_pid = 0
        if self._connection is not None:
            self._loop.remove_reader(self._connection.fileno())
            self._loop.remove_writer(self._connection.fileno())
            self._connection.close()
            self._connection = None


# The number of inputs to keep on which the scheduler process died. It saves all other inputs itself.


CRASH_INPUTS_MAX = 8


class CrashInputStore:
    """Saves the inputs on which the scheduler process died. `report(severity, code, fields)` writes to the log, from
    any thread.
    """

    def __init__(self, directory: Path, report: Callable[[str, str, dict[str, str]], None]) -> None:
        self._directory = directory
        self._report = report
        self._lock = threading.Lock()
        self._unwritten_inputs: dict[Path, bytes] = {}  # newest last
        self._is_writing = False

    def save(self, cib: bytes) -> str:
        """Save an input and return its path. The same input always gets the same path.

        The file is written in a thread with a bounded queue, so a hanging disk neither blocks the manager nor fills the
        memory.
        """
        path = self._directory / f"pe-error-{zlib.crc32(cib):08x}.bz2"
        with self._lock:
            self._unwritten_inputs.pop(path, None)
            self._unwritten_inputs[path] = cib
            if len(self._unwritten_inputs) > CRASH_INPUTS_MAX:
                del self._unwritten_inputs[next(iter(self._unwritten_inputs))]
            if not self._is_writing:
                self._is_writing = try_start_thread("killed-input", self._run_writer) is not None
        return str(path)

    def _run_writer(self) -> None:
        while (item := self._pop_next()) is not None:
            self._write(*item)

    def _pop_next(self) -> tuple[Path, bytes] | None:
        with self._lock:
            path = next(iter(self._unwritten_inputs), None)
            self._is_writing = path is not None
            return None if path is None else (path, self._unwritten_inputs.pop(path))

    def _write(self, path: Path, cib: bytes) -> None:
        try:
            directories.own(self._directory, 0o750)
            # it contains passwords
            atomic_file.write(path, bz2.compress(cib, 6), 0o640, durable=False, is_masked=True)
            files = sorted(
                self._directory.glob("pe-error-*.bz2"), key=lambda file: (file == path, file.stat().st_mtime_ns)
            )
            for old_file in files[:-CRASH_INPUTS_MAX]:
                old_file.unlink()
        except OSError as error:
            self._report(
                "warning", "storage-failed", {"what": "The scheduler's last input", "error": str(error.strerror)}
            )
