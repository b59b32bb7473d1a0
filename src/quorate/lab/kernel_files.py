"""Makes the kernel's settings in /proc and /sys read-only for a lab node, because they are those of the host.

Without this, an agent's `sysctl` would change the host, and Pacemaker or sbd would reset it through
/proc/sysrq-trigger. When that write fails they call reboot(2), which ends only the node's PID namespace.

This prevents accidents, not attacks: root in a node can change its mounts again.

`kernel_files.py ROOT` protects a container whose /proc and /sys are mounted below ROOT.
"""

from __future__ import annotations

import os
import stat
import sys
from typing import TYPE_CHECKING

if TYPE_CHECKING or __package__:
    from quorate.lab import kernel
else:  # As in `node_init`, the package is not imported.
    sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
    import kernel

# These belong to the node's network namespace.
OWN_PATHS = ("/proc/sys/net", "/sys/devices/virtual/net")


def list_shared_entries(proc: str) -> list[str]:
    """Return the directories and the writable files of a /proc that belong to no process.

    They differ between kernels: sys, irq, bus, fs, acpi, scsi, sysrq-trigger, mtrr and more.
    """
    entries = (entry for entry in os.scandir(proc) if not entry.name.isdecimal() and not entry.is_symlink())
    return sorted(entry.path for entry in entries if entry.is_dir() or entry.stat().st_mode & stat.S_IWUSR)


def protect(root: str = "") -> None:
    """Protect the /proc and /sys below `root`, with all that is mounted in them. Mount the node's cgroups afterwards."""
    kernel.set_writable(f"{root}/sys", False)
    for path in list_shared_entries(f"{root}/proc"):
        kernel.bind_mount(path, path)
        kernel.set_writable(path, False)
    for path in OWN_PATHS:
        kernel.bind_mount(root + path, root + path)
        kernel.set_writable(root + path, True)


if __name__ == "__main__":
    protect(sys.argv[1])
