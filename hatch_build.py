"""Puts the git commit into wheels and sdists, and gives them a version that grows with each commit.

The version is RELEASE+TIME.gCOMMIT, where TIME is the time of the commit in UTC. pip skips a version that is installed
already, so two builds of one release need different versions. Without git information, the version is the release.

A wheel also gets the manual, without the developers' pages. All packages take it from there.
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
_MANUAL_DIR = "share/doc/quorate"
_DEVELOPER_PARTS = ("dev", "decisions")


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


class GeneratedFilesHook(BuildHookInterface):
    """Adds the manual and the generated files to the archive, without writing into the source tree."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        self._directory = tempfile.TemporaryDirectory()
        if version == "editable":  # It reads `.git` and the manual of the checkout.
            return
        self._add_commit(build_data)
        if self.target_name == "wheel":
            self._add_manual(build_data)

    def _add_manual(self, build_data: dict[str, Any]) -> None:
        for part in sorted(_TOP.glob("docs/*")):
            if part.name not in _DEVELOPER_PARTS:
                build_data["shared_data"][str(part)] = f"{_MANUAL_DIR}/{part.name}"

    def _add_commit(self, build_data: dict[str, Any]) -> None:
        if not _COMMIT or (_PACKAGE_DIR / _COMMIT_FILE).exists():  # An unpacked sdist has the file already.
            return
        package = "src/quorate" if self.target_name == "sdist" else "quorate"
        build_data["force_include"][self._write_file(_COMMIT_FILE, f"{_COMMIT}\n")] = f"{package}/{_COMMIT_FILE}"

    def _write_file(self, name: str, text: str) -> str:
        """Write a temporary file, and return its path."""
        file = Path(self._directory.name, name)
        file.write_text(text, "utf-8")
        file.chmod(0o644)
        return str(file)

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        self._directory.cleanup()
