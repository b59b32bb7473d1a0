"""Colours for people at a terminal. A text is made without them and painted last, so that scripts get it as it is.

A colour only repeats what the words say. `Invocation.wants_colours` decides whether there are any.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

import msgspec

BOLD, RED, GREEN, YELLOW, ALARM = "1", "31", "32", "33", "1;31"  # ALARM: bold and red


class Rule(msgspec.Struct, frozen=True):
    """A pattern with its colour. The first group of `pattern` is painted, or all of it if there is none."""

    pattern: re.Pattern[str]
    style: str


def rule(pattern: str, style: str) -> Rule:
    return Rule(re.compile(pattern), style)


def paint(text: str, rules: Sequence[Rule]) -> str:
    """Colour each line of a text by the first rule that fits."""
    return "\n".join(_painted(line, rules) for line in text.split("\n"))


def _painted(line: str, rules: Sequence[Rule]) -> str:
    for each in rules:
        found = each.pattern.search(line)
        if found is not None:
            begin, end = found.span(1 if each.pattern.groups else 0)
            return f"{line[:begin]}\033[{each.style}m{line[begin:end]}\033[0m{line[end:]}"
    return line
