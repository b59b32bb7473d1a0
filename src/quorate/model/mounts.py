"""File systems on disks of this machine, as the kernel lists them, and whether an error has made one read-only.

An administrator's `mount -o remount,ro` makes the mount and its file system read-only, and leaves other mounts of that file system as they
are. After an error of the disk, only the file system is read-only: the mounts still say `rw`. A mount may also be read-only for a
reason of its own, as that of a snapshot. One look cannot always tell this from an administrator's remount; two can.
Source: proc_pid_mountinfo(5); fs/ext4/super.c and fs/btrfs/super.c of Linux, what they show after an error.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

import msgspec

_ALWAYS_READ_ONLY = frozenset({"iso9660", "udf", "squashfs", "erofs", "cramfs", "romfs"})
_BROKEN = frozenset({"emergency_ro", "shutdown"})
_ESCAPED = (("\\040", " "), ("\\011", "\t"), ("\\012", "\n"), ("\\134", "\\"))


class Mount(msgspec.Struct, frozen=True, kw_only=True):
    """A mounted file system. `number`: the kernel's, for as long as it is mounted. `device`: its numbers, as in `/sys/dev/block`; those of
    btrfs and a few others are none. `has_failed`: an error has made its file system read-only. `has_own_reason`: the mount was read-only
    before its file system, or has come after that."""

    number: str
    place: str
    device: str
    kind: str
    source: str
    has_failed: bool
    has_own_reason: bool


def on_disks(mountinfo: str, before: Iterable[Mount] = ()) -> Iterator[Mount]:
    """The mounts of disks, in the order in which they were mounted: what is mounted later may hide an earlier one of the same place.
    `before`: from the last look."""
    by_source: dict[str, list[_Line]] = {}
    found = list(_lines(mountinfo))
    for each in found:
        by_source.setdefault(each.source, []).append(each)
    known = {each.number: each for each in before}
    apart = _with_own_reason(found, known)
    failed = {source for source, mounts in by_source.items() if _has_failed(mounts, apart)}
    for each in found:
        yield Mount(
            number=each.number,
            place=_plain(each.fields[4]),
            device=each.fields[2],
            kind=each.kind,
            source=_plain(each.source),
            has_failed=each.source in failed,
            has_own_reason=each.number in apart,
        )


class _Line(NamedTuple):
    """A line of mountinfo. `fields`: before the dash."""

    fields: list[str]
    kind: str
    source: str
    says: list[str]

    @property
    def number(self) -> str:
        return self.fields[0]

    @property
    def is_read_only(self) -> bool:
        """Whether this mount is read-only, whatever its file system is."""
        return "ro" in self.fields[5].split(",")


def _lines(mountinfo: str) -> Iterator[_Line]:
    for line in mountinfo.split("\n"):  # a mount point may contain other line ends
        before, _, behind = line.partition(" - ")
        fields, last = before.split(" "), behind.split(" ")
        if len(fields) < 6 or len(last) < 3 or not last[1].startswith("/dev/"):
            continue
        if last[0] in _ALWAYS_READ_ONLY or last[0].startswith("fuse"):
            continue
        yield _Line(fields, last[0], last[1], last[2].split(","))


def _with_own_reason(found: Iterable[_Line], known: Mapping[str, Mount]) -> set[str]:
    sources = {each.source for each in known.values()}

    def has_it(line: _Line) -> bool:
        if "ro" not in line.says:
            return True
        return known[line.number].has_own_reason if line.number in known else _plain(line.source) in sources

    return {each.number for each in found if each.is_read_only and has_it(each)}


def _has_failed(mounts: Sequence[_Line], apart: Container[str]) -> bool:
    """Whether an error has broken a file system, or made it read-only. `mounts`: all of one file system. `apart`: those that are read-only
    for a reason of their own. In the first look none is known. But a directory that is mounted read-only beside the whole, as for a
    container, never shows that an administrator wanted the whole so."""
    if any(not _BROKEN.isdisjoint(each.says) for each in mounts):
        return True
    if not any("ro" in each.says for each in mounts):
        return False
    writable = {each.fields[3] for each in mounts if not each.is_read_only}
    closed = {each.fields[3] for each in mounts if each.is_read_only and each.number not in apart}
    return bool(writable) and all(any(_is_below(part, top) for top in writable) for part in closed)


def holding(mounts: list[Mount], path: str) -> Mount | None:
    """The file system that a path is on."""
    found = [each for each in mounts if path == each.place or _is_below(path, each.place)]
    return max(enumerate(found), key=lambda pair: (len(pair[1].place), pair[0]))[1] if found else None


def _is_below(path: str, place: str) -> bool:
    return path != place and path.startswith(place.rstrip("/") + "/")


def _plain(text: str) -> str:
    """A field of mountinfo without its escapes. The kernel writes blanks and some others in octal."""
    for code, character in _ESCAPED:
        text = text.replace(code, character)
    return text
