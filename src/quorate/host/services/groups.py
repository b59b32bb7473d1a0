"""The control groups of services: `services/NAME` below the group in which quorate itself runs.

They only tell which processes belong together. No controller is switched on below quorate's group, for then systemd could not start
quorate again while a service lives. systemd leaves the groups alone as long as a process is in one, and removes the empty ones.
Source: Control Group v2 of the kernel's documentation; systemd's "Control Group APIs and Delegation".
"""

from __future__ import annotations

import os
import zlib
from pathlib import Path

from quorate.base import directories, kernel

RUN_DIRECTORY = Path("/run/quorate")  # unless the settings name another
FOLDER = "services"
PROCESSES_MAX = 2000  # of one group, that are looked at
_BYTES_MAX = 16 * PROCESSES_MAX
_NAME_BYTES_MAX = 255


class NoGroups(Exception):
    """Why there are none on this machine: the end of a sentence."""


def own_group(process: str = "self") -> Path:
    """The control group of a process. Raises NoGroups."""
    try:
        lines = kernel.read_lines(f"/proc/{process}/cgroup")
    except OSError as error:
        raise NoGroups(f"{error.filename} cannot be read: {error.strerror}") from None
    path = next((line[3:] for line in lines if line.startswith("0::")), None)
    if path is None:
        raise NoGroups("this kernel has no control groups of version 2")
    return place_of(path)


def place_of(path: str) -> Path:
    """Where a group is that the kernel or systemd names. Raises NoGroups."""
    try:
        mounts = kernel.read_lines("/proc/self/mountinfo")
    except OSError as error:
        raise NoGroups(f"{error.filename} cannot be read: {error.strerror}") from None
    for mount in mounts:
        before, _, behind = mount.partition(" - ")
        if behind.startswith("cgroup2 "):
            root, place = before.split(" ")[3:5]
            if os.path.commonpath((root, path)) == root and ".." not in path:
                return Path(place, os.path.relpath(path, root))
    raise NoGroups("no file system of type cgroup2 is mounted that shows quorate's own group")


def leave() -> None:
    """Leave the service's control group. For a process that the agent of one service has started, and that serves others, too: a stop of
    the first must not end it."""
    try:
        own = own_group()
        if own.parent.name.partition("-")[0] == FOLDER:
            (own.parent.parent / "cgroup.procs").write_text("0")
    except (NoGroups, OSError):
        pass  # then it stays, and a stop names it


class Groups:
    """The control groups of this node's services. `run_directory`: several nodes may run in one group, as in tests; each has another such
    directory."""

    def __init__(self, run_directory: Path) -> None:
        self._folder = (
            FOLDER if run_directory == RUN_DIRECTORY else f"{FOLDER}-{zlib.crc32(os.fsencode(run_directory)):08x}"
        )
        self._base: Path | None = None
        self.why_not = ""  # the end of a sentence

    def prepare(self) -> None:
        """Looks whether groups can be made here."""
        try:
            base = own_group() / self._folder
            directories.make(base, 0o755)
            if not os.access(base / "cgroup.procs", os.W_OK):
                raise NoGroups(f"{base} cannot be written")
        except NoGroups as error:
            self.why_not = str(error)
        except OSError as error:
            self.why_not = f"{error.filename} cannot be made: {error.strerror}"
        else:
            self._base, self.why_not = base, ""

    def of(self, service: str) -> Path | None:
        """The path of a service's group, if it can have one."""
        if self._base is None or "/" in service or len(os.fsencode(service)) > _NAME_BYTES_MAX:
            return None
        return self._base / service

    def make(self, service: str) -> Path | None:
        """Make a service's group. systemd removes empty groups, so it is made for each start. None: there can be none."""
        place = self.of(service)
        if place is None:
            return None
        try:
            directories.make(place, 0o755)
        except OSError:
            return None
        return (
            place if (place / "cgroup.procs").exists() else None
        )  # a service can have the name of one of the kernel's own files

    def processes(self, service: str) -> tuple[int, ...]:
        """The first of them, if there are very many."""
        place = self.of(service)
        if place is None:
            return ()
        try:
            with open(place / "cgroup.procs", "rb") as file:
                text = file.read(_BYTES_MAX)
        except OSError:
            return ()
        return tuple(int(number) for number in text.rpartition(b"\n")[0].split()[:PROCESSES_MAX])

    def remove(self, service: str) -> None:
        """Remove a service's group if nothing is in it."""
        place = self.of(service)
        if place is not None:
            _remove(place)

    def close(self) -> None:
        """Leaves only groups in which something lives."""
        if self._base is not None:
            for place in self._services():
                _remove(place)
            _remove(self._base)

    def names(self) -> tuple[str, ...]:
        """The names of the services that have a group."""
        return tuple(place.name for place in self._services() if kernel.is_text(place.name))

    def _services(self) -> list[Path]:
        try:
            return [] if self._base is None else [Path(each) for each in os.scandir(self._base) if each.is_dir()]
        except OSError:
            return []


def _remove(place: Path) -> None:
    try:
        place.rmdir()
    except OSError:
        pass  # it is in use, or gone
