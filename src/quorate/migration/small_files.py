"""Reads the small files of the old stack, such as keys, units and environment files.

Their comments may be in any encoding. So invalid bytes are decoded as U+FFFD, and `require_decoded` refuses them in
what the import uses.
"""

from __future__ import annotations

from pathlib import Path

from quorate.model.files import saved_text
from quorate.model.words import in_words
from quorate.tools.failure import CommandFailed, Exit

FILE_BYTES_MAX = 256 * 1024
_INVALID_BYTE = "\ufffd"


def load_small_file(path: Path) -> bytes:
    """Return the content of a file. Raises OSError, and CommandFailed if the file is too large."""
    with open(path, "rb") as file:
        data = file.read(FILE_BYTES_MAX + 1)
    if len(data) > FILE_BYTES_MAX:
        raise CommandFailed(Exit.DATAERR, f"{path} is longer than {FILE_BYTES_MAX // 1024} KiB; check what it contains")
    return data


def load_small_text(path: Path) -> str:
    """Return the text of a file, with line feeds as its line ends. Raises OSError, CommandFailed."""
    return decode_file(load_small_file(path), path)


def decode_file(data: bytes, path: Path) -> str:
    """Return the text of a file's content, with line feeds as its line ends. Raises CommandFailed."""
    try:
        return saved_text.decode_text(data, errors="replace").replace("\r\n", "\n").replace("\r", "\n")
    except saved_text.NotText as error:
        raise CommandFailed(Exit.DATAERR, f"{path}: {error}; {in_words(saved_text.REMEDY)}") from None


def require_decoded(value: str, place: str) -> None:
    """Raise CommandFailed if the value had invalid bytes. The message omits the value, which may be a password."""
    if _INVALID_BYTE in value:
        raise CommandFailed(Exit.DATAERR, f"{place}: a character is not UTF-8; {in_words(saved_text.REMEDY)}")
