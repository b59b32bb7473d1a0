"""Reads the configuration history from this node's files, for `quorate history`.

Each entry is one configuration, with its author and its predecessor. The files are read from the newest backwards, only
as far as needed. They hold full snapshots and the changes between them, which are replayed as logged. After an
unreadable change the configuration is unknown until the next snapshot, and the entries say so.

The module also reads forks. A fork is a configuration that this node had but the cluster did not adopt.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterator
from pathlib import Path

import msgspec
from lxml import etree

from quorate.base import atomic_file
from quorate.core.replication.stored import carry_out
from quorate.model import entries
from quorate.model.cib import Cib, CibError
from quorate.model.entries import Position
from quorate.model.masked_urls import mask_urls
from quorate.model.state import history
from quorate.model.state.history import (
    DIRECTORY,
    FILE_NAME,
    FORK_NAME,
    FORKS,
    NOTE_SUFFIX,
    Fork,
    HistoryStep,
    LossNote,
    TakeFork,
    Unreadable,
    Whole,
    note_text,
    parse_note,
)
from quorate.model.update import STEP
from quorate.model.words import in_words

from ..failure import CommandFailed, Exit
from .incidents.entries import may_be_of_an_agent

CLUSTER = "quorate-core"  # the client name on changes that the cluster makes by itself
ITSELF, SETTINGS = "the cluster by itself", "a change of the cluster's settings"
AWAY = "changes made while this node was away"
UNREAD = "what came of the changes that cannot be read"
FIRST = "the oldest configuration that is kept"


class Entry(msgspec.Struct, kw_only=True):
    """One configuration in the history."""

    at: int
    number: str = ""  # The epoch, with ~ appended if a later entry has the same; "" if it is unknown.
    position: Position | None = None
    node: str = ""
    user: str = ""
    command: str = ""
    note: str = ""  # A description, for an entry that was not made by a command.
    fork: str = ""  # The name of the fork that this configuration replaced, if any.
    problem: str = ""  # Why the configuration cannot be rebuilt.
    epoch: str = ""
    packed: bytes = b""  # The compressed CIB.
    before: bytes = b""  # The compressed previous CIB; b"" if it is unknown.
    is_by_agent: bool = False  # A resource agent may have made the change, in which case `user` means nothing.
    # A step of a node upgrade: it has a number, but changes nothing that users configured.
    is_step: bool = False

    @property
    def cib(self) -> Cib:
        """Return the CIB of this entry. Raises CommandFailed if it cannot be rebuilt."""
        if not self.packed:
            told = f"The configuration of this entry cannot be rebuilt: {self.problem}; choose one before it, or a later one with a number"
            raise CommandFailed(Exit.DATAERR, told)
        return unpacked(self.packed)


def unpacked(data: bytes) -> Cib:
    """Restore a CIB that `_compress_cib` produced. It needs no validation."""
    return Cib(etree.fromstring(zlib.decompress(data)))


def _packed(cib: Cib) -> bytes:
    return zlib.compress(cib.serialize(), 1)


class ConfigurationHistory:
    """The configuration history in this node's files. `entries` holds what has been read so far, oldest first."""

    def __init__(self, directory: Path) -> None:
        try:
            found = [path for path in directory.iterdir() if FILE_NAME.fullmatch(path.name)]
        except FileNotFoundError:
            found = []
        except OSError as error:
            raise CommandFailed(Exit.INSUFFICIENT_PRIV, f"{directory}: {error.strerror}; run as root") from None
        self._left = sorted(found)
        self.entries: list[Entry] = []

    def read_back(self) -> bool:
        """Read the next older file. Return False if none is left."""
        if not self._left:
            return False
        path = self._left.pop()
        try:
            older = list(_entries(history.records(path.read_bytes())))
        except FileNotFoundError:  # it was just pruned, and so were all older files
            self._left.clear()
            return False
        except OSError as error:
            raise CommandFailed(Exit.NOINPUT, f"{path}: {error.strerror}; run as root, or check the disk") from None
        if older and self.entries:
            _join(older[-1], self.entries)
        self.entries[:0] = older
        if not self._left:
            _first(self.entries)
        _number(self.entries)
        return True

    def read_all(self) -> None:
        while self.read_back():
            pass

    def latest(self, count: int) -> list[Entry]:
        while len(self.changes) <= count and self.read_back():
            pass
        return self.changes[-count:]

    @property
    def changes(self) -> list[Entry]:
        """Return the entries that are listed to the user, which are all but the upgrade steps."""
        return [entry for entry in self.entries if not entry.is_step]

    def numbered(self, number: str) -> Entry | None:
        """Return the entry with this number: `45`, or `0.45` with the admin_epoch."""
        while True:
            found = next(
                (each for each in reversed(self.entries) if each.number in (number, number.removeprefix("0."))), None
            )
            if found is not None or not self.read_back():
                return found

    def as_of(self, at: int) -> Entry | None:
        """Return the entry that was in force at this time."""
        while True:
            found = next((each for each in reversed(self.entries[1:]) if each.at <= at), None)
            if found is not None or not self.read_back():
                break
        return found or next((each for each in self.entries[:1] if each.at <= at), None)

    def at_position(self, position: Position) -> Entry | None:
        """Return the entry at this log position, or else the last one before it."""
        self.read_all()
        known = [each for each in self.entries if each.position is not None and each.packed]
        return next((each for each in reversed(known) if each.position == position), None) or next(
            (each for each in reversed(known) if each.position is not None and each.position <= position), None
        )


