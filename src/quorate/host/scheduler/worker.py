"""The scheduler worker: a long-lived process that computes transition graphs for the manager. It does one run at a
time, so that a large run delays nothing else on the node.

It listens on `RUN_DIR/scheduler.sock` (same user only) for length-prefixed msgpack messages, and answers each
`SchedulerJob` with a `SchedulerResult`. Inputs are saved for troubleshooting as `STATE_DIR/pengine/pe-input-N.bz2`, up
to the number in the option pe-input-series-max. They are written after the answer is sent, while the next run may
proceed.

Memory is bounded by RLIMIT_AS, and a run that exceeds it fails with an error. The caller enforces the time limit by
killing the main process. The jobs run in a fork of it, which is replaced when it has been idle
(`host/process/recycling`).
"""

from __future__ import annotations

import bz2
import contextlib
import gc
import os
import queue
import resource
import select
import signal
import socket
import threading
import time
from collections.abc import Callable
from pathlib import Path

import msgspec

from quorate.base import atomic_file, directories, frames
from quorate.base.shortages import RETRY_SECONDS, is_shortage, try_start_thread
from quorate.core.scheduler import schedule_bytes
from quorate.core.scheduler.problems import find_placement_problems
from quorate.host import clock, places
from quorate.host.event_loop import disk_threads
from quorate.host.log import Log
from quorate.host.process import memory, recycling
from quorate.host.sockets import listen
from quorate.host.sockets.admission import is_allowed
from quorate.host.sockets.half_sent import REQUEST_TIMEOUT_NS
from quorate.model import settings
from quorate.model.access.table import SCHEDULER
from quorate.model.dates.zones import LocalTime
from quorate.model.encoding.untrusted import decode_msgpack
from quorate.model.graph import Graph, PlacementProblem
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.state.optional_parts import format_error

SAVED_INPUTS_MAX = 4_000  # upper limit, regardless of the option
SERIES_MAX_DEFAULT = 400
QUEUED_INPUTS_MAX = 4  # inputs in memory that are not written yet
WRITER_NICE = 10
_MEMORY_BYTES_MAX = 4 * 1024**3
_READ_BYTES = 1024 * 1024


class SchedulerJob(msgspec.Struct, frozen=True, array_like=True):
    """A request to schedule a CIB at the wall-clock time `wall_seconds`."""

    key: int  # identifies the job; the result repeats it
    wall_seconds: int = msgspec.field(name="wall")
    cib: bytes
    series_max: int = msgspec.field(
        default=SERIES_MAX_DEFAULT, name="kept"
    )  # how many inputs are kept; negative means as many as possible


class SchedulerResult(msgspec.Struct, frozen=True, array_like=True):
    key: int
    graph: Graph | None
    error: str = ""
    messages: tuple[str, ...] = ()
    input_name: str = ""
    took_ms: int = 0
    problems: tuple[PlacementProblem, ...] = ()


class WorkerHello(msgspec.Struct, frozen=True, array_like=True):
    """The first frame on each connection. `pid` is the process to kill if a run takes too long."""

    pid: int = msgspec.field(name="process")


ScheduleFunction = Callable[[bytes, int], tuple[Graph, tuple[str | PlacementProblem, ...]]]


