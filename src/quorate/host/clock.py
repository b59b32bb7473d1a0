"""The machine's clocks and its identity for this boot.

A container or a node in a PID namespace that is killed and started again is a new boot although the kernel goes on:
inside such a namespace the start of its process 1 is part of the boot id, unless an id of its own is mounted there.
`QUORATE_BOOT_ID` names one by hand, for several nodes on one machine without namespaces.
"""

from __future__ import annotations

import functools
import os
import time

from quorate.base import kernel
from quorate.model.zones import LOCAL_FILE, Zone, find_zone

_BOOT_ID = "/proc/sys/kernel/random/boot_id"
_INITIAL_PID_NAMESPACE = 0xEFFFFFFC  # include/linux/proc_ns.h: PROC_PID_INIT_INO


def now() -> int:
    """BOOTTIME in nanoseconds: the one clock of the core."""
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)


def wall() -> int:
    """Wall-clock seconds, for display and rules with dates."""
    return int(time.time())


def zone() -> Zone:
    """This machine's time zone, by TZ and /etc/localtime. Who changes the file need not restart anything."""
    try:
        status = os.stat(LOCAL_FILE)
        version = (status.st_ino, status.st_mtime_ns)
    except OSError:
        version = (0, 0)
    return _zone(os.environ.get("TZ"), version)


@functools.lru_cache(2)
def _zone(variable: str | None, _version: tuple[int, int]) -> Zone:
    return find_zone(variable, _read)


def _read(path: str) -> bytes:
    with open(path, "rb") as file:
        return file.read()


def boot_id() -> str:
    named = os.environ.get("QUORATE_BOOT_ID", "")
    if named:
        return named
    machine = kernel.read_text(_BOOT_ID).strip()
    if not in_own_pid_namespace() or _has_id_of_its_own():
        return machine
    started = kernel.read_text("/proc/1/stat").rpartition(")")[2].split()[19]  # field 22, starttime
    import hashlib

    digest = hashlib.sha256(f"{machine} {_pid_namespace()} {started}".encode()).hexdigest()
    return f"{digest[:8]}-{digest[8:12]}-{digest[12:16]}-{digest[16:20]}-{digest[20:32]}"


def in_own_pid_namespace() -> bool:
    """Whether this node is a container or a namespace of a larger machine."""
    return _pid_namespace() != _INITIAL_PID_NAMESPACE


def _has_id_of_its_own() -> bool:
    """Whether whoever made the namespace has mounted a boot id over the kernel's."""
    return any(line.split(" ")[4] == _BOOT_ID for line in kernel.read_lines("/proc/self/mountinfo"))


def _pid_namespace() -> int:
    return os.stat("/proc/self/ns/pid").st_ino
