"""Gives agents quorate's commands, such as crm_attribute, without giving them quorate's Python."""

from __future__ import annotations

import os
import sys
from pathlib import Path

from quorate import _build
from quorate.base import directories
from quorate.base.own_programs import command_directory, command_names

_LINKS_DIRECTORY = "commands"


def link_commands(run_directory: Path) -> Path:
    """Link this build's commands into the run directory, and return the directory in which agents find them.

    A service keeps its agent's PATH and HA_SBIN_DIR for longer than a build stays, so the path is the same for all
    builds. Links also work on a file system that is mounted with `noexec`.
    """
    source, links = command_directory(), run_directory / _LINKS_DIRECTORY
    try:
        directories.own(links, 0o755)
        for name in command_names(source):
            new_link = links / f".{name}"
            new_link.unlink(missing_ok=True)
            new_link.symlink_to(source / name)
            os.replace(new_link, links / name)
    except OSError:
        return source  # A full run directory must stop no service, and the manager reports it.
    return links


def search_path(commands: Path, inherited_path: str) -> str:
    """Return an agent's PATH. It lacks quorate's virtual environment, whose `python3` would hide the system's."""
    prefix = _build.installed_prefix()
    excluded = ("", str(commands), f"{prefix}/bin" if prefix != sys.base_prefix else "")
    return ":".join((str(commands), *(part for part in inherited_path.split(":") if part.rstrip("/") not in excluded)))
