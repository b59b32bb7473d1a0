"""A node's control group: inside it looks like the machine's own, as `/sys/fs/cgroup` of a machine that has booted.

Only root of the host can make one. Without it a node runs as on a machine without control groups.
"""

from __future__ import annotations

import os
import time

PREFIX = "quorate-lab-"
STALE_S = 60.0  # an empty group of this age belongs to a laboratory that was killed


class ControlGroup:
    """The control group of a node. It is made below the group of this process; `is_there` says whether it could be."""

    def __init__(self, name: str) -> None:
        self.name = PREFIX + name
        self._above = -1
        try:
            self._above = os.open(
                _own(), os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC
            )  # found when the mounts have changed
            self._sweep()
            os.mkdir(self.name, dir_fd=self._above)
            self.is_there = True
        except OSError:
            self.is_there = False

    def enter(self) -> None:
        descriptor = os.open(f"{self.name}/cgroup.procs", os.O_WRONLY, dir_fd=self._above)
        os.write(descriptor, b"0")
        os.close(descriptor)

    def remove(self) -> None:
        """Remove the control group. Called when nothing of the node is left."""
        if self.is_there:
            self._remove(self.name)

    def _sweep(self) -> None:
        for name in os.listdir(self._above):
            if name.startswith(PREFIX) and time.time() - os.stat(name, dir_fd=self._above).st_mtime > STALE_S:
                self._remove(name)

    def _remove(self, name: str) -> None:
        """What is in use stays."""
        for _, folders, _, place in os.fwalk(name, topdown=False, dir_fd=self._above):
            for folder in folders:
                _rmdir(folder, place)
        _rmdir(name, self._above)


def _rmdir(name: str, place: int) -> None:
    try:
        os.rmdir(name, dir_fd=place)
    except OSError:
        pass


def _own() -> str:
    """Where the group of this process is. Raises FileNotFoundError."""
    with open("/proc/self/cgroup") as file:
        path = next((line.strip()[3:] for line in file if line.startswith("0::")), None)
    with open("/proc/mounts") as file:
        place = next((line.split(" ")[1] for line in file if line.split(" ")[2] == "cgroup2"), None)
    if path is None or place is None:
        raise FileNotFoundError("no control groups of version 2")
    return place + path
