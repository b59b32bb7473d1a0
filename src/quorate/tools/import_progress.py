"""The files in the state directory that show how far a node has come in an import from keepalived."""

from __future__ import annotations

import os
from pathlib import Path

from quorate.base import atomic_file, directories
from quorate.model.settings import Settings

ORIGIN_FILE = "imported-keepalived.xml"  # The converted configuration. It is empty on a node that has joined.
SWITCH_FILE = "keepalived-switch.json"


def command_of(step: str) -> str:
    return f"quorate import --from keepalived {step}".rstrip()


def awaits_switch(settings: Settings) -> bool:
    """Return whether this node has the files of an import, and keepalived still serves."""
    state_dir = Path(settings.state_dir)
    return os.path.exists(state_dir / ORIGIN_FILE) and not os.path.exists(state_dir / SWITCH_FILE)


def mark_as_imported(settings: Settings) -> None:
    """Let the import's undo set aside the files of a node that has joined. Raises OSError."""
    state_dir = Path(settings.state_dir)
    directories.own(state_dir, 0o750)
    atomic_file.write(state_dir / ORIGIN_FILE, b"", mode=0o600)
