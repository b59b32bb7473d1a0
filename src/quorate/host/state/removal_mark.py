"""Keeps a node that was removed from its cluster from starting again.

A node stops before it is removed, so its own settings still give it a vote. The others no longer answer it, and it
would take them for lost.
"""

from __future__ import annotations

import os
from pathlib import Path

from quorate.base import atomic_file
from quorate.host.places import PlaceError

REMOVAL_MARK_FILE = "removed"


def set_removal_mark(state_dir: Path, *, is_removed: bool) -> None:
    """Write or delete the mark. Raises OSError."""
    path = state_dir / REMOVAL_MARK_FILE
    if is_removed:
        atomic_file.write(path, b"", 0o600)
    elif os.path.exists(path):
        atomic_file.remove(path)


def refuse_if_removed(state_dir: Path) -> None:
    """Raise PlaceError if this node has the mark."""
    path = state_dir / REMOVAL_MARK_FILE
    if os.path.exists(path):
        raise PlaceError(
            f"{path}: this node was stopped to be removed from its cluster; delete this file only if "
            "`quorate node list` on a remaining node shows this node"
        )
