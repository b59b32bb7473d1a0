"""Keeps resource agents loaded between actions, so that an action does not wait for Python to start.

An agent opts in with a comment in its first lines (`STAYS_LOADED_MARKER`). Its first action runs as a normal process.
Afterwards a *resident*, a process that has the agent loaded (`resident_program`), waits for the next action. An action
that finds no idle resident also runs as a normal process.
"""

from __future__ import annotations

import os
from collections import defaultdict
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path
from typing import Any

import msgspec

from quorate.base.shortages import TryAgain
from quorate.host import clock
from quorate.host.event_loop.disk_threads import read_in_thread
from quorate.host.event_loop.timers import Loop
from quorate.model import python
from quorate.model.encoding.decoding import decoded
from quorate.model.ids import SECOND

from . import resident_program
from .process import STDIN_BYTES_MAX, Exit, RunningProcess, SpawnError, spawn

STAYS_LOADED_MARKER = b"# quorate: may stay loaded"
RESIDENTS_MAX = 3  # Per agent.
LOAD_DELAY_S = 2.0  # The delay before a resident is loaded, so that the cluster's next actions go first.
MARKER_CHECK_INTERVAL_NS = 60 * SECOND  # An agent that gains the marker runs as a normal process for up to this long.
_HEAD_BYTES = 2048
_ModificationTimes = tuple[int, ...]  # The modification times of an agent's files.


class _ResidentReply(msgspec.Struct, frozen=True):
    """A resident's reply to one action."""

    code: int
    output: str
    errors: str


_ANSWER_DECODER = msgspec.json.Decoder(_ResidentReply)
_ENCODER = msgspec.json.Encoder()


class ResidentProcess:
    """A process that keeps an agent loaded between actions.

    `modification_times` describes the agent's files at the time of loading. Raises SpawnError, TryAgain.
    """

    def __init__(
        self, program: Path, modification_times: _ModificationTimes, environment: Mapping[str, str], directory: Path
    ) -> None:
        self.program, self.modification_times = program, modification_times
        argv = python.script_argv(str(resident_program.__file__), str(program))
        request_read_end, self._request_pipe = os.pipe()
        try:
            self.pid, self._pipes = spawn(argv, environment, directory, request_read_end)
        except (SpawnError, TryAgain):
            os.close(self._request_pipe)
            raise
        finally:
            os.close(request_read_end)
        self._open_descriptors: tuple[int, ...] = (self._request_pipe, *self._pipes)
        self.is_busy = False  # While it is busy, only its `ResidentRun` may reap it.
        self._has_exited = False

    def send_request(self, request: bytes) -> None:
        os.write(self._request_pipe, request)

    def duplicate_pipes(self) -> tuple[int, int]:
        """Return duplicates of the output and error pipes for one action, which must close them."""
        output, errors = self._pipes
        return os.dup(output), os.dup(errors)

    def has_exited(self) -> bool:
        """Return whether the process has exited, and reap it if so. Nothing else reaps an idle resident."""
        if not self._has_exited and not self.is_busy:
            try:
                self._has_exited = os.waitpid(self.pid, os.WNOHANG) != (0, 0)
            except ChildProcessError:
                self._has_exited = True
            if self._has_exited:
                self.close()
        return self._has_exited

    def mark_reaped(self) -> None:
        """Record that the process exited during an action, and that its `ResidentRun` reaped it.

        Another child may soon reuse the PID, and `has_exited` must not reap that child.
        """
        self._has_exited = True
        self.close()

    def close(self) -> None:
        """Close the pipes. The process exits once it is idle."""
        for descriptor in self._open_descriptors:
            os.close(descriptor)
        self._open_descriptors = ()


class ResidentRun(RunningProcess):
    """One action in a resident, which is complete when the reply arrives.

    If it is killed or times out, it is handled like a separate process. `on_free` is called when the resident can be
    reused. Raises BrokenPipeError if the resident exited before the action could begin.
    """

    def __init__(
        self, loop: Loop, resident: ResidentProcess, request: bytes, on_free: Callable[[], None], **process_options: Any
    ) -> None:
        self._resident, self._on_free = resident, on_free
        self._has_exited = False  # The resident has exited, which also ends this action.
        super().__init__(loop, (), {}, **process_options)
        try:
            resident.send_request(request)
        except BrokenPipeError:
            self._detach()
            raise

    def _spawn(self, *_: object) -> tuple[int, tuple[int, int]]:
        self._resident.is_busy = True
        return self._resident.pid, self._resident.duplicate_pipes()

    def _read_chunk(self, pipe: int) -> bool:
        has_more = super()._read_chunk(pipe)
        if self._output.data.endswith(b"\n") and not (
            self._has_exited or self._timed_out or self._killed or self._is_reported
        ):
            self._on_answer(decoded(_ANSWER_DECODER, self._output.data))
        return has_more

    def _detach(self) -> None:
        """Stop watching the resident for this action."""
        self._resident.is_busy = False
        self._timer.cancel()
        self._loop.remove_reader(self._pidfd)
        os.close(self._pidfd)
        for pipe in list(self._open_pipes):
            self._close(pipe)

    def _on_answer(self, answer: _ResidentReply) -> None:
        self._detach()
        self._output.data[:] = answer.output.encode()
        self._errors.add(answer.errors.encode())
        self._on_free()
        self._report_exit(Exit(code=answer.code, **self._exit_fields()))

    def _on_process_exit(self) -> None:
        self._has_exited = True
        super()._on_process_exit()

    def _report_when_group_exits(self, code: int) -> None:
        """Report that the resident exited during the action. Without a reply, the action counts as failed."""
        self._resident.mark_reaped()
        self._output.data.clear()
        super()._report_when_group_exits(code or 1)