def _entries(found: Iterator[history.Record | Unreadable]) -> Iterator[Entry]:
    """Yield the entries of one file. The first one has no predecessor yet."""
    cib: Cib | None = None
    before, last_at, why, was_lost = b"", 0, "there is no whole configuration before it", False
    for record in found:
        if isinstance(record, Unreadable):
            cib, why, was_lost = None, f"a change before it {in_words(record.why)}", True
            yield Entry(at=last_at, note="unreadable", problem=f"this record {in_words(record.why)}")
            continue
        entry = _of_step(record) if isinstance(record, HistoryStep) else _of_whole(record)
        if isinstance(record, Whole):
            cib, why = _parsed(record.document), "its document is damaged"
        elif cib is not None and (refused := _taken(cib, record)):
            cib, why = None, f"a change before it cannot be carried out again ({refused})"
        last_at = entry.at
        if cib is None:
            entry.problem = why
        else:
            entry.packed, entry.before, entry.epoch = _packed(cib), before, _epoch(cib)
            if before and not entry.command and not entry.fork and _same(before, entry.packed):
                continue  # the same configuration was stored again, usually at a start
            entry.note = UNREAD if was_lost and entry.note == AWAY else entry.note
            before = entry.packed
        was_lost = cib is None
        yield entry


def _epoch(cib: Cib) -> str:
    version = cib.version
    return f"{version.admin_epoch}.{version.epoch}" if version.admin_epoch else str(version.epoch)


def _taken(cib: Cib, step: HistoryStep) -> str:
    """Apply a logged change to `cib`. Return "" on success, or else the reason why it failed."""
    try:
        return carry_out(cib, entries.decode_change(step.change))
    except msgspec.MsgspecError:
        return "it was written by a later release"


def _parsed(document: bytes) -> Cib | None:
    try:
        return Cib.parse(document)
    except CibError:
        return None


def _of_step(step: HistoryStep) -> Entry:
    return _authored(step.change, step.position, 0)


def _of_whole(whole: Whole) -> Entry:
    if whole.change:
        return _authored(whole.change, whole.position, whole.at)
    note = (
        f"the cluster's configuration took the place of this node's, which is kept as {whole.fork}"
        if whole.fork
        else AWAY
    )
    return Entry(at=whole.at, position=whole.position, note=note, fork=whole.fork)


def _authored(data: bytes, position: Position, at: int) -> Entry:
    """Build the entry for an encoded change, with its author and command."""
    try:
        change = entries.decode_change(data)
    except msgspec.MsgspecError:
        return Entry(at=at, position=position, note="a change of a later release")
    own = SETTINGS if change.user else ITSELF  # both kinds of change have the cluster as their client
    return Entry(
        at=change.at or at,
        position=position,
        node=change.origin,
        user=change.user,
        command=mask_urls(change.command) or (own if change.client == CLUSTER else change.client or change.kind),
        is_step=change.client == CLUSTER and change.request.startswith(STEP),
        is_by_agent=may_be_of_an_agent(change),
    )


