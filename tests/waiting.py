"""Waiting in tests: for a state, with a bound that only something broken reaches.

A test must pass on a machine that does a lot beside it, where a process may wait seconds for its turn. So none says "within N
seconds" and none sleeps for what somebody else is to do meanwhile: `until` asks until it is so. What a test says of times, it takes
from what the processes themselves have recorded, and compares their order, or it proves that something came *not before* a time.
"""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TypeVar

from quorate.host import clock

PATIENCE_SECONDS = 120.0  # also for commands and processes that are to end by themselves

T = TypeVar("T")


def until(ready: Callable[[], T], explain: Callable[[], object] | object = "", *, pause: float = 0.02) -> T:
    """The first true answer. `explain`: what a failure shows, or a function that says it then."""
    deadline = clock.now() + int(PATIENCE_SECONDS * 1e9)
    while not (answer := ready()):
        if clock.now() > deadline:
            raise AssertionError(
                f"not so after {PATIENCE_SECONDS:.0f} s: {explain() if callable(explain) else explain}"
            )
        time.sleep(pause)
    return answer


async def come(ready: Callable[[], T], explain: Callable[[], object] | object = "", *, pause: float = 0.01) -> T:
    """`until`, beside a loop that goes on."""
    deadline = clock.now() + int(PATIENCE_SECONDS * 1e9)
    while not (answer := ready()):
        if clock.now() > deadline:
            raise AssertionError(
                f"not so after {PATIENCE_SECONDS:.0f} s: {explain() if callable(explain) else explain}"
            )
        await asyncio.sleep(pause)
    return answer


def growing(timeout_ms: int) -> Iterator[int]:
    """Yield timeouts that grow fourfold, for a program that must be killed after it has started.

    The caller leaves the loop at the first timeout that gave the program time to start. If it never does, the test fails.
    """
    while timeout_ms < PATIENCE_SECONDS * 1000:
        yield timeout_ms
        timeout_ms *= 4
    raise AssertionError("the expected result was not seen with any timeout")


def wait_ns(end: int) -> None:
    """Until the BOOTTIME clock shows `end`: for what must still hold after so long."""
    while (left := end - clock.now()) > 0:
        time.sleep(left / 1e9)


@contextmanager
def punctual() -> Iterator[None]:
    """`make_punctual` for this very process, where what is tested runs in its threads. They and what they start have it too."""
    make_punctual(0)
    try:
        yield
    finally:
        os.sched_setscheduler(0, os.SCHED_OTHER, os.sched_param(0))


def make_punctual(pid: int) -> None:
    """Real-time priority for a server that a test has just started: the product's own have it where they are installed, and what is
    tested does not wait for its turn behind other work. Where it is refused the server runs like the rest."""
    try:
        os.sched_setscheduler(pid, os.SCHED_RR, os.sched_param(1))
    except (PermissionError, ProcessLookupError):
        pass
