"""The history that this node has kept, as entries: each is one configuration, with who made it and what was there before.

Files are read from the newest back, as far as somebody wants to see. Between two whole configurations the changes are carried
out again as they stand in the log. Where one cannot be read, what follows is not known up to the next whole one; the entries
say so.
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

CLUSTER = "quorate-core"  # as the client of a change: what the cluster sees to by itself
ITSELF, SETTINGS = "the cluster by itself", "a change of the cluster's settings"
AWAY = "changes made while this node was away"
UNREAD = "what came of the changes that cannot be read"
FIRST = "the oldest configuration that is kept"


class Entry(msgspec.Struct, kw_only=True):
    """One configuration in the history. `number`: the epoch of the configuration, with ~ when a later one has the same; "" if it is not
    known. `note`: what there is to say of one that nobody has typed here. `problem`: why there is no document. `is_by_agent`: perhaps, and
    then `user` says nothing."""

    at: int
    number: str = ""
    position: Position | None = None
    node: str = ""
    user: str = ""
    command: str = ""
    note: str = ""
    fork: str = ""
    problem: str = ""
    epoch: str = ""
    packed: bytes = b""
    before: bytes = b""  # packed as well; b"": not known
    is_by_agent: bool = False
    is_step: bool = False  # of an update of the nodes: it has a number, and changes nothing that people have configured

    @property
    def cib(self) -> Cib:
        """CommandFailed where it cannot be known."""
        if not self.packed:
            told = f"The configuration of this entry cannot be rebuilt: {self.problem}; choose one before it, or a later one with a number"
            raise CommandFailed(Exit.DATAERR, told)
        return unpacked(self.packed)


def unpacked(data: bytes) -> Cib:
    """The CIB that `_packed` has made into bytes. It needs no checks."""
    return Cib(etree.fromstring(zlib.decompress(data)))


def _packed(cib: Cib) -> bytes:
    return zlib.compress(cib.serialize(), 1)


class ConfigurationHistory:
    """The history of the configuration, as this node's files have it. `entries`: the oldest first, as far as it has been read."""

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
        """One file more; False: there was none left."""
        if not self._left:
            return False
        path = self._left.pop()
        try:
            older = list(_entries(history.records(path.read_bytes())))
        except FileNotFoundError:  # just dropped, and all before it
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
        """The entries that are listed."""
        return [entry for entry in self.entries if not entry.is_step]

    def numbered(self, number: str) -> Entry | None:
        """`45`, or `0.45` with the admin_epoch."""
        while True:
            found = next(
                (each for each in reversed(self.entries) if each.number in (number, number.removeprefix("0."))), None
            )
            if found is not None or not self.read_back():
                return found

    def as_of(self, at: int) -> Entry | None:
        """What was in force at that time."""
        while True:
            found = next((each for each in reversed(self.entries[1:]) if each.at <= at), None)
            if found is not None or not self.read_back():
                break
        return found or next((each for each in self.entries[:1] if each.at <= at), None)

    def at_position(self, position: Position) -> Entry | None:
        """The last one that had come no further."""
        self.read_all()
        known = [each for each in self.entries if each.position is not None and each.packed]
        return next((each for each in reversed(known) if each.position == position), None) or next(
            (each for each in reversed(known) if each.position is not None and each.position <= position), None
        )


def _entries(found: Iterator[history.Record | Unreadable]) -> Iterator[Entry]:
    """The entries of one file. The first one has nothing before it yet."""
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
                continue  # stored once more, at a start as a rule
            entry.note = UNREAD if was_lost and entry.note == AWAY else entry.note
            before = entry.packed
        was_lost = cib is None
        yield entry


def _epoch(cib: Cib) -> str:
    version = cib.version
    return f"{version.admin_epoch}.{version.epoch}" if version.admin_epoch else str(version.epoch)


def _taken(cib: Cib, step: HistoryStep) -> str:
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
    try:
        change = entries.decode_change(data)
    except msgspec.MsgspecError:
        return Entry(at=at, position=position, note="a change of a later release")
    own = SETTINGS if change.user else ITSELF  # as the client of both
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
    """Whether two packed documents have the same configuration."""
    if one == other:
        return True
    first, second = unpacked(one), unpacked(other)
    return first.root.get("validate-with") == second.root.get("validate-with") and etree.tostring(
        first.configuration
    ) == etree.tostring(second.configuration)


def _join(last: Entry, following: list[Entry]) -> None:
    """The first entry of a file follows from the last one of the file before it."""
    first = following[0]
    first.before = last.packed
    if last.packed and first.packed and not first.command and not first.fork and _same(last.packed, first.packed):
        del following[0]


def _first(found: list[Entry]) -> None:
    if found and not found[0].command and not found[0].fork and not found[0].problem:
        found[0].note = FIRST


def _number(found: list[Entry]) -> None:
    """Number the entries by epoch, which all nodes share. After a fork an epoch may come again: the earlier one is marked."""
    taken: set[str] = set()
    for entry in reversed(found):
        if not (number := entry.epoch):
            continue
        while number in taken:
            number += "~"
        taken.add(number)
        entry.number = number


# What this node had in its configuration and the cluster did not choose; whoever looks at one settles its note.


class Kept(msgspec.Struct, frozen=True, kw_only=True):
    """`note` None: nothing that the cluster does not have, or kept by an earlier version."""

    name: str
    at: int
    note: LossNote | None = None

    @property
    def is_unseen(self) -> bool:
        return self.note is not None and not self.note.seen_by


def _directory_of(state: Path) -> Path:
    return state / "cib" / FORKS


def forks_here(state: Path) -> list[Kept]:
    """The oldest first."""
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
    """Read a fork, with what is needed to bring it back; None: there is no such fork here. Its note is settled: somebody has looked."""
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
