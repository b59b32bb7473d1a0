"""A rig for testing a state machine without I/O. It provides a manual clock and timers, and records all effects.

A subclass implements `handle` to call its state machine, and `carry_out` to respond to an effect.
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
    """Drives one state machine. `now` is BOOTTIME in ns. `timers` maps each running timer's name to its due time."""

    TIMER_FIRED: ClassVar[type] = ev.TimerFired  # the event class that reports an expired timer

    def __init__(self, now: int = 0) -> None:
        self.now = now
        self.timers: dict[str, int] = {}
        self.effects: list[Any] = []

    @abstractmethod
    def handle(self, event: Any) -> Iterable[Any]:
        """Call the machine with one event at `now`, and return its effects."""

    def carry_out(self, effect: Any) -> None:  # noqa: B027 - by default no effect gets a response
        """Execute one effect as a driver would. Pass any response back through `give`."""

    def move_clock(self, now: int) -> None:
        """Set the clock without firing any timer."""
        self.now = now

    def give(self, event: Any) -> list[Any]:
        """Feed the machine one event. Return its effects, including those of immediate responses from `carry_out`."""
        return self.take(self.handle(event))

    def take(self, effects: Iterable[Any]) -> list[Any]:
        """Record and execute effects in order. A test calls this with the effects of a method other than `handle`."""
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
        """Advance the clock and fire each timer at its due time. Timers that are due together fire in name order."""
        end = self.now + milliseconds * MILLISECOND + seconds * SECOND
        effects: list[Any] = []
        while due := [(at, name) for name, at in self.timers.items() if at <= end]:
            at, name = min(due)
            self.move_clock(max(self.now, at))
            effects += self.fire(name)
        self.move_clock(end)
        return effects

    def all_of(self, kind: type[T]) -> list[T]:
        """Return all effects of this class so far."""
        return all_of(self.effects, kind)

    @property
    def reports(self) -> list[fx.Report]:
        return self.all_of(fx.Report)

    def codes(self) -> list[str]:
        """Return the codes of all reports so far."""
        return [report.code for report in self.reports]


def all_of(effects: Iterable[object], kind: type[T]) -> list[T]:
    return [effect for effect in effects if isinstance(effect, kind)]


def only(effects: Iterable[object], kind: type[T]) -> T:
    """Return the one effect of this class. Fail the test unless there is exactly one."""
    found = all_of(effects, kind)
    assert len(found) == 1, effects
    return found[0]
