"""The start commands of the old and the new release, shared by test_mixed_versions.py and other test files."""

from __future__ import annotations

import os
import subprocess
import sys
import sysconfig
from pathlib import Path

import pytest

from quorate.lab.stacks.quorate import BIN
from tests.releases import LAST_RELEASE

from .daily_cluster import SETTINGS

TOP = Path(__file__).parents[2]
START = "/etc/quorate/start"
NEW_START = f'exec {BIN}/quorate run --config {SETTINGS} "$@"\n'
OLD_START = f'PYTHONPATH={{old}}/src exec {BIN}/python -Pm quorate.cli.main run --config {SETTINGS} "$@"\n'
# Releases before 0.5.0 refuse a Python that was built with old kernel headers. This supplies what it lacks.
_MISSING_CALLS = """

def _add_missing_calls():
    import ctypes, os, signal

    syscall, spawn = ctypes.CDLL(None, use_errno=True).syscall, os.posix_spawn

    def call(*arguments):
        if (result := syscall(*map(ctypes.c_long, arguments))) < 0:
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
        return result

    os.pidfd_open = lambda pid, flags=0: call(434, pid, flags)
    signal.pidfd_send_signal = lambda descriptor, number: call(424, descriptor, number, 0, 0)
    os.posix_spawn = lambda *words, setsid=False, **more: spawn(*words, **more, **({"setpgroup": 0} if setsid else {}))


_add_missing_calls()
"""


def unpack_release(commit: str, directory: Path) -> None:
    """Unpack the programs of a commit, or skip the test if this checkout lacks it."""
    command = ["git", "-C", str(TOP), "archive", commit, "src", "agents", "scripts"]
    archive = subprocess.run(command, capture_output=True, check=False)
    if archive.returncode:
        pytest.skip(f"the history of this checkout has no commit {commit}: git fetch --unshallow")
    subprocess.run(["tar", "-x", "-C", str(directory)], input=archive.stdout, check=True)
    if commit != LAST_RELEASE and not hasattr(os, "pidfd_open"):
        with (directory / "src/quorate/__init__.py").open("a") as package:
            package.write(_MISSING_CALLS)


def install_old_release(place: Path, commit: str) -> str:
    """Install the earlier release in a virtual environment, and return its interpreter."""
    unpack_release(commit, place)
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", str(place / "venv")], check=True)
    subprocess.run([sys.executable, "-m", "compileall", "-q", str(place / "src")], check=True)
    (packages,) = (place / "venv/lib").glob("python*/site-packages")
    (packages / "old.pth").write_text(f"{place}/src\n{sysconfig.get_path('purelib')}\n")
    return f"{place}/venv/bin/python"
