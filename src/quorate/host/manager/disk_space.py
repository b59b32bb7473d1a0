"""Warns before a file system that the cluster has mounted on this node is full.

The measurement starts with the periodic check in `disk_health`, and its result is a private attribute, so it causes
neither a wake-up nor a transition. Only file systems that answer `statvfs` from memory are measured: a call that hangs
on a file server would keep the mount busy, and its stop would fail.
"""

from __future__ import annotations

import contextlib
import math
import os
import threading
from collections.abc import Callable, Iterable, Mapping

from quorate.base.shortages import try_start_thread
from quorate.core import events
from quorate.host.event_loop.timers import Loop
from quorate.host.slowness.files import read_mounts
from quorate.model.cib.file_systems import writable_directory
from quorate.model.entries import ActionRequest
from quorate.model.state import full_file_systems
from quorate.model.state.full_file_systems import FileSystemUsage
from quorate.model.words import in_words

from .own_attributes import AttributePublisher

WARNING_PERCENT = 90
STEP_PERCENT = 3  # A smaller change is not published, unless it fills the file system.
_LOCAL_TYPES = frozenset({"ext2", "ext3", "ext4", "xfs", "btrfs", "f2fs", "zfs", "tmpfs"})


def measure_file_systems(directories: Mapping[str, str]) -> list[FileSystemUsage]:
    """Return the usage of those resources' directories that are mounted."""
    types = {mount.point: mount.type for mount in read_mounts(os.getpid())} if directories else {}
    usages = []
    for resource, directory in directories.items():
        if types.get(directory) in _LOCAL_TYPES:
            with contextlib.suppress(OSError):  # `disk_health` reports a file system that has failed.
                usages.append(compute_usage(resource, directory, os.statvfs(directory)))
    return usages


def compute_usage(resource: str, mount_point: str, counts: os.statvfs_result) -> FileSystemUsage:
    """Return the usage as `df` computes it, which is without the blocks that are reserved for root."""
    used_blocks = counts.f_blocks - counts.f_bfree
    space = math.ceil(100 * used_blocks / max(1, used_blocks + counts.f_bavail))
    inodes = math.ceil(100 * (counts.f_files - counts.f_favail) / max(1, counts.f_files))
    return FileSystemUsage(
        resource=resource, mount_point=mount_point, percent=max(space, inodes), counts_inodes=inodes > space
    )


class DiskSpaceReporter:
    """Publishes and logs the file systems that are nearly full. `list_active` returns this node's resources."""

    def __init__(
        self,
        node: str,
        list_active: Callable[[], Iterable[ActionRequest]],
        post: Callable[[events.Event], None],
        report: Callable[[str, str, dict[str, str]], None],
    ) -> None:
        self._node, self._list_active, self._report = node, list_active, report
        self._attribute = AttributePublisher(full_file_systems.ATTRIBUTE, post, private=True)
        self._warnings: dict[str, FileSystemUsage] = {}  # by resource
        self._has_warned = False
        self._thread: threading.Thread | None = None

    def start_measurement(self, loop: Loop) -> None:
        """Measure in a thread of its own, so that a file system that hangs does not hide a failed disk."""

        def measure() -> None:
            usages = measure_file_systems(directories)
            with contextlib.suppress(RuntimeError):  # The event loop is closed.
                loop.call_soon_threadsafe(self.on_measured, usages)

        if not (directories := self._list_directories()):
            self.on_measured(())
        elif self._thread is None or not self._thread.is_alive():
            self._thread = try_start_thread("disk-space", measure)

    def _list_directories(self) -> dict[str, str]:
        return {
            request.resource: directory
            for request in self._list_active()
            if (directory := writable_directory(request.agent, request.parameters))
        }

    def forget(self) -> None:
        if self._has_warned:
            self._attribute.forget()

    def on_measured(self, usages: Iterable[FileSystemUsage]) -> None:
        previous_warnings, self._warnings = self._warnings, {}
        for usage in usages:
            previous = previous_warnings.get(usage.resource)
            has_filled = usage.percent == 100 and (previous is None or previous.percent < 100)
            if previous is not None and abs(usage.percent - previous.percent) < STEP_PERCENT and not has_filled:
                self._warnings[usage.resource] = previous
            elif usage.percent >= WARNING_PERCENT:
                self._warnings[usage.resource], self._has_warned = usage, True
                if previous is None or has_filled:
                    self._log("error" if has_filled else "warning", "file-system-full", usage)
            elif previous is not None:
                self._log("notice", "file-system-freed", usage)
        self._attribute.publish(full_file_systems.format_attribute(self._warnings.values()))

    def _log(self, severity: str, code: str, usage: FileSystemUsage) -> None:
        self._report(severity, code, {"text": in_words(usage.describe(self._node)), "resource": usage.resource})
