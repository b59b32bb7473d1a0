"""Helpers that run the code of a release, shared by test_late_imports.py and other test files."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

TOP = Path(__file__).resolve().parents[2]


def modules_of(release: str, place: Path) -> str:
    """Extract the sources of a release into `place` and return their directory."""
    archive = subprocess.run(["git", "-C", str(TOP), "archive", release, "src"], capture_output=True, check=False)
    if archive.returncode:
        pytest.skip(f"the history of this checkout has no commit {release}: git fetch --unshallow")
    subprocess.run(["tar", "-x", "-C", str(place)], input=archive.stdout, check=True)
    return str(place / "src")


def output_of(script: str, *words: str, **variables: str) -> bytes:
    done = subprocess.run(
        [sys.executable, "-BPc", script, *words], env={**os.environ, **variables}, capture_output=True, check=False
    )
    assert done.returncode == 0, done.stderr.decode()
    return done.stdout