class InputArchive:
    """The most recent scheduler inputs, in files whose numbers wrap around.

    A thread writes them, because compressing a large input takes several times as long as scheduling it, and a service
    may be waiting for the next run.
    """

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._last_number_file = directory / "pe-input.last"
        self._jobs: queue.Queue[tuple[int, int, bytes]] = queue.Queue(QUEUED_INPUTS_MAX)
        self._thread: threading.Thread | None = None
        try:
            directories.own(directory, 0o750)
            self.next_number = int(self._last_number_file.read_text()) + 1
        except (OSError, ValueError):
            self.next_number = 0

    def next_file_name(self, series_max: int = SERIES_MAX_DEFAULT) -> str:
        """Return the file name of the next input, or "" if it will not be kept."""
        limit = _effective_limit(series_max)
        return str(self._path(self.next_number % limit)) if limit and self._can_save() else ""

    def _can_save(self) -> bool:
        self._thread = self._thread or try_start_thread("inputs", self._run_writer)
        deadline = clock.now() + disk_threads.WAIT_SECONDS * SECOND
        while self._jobs.full() and clock.now() < deadline:
            time.sleep(0.002)
        return self._thread is not None and not self._jobs.full()

    def save(self, cib: bytes, series_max: int = SERIES_MAX_DEFAULT) -> None:
        """Queue an input for writing. It is skipped if there is no thread for it, or if the queue stays full."""
        if not self._can_save():
            return
        limit = _effective_limit(series_max)
        number = self.next_number % limit if limit else 0
        self.next_number = number + 1 if limit else self.next_number
        self._jobs.put((number, limit, cib))

    @property
    def is_written(self) -> bool:
        """Whether all inputs are written."""
        return not self._jobs.unfinished_tasks

    def _path(self, number: int) -> Path:
        return self._directory / f"pe-input-{number}.bz2"

    def _run_writer(self) -> None:
        os.nice(WRITER_NICE)  # on Linux this affects only this thread, so scheduling runs have priority
        applied_limit = -1  # no limit has been applied yet
        while True:
            number, limit, cib = self._jobs.get()
            if limit != applied_limit:
                applied_limit = limit
                self._remove_excess(limit)
            if limit:
                self._write(number, cib)
            del cib
            self._jobs.task_done()

    def _write(self, number: int, cib: bytes) -> None:
        """Write one input. Errors are ignored, because inputs serve only for troubleshooting."""
        with contextlib.suppress(OSError):
            atomic_file.write(
                self._path(number), bz2.compress(cib, 6), 0o640, durable=False, is_masked=True
            )  # the mode is restrictive, because a CIB contains passwords
            self._last_number_file.write_text(str(number))

    def _remove_excess(self, limit: int) -> None:
        """Remove the inputs beyond the number that is kept. An error must not end the writer's thread."""
        with contextlib.suppress(OSError):
            for path in self._directory.glob("pe-input-*.bz2"):
                number = path.name.removeprefix("pe-input-").removesuffix(".bz2")
                if number.isdecimal() and int(number) >= limit:
                    path.unlink(missing_ok=True)


def _effective_limit(series_max: int) -> int:
    return SAVED_INPUTS_MAX if series_max < 0 else min(series_max, SAVED_INPUTS_MAX)


def serve(
    listener: socket.socket,
    schedule: ScheduleFunction,
    input_archive: InputArchive,
    log: Log,
    *,
    main_pid: int | None = None,
    connection: socket.socket | None = None,
    idle_seconds: float | None = None,
) -> socket.socket:
    """Serve one connection and one job at a time, beginning with `connection` if a predecessor has passed one on.

    `main_pid` is the process that clients kill to stop a run; by default it is this one. When a client has sent jobs
    and then nothing for `idle_seconds`, return its connection, which is still open.
    """
    listener.setblocking(True)
    while True:
        try:
            if connection is None:
                try:
                    connection, _ = listener.accept()
                except OSError as error:
                    if not is_shortage(error):
                        raise
                    time.sleep(RETRY_SECONDS)
                    continue
                is_served = is_allowed(SCHEDULER, connection, SchedulerJob.__name__)
                if is_served:
                    connection.sendall(frames.frame(msgspec.msgpack.encode(WorkerHello(main_pid or os.getpid()))))
            else:
                is_served = True
            if is_served and _serve_until_idle(connection, schedule, input_archive, idle_seconds):
                return connection
        except (OSError, frames.FrameTooLong, msgspec.DecodeError) as error:
            if connection is None:  # the listener has failed
                raise
            log.write("warning", "scheduler-client", {"error": str(error)})
        connection.close()
        connection = None


