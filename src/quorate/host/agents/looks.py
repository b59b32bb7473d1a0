"""Looks at the processes of a slow action, before its time is over: at 70 % of it, and once more shortly before the end.

The look is a program of its own (`host/slowness/look.py`), which may take until the action's time is over. One that hangs on a dead disk
goes on hanging, and is left alone; then there are fewer looks.
"""

from __future__ import annotations

import contextlib
import os
import signal
import sys
from collections.abc import Callable, Mapping
from pathlib import Path

import msgspec

import quorate
from quorate.host.timers import Loop, Timer
from quorate.model import python
from quorate.model.agents.waits import WaitSample
from quorate.model.decoding import decoded

from .process import SpawnError, spawn

SHARE, LAST_SHARE = 0.7, 0.6  # of the time that an action has: for the first look, and the least for the last one
LIMIT_S = 5.0  # on a busy machine Python needs most of it to start
LONGEST_S = 30.0  # for a look that begins early: where the action gets no processor, it gets none either
SHORT_S = 4.0  # an action with less time is not looked at
WINDOW_S = 1.0
_MARGIN_S = 0.2
AT_ONCE_MAX = 4
HANGING_MAX = 8
_BYTES_MAX = 4 * 1024 * 1024
_READ_BYTES = 64 * 1024
_PROGRAM = (
    "import sys; sys.path.append(sys.argv.pop(1)); from quorate.host.slowness.look import main; main(sys.argv[1:])"
)
_LOOK = msgspec.json.Decoder(WaitSample)


class Subject(msgspec.Struct, frozen=True):
    """The processes to look at. `first`: the process of the action, or the keeper that runs it. `group`, `processes`: of the service, as
    far as they are known."""

    first: int
    is_kept: bool = False
    group: str = ""
    processes: tuple[int, ...] = ()


def command(subject: Subject, window_s: float) -> list[str]:
    """The standard library is enough for it, and starts faster alone."""
    place, window = str(Path(quorate.__file__).parents[1]), str(int(window_s * 1000))
    processes = " ".join(map(str, subject.processes))
    kept = "kept" if subject.is_kept else ""
    return [sys.executable, "-IBS", "-c", _PROGRAM, place, str(subject.first), subject.group, processes, window, kept]


def read(output: bytes) -> WaitSample | None:
    """Decode what the program has seen. None: it came to no end, or another release has written it."""
    try:
        return decoded(_LOOK, output)
    except msgspec.MsgspecError:
        return None


class SlowActions:
    """Starts the looks at slow actions when they are due. `tell` hears what was seen, with the key of the action."""

    def __init__(self, loop: Loop, environment: Mapping[str, str], tell: Callable[[str, WaitSample], None]) -> None:
        self._loop, self._environment, self._tell = loop, python.without_variables(environment), tell
        self._timers: dict[str, list[Timer]] = {}
        self._under_way: dict[int, str] = {}  # pipes on which an answer is to come: whose
        self._left: list[int] = []  # programs that were not seen to end yet

    def begun(self, key: str, timeout_s: float, subject: Callable[[], Subject]) -> None:
        """An action has begun. `subject` is asked when it is looked at."""
        last = max(timeout_s - LIMIT_S - _MARGIN_S, timeout_s * LAST_SHARE)
        times = [timeout_s * SHARE, last] if timeout_s * SHARE <= last - LIMIT_S else [last]
        limits = {at: min(LONGEST_S, timeout_s - at - _MARGIN_S) for at in times if timeout_s >= SHORT_S}
        self._timers[key] = [self._loop.call_later(at, self._look, key, subject, limit) for at, limit in limits.items()]

    def ended(self, key: str) -> None:
        for timer in self._timers.pop(key, ()):
            timer.cancel()

    def _look(self, key: str, subject: Callable[[], Subject], limit_s: float) -> None:
        self._reap()
        if len(self._under_way) >= AT_ONCE_MAX or len(self._left) >= HANGING_MAX:
            return
        try:
            pid, (output, errors) = spawn(command(subject(), WINDOW_S), self._environment, Path("/"), None)
        except SpawnError:
            return  # then nobody can say why
        os.close(errors)
        self._left.append(pid)
        self._under_way[output] = key
        said = bytearray()
        limit = self._loop.call_later(limit_s, self._over, output, pid, said)
        self._loop.add_reader(output, self._readable, output, pid, said, limit)

    def _readable(self, pipe: int, pid: int, said: bytearray, limit: Timer) -> None:
        with contextlib.suppress(BlockingIOError):
            piece = os.read(pipe, _READ_BYTES)
            said += piece
            if not piece or said.endswith(b"\n") or len(said) > _BYTES_MAX:
                limit.cancel()
                self._over(pipe, pid, said)

    def _over(self, pipe: int, pid: int, said: bytearray) -> None:
        """End a look, with its answer or without: a thread of the program may still wait for what it has looked at."""
        self._loop.remove_reader(pipe)
        os.close(pipe)
        key = self._under_way.pop(pipe)
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
        self._reap()
        if key in self._timers and (look := read(bytes(said))) is not None:
            self._tell(key, look)

    def _reap(self) -> None:
        for pid in list(self._left):
            try:
                has_ended = os.waitpid(pid, os.WNOHANG) != (0, 0)
            except ChildProcessError:
                has_ended = True
            if has_ended:
                self._left.remove(pid)

    def close(self) -> None:
        for key in list(self._timers):
            self.ended(key)
        for pid in self._left:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
