"""Formatting of text for a terminal: colouring and line wrapping.

Text is built without colours and coloured last, so scripts get the plain text. A colour never adds information that the
words lack. `Invocation.uses_colour` decides whether colours are used.
"""

from __future__ import annotations

import re
import textwrap
from collections.abc import Iterable, Sequence

import msgspec

BOLD, RED, GREEN, YELLOW, BOLD_RED = "1", "31", "32", "33", "1;31"  # ANSI style codes


class ColourRule(msgspec.Struct, frozen=True):
    """A pattern and the ANSI style for its match. The first group of `pattern` is coloured, or the whole match if it
    has no group.
    """

    pattern: re.Pattern[str]
    style: str


def make_colour_rule(pattern: str, style: str) -> ColourRule:
    return ColourRule(re.compile(pattern), style)


def colourize(text: str, rules: Sequence[ColourRule]) -> str:
    """Colour each line of a text by the first rule that matches it."""
    return "\n".join(_colourize_line(line, rules) for line in text.split("\n"))


def _colourize_line(line: str, rules: Sequence[ColourRule]) -> str:
    for colour_rule in rules:
        match = colour_rule.pattern.search(line)
        if match is not None:
            begin, end = match.span(1 if colour_rule.pattern.groups else 0)
            return f"{line[:begin]}\033[{colour_rule.style}m{line[begin:end]}\033[0m{line[end:]}"
    return line


_BACKQUOTED_SPAN = re.compile(r"`[^`]*`")
_NO_BREAK_SPACE = "\0"  # placeholder for a space at which a line must not be broken


def wrap_paragraph(text: str, width: int, indent: str = "", commands: Iterable[str] = ()) -> list[str]:
    """Wrap a text to `width`, and return its lines.

    Spans in backquotes and the given `commands` are never broken, even if a line gets too long, because users copy
    them.
    """
    protected_text = _BACKQUOTED_SPAN.sub(lambda command: command[0].replace(" ", _NO_BREAK_SPACE), text)
    for command in commands:
        protected_text = protected_text.replace(command, command.replace(" ", _NO_BREAK_SPACE))
    lines = textwrap.wrap(
        protected_text,
        width,
        initial_indent=indent,
        subsequent_indent=indent,
        break_long_words=False,
        break_on_hyphens=False,
    )
    return [line.replace(_NO_BREAK_SPACE, " ") for line in lines]
