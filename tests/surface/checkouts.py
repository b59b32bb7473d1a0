"""Unpacks the last release, and runs the listing programs of a checkout on its own code."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests import REPO_ROOT
from tests.releases import LAST_RELEASE


def unpack_last_release(directory: Path, *parts: str) -> Path:
    """Unpack these parts of the last release into `directory`, and return it. Skip the test without git history."""
    archive = subprocess.run(["git", "archive", LAST_RELEASE, *parts], cwd=REPO_ROOT, capture_output=True, check=False)
    if archive.returncode:
        pytest.skip(f"the history of this checkout has no commit {LAST_RELEASE}: git fetch --unshallow")
    subprocess.run(["tar", "-x", "-C", directory], input=archive.stdout, check=True)
    return directory


def run_lister(checkout: Path, module: str) -> list[str]:
    """Return the lines that a module of a checkout's `tests.surface` prints.

    Each release brings its own listers, so those of today need not know where older code kept its tables.
    """
    directory, *lines = subprocess.check_output(
        [sys.executable, "-Pm", f"tests.surface.{module}"],
        cwd=checkout,
        env={**os.environ, "PYTHONPATH": f"{checkout / 'src'}:{checkout}"},
        text=True,
    ).splitlines()
    assert Path(directory) == checkout / "src/quorate", f"Python loaded another quorate, from {directory}"
    return lines
