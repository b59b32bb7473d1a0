"""A manager that is busy with one event keeps signalling liveness, up to a limit.

All times are CPU time, so the machine's load does not matter. A briefly paused virtual machine may count the pause as
CPU time, so the first test works until it has seen enough heartbeats.
"""

from __future__ import annotations

import signal
import time
from collections.abc import Callable

from quorate.host.shared_memory.stamp import BusyHeartbeat
from quorate.model.ids import MILLISECOND, SECOND


def work(seconds: float) -> None:
    until = time.thread_time() + seconds
    while time.thread_time() < until:
        sum(range(1000))


def work_until(is_so: Callable[[], bool]) -> None:
    for _ in range(1_000):
        if is_so():
            return
        work(0.05)
    raise AssertionError("not so after 50 s of work")


def test_heartbeats_continue_while_the_manager_works() -> None:
    signs: list[int] = []
    at_work = BusyHeartbeat(lambda: signs.append(1), 1_000 * SECOND)
    at_work.start()
    try:
        at_work.on_loop_iteration()
        work_until(lambda: len(signs) >= 4)
    finally:
        at_work.stop()
    count = len(signs)
    work(0.1)
    assert len(signs) == count


def test_heartbeats_stop_when_one_iteration_takes_too_long() -> None:
    signs: list[int] = []
    at_work = BusyHeartbeat(lambda: signs.append(1), 100 * MILLISECOND)
    at_work.start()
    try:
        at_work.on_loop_iteration()
        work(0.5)
        count = len(signs)
        assert count <= 2
        at_work.on_loop_iteration()  # the next iteration has a fresh time limit
        work_until(lambda: at_work.on_loop_iteration() or len(signs) > count)
    finally:
        at_work.stop()


def test_a_signal_that_comes_late_does_no_harm() -> None:
    signs: list[int] = []
    at_work = BusyHeartbeat(lambda: signs.append(1), SECOND)
    at_work.start()
    at_work.stop()
    assert callable(signal.getsignal(signal.SIGPROF))  # otherwise SIGPROF would kill this process
    work(0.01)
    signal.raise_signal(signal.SIGPROF)
    assert not signs
