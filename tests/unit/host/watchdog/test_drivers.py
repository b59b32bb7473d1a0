"""A watchdog that never resets is refused, a pretimeout is cleared, and ipmi_watchdog is read from its parameters."""

import struct

import pytest

from quorate.base import watchdog_sysfs
from quorate.host.watchdog import device
from quorate.model.self_fencing.watchdog_driver import DriverLimits, parse_limits


def arm(path, monkeypatch, options, identity):
    """Arm a driver that has a pretimeout of 9 s, and return the pretimeout afterwards."""
    pretimeouts = [struct.pack("i", 9)]

    def answer(descriptor, request, argument):
        if request == device._GETSUPPORT:
            return struct.pack("=II32s", options, 0, identity)
        if request == device._SETPRETIMEOUT:
            pretimeouts.append(argument)
        return pretimeouts[-1] if request == device._GETPRETIMEOUT else argument

    path.touch()
    monkeypatch.setattr(device.fcntl, "ioctl", answer)
    device.KernelWatchdog(path, 10_000, DriverLimits()).disarm()
    return struct.unpack("i", pretimeouts[-1])[0]


@pytest.mark.parametrize(("options", "identity"), [(0x8380, b"HPE iLO2+ HW Watchdog Timer"), (0, b"IPMI")])
def test_the_pretimeout_is_cleared(tmp_path, monkeypatch, options, identity):
    assert arm(tmp_path / "watchdog", monkeypatch, options, identity) == 0


def test_an_alarm_is_refused_and_disarmed(tmp_path, monkeypatch):
    with pytest.raises(device.WatchdogError, match="never resets"):
        arm(tmp_path / "watchdog", monkeypatch, 0x8480, b"iamt_wdt")
    assert (tmp_path / "watchdog").read_text() == "V"


@pytest.mark.parametrize("files", [{"options": "0x8480\n", "min_timeout": "120\n"}, {"action": "none\n"}])
def test_an_alarm_that_sysfs_shows_is_not_even_opened(tmp_path, files):
    with pytest.raises(device.WatchdogError, match="never resets"):
        device.KernelWatchdog(tmp_path / "missing", 10_000, parse_limits(files))


@pytest.mark.parametrize(
    ("other", "limits"),
    [("watchdog1", DriverLimits(identity="IPMI", is_nowayout=True)), ("watchdog0", DriverLimits(identity="iTCO_wdt"))],
)
def test_the_legacy_device_belongs_to_the_driver_that_came_first(tmp_path, other, limits):
    for name, text in {
        "module/ipmi_watchdog/parameters/action": "reset\n",
        "module/ipmi_watchdog/parameters/nowayout": "Y\n",
        f"class/watchdog/{other}/identity": "iTCO_wdt\n",
    }.items():
        (tmp_path / "sys" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "sys" / name).write_text(text)
    assert watchdog_sysfs.read_limits(watchdog_sysfs.find_legacy_directory(tmp_path)) == limits