def _serve_until_idle(
    connection: socket.socket, schedule: ScheduleFunction, input_archive: InputArchive, idle_seconds: float | None
) -> bool:
    """Serve a client's jobs. Return True when this worker can be replaced, and False when the client has closed."""
    connection.setblocking(True)
    reader = frames.FrameReader(protocol.FRAME_BYTES_MAX)
    while data := connection.recv(_READ_BYTES):
        for frame in reader.feed(data):
            _serve_job(connection, decode_msgpack(frame, SchedulerJob), schedule, input_archive)
            gc.collect()  # collect between runs only: during a run, collection takes a tenth of the time
            if len(frame) >= memory.LARGE_DOCUMENT_BYTES:
                memory.trim_heap()
        # a half-sent job must not block other clients forever
        connection.settimeout(REQUEST_TIMEOUT_NS / SECOND if reader.held else None)
        while not reader.held and not select.select([connection], [], [], idle_seconds)[0]:
            if input_archive.is_written:  # never wait for the disk here, because a job may arrive meanwhile
                return True
    return False


def _serve_job(
    connection: socket.socket, job: SchedulerJob, schedule: ScheduleFunction, input_archive: InputArchive
) -> None:
    outcome = _run_job(job, schedule, input_archive)
    connection.sendall(frames.frame(msgspec.msgpack.encode(outcome)))
    input_archive.save(job.cib, job.series_max)


def _run_job(job: SchedulerJob, schedule: ScheduleFunction, input_archive: InputArchive) -> SchedulerResult:
    started_at = clock.now()
    graph: Graph | None = None
    messages: tuple[str | PlacementProblem, ...] = ()
    error = ""
    try:
        graph, messages = schedule(job.cib, job.wall_seconds)
    except MemoryError:
        error = "the scheduler ran out of memory"
    except Exception as failure:  # an internal error; the saved input allows reproducing it
        error = f"{type(failure).__name__}: {failure}"
    return SchedulerResult(
        key=job.key,
        graph=graph,
        error=error,
        messages=tuple(message for message in messages if isinstance(message, str)),
        problems=tuple(message for message in messages if isinstance(message, PlacementProblem)),
        input_name=input_archive.next_file_name(job.series_max),
        took_ms=(clock.now() - started_at) // 1_000_000,
    )


def schedule(cib: bytes, wall_seconds: int) -> tuple[Graph, tuple[str | PlacementProblem, ...]]:
    """Run the scheduler, and return the transition graph with the warnings, errors and placement problems.

    Exceptions from the CIB or the scheduler propagate, and the worker turns them into an error result.
    """
    result = schedule_bytes(cib, LocalTime(wall_seconds, clock.local_zone()))
    problems = (message for message in result.messages if message.level in ("error", "warning"))
    warnings = tuple(
        f"{message.text} ({message.object_id})" if message.object_id else message.text for message in problems
    )
    try:
        return result.graph, (*warnings, *find_placement_problems(result))
    except Exception as error:  # A line for the log must not cost a recovery.
        return result.graph, (*warnings, f"the placement cannot be explained: {format_error(error)}")


def limit_memory() -> None:
    physical_bytes = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")
    limit_bytes = min(_MEMORY_BYTES_MAX, max(512 * 1024**2, physical_bytes // 2))
    _, hard_limit = resource.getrlimit(resource.RLIMIT_AS)
    resource.setrlimit(
        resource.RLIMIT_AS,
        (limit_bytes if hard_limit == resource.RLIM_INFINITY else min(limit_bytes, hard_limit), hard_limit),
    )


def run(local_settings: settings.Settings) -> int:
    """Run the worker process."""
    paths = places.places(local_settings)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    limit_memory()
    gc.disable()  # see _serve_until_idle
    log = Log(local_settings.node, "scheduler", local_settings.log_file)
    signal.signal(signal.SIGHUP, lambda *_: log.reopen())
    listener, input_archive = listen(paths.worker_socket), InputArchive(paths.state_dir / "pengine")
    main_pid = os.getpid()
    clock.local_zone()  # cached here, so that no worker reads it from the disk during a failover

    def serve_jobs(state: recycling.WorkerState, idle_seconds: float | None) -> recycling.WorkerState:
        input_archive.next_number = state.sequence_number
        connection = serve(
            listener,
            schedule,
            input_archive,
            log,
            main_pid=main_pid,
            connection=state.connection,
            idle_seconds=idle_seconds,
        )
        return recycling.WorkerState(input_archive.next_number, connection)

    return recycling.run_workers(serve_jobs, recycling.WorkerState(input_archive.next_number))
