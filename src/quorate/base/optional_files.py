"""Reads files that a machine need not have."""

from __future__ import annotations

import os


def read_text_or_empty(path: str | os.PathLike[str], characters_max: int | None = None) -> str:
    """Return the text of a file, or "" if it cannot be read. Bytes that cannot be decoded are replaced."""
    try:
        with open(path, errors="replace") as file:
            return file.read(characters_max)
    except OSError:
        return ""


def is_present(path: str | os.PathLike[str]) -> bool:
    """Return whether a file exists. Raises OSError if that is unknown, which `Path.exists` hides from Python 3.14 on."""
    try:
        os.stat(path)
    except (FileNotFoundError, NotADirectoryError):
        return False
    return True
