"""Handles text that XML cannot hold: escapes it, or explains lxml's refusal of it.

Commands put their arguments into XML in many places. lxml checks each, so a command's outermost handler reports that
refusal, and no place needs a check of its own.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

from quorate.model.text.patterns import lazy_pattern

NON_XML_CHARACTER = lazy_pattern("[^\t\n\r\x20-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")
_INVALID_NAME = lazy_pattern("(?:Invalid|Empty) (?:attribute|tag) name(?: (.*))?")
_UNDECODED_BYTES = range(0xDC80, 0xDD00)  # Python keeps such a byte as a lone surrogate.


def escape_non_xml(text: str) -> str:
    """Return the text with a backslash escape for each character that XML cannot hold, or byte that was not UTF-8."""
    return NON_XML_CHARACTER.sub(_escape, text)


def describe_xml_refusal(error: ValueError, words: Iterable[str]) -> str:
    """Return the message for an error of lxml, or "" for any other. `words` are what the user has typed.

    A word with a forbidden character is named by its position, because it may be a password.
    """
    if name := _INVALID_NAME.fullmatch(str(error)):
        subject = name[1] or "an argument"  # lxml does not quote a name that begins with a brace.
        return f"{subject} is not a valid name; use letters, digits, _ - and . , beginning with a letter"
    if not str(error).startswith("All strings must be XML compatible"):
        return ""
    for position, word in enumerate(words, start=1):
        if character := NON_XML_CHARACTER.search(word):
            return (
                f"argument {position} contains the character {character[0]!a}, which is not allowed in a "
                "configuration; remove it"
            )
    return "the input contains a control character, which is not allowed in a configuration; remove it"


def _escape(character: re.Match[str]) -> str:
    code = ord(character[0])
    return f"\\x{code & 0xFF:02x}" if code in _UNDECODED_BYTES else ascii(character[0])[1:-1]
