"""Parse the kernel's list of disk-backed mounts, and detect file systems that an error has made read-only.

A mount and its file system each have a read-only flag. There are three cases to tell apart:

- An administrator's `mount -o remount,ro` sets the flags of that mount and of its file system. Other mounts of the file
  system keep their own flags.
- After a disk error, only the file system is read-only, and the mounts still say `rw`.
- A mount may be read-only for a reason of its own, as that of a snapshot is. It is then called *independently*
  read-only.

A single reading of the list cannot always tell the last case from an administrator's remount, so the previous reading
is used too.

Source: proc_pid_mountinfo(5); fs/ext4/super.c and fs/btrfs/super.c of Linux, for what they show after an error.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

import msgspec

_ALWAYS_READ_ONLY = frozenset({"iso9660", "udf", "squashfs", "erofs", "cramfs", "romfs"})
_ERROR_OPTIONS = frozenset({"emergency_ro", "shutdown"})
_OCTAL_ESCAPES = (("\\040", " "), ("\\011", "\t"), ("\\012", "\n"), ("\\134", "\\"))


class Mount(msgspec.Struct, frozen=True, kw_only=True):
    """A mounted file system."""

    mount_id: str  # The kernel's mount ID, which is valid while it is mounted.
    mount_point: str
    device: str  # The device numbers, as in `/sys/dev/block`. Those of btrfs and a few others are not real.
    fs_type: str
    source: str
    has_failed: bool  # An error has made its file system read-only.
    # The mount became read-only before its file system did, or it was mounted when the file system was already
    # read-only.
    is_independently_read_only: bool


def disk_mounts(mountinfo: str, previous_mounts: Iterable[Mount] = ()) -> Iterator[Mount]:
    """Yield the mounts of disks in the order in which they were mounted; a later one may hide an earlier one at the
    same mount point.

    `previous_mounts` is the result of the previous call.
    """
    by_source: dict[str, list[_MountinfoLine]] = {}
    lines = list(_parse_lines(mountinfo))
    for line in lines:
        by_source.setdefault(line.source, []).append(line)
    previous_by_id = {mount.mount_id: mount for mount in previous_mounts}
    independent_ids = _independently_read_only_ids(lines, previous_by_id)
    failed_sources = {source for source, mounts in by_source.items() if _has_failed(mounts, independent_ids)}
    for line in lines:
        yield Mount(
            mount_id=line.mount_id,
            mount_point=_unescape(line.fields[4]),
            device=line.fields[2],
            fs_type=line.fs_type,
            source=_unescape(line.source),
            has_failed=line.source in failed_sources,
            is_independently_read_only=line.mount_id in independent_ids,
        )


class _MountinfoLine(NamedTuple):
    """A line of mountinfo."""

    fields: list[str]  # The fields before the dash.
    fs_type: str
    source: str
    super_options: list[str]  # The options of the file system itself.

    @property
    def mount_id(self) -> str:
        return self.fields[0]

    @property
    def is_read_only(self) -> bool:
        """Return whether this mount is read-only, regardless of its file system."""
        return "ro" in self.fields[5].split(",")


def _parse_lines(mountinfo: str) -> Iterator[_MountinfoLine]:
    for line in mountinfo.split("\n"):  # A mount point may contain other line-ending characters.
        mount_text, _, fs_text = line.partition(" - ")
        fields, fs_fields = mount_text.split(" "), fs_text.split(" ")
        if len(fields) < 6 or len(fs_fields) < 3 or not fs_fields[1].startswith("/dev/"):
            continue
        if fs_fields[0] in _ALWAYS_READ_ONLY or fs_fields[0].startswith("fuse"):
            continue
        yield _MountinfoLine(fields, fs_fields[0], fs_fields[1], fs_fields[2].split(","))


def _independently_read_only_ids(lines: Iterable[_MountinfoLine], previous: Mapping[str, Mount]) -> set[str]:
    """Return the IDs of the mounts that are read-only for a reason of their own, and not because their file system is."""
    sources = {mount.source for mount in previous.values()}

    def is_independent(line: _MountinfoLine) -> bool:
        if "ro" not in line.super_options:
            return True
        return (
            previous[line.mount_id].is_independently_read_only
            if line.mount_id in previous
            else _unescape(line.source) in sources
        )

    return {entry.mount_id for entry in lines if entry.is_read_only and is_independent(entry)}


def _has_failed(mounts: Sequence[_MountinfoLine], independent_ids: Container[str]) -> bool:
    """Return whether an error has broken a file system, or made it read-only.

    `mounts` are all mounts of one file system. A read-only file system with a writable mount indicates an error. The
    exception is an administrator's remount, which is recognized by the read-only mount that it leaves.

    Two kinds of read-only mounts are no evidence of such a remount: those in `independent_ids`, and bind mounts of a
    subdirectory of a writable mount, as containers use them.
    """
    if any(not _ERROR_OPTIONS.isdisjoint(mount.super_options) for mount in mounts):
        return True
    if not any("ro" in mount.super_options for mount in mounts):
        return False
    # Field 3 is the directory of the file system that is mounted.
    writable_roots = {mount.fields[3] for mount in mounts if not mount.is_read_only}
    read_only_roots = {
        mount.fields[3] for mount in mounts if mount.is_read_only and mount.mount_id not in independent_ids
    }
    return bool(writable_roots) and all(
        any(_is_below(read_only_root, writable_root) for writable_root in writable_roots)
        for read_only_root in read_only_roots
    )


def mount_of(mounts: list[Mount], path: str) -> Mount | None:
    """Return the mount that contains a path."""
    candidates = [mount for mount in mounts if path == mount.mount_point or _is_below(path, mount.mount_point)]
    return max(enumerate(candidates), key=lambda pair: (len(pair[1].mount_point), pair[0]))[1] if candidates else None


def _is_below(path: str, directory: str) -> bool:
    return path != directory and path.startswith(directory.rstrip("/") + "/")


def _unescape(text: str) -> str:
    """Unescape a field of mountinfo. The kernel writes spaces and some other characters in octal."""
    for code, character in _OCTAL_ESCAPES:
        text = text.replace(code, character)
    return text
