"""Build the Debian package of an earlier release with that release's own scripts, and keep it for later runs."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.machines.storage.machines import TOP, Trouble, built


def build_release_package(commit: str) -> Path:
    """Return the package `quorate` of a commit, which is kept beside the machines' image. Raise `Trouble` on failure."""
    cache = built() / "releases" / commit
    cache.mkdir(parents=True, exist_ok=True)
    if package := next(cache.glob("quorate_*.deb"), None):
        return package
    with tempfile.TemporaryDirectory(dir=cache) as directory:
        source = Path(directory)
        environment = {**os.environ, "PYTHONPATH": f"{source}/src:{source}"}
        environment.pop("SOURCE_DATE_EPOCH", None)  # The package's version is the time of its own commit.
        for command in (
            ("git", "clone", "--quiet", "--shared", "--no-checkout", str(TOP), "."),
            ("git", "checkout", "--quiet", commit),
            (sys.executable, "-Pm", "packages.debian.build"),
        ):
            result = subprocess.run(command, cwd=source, env=environment, capture_output=True, text=True, check=False)
            if result.returncode:
                raise Trouble(f"the package of {commit} cannot be built: {' '.join(command)}: {result.stderr[-2000:]}")
        (package,) = source.glob("dist/quorate_*.deb")
        return package.rename(cache / package.name)
