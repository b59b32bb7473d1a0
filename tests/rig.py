"""A rig for testing a state machine without I/O: a clock that moves only when told, the machine's timers, and all its effects in a list.

A subclass says in `handle` how its machine is called, and in `carry_out` how the world answers an effect.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterable
from typing import Any, ClassVar, TypeVar

from quorate.core import effects as fx
from quorate.core import engine
from quorate.core import events as ev
from quorate.core.arbitration import disk
from quorate.model.ids import MILLISECOND, SECOND

T = TypeVar("T")
SET_TIMER = (fx.SetTimer, engine.SetTimer, disk.Alarm)
CANCEL_TIMER = (fx.CancelTimer, engine.CancelTimer)


class Rig(ABC):
    """One machine under test. `now` is BOOTTIME in ns. `timers` has the time at which each running timer is due, by name."""

    TIMER_FIRED: ClassVar[type] = ev.TimerFired  # the event that tells this machine of a timer

    def __init__(self, now: int = 0) -> None:
        self.now = now
        self.timers: dict[str, int] = {}
        self.effects: list[Any] = []

    @abstractmethod
    def handle(self, event: Any) -> Iterable[Any]:
        """Call the machine with one event at `now`, and return its effects."""

    def carry_out(self, effect: Any) -> None:  # noqa: B027 - by default nothing answers
        """Do what a driver would do for one effect. An answer goes back through `give`."""

    def move_clock(self, now: int) -> None:
        """Set the clock. No timer fires."""
        self.now = now

    def give(self, event: Any) -> list[Any]:
        """Give the machine one event. Return its effects, and those of the answers that `carry_out` gave at once."""
        return self.take(self.handle(event))

    def take(self, effects: Iterable[Any]) -> list[Any]:
        """Collect effects and carry them out, in their order. A test calls it for the effects of a method other than `handle`."""
        start = len(self.effects)
        for effect in effects:
            self.effects.append(effect)
            if isinstance(effect, SET_TIMER):
                self.timers[effect.name] = effect.at
            elif isinstance(effect, CANCEL_TIMER):
                self.timers.pop(effect.name, None)
            self.carry_out(effect)
        return self.effects[start:]

    def fire(self, name: str) -> list[Any]:
        """Fire one timer at once, whether it is due or not."""
        self.timers.pop(name, None)
        return self.give(self.TIMER_FIRED(name=name))

    def wait(self, milliseconds: int = 0, *, seconds: int = 0) -> list[Any]:
        """Let time pass. Each timer that is due fires at its time; timers of the same time fire in the order of their names."""
        end = self.now + milliseconds * MILLISECOND + seconds * SECOND
        effects: list[Any] = []
        while due := [(at, name) for name, at in self.timers.items() if at <= end]:
            at, name = min(due)
            self.move_clock(max(self.now, at))
            effects += self.fire(name)
        self.move_clock(end)
        return effects

    def all_of(self, kind: type[T]) -> list[T]:
        """All effects of this class so far."""
        return all_of(self.effects, kind)

    @property
    def reports(self) -> list[fx.Report]:
        return self.all_of(fx.Report)

    def codes(self) -> list[str]:
        """The codes of all reports so far."""
        return [report.code for report in self.reports]


def all_of(effects: Iterable[object], kind: type[T]) -> list[T]:
    return [effect for effect in effects if isinstance(effect, kind)]


def only(effects: Iterable[object], kind: type[T]) -> T:
    """The effect of this class. The test fails unless there is exactly one."""
    found = all_of(effects, kind)
    assert len(found) == 1, effects
    return found[0]
