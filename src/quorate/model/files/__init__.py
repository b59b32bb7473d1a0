"""Files that people write, of quorate and of others: their text as values. Nothing is opened here.

This file checks names of files that come from outside: typed, sent by another machine, or read in somebody's file. A name that is joined to
a folder is checked first, so that what it means lies in this folder. Agents have a stricter rule (`model/agents/programs`).
"""

from __future__ import annotations

BYTES_MAX = 255  # of Linux


def is_name(text: str) -> bool:
    """Whether it names one file of a folder, and can be no other place."""
    return (
        text not in ("", ".", "..") and not {"/", "\0"} & set(text) and len(text.encode(errors="replace")) <= BYTES_MAX
    )


def is_below(text: str) -> bool:
    """Whether it names a file of a folder, or of one in it."""
    return all(map(is_name, text.split("/")))
