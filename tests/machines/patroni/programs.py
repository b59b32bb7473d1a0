"""Install PostgreSQL, Patroni and etcd from Debian's packages, and other versions of Patroni from PyPI."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

from tests.machines import postgresql

TOP = Path(__file__).resolve().parents[3]
BUILD = TOP / "build" / "patroni"  # inside the checkout, which the nodes can see
NEWEST = "newest"
DEBIAN = "/usr/bin/patroni"
ETCD = BUILD / "etcd" / "usr/bin/etcd"


class Missing(Exception):
    """A required program cannot be installed."""


def install(version: str, *, with_etcd: bool) -> str:
    """Install the programs, and return the path of Patroni. Raise `Missing` on failure.

    `version` is "debian", "newest", or a version on PyPI.
    """
    _run(["sh", str(TOP / "tests/machines/packages.sh"), "patroni"])
    if with_etcd and not ETCD.exists():  # only unpack it, because installing would start a service
        ETCD.parents[2].mkdir(parents=True, exist_ok=True)
        _run(["apt-get", "download", "etcd-server"], BUILD)
        for package in BUILD.glob("etcd-server_*.deb"):
            _run(["dpkg", "-x", str(package), str(ETCD.parents[2])])
    if version == "debian":
        return DEBIAN
    home = BUILD / version
    if not (home / "bin/patroni").exists():
        _run(["/usr/bin/python3", "-m", "venv", "--system-site-packages", str(home)])
        requirement = "patroni[etcd3]" if version == NEWEST else f"patroni[etcd3]=={version}"
        _run([f"{home}/bin/python", "-m", "pip", "install", "--quiet", "--upgrade", requirement])
    return str(home / "bin/patroni")


def postgres() -> str:
    """Return the directory of the newest PostgreSQL's programs. Raise `Missing` if there is none."""
    if not postgresql.is_installed():
        raise Missing("there is no PostgreSQL in /usr/lib/postgresql")
    return postgresql.bin_directory()


def _run(argv: list[str], directory: Path | None = None) -> None:
    try:
        result = subprocess.run(argv, cwd=directory, capture_output=True, text=True, check=False)
    except OSError as error:
        raise Missing(f"{argv[0]}: {error.strerror}") from None
    if result.returncode:
        print(result.stdout, result.stderr, file=sys.stderr)
        raise Missing(f"{' '.join(argv)} exited with code {result.returncode}")
