"""Where staged changes lie while no console runs: a file in the state directory, which was opened with root's rights.

A line for each change, and one for each that was dropped. It may hold secrets of the configuration, so that nobody else may read it.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable
from pathlib import Path

import msgspec

from ..values import Effects

FORMAT = 1  # docs/upgrade.md lists it
BYTES_MAX = 64 * 1024 * 1024  # then it is written anew
_TITLE = "quorate-staged"


class Staged(msgspec.Struct, frozen=True, kw_only=True):
    """A staged change of the configuration. `epoch`: of the configuration for which the patch is. `shown`: its effects when it was
    staged."""

    id: str
    by: str
    created_at: int
    patch: bytes
    lines: tuple[str, ...]
    epoch: tuple[int, int]
    shown: Effects | None = None


class _Line(msgspec.Struct, frozen=True, omit_defaults=True):
    staged: Staged | None = None
    dropped: str = ""


class StagedStore:
    """`path` None: nothing outlives the process. `complain` is told why the file cannot be used."""

    def __init__(self, path: Path | None = None, complain: Callable[[str], None] = lambda text: None) -> None:
        self.found: dict[str, Staged] = {}
        self._complain = complain
        self._file = -1
        if path is None:
            return
        try:
            self.found = _read(path)
            new = path.with_name(f"{path.name}.new")
            new.unlink(missing_ok=True)
            self._file = os.open(new, os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_APPEND | os.O_CLOEXEC, 0o600)
            self.write_anew(self.found.values())
            if self._file >= 0:  # else the disk is full, and the former file has more
                os.replace(new, path)
        except (OSError, ValueError) as error:
            self._give_up(f"{path}: {error}")

    @property
    def file(self) -> int:
        """The descriptor of the file; -1 if there is none."""
        return self._file

    def add(self, staged: Staged) -> None:
        self._write(_Line(staged))

    def drop(self, name: str) -> None:
        self._write(_Line(dropped=name))

    def is_full(self) -> bool:
        return self._file >= 0 and os.fstat(self._file).st_size > BYTES_MAX

    def write_anew(self, known: Iterable[Staged]) -> None:
        if self._file >= 0:
            os.ftruncate(self._file, 0)
            self._put(f"{_TITLE} {FORMAT}".encode())
            for each in known:
                self._write(_Line(each))

    def _write(self, line: _Line) -> None:
        self._put(msgspec.json.encode(line))

    def _put(self, text: bytes) -> None:
        if self._file < 0:
            return
        data = memoryview(text + b"\n")
        try:
            while data:
                data = data[os.write(self._file, data) :]
        except OSError as error:
            self._give_up(str(error))

    def _give_up(self, reason: str) -> None:
        self._complain(f"staged changes end with this console: {reason}")
        if self._file >= 0:
            os.close(self._file)
        self._file = -1


def _read(path: Path) -> dict[str, Staged]:
    """Read the staged changes from their file. Raises OSError, and ValueError for what another version has written. A line that was cut
    off, as by a power failure, is skipped."""
    if not path.exists():
        return {}
    title, *lines = path.read_bytes().split(b"\n")
    if lines and title != f"{_TITLE} {FORMAT}".encode():
        raise ValueError(f"it begins with {title[:40]!r}, and this release reads format {FORMAT}")
    found: dict[str, Staged] = {}
    for text in filter(None, lines):
        try:
            line = msgspec.json.decode(text, type=_Line)
        except msgspec.MsgspecError:
            continue
        if line.staged is not None:
            found[line.staged.id] = line.staged
        found.pop(line.dropped, None)
    return found
