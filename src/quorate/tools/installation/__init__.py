"""How an installed quorate becomes part of the machine: `quorate setup`, and what the Debian package does with the same tables.

This module finds the directory below which the installation has its commands, pages and agents.
`places` says what belongs where, and `command` puts it there and takes it away.
"""

from __future__ import annotations

import sys
from pathlib import Path


def prefixes() -> tuple[Path, ...]:
    """The environment's, and that of PREFIX/lib/python3.N/site-packages: pip installs for the system's Python into /usr/local."""
    above = Path(__file__).resolve().parents
    return (Path(sys.prefix), above[min(6, len(above) - 1)])


def prefix() -> Path:
    for candidate in prefixes():
        if (candidate / "share" / "quorate").is_dir():
            return candidate
    raise FileNotFoundError(f"{sys.prefix}: there is no share/quorate here, so quorate is only partly installed; install it again")
