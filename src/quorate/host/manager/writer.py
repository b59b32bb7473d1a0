"""The storage thread: everything durable is written here, in the order in which it was asked for, off the event loop.

What has gathered while one flush was running is written together: journal records that follow each other share one
fsync. Each request is answered by its own `Saved`, with the error if the disk refused it.
"""

from __future__ import annotations

import queue
import threading
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Protocol

import msgspec

from quorate.core import effects, events
from quorate.host import clock, memory
from quorate.model.cib.private import private_aside
from quorate.model.entries import Position
from quorate.model.state.history import LossNote, note_text

Post = Callable[[events.Event], None]
Tell = Callable[[str, str, dict[str, str]], None]


class Disk(Protocol):
    """Where the state is stored: `host/manager/storage.Storage`, as far as this thread uses it. Every method may raise."""

    def save_state(self, promised: int, position: Position, xml: bytes) -> None: ...

    def append(self, records: Sequence[tuple[Position, bytes]]) -> None: ...

    def save_promise(self, promised: int, lineage: int, *, dirty: bool, forked: str) -> None: ...

    def save_fork(self, name: str, xml: bytes, note: bytes) -> Path: ...

    @property
    def shortage(self) -> str: ...


class Book(Protocol):
    """Where the history is kept: `host/manager/history.History`. Every method may raise; the state does not depend on it."""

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


_Job = _State | _Fork | effects.AppendJournal | effects.SavePromise | None


class Writer:
    """The thread that writes the manager's state to disk. `post` and `tell` (severity, code, fields) are called from the thread: they must
    hand over to the loop."""

    def __init__(self, disk: Disk, post: Post, tell: Tell, history: Book | None = None) -> None:
        self._disk = disk
        self._history = history
        self._history_error = ""
        self._fork = ""  # as what the last configuration was kept, until the next one is stored
        self._post = post
        self._tell = tell
        self._jobs: queue.SimpleQueue[_Job] = queue.SimpleQueue()
        self._thread = threading.Thread(target=self._work, name="storage", daemon=True)
        self._thread.start()

    def put(
        self, effect: effects.SaveState | effects.AppendJournal | effects.SavePromise | effects.SaveFork
    ) -> None:
        """The configuration is serialised before this returns."""
        if isinstance(effect, effects.SaveState):
            with private_aside(effect.cib):
                self._jobs.put(_State(effect.key, effect.promised, effect.position, effect.document(), effect.change))
        elif isinstance(effect, effects.SaveFork):
            with private_aside(effect.cib):
                self._jobs.put(_Fork(effect.name, effect.cib.serialize(pretty=True), effect.lost, effect.base))
        else:
            self._jobs.put(effect)

    def close(self) -> None:
        """End the thread. Returns when all that was asked for is written."""
        self._jobs.put(None)
        self._thread.join()

    def _work(self) -> None:
        while True:
            gathered = [self._jobs.get()]
            while not self._jobs.empty():
                gathered.append(self._jobs.get())
            for group in _grouped(gathered):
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
        except Exception as failure:  # whatever it was, it is not durable, and the manager must know
            error = str(failure) or type(failure).__name__
            self._tell("error", "storage-failed", {"what": _what(group[0]), "error": error})
        for job in reversed(group):  # the oldest last: then all of them count, and one acknowledgement tells it
            if isinstance(job, (_State, effects.AppendJournal, effects.SavePromise)):
                self._post(events.Saved(key=job.key, error=error, shortage=shortage))
        if not error and self._history is not None:
            self._remember(group, self._history)

    def _remember(self, group: list[_Job], history: Book) -> None:
        """Add what was stored to the history, after the answer: nobody waits for the history, and nothing but the history suffers when it
        cannot be written."""
        job = group[0]
        told = ""
        try:
            if isinstance(job, _State):
                history.keep_state(job.position, job.xml, job.change, self._fork, clock.wall())
                self._fork = ""
            elif isinstance(job, effects.AppendJournal):
                appends = [one for one in group if isinstance(one, effects.AppendJournal)]
                history.keep_changes([record for one in appends for record in one.records])
            else:
                return
        except Exception as failure:
            told = str(failure) or type(failure).__name__
        if told and told != self._history_error:
            self._tell("warning", "history-failed", {"error": told})
        self._history_error = told

    def _save(self, group: list[_Job]) -> None:
        job = group[0]
        if isinstance(job, effects.AppendJournal):
            appends = [one for one in group if isinstance(one, effects.AppendJournal)]
            self._disk.append([record for one in appends for record in one.records])
        elif isinstance(job, _State):
            self._disk.save_state(job.promised, job.position, job.xml)
        elif isinstance(job, effects.SavePromise):
            self._disk.save_promise(job.promised, job.lineage, dirty=job.dirty, forked=job.forked)
        elif isinstance(job, _Fork):
            note = note_text(LossNote(at=clock.wall(), base=job.base)) if job.lost else b""
            path = self._disk.save_fork(job.name, job.xml, note)
            self._fork = path.stem if job.lost else ""
            self._tell("warning", "fork-kept", {"file": str(path)})


def _grouped(jobs: list[_Job]) -> list[list[_Job]]:
    """Runs of journal records together, everything else alone."""
    groups: list[list[_Job]] = []
    for job in jobs:
        if groups and isinstance(job, effects.AppendJournal) and isinstance(groups[-1][0], effects.AppendJournal):
            groups[-1].append(job)
        else:
            groups.append([job])
    return groups


def _what(job: _Job) -> str:
    if isinstance(job, _State):
        return "The configuration"
    if isinstance(job, _Fork):
        return f"The fork {job.name}"
    return "A promise" if isinstance(job, effects.SavePromise) else "A change of the configuration"
