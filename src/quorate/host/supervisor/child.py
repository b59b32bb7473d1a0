"""A process of a node, as its supervisor knows it."""

from __future__ import annotations

import os
import signal
from collections.abc import Callable

import msgspec

STOPS = frozenset({signal.SIGTERM, signal.SIGINT})


class Child(msgspec.Struct):
    """A process that the supervisor starts. `program`: exec'ed if it is a list of arguments, called in a fork if it is a function returning
    the exit code; one that `listens` is given the sockets that are bound, by the same names. The manager is called with `STOPS` blocked and
    lets them through once it listens to them: it may be told to leave from its first moment."""

    name: str
    program: list[str] | Callable[..., int]
    process: int = 0
    started_at: int = 0
    start_at: int | None = None
    failures: int = 0
    failed_at: list[int] = msgspec.field(default_factory=list)
    code: int | None = None  # with which it ended last
    is_renewed: bool = False  # it was ended to be started by other settings, or from other files
    is_over: bool = False  # it is not started again when it ends
    waits_for: str = ""  # it is ready, and opens nothing before `GO`: what it is to become
    node: str = ""  # as which it takes part, if others know it by that
    modules: tuple[str, ...] = ()  # that the supervisor loads before it forks this one (`preloading`)
    listens: dict[str, tuple[str, int]] = msgspec.field(default_factory=dict)  # where, by the name of what it serves there
    held: object = None  # the settings that it holds: by others it has to be started again


def send(process: int, number: signal.Signals) -> None:
    if process:
        try:
            os.kill(process, number)
        except ProcessLookupError:
            pass  # it has just ended; it is reaped next
