"""Formatting of text for a terminal: colouring and line wrapping.

Text is built without colours and coloured last, so scripts get the plain text. A colour never adds information that the
words lack. `Invocation.wants_colours` decides whether colours are used.
"""

from __future__ import annotations

import re
import textwrap
from collections.abc import Iterable, Sequence

import msgspec

BOLD, RED, GREEN, YELLOW, ALARM = "1", "31", "32", "33", "1;31"  # ALARM: bold and red


class ColourRule(msgspec.Struct, frozen=True):
    """A pattern and the ANSI style for its match. The first group of `pattern` is coloured, or the whole match if it
    has no group.
    """

    pattern: re.Pattern[str]
    style: str


def rule(pattern: str, style: str) -> ColourRule:
    return ColourRule(re.compile(pattern), style)


def paint(text: str, rules: Sequence[ColourRule]) -> str:
    """Colour each line of a text by the first rule that matches it."""
    return "\n".join(_painted(line, rules) for line in text.split("\n"))


def _painted(line: str, rules: Sequence[ColourRule]) -> str:
    for each in rules:
        found = each.pattern.search(line)
        if found is not None:
            begin, end = found.span(1 if each.pattern.groups else 0)
            return f"{line[:begin]}\033[{each.style}m{line[begin:end]}\033[0m{line[end:]}"
    return line


_COMMAND = re.compile(r"`[^`]*`")
_JOINT = "\0"  # placeholder for a space at which a line must not be broken


def paragraph(text: str, width: int, indent: str = "", commands: Iterable[str] = ()) -> list[str]:
    """Wrap a text to `width`, and return its lines.

    Spans in backquotes and the given `commands` are never broken, even if a line gets too long, because users copy
    them.
    """
    held = _COMMAND.sub(lambda command: command[0].replace(" ", _JOINT), text)
    for command in commands:
        held = held.replace(command, command.replace(" ", _JOINT))
    lines = textwrap.wrap(
        held, width, initial_indent=indent, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False
    )
    return [line.replace(_JOINT, " ") for line in lines]
