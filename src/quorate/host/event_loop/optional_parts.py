"""Keeps an exception in an optional part of a node's process (a feature that the cluster can run without, such as
alerts or recording) from crashing that process.

The failed part is disabled instead. The counterpart in the manager's state machine is `core/manager/optional_parts`.

Code enters a part through `OptionalPartGuard.call` or a method marked `@guarded`. The part gets a `GuardedLoop`, which
guards its callbacks.
"""

from __future__ import annotations

import contextlib
import functools
import traceback
from collections.abc import Callable
from typing import Any, Concatenate, ParamSpec, Protocol, TypeVar

from quorate.host.event_loop.timers import Loop, Timer
from quorate.model.state.optional_parts import OPTIONAL_PARTS, OptionalPart, format_error

_P = ParamSpec("_P")
_T = TypeVar("_T")
FaultCallback = Callable[[OptionalPart, str, list[str]], None]  # the part, its error, and the frames of the traceback


class OptionalPartGuard:
    """Runs the code of one optional part, and disables the part at its first exception. Without `on_fault`, exceptions
    are not caught.
    """

    def __init__(self, part: OptionalPart, on_fault: FaultCallback | None = None) -> None:
        self.part, self._on_fault = part, on_fault
        self.is_disabled = False

    def call(self, default: _T, function: Callable[_P, _T], *arguments: _P.args, **keywords: _P.kwargs) -> _T:
        """Return the result of the part's function, or `default` if the part is disabled or fails now. Any thread may
        call this.
        """
        if self.is_disabled:
            return default
        try:
            return function(*arguments, **keywords)
        except Exception as error:
            if self._on_fault is None:
                raise
            self.disable(error)
            return default

    def disable(self, error: Exception) -> None:
        """Disable the part because of an exception that it has caught itself."""
        was_disabled, self.is_disabled = self.is_disabled, True
        if not was_disabled and self._on_fault is not None:
            frames = [
                f"{frame.filename}:{frame.lineno} in {frame.name}"
                for frame in traceback.extract_tb(error.__traceback__, -20)
            ]
            self._on_fault(self.part, format_error(error), frames)


class OptionalPartGuards:
    """The guards of one process. The process sets `on_fault`, which is called in the event loop."""

    def __init__(self, loop: Loop) -> None:
        self._loop = loop
        self._guards = {part: OptionalPartGuard(part, self._forward_fault) for part in OPTIONAL_PARTS}
        self.on_fault: FaultCallback | None = None

    def __getitem__(self, part: OptionalPart) -> OptionalPartGuard:
        return self._guards[part]

    def list_disabled(self) -> list[OptionalPart]:
        return [part for part, guard in self._guards.items() if guard.is_disabled]

    def _forward_fault(self, part: OptionalPart, error: str, frames: list[str]) -> None:
        def report() -> None:
            assert self.on_fault is not None
            self.on_fault(part, error, frames)

        with contextlib.suppress(RuntimeError):  # the event loop is closed
            self._loop.call_soon_threadsafe(report)


class GuardedLoop:
    """An event loop for one optional part. Its callbacks are guarded, and are dropped when the part is disabled."""

    def __init__(self, loop: Loop, guard: OptionalPartGuard) -> None:
        self._loop, self._guard = loop, guard

    def add_reader(self, fd: int, callback: Callable[..., Any], *args: Any) -> Any:
        def on_readable() -> None:
            if self._guard.is_disabled:
                self._loop.remove_reader(fd)  # otherwise the descriptor would wake the loop forever
            else:
                self._guard.call(None, callback, *args)

        return self._loop.add_reader(fd, on_readable)

    def remove_reader(self, fd: int) -> Any:
        return self._loop.remove_reader(fd)

    def call_later(self, delay: float, callback: Callable[..., Any], *args: Any) -> Timer:
        return self._loop.call_later(delay, self._guard.call, None, callback, *args)

    def call_soon(self, callback: Callable[..., Any], *args: Any) -> Any:
        return self._loop.call_soon(self._guard.call, None, callback, *args)

    def call_soon_threadsafe(self, callback: Callable[..., Any], *args: Any) -> Any:
        return self._loop.call_soon_threadsafe(self._guard.call, None, callback, *args)


class HasGuard(Protocol):
    guard: OptionalPartGuard


_S = TypeVar("_S", bound=HasGuard)


def guarded(default: Any) -> Callable[[Callable[Concatenate[_S, _P], _T]], Callable[Concatenate[_S, _P], _T]]:
    """Make a method an entry point of its object's optional part. The method returns `default` if the part is disabled
    or fails.
    """

    def decorate(method: Callable[Concatenate[_S, _P], _T]) -> Callable[Concatenate[_S, _P], _T]:
        @functools.wraps(method)
        def wrapper(self: _S, /, *arguments: _P.args, **keywords: _P.kwargs) -> _T:
            result: _T = self.guard.call(default, method, self, *arguments, **keywords)
            return result

        return wrapper

    return decorate
