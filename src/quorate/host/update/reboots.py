"""Whether this machine needs a reboot, and which kernel is to run after it. No single source knows, so all are asked."""

from __future__ import annotations

import os
import re
import shutil
from collections.abc import Sequence
from pathlib import Path

from quorate.model.patterns import lazy_pattern
from quorate.model.update import Package

from .programs import Programs

ROOT = Path("/")
FILES = ("run/reboot-required", "run/reboot-needed")  # Debian's and SUSE's
_KERNEL = lazy_pattern(r"linux-image-.*|kernel(-core|-default|-uek)?\.\w+")
_OLD_KERNEL = lazy_pattern(r"(?m)^NEEDRESTART-KSTA: [23]$")


def is_asked_for() -> bool:
    return any((ROOT / name).exists() for name in FILES)


def needed(programs: Programs) -> str:
    """Why a reboot is needed; "" when none is. Raises Trouble."""
    if kernel := newer_kernel():
        return f"the kernel {kernel} is installed, and {running_kernel()} runs"
    if is_asked_for():
        return "a package has asked for it"
    if shutil.which("needrestart") and _OLD_KERNEL.search(programs.run(["needrestart", "-b", "-k"]).output):
        return "needrestart has found a newer kernel"
    return ""


def expected(packages: Sequence[Package]) -> str:
    """Why these will need one. Other packages may ask for it while they are installed."""
    return "a new kernel" if any(_KERNEL.fullmatch(each.name) for each in packages) else ""


def running_kernel() -> str:
    return os.uname().release


def newer_kernel() -> str:
    """The newest of the same flavour as the one that runs, if that is another one."""
    running = running_kernel()
    installed = [path.name.removeprefix("vmlinuz-") for path in (ROOT / "boot").glob("vmlinuz-*")]
    newest = max((name for name in installed if _flavour(name) == _flavour(running)), key=_numbers, default=running)
    return newest if _numbers(newest) > _numbers(running) else ""


def _flavour(release: str) -> list[str]:
    return re.findall(r"[a-z]+", release)


def _numbers(release: str) -> tuple[list[int], ...]:
    """The numbers of a kernel release, for comparing. Of `5.14.0-427.13.1.el9_4.x86_64` first those before the letters: a later build may
    have more of them."""
    return tuple([int(number) for number in re.findall(r"\d+", part)] for part in re.split(r"[a-z]+", release))
