"""Parsers for hand-written files, both quorate's own and those of other programs. Nothing in this package opens a file.

This module validates untrusted file names: typed by a user, sent by another machine, or read from a file. A name is
checked before it is joined to a directory, so that the path cannot escape that directory. Agent names have a stricter
rule (`model/agents/programs`).
"""

from __future__ import annotations

NAME_BYTES_MAX = 255  # The longest file name on Linux.


def is_plain_file_name(text: str) -> bool:
    """Return whether the text is a single file name, which cannot refer to anything outside its directory."""
    return (
        text not in ("", ".", "..")
        and not {"/", "\0"} & set(text)
        and len(text.encode(errors="replace")) <= NAME_BYTES_MAX
    )


def is_contained_path(text: str) -> bool:
    """Return whether the text is a relative path that stays within its directory."""
    return all(map(is_plain_file_name, text.split("/")))
