"""Parse the kernel's list of disk-backed mounts, and detect file systems that an error has made read-only.

An administrator's `mount -o remount,ro` makes the mount and its file system read-only, and leaves other mounts of that
file system unchanged. After a disk error, only the file system is read-only, and the mounts still say `rw`. A mount may
also be read-only for a reason of its own, as that of a snapshot is. One sample cannot always distinguish this from an
administrator's remount, but two can.

Source: proc_pid_mountinfo(5); fs/ext4/super.c and fs/btrfs/super.c of Linux, for what they show after an error.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

import msgspec

_ALWAYS_READ_ONLY = frozenset({"iso9660", "udf", "squashfs", "erofs", "cramfs", "romfs"})
_BROKEN = frozenset({"emergency_ro", "shutdown"})
_ESCAPED = (("\\040", " "), ("\\011", "\t"), ("\\012", "\n"), ("\\134", "\\"))


class Mount(msgspec.Struct, frozen=True, kw_only=True):
    """A mounted file system."""

    number: str  # The kernel's mount ID, which is valid while it is mounted.
    place: str
    device: str  # The device numbers, as in `/sys/dev/block`. Those of btrfs and a few others are not real.
    kind: str
    source: str
    has_failed: bool  # An error has made its file system read-only.
    has_own_reason: bool  # The mount was read-only before its file system was, or was mounted after that.


def on_disks(mountinfo: str, before: Iterable[Mount] = ()) -> Iterator[Mount]:
    """Yield the mounts of disks in the order in which they were mounted; a later one may hide an earlier one at the
    same mount point.

    `previous_mounts` is the result of the previous call.
    """
    by_source: dict[str, list[_Line]] = {}
    lines = list(_lines(mountinfo))
    for line in lines:
        by_source.setdefault(line.source, []).append(line)
    previous = {mount.number: mount for mount in before}
    own_reason_ids = _with_own_reason(lines, previous)
    failed = {source for source, mounts in by_source.items() if _has_failed(mounts, own_reason_ids)}
    for line in lines:
        yield Mount(
            number=line.number,
            place=_unescape(line.fields[4]),
            device=line.fields[2],
            kind=line.kind,
            source=_unescape(line.source),
            has_failed=line.source in failed,
            has_own_reason=line.number in own_reason_ids,
        )


class _Line(NamedTuple):
    """A line of mountinfo."""

    fields: list[str]  # The fields before the dash.
    kind: str
    source: str
    super_options: list[str]  # The options of the file system itself.

    @property
    def number(self) -> str:
        return self.fields[0]

    @property
    def is_read_only(self) -> bool:
        """Return whether this mount is read-only, regardless of its file system."""
        return "ro" in self.fields[5].split(",")


def _lines(mountinfo: str) -> Iterator[_Line]:
    for line in mountinfo.split("\n"):  # A mount point may contain other line-ending characters.
        before, _, after = line.partition(" - ")
        fields, last = before.split(" "), after.split(" ")
        if len(fields) < 6 or len(last) < 3 or not last[1].startswith("/dev/"):
            continue
        if last[0] in _ALWAYS_READ_ONLY or last[0].startswith("fuse"):
            continue
        yield _Line(fields, last[0], last[1], last[2].split(","))


def _with_own_reason(lines: Iterable[_Line], previous: Mapping[str, Mount]) -> set[str]:
    """Return the IDs of the mounts that are read-only for a reason of their own, and not because their file system is.
    """
    sources = {mount.source for mount in previous.values()}

    def has_own_reason(line: _Line) -> bool:
        if "ro" not in line.super_options:
            return True
        return previous[line.number].has_own_reason if line.number in previous else _unescape(line.source) in sources

    return {entry.number for entry in lines if entry.is_read_only and has_own_reason(entry)}


def _has_failed(mounts: Sequence[_Line], own_reason_ids: Container[str]) -> bool:
    """Return whether an error has broken a file system, or made it read-only.

    `mounts` are all mounts of one file system. `independent_ids` are those that are read-only for a reason of their
    own; in the first sample none is known. A subdirectory that is mounted read-only beside the whole file system, as
    for a container, is never taken as a sign that an administrator made the file system read-only.
    """
    if any(not _BROKEN.isdisjoint(mount.super_options) for mount in mounts):
        return True
    if not any("ro" in mount.super_options for mount in mounts):
        return False
    writable = {mount.fields[3] for mount in mounts if not mount.is_read_only}
    read_only = {mount.fields[3] for mount in mounts if mount.is_read_only and mount.number not in own_reason_ids}
    return bool(writable) and all(any(_is_below(part, top) for top in writable) for part in read_only)


def mount_of(mounts: list[Mount], path: str) -> Mount | None:
    """Return the mount that contains a path."""
    candidates = [mount for mount in mounts if path == mount.place or _is_below(path, mount.place)]
    return max(enumerate(candidates), key=lambda pair: (len(pair[1].place), pair[0]))[1] if candidates else None


def _is_below(path: str, directory: str) -> bool:
    return path != directory and path.startswith(directory.rstrip("/") + "/")


def _unescape(text: str) -> str:
    """Unescape a field of mountinfo. The kernel writes spaces and some other characters in octal."""
    for code, character in _ESCAPED:
        text = text.replace(code, character)
    return text
