"""Detect whether the kernel's software watchdog was loaded with `soft_noboot`, in which case it never resets the
machine.

The kernel does not show this parameter in sysfs, but logs it when the module is loaded. If that log line is gone, the
kernel command line and the modprobe configuration are read instead.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

from quorate.base.optional_files import read_text_or_empty
from quorate.model.self_fencing.watchdog_driver import is_noboot_configured, noboot_in_log

_MODPROBE_DIRECTORIES = ("usr/lib/modprobe.d", "lib/modprobe.d", "run/modprobe.d", "etc/modprobe.d")
_FILE_BYTES_MAX = 64 * 1024
_RECORD_BYTES_MAX = 8192
_RECORDS_MAX = 200_000


def ignores_expiry(root: Path = Path("/")) -> bool:
    """Return whether softdog is known to have `soft_noboot` set."""
    is_logged_as_noboot = noboot_in_log(_kernel_log(root / "dev/kmsg"))
    if is_logged_as_noboot is not None:
        return is_logged_as_noboot
    files = [path for name in _MODPROBE_DIRECTORIES for path in sorted((root / name).glob("*.conf"))]
    return is_noboot_configured(
        read_text_or_empty(root / "proc/cmdline", _FILE_BYTES_MAX),
        [read_text_or_empty(path, _FILE_BYTES_MAX) for path in files],
    )


def _kernel_log(path: Path) -> Iterator[str]:
    """Yield the records that are still in the kernel log. Yield nothing if this user may not read it."""
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
    except OSError:
        return
    try:
        for _ in range(_RECORDS_MAX):
            try:
                record = os.read(descriptor, _RECORD_BYTES_MAX)
            except BrokenPipeError:
                continue  # the kernel has overwritten the next record
            except OSError:
                return  # there are no more records
            if not record:
                return
            yield record.decode(errors="replace")
    finally:
        os.close(descriptor)
