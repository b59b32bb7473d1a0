"""Convert task options to crm shell syntax, quoting each value so that it stays one value whatever it contains."""

from __future__ import annotations

import re
from typing import Any

_NAME = re.compile(r"[\w#][\w.:#@/+-]*")
_CHANGED_BY_SHELL = re.compile(
    "[\u00a0\u00ab\u00bb\u2018-\u201f\u2033]"
)  # the crm shell reads these as plain quotation marks and spaces


class Unwritable(ValueError):
    """The task cannot be expressed in crm syntax.

    The message gives the remedy, and never a value, which may be secret.
    """


def name(text: Any) -> str:
    if not _NAME.fullmatch(str(text)):
        raise Unwritable(f"{text!r} is not a name; use letters, digits, and - _ . without spaces")
    return str(text)


def pairs(keyword: str, values: dict[str, Any] | None) -> list[str]:
    """Return the words of `keyword name="value" ...`, or none if there are no values. Null values are skipped."""
    words = [f"{name(key)}={_value(key, value)}" for key, value in (values or {}).items() if value is not None]
    return [keyword, *words] if words else []


def _value(key: str, value: Any) -> str:
    if isinstance(value, (dict, list)):
        raise Unwritable(f"the value of {key} is a list or a dictionary; write it as one text")
    text = str(value).lower() if isinstance(value, bool) else str(value)
    if not text.replace("\t", " ").isprintable() or _CHANGED_BY_SHELL.search(text):
        raise Unwritable(
            f"the value of {key} has a line break, an invisible character or a typographic quotation mark; remove it"
        )
    return f'"{escaped(text)}"'


def escaped(text: str) -> str:
    """Escape text for use between double quotes."""
    return text.replace("\\", "\\\\").replace('"', '\\"')
