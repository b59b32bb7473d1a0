"""Lets work on an event loop outlast a shortage (`base/shortages`) or a disk that does not answer."""

from __future__ import annotations

import asyncio
import threading
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import ParamSpec, TypeVar

from quorate.base.shortages import RETRY_SECONDS, TryAgain, try_start_thread

from .. import clock
from .timers import Loop

THREADS_MAX = 64  # Further calls wait.
_P = ParamSpec("_P")
_T = TypeVar("_T")


def start_thread_when_possible(loop: Loop, name: str, target: Callable[..., object], *arguments: object) -> None:
    """Start a daemon thread now, or as soon as the system has one to spare."""
    if try_start_thread(name, target, *arguments) is None:
        loop.call_later(RETRY_SECONDS, start_thread_when_possible, loop, name, target, *arguments)


def call_when_possible(
    loop: Loop, attempt: Callable[[], object], timeout_s: float, on_timeout: Callable[[TryAgain], object]
) -> None:
    """Call `attempt` now, and again while it raises TryAgain. When the time is up, `on_timeout` gets the last cause."""
    deadline = clock.now() + int(timeout_s * 1e9)

    def try_once() -> None:
        try:
            attempt()
        except TryAgain as cause:
            if clock.now() < deadline:
                loop.call_later(RETRY_SECONDS, try_once)
            else:
                loop.call_soon(on_timeout, cause)

    try_once()


async def wait_until_possible(attempt: Callable[[], _T], timeout_s: float) -> _T:
    """Call `attempt` again while it raises TryAgain, and return its result. Raises TryAgain when the time is up."""
    deadline = clock.now() + int(timeout_s * 1e9)
    while True:
        try:
            return attempt()
        except TryAgain:
            if clock.now() >= deadline:
                raise
        await asyncio.sleep(RETRY_SECONDS)


class PatientExecutor(ThreadPoolExecutor):
    """An executor for `run_in_executor`, whose calls wait in order until the system has a thread to spare.

    Up to `threads_max` calls have a daemon thread each, so a name lookup that hangs delays neither other calls nor the
    exit. A thread exits when no call is waiting.
    """

    def __init__(self, threads_max: int = THREADS_MAX) -> None:
        super().__init__()
        self._lock = threading.Lock()
        self._calls: deque[Callable[[], None]] = deque()
        self._free_slots = threads_max

    def submit(self, function: Callable[_P, _T], /, *arguments: _P.args, **keywords: _P.kwargs) -> Future[_T]:
        future: Future[_T] = Future()

        def run() -> None:
            try:
                if future.set_running_or_notify_cancel():
                    future.set_result(function(*arguments, **keywords))
            except BaseException as error:
                future.set_exception(error)

        def start_thread() -> None:
            with self._lock:
                if not self._free_slots or not self._calls:
                    return
                if try_start_thread("call", self._run_calls) is None:
                    asyncio.get_running_loop().call_later(RETRY_SECONDS, start_thread)
                else:
                    self._free_slots -= 1

        self._calls.append(run)
        start_thread()
        return future

    def _run_calls(self) -> None:
        while True:
            with self._lock:
                if not self._calls:
                    self._free_slots += 1
                    return
                call = self._calls.popleft()
            call()
