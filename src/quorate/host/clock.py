"""The machine's clocks, time zone and boot ID.

If a container, or a node in a PID namespace, is killed and restarted, that counts as a new boot although the kernel
keeps running. In such a namespace the start time of PID 1 is therefore part of the boot ID, unless the namespace has
its own boot ID mounted. `QUORATE_BOOT_ID` sets the ID manually, for running several nodes on one machine without
namespaces.
"""

from __future__ import annotations

import functools
import os
import time

from quorate.base import kernel
from quorate.base.process_stat import require_stat
from quorate.model.dates.zones import LOCALTIME_FILE, Zone, find_zone

_BOOT_ID_PATH = "/proc/sys/kernel/random/boot_id"
_INITIAL_PID_NAMESPACE = 0xEFFFFFFC  # include/linux/proc_ns.h: PROC_PID_INIT_INO


def now() -> int:
    """Return CLOCK_BOOTTIME in nanoseconds. The cluster logic measures all its timeouts with this clock."""
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)


def wall() -> int:
    """Return the wall-clock time in seconds, for display and for date-based rules."""
    return int(time.time())


def local_zone() -> Zone:
    """Return the machine's time zone, from TZ and /etc/localtime. A change of the file takes effect without a restart."""
    try:
        status = os.stat(LOCALTIME_FILE)
        version = (status.st_ino, status.st_mtime_ns)
    except OSError:
        version = (0, 0)
    return _cached_zone(os.environ.get("TZ"), version)


@functools.lru_cache(2)
def _cached_zone(tz_variable: str | None, _version: tuple[int, int]) -> Zone:
    """Return the zone for a value of TZ. `_version` identifies the state of /etc/localtime and serves only as a cache
    key.
    """
    return find_zone(tz_variable, _read_bytes)


def _read_bytes(path: str) -> bytes:
    with open(path, "rb") as file:
        return file.read()


def boot_id() -> str:
    override = os.environ.get("QUORATE_BOOT_ID", "")
    if override:
        return override
    kernel_id = kernel.read_text(_BOOT_ID_PATH).strip()
    if not in_own_pid_namespace() or _has_mounted_boot_id():
        return kernel_id
    start_ticks = require_stat(1).start_ticks
    import hashlib

    digest = hashlib.sha256(f"{kernel_id} {_pid_namespace()} {start_ticks}".encode()).hexdigest()
    return f"{digest[:8]}-{digest[8:12]}-{digest[12:16]}-{digest[16:20]}-{digest[20:32]}"


def in_own_pid_namespace() -> bool:
    """Return whether this node runs in a container or another PID namespace of a larger machine."""
    return _pid_namespace() != _INITIAL_PID_NAMESPACE


def _has_mounted_boot_id() -> bool:
    """Return whether the creator of the namespace has mounted a boot ID over the kernel's."""
    return any(line.split(" ")[4] == _BOOT_ID_PATH for line in kernel.read_lines("/proc/self/mountinfo"))


def _pid_namespace() -> int:
    return os.stat("/proc/self/ns/pid").st_ino
