"""The calls that a kernel watchdog gets, and the timeout that the node believes it has."""

from __future__ import annotations

import errno
import os
import struct
from unittest.mock import Mock

import pytest

from quorate.host.watchdog import arming, device
from quorate.model.self_fencing.watchdog_driver import DriverLimits

REQUESTS = {0x5700: "support", 0x5705: "keepalive", 0x5706: "timeout"}  # The low bits, from linux/watchdog.h.


class Driver:
    """Stands in for `os` and `fcntl`. It refuses timeouts below 3 s, and rounds the others up to even seconds."""

    def __init__(self):
        self.calls, self.errno, self.identity = [], 0, b"test"

    def __getattr__(self, name):
        return getattr(os, name)

    def open(self, path, flags):
        self.calls.append(("open", flags))
        return -1

    def write(self, descriptor, data):
        self.calls.append(data)

    def close(self, descriptor):
        self.calls.append("close")

    def ioctl(self, descriptor, request, argument):
        name = REQUESTS[request & 0xFFFF]
        if name == "support":
            return struct.pack("=II32s", 0x8180, 0, self.identity)
        if self.errno:
            raise OSError(self.errno, os.strerror(self.errno))
        if name == "keepalive":
            self.calls.append(name)
            return 0
        (seconds,) = struct.unpack("i", argument)
        if seconds < 3:
            raise OSError(errno.EINVAL, "Invalid argument")
        self.calls.append((name, seconds))
        return struct.pack("i", seconds + seconds % 2)


@pytest.fixture
def driver(monkeypatch):
    instance = Driver()
    monkeypatch.setattr(device, "os", instance)
    monkeypatch.setattr(device, "fcntl", instance)
    return instance


@pytest.fixture
def watchdog(driver, tmp_path):
    instance = device.KernelWatchdog(tmp_path / "watchdog", 10_000, DriverLimits())
    assert driver.calls == [("open", os.O_WRONLY | os.O_CLOEXEC), ("timeout", 10)]
    driver.calls.clear()
    return instance


def test_only_disarming_writes_the_magic_character(driver, watchdog):
    watchdog.feed()
    watchdog.disarm()
    assert driver.calls == ["keepalive", b"V", "close"]


@pytest.mark.parametrize(("wanted_ms", "requested_s", "actual_ms"), [(6000, 6, 6000), (5000, 5, 6000), (1000, 3, 4000)])
def test_the_timeout_is_the_one_that_the_driver_chose(driver, watchdog, wanted_ms, requested_s, actual_ms):
    watchdog.set_timeout(wanted_ms)
    assert (driver.calls, watchdog.timeout_ms) == ([("timeout", requested_s)], actual_ms)


def test_errors_are_raised_and_leave_it_armed_with_its_timeout(driver, watchdog):
    driver.errno = errno.EIO
    for call in (watchdog.feed, lambda: watchdog.set_timeout(4000)):
        with pytest.raises(OSError, match="Input/output"):
            call()
    assert (driver.calls, watchdog.timeout_ms) == ([], 10_000)


@pytest.mark.parametrize("timeout_ms", [2000, 5000])
def test_a_driver_that_does_not_take_the_first_timeout_is_disarmed(driver, tmp_path, timeout_ms):
    with pytest.raises(device.WatchdogError):
        device.KernelWatchdog(tmp_path / "watchdog", timeout_ms, DriverLimits())
    assert driver.calls[-2:] == [b"V", "close"]


def test_a_handover_neither_feeds_nor_disarms(driver):
    managed = arming.ManagedWatchdog(None, 10_000, Mock(), Mock())
    managed.adopt(device.KernelWatchdog.from_handover(-1, device.WatchdogHandover(False, "test", 6000, "", 1)), 1)
    managed.tick(2, should_feed=False)
    assert (driver.calls, managed.reset_ms) == ([], 6000)
    managed.tick(3, should_feed=True)
    assert driver.calls == ["keepalive"]


def test_a_device_that_must_expire_twice_counts_twice(watchdog):
    watchdog.name = "iTCO_wdt"
    managed = arming.ManagedWatchdog(None, 10_000, Mock(), Mock())
    managed.adopt(watchdog, 1)
    assert managed.reset_ms == 20_000
