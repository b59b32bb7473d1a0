"""Writes the long-term history of the configuration, which `quorate history` shows. It covers months, whereas the
manager's own state (`storage`) keeps only the last ten saved copies of the CIB.

A history file is a series of records. Each is either a whole configuration (`HistorySnapshot`) or one change
(`HistoryStep`). The nodes replicate the CIB through a log, as in Raft, and each record has a `Position` in that log. A
*lineage* is comparable to a Raft term.

The storage thread writes the history after the manager's state is durable. Nothing here is flushed, because after a
power failure the next start stores the whole configuration again. The history is bounded by the total size and by the
age of each file. The newest file is always kept.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path

from lxml import etree

from quorate.base import directories
from quorate.model import entries
from quorate.model.entries import Position
from quorate.model.state.history import (
    FILE_NAME,
    HistoryRecord,
    HistorySnapshot,
    HistoryStep,
    Lineages,
    UnreadableRecord,
    encode_frame,
    parse_lineages_comment,
    records_with_offsets,
    with_change,
)

HISTORY_FILE_BYTES = 1024 * 1024  # once a file has this size, the next whole configuration starts a new one
HISTORY_BYTES_MAX = 64 * 1024 * 1024
HISTORY_AGE_S_MAX = 400 * 86_400
_VOLATILE_ATTRIBUTES = ("have-quorum", "dc-uuid", "execution-date")


class HistoryWriter:
    """Writes the history of the configuration. It is not thread-safe.

    Every method may raise OSError. After an error, changes are skipped until the next whole configuration.
    """

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._file: Path | None = None
        self._lineages: Lineages = ()  # the lineages up to the last record, each with its last position
        self._last_document = b""  # the last record's document, if that record is a whole configuration
        self._is_contiguous = False  # whether the file is up to date, so that a single change may be appended

    def add_snapshot(self, position: Position, document: bytes, change: bytes, fork: str, wall_seconds: int) -> None:
        """Add a whole configuration to the history, unless the history already ends with it.

        `document` is the stored CIB, including its status section and a comment that lists the lineages. `change` is
        the encoded change that produced it, if any. `fork` is set if the previous configuration was discarded after a
        split brain, and names its saved copy.
        """
        if self._file is None:
            self._open_newest_file()
        lineages, configuration = parse_lineages_comment(document), _without_status(document)
        is_already_recorded = configuration == self._last_document or (
            bool(lineages) and lineages[-1:] == self._lineages[-1:]
        )
        if self._is_contiguous and is_already_recorded and not fork and not change:
            return
        self._is_contiguous = False
        self._append(
            HistorySnapshot(
                position=position,
                at=wall_seconds,
                document=configuration,
                lineages=lineages,
                change=change,
                fork_name=fork,
            )
        )
        self._lineages, self._last_document, self._is_contiguous = lineages, configuration, True

    def add_changes(self, changes: Sequence[tuple[Position, bytes]]) -> None:
        for position, change in changes:
            if not self._is_contiguous:
                return
            self._is_contiguous = False
            self._append(HistoryStep(position=position, change=change))
            self._lineages, self._last_document = _lineages_after(self._lineages, position, change), b""
            self._is_contiguous = True

    def _open_newest_file(self) -> None:
        """Continue in the newest file, if it can be read to its end."""
        directories.own(self._directory, 0o700)
        files = self._files()
        self._file = self._directory / "changes-00000001"
        if not files:
            return
        self._file = files[-1]
        data = self._file.read_bytes()
        records = list(records_with_offsets(data))
        for record, _ in records:
            if isinstance(record, HistorySnapshot):
                self._lineages, self._last_document = record.lineages, record.document
            elif isinstance(record, HistoryStep):
                self._lineages, self._last_document = (
                    _lineages_after(self._lineages, record.position, record.change),
                    b"",
                )
        if not records:
            return
        last_record, end_offset = records[-1]
        self._is_contiguous = not isinstance(last_record, UnreadableRecord)
        if 0 < end_offset < len(data):
            os.truncate(self._file, end_offset)  # remove a record that a power failure left incomplete

    def _files(self) -> list[Path]:
        return sorted(path for path in self._directory.iterdir() if FILE_NAME.fullmatch(path.name))

    def _append(self, record: HistoryRecord) -> None:
        assert self._file is not None
        if isinstance(record, HistorySnapshot) and _is_full(self._file):
            number = int(self._file.name.rpartition("-")[2]) + 1
            self._file = self._directory / f"changes-{number:08}"
            self._delete_old_files(record.at)
        # This makes few system calls, because each one passes the interpreter lock to the event loop and back.
        frame, written_bytes = memoryview(encode_frame(record)), 0
        descriptor = os.open(self._file, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            while written_bytes < len(frame):
                written_bytes += os.write(descriptor, frame[written_bytes:])
        except OSError:
            os.ftruncate(descriptor, os.fstat(descriptor).st_size - written_bytes)
            raise
        finally:
            os.close(descriptor)

    def _delete_old_files(self, now: int) -> None:
        *older_files, newest_file = self._files()
        remaining_bytes = HISTORY_BYTES_MAX - newest_file.stat().st_size
        for path in reversed(older_files):
            status = path.stat()
            remaining_bytes -= status.st_size
            if remaining_bytes < 0 or status.st_mtime < now - HISTORY_AGE_S_MAX:
                path.unlink()


def _is_full(file: Path) -> bool:
    try:
        return file.stat().st_size >= HISTORY_FILE_BYTES
    except FileNotFoundError:
        return False


def _lineages_after(lineages: Lineages, position: Position, change: bytes) -> Lineages:
    return with_change(lineages, position, entries.decode_change(change).request_id)


def _without_status(document: bytes) -> bytes:
    """Return the CIB without its status section and without volatile attributes such as `dc-uuid`."""
    root = etree.fromstring(
        document, etree.XMLParser(resolve_entities=False, no_network=True, huge_tree=True)
    )  # this node wrote the document itself
    for status in root.findall("status"):
        root.remove(status)
    root.set("num_updates", "0")
    for name in _VOLATILE_ATTRIBUTES:
        root.attrib.pop(name, "")
    text: bytes = etree.tostring(root, encoding="utf-8", xml_declaration=False)
    return text
