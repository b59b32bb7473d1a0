"""Turns names that come from the kernel into text.

Mount points, file names and process names are bytes, and any user can choose them. Strict decoding raises an error if
they are not UTF-8. Python's surrogate escapes only postpone that error until the name is written to a socket or a log.
So this module replaces each invalid byte with a backslash escape of its hexadecimal value. The result can be compared
and shown, but it no longer opens a file with such a name.

`tests/unit/repository/test_guarded_input.py` checks that other code reads /proc and /sys through this module.
"""

from __future__ import annotations

import os


def decode_name(name: bytes | str) -> str:
    """Return a name as text that can be encoded. A `str` may have surrogate escapes, as from `os.listdir`."""
    data = name.encode(errors="surrogateescape") if isinstance(name, str) else name
    return data.decode(errors="backslashreplace")


def decode_names(value: object) -> object:
    """Return plain lists, tuples and dictionaries with `decode_name` applied to each string in them."""
    if isinstance(value, dict):
        return {decode_names(key): decode_names(item) for key, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [decode_names(item) for item in value]
    return decode_name(value) if isinstance(value, str) else value


def is_text(name: str) -> bool:
    """Return whether a name from a directory listing is valid UTF-8."""
    return decode_name(name) == name


def read_text(path: str | os.PathLike[str]) -> str:
    """Return the content of a file in /proc or /sys. Raises OSError."""
    with open(path, "rb", buffering=0) as file:
        return decode_name(file.read())


def read_lines(path: str | os.PathLike[str]) -> list[str]:
    """Return the lines of a file in /proc or /sys. Raises OSError."""
    return split_lines(read_text(path))


def split_lines(text: str) -> list[str]:
    """Split at line feeds only. `str.splitlines` also splits at carriage returns and form feeds, which the kernel
    leaves in names.
    """
    return [line for line in text.split("\n") if line]
