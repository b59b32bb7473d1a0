"""What packages say about themselves: their maintainer, home page, dependencies and checksums.

The project has no address, so a packager supplies one in the environment (docs/dev/packaging.md).
"""

from __future__ import annotations

import hashlib
import os
import tomllib
from pathlib import Path

from packages.content import TOP

DEFAULT_NAME, DEFAULT_EMAIL = "The quorate project", "quorate@localhost"
CHECKSUMS_FILE = "SHA256SUMS"


def maintainer() -> str:
    name, email = os.environ.get("DEBFULLNAME") or DEFAULT_NAME, os.environ.get("DEBEMAIL") or DEFAULT_EMAIL
    return email if "<" in email else f"{name} <{email}>"  # Debian's tools also accept DEBEMAIL="Name <address>".


def homepage_field(name: str) -> str:
    """Return the field with the home page, after a line break. It is empty if the packager has named none."""
    homepage = os.environ.get("QUORATE_HOMEPAGE")
    return f"\n{name}: {homepage}" if homepage else ""


def library_versions() -> dict[str, str]:
    """Return the lowest version of each Python library that quorate needs, by its normalised name."""
    requirements = tomllib.loads((TOP / "pyproject.toml").read_text())["project"]["dependencies"]
    return {name.lower().replace("_", "-"): version for name, version in (each.split(">=") for each in requirements)}


def write_checksums(directory: Path) -> None:
    """List all files of the directory in SHA256SUMS, for `sha256sum --check`."""
    files = sorted(file for file in directory.iterdir() if file.is_file() and file.name != CHECKSUMS_FILE)
    lines = [f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.name}\n" for file in files]
    (directory / CHECKSUMS_FILE).write_text("".join(lines))
