"""What a fuzz target is, and what counts as a finding beside an exception."""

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
    """The product has misbehaved without an exception. `kind` tells such findings apart."""

    def __init__(self, kind: str, detail: str = "") -> None:
        super().__init__(f"{kind}: {detail}")
        self.kind = kind


@dataclass(frozen=True)
class Target:
    """`run` takes one of `cases` and returns the number of inputs that passed the decoder. `examples`: cases in one round."""

    name: str
    cases: SearchStrategy[Any]
    run: Callable[[Any], int]
    examples: int


@contextmanager
def timed(step: str) -> Iterator[None]:
    """Raise `Finding` if the block takes more than a second of processor time. The load of the machine does not count."""
    began = time.process_time()
    yield
    if (took := time.process_time() - began) > STEP_SECONDS_MAX:
        raise Finding(f"slow step ({step})", f"{took:.1f} s of processor time")


class Hang(BaseException):
    """A case does not end. No handler of the product catches this."""


@contextmanager
def interrupted_after(seconds: float) -> Iterator[None]:
    """Raise `Hang` in the block when it has used so much processor time."""

    def interrupt(number: int, frame: object) -> None:
        raise Hang(f"more than {seconds:.0f} s of processor time")

    former = signal.signal(signal.SIGPROF, interrupt)
    signal.setitimer(signal.ITIMER_PROF, seconds)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_PROF, 0)
        signal.signal(signal.SIGPROF, former)
