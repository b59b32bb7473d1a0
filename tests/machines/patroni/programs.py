"""The programs that the databases need: from Debian's packages, and the newest Patroni from PyPI."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

TOP = Path(__file__).resolve().parents[3]
BUILD = TOP / "build" / "patroni"  # beside the source, which the nodes see
NEWEST = "newest"
DEBIAN = "/usr/bin/patroni"
ETCD = BUILD / "etcd" / "usr/bin/etcd"


class Missing(Exception):
    """It cannot be installed."""


def install(version: str, *, with_etcd: bool) -> str:
    """Which Patroni to run. `version`: "debian", "newest", or a version on PyPI. Raises Missing."""
    _run(["sh", str(TOP / "tests/machines/packages.sh"), "patroni"])
    if with_etcd and not ETCD.exists():  # unpacked only: the package would start a service
        ETCD.parents[2].mkdir(parents=True, exist_ok=True)
        _run(["apt-get", "download", "etcd-server"], BUILD)
        for package in BUILD.glob("etcd-server_*.deb"):
            _run(["dpkg", "-x", str(package), str(ETCD.parents[2])])
    if version == "debian":
        return DEBIAN
    home = BUILD / version
    if not (home / "bin/patroni").exists():
        _run(["/usr/bin/python3", "-m", "venv", "--system-site-packages", str(home)])
        wanted = "patroni[etcd3]" if version == NEWEST else f"patroni[etcd3]=={version}"
        _run([f"{home}/bin/python", "-m", "pip", "install", "--quiet", "--upgrade", wanted])
    return str(home / "bin/patroni")


def postgres() -> str:
    """Where its programs are. Raises Missing."""
    found = sorted(Path("/usr/lib/postgresql").glob("*/bin/initdb"), key=lambda path: int(path.parts[4]))
    if not found:
        raise Missing("there is no PostgreSQL in /usr/lib/postgresql")
    return str(found[-1].parent)


def _run(argv: list[str], directory: Path | None = None) -> None:
    try:
        done = subprocess.run(argv, cwd=directory, capture_output=True, text=True, check=False)
    except OSError as error:
        raise Missing(f"{argv[0]}: {error.strerror}") from None
    if done.returncode:
        print(done.stdout, done.stderr, file=sys.stderr)
        raise Missing(f"{' '.join(argv)} ended with exit code {done.returncode}")