class ResidentPool:
    """The pool of residents. `environment` and `directory` are shared by all agents."""

    def __init__(self, loop: Loop, environment: Mapping[str, str], directory: Path) -> None:
        self._loop, self._environment, self._directory = loop, environment, directory
        self._idle_residents: dict[Path, list[ResidentProcess]] = defaultdict(list)
        self._residents: dict[Path, list[ResidentProcess]] = defaultdict(
            list
        )  # Includes busy residents, and some that have exited.
        self._agents_awaiting_load: set[Path] = set()
        # By agent: its modification time, and whether it contains `STAYS_LOADED_MARKER`.
        self._opt_in_cache: dict[Path, tuple[int, bool]] = {}
        self._next_marker_check_at: dict[str, int] = {}  # This holds the agents that were found without the marker.

    def may_stay_loaded(self, program: str) -> bool:
        """Return False if the agent has recently been found without the marker."""
        return clock.now() >= self._next_marker_check_at.get(program, 0)

    def run(
        self,
        program: Path,
        action: str,
        environment: Mapping[str, str],
        service_cgroup: str = "",
        **process_options: Any,
    ) -> ResidentRun | None:
        """Run an action in a resident. Return None if none is available.

        `service_cgroup` is the service's cgroup, for an action that may start the service. `process_options` are passed
        to `RunningProcess`.
        """
        modification_times = self._modification_times(program)
        if modification_times is None:
            return None
        request = _ENCODER.encode({"action": action, "environment": environment, "group": service_cgroup}) + b"\n"
        while (
            len(request) <= STDIN_BYTES_MAX and (resident := self._take_idle(program, modification_times)) is not None
        ):
            release_resident = partial(self._idle_residents[program].append, resident)
            try:
                return ResidentRun(
                    self._loop, resident, request, release_resident, directory=self._directory, **process_options
                )
            except BrokenPipeError:
                continue  # The resident has died since it was checked.
        self._load_later(program)
        return None

    def _modification_times(self, program: Path) -> _ModificationTimes | None:
        if not self.may_stay_loaded(str(program)):
            return None
        try:
            return read_in_thread(self._read_modification_times, program)
        except TryAgain:
            return None  # The action runs as a normal process, which can wait for the disk.

    def _read_modification_times(self, program: Path) -> _ModificationTimes | None:
        """Return the modification times of the agent and the modules beside it, or None if it cannot stay loaded.

        If the agent is a symbolic link, its modules are beside the link's target.
        """
        try:
            modified_ns = program.stat().st_mtime_ns
            if program not in self._opt_in_cache or self._opt_in_cache[program][0] != modified_ns:
                with program.open("rb") as file:
                    self._opt_in_cache[program] = modified_ns, STAYS_LOADED_MARKER in file.read(_HEAD_BYTES)
            if not self._opt_in_cache[program][1]:
                self._next_marker_check_at[str(program)] = clock.now() + MARKER_CHECK_INTERVAL_NS
                return None
            directory = program.resolve().parent
            modules = sorted(path for path in directory.iterdir() if path.suffix == ".py")
            return modified_ns, *(path.stat().st_mtime_ns for path in (directory, *modules))
        except OSError:
            return None  # Running the agent normally will report the error.

    def _take_idle(self, program: Path, modification_times: _ModificationTimes) -> ResidentProcess | None:
        """Return an idle resident that has the current version of the agent, or None. Outdated ones are closed."""
        while self._idle_residents[program]:
            resident = self._idle_residents[program].pop()
            if resident.modification_times == modification_times and not resident.has_exited():
                return resident
            resident.close()
        return None

    def _load_later(self, program: Path) -> None:
        self._residents[program] = [resident for resident in self._residents[program] if not resident.has_exited()]
        if len(self._residents[program]) < RESIDENTS_MAX and program not in self._agents_awaiting_load:
            self._agents_awaiting_load.add(program)
            self._loop.call_later(LOAD_DELAY_S, self._load, program)

    def _load(self, program: Path) -> None:
        self._agents_awaiting_load.discard(program)
        modification_times = self._modification_times(program)
        if modification_times is None:
            return
        try:
            resident = ResidentProcess(program, modification_times, self._environment, self._directory)
        except (OSError, SpawnError, TryAgain):
            return  # The next action runs as a normal process, and reports the error.
        self._residents[program].append(resident)
        self._idle_residents[program].append(resident)

    def close(self) -> None:
        for idle_residents in self._idle_residents.values():
            while idle_residents:
                idle_residents.pop().close()
