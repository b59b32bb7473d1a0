"""Reads the small files of the old stack, such as keys, units and environment files."""

from __future__ import annotations

from pathlib import Path

from quorate.tools.failure import CommandFailed, Exit

FILE_BYTES_MAX = 256 * 1024


def load_small_file(path: Path) -> bytes:
    """Return the content of a file. Raises OSError, and CommandFailed if the file is too large."""
    with open(path, "rb") as file:
        data = file.read(FILE_BYTES_MAX + 1)
    if len(data) > FILE_BYTES_MAX:
        raise CommandFailed(Exit.DATAERR, f"{path} is longer than {FILE_BYTES_MAX // 1024} KiB; check what it contains")
    return data


def load_small_text(path: Path) -> str:
    """Return the text of a file, with line feeds as its line ends. Raises OSError, CommandFailed."""
    return load_small_file(path).decode("utf-8-sig", errors="replace").replace("\r\n", "\n").replace("\r", "\n")
