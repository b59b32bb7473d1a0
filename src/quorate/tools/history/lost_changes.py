"""What this node had in its configuration and the cluster did not choose; whoever looks at one settles its note."""

from __future__ import annotations

from pathlib import Path

import msgspec

from quorate import atomic_file
from quorate.model.cib import Cib, CibError
from quorate.model.state.history import (
    DIRECTORY,
    FORK_NAME,
    FORKS,
    NOTE_SUFFIX,
    Fork,
    LossNote,
    TakeFork,
    note_text,
    parse_note,
)

from ..failure import CommandFailed, Exit
from .book import Book, Entry


class Kept(msgspec.Struct, frozen=True, kw_only=True):
    """`note` None: nothing that the cluster does not have, or kept by an earlier version."""

    name: str
    at: int
    note: LossNote | None = None

    @property
    def is_unseen(self) -> bool:
        return self.note is not None and not self.note.seen_by


def directory_of(state: Path) -> Path:
    return state / "cib" / FORKS


def forks_here(state: Path) -> list[Kept]:
    """The oldest first."""
    found = []
    try:
        for path in directory_of(state).glob("*.xml"):
            note = _note(path)
            at = note.at if note is not None and note.at else int(path.stat().st_mtime)
            found.append(Kept(name=path.stem, at=at, note=note))
    except OSError as error:
        raise CommandFailed(Exit.INSUFFICIENT_PRIV, f"{directory_of(state)}: {error.strerror}; run as root") from None
    return sorted(found, key=lambda fork: (fork.at, fork.name))


def take(state: Path, wanted: TakeFork) -> Fork | None:
    """Read a fork, with what is needed to bring it back; None: there is no such fork here. Its note is settled: somebody has looked."""
    if not FORK_NAME.fullmatch(wanted.name):
        return None
    path = directory_of(state) / f"{wanted.name}.xml"
    try:
        document = path.read_bytes()
        Cib.parse(document)
    except FileNotFoundError:
        return None
    except (OSError, CibError) as error:
        raise CommandFailed(Exit.NOINPUT, f"{path} cannot be read: {getattr(error, 'strerror', None) or error}") from None
    note = _note(path)
    if note is not None and not note.seen_by:
        _settle(path, msgspec.structs.replace(note, seen_by=wanted.by or "root"))
    base = _base(state / DIRECTORY, note)
    return Fork(document=document, base=base.cib.serialize() if base is not None else b"")


def _base(history: Path, note: LossNote | None) -> Entry | None:
    return Book(history).at_position(note.base) if note is not None and note.base is not None else None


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
