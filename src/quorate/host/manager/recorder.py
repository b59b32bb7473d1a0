"""Records the events that the manager's state machine receives, for `quorate replay`, in a ring of files in the state
directory.

The event loop only puts events into a queue. A thread encodes and writes them once a second, and sleeps while there
are none. Every file begins with a
`RecordingHeader`, which contains a checkpoint of the manager's state. When the thread reports that the current file is
full, the loop takes the next checkpoint between two events.

Nothing depends on the recording, so any failure stops it with one warning. It resumes when the disk has room for a full
ring again. Events that produce a log message above level info are flushed to disk at once. In quiet periods, a power
failure loses the last few seconds.
"""

from __future__ import annotations

import os
import threading
import time
from collections import deque
from collections.abc import Callable
from pathlib import Path

from quorate._version import FULL_VERSION
from quorate.base import atomic_file, directories
from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.manager import Manager
from quorate.core.recording import checkpoint, moments
from quorate.host import clock
from quorate.host.event_loop.optional_parts import OptionalPartGuard, guarded
from quorate.host.process import memory
from quorate.model.ids import SECOND
from quorate.model.rule_versions import OLDEST_RULES
from quorate.model.state.recording import FILE_NAME, FrameEncoder, RecordingHeader

from . import reserve

RECORDING_BYTES_MAX = 64 * 1024 * 1024  # all files together
FILE_EVENT_BYTES_MAX = 4 * 1024 * 1024  # the events in one file
FILE_AGE_MAX_NS = 3600 * SECOND
FREE_BYTES_MIN = reserve.RESERVE_BYTES  # disk space that the recording always leaves free
QUEUED_EVENTS_MAX = 50_000  # events that are not written yet
_WRITE_INTERVAL_S = 1.0
_RETRY_S = 600.0
_CLOSE_TIMEOUT_S = 2.0
_QUIET_SEVERITIES = frozenset({"debug", "info"})


class EventRecorder:
    """Records the manager's events in a ring of files.

    `report(severity, code, fields)` logs a message, and is also called from the writer thread. `guard` disables the
    recording after an internal error.
    """

    def __init__(
        self,
        manager: Manager,
        directory: Path,
        report: Callable[[str, str, dict[str, str]], None],
        guard: OptionalPartGuard | None = None,
    ) -> None:
        self.guard = guard or OptionalPartGuard("recording")
        self._manager = manager
        self._report = report
        self._ring = _FileRing(directory)
        self._queue: deque[moments.HandledEvent | RecordingHeader] = deque()
        self._needs_new_file = False
        self._is_stopped = False
        self._lock = threading.Lock()
        self._closing = threading.Event()
        self._is_writer_asleep = False
        self._wake_up = threading.Event()
        self._thread = threading.Thread(target=self._run_writer, name="recorder", daemon=True)
        self._begin_file(clock.now())
        self._thread.start()

    @guarded(None)
    def record_event(self, now: int, event: ev.Outer, effects: list[fx.Effect]) -> None:
        """Record an event and its effects. The manager must have just handled it, and no other event since."""
        if self._is_stopped:
            return
        self._enqueue((now, event, effects))
        if self._needs_new_file:
            self._begin_file(now)
        if len(self._queue) > QUEUED_EVENTS_MAX:
            self._stop(f"the disk is too slow: {QUEUED_EVENTS_MAX} events are queued")

    @guarded(None)
    def record_failure(self, now: int, event: ev.Outer) -> None:
        """Record an event during which the manager crashed."""
        if not self._is_stopped:
            self._enqueue((now, event, []))

    def close(self) -> None:
        """Write the remaining events, unless the disk hangs."""
        self._closing.set()
        self._wake_up.set()
        self._thread.join(_CLOSE_TIMEOUT_S)

    def _enqueue(self, handled_event: moments.HandledEvent) -> None:
        self._queue.append(handled_event)
        if self._is_writer_asleep:
            self._wake_up.set()

    def _begin_file(self, now: int) -> None:
        self._needs_new_file = False
        configuration = self._manager.configuration
        try:
            snapshot = checkpoint.take_checkpoint(self._manager)
        # an internal error; pickling can fail in many ways, and the manager must continue
        except Exception as error:
            self.guard.disable(error)
            self._stop(f"the manager's state cannot be saved: {type(error).__name__}: {error}")
            return
        # `now` lies before the event and the checkpoint, which both take time. The wall clock is read first, so that a
        # pause between the two readings cannot make an event seem later than the log lines that it wrote.
        wall_offset_ns = time.time_ns() - clock.now()
        self._queue.append(
            RecordingHeader(
                release=FULL_VERSION,
                cluster=configuration.cluster,
                node=configuration.node,
                boot_id=clock.boot_id(),
                boottime_ns=now,
                wall_ns=now + wall_offset_ns,
                checkpoint=snapshot,
                oldest_rules=OLDEST_RULES,
            )
        )

    def _stop(self, reason: str) -> None:
        with self._lock:
            if self._is_stopped:
                return
            self._is_stopped = True
        self._queue.clear()
        self._report("warning", "recording-ended", {"error": reason})

    def _run_writer(self) -> None:
        while True:
            try:
                while not self._is_stopped:
                    is_closing = self._closing.wait(_WRITE_INTERVAL_S)
                    was_idle = not self._queue
                    self._write_queued()
                    if is_closing:
                        break
                    if was_idle:
                        self._sleep_until_event()
            except OSError as error:
                self._stop(error.strerror or str(error))
            except Exception as error:  # an internal error, which must not affect the manager or its clients
                self.guard.disable(error)
                self._stop(f"{type(error).__name__}: {error}")
            self._ring.close()
            if not self._wait_for_space():
                return

    def _sleep_until_event(self) -> None:
        """Sleep until an event is queued, or the recording ends."""
        self._wake_up.clear()
        self._is_writer_asleep = True  # This is set before the check, so that no event can slip in between.
        if not self._queue and not self._closing.is_set() and not self._is_stopped:
            self._wake_up.wait()
        self._is_writer_asleep = False

    def _wait_for_space(self) -> bool:
        """Wait until the disk has room again. Return True if recording can resume, with a new file."""
        while not self.guard.is_disabled and not self._closing.wait(_RETRY_S):
            if self._ring.has_room():
                self._needs_new_file, self._is_stopped = True, False
                self._report("info", "recording-again", {})
                return True
        return False

    def _write_queued(self) -> None:
        batch: list[moments.HandledEvent] = []
        for _ in range(len(self._queue)):
            try:
                item = self._queue.popleft()
            except IndexError:  # `_stop` cleared the queue while the disk was hanging
                return
            if isinstance(item, RecordingHeader):
                self._ring.append_events(batch)
                self._ring.begin_file(item)
                memory.trim_heap()  # Taking the checkpoint has needed several times its size.
                batch = []
            else:
                batch.append(item)
        if self._ring.append_events(batch):
            self._needs_new_file = True
        if any(
            isinstance(effect, fx.Report) and effect.severity not in _QUIET_SEVERITIES
            for _, _, effects in batch
            for effect in effects
        ):
            self._ring.flush()


