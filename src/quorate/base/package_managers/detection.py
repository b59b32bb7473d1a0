"""Finds out which package manager this machine uses."""

from __future__ import annotations

import shutil
from collections.abc import Sequence

from .apt import Apt
from .custom import CustomProgram
from .dnf import Dnf
from .interface import (
    PackageManager,
)
from .runner import TaskFailed, UpdateProgramRunner
from .zypper import Zypper


def detect_package_manager(programs: UpdateProgramRunner, custom_argv: Sequence[str] = ()) -> PackageManager:
    """Return the package manager of this machine, or the user's program if `custom_argv` is given.

    A distribution may also ship the package managers of others, for building images, so the order of the checks
    matters.
    """
    if custom_argv:
        return CustomProgram(programs, custom_argv)
    if shutil.which("apt-get") and shutil.which("dpkg") and programs.run(["dpkg", "--status", "dpkg"]).code == 0:
        return Apt(programs)
    if shutil.which("zypper"):
        return Zypper(programs)
    if shutil.which("dnf"):
        return Dnf(programs)
    raise TaskFailed("there is no apt, dnf or zypper; name a program that installs the updates with --program")
