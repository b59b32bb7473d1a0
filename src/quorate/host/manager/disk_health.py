"""The manager's check of its node's disks. A disk that is frozen or has become read-only lowers the node's health.

The result is published in the node attribute `#health-disk`, as Pacemaker's health agents do. It is red for disks of
the system and of services that run here, and yellow for other disks. A second attribute names the mount points, from
which `core/scheduler/revisions/failed_disks` decides what moves.

A disk counts as frozen if it has had pending requests for `FROZEN_AFTER_NS` without completing any, or has been
suspended for that long. That is logged at once, and published after `FAILED_AFTER_NS`. The check does no disk I/O and
uses only the kernel's counters.

Source: Documentation/block/stat.rst and Documentation/ABI/stable/sysfs-block-device of Linux.
"""

from __future__ import annotations

import errno
import os
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path

import msgspec

from quorate.base import kernel
from quorate.base.optional_files import read_text_or_empty
from quorate.core import events
from quorate.host import clock
from quorate.host.event_loop.retries import start_thread_when_possible
from quorate.host.event_loop.timers import Loop
from quorate.model.ids import SECOND
from quorate.model.state import failed_disks
from quorate.model.storage.mounts import Mount, disk_mounts, mount_of

from .disk_space import DiskSpaceReporter
from .own_attributes import AttributePublisher

CHECK_INTERVAL_S = 10.0
# A disk that is merely busy may take this long. The kernel itself aborts a SCSI command after the same time.
FROZEN_AFTER_NS = 30 * SECOND
# A storage array's failover can stall a disk for minutes. A move meanwhile ends in a failed stop, and so in fencing.
FAILED_AFTER_NS = 300 * SECOND
SYSTEM_PATHS = ("/", "/usr", "/var", "/tmp")
_READS, _WRITES, _IN_FLIGHT, _DISCARDS, _FLUSHES = 0, 4, 8, 11, 15  # fields of a device's `stat`

LogCallback = Callable[[str, str, dict[str, str]], None]


class DiskProblem(msgspec.Struct, frozen=True, kw_only=True):
    """A problem with one disk."""

    mount_point: str = msgspec.field(name="place")
    condition: str = msgspec.field(name="what")  # "read-only", "frozen" or "suspended"; also the suffix of the log code
    is_needed: bool  # the system or a local service uses the disk
    other_mount_points: tuple[str, ...] = ()  # where the same disk is mounted too
    may_recover: bool = False  # it has stalled for less than `FAILED_AFTER_NS`


class DiskChecker:
    """Finds disks that are frozen or read-only.

    Call `check` repeatedly, because only several samples can show that a disk is frozen. `root` is the machine's root
    directory.
    """

    def __init__(self, needed_paths: Iterable[str], root: Path = Path("/")) -> None:
        self._needed_paths = (*SYSTEM_PATHS, *needed_paths)
        self._root = root
        self._mounts: list[Mount] = []  # as of the last check
        # device -> (completed requests, time since which there was no progress)
        self._progress: dict[str, tuple[int, int]] = {}

    def check(self, service_paths: Iterable[str], now: int) -> list[DiskProblem]:
        """Return the problems of this machine's disks. `service_paths` are the paths at which this node's services keep
        their data.
        """
        try:
            text = kernel.read_text(self._root / "proc/self/mountinfo")
        except OSError:
            return []
        self._mounts = mounts = list(disk_mounts(text, self._mounts))
        needed_sources = {
            containing_mount.source
            for path in (*self._needed_paths, *service_paths)
            if (containing_mount := mount_of(mounts, path)) is not None
        }
        by_disk = {mount.source: mount for mount in reversed(mounts)}  # each disk once, with its first mount
        devices = {source: self._device_number(mount) for source, mount in by_disk.items()}
        stalled_disks = {
            source: condition for source, device in devices.items() if (condition := self._stall_state(device, now))
        }
        for device in self._progress.keys() - set(devices.values()):
            del self._progress[device]
        return [
            DiskProblem(
                mount_point=mount.mount_point,
                condition=condition,
                is_needed=source in needed_sources,
                may_recover=source in stalled_disks and now - self._progress[devices[source]][1] < FAILED_AFTER_NS,
                other_mount_points=tuple(
                    other.mount_point for other in mounts if other.source == source and other is not mount
                ),
            )
            for source, mount in sorted(by_disk.items())
            if (
                condition := stalled_disks.get(source)
                or ("read-only" if self._has_file_system_failed(source, mounts) else "")
            )
        ]

    def _has_file_system_failed(self, source: str, mounts: list[Mount]) -> bool:
        return any(
            mount.has_failed or (mount.fs_type == "xfs" and _is_shut_down(mount.mount_point))
            for mount in mounts
            if mount.source == source
        )

    def _stall_state(self, device: str, now: int) -> str:
        """Return "frozen" or "suspended" for a disk that has stopped responding, and "" otherwise."""
        directory = self._root / "sys/dev/block" / device
        try:
            fields = [int(text) for text in kernel.read_text(directory / "stat").split()]
        except (OSError, ValueError):
            return ""
        is_suspended = read_text_or_empty(directory / "dm/suspended").strip() == "1"
        completed = sum(fields[index] for index in (_READS, _WRITES, _DISCARDS, _FLUSHES) if index < len(fields))
        last_progress = self._progress.get(device)
        if not (is_suspended or fields[_IN_FLIGHT]) or last_progress is None or last_progress[0] != completed:
            self._progress[device] = completed, now
            return ""
        return "" if now - last_progress[1] < FROZEN_AFTER_NS else "suspended" if is_suspended else "frozen"

    def _device_number(self, mount: Mount) -> str:
        """Return the device number of a mount, as "major:minor".

        Some file systems, such as Btrfs, report an anonymous device (major 0). The number of the source device is
        returned for those.
        """
        if not mount.device.startswith("0:"):
            return mount.device
        try:
            # /dev is in memory, so this cannot hang on a disk
            number = os.stat(self._root / mount.source.lstrip("/")).st_rdev
        except OSError:
            return mount.device
        return f"{os.major(number)}:{os.minor(number)}"


