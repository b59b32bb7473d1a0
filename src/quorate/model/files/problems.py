"""Errors in a TOML file, each with its location, its problem and a remedy.

tomllib does not report the line of a key, so lines are found by pattern matching. If the line is not found, the error
is reported without one.

`Sentence | str` is such a message or plain text, and `in_words` renders either as text.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import msgspec

from quorate.model.sentences import Sentence, say, with_remedy
from quorate.model.text.patterns import lazy_pattern
from quorate.model.words import in_words

KeyPath = tuple[str | int, ...]  # The path of a key, such as ("nodes", 0, "address").

_HEADER = lazy_pattern(r"\s*+(\[\[?)\s*+([A-Za-z0-9_.\" -]++)\s*+\]")
_DEPTH_MAX = 64  # The most names in a table's header. No file of quorate has nearly as many.
_ENTRY = lazy_pattern(r"\s*\"?([A-Za-z0-9_-]+)\"?\s*=")


class Mistake(msgspec.Struct, frozen=True, kw_only=True):
    """One error in a file."""

    source: str  # The name of the file.
    line: int  # 0 if unknown.
    key: str
    what: Sentence | str
    remedy: Sentence | str

    def __str__(self) -> str:
        return in_words(self.said)

    @property
    def said(self) -> Sentence:
        """Return the complete localized message, including the location."""
        location = say("flaws.line-of", element=self.source, line=self.line) if self.line else self.source
        return say(
            "flaws.at",
            place=location,
            problem=say("flaws.at", place=self.key, problem=self.problem_and_remedy)
            if self.key
            else self.problem_and_remedy,
        )

    @property
    def problem_and_remedy(self) -> Sentence | str:
        """Return the problem and the remedy, without the location."""
        return with_remedy(self.what, self.remedy)


class SettingsError(Exception):
    """The file cannot be used. `problems` holds all errors that were found, in file order."""

    def __init__(self, problems: Sequence[Mistake]) -> None:
        self.problems = tuple(problems)
        super().__init__(self.problems)

    def __str__(self) -> str:
        return "\n".join(map(str, self.problems))


def key_line_numbers(text: str) -> dict[KeyPath, int]:
    """Return the line number of each table and key, counted from 1."""
    lines: dict[KeyPath, int] = {}
    array_indexes: dict[KeyPath, int] = {}
    table_path: KeyPath = ()
    for number, line in enumerate(text.splitlines(), start=1):
        if header := _HEADER.match(line):
            table_path = _table_path(
                tuple(part.strip('" ') for part in header[2].split(".", _DEPTH_MAX)), header[1] == "[[", array_indexes
            )
            lines.setdefault(table_path, number)
        elif entry := _ENTRY.match(line):
            lines.setdefault((*table_path, entry[1]), number)
    return lines


def line_of(path: KeyPath, lines: Mapping[KeyPath, int]) -> int:
    """Return the line of a key, or else that of its table, or 0 if neither is found."""
    candidates = (candidate for length in range(len(path), 0, -1) for candidate in (path[:length], (*path[:length], 0)))
    return next((lines[candidate] for candidate in candidates if candidate in lines), 0)


def format_key_path(path: KeyPath) -> str:
    """Format a key path for users, who count from 1: ("nodes", 0, "address") becomes `nodes[1].address`."""
    text = ""
    for part in path:
        text += f"[{part + 1}]" if isinstance(part, int) else f".{part}" if text else part
    return text


def _table_path(names: tuple[str, ...], is_array: bool, array_indexes: dict[KeyPath, int]) -> KeyPath:
    path: KeyPath = ()
    for depth, name in enumerate(names):
        path = (*path, name)
        if is_array and depth == len(names) - 1:
            array_indexes[path] = array_indexes.get(path, -1) + 1
        if path in array_indexes:
            path = (*path, array_indexes[path])
    return path
