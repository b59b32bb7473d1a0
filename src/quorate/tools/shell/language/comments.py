"""Turns the comments of a file into texts that XML can hold, says what that has changed, and reads them back."""

from __future__ import annotations

import re
import sys
from collections.abc import Callable, Iterable

from quorate.model.text.patterns import lazy_pattern
from quorate.model.text.xml_errors import escape_non_xml

_CHARACTER_REFERENCE = lazy_pattern("&#([0-9]{3,7});")


def storable_comments(comments: Iterable[str], warn: Callable[[str], None]) -> tuple[str, ...]:
    """Return the comments as they are stored. `warn` is called for each that changes, unless it has no words."""
    texts = []
    for comment in comments:
        text = escape_non_xml(comment)
        if "--" in text:
            if any(map(str.isalnum, text)):
                warn(f'the comment "{text}" is left out, because a stored comment cannot contain "--"')
            continue
        if text != comment:
            warn(f'a comment is stored as "{text}"; save the file as UTF-8, and without control characters')
        texts.append(f"{text} " if text.endswith("-") else text)  # An XML comment cannot end with a hyphen.
    return tuple(texts)


def comment_text(stored_text: str) -> str:
    """Return a stored comment as it was written.

    XML that is sent as ASCII has references for the other characters, and a parser does not resolve them in a comment.
    """
    return _CHARACTER_REFERENCE.sub(_resolve, stored_text)


def _resolve(reference: re.Match[str]) -> str:
    code = int(reference[1])
    return chr(code) if 128 <= code <= sys.maxunicode else reference[0]
