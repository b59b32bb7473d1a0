"""The storage thread. It does all durable writes, in the order of the requests and outside the event loop.

Requests that arrive during a flush are written together, and consecutive journal records share one fsync. Each request
is answered with its own `Saved` event, which contains the error if the write failed. For the terms promise, lineage and
fork, see `storage`.

The class `History`, at the end of the file, writes the long-term history of the configuration in the same thread.
"""

from __future__ import annotations

import os
import queue
import threading
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Protocol

import msgspec
from lxml import etree

from quorate.base import directories
from quorate.core import effects, events
from quorate.host import clock, memory
from quorate.model import entries
from quorate.model.cib.private import without_private
from quorate.model.entries import Position
from quorate.model.state.history import (
    FILE_NAME,
    HistorySnapshot,
    HistoryStep,
    LossNote,
    Reaches,
    Record,
    Unreadable,
    encode_note,
    frame,
    parse_reaches_comment,
    records_with_offsets,
    with_change,
)

Post = Callable[[events.Event], None]
Report = Callable[[str, str, dict[str, str]], None]


class StateStore(Protocol):
    """The part of the interface of `host/manager/storage.Storage` that this thread uses. Every method may raise."""

    def save_state(self, promised: int, position: Position, xml: bytes) -> None: ...

    def append(self, records: Sequence[tuple[Position, bytes]]) -> None: ...

    def save_promise(self, promised: int, lineage: int, *, dirty: bool, forked: str) -> None: ...

    def save_promise_table(self, data: bytes, *, binds_release: bool) -> None: ...

    def save_fork(self, name: str, xml: bytes, note: bytes) -> Path: ...

    @property
    def shortage(self) -> str: ...


class HistoryStore(Protocol):
    """The interface of `History`. Every method may raise; the stored state does not depend on the history."""

    def keep_state(self, position: Position, document: bytes, change: bytes, fork: str, at: int) -> None: ...

    def keep_changes(self, changes: Sequence[tuple[Position, bytes]]) -> None: ...


class _State(msgspec.Struct, frozen=True):
    key: int
    promised: int
    position: Position
    xml: bytes
    change: bytes


class _Fork(msgspec.Struct, frozen=True):
    name: str
    xml: bytes
    lost: bool
    base: Position | None


_Job = _State | _Fork | effects.AppendJournal | effects.SavePromise | effects.SavePromiseTable | None


class Writer:
    """The thread that writes the manager's state to disk.

    `post` and `report(severity, code, fields)` are called from that thread, so they must hand over to the event loop.
    """

    def __init__(self, disk: StateStore, post: Post, report: Report, history: HistoryStore | None = None) -> None:
        self._disk = disk
        self._history = history
        self._history_error = ""
        # name of the fork under which the last configuration was saved, until the next one is stored
        self._fork = ""
        self._post = post
        self._report = report
        self._jobs: queue.SimpleQueue[_Job] = queue.SimpleQueue()
        self._thread = threading.Thread(target=self._work, name="storage", daemon=True)
        self._thread.start()

    def put(
        self,
        effect: effects.SaveState
        | effects.AppendJournal
        | effects.SavePromise
        | effects.SavePromiseTable
        | effects.SaveFork,
    ) -> None:
        """Queue a write. A configuration in the effect is serialized before this returns."""
        if isinstance(effect, effects.SaveState):
            with without_private(effect.cib):
                self._jobs.put(_State(effect.key, effect.promised, effect.position, effect.document(), effect.change))
        elif isinstance(effect, effects.SaveFork):
            with without_private(effect.cib):
                self._jobs.put(_Fork(effect.name, effect.cib.serialize(pretty=True), effect.lost, effect.base))
        else:
            self._jobs.put(effect)

    def close(self) -> None:
        """Stop the thread. Return when all requested writes are done."""
        self._jobs.put(None)
        self._thread.join()

    def _work(self) -> None:
        while True:
            jobs = [self._jobs.get()]
            while not self._jobs.empty():
                jobs.append(self._jobs.get())
            for group in _group_jobs(jobs):
                if group[0] is None:
                    return
                self._write(group)
                if isinstance(group[0], _State) and len(group[0].xml) >= memory.LARGE:
                    memory.give_back()

    def _write(self, group: list[_Job]) -> None:
        error = shortage = ""
        try:
            self._save(group)
            shortage = self._disk.shortage
        except Exception as failure:  # whatever the cause, the data is not durable, and the manager must know
            error = str(failure) or type(failure).__name__
            self._report("error", "storage-failed", {"what": _describe_job(group[0]), "error": error})
        # oldest last: then all of them count together, and one acknowledgement covers them
        for job in reversed(group):
            if isinstance(job, (_State, effects.AppendJournal, effects.SavePromise, effects.SavePromiseTable)):
                self._post(events.Saved(key=job.key, error=error, shortage=shortage))
        if not error and self._history is not None:
            self._add_to_history(group, self._history)

    def _add_to_history(self, group: list[_Job], history: HistoryStore) -> None:
        """Add what was stored to the history.

        This runs after the `Saved` events, so nothing waits for the history, and a failure affects nothing else.
        """
        job = group[0]
        error = ""
        try:
            if isinstance(job, _State):
                history.keep_state(job.position, job.xml, job.change, self._fork, clock.wall())
                self._fork = ""
            elif isinstance(job, effects.AppendJournal):
                appends = [append_job for append_job in group if isinstance(append_job, effects.AppendJournal)]
                history.keep_changes([record for append_job in appends for record in append_job.records])
            else:
                return
        except Exception as failure:
            error = str(failure) or type(failure).__name__
        if error and error != self._history_error:
            self._report("warning", "history-failed", {"error": error})
        self._history_error = error

    def _save(self, group: list[_Job]) -> None:
        job = group[0]
        if isinstance(job, effects.AppendJournal):
            appends = [append_job for append_job in group if isinstance(append_job, effects.AppendJournal)]
            self._disk.append([record for append_job in appends for record in append_job.records])
        elif isinstance(job, _State):
            self._disk.save_state(job.promised, job.position, job.xml)
        elif isinstance(job, effects.SavePromise):
            self._disk.save_promise(job.promised, job.lineage, dirty=job.dirty, forked=job.forked)
        elif isinstance(job, effects.SavePromiseTable):
            self._disk.save_promise_table(job.data, binds_release=job.binds_release)
        elif isinstance(job, _Fork):
            note = encode_note(LossNote(at=clock.wall(), base=job.base)) if job.lost else b""
            path = self._disk.save_fork(job.name, job.xml, note)
            self._fork = path.stem if job.lost else ""
            self._report("warning", "fork-kept", {"file": str(path)})


