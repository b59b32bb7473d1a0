"""The definition of a fuzz target, and the kinds of finding other than an exception."""

from __future__ import annotations

import signal
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from hypothesis.strategies import SearchStrategy

STEP_SECONDS_MAX = 1.0
HANG_SECONDS = 10.0
PART_DISABLED = "part-disabled"


class Finding(Exception):
    """A misbehaviour that raised no exception of its own. `kind` distinguishes such findings."""

    def __init__(self, kind: str, detail: str = "") -> None:
        super().__init__(f"{kind}: {detail}")
        self.kind = kind


@dataclass(frozen=True)
class Target:
    """Something to fuzz.

    `run` takes one of `cases` and returns the number of inputs that passed the decoder. `examples` is the number of
    cases per round.
    """

    name: str
    cases: SearchStrategy[Any]
    run: Callable[[Any], int]
    examples: int


@contextmanager
def timed(step: str) -> Iterator[None]:
    """Raise `Finding` if the block takes more than a second of CPU time. Machine load does not affect this."""
    began = time.process_time()
    yield
    if (took := time.process_time() - began) > STEP_SECONDS_MAX:
        raise Finding(f"slow step ({step})", f"{took:.1f} s of processor time")


class Hang(BaseException):
    """Raised when a case does not finish. It is a BaseException, so that quorate's handlers do not catch it."""


@contextmanager
def interrupted_after(seconds: float) -> Iterator[None]:
    """Raise `Hang` inside the block once it has used this much CPU time."""

    def interrupt(number: int, frame: object) -> None:
        raise Hang(f"more than {seconds:.0f} s of processor time")

    former = signal.signal(signal.SIGPROF, interrupt)
    signal.setitimer(signal.ITIMER_PROF, seconds)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_PROF, 0)
        signal.signal(signal.SIGPROF, former)
