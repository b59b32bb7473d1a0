"""The cgroup of a lab node. Inside the node it looks like the root cgroup in `/sys/fs/cgroup` of a real machine.

Only the host's root user can create one. Without it, the node runs like a machine that has no cgroups.
"""

from __future__ import annotations

import os
import time

PREFIX = "quorate-lab-"
STALE_S = 60.0  # An empty cgroup of this age was left behind by a lab that was killed.


class ControlGroup:
    """The cgroup of a node, created below the cgroup of this process. The attribute `exists` is true if it could be
    created.
    """

    def __init__(self, name: str) -> None:
        self.name = PREFIX + name
        self._parent_fd = -1
        try:
            self._parent_fd = os.open(
                _own_cgroup_path(), os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC
            )  # A descriptor stays usable after the mounts have changed.
            self._remove_stale()
            os.mkdir(self.name, dir_fd=self._parent_fd)
            self.exists = True
        except OSError:
            self.exists = False

    def enter(self) -> None:
        descriptor = os.open(f"{self.name}/cgroup.procs", os.O_WRONLY, dir_fd=self._parent_fd)
        os.write(descriptor, b"0")
        os.close(descriptor)

    def remove(self) -> None:
        """Remove the cgroup. Call this when all processes of the node have exited."""
        if self.exists:
            self._remove(self.name)

    def _remove_stale(self) -> None:
        for name in os.listdir(self._parent_fd):
            if name.startswith(PREFIX) and time.time() - os.stat(name, dir_fd=self._parent_fd).st_mtime > STALE_S:
                self._remove(name)

    def _remove(self, name: str) -> None:
        """Remove a cgroup and its descendants, except those that are still in use."""
        for _, directories, _, parent_fd in os.fwalk(name, topdown=False, dir_fd=self._parent_fd):
            for directory in directories:
                _rmdir(directory, parent_fd)
        _rmdir(name, self._parent_fd)


def _rmdir(name: str, parent_fd: int) -> None:
    try:
        os.rmdir(name, dir_fd=parent_fd)
    except OSError:
        pass


def _own_cgroup_path() -> str:
    """Return the directory of this process's cgroup. Raises FileNotFoundError."""
    with open("/proc/self/cgroup") as file:
        path = next((line.strip()[3:] for line in file if line.startswith("0::")), None)
    with open("/proc/mounts") as file:
        mount_point = next((line.split(" ")[1] for line in file if line.split(" ")[2] == "cgroup2"), None)
    if path is None or mount_point is None:
        raise FileNotFoundError("no control groups of version 2")
    return mount_point + path