def _group_jobs(jobs: list[_Job]) -> list[list[_Job]]:
    """Group consecutive journal appends. Every other job is a group of its own."""
    groups: list[list[_Job]] = []
    for job in jobs:
        if groups and isinstance(job, effects.AppendJournal) and isinstance(groups[-1][0], effects.AppendJournal):
            groups[-1].append(job)
        else:
            groups.append([job])
    return groups


def _describe_job(job: _Job) -> str:
    if isinstance(job, _State):
        return "The configuration"
    if isinstance(job, _Fork):
        return f"The fork {job.name}"
    return (
        "A promise"
        if isinstance(job, (effects.SavePromise, effects.SavePromiseTable))
        else "A change of the configuration"
    )


# The history of the configuration: everything that was stored as state, kept for months instead of ten generations. The
# storage thread writes it after the state itself is durable. Nothing here is flushed, because after a power failure the
# next start stores the whole configuration again. The history is bounded by the total size and by the age of each file.
# The newest file is always kept.


HISTORY_FILE_BYTES = 1024 * 1024  # once a file has this size, the next whole configuration starts a new one
HISTORY_BYTES_MAX = 64 * 1024 * 1024
HISTORY_AGE_S_MAX = 400 * 86_400
_VOLATILE_ATTRIBUTES = ("have-quorum", "dc-uuid", "execution-date")


class History:
    """Writes the history of the configuration. It is not thread-safe.

    Every method may raise OSError. After an error, changes are skipped until the next whole configuration.
    """

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._file: Path | None = None
        self._lineages: Reaches = ()  # the lineages that lead to the last record, and how far each reaches
        self._document = b""  # the last record's document, if that record is a whole configuration
        self._is_contiguous = False  # the next change follows directly from what is written

    def keep_state(self, position: Position, document: bytes, change: bytes, fork: str, at: int) -> None:
        """Add a whole configuration to the history, unless the history already ends with it.

        `document` is the CIB as it is stored, with status and lineages.
        """
        if self._file is None:
            self._open()
        lineages, bare = parse_reaches_comment(document), _without_status(document)
        is_known = bare == self._document or (bool(lineages) and lineages[-1:] == self._lineages[-1:])
        if self._is_contiguous and is_known and not fork and not change:
            return
        self._is_contiguous = False
        self._append(
            HistorySnapshot(position=position, at=at, document=bare, lineages=lineages, change=change, fork=fork)
        )
        self._lineages, self._document, self._is_contiguous = lineages, bare, True

    def keep_changes(self, changes: Sequence[tuple[Position, bytes]]) -> None:
        for position, change in changes:
            if not self._is_contiguous:
                return
            self._is_contiguous = False
            self._append(HistoryStep(position=position, change=change))
            self._lineages, self._document = _lineages_after(self._lineages, position, change), b""
            self._is_contiguous = True

    def _open(self) -> None:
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
                self._lineages, self._document = record.lineages, record.document
            elif isinstance(record, HistoryStep):
                self._lineages, self._document = _lineages_after(self._lineages, record.position, record.change), b""
        if not records:
            return
        last, end = records[-1]
        self._is_contiguous = not isinstance(last, Unreadable)
        if 0 < end < len(data):
            os.truncate(self._file, end)  # remove a record that a power failure left incomplete

    def _files(self) -> list[Path]:
        return sorted(path for path in self._directory.iterdir() if FILE_NAME.fullmatch(path.name))

    def _append(self, record: Record) -> None:
        assert self._file is not None
        try:
            is_full = self._file.stat().st_size >= HISTORY_FILE_BYTES
        except FileNotFoundError:
            is_full = False
        if is_full and isinstance(record, HistorySnapshot):
            number = int(self._file.name.rpartition("-")[2]) + 1
            self._file = self._directory / f"changes-{number:08}"
            self._drop_old(record.at)
        descriptor = os.open(self._file, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o600)
        with open(descriptor, "wb", buffering=0) as file:
            old_size, data = os.fstat(descriptor).st_size, memoryview(frame(record))
            try:
                while data:
                    data = data[file.write(data) :]
            except OSError:
                os.ftruncate(descriptor, old_size)
                raise

    def _drop_old(self, now: int) -> None:
        *older, newest = self._files()
        remaining_bytes = HISTORY_BYTES_MAX - newest.stat().st_size
        for path in reversed(older):
            status = path.stat()
            remaining_bytes -= status.st_size
            if remaining_bytes < 0 or status.st_mtime < now - HISTORY_AGE_S_MAX:
                path.unlink()


def _lineages_after(lineages: Reaches, position: Position, change: bytes) -> Reaches:
    return with_change(lineages, position, entries.decode_change(change).request)


def _without_status(document: bytes) -> bytes:
    """Return the document without its status section, and without the attributes that change with the status or reflect
    one node's momentary view.
    """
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
