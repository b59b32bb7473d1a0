"""Finds recordings of the managers' inputs, and aligns those of several nodes in time.

Recordings can be in a report (a directory or an archive), in a node's state directory, or in any directory of recording
files.

A report may come from an untrusted source, so an archive is never extracted. It is only read, within size limits.
"""

from __future__ import annotations

import lzma
import tarfile
import zlib
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

import msgspec

from quorate.core import events as ev
from quorate.core.recording import moments
from quorate.model.engine import group
from quorate.model.ids import ViewId
from quorate.model.state.recording import DIRECTORY, FILE_NAME, Opening, RecordingError, opened
from quorate.tools.failure import CommandFailed, Exit

FILE_BYTES_MAX = 128 * 1024 * 1024
FILES_MAX = 10_000  # in an archive
UNPACKED_MAX = 16 * 1024 * 1024 * 1024  # the total size of an archive's contents
HELD_MAX = 1024 * 1024 * 1024  # the total size of the recordings kept in memory


class Film(msgspec.Struct, frozen=True):
    """One file of a recording."""

    name: str
    data: bytes
    opening: Opening


class FoundRecordings(msgspec.Struct):
    """The recordings that were found."""

    # the segments of each node, in chronological order
    films: dict[str, list[Film]] = msgspec.field(default_factory=dict)
    problems: list[str] = msgspec.field(default_factory=list)  # files that cannot be used, with the reason

    def add(self, name: str, data: bytes) -> None:
        try:
            opening, _ = opened(data)
        except RecordingError as error:
            self.problems.append(f"{name}: {error}")
            return
        self.films.setdefault(opening.node, []).append(Film(name, data, opening))


def find(path: Path) -> FoundRecordings:
    """Find the recordings in a report or a directory. Raises CommandFailed, with the first reason, if there is none."""
    found = FoundRecordings()
    try:
        if path.is_dir():
            _in_directory(path, found)
        else:
            _in_archive(path, found)
    except (tarfile.TarError, lzma.LZMAError, zlib.error) as error:
        raise CommandFailed(Exit.DATAERR, f"{path} is neither a report nor a directory: {error}") from None
    except FileNotFoundError:
        why = "a node records while quorate runs on it. Name a report or a directory that has recordings"
        raise CommandFailed(Exit.NOINPUT, f"{path}: No such file or directory; {why}") from None
    except (OSError, EOFError) as error:
        raise CommandFailed(Exit.NOINPUT, f"{path}: {getattr(error, 'strerror', None) or error}") from None
    if not found.films:
        why = f" that can be read: {found.problems[0]}" if found.problems else ""
        raise CommandFailed(Exit.NOINPUT, f"{path} holds no recording{why}")
    for films in found.films.values():
        films.sort(key=lambda film: (film.opening.wall_ns, film.name))
    return found


def _in_directory(path: Path, found: FoundRecordings) -> None:
    for pattern in ("*.rec", f"{DIRECTORY}/*.rec", f"*/{DIRECTORY}/*.rec"):
        for file in sorted(path.glob(pattern)):
            if file.is_file():  # opening a pipe would block
                with open(file, "rb") as opened_file:
                    found.add(str(file.relative_to(path)), opened_file.read(FILE_BYTES_MAX))


def _in_archive(path: Path, found: FoundRecordings) -> None:
    with tarfile.open(path, "r|*") as archive:
        unpacked = held = 0
        for number, entry in enumerate(archive):
            unpacked += entry.size
            if number >= FILES_MAX or unpacked > UNPACKED_MAX or held > HELD_MAX:
                found.problems.append(f"{path} is too large: what stands behind {entry.name} in it was not read")
                return
            parts = entry.name.split("/")
            if entry.isreg() and parts[-2:-1] == [DIRECTORY] and FILE_NAME.fullmatch(parts[-1]):
                file = archive.extractfile(entry)
                assert file is not None
                data = file.read(FILE_BYTES_MAX)
                held += len(data)
                found.add("/".join(parts[-3:]), data)


# Align the recordings of several nodes although their clocks differ. All nodes receive the cluster's messages in the
# same order, and each message at about the same time. A message that two nodes have recorded therefore gives the offset
# between their clocks. If there is no such message, the clocks are trusted.


LOOKED_THROUGH = 4  # how many of a node's segments nearest to the moment are searched
Heard = Mapping[tuple[ViewId, int, int], int]
"""Messages of the cluster, and when a node heard them by its clock."""


def covering(films: Sequence[Film], at_ns: int) -> Film | None:
    """Return the last segment that begins at or before that moment, or None."""
    return next((film for film in reversed(films) if film.opening.wall_ns <= at_ns), None)


def moments_of(film: Film) -> Iterator[tuple[int, moments.RecordedEvent]]:
    """Yield the events of a segment, each with its time by the node's clock. Stop at the first corruption."""
    start = film.opening
    try:
        for frame in opened(film.data)[1]:
            for moment in moments.decode(frame):
                yield start.wall_ns + moment.at - start.at, moment
    except (RecordingError, moments.MomentError):
        return


def ends_ns(film: Film) -> int:
    """Return the time of a segment's last event, by the node's clock."""
    return max((at for at, _ in moments_of(film)), default=film.opening.wall_ns)


def messages(film: Film) -> Heard:
    """Return when each cluster message in the segment was delivered, by (view, sender, checksum)."""
    found: dict[tuple[ViewId, int, int], int] = {}
    for at, moment in moments_of(film):
        try:
            event = moments.event_of(moment) if moment.kind == moments.kind_of(ev.FromEngine) else None
        except moments.MomentError:
            return found
        if isinstance(event, ev.FromEngine) and isinstance(event.event, group.Delivered):
            found[event.event.view, event.event.sender, zlib.crc32(event.event.payload)] = at
    return found


def ahead_ns(heard: Heard, films: Sequence[Film], at_ns: int) -> int:
    """Return how far the clock of the node that recorded `segments` is ahead of the clock of `reference`.

    The offset is taken from the common message that is nearest to `at_ns`.
    """
    for film in sorted(films, key=lambda film: abs(film.opening.wall_ns - at_ns))[:LOOKED_THROUGH]:
        other = messages(film)
        if common := heard.keys() & other.keys():
            nearest = min(common, key=lambda key: (abs(heard[key] - at_ns), key))
            return other[nearest] - heard[nearest]
    return 0
