"""Find messages in English text by their codes, so that a test does not depend on their wording.

The wording is pinned once, in tests/golden/messages. A field is given as it appears in the text. A field that is not
given matches anything.
"""

from __future__ import annotations

import re
import string

from quorate.model.words import table


def pattern_of(code: str, /, **fields: str) -> str:
    """Return a regular expression that matches the English text of a message, however its lines are wrapped."""
    component, _, name = code.partition(".")
    pieces = list(string.Formatter().parse(table("english", component)[name]))
    unknown = fields.keys() - {field for _, field, _, _ in pieces}
    assert not unknown, f"the message {code} has no field {sorted(unknown)}"
    pattern = ""
    for literal, field, spec, _ in pieces:
        pattern += _escape(literal.replace("\n", ""))
        if spec and "|" in spec:
            pattern += f"(?:{'|'.join(map(_escape, spec.split('|')))})"
        elif field is not None:
            pattern += _escape(fields[field]) if field in fields else "(?s:.*?)"
    return pattern.removeprefix("(?s:.*?)")  # A search would try this at every position.


def has_message(text: str, code: str, /, **fields: str) -> bool:
    """Return whether the text contains the message."""
    return re.search(pattern_of(code, **fields), text) is not None


def _escape(text: str) -> str:
    return r"\s+".join(map(re.escape, re.split(r"\s+", text)))
