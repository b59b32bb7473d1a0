"""Finds the recordings that `quorate replay` and similar commands read, and aligns those of several nodes in time.

A recording is a log of all inputs of a node's manager. It is split into files (*segments*), and each begins with a
checkpoint of the manager's state. A *report* is a directory or an archive of diagnostic data, like that of crm_report.

Recordings can be in a report, in a node's state directory, or in any directory of recording files. A report may come
from an untrusted source, so an archive is never extracted. It is only read, within size limits.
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
from quorate.model.state.recording import DIRECTORY, FILE_NAME, RecordingError, RecordingHeader, decode_recording
from quorate.tools.failure import CommandFailed, Exit

FILE_BYTES_MAX = 128 * 1024 * 1024
FILES_MAX = 10_000  # in an archive
UNPACKED_BYTES_MAX = 16 * 1024 * 1024 * 1024  # the total size of an archive's contents
LOADED_BYTES_MAX = 1024 * 1024 * 1024  # the total size of the recordings kept in memory


class RecordingSegment(msgspec.Struct, frozen=True):
    """One file of a recording."""

    name: str
    data: bytes
    header: RecordingHeader  # the node, the start time and the manager's checkpoint


class FoundRecordings(msgspec.Struct):
    """The recordings that were found."""

    # the segments of each node, in chronological order
    segments_by_node: dict[str, list[RecordingSegment]] = msgspec.field(default_factory=dict)
    problems: list[str] = msgspec.field(default_factory=list)  # files that cannot be used, with the reason

    def add(self, name: str, data: bytes) -> None:
        try:
            header, _ = decode_recording(data)
        except RecordingError as error:
            self.problems.append(f"{name}: {error}")
            return
        self.segments_by_node.setdefault(header.node, []).append(RecordingSegment(name, data, header))

    def sort(self) -> None:
        for segments in self.segments_by_node.values():
            segments.sort(key=lambda segment: (segment.header.wall_ns, segment.name))


def find_recordings(path: Path) -> FoundRecordings:
    """Find the recordings in a report or a directory. Raises CommandFailed, with the first reason, if there is none."""
    recordings = FoundRecordings()
    try:
        if path.is_dir():
            _scan_directory(path, recordings)
        else:
            _scan_archive(path, recordings)
    except (tarfile.TarError, lzma.LZMAError, zlib.error) as error:
        raise CommandFailed(Exit.DATAERR, f"{path} is neither a report nor a directory: {error}") from None
    except FileNotFoundError:
        detail = "a node records while quorate runs on it. Name a report or a directory that has recordings"
        raise CommandFailed(Exit.NOINPUT, f"{path}: No such file or directory; {detail}") from None
    except (OSError, EOFError) as error:
        raise CommandFailed(Exit.NOINPUT, f"{path}: {getattr(error, 'strerror', None) or error}") from None
    if not recordings.segments_by_node:
        detail = f" that can be read: {recordings.problems[0]}" if recordings.problems else ""
        raise CommandFailed(Exit.NOINPUT, f"{path} holds no recording{detail}")
    recordings.sort()
    return recordings


def _scan_directory(path: Path, recordings: FoundRecordings) -> None:
    for pattern in ("*.rec", f"{DIRECTORY}/*.rec", f"*/{DIRECTORY}/*.rec"):
        for file in sorted(path.glob(pattern)):
            if file.is_file():  # opening a pipe would block
                with open(file, "rb") as opened_file:
                    recordings.add(str(file.relative_to(path)), opened_file.read(FILE_BYTES_MAX))


def _scan_archive(path: Path, recordings: FoundRecordings) -> None:
    with tarfile.open(path, "r|*") as archive:
        unpacked_bytes = loaded_bytes = 0
        for number, entry in enumerate(archive):
            unpacked_bytes += entry.size
            if number >= FILES_MAX or unpacked_bytes > UNPACKED_BYTES_MAX or loaded_bytes > LOADED_BYTES_MAX:
                recordings.problems.append(f"{path} is too large: the entries after {entry.name} were not read")
                return
            parts = entry.name.split("/")
            if entry.isreg() and parts[-2:-1] == [DIRECTORY] and FILE_NAME.fullmatch(parts[-1]):
                file = archive.extractfile(entry)
                assert file is not None
                data = file.read(FILE_BYTES_MAX)
                loaded_bytes += len(data)
                recordings.add("/".join(parts[-3:]), data)


# Align the recordings of several nodes although their clocks differ. All nodes receive the cluster's messages in the
# same order, and each message at about the same time. A message that two nodes have recorded therefore gives the offset
# between their clocks. If there is no such message, the clocks are trusted.


SEARCHED_SEGMENTS_MAX = 4  # how many of a node's segments nearest to the moment are searched
DeliveryTimes = Mapping[tuple[ViewId, int, int], int]
"""The time at which a node received each cluster message, by its own clock."""


def segment_at(segments: Sequence[RecordingSegment], at_ns: int) -> RecordingSegment | None:
    """Return the last segment that begins at or before that moment, or None."""
    return next((segment for segment in reversed(segments) if segment.header.wall_ns <= at_ns), None)


def timed_events(segment: RecordingSegment) -> Iterator[tuple[int, moments.RecordedEvent]]:
    """Yield the events of a segment, each with its time by the node's clock. Stop at the first corruption."""
    header = segment.header
    try:
        for frame in decode_recording(segment.data)[1]:
            for recorded_event in moments.decode_events(frame):
                yield header.wall_ns + recorded_event.at - header.boottime_ns, recorded_event
    except (RecordingError, moments.RecordedEventError):
        return


def end_time_ns(segment: RecordingSegment) -> int:
    """Return the time of a segment's last event, by the node's clock."""
    return max((at for at, _ in timed_events(segment)), default=segment.header.wall_ns)


def begins_with_start(segment: RecordingSegment) -> bool:
    """Return whether the manager had just started, so that it has recorded nothing since the previous segment ended."""
    kinds = (event.kind for _, event in timed_events(segment) if event.kind != moments.recorded_kind(ev.WallClock))
    return next(kinds, None) == moments.recorded_kind(ev.ManagerStarted)


def delivery_times(segment: RecordingSegment) -> DeliveryTimes:
    """Return when each cluster message in the segment was delivered, by (membership id, sender, checksum)."""
    times: dict[tuple[ViewId, int, int], int] = {}
    for at, recorded_event in timed_events(segment):
        try:
            event = (
                moments.unpack_event(recorded_event)
                if recorded_event.kind == moments.recorded_kind(ev.FromEngine)
                else None
            )
        except moments.RecordedEventError:
            return times
        if isinstance(event, ev.FromEngine) and isinstance(event.event, group.MessageDelivered):
            times[event.event.view, event.event.sender, zlib.crc32(event.event.payload)] = at
    return times


def clock_offset_ns(reference_times: DeliveryTimes, segments: Sequence[RecordingSegment], at_ns: int) -> int:
    """Return how far the clock of the node that recorded `segments` is ahead of the reference node's clock.

    The offset is taken from the message nearest to `at_ns` that both nodes have recorded.
    """
    for segment in sorted(segments, key=lambda segment: abs(segment.header.wall_ns - at_ns))[:SEARCHED_SEGMENTS_MAX]:
        other_times = delivery_times(segment)
        if common_keys := reference_times.keys() & other_times.keys():
            nearest_key = min(common_keys, key=lambda key: (abs(reference_times[key] - at_ns), key))
            return other_times[nearest_key] - reference_times[nearest_key]
    return 0
