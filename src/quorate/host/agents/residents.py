"""Resource agents that stay loaded between their actions, because clients wait while a program starts.

An agent that can do this says so in its first lines (`STAYS`). Its first action runs like any other; after it a process that has loaded
the agent waits for the next one (`resident_program`). An action that finds none waiting runs like any other, too.
"""

from __future__ import annotations

import os
from collections import defaultdict
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path
from typing import Any

import msgspec

from quorate.host.timers import Loop
from quorate.model import python
from quorate.model.decoding import decoded

from . import resident_program
from .process import STDIN_BYTES_MAX, Exit, RunningProcess, SpawnError, spawn

STAYS = b"# quorate: may stay loaded"
RESIDENTS_MAX = 3  # of each agent
PAUSE_S = 2.0  # after an action: what the cluster does next comes first
_HEAD_BYTES = 2048
_State = tuple[int, ...]


class _Answer(msgspec.Struct, frozen=True):
    code: int
    output: str
    errors: str


_ANSWER = msgspec.json.Decoder(_Answer)
_ENCODER = msgspec.json.Encoder()


class Resident:
    """An agent's process that stays loaded between actions. `state`: of the agent's files when it was loaded. Raises SpawnError."""

    def __init__(self, program: Path, state: _State, environment: Mapping[str, str], directory: Path) -> None:
        self.program, self.state = program, state
        argv = python.file(str(resident_program.__file__), str(program))
        source, self._requests = os.pipe()
        try:
            self.pid, self._pipes = spawn(argv, environment, directory, source)
        except SpawnError:
            os.close(self._requests)
            raise
        finally:
            os.close(source)
        self._open: tuple[int, ...] = (self._requests, *self._pipes)
        self.is_at_work = False  # then its action waits for its end, and nobody else may
        self._has_ended = False

    def ask(self, request: bytes) -> None:
        os.write(self._requests, request)

    def pipes(self) -> tuple[int, int]:
        """Copies of the pipes for output and errors, for one action, which closes them."""
        output, errors = self._pipes
        return os.dup(output), os.dup(errors)

    def has_ended(self) -> bool:
        """Whether the process has ended. Ask until it has: else the kernel would keep what is left of it."""
        if not self._has_ended and not self.is_at_work:
            try:
                self._has_ended = os.waitpid(self.pid, os.WNOHANG) != (0, 0)
            except ChildProcessError:
                self._has_ended = True
            if self._has_ended:
                self.close()
        return self._has_ended

    def ended(self) -> None:
        """Note that the process has ended in an action, whose `ResidentRun` has seen it. Its number may be another child's soon, whose end
        is not for `has_ended`."""
        self._has_ended = True
        self.close()

    def close(self) -> None:
        """Close the pipes. The process ends when it has nothing to do."""
        for descriptor in self._open:
            os.close(descriptor)
        self._open = ()


class ResidentRun(RunningProcess):
    """One action of a resident: it is over with the answer. Killed, or too late, it ends as a process of its own does.
    `on_free`: the resident can be used again. Raises BrokenPipeError if that has ended before it could begin."""

    def __init__(
        self, loop: Loop, resident: Resident, request: bytes, on_free: Callable[[], None], **more: Any
    ) -> None:
        self._resident, self._on_free = resident, on_free
        self._has_ended = False  # the resident, and with it this action
        super().__init__(loop, (), {}, **more)
        try:
            resident.ask(request)
        except BrokenPipeError:
            self._let_go()
            raise

    def _begin(self, *_: object) -> tuple[int, tuple[int, int]]:
        self._resident.is_at_work = True
        return self._resident.pid, self._resident.pipes()

    def _readable(self, pipe: int) -> bool:
        is_more = super()._readable(pipe)
        if self._output.data.endswith(b"\n") and not (self._has_ended or self._timed_out or self._killed or self._told):
            self._answered(decoded(_ANSWER, self._output.data))
        return is_more

    def _let_go(self) -> None:
        """The process has nothing more to tell of this action."""
        self._resident.is_at_work = False
        self._timer.cancel()
        self._loop.remove_reader(self._pidfd)
        os.close(self._pidfd)
        for pipe in list(self._open):
            self._close(pipe)

    def _answered(self, answer: _Answer) -> None:
        self._let_go()
        self._output.data[:] = answer.output.encode()
        self._errors.add(answer.errors.encode())
        self._on_free()
        self._tell(Exit(code=answer.code, **self._common()))

    def _ended(self) -> None:
        self._has_ended = True
        super()._ended()

    def _group_ended(self, code: int) -> None:
        """Report that the resident has ended in the action. Without an answer nothing has succeeded."""
        self._resident.ended()
        self._output.data.clear()
        super()._group_ended(code or 1)


class Residents:
    """The pool of agents that stay loaded. `environment`, `directory`: of all agents."""

    def __init__(self, loop: Loop, environment: Mapping[str, str], directory: Path) -> None:
        self._loop, self._environment, self._directory = loop, environment, directory
        self._idle: dict[Path, list[Resident]] = defaultdict(list)
        self._all: dict[Path, list[Resident]] = defaultdict(
            list
        )  # with those that are at work, and some that have ended
        self._loading: set[Path] = set()
        self._able: dict[Path, tuple[int, bool]] = {}

    def run(
        self, program: Path, action: str, environment: Mapping[str, str], group: str = "", **more: Any
    ) -> ResidentRun | None:
        """Run an action in a resident. None: no resident is free for it. `group`: the service's control group, for an action that may bring
        it to life. `more`: as for RunningProcess."""
        state = self._state(program)
        if state is None:
            return None
        request = _ENCODER.encode({"action": action, "environment": environment, "group": group}) + b"\n"
        while len(request) <= STDIN_BYTES_MAX and (resident := self._take(program, state)) is not None:
            free = partial(self._idle[program].append, resident)
            try:
                return ResidentRun(self._loop, resident, request, free, directory=self._directory, **more)
            except BrokenPipeError:
                continue  # it has died since it was looked at
        self._load_later(program)
        return None

    def _state(self, program: Path) -> _State | None:
        """The times of the last change of the agent and the modules beside it, which are not where a link to the agent is; None: it cannot
        stay loaded."""
        try:
            changed = program.stat().st_mtime_ns
            if program not in self._able or self._able[program][0] != changed:
                with program.open("rb") as file:
                    self._able[program] = changed, STAYS in file.read(_HEAD_BYTES)
            if not self._able[program][1]:
                return None
            folder = program.resolve().parent
            modules = sorted(each for each in folder.iterdir() if each.suffix == ".py")
            return changed, *(each.stat().st_mtime_ns for each in (folder, *modules))
        except OSError:
            return None  # who runs it says why

    def _take(self, program: Path, state: _State) -> Resident | None:
        while self._idle[program]:
            resident = self._idle[program].pop()
            if resident.state == state and not resident.has_ended():
                return resident
            resident.close()
        return None

    def _load_later(self, program: Path) -> None:
        self._all[program] = [each for each in self._all[program] if not each.has_ended()]
        if len(self._all[program]) < RESIDENTS_MAX and program not in self._loading:
            self._loading.add(program)
            self._loop.call_later(PAUSE_S, self._load, program)

    def _load(self, program: Path) -> None:
        self._loading.discard(program)
        state = self._state(program)
        if state is None:
            return
        try:
            resident = Resident(program, state, self._environment, self._directory)
        except (OSError, SpawnError):
            return  # the next action runs by itself, and says what is wrong
        self._all[program].append(resident)
        self._idle[program].append(resident)

    def close(self) -> None:
        for idle in self._idle.values():
            while idle:
                idle.pop().close()
