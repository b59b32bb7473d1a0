"""The paths of the files and programs of quorate and Corosync on this machine. Commands and a node's processes must
agree on them.

Every command loads this module, so it imports large modules only where they are needed.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from typing import TYPE_CHECKING

from quorate import _build

if TYPE_CHECKING:
    from pathlib import Path

CONFIG_FILE_DEFAULT = "/etc/quorate/quorate.toml"
LAST_EXIT_FILE = "last-exit"  # In the run directory. It says why quorate is not running (host/state/last_exit.py).
PACKAGE_PREFIX = "/usr/lib/quorate"  # The Python environment of the .deb and .rpm packages.
_COROSYNC_PATH = "/usr/sbin:/usr/local/sbin:/sbin:/usr/bin"


def config_file(environ: Mapping[str, str]) -> str:
    """Return the path of quorate.toml for a caller with this environment: QUORATE_CONFIG, or else the default."""
    return environ.get("QUORATE_CONFIG") or CONFIG_FILE_DEFAULT


def config_path(override: str | None) -> Path:
    """Return the path of this process's quorate.toml, or `override` if that is set."""
    from pathlib import Path

    return Path(override or config_file(os.environ))


def installation_prefixes() -> tuple[Path, ...]:
    """Return the prefixes that quorate may be installed under.

    One is `sys.prefix`, and the other is the directory above the package's lib/python3.N/site-packages.

    They differ when pip installs into /usr/local for the system's Python.
    """
    from pathlib import Path

    package_directory = Path(_build.installed_directory())
    install_prefixes = (
        path.parents[min(3, len(path.parents) - 1)] for path in (package_directory.resolve(), package_directory)
    )  # A directory in the path may be a symlink.
    return tuple(dict.fromkeys((Path(_build.installed_prefix()), *install_prefixes)))


def corosync_conf_path() -> Path:
    from pathlib import Path

    from quorate.model.settings import corosync

    return Path(os.environ.get("COROSYNC_MAIN_CONFIG_FILE") or corosync.CONF_FILE_DEFAULT)


def corosync_program(name: str = "corosync") -> str | None:
    """Return the path of one of Corosync's programs, or None if it is not installed."""
    import shutil

    return shutil.which(name, path=_COROSYNC_PATH)


def is_corosync_running() -> bool:
    """Return whether Corosync is running in this network namespace. That explains why its ports are in use."""
    from quorate.model.settings import corosync

    try:
        with open("/proc/net/unix", encoding="utf-8", errors="replace") as table:
            return corosync.has_cmap_socket(table)
    except OSError:
        return False
