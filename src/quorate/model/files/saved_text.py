"""Decode text files as editors on any system save them: UTF-8 with or without a byte order mark, or UTF-16 or UTF-32
with one.

A file whose encoding is uncertain is refused, with the cause. Line endings are left unchanged. In a configuration
(`text_of`), invisible characters from pasted text, such as no-break spaces, are normalized outside strings and
comments.
"""

from __future__ import annotations

import codecs
import re

from quorate.model.sentences import say
from quorate.model.text.escaping import replace_invisible
from quorate.model.text.patterns import lazy_pattern
from quorate.model.words import LocalizedError

_BYTE_ORDER_MARKS = (  # The longer marks come first, because that of UTF-32 begins like that of UTF-16.
    (codecs.BOM_UTF32_LE, "utf-32"),
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
    (codecs.BOM_UTF8, "utf-8-sig"),
)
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
    """Decode any text without altering it. `errors` handles bytes that are not UTF-8, as in `bytes.decode`.

    Raises NotText.
    """
    encoding = next((name for mark, name in _BYTE_ORDER_MARKS if data.startswith(mark)), "utf-8")
    if encoding == "utf-8" and b"\0" in data[:2]:
        raise NotText(say("mistakes.no-mark"))  # UTF-16 without a byte order mark
    if encoding.startswith(("utf-16", "utf-32")):
        errors = "strict"
    try:
        return data.decode(encoding, errors)
    except UnicodeDecodeError as error:
        encoding_name = encoding.removesuffix("-sig").upper()
        raise NotText(say("mistakes.no-encoding", place=error.start, encoding=encoding_name)) from None
