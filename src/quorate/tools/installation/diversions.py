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


def divert(links: list[Symlink], root: Path) -> list[Path]:
    """Give each link its name, and return the paths that changed. Raises OSError.

    A name that no package has at present is diverted too, because installing Pacemaker again would overwrite the link.
    """
    path_in_root(root, Path(DIVERTED_DIR)).mkdir(parents=True, exist_ok=True)
    diverted_paths, changed_paths = _diverted_paths(root), []
    for link in links:
        path = path_in_root(root, link.path)
        if link.path in diverted_paths and path.is_symlink() and path.readlink() == link.target:
            continue
        if path.is_symlink():  # a link of an installation of quorate; the packages have regular files
            path.unlink()
        _run_dpkg_divert(root, "--add", link.path)  # this also moves the file if an earlier call was interrupted
        path.parent.mkdir(parents=True, exist_ok=True)
        path.symlink_to(link.target)
        changed_paths.append(link.path)
    return changed_paths


def restore(root: Path) -> list[Path]:
    """Give all diverted names back to their packages, and return them. Raises OSError."""
    diverted_paths = sorted(_diverted_paths(root))
    for diverted_path in diverted_paths:
        path = path_in_root(root, diverted_path)
        if path.is_symlink() and os.path.lexists(path_in_root(root, _destination(diverted_path))):
            path.unlink()  # otherwise no package has this name, and quorate's link stays
        _run_dpkg_divert(root, "--remove", diverted_path)
    directory = path_in_root(root, Path(DIVERTED_DIR))
    if directory.is_dir() and not any(directory.iterdir()):
        directory.rmdir()
    return diverted_paths


def _diverted_paths(root: Path) -> set[Path]:
    """Return the paths that quorate has diverted. dpkg's file has three lines for each: path, destination and owner."""
    try:
        lines = path_in_root(root, Path("/var/lib/dpkg/diversions")).read_text(errors="replace").splitlines()
    except FileNotFoundError:
        return set()
    return {Path(path) for path, owner in zip(lines[::3], lines[2::3], strict=False) if owner == _OWNER}


def _destination(path: Path) -> Path:
    return Path(DIVERTED_DIR, path.name)


def _run_dpkg_divert(root: Path, action: str, path: Path) -> None:
    options = [f"--root={root}", "--package", _OWNER, "--rename", "--divert", str(_destination(path))]
    argv = ["dpkg-divert", *options, action, str(path)]
    result = subprocess.run(argv, check=False, capture_output=True, text=True, errors="replace")
    if result.returncode:
        raise OSError(" ".join(result.stderr.split()) or f"dpkg-divert exited with code {result.returncode}")
