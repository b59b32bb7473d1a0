"""Puts the git commit into wheels and sdists, and gives them a version that grows with each commit.

The version is RELEASE+TIME.gCOMMIT, where TIME is the time of the commit in UTC. pip skips a version that is installed
already, so two builds of one release need different versions. Without git information, the version is the release.
"""

from __future__ import annotations

import re
import runpy
import subprocess
import tempfile
import time
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

_TOP = Path(__file__).resolve().parent
_PACKAGE_DIR = _TOP / "src/quorate"
_COMMIT_MODULE = runpy.run_path(str(_PACKAGE_DIR / "_commit.py"))
_COMMIT: str = _COMMIT_MODULE["read_commit"](str(_PACKAGE_DIR))
_COMMIT_FILE: str = _COMMIT_MODULE["COMMIT_FILE"]


def distribution_version() -> str:
    """Return the version of the wheel or sdist. A wheel that is built from an sdist keeps the version of the sdist."""
    (release,) = re.findall(r'^__version__ = "(.+?)"', (_PACKAGE_DIR / "__init__.py").read_text("utf-8"), re.MULTILINE)
    return f"{release}+{_commit_time_prefix()}g{_COMMIT}" if _COMMIT else release


def _commit_time_prefix() -> str:
    """Return the time of the commit and a dot, or "" if git is missing or cannot read the repository."""
    if not (_TOP / ".git").exists():
        return ""
    command = ["git", "log", "-1", "--no-show-signature", "--format=%ct"]
    try:
        seconds = subprocess.run(command, cwd=_TOP, check=True, capture_output=True, text=True).stdout
    except (OSError, subprocess.CalledProcessError):
        return ""
    return time.strftime("%Y%m%d%H%M%S.", time.gmtime(int(seconds)))


class CommitHook(BuildHookInterface):
    """Adds the file with the commit to the archive, without writing into the source tree."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        self._directory = tempfile.TemporaryDirectory()
        # An editable installation reads `.git`, and an unpacked sdist has the file already.
        if version == "editable" or not _COMMIT or (_PACKAGE_DIR / _COMMIT_FILE).exists():
            return
        file = Path(self._directory.name, _COMMIT_FILE)
        file.write_text(f"{_COMMIT}\n")
        file.chmod(0o644)
        package = "src/quorate" if self.target_name == "sdist" else "quorate"
        build_data["force_include"][str(file)] = f"{package}/{_COMMIT_FILE}"

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        self._directory.cleanup()
