"""The package that is installed, and one of the same code with a higher version, for an upgrade."""

from __future__ import annotations

import re
import shutil
import subprocess
import tempfile
from pathlib import Path

from tests.machines.storage.machines import TOP, Trouble

FIRST, NEXT = "first", "next"
DIST = TOP / "dist"


def built() -> Path | None:
    """What `make deb` has left, the newest."""
    return max(DIST.glob("quorate_*.deb"), key=lambda file: file.stat().st_mtime, default=None)


def prepare(folder: Path) -> None:
    """`folder`/first and `folder`/next, with one package in each. Raises Trouble."""
    if (package := built()) is None:
        raise Trouble("there is no package in dist/: run `make deb`")
    for name in (FIRST, NEXT):
        (folder / name).mkdir()
    shutil.copy(package, folder / FIRST)
    with tempfile.TemporaryDirectory() as place:
        subprocess.run(["dpkg-deb", "--raw-extract", package, f"{place}/root"], check=True)
        control = Path(place) / "root/DEBIAN/control"
        control.write_text(re.sub(r"^(Version: .*)$", r"\1+next", control.read_text(), flags=re.MULTILINE))
        made = [
            "dpkg-deb",
            "--root-owner-group",
            "-Zzstd",
            "-z1",
            "--build",
            f"{place}/root",
            str(folder / NEXT / package.name),
        ]
        subprocess.run(made, check=True, stdout=subprocess.DEVNULL)
