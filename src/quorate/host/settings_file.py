"""Brings quorate.toml in line with what was agreed: whole or not at all, with the rights it had, the former text beside it.

What the text becomes is decided in `model/settings/text`. Without a change nothing is written.
"""

from __future__ import annotations

from pathlib import Path

from quorate import atomic_file
from quorate.model.settings import text_of_file
from quorate.model.settings.agreed import Agreed
from quorate.model.settings.text import written

FORMER = ".old"


def bring_in_line(path: Path, agreed: Agreed) -> bool:
    """Whether anything had to change. Raises OSError, and SettingsError for a file that is no configuration."""
    target = path.resolve()  # a link to it stays one
    data = target.read_bytes()
    former = text_of_file(data, str(path))
    text = written(former, agreed)
    if text == former:
        return False
    as_before = atomic_file.like(target.stat())
    atomic_file.write(target.with_name(target.name + FORMER), data, 0o600, prepare=as_before)
    atomic_file.write(target, text.encode(), 0o600, prepare=as_before)
    return True
