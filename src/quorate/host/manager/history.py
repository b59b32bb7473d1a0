"""Writes the history of the configuration: what the state's disk has taken, kept for months and not for ten generations.

Called by the storage thread, after the state itself is durable. Nothing here is flushed: after a power cut the next start
stores the whole configuration again. Bounded by the size of all files and by the age of each; the newest one stays.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path

from lxml import etree

from quorate import directories
from quorate.model import entries
from quorate.model.entries import Position
from quorate.model.state import history
from quorate.model.state.history import FILE_NAME, Reaches, Record, Step, Unreadable, Whole, frame, placed

FILE_BYTES = 1024 * 1024  # a file that has as much is followed by another one, at the next whole configuration
BYTES_MAX = 64 * 1024 * 1024
AGE_S_MAX = 400 * 86_400
_OF_THE_MOMENT = ("have-quorum", "dc-uuid", "execution-date")


class History:
    """Writes the history of the configuration. For one thread. Every method may raise OSError; then nothing is taken up to the next whole
    configuration."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._file: Path | None = None
        self._behind: Reaches = ()  # what the last record has behind it
        self._document = b""  # the last record's, if it is a whole configuration
        self._goes_on = False  # the next change follows from what is written

    def keep_state(self, position: Position, document: bytes, change: bytes, fork: str, at: int) -> None:
        """Add a whole configuration to the history. `document`: as it is stored, with status and lineages. Left out when it is what stands
        there already."""
        if self._file is None:
            self._open()
        behind, bare = history.in_comment(document), _without_status(document)
        is_known = bare == self._document or (bool(behind) and behind[-1:] == self._behind[-1:])
        if self._goes_on and is_known and not fork and not change:
            return
        self._goes_on = False
        self._append(Whole(position=position, at=at, document=bare, lineages=behind, change=change, fork=fork))
        self._behind, self._document, self._goes_on = behind, bare, True

    def keep_changes(self, changes: Sequence[tuple[Position, bytes]]) -> None:
        for position, change in changes:
            if not self._goes_on:
                return
            self._goes_on = False
            self._append(Step(position=position, change=change))
            self._behind, self._document = _after(self._behind, position, change), b""
            self._goes_on = True

    def _open(self) -> None:
        """Go on in the newest file, if it can be read to its end."""
        directories.own(self._directory, 0o700)
        files = self._files()
        self._file = self._directory / "changes-00000001"
        if not files:
            return
        self._file = files[-1]
        data = self._file.read_bytes()
        found = list(placed(data))
        for record, _ in found:
            if isinstance(record, Whole):
                self._behind, self._document = record.lineages, record.document
            elif isinstance(record, Step):
                self._behind, self._document = _after(self._behind, record.position, record.change), b""
        if not found:
            return
        last, end = found[-1]
        self._goes_on = not isinstance(last, Unreadable)
        if 0 < end < len(data):
            os.truncate(self._file, end)  # what a power cut left unfinished

    def _files(self) -> list[Path]:
        return sorted(path for path in self._directory.iterdir() if FILE_NAME.fullmatch(path.name))

    def _append(self, record: Record) -> None:
        assert self._file is not None
        try:
            is_full = self._file.stat().st_size >= FILE_BYTES
        except FileNotFoundError:
            is_full = False
        if is_full and isinstance(record, Whole):
            number = int(self._file.name.rpartition("-")[2]) + 1
            self._file = self._directory / f"changes-{number:08}"
            self._drop_old(record.at)
        descriptor = os.open(self._file, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o600)
        with open(descriptor, "wb", buffering=0) as file:
            before, data = os.fstat(descriptor).st_size, memoryview(frame(record))
            try:
                while data:
                    data = data[file.write(data) :]
            except OSError:
                os.ftruncate(descriptor, before)
                raise

    def _drop_old(self, now: int) -> None:
        *older, newest = self._files()
        room = BYTES_MAX - newest.stat().st_size
        for path in reversed(older):
            facts = path.stat()
            room -= facts.st_size
            if room < 0 or facts.st_mtime < now - AGE_S_MAX:
                path.unlink()


def _after(behind: Reaches, position: Position, change: bytes) -> Reaches:
    return history.noted(behind, position, entries.decode_change(change).request)


def _without_status(document: bytes) -> bytes:
    """A document without its status, and without what changes with the status or is one node's view of the moment."""
    root = etree.fromstring(document, etree.XMLParser(resolve_entities=False, no_network=True, huge_tree=True))  # our own writing
    for status in root.findall("status"):
        root.remove(status)
    root.set("num_updates", "0")
    for name in _OF_THE_MOMENT:
        root.attrib.pop(name, "")
    text: bytes = etree.tostring(root, encoding="utf-8", xml_declaration=False)
    return text