class _FileRing:
    """The ring of recording files. The oldest are deleted when the total size exceeds the limit. Methods raise OSError."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._descriptor = -1
        self._frame_encoder = FrameEncoder()
        self._is_name_flushed = False
        self._older_file_sizes: dict[Path, int] = {}
        self._began_at = self._header_bytes = self._written_bytes = 0

    def begin_file(self, header: RecordingHeader) -> None:
        self.close()
        directories.own(self._directory, 0o700)
        files = sorted(path for path in self._directory.iterdir() if FILE_NAME.fullmatch(path.name))
        self._older_file_sizes = {path: path.stat().st_size for path in files}
        number = int(files[-1].stem) + 1 if files else 1
        path = self._directory / f"{number:08}.rec"
        self._descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
        self._is_name_flushed = False
        self._frame_encoder = FrameEncoder()
        self._began_at, self._written_bytes = header.boottime_ns, 0
        self._write(self._frame_encoder.encode_header(header))
        self._header_bytes = self._written_bytes

    def append_events(self, batch: list[moments.HandledEvent]) -> bool:
        """Append a batch of events, and return whether the file is now full. Events before the first file are
        discarded.
        """
        if not batch or self._descriptor < 0:
            return False
        self._write(self._frame_encoder.encode_frame(moments.encode_events(batch)))
        event_bytes = self._written_bytes - self._header_bytes
        is_old = batch[-1][0] - self._began_at >= FILE_AGE_MAX_NS and event_bytes >= self._header_bytes
        return is_old or event_bytes >= FILE_EVENT_BYTES_MAX

    def _write(self, data: bytes) -> None:
        """Write to the current file, and first delete the oldest files if the total size would exceed the limit."""
        while (
            self._older_file_sizes
            and sum(self._older_file_sizes.values()) + self._written_bytes + len(data) > RECORDING_BYTES_MAX
        ):
            oldest = next(iter(self._older_file_sizes))
            oldest.unlink(missing_ok=True)
            del self._older_file_sizes[oldest]
        filesystem = os.fstatvfs(self._descriptor)
        if filesystem.f_bavail * filesystem.f_frsize < FREE_BYTES_MIN + len(data):
            raise OSError(0, f"the disk has less than {FREE_BYTES_MIN // 2**20} MiB left")
        rest = memoryview(data)
        while rest:
            rest = rest[os.write(self._descriptor, rest) :]
        self._written_bytes += len(data)

    def has_room(self) -> bool:
        """Return whether the disk has room for a full ring of files."""
        try:
            used_bytes = sum(path.stat().st_size for path in self._directory.iterdir())
            filesystem = os.statvfs(self._directory)
        except OSError:
            return False
        return filesystem.f_bavail * filesystem.f_frsize >= FREE_BYTES_MIN + RECORDING_BYTES_MAX - used_bytes

    def flush(self) -> None:
        if self._descriptor >= 0:
            os.fdatasync(self._descriptor)
            if not self._is_name_flushed:
                atomic_file.sync_directory(self._directory)
                self._is_name_flushed = True

    def close(self) -> None:
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1
