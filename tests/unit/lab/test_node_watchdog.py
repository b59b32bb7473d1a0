"""The lab's watchdog behaves like the kernel's."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from unittest import mock

import pytest

from quorate.lab.watchdog import Watchdog, _Connection


class Clock:
    """The part of an event loop that the watchdog uses, with a clock that only the test advances."""

    def __init__(self) -> None:
        self.now = 0.0
        self.timers: list[tuple[asyncio.TimerHandle, Callable[[], None]]] = []

    def time(self) -> float:
        return self.now

    def call_later(self, seconds: float, callback: Callable[[], None]) -> asyncio.TimerHandle:
        self.timers.append((asyncio.TimerHandle(self.now + seconds, callback, (), mock.Mock()), callback))
        return self.timers[-1][0]


class Rig:
    def __init__(self) -> None:
        self.clock = Clock()
        self.expiries: list[float] = []
        self.watchdog = Watchdog(lambda: self.expiries.append(self.clock.now))
        self.connection = _Connection(self.watchdog)
        self.send = self.connection.data_received

    def wait(self, seconds: int) -> None:
        for _ in range(seconds):
            self.clock.now += 1
            for timer, callback in self.clock.timers:
                if not timer.cancelled() and timer.when() <= self.clock.now:
                    callback()


@pytest.fixture
def rig(monkeypatch: pytest.MonkeyPatch) -> Rig:
    rig = Rig()
    monkeypatch.setattr(asyncio, "get_running_loop", lambda: rig.clock)
    return rig


def test_it_expires_once_after_the_last_feed(rig: Rig) -> None:
    rig.send(b"T50")
    rig.send(b"00\n.")
    rig.wait(4)
    rig.send(b".")
    rig.wait(20)
    assert rig.expiries == [9]


def test_it_stays_armed_when_the_connection_is_closed(rig: Rig) -> None:
    rig.send(b"T5000\n")
    rig.connection.connection_lost(None)
    rig.wait(20)
    assert rig.expiries == [5]


def test_it_does_not_expire_after_the_magic_close(rig: Rig) -> None:
    rig.send(b"T5000\n.V.")
    rig.wait(20)
    assert rig.expiries == []


def test_a_pause_stops_the_countdown(rig: Rig) -> None:
    rig.send(b"T5000\n")
    rig.wait(2)
    rig.watchdog.pause()
    rig.wait(30)
    rig.watchdog.resume()
    rig.wait(20)
    assert rig.expiries == [35]


def test_a_boot_disarms_it_and_ends_a_pause(rig: Rig) -> None:
    rig.send(b"T5000\n")
    rig.watchdog.pause()
    rig.watchdog.reset()
    rig.wait(10)
    rig.send(b"T2000\n")
    rig.wait(10)
    assert rig.expiries == [12]
