"""Facts about the files that a slow process waits for: their locks, their file systems, and the block devices
underneath.

The sampler of slow operations uses this module. It never accesses such a file directly, because that access would hang
too.
"""

from __future__ import annotations

import os
from typing import Any, NamedTuple

from quorate.base import kernel

from . import tasks
from .tasks import DESCRIPTOR_CALLS, PATH_FIRST_CALLS, PATH_SECOND_CALLS

LINKS_MAX = 40  # Most symbolic links in a path, as in the kernel.
FULL_FILE_SYSTEMS_MAX = 3  # Most full file systems that are reported.
MOUNTS_MAX = 2000
_AT_FDCWD = -100
_UINT32_RANGE = 1 << 32


class MountEntry(NamedTuple):
    """One line of /proc/PID/mountinfo."""

    mount_id: str
    device: str  # Major and minor number, such as "8:1". A mount with major number 0 has no disk of its own.
    point: str
    type: str
    source: str


def read_mounts(pid: int) -> list[MountEntry]:
    """Return the mounts as a process sees them."""
    entries = []
    for line in kernel.split_lines(tasks.read_text(f"/proc/{pid}/mountinfo", 1024 * 1024))[:MOUNTS_MAX]:
        mount_part, _, source_part = line.partition(" - ")
        fields, source_fields = mount_part.split(" "), source_part.split(" ")
        if len(fields) > 4 and len(source_fields) > 1:
            entries.append(
                MountEntry(fields[0], fields[2], _unescape(fields[4]), source_fields[0], _unescape(source_fields[1]))
            )
    return entries


def _unescape(text: str) -> str:
    for code, character in (("\\040", " "), ("\\011", "\t"), ("\\012", "\n"), ("\\134", "\\")):
        text = text.replace(code, character)
    return text


def mount_of(path: str, known_mounts: list[MountEntry]) -> MountEntry | None:
    """Return the mount that contains a file, judging by the path alone. Of several mounts at one point, the last hides
    the others.
    """
    innermost_mount = None
    for mount in known_mounts:
        is_inside = path == mount.point or path.startswith(mount.point.rstrip("/") + "/")
        if is_inside and (innermost_mount is None or len(mount.point) >= len(innermost_mount.point)):
            innermost_mount = mount
    return innermost_mount


class PathResolver:
    """Follows the symbolic links in a path.

    `current_prefix` is the part of the path that is being looked up. If the lookup hangs, another thread can read it to
    see where.
    """

    def __init__(self, path: str) -> None:
        self.current_prefix = "/"
        self._remaining_parts = [part for part in path.split("/") if part][::-1]

    def resolve(self) -> str:
        current, links = "/", 0
        while self._remaining_parts:
            part = self._remaining_parts.pop()
            if part in (".", ".."):
                current = current if part == "." else os.path.dirname(current)
                continue
            self.current_prefix = os.path.join(current, part)
            try:
                target = kernel.decode_name(os.readlink(self.current_prefix))
            except OSError:
                current = self.current_prefix
                continue
            links += 1
            if links > LINKS_MAX:
                return self.current_prefix
            current = "/" if target.startswith("/") else current
            self._remaining_parts += [component for component in target.split("/") if component][::-1]
        self.current_prefix = current
        return current


def awaited_file(pid: int, sample: tasks.ThreadSample) -> tuple[str, str]:
    """Return the path and the mount ID of the file that a thread's system call works on.

    The mount ID is "" if only the path is known. Both are "" if the call has no file.
    """
    call, arguments = sample.call, sample.arguments
    if call in DESCRIPTOR_CALLS:
        return descriptor_file(pid, arguments[0] % _UINT32_RANGE)
    if call not in PATH_FIRST_CALLS and call not in PATH_SECOND_CALLS:
        return "", ""
    path = tasks.read_path(pid, arguments[call in PATH_SECOND_CALLS])
    if not path:
        return "", ""
    if not path.startswith("/"):
        directory = (
            arguments[0] % _UINT32_RANGE if call in PATH_SECOND_CALLS and call != "mount" else _AT_FDCWD % _UINT32_RANGE
        )
        base = tasks.read_link(
            f"/proc/{pid}/cwd" if directory == _AT_FDCWD % _UINT32_RANGE else f"/proc/{pid}/fd/{directory}"
        )
        path = os.path.join(base or "/", path)
    resolver = PathResolver(path)
    tasks.call_with_timeout(resolver.resolve, "")
    return resolver.current_prefix, ""


