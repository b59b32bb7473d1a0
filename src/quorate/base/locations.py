"""Where the files and programs of quorate and Corosync are on this machine. Commands and the processes of a node must agree on this.

Every command loads this module, so it imports large ones only where they are needed.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Mapping
from typing import TYPE_CHECKING

from quorate import _build

if TYPE_CHECKING:
    from pathlib import Path

CONFIG_FILE_DEFAULT = "/etc/quorate/quorate.toml"
LAST_EXIT_FILE = "last-exit"  # in the run directory: why quorate does not run (host/last_exit.py)
_COROSYNC_PATH = "/usr/sbin:/usr/local/sbin:/sbin:/usr/bin"


def config_file(environ: Mapping[str, str]) -> str:
    """The quorate.toml of a caller with these variables: QUORATE_CONFIG, else the usual place."""
    return environ.get("QUORATE_CONFIG") or CONFIG_FILE_DEFAULT


def config_path(given: str | None) -> Path:
    """The quorate.toml of this process, unless another one is given."""
    from pathlib import Path

    return Path(given or config_file(os.environ))


def prefixes() -> tuple[Path, ...]:
    """The folders that quorate may be installed in: that of the Python environment, and the one above lib/python3.N/site-packages.
    They differ when pip installs for the system's Python, into /usr/local."""
    from pathlib import Path

    here = Path(_build.installed_directory())
    above = (
        each.parents[min(3, len(each.parents) - 1)] for each in (here.resolve(), here)
    )  # a folder on the way may be a link
    return tuple(dict.fromkeys((Path(sys.prefix), *above)))


def corosync_conf_path() -> Path:
    from pathlib import Path

    from quorate.model.settings import corosync

    return Path(os.environ.get("COROSYNC_MAIN_CONFIG_FILE") or corosync.CONF_FILE_DEFAULT)


def corosync_program(name: str = "corosync") -> str | None:
    """The path of one of Corosync's programs, if it is installed."""
    import shutil

    return shutil.which(name, path=_COROSYNC_PATH)


def corosync_runs() -> bool:
    """Whether a Corosync answers in this network namespace. Its ports are then its own."""
    from quorate.model.settings import corosync

    try:
        with open("/proc/net/unix", encoding="utf-8", errors="replace") as table:
            return corosync.answers(table)
    except OSError:
        return False
