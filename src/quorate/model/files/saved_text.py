"""Decode text files as editors on any system save them: UTF-8 with or without a byte order mark, or UTF-16 with one.

The encoding is never guessed: any other file is refused, with the cause. Line endings are left unchanged. In a
configuration (`text_of`), invisible characters from pasted text, such as no-break spaces, are normalized outside
strings and comments.
"""

from __future__ import annotations

import re

import webencodings

from quorate.model.sentences import say
from quorate.model.text.escaping import replace_invisible
from quorate.model.text.patterns import lazy_pattern
from quorate.model.words import LocalizedError

_TOML_TOKEN = lazy_pattern(  # Matches TOML's four kinds of strings, and comments, as `kept`.
    r"""(?P<kept>\"{3}[\s\S]*?\"{3}|'{3}[\s\S]*?'{3}|"(?:[^"\\\n]|\\.)*"|'[^'\n]*'|\#[^\n]*)|[^"'\#]+|["']""",
    re.VERBOSE,
)
CONFIGURATION_BYTES_MAX = 1024 * 1024
# The characters that are stripped from both ends of a secret; the same as in agents/alert/alerting.py.
SECRET_STRIP_CHARACTERS = "\ufeff\r\n"
REMEDY = say("mistakes.save-as-utf8")


class NotText(LocalizedError):
    """A file is not valid text. The message completes a sentence that begins with the file's name; the remedy is
    `REMEDY`.
    """


# Do not rename this function. A process that outlives an upgrade (such as the one that serves exported volumes) still
# has the old copy of this module loaded. It may then import the new `toml.py`, which calls this function by name.
def text_of(data: bytes) -> str:
    """Decode a TOML configuration. Raises `NotText`."""
    text = decode_text(data)
    return (
        text
        if text.isascii()
        else _TOML_TOKEN.sub(lambda part: part[0] if part["kept"] else replace_invisible(part[0]), text)
    )


def secret_in(data: bytes) -> str:
    """Return the secret in a file that holds nothing else, without the byte order mark and line breaks that editors
    add.

    Raises NotText.
    """
    return decode_text(data).strip(SECRET_STRIP_CHARACTERS)


def decode_text(data: bytes, *, errors: str = "strict") -> str:
    """Decode any text without altering it. `errors` handles invalid bytes, as in `bytes.decode`. Raises NotText."""
    # UTF-16 without a mark would be taken for UTF-8, and UTF-32 for one of the two.
    if b"\0" in data[:2] or data[2:4] == b"\0\0":
        raise NotText(say("mistakes.no-mark"))
    try:
        text, _ = webencodings.decode(data, webencodings.UTF8, errors)
    except UnicodeDecodeError as error:
        place = len(data) - len(error.object) + error.start  # The error does not count the byte order mark.
        raise NotText(say("mistakes.no-encoding", place=place, encoding=error.encoding.upper())) from None
    return text