def descriptor_file(pid: int, fd: int) -> tuple[str, str]:
    """Return the path and the mount ID of an open file."""
    path = tasks.read_link(f"/proc/{pid}/fd/{fd}")
    lines = tasks.read_text(f"/proc/{pid}/fdinfo/{fd}").splitlines() if path.startswith("/") else []
    mount = next((line.split()[1] for line in lines if line.startswith("mnt_id:")), "")
    return path.removesuffix(" (deleted)"), mount


def file_system_facts(path: str, mount_id: str, known_mounts: list[MountEntry]) -> dict[str, Any] | None:
    """Return the facts about the file system of a path, or None if its mount is not found."""
    mount = (
        next((candidate for candidate in known_mounts if candidate.mount_id == mount_id), None)
        if mount_id
        else mount_of(path, known_mounts)
    )
    if mount is None:
        return None
    raw_device = (
        tasks.read_text(f"/sys/class/block/{os.path.basename(path)}/dev").strip() if mount.type == "devtmpfs" else ""
    )  # The path is a block device that is used without a file system.
    return {"point": mount.point, "type": mount.type, "source": mount.source, "device": raw_device or _disk_of(mount)}


def _disk_of(mount: MountEntry) -> str:
    """Return the device number of the disk behind a mount. Some file systems report a number that is not that of their
    disk.
    """
    if not mount.device.startswith("0:"):
        return mount.device
    if not mount.source.startswith("/dev/"):
        return ""
    name = os.path.basename(mount.source)
    if number := tasks.read_text(f"/sys/class/block/{name}/dev").strip():
        return number
    try:
        mapper_devices = [entry for entry in os.listdir("/sys/class/block") if entry.startswith("dm-")]
    except OSError:
        return ""
    return next(
        (
            tasks.read_text(f"/sys/class/block/{entry}/dev").strip()
            for entry in mapper_devices
            if tasks.read_text(f"/sys/class/block/{entry}/dm/name").strip() == name
        ),
        "",
    )


def completed_requests() -> dict[str, tuple[str, int]]:
    """Return, by device number, the name of each block device and the number of requests that it has completed since
    boot.
    """
    counters = {}
    for line in tasks.read_text("/proc/diskstats", 1024 * 1024).splitlines():
        fields = line.split()
        if len(fields) > 10:
            counts = [fields[3], fields[7], *fields[14:15], *fields[18:19]]  # reads, writes, discards, flushes
            counters[f"{fields[0]}:{fields[1]}"] = fields[2], sum(map(int, counts))
    return counters


def device_facts(
    device_number: str, counters_before: dict[str, tuple[str, int]], counters_after: dict[str, tuple[str, int]]
) -> dict[str, Any] | None:
    """Return the facts about a block device, given two results of `completed_requests`. Return None if the device is
    unknown.
    """
    if device_number not in counters_after:
        return None
    name, count = counters_after[device_number]
    mapper_name = tasks.read_text(f"/sys/dev/block/{device_number}/dm/name").strip()
    return {
        "name": f"/dev/mapper/{mapper_name}" if mapper_name else f"/dev/{name}",
        "completed": count - counters_before.get(device_number, (name, count))[1],
        "is_suspended": tasks.read_text(f"/sys/dev/block/{device_number}/dm/suspended").strip() == "1",
    }


def full_file_systems(pids: list[int]) -> list[str]:
    """Return the mount points of the full file systems on which one of these processes has an open file or its working
    directory.
    """
    full_points: list[str] = []
    checked_points: set[str] = set()
    for pid in pids:
        known_mounts = {entry.mount_id: entry for entry in read_mounts(pid)}
        try:
            descriptors = os.listdir(f"/proc/{pid}/fd")[: tasks.THREADS_MAX]
        except OSError:
            continue
        mount_ids = [descriptor_file(pid, int(number))[1] for number in descriptors]
        cwd_mount = mount_of(tasks.read_link(f"/proc/{pid}/cwd"), list(known_mounts.values()))
        for mount in [
            *(known_mounts[number] for number in mount_ids if number in known_mounts),
            *([cwd_mount] if cwd_mount else []),
        ]:
            if (
                mount.point not in checked_points
                and mount.device.split(":")[0] != ""
                and mount.type not in _PSEUDO_OR_READ_ONLY_TYPES
            ):
                checked_points.add(mount.point)
                if tasks.call_with_timeout(lambda point=mount.point: _is_full(point), False):  # type: ignore[misc]
                    full_points.append(mount.point)
    return full_points[:FULL_FILE_SYSTEMS_MAX]


