"""Reads what sysfs says about a watchdog's driver. The device is not opened, because that would arm it."""

from __future__ import annotations

import contextlib
import os
from pathlib import Path

from quorate.model.self_fencing.watchdog_driver import FILE_BYTES_MAX, SYSFS_FILES, DriverLimits, parse_limits

_LEGACY_DEVICE = (10, 130)  # /dev/watchdog, which has no attributes of its own


def find_directory(device_number: int) -> Path:
    """Return the directory that describes the driver of the device with this number."""
    major, minor = os.major(device_number), os.minor(device_number)
    return find_legacy_directory() if (major, minor) == _LEGACY_DEVICE else Path(f"/sys/dev/char/{major}:{minor}")


def find_legacy_directory(root: Path = Path("/")) -> Path:
    """Return the directory that describes the driver of /dev/watchdog.

    That is usually watchdog0. But if ipmi_watchdog has taken the name first, the kernel numbers the others from 1.
    """
    first = root / "sys/class/watchdog/watchdog0"
    return first if os.path.exists(first) else root / "sys/module/ipmi_watchdog/parameters"


def read_limits(directory: Path) -> DriverLimits:
    """Return a driver's capabilities. Which of the files exist depends on the driver and the kernel."""
    files = {}
    for name in SYSFS_FILES:
        with contextlib.suppress(OSError), open(directory / name, errors="replace") as file:
            files[name] = file.read(FILE_BYTES_MAX)
    return parse_limits(files)
