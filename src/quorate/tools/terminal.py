"""Text for people at a terminal: colours, and sentences in lines of a certain width.

A text is made without colours and painted last, so that scripts get it as it is. A colour only repeats what the words say.
`Invocation.wants_colours` decides whether there are any.
"""

from __future__ import annotations

import re
import textwrap
from collections.abc import Iterable, Sequence

import msgspec

BOLD, RED, GREEN, YELLOW, ALARM = "1", "31", "32", "33", "1;31"  # ALARM: bold and red


class ColourRule(msgspec.Struct, frozen=True):
    """A pattern with its colour. The first group of `pattern` is painted, or all of it if there is none."""

    pattern: re.Pattern[str]
    style: str


def rule(pattern: str, style: str) -> ColourRule:
    return ColourRule(re.compile(pattern), style)


def paint(text: str, rules: Sequence[ColourRule]) -> str:
    """Colour each line of a text by the first rule that fits."""
    return "\n".join(_painted(line, rules) for line in text.split("\n"))


def _painted(line: str, rules: Sequence[ColourRule]) -> str:
    for each in rules:
        found = each.pattern.search(line)
        if found is not None:
            begin, end = found.span(1 if each.pattern.groups else 0)
            return f"{line[:begin]}\033[{each.style}m{line[begin:end]}\033[0m{line[end:]}"
    return line


_COMMAND = re.compile(r"`[^`]*`")
_JOINT = "\0"  # stands for a space at which no line may end


def paragraph(text: str, width: int, indent: str = "", commands: Iterable[str] = ()) -> list[str]:
    """What stands in backquotes and these `commands` stay whole, also when that makes a line longer: they are there to be copied."""
    held = _COMMAND.sub(lambda command: command[0].replace(" ", _JOINT), text)
    for command in commands:
        held = held.replace(command, command.replace(" ", _JOINT))
    lines = textwrap.wrap(
        held, width, initial_indent=indent, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False
    )
    return [line.replace(_JOINT, " ") for line in lines]
