"""Find the newest PostgreSQL that is installed from Debian's packages."""

from pathlib import Path

DOCUMENTED_VERSION = 15  # The manual's recipes name this one, and it is assumed if none is installed.


def version() -> int:
    initdb_paths = Path("/usr/lib/postgresql").glob("[1-9][0-9]/bin/initdb")
    return max((int(path.parts[4]) for path in initdb_paths), default=DOCUMENTED_VERSION)


def bin_directory() -> str:
    return f"/usr/lib/postgresql/{version()}/bin"


def is_installed() -> bool:
    return Path(bin_directory(), "initdb").exists()
