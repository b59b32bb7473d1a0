"""Ask systemd how it orders Patroni's units and quorate's on a machine where quorate is installed."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from pathlib import Path

from quorate.cli.setup import Installer
from quorate.tools.installation.layout import PACKAGE_UNIT_DIRS, path_in_root, required_symlinks

from .programs import TOP

RUNTIME_UNIT_DIR = Path("/run/systemd/system")
_PATRONI_UNIT = "[Unit]\nAfter=network.target\n[Service]\nExecStart=/bin/true\n"  # ordered as Debian's units are


def install_units(root: Path) -> None:
    """Put quorate's unit, the links of its installation, and Patroni's units into the empty image at `root`."""
    Installer(root=root).install(required_symlinks(TOP), [])
    directory = path_in_root(root, PACKAGE_UNIT_DIRS[-1])
    shutil.copy(TOP / "systemd/quorate.service", directory)
    for name in ("patroni.service", "patroni@.service"):
        (directory / name).write_text(_PATRONI_UNIT)


def dependencies(root: Path, unit: str, kind: str) -> set[str]:
    """Return the units on which `unit` has a dependency of this kind, such as After, in the image at `root`."""
    directories = (path_in_root(root, directory) for directory in (RUNTIME_UNIT_DIR, PACKAGE_UNIT_DIRS[-1]))
    environment = {"SYSTEMD_UNIT_PATH": ":".join(map(str, directories)), "SYSTEMD_LOG_LEVEL": "debug"}
    # At this log level it prints the loaded units. It exits with 1, because the image has no programs and no targets.
    dump = subprocess.run(
        ["systemd-analyze", "verify", "--man=no", unit, "quorate.service"],
        env={**os.environ, **environment},
        capture_output=True,
        text=True,
        check=False,
    )
    _, is_loaded, rest = dump.stdout.partition(f"-> Unit {unit}:\n")
    if not is_loaded:
        raise ValueError(f"systemd does not load {unit}: {dump.stderr}")
    return set(re.findall(rf"^\s+{kind}: (\S+)", rest.partition("-> Unit ")[0], re.MULTILINE))
