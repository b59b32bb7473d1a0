"""The kernel calls that end a node, and those that keep its feeder punctual. None of them reaches the kernel here."""

from __future__ import annotations

import ctypes
import os
import signal
import time
from unittest.mock import Mock

import pytest

from quorate.host import clock
from quorate.host.process import realtime


@pytest.fixture
def libc(monkeypatch):
    library = Mock(**{"mlockall.return_value": 0})
    monkeypatch.setattr(ctypes, "CDLL", lambda *_, **__: library)
    return library


def test_a_realtime_process_has_priority_and_locked_memory(libc, monkeypatch):
    for name in ("_thread", "gc", "memory"):
        monkeypatch.setattr(realtime, name, Mock())
    monkeypatch.setattr(os, "sched_setscheduler", scheduler := Mock())
    assert realtime.become_realtime(7) == []
    scheduler.assert_called_once_with(0, os.SCHED_RR | os.SCHED_RESET_ON_FORK, os.sched_param(7))
    libc.mlockall.assert_called_once_with(realtime.MCL_CURRENT | realtime.MCL_FUTURE)


@pytest.mark.parametrize(("power_off", "command"), [(False, 0x01234567), (True, 0x4321FEDC)])
def test_a_namespace_is_ended_without_a_flush(libc, power_off, command):
    realtime.end_pid_namespace(power_off)
    assert libc.method_calls == [("reboot", (command,), {})]


@pytest.mark.parametrize("is_orphan", [False, True])
def test_a_child_dies_with_its_parent_even_if_that_is_gone_already(libc, monkeypatch, is_orphan):
    monkeypatch.setattr(os, "kill", kill := Mock())
    realtime.end_with_parent(os.getppid() + is_orphan)
    libc.prctl.assert_called_once_with(1, signal.SIGKILL, 0, 0, 0)
    assert kill.called == is_orphan


def test_the_clock_counts_the_time_of_a_suspend(monkeypatch):
    monkeypatch.setattr(clock, "time", Mock(wraps=time, CLOCK_BOOTTIME=time.CLOCK_BOOTTIME))
    clock.now()
    clock.time.clock_gettime_ns.assert_called_once_with(time.CLOCK_BOOTTIME)


@pytest.mark.parametrize(("limit", "expected"), [(99, [99, 98, 1]), (51, [51, 50, 1]), (0, [])])
def test_a_lower_limit_keeps_real_time_and_the_order_of_priorities(monkeypatch, limit, expected):
    """Earlier releases told containers to allow 51."""
    granted = []

    def set_scheduler(pid, policy, parameters):
        if parameters.sched_priority > limit:
            raise PermissionError
        granted.append(parameters.sched_priority)

    monkeypatch.setattr(os, "sched_setscheduler", set_scheduler)
    monkeypatch.setattr(os, "setpriority", Mock())
    monkeypatch.setattr(realtime.resource, "getrlimit", lambda _: (limit, limit))
    refusals = [realtime.set_realtime_priority(priority) for priority in (99, 98, 1)]
    assert (granted, any(refusals)) == (expected, not expected)
