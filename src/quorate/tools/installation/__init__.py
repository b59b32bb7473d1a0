"""Integrates an installed quorate into the machine. `quorate setup` does this, and the Debian package uses the same
tables.

This module finds the directory below which the installation has its commands, pages and agents.
`layout` says what belongs where, and `cli/setup` puts it there and takes it away.
"""

from __future__ import annotations

import sys
from pathlib import Path

from quorate.base.locations import prefixes


def prefix() -> Path:
    for candidate in prefixes():
        if (candidate / "share" / "quorate").is_dir():
            return candidate
    raise FileNotFoundError(
        f"{sys.prefix}: there is no share/quorate here, so quorate is only partly installed; install it again"
    )
