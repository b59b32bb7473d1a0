"""Where the files and programs of quorate and Corosync are on this machine. Commands and the processes of a node must agree on this."""

from __future__ import annotations

import os
import shutil
import sys
from pathlib import Path

from quorate.model.settings import CONFIG_FILE_DEFAULT

_COROSYNC_PATH = "/usr/sbin:/usr/local/sbin:/sbin:/usr/bin"


def config_path(given: str | None) -> Path:
    """The configuration file: as given, else by QUORATE_CONFIG, else the usual place."""
    return Path(given or os.environ.get("QUORATE_CONFIG") or CONFIG_FILE_DEFAULT)


def prefixes() -> tuple[Path, ...]:
    """The folders that quorate may be installed in: that of the Python environment, and the one above lib/python3.N/site-packages.
    They differ when pip installs for the system's Python, into /usr/local."""
    above = Path(__file__).resolve().parents
    return (Path(sys.prefix), above[min(4, len(above) - 1)])


def corosync_conf_path() -> Path:
    from quorate.model.settings import corosync  # large, and most commands do not need it

    return Path(os.environ.get("COROSYNC_MAIN_CONFIG_FILE") or corosync.CONF_FILE_DEFAULT)


def corosync_program(name: str = "corosync") -> str | None:
    """The path of one of Corosync's programs, if it is installed."""
    return shutil.which(name, path=_COROSYNC_PATH)


def corosync_runs() -> bool:
    """Whether a Corosync answers in this network namespace. Its ports are then its own."""
    from quorate.model.settings import corosync

    try:
        with open("/proc/net/unix", encoding="utf-8", errors="replace") as table:
            return corosync.answers(table)
    except OSError:
        return False
