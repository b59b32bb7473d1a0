"""Takes over the command names of an installed Pacemaker and Corosync with dpkg-divert, and gives them back.

Programs that the cluster does not start, such as DRBD's fence handler and monitoring checks, call /usr/sbin/cibadmin
and the like by path. A diversion moves the package's file to `DIVERTED_DIR`, also when the package is upgraded or
installed again, so that quorate's link can keep the name. Every function here can be repeated after an interruption.
"""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path

from quorate.base import directories

from ..invocation import DIVERTED_DIR
from .layout import DEBIAN_DAEMON_DIR, OCF_AGENTS_DIR, SBIN, Symlink, is_debian, path_in_root, required_symlinks

_OWNER = "quorate"  # the package that dpkg records as the owner of a diversion
_DIRECTORIES = (SBIN, DEBIAN_DAEMON_DIR, OCF_AGENTS_DIR / "pacemaker")


def can_divert(root: Path) -> bool:
    return is_debian(root) and shutil.which("dpkg-divert") is not None


def divertible_links(prefix: Path, root: Path, *, with_corosync: bool) -> list[Symlink]:
    """Return the links whose names belong to Pacemaker's packages, and to Corosync's if `with_corosync`.

    `crm` is not among them: crmsh works with quorate's commands, so it keeps its name.
    """
    return [
        link
        for link in required_symlinks(prefix, root)
        if link.may_belong_to_other_package
        and link.path.parent in _DIRECTORIES
        and link.command != "crm"
        and (with_corosync or not link.command.startswith("corosync-"))
    ]


def foreign_diversions(links: list[Symlink], root: Path) -> list[Path]:
    """Return the paths of these links that the administrator or another package has diverted. Raises OSError."""
    owners = _read_owners(root)
    return [link.path for link in links if owners.get(link.path, _OWNER) != _OWNER]


def divert(links: list[Symlink], root: Path) -> list[Path]:
    """Give each link its name, and return the paths that changed. Raises OSError.

    A name that no package has at present is diverted too, because installing Pacemaker again would overwrite the link.
    """
    directories.make(path_in_root(root, Path(DIVERTED_DIR)), 0o755)
    owners, changed_paths = _read_owners(root), []
    for link in links:
        path, destination = path_in_root(root, link.path), path_in_root(root, _destination(link.path))
        is_linked = path.is_symlink() and path.readlink() == link.target
        if is_linked and owners.get(link.path) == _OWNER:
            continue
        _run_dpkg_divert(root, "--add", link.path)
        if path.is_symlink() and (is_linked or os.path.lexists(destination)):
            path.unlink()
        elif os.path.lexists(path):
            os.replace(path, destination)
        directories.make(path.parent, 0o755)
        path.symlink_to(link.target)
        changed_paths.append(link.path)
    return changed_paths


def restore(root: Path) -> list[Path]:
    """Give all diverted names back to their packages, and return them. Raises OSError.

    Where no package has the name, quorate's link stays.
    """
    diverted_paths = sorted(path for path, owner in _read_owners(root).items() if owner == _OWNER)
    for path in diverted_paths:
        if os.path.lexists(destination := path_in_root(root, _destination(path))):
            os.replace(destination, path_in_root(root, path))
        _run_dpkg_divert(root, "--remove", path)
    directory = path_in_root(root, Path(DIVERTED_DIR))
    if directory.is_dir() and not any(directory.iterdir()):
        directory.rmdir()
    return diverted_paths


def _read_owners(root: Path) -> dict[Path, str]:
    """Return the owner of each diversion, by path. dpkg's file has three lines for each: path, destination and owner."""
    try:
        lines = path_in_root(root, Path("/var/lib/dpkg/diversions")).read_text(errors="replace").splitlines()
    except FileNotFoundError:
        return {}
    return {Path(path): owner for path, owner in zip(lines[::3], lines[2::3], strict=False)}


def _destination(path: Path) -> Path:
    return Path(DIVERTED_DIR, path.name)


def _run_dpkg_divert(root: Path, action: str, path: Path) -> None:
    """Change only dpkg's database. dpkg-divert would not repeat a rename that was interrupted, so the callers rename."""
    options = [f"--root={root}", "--package", _OWNER, "--no-rename", "--divert", str(_destination(path))]
    argv = ["dpkg-divert", *options, action, str(path)]
    result = subprocess.run(argv, check=False, capture_output=True, text=True, errors="replace")
    if result.returncode:
        raise OSError(" ".join(result.stderr.split()) or f"dpkg-divert exited with code {result.returncode}")
