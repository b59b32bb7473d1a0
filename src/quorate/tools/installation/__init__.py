"""Integrates an installed quorate into the machine.

`layout` defines which file goes where, and `cli/setup` (`quorate setup`) installs and removes the files. The Debian
package uses the same tables. This module finds the installation prefix: the directory that holds the commands, manual
pages and agents.
"""

from __future__ import annotations

import sys
from pathlib import Path

from quorate.base.locations import installation_prefixes


def installation_prefix() -> Path:
    """Return the installation prefix. Raises FileNotFoundError if the installation is incomplete."""
    for candidate in installation_prefixes():
        if (candidate / "share" / "quorate").is_dir():
            return candidate
    raise FileNotFoundError(
        f"{sys.prefix}: there is no share/quorate here, so quorate is only partly installed; install it again"
    )
