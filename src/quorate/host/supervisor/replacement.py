"""Starts new processes after a reload, in the place of those that the former supervisor has left, one after the other.

First the engine, then the manager with its scheduler, each time waiting until the node is in its view again; then what watches over the
node, then what only serves commands. A program is ready before the former one ends. What does not get ready is told, and the former one
goes on: it can do all that it could before.
"""

from __future__ import annotations

import signal
from collections.abc import Callable, Generator

from quorate.host.spare import GO, WAIT, is_ready
from quorate.host.stamp import StampReader
from quorate.host.watchdog.device import HAND_OVER
from quorate.model.ids import MILLISECOND, SECOND

from .child import Child, send

LOOK_NS = 20 * MILLISECOND  # how often to go on
_NEXT = "next "
_READY_NS = 120 * SECOND  # a program is given so long to load
_ENDING_NS = {"engine": 800 * MILLISECOND}
_ENDING_NS_DEFAULT = 5 * SECOND
_NOTICED_NS = 2 * SECOND  # by then the manager has missed its engine
_BACK_NS = 60 * SECOND  # then the view may have changed for another reason
_FIRST = ("engine", "manager", "disk-", "watchdog")

_Steps = Generator[None, None, None]


def _place(name: str) -> int:
    return next((place for place, first in enumerate(_FIRST) if name.startswith(first)), len(_FIRST))


class Replacement:
    """Replaces the former supervisor's processes. Call `turn(now)` every `LOOK_NS` until `is_over`. `step` says what is done, `problems`
    what was not. While `is_between`, the former engine has ended and the next one waits for its `GO`: this must be gone through with."""

    def __init__(self, children: dict[str, Child], start: Callable[[Child], None], stamp: StampReader) -> None:
        self.step = ""
        self.problems: list[str] = []
        self.is_over = self.is_between = False
        self._children, self._start, self._stamp = children, start, stamp
        self._former = {  # Corosync is no program of this package
            name: child.process for name, child in children.items() if child.process and not child.is_over and name != "corosync"
        }
        self._now = 0
        self._steps = self._all()

    def turn(self, now: int) -> None:
        self._now = now
        try:
            next(self._steps)
        except StopIteration:
            self.is_over = True

    def _all(self) -> _Steps:
        for name in sorted(self._former, key=_place):
            self.step = name
            if name == "engine":
                yield from self._engine()
            elif name == "manager":
                yield from self._manager()
            elif name == "watchdog":
                yield from self._program(name, HAND_OVER)
            elif name.startswith("disk-"):
                yield from self._program(name)
            elif name != "scheduler":  # that one goes with the manager
                yield from self._fork(name)
        self.step = ""

    # ---- what the manager sees --------------------------------------------------------------------------------------

    def _view(self) -> int:
        read = self._stamp.read_all()
        return 0 if read is None or read[0] != self._children["manager"].process else read[2]

    def _until(self, is_so: Callable[[], bool], longest_ns: int) -> _Steps:
        until = self._now + longest_ns
        while not is_so() and self._now < until:
            yield

    def _engine(self) -> _Steps:
        before = self._view()
        yield from self._program("engine")
        if self._is_new("engine"):
            yield from self._until(lambda: not self._view(), _NOTICED_NS)
            yield from self._until(lambda: not before & ~self._view(), _BACK_NS)

    def _manager(self) -> _Steps:
        before = self._view()
        for name in ("scheduler", "manager"):
            self._renew(name, signal.SIGKILL)
        yield from self._until(lambda: self._is_new("manager") and not before & ~self._view(), _BACK_NS)

    # ---- replacing --------------------------------------------------------------------------------------------------

    def _is_new(self, name: str) -> bool:
        return self._children[name].process not in (0, self._former[name])

    def _renew(self, name: str, number: signal.Signals) -> None:
        """Have a former process end. It is started again from the new files when it has ended."""
        child = self._children.get(name)
        if child is not None and child.process == self._former.get(name):
            child.is_renewed = True
            send(child.process, number)

    def _fork(self, name: str) -> _Steps:
        self._renew(name, signal.SIGTERM)
        yield from self._until(lambda: name not in self._children or self._is_new(name), _ENDING_NS_DEFAULT)
        self._renew(name, signal.SIGKILL)

    def _program(self, name: str, end: signal.Signals = signal.SIGTERM) -> _Steps:
        """The steps that replace one program. `end`: what tells the former one to make way."""
        former = self._children[name]
        assert isinstance(former.program, list)
        program = [*former.program, "--tolerant"] if name == "engine" else former.program
        following = Child(name, [*program, WAIT], is_over=True, waits_for=name)
        self._children[_NEXT + name] = following
        self._start(following)
        yield from self._until(lambda: not following.process or is_ready(following.process), _READY_NS)
        if self._children.get(name) is not former or former.process != self._former[name]:
            self._drop(following)  # it has ended meanwhile, and the next one runs already
            return
        if not following.process or not is_ready(following.process):
            self._drop(following)
            self.problems.append(f"the new {name} process does not start, and the former one goes on")
            return
        self.is_between = name == "engine"
        former.is_over = True
        send(former.process, end)
        yield from self._until(lambda: not former.process, _ENDING_NS.get(name, _ENDING_NS_DEFAULT))
        if former.process and end is HAND_OVER:
            former.is_over = False
            self._drop(following)
            self.problems.append(f"the former {name} process has not made way, and goes on")
            return
        while former.process:
            send(former.process, signal.SIGKILL)
            yield
        del self._children[_NEXT + name]
        self._children[name] = following
        following.program, following.is_over, following.waits_for = program, False, ""
        following.started_at = self._now
        following.failed_at = [self._now]  # one that cannot start does not end the node
        send(following.process, GO)
        self.is_between = False

    def _drop(self, following: Child) -> None:
        send(following.process, signal.SIGKILL)
        self._children.pop(_NEXT + following.name, None)
