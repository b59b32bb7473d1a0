"""Handle invisible characters: escape them in untrusted text for a terminal, and normalize them in pasted text.

Exit reasons, descriptions, names and attributes are written by unprivileged users, agents and other machines, and root
reads them. So any character that moves the cursor, changes a title, begins a line or reverses the direction of text is
escaped (`\\n`, `\\x9b`, `\\u202e`). Every command passes its human-readable output through one of these functions.
Output for programs keeps the original text: XML, JSON, and values on a pipe.
"""

from __future__ import annotations

import io
import re
from collections.abc import Iterable, Mapping
from typing import TextIO

from quorate.model.text.patterns import lazy_pattern

_CONTROL = "\x00-\x08\x0b-\x1f\x7f-\x9f"  # The control characters except tab and line feed.
_DIRECTIONAL = "\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069"  # Source: Unicode Standard Annex 9, "Directional Formatting Characters"
_SEPARATORS = "\u2028\u2029"  # The line and paragraph separators.
# Non-characters, from bytes that were not UTF-8. A terminal may take those for control characters.
_NON_CHARACTERS = "\ud800-\udfff\ufffe\uffff"
UNSAFE_CHARACTERS = lazy_pattern(f"[{_CONTROL}{_DIRECTIONAL}{_SEPARATORS}{_NON_CHARACTERS}]")
_UNSAFE_IN_LINE = lazy_pattern(f"[\n{_CONTROL}{_DIRECTIONAL}{_SEPARATORS}{_NON_CHARACTERS}]")
# Also matches the colour codes that quorate's own commands use, so that they can be kept.
_UNSAFE_OR_COLOUR = lazy_pattern(rf"\x1b\[(?:0|1|3[1-6]|1;31)m|{UNSAFE_CHARACTERS.pattern}")
_NAMED_ESCAPES = {"\n": "\\n", "\r": "\\r"}
_ENTITIES = str.maketrans({"&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&quot;", "'": "&#x27;"})


def escape_one_line(text: str) -> str:
    """Escape a value that must stay on one line, or a whole line."""
    return text if text.isprintable() else _UNSAFE_IN_LINE.sub(_backslash_escape, text)


def escape_lines(text: str) -> str:
    """Escape text whose line feeds are intended.

    Each value in it must have passed through `escape_one_line`, or be unable to contain a line feed.
    """
    return UNSAFE_CHARACTERS.sub(_backslash_escape, text)


def escape_for_terminal(text: str) -> str:
    """Escape any output just before it goes to a terminal. Colours are kept. XML gets character references, so it stays
    the same document.
    """
    return _UNSAFE_OR_COLOUR.sub(_character_reference if text.startswith("<") else _backslash_escape, text)


def allows_colour(environ: Mapping[str, str]) -> bool:
    """Return whether a terminal may get colours: it supports them, and NO_COLOR (https://no-color.org) is not set."""
    return not environ.get("NO_COLOR") and environ.get("TERM", "dumb") != "dumb"


def escape_xml(text: str) -> str:
    """Replace unsafe characters in an XML document with character references, so that a parser still gets the original
    text.
    """
    return UNSAFE_CHARACTERS.sub(_character_reference, text)


def escape_markup(text: str) -> str:
    """Escape text for XML or HTML like `html.escape`, whose import costs a daemon half a megabyte of entity tables."""
    return text.translate(_ENTITIES)


def _backslash_escape(match: re.Match[str]) -> str:
    character = match[0]
    if len(character) > 1:
        return character
    return _NAMED_ESCAPES.get(character) or (
        f"\\x{ord(character):02x}" if ord(character) < 256 else f"\\u{ord(character):04x}"
    )


def _character_reference(match: re.Match[str]) -> str:
    character = match[0]
    return (
        f"&#x{ord(character):X};"
        if len(character) == 1 and "\x7f" <= character < "\ud800"
        else _backslash_escape(match)
    )


def set_output_encoding(*streams: TextIO | None) -> None:
    """Configure the encoding of output streams. None stands for a closed stream.

    Redirected output is UTF-8 in every locale, as in Pacemaker. A terminal keeps its own encoding, and gets escapes for
    what it cannot show.
    """
    for stream in streams:
        if isinstance(stream, io.TextIOWrapper):
            if stream.isatty():
                stream.reconfigure(errors="backslashreplace")
            else:
                stream.reconfigure(encoding="utf-8", errors="surrogateescape")


# Invisible characters in typed or pasted text: no-break spaces from web pages, zero-width characters, and byte order
# marks. `replace_invisible` replaces them with what was meant: a space, a newline, or nothing. They are kept between
# two non-ASCII characters, where they belong to text in another script or to a composed emoji.


_SPACES = "\u00a0\u1680\u2000-\u200a\u202f\u205f\u3000"
_LINE_ENDS = "\u2028\u2029"
_ZERO_WIDTH = "\u00ad\u180e\u200b-\u200f\u202a-\u202e\u2060-\u2064\u2066-\u2069\ufeff"
_INVISIBLE_RUN = f"[{_SPACES}{_LINE_ENDS}{_ZERO_WIDTH}]++"
_UNINTENDED_INVISIBLES = lazy_pattern(rf"(?<![^\x00-\x7f]){_INVISIBLE_RUN}|{_INVISIBLE_RUN}(?![^\x00-\x7f])")
_REPLACEMENTS = (
    (lazy_pattern(f"[{_SPACES}]"), " "),
    (lazy_pattern(f"[{_LINE_ENDS}]"), "\n"),
    (lazy_pattern(f"[{_ZERO_WIDTH}]"), ""),
)


def replace_invisible(text: str) -> str:
    """Return the text with invisible characters replaced by what was meant."""
    return text if text.isascii() else _UNINTENDED_INVISIBLES.sub(_replacement, text)


def invisible_character_names(text: str) -> tuple[str, ...]:
    """Return the distinct names of the characters that `replace_invisible` would change, such as ("no-break space
    (U+00A0)",).
    """
    if text.isascii():
        return ()
    import unicodedata

    characters = dict.fromkeys(character for run in _UNINTENDED_INVISIBLES.findall(text) for character in run)
    return tuple(f"{unicodedata.name(invisible).lower()} (U+{ord(invisible):04X})" for invisible in characters)


def format_invisible_warning(arguments: Iterable[str]) -> str:
    """Return a warning about invisible characters in a command line, or "" if there are none."""
    names = invisible_character_names(" ".join(arguments))
    return f"nobody can see {', '.join(names)} in the arguments; if a space was meant, type it again" if names else ""


def _replacement(match: re.Match[str]) -> str:
    run = match[0]
    for characters, replacement in _REPLACEMENTS:
        run = characters.sub(replacement, run)
    return run
