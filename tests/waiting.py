"""Helpers that wait for a condition, with a timeout that is only reached if something is broken.

A test must pass on a busy machine, where a process may wait seconds for the CPU. No test therefore asserts "within N
seconds" or sleeps while another process does something. It polls with `until` instead. To assert on timing, a test
compares the order of timestamps that the processes recorded themselves, or proves that something happened *not before*
a given time.
"""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TypeVar

from quorate.host import clock

PATIENCE_SECONDS = 120.0  # also the timeout for commands and processes that should exit by themselves
LONGEST_PAUSE_SECONDS = 1.0

T = TypeVar("T")


class WaitTimeout(AssertionError):
    """A condition has not become true in time."""


def until(
    ready: Callable[[], T],
    explain: Callable[[], object] | object = "",
    *,
    pause: float = 0.02,
    seconds: float = PATIENCE_SECONDS,
) -> T:
    """Poll `ready` for up to `seconds`, and return its first true result.

    `explain` is the failure message, or a function that builds it. `pause` is the shortest pause between two polls.
    """
    began = polled_at = clock.now()
    while not (answer := ready()):
        time.sleep(max(pause, _back_off(began, polled_at, seconds, explain)))
        polled_at = clock.now()
    return answer


async def async_until(
    ready: Callable[[], T],
    explain: Callable[[], object] | object = "",
    *,
    pause: float = 0.002,
    seconds: float = PATIENCE_SECONDS,
) -> T:
    """Poll like `until`, without blocking the event loop."""
    began = polled_at = clock.now()
    while not (answer := ready()):
        await asyncio.sleep(max(pause, _back_off(began, polled_at, seconds, explain)))
        polled_at = clock.now()
    return answer


def _back_off(began: int, polled_at: int, seconds: float, explain: Callable[[], object] | object) -> float:
    """Return the seconds to pause after a poll that failed, or raise WaitTimeout if the time is up.

    The pause grows to a tenth of the time waited, but not beyond ten times what the poll took. Polls that start a
    command thus leave the CPU to the cluster, and cheap ones still see a state that passes quickly.
    """
    now = clock.now()
    waited_s, poll_s = (now - began) / 1e9, (now - polled_at) / 1e9
    if waited_s > seconds:
        raise WaitTimeout(f"timed out after {seconds:.0f} s: {explain() if callable(explain) else explain}")
    return min(waited_s / 10, poll_s * 10, LONGEST_PAUSE_SECONDS)


def growing(timeout_ms: int) -> Iterator[int]:
    """Yield timeouts that grow fourfold, for a program that must be killed after it has started.

    The caller leaves the loop at the first timeout that gave the program time to start. If it never does, the test fails.
    """
    while timeout_ms < PATIENCE_SECONDS * 1000:
        yield timeout_ms
        timeout_ms *= 4
    raise AssertionError("the expected result was not seen with any timeout")


def wait_ns(end: int) -> None:
    """Sleep until BOOTTIME reaches `end`. Use this to check that something still holds after a given time."""
    while (left := end - clock.now()) > 0:
        time.sleep(left / 1e9)


@contextmanager
def punctual() -> Iterator[None]:
    """Apply `make_punctual` to the test's own thread. Threads and processes started meanwhile inherit the priority."""
    make_punctual(0)
    try:
        yield
    finally:
        os.sched_setscheduler(0, os.SCHED_OTHER, os.sched_param(0))


def make_punctual(pid: int) -> None:
    """Give real-time priority to a server that a test has just started, so that other load does not delay it.

    quorate's servers have this priority when they are installed. If it is refused, the server runs at normal priority.
    """
    try:
        os.sched_setscheduler(pid, os.SCHED_RR, os.sched_param(1))
    except (PermissionError, ProcessLookupError):
        pass
