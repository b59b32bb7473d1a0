"""The encoding in which a program of our own writes: the same for every command."""

from __future__ import annotations

import io
from typing import TextIO


def speak(*streams: TextIO | None) -> None:
    """What is saved is UTF-8 in every locale, as in Pacemaker. A terminal gets its own encoding, and written out what it cannot show. None:
    a closed stream."""
    for stream in streams:
        if isinstance(stream, io.TextIOWrapper):
            if stream.isatty():
                stream.reconfigure(errors="backslashreplace")
            else:
                stream.reconfigure(encoding="utf-8", errors="surrogateescape")