def _is_shut_down(mount_point: str) -> bool:
    """Return whether a file system has shut itself down. XFS does not show this state, and fails every call instead.

    The root of a mount is always in memory, so this does not wait for a disk.
    """
    try:
        os.stat(mount_point)
    except OSError as error:
        return error.errno == errno.EIO
    return False


class DiskHealthMonitor:
    """Watches this node's disks and reports their health.

    `service_mounts` returns the mount points of this node's services. `post` receives the updates of the node
    attribute, and `report` writes to the log.
    """

    def __init__(
        self,
        loop: Loop,
        disk_checker: DiskChecker,
        service_mounts: Callable[[], Mapping[str, tuple[str, ...]]],
        post: Callable[[events.Event], None],
        report: LogCallback,
        disk_space: DiskSpaceReporter | None = None,
    ) -> None:
        self._disk_space = disk_space
        self._loop, self._disk_checker, self._service_mounts, self._report = loop, disk_checker, service_mounts, report
        self._attribute = AttributePublisher(failed_disks.COLOUR_ATTRIBUTE, post)
        self._mounts_attribute = AttributePublisher(failed_disks.MOUNTS_ATTRIBUTE, post)
        self._has_seen_problem = False
        self._reported_problems: dict[str, str] = {}  # mount point -> its problem

    def start(self) -> None:
        self._loop.call_later(CHECK_INTERVAL_S, self._start_check)

    def forget(self) -> None:
        """Publish the attribute again with the next result. This is called after each membership change."""
        if self._has_seen_problem:  # Otherwise the colour can only be that of a health agent.
            self._attribute.forget()
            self._mounts_attribute.forget()

    def _start_check(self) -> None:
        service_paths = tuple(
            mount_point for mount_points in self._service_mounts().values() for mount_point in mount_points
        )
        start_thread_when_possible(self._loop, "disks", self._check_in_thread, service_paths)
        if self._disk_space is not None:
            self._disk_space.start_measurement(self._loop)

    def _check_in_thread(self, service_paths: tuple[str, ...]) -> None:
        problems = self._disk_checker.check(service_paths, clock.now())
        try:
            self._loop.call_soon_threadsafe(self.on_result, problems)
        except RuntimeError:
            return  # the event loop is closed

    def _publish(self, problems: list[DiskProblem]) -> None:
        """Publish both attributes in such an order that the colour never stands alone, as it would ban everything."""
        mounts = failed_disks.format_mounts(
            path for problem in problems for path in (problem.mount_point, *problem.other_mount_points)
        )
        if problems:
            self._has_seen_problem = True
            self._mounts_attribute.publish(mounts)
            self._attribute.publish(health_colour(problems))
        else:
            self._attribute.publish(None)
            self._mounts_attribute.publish(None)

    def on_result(self, problems: list[DiskProblem]) -> None:
        """Report the problems that a check has found, and schedule the next check. This runs in the event loop."""
        current_problems = {problem.mount_point: problem.condition for problem in problems}
        for mount_point, condition in current_problems.items():
            if self._reported_problems.get(mount_point) != condition:
                self._report("error", f"disk-{condition}", {"place": mount_point})
        for mount_point in self._reported_problems.keys() - current_problems.keys():
            self._report("notice", "disk-well", {"place": mount_point})
        self._reported_problems = current_problems
        self._publish([problem for problem in problems if not problem.may_recover])
        self._loop.call_later(CHECK_INTERVAL_S, self._start_check)


def health_colour(problems: Iterable[DiskProblem]) -> str | None:
    """Return the node's health colour for these problems. None means green, for which no attribute is set."""
    needed_flags = [problem.is_needed for problem in problems]
    return None if not needed_flags else "red" if any(needed_flags) else "yellow"
