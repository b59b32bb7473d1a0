"""The files in the state directory that show how far a node has come in an import from keepalived."""

from __future__ import annotations

import os
from pathlib import Path

from quorate.model.settings import FILE_BYTES_MAX, Settings

from ..failure import CommandFailed, Exit
from .node_files import is_manager_running

ORIGIN_FILE = "imported-keepalived.xml"  # The converted configuration.
SWITCH_FILE = "keepalived-switch.json"


def command_of(step: str) -> str:
    return f"quorate import --from keepalived {step}".rstrip()


def awaits_switch(settings: Settings) -> bool:
    """Return whether this node has the files of an import, and keepalived still serves."""
    state_dir = Path(settings.state_dir)
    return os.path.exists(state_dir / ORIGIN_FILE) and not os.path.exists(state_dir / SWITCH_FILE)


def cib_for_invitees(settings: Settings) -> str:
    """Return the imported configuration for the nodes that join, or "" if they get it from this node's manager.

    Two of three nodes are a majority. If they started first and without it, their empty CIB would replace it. Only a
    pair's can be too long to send. Raises CommandFailed.
    """
    if not awaits_switch(settings) or is_manager_running(settings):
        return ""
    path = Path(settings.state_dir) / ORIGIN_FILE
    try:
        return path.read_text("utf-8", "replace") if path.stat().st_size <= FILE_BYTES_MAX else ""
    except OSError as error:
        raise CommandFailed(Exit.NOINPUT, f"{path} cannot be read ({error.strerror}); run this as root") from None
