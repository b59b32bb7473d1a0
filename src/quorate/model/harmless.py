"""Characters that people cannot see: text of others is made harmless to a terminal and its reader, and pasted text is read as meant.

Exit reasons, descriptions, names and attributes are written by people with few rights, by agents and by other machines, and root reads
them. So what moves a cursor, changes a title, begins a line or turns the direction of text is written out (`\\n`, `\\x9b`, `\\u202e`).
Every command shows people its text by one of these functions. Programs read other output, which keeps what was written: XML, JSON, and
values on a pipe.
"""

from __future__ import annotations

import io
import re
from collections.abc import Iterable
from typing import TextIO

from quorate.model.patterns import lazy_pattern

_MOVING = "\x00-\x08\x0b-\x1f\x7f-\x9f"  # control characters but for tab and line feed
_TURNING = "\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069"  # Source: Unicode Standard Annex 9, "Directional Formatting Characters"
_PARTING = "\u2028\u2029"  # lines and paragraphs
_BROKEN = "\ud800-\udfff\ufffe\uffff"  # no characters: bytes that were no UTF-8, which a terminal may take for control characters
UNSEEN = re.compile(f"[{_MOVING}{_TURNING}{_PARTING}{_BROKEN}]")
_IN_A_LINE = re.compile(f"[\n{_MOVING}{_TURNING}{_PARTING}{_BROKEN}]")
_AT_TERMINAL = re.compile(rf"\x1b\[(?:0|1|3[1-6]|1;31)m|{UNSEEN.pattern}")  # the colours that our own commands have
_NAMED = {"\n": "\\n", "\r": "\\r"}


def one_line(text: str) -> str:
    """A value within a line, or a whole line."""
    return text if text.isprintable() else _IN_A_LINE.sub(_written_out, text)


def harmless(text: str) -> str:
    """Lines whose line feeds are meant: each value in them has been through `one_line`, or can have none."""
    return UNSEEN.sub(_written_out, text)


def at_terminal(text: str) -> str:
    """The last look at what a terminal gets, whatever it is. Colours pass. XML stays the same document: it has references there."""
    return _AT_TERMINAL.sub(_referred_to if text.startswith("<") else _written_out, text)


def in_xml(text: str) -> str:
    """A document with references to such characters in place of them. Whoever parses it gets what was written."""
    return UNSEEN.sub(_referred_to, text)


def _written_out(found: re.Match[str]) -> str:
    sign = found[0]
    if len(sign) > 1:
        return sign
    return _NAMED.get(sign) or (f"\\x{ord(sign):02x}" if ord(sign) < 256 else f"\\u{ord(sign):04x}")


def _referred_to(found: re.Match[str]) -> str:
    sign = found[0]
    return f"&#x{ord(sign):X};" if len(sign) == 1 and "\x7f" <= sign < "\ud800" else _written_out(found)


# The encoding in which a program of our own writes: the same for every command.


def speak(*streams: TextIO | None) -> None:
    """What is saved is UTF-8 in every locale, as in Pacemaker. A terminal gets its own encoding, and written out what it cannot show. None:
    a closed stream."""
    for stream in streams:
        if isinstance(stream, io.TextIOWrapper):
            if stream.isatty():
                stream.reconfigure(errors="backslashreplace")
            else:
                stream.reconfigure(encoding="utf-8", errors="surrogateescape")


# Characters that nobody can see, in text that people type or paste: no-break spaces of web pages, signs without width, byte order marks.
# `visible` reads them as what was meant: a space, a new line, or nothing. Between two letters of which neither is ASCII they stay: there
# they belong to a text in another script, or to a picture that is made of several.


_SPACES = "\u00a0\u1680\u2000-\u200a\u202f\u205f\u3000"
_LINE_ENDS = "\u2028\u2029"
_WIDTHLESS = "\u00ad\u180e\u200b-\u200f\u202a-\u202e\u2060-\u2064\u2066-\u2069\ufeff"
_RUN = f"[{_SPACES}{_LINE_ENDS}{_WIDTHLESS}]++"
_MISREAD = lazy_pattern(rf"(?<![^\x00-\x7f]){_RUN}|{_RUN}(?![^\x00-\x7f])")
_MEANINGS = (
    (lazy_pattern(f"[{_SPACES}]"), " "),
    (lazy_pattern(f"[{_LINE_ENDS}]"), "\n"),
    (lazy_pattern(f"[{_WIDTHLESS}]"), ""),
)


def visible(text: str) -> str:
    """The text with spaces where spaces were meant."""
    return text if text.isascii() else _MISREAD.sub(_meant, text)


def unseen(text: str) -> tuple[str, ...]:
    """The names of the characters that `visible` would change, each once: ("no-break space (U+00A0)",)."""
    if text.isascii():
        return ()
    import unicodedata

    found = dict.fromkeys(character for run in _MISREAD.findall(text) for character in run)
    return tuple(f"{unicodedata.name(each).lower()} (U+{ord(each):04X})" for each in found)


def in_arguments(arguments: Iterable[str]) -> str:
    """What to say to whoever has typed such characters in a command line; "" where there are none."""
    names = unseen(" ".join(arguments))
    return f"nobody can see {', '.join(names)} in the arguments; if a space was meant, type it again" if names else ""


def _meant(found: re.Match[str]) -> str:
    run = found[0]
    for characters, meaning in _MEANINGS:
        run = characters.sub(meaning, run)
    return run
