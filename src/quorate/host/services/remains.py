"""What a stop leaves behind, though its agent says that the service is stopped.

An agent that looks only for the process of a pid file finds nothing to stop when that process has been killed. Its workers may live on and
hold the port, so that the service could not start again on this node. They are told to end: what runs the same program as a first process
that has died. All others are left alone, for they may serve somebody else, and are named.
"""

from __future__ import annotations

import signal
from collections.abc import Callable, Collection
from pathlib import PurePath

import msgspec

from quorate.host import clock
from quorate.model.ids import SECOND

from .processes import Process, look

GRACE_S = 0.2  # for what is just ending by itself
PATIENCE_S = 2.0  # between SIGTERM and SIGKILL
LOOK_S = 0.05
LEAST_S = 1.0  # also after an agent that needed all its time: a stop that fails costs the node its power
NAMED_MAX = 10


class Remains(msgspec.Struct, frozen=True, kw_only=True):
    """The processes that a stop has left behind, in words. `ended`: there were such, and they are gone. `stay`: they could not be ended.
    `others`: left alone."""

    ended: tuple[str, ...] = ()
    stay: tuple[str, ...] = ()
    others: tuple[str, ...] = ()


Later = Callable[[float, Callable[[], None]], object]


class Clearing:
    """Ends what is left of one service. `processes`: those of the service at this moment. `programs`: of first processes that have died.
    `then` is called once, never from inside the constructor unless nothing is left to end."""

    def __init__(
        self,
        later: Later,
        processes: Callable[[], Collection[int]],
        programs: Collection[str],
        limit_s: float,
        then: Callable[[Remains], None],
    ) -> None:
        self._later, self._processes, self._programs, self._then = later, processes, programs, then
        self._begun = clock.now()
        self._limit = max(limit_s, LEAST_S)
        self._told: dict[Process, signal.Signals] = {}
        self._go_on()

    def _go_on(self) -> None:
        """Look at what is left of the service, and end it step by step. Each round also finds the processes that were forked meanwhile."""
        found = [known[0] for pid in self._processes() if (known := look(pid)) is not None]
        own = [each for each in found if each.program in self._programs]
        elapsed = (clock.now() - self._begun) / SECOND
        if found and elapsed < min(GRACE_S, self._limit):
            self._later(LOOK_S, self._go_on)
            return
        if not own or elapsed >= self._limit:
            others = [each for each in found if each not in own]
            ended = [each for each in self._told if each not in own]
            self._then(Remains(ended=named(ended), stay=named(own), others=named(others)))
            return
        number = signal.SIGTERM if elapsed < min(GRACE_S + PATIENCE_S, self._limit / 2) else signal.SIGKILL
        for each in own:
            if self._told.get(each) is not number:
                self._told[each] = number
                each.send(number)
        self._later(LOOK_S, self._go_on)


def named(processes: Collection[Process]) -> tuple[str, ...]:
    """Name processes for people: "12 (nginx)"; of very many the first."""
    return tuple(f"{each.pid} ({PurePath(each.program).name or '?'})" for each in list(processes)[:NAMED_MAX])