_PSEUDO_OR_READ_ONLY_TYPES = frozenset(
    "proc sysfs cgroup cgroup2 devpts mqueue squashfs iso9660 erofs bpf tracefs debugfs securityfs pstore".split()
)


def _is_full(point: str) -> bool:
    try:
        usage = os.statvfs(point)
    except OSError:
        return False
    return usage.f_blocks > 0 and usage.f_bavail == 0 or usage.f_files > 0 and usage.f_favail == 0


# The rest of this file finds the holders of a file lock that a process is waiting for. `/proc/locks` names the process
# that took a `flock`, but that process may have exited while a program that it started still holds the lock. So the
# open files of other processes are searched, as far as time allows.


LOCK_SEARCH_S = 0.6
HOLDERS_MAX = 3
_BLOCKING_LOCK_COMMANDS = {7, 38}  # F_SETLKW and F_OFD_SETLKW, on all architectures that `tasks` supports.


def is_lock_wait(sample: tasks.ThreadSample) -> bool:
    return sample.call == "flock" or sample.call == "fcntl" and sample.arguments[1] in _BLOCKING_LOCK_COMMANDS


def lock_holders(pid: int, sample: tasks.ThreadSample) -> list[int]:
    """Return the processes that hold the lock that a thread is waiting for.

    The waiting process itself does not count, even if it has locked the file in another way.
    """
    fd = sample.arguments[0] % (1 << 32)
    path, kind = tasks.read_link(f"/proc/{pid}/fd/{fd}"), "FLOCK" if sample.call == "flock" else "POSIX"
    inode = next(
        (
            line.split()[1]
            for line in tasks.read_text(f"/proc/{pid}/fdinfo/{fd}").splitlines()
            if line.startswith("ino:")
        ),
        "",
    )
    if not path or not inode:
        return []
    listed_pids = [holder for holder in _listed_holders(inode) if holder != pid]
    holders: list[int] = []
    deadline = tasks.now_s() + LOCK_SEARCH_S
    for other_pid in dict.fromkeys((*listed_pids, *all_pids())):
        if tasks.now_s() > deadline or len(holders) == HOLDERS_MAX:
            break
        if other_pid not in (pid, os.getpid()) and _holds_lock(other_pid, path, inode, kind):
            holders.append(other_pid)
    return holders


def _listed_holders(inode: str) -> list[int]:
    """Return the PIDs that `/proc/locks` lists as holders of a lock on this inode."""
    lines = [line.split() for line in tasks.read_text("/proc/locks", 1024 * 1024).splitlines()]
    return [
        int(fields[4])
        for fields in lines
        if len(fields) > 5 and fields[1] != "->" and fields[5].endswith(f":{inode}") and int(fields[4]) > 0
    ]


def all_pids(limit: int = 200_000) -> list[int]:
    """Return all PIDs, the highest first: a process that holds a lock for a short job was probably started recently."""
    return sorted((int(entry) for entry in os.listdir("/proc") if entry.isdigit()), reverse=True)[:limit]


def _holds_lock(pid: int, path: str, inode: str, kind: str) -> bool:
    try:
        descriptors = os.listdir(f"/proc/{pid}/fd")
    except OSError:
        return False
    for descriptor in descriptors[:5000]:
        if tasks.read_link(f"/proc/{pid}/fd/{descriptor}") == path:
            lines = tasks.read_text(f"/proc/{pid}/fdinfo/{descriptor}").splitlines()
            locks = [line.split() for line in lines if line.startswith("lock:")]
            if any(
                fields[2] in (kind, "OFDLCK") and fields[-3].endswith(f":{inode}")
                for fields in locks
                if len(fields) > 6
            ):
                return True
    return False
