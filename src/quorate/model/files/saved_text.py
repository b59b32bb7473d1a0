"""The text of a file as editors of all systems save it: UTF-8 with or without a byte order mark, UTF-16 or UTF-32 with one.

What cannot be told for certain is refused with its cause. Line ends stay as they are. In a configuration (`text_of`), a character
that nobody can see counts as the space that was meant, unless it stands in quotation marks or a comment.
"""

from __future__ import annotations

import codecs
import re

from quorate.model.harmless import visible
from quorate.model.patterns import lazy_pattern
from quorate.model.sentences import say
from quorate.model.words import SaidError

_MARKS = (  # the longer ones first: that of UTF-32 begins like that of UTF-16
    (codecs.BOM_UTF32_LE, "utf-32"),
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
    (codecs.BOM_UTF8, "utf-8-sig"),
)
_KEPT = lazy_pattern(  # texts of TOML in their four kinds of quotation marks, and comments
    r"""(?P<kept>\"{3}[\s\S]*?\"{3}|'{3}[\s\S]*?'{3}|"(?:[^"\\\n]|\\.)*"|'[^'\n]*'|\#[^\n]*)|[^"'\#]+|["']""",
    re.VERBOSE,
)
CONFIGURATION_BYTES_MAX = 1024 * 1024
SECRET_EDGES = "\ufeff\r\n"  # as agents/alert/alerting.py has them
REMEDY = say("mistakes.save-as-utf8")


class NotText(SaidError):
    """What is wrong, as the end of a sentence that begins with the file; the remedy is `REMEDY`."""


def text_of(data: bytes) -> str:
    """A configuration in TOML. Raises NotText."""
    text = decoded(data)
    return text if text.isascii() else _KEPT.sub(lambda part: part[0] if part["kept"] else visible(part[0]), text)


def secret_in(data: bytes) -> str:
    """The secret in a file that holds only that, without what an editor leaves before and behind it. Raises NotText."""
    return decoded(data).strip(SECRET_EDGES)


def decoded(data: bytes, *, errors: str = "strict") -> str:
    """Any text, as it is. Raises NotText. `errors`: for bytes that are not UTF-8, as `bytes.decode` has it."""
    encoding = next((name for mark, name in _MARKS if data.startswith(mark)), "utf-8")
    if encoding == "utf-8" and b"\0" in data[:2]:
        raise NotText(say("mistakes.no-mark"))
    if encoding.startswith(("utf-16", "utf-32")):
        errors = "strict"
    try:
        return data.decode(encoding, errors)
    except UnicodeDecodeError as error:
        what = encoding.removesuffix("-sig").upper()
        raise NotText(say("mistakes.no-encoding", place=error.start, encoding=what)) from None
