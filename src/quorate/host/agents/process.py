"""Runs one program in its own process group, with bounded output, and kills the whole group at its timeout.

A run ends when the process exits (watched through a pidfd), not when its output closes, because services that an agent
starts may keep the pipes open forever. `posix_spawn` takes half a millisecond regardless of this process's size and
open file limit.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import os
import signal
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any

import msgspec

from quorate.base import pidfds
from quorate.base.process_stat import read_stat
from quorate.base.shortages import TryAgain, is_shortage
from quorate.host.event_loop.disk_threads import read_in_thread
from quorate.host.event_loop.retries import wait_until_possible
from quorate.host.event_loop.timers import Loop
from quorate.host.process.realtime import with_ordinary_oom_score
from quorate.model.sentences import LocalizedText, say
from quorate.model.words import LocalizedError, in_words

UMASK = 0o026
STDIN_BYTES_MAX = 60_000  # written at once into an empty pipe, which holds 64 KiB
STDOUT_BYTES_MAX = 1024 * 1024  # The beginning is kept, for metadata and lists.
STDERR_BYTES_MAX = 64 * 1024  # The end is kept, for exit reasons.
KILL_GRACE_S = 5.0  # A process that outlives SIGKILL for this long is in an unknown state.
_POLL_S = 0.02  # The interval between checks whether a killed group is gone.
_SCAN_S = 0.25  # The minimum interval between scans of /proc.
_QUERIED_GROUPS_MAX = 1000
DRAIN_READS_MAX = 64  # Limits the reading of leftover output after the process has exited.
_READ_BYTES = 64 * 1024
_HEAD_BYTES = 4096
# A routine run is left alone for this long, or for this share of its timeout. A pipe holds what it prints meanwhile.
_UNWATCHED_S_MAX, _UNWATCHED_SHARE_MAX = 0.25, 0.02
_INTERPRETERS_MAX = 5  # The kernel follows no longer chain of scripts: execve(2).
REASON_PREFIX = b"ocf-exit-reason:"
_DEFAULT_SIGNALS = tuple(
    signal.Signals[f"SIG{name}"] for name in ("PIPE", "XFSZ", "HUP", "INT", "QUIT", "TERM", "CHLD", "USR1", "USR2")
)


class Exit(msgspec.Struct, frozen=True, kw_only=True):
    """The result of a process."""

    code: int  # The exit code, or the negated signal number.
    timed_out: bool = False
    killed: bool = False
    survives: bool = False  # The process could not be killed, and may still be doing anything.
    output: bytes = b""
    errors: bytes = b""
    reason: str = ""  # The last `ocf-exit-reason:` on standard error.
    execution_ms: int = 0


class SpawnError(LocalizedError):
    """The program could not be executed. `missing` means that it does not exist, and `forbidden` that permission was
    denied.
    """

    def __init__(self, message: LocalizedText, *, missing: bool = False, forbidden: bool = False) -> None:
        super().__init__(message)
        self.missing = missing
        self.forbidden = forbidden


def spawn_error(program: str, error_number: int) -> SpawnError:
    missing, forbidden = error_number in (errno.ENOENT, errno.ENOTDIR), error_number in (errno.EACCES, errno.EPERM)
    return SpawnError(
        say("reasons.cannot-execute", program=program, error=os.strerror(error_number)),
        missing=missing,
        forbidden=forbidden,
    )


def format_obstacle(program: str, cause: TryAgain) -> str:
    return in_words(say("reasons.cannot-execute", program=program, error=str(cause)))


class _OutputBuffer(msgspec.Struct):
    """The retained part of an output stream, and the last exit reason in the discarded part."""

    limit: int
    keep_last: bool
    data: bytearray = msgspec.field(default_factory=bytearray)
    reason: bytes = b""

    def add(self, chunk: bytes) -> None:
        if not self.keep_last:
            self.data += chunk[: self.limit - len(self.data)]
            return
        self.data += chunk
        excess = len(self.data) - self.limit
        if excess > 0:
            self.reason = _last_reason(bytes(self.data[:excess])) or self.reason
            del self.data[:excess]

    def last_reason(self) -> str:
        reason = _last_reason(bytes(self.data)) or self.reason
        return reason.decode("utf-8", "replace").strip()


def _last_reason(text: bytes) -> bytes:
    start = text.rfind(REASON_PREFIX)
    if start < 0:
        return b""
    return text[start + len(REASON_PREFIX) :].split(b"\n", 1)[0]


class RunningProcess:
    """A process that runs with a timeout. The constructor spawns it, and may raise SpawnError or TryAgain.

    - `on_exit` is called once, and never from inside the constructor.
    - `on_gone` is called if a process that was reported as unkillable exits later.
    - `before_kill` is called with the PID just before the process group is killed.
    - `on_lasting` marks a routine run, which usually ends at once. At first, only its exit is watched. If it lasts, its
      output is read as it comes, and `on_lasting` is called with the seconds that have passed.
    - `is_cached` says that `cache_program` has just read the program.
    """

    def __init__(
        self,
        loop: Loop,
        argv: Sequence[str],
        environment: Mapping[str, str],
        *,
        directory: Path,
        timeout_s: float,
        on_exit: Callable[[Exit], None],
        stdin: bytes | None = None,
        on_spawned: Callable[[int], object] | None = None,
        on_gone: Callable[[], None] | None = None,
        before_kill: Callable[[int], None] | None = None,
        on_lasting: Callable[[float], None] | None = None,
        is_cached: bool = False,
    ) -> None:
        self._loop = loop
        self._on_exit = on_exit
        self._on_gone = on_gone
        self._before_kill = before_kill
        self._output = _OutputBuffer(STDOUT_BYTES_MAX, keep_last=False)
        self._errors = _OutputBuffer(STDERR_BYTES_MAX, keep_last=True)
        self._timed_out = self._killed = self._is_reported = self._is_output_watched = False
        self._started_at = time.clock_gettime(time.CLOCK_BOOTTIME)
        self.pid, self._pipes = self._spawn(argv, environment, directory, stdin, is_cached)
        self._open_pipes: dict[int, _OutputBuffer] = {self._pipes[0]: self._output, self._pipes[1]: self._errors}
        if on_spawned is not None:
            on_spawned(self.pid)
        self._pidfd = pidfds.open_process(self.pid)
        loop.add_reader(self._pidfd, self._on_process_exit)
        if on_lasting is None:
            self._watch_output()
            self._timer = loop.call_later(timeout_s, self._on_timeout)
        else:
            unwatched_s = min(_UNWATCHED_S_MAX, timeout_s * _UNWATCHED_SHARE_MAX)
            self._timer = loop.call_later(unwatched_s, self._on_lasting, timeout_s, on_lasting)

    def _spawn(
        self, argv: Sequence[str], environment: Mapping[str, str], directory: Path, stdin: bytes | None, is_cached: bool
    ) -> tuple[int, tuple[int, int]]:
        return spawn(argv, environment, directory, stdin, is_cached=is_cached)

    def _watch_output(self) -> None:
        if not self._is_output_watched:
            self._is_output_watched = True
            for pipe in self._open_pipes:
                self._loop.add_reader(pipe, self._read_chunk, pipe)

    def _on_lasting(self, timeout_s: float, on_lasting: Callable[[float], None]) -> None:
        passed_s = time.clock_gettime(time.CLOCK_BOOTTIME) - self._started_at
        self._watch_output()
        self._timer = self._loop.call_later(timeout_s - passed_s, self._on_timeout)
        on_lasting(passed_s)

    @property
    def output(self) -> bytes:
        """The standard output that has been read so far."""
        return bytes(self._output.data)

    def kill(self) -> None:
        """Kill the whole process group. `on_exit` follows with `killed` set."""
        if not self._is_reported and not self._timed_out:
            self._killed = True
            self._kill_group()

    def _on_timeout(self) -> None:
        self._timed_out = not self._killed
        self._kill_group()

    def _kill_group(self) -> None:
        if self._before_kill is not None:
            self._before_kill(self.pid)
        kill_group(self.pid)
        self._watch_output()
        self._timer.cancel()
        self._timer = self._loop.call_later(KILL_GRACE_S, self._on_kill_timeout)

    def _on_kill_timeout(self) -> None:
        # The process is still watched, so that it gets reaped.
        self._report_exit(Exit(code=-signal.SIGKILL, survives=True, **self._exit_fields()))

    def _on_process_exit(self) -> None:
        pid, status = os.waitpid(self.pid, os.WNOHANG)
        if pid == 0:
            return
        self._loop.remove_reader(self._pidfd)
        os.close(self._pidfd)
        if self._timed_out or self._killed:
            kill_group(self.pid)  # This catches children that were forked while the group was being killed.
        for pipe in list(self._open_pipes):
            for _ in range(DRAIN_READS_MAX):
                if not self._read_chunk(pipe):
                    break
            self._close(pipe)
        self._report_when_group_exits(os.waitstatus_to_exitcode(status))

    def _report_when_group_exits(self, code: int) -> None:
        """Report the exit. After a timeout, first wait until the whole process group is gone. A child such as `mount`
        may hang in the kernel and still take effect later.
        """
        if self._timed_out and _live_groups.is_alive(self.pid):
            self._loop.call_later(KILL_GRACE_S if self._is_reported else _POLL_S, self._report_when_group_exits, code)
            return
        self._timer.cancel()
        if self._is_reported and self._on_gone is not None:
            self._on_gone()
        self._report_exit(Exit(code=code, **self._exit_fields()))

    def _exit_fields(self) -> dict[str, Any]:
        elapsed = time.clock_gettime(time.CLOCK_BOOTTIME) - self._started_at
        return {
            "timed_out": self._timed_out,
            "killed": self._killed,
            "output": bytes(self._output.data),
            "errors": bytes(self._errors.data),
            "reason": self._errors.last_reason(),
            "execution_ms": int(elapsed * 1000),
        }

    def _report_exit(self, result: Exit) -> None:
        if not self._is_reported:
            self._is_reported = True
            self._on_exit(result)

    def _read_chunk(self, pipe: int) -> bool:
        """Read one chunk of output. Return False if there is nothing to read."""
        stream = self._open_pipes.get(pipe)
        if stream is None:
            return False
        try:
            chunk = os.read(pipe, _READ_BYTES)
        except BlockingIOError:
            return False
        except OSError:
            chunk = b""
        if not chunk:
            self._close(pipe)
            return False
        stream.add(chunk)
        return True

    def _close(self, pipe: int) -> None:
        if self._open_pipes.pop(pipe, None) is not None:
            if self._is_output_watched:
                self._loop.remove_reader(pipe)
            os.close(pipe)


def keep_descriptors_private() -> None:
    """Mark this process's inherited descriptors as close-on-exec. A service that inherited one would keep it open
    forever.
    """
    for name in os.listdir("/proc/self/fd"):
        descriptor = int(name)
        if descriptor > 2:
            try:
                os.set_inheritable(descriptor, False)
            except OSError:
                pass  # This was the descriptor of the directory listing.


def kill_group(pid: int) -> None:
    try:
        os.killpg(pid, signal.SIGKILL)
    except (ProcessLookupError, PermissionError):
        pass  # The group has no processes left.


class _LiveGroupCache:
    """A cache of the process groups that contain a live (non-zombie) process.

    Finding them means scanning all of /proc, so one scan serves all callers for `_SCAN_S`. This matters when storage
    fails and many agents hang at once.
    """

    def __init__(self) -> None:
        self._scanned_at = 0.0
        self._live_group_ids: frozenset[int] = frozenset()
        self._queried_group_ids: set[int] = set()

    def is_alive(self, group: int) -> bool:
        try:
            os.killpg(group, 0)
        except (ProcessLookupError, PermissionError):
            return False
        now = time.clock_gettime(time.CLOCK_BOOTTIME)
        if (
            now - self._scanned_at > _SCAN_S or group not in self._queried_group_ids
        ):  # A new group may have started after the last scan.
            self._scanned_at, self._live_group_ids = now, frozenset(self._scan_live_groups())
            self._queried_group_ids = {
                group,
                *(self._queried_group_ids if len(self._queried_group_ids) < _QUERIED_GROUPS_MAX else ()),
            }
        return group in self._live_group_ids

    @staticmethod
    def _scan_live_groups() -> Iterator[int]:
        for entry in os.listdir("/proc"):
            if entry.isdigit() and (stat := read_stat(int(entry))) and not stat.has_main_thread_exited:
                yield stat.group_id


_live_groups = _LiveGroupCache()


def is_group_alive(group: int) -> bool:
    """Return whether a process group has a live process, even if its leader has exited."""
    return _live_groups.is_alive(group)


def spawn(
    argv: Sequence[str],
    environment: Mapping[str, str],
    directory: Path,
    stdin: bytes | int | None,
    *,
    is_cached: bool = False,
) -> tuple[int, tuple[int, int]]:
    """Start a program. Return its PID, and the pipes for its standard output and standard error.

    `stdin` is the input data, or a descriptor to read from. Raises SpawnError, and TryAgain if a later attempt may
    succeed.
    """
    if isinstance(stdin, bytes) and len(stdin) > STDIN_BYTES_MAX:
        raise SpawnError(say("reasons.long-parameters", program=argv[0], most=STDIN_BYTES_MAX))
    if not is_cached:
        read_in_thread(cache_program, argv[0])
    open_descriptors: list[int] = []
    try:
        output_read, output_write = _pipe(open_descriptors)
        errors_read, errors_write = _pipe(open_descriptors)
        if stdin is None:
            source = os.open("/dev/null", os.O_RDONLY | os.O_CLOEXEC)
            open_descriptors.append(source)
        elif isinstance(stdin, int):
            source = stdin
        else:
            source, sink = _pipe(open_descriptors)
            os.write(sink, stdin)
        actions = [
            (os.POSIX_SPAWN_DUP2, source, 0),
            (os.POSIX_SPAWN_DUP2, output_write, 1),
            (os.POSIX_SPAWN_DUP2, errors_write, 2),
        ]
        pid = _spawn_in(directory, argv, environment, actions)
    except BaseException as error:
        for descriptor in open_descriptors:
            os.close(descriptor)
        if is_shortage(error):
            raise TryAgain(error.strerror if isinstance(error, OSError) else os.strerror(errno.ENOMEM)) from error
        if isinstance(error, OSError):
            raise SpawnError(say("reasons.cannot-execute", program=argv[0], error=error.strerror or "")) from error
        raise
    for descriptor in open_descriptors:
        if descriptor not in (output_read, errors_read):
            os.close(descriptor)
    os.set_blocking(output_read, False)
    os.set_blocking(errors_read, False)
    return pid, (output_read, errors_read)


def cache_program(path: str | bytes) -> None:
    """Read the beginning of a program and of its interpreters.

    `posix_spawn` stops all threads of this process until the kernel has read as much. The new process loads the rest.
    """
    with contextlib.suppress(OSError, ValueError):  # The spawn reports what is wrong with the program.
        for _ in range(_INTERPRETERS_MAX):
            if not os.path.isfile(path):
                return
            descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
            try:
                head = os.read(descriptor, _HEAD_BYTES)
            finally:
                os.close(descriptor)
            if not head.startswith(b"#!") or not (words := head[2:].split(maxsplit=1)):
                return
            path = words[0]


async def start_when_possible(
    argv: Sequence[str], environment: Mapping[str, str], *, timeout_s: float, **options: Any
) -> RunningProcess:
    """Start a `RunningProcess`, and spend its timeout on waiting out a shortage if need be. Raises SpawnError."""
    loop = asyncio.get_running_loop()
    deadline = loop.time() + timeout_s
    try:
        return await wait_until_possible(
            lambda: RunningProcess(loop, argv, environment, timeout_s=deadline - loop.time(), **options), timeout_s
        )
    except TryAgain as cause:
        raise SpawnError(say("reasons.cannot-execute", program=argv[0], error=str(cause))) from None


def _pipe(open_descriptors: list[int]) -> tuple[int, int]:
    ends = os.pipe()
    open_descriptors.extend(ends)
    return ends


def _spawn_in(
    directory: Path, argv: Sequence[str], environment: Mapping[str, str], actions: list[tuple[int, int, int]]
) -> int:
    """Spawn a program in a directory.

    `posix_spawn` cannot set the directory, umask or OOM score, so this process changes its own for the duration of the
    call.
    """
    saved_cwd = os.open(".", os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
    umask = os.umask(UMASK)
    try:
        os.chdir(directory)
        with with_ordinary_oom_score():
            return _exec(argv, environment, actions)
    except OSError as error:
        if is_shortage(error):
            raise
        raise spawn_error(argv[0], error.errno or 0) from error
    finally:
        os.umask(umask)
        os.fchdir(saved_cwd)
        os.close(saved_cwd)


def _exec(argv: Sequence[str], environment: Mapping[str, str], actions: list[tuple[int, int, int]]) -> int:
    posix_spawn = partial(os.posix_spawn, file_actions=actions, setpgroup=0, setsigmask=(), setsigdef=_DEFAULT_SIGNALS)
    try:
        return posix_spawn(argv[0], list(argv), environment)
    except OSError as error:
        if error.errno != errno.ENOEXEC:
            raise
    return posix_spawn("/bin/sh", ["/bin/sh", *argv], environment)  # a script without "#!"