def _same(one: bytes, other: bytes) -> bool:
    """Return whether two compressed CIBs have the same configuration."""
    if one == other:
        return True
    first, second = unpacked(one), unpacked(other)
    return first.root.get("validate-with") == second.root.get("validate-with") and etree.tostring(
        first.configuration
    ) == etree.tostring(second.configuration)


def _join(last: Entry, following: list[Entry]) -> None:
    """Link the first entry of a file to the last entry of the previous file, and drop it if it only repeats that one."""
    first = following[0]
    first.before = last.packed
    if last.packed and first.packed and not first.command and not first.fork and _same(last.packed, first.packed):
        del following[0]


def _first(found: list[Entry]) -> None:
    if found and not found[0].command and not found[0].fork and not found[0].problem:
        found[0].note = FIRST


def _number(found: list[Entry]) -> None:
    """Number the entries by epoch, which is the same on all nodes.

    An epoch can recur after a fork. The earlier entry is then marked with ~.
    """
    taken: set[str] = set()
    for entry in reversed(found):
        if not (number := entry.epoch):
            continue
        while number in taken:
            number += "~"
        taken.add(number)
        entry.number = number


# Forks: configurations that this node had and the cluster did not adopt. A note beside a fork records the lost changes.
# Viewing the fork acknowledges the note.


class Kept(msgspec.Struct, frozen=True, kw_only=True):
    """A fork that is stored on this node."""

    name: str
    at: int
    # None if the fork has nothing that the cluster lacks, or an earlier version stored it.
    note: LossNote | None = None

    @property
    def is_unseen(self) -> bool:
        return self.note is not None and not self.note.seen_by


def _directory_of(state: Path) -> Path:
    return state / "cib" / FORKS


def forks_here(state: Path) -> list[Kept]:
    """Return the forks that are stored on this node, oldest first."""
    found = []
    try:
        for path in _directory_of(state).glob("*.xml"):
            note = _note(path)
            at = note.at if note is not None and note.at else int(path.stat().st_mtime)
            found.append(Kept(name=path.stem, at=at, note=note))
    except OSError as error:
        raise CommandFailed(Exit.INSUFFICIENT_PRIV, f"{_directory_of(state)}: {error.strerror}; run as root") from None
    return sorted(found, key=lambda fork: (fork.at, fork.name))


def take_fork(state: Path, wanted: TakeFork) -> Fork | None:
    """Read a fork with what is needed to restore it, and mark its note as seen. Return None if this node has no such
    fork.
    """
    if not FORK_NAME.fullmatch(wanted.name):
        return None
    path = _directory_of(state) / f"{wanted.name}.xml"
    try:
        document = path.read_bytes()
        Cib.parse(document)
    except FileNotFoundError:
        return None
    except (OSError, CibError) as error:
        raise CommandFailed(
            Exit.NOINPUT, f"{path} cannot be read: {getattr(error, 'strerror', None) or error}"
        ) from None
    note = _note(path)
    if note is not None and not note.seen_by:
        _settle(path, msgspec.structs.replace(note, seen_by=wanted.by or "root"))
    base = _base(state / DIRECTORY, note)
    return Fork(document=document, base=base.cib.serialize() if base is not None else b"")


def _base(history: Path, note: LossNote | None) -> Entry | None:
    """Return the history entry from which a fork diverged, if it is known."""
    return ConfigurationHistory(history).at_position(note.base) if note is not None and note.base is not None else None


def _note(path: Path) -> LossNote | None:
    try:
        return parse_note(path.with_name(path.stem + NOTE_SUFFIX).read_bytes())
    except FileNotFoundError:
        return None


def _settle(path: Path, note: LossNote) -> None:
    target = path.with_name(path.stem + NOTE_SUFFIX)
    try:
        atomic_file.write(target, note_text(note), 0o600)
    except OSError as error:
        raise CommandFailed(Exit.CANTCREAT, f"{target}: {error.strerror}; the loss goes on being told") from None
